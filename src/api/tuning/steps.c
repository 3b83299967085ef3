/* The cost of a run is the logarithm of its time per subtask, so differences are ratios, and inputs of different size
 * are comparable. The noise is estimated from repeats of a setting. It grows if the inputs differ in the size of their
 * subtasks, and a setting then needs more runs or a larger gain to win. */
#include "api/tuning/steps.h"

#include <math.h>
#include <string.h>

#include "base/assert.h"

enum { FIRST_RUNS = 2, REPEATS_MAX = 3, PATIENT_RUNS = 10 };
#define NOISE_MOST 0.25  /* beyond which the search gives up after PATIENT_RUNS */
#define NOISE_LEAST 0.03 /* standard deviation of a run's cost that is always assumed */
#define GAIN_LEAST 0.03  /* below which a setting is not worth a change */
#define CERTAIN_SD 1.65  /* one-sided 95 % */
#define CLOSE 1.2        /* ratio of two degrees of parallelism between which nothing is tried */

typedef enum verdict { UNTRIED, UNDECIDED, BETTER, SAME, WORSE } verdict;

typedef struct estimate {
    uint32_t n;
    double mean, squares; /* of the costs; sum of their squared deviations */
} estimate;

static bool is_same (const pxi_step_setting *a, const pxi_step_setting *b)
{
    return memcmp (a, b, sizeof *a) == 0;
}

static double cost_of (const pxi_step_run *run)
{
    return log ((double)run->elapsed_ns / (double)run->n_subtasks);
}

/* The first run also ships the program and fills caches. It does not count if its repeat was faster. */
static bool is_warm_up (const pxi_steps *steps, uint32_t n_runs)
{
    const pxi_step_run *runs = steps->runs;
    return n_runs > 1 && is_same (&runs[0].setting, &runs[1].setting) &&
           runs[0].n_subtasks == runs[1].n_subtasks && runs[0].elapsed_ns > runs[1].elapsed_ns;
}

/* This and the functions below use the first `n_runs` runs. */
static estimate estimate_of (const pxi_steps *steps, uint32_t n_runs,
                             const pxi_step_setting *setting)
{
    estimate found = {0};
    for (uint32_t i = is_warm_up (steps, n_runs); i < n_runs; i++) {
        if (!is_same (&steps->runs[i].setting, setting))
            continue;
        const double cost = cost_of (&steps->runs[i]), step = cost - found.mean;
        found.mean += step / ++found.n;
        found.squares += step * (cost - found.mean);
    }
    return found;
}

/* Return the pooled standard deviation. Each run adds its share of its setting's sums. */
static double noise_of (const pxi_steps *steps, uint32_t n_runs)
{
    double squares = 0, freedom = 0;
    for (uint32_t i = is_warm_up (steps, n_runs); i < n_runs; i++) {
        const estimate of = estimate_of (steps, n_runs, &steps->runs[i].setting);
        squares += of.squares / of.n;
        freedom += (of.n - 1.0) / of.n;
    }
    return freedom > 0 ? fmax (NOISE_LEAST, sqrt (squares / freedom)) : NOISE_LEAST;
}

static verdict compare (const pxi_steps *steps, uint32_t n_runs, const pxi_step_setting *setting,
                        const pxi_step_setting *best)
{
    const estimate one = estimate_of (steps, n_runs, setting),
                   other = estimate_of (steps, n_runs, best);
    if (!one.n || !other.n)
        return UNTRIED;
    const double gain = other.mean - one.mean, noise = noise_of (steps, n_runs);
    const double doubt = CERTAIN_SD * noise * sqrt (1.0 / one.n + 1.0 / other.n);
    if (gain > fmax (GAIN_LEAST, doubt))
        return BETTER;
    if (gain < -doubt)
        return WORSE;
    const bool may_win = gain + (noise - NOISE_LEAST) > GAIN_LEAST;
    return may_win && one.n < REPEATS_MAX ? UNDECIDED : SAME;
}

/* Replay the search: the setting of a run replaces the best one if it has won by then. */
static pxi_step_setting best_of (const pxi_steps *steps)
{
    pxi_step_setting best = steps->runs[0].setting;
    for (uint32_t n = 2; n <= steps->n_runs; n++) {
        if (compare (steps, n, &steps->runs[n - 1].setting, &best) == BETTER)
            best = steps->runs[n - 1].setting;
    }
    return best;
}

/* The values that were tried for one branch point, with all others at their best. */
typedef struct line {
    uint32_t below, above; /* nearest values around the best; the best itself = none */
    uint32_t lowest;       /* value */
    bool has_worse_below;
} line;

