/* The search of self-tuning: which branch numbers the next ordinary run tries.
 *
 * The search of peer-tune (tune/search.h) tries the extremes, which a production run cannot afford. This one walks from
 * the best known setting, one branch point after the other. It halves the number of tasks that run at once until that
 * is slower, and then bisects. It is a pure function of the runs so far, so these are its whole state. */
#ifndef PXI_API_TUNING_STEPS_H
#define PXI_API_TUNING_STEPS_H

#include <stdbool.h>
#include <stdint.h>

enum { PXI_STEPS_POINTS_MAX = 8, PXI_STEPS_RUNS_MAX = 64 };

typedef struct pxi_step_setting {
    uint32_t values[PXI_STEPS_POINTS_MAX]; /* 0 to pxi_steps.high; 0 beyond n_points */
} pxi_step_setting;

typedef struct pxi_step_run {
    pxi_step_setting setting;
    uint64_t elapsed_ns, n_subtasks; /* both above 0 */
} pxi_step_run;

typedef struct pxi_steps {
    uint32_t n_points;
    uint32_t slots_here; /* of the submitting peer; at least 1 */
    uint32_t high;       /* slots of all other peers: the value that stands for the default */
    uint32_t n_runs;
    pxi_step_run
        runs[PXI_STEPS_RUNS_MAX]; /* the first has the setting that the search began with */
} pxi_steps;

typedef struct pxi_step_plan {
    bool is_over;
    pxi_step_setting best, next; /* `next` differs from `best` in at most one value */
    double subtask_ns;           /* elapsed time per subtask with `best` */
    double gain;                 /* share of the first setting's time that `best` saves */
    uint64_t least_subtasks;     /* of any run */
} pxi_step_plan;

/* Plan the next run. There is at least one run so far. */
void pxi_steps_plan (const pxi_steps *steps, pxi_step_plan *plan);

#endif
