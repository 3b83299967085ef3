/* The members of a paused team that are still running items. A round may start without waiting for them. Subtasks then
 * stand in for them in the pool, so that the host runs no more items than it has slots, and the core sees that these
 * slots are busy. */
#ifndef PXI_SNAPSHOT_STRAGGLERS_H
#define PXI_SNAPSHOT_STRAGGLERS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct pxi_stragglers {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint32_t slots;
    uint32_t n, n_stand_ins; /* under the lock */
} pxi_stragglers;

void pxi_stragglers_init (pxi_stragglers *of);
/* Count a member for each slot, before the team is told to pause. */
void pxi_stragglers_begin (pxi_stragglers *of, uint32_t slots);
/* Note that `n` members have paused. Too many are fine. */
void pxi_stragglers_leave (pxi_stragglers *of, uint32_t n);
/* Wait until all members have paused. Return false at the deadline. */
bool pxi_stragglers_wait_until (pxi_stragglers *of, uint64_t deadline_ns);
/* Wait until at most `n_max` members are left. NULL is fine. */
void pxi_stragglers_await (pxi_stragglers *of, uint32_t n_max);

/* In a subtask: occupy its slot for as long as a member needs it. */
void pxi_stragglers_stand_in (pxi_stragglers *of);
/* In the root task, which needs a slot itself: wait until all other slots that members need are occupied. */
void pxi_stragglers_await_stand_ins (pxi_stragglers *of);
/* In the root task, once other hosts can take its subtasks: wait until no member needs its slot. NULL is fine. */
void pxi_stragglers_await_slot (pxi_stragglers *of);

#endif
