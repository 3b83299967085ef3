/* A launch of a kernel (peerexec/kernel.h) as bytes: which part of each buffer a chunk needs, and where it lies in the
 * chunk's input and result. Any thread.
 *
 *     input:  data references | pxi_launch_extension | pxi_launch with its arguments | scalars, whole inputs that have
 *             no reference, and the windows of the other buffers that are read
 *     result: pxi_launch_marks | the own parts of the buffers that are written | the text that the kernel has printed
 *
 * A chunk is a number of rows: indices of the split dimension, counted from the start of the range. Its own part of a
 * buffer is what these rows may write. Its window is the own part with the halo. Parts start at multiples of 16.
 *
 * The first reference names the kernel's source (device/source.h), or is empty. The others name whole inputs. A buffer
 * may consist of planes. Spans then refer to one plane, and a part has the bytes of all planes, one after the other. */
#ifndef PXI_DEVICE_LAUNCH_H
#define PXI_DEVICE_LAUNCH_H

#include <stdbool.h>

#include <peerexec/kernel.h>

#define PXI_LAUNCH_SIZE_MAX (UINT64_C (1) << 40) /* of a buffer in bytes, and of a dimension */

typedef enum pxi_launch_kind {
    PXI_LAUNCH_SCALAR,
    PXI_LAUNCH_LOCAL,
    PXI_LAUNCH_WHOLE, /* a whole input */
    PXI_LAUNCH_IN,
    /* not sent: it starts filled with a mark, by which unwritten elements are known. Elements have 4 or 8 bytes */
    PXI_LAUNCH_OUT,
    PXI_LAUNCH_INOUT,
} pxi_launch_kind;

typedef struct pxi_launch_arg {
    uint8_t kind;   /* pxi_launch_kind */
    uint8_t number; /* px_number */
    uint16_t per_group;
    uint32_t element_size;
    uint64_t size, stride, first, halo; /* in bytes; stride 0 = the own part is the whole buffer */
} pxi_launch_arg;

typedef struct pxi_launch_extension {
    uint32_t named; /* a bit for each whole input that has a reference */
    uint32_t
        is_resident; /* all buffers are on the device (device/step.h), so the input has only scalars */
    uint32_t planes[PX_KERNEL_ARGS_MAX]; /* 0 = one. The size of an argument is that of one plane */
    /* 1 + the index of the output whose memory this input is; 0 = none. Such an alias is an empty whole input */
    uint8_t aliases[PX_KERNEL_ARGS_MAX];
} pxi_launch_extension;

typedef struct pxi_launch {
    uint64_t begin, end; /* rows of the chunk */
    uint32_t dims, split, n_args, limit_s;
    uint64_t global[3], local[3], offset[3]; /* 1, 1 and 0 beyond `dims` */
    pxi_launch_arg args[PX_KERNEL_ARGS_MAX];
    pxi_launch_extension extension;
} pxi_launch;

typedef struct pxi_launch_marks {
    uint32_t mark;      /* each word of an unwritten element */
    uint32_t unwritten; /* a bit for each argument that has such elements */
} pxi_launch_marks;

/* Bytes of a buffer. They may wrap around its end. */
typedef struct pxi_span {
    uint64_t at, size;
} pxi_span;

typedef struct pxi_launch_layout {
    pxi_span own[PX_KERNEL_ARGS_MAX], window[PX_KERNEL_ARGS_MAX];
    uint64_t in_at[PX_KERNEL_ARGS_MAX];  /* in the input */
    uint64_t out_at[PX_KERNEL_ARGS_MAX]; /* in the result */
    uint64_t input_size, result_size;
} pxi_launch_layout;

static inline bool pxi_launch_is_sliced (const pxi_launch_arg *arg)
{
    return arg->kind >= PXI_LAUNCH_IN;
}

static inline bool pxi_launch_is_written (const pxi_launch_arg *arg)
{
    return arg->kind >= PXI_LAUNCH_OUT;
}

static inline uint64_t pxi_launch_planes (const pxi_launch *launch, uint32_t index)
{
    return launch->extension.planes[index] ? launch->extension.planes[index] : 1;
}

/* Return the size of an argument with all its planes. */
static inline uint64_t pxi_launch_size (const pxi_launch *launch, uint32_t index)
{
    return launch->args[index].size * pxi_launch_planes (launch, index);
}

/* Return the argument whose memory the kernel gets for this one. */
static inline uint32_t pxi_launch_memory_of (const pxi_launch *launch, uint32_t index)
{
    return launch->extension.aliases[index] ? launch->extension.aliases[index] - 1U : index;
}

/* Copy `size` bytes of each of `n` planes, which are a pitch apart. */
void pxi_planes_copy (void *to, uint64_t to_pitch, const void *from, uint64_t from_pitch,
                      uint64_t size, uint64_t n);

/* Write the spans of up to `by` bytes before and after `inner`, without overlap, in a buffer of `total` bytes. */
void pxi_span_flanks (pxi_span inner, uint64_t by, uint64_t total, pxi_span flanks[2]);
/* Write the two pieces of a span that do not wrap. The second may be empty. */
void pxi_span_pieces (pxi_span span, uint64_t total, pxi_span pieces[2]);

/* Check a launch that a program or another peer has made. False: `why` (or NULL) gets the reason. */
bool pxi_launch_is_valid (const pxi_launch *launch, char *why);
/* Return the number of work items in a row. */
uint64_t pxi_launch_row_items (const pxi_launch *launch);
/* Return whether some rows of the launch can be computed without the others. */
bool pxi_launch_is_splittable (const pxi_launch *launch);
/* Return whether the input of a chunk has bytes of this argument. */
bool pxi_launch_is_in_input (const pxi_launch *launch, uint32_t index);
/* Lay out the rows from `begin` to `end` of a valid launch. */
void pxi_launch_lay_out (const pxi_launch *launch, uint64_t begin, uint64_t end,
                         pxi_launch_layout *layout);

/* Write the input of these rows. `data` has the memory of each argument. */
void pxi_launch_put_input (const pxi_launch *launch, uint64_t begin, uint64_t end,
                           const void *const *data, void *input);
/* Read the input of a chunk. False: it is malformed, and `why` gets the reason. */
bool pxi_launch_parse (const void *input, size_t size, pxi_launch *launch,
                       pxi_launch_layout *layout, char *why);
/* Return whether an element of an output is the mark, and so was not written. */
bool pxi_launch_is_mark (const pxi_launch_arg *arg, const void *element, uint32_t mark);
/* Copy the written elements of an argument from a result into the whole buffer. */
void pxi_launch_take_output (const pxi_launch *launch, const pxi_launch_layout *layout,
                             uint32_t index, const void *result, void *buffer);

#endif
