/* The answers of all peers of a cluster so far, joined for people who look at it. One thread makes all calls.
 *
 * Answers come again and again, each with what is newer. Times are readings of this host's monotonic clock in ms. */
#ifndef TOOLS_COMMON_HTTP_CLUSTER_H
#define TOOLS_COMMON_HTTP_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "agent/json.h"
#include "agent/monitor/status.h"
#include "base/assert.h"
#include "core/message.h"

enum {
    WINDOW_MS = 300000, /* bars are kept for so long */
    LATE_MS = 1500,     /* a host is silent if it is so late with an answer */
    KINDS_MAX = 256,    /* names of tasks */
    LANES_MAX = 1024,   /* of one host: peerd has at most so many slots */
    BARS_MAX = 8192,    /* of one lane */
};

/* One task on one slot, or several short ones of a kind that followed each other. */
struct bar {
    int32_t kind;              /* in cluster.kinds; -1 = not known */
    uint64_t job;              /* job_key () of its id; 0 = not known */
    uint64_t begin_ms, end_ms; /* end_ms 0 = it still runs */
    uint64_t n;
};

struct lane {
    struct bar *bars; /* the oldest first */
    uint32_t n, n_max;
};

struct host {
    char address[64];
    json_t *told; /* members of its last answer: see `kept` in hosts.c */
    uint64_t heard_ms;
    int64_t offset_ms;        /* our clock minus that of its host */
    int32_t kinds[KINDS_MAX]; /* those of its last answer, in cluster.kinds */
    uint32_t n_kinds, n_lanes;
    struct lane *lanes;
};

/* How far a job was at two moments: for its expected end. */
struct progress {
    uint64_t job, begin_ms, seen_ms;
    uint64_t at_ms[2], done[2]; /* the older one first */
};

enum { JOBS_MAX = 400, FINISHED_MAX = 50, PROGRESS_MAX = 512 };

struct cluster {
    struct host *hosts[PXI_STATUS_PEERS_MAX]; /* the own one is the first */
    uint32_t n_hosts;
    json_t *failures; /* as docs/reference/http-api.md has them */
    uint32_t n_failures_cut;
    uint64_t n_failures_seen;
    uint64_t failure_cut_ms;              /* when the newest of those was */
    json_t *kinds, *kind_numbers;         /* names, and their places */
    uint64_t number, began_ms, period_ms; /* of the snapshot; of the links; between questions */
    char problem[PX_WHY_SIZE];            /* why nobody can be asked; "" = none */
    struct progress progress[PROGRESS_MAX];
};

bool cluster_init (struct cluster *cluster);
void cluster_fini (struct cluster *cluster);

/* hosts.c: take what a peer has answered. */
void cluster_take (struct cluster *cluster, const char *address, const json_t *answer,
                   uint64_t now_ms);
/* Forget hosts that have left. */
void cluster_forget (struct cluster *cluster, uint64_t now_ms);
/* Return the place of a name in `kinds`; -1 = there are too many. */
int32_t cluster_kind (struct cluster *cluster, const char *name);

/* Return the peer with this name; NULL = it has not answered. */
const struct host *cluster_find (const struct cluster *cluster, const char *name);
/* Write a text that is the same for all peers of one machine, and return it. */
const char *cluster_machine (const json_t *told, const char *address, char text[64]);
/* Count the slots of all peers that answer. Processors that several peers of a machine share count once,
 * both as slots and as used ones. */
void cluster_count_slots (const struct cluster *cluster, uint64_t now_ms, uint64_t *slots,
                          uint64_t *used);
/* Return a new object that says, by the names of peers, how they are slow. */
json_t *cluster_slow (const struct cluster *cluster);
/* Return a new array with the slot time of each user, on all peers that answer. */
json_t *cluster_users (const struct cluster *cluster, uint64_t now_ms);
/* Return why a peer does not answer, by its entry in the `peers` of another one. */
const char *cluster_why_unreached (const json_t *peer);
/* Return whether two entries have the same `name` or the same `address`. */
bool cluster_is_same_peer (const json_t *one, const json_t *other);

