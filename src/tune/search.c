/* First a look: the standard, the ends of the range, a guess. Of several points each alone, and all together, so that
 * points without effect are left at their standard. Then the run with the largest expected gain of the best that will
 * be believed afterwards (knowledge gradient for correlated beliefs: Frazier, Powell, Dayanik, INFORMS J. Computing
 * 21(4), 2009): it weighs places that nobody has tried against repeats of those that look good, which is what noise
 * asks for. Golden section was rejected: the curves have teeth near the number of workers. The model only proposes the
 * winner. Whether that is used depends on fresh pairs of runs alone (confirm.h). If they refute it, they also correct
 * the model, which may then propose another one.
 *
 * A run that takes several times the second best may be cut: its exact time is of no interest, and runs without any
 * remote worker would take most of the whole search. The best run is no yardstick, since it may have been lucky. */
#include "tune/search.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/number.h"
#include "base/prng.h"

enum {
    ACTIVE_MAX = 4,  /* points that are searched; of more the most effective */
    VALUES_MAX = 48, /* tried of one point */
    ALL_UP_TO = 8,   /* smaller values are all tried, larger ones in half octaves */
    COARSE_MAX = 14, /* values of a point in products of two points; with more than two: */
    COARSE_OF_MANY_MAX = 6,
    CANDIDATES_MAX = 512,
    PLAN_MAX = 4 * PXI_TUNE_POINTS_MAX + 6,
    CANDIDATES_CHECKED_MAX = 3, /* each one is another chance of a false gain */
    DOUBTFUL_PAIRS = 5,         /* that confirm a gain which is no larger than the outliers */
    QUIET_MAX = 2,              /* questions in a row that promise little: then the search ends */
    PHI_STEPS = 6,
    FEW_VALUES = 6, /* of the only point: all are tried */
};

#define CUT_TIMES 3.0
/* How much longer a run that was cut would have taken, as a logarithm; and how unsure that is. */
#define CUT_BEYOND 0.6
#define LITTLE 0.0015 /* expected gain of a run that is not worth it */
/* A run is odd if it is so far from the median of its setting, as a logarithm. */
#define ODD 0.25
#define NOISY 0.05 /* standard deviation of a run from which the search takes more runs */
#define INTERVAL_SD 1.96
#define GAP_OCTAVES 1.5 /* between values tried: nothing is said to be known of what is between */
#define MATTERS_SD 2.5
#define COST_PENALTY 10.0

typedef struct run_record {
    pxi_tune_setting setting;
    bool cut;
} run_record;

struct pxi_tune {
    pxi_tune_config config;
    pxi_prng prng;
    pxi_tune_stage stage;
    pxi_tune_setting standard, saved, best, pending;
    bool asked, has_budget; /* has_budget: the caller has chosen runs_max */
    pxi_tune_setting plan[PLAN_MAX];
    uint32_t n_plan, next_plan, search_max, n_quiet, n_active;
    pxi_tune_setting checked[CANDIDATES_CHECKED_MAX + 1]; /* the last one is `best` */
    uint32_t n_checked, first_check,
        n_check_runs; /* first_check: index of the first run of its pairs */
    pxi_confirmation check;
    bool is_saved_refuted;
    uint32_t n_spoiled, n_spoiled_in_a_row;
    uint32_t values[PXI_TUNE_POINTS_MAX][VALUES_MAX], n_values[PXI_TUNE_POINTS_MAX];
    bool active[PXI_TUNE_POINTS_MAX], matters[PXI_TUNE_POINTS_MAX];
    uint32_t n_runs;
    run_record *runs;
    pxi_place *places;
    double *scores, *vague; /* logarithms; and variances of those that were cut, or are odd */
    double fastest_s[2], slowest_s; /* makespans; 0 = there is none yet */
    pxi_surface surface;
    pxi_tune_setting candidates[CANDIDATES_MAX];
    pxi_place candidate_places[CANDIDATES_MAX];
    uint32_t n_candidates;
    double *columns, covariance[CANDIDATES_MAX * CANDIDATES_MAX], means[CANDIDATES_MAX];
};

