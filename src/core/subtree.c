/* Each run adds up the slot time of all attempts below it, whether their results were used or not. A worker reports the
 * sum in handshakes and with the result, so a master also knows about what a lost or cancelled subtree has cost. At the
 * root, the sum less the shares of the job's result is its duplicate work.
 *
 * An adopted run (core/orphans/orphans.h) has had several masters. Each second of it is told to only one of them.
 *
 * Invariant: an attempt is in the list of run->tree.attempts exactly if its `above` is that run. */
#include "core/subtree.h"

#include "core/straggler.h"

static pxi_run *run_of (const pxi_core *core, uint64_t id)
{
    return pxi_map_pointer (&core->runs, id);
}

/* ---- sums ------------------------------------------------------------------------------------ */

static uint64_t visible_ns (const pxi_run *run, uint64_t all_ns)
{
    return pxi_add_signed (all_ns, (int64_t)-run->tree.hidden_ns);
}

pxi_subtree pxi_subtree_of (const pxi_core *core, const pxi_run *run)
{
    pxi_subtree sum = {.below_ns = run->tree.ended_ns, .progress = run->progress};
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, in_run, &run->tree.attempts) {
        const pxi_run *here = attempt->local ? run_of (core, attempt->local) : NULL;
        pxi_subtree part = {attempt->spent_ns, attempt->progress, attempt->peer != NULL};
        if (here) {
            part = pxi_subtree_of (core, here);
            part.below_ns = visible_ns (here, part.below_ns + here->tree.own_ns);
        }
        sum.below_ns += part.below_ns;
        sum.progress += part.progress;
        sum.waits |= part.waits;
    }
    return sum;
}

pxi_report pxi_subtree_report (const pxi_core *core, pxi_run *run)
{
    const pxi_subtree sum = pxi_subtree_of (core, run);
    const uint64_t run_ns = pxi_above (core->now_ns - run->started_ns,
                                       run->job->slots.suspended_ns - run->suspended_ns);
    run->tree.told_ns[1] = run->tree.told_ns[0];
    run->tree.told_ns[0] = visible_ns (run, sum.below_ns + run->tree.own_ns);
    return (pxi_report){.key = run->spec.key,
                        .run_ns = pxi_max (run_ns, 1),
                        .progress = sum.progress,
                        .spent_ns = run->tree.told_ns[0],
                        .family = run->orphan.is_adopted ? run->tree.family : 0,
                        .waits = sum.waits};
}

uint64_t pxi_subtree_spent_ns (const pxi_core *core, const pxi_run *run, uint64_t run_ns)
{
    return visible_ns (run, run_ns + pxi_subtree_of (core, run).below_ns);
}

/* A lost master is as likely to have passed on the last report as only the one before. */
uint64_t pxi_subtree_told_ns (const pxi_run *run)
{
    return run->tree.told_ns[0] / 2 + run->tree.told_ns[1] / 2;
}

void pxi_subtree_change_master (pxi_run *run, uint64_t known_ns)
{
    run->tree.hidden_ns += pxi_subtree_told_ns (run) - known_ns;
    run->tree.told_ns[0] = run->tree.told_ns[1] = known_ns;
}

bool pxi_subtree_is_duplicate (const pxi_attempt_state *attempt)
{
    const pxi_run *run = attempt->above;
    if (attempt->speculative || !run)
        return attempt->speculative;
    return run->redo ? pxi_subtree_is_duplicate (run->redo) : run->tree.is_duplicate;
}

/* ---- runs ------------------------------------------------------------------------------------ */

/* Subtasks with data or resources are placed by other rules, which pass on no orphans. */
static bool may_adopt_when_repeated (const pxi_attempt *spec)
{
    return !spec->once && !spec->stays && !spec->n_data && !spec->n_items && !spec->resources.cpus;
}

/* The master can tell it, too: the run may be lost before its first report. */
static uint64_t family_below (const pxi_peer_record *master, pxi_job_id job, pxi_key key)
{
    const uint64_t sender = pxi_mix64 (master->id ^ pxi_mix64 (master->incarnation ^ job.number));
    return 1 | pxi_mix64 (key.subtask ^ pxi_mix64 (key.attempt ^ sender));
}

