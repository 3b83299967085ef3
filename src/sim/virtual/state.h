/* The data of a virtual executor, and the functions that its files share.
 *
 * Invariants: a subtask is in exactly one state; a branch is freed only when every subtask has its outcome or it was
 * cancelled. One thread, the world's. */
#ifndef PXI_SIM_VIRTUAL_STATE_H
#define PXI_SIM_VIRTUAL_STATE_H

#include "base/list.h"
#include "base/map.h"
#include "base/number.h"
#include "core/devices/cut.h"
#include "core/devices/rank.h"
#include "sim/memory.h"
#include "sim/virtual/virtual.h"

enum {
    AWAY_MAX = 1 << 20,
    DURATIONS_EVERY_MS = 10, /* at most 100 samples a second, as the port says */
    PROGRESS_EVERY_MS = 100,
    RESULT_BYTES = 16,
    NAMED_MAX = 3,       /* drawn parts that one subtask names */
    READS_MAX = 1 << 16, /* of one task */
    KEPT_FROM_MS = 10,   /* shorter subtasks of a root are not kept for a repetition */
};

/* A broken contract of the core. */
#define BROKEN(executor, ...) (executor)->port->broken ((executor)->port->context, __VA_ARGS__)

typedef struct vbranch vbranch;

/* ASKING: until its request is answered */
typedef enum vstate { WAITING, STARTED, AWAY, DONE, ASKING } vstate;

typedef struct vsubtask {
    pxi_list in_waiting, in_away;
    vbranch *branch;
    struct frame *frame;
    uint64_t id, hash;
    vstate state;
    pxi_result result;
    uint32_t index, attempts, crashes; /* index: of a chunk, in what was cut */
    pxi_made made;
    bool computes; /* its request, so that the core is told its outcome */
    uint64_t answered_ns;
    uint64_t size_bit;             /* of a leaf with resources, once it was handed over */
    pxi_resources stated;          /* once it was handed over */
    uint32_t first_named, n_named; /* as in pxi_node */
    pxi_list in_chunks;            /* of a range: in memory of its own */
} vsubtask;

/* A data-parallel branch. */
typedef struct vrange {
    pxi_list in_ranges, chunks; /* chunks: that have no outcome */
    vbranch *owner;
    pxi_cut cut;
    uint64_t sum;     /* of the hashes of what is done */
    bool refused;     /* somebody was, since a chunk ended last */
    uint32_t n_local; /* chunks in slots here */
} vrange;

struct vbranch {
    pxi_list in_open, in_takeable;
    vbranch *earlier; /* among the branches of its task that are open for their data */
    pxi_list waiting; /* oldest first */
    struct frame *owner;
    uint64_t id, opened_ns;
    uint32_t number, n_subtasks, n_done, n_waiting;
    bool capped, handed_over, stays;
    vrange *range; /* NULL: its subtasks are these */
    vsubtask subtasks[];
};

typedef struct vrun {
    pxi_list in_runs, in_new;
    uint64_t id;
    struct frame *root;
    bool stopped, finished;
    bool cyclic;          /* as in pxi_payload */
    uint32_t n_executing; /* frames in a burst: the run is freed after the last */
    uint64_t done, reported_ns;
    uint64_t slot_ns;  /* of its own tasks */
    bool is_remote;    /* it is no root of a job */
    bool has_spare;    /* the core wants a second handle of its result */
    uint64_t *orphans; /* keys of those that are not adopted yet */
    uint32_t n_orphans;
    pxi_node node;
} vrun;

/* BESIDE: its branch is open, and it computes before it joins. */
typedef enum phase { BEFORE, BESIDE, BETWEEN, AFTER } phase;

struct frame { /* a started task */
    pxi_burst burst;
    pxi_list in_ready, in_executing;
    vrun *run;
    vsubtask *subtask;  /* NULL: the root of its run, or cancelled */
    vbranch *branch;    /* open one */
    vbranch *staying;   /* the last one that is open for its data */
    px_data *made_data; /* by these, in the order of their subtasks; id 0 = none */
    uint32_t n_read;    /* of the data that it names */
    bool reads;         /* the next one; it executes meanwhile, unless it has given its slot back */
    pxi_node node;
    pxi_shape shape;
    phase phase;
    uint32_t round;
    bool executing, cancelled;
    pxi_made made;
    bool evaluates; /* a request, and has not ended */
    uint64_t hash, started_ns;
    uint64_t began_ns; /* of its present burst */
};

