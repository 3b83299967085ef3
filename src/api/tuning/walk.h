/* The search of self-tuning, which proposes a candidate for the confirmation (steps.h).
 *
 * The search of peer-tune (tune/search.h) tries the extremes, which a production run cannot afford. This one walks from
 * the best known setting, one branch point after the other. It halves the number of tasks that run at once until that
 * is slower, and then bisects. It is a pure function of the runs so far. */
#ifndef PXI_API_TUNING_WALK_H
#define PXI_API_TUNING_WALK_H

#include "api/tuning/steps.h"

bool pxi_walk_is_same (const pxi_step_setting *a, const pxi_step_setting *b);
/* Return the cost of a run: the logarithm of its time per subtask. Differences of costs are ratios, and inputs of
 * different size are comparable. */
double pxi_walk_cost (const pxi_step_run *run);
/* Return the mean cost of a setting without its outliers. The setting has at least one run. */
double pxi_walk_mean (const pxi_steps *steps, const pxi_step_setting *setting);
/* Return whether the runs vary so much that the search may have missed a gain. */
bool pxi_walk_is_noisy (const pxi_steps *steps);
/* Find the best setting so far, and the next one to run, which differs from it in at most one value. Return false if
 * the search is over. */
bool pxi_walk_next (const pxi_steps *steps, pxi_step_setting *best, pxi_step_setting *next);

#endif
