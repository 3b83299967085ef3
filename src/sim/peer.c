/* A virtual peer: one core, one virtual executor per job, the blobs that their ids stand for.
 *
 * The same loop as the real agent's: an event goes into the core, its actions are carried out in order,
 * the executors' notices go in next, and so on until nothing is left at this instant. A paused peer takes
 * no step: its mail is kept and read first when it resumes, then its deadlines (core.h asks for that
 * order); its threads' bursts end later by as long as it stood still. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/state.h"

enum { ENTRIES_MAX = 1 << 22 };

struct queued { /* a notice on its way to the core */
    pxi_list in_peer;
    pxi_event event;
    uint64_t at_ns;
};

pxi_address pxi_sim_peer_address (const pxi_sim_peer *peer)
{
    const uint32_t index = peer->index;
    return (pxi_address){.kind = 4,
                         .port = 7000 + peer->n_moves,
                         .ip = {10, (uint8_t)(index >> 16), (uint8_t)(index >> 8), (uint8_t)index}};
}

uint64_t pxi_sim_peer_own_ns (const pxi_sim_peer *peer)
{
    uint64_t now_ns = peer->world->time.now_ns;
    return now_ns - (peer->frozen_ns - pxi_above (peer->paused_until_ns, now_ns));
}

/* A clock that runs at a rate of its own: t + t x ppm / 1,000,000. */
static uint64_t local_ns (const pxi_sim_peer *peer, uint64_t world_ns)
{
    int64_t ppm = peer->config->clock_ppm;
    return world_ns + (uint64_t)((int64_t)(world_ns / 1000) * ppm / 1000);
}

/* The first instant at which its clock says so. */
static uint64_t world_ns (const pxi_sim_peer *peer, uint64_t wanted_ns)
{
    int64_t ppm = peer->config->clock_ppm;
    if (!ppm)
        return wanted_ns;
    uint64_t rate = (uint64_t)(1000000 + ppm);
    uint64_t at_ns = wanted_ns / rate * 1000000 + wanted_ns % rate * 1000000 / rate;
    while (at_ns && local_ns (peer, at_ns - 1) >= wanted_ns)
        at_ns--;
    while (local_ns (peer, at_ns) < wanted_ns)
        at_ns++;
    return at_ns;
}

uint64_t pxi_sim_peer_now_ns (const pxi_sim_peer *peer)
{
    return local_ns (peer, peer->world->time.now_ns);
}

uint32_t pxi_sim_peer_view (const pxi_sim_peer *peer)
{
    uint32_t n = pxi_core_peers (peer->core, pxi_sim_peer_now_ns (peer), peer->world->peer_looks,
                                 PXI_VIEW_MAX);
    return n < PXI_VIEW_MAX ? n : PXI_VIEW_MAX;
}

const pxi_peer_look *pxi_sim_peer_find (const pxi_sim_peer *peer, uint64_t other)
{
    const pxi_peer_look *looks = peer->world->peer_looks;
    for (uint32_t i = 0, n = pxi_sim_peer_view (peer); i < n; i++) {
        if (looks[i].record.id == other)
            return &looks[i];
    }
    return NULL;
}

/* ---- the port of its executors ---------------------------------------------------------------- */

uint64_t pxi_sim_peer_blob (pxi_sim_peer *peer, const pxi_payload *payload)
{
    pxi_payload *copy = pxi_sim_zeroed (1, sizeof *copy);
    *copy = *payload;
    copy->room = PXI_ROOM_NONE;
    bool put = pxi_map_put_pointer (&peer->blobs, ++peer->next_blob, copy);
    PXI_ASSERT (put);
    return peer->next_blob;
}

static void blob_forget (pxi_sim_peer *peer, uint64_t blob)
{
    pxi_sim_data_forget (peer, blob);
    pxi_payload *payload = pxi_map_remove_pointer (&peer->blobs, blob);
    if (!payload)
        pxi_check_broken (peer, "blob %llu forgotten, and not there", (ull)blob);
    free (payload);
}

static bool goes_wrong (pxi_world *world, pxi_wrong how)
{
    if (world->config.wrong != how || world->gone_wrong)
        return false;
    world->gone_wrong = true;
    return true;
}

static uint64_t port_blob_new (void *context, const pxi_payload *payload)
{
    pxi_sim_executor *executor = context;
    pxi_world *world = executor->peer->world;
    pxi_payload made = *payload;
    if (made.hash && !made.cancelled && goes_wrong (world, PXI_WRONG_RESULT))
        made.hash ^= 1;
    return pxi_sim_peer_blob (executor->peer, &made);
}

static const pxi_payload *port_blob (void *context, uint64_t blob)
{
    pxi_sim_executor *executor = context;
    return pxi_map_pointer (&executor->peer->blobs, blob);
}

static uint64_t port_now_ns (void *context)
{
    pxi_sim_executor *executor = context;
    return executor->peer->world->time.now_ns;
}

/* The core hears this after all that the executors have told so far. */
static void queue (pxi_sim_peer *peer, const pxi_event *event)
{
    struct queued *queued = pxi_sim_zeroed (1, sizeof *queued);
    *queued = (struct queued){.event = *event, .at_ns = peer->last_notice_ns};
    pxi_list_add_last (&peer->notices, &queued->in_peer);
}

