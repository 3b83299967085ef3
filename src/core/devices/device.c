/* Devices of this peer: chunks of ranges for them, of this peer's jobs and of others'. For devices of others see
 * ask.c.
 *
 * Each peer knows its own devices only: what runs on them, and from the times of what ran (rank.c) which of its
 * devices, or its slots, a task is for. For a range that is open here it chooses among its own, tells the executor
 * whether slots take part, and has a chunk cut for each device with a slot free.
 *
 * A chunk that failed on a device, or that it had no room for, goes back, and is cut anew for whoever comes. The
 * task then stays off the device for a while, or is barred from it. So is a task whose results on the device differ
 * from C's (exec compares). Neither affects other tasks: most such faults are in the kernel, not in the device.
 *
 * A device has slots of its own, whether the peer is busy or not. Invariant: what is held of a device is held by a
 * lease, by a take for this peer's own job, or by a run; never more than it has slots, as they were when it was
 * held. */
#include <string.h>

#include "core/branch.h"
#include "core/devices/devices.h"
#include "core/lease.h"
#include "core/members/news.h"
#include "core/place.h"
#include "core/sent.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/worker.h"

enum {
    FAILED_DOUBLINGS = 6,
    NOT_BETTER_TIMES = 16, /* what a slot would take */
    /* times as fast as it seemed a device is tried, so that its chunk is large enough */
    TRIAL_HOPE = 4,
};
#define FAILED_NS (100 * PXI_MS)
/* what a peer found not to be for its devices: hosts change */
#define NOT_BETTER_NS (2 * PXI_SECOND)
/* after a launch was refused: the master asks again sooner, and so gets another device of this peer */
#define REFUSED_NS (200 * PXI_MS)
#define SEARCH_NS (100 * PXI_MS) /* pause of a master while this peer looks for its devices */
#define BANNED_NS (60 * PXI_SECOND)
#define BUSY_MIN_NS PXI_MS
#define BUSY_MAX_NS (500 * PXI_MS)
#define QUEUE_MAX_NS (60 * PXI_SECOND)
/* that slots rest for a trial, over what is expected of it, up to as much */
#define TRIED_NS (20 * PXI_MS)

uint64_t pxi_device_key (uint64_t module, uint32_t task)
{
    return pxi_mix64 (module ^ pxi_mix64 (task + UINT64_C (1))) | 1;
}

/* ---- this peer's ---------------------------------------------------------------------------- */

static pxi_device *find (const pxi_core *core, uint32_t device)
{
    bool known = core->devices && device >= 1 && device <= core->devices->n;
    return known ? &core->devices->all[device - 1] : NULL;
}

static uint32_t n_free (const pxi_device *device)
{
    if (PXI_MUTANT (DEVICE_OVERBOOKED))
        return PXI_DEVICE_SLOTS_MAX - device->n_held;
    bool has = device->look.usable && device->look.slots > device->n_held;
    return has ? device->look.slots - device->n_held : 0;
}

bool pxi_device_takes_steps (const pxi_core *core, uint32_t index)
{
    const pxi_device *device = find (core, index);
    return device && device->look.usable && !core->draining && !core->host_busy;
}

bool pxi_device_hold (pxi_core *core, uint32_t index, uint64_t key)
{
    pxi_device *device = find (core, index);
    if (!device || !n_free (device))
        return false;
    PXI_ASSERT (device->n_held < PXI_DEVICE_SLOTS_MAX);
    device->held[device->n_held++] = key;
    device->held_ns = core->now_ns;
    return true;
}

void pxi_device_release (pxi_core *core, uint32_t index, uint64_t key)
{
    pxi_device *device = find (core, index);
    PXI_ASSERT (device);
    uint32_t at = 0;
    while (at < device->n_held && device->held[at] != key)
        at++;
    PXI_ASSERT (at < device->n_held);
    device->held[at] = device->held[--device->n_held];
    core->seek_pending = true;
}

static uint32_t n_held_for (const pxi_device *device, uint64_t key)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < device->n_held; i++)
        n += device->held[i] == key;
    return n;
}

static void choose_all (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        job->range->choose = true;
    core->seek_pending = true;
}

