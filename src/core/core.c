/* The dispatcher: one event in, a list of actions out.
 *
 * It only decides whether a message is for this peer and this incarnation. It also has the memory of a step: actions
 * and the arrays of their messages live until the next step. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/adapt.h"
#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/cost.h"
#include "core/data/data.h"
#include "core/devices/devices.h"
#include "core/estimate.h"
#include "core/feed.h"
#include "core/fit.h"
#include "core/failover/failover.h"
#include "core/lease.h"
#include "core/members/borders.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/place.h"
#include "core/programs/programs.h"
#include "core/sent.h"
#include "core/shared.h"
#include "core/shares.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/subtree.h"
#include "core/unable.h"
#include "core/verify.h"
#include "core/worker.h"

enum {
    ACTIONS_MAX = 1 << 20,
    FORGETS_MAX = 1 << 14, /* actions of a step, from which on PXI_DO_FORGET is deferred */
    TIMERS_MAX = 1 << 20,  /* one for each peer, probe and lease, and two for each job: far below */
    FIRST_ITEMS = 4,       /* of an array that grows: most steps ask for no more */
    ENTRIES_MAX = 1 << 18, /* of any map: attempts_max with room for relations */
    SUBTASKS_MAX = 1 << 26, /* those with resources all wait in the core: memory runs out first */
};

const char *pxi_message_name (pxi_message_kind kind)
{
    switch (kind) {
#define NAME(name, value)                                                                          \
    case PXI_##name:                                                                               \
        return #name;
        PXI_MESSAGES (NAME)
#undef NAME
    }
    return "?";
}

pxi_core_config pxi_core_config_default (void)
{
    return (pxi_core_config){
        .detect_ns = PXI_DETECT_NS,
        .gossip_ns = PXI_SECOND,
        .introduce_ns = 20 * PXI_MS,
        .quantum_ns = 50 * PXI_MS,
        .view_max = PXI_VIEW_MAX,
        .attempts_max = PXI_ATTEMPTS_MAX,
        .shared_size_max = PXI_SHARED_SIZE_MAX,
        .known_bytes_max = PXI_KNOWN_BYTES,
        .data_bytes_max = PXI_DATA_BYTES,
        .relay_bytes_max = UINT64_MAX,
        .outcome_ns = PXI_OUTCOME_NS,
        .outcomes_bytes_max = PXI_OUTCOMES_BYTES,
        .part_bytes = PXI_PART_BYTES,
        .redo_percent = 10,
        .speculation = true,
        .adaptation = true,
        .inlining = true,
        .reservations = true,
        .volunteers = true,
        .backoff = true,
    };
}

static bool config_valid (const pxi_core_config *config)
{
    return config->self.id != 0 && config->self.incarnation != 0 && config->self.slots >= 1 &&
           config->self.slots <= PXI_SLOTS_MAX && config->self.n_modules <= PXI_PEER_MODULES_MAX &&
           config->view_max >= 1 && config->view_max <= PXI_VIEW_MAX && config->attempts_max >= 1 &&
           config->attempts_max <= PXI_ATTEMPTS_MAX && config->detect_ns >= 6 * PXI_MS &&
           config->gossip_ns >= PXI_MS && config->introduce_ns >= 1000 &&
           config->quantum_ns >= PXI_MS && config->part_bytes >= 1;
}

/* A core with the parts of its modules: one allocation. */
typedef struct whole_core {
    pxi_core core;
    pxi_members members;
    pxi_programs programs;
    pxi_requests requests;
    pxi_lasting lasting;
    pxi_core_data data;
    pxi_admission admission;
    pxi_orphans orphans;
    pxi_reservation ring[PXI_RESERVATIONS_MAX];
    pxi_shares shares;
    pxi_unable unable[PXI_PEER_MODULES_MAX];
} whole_core;

