/* Data-parallel tasks: one task with an implementation in C and one in OpenCL C 1.2, for ranges.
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
 *     px_bind binds[] = {PX_BIND_IN (x, n * 4), PX_BIND_OUT (y, n * 4), PX_BIND_IN (&a, 4)};
 *     err = px_range_branch (task, "saxpy.all", PX_RANGE (saxpy), 0, n, binds, 3, NULL);
 *
 * The range is cut into chunks, each a subtask like any other. A chunk is cut when a slot or a device is ready for it,
 * in a size that suits the taker. Slots of this peer work directly on the caller's memory, in C. Results of devices are
 * compared with C now and then, and computed again if they differ by more than the tolerance.
 *
 * The arguments describe what a chunk reads and writes, in the order of the kernel's parameters. Indices count from the
 * beginning of the chunk, in C and in the kernel. A kernel runs for exactly its work items, so it needs no test of its
 * index. */
#ifndef PEEREXEC_DEVICE_H
#define PEEREXEC_DEVICE_H

#include <peerexec/branch.h>
#include <peerexec/module.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_ARGS_MAX 16 /* of one task */
#define PX_VALUE_SIZE_MAX 64

typedef enum px_arg_kind {
    PX_ARG_SHARED = 1, /* all of it for every chunk: sent once per peer, kept on the device */
    PX_ARG_IN,         /* a slice: the elements for the chunk's indices */
    PX_ARG_OUT,        /* a slice, of which the chunk writes every byte */
    /* partial results: in C one element per chunk, in the kernel one per work item. `reduce` folds
     * them into the total, in the order of their indices */
    PX_ARG_REDUCED,
    PX_ARG_VALUE, /* a scalar: passed by value to the kernel, by pointer to C */
    PX_ARG_BEGIN, /* ulong: the chunk's first index; bind PX_BIND_NONE */
    PX_ARG_COUNT, /* ulong: number of indices in the chunk; bind PX_BIND_NONE */
} px_arg_kind;

typedef enum px_number {
    PX_NUMBER_BYTES, /* compared bit by bit */
    PX_NUMBER_FLOAT,
    PX_NUMBER_DOUBLE,
} px_number;

/* One argument. An output a of a device matches the output b of C if |a - b| <= absolute + relative * |b|. Infinities
 * of the same sign match, and so do any two NaNs. */
typedef struct px_arg {
    px_arg_kind kind;
    uint32_t element_size; /* bytes */
    uint32_t elements;     /* IN, OUT: per index */
    px_number number;      /* OUT, REDUCED */
    double absolute, relative;
    px_reduce_fn *reduce; /* REDUCED */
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

/* The chunk that the C implementation computes. Pointers are aligned to 16 bytes, and outputs are undefined at the
 * start. A chunk can be any part of the range that consists of whole work items, except at the range's end. The same
 * part may be computed several times, also within the task that opened the branch, for comparison. */
typedef struct px_chunk {
    uint64_t begin, end, n; /* n = end - begin */
    void *const *args;      /* SHARED, IN, VALUE, BEGIN, COUNT: read only */
    const uint64_t *sizes;  /* of each argument, in bytes */
} px_chunk;

typedef px_err px_chunk_fn (px_task *task, const px_chunk *chunk);

typedef struct px_range_def {
    uint32_t size; /* of this struct */
    const char *name;
    px_task_fn *function;
    px_chunk_fn *run; /* the implementation in C */
    const px_arg *args;
    uint32_t n_args;
    const char *source; /* OpenCL C 1.2; NULL = the task runs in C only */
    const char *kernel, *options;
    /* indices per work item. The last item of a chunk may have fewer, so a kernel needs PX_COUNT if
     * this is more than 1 */
    uint32_t items_elements;
    const char *file; /* named in messages of the compiler */
    uint32_t line;    /* of the source's first line */
} px_range_def;

#define PX_RANGE(task_name) (&px_range_def_##task_name)

/** Register a data-parallel task, with `indices` indices per work item.
 *  Messages of the compiler count lines from the start of the source; PX_RANGE_TASK_AT can name file and line. */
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

/** Run one chunk in C. Tasks registered by PX_RANGE_TASK call this.
 *  Errors:    PX_EFAILED the input is not a chunk of this task; errors of the implementation; PX_ENOMEM
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_range_run (px_task *task, const px_range_def *def, const void *input,
                            size_t input_size);

/* Memory bound to an argument: `in` for SHARED, IN and VALUE, `out` for OUT and REDUCED, neither for BEGIN
 * and COUNT. */
typedef struct px_bind {
    const void *in;
    void *out;
    size_t size; /* bytes */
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
    size_t size;    /* of this struct: PX_RANGE_OPTIONS_INIT sets it */
    int32_t number; /* branch number, as in px_branch_options */
    uint64_t least; /* smallest number of indices in a chunk, except the last; 0 = automatic */
} px_range_options;

#define PX_RANGE_OPTIONS_INIT                                                                      \
    {                                                                                              \
        sizeof (px_range_options), PX_NUMBER_DEFAULT, 0                                            \
    }

/** Run a data-parallel task over [begin, end) and wait until all of it is done.
 *  Outputs are written to the memory bound to them; reduced outputs are folded into the value that is there.
 *  If the call fails, outputs are undefined. Chunk borders depend on who was fast, so the last bits of a
 *  floating-point sum may differ from run to run. An input may share memory with an output.
 *  Units:     IN and OUT: (end - begin) x elements x element_size bytes; SHARED: any number of elements
 *  Ownership: bound memory stays the caller's, and is in use until the call returns
 *  Errors:    PX_EINVAL a bind does not fit its argument, or `def` is not valid; those of px_branch_join ()
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_range_branch (px_task *task, const char *point, const px_range_def *def,
                               uint64_t begin, uint64_t end, const px_bind *binds, uint32_t n_binds,
                               const px_range_options *options);

#ifdef __cplusplus
}
#endif
#endif
