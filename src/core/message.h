/* Messages between peers, as the core sees them: ids, sizes and digests, but no payload bytes. The codec (wire/codec)
 * turns them into protobuf and back, and checks every limit. Times are durations (remaining), never clock readings.
 * Arrays belong to the creator of a message and live until the step that gets or makes the message is over. */
#ifndef PXI_CORE_MESSAGE_H
#define PXI_CORE_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <peerexec/data.h>

#include "base/prng.h"
#include "core/limits.h"
#include "core/resources.h"

typedef struct pxi_address {
    uint8_t kind; /* 0 = none, 4 = TCP over IPv4, 6 = TCP over IPv6 */
    bool
        has_streams; /* its port also takes streams, without ZeroMQ; false also if that is not known */
    uint16_t port;  /* host order */
    uint8_t ip[16]; /* network order; IPv4 in the first four */
} pxi_address;

static inline bool pxi_address_same (const pxi_address *a, const pxi_address *b)
{
    size_t size = a->kind == 4 ? 4 : a->kind == 6 ? 16 : 0;
    return a->kind == b->kind &&
           (size == 0 || (a->port == b->port && memcmp (a->ip, b->ip, size) == 0));
}

/* Every address of its host. */
static inline bool pxi_address_is_wildcard (const pxi_address *address)
{
    static const uint8_t zero[16];
    return memcmp (address->ip, zero, address->kind == 6 ? 16 : 4) == 0;
}

static inline bool pxi_address_is_loopback (const pxi_address *address)
{
    static const uint8_t six[16] = {[15] = 1};
    return address->kind == 4 ? address->ip[0] == 127
                              : address->kind == 6 && memcmp (address->ip, six, sizeof six) == 0;
}

/* Flags of a peer. */
enum {
    PXI_PEER_LEAVING = 1,
    PXI_PEER_SURPLUS = 2,
    PXI_PEER_MORE_MODULES = 4,
    PXI_PEER_DEVICES = 8, /* it has devices that may be asked for */
    /* The peer that passes the record on could not connect to its address. A peer that finds the flag in its own record
     * learns that others cannot reach it. */
    PXI_PEER_UNREACHED = 16,
    PXI_PEER_FORMER = 32,         /* told to a newcomer: what is known of its name from before */
    PXI_PEER_PROGRAMS = 64,       /* it takes programs that it lacks (core/programs/bring.c) */
    PXI_PEER_GUEST = 128,         /* it runs only jobs of its own (pxi_peer_serves ()) */
    PXI_PEER_JOURNAL = 256,       /* it writes the roots that it keeps to a journal */
    PXI_PEER_ANY_BROADCAST = 512, /* it fetches broadcast data beyond its input_max */
    PXI_PEER_DEAD = 1024,         /* the record tells of its death (core/members/news.c) */
};

/* Until the record of a peer has arrived, all but its id and incarnation is 0. */
typedef struct pxi_peer_record {
    uint64_t id;          /* of the name when one was given, random otherwise; never 0 */
    uint64_t incarnation; /* rises at each start of the same id */
    pxi_address address;  /* kind 0: cannot be reached first, only answered */
    uint16_t slots;
    uint16_t flags;
    uint32_t input_max, result_max; /* bytes that the peer takes */
    uint32_t processor; /* names what results can depend on: equal for equal CPU features */
    /* rises within an incarnation if the peer is alive after all, or its record changes */
    uint32_t beat;
    uint32_t detect_ms; /* its detection time */
    uint32_t anchor;    /* see core/members/borders.c; 0 = its cluster has no borders */
    uint32_t n_modules;
    uint64_t modules[PXI_PEER_MODULES_MAX]; /* first 8 bytes of each digest, big endian */
    char name[PXI_NAME_SIZE];
} pxi_peer_record;

#define PXI_ANCHOR_NONE UINT32_MAX /* of a peer that is told to join no address */

/* Return the id of the guest that holds the slots of a submitting process beside its peer `submitter`
 * (px_peer_options.guest_of). Since it is derived, every master knows whose jobs that guest runs without being told. */
static inline uint64_t pxi_guest_id (uint64_t submitter)
{
    return pxi_mix64 (~submitter) | 1;
}

/* Return whether the peer runs subtasks of jobs that were submitted at `origin`. A guest runs only those of its own
 * process: it could neither interrupt other work when its user needs the slot, nor finish that work before it exits. */
static inline bool pxi_peer_serves (const pxi_peer_record *peer, uint64_t origin)
{
    return !(peer->flags & PXI_PEER_GUEST) || peer->id == origin ||
           peer->id == pxi_guest_id (origin);
}

typedef struct pxi_job_id {
    uint64_t origin; /* id of the peer where the root runs */
    uint64_t number; /* unique there: incarnation and count mixed */
} pxi_job_id;

static inline bool pxi_same_job (pxi_job_id a, pxi_job_id b)
{
    return a.origin == b.origin && a.number == b.number;
}

