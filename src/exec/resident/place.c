/* Which device computes which rows of a launch. The rows stay where they are until core/devices/balance.h finds that
 * moving them pays. A device without rows is timed by trials, which run on copies while the launches go on. A
 * launch waits for the rare trial of a device that has rows. */
#include "exec/resident/state.h"

enum {
    GUIDE_PART = 8,  /* of the largest buffer: the rows of smaller ones follow the others */
    TRIAL_PART = 64, /* of a launch, for the trial of a CPU */
    TRIAL_FIRST_PART =
        4, /* a first launch waits for trials that have at most this part of its rows */
    TRIAL_EVERY_SHIFT = 6,  /* an idle device is tried at least every 64 launches, */
    TRIAL_COST_PART = 32,   /* if copying its inputs takes at most this part of the time */
    RETIME_CHUNKS = 16,     /* a device with rows is tried again after this many chunks at least */
    LAUNCHES_ASSUMED = 100, /* for rows that are placed for the first time */
};
#define POLL_NS (PXI_MS / 4)
#define SEARCH_NS (1500 * PXI_MS)  /* for a first device: long enough to meet the peers */
#define GRACE_MIN_NS (20 * PXI_MS) /* for further devices, after the first is ready */
#define GRACE_MAX_NS PXI_SECOND
#define QUEUED_NS (2 * PXI_MS) /* a shorter launch gains more in a batch than on further devices */

pxi_span pxi_resident_rows (const pxi_resident_launch *launch, const pxi_split *split,
                            uint32_t part)
{
    pxi_span rows = {0, split->groups[part] * launch->group_rows};
    for (uint32_t i = 0; i < part; i++)
        rows.at += split->groups[i] * launch->group_rows;
    return rows;
}

static uint64_t cost_ns (const pxi_resident_launch *launch, const pxi_split *split)
{
    uint64_t ns = 0;
    for (uint32_t i = 0; i < split->n; i++)
        ns += pxi_moves_cost_ns (launch, split->devices[i], pxi_resident_rows (launch, split, i));
    return ns;
}

static uint64_t pending_devices (const pxi_resident *all, uint32_t losses_max)
{
    uint64_t devices = 0;
    for (uint32_t i = 0; i < all->n_devices; i++)
        devices |= (uint64_t)(all->devices[i].pending && all->devices[i].n_losses <= losses_max)
                   << i;
    return devices;
}

/* Return the time of the launch on the fastest device alone; 0 = none has been timed. */
static uint64_t alone_ns (const pxi_resident_launch *launch)
{
    uint64_t ns = UINT64_MAX;
    for (uint32_t i = 0; i < launch->all->n_devices; i++) {
        if (launch->look.usable & PXI_BIT (i))
            ns = pxi_min (ns,
                          pxi_balance_ns (&launch->kernel->balance, &launch->look,
                                          &(pxi_split){1, {(uint8_t)i}, {launch->look.n_groups}}));
    }
    return ns == UINT64_MAX ? 0 : ns;
}

/* ---- trials ---------------------------------------------------------------------------------- */

static uint64_t trial_groups (const pxi_resident_launch *launch, uint32_t device)
{
    const pxi_balance_look *look = &launch->look;
    const uint64_t wave = pxi_timings_first_wave (launch->all->devices[device].units);
    return pxi_min (pxi_max (wave ? wave / look->group_items : look->n_groups / TRIAL_PART, 1),
                    look->n_groups);
}

static pxi_span trial_rows (const pxi_resident_launch *launch, uint32_t device)
{
    const uint64_t groups = trial_groups (launch, device);
    return (pxi_span){(launch->look.n_groups - groups) / 2 * launch->group_rows,
                      groups * launch->group_rows};
}

static bool is_trial_due (const pxi_resident_launch *launch, uint32_t device, pxi_span rows)
{
    const pxi_resident_kernel *kernel = launch->kernel;
    const struct pxi_use *use = &kernel->uses[device];
    const uint64_t ns =
        pxi_moves_cost_ns (launch, device, rows) + 2 * launch->all->devices[device].queue_ns;
    if (!use->n_trials && !use->n_chunks)
        return ns <=
               GRACE_MIN_NS + kernel->balance.spent_ns / TRIAL_COST_PART + alone_ns (launch) / 2;
    return kernel->n_launches - use->at_launch >=
               PXI_BIT (pxi_min (use->n_trials + 1, TRIAL_EVERY_SHIFT)) &&
           ns <= (kernel->balance.spent_ns - use->at_ns) / TRIAL_COST_PART;
}

