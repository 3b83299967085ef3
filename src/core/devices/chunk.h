/* The plan that cuts the range of a data-parallel branch: which taker gets the next chunk, and how large it is.
 *
 * A taker is a slot or a device. The time of its chunks is estimated as fixed + items x cost, both measured, transfer
 * included. So the plan knows when all takers would end together. A taker gets half of the items that it could do until
 * then. Chunks begin large and shrink, and later ones make good for wrong estimates. A chunk of less than MIN_FIXED
 * times the fixed cost is not halved further. No chunk takes longer than the range has been open, because further
 * takers may come. A taker gets none if it would need longer for one item than the others for all.
 *
 * A GPU gets whole waves (core/devices/timings.h), and a single one only if the others would not finish everything
 * sooner without it.
 *
 * (Guided self-scheduling: Polychronopoulos and Kuck, 1987; weighted by speed, as in weighted factoring: Flynn Hummel,
 * Schmidt, Uma and Wein, 1996.)
 *
 * A pure state machine: the caller passes the time, nothing is allocated, nothing is
 * random. */
#ifndef PXI_CORE_DEVICES_CHUNK_H
#define PXI_CORE_DEVICES_CHUNK_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PXI_TAKERS_MAX = 64, /* of one branch: branch number and slots seen in practice */
    PXI_CHUNKS_MAX = 2 * PXI_TAKERS_MAX + 2, /* under way: one computes, one is on its way */
    PXI_COST_SHIFT = 16, /* a cost of 1 is 2^-16 ns: a device does 6e13 items a second */
};

/* Measured speed of a taker, or of a task on a device. */
typedef struct pxi_speed {
    uint64_t fixed_ns;          /* of each chunk */
    uint64_t item_cost;         /* in 2^-16 ns; 0 = nothing is known */
    uint64_t least_n, least_ns; /* the smallest chunk measured: what the fixed part is told from */
    uint64_t most_n;            /* the largest */
    uint64_t wave; /* items that take no longer than one; 0 = each item adds its cost */
} pxi_speed;

/* Return the mean of two numbers, without overflow. */
static inline uint64_t pxi_mean (uint64_t a, uint64_t b)
{
    return a / 2 + b / 2 + (a & b & 1);
}

/* Learn from a chunk of n items that took `took_ns`. */
void pxi_speed_learn (pxi_speed *speed, uint64_t n, uint64_t took_ns);
/* Return the cost of an item if n items took took_ns: at least 1. */
uint64_t pxi_speed_cost (uint64_t n, uint64_t took_ns);
/* Return n, rounded up to whole waves. */
uint64_t pxi_speed_padded (const pxi_speed *speed, uint64_t n);
/* Return how many items a chunk may have to end within this time. The speed must be known. */
uint64_t pxi_speed_items (const pxi_speed *speed, uint64_t ns);
/* Return how long n items take; UINT64_MAX = unknown. */
uint64_t pxi_speed_ns (const pxi_speed *speed, uint64_t n);

typedef struct pxi_chunk {
    uint64_t begin, end;
    uint32_t id;
    bool again; /* another taker has it as well: the first result is the result */
} pxi_chunk;

typedef struct pxi_taker {
    bool here; /* false: it gets no further chunk, and keeps the one that it has */
    /* it has no chunk, and has not asked since: for a while the plan still counts on it */
    bool rests;
    uint32_t kind;          /* takers of one kind are alike, so one measure counts for all */
    uint64_t busy_until_ns; /* with what it has, as estimated */
    uint64_t done_ns;       /* its last chunk, */
    uint64_t took_ns;       /* and for how long it had it */
    uint64_t most;          /* items of one chunk that fit it; 0 = any number */
    uint64_t queue_ns;      /* with what others have there, as told when it asked last */
    pxi_speed reported;     /* its own peer's measure, without the way there; item_cost 0 = none */
    pxi_speed speed;
} pxi_taker;

typedef struct pxi_chunk_given {
    bool here;
    uint32_t taker;
    uint32_t twin; /* id of the other attempt, PXI_CHUNKS_MAX = none */
    uint64_t begin, end;
    uint64_t given_ns, until_ns; /* as estimated; UINT64_MAX = nothing is known */
    uint64_t begin_ns;           /* as told: when others there were to have ended, */
    uint64_t reported_ns;        /* and what it takes then; 0 = nothing was told */
} pxi_chunk_given;

typedef struct pxi_plan {
    uint64_t next, end; /* what nobody has taken yet */
    uint64_t granule;   /* chunks are multiples of it, but for the last */
    /* items by which the cost of a trial is judged: the granule, or fewer if a device computes a granule in parallel */
    uint64_t trial_unit;
    uint64_t n_undone; /* items without a result */
    bool begun;
    uint64_t begun_ns; /* somebody has asked first */
    uint32_t n_takers, n_returned;
    pxi_taker takers[PXI_TAKERS_MAX];
    pxi_chunk_given given[PXI_CHUNKS_MAX];
    struct {
        uint64_t begin, end;
    } returned[2 * PXI_CHUNKS_MAX]; /* of takers that failed or left */
} pxi_plan;

/* granule 0 = 1. */
void pxi_plan_init (pxi_plan *plan, uint64_t begin, uint64_t end, uint64_t granule);
/* Add a taker; speed NULL = unknown. Returns its index; PXI_TAKERS_MAX = there is no room. */
uint32_t pxi_plan_add (pxi_plan *plan, uint32_t kind, const pxi_speed *speed, uint64_t now_ns);
/* Put another taker in the place of an idle one. */
void pxi_plan_replace (pxi_plan *plan, uint32_t taker, uint32_t kind, const pxi_speed *speed,
                       uint64_t now_ns);

/* Give the taker its next chunk. False: none now; ask again after the next event of the plan. A taker may ask while it
 * has one chunk, so that the next is there in time. */
bool pxi_plan_next (pxi_plan *plan, uint32_t taker, uint64_t now_ns, pxi_chunk *chunk);
/* Note the result of a chunk. False: another attempt's result was there before, so this one is dropped. `measured`: its
 * time is a measure (no kernel was compiled in it). */
bool pxi_plan_done (pxi_plan *plan, uint32_t id, uint64_t now_ns, bool measured);

/* Take items back whose results are not valid. False: there is no room; try again after the next chunk was given. */
bool pxi_plan_return (pxi_plan *plan, uint64_t begin, uint64_t end);

/* Return the number of items that no taker has. */
uint64_t pxi_plan_left (const pxi_plan *plan);

static inline bool pxi_plan_is_done (const pxi_plan *plan)
{
    return plan->n_undone == 0;
}

#endif
