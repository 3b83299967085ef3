/* The search only has to propose a good candidate, because a confirmation follows. So it takes the setting with the
 * lowest estimate as the best, and spends its repeats on the settings that may still overtake that one. The noise is
 * estimated from these repeats. It grows if the inputs differ in the size of their subtasks. */
#include "api/tuning/walk.h"

#include <math.h>
#include <string.h>

enum { FIRST_RUNS = 3, REPEATS_MAX = 3 };
#define NOISY 0.05       /* standard deviation from which a search may well miss a gain */
#define NOISE_LEAST 0.03 /* standard deviation of a run's cost that is always assumed */
#define OUTLIER 0.4      /* cost above a setting's fastest run from which a run is ignored */
#define CERTAIN_SD 1.65  /* one-sided 95 % */
#define CLOSE 1.2        /* ratio of two degrees of parallelism between which nothing is tried */

typedef struct estimate {
    uint32_t n, n_outliers;
    double mean, squares; /* of the costs; sum of their squared deviations */
} estimate;

bool pxi_walk_is_same (const pxi_step_setting *a, const pxi_step_setting *b)
{
    return memcmp (a, b, sizeof *a) == 0;
}

double pxi_walk_cost (const pxi_step_run *run)
{
    return log ((double)run->elapsed_ns / (double)run->n_subtasks);
}

/* The first run also ships the program and fills caches. It does not count if its repeat was faster. */
static bool is_warm_up (const pxi_steps *steps)
{
    const pxi_step_run *runs = steps->runs;
    return steps->n_runs > 1 && pxi_walk_is_same (&runs[0].setting, &runs[1].setting) &&
           pxi_walk_cost (&runs[0]) > pxi_walk_cost (&runs[1]);
}

static estimate estimate_of (const pxi_steps *steps, const pxi_step_setting *setting)
{
    double costs[PXI_STEPS_RUNS_MAX], fastest = INFINITY;
    uint32_t n = 0;
    for (uint32_t i = is_warm_up (steps); i < steps->n_runs; i++) {
        if (!pxi_walk_is_same (&steps->runs[i].setting, setting))
            continue;
        costs[n] = pxi_walk_cost (&steps->runs[i]);
        fastest = fmin (fastest, costs[n++]);
    }
    estimate found = {0};
    for (uint32_t i = 0; i < n; i++) {
        if (costs[i] > fastest + OUTLIER)
            continue;
        const double step = costs[i] - found.mean;
        found.mean += step / ++found.n;
        found.squares += step * (costs[i] - found.mean);
    }
    found.n_outliers = n - found.n;
    return found;
}

double pxi_walk_mean (const pxi_steps *steps, const pxi_step_setting *setting)
{
    return estimate_of (steps, setting).mean;
}

/* Return the pooled standard deviation. Each run adds its share of its setting's sums. */
static double noise_of (const pxi_steps *steps)
{
    double squares = 0, freedom = 0;
    for (uint32_t i = is_warm_up (steps); i < steps->n_runs; i++) {
        const estimate of = estimate_of (steps, &steps->runs[i].setting);
        squares += of.squares / (of.n + of.n_outliers);
        freedom += (of.n - 1.0) / (of.n + of.n_outliers);
    }
    return freedom > 0 ? fmax (NOISE_LEAST, sqrt (squares / freedom)) : NOISE_LEAST;
}

bool pxi_walk_is_noisy (const pxi_steps *steps)
{
    bool has_outliers = false;
    for (uint32_t i = 0; i < steps->n_runs; i++)
        has_outliers |= estimate_of (steps, &steps->runs[i].setting).n_outliers > 0;
    return has_outliers || noise_of (steps) > NOISY;
}

/* Return the difference of two estimates that noise may explain. */
static double doubt_of (const estimate *one, const estimate *other, double noise)
{
    return CERTAIN_SD * noise * sqrt (1.0 / one->n + 1.0 / other->n);
}

static bool is_worse (const pxi_steps *steps, const pxi_step_setting *setting,
                      const pxi_step_setting *best)
{
    const estimate one = estimate_of (steps, setting), other = estimate_of (steps, best);
    return one.mean - other.mean > doubt_of (&one, &other, noise_of (steps));
}

/* The setting that the search began with has a head start, since a smaller gain would not be saved. */
static pxi_step_setting best_of (const pxi_steps *steps)
{
    pxi_step_setting best = steps->runs[0].setting;
    double lowest = pxi_walk_mean (steps, &best) - PXI_CONFIRM_GAIN_MIN;
    for (uint32_t i = 1; i < steps->n_runs; i++) {
        const double mean = pxi_walk_mean (steps, &steps->runs[i].setting);
        if (mean < lowest) {
            lowest = mean;
            best = steps->runs[i].setting;
        }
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
        if (!pxi_walk_is_same (&setting, &steps->runs[i].setting))
            continue;
        if (tried > value && (found.above == value || tried < found.above))
            found.above = tried;
        if (tried >= value)
            continue;
        found.below = found.below == value || tried > found.below ? tried : found.below;
        found.lowest = tried < found.lowest ? tried : found.lowest;
        found.has_worse_below |= is_worse (steps, &setting, best);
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
 * therefore tried only if the remote slots are at most a seventh of all. */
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

/* Find a setting whose runs are too few to rank it: the best one itself, or one that differs from it in one point. A
 * single slow run may be an outlier, so the neighbours of the best are not ruled out by one run. */
static bool find_repeat (const pxi_steps *steps, const pxi_step_setting *best,
                         pxi_step_setting *next)
{
    const estimate leader = estimate_of (steps, best);
    const double noise = noise_of (steps);
    uint32_t fewest = REPEATS_MAX;
    for (uint32_t i = 0; i < steps->n_runs; i++) {
        const pxi_step_setting *setting = &steps->runs[i].setting;
        const uint32_t point = difference_of (steps, setting, best);
        if (point == steps->n_points)
            continue;
        const estimate one = estimate_of (steps, setting);
        const line tried = line_of (steps, best, point);
        const uint32_t n = one.n + one.n_outliers, value = setting->values[point];
        const bool is_neighbour = value == tried.below || value == tried.above;
        const bool may_win =
            one.mean - leader.mean + PXI_CONFIRM_GAIN_MIN < doubt_of (&one, &leader, noise);
        if (n < fewest && (may_win || (n == 1 && is_neighbour))) {
            fewest = n;
            *next = *setting;
        }
    }
    if (leader.n + leader.n_outliers <= fewest && fewest < REPEATS_MAX)
        *next = *best;
    return fewest < REPEATS_MAX;
}

/* The search stays with the point that was varied last. A gain at one point reopens the others, whose effect it may
 * have hidden. */
bool pxi_walk_next (const pxi_steps *steps, pxi_step_setting *best, pxi_step_setting *next)
{
    *next = *best = steps->n_runs ? best_of (steps) : steps->saved;
    if (steps->n_runs < FIRST_RUNS || steps->n_runs == PXI_STEPS_RUNS_MAX)
        return steps->n_runs < FIRST_RUNS;
    uint32_t first = steps->n_points;
    for (uint32_t i = steps->n_runs; i > 0 && first == steps->n_points; i--)
        first = difference_of (steps, &steps->runs[i - 1].setting, best);
    for (uint32_t i = 0; i < steps->n_points && pxi_walk_is_same (next, best); i++) {
        const uint32_t point = (first + i) % steps->n_points;
        next->values[point] = next_value (steps, best, point);
    }
    return !pxi_walk_is_same (next, best) || find_repeat (steps, best, next);
}
