/* The resources that sized runs and their leases hold at this peer.
 *
 * A run holds its memory and GPUs until it ends, and its CPUs only while it executes. Executors report how many threads
 * execute, but not which tasks. So a job is *granted* a number of threads, and pays for that many of its widest runs.
 * Whichever tasks it then executes or suspends, they fit. It gets ordinary slots only if each run has a grant.
 *
 * While a job executes nothing here, its runs that wait for subtasks lend their memory and GPUs to nested subtasks.
 * Otherwise parents could fill all hosts, and wait for their children for ever.
 *
 * A run that has only an estimate keeps it for a limited time, because it may be waiting for a task that the estimate
 * keeps out. Afterwards it holds one CPU. */
#include "core/admission/state.h"
#include "core/slots.h"

#define SETTLE_NS (3 * PXI_MS) /* an idle thread keeps its slot for a millisecond */

static uint32_t count_bits (uint64_t bits)
{
    uint32_t n = 0;
    for (; bits; bits &= bits - 1)
        n++;
    return n;
}

pxi_resources pxi_ledger_capacity (const pxi_core *core)
{
    const uint32_t limit_mib =
        core->config.job_memory_mib ? core->config.job_memory_mib : UINT32_MAX;
    return (pxi_resources){.cpus = core->self.slots,
                           .memory_mib = pxi_min (core->config.memory_mib, limit_mib),
                           .gpus = (uint8_t)pxi_min (core->config.n_gpus, PXI_GPUS_MAX)};
}

void pxi_core_limit_jobs (pxi_core *core, uint32_t memory_mib)
{
    core->config.job_memory_mib = memory_mib;
}

static void add_use (pxi_host_use *use, uint64_t memory_mib, uint64_t gpus, bool is_busy)
{
    use->memory_mib = pxi_min (use->memory_mib + memory_mib, UINT32_MAX);
    use->gpus |= gpus;
    if (!is_busy)
        return;
    use->busy_memory_mib = pxi_min (use->busy_memory_mib + memory_mib, UINT32_MAX);
    use->busy_gpus |= gpus;
}

/* Tasks of one CPU count among neighbours as ordinary tasks do (agent/neighbours.c), so use->cpus leaves them out. */
static void add_runs (pxi_host_use *use, const pxi_job *job)
{
    const bool is_dormant = !job->sized->n_granted && !job->slots.suspended;
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_run, run, in_sized, &job->sized->runs) {
        const pxi_resources *size = &run->spec.resources;
        use->cpus += n++ < job->sized->n_granted && size->cpus > 1 ? size->cpus : 0;
        add_use (use, size->memory_mib, run->gpus, !is_dormant || !run->awaits);
    }
}

/* `account` NULL = of all jobs. */
static void add_leases (pxi_host_use *use, const pxi_core *core, const pxi_account *account)
{
    PXI_LIST_EACH_OF (const pxi_lease, lease, in_core, &core->leases) {
        if (!lease->resources.cpus || (account && lease->account != account))
            continue;
        use->cpus += lease->n_slots > 1 ? lease->n_slots : 0;
        add_use (use, lease->resources.memory_mib, lease->gpus, true);
    }
}

pxi_host_use pxi_core_host_use (const pxi_core *core)
{
    const pxi_admission *all = core->admission;
    pxi_host_use use = {.drain = all->drain, .drain_ticket = all->drain_ticket};
    use.drain.cpus = all->drains_wide ? use.drain.cpus : 0;
    if (!all->n_runs && !all->n_leases)
        return use;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        add_runs (&use, job);
    add_leases (&use, core, NULL);
    return use;
}

pxi_resources_look pxi_core_resources (const pxi_core *core)
{
    const pxi_host_use use = pxi_core_host_use (core);
    pxi_resources capacity = pxi_ledger_capacity (core);
    uint32_t cpus = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        cpus += job->sized->cpus;
    capacity.memory_mib = core->config.memory_mib;
    return (pxi_resources_look){
        .capacity = capacity,
        .reserved = {.cpus = (uint16_t)cpus,
                     .memory_mib = pxi_min (use.memory_mib, core->config.memory_mib),
                     .gpus = (uint8_t)count_bits (use.gpus)},
        .drain = core->admission->drain,
        .n_waiting = core->admission->n_queued};
}

/* ---- what is free ---------------------------------------------------------------------------- */

uint32_t pxi_ledger_free_cpus (const pxi_core *core)
{
    const pxi_admission *all = core->admission;
    return pxi_above (core->self.slots, pxi_max (core->n_beside, all->beside.cpus) + all->n_extra +
                                            pxi_slots_promised (core));
}

