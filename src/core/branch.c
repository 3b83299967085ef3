/* Subtasks that are away, and their attempts: the master's side.
 *
 * A subtask is here from the moment when an executor hands it over until it has its outcome or goes back. It may have
 * several attempts in flight. The first result wins, the others are cancelled, and later results are dropped. If the
 * last attempt is lost, the subtask goes back to where any thread or peer may take it. core/retry.c handles subtasks
 * that have crashed or have orphans.
 *
 * Invariants: branch->held is the number of attempts at other peers, and no attempt is made beyond branch->number, the
 * number in force (core/adapt.h); an attempt is at one peer (in peer->away) or here (a redo run). */
#include "core/adapt.h"
#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/data/data.h"
#include "core/devices/devices.h"
#include "core/estimate.h"
#include "core/feed.h"
#include "core/fit.h"
#include "core/forecast.h"
#include "core/members/handshake.h"
#include "core/orphans/orphans.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/shared.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/subtree.h"
#include "core/verify.h"
#include "core/worker.h"

enum { RETURNED_DOUBLINGS = 8 }; /* to a quarter of a second */
#define MEMORY_PAUSE_NS (10 * PXI_MS)
#define RETURNED_PAUSE_NS PXI_MS
#define CANNOT_NS (30 * PXI_SECOND) /* pause for a peer that lacks the module, */
#define UNABLE_NS PXI_SECOND        /* and for one that has it and cannot start it: that may pass */

bool pxi_branch_room (const pxi_core *core)
{
    return core->n_attempts + pxi_map_size (&core->runs) < core->config.attempts_max ||
           core->data->overdraws;
}

bool pxi_branch_all_full (const pxi_job *job)
{
    return job->away.held_max && job->away.held >= job->away.held_max;
}

static bool is_at_number (const pxi_branch *branch)
{
    return branch->held >= branch->number && !PXI_MUTANT (NUMBER_IGNORED);
}

/* A lost result is recomputed under the highest number, because all remote attempts may be waiting for it. */
bool pxi_branch_full (const pxi_branch *branch)
{
    return is_at_number (branch) ||
           (pxi_branch_all_full (branch->job) && branch->given < PXI_NUMBER_MAX);
}

void pxi_branch_cap (pxi_core *core, pxi_branch *branch)
{
    bool full = is_at_number (branch), was_full = branch->capped;
    if (full == was_full && branch->reported == branch->number)
        return;
    branch->capped = full;
    branch->reported = branch->number;
    ACT (core, PXI_DO_CAP, .job = branch->job->id, .branch = branch->id, .flag = full,
         .count = branch->number);
    if (full || !was_full)
        return;
    branch->job->place.surplus +=
        branch->job->place.surplus == 0; /* what was held back may be taken now */
    core->seek_pending = true;
}

static pxi_branch *branch_ensure (pxi_core *core, pxi_job *job, const pxi_taken *taken)
{
    pxi_branch *branch = pxi_map_pointer (&core->branches, taken->branch);
    if (branch)
        return branch;
    branch = pxi_core_alloc_in (core, &core->branches, taken->branch, sizeof *branch);
    if (!branch)
        return NULL;
    branch->id = taken->branch;
    branch->job = job;
    branch->given = pxi_min (taken->number, PXI_NUMBER_MAX);
    branch->number = branch->reported = branch->given;
    branch->most = pxi_max (taken->most, branch->given);
    branch->point = taken->point;
    pxi_list_init (&branch->subtasks);
    pxi_list_add_last (&job->away.branches, &branch->in_job);
    pxi_adapt_begin (core, branch);
    return branch;
}

/* Free a branch without subtasks. The next subtask that comes makes it anew. */
static void branch_free_if_empty (pxi_core *core, pxi_branch *branch)
{
    if (!pxi_list_is_empty (&branch->subtasks))
        return;
    PXI_ASSERT (branch->held == 0);
    pxi_branch_cap (core, branch);
    pxi_list_remove (&branch->in_job);
    pxi_map_remove (&core->branches, branch->id, NULL);
    pxi_core_release (core, branch, sizeof *branch);
}

/* Give a subtask back to its executor. */
static pxi_action *hand_back (pxi_core *core, pxi_job *job, pxi_key key, uint64_t branch,
                              uint32_t crashes)
{
    pxi_action *action = ACT (core, PXI_DO_GIVE_BACK, .job = job->id, .subtask = key.subtask,
                              .branch = branch, .attempts = key.attempt, .crashes = crashes);
    job->place.surplus++;
    core->seek_pending = true;
    return action;
}

