/* Ids of jobs as people read, type and say them.
 *
 * The first 26 digits name the job: lists show them. 13 more hold its secret, and only who has these can cancel the job
 * from anywhere. A digit has 5 bits. */
#ifndef PXI_WIRE_ID_H
#define PXI_WIRE_ID_H

#include <stdint.h>

#include <peerexec/error.h>

#include "core/message.h"

enum { PXI_ID_NAME_DIGITS = 26, PXI_ID_DIGITS = 39, PXI_ID_SIZE = PXI_ID_DIGITS + 1 };

/* Write the id; without its secret if that is 0. */
void pxi_id_print (pxi_job_id job, uint64_t secret, char text[PXI_ID_SIZE]);
/* Read 26 or 39 digits, also capital letters. *secret is 0 without a secret. PX_EINVAL: `why` as for pxi_fail (). */
px_err pxi_id_read (const char *text, pxi_job_id *job, uint64_t *secret, char *why);

/* Return whether the id names a whole series of a periodic job, and not one occurrence. */
static inline bool pxi_job_is_series (pxi_job_id job)
{
    return pxi_job_is_periodic (job) && !(uint32_t)job.number;
}

#endif
