/* Fair shares in two levels: slots are divided between users by weight, and a user's slots between that user's jobs by
 * priority. Each peer does this alone, for its own slots.
 *
 * The entitlement of a user or job is its max-min fair share, which may be a fraction of a slot. Its lag is the
 * integral of entitlement minus held slots, as in EEVDF (Stoica and Abdel-Wahab, 1995). So slots that nobody else
 * wanted cost nothing, and a newcomer has neither credit nor debt. Jobs get the whole slots of their entitlement, and
 * the greatest lags get the remainder. A user also makes up lag over CATCH_UP_NS, and that lag decays. */
#include <stdlib.h>

#include "core/admission/admission.h"
#include "core/shares.h"

enum {
    IDLE_MAX = 16, /* accounts of jobs that have left and may come back */
    CHARGE_QUANTA =
        4,            /* longest time added to lags at once: a peer that was paused served nobody */
    DECAY_PART = 512, /* of a user's lag, each second: a half-life of six minutes */
    FORGOTTEN_S = 4096,
    ONE = PXI_RATIO_ONE,
};
#define CATCH_UP_NS ((int64_t)(30 * PXI_SECOND)) /* lag that is worth one more slot */
#define OWED_NS ((int64_t)PXI_SECOND)
#define SHORT_GAP_NS PXI_SECOND /* between two reservations of a user who keeps waiting */

/* ---- accounts -------------------------------------------------------------------------------- */

void pxi_shares_init (pxi_core *core)
{
    pxi_shares *shares = core->shares;
    PXI_LISTS_INIT (&shares->accounts, &shares->idle, &shares->users);
    shares->charged_ns = shares->decayed_ns = core->now_ns;
}

void pxi_shares_free_all (pxi_core *core)
{
    PXI_CORE_FREE_ALL (&core->shares->accounts, pxi_account, in_shares);
    PXI_CORE_FREE_ALL (&core->shares->idle, pxi_account, in_shares);
    PXI_CORE_FREE_ALL (&core->shares->users, pxi_user, in_shares);
}

static uint32_t weight_of (const pxi_core *core, uint32_t user)
{
    for (uint32_t i = 0; i < core->config.n_weights; i++) {
        if (core->config.weights[i].user == user)
            return core->config.weights[i].weight;
    }
    return PXI_WEIGHT_ONE;
}

void pxi_core_use_weights (pxi_core *core, const pxi_weight *weights, uint32_t n)
{
    core->config.weights = weights;
    core->config.n_weights = n;
    PXI_LIST_EACH_OF (pxi_user, user, in_shares, &core->shares->users)
        user->weight = weight_of (core, user->id);
}

/* Return NULL if there is no room. In a full table, the oldest user without a job makes room. */
static pxi_user *ensure_user (pxi_core *core, uint32_t id)
{
    pxi_shares *shares = core->shares;
    pxi_user *user = PXI_LIST_FIND (pxi_user, at, in_shares, &shares->users, at->id == id);
    if (user)
        return user;
    if (shares->n_users == PXI_USERS_MAX)
        user = PXI_LIST_FIND (pxi_user, at, in_shares, &shares->users, !at->n_accounts);
    else
        shares->n_users += (user = pxi_core_alloc (core, sizeof *user)) != NULL;
    if (!user)
        return NULL;
    if (user->weight)
        pxi_list_remove (&user->in_shares);
    *user = (pxi_user){.id = id, .weight = weight_of (core, id)};
    pxi_list_add_last (&shares->users, &user->in_shares);
    return user;
}

/* Return a new idle account; NULL = out of memory. */
static pxi_account *account_new (pxi_core *core, pxi_job_id id, pxi_user *user)
{
    pxi_account *account = pxi_core_alloc (core, sizeof *account);
    if (!account)
        return NULL;
    *account = (pxi_account){.id = id, .user = user};
    user->n_accounts++;
    pxi_list_add_last (&core->shares->idle, &account->in_shares);
    core->shares->n_idle++;
    return account;
}

static pxi_account *find (pxi_list *accounts, pxi_job_id id)
{
    return PXI_LIST_FIND (pxi_account, at, in_shares, accounts, pxi_same_job (at->id, id));
}