pxi_core *pxi_core_new (const pxi_core_config *config)
{
    if (!config_valid (config))
        return NULL;
    whole_core *whole = calloc (1, sizeof *whole);
    if (!whole)
        return NULL;
    pxi_core *core = &whole->core;
    core->members = &whole->members;
    core->programs = &whole->programs;
    core->requests = &whole->requests;
    core->lasting = &whole->lasting;
    core->data = &whole->data;
    core->ring = whole->ring;
    core->admission = &whole->admission;
    pxi_list_init (&core->admission->claims);
    core->shares = &whole->shares;
    core->unable = whole->unable;
    core->orphans = &whole->orphans;
    core->config = *config;
    core->self = config->self;
    if (config->has_journal)
        core->self.flags |= PXI_PEER_JOURNAL;
    core->now_ns = core->started_ns = core->resumed_ns = config->now_ns;
    core->self.detect_ms = (uint32_t)((config->detect_ns + PXI_MS - 1) / PXI_MS);
    core->longest_detect_ns = config->detect_ns;
    /* Never slower than by default, because handshakes also find lost messages. */
    core->handshake_ns = pxi_min (config->detect_ns, PXI_DETECT_NS) / PXI_HANDSHAKES;
    core->next_id = 1;
    core->memory_bytes = sizeof *whole;
    pxi_prng_init (&core->prng, config->seed);
    pxi_heap_init (&core->timers, TIMERS_MAX);
    pxi_map *maps[] = {&core->peers,       &core->jobs,   &core->subtasks,     &core->branches,
                       &core->runs,        &core->probes, &core->leases_by_id, &core->takes,
                       &core->sent_by_key, &core->shared};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], ENTRIES_MAX, config->seed);
    pxi_map_init (&core->subtasks, SUBTASKS_MAX, config->seed);
    pxi_list *lists[] = {&core->all_peers,     &core->all_jobs,      &core->all_runs,
                         &core->all_probes,    &core->all_takes,     &core->leases,
                         &core->sent,          &core->all_shared,    &core->kept,
                         &core->programs->all, &core->lasting->roots};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        pxi_list_init (lists[i]);
    pxi_request_init (core->requests, config->seed);
    const bool has_data = pxi_data_init (core);
    pxi_shares_init (core);
    pxi_orphans_init (core);
    core->view = pxi_core_alloc (core, config->view_max * sizeof *core->view);
    if (core->view && has_data)
        pxi_view_init (core);
    else
        pxi_core_free (&core);
    return core;
}

static void scratch_clear (pxi_core *core)
{
    for (uint32_t i = 0; i < core->n_scratch; i++)
        free (core->scratch[i]);
    core->n_scratch = 0;
}

void pxi_core_free_list (pxi_list *list, size_t offset)
{
    for (pxi_list *link; (link = pxi_list_first (list));) {
        pxi_list_remove (link);
        free ((char *)link - offset);
    }
}

static void free_subtasks (pxi_list *subtasks)
{
    PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, subtasks) {
        PXI_CORE_FREE_ALL (&subtask->attempts, pxi_attempt_state, in_subtask);
        free (subtask->first);
    }
    PXI_CORE_FREE_ALL (subtasks, pxi_subtask, in_job);
}

static void job_clear (pxi_core *core, pxi_job *job)
{
    pxi_fit_end (core, job);
    free (job->adapts);
    free (job->verify->others);
    free (job->verify->root);
    free_subtasks (&job->away.subtasks);
    free_subtasks (&job->verify->repeats);
    PXI_CORE_FREE_ALL (&job->away.branches, pxi_branch, in_job);
    PXI_CORE_FREE_ALL (&job->verify->branches, pxi_branch, in_job);
}

void pxi_core_free (pxi_core **core_p)
{
    PXI_ASSERT (core_p);
    pxi_core *core = *core_p;
    if (!core)
        return;
    *core_p = NULL;
    pxi_orphans_free_all (core);
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        pxi_demand_free (core, job); /* returns the waiting subtasks to the job's list */
    pxi_data_free_all (core);
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        job_clear (core, job);
    PXI_CORE_FREE_ALL (&core->all_jobs, pxi_job, in_core);
    PXI_CORE_FREE_ALL (&core->all_runs, pxi_run, in_core);
    PXI_CORE_FREE_ALL (&core->all_probes, pxi_probe, in_core);
    PXI_CORE_FREE_ALL (&core->all_takes, pxi_take, in_core);
    PXI_CORE_FREE_ALL (&core->leases, pxi_lease, in_core);
    PXI_CORE_FREE_ALL (&core->sent, pxi_sent_result, in_core);
    PXI_CORE_FREE_ALL (&core->all_shared, pxi_shared, in_core);
    PXI_CORE_FREE_ALL (&core->programs->all, pxi_program, in_core);
    PXI_LIST_EACH_OF (pxi_peer, peer, in_core, &core->all_peers) {
        free (peer->devices);
        free (peer->programs);
    }
    PXI_CORE_FREE_ALL (&core->all_peers, pxi_peer, in_core);
    pxi_request_free_all (core->requests);
    pxi_kept_free_all (core);
    pxi_claims_free_all (core);
    pxi_shares_free_all (core);
    pxi_fit_clear (core);
    pxi_map *maps[] = {&core->peers,       &core->jobs,   &core->subtasks,     &core->branches,
                       &core->runs,        &core->probes, &core->leases_by_id, &core->takes,
                       &core->sent_by_key, &core->shared};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_fini (maps[i]);
    pxi_heap_fini (&core->timers);
    scratch_clear (core);
    free (core->scratch);
    free (core->actions);
    free (core->unneeded);
    free (core->view);
    for (uint32_t i = 0; i < core->n_costs; i++)
        free (core->costs[i]);
    free (core->costs);
    free (core->crashers);
    free (core->lasting->cancelled);
    free (core->devices);
    free (core);
}

