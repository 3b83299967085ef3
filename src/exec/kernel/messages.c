/* Messages of a launch for the user: the text of its kernel, warnings, and why no device can run it. */
#include <stdio.h>
#include <string.h>

#include "exec/data.h"
#include "exec/kernel/kernel.h"
#include "exec/notes.h"
#include "exec/run.h"

void pxi_kernel_print (const pxi_kernel_call *call, const void *text, size_t size)
{
    if (size && !call->is_quiet)
        fwrite (text, 1, size, stdout);
}

static void add_note (px_task *task, const px_failure *note)
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    pxi_run_note (task->fiber->run, note);
    task->fiber->run->has_device_fault |= pxi_is_fault (note->code);
    pthread_mutex_unlock (&pool->lock);
}

void pxi_kernel_note (px_task *task, const px_range_def *def, const char *peer, px_err code,
                      const char *text)
{
    add_note (task, &(px_failure){.code = code,
                                  .attempt = 1,
                                  .task = def->name,
                                  .peer = peer ? peer : task->fiber->pool->config.peer_name,
                                  .message = text});
}

void pxi_kernel_warn (px_task *task, const px_range_def *def, const char *text)
{
    add_note (task, &(px_failure){.code = PX_ESTATE,
                                  .task = def->name,
                                  .peer = task->fiber->pool->config.peer_name,
                                  .message = text});
}

void pxi_kernel_ran_on (const pxi_kernel_call *call, pxi_who who)
{
    if (call->source && who.device && who.peer != call->task->fiber->pool->config.peer_id &&
        pxi_kernel_source (call).flags & PXI_SOURCE_IS_COMPUTED)
        pxi_kernel_warn (
            call->task, call->def,
            PXI_NOTE_WARNS
            "the kernel includes a header with -include, #include_next, #import or macros, so that "
            "header is not sent, and each host reads its own copy: name the file in a plain "
            "#include");
}

/* Return the length of the whole lines of a build log that fit into a message, after the words that introduce them. */
static int fitting_length (const char *log)
{
    const size_t room = PXI_TEXT_MAX - PX_TASK_NAME_SIZE - 40;
    const char *end = strlen (log) > room ? memrchr (log, '\n', room) : NULL;
    return (int)(end ? (size_t)(end - log) : strlen (log));
}

static void fail_with_cause (const pxi_kernel_call *call)
{
    pxi_bytes *cause = pxi_data_ask_devices (call->task, PXI_ASK_DEVICE_LACK);
    px_task_fail_at (call->task, "", 0,
                     "kernel '%s' has no C implementation, and no OpenCL device is available: %s",
                     call->def->name,
                     cause ? (const char *)pxi_bytes_data (cause) : "peer-top says why");
    pxi_bytes_release (cause);
}

px_err pxi_kernel_lacks_device (const pxi_kernel_call *call, const char *refusal, bool had_device)
{
    if (refusal[0]) /* which may be that of a missing header */
        pxi_kernel_ran_on (call, (pxi_who){.device = 1});
    if (refusal[0])
        px_task_fail_at (call->task, "", 0, "no OpenCL device can run kernel '%s': %.*s",
                         call->def->name, fitting_length (refusal), refusal);
    else if (had_device || atomic_load (&call->task->fiber->pool->had_device))
        px_task_fail_at (call->task, "", 0,
                         "kernel '%s' has no C implementation, and no OpenCL device is available "
                         "any more: the devices that were in use, or their hosts, have failed or "
                         "left (peer-top lists those that remain)",
                         call->def->name);
    else
        fail_with_cause (call);
    return PX_ENOBODY;
}
