/* The overhead of a job, as all summaries report it. */
#ifndef PXI_BASE_OVERHEAD_H
#define PXI_BASE_OVERHEAD_H

#include <peerexec/job.h>

#include "base/print.h"

/* Percent of all slot time that the job has used. */
typedef struct pxi_overhead_percent {
    double total, scheduling, duplicate;
} pxi_overhead_percent;

enum { PXI_OVERHEAD_TEXT_SIZE = 96 };

static inline pxi_overhead_percent pxi_overhead_of (const px_job_progress *job)
{
    const double scheduling = (double)job->scheduling_ns, duplicate = (double)job->duplicate_ns;
    const double all = (double)job->work_ns + scheduling + duplicate;
    const double scale = all > 0 ? 100 / all : 0;
    return (pxi_overhead_percent){scale * (scheduling + duplicate), scale * scheduling,
                                  scale * duplicate};
}

static inline void pxi_overhead_print (const px_job_progress *job,
                                       char text[PXI_OVERHEAD_TEXT_SIZE])
{
    const pxi_overhead_percent percent = pxi_overhead_of (job);
    pxi_format (text, PXI_OVERHEAD_TEXT_SIZE,
                "overhead %.1f %% (scheduling and transfers %.1f %%, duplicate work %.1f %%)",
                percent.total, percent.scheduling, percent.duplicate);
}

#endif
