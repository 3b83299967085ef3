/* Data: results that stay on the hosts that computed them, until other tasks read them there.
 *
 *     options.stay = 1;
 *     px_branch_open (task, "sort.cut", &options, &first);
 *     ... add subtasks, and join ...
 *     px_branch_data (first, i, &data);                                     a name and a size, in place of the bytes
 *     px_branch_add_data (second, merge, &input, sizeof input, &data, 1);   runs where the bytes are, if it can
 *
 *     const px_data *given = px_task_data (task, &n);                       in `merge`
 *     px_data_read (task, &given[0], &bytes, &size);
 *
 * Data lives until its branch is closed or cancelled. The task of that branch may read it and give it to subtasks,
 * which may do the same. If its host is lost, the subtask that made it runs again when its bytes are needed. For that,
 * a closed branch keeps the lineage that later results need. This is the low-level interface below steps.h.
 *
 * The functions are weak, because modules also run with the libraries of releases 0.1.0 and 0.2.0. */
#ifndef PEEREXEC_DATA_H
#define PEEREXEC_DATA_H

#include <peerexec/branch.h>
#include <peerexec/typed_values.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The number of resident results that one peer can own, in all open branches of its tasks. Since 0.4 */
#define PX_DATA_MAX 262144

/* The name of a result that stays, or of a part of it. Copy it freely. */
typedef struct px_data {
    uint64_t size;   /* in bytes */
    uint64_t offset; /* of a part within the result */
    /* The library's own. */
    uint64_t mark, id, result_size, sum, holder, spare;
} px_data;

/** Return the data of an outcome in a branch with `stay`, for reactions and px_branch_next (). NULL = it has failed.
 *  Ownership: the outcome's
 *  Since:     0.3 */
PX_INLINE const px_data *px_outcome_data (const px_outcome *outcome)
{
    return outcome->code == PX_OK && outcome->bytes_size == sizeof (px_data)
               ? (const px_data *)outcome->bytes
               : NULL;
}

/** Return `size` bytes of a data, from `offset` on. A part that does not lie within the data cannot be used.
 *  Since:     0.3 */
PX_INLINE px_data px_data_part (px_data data, uint64_t offset, uint64_t size)
{
    if (offset > data.size || size > data.size - offset)
        data.mark = 0;
    data.offset += offset;
    data.size = size;
    return data;
}

