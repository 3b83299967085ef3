/* The policy of `peer-up --slurm`: when to submit an allocation, when to cancel one, and when to stop. It does no I/O,
 * and reads no clock. Each round, the caller passes what it sees to scaling_observe (), and then asks
 * scaling_decide (). */
#ifndef TOOLS_PEER_UP_SCALING_H
#define TOOLS_PEER_UP_SCALING_H

#include <stddef.h>

#include "store/load.h"

enum {
    ALLOCATIONS_MAX = 1024 /* the largest --max */,
    CLUSTERS_SIZE = 256,
    SCALING_WHY_SIZE = 400
};

/* A peerd in a Slurm job. */
typedef struct scaling_node {
    uint64_t job;
    bool is_live; /* it has not left, and still refreshes its load */
    pxi_load load;
} scaling_node;

typedef struct scaling_view {
    uint64_t now_ns;
    pxi_queued_tasks queued[PXI_LOAD_SIZES_MAX]; /* of all runs and nodes */
    bool has_running;                            /* some run has tasks on a node, or may have */
    const scaling_node *nodes;
    size_t n_nodes;
} scaling_view;

typedef enum job_state { JOB_PENDING, JOB_RUNNING, JOB_ENDING, JOB_GONE } job_state;

/* Why an allocation has finished no task. */
typedef enum waste {
    WASTE_NONE, /* it was useful, or its tasks were gone when it started */
    WASTE_NO_PEER,
    WASTE_UNREACHABLE,
    WASTE_TIME_LIMIT,
    WASTE_INTERRUPTED,
    WASTE_TOO_SMALL,
    WASTE_UNUSED,
} waste;

/* Times are 0 until their event has happened. */
typedef struct allocation {
    /* From Slurm: */
    uint64_t id;
    char cluster[CLUSTERS_SIZE]; /* "" = the default */
    job_state state;
    char state_name[24]; /* such as "TIMEOUT"; "" = not known */
    uint32_t n_nodes;
    uint64_t cancelled_ns; /* time of the last scancel */
    /* From scaling_observe (): */
    uint32_t n_peers, n_live, n_left; /* that have started, are there now, and have said goodbye */
    pxi_amount capacity;              /* of its largest node */
    uint64_t started_ns, first_peer_ns, last_peer_ns;
    uint64_t unreached_ns; /* since when tasks are queued, while no run has connected */
    bool is_useful;        /* a task has finished in it */
    bool has_begun;        /* a task has started in it */
    bool is_draining;      /* a peer has left while it ran a task */
    bool is_reached;
    bool is_passed_over;  /* tasks were queued when it last had a peer */
    pxi_amount too_large; /* a queued task that exceeds its nodes; no CPUs = none */
} allocation;

typedef struct scaling {
    uint64_t n_max, backlog, idle_ns; /* the options */
    allocation all[ALLOCATIONS_MAX];  /* the oldest first */
    uint32_t n;
    pxi_amount node;      /* what the latest allocation had on a node; no CPUs = not known yet, */
    uint32_t n_nodes;     /* and its number of nodes */
    bool has_been_useful; /* some allocation was */
    uint32_t n_wasted;    /* useless allocations in a row */
    waste cause;          /* of the last one, */
    allocation wasted;    /* which is this */
    uint64_t paused_ns;   /* until when the running allocations get no company */
    uint32_t n_refused;   /* failures of sbatch in a row, */
    uint64_t retry_ns;    /* and the end of the pause after the last one */
    uint64_t short_ns;    /* since when more allocations are needed than are on their way, */
    uint64_t n_queued;    /* and the tasks that were queued then */
    uint64_t spare_ns;    /* since when fewer are needed */
    uint64_t full_ns;     /* since when queued tasks find the nodes nearly full */
    uint64_t stopped_ns;  /* until when nothing is submitted, and runs fail */
} scaling;

typedef struct scaling_decision {
    uint32_t n_submit;
    const allocation *cancel; /* NULL = none */
} scaling_decision;

/* Update the history. Allocations in the state JOB_GONE are judged and removed. */
void scaling_observe (scaling *of, const scaling_view *view);
scaling_decision scaling_decide (const scaling *of, const scaling_view *view);

/* Return the allocation with this job id; NULL = none. */
allocation *scaling_find (scaling *in, uint64_t id);
/* Add a pending allocation. NULL = the table is full. */
allocation *scaling_add (scaling *to, uint64_t id, const char *cluster);
/* Note a failure of sbatch. */
void scaling_refused (scaling *of, uint64_t now_ns);
/* Write what was wrong with an allocation, and what to do about it. */
void scaling_explain (const allocation *one, waste cause, char why[SCALING_WHY_SIZE]);

#endif
