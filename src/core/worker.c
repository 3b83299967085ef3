/* The worker: runs for masters, and offers of idle slots. Jobs are in core/job.c, slots among them in core/slots.c.
 *
 * Invariants: runs.n of a job is the number of its runs; a stopped run has no master any more. */
#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/crashers.h"
#include "core/data/data.h"
#include "core/devices/devices.h"
#include "core/fit.h"
#include "core/failover/failover.h"
#include "core/lease.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/sent.h"
#include "core/shared.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/subtree.h"
#include "core/unable.h"
#include "core/verify.h"
#include "core/worker.h"

enum {
    VOLUNTEER_TRIES = 40, /* without success, until there is new evidence of work */
    VOLUNTEER_STEPS = 4,  /* doublings of the longest pause: 1 ms << 4 = 16 ms */
    VOLUNTEER_SLOTS = 4,
};
#define CANNOT_NS (30 * PXI_SECOND)
/* short, since the master then asks for no job of that module, not even for the guest's own */
#define FOREIGN_NS PXI_SECOND
#define HOST_BUSY_RETRY_NS PXI_SECOND
#define STALE_NS                                                                                   \
    (16 * PXI_STOCK_NS) /* after which a run of the stock that has not begun goes back */

bool pxi_worker_can (const pxi_core *core, uint64_t module)
{
    /* If this peer was started with more modules than its record holds, the driver answers with PXI_RESULT_CANNOT when
     * it has none. A peer that gets programs is told of each. */
    bool is_told = core->self.flags & PXI_PEER_PROGRAMS;
    return pxi_bring_has (core, module) || (!is_told && core->self.flags & PXI_PEER_MORE_MODULES);
}

/* ---- runs ----------------------------------------------------------------------------------- */

/* A step waits in the queue of its device, without a slot. */
static bool holds_device (const pxi_attempt *spec)
{
    return spec->device && !pxi_attempt_is_step (spec);
}

void pxi_worker_attach (pxi_core *core, pxi_run *run, pxi_peer *master)
{
    if (run->master) {
        pxi_list_remove (&run->at_master);
        run->master->n_runs--;
    }
    run->master = master;
    if (!master)
        return;
    run->attached_ns = core->now_ns;
    if (!master->n_runs)
        master->mastered_ns = core->now_ns;
    pxi_list_add_last (&master->runs, &run->at_master);
    master->n_runs++;
    master->last_subtask = pxi_max (master->last_subtask, run->spec.key.subtask);
    pxi_handshake_begin (core, master);
}

/* The things that come with a new run. */
typedef struct terms {
    const pxi_lease *lease; /* that has its resources; NULL = none */
    pxi_orphan_list orphans;
} terms;

static pxi_run *run_new (pxi_core *core, pxi_job *job, pxi_peer *master, const pxi_attempt *spec,
                         terms with)
{
    uint64_t id = pxi_core_new_id (core);
    pxi_run *run = pxi_core_alloc_in (core, &core->runs, id, sizeof *run);
    if (!run)
        return NULL;
    run->id = id;
    run->job = job;
    run->master = master;
    run->spec = *spec;
    run->started_ns = core->now_ns;
    run->suspended_ns = job->slots.suspended_ns;
    run->owns_input = master || run->id == job->runs.root;
    pxi_list_init (&run->at_master);
    pxi_list_init (&run->in_shared);
    bool held = !holds_device (spec) ||
                pxi_device_hold (core, spec->device, pxi_device_key (spec->module, spec->task));
    if (!held || !pxi_shared_need (core, run)) {
        if (held && holds_device (spec))
            pxi_device_release (core, spec->device, pxi_device_key (spec->module, spec->task));
        pxi_map_remove (&core->runs, run->id, NULL);
        pxi_core_release (core, run, sizeof *run);
        return NULL;
    }
    if (holds_device (spec))
        pxi_device_begins (core, run);
    pxi_list_add_last (&core->all_runs, &run->in_core);
    job->runs.n++;
    job->slots.sent += !run->spec.device; /* no thread takes it up */
    job->runs.came_ns = core->now_ns;
    if (spec->resources.cpus)
        pxi_ledger_add (core, run, with.lease);
    pxi_subtree_run_begins (core, run);
    pxi_adopt_run_begins (core, run, with.orphans);
    run->master = NULL;
    pxi_worker_attach (core, run, master);
    core->slots_pending = true;
    if (!run->waits)
        pxi_worker_begin (core, run);
    return run;
}