static void queued_free (struct queued *queued)
{
    pxi_list_remove (&queued->in_peer);
    free ((void *)queued->event.taken);
    free ((void *)queued->event.data);
    free ((void *)queued->event.entry);
    free ((void *)queued->event.requests);
    free (queued);
}

void pxi_sim_peer_tell (pxi_sim_peer *peer, const pxi_event *event)
{
    pxi_world *world = peer->world;
    uint64_t at_ns = world->time.now_ns;
    if (world->config.notice_ns)
        at_ns += pxi_prng_below (&world->prng, world->config.notice_ns + 1);
    if (at_ns > peer->last_notice_ns) /* one socket, one order */
        peer->last_notice_ns = at_ns;
    queue (peer, event);
}

static void port_notice (void *context, const pxi_event *event)
{
    const pxi_sim_executor *executor = context;
    pxi_event told = *event;
    if (event->kind == PXI_EV_FINISHED && event->run == executor->root &&
        executor->job->config->copies) {
        told.outcome = pxi_sim_heir_blob (executor->peer, &told);
        told.outcome_bytes = event->size_bytes;
    }
    pxi_sim_peer_tell (executor->peer, &told);
}

/* After what is at hand, and sometimes a while later: its agent is busy then. */
static void queue_flush (pxi_sim_peer *peer)
{
    if (peer->flush_queued || !pxi_core_gathers (peer->core))
        return;
    peer->flush_queued = true;
    pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_FLUSH});
}

/* Count the time of an attempt: as done if the work is done for the first time, else as wasted. */
static void count_work (pxi_sim_peer *peer, const pxi_burst *burst, bool done)
{
    pxi_world *world = peer->world;
    if (!world->config.counts_work)
        return;
    uint64_t spent_ns = (burst->left_ns ? 0 : pxi_sim_peer_own_ns (peer)) - burst->from_ns;
    bool first = done && !burst->cancelled && !pxi_map_get (&world->done, burst->work, NULL);
    if (first)
        pxi_map_put (&world->done, burst->work, 1);
    peer->worked_ns += spent_ns;
    *(first ? &world->report.done_ns : &world->report.wasted_ns) += spent_ns;
}

static void burst_ends (void *owner);

void pxi_sim_peer_set_burst (pxi_sim_peer *peer, pxi_burst *burst, uint64_t at_ns)
{
    burst->peer = peer;
    burst->frozen_ns = peer->frozen_ns;
    pxi_alarm_set (&peer->world->time, &burst->alarm, burst_ends, burst, at_ns);
}

static void port_burst (void *context, pxi_burst *burst)
{
    pxi_sim_executor *executor = context;
    pxi_sim_peer *peer = executor->peer;
    const pxi_world_config *config = &peer->world->config;
    uint64_t length_ns = burst->length_ns;
    if (config->takes_ns && length_ns)
        length_ns = config->takes_ns (config->takes_context, length_ns);
    length_ns = length_ns * 1000 / peer->speed_permille;
    if (goes_wrong (peer->world, PXI_WRONG_HANG))
        length_ns = UINT64_MAX / 2;
    peer->world->longest_ns = pxi_max (peer->world->longest_ns, length_ns);
    burst->from_ns = pxi_sim_peer_own_ns (peer);
    burst->began_ns = peer->world->time.now_ns;
    pxi_sim_peer_set_burst (peer, burst, peer->world->time.now_ns + (length_ns ? length_ns : 1));
    burst->left_ns = 0;
    executor->job->served |= pxi_workload_size_bit (burst->cpus);
    pxi_list_add_first (&executor->bursts, &burst->in_executor);
    pxi_sim_idle_starts (peer, &(pxi_resources){.cpus = burst->cpus});
    pxi_sim_suspension_apply (executor);
}

static void port_burst_drop (void *context, pxi_burst *burst)
{
    pxi_sim_executor *executor = context;
    count_work (executor->peer, burst, false);
    pxi_list_remove (&burst->in_executor);
    pxi_alarm_clear (&executor->peer->world->time, &burst->alarm);
}

static void port_burst_cancel (void *context, pxi_burst *burst)
{
    pxi_sim_executor *executor = context;
    const pxi_world *world = executor->peer->world;
    uint64_t looks_ns = world->time.now_ns + world->config.look_ns;
    pxi_sim_suspension_apply (executor);
    if (world->config.look_ns && pxi_alarm_at_ns (&burst->alarm) > looks_ns)
        pxi_sim_peer_set_burst (executor->peer, burst, looks_ns);
}

static bool port_crashes (void *context, uint64_t state)
{
    pxi_sim_executor *executor = context;
    pxi_sim_job *job = executor->job;
    executor->peer->world->report.n_tasks_run++;
    job->served |= job->config->tree.sized_ppm ? 0 : pxi_workload_size_bit (0);
    if (!job->crashes_left || state != job->serial.pick_state)
        return false;
    job->crashes_left -= job->crashes_left != UINT32_MAX;
    pxi_world_say (executor->peer->world, executor->peer->name, "(a task crashes its executor)");
    return true;
}

