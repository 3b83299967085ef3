/* The inside of the coordinator.
 *
 *     ../coordinator.c   its life, and its tickets
 *     answer.c    the threads that answer questions
 *     decide.c    whether a question is granted, refused or deferred
 *     results.c   large outputs and commits
 *     live.c      publications of live files
 *
 * Locks are taken in this order: a ticket's `receiving`, the coordinator's `committing`, the coordinator's `lock`. */
#ifndef PXI_COMMANDS_FILES_COORDINATOR_STATE_H
#define PXI_COMMANDS_FILES_COORDINATOR_STATE_H

#include <pthread.h>

#include "base/list.h"
#include "base/map.h"
#include "commands/files/coordinator.h"
#include "commands/files/marks.h"
#include "commands/files/packs.h"
#include "commands/files/publications.h"
#include "commands/files/staging.h"
#include "commands/files/leases.h"
#include "commands/protocol/questions.h"
#include "commands/support/table.h"

enum { SENDERS_MAX = 32 /* at once: each needs a descriptor, and memory for a chunk */ };
enum { THREADS = 4, LISTS = 6, WAITS = -1 /* in place of a reply_kind */ };

typedef struct ticket {
    pxi_list in_coordinator;
    coordinator_ticket told;
    text strings; /* of told.names and told.aborted_at */
    size_t n_strings[LISTS];
    uint64_t proof;                 /* of the attempt that has finished */
    exports *policy;                /* made at its first use */
    exports *widened[MOUNT_PLACES]; /* the same, for each reach */
    pthread_mutex_t receiving;      /* protects the inbox, the streams and `early` */
    commit_early *early;
    inbox outputs;
    streams streamed;
    uint64_t published[2]; /* the attempt and the sequence number of the last publication, */
    text published_facts;  /* and its reply */
    publications live;
    bool is_stale; /* the finished attempt was overtaken by another's publication */
    upload *log;   /* a large one between its validation and its commit */
    text written;  /* facts for the reply to a persistent worker */
    text accesses; /* the summary of its log, if the plan asks for one */
    uint32_t n_users;
    bool is_done;
    uint64_t claimant; /* the attempt that runs in place; 0 = none */
    pid_t pid;         /* of the claimant; 0 = it is on another host */
    bool is_own;       /* the claimant is a slot of this process, so its pid is unique */
    uint64_t lost_ns;  /* by the coordinator's clock: when the claimant counts as lost */
    uint64_t quiet_ns; /* when a heartbeat is overdue */
    uint64_t runner, runner_lost_ns; /* the oldest living attempt, and when it counts as lost */
    uint64_t direct, direct_proof;   /* the attempt that may return a direct result; 0 = none */
    coordinator_progress progress;
    int64_t sent_ns;                /* Unix time */
    uint64_t submitted_ns;          /* by pxi_clock_ns () */
    uint64_t added_ns, expected_ns; /* the latter: when its outputs are overdue */
    uint64_t sender, sender_ns;     /* the attempt that may send chunks, and until when */
} ticket;

struct coordinator {
    coordinator_plan plan;
    pthread_t threads[THREADS];
    int n_threads;
    leases *leases;
    packs *packs;
    marks marks;
    staging staging;
    pthread_mutex_t committing;
    pthread_mutex_t lock; /* protects what follows, and the tickets */
    pxi_map by_serial;
    pxi_list tickets;
    table publishers; /* by the number of a command that has published: the name of that peer */
    table modes;      /* the file_mode of each host, as a byte */
    text waiting;     /* an array of questions */
    text output;      /* live_chunks */
    uint64_t now_ns, ticked_ns;
    uint64_t excess_ns; /* see coordinator_set_excess () */
    uint64_t turn, turn_ns;
    uint64_t senders[SENDERS_MAX]; /* serial numbers plus 1 of the tickets that got a sender last */
    uint64_t batch[COORDINATOR_BATCH_MAX]; /* serial numbers of the tickets that were staged last */
    size_t n_batched;                      /* so far */
    bool is_closing, has_claims;
};

/* ---- ../coordinator.c -------------------------------------------------------------------------------- */

/* Lock the coordinator, and advance its clock. */
void coordinator_lock_now (coordinator *of);
/* Return a ticket for ticket_release (); NULL = there is none. Call the first with the lock, the second without. */
ticket *ticket_acquire (coordinator *in, uint64_t serial);
ticket *ticket_find (coordinator *in, uint64_t serial);
/* `of` may be NULL. */
void ticket_release (coordinator *in, ticket *of);
/* Return the policy for an attempt with this proof. Commands that run in place need none. NULL: out of memory, or no
 * files are served. */
const exports *ticket_policy (coordinator *in, ticket *of, uint64_t proof);
/* Add the reply to a QUESTION_PATHS. */
void ticket_describe_paths (coordinator *in, ticket *of, text *to);

/* ---- answer.c --------------------------------------------------------------------------------- */

/* The function of the coordinator's threads. */
void *answer_all (void *context);

/* ---- decide.c, with the lock held ------------------------------------------------------------- */

lease_client decide_client (const coordinator *in, const ticket *of, const question_head *head);
/* Return a reply_kind, or WAITS. */
int decide_question (coordinator *in, ticket *of, const question_head *head, const char *peer);

/* ---- live.c ----------------------------------------------------------------------------------- */

/* With the lock held, note a question that is otherwise granted. Return false for a publication that must wait. */
bool live_decide (coordinator *in, ticket *of, const question_head *head, const char *peer);
/* Carry out a QUESTION_PUBLISH, and add the records of its reply. */
reply_kind live_publish (coordinator *in, ticket *of, const question_head *asked, const char *bytes,
                         size_t size, text *to);

#endif
