/* Launches of kernels (peerexec/kernel.h): a range whose chunks are whole rows of work groups. The indices of its cut
 * are work items, so that measured speeds carry over to launches of other widths. chunks.c decides who gets a chunk,
 * and device/launch.h what its bytes are.
 *
 * The C version runs in place in the slots of this pool. Elsewhere it is staged as a kernel is (device/stage.h), in
 * buffers of the whole size, whose untouched pages cost nothing.
 *
 * Chunks are computed in any order, and some twice. So a buffer that is read while results arrive in its memory is
 * copied first, and all chunks read the copy. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <peerexec/peer.h>
#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "base/sized.h"
#include "device/range.h"
#include "device/stage.h"
#include "exec/branch.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/task.h"

enum {
    GROUP_ITEMS = 64, /* at most, if the size is automatic: every device allows so many */
    HALO_PART = 16,   /* the halos of a chunk are at most this part of its rows */
    ALIGNMENT = 16,
    LIMIT_S = 60,
};

typedef struct launch_run {
    pxi_range range; /* first: what chunks.c has of it */
    px_task *task;
    pxi_launch launch;
    uint64_t row_items, most_items;
    double tolerance;
    const void *data[PX_KERNEL_ARGS_MAX]; /* what chunks read: the caller's memory, or a copy */
    void *outputs[PX_KERNEL_ARGS_MAX], *copies[PX_KERNEL_ARGS_MAX];
} launch_run;

/* ---- the C version --------------------------------------------------------------------------- */

typedef struct c_chunk {
    px_chunk chunk; /* first: px_chunk_ndrange () finds the rest */
    px_ndrange range;
    px_task *task;
    px_chunk_fn *function;
    const pxi_launch *launch;
    px_err err; /* of the function */
    void *args[PX_KERNEL_ARGS_MAX];
    uint64_t sizes[PX_KERNEL_ARGS_MAX];
    bool is_mapped[PX_KERNEL_ARGS_MAX];
} c_chunk;

const px_ndrange *px_chunk_ndrange (const px_chunk *chunk)
{
    return &((const c_chunk *)chunk)->range;
}

static void c_init (c_chunk *c, px_task *task, const px_range_def *def, const pxi_launch *launch)
{
    *c = (c_chunk){
        .range = PX_NDRANGE_1D (0, 0), .task = task, .function = def->run, .launch = launch};
    c->range.dims = launch->dims;
    c->range.split = launch->split;
    memcpy (c->range.global, launch->global, sizeof launch->global);
    memcpy (c->range.local, launch->local, sizeof launch->local);
    memcpy (c->range.offset, launch->offset, sizeof launch->offset);
    for (uint32_t i = 0; i < launch->n_args; i++)
        c->sizes[i] = launch->args[i].size;
}

/* Give an argument memory of its own. */
static px_err c_map (c_chunk *c, uint32_t index)
{
    void *memory = mmap (NULL, c->sizes[index] + 1, PROT_READ | PROT_WRITE,
                         MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    c->is_mapped[index] = memory != MAP_FAILED;
    c->args[index] = memory;
    return c->is_mapped[index] ? PX_OK : PX_ENOMEM;
}

static void c_fini (c_chunk *c)
{
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++) {
        if (c->is_mapped[i])
            munmap (c->args[i], c->sizes[i] + 1);
    }
}

static px_err c_write (void *context, uint32_t arg, pxi_span span, const void *bytes)
{
    memcpy ((char *)((c_chunk *)context)->args[arg] + span.at, bytes, span.size);
    return PX_OK;
}

static px_err c_read (void *context, uint32_t arg, pxi_span span, void *bytes)
{
    memcpy (bytes, (char *)((c_chunk *)context)->args[arg] + span.at, span.size);
    return PX_OK;
}

static px_err c_run (void *context, uint64_t begin, uint64_t end, bool is_sample)
{
    c_chunk *c = context;
    uint64_t offset = c->launch->offset[c->launch->split];
    c->chunk = (px_chunk){offset + begin, offset + end, end - begin, c->args, c->sizes};
    c->err = c->function (c->task, &c->chunk);
    return c->err;
}

