/* Resident results, which remain on the host that computed them. Use them when large intermediate results are needed
 * only by later subtasks, as in a sort or a join. The parent task gets a small data reference (px_data) instead of the
 * bytes, and passes it on. This is the low-level interface; steps.h has typed macros for it.
 *
 * The parent opens a branch with the option `stay`, and gives a result to a subtask of a second branch:
 *
 *     options.stay = 1;
 *     px_branch_open (task, "sort.cut", &options, &first);
 *     ... add subtasks to `first`, join it, and open `second` ...
 *     px_branch_data (first, i, &data);
 *     px_branch_add_data (second, merge, &input, sizeof input, &data, 1);
 *
 * The subtask `merge` runs on the host that holds the bytes, if possible, and reads them:
 *
 *     const px_data *given = px_task_data (task, &n);
 *     px_data_read (task, &given[0], &bytes, &size);
 *
 * A resident result exists until its branch is closed or cancelled. The task that opened the branch may read the result
 * and pass it to subtasks, which may do the same. If the host that holds a result is lost, the subtask that produced it
 * runs again when the bytes are needed. For this purpose, the library keeps the lineage (the tasks and inputs) of a
 * closed branch for as long as later results depend on it. */
#ifndef PEEREXEC_DATA_H
#define PEEREXEC_DATA_H

#include <peerexec/branch.h>
#include <peerexec/typed_values.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The largest number of resident results that one peer can own, over all open branches of its tasks. Since 0.4 */
#define PX_DATA_MAX 262144

/* A data reference, which identifies a resident result or a part of one. You may copy the struct freely. */
typedef struct px_data {
    uint64_t size;   /* size of the result or part in bytes */
    uint64_t offset; /* offset of the part within the result, in bytes */
    /* Private fields of the library. */
    uint64_t mark, id, result_size, sum, holder, spare;
} px_data;

/** Return the data reference in an outcome, or NULL if the subtask failed. Use this function in a reaction or after
 *  px_branch_next (), in a branch with the option `stay`.
 *  Ownership: The reference is valid as long as the outcome is.
 *  Since:     0.3 */
PX_INLINE const px_data *px_outcome_data (const px_outcome *outcome)
{
    return outcome->code == PX_OK && outcome->bytes_size == sizeof (px_data)
               ? (const px_data *)outcome->bytes
               : NULL;
}

/** Return a reference to a part of `data`, which starts at `offset` and has `size` bytes. If the part does not lie
 *  within `data`, the returned reference is invalid, and calls that receive it fail.
 *  Since:     0.3 */
PX_INLINE px_data px_data_part (px_data data, uint64_t offset, uint64_t size)
{
    if (offset > data.size || size > data.size - offset)
        data.mark = 0;
    data.offset += offset;
    data.size = size;
    return data;
}

