#ifndef PEEREXEC_COST_H
#define PEEREXEC_COST_H
#include <peerexec/module.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef double px_cost_fn (const void *input, size_t input_size);
struct px_cost_def {
    size_t size;
    const char *name;
    px_task_fn *function;
    px_cost_fn *work;
    px_cost_fn *result_bytes;
    px_cost_fn *limit_s;
};
typedef struct px_cost_def px_cost_def;
#define PX_COST(task_name, work_fn, result_bytes_fn, limit_s_fn)                                   \
    static const px_cost_def px_cost_def_##task_name = {                                           \
        sizeof (px_cost_def), #task_name, task_name, work_fn, result_bytes_fn, limit_s_fn};        \
    PX_IN_SECTION ("px_cost_defs")                                                                 \
    static const px_cost_def *const px_cost_entry_##task_name = &px_cost_def_##task_name;
#ifdef __cplusplus
}
#endif
#endif