/* Compute a chunk from its input. `why` stays empty if the function itself fails. */
static px_err c_stage (px_task *task, const px_range_def *def, const pxi_stage *given,
                       const char *shared, void *result, char *why)
{
    static const pxi_stage_ops ops = {c_write, c_read, c_run, pxi_clock_ns};
    pxi_stage stage = *given;
    const void *wholes[PX_KERNEL_ARGS_MAX] = {0};
    c_chunk c;
    px_err err = PX_OK;
    c_init (&c, task, def, stage.launch);
    stage.wholes = wholes;
    stage.ops = &ops;
    stage.context = &c;
    why[0] = '\0';
    for (uint32_t i = 0; i < stage.launch->n_args && err == PX_OK; i++) {
        uint32_t kind = stage.launch->args[i].kind;
        if (kind == PXI_LAUNCH_WHOLE && c.sizes[i])
            wholes[i] = shared + stage.layout->in_at[i];
        if (kind == PXI_LAUNCH_SCALAR)
            c.args[i] = (char *)(uintptr_t)stage.input + stage.layout->in_at[i];
        else
            err = c_map (&c, i);
    }
    if (err == PX_OK)
        err = pxi_stage_run (&stage, result, why);
    c_fini (&c);
    return err;
}

px_err px_kernel_run (px_task *task, const px_range_def *kernel, const void *input,
                      size_t input_size)
{
    char why[PX_WHY_SIZE];
    pxi_launch launch;
    pxi_launch_layout layout;
    size_t shared_size;
    void *result;
    const char *shared = px_task_shared (task, &shared_size);
    if (!kernel->run)
        return px_task_fail_at (
            task, "", 0,
            "kernel '%s' has no C implementation, so it can run only on an OpenCL device",
            kernel->name);
    if (!pxi_launch_parse (input, input_size, &launch, &layout, NULL) ||
        layout.shared_size != shared_size)
        return px_task_fail_at (task, "", 0,
                                "received a malformed chunk (%zu bytes) for kernel '%s': run it "
                                "only with px_kernel_launch (), from the same build on all hosts",
                                input_size, kernel->name);
    PX_TRY (px_task_result (task, layout.result_size, &result));
    const pxi_stage stage = {.launch = &launch,
                             .layout = &layout,
                             .input = input,
                             .history = &task->fiber->pool->checked,
                             .kernel = (uintptr_t)kernel};
    px_err err = c_stage (task, kernel, &stage, shared, result, why);
    if (err != PX_OK && why[0])
        px_task_fail_at (task, "", 0, "in the C implementation of kernel '%s': %s", kernel->name,
                         why);
    return err;
}

/* The task of a chunk in place. A device that was found wrong may have changed its rows of a buffer before. */
static px_err run_here (px_task *task, const void *input, size_t input_size)
{
    const launch_run *run = (const launch_run *)task->item->branch->range;
    pxi_launch_layout layout;
    uint64_t ends[2];
    c_chunk c;
    px_err err = PX_OK;
    memcpy (ends, input, sizeof ends);
    uint64_t begin = ends[0] / run->row_items, end = ends[1] / run->row_items;
    pxi_launch_lay_out (&run->launch, begin, end, &layout);
    c_init (&c, task, run->range.def, &run->launch);
    for (uint32_t i = 0; i < run->launch.n_args && err == PX_OK; i++) {
        const pxi_span own = layout.own[i];
        const pxi_launch_arg *arg = &run->launch.args[i];
        c.args[i] = run->outputs[i] ? run->outputs[i] : (void *)(uintptr_t)run->data[i];
        if (arg->kind == PXI_LAUNCH_LOCAL)
            err = c_map (&c, i);
        if (arg->kind == PXI_LAUNCH_INOUT && own.size &&
            memcmp ((char *)c.args[i] + own.at, (const char *)run->data[i] + own.at, own.size) != 0)
            c_write (&c, i, own, (const char *)run->data[i] + own.at);
    }
    if (err == PX_OK)
        err = c_run (&c, begin, end, false);
    c_fini (&c);
    return err;
}

/* ---- inputs and results ---------------------------------------------------------------------- */