static pxi_subtask *subtask_alloc (pxi_core *core, pxi_job *job, const pxi_taken *taken)
{
    pxi_branch *branch = branch_ensure (core, job, taken);
    if (!branch)
        return NULL;
    pxi_subtask *subtask =
        pxi_core_alloc_in (core, &core->subtasks, taken->subtask, sizeof *subtask);
    bool shares = subtask && taken->attempt.shared.size_bytes;
    if (shares)
        subtask->shared = pxi_shared_own (core, &taken->attempt);
    if (subtask && (!shares || subtask->shared)) {
        subtask->branch = branch;
        return subtask;
    }
    if (subtask)
        pxi_map_remove (&core->subtasks, taken->subtask, NULL);
    pxi_core_release (core, subtask, sizeof *subtask);
    branch_free_if_empty (core, branch);
    return NULL;
}

pxi_subtask *pxi_branch_subtask_new (pxi_core *core, pxi_job *job, const pxi_taken *taken)
{
    pxi_subtask *subtask = subtask_alloc (core, job, taken);
    if (!subtask)
        return NULL;
    subtask->id = taken->subtask;
    subtask->job = job;
    subtask->spec = taken->attempt;
    subtask->spec.shared_blob = subtask->shared ? subtask->shared->blob : 0;
    subtask->spec.key = (pxi_key){taken->subtask, taken->attempts};
    subtask->crashes = taken->crashes;
    subtask->declared = taken->declared;
    subtask->limit_ns = taken->limit_ns < UINT64_MAX / 4 ? taken->limit_ns : 0;
    pxi_verify_choose (core, subtask, taken->run);
    subtask->expect_ns = taken->expect_ns;
    pxi_list_init (&subtask->attempts);
    subtask->run = taken->run;
    if (pxi_sized_awaits (core, taken->run))
        subtask->spec.resources.flags |= PXI_RESOURCES_NESTED;
    PXI_LISTS_INIT (&subtask->in_retry, &subtask->searches);
    pxi_subtree_subtask_begins (core, subtask);
    pxi_list_add_last (&subtask->branch->subtasks, &subtask->in_branch);
    pxi_list_add_last (&job->away.subtasks, &subtask->in_job);
    return subtask;
}

pxi_subtask *pxi_branch_subtask (pxi_core *core, pxi_job *job, const pxi_taken *taken)
{
    pxi_subtask *subtask = pxi_branch_subtask_new (core, job, taken);
    if (subtask)
        return subtask;
    job->place.short_until_ns = core->now_ns + MEMORY_PAUSE_NS; /* else it would come at once */
    hand_back (core, job, (pxi_key){taken->subtask, taken->attempts}, taken->branch,
               taken->crashes);
    pxi_core_forget (core, taken->attempt.blob);
    pxi_core_forget (core, taken->attempt.shared_blob);
    return NULL;
}

static void subtask_free (pxi_core *core, pxi_subtask *subtask)
{
    PXI_ASSERT (pxi_list_is_empty (&subtask->attempts));
    pxi_branch *branch = subtask->branch;
    pxi_job *job = subtask->job;
    pxi_verify_forget (core, subtask);
    pxi_adopt_end (core, subtask, 0);
    pxi_sized_remove (core, subtask);
    pxi_list_remove (&subtask->in_branch);
    pxi_list_remove (&subtask->in_job);
    pxi_list_remove (&subtask->in_retry);
    pxi_map_remove (&core->subtasks, subtask->id, NULL);
    pxi_core_forget (core, subtask->crash.blob);
    if (subtask->recipe)
        pxi_recipe_leave (core, subtask);
    else
        pxi_core_forget (core, subtask->spec.blob);
    if (subtask->shared)
        pxi_shared_leave (core, subtask->shared);
    pxi_core_release (core, subtask, sizeof *subtask);
    branch_free_if_empty (core, branch);
    core->close_pending |= job->runs.n == 0;
}

/* ---- attempts ------------------------------------------------------------------------------- */

/* Mark the running attempts as late: another one has been started. Further subtasks at their peers would be late,
 * too. */
