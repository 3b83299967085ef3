/* One snapshot of the submitter, and the branch that runs in it. round.c has its chunks, and apply.c their results. */
#ifndef PXI_SNAPSHOT_ROUND_H
#define PXI_SNAPSHOT_ROUND_H

#include "exec/proxy.h"
#include "snapshot/answers.h"
#include "snapshot/call.h"
#include "snapshot/chunks.h"

typedef enum pxi_round_end {
    PXI_ROUND_DONE, /* its chunks are taken, an item has ended the loop, or its snapshot is void */
    PXI_ROUND_DECLINED, /* there are too many snapshots at the moment, or no free slot number */
    PXI_ROUND_STOPPED,  /* an item did what a remote host cannot */
    PXI_ROUND_FAILED,   /* there is no snapshot or no job, or items conflict */
    PXI_ROUND_NOBODY,   /* the hosts that the user has asked for are missing */
} pxi_round_end;

/* A remote result that has not been applied. */
typedef struct pxi_arrival {
    struct pxi_arrival *next;
    pxi_bytes *bytes;
} pxi_arrival;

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
    /* Set by the master. */
    pxi_master *master;
    pxi_list in_master;
    pxi_snapshot *snapshot;
    pxi_answerer *answerer;
    uint64_t fork_ns;
    bool may_run_here;
    bool has_stalled; /* at its end, a worker was waiting for pages */
    size_t width_max; /* chunks that can run at once under its branch number */
    /* Set by pxi_round_cut (). */
    pxi_proxy proxy;
    pxi_loop_chunk unit;
    pxi_overlap overlap;
    uint64_t limit; /* of the loop at the start */
    /* of the fields up to the gate, and of `homes`; never held in the program's code */
    pthread_mutex_t lock;
    pxi_loop_chunks chunks;
    bool *is_waiting;
    struct pxi_chunk_state *states;
    size_t n_untaken, n_unfinished, n_wanted;
    size_t first_untaken, n_kept; /* the first n_kept chunks are for the local threads */
    uint64_t longest_ns;          /* from the start of a chunk to its result */
    uint64_t new_bytes;           /* that workers have fetched for the first time */
    pxi_arrival *arrivals;
    pxi_round_end end;
    pxi_stop stop;
    char peer[PX_NAME_SIZE_MAX + 1]; /* that has stopped */
    char why[PXI_LOG_TEXT_MAX];      /* unless the round ends with PXI_ROUND_DONE */
    uint32_t n_threads;              /* the most that have run chunks at once */
    pthread_mutex_t gate; /* of the next fields; held while a validated result is applied */
    pxi_arrival *held;    /* results that wait until no local item runs */
    uint64_t held_bytes, held_ns,
        n_passed; /* their size and time, and the local chunks that have started meanwhile */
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
/* End the round early. The first reason stands, unless the later one is graver. */
void pxi_round_stop (pxi_round *round, pxi_round_end end, const char *peer, pxi_stop why);
/* Let a chunk whose result is not used run after the round. */
void pxi_round_untake (pxi_round *round, size_t index);
/* Run a chunk that the caller has taken. The call's n_running counts the caller. */
void pxi_round_run_chunk (pxi_round *round, size_t index, bool was_away);
/* For the task by which the core repeats a remote chunk on this host: let a local thread take the chunk. Return how
 * long the task should wait before it calls again; 0 = the chunk has run. */
uint64_t pxi_round_repeat (pxi_round *round, size_t index, const pxi_remotes *others);
void pxi_round_finish (pxi_round *round);

/* ---- apply.c ---- */
/* Apply, hold or discard a result, and free it. */
void pxi_round_take (pxi_round *round, pxi_arrival *arrival);
/* Apply the held results if that is possible. Then count the caller among the threads that run items, unless too many
 * results wait. */
bool pxi_round_enter_gate (pxi_round *round);
void pxi_round_leave_gate (pxi_round *round);
/* Apply or discard the held results, when none of the loop's items runs. */
void pxi_round_settle (pxi_round *round);

#endif
