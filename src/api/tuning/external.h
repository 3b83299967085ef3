/* Tuning for peer-run's commands and calls. They all are subtasks of one loop, so peer-run names their branch points
 * and applies the numbers itself. The numbers have the same sources as those of a peer (tuning.h). Not a part of the
 * library; one thread. */
#ifndef PXI_API_TUNING_EXTERNAL_H
#define PXI_API_TUNING_EXTERNAL_H

#include "api/tuning/tuning.h"
#include "base/log.h"

/* Read the profiles of a program, and take *request_p. `program` stands for a module's name. NULL = there is nothing to
 * apply or to measure, or no memory. The other functions take that NULL. */
pxi_tuning *pxi_external_open (pxi_log_sink *log, const pxi_tuning_plan *plan,
                               pxi_tune_request **request_p, const char *program,
                               const pxi_digest *digest);
/* Return whether any branch point may get a number. */
bool pxi_external_may_limit (const pxi_tuning *tuning);
/* Return whether further peers may decide which profile fits. */
bool pxi_external_awaits_peers (const pxi_tuning *tuning, const pxi_fingerprint *cluster);
/* Choose the profile, before the first task. */
void pxi_external_begin (pxi_tuning *tuning, const pxi_fingerprint *cluster);
/* Return the number of a branch point, or PX_NUMBER_DEFAULT for no limit. `given` is the user's own number, or
 * PX_NUMBER_DEFAULT. `least` is 1 if the point's tasks cannot run locally. The answer changes
 * if a trial is too slow. */
int32_t pxi_external_number (pxi_tuning *tuning, const char *point, int32_t given, int32_t least);

typedef struct pxi_external_progress {
    uint64_t busy_ns; /* time in which any task was unfinished */
    uint64_t work_ns, n_done, n_failed, n_lost;
} pxi_external_progress;

void pxi_external_report (pxi_tuning *tuning, const pxi_external_progress *progress);
/* Record the run. `cluster` NULL = it had no task. */
void pxi_external_close (pxi_tuning **tuning_p, const pxi_fingerprint *cluster);

#endif