static void overtake (pxi_subtask *subtask)
{
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        if (!attempt->peer || attempt->device || attempt->overtaken)
            continue;
        attempt->overtaken = true;
        attempt->peer->n_overtaken++;
    }
}

static pxi_attempt_state *attempt_new (pxi_core *core, pxi_subtask *subtask, pxi_peer *peer,
                                       bool speculative)
{
    pxi_attempt_state *attempt =
        pxi_branch_room (core) ? pxi_core_alloc (core, sizeof *attempt) : NULL;
    if (!attempt)
        return NULL;
    attempt->subtask = subtask;
    attempt->number = ++subtask->spec.key.attempt;
    attempt->peer = peer;
    attempt->sent_ns = attempt->progressed_ns = core->now_ns;
    attempt->speculative = speculative;
    if (speculative)
        overtake (subtask);
    pxi_list_init (&attempt->at_peer);
    pxi_subtree_attempt_begins (core, attempt);
    pxi_list_add_last (&subtask->attempts, &attempt->in_subtask);
    subtask->n_attempts++;
    subtask->job->away.n_attempts++;
    subtask->job->away.n_extra += speculative;
    subtask->job->away.extra_started += speculative;
    core->n_attempts++;
    core->stats.attempts_redone += speculative;
    core->stats.attempts_speculative += speculative;
    if (peer || !subtask->spec.resources.cpus)
        pxi_straggler_watch (core, subtask->job);
    if (peer) {
        core->stats.subtasks_sent++;
        pxi_estimate_sent (core, attempt);
        subtask->branch->held++;
        subtask->job->away.held++;
        pxi_adapt_held (subtask->branch);
        pxi_branch_cap (core, subtask->branch);
        pxi_list_add_last (&peer->away, &attempt->at_peer);
        peer->n_away++;
        pxi_handshake_begin (core, peer);
    }
    if (speculative)
        pxi_adapt_broken (core, subtask->branch);
    return attempt;
}

pxi_attempt_state *pxi_branch_attempt (pxi_core *core, pxi_subtask *subtask, pxi_peer *peer,
                                       bool speculative)
{
    PXI_ASSERT (!peer || !pxi_branch_full (subtask->branch));
    return attempt_new (core, subtask, peer, speculative);
}

pxi_attempt_state *pxi_branch_adoption (pxi_core *core, pxi_subtask *subtask, pxi_peer *holder)
{
    pxi_attempt_state *attempt = attempt_new (core, subtask, holder, false);
    if (attempt)
        attempt->adopts = true;
    return attempt;
}

/* The attempt that is left of a race is an ordinary one again, so that it may be repeated in its turn. */
static void end_race (pxi_subtask *subtask)
{
    pxi_attempt_state *left = PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
    if (subtask->n_attempts != 1 || !subtask->job->nests)
        return;
    subtask->job->away.n_extra -= left->speculative;
    if (left->overtaken)
        left->peer->n_overtaken--;
    left->speculative = left->overtaken = false;
}

void pxi_branch_attempt_free (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_subtask *subtask = attempt->subtask;
    pxi_subtree_attempt_ends (core, attempt);
    pxi_list_remove (&attempt->in_subtask);
    subtask->n_attempts--;
    subtask->job->away.n_attempts--;
    subtask->job->away.n_extra -= attempt->speculative;
    core->slots_pending |= !pxi_branch_room (core); /* there is some for others again */
    core->n_attempts--;
    if (subtask->job->sized->n_queued)
        subtask->job->sized->has_changed = core->seek_pending = true;
    if (attempt->peer && attempt->device && !pxi_attempt_is_step (&subtask->spec))
        pxi_ask_count (attempt->peer, -1);
    if (attempt->peer) {
        pxi_list_remove (&attempt->at_peer);
        pxi_forecast_forget (attempt->peer);
        attempt->peer->n_away--;
        attempt->peer->n_overtaken -= attempt->overtaken;
        subtask->branch->held--;
        core->seek_pending |= pxi_branch_all_full (subtask->job);
        subtask->job->away.held--;
        pxi_branch_cap (core, subtask->branch);
    }
    pxi_core_release (core, attempt, sizeof *attempt);
}