/* Each occurrence of a periodic job is a job of its own. Its number has this bit, then 31 bits that name the series,
 * and its start time in seconds of Unix time. With a time of 0 the id stands for the whole series. */
#define PXI_JOB_PERIODIC (UINT64_C (1) << 63)

static inline bool pxi_job_is_periodic (pxi_job_id job)
{
    return job.number & PXI_JOB_PERIODIC;
}

static inline pxi_job_id pxi_job_occurrence (pxi_job_id job, uint32_t start_s)
{
    return (pxi_job_id){job.origin, (job.number >> 32 << 32) | start_s};
}

/* Return true if both are occurrences of one periodic job, in this order. */
static inline bool pxi_job_precedes (pxi_job_id earlier, pxi_job_id later)
{
    return pxi_job_is_periodic (later) && earlier.number < later.number &&
           pxi_same_job (pxi_job_occurrence (earlier, 0), pxi_job_occurrence (later, 0));
}

typedef struct pxi_job_owner {
    uint32_t user;    /* a hash of the name; 0 = not known */
    int32_t priority; /* among the jobs of that user: the higher one runs first */
} pxi_job_owner;

/* The name of an input that all subtasks of a branch share: the first 16 bytes of its digest, big endian, and its
 * size. */
typedef struct pxi_shared_name {
    uint64_t digest[2];
    uint32_t size_bytes; /* 0 = none */
} pxi_shared_name;

static inline bool pxi_same_shared (const pxi_shared_name *a, const pxi_shared_name *b)
{
    return a->digest[0] == b->digest[0] && a->digest[1] == b->digest[1] &&
           a->size_bytes == b->size_bytes;
}

/* The name of a request: 16 bytes of the digest of its program (or the user's version), its task, its input and the
 * shared input of its branch. The driver makes the name; the core only compares it. */
typedef struct pxi_request_name {
    uint64_t digest[2];
} pxi_request_name;

static inline bool pxi_is_request (const pxi_request_name *name)
{
    return name->digest[0] || name->digest[1];
}

static inline bool pxi_same_request (const pxi_request_name *a, const pxi_request_name *b)
{
    return a->digest[0] == b->digest[0] && a->digest[1] == b->digest[1];
}

/* The name of a reply that peers can pass on to each other (core/data/relay.h). */
typedef pxi_request_name pxi_piece_name;

typedef enum pxi_piece_kind {
    PXI_PIECE_ANSWER,
    PXI_PIECE_FILE,
    PXI_PIECE_SHARED,
    PXI_PIECE_DATA
} pxi_piece_kind;

/* Task code chooses the names of the data that it publishes, and must not hit a piece of another kind. */
static inline pxi_piece_name pxi_piece_of_kind (pxi_piece_name name, pxi_piece_kind kind)
{
    return (pxi_piece_name){{name.digest[0], name.digest[1] << 2 | kind}};
}

/* Words that peers exchange about a request. Their values are on the wire. */
typedef enum pxi_request_word {
    PXI_REQUEST_WANTED = 1,   /* to its home: subtasks of the sender wait for the result */
    PXI_REQUEST_COMPUTED = 2, /* to its home: the sender is computing it */
    PXI_REQUEST_DROPPED = 3,  /* to its home: the sender neither wants nor computes it now */
    /* to its home: it failed at the sender, and a failure is never reused */
    PXI_REQUEST_FAILED = 4,
    /* both ways: here is the result, or the peer that has it. From its home with neither: it knows, too */
    PXI_REQUEST_KNOWN = 5,
    PXI_REQUEST_COMPUTE = 6, /* from its home: compute it */
    PXI_REQUEST_WAIT = 7,    /* from its home: another peer computes it, and you will be told */
    /* to a new home: WANTED, and the former home has said that another peer computes it */
    PXI_REQUEST_AWAITED = 8,
    PXI_REQUEST_LATE = 9, /* to its home: the sender has waited for long and has an idle slot */
    /* from a home: another peer is the home, as far as this one knows */
    PXI_REQUEST_ELSEWHERE = 10,
    /* to its home: subtasks of the sender that compute it wait for the next request, */
    PXI_REQUEST_NEEDS = 11,
    PXI_REQUEST_NEEDED = 12, /* which is this one */
    /* to its home: COMPUTED, of the root of a job, which runs at one peer */
    PXI_REQUEST_ROOT = 13,
    /* from its home: another peer has taken over the root. Stop it, and wait */
    PXI_REQUEST_YIELD = 14,
    /* to all peers: a job has computed it again. Forget a result with another checksum */
    PXI_REQUEST_REPLACED = 15,
    PXI_REQUEST_SPREAD = 16, /* to one of them: the same, and tell all peers that you know */
    PXI_REQUEST_WORD_LAST = PXI_REQUEST_SPREAD,
} pxi_request_word;

