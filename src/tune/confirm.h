/* Confirmation of a gain: whether a candidate setting is faster than a baseline, judged only by fresh runs of both.
 *
 * A search picks its winner from many noisy measurements, so the winner's own measurements are biased in its favour.
 * peer-tune and self-tuning therefore change a number only after this test. Pure functions; also part of the
 * library. */
#ifndef PXI_TUNE_CONFIRM_H
#define PXI_TUNE_CONFIRM_H

#include <stdbool.h>
#include <stdint.h>

enum { PXI_CONFIRM_PAIRS_MIN = 3, PXI_CONFIRM_PAIRS_MAX = 20 };
/* The smallest gain that is worth a change, as the logarithm of a ratio. */
#define PXI_CONFIRM_GAIN_MIN 0.03

typedef enum pxi_confirm_verdict {
    PXI_CONFIRM_OPEN,      /* more pairs are needed */
    PXI_CONFIRM_GAIN,      /* the candidate is faster */
    PXI_CONFIRM_NO_GAIN,   /* it is slower, or not measurably faster */
    PXI_CONFIRM_UNDECIDED, /* it looks faster, but the noise is too high even for the most pairs */
} pxi_confirm_verdict;

typedef struct pxi_confirmation {
    pxi_confirm_verdict verdict;
    uint32_t n_pairs;
    /* Share of the baseline's time that the candidate saves, and its 95 % interval. With fewer than two pairs the noise
     * is unknown, and the interval is -1 to 1. */
    double gain, gain_low, gain_high;
    double noise; /* standard deviation of one run, as a share; 0 = unknown */
} pxi_confirmation;

/* Return whether the run with this index has the other setting than run 0. Runs 2k and 2k + 1 are a pair. */
bool pxi_confirm_is_other (uint32_t run);
/* Judge the complete pairs among `n_runs` runs in that order. A cost is the logarithm of a run's time. */
pxi_confirmation pxi_confirm (const double *costs, uint32_t n_runs, bool is_candidate_first);

#endif
