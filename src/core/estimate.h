/* Estimates: how long subtasks take here and at other peers. */
#ifndef PXI_CORE_ESTIMATE_H
#define PXI_CORE_ESTIMATE_H

#include "core/state.h"

/* A subtask like the last one that the executor of a job has handed over. */
typedef struct pxi_estimate_usual {
    uint64_t run_ns; /* here; 0 = not known */
    uint64_t in_bytes, out_bytes;
} pxi_estimate_usual;

pxi_estimate_usual pxi_estimate_usual_of (const pxi_core *core, pxi_job *job);
/* Return whether the subtask's inputs, and its result as far as it is known, are within the peer's limits, and whether
 * the peer knows pxi_attempt.once if the subtask has it. If not, the peer is not asked for the module for a while. */
bool pxi_estimate_fits (pxi_core *core, pxi_peer *peer, const pxi_subtask *subtask);
/* Return how many of the `n_waiting` subtasks may go to this peer now: 0 = slots here finish them sooner, 1 = one, to
 * learn, UINT32_MAX = any number. They are taken to be like `subtask`, or (NULL) like the last one handed over. */
uint32_t pxi_estimate_leaves (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                              const pxi_subtask *subtask, uint32_t n_waiting);
/* Return how many subtasks of `run_ns` each to send to this peer in one message: as many as take up to `fit_ns` to run
 * or to transfer. */
uint32_t pxi_estimate_batch (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                             uint64_t run_ns, uint64_t fit_ns);
/* Return whether the bytes of the subtask need longer to and from the peer than it runs. */
bool pxi_estimate_moves_much (const pxi_core *core, const pxi_subtask *subtask,
                              const pxi_peer *peer);
/* Keep the job's subtasks here for a while: sending them away does not pay now. */
void pxi_estimate_stay (pxi_core *core, pxi_job *job);
/* Return the time from which an idle slot here should repeat this attempt; UINT64_MAX = never. `arrives`: bytes that
 * may be its result arrive from its worker, so it is awaited for longer. */
uint64_t pxi_estimate_redo_ns (const pxi_core *core, const pxi_attempt_state *attempt,
                               bool arrives);
/* Learn from a task that ended here. */
void pxi_estimate_ran (pxi_core *core, const pxi_event *event);
/* Note what is expected of an attempt that is about to be sent. */
void pxi_estimate_sent (pxi_core *core, pxi_attempt_state *attempt);
/* Learn from an attempt whose result became the outcome. */
void pxi_estimate_result (pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns,
                          uint64_t result_bytes);
pxi_estimate_key pxi_estimate_key_of (const pxi_subtask *subtask);

#endif