/* ---- settings --------------------------------------------------------------------------------- */

bool pxi_tune_same (const pxi_tune *tune, const pxi_tune_setting *a, const pxi_tune_setting *b)
{
    return !memcmp (a->values, b->values, tune->config.n_points * sizeof *a->values);
}

static pxi_place place_of (const pxi_tune *tune, const pxi_tune_setting *setting)
{
    pxi_place place = {{0}};
    for (uint32_t i = 0; i < tune->config.n_points; i++)
        place.at[i] = log2 (1.0 + setting->values[i]);
    return place;
}

static uint32_t clamp (const pxi_tune_point *point, uint32_t value)
{
    value = value < point->low ? point->low : value;
    return value > point->high ? point->high : value;
}

static void add_value (pxi_tune *tune, uint32_t point, uint32_t value)
{
    uint32_t *values = tune->values[point], n = tune->n_values[point], at = n;
    value = clamp (&tune->config.points[point], value);
    while (at > 0 && values[at - 1] >= value)
        at--;
    if (n == VALUES_MAX || (at < n && values[at] == value))
        return;
    memmove (values + at + 1, values + at, (n - at) * sizeof *values);
    values[at] = value;
    tune->n_values[point]++;
}

static void fill_values (pxi_tune *tune, uint32_t point)
{
    const pxi_tune_point *given = &tune->config.points[point];
    for (uint32_t value = 0; value <= ALL_UP_TO; value++)
        add_value (tune, point, value);
    for (double value = ALL_UP_TO; value < given->high; value *= sqrt (2))
        add_value (tune, point, (uint32_t)lround (value));
    add_value (tune, point, given->high);
    add_value (tune, point, given->standard);
    add_value (tune, point, given->guess);
}

/* ---- the first look --------------------------------------------------------------------------- */

static void plan_run (pxi_tune *tune, const pxi_tune_setting *setting)
{
    for (uint32_t i = 0; i < tune->n_plan; i++) {
        if (pxi_tune_same (tune, &tune->plan[i], setting))
            return;
    }
    tune->plan[tune->n_plan++] = *setting;
}

/* `which` = n_points: all of them. */
static void plan_values (pxi_tune *tune, uint32_t which)
{
    pxi_tune_setting low = tune->standard, guess = low, high = low;
    for (uint32_t i = 0; i < tune->config.n_points; i++) {
        const pxi_tune_point *point = &tune->config.points[i];
        if (which != i && which != tune->config.n_points)
            continue;
        low.values[i] = point->low;
        guess.values[i] = clamp (point, point->guess);
        high.values[i] = point->high;
    }
    plan_run (tune, &guess);
    plan_run (tune, &high);
    plan_run (tune, &low);
}

/* The standard comes first, since the others are cut by it; then in no order, so that a drift of the machine
 * does not look like an effect. */
static void plan_first_look (pxi_tune *tune)
{
    uint32_t n_points = tune->config.n_points;
    plan_run (tune, &tune->standard);
    plan_values (tune, n_points);
    for (uint32_t i = 0; n_points > 1 && i < n_points; i++)
        plan_values (tune, i);
    bool takes_all = n_points == 1 && tune->n_values[0] <= FEW_VALUES;
    for (uint32_t i = 0; takes_all && i < tune->n_values[0]; i++)
        plan_run (tune, &(pxi_tune_setting){{tune->values[0][i]}});
    for (uint32_t i = tune->n_plan; i > 2; i--) {
        uint32_t other = 1 + (uint32_t)pxi_prng_below (&tune->prng, i - 1);
        pxi_tune_setting swapped = tune->plan[i - 1];
        tune->plan[i - 1] = tune->plan[other];
        tune->plan[other] = swapped;
    }
    tune->plan[tune->n_plan++] =
        tune->standard; /* once more: what a difference is, the noise says */
}

/* ---- life ------------------------------------------------------------------------------------- */

