/* How often the tuners save a wrong number, and how often they find a gain. The real decision code of peer-tune
 * (tune/search.h) and of self-tuning (api/tuning/steps.h) tunes model programs in virtual time, with its default
 * budget.
 *
 *     decisions [FIRST..LAST]       seeds, one program of each kind for each; writes TAP
 *
 * Each program has noise of 1 to 15 % per run. Independently, it may have outliers (up to 10 % of the runs take 1.5 to
 * 5 times as long, and up to 2 % are lucky), a drift (steady, wandering, or one jump of the load), and cold first
 * runs. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/tuning/walk.h"
#include "base/prng.h"
#include "tune/search.h"

enum { SELF_RUNS_MAX = 400, LATER_RUNS = 60 };
#define GAIN 1.3
#define FOUND 1.15 /* a gain counts as found if the saved numbers give at least this much */

typedef struct program {
    pxi_prng prng;
    uint32_t n_points, here, high;
    /* The first loop scales up to `knee` workers, and is `gain` times slower with all. If the gain is 1, the time falls
     * with the power `slope` of the workers instead, and `second_slope` does the same for a second loop. */
    double gain, knee, bend, slope, second_slope;
    double noise, outliers, lucky, slow_mode, trend, wander, jump, cold;
    uint32_t jump_run, n_runs;
    double level; /* logarithm of the drift so far */
} program;

static double between (program *of, double low, double high)
{
    return low + (high - low) * pxi_prng_double (&of->prng);
}

static bool chance (program *of, double probability)
{
    return pxi_prng_double (&of->prng) < probability;
}

static double normal (program *of)
{
    const double radius = sqrt (-2 * log (1 - pxi_prng_double (&of->prng)));
    return radius * cos (between (of, 0, 2 * M_PI));
}

static void draw_disturbances (program *of)
{
    of->noise = between (of, 0.01, 0.15);
    of->outliers = chance (of, 0.6) ? between (of, 0.02, 0.1) : 0;
    of->lucky = chance (of, 0.3) ? 0.02 : 0;
    of->trend = chance (of, 0.4) ? between (of, -0.01, 0.01) : 0;
    of->wander = chance (of, 0.4) ? between (of, 0.005, 0.03) : 0;
    of->jump = chance (of, 0.3) ? between (of, -0.4, 0.4) : 0;
    of->jump_run = (uint32_t)between (of, 2, 30);
    of->cold = chance (of, 0.6) ? between (of, 0.2, 2) : 0;
}

/* Half of the programs without a gain are nearly flat, which is the hardest case: many numbers are almost as good. */
static program draw (uint64_t seed, double gain)
{
    program made = {.gain = gain}, *of = &made;
    pxi_prng_init (&of->prng, pxi_mix64 (2 * seed + (gain > 1)));
    of->n_points = chance (of, 0.2) ? 2 : 1;
    of->here = 1u << pxi_prng_below (&of->prng, 4);
    of->high = of->here * (uint32_t)between (of, 3, 16);
    of->knee = of->here + round (exp (between (of, 0, log (0.5 * of->high))));
    of->bend = between (of, 0.5, 2);
    of->slope = chance (of, 0.5) ? between (of, 0.002, 0.05) : between (of, 0.05, 1);
    of->second_slope = between (of, 0.002, 0.3);
    draw_disturbances (of);
    return made;
}

/* Return the time without disturbances, relative to that of the default. */
static double true_time (const program *of, const uint32_t *values)
{
    const double all = of->here + of->high, n = of->here + values[0];
    const double second =
        of->n_points > 1 ? pow (all / (of->here + values[1]), of->second_slope) : 1;
    if (of->gain == 1)
        return second * pow (all / n, of->slope);
    if (n <= of->knee)
        return second * of->knee / n / of->gain;
    return second * pow (of->gain, pow (log (n / of->knee) / log (all / of->knee), of->bend) - 1);
}

/* Return the factor by which the next run is disturbed. */
static double disturbance (program *of)
{
    of->level += of->trend + of->wander * normal (of) + (of->n_runs == of->jump_run ? of->jump : 0);
    double factor = exp (of->level + of->noise * normal (of));
    factor *= 1 + of->cold * pow (0.3, of->n_runs++);
    if (of->slow_mode > 0 && chance (of, 0.5))
        factor *= of->slow_mode;
    if (chance (of, of->outliers))
        factor *= exp (between (of, log (1.5), log (5)));
    return chance (of, of->lucky) ? factor * between (of, 0.4, 0.8) : factor;
}

/* ---- the tuners, which return the true time of the numbers that they save --------------------- */

static double peer_tune (program *of)
{
    pxi_tune_config config = {.seed = pxi_prng_next (&of->prng), .n_points = of->n_points};
    pxi_tune_setting setting;
    pxi_tune_result result;
    double cut_s;
    for (uint32_t i = 0; i < of->n_points; i++)
        config.points[i] = (pxi_tune_point){0, of->high, of->high, of->high / 2};
    pxi_tune *tune = pxi_tune_new (&config);
    if (!tune)
        exit (2);
    disturbance (of); /* the run that finds the loops */
    while (pxi_tune_ask (tune, &setting, &cut_s)) {
        const double took_s = true_time (of, setting.values) * disturbance (of);
        const bool cut = cut_s > 0 && took_s > cut_s;
        pxi_tune_tell (tune, &(pxi_tune_sample){.makespan_s = cut ? cut_s : took_s, .cut = cut});
    }
    pxi_tune_read (tune, &result);
    pxi_tune_free (&tune);
    return true_time (of, result.setting.values);
}

