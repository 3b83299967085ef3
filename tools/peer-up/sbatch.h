/* The texts that peer-up exchanges with the commands of Slurm. No I/O. */
#ifndef TOOLS_PEER_UP_SBATCH_H
#define TOOLS_PEER_UP_SBATCH_H

#include "peer-up/scaling.h"

/* Escape the shell's operators in the text of --slurm, so that `set -- TEXT` only splits and expands it. `to` needs
 * twice the size of `options`. */
void sbatch_escape (const char *options, char *to);
/* Copy the value of the last --clusters among words that are on a line each. Without one, `to` stays as it is. */
void sbatch_find_clusters (const char *words, char *to, size_t size);
/* Return whether the commands of Slurm must not see the variable with this name. */
bool sbatch_hides (const char *name, bool is_in_job);
/* Add the job in the output of `sbatch --parsable`, in `clusters` unless the output names one. NULL = there is none. */
const allocation *sbatch_take_job (scaling *to, const char *output, const char *clusters);
/* Update the allocations of one cluster from squeue's lines "ID STATE NODES", and add unknown jobs that have not ended.
 * If `is_complete`, allocations that are not listed are gone. Return whether any state has changed. */
bool sbatch_take_states (scaling *to, const char *output, const char *cluster, bool is_complete);

#endif