/* lanes.c */
void lanes_take (struct host *host, const json_t *answer, uint64_t now_ms);
bool lanes_resize (struct host *host, uint32_t n);
void lanes_forget (struct host *host, uint64_t now_ms);
/* Return the bar of the task that runs now; NULL = the slot is free. */
const struct bar *lane_running (const struct lane *lane);

/* errors.c: a pxi_status_fn for PXI_STATUS_ERRORS. Keep the best description of each job in the object `by_id`. */
void errors_take (void *by_id, const char *address, const json_t *answer);
/* The same for PXI_STATUS_JOBS, and running jobs. */
void running_take (void *by_id, const char *address, const json_t *answer);

/* failures.c */
/* Return a new array with the failures that workers report and the errors of the jobs, each once, the newest first.
 * The cluster forgets the failures of jobs that have succeeded. */
json_t *failures_join (const struct cluster *cluster, const json_t *jobs, const json_t *finished,
                       uint64_t now_ms);
void failures_take (struct cluster *cluster, const struct host *host, const json_t *answer);
void failures_forget (struct cluster *cluster, uint64_t now_ms);

/* jobs.c: return the jobs of all peers, each once, the oldest first; *n_cut = those for which there was no room. */
json_t *jobs_join (struct cluster *cluster, uint64_t now_ms, uint32_t *n_cut);
/* Return a new array of the jobs that have ended recently and are not in `running`, the latest first. */
json_t *jobs_finished (const struct cluster *cluster, const json_t *running, uint64_t now_ms);
/* Return the name that a job has given itself, or else that of its root task. */
const char *job_title (const json_t *job);
/* Return a number for the id of a job; 0 = it is empty. */
uint64_t job_key (const char *id);

/* progress.c: return what is remembered of a running job, and set its `left_ms` if there is an estimate. */
struct progress *progress_find (struct cluster *cluster, const json_t *job, uint64_t now_ms);
void progress_estimate (struct progress *seen, json_t *job, uint64_t now_ms);

/* The job_key () of each job in a list. */
struct job_keys {
    uint64_t all[JOBS_MAX + FINISHED_MAX];
    int32_t n, n_running;
};

/* placement.c */
void job_keys_add (struct job_keys *to, const json_t *jobs);
/* Return the index of a key; -1 = it is not listed. */
int32_t job_keys_find (const struct job_keys *jobs, uint64_t key);
/* Set `hosts` of each job: the indexes of the peers that have run its tasks within WINDOW_MS. */
void placement_add_hosts (const struct cluster *cluster, json_t *jobs);
/* Add the names of other jobs to the `why` of each running job that waits for their slots. */
void placement_name_occupants (const struct cluster *cluster, json_t *jobs);

/* redact.c: return a new copy of the state in docs/reference/http-api.md, with only the texts that need no token. */
json_t *redact_state (json_t *state);

/* Everything as JSON, at most some hundred KB. The caller frees both texts; NULL = out of memory. */
struct snapshot {
    char *whole, *redacted;
};

/* snapshot.c */
struct snapshot snapshot_write (struct cluster *cluster, uint64_t now_ms);

static inline uint64_t silent_after_ms (const struct cluster *cluster)
{
    return cluster->period_ms + LATE_MS;
}

/* ---- reading JSON of others: a wrong type counts as a missing member -------------------------- */

static inline bool is_set (const json_t *object, const char *name)
{
    return json_is_true (json_object_get (object, name));
}

/* Insert an item into an array that is sorted by the time `member`, the newest first. Takes the item. */
static inline void insert_by_time (json_t *array, json_t *item, const char *member)
{
    size_t place = 0;
    while (number_of (json_array_get (array, place), member) > number_of (item, member))
        place++;
    json_array_insert_new (array, place, item);
}

#endif