static void port_evaluation (void *context, const pxi_request_name *name, pxi_evaluation what)
{
    pxi_sim_request_evaluated (((pxi_sim_executor *)context)->peer, name, what);
}

static void port_starts_once (void *context, uint64_t state)
{
    const pxi_sim_executor *executor = context;
    pxi_map *begun = &executor->peer->world->begun_once;
    uint64_t task = pxi_mix64 (state ^ pxi_mix64 (executor->job->index + 1));
    if (pxi_map_get (begun, task, NULL))
        pxi_check_broken (executor->peer, "once: a task of j%u starts again",
                          executor->job->index + 1);
    pxi_map_put (begun, task, 1);
}

static void port_broken (void *context, const char *format, ...)
{
    pxi_sim_executor *executor = context;
    char text[256];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (text, sizeof text, format, arguments);
    va_end (arguments);
    pxi_check_broken (executor->peer, "executor: %s", text);
}

/* ---- executors -------------------------------------------------------------------------------- */

pxi_sim_executor *pxi_sim_peer_executor (const pxi_sim_peer *peer, pxi_job_id job)
{
    return PXI_LIST_FIND (pxi_sim_executor, executor, in_peer, &peer->executors,
                          pxi_same_job (executor->job->id, job));
}

static pxi_sim_executor *executor_new (pxi_sim_peer *peer, pxi_sim_job *job)
{
    pxi_sim_executor *executor = pxi_sim_zeroed (1, sizeof *executor);
    executor->peer = peer;
    executor->job = job;
    pxi_list_init (&executor->bursts);
    executor->port = (pxi_virtual_port){
        .context = executor,
        .notice = port_notice,
        .burst = port_burst,
        .burst_drop = port_burst_drop,
        .burst_cancel = port_burst_cancel,
        .blob_new = port_blob_new,
        .blob = port_blob,
        .now_ns = port_now_ns,
        .crashes = port_crashes,
        .evaluation = port_evaluation,
        .starts_once = port_starts_once,
        .broken = port_broken,
    };
    pxi_virtual_config config = {
        .job = job->id,
        .tree = &job->config->tree,
        .module = pxi_sim_program_module (job->config),
        .slots = peer->config->slots,
        .peer = peer->id,
        .processor = peer->config->processor,
        .devices = peer->config->n_devices > 0,
        .has_one_worker = peer->config->has_one_worker,
        .names = &job->names,
        .next_id = &peer->next_id,
        .port = &executor->port,
    };
    executor->virtual = pxi_virtual_new (&config);
    PXI_ASSERT (executor->virtual);
    pxi_list_add_last (&peer->executors, &executor->in_peer);
    pxi_sim_start_executor (peer, executor);
    return executor;
}

static void executor_free (pxi_sim_executor *executor)
{
    pxi_list_remove (&executor->in_peer);
    pxi_virtual_free (&executor->virtual);
    free (executor);
}

void pxi_sim_peer_die (pxi_sim_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
        pxi_virtual_die (executor->virtual, 0);
    }
    pxi_sim_peer_notices_due (peer);
}

/* ---- actions ---------------------------------------------------------------------------------- */

void pxi_sim_peer_unreachable (pxi_sim_peer *peer, const pxi_sim_peer *other)
{
    queue (peer, &(pxi_event){.kind = PXI_EV_UNREACHABLE, .peer = other->id});
}

void pxi_sim_peer_refused (pxi_sim_peer *peer, const pxi_sim_peer *other)
{
    queue (peer, &(pxi_event){.kind = PXI_EV_UNREACHED,
                              .address = pxi_sim_peer_address (other),
                              .flag = true});
}

static void run_on_device (pxi_sim_peer *peer, const pxi_action *action)
{
    const pxi_payload *input = pxi_map_pointer (&peer->blobs, action->attempt.blob);
    uint32_t n = peer->config->n_devices;
    bool fits = input && input->node.n_items == action->attempt.n_items &&
                action->attempt.device <= n && action->attempt.n_items;
    if (fits)
        pxi_sim_device_run (peer, action, &input->node);
    else
        pxi_check_broken (peer, "run %llu on device %u: no chunk, or no such device",
                          (ull)action->run, action->attempt.device);
}

/* The job has an executor in name only: what it is given is refused. */
static void cannot_run (pxi_sim_peer *peer, const pxi_sim_executor *executor,
                        const pxi_action *action)
{
    const pxi_event unable = {
        .kind = PXI_EV_MODULE, .module = action->attempt.module, .flag = true};
    pxi_sim_peer_tell (peer, &unable);
    pxi_virtual_refuse (executor->virtual, action->run, PXI_RESULT_CANNOT);
}

void pxi_sim_peer_run (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action)
{
    pxi_sim_executor *executor = pxi_sim_peer_executor (peer, action->job);
    if (!executor)
        executor = executor_new (peer, job);
    if (action->root)
        executor->root = action->run;
    pxi_virtual_expect (executor->virtual, action, action->root && job->config->copies);
    if (action->flag)
        pxi_virtual_refuse (executor->virtual, action->run, PXI_RESULT_CRASHED);
    else if (peer->unable && !executor->root &&
             (action->peer ||
              !(action->attempt.stays || action->attempt.n_data || action->attempt.resources.cpus)))
        cannot_run (peer, executor, action);
    else if (peer->config->other_user && action->peer)
        pxi_virtual_refuse (executor->virtual, action->run, PXI_RESULT_CANNOT);
    else
        pxi_virtual_run (executor->virtual, action);
}

