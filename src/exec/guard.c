/* Tells which task has overflowed its stack. Ends the process if a task misuses threads, since its job could not end
 * well: it may end its own thread, for example by pthread_exit (), which other tasks need, or a thread that it has
 * started may open a branch. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "exec/pool.h"

/* ---- names and overflows: a signal handler may call these, so they only read ------------------- */

static_assert (PX_TASK_NAME_SIZE >= 2 * PX_NAME_SIZE_MAX + 2, "two names fit");

static void put (char **at, const char *text)
{
    size_t size = strnlen (text, PX_NAME_SIZE_MAX);
    memcpy (*at, text, size);
    *at += size;
}

void pxi_pool_name_task (const pxi_pool *pool, const pxi_item *item, char name[PX_TASK_NAME_SIZE])
{
    put (&name, pool->config.module->name);
    if (item) {
        *name++ = '.';
        put (&name, pool->config.module->task_names[pxi_pool_task_of (pool, item)]);
    }
    *name = '\0';
}

size_t px_stack_overflow (const void *address, char name[PX_TASK_NAME_SIZE])
{
    const pxi_thread *thread = pxi_thread_self ();
    const pxi_fiber *fiber = thread ? thread->current : NULL;
    const char *at = address;
    if (!fiber || at >= fiber->stack->low || at < fiber->stack->low - PXI_STACK_GUARD)
        return 0;
    if (name)
        pxi_pool_name_task (thread->pool, fiber->task ? fiber->task->item : NULL, name);
    return fiber->stack->size + sizeof *fiber->stack;
}

/* ---- misuse of threads ------------------------------------------------------------------------ */

static void name_current (const pxi_thread *thread, char name[PX_TASK_NAME_SIZE])
{
    const pxi_fiber *fiber = thread->current;
    const pxi_item *item = !fiber ? NULL : fiber->task ? fiber->task->item : fiber->item;
    pxi_pool_name_task (thread->pool, item, name);
}

static _Noreturn void end (const char *name, const char *why)
{
    char text[PX_TASK_NAME_SIZE + 256];
    snprintf (text, sizeof text, "peerexec: task %s %s\n", name, why);
    pxi_end_with (text);
}

static void on_thread_end (void *thread)
{
    char name[PX_TASK_NAME_SIZE];
    name_current (thread, name);
    end (name, "has exited its thread, which other tasks also use: return from the task instead of "
               "calling pthread_exit ()");
}

void pxi_guard_run (pxi_thread *thread, void (*function) (pxi_thread *))
{
    pthread_cleanup_push (on_thread_end, thread);
    function (thread);
    pthread_cleanup_pop (0);
}

void pxi_guard_call (const px_task *task)
{
    char name[PX_TASK_NAME_SIZE];
    if (pxi_thread_self () == task->fiber->thread)
        return;
    pxi_pool_name_task (task->fiber->pool, task->item, name);
    end (name, "uses subtasks in a thread that it has started: only the task's own thread may open "
               "branches, spawn and sync");
}

void pxi_guard_child (const pxi_thread *thread)
{
    char name[PX_TASK_NAME_SIZE];
    name_current (thread, name);
    dprintf (STDERR_FILENO,
             "peerexec: task %s has forked a child process, which went on running the task instead "
             "of exiting: call _exit () in the child\n",
             name);
    _exit (1);
}
