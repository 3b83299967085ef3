/* The phases of self-tuning. Each one starts without runs, so no run that has made a setting look good also counts as
 * evidence for it. */
#include "api/tuning/steps.h"

#include <math.h>

#include "api/tuning/walk.h"
#include "base/assert.h"
#include "base/number.h"

enum {
    SEARCHES_MAX = 3,                      /* in a row without a gain, if the runs are noisy */
    PAIRS_MIN = PXI_CONFIRM_PAIRS_MIN + 1, /* unlike peer-tune, self-tuning has no budget of runs */
    WATCH_RUNS = 8, /* with the saved setting, between two checks of a default */
    PROBES_MAX = 2, /* runs of such a check. If none is slower, pairs decide */
};
/* A trial may take 1.25 times the best. The rest of that margin covers noise, and the delay until a job's progress is
 * looked at. */
#define TRIAL_LOSS 0.12
/* A fallback hides what a default would lose beyond this share. A recheck has to see a loss in spite of noise. */
#define RECHECK_LOSS 0.5

static void begin (pxi_steps *steps, pxi_step_phase phase, uint32_t round)
{
    steps->phase = phase;
    steps->round = round;
    steps->n_runs = 0;
}

void pxi_steps_restart (pxi_steps *steps)
{
    begin (steps, PXI_STEPS_SEARCH, 0);
}

/* Find the setting that this round of WATCH measures: the saved one with the default for one point, each in turn.
 * Return false if all points have their default. */
static bool find_probe (const pxi_steps *steps, pxi_step_setting *probe)
{
    uint32_t tuned[PXI_STEPS_POINTS_MAX], n = 0;
    for (uint32_t i = 0; i < steps->n_points; i++) {
        if (steps->saved.values[i] != steps->high)
            tuned[n++] = i;
    }
    *probe = steps->saved;
    if (n)
        probe->values[tuned[steps->round % n]] = steps->high;
    return n > 0;
}

void pxi_steps_plan (const pxi_steps *steps, pxi_step_plan *plan)
{
    pxi_step_setting probe;
    *plan = (pxi_step_plan){.next = steps->saved,
                            .safe = steps->saved,
                            .loss = steps->phase == PXI_STEPS_RECHECK ? RECHECK_LOSS : TRIAL_LOSS,
                            .least_subtasks = UINT64_MAX};
    if (steps->phase == PXI_STEPS_SEARCH) {
        pxi_walk_next (steps, &plan->safe, &plan->next);
    } else if (steps->phase == PXI_STEPS_WATCH) {
        plan->is_over = !find_probe (steps, &probe);
        if (steps->n_runs >= WATCH_RUNS)
            plan->next = probe;
    } else if (pxi_confirm_is_other (steps->n_runs)) {
        plan->next = steps->other;
    }
    if (steps->n_runs)
        plan->subtask_ns = exp (pxi_walk_mean (steps, &plan->safe));
    for (uint32_t i = 0; i < steps->n_runs; i++)
        plan->least_subtasks = pxi_min (plan->least_subtasks, steps->runs[i].n_subtasks);
}

/* ---- the end of a run ------------------------------------------------------------------------- */

pxi_step_run pxi_steps_run_of (const pxi_step_plan *plan, uint64_t elapsed_ns, uint64_t n_subtasks,
                               bool has_fallen_back)
{
    const double least_ns = fmin ((1 + plan->loss) * plan->subtask_ns * (double)n_subtasks, 0x1p62);
    return (pxi_step_run){
        plan->next, pxi_max (elapsed_ns, has_fallen_back ? (uint64_t)least_ns : 0), n_subtasks};
}

static pxi_step_event give_up (pxi_steps *steps, bool is_noisy)
{
    const bool repeats = is_noisy && steps->round + 1 < SEARCHES_MAX;
    begin (steps, repeats ? PXI_STEPS_SEARCH : PXI_STEPS_WATCH, repeats ? steps->round + 1 : 0);
    return repeats ? PXI_STEP_NONE : PXI_STEP_NO_GAIN;
}

static pxi_step_event after_search (pxi_steps *steps)
{
    pxi_step_setting next;
    if (pxi_walk_next (steps, &steps->other, &next))
        return PXI_STEP_NONE;
    if (pxi_walk_is_same (&steps->other, &steps->saved))
        return give_up (steps, pxi_walk_is_noisy (steps));
    begin (steps, PXI_STEPS_CONFIRM, steps->round);
    return PXI_STEP_NONE;
}

