/* Unchanged OpenCL kernels, launched on the devices of a whole cluster. px_kernel_launch () takes the place of
 * clSetKernelArg (), clEnqueueNDRangeKernel () and the copies to and from the device:
 *
 *     static const char blur_cl[] =
 *         "kernel void blur (global const float *in, global float *out, int w, int h)\n"
 *         "{\n"
 *         "    int x = get_global_id (0), y = get_global_id (1);\n"
 *         "    if (x < w && y > 0 && y < h - 1)\n"
 *         "        out[y * w + x] = (in[(y - 1) * w + x] + in[(y + 1) * w + x]) / 2;\n"
 *         "}\n";
 *     PX_KERNEL (blur, blur_cl, "blur", "")
 *
 *     static px_err blur_all (px_task *task, const float *in, float *out, int w, int h)
 *     {
 *         px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (w, 16), PX_ROUND_UP (h, 16), 16, 16);
 *         px_kernel_arg args[] = {PX_ROWS_IN (in, w * h, w, 1), PX_ROWS_OUT (out, w * h, w), PX_SCALAR (w),
 *                                 PX_SCALAR (h)};
 *         return px_kernel_launch (task, "blur.all", PX_RANGE (blur), &range, args, 4);
 *     }
 *
 * The library splits the range along one dimension, the last by default, into chunks of whole work groups. One index of
 * that dimension is called a row. The kernel sees the indices and sizes of the whole range, and indexes whole buffers.
 * Each argument says which part of its buffer belongs to a row, so that only this part is transferred. A buffer
 * whose indices depend on data counts as whole, whatever it declares. Data that many launches work on belongs in
 * resident buffers (buffer.h).
 *
 * In a program with px_start () or px_main (), `task` may be NULL in this header and in buffer.h. Within a task, that
 * stands for the task. Outside of tasks, any thread may call: the calls run one at a time in one job of the default
 * peer, and print the reason of a failure to standard error. */
#ifndef PEEREXEC_KERNEL_H
#define PEEREXEC_KERNEL_H

#include <peerexec/device.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_KERNEL_ARGS_MAX 32   /* largest number of arguments of a kernel */
#define PX_SCALAR_SIZE_MAX 1024 /* largest scalar argument in bytes */
#define PX_PLANES_MAX 65536     /* largest number of planes of a buffer */

/* In place of a kernel's source: a file, which is found like a header in the current directory or with -I. */
#define PX_SOURCE_FILE(path) PX_KERNEL_FILE_MARK "\n#include \"" path "\"\n"
#define PX_KERNEL_FILE_MARK "/* PX_SOURCE_FILE */"
/* In place of a kernel's source: px_kernel_from_source () or px_kernel_from_file () will give it. */
#define PX_SOURCE_AT_RUN_TIME "#error PX_SOURCE_AT_RUN_TIME"

/** Register the kernel `cl_kernel` of the OpenCL source `cl_source`, with the compiler options `cl_options`. Its
 *  launches need a device. PX_RANGE (task_name) names it in px_kernel_launch (). */
#define PX_KERNEL(task_name, cl_source, cl_kernel, cl_options)                                     \
    PX_KERNEL_DEFINE (task_name, NULL, cl_source, cl_kernel, cl_options)

/** Register a kernel together with a version in C, the px_chunk_fn `c`. CPU slots then take part in its launches, and
 *  the results of devices are checked against it. The function computes the rows from chunk->begin to chunk->end, which
 *  are global indices. chunk->args has whole buffers, as the kernel's arguments have. */
#define PX_KERNEL_WITH_C(task_name, cl_source, cl_kernel, cl_options, c)                           \
    PX_CATCH_CHUNK (task_name, c)                                                                  \
    PX_KERNEL_DEFINE (task_name, PX_CHUNK_FUNCTION (task_name, c), cl_source, cl_kernel, cl_options)

/* The definition has no arguments and no indices per work item. */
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

