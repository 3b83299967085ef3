/* Actions: requests of the core to its driver, which carries them out in order, before the next step. */
#ifndef PXI_CORE_ACTION_H
#define PXI_CORE_ACTION_H

#include "core/entry.h"

typedef enum pxi_action_kind {
    /* message to message.to at address (kind 0: by the link it came from). Payloads: attempts[].blob, results[].blob,
     * blob of a SHARED. Each stays with the driver until PXI_DO_FORGET: a lost message is sent again. Of a PROGRAM that
     * has_bytes the driver adds the bytes itself, or sends it without them and clears that flag. A BRING need not leave
     * if the file is on this host: answered by PXI_EV_MODULE or PXI_EV_PROGRAM_NEAR. `flag`: the message confirms what
     * PXI_DO_RECORD has named so far, so it leaves once all that is on disk */
    PXI_DO_SEND,
    /* start attempt as run `run` in the executor of its job (module, task, blob, and shared_blob where its branch has a
     * shared input: see pxi_taken), in a slot or, with attempt.device, on that device of this peer. Answered by
     * PXI_EV_FINISHED exactly once. `root`: outcome is the job's. `flag`: do not: it has crashed here too often, and is
     * answered as one more crash; `culprit` is the task that did it. `elsewhere`: this host does not fit what the job
     * needs, so subtasks of the root run at other peers only. `repeats`: another run of the root has begun, so ask for
     * the results of its subtasks by PXI_EV_RECALL before they run. `begun`: it has begun before, so it does not wait
     * for the start time of its job. attempt.resources and `gpus` are reserved for it. `orphans`: hand over a subtask
     * below it by PXI_EV_HANDED if its name begins with the key of one of these, once for each */
    PXI_DO_RUN,
    /* run is no longer wanted: cancel it and all below. PXI_EV_FINISHED still follows (any result), soon.
     * With `flag`: end it with PXI_RESULT_RETURNED if no thread has taken it up, and otherwise do nothing */
    PXI_DO_STOP,
    /* job, token, count: hand over up to count of the oldest takeable subtasks, none of a capped branch. Answered by
     * PXI_EV_TAKEN exactly once. peer: who takes; device: for that device of his, only chunks of ranges (of task), cut
     * for it; fixed_ns, item_cost and wave: its reported speed; queue_ns: until it has done what it has; memory_bytes:
     * what fits it, 0 = not known */
    PXI_DO_TAKE,
    /* job, task, count: a pxi_rank_use, of the slots here: whether they take chunks of ranges of this task. With
     * a token instead: no device can run the launch of this id, so it fails */
    PXI_DO_RANGE,
    /* device of this peer, module, task: the task is barred from the device, since `peer` has found wrong results */
    PXI_DO_BAN,
    /* subtask (attempts, crashes): back to the takeable ones of its job, oldest end. blob (the driver's: no FORGET
     * follows) or err, device, peer: why that peer, or that device of its, did not do it. flag: the subtask
     * stays with the core, and only the reason is told */
    PXI_DO_GIVE_BACK,
    /* branch, flag: on = at its branch number, hand over no more of it; count: the number in force */
    PXI_DO_CAP,
    /* subtask (or, with `root`, the job itself) has its outcome: result, blob, size,  attempts made. The blob is the
     * driver's: no FORGET follows. blob 0: err says  what happened, peer where. flag: the result stays the core's as
     * well: a FORGET follows. other_blob, which stays the core's: the chain of an earlier attempt that crashed. data:
     * the name of a result that stays, which is the value of the outcome; id 0 = none */
    PXI_DO_COMPLETE,
    /* subtask of a PXI_EV_REQUESTS: blob, size: the result of its request, which is its outcome. The blob stays the
     * core's. err: instead it fails, as it waits for itself: steps says how. peer has just sent it; 0 = it was here.
     * blob 0: run the subtask or hand it over, like any other, and answer by PXI_EV_SETTLED. The result may still come
     * later: then cancel what runs of the subtask. One that has been handed over takes it only with `flag`, which says
     * that the core has ended it */
    PXI_DO_ANSWER,
    /* two results of a subtask: blob came from peer, other_blob from other_peer with `result`, which may be a failure;
     * `attempt` has the input, module and task. All blobs stay the core's. Answered by PXI_EV_COMPARED exactly once */
    PXI_DO_COMPARE,
    /* job, whose root is here: `verified` says what all peers have compared so far. blob: what differs, as in
     * PXI_EV_COMPARED; 0 = nothing new. The blob is the driver's: no FORGET follows */
    PXI_DO_VERIFIED,
    /* job, blob, size: another peer has run the root. For a root that runs here no PXI_DO_COMPLETE follows. The blob
     * stays the core's. blob 0: no peer in reach knows the job */
    PXI_DO_OUTCOME,
    /* job may execute up to count threads at once; over it, yield at the next task boundary.
     * run: if not 0, the slot is a permit for this root. Tasks may resume in it, but no other task starts */
    PXI_DO_SLOTS,
    PXI_DO_CLOSE_JOB, /* job has nothing left here: its executor may go */
    /* blob: no longer needed (an input whose subtask is done, a late result). For the outcome of a job, count is a
     * pxi_outcome_fate, token the key of its name, and job is set if the journal has it; size_bytes */
    PXI_DO_FORGET,
    PXI_DO_JOINED, /* address answered; count = peers known now */
    /* err: PX_ESELF, PX_EDUPLICATE, PX_EVERSION; address: of the join, or of the refuser */
    PXI_DO_REFUSED,
    PXI_DO_UNREACHED, /* peer cannot connect to address, which is that of this peer */
    PXI_DO_VIEW,      /* count: peers known and responsive now (it changed) */
    /* module: a part of its file came from `peer`: offset, file_bytes (of the whole). The blob is the driver's: no
     * FORGET follows. The first `here_bytes` of the file have all come. flag: it is complete: find out whether it runs
     * here, answer by PXI_EV_MODULE or PXI_EV_PROGRAM_BAD. blob 0: no more parts will come; forget those that did. Of a
     * file (PXI_EV_FILE), err says why, and nothing is tried or answered */
    PXI_DO_PROGRAM,
    /* entry: write it to the journal, after all before it. Its blobs stay the core's */
    PXI_DO_RECORD,
    /* this peer has woken, or hears nobody; now and then. If the host has another address now: PXI_EV_MOVED */
    PXI_DO_CUT_OFF,
    /* job, token: blob has the bytes of `data`, from `offset` on, and stays the core's. blob 0: err says why there are
     * none. flag: not yet, they are computed again, so the task should give its slot back */
    PXI_DO_READ,
    /* blob: move its bytes from memory to disk. flag: it is an outcome; report a failure by PXI_EV_UNSPILLED */
    PXI_DO_SPILL,
    PXI_DO_DRAINED, /* nothing is left that others need: the process may end */
    /* job: from now on, the `count` youngest of its executing tasks stand still. PXI_EV_ACTIVE still counts them */
    PXI_DO_SUSPEND,
    /* entry: the root of a periodic job that has ended, with its outcome as blob. Both blobs stay the core's.
     * Answered by PXI_EV_RECUR, unless the series ends */
    PXI_DO_RECUR,
    /* piece, blob: another peer has sent these bytes, which stay the core's. After this step, take them with `message`
     * as if it had arrived. Without a kind of message they answer the driver's question; blob 0: ask its source */
    PXI_DO_PIECE,
} pxi_action_kind;