void pxi_worker_begin (pxi_core *core, pxi_run *run)
{
    const pxi_job *job = run->job;
    bool is_root = run->id == job->runs.root, in_slot = !is_root && !run->spec.device;
    const pxi_kept_root *kept = is_root ? pxi_kept_find (core, job->id) : NULL;
    const pxi_crasher *crasher = in_slot ? pxi_crashers_find (core, &run->spec) : NULL;
    pxi_action *action =
        ACT (core, PXI_DO_RUN, .run = run->id, .job = job->id, .attempt = run->spec,
             .gpus = run->gpus, .peer = run->master ? run->master->record.id : 0, .root = is_root,
             .elsewhere = is_root && job->unfit_here,
             .repeats = is_root && pxi_inherit_repeats (core, job->id),
             .limit_ns = pxi_start_limit_ns (core, kept),
             .begun = is_root && (run->spec.key.attempt > 1 || (kept && kept->begun)),
             .orphans = run->orphan.adoptable, .flag = crasher != NULL,
             .culprit = crasher ? crasher->culprit : 0);
    action->attempt.shared_blob = run->shared ? run->shared->blob : 0;
    if (crasher)
        SAY (core, "s%llu.%u has crashed here %u times -> not started again",
             SAY_KEY (run->spec.key), crasher->count);
}

static pxi_run *run_if_room (pxi_core *core, pxi_job *job, pxi_peer *master,
                             const pxi_attempt *spec, terms with)
{
    const bool has_room = pxi_branch_room (core) && pxi_ledger_admits (core, job, spec, with.lease);
    return has_room ? run_new (core, job, master, spec, with) : NULL;
}

static pxi_run *run_ours (pxi_core *core, pxi_subtask *subtask, uint32_t device, bool speculative,
                          const pxi_lease *lease)
{
    if (!pxi_ledger_admits (core, subtask->job, &subtask->spec, lease))
        return NULL;
    pxi_attempt_state *attempt = pxi_branch_attempt (core, subtask, NULL, speculative);
    if (!attempt)
        return NULL;
    pxi_attempt spec = subtask->spec;
    spec.device = attempt->device = device;
    const terms with = {lease, pxi_adopt_attach (core, &spec, 1)};
    pxi_run *run = run_if_room (core, subtask->job, NULL, &spec, with);
    if (!run) {
        pxi_branch_attempt_free (core, attempt);
        return NULL;
    }
    run->redo = attempt;
    run->ours = true;
    attempt->local = run->id;
    return run;
}

pxi_run *pxi_worker_redo (pxi_core *core, pxi_subtask *subtask, uint32_t device, bool speculative)
{
    return run_ours (core, subtask, device, speculative, NULL);
}

pxi_run *pxi_worker_admit (pxi_core *core, pxi_subtask *subtask, const pxi_lease *lease)
{
    return run_ours (core, subtask, 0, false, lease);
}

static void run_free (pxi_core *core, pxi_run *run)
{
    pxi_worker_attach (core, run, NULL);
    pxi_subtree_run_ends (run);
    pxi_adopt_run_ends (core, run);
    pxi_read_end_run (core, run->id);
    pxi_list_remove (&run->in_core);
    pxi_map_remove (&core->runs, run->id, NULL);
    run->job->runs.n--;
    run->job->runs.ended_ns = core->now_ns;
    if (run->spec.resources.cpus)
        pxi_ledger_remove (core, run);
    if (run->repeats)
        run->job->verify->n_here--;
    else
        pxi_verify_ran (core, run->job);
    core->close_pending |= run->job->runs.n == 0;
    core->slots_pending = true;
    if (run->shared)
        pxi_shared_leave (core, run->shared);
    if (holds_device (&run->spec))
        pxi_device_release (core, run->spec.device,
                            pxi_device_key (run->spec.module, run->spec.task));
    pxi_core_release (core, run, sizeof *run);
}

/* Free a run that waits for its shared input. The driver has never heard of it. */
static void run_drop (pxi_core *core, pxi_run *run)
{
    PXI_ASSERT (run->waits);
    run->job->slots.sent -= !run->spec.device;
    core->n_waiting--;
    run->job->runs.n_waiting--;
    pxi_list_remove (&run->in_shared);
    pxi_core_forget (core, run->spec.blob);
    run_free (core, run);
}

void pxi_worker_stop (pxi_core *core, pxi_run *run)
{
    if (run->stopped)
        return;
    core->stats.attempts_abandoned += run->master || run->orphan.since_ns;
    if (run->waits) {
        run_drop (core, run);
        return;
    }
    pxi_worker_attach (core, run, NULL);
    run->stopped = true;
    run->orphan.since_ns = 0;
    core->slots_pending |= run->id == run->job->runs.root; /* for its permit */
    if (PXI_MUTANT (STOP_NOT_TOLD))
        return;
    ACT (core, PXI_DO_STOP, .run = run->id, .job = run->job->id);
}