static pxi_bytes *make_input (const pxi_range *range, uint64_t begin, uint64_t end)
{
    const launch_run *run = (const launch_run *)range;
    pxi_launch_layout layout;
    begin /= run->row_items;
    end /= run->row_items;
    pxi_launch_lay_out (&run->launch, begin, end, &layout);
    pxi_bytes *bytes = pxi_bytes_new (layout.input_size);
    if (bytes)
        pxi_launch_put_input (&run->launch, begin, end, run->data, pxi_bytes_data (bytes));
    return bytes;
}

typedef struct launch_result {
    pxi_launch_layout layout;
    const char *bytes;
} launch_result;

/* Return an element of a result, or the caller's own if the chunk has not written it. */
static const char *element_of (const launch_run *run, const launch_result *result, uint32_t index,
                               uint64_t at)
{
    pxi_launch_marks marks;
    const char *element =
        result->bytes + result->layout.out_at[index] + (at - result->layout.own[index].at);
    memcpy (&marks, result->bytes, sizeof marks);
    const pxi_launch_arg *arg = &run->launch.args[index];
    return arg->kind == PXI_LAUNCH_OUT && pxi_launch_is_mark (arg, element, marks.mark)
               ? (const char *)run->outputs[index] + at
               : element;
}

static bool are_same (const launch_run *run, const launch_result *device, const launch_result *c,
                      uint32_t number, char *why)
{
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->launch.args[i];
        const px_arg rule = {.element_size = arg->element_size,
                             .number = (px_number)arg->number,
                             .absolute = arg->number == PX_NUMBER_FLOAT ? 1e-30 : 1e-300,
                             .relative = run->tolerance};
        const pxi_span own = c->layout.own[i];
        for (uint64_t at = own.at; pxi_launch_is_written (arg) && at < own.at + own.size;
             at += arg->element_size) {
            if (pxi_range_compare (&rule, element_of (run, device, i, at),
                                   element_of (run, c, i, at), arg->element_size) == UINT64_MAX)
                continue;
            snprintf (why, PX_WHY_SIZE,
                      PXI_RANGE_WRONG_ON_DEVICE
                      "%u and the C implementation disagree on output argument %u of kernel '%s', "
                      "at element %" PRIu64
                      ": correct the code, or allow for rounding with the range's tolerance",
                      number, i + 1, run->range.def->name, at / arg->element_size);
            return false;
        }
    }
    return true;
}

/* Compute one row of work groups of a device's chunk in C, and compare. If that fails, the device is believed. */
static bool is_believed (launch_run *run, const pxi_cut_chunk *chunk, const launch_result *device,
                         char *why)
{
    pxi_launch part = run->launch;
    launch_result c;
    uint64_t local = part.local[part.split], each = local * run->row_items;
    part.begin = (chunk->begin + (chunk->end - chunk->begin) / each / 2 * each) / run->row_items;
    part.end = part.begin + local;
    pxi_launch_lay_out (&part, part.begin, part.end, &c.layout);
    pxi_bytes *input =
        make_input (&run->range, part.begin * run->row_items, part.end * run->row_items);
    char *bytes = malloc (c.layout.result_size);
    const pxi_stage stage = {.launch = &part, .layout = &c.layout, .input = pxi_bytes_data (input)};
    c.bytes = bytes;
    bool is_same = !input || !bytes ||
                   c_stage (run->task, run->range.def, &stage,
                            pxi_bytes_data (run->range.branch->shared), bytes, why) != PX_OK ||
                   are_same (run, device, &c, chunk->who.device, why);
    pxi_bytes_release (input);
    free (bytes);
    return is_same;
}

/* Return whether some rows of the launch can be computed without the others. */
static bool is_splittable (const pxi_launch *launch)
{
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (pxi_launch_is_written (&launch->args[i]) && !launch->args[i].stride)
            return false;
    }
    return true;
}

