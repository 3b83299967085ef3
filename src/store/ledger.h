/* The entries of a journal that still count, in memory: for each job its root and the root's results, or its outcome.
 *
 * One thread at a time. */
#ifndef PXI_STORE_LEDGER_H
#define PXI_STORE_LEDGER_H

#include "base/bytes.h"
#include "base/list.h"
#include "core/entry.h"

/* An entry with its bytes, as it is written. */
typedef struct pxi_ledger_item {
    pxi_list in_list; /* the owner's */
    pxi_bytes *first, *second;
    uint32_t head_size;
    uint64_t head[]; /* as in the file */
} pxi_ledger_item;

typedef struct pxi_ledger {
    pxi_list jobs;      /* the one that was written to last is the last */
    uint32_t n_dropped; /* jobs whose outcome has expired or was evicted */
    uint64_t bytes;
} pxi_ledger;

/* Take references of its own to the bytes, which may be NULL. NULL = out of memory. */
pxi_ledger_item *pxi_ledger_item_new (const pxi_entry *entry, pxi_bytes *first, pxi_bytes *second);
/* Make an item of what a file has. NULL = it is malformed, or there is no memory. */
pxi_ledger_item *pxi_ledger_item_read (const void *head, uint32_t head_size, pxi_bytes *body);
void pxi_ledger_item_free (pxi_ledger_item *item);
/* Return what was written. Its blobs mean nothing, and its texts live as long as the item. */
pxi_entry pxi_ledger_entry (const pxi_ledger_item *item);

void pxi_ledger_init (pxi_ledger *ledger);
void pxi_ledger_fini (pxi_ledger *ledger);
/* Take an item, and forget what it replaces. False: it does not count, or there is no memory. */
bool pxi_ledger_keep (pxi_ledger *ledger, pxi_ledger_item *item);
/* Forget outcomes whose time is over. */
void pxi_ledger_drop_late (pxi_ledger *ledger, uint64_t now_ns);

typedef bool pxi_ledger_item_fn (void *context, const pxi_ledger_item *item);
/* Call `fn` for all items, each root before its results, until it returns false. Return whether it never did. */
bool pxi_ledger_each (const pxi_ledger *ledger, pxi_ledger_item_fn *fn, void *context);
/* Return whether a root needs this module. */
bool pxi_ledger_needs (const pxi_ledger *ledger, uint64_t module);

#endif