/* ---- arena and actions ---------------------------------------------------------------------- */

uint64_t pxi_core_new_id (pxi_core *core)
{
    return core->next_id++;
}

void *pxi_core_alloc (pxi_core *core, size_t size)
{
    void *memory = calloc (1, size);
    if (memory)
        core->memory_bytes += size;
    return memory;
}

void pxi_core_release (pxi_core *core, void *memory, size_t size)
{
    if (!memory)
        return;
    PXI_ASSERT (core->memory_bytes >= size);
    core->memory_bytes -= size;
    free (memory);
}

void *pxi_core_alloc_in (pxi_core *core, pxi_map *map, uint64_t key, size_t size)
{
    void *memory = pxi_core_alloc (core, size);
    if (memory && pxi_map_put_pointer (map, key, memory))
        return memory;
    pxi_core_release (core, memory, size);
    return NULL;
}

static bool grow (void **array, uint32_t *capacity, size_t item_size)
{
    uint32_t wanted = *capacity ? *capacity * 2 : FIRST_ITEMS;
    void *larger = realloc (*array, wanted * item_size);
    if (!larger)
        return false;
    *array = larger;
    *capacity = wanted;
    return true;
}

void *pxi_core_scratch (pxi_core *core, size_t size)
{
    if (core->n_scratch == core->scratch_capacity) {
        void *array = core->scratch;
        if (!grow (&array, &core->scratch_capacity, sizeof *core->scratch))
            return NULL;
        core->scratch = array;
    }
    void *memory = malloc (size ? size : 1);
    if (memory)
        core->scratch[core->n_scratch++] = memory;
    return memory;
}

/* Add an action. A lost one would break the contract with the driver, and it takes only a few hundred bytes. So the
 * process ends if there is no memory. */
pxi_action *pxi_core_act (pxi_core *core, const pxi_action *what)
{
    PXI_ASSERT (core->n_actions < ACTIONS_MAX);
    if (core->n_actions == core->actions_capacity) {
        void *array = core->actions;
        bool grown = grow (&array, &core->actions_capacity, sizeof *core->actions);
        PXI_ASSERT (grown);
        core->actions = array;
    }
    pxi_action *action = &core->actions[core->n_actions++];
    *action = *what;
    return action;
}

void pxi_core_seek (pxi_core *core, void *job)
{
    core->seek_pending = true;
}

pxi_message *pxi_core_send (pxi_core *core, const pxi_peer *to, const pxi_message *what)
{
    pxi_action *action = ACT (core, PXI_DO_SEND, .address = *pxi_view_address (to));
    pxi_message *message = &action->message;
    *message = *what;
    message->from = core->self.id;
    message->from_incarnation = core->self.incarnation;
    message->to = to->record.id;
    message->to_incarnation = to->record.incarnation;
    message->to_anchor = to->record.anchor;
    message->detect_ms = core->self.detect_ms;
    core->stats.messages_sent++;
    core->stats.messages_work += what->kind > PXI_REFUSED;
    return message;
}

/* Return false if out of memory. */
static bool forget_later (pxi_core *core, uint64_t blob)
{
    void *array = core->unneeded;
    if (core->n_unneeded == core->unneeded_capacity &&
        !grow (&array, &core->unneeded_capacity, sizeof *core->unneeded))
        return false;
    core->unneeded = array;
    core->unneeded[core->n_unneeded++] = blob;
    return true;
}