/* One slow trial suggests too large a wave, and chunks of a constant size never refute that. Taking rows from such a
 * device seems to gain nothing, so another one would stay idle. Its trial is repeated at doubling intervals. */
static bool is_retiming_due (const pxi_resident_launch *launch, uint32_t device)
{
    const pxi_balance *balance = &launch->kernel->balance;
    const uint64_t n_chunks = launch->kernel->uses[device].n_chunks;
    if (n_chunks < RETIME_CHUNKS || n_chunks & (n_chunks - 1))
        return false;
    const uint64_t groups = trial_groups (launch, device);
    return groups < launch->look.n_groups &&
           groups * launch->look.group_items < balance->timings[device].wave &&
           pxi_moves_cost_ns (launch, device, trial_rows (launch, device)) <=
               balance->spent_ns / TRIAL_COST_PART;
}

/* The task waits while the inputs of a trial are copied. So a greeting first measures how busy the device is. */
static px_err begin_trial (const pxi_resident_launch *launch, uint32_t index, bool is_forced)
{
    pxi_resident *all = launch->all;
    pxi_resident_device *device = &all->devices[index];
    struct pxi_use *use = &launch->kernel->uses[index];
    const pxi_span rows = trial_rows (launch, index);
    pxi_moves moves = {0};
    const bool is_probed = device->is_probed;
    device->is_probed = false;
    if (device->pending || !device->is_listed || !(is_forced || is_trial_due (launch, index, rows)))
        return PX_OK;
    if (!is_probed && !is_forced)
        return pxi_sent_begin (all, &(pxi_step_spec){.kind = PXI_STEP_GREET, .device = index},
                               &device->pending);
    *use = (struct pxi_use){use->n_chunks, use->n_trials + 1, launch->kernel->n_launches,
                            launch->kernel->balance.spent_ns};
    PX_TRY (pxi_moves_open (launch, PXI_BIT (index)));
    const px_err err =
        pxi_moves_run (all, &moves, pxi_moves_list (launch, index, rows, &moves, NULL));
    if (err != PX_OK) {
        pxi_resident_drop (all, index, false); /* it lacks bytes that the extents give it */
        return err;
    }
    PX_TRY (pxi_sent_begin (
        all,
        &(pxi_step_spec){.kind = PXI_STEP_TRIAL, .device = index, .launch = launch, .rows = rows},
        &device->pending));
    device->tried = launch->kernel;
    device->tried_items = trial_groups (launch, index) * launch->look.group_items;
    device->keeps_timings = is_forced;
    return PX_OK;
}

/* ---- waiting for devices --------------------------------------------------------------------- */

/* Return the device that needs the least data for the whole launch, and of those the largest. */
static uint32_t nearest (const pxi_resident_launch *launch, uint64_t devices)
{
    const pxi_resident_device *all = launch->all->devices;
    uint32_t best = (uint32_t)__builtin_ctzll (devices);
    uint64_t best_ns = UINT64_MAX;
    for (uint32_t i = 0; i < launch->all->n_devices; i++) {
        if (!(devices & PXI_BIT (i)))
            continue;
        const uint64_t ns = pxi_moves_cost_ns (
            launch, i, (pxi_span){0, launch->look.n_groups * launch->group_rows});
        best = ns < best_ns || (ns == best_ns && all[i].units > all[best].units) ? i : best;
        best_ns = pxi_min (best_ns, ns);
    }
    return best;
}

static px_err look_again (pxi_resident_launch *launch, uint64_t began_ns)
{
    px_task_sleep (launch->all->task,
                   pxi_min (POLL_NS + (pxi_clock_ns () - began_ns) / 128, GRACE_MIN_NS));
    return px_task_cancelled (launch->all->task) ? PX_ECANCELLED : pxi_resident_look (launch);
}

static bool awaits_memory (const pxi_resident_launch *launch)
{
    bool awaits = false;
    for (uint32_t i = 0; i < launch->all->n_devices; i++) {
        const pxi_resident_device *device = &launch->all->devices[i];
        awaits |= device->is_ready && device->full_since_ns &&
                  pxi_balance_allows (&launch->look, PXI_BIT (i)) &&
                  !(launch->kernel->refused & PXI_BIT (i));
    }
    return awaits && !launch->call->def->run;
}

static bool awaits_return (const pxi_resident_launch *launch)
{
    bool awaits = false;
    for (uint32_t i = 0; i < launch->all->n_devices; i++) {
        const pxi_resident_device *device = &launch->all->devices[i];
        awaits |= !device->is_ready && pxi_clock_ns () < device->awaited_until_ns &&
                  !(launch->kernel->refused & PXI_BIT (i));
    }
    return awaits;
}