static px_err take_result (pxi_range *range, const pxi_item *item)
{
    launch_run *run = (launch_run *)range;
    char why[PX_WHY_SIZE];
    pxi_cut_chunk chunk;
    if (item->code != PX_OK || item->back || !item->input_bytes) /* the last: done in place */
        return item->code == PX_EINVAL ? PX_EINVAL : PX_OK;
    pxi_chunk_read (run->task->fiber->pool, range, item->index, &chunk);
    if (chunk.state != PXI_CUT_DONE)
        return PX_OK; /* by a device that is not believed any more */
    launch_result result = {.bytes =
                                item->result ? pxi_bytes_data (item->result) : item->inline_result};
    pxi_launch_lay_out (&run->launch, chunk.begin / run->row_items, chunk.end / run->row_items,
                        &result.layout);
    if (item->result_size != result.layout.result_size)
        return px_task_fail_at (
            run->task, "", 0,
            "received a malformed result (%zu bytes) of kernel '%s': please report this as a bug",
            item->result_size, range->def->name);
    if (range->def->run && is_splittable (&run->launch) &&
        pxi_range_can_compare (range, &chunk.who) && pxi_range_is_sampled (range, &chunk.who) &&
        !is_believed (run, &chunk, &result, why)) {
        pxi_range_tell_wrong (range, &chunk.who, why);
        return PX_OK;
    }
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        if (pxi_launch_is_written (&run->launch.args[i]))
            pxi_launch_take_output (&run->launch, &result.layout, i, result.bytes, run->outputs[i]);
    }
    return PX_OK;
}

static uint64_t most_items (const pxi_range *range, const pxi_cmd_take *take)
{
    return ((const launch_run *)range)->most_items;
}

/* Whole inputs are compared by the caller. */
static bool is_same (const pxi_range *a, const pxi_range *b)
{
    const launch_run *x = (const launch_run *)a, *y = (const launch_run *)b;
    if (memcmp (&x->launch, &y->launch, sizeof x->launch) != 0)
        return false;
    for (uint32_t i = 0; i < x->launch.n_args; i++) {
        uint64_t size = x->launch.args[i].size;
        if (x->data[i] && size && memcmp (x->data[i], y->data[i], size) != 0)
            return false;
    }
    return true;
}

static void name (const pxi_range *range, char *text, size_t size)
{
    pxi_format (text, size, "%.31s (kernel)", range->def->name);
}

/* ---- from the caller's arguments to a launch ------------------------------------------------- */

/* Choose the largest work groups that divide the range, with the first dimension first. */
static void choose_local (pxi_launch *launch)
{
    uint64_t most = GROUP_ITEMS;
    for (uint32_t i = 0; i < launch->dims; i++) {
        uint64_t local = most;
        while (launch->global[i] % local)
            local--;
        launch->local[i] = local;
        most /= local;
    }
}

static void take_range (pxi_launch *launch, const px_ndrange *range, bool has_c)
{
    bool is_automatic = true;
    launch->dims = range->dims;
    launch->split = range->split;
    launch->limit_s = range->limit_s ? range->limit_s : has_c ? 0 : LIMIT_S;
    for (uint32_t i = 0; i < 3; i++) {
        launch->global[i] = i < range->dims ? range->global[i] : 1;
        launch->local[i] = i < range->dims ? range->local[i] : 1;
        launch->offset[i] = i < range->dims ? range->offset[i] : 0;
        is_automatic &= i >= range->dims || !range->local[i];
    }
    if (is_automatic && range->dims <= 3)
        choose_local (launch);
}

/* Return a product, or a size that no valid launch has. */
static uint64_t times (uint64_t a, uint64_t b)
{
    uint64_t product;
    return __builtin_mul_overflow (a, b, &product) ? UINT64_MAX : product;
}

/* Only numbers of 4 or 8 bytes can be marked as unwritten. Other outputs are sent to the device with their values. */
static pxi_launch_kind kind_of (const px_kernel_arg *arg)
{
    bool is_marked = arg->element != PX_ELEMENT_OTHER && arg->stride &&
                     (arg->element_size == 4 || arg->element_size == 8);
    switch (arg->kind) {
    case PX_KERNEL_SCALAR:
        return PXI_LAUNCH_SCALAR;
    case PX_KERNEL_LOCAL:
        return PXI_LAUNCH_LOCAL;
    case PX_KERNEL_IN:
        return arg->stride ? PXI_LAUNCH_IN : PXI_LAUNCH_WHOLE;
    case PX_KERNEL_OUT:
        return is_marked ? PXI_LAUNCH_OUT : PXI_LAUNCH_INOUT;
    default:
        return PXI_LAUNCH_INOUT;
    }
}

