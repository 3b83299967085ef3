/* Data-parallel loops over arrays, which run on CPUs and on OpenCL devices such as GPUs. You implement the loop body
 * twice, as a C function and as a kernel in OpenCL C 1.2, and register both as one task:
 *
 *     static px_err saxpy_c (px_task *task, const px_chunk *chunk)
 *     {
 *         const float *x = chunk->args[0], *a = chunk->args[2];
 *         float *y = chunk->args[1];
 *         for (uint64_t i = 0; i < chunk->n; i++) y[i] = *a * x[i];
 *         return PX_OK;
 *     }
 *     static const px_arg saxpy_args[] = {PX_IN (float), PX_OUT_FLOAT (1e-6), PX_VALUE (float)};
 *     static const char saxpy_cl[] =
 *         "kernel void saxpy (global const float *x, global float *y, float a)\n"
 *         "{ size_t i = get_global_id (0); y[i] = a * x[i]; }\n";
 *     PX_RANGE_TASK (saxpy, saxpy_c, saxpy_args, saxpy_cl, "saxpy", 1)
 *
 *     static px_err scale_all (px_task *task, const float *x, float *y, size_t n, float a)
 *     {
 *         px_bind binds[] = {PX_BIND_IN (x, n * 4), PX_BIND_OUT (y, n * 4), PX_BIND_IN (&a, 4)};
 *         return px_range_branch (task, "saxpy.all", PX_RANGE (saxpy), 0, n, binds, 3, NULL);
 *     }
 *
 * The library splits the index range into chunks, and each chunk is an ordinary subtask. A chunk is created when a slot
 * or device becomes free, with a size that suits that slot or device. Local slots run the C function directly on the
 * caller's memory. Results from devices are occasionally checked against the C function, and are recomputed if they
 * differ by more than the tolerance.
 *
 * The px_arg array describes what a chunk reads and writes, in the order of the kernel's parameters. In both the C
 * function and the kernel, indices count from the start of the chunk. A kernel is launched with exactly as many work
 * items as the chunk needs, so it does not have to check its index.
 *
 * To run an existing kernel unchanged, or a range of two or three dimensions, use kernel.h instead. */
#ifndef PEEREXEC_DEVICE_H
#define PEEREXEC_DEVICE_H

#include <peerexec/branch.h>
#include <peerexec/module.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_ARGS_MAX 16 /* largest number of arguments of one task */
#define PX_VALUE_SIZE_MAX 64

typedef enum px_arg_kind {
    /* read-only array that every chunk sees whole; sent once to each peer, and kept on the device */
    PX_ARG_SHARED = 1,
    PX_ARG_IN,  /* input array; a chunk gets the elements for its indices */
    PX_ARG_OUT, /* output array; a chunk must write every byte of its part */
    /* Partial results of a reduction. The C function writes one element for each chunk, and the kernel one for each
     * work item. `reduce` combines them into the total, in the order of their indices. */
    PX_ARG_REDUCED,
    PX_ARG_VALUE, /* scalar; passed by value to the kernel, and by pointer to the C function */
    PX_ARG_BEGIN, /* first index of the chunk, as a ulong; bind it with PX_BIND_NONE */
    PX_ARG_COUNT, /* number of indices in the chunk, as a ulong; bind it with PX_BIND_NONE */
} px_arg_kind;

typedef enum px_number {
    PX_NUMBER_BYTES, /* outputs are compared bit by bit */
    PX_NUMBER_FLOAT,
    PX_NUMBER_DOUBLE,
    PX_NUMBER_INTEGER, /* VALUE only */
} px_number;

typedef enum px_element {
    PX_ELEMENT_OTHER,
    PX_ELEMENT_INTEGER,
    PX_ELEMENT_REAL,
} px_element;

/* The kind of number that a pointer points to. The compiler's classes 1 to 4 are integers, enumerations and bool. */
#define PX_ELEMENT_OF(data)                                                                        \
    (__builtin_classify_type (*(data)) == __builtin_classify_type (0.0) ? PX_ELEMENT_REAL          \
     : __builtin_classify_type (*(data)) - 1U < 4                       ? PX_ELEMENT_INTEGER       \
                                                                        : PX_ELEMENT_OTHER)
#define PX_ARG_NUMBER_OF(data)                                                                     \
    (PX_ELEMENT_OF (data) == PX_ELEMENT_INTEGER ? PX_NUMBER_INTEGER                                \
     : PX_ELEMENT_OF (data) != PX_ELEMENT_REAL  ? PX_NUMBER_BYTES                                  \
     : sizeof *(data) == 4                      ? PX_NUMBER_FLOAT                                  \
     : sizeof *(data) == 8                      ? PX_NUMBER_DOUBLE                                 \
                                                : PX_NUMBER_BYTES)

/* The description of one argument. An output `a` from a device matches the output `b` of the C function if |a - b| <=
 * absolute + relative * |b|. Infinities of the same sign match, and so do any two NaNs. */