static void do_run (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_sim_job *job = pxi_world_job_find (peer->world, action->job);
    if (!job) {
        pxi_check_broken (peer, "run of a job that does not exist");
        return;
    }
    pxi_sim_program_runs (peer, action->attempt.module);
    pxi_sim_need_runs (peer, job, action);
    pxi_sim_resources_run (peer, job, action);
    peer->n_runs++;
    if (action->attempt.device) {
        run_on_device (peer, action);
        return;
    }
    if (!action->root || !pxi_sim_start_holds (peer, job, action))
        pxi_sim_peer_run (peer, job, action);
}

static void complete_root (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_sim_job *job = pxi_world_job_find (peer->world, action->job);
    const pxi_payload *payload = pxi_map_pointer (&peer->blobs, action->blob);
    if (job && job->config->copies)
        pxi_sim_heir_complete (peer, job, action, payload);
    else if (job)
        pxi_check_root (peer->world, job, action, payload);
    if (action->blob)
        blob_forget (peer, action->blob);
}

static void hear_outcome (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_sim_job *job = pxi_world_job_find (peer->world, action->job);
    const pxi_payload *payload = pxi_map_pointer (&peer->blobs, action->blob);
    if (job && payload)
        pxi_sim_heir_outcome (peer, job, payload);
    else if (job && !action->blob) /* it may have been cut off from peers that know the job */
        pxi_world_say (peer->world, peer->name, "(its application hears that the job is lost)");
    else
        pxi_check_broken (peer, "the outcome of a job that does not exist, or without a payload");
}

static void do_complete (pxi_sim_peer *peer, pxi_virtual *virtual, const pxi_action *action)
{
    const pxi_payload *payload = action->blob ? pxi_map_pointer (&peer->blobs, action->blob) : NULL;
    if (action->blob && !payload)
        pxi_check_broken (peer, "outcome of s%llu: its blob is not there", (ull)action->subtask);
    pxi_virtual_complete (virtual, action, payload);
    if (payload && !action->flag)
        blob_forget (peer, action->blob);
}

static void do_read (pxi_sim_peer *peer, pxi_virtual *virtual, const pxi_action *action)
{
    const pxi_payload *bytes = pxi_map_pointer (&peer->blobs, action->blob);
    pxi_payload part = {0};
    if (bytes)
        part = pxi_sim_data_part (bytes, action->offset, action->data.size);
    pxi_virtual_data (virtual, action, action->blob ? &part : NULL);
}

static void close_job (pxi_sim_peer *peer, pxi_sim_executor *executor)
{
    pxi_virtual_look look;
    pxi_virtual_read (executor->virtual, &look);
    if (look.runs || look.away)
        pxi_check_broken (peer, "job closed with %u runs and %u subtasks away", look.runs,
                          look.away);
    executor_free (executor);
}

/* Return whether the run has ended, and the core has not heard yet. */
static bool ends (const pxi_sim_peer *peer, uint64_t run)
{
    return PXI_LIST_FIND (struct queued, queued, in_peer, &peer->notices,
                          queued->event.kind == PXI_EV_FINISHED && queued->event.run == run);
}

static void for_executor (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_sim_executor *executor = pxi_sim_peer_executor (peer, action->job);
    if (action->kind == PXI_DO_SLOTS)
        pxi_sim_start_slots (peer, action);
    if (!executor) {
        if (action->kind == PXI_DO_TAKE)
            queue (peer,
                   &(pxi_event){.kind = PXI_EV_TAKEN, .job = action->job, .token = action->token});
        else if (action->kind == PXI_DO_STOP && ends (peer, action->run))
            return; /* a chunk on a device, which needs no executor */
        else if (action->kind != PXI_DO_CLOSE_JOB && action->kind != PXI_DO_SLOTS &&
                 action->kind != PXI_DO_SUSPEND)
            pxi_check_broken (peer, "action %d for a job without an executor", action->kind);
        return;
    }
    pxi_virtual *virtual = executor->virtual;
    switch (action->kind) {
    case PXI_DO_STOP:
        (action->flag ? pxi_virtual_return : pxi_virtual_stop) (virtual, action->run);
        break;
    case PXI_DO_TAKE:
        pxi_virtual_take (virtual, action);
        break;
    case PXI_DO_RANGE:
        pxi_virtual_range (virtual, action);
        break;
    case PXI_DO_GIVE_BACK:
        pxi_sim_need_given_back (peer, executor->job, action);
        if (!action->flag)
            pxi_virtual_give_back (virtual, action->subtask, action->attempts, action->crashes);
        if (action->blob)
            blob_forget (peer, action->blob);
        break;
    case PXI_DO_CAP:
        pxi_virtual_cap (virtual, action->branch, action->flag);
        break;
    case PXI_DO_COMPLETE:
        do_complete (peer, virtual, action);
        break;
    case PXI_DO_ANSWER:
        pxi_virtual_answer (virtual, action, pxi_map_pointer (&peer->blobs, action->blob));
        break;
    case PXI_DO_READ:
        do_read (peer, virtual, action);
        break;
    case PXI_DO_SLOTS:
        pxi_sim_resources_slots (executor, action->count);
        pxi_virtual_slots (virtual, action->count, action->run);
        break;
    case PXI_DO_SUSPEND:
        executor->n_suspended = action->count;
        pxi_sim_suspension_apply (executor);
        break;
    default:
        close_job (peer, executor);
        break;
    }
}

