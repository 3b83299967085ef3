/* The port between an agent and one executor. An executor runs the tasks of one job (one module) on
 * a pool of threads: in the agent's process (exec/pool) or in a process of its own (agent/executor,
 * which speaks the same commands and notices over a socket to a pool there).
 *
 * Commands go down from the agent's loop thread, never block, and may arrive at any time. Notices
 * come up from any thread through `notify`. Only what has to cross is here: spawning, joining,
 * stealing and waiting inside a job are the pool's own and involve no agent. */
#ifndef PXI_EXEC_PORT_H
#define PXI_EXEC_PORT_H

#include <peerexec/file.h>
#include <peerexec/job.h>

#include <stdatomic.h>
#include <string.h>

#include "base/activity.h"
#include "base/best.h"
#include "base/bulletin.h"
#include "base/bytes.h"
#include "base/origin.h"
#include "base/prng.h"
#include "core/event.h"
#include "core/limits.h"
#include "module/load.h"

/* A task's outcome as it travels: value (code PX_OK) and, encoded by wire/chain, the failures and
 * the account of who did what below it. Either may be NULL: with PX_OK and no chain, nothing was done
 * but the task itself, where it ran. References belong to the holder. */
typedef struct pxi_outcome {
    uint32_t code; /* px_err */
    pxi_bytes *value;
    pxi_bytes *chain;
} pxi_outcome;

/* The branch point whose number limits the remote subtasks of all loops of a job together. Under such a limit, a remote
 * subtask gets one slot, and its own loops stay on its host. PXI_NUMBER_MAX is no limit, but has the job report this
 * point if its loops are nested. */
#define PXI_ALL_LOOPS "all-loops"

/* Return the id by which the core knows the branch point of this name; 0 for an empty name. */
static inline uint64_t pxi_point_id (const char *name)
{
    return strcmp (name, PXI_ALL_LOOPS) == 0 ? PXI_ALL_POINTS : pxi_mix_text (0, name);
}

/* Return what stands for large broadcast data (exec/broadcast.h) as a shared input; NULL = out of memory. */
pxi_bytes *pxi_broadcast_reference (const px_file *file);
/* Return the file that a shared input refers to; NULL = it is the data itself, or NULL. */
const px_file *pxi_broadcast_file (const pxi_bytes *shared);

/* ---- commands -------------------------------------------------------------------------------- */

typedef enum pxi_command_kind {
    PXI_CMD_RUN,  /* start a run: PXI_NOTE_FINISHED exactly once for it */
    PXI_CMD_STOP, /* cancel a run and everything below it here; run 0: wake all waiting tasks */
    PXI_CMD_TAKE, /* hand over subtasks: PXI_NOTE_TAKEN exactly once for it */
    /* a subtask was not done elsewhere, or nobody has the result that it asks for */
    PXI_CMD_GIVE_BACK,
    PXI_CMD_RANGE,    /* who may have chunks of a task's ranges */
    PXI_CMD_CAP,      /* whether more subtasks of a branch may leave */
    PXI_CMD_COMPLETE, /* the outcome of a subtask that had left, or asked for it */
    PXI_CMD_SLOTS,    /* how many threads may execute tasks at once */
    PXI_CMD_TELL,     /* something for the root that its application talks with */
    PXI_CMD_FILE,     /* the answer to a PXI_NOTE_FILE */
    PXI_CMD_CLOSE,    /* last command: stop everything, then PXI_NOTE_CLOSED */
    PXI_CMD_READ,     /* the answer to a PXI_NOTE_READ */
    PXI_CMD_ANSWER,   /* the answer to a PXI_NOTE_ASK */
    PXI_CMD_CHECK, /* a worker's question, in `answer`: PXI_NOTE_CHECKED, unless the pool has closed */
} pxi_command_kind;

/* The resources that the core has reserved for a run; all 0 = one slot. */
typedef struct pxi_grant {
    uint32_t cpus, memory_mib;
    uint64_t gpus; /* a bit for each */
} pxi_grant;

