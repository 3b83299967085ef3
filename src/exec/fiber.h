/* Items and fibers: making and freeing them, waiting, and batches of short subtasks. */
#ifndef PXI_EXEC_FIBER_H
#define PXI_EXEC_FIBER_H

#include "exec/state.h"

void pxi_item_init (pxi_item *item);
pxi_item *pxi_item_make (void);                          /* clean; NULL = out of memory */
void pxi_item_free (pxi_thread *thread, pxi_item *item); /* thread NULL = none of the pool's */
void pxi_item_clean (pxi_item *item);                    /* for an item that stays in its row */
void pxi_item_trim (pxi_thread *thread, uint32_t n);     /* keeps n free items */
/* Get a stack for the thread's next task, before there is one. False = none can be had now. */
bool pxi_fiber_prepare (pxi_thread *thread);
pxi_fiber *pxi_fiber_new (pxi_thread *thread, pxi_item *item); /* after pxi_fiber_prepare () */
void pxi_item_fail_stack (pxi_pool *pool, pxi_item *item);     /* the item fails with PX_ENOMEM */
void pxi_fiber_fail (pxi_pool *pool, pxi_item *item);          /* the same, and its owner is told */
void pxi_fiber_resume (pxi_thread *thread, pxi_fiber *fiber);  /* until it leaves the thread */
void pxi_fiber_free_kept (pxi_thread *thread);
void pxi_fiber_share_kept (pxi_thread *thread); /* with the lock: any thread may have its stack */
void pxi_fiber_free_all (pxi_fiber *fiber);
/* Let plain calls use a further part of the stack, after a look for a cycle. False = all of it is used. */
bool pxi_fiber_goes_deeper (pxi_fiber *fiber, const char *here);
void pxi_fiber_yield (px_task *task);
void pxi_fiber_wait (px_task *task, _Atomic uintptr_t *word);
void pxi_fiber_sleep (px_task *task, uint64_t until_ns);
uintptr_t pxi_item_push_done (_Atomic uintptr_t *done, pxi_item *item);
void pxi_item_complete (pxi_item *item);      /* on another thread than its owner's */
void pxi_item_complete_all (pxi_item *items); /* a list of items */
/* With the lock. */
void pxi_fiber_wake_sleepers (pxi_pool *pool, uint64_t now_ns);
void pxi_fiber_interrupt (pxi_pool *pool, pxi_fiber *fiber); /* ends or prevents its sleep */

void pxi_fiber_trim (pxi_fiber *fiber); /* while no task uses it: give back most of its memory */

/* batch.c */
/* Take some of the subtasks that follow one just stolen: they go to the thread's own deque. */
void pxi_batch_steal (pxi_thread *thread, pxi_deque *victim);
/* Run the fiber's item, and those of the batch. The fiber is left with an item that is to be completed. */
void pxi_batch_run (pxi_fiber *fiber);
/* Complete what the fiber holds, before it waits. */
void pxi_batch_complete (pxi_fiber *fiber);
/* Choose the size of the thread's next batch, after a fiber has left it. */
void pxi_batch_choose (pxi_thread *thread, uint64_t took_ns);
/* Settle an item that others have ended, and those that ended with it. */
void pxi_batch_settle (pxi_open_branch *branch, pxi_item *item);

/* starved.c */
void pxi_starved_begin (pxi_pool *pool); /* no stack could be had */
/* With the lock, by a thread that is about to sleep: others get the stack that it keeps. True = look for work again. */
bool pxi_starved_share (pxi_pool *pool, pxi_thread *thread);
/* With the lock, by a thread that finds nothing to do. Have a parent run a subtask for which no stack will come free.
 * False = one may, or none is needed. */
bool pxi_starved_help (pxi_pool *pool);
void pxi_fiber_squeeze (
    pxi_fiber *fiber); /* while it waits: plain calls may use more of its stack */

/* stock.c: make spare items for a branch that holds n_held subtasks; free an item */
void pxi_item_stock (pxi_thread *thread, uint64_t n_held);
void pxi_item_return (pxi_item *item);
/* Have the processor get an item that another one has written. Any address will do. */
static inline void pxi_item_prefetch (const void *item)
{
    for (size_t at = 0; at < sizeof (pxi_item); at += 64) {
#ifdef __x86_64__
        /* gcc would only have it read */
        __asm__ volatile("prefetchw %0" : : "m"(((const char *)item)[at]));
#else
        __builtin_prefetch ((const char *)item + at, 1);
#endif
    }
}

/* Return a clean item, whose fields before `inline_input` are not set. NULL = out of memory. */
static inline pxi_item *pxi_item_new (pxi_thread *thread)
{
    pxi_item *item = thread ? thread->items : NULL;
    if (__builtin_expect (!item, 0))
        return pxi_item_make ();
    thread->items = item->next;
    return item;
}

/* Tasks on this stack have learned something that another job may not tell them: a tunable, a best value, or a failure
 * that may not happen again. So their results are not shared with other jobs. */
static inline void pxi_fiber_bind (pxi_fiber *fiber)
{
    fiber->n_bound++;
}

/* Threads that run no task bind all tasks that run meanwhile, since they may work for any. */
extern _Atomic uint32_t pxi_n_bound_by_threads;

/* Return a number that changes whenever the tasks on this stack are bound. */
static inline uint32_t pxi_fiber_n_bound (const pxi_fiber *fiber)
{
    return fiber->n_bound + atomic_load_explicit (&pxi_n_bound_by_threads, memory_order_relaxed);
}

/* Count a spawned subtask that ran as a plain call. True if the thread should read the clock: a fiber may run for
 * long without leaving its thread, and has to report progress. */
static inline bool pxi_thread_should_look (pxi_thread *thread)
{
    return __builtin_expect (--thread->n_until_look == 0, 0);
}

/* True if a subtask may run as a plain call from `here`. Every task is promised half of the stack. */
static inline bool pxi_fiber_has_room (pxi_fiber *fiber, const void *here)
{
    return __builtin_expect ((const char *)here > fiber->low, 1) ||
           pxi_fiber_goes_deeper (fiber, here);
}

#endif