struct pxi_virtual {
    pxi_virtual_config config;
    const pxi_virtual_port *port;
    pxi_list runs, new_runs, ready, executing;
    pxi_list over; /* finished runs, some with a cancelled task that still executes */
    pxi_list open, takeable, ranges;
    uint32_t use;   /* pxi_rank_use of slots for ranges */
    pxi_map asking; /* subtask id -> vsubtask, as is the next */
    pxi_map away;
    pxi_map branches;  /* id -> vbranch, of which something was handed over */
    pxi_map answered;  /* ids of subtasks that no longer ask, until the core knows */
    pxi_map cancelled; /* ids whose branch closed while they were away, until the core knows */
    pxi_list all_away;
    uint64_t extra_for; /* root for which `allowed` is a permit; 0 = none */
    uint32_t n_runs, n_executing, allowed, n_waiting, n_takeable, n_branches;
    uint32_t reported_executing, reported_wanted;
    uint64_t taker; /* the first peer that has asked for subtasks; 0 = none has */
    uint32_t n_new; /* runs that no thread has taken up yet */
    uint64_t runs_received, reported_runs, reported_duration_ns;
    bool reported_surplus, reported_nests;
    bool silent;        /* being freed */
    bool elsewhere;     /* only subtasks that may not leave run here */
    uint64_t kept_root; /* run: results of its subtasks are kept; 0 = none */
    bool repeats;       /* and asked for first */
    uint64_t again;     /* run: a root that has run before; 0 = none */
    vbranch *hint;      /* where the thread that is looking for work comes from */
    uint64_t best;      /* as in px_best () */
};

/* ---- notices.c ------------------------------------------------------------------------------- */

void pxi_virtual_notice (pxi_virtual *executor, pxi_event event);
uint64_t pxi_virtual_now_ns (const pxi_virtual *executor);
void pxi_virtual_tell_active (pxi_virtual *executor);
/* Chunks that peers may come for: as many as there may be takers. */
uint32_t pxi_virtual_n_chunks_takeable (const pxi_virtual *executor, const vbranch *branch);
/* A range is told again after each chunk that ends once somebody was refused. */
void pxi_virtual_tell_surplus (pxi_virtual *executor);
void pxi_virtual_tell_progress (pxi_virtual *executor, vrun *run);
uint32_t pxi_virtual_result_size (const pxi_virtual *executor);
void pxi_virtual_tell_duration (pxi_virtual *executor, const struct frame *frame);
void pxi_virtual_tell_nests (pxi_virtual *executor);

/* ---- runs.c ---------------------------------------------------------------------------------- */

/* A thread has it, or nobody ever will. */
void pxi_virtual_take_up (pxi_virtual *executor, vrun *run);
void pxi_virtual_free_runs_over (pxi_virtual *executor);
void pxi_virtual_run_finished (pxi_virtual *executor, vrun *run, pxi_result result,
                               const pxi_payload *payload);
void pxi_virtual_run_stopped (pxi_virtual *executor, vrun *run);
vrun *pxi_virtual_run_find (const pxi_virtual *executor, uint64_t id);
/* As executors do, the whole run. */
void pxi_virtual_fail_cyclic (pxi_virtual *executor, vrun *run);

/* ---- branches.c ------------------------------------------------------------------------------ */

bool pxi_virtual_needs_device (const pxi_virtual *executor, const vbranch *branch);
bool pxi_virtual_runs_here (const pxi_virtual *executor, const vbranch *branch);
/* Return the oldest or the newest branch with waiting subtasks that may run here; NULL = none. */
vbranch *pxi_virtual_find_open (const pxi_virtual *executor, bool newest);
void pxi_virtual_count_waiting (pxi_virtual *executor, vbranch *branch, int32_t change);
vsubtask *pxi_virtual_pop (pxi_virtual *executor, vbranch *branch, bool newest);
/* Among all subtasks of its owner. */
uint32_t pxi_virtual_index_of (const vsubtask *subtask);
pxi_node pxi_virtual_node_of (const pxi_virtual *executor, const vsubtask *subtask);
vbranch *pxi_virtual_branch_new (pxi_virtual *executor, struct frame *frame, uint32_t n_subtasks);
void pxi_virtual_branch_open (pxi_virtual *executor, struct frame *frame);
void pxi_virtual_branch_free (pxi_virtual *executor, vbranch *branch);
void pxi_virtual_branch_cancel (pxi_virtual *executor, vbranch *branch);
/* All that it waited for is there. */
void pxi_virtual_branch_joined (pxi_virtual *executor, vbranch *branch);
void pxi_virtual_deliver (pxi_virtual *executor, vsubtask *subtask, uint64_t hash,
                          pxi_result result);

