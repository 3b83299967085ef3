/* Names that a person may have meant. */
#ifndef PXI_BASE_NAMES_H
#define PXI_BASE_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Write "a, b, c" into `text`: the names most like `wanted` first, then "..." if there are more than fit. */
void pxi_names_list (const char *wanted, const char *const *names, uint32_t n_names, char *text,
                     size_t text_size);

/* Return the place of a name in a list that ends with NULL; -1 = it is not there. */
int pxi_names_find (const char *const *names, const char *name);

/* Return the length of such a list; NULL is an empty one. */
uint32_t pxi_names_count (const char *const *names);

static inline bool pxi_name_begins (const char *name, const char *prefix)
{
    return !strncmp (name, prefix, strlen (prefix));
}

/* Return whether `part` occurs in `name`, in small letters or capitals. */
bool pxi_names_holds (const char *name, const char *part);

#endif
