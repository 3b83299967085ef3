/* The devices and kernels that a task with resident buffers knows. A device is used after it has answered a greeting,
 * which makes its peer load the program and start the device. Launches go on in the meantime. */
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "core/limits.h"
#include "exec/away.h"
#include "exec/data.h"
#include "exec/resident/state.h"

enum { KERNELS_MAX = 256, LOSSES_MAX = 10 };
#define LIST_NS (100 * PXI_MS)  /* between two questions for hosts */
#define RETRY_NS (100 * PXI_MS) /* after the second loss; doubles with each further one */
#define FORGIVE_NS (60 * PXI_SECOND)

/* ---- kernels --------------------------------------------------------------------------------- */

static uint64_t key_of (const pxi_kernel_call *call)
{
    const pxi_launch *launch = &call->launch;
    const uint64_t n_items = pxi_launch_row_items (launch) * launch->global[launch->split];
    const uint64_t words[] = {
        (uintptr_t)call->def,
        call->source ? pxi_checksum (pxi_bytes_data (call->source), pxi_bytes_size (call->source))
                     : 0,
        (uint64_t)__builtin_clzll (n_items) / 2,
        launch->local[0],
        launch->local[1],
        launch->local[2],
        pxi_launch_is_splittable (launch)};
    return pxi_checksum (words, sizeof words);
}

void pxi_resident_ignore_trials (pxi_resident *all, const pxi_resident_kernel *kernel)
{
    for (uint32_t i = 0; i < all->n_devices; i++)
        all->devices[i].tried = all->devices[i].tried == kernel ? NULL : all->devices[i].tried;
}

pxi_resident_kernel *pxi_resident_kernel_of (pxi_resident *all, const pxi_kernel_call *call)
{
    const uint64_t key = key_of (call);
    pxi_resident_kernel *kernel =
        PXI_LIST_FIND (pxi_resident_kernel, one, in_all, &all->kernels, one->key == key);
    if (!kernel && all->n_kernels == KERNELS_MAX) {
        kernel = PXI_LIST_FIRST (pxi_resident_kernel, in_all, &all->kernels);
        pxi_resident_ignore_trials (all, kernel);
    }
    if (kernel)
        pxi_list_remove (&kernel->in_all);
    else if ((kernel = calloc (1, sizeof *kernel)))
        all->n_kernels++;
    else
        return NULL;
    if (kernel->key != key)
        memset (kernel, 0, sizeof *kernel);
    kernel->key = key;
    pxi_list_add_last (&all->kernels, &kernel->in_all);
    return kernel;
}

/* ---- devices that come and go ---------------------------------------------------------------- */

void pxi_resident_drop (pxi_resident *all, uint32_t index, bool is_lost)
{
    pxi_resident_device *device = &all->devices[index];
    PXI_LIST_EACH_OF (pxi_buffer, buffer, in_all, &all->buffers) {
        all->is_broken |= !pxi_extents_forget (&buffer->extents, index);
        pxi_buffer_drop_exports (buffer);
        pxi_sent_release (&buffer->storages[index].step);
    }
    device->tried = NULL;
    if (!is_lost)
        return;
    const uint64_t now_ns = pxi_clock_ns ();
    pxi_sent_release (&device->pending);
    if (device->is_ready && now_ns > device->retry_ns + FORGIVE_NS)
        device->n_losses = 0;
    device->is_ready = false;
    device->awaited_until_ns =
        device->has_served ? now_ns + PXI_RETURN_NS : device->awaited_until_ns;
    device->has_served = false;
    const uint64_t pause_ns = device->n_losses ? RETRY_NS << (device->n_losses - 1) : 0;
    device->retry_ns =
        now_ns + (now_ns < device->awaited_until_ns ? pxi_min (pause_ns, PXI_SECOND) : pause_ns);
    device->n_losses += device->n_losses < LOSSES_MAX;
    all->listed_ns = 0;
}

/* Add a device unless it is known. In a full table, it replaces one that has left. */
static void add_device (pxi_resident *all, pxi_who who)
{
    uint32_t place = all->n_devices;
    for (uint32_t i = 0; i < all->n_devices; i++) {
        const pxi_resident_device *device = &all->devices[i];
        if (device->who.peer == who.peer && device->who.device == who.device)
            return;
        if (place == PXI_BALANCE_DEVICES && !device->is_listed && !device->is_ready &&
            !device->pending)
            place = i;
    }
    if (place == PXI_BALANCE_DEVICES)
        return;
    all->n_devices += place == all->n_devices;
    all->devices[place] =
        (pxi_resident_device){.who = who, .is_listed = true, .lag_ns = PXI_SECOND};
    PXI_LIST_EACH_OF (pxi_resident_kernel, kernel, in_all, &all->kernels) {
        kernel->refused &= ~PXI_BIT (place);
        kernel->uses[place] = (struct pxi_use){0};
        kernel->balance.timings[place] = (pxi_timings){0};
    }
}

