/* peer-run --attach, --result and --cancel: jobs that another process has submitted. */
#ifndef PXI_CLI_ATTACHED_H
#define PXI_CLI_ATTACHED_H

#include <stdbool.h>
#include <peerexec/attach.h>

#include "cli/watch.h"

/* The job that the user names, and what to do with it. */
struct attached {
    const char *wait, *result, *cancel; /* its id; one is set, and the others are NULL */
    bool progress;                      /* show how far the job is while it is waited for */
    px_output_fn *output; /* receives what its tasks printed last; NULL = nobody wants to know */
    void *output_context;
};

/* peer-run --detach: leave the job alone, and print its id. The job was submitted with copies, and ATTACHED_LEAVE_NS as
 * leave_ns. If no other peer can go on with it, wait for its end. Return the code of its outcome if that is known, else
 * PX_OK. */
#define ATTACHED_LEAVE_NS UINT64_C (30000000000)
px_err attached_leave (px_job **job, watch_t *watch);
/* Return the start of an attached job in seconds if it is an occurrence of a periodic job, else 0. */
uint32_t attached_occurrence (px_job *job);
/* Open a peer, do what is wanted, and close the peer. PX_OK: the outcome has been given to `told` with its context.
 * `why` has PX_WHY_SIZE bytes. */
typedef int attached_fn (void *context, px_job *job, const px_outcome *outcome);
px_err attached_run (const struct attached *wanted, px_peer_options *options, attached_fn *told,
                     void *context, int *code, char *why);

#endif
