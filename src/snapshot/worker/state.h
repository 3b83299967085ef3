/* A worker's pages, its copies of snapshots, and its sandboxes. Failures are those of a task, mostly by
 * px_task_cannot (). */
#ifndef PXI_SNAPSHOT_WORKER_STATE_H
#define PXI_SNAPSHOT_WORKER_STATE_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>
#include <time.h>

#include <peerexec/ask.h>
#include <peerexec/publish.h>
#include <peerexec/wait.h>

#include "snapshot/notes.h"
#include "snapshot/worker/ahead.h"
#include "snapshot/worker/system.h"

#define PXI_SNAPSHOT_GONE                                                                          \
    "the submitting host did not provide the snapshot of the program's memory, perhaps because "   \
    "the loop has ended"

typedef struct pxi_sandbox {
    struct pxi_sandbox *next;
    struct pxi_reaper *reaper; /* NULL on a worker */
    pid_t pid;                 /* of the reaper, if there is one */
    int socket;
    uint64_t site;           /* of its loop */
    uint64_t id, n_branches; /* the id is that of its first inner snapshot; 0 = it has had none */
} pxi_sandbox;

/* The pages that a sandbox had changed when it opened a branch. A pxi_page_sum for each follows, in ascending order.
 * The broadcast data of the branch has such a record for each enclosing sandbox, the outermost one first. */
typedef struct pxi_delta {
    px_data pages;
    uint64_t n_pages;
    uint64_t sandbox, number; /* a later branch of the same sandbox ends this one */
    pxi_inherited inherited;
} pxi_delta;

enum { PXI_LAYER_CLAIMED = PXI_LAYER_UNREADABLE + 1 }; /* a task is fetching the page */

typedef struct pxi_copy_segment {
    struct pxi_copy_segment *next;
    pxi_cached *cached;
    uint16_t layers[PXI_SEGMENT_PAGES];
    /* in an inner copy: a task is fetching all its pages, or has done so */
    bool is_claimed, has_deltas;
} pxi_copy_segment;

/* The pages of the cache that are known to belong to one snapshot. */
typedef struct pxi_copy {
    struct pxi_copy *next; /* the most recently used one comes first */
    struct pxi_copy *base; /* the copy of the submitter's snapshot, which may be this one */
    uint64_t snapshot;
    pxi_delta delta;    /* the innermost one; all 0 in a base */
    pxi_layout *layout; /* of a base; NULL = it has not arrived */
    int64_t clock_offset_ns;
    uint64_t trip_ns; /* of the question for the layout */
    /* size of the cache plus the free memory, at the first check of a base; 0 = none */
    uint64_t limit_bytes;
    pxi_map by_address;
    pxi_copy_segment *segments;
    pxi_sandbox *idle;
    uint32_t n_users; /* tasks and inner copies */
    bool is_claimed;  /* a task is fetching the layout */
    bool has_wished;  /* PXI_ASK_MORE was sent */
    bool lacks_room;  /* it has ended because the cache was discarded */
    bool is_ended;    /* it pins no pages, so its sandboxes may see anything */
} pxi_copy;

typedef struct pxi_worker {
    pthread_mutex_t lock; /* of all fields, and of all copies */
    pxi_page_cache cache;
    pxi_libraries libraries;
    pxi_ahead ahead;
    pxi_copy *copies;
    pxi_sandbox *killed; /* that have not been reaped */
    struct pxi_worker_waiter *waiters;
    struct pxi_point_name *points;
    uint32_t n_stalled;     /* visits */
    bool has_started;       /* it has fetched the program's runtime */
    uint64_t n_oom_kills;   /* in the control group, before this job */
    uint64_t checked_bytes; /* size of the cache at the last check for room */
    /* free memory without which it is not filled again; 0 = it has had room */
    uint64_t refused_bytes;
    uint64_t spare_until_bytes; /* size up to which it may grow on a guess without another check */
    char no_room[PX_BYSTANDER_WHY_SIZE]; /* why it was last discarded */
    /* Why this host will run no more chunks of the job; "" = it may. Each try would crash, or call the OOM killer. */
    char unsuitable[PX_BYSTANDER_WHY_SIZE];
} pxi_worker;

/* One task's use of a copy. */
typedef struct pxi_visit {
    pxi_worker *worker;
    px_task *task;
    const pxi_loop_chunk *chunk;
    const char *deltas; /* the broadcast data of an inner loop */
    size_t deltas_size;
    pxi_copy *copy;
    pxi_sandbox *sandbox;
    uint64_t wait_ns; /* in which its sandbox has waited for pages */
    uint64_t n_misses;
    uint64_t missed_bytes; /* that faults have fetched */
    /* recent time in which it has waited for pages, less that in which it has run */
    uint64_t lag_ns;
    bool is_stalled;
    bool looks_ahead;  /* to the footprints of the neighbouring chunks */
    bool has_deferred; /* pages that its items have used before are still to be compared */
} pxi_visit;