pxi_account *pxi_shares_acquire (pxi_core *core, pxi_job_id id, pxi_job_owner owner)
{
    pxi_shares *shares = core->shares;
    pxi_account *account = find (&shares->accounts, id);
    if (!account && shares->n_accounts == PXI_CLAIMANTS_MAX)
        return NULL;
    pxi_shares_charge (core);
    account = account ? account : find (&shares->idle, id);
    /* An account may be opened before the owner of its job is known. */
    if (!account || (owner.user && !account->user->id)) {
        pxi_user *user = ensure_user (core, owner.user);
        if (!user || (!account && !(account = account_new (core, id, user))))
            return NULL;
        account->user->n_accounts--;
        user->n_accounts++;
        account->user = user;
        account->priority = owner.priority;
    }
    if (!account->n_references++) {
        pxi_list_remove (&account->in_shares);
        pxi_list_add_last (&shares->accounts, &account->in_shares);
        shares->n_idle--;
        shares->n_accounts++;
    }
    return account;
}

void pxi_shares_release (pxi_core *core, pxi_account *account)
{
    pxi_shares *shares = core->shares;
    if (--account->n_references)
        return;
    pxi_shares_charge (core);
    account->lag.drift = 0;
    account->senior = account->promised = 0;
    pxi_list_remove (&account->in_shares);
    pxi_list_add_last (&shares->idle, &account->in_shares);
    shares->n_accounts--;
    if (++shares->n_idle <= IDLE_MAX)
        return;
    pxi_account *oldest = PXI_LIST_FIRST (pxi_account, in_shares, &shares->idle);
    pxi_list_remove (&oldest->in_shares);
    oldest->user->n_accounts--;
    shares->n_idle--;
    pxi_core_release (core, oldest, sizeof *oldest);
}

/* ---- time ------------------------------------------------------------------------------------ */

static void decay (pxi_core *core)
{
    const uint64_t seconds = (core->now_ns - core->shares->decayed_ns) / PXI_SECOND;
    if (!seconds)
        return;
    core->shares->decayed_ns += seconds * PXI_SECOND;
    PXI_LIST_EACH_OF (pxi_user, user, in_shares, &core->shares->users) {
        user->lag.ns = seconds < FORGOTTEN_S ? user->lag.ns : 0;
        for (uint64_t i = 0; i < seconds && user->lag.ns; i++)
            user->lag.ns -= user->lag.ns / DECAY_PART;
    }
}

void pxi_shares_charge (pxi_core *core)
{
    pxi_shares *shares = core->shares;
    const uint64_t passed_ns = core->now_ns - shares->charged_ns;
    if (!passed_ns)
        return;
    shares->charged_ns = core->now_ns;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        job->account->user->used_ns +=
            (job->slots.active + job->sized->cpus - job->sized->n_granted) * passed_ns;
        job->slots.suspended_ns += job->slots.suspended ? passed_ns : 0;
    }
    decay (core);
    if (!shares->drifts)
        return;
    const int64_t counted_ns =
        (int64_t)pxi_min (passed_ns, CHARGE_QUANTA * core->config.quantum_ns);
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &shares->accounts)
        account->lag.ns += account->lag.drift * counted_ns / ONE;
    PXI_LIST_EACH_OF (pxi_user, user, in_shares, &shares->users)
        user->lag.ns += user->lag.drift * counted_ns / ONE;
}

static void stop_drift (pxi_shares *shares)
{
    if (!shares->drifts)
        return;
    shares->drifts = shares->has_rivals = false;
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &shares->accounts)
        account->lag.drift = 0;
    PXI_LIST_EACH_OF (pxi_user, user, in_shares, &shares->users)
        user->lag.drift = 0;
}

bool pxi_shares_is_owed (const pxi_core *core, const pxi_account *account)
{
    return core->shares->has_rivals || (core->shares->drifts && account->lag.ns >= OWED_NS);
}

/* ---- dealing --------------------------------------------------------------------------------- */

/* Adjacent claimants that are dealt slots together: the jobs of a user, or a single job. */
typedef struct party {
    pxi_claimant *first;
    uint32_t n, weight;
    uint32_t held, wanted, fill;
    bool is_open;     /* it has a reservation, behind which any number of subtasks may wait */
    int64_t entitled; /* in units of 1 / ONE */
} party;

static party party_of (pxi_claimant *first, uint32_t n, uint32_t weight)
{
    party made = {.first = first, .n = n, .weight = weight};
    for (const pxi_claimant *one = first; one < first + n; one++) {
        made.held += one->held;
        made.wanted += one->demand + one->claims;
        made.fill += one->fill;
        made.is_open |= one->claims > 0;
    }
    return made;
}

