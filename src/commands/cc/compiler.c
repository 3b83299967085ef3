#include "commands/cc/compiler.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "base/print.h"

/* Options that may leave, as patterns. */
static const char *const KNOWN[] = {"-c",        "-O*",        "-g*",        "-W*",
                                    "-w",        "-f*",        "-m*",        "-std=*",
                                    "-stdlib=*", "-ansi",      "-pedantic*", "-pipe",
                                    "-pthread",  "-nostdinc*", "-MP",        "-p",
                                    "-pg",       "-undef",     "--param=*",  "-Qunused-arguments",
                                    "-l*",       "-L*",        "-shared",    "-static",
                                    "-pie",      "-no-pie",    "-rdynamic",  NULL};
/* Those of them that read or write other files, or depend on the moment. */
static const char *const STAYING[] = {"-gsplit-dwarf*",
                                      "-gen-*",
                                      "-Wa,*",
                                      "-Wp,*",
                                      "-mllvm*",
                                      "-module*",
                                      "-f*profile*",
                                      "-f*coverage*",
                                      "-fbranch-probabilities",
                                      "-f*plugin*",
                                      "-fdump-*",
                                      "-fstack-usage",
                                      "-fcallgraph-info*",
                                      "-fsave-*",
                                      "-fopt-info*",
                                      "-f*module*",
                                      "-fpch-*",
                                      "-fsyntax-only",
                                      "-fpreprocessed",
                                      "-ftime-*",
                                      "-fcompare-debug*",
                                      "-f*list=*",
                                      "-f*file=*",
                                      "-fdiagnostics-format=*",
                                      "-fcrash-*",
                                      "-f*=*/*",
                                      NULL};
/* Those of these that may leave all the same. */
static const char *const HARMLESS[] = {"-f*-prefix-map=*", "-Wa,--noexecstack",
                                       "-Wp,-[DU]*_FORTIFY_SOURCE*", "-Wp,-D_GLIBCXX_*", NULL};