static void set_flag (pxi_core *core)
{
    bool any = false;
    for (uint32_t i = 0; core->devices && i < core->devices->n; i++)
        any |= core->devices->all[i].look.usable;
    if (core->n_view && any != ((core->self.flags & PXI_PEER_DEVICES) != 0))
        pxi_news_changed (core);
    core->self.flags &= (uint16_t)~PXI_PEER_DEVICES;
    core->self.flags |= any ? PXI_PEER_DEVICES : 0;
}

void pxi_device_all (pxi_core *core, const pxi_event *event)
{
    uint32_t n = pxi_min (event->n_devices, PXI_DEVICES_MAX);
    core->searches_devices = event->flag;
    if (!core->devices && n && (core->devices = pxi_core_alloc (core, sizeof *core->devices)))
        pxi_rank_init (&core->devices->rank, core->self.slots ? core->self.slots : 1);
    pxi_devices *devices = core->devices;
    if (!devices)
        return;
    for (uint32_t i = 0; i < devices->n; i++)
        devices->all[i].look.usable = false;
    for (uint32_t i = 0; i < n; i++) {
        pxi_device_look *look = &devices->all[i].look;
        *look = event->devices[i];
        devices->rank.units[i + 1] = look->units;
        if (look->slots > PXI_DEVICE_SLOTS_MAX)
            look->slots = PXI_DEVICE_SLOTS_MAX;
    }
    devices->n = pxi_max (n, devices->n);
    set_flag (core);
    SAY (core, "%u devices here", n);
    choose_all (core);
}

static bool is_banned (const pxi_core *core, uint64_t key, uint32_t device)
{
    const pxi_devices *devices = core->devices;
    uint32_t n_max = sizeof devices->bans / sizeof *devices->bans;
    for (uint32_t i = 0; i < devices->n_bans && i < n_max; i++) {
        if (devices->bans[i].key == key && devices->bans[i].device == device &&
            core->now_ns < devices->bans[i].until_ns)
            return true;
    }
    return false;
}

static void ban (pxi_core *core, uint64_t key, uint32_t device, uint64_t until_ns)
{
    pxi_devices *devices = core->devices;
    if (is_banned (core, key, device))
        return;
    uint32_t n_max = sizeof devices->bans / sizeof *devices->bans;
    uint32_t at = devices->n_bans++ % n_max;
    devices->bans[at].key = key;
    devices->bans[at].device = device;
    devices->bans[at].until_ns = until_ns;
}

/* Return whether the task may run on the device, now or after a pause. `job` is NULL for another master. */
static bool may_run (const pxi_core *core, const pxi_job *job, uint64_t key, uint32_t index)
{
    return find (core, index)->look.usable && !is_banned (core, key, index) &&
           (!job || pxi_launch_may_try (job, NULL, index));
}

bool pxi_device_is_candidate (const pxi_core *core, const pxi_job *job, uint64_t key)
{
    bool any = core->searches_devices;
    for (uint32_t i = 1; core->devices && i <= core->devices->n; i++)
        any |= may_run (core, job, key, i);
    return any;
}

/* Choose takers for a range: use[0] is the answer for slots, use[1] for the first device, and so on. */
static void choose (pxi_core *core, const pxi_job *job, uint64_t key, uint64_t n_items,
                    bool needs_device, uint8_t *use)
{
    pxi_rank_choice choices[1 + PXI_DEVICES_MAX];
    const uint32_t n_slots = needs_device ? 0 : 1;
    uint32_t n = n_slots;
    memset (use, PXI_RANK_NO, 1 + PXI_DEVICES_MAX);
    use[0] = needs_device ? PXI_RANK_NO : PXI_RANK_YES;
    choices[0] = (pxi_rank_choice){.count = core->self.slots};
    for (uint32_t i = 0; core->devices && i < core->devices->n; i++) {
        const pxi_device *device = &core->devices->all[i];
        if (may_run (core, job, key, i + 1) &&
            !pxi_refusals_hold (&device->failed, key, core->now_ns))
            choices[n++] =
                (pxi_rank_choice){.device = i + 1, .count = 1, .processor = device->look.processor};
    }
    if (n == n_slots)
        return;
    pxi_rank_choose (&core->devices->rank, key, n_items, choices, n);
    for (uint32_t i = 0; i < n; i++)
        use[choices[i].device] = (uint8_t)choices[i].use;
}

/* Return how many slots of the device may be taken now for this task. Only one chunk at a time is a trial, since its
 * time decides about the next. */
