/* The data of a pool, and the functions that its files share.
 *
 * Fibers. A task runs on a fiber: a stack with a context. A joiner calls the newest subtask of its branch, or the one
 * that it spawned last, on its own stack; any other subtask gets a fiber of its own. A task that waits leaves its
 * thread, which goes on with other work. (Latency-hiding work stealing: Muller, Acar, SPAA 2016, here with one deque
 * per thread.) Subtasks that a waiting fiber left in the deque can still be stolen.
 *
 * Ownership. Only the task that opened a branch touches it, with these exceptions: `done`, `cancelled`, `capped` and,
 * under pool->lock, `id` and `exported`. A thread that ends a subtask of another thread's task pushes it on
 * branch->done, or marks item->done if it was spawned. That change also clears WAITING, which wakes the owner. After
 * it, the thread must not touch the owner any more.
 *
 * Cancelling. It sets a flag in a branch, a spawned item or a run, and then raises run->cancels. A task that sees
 * this count unchanged is not cancelled. Otherwise it asks its ancestors, up to the first that has looked since; they
 * wait for the task, so they exist. While the count of any run is not 0, ALERT_CANCELLED is on, and px_sync () checks
 * only that.
 *
 * Ranges. The branch of px_range_branch () has nothing in a deque. A thread that wants a chunk cuts it, under
 * pool->lock, which protects all of a pxi_range that changes. The cutting threads count chunks in range->n_cut, which
 * becomes the branch's n_added when nothing is left to cut. Until then the owner waits on that count, and
 * range->poke, an item that is no subtask, can wake it.
 *
 * Alerts. The alerts of the pool are repeated in the notes of every thread's deque, because that is where threads
 * look.
 *
 * Rows. What a fiber spawns ends in the order of a stack. So its items form a row that belongs to the fiber: a task
 * syncs the place `newest`, and spawns with the one after it. The first place of a row is never used. A spawned subtask
 * enters a deque only when others want it (row.c). Programs compile the common case themselves, so the first fields
 * of threads, fibers, tasks and places are those of spawn_inline.h.
 *
 * Clean items. In a free item, `done` and all fields after `inline_input` have the values that pxi_item_new ()
 * promises, so a new subtask costs only the fields that it sets. A thread that goes to sleep frees surplus items. */
#ifndef PXI_EXEC_STATE_H
#define PXI_EXEC_STATE_H

#include <peerexec/call.h>
#include <peerexec/branch.h>
#include <peerexec/device.h>
#include <peerexec/spawn_inline.h>
#include <pthread.h>
#include <stdatomic.h>
#include "base/assert.h"

#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "base/steps.h"
#include "core/devices/cut.h"
#include "core/message.h"
#include "device/stage.h"
#include "exec/deque.h"
#include "exec/nesting.h"
#include "exec/port.h"
#include "exec/stacks.h"
#include "wire/chain.h"
#include "wire/reason.h"

enum {
    PXI_TUNABLES_MAX = 16,       /* names reported to the agent; further ones are not tuned */
    ITEM_INPUT_INLINE = 128,     /* bytes of an input, and of a result, that fit into an item */
    ITEM_INPUT_LARGE = 64 << 10, /* bytes of an input that takes microseconds to copy */
    ITEM_RESULT_INLINE = 64,
    ITEMS_CACHED = 4096,                              /* per thread */
    FIBERS_CACHED = 64,                               /* per pool: further stacks are freed */
    BATCH_MAX = 128,                                  /* subtasks that a thread steals at once */
    BUNDLE_MAX = ITEM_INPUT_INLINE / sizeof (void *), /* items that end with another */
    BRANCH_ITEMS_KEPT = 4096, /* room for items that a closed branch keeps for its next use */
    EXPORTED_MAX = 1 << 20,
    SLEEPERS_MAX = 1 << 20,
};
/* Values of a word that a task waits for: 0 = nothing has come, WAITING = the owner waits, else what has come. */
#define WAITING ((uintptr_t)1)
#define SPAWNED_DONE ((uintptr_t)2)
#define SPAWNED_BACK ((uintptr_t)4) /* has not started, and its parent is to run it (starved.c) */
/* Bits of item->busy. Its task has checked whether it is cancelled; has set its `branches` and `trouble`; has opened
 * a branch; was running when its row was published. */
