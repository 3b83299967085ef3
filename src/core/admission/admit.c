/* Admission: which sized subtask this peer starts next, and for which one it drains.
 *
 * The candidates are the claims of other peers, this peer's own queues, and runs that need their CPUs back. They are
 * ordered by their user's share and then by priority. One that is within its share (core/shares.c) goes before ordinary
 * subtasks, and if it does not fit, later ones must leave it room. It acquires GPUs, then memory, then CPUs, so no CPU
 * is idle while it waits for a GPU. Any other candidate takes only what nobody else wants.
 *
 * *Equals* have the same user and priority. Among them the largest that fits goes first (best fit), until another has
 * fallen far behind or is overdue. CPUs are drained for one of them at a time, the *senior*, and after each such drain
 * comes a pause in proportion to the CPU time that it has cost.
 *
 * Shares change as tasks end or are suspended, so a decision that followed them could be reversed just before a task
 * fits, again and again. They therefore decide only who gets the *turn*, which one task of several CPUs has at a time.
 * After config.preempt_ns, that task suspends those of any other user. Until then, CPUs stay idle for it only if the
 * idle time of earlier turns is repaid. Once CPUs have been idle or tasks suspended, the turn is binding: its task goes
 * first until it starts. Memory and GPUs that are being drained are *promised* in a similar way. */
#include <stdlib.h>

#include "core/admission/state.h"
#include "core/branch.h"
#include "core/slots.h"
#include "core/worker.h"

enum {
    PACKING_RUNS =
        32, /* run times of lag, for each slot of its size, by which a larger equal is preferred */
    PAUSE_FACTOR = 32, /* so drains cost about 3 % */
    OVERDUE_PAUSE_FACTOR = 4,
    TICKET_BITS = 0xfff, /* of the peer's id, which break a tie between neighbours */
};
#define CONFIRM_NS PXI_MS /* until the neighbours' leases of the same moment are known */
#define RETRY_NS (10 * PXI_MS)
#define PAUSE_MAX_NS (600 * PXI_SECOND)
#define CROWDED_NS (10 * PXI_SECOND) /* until a claim may share a CPU */
#define STALLED_NS PXI_SECOND        /* for which deferred subtasks may leave CPUs idle */
#define RUN_MAX_NS (3600 * PXI_SECOND)

typedef struct candidate {
    pxi_account *account;
    pxi_peer *master;  /* NULL = this peer */
    pxi_demand demand; /* without CPUs: a run that is here already */
    uint32_t cpus, share, order;
    int64_t score;
    bool has_turn, is_promised;
    bool goes_first; /* its user has the turn */
} candidate;

/* One pass over the candidates. */
typedef struct pass {
    candidate *all;
    uint32_t n;
    pxi_space free, lent; /* `lent` is for nested subtasks */
    bool has_lender;
    uint32_t cpus, n_unmet; /* free, and wanted by ordinary subtasks */
    uint32_t shared_cpus;   /* n_shared (), less the drains */
    pxi_resources drain;
    const candidate *short_of_cpus; /* the first one that drains them */
    const candidate *turn;          /* NULL = the turn ends */
    bool has_senior;
    bool has_deferred; /* subtasks of a user who is over its share */
} pass;

/* ---- candidates ------------------------------------------------------------------------------ */

static bool resumes (const candidate *one)
{
    return !one->demand.each.cpus;
}

static bool is_nested (const candidate *one)
{
    return one->demand.each.flags & PXI_RESOURCES_NESTED;
}

static bool is_senior (const candidate *one)
{
    return !resumes (one) && one->demand.may_drain &&
           one->account->senior == pxi_size_tag (&one->demand.each);
}

static uint64_t turn_key (const candidate *one)
{
    const pxi_job_id job = one->account->id;
    return pxi_mix64 (job.origin ^ pxi_mix64 (job.number)) ^ pxi_size_tag (&one->demand.each);
}

static bool has_turn (const pxi_core *core, const candidate *one)
{
    const pxi_turn *turn = &core->admission->turn;
    return turn->is_binding && turn->key == turn_key (one) && !PXI_MUTANT (MIX_TURN_REVOKED);
}

