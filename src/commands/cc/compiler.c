#include "commands/cc/compiler.h"

#include <ctype.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"

enum { RESPONSE_FILES_MAX = 64, RESPONSE_BYTES_MAX = 16 << 20 };

static bool matches (const char *word, const char *pattern)
{
    return fnmatch (pattern, word, FNM_EXTMATCH) == 0;
}

bool compiler_is_named (const char *program)
{
    const char *slash = strrchr (program, '/');
    return matches (slash ? slash + 1 : program,
                    "?(*-linux-*-)@(cc|c++|gcc|g++|clang|clang++)?(-+([0-9.]))");
}

/* A remote compiler would find the descriptors of its own process under these names. */
static bool names_descriptor (const char *word)
{
    return !strcmp (word, "-") || strstr (word, "/dev/std") || strstr (word, "/dev/fd/") ||
           strstr (word, "/proc/self/");
}

bool compiler_compiles (const char *const *words)
{
    bool compiles = false;
    while (*++words) {
        if (matches (*words, "-@(E|M|MM)") || names_descriptor (*words))
            return false;
        compiles = compiles || !strcmp (*words, "-c");
    }
    return compiles;
}

bool compiler_is_native (const char *word)
{
    return matches (word, "-m*=native*");
}

/* ---- options ---------------------------------------------------------------------------------- */

enum { IS_READ = 1, IS_WRITTEN = 2, IS_MACRO = 4, IS_LANGUAGE = 8, IS_TARGET = 16, IS_HEADER = 32 };

/* Options whose value is the rest of the word, or the next word. A name comes before its prefixes. */
static const struct valued {
    const char *name;
    unsigned kind;
} VALUED[] = {{"-I", IS_READ},
              {"-isystem", IS_READ},
              {"-iquote", IS_READ},
              {"-idirafter", IS_READ},
              {"-include-pch", IS_READ},
              {"-include", IS_READ | IS_HEADER},
              {"-imacros", IS_READ | IS_HEADER},
              {"-iprefix", IS_READ},
              {"-isysroot", IS_READ | IS_TARGET},
              {"--sysroot=", IS_READ | IS_TARGET},
              {"--sysroot", IS_READ | IS_TARGET},
              {"-B", IS_READ | IS_TARGET},
              {"-target", IS_TARGET},
              {"-o", IS_WRITTEN},
              {"-MF", IS_WRITTEN},
              {"-D", IS_MACRO},
              {"-x", IS_LANGUAGE},
              {"-MT", 0},
              {"-MQ", 0},
              {"-L", 0},
              {"-Wl,", 0},
              {"-mllvm", 0}};

static const char TARGET[] =
    "-@(m*|nostd*|stdlib=*|?(-)specs=*|-target=*|-gcc-*=*|-config=*|f?(no-)integrated-as)";

/* Headers are no sources if there are others, as in `--include a.h a.c`. */
static const struct language {
    const char *endings, *name;
} LANGUAGES[] = {{"*.@(c|i)", "c"},
                 {"*.@(cc|cp|cxx|cpp|c++|C|CPP|ii|cppm)", "c++"},
                 {"*.@(s|S|sx)", "assembler-with-cpp"},
                 {"*.m", "objective-c"},
                 {"*.@(mm|M)", "objective-c++"},
                 {"*.@([fF]?(90|95|03|08)|for|FOR)", "f95-cpp-input"},
                 {"*.h", "c-header"},
                 {"*.@(hh|hpp|hxx|H)", "c++-header"}};

typedef struct reader {
    compilation *to;
    const char *directory;
    bool is_plus;                 /* the driver takes C for C++ */
    const struct valued *pending; /* whose value is the next word */
    bool is_passed;               /* the next word is for a pass, and not for the driver */
    char given[32];               /* by the last -x; "" = none */
    int n_files;
} reader;

/* A file may include those beside it. */
static void take_directory (reader *by, const char *path)
{
    const char *slash = strrchr (path, '/');
    text_add (&by->to->inputs, path, slash ? (size_t)(slash - path) + 1 : 0);
    text_push (&by->to->inputs, ".");
}

static void take_source (reader *by, const char *path)
{
    compilation *to = by->to;
    const char *language = by->given;
    for (size_t i = 0; !*language && i < sizeof LANGUAGES / sizeof *LANGUAGES; i++)
        language = matches (path, LANGUAGES[i].endings) ? LANGUAGES[i].name : "";
    if (by->is_plus && !*by->given && matches (language, "c?(-header)"))
        language = language[1] ? "c++-header" : "c++";
    if (*language)
        take_directory (by, path);
    if (!*language || (*to->language && strstr (language, "-header")))
        return;
    if (!*to->language || strstr (to->language, "-header")) {
        pxi_format (to->source, sizeof to->source, "%s", path);
        pxi_format (to->language, sizeof to->language, "%s", language);
    } else if (strcmp (to->language, language)) {
        to->obstacle = "its sources are in several languages";
    }
}

