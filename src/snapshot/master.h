/* The submitter's side of loops on a cluster. All loops of a peer are branches of one job, so that workers keep their
 * pages from one loop to the next, and drop them when the job ends. Any thread may call these functions. */
#ifndef PXI_SNAPSHOT_MASTER_H
#define PXI_SNAPSHOT_MASTER_H

#include "module/load.h"
#include "snapshot/balance.h"

typedef struct pxi_master pxi_master;
struct pxi_call;
struct pxi_round;
struct pxi_proxy_stint;

/* Make the module of the job, which is built into the library. *module is NULL if this CPU has none. PX_ENOMEM. */
px_err pxi_master_module (pxi_module **module, char *why);
/* End the job before the peer closes, and free the master afterwards. NULL is fine. */
void pxi_master_end (pxi_master *master);
void pxi_master_free (pxi_master **master);

/* Take a snapshot, and offer the loop's work as a branch. The first call submits the job, and sets module->master.
 * False: round->end says why not. */
bool pxi_master_open (struct pxi_round *round);
/* Cancel what is left of the branch. */
void pxi_master_close (struct pxi_round *round);
/* When no thread works for the round any more: apply its last results, and drop its snapshot. What is left remains in
 * loop->work. */
void pxi_master_finish (struct pxi_round *round);

/* The open rounds of an outermost call and its inner loops. */
typedef struct pxi_survey {
    size_t n_rounds;
    pxi_prospects prospects;
    /* For all workers, since the program's start. */
    uint64_t served_ns; /* CPU time for their questions */
    uint64_t sent_bytes;
} pxi_survey;

/* Return the state of those rounds, `passed_ns` after the last survey. */
pxi_survey pxi_master_survey (const struct pxi_call *outermost, uint64_t passed_ns);
/* Cancel their remote chunks, and leave the rest to the local threads. A round that the user has forced goes on. */
void pxi_master_withdraw (const struct pxi_call *outermost);

/* Report the beginning or the end of a local chunk. */
void pxi_master_note_chunk (struct pxi_round *round, struct pxi_proxy_stint *stint, bool has_ended);
/* Report that the number of threads which run items has changed. `module` may be NULL. */
void pxi_master_note_threads (const pxi_module *module);
/* Draw the progress bar. */
void pxi_master_draw (const struct pxi_round *round);

#endif
