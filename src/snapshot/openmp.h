/* Runs local items in the threads of the program's OpenMP runtime. They then have its thread numbers, and share their
 * threadprivate variables with its regions. Any thread. */
#ifndef PXI_SNAPSHOT_OPENMP_H
#define PXI_SNAPSHOT_OPENMP_H

#include "snapshot/team.h"

/* GCC's interface, which the runtimes of LLVM and Intel have too. A program with no region may lack `parallel`. */
typedef struct pxi_openmp {
    void (*parallel) (void (*function) (void *), void *context, unsigned n_threads, unsigned flags);
    int (*thread_number) (void), (*max_threads) (void), (*in_parallel) (void);
} pxi_openmp;

/* Find the runtime of the file that contains some code. False: it has none. */
bool pxi_openmp_find (pxi_openmp *runtime, void (*code) (void));
/* Return how many threads a region of the calling thread would get. */
uint32_t pxi_openmp_threads (const pxi_openmp *runtime);
/* Call a function, while the other threads below `size` of a region serve the offers for the crew. */
void pxi_openmp_run (const pxi_openmp *runtime, pxi_team *team, pxi_crew *crew, uint32_t size,
                     void (*function) (void *), void *context);

#endif
