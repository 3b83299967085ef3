/* Steps on resident buffers (device/step.h), as runs on a device of this peer.
 *
 * The result of the step that opens a storage is a resident result, and the storage is freed with its bytes. So the
 * protocol of resident results decides how long device memory is held: until its owner drops it, or is lost. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "agent/device/runs.h"
#include "agent/state.h"
#include "base/error.h"
#include "device/step.h"

typedef struct storage {
    pxi_list in_device;
    pxi_agent_device *device; /* NULL = it is gone */
    uint64_t key;
} storage;

static void release_storage (void *owner)
{
    storage *held = owner;
    if (held->device) {
        pxi_device_release_storage (held->device->client, held->key);
        held->device->look = true;
        held->device->n_storages--;
    }
    pxi_list_remove (&held->in_device);
    free (held);
}

static pxi_bytes *hold_storage (pxi_agent_device *device, uint64_t key)
{
    storage *held = malloc (sizeof *held);
    pxi_bytes *bytes =
        held ? pxi_bytes_borrow (&held->key, sizeof held->key, release_storage, held) : NULL;
    if (!bytes) {
        pxi_device_release_storage (device->client, key);
        free (held);
        return NULL;
    }
    *held = (storage){.device = device, .key = key};
    pxi_list_add_last (&device->storages, &held->in_device);
    device->n_storages++;
    return bytes;
}

void pxi_device_forget_storages (pxi_agent_device *device)
{
    PXI_LIST_EACH_OF_SAFE (storage, held, in_device, &device->storages) {
        pxi_list_remove (&held->in_device);
        held->device = NULL;
    }
}

static px_err fetch (pxi_agent *agent, pxi_agent_run *run)
{
    px_err err = PX_OK;
    for (uint32_t i = 0; i < run->attempt.n_data && (err == PX_OK || err == PX_EAGAIN); i++) {
        const px_err one = pxi_device_fetch (agent, run, i);
        err = one == PX_OK ? err : one;
    }
    return err;
}

static px_err prepare (pxi_agent *agent, pxi_agent_run *run, uint64_t now_ns,
                       pxi_device_run_spec *spec, char *why)
{
    const pxi_device_input input = pxi_device_input_of (agent, run);
    pxi_step_view step;
    pxi_launch launch;
    pxi_launch_layout layout;
    uint64_t size = input.size;
    if (!pxi_step_parse (input.bytes, input.size, &step) ||
        (step.head.launch_size &&
         !pxi_launch_parse (step.launch, step.head.launch_size, &launch, &layout, NULL)))
        return pxi_fail (
            PX_EMALFORMED, why,
            "a request for a resident buffer is malformed: please report this as a bug");
    spec->is_step = true;
    spec->n_items = 1;
    spec->limit_ns =
        (step.head.kind == PXI_STEP_QUEUE ? (uint32_t)step.head.storage_size : 60) * PXI_SECOND;
    if (step.head.launch_size)
        PX_TRY (pxi_device_run_program (run, &launch, pxi_device_fetched (run, 1), spec, why));
    for (uint32_t i = PXI_STEP_NAMES; i < run->attempt.n_data; i++)
        size += pxi_bytes_size (pxi_device_fetched (run, i));
    PX_TRY (pxi_device_run_parts (run, size, step.result_size, spec, why));
    char *to = mempcpy (run->slot_data, input.bytes, input.size);
    for (uint32_t i = PXI_STEP_NAMES; i < run->attempt.n_data; i++) {
        const pxi_bytes *bytes = pxi_device_fetched (run, i);
        to = bytes ? mempcpy (to, pxi_bytes_data (bytes), pxi_bytes_size (bytes)) : to;
    }
    return PX_OK;
}

static pxi_bytes *result (pxi_agent *agent, pxi_agent_run *run,
                          const pxi_device_completion *completion)
{
    const pxi_device_info *info = &run->device->info;
    pxi_step_greeting greeting = {.n_devices = agent->devices->n,
                                  .units = pxi_device_wave_units (info),
                                  .memory_size = info->memory_size,
                                  .alloc_size_max = info->alloc_size_max};
    pxi_step step;
    memcpy (&step, run->slot_data, sizeof step); /* the input of a stopped run may be gone */
    if (step.kind == PXI_STEP_OPEN)
        return hold_storage (
            run->device,
            pxi_device_storage_key (pxi_device_job_key (run->attempt.job), step.storages[0]));
    if (step.kind != PXI_STEP_GREET)
        return pxi_device_run_result (agent, run, completion);
    return pxi_bytes_copy (&greeting, sizeof greeting);
}

const pxi_device_run_ops pxi_device_step_ops = {fetch, prepare, result};