enum { BUSY_LOOKED = 1, BUSY_SET = 2, BUSY_BRANCHED = 4, BUSY_PUBLISHED = 8 };

/* Values of item->binding, which is 0 outside of ordered branches (order.c). */
enum { ITEM_BLANK = 1, ITEM_BOUND };

/* Bits of pool->alerts, and of each thread's notes beside PXI_DEQUE_ASKED. After a push: a sleeping thread could be
 * woken; the agent believes that nothing waits. At a join: more threads execute than are allowed, or the slot is a
 * root's extra one; something was cancelled. */
enum {
    ALERT_WAKEABLE = 2,
    ALERT_SURPLUS = 4,
    ALERT_OVER = 8,
    ALERT_CANCELLED = 16,
    ALERT_LATE = 32,    /* of a thread only: it has not looked at the clock for long (overdue.c) */
    ALERT_FROZEN = 64,  /* of a thread only: thieves may take from its row (row.c) */
    ALERT_ADOPTS = 128, /* of a thread only: it looks up each spawn (orphans.c) */
    ALERTS_OF_PUSH = ALERT_WAKEABLE | ALERT_SURPLUS,
    ALERTS_OF_JOIN = ALERT_OVER | ALERT_CANCELLED | ALERT_LATE
};

typedef struct pxi_failures {
    px_failure *items;
    size_t n, room, n_dropped;
} pxi_failures;

typedef struct pxi_item pxi_item;
typedef struct pxi_place pxi_place;
typedef struct pxi_trouble pxi_trouble;
typedef struct pxi_fiber pxi_fiber;
typedef struct pxi_pool pxi_pool;
typedef struct pxi_open_branch pxi_open_branch;
typedef struct pxi_thread pxi_thread;
typedef struct pxi_range pxi_range;
typedef struct pxi_order pxi_order;
typedef struct pxi_pool_request pxi_pool_request;
typedef struct pxi_keeper pxi_keeper;
typedef struct pxi_kept_subtask pxi_kept_subtask;
typedef struct pxi_orphan_table pxi_orphan_table;
typedef struct pxi_talk pxi_talk;
typedef struct pxi_file_ask pxi_file_ask;

/* The calls of a run that run again, since they have come back without a value (call.c). */
typedef struct pxi_repeats {
    uint32_t n_below;           /* largest n_repeats of its subtasks' chains; under pool->lock */
    _Atomic uint32_t n_running; /* calls of px_call_repeat () */
    _Atomic bool has_subtree;   /* one of those has had subtasks */
    _Atomic bool is_spent;      /* a call has come back that should not run again here */
    _Atomic bool has_given_up;  /* its root is cancelled, and returns no value */
} pxi_repeats;

