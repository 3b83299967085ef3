#ifndef PEEREXEC_DATA_H
#define PEEREXEC_DATA_H
#include <peerexec/branch.h>
#include <peerexec/typed_values.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_DATA_MAX 262144
typedef struct px_data {
    uint64_t size;
    uint64_t offset;
    uint64_t mark, id, result_size, sum, holder, spare;
} px_data;
PX_INLINE const px_data *px_outcome_data (const px_outcome *outcome)
{
    return outcome->code == PX_OK && outcome->bytes_size == sizeof (px_data)
               ? (const px_data *)outcome->bytes
               : NULL;
}
PX_INLINE px_data px_data_part (px_data data, uint64_t offset, uint64_t size)
{
    if (offset > data.size || size > data.size - offset)
        data.mark = 0;
    data.offset += offset;
    data.size = size;
    return data;
}
PX_API px_err px_branch_add_data (px_branch branch, px_task_fn *function, const void *input,
                                  size_t input_size, const px_data *data, size_t n)
    __attribute__ ((weak));
PX_API const px_data *px_task_data_given (px_task *task, size_t *n) __attribute__ ((weak));
PX_INLINE const px_data *px_task_data (px_task *task, size_t *n)
{
    *n = 0;
    return px_task_data_given ? px_task_data_given (task, n) : NULL;
}
PX_API px_err px_data_read (px_task *task, const px_data *data, const void **bytes, size_t *size)
    __attribute__ ((weak));
PX_API void px_data_release (px_task *task, const void *bytes) __attribute__ ((weak));
PX_API px_err px_data_copy (px_task *task, const px_data *data, size_t n, void *to)
    __attribute__ ((weak));
PX_API px_err px_data_write (px_task *task, const px_data *data, size_t n, int fd)
    __attribute__ ((weak));
PX_API px_err px_task_result_file (px_task *task, const char *path) __attribute__ ((weak));
PX_INLINE px_err px_task_return_file (px_task *task, const char *path)
{
    return px_task_result_file ? px_task_result_file (task, path) : px_task_lacks_data (task);
}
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
PX_INLINE px_err px_fold_data (px_task *task, const char *point, px_task_fn *function,
                               const px_data *from, size_t n, px_reduce_fn *reduce, void *total)
{
    return px_fold_data_aligned (task, point, function, from, n, reduce, total, 1);
}
#ifdef __cplusplus
}
#endif
#endif
