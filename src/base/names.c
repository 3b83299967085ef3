/* Lists of names: searching them, and ranking them by their edit distance from a misspelled name. */
#include "base/names.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/spelling.h"

enum { LISTED_MAX = 16 }; /* names in a sentence */

static bool begins_with (const char *text, const char *part)
{
    while (*part && pxi_spelling_lower (*text) == pxi_spelling_lower (*part))
        text++, part++;
    return !*part;
}

bool pxi_names_holds (const char *name, const char *part)
{
    while (*name && !begins_with (name, part))
        name++;
    return *name || !*part;
}

int pxi_names_find (const char *const *names, const char *name)
{
    int i = 0;
    while (names[i] && strcmp (names[i], name))
        i++;
    return names[i] ? i : -1;
}

uint32_t pxi_names_count (const char *const *names)
{
    uint32_t n = 0;
    while (names && names[n])
        n++;
    return n;
}

typedef struct likely_name {
    const char *name;
    size_t distance;
} likely_name;

/* Among as many as are listed; of equals the first one stays first. */
static uint32_t insert (likely_name *likely, uint32_t n, likely_name candidate)
{
    uint32_t at = n;
    while (at > 0 && likely[at - 1].distance > candidate.distance)
        at--;
    if (at == LISTED_MAX)
        return n;
    n += n < LISTED_MAX;
    memmove (&likely[at + 1], &likely[at], (n - 1 - at) * sizeof *likely);
    likely[at] = candidate;
    return n;
}

void pxi_names_list (const char *wanted, const char *const *names, uint32_t n_names, char *text,
                     size_t text_size)
{
    likely_name likely[LISTED_MAX];
    uint32_t n = 0;
    size_t used = 0;
    for (uint32_t i = 0; i < n_names; i++)
        n = insert (
            likely, n,
            (likely_name){names[i], pxi_spelling_edits (wanted, strlen (wanted), names[i])});
    text[0] = '\0';
    for (uint32_t i = 0; i < n_names; i++) {
        bool fits = i < n && used + strlen (likely[i].name) + sizeof ", , ..." <= text_size;
        used += (size_t)snprintf (text + used, text_size - used, "%s%s", used ? ", " : "",
                                  fits ? likely[i].name : "...");
        if (!fits)
            return;
    }
}