static uint32_t n_offered (const pxi_core *core, const candidate *one)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_lease, lease, in_core, &core->leases)
        n += lease->account == one->account && lease->master == one->master &&
             lease->resources.cpus &&
             pxi_size_class (&lease->resources) == pxi_size_class (&one->demand.each);
    return n;
}

static void add (const pxi_core *core, pass *in, pxi_account *account, pxi_peer *master,
                 const pxi_demand *demand)
{
    candidate one = {.account = account, .master = master, .demand = *demand, .order = in->n};
    const uint32_t n_leases = account->n_leased ? n_offered (core, &one) : 0;
    const uint64_t run_ns = core->admission->run_ns ? core->admission->run_ns : PXI_SECOND;
    if (n_leases >= demand->count)
        return;
    account->has_candidate = true;
    if (account->user->n_suspended && !resumes (&one))
        return;
    one.demand.is_overdue &= !n_leases;
    one.cpus = pxi_ledger_cost (core, account->job, demand->each.cpus);
    one.share = pxi_ledger_share (core, one.cpus, demand->each.memory_mib, demand->each.gpus);
    one.score = account->lag.ns;
    if (!one.demand.is_overdue)
        one.score += (int64_t)(pxi_min (run_ns, RUN_MAX_NS) * PACKING_RUNS * one.share);
    in->all[in->n++] = one;
}

static void list_candidates (pxi_core *core, pass *in)
{
    pxi_demand demands[PXI_DEMANDS_MAX];
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &core->shares->accounts)
        account->has_candidate = account->is_at_limit = account->defers = false;
    if (core->host_suspends)
        return;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        if (job->sized->n_granted <
                pxi_min (job->sized->n_runs, pxi_slots_busy (job) + job->slots.wanted) &&
            !PXI_MUTANT (SIZED_NEVER_RESUMED))
            add (core, in, job->account, NULL, &(pxi_demand){.count = 1, .may_drain = true});
        for (uint32_t i = 0, n = pxi_sized_demands (core, job, NULL, demands); i < n; i++)
            add (core, in, job->account, NULL, &demands[i]);
    }
    if (core->host_busy || !pxi_branch_room (core))
        return;
    PXI_LIST_EACH_OF (const pxi_claim, claim, in_core, &core->admission->claims) {
        for (uint32_t i = 0; i < claim->n; i++)
            add (core, in, claim->account, claim->master, &claim->demands[i]);
    }
}

static bool has_more_urgent (const pass *in, const pxi_account *account)
{
    for (const candidate *one = in->all; one < in->all + in->n; one++) {
        if (one->account->user == account->user && one->account->priority > account->priority)
            return true;
    }
    return false;
}

/* Find the candidates that the turn and the promises are for, and forget the other promises. */
static void match_promises (const pxi_core *core, pass *in)
{
    const pxi_user *first = NULL;
    for (candidate *one = in->all; one < in->all + in->n; one++) {
        one->has_turn = has_turn (core, one);
        one->is_promised = one->account->promised == pxi_size_tag (&one->demand.each) &&
                           !has_more_urgent (in, one->account);
        first = one->has_turn ? one->account->user : first;
    }
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &core->shares->accounts)
        account->promised = 0;
    for (candidate *one = in->all; one < in->all + in->n; one++) {
        if (one->is_promised)
            one->account->promised = pxi_size_tag (&one->demand.each);
        one->goes_first = one->account->user == first;
    }
}

static int by_rank (const void *first, const void *second)
{
    const candidate *a = first, *b = second;
#define GREATER_FIRST(of_a, of_b)                                                                  \
    if ((of_a) != (of_b))                                                                          \
    return (of_a) > (of_b) ? -1 : 1
    GREATER_FIRST (a->goes_first, b->goes_first);
    GREATER_FIRST (a->is_promised, b->is_promised);
    GREATER_FIRST (a->account->user->lag.ns, b->account->user->lag.ns);
    GREATER_FIRST (b->account->user->id, a->account->user->id);
    GREATER_FIRST (a->account->priority, b->account->priority);
    GREATER_FIRST (resumes (a), resumes (b));
    GREATER_FIRST (is_senior (a), is_senior (b));
    GREATER_FIRST (a->demand.is_overdue, b->demand.is_overdue);
    GREATER_FIRST (is_nested (a), is_nested (b));
    GREATER_FIRST (a->score, b->score);
    GREATER_FIRST (b->order, a->order);
    return 0;
}

