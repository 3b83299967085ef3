/* Branches: a loop or fork in a task, whose subtasks may run on any peer.
 *
 *     px_branch branch;
 *     px_branch_open (task, "tree.children", NULL, &branch);
 *     for (i = 0; i < n; i++) px_branch_add (branch, child, &input[i], sizeof input[i]);
 *     if ((err = px_branch_join (branch)) == PX_OK)
 *         for (i = 0; i < n; i++) px_branch_result (branch, i, &outcome);
 *     px_branch_close (branch);
 *
 * A branch belongs to the task that opened it, and only that task may use it. If the task returns with the branch
 * open, subtasks without an outcome are cancelled. */
#ifndef PEEREXEC_BRANCH_H
#define PEEREXEC_BRANCH_H

#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Handle of a branch. Calls for a closed branch return PX_ESTALE. */
typedef struct px_branch {
    uint64_t id;
} px_branch;

#define PX_NUMBER_DEFAULT (-1)

/** Called once for each subtask when its outcome arrives. It runs in the task that opened the branch, within
 *  px_branch_add () or px_branch_join (), one call at a time. The outcome is valid only during the call.
 *  An error cancels the rest of the branch, and px_branch_join () returns it.
 *  After a cancellation, by such an error, px_branch_cancel () or px_branch_close (), no call follows, and further
 *  outcomes are dropped. */
typedef px_err px_reaction_fn (void *context, uint64_t index, const px_outcome *outcome);

typedef struct px_branch_options {
    size_t size; /* of this struct: PX_BRANCH_OPTIONS_INIT sets it */
    /* branch number: remote workers at once; 0 = stay on this peer; PX_NUMBER_DEFAULT = the job's
     * or peer's setting for the branch point */
    int32_t number;
    px_reaction_fn *react; /* NULL = keep results for px_branch_result () or px_branch_next () */
    void *react_context;
    /* subtasks without an outcome; px_branch_add () waits when there are so many. 0 = 4,096 with
     * a reaction or with data (data.h), else no limit */
    uint32_t subtasks_max;
    /* bytes that all subtasks can read, see px_task_shared (). Copied when the branch opens, and
     * sent once to each peer that works for it */
    const void *shared;
    size_t shared_size; /* 0 = none; at most the peer's input_size_max */
    /* 1 = a subtask that may have started never starts again. Others are repeated if their peer is
     * lost, slow, or crashes. With `once` the outcome is then PX_ELOST, and its message names the
     * peer. Since 0.2 */
    int once;
    /* 1 = results stay on the hosts that computed them, and each outcome has a px_data in place of
     * the bytes (data.h). Since 0.3 */
    int64_t stay;
} px_branch_options;

#define PX_BRANCH_OPTIONS_INIT                                                                     \
    {                                                                                              \
        sizeof (px_branch_options), PX_NUMBER_DEFAULT, NULL, NULL, 0, NULL, 0, 0, 0                \
    }

/** Open a branch at a branch point.
 *  Ownership: `point` is not copied: pass a string literal, or a string that outlives the job
 *  Errors:    PX_EINVAL; PX_ETOOBIG the shared bytes exceed input_size_max; PX_ENOMEM; PX_ECANCELLED. With `once`:
 *             PX_ESTATE the task may run again itself: it is neither the job's root nor a subtask with `once`;
 *             PX_ELOST the root has run before, so subtasks may have started
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_open (px_task *task, const char *point, const px_branch_options *options,
                              px_branch *branch);

struct px_data;

/** Return the data that subtask `index` has made, in a branch with `stay` (data.h), as px_branch_result () does.
 *  It is weak because modules also run with the libraries of releases 0.1.0 and 0.2.0.
 *  Errors:    as px_branch_result (); PX_EFAILED the subtask has failed; PX_ESTATE the branch has no `stay`
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_branch_data (px_branch branch, uint64_t index, struct px_data *data)
    __attribute__ ((weak));

static px_err px_task_cannot_if_known (px_task *task, const char *format, ...)
    __attribute__ ((weakref ("px_task_cannot"), unused));

/* Leave a task that makes data to another host, as the release of this one has none. 0.1.0 can only fail it. */
PX_INLINE px_err px_task_lacks_data (px_task *task)
{
    const char *const why = "the task makes data that stays, which needs release 0.3 of peerexec";
    return px_task_cannot_if_known ? px_task_cannot_if_known (task, "%s", why)
                                   : px_task_fail_at (task, "", 0, "%s", why);
}

/* Do what px_branch_open () does, also in a module that runs with the library of release 0.1.0: that one accepts only
 * options of its own size. */
PX_INLINE px_err px_branch_open_anywhere (px_task *task, const char *point,
                                          const px_branch_options *options, px_branch *branch)
{
    px_branch_options released;
    px_err err;
    if (options && options->size == sizeof *options && options->stay && !px_branch_data)
        return px_task_lacks_data (task);
    err = px_branch_open (task, point, options, branch);
    if (err != PX_EINVAL || !options || options->size != sizeof *options || options->once)
        return err;
    released = *options;
    released.size = offsetof (px_branch_options, once);
    return px_branch_open (task, point, &released, branch);
}
#define px_branch_open px_branch_open_anywhere