static bool allocate (pxi_tune *tune)
{
    uint32_t n_max = tune->config.runs_max;
    tune->runs = calloc (n_max, sizeof *tune->runs);
    tune->places = calloc (n_max, sizeof *tune->places);
    tune->scores = calloc (n_max, sizeof *tune->scores);
    tune->vague = calloc (n_max, sizeof *tune->vague);
    tune->columns = calloc ((size_t)CANDIDATES_MAX * n_max, sizeof *tune->columns);
    return tune->runs && tune->places && tune->scores && tune->vague && tune->columns &&
           pxi_surface_init (&tune->surface, tune->config.n_points, n_max);
}

/* Return the runs of a budget that the search gets. A budget that is too small for a confirmation still fills the table
 * of results. */
static uint32_t search_share (uint32_t runs_max)
{
    const uint32_t n_pairs = pxi_max (PXI_CONFIRM_PAIRS_MIN, (runs_max + 1) / 4);
    return runs_max < PXI_TUNE_RUNS_MIN ? runs_max
                                        : runs_max - pxi_min (2 * n_pairs, PXI_TUNE_CHECK_RUNS);
}

pxi_tune *pxi_tune_new (const pxi_tune_config *config)
{
    PXI_ASSERT (config->n_points >= 1 && config->n_points <= PXI_TUNE_POINTS_MAX);
    pxi_tune *tune = calloc (1, sizeof *tune);
    if (!tune)
        return NULL;
    tune->config = *config;
    tune->config.saved = NULL;
    if (!config->runs_max)
        tune->config.runs_max =
            PXI_TUNE_NOISY_RUNS_PER_POINT * config->n_points + PXI_TUNE_CHECK_RUNS;
    tune->has_budget = config->runs_max > 0;
    tune->search_max = tune->has_budget ? search_share (config->runs_max)
                                        : tune->config.runs_max - PXI_TUNE_CHECK_RUNS;
    tune->n_active = config->n_points;
    tune->check = pxi_confirm (NULL, 0, false);
    pxi_prng_init (&tune->prng, config->seed);
    if (!allocate (tune)) {
        pxi_tune_free (&tune);
        return NULL;
    }
    for (uint32_t i = 0; i < config->n_points; i++) {
        tune->standard.values[i] = clamp (&config->points[i], config->points[i].standard);
        tune->active[i] = true;
        fill_values (tune, i);
    }
    tune->best = tune->standard;
    tune->saved = config->saved ? *config->saved : tune->standard;
    plan_first_look (tune);
    return tune;
}

void pxi_tune_free (pxi_tune **tune_p)
{
    pxi_tune *tune = *tune_p;
    *tune_p = NULL;
    if (!tune)
        return;
    pxi_surface_fini (&tune->surface);
    free (tune->runs);
    free (tune->places);
    free (tune->scores);
    free (tune->vague);
    free (tune->columns);
    free (tune);
}

/* ---- what is believed ------------------------------------------------------------------------- */

/* Return the median score of a setting's runs that were not cut. Of two in the middle it is the faster one, because
 * disturbances mostly add time. */
static double median_of (const pxi_tune *tune, const pxi_tune_setting *setting)
{
    double median = INFINITY;
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        if (tune->runs[i].cut || !pxi_tune_same (tune, &tune->runs[i].setting, setting))
            continue;
        int balance = 0;
        for (uint32_t j = 0; j < tune->n_runs; j++) {
            if (!tune->runs[j].cut && pxi_tune_same (tune, &tune->runs[j].setting, setting))
                balance += tune->scores[j] <= tune->scores[i] ? 1 : -1;
        }
        median = balance >= 0 ? fmin (median, tune->scores[i]) : median;
    }
    return median;
}

/* An outlier is known no better than by its distance from the other runs of its setting. */
static void doubt_odd_runs (pxi_tune *tune)
{
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        if (tune->runs[i].cut)
            continue;
        const double odd = fabs (tune->scores[i] - median_of (tune, &tune->runs[i].setting));
        tune->vague[i] = odd > ODD ? odd * odd : 0;
    }
}

/* Return the largest distance of a run from the median of its setting. */
static double widest_deviation (const pxi_tune *tune)
{
    double widest = 0;
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        if (!tune->runs[i].cut)
            widest =
                fmax (widest, fabs (tune->scores[i] - median_of (tune, &tune->runs[i].setting)));
    }
    return widest;
}