/* Charge all jobs by their dominant resource. Return the slots that ordinary subtasks lack. */
static uint32_t weigh (pxi_core *core, pxi_claimant *all)
{
    uint32_t n_slots = core->self.slots, n_unmet = 0;
    const uint32_t n = pxi_slots_claimants (core, all, &n_slots);
    for (pxi_claimant *one = all; one < all + n; one++) {
        pxi_account *account = one->account;
        const pxi_job *job = account->job;
        account->n_unmet = pxi_above (one->demand + one->claims, one->held);
        account->owes_slot &=
            account->n_unmet && !(job && job->slots.active > job->sized->n_granted);
        n_unmet += account->n_unmet;
        one->held = pxi_ledger_charge (core, account, one->held);
        one->demand = one->held + account->n_unmet;
        one->claims += account->has_candidate;
    }
    pxi_shares_weigh (core, all, n);
    return n_unmet;
}

bool pxi_admit_weigh (pxi_core *core, pxi_claimant *all)
{
    weigh (core, all);
    return core->shares->drifts;
}

/* ---- starting -------------------------------------------------------------------------------- */

/* Turn a lease of this peer for itself into a run. Return false if the subtask has to wait on. */
static bool start_here (pxi_core *core, pxi_lease *lease)
{
    pxi_job *job = lease->account->job;
    pxi_subtask *subtask = job ? pxi_sized_take (core, job, NULL, &lease->resources) : NULL;
    core->data->overdraws = true; /* the attempts that fill the room may all wait for this one */
    const bool has_failed = subtask && !pxi_worker_admit (core, subtask, lease);
    core->data->overdraws = false;
    if (has_failed)
        pxi_near_queue (core, subtask);
    else if (subtask)
        SAY (core, "room here -> s%llu runs", SAY_ID (subtask->id));
    pxi_lease_end (core, lease);
    core->slots_pending = true;
    return !has_failed;
}

static void confirm (pxi_core *core, void *lease)
{
    start_here (core, lease);
}

/* Return false if out of memory. */
static bool admit (pxi_core *core, const candidate *one, uint64_t gpus)
{
    pxi_job *job = one->account->job;
    if (one->account->user->id == core->admission->turn.user)
        core->admission->turn = (pxi_turn){0};
    if (one->is_promised)
        one->account->promised = 0;
    if (resumes (one)) {
        const uint32_t n_granted = job->sized->n_granted + 1;
        pxi_slots_suspend (core, job, pxi_above (job->slots.suspended, 1));
        pxi_ledger_grant (core, job, n_granted);
        return true;
    }
    pxi_lease *lease = pxi_lease_give (core, one->master, one->cpus, 0, 0);
    if (!lease)
        return false;
    pxi_lease_assign (lease, one->account);
    lease->resources = one->demand.each;
    lease->gpus = gpus;
    core->admission->n_leases++;
    one->account->owes_slot = true;
    if (one->master) {
        SAY (core, "room for %u CPUs -> offered to %s", one->cpus, pxi_core_name (one->master));
        pxi_lease_offer (core, lease, 0, one->account->id);
    } else if (core->admission->has_neighbours) {
        pxi_timer_set (core, &lease->timer, confirm, lease, core->now_ns + CONFIRM_NS);
    } else {
        return start_here (core, lease);
    }
    return true;
}

/* ---- choosing -------------------------------------------------------------------------------- */

/* Neighbours may never drain their tasks of one CPU. If they use all CPUs, one sized task at a time runs beside them.
 * Return the CPUs that it can choose from. */
static uint32_t n_shared (const pxi_core *core)
{
    if (core->n_beside < core->self.slots || core->admission->n_leases ||
        PXI_LIST_FIND (const pxi_job, job, in_core, &core->all_jobs, job->sized->n_granted))
        return 0;
    return pxi_above (core->self.slots, core->admission->beside.cpus + pxi_slots_promised (core));
}