typedef struct pxi_cmd_run {
    uint64_t run;
    uint32_t task;
    uint32_t attempt; /* its number, for error chains */
    bool more;        /* another RUN follows at once */
    bool elsewhere;   /* its subtasks run at other peers only, except those that may not leave */
    bool once;        /* no other run of its task has begun, nor will one: see px_branch_options */
    bool is_asked;    /* its result is shared, or one that needs it */
    bool keeps;       /* tell results of its own subtasks (PXI_NOTE_KEEP) */
    bool talks;       /* its application talks with it: TELL and TOLD */
    bool repeats;     /* with `keeps`: ask for them before they run (PXI_NOTE_RECALL) */
    bool stays;       /* its result does: see pxi_note_finished */
    uint32_t n_data;  /* names of data, with which `input` begins */
    pxi_bytes *input;
    pxi_bytes *shared;  /* NULL = its branch has none */
    uint64_t shared_id; /* names the shared bytes while they are known, so that they pass once */
    pxi_trail trail;    /* as in its attempt */
    pxi_bytes *orphans; /* the keys of pxi_action.orphans; NULL = none */
    pxi_grant granted;
} pxi_cmd_run;

/* All but token and count describe the taker, as in PXI_DO_TAKE. All 0 = a slot of some peer. */
typedef struct pxi_cmd_take {
    uint64_t token;
    uint32_t count; /* subtasks at most */
    uint32_t task;  /* a device takes chunks of this task only */
    pxi_who who;
    uint64_t fixed_ns, item_cost, wave, queue_ns, memory_bytes;
} pxi_cmd_take;

/* The subtask may be taken again: by its branch's joiner, by any thread of the pool, or by a later TAKE, in each case
 * before younger ones. A chunk goes back to its range and is cut anew. */
typedef struct pxi_cmd_give_back {
    uint64_t subtask;
    uint32_t attempts, crashes;
    pxi_bytes *why; /* a chain of failures that the run's outcome will include; NULL = none */
    /* why the result that it has asked for is to be computed; 0 = it has not asked */
    px_answer answer;
} pxi_cmd_give_back;

/* As PXI_DO_RANGE. If config.devices is set, slots take no chunks of a range that devices could do until this has
 * come. After a trial `use` is NO, until the next RANGE. */
typedef struct pxi_cmd_range {
    uint32_t task;
    pxi_rank_use use;
    uint64_t failed; /* a launch that no device can run, in place of `use`; 0 = none */
    pxi_bytes *why;  /* with it, a chain with the reason for a ban of its kernel; NULL = none */
} pxi_cmd_range;

typedef struct pxi_cmd_cap {
    uint64_t branch;
    bool capped;    /* TAKE skips the branch */
    int32_t number; /* the branch number in force; 0 = not told */
} pxi_cmd_cap;

/* An unknown subtask (its branch is closed) is dropped. */
typedef struct pxi_cmd_complete {
    uint64_t subtask;
    uint32_t attempts;
    pxi_outcome outcome;
    /* The peer that computed it, and how long that took, for an outcome without a chain. */
    pxi_who who;
    uint64_t run_ns;
    char peer_name[PXI_NAME_SIZE];
    bool known;       /* the result was there already: nobody is to be named for it */
    px_answer answer; /* and where; 0 = not known */
} pxi_cmd_complete;

typedef struct pxi_cmd_tell {
    uint64_t run;
    pxi_bytes *bytes; /* NULL = none */
    uint64_t n_heard; /* bytes that the application has heard since the last TELL */
    bool ended;       /* no more bytes come */
} pxi_cmd_tell;

typedef struct pxi_cmd_file {
    uint64_t token;
    uint32_t err;    /* px_err */
    int fd;          /* FETCH: the file, open for reading; 0 = none */
    pxi_bytes *text; /* with its NUL: where the file is, or why there is none; NULL = not known */
} pxi_cmd_file;