typedef struct pxi_pool_run {
    uint64_t id;
    uint32_t attempt;
    bool once, is_asked;       /* as in pxi_cmd_run */
    bool cannot;               /* its task has called px_task_cannot () */
    bool is_discounted;        /* or px_task_discount () */
    bool stays;                /* its result does */
    _Atomic bool has_data;     /* it was given data, or has subtasks with data or resources */
    _Atomic bool has_calls;    /* some of its calls are packed or memoized */
    _Atomic bool has_looked;   /* at the files of kernels, for its first subtask that may leave */
    int result_fd;             /* file that is its result; 0 = none */
    pxi_bytes *shared;         /* shared input of its branch, at its master; NULL = none */
    pxi_bytes *thrown;         /* of px_call_threw (); NULL = none */
    px_reason *reason;         /* of px_task_refuse (); NULL = none */
    pxi_trail trail;           /* for subtasks that leave */
    pxi_orphan_table *orphans; /* that its subtasks may adopt; NULL = none */
    bool has_device_fault; /* a note says that a kernel has failed, or has computed wrong results */
    _Atomic bool has_written; /* a task below it has overwritten or removed a file */
    _Atomic bool has_sent;    /* some of its subtasks have left */
    pxi_repeats repeats;
    pxi_list in_pool;
    pxi_list away; /* branches of which subtasks have left; under pool->lock */
    _Atomic bool stopped;
    _Atomic uint64_t cancels; /* number of cancellations within this run */
    /* Counters, in a cache line that tasks do not read. */
    _Atomic uint64_t n_known __attribute__ ((aligned (64)));
    _Atomic uint64_t n_done, n_remote, slot_ns, told_ns;
    px_job_share *shares; /* work done by other peers; under pool->lock */
    size_t n_shares;
    px_job_point *points; /* branch points whose subtasks have left; under pool->lock */
    size_t n_points;
    px_job_request *requests; /* shared tasks, of other peers; under pool->lock */
    size_t n_requests;
    uint64_t scheduling_ns; /* overhead at other peers; under pool->lock */
    /* by task, of requests here; NULL = none; under pool->lock */
    uint64_t (*answers)[PX_ANSWERS_MAX];
    pxi_keeper *keeper;  /* names subtasks of the root; NULL = no other peer goes on with it */
    pxi_talk *talk;      /* with its application; NULL = none */
    pxi_failures failed; /* by pxi_run_fail (); under pool->lock */
    pxi_failures notes;  /* problems that were worked around; under pool->lock */
    pxi_list waiters;    /* tasks that block (wait.c); under pool->lock */
    _Atomic uint32_t n_waiters;
    pxi_grant granted;
    uint64_t loop_item; /* see px_call_item () */
    /* For exec/purity/runs.c, under pool->lock. */
    uint32_t task;
    bool has_started, is_refused, is_void;
    bool builds;            /* it is void from its start, and runs only to build tables */
    _Atomic bool is_seeded; /* one of its tasks has seeded a generator of the C library */
    uint64_t stamp;         /* of the variables at its start */
    void *free_chunks;      /* of pxi_heap_take (), in case its task builds a table */
    char *refusal;          /* the message; NULL = none */
} pxi_pool_run;

struct px_task {
    pxi_fiber *fiber;
    pxi_item *item;
    pxi_trouble *trouble; /* this and `branches` are valid if item->busy has BUSY_SET */
    pxi_open_branch *branches;
};

/* A subtask, or the root of a run (owner NULL). "Spawned" below means by px_spawn (), so without a branch. */
struct pxi_item {
    const px_typed_task *typed; /* NULL = not spawned */
    px_task *owner;             /* spawned: set once it runs, or is published or stolen */
    uint64_t busy;              /* BUSY_ bits: what the end of its task has to clean up */
    struct pxi_item *next;
    const void *input;      /* spawned: set only if the input is not inline */
    _Atomic uintptr_t done; /* spawned: 0, WAITING, SPAWNED_DONE or SPAWNED_BACK */
    uint8_t inline_input[ITEM_INPUT_INLINE] __attribute__ ((aligned (16)));
    _Atomic uint64_t checked;         /* run->cancels when its task was last found not cancelled */
    _Atomic (pxi_open_branch *) away; /* branch for subtasks of its task that have left */
    uint64_t index;
    pxi_pool_run *run;       /* root only; other items use their owner's */
    pxi_open_branch *branch; /* spawned: set once it has left, under pool->lock */
    px_task_fn *function;    /* runs it: one of the pool's task_calls */
    uint32_t task;
    uint32_t attempts, crashes; /* at other peers, so far */
    px_err code;
    size_t input_size;
    pxi_bytes *input_bytes; /* NULL = inline */
    pxi_bytes *packed;      /* input of a call that has left (call.c); NULL = none */
    uint64_t subtask;       /* id for the agent; 0 = it has never left */
    pxi_list in_exported;
    pxi_pool_request *request; /* that it computes; NULL = none. This and in_request: see reuse.c */
    pxi_list in_request;       /* that it waits for */
    pxi_kept_subtask *kept;    /* its name in each run of the root; NULL = none */
    _Atomic bool cancelled;    /* spawned or asynchronous: its result is no longer wanted */
    _Atomic bool repeats;      /* its task is in px_call_repeat () */
    bool finished, given;
    bool bound;            /* its result may depend on its job: see pxi_fiber_bind () */
    bool returned;         /* has not started, and its parent is to run it (starved.c) */
    bool back;             /* chunk that was not done, and is its range's again */
    bool is_local;         /* call that cannot be packed */
    bool is_result_packed; /* call whose result comes from another peer */
    bool has_resources;
    bool is_proxied;  /* see proxy.h */
    uint8_t binding;  /* 0, ITEM_BLANK or ITEM_BOUND */
    bool in_block;    /* lies in a large page, with others (stock.c) */
    uint8_t n_others; /* items that ended with it; their addresses replace its inline input */
    size_t result_size;
    pxi_bytes *result; /* NULL = inline, or none. With result_size 0: see pxi_call_hear () */
    pxi_failures failures;
    union {
        uint8_t inline_result[ITEM_RESULT_INLINE] __attribute__ ((aligned (16)));
        pxi_resources resources; /* with has_resources, until it has an outcome */
    };
};

