/* Events: all that a driver (agent or sim) tells the core. Each comes with `now_ns`, monotonic. */
#ifndef PXI_CORE_EVENT_H
#define PXI_CORE_EVENT_H

#include "core/entry.h"
#include "core/message.h"

/* Flags of a range. */
enum {
    PXI_RANGE_LAUNCH = 1,       /* it is the launch of a kernel (peerexec/kernel.h) */
    PXI_RANGE_NEEDS_DEVICE = 2, /* no slot can compute it */
    PXI_RANGE_LOCAL = 4,        /* its branch number is 0 */
};
/* The verify_ppm of a chunk of a launch that its device has to check. */
enum { PXI_CHUNK_VERIFIED = 1000000 };

#define PXI_ALL_POINTS UINT64_MAX /* see PXI_EV_NUMBER */

typedef enum pxi_event_kind {
    PXI_EV_TICK, /* a deadline of pxi_core_wake_ns () is due (harmless when none is) */
    /* message arrived: message (already checked by the codec; the bytes of a SHARED have the digest that it names) */
    PXI_EV_MESSAGE,
    PXI_EV_UNREACHABLE, /* the transport could not send to peer: a hint, not a verdict */
    /* bytes of a large message from peer (token: its incarnation) are arriving; now and then. `progress` bytes have
     * come in run_ns, and left_bytes have not; all 0 = not known */
    PXI_EV_ARRIVING,
    /* nobody takes connections at address: a peer may speak to us by another way. flag: its host says so, as it does if
     * the peer's process has ended */
    PXI_EV_UNREACHED,
    /* join the peer at address, if it has this anchor; 0 = any. flag: no longer, if nobody has answered yet */
    PXI_EV_JOIN,
    /* anchor: of this peer from now on. flag: it leaves its cluster first, which pxi_core_may_move () has allowed */
    PXI_EV_ANCHOR,
    /* removals: the removed hosts; NULL = none. The driver keeps the list unchanged until the next such event */
    PXI_EV_REMOVALS,
    /* flag: the owner of the host says "not now" (switch file, load). count: a pxi_host_wish */
    PXI_EV_HOST_BUSY,
    /* leave: refuse new work, say LEAVE, finish; PXI_DO_DRAINED when done. flag: do not finish, hand everything back
     * now */
    PXI_EV_DRAIN,
    /* module (digest key) can be run here now. flag: it cannot, an executor did not start; err says why, 0 =
     * PX_ESYSTEM; run_ns is the pause before the next trial, 0 = a short one */
    PXI_EV_MODULE,
    /* module: its file is no longer here. It is brought again when somebody asks for it */
    PXI_EV_MODULE_GONE,
    /* answer to a BRING, which was not sent: another peer of this host is getting the file of module, and has
     * `progress` bytes of it */
    PXI_EV_PROGRAM_NEAR,
    PXI_EV_PROGRAM_BAD, /* module: its parts were put together, and are another file */
    /* module names a file that `peer` has offered: get it as a program is got, by PXI_DO_PROGRAM. flag: it is no longer
     * wanted. left_bytes: its size, if other peers may want it, too */
    PXI_EV_FILE,

    /* The executor's side. A job "opens" at a peer with its first attempt or root there. */
    /* a root task: attempt.job, module, task, blob, size. job.origin is this peer. count: other peers that are to have
     * its program, even if no subtask waits for them. need: of the job. copies: other peers that are to go on with the
     * job if this one is lost. flag: the job has a start time, see PXI_EV_START */
    PXI_EV_SUBMIT,
    /* job, count: subtasks waiting in its deques; 0 = none left. task, n_items: of the oldest range that a device could
     * take chunks of, the indices not cut yet. range_flags: of that range. token: its id, if it is a launch */
    PXI_EV_SURPLUS,
    /* answer to PXI_DO_TAKE: token, taken, count of those that still wait. Fewer than asked for counts as SURPLUS 0:
     * the next one that becomes takeable is told by SURPLUS again. flag: the others are kept for other peers, so
     * this one gets nothing of the job until its next SURPLUS */
    PXI_EV_TAKEN,
    /* job, count threads executing, runs: how many PXI_DO_RUN threads have taken up so far, wanted: threads more it
     * could use now; flag: nothing waits any more */
    PXI_EV_ACTIVE,
    /* a run (run id) ended: result, run_ns, size, blob; where it surely crashed its process itself, the digest of its
     * input, and the task in it that did so */
    PXI_EV_FINISHED,
    PXI_EV_BRANCH_CLOSED, /* branch, or only subtask: it is joined or no longer wanted */
    PXI_EV_PROGRESS,      /* run, progress: subtasks done below it; run_ns: its slot time so far */
    PXI_EV_JOB_CANCEL,    /* job: cancel the root here and all below */
    PXI_EV_FLUSH,         /* nothing more is at hand: results that were gathered go out */
    /* module, task, run_ns: sample of a subtask that ran in place (history), with size_bytes (of its input),
     * result_bytes, declared; flag: it had subtasks of its own. n_items: it was a chunk of so many indices, in C, on a
     * slot */
    PXI_EV_DURATION,

    /* Devices of this peer. */
    /* devices, n_devices: all there are, anew: found, quarantined, back. flag: the search for them is under way */
    PXI_EV_DEVICES,
    PXI_EV_DEVICE_WRONG, /* peer, device, module, task: what it computed differs from what C does */

    /* Subtasks whose results are shared. They wait without a slot until each has got its PXI_DO_ANSWER. */
    PXI_EV_REQUESTS, /* job, requests, n_requests: what they ask for */
    /* requests (one), blob, size_bytes, run_ns: a result that was kept from an earlier run. flag: it replaces what is
     * known, which is only forgotten if blob is 0 */
    PXI_EV_RECALLED,
    PXI_EV_REPLACED, /* replaced, n_requests: a job has computed these requests again */
    /* subtask (asked for before): it has its outcome, result. OK: blob, size_bytes and run_ns of the result, if this
     * peer has computed it. LOST: the subtask is no longer wanted */
    PXI_EV_SETTLED,

    /* answer to PXI_DO_COMPARE: job, comparison; blob: what differs, in the driver's words; 0 = nothing */
    PXI_EV_COMPARED,

    /* Jobs with copies. The driver names the subtasks of a root: equal names in each run of it, and in no other job. */
    /* job, requests (one), blob, size_bytes, run_ns: the result of a subtask of the root */
    PXI_EV_KEEP,
    /* job, requests, n_requests: subtasks of a root that is repeated (see PXI_DO_RUN). Each gets its PXI_DO_ANSWER in
     * this step, and no PXI_EV_SETTLED follows */
    PXI_EV_RECALL,
    /* job: the driver wants to hear the outcome of this job, wherever it runs. peer: says that it holds it; 0 = none */
    PXI_EV_OUTCOME,
    /* run, of a root whose job has a start time. flag: it waits for that time, and takes no slot; else it begins now */
    PXI_EV_START,

    /* entry: something that PXI_DO_RECORD has named in an earlier life of this peer. All of them come in that order,
     * before the first PXI_EV_JOIN. Their blobs are the core's */
    PXI_EV_RESTORE,

    /* job: one of its best values (px_best ()), or its bulletin, is newer than what this peer has told */
    PXI_EV_BETTER,

    /* count: slots of this peer whose processors other peers of its host use now. peer: one of these that yields its
     * processors in turn, and is asked last; 0 = no further one. beside: their resources; NULL = unchanged */
    PXI_EV_NEIGHBOURS,

    PXI_EV_REACHED, /* address: a peer takes connections there after all */
    PXI_EV_MOVED,   /* address: others reach this peer there from now on */
    /* peer (0 = not known), address: a member that speaks version `count` of the protocol has just refused this one */
    PXI_EV_MISMATCH,

    /* job, taken (one), data (what it names): a subtask that makes or names data, or states resources. Its executor
     * never runs it by itself, and hands it over again after a PXI_DO_GIVE_BACK. Or one that `adopts`, which is an
     * ordinary one after that */
    PXI_EV_HANDED,
    /* job, run, token, data: a task below that run wants these bytes. Answered by PXI_DO_READ. flag: no longer.
     * is_stored: the task keeps them itself */
    PXI_EV_READ,
    PXI_EV_UNSPILLED, /* blob: a large outcome that no disk has taken, and that stays in memory */
    /* token (of the publisher), data, blob: serve these bytes, if pxi_core_may_publish (). blob 0: no longer; with data
     * NULL, none of this publisher's */
    PXI_EV_PUBLISH,
    /* job, token (pxi_taken.point), count > 0: the branch number of that point at this peer from now on, in place of
     * the one that the job has set. Branches whose number was 0 are not affected. With PXI_ALL_POINTS, it is the limit
     * on all branches of the job together if its root runs here. Any other peer gives each run a single slot */
    PXI_EV_NUMBER,
    PXI_EV_ADVICE, /* job, data, count: a pxi_data_advice of the task that owns this result */
    /* in answer to PXI_DO_RECUR. entry: the root of the next occurrence, whose blob is the core's; NULL = the series of
     * `job` was cancelled */
    PXI_EV_RECUR,
    /* job, peer. flag: that worker is fetching data from the application, without which none of the job's attempts
     * there can begin; else it has all of it */
    PXI_EV_FETCHING,

    /* Pieces that peers fetch from each other (core/data/relay.h). */
    PXI_EV_PIECE_WANTED, /* piece, peer: the driver has a shared question for that peer. Answered by PXI_DO_PIECE */
    /* piece, blob, size_bytes: its source has replied, if pxi_core_wants_piece (). blob 0: without the bytes */
    PXI_EV_PIECE_CAME,
    /* piece, size_bytes, digest (its checksum): this peer has sent it, if pxi_core_lacks_checksum () */
    PXI_EV_PIECE_SENT,
} pxi_event_kind;

