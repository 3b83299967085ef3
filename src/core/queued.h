/* The subtasks of a job that wait at this peer, by their resources. Read only. */
#ifndef PXI_CORE_QUEUED_H
#define PXI_CORE_QUEUED_H

#include "core/core.h"

enum { PXI_QUEUED_SIZES_MAX = 16 };

typedef struct pxi_queued_look {
    uint64_t n_all;
    uint32_t n_sizes;
    struct {
        pxi_resources each; /* no CPUs: ordinary subtasks */
        uint64_t n;
    } sizes[PXI_QUEUED_SIZES_MAX]; /* further sizes are counted with the last one */
    pxi_resources away;            /* of a subtask that was sent to another peer, if there is one */
} pxi_queued_look;

/* `n_surplus` subtasks wait in the job's executors. The core's own count stays above 0 until a take comes back
 * short. */
void pxi_core_queued (const pxi_core *core, pxi_job_id id, uint64_t n_surplus,
                      pxi_queued_look *look);

#endif