typedef struct pxi_request_note {
    pxi_request_name name;
    pxi_request_word word;
    /* KNOWN: that has the result. ELSEWHERE: that is the home. WANTED, AWAITED: that was named so, and is not there, or
     * has no result. 0 = none. NEEDED: no peer, but for how long the subtasks have waited, in ns. YIELD: that runs the
     * root. ROOT: no peer, but the number of the run, which rises each time that the root is taken over; 0 = it is to
     * begin. REPLACED, SPREAD: no peer, but the checksum of the new result; 0 = there is none to share */
    uint64_t peer;
} pxi_request_note;

static inline bool pxi_says_replaced (const pxi_request_note *note)
{
    return note->word == PXI_REQUEST_REPLACED || note->word == PXI_REQUEST_SPREAD;
}

/* Bits of pxi_trail.flags. Values are on the wire. */
enum {
    PXI_TRAIL_BROADCASTS = 1,  /* the shared input is broadcast data, which descendants inherit */
    PXI_TRAIL_CHECKED = 2,     /* the subtask may use only what is the same at the submitter */
    PXI_TRAIL_HOMELESS = 4,    /* with CHECKED: the submitter cannot run it */
    PXI_TRAIL_LOCALE = 8,      /* with CHECKED: the submitter's locale is not "C" */
    PXI_TRAIL_NEW_LOCALE = 16, /* with CHECKED: that locale has changed during the job */
};

/* Where a subtask stands in a chain of subtasks, each of which was asked for by the one before it. Only executors read
 * it. They compare the request that is kept here with later ones (exec/cycle.c), and their variables with the
 * submitter's (exec/purity/purity.h). */
typedef struct pxi_trail {
    uint32_t n_hops; /* times that the chain has gone from one peer to another */
    uint32_t flags;
    uint32_t first_task;   /* with `version`: the task of the chain that has left the submitter */
    uint32_t version;      /* of the variables that this task uses there; 0 = it uses none */
    uint32_t changes;      /* of the files and settings that tasks have read there */
    uint64_t heir;         /* the peer that stands for the submitter after a failover; 0 = none */
    pxi_request_name kept; /* all 0 = none */
} pxi_trail;

/* One attempt of one subtask. `subtask` is unique at its master (peer and incarnation). */
typedef struct pxi_key {
    uint64_t subtask;
    uint32_t attempt; /* from 1 */
} pxi_key;

static inline bool pxi_same_key (pxi_key a, pxi_key b)
{
    return a.subtask == b.subtask && a.attempt == b.attempt;
}

/* The fate of the result of an attempt. The values are on the wire. */
typedef enum pxi_stays {
    PXI_STAYS_NOT,
    PXI_STAYS_THERE,   /* its worker holds it if it can, and returns a receipt */
    PXI_STAYS_RECEIPT, /* only the receipt is wanted, to compare it */
} pxi_stays;

typedef struct pxi_attempt {
    pxi_key key;
    pxi_job_id job;
    uint64_t module;     /* as in pxi_peer_record */
    uint32_t task;       /* index in the module */
    uint32_t size_bytes; /* of the payload that goes with it */
    /* local handle of that payload; not on the wire. At a receiver: the received one */
    uint64_t blob;
    pxi_shared_name shared; /* its branch's; does not go with it */
    uint64_t shared_blob;   /* local handle of that; not on the wire. 0 = not here */
    uint64_t digest;  /* of the payload, by the driver: see pxi_core_remembers (). 0 = not known */
    uint64_t n_items; /* a chunk of a range: how many indices it has. 0 = no chunk */
    uint32_t device;  /* where it runs at its worker: 0 = a slot, in C; from 1: that device */
    uint32_t n_data;  /* names of data, with which its payload begins */
    pxi_request_name request; /* that its master computes by it; all 0 = none */
    pxi_request_name parent;  /* nearest request above it, which needs it; all 0 = none */
    pxi_trail trail;
    /* For core/orphans/orphans.h. */
    pxi_request_name name; /* of its task, input and shared input; all 0 = it cannot be adopted */
    uint64_t family;       /* of the run that it is below; 0 = no other run will ask for it */
    bool has_orphans;      /* the list in its message is for it */
    /* share of the subtasks below it that are repeated elsewhere, to compare results */
    uint32_t verify_ppm;
    /* its subtask never starts again once it may have started (core/retry.c) */
    bool once;
    uint8_t stays;       /* pxi_stays */
    pxi_job_owner owner; /* not on the wire: the driver reads it from the job's specification */
    pxi_resources resources;
    /* size of the large broadcast data that `shared` refers to; 0 = `shared` is the data. Not on the wire */
    uint64_t broadcast_bytes;
} pxi_attempt;

#define PXI_NO_LEASE UINT64_MAX /* in the dispatch of a step */

/* Return whether it is a step (core/data/pinned.c). No chunk of a range starts at most once. */
static inline bool pxi_attempt_is_step (const pxi_attempt *attempt)
{
    return attempt->once && attempt->n_items;
}