static uint32_t n_useful (const pxi_device *device, uint64_t key, uint8_t use)
{
    uint32_t held = n_held_for (device, key), most = use == PXI_RANK_TRIAL ? 1 : PXI_DEVICE_CHUNKS;
    uint32_t n = use == PXI_RANK_NO || held >= most ? 0 : most - held;
    return pxi_min (n, n_free (device));
}

/* Return whether a device on the slots' own processor has a chunk. */
static bool is_disturbed (const pxi_core *core)
{
    bool any = false;
    for (uint32_t i = 0; core->devices && i < core->devices->n; i++)
        any |= core->devices->all[i].n_held && !core->devices->all[i].look.processor;
    return any;
}

static uint64_t run_key (const pxi_run *run)
{
    return pxi_device_key (run->spec.module, run->spec.task);
}

/* Return the expected time until the device has done all chunks that it has. A chunk of an unknown task counts as 0. */
static uint64_t queue_ns (const pxi_core *core, uint32_t index)
{
    uint64_t sum_ns = 0, first_ns = core->now_ns, ended_ns = find (core, index)->ended_ns;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs) {
        if (run->spec.device != index)
            continue;
        uint64_t ns = pxi_rank_ns (&core->devices->rank, run_key (run), index, run->spec.n_items);
        sum_ns += ns == UINT64_MAX ? 0 : pxi_min (ns, QUEUE_MAX_NS);
        first_ns = pxi_min (run->started_ns, first_ns);
    }
    uint64_t passed_ns = core->now_ns - pxi_max (first_ns, ended_ns);
    return pxi_above (sum_ns, passed_ns);
}

/* Return whether the device does this chunk faster than all slots together would. */
static bool is_better (const pxi_core *core, const pxi_run *run)
{
    const pxi_rank *rank = &core->devices->rank;
    uint64_t key = run_key (run), n = run->spec.n_items;
    uint64_t slots_ns = pxi_rank_ns (rank, key, 0, n / core->self.slots + 1);
    return pxi_rank_ns (rank, key, run->spec.device, n) < slots_ns;
}

bool pxi_device_is_in_the_way (const pxi_core *core, pxi_job_id job)
{
    if (!is_disturbed (core))
        return false;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs) {
        const pxi_device *device = find (core, run->spec.device);
        if (device && device->look.processor == 0 && pxi_same_job (run->job->id, job) &&
            is_better (core, run))
            return true;
    }
    return false;
}

/* ---- what waits ----------------------------------------------------------------------------- */

void pxi_device_surplus (pxi_core *core, pxi_job *job, const pxi_event *event)
{
    bool other = job->range->task != event->task;
    job->range->task = event->task;
    job->range->n_items = event->n_items;
    job->range->n_reports++;
    job->range->flags = event->range_flags;
    if (!event->n_items)
        return;
    pxi_launch_reported (core, job, event);
    job->range->choose = true;
    job->range->reported &= !other && job->range->reported_use != PXI_RANK_TRIAL;
    pxi_device_moved (core, job);
}

void pxi_device_moved (pxi_core *core, pxi_job *job)
{
    job->range->moves++;
    job->range->wasted = 0;
    core->seek_pending |= job->range->n_items > 0;
}

/* Return how many slots execute a task, of any job. */
static uint32_t n_active (const pxi_core *core)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        n += job->slots.active;
    return pxi_min (n, core->self.slots);
}

/* Return the time that a chunk would have taken at best if slots and device did not share a processor. */
static uint64_t alone_ns (const pxi_core *core, uint64_t run_ns)
{
    uint64_t slots = core->self.slots;
    return run_ns / (slots + n_active (core)) * slots;
}

/* Learn from a chunk that a slot of this peer has computed, for any master. */
void pxi_device_slot_did (pxi_core *core, pxi_job *job, uint32_t task, uint64_t n_items,
                          uint64_t run_ns)
{
    PXI_ASSERT (n_items > 0);
    pxi_straggler_chunk (job, n_items, run_ns);
    job->away.work_ns += run_ns;
    if (core->devices) {
        uint64_t key = pxi_device_key (job->module, task);
        job->range->choose |= !pxi_rank_speed (&core->devices->rank, key, 0);
        pxi_rank_learn (&core->devices->rank, key, 0, n_items,
                        is_disturbed (core) ? alone_ns (core, run_ns) : run_ns, run_ns);
    }
    pxi_device_moved (core, job);
}

