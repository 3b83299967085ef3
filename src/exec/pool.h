/* Threads of a pool: waking them, notifying the agent, and calls from the wrong thread or process. */
#ifndef PXI_EXEC_POOL_H
#define PXI_EXEC_POOL_H

#include "exec/state.h"

pxi_thread *pxi_thread_self (void);
uintptr_t pxi_thread_variable (void); /* the address of the thread-local variable behind it */
void pxi_pool_alerted (pxi_pool *pool, pxi_thread *thread); /* after a push */
int64_t pxi_pool_task_index (const pxi_pool *pool, px_task_fn *function);
uint32_t pxi_pool_task_of (const pxi_pool *pool, const pxi_item *item);
/* With the lock. */
void pxi_pool_notify (pxi_pool *pool, pxi_notice *notice);
void pxi_pool_set_alert (pxi_pool *pool, uint32_t alert, bool on);
/* Wake another thread, because work waits, or notify the agent that one more is wanted. */
void pxi_pool_wake (pxi_pool *pool);
void pxi_pool_wake_for_runs (pxi_pool *pool);
void pxi_pool_make_ready (pxi_pool *pool, pxi_fiber *fiber);
uint32_t pxi_pool_waiting (const pxi_pool *pool); /* number of subtasks in deques or set aside */
/* Return how many subtasks and chunks other peers could take: those that no free slot here is about to take. */
uint32_t pxi_pool_surplus (const pxi_pool *pool);
/* the thread has found work, without the lock */
void pxi_pool_begins (pxi_pool *pool, pxi_thread *thread);
void pxi_pool_tell_active (pxi_pool *pool);
void pxi_pool_tell_surplus (pxi_pool *pool);
void pxi_pool_tell_ranges (pxi_pool *pool); /* the same, even if the agent knows of a surplus */
void pxi_pool_tell_none (pxi_pool *pool);   /* if nothing waits any more */
void pxi_pool_maybe_closed (pxi_pool *pool);

/* overdue.c: pxi_executor_ops.hurry */
bool pxi_pool_hurry (pxi_executor *executor);

/* best.c: choose the table of a new pool. This call also has the linker take px_best_at () from a static library, where
 * tasks refer to it only weakly. */
void pxi_best_begin (pxi_pool *pool);
/* bulletin.c: the same for the board of a new pool. */
void pxi_bulletin_begin (pxi_pool *pool);

/* guard.c: write the full name of an item's task; NULL = only that of the module. A signal handler may call this. */
void pxi_pool_name_task (const pxi_pool *pool, const pxi_item *item, char name[PX_TASK_NAME_SIZE]);

/* Call a function, and have the process end if this thread ends meanwhile. */
void pxi_guard_run (pxi_thread *thread, void (*function) (pxi_thread *));
/* The same if this is not the thread that runs the task. */
void pxi_guard_call (const px_task *task);
/* End this process, which the current task of the thread has forked. */
_Noreturn void pxi_guard_child (const pxi_thread *thread);

/* After a push: true if a thief has asked, a thread could be woken, or the agent wants to be notified. */
static inline bool pxi_thread_is_alert (const pxi_thread *thread)
{
    /* orders the push before the read; threads that set an alert use the heavy barrier */
    pxi_barrier_light ();
    return pxi_deque_has_note (&thread->deque, PXI_DEQUE_ASKED | ALERTS_OF_PUSH);
}

static inline void pxi_pool_pushed (pxi_pool *pool, pxi_thread *thread)
{
    if (__builtin_expect (pxi_thread_is_alert (thread), 0))
        pxi_pool_alerted (pool, thread);
}

/* Leave the slot at a join, because of pxi_pool_over (). `word` is as for pxi_fiber_wait (). */
void pxi_pool_give_way (px_task *task, _Atomic uintptr_t *word);

/* True if the calling thread must start no subtask: more threads execute than are allowed, or the slot is a root's
 * extra one. */
static inline bool pxi_pool_over (const pxi_pool *pool)
{
    return atomic_load_explicit (&pool->alerts, memory_order_relaxed) & ALERT_OVER;
}

/* In a child of fork () a task must neither return nor call the library: its parent would get the results of both. */
static inline void pxi_pool_check_process (const pxi_pool *pool)
{
    if (__builtin_expect (!pxi_origin_is_here (pool->config.origin), 0))
        pxi_guard_child (pxi_thread_self ());
}

static inline uint64_t pxi_pool_suspended_ns (const pxi_pool *pool)
{
    return pool->config.suspended_ns ? *pool->config.suspended_ns : 0;
}

#endif