/* The end of an attempt, as its worker reports it. Values are on the wire. */
typedef enum pxi_result {
    PXI_RESULT_OK = 0,
    PXI_RESULT_FAILED = 1,   /* the task returned an error: a result like any other */
    PXI_RESULT_CRASHED = 2,  /* it took its process with it */
    PXI_RESULT_LOST = 3,     /* lost without its own fault (its process died of another attempt) */
    PXI_RESULT_RETURNED = 4, /* not started: handed back */
    PXI_RESULT_CANNOT = 5,   /* its host lacks the module, or what the task needs */
} pxi_result;

#define PXI_DATA_MARK UINT64_C (0xf561746164207870) /* of a px_data that names something */

/* The ids of results are odd, those of published files even, and that of px_data_anchor () is 0. */
static inline bool pxi_data_is_published (const px_data *data)
{
    return data->id && !(data->id & 1);
}

static inline bool pxi_data_is_within_result (const px_data *data)
{
    return data->offset <= data->result_size && data->size <= data->result_size - data->offset;
}

enum { PXI_RECEIPT_BYTES = 16 }; /* size and checksum, big endian */

/* The bytes of a result that stays. The payload of that result is a receipt, which is equal for equal bytes. */
typedef struct pxi_stayed {
    uint64_t size_bytes;
    uint64_t sum; /* checksum; 0 = the result does not stay */
    /* The rest is not on the wire. */
    uint64_t blob;  /* local handle of the bytes; 0 = their worker holds them */
    bool is_file;   /* they are on disk already, and too many for a message */
    bool fits_disk; /* the driver has room for PXI_DO_SPILL */
} pxi_stayed;

/* Words of a DATA message. Their values are on the wire. */
typedef enum pxi_data_word {
    /* send these bytes. To a master it has the key of its attempt, and ref.holder has not delivered */
    PXI_DATA_READ = 1,
    PXI_DATA_PART = 2,      /* to a READ: the bytes */
    PXI_DATA_NONE = 3,      /* to a READ without a key: they are not here */
    PXI_DATA_ELSEWHERE = 4, /* from their owner: ref.holder has them */
    PXI_DATA_WAIT = 5,      /* they are being computed again */
    PXI_DATA_GONE = 6,      /* they will not come: err says why */
    PXI_DATA_HOLD = 7,      /* to an owner: the sender holds the results of these attempts */
    PXI_DATA_DROP = 8,      /* to a holder: drop these; the answer to each HOLD */
    /* About the piece that ref.id and ref.sum name. */
    /* to its source: which peer sends it? ref.holder has not, and `fault` says why */
    PXI_DATA_WANT = 9,
    PXI_DATA_FROM = 10, /* to a WANT: ref.holder sends it, 0 = wait. With its checksum */
    PXI_DATA_GOT = 11,  /* to its source: the sender has it. With a size of 0, it has given up */
    PXI_DATA_WORD_LAST = PXI_DATA_GOT,
} pxi_data_word;

/* The result of one attempt, worker to master. */
typedef struct pxi_returned {
    pxi_key key;
    pxi_result result;
    uint32_t size_bytes;
    uint64_t run_ns;
    int64_t beyond_ns;     /* its `spent_ns`, as in a report, less run_ns */
    uint64_t blob;         /* local handle of the payload; not on the wire */
    uint32_t err;          /* of a failure, px_err; not on the wire. 0 = not known */
    uint32_t device;       /* that it was done on, or that failed it; 0 = a slot */
    bool first;            /* something was compiled in it: its time says nothing of the next */
    pxi_request_name name; /* INHERIT: of the subtask, within its job; else all 0 */
    pxi_stayed stayed;
} pxi_returned;

typedef struct pxi_report { /* of one attempt in hand, worker to master */
    pxi_key key;
    uint64_t run_ns;   /* since it started there; 0 = it has ended, and its result is on its way */
    uint64_t progress; /* subtasks done below it */
    /* slot time with all attempts below it, as far as this master is to count it; 0 = it has no subtasks */
    uint64_t spent_ns;
    uint64_t family; /* of its subtasks, if it was adopted; else 0, since the master can tell */
    bool waits;      /* some of its subtasks are at other peers now */
} pxi_report;

/* A result or a run that a repeated subtask may adopt (core/orphans/orphans.h). */
typedef struct pxi_orphan {
    uint64_t key; /* first half of its name */
    uint64_t holder, family;
    uint32_t order; /* rises with the time at which its master has sent it */
} pxi_orphan;

typedef struct pxi_orphan_list {
    const pxi_orphan *items;
    uint32_t n;
} pxi_orphan_list;

/* The outcome of a comparison of two results of one subtask. Its values are on the wire, as places in pxi_verified. */
typedef enum pxi_comparison {
    PXI_COMPARED_ALIKE,
    PXI_COMPARED_IMPURE, /* the results differ, and nothing excuses that */
    PXI_COMPARED_FAILED, /* the repeat failed or crashed, the first attempt did not */
    /* the results may differ: they depend on their job, or on several kinds of processors */
    PXI_COMPARED_EXEMPT,
    PXI_COMPARED_ALONE, /* not compared: there is no other peer with such a processor */
    /* not compared: no peer had an idle slot in time, or the repeat was lost */
    PXI_COMPARED_LATE,
    PXI_COMPARISONS,
} pxi_comparison;