static void devices_again (pxi_core *core, void *owner)
{
    choose_all (core);
}

void pxi_device_wake_at (pxi_core *core, uint64_t at_ns)
{
    if (!pxi_timer_is_set (&core->device_timer) || core->device_timer.node.deadline > at_ns)
        pxi_timer_set (core, &core->device_timer, devices_again, core, at_ns);
}

/* Return how many slots of the device may be taken for the range. */
static uint32_t can_take (const pxi_core *core, const pxi_job *job, uint64_t key, uint32_t index)
{
    bool wasted = job->range->wasted & 1u << index;
    /* A chunk here counts twice: as an attempt of ours, and as a run. */
    bool room = core->n_attempts + pxi_map_size (&core->runs) + 2 <= core->config.attempts_max;
    if (wasted || core->host_busy || !room)
        return 0;
    return n_useful (find (core, index), key, job->range->use[index]);
}

/* A trial on the slots' own processor says something only while they rest. But they do not wait for a kernel to be
 * compiled, nor for a trial that takes much longer than it should. */
static bool is_tried_alone (pxi_core *core, const pxi_job *job, uint64_t key, uint32_t index)
{
    const pxi_device *device = find (core, index);
    const pxi_speed *speed = pxi_rank_speed (&core->devices->rank, key, index);
    if (device->look.processor || !speed)
        return false;
    if (!n_held_for (device, key))
        return can_take (core, job, key, index) != 0;
    bool expected = speed->item_cost && device->busy_until_ns > device->held_ns;
    uint64_t takes_ns = expected ? device->busy_until_ns - device->held_ns : 0;
    uint64_t until_ns = device->held_ns + TRIED_NS + pxi_min (takes_ns, TRIED_NS);
    if (core->now_ns >= until_ns)
        return false;
    pxi_device_wake_at (core, until_ns);
    return true;
}

static pxi_rank_use slots_use (pxi_core *core, const pxi_job *job, uint64_t key)
{
    for (uint32_t i = 1; core->devices && i <= core->devices->n; i++) {
        if (job->range->use[i] == PXI_RANK_TRIAL && is_tried_alone (core, job, key, i))
            return PXI_RANK_NO;
    }
    return (pxi_rank_use)job->range->use[0];
}

static void tell_slots (pxi_core *core, pxi_job *job, pxi_rank_use use)
{
    if (job->range->reported && job->range->reported_use == use)
        return;
    job->range->reported = true;
    job->range->reported_use = use;
    job->range->reported_ns = core->now_ns;
    ACT (core, PXI_DO_RANGE, .job = job->id, .task = job->range->task, .count = use);
    SAY (core, "range of t%u -> slots %s", job->range->task,
         use == PXI_RANK_NO      ? "leave it to devices"
         : use == PXI_RANK_TRIAL ? "try it"
                                 : "take part");
}

/* Slots still have chunks when they are told to rest. Return whether a trial waits for these, for a while. */
static bool waits_for_slots (pxi_core *core, const pxi_job *job, uint64_t key, uint32_t index)
{
    uint64_t until_ns = job->range->reported_ns + TRIED_NS;
    if (job->range->use[index] != PXI_RANK_TRIAL || job->range->reported_use != PXI_RANK_NO ||
        !is_tried_alone (core, job, key, index) || !n_active (core) || core->now_ns >= until_ns)
        return false;
    pxi_device_wake_at (core, until_ns);
    return true;
}

/* A system may need 10 ms to spread a device's threads over its processors, so short trials say too little. */
static bool take_for (pxi_core *core, pxi_job *job, uint64_t key, uint32_t index)
{
    pxi_action *action;
    const pxi_take what = {.n_slots = 1, .device = index, .device_key = key};
    if (!pxi_device_hold (core, index, key))
        return false;
    if (!pxi_place_take (core, job, &what, &action)) {
        pxi_device_release (core, index, key);
        return false;
    }
    action->task = job->range->task;
    action->memory_bytes = find (core, index)->look.memory_bytes;
    action->queue_ns = queue_ns (core, index);
    const pxi_speed speed = pxi_rank_offer (&core->devices->rank, key, index, job->range->n_items);
    action->fixed_ns = speed.fixed_ns;
    action->item_cost = speed.item_cost;
    action->wave = speed.wave;
    if (job->range->use[index] == PXI_RANK_TRIAL)
        action->item_cost = (action->item_cost + TRIAL_HOPE - 1) / TRIAL_HOPE;
    return true;
}