void pxi_worker_let_go (pxi_core *core, pxi_run *run, bool is_lost)
{
    if (run->stopped || !pxi_orphans_outlives (core, run, is_lost))
        pxi_worker_stop (core, run);
}

/* A root whose subtasks cannot run here needs at least one other peer. */
pxi_run *pxi_worker_root (pxi_core *core, pxi_job *job, const pxi_attempt *spec)
{
    if (!job->bystanders->n_wanted)
        job->bystanders->n_wanted = job->unfit_here;
    core->seek_pending |= job->bystanders->n_wanted > 0;
    job->runs.root = core->next_id; /* the run's, so that its action says root */
    pxi_run *root = run_if_room (core, job, NULL, spec, (terms){0});
    PXI_ASSERT (!root || root->id == job->runs.root);
    core->close_pending |= !root;
    job->runs.root = root ? root->id : 0;
    return root;
}

void pxi_worker_submit (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = core->draining ? NULL : pxi_job_open (core, &event->attempt, event->need);
    if (job) {
        job->bystanders->n_wanted = event->count;
        job->bystanders->refusals_last = event->refusals_last;
        if (pxi_worker_root (core, job, &event->attempt)) {
            SAY (core, "root submitted -> runs here");
            if (event->copies)
                pxi_inherit_submitted (core, event);
            return;
        }
    }
    pxi_core_forget (core, event->attempt.blob);
    ACT (core, PXI_DO_COMPLETE, .root = true, .job = event->attempt.job, .result = PXI_RESULT_LOST,
         .err = core->draining ? PX_ESTATE : PX_EFULL);
}

/* ---- a run ends ----------------------------------------------------------------------------- */

/* No peer sends the shared input that the run needs. Its master may try elsewhere. */
void pxi_worker_lose (pxi_core *core, pxi_run *run)
{
    SAY (core, "s%llu.%u has no shared input -> lost for %s", SAY_KEY (run->spec.key),
         pxi_core_name (run->master));
    const pxi_returned lost = {.key = run->spec.key,
                               .result = run->spec.once ? PXI_RESULT_RETURNED : PXI_RESULT_LOST};
    pxi_sent_send (core, run->master, &lost, 1, 0);
    run_drop (core, run);
}

/* A chunk that its device did not do has not been started, as far as anybody else is concerned. */
static pxi_returned returned_of (const pxi_core *core, const pxi_run *run, const pxi_event *event)
{
    const uint64_t spent_ns = pxi_subtree_spent_ns (core, run, event->run_ns);
    bool undone = run->spec.device && event->device_failed;
    return (pxi_returned){.key = run->spec.key,
                          .result = undone ? PXI_RESULT_RETURNED : event->result,
                          .size_bytes = event->size_bytes,
                          .run_ns = event->run_ns,
                          .beyond_ns = (int64_t)(spent_ns - event->run_ns),
                          .blob = event->blob,
                          .device = run->spec.device,
                          .first = event->first,
                          .stayed = event->stayed};
}

static void finished_for_master (pxi_core *core, pxi_run *run, const pxi_event *event)
{
    SAY (core, "s%llu.%u ended -> result to %s", SAY_KEY (run->spec.key),
         pxi_core_name (run->master));
    pxi_returned returned = returned_of (core, run, event);
    uint32_t size_max = run->master->record.result_max;
    if (event->stayed.sum)
        pxi_hold_result (core, run, event, &returned);
    if (size_max && returned.size_bytes > size_max && returned.result == PXI_RESULT_OK) {
        /* The master would refuse the message. Its own run of the subtask says what is wrong. */
        pxi_core_forget (core, returned.blob);
        returned = (pxi_returned){.key = run->spec.key,
                                  .result = pxi_once_unless (&run->spec, PXI_RESULT_CANNOT)};
    }
    pxi_sent_gather (core, run->master, &returned);
    if (!run->spec.resources.cpus && !pxi_attempt_is_step (&run->spec))
        pxi_slots_anticipate (core, run->master, run->job);
    core->returning_slots = pxi_slots_free_soon (core, run->job);
    if (core->n_returning == PXI_RESULTS_MAX || returned.size_bytes > PXI_INLINE_SIZE_MAX)
        pxi_sent_flush (core);
}

/* Run a root again that has crashed its executor, as often as any subtask. If a subtask took the executor with it, the
 * root is run again more often, but not for ever. */
