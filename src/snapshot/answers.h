/* A thread that answers the questions of workers about snapshots. */
#ifndef PXI_SNAPSHOT_ANSWERS_H
#define PXI_SNAPSHOT_ANSWERS_H

#include <peerexec/ask.h>

#include "snapshot/capture.h"
#include "snapshot/yield.h"

typedef struct pxi_answerer pxi_answerer;

/* The work that a program has done for its workers so far. */
typedef struct pxi_service {
    uint64_t cpu_ns;     /* for their questions */
    uint64_t sent_bytes; /* in the answers */
    bool has_started;    /* one of them has fetched the program's runtime */
} pxi_service;

/* Return whether the submitter has an idle slot. */
typedef bool pxi_idle_fn (void *context);

/* Unless `n_processors` is 0, pages are sent only as fast as payoff.h allows. NULL: errno says why there is none. */
pxi_answerer *pxi_answerer_new (pxi_capture *capture, uint32_t n_processors, pxi_idle_fn *is_idle,
                                void *context);
/* Answer the remaining questions, and refuse further ones. */
void pxi_answerer_end (pxi_answerer *answerer);
/* Call it after pxi_answerer_end (), when the peer is closed. */
void pxi_answerer_free (pxi_answerer **answerer);

/* Queue a question whose context is the answerer, without blocking: pxi_module.take_question. */
bool pxi_answerer_take (px_question *question, uint64_t peer, int *is_fetching);
/* Set the budget for a branch that begins, as pxi_payoff_opening_ns () says. */
void pxi_answerer_open (pxi_answerer *answerer, double advance_ns, bool is_only_branch);
/* Allow this much more CPU time for sending pages. */
void pxi_answerer_grant (pxi_answerer *answerer, double cpu_ns);
pxi_service pxi_answerer_service (pxi_answerer *answerer);
/* Fill in the facts about questions and CPU time. */
void pxi_answerer_read (pxi_answerer *answerer, pxi_yield_facts *facts);

#endif