/* Return whether the candidate could starve without such a CPU. A ticket is the time at which its drain began. */
static bool may_share (const pxi_core *core, const candidate *one)
{
    const uint64_t ticket = core->admission->drain_ticket;
    return (resumes (one) || is_nested (one) || one->demand.is_overdue) &&
           (!one->master || (ticket && core->now_ns >= ticket + CROWDED_NS));
}

/* Keep these resources from all later candidates. */
static void keep (const pxi_core *core, pass *in, const pxi_resources *size)
{
    uint64_t gpus;
    if (PXI_MUTANT (SIZED_NO_DRAIN))
        return;
    pxi_ledger_choose_gpus (core, size, in->free.gpus, &gpus);
    in->free.gpus &= ~gpus;
    in->free.memory_mib = pxi_above (in->free.memory_mib, size->memory_mib);
    in->cpus = pxi_above (in->cpus, size->cpus);
    in->shared_cpus = pxi_above (in->shared_cpus, size->cpus);
    in->drain.gpus = (uint8_t)pxi_min (in->drain.gpus + size->gpus, core->config.n_gpus);
    in->drain.memory_mib =
        pxi_min ((uint64_t)in->drain.memory_mib + size->memory_mib, core->config.memory_mib);
    in->drain.cpus = (uint16_t)pxi_min (in->drain.cpus + size->cpus, core->self.slots);
}

static void drain_cpus (const pxi_core *core, pass *in, const candidate *one)
{
    pxi_resources size = one->demand.each;
    size.cpus = (uint16_t)one->cpus;
    keep (core, in, &size);
    in->short_of_cpus = in->short_of_cpus ? in->short_of_cpus : one;
}

/* Return false if the user has had too much slot time, even if the candidate is within the user's share. */
static bool may_make_room (const candidate *one)
{
    const pxi_user *user = one->account->user;
    return one->goes_first || one->is_promised || user->standing.is_alone ||
           user->standing.is_behind || user->lag.ns >= 0;
}

static bool is_served (const pxi_account *account)
{
    return account->n_leased || (account->job && account->job->sized->n_runs);
}

/* Return whether a user who is further behind holds the candidate's kind of resource, and wants more of it. That user
 * would overtake a drain. */
static bool yields_space (const pass *in, const candidate *one)
{
    const pxi_resources *size = &one->demand.each;
    for (const candidate *other = in->all; other < one && !one->is_promised; other++) {
        const pxi_resources *wanted = &other->demand.each;
        if (other->account->user->lag.ns > one->account->user->lag.ns &&
            is_served (other->account) &&
            ((size->memory_mib && wanted->memory_mib) || (size->gpus && wanted->gpus)))
            return true;
    }
    return false;
}

/* Let the candidate go first until it starts, unless an earlier one drains the same resource. A job that has tasks here
 * gets no promise either: it may be waiting only for those tasks, and would then keep their resources for ever. */
static void promise (const pass *in, const candidate *one)
{
    pxi_account *account = one->account;
    const pxi_resources *size = &one->demand.each;
    const bool is_second =
        (size->memory_mib && in->drain.memory_mib) || (size->gpus && in->drain.gpus);
    if (!account->promised && !is_second && (!is_served (account) || one->demand.is_overdue))
        account->promised = pxi_size_tag (size);
}

/* Return whether the candidate's memory and GPUs are free. If not, `drains` keeps them for it. A nested subtask passes
 * the drains while there is a lender, since they may be waiting for that lender. */
static bool has_space (const pxi_core *core, pass *in, const candidate *one, bool drains,
                       bool is_user_due, uint64_t *gpus)
{
    pxi_resources size = one->demand.each;
    const pxi_space *space = is_nested (one) && in->has_lender ? &in->lent : &in->free;
    if (!pxi_ledger_is_within_limit (core, one->account, &size) ||
        (one->account->is_at_limit && size.memory_mib && !is_nested (one))) {
        one->account->is_at_limit |= one->demand.may_drain;
        return false;
    }
    const bool has_gpus = pxi_ledger_choose_gpus (core, &size, in->free.gpus, gpus) ||
                          pxi_ledger_choose_gpus (core, &size, space->gpus, gpus);
    if (has_gpus && size.memory_mib <= space->memory_mib)
        return true;
    size.cpus = 0;
    size.memory_mib = has_gpus ? size.memory_mib : 0;
    if (!drains || !may_make_room (one) || yields_space (in, one))
        return false;
    if (is_user_due)
        promise (in, one);
    keep (core, in, &size);
    return false;
}

