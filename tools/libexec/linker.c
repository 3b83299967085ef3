/* The words of glibc. It says them before a program has chosen a language, so they are always these. */
#include "libexec/linker.h"

#include <stdio.h>
#include <string.h>

#include <gnu/libc-version.h>

enum { NAME_SIZE = 100 };

/* Copy what stands between `begin` and one of the characters `ends`. False: `begin` does not occur. */
static bool cut (const char *words, const char *begin, const char *ends, char name[NAME_SIZE])
{
    const char *at = strstr (words, begin);
    if (!at)
        return false;
    at += strlen (begin);
    size_t size = strcspn (at, ends);
    snprintf (name, NAME_SIZE, "%.*s", size < NAME_SIZE ? (int)size : NAME_SIZE - 1, at);
    return true;
}

/* The linker names all versions that are missing. The highest says what is needed, and one of the C library most. */
static bool find_version (const char *words, char highest[NAME_SIZE])
{
    static const char begin[] = ": version `", of_libc[] = "GLIBC_";
    char version[NAME_SIZE];
    highest[0] = '\0';
    for (; cut (words, begin, "'\n", version); words = strstr (words, begin) + 1) {
        bool is_libc = strncmp (version, of_libc, strlen (of_libc)) == 0;
        bool was_libc = strncmp (highest, of_libc, strlen (of_libc)) == 0;
        if (is_libc > was_libc || (is_libc == was_libc && strverscmp (version, highest) > 0))
            strcpy (highest, version);
    }
    return highest[0] != '\0';
}

bool linker_explain (const char *words, char *text, size_t size)
{
    char name[NAME_SIZE], fault[NAME_SIZE];
    if (cut (words, "error while loading shared libraries: ", ":\n", name)) {
        snprintf (text, size, "cannot load %s%s", name,
                  cut (words, name, "\n", fault) ? fault : "");
    } else if (find_version (words, name)) {
        if (strncmp (name, "GLIBC_", 6) == 0)
            snprintf (text, size, "needs %s, but the host has glibc %s", name,
                      gnu_get_libc_version ());
        else
            snprintf (text, size, "needs %s, which the host's libraries lack", name);
    } else if (cut (words, ": undefined symbol: ", ",\n", name)) {
        snprintf (text, size, "needs the function %s, which the host's libraries lack", name);
    } else if (strstr (words, "CPU ISA level is lower than required")) {
        snprintf (text, size, "is built for a newer CPU than the host's");
    } else {
        return false;
    }
    return true;
}