static bool fits (const char *const *patterns, const char *word)
{
    while (*patterns && fnmatch (*patterns, word, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

bool compiler_is_named (const char *program)
{
    static const char names[] = "?(*-linux-*-)@(cc|c++|gcc|g++|clang|clang++)?(-+([0-9.]))";
    const char *slash = strrchr (program, '/');
    return fnmatch (names, slash ? slash + 1 : program, FNM_EXTMATCH) == 0;
}

bool compiler_compiles (const char *const *words)
{
    static const char *const others[] = {"-E", "-M", "-MM", "-", NULL};
    bool compiles = false;
    while (*++words) {
        if (pxi_names_find (others, *words) >= 0)
            return false;
        compiles = compiles || !strcmp (*words, "-c");
    }
    return compiles;
}

bool compiler_is_native (const char *word)
{
    return fnmatch ("-m*=native", word, 0) == 0;
}

/* ---- options with values ---------------------------------------------------------------------- */

typedef enum value_kind {
    FOLDER,
    INCLUDED,
    DEFINED,
    OBJECT,
    DEPENDENCIES,
    LANGUAGE,
    OTHER
} value_kind;

static const struct valued {
    const char *name;
    value_kind kind;
} VALUED[] = {{"-I", FOLDER},
              {"-isystem", FOLDER},
              {"-iquote", FOLDER},
              {"-idirafter", FOLDER},
              {"-include", INCLUDED},
              {"-imacros", INCLUDED},
              {"-D", DEFINED},
              {"-U", OTHER},
              {"-o", OBJECT},
              {"-MF", DEPENDENCIES},
              {"-Wp,-MD,", DEPENDENCIES},
              {"-Wp,-MMD,", DEPENDENCIES},
              {"-MT", OTHER},
              {"-MQ", OTHER},
              {"-x", LANGUAGE},
              {"--param", OTHER}};

static void take_defined (compilation *to, const char *definition)
{
    const char *value = strchr (definition, '=');
    size_t size = value ? strlen (++value) : 0;
    if (size > 2 && (*value == '<' || (*value == '"' && fnmatch ("*.[hi]*\"", value, 0) == 0))) {
        text_add (&to->included, value + 1, size - 2);
        text_push (&to->included, "");
    }
}

/* Return how many words the option has; 0 = it is none of these. */
static size_t take_valued (compilation *to, const char *const *words)
{
    const struct valued *option = VALUED, *end = VALUED + sizeof VALUED / sizeof *VALUED;
    while (option < end && strncmp (*words, option->name, strlen (option->name)))
        option++;
    const char *joined = option < end ? *words + strlen (option->name) : "",
               *value = *joined ? joined : words[1];
    /* -I- and -include-pch are other options, and = stands for the root of a cross compiler */
    if (option == end || !value || (option->kind != OTHER && strchr ("-=", *value)) ||
        (option->kind == LANGUAGE && to->source))
        return 0;
    if (option->kind == FOLDER || option->kind == INCLUDED)
        text_push (option->kind == FOLDER ? &to->folders : &to->included, value);
    else if (option->kind == DEFINED)
        take_defined (to, value);
    else if (option->kind == OBJECT || option->kind == DEPENDENCIES)
        pxi_format (option->kind == OBJECT ? to->object : to->dependencies, PATH_MAX, "%s", value);
    else if (option->kind == LANGUAGE)
        to->language = value;
    return *joined ? 1 : 2;
}

/* ---- all words -------------------------------------------------------------------------------- */

static void take_word (compilation *to, const char *word, bool *lists)
{
    if (!strcmp (word, "-MD") || !strcmp (word, "-MMD"))
        *lists = true;
    else if (*word != '-' && *word != '@' && !to->source)
        to->source = word;
    else if (!fits (HARMLESS, word) && (!fits (KNOWN, word) || fits (STAYING, word)))
        to->obstacle = to->obstacle ? to->obstacle : word;
    else if (word[1] == 'm' || !strncmp (word, "-nostd", 6) || !strncmp (word, "-stdlib", 7))
        text_push (&to->target, word);
}

/* A driver whose name has ++ in it takes C for C++. */
static const char *language_of (const char *compiler, const char *source)
{
    static const char *const plus[] = {".cc", ".cpp", ".cxx", ".c++", ".cp", ".C", ".CPP", NULL};
    const char *ending = strrchr (source, '.'), *name = strrchr (compiler, '/');
    if (ending && !strcmp (ending, ".c"))
        return strstr (name ? name : compiler, "++") ? "c++" : "c";
    return ending && pxi_names_find (plus, ending) >= 0 ? "c++" : "";
}

static void replace_ending (char to[PATH_MAX], const char *path, const char *ending)
{
    const char *dot = strrchr (path, '.');
    size_t size = dot && !strchr (dot, '/') ? (size_t)(dot - path) : strlen (path);
    pxi_format (to, PATH_MAX, "%.*s%s", (int)size, path, ending);
}

void compiler_read (compilation *read, const char *const *words)
{
    bool lists = false;
    *read = (compilation){.source = NULL};
    for (const char *const *at = words + 1; *at;) {
        size_t n = take_valued (read, at);
        if (!n)
            take_word (read, *at, &lists);
        at += n ? n : 1;
    }
    if (read->obstacle || !read->source) {
        read->obstacle = read->obstacle ? read->obstacle : "no source";
        return;
    }
    const char *name = strrchr (read->source, '/');
    read->language = read->language ? read->language : language_of (words[0], read->source);
    if (strcmp (read->language, "c") && strcmp (read->language, "c++"))
        read->obstacle = "only sources in C and C++ travel";
    if (!read->object[0])
        replace_ending (read->object, name ? name + 1 : read->source, ".o");
    if (lists && !read->dependencies[0])
        replace_ending (read->dependencies, read->object, ".d");
    if (read->folders.failed || read->included.failed || read->target.failed)
        read->obstacle = "out of memory";
}

void compiler_free (compilation *of)
{
    free (of->folders.bytes);
    free (of->included.bytes);
    free (of->target.bytes);
}
