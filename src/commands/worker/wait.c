#include "commands/worker/wait.h"

#include <peerexec/wait.h>

#pragma weak px_task_poll
#pragma weak px_task_park
#pragma weak px_task_wake

#define FALLBACK_POLL_NS (25 * PXI_MS)
#define QUEUE_POLL_NS PXI_MS /* shorter, because the wait delays the start of a command */

typedef struct waiter {
    pxi_list in_queue;
    px_task *task;
} waiter;

static uint64_t left_ns (uint64_t until_ns)
{
    return until_ns == UINT64_MAX ? PX_FOREVER : pxi_above (until_ns, pxi_clock_ns ());
}

px_err wait_poll (px_task *task, struct pollfd *fds, size_t n, uint64_t until_ns)
{
    if (px_task_poll)
        return px_task_poll (task, fds, n, left_ns (until_ns));
    int n_ready = pxi_poll_until (fds, n, pxi_min (until_ns, pxi_clock_ns () + FALLBACK_POLL_NS));
    if (px_task_cancelled (task))
        return PX_ECANCELLED;
    return n_ready > 0 || left_ns (until_ns) ? PX_OK : PX_ETIMEOUT;
}

void wait_wake (px_task *task)
{
    if (px_task_wake)
        px_task_wake (task);
}

static bool wait_in (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns,
                     bool parks)
{
    waiter own = {.task = task};
    pxi_list_add_last (queue, &own.in_queue);
    pthread_mutex_unlock (held);
    if (!px_task_wake)
        until_ns = pxi_min (until_ns, pxi_clock_ns () + QUEUE_POLL_NS);
    px_err err = parks ? (px_task_park ? px_task_park : px_task_sleep) (task, left_ns (until_ns))
                       : wait_poll (task, NULL, 0, until_ns);
    pthread_mutex_lock (held);
    pxi_list_remove (&own.in_queue);
    return err != PX_ECANCELLED;
}

bool wait_on (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns)
{
    return wait_in (queue, held, task, until_ns, false);
}

bool wait_parked (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns)
{
    return wait_in (queue, held, task, until_ns, true);
}

void wait_notify (pxi_list *queue)
{
    PXI_LIST_EACH_OF (const waiter, one, in_queue, queue)
        wait_wake (one->task);
}