static px_err take_arg (launch_run *run, uint32_t index, const px_kernel_arg *given, char *why)
{
    pxi_launch_arg *arg = &run->launch.args[index];
    uint64_t each = given->element_size;
    if (given->kind < PX_KERNEL_SCALAR || given->kind > PX_KERNEL_INOUT || each > UINT32_MAX)
        return pxi_fail (PX_EINVAL, why, "argument %u has an unknown kind or element type",
                         index + 1);
    bool is_real = given->element == PX_ELEMENT_REAL;
    *arg = (pxi_launch_arg){.kind = (uint8_t)kind_of (given),
                            .number = is_real && each == sizeof (float)    ? PX_NUMBER_FLOAT
                                      : is_real && each == sizeof (double) ? PX_NUMBER_DOUBLE
                                                                           : PX_NUMBER_BYTES,
                            .per_group = given->per_group != 0,
                            .element_size = (uint32_t)each,
                            .size = times (given->count, each),
                            .stride = times (given->stride, each),
                            .first = times (given->first, each),
                            .halo = times (given->halo, times (given->stride, each))};
    run->outputs[index] = pxi_launch_is_written (arg) ? given->out : NULL;
    if (arg->kind != PXI_LAUNCH_LOCAL && arg->kind != PXI_LAUNCH_OUT)
        run->data[index] = pxi_launch_is_written (arg) ? given->out : given->in;
    if (arg->size && arg->kind != PXI_LAUNCH_LOCAL && !run->data[index] && !run->outputs[index])
        return pxi_fail (PX_EINVAL, why, "argument %u is a null pointer", index + 1);
    return PX_OK;
}

/* In a launch that is not split, the kernel may use all of each buffer. */
static void make_whole (launch_run *run)
{
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        pxi_launch_arg *arg = &run->launch.args[i];
        arg->stride = arg->first = arg->halo = 0;
        if (arg->kind == PXI_LAUNCH_OUT) {
            arg->kind = PXI_LAUNCH_INOUT;
            run->data[i] = run->outputs[i];
        }
    }
}

/* Return an output other than the argument itself that shares memory with it; n_args = none. */
static uint32_t find_overlap (const launch_run *run, uint32_t index, const void *memory)
{
    const pxi_launch *launch = &run->launch;
    uintptr_t a = (uintptr_t)memory, a_size = launch->args[index].size;
    for (uint32_t i = 0; i < launch->n_args && memory && a_size; i++) {
        uintptr_t b = (uintptr_t)run->outputs[i], b_size = launch->args[i].size;
        if (i != index && b && b_size && a < b + b_size && b < a + a_size)
            return i;
    }
    return launch->n_args;
}

static px_err take_args (launch_run *run, const px_kernel_arg *args, uint32_t n_args, char *why)
{
    if (n_args > PX_KERNEL_ARGS_MAX || (n_args && !args))
        return pxi_fail (PX_EINVAL, why, "a launch takes an array of at most %d arguments, not %u",
                         PX_KERNEL_ARGS_MAX, n_args);
    run->launch.n_args = n_args;
    for (uint32_t i = 0; i < n_args; i++)
        PX_TRY (take_arg (run, i, &args[i], why));
    if (!pxi_launch_is_valid (&run->launch, why))
        return PX_EINVAL;
    bool has_output = false;
    for (uint32_t i = 0; i < n_args; i++) {
        has_output |= pxi_launch_is_written (&run->launch.args[i]);
        uint32_t other = find_overlap (run, i, run->outputs[i]);
        if (other < n_args)
            return pxi_fail (
                PX_EINVAL, why,
                "arguments %u and %u are both written, and share memory: give each its own buffer",
                i + 1, other + 1);
    }
    if (!has_output)
        return pxi_fail (PX_EINVAL, why,
                         "no argument is an output: pass the buffers that the kernel writes with "
                         "PX_ROWS_OUT (), PX_ROWS_INOUT (), PX_GROUPS_OUT () or PX_WHOLE_INOUT ()");
    if (!is_splittable (&run->launch))
        make_whole (run);
    return PX_OK;
}