/* The fate of running tasks on a host that is busy. */
typedef enum pxi_host_wish {
    PXI_HOST_FINISHES,
    PXI_HOST_SUSPENDS,
    PXI_HOST_HANDS_BACK, /* and suspends those that cannot run again */
} pxi_host_wish;

typedef enum pxi_data_advice {
    PXI_ADVICE_RELEASE = 1, /* its name was overwritten: its bytes may go */
    PXI_ADVICE_REPLICATE,
} pxi_data_advice;

/* Costs that a task declares for one of its inputs; 0 = none. */
typedef struct pxi_cost_declared {
    uint64_t work;         /* ns on an average host, or any unit in proportion to it */
    uint64_t result_bytes; /* plus one: a result of no bytes can be declared */
} pxi_cost_declared;

/* A device or the slots of a peer, which take chunks of a range. */
typedef struct pxi_who {
    uint64_t peer;
    uint32_t device; /* 0 = a slot, in C */
} pxi_who;

/* How a device, or the slots, take part in a range. */
typedef enum pxi_rank_use {
    PXI_RANK_NO,
    PXI_RANK_TRIAL, /* one chunk of it, alone on its processor, then choose again */
    PXI_RANK_YES,
} pxi_rank_use;

/* One device of this peer. Its index in pxi_attempt is its place here, from 1. */
typedef struct pxi_device_look {
    bool usable;        /* not in quarantine, not gone */
    uint32_t slots;     /* chunks that it takes at once: one computes, the next is on its way */
    uint32_t processor; /* as in pxi_rank_choice: 0 = the one that the peer's slots are on */
    uint32_t class;     /* pxi_device_class */
    uint64_t memory_bytes;
    uint32_t units; /* compute units, if it computes in waves as a GPU does; otherwise 0 */
} pxi_device_look;