/* Closing a branch with PXI_DATA_MAX results frees twice as many blobs. Their actions would take 512 MiB at once. */
void pxi_core_forget (pxi_core *core, uint64_t blob)
{
    if (blob && (core->n_actions < FORGETS_MAX || !forget_later (core, blob)))
        ACT (core, PXI_DO_FORGET, .blob = blob);
}

/* ---- trace ---------------------------------------------------------------------------------- */

void pxi_core_say (pxi_core *core, const char *format, ...)
{
    char line[256];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (line, sizeof line, format, arguments);
    va_end (arguments);
    core->trace (core->trace_context, core->now_ns, line);
}

const char *pxi_core_name (const pxi_peer *peer)
{
    return !peer ? "here" : peer->record.name[0] ? peer->record.name : "?";
}

void pxi_core_use_facts (pxi_core *core, const char *facts)
{
    core->config.facts = facts;
}

void pxi_core_set_gpus (pxi_core *core, uint32_t n_gpus)
{
    core->config.n_gpus = pxi_min (n_gpus, PXI_GPUS_MAX);
}

void pxi_core_trace (pxi_core *core, pxi_trace_sink *sink, void *context)
{
    core->trace = sink;
    core->trace_context = context;
}

/* ---- dispatch ------------------------------------------------------------------------------- */

static void hand_on (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    switch (message->kind) {
    case PXI_HELLO:
    case PXI_WELCOME:
    case PXI_GOSSIP:
    case PXI_GOSSIP_REPLY:
    case PXI_LEAVE:
    case PXI_REFUSED:
        pxi_view_message (core, from, message);
        break;
    case PXI_PROBE:
        pxi_worker_probe (core, from, &message->probe);
        break;
    case PXI_OFFER:
    case PXI_BUSY:
    case PXI_CANNOT:
        pxi_place_message (core, from, message);
        break;
    case PXI_DISPATCH:
        pxi_worker_dispatch (core, from, &message->dispatch);
        break;
    case PXI_DECLINE:
        pxi_worker_decline (core, from, &message->decline);
        break;
    case PXI_RESULT:
        pxi_branch_message (core, from, &message->result);
        break;
    case PXI_CANCEL:
        pxi_worker_cancel (core, from, &message->cancel);
        break;
    case PXI_HANDSHAKE:
        pxi_handshake_came (core, from, &message->handshake);
        break;
    case PXI_HANDSHAKE_ACK:
        pxi_handshake_answered (core, from, &message->ack);
        break;
    case PXI_FETCH:
        pxi_shared_fetch (core, from, &message->shared);
        break;
    case PXI_SHARED:
        pxi_shared_came (core, from, message);
        break;
    case PXI_BRING:
        pxi_spread_message (core, from, &message->part);
        break;
    case PXI_PROGRAM:
        pxi_bring_program (core, from, message);
        break;
    case PXI_REQUEST:
        pxi_home_message (core, from, message);
        break;
    case PXI_ANSWER:
        pxi_request_receive (core, from, message);
        break;
    case PXI_VERIFIED:
        pxi_verify_message (core, from, message);
        break;
    case PXI_CHASE:
        pxi_chase_receive (core, from, &message->chase);
        break;
    case PXI_INHERIT:
        pxi_inherit_receive (core, from, &message->inherit);
        break;
    case PXI_HEIR:
        pxi_heir_receive (core, from, &message->heir);
        break;
    case PXI_DATA:
        pxi_data_receive (core, from, message);
        break;
    case PXI_ORPHANS:
        pxi_orphans_message_came (core, from, &message->orphans);
        break;
    }
}

static void forget_payloads (pxi_core *core, const pxi_message *message)
{
    const pxi_result_list results = pxi_message_results (message);
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    pxi_core_forget (core, message->blob);
    for (uint32_t i = 0; i < results.n; i++) {
        pxi_core_forget (core, results.items[i].blob);
        pxi_core_forget (core, results.items[i].stayed.blob);
    }
    for (uint32_t i = 0; i < attempts.n; i++)
        pxi_core_forget (core, attempts.items[i].blob);
}

static void dispatch_message (pxi_core *core, const pxi_message *message)
{
    pxi_peer *from = pxi_view_sender (core, message);
    if (!from) {
        forget_payloads (core, message);
        return;
    }
    from->pins++;
    pxi_view_heard (core, from);
    pxi_detection_learn (core, from, message->detect_ms);
    pxi_view_set_trust (core, from, message->is_trusted || PXI_MUTANT (BRING_UNTRUSTED));
    hand_on (core, from, message);
    pxi_view_unpin (core, from);
}

