/* Threads that run one function together with the caller, as the team of an OpenMP region does. A job needs about
 * 100 us to start, so loops that stay on this host use a team instead. */
#ifndef PXI_SNAPSHOT_TEAM_H
#define PXI_SNAPSHOT_TEAM_H

#include <stddef.h>
#include <stdint.h>

typedef struct pxi_team pxi_team;
/* `member` is 0 in the calling thread. */
typedef void pxi_team_fn (void *context, uint32_t member);

/* Return a team without threads, which lasts as long as the process. Its threads get a guard of this size below
 * their stacks; 0 = the usual one. NULL = out of memory. */
pxi_team *pxi_team_new (size_t guard_bytes);
/* Return the number of CPUs that the process may use. */
uint32_t pxi_team_processors (const pxi_team *team);
/* Call `function` in this thread, and in up to `size` - 1 others. The others take no part if they arrive after this
 * thread has returned from it. Wait for those that do. Only one thread at a time may call this. */
void pxi_team_run (pxi_team *team, uint32_t size, pxi_team_fn *function, void *context);

#endif