static void list_hosts (pxi_resident *all)
{
    pxi_device_host hosts[PXI_DEVICE_HOSTS_MAX];
    pxi_bytes *answer = pxi_data_ask_devices (all->task, PXI_ASK_DEVICE_HOSTS);
    const size_t n = pxi_min (pxi_bytes_size (answer) / sizeof *hosts, PXI_DEVICE_HOSTS_MAX);
    if (n)
        memcpy (hosts, pxi_bytes_data (answer), n * sizeof *hosts);
    pxi_bytes_release (answer);
    all->listed_ns = pxi_clock_ns ();
    for (uint32_t i = 0; i < all->n_devices; i++) {
        all->devices[i].is_listed = false;
        for (size_t k = 0; k < n; k++)
            all->devices[i].is_listed |= hosts[k].peer == all->devices[i].who.peer;
    }
    for (size_t k = 0; k < n; k++)
        add_device (all, (pxi_who){hosts[k].peer, 1});
}

/* ---- greetings and trials -------------------------------------------------------------------- */

static void take_greeting (pxi_resident *all, pxi_resident_device *device, const pxi_sent *sent)
{
    pxi_step_greeting greeting;
    memcpy (&greeting, pxi_sent_result (sent), sizeof greeting);
    device->is_probed = device->is_ready;
    device->is_ready = true;
    device->memory_size = greeting.memory_size;
    device->alloc_size_max = greeting.alloc_size_max;
    device->units = greeting.units;
    for (uint32_t i = 1; i <= pxi_min (greeting.n_devices, PXI_BALANCE_DEVICES); i++)
        add_device (all, (pxi_who){device->who.peer, i});
}

/* A trial replaces the earlier times of an idle device, which would otherwise keep it idle. So would too small a wave,
 * which no trial refutes. It is therefore forgotten at doubling intervals. */
static void take_trial (const pxi_resident_device *device, const pxi_sent *sent)
{
    pxi_timings *timings = &device->tried->balance.timings[sent->device];
    const uint64_t n_trials = device->tried->uses[sent->device].n_trials;
    if (!timings->n_chunks || (!device->keeps_timings && !(n_trials & (n_trials - 1))))
        pxi_timings_init (timings, device->units);
    if (!device->keeps_timings)
        timings->n_chunks = 0;
    pxi_timings_add (timings, device->tried_items, sent->run_ns, true);
}

px_err pxi_resident_settle (pxi_resident *all, uint32_t index)
{
    pxi_resident_device *device = &all->devices[index];
    pxi_sent *sent = device->pending;
    const bool is_greeting = sent->kind == PXI_STEP_GREET;
    device->pending = NULL;
    const px_err err =
        is_greeting || device->tried ? pxi_sent_wait (all, sent, device->tried) : PX_OK;
    if (err == PX_OK && is_greeting)
        take_greeting (all, device, sent);
    else if (err == PX_OK && device->tried)
        take_trial (device, sent);
    else if (is_greeting && device->who.device == 1 && device->n_losses == 2)
        add_device (all,
                    (pxi_who){device->who.peer, 2}); /* only a greeting tells of further devices */
    device->tried = NULL;
    pxi_sent_release (&sent);
    return err == PX_EAGAIN && !all->is_broken ? PX_OK : err;
}

/* Return the branch number of a launch. A default that may rise is no limit. */
static uint32_t remote_max (const pxi_kernel_call *call)
{
    const pxi_pool *pool = call->task->fiber->pool;
    bool rises = false;
    const int32_t number =
        call->number >= 0 ? call->number : pxi_away_number (pool, call->point, &rises);
    if (number <= 0)
        return call->number < 0 && !call->def->run && !pool->config.devices;
    return rises ? PXI_BALANCE_DEVICES : (uint32_t)number;
}

px_err pxi_resident_look (pxi_resident_launch *launch)
{
    pxi_resident *all = launch->all;
    pxi_balance_look *look = &launch->look;
    const uint64_t now_ns = pxi_clock_ns ();
    if (now_ns - all->listed_ns >= pxi_min (LIST_NS, (now_ns - all->began_ns) / 4))
        list_hosts (all);
    look->usable = look->remote = 0;
    look->remote_max = remote_max (launch->call);
    for (uint32_t i = 0; i < all->n_devices; i++) {
        pxi_resident_device *device = &all->devices[i];
        const bool is_remote = device->who.peer != all->task->fiber->pool->config.peer_id;
        const bool is_wanted =
            !(launch->kernel->refused & PXI_BIT (i)) && (!is_remote || look->remote_max);
        if (device->pending && pxi_sent_has_ended (device->pending))
            PX_TRY (pxi_resident_settle (all, i));
        if (is_wanted && device->is_listed && !device->is_ready && !device->pending &&
            now_ns >= device->retry_ns)
            PX_TRY (pxi_sent_begin (all, &(pxi_step_spec){.kind = PXI_STEP_GREET, .device = i},
                                    &device->pending));
        look->usable |= (uint64_t)(is_wanted && device->is_ready && now_ns >= device->full_until_ns)
                        << i;
        look->remote |= (uint64_t)is_remote << i;
        look->lag_ns[i] = device->lag_ns;
    }
    look->usable &= ~launch->kernel->refused;
    return PX_OK;
}