/** Add one subtask. `function` must be a registered task of the same module.
 *  Blocks only if subtasks_max is reached; meanwhile, other tasks use the slot.
 *  Ownership: input is copied
 *  Errors:    PX_ENOTASK not registered with PX_TASK; PX_ETOOBIG the input exceeds input_size_max; PX_ESTALE;
 *             PX_ENOMEM; PX_ECANCELLED; a reaction's error. On error nothing has been added.
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_add (px_branch branch, px_task_fn *function, const void *input,
                             size_t input_size);

/** Wait until every subtask has an outcome. More subtasks may be added afterwards.
 *  Errors:    PX_EFAILED at least one subtask failed: if the task returns this error, its chain includes
 *             the subtask's; PX_ECANCELLED; PX_ESTALE; a reaction's error
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_join (px_branch branch);

/** Return the outcome of subtask `index` (from 0, in the order of adding), after px_branch_join ().
 *  Ownership: the outcome is the branch's, until px_branch_close ()
 *  Errors:    PX_EINVAL no such subtask; PX_EAGAIN not finished; PX_ESTATE px_branch_next () or the
 *             reaction has had it; PX_ESTALE
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_result (px_branch branch, uint64_t index, px_outcome *outcome);

/** Wait for the next outcome, in the order of arrival. Each outcome is returned exactly once.
 *  Ownership: the outcome is the branch's, until the next call for the same branch
 *  Errors:    PX_EEND all outcomes have been returned; PX_ESTATE the branch has a reaction;
 *             PX_ECANCELLED; PX_ESTALE
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_next (px_branch branch, uint64_t *index, px_outcome *outcome);

/** Cancel a branch: subtasks without an outcome get PX_ECANCELLED, and the reaction is not called again.
 *  Errors:    PX_ESTALE
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_cancel (px_branch branch);

/** Close a branch: cancel subtasks without an outcome, and free the results. Never blocks.
 *  Errors:    PX_ESTALE
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_branch_close (px_branch branch);

/** Return the shared bytes of the branch that the calling task is a subtask of; NULL = none.
 *  They are aligned to 16 bytes and must not be written to, because all subtasks on a peer use the same copy. A task
 *  that passes them on as the shared bytes of its own branch copies nothing either.
 *  Units:     *size (may be NULL) in bytes; 0 with NULL
 *  Ownership: the bytes are the branch's, and valid until the task returns
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API const void *px_task_shared (px_task *task, size_t *size);

/** Do what px_task_shared () does, in a function that is not given its task, as one of PX_FUNCTION is.
 *  Units:     as px_task_shared (); NULL outside of tasks
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API const void *px_shared (size_t *size);

/* ---- conveniences ---------------------------------------------------------------------------- */

/** Run `function` over [begin, end) in subtasks of at most `grain` indices.
 *  The input of each subtask is a px_range, and px_task_shared () returns the shared bytes. `react` is called with each
 *  outcome; its index counts the subtasks in the order of their indices. NULL = outcomes are only checked.
 *  Units:     grain in indices; 0 = about 64 subtasks, or what peer-tune has found for "POINT.grain"
 *  Ownership: shared bytes are copied once
 *  Errors:    those of px_branch_open () and px_branch_join (); PX_EINVAL
 *  Threads:   the task's own
 *  Since:     0.1 */
typedef struct px_range {
    uint64_t begin, end;
} px_range;
PX_API px_err px_for (px_task *task, const char *point, uint64_t begin, uint64_t end,
                      uint64_t grain, px_task_fn *function, const void *shared, size_t shared_size,
                      px_reaction_fn *react, void *react_context);

/** The function that folds a result into a total. */
typedef void px_reduce_fn (void *total, const void *result, size_t result_size);

/** Do what px_for () does, and fold each result into *total by `reduce`, in the order of the indices.
 *  Units:     as px_for ()
 *  Ownership: shared bytes are copied once
 *  Errors:    those of px_for ()
 *  Threads:   the task's own
 *  Since:     0.2 */
PX_API px_err px_for_reduce (px_task *task, const char *point, uint64_t begin, uint64_t end,
                             uint64_t grain, px_task_fn *function, const void *shared,
                             size_t shared_size, px_reduce_fn *reduce, void *total);

/** Run one subtask per item of an array, and store the results, of fixed size, in the order of the items.
 *  Errors:    those of px_branch_join (); PX_EFAILED also if a result has another size
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_map (px_task *task, const char *point, px_task_fn *function, const void *items,
                      size_t item_size, size_t n_items, void *results, size_t result_size);

/** Run one subtask per item of an array, and fold each result into *total by `reduce`; in the order of the items if
 *  `ordered`, else as results arrive.
 *  Errors:    those of px_branch_join ()
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_map_reduce (px_task *task, const char *point, px_task_fn *function,
                             const void *items, size_t item_size, size_t n_items,
                             px_reduce_fn *reduce, void *total, int ordered);

#ifdef __cplusplus
}
#endif
#endif