/* The model can mistake noise for a jagged curve, so the repeats of each setting are looked at, too. */
static bool is_noisy (const pxi_tune *tune)
{
    return widest_deviation (tune) > 2 * NOISY || tune->surface.noise > NOISY;
}

static uint32_t runs_of (const pxi_tune *tune, const pxi_tune_setting *setting)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < tune->n_runs; i++)
        n += pxi_tune_same (tune, &tune->runs[i].setting, setting);
    return n;
}

static void learn (pxi_tune *tune)
{
    doubt_odd_runs (tune);
    pxi_surface_learn (&tune->surface, tune->places, tune->scores, tune->vague, tune->n_runs);
}

static bool was_checked (const pxi_tune *tune, const pxi_tune_setting *setting)
{
    for (uint32_t i = 0; i < tune->n_checked; i++) {
        if (pxi_tune_same (tune, &tune->checked[i], setting))
            return true;
    }
    return false;
}

/* Return the best setting that was run, and was neither cut nor checked. It is the standard unless another one is
 * estimated to be better by `margin`. */
static pxi_tune_setting find_best (const pxi_tune *tune, double margin)
{
    double lowest = pxi_surface_mean (&tune->surface, &tune->places[0]) - margin;
    pxi_tune_setting best = tune->standard; /* the first one run */
    for (uint32_t i = 1; i < tune->n_runs; i++) {
        double mean = pxi_surface_mean (&tune->surface, &tune->places[i]);
        if (mean < lowest && !tune->runs[i].cut && !was_checked (tune, &tune->runs[i].setting)) {
            lowest = mean;
            best = tune->runs[i].setting;
        }
    }
    return best;
}

/* ---- which points matter ---------------------------------------------------------------------- */

/* How far the standard is from settings that differ from it in this point alone. */
static double effect_of (const pxi_tune *tune, uint32_t point)
{
    double effect = 0;
    for (uint32_t i = 1; i < tune->n_runs; i++) {
        pxi_tune_setting without = tune->runs[i].setting;
        without.values[point] = tune->standard.values[point];
        if (pxi_tune_same (tune, &without, &tune->standard))
            effect = fmax (effect, fabs (tune->scores[i] - tune->scores[0]));
    }
    return effect;
}

static double largest_effect (const pxi_tune *tune)
{
    double effect = 0;
    for (uint32_t i = 1; i < tune->n_runs; i++)
        effect = fmax (effect, fabs (tune->scores[i] - tune->scores[0]));
    return effect;
}

/* Points without an effect of their own are left alone, unless the whole has one that no point explains, or noise
 * may hide it. */
static void screen (pxi_tune *tune)
{
    double effects[PXI_TUNE_POINTS_MAX];
    double limit = MATTERS_SD * tune->surface.noise;
    uint32_t n_points = tune->config.n_points, n_matter = 0;
    for (uint32_t i = 0; i < n_points; i++) {
        effects[i] = effect_of (tune, i);
        tune->matters[i] = effects[i] > limit;
        n_matter += tune->matters[i];
    }
    bool joint = n_matter == 0 && largest_effect (tune) > limit;
    tune->n_active = 0;
    for (uint32_t i = 0; i < n_points; i++) {
        uint32_t stronger = 0;
        for (uint32_t j = 0; j < n_points; j++)
            stronger += effects[j] > effects[i] || (j < i && effects[j] == effects[i]);
        tune->matters[i] = tune->matters[i] || joint;
        tune->active[i] = (tune->matters[i] || is_noisy (tune)) && stronger < ACTIVE_MAX;
        tune->n_active += tune->active[i];
    }
}

/* ---- candidates ------------------------------------------------------------------------------- */

static void add_candidate (pxi_tune *tune, const pxi_tune_setting *setting)
{
    if (tune->n_candidates == CANDIDATES_MAX)
        return;
    tune->candidate_places[tune->n_candidates] = place_of (tune, setting);
    tune->candidates[tune->n_candidates++] = *setting;
}

