/* A program against its serial twin, on one peer, on several, on a cluster.
 *
 * A round runs the twin and every set-up once, each with peers that are fresh, so that a slow minute of the
 * host falls on all of them. */
#ifndef BENCH_PEER_BENCH_COMPARE_H
#define BENCH_PEER_BENCH_COMPARE_H

#include "bench.h"

enum { SET_UPS_MAX = 8 };

typedef struct set_up {
    const char *line;
    const char *words; /* beyond those of the run; NULL = none */
    peers_plan_t plan;
    double x;
} set_up_t;

typedef struct compare compare_t;

/* The first member of what a program keeps. */
struct compare {
    bench_t *bench;
    const char *title, *module; /* module: NULL = only our own tasks */
    const char *program;        /* the user's, whose serial twin is one slot; NULL = one of ours */
    const char *per_node;       /* words that make a task of every node; NULL = there are none */
    /* Once: its seconds. False: said on standard error, as when the answer is wrong. */
    bool (*serial) (compare_t *compare, double *s);
    bool (*parallel) (compare_t *compare, peers_t *peers, const char *words, double *s);
    /* filled in by compare_run () */
    double serial_s;   /* of this repeat */
    uint32_t n_beside; /* serial programs at once; 0 = not measured */
    table_t *times, *speedups;
    set_up_t set_ups[SET_UPS_MAX];
    uint32_t n_set_ups;
};

/* The meaning of the tables, for --help. */
#define COMPARE_FIGURES                                                                            \
    "Results: seconds from job submission to the result (peer start-up is not counted), and\n"     \
    "the speedup over the serial run that precedes each repetition. Each job's result is\n"        \
    "checked against the serial one.\n"                                                            \
    "  serial              the same source without peerexec, in this process\n"                    \
    "  serial, at once     one serial run per slot in parallel, with the time divided by\n"        \
    "                      their number: the best that the CPUs can do\n"                          \
    "  one peer            the local peer alone, with 1 slot and with --slots\n"                   \
    "  peers of one slot   this process and other peers on loopback: first 1, then --local\n"      \
    "  the cluster         this process and the peers of --join; shows peers instead of slots\n"

/* All repeats, and the report. Returns the program's exit code. */
int compare_run (compare_t *compare);

#endif