static px_err copy_changing (launch_run *run)
{
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->launch.args[i];
        bool changes = arg->kind == PXI_LAUNCH_INOUT
                           ? arg->halo || run->range.def->run
                           : find_overlap (run, i, run->data[i]) < run->launch.n_args;
        if (!changes || !arg->size)
            continue;
        run->copies[i] = malloc (arg->size);
        if (!run->copies[i])
            return PX_ENOMEM;
        run->data[i] = memcpy (run->copies[i], run->data[i], arg->size);
    }
    return PX_OK;
}

/* ---- sizes of chunks ------------------------------------------------------------------------- */

/* Return whether any chunk with this number of rows of work groups fits the limits of inputs and results. */
static bool fits (const launch_run *run, uint64_t n_groups)
{
    const pxi_launch *launch = &run->launch;
    const pxi_executor_config *config = &run->task->fiber->pool->config;
    uint64_t input = sizeof *launch, result = ALIGNMENT;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        uint64_t n = arg->per_group ? n_groups : n_groups * launch->local[launch->split];
        uint64_t own = arg->stride ? pxi_min (times (n, arg->stride), arg->size) : arg->size;
        if (run->data[i] && arg->kind != PXI_LAUNCH_WHOLE)
            input += pxi_min (own + 2 * arg->halo, arg->size) + ALIGNMENT;
        result += pxi_launch_is_written (arg) ? own + ALIGNMENT : 0;
    }
    return input <= config->input_size_max && result <= config->result_size_max;
}

static uint64_t most_groups (const launch_run *run, uint64_t n_groups)
{
    uint64_t least = 0, most = n_groups;
    while (least < most) {
        uint64_t middle = most - (most - least) / 2;
        if (fits (run, middle))
            least = middle;
        else
            most = middle - 1;
    }
    return least;
}

/* Return the rows of work groups from which on the halos of a chunk are a small part of its bytes. */
static uint64_t least_groups (const pxi_launch *launch)
{
    uint64_t least = 1;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        uint64_t each = arg->per_group ? 1 : launch->local[launch->split];
        uint64_t rows = arg->stride ? 2 * HALO_PART * (arg->halo / arg->stride) : 0;
        least = pxi_max (least, (rows + each - 1) / each);
    }
    return least;
}

static px_err plan_chunks (launch_run *run, char *why)
{
    const pxi_launch *launch = &run->launch;
    uint64_t local = launch->local[launch->split], n_groups = launch->global[launch->split] / local;
    uint64_t each = local * run->row_items, most = most_groups (run, n_groups);
    if (!most && (!run->range.def->run || run->task->fiber->pool->elsewhere))
        return pxi_fail (
            PX_ETOOBIG, why,
            "the data of %s exceeds the size limit of a message. For inputs, " PXI_INPUT_RAISED
            "; for outputs, " PXI_RESULT_RAISED,
            is_splittable (launch) ? "one row of work groups" : "a launch with PX_WHOLE_INOUT ()");
    uint64_t least =
        is_splittable (launch) ? pxi_min (least_groups (launch), pxi_max (most, 1)) : n_groups;
    run->most_items = most * each;
    pxi_range_init (&run->range, 0, n_groups * each, least * each);
    run->range.cut.plan.trial_unit = 1;
    return PX_OK;
}

/* ---- the branch ------------------------------------------------------------------------------ */

/* Return whether the launch has a branch number of 0 that nobody chose for it, with which it could only fail. */
static bool must_leave (const launch_run *run)
{
    const pxi_open_branch *branch = run->range.branch;
    return !run->range.def->run && branch->number <= 0 && !branch->fixed &&
           !run->task->fiber->pool->config.devices;
}

static px_err open_branch (launch_run *run, const char *point, int32_t number)
{
    pxi_launch_layout layout;
    pxi_launch_lay_out (&run->launch, 0, 0, &layout);
    char *shared = calloc (1, layout.shared_size + 1);
    if (!shared)
        return PX_ENOMEM;
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->launch.args[i];
        if (arg->kind == PXI_LAUNCH_WHOLE && arg->size)
            memcpy (shared + layout.in_at[i], run->data[i], arg->size);
    }
    px_err err = pxi_range_open (&run->range, run->task, point, number, shared, layout.shared_size);
    free (shared);
    if (err == PX_OK && must_leave (run))
        run->range.branch->number = 1;
    return err;
}

