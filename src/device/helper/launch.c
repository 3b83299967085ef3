/* A staged chunk of a launch (device/launch.h) on the device. The kernel indexes whole buffers, so the device gets
 * buffers of the whole size, of which device/stage.c fills only the chunk's windows. They stay for the next chunks.
 *
 * The kernel gets the kept buffer of a whole input only if it cannot write it. Otherwise it gets a copy. */
#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/error.h"
#include "device/helper/chunk.h"

enum { LARGE_BYTES = 4 << 20 };

static void release (pxi_helper *helper, pxi_helper_part *buffer)
{
    if (buffer->mem)
        helper->cl->ReleaseMemObject (buffer->mem);
    *buffer = (pxi_helper_part){0};
}

void pxi_helper_release_launch (pxi_helper *helper)
{
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        release (helper, &helper->launch_buffers[i]);
    helper->has_launch_buffers = false;
}

/* On a CPU, page faults take most of the time of the first copy. */
px_err pxi_helper_allocate (pxi_helper_chunk *run, uint64_t size, cl_mem *mem)
{
    pxi_helper *helper = run->helper;
    const pxi_opencl *cl = helper->cl;
    cl_int code;
    *mem = pxi_helper_create (helper, size, &code);
    if (!*mem || helper->info.class != PXI_DEVICE_CPU || size < LARGE_BYTES)
        return pxi_helper_judge_allocation (helper, code, size, run->why);
    void *data = cl->EnqueueMapBuffer (helper->queues[0], *mem, CL_TRUE, CL_MAP_READ, 0, size, 0,
                                       NULL, NULL, NULL);
    if (data) {
        pxi_want_huge_pages (data, size);
        cl->EnqueueUnmapMemObject (helper->queues[0], *mem, data, 0, NULL, NULL);
    }
    return PX_OK;
}

/* Buffers have their exact size, so that a driver which checks accesses finds the same faults as without peerexec. */
static px_err make_buffers (pxi_helper_chunk *run)
{
    pxi_helper *helper = run->helper;
    uint64_t sizes[PX_KERNEL_ARGS_MAX] = {0};
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++) {
        if (i < run->launch.n_args && run->launch.args[i].kind >= PXI_LAUNCH_WHOLE && !run->mems[i])
            sizes[i] = pxi_launch_size (&run->launch, i);
        if (helper->launch_buffers[i].capacity != sizes[i])
            release (helper, &helper->launch_buffers[i]);
    }
    helper->has_launch_buffers = true;
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++) {
        pxi_helper_part *buffer = &helper->launch_buffers[i];
        if (buffer->capacity != sizes[i])
            PX_TRY (pxi_helper_allocate (run, sizes[i], &buffer->mem));
        buffer->capacity = sizes[i];
        run->mems[i] = sizes[i] ? buffer->mem : run->mems[i];
    }
    return PX_OK;
}

px_err pxi_helper_write (void *context, uint32_t arg, pxi_span span, const void *bytes,
                         uint64_t pitch)
{
    pxi_helper_chunk *run = context;
    const pxi_helper *helper = run->helper;
    const size_t at[3] = {span.at}, zero[3] = {0};
    const size_t region[3] = {span.size, pxi_launch_planes (&run->launch, arg), 1};
    const cl_int code =
        region[1] == 1
            ? helper->cl->EnqueueWriteBuffer (helper->queues[0], run->mems[arg], CL_TRUE, span.at,
                                              span.size, bytes, 0, NULL, NULL)
            : helper->cl->EnqueueWriteBufferRect (helper->queues[0], run->mems[arg], CL_TRUE, at,
                                                  zero, region, run->launch.args[arg].size, 0,
                                                  pitch, 0, bytes, 0, NULL, NULL);
    return pxi_helper_check (run, code, "cannot copy a buffer to the device");
}

px_err pxi_helper_read (void *context, uint32_t arg, pxi_span span, void *bytes, uint64_t pitch)
{
    pxi_helper_chunk *run = context;
    const pxi_helper *helper = run->helper;
    const size_t at[3] = {span.at}, zero[3] = {0};
    const size_t region[3] = {span.size, pxi_launch_planes (&run->launch, arg), 1};
    const cl_int code =
        region[1] == 1
            ? helper->cl->EnqueueReadBuffer (helper->queues[0], run->mems[arg], CL_TRUE, span.at,
                                             span.size, bytes, 0, NULL, NULL)
            : helper->cl->EnqueueReadBufferRect (helper->queues[0], run->mems[arg], CL_TRUE, at,
                                                 zero, region, run->launch.args[arg].size, 0, pitch,
                                                 0, bytes, 0, NULL, NULL);
    return pxi_helper_check (run, code, "cannot copy a buffer from the device");
}