static void add_line (pxi_tune *tune, uint32_t point)
{
    pxi_tune_setting setting = tune->best;
    for (uint32_t i = 0; i < tune->n_values[point]; i++) {
        setting.values[point] = tune->values[point][i];
        add_candidate (tune, &setting);
    }
}

static uint32_t coarse (const pxi_tune *tune, uint32_t point, uint32_t n, uint32_t at)
{
    uint32_t last = tune->n_values[point] - 1;
    return tune->values[point][n > 1 ? (at * last + (n - 1) / 2) / (n - 1) : last];
}

/* Add values of two points together: their common effect shows only if both are changed. */
static void add_product (pxi_tune *tune, uint32_t first, uint32_t second, uint32_t n_max)
{
    uint32_t n_first = tune->n_values[first] < n_max ? tune->n_values[first] : n_max;
    uint32_t n_second = tune->n_values[second] < n_max ? tune->n_values[second] : n_max;
    pxi_tune_setting setting = tune->best;
    for (uint32_t i = 0; i < n_first; i++) {
        setting.values[first] = coarse (tune, first, n_first, i);
        for (uint32_t j = 0; j < n_second; j++) {
            setting.values[second] = coarse (tune, second, n_second, j);
            add_candidate (tune, &setting);
        }
    }
}

static void fill_candidates (pxi_tune *tune)
{
    uint32_t n_points = tune->config.n_points;
    tune->n_candidates = 0;
    for (uint32_t i = 0; i < n_points; i++) {
        if (tune->active[i])
            add_line (tune, i);
    }
    for (uint32_t i = 0; i < n_points; i++) {
        for (uint32_t j = i + 1; j < n_points; j++) {
            if (tune->active[i] && tune->active[j])
                add_product (tune, i, j, tune->n_active > 2 ? COARSE_OF_MANY_MAX : COARSE_MAX);
        }
    }
}

/* ---- the next run ----------------------------------------------------------------------------- */

/* The lowest mean that will be believed once `candidate` was run: expected over what it may say. */
static double expected_lowest (const pxi_tune *tune, uint32_t candidate)
{
    double noise = tune->surface.noise, sum = 0, weights = 0;
    const double *row = tune->covariance + (size_t)candidate * tune->n_candidates;
    double sd = sqrt (fmax (row[candidate], 0) + noise * noise);
    for (int step = -PHI_STEPS; step <= PHI_STEPS; step++) {
        double z = 0.5 * step, weight = exp (-0.5 * z * z), shift = z / sd, lowest = INFINITY;
        for (uint32_t i = 0; i < tune->n_candidates; i++) {
            const double mean = tune->means[i] + row[i] * shift;
            lowest = mean < lowest ? mean : lowest; /* fmin () is a call, and this loop is hot */
        }
        sum += weight * lowest;
        weights += weight;
    }
    return sum / weights;
}

/* Returns what the run is expected to gain. */
static double find_next (pxi_tune *tune, pxi_tune_setting *next)
{
    double lowest_now = INFINITY, lowest = INFINITY;
    fill_candidates (tune);
    pxi_surface_covariance (&tune->surface, tune->candidate_places, tune->n_candidates,
                            tune->columns, tune->covariance);
    for (uint32_t i = 0; i < tune->n_candidates; i++) {
        tune->means[i] = pxi_surface_mean (&tune->surface, &tune->candidate_places[i]);
        lowest_now = fmin (lowest_now, tune->means[i]);
    }
    for (uint32_t i = 0; i < tune->n_candidates; i++) {
        double expected = expected_lowest (tune, i);
        if (expected < lowest) {
            lowest = expected;
            *next = tune->candidates[i];
        }
    }
    return lowest_now - lowest;
}

/* Distance from the nearest run whose other points are as in `setting`. */
static double distance_of (const pxi_tune *tune, const pxi_tune_setting *setting, uint32_t point)
{
    double distance = INFINITY, at = log2 (1.0 + setting->values[point]);
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        pxi_tune_setting moved = tune->runs[i].setting;
        moved.values[point] = setting->values[point];
        if (pxi_tune_same (tune, &moved, setting))
            distance = fmin (distance, fabs (tune->places[i].at[point] - at));
    }
    return distance;
}

