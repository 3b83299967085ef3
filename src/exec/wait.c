/* Blocking waits of tasks (peerexec/wait.h). A waiter is on a list of its run, where a cancellation finds it.
 *
 * No wake-up is lost: a waiter raises run->n_waiters and then reads run->cancels, and a canceller does the reverse.
 * pool->has_listeners and pool->n_wakes pair up in the same way. Everything else is under pool->lock. */
#include "exec/wait.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <peerexec/wait.h>

#include "base/delay.h"
#include "base/descriptor.h"
#include "base/thread.h"
#include "base/wait.h"
#include "exec/fiber.h"
#include "exec/task.h"

enum {
    /* Tasks that share an eventfd, and are woken together. 1,000 slots fit the usual limit of 1,024 descriptors. */
    SHARERS_MAX = 16,
    FDS_INLINE = 16,
};
#define YIELD_NS (PXI_MS / 5) /* in which the thread takes a new run instead of the sleeper */
#define FALLBACK_POLL_NS (25 * PXI_MS) /* if no eventfd can be created */

typedef struct pxi_event_fd {
    struct pxi_event_fd *next;
    int fd;
    uint32_t n_users;
    bool is_set; /* it takes no new user, and the last one resets it */
} event_fd;

typedef struct pxi_waiter {
    pxi_list in_run;
    const px_task *task;
    bool listens;            /* px_task_wake () ends the wait */
    pthread_cond_t *changed; /* NULL = none */
    event_fd *event;         /* NULL = none */
} waiter;

/* ---- with the lock ---------------------------------------------------------------------------- */

/* NULL: out of memory or descriptors. */
static event_fd *acquire_event (pxi_pool *pool)
{
    event_fd *event = pool->event_fds;
    while (event && (event->is_set || event->n_users == SHARERS_MAX))
        event = event->next;
    if (!event) {
        int fd = pxi_standard_avoid (eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK));
        if (fd < 0 || !(event = malloc (sizeof *event))) {
            pxi_descriptor_close (fd);
            return NULL;
        }
        *event = (event_fd){.next = pool->event_fds, .fd = fd};
        pool->event_fds = event;
    }
    event->n_users++;
    return event;
}

static void release_event (event_fd *event)
{
    if (!event || --event->n_users || !event->is_set)
        return;
    eventfd_read (event->fd, &(eventfd_t){0});
    event->is_set = false;
}

static void interrupt (pxi_pool *pool, const waiter *one)
{
    if (one->changed) {
        pthread_cond_signal (one->changed);
    } else if (!one->event) {
        pxi_fiber_interrupt (pool, one->task->fiber);
    } else if (!one->event->is_set) {
        one->event->is_set = true;
        eventfd_write (one->event->fd, 1);
    }
}

/* Return until when the task may block; 0 = not at all. */
static uint64_t enter (waiter *own, uint64_t until_ns)
{
    pxi_fiber *fiber = own->task->fiber;
    fiber->waiter = own;
    fiber->is_interrupted = false;
    pxi_list_add_last (&fiber->run->waiters, &own->in_run);
    fiber->run->n_waiters++;
    if (own->listens) {
        fiber->pool->has_listeners = true;
        if (fiber->is_woken || fiber->n_wakes_seen != fiber->pool->n_wakes)
            return 0;
    }
    return fiber->run->cancels && pxi_task_ask_ancestors (own->task)
               ? 0
               : pxi_min (until_ns, pxi_task_deadline_ns (own->task));
}

static void leave (waiter *own)
{
    pxi_fiber *fiber = own->task->fiber;
    fiber->waiter = NULL;
    pxi_list_remove (&own->in_run);
    fiber->run->n_waiters--;
    release_event (own->event);
    if (own->listens) {
        fiber->is_woken = false;
        fiber->n_wakes_seen = fiber->pool->n_wakes;
    }
}

bool pxi_task_wait (const px_task *task, pthread_cond_t *changed)
{
    waiter own = {.task = task, .changed = changed};
    uint64_t until_ns = enter (&own, UINT64_MAX);
    if (until_ns)
        pxi_wait (&task->fiber->pool->lock, changed, until_ns);
    leave (&own);
    return !px_task_cancelled (task);
}

void pxi_waiters_cancel (pxi_pool *pool, pxi_pool_run *run)
{
    PXI_LIST_EACH_OF (const waiter, one, in_run, &run->waiters) {
        if (pxi_item_is_unwanted (one->task->item))
            interrupt (pool, one);
    }
}

/* ---- without the lock ------------------------------------------------------------------------- */