static bool root_again (pxi_core *core, pxi_run *root, const pxi_event *event)
{
    uint32_t crashes = root->crashes + (event->result == PXI_RESULT_CRASHED);
    bool failed = event->result == PXI_RESULT_CRASHED || event->result == PXI_RESULT_LOST;
    if (!failed || root->stopped || crashes >= PXI_CRASHES_MAX ||
        root->spec.key.attempt >= PXI_ROOT_RUNS_MAX)
        return false;
    pxi_job *job = root->job;
    pxi_branch_end_job (core, job);
    uint64_t before = job->runs.root;
    job->runs.root = core->next_id;
    root->spec.key.attempt++;
    pxi_run *again =
        run_new (core, job, NULL, &root->spec, (terms){0}); /* in the place of this one */
    if (!again) {
        job->runs.root = before;
        return false;
    }
    SAY (core, "root crashed -> run again");
    root->owns_input = false;
    again->crashes = crashes;
    again->tree.ended_ns = pxi_subtree_spent_ns (core, root, event->run_ns);
    core->stats.attempts_crashed += event->result == PXI_RESULT_CRASHED;
    core->stats.attempts_redone++;
    return true;
}

static void finished_root (pxi_core *core, pxi_run *root, const pxi_event *event)
{
    if (root_again (core, root, event)) {
        pxi_core_forget (core, event->blob);
        pxi_core_forget (core, event->outcome);
        return;
    }
    pxi_job *job = root->job;
    job->runs.root = 0;
    core->stats.work_ns += event->run_ns;
    if (!pxi_inherit_ended (core, root, event)) {
        pxi_core_forget (core, event->blob);
        return;
    }
    const pxi_action outcome = {
        .kind = PXI_DO_COMPLETE,
        .root = true,
        .job = job->id,
        .result = event->result,
        .blob = event->blob,
        .size_bytes = event->size_bytes,
        .attempts = root->spec.key.attempt,
        .peer = core->self.id,
        .err = pxi_branch_err (event->result),
    };
    if (!root->stopped && pxi_verify_holds (core, job, &outcome))
        return;
    if (event->result != PXI_RESULT_OK)
        pxi_verify_cancel (core, job); /* nobody would hear what the repeats show */
    pxi_core_act (core, &outcome);
    SAY (core, "root ended -> job done");
}

void pxi_worker_finished (pxi_core *core, const pxi_event *event)
{
    pxi_run *run = pxi_map_pointer (&core->runs, event->run);
    if (!run) {
        pxi_core_forget (core, event->blob);
        pxi_core_forget (core, event->copy);
        pxi_core_forget (core, event->spare);
        pxi_core_forget (core, event->outcome);
        pxi_core_forget (core, event->stayed.blob);
        pxi_core_forget (core, event->whole);
        return;
    }
    pxi_job *job = run->job;
    if (event->spare || run->orphan.is_adopted)
        pxi_orphans_finished (core, run, event);
    pxi_attempt_state *redo = run->redo;
    if (event->digest) {
        run->spec.digest = event->digest;
        pxi_crashers_note (core, &run->spec, event->task);
    }
    if (holds_device (&run->spec))
        pxi_device_finished (core, run, event);
    else if (!run->spec.device && run->spec.n_items && !run->stopped &&
             event->result == PXI_RESULT_OK)
        pxi_device_slot_did (core, job, run->spec.task, run->spec.n_items, event->run_ns);
    if (run->id == job->runs.root) {
        finished_root (core, run, event);
    } else if (run->stopped) {
        const pxi_returned late = returned_of (core, run, event);
        core->stats.extra_ns += event->run_ns;
        if (run->ours)
            pxi_verify_late (core, NULL, &late);
        pxi_core_forget (core, event->blob);
    } else if (redo) {
        const pxi_returned returned = returned_of (core, run, event);
        pxi_branch_result (core, redo, &returned);
    } else if (run->master) {
        if (event->result == PXI_RESULT_OK)
            pxi_unable_forget (core, run->spec.module, run->started_ns);
        finished_for_master (core, run, event);
    } else {
        pxi_core_forget (core, event->blob);
    }
    if (event->stayed.sum && !run->master) {
        const pxi_returned returned = returned_of (core, run, event);
        pxi_recipe_drop_unused (core, NULL, &returned);
        pxi_core_forget (core, event->whole);
    }
    if (event->copy)
        pxi_request_ran (core, run, event);
    if (run->owns_input)
        pxi_core_forget (core, run->spec.blob);
    bool tree = job->nests;
    run_free (core, run);
    /* A loop's master is told by the result itself. */
    pxi_worker_volunteer_soon (core, tree ? VOLUNTEER_TRIES : 0);
}

void pxi_worker_progress (pxi_core *core, const pxi_event *event)
{
    pxi_run *run = pxi_map_pointer (&core->runs, event->run);
    if (!run)
        return;
    run->progress = event->progress;
    run->tree.own_ns = event->run_ns;
    run->tree.moved_ns = core->now_ns;
    /* If the run has subtasks, then so will its like elsewhere. */
    if (run->master && event->progress)
        run->job->nests = run->job->heard_of = true;
}