/* An item in a row, and the task that it is when it runs as a plain call. */
struct pxi_place {
    px_task called;           /* set for good, except for what `busy` says */
    px_task *_Atomic waiting; /* its parent, while it is private; else NULL */
    pxi_place *before, *after;
    uint32_t depth; /* position in the row */
    bool is_stolen; /* from the frozen row, and its owner does not know yet; under row_lock */
    bool leads;     /* first place in a block of memory */
    pxi_item item __attribute__ ((aligned (16)));
};

/* Failure, time limit and bytes of data of a task. Few tasks have any. */
struct pxi_trouble {
    pxi_failures causes;
    char *message; /* of px_task_fail () */
    const char *file;
    int line;
    uint64_t limit_ns, until_ns; /* time limit, and the time when it ends; 0 = none */
    px_task_fn *stranger; /* last function that the task gave to a branch and that is no task */
    pxi_bytes **read;     /* by px_data_read () */
    uint32_t n_read;
    pxi_bytes *answer;             /* of its last px_task_ask (); NULL = none */
    pxi_bytes *note;               /* of px_call_set_note (); NULL = none */
    pxi_resources required;        /* by its next subtasks */
    struct pxi_resident *resident; /* its resident buffers; NULL = it has made none */
    bool has_asyncs;               /* this and the next two: async.c */
    pxi_open_branch *asyncs;       /* under pool->lock */
    _Atomic uintptr_t asyncs_done;
};

/* A branch. Its memory is reused, but not freed while the pool lives: a stale handle then finds another
 * generation. */
struct pxi_open_branch {
    /* Threads that run its subtasks read these. The fields that its owner writes for each subtask lie apart. */
    uint16_t generation;
    bool closed;
    bool counted; /* the run knows of all its subtasks, also of those to come */
    bool named;   /* shared_name is set */
    bool reuses;  /* the results of `function` are shared, so task_name is set */
    bool once;    /* its subtasks never start again once they may have started */
    bool stays;   /* the results of its subtasks do */
    /* it is one of the root, whose subtasks get names; task_name is set */
    bool keeps;
    bool is_async;   /* its subtasks are those of async.c */
    bool is_step;    /* see pxi_branch_step () */
    bool memoizes;   /* it is one of px_call_memoize () */
    bool broadcasts; /* `shared` is broadcast data, and no arguments of calls or chunks */
    struct pxi_open_branch *next; /* next branch of its task, or in a cache */
    struct pxi_open_branch *all;  /* next of all branches of the pool */
    px_task *task;
    pxi_range *range;           /* NULL = its subtasks were added one by one */
    pxi_order *order;           /* NULL = its subtasks start in any order */
    const px_typed_task *calls; /* that all its subtasks are calls of; NULL = they are no calls */
    uint64_t async_key;         /* px_async_options.broadcast_key of its calls */
    _Atomic bool cancelled, capped;
    bool patient;      /* its task needs no outcome before all are there */
    const char *point; /* NULL = for spawned subtasks and calls: the full name of their task */
    int32_t number;
    bool fixed; /* the call has set the number */
    bool rises; /* the number is the default, which may rise */
    px_reaction_fn *react;
    void *react_context;
    uint32_t subtasks_max;
    pxi_bytes *shared;          /* NULL = none */
    uint64_t shared_key;        /* of spawned calls: see px_packing; under pool->lock */
    const struct px_data *made; /* array that received its results (steps.c); NULL = none */
    bool shared_told;           /* the agent has it; under pool->lock */
    bool offered;               /* the agent was given some of its subtasks; under pool->lock */
    bool in_reaction;
    px_err err; /* returned by a reaction */
    uint64_t n_added, n_done, n_failed;
    uint64_t n_expected;            /* as pxi_branch_expect () was told */
    uint64_t told_known, told_done; /* by lanes.c */
    px_task_fn *function;           /* of the last subtask added, with its index in the module */
    uint32_t function_index;
    px_task_fn *call; /* what runs it */
    pxi_item **items; /* all subtasks, by index; unused with a reaction */
    size_t items_room;
    pxi_item *ready_first, *ready_last; /* outcomes that px_branch_next () has not returned yet */
    pxi_item *returned;                 /* subtasks that this task has to run itself */
    pxi_item *given;                    /* outcome that px_branch_next () returned last */
    _Atomic uintptr_t done;
    /* Branch number in force, as the agent said last; 0 = `number`. Under pool->lock. */
    int32_t in_force;
    _Atomic uint64_t id; /* 0 = no subtask has left yet; written under pool->lock */
    pxi_list exported, in_away;
    /* Digests of `shared`, and of that and the task. Last, because pxi_branch_reset () leaves them alone. */
    pxi_request_name shared_name, task_name;
    uint64_t variables_key; /* with `reuses`: of the variables that its task reads */
};