pxi_space pxi_ledger_space (const pxi_core *core, bool borrows)
{
    const pxi_host_use own = pxi_core_host_use (core), *beside = &core->admission->beside;
    const uint32_t n_gpus = core->config.n_gpus;
    const uint64_t gpus = n_gpus < PXI_GPUS_MAX ? (UINT64_C (1) << n_gpus) - 1 : UINT64_MAX;
    if (PXI_MUTANT (SIZED_SPACE_IGNORED))
        return (pxi_space){core->config.memory_mib, gpus};
    if (borrows && !PXI_MUTANT (SIZED_NOT_LENT))
        return (pxi_space){pxi_above (core->config.memory_mib,
                                      (uint64_t)own.busy_memory_mib + beside->busy_memory_mib),
                           gpus & ~(own.busy_gpus | beside->busy_gpus)};
    return (pxi_space){
        pxi_above (core->config.memory_mib, (uint64_t)own.memory_mib + beside->memory_mib),
        gpus & ~(own.gpus | beside->gpus)};
}

bool pxi_ledger_choose_gpus (const pxi_core *core, const pxi_resources *size, uint64_t free,
                             uint64_t *chosen)
{
    uint32_t n = 0;
    if (size->gpus == 1 && size->pinned_gpu && size->pinned_gpu <= pxi_ledger_capacity (core).gpus)
        free &= UINT64_C (1) << (size->pinned_gpu - 1);
    for (*chosen = 0; free && n < size->gpus; free &= free - 1, n++)
        *chosen |= free & ~(free - 1);
    return n == size->gpus;
}

/* ---- what a job pays ------------------------------------------------------------------------- */

static uint32_t cpus_of_widest (const pxi_job *job, uint32_t n)
{
    uint32_t cpus = 0;
    PXI_LIST_EACH_OF (const pxi_run, run, in_sized, &job->sized->runs) {
        if (!n)
            break;
        n--;
        cpus += PXI_MUTANT (SIZED_ONE_SLOT) ? 1 : run->spec.resources.cpus;
    }
    return cpus;
}

uint32_t pxi_ledger_cost (const pxi_core *core, const pxi_job *job, uint32_t cpus)
{
    const bool has_next = job && job->sized->n_granted < job->sized->n_runs;
    return pxi_max (pxi_min (cpus, core->self.slots),
                    has_next ? cpus_of_widest (job, job->sized->n_granted + 1) - job->sized->cpus
                             : 0);
}

void pxi_ledger_grant (pxi_core *core, pxi_job *job, uint32_t n)
{
    pxi_job_sized *sized = job->sized;
    n = pxi_min (n, pxi_slots_busy (job) + job->slots.wanted - job->slots.suspended);
    core->admission->n_extra -= sized->cpus - sized->n_granted;
    sized->n_granted = pxi_min (pxi_max (n, job->slots.active), sized->n_runs);
    sized->n_new = pxi_min (pxi_min (sized->n_new, sized->n_runs),
                            pxi_above (pxi_min (sized->sent, job->slots.sent), job->slots.taken));
    sized->cpus = cpus_of_widest (job, sized->n_granted);
    core->admission->n_extra += sized->cpus - sized->n_granted;
}

bool pxi_ledger_is_within_limit (const pxi_core *core, const pxi_account *account,
                                 const pxi_resources *size)
{
    pxi_host_use use = {0};
    if (!core->config.job_memory_mib || !size->memory_mib)
        return true;
    if (account->job)
        add_runs (&use, account->job);
    add_leases (&use, core, account);
    const uint64_t held = size->flags & PXI_RESOURCES_NESTED ? use.busy_memory_mib : use.memory_mib;
    return held + size->memory_mib <= core->config.job_memory_mib;
}

uint32_t pxi_ledger_share (const pxi_core *core, uint32_t cpus, uint64_t memory_mib,
                           uint32_t n_gpus)
{
    const uint64_t slots = core->self.slots;
    const uint64_t other = pxi_max (slots * memory_mib / pxi_max (core->config.memory_mib, 1),
                                    slots * n_gpus / pxi_max (core->config.n_gpus, 1));
    return pxi_max (cpus, pxi_min (other, slots));
}

/* Only runs with a grant count. If a suspended one paid for its memory, its turn would never come again. */
uint32_t pxi_ledger_charge (const pxi_core *core, const pxi_account *account, uint32_t n_slots)
{
    pxi_host_use leased = {0}, held = {0};
    const pxi_job_sized *sized = account->job ? account->job->sized : NULL;
    if (account->n_leased)
        add_leases (&leased, core, account);
    uint64_t memory_mib = leased.memory_mib;
    uint32_t n_gpus = count_bits (leased.gpus);
    if (sized && sized->n_runs) {
        add_runs (&held, account->job);
        n_slots += sized->cpus - sized->n_granted;
        memory_mib += (uint64_t)held.memory_mib * sized->n_granted / sized->n_runs;
        n_gpus += count_bits (held.gpus) * sized->n_granted / sized->n_runs;
    }
    return pxi_ledger_share (core, n_slots, memory_mib, n_gpus);
}

/* ---- runs ------------------------------------------------------------------------------------ */

/* Two peers of a host may lease the same resources at the same moment. Each publishes its lease before it reads the
 * other's, so at least one of them notices that here. */
