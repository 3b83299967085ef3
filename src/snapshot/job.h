/* The state of the job of loops, which master.c shares with the job's tasks in job.c. */
#ifndef PXI_SNAPSHOT_JOB_H
#define PXI_SNAPSHOT_JOB_H

#include "snapshot/round.h"

/* The order of locks is the master's, the pool's, and a round's. */
struct pxi_master {
    pid_t process;
    pxi_agent *agent;
    pxi_capture *capture;
    pxi_answerer *answerer;
    pthread_mutex_t waiting; /* of `job`; held while waiting for it */
    const pxi_job_functions *jobs;
    px_job *job;               /* NULL = it could not be submitted, or has been ended */
    int started_fd;            /* an eventfd, written when the root starts */
    _Atomic uint32_t n_rounds; /* from pxi_master_open () to pxi_master_finish () */
    pthread_mutex_t lock;      /* of the fields below */
    px_task *root;             /* NULL = it is not running */
    pxi_list rounds;           /* whose branches are open */
    pxi_list repeats;          /* tasks that wait for local chunks */
    pxi_snapshot *lingering;   /* from which workers read ahead after its round; NULL = none */
    bool is_closing;
};

/* The shared object that other hosts load, as bytes (meson.build). */
extern const char pxi_worker_module[];
extern const size_t pxi_worker_module_size;

/* With the lock: close the branch of a round, if it is open. */
void pxi_master_close_locked (pxi_round *round);
/* With the lock: let the tasks that wait for local chunks look at them again. */
void pxi_master_wake_locked (pxi_master *master);

#endif