/* Return the length of the whole lines of a build log that fit into a message, after the words that introduce them. */
static int fitting_length (const char *log)
{
    const size_t room = PXI_TEXT_MAX - PX_TASK_NAME_SIZE - 40;
    const char *end = strlen (log) > room ? memrchr (log, '\n', room) : NULL;
    return (int)(end ? (size_t)(end - log) : strlen (log));
}

static px_err fail_without_device (const launch_run *run)
{
    const pxi_range *range = &run->range;
    if (range->refusal[0])
        px_task_fail_at (run->task, "", 0, "no OpenCL device can run kernel '%s': %.*s",
                         range->def->name, fitting_length (range->refusal), range->refusal);
    else if (range->n_cut || atomic_load (&run->task->fiber->pool->had_device))
        px_task_fail_at (run->task, "", 0,
                         "kernel '%s' has no C implementation, and no OpenCL device is available "
                         "any more: the devices that were in use, or their hosts, have failed or "
                         "left (peer-top lists those that remain)",
                         range->def->name);
    else
        px_task_fail_at (run->task, "", 0,
                         "kernel '%s' has no C implementation, and no OpenCL device is available: "
                         "enable this host's devices with --px-devices all or --devices all, or "
                         "start peerd on a host with a device (peer-top lists them)",
                         range->def->name);
    return PX_ENOBODY;
}

static px_err run_launch (launch_run *run, const char *point, int32_t number, char *why)
{
    static const pxi_range_ops ops = {run_here, make_input, most_items, take_result, is_same, name};
    pxi_range *range = &run->range;
    run->row_items = pxi_launch_row_items (&run->launch);
    if (!run->row_items || !run->launch.global[run->launch.split])
        return PX_OK;
    range->ops = &ops;
    PX_TRY (plan_chunks (run, why));
    PX_TRY (copy_changing (run));
    PX_TRY (open_branch (run, point, number));
    px_err err = pxi_branch_run_range (range->branch, range);
    if (range->lacks_device)
        return fail_without_device (run);
    if (err == PX_OK && !range->def->run)
        atomic_store (&run->task->fiber->pool->had_device, true);
    return err;
}

static px_err check_call (const px_range_def *kernel, const px_ndrange *range, char *why)
{
    if (!pxi_range_def_is_valid (kernel, NULL) || !pxi_range_def_is_kernel (kernel))
        return pxi_fail (PX_EINVAL, why, "it was not registered with PX_KERNEL ()");
    if (!range || !PXI_HAS (range, tolerance) || !(range->tolerance >= 0))
        return pxi_fail (PX_EINVAL, why,
                         "the range was not made with PX_NDRANGE_1D (), _2D () or _3D (), or has "
                         "a negative tolerance");
    return PX_OK;
}

px_err px_kernel_launch (px_task *task, const char *point, const px_range_def *kernel,
                         const px_ndrange *range, const px_kernel_arg *args, uint32_t n_args)
{
    char why[PX_WHY_SIZE] = "";
    if (!task || !point || !kernel)
        return PX_EINVAL;
    pxi_cycle_maybe_look (task);
    launch_run *run = calloc (1, sizeof *run);
    if (!run)
        return PX_ENOMEM;
    run->task = task;
    run->range.def = kernel;
    px_err err = check_call (kernel, range, why);
    if (err == PX_OK) {
        run->tolerance = range->tolerance;
        take_range (&run->launch, range, kernel->run != NULL);
        err = take_args (run, args, n_args, why);
    }
    if (err == PX_OK)
        err = run_launch (run, point, range->number, why);
    if (why[0])
        px_task_fail_at (task, "", 0, "kernel '%s': %s", kernel->name ? kernel->name : "", why);
    pxi_cut_fini (&run->range.cut);
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        free (run->copies[i]);
    free (run);
    return err;
}