/* Itanium C++ ABI 2.2.2, __cxa_eh_globals. */
typedef struct pxi_exceptions {
    void *caught;
    unsigned int n_uncaught;
} pxi_exceptions;

/* Data that the C and C++ runtimes keep for each thread, and that tasks expect to be their own: errno, and the
 * exceptions that are being handled. A task takes it along when it leaves its thread. Everything else of a thread stays
 * there, as docs/reference/purity.md says. */
typedef struct pxi_own {
    pxi_exceptions exceptions;
    int error;
} pxi_own;

/* For snapshot/slot.c: the item of a parallel loop that runs on a stack. All 0 = none does. */
typedef struct pxi_item_scope {
    uint32_t state;
    const struct pxi_loop *loop;
} pxi_item_scope;

struct pxi_fiber {
    union {
        px_task *task; /* innermost task on this stack */
        px_call_stack calls;
    };
    pxi_place *_Atomic newest;    /* last place in use of its row */
    pxi_thread *thread;           /* thread that runs it; another one after each wait, perhaps */
    pxi_place *_Atomic published; /* no place up to this one is private */
    pxi_context context;
    pxi_stack *stack;
    pxi_fiber *next;
    pxi_pool *pool;
    pxi_pool_run *run;
    /* lowest address at which a subtask may start as a plain call; goes down in steps, */
    const char *low;
    const char *floor;  /* at most to here: see pxi_fiber_goes_deeper () */
    const char *filled; /* lowest page of the stack that was filled ahead; NULL = none */
    size_t depth;       /* bytes of its stack that pool->nesting has counted */
    size_t inline_max;  /* largest input that fits an item and the peer's limit */
    pxi_item *item;
    pxi_item *held; /* has ended, and is not completed yet (batch.c); NULL = none */
    pxi_place *row; /* first place for what is spawned here */
    uint32_t n_row;
    uint32_t n_requiring; /* tasks on this stack that have set resources (resources.c) */
    pxi_heap_node sleep;
    uint32_t n_left;  /* times that it has left its thread */
    uint32_t n_bound; /* calls of pxi_fiber_bind () */
    bool squeezed;    /* `low` is lower than usual, since no other stack can be had */
    pxi_own own;
    pxi_item_scope loop_scope;
    /* For wait.c, under pool->lock. */
    struct pxi_waiter *waiter; /* NULL = its task does not block */
    uint64_t n_wakes_seen;     /* pool->n_wakes at the end of its last wait */
    bool is_woken;             /* px_task_wake () was called since then */
    bool is_interrupted;       /* it must not fall asleep */
};

typedef enum pxi_after { AFTER_NOTHING, AFTER_WAIT, AFTER_YIELD, AFTER_SLEEP, AFTER_END } pxi_after;