static void carry_out (pxi_sim_peer *peer, const pxi_action *action)
{
    switch (action->kind) {
    case PXI_DO_SEND:
        if (!pxi_sim_journal_holds (peer, action))
            pxi_world_send (peer->world, peer, action);
        break;
    case PXI_DO_RUN:
        do_run (peer, action);
        break;
    case PXI_DO_COMPLETE:
        if (action->root)
            complete_root (peer, action);
        else
            for_executor (peer, action);
        break;
    case PXI_DO_STOP:
        if (!pxi_sim_device_stop (peer, action->run) && !pxi_sim_start_stop (peer, action->run))
            for_executor (peer, action);
        break;
    case PXI_DO_OUTCOME:
        hear_outcome (peer, action);
        break;
    case PXI_DO_RECUR:
        pxi_sim_periodic_recur (peer, action);
        break;
    case PXI_DO_PIECE:
        pxi_sim_relay_apply (peer, action);
        break;
    case PXI_DO_RECORD:
        pxi_sim_journal_write (peer, action->entry);
        break;
    case PXI_DO_BAN: /* the core alone keeps the task off the device */
        break;
    case PXI_DO_SPILL:
        pxi_sim_data_spill (peer, action->blob);
        break;
    case PXI_DO_READ:
    case PXI_DO_RANGE:
    case PXI_DO_TAKE:
    case PXI_DO_GIVE_BACK:
    case PXI_DO_CAP:
    case PXI_DO_ANSWER:
    case PXI_DO_SLOTS:
    case PXI_DO_SUSPEND:
    case PXI_DO_CLOSE_JOB:
        for_executor (peer, action);
        break;
    case PXI_DO_FORGET:
        blob_forget (peer, action->blob);
        break;
    case PXI_DO_REFUSED:
        pxi_check_broken (peer, "refused by the cluster");
        break;
    case PXI_DO_COMPARE:
        pxi_sim_verify_compare (peer, action);
        break;
    case PXI_DO_VERIFIED:
        pxi_sim_verify_told (peer, action);
        if (action->blob)
            blob_forget (peer, action->blob);
        break;
    case PXI_DO_CUT_OFF:
        if (peer->n_noticed != peer->n_moves)
            queue (peer,
                   &(pxi_event){.kind = PXI_EV_MOVED, .address = pxi_sim_peer_address (peer)});
        peer->n_noticed = peer->n_moves;
        break;
    case PXI_DO_DRAINED:
        peer->drained = true;
        break;
    case PXI_DO_PROGRAM:
        if (!pxi_sim_file_take (peer, action, pxi_map_pointer (&peer->blobs, action->blob)))
            pxi_sim_program_take (peer, action, pxi_map_pointer (&peer->blobs, action->blob));
        if (action->blob)
            blob_forget (peer, action->blob);
        break;
    case PXI_DO_JOINED:
    case PXI_DO_UNREACHED:
    case PXI_DO_VIEW:
        break;
    }
}

/* ---- steps ------------------------------------------------------------------------------------ */

static void step (pxi_sim_peer *peer, const pxi_event *event)
{
    pxi_world *world = peer->world;
    pxi_actions actions;
    pxi_check_before before;
    pxi_event now = *event;
    now.now_ns = pxi_sim_peer_now_ns (peer);
    world->report.n_events++;
    pxi_sim_data_before_step (peer, &now);
    pxi_sim_work_before_step (peer, &now);
    if (event->kind == PXI_EV_FINISHED)
        pxi_sim_resources_release (peer, event->run);
    if (!world->config.unchecked)
        pxi_check_before_step (peer, &now, &before);
    pxi_core_step (peer->core, &now, &actions);
    if (!world->config.unchecked)
        pxi_check_after_step (peer, &now, &before, &actions);
    for (uint32_t i = 0; i < actions.n; i++)
        carry_out (peer, &actions.items[i]);
}

static void tick (void *owner)
{
    pxi_sim_peer *peer = owner;
    if (peer->up && !peer->paused_until_ns) /* resuming looks at the deadlines */
        pxi_sim_peer_event (peer, &(pxi_event){.kind = PXI_EV_TICK});
}

static void set_wake (pxi_sim_peer *peer)
{
    pxi_time *time = &peer->world->time;
    uint64_t wake_ns = pxi_core_wake_ns (peer->core);
    if (wake_ns == UINT64_MAX) {
        pxi_alarm_clear (time, &peer->wake);
        return;
    }
    wake_ns = world_ns (peer, wake_ns);
    if (!pxi_alarm_is_set (&peer->wake) || pxi_alarm_at_ns (&peer->wake) != wake_ns)
        pxi_alarm_set (time, &peer->wake, tick, peer, wake_ns);
}