/* A model that is sure of what it has never seen is not to be believed that. True: there is a wide gap on a line
 * through the best, and *next is in the middle of the widest. */
static bool find_gap (const pxi_tune *tune, pxi_tune_setting *next)
{
    double widest = GAP_OCTAVES / 2;
    for (uint32_t point = 0; point < tune->config.n_points; point++) {
        pxi_tune_setting setting = tune->best;
        for (uint32_t i = 0; tune->active[point] && i < tune->n_values[point]; i++) {
            setting.values[point] = tune->values[point][i];
            double distance = distance_of (tune, &setting, point);
            if (distance > widest) {
                widest = distance;
                *next = setting;
            }
        }
    }
    return widest > GAP_OCTAVES / 2;
}

/* Find the candidate that may be best, by the low end of its interval. find_next () has filled the tables. */
static void find_hopeful (const pxi_tune *tune, pxi_tune_setting *next)
{
    double lowest = INFINITY;
    for (size_t i = 0; i < tune->n_candidates; i++) {
        const double variance = tune->covariance[i * tune->n_candidates + i];
        const double low = tune->means[i] - INTERVAL_SD * sqrt (fmax (variance, 0));
        if (low < lowest) {
            lowest = low;
            *next = tune->candidates[i];
        }
    }
}

/* Return whether the search has had fewer than `per_point` runs for each point. Points that are not searched count only
 * with their runs of the first look. */
static bool has_fewer_runs (const pxi_tune *tune, uint32_t per_point)
{
    return tune->n_runs < per_point * tune->config.n_points &&
           tune->n_runs < tune->n_plan + per_point * tune->n_active;
}

/* A model of noisy runs is often sure too early, so that search uses all of its runs. No search ends with a winner
 * that has run only once, if there is a run left. */
static bool ask_search (pxi_tune *tune)
{
    const bool noisy = is_noisy (tune) && has_fewer_runs (tune, PXI_TUNE_NOISY_RUNS_PER_POINT);
    if (!tune->n_active)
        return false;
    if (noisy || tune->has_budget || has_fewer_runs (tune, PXI_TUNE_RUNS_PER_POINT)) {
        bool quiet = find_next (tune, &tune->pending) < LITTLE;
        tune->n_quiet = quiet ? tune->n_quiet + 1 : 0;
        if (tune->n_quiet < QUIET_MAX || find_gap (tune, &tune->pending))
            return true;
    }
    tune->pending = tune->best;
    if (runs_of (tune, &tune->best) < 2)
        return true;
    if (noisy)
        find_hopeful (tune, &tune->pending);
    return noisy;
}

/* ---- the confirmation ------------------------------------------------------------------------- */

static uint32_t check_runs_left (const pxi_tune *tune)
{
    return pxi_min (tune->config.runs_max - tune->n_runs, PXI_TUNE_CHECK_RUNS - tune->n_check_runs);
}

/* Begin the pairs of the next candidate, or end. The saved setting is the last candidate. */
static void check_next (pxi_tune *tune)
{
    tune->stage = PXI_TUNE_OVER;
    if (!tune->n_runs || check_runs_left (tune) < 2 * PXI_CONFIRM_PAIRS_MIN ||
        tune->n_checked > CANDIDATES_CHECKED_MAX)
        return;
    pxi_tune_setting candidate = find_best (tune, PXI_CONFIRM_GAIN_MIN);
    if (tune->n_checked == CANDIDATES_CHECKED_MAX ||
        pxi_tune_same (tune, &candidate, &tune->standard))
        candidate = tune->saved;
    if (!tune->n_checked)
        tune->best = candidate;
    if (pxi_tune_same (tune, &candidate, &tune->standard) || was_checked (tune, &candidate))
        return;
    tune->best = tune->checked[tune->n_checked++] = candidate;
    tune->first_check = tune->n_runs;
    tune->check = pxi_confirm (NULL, 0, false);
    tune->stage = PXI_TUNE_CHECK;
}