void pxi_worker_cancel_job (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    pxi_run *root = job && job->runs.root ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
    if (job)
        pxi_verify_cancel (core, job);
    if (!root)
        return;
    SAY (core, "job cancelled -> root stopped");
    pxi_worker_stop (core, root);
}

/* ---- messages ------------------------------------------------------------------------------- */

void pxi_worker_busy (pxi_core *core, const pxi_peer *to, const pxi_probe_message *probe,
                      bool reserved, uint64_t retry_ns)
{
    SEND (core, to, PXI_BUSY,
          .busy = {.probe = probe->id, .is_reserved = reserved, .retry_ns = retry_ns});
    SAY (core, "probe from %s, no slot free -> busy%s", pxi_core_name (to),
         reserved ? ", reserved" : "");
}

void pxi_worker_cannot (pxi_core *core, const pxi_peer *to, const pxi_probe_message *probe,
                        uint32_t err, uint64_t pause_ns)
{
    SEND (
        core, to, PXI_CANNOT,
        .cannot = {.probe = probe->id, .err = err, .module = probe->module, .pause_ns = pause_ns});
    SAY (core, "probe from %s -> cannot: %s", pxi_core_name (to), px_err_text ((px_err)err));
}

/* Return whether this peer runs subtasks of the job. Masters know it from its record, unless that has
 * not arrived yet. */
static bool serves (const pxi_core *core, pxi_job_id job)
{
    return pxi_peer_serves (&core->self, job.origin) || PXI_MUTANT (USERS_GUEST_SERVES_ALL);
}

static void drop_payloads (pxi_core *core, const pxi_probe_message *message)
{
    for (uint32_t i = 0; i < message->n_attempts; i++)
        pxi_core_forget (core, message->attempts[i].blob);
}

static bool in_hand (const pxi_peer *master, pxi_key key)
{
    if (key.subtask > master->last_subtask)
        return false;
    PXI_LIST_EACH_OF (const pxi_run, run, at_master, &master->runs) {
        if (pxi_same_key (run->spec.key, key))
            return true;
    }
    return false;
}

static void return_stale (pxi_core *core, void *unused)
{
    PXI_LIST_EACH_OF (pxi_run, run, in_core, &core->all_runs) {
        if (!run->is_stock || run->stopped)
            continue;
        if (core->now_ns < run->started_ns + STALE_NS) {
            pxi_timer_set (core, &core->stock_timer, return_stale, core,
                           pxi_max (run->started_ns + STALE_NS, core->now_ns + PXI_STOCK_NS));
            return;
        }
        run->is_stock = false;
        if (!run->waits)
            ACT (core, PXI_DO_STOP, .run = run->id, .job = run->job->id, .flag = true);
    }
}

static pxi_run *start (pxi_core *core, pxi_peer *master, const pxi_attempt *spec, const char *need,
                       terms with)
{
    pxi_job *job = pxi_job_open (core, spec, need);
    pxi_run *run = job ? run_if_room (core, job, master, spec, with) : NULL;
    core->close_pending |= job && !job->runs.n; /* no room: nobody may come to use it */
    return run;
}

static bool start_carried (pxi_core *core, pxi_peer *master, const pxi_probe_message *probe,
                           uint32_t at)
{
    const pxi_attempt *spec = &probe->attempts[at];
    pxi_run *run = start (core, master, spec, probe->need, (terms){.orphans = probe->orphans});
    if (!run)
        return false;
    run->is_stock = probe->early && probe->each_ns <= 2 * PXI_STOCK_NS && !spec->once &&
                    spec->size_bytes <= PXI_INLINE_SIZE_MAX;
    if (run->is_stock && !pxi_timer_is_set (&core->stock_timer))
        pxi_timer_set (core, &core->stock_timer, return_stale, core, core->now_ns + STALE_NS);
    return true;
}

static void answer_free (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe,
                         bool accepted)
{
    uint32_t free_slots = core->n_ring ? 0 : pxi_slots_free (core);
    uint32_t useful = pxi_above (probe->n_slots, accepted);
    uint32_t n_slots = pxi_min (useful, free_slots);
    pxi_lease *lease = n_slots ? pxi_lease_give (core, from, n_slots, 0, 0) : NULL;
    pxi_message *message = SEND (core, from, PXI_OFFER,
                                 .offer = {.probe = probe->id,
                                           .job = probe->job,
                                           .has_started = accepted,
                                           .lease = lease ? lease->id : 0,
                                           .n_slots = lease ? lease->n_slots : 0,
                                           .lease_ns = pxi_lease_ttl_ns (from)});
    SAY (core, "probe from %s, slots free -> %s, %u leased", pxi_core_name (from),
         accepted ? "its subtask runs" : "free", message->offer.n_slots);
}

