/* The entry points of peerexec/kernel.h and peerexec/buffer.h whose task may be NULL (api/launcher.h). */
#include <peerexec/typed.h>

#include "api/launcher.h"
#include "exec/resident/buffers.h"

static px_err launch (px_task *task, void *request)
{
    return pxi_kernel_launch (task, request, false);
}

px_err px_kernel_launch (px_task *task, const char *point, const px_range_def *kernel,
                         const px_ndrange *range, const px_kernel_arg *args, uint32_t n_args)
{
    return pxi_launcher_call (task, "px_kernel_launch ()", launch,
                              &(pxi_kernel_request){point, kernel, range, args, n_args});
}

px_err px_kernel_enqueue (px_task *task, const char *point, const px_range_def *kernel,
                          const px_ndrange *range, const px_kernel_arg *args, uint32_t n_args)
{
    pxi_kernel_request request = {point, kernel, range, args, n_args};
    const px_err err = pxi_launcher_enqueue (task, &request);
    if (err != PX_EEND)
        return err;
    PX_TRY (px_kernel_wait (task));
    return pxi_launcher_call (task, "px_kernel_enqueue ()", launch, &request);
}

static px_err wait_for_queued (px_task *task, void *unused)
{
    return pxi_buffers_wait (task);
}

px_err px_kernel_wait (px_task *task)
{
    return pxi_launcher_call (task, "px_kernel_wait ()", wait_for_queued, NULL);
}

/* ---- variants -------------------------------------------------------------------------------- */

typedef struct varying {
    const px_range_def *kernel, **variant;
    pxi_source source;
} varying;

static px_err vary (px_task *task, void *context)
{
    const varying *call = context;
    char why[PX_WHY_SIZE] = "the kernel or the pointer for its variant is NULL";
    const px_err err = call->kernel && call->variant
                           ? pxi_kernel_vary (call->kernel, call->source, call->variant, why)
                           : PX_EINVAL;
    if (err != PX_OK)
        px_task_fail_at (task, "", 0, "kernel '%s': %s", call->kernel ? call->kernel->name : "",
                         why);
    return err;
}

px_err px_kernel_from_source (px_task *task, const px_range_def *kernel, const char *source,
                              const char *name, const char *options, const px_range_def **variant)
{
    varying call = {kernel, variant, {.kernel = name, .options = options, .text = source}};
    return pxi_launcher_call (task, "px_kernel_from_source ()", vary, &call);
}

px_err px_kernel_from_file (px_task *task, const px_range_def *kernel, const char *path,
                            const char *name, const char *options, const px_range_def **variant)
{
    varying call = {kernel, variant, {.kernel = name, .options = options, .file = path}};
    return pxi_launcher_call (task, "px_kernel_from_file ()", vary, &call);
}

/* ---- buffers --------------------------------------------------------------------------------- */

typedef struct buffer_call {
    px_buffer *buffer;
    px_kernel_arg part;
} buffer_call;

static px_err new_buffer (px_task *task, void *context)
{
    const buffer_call *call = context;
    return pxi_buffer_new (task, &call->part, call->buffer);
}

px_err px_buffer_new (px_task *task, px_element element, size_t element_size, uint64_t count,
                      const void *data, px_buffer *buffer)
{
    buffer_call call = {
        buffer, {.element = element, .element_size = element_size, .count = count, .in = data}};
    return pxi_launcher_call (task, "px_buffer_new ()", new_buffer, &call);
}

static px_err read_buffer (px_task *task, void *context)
{
    const buffer_call *call = context;
    return pxi_buffer_read (task, *call->buffer, call->part.first, call->part.count,
                            call->part.out);
}

px_err px_buffer_read (px_task *task, px_buffer buffer, uint64_t first, uint64_t count, void *to)
{
    buffer_call call = {&buffer, {.first = first, .count = count, .out = to}};
    return pxi_launcher_call (task, "px_buffer_read ()", read_buffer, &call);
}

static px_err write_buffer (px_task *task, void *context)
{
    const buffer_call *call = context;
    return pxi_buffer_write (task, *call->buffer, call->part.first, call->part.count,
                             call->part.in);
}

px_err px_buffer_write (px_task *task, px_buffer buffer, uint64_t first, uint64_t count,
                        const void *from)
{
    buffer_call call = {&buffer, {.first = first, .count = count, .in = from}};
    return pxi_launcher_call (task, "px_buffer_write ()", write_buffer, &call);
}

static px_err free_buffer (px_task *task, void *buffer)
{
    pxi_buffer_free (task, *(px_buffer *)buffer);
    return PX_OK;
}

/* The destructor of a static object may call this after the peer has closed. */
void px_buffer_free (px_task *task, px_buffer *buffer)
{
    if (!buffer || !buffer->id)
        return;
    pxi_launcher_call (task, NULL, free_buffer, buffer);
    buffer->id = 0;
}
