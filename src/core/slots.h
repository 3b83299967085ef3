/* Slots of this peer among its jobs. */
#ifndef PXI_CORE_SLOTS_H
#define PXI_CORE_SLOTS_H

#include "core/shares.h"
#include "core/state.h"

void pxi_slots_deal (pxi_core *core); /* jobs, leases, reservations; at the end of a step */
void pxi_slots_active (pxi_core *core, const pxi_event *event);
void pxi_slots_beside (pxi_core *core, const pxi_event *event);
/* Return the slots that a job uses: threads that execute, and runs that none has taken up. */
uint32_t pxi_slots_busy (const pxi_job *job);
uint32_t pxi_slots_free (const pxi_core *core);
/* Return whether the job may use a slot here that is free, and has nothing else for it. */
bool pxi_slots_idle (const pxi_core *core, const pxi_job *job);
/* True if the short subtasks in this probe may come before a slot is free for them. */
bool pxi_slots_take_early (pxi_core *core, const pxi_probe_message *probe);
/* Return the slots that no job waits for, and that of a run of `job` that ends now. */
uint32_t pxi_slots_free_soon (const pxi_core *core, const pxi_job *job);
/* Return the number of slots without a thread and without a lease. */
uint32_t pxi_slots_unheld (const pxi_core *core);
/* Return the slots of threads that execute or are about to, and of leases. */
uint32_t pxi_slots_promised (const pxi_core *core);
/* Return the further slots that threads may have taken without the core having heard of it. */
uint32_t pxi_slots_uncertain (const pxi_core *core);
/* List the claimants, and give them those of *n_slots that are promised to them. */
uint32_t pxi_slots_claimants (pxi_core *core, pxi_claimant *all, uint32_t *n_slots);
/* Set the number of the job's tasks that are suspended. */
void pxi_slots_suspend (pxi_core *core, pxi_job *job, uint32_t n);
/* Return whether the job of this probe must wait for an earlier task of its user, even if a slot is free. */
bool pxi_slots_defers (const pxi_core *core, const pxi_probe_message *probe);
/* Return whether any job must wait for an earlier task of its user. */
bool pxi_slots_defers_any (const pxi_core *core);
/* The driver holds back a run of the job that it was given. */
void pxi_slots_unsent (pxi_core *core, pxi_job *job);
/* A run for this master has ended. Keep its slot for the job's next subtask if pxi_shares_is_owed () says so. */
void pxi_slots_anticipate (pxi_core *core, pxi_peer *master, const pxi_job *job);

#endif
