/* Every maximum of the protocol, with its reason. Relations between them are asserted at the end. */
#ifndef PXI_CORE_LIMITS_H
#define PXI_CORE_LIMITS_H

#include <assert.h>
#include <stdint.h>

#define PXI_MS UINT64_C (1000000)        /* ns */
#define PXI_SECOND UINT64_C (1000000000) /* ns */

enum {
    PXI_ADDRESSES_MAX = 8,    /* of one host name: as many as are tried at once */
    PXI_NAME_SIZE = 32,       /* of a peer's name with its NUL: fits a host name's first label */
    PXI_PEER_MODULES_MAX = 8, /* digests in a peer record; more are found out by CANNOT */
    PXI_RECORDS_MAX = 16,     /* peer records in one message: about 2 KiB, two Ethernet frames */
    /* attempts listed in one handshake or cancel: jobs_max x slots seen in practice */
    PXI_KEYS_MAX = 1024,
    PXI_DISPATCH_MAX = 32,      /* attempts in one dispatch: what one lease may hold */
    PXI_BATCH_MAX = 16,         /* short attempts for one slot: they share a round trip */
    PXI_CARRIED_MAX = 64,       /* the same in a probe */
    PXI_EARLY_MAX = 512,        /* attempts of a job that wait for a slot of their worker */
    PXI_RESULTS_MAX = 32,       /* results in one message */
    PXI_INLINE_SIZE_MAX = 1200, /* input bytes that ride in any probe: one datagram */
    PXI_BULK_BYTES = 16384,     /* the transfer of fewer cannot be told from a round trip */
    PXI_SLOTS_MAX = 1024,       /* of one peer */
    PXI_VIEW_MAX = 1024,        /* a larger cluster is sampled (docs/protocol.md) */
    PXI_JOBS_MAX = 256,         /* known to one peer at once */
    PXI_USERS_MAX = 256,        /* whose slot time one peer counts: as many as jobs */
    PXI_WEIGHT_ONE = 1000,      /* weight of a user, unless another one is set */
    PXI_PRIORITY_MAX = 1000,    /* of a job, and its negative */
    PXI_ATTEMPTS_MAX = 65536,   /* of one peer, given and taken together */
    PXI_LEASES_MAX = 1024,      /* one per slot */
    PXI_RESERVATIONS_MAX = 64,  /* kept by one peer: few enough to search one by one */
    /* that one job holds elsewhere: 3 for each of 100 subtasks and more */
    PXI_RESERVE_MAX = 320,
    PXI_PROBES_MAX = 256, /* under way for one job: a loop of that many is placed in a round trip */
    PXI_ROOT_RUNS_MAX = 10, /* of a root whose executor dies of another's crash, time after time */
    PXI_CRASHES_MAX = 3,    /* attempts of a subtask that may crash: the first and two more */
    PXI_COSTS_MAX = 64,     /* tasks whose cost is remembered: the one not met for longest goes */
    PXI_CRASHERS_MAX = 64,  /* remembered by one peer: more at once are as good as unknown */
    PXI_NUMBER_MAX = 65535, /* branch number */
    PXI_FETCHES_MAX = 4,    /* of one peer for a shared input: three may be lost */
    PXI_BRINGS_MAX = 4,     /* programs that one peer gets at once: they share its link */
    /* large files that one peer gets at once: their parts lie in the memory of the senders */
    PXI_FILES_MAX = 2,
    /* parts of a program on their way at once: the link does not wait for questions */
    PXI_PARTS_MAX = 4,
    /* the same for a file that peers pass on: each part needs several rounds to reach all of them */
    PXI_RELAYED_PARTS_MAX = 16,
    /* detection times for which a peer keeps a piece for others: hosts seldom lag further behind */
    PXI_RELAY_KEPT_DETECTIONS = 12,
    /* detection times after its last refusal until a host of another version counts as gone */
    PXI_MISMATCH_DETECTIONS = 3,
    PXI_BRING_WAITING_MAX = 16, /* masters and jobs that wait for one of them: more ask again */
    /* known to be at a peer, beside those in its record; others are brought again */
    PXI_PROGRAMS_MAX = 64,
    /* peers that get the program of one job at once: they share its sender's link */
    PXI_SPREAD_SENT_MAX = 8,
    PXI_SPREAD_MAX = 32, /* the same, with those that have it and do not offer slots yet */
    /* peers whose answers to one job are kept; others are judged by their records */
    PXI_BYSTANDERS_MAX = 64,
    PXI_DEVICES_MAX = 16,         /* of one peer: hosts with more are rare, and may run two peers */
    PXI_DEVICE_SLOTS_MAX = 8,     /* of one: computed, copied, filled; more would only wait */
    PXI_REQUEST_STEP_SIZE = 64,   /* of a request's name for people, with its NUL */
    PXI_REQUEST_STEPS_SIZE = 400, /* of the names of requests that need each other */
    PXI_REQUESTS_MAX = 512,       /* requests in one message: 9 KiB */
    /* subtasks of one peer that wait for requests; further ones are not shared */
    PXI_ASKS_MAX = 1 << 18,
    /* requests of one home that somebody computes; further ones are not shared */
    PXI_CLAIMS_MAX = 1 << 16,
    /* peers that one home tells of a result at once; others ask again */
    PXI_AWAITING_MAX = 16,
    PXI_KNOWN_MAX = 1 << 18, /* results that one peer keeps, however small they are */
    PXI_OUTCOMES_MAX = 4096, /* small outcomes of jobs that one peer keeps, and large ones */
    /* results that had to go, remembered to tell why they are computed again */
    PXI_DROPPED_MAX = 1 << 16,
    /* peers that tell the one of a root what they have compared; others are not counted */
    PXI_VERIFIERS_MAX = 256,
    /* heirs of one job: each gets the results of all finished subtasks of its root */
    PXI_COPIES_MAX = 8,
    PXI_KEPT_ROOTS_MAX = 1024,  /* jobs that one peer runs, is the heir of or waits for */
    PXI_FINISHED_MAX = 1 << 16, /* results of subtasks that an heir keeps for one root */
    PXI_DATA_MAX = 1 << 18,     /* results that one peer owns, holds for others, and reads */
    PXI_SHARED_KEPT_MAX = 64,   /* shared inputs that nobody needs now, however small they are */
    PXI_ORPHANS_MAX = 1500,     /* in one list: it fits an envelope beside a full dispatch */
    PXI_KEPT_RESULTS_MAX = 1 << 14, /* that a worker keeps in case their masters are lost */
};
#define PXI_KEPT_RESULTS_BYTES (UINT64_C (64) << 20) /* of those results */
#define PXI_DATA_FULL_TEXT                                                                         \
    "too many resident results (results kept on their workers), over 262,144 for one peer: close " \
    "branches whose results are no longer needed, or make fewer and larger results"
