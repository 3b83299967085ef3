/* Keeps the values of environment variables that look like secrets out of a snapshot, without changing any answer.
 *
 * An item that looks one up gets a pointer to a page that the snapshot does not contain, and so stops. The original
 * value is erased unless the program holds a pointer to it. It has then read the value, which is its own data.
 *
 * Only pages that workers fetch are searched for such pointers, since items can see no others. If one is found after
 * the erased value was sent, the snapshot is void, and the next one contains the value. */
#ifndef PXI_SNAPSHOT_WITHHOLD_H
#define PXI_SNAPSHOT_WITHHOLD_H

#include "snapshot/loop.h"

enum { PXI_WITHHELD_MAX = 256 };

typedef struct pxi_withheld {
    size_t n;
    char **entries[PXI_WITHHELD_MAX]; /* in environ */
    /* The child sets these. */
    pxi_extent values[PXI_WITHHELD_MAX], all_values;
    pxi_extent traps; /* for each variable a page with its name, and an excluded page */
    bool is_erased[PXI_WITHHELD_MAX];
} pxi_withheld;

/* The variables that a program holds, by their addresses. All snapshots share it, because a page is searched only when
 * it is sent. */
typedef struct pxi_held {
    uintptr_t values[PXI_WITHHELD_MAX]; /* 0 = unused */
} pxi_held;

/* Before the fork: find such variables among those that the process has started with. */
void pxi_withhold_find (pxi_withheld *withheld);
/* In the child: point their entries to the traps. False: out of memory. */
bool pxi_withhold_redirect (pxi_withheld *withheld);
/* Add the values to which some words point. */
void pxi_withhold_search (const pxi_withheld *withheld, const void *bytes, size_t size,
                          pxi_held *held);
/* Erase all other values in the copy of the page at an address. */
void pxi_withhold_erase (pxi_withheld *withheld, const pxi_held *held, uintptr_t page,
                         uint8_t *copy);
/* Return whether a value that was erased is now held. */
bool pxi_withhold_is_void (const pxi_withheld *withheld, const pxi_held *held);

#endif