/* Before the first report or result, that is not known. */
static bool may_have_subtasks (const pxi_attempt_state *attempt)
{
    const pxi_job *job = attempt->subtask->job;
    return job->nests || (attempt->subtask->state == SUBTASK_AWAY && !attempt->runs_ns &&
                          !attempt->returns && !job->straggler->n_samples);
}

uint64_t pxi_subtree_family (const pxi_core *core, const pxi_attempt_state *attempt)
{
    const pxi_subtask *subtask = attempt->subtask;
    if (!attempt->peer || subtask->first || !may_adopt_when_repeated (&subtask->spec))
        return 0;
    if (attempt->family || attempt->adopts || !may_have_subtasks (attempt))
        return attempt->family;
    return family_below (&core->self, subtask->job->id, (pxi_key){subtask->id, attempt->number});
}

/* A repeat here is lost only together with the run above it, so both have one family. */
void pxi_subtree_run_begins (pxi_core *core, pxi_run *run)
{
    pxi_list_init (&run->tree.attempts);
    run->tree.moved_ns = core->now_ns;
    if (!run->master)
        run->tree.family = run->spec.family;
    else if (may_adopt_when_repeated (&run->spec))
        run->tree.family = family_below (&run->master->record, run->spec.job, run->spec.key);
}

void pxi_subtree_run_ends (pxi_run *run)
{
    PXI_LIST_EACH_OF_SAFE (pxi_attempt_state, attempt, in_run, &run->tree.attempts) {
        pxi_list_remove (&attempt->in_run);
        attempt->above = NULL;
    }
}

/* ---- subtasks and attempts ------------------------------------------------------------------- */

void pxi_subtree_subtask_begins (pxi_core *core, pxi_subtask *subtask)
{
    pxi_run *run = run_of (core, subtask->run);
    pxi_attempt *spec = &subtask->spec;
    spec->family = run && pxi_is_request (&spec->name) ? run->tree.family : 0;
    if (pxi_is_request (&spec->name))
        spec->name.digest[1] ^= spec->shared.digest[0] ^ pxi_mix64 (spec->shared.digest[1]);
    if (!run || run->spec.task != spec->task)
        return;
    if (pxi_list_is_empty (&run->tree.attempts))
        run->tree.serial_ns = pxi_max (run->tree.serial_ns, core->now_ns - run->tree.moved_ns);
    subtask->serial_ns = run->tree.serial_ns;
}

/* A repeat that only verifies a result is no part of the tree. */
void pxi_subtree_attempt_begins (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_list_init (&attempt->in_run);
    attempt->above = attempt->subtask->first ? NULL : run_of (core, attempt->subtask->run);
    if (attempt->above)
        pxi_list_add_last (&attempt->above->tree.attempts, &attempt->in_run);
}

/* Return the time since which the attempt has had a slot beyond its last report; 0 = it waits. */
static uint64_t computes_since_ns (const pxi_attempt_state *attempt)
{
    if (attempt->waits || attempt->spent_ns)
        return attempt->waits ? 0 : attempt->progressed_ns;
    const bool is_queued =
        attempt->peer && !attempt->device && attempt->n_before >= attempt->peer->record.slots;
    return is_queued ? attempt->turn_ns : attempt->sent_ns;
}

void pxi_subtree_estimate (const pxi_core *core, pxi_attempt_state *attempt)
{
    const pxi_run *here = attempt->local ? run_of (core, attempt->local) : NULL;
    uint64_t until_ns = core->now_ns, since_ns = computes_since_ns (attempt);
    if (here) {
        attempt->spent_ns = pxi_subtree_spent_ns (core, here, here->tree.own_ns);
        since_ns = pxi_subtree_of (core, here).waits ? 0 : here->tree.moved_ns;
    } else if (attempt->peer) {
        until_ns = pxi_min (until_ns, attempt->peer->heard_ns + core->handshake_ns / 2);
    }
    attempt->spent_ns += since_ns ? pxi_above (until_ns, since_ns) : 0;
}

void pxi_subtree_attempt_ends (const pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_run *run = attempt->above;
    if (!run)
        return;
    PXI_ASSERT (pxi_list_holds (&attempt->in_run));
    pxi_list_remove (&attempt->in_run);
    attempt->above = NULL;
    run->tree.ended_ns += attempt->spent_ns;
    run->tree.moved_ns = core->now_ns;
}