/* run time of a batch in round trips: fetching the next one costs a fifth */
#define PXI_BATCH_TRIPS 4
#define PXI_STOCK_NS (16 * PXI_MS) /* of work in a batch of a worker's stock, for each slot */
#define PXI_EARLY_NS                                                                               \
    PXI_MS /* for which short attempts may wait at a worker that did not offer a slot */
/* Shared inputs that nobody needs now: one of the largest by default. The latest is kept whatever its size, or a worker
 * of one slot would fetch it for each subtask. */
#define PXI_SHARED_KEPT_BYTES (UINT64_C (64) << 20)
/* And so long: the branch's next subtask may come from a master that was busy with others for a while. */
#define PXI_SHARED_KEPT_NS (10 * PXI_SECOND)
/* of a result that goes to its home; larger ones stay where they are */
#define PXI_ANSWER_BYTES (UINT64_C (64) << 10)
#define PXI_KNOWN_BYTES (UINT64_C (64) << 20) /* of results that one peer keeps, by default */
#define PXI_DATA_BYTES (UINT64_C (1) << 30)   /* of data in one peer's memory, by default */
#define PXI_OUTCOMES_BYTES                                                                         \
    (UINT64_C (4) << 30) /* of large outcomes that one peer keeps, by default */
#define PXI_OUTCOMES_MEMORY_BYTES (UINT64_C (64) << 20) /* of those that no disk takes */
#define PXI_CANCELLED_MAX 1024 /* tombstones of jobs at one peer: 16 KiB, searched in order */
#define PXI_OUTCOME_SMALL_BYTES (UINT64_C (16) << 10) /* PXI_OUTCOMES_MAX of these fit in 64 MiB */
#define PXI_OUTCOME_NS (24 * 3600 * PXI_SECOND)       /* for which an outcome is kept, by default */
#define PXI_FINISHED_BYTES (UINT64_C (64) << 20) /* of results that an heir keeps for one root */
#define PXI_KNOWN_EXTRA 400 /* what each of them takes beside its bytes, about */
/* of inputs and results that one peer keeps to compare them */
#define PXI_VERIFY_BYTES (UINT64_C (64) << 20)
/* of an input or a result, at peers that do not say theirs */
#define PXI_SIZE_MAX_DEFAULT (UINT32_C (64) << 20)
/* of a program that travels; the last part is shorter */
#define PXI_PART_BYTES (UINT64_C (1) << 20)
#define PXI_SHARED_SIZE_MAX (UINT64_C (64) << 20) /* of one, by default: as of any input */

static_assert (PXI_LEASES_MAX >= PXI_SLOTS_MAX, "every slot can be leased");
static_assert (PXI_DATA_MAX == 262144, "as PXI_DATA_FULL_TEXT says");
static_assert (PXI_RECORDS_MAX <= PXI_VIEW_MAX, "a sample fits the view");
static_assert (PXI_CARRIED_MAX <= PXI_KEYS_MAX, "a full probe is cancelled by one message");

/* A kernel that has failed on a device is tried again after this time. One with wrong results is not. */
#define PXI_DEVICE_BAN_NS (600 * PXI_SECOND)

/* Detection time: the default, and the range that users can set. */
#define PXI_DETECT_NS (2500 * PXI_MS)
#define PXI_DETECT_MIN_NS (60 * PXI_MS)
#define PXI_DETECT_MAX_NS (600 * PXI_SECOND)
/* Wait for the first answer of a peer that accepts connections, unless the detection time is longer. */
#define PXI_SLOW_ANSWER_NS (30 * PXI_SECOND)
/* For which a job waits for the only host that can do its work. */
#define PXI_RETURN_NS (30 * PXI_SECOND)

/* Longest wait for a silent peer whose work no other peer can take. peer-up closes a silent session after this time. */
#define PXI_PATIENCE_NS (120 * PXI_SECOND)

#endif