static void on_message (pxi_core *core, const pxi_event *event)
{
    core->sending_ns = event->sending_ns;
    core->called = event->address;
    dispatch_message (core, event->message);
    core->sending_ns = 0;
}

/* Notice a pause. A tick that is late by more than a handshake says that this peer stood still, not the others. So
 * their silence counts from now (Lifeguard's local health, in its simplest form). */
static void notice_pause (pxi_core *core, uint64_t now_ns)
{
    uint64_t wake_ns = pxi_core_wake_ns (core);
    if (core->resumed_ns > wake_ns)
        return; /* noticed with the first of what had come meanwhile */
    if (wake_ns != UINT64_MAX && now_ns > wake_ns && now_ns - wake_ns > core->handshake_ns) {
        SAY (core, "stood still -> silence of others counts from now");
        core->resumed_ns = now_ns;
    }
}

static void on_host_busy (pxi_core *core, const pxi_event *event)
{
    if (core->host_busy != event->flag)
        SAY (core, "host busy %d", event->flag);
    core->host_busy = event->flag;
    core->host_suspends = event->flag && event->count != PXI_HOST_FINISHES;
    core->slots_pending = true;
    if (event->flag && event->count == PXI_HOST_HANDS_BACK) {
        pxi_inherit_hand_over (core);
        pxi_worker_vacate (core);
    }
}

static void on_drain (pxi_core *core, const pxi_event *event)
{
    pxi_view_leave (core);
    pxi_inherit_leave (core, event->flag);
    if (event->flag)
        pxi_worker_hand_back (core);
}

static void on_surplus (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    if (!job)
        return;
    if (event->count && !job->place.surplus) {
        job->estimate.waits_ns = core->now_ns;
        job->estimate.saved_ns = 0;
    }
    pxi_bystander_waits (core, job);
    job->place.surplus = event->count;
    core->last_offer = core->last_offer % UINT32_MAX + 1;
    job->place.offer = core->last_offer;
    job->place.dry = false;
    pxi_device_surplus (core, job, event);
    if (event->count &&
        !job->runs.root) /* a subtask that was sent here has subtasks: so will others */
        job->nests = job->heard_of = true;
    core->seek_pending |= event->count > 0;
}

static void on_duration (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    const bool is_new = job && pxi_straggler_is_new (job);
    if (job && event->n_items)
        pxi_device_slot_did (core, job, event->task, event->n_items, event->run_ns);
    else if (job && event->run_ns)
        pxi_straggler_sample (job, event->task, event->run_ns);
    if (!event->n_items) /* core/devices/rank.c learns from chunks */
        pxi_estimate_ran (core, event);
    if (is_new)
        pxi_feed_all (core, job);
}

static void on_handed (pxi_core *core, const pxi_event *event)
{
    (event->taken->adopts ? pxi_adopt_handed : pxi_recipe_handed) (core, event);
}

typedef void event_handler (pxi_core *core, const pxi_event *event);

