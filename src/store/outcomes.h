/* Large outcomes of jobs in the directory of a journal. Each has a file, so that the journal neither holds them in
 * memory nor copies them when it is rewritten. The journal's entry has the checksum. Any thread: each call may wait for
 * the disk. */
#ifndef PXI_STORE_OUTCOMES_H
#define PXI_STORE_OUTCOMES_H

#include "base/bytes.h"
#include "core/message.h"

/* Write and sync the file of an outcome, and return it mapped. NULL: errno says why, and no file is left. */
pxi_bytes *pxi_outcome_file_write (const char *folder, pxi_job_id job, const pxi_bytes *outcome);
/* Return the mapped file. NULL: errno says why; EBADMSG if it does not have this pxi_checksum (). */
pxi_bytes *pxi_outcome_file_read (const char *folder, pxi_job_id job, uint64_t sum);
/* Remove the file, if there is one. Its mappings stay valid. */
void pxi_outcome_file_remove (const char *folder, pxi_job_id job);
/* Remove the files of all jobs for which `is_needed` returns false. */
void pxi_outcome_files_sweep (const char *folder, bool (*is_needed) (void *context, pxi_job_id job),
                              void *context);

#endif
