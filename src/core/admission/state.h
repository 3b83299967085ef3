/* Structs and functions for the files of this directory. */
#ifndef PXI_CORE_ADMISSION_STATE_H
#define PXI_CORE_ADMISSION_STATE_H

#include "core/admission/admission.h"

#define PXI_CLAIM_RENEW_NS (4 * PXI_SECOND)
#define PXI_CLAIM_NS (10 * PXI_SECOND) /* outlasts one lost renewal */

/* The demands of one job of one master, as a worker keeps them. */
typedef struct pxi_claim {
    pxi_list in_core;
    pxi_peer *master;
    pxi_account *account;
    uint64_t probe, until_ns;
    uint32_t n;
    pxi_demand demands[PXI_DEMANDS_MAX];
} pxi_claim;

/* A peer that a master has asked for a job. */
typedef struct pxi_asked_worker {
    pxi_list in_job;
    uint64_t peer, incarnation;
    uint32_t rank; /* its place in the list */
    bool is_asked, has_answered, refuses;
    uint32_t n_cannot;      /* subtasks in a row that it could not run */
    pxi_resources capacity; /* once it has answered */
    uint64_t probe, asked_ns;
    uint64_t digest; /* of the demands that it has; 0 = none */
} pxi_asked_worker;

/* Memory and GPUs that can be given out. */
typedef struct pxi_space {
    uint64_t memory_mib, gpus;
} pxi_space;

static inline pxi_subtask *pxi_sized_first (const pxi_size_queue *queue)
{
    return PXI_LIST_ENTRY (queue->base.recipes.next, pxi_subtask, in_sized);
}

/* ---- queues.c. `peer` NULL = this one ---- */
/* Return a number that is equal for sizes whose memory differs by a few percent at most. */
uint64_t pxi_size_class (const pxi_resources *size);
/* Return a short hash of the class, never 0. */
static inline uint32_t pxi_size_tag (const pxi_resources *size)
{
    return (uint32_t)pxi_mix64 (pxi_size_class (size)) | 1;
}
bool pxi_size_covers (const pxi_resources *offered, const pxi_resources *size);
/* CPUs always fit: a subtask that asks for too many takes all. An estimate fits any peer. */
bool pxi_size_fits (const pxi_resources *capacity, const pxi_resources *size);
/* Return what a subtask reserves at a peer of this capacity. Only an estimate differs from `size`. */
pxi_resources pxi_size_at (const pxi_resources *capacity, pxi_resources size);
void pxi_size_print (const pxi_resources *size, char *text, size_t text_size);
/* NULL = this incarnation has not been asked. */
pxi_asked_worker *pxi_sized_worker (const pxi_job *job, const pxi_peer *peer);
/* Return whether the subtask could ever run at the peer, or nothing is known to the contrary. */
bool pxi_sized_may_fit (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *peer);
/* Return what the subtask reserves at the peer, as far as that is known. */
pxi_resources pxi_sized_at (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *peer);
/* Shrink the job's estimates to one CPU if none of its subtasks has started for a lapse time. */
void pxi_sized_find_stall (pxi_core *core, pxi_job *job);
uint32_t pxi_sized_demands (pxi_core *core, pxi_job *job, const pxi_peer *peer,
                            pxi_demand demands[PXI_DEMANDS_MAX]);
/* In each queue whose first subtask belongs to a full branch, let one of another branch go first. */
void pxi_sized_skip_full (pxi_job *job);
/* Take a subtask that `offered` covers out of its queue; NULL = none. */
pxi_subtask *pxi_sized_take (pxi_core *core, pxi_job *job, const pxi_peer *peer,
                             const pxi_resources *offered);

/* ---- claims.c ---- */
/* End the claims that have lapsed, and return when the next one does; UINT64_MAX = never. */
uint64_t pxi_claims_lapse (pxi_core *core);

/* ---- ledger.c ---- */
/* Return the most that one subtask can get. */
pxi_resources pxi_ledger_capacity (const pxi_core *core);
/* Release the estimates that have lapsed, and return when the next one does; UINT64_MAX = never. */
uint64_t pxi_ledger_lapse (pxi_core *core);
uint32_t pxi_ledger_free_cpus (const pxi_core *core);
/* Return what is free. If `borrows`, add what belongs to tasks that wait for subtasks. */
pxi_space pxi_ledger_space (const pxi_core *core, bool borrows);
/* Choose GPUs among `free`. Return false if there are too few; *chosen then has those to keep. */
bool pxi_ledger_choose_gpus (const pxi_core *core, const pxi_resources *size, uint64_t free,
                             uint64_t *chosen);
/* Return the CPUs that one more thread of the job (NULL = not here yet) costs, with a new run of `cpus` (0 = none). */
uint32_t pxi_ledger_cost (const pxi_core *core, const pxi_job *job, uint32_t cpus);
/* Return whether the job stays within config.job_memory_mib. */
bool pxi_ledger_is_within_limit (const pxi_core *core, const pxi_account *account,
                                 const pxi_resources *size);
/* Return the dominant share of these resources, in slots. */
uint32_t pxi_ledger_share (const pxi_core *core, uint32_t cpus, uint64_t memory_mib,
                           uint32_t n_gpus);
/* Return the dominant share of a job that holds `n_slots` for threads and leases. */
uint32_t pxi_ledger_charge (const pxi_core *core, const pxi_account *account, uint32_t n_slots);

#endif