void pxi_sim_peer_notices_due (void *owner)
{
    pxi_sim_peer *peer = owner;
    pxi_world *world = peer->world;
    while (world->report.verdict == PXI_VERDICT_FINE && !peer->paused_until_ns) {
        struct queued *queued = PXI_LIST_FIRST (struct queued, in_peer, &peer->notices);
        if (!queued)
            break;
        if (queued->at_ns > world->time.now_ns) {
            pxi_alarm_set (&world->time, &peer->notice_alarm, pxi_sim_peer_notices_due, peer,
                           queued->at_ns);
            break;
        }
        peer->flush_queued &= queued->event.kind != PXI_EV_FLUSH;
        pxi_list_remove (&queued->in_peer); /* the step may end this peer */
        step (peer, &queued->event);
        queued_free (queued);
        queue_flush (peer);
    }
    if (pxi_list_is_empty (&peer->notices)) {
        PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
            pxi_virtual_heard (executor->virtual);
        }
        if (!world->config.unchecked && world->report.verdict == PXI_VERDICT_FINE)
            pxi_check_turn (peer);
    }
    set_wake (peer);
    if (peer->drained) /* it goes when the step is over */
        pxi_sim_peer_stop (peer);
}

void pxi_sim_peer_event (pxi_sim_peer *peer, const pxi_event *event)
{
    PXI_ASSERT (peer->up);
    step (peer, event);
    pxi_sim_peer_notices_due (peer);
}

/* The agent finds this out by the digest, or by the size of a part. */
static bool is_refused (const pxi_sim_peer *peer, const pxi_parcel *parcel)
{
    const pxi_message *message = &parcel->message;
    if (peer->n_upgrades != peer->world->peers[parcel->from].n_upgrades)
        return true;
    if (!message->has_bytes)
        return false;
    if (pxi_message_of_requests (message) || message->kind == PXI_VERIFIED ||
        message->kind == PXI_DATA)
        return !parcel->n_payloads;
    bool same = parcel->n_payloads &&
                (message->kind == PXI_SHARED
                     ? pxi_same_shared (&message->shared.name, &parcel->payloads->shared)
                     : parcel->payloads->size_bytes ==
                           pxi_sim_program_part (peer->world, &message->part).size_bytes);
    return !same;
}

/* Make the payloads of a message this peer's. */
static void unpack (pxi_sim_peer *peer, pxi_parcel *parcel)
{
    pxi_message *message = &parcel->message;
    for (uint32_t i = 0; i < pxi_message_attempts (message).n; i++) {
        parcel->attempts[i].blob = pxi_sim_peer_blob (peer, &parcel->payloads[i]);
        parcel->attempts[i].digest = pxi_virtual_digest (&parcel->payloads[i].node);
        const pxi_sim_job *job = pxi_world_job_find (peer->world, parcel->attempts[i].job);
        parcel->attempts[i].owner = job ? job->config->owner : (pxi_job_owner){0};
    }
    for (uint32_t i = 0; i < pxi_message_results (message).n; i++) {
        pxi_returned *returned = &parcel->results[i];
        if (message->kind == PXI_RESULT && returned->result == PXI_RESULT_OK && returned->blob &&
            !returned->stayed.sum && pxi_core_stays (peer->core, returned->key.subtask))
            returned->stayed = pxi_sim_data_keep (peer, &parcel->payloads[i]);
        returned->blob = returned->blob ? pxi_sim_peer_blob (peer, &parcel->payloads[i]) : 0;
    }
    if (message->has_bytes && parcel->n_payloads)
        message->blob = pxi_sim_peer_blob (peer, parcel->payloads);
}

void pxi_sim_peer_deliver (void *owner)
{
    pxi_parcel *parcel = owner;
    pxi_sim_peer *peer = &parcel->world->peers[parcel->to];
    pxi_list_remove (&parcel->in_transfers);
    pxi_list_remove (&parcel->in_sender);
    uint32_t held_max = peer->world->calm ? 0 : peer->world->config.held_max;
    if (peer->up && peer->paused_until_ns && (!held_max || peer->n_held < held_max)) {
        pxi_list_add_last (&peer->held, &parcel->in_held);
        peer->n_held++;
        return;
    }
    if (peer->paused_until_ns) { /* its queue is full */
        free (parcel);
        return;
    }
    parcel->message.is_trusted = pxi_sim_trust (peer, &peer->world->peers[parcel->from]);
    if (peer->up && pxi_message_is_allowed (&parcel->message) && !is_refused (peer, parcel)) {
        unpack (peer, parcel);
        pxi_sim_relay_receive (peer, parcel);
        if (parcel->message.kind == PXI_BRING)
            parcel->message.part.is_offered =
                pxi_sim_file_is_offered (peer, parcel->message.part.module);
        if (parcel->message.kind == PXI_CANCEL)
            pxi_transfer_cancel (peer->world, peer->index, parcel->from, &parcel->message.cancel,
                                 true);
        pxi_event event = {.kind = PXI_EV_MESSAGE,
                           .message = &parcel->message,
                           .sending_ns =
                               pxi_transfer_since_ns (peer->world, peer->index, parcel->from)};
        pxi_sim_peer_event (peer, &event);
        pxi_sim_best_hear (peer, parcel);
    }
    free (parcel);
}

