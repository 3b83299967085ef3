/* The submitter's side of loops on a cluster. All loops of a peer are branches of one job, so that workers keep their
 * copy of the snapshot from one loop to the next, and drop it when the job ends. */
#ifndef PXI_SNAPSHOT_MASTER_H
#define PXI_SNAPSHOT_MASTER_H

#include "base/log.h"
#include "module/load.h"
#include "snapshot/loop.h"
#include "snapshot/stragglers.h"

typedef struct pxi_master pxi_master;

typedef enum pxi_round_end {
    PXI_ROUND_DONE,    /* its subtasks have ended, or a local item has ended the loop */
    PXI_ROUND_STOPPED, /* an item did what a remote host cannot */
    PXI_ROUND_FAILED,  /* there is no snapshot, or no job */
    PXI_ROUND_NOBODY,  /* the hosts that the user has asked for are missing */
} pxi_round_end;

/* One snapshot, and the branch that runs in it. */
typedef struct pxi_round {
    pxi_loop *loop;
    const char *point;          /* outlives the job */
    uint64_t grain;             /* units of a subtask */
    double unit_ns;             /* estimate before the round, and measurement after it; 0 = none */
    bool has_bar;               /* px_job_wait () draws a progress bar */
    pxi_stragglers *stragglers; /* NULL = no item is running at the start */
    bool may_run_here;          /* the user has not chosen the hosts */
    /* Results. */
    bool has_crashed;       /* the next round then runs items one by one, to name the right one */
    uint64_t n_remote;      /* units that other hosts have run */
    uint64_t changed_bytes; /* since the previous snapshot; 0 = not measured */
    char why[PXI_LOG_TEXT_MAX]; /* unless the round ends with PXI_ROUND_DONE */
} pxi_round;

/* Make the module of the job, which is built into the library. *module is NULL if this CPU has none. PX_ENOMEM. */
px_err pxi_master_module (pxi_module **module, char *why);
/* Take a snapshot, and run the loop's work as a branch. What is left remains in loop->work. The first
 * call submits the job, and sets module->master. */
pxi_round_end pxi_master_run (px_peer *peer, pxi_module *module, pxi_round *round);
/* End the job before the peer closes, and free the master afterwards. NULL is fine. */
void pxi_master_end (pxi_master *master);
void pxi_master_free (pxi_master **master);

#endif
