/* The worker: runs for masters, and for roots that are submitted here. */
#ifndef PXI_CORE_WORKER_H
#define PXI_CORE_WORKER_H

#include "core/state.h"

struct pxi_lease;

/* Run a subtask of ours here, in the resources of this lease. NULL = no room. */
pxi_run *pxi_worker_admit (pxi_core *core, pxi_subtask *subtask, const struct pxi_lease *lease);
/* Run a subtask of ours here, in a slot (device 0) or on a device. NULL = no room. */
pxi_run *pxi_worker_redo (pxi_core *core, pxi_subtask *subtask, uint32_t device, bool speculative);
/* Run the root of a job here. NULL = no room. */
pxi_run *pxi_worker_root (pxi_core *core, pxi_job *job, const pxi_attempt *spec);
void pxi_worker_submit (pxi_core *core, const pxi_event *event);
void pxi_worker_finished (pxi_core *core, const pxi_event *event);
void pxi_worker_progress (pxi_core *core, const pxi_event *event);
void pxi_worker_stop (pxi_core *core, pxi_run *run);
/* Stop a run that its master no longer wants, or whose master is lost, unless another master may want it. */
void pxi_worker_let_go (pxi_core *core, pxi_run *run, bool is_lost);
/* Make the run one of this master; NULL = of none. */
void pxi_worker_attach (pxi_core *core, pxi_run *run, pxi_peer *master);
void pxi_worker_begin (pxi_core *core, pxi_run *run); /* its shared input is here */
void pxi_worker_lose (pxi_core *core, pxi_run *run);  /* its shared input does not come */
void pxi_worker_probe (pxi_core *core, pxi_peer *from, const pxi_probe_message *message);
void pxi_worker_dispatch (pxi_core *core, pxi_peer *from, const pxi_dispatch_message *message);
void pxi_worker_decline (pxi_core *core, pxi_peer *from, const pxi_decline_message *message);
void pxi_worker_cancel (pxi_core *core, pxi_peer *from, const pxi_cancel_message *message);
void pxi_worker_cancel_job (pxi_core *core, const pxi_event *event);
/* Offer idle slots soon, and at least `tries` times before new evidence of work is needed. */
void pxi_worker_volunteer_soon (pxi_core *core, uint32_t tries);
void pxi_worker_abandon (pxi_core *core, pxi_peer *master); /* all its runs, as if it were lost */
void pxi_worker_forget_peer (pxi_core *core, pxi_peer *peer);
void pxi_worker_hand_back (pxi_core *core);
/* Hand back the runs that can run again elsewhere. */
void pxi_worker_vacate (pxi_core *core);
/* Return whether this attempt runs here, or has ended lately. */
bool pxi_worker_has_come (pxi_core *core, const pxi_peer *master, pxi_key key);
bool pxi_worker_can (const pxi_core *core, uint64_t module);
void pxi_worker_busy (pxi_core *core, const pxi_peer *to, const pxi_probe_message *probe,
                      bool reserved, uint64_t retry_ns);
void pxi_worker_cannot (pxi_core *core, const pxi_peer *to, const pxi_probe_message *probe,
                        uint32_t err, uint64_t pause_ns);

#endif