/* Counts of the comparisons that one peer, or all peers together, have made for a job so far. */
typedef struct pxi_verified {
    uint32_t n_chosen; /* subtasks in the sample, and those with a second result anyway */
    uint32_t n[PXI_COMPARISONS];
} pxi_verified;

/* Why a GOSSIP_REPLY is sent. Values are on the wire. */
typedef enum pxi_telling {
    PXI_TELLS_SAMPLE, /* it answers a GOSSIP */
    PXI_TELLS_NEWS,   /* its records have changed */
    PXI_TELLS_VIEW,   /* it is a part of the whole view */
} pxi_telling;

/* ---- bodies ---------------------------------------------------------------------------------- */

typedef struct pxi_gossip_message {
    uint32_t n_records;
    const pxi_peer_record *records; /* the sender's own first */
    uint64_t checksum;              /* of the sender's view; 0 = none */
    uint64_t join;                  /* number of a HELLO, which its WELCOME repeats */
    bool linked;                    /* the receiver is a partner of the sender */
    bool wants_view;                /* of a GOSSIP */
    pxi_telling telling;            /* of a GOSSIP_REPLY */
} pxi_gossip_message;

typedef struct pxi_refused_message {
    uint32_t err; /* px_err */
} pxi_refused_message;

/* A job's subtasks with resources that wait for the receiver, the oldest first. */
typedef struct pxi_demand_list {
    const pxi_demand *items;
    uint32_t n;
} pxi_demand_list;

typedef struct pxi_probe_message {
    uint64_t id;
    pxi_job_id job;
    uint64_t module;
    pxi_job_owner owner;
    const char *need; /* of the job: see core/need.h; NULL = none */
    uint32_t n_slots; /* wanted */
    bool reserve;     /* a busy peer is to keep a reservation */
    bool quiet;       /* a peer that keeps it need not answer */
    bool early;       /* the attempts are for slots that the job has there */
    uint32_t n_attempts;
    const pxi_attempt *attempts; /* that ride along */
    uint64_t each_ns;            /* what each of them takes, about; 0 = not known */
    pxi_demand_list demands;
    pxi_orphan_list orphans; /* for the attempts with has_orphans */
    /* A probe for a device has neither attempts nor `reserve`. */
    bool for_device;
    bool needs_device; /* no slot can do it */
    uint32_t task;
    uint64_t n_items; /* that wait to be cut */
} pxi_probe_message;

typedef struct pxi_offer_message {
    uint64_t probe; /* 0 = unasked */
    pxi_job_id job;
    uint64_t lease; /* 0 if n_slots is 0 */
    uint64_t lease_ns;
    uint32_t n_slots;
    bool has_started;        /* the attempts that rode along were taken */
    pxi_resources resources; /* the demand that the lease is for */
    uint32_t device;         /* 0 = the offer is of slots, and the rest is 0 */
    uint32_t device_class;
    uint64_t memory_bytes;
    uint64_t fixed_ns, item_cost, wave; /* as in pxi_speed; item_cost 0 = not known */
    uint64_t queue_ns;                  /* until it has done what it has, as estimated */
} pxi_offer_message;

typedef struct pxi_busy_message {
    uint64_t probe;
    bool is_reserved;       /* a reservation was kept */
    uint64_t retry_ns;      /* do not ask sooner */
    uint64_t coming_module; /* it is being brought there; 0 = slots are busy */
    pxi_resources capacity; /* to a probe with demands: all that the sender has */
} pxi_busy_message;

typedef struct pxi_cannot_message {
    uint64_t probe;
    uint32_t err;      /* px_err */
    uint64_t pause_ns; /* do not ask sooner */
    uint64_t distance; /* PX_ENOBODY: how far the sender is from what the job needs */
    /* Not on the wire: the driver explains them in a message of its own. */
    uint64_t module;
    const char *need;
} pxi_cannot_message;

typedef struct pxi_dispatch_message {
    uint64_t lease;
    uint32_t n_attempts;
    const pxi_attempt *attempts;
    const char *need; /* this and the rest: as in a probe */
    pxi_demand_list demands;
    pxi_orphan_list orphans;
} pxi_dispatch_message;

typedef struct pxi_decline_message {
    pxi_job_id job;
    uint64_t lease; /* that is given back; 0 = none */
    uint64_t probe; /* whose reservation is given back; 0 = none */
    pxi_demand_list demands;
    /* This device of the receiver computes the task differently from C. 0 = none */
    uint32_t device;
    uint32_t task;
    uint64_t module;
} pxi_decline_message;

typedef struct pxi_result_message {
    uint32_t n_results;
    const pxi_returned *results;
    uint32_t n_free_slots; /* a hint */
} pxi_result_message;

