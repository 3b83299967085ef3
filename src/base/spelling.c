/* A name is close to a word if few edits separate them, or if one begins or ends the other. */
#include "base/spelling.h"

#include <stdint.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"

enum { WORD_SIZE_MAX = 63, PART_MIN = 3 /* letters of a name that suggest the whole */ };

char pxi_spelling_lower (char letter)
{
    return letter >= 'A' && letter <= 'Z' ? (char)(letter - 'A' + 'a') : letter;
}

static bool is_same (char typed, char known)
{
    return pxi_spelling_lower (typed) == pxi_spelling_lower (known) ||
           (typed == '_' && known == '-');
}

/* This is the optimal string alignment distance. */
size_t pxi_spelling_edits (const char *typed, size_t typed_size, const char *name)
{
    const size_t n_typed = pxi_min (typed_size, WORD_SIZE_MAX),
                 n_name = strnlen (name, WORD_SIZE_MAX);
    uint8_t rows[3][WORD_SIZE_MAX + 1] = {};
    for (size_t i = 0; i <= n_typed; i++) {
        uint8_t *row = rows[i % 3], *last = rows[(i + 2) % 3], *before = rows[(i + 1) % 3];
        for (size_t j = 0; j <= n_name; j++) {
            size_t least = i + j;
            if (i && j)
                least = pxi_min (pxi_min (last[j], row[j - 1]) + 1,
                                 (size_t)last[j - 1] + !is_same (typed[i - 1], name[j - 1]));
            if (i > 1 && j > 1 && is_same (typed[i - 1], name[j - 2]) &&
                is_same (typed[i - 2], name[j - 1]))
                least = pxi_min (least, (size_t)before[j - 2] + 1);
            row[j] = (uint8_t)least;
        }
    }
    return rows[n_typed % 3][n_name];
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
    const size_t edits = pxi_spelling_edits (typed, n_typed, name);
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