pxi_attempt_state *pxi_branch_find (pxi_core *core, const pxi_peer *peer, pxi_key key)
{
    pxi_subtask *subtask = pxi_map_pointer (&core->subtasks, key.subtask);
    if (!subtask)
        return NULL;
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        if ((attempt->number == key.attempt || PXI_MUTANT (RESULT_OF_FORMER_ATTEMPT)) &&
            (attempt->peer == peer || PXI_MUTANT (RESULT_OF_WRONG_PEER)))
            return attempt;
    }
    return NULL;
}

static void cancel_at_peer (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_key *key = PXI_MUTANT (CANCEL_NOT_SENT) ? NULL : pxi_core_scratch (core, sizeof *key);
    if (!key)
        return; /* the next handshake does not list it: the worker abandons it then */
    *key = (pxi_key){attempt->subtask->id, attempt->number};
    SEND (core, attempt->peer, PXI_CANCEL,
          .cancel = {
              .keys = key, .n_keys = 1, .is_lost = attempt->above && attempt->above->tree.is_lost});
}

/* Count the wasted time of an attempt: from its sending until its peer was last heard. */
static void count_extra (pxi_core *core, const pxi_attempt_state *attempt)
{
    uint64_t until_ns = attempt->peer ? attempt->peer->heard_ns : core->now_ns;
    uint64_t spent_ns = pxi_above (until_ns, attempt->sent_ns);
    core->stats.extra_ns += spent_ns;
    attempt->subtask->job->away.extra_ns += spent_ns;
}

static void attempt_cancel (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_subtree_estimate (core, attempt);
    if (attempt->peer) {
        cancel_at_peer (core, attempt);
    } else {
        pxi_run *run = pxi_map_pointer (&core->runs, attempt->local);
        if (run) {
            run->redo = NULL;
            pxi_worker_let_go (core, run, false);
        }
    }
    pxi_branch_attempt_free (core, attempt);
}

void pxi_branch_withdraw (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_subtask *subtask = attempt->subtask;
    PXI_ASSERT (subtask->n_attempts == 2);
    count_extra (core, attempt);
    attempt_cancel (core, attempt);
    end_race (subtask);
}

static void cancel_all_attempts (pxi_core *core, pxi_subtask *subtask, bool extra)
{
    for (pxi_attempt_state *attempt;
         (attempt = PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts));) {
        if (extra)
            count_extra (core, attempt);
        attempt_cancel (core, attempt);
    }
}

/* ---- outcomes ------------------------------------------------------------------------------- */

/* Tell the driver why a peer did not run a subtask that stays with the core. Takes the blob. */
static void pass_reason (pxi_core *core, const pxi_subtask *subtask, uint64_t blob, uint64_t peer)
{
    if (blob)
        ACT (core, PXI_DO_GIVE_BACK, .job = subtask->job->id, .subtask = subtask->id, .blob = blob,
             .peer = peer, .flag = true);
}

void pxi_branch_return (pxi_core *core, pxi_subtask *subtask, const pxi_returned *why,
                        uint64_t peer, uint32_t err)
{
    PXI_ASSERT (pxi_list_is_empty (&subtask->attempts));
    const bool is_kept = !PXI_MUTANT (USERS_RETRY_GIVEN_BACK) && pxi_retry_keeps (core, subtask);
    if (is_kept || subtask->recipe) {
        pass_reason (core, subtask, why->blob, peer);
        if (!is_kept)
            pxi_near_queue (core, subtask);
        return;
    }
    if (subtask->spec.n_items)
        subtask->job->range->n_items += subtask->spec.n_items;
    pxi_action *action =
        hand_back (core, subtask->job, subtask->spec.key, subtask->branch->id, subtask->crashes);
    action->blob = why->blob;
    action->size_bytes = why->size_bytes;
    action->device = why->device;
    action->peer = peer;
    action->err = err;
    subtask_free (core, subtask); /* acts: the action may lie elsewhere now */
}

void pxi_branch_give_back (pxi_core *core, pxi_subtask *subtask)
{
    pxi_branch_return (core, subtask, &(pxi_returned){0}, 0, PX_OK);
}

px_err pxi_branch_err (pxi_result result)
{
    return result == PXI_RESULT_OK        ? PX_OK
           : result == PXI_RESULT_CRASHED ? PX_ECRASH
           : result == PXI_RESULT_LOST    ? PX_ELOST
                                          : PX_EFAILED;
}