/* A peer whose devices could run the steps of a job. */
typedef struct pxi_device_host {
    uint64_t peer, rtt_ns;
} pxi_device_host;

/* One subtask handed over by an executor. */
typedef struct pxi_taken {
    uint64_t subtask; /* chosen by the driver, unique for this incarnation; kept over GIVE_BACK */
    uint64_t branch;  /* unique for this incarnation; lives until PXI_EV_BRANCH_CLOSED */
    uint64_t point;  /* of the branch: its number adapts with those of the same one; 0 = it stays */
    uint32_t number; /* branch number that was set; 0 is never handed over */
    uint32_t most;   /* that it may become; less than number = number */
    uint32_t n_subtasks; /* added to the branch so far */
    uint32_t n_done;     /* of these with an outcome */
    uint32_t attempts;   /* as in the PXI_DO_GIVE_BACK that returned it; 0 at first */
    uint32_t crashes;
    /* of a chunk: until its result, as whoever cut it estimates; 0 = not known */
    uint64_t expect_ns;
    pxi_cost_declared declared; /* what its task says of this input */
    uint64_t limit_ns;          /* and how long it may run; 0 = any time */
    uint64_t run;               /* run that it is below */
    bool adopts;                /* its name has the key of an orphan of that run */
    uint64_t parent; /* for the driver, which sets attempt.parent: as in pxi_note_request */
    /* job, module, task, size, blob filled; key.subtask = subtask. shared, and a shared_blob of its own, where its
     * branch has a shared input */
    pxi_attempt attempt;
} pxi_taken;