/* A thread within one task, for overdue.c. */
typedef struct pxi_stay {
    const pxi_fiber *fiber; /* NULL = it runs none */
    uint64_t began_ns;
    uint32_t n_until_look;
    uint64_t since_ns; /* time when the others were first found like this */
} pxi_stay;

struct pxi_thread {
    uintptr_t low; /* this and `room`: see pxi_row_arm () */
    _Atomic uintptr_t room;
    uint32_t n_until_look;    /* plain calls until the thread reads the clock */
    pxi_item *items;          /* free items; surplus is freed when the thread sleeps */
    uint64_t trim_ns;         /* when its stack is trimmed again */
    uint64_t n_freed;         /* items that were added to those since the last trim */
    uint64_t n_known, n_done; /* counts not yet added to the run of `current` */
    uint32_t counted_from;    /* n_until_look when they were last counted */
    uint32_t look_every;
    uint32_t n_until_timed, timed_every; /* subtasks until one is timed */
    /* subtasks that it steals at once, and runs on one fiber: 1, or more if they are short */
    uint32_t batch;
    uint32_t n_more;                              /* how many more `current` may run */
    uint32_t tally_kind, tally_known, tally_done; /* of closed branches, for lanes.c */
    pxi_deque deque __attribute__ ((aligned (64)));
    pthread_mutex_t row_lock;
    pxi_fiber
        *_Atomic shown; /* `current`, if thieves may look at its row; cleared under row_lock */
    pxi_place
        *searched; /* with ALERT_FROZEN: last place that thieves have passed; under row_lock */
    pxi_pool *pool __attribute__ ((aligned (64)));
    pthread_t thread;
    uint32_t number;
    pxi_context context;
    pxi_fiber *current;
    pxi_after after; /* request of the fiber that has just left the thread */
    _Atomic uintptr_t *after_word;
    uint64_t after_ns;
    uint64_t began_ns; /* time when `current` was resumed or last accounted for */
    pxi_open_branch *branches;
    pxi_fiber *fiber; /* kept for the next subtask */
    uint64_t chance;
    uint64_t lookups_paid_ns; /* time until which its part for orphans.c is used up */
    uint64_t refused_at;      /* pool->range_events when the thread last got no chunk */
    pxi_stay stay;            /* of the caller of pxi_pool_signal_overdue () */
    /* time from which on it looks for a cycle again, at n_looks ancestors or more */
    uint64_t look_ns;
    uint32_t n_looks;
    atomic_bool seeks;  /* it holds a slot and is about to take what waits */
    bool helps;         /* the thread can run the receiver's loop before it continues a task */
    bool owes;          /* a notice of this thread waits for that */
    bool is_in_library; /* calls that it makes now are not its task's (exec/purity/hooks.c) */
    bool bulky;         /* the pushed input is large, so another thread sends it */
    pxi_pen pen;        /* this and the next two: lanes.c */
    uint32_t kind;      /* task that the last look has found */
    const px_typed_task *kind_typed; /* the same, if it was spawned; NULL = it was not */
};

/* Items that wait, oldest first, under pool->lock. Their number can be read without it. */
typedef struct pxi_items {
    pxi_item *first, *last;
    _Atomic uint32_t n;
} pxi_items;