static void burst_ends (void *owner)
{
    pxi_burst *burst = owner;
    pxi_sim_peer *peer = burst->peer;
    peer->world->computed_ns = peer->world->time.now_ns;
    if (burst->frozen_ns != peer->frozen_ns) { /* it stood still meanwhile */
        uint64_t late_ns = peer->frozen_ns - burst->frozen_ns;
        pxi_sim_peer_set_burst (peer, burst, pxi_alarm_at_ns (&burst->alarm) + late_ns);
        return;
    }
    count_work (peer, burst, true);
    pxi_list_remove (&burst->in_executor);
    pxi_virtual_burst_end (burst->executor, burst);
    pxi_sim_peer_notices_due (peer);
}

/* ---- pauses ----------------------------------------------------------------------------------- */

static void resume (void *owner)
{
    pxi_sim_peer *peer = owner;
    pxi_world_say (peer->world, "fault", "%s resumes", peer->name);
    peer->paused_until_ns = 0;
    peer->resumed_own_ns = pxi_sim_peer_own_ns (peer);
    for (pxi_list *link; peer->up && (link = pxi_list_first (&peer->held));) {
        pxi_parcel *parcel = PXI_LIST_ENTRY (link, pxi_parcel, in_held);
        pxi_list_remove (&parcel->in_held);
        peer->n_held--;
        pxi_sim_peer_deliver (parcel);
    }
    if (peer->up)
        pxi_sim_peer_notices_due (peer);
}

void pxi_sim_peer_pause (pxi_sim_peer *peer, uint64_t until_ns)
{
    uint64_t from_ns = peer->paused_until_ns ? peer->paused_until_ns : peer->world->time.now_ns;
    if (!peer->up || until_ns <= from_ns)
        return;
    peer->frozen_ns += until_ns - from_ns;
    pxi_sim_request_peer_lost (peer);
    peer->paused_until_ns = until_ns;
    pxi_alarm_set (&peer->world->time, &peer->resume, resume, peer, until_ns);
}

/* ---- life ------------------------------------------------------------------------------------- */

static void trace_line (void *context, uint64_t now_ns, const char *line)
{
    pxi_sim_peer *peer = context;
    pxi_world_say (peer->world, peer->name, "%s", line);
}

void pxi_sim_peer_init (pxi_world *world, pxi_sim_peer *peer, uint32_t index)
{
    peer->world = world;
    peer->index = index;
    peer->config = &world->config.peers[index];
    peer->id = index + 1;
    peer->speed_permille = peer->config->speed_permille;
    snprintf (peer->name, sizeof peer->name, "w%u", index + 1);
    pxi_sim_program_start (peer);
    pxi_prng_init (&peer->prng, pxi_mix64 (world->config.seed + 31 * (peer->id + 1)));
    PXI_LISTS_INIT (&peer->held, &peer->notices, &peer->executors, &peer->chunks, &peer->starts,
                    &peer->leases, &peer->holdings, &peer->journal.entries, &peer->journal.held,
                    &peer->transfers);
    peer->wall_ahead_ns = peer->config->wall_ahead_ns;
    pxi_map *maps[] = {&peer->blobs,    &peer->came,    &peer->arrived,   &peer->crashed,
                       &peer->unwanted, &peer->nowhere, &peer->idle_there};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], ENTRIES_MAX, 1);
}

static pxi_peer_record record_of (const pxi_sim_peer *peer)
{
    pxi_peer_record record = {
        .id = peer->id,
        .incarnation = peer->incarnation ? peer->incarnation : 1,
        .address = pxi_sim_peer_address (peer),
        .slots = (uint16_t)peer->config->slots,
        .processor = 1 + peer->config->processor,
        .anchor = peer->config->anchor,
    };
    if (peer->config->guest)
        record.flags |= PXI_PEER_GUEST;
    memcpy (record.name, peer->name, sizeof record.name);
    pxi_sim_program_record (peer, &record);
    return record;
}

/* At the very beginning those count too whose turn to start has not come. */
static bool is_there (const pxi_world *world, uint32_t index)
{
    return world->peers[index].up || (!world->time.now_ns && !world->config.peers[index].absent);
}

/* A cluster that has been up for a while: what gossip would have told it by now. */
static void tell_known (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    pxi_peer_record records[PXI_RECORDS_MAX];
    for (uint32_t told = 0; told < world->config.known;) {
        uint32_t n = 0;
        while (n < PXI_RECORDS_MAX && told++ < world->config.known) {
            uint32_t index = (uint32_t)pxi_prng_below (&world->prng, world->config.n_peers);
            if (index != peer->index && is_there (world, index))
                records[n++] = record_of (&world->peers[index]);
        }
        if (!n)
            continue;
        pxi_message reply = {.kind = PXI_GOSSIP_REPLY,
                             .from = records[0].id,
                             .from_incarnation = records[0].incarnation,
                             .to = peer->id,
                             .to_incarnation = peer->incarnation,
                             .gossip = {.n_records = n, .records = records}};
        pxi_event event = {.kind = PXI_EV_MESSAGE, .message = &reply};
        pxi_sim_peer_event (peer, &event);
    }
}