/** Add a subtask as px_branch_add () does, and give it `n` data or parts. The host that has most of their bytes is
 *  asked first. The subtask never shares its result (PX_TASK_SHARED).
 *  Ownership: input and names are copied
 *  Errors:    as px_branch_add (); PX_EINVAL one of them is no data, or a part that does not lie within its data;
 *             PX_EFULL the branch has PX_DATA_MAX results that stay
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_branch_add_data (px_branch branch, px_task_fn *function, const void *input,
                                  size_t input_size, const px_data *data, size_t n)
    __attribute__ ((weak));

/** Do what px_task_data () does. Use that one, which calls this.
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API const px_data *px_task_data_given (px_task *task, size_t *n) __attribute__ ((weak));

/** Return the data that the calling task was given, and their number. NULL = none.
 *  Ownership: valid until the task returns
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_INLINE const px_data *px_task_data (px_task *task, size_t *n)
{
    *n = 0;
    return px_task_data_given ? px_task_data_given (task, n) : NULL;
}

/** Get the bytes of a data or a part. They are aligned to 16, and must not be written to.
 *  The task keeps its slot while they travel, and gives it back while they are computed again. If a task that is not
 *  pure has then made other bytes, a whole result is read as it is now, with its new size. A part is refused.
 *  Units:     *size (may be NULL) in bytes
 *  Ownership: *bytes is valid until px_data_release (), or until the task returns
 *  Errors:    PX_ESTALE its branch is closed; PX_ESTATE the result was computed again, with other bytes;
 *             PX_ELOST it was lost, and its subtask has failed or starts at most once; PX_ETOOBIG over
 *             result_size_max: read parts, or use px_data_copy (); PX_EINVAL; PX_ENOMEM; PX_ECANCELLED.
 *             The task's failure says more
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_data_read (px_task *task, const px_data *data, const void **bytes, size_t *size)
    __attribute__ ((weak));

/** Free bytes of px_data_read () before the task returns.
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API void px_data_release (px_task *task, const void *bytes) __attribute__ ((weak));

/** Copy the bytes of `n` data or parts, of any size, one after the other to `to`. Several of them travel at once.
 *  Errors:    as px_data_read ()
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_data_copy (px_task *task, const px_data *data, size_t n, void *to)
    __attribute__ ((weak));

/** Do what px_data_copy () does, and write the bytes to an open file, from its present offset on.
 *  Errors:    as px_data_read (); PX_ESYSTEM the file cannot be written
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_data_write (px_task *task, const px_data *data, size_t n, int fd)
    __attribute__ ((weak));

/** Do what px_task_return_file () does. Use that one, which calls this.
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API px_err px_task_result_file (px_task *task, const char *path) __attribute__ ((weak));

/** Make the bytes of a file the task's result, and remove the file. In a branch with `stay` it may have any size:
 *  a file over result_size_max keeps its room on the disk, without a name.
 *  Errors:    PX_ESYSTEM it cannot be read or removed, or is no regular file; as px_task_return ()
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_INLINE px_err px_task_return_file (px_task *task, const char *path)
{
    return px_task_result_file ? px_task_result_file (task, path) : px_task_lacks_data (task);
}

/** Run `n` subtasks whose results stay until the calling task returns, and wait for them. Subtask i gets item i as its
 *  input and from[i] as its data; either array may be NULL. made[i] names its result; `made` may be `from`.
 *  Errors:    PX_EFULL `n` exceeds PX_DATA_MAX, and nothing has run;
 *             those of px_branch_add_data () and px_branch_join ()
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_INLINE px_err px_map_data (px_task *task, const char *point, px_task_fn *function,
                              const void *items, size_t item_size, const px_data *from, size_t n,
                              px_data *made)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    px_err err;
    size_t i;
    if (n > PX_DATA_MAX) {
        px_task_fail_at (task, "", 0,
                         "%lu resident results: a peer owns at most %d; make fewer and larger ones",
                         (unsigned long)n, PX_DATA_MAX);
        return PX_EFULL;
    }
    options.stay = 1;
    err = px_branch_open (task, point, &options, &branch);
    for (i = 0; i < n && err == PX_OK; i++)
        err = px_branch_add_data (branch, function,
                                  items ? (const char *)items + i * item_size : NULL,
                                  items ? item_size : 0, from ? from + i : NULL, from != NULL);
    err = err == PX_OK ? px_branch_join (branch) : err;
    for (i = 0; i < n && err == PX_OK; i++)
        err = px_branch_data (branch, i, made + i);
    return err;
}

/* Do what px_fold_data () does, and give `reduce` results of this alignment. PX_FOLD_DATA () calls this. */
PX_INLINE px_err px_fold_data_aligned (px_task *task, const char *point, px_task_fn *function,
                                       const px_data *from, size_t n, px_reduce_fn *reduce,
                                       void *total, size_t alignment)
{
    px_branch branch;
    px_outcome outcome;
    size_t i;
    px_err err = px_branch_add_data ? px_branch_open (task, point, NULL, &branch)
                                    : px_task_lacks_data (task);
    if (err != PX_OK)
        return err;
    for (i = 0; i < n && err == PX_OK; i++)
        err = px_branch_add_data (branch, function, NULL, 0, from + i, 1);
    err = err == PX_OK ? px_branch_join (branch) : err;
    for (i = 0; i < n && err == PX_OK && px_branch_result (branch, i, &outcome) == PX_OK; i++) {
        px_staging staging;
        void *result = px_stage (&staging, outcome.bytes, outcome.bytes_size, alignment);
        if (result) {
            px_stage_copy (result, outcome.bytes, outcome.bytes_size);
            reduce (total, result, outcome.bytes_size);
        } else {
            err = PX_ENOMEM;
        }
        px_value_free (staging.heap);
    }
    px_branch_close (branch);
    return err;
}

/** Run a subtask for each of `n` data, and fold their results into *total by `reduce`, in the order of the data.
 *  Errors:    those of px_branch_add_data () and px_branch_join ()
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_INLINE px_err px_fold_data (px_task *task, const char *point, px_task_fn *function,
                               const px_data *from, size_t n, px_reduce_fn *reduce, void *total)
{
    return px_fold_data_aligned (task, point, function, from, n, reduce, total, 1);
}

#ifdef __cplusplus
}
#endif
#endif