/* Return whether the candidate goes before the ordinary subtasks of its user. Within a job the two kinds take turns. */
static bool is_due (const pxi_core *core, const candidate *one)
{
    const pxi_account *account = one->account;
    if (resumes (one) && account->job->slots.suspended)
        return core->now_ns >= account->job->sized->preempted_ns + core->config.preempt_ns / 2;
    return !account->is_outranked &&
           (one->has_turn || one->is_promised ||
            (!account->owes_slot && pxi_shares_is_due (&account->standing, one->share)));
}

static bool may_become_senior (const pxi_core *core, const candidate *one)
{
    const pxi_admission *all = core->admission;
    const uint64_t factor = one->demand.is_overdue ? OVERDUE_PAUSE_FACTOR : PAUSE_FACTOR;
    return core->now_ns >= all->drained_ns + pxi_min (all->lost_ns * factor, PAUSE_MAX_NS);
}

/* Let the user's other jobs wait for this one, or they would take its share and its CPUs. */
static void defer_others (const pxi_core *core, const pxi_account *waiting, bool equals_too)
{
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &core->shares->accounts)
        account->defers |= account->user == waiting->user &&
                           account->priority < (int64_t)waiting->priority + equals_too;
}

static bool may_preempt (const pxi_core *core)
{
    return core->config.preempt_ns && core->shares->has_rivals && !core->draining &&
           !core->host_busy;
}

static uint32_t cpus_in_use (const pxi_job *job)
{
    return job->slots.active + job->sized->cpus - job->sized->n_granted;
}

/* Return whether the candidate would not fit even if the tasks of all other users were suspended. */
static bool waits_for_own_user (const pxi_core *core, const candidate *one)
{
    uint32_t cpus = one->cpus;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        cpus += job->account->user == one->account->user ? cpus_in_use (job) : 0;
    return cpus > core->self.slots;
}

static bool outranks_all (const pxi_core *core, const pxi_account *account)
{
    return !PXI_LIST_FIND (
        const pxi_account, other, in_shares, &core->shares->accounts,
        other != account && (other->user != account->user || other->priority >= account->priority));
}

/* Give the turn to the candidate, or continue its turn. Return false if it has to wait for a later one. */
static bool take_turn (pxi_core *core, const candidate *one, bool is_first_equal)
{
    pxi_turn *turn = &core->admission->turn;
    const bool continues = turn->since_ns && turn->user == one->account->user->id;
    const uint64_t since_ns = continues ? turn->since_ns : pxi_max (core->now_ns, 1);
    const bool must_drain = may_preempt (core) ? core->now_ns >= since_ns + core->config.preempt_ns
                                               : is_first_equal || one->is_promised ||
                                                     outranks_all (core, one->account);
    const bool drains = must_drain || one->goes_first || core->now_ns >= core->admission->repaid_ns;
    if (!may_make_room (one) || (!drains && !may_preempt (core)))
        return false;
    *turn = (pxi_turn){.since_ns = since_ns,
                       .key = turn_key (one),
                       .user = one->account->user->id,
                       .drains = drains,
                       .is_binding = one->goes_first || (must_drain && may_preempt (core)) ||
                                     (drains && pxi_ledger_free_cpus (core))};
    return true;
}

/* Work towards free CPUs for a due candidate. `is_first_equal`: its equals must not overtake it. */
static void make_room (pxi_core *core, pass *in, const candidate *one, bool is_first_equal)
{
    if (one->cpus == 1) { /* it takes the first free CPU, so it needs no turn */
        drain_cpus (core, in, one);
        return;
    }
    if (may_preempt (core) && waits_for_own_user (core, one))
        defer_others (core, one->account, is_first_equal);
    else if (!in->turn && take_turn (core, one, is_first_equal))
        in->turn = one;
    if (in->turn == one && core->admission->turn.drains) {
        drain_cpus (core, in, one);
        return;
    }
    pxi_resources space = one->demand.each;
    space.cpus = 0;
    if (in->turn == one || one->is_promised)
        keep (core, in, &space);
    if (in->turn == one)
        defer_others (core, one->account, true);
}

