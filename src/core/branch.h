/* Subtasks away and their attempts (branch.c), and those that are retried or start at most once (retry.c). */
#ifndef PXI_CORE_BRANCH_H
#define PXI_CORE_BRANCH_H

#include "core/state.h"

/* Bits in the ids of the core's own branches. No driver numbers its branches so. */
#define PXI_REPEAT_BRANCHES (UINT64_C (1) << 63)
#define PXI_REDONE_BRANCHES (UINT64_C (1) << 62)

/* Make a subtask. NULL = out of memory, and nothing has changed. */
pxi_subtask *pxi_branch_subtask_new (pxi_core *core, pxi_job *job, const pxi_taken *taken);
/* The same; without memory the subtask goes back to its executor. */
pxi_subtask *pxi_branch_subtask (pxi_core *core, pxi_job *job, const pxi_taken *taken);
pxi_attempt_state *pxi_branch_attempt (pxi_core *core, pxi_subtask *subtask, pxi_peer *peer,
                                       bool speculative);
/* Make the subtask of a PXI_EV_HANDED. NULL = its job has ended, it is known already, or there is no room. */
pxi_subtask *pxi_branch_handed (pxi_core *core, const pxi_event *event, bool is_known);
/* Make an attempt for an orphan at `holder` (NULL = here). It begins no work, so the branch number does not stop it. */
pxi_attempt_state *pxi_branch_adoption (pxi_core *core, pxi_subtask *subtask, pxi_peer *holder);
/* Cancel one of two attempts of a subtask. */
void pxi_branch_withdraw (pxi_core *core, pxi_attempt_state *attempt);
void pxi_branch_attempt_free (pxi_core *core, pxi_attempt_state *attempt);
pxi_attempt_state *pxi_branch_find (pxi_core *core, const pxi_peer *peer, pxi_key key);
void pxi_branch_give_back (pxi_core *core, pxi_subtask *subtask);
/* The same after a peer has refused it; `err` is for people, 0 = nothing to tell. */
void pxi_branch_refused (pxi_core *core, pxi_subtask *subtask, uint32_t err, const pxi_peer *by);
/* The same. why, err: which peer, or which device of its (0 = none), did not do it, and the reason for people. */
void pxi_branch_return (pxi_core *core, pxi_subtask *subtask, const pxi_returned *why,
                        uint64_t peer, uint32_t err);
px_err pxi_branch_err (pxi_result result);
/* Give the subtask its outcome, which came from `peer` (NULL = here), and cancel its other attempts. */
void pxi_branch_complete (pxi_core *core, pxi_subtask *subtask, const pxi_returned *returned,
                          const pxi_peer *peer);
/* End an attempt that has no outcome. */
void pxi_branch_lost (pxi_core *core, pxi_attempt_state *attempt);
/* End an attempt with the outcome that its worker, or a run here, has reported. */
void pxi_branch_result (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned);
/* Give up an attempt that has run for longer than its limit. Returns true if it has. */
bool pxi_branch_limit (pxi_core *core, pxi_attempt_state *attempt, uint64_t run_ns);
void pxi_branch_message (pxi_core *core, pxi_peer *from, const pxi_result_message *message);
void pxi_branch_closed (pxi_core *core, const pxi_event *event);
void pxi_branch_end_job (pxi_core *core, pxi_job *job);
bool pxi_branch_room (const pxi_core *core); /* for one more attempt or run */
bool pxi_branch_full (const pxi_branch *branch);
/* Return whether the job has reached its limit on all branches together. Its executor is not told of that. */
bool pxi_branch_all_full (const pxi_job *job);

/* Move a subtask that has its outcome to the branch of the job's repeats. False = out of memory. */
bool pxi_branch_set_aside (pxi_core *core, pxi_subtask *subtask);
/* Cancel the attempts of a subtask, and free it. */
void pxi_branch_drop (pxi_core *core, pxi_subtask *subtask);

/* A subtask has its outcome without its attempts. Returns false if it is not away. */
bool pxi_branch_known (pxi_core *core, uint64_t subtask);

/* Notify the driver if the branch has reached its number, or fallen below it. */
void pxi_branch_cap (pxi_core *core, pxi_branch *branch);

/* A subtask has crashed its process at `where` (NULL = here). Takes the blob, which says how. */
void pxi_retry_crashed (pxi_core *core, pxi_subtask *subtask, const pxi_peer *where,
                        const pxi_returned *how);
/* Give a subtask back to its executor or, if it has crashed, let it wait for another peer. */
void pxi_retry_put_back (pxi_core *core, pxi_subtask *subtask);
/* End subtasks that have crashed and that no other peer can try, and start those with orphans in an idle slot. */
void pxi_retry_look (pxi_core *core, pxi_job *job);
/* Restart the time for which a crashed subtask waits for a peer. A refusal does not, or the wait would never end. */
void pxi_retry_renew (const pxi_core *core, pxi_subtask *subtask);
/* Let a subtask without an attempt wait for a peer if it has orphans, or has crashed and may not run here. Return
 * whether it does. */
bool pxi_retry_keeps (pxi_core *core, pxi_subtask *subtask);
/* Return the peer that must not get a subtask that has crashed; 0 = none. */
uint64_t pxi_retry_avoids (const pxi_subtask *subtask);

/* The subtask may have started at `where`, and has no attempt left. If it starts at most once, then end it, take the
 * blob, which says why, and return true. */
bool pxi_once_ends (pxi_core *core, pxi_subtask *subtask, const pxi_peer *where,
                    const pxi_returned *why);
/* Return what a worker says of an attempt that has started and will have no result: LOST if it must not start again. */
pxi_result pxi_once_unless (const pxi_attempt *spec, pxi_result otherwise);
/* Return whether the probe carries a subtask that starts at most once, and of which its worker has said nothing. */
bool pxi_once_is_carried (pxi_core *core, const pxi_probe *probe);

#endif