static void judge_pairs (pxi_tune *tune)
{
    const uint32_t n = tune->n_runs - tune->first_check;
    tune->n_check_runs++;
    tune->check = pxi_confirm (tune->scores + tune->first_check, n, false);
    /* If runs of one setting have differed by nearly as much as the gain, a few pairs may agree by luck. */
    if (tune->check.verdict == PXI_CONFIRM_GAIN && tune->check.n_pairs < DOUBTFUL_PAIRS &&
        widest_deviation (tune) > -0.75 * log (1 - tune->check.gain))
        tune->check.verdict = PXI_CONFIRM_OPEN;
    if (n % 2 || (tune->check.verdict == PXI_CONFIRM_OPEN && check_runs_left (tune) >= 2))
        return;
    learn (tune);
    tune->stage = PXI_TUNE_OVER;
    if (tune->check.verdict != PXI_CONFIRM_NO_GAIN)
        return;
    tune->is_saved_refuted |= pxi_tune_same (tune, &tune->best, &tune->saved);
    check_next (tune);
}

void pxi_tune_conclude (pxi_tune *tune)
{
    if (tune->stage >= PXI_TUNE_CHECK)
        return;
    tune->asked = false;
    check_next (tune);
}

static bool ask_next (pxi_tune *tune)
{
    if (tune->stage == PXI_TUNE_LOOK && tune->next_plan == tune->n_plan) {
        tune->stage = PXI_TUNE_SEARCH;
        if (tune->config.n_points > 1)
            screen (tune);
    }
    if (tune->n_runs >= tune->search_max || (tune->stage == PXI_TUNE_SEARCH && !ask_search (tune)))
        pxi_tune_conclude (tune);
    if (tune->stage == PXI_TUNE_LOOK)
        tune->pending = tune->plan[tune->next_plan++];
    if (tune->stage == PXI_TUNE_CHECK)
        tune->pending =
            pxi_confirm_is_other (tune->n_runs - tune->first_check) ? tune->best : tune->standard;
    return tune->stage != PXI_TUNE_OVER;
}

/* The runs of a confirmation are cut only if they hang. */
bool pxi_tune_ask (pxi_tune *tune, pxi_tune_setting *setting, double *cut_s)
{
    if (!tune->asked && !ask_next (tune))
        return false;
    tune->asked = true;
    *setting = tune->pending;
    *cut_s =
        CUT_TIMES * (tune->stage == PXI_TUNE_CHECK ? tune->slowest_s
                                                   : fmax (tune->fastest_s[0], tune->fastest_s[1]));
    return true;
}

/* ---- answers ---------------------------------------------------------------------------------- */

static double score_of (const pxi_tune *tune, const pxi_tune_sample *sample)
{
    double score = log (sample->makespan_s);
    if (tune->config.objective == PXI_TUNE_COST)
        score += COST_PENALTY * fmax (0, sample->extra_ratio - tune->config.extra_max);
    return score;
}

static void note_makespan (pxi_tune *tune, double makespan_s)
{
    double *fastest_s = tune->fastest_s;
    if (!fastest_s[0] || makespan_s < fastest_s[0]) {
        fastest_s[1] = fastest_s[0];
        fastest_s[0] = makespan_s;
    } else if (!fastest_s[1] || makespan_s < fastest_s[1]) {
        fastest_s[1] = makespan_s;
    }
    tune->slowest_s = fmax (tune->slowest_s, makespan_s);
}

void pxi_tune_tell (pxi_tune *tune, const pxi_tune_sample *sample)
{
    PXI_ASSERT (tune->asked);
    PXI_ASSERT (sample->makespan_s > 0);
    uint32_t at = tune->n_runs++;
    double score = score_of (tune, sample);
    tune->asked = false;
    tune->n_spoiled_in_a_row = 0;
    tune->runs[at] = (run_record){tune->pending, sample->cut};
    tune->places[at] = place_of (tune, &tune->pending);
    tune->scores[at] = score + (sample->cut ? CUT_BEYOND : 0);
    tune->vague[at] = sample->cut ? CUT_BEYOND * CUT_BEYOND : 0;
    if (!sample->cut)
        note_makespan (tune, sample->makespan_s);
    if (tune->stage == PXI_TUNE_CHECK) {
        judge_pairs (tune);
    } else {
        learn (tune);
        tune->best = find_best (tune, 0);
    }
}

