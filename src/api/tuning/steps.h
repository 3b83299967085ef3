/* The decisions of self-tuning: which branch numbers the next ordinary run has, and which ones the profile gets.
 *
 *     SEARCH --a winner--> CONFIRM --saved, or not--> WATCH --the default looks as good--> RECHECK
 *        |                                             ^ ^                                  |  |
 *        +--no winner----------------------------------+ +--the number still pays-----------+  +--withdrawn--> SEARCH
 *
 * Only CONFIRM and RECHECK change the saved numbers, and both use the test of tune/confirm.h. A pxi_steps is the whole
 * state, and the functions do no I/O. */
#ifndef PXI_API_TUNING_STEPS_H
#define PXI_API_TUNING_STEPS_H

#include "tune/confirm.h"

enum { PXI_STEPS_POINTS_MAX = 8, PXI_STEPS_RUNS_MAX = 64 };

typedef struct pxi_step_setting {
    uint32_t values[PXI_STEPS_POINTS_MAX]; /* 0 to pxi_steps.high; 0 beyond n_points */
} pxi_step_setting;

typedef struct pxi_step_run {
    pxi_step_setting setting;
    uint64_t elapsed_ns, n_subtasks; /* both above 0 */
} pxi_step_run;

typedef enum pxi_step_phase {
    PXI_STEPS_SEARCH,  /* trials look for a faster setting (walk.h) */
    PXI_STEPS_CONFIRM, /* the saved setting and `other`, the winner, alternate */
    PXI_STEPS_WATCH,   /* runs have the saved setting; now and then one point has its default */
    PXI_STEPS_RECHECK, /* the saved setting and `other`, in which one point has its default, alternate */
    PXI_STEPS_PHASES
} pxi_step_phase;

typedef struct pxi_steps {
    uint32_t n_points;
    uint32_t slots_here; /* of the submitting peer; at least 1 */
    uint32_t high;       /* slots of all other peers: the value that stands for the default */
    pxi_step_phase phase;
    pxi_step_setting saved, other;
    uint32_t
        round; /* searches that have found nothing; in WATCH and RECHECK, checks of a default so far */
    uint32_t n_runs;
    pxi_step_run runs[PXI_STEPS_RUNS_MAX]; /* of this phase */
} pxi_steps;

typedef struct pxi_step_plan {
    bool is_over;          /* the defaults are saved, and nothing is left to measure */
    pxi_step_setting next; /* of the next run */
    /* The run falls back to `safe` when it has lost the share `loss` of its expected time. */
    pxi_step_setting safe;
    double loss;
    double subtask_ns;       /* expected elapsed time per subtask with `safe` */
    uint64_t least_subtasks; /* of any run */
} pxi_step_plan;

typedef enum pxi_step_event {
    PXI_STEP_NONE,
    PXI_STEP_SAVED,     /* a gain was confirmed, and `saved` has changed */
    PXI_STEP_NO_GAIN,   /* the search has ended without one */
    PXI_STEP_WITHDRAWN, /* a number has stopped paying, and `saved` has its default again */
} pxi_step_event;

/* Forget all runs, and begin a search from the saved setting. */
void pxi_steps_restart (pxi_steps *steps);
void pxi_steps_plan (const pxi_steps *steps, pxi_step_plan *plan);
/* Return the run to record for a plan. A run that has fallen back has mostly measured the safe setting, so it is
 * charged the plan's loss at least. */
pxi_step_run pxi_steps_run_of (const pxi_step_plan *plan, uint64_t elapsed_ns, uint64_t n_subtasks,
                               bool has_fallen_back);
/* Add a run. *confirmation is that of the pairs, if the run belongs to one. */
pxi_step_event pxi_steps_record (pxi_steps *steps, const pxi_step_run *run,
                                 pxi_confirmation *confirmation);
/* Return whether a state that was read from a file is one that these functions can have produced. */
bool pxi_steps_are_valid (const pxi_steps *steps);

#endif