static bool is_contested (const pxi_core *core, const pxi_lease *lease)
{
    const pxi_host_use own = pxi_core_host_use (core), *beside = &core->admission->beside;
    const bool borrows = lease->resources.flags & PXI_RESOURCES_NESTED;
    const uint64_t theirs_mib = borrows ? beside->busy_memory_mib : beside->memory_mib;
    const uint64_t ours_mib = borrows ? own.busy_memory_mib : own.memory_mib;
    return (lease->gpus & (borrows ? beside->busy_gpus : beside->gpus)) ||
           (lease->n_slots > 1 && beside->cpus &&
            (uint64_t)beside->cpus + own.cpus > core->self.slots) ||
           (theirs_mib && lease->resources.memory_mib &&
            theirs_mib + ours_mib > core->config.memory_mib);
}

bool pxi_ledger_admits (const pxi_core *core, const pxi_job *job, const pxi_attempt *spec,
                        const pxi_lease *lease)
{
    const pxi_admission *all = core->admission;
    if (!spec->resources.cpus || lease)
        return !spec->resources.cpus || !is_contested (core, lease);
    const pxi_resources capacity = pxi_ledger_capacity (core),
                        here = pxi_size_at (&capacity, spec->resources), *size = &here;
    const pxi_space space = pxi_ledger_space (core, false);
    uint64_t gpus;
    return !(all->has_neighbours && size->gpus) && !all->drain_ticket &&
           !all->beside.drain_ticket && !job->account->user->n_suspended &&
           pxi_ledger_cost (core, job, size->cpus) <= pxi_ledger_free_cpus (core) &&
           size->memory_mib <= space.memory_mib &&
           pxi_ledger_choose_gpus (core, size, space.gpus, &gpus) &&
           pxi_ledger_is_within_limit (core, job->account, size);
}

/* If a wider run has begun to wait since the lease was given, the new run has to ask for its grant. */
void pxi_ledger_add (pxi_core *core, pxi_run *run, const pxi_lease *lease)
{
    pxi_job_sized *sized = run->job->sized;
    pxi_resources *size = &run->spec.resources;
    const pxi_resources capacity = pxi_ledger_capacity (core);
    *size = pxi_size_at (&capacity, *size);
    const bool is_paid = !lease || pxi_ledger_cost (core, run->job, size->cpus) <= lease->n_slots;
    pxi_list *after = sized->runs.previous;
    pxi_shares_charge (core);
    if (run->job->permit.is_paused) /* the run may take the slot that its executor waits for */
        pxi_slots_suspend (core, run->job, 0);
    size->cpus = (uint16_t)pxi_min (size->cpus, core->self.slots);
    pxi_ledger_choose_gpus (core, size, lease ? lease->gpus : pxi_ledger_space (core, false).gpus,
                            &run->gpus);
    while (after != &sized->runs &&
           PXI_LIST_ENTRY (after, pxi_run, in_sized)->spec.resources.cpus < size->cpus)
        after = after->previous;
    pxi_list_add_after (after, &run->in_sized);
    sized->n_runs++;
    sized->n_new++;
    sized->sent = run->job->slots.sent;
    core->admission->n_runs++;
    pxi_ledger_grant (core, run->job, sized->n_granted + is_paid);
    if (run->job->account->senior == pxi_size_tag (lease ? &lease->resources : size))
        run->job->account->senior = 0;
}

static void lapse (pxi_core *core, pxi_run *run)
{
    pxi_job *job = run->job;
    SAY (core, "s%llu.%u runs longer than expected -> its estimate lapses",
         SAY_KEY (run->spec.key));
    pxi_shares_charge (core);
    run->spec.resources = (pxi_resources){.cpus = 1, .flags = run->spec.resources.flags};
    pxi_list_remove (&run->in_sized);
    pxi_list_add_last (&job->sized->runs, &run->in_sized);
    pxi_ledger_grant (core, job, job->sized->n_granted);
}

uint64_t pxi_ledger_lapse (pxi_core *core)
{
    uint64_t next_ns = UINT64_MAX;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        PXI_LIST_EACH_OF_SAFE (pxi_run, run, in_sized, &job->sized->runs) {
            const uint64_t lapse_ns = run->spec.resources.lapse_s * PXI_SECOND;
            if (lapse_ns && core->now_ns >= run->started_ns + lapse_ns)
                lapse (core, run);
            else if (lapse_ns)
                next_ns = pxi_min (next_ns, run->started_ns + lapse_ns);
        }
    }
    return next_ns;
}

void pxi_ledger_remove (pxi_core *core, pxi_run *run)
{
    pxi_admission *all = core->admission;
    const uint64_t run_ns = core->now_ns - run->started_ns;
    pxi_shares_charge (core);
    pxi_list_remove (&run->in_sized);
    run->job->sized->n_runs--;
    all->n_runs--;
    all->run_ns = all->run_ns ? (7 * all->run_ns + run_ns) / 8 : run_ns;
    if (run->spec.resources.cpus > 1 && run->job->slots.active && all->settles_ns <= core->now_ns)
        all->settles_ns = core->now_ns + SETTLE_NS;
    pxi_ledger_grant (core, run->job, run->job->sized->n_granted);
}