/* Wait for the devices of this host, and for one device at all. A kernel with a C version can do without. */
static px_err await_device (pxi_resident_launch *launch, uint64_t began_ns)
{
    pxi_resident *all = launch->all;
    const pxi_balance_look *look = &launch->look;
    const bool needs_one = !launch->call->def->run && !all->lacks_devices;
    for (;;) {
        const uint64_t coming = pending_devices (all, needs_one && !look->usable ? 2 : 0) &
                                ~look->usable & ~launch->kernel->refused;
        const bool searches =
            needs_one && ((!launch->kernel->refused && pxi_clock_ns () - began_ns < SEARCH_NS) ||
                          awaits_return (launch));
        if (look->usable ? !(coming & ~look->remote)
                         : !coming && !searches && !awaits_memory (launch)) {
            all->lacks_devices =
                !look->usable && (all->lacks_devices || (needs_one && !launch->kernel->refused));
            return PX_OK;
        }
        PX_TRY (look_again (launch, began_ns));
    }
}

/* Time the devices before the first launch of a kernel. After the first has answered, the others get half as long
 * again, or a tenth of the launch's time. */
static px_err await_trials (pxi_resident_launch *launch, uint64_t began_ns)
{
    const pxi_balance_look *look = &launch->look;
    const uint32_t first = nearest (launch, look->usable);
    uint64_t until_ns = UINT64_MAX;
    if ((look->usable | pending_devices (launch->all, 0)) == PXI_BIT (first) ||
        trial_groups (launch, first) > look->n_groups / TRIAL_FIRST_PART)
        return PX_OK;
    for (;;) {
        for (uint32_t i = 0; i < launch->all->n_devices; i++) {
            if (look->usable & PXI_BIT (i))
                PX_TRY (begin_trial (launch, i, i == first && !launch->kernel->uses[i].n_trials));
        }
        const uint64_t now_ns = pxi_clock_ns (), launch_ns = alone_ns (launch);
        if (launch_ns)
            until_ns =
                pxi_min (until_ns, now_ns + GRACE_MIN_NS +
                                       pxi_max (pxi_min ((now_ns - began_ns) / 2, GRACE_MAX_NS),
                                                launch_ns / 10));
        if (now_ns >= until_ns || !(pending_devices (launch->all, 0) |
                                    (pending_devices (launch->all, UINT32_MAX) & look->usable)))
            return look->usable ? PX_OK : PX_EAGAIN;
        PX_TRY (look_again (launch, began_ns));
    }
}

/* ---- the split ------------------------------------------------------------------------------- */

static bool has_rows (const pxi_kernel_call *call, uint32_t index)
{
    return call->buffers[index] && call->launch.args[index].stride;
}

/* Split the launch as the rows of the large buffer are that was placed last, and return that. NULL = there is none. */
static const pxi_buffer *follow_rows (pxi_resident_launch *launch)
{
    const pxi_kernel_call *call = launch->call;
    const pxi_balance_look *look = &launch->look;
    const pxi_buffer *guide = NULL;
    pxi_launch_layout layout;
    pxi_split split;
    uint64_t largest = 0;
    pxi_launch_lay_out (&call->launch, 0, look->n_groups * launch->group_rows, &layout);
    for (uint32_t i = 0; i < call->launch.n_args; i++)
        largest = pxi_max (largest, has_rows (call, i) ? call->buffers[i]->size : 0);
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        const pxi_buffer *buffer = call->buffers[i];
        const pxi_launch_arg *arg = &call->launch.args[i];
        if (!has_rows (call, i) || buffer->size < largest / GUIDE_PART ||
            (guide && buffer->placed <= guide->placed) ||
            !pxi_extents_homes (&buffer->extents,
                                pxi_region_of (layout.own[i].at, layout.own[i].size), look->usable,
                                &split) ||
            !pxi_balance_allows (look, pxi_split_devices (&split)))
            continue;
        /* Rows beyond the end of the buffer count for the last device. */
        const uint64_t n_rows = look->n_groups * (arg->per_group ? 1 : launch->group_rows);
        split.groups[split.n - 1] +=
            pxi_min (n_rows, (UINT64_C (1) << 62) / arg->stride) * arg->stride - layout.own[i].size;
        pxi_split_scale (&split, look->n_groups);
        launch->split = split;
        guide = buffer;
    }
    return guide;
}

