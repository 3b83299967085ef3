/* A thread that calls a function at short intervals for each loop that runs. It keeps a loop's decisions independent of
 * its items, which may take any time. */
#ifndef PXI_SNAPSHOT_TICKER_H
#define PXI_SNAPSHOT_TICKER_H

#include <pthread.h>
#include <stdbool.h>

#include "base/list.h"

typedef struct pxi_tick {
    void (*function) (void *context);
    void *context;
    pxi_list in_ticker;
} pxi_tick;

/* It lasts as long as the process. */
typedef struct pxi_ticker {
    pthread_mutex_t lock; /* of all fields */
    pthread_cond_t changed;
    pxi_list ticks;
    const pxi_tick *running; /* NULL = none */
    bool has_thread, is_asleep, was_used;
} pxi_ticker;

void pxi_ticker_init (pxi_ticker *ticker);
/* Without a thread, nothing is called. */
void pxi_ticker_add (pxi_ticker *ticker, pxi_tick *tick);
/* This waits for a call of the tick's function that is running. */
void pxi_ticker_remove (pxi_ticker *ticker, pxi_tick *tick);

#endif
