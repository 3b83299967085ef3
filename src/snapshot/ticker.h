/* A thread that calls a function at short intervals while a loop runs. It keeps a loop's decisions independent of its
 * items, which may take any time. */
#ifndef PXI_SNAPSHOT_TICKER_H
#define PXI_SNAPSHOT_TICKER_H

#include <pthread.h>
#include <stdbool.h>

typedef void pxi_tick_fn (void *context);

/* It lasts as long as the process. */
typedef struct pxi_ticker {
    pthread_mutex_t lock; /* of all fields, also during a call */
    pthread_cond_t changed;
    pxi_tick_fn *function; /* NULL = none */
    void *context;
    bool has_thread, is_asleep, was_used;
} pxi_ticker;

void pxi_ticker_init (pxi_ticker *ticker);
/* Replace the function, after waiting for a call that is running. NULL = none. Without a thread, nothing is called. */
void pxi_ticker_set (pxi_ticker *ticker, pxi_tick_fn *function, void *context);

#endif
