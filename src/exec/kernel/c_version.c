/* The C version of a kernel. It runs in place in the slots of the launching pool. Elsewhere it is staged as a kernel is
 * (device/stage.h), in buffers of the whole size, whose untouched pages cost nothing. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "device/elements.h"
#include "device/range.h"
#include "device/stage.h"
#include "exec/data.h"
#include "exec/kernel/kernel.h"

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
        c->sizes[i] = pxi_launch_size (launch, pxi_launch_memory_of (launch, i));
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

static px_err c_write (void *context, uint32_t arg, pxi_span span, const void *bytes,
                       uint64_t pitch)
{
    const c_chunk *c = context;
    pxi_planes_copy ((char *)c->args[arg] + span.at, c->launch->args[arg].size, bytes, pitch,
                     span.size, pxi_launch_planes (c->launch, arg));
    return PX_OK;
}

static px_err c_read (void *context, uint32_t arg, pxi_span span, void *bytes, uint64_t pitch)
{
    const c_chunk *c = context;
    pxi_planes_copy (bytes, pitch, (char *)c->args[arg] + span.at, c->launch->args[arg].size,
                     span.size, pxi_launch_planes (c->launch, arg));
    return PX_OK;
}

static px_err c_run (void *context, uint64_t begin, uint64_t end, bool is_sample)
{
    c_chunk *c = context;
    uint64_t offset = c->launch->offset[c->launch->split];
    for (uint32_t i = 0; i < c->launch->n_args; i++)
        c->args[i] = c->args[pxi_launch_memory_of (c->launch, i)];
    c->chunk = (px_chunk){offset + begin, offset + end, end - begin, c->args, c->sizes};
    c->err = c->function (c->task, &c->chunk);
    return c->err;
}

/* Compute a chunk from its input. `why` stays empty if the function itself fails. */
static px_err c_stage (px_task *task, const px_range_def *def, const pxi_stage *given, void *result,
                       char *why)
{
    static const pxi_stage_ops ops = {c_write, c_read, c_run, pxi_clock_ns, NULL};
    pxi_stage stage = *given;
    c_chunk c;
    px_err err = PX_OK;
    c_init (&c, task, def, stage.launch);
    stage.ops = &ops;
    stage.context = &c;
    why[0] = '\0';
    for (uint32_t i = 0; i < stage.launch->n_args && err == PX_OK; i++) {
        if (stage.launch->args[i].kind == PXI_LAUNCH_SCALAR)
            c.args[i] = (char *)(uintptr_t)stage.input + stage.layout->in_at[i];
        else if (!stage.launch->extension.aliases[i])
            err = c_map (&c, i);
    }
    err = err == PX_OK ? pxi_stage_compute (&stage, result, why) : err;
    err = err == PX_OK ? pxi_stage_check (&stage, why) : err;
    c_fini (&c);
    return err;
}

/* ---- chunks of other peers ------------------------------------------------------------------- */

static px_err refuse_chunk (px_task *task, const px_range_def *kernel, size_t size)
{
    return px_task_fail_at (task, "", 0,
                            "received a malformed chunk (%zu bytes) for kernel '%s': run it only "
                            "with px_kernel_launch (), from the same build on all hosts",
                            size, kernel->name);
}

/* Find the whole inputs of a chunk. Those that it names are held until the task returns. */
static px_err find_wholes (px_task *task, const px_range_def *kernel, const pxi_stage *stage,
                           const void **wholes)
{
    const pxi_launch *launch = stage->launch;
    size_t n_names, next = 1;
    const px_data *names = px_task_data_given (task, &n_names);
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (launch->args[i].kind != PXI_LAUNCH_WHOLE || !launch->args[i].size)
            continue;
        if (!(launch->extension.named >> i & 1)) {
            wholes[i] = (const char *)stage->input + stage->layout->in_at[i];
            continue;
        }
        if (next >= n_names || names[next].size != launch->args[i].size)
            return refuse_chunk (task, kernel, stage->layout->input_size);
        pxi_bytes *bytes = pxi_bytes_new (names[next].size);
        if (!pxi_data_lend (task, bytes))
            return PX_ENOMEM;
        wholes[i] = pxi_bytes_data (bytes);
        PX_TRY (px_data_copy (task, &names[next++], 1, pxi_bytes_data (bytes)));
    }
    return PX_OK;
}

px_err px_kernel_run (px_task *task, const px_range_def *kernel, const void *input,
                      size_t input_size)
{
    char why[PX_WHY_SIZE];
    const void *wholes[PX_KERNEL_ARGS_MAX] = {0};
    pxi_launch launch;
    pxi_launch_layout layout;
    void *result;
    px_err err;
    if (px_call_is_root (task, input, input_size, &err))
        return err;
    if (!kernel->run)
        return px_task_fail_at (
            task, "", 0,
            "kernel '%s' has no C implementation, so it can run only on an OpenCL device",
            kernel->name);
    if (!pxi_launch_parse (input, input_size, &launch, &layout, NULL) ||
        launch.extension.is_resident)
        return refuse_chunk (task, kernel, input_size);
    const pxi_stage stage = {.launch = &launch,
                             .layout = &layout,
                             .input = input,
                             .wholes = wholes,
                             .history = &task->fiber->pool->checked,
                             .kernel = (uintptr_t)kernel};
    PX_TRY (find_wholes (task, kernel, &stage, wholes));
    PX_TRY (px_task_result (task, layout.result_size, &result));
    err = c_stage (task, kernel, &stage, result, why);
    if (err != PX_OK && why[0])
        px_task_fail_at (task, "", 0, "in the C implementation of kernel '%s': %s", kernel->name,
                         why);
    return err;
}

