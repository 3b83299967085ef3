/* The inside of client/fleet.h. Each file uses only those above it.
 *
 *     hosts.c     the list of hosts, and which of them may run commands
 *     peers.c     opens the peers of this process
 *     plan.c      completes the plan that all hosts get
 *     jobs.c      submits, cancels and finishes jobs
 *     explain.c   says why a job has found no host, or has failed
 *     notices.c   receives the coordinator's news about running attempts
 *     results.c   receives, queues and commits results
 *     requests.c  sends requests and orders to the roots
 *     lanes.c     finds, opens and closes the lanes
 *     ../fleet.c  opens and closes the whole */
#ifndef PXI_COMMANDS_CLIENT_FLEET_STATE_H
#define PXI_COMMANDS_CLIENT_FLEET_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "cli/local.h"
#include "cli/watch.h"
#include "commands/client/fleet.h"

enum { OTHERS_MAX = 1024, LANES_MAX = 96 };
#define FLEET_OWN_NS                                                                               \
    UINT64_C (10000000000) /* for the peers that this process has started to respond */

/* An end that fleet_take () has not returned yet. */
struct queued_end {
    fleet_end end;
    struct queued_end *next;
    bool is_staged; /* coordinator_stage () has seen it */
};

/* A job, and the thread that receives the results from its root. */
typedef struct lane {
    fleet *in;
    px_job *job; /* NULL = the lane is free */
    fleet_terms terms;
    uint64_t n_sent, n_ended; /* pieces; the latter only of persistent workers */
    pthread_t thread;
    bool has_thread;
    bool has_state;  /* its workers may keep values or suspended tasks */
    bool is_refused; /* fleet_take () has returned its end */
    atomic_bool is_over;
} lane;

struct fleet {
    fleet_plan plan;
    struct local_cluster local;
    px_peer *submitter;       /* it has the jobs */
    px_peer *local_peer;      /* it has the slots of this host; NULL = none */
    coordinator *coordinator; /* NULL = none */
    text input;               /* of each root */
    lane lanes[LANES_MAX];
    int n_lanes; /* that were ever used */
    /* With --not-here, a local peer of this name is opened only for DRIVER_LOCAL; "" = there is no such case. */
    char reserve[PX_NAME_SIZE_MAX + 1];
    px_peer_other others[OTHERS_MAX];
    size_t n_others;
    atomic_bool has_changed;
    atomic_bool has_announced; /* that a host runs commands in place */
    uint64_t flush_ns;         /* when `waiting` leaves at the latest; 0 = not decided */
    text waiting;              /* requests that leave together, */
    lane *waiting_for;         /* in this lane */
    uint32_t n_waiting, batch;
    uint64_t n_begun;
    command_orders orders;
    uint32_t n_slots;  /* at the last fleet_look () */
    text collected;    /* pieces of a detached job */
    watch_t watch;     /* of its submission */
    bool is_over;      /* the first job has ended, and all its results were returned */
    bool is_cancelled; /* by fleet_cancel () */
    bool has_tickets;  /* the coordinator decides which results count, or receives large outputs */
    bool has_roots;    /* a result has come from a virtual root */
    pthread_mutex_t lock; /* protects what follows */
    struct queued_end *first, *last;
    text heartbeats;
    system_news news;
};

#define EACH_LANE(at, of)                                                                          \
    for (lane *at = (of)->lanes; at < (of)->lanes + (of)->n_lanes; at++)                           \
        if (at->job)

static inline bool fleet_has_live_files (const fleet_plan *plan)
{
    return plan->place->live && *plan->place->live;
}

/* As for other hosts, a number in the host list overrides -j. */
static inline uint32_t fleet_local_slots (const fleet_plan *plan)
{
    return plan->local_slots ? plan->local_slots : plan->slots;
}

/* hosts.c: update the list, and return true if it has a peer of another host. */
bool hosts_know_other (fleet *of);

/* peers.c: open the submitter, and the peers that run commands on this host. False: the error was printed. */
bool peers_open (fleet *of, const fleet_plan *plan);
/* The same for the peer named of->reserve. */
bool peers_open_reserve (fleet *of);

/* plan.c: fill in the rest of of->plan.head, and write the input of the roots. */
void plan_complete (fleet *of);

/* jobs.c: submit the job of a lane. `why` has PX_WHY_SIZE bytes. */
px_err jobs_submit (lane *to, px_job_options *options, const text *input, char *why);

/* explain.c: print why the first job has ended before its commands, unless it was cancelled. */
void explain_early_end (const fleet *of);

/* notices.c: add its callbacks to the coordinator's plan. */
void notices_subscribe (const fleet *of, coordinator_plan *to);

/* results.c: exit after an error that would lose an output. errno has the error. */
_Noreturn void fleet_fail (const char *what);
/* Add an end to those that fleet_take () returns. */
void results_add_end (fleet *to, const fleet_end *added);
/* The `finish` of the coordinator, whose context is the fleet. */
bool results_take_finished (void *context, uint64_t serial, const void *results, size_t size);
/* The function of a lane's thread, whose context is the lane. */
void *results_receive (void *context);
/* Drop the queued ends of a lane. */
void results_drop_lane (fleet *of, int index);

/* requests.c: send the current orders to one lane. */
void requests_send_orders (const lane *to);

/* lanes.c: return the index of a new lane, FLEET_FULL or FLEET_REFUSED. */
int lanes_open (fleet *of, fleet_terms terms, char *why);
/* Cancel the job of a lane, and wait for its thread. */
void lanes_stop (lane *of);
void lanes_close (lane *closed);
/* Add a constraint, which may be NULL, to the terms of a lane. */
void lanes_add_need (fleet_terms *to, const char *need);

#endif