/* Return whether the candidate's user has other subtasks that want to start. */
static bool has_other_work (const pxi_core *core, const pass *in, const candidate *one)
{
    const pxi_user *user = one->account->user;
    for (const candidate *other = in->all; other < in->all + in->n; other++) {
        if (other != one && other->account->user == user)
            return true;
    }
    return PXI_LIST_FIND (const pxi_account, account, in_shares, &core->shares->accounts,
                          account->user == user && account->n_unmet);
}

static void make_senior (pxi_core *core, const candidate *one)
{
    if (resumes (one) || is_senior (one))
        return;
    one->account->senior = pxi_size_tag (&one->demand.each);
    core->admission->lost_ns = 0;
}

/* Defer the other subtasks of a user who is over its share with this candidate, or they would keep it there. If no
 * rival uses the CPUs that they leave, that could last arbitrarily long. The candidate then becomes due, and a pause
 * follows in which nothing is deferred for it. */
static void wait_for_share (pxi_core *core, pass *in, const candidate *one)
{
    const uint64_t idle_since_ns = core->admission->idle_since_ns;
    pxi_account *account = one->account;
    account->has_stalled &= !may_become_senior (core, one);
    if (account->has_stalled)
        return;
    defer_others (core, account, true);
    if (account->user->n_suspended || !has_other_work (core, in, one))
        return;
    in->has_deferred = true;
    if (!idle_since_ns || core->now_ns < idle_since_ns + STALLED_NS)
        return;
    make_senior (core, one);
    account->promised = pxi_size_tag (&one->demand.each);
    account->has_stalled = true;
}

/* Return the one of these equals that starts now; NULL = none. */
static const candidate *choose_equal (pxi_core *core, pass *in, const candidate *first,
                                      const candidate *end, bool is_user_due, uint64_t *gpus)
{
    const candidate *narrowest = NULL;
    bool has_senior = false;
    for (const candidate *one = first; one < end; one++) {
        const bool is_job_due = is_due (core, one), drains = is_job_due && one->demand.may_drain;
        if (!has_space (core, in, one, drains, is_user_due, gpus))
            continue;
        const uint32_t cpus = in->shared_cpus && may_share (core, one) ? 1 : in->cpus;
        if (one->cpus + (is_user_due && is_job_due ? 0 : in->n_unmet) <= cpus &&
            (!one->account->defers || resumes (one)))
            return one;
        if (!drains)
            continue;
        const bool is_first = !narrowest;
        if (is_first || one->has_turn || (one->cpus < narrowest->cpus && !narrowest->has_turn))
            narrowest = one;
        if (is_first && !is_user_due) {
            wait_for_share (core, in, one);
        } else if (is_first &&
                   (resumes (one) || is_senior (one) || may_become_senior (core, one))) {
            make_senior (core, one);
            in->has_senior = has_senior = true;
            make_room (core, in, one, true);
        }
    }
    if (narrowest && is_user_due && !has_senior)
        make_room (core, in, narrowest, false);
    return NULL;
}

static bool are_of_one_user (const candidate *one, const candidate *other)
{
    return one->account->user == other->account->user && !one->is_promised && !other->is_promised;
}

/* Go through the users who are within their share, or through the others. A promised candidate stands alone, so that
 * the other subtasks of its user gain nothing from the promise. */
static const candidate *choose (pxi_core *core, pass *in, bool of_due_users, uint64_t *gpus)
{
    const candidate *chosen = NULL, *end = in->all + in->n;
    bool is_user_due = false;
    for (const candidate *first = in->all, *next; first < end && !chosen; first = next) {
        const pxi_account *account = first->account;
        if (first == in->all || !are_of_one_user (first - 1, first))
            is_user_due = first->goes_first || first->is_promised ||
                          pxi_shares_is_due (&account->user->standing, first->share);
        next = first + 1;
        while (next < end && are_of_one_user (first, next) &&
               next->account->priority == account->priority)
            next++;
        if (is_user_due == of_due_users)
            chosen = choose_equal (core, in, first, next, is_user_due, gpus);
    }
    return chosen;
}

