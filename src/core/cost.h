/* Costs of tasks, and whether sending one away pays. Each estimate is a span, which is wide after few or varying
 * samples. Pure: the caller passes the time, nothing is random, nothing is allocated.
 *
 * Each task (pxi_cost_task) has run times and result sizes by classes of input size. Declared costs are scaled by
 * measured ones, and the estimate uses whichever of both was closer before. Each peer (pxi_cost_link) has a bandwidth,
 * and a factor of its run times over ours. All figures are cut to bounds in which nothing overflows. */
#ifndef PXI_CORE_COST_H
#define PXI_CORE_COST_H

#include "core/event.h"

enum {
    PXI_COST_SIZES = 16,  /* classes of input sizes: 0, then powers of 4 */
    PXI_COST_RATIOS = 16, /* outcomes that the quality of estimates is told from */
    PXI_COST_ONE = 1024,  /* of ratios */
    PXI_COST_KNOWN = 3,   /* samples from which on an estimate may keep a subtask home */
};

/* Number of samples of a quantity, their moving mean, and the mean distance to that. */
typedef struct pxi_cost_stat {
    uint32_t n;
    uint64_t mean, deviation;
} pxi_cost_stat;

/* An estimate from n samples; n = 0: nothing is known, and the rest is 0. */
typedef struct pxi_cost_span {
    uint32_t n;
    uint64_t low, mean, high;
} pxi_cost_span;

typedef struct pxi_cost_task {
    uint64_t module, used;
    uint32_t task;
    bool ran_here;
    bool is_saved; /* all its samples come from an earlier run of the program */
    bool nests; /* one of them had subtasks of its own, so its time does not predict the next one */
    struct {
        pxi_cost_stat run, result;
    } sizes[PXI_COST_SIZES];
    pxi_cost_stat scale;                   /* run time over declared work, of PXI_COST_ONE */
    uint32_t results_wrong, results_right; /* declared */
    uint64_t size_bytes;                   /* of the last that was learned of */
    /* Prediction against outcome. */
    uint64_t n_told, expected_ns, real_ns, expected_bytes, real_bytes;
    uint64_t n_ratios;
    uint32_t ratios[PXI_COST_RATIOS]; /* real over expected, of PXI_COST_ONE */
} pxi_cost_task;

/* Learn from a run here. If no such task has run here yet, learn from one elsewhere, converted to this peer's speed. */
void pxi_cost_learn (pxi_cost_task *task, uint64_t size_bytes, pxi_cost_declared declared,
                     uint64_t run_ns, uint64_t result_bytes);
/* Start from what an earlier run knew of a class of input sizes. It weighs as little as a known cost can, and all of it
 * is dropped if the first sample of this run contradicts it. */
void pxi_cost_restore (pxi_cost_task *task, uint64_t size_bytes, pxi_cost_stat run,
                       uint64_t result_bytes);
/* Return the smallest input size of a class. */
static inline uint64_t pxi_cost_class_bytes (uint32_t class)
{
    return class ? UINT64_C (1) << 2 * (class - 1) : 0;
}
pxi_cost_span pxi_cost_run (const pxi_cost_task *task, uint64_t size_bytes,
                            pxi_cost_declared declared);
uint64_t pxi_cost_result_bytes (const pxi_cost_task *task, uint64_t size_bytes,
                                pxi_cost_declared declared);
/* Compare an estimate with the real figures. */
void pxi_cost_tell (pxi_cost_task *task, uint64_t expected_ns, uint64_t real_ns,
                    uint64_t expected_bytes, uint64_t real_bytes);
/* Return the median of real over expected times, of PXI_COST_ONE; 0 = nothing was expected yet. */
uint32_t pxi_cost_quality (const pxi_cost_task *task);

/* One direction of a link. */
typedef struct pxi_cost_way {
    uint64_t bytes_per_s; /* 0 = not known */
    uint64_t measured_ns;
} pxi_cost_way;

typedef struct pxi_cost_link {
    pxi_cost_way out, in;
    uint64_t trip_ns;     /* shortest recent round trip: one that waited behind nothing */
    uint64_t received_ns; /* time when the peer last confirmed inputs */
    uint64_t arrives_ns;  /* time when its large message will be here; 0 = not known */
    pxi_cost_stat speed;  /* run time there over that here, of PXI_COST_ONE */
} pxi_cost_link;

/* Learn from a transfer. `alone`: it did not wait for anything else. */
void pxi_cost_moved (pxi_cost_way *way, uint64_t now_ns, uint64_t bytes, uint64_t took_ns,
                     bool alone);
/* Return the rate; 0 = unknown. An old measure counts for more than it was, so that the link is measured anew. */
uint64_t pxi_cost_rate (const pxi_cost_way *way, uint64_t now_ns);
/* Return the rate to count with. If it is unknown, that is the one of the other direction, or that of a fast link. */
uint64_t pxi_cost_hope (const pxi_cost_way *way, const pxi_cost_way *other, uint64_t now_ns);
/* Return the lower known rate of both directions; 0 = none is known. */
uint64_t pxi_cost_link_rate (const pxi_cost_link *link, uint64_t now_ns);
uint64_t pxi_cost_rate_of (uint64_t bytes, uint64_t took_ns);
/* Return how long so many bytes take. With rate 0, they take as long as on a slow link. */
uint64_t pxi_cost_move_ns (uint64_t bytes, uint64_t rate);
void pxi_cost_link_trip (pxi_cost_link *link, uint64_t sample_ns);
void pxi_cost_link_ran (pxi_cost_link *link, uint64_t expected_here_ns, uint64_t run_ns);
/* Return how long a task takes at that peer that takes here_ns here. */
uint64_t pxi_cost_there_ns (const pxi_cost_link *link, uint64_t here_ns);
uint64_t pxi_cost_here_ns (const pxi_cost_link *link, uint64_t there_ns);
/* Return whether the samples of the peer's speed agree. If times of a task vary widely, they say little about the
 * peer. */
bool pxi_cost_speed_sure (const pxi_cost_link *link);

/* The times until which earlier attempts at a peer hold up a further one (core/forecast.c); 0 = they do not. */
typedef struct pxi_cost_queue {
    uint64_t link_ns, slot_ns, results_ns;
} pxi_cost_queue;

/* The question whether a subtask may leave. */
typedef struct pxi_cost_question {
    uint64_t now_ns, trip_ns;
    uint64_t in_bytes, out_bytes;
    pxi_cost_span run; /* here */
    /* where nothing is known of run: tasks of the job have run here for so long at least */
    uint64_t waited_ns;
    bool nests;
    uint64_t seen_ns; /* since one was seen to end here; UINT64_MAX = none was since they wait */
    uint32_t n_waiting, n_slots; /* here, with this one */
    uint32_t n_away;             /* of ours there already */
    pxi_cost_queue queue;
} pxi_cost_question;

typedef struct pxi_cost_answer {
    bool leaves;
    bool is_try;       /* the subtask is sent to measure the link, so one at a time */
    uint64_t here_ns;  /* when its result is expected, from now; UINT64_MAX = not known */
    uint64_t moves_ns; /* until its result is back, without its own run time */
} pxi_cost_answer;

pxi_cost_answer pxi_cost_ask (const pxi_cost_link *link, const pxi_cost_question *question);

#endif
