/* The CPUs that the process was given, as opposed to those of one thread.
 *
 * Linux has an affinity only for threads, and new threads and processes inherit it from their creator. An OpenMP
 * runtime with OMP_PROC_BIND pins the thread that opens a peer. That must not confine the peer, but taskset and the
 * application's own choice must. So the affinity is recorded when the library is loaded, before any constructor. */
#ifndef PXI_BASE_AFFINITY_H
#define PXI_BASE_AFFINITY_H

#include <sched.h>
#include <stdbool.h>

enum { PXI_CPUS_MAX = 8192 }; /* the most that Linux can be built for */

typedef struct pxi_affinity {
    cpu_set_t sets[PXI_CPUS_MAX / CPU_SETSIZE]; /* empty = not known */
} pxi_affinity;

/* Return the affinity of the calling thread. */
pxi_affinity pxi_affinity_now (void);
/* If OpenMP may have pinned the calling thread, give it all of the process's CPUs. Return what it had. */
pxi_affinity pxi_affinity_widen (void);
/* Give the calling thread the affinity that it had. */
void pxi_affinity_restore (const pxi_affinity *before);

#endif
