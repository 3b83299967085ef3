/* A hash table from strings to zeroed items of one size. Items never move, and are walked in the order of insertion.
 * One thread at a time. */
#ifndef PXI_COMMANDS_SUPPORT_TABLE_H
#define PXI_COMMANDS_SUPPORT_TABLE_H

#include <stddef.h>

/* Zeros: an empty table. */
typedef struct table {
    struct table_entry **buckets, *first, *last;
    size_t n, n_buckets;
} table;

/* Return the item of a key; NULL = there is none. */
void *table_find (const table *in, const char *key);
/* Return the item of a key, and add one of `size` zero bytes if there is none. NULL: out of memory. */
void *table_get (table *in, const char *key, size_t size);
const char *table_key (const void *item);
/* Return the item after `item`, or the first one if that is NULL. NULL = there is none. */
void *table_next (const table *in, const void *item);
/* Free all items. The table is empty afterwards. */
void table_clear (table *of);

#define TABLE_EACH(type, at, in) for (type *at = NULL; (at = table_next (in, at));)

#endif