typedef struct pxi_cancel_message {
    uint32_t n_keys;
    const pxi_key *keys;
    bool is_lost; /* the run above them is repeated elsewhere, and may adopt them */
} pxi_cancel_message;

typedef struct pxi_handshake_message {
    uint64_t number;
    uint32_t n_keys;
    const pxi_key *keys;
    uint32_t n_duplicates; /* the first keys: speculative attempts, and those below one */
    uint64_t patience_ns;  /* of the sender, in a network pause */
    bool is_only_choice;   /* it has no other worker for the attempts */
} pxi_handshake_message;

typedef struct pxi_ack_message {
    uint64_t number; /* of the handshake; 0 = unasked: these attempts have come */
    uint32_t n_reports;
    const pxi_report *reports;
} pxi_ack_message;

typedef struct pxi_shared_message {
    pxi_shared_name name;
} pxi_shared_message;

/* About a part of a program or of a file. No answer comes from behind the end. */
typedef struct pxi_part_message {
    uint64_t module, offset;
    uint64_t file_bytes; /* of the whole; the sender's driver puts it into a PROGRAM */
    /* These belong to a BRING, and are not on the wire. */
    bool alone;      /* ask for it even if another peer of this host is getting it */
    bool is_offered; /* by the receiver's driver: it offers a file of that name */
} pxi_part_message;

/* With bytes, it has one note, which is KNOWN, and the bytes are that result. */
typedef struct pxi_request_message {
    uint32_t n_notes;
    const pxi_request_note *notes;
    uint32_t result_bytes;
    uint64_t run_ns;  /* what it took to compute */
    uint64_t kept_ns; /* of the outcome of a job instead: how long it is still kept */
} pxi_request_message;

/* The bytes of the message say what differs, in the driver's words. */
typedef struct pxi_verified_message {
    pxi_job_id job;
    uint64_t number; /* grows when the sender gets the job anew */
    pxi_verified counts;
} pxi_verified_message;

/* It goes from the home of a request to a peer whose subtasks wait for the next one, and from there to the home of that
 * one (core/requests/chase.c). */
typedef struct pxi_chase_message {
    uint64_t id;
    pxi_request_name at, kept;
    bool is_home;      /* the receiver is the home of `at` */
    bool names;        /* it has come around, and gathers the names of the requests */
    uint64_t n;        /* how far it has come */
    uint64_t every_ns; /* until another one follows: those that it passes need not look meanwhile */
    const char *steps; /* the names so far; NULL = none */
} pxi_chase_message;

/* It has the root or results, or neither. */
typedef struct pxi_inherit_message {
    pxi_job_id job;
    uint64_t run; /* number of the root's run */
    uint64_t
        home; /* peer that the root's peer asks as the home of the outcome; 0 = not chosen yet */
    uint32_t n_heirs;
    uint64_t
        heirs[1 +
              PXI_COPIES_MAX]; /* the peer that runs the root, then its heirs; 0 = to be chosen */
    bool is_waiting;           /* the root has not begun: it waits for the start time of its job */
    const pxi_attempt *root;   /* NULL = it does not come with this message */
    const char *need;          /* with the root, as in a probe */
    uint64_t limit_ns;         /* with the root: time that is left for the job; 0 = any */
    uint32_t n_results;
    const pxi_returned *results; /* with their names; their keys count them */
} pxi_inherit_message;

/* Words of a HEIR message. Their values are on the wire. */
typedef enum pxi_heir_word {
    PXI_HEIR_HAS = 1,       /* to an INHERIT: has_root and last_result say what has come */
    PXI_HEIR_REFUSES = 2,   /* to an INHERIT: err says why the sender cannot be an heir */
    PXI_HEIR_OUTRUN = 3,    /* to an INHERIT: `runner` has taken over the root, as its run `run` */
    PXI_HEIR_ASKS = 4,      /* does the root run there? With has_root */
    PXI_HEIR_CHECKS = 5,    /* is there a tombstone of the job (core/failover/cancelled.c)? */
    PXI_HEIR_CANCELLED = 6, /* here is its tombstone */
    PXI_HEIR_WORD_LAST = PXI_HEIR_CANCELLED,
} pxi_heir_word;

typedef struct pxi_heir_message {
    pxi_heir_word word;
    pxi_job_id job;
    bool has_root;
    bool is_journal_failing; /* set by the sender's driver */
    uint64_t last_result;    /* number of the last result in the INHERIT; 0 = it had none */
    uint32_t err;            /* px_err */
    uint64_t runner, run;
} pxi_heir_message;

typedef struct pxi_data_message {
    pxi_data_word word;
    px_data ref;
    uint64_t read; /* number of the read; 0 = it is of a piece */
    uint32_t n_keys;
    const pxi_key *keys;
    uint32_t err;   /* of GONE: px_err */
    uint32_t fault; /* of WANT: pxi_relay_fault */
    /* of a piece: as its source tells it in FROM, or as the receiver's driver finds it for a PART */
    uint64_t checksum;
    uint64_t offset; /* not on the wire: where the bytes begin in the sender's blob */
} pxi_data_message;