void pxi_branch_complete (pxi_core *core, pxi_subtask *subtask, const pxi_returned *returned,
                          const pxi_peer *peer)
{
    bool again = PXI_MUTANT (RESULT_TWICE) && subtask->n_attempts > 0;
    if (!again)
        cancel_all_attempts (core, subtask, true);
    pxi_action complete = {.kind = PXI_DO_COMPLETE,
                           .job = subtask->job->id,
                           .subtask = subtask->id,
                           .run = subtask->run,
                           .branch = subtask->branch->id,
                           .task = subtask->spec.task,
                           .result = returned->result,
                           .run_ns = returned->run_ns,
                           .blob = returned->blob,
                           .size_bytes = returned->size_bytes,
                           .device = returned->device,
                           .first = returned->first,
                           .attempts = subtask->spec.key.attempt,
                           .peer = peer ? peer->record.id : core->self.id,
                           .err = subtask->over_limit ? PX_ETIMEOUT
                                  : subtask->unfit    ? PX_ENOBODY
                                                      : pxi_branch_err (returned->result),
                           .steps = subtask->unfit,
                           .flag = subtask->first != NULL,
                           .other_blob =
                               returned->result == PXI_RESULT_OK ? subtask->crash.blob : 0};
    if (!subtask->recipe || pxi_recipe_done (core, subtask, returned, &complete))
        pxi_core_act (core, &complete);
    if (subtask->first)
        pxi_verify_begin (core, subtask);
    else if (!again)
        subtask_free (core, subtask);
}

bool pxi_branch_set_aside (pxi_core *core, pxi_subtask *subtask)
{
    pxi_job *job = subtask->job;
    const pxi_taken aside = {.branch = PXI_REPEAT_BRANCHES | job->verify->number,
                             .number = PXI_NUMBER_MAX};
    pxi_branch *before = subtask->branch, *branch = branch_ensure (core, job, &aside);
    if (!branch)
        return false;
    pxi_list_remove (&branch->in_job);
    pxi_list_add_last (&job->verify->branches, &branch->in_job);
    pxi_list_remove (&subtask->in_branch);
    pxi_list_remove (&subtask->in_job);
    pxi_list_add_last (&branch->subtasks, &subtask->in_branch);
    pxi_list_add_last (&job->verify->repeats, &subtask->in_job);
    subtask->branch = branch;
    branch_free_if_empty (core, before);
    return true;
}

void pxi_branch_drop (pxi_core *core, pxi_subtask *subtask)
{
    cancel_all_attempts (core, subtask, false);
    subtask_free (core, subtask);
}

void pxi_branch_refused (pxi_core *core, pxi_subtask *subtask, uint32_t err, const pxi_peer *by)
{
    if (err && !subtask->crashed_at)
        pxi_branch_return (core, subtask, &(pxi_returned){0}, by->record.id, err);
    else
        pxi_retry_put_back (core, subtask);
}

/* Pause before using a peer again that offered a slot and returned the subtask in time. Else the same subtask would go
 * there again at once. Subtasks that come back together cause one pause. */
static void pause_for (pxi_core *core, pxi_peer *peer)
{
    if (core->now_ns < peer->returned_until_ns)
        return;
    peer->returned_until_ns = core->now_ns + (RETURNED_PAUSE_NS << peer->n_returned);
    peer->n_returned += peer->n_returned < RETURNED_DOUBLINGS;
}

/* Takes the blob of `returned`. by_device: the device of the attempt failed, or had no room. */
static void not_done (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned,
                      bool by_device)
{
    pxi_subtask *subtask = attempt->subtask;
    pxi_peer *where = attempt->peer;
    uint64_t peer = where ? where->record.id : core->self.id;
    bool broken = where && !attempt->device && !attempt->late && !attempt->adopts;
    const pxi_returned why = {.blob = returned->blob,
                              .size_bytes = returned->size_bytes,
                              .device = by_device ? attempt->device : 0};
    if (by_device) {
        SAY (core, "device %u of %s did not do s%llu.%u -> takeable again", attempt->device,
             pxi_core_name (where), SAY_ID (subtask->id), attempt->number);
        pxi_device_moved (core, subtask->job);
        count_extra (core, attempt);
    } else {
        SAY (core, "%s did not start s%llu.%u -> takeable again", pxi_core_name (where),
             SAY_ID (subtask->id), attempt->number);
    }
    if (where && attempt->device)
        pxi_ask_undone (core, where, &subtask->spec);
    else if (broken)
        pause_for (core, where);
    if (returned->result != PXI_RESULT_RETURNED)
        pxi_adopt_end (core, subtask, 0); /* its executor has to hear why the peer cannot run it */
    else if (subtask->n_attempts == 1)
        pxi_adopt_seek (core, attempt);
    pxi_branch_attempt_free (core, attempt);
    end_race (subtask);
    if (broken)
        pxi_adapt_broken (core, subtask->branch);
    if (pxi_list_is_empty (&subtask->attempts))
        pxi_branch_return (core, subtask, &why, peer, PX_OK);
    else
        pass_reason (core, subtask, returned->blob, peer);
}

