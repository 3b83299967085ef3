/* A name is close to a word if few edits separate them, or if one begins or ends the other. */
#include "base/spelling.h"

#include <ctype.h>
#include <stdint.h>
#include <string.h>

#include "base/print.h"

enum { WORD_SIZE_MAX = 40, PART_MIN = 3 /* letters of a name that suggest the whole */ };

static bool is_same (char typed, char known)
{
    return tolower ((unsigned char)typed) == known || (typed == '_' && known == '-');
}

static size_t smaller (size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Return the number of insertions, deletions, substitutions and swaps of neighbours that turn `a` into `b`. */
static size_t edit_distance (const char *a, size_t n_a, const char *b, size_t n_b)
{
    uint8_t edits[WORD_SIZE_MAX + 1][WORD_SIZE_MAX + 1] = {{0}};
    for (size_t i = 0; i <= n_a; i++) {
        for (size_t j = 0; j <= n_b; j++) {
            size_t least = i + j;
            if (i && j)
                least = smaller (smaller (edits[i - 1][j], edits[i][j - 1]) + 1,
                                 (size_t)edits[i - 1][j - 1] + !is_same (a[i - 1], b[j - 1]));
            if (i > 1 && j > 1 && is_same (a[i - 1], b[j - 2]) && is_same (a[i - 2], b[j - 1]))
                least = smaller (least, (size_t)edits[i - 2][j - 2] + 1);
            edits[i][j] = (uint8_t)least;
        }
    }
    return edits[n_a][n_b];
}

/* Return true if `part` is the first or last hyphenated part of `whole`, as key is of key-file. */
static bool is_part (const char *part, size_t n_part, const char *whole, size_t n_whole)
{
    if (n_part < PART_MIN || n_part >= n_whole)
        return false;
    const char *last = whole + n_whole - n_part;
    return (whole[n_part] == '-' && !strncmp (whole, part, n_part)) ||
           (last[-1] == '-' && !strncmp (last, part, n_part));
}

/* Return SIZE_MAX if the name is not close. */
static size_t distance_of (const char *typed, const char *name)
{
    const size_t n_typed = strcspn (typed, "="), n_name = strlen (name);
    if (n_typed > WORD_SIZE_MAX || n_name > WORD_SIZE_MAX)
        return SIZE_MAX;
    const size_t edits = edit_distance (typed, n_typed, name, n_name);
    if (!edits)
        return 0;
    if (n_typed < PART_MIN)
        return SIZE_MAX;
    if (!strncmp (typed, name, n_typed))
        return 1;
    if (edits <= (n_typed < 7 ? 1U : 2U))
        return edits;
    return is_part (name, n_name, typed, n_typed) || is_part (typed, n_typed, name, n_name)
               ? 3
               : SIZE_MAX;
}

void pxi_spelling_consider (pxi_spelling *of, const char *name)
{
    const size_t distance = distance_of (of->typed, name);
    if (distance == SIZE_MAX || (of->n_names && distance > of->distance))
        return;
    if (distance < of->distance)
        of->n_names = 0;
    of->distance = distance;
    if (of->n_names < PXI_SPELLING_NAMES_MAX)
        of->names[of->n_names++] = name;
}

bool pxi_spelling_print (const pxi_spelling *of, const char *prefix, char *text, size_t size)
{
    pxi_printer to = {text, size, 0};
    *text = '\0';
    for (size_t i = 0; i < of->n_names; i++) {
        const bool is_last = i + 1 == of->n_names;
        const char *before = is_last ? " or " : ", ";
        pxi_print (&to, "%s%s%s%s", i ? before : "; did you mean ", prefix, of->names[i],
                   is_last ? "?" : "");
    }
    return of->n_names != 0;
}