/* Most paths in macros are for the compiled program, so only a header is exported. */
static void take_value (reader *by, unsigned kind, const char *value)
{
    if (kind & IS_READ)
        text_push (&by->to->inputs, value);
    if (kind & IS_WRITTEN)
        text_push (&by->to->named, value);
    if (kind & IS_HEADER)
        take_directory (by, value);
    if ((kind & IS_MACRO) && matches (value, "*=[\"<]*/*.@(h|hh|hpp|hxx|inc|def)[\">]")) {
        value = strchr (value, '=') + 2;
        text_add (&by->to->inputs, value, strlen (value) - 1);
        text_push (&by->to->inputs, "");
    }
    if (kind & IS_LANGUAGE)
        pxi_format (by->given, sizeof by->given, "%s", strcmp (value, "none") ? value : "");
}

/* Return true if the option has to be given when the compiler is asked about itself. */
static bool take_option (reader *by, const char *word)
{
    for (size_t i = 0; i < sizeof VALUED / sizeof *VALUED; i++) {
        size_t size = strlen (VALUED[i].name);
        if (strncmp (word, VALUED[i].name, size))
            continue;
        if (word[size])
            take_value (by, VALUED[i].kind, word + size);
        else
            by->pending = &VALUED[i];
        return VALUED[i].kind & IS_TARGET;
    }
    const char *value = strchr (word, '=');
    if (value && strchr (value, '/') && !strchr (value + 1, '='))
        take_value (by, IS_READ | IS_WRITTEN, value + 1);
    return matches (word, TARGET);
}

/* ---- words ------------------------------------------------------------------------------------ */

static void take_word (reader *by, const char *word, bool is_passed);

/* Blanks separate the words of a response file, except in quotes or after a backslash. */
static void take_responses (reader *by, char *at, bool is_passed)
{
    while (*at) {
        char *word = at, *end = at, quote = '\0';
        for (; *at && (quote || !isspace ((unsigned char)*at)); at++) {
            if (*at == '\\' && at[1])
                *end++ = *++at;
            else if (quote ? *at == quote : *at == '"' || *at == '\'')
                quote = quote ? '\0' : *at;
            else
                *end++ = *at;
        }
        at += *at != '\0';
        *end = '\0';
        if (*word)
            take_word (by, word, is_passed);
    }
}

static void take_response_file (reader *by, const char *name, bool is_passed)
{
    char path[2 * PATH_MAX], *bytes = NULL;
    struct stat status;
    pxi_format (path, sizeof path, "%s/%s", *name == '/' ? "" : by->directory, name);
    text_push (&by->to->inputs, name);
    bool is_file = by->n_files++ < RESPONSE_FILES_MAX && stat (path, &status) == 0 &&
                   S_ISREG (status.st_mode) && status.st_size <= RESPONSE_BYTES_MAX;
    int fd = is_file ? open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (fd >= 0 && (bytes = calloc (1, (size_t)status.st_size + 1)) &&
        pxi_file_read (fd, bytes, (size_t)status.st_size) >= 0)
        take_responses (by, bytes, is_passed);
    else
        by->to->obstacle = "its response file (@FILE) cannot be read";
    pxi_descriptor_close (fd);
    free (bytes);
}

static void take_list (reader *by, const char *list)
{
    char *copy = strdup (list);
    by->to->inputs.failed |= !copy;
    for (char *rest = copy, *part; (part = strsep (&rest, ","));)
        take_word (by, part, true);
    free (copy);
    by->pending = NULL;
}

static void take_word (reader *by, const char *word, bool is_passed)
{
    const struct valued *pending = by->pending;
    bool is_target = false;
    is_passed |= by->is_passed;
    by->is_passed = matches (word, "-X@(clang|preprocessor|assembler)");
    if (by->is_passed || !*word)
        return;
    if (names_descriptor (word))
        by->to->obstacle = "it uses standard input or another inherited file descriptor";
    if (*word == '@') {
        take_response_file (by, word + 1, is_passed);
    } else if (pending) {
        by->pending = NULL;
        take_value (by, pending->kind, word);
        is_target = pending->kind & IS_TARGET;
    } else if (matches (word, "-W[pa],*")) {
        take_list (by, word + strlen ("-Wp,"));
    } else if (is_passed && matches (word, "-M?(M)D")) { /* only the preprocessor's takes a file */
        take_option (by, "-MF");
    } else if (*word == '-') {
        is_target = take_option (by, word);
    } else {
        take_value (by, IS_READ | IS_WRITTEN, word);
        if (!is_passed)
            take_source (by, word);
    }
    if (is_target && !is_passed) {
        text_push (&by->to->target, word);
        by->to->is_native |= compiler_is_native (word);
    }
}

void compiler_read (compilation *read, const char *const *words, const char *directory)
{
    const char *name = strrchr (words[0], '/');
    *read = (compilation){.obstacle = NULL};
    reader by = {read, directory, .is_plus = strstr (name ? name : words[0], "++") != NULL};
    text_push (&read->named, words[0]);
    while (*++words)
        take_word (&by, *words, false);
    char *header = strstr (read->language, "-header");
    if (header)
        *header = '\0';
    if (!*read->language && !read->obstacle)
        read->obstacle = "the language of its source is unknown";
    if (read->inputs.failed || read->named.failed || read->target.failed)
        read->obstacle = "out of memory";
}

void compiler_free (compilation *of)
{
    free (of->inputs.bytes);
    free (of->named.bytes);
    free (of->target.bytes);
}

bool compiler_has_source (const char *const *words, const char *directory)
{
    compilation read;
    compiler_read (&read, words, directory);
    compiler_free (&read);
    return *read.language;
}
