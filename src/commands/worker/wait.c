#include "commands/worker/wait.h"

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
    return px_task_poll (task, fds, n, left_ns (until_ns));
}

static bool wait_in (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns,
                     bool parks)
{
    waiter own = {.task = task};
    pxi_list_add_last (queue, &own.in_queue);
    pthread_mutex_unlock (held);
    px_err err =
        parks ? px_task_park (task, left_ns (until_ns)) : wait_poll (task, NULL, 0, until_ns);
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
        px_task_wake (one->task);
}