static uint32_t n_of_user (const pxi_claimant *first, const pxi_claimant *end)
{
    uint32_t n = 1;
    while (first + n < end && first[n].account->user == first->account->user)
        n++;
    return n;
}

/* Return the number of users of sorted claimants. */
static uint32_t list_users (pxi_claimant *all, uint32_t n, party users[PXI_USERS_MAX])
{
    uint32_t n_users = 0;
    for (pxi_claimant *first = all; first < all + n; first += users[n_users++].n)
        users[n_users] = party_of (first, n_of_user (first, all + n), first->account->user->weight);
    return n_users;
}

/* Divide `amount` by weighted max-min fairness, and return what is left. */
static int64_t entitle (party *all, uint32_t n, int64_t amount)
{
    int64_t weights = 0;
    for (uint32_t i = 0; i < n; i++) {
        all[i].entitled = -1;
        weights += all[i].weight;
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (party *one = all; one < all + n; one++) {
            const int64_t wanted = (int64_t)one->wanted * ONE;
            if (one->entitled >= 0 || one->is_open || wanted * weights > amount * one->weight)
                continue;
            one->entitled = wanted;
            amount -= wanted;
            weights -= one->weight;
            has_changed = true;
        }
    }
    for (uint32_t i = 0; weights && i < n; i++) {
        if (all[i].entitled < 0)
            all[i].entitled = amount * all[i].weight / weights;
    }
    return weights ? 0 : amount;
}

/* A holder keeps its slot until another one is half a quantum ahead of it. */
static int64_t hold_ns (const pxi_core *core, bool holds)
{
    return holds ? (int64_t)core->config.quantum_ns / 2 : 0;
}

static bool comes_before (const pxi_core *core, const pxi_claimant *one, const pxi_claimant *other,
                          uint32_t even)
{
    const pxi_account *a = one->account, *b = other->account;
    if (a->user != b->user)
        return a->user->lag.ns != b->user->lag.ns ? a->user->lag.ns > b->user->lag.ns
                                                  : a->user->id < b->user->id;
    if (a->priority != b->priority)
        return a->priority > b->priority;
    return a->lag.ns + hold_ns (core, a->job && a->job->slots.active > even) >
           b->lag.ns + hold_ns (core, b->job && b->job->slots.active > even);
}

static void sort (const pxi_core *core, pxi_claimant *all, uint32_t n)
{
    for (uint32_t i = 1; i < n; i++) {
        const pxi_claimant one = all[i];
        uint32_t at = i;
        for (; at && comes_before (core, &one, &all[at - 1], core->self.slots / n); at--)
            all[at] = all[at - 1];
        all[at] = one;
    }
}

/* Raise the least filled of these jobs, one slot at a time, until their demands are met. */
static void deal_evenly (pxi_claimant *all, uint32_t n, uint32_t *n_slots)
{
    for (uint32_t level = 0, n_unmet = n; n_unmet && *n_slots; level++) {
        n_unmet = 0;
        for (pxi_claimant *one = all; one < all + n && *n_slots; one++) {
            if (one->fill >= one->demand + one->claims)
                continue;
            n_unmet++;
            *n_slots -= one->fill <= level;
            one->fill += one->fill <= level;
        }
    }
}

/* Deal a user's slots to the jobs. These are entitled to parts of what the user holds, whatever the user is owed. */
static void deal_to_jobs (const party *user, uint32_t n_slots)
{
    party jobs[PXI_CLAIMANTS_MAX];
    int64_t amount = (int64_t)user->held * ONE;
    for (pxi_claimant *first = user->first, *end = first + user->n; first < end;) {
        uint32_t n = 0;
        for (; first + n < end && first[n].account->priority == first->account->priority; n++)
            jobs[n] = party_of (first + n, 1, 1);
        amount = entitle (jobs, n, amount);
        for (uint32_t i = 0; i < n; i++)
            first[i].account->lag.drift = jobs[i].entitled - (int64_t)jobs[i].held * ONE;
        deal_evenly (first, n, &n_slots);
        first += n;
    }
}

