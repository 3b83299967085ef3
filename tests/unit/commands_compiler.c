#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "commands/cc/compiler.h"
#include "commands/cc/includes.h"

enum { WORDS_MAX = 16, LINE_SIZE = 200 };

/* Replace the NUL bytes between strings by blanks. */
static const char *joined (text *strings)
{
    for (size_t i = 0; i + 1 < strings->size; i++)
        strings->bytes[i] = strings->bytes[i] ? strings->bytes[i] : ' ';
    return strings->size ? strings->bytes : "";
}

static void read_line (compilation *to, const char *given, char line[LINE_SIZE])
{
    const char *words[WORDS_MAX] = {NULL};
    char *rest = strcpy (line, given);
    for (size_t n = 0; rest; n++)
        words[n] = strsep (&rest, " ");
    compiler_read (to, words);
}

Test (compiler, knows_what_a_compilation_reads_and_writes)
{
    static const struct {
        const char *line, *language, *object, *dependencies, *folders, *included;
    } cases[] = {
        {"cc -c src/a.c", "c", "a.o", "", "", ""},
        {"/opt/c++/cc -MD -c a.b/c.cpp -o x.y/z", "c++", "x.y/z", "x.y/z.d", "", ""},
        {"g++ -MMD -MFdeps -c a.c -oa.obj", "c++", "a.obj", "deps", "", ""},
        {"cc -x c -c -I one -Itwo -isystem three -include h a.txt", "c", "a.o", "", "one two three",
         "h"},
        {"cc -c -DA=<a.h> -D B=\"b.h\" -DKEY=\"/key\" -Wp,-MD,.d a.c", "c", "a.o", ".d", "",
         "a.h b.h"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char line[LINE_SIZE];
        compilation read;
        read_line (&read, cases[i].line, line);
        cr_assert_null (read.obstacle, "%s", cases[i].line);
        cr_expect_str_eq (read.language, cases[i].language);
        cr_expect_str_eq (read.object, cases[i].object);
        cr_expect_str_eq (read.dependencies, cases[i].dependencies);
        cr_expect_str_eq (joined (&read.folders), cases[i].folders);
        cr_expect_str_eq (joined (&read.included), cases[i].included);
        compiler_free (&read);
    }
}

Test (compiler, keeps_here_what_it_does_not_know)
{
    static const char *const lines[] = {"cc -c",
                                        "cc -c a.s",
                                        "cc -c a.c b.c",
                                        "cc -c a.c @more",
                                        "cc -c a.c -o",
                                        "cc -c a.c -I-",
                                        "cc -c a.c --coverage",
                                        "cc -c a.c -gsplit-dwarf",
                                        "cc -c a.c -fprofile-use",
                                        "cc -c a.c -Wa,-al=list",
                                        "cc -c a.c -x c++",
                                        "cc -c a.c -include-pch a",
                                        "cc -c -x c-header a.h",
                                        "cc -c a.c --sysroot=/x",
                                        "cc -c a.c -fnew=some/file",
                                        "cc -c a.c "};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        char line[LINE_SIZE];
        compilation read;
        read_line (&read, lines[i], line);
        cr_expect_not_null (read.obstacle, "%s", lines[i]);
        compiler_free (&read);
    }
}

Test (compiler, is_known_by_its_name)
{
    cr_expect (compiler_is_named ("cc") && compiler_is_named ("/usr/bin/x86_64-linux-gnu-g++-12"));
    cr_expect (!compiler_is_named ("./cc.sh") && !compiler_is_named ("far-cc") &&
               !compiler_is_named ("clang-tidy"));
}

Test (includes, are_found_whatever_the_conditions_are)
{
    static const char *const cases[][2] = {
        {"#if 0\n # include <a.h>\r\n#endif\n#include_next\"b\"", "<a.h \"b"},
        {"/* c */ #/* d */include \\\n <a>", "<a"},
        {"#define A <x/a>\n#define B \"b.hpp\"\n#define KEY \"/id.pub\"\n#include A",
         "<x/a \"b.hpp"},
        {"#if __has_include_next ( <a>) || MY_HAS_INCLUDE(\"b\")", "<a \"b"},
        {"#include <a\n#include \"\"\n#include \"b", ""},
        {"#/*", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        text names = {0};
        cr_expect (includes_find (cases[i][0], strlen (cases[i][0]), &names));
        cr_expect_str_eq (joined (&names), cases[i][1]);
        free (names.bytes);
    }
}
