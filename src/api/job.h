/* The struct behind px_job, for the files of the api. */
#ifndef PXI_API_JOB_H
#define PXI_API_JOB_H

#include <sys/types.h>
#include <unistd.h>

#include "agent/root.h"
#include "api/fault.h"

struct px_job {
    pxi_root *root;
    pid_t process; /* that submitted it */
    /* its peer, if px_main () has opened it and nobody has waited for the job; NULL = otherwise */
    px_peer *program;
    struct pxi_tuning *tuning; /* of its peer, until the job's end is counted; NULL = none */
    pxi_fault_fn *on_fault;    /* of its peer, until the job is freed */
};

/* False in a child of fork (): nobody brings an outcome there, and the root's lock may be held for ever. */
static inline bool pxi_job_is_here (const px_job *job)
{
    return job->process == getpid ();
}

/* Write the failures of an outcome to `why` and to the log, and return its code. */
px_err pxi_outcome_explain (px_peer *peer, const px_outcome *outcome, char *why);

/* Refuse a job: write `reason` to `why` and to the peer's log, wait until the log has it, and return `err`. An empty
 * reason stands for the text of `err`. `peer`, `task` and `why` may be NULL. */
px_err pxi_job_refuse (px_peer *peer, const char *task, px_err err, const char *reason, char *why);

#endif