/* One run, which falls back to the safe setting as a job does. The input has another size each time. */
static pxi_step_event step (program *of, pxi_steps *steps)
{
    pxi_step_plan plan;
    pxi_confirmation confirmation;
    pxi_steps_plan (steps, &plan);
    if (plan.is_over)
        return PXI_STEP_NONE;
    const double unit_ns = 1e6 * disturbance (of),
                 safe_ns = unit_ns * true_time (of, plan.safe.values);
    double subtask_ns = unit_ns * true_time (of, plan.next.values);
    const double allowed_ns = plan.loss * plan.subtask_ns, behind_ns = subtask_ns - plan.subtask_ns;
    const bool falls_back =
        !pxi_walk_is_same (&plan.next, &plan.safe) && behind_ns > allowed_ns && plan.next.values[0];
    if (falls_back)
        subtask_ns = safe_ns + allowed_ns / behind_ns * (subtask_ns - safe_ns);
    const uint64_t n = pxi_prng_between (&of->prng, 500, 2000);
    const pxi_step_run run = pxi_steps_run_of (&plan, (uint64_t)subtask_ns * n, n, falls_back);
    return pxi_steps_record (steps, &run, &confirmation);
}

static void search (program *of, pxi_steps *steps)
{
    *steps = (pxi_steps){.n_points = of->n_points, .slots_here = of->here, .high = of->high};
    for (uint32_t i = 0; i < of->n_points; i++)
        steps->saved.values[i] = of->high;
    while (step (of, steps) == PXI_STEP_NONE && of->n_runs < SELF_RUNS_MAX)
        continue;
}

static double self_tuning (program *of)
{
    pxi_steps steps;
    search (of, &steps);
    return true_time (of, steps.saved.values);
}

/* The profile has the best number of the program with a gain. Return 1 if LATER_RUNS runs withdraw it. */
static double later (program *of)
{
    pxi_steps steps = {.n_points = 1,
                       .slots_here = of->here,
                       .high = of->high,
                       .phase = PXI_STEPS_WATCH,
                       .saved = {{(uint32_t)of->knee - of->here}}};
    of->n_points = 1;
    for (uint32_t i = 0; i < LATER_RUNS; i++) {
        if (step (of, &steps) == PXI_STEP_WITHDRAWN)
            return 1;
    }
    return 0;
}

/* Half of the runs, at random, wait for something else. Three pairs can then agree by luck. */
static program *with_two_modes (program *of)
{
    of->slow_mode = between (of, 1.3, 3);
    return of;
}

static double peer_tune_two_modes (program *of)
{
    return peer_tune (with_two_modes (of));
}

static double self_tuning_two_modes (program *of)
{
    return self_tuning (with_two_modes (of));
}

/* ---- the rates -------------------------------------------------------------------------------- */

static bool is_harmful (double time)
{
    return time > 1;
}

static bool is_found (double time)
{
    return time * FOUND <= 1;
}

static bool is_set (double flag)
{
    return flag > 0;
}

static const struct rate {
    const char *name;
    double (*tuner) (program *of);
    double gain;
    bool (*counts) (double result);
    double least, most; /* per cent */
} RATES[] = {
    {"peer-tune saves a harmful number", peer_tune, 1, is_harmful, 0, 2},
    {"peer-tune finds a gain of 1.3", peer_tune, GAIN, is_found, 90, 100},
    {"self-tuning saves a harmful number", self_tuning, 1, is_harmful, 0, 2},
    {"self-tuning finds a gain of 1.3", self_tuning, GAIN, is_found, 90, 100},
    {"peer-tune saves a harmful number if runs have two modes", peer_tune_two_modes, 1, is_harmful,
     0, 2},
    {"self-tuning saves a harmful number if runs have two modes", self_tuning_two_modes, 1,
     is_harmful, 0, 2},
    {"self-tuning withdraws a number that has stopped paying", later, 1, is_set, 90, 100},
    {"self-tuning withdraws a number that still pays", later, GAIN, is_set, 0, 3},
};

int main (int argc, char **argv)
{
    char *end = NULL;
    const uint64_t first = argc > 1 ? strtoull (argv[1], &end, 10) : 1;
    const uint64_t last = !end                             ? 200
                          : end[0] == '.' && end[1] == '.' ? strtoull (end + 2, NULL, 10)
                                                           : 0;
    if (!last || last < first) {
        fprintf (stderr, "usage: decisions [FIRST..LAST]\n");
        return 2;
    }
    const double n = (double)(last - first + 1);
    bool is_fine = true;
    printf ("1..%zu\n", sizeof RATES / sizeof *RATES);
    for (size_t i = 0; i < sizeof RATES / sizeof *RATES; i++) {
        const struct rate *rate = &RATES[i];
        double count = 0, runs = 0;
        for (uint64_t seed = first; seed <= last; seed++) {
            program of = draw (seed, rate->gain);
            count += rate->counts (rate->tuner (&of));
            runs += of.n_runs;
        }
        const bool holds = 100 * count >= rate->least * n && 100 * count <= rate->most * n;
        printf ("%s %zu - %s: %.1f %% of %.0f programs, after %.1f runs on average\n",
                holds ? "ok" : "not ok", i + 1, rate->name, 100 * count / n, n, runs / n);
        is_fine &= holds;
    }
    return is_fine ? 0 : 1;
}
