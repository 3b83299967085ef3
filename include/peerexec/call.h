/* Calls: spawned subtasks whose input is packed only if they go to another host. This is the low-level interface below
 * parallel.hpp and array.h; programs use those.
 *
 * A call is a typed task whose input may contain pointers. A local thread uses the input as it is. For another host,
 * `pack` turns it into bytes, with which that host calls typed->function. `unpack` then takes that function's
 * result. */
#ifndef PEEREXEC_CALL_H
#define PEEREXEC_CALL_H

#include <peerexec/job.h>
#include <peerexec/spawn.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The destination of a packed input. */
typedef struct px_packing {
    /* Identifies the broadcast data that earlier calls of the same task have packed; 0 = none, and this call may set
     * it. */
    uint64_t broadcast_key;
    /* Return memory for the input, or for the broadcast data, which px_task_shared () finds. NULL = it is too large. */
    void *(*reserve) (struct px_packing *packing, int is_broadcast, size_t size);
} px_packing;

/* A broadcast_key for which `pack` writes the input as if the key matched, and does not touch the broadcast data. */
#define PX_BROADCAST_KNOWN UINT64_MAX

typedef struct px_call_def {
    size_t size; /* of this struct */
    const px_typed_task *typed;
    /* Return NULL, or the reason why the call has to run locally. Any thread calls this, while the call is not running.
     * NULL = input and result are values with arrays (array.h). */
    const char *(*pack) (const void *input, px_packing *packing);
    void (*unpack) (const void *input, const void *result, size_t result_size);
    px_exceptions_fn *exceptions;   /* NULL = the task is not written in C++ */
    const struct px_call_def *next; /* in px_linked_calls */
    /* Since 0.5; NULL = none. The cost functions get PX_CALL_UNPACKED as the size of an input that is not packed. */
    const struct px_cost_def *cost;
    const struct px_reuse_def *reuse; /* for px_call_memoize () */
    /* Since 0.8; both or neither. If another host has returned no result, `unpack_thrown` takes the bytes of its
     * px_call_threw (), if there are any. `rerun` then takes the place of typed->typed. For a spawned call, the caller
     * of px_sync () has to call it. */
    void (*unpack_thrown) (const void *input, const void *bytes, size_t size);
    px_typed_fn *rerun;
} px_call_def;

#define PX_CALL_UNPACKED SIZE_MAX

/* The most bytes that describe an exception. */
#define PX_THROWN_SIZE_MAX 98304

/** Register a call as a task of the module, before main () or while the module is loaded.
 *  Since:     0.4 */
PX_INLINE void px_call_link (px_call_def *def)
{
    def->next = px_linked_calls;
    px_linked_calls = def;
}

/* The stack of tasks that a thread runs. */
typedef struct px_call_stack {
    px_task *task; /* the innermost one */
    void *
        spare; /* list of blocks of PX_CALL_BLOCK bytes from malloc (), linked by their first word */
} px_call_stack;

enum { PX_CALL_BLOCK = 128 };

/* For px_call_stack_inline () only. A task may go on in another thread, so compilers must not cache its address. */
extern PX_API __thread px_call_stack *px_call_stack_of_thread;

/** Return the stack that the calling thread runs; NULL = it runs no task.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API px_call_stack *px_call_stack_now (void);

PX_INLINE px_call_stack *px_call_stack_inline (void)
{
#if defined(__x86_64__) && !defined(__ILP32__)
    px_call_stack *stack;
    __asm__ volatile("{movq px_call_stack_of_thread@gottpoff(%%rip), %0|mov %0, [rip + "
                     "px_call_stack_of_thread@gottpoff]}\n\t"
                     "{movq %%fs:(%0), %0|mov %0, fs:[%0]}"
                     : "=r"(stack));
    return stack;
#else
    return px_call_stack_now ();
#endif
}

/** Return the input of the newest subtask that is not synced, if it is a call with `pack`; NULL = it is not.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API const void *px_call_newest (px_task *task);

/** Cancel a spawned subtask. It still has to be synced.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API void px_spawn_cancel (px_task *task, const px_subtask *subtask);

/** Return 1 if this number is an address at which the process has memory.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API int px_is_address (uint64_t number);

typedef px_err px_root_fn (px_task *task, void *context);

/** Run `root` as the root task of a job, in this process and with this process's memory, and wait for it. The job has
 *  the name of `typed`, whose `function` must begin with px_call_is_root (). `why` is as in px_job_options.
 *  Errors:    as px_job_run (); PX_ESTATE the peer runs tasks in processes of their own
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.4 */
PX_API px_err px_call_root (px_peer *peer, const char *module, const px_typed_task *typed,
                            px_root_fn *root, void *context, char *why);

/** If this input comes from px_call_root (), run that root, set *code to its result, and return 1.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API int px_call_is_root (px_task *task, const void *input, size_t input_size, px_err *code);

/** Return the word in which a shipped call notes the loop item that it computes, from 1. A report of a crash names that
 *  item. Store it with __atomic_store_n (). Return NULL unless the call is being retried, so that first attempts pay
 *  nothing.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API uint64_t *px_call_item (px_task *task);

/** Declare that tasks will call this function through a pointer, so that its global variables are checked, too. Within
 *  a task, and while a call is packed, `peer` may be NULL.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API void px_call_reaches (px_peer *peer, const void *function);

/** Note a place in the source code that starts this call, for --px-report. A few places are kept for each call.
 *  Ownership: `file` is copied. Equal addresses must stand for equal names.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API void px_call_place (const px_task *task, const px_typed_task *typed, const char *file,
                           int line);

/** Return 1 if the task is, or descends from, a subtask of another peer, and `typed` is a call of its module. Only then
 *  can an exception of that call be needed on another host.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API int px_call_is_remote (const px_task *task, const px_typed_task *typed);

/** Describe the exception of a shipped call that returns an empty result, for px_call_def.unpack_thrown at its master.
 *  The description is dropped if it is larger than PX_THROWN_SIZE_MAX, or if the call has run no subtask. Such a call
 *  repeats no subtree when its master runs it again, and may succeed there.
 *  Ownership: The bytes are copied.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API void px_call_threw (px_task *task, const void *bytes, size_t size);

/** Call `function` to repeat a call that another host has returned without a value, and return its result. Meanwhile,
 *  no subtask below the task goes to another host, unless it needs resources or data. If the work has been repeated
 *  too often already, cancel the shipped call that the task belongs to instead, so that a master repeats that one.
 *  Errors:    PX_ECANCELLED `function` was not called
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API px_err px_call_repeat (px_task *task, px_root_fn *function, void *context);

/** Like px_task_job_state (), but a state of its own, in which the C++ interface keeps exceptions.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API void *px_call_state (px_task *task, void *(*make) (void), void (*release) (void *state));

/** Replace the note that the task keeps while an exception unwinds its stack. Destructors may wait, so the task may
 *  catch the exception in another thread. Without memory for the note, the task has none.
 *  Ownership: The bytes are copied.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API void px_call_set_note (px_task *task, const void *bytes, size_t size);

/** Return the note of px_call_set_note (), and set *size; 0 = there is none.
 *  Ownership: The bytes are the task's, until it replaces them.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API const void *px_call_note (const px_task *task, size_t *size);

#ifdef __cplusplus
}
#endif
#endif