static inline uint64_t pxi_worker_clock_ns (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* ---- copy.c: with the lock, which waiting releases ---- */
/* Set visit->copy, and fetch its layout. Call pxi_copy_leave () in any case. */
px_err pxi_copy_enter (pxi_visit *visit);
void pxi_copy_leave (pxi_visit *visit);
/* Return an error if the copy has ended. */
px_err pxi_copy_check (const pxi_visit *visit);
/* End all copies, and discard all pages. */
void pxi_copies_clear (pxi_worker *worker);
/* Return the readable region of the submitter that contains an address; NULL = none does. */
const pxi_region *pxi_copy_region (const pxi_copy *copy, uint64_t address);
/* Return the system libraries of a visit's snapshot; NULL = those of another snapshot have replaced them. */
pxi_libraries *pxi_copy_libraries (const pxi_visit *visit);
/* Return the segment that contains an address, which is added if it is new. NULL = out of memory. */
pxi_copy_segment *pxi_copy_segment_at (pxi_worker *worker, pxi_copy *copy, uint64_t address);
/* Write the layers of that segment as a sandbox sees them, after pxi_deltas_fetch (). */
void pxi_copy_layers (const pxi_copy *copy, uint64_t address, uint16_t layers[PXI_SEGMENT_PAGES]);
/* Set the layer of a page, and keep the cache from replacing that version. */
void pxi_copy_pin (pxi_copy_segment *segment, uint64_t address, unsigned layer);
/* Wait for pxi_worker_notify (). */
px_err pxi_worker_await (pxi_visit *visit);
void pxi_worker_notify (const pxi_worker *worker);

/* ---- fetch.c: the same ---- */
/* Pages that a task has claimed. All 0 = none. */
typedef struct pxi_claims {
    pxi_page_sum *pages;
    size_t n, room;
} pxi_claims;

typedef enum pxi_claim_choice {
    PXI_CLAIM_CACHED = 1,
    PXI_CLAIM_NEW = 2,
    PXI_CLAIM_ALL = 3,
    PXI_CLAIM_UNCHANGED = 5, /* cached ones, which are discarded if they have changed */
} pxi_claim_choice;

/* Claim pages that the base copy is missing. Only PXI_CLAIM_ALL claims new pages of mapped files. False: out of
 * memory. */
bool pxi_fetch_claim (pxi_visit *visit, pxi_claims *claims, pxi_extent pages,
                      pxi_claim_choice choice);
/* Get the claimed pages from the submitter, and free the claims. `is_awaited`: the chunk needs them now. */
px_err pxi_fetch_claimed (pxi_visit *visit, pxi_claims *claims, bool is_awaited);
/* Ask a question without pages. `answer` may be NULL, and is valid until the next question. */
px_err pxi_fetch_ask (pxi_visit *visit, pxi_question_kind kind, const void **answer, size_t *size);
/* Tell the submitter if this changes whether the worker's chunks wait for pages. */
px_err pxi_fetch_set_stalled (pxi_visit *visit, bool is_stalled);
/* Return an error, and discard all pages, if the cache has grown too large for the host. */
px_err pxi_fetch_check_room (pxi_visit *visit);

/* ---- delta.c: the same ---- */
/* Return the innermost delta; NULL = there is none, or the broadcast data is malformed. */
const pxi_delta *pxi_deltas_last (const pxi_visit *visit);
/* Get all pages of one segment that enclosing sandboxes have changed. */
px_err pxi_deltas_fetch (pxi_visit *visit, pxi_copy_segment *segment);

/* ---- supply.c: the same, except for the last two ---- */
/* Fetch the pages that a sandbox needs to start, and those that all items of the loop use. */
px_err pxi_supply_begin (pxi_visit *visit);
/* Read ahead until nothing more is wanted. */
px_err pxi_supply_rest (pxi_visit *visit);
/* Cache the output pages of a result, which the next snapshot will probably contain. */
void pxi_supply_keep (pxi_visit *visit, const pxi_chunk_result *result);
/* Fetch the first of these pages, and usually the others, and write the layers of its segment. */
px_err pxi_supply_pages (pxi_visit *visit, pxi_extent pages, uint16_t layers[PXI_SEGMENT_PAGES]);
/* Read ahead until the sandbox's socket is readable. */
px_err pxi_supply_await (pxi_visit *visit);

/* ---- touched.c: with the lock ---- */
/* Note in its loop's footprint what a sandbox has touched, before it is killed. */
void pxi_touched_read (pxi_worker *worker, const pxi_sandbox *sandbox);

/* ---- talk.c: without the lock; PX_ELOST means that the sandbox has died ---- */
px_err pxi_sandbox_send (const pxi_visit *visit, const void *bytes, size_t size);
px_err pxi_sandbox_receive (const pxi_visit *visit, void *to, size_t size);
/* Answer the sandbox's requests for pages and for its share, and set the head of its first other message. */
px_err pxi_sandbox_serve (pxi_visit *visit, pxi_chunk_result *head);

/* ---- branch.c: the same ---- */
/* Run an inner loop as a branch. Then set the next head, as pxi_sandbox_serve () does. */
px_err pxi_worker_branch (pxi_visit *visit, pxi_chunk_result *head);
void pxi_worker_free_points (pxi_worker *worker);

/* ---- launch.c: with the lock, except for the last one ---- */
/* Start a sandbox, after pxi_supply_begin (). This releases the lock meanwhile. NULL: errno says why not. */
pxi_sandbox *pxi_sandbox_launch (const pxi_visit *visit);
/* Kill a list of sandboxes. They are reaped by a later call, since unmapping their memory takes long. */
void pxi_sandboxes_kill (pxi_worker *worker, pxi_sandbox **list);
/* Kill and free it, and return its status as waitpid () sets it. */
int pxi_sandbox_end (pxi_sandbox *sandbox);

/* ---- suitable.c ---- */
/* Write why this CPU cannot run the program, after a sandbox has met an unknown instruction in `library`, which may be
 * "". `cpu` has the submitter's features. */
void pxi_cpu_explain (const uint32_t cpu[PXI_CPU_WORDS], const char *library, char *why,
                      size_t size);
/* Return an error if this host cannot store or map the layout. */
px_err pxi_host_check (px_task *task, const pxi_layout *layout);
/* Return whether this host and its control groups have room for `size_bytes` more. If not, write the reason, in which
 * `what` needs `total_bytes`. */
bool pxi_host_has_room (uint64_t size_bytes, const char *what, uint64_t total_bytes,
                        char why[PX_BYSTANDER_WHY_SIZE]);

#endif