/* Return the user who gets the next slot. One of them has an unmet demand. */
static party *most_entitled (const pxi_core *core, party *users, uint32_t n)
{
    party *best = users;
    int64_t best_ns = INT64_MIN;
    for (party *one = users; one < users + n; one++) {
        const int64_t ns = (one->entitled - (int64_t)one->fill * ONE) * (CATCH_UP_NS / ONE) +
                           one->first->account->user->lag.ns +
                           hold_ns (core, one->held > one->fill);
        if (one->fill < one->wanted && ns > best_ns) {
            best = one;
            best_ns = ns;
        }
    }
    return best;
}

static void deal_to_users (pxi_core *core, pxi_claimant *all, uint32_t n, uint32_t n_slots)
{
    party users[PXI_USERS_MAX];
    const uint32_t n_users = list_users (all, n, users), n_held = party_of (all, n, 1).held;
    entitle (users, n_users, (int64_t)n_held * ONE);
    for (party *user = users; user < users + n_users; user++)
        user->first->account->user->lag.drift = user->entitled - (int64_t)user->held * ONE;
    entitle (users, n_users, (int64_t)core->self.slots * ONE);
    while (n_slots--)
        most_entitled (core, users, n_users)->fill++;
    for (const party *user = users; user < users + n_users; user++)
        deal_to_jobs (user, user->fill - party_of (user->first, user->n, 1).fill);
    core->shares->drifts = true;
    core->shares->has_rivals = n_users > 1;
}

bool pxi_shares_deal (pxi_core *core, pxi_claimant *all, uint32_t n, uint32_t *n_slots)
{
    const party together = party_of (all, n, 1);
    const uint32_t n_unmet = together.wanted - together.fill;
    const bool is_contended = n_unmet > *n_slots;
    stop_drift (core->shares);
    sort (core, all, n);
    if (is_contended && n > 1) {
        deal_to_users (core, all, n, *n_slots);
    } else {
        for (uint32_t i = 0; i < n; i++)
            all[i].fill = is_contended ? all[i].fill + *n_slots : all[i].demand + all[i].claims;
    }
    *n_slots = pxi_above (*n_slots, n_unmet);
    return is_contended;
}

/* ---- tasks of several slots ------------------------------------------------------------------ */

static void set_standings (party *all, uint32_t n, int64_t amount, bool are_users)
{
    int64_t sum_ns = 0, n_counted = 0;
    entitle (all, n, amount);
    for (const party *one = all; one < all + n; one++) {
        const pxi_account *account = one->first->account;
        bool counts = false;
        for (uint32_t i = 0; i < one->n; i++)
            counts |= one->first[i].demand > 0;
        sum_ns += !counts ? 0 : are_users ? account->user->lag.ns : account->lag.ns;
        n_counted += counts;
    }
    for (const party *one = all; one < all + n; one++) {
        pxi_account *account = one->first->account;
        const int64_t lag_ns = are_users ? account->user->lag.ns : account->lag.ns;
        *(are_users ? &account->user->standing : &account->standing) =
            (pxi_standing){.unused = (int32_t)(one->entitled - (int64_t)one->held * ONE),
                           .is_alone = n == 1,
                           .is_behind = !n_counted || lag_ns >= sum_ns / n_counted};
    }
}

/* A priority shares what the higher ones leave: they may be waiting for another resource. */
static void weigh_jobs (const party *user)
{
    party jobs[PXI_CLAIMANTS_MAX];
    int64_t amount = user->entitled;
    bool is_outranked = false;
    for (pxi_claimant *first = user->first, *end = first + user->n; first < end;) {
        uint32_t n = 0;
        for (; first + n < end && first[n].account->priority == first->account->priority; n++) {
            jobs[n] = party_of (first + n, 1, 1);
            first[n].account->is_outranked = is_outranked;
        }
        const int64_t held = (int64_t)party_of (first, n, 1).held * ONE;
        set_standings (jobs, n, amount > ONE ? amount : ONE, false);
        entitle (jobs, n, held);
        for (uint32_t i = 0; i < n; i++) {
            first[i].account->lag.drift = jobs[i].entitled - (int64_t)jobs[i].held * ONE;
            is_outranked |= first[i].account->n_unmet > 0;
        }
        amount -= held;
        first += n;
    }
}