static void hand_back (pxi_core *core, const pxi_peer *master, const pxi_attempt *spec,
                       pxi_result result)
{
    SAY (core, "s%llu.%u cannot start -> handed back to %s", SAY_KEY (spec->key),
         pxi_core_name (master));
    pxi_sent_send (core, master, &(pxi_returned){.key = spec->key, .result = result}, 1, 0);
    pxi_core_forget (core, spec->blob);
}

bool pxi_worker_has_come (pxi_core *core, const pxi_peer *from, pxi_key key)
{
    return in_hand (from, key) || pxi_sent_has (core, from, key);
}

/* Start the first subtask of a probe. The others wait for its slot; those without room go back. A subtask that is here
 * already is not started again: the same probe may come twice, when the first subtask has ended. */
static bool start_all (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe)
{
    if (!probe->n_attempts || !start_carried (core, from, probe, 0))
        return false;
    for (uint32_t i = 1; i < probe->n_attempts && !PXI_MUTANT (BATCH_BY_ITS_FIRST); i++) {
        const pxi_attempt *spec = &probe->attempts[i];
        if (pxi_worker_has_come (core, from, spec->key))
            pxi_core_forget (core, spec->blob);
        else if (!start_carried (core, from, probe, i))
            hand_back (core, from, spec, PXI_RESULT_RETURNED);
    }
    return true;
}

void pxi_worker_probe (pxi_core *core, pxi_peer *from, const pxi_probe_message *message)
{
    core->stats.probes_received++;
    from->missing_module = 0;
    from->needs_more = false;
    if (message->n_attempts && !PXI_MUTANT (PROBE_TWICE) &&
        pxi_worker_has_come (core, from, message->attempts[0].key)) {
        drop_payloads (core, message);
        return;
    }
    bool accepted = false;
    pxi_lease *held = message->early ? pxi_lease_other (core, from) : NULL;
    if (held) /* the offer has crossed the subtask for that slot */
        pxi_lease_end (core, held);
    const pxi_unable *unable = pxi_unable_now (core, message->module);
    if (core->draining) {
        pxi_worker_cannot (core, from, message, PX_ESTATE, CANNOT_NS);
    } else if (!serves (core, message->job)) {
        pxi_worker_cannot (core, from, message, PX_ESTATE, FOREIGN_NS);
    } else if (!pxi_fit_here (core, message->need) && !PXI_MUTANT (NEED_IGNORED)) {
        pxi_fit_refuse (core, from, message);
    } else if (!pxi_worker_can (core, message->module)) {
        if (!pxi_bring_asked (core, from, message))
            pxi_worker_cannot (core, from, message, PX_ENOMODULE, CANNOT_NS);
    } else if (!message->for_device && unable) {
        pxi_worker_cannot (core, from, message, unable->err, unable->until_ns - core->now_ns);
    } else if (!pxi_shared_fits (core, message)) {
        pxi_worker_cannot (core, from, message, PX_ETOOBIG, CANNOT_NS);
    } else if (message->for_device) {
        pxi_device_asked (core, from, message);
    } else if (message->demands.n) {
        pxi_claims_probe (core, from, message);
    } else if (core->host_busy) {
        pxi_worker_busy (core, from, message, false, HOST_BUSY_RETRY_NS);
    } else if (pxi_device_is_in_the_way (core, message->job)) {
        pxi_worker_busy (core, from, message, false, core->config.quantum_ns);
    } else if ((message->quiet && core->n_ring) || pxi_slots_defers (core, message) ||
               (!pxi_slots_free (core) && !pxi_slots_take_early (core, message))) {
        bool reserved = message->reserve && pxi_lease_reserve (core, from, message);
        if (reserved && message->quiet)
            SAY (core, "probe from %s, no slot free -> reserved", pxi_core_name (from));
        else
            pxi_worker_busy (core, from, message, reserved, core->config.quantum_ns);
    } else {
        accepted = start_all (core, from, message);
        answer_free (core, from, message, accepted);
    }
    core->slots_pending = true;
    if (!accepted)
        drop_payloads (core, message);
}

/* True if a large input may wait here for a slot, one for each. If all of them went back, masters that share a worker
 * could send theirs again and again. */
static bool may_wait (const pxi_core *core, const pxi_dispatch_message *dispatch)
{
    uint32_t n_large = 0;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs)
        n_large += run->master && run->spec.size_bytes > PXI_INLINE_SIZE_MAX;
    return dispatch->n_attempts && dispatch->attempts[0].size_bytes > PXI_INLINE_SIZE_MAX &&
           n_large < 2 * (uint32_t)core->self.slots;
}

/* The lease has lapsed while the input arrived. Use another lease of the master, or free slots, or the slot that is
 * free next: over a slow link the same would happen again. */
