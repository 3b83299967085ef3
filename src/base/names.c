/* Likeness is the number of letters to add, drop, change or swap with the next one (optimal string alignment), each
 * letter as good in capitals: that is what a slip of the finger costs. */
#include "base/names.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { LENGTH_MAX = 63, LISTED_MAX = 16 }; /* letters that count; names in a sentence */

/* tolower () depends on the locale: in a Turkish one, I and i are different letters. */
static char small (char letter)
{
    return letter >= 'A' && letter <= 'Z' ? (char)(letter - 'A' + 'a') : letter;
}

static bool same_letter (char a, char b)
{
    return small (a) == small (b);
}

static bool begins_with (const char *text, const char *part)
{
    while (*part && same_letter (*text, *part))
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

static uint32_t smaller (uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

static uint32_t distance (const char *a, const char *b)
{
    uint32_t rows[3][LENGTH_MAX + 1];
    uint32_t *before = rows[0], *last = rows[1], *row = rows[2];
    size_t a_length = strnlen (a, LENGTH_MAX), b_length = strnlen (b, LENGTH_MAX);
    for (uint32_t j = 0; j <= b_length; j++)
        before[j] = last[j] = j;
    for (uint32_t i = 1; i <= a_length; i++) {
        row[0] = i;
        for (uint32_t j = 1; j <= b_length; j++) {
            row[j] = smaller (smaller (last[j], row[j - 1]) + 1,
                              last[j - 1] + !same_letter (a[i - 1], b[j - 1]));
            if (i > 1 && j > 1 && same_letter (a[i - 1], b[j - 2]) &&
                same_letter (a[i - 2], b[j - 1]))
                row[j] = smaller (row[j], before[j - 2] + 1);
        }
        uint32_t *free_row = before;
        before = last;
        last = row;
        row = free_row;
    }
    return last[b_length];
}

typedef struct likely_name {
    const char *name;
    uint32_t distance;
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
        n = insert (likely, n, (likely_name){names[i], distance (wanted, names[i])});
    text[0] = '\0';
    for (uint32_t i = 0; i < n_names; i++) {
        bool fits = i < n && used + strlen (likely[i].name) + sizeof ", , ..." <= text_size;
        used += (size_t)snprintf (text + used, text_size - used, "%s%s", used ? ", " : "",
                                  fits ? likely[i].name : "...");
        if (!fits)
            return;
    }
}
