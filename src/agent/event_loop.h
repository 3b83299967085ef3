/* An event loop that several threads may run, one at a time (agent/turn.h): its own thread, and the threads of a pool.
 * A pool's thread runs it right after posting an urgent notice, and while the thread is idle. That thread then reads
 * the messages for its pool, runs the tasks, and sends the results, without waking another thread in between. */
#ifndef PXI_AGENT_EVENT_LOOP_H
#define PXI_AGENT_EVENT_LOOP_H

#include "agent/turn.h"
#include "exec/port.h"

typedef enum pxi_pass {
    PXI_PASS_MORE, /* there is more to do at once */
    PXI_PASS_LEFT, /* there is more to do, but only for the loop's own thread */
    PXI_PASS_DONE,
} pxi_pass;

typedef struct pxi_event_loop {
    pxi_turn turn;
    /* The thread that has the turn calls these. */
    pxi_pass (*pass) (void *context);         /* handle all letters and events once */
    pxi_pass (*pass_letters) (void *context); /* handle letters only */
    uint64_t (*next_ns) (void *context);      /* return the next deadline; UINT64_MAX = none */
    void *context;
    uint64_t window_ns, busy_ns; /* start of the present measurement, and the time of its passes */
    bool is_saturated;           /* passes took most of the last one */
} pxi_event_loop;

/* Return what a pool needs to run the loop. The loop must outlive the pool. */
pxi_receiver pxi_event_loop_receiver (pxi_event_loop *loop);

#endif