static px_err copy_within (void *context, uint32_t arg, pxi_span span, uint64_t to)
{
    pxi_helper_chunk *run = context;
    const cl_int code =
        run->helper->cl->EnqueueCopyBuffer (run->helper->queues[0], run->mems[arg], run->mems[arg],
                                            span.at, to, span.size, 0, NULL, NULL);
    return pxi_helper_check (run, code, "cannot fill a buffer");
}

px_err pxi_helper_stage (pxi_helper_chunk *run, pxi_stage *stage)
{
    static const pxi_stage_ops ops = {pxi_helper_write, pxi_helper_read, pxi_helper_run_rows,
                                      pxi_clock_ns, copy_within};
    *stage = (pxi_stage){.launch = &run->launch,
                         .layout = &run->layout,
                         .input = run->input,
                         .wholes = run->wholes,
                         .read_only = run->read_only,
                         .history = &run->program->checked,
                         .passed = &run->program->passed,
                         .kernel = run->request->job,
                         .is_noisy = &run->is_noisy,
                         .job = run->request->job,
                         .verifies = run->request->verifies,
                         .ops = &ops,
                         .context = run};
    PX_TRY (make_buffers (run));
    return pxi_helper_bind (run);
}

void pxi_helper_settle_checks (const pxi_helper_chunk *run, pxi_device_message *answer)
{
    pxi_helper_program *program = run->program;
    if (program->passed.has_news)
        pxi_cache_store_checks (run->helper->config->cache, program);
    program->passed.has_news = false;
    if (program->warned_job == run->request->job || !(run->skipped[0] || run->is_noisy))
        return;
    program->warned_job = run->request->job;
    if (run->skipped[0])
        pxi_helper_refuse (answer, PX_OK, "the check of its declarations was skipped: %s",
                           run->skipped);
    else
        pxi_helper_refuse (answer, PX_OK,
                           "some results vary from run to run, as with atomic operations, so the "
                           "check of its declarations skips them");
}

static px_err find_whole (pxi_helper_chunk *run, uint32_t index)
{
    const uint64_t id = run->request->args[2 + index].kept;
    if (pxi_launch_is_in_input (&run->launch, index)) {
        run->wholes[index] = run->input + run->layout.in_at[index];
        run->read_only &= ~(UINT32_C (1) << index);
        return PX_OK;
    }
    const pxi_helper_buffer *kept = id ? pxi_helper_buffer_find (run->helper, id) : NULL;
    if (!kept)
        return pxi_fail (PX_ETOOBIG, run->why,
                         "argument %u could not be stored in the device's memory", index + 1);
    run->wholes[index] = kept->memory.data;
    run->mems[index] = run->read_only >> index & 1 ? kept->mem : NULL;
    return PX_OK;
}

static px_err run_chunk (pxi_helper_chunk *run, char *memory, pxi_device_message *answer)
{
    const pxi_device_message *request = run->request;
    const pxi_device_arg *input = &request->args[0], *result = &request->args[1];
    run->input = memory + input->offset;
    if (request->n_args < 2 || input->kind != PXI_DEVICE_ARG_IN ||
        result->kind != PXI_DEVICE_ARG_OUT ||
        !pxi_launch_parse (run->input, input->size, &run->launch, &run->layout, NULL) ||
        run->launch.extension.is_resident || request->n_args != 2 + run->launch.n_args ||
        result->size != run->layout.result_size)
        return pxi_fail (PX_EMALFORMED, run->why,
                         "the request to run the kernel is malformed: please report this as a bug");
    PX_TRY (pxi_helper_admit (run));
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        if (run->launch.args[i].kind == PXI_LAUNCH_WHOLE && run->launch.args[i].size)
            PX_TRY (find_whole (run, i));
    }
    pxi_stage stage;
    PX_TRY (pxi_helper_stage (run, &stage));
    PX_TRY (pxi_stage_compute (&stage, memory + result->offset, run->why));
    answer->first = run->compiled;
    const uint64_t computed_ns = pxi_clock_ns ();
    PX_TRY (pxi_stage_check (&stage, run->why));
    answer->check_ns = pxi_clock_ns () - computed_ns;
    return PX_OK;
}

void pxi_helper_launch (pxi_helper *helper, pxi_helper_program *program,
                        const pxi_device_message *request, pxi_device_message *answer)
{
    char why[PX_WHY_SIZE];
    pxi_helper_chunk run = {
        .helper = helper, .program = program, .request = request, .prints = true, .why = why};
    uint64_t began_ns = pxi_clock_ns ();
    px_err err = run_chunk (&run, helper->slots[request->slot].memory.data, answer);
    if (err != PX_OK)
        pxi_helper_refuse (answer, err, "%s", why);
    else
        pxi_helper_settle_checks (&run, answer);
    helper->ended_ns = pxi_clock_ns ();
    answer->total_ns = helper->ended_ns - began_ns;
}