static void join (pxi_sim_peer *peer, uint32_t other)
{
    pxi_event join = {.kind = PXI_EV_JOIN,
                      .address = pxi_sim_peer_address (&peer->world->peers[other])};
    pxi_sim_peer_event (peer, &join);
}

static void join_somebody (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    if (peer->config->anchor) {
        if (peer->config->anchor != PXI_ANCHOR_NONE)
            join (peer, peer->config->anchor - 1);
        return;
    }
    if (world->config.join_first && peer->index)
        join (peer, 0);
    for (uint32_t draw = 0; draw < 64; draw++) {
        uint32_t other = (uint32_t)pxi_prng_below (&world->prng, world->config.n_peers);
        if (other == peer->index || !world->peers[other].up || world->peers[other].leaving)
            continue;
        join (peer, other);
        return;
    }
}

void pxi_sim_peer_start (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    PXI_ASSERT (!peer->up);
    peer->incarnation++;
    pxi_sim_program_start (peer);
    pxi_core_config config = world->config.core;
    config.self = record_of (peer);
    config.has_key = !peer->config->is_untrusted;
    config.seed = pxi_prng_next (&peer->prng);
    if (peer->config->detect_ns)
        config.detect_ns = peer->config->detect_ns;
    config.inherits = true;
    config.protocol = pxi_sim_version (peer);
    config.has_journal = world->config.sync_ns != 0;
    config.now_ns = pxi_sim_peer_now_ns (peer);
    config.facts = peer->config->facts;
    config.memory_mib = peer->config->memory_mib;
    config.n_gpus = peer->config->n_gpus;
    peer->core = pxi_core_new (&config);
    PXI_ASSERT (peer->core);
    if (world->config.sink)
        pxi_core_trace (peer->core, trace_line, peer);
    peer->up = true;
    peer->leaving = peer->drained = false;
    peer->next_id = 1;
    peer->n_held = 0;
    peer->flush_queued = false;
    peer->last_notice_ns = world->time.now_ns;
    pxi_sim_device_tell (peer);
    pxi_sim_journal_restore (peer);
    join_somebody (peer);
    if (world->config.known)
        tell_known (peer);
    if (peer->up)
        pxi_sim_peer_notices_due (peer);
}

static void drop_queues (pxi_sim_peer *peer)
{
    for (pxi_list *link; (link = pxi_list_first (&peer->held));) {
        pxi_list_remove (link);
        free (PXI_LIST_ENTRY (link, pxi_parcel, in_held));
    }
    for (pxi_list *link; (link = pxi_list_first (&peer->notices));)
        queued_free (PXI_LIST_ENTRY (link, struct queued, in_peer));
}

static void end_its_jobs (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    for (uint32_t i = 0; i < world->config.n_jobs && peer->n_roots; i++) {
        pxi_sim_job *job = &world->jobs[i];
        bool here =
            job->config->peer == peer->index && job->state == PXI_JOB_RUNS && !job->config->copies;
        if (here)
            pxi_world_job_over (world, job, PXI_JOB_ENDED);
    }
}

void pxi_sim_peer_stop (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    if (!peer->up)
        return;
    pxi_sim_request_peer_lost (peer);
    px_stats stats = {0};
    pxi_core_stats (peer->core, &stats);
    stats.peers_known = stats.peers_unresponsive = stats.slots = 0; /* states, not counts */
    stats.slots_used = stats.leases = stats.attempts_here = stats.attempts_away = 0;
    stats.jobs = stats.waiting = stats.data_bytes = 0;
    pxi_world_add_stats (&world->report.stats, &stats);
    peer->up = false;
    pxi_sim_journal_crash (peer);
    peer->frozen_ns -= pxi_above (peer->paused_until_ns, world->time.now_ns);
    peer->paused_until_ns = 0;
    pxi_alarm *alarms[] = {&peer->wake, &peer->resume, &peer->notice_alarm};
    for (size_t i = 0; i < sizeof alarms / sizeof *alarms; i++)
        pxi_alarm_clear (&world->time, alarms[i]);
    while (!pxi_list_is_empty (&peer->executors))
        executor_free (PXI_LIST_ENTRY (peer->executors.next, pxi_sim_executor, in_peer));
    pxi_sim_device_forget (peer);
    pxi_sim_start_forget (peer);
    drop_queues (peer);
    for (uint64_t blob = 1; pxi_map_size (&peer->blobs) && blob <= peer->next_blob; blob++)
        free (pxi_map_remove_pointer (&peer->blobs, blob));
    pxi_map_fini (&peer->blobs);
    peer->data_bytes = peer->disk_bytes = 0;
    pxi_check_forget (peer);
    pxi_sim_resources_release (peer, 0);
    pxi_core_free (&peer->core);
    end_its_jobs (peer);
    pxi_sim_heir_peer_lost (world);
}
