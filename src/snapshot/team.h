/* Threads that help the callers of loops, as the team of an OpenMP region does. A job needs about 100 us to start, and
 * its tasks change threads when they wait, so items run on a team instead. Any thread may call these functions. */
#ifndef PXI_SNAPSHOT_TEAM_H
#define PXI_SNAPSHOT_TEAM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct pxi_team pxi_team;
/* Work in which other threads may take part. */
typedef struct pxi_team_offer pxi_team_offer;
/* Do what there is to do, and return. A thread of the team has a `member` from 1 on, and no `waiter`. A thread that
 * waits for work of its own has 0, and the `waiter` that it has passed. */
typedef void pxi_team_fn (void *context, uint32_t member, const void *waiter);

/* Threads that belong to somebody else, and serve some offers instead of the team's own. It starts as zeros. */
typedef struct pxi_crew {
    _Atomic bool is_dismissed;
} pxi_crew;

/* Return a team without threads, which lasts as long as the process. Its threads get a guard of this size below
 * their stacks; 0 = the usual one. NULL = out of memory. */
pxi_team *pxi_team_new (size_t guard_bytes);
/* Return the number of CPUs that the process may use. */
uint32_t pxi_team_processors (const pxi_team *team);

/* Have the members below `size` call `function` when they are idle, at least once after each pxi_team_wake ().
 * `crew` may be NULL. NULL = out of memory. */
pxi_team_offer *pxi_team_open (pxi_team *team, const pxi_crew *crew, uint32_t size,
                               pxi_team_fn *function, void *context);
/* The same, but no thread looks at the offer before the next announcement. */
pxi_team_offer *pxi_team_open_quietly (pxi_team *team, const pxi_crew *crew, uint32_t size,
                                       pxi_team_fn *function, void *context);
/* Admit no more threads, and wait for those that take part. Help with other offers, unless `waiter` is NULL. */
void pxi_team_close (pxi_team *team, pxi_team_offer *offer, const void *waiter);

/* Be a member of a crew, from 1 on, until it is dismissed. */
void pxi_team_serve (pxi_team *team, const pxi_crew *crew, uint32_t member);
void pxi_team_dismiss (pxi_team *team, pxi_crew *crew);

/* Announce new work, or another change that a thread may wait for. */
void pxi_team_wake (pxi_team *team);
/* Return the number of announcements. Read it before testing the condition of a wait. */
uint64_t pxi_team_epoch (const pxi_team *team);
/* Help as above, and then wait for a later epoch or for the deadline. */
void pxi_team_wait (pxi_team *team, uint64_t epoch, const void *waiter, uint64_t deadline_ns);

#endif
