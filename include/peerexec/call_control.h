/* Loops, asynchronous calls, memoization and time limits for calls (call.h). This is the low-level interface below
 * parallel.hpp, async.hpp and hints.hpp; programs use those. */
#ifndef PEEREXEC_CALL_CONTROL_H
#define PEEREXEC_CALL_CONTROL_H

#include <peerexec/branch.h>
#include <peerexec/call.h>
#include <peerexec/resources.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The parts of a loop. They start in the order of their indices. A part that another host answers with an empty result
 * runs again locally. */
typedef struct px_call_loop {
    size_t size; /* of this struct */
    const px_typed_task *typed;
    const void *inputs; /* n inputs of typed->input_size bytes */
    size_t n;
    /* Return whether the parts after this finished one are not needed. `result` is its packed result, or NULL if it has
     * run locally. Any thread calls this. */
    int (*is_last) (const void *input, const void *result);
    /* Return the bytes that `take` frees for a part that has just run locally. NULL = the loop keeps all results. */
    size_t (*weigh) (const void *input);
    /* Consume a part that has not failed. The loop's task calls this in the order of the indices. An error ends the
     * loop. */
    px_err (*take) (void *context, size_t index);
    /* Receive the handle for px_call_loop_cancel () before any part starts, and NULL before it becomes invalid. */
    void (*watch) (void *context, const px_branch *branch);
    void *context;
} px_call_loop;

/** Run the parts of a loop, and wait until none of them is running.
 *  Errors:    PX_ENOTASK if the call is not registered; nothing has started then. PX_EFAILED if a part has failed.
 *             Also the error of `take`, and the errors of px_branch_add ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_call_loop_run (px_task *task, const px_call_loop *loop);

/** Cancel all parts of a loop, so that px_call_loop_run () returns PX_ECANCELLED.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API void px_call_loop_cancel (px_branch branch);

/* A call that is waited for in any order, and by any thread. */
typedef struct px_async px_async;

typedef struct px_async_options {
    size_t size;   /* of this struct */
    px_task *task; /* the calling task; NULL = there is none, and the next three fields apply */
    px_peer *peer;
    const char *module;
    const px_resources *each;
    const px_typed_task *typed;
    const void *input;
    uint64_t broadcast_key; /* equal for calls that use the same broadcast data */
    const char *file;       /* Since 0.8, with `line`: as for px_call_place (); NULL = unknown */
    int line;
} px_async_options;

/** Start a call. Calls from outside of all tasks share one job, which lasts until each of them has been waited for.
 *  A task that returns cancels its calls. `why` is as in px_job_options.
 *  Ownership: The input is copied. Free *call with px_async_finish ().
 *  Errors:    PX_ENOTASK if the call is not registered. Also the errors of px_spawn () and px_call_root ().
 *  Threads:   Call it from options->task, or without a task from any other thread.
 *  Since:     0.5 */
PX_API px_err px_async_start (const px_async_options *options, px_async **call, char *why);

/** Wait until a call has ended. A task lets others use its slot in the meantime.
 *  Units:     `deadline_ns` is a time of px_now_ns (), or PX_FOREVER.
 *  Errors:    Only with a deadline: PX_ETIMEOUT, or PX_ECANCELLED if the calling task is cancelled.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API px_err px_async_wait (px_async *call, uint64_t deadline_ns);

/** Cancel a call, unless it has ended.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API void px_async_cancel (px_async *call);

/** Wait for a call, unpack its result, and free it. `why` is as in px_job_options; NULL = discard the outcome.
 *  Errors:    PX_EFAILED, PX_ECANCELLED
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API px_err px_async_finish (px_async **call, char *why);

/** Get the result that is memoized for `key`, or compute it with a call that has a px_reuse_def. `react` receives the
 *  outcome. Also when it runs locally, the call has to set its packed result with px_task_result ().
 *  Errors:    as px_branch_add () and px_branch_join ()
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_call_memoize (px_task *task, const px_typed_task *typed, const void *input,
                               const void *key, size_t key_size, px_reaction_fn *react,
                               void *context);

/** Call `function` within this task, with a time limit as in PX_COST (), and return its result.
 *  Errors:    PX_ETIMEOUT, PX_ENOMEM
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_call_limited (px_task *task, double limit_s, px_root_fn *function, void *context);

#ifdef __cplusplus
}
#endif
#endif
