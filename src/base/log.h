/* Lines for people, to the sink of whoever opened the peer. The library itself prints nothing.
 *
 * A sink has a thread of its own that calls the function, so a function that waits (for a terminal that is
 * stopped, a full pipe, a slow disk) delays nobody who logs. Lines wait in a queue of at most PXI_LOG_LINES_MAX.
 * Further ones are dropped and counted, and the count takes their place. Errors have a reserve beyond that limit. */
#ifndef PXI_BASE_LOG_H
#define PXI_BASE_LOG_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

#include "base/list.h"

enum {
    PXI_LOG_TEXT_MAX = 1024, /* longer lines are cut */
    /* lines that wait: with the limit above, a sink has about 1 MiB at most */
    PXI_LOG_LINES_MAX = 1024,
    PXI_LOG_ERRORS_RESERVE = 256, /* further lines, for errors only: a long chain of failures */
};
/* Time that a public call waits for the delivery of its errors and warnings. */
#define PXI_LOG_DELIVER_NS (5 * UINT64_C (1000000000))

typedef struct pxi_log_sink {
    px_log_fn *fn; /* NULL = silent */
    void *context;
    _Atomic px_log_level level; /* lines above it are dropped before they are formatted */
    pthread_t thread;           /* calls fn: one line at a time, as px_log_fn promises */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    pxi_list lines; /* the oldest first */
    uint32_t n_lines;
    uint64_t n_dropped; /* since the newest line */
    uint64_t n_added, n_delivered;
    uint64_t urgent; /* n_added after the newest error or warning */
    bool stalled;    /* a wait for delivery has timed out, and the queue has not been empty since */
    bool started;    /* there is a thread: since the first line */
    bool calling;    /* the thread is in fn */
    bool ended;      /* no further line is taken */
} pxi_log_sink;

void pxi_log_init (pxi_log_sink *sink, px_log_fn *fn, void *context, px_log_level level);
/* Wait until fn has received all lines, but at most wait_ns. False: some lines are left. */
bool pxi_log_flush (pxi_log_sink *sink, uint64_t wait_ns);
/* Wait until fn has received all errors and warnings that were logged so far, but at most wait_ns. A public call that
 * may have logged one ends with this, because the program may exit next. After a timeout, nobody waits again until fn
 * has caught up. A call from within fn returns at once. */
void pxi_log_deliver (pxi_log_sink *sink, uint64_t wait_ns);
/* Refuse further lines, and flush. Lines that are left after wait_ns are dropped, and a last line counts them. A call
 * of fn that is in progress is waited for, however long it takes, because the caller may free its context next. */
void pxi_log_end (pxi_log_sink *sink, uint64_t wait_ns);
/* Free the sink. Ends it first, with wait_ns 0, if pxi_log_end () was not called. */
void pxi_log_fini (pxi_log_sink *sink);

/* NULL sink = silent. For lines whose arguments cost something to make. */
bool pxi_log_wants (const pxi_log_sink *sink, px_log_level level);
/* `scope` is the module that speaks, e.g. "view": a literal, as it is not copied. No newline at the end. NULL
 * sink = silent. Never waits for fn. */
void pxi_log (pxi_log_sink *sink, px_log_level level, const char *scope, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

#endif
