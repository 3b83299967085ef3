/* Work that would keep the loop for too long: threads of the agent do it while the loop goes on. One thread reads and
 * writes large files, one unpacks programs, and one answers people who look at the cluster. Each does its errands in
 * order. The loop's thread makes all calls. */
#ifndef PXI_AGENT_ERRANDS_H
#define PXI_AGENT_ERRANDS_H

#include <limits.h>
#include <pthread.h>
#include <stdbool.h>

#include "agent/types.h"
#include "base/bytes.h"
#include "core/action.h"

typedef struct pxi_cache pxi_cache;
typedef struct pxi_errand pxi_errand;

/* Work for the thread, with its arguments and its result. */
struct pxi_errand {
    void (*work) (pxi_errand *errand);                   /* run by the thread */
    void (*done) (pxi_agent *agent, pxi_errand *errand); /* run by the loop, after that; or NULL */
    const pxi_cache *stock;
    struct pxi_spill *spill;
    struct pxi_fetch *fetch; /* NULL = none; freed after the last errand that names it */
    pxi_bytes *bytes;
    uint64_t offset, size;
    int fd, source;     /* 0 = none */
    int64_t changed_ns; /* time of the last change that the file must have */
    bool alone;
    pxi_action action;
    void *data; /* more of both, which `drop` frees if it is set; NULL = none */
    void (*drop) (void *data);
    px_err err;
    char path[PATH_MAX], why[PX_WHY_SIZE];
    pxi_errand *next;
};

typedef struct pxi_errands { /* zeroed at first */
    pxi_agent *agent;
    pthread_t thread;
    bool runs; /* the thread has been started */
    pthread_mutex_t lock;
    pthread_cond_t more;
    /* Under lock. */
    pxi_errand *first, *last; /* that wait */
    pxi_errand *done_first, *done_last;
    bool posted; /* the loop is about to look at those that are done */
    bool ends;
} pxi_errands;

/* NULL = out of memory. */
pxi_errand *pxi_errand_new (void (*work) (pxi_errand *), void (*done) (pxi_agent *, pxi_errand *));
/* Have the errand done. It is freed after `done`, with all that it still holds. False: there is no thread for it, and
 * it is freed. */
bool pxi_errands_add (pxi_agent *agent, pxi_errands *errands, pxi_errand *errand);
/* Wait until the thread has ended. What is done is freed, and nobody hears of it. */
void pxi_errands_fini (pxi_errands *errands);

#endif
