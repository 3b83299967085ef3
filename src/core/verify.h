/* Repeat subtasks, and compare their results. */
#ifndef PXI_CORE_VERIFY_H
#define PXI_CORE_VERIFY_H

#include "core/state.h"

/* The comparisons of another peer for a job of ours. */
typedef struct pxi_verifier {
    uint64_t peer, incarnation;
    uint64_t number;          /* as its pxi_job.verify.number */
    pxi_verified now, before; /* before: when it had the job earlier */
} pxi_verifier;

/* The first result of a subtask, kept until there is another one to compare it with (core/verify.c). */
typedef struct pxi_first {
    uint64_t peer, blob;
    uint32_t processor;
    uint32_t n_tries; /* repeats that were lost or handed back */
    bool chosen;      /* it is in the sample; otherwise only a late result can come */
    bool ended;       /* it was compared, or counted as not compared */
    uint64_t until_ns;
    uint64_t bytes; /* of input and result, which count against PXI_VERIFY_BYTES */
} pxi_first;

/* Subtasks whose first result is compared with another one (core/verify.c). */
typedef struct pxi_job_verify {
    pxi_list repeats;
    /* of these, members of the sample; the others wait for a late result only */
    uint32_t n_chosen;
    uint32_t n_here;      /* that run here now */
    uint32_t n_comparing; /* results that the driver compares now */
    /* of this job among all that were opened here: it may have been here before */
    uint64_t number;
    pxi_list branches; /* the one to which they belong, if there are any */
    uint64_t opened_ns;
    /* time until which they are waited for once nothing else of the job is left */
    uint64_t until_ns;
    bool unreported; /* counts have changed */
    pxi_verified here;
    /* of a job whose root is here: room for PXI_VERIFIERS_MAX; NULL = none */
    pxi_verifier *others;
    uint32_t n_others;
    pxi_action *root; /* outcome of the root, which waits for the repeats; NULL = none */
    pxi_timer timer;
    uint64_t pause_ns;
} pxi_job_verify;

/* Choose whether a subtask that was handed over is in the sample. */
void pxi_verify_choose (pxi_core *core, pxi_subtask *subtask, uint64_t run);
/* Keep the first result of a subtask if another one will come. The caller then calls pxi_verify_begin () instead of
 * freeing the subtask. */
void pxi_verify_keep (pxi_core *core, const pxi_attempt_state *winner,
                      const pxi_returned *returned);
void pxi_verify_begin (pxi_core *core, pxi_subtask *subtask);
/* A repeat has ended with this result; or without one. */
void pxi_verify_result (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned);
void pxi_verify_undone (pxi_core *core, pxi_subtask *subtask);
void pxi_verify_gives_up (pxi_core *core, pxi_subtask *subtask);
/* Compare a result that came too late to be the outcome, if the first one is still here. Its blob stays the
 * caller's. */
void pxi_verify_late (pxi_core *core, const pxi_peer *from, const pxi_returned *returned);
/* The subtask is about to be freed. */
void pxi_verify_forget (pxi_core *core, pxi_subtask *subtask);
void pxi_verify_compared (pxi_core *core, const pxi_event *event);
void pxi_verify_message (pxi_core *core, pxi_peer *from, const pxi_message *message);
/* Use slots that a peer has offered for repeats. Returns false if there is none for this peer. */
bool pxi_verify_dispatch (pxi_core *core, pxi_peer *to, const pxi_offer_message *offer);
/* Keep the outcome of a root until the repeats have ended. Returns false if it need not wait. */
bool pxi_verify_holds (pxi_core *core, pxi_job *job, const pxi_action *outcome);
void pxi_verify_cancel (pxi_core *core, pxi_job *job);
/* A run of the job has ended that is no repeat. */
void pxi_verify_ran (const pxi_core *core, pxi_job *job);
/* Return whether the job has to stay although nothing of it runs here. */
bool pxi_verify_needs (const pxi_job *job);
void pxi_verify_end (pxi_core *core, pxi_job *job);
/* Tell the peers of roots, or the driver, what has changed in this step. */
void pxi_verify_flush (pxi_core *core);

#endif
