/* Threads of the pool run the receiver's event loop while they are idle, and right after an urgent notice. So a remote
 * call needs no wake-up on this host except the network's, which wakes the thread that needs the result.
 *
 * * One thread of a pool watches at a time. The other idle threads sleep on pool->wake. */
#include <errno.h>

#include "base/clock.h"
#include "base/delay.h"
#include "exec/pool.h"
#include "exec/watch.h"

enum {
    ROOM_SIZE = 512 << 10, /* bytes of stack that the loop may need */
    LARGE_SIZE = 64 << 10, /* a larger result is sent by another thread */
};
#define LINGER_NS UINT64_C (1000000) /* longer than most remote calls of short tasks */

/* A thread ends after the notice CLOSED. After a large result, the thread continues with the next task while another
 * one sends the result. */
static bool is_for_others (const pxi_notice *notice)
{
    return notice->kind == PXI_NOTE_CLOSED ||
           (notice->kind == PXI_NOTE_FINISHED &&
            pxi_bytes_size (notice->finished.outcome.value) > LARGE_SIZE);
}

void pxi_watch_owe (pxi_notice *notice)
{
    pxi_thread *thread = pxi_thread_self ();
    if (!thread || !thread->helps || notice->wait_ns || is_for_others (notice))
        return;
    notice->wait_ns = PXI_NOTE_MINE;
    thread->owes = true;
}

/* Keep errno, which may be a task's. */
static void run (pxi_thread *thread, void (*part) (void *context))
{
    const int saved = errno;
    const bool was_in_library = thread->is_in_library;
    thread->is_in_library = true;
    part (thread->pool->config.receiver.context);
    thread->is_in_library = was_in_library;
    errno = saved;
}

void pxi_watch_help (pxi_thread *thread)
{
    if (!thread->owes)
        return;
    run (thread, thread->pool->config.receiver.help);
    thread->owes = false;
}

bool pxi_watch_has_room (const pxi_thread *thread)
{
    const char *here = __builtin_frame_address (0);
    if (!thread->current)
        return thread->helps; /* on the thread's own stack */
    return thread->pool->config.receiver.help && here - thread->current->stack->low > ROOM_SIZE;
}

void pxi_watch_look (pxi_thread *thread)
{
    if (pxi_watch_has_room (thread))
        run (thread, thread->pool->config.receiver.look);
}

bool pxi_watch (pxi_thread *thread, uint64_t until_ns, bool lingers)
{
    pxi_pool *pool = thread->pool;
    if (!pool->config.receiver.watch || pool->watcher)
        return false;
    pool->watcher = thread;
    pool->lingers = lingers;
    atomic_store (&pool->called, false);
    pthread_mutex_unlock (&pool->lock);
    PXI_DELAY ("pool.watch");
    bool watched =
        pool->config.receiver.watch (pool->config.receiver.context, &pool->called, until_ns);
    pthread_mutex_lock (&pool->lock);
    pool->watcher = NULL;
    pool->lingers = false;
    /* the call may have come before `watch` returned false */
    return watched || atomic_load (&pool->called);
}

bool pxi_watch_linger (pxi_thread *thread)
{
    pxi_pool *pool = thread->pool;
    if (!pool->config.receiver.watch)
        return false;
    pthread_mutex_lock (&pool->lock);
    uint64_t until_ns = pxi_clock_ns () + LINGER_NS, next_ns = atomic_load (&pool->next_sleep_ns);
    bool alone = pool->active == 1 && !atomic_load (&pool->n_ready) &&
                 !atomic_load (&pool->queued.n) && !pxi_pool_waiting (pool);
    bool lingered = alone && pxi_watch (thread, next_ns < until_ns ? next_ns : until_ns, true);
    pthread_mutex_unlock (&pool->lock);
    return lingered;
}

static void call (pxi_pool *pool)
{
    atomic_store (&pool->called, true);
    if (pool->watcher != pxi_thread_self ())
        pool->config.receiver.call (pool->config.receiver.context);
}

/* A watcher that makes this call itself needs no wake-up. Another watcher is woken only if no other thread is idle. */
bool pxi_watch_wake (pxi_pool *pool)
{
    if (!pool->watcher || atomic_load (&pool->called))
        return false;
    uint32_t others = pool->n_sleeping - !pool->lingers;
    if (!pool->lingers && pool->watcher != pxi_thread_self () && others > pool->n_waking)
        return false;
    call (pool);
    return true;
}

void pxi_watch_wake_all (pxi_pool *pool)
{
    pthread_cond_broadcast (&pool->wake);
    if (pool->watcher && !atomic_load (&pool->called))
        call (pool);
}