typedef struct px_arg {
    px_arg_kind kind;
    uint32_t element_size; /* size of one element in bytes */
    uint32_t elements;     /* number of elements for each index (IN and OUT only) */
    px_number number;      /* number type of a VALUE, or for comparing OUT and REDUCED */
    double absolute, relative;
    px_reduce_fn *reduce; /* function that combines partial results (REDUCED only) */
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
        PX_ARG_VALUE, sizeof (type), 1, PX_ARG_NUMBER_OF ((__typeof__ (type) *)0), 0, 0, NULL      \
    }
#define PX_BEGIN                                                                                   \
    {                                                                                              \
        PX_ARG_BEGIN, 8, 1, PX_NUMBER_BYTES, 0, 0, NULL                                            \
    }
#define PX_COUNT                                                                                   \
    {                                                                                              \
        PX_ARG_COUNT, 8, 1, PX_NUMBER_BYTES, 0, 0, NULL                                            \
    }

/* The chunk that the C function has to compute. The pointers are aligned to 16 bytes, and outputs are uninitialised. A
 * chunk can be any part of the range that consists of whole work items; only the last item of the range may be
 * incomplete. To check a device, the library may compute the same part several times, even in the task that opened the
 * branch. */
typedef struct px_chunk {
    uint64_t begin, end, n; /* index range of the chunk; n = end - begin */
    void *const *args;      /* the arguments; SHARED, IN, VALUE, BEGIN and COUNT are read-only */
    const uint64_t *sizes;  /* size of each argument in bytes */
} px_chunk;

typedef px_err px_chunk_fn (px_task *task, const px_chunk *chunk);

typedef struct px_range_def {
    uint32_t size; /* size of this struct in bytes */
    const char *name;
    px_task_fn *function;
    px_chunk_fn *run; /* the implementation in C */
    const px_arg *args;
    uint32_t n_args;
    const char *source; /* source in OpenCL C 1.2; NULL = the task runs only in C */
    const char *kernel, *options;
    /* Number of indices for each work item. The last item of a chunk may have fewer, so if this number exceeds 1, the
     * kernel needs a PX_COUNT argument. */
    uint32_t items_elements;
    const char *file; /* file name for the messages of the OpenCL compiler */
    uint32_t line;    /* line number of the first line of `source` */
} px_range_def;

#define PX_RANGE(task_name) (&px_range_def_##task_name)

/** Register a data-parallel task. `c` is the C function, and `arg_list` is the px_arg array. `cl_source` is the OpenCL
 *  source, and `cl_kernel` is the name of its kernel. Each work item handles `indices` indices. Messages of the OpenCL
 *  compiler count lines from the start of `cl_source`. To have them name a file and line of your choice, use
 *  PX_RANGE_TASK_AT (). */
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

/** Compute one chunk with the C function of a data-parallel task. The code that PX_RANGE_TASK () generates calls this
 *  function.
 *  Errors:    PX_EFAILED if the input is not a chunk of this task. Also PX_ENOMEM, and any error that the C function
 *             returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_range_run (px_task *task, const px_range_def *def, const void *input,
                            size_t input_size);

/* The caller's memory for one argument. Set `in` for SHARED, IN and VALUE, `out` for OUT and REDUCED, and neither for
 * BEGIN and COUNT. */
typedef struct px_bind {
    const void *in;
    void *out;
    size_t size; /* size of the memory in bytes */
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
    size_t size;    /* size of this struct in bytes, set by PX_RANGE_OPTIONS_INIT */
    int32_t number; /* branch number, as in px_branch_options */
    uint64_t least; /* smallest number of indices in a chunk, except the last; 0 = automatic */
} px_range_options;

#define PX_RANGE_OPTIONS_INIT                                                                      \
    {                                                                                              \
        sizeof (px_range_options), PX_NUMBER_DEFAULT, 0                                            \
    }

/** Run a data-parallel task over the indices [begin, end), and wait for it. `binds` gives the memory for each argument.
 *  Outputs are written to their memory, and a reduction is combined with the value that its memory already holds. An
 *  input may share memory with an output. If the call fails, the outputs are undefined.
 *
 *  The boundaries of the chunks depend on the speed of the workers. The last bits of a floating-point sum may therefore
 *  differ from run to run.
 *  Units:     An IN or OUT argument has (end - begin) x elements x element_size bytes. A SHARED argument may have any
 *             number of elements.
 *  Ownership: The caller keeps the bound memory, which the library uses until the call returns.
 *  Errors:    PX_EINVAL if a bind does not match its argument, if a value has another type than the kernel's
 *             parameter, or if `def` is not valid. Also the errors of px_branch_join ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_range_branch (px_task *task, const char *point, const px_range_def *def,
                               uint64_t begin, uint64_t end, const px_bind *binds, uint32_t n_binds,
                               const px_range_options *options);

#ifdef __cplusplus
}
#endif
#endif
