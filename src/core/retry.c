/* Subtasks whose next attempt the core places itself: the master's side.
 *
 * A subtask with orphans waits until they are known, and then for a slot at any peer. It has to be a run of its own,
 * because only its descendants may adopt them (core/orphans/adopt.c).
 *
 * A subtask that has crashed the process that ran it is not run where it could take others with it. It waits for
 * another peer. If there is none, an isolated executor here tries it, or else the peer where it crashed: its process
 * may have been killed from outside. After PXI_CRASHES_MAX crashes, that is its outcome.
 *
 * Invariant: such a subtask goes back to its executor only if it may run there, because the executor never hands it
 * over again. pxi_branch_return (), the only way back, asks pxi_retry_keeps (). */
#include "core/branch.h"
#include "core/crashers.h"
#include "core/data/data.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/pick.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/worker.h"

#define RETRY_PATIENCE_NS (5 * PXI_SECOND) /* to find another peer */

static void wait_for_another (pxi_core *core, pxi_subtask *subtask)
{
    PXI_ASSERT (pxi_list_is_empty (&subtask->attempts));
    PXI_ASSERT (!pxi_list_holds (&subtask->in_retry));
    core->stats.attempts_redone++;
    if (subtask->spec.resources.cpus) {
        pxi_near_queue (core, subtask);
        return;
    }
    subtask->state = SUBTASK_RETRY;
    pxi_list_add_last (&subtask->job->away.retry, &subtask->in_retry);
    pxi_straggler_watch (core, subtask->job);
    core->seek_pending = true;
}

void pxi_retry_renew (const pxi_core *core, pxi_subtask *subtask)
{
    subtask->retry_until_ns = core->now_ns + RETRY_PATIENCE_NS;
}

void pxi_retry_crashed (pxi_core *core, pxi_subtask *subtask, const pxi_peer *where,
                        const pxi_returned *how)
{
    core->stats.attempts_crashed++;
    subtask->crashes++;
    const pxi_returned crash = {
        .result = PXI_RESULT_CRASHED, .size_bytes = how->size_bytes, .blob = how->blob};
    if (subtask->crashes >= PXI_CRASHES_MAX && !PXI_MUTANT (CRASHES_FOREVER)) {
        SAY (core, "s%llu crashed %u times -> that is its outcome", SAY_ID (subtask->id),
             subtask->crashes);
        pxi_branch_complete (core, subtask, &crash, where);
        return;
    }
    pxi_core_forget (core, subtask->crash.blob);
    subtask->crash = crash;
    subtask->may_return = false;
    subtask->crashed_at = where ? where->record.id : core->self.id;
    if (!pxi_list_is_empty (&subtask->attempts))
        return;
    SAY (core, "s%llu crashed at %s -> waits for another peer", SAY_ID (subtask->id),
         pxi_core_name (where));
    pxi_retry_renew (core, subtask);
    wait_for_another (core, subtask);
}

/* A subtask that has crashed a peer must go to a chosen one. Given back, it could be taken by any thread here. */
void pxi_retry_put_back (pxi_core *core, pxi_subtask *subtask)
{
    if (subtask->crashed_at)
        wait_for_another (core, subtask);
    else
        pxi_branch_give_back (core, subtask);
}

static bool may_try_here (pxi_core *core, const pxi_subtask *subtask)
{
    return core->config.isolated && !subtask->job->unfit_here &&
           !pxi_crashers_find (core, &subtask->spec);
}

bool pxi_retry_keeps (pxi_core *core, pxi_subtask *subtask)
{
    if (subtask->crashed_at ? core->config.isolated && !subtask->job->unfit_here
                            : !pxi_adopt_has_hope (core, subtask))
        return false;
    SAY (core, "s%llu has no attempt left, and %s", SAY_ID (subtask->id),
         subtask->crashed_at ? "has crashed before -> waits for a peer"
                             : "may have orphans -> waits for a slot");
    wait_for_another (core, subtask);
    return true;
}

static bool has_other_peer (const pxi_core *core, const pxi_subtask *subtask)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (peer->record.id != subtask->crashed_at && pxi_view_responsive (peer) &&
            pxi_fit_may_ask (core, subtask->job, peer))
            return true;
    }
    return false;
}

/* Return whether the subtask waits for a busy peer without a time limit. It does if its job cannot run here, like all
 * other subtasks of that job. */
static bool waits_for_slot (const pxi_core *core, const pxi_subtask *subtask)
{
    for (uint32_t i = 0; i < core->n_view && subtask->job->unfit_here; i++) {
        const pxi_peer *peer = core->view[i];
        if (pxi_view_responsive (peer) && pxi_pick_is_able (core, peer, subtask->job))
            return true;
    }
    return false;
}