/* ---- in place -------------------------------------------------------------------------------- */

/* A device that was found wrong may have changed its rows of a buffer before. */
static void restore_rows (const pxi_kernel_call *call, uint32_t index, pxi_span own)
{
    for (uint64_t plane = 0; plane < pxi_launch_planes (&call->launch, index) && own.size;
         plane++) {
        const uint64_t at = plane * call->launch.args[index].size + own.at;
        char *now = (char *)call->outputs[index] + at;
        const char *before = (const char *)call->data[index] + at;
        if (memcmp (now, before, own.size) != 0)
            memcpy (now, before, own.size);
    }
}

px_err pxi_kernel_run_in_place (px_task *task, const pxi_kernel_call *call, uint64_t begin,
                                uint64_t end)
{
    pxi_launch_layout layout;
    c_chunk c;
    px_err err = PX_OK;
    pxi_launch_lay_out (&call->launch, begin, end, &layout);
    c_init (&c, task, call->def, &call->launch);
    for (uint32_t i = 0; i < call->launch.n_args && err == PX_OK; i++) {
        c.args[i] = call->outputs[i] ? call->outputs[i] : (void *)(uintptr_t)call->data[i];
        if (call->launch.args[i].kind == PXI_LAUNCH_LOCAL)
            err = c_map (&c, i);
        if (call->launch.args[i].kind == PXI_LAUNCH_INOUT && call->outputs[i])
            restore_rows (call, i, layout.own[i]);
    }
    if (err == PX_OK)
        err = c_run (&c, begin, end, false);
    c_fini (&c);
    return err;
}

/* ---- comparing a device with C --------------------------------------------------------------- */

/* Return the element at the byte `at` of a buffer: that of a result, or the caller's if the chunk has not written
 * it. */
static const char *element_of (const pxi_kernel_call *call, const pxi_kernel_result *result,
                               uint32_t index, uint64_t at)
{
    pxi_launch_marks marks;
    const pxi_launch_arg *arg = &call->launch.args[index];
    const pxi_span own = result->layout.own[index];
    const char *element = result->bytes + result->layout.out_at[index] + at / arg->size * own.size +
                          (at % arg->size - own.at);
    memcpy (&marks, result->bytes, sizeof marks);
    return arg->kind == PXI_LAUNCH_OUT && pxi_launch_is_mark (arg, element, marks.mark)
               ? (const char *)call->outputs[index] + at
               : element;
}

/* Return the first element of an output that differs by more than the tolerance; UINT64_MAX = none. */
static uint64_t find_difference (const pxi_kernel_call *call, const pxi_kernel_result *device,
                                 const pxi_kernel_result *c, uint32_t index)
{
    const pxi_launch_arg *arg = &call->launch.args[index];
    const pxi_span own = c->layout.own[index];
    const px_arg rule = {.element_size = arg->element_size,
                         .number = (px_number)arg->number,
                         .absolute = arg->number == PX_NUMBER_FLOAT ? 1e-30 : 1e-300,
                         .relative = call->tolerance};
    double scale = 0;
    uint32_t kinds = UINT32_MAX; /* not looked up yet */
    for (uint64_t done = 0; done < own.size * pxi_launch_planes (&call->launch, index);
         done += arg->element_size) {
        const uint64_t at = done / own.size * arg->size + own.at + done % own.size;
        const char *a = element_of (call, device, index, at), *b = element_of (call, c, index, at);
        if (pxi_range_compare (&rule, a, b, arg->element_size) == UINT64_MAX)
            continue;
        if (kinds == UINT32_MAX) {
            const pxi_source source = pxi_kernel_source (call);
            kinds = pxi_elements_of (&source, index);
            scale = pxi_elements_scale (kinds, c->bytes + c->layout.out_at[index], own.size);
        }
        if (!(call->compounds >> index & 1) ||
            !pxi_elements_are_close (kinds, a, b, arg->element_size, call->tolerance, scale))
            return at / arg->element_size;
    }
    return UINT64_MAX;
}

static bool are_same (const pxi_kernel_call *call, const pxi_kernel_result *device,
                      const pxi_kernel_result *c, uint32_t number, char *why)
{
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        const uint64_t element = pxi_launch_is_written (&call->launch.args[i])
                                     ? find_difference (call, device, c, i)
                                     : UINT64_MAX;
        if (element == UINT64_MAX)
            continue;
        snprintf (
            why, PX_WHY_SIZE,
            "device %u and the C implementation disagree on output argument %u of kernel '%s', at "
            "element %" PRIu64
            ": correct the code, or allow for rounding with the range's tolerance",
            number, i + 1, call->def->name, element);
        return false;
    }
    return true;
}

bool pxi_kernel_agrees (const pxi_kernel_call *call, uint64_t row, const pxi_kernel_result *device,
                        uint32_t number, char *why)
{
    pxi_launch part = call->launch;
    pxi_kernel_result c;
    part.begin = row;
    part.end = row + part.local[part.split];
    pxi_launch_lay_out (&part, part.begin, part.end, &c.layout);
    char *input = malloc (c.layout.input_size), *bytes = malloc (c.layout.result_size);
    const pxi_stage stage = {
        .launch = &part, .layout = &c.layout, .input = input, .wholes = call->data};
    c.bytes = bytes;
    if (input)
        pxi_launch_put_input (&part, part.begin, part.end, call->data, input);
    const bool is_same = !input || !bytes ||
                         c_stage (call->task, call->def, &stage, bytes, why) != PX_OK ||
                         are_same (call, device, &c, number, why);
    free (input);
    free (bytes);
    return is_same;
}