static pxi_confirmation judge_pairs (const pxi_steps *steps)
{
    double costs[PXI_STEPS_RUNS_MAX];
    for (uint32_t i = 0; i < steps->n_runs; i++)
        costs[i] = pxi_walk_cost (&steps->runs[i]);
    return pxi_confirm (costs, steps->n_runs, steps->phase == PXI_STEPS_RECHECK);
}

/* A winner that is not confirmed shows that noise has misled the search. Each further search is another chance of a
 * false gain, so the interval of its winner must also exclude half of the gain. */
static pxi_step_event after_confirm (pxi_steps *steps, const pxi_confirmation *check)
{
    const bool is_confirmed = check->verdict == PXI_CONFIRM_GAIN && check->n_pairs >= PAIRS_MIN &&
                              (!steps->round || check->gain_low > check->gain / 2);
    const bool is_over =
        check->verdict == PXI_CONFIRM_NO_GAIN || check->n_pairs == PXI_CONFIRM_PAIRS_MAX;
    if (!is_confirmed)
        return is_over ? give_up (steps, true) : PXI_STEP_NONE;
    steps->saved = steps->other;
    begin (steps, PXI_STEPS_WATCH, 0);
    return PXI_STEP_SAVED;
}

static void after_watch (pxi_steps *steps, const pxi_step_run *run)
{
    if (steps->n_runs <= WATCH_RUNS)
        return;
    if (pxi_walk_cost (run) > pxi_walk_mean (steps, &steps->saved) + PXI_CONFIRM_GAIN_MIN) {
        begin (steps, PXI_STEPS_WATCH, steps->round + 1);
    } else if (steps->n_runs >= WATCH_RUNS + PROBES_MAX) {
        find_probe (steps, &steps->other);
        begin (steps, PXI_STEPS_RECHECK, steps->round);
    }
}

/* The program or the cluster has changed if a number no longer pays, so another number may pay now. */
static pxi_step_event after_recheck (pxi_steps *steps, pxi_confirm_verdict verdict)
{
    if (verdict == PXI_CONFIRM_NO_GAIN) {
        steps->saved = steps->other;
        pxi_steps_restart (steps);
        return PXI_STEP_WITHDRAWN;
    }
    if (verdict != PXI_CONFIRM_OPEN)
        begin (steps, PXI_STEPS_WATCH, steps->round + 1);
    return PXI_STEP_NONE;
}

pxi_step_event pxi_steps_record (pxi_steps *steps, const pxi_step_run *run,
                                 pxi_confirmation *confirmation)
{
    PXI_ASSERT (steps->n_runs < PXI_STEPS_RUNS_MAX);
    PXI_ASSERT (steps->n_points <= PXI_STEPS_POINTS_MAX);
    steps->runs[steps->n_runs++] = *run;
    *confirmation = (pxi_confirmation){.verdict = PXI_CONFIRM_OPEN};
    if (steps->phase == PXI_STEPS_SEARCH)
        return after_search (steps);
    if (steps->phase == PXI_STEPS_WATCH) {
        after_watch (steps, run);
        return PXI_STEP_NONE;
    }
    *confirmation = judge_pairs (steps);
    return steps->phase == PXI_STEPS_CONFIRM ? after_confirm (steps, confirmation)
                                             : after_recheck (steps, confirmation->verdict);
}

bool pxi_steps_are_valid (const pxi_steps *steps)
{
    if (steps->phase == PXI_STEPS_SEARCH)
        return steps->n_runs < PXI_STEPS_RUNS_MAX;
    const bool watches = steps->phase == PXI_STEPS_WATCH;
    for (uint32_t i = 0; i < (watches ? pxi_min (steps->n_runs, WATCH_RUNS) : steps->n_runs); i++) {
        const bool is_other = !watches && pxi_confirm_is_other (i);
        if (!pxi_walk_is_same (&steps->runs[i].setting, is_other ? &steps->other : &steps->saved))
            return false;
    }
    return steps->n_runs < (watches ? WATCH_RUNS + PROBES_MAX : 2 * PXI_CONFIRM_PAIRS_MAX);
}