/** Add a subtask as px_branch_add () does, and pass it `n` data references. The subtask is offered first to the host
 *  that holds most of the referenced bytes. Its result is never memoized, even if the task was registered with
 *  PX_TASK_SHARED ().
 *  Ownership: The library copies the input and the references.
 *  Errors:    PX_EINVAL if a reference is invalid, or refers to a part that lies outside its result.
 *             PX_EFULL if the branch already has PX_DATA_MAX resident results.
 *             Also the errors of px_branch_add ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_branch_add_data (px_branch branch, px_task_fn *function, const void *input,
                                  size_t input_size, const px_data *data, size_t n);

/** Return the data references that were passed to the calling task. Programs use px_task_data (), which calls this
 *  function. The modules of stored jobs refer to it by this name.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API const px_data *px_task_data_given (px_task *task, size_t *n);

/** Return the data references that were passed to the calling task, and store their number in *n. The function returns
 *  NULL if there are none.
 *  Ownership: The array is valid until the task returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_INLINE const px_data *px_task_data (px_task *task, size_t *n)
{
    *n = 0;
    return px_task_data_given (task, n);
}

/** Get the bytes that a data reference refers to, and fetch them from another host if necessary. The bytes are aligned
 *  to 16 and are read-only. The task keeps its slot during a transfer, but releases the slot while a lost result is
 *  recomputed.
 *
 *  If the producing task is not pure, recomputing may yield different bytes. A reference to the whole result then reads
 *  the new bytes, with their new size. A reference to a part fails with PX_ESTATE.
 *  Units:     *size receives the size in bytes. `size` may be NULL.
 *  Ownership: *bytes is valid until px_data_release (), or until the task returns.
 *  Errors:    PX_ESTALE if the branch that produced the result is closed.
 *             PX_ESTATE if the result was recomputed with different bytes.
 *             PX_ELOST if the result was lost, and its subtask has failed or may start only once.
 *             PX_ETOOBIG if the size exceeds result_size_max. Read it in parts, or use px_data_copy ().
 *             Also PX_EINVAL, PX_ENOMEM and PX_ECANCELLED.
 *             If the task returns the error, its failure message gives the details.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_data_read (px_task *task, const px_data *data, const void **bytes, size_t *size);

/** Free the bytes that px_data_read () returned. Without this call, they are freed when the task returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API void px_data_release (px_task *task, const void *bytes);

/** Copy the bytes of `n` data references into the buffer `to`, one after the other. The results may have any size.
 *  Several of them are transferred in parallel.
 *  Errors:    The same as for px_data_read ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_data_copy (px_task *task, const px_data *data, size_t n, void *to);

/** Write the bytes of `n` data references to an open file, starting at the file's current offset. In all other respects
 *  the function works like px_data_copy (), except that this host does not keep the bytes for later tasks.
 *  Errors:    PX_ESYSTEM if the file cannot be written. Also the errors of px_data_read ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_data_write (px_task *task, const px_data *data, size_t n, int fd);

/** Make the contents of a file the task's result. Programs use px_task_return_file (), which calls this function.
 *  The modules of stored jobs refer to it by this name.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API px_err px_task_result_file (px_task *task, const char *path);

/** Make the contents of a file the task's result, and remove the file. In a branch with the option `stay`, the file may
 *  have any size. A file larger than result_size_max is unlinked, but continues to occupy its disk space.
 *  Errors:    PX_ESYSTEM if the file cannot be read or removed, or is not a regular file.
 *             Also the errors of px_task_return ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_INLINE px_err px_task_return_file (px_task *task, const char *path)
{
    return px_task_result_file (task, path);
}

/** Run `n` subtasks with resident results, and wait for them. Subtask i gets item i of `items` as its input and from[i]
 *  as its data reference. Either array may be NULL. made[i] receives the reference to the result of subtask i, and
 *  `made` may be the same array as `from`. The results are kept until the calling task returns.
 *  Errors:    PX_EFULL if `n` exceeds PX_DATA_MAX. No subtask has run in that case.
 *             Also the errors of px_branch_add_data () and px_branch_join ().
 *  Threads:   Call it only from the task itself.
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
                         "cannot create %lu resident results (results kept on their workers): the "
                         "limit is %d; create fewer and larger ones",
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

/** Run one subtask for each of `n` data references, and combine the results into *total. `reduce` receives the results
 *  in the order of `from`.
 *  Errors:    The errors of px_branch_add_data () and px_branch_join ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_INLINE px_err px_fold_data (px_task *task, const char *point, px_task_fn *function,
                               const px_data *from, size_t n, px_reduce_fn *reduce, void *total)
{
    px_branch branch;
    px_outcome outcome;
    size_t i;
    px_err err = px_branch_open (task, point, NULL, &branch);
    if (err != PX_OK)
        return err;
    for (i = 0; i < n && err == PX_OK; i++)
        err = px_branch_add_data (branch, function, NULL, 0, from + i, 1);
    err = err == PX_OK ? px_branch_join (branch) : err;
    for (i = 0; i < n && err == PX_OK && px_branch_result (branch, i, &outcome) == PX_OK; i++)
        reduce (total, outcome.bytes, outcome.bytes_size);
    px_branch_close (branch);
    return err;
}

#ifdef __cplusplus
}
#endif
#endif