/* Free an attempt that has begun and will have no result. Its next attempt will want to know its orphans. */
static void drop_lost (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *why)
{
    pxi_subtask *subtask = attempt->subtask;
    count_extra (core, attempt);
    if (!why->run_ns)
        pxi_subtree_estimate (core, attempt);
    if (subtask->n_attempts == 1)
        pxi_adopt_seek (core, attempt);
    pxi_branch_attempt_free (core, attempt);
    end_race (subtask);
}

/* Takes the blob of `why`, if the worker has sent one. */
static void lost (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *why)
{
    pxi_subtask *subtask = attempt->subtask;
    const pxi_peer *where = attempt->peer;
    if (!subtask->spec.once)
        pxi_core_forget (core, why->blob);
    core->stats.attempts_lost++;
    subtask->job->away.n_lost++;
    if (subtask->spec.resources.cpus)
        pxi_demand_result (attempt, PXI_RESULT_LOST);
    drop_lost (core, attempt, why);
    if (subtask->first) {
        pxi_verify_undone (core, subtask);
        return;
    }
    pxi_adapt_broken (core, subtask->branch);
    if (!pxi_list_is_empty (&subtask->attempts) || pxi_once_ends (core, subtask, where, why))
        return;
    pxi_retry_renew (core, subtask);
    if (pxi_retry_keeps (core, subtask))
        return;
    SAY (core, "s%llu has no attempt left -> takeable again", SAY_ID (subtask->id));
    core->stats.attempts_redone++;
    pxi_branch_give_back (core, subtask);
}

/* The worker may only stand still. When it goes on, it would send out the whole subtree again. */
void pxi_branch_lost (pxi_core *core, pxi_attempt_state *attempt)
{
    if (attempt->peer && attempt->peer->unresponsive && pxi_subtree_family (core, attempt))
        cancel_at_peer (core, attempt);
    lost (core, attempt, &(pxi_returned){0});
}

/* Mark the peers that lost the race. Their other late subtasks need no budget (core/straggler.c) until one of them
 * delivers in time. */
static void beat_others (const pxi_subtask *subtask, const pxi_attempt_state *winner)
{
    if (winner->peer)
        winner->peer->beaten &= winner->overtaken;
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        if (attempt->overtaken && attempt != winner)
            attempt->peer->beaten = true;
    }
}

static void won (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned)
{
    pxi_subtask *subtask = attempt->subtask;
    pxi_job *job = subtask->job;
    pxi_peer *where = attempt->peer;
    uint64_t run_ns = returned->run_ns;
    pxi_returned outcome = *returned;
    outcome.device = attempt->device;
    if (where && !where->n_returned)
        where->returned_until_ns = 0; /* its inputs were on their way */
    if (where) {
        where->n_returned = 0;
        pxi_bystander_helped (core, job, where);
    }
    if (where && pxi_pick_full_of_ours (where))
        job->estimate.home_until_ns = 0; /* it was refused for what it had */
    core->stats.work_ns += run_ns;
    core->stats.results_received += where != NULL;
    job->away.work_ns += run_ns;
    if (subtask->spec.n_items && !pxi_attempt_is_step (&subtask->spec)) {
        pxi_straggler_chunk (job, subtask->spec.n_items, run_ns);
        pxi_device_moved (core, job);
        if (attempt->device)
            pxi_launch_served (core, job, where, attempt->device);
    } else if (!subtask->spec.n_items) {
        pxi_straggler_sample (job, subtask->spec.task, run_ns);
        pxi_estimate_result (core, attempt, run_ns, returned->size_bytes);
    }
    SAY (core, "s%llu.%u done at %s -> delivered", SAY_ID (subtask->id), attempt->number,
         pxi_core_name (where));
    beat_others (subtask, attempt);
    pxi_verify_keep (core, attempt, returned);
    bool pays = where && subtask->n_attempts == 1 && pxi_adapt_pays (core, attempt, run_ns);
    pxi_branch_attempt_free (core, attempt);
    if (pays)
        pxi_adapt_paid (core, subtask->branch);
    pxi_branch_complete (core, subtask, &outcome, where);
}

