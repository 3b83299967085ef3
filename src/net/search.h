/* Finding the addresses of a list at which something accepts connections, with a bounded number of descriptors and
 * threads. No call blocks. One thread at a time. */
#ifndef PXI_NET_SEARCH_H
#define PXI_NET_SEARCH_H

#include "base/clock.h"
#include "net/transport.h"

enum {
    PXI_SHORT_LIST_MAX = 16, /* entries of a list that needs no search: all are contacted at once */
    PXI_SEARCH_STEP_MS = 5,  /* time between two steps of a search that somebody waits for */
};
/* Longest wait for a first pass. 1,024 unresponsive addresses take 4 s, a name server that is down 5 s. */
#define PXI_SEARCH_NS (8 * PXI_SECOND)

/* One address of an entry of the list. */
typedef struct pxi_candidate {
    pxi_address address;
    uint32_t entry; /* index in the list */
    bool is_local;  /* it is an address of this host */
} pxi_candidate;

/* Return whether the search is to connect to the candidate. */
typedef bool pxi_wanted_fn (void *context, const pxi_candidate *candidate);

typedef struct pxi_search pxi_search;

/* Copy the list, without entries that are no addresses. `wanted` NULL = all are. NULL = out of memory. */
pxi_search *pxi_search_new (const char *const *texts, uint32_t n, pxi_wanted_fn *wanted,
                            void *context);
/* NULL inside is fine. */
void pxi_search_free (pxi_search **search_p);

/* Collect results and start further lookups and connections. `is_urgent` false = only a few at a time. */
void pxi_search_step (pxi_search *search, bool is_urgent);
/* Take an address that has accepted a connection. False = there is none now. */
bool pxi_search_take (pxi_search *search, pxi_address *found);
/* Return whether this pass over the list is complete, or waits only for a name server that does not answer. */
bool pxi_search_is_over (const pxi_search *search);
/* Start another pass, which resolves names again and waits longer for each connection. */
void pxi_search_again (pxi_search *search);
/* Return the number of names that this pass could not resolve. *why is the reason for the first one. */
uint32_t pxi_search_unresolved (const pxi_search *search, const char **why);

#endif
