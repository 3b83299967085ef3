/* Results of requests in a folder of the user, for later runs. Several processes of a host may use it at once.
 *
 * A thread of its own reads and writes files, so nobody else waits for the disk. What lies there is found by an index
 * in memory. Nothing is promised of what is written: after a crash or with a full disk, results are missing and never
 * wrong. */
#ifndef PXI_STORE_RESULTS_H
#define PXI_STORE_RESULTS_H

#include "base/bytes.h"
#include "base/log.h"
#include "core/message.h"
typedef struct pxi_disk pxi_disk;

/* The last request for a task's results, kept to tell why later ones are not found. */
typedef struct pxi_task_note {
    uint64_t task;            /* digest of its full name */
    uint64_t program, shared; /* and of these */
    uint32_t fate;            /* the caller's: what became of its last result */
} pxi_task_note;

/* A result has been looked for, as `waiter` asked. Called by the store's thread, and never after pxi_results_close ().
 * `value` NULL = there is none; otherwise a reference for the receiver. */
typedef void pxi_results_found_fn (void *context, void *waiter, pxi_bytes *value, uint64_t run_ns);

typedef struct pxi_results_config {
    const char *folder;   /* made if it is missing */
    uint64_t size_max;    /* of all files in it */
    const pxi_disk *disk; /* NULL = the system's */
    pxi_log_sink *log;
    pxi_results_found_fn *found;
    void *context;
} pxi_results_config;

typedef struct pxi_results pxi_results;

/* PX_ESYSTEM the folder cannot be used, PX_ENOMEM; `why` as for pxi_fail (). */
px_err pxi_results_open (const pxi_results_config *config, pxi_results **results_p, char *why);
/* Write what waits for it, and close. NULL is fine. */
void pxi_results_close (pxi_results **results_p);

/* Look for a result. False: there is none, or no memory. True: `found` is called once for it. */
bool pxi_results_find (pxi_results *results, const pxi_request_name *name, void *waiter);
/* Keep a result. If there is another one of this name, it is replaced. */
void pxi_results_keep (pxi_results *results, const pxi_request_name *name, pxi_bytes *value,
                       uint64_t run_ns);
/* Return a number that tells results apart, and is never 0. Peers exchange it. */
uint64_t pxi_results_checksum (const pxi_bytes *value);
/* Remove the result of this name, unless it has this checksum. */
void pxi_results_outdate (pxi_results *results, const pxi_request_name *name, uint64_t checksum);
/* Read what was noted of a task. False: nothing, or the folder has not been read yet. */
bool pxi_results_noted (pxi_results *results, uint64_t task, pxi_task_note *note);
void pxi_results_note (pxi_results *results, const pxi_task_note *note);

#endif
