#ifndef PEEREXEC_KERNEL_H
#define PEEREXEC_KERNEL_H
#include <peerexec/device.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_KERNEL_ARGS_MAX 32
#define PX_SCALAR_SIZE_MAX 1024
#define PX_KERNEL(task_name, cl_source, cl_kernel, cl_options)                                     \
    PX_KERNEL_DEFINE (task_name, NULL, cl_source, cl_kernel, cl_options)
#define PX_KERNEL_WITH_C(task_name, cl_source, cl_kernel, cl_options, c)                           \
    PX_CATCH_CHUNK (task_name, c)                                                                  \
    PX_KERNEL_DEFINE (task_name, PX_CHUNK_FUNCTION (task_name, c), cl_source, cl_kernel, cl_options)
#define PX_KERNEL_DEFINE(task_name, c, cl_source, cl_kernel, cl_options)                           \
    static px_err task_name (px_task *task, const void *input, size_t input_size);                 \
    static const px_range_def px_range_def_##task_name = {sizeof (px_range_def),                   \
                                                          #task_name,                              \
                                                          task_name,                               \
                                                          c,                                       \
                                                          NULL,                                    \
                                                          0,                                       \
                                                          cl_source,                               \
                                                          cl_kernel,                               \
                                                          cl_options,                              \
                                                          0,                                       \
                                                          #task_name " (OpenCL C)",                \
                                                          1};                                      \
    static px_err task_name (px_task *task, const void *input, size_t input_size)                  \
    {                                                                                              \
        return px_kernel_run (task, &px_range_def_##task_name, input, input_size);                 \
    }                                                                                              \
    PX_TASK (task_name)                                                                            \
    PX_IN_SECTION ("px_range_defs")                                                                \
    static const px_range_def *const px_range_entry_##task_name = &px_range_def_##task_name;
typedef struct px_ndrange {
    size_t size;
    uint32_t dims;
    uint32_t split;
    uint64_t global[3];
    uint64_t local[3];
    uint64_t offset[3];
    int32_t number;
    uint32_t limit_s;
    double tolerance;
} px_ndrange;
#define PX_NDRANGE(dims, x, y, z, local_x, local_y, local_z)                                       \
    {                                                                                              \
        sizeof (px_ndrange), dims, (dims)-1, {(uint64_t)(x), (uint64_t)(y), (uint64_t)(z)},        \
            {(uint64_t)(local_x), (uint64_t)(local_y), (uint64_t)(local_z)}, {0, 0, 0},            \
            PX_NUMBER_DEFAULT, 0, 1e-5                                                             \
    }
#define PX_NDRANGE_1D(x, local_x) PX_NDRANGE (1, x, 1, 1, local_x, 1, 1)
#define PX_NDRANGE_2D(x, y, local_x, local_y) PX_NDRANGE (2, x, y, 1, local_x, local_y, 1)
#define PX_NDRANGE_3D(x, y, z, local_x, local_y, local_z)                                          \
    PX_NDRANGE (3, x, y, z, local_x, local_y, local_z)
#define PX_ROUND_UP(n, group) (((n) + (group)-1) / (group) * (group))
typedef enum px_kernel_arg_kind {
    PX_KERNEL_SCALAR = 1,
    PX_KERNEL_LOCAL,
    PX_KERNEL_IN,
    PX_KERNEL_OUT,
    PX_KERNEL_INOUT,
} px_kernel_arg_kind;
typedef enum px_element {
    PX_ELEMENT_OTHER,
    PX_ELEMENT_INTEGER,
    PX_ELEMENT_REAL,
} px_element;
typedef struct px_kernel_arg {
    px_kernel_arg_kind kind;
    px_element element;
    const void *in;
    void *out;
    uint64_t element_size;
    uint64_t count;
    uint64_t stride;
    uint64_t halo;
    uint64_t first;
    uint64_t per_group;
} px_kernel_arg;
#define PX_ELEMENT_OF(data)                                                                        \
    (__builtin_classify_type (*(data)) == __builtin_classify_type (0.0) ? PX_ELEMENT_REAL          \
     : __builtin_classify_type (*(data)) == __builtin_classify_type (0) ? PX_ELEMENT_INTEGER       \
                                                                        : PX_ELEMENT_OTHER)
#define PX_KERNEL_BUFFER(kind, data, in, out, count, stride, halo, per_group)                      \
    {                                                                                              \
        kind, PX_ELEMENT_OF (data), in, out, sizeof *(data), (uint64_t)(count),                    \
            (uint64_t)(stride), (uint64_t)(halo), 0, per_group                                     \
    }
#define PX_ROWS_IN(data, count, stride, halo)                                                      \
    PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, stride, halo, 0)
#define PX_ROWS_OUT(data, count, stride)                                                           \
    PX_KERNEL_BUFFER (PX_KERNEL_OUT, data, NULL, data, count, stride, 0, 0)
#define PX_ROWS_INOUT(data, count, stride, halo)                                                   \
    PX_KERNEL_BUFFER (PX_KERNEL_INOUT, data, NULL, data, count, stride, halo, 0)
#define PX_GROUPS_IN(data, count, stride, halo)                                                    \
    PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, stride, halo, 1)
#define PX_GROUPS_OUT(data, count, stride)                                                         \
    PX_KERNEL_BUFFER (PX_KERNEL_OUT, data, NULL, data, count, stride, 0, 1)
#define PX_WHOLE_IN(data, count) PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, 0, 0, 0)
#define PX_WHOLE_INOUT(data, count)                                                                \
    PX_KERNEL_BUFFER (PX_KERNEL_INOUT, data, NULL, data, count, 0, 0, 0)
#define PX_SCALAR(variable)                                                                        \
    {                                                                                              \
        PX_KERNEL_SCALAR, PX_ELEMENT_OTHER, &(variable), NULL, sizeof (variable), 1, 0, 0, 0, 0    \
    }
#define PX_LOCAL_MEMORY(size)                                                                      \
    {                                                                                              \
        PX_KERNEL_LOCAL, PX_ELEMENT_OTHER, NULL, NULL, 1, (uint64_t)(size), 0, 0, 0, 0             \
    }
PX_API px_err px_kernel_launch (px_task *task, const char *point, const px_range_def *kernel,
                                const px_ndrange *range, const px_kernel_arg *args,
                                uint32_t n_args);
PX_API const px_ndrange *px_chunk_ndrange (const px_chunk *chunk);
PX_API px_err px_kernel_run (px_task *task, const px_range_def *kernel, const void *input,
                             size_t input_size);
#ifdef __cplusplus
}
#endif
#endif
