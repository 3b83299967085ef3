/* Branches, the parallel loops and forks of a task. A task opens a branch, adds subtasks to it, waits for them and
 * reads their results. The subtasks may run on any peer. For plain loops, px_for () and px_map () do all these steps in
 * one call.
 *
 *     static px_err sum_of_squares (px_task *task, const void *input, size_t input_size)
 *     {
 *         const double *x = input;
 *         double sum = 0;
 *         px_branch branch;
 *         px_outcome outcome;
 *         PX_TRY (px_branch_open (task, "squares", NULL, &branch));
 *         for (size_t i = 0; i < input_size / sizeof *x; i++)
 *             PX_TRY (px_branch_add (branch, square, &x[i], sizeof *x));
 *         PX_TRY (px_branch_join (branch));
 *         for (size_t i = 0; px_branch_result (branch, i, &outcome) == PX_OK; i++)
 *             sum += *(const double *)outcome.bytes;
 *         px_branch_close (branch);
 *         return px_task_return (task, &sum, sizeof sum);
 *     }
 *
 * The task `square` is shown in task.h. "squares" is the branch point, a name by which settings and reports refer to
 * this loop. Only the task that opened a branch may use it. If the task returns while the branch is still open, the
 * unfinished subtasks are cancelled. */
#ifndef PEEREXEC_BRANCH_H
#define PEEREXEC_BRANCH_H

#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The handle of a branch. After the branch has been closed, calls with its handle return PX_ESTALE. */
typedef struct px_branch {
    uint64_t id;
} px_branch;

#define PX_NUMBER_DEFAULT (-1)

/** The type of a reaction, a callback that receives the outcome of each subtask as soon as it arrives. The reaction
 *  runs in the task that opened the branch, during px_branch_add () or px_branch_join (), and never twice at the same
 *  time. `outcome` is valid only during the call.
 *
 *  If the reaction returns an error, the rest of the branch is cancelled, and px_branch_join () returns that error.
 *  Once a branch has been cancelled in this way, or by px_branch_cancel () or px_branch_close (), the reaction is not
 *  called again and later outcomes are discarded. */
typedef px_err px_reaction_fn (void *context, uint64_t index, const px_outcome *outcome);

typedef struct px_branch_options {
    size_t size; /* size of this struct in bytes, set by PX_BRANCH_OPTIONS_INIT */
    /* Branch number: the most subtasks that run remotely at once, so 4 gives four slots, not four hosts. 0 = run all
     * on this peer. PX_NUMBER_DEFAULT = the setting of the job or the peer for this branch point. */
    int32_t number;
    /* Callback for each outcome. NULL = keep the outcomes for px_branch_result () or px_branch_next (). */
    px_reaction_fn *react;
    void *react_context;
    /* Largest number of unfinished subtasks. px_branch_add () waits when it is reached. 0 = 4,096 if the branch has a
     * reaction or uses resident results (data.h), and no limit otherwise. */
    uint32_t subtasks_max;
    /* Broadcast data: read-only bytes that every subtask can get from px_task_shared (). They are copied when the
     * branch opens, and are sent once to each peer that works for the branch. */
    const void *shared;
    /* Size of the broadcast data in bytes, at most px_peer_options.input_size_max if that is set. 0 = none. */
    size_t shared_size;
    /* At-most-once execution. 0 = a subtask is retried if its peer is lost, is slow or crashes. 1 = a subtask that may
     * have started is never started again. In place of a retry it gets the outcome PX_ELOST, with a message that names
     * the peer. Since 0.2 */
    int once;
    /* Resident results. 1 = each result remains on the host that computed it, and the outcome contains a data reference
     * (px_data, see data.h) instead of the bytes. Since 0.3 */
    int64_t stay;
} px_branch_options;

#define PX_BRANCH_OPTIONS_INIT                                                                     \
    {                                                                                              \
        sizeof (px_branch_options), PX_NUMBER_DEFAULT, NULL, NULL, 0, NULL, 0, 0, 0                \
    }

