/* Inputs that all chunks read, and that stay on a device: parts of a branch's shared input, and the whole inputs of
 * launches. */
#include "agent/device/runs.h"
#include "base/number.h"

enum { SUPERSEDED_BYTES_MAX = 64 << 20 };
#define KEPT_NS (30 * PXI_SECOND) /* after their last use */

static bool drop_shared (pxi_agent_device *device, pxi_device_shared *shared)
{
    if (pxi_device_drop (device->client, shared->kept) == PX_ESTATE)
        return false; /* a chunk uses it */
    *shared = (pxi_device_shared){0};
    return true;
}

/* Drop the shared input that was used longest ago, except those of the present chunk, which are used now. */
static bool drop_oldest (pxi_agent_device *device, uint64_t now_ns)
{
    pxi_device_shared *oldest = NULL;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && shared->used_ns < now_ns &&
            (!oldest || shared->used_ns < oldest->used_ns))
            oldest = shared;
    }
    return oldest && drop_shared (device, oldest);
}

uint64_t pxi_device_runs_wake_ns (const pxi_agent_device *device)
{
    uint64_t first_ns = UINT64_MAX;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++)
        first_ns =
            device->shared[i].kept ? pxi_min (first_ns, device->shared[i].until_ns) : first_ns;
    return first_ns;
}

void pxi_device_drop_unused (pxi_agent_device *device, uint64_t now_ns)
{
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && now_ns >= shared->until_ns && !drop_shared (device, shared))
            shared->until_ns = now_ns + KEPT_NS;
    }
}

static pxi_device_shared *use (const pxi_agent_run *run, pxi_shared_name name, pxi_span part,
                               uint64_t now_ns)
{
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &run->device->shared[i];
        if (shared->kept && pxi_same_job (shared->job, run->attempt.job) &&
            shared->task == run->attempt.task && shared->offset == part.at &&
            shared->size == part.size && pxi_same_shared (&shared->name, &name)) {
            shared->used_ns = now_ns;
            shared->until_ns = now_ns + KEPT_NS;
            return shared;
        }
    }
    return NULL;
}

bool pxi_device_has_kept (const pxi_agent_run *run, pxi_shared_name name, pxi_span part,
                          uint64_t now_ns)
{
    return use (run, name, part, now_ns) != NULL;
}

/* Find a place for a shared input. They may take half of the device's memory, or more if one is larger. */
static pxi_device_shared *make_room (pxi_agent_device *device, uint64_t size, uint64_t now_ns)
{
    uint64_t most = device->info.memory_size / 2;
    uint64_t others = size < most ? most - size : 0;
    uint64_t sum;
    pxi_device_shared *place;
    do {
        sum = 0;
        place = NULL;
        for (uint32_t i = PXI_DEVICE_BUFFERS_MAX; i-- > 0;) {
            sum += device->shared[i].kept ? device->shared[i].size : 0;
            place = device->shared[i].kept ? place : &device->shared[i];
        }
    } while ((!place || sum > others) && drop_oldest (device, now_ns));
    return place;
}

/* An input that changes in each launch leaves copies that nobody will use again. */
static void drop_superseded (const pxi_agent_run *run, uint64_t now_ns)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &run->device->shared[i];
        if (!shared->kept || shared->used_ns >= now_ns || shared->task != run->attempt.task ||
            !pxi_same_job (shared->job, run->attempt.job))
            continue;
        const bool is_dropped = size > SUPERSEDED_BYTES_MAX && drop_shared (run->device, shared);
        size += is_dropped ? 0 : shared->size;
    }
}

px_err pxi_device_add_kept (const pxi_agent_run *run, pxi_shared_name name, const char *whole,
                            pxi_span part, uint64_t now_ns, pxi_device_arg *arg)
{
    pxi_device_shared *shared = use (run, name, part, now_ns);
    *arg = (pxi_device_arg){.kind = part.size ? PXI_DEVICE_ARG_KEPT
                                              : PXI_DEVICE_ARG_IN, /* or a null pointer */
                            .kept = shared ? shared->kept : 0};
    if (shared || !part.size)
        return PX_OK;
    if (run->attempt.n_data)
        drop_superseded (run, now_ns);
    shared = whole ? make_room (run->device, part.size, now_ns) : NULL;
    const px_err err =
        shared ? pxi_device_keep (run->device->client, whole + part.at, part.size, &arg->kept)
               : PX_EFULL;
    if (err == PX_OK)
        *shared = (pxi_device_shared){arg->kept, run->attempt.job, run->attempt.task, name, part.at,
                                      part.size, now_ns,           now_ns + KEPT_NS};
    return err;
}