void pxi_waiters_wake_all (pxi_pool *pool)
{
    pool->n_wakes++;
    if (!pool->has_listeners)
        return;
    pthread_mutex_lock (&pool->lock);
    PXI_LIST_EACH_OF (const pxi_pool_run, run, in_pool, &pool->runs) {
        PXI_LIST_EACH_OF (const waiter, one, in_run, &run->waiters) {
            if (one->listens)
                interrupt (pool, one);
        }
    }
    pthread_mutex_unlock (&pool->lock);
}

void pxi_waiters_fini (pxi_pool *pool)
{
    for (event_fd *event; (event = pool->event_fds); free (event)) {
        pool->event_fds = event->next;
        close (event->fd);
    }
}

static uint64_t deadline_after (uint64_t duration_ns)
{
    uint64_t now_ns = pxi_clock_ns ();
    return duration_ns < UINT64_MAX - now_ns ? now_ns + duration_ns : UINT64_MAX;
}

/* `fds` has room for one more. Returns 0 or an errno. */
static int poll_until (px_task *task, struct pollfd *fds, size_t n, uint64_t until_ns)
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    waiter own = {.task = task, .listens = true, .event = acquire_event (pool)};
    until_ns = enter (&own, until_ns);
    pthread_mutex_unlock (&pool->lock);
    fds[n] = (struct pollfd){.fd = own.event ? own.event->fd : -1, .events = POLLIN};
    if (!own.event)
        until_ns = pxi_min (until_ns, pxi_clock_ns () + FALLBACK_POLL_NS);
    PXI_DELAY ("task.block");
    int error = pxi_poll_until (fds, n + 1, until_ns) < 0 && errno != EINTR ? errno : 0;
    pthread_mutex_lock (&pool->lock);
    leave (&own);
    pthread_mutex_unlock (&pool->lock);
    return error;
}

static px_err outcome (const px_task *task, bool is_ready, uint64_t until_ns)
{
    if (px_task_cancelled (task))
        return PX_ECANCELLED;
    return is_ready || pxi_clock_ns () < until_ns ? PX_OK : PX_ETIMEOUT;
}

px_err px_task_poll (px_task *task, struct pollfd *fds, size_t n, uint64_t timeout_ns)
{
    if (!task || (n && !fds) || n >= INT32_MAX)
        return PX_EINVAL;
    pxi_task_check_thread (task);
    struct pollfd few[FDS_INLINE], *all = n < FDS_INLINE ? few : calloc (n + 1, sizeof *all);
    if (!all)
        return PX_ENOMEM;
    for (size_t i = 0; i < n; i++)
        all[i] = (struct pollfd){.fd = fds[i].fd, .events = fds[i].events};
    uint64_t until_ns = deadline_after (timeout_ns);
    int error = poll_until (task, all, n, until_ns);
    bool is_ready = false;
    for (size_t i = 0; i < n; i++)
        is_ready |= (fds[i].revents = all[i].revents) != 0;
    if (all != few)
        free (all);
    if (error)
        errno = error;
    return error ? PX_ESYSTEM : outcome (task, is_ready, until_ns);
}

static void sleep_until (px_task *task, bool listens, uint64_t until_ns)
{
    pxi_pool *pool = task->fiber->pool;
    waiter own = {.task = task, .listens = listens};
    pthread_mutex_lock (&pool->lock);
    if ((until_ns = enter (&own, until_ns))) {
        pthread_mutex_unlock (&pool->lock);
        PXI_DELAY ("task.block");
        pxi_fiber_sleep (task, until_ns);
        pthread_mutex_lock (&pool->lock);
    }
    leave (&own);
    pthread_mutex_unlock (&pool->lock);
}

px_err px_task_park (px_task *task, uint64_t timeout_ns)
{
    if (!task)
        return PX_EINVAL;
    pxi_task_check_thread (task);
    uint64_t until_ns = deadline_after (timeout_ns);
    sleep_until (task, true, until_ns);
    return outcome (task, false, until_ns);
}

/* Another cancellation may wake the task after its flag was set, but before the task can see that. */
px_err px_task_sleep (px_task *task, uint64_t duration_ns)
{
    uint64_t until_ns = deadline_after (duration_ns);
    do
        sleep_until (task, false, until_ns);
    while (outcome (task, false, until_ns) == PX_OK);
    return pxi_task_is_cancelled (task) ? PX_ECANCELLED : PX_OK;
}

/* Any sleep would let the peer offer the slot. */
void px_task_yield (px_task *task)
{
    if (task && atomic_load (&task->fiber->pool->queued.n))
        px_task_sleep (task, YIELD_NS);
}

void px_task_wake (px_task *task)
{
    if (!task)
        return;
    pxi_fiber *fiber = task->fiber;
    pthread_mutex_lock (&fiber->pool->lock);
    fiber->is_woken = true;
    if (fiber->waiter && fiber->waiter->listens)
        interrupt (fiber->pool, fiber->waiter);
    pthread_mutex_unlock (&fiber->pool->lock);
}