typedef struct pxi_cmd_read {
    uint64_t token;
    uint32_t err;     /* px_err */
    bool waits;       /* the bytes are computed again, and a further answer follows */
    pxi_bytes *bytes; /* NULL = none */
} pxi_cmd_read;

typedef struct pxi_cmd_answer {
    uint64_t token;
    uint32_t err;     /* px_err */
    pxi_bytes *bytes; /* aligned; NULL with an error */
} pxi_cmd_answer;

/* Moved to the executor on submit: it then owns all references in the command. */
typedef struct pxi_command {
    pxi_command_kind kind;
    union {
        pxi_cmd_run run;
        struct {
            uint64_t run;
            bool returns; /* only if no thread has taken it up: it then ends as RETURNED */
        } stop;
        pxi_cmd_take take;
        pxi_cmd_give_back give_back;
        pxi_cmd_range range;
        pxi_cmd_cap cap;
        pxi_cmd_complete complete;
        struct {
            uint32_t count;     /* 0 = none */
            uint64_t extra_for; /* the only run that may start, without its subtasks; 0 = any */
        } slots;
        pxi_cmd_tell tell;
        pxi_cmd_file file;
        pxi_cmd_read read;
        pxi_cmd_answer answer;
    };
} pxi_command;

/* Make a command: PXI_COMMAND (STOP, stop, .run = id). */
#define PXI_COMMAND(name, member, ...)                                                             \
    ((pxi_command){.kind = PXI_CMD_##name, .member = {__VA_ARGS__}})

/* Release what the command still refers to. */
void pxi_command_release (pxi_command *command);

/* ---- notices --------------------------------------------------------------------------------- */

typedef enum pxi_notice_kind {
    PXI_NOTE_SURPLUS,       /* subtasks wait, or none does any more */
    PXI_NOTE_TAKEN,         /* the answer to a TAKE */
    PXI_NOTE_ACTIVE,        /* how many threads execute */
    PXI_NOTE_FINISHED,      /* a run has ended */
    PXI_NOTE_BRANCH_CLOSED, /* a branch that has left is over, or one such subtask */
    PXI_NOTE_PROGRESS,      /* how far a run is; at most every 100 ms */
    PXI_NOTE_DURATION,      /* how long one subtask or chunk took; at most 100 a second */
    PXI_NOTE_DEVICE_WRONG,  /* a chunk that a device did differs from C's */
    PXI_NOTE_CLOSED,        /* nothing follows */
    PXI_NOTE_DIED,          /* only of processes: no FINISHED follows for its runs */
    PXI_NOTE_BETTER,        /* a task has found a best value, or posted a bulletin */
    PXI_NOTE_REQUEST,       /* a subtask waits until it is known whether others have its result */
    PXI_NOTE_SETTLED,       /* a subtask that has asked so is over */
    PXI_NOTE_KEEP,          /* a subtask of a root has a result that other runs of the root need */
    /* a subtask waits until it is known whether an earlier run of the root has its result */
    PXI_NOTE_RECALL,
    PXI_NOTE_TOLD,    /* a root tells its application something, or has heard something */
    PXI_NOTE_FILE,    /* a task waits for a large file */
    PXI_NOTE_READ,    /* a task waits for the bytes of a data */
    PXI_NOTE_ASK,     /* a task waits for an answer of its application */
    PXI_NOTE_CHECKED, /* the answer to a PXI_CMD_CHECK, in `ask`; without bytes, there is none */
} pxi_notice_kind;

/* Sent when the count becomes non-zero, not for every change; ACTIVE tells that none is left. If a range is for
 * devices, it is also sent when a range begins or ends, a chunk comes back, the trial of a slot is over, or a device
 * that was refused could now have some. */
typedef struct pxi_note_surplus {
    /* subtasks in the deques, and chunks that could be cut now, without those for free slots here */
    uint32_t count;
    uint32_t task; /* this and the rest: as in PXI_EV_SURPLUS */
    uint64_t n_items, launch;
    uint32_t range_flags;
} pxi_note_surplus;

/* If fewer came than were asked for, this counts as SURPLUS 0 told, except for a device. */
typedef struct pxi_note_taken {
    uint64_t token;     /* 0 = nobody has asked: one subtask with data, resources or an orphan */
    uint32_t n;         /* subtasks handed over; may be 0 */
    uint32_t n_waiting; /* about how many still wait; after too few, only for other peers */
    pxi_taken *items;   /* job and module of each attempt are filled by the receiver */
    pxi_bytes **inputs; /* items[i].attempt.blob is the place of its input here */
    /* The shared input, with the first item of its branch. attempt.shared.size_bytes of each item says whether the
     * branch has one; the receiver makes the name. */
    pxi_bytes **shared;
} pxi_note_taken;

/* Sent when `executing` or `wanted` changed, coalesced. */
typedef struct pxi_note_active {
    uint32_t executing; /* threads */
    uint32_t wanted;    /* more that could */
    uint64_t runs;      /* taken up so far */
    bool none_waits;    /* this counts as SURPLUS 0 told */
} pxi_note_active;

typedef struct pxi_note_finished {
    uint64_t run, run_ns;
    pxi_result result;
    pxi_outcome outcome;
    bool bound;         /* as in pxi_chain */
    bool is_discounted; /* by px_task_discount () */
    uint64_t sum;       /* checksum of a resident result; 0 = none */
    int fd; /* file without a name that has such a result, in place of the value; 0 = none */
} pxi_note_finished;

typedef struct pxi_note_progress {
    uint64_t run;
    uint64_t n_done, n_known; /* subtasks below it */
    uint64_t n_here;          /* of n_done, those that ran in this executor */
    uint64_t run_ns;          /* its slot time so far */
} pxi_note_progress;

typedef struct pxi_note_duration {
    uint32_t task;
    bool nests; /* it has subtasks of its own. Also sent when the task first opens a branch */
    uint64_t run_ns;
    uint64_t input_bytes, result_bytes;
    uint64_t n_items; /* of a chunk; 0 = a subtask */
    pxi_cost_declared declared;
} pxi_note_duration;

typedef struct pxi_note_device_wrong {
    pxi_who who;
    uint32_t task;
} pxi_note_device_wrong;

enum { PXI_NOTE_TEXT_SIZE = 160 };

typedef struct pxi_note_died {
    uint64_t run;                  /* of the culprit; 0 = not known */
    uint32_t task;                 /* the culprit */
    bool has_bad_pointer;          /* SIGSEGV has ended the process, but no stack has overflowed */
    char text[PXI_NOTE_TEXT_SIZE]; /* for people: "signal 11 in task uts.count of module uts" */
} pxi_note_died;

/* The subtask counts as handed over until GIVE_BACK says that it has to be computed, or COMPLETE brings its result. */
typedef struct pxi_note_request {
    uint64_t subtask;
    uint32_t task;
    /* digest of the task's own version; 0 = none, so the program's file matters */
    uint64_t version;
    uint64_t shared;       /* digest of the shared input */
    pxi_request_name name; /* digest of task, version, input and shared input */
    /* nearest subtask above it that computes a request; 0 = none here, so that of `run` counts */
    uint64_t parent;
    uint64_t run;
    bool again; /* the subtask has asked before, and is now needed by this parent, too */
    char step[PXI_REQUEST_STEP_SIZE]; /* names the request for people */
} pxi_note_request;

/* Sent for each REQUEST, except if COMPLETE has answered it. */
typedef struct pxi_note_settled {
    uint64_t subtask;
    pxi_result result; /* LOST = it was cancelled */
    uint64_t run_ns;   /* since it was given back */
    pxi_bytes *value;  /* with OK; NULL = empty */
    bool bound;        /* with FAILED: it has a result, which is for its job only */
} pxi_note_settled;

/* After a RECALL, the subtask counts as handed over until GIVE_BACK or COMPLETE answers. */
typedef struct pxi_note_kept {
    pxi_request_name name; /* the same in each run of the root */
    uint64_t subtask;      /* RECALL */
    uint64_t run_ns;       /* this and value: KEEP */
    pxi_bytes *value;      /* NULL = empty */
} pxi_note_kept;

typedef struct pxi_note_told {
    /* 0 = the bytes are a pxi_task_report of the run `n_heard`, or, if that is 0 too, the job has left state in this
     * process. */
    uint64_t run;
    pxi_bytes *bytes; /* NULL = none */
    uint64_t n_heard; /* bytes that the task has heard since the last TOLD */
} pxi_note_told;

typedef enum pxi_file_word {
    PXI_FILE_FETCH = 1, /* get it from the peer that offers it */
    PXI_FILE_DELIVER,   /* have the peer of the job's root get it */
    PXI_FILE_FORGET,    /* the task does not wait any longer */
    /* The digest begins with the id and the checksum of a px_data. */
    PXI_FILE_PUBLISH,
    PXI_FILE_UNPUBLISH, /* no answer follows */
    /* Only with pxi_executor_config.has_broadcasts: offer the file for the branch `token`. No answer follows. */
    PXI_FILE_BROADCAST,
} pxi_file_word;

typedef struct pxi_note_file {
    uint64_t token; /* names the question */
    pxi_file_word word;
    int fd; /* DELIVER, PUBLISH, BROADCAST: the file, open for reading; 0 = none */
    px_file file;
} pxi_note_file;

/* Questions in place of an advice. */
typedef enum pxi_device_question {
    PXI_ASK_DEVICE_HOSTS =
        0x100,           /* the peers whose devices could run steps: an array of pxi_device_host */
    PXI_ASK_DEVICE_LACK, /* why the job has no device: a text with its NUL */
} pxi_device_question;
enum { PXI_DEVICE_HOSTS_MAX = 64 };

typedef struct pxi_note_read {
    uint64_t run;
    uint64_t token;  /* names the question; an id as those of subtasks */
    bool forget;     /* the task does not wait any longer */
    bool is_stored;  /* the task writes the bytes to a file, so the agent need not keep them */
    uint32_t advice; /* a pxi_data_advice in place of a question; 0 = none */
    px_data data;
} pxi_note_read;

/* No peer takes larger results, and so none takes larger questions. */
#define PXI_QUESTION_SIZE_MAX ((uint64_t)UINT32_MAX)

/* Begins a question that is for the pool of the job's root, and not for its application (exec/purity/state.h). */
#define PXI_CHECK_MARK UINT64_C (0xf26b636568637870)

typedef struct pxi_note_ask {
    uint64_t token;   /* names the question; an id as those of subtasks */
    pxi_bytes *bytes; /* NULL = the task does not wait any longer */
    uint64_t heir;    /* the peer to ask in place of the submitter; 0 = none */
    bool is_shared;   /* as in px_task_ask_shared () */
} pxi_note_ask;

#define PXI_NOTE_MINE UINT64_MAX

/* Moved to the receiver: it releases what the notice refers to. */
typedef struct pxi_notice {
    pxi_notice_kind kind;
    /* longest delay until it is read; PXI_NOTE_MINE = the sender runs the loop next */
    uint64_t wait_ns;
    union {
        pxi_note_surplus surplus;
        pxi_note_taken taken;
        pxi_note_active active;
        pxi_note_finished finished;
        struct {
            uint64_t branch; /* joined, cancelled or closed */
        } branch_closed;
        pxi_note_progress progress;
        pxi_note_duration duration;
        pxi_note_device_wrong device_wrong;
        pxi_note_died died;
        pxi_note_request request;
        pxi_note_settled settled;
        pxi_note_kept kept;
        pxi_note_told told;
        pxi_note_file file;
        pxi_note_read read;
        pxi_note_ask ask;
    };
} pxi_notice;

/* Make a notice, as PXI_COMMAND () makes a command. */
#define PXI_NOTICE(name, member, ...)                                                              \
    ((pxi_notice){.kind = PXI_NOTE_##name, .member = {__VA_ARGS__}})

/* Release what the notice still refers to, and free its arrays. */
void pxi_notice_release (pxi_notice *notice);

/* ---- executors ------------------------------------------------------------------------------- */

/* May be called from any thread, also with the pool's locks held: must only enqueue and wake. */
typedef void pxi_notify_fn (void *context, pxi_notice *notice);

typedef struct pxi_executor pxi_executor;

typedef struct pxi_executor_ops {
    /* Takes what the command references. Never blocks, never fails: what cannot be done ends in a
     * notice (FINISHED with PX_ENOMEM, ...). */
    void (*submit) (pxi_executor *executor, pxi_command *command);
    /* After PXI_NOTE_CLOSED or PXI_NOTE_DIED only. */
    void (*destroy) (pxi_executor **executor_p);
    /* Have threads report progress after their present task if they have not done so for long, since tasks may have
     * become longer. To be called now and then, by one thread. Return whether any thread executes. NULL = not
     * needed. */
    bool (*hurry) (pxi_executor *executor);
} pxi_executor_ops;

struct pxi_executor { /* first member of every implementation */
    const pxi_executor_ops *ops;
};

/* The event loop that receives the notices of a pool. The pool's threads may run it (agent/event_loop.h), without
 * holding a lock. */
typedef struct pxi_receiver {
    void (*help) (void *context); /* handle the notices that the caller has sent */
    void (*look) (void *context); /* handle network messages that have arrived */
    /* Wait for messages and handle them, until *called or until_ns. False = another thread does so. */
    bool (*watch) (void *context, const atomic_bool *called, uint64_t until_ns);
    void (*call) (void *context); /* wake the thread in watch (), after setting *called */
    void *context;
} pxi_receiver;

/* For people whose inputs and results are too large. */
#define PXI_OVER_LIMIT " of %zu bytes is over this peer's limit of %zu bytes (%.4g MiB): "
#define PXI_INPUT_RAISED "raise the limit with --input-mib, --px-input-mib or input_size_max"
#define PXI_RESULT_RAISED "raise the limit with --result-mib, --px-result-mib or result_size_max"

enum { PXI_HANDBACK_ALL = UINT32_MAX };

/* Tells a peer that its executor process may die because a task lacks something of the submitter. */
typedef struct pxi_handback {
    uint32_t is_set;
    uint32_t task; /* whose runs are not to blame, or PXI_HANDBACK_ALL */
    char why[PX_WHY_SIZE];
} pxi_handback;

/* The settings of an executor, from its peer and its job. `peer_name`, `points` and `numbers` are copied. */
typedef struct pxi_executor_config {
    const char *peer_name;
    uint64_t peer_id;
    const pxi_module *module; /* outlives the executor */
    uint64_t id_base;         /* subtask and branch ids handed out are id_base + 1, + 2, ... */
    uint32_t slots;           /* threads at most; PXI_CMD_SLOTS says how many may execute */
    size_t stack_size, input_size_max, result_size_max;
    /* bytes of shared results that a job keeps for later requests; 0 = none */
    uint64_t results_size;
    int32_t branch_number;     /* default */
    const char *const *points; /* branch points with a number of their own */
    const int32_t *numbers;
    uint32_t n_points;
    /* a digest of the variables that travel with the job; 0 = there are none */
    uint64_t values_key;
    bool fixed_numbers;  /* they do not adapt */
    bool default_rises;  /* nobody has set branch_number: where it is too small it may rise */
    bool nests_loops;    /* the submitter has called px_nest_loops () */
    bool devices;        /* this peer has some, or looks for them */
    bool has_broadcasts; /* broadcast data may exceed input_size_max, which is the default */
    pxi_bests *bests;    /* what tasks have found; NULL = the pool has a table of its own */
    pxi_board *board;    /* with the job's bulletin; NULL = the pool has one of its own */
    /* time so far in which tasks were suspended, which their limits do not count; NULL = none */
    const _Atomic uint64_t *suspended_ns;
    pxi_activity *activity;   /* what its threads tell of their work; NULL = nothing */
    uint32_t n_lanes;         /* in `activity`: the threads that have one */
    const pxi_origin *origin; /* of the process that runs the pool; NULL = not known */
    /* For exec/purity/purity.h. */
    bool is_submitter;      /* its process is the one that workers compare themselves with */
    bool is_left;           /* the submitter may leave before the job ends */
    bool has_processes;     /* each slot is a process of its own */
    uint64_t variables_key; /* of the root task at the submitter, for a standby; 0 = none */
    const void *record;     /* of the submitter, if record_size > 0; read while the pool opens */
    size_t record_size;
    const char *temporary;  /* directory of the job's temporary files; NULL = none */
    pxi_handback *handback; /* NULL = the process is no executor */
    pxi_notify_fn *notify;
    void *notify_context;
    pxi_receiver receiver; /* all NULL = the threads of the pool do not run the loop */
    /* Called on each thread of the pool before its first task and after its last; may be NULL. The
       executor process gives each thread its alternate signal stack there: a stack overflow can be
       told only from another stack. */
    void (*thread_begin) (void *context);
    void (*thread_end) (void *context);
    void *thread_context;
} pxi_executor_config;

/* Allow jobs to set the locale and the time zone of this process, because it only runs their tasks. */
void pxi_purity_own_process (void);
/* Return whether a root task has left this process with other variables or settings than a new one has. */
bool pxi_purity_has_spent_process (void);
/* As px_executor_offer_files (). */
void pxi_purity_offer_files (const char *directory);

enum { PXI_RECORD_VERSION = 1, PXI_RECORD_SIZE_MAX = 5280 };
/* Return a number for a path, which may be relative to `directory`. No I/O. */
uint64_t pxi_record_key_of_path (const char *directory, const char *path);
/* Write the record of this process (exec/purity/record.h), with such numbers for its shipped files. Return its size. */
size_t pxi_record_write (const uint64_t *shipped, size_t n_shipped, char to[PXI_RECORD_SIZE_MAX]);

/* The in-process executor. */
int pxi_pool_new (const pxi_executor_config *config, pxi_executor **executor); /* px_err */
/* Return how many of its subtasks wait for a slot now. Notices say only that some do. */
uint32_t pxi_pool_count_surplus (pxi_executor *executor);

/* Send `signal` to each thread that has been within one task for `limit_ns`: the task has neither ended nor waited,
 * nor has a subtask that it called. To be called regularly, by one thread, from the pool's beginning to its end. */
void pxi_pool_signal_overdue (pxi_executor *pool, uint64_t limit_ns, int signal);

/* Get the run and the index of the task that the calling thread executes now. False: no task.
 * Async-signal-safe: the crash handler of an executor process names the task that crashed with it. */
bool pxi_pool_current (uint64_t *run, uint32_t *task);
/* A number that no other execution of a task has while this one lasts, also if it goes on in another thread. 0 = no
 * task. */
uint64_t pxi_pool_current_id (void);
/* As px_executor_item (). */
uint64_t pxi_pool_current_item (void);
/* Return pxi_executor_config.nests_loops of the calling thread's pool, and false in other threads. */
bool pxi_pool_nests_loops (void);

/* The threads that a task may use: its CPUs, or else its slot and those that are idle. */
typedef struct pxi_task_threads {
    struct pxi_pool *pool; /* NULL = there is no task */
    uint32_t cpus, slots;  /* of the task, or 0, and of the pool */
    size_t stack_size;
} pxi_task_threads;

/* Return those of the calling task. */
pxi_task_threads pxi_pool_task_threads (void);
/* Any thread, while a task of the pool runs. */
uint32_t pxi_pool_idle_slots (struct pxi_pool *pool);

#endif