/* The range of a launch, as in clEnqueueNDRangeKernel (), and its options. Entries beyond `dims` are ignored. */
typedef struct px_ndrange {
    size_t size;        /* size of this struct in bytes, set by PX_NDRANGE_1D () and the others */
    uint32_t dims;      /* number of dimensions, from 1 to 3 */
    uint32_t split;     /* dimension along which the range is split; the last by default */
    uint64_t global[3]; /* number of work items in each dimension */
    uint64_t local[3];  /* work-group size, which must divide `global`; all 0 = automatic */
    uint64_t offset[3]; /* global index of the first work item */
    int32_t number;     /* branch number, as in px_branch_options */
    /* time in seconds after which a chunk counts as hung; 0 = 60, or 10 if the kernel has a version in C */
    uint32_t limit_s;
    /* relative difference that is allowed between a float or double of a device and that of the version in C */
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

/* The smallest multiple of `group` that is at least `n`: the usual global size for `n` elements. */
#define PX_ROUND_UP(n, group) (((n) + (group)-1) / (group) * (group))

typedef enum px_kernel_arg_kind {
    PX_KERNEL_SCALAR = 1, /* passed by value to the kernel, and by pointer to the version in C */
    PX_KERNEL_LOCAL,      /* local memory; the version in C gets scratch memory of this size */
    PX_KERNEL_IN,         /* buffer that the kernel only reads */
    PX_KERNEL_OUT,        /* buffer that the kernel only writes; other elements keep their values */
    PX_KERNEL_INOUT,      /* buffer that the kernel reads and writes */
    PX_KERNEL_RESIDENT = 0x100, /* flag of buffer.h: `count` is the handle */
    PX_KERNEL_PLANES =
        0x200, /* flag of PX_PLANES (): `per_group` has their number above its lowest bit */
} px_kernel_arg_kind;

/* One argument of a launch. Row r, a global index, owns `stride` elements from `first + r * stride` on, as far as the
 * buffer reaches. A work group may write only what its rows own. It may also read `halo` strides on both sides, which
 * wrap around the ends of the buffer. */
typedef struct px_kernel_arg {
    px_kernel_arg_kind kind;
    px_element element;    /* type of the elements */
    const void *in;        /* memory of SCALAR and IN */
    void *out;             /* memory of OUT and INOUT */
    uint64_t element_size; /* size of one element in bytes */
    uint64_t count;        /* number of elements in the whole buffer */
    uint64_t stride;       /* elements for each row; 0 = each work group may use the whole buffer */
    uint64_t halo;         /* number of strides on each side that are read, too */
    uint64_t first;        /* elements before those of row 0, as in a grid with ghost cells */
    uint64_t per_group;    /* 1 = r is the group's index in the split dimension, not a row */
} px_kernel_arg;

#define PX_KERNEL_BUFFER(kind, data, in, out, count, stride, halo, per_group)                      \
    {                                                                                              \
        kind, PX_ELEMENT_OF (data), in, out, sizeof *(data), (uint64_t)(count),                    \
            (uint64_t)(stride), (uint64_t)(halo), 0, per_group                                     \
    }

/* In these macros, `data` is a typed pointer, and `count` and `stride` are numbers of its elements. */

/* Buffers that are split with the range. */
#define PX_ROWS_IN(data, count, stride, halo)                                                      \
    PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, stride, halo, 0)
#define PX_ROWS_OUT(data, count, stride)                                                           \
    PX_KERNEL_BUFFER (PX_KERNEL_OUT, data, NULL, data, count, stride, 0, 0)
#define PX_ROWS_INOUT(data, count, stride, halo)                                                   \
    PX_KERNEL_BUFFER (PX_KERNEL_INOUT, data, NULL, data, count, stride, halo, 0)
/* Buffers that the kernel indexes by get_group_id (), such as the partial sums of a reduction. The halo counts rows of
 * work groups. */
#define PX_GROUPS_IN(data, count, stride, halo)                                                    \
    PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, stride, halo, 1)
#define PX_GROUPS_OUT(data, count, stride)                                                         \
    PX_KERNEL_BUFFER (PX_KERNEL_OUT, data, NULL, data, count, stride, 0, 1)
/* A buffer that any work item may read. Each host gets it once, and again only after a change. Declare the parameter
 * `const` or `constant`: the buffer then stays on the device, and need not be checked for writes. */
#define PX_WHOLE_IN(data, count) PX_KERNEL_BUFFER (PX_KERNEL_IN, data, data, NULL, count, 0, 0, 0)
/* A buffer that any work item may write, also with atomics. The launch is then not split, and runs on one device. */
#define PX_WHOLE_INOUT(data, count)                                                                \
    PX_KERNEL_BUFFER (PX_KERNEL_INOUT, data, NULL, data, count, 0, 0, 0)
