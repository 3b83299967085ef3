/* The hosts that an operator has removed from a cluster, or has added again. Copies of the list can be merged in any
 * order: of two entries for one host, the one with the later stamp counts. */
#ifndef PXI_CORE_MEMBERS_REMOVALS_H
#define PXI_CORE_MEMBERS_REMOVALS_H

#include "core/message.h"

enum { PXI_REMOVALS_MAX = 256 }; /* as text they fit a message of 64 KiB */

/* An entry stands for each daemon that has its name or its address. */
typedef struct pxi_removal {
    char name[PXI_NAME_SIZE]; /* "" = none */
    pxi_address address;      /* kind 0 = none; port 0 = all ports */
    uint64_t stamp;
    bool is_undone; /* the host was added again */
} pxi_removal;

typedef struct pxi_removals {
    uint32_t n;
    pxi_removal all[PXI_REMOVALS_MAX];
} pxi_removals;

/* Return whether the entry stands for a daemon with this name, which may be "", or this address. */
bool pxi_removal_matches (const pxi_removal *removal, const char *name, const pxi_address *address);
/* Return whether such a daemon is removed. `removals` NULL = none is. */
bool pxi_removals_bar (const pxi_removals *removals, const char *name, const pxi_address *address);
/* Take an entry unless the list has a later one, and return whether the list has changed. A full list drops its oldest
 * entry. */
bool pxi_removals_add (pxi_removals *removals, const pxi_removal *removal);

#endif
