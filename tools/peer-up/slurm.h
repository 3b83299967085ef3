/* Slurm: the nodes of the current allocation, and allocations on demand. */
#ifndef TOOLS_PEER_UP_SLURM_H
#define TOOLS_PEER_UP_SLURM_H

#include "peer-up/logins.h"

typedef struct slurm_plan {
    const char *options;   /* of sbatch, as a shell reads them */
    const char *transport; /* NULL = the default */
    uint64_t n_max, backlog, idle_s, slots;
} slurm_plan;

/* Add the nodes of the allocation in which this process runs. False: the reason was printed. */
bool slurm_list_nodes (logins *to);

/* Have Slurm check the options, before slurm_begin (). False: the reason was printed. */
bool slurm_check (const slurm_plan *plan);
/* From now on, submit allocations while runs of the cluster want slots. Both arguments stay the caller's. */
void slurm_begin (const slurm_plan *plan, const char *cluster);
/* Call these before and after waits_run (). */
void slurm_wait (void);
void slurm_step (void);
/* Return false while no allocations are submitted, because the last ones have failed. */
bool slurm_is_elastic (void);
/* Cancel all allocations. */
void slurm_end (void);
/* Remove the output of all allocations, unless a message has referred to it. */
void slurm_remove_log (void);

#endif
