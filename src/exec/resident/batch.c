/* Batches of queued launches, which share one step, and so one round trip.
 *
 * A batch takes no decisions. A launch joins one only if the last launch of its kernel has run on a single device, and
 * no other device has rows of its buffers. The device gets the whole buffers, and counts as the writer of the whole
 * outputs, so the results do not depend on the declarations. At short intervals, a launch of each kernel goes the
 * ordinary way again, where it is checked, timed and placed. */
#include <string.h>

#include "base/assert.h"
#include "base/digest.h"
#include "base/prng.h"
#include "device/prelude.h"
#include "exec/resident/state.h"

enum { C_LIMIT_S = 10 }; /* of a kernel with a C version */
/* Between two ordinary launches of a kernel. */
enum { STEADY_LAUNCHES = 512 };
#define STEADY_NS (50 * PXI_MS)

/* Writing a prelude searches the whole source, so the key of the last range is kept. */
uint64_t pxi_queue_batch_key (const pxi_resident_launch *launch)
{
    pxi_resident_kernel *kernel = launch->kernel;
    const pxi_launch *range = &launch->call->launch;
    const uint64_t sum = pxi_checksum (range, offsetof (pxi_launch, args)) | 1;
    if (sum != kernel->range_sum) {
        const pxi_source source = pxi_kernel_source (launch->call);
        char prelude[PXI_PRELUDE_SIZE];
        pxi_prelude_write (range, &source, prelude);
        kernel->range_sum = sum;
        kernel->range_key = pxi_mix_text (kernel->key, prelude) | 1;
    }
    return kernel->range_key;
}

/* The limit on printed text is meant for one launch. */
void pxi_queue_batch_learn (const pxi_resident_launch *launch, const pxi_sent *step)
{
    pxi_resident *all = launch->all;
    const bool may_batch = launch->call->is_queued && launch->split.n == 1;
    const uint64_t n =
        may_batch && step->run_ns && !pxi_sent_has_text (step) ? STEADY_NS / step->run_ns : 0;
    if (launch->call->is_queued)
        all->queue_device = may_batch ? PXI_BIT (step->device) : 0;
    launch->kernel->steady = (struct pxi_steady){
        step->device, (uint32_t)pxi_min (n, STEADY_LAUNCHES), launch->call->number,
        n ? pxi_queue_batch_key (launch) : 0, step->run_ns};
}

static bool needs_no_other_device (const pxi_buffer *buffer, uint32_t device)
{
    bool needs_none = buffer->storages[device].step || !buffer->size;
    for (const pxi_extent *extent = buffer->extents.all;
         extent < buffer->extents.all + buffer->extents.n; extent++)
        needs_none &= extent->holders & PXI_BIT (device) || extent->writer == PXI_HOST;
    return needs_none;
}

static bool is_steady (const pxi_resident_launch *launch)
{
    const pxi_kernel_call *call = launch->call;
    const struct pxi_steady *steady = &launch->kernel->steady;
    bool is = steady->n_left && steady->number == call->number &&
              steady->key == pxi_queue_batch_key (launch) &&
              !(launch->kernel->refused & PXI_BIT (steady->device));
    for (uint32_t i = 0; i < call->launch.n_args && is; i++)
        is = !call->buffers[i] || needs_no_other_device (call->buffers[i], steady->device);
    return is;
}

static px_err claim_buffers (pxi_queue_batch *batch, const pxi_kernel_call *call)
{
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        pxi_buffer *buffer = call->buffers[i];
        if (!buffer || !buffer->size)
            continue;
        if (!pxi_moves_list_all (buffer, batch->device, &batch->ahead))
            return PX_ENOMEM;
        if (!pxi_launch_is_written (&call->launch.args[i]))
            continue;
        pxi_buffer_drop_exports (buffer);
        if (!pxi_extents_change (&buffer->extents, pxi_region_of (0, buffer->size), PXI_WRITTEN,
                                 batch->device, 0))
            return PX_ENOMEM;
    }
    return PX_OK;
}

px_err pxi_queue_batch_add (pxi_resident *all, pxi_queue_batch *batch, const pxi_kernel_call *call)
{
    PXI_ASSERT (call->is_queued);
    const pxi_resident_launch launch = {
        .all = all, .call = call, .kernel = pxi_resident_kernel_of (all, call)};
    pxi_resident_kernel *kernel = launch.kernel;
    if (!kernel || !is_steady (&launch) ||
        (batch->n_launches && kernel->steady.device != batch->device))
        return PX_EEND;
    batch->device = kernel->steady.device;
    batch->steps = batch->steps ? batch->steps : pxi_bytes_new (PXI_STEP_BYTES_MAX);
    const size_t size =
        batch->steps ? pxi_step_put_queued (&launch, batch->device,
                                            (char *)pxi_bytes_data (batch->steps) + batch->size,
                                            PXI_STEP_BYTES_MAX - batch->size)
                     : 0;
    if (!size)
        return PX_EEND;
    batch->size += size;
    batch->n_launches++;
    batch->limit_s =
        (uint32_t)pxi_max (batch->limit_s, call->launch.limit_s ? call->launch.limit_s : C_LIMIT_S);
    kernel->steady.n_left--;
    kernel->balance.spent_ns += kernel->steady.run_ns;
    return claim_buffers (batch, call);
}

px_err pxi_queue_batch_run (pxi_resident *all, pxi_queue_batch *batch, const pxi_kernel_call *first,
                            px_err err)
{
    const pxi_step_spec spec = {.kind = PXI_STEP_QUEUE, .device = batch->device, .batch = batch};
    pxi_sent *step = NULL;
    err = pxi_moves_run (all, &batch->ahead, err);
    err = err == PX_OK ? pxi_sent_begin (all, &spec, &step) : err;
    err = err == PX_OK ? pxi_sent_wait (all, step, NULL) : err;
    err = err == PX_OK ? pxi_sent_fetch_text (step) : err;
    if (err == PX_OK && step->text_size >= PXI_STEP_BYTES_MAX)
        err = PX_EAGAIN; /* some may be missing */
    if (err == PX_OK) {
        uint64_t n_run;
        memcpy (&n_run, pxi_sent_result (step), sizeof n_run);
        batch->n_launches = (uint32_t)pxi_max (pxi_min (n_run, batch->n_launches), 1);
        pxi_sent_print (step, first);
    }
    all->is_broken |= err != PX_OK && !(step && step->is_refused);
    pxi_sent_release (&step);
    pxi_bytes_release (batch->steps);
    return err;
}
