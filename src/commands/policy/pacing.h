/* Decides when a host has the memory to start one more command or call.
 *
 * Free memory alone says little, because a program that has just started has not allocated yet. So each running task
 * is charged the growth that is still expected of it, and a new task starts if its own need fits beside that. The
 * expectation comes from peer-run's estimate, else from the tasks of the same kind on this host. For a kind of which
 * nothing is known it is a large part of the host, which halves for as long as no task of that kind grows.
 * Estimates from earlier runs count until a task of their kind contradicts them, which a running one can do, too.
 *
 * A host without running tasks always starts one. Nothing here does I/O or reads a clock. One thread at a time. */
#ifndef PXI_COMMANDS_POLICY_PACING_H
#define PXI_COMMANDS_POLICY_PACING_H

#include <stdbool.h>

#include "base/list.h"
#include "commands/protocol/estimate.h"

enum {
    PACING_KINDS_MAX = 64, /* beyond that, the kind that was used longest ago is forgotten */
    PACING_SMALL_MIB = 16, /* a task that needs no more starts at once */
    PACING_TINY_MIB =
        6, /* a sleeping task of this size is no interpreter that is about to allocate */
};
/* If all tasks sleep for so long, they may be waiting for one that has not started. */
#define PACING_STALL_NS UINT64_C (30000000000)

/* The measurements of one kind of task on this host. */
typedef struct pacing_kind {
    uint64_t key, used_ns; /* used_ns 0 = a free entry */
    uint32_t n_ended;
    uint64_t mean_mib, peak_mib;
    uint64_t pause_ns; /* the longest time without growth after which a task has grown again */
    uint64_t calm_ns;  /* weighted time for which peak_mib has not risen */
    bool drops_vague, drops_all; /* of the saved estimates, since a task has contradicted one */
} pacing_kind;

typedef struct pacing_task {
    pxi_list in_running;
    estimate expected;
    pacing_kind *kind;
    uint64_t used_mib, peak_mib;
    uint64_t mark_mib; /* its size at grown_ns */
    uint64_t started_ns, grown_ns, seen_ns, awake_ns;
    uint64_t calm_ns, slept_ns; /* since grown_ns */
    bool is_asleep, has_failed;
    bool has_shared; /* another task, or its output, has taken memory beside it */
} pacing_task;

typedef struct pacing {
    pxi_list running; /* initialized by the caller */
    pacing_kind kinds[PACING_KINDS_MAX];
} pacing;

/* Prepare a task that wants to start. `key` identifies its kind. Its process has `used_mib` already. */
void pacing_prepare (pacing *host, pacing_task *task, uint64_t key, const estimate *expected,
                     uint64_t used_mib, uint64_t now_ns);
/* Return whether the task may start whatever is free, and ahead of others. */
bool pacing_is_small (const pacing_task *task);
/* Return whether it may start now. */
bool pacing_admits (const pacing *host, const pacing_task *task, uint64_t free_mib,
                    uint64_t now_ns);
void pacing_start (pacing *host, pacing_task *task, uint64_t now_ns);
/* Take a measurement of a running task. It is asleep if none of its threads can run. */
void pacing_observe (pacing_task *task, uint64_t used_mib, bool is_asleep, uint64_t now_ns);
/* `peak_mib` is the final measurement. That of a task that has not finished its work is only a lower bound. */
void pacing_end (pacing_task *task, uint64_t peak_mib, bool has_finished);
/* Return the memory of all running tasks. */
uint64_t pacing_used_mib (const pacing *host);

#endif