struct pxi_pool {
    pxi_executor base;
    pxi_executor_config config;
    int32_t all_loops;     /* the number of PXI_ALL_LOOPS, or PX_NUMBER_DEFAULT */
    _Atomic bool has_root; /* it runs the root of the job */
    _Atomic uint64_t tunables[PXI_TUNABLES_MAX]; /* hashes of names already reported to the agent */
    char *strings;                               /* memory for the strings of `config` */
    pxi_bests bests;                             /* where config.bests is none of others */
    pxi_board board;                             /* the same for config.board */
    pxi_thread *threads;
    _Atomic uint32_t n_threads;
    _Atomic uint32_t n_ready;
    /* only subtasks that may not leave run here; set before the first task begins */
    bool elsewhere;
    bool expects; /* another run follows at once; under `lock` */
    /* The holder of `lock` sends its n_signals wake-ups after unlocking. A thread that is woken earlier may preempt
     * the holder, only to wait for the lock. */
    bool defers_signals;
    uint32_t n_signals;
    bool owes_wakes;       /* some queued runs have not woken a thread; under `lock` */
    uint64_t gather_ns;    /* see pxi_watch_gather_ns (); under `lock` */
    uint32_t n_processors; /* on which its threads may run */
    bool fences;           /* no membarrier, or ThreadSanitizer: deques have no private part */
    _Atomic uint32_t alerts;
    _Atomic uint64_t extra_for; /* as in PXI_CMD_SLOTS; written under `lock` */
    /* False: no deque has had a subtask, and the first push will call pxi_pool_alerted (). */
    _Atomic bool has_subtasks;
    _Atomic uint64_t next_sleep_ns, told_duration_ns;
    _Atomic uint64_t starved_until_ns; /* no stack can be had before this time; 0 = try */
    pxi_stacks stacks;
    bool declares;                 /* some of its tasks declare costs */
    _Atomic bool *nests;           /* by task: reported as having subtasks of its own */
    _Atomic uint64_t range_events; /* events after which a refused thread may get a chunk; from 1 */
    _Atomic (pxi_open_branch *) all_branches;
    pthread_mutex_t lock; /* protects all fields below */
    pthread_cond_t wake;
    uint32_t active, allowed, n_sleeping, n_waking, n_starting;
    int waker_processor;       /* of the task that has last woken a thread; -1 = none */
    const pxi_thread *watcher; /* idle thread that runs the receiver's loop; NULL = none */
    bool lingers;              /* the watcher still holds its slot */
    atomic_bool called;        /* the watcher has to return to the pool */
    uint64_t n_started;        /* runs started so far */
    uint32_t told_active, told_wanted;
    uint64_t told_started;
    uint32_t wanted;
    bool close_asked, closed_told;
    atomic_bool closing;  /* no run is left; searching threads read it without the lock */
    bool threads_refused; /* the system has refused a thread: slots without one take nothing */
    pxi_fiber *ready_first, *ready_last, *fibers;
    uint32_t n_fibers;
    pxi_items side;   /* given back, or passed over by a TAKE */
    pxi_items queued; /* runs not started */
    pxi_items stay;   /* for threads only: see elsewhere.c */
    pxi_list runs;
    pxi_heap sleepers;
    struct pxi_event_fd *event_fds; /* this and the next two: wait.c */
    _Atomic uint64_t n_wakes;
    _Atomic bool has_listeners;
    uint64_t sleep_sequence;
    pxi_map exported, away; /* items and branches of which the agent knows, by id */
    uint64_t next_id;
    pxi_open_branch *free_branches; /* reserve for spawned subtasks that leave */
    pxi_list ranges;                /* oldest first */
    pxi_history checked;            /* launches whose C version has run here */
    _Atomic bool had_device;        /* a launch without a C version has succeeded */
    _Atomic bool
        has_stale_values; /* PX_GLOBAL () variables have changed since the job shipped them */
    _Atomic uint64_t values_sum; /* their checksum at the last call from outside of tasks */
    pxi_bytes **sources;    /* by task: kernels with their headers (kernel/code.c); NULL = none */
    pxi_bytes **signatures; /* by task: their pxi_signature; NULL = none */
    pxi_map wrong_variants; /* kernel/staged.c */
    pxi_list published;     /* kernel/published.c */
    uint8_t *range_uses;    /* by task: a pxi_rank_use */
    pxi_item *preparing;    /* subtask that exec/prepare.c holds; NULL = none. Under lock */
    _Atomic bool has_broadcast; /* a run or a branch has had broadcast data */
    pxi_bytes *named; /* shared input whose name was computed last; NULL = none. Under lock */
    pxi_request_name name_of_named;
    pxi_bytes *broadcast; /* large broadcast data that was fetched last; NULL = none. Under lock */
    struct pxi_purity *purity;   /* NULL = its module is internal */
    _Atomic bool shares_nothing; /* the files that memoized tasks use cannot be watched */
    pxi_map requests;            /* shared results that are computed or known, by name */
    pxi_list known;              /* those that are known, last used last */
    uint64_t known_bytes;
    uint64_t told_chunk_ns;
    pxi_file_ask *file_asks; /* of tasks that wait for files */
    uint64_t n_file_asks;    /* so far */
    pxi_list reads;          /* of tasks that wait for data */
    pxi_list questions;      /* of tasks that wait for their application */
    pxi_list proxies;        /* this and the next three: proxy.c */
    struct pxi_proxy_lane *proxy_lanes;
    uint32_t n_outside;  /* threads that run their subtasks, */
    uint64_t outside_ns; /* since this time */
    void *job_state;     /* of px_task_job_state (); NULL = none */
    void (*release_job_state) (void *state);
    void *call_state; /* of px_call_state (); NULL = none */
    void (*release_call_state) (void *state);
    pxi_nesting nesting; /* not under `lock`; last, away from the fields that all tasks read */
};

