#ifndef PEEREXEC_DEVICE_H
#define PEEREXEC_DEVICE_H
#include <peerexec/branch.h>
#include <peerexec/module.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_ARGS_MAX 16
#define PX_VALUE_SIZE_MAX 64
typedef enum px_arg_kind {
    PX_ARG_SHARED = 1,
    PX_ARG_IN,
    PX_ARG_OUT,
    PX_ARG_REDUCED,
    PX_ARG_VALUE,
    PX_ARG_BEGIN,
    PX_ARG_COUNT,
} px_arg_kind;
typedef enum px_number {
    PX_NUMBER_BYTES,
    PX_NUMBER_FLOAT,
    PX_NUMBER_DOUBLE,
} px_number;
typedef struct px_arg {
    px_arg_kind kind;
    uint32_t element_size;
    uint32_t elements;
    px_number number;
    double absolute, relative;
    px_reduce_fn *reduce;
} px_arg;
#define PX_SHARED(type)                                                                            \
    {                                                                                              \
        PX_ARG_SHARED, sizeof (type), 1, PX_NUMBER_BYTES, 0, 0, NULL                               \
    }
#define PX_IN(type)                                                                                \
    {                                                                                              \
        PX_ARG_IN, sizeof (type), 1, PX_NUMBER_BYTES, 0, 0, NULL                                   \
    }
#define PX_OUT(type)                                                                               \
    {                                                                                              \
        PX_ARG_OUT, sizeof (type), 1, PX_NUMBER_BYTES, 0, 0, NULL                                  \
    }
#define PX_OUT_FLOAT(relative)                                                                     \
    {                                                                                              \
        PX_ARG_OUT, 4, 1, PX_NUMBER_FLOAT, 1e-30, relative, NULL                                   \
    }
#define PX_OUT_DOUBLE(relative)                                                                    \
    {                                                                                              \
        PX_ARG_OUT, 8, 1, PX_NUMBER_DOUBLE, 1e-300, relative, NULL                                 \
    }
#define PX_REDUCED_FLOAT(fold, relative)                                                           \
    {                                                                                              \
        PX_ARG_REDUCED, 4, 1, PX_NUMBER_FLOAT, 1e-30, relative, fold                               \
    }
#define PX_REDUCED_DOUBLE(fold, relative)                                                          \
    {                                                                                              \
        PX_ARG_REDUCED, 8, 1, PX_NUMBER_DOUBLE, 1e-300, relative, fold                             \
    }
#define PX_VALUE(type)                                                                             \
    {                                                                                              \
        PX_ARG_VALUE, sizeof (type), 1, PX_NUMBER_BYTES, 0, 0, NULL                                \
    }
#define PX_BEGIN                                                                                   \
    {                                                                                              \
        PX_ARG_BEGIN, 8, 1, PX_NUMBER_BYTES, 0, 0, NULL                                            \
    }
#define PX_COUNT                                                                                   \
    {                                                                                              \
        PX_ARG_COUNT, 8, 1, PX_NUMBER_BYTES, 0, 0, NULL                                            \
    }
typedef struct px_chunk {
    uint64_t begin, end, n;
    void *const *args;
    const uint64_t *sizes;
} px_chunk;
typedef px_err px_chunk_fn (px_task *task, const px_chunk *chunk);
typedef struct px_range_def {
    uint32_t size;
    const char *name;
    px_task_fn *function;
    px_chunk_fn *run;
    const px_arg *args;
    uint32_t n_args;
    const char *source;
    const char *kernel, *options;
    uint32_t items_elements;
    const char *file;
    uint32_t line;
} px_range_def;
#define PX_RANGE(task_name) (&px_range_def_##task_name)
#define PX_RANGE_TASK(task_name, c, arg_list, cl_source, cl_kernel, indices)                       \
    PX_RANGE_TASK_AT (task_name, c, arg_list, cl_source, cl_kernel, "", indices,                   \
                      #task_name " (OpenCL C)", 1)
#define PX_RANGE_TASK_AT(task_name, c, arg_list, cl_source, cl_kernel, cl_options, indices,        \
                         source_file, source_line)                                                 \
    static px_err task_name (px_task *task, const void *input, size_t input_size);                 \
    PX_CATCH_CHUNK (task_name, c)                                                                  \
    static const px_range_def px_range_def_##task_name = {sizeof (px_range_def),                   \
                                                          #task_name,                              \
                                                          task_name,                               \
                                                          PX_CHUNK_FUNCTION (task_name, c),        \
                                                          arg_list,                                \
                                                          sizeof (arg_list) / sizeof *(arg_list),  \
                                                          cl_source,                               \
                                                          cl_kernel,                               \
                                                          cl_options,                              \
                                                          indices,                                 \
                                                          source_file,                             \
                                                          source_line};                            \
    static px_err task_name (px_task *task, const void *input, size_t input_size)                  \
    {                                                                                              \
        return px_range_run (task, &px_range_def_##task_name, input, input_size);                  \
    }                                                                                              \
    PX_TASK (task_name)                                                                            \
    PX_IN_SECTION ("px_range_defs")                                                                \
    static const px_range_def *const px_range_entry_##task_name = &px_range_def_##task_name;
PX_API px_err px_range_run (px_task *task, const px_range_def *def, const void *input,
                            size_t input_size);
typedef struct px_bind {
    const void *in;
    void *out;
    size_t size;
} px_bind;
#define PX_BIND_IN(data, data_size)                                                                \
    {                                                                                              \
        data, NULL, data_size                                                                      \
    }
#define PX_BIND_OUT(data, data_size)                                                               \
    {                                                                                              \
        NULL, data, data_size                                                                      \
    }
#define PX_BIND_NONE                                                                               \
    {                                                                                              \
        NULL, NULL, 0                                                                              \
    }
typedef struct px_range_options {
    size_t size;
    int32_t number;
    uint64_t least;
} px_range_options;
#define PX_RANGE_OPTIONS_INIT                                                                      \
    {                                                                                              \
        sizeof (px_range_options), PX_NUMBER_DEFAULT, 0                                            \
    }
PX_API px_err px_range_branch (px_task *task, const char *point, const px_range_def *def,
                               uint64_t begin, uint64_t end, const px_bind *binds, uint32_t n_binds,
                               const px_range_options *options);
#ifdef __cplusplus
}
#endif
#endif
