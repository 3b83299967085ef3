/* Runs a parallel loop: on the local team at first, and on the cluster if that pays. */
#ifndef PXI_SNAPSHOT_RUN_H
#define PXI_SNAPSHOT_RUN_H

#include "agent/agent.h"
#include "snapshot/master.h"

/* The threads of a process, and what it knows of its loops. */
typedef struct pxi_loops pxi_loops;

/* Where a loop may run. */
typedef struct pxi_loop_hosts {
    uint32_t slots; /* of this host; 0 = its CPUs */
    px_peer *peer;  /* NULL = only this host, and the fields below are unused */
    pxi_agent *agent;
    bool is_forced; /* the user has chosen hosts, so even short loops are branches */
    bool has_bar;
} pxi_loop_hosts;

/* NULL = out of memory. It lasts as long as the process. */
pxi_loops *pxi_loops_new (void);
/* Run a valid loop with at least one item, as px_loop_run () does; one thread at a time. PX_ENOBODY: the hosts that the
 * user has asked for are missing, and items are left. */
px_err pxi_loops_run (pxi_loops *loops, const pxi_loop_hosts *hosts, const px_loop *def,
                      void **total);
/* Log the lines of --px-report. Any thread. */
void pxi_loops_report (const pxi_loops *loops, pxi_log_sink *log);
/* Run a loop in this thread alone. Within an item, this changes no memory of the library, so it also works in a
 * sandbox. */
px_err pxi_loops_run_serially (const px_loop *def, void **total);

#endif