static line line_of (const pxi_steps *steps, const pxi_step_setting *best, uint32_t point)
{
    const uint32_t value = best->values[point];
    line found = {value, value, value, false};
    for (uint32_t i = 0; i < steps->n_runs; i++) {
        pxi_step_setting setting = *best;
        const uint32_t tried = setting.values[point] = steps->runs[i].setting.values[point];
        if (!is_same (&setting, &steps->runs[i].setting))
            continue;
        if (tried > value && (found.above == value || tried < found.above))
            found.above = tried;
        if (tried >= value)
            continue;
        found.below = found.below == value || tried > found.below ? tried : found.below;
        found.lowest = tried < found.lowest ? tried : found.lowest;
        found.has_worse_below |= compare (steps, steps->n_runs, &setting, best) == WORSE;
    }
    return found;
}

/* Return the ratio of the parallelism of two values; 0 if no value lies between them. */
static double gap_of (const pxi_steps *steps, uint32_t low, uint32_t high)
{
    return high - low < 2 ? 0 : (double)(steps->slots_here + high) / (steps->slots_here + low);
}

static uint32_t middle_of (const pxi_steps *steps, uint32_t low, uint32_t high)
{
    const double here = steps->slots_here;
    const double middle = round (sqrt ((here + low) * (here + high)) - here);
    return (uint32_t)fmin (fmax (middle, low + 1), high - 1);
}

/* Return the next value to try; the best value if there is none. Halving goes on while the time stays the same, because
 * an overloaded bottleneck often recovers only well below its load. A job cannot fall back from the number 0, which is
 * therefore tried only if the remote workers are at most a seventh of all. */
static uint32_t next_value (const pxi_steps *steps, const pxi_step_setting *best, uint32_t point)
{
    const uint32_t value = best->values[point], here = steps->slots_here;
    const line tried = line_of (steps, best, point);
    const uint32_t least = 6 * (uint64_t)value <= here ? 0 : 1, half = (here + tried.lowest) / 2;
    if (!tried.has_worse_below && tried.lowest > least)
        return half > here + least ? half - here : least;
    if (tried.above == value && value < steps->high)
        return (uint32_t)fmin (steps->high, 2.0 * value + here);
    const double down = gap_of (steps, tried.below, value), up = gap_of (steps, value, tried.above);
    if (fmax (down, up) <= CLOSE)
        return value;
    return down > up ? middle_of (steps, tried.below, value)
                     : middle_of (steps, value, tried.above);
}

/* Return the only point in which two settings differ; n_points if there is none, or several. */
static uint32_t difference_of (const pxi_steps *steps, const pxi_step_setting *a,
                               const pxi_step_setting *b)
{
    uint32_t point = 0, n = 0;
    for (uint32_t i = 0; i < steps->n_points; i++) {
        point = a->values[i] != b->values[i] ? i : point;
        n += a->values[i] != b->values[i];
    }
    return n == 1 ? point : steps->n_points;
}

/* Return false if the search is over. It stays with the point that was varied last. A gain at one point reopens the
 * others, whose effect it may have hidden. */
static bool find_next (const pxi_steps *steps, const pxi_step_setting *best, pxi_step_setting *next)
{
    *next = *best;
    if (steps->n_runs < FIRST_RUNS || steps->n_runs == PXI_STEPS_RUNS_MAX)
        return steps->n_runs < FIRST_RUNS;
    if (steps->n_runs >= PATIENT_RUNS && noise_of (steps, steps->n_runs) > NOISE_MOST)
        return false;
    const pxi_step_setting *last = &steps->runs[steps->n_runs - 1].setting;
    if (difference_of (steps, last, best) < steps->n_points &&
        compare (steps, steps->n_runs, last, best) == UNDECIDED) {
        *next = *last;
        return true;
    }
    uint32_t first = steps->n_points;
    for (uint32_t i = steps->n_runs; i > 0 && first == steps->n_points; i--)
        first = difference_of (steps, &steps->runs[i - 1].setting, best);
    for (uint32_t i = 0; i < steps->n_points && is_same (next, best); i++) {
        const uint32_t point = (first + i) % steps->n_points;
        next->values[point] = next_value (steps, best, point);
    }
    return !is_same (next, best);
}

void pxi_steps_plan (const pxi_steps *steps, pxi_step_plan *plan)
{
    PXI_ASSERT (steps->n_runs >= 1 && steps->n_runs <= PXI_STEPS_RUNS_MAX);
    PXI_ASSERT (steps->n_points <= PXI_STEPS_POINTS_MAX);
    *plan = (pxi_step_plan){.best = best_of (steps), .least_subtasks = UINT64_MAX};
    const double cost = estimate_of (steps, steps->n_runs, &plan->best).mean;
    plan->subtask_ns = exp (cost);
    plan->gain = 1 - exp (cost - estimate_of (steps, steps->n_runs, &steps->runs[0].setting).mean);
    for (uint32_t i = 0; i < steps->n_runs; i++) {
        if (steps->runs[i].n_subtasks < plan->least_subtasks)
            plan->least_subtasks = steps->runs[i].n_subtasks;
    }
    plan->is_over = !find_next (steps, &plan->best, &plan->next);
}