/* Return whether the subtask goes on waiting for a peer. If only the peer where it crashed is left, allow that one. */
static bool waits (pxi_core *core, pxi_subtask *subtask)
{
    const pxi_peer *crashed_at = pxi_view_find (core, subtask->crashed_at);
    bool answers = crashed_at && pxi_view_responsive (crashed_at);
    bool is_patient = core->now_ns < subtask->retry_until_ns;
    /* While the job's other subtasks take the slots of peers, one will become free. */
    if (subtask->may_return)
        return (is_patient && (core->n_responsive || subtask->job->unfit_here)) ||
               (answers && subtask->job->away.n_attempts) || waits_for_slot (core, subtask);
    if (is_patient && has_other_peer (core, subtask))
        return true;
    if (!answers || may_try_here (core, subtask)) /* a silent peer may answer again */
        return (is_patient && subtask->job->unfit_here) || waits_for_slot (core, subtask);
    SAY (core, "s%llu finds no other peer -> may return to %s", SAY_ID (subtask->id),
         pxi_core_name (crashed_at));
    subtask->may_return = true;
    pxi_retry_renew (core, subtask);
    core->seek_pending = true;
    return true;
}

uint64_t pxi_retry_avoids (const pxi_subtask *subtask)
{
    return subtask->may_return ? 0 : subtask->crashed_at;
}

/* A job without a thread here asks for one by a run, because other jobs may never leave a slot idle. */
static void look_at_adopter (pxi_core *core, pxi_subtask *subtask)
{
    const pxi_job *job = subtask->job;
    if (pxi_adopt_is_seeking (core, subtask))
        return;
    if (!pxi_adopt_has_hope (core, subtask)) {
        SAY (core, "s%llu has no orphans -> takeable again", SAY_ID (subtask->id));
        pxi_list_remove (&subtask->in_retry);
        pxi_branch_give_back (core, subtask);
    } else if (!job->unfit_here && (pxi_slots_free (core) || !pxi_slots_busy (job)) &&
               pxi_worker_redo (core, subtask, 0, false)) {
        SAY (core, "s%llu has orphans, and a slot is free here -> redone here",
             SAY_ID (subtask->id));
        pxi_list_remove (&subtask->in_retry);
        subtask->state = SUBTASK_AWAY;
    }
}

void pxi_retry_look (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF_SAFE (pxi_subtask, subtask, in_retry, &job->away.retry) {
        if (!subtask->crashed_at) {
            look_at_adopter (core, subtask);
            continue;
        }
        if (waits (core, subtask))
            continue;
        const pxi_returned crash = subtask->crash;
        subtask->crash.blob = 0;
        pxi_list_remove (&subtask->in_retry);
        if (may_try_here (core, subtask)) {
            pxi_branch_return (core, subtask, &crash, subtask->crashed_at, PX_OK);
            continue;
        }
        SAY (core, "s%llu crashed and nobody else can try -> that is its outcome",
             SAY_ID (subtask->id));
        pxi_branch_complete (core, subtask, &crash, pxi_view_find (core, subtask->crashed_at));
    }
}

/* Subtasks that start at most once, because what they do must not be done twice, such as sending a mail.
 *
 * Such a subtask is placed like any other. It goes on elsewhere only if its worker says that it has not started: by
 * BUSY, by CANNOT, or by handing the attempt back. If its attempt ends in any other way without a result, then the
 * subtask ends with PXI_RESULT_LOST, and the outcome names the peer. It is never late, and never repeated to compare
 * results.
 *
 * A message that comes twice could start it twice, once its result is forgotten. But transports deliver each message at
 * most once. */

bool pxi_once_ends (pxi_core *core, pxi_subtask *subtask, const pxi_peer *where,
                    const pxi_returned *why)
{
    if (!subtask->spec.once || PXI_MUTANT (ONCE_AGAIN))
        return false;
    PXI_ASSERT (pxi_list_is_empty (&subtask->attempts));
    SAY (core, "s%llu may have started at %s -> never started again, lost", SAY_ID (subtask->id),
         pxi_core_name (where));
    const pxi_returned lost = {
        .result = PXI_RESULT_LOST, .size_bytes = why->size_bytes, .blob = why->blob};
    pxi_branch_complete (core, subtask, &lost, where);
    return true;
}

pxi_result pxi_once_unless (const pxi_attempt *spec, pxi_result otherwise)
{
    return spec->once ? PXI_RESULT_LOST : otherwise;
}

bool pxi_once_is_carried (pxi_core *core, const pxi_probe *probe)
{
    for (uint32_t i = 0; i < probe->n_inlined; i++) {
        const pxi_attempt_state *attempt = pxi_branch_find (core, probe->peer, probe->inlined[i]);
        if (attempt && !attempt->confirmed && attempt->subtask->spec.once)
            return true;
    }
    return false;
}
