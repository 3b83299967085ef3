/* The full ids of the jobs that this user has detached, with which the user can cancel them later. Each is a file in a
 * private directory of the cache, named by the short id (wire/id.h). Any thread. */
#ifndef PXI_STORE_JOB_IDS_H
#define PXI_STORE_JOB_IDS_H

#include "wire/id.h"

/* Save the id of a job, or of its series if it is periodic. If that fails, only the printed id cancels the job. */
void pxi_job_ids_save (pxi_job_id job, uint64_t secret);
/* Write the id of a job, or of its series, with the secret if this host has saved it. False: the user has not. */
bool pxi_job_ids_find (pxi_job_id job, char id[PXI_ID_SIZE]);
/* Remove the saved id of a job that has ended. That of a series stays. */
void pxi_job_ids_forget (pxi_job_id job);

#endif
