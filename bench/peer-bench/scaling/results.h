/* The results of `peer-bench -- PROGRAM`: a table, a curve and a diagnosis, or JSON. */
#ifndef BENCH_PEER_BENCH_SCALING_RESULTS_H
#define BENCH_PEER_BENCH_SCALING_RESULTS_H

#include "peer-bench/scaling/hosts.h"

/* The runs with one number of hosts. */
typedef struct step {
    host_choice hosts;
    double *times_s; /* of its runs, in their order */
    double median_s, low_s, high_s;
    double speedup, efficiency; /* against the first step; the latter by slots */
    uint32_t n_used;            /* most hosts that have worked in a run */
    losses losses;              /* of the median run, */
    uint64_t bytes;             /* and what it has sent and received */
} step;

typedef struct results {
    char *const *words;
    host_order order;
    step steps[STEPS_MAX]; /* with rising numbers of hosts */
    uint32_t n_steps, n_repeats;
    double warm_up_s;
    uint64_t warm_up_bytes;
} results;

/* Return why a member cannot run the program. */
const char *results_explain (const member *unable);
void results_print (const results *of);
struct json_t *results_json (const results *of);
/* Write speedup.svg into a directory. False: the reason was printed. */
bool results_plot (const results *of, const char *directory);

#endif