static void use_own (pxi_core *core, pxi_job *job)
{
    uint64_t key = pxi_device_key (job->module, job->range->task);
    if (job->range->choose)
        choose (core, job, key, job->range->n_items, job->range->flags & PXI_RANGE_NEEDS_DEVICE,
                job->range->use);
    job->range->choose = false;
    tell_slots (core, job, slots_use (core, job, key));
    for (uint32_t i = 1; core->devices && i <= core->devices->n; i++) {
        bool more = !waits_for_slots (core, job, key, i);
        while (more && can_take (core, job, key, i))
            more = take_for (core, job, key, i);
    }
}

void pxi_device_seek (pxi_core *core, pxi_job *job)
{
    if (core->now_ns < job->place.short_until_ns)
        return;
    pxi_launch_look (core, job);
    if (!job->range->n_items)
        return;
    if (!job->unfit_here)
        use_own (core, job);
    pxi_ask_others (core, job);
}

/* ---- what was cut for a device -------------------------------------------------------------- */

static bool run_here (pxi_core *core, pxi_subtask *subtask, uint32_t device)
{
    const pxi_run *run = pxi_worker_redo (core, subtask, device, false);
    if (!run)
        return false;
    subtask->state = SUBTASK_AWAY;
    if (subtask->range_flags)
        pxi_launch_tried (core, subtask->job, NULL, device);
    SAY (core, "s%llu.%u -> device %u here", SAY_KEY (run->spec.key), device);
    return true;
}

void pxi_device_repeat (pxi_core *core, pxi_job *job, uint64_t key)
{
    if (job->unfit_here || core->host_busy)
        return;
    for (uint32_t i = 1; core->devices && i <= core->devices->n; i++) {
        const pxi_device *device = find (core, i);
        if (device->n_held || !may_run (core, job, key, i) ||
            pxi_refusals_hold (&device->failed, key, core->now_ns))
            continue;
        const pxi_speed *speed = pxi_rank_speed (&core->devices->rank, key, i);
        const pxi_repeater repeater = {.device = i, .speed = speed ? *speed : (pxi_speed){0}};
        pxi_subtask *late = pxi_repeat_find (core, job, key, &repeater);
        if (!late || !pxi_worker_redo (core, late, i, true))
            continue;
        pxi_launch_tried (core, job, NULL, i);
        SAY (core, "s%llu late and device %u free here -> redone here", SAY_ID (late->id), i);
    }
}

static void taken_here (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event)
{
    bool wasted = true;
    for (uint32_t i = 0; i < event->n_taken; i++) {
        pxi_subtask *subtask = pxi_branch_subtask (core, job, &event->taken[i]);
        bool fits = subtask && i == 0 && subtask->spec.n_items;
        if (fits)
            pxi_launch_cut (subtask, take);
        wasted &= !(fits && run_here (core, subtask, take->device));
        if (subtask && pxi_list_is_empty (&subtask->attempts))
            pxi_branch_give_back (core, subtask);
    }
    if (wasted && !pxi_launch_is_newer (job, take))
        job->range->wasted |= 1u << take->device;
}

/* The last SURPLUS tells how much of the range was left then; this peer knows what was cut since. A SURPLUS that came
 * after the TAKE may know of it: counted twice, the chunk would hide the end of the range, and nobody would do it. */
static void count_off (pxi_job *job, const pxi_take *take, const pxi_event *event)
{
    if (take->n_reports != job->range->n_reports)
        return;
    for (uint32_t i = 0; i < event->n_taken; i++) {
        uint64_t n = event->taken[i].attempt.n_items;
        job->range->n_items -= pxi_min (n, job->range->n_items);
    }
}

void pxi_device_taken (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event)
{
    if (take->peer)
        take->peer->devices->n_questions--;
    else
        pxi_device_release (core, take->device, take->device_key);
    core->seek_pending = true;
    if (!job)
        return;
    count_off (job, take, event);
    if (take->peer)
        pxi_ask_taken (core, job, take, event);
    else
        taken_here (core, job, take, event);
}

