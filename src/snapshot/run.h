/* Runs a parallel loop: on the local team at first, and on the cluster if that pays. */
#ifndef PXI_SNAPSHOT_RUN_H
#define PXI_SNAPSHOT_RUN_H

#include <peerexec/loop.h>

#include "agent/types.h"
#include "base/log.h"
#include "exec/port.h"
#include "snapshot/master.h"

/* The threads of a process, and what it knows of its loops. */
typedef struct pxi_loops pxi_loops;

/* The functions of <peerexec/job.h> that manage the job of loops. They lie in a higher layer, which passes them
 * down. */
typedef struct pxi_job_functions {
    typeof (px_job_submit) *submit;
    typeof (px_job_fd) *fd;
    typeof (px_job_wait) *wait;
    typeof (px_job_free) *free;
} pxi_job_functions;

/* Where a loop may run. */
typedef struct pxi_loop_hosts {
    uint32_t slots;                /* of this host; 0 = its CPUs */
    bool nests;                    /* as of px_nest_loops () */
    bool counts_all;               /* for --px-report, even the shortest inner loops */
    px_peer *peer;                 /* NULL = only this host */
    const pxi_job_functions *jobs; /* set if `peer` is set */
    pxi_agent *agent;              /* NULL = the program has no peer, or the loop is in a task */
    pxi_module *module;            /* of the job of loops; NULL = none */
    bool is_forced;                /* the user has chosen hosts, so even short loops are branches */
    bool has_bar;
    pxi_task_threads task; /* all 0 = the loop is in no task */
} pxi_loop_hosts;

/* NULL = out of memory. It lasts as long as the process. */
pxi_loops *pxi_loops_new (void);
/* Run a valid loop with at least one item, as px_loop_run () does. PX_ENOBODY: the hosts that the
 * user has asked for are missing, and items are left. */
px_err pxi_loops_run (pxi_loops *loops, const pxi_loop_hosts *hosts, const px_loop *def,
                      void **total);
/* Log the lines of --px-report. Any thread. */
void pxi_loops_report (const pxi_loops *loops, pxi_log_sink *log);
/* Run a loop within an item, or one that may not have the team. Only that of a nest can run in parallel. */
px_err pxi_loops_run_inside (const px_loop *def, void **total);

#endif
