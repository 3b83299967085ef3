#ifndef PEEREXEC_BRANCH_H
#define PEEREXEC_BRANCH_H
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_branch {
    uint64_t id;
} px_branch;
#define PX_NUMBER_DEFAULT (-1)
typedef px_err px_reaction_fn (void *context, uint64_t index, const px_outcome *outcome);
typedef struct px_branch_options {
    size_t size;
    int32_t number;
    px_reaction_fn *react;
    void *react_context;
    uint32_t subtasks_max;
    const void *shared;
    size_t shared_size;
    int once;
    int64_t stay;
} px_branch_options;
#define PX_BRANCH_OPTIONS_INIT                                                                     \
    {                                                                                              \
        sizeof (px_branch_options), PX_NUMBER_DEFAULT, NULL, NULL, 0, NULL, 0, 0, 0                \
    }
PX_API px_err px_branch_open (px_task *task, const char *point, const px_branch_options *options,
                              px_branch *branch);
struct px_data;
PX_API px_err px_branch_data (px_branch branch, uint64_t index, struct px_data *data)
    __attribute__ ((weak));
static px_err px_task_cannot_if_known (px_task *task, const char *format, ...)
    __attribute__ ((weakref ("px_task_cannot"), unused));
PX_INLINE px_err px_task_lacks_data (px_task *task)
{
    const char *const why = "the task creates resident results (results kept on their workers), "
                            "which need peerexec 0.3 or later on the worker";
    return px_task_cannot_if_known ? px_task_cannot_if_known (task, "%s", why)
                                   : px_task_fail_at (task, "", 0, "%s", why);
}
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
PX_API px_err px_branch_add (px_branch branch, px_task_fn *function, const void *input,
                             size_t input_size);
PX_API px_err px_branch_join (px_branch branch);
PX_API px_err px_branch_result (px_branch branch, uint64_t index, px_outcome *outcome);
PX_API px_err px_branch_next (px_branch branch, uint64_t *index, px_outcome *outcome);
PX_API px_err px_branch_cancel (px_branch branch);
PX_API px_err px_branch_close (px_branch branch);
PX_API const void *px_task_shared (px_task *task, size_t *size);
PX_API const void *px_shared (size_t *size);
typedef struct px_range {
    uint64_t begin, end;
} px_range;
PX_API px_err px_for (px_task *task, const char *point, uint64_t begin, uint64_t end,
                      uint64_t grain, px_task_fn *function, const void *shared, size_t shared_size,
                      px_reaction_fn *react, void *react_context);
typedef void px_reduce_fn (void *total, const void *result, size_t result_size);
PX_API px_err px_for_reduce (px_task *task, const char *point, uint64_t begin, uint64_t end,
                             uint64_t grain, px_task_fn *function, const void *shared,
                             size_t shared_size, px_reduce_fn *reduce, void *total);
PX_API px_err px_map (px_task *task, const char *point, px_task_fn *function, const void *items,
                      size_t item_size, size_t n_items, void *results, size_t result_size);
PX_API px_err px_map_reduce (px_task *task, const char *point, px_task_fn *function,
                             const void *items, size_t item_size, size_t n_items,
                             px_reduce_fn *reduce, void *total, int ordered);
#ifdef __cplusplus
}
#endif
#endif
