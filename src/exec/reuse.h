/* Results that subtasks share, names of subtasks, and tasks that ask for themselves (cycle.c). */
#ifndef PXI_EXEC_REUSE_H
#define PXI_EXEC_REUSE_H

#include "exec/state.h"

/* Fail the run if the fiber's task asks for itself through its ancestors. Call it without the lock. */
void pxi_cycle_look (const pxi_fiber *fiber, uint64_t now_ns);
/* The same for all its ancestors, however many. Return true if there is a cycle. */
bool pxi_cycle_check_all (const pxi_fiber *fiber);
/* Before a run begins that comes from another peer: compare it with the chain of subtasks that has led here. */
void pxi_cycle_arrived (pxi_pool *pool, const pxi_item *root);
/* Add what the item asks for to a list for people. */
void pxi_cycle_add (const pxi_pool *pool, const pxi_item *item, char steps[PXI_STEPS_SIZE]);
/* With the lock. A subtask that had left was part of a cycle, or asked for one: fail its run, too. The caller completes
 * the returned items after releasing the lock. */
pxi_item *pxi_cycle_returned (pxi_pool *pool, const pxi_item *item, const pxi_chain *chain);
/* With the lock. The same, if no item waits for this outcome any more: then it is about others. */
pxi_item *pxi_cycle_told (pxi_pool *pool, const pxi_cmd_complete *command);
/* Look for a cycle, and check the limit on nested tasks. For calls that are slow anyway. */
void pxi_cycle_maybe_look (const px_task *task);

/* Look if it is time for that. The thread runs the fiber, or has just left it. */
static inline void pxi_cycle_look_at (const pxi_fiber *fiber, uint64_t now_ns)
{
    if (__builtin_expect (now_ns >= fiber->thread->look_ns, 0) && fiber->task)
        pxi_cycle_look (fiber, now_ns);
}

/* reuse.c */
void pxi_reuse_begin (pxi_pool *pool, uint64_t seed);
void pxi_reuse_end (pxi_pool *pool);
/* Return a digest of `first` and the bytes. */
pxi_request_name pxi_reuse_name (const pxi_request_name *first, const void *bytes, size_t size);
void pxi_reuse_name_shared (pxi_open_branch *branch); /* sets shared_name */
/* Prepare a branch for subtasks of its function, after a change of that. False = their results cannot be shared. */
bool pxi_reuse_name_task (pxi_open_branch *branch);
pxi_request_name pxi_reuse_name_root (const pxi_pool *pool, const pxi_item *root); /* of a run */
/* Ask for the result of a new subtask. True = it has an outcome, or waits for one. False = run it. */
bool pxi_reuse_ask (pxi_pool *pool, pxi_item *item);
/* With the lock. Nobody else has the result, so the item computes it. */
void pxi_reuse_begins (pxi_item *item);
/* With the lock. Find the nearest subtask above the item that computes a request, and the item's run. */
void pxi_reuse_find_parent (const pxi_item *item, uint64_t *parent, uint64_t *run);
/* the item has computed its request, or failed */
void pxi_reuse_settle (pxi_pool *pool, pxi_item *item);
/* With the lock. Have requests of subtasks set aside computed by others that wait for them. False = there are none. */
bool pxi_reuse_pass (pxi_pool *pool);

/* keep.c */
struct pxi_kept_subtask {
    pxi_request_name name;
    uint64_t began_ns; /* 0 = it has not begun here */
    uint64_t run_ns;   /* at another peer; 0 = it was not there */
};
pxi_keeper *pxi_keeper_new (bool repeats);         /* NULL = out of memory */
void pxi_keeper_free (pxi_keeper *keeper);         /* NULL is fine */
void pxi_keep_name_task (pxi_open_branch *branch); /* after a change of its function */
/* Name a new subtask of the root. True = it waits until it is known whether it has a result. False = run it. */
bool pxi_keep_ask (pxi_pool *pool, pxi_item *item);
/* An item with `kept` has its outcome. */
void pxi_keep_end (pxi_pool *pool, pxi_item *item);

#endif