static event_handler *const event_handlers[] = {
    [PXI_EV_TICK] = pxi_timer_run_due,
    [PXI_EV_MESSAGE] = on_message,
    [PXI_EV_UNREACHABLE] = NULL, /* only silence counts: a link may be full, or reconnecting */
    [PXI_EV_ARRIVING] = pxi_view_arriving,
    [PXI_EV_UNREACHED] = pxi_view_unreached,
    [PXI_EV_JOIN] = pxi_view_join,
    [PXI_EV_ANCHOR] = pxi_borders_anchor,
    [PXI_EV_REMOVALS] = pxi_borders_remove,
    [PXI_EV_REACHED] = pxi_view_reached,
    [PXI_EV_MOVED] = pxi_view_moved,
    [PXI_EV_HOST_BUSY] = on_host_busy,
    [PXI_EV_DRAIN] = on_drain,
    [PXI_EV_MODULE] = pxi_bring_module,
    [PXI_EV_MODULE_GONE] = pxi_bring_module,
    [PXI_EV_PROGRAM_NEAR] = pxi_bring_near,
    [PXI_EV_PROGRAM_BAD] = pxi_bring_bad,
    [PXI_EV_FILE] = pxi_bring_file,
    [PXI_EV_SUBMIT] = pxi_worker_submit,
    [PXI_EV_SURPLUS] = on_surplus,
    [PXI_EV_TAKEN] = pxi_place_taken,
    [PXI_EV_ACTIVE] = pxi_slots_active,
    [PXI_EV_FINISHED] = pxi_worker_finished,
    [PXI_EV_BRANCH_CLOSED] = pxi_branch_closed,
    [PXI_EV_PROGRESS] = pxi_worker_progress,
    [PXI_EV_JOB_CANCEL] = pxi_worker_cancel_job,
    [PXI_EV_FLUSH] = NULL, /* each step sends what was gathered */
    [PXI_EV_DURATION] = on_duration,
    [PXI_EV_DEVICES] = pxi_device_all,
    [PXI_EV_DEVICE_WRONG] = pxi_device_wrong,
    [PXI_EV_REQUESTS] = pxi_request_asked,
    [PXI_EV_RECALLED] = pxi_known_recall,
    [PXI_EV_REPLACED] = pxi_replaced_here,
    [PXI_EV_SETTLED] = pxi_request_settled,
    [PXI_EV_COMPARED] = pxi_verify_compared,
    [PXI_EV_KEEP] = pxi_kept_keep,
    [PXI_EV_RECALL] = pxi_kept_recall,
    [PXI_EV_OUTCOME] = pxi_inherit_want,
    [PXI_EV_START] = pxi_start_event,
    [PXI_EV_RESTORE] = pxi_kept_restore,
    [PXI_EV_BETTER] = pxi_handshake_better,
    [PXI_EV_NEIGHBOURS] = pxi_slots_beside,
    [PXI_EV_HANDED] = on_handed,
    [PXI_EV_READ] = pxi_read_event,
    [PXI_EV_UNSPILLED] = pxi_known_unspilled,
    [PXI_EV_PUBLISH] = pxi_hold_publish,
    [PXI_EV_ADVICE] = pxi_lineage_advise,
    [PXI_EV_NUMBER] = pxi_adapt_replace,
    [PXI_EV_RECUR] = pxi_periodic_keep,
    [PXI_EV_MISMATCH] = pxi_mismatch_event,
    [PXI_EV_FETCHING] = pxi_straggler_fetching,
    [PXI_EV_PIECE_WANTED] = pxi_relay_want,
    [PXI_EV_PIECE_CAME] = pxi_relay_came,
    [PXI_EV_PIECE_SENT] = pxi_tracker_sent,
};

static void tell_view (pxi_core *core)
{
    if (core->n_responsive != core->reported_responsive) {
        pxi_request_view_changed (core, core->n_responsive < core->reported_responsive);
        core->reported_responsive = core->n_responsive;
        ACT (core, PXI_DO_VIEW, .count = core->n_responsive);
        pxi_spread_look_soon (core);
    }
}

static void check_drained (pxi_core *core)
{
    if (!core->draining || core->drained || pxi_map_size (&core->runs) || core->n_attempts ||
        pxi_map_size (&core->subtasks) || core->n_returning || pxi_request_tells_outcome (core))
        return;
    core->drained = true;
    SAY (core, "nothing left -> drained");
    ACT (core, PXI_DO_DRAINED);
}

/* Do the work once that several parts of a step may ask for. */
static void finish_step (pxi_core *core)
{
    pxi_request_flush (core);
    tell_view (core);
    if (core->verify_pending)
        pxi_verify_flush (core);
    if (!pxi_list_is_empty (&core->data->changed))
        pxi_lineage_settle (core);
    if (core->close_pending)
        pxi_job_close_unused (core);
    if (core->data->n_queued && (core->slots_pending || core->seek_pending))
        pxi_near_start_here (core);
    if (core->slots_pending)
        pxi_slots_deal (core);
    if (core->seek_pending)
        pxi_place_seek_all (core);
    if (core->slots_pending && pxi_admission_is_active (core))
        pxi_slots_deal (core);
    while (core->n_unneeded && core->n_actions < FORGETS_MAX)
        ACT (core, PXI_DO_FORGET, .blob = core->unneeded[--core->n_unneeded]);
    check_drained (core);
}

