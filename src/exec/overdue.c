/* A task without an end keeps its thread for ever. Nobody counts the time of each task, since most take less than a
 * microsecond. But a thread reads the clock now and then, and between two such moments it counts the subtasks that it
 * calls. If neither changes, then the thread has been within one task.
 *
 * The fields belong to the thread, which changes them while they are read here: what matters is only whether they
 * stay the same for seconds. */
#include <pthread.h>
#include <signal.h>

#include "base/clock.h"
#include "exec/pool.h"

/* since a thread that calls short tasks should have looked at the clock */
#define LATE_NS (500 * PXI_MS)

__attribute__ ((no_sanitize ("thread"))) static pxi_stay read_stay (const pxi_thread *thread)
{
    const volatile pxi_thread *now = thread;
    return (pxi_stay){now->current, now->began_ns, now->n_until_look, 0};
}

static bool is_same (const pxi_stay *a, const pxi_stay *b)
{
    return a->fiber == b->fiber && a->began_ns == b->began_ns && a->n_until_look == b->n_until_look;
}

bool pxi_pool_hurry (pxi_executor *executor)
{
    pxi_pool *pool = (pxi_pool *)executor;
    uint32_t n_threads = atomic_load (&pool->n_threads);
    uint64_t now_ns = pxi_clock_ns ();
    bool any = false;
    for (uint32_t i = 0; i < n_threads; i++) {
        pxi_thread *thread = &pool->threads[i];
        pxi_stay stay = read_stay (thread);
        any |= stay.fiber != NULL;
        if (stay.fiber && stay.began_ns < now_ns && now_ns - stay.began_ns > LATE_NS &&
            !pxi_deque_has_note (&thread->deque, ALERT_LATE))
            pxi_deque_note (&thread->deque, ALERT_LATE, true);
    }
    return any;
}

void pxi_pool_signal_overdue (pxi_executor *executor, uint64_t limit_ns, int signal)
{
    pxi_pool *pool = (pxi_pool *)executor;
    uint32_t n_threads = atomic_load (&pool->n_threads);
    uint64_t now_ns = pxi_clock_ns () - pxi_pool_suspended_ns (pool);
    for (uint32_t i = 0; i < n_threads; i++) {
        pxi_thread *thread = &pool->threads[i];
        pxi_stay stay = read_stay (thread);
        if (!stay.fiber || !is_same (&stay, &thread->stay)) {
            thread->stay = stay;
            thread->stay.since_ns = now_ns;
        } else if (now_ns >= thread->stay.since_ns + limit_ns) {
            pthread_kill (thread->thread, signal);
        }
    }
}