/* A subtask that waits for the answer to its request. */
typedef struct pxi_asked {
    uint64_t subtask; /* as in pxi_taken */
    uint32_t task;    /* index in the module */
    pxi_request_name name;
    pxi_request_name parent; /* nearest request above it, which needs it; all 0 = none */
    bool again;              /* the subtask has asked before, and is now needed by `parent`, too */
    char step[PXI_REQUEST_STEP_SIZE]; /* names the request for people */
    uint64_t run;                     /* that the subtask is below */
} pxi_asked;

typedef struct pxi_event {
    pxi_event_kind kind;
    uint64_t now_ns;
    const pxi_message *message;
    /* MESSAGE: small messages overtake large ones. What was sent to its sender since then may still be on its way; 0 =
     * nothing is. */
    uint64_t sending_ns;
    /* MESSAGE with records: where its sender was called; kind 0 = the sender called us. */
    pxi_address address;
    uint64_t peer;
    bool flag, is_stored;
    bool refusals_last; /* of PXI_EV_SUBMIT: see pxi_job_bystanders */
    pxi_job_id job;
    uint64_t module;
    uint32_t task;
    uint64_t token;
    const pxi_taken *taken;
    uint32_t n_taken;
    uint32_t count, wanted;
    uint64_t runs;
    uint64_t run;
    uint64_t branch;
    uint64_t progress, left_bytes;
    uint64_t digest;
    pxi_attempt attempt;
    pxi_result result;
    uint64_t run_ns;
    uint32_t size_bytes, result_bytes;
    pxi_cost_declared declared;
    uint64_t blob;
    const pxi_device_look *devices;
    uint32_t n_devices, device;
    uint64_t n_items;
    /* FINISHED of a run on a device. failed: the device did not do it (result LOST): the chunk goes back, with `blob`,
     * which tells why. banned: it never will do this task, so do not try again here. first: something was compiled in
     * it, its time says nothing. refused: it failed a launch, which says little about the next. */
    bool device_failed, device_banned, device_refused, first;
    uint8_t range_flags;
    uint32_t err; /* px_err; with `outcome`, its code */
    const char *need;
    const pxi_asked *requests;
    const pxi_request_note *replaced;
    uint32_t n_requests;
    uint64_t subtask;
    pxi_comparison comparison;
    uint64_t copy; /* FINISHED of an attempt with a request, OK: another handle of the result */
    /* FINISHED of an attempt with a family, OK: a handle of the result for any other master; 0 = none may have it */
    uint64_t spare;
    uint32_t spare_bytes; /* that it takes beside the result */
    uint32_t copies;
    /* FINISHED of the root of a job with copies: what became of it, also if it failed */
    uint64_t outcome;
    uint32_t outcome_bytes;
    uint64_t limit_ns; /* SUBMIT, with copies: time that the job has, for its heirs; 0 = any */
    const pxi_entry *entry;
    const px_data *data;
    const pxi_host_use *beside;
    /* FINISHED of an attempt whose result stays: `blob` is the receipt, and `whole` the result as it would travel */
    pxi_stayed stayed;
    uint64_t whole;
    pxi_piece_name piece;
    const struct pxi_removals *removals;
    uint32_t anchor;
} pxi_event;

#endif