/* ---- runs on this peer's -------------------------------------------------------------------- */

void pxi_device_begins (pxi_core *core, const pxi_run *run)
{
    pxi_device *device = find (core, run->spec.device);
    uint64_t ns =
        pxi_rank_ns (&core->devices->rank, run_key (run), run->spec.device, run->spec.n_items);
    uint64_t from_ns = pxi_max (device->busy_until_ns, core->now_ns);
    device->busy_until_ns = from_ns + pxi_min (ns, BUSY_MAX_NS);
}

static void failed (pxi_core *core, const pxi_run *run, const pxi_event *event)
{
    pxi_device *device = find (core, run->spec.device);
    uint64_t pause_ns = event->device_refused ? REFUSED_NS : FAILED_NS << device->n_failed;
    device->n_failed += !event->device_refused && device->n_failed < FAILED_DOUBLINGS;
    if (event->device_banned) {
        ban (core, run_key (run), run->spec.device, core->now_ns + PXI_DEVICE_BAN_NS);
        device->n_failed = 0;
    } else {
        uint64_t until_ns = core->now_ns + pause_ns;
        pxi_refusals_add (&device->failed, run_key (run), until_ns);
        pxi_device_wake_at (core, until_ns);
    }
    SAY (core, "s%llu.%u failed on device %u -> %s", SAY_KEY (run->spec.key), run->spec.device,
         event->device_banned ? "banned for this task" : "not tried for a while");
}

/* Learn from a chunk that has ended on a device. The caller decides where the chunk goes. */
void pxi_device_finished (pxi_core *core, const pxi_run *run, const pxi_event *event)
{
    pxi_device *device = find (core, run->spec.device);
    if (!device)
        return;
    run->job->range->choose = true;
    device->ended_ns = core->now_ns;
    if (event->device_failed) {
        failed (core, run, event);
        return;
    }
    if (device->n_held == 1)
        device->busy_until_ns = core->now_ns;
    /* A kernel cannot be interrupted, so a chunk that has lost a race is a measure, too. */
    if (run->stopped ? !event->run_ns : event->result != PXI_RESULT_OK)
        return;
    device->n_failed = 0;
    if (event->first)
        pxi_rank_ready (&core->devices->rank, run_key (run), run->spec.device);
    else
        pxi_rank_learn (&core->devices->rank, run_key (run), run->spec.device, run->spec.n_items,
                        device->look.processor ? event->run_ns : alone_ns (core, event->run_ns),
                        event->run_ns);
}

/* Bar a task from a device on which its results differ from C's, as the peer `found_by` has found. */
static void ban_wrong (pxi_core *core, uint32_t index, uint64_t module, uint32_t task,
                       uint64_t found_by)
{
    uint64_t key = pxi_device_key (module, task);
    if (!find (core, index) || is_banned (core, key, index))
        return;
    ban (core, key, index, UINT64_MAX);
    ACT (core, PXI_DO_BAN, .device = index, .module = module, .task = task, .peer = found_by);
    SAY (core, "t%u on device %u here computes what C does not -> barred", task, index);
    choose_all (core);
}

void pxi_device_wrong (pxi_core *core, const pxi_event *event)
{
    if (event->peer == core->self.id)
        ban_wrong (core, event->device, event->module, event->task, core->self.id);
    else
        pxi_ask_wrong (core, event);
}

void pxi_device_declined (pxi_core *core, const pxi_peer *from, const pxi_decline_message *decline)
{
    ban_wrong (core, decline->device, decline->module, decline->task, from->record.id);
}

/* ---- serving -------------------------------------------------------------------------------- */