/* Kernels may share a buffer. Only those that take longest may move its rows. */
static bool rebalance (pxi_resident_launch *launch, const pxi_buffer *guide, uint64_t idle)
{
    pxi_balance *balance = &launch->kernel->balance;
    pxi_balance_look look = launch->look;
    pxi_split better;
    look.usable = idle | pxi_split_devices (&launch->split);
    if (!(look.usable & (look.usable - 1)) ||
        (guide && pxi_balance_ns (balance, &look, &launch->split) < guide->longest_ns / 4 * 3))
        return false;
    if (launch->call->is_queued &&
        pxi_split_devices (&launch->split) == launch->all->queue_device &&
        launch->kernel->steady.run_ns < QUEUED_NS)
        return false;
    const bool is_new =
        !guide && look.n_groups > 1 && (!launch->kernel->n_launches || launch->call->is_quiet);
    const uint64_t regret_ns = balance->regret_ns;
    if (pxi_balance_propose (balance, &look, &launch->split, is_new ? LAUNCHES_ASSUMED : 1,
                             &better) &&
        pxi_balance_adopts (
            balance, pxi_above (cost_ns (launch, &better), cost_ns (launch, &launch->split)))) {
        launch->split = better;
        return true;
    }
    balance->regret_ns = is_new ? regret_ns : balance->regret_ns;
    return false;
}

static px_err record_homes (const pxi_resident_launch *launch, uint64_t placed)
{
    const pxi_kernel_call *call = launch->call;
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    for (uint32_t part = 0; part < launch->split.n; part++) {
        const pxi_span rows = pxi_resident_rows (launch, &launch->split, part);
        pxi_launch_lay_out (&call->launch, rows.at, rows.at + rows.size, &layout);
        for (uint32_t i = 0; i < call->launch.n_args; i++) {
            if (!has_rows (call, i))
                continue;
            pxi_moves_window (&call->launch, &layout, i, regions);
            call->buffers[i]->placed = placed;
            if (!pxi_extents_change (&call->buffers[i]->extents, regions[0], PXI_PLACED,
                                     launch->split.devices[part], 0))
                return PX_ENOMEM;
        }
    }
    return PX_OK;
}

/* Return the devices that could take rows now: timed, still listed, and not busy with a trial. */
static uint64_t idle_devices (const pxi_resident_launch *launch)
{
    uint64_t devices = 0;
    for (uint32_t i = 0; i < launch->all->n_devices; i++)
        devices |=
            (uint64_t)(launch->all->devices[i].is_listed && !launch->all->devices[i].pending &&
                       launch->kernel->balance.timings[i].n_chunks)
            << i;
    return devices & launch->look.usable;
}

px_err pxi_resident_place (pxi_resident_launch *launch)
{
    pxi_resident *all = launch->all;
    const uint64_t began_ns = pxi_clock_ns ();
    PX_TRY (pxi_resident_look (launch));
    PX_TRY (await_device (launch, began_ns));
    if (!launch->look.usable)
        return PX_OK;
    if (!launch->kernel->n_launches)
        PX_TRY (await_trials (launch, began_ns));
    const uint64_t idle = idle_devices (launch);
    const pxi_buffer *guide = follow_rows (launch);
    const uint64_t queue = launch->call->is_queued ? all->queue_device & launch->look.usable : 0;
    const uint64_t choice = queue                               ? queue
                            : idle && launch->look.n_groups > 1 ? idle
                                                                : launch->look.usable;
    if (!guide)
        launch->split =
            (pxi_split){1, {(uint8_t)nearest (launch, choice)}, {launch->look.n_groups}};
    const bool moves = rebalance (launch, guide, idle);
    const uint64_t chosen = pxi_split_devices (&launch->split);
    all->n_moves += moves;
    for (uint32_t i = 0; i < all->n_devices; i++) {
        if (chosen & PXI_BIT (i) && launch->look.usable & ~chosen && is_retiming_due (launch, i))
            PX_TRY (begin_trial (launch, i, true));
        if (chosen & PXI_BIT (i) && all->devices[i].pending)
            PX_TRY (pxi_resident_settle (all, i));
        if (chosen & PXI_BIT (i) &&
            (!all->devices[i].is_ready || launch->kernel->refused & PXI_BIT (i)))
            return PX_EAGAIN;
        if (launch->look.usable & ~chosen & PXI_BIT (i))
            PX_TRY (begin_trial (launch, i, false));
    }
    return launch->look.n_groups > 1
               ? record_homes (launch, guide && !moves ? guide->placed : all->n_moves)
               : PX_OK;
}
