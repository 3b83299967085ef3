/* Finds the known names that a misspelled word was probably meant to be. */
#ifndef PXI_BASE_SPELLING_H
#define PXI_BASE_SPELLING_H

#include <stdbool.h>
#include <stddef.h>

enum { PXI_SPELLING_NAMES_MAX = 4 };

/* Set `typed`, and leave the rest 0. The word ends at its first '=', if it has one. */
typedef struct pxi_spelling {
    const char *typed;
    const char *names[PXI_SPELLING_NAMES_MAX]; /* the closest so far */
    size_t n_names, distance;
} pxi_spelling;

/* Return an ASCII letter in lower case. tolower () depends on the locale: in a Turkish one, I and i differ. */
char pxi_spelling_lower (char letter);
/* Return the number of insertions, deletions, substitutions and swaps of neighbours that turn `typed` into `name`. Case
 * is ignored, '_' may be typed for '-', and only the first 63 letters count. */
size_t pxi_spelling_edits (const char *typed, size_t typed_size, const char *name);
/* Compare the word with one known name, which must outlive `of`. */
void pxi_spelling_consider (pxi_spelling *of, const char *name);
/* Write "; did you mean --a or --b?", with `prefix` before each name. Write "" and return false if no name is close. */
bool pxi_spelling_print (const pxi_spelling *of, const char *prefix, char *text, size_t size);

#endif