/* Words of an ORPHANS message. Their values are on the wire. */
typedef enum pxi_orphans_word {
    PXI_ORPHANS_SEEK = 1, /* to all peers: the sender is the family's guardian. What is there? */
    PXI_ORPHANS_LIST = 2, /* to a SEEK */
    PXI_ORPHANS_ASK = 3,  /* to its guardian or master: is the family still wanted? */
    PXI_ORPHANS_ASK_RUNNING = 4, /* the same, by a peer where orphans of it run */
    /* Answers to these. */
    PXI_ORPHANS_UNWANTED = 5,
    PXI_ORPHANS_WANTED = 6,    /* its results are */
    PXI_ORPHANS_AWAITED = 7,   /* its runs are, too, because an adopter may still come */
    PXI_ORPHANS_MAKE_ROOM = 8, /* the same, but one is to be stopped: the adopter finds no slot */
    PXI_ORPHANS_ADOPT = 9,     /* to a holder: the orphan of this name is now the attempt `key` */
} pxi_orphans_word;

typedef struct pxi_orphans_message {
    pxi_orphans_word word;
    pxi_job_id job;
    uint64_t family;
    uint64_t reported_ns; /* SEEK: time since the family's master has last reported */
    pxi_orphan_list list;
    /* Fields of ADOPT. */
    pxi_request_name name;
    pxi_key key;
    uint64_t new_family; /* as in pxi_attempt */
} pxi_orphans_message;

/* ---- messages -------------------------------------------------------------------------------- */

#define PXI_MESSAGES(X)                                                                            \
    X (HELLO, 1)   /* to an address: here I am; answered by WELCOME or REFUSED */                  \
    X (WELCOME, 2) /* own record first, then a sample of the view */                               \
    X (GOSSIP, 3)  /* own record first, then a sample; answered by GOSSIP_REPLY */                 \
    X (GOSSIP_REPLY, 4)                                                                            \
    X (LEAVE, 5)      /* to view and relations: no new work; goes away when it has finished */     \
    X (REFUSED, 6)    /* you cannot be here: err says why */                                       \
    X (PROBE, 7)      /* busy or free? Attempts may ride along */                                  \
    X (OFFER, 8)      /* free: a lease for n_slots. To a probe, to a reservation, or unasked */    \
    X (BUSY, 9)       /* to a probe */                                                             \
    X (CANNOT, 10)    /* to a probe: module missing, or leaving */                                 \
    X (DISPATCH, 11)  /* attempts under a lease */                                                 \
    X (DECLINE, 12)   /* gives back a lease or a reservation */                                    \
    X (RESULT, 13)    /* of attempts */                                                            \
    X (CANCEL, 14)    /* attempts no longer wanted */                                              \
    X (HANDSHAKE, 15) /* master: what I believe you have of mine */                                \
    X (HANDSHAKE_ACK, 16) /* worker: what I have of yours */                                       \
    X (FETCH, 17)         /* worker: a shared input that attempts of yours need */                 \
    X (SHARED, 18)        /* to a FETCH: it, or that it is not here any more */                    \
    X (BRING, 19)         /* a part of a program that tasks need and that the sender lacks */      \
    X (PROGRAM, 20)       /* to a BRING: the part, or that it cannot be had here */                \
    X (REQUEST, 21)       /* to the home of requests: what the sender wants, computes or knows */  \
    X (ANSWER, 22)        /* from the home of requests: what to do about them, or a result */      \
    X (VERIFIED, 23)      /* to the peer of a job's root: which results the sender has compared */ \
    X (CHASE, 24)         /* from home to home: looks for requests that wait for each other */     \
    X (INHERIT, 25)       /* to an heir: the root of a job, or results of its subtasks */          \
    X (HEIR, 26)          /* to an INHERIT, and other words about a kept root */                   \
    X (DATA, 27)          /* about resident results */                                             \
    X (ORPHANS, 28)       /* about subtrees whose master is lost */

typedef enum pxi_message_kind {
#define PXI_MESSAGES_ENUM(name, value) PXI_##name = value,
    PXI_MESSAGES (PXI_MESSAGES_ENUM)
#undef PXI_MESSAGES_ENUM
} pxi_message_kind;

#define PXI_MESSAGE_LAST PXI_ORPHANS

