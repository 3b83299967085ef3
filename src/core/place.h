/* Subtasks that go to other peers: questions to peers, and takes from executors. */
#ifndef PXI_CORE_PLACE_H
#define PXI_CORE_PLACE_H

#include "core/state.h"

void pxi_place_seek_all (pxi_core *core); /* at the end of a step */
void pxi_place_taken (pxi_core *core, const pxi_event *event);
void pxi_place_message (pxi_core *core, pxi_peer *from, const pxi_message *message);
void pxi_place_probe_lost (pxi_core *core, void *probe);
/* Ask this peer before others: it has just finished an attempt of the job and has a free slot. */
void pxi_place_free_at (pxi_core *core, pxi_job *job, pxi_peer *peer);
/* Note that the peer has a slot that no other job wants. */
void pxi_place_is_free (const pxi_core *core, pxi_peer *peer);
/* Return whether it had one a moment ago. */
bool pxi_place_was_free (const pxi_core *core, const pxi_peer *peer);
/* Send up to `n` subtasks to a peer whose slots still work on others of the job. */
void pxi_place_send_early (pxi_core *core, pxi_job *job, pxi_peer *peer, uint32_t n);
/* Return whether subtasks of the job wait for a peer, in its executor or in the core. */
bool pxi_place_has_work (const pxi_job *job);
/* True if subtasks of the job may go to a peer that has not been asked for it. */
bool pxi_place_may_send_to (const pxi_core *core, const pxi_job *job, const pxi_peer *peer);
/* Ask a peer for slots, or else for a reservation. False = out of memory. */
bool pxi_place_ask (pxi_core *core, pxi_job *job, pxi_peer *peer, uint32_t n_slots);
void pxi_place_forget_peer (pxi_core *core, pxi_peer *peer);
/* Create a probe and start its timer. The caller sends the message. NULL = out of memory. */
pxi_probe *pxi_place_question (pxi_core *core, const pxi_job *job, pxi_peer *peer);
/* Send it, still without subtasks. */
pxi_probe_message *pxi_place_probe (pxi_core *core, const pxi_job *job, const pxi_probe *probe);
void pxi_place_question_free (pxi_core *core, pxi_probe *probe);
/* Ask the job's executor for subtasks, for slots or a device of `what->peer` (NULL = a device of this peer). NULL = out
 * of memory. */
pxi_take *pxi_place_take (pxi_core *core, pxi_job *job, const pxi_take *what, pxi_action **action);
void pxi_place_decline (pxi_core *core, const pxi_peer *to, pxi_job_id job, uint64_t lease,
                        uint64_t probe);
/* True if the peer that this take was made for has not restarted, gone silent or begun to leave. */
bool pxi_place_still_there (const pxi_take *take);

#endif