static uint32_t slots_without_lease (pxi_core *core, pxi_peer *master,
                                     const pxi_dispatch_message *dispatch)
{
    pxi_lease *other = pxi_lease_other (core, master);
    if (other) {
        uint32_t n_slots = other->n_slots;
        pxi_lease_end (core, other);
        return n_slots;
    }
    if (core->draining || core->host_busy)
        return 0;
    uint32_t n_slots = core->n_ring ? 0 : pxi_slots_free (core);
    return n_slots ? n_slots : may_wait (core, dispatch);
}

/* Subtasks beyond the leased slots wait for these: the master knows that they are short. */
void pxi_worker_dispatch (pxi_core *core, pxi_peer *from, const pxi_dispatch_message *message)
{
    const bool is_sized = message->n_attempts == 1 && message->attempts[0].resources.cpus;
    pxi_lease *sized =
        is_sized ? pxi_claims_lease (core, from, message->lease, message->attempts) : NULL;
    pxi_lease *lease = sized ? sized : pxi_lease_find (core, from, message->lease);
    const bool is_step = message->n_attempts == 1 && pxi_attempt_is_step (message->attempts);
    uint32_t device = is_step ? message->attempts[0].device : lease ? lease->device : 0;
    uint32_t n_slots = is_step ? pxi_device_takes_steps (core, device)
                       : lease ? lease->n_slots
                               : slots_without_lease (core, from, message);
    uint32_t n_most = device ? n_slots : n_slots * PXI_BATCH_MAX;
    if (lease && !sized)
        pxi_lease_end (core, lease);
    if (!pxi_fit_here (core, message->need) && !PXI_MUTANT (NEED_IGNORED))
        n_most = 0; /* this peer was started again, with other facts */
    pxi_handshake_receipt (core, from, message);
    for (uint32_t i = 0; i < message->n_attempts; i++) {
        const pxi_attempt *spec = &message->attempts[i];
        if (!PXI_MUTANT (DISPATCH_TWICE) && pxi_worker_has_come (core, from, spec->key))
            pxi_core_forget (core, spec->blob); /* the dispatch came twice */
        else if (!serves (core, spec->job))
            hand_back (core, from, spec, PXI_RESULT_RETURNED);
        else if (!pxi_worker_can (core, spec->module))
            hand_back (core, from, spec,
                       pxi_bring_dispatched (core, from, spec->module) ? PXI_RESULT_RETURNED
                                                                       : PXI_RESULT_CANNOT);
        else if (spec->shared.size_bytes > core->config.shared_size_max)
            hand_back (core, from, spec, PXI_RESULT_CANNOT);
        else if ((i >= n_most && !PXI_MUTANT (LEASE_LAPSED)) || spec->device != device ||
                 !start (core, from, spec, message->need, (terms){sized, message->orphans}))
            hand_back (core, from, spec, PXI_RESULT_RETURNED);
    }
    if (sized) {
        pxi_claims_update (core, sized, message->demands);
        pxi_lease_end (core, sized);
    }
    core->slots_pending = true;
}

void pxi_worker_decline (pxi_core *core, pxi_peer *from, const pxi_decline_message *message)
{
    pxi_lease *lease = message->lease ? pxi_lease_find (core, from, message->lease) : NULL;
    if (lease) {
        pxi_claims_update (core, lease, message->demands);
        pxi_lease_end (core, lease);
    }
    if (message->device)
        pxi_device_declined (core, from, message);
    for (uint32_t i = 0; i < core->n_ring && message->probe; i++) {
        if (core->ring[i].peer == from->record.id && core->ring[i].probe == message->probe) {
            pxi_lease_unreserve (core, i);
            break;
        }
    }
    if (message->probe) {
        pxi_bring_declined (core, from, message->probe);
        pxi_claims_withdraw (core, from, message->probe);
    }
    core->slots_pending = true;
    pxi_worker_volunteer_soon (core, 0);
}

void pxi_worker_cancel (pxi_core *core, pxi_peer *from, const pxi_cancel_message *message)
{
    for (uint32_t k = 0; k < message->n_keys; k++) {
        PXI_LIST_EACH_OF_SAFE (pxi_run, run, at_master, &from->runs) {
            if (!pxi_same_key (run->spec.key, message->keys[k]))
                continue;
            SAY (core, "%s cancels s%llu.%u -> stopped", pxi_core_name (from),
                 SAY_KEY (run->spec.key));
            pxi_worker_let_go (core, run, message->is_lost);
        }
        pxi_orphans_cancelled (core, from, message->keys[k]);
    }
}

void pxi_worker_abandon (pxi_core *core, pxi_peer *master)
{
    for (pxi_list *link; !PXI_MUTANT (NEVER_ABANDONS) && (link = pxi_list_first (&master->runs));)
        pxi_worker_let_go (core, PXI_LIST_ENTRY (link, pxi_run, at_master), true);
}

