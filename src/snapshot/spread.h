/* Decides which pages of a snapshot workers get from each other instead of from the submitter. No I/O, and one thread.
 *
 * The pages that the submitter has sent form sets. A worker that asks for pages of a set is referred to it: it gets the
 * shared question for the whole set, whose answer hosts relay (peerexec/ask.h). This affects only speed. */
#ifndef PXI_SNAPSHOT_SPREAD_H
#define PXI_SNAPSHOT_SPREAD_H

#include "base/map.h"
#include "snapshot/format.h"

enum { PXI_SPREAD_READERS_MAX = 256 }; /* further workers get all pages from the submitter */
enum { PXI_REFERRAL_SETS_MAX = 16 };

typedef struct pxi_spread pxi_spread;

/* A question of the kind PXI_ASK_PAGES. */
typedef struct pxi_page_request {
    uint64_t peer, arrived_ns;
    const pxi_snapshot_question *question;
    pxi_page_sum *pages; /* a copy of its pages, to which a decision may add PXI_COMPARE_ONLY */
} pxi_page_request;

/* All 0 = the submitter answers the question. */
typedef struct pxi_spread_decision {
    uint64_t held_until_ns; /* decide again at this time */
    size_t n_sets;
    const pxi_snapshot_question *sets[PXI_REFERRAL_SETS_MAX]; /* valid until the spread is freed */
} pxi_spread_decision;

/* `n_workers` is the number of hosts that the loop expects. *is_popular says whether more than two of them have lately
 * read the same large answers. The spread updates it for later snapshots. NULL = out of memory. */
pxi_spread *pxi_spread_new (uint64_t snapshot, uint32_t n_workers, bool *is_popular);
void pxi_spread_free (pxi_spread **spread);

/* Note that a worker has asked for the layout, and return the number of workers. `is_cold`: it has no pages yet. */
uint32_t pxi_spread_join (pxi_spread *spread, uint64_t peer, bool is_cold);
pxi_spread_decision pxi_spread_decide (pxi_spread *spread, const pxi_page_request *request,
                                       uint64_t now_ns);
/* Return whether the submitter's answer should only say which pages have changed. If so, this changes its states. */
bool pxi_spread_omits_pages (const pxi_spread *spread, const pxi_page_request *request,
                             uint8_t *states);
/* Note the submitter's answer to a request, or to a shared question. It begins with the states of the pages. */
void pxi_spread_note (pxi_spread *spread, const pxi_page_request *request, const uint8_t *answer,
                      size_t size, uint64_t now_ns);

#endif