/* ---- preemption ------------------------------------------------------------------------------ */

static bool is_richer (const pxi_user *user, const pxi_user *other)
{
    return user->standing.unused != other->standing.unused
               ? user->standing.unused < other->standing.unused
               : user->lag.ns <= other->lag.ns;
}

/* Suspend whole tasks of other users until `cpus` are free, if that is possible. Several CPUs are for the task that has
 * the turn, to which all users give way. Return whether any task was suspended. */
static bool preempt_for (pxi_core *core, pxi_user *user, uint32_t cpus, bool only_sized)
{
    bool has_suspended = false;
    for (uint32_t n_free; (n_free = pxi_ledger_free_cpus (core)) < cpus; has_suspended = true) {
        pxi_job *victim = NULL;
        PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
            const pxi_user *holder = job->account->user;
            if (!job->slots.active || job->permit.is_held || holder == user ||
                (only_sized && !job->sized->n_granted) ||
                (cpus == 1 && !pxi_shares_gives_way (core, holder, user)))
                continue;
            n_free += cpus_in_use (job);
            if (!victim || is_richer (holder, victim->account->user))
                victim = job;
        }
        if (!victim || n_free < cpus)
            break;
        SAY (core, "another user has waited too long for %u CPUs -> a task is suspended", cpus);
        pxi_slots_suspend (core, victim, victim->slots.suspended + 1);
        victim->sized->preempted_ns = core->now_ns;
        victim->account->user->short_last_ns = 0;
        victim->account->user->standing.unused += PXI_RATIO_ONE;
    }
    return has_suspended;
}

static bool preempt_one (pxi_core *core, pxi_user *user, bool only_sized)
{
    return !pxi_ledger_free_cpus (core) && pxi_shares_has_waited (core, user) &&
           preempt_for (core, user, 1, only_sized);
}

static bool preempt (pxi_core *core, const pass *in)
{
    if (!may_preempt (core))
        return false;
    if (in->turn && core->now_ns >= core->admission->turn.since_ns + core->config.preempt_ns &&
        preempt_for (core, in->turn->account->user, in->turn->cpus, false))
        return true;
    if (in->short_of_cpus && in->short_of_cpus->cpus == 1 &&
        preempt_one (core, in->short_of_cpus->account->user, false))
        return true;
    PXI_LIST_EACH_OF (const pxi_account, account, in_shares, &core->shares->accounts) {
        if (account->n_unmet && account->user->standing.unused > 0 &&
            preempt_one (core, account->user, true))
            return true;
    }
    return false;
}

/* ---- all together ---------------------------------------------------------------------------- */

/* The neighbour that began to drain first is served first. */
static void begin_pass (pxi_core *core, pass *in, pxi_claimant *claimants)
{
    pxi_admission *all = core->admission;
    *in = (pass){.all = in->all,
                 .free = pxi_ledger_space (core, false),
                 .lent = pxi_ledger_space (core, true),
                 .cpus = pxi_ledger_free_cpus (core),
                 .shared_cpus = n_shared (core)};
    const pxi_host_use own = pxi_core_host_use (core);
    in->has_lender = own.memory_mib != own.busy_memory_mib ||
                     all->beside.memory_mib != all->beside.busy_memory_mib ||
                     in->lent.gpus != in->free.gpus;
    if (all->beside.drain_ticket &&
        (!all->drain_ticket || all->beside.drain_ticket < all->drain_ticket))
        keep (core, in, &all->beside.drain);
    all->n_withheld = all->keeps_slots ? 0 : in->drain.cpus;
    in->drain = (pxi_resources){0};
    list_candidates (core, in);
    in->n_unmet = weigh (core, claimants);
    match_promises (core, in);
    qsort (in->all, in->n, sizeof *in->all, by_rank);
}