void pxi_core_step (pxi_core *core, const pxi_event *event, pxi_actions *actions)
{
    PXI_ASSERT (core && event && actions);
    core->n_actions = 0;
    core->n_steps++;
    scratch_clear (core);
    pxi_fit_clear (core);
    uint64_t now_ns = pxi_max (event->now_ns, core->now_ns);
    notice_pause (core, now_ns);
    core->now_ns = now_ns;
    /* More events like these may follow at once. Results that came with one wait for them. */
    bool is_news = event->kind == PXI_EV_FINISHED || event->kind == PXI_EV_ACTIVE ||
                   event->kind == PXI_EV_PROGRESS || event->kind == PXI_EV_DURATION;
    if (!is_news)
        pxi_sent_flush (core);
    if (event_handlers[event->kind])
        event_handlers[event->kind](core, event);
    finish_step (core);
    *actions = (pxi_actions){core->actions, core->n_actions};
}

bool pxi_core_gathers (const pxi_core *core)
{
    return core->n_returning > 0;
}

uint64_t pxi_core_wake_ns (const pxi_core *core)
{
    const pxi_heap_node *first = pxi_heap_first (&core->timers);
    return core->n_unneeded ? core->now_ns : first ? first->deadline : UINT64_MAX;
}

/* ---- reading -------------------------------------------------------------------------------- */

/* Return whether the peer has said that it leaves, and is silent now. Such a peer is not missed. */
static bool has_left (const pxi_peer *peer)
{
    return peer->leaving && peer->unresponsive && !peer->n_runs && !peer->n_away;
}

static void count_peers (const pxi_core *core, px_stats *stats)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        stats->peers_known += !has_left (peer);
        stats->peers_unresponsive += peer->unresponsive && !has_left (peer);
    }
}

void pxi_core_stats (const pxi_core *core, px_stats *stats)
{
    *stats = core->stats;
    stats->size = sizeof *stats;
    count_peers (core, stats);
    stats->slots = core->self.slots;
    stats->leases = core->slots_leased;
    stats->attempts_away = core->n_attempts;
    stats->jobs = core->n_jobs;
    stats->slots_used += core->admission->n_extra;
    stats->waiting += core->admission->n_queued;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        stats->slots_used += job->slots.active;
        stats->waiting += job->place.surplus + job->data->n_queued;
    }
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs)
        stats->attempts_here += run->master != NULL;
}

uint32_t pxi_core_peers (const pxi_core *core, uint64_t now_ns, pxi_peer_look *looks, uint32_t max)
{
    for (uint32_t i = 0; i < core->n_view && i < max; i++) {
        const pxi_peer *peer = core->view[i];
        looks[i] = (pxi_peer_look){
            .record = peer->record,
            .heard_ns_ago = peer->heard_ns ? now_ns - peer->heard_ns : UINT64_MAX,
            .rtt_ns = peer->rtt_ns,
            .bytes_per_s = pxi_cost_link_rate (peer->link, now_ns),
            .slowness_permille = peer->link->speed.mean * 1000 / PXI_COST_ONE,
            .slowness_sure = pxi_cost_speed_sure (peer->link),
            .unresponsive = peer->unresponsive,
            .leaving = peer->leaving,
            .left = has_left (peer),
            .master = peer->n_runs > 0,
            .worker = peer->n_away > 0,
        };
    }
    return core->n_view;
}

uint32_t pxi_core_runs (const pxi_core *core, pxi_run_look *looks, uint32_t max)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs) {
        if (n < max)
            looks[n] = (pxi_run_look){run->id,          run->master ? run->master->record.id : 0,
                                      run->spec.key,    run->job->id,
                                      run->started_ns,  run->waits,
                                      run->spec.device, run->orphan.since_ns != 0};
        n++;
    }
    return n;
}

/* A worker starts attempts in the order of their arrival. */
static uint64_t estimate_start_ns (const pxi_attempt_state *attempt)
{
    uint32_t n_before = 0;
    if (!attempt->peer)
        return attempt->sent_ns;
    PXI_LIST_EACH_OF (const pxi_attempt_state, at, at_peer, &attempt->peer->away) {
        if (at == attempt || ++n_before >= attempt->peer->record.slots)
            return at == attempt ? pxi_max (attempt->sent_ns, attempt->turn_ns) : 0;
    }
    return 0;
}

static uint32_t look_at_attempts (const pxi_core *core, const pxi_subtask *subtask,
                                  pxi_away_look *looks, uint32_t max, uint32_t n)
{
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        if (n < max)
            looks[n] = (pxi_away_look){
                .key = {subtask->id, attempt->number},
                .branch = subtask->branch->id,
                .peer = attempt->peer ? attempt->peer->record.id : core->self.id,
                .run = attempt->local,
                .job = subtask->job->id,
                .sent_ns = attempt->sent_ns,
                .started_ns = estimate_start_ns (attempt),
                .blob = subtask->spec.blob,
                .adopts = attempt->adopts,
            };
        n++;
    }
    return n;
}