static uint32_t limit_of (uint32_t said)
{
    return said ? said : PXI_SIZE_MAX_DEFAULT; /* until its record has arrived */
}

/* Return true if the attempt failed at a limit of its worker that is lower than ours. */
static bool was_too_large (const pxi_core *core, const pxi_peer *where,
                           const pxi_returned *returned)
{
    return where && returned->err == PX_ETOOBIG &&
           (limit_of (where->record.result_max) < limit_of (core->self.result_max) ||
            limit_of (where->record.input_max) < limit_of (core->self.input_max));
}

void pxi_branch_result (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned)
{
    pxi_subtask *subtask = attempt->subtask;
    pxi_peer *where = attempt->peer;
    bool by_device = false;
    if (subtask->first) {
        pxi_verify_result (core, attempt, returned);
        return;
    }
    attempt->returns = true;
    if (returned->run_ns || returned->beyond_ns > 0)
        attempt->spent_ns = pxi_add_signed (returned->run_ns, returned->beyond_ns);
    subtask->job->nests |= returned->beyond_ns > 0;
    if (subtask->spec.resources.cpus)
        pxi_demand_result (attempt, was_too_large (core, where, returned) ? PXI_RESULT_CANNOT
                                                                          : returned->result);
    switch (returned->result) {
    case PXI_RESULT_OK:
    case PXI_RESULT_FAILED:
        if (subtask->spec.once || !was_too_large (core, where, returned)) {
            won (core, attempt, returned);
            return;
        }
        count_extra (core, attempt);
        where->cannot_module = subtask->spec.module;
        where->cannot_until_ns = core->now_ns + CANNOT_NS;
        pxi_bystander_cannot (subtask->job, where, PX_ETOOBIG);
        break;
    case PXI_RESULT_CRASHED:
        drop_lost (core, attempt, returned);
        if (!pxi_once_ends (core, subtask, where, returned))
            pxi_retry_crashed (core, subtask, where, returned);
        return;
    case PXI_RESULT_CANNOT:
        if (!where && subtask->recipe) { /* as a subtask that its executor runs by itself */
            pxi_returned failed = *returned;
            failed.result = PXI_RESULT_FAILED;
            won (core, attempt, &failed);
            return;
        }
        /* If only the task is at fault, its executor keeps it, and the worker gets others. */
        if (where && (returned->err != PX_EDIFFERS || subtask->recipe)) {
            where->cannot_module = subtask->spec.module;
            where->cannot_until_ns =
                core->now_ns +
                (pxi_pick_names (where, subtask->spec.module) ? UNABLE_NS : CANNOT_NS);
            pxi_bystander_cannot (subtask->job, where, PX_ESYSTEM);
        }
        break;
    case PXI_RESULT_LOST:
        lost (core, attempt, returned);
        return;
    case PXI_RESULT_RETURNED:
        if (where)
            pxi_fit_returned (subtask->job, where);
        by_device = attempt->device && returned->device;
        break;
    }
    not_done (core, attempt, returned, by_device);
}

/* The worker itself ends an attempt at its limit if the task looks whether it is cancelled. Here twice the limit
 * counts, since the time in which the attempt waits for a slot there is included. */
bool pxi_branch_limit (pxi_core *core, pxi_attempt_state *attempt, uint64_t run_ns)
{
    pxi_subtask *subtask = attempt->subtask;
    if (!subtask->limit_ns || run_ns / 2 < subtask->limit_ns + core->handshake_ns)
        return false;
    SAY (core, "s%llu.%u at %s over its time limit -> given up", SAY_ID (subtask->id),
         attempt->number, pxi_core_name (attempt->peer));
    if (subtask->first) {
        pxi_verify_gives_up (core, subtask);
        return true;
    }
    const pxi_returned over = {.result = PXI_RESULT_FAILED, .run_ns = run_ns};
    subtask->over_limit = true;
    pxi_branch_complete (core, subtask, &over, attempt->peer);
    return true;
}