void pxi_shares_weigh (pxi_core *core, pxi_claimant *all, uint32_t n)
{
    party users[PXI_USERS_MAX];
    const party together = party_of (all, n, 1);
    stop_drift (core->shares);
    sort (core, all, n);
    const uint32_t n_users = list_users (all, n, users);
    entitle (users, n_users, (int64_t)together.held * ONE);
    for (party *user = users; user < users + n_users; user++)
        user->first->account->user->lag.drift = user->entitled - (int64_t)user->held * ONE;
    set_standings (users, n_users, (int64_t)pxi_max (core->self.slots, together.held) * ONE, true);
    for (const party *user = users; user < users + n_users; user++)
        weigh_jobs (user);
    core->shares->drifts = n > 1 && together.wanted > together.held;
    core->shares->has_rivals = core->shares->drifts && n_users > 1;
}

/* A task that is larger than the entitlement gets its share in turns. */
bool pxi_shares_is_due (const pxi_standing *standing, uint32_t share)
{
    return standing->is_alone || standing->unused >= (int64_t)share * ONE ||
           (standing->unused > 0 && standing->is_behind);
}

/* ---- preemption ------------------------------------------------------------------------------ */

/* Note that the user lacks a slot now, and return for how long that has been so. */
static uint64_t note_short (const pxi_core *core, pxi_user *user)
{
    if (!user->short_last_ns || core->now_ns - user->short_last_ns > SHORT_GAP_NS)
        user->short_since_ns = core->now_ns;
    user->short_last_ns = core->now_ns;
    return core->now_ns - user->short_since_ns;
}

bool pxi_shares_has_waited (const pxi_core *core, pxi_user *user)
{
    return core->config.preempt_ns && note_short (core, user) >= core->config.preempt_ns;
}

bool pxi_shares_gives_way (const pxi_core *core, const pxi_user *holder, const pxi_user *user)
{
    return (holder->standing.unused < 0 || user->standing.unused <= 0) &&
           user->lag.ns - holder->lag.ns >= (int64_t)(core->config.preempt_ns / 2);
}

bool pxi_shares_will_preempt (const pxi_core *core, const pxi_account *account)
{
    const pxi_user *user = account->user;
    return user->short_last_ns && core->now_ns - user->short_last_ns <= SHORT_GAP_NS &&
           core->now_ns - user->short_since_ns <= core->config.preempt_ns;
}

/* Return the job over its share whose last run came latest. */
static pxi_job *youngest_job (const party *user)
{
    pxi_job *youngest = NULL;
    for (const pxi_claimant *one = user->first; one < user->first + user->n; one++) {
        pxi_job *job = one->account->job;
        if (job && job->slots.active && one->held > one->fill &&
            (!youngest || job->runs.came_ns > youngest->runs.came_ns))
            youngest = job;
    }
    return youngest;
}

/* Users who are entitled to a part of a slot take turns on it, and each turn lasts for seconds. */
static bool is_far_behind (const pxi_core *core, const party *user, const party *richest)
{
    const int64_t behind_ns =
        user->first->account->user->lag.ns - richest->first->account->user->lag.ns;
    return (int64_t)(user->held + 1) * ONE <= user->entitled ||
           behind_ns >= (int64_t)(core->config.preempt_ns / 2);
}

pxi_job *pxi_shares_victim (pxi_core *core, pxi_claimant *all, uint32_t n)
{
    party users[PXI_USERS_MAX], richest = {0};
    const uint32_t n_users = list_users (all, n, users);
    bool is_due = false;
    entitle (users, n_users, (int64_t)core->self.slots * ONE);
    for (const party *user = users; user < users + n_users; user++) {
        if (user->held > user->fill && user->held - user->fill >= richest.held - richest.fill)
            richest = *user;
    }
    for (const party *user = users; user < users + n_users; user++) {
        if (user->fill > user->held)
            is_due |= note_short (core, user->first->account->user) >= core->config.preempt_ns &&
                      richest.n && is_far_behind (core, user, &richest);
    }
    return is_due && core->config.preempt_ns ? youngest_job (&richest) : NULL;
}

uint32_t pxi_core_users (const pxi_core *core, uint64_t now_ns, pxi_user_look *looks, uint32_t max)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_user, user, in_shares, &core->shares->users) {
        pxi_user_look look = {.user = user->id, .weight = user->weight, .used_ns = user->used_ns};
        PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
            look.n_active += job->account->user == user ? job->slots.active : 0;
            look.n_suspended += job->account->user == user ? job->slots.suspended : 0;
        }
        look.used_ns += look.n_active * pxi_above (now_ns, core->shares->charged_ns);
        if (n < max)
            looks[n++] = look;
    }
    return n;
}