/* ---- requests.c ------------------------------------------------------------------------------ */

/* Tell the core what the subtasks of a new branch ask for: requests, or what a repeated root has kept. Return how many
 * do. */
uint32_t pxi_virtual_ask (pxi_virtual *executor, vbranch *branch);
void pxi_virtual_tell_kept (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                            uint64_t run_ns);
void pxi_virtual_tell_settled (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                               pxi_result result);
/* An answer may be on its way. */
void pxi_virtual_settled (pxi_virtual *executor, vsubtask *subtask);
void pxi_virtual_evaluation (const pxi_virtual *executor, struct frame *frame, pxi_evaluation what);

/* ---- data.c ---------------------------------------------------------------------------------- */

bool pxi_virtual_waits_in_core (const pxi_virtual *executor, const vsubtask *subtask);
/* Hand over a subtask with data or resources. */
void pxi_virtual_hand_to_core (pxi_virtual *executor, vsubtask *subtask);
/* Hand over the subtasks of a new branch that have data or resources. Return how many do. */
uint32_t pxi_virtual_hand_data (pxi_virtual *executor, vbranch *branch);
void pxi_virtual_tell_read (pxi_virtual *executor, struct frame *frame, bool reads);
/* Close the branches that a task has kept open for their data. */
void pxi_virtual_close_staying (pxi_virtual *executor, struct frame *frame);
/* Give up the results of the round before the one that has just ended. */
void pxi_virtual_replace_round (pxi_virtual *executor, struct frame *frame);

/* ---- orphans.c ------------------------------------------------------------------------------- */

pxi_request_name pxi_virtual_name (const pxi_virtual *executor, const vsubtask *subtask);
/* Hand over the subtasks of a new branch that an orphan stands for. Return how many there are. */
uint32_t pxi_virtual_adopt (pxi_virtual *executor, vbranch *branch);

/* ---- ranges.c -------------------------------------------------------------------------------- */

/* The oldest with something to cut; NULL = none. */
vbranch *pxi_virtual_oldest_range (const pxi_virtual *executor);
void pxi_virtual_range_free (vrange *range);
void pxi_virtual_range_open (pxi_virtual *executor, struct frame *frame);
void pxi_virtual_chunk_free (vsubtask *chunk);
/* A chunk has ended: who was refused may ask again. */
void pxi_virtual_range_moved (pxi_virtual *executor, vrange *range);
/* Each is looked at, as a few items of some are in a real executor. */
void pxi_virtual_chunk_done (pxi_virtual *executor, vsubtask *chunk, uint64_t hash,
                             const pxi_who *who, bool measured);
vsubtask *pxi_virtual_chunk_for_slot (pxi_virtual *executor);
/* Chunks for a device, or for slots elsewhere: how many there are. A device of this peer is under no number. */
uint32_t pxi_virtual_take_chunks (pxi_virtual *executor, const pxi_action *take, pxi_taken *taken,
                                  uint32_t n_most);

/* ---- tasks.c --------------------------------------------------------------------------------- */

void pxi_virtual_frame_free (struct frame *frame);
void pxi_virtual_frame_cancel (pxi_virtual *executor, struct frame *frame);
void pxi_virtual_task_finished (pxi_virtual *executor, struct frame *frame);
void pxi_virtual_execute (pxi_virtual *executor, struct frame *frame);
/* After anything happened: threads look for work, then the agent is told. */
void pxi_virtual_settle (pxi_virtual *executor, bool continuing);
void pxi_virtual_burst_over (pxi_virtual *executor, struct frame *frame);

/* ---- away.c ---------------------------------------------------------------------------------- */

void pxi_virtual_away_remove (pxi_virtual *executor, vsubtask *subtask);
void pxi_virtual_hand_over (pxi_virtual *executor, vsubtask *subtask, pxi_taken *taken);

#endif