/* The fate of the outcome of a job at a peer. The values are on the wire. */
typedef enum pxi_outcome_fate {
    PXI_OUTCOME_HELD = 1,
    PXI_OUTCOME_EXPIRED = 2,
    PXI_OUTCOME_EVICTED = 3,
} pxi_outcome_fate;

typedef struct pxi_action {
    pxi_action_kind kind;
    pxi_address address;
    pxi_job_id job;
    uint64_t token;
    uint64_t run;
    uint64_t subtask;
    uint64_t branch;
    uint64_t blob;
    uint64_t module;
    uint64_t gpus;   /* RUN: a bit for each GPU of this peer */
    uint64_t peer;   /* COMPLETE: where the result that was taken came from, */
    uint64_t run_ns; /* and how long it took there */
    uint32_t count;
    uint32_t attempts, crashes;
    uint32_t culprit;
    uint32_t task, device; /* COMPLETE: its task; the device that did it, 0 = a slot */
    bool first;            /* COMPLETE: something was compiled in it, its time says nothing */
    uint64_t fixed_ns, item_cost, wave, queue_ns, memory_bytes;
    uint64_t offset, file_bytes, here_bytes;
    uint32_t size_bytes;
    uint32_t err;      /* px_err */
    const char *steps; /* also the message of a COMPLETE without a blob; NULL = that of `err` */
    /* RUN of the root of another peer's job: time that is left for it; 0 = any */
    uint64_t limit_ns;
    pxi_result result;
    bool flag, root, elsewhere, repeats, begun;
    const pxi_entry *entry;
    pxi_orphan_list orphans;
    uint64_t other_blob, other_peer;
    pxi_verified verified;
    union {
        pxi_attempt attempt;
        px_data data;
        pxi_piece_name piece;
    };
    pxi_message message;
} pxi_action;

/* The core's list of one step. Read items[0..n); valid until the next step. */
typedef struct pxi_actions {
    const pxi_action *items;
    uint32_t n;
} pxi_actions;

#endif
