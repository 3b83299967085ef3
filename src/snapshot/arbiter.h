/* Every decision of a round, as a state machine: who runs which chunk, and which remote result counts. It has no lock,
 * thread, clock or payload. Its driver (round.c) makes one call at a time, each after pxi_arbiter_observe (). */
#ifndef PXI_SNAPSHOT_ARBITER_H
#define PXI_SNAPSHOT_ARBITER_H

#include "snapshot/chunks.h"
#include "snapshot/homes.h"

typedef enum pxi_round_end {
    PXI_ROUND_DONE, /* its chunks are taken, an item has ended the loop, or its snapshot is void */
    PXI_ROUND_DECLINED, /* too many snapshots, no free slot number, or its nest loses time */
    PXI_ROUND_STOPPED,  /* an item did what a remote host cannot */
    PXI_ROUND_FAILED,   /* there is no snapshot or no job, or items conflict or miss a flag */
    PXI_ROUND_NOBODY,   /* the hosts that the user has asked for are missing */
} pxi_round_end;

/* The facts that do not change during a round. */
typedef struct pxi_arbiter_setup {
    pxi_loop_chunks *chunks;
    pxi_homes *homes;
    uint64_t limit;    /* of the loop at the start */
    uint64_t first_ns; /* when the loop's call began */
    uint32_t slots;    /* local threads */
    uint32_t n_free;   /* those of them that will take a chunk at once */
    bool may_run_here; /* otherwise local threads run only what the core repeats on this host */
    bool is_ordered, may_overlap, nests;
    bool
        may_wait; /* items may wait for earlier ones, so local threads always take the lowest chunk */
} pxi_arbiter_setup;

/* The facts that change outside the arbiter. */
typedef struct pxi_arbiter_facts {
    uint64_t now_ns;
    uint64_t limit;     /* pxi_loop.limit */
    uint64_t brief_ns;  /* pxi_call.brief_ns */
    uint32_t n_running; /* threads in the loop's items, including items from before the round */
    /* Until when the thread that asks for a step should serve workers instead (yield.h); 0 = it should not. */
    uint64_t yield_until_ns;
} pxi_arbiter_facts;

typedef enum pxi_arbiter_action {
    PXI_ARBITER_IDLE,  /* nothing, until there is news */
    PXI_ARBITER_WAIT,  /* until another thread gets a step other than this or PXI_ARBITER_APPLY */
    PXI_ARBITER_PAUSE, /* for a moment, in which the items of other loops may end */
    PXI_ARBITER_YIELD, /* its CPU until there is news or a time, although it could run a chunk */
    /* The outcome of these must be reported. */
    PXI_ARBITER_RUN,   /* the chunk's items; the thread counts in n_running until the report */
    PXI_ARBITER_CHECK, /* that the chunk's result is well-formed, and mapped files are unchanged */
    PXI_ARBITER_WRITE, /* the result, and unpack it */
    PXI_ARBITER_APPLY, /* the same, unless it conflicts or another loop uses its outputs */
} pxi_arbiter_action;

/* The next action of a thread of the loop. */
typedef struct pxi_arbiter_step {
    pxi_arbiter_action action;
    size_t index;
    bool was_away;     /* of PXI_ARBITER_RUN: the chunk was sent to a worker, and not given back */
    bool compares;     /* of PXI_ARBITER_CHECK: also look for a conflict */
    uint64_t until_ns; /* of PXI_ARBITER_YIELD */
} pxi_arbiter_step;

/* The outcome of a step. With any but the first, the step has changed nothing in the program. */
typedef enum pxi_arbiter_verdict {
    PXI_ARBITER_OK,
    PXI_ARBITER_INVALID,
    PXI_ARBITER_CONFLICT,
    PXI_ARBITER_BUSY,
} pxi_arbiter_verdict;

typedef enum pxi_worker_state {
    PXI_WORKER_RUNS,
    PXI_WORKER_FETCHES,
    PXI_WORKER_IS_SILENT
} pxi_worker_state;

enum { PXI_ARBITER_STATES = 11 };