/* Return the job of the result; NULL = no subtask waits for it any more. */
static pxi_job *take_result (pxi_core *core, const pxi_peer *from, const pxi_returned *returned)
{
    pxi_attempt_state *attempt = pxi_branch_find (core, from, returned->key);
    if (!attempt) {
        core->stats.results_late++;
        core->stats.extra_ns += returned->run_ns;
        SAY (core, "late result of s%llu.%u from %s -> dropped", SAY_KEY (returned->key),
             pxi_core_name (from));
        pxi_verify_late (core, from, returned);
        pxi_core_forget (core, returned->blob);
        return NULL;
    }
    pxi_job *job = attempt->subtask->job;
    pxi_branch_result (core, attempt, returned);
    return job;
}

void pxi_branch_message (pxi_core *core, pxi_peer *from, const pxi_result_message *message)
{
    pxi_job *job = NULL;
    const bool was_fed = pxi_feed_job (core, from) != NULL;
    for (uint32_t i = 0; i < message->n_results; i++) {
        pxi_job *one = take_result (core, from, &message->results[i]);
        job = one ? one : job;
        if (message->results[i].stayed.sum)
            pxi_recipe_drop_unused (core, from, &message->results[i]);
    }
    if (message->n_free_slots)
        pxi_place_is_free (core, from);
    if (job && message->n_free_slots)
        pxi_place_free_at (core, job, from);
    pxi_feed (core, from);
    core->seek_pending |= core->data->n_queued > 0;
    core->seek_pending |= was_fed && !pxi_pick_full_of_ours (from); /* it keeps no reservation */
}

/* ---- endings -------------------------------------------------------------------------------- */

pxi_subtask *pxi_branch_handed (pxi_core *core, const pxi_event *event, bool is_known)
{
    const pxi_taken *taken = event->taken;
    pxi_job *job = pxi_job_find (core, event->job);
    if (job && !is_known && !pxi_map_get (&core->subtasks, taken->subtask, NULL))
        return pxi_branch_subtask (core, job, taken);
    pxi_core_forget (core, taken->attempt.blob);
    pxi_core_forget (core, taken->attempt.shared_blob);
    return NULL;
}

/* Return the subtask if it has no outcome yet, else NULL. */
static pxi_subtask *open_subtask (const pxi_core *core, uint64_t id)
{
    pxi_subtask *subtask = pxi_map_pointer (&core->subtasks, id);
    return subtask && !subtask->first ? subtask : NULL;
}

/* Count its attempts as no work and as no waste: most likely, one of them has just computed that outcome. */
bool pxi_branch_known (pxi_core *core, uint64_t id)
{
    pxi_subtask *subtask = open_subtask (core, id);
    if (!subtask)
        return false;
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        attempt->spent_ns = 0;
        pxi_subtree_attempt_ends (core, attempt);
    }
    pxi_branch_drop (core, subtask);
    return true;
}

/* Cancel all subtasks of a branch. The last one frees the branch, so look it up each time. */
void pxi_branch_closed (pxi_core *core, const pxi_event *event)
{
    uint64_t id = event->branch;
    if (event->subtask) {
        pxi_subtask *subtask = open_subtask (core, event->subtask);
        if (subtask) {
            pxi_branch_drop (core, subtask);
            SAY (core, "s%llu no longer wanted -> cancelled", SAY_ID (event->subtask));
        }
        return;
    }
    pxi_branch *branch = pxi_map_pointer (&core->branches, id);
    if (branch)
        SAY (core, "branch b%llu closed -> what is away is cancelled", SAY_ID (id));
    while ((branch = pxi_map_pointer (&core->branches, id))) {
        pxi_subtask *first = PXI_LIST_FIRST (pxi_subtask, in_branch, &branch->subtasks);
        PXI_ASSERT (first);
        pxi_branch_drop (core, first);
    }
    pxi_recipe_close (core, id);
}

void pxi_branch_end_job (pxi_core *core, pxi_job *job)
{
    pxi_recipe_close_job (core, job);
    for (pxi_list *link; (link = pxi_list_first (&job->away.branches));)
        pxi_branch_closed (core,
                           &(pxi_event){.branch = PXI_LIST_ENTRY (link, pxi_branch, in_job)->id});
}
