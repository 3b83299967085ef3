/* A sequential paired t-test on trimmed means (Tukey and McLaughlin, 1963).
 *
 * The two runs of a pair are adjacent, so a slow change of the load affects both. The order within the pairs is the
 * Thue-Morse sequence (AB BA BA AB ...), which cancels a steady drift, and matches no periodic disturbance. The largest
 * and smallest differences are trimmed, because one outlier would otherwise hide a real gain. Trimming begins with the
 * sixth pair: among fewer, the pairs that agree by luck could outvote the others.
 *
 * The test is repeated after each pair, which multiplies its chances to err. Each test therefore needs 99.5 %
 * (one-sided). tests/tune/decisions.c measures the resulting error rates. */
#include "tune/confirm.h"

#include <math.h>
#include <stdlib.h>

#include "base/assert.h"

enum { LOSSES_AHEAD_MAX = 3, PATIENT_PAIRS = 10 };
/* Least standard deviation of a pair's difference. A few pairs can agree better by chance. */
#define SPREAD_MIN 0.01

/* Quantiles of Student's t for 1, 2, ... degrees of freedom. */
static const double T_975[] = {12.706, 4.303, 3.182, 2.776, 2.571, 2.447,
                               2.365,  2.306, 2.262, 2.228, 2.201};
static const double T_995[] = {63.657, 9.925, 5.841, 4.604, 4.032, 3.707,
                               3.499,  3.355, 3.250, 3.169, 3.106};
#define TRIMMED(n) ((n) < 2 ? 0 : ((n)-2) / 4) /* differences, at each end */
_Static_assert(PXI_CONFIRM_PAIRS_MAX - 2 * TRIMMED (PXI_CONFIRM_PAIRS_MAX) - 1 <=
                   sizeof T_995 / sizeof *T_995,
               "a quantile for the most pairs");

typedef struct estimate {
    double mean, error; /* trimmed mean, and its standard error */
    uint32_t freedom;
} estimate;

bool pxi_confirm_is_other (uint32_t run)
{
    return __builtin_parity (run);
}

static int smaller_first (const void *a, const void *b)
{
    const double *left = a, *right = b;
    return (*left > *right) - (*left < *right);
}

/* The error comes from the winsorized variance, in which a trimmed value counts as the nearest one that is kept. */
static estimate estimate_of (double *gains, uint32_t n)
{
    const uint32_t trimmed = TRIMMED (n), kept = n - 2 * trimmed;
    double sum = 0, winsorized = 0, squares = 0;
    qsort (gains, n, sizeof *gains, smaller_first);
    for (uint32_t i = 0; i < trimmed; i++) {
        gains[i] = gains[trimmed];
        gains[n - 1 - i] = gains[n - 1 - trimmed];
    }
    for (uint32_t i = 0; i < n; i++) {
        sum += i >= trimmed && i < n - trimmed ? gains[i] : 0;
        winsorized += gains[i] / n;
    }
    for (uint32_t i = 0; i < n; i++)
        squares += (gains[i] - winsorized) * (gains[i] - winsorized);
    const double error = kept > 1 ? sqrt (squares / (kept * (kept - 1))) : 0;
    return (estimate){sum / kept, fmax (error, SPREAD_MIN / sqrt (n)), kept - 1};
}

/* A candidate without a gain is given up early, because each further pair costs two runs. */
static pxi_confirm_verdict verdict_of (const estimate *gain, uint32_t n_pairs, uint32_t n_won)
{
    if (n_pairs < PXI_CONFIRM_PAIRS_MIN)
        return PXI_CONFIRM_OPEN;
    if (gain->mean > fmax (PXI_CONFIRM_GAIN_MIN, T_995[gain->freedom - 1] * gain->error))
        return PXI_CONFIRM_GAIN;
    if (n_pairs - n_won >= n_won + LOSSES_AHEAD_MAX ||
        gain->mean + T_975[gain->freedom - 1] * gain->error < PXI_CONFIRM_GAIN_MIN ||
        (n_pairs >= PATIENT_PAIRS && gain->mean < PXI_CONFIRM_GAIN_MIN))
        return PXI_CONFIRM_NO_GAIN;
    return n_pairs < PXI_CONFIRM_PAIRS_MAX ? PXI_CONFIRM_OPEN : PXI_CONFIRM_UNDECIDED;
}

pxi_confirmation pxi_confirm (const double *costs, uint32_t n_runs, bool is_candidate_first)
{
    double gains[PXI_CONFIRM_PAIRS_MAX];
    pxi_confirmation result = {.n_pairs = n_runs / 2, .gain_low = -1, .gain_high = 1};
    uint32_t n_won = 0;
    PXI_ASSERT (result.n_pairs <= PXI_CONFIRM_PAIRS_MAX);
    if (!result.n_pairs)
        return result;
    for (uint32_t run = 0; run + 1 < n_runs; run += 2) {
        const bool candidate_leads = pxi_confirm_is_other (run) != is_candidate_first;
        gains[run / 2] = (costs[run] - costs[run + 1]) * (candidate_leads ? -1 : 1);
        n_won += gains[run / 2] > PXI_CONFIRM_GAIN_MIN / 2;
    }
    const estimate gain = estimate_of (gains, result.n_pairs);
    result.verdict = verdict_of (&gain, result.n_pairs, n_won);
    result.gain = 1 - exp (-gain.mean);
    if (gain.freedom) {
        const double margin = T_975[gain.freedom - 1] * gain.error;
        result.gain_low = fmax (1 - exp (margin - gain.mean), fmin (result.gain, -1));
        result.gain_high = 1 - exp (-margin - gain.mean);
        result.noise = gain.error * sqrt (result.n_pairs / 2.0);
    }
    return result;
}
