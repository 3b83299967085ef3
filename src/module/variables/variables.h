/* The global variables that the tasks of a module use, and whether a worker has the submitter's values.
 *
 * The submitter finds them in the machine code (search.h). A worker watches those that the submitter lists for it, and
 * sends their checksums (contents.h). The submitter compares these with its own (verdict.h). So no value, and no
 * checksum of one, goes from the submitter to a worker.
 *
 * Any thread. Calls that may take long say so. */
#ifndef PXI_MODULE_VARIABLES_VARIABLES_H
#define PXI_MODULE_VARIABLES_VARIABLES_H

#include <peerexec/peer.h>

#include "base/bytes.h"
#include "module/variables/verdict.h"

typedef struct pxi_module pxi_module;
typedef struct pxi_variables pxi_variables;

/* `module` is loaded in this process, and outlives the result. NULL = out of memory. */
pxi_variables *pxi_variables_new (const pxi_module *module);
void pxi_variables_free (pxi_variables **variables_p);

/* Note that a task calls this function through a pointer. PXI_ALL_CALLS stands for each task that is a call. */
enum { PXI_ALL_CALLS = UINT32_MAX };
void pxi_variables_reach (pxi_variables *variables, uint32_t task, const void *function);
/* Return a checksum of the variables that a task reads, which is the same in processes with the same values; 0 = it
 * reads none. Large variables are read again only after a while, or with `is_phase`. It may take long. */
uint64_t pxi_variables_key (pxi_variables *variables, uint32_t task, bool is_phase);
/* The same for another process that runs the task without asking this one. */
uint64_t pxi_variables_lenient_key (pxi_variables *variables, uint32_t task);

/* Return whether the task has code that may change a variable that it reads. It may take long. */
bool pxi_variables_may_write (pxi_variables *variables, uint32_t task);

/* ---- the submitter ---------------------------------------------------------------------------- */

/* Read the machine code, unless that is done. It may take long. */
void pxi_variables_prepare (pxi_variables *variables);
/* Call these around each job, so that tables that tasks build can be told from what the program sets. */
void pxi_variables_begin_job (pxi_variables *variables);
void pxi_variables_end_job (pxi_variables *variables);
/* Return a number that rises whenever the variables of a task may have changed; 0 = it uses none. `is_phase`: the root
 * task has opened a branch since the last call. */
uint32_t pxi_variables_version (pxi_variables *variables, uint32_t task, bool is_phase);

typedef struct pxi_judgement {
    pxi_verdict_kind verdict;
    bool may_catch_up;     /* the worker has changed a variable, as local tasks may still do */
    uint32_t version;      /* for which the verdict holds */
    pxi_bytes *list;       /* with PXI_VERDICT_UNLISTED: for pxi_variables_watch () */
    char why[PX_WHY_SIZE]; /* unless the verdict is SAME: a sentence for people */
} pxi_judgement;

/* Judge the result of pxi_variables_describe () on the host `worker`, which may be malformed. It may take long. */
void pxi_variables_judge (pxi_variables *variables, uint32_t task, const pxi_circumstances *of,
                          const char *worker, const void *description, size_t size,
                          pxi_judgement *judgement);

/* ---- a worker --------------------------------------------------------------------------------- */

/* Watch the variables of a list for a task. False: the list is malformed, or memory is short. */
bool pxi_variables_watch (pxi_variables *variables, uint32_t task, const void *list, size_t size);
/* Without a list, watch the variables of a task if they all come with its job, and no task has changed one. Return
 * whether that is so. It may take long. */
bool pxi_variables_watch_sent (pxi_variables *variables, uint32_t task);
/* Take the free chunks of the calling thread's heap out of use, so that new blocks have no stale addresses in their
 * unused bytes. Give the result to pxi_heap_give_back () later. */
void *pxi_heap_take (void);
void pxi_heap_give_back (void *taken);
/* Forget the earlier values of a variable that a job has brought along. */
void pxi_variables_forget (pxi_variables *variables, const void *address);
/* Return the checksums of the watched variables, and set *stamp; NULL = out of memory. It may take long. */
pxi_bytes *pxi_variables_describe (pxi_variables *variables, uint32_t task, uint64_t *stamp);
/* Return a number that rises whenever a watched variable is found to have changed. */
uint64_t pxi_variables_stamp (pxi_variables *variables, uint32_t task);
/* After a run, return whether they are still as at `stamp`. It may take long. */
bool pxi_variables_are_unchanged (pxi_variables *variables, uint32_t task, uint64_t stamp);

#endif
