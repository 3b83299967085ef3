/* The causes of the slot time that a run has lost. Pure functions. */
#ifndef BENCH_PEER_BENCH_SCALING_LIMITS_H
#define BENCH_PEER_BENCH_SCALING_LIMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/idle.h"

/* A period in which the counts of pxi_sample, summed over the program's peers, did not change. */
typedef struct moment {
    double s;
    uint64_t known, open, running, waiting;
    uint64_t bytes;  /* sent and received in it; a message counts as sent when it is queued */
    bool is_sending; /* queued bulk data waits for a link */
    pxi_idle idle;   /* without n_slots */
} moment;

/* A run, from the program's start to its exit. */
typedef struct timeline {
    moment *moments;
    size_t n;
    double work_s, scheduling_s, duplicate_s; /* slot times of all its jobs */
    uint64_t n_subtasks;  /* subtasks whose results its jobs have received; 0 = unknown */
    bool repeats_nothing; /* all its jobs report that no attempt was repeated */
} timeline;

typedef enum limit {
    LIMIT_SERIAL,
    LIMIT_TRANSFERS,
    LIMIT_FEW_TASKS,
    LIMIT_LAST_TASK,
    LIMIT_SLOWER_TASKS,
    LIMIT_EXTRA_WORK,
    /* The causes from PX_IDLE_BUSY on, in their order. */
    LIMIT_OTHER_WORK,
    LIMIT_BRANCH_NUMBER,
    LIMIT_REQUESTED,
    LIMIT_LEARNED,
    LIMIT_OPTION,
    LIMIT_FETCHING,
    LIMIT_SUBMITTER,
    LIMITS,
    LIMIT_NONE = LIMITS
} limit;

_Static_assert(LIMITS - LIMIT_OTHER_WORK == PXI_IDLE_CAUSES - PX_IDLE_BUSY,
               "a limit for each cause");

/* Return the cause of a limit from LIMIT_OTHER_WORK on. */
static inline px_idle_cause limits_cause (limit of)
{
    return (px_idle_cause)(of - LIMIT_OTHER_WORK + PX_IDLE_BUSY);
}

typedef struct losses {
    double shares[LIMITS]; /* of all slot time, from 0 to 1 */
    double serial_s;       /* elapsed time without subtasks */
    double outer_s;        /* the part of it before the first subtask and after the last one */
} losses;

/* Divide the slot time that a run has lost. `base` is a run of the same program with `base_slots`, which shows how long
 * its tasks take on fewer hosts. */
losses limits_divide (const timeline *run, uint32_t slots, const timeline *base,
                      uint32_t base_slots);
/* Return true if the efficiency against another row is good, and that row does not hide large losses. 0 = there is no
 * other row. */
bool limits_scale_well (const losses *of, double efficiency);
/* Return the largest loss, or LIMIT_NONE if the program scales well, or all losses together are small. */
limit limits_largest (const losses *of, double efficiency);
/* Return true if a warm-up run has moved far more bytes for each remote host than a measured run. */
bool limits_hide_transfers (uint64_t warm_up_bytes, uint32_t warm_up_hosts, uint64_t bytes,
                            uint32_t hosts);

#endif
