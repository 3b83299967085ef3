/* The processes that another one has started, and those that they have started, as /proc shows them. */
#ifndef PXI_BASE_DESCENDANTS_H
#define PXI_BASE_DESCENDANTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { PXI_DESCENDANTS_MAX = 4096 };

typedef struct pxi_descendants {
    uint32_t n;
    pid_t pids
        /* parents first; ended ones that nobody has waited for are among them */
        [PXI_DESCENDANTS_MAX];
} pxi_descendants;

/* Find the descendants of `root`, PXI_DESCENDANTS_MAX at most. */
void pxi_descendants_read (pxi_descendants *found, pid_t root);
/* The same, asking every process of the host for its parent: pxi_descendants_read () does it where the kernel does
 * not list children. */
void pxi_descendants_search (pxi_descendants *found, pid_t root);
/* Send a signal to the descendants of `root`, including those that they start meanwhile. */
void pxi_descendants_signal (pid_t root, int signal);
/* True if `root` has started the process or thread `pid`, directly or through others. */
bool pxi_is_descendant (pid_t pid, pid_t root);

/* Return the processor time that a process and the children that it has waited for have used; 0 = it is not there. */
uint64_t pxi_process_cpu_ns (pid_t pid);

#endif