/* Take the oldest item of a list. NULL = the list is empty. */
static inline pxi_item *pxi_item_pop (pxi_items *items)
{
    pxi_item *item = items->first;
    if (!item)
        return NULL;
    items->first = item->next;
    if (!items->first)
        items->last = NULL;
    item->next = NULL;
    atomic_fetch_sub (&items->n, 1);
    return item;
}

static inline void pxi_item_append (pxi_items *items, pxi_item *item)
{
    item->next = NULL;
    if (items->last)
        items->last->next = item;
    else
        items->first = item;
    items->last = item;
    atomic_fetch_add (&items->n, 1);
}

/* Take an item from anywhere in a list. False = it is not in the list. */
static inline bool pxi_item_remove (pxi_items *items, pxi_item *item)
{
    pxi_item **link = &items->first, *before = NULL;
    for (; *link && *link != item; link = &before->next)
        before = *link;
    if (!*link)
        return false;
    *link = item->next;
    items->last = item->next ? items->last : before;
    item->next = NULL;
    atomic_fetch_sub (&items->n, 1);
    return true;
}

/* Return the typed task of a spawned subtask, or of a call in a branch. NULL = the item is neither. */
static inline const px_typed_task *pxi_item_typed (const pxi_item *item)
{
    return item->typed ? item->typed : item->branch ? item->branch->calls : NULL;
}

static inline bool pxi_item_memoizes (const pxi_item *item)
{
    return !item->typed && item->branch && item->branch->memoizes;
}

static inline pxi_pool_run *pxi_item_run (const pxi_item *item)
{
    return item->owner ? item->owner->fiber->run : item->run;
}

static inline const void *pxi_item_input (const pxi_item *item)
{
    return item->typed && item->typed->input_size <= ITEM_INPUT_INLINE ? item->inline_input
                                                                       : item->input;
}

static inline bool pxi_item_is_chunk (const pxi_item *item)
{
    return !item->typed && item->branch && item->branch->range;
}

/* Make `branches` and `trouble` of the task valid. Call it before reading or setting them. */
static inline void pxi_task_make_busy (px_task *task)
{
    pxi_item *item = task->item;
    if (item->busy & BUSY_SET)
        return;
    item->busy |= BUSY_SET;
    task->branches = NULL;
    task->trouble = NULL;
}

static inline pxi_place *pxi_item_place (const pxi_item *item)
{
    return PXI_LIST_ENTRY (item, pxi_place, item);
}

/* Return the item in a place that is in use, if `task` has spawned it; else NULL. */
static inline pxi_item *pxi_place_item_of (pxi_place *place, const px_task *task)
{
    const px_task *waiting = atomic_load_explicit (&place->waiting, memory_order_acquire);
    return (waiting ? waiting : place->item.owner) == task ? &place->item : NULL;
}

/* Return the newest subtask that the task has spawned and not synced; NULL = none. */
static inline pxi_item *pxi_task_spawned (const px_task *task)
{
    return pxi_place_item_of (atomic_load_explicit (&task->fiber->newest, memory_order_relaxed),
                              task);
}

/* Return the subtask that `task` spawned before this one and has not synced; NULL = none. */
static inline pxi_item *pxi_item_older (const pxi_item *item, const px_task *task)
{
    return pxi_place_item_of (pxi_item_place (item)->before, task);
}

#endif
