#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/cc/compiler.h"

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
    compiler_read (to, words, "/");
}

Test (compiler, knows_the_paths_that_a_compilation_names)
{
    static const struct {
        const char *line, *language, *named, *inputs, *target;
    } cases[] = {
        {"cc -c src/a.c", "c", "cc src/a.c", "src/a.c src/.", ""},
        {"c++/cc -MD -c /c.cpp -o x.y/z", "c++", "c++/cc /c.cpp x.y/z", "/c.cpp /.", ""},
        {"g++ -MMD -MFdeps -MT b.S -c a.c -oa.obj", "c++", "g++ deps a.c a.obj", "a.c .", ""},
        {"cc -x c -c -I one -I.. -isystem/y -include i/h a.txt", "c", "cc a.txt",
         "one .. /y i/h i/. a.txt .", ""},
        {"cc -c -DA=</x/a.h> -D B=\"../b.h\" -DKEY=\"/key\" -DP=/usr a.c", "c", "cc a.c",
         "/x/a.h ../b.h a.c .", ""},
        {"cc -c -Wp,-MMD,/o/.d,-MT,a.o,-I/i -Wa,-mx,-I,/j a.S", "assembler-with-cpp",
         "cc /o/.d a.S", "/i /j a.S .", ""},
        {"cc -c -fplugin=/p -ffile-prefix-map=/a=/b -L /usr/lib -Wl,-R=/l a.c", "c", "cc /p a.c",
         "/p a.c .", ""},
        {"cc -c -m32 -mllvm -x --sysroot /s -target t a.c", "c", "cc a.c", "/s a.c .",
         "-m32 --sysroot /s -target t"},
        {"cc -c -Xclang -include-pch -Xclang p --include a.h a.cc", "c++", "cc a.h a.cc",
         "p a.h . a.cc .", ""},
        {"c++ -c a.h", "c++", "c++ a.h", "a.h .", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char line[LINE_SIZE];
        compilation read;
        read_line (&read, cases[i].line, line);
        cr_assert_null (read.obstacle, "%s", cases[i].line);
        cr_expect_str_eq (read.language, cases[i].language);
        cr_expect_str_eq (joined (&read.named), cases[i].named);
        cr_expect_str_eq (joined (&read.inputs), cases[i].inputs);
        cr_expect_str_eq (joined (&read.target), cases[i].target);
        compiler_free (&read);
    }
}

Test (compiler, reads_response_files)
{
    char path[] = "/tmp/responses-XXXXXX", given[LINE_SIZE], line[LINE_SIZE];
    compilation read;
    int fd = mkstemp (path);
    snprintf (given, sizeof given, "cc -c @%s", path + 1);
    dprintf (fd, "-DA='#\"' -march=native\n\t-o \"a b\"\\ c.o a.c");
    read_line (&read, given, line);
    cr_expect (!read.obstacle && read.is_native);
    cr_expect_str_eq (joined (&read.named), "cc a b c.o a.c");
    compiler_free (&read);
    dprintf (fd, " @%s @%s", path, path);
    read_line (&read, given, line);
    cr_expect_not_null (read.obstacle, "a file that names itself");
    compiler_free (&read);
    close (fd);
    unlink (path);
}

Test (compiler, stays_local_without_one_language_or_with_a_descriptor)
{
    static const char *const lines[] = {"cc -c", "cc -c a.adb", "cc -c a.c b.cpp",
                                        "cc -c a.c @no-such-file", "cc -c a.c -include /dev/fd/63"};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        char line[LINE_SIZE];
        compilation read;
        read_line (&read, lines[i], line);
        cr_expect_not_null (read.obstacle, "%s", lines[i]);
        compiler_free (&read);
    }
    cr_expect (!compiler_compiles ((const char *[]){"cc", "-xc", "-c", "/dev/stdin", NULL}));
    cr_expect (compiler_compiles ((const char *[]){"cc", "-c", "fs/proc/self.c", NULL}));
}

Test (compiler, is_known_by_its_name)
{
    cr_expect (compiler_is_named ("cc") && compiler_is_named ("/usr/bin/x86_64-linux-gnu-g++-12"));
    cr_expect (!compiler_is_named ("./cc.sh") && !compiler_is_named ("far-cc") &&
               !compiler_is_named ("clang-tidy"));
}
