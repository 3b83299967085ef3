/* The decisions of peer-tune: which setting to run next, when to stop, and which setting to save. A search proposes a
 * winner, and fresh runs then have to confirm its gain (confirm.h).
 *
 * It asks for runs, one at a time, and is told how each went. No clock, no I/O: a program that runs modules
 * (tools/peer-tune), a simulator and a test drive it alike. The same seed and the same answers give the same questions.
 * One thread. */
#ifndef PXI_TUNE_SEARCH_H
#define PXI_TUNE_SEARCH_H

#include "tune/confirm.h"
#include "tune/surface.h"

enum {
    PXI_TUNE_RUNS_PER_POINT = 12,                    /* of the search, by default */
    PXI_TUNE_NOISY_RUNS_PER_POINT = 24,              /* the same, if the runs are noisy */
    PXI_TUNE_CHECK_RUNS = 2 * PXI_CONFIRM_PAIRS_MAX, /* of all confirmations, at most */
    /* The smallest budget that can confirm a gain: the standard, one other setting, and the fewest pairs. */
    PXI_TUNE_RUNS_MIN = 2 + 2 * PXI_CONFIRM_PAIRS_MIN,
    PXI_TUNE_VALUE_MAX = 65535,
    PXI_TUNE_SPOILED_MAX = 4, /* runs of one setting that are given up before the search ends */
};

/* A number that can be varied: a branch number, from 0 to the number of remote slots, or a grain, from 1. */
typedef struct pxi_tune_point {
    uint32_t low, high;
    uint32_t standard; /* what is in force without tuning; more than high is as good as high */
    uint32_t guess;    /* a value that theory suggests; as low where there is none */
} pxi_tune_point;

typedef enum pxi_tune_objective {
    PXI_TUNE_MAKESPAN,
    PXI_TUNE_COST, /* makespan, while extra work stays below extra_max */
} pxi_tune_objective;

typedef struct pxi_tune_setting {
    uint32_t values[PXI_TUNE_POINTS_MAX];
} pxi_tune_setting;

typedef struct pxi_tune_config {
    uint64_t seed;
    uint32_t n_points; /* at least 1 */
    pxi_tune_point points[PXI_TUNE_POINTS_MAX];
    /* All runs; 0 = PXI_TUNE_NOISY_RUNS_PER_POINT for each point, and PXI_TUNE_CHECK_RUNS. */
    uint32_t runs_max;
    /* The setting of an existing profile; NULL = none. It is checked, too, if no other one wins. */
    const pxi_tune_setting *saved;
    pxi_tune_objective objective;
    double extra_max; /* of the work; for PXI_TUNE_COST */
} pxi_tune_config;

typedef struct pxi_tune_sample {
    double makespan_s;  /* more than 0 */
    double extra_ratio; /* work whose result was not used, over work whose result was */
    bool cut;           /* it was ended after cut_s: it takes at least makespan_s */
} pxi_tune_sample;

typedef enum pxi_tune_stage {
    PXI_TUNE_LOOK,   /* the standard, the ends, a guess; of several points: which ones matter */
    PXI_TUNE_SEARCH, /* where a run tells most */
    PXI_TUNE_CHECK,  /* the confirmation: the best and the standard alternate */
    PXI_TUNE_OVER,
} pxi_tune_stage;

typedef enum pxi_tune_verdict {
    PXI_TUNE_STANDARD, /* nothing tried looks better than the standard */
    PXI_TUNE_NOISE,    /* something did, but its gain was not confirmed */
    PXI_TUNE_BETTER,   /* the gain of `best` was confirmed */
} pxi_tune_verdict;

typedef struct pxi_tune_result {
    pxi_tune_verdict verdict;
    pxi_tune_setting setting; /* to be used: the standard unless BETTER */
    pxi_tune_setting best;    /* that looks best */
    pxi_confirmation check;   /* of `best` against the standard */
    bool is_saved_refuted; /* pairs have shown that config.saved is no faster than the standard */
    bool is_given_up;      /* PXI_TUNE_SPOILED_MAX runs in a row were spoiled */
    double noise;          /* of one run, as a share */
    bool matters[PXI_TUNE_POINTS_MAX]; /* points whose value was seen to change the score */
    pxi_tune_stage stage;
    uint32_t n_runs, runs_max, n_spoiled;
} pxi_tune_result;

/* The estimate for one setting. */
typedef struct pxi_tune_belief {
    double score_s, low_s, high_s; /* 95 % interval of the score, without the noise of a run */
    uint32_t n_runs, n_cut;
} pxi_tune_belief;

typedef struct pxi_tune pxi_tune;

/* NULL: out of memory. */
pxi_tune *pxi_tune_new (const pxi_tune_config *config);
void pxi_tune_free (pxi_tune **tune_p);

/* The next run. *cut_s > 0: it may be ended after so long, being no candidate by then. False: over.
 * Asked again without an answer, it says the same. */
bool pxi_tune_ask (pxi_tune *tune, pxi_tune_setting *setting, double *cut_s);
void pxi_tune_tell (pxi_tune *tune, const pxi_tune_sample *sample);
/* That run is not to be believed (a peer joined, left or froze; it failed): it is asked for again. */
void pxi_tune_spoil (pxi_tune *tune);
/* End the search early, and go on to the confirmation. */
void pxi_tune_conclude (pxi_tune *tune);
/* No further runs: what is known decides. */
void pxi_tune_end (pxi_tune *tune);

/* At any time; before the first sample everything is standard. */
void pxi_tune_read (const pxi_tune *tune, pxi_tune_result *result);
/* Estimate the score of a setting that was run at least once. */
void pxi_tune_believe (const pxi_tune *tune, const pxi_tune_setting *setting,
                       pxi_tune_belief *belief);
bool pxi_tune_same (const pxi_tune *tune, const pxi_tune_setting *a, const pxi_tune_setting *b);

#endif