typedef struct pxi_message {
    pxi_message_kind kind;
    uint64_t from, from_incarnation; /* sender */
    uint64_t to, to_incarnation;     /* 0 = the peer at the address, unknown yet (HELLO) */
    uint32_t to_anchor;              /* that the sender expects of the receiver; 0 = any */
    uint32_t detect_ms;              /* as in the sender's record */
    /* set by the receiver's driver: it came over a link that may carry programs and files (pxi_peer.is_trusted) */
    bool is_trusted;

    /* A shared input, a part of a program, a known result, a difference or data comes as its only payload frame. */
    bool has_bytes;
    uint64_t blob; /* local handle of those bytes */

    /* The best values (base/best.h) and the bulletin of one job. The driver adds them to messages of any kind; the
     * core may name the job, if the body does not. */
    pxi_job_id best_job;
    uint32_t n_bests;
    const struct pxi_best *bests;
    const struct pxi_bulletin *bulletin; /* NULL = none */

    union {                        /* only the member of its kind is valid; a LEAVE has none */
        pxi_gossip_message gossip; /* HELLO, WELCOME, GOSSIP, GOSSIP_REPLY */
        pxi_refused_message refused;
        pxi_probe_message probe;
        pxi_offer_message offer;
        pxi_busy_message busy;
        pxi_cannot_message cannot;
        pxi_dispatch_message dispatch;
        pxi_decline_message decline;
        pxi_result_message result;
        pxi_cancel_message cancel;
        pxi_handshake_message handshake;
        pxi_ack_message ack;         /* HANDSHAKE_ACK */
        pxi_shared_message shared;   /* FETCH, SHARED */
        pxi_part_message part;       /* BRING, PROGRAM */
        pxi_request_message request; /* REQUEST, ANSWER */
        pxi_verified_message verified;
        pxi_chase_message chase;
        pxi_inherit_message inherit;
        pxi_heir_message heir;
        pxi_data_message data;
        pxi_orphans_message orphans;
    };
} pxi_message;

/* ---- what several kinds have ----------------------------------------------------------------- */

typedef struct pxi_attempt_list {
    const pxi_attempt *items;
    uint32_t n;
} pxi_attempt_list;

typedef struct pxi_result_list {
    const pxi_returned *items;
    uint32_t n;
} pxi_result_list;

static inline pxi_attempt_list pxi_message_attempts (const pxi_message *message)
{
    switch (message->kind) {
    case PXI_PROBE:
        return (pxi_attempt_list){message->probe.attempts, message->probe.n_attempts};
    case PXI_DISPATCH:
        return (pxi_attempt_list){message->dispatch.attempts, message->dispatch.n_attempts};
    case PXI_INHERIT:
        return (pxi_attempt_list){message->inherit.root, message->inherit.root != NULL};
    default:
        return (pxi_attempt_list){0};
    }
}

static inline pxi_result_list pxi_message_results (const pxi_message *message)
{
    switch (message->kind) {
    case PXI_RESULT:
        return (pxi_result_list){message->result.results, message->result.n_results};
    case PXI_INHERIT:
        return (pxi_result_list){message->inherit.results, message->inherit.n_results};
    default:
        return (pxi_result_list){0};
    }
}

/* Return the job that the message names; all 0 = none. */
static inline pxi_job_id pxi_message_job (const pxi_message *message)
{
    switch (message->kind) {
    case PXI_PROBE:
        return message->probe.job;
    case PXI_OFFER:
        return message->offer.job;
    case PXI_DISPATCH:
        return message->dispatch.attempts[0].job;
    case PXI_DECLINE:
        return message->decline.job;
    case PXI_VERIFIED:
        return message->verified.job;
    case PXI_INHERIT:
        return message->inherit.job;
    case PXI_HEIR:
        return message->heir.job;
    default:
        return (pxi_job_id){0};
    }
}

/* Return the id of the probe that the message answers; 0 = none. */
static inline uint64_t pxi_message_answers (const pxi_message *message)
{
    return message->kind == PXI_OFFER    ? message->offer.probe
           : message->kind == PXI_BUSY   ? message->busy.probe
           : message->kind == PXI_CANNOT ? message->cannot.probe
                                         : 0;
}

static inline bool pxi_message_is_gossip (const pxi_message *message)
{
    return message->kind >= PXI_HELLO && message->kind <= PXI_GOSSIP_REPLY;
}

static inline bool pxi_message_of_requests (const pxi_message *message)
{
    return message->kind == PXI_REQUEST || message->kind == PXI_ANSWER;
}

/* Return whether a received message may be handed to the core: only trusted peers exchange programs and files. */
static inline bool pxi_message_is_allowed (const pxi_message *message)
{
    return message->is_trusted || (message->kind != PXI_BRING && message->kind != PXI_PROGRAM);
}

/* Return whether the message is between the reader of a piece and its holder. */
static inline bool pxi_message_is_relayed (const pxi_message *message)
{
    return message->kind == PXI_DATA && message->data.word <= PXI_DATA_NONE && !message->data.read;
}

/* Return whether the message answers a request for bytes, with them or without. */
static inline bool pxi_message_is_reply (const pxi_message *message)
{
    return message->kind == PXI_SHARED || message->kind == PXI_PROGRAM ||
           (message->kind == PXI_DATA && message->data.word != PXI_DATA_READ);
}

const char *pxi_message_name (pxi_message_kind kind);

#endif