/** Open a branch, and store its handle in *branch. `point` is the name of the branch point. `options` may be NULL for
 *  the defaults.
 *  Ownership: `point` is not copied. Pass a string literal, or a string that outlives the job.
 *  Errors:    PX_ETOOBIG if the broadcast data exceeds an input_size_max that is set.
 *             PX_ESTATE if `once` is set, but the calling task could itself be retried. Only the job's root task and
 *             subtasks of a branch with `once` may use that option.
 *             PX_ELOST if `once` is set and the root task has run before, so that subtasks may have started.
 *             Also PX_EINVAL, PX_ENOMEM and PX_ECANCELLED.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_open (px_task *task, const char *point, const px_branch_options *options,
                              px_branch *branch);

struct px_data;

/** Get the data reference to the resident result of subtask `index`. This is the counterpart of px_branch_result () for
 *  a branch with the option `stay` (see data.h).
 *  Errors:    PX_EFAILED if the subtask failed.
 *             PX_ESTATE if the branch was opened without `stay`.
 *             Also the errors of px_branch_result ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_branch_data (px_branch branch, uint64_t index, struct px_data *data);

/** Add a subtask that calls `function` with the given input. `function` must be a registered task of the same module.
 *  The call blocks only if the branch already has subtasks_max unfinished subtasks. While it blocks, other tasks can
 *  use the caller's slot.
 *  Ownership: The library copies the input.
 *  Errors:    PX_ENOTASK if `function` was not registered with PX_TASK ().
 *             PX_ETOOBIG if the input exceeds input_size_max.
 *             PX_ESTALE if the branch is closed.
 *             Also PX_ENOMEM, PX_ECANCELLED, and an error that the reaction returned.
 *             After an error, no subtask has been added.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_add (px_branch branch, px_task_fn *function, const void *input,
                             size_t input_size);

/** Wait until every subtask of the branch has an outcome. You may add more subtasks afterwards.
 *  Errors:    PX_EFAILED if at least one subtask failed. If the calling task returns this error, its chain of failures
 *             includes the subtask's failure.
 *             PX_ESTALE if the branch is closed.
 *             Also PX_ECANCELLED, and an error that the reaction returned.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_join (px_branch branch);

/** Get the outcome of subtask `index`, after px_branch_join (). Subtasks are numbered from 0, in the order in which
 *  they were added.
 *  Ownership: The branch owns the outcome, which is valid until px_branch_close ().
 *  Errors:    PX_EINVAL if there is no such subtask.
 *             PX_EAGAIN if the subtask has not finished.
 *             PX_ESTATE if the outcome was already delivered by px_branch_next () or to the reaction.
 *             PX_ESTALE if the branch is closed.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_result (px_branch branch, uint64_t index, px_outcome *outcome);

/** Wait for the next subtask to finish, and get its index and outcome. Outcomes are returned in the order in which they
 *  arrive, each of them exactly once.
 *  Ownership: The branch owns the outcome, which is valid until the next call for the same branch.
 *  Errors:    PX_EEND if all outcomes have been returned.
 *             PX_ESTATE if the branch has a reaction.
 *             PX_ESTALE if the branch is closed.
 *             PX_ECANCELLED if the task is cancelled.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_next (px_branch branch, uint64_t *index, px_outcome *outcome);

/** Cancel the unfinished subtasks of a branch. Their outcome becomes PX_ECANCELLED, and the reaction is not called
 *  again.
 *  Errors:    PX_ESTALE if the branch is closed.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_cancel (px_branch branch);

/** Close a branch, which cancels its unfinished subtasks and frees its results. The call never blocks.
 *  Errors:    PX_ESTALE if the branch is already closed.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_branch_close (px_branch branch);

/** Return the broadcast data of the calling subtask's branch, or else that of its nearest ancestor that has some.
 *  Return NULL if there is none. The data is aligned to 16 bytes. Do not write to it, because all subtasks on a peer
 *  use the same copy.
 *  Units:     *size receives the size in bytes, or 0 if there is no data. `size` may be NULL.
 *  Ownership: The branch owns the data, which is valid until the task returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API const void *px_task_shared (px_task *task, size_t *size);

/** Return the broadcast data of the running task, without needing its px_task. Use this function in place of
 *  px_task_shared () in a function that has no task parameter, such as one registered with PX_FUNCTION ().
 *  Units:     The same as for px_task_shared (). Outside a task, the function returns NULL.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API const void *px_shared (size_t *size);

/* ---- conveniences ---------------------------------------------------------------------------- */

/** Run a parallel loop over the indices [begin, end), and wait for it. The range is split into subtasks of at most
 *  `grain` indices. Each subtask calls `function` with a px_range as its input, and can read the broadcast data
 *  `shared` with px_task_shared ().
 *
 *  `react` is called with the outcome of each subtask. Its `index` is the number of the subtask, counted from the start
 *  of the range. If `react` is NULL, the outcomes are only checked for failures.
 *  Units:     `grain` is a number of indices. With 0, the loop uses the value that peer-tune has found for
 *             "POINT.grain", or else makes about 64 subtasks.
 *  Ownership: The library copies the broadcast data at most once. Do not change data over 64 MiB during the call.
 *  Errors:    PX_EINVAL, and the errors of px_branch_open () and px_branch_join ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
typedef struct px_range {
    uint64_t begin, end;
} px_range;
PX_API px_err px_for (px_task *task, const char *point, uint64_t begin, uint64_t end,
                      uint64_t grain, px_task_fn *function, const void *shared, size_t shared_size,
                      px_reaction_fn *react, void *react_context);

/** The type of a function that combines one result into a running total, for example by adding it. */
typedef void px_reduce_fn (void *total, const void *result, size_t result_size);

/** Run a parallel loop as px_for () does, and combine the results into *total. `reduce` is called once for each
 *  subtask's result, in the order of the indices.
 *  Units:     The same as for px_for ().
 *  Ownership: The library copies the broadcast data at most once. Do not change data over 64 MiB during the call.
 *  Errors:    The same as for px_for ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
PX_API px_err px_for_reduce (px_task *task, const char *point, uint64_t begin, uint64_t end,
                             uint64_t grain, px_task_fn *function, const void *shared,
                             size_t shared_size, px_reduce_fn *reduce, void *total);

/** Run one subtask for each item of an array, and store the results in a second array. Every result must have
 *  `result_size` bytes. The results are stored in the order of the items.
 *  Errors:    PX_EFAILED if a result has a different size. Also the errors of px_branch_join ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_map (px_task *task, const char *point, px_task_fn *function, const void *items,
                      size_t item_size, size_t n_items, void *results, size_t result_size);

/** Run one subtask for each item of an array, and combine the results into *total. If `ordered` is not 0, `reduce`
 *  receives the results in the order of the items. Otherwise it receives them as they arrive.
 *  Errors:    The same as for px_branch_join ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_map_reduce (px_task *task, const char *point, px_task_fn *function,
                             const void *items, size_t item_size, size_t n_items,
                             px_reduce_fn *reduce, void *total, int ordered);

#ifdef __cplusplus
}
#endif
#endif