void pxi_tune_spoil (pxi_tune *tune)
{
    PXI_ASSERT (tune->asked);
    tune->n_spoiled++;
    if (++tune->n_spoiled_in_a_row >= PXI_TUNE_SPOILED_MAX)
        pxi_tune_end (tune);
}

void pxi_tune_end (pxi_tune *tune)
{
    if (tune->stage == PXI_TUNE_CHECK)
        learn (tune);
    tune->asked = false;
    tune->stage = PXI_TUNE_OVER;
}

/* ---- results ---------------------------------------------------------------------------------- */

/* Return whether two settings were run that differ in this point alone, and whose intervals lie apart. */
static bool has_shown_effect (const pxi_tune *tune, uint32_t point)
{
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        pxi_tune_belief one, other;
        pxi_tune_believe (tune, &tune->runs[i].setting, &one);
        for (uint32_t j = 0; j < i; j++) {
            pxi_tune_setting moved = tune->runs[j].setting;
            moved.values[point] = tune->runs[i].setting.values[point];
            if (!pxi_tune_same (tune, &moved, &tune->runs[i].setting) ||
                tune->runs[j].setting.values[point] == moved.values[point])
                continue;
            pxi_tune_believe (tune, &tune->runs[j].setting, &other);
            if (one.low_s > other.high_s || other.low_s > one.high_s)
                return true;
        }
    }
    return false;
}

void pxi_tune_read (const pxi_tune *tune, pxi_tune_result *result)
{
    *result = (pxi_tune_result){.setting = tune->standard,
                                .best = tune->best,
                                .check = tune->check,
                                .is_saved_refuted = tune->is_saved_refuted,
                                .is_given_up = tune->n_spoiled_in_a_row >= PXI_TUNE_SPOILED_MAX,
                                .stage = tune->stage,
                                .n_runs = tune->n_runs,
                                .runs_max = tune->config.runs_max,
                                .n_spoiled = tune->n_spoiled};
    memcpy (result->matters, tune->matters, sizeof result->matters);
    if (!tune->n_runs)
        return;
    result->noise = tune->surface.noise;
    if (tune->config.n_points == 1)
        result->matters[0] = largest_effect (tune) > MATTERS_SD * result->noise;
    for (uint32_t i = 0; tune->stage == PXI_TUNE_OVER && i < tune->config.n_points; i++)
        result->matters[i] = result->matters[i] || has_shown_effect (tune, i);
    if (tune->check.n_pairs >= PXI_CONFIRM_PAIRS_MIN)
        result->noise = tune->check.noise;
    if (!pxi_tune_same (tune, &tune->best, &tune->standard))
        result->verdict =
            tune->check.verdict == PXI_CONFIRM_GAIN ? PXI_TUNE_BETTER : PXI_TUNE_NOISE;
    if (result->verdict == PXI_TUNE_BETTER)
        result->setting = tune->best;
}

void pxi_tune_believe (const pxi_tune *tune, const pxi_tune_setting *setting,
                       pxi_tune_belief *belief)
{
    const pxi_place place = place_of (tune, setting);
    double variance;
    *belief = (pxi_tune_belief){0};
    if (!tune->n_runs)
        return;
    double mean = pxi_surface_mean (&tune->surface, &place);
    pxi_surface_covariance (&tune->surface, &place, 1, tune->columns, &variance);
    double sd = sqrt (fmax (variance, 0));
    belief->score_s = exp (mean);
    belief->low_s = exp (mean - INTERVAL_SD * sd);
    belief->high_s = exp (mean + INTERVAL_SD * sd);
    for (uint32_t i = 0; i < tune->n_runs; i++) {
        bool same = pxi_tune_same (tune, &tune->runs[i].setting, setting);
        belief->n_runs += same;
        belief->n_cut += same && tune->runs[i].cut;
    }
}