void pxi_worker_forget_peer (pxi_core *core, pxi_peer *peer)
{
    pxi_worker_abandon (core, peer);
    for (uint32_t i = core->n_ring; i-- > 0;) {
        if (core->ring[i].peer == peer->record.id)
            pxi_lease_unreserve (core, i);
    }
    PXI_LIST_EACH_OF_SAFE (pxi_lease, lease, in_core, &core->leases) {
        if (lease->master == peer)
            pxi_lease_end (core, lease);
    }
    pxi_claims_withdraw (core, peer, 0);
    pxi_shared_forget_peer (core, peer);
    pxi_bring_forget_peer (core, peer);
    core->slots_pending = true;
}

/* Tell the master that a run ends unfinished. Its slot time shows that it had subtasks, which may be adopted. */
static void give_up (pxi_core *core, pxi_run *run, pxi_result result)
{
    const uint64_t spent_ns = pxi_subtree_spent_ns (core, run, run->tree.own_ns);
    const pxi_returned returned = {
        .key = run->spec.key,
        .result = result,
        .beyond_ns = (int64_t)pxi_max (spent_ns, pxi_subtree_of (core, run).waits)};
    if (run->master)
        pxi_sent_send (core, run->master, &returned, 1, 0);
    run->tree.is_lost = run->tree.family != 0;
    pxi_worker_stop (core, run);
}

void pxi_worker_hand_back (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_run, run, in_core, &core->all_runs)
        give_up (core, run,
                 run->waits ? PXI_RESULT_RETURNED
                            : pxi_once_unless (&run->spec, PXI_RESULT_RETURNED));
}

void pxi_worker_vacate (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_run, run, in_core, &core->all_runs) {
        if (run->orphan.since_ns)
            pxi_worker_stop (core, run);
        if (!run->master)
            continue;
        if (run->spec.once && !run->waits) {
            ACT (core, PXI_DO_STOP, .run = run->id, .job = run->job->id, .flag = true);
            continue;
        }
        SAY (core, "the host's owner stays -> s%llu.%u handed back to %s", SAY_KEY (run->spec.key),
             pxi_core_name (run->master));
        give_up (core, run, run->waits ? PXI_RESULT_RETURNED : PXI_RESULT_LOST);
    }
}

/* ---- volunteering --------------------------------------------------------------------------- */

/* An offer names no job, so its slots could go to a user whose suspended or larger task has to go first. */
static bool idle (const pxi_core *core)
{
    return core->config.volunteers && !core->draining && !core->host_busy && !core->n_ring &&
           core->n_responsive && !pxi_unable_to_help (core) && pxi_slots_free (core) &&
           !pxi_slots_defers_any (core);
}

static void volunteer (pxi_core *core, void *owner);

void pxi_worker_volunteer_soon (pxi_core *core, uint32_t tries)
{
    if (tries > core->volunteer_tries)
        core->volunteer_tries = tries;
    if (!core->volunteer_tries || pxi_timer_is_set (&core->volunteer) || !idle (core))
        return;
    uint32_t failed = VOLUNTEER_TRIES - core->volunteer_tries;
    uint32_t step = pxi_min (failed, VOLUNTEER_STEPS);
    uint64_t pause_ns = pxi_prng_below (&core->prng, PXI_MS << step);
    pxi_timer_set (core, &core->volunteer, volunteer, core, core->now_ns + 1 + pause_ns);
}

static pxi_peer *volunteer_target (pxi_core *core)
{
    pxi_peer *known = core->volunteer_to ? pxi_view_find (core, core->volunteer_to) : NULL;
    core->volunteer_to = 0;
    if (known && !known->unresponsive && !known->leaving && !known->n_leases &&
        !pxi_lease_is_wasted (known) && !pxi_bring_is_wasted (core, known))
        return known;
    return pxi_pick_peer (core, NULL, 0);
}

static void volunteer (pxi_core *core, void *owner)
{
    pxi_peer *target = idle (core) ? volunteer_target (core) : NULL;
    if (!target)
        return;
    uint32_t n_slots = pxi_slots_free (core);
    pxi_lease *lease = pxi_lease_give (core, target, pxi_min (n_slots, VOLUNTEER_SLOTS), 0, 0);
    if (!lease)
        return;
    SAY (core, "idle -> %s offered %u slots unasked", pxi_core_name (target), lease->n_slots);
    core->stats.volunteered++;
    core->volunteer_tries--;
    pxi_lease_offer (core, lease, 0, (pxi_job_id){0, 0});
    core->slots_pending = true;
    pxi_worker_volunteer_soon (core, 0);
}
