#ifndef PEEREXEC_SPAWN_H
#define PEEREXEC_SPAWN_H
#include <peerexec/module.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef px_err px_typed_fn (px_task *task, const void *input, void *result);
typedef struct px_typed_task {
    px_typed_fn *typed;
    px_task_fn *function;
    const char *name;
    uint32_t input_size, result_size;
} px_typed_task;
typedef struct px_subtask {
    void *item;
} px_subtask;
#define PX_TYPED_TASK(name_, input_type, result_type)                                              \
    static px_err name_ (px_task *task, const input_type *input, result_type *result);             \
    static px_err px_typed_##name_ (px_task *task, const void *input,                              \
                                    void *result){PX_RETURN_CATCHING (                             \
        task, name_ (task, (const input_type *)input,                                              \
                     (result_type *)result))} PX_TYPED_PARTS (name_, input_type, result_type)
PX_API px_err px_spawn (px_task *task, const px_typed_task *typed, const void *input,
                        px_subtask *subtask);
PX_API px_err px_sync (px_task *task, px_subtask *subtask, void *result);
#ifdef __cplusplus
}
#endif
#include <peerexec/typed_parts.h>
#endif
