/* One snapshot of the submitter, and the branch that runs in it. arbiter.h makes its decisions. round.c carries them
 * out with threads, and apply.c does so for results. */
#ifndef PXI_SNAPSHOT_ROUND_H
#define PXI_SNAPSHOT_ROUND_H

#include "exec/proxy.h"
#include "snapshot/answers.h"
#include "snapshot/call.h"
#include "snapshot/yield.h"
#include "snapshot/arbiter.h"

typedef struct pxi_chunk_trial {
    pid_t child; /* 0 = it does not run */
    size_t index;
    uint64_t began_ns;
} pxi_chunk_trial;

/* The state of flags.c. */
typedef struct pxi_flag_watch {
    uint64_t due_ns;       /* of the next trials */
    uint64_t long_away_ns; /* the wait before the last thorough one */
    pxi_chunk_trial brief, thorough;
    const pxi_chunk_units *compared; /* is being tried in the snapshot; NULL = none is */
} pxi_flag_watch;

typedef struct pxi_round {
    /* Set by the call. */
    pxi_call *call;
    uint64_t grain;      /* units of a chunk */
    double unit_ns;      /* estimate; 0 = none */
    double share;        /* slots of the cluster for this loop */
    uint32_t n_free;     /* local threads that will take a chunk at once */
    bool has_crashed;    /* in the previous round, so items run one by one, to name the right one */
    bool has_stragglers; /* items were running at the snapshot */
    uint64_t began_ns;
    pxi_homes homes;
    pxi_flag_watch watch;
    /* Set by the master. */
    pxi_master *master;
    pxi_list in_master;
    pxi_snapshot *snapshot;
    pxi_answerer *answerer;
    uint64_t fork_ns;
    double work_ns; /* estimate for the local slots */
    bool may_yield; /* a local thread may pause for workers (yield.h) */
    bool may_run_here;
    bool may_wait;    /* as in pxi_traps */
    bool has_stalled; /* at its end, a worker was waiting for pages */
    bool is_filling;  /* a worker was still filling its cache */
    size_t width_max; /* chunks that can run at once under its branch number */
    /* Set by pxi_round_cut (). */
    pxi_proxy proxy;
    pxi_loop_chunk unit;
    pxi_overlap overlap;
    pxi_loop_chunks chunks;
    pxi_bytes **results; /* of each chunk; only the thread that has a step for the chunk uses it */
    /* of the next fields, and of `homes`; never held in the program's code */
    pthread_mutex_t lock;
    pthread_cond_t resumed; /* ends PXI_ARBITER_WAIT */
    pxi_arbiter arbiter;
    pxi_yield yield;
    bool is_yielding;      /* a thread is; only one does at a time */
    uint64_t new_bytes;    /* that workers have fetched for the first time */
    pxi_prospect prospect; /* if its nest is judged; under the master's lock */
    pxi_round_end end;
    pxi_stop stop;
    pxi_bytes *stopped;              /* the result that contains it; NULL = none does */
    char peer[PX_NAME_SIZE_MAX + 1]; /* that has stopped */
    char why[PXI_LOG_TEXT_MAX];      /* unless the round ends with PXI_ROUND_DONE */
    /* Units and times of the chunks that count. */
    _Atomic uint64_t n_local, local_ns, n_remote, remote_ns, n_remote_items;
} pxi_round;

/* ---- round.c ---- */
/* Make the chunks and the proxy. False: out of memory. Otherwise pxi_round_finish () must follow. */
bool pxi_round_cut (pxi_round *round);
/* In any thread of the call: apply results and run chunks, until there is nothing to do at the moment. */
void pxi_round_work (pxi_round *round);
bool pxi_round_has_work (pxi_round *round);
/* Return whether the branch can be closed. */
bool pxi_round_is_over (pxi_round *round);
/* As pxi_arbiter_away_ns (). */
uint64_t pxi_round_away_ns (pxi_round *round, size_t *index);
/* Call it `passed_ns` after the last survey of its nest. */
void pxi_round_update_prospect (pxi_round *round, uint64_t passed_ns);
/* If the round's workers are still fetching the program's runtime, let the local threads take their chunks. Return
 * whether there are any. */
bool pxi_round_recall (pxi_round *round);
/* End the round early. The first reason stands, unless the later one is graver. */
void pxi_round_stop (pxi_round *round, pxi_round_end end, const char *peer, pxi_stop why);
/* For the task by which the core repeats a remote chunk on this host: let a local thread take the chunk. Return how
 * long the task should wait before it calls again; 0 = the chunk has run. */
uint64_t pxi_round_repeat (pxi_round *round, size_t index, const pxi_remotes *others);
void pxi_round_finish (pxi_round *round);

/* ---- flags.c ---- */
/* Before the loop's caller waits: stop the round if a remote chunk misses a change. Return when to call again. */
uint64_t pxi_round_watch_flags (pxi_round *round);
void pxi_round_end_watch (pxi_round *round);

/* ---- apply.c ---- */
/* Without the lock: perform a step that checks, writes or applies a result. Set *why unless it succeeds. */
pxi_arbiter_verdict pxi_round_use_result (pxi_round *round, pxi_arbiter_step step, pxi_stop *why);

#endif