uint32_t pxi_core_away (const pxi_core *core, pxi_away_look *looks, uint32_t max)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, &job->away.subtasks)
            n = look_at_attempts (core, subtask, looks, max, n);
        PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, &job->verify->repeats)
            n = look_at_attempts (core, subtask, looks, max, n);
    }
    return n;
}

uint32_t pxi_core_running (const pxi_core *core, pxi_job_id id)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, const pxi_job, by_id) : NULL;
    if (!job)
        return 0;
    uint32_t n = job->slots.active;
    for (uint32_t i = 0; job->away.n_attempts && i < core->n_view; i++) {
        uint32_t n_there = 0; /* some may have been sent early */
        PXI_LIST_EACH_OF (const pxi_attempt_state, at, at_peer, &core->view[i]->away)
            n_there += at->subtask->job == job && (!at->carried || at->confirmed);
        n += pxi_min (n_there, core->view[i]->record.slots);
    }
    return n;
}

uint32_t pxi_core_waiting (const pxi_core *core, pxi_job_id id)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    return job ? job->place.surplus : 0;
}

pxi_overhead pxi_core_overhead (const pxi_core *core, pxi_job_id id)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, const pxi_job, by_id) : NULL;
    if (!job)
        return (pxi_overhead){0};
    const pxi_run *root = pxi_map_pointer (&core->runs, job->runs.root);
    return (pxi_overhead){pxi_above (job->away.held_ns, job->away.ran_ns),
                          root ? pxi_subtree_of (core, root).below_ns : 0, job->away.n_lost};
}

/* Read which slots of devices are held: by their holders, and by the devices. */
static void read_device_slots (const pxi_core *core, pxi_core_sizes *sizes)
{
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs)
        sizes->device_runs += run->spec.device && !pxi_attempt_is_step (&run->spec);
    PXI_LIST_EACH_OF (const pxi_lease, lease, in_core, &core->leases)
        sizes->device_slots_leased += lease->device ? lease->n_slots : 0;
    PXI_LIST_EACH_OF (const pxi_take, take, in_core, &core->all_takes)
        sizes->device_slots_taking += take->device && !take->peer;
    for (uint32_t i = 0; i < core->devices->n; i++)
        sizes->device_slots_held += core->devices->all[i].n_held;
}

void pxi_core_sizes_read (const pxi_core *core, pxi_core_sizes *sizes)
{
    *sizes = (pxi_core_sizes){
        .runs = pxi_map_size (&core->runs),
        .subtasks = pxi_map_size (&core->subtasks) - core->n_repeats - core->data->n_redone,
        .repeats = core->n_repeats,
        .attempts = core->n_attempts,
        .branches = pxi_map_size (&core->branches),
        .leases = pxi_map_size (&core->leases_by_id),
        .reservations = core->n_ring + core->admission->n_claims,
        .probes = pxi_map_size (&core->probes),
        .jobs = core->n_jobs,
        .takes = pxi_map_size (&core->takes),
        .runs_waiting = core->n_waiting,
        .shared = pxi_map_size (&core->shared),
        .programs = core->programs->n,
        .requests = pxi_map_size (&core->requests->requests),
        .claims = pxi_map_size (&core->requests->claims),
        .needs = pxi_map_size (&core->requests->blocked) + core->requests->n_needers,
        .known = core->requests->n_here,
        .orphans = pxi_orphans_count (core),
        .slots_leased = core->slots_leased,
        .kept_roots = core->lasting->n_roots,
        .finished = core->lasting->n_finished,
        .recipes = core->data->n_recipes,
        .named = core->data->n_named,
        .held = pxi_map_size (&core->data->held),
        .reads = pxi_map_size (&core->data->reads),
        .copies = core->data->n_copies,
        .timers = core->timers.n_nodes,
        .memory_bytes = core->memory_bytes,
        .n_speculative = core->stats.attempts_speculative,
    };
    if (core->devices)
        read_device_slots (core, sizes);
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        sizes->slots_used += job->slots.active;
        sizes->roots += job->runs.root != 0;
    }
}
