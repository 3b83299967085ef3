/* Fork and join at the cost of a few function calls, for recursion without a cutoff (as cilk_spawn and cilk_sync).
 * A value task takes a value and returns a value, so both can stay in registers:
 *
 *     PX_VALUE_TASK (fib, uint64_t, uint64_t)
 *
 *     static uint64_t fib (px_scope *scope, uint64_t n)
 *     {
 *         if (n < 2) return n;
 *         PX_SUBTASK (fib) first = PX_FORK (scope, fib, n - 1);
 *         uint64_t second = fib (scope, n - 2);
 *         return PX_JOIN (scope, fib, first) + second;
 *     }
 *
 * A value task is also a typed task, so PX_RUN (), PX_MAP () and PX_SPAWN () start it (typed.h). Any thread and any
 * peer may take a forked subtask. If none has done so, PX_JOIN () runs it as a plain call.
 *
 * Errors are not returned, but kept in the scope. After the first error, PX_FORK () does nothing, PX_JOIN () returns a
 * value whose bytes are all zero, and the task fails with that error when it returns. Call px_scope_error () before you
 * use a result for which zero is dangerous, such as a divisor, or in a loop that would not end.
 *
 * A subtask that runs as a plain call shares the scope and the task of its parent, so a chain of failures may omit it.
 * Inputs and results have at most 64 KiB. Inputs of more than 128 bytes cost a call into the library. */
#ifndef PEEREXEC_FORK_H
#define PEEREXEC_FORK_H

#include <peerexec/typed.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The context of value tasks. Only `task` is public: pass it to the functions of task.h and branch.h. */
typedef struct px_scope {
    px_task *task;
    px_row_v1 *row;
    px_err err;
} px_scope;

/* Return a row that has no free entry and none to join, so that every fork and join takes the slow path. */
PX_INLINE px_row_v1 *px_row_closed (void)
{
    static const px_entry_v1 entry = {NULL, {NULL}, NULL, NULL,   NULL, 0,
                                      NULL, NULL,   0,    {NULL}, {0}};
    static const px_row_v1 row = {NULL, NULL, (px_entry_v1 *)(uintptr_t)&entry, NULL};
    return (px_row_v1 *)(uintptr_t)&row;
}

/** Return a scope, with which any task can call value tasks directly. The task then returns px_scope_error ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_INLINE px_scope px_scope_of (px_task *task)
{
    px_scope scope = {NULL, NULL, PX_OK};
    scope.task = task;
    scope.row = px_row_of (task);
    return scope;
}

/** Return the first error of the scope: a subtask has failed, or the task was cancelled. PX_OK = there is none.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_INLINE px_err px_scope_error (const px_scope *scope)
{
    return scope->err;
}

/** Keep `err` in the scope, unless it is PX_OK or the scope has an error already. Return px_scope_error ().
 *  To fail with a message: px_scope_keep (scope, px_task_fail (scope->task, "...")).
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_INLINE px_err px_scope_keep (px_scope *scope, px_err err)
{
    if (err != PX_OK && scope->err == PX_OK) {
        scope->err = err;
        scope->row = px_row_closed ();
    }
    return scope->err;
}

/* Return the outcome of a value task, before which `newest` was the newest entry. A subtask that was not joined is an
 * error here, too, because it is one where the task has run as a plain call. */
PX_INLINE px_err px_scope_end (const px_scope *scope, const px_entry_v1 *newest)
{
    if (scope->err != PX_OK || scope->row->newest == newest)
        return scope->err;
    px_task_fail_at (
        scope->task, "", 0,
        "a PX_FORK () has no PX_JOIN (): join every forked subtask before the task returns");
    return PX_ESTATE;
}

/* Remove a subtask from the row and count it, so that it can run as a plain call. Return 0, with nothing changed, if
 * px_sync () has to be called. That also happens whenever the library is due to read the clock. */
PX_FAST int px_scope_pop (px_scope *scope, px_entry_v1 *entry)
{
    px_row_v1 *const row = scope->row;
    px_thread_v1 *thread;
    if (PX_RARELY (row->newest != entry || entry->waiting != scope->task))
        return 0;
    thread = row->thread;
    __atomic_store_n (&row->newest, entry->before, PX_ANNOUNCE_ORDER);
    if (PX_USUALLY (px_thread_allows_call (thread))) {
        if (PX_USUALLY (--thread->n_until_look != 0))
            return 1;
        thread->n_until_look = 1;
    }
    __atomic_store_n (&row->newest, entry, __ATOMIC_RELEASE);
    return 0;
}

#ifdef __cplusplus
}
#endif

/* An exception of a subtask is a failure wherever the subtask has run, so its parent cannot catch it. */
#if defined(__cplusplus) && defined(__EXCEPTIONS)
#define PX_RETURN_VALUE(scope, call, zero)                                                         \
    try {                                                                                          \
        return call;                                                                               \
    } catch (...) {                                                                                \
        px_scope_keep (scope, px_task_fail_caught ((scope)->task));                                \
        return zero;                                                                               \
    }
#else
#define PX_RETURN_VALUE(scope, call, zero) return call;
#endif

