/* Late attempts, and run times of the last subtasks. */
#ifndef PXI_CORE_STRAGGLER_H
#define PXI_CORE_STRAGGLER_H

#include "core/cost.h"
#include "core/state.h"

/* Run times of all tasks of a job, and two summaries of them with the value of n_samples for which each was made. */
typedef struct pxi_job_straggler {
    pxi_timer timer;
    uint32_t n_samples, alike_at;
    uint64_t alike_ns;
    pxi_cost_span close;
    uint32_t close_at, close_task;
    struct {
        uint64_t run_ns;
        uint32_t task;
    } samples[32];
} pxi_job_straggler;

void pxi_straggler_sample (pxi_job *job, uint32_t task, uint64_t run_ns);
void pxi_straggler_forget (pxi_job *job);
/* Record the run time of a chunk. Chunks differ in size, so it counts per index. */
void pxi_straggler_chunk (pxi_job *job, uint64_t n_items, uint64_t run_ns);
void pxi_straggler_watch (pxi_core *core, pxi_job *job);
/* Repeat a subtask here if a slot is idle and would finish it first. */
void pxi_straggler_idle (pxi_core *core, pxi_job *job);
/* Handle PXI_EV_FETCHING. */
void pxi_straggler_fetching (pxi_core *core, const pxi_event *event);
/* Note whether the attempt gets on. If it races with another one, either may be cancelled. */
void pxi_straggler_reported (pxi_core *core, pxi_attempt_state *attempt, const pxi_report *report);
void pxi_straggler_timer (pxi_core *core, void *job);
/* Return a late subtask that is worth another attempt at `peer` (NULL = here); NULL = none. */
pxi_subtask *pxi_straggler_pick (pxi_core *core, pxi_job *job, const pxi_peer *peer);
/* Return how long the attempt has run, as far as is known. An input that is on its way does not run yet. */
uint64_t pxi_straggler_age_ns (const pxi_core *core, const pxi_attempt_state *attempt);
uint64_t pxi_straggler_median_ns (const pxi_job *job, uint32_t task); /* 0 = not known */
/* Return the median run time of the job's last subtasks; 0 = too few are known, or they vary widely. */
uint64_t pxi_straggler_alike_ns (pxi_job *job);
/* Estimate the next run time of this task from the last ones of the job; n = 0 if they are too few or vary. */
pxi_cost_span pxi_straggler_close (pxi_job *job, uint32_t task);
/* Return whether the job has too few run times for the two functions above. */
bool pxi_straggler_is_new (const pxi_job *job);
/* Return whether its last run times are close to each other, however few they are. */
bool pxi_straggler_agree (const pxi_job *job);

#endif