typedef struct pxi_arbiter {
    /* For the driver. */
    pxi_round_end end;
    bool validates; /* results are compared with the program's memory before they are applied */
    bool has_news;  /* the driver clears it, and wakes the idle threads */
    /* Workers that were refused may get chunks again. The driver clears it, and offers the chunks anew. */
    bool has_offer;
    uint64_t longest_run_ns; /* of the items of a chunk */
    uint32_t n_threads;      /* the most that have run chunks at once */
    /* For arbiter.c. */
    pxi_arbiter_setup setup;
    pxi_arbiter_facts facts;
    struct pxi_arbiter_entry *entries;
    bool *is_waiting;
    size_t n_in[PXI_ARBITER_STATES], n_wanted, n_comparing;
    size_t first_open, n_kept; /* the first n_kept chunks are for the local threads */
    size_t ending;             /* the lowest chunk that has ended the loop on a worker */
    size_t arrived, held;      /* stacks of chunks */
    uint64_t longest_ns;       /* from the start of a chunk to its result */
    uint64_t last_local_ns;    /* that the last local chunk took */
    bool has_refused;          /* a worker since the last offer */
    uint64_t held_ns;          /* that it took to compute the held results */
    /* Since the last attempt to apply them: their size, and the local chunks that have started. */
    uint64_t held_bytes, n_passed;
    uint32_t n_stragglers; /* at most this many items from before the round still run */
    size_t running_end;    /* no chunk from this one on runs in a local thread */
    bool is_settling;
    uint64_t give_up_ns; /* when the results that are still held are discarded; 0 = not yet set */
} pxi_arbiter;

/* Make room for a number of chunks. False: out of memory. Call pxi_arbiter_fini () in both cases. */
bool pxi_arbiter_init (pxi_arbiter *arbiter, size_t chunks_max);
void pxi_arbiter_fini (pxi_arbiter *arbiter);
void pxi_arbiter_begin (pxi_arbiter *arbiter, const pxi_arbiter_setup *setup);
void pxi_arbiter_observe (pxi_arbiter *arbiter, pxi_arbiter_facts facts);

/* Return the number of chunks that workers may take, and of those that have no result yet. */
size_t pxi_arbiter_n_offered (const pxi_arbiter *arbiter);
size_t pxi_arbiter_n_unfinished (const pxi_arbiter *arbiter);
/* Return the number of chunks that have neither a result nor a local thread. */
size_t pxi_arbiter_n_open (const pxi_arbiter *arbiter);
/* Return the age of the oldest chunk that a worker has, and set its index; 0 = there is none. */
uint64_t pxi_arbiter_away_ns (const pxi_arbiter *arbiter, size_t *index);
/* Return whether a thread should ask for a step. */
bool pxi_arbiter_has_work (const pxi_arbiter *arbiter);
/* Return whether no further chunk will be taken. After an early end, local threads still take those for which a
 * running item may wait. */
bool pxi_arbiter_is_over (const pxi_arbiter *arbiter);

/* ---- events of the cluster, which may come in any order and any number of times ---- */
/* Choose a chunk for a worker. False: there is none, or the offered ones are better left to other hosts. */
bool pxi_arbiter_pick (pxi_arbiter *arbiter, uint64_t peer, size_t *index);
void pxi_arbiter_give_back (pxi_arbiter *arbiter, size_t index);
/* Return whether a result with PXI_CHUNK_DONE or PXI_CHUNK_ENDS_LOOP counts, so that the driver must keep it. */
bool pxi_arbiter_arrive (pxi_arbiter *arbiter, size_t index, const pxi_chunk_result *result);
/* End the round early. The first reason stands, unless the later one is graver. */
void pxi_arbiter_stop (pxi_arbiter *arbiter, pxi_round_end end);
/* The core repeats a remote chunk on this host. Return how long to wait before the next call; 0 = it has a result. */
uint64_t pxi_arbiter_repeat (pxi_arbiter *arbiter, size_t index, pxi_worker_state worker);
/* Repeat all remote chunks on this host. Return whether there is one that was not to be repeated already. */
bool pxi_arbiter_recall (pxi_arbiter *arbiter);
/* Return the worker that has a chunk; 0 = none has. */
uint64_t pxi_arbiter_peer (const pxi_arbiter *arbiter, size_t index);

/* ---- the threads of the loop ---- */
/* `last` is the outcome of the thread's previous step, or PXI_ARBITER_OK. */
pxi_arbiter_step pxi_arbiter_next (pxi_arbiter *arbiter, pxi_arbiter_verdict last);
/* Return the step that must follow at once; PXI_ARBITER_IDLE = none. */
pxi_arbiter_step pxi_arbiter_report (pxi_arbiter *arbiter, pxi_arbiter_step step,
                                     pxi_arbiter_verdict verdict);
/* When the round is over, and one thread is left: let its steps apply or discard all results. */
void pxi_arbiter_settle (pxi_arbiter *arbiter);
/* After those steps: set is_taken of all chunks but those that must run after the round. */
void pxi_arbiter_finish (pxi_arbiter *arbiter);

#endif
