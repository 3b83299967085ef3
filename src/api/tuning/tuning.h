/* Tuning at a submitting peer: which branch numbers its jobs get, and what they have measured.
 *
 * A number comes from the job's options, else from peer-tune if that has started the process (channel.h), else from a
 * profile, of which self-tuning may vary some numbers (self.c). All functions take NULL for a peer that has no tuning.
 * Any thread of the application. */
#ifndef PXI_API_TUNING_TUNING_H
#define PXI_API_TUNING_TUNING_H

#include "agent/root.h"
#include "agent/spec.h"
#include "api/tuning/channel.h"

typedef struct pxi_tuning pxi_tuning;

typedef struct pxi_tuning_plan {
    const char *profile; /* as in px_peer_options */
    bool tunes;          /* self-tuning is on */
    bool reports;        /* a report is logged at the end */
} pxi_tuning_plan;

/* Read the profiles, and take *request_p. Return NULL if there is nothing to apply or to measure, or no memory. */
pxi_tuning *pxi_tuning_open (pxi_agent *agent, const pxi_tuning_plan *plan,
                             pxi_tune_request **request_p);
/* Record and report the run, and release the peer's reference. Call it before the agent closes. */
void pxi_tuning_close (pxi_tuning *tuning);
/* A job holds a reference, because it may outlive its peer. */
pxi_tuning *pxi_tuning_acquire (pxi_tuning *tuning);
void pxi_tuning_release (pxi_tuning *tuning);

/* Storage for the numbers of one job. */
typedef struct pxi_tuned_numbers {
    px_point_number numbers[PXI_SPEC_POINTS_MAX];
    char names[PXI_SPEC_POINTS_MAX][PX_POINT_SIZE_MAX + 1];
} pxi_tuned_numbers;

/* Add the tuned numbers to a job's options, which then point into `storage`. Errors, with options->why: PX_EFULL; those
 * of pxi_profile_find () for options->profile. */
px_err pxi_tuning_begin_job (pxi_tuning *tuning, pxi_agent *agent, pxi_root *root,
                             px_job_options *options, pxi_tuned_numbers *storage);
/* Count a job that has ended, or that the application gives up. */
void pxi_tuning_end_job (pxi_tuning *tuning, pxi_root *root);

#endif