/** Register the static function `name`, which is defined further below, as a value task:
 *      result_type name (px_scope *scope, input_type input)
 *  Since:     0.4 */
#define PX_VALUE_TASK(name_, input_type, result_type)                                              \
    PX_INLINE result_type name_ (px_scope *scope, input_type input);                               \
    typedef char px_values_have_at_most_64_KiB_in_##name_                                          \
        [PX_IS_LARGE (input_type) || PX_IS_LARGE (result_type) ? -1 : 1];                          \
    static px_err px_typed_##name_ (px_task *px_caller, const void *px_input, void *px_result)     \
    {                                                                                              \
        px_scope px_own = px_scope_of (px_caller);                                                 \
        const px_entry_v1 *const px_newest = px_own.row->newest;                                   \
        PX_RETURN_CATCHING (px_caller, (PX_STORE (result_type, px_result,                          \
                                                  name_ (&px_own, *(const input_type *)px_input)), \
                                        px_scope_end (&px_own, px_newest)))                        \
    }                                                                                              \
    PX_TYPED_PARTS (name_, input_type, result_type)                                                \
    PX_FORKING (name_, input_type)                                                                 \
    PX_JOINING (name_, input_type, result_type)

/** Fork a subtask, and return its handle: PX_SUBTASK (name) PX_FORK (px_scope *, name, input). It never blocks.
 *  Since:     0.4 */
#define PX_FORK(scope, name, input) px_forking_##name (PX_POINTER (px_scope, scope), input)

/** Wait for a subtask, or run it, and return its result: result_type PX_JOIN (px_scope *, name, handle).
 *  Join each subtask once, the newest first, before the function returns. Otherwise the task fails.
 *  Since:     0.4 */
#define PX_JOIN(scope, name, subtask) px_joining_##name (PX_POINTER (px_scope, scope), subtask)

/* The slow paths are not `cold`, or gcc optimizes the whole task for size. The fast paths are not `always_inline`, or
 * gcc no longer moves the test that ends the recursion into the caller. */
#define PX_SLOWLY __attribute__ ((unused, noinline)) static

#define PX_FORKING(name_, input_type)                                                              \
    PX_SLOWLY void *px_forking_slowly_##name_ (px_scope *px_in, input_type px_input)               \
    {                                                                                              \
        px_subtask_of_##name_ px_handle = {{NULL}};                                                \
        if (px_in->err == PX_OK)                                                                   \
            px_scope_keep (px_in, px_spawning_##name_ (px_in->task, px_input, &px_handle));        \
        return px_handle.any.item;                                                                 \
    }                                                                                              \
    __attribute__ ((unused))                                                                       \
    PX_INLINE px_subtask_of_##name_ px_forking_##name_ (px_scope *px_in, input_type px_input)      \
    {                                                                                              \
        px_row_v1 *const px_row = px_in->row;                                                      \
        px_entry_v1 *const px_entry = px_row->newest->after;                                       \
        px_subtask_of_##name_ px_handle;                                                           \
        if (PX_RARELY (sizeof px_input > PX_ENTRY_INPUT_MAX || !px_entry)) {                       \
            px_handle.any.item = px_forking_slowly_##name_ (px_in, px_input);                      \
            return px_handle;                                                                      \
        }                                                                                          \
        PX_SET_INPUT (name_, px_entry, px_input);                                                  \
        if (PX_RARELY (!px_row_push (px_row, px_entry, px_in->task, &name_##_task)))               \
            px_scope_keep (px_in, px_spawned_v1 (px_in->task));                                    \
        px_handle.any.item = px_entry;                                                             \
        return px_handle;                                                                          \
    }

#define PX_JOINING(name_, input_type, result_type)                                                 \
    PX_SLOWLY result_type px_joining_slowly_##name_ (px_scope *px_in, void *px_item)               \
    {                                                                                              \
        px_subtask px_handle;                                                                      \
        result_type px_result;                                                                     \
        px_handle.item = px_item;                                                                  \
        if (px_in->err != PX_OK ||                                                                 \
            px_scope_keep (px_in, px_sync (px_in->task, &px_handle, &px_result)) != PX_OK)         \
            __builtin_memset ((void *)&px_result, 0, sizeof px_result);                            \
        return px_result;                                                                          \
    }                                                                                              \
    __attribute__ ((unused))                                                                       \
    PX_INLINE result_type px_joining_##name_ (px_scope *px_in, px_subtask_of_##name_ px_handle)    \
    {                                                                                              \
        px_entry_v1 *const px_entry = (px_entry_v1 *)px_handle.any.item;                           \
        input_type px_input;                                                                       \
        if (PX_RARELY (sizeof px_input > PX_ENTRY_INPUT_MAX || !px_scope_pop (px_in, px_entry)))   \
            return px_joining_slowly_##name_ (px_in, px_entry);                                    \
        __builtin_memcpy ((void *)&px_input, px_entry->input, PX_ENTRY_SIZE (px_input));           \
        PX_RETURN_VALUE (px_in, name_ (px_in, px_input), px_joining_slowly_##name_ (px_in, NULL))  \
    }

#endif