static void end_pass (pxi_core *core, const pass *in)
{
    pxi_admission *all = core->admission;
    const bool drains = in->drain.cpus || in->drain.memory_mib || in->drain.gpus;
    all->drain = in->drain;
    all->drains_wide =
        in->short_of_cpus && (in->short_of_cpus->cpus > 1 || all->beside.cpus >= core->self.slots);
    all->n_withheld += in->drain.cpus;
    all->n_idle = in->has_senior ? pxi_ledger_free_cpus (core) : 0;
    all->n_turn_idle = in->turn && all->turn.drains ? pxi_ledger_free_cpus (core) : 0;
    if (!in->has_deferred || !in->cpus)
        all->idle_since_ns = 0;
    else if (!all->idle_since_ns)
        all->idle_since_ns = core->now_ns;
    if (!in->turn)
        all->turn = (pxi_turn){0};
    if (!drains)
        all->drain_ticket = 0;
    else if (!all->drain_ticket)
        all->drain_ticket = (core->now_ns | TICKET_BITS) + 1 + (core->self.id & TICKET_BITS);
}

/* Keep all free slots from ordinary subtasks for a moment, and return its end. */
static uint64_t hold_until (pxi_core *core, uint64_t until_ns)
{
    core->admission->n_withheld = pxi_max (core->admission->n_withheld, pxi_slots_unheld (core));
    return until_ns;
}

/* Return when to try again; UINT64_MAX = when something changes. */
static uint64_t admit_all (pxi_core *core, pxi_claimant *claimants)
{
    pxi_admission *all = core->admission;
    const size_t size =
        (1 + (size_t)(core->n_jobs + all->n_claims) * (PXI_DEMANDS_MAX + 1)) * sizeof (candidate);
    pass in = {.all = malloc (size)};
    bool is_fine = in.all != NULL;
    uint64_t next_ns = UINT64_MAX;
    for (bool has_preempted = false; is_fine;) {
        uint64_t gpus = 0;
        begin_pass (core, &in, claimants);
        const candidate *chosen = choose (core, &in, true, &gpus);
        if (chosen || (chosen = choose (core, &in, false, &gpus))) {
            if (chosen->cpus + pxi_slots_uncertain (core) >
                pxi_ledger_free_cpus (core) + n_shared (core)) {
                next_ns = hold_until (core, core->now_ns + PXI_REVOKE_NS);
                break;
            }
            if (!in.drain.cpus && !in.drain.memory_mib && !in.drain.gpus)
                all->drain_ticket = 0; /* it is a neighbour's turn now */
            is_fine = admit (core, chosen, gpus);
        } else if (!has_preempted && preempt (core, &in)) {
            has_preempted = true;
        } else {
            end_pass (core, &in);
            break;
        }
    }
    free (in.all);
    return is_fine ? next_ns : core->now_ns + RETRY_NS;
}

static void look_again (pxi_core *core, void *unused)
{
    core->slots_pending = true;
}

void pxi_admit (pxi_core *core, pxi_claimant *claimants)
{
    pxi_admission *all = core->admission;
    uint64_t next_ns = pxi_claims_lapse (core);
    next_ns = pxi_min (next_ns, pxi_ledger_lapse (core));
    if (all->n_idle) {
        all->lost_ns += (core->now_ns - all->counted_ns) / core->self.slots * all->n_idle;
        all->drained_ns = core->now_ns;
    }
    if (all->n_turn_idle) {
        const uint64_t lost_ns =
            (core->now_ns - all->counted_ns) / core->self.slots * all->n_turn_idle;
        all->repaid_ns =
            pxi_min (pxi_max (all->repaid_ns, all->counted_ns) + lost_ns * PAUSE_FACTOR,
                     core->now_ns + PAUSE_MAX_NS);
    }
    all->counted_ns = core->now_ns;
    if (core->now_ns < all->settles_ns) /* or the gap would be filled in two pieces */
        next_ns = hold_until (core, all->settles_ns);
    else
        next_ns = pxi_min (next_ns, admit_all (core, claimants));
    if (all->turn.since_ns && all->turn.since_ns + core->config.preempt_ns > core->now_ns)
        next_ns = pxi_min (next_ns, all->turn.since_ns + core->config.preempt_ns);
    if (next_ns == UINT64_MAX)
        pxi_timer_clear (core, &all->timer);
    else
        pxi_timer_set (core, &all->timer, look_again, core, next_ns);
}