/* A variable that has the type of the kernel's parameter. Only the signedness of an integer may differ. */
#define PX_SCALAR(variable)                                                                        \
    {                                                                                              \
        PX_KERNEL_SCALAR, PX_ELEMENT_OF (&(variable)), &(variable), NULL, sizeof (variable), 1, 0, \
            0, 0, 0                                                                                \
    }
/* A `local` parameter with `size` bytes for each work group. */
#define PX_LOCAL_MEMORY(size)                                                                      \
    {                                                                                              \
        PX_KERNEL_LOCAL, PX_ELEMENT_OTHER, NULL, NULL, 1, (uint64_t)(size), 0, 0, 0, 0             \
    }

static inline px_kernel_arg px_kernel_arg_planes (uint64_t n, px_kernel_arg arg)
{
    arg.kind = (px_kernel_arg_kind)(arg.kind | PX_KERNEL_PLANES);
    arg.per_group = n << 1 | (arg.per_group & 1);
    return arg;
}

/* A buffer that consists of `n` equal planes, each of which is split with the range. The count includes all planes. For
 * a[k * w + i] with 3 values of k, write PX_PLANES (3, PX_ROWS_OUT (a, 3 * w, 1)). */
#ifdef __cplusplus
#define PX_PLANES(n, ...) px_kernel_arg_planes ((uint64_t)(n), __VA_ARGS__)
#else
#define PX_PLANES(n, ...) px_kernel_arg_planes ((uint64_t)(n), ((px_kernel_arg[]){__VA_ARGS__})[0])
#endif

/** Make a variant of a registered kernel with another source, name of the kernel function, or compiler options. Those
 *  that are NULL stay as registered, and so does the version in C. Included headers are read now, and devices compile
 *  the variant at its first launch.
 *  Ownership: The strings are copied. The caller frees *variant with px_kernel_free ().
 *  Errors:    PX_EINVAL if `kernel` is not a registered kernel, or if a file cannot be read. Also PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_kernel_from_source (px_task *task, const px_range_def *kernel, const char *source,
                                     const char *name, const char *options,
                                     const px_range_def **variant);

/** Make a variant as px_kernel_from_source () does, and read its source from the file `path` on the calling host.
 *  Ownership: The caller frees *variant with px_kernel_free ().
 *  Errors:    The same as for px_kernel_from_source ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_kernel_from_file (px_task *task, const px_range_def *kernel, const char *path,
                                   const char *name, const char *options,
                                   const px_range_def **variant);

/** Free a variant, and set *variant to NULL. Registered kernels and NULL are ignored.
 *  Threads:   Any, while no launch uses the variant.
 *  Since:     0.6 */
PX_API void px_kernel_free (const px_range_def **variant);

/** Run a kernel over a range on the devices of the cluster, and wait for it. `point` names the branch point, and `args`
 *  has the arguments in the order of the kernel's parameters. An input array may share memory with an output: the
 *  kernel then reads the values from before the launch. If the call fails, the outputs are undefined.
 *  Ownership: The caller keeps the memory of the arguments, which the library uses until the call returns.
 *  Errors:    PX_EINVAL if the range or an argument is not valid or does not match the kernel, if no argument is an
 *             output, or if the kernel was found to write an input or to use more of a buffer than its argument
 *             declares. PX_ETOOBIG if the data of one row of work groups exceeds the message size limit. PX_ENOBODY if
 *             the kernel has no version in C, and no device can run it. PX_ESTALE for a resident buffer that the task
 *             does not have. Also the errors of px_branch_join (). The task's failure has the reason.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_kernel_launch (px_task *task, const char *point, const px_range_def *kernel,
                                const px_ndrange *range, const px_kernel_arg *args,
                                uint32_t n_args);

/** Return the whole range of the launch, with the work-group size in use. `chunk` must be the chunk that the C version
 *  of a PX_KERNEL_WITH_C () was called with.
 *  Ownership: The range is valid until the C version returns.
 *  Threads:   Any.
 *  Since:     0.5 */
PX_API const px_ndrange *px_chunk_ndrange (const px_chunk *chunk);

/** Compute one chunk with the C version of a kernel. The code that PX_KERNEL () generates calls this function.
 *  Errors:    PX_EFAILED if the input is not a chunk of a launch, or if the kernel has no version in C. Also PX_ENOMEM,
 *             and any error that the C version returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_kernel_run (px_task *task, const px_range_def *kernel, const void *input,
                             size_t input_size);

#ifdef __cplusplus
}
#endif
#endif