static void offer (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe, uint32_t index,
                   uint8_t use, uint64_t key)
{
    const pxi_device *device = find (core, index);
    uint32_t n = n_useful (device, key, use), n_slots = 0;
    n = pxi_min (n, probe->n_slots);
    while (n_slots < n && pxi_device_hold (core, index, key))
        n_slots++;
    pxi_lease *lease = n_slots ? pxi_lease_give (core, from, n_slots, index, key) : NULL;
    if (!lease) {
        while (n_slots--)
            pxi_device_release (core, index, key);
        pxi_worker_busy (core, from, probe, false, BUSY_MAX_NS);
        return;
    }
    pxi_sent_flush (core);
    pxi_message *message = SEND (core, from, PXI_OFFER,
                                 .offer = {.probe = probe->id,
                                           .job = probe->job,
                                           .lease = lease->id,
                                           .n_slots = n_slots,
                                           .lease_ns = pxi_lease_ttl_ns (from),
                                           .device = index,
                                           .device_class = device->look.class,
                                           .memory_bytes = device->look.memory_bytes,
                                           .queue_ns = queue_ns (core, index)});
    const pxi_speed speed = pxi_rank_offer (&core->devices->rank, key, index, probe->n_items);
    message->offer.wave = speed.wave;
    if (use == PXI_RANK_YES) { /* of a trial the master expects nothing */
        message->offer.fixed_ns = speed.fixed_ns;
        message->offer.item_cost = speed.item_cost;
    }
    SAY (core, "probe from %s for a device -> device %u, %u slots leased", pxi_core_name (from),
         index, n_slots);
}

/* Return how long it takes until one of the device's slots may be free. */
static uint64_t busy_for_ns (const pxi_core *core, const pxi_device *device)
{
    uint64_t left_ns =
        device->busy_until_ns > core->now_ns ? device->busy_until_ns - core->now_ns : 0;
    uint64_t ns = left_ns / (device->n_held ? device->n_held : 1);
    return ns < BUSY_MIN_NS ? BUSY_MIN_NS : pxi_min (ns, BUSY_MAX_NS);
}

/* Return how long the asker should not ask again for this task. After a short range only briefly: for a long one our
 * device may be worth it. */
static uint64_t not_better_ns (const pxi_core *core, uint64_t key, uint64_t n_items)
{
    uint64_t slots_ns = pxi_rank_ns (&core->devices->rank, key, 0, n_items);
    return slots_ns < NOT_BETTER_NS / NOT_BETTER_TIMES ? slots_ns * NOT_BETTER_TIMES
                                                       : NOT_BETTER_NS;
}

/* Return whether device `a` is to be offered before `b`: it has fewer chunks, or has waited longer for an offer. */
static bool comes_first (const pxi_device *a, const pxi_device *b)
{
    return !b || (a->n_held != b->n_held ? a->n_held < b->n_held : a->held_ns < b->held_ns);
}

/* Offer a device with a free slot that suits the task. If all are busy, say for how long. */
static void answer (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe)
{
    uint64_t key = pxi_device_key (probe->module, probe->task), busy_ns = UINT64_MAX;
    uint8_t use[1 + PXI_DEVICES_MAX];
    uint32_t best = 0;
    choose (core, NULL, key, probe->n_items, probe->needs_device, use);
    for (uint32_t i = 1; i <= core->devices->n; i++) {
        const pxi_device *device = find (core, i);
        if (use[i] == PXI_RANK_NO)
            continue;
        if (n_useful (device, key, use[i]) && comes_first (device, find (core, best)))
            best = i;
        uint64_t ns = busy_for_ns (core, device);
        busy_ns = pxi_min (ns, busy_ns);
    }
    if (best) {
        offer (core, from, probe, best, use[best], key);
        return;
    }
    if (busy_ns == UINT64_MAX && probe->needs_device && pxi_device_is_candidate (core, NULL, key))
        busy_ns = REFUSED_NS; /* a device pauses, or is too slow beside one that does */
    if (busy_ns != UINT64_MAX) {
        pxi_worker_busy (core, from, probe, false, busy_ns);
        return;
    }
    bool any = false, banned = true;
    for (uint32_t i = 1; i <= core->devices->n; i++) {
        any |= find (core, i)->look.usable;
        banned &= !find (core, i)->look.usable || is_banned (core, key, i);
    }
    pxi_worker_cannot (core, from, probe, PX_ENOBODY,
                       (any && banned) || probe->needs_device
                           ? BANNED_NS
                           : not_better_ns (core, key, probe->n_items));
}

void pxi_device_asked (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe)
{
    if (core->searches_devices && probe->needs_device)
        pxi_worker_busy (core, from, probe, false, SEARCH_NS);
    else if (!core->devices || !probe->n_items)
        pxi_worker_cannot (core, from, probe, PX_ENOBODY, BANNED_NS);
    else if (core->host_busy)
        pxi_worker_busy (core, from, probe, false, BUSY_MAX_NS);
    else
        answer (core, from, probe);
}
