/* Claims: the sizes that wait at other peers. A claim holds nothing. Unlike a reservation it outlasts an offer, so a
 * job keeps its place. Each answer to an offer brings the claim up to date.
 *
 * Invariants: one claim for each job of a master; it keeps that master and the job's account. */
#include "core/admission/state.h"
#include "core/members/view.h"
#include "core/slots.h"

enum { CLAIMS_MAX = 2 * PXI_RESERVATIONS_MAX };

static pxi_claim *find (const pxi_core *core, const pxi_peer *master, pxi_job_id job)
{
    return PXI_LIST_FIND (pxi_claim, claim, in_core, &core->admission->claims,
                          claim->master == master && pxi_same_job (claim->account->id, job));
}

static void end (pxi_core *core, pxi_claim *claim)
{
    pxi_peer *master = claim->master;
    pxi_list_remove (&claim->in_core);
    core->admission->n_claims--;
    pxi_shares_release (core, claim->account);
    pxi_core_release (core, claim, sizeof *claim);
    master->n_reservations--;
    pxi_view_unref (core, master);
    core->slots_pending = true;
}

/* In a full table the oldest claim makes room, and returns with its renewal. NULL = out of memory. */
static pxi_claim *begin (pxi_core *core, pxi_peer *master, const pxi_probe_message *probe)
{
    pxi_admission *all = core->admission;
    if (all->n_claims == CLAIMS_MAX)
        end (core, PXI_LIST_ENTRY (all->claims.next, pxi_claim, in_core));
    pxi_claim *claim = pxi_core_alloc (core, sizeof *claim);
    if (!claim || !(claim->account = pxi_shares_acquire (core, probe->job, probe->owner))) {
        pxi_core_release (core, claim, sizeof *claim);
        return NULL;
    }
    claim->master = master;
    master->n_reservations++;
    pxi_list_add_last (&all->claims, &claim->in_core);
    all->n_claims++;
    return claim;
}

static void set_demands (pxi_core *core, pxi_claim *claim, pxi_demand_list demands)
{
    const pxi_resources capacity = pxi_ledger_capacity (core);
    claim->n = 0;
    claim->until_ns = core->now_ns + PXI_CLAIM_NS;
    for (uint32_t i = 0; i < demands.n; i++) {
        pxi_resources size = demands.items[i].each;
        size.lapse_s = 0; /* the master shrinks an estimate when it knows the capacity */
        if (pxi_size_fits (&capacity, &size))
            claim->demands[claim->n++] = demands.items[i];
    }
    if (!claim->n)
        end (core, claim);
}

/* Offers go before the answer, so that a master whose subtasks fit here asks nobody else. */
void pxi_claims_probe (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe)
{
    pxi_claim *claim = find (core, from, probe->job);
    SAY (core, "probe from %s with %u sizes -> claim kept", pxi_core_name (from), probe->demands.n);
    if (claim || (claim = begin (core, from, probe))) {
        claim->probe = probe->id;
        set_demands (core, claim, probe->demands);
        pxi_slots_deal (core);
    }
    SEND (core, from, PXI_BUSY,
          .busy = {.probe = probe->id,
                   .capacity = pxi_ledger_capacity (core),
                   .retry_ns = core->host_busy ? PXI_CLAIM_RENEW_NS : 0});
}

void pxi_claims_update (pxi_core *core, const pxi_lease *lease, pxi_demand_list demands)
{
    pxi_claim *claim =
        lease->resources.cpus ? find (core, lease->master, lease->account->id) : NULL;
    if (claim)
        set_demands (core, claim, demands);
}

void pxi_claims_withdraw (pxi_core *core, const pxi_peer *master, uint64_t probe)
{
    PXI_LIST_EACH_OF_SAFE (pxi_claim, claim, in_core, &core->admission->claims) {
        if (claim->master == master && (!probe || claim->probe == probe))
            end (core, claim);
    }
}

static bool covers (const pxi_lease *lease, const pxi_attempt *spec)
{
    return pxi_size_covers (&lease->resources, &spec->resources) &&
           pxi_same_job (lease->account->id, spec->job);
}

/* A lease that has lapsed was offered again at once, so a late dispatch finds its successor. */
pxi_lease *pxi_claims_lease (pxi_core *core, const pxi_peer *master, uint64_t id,
                             const pxi_attempt *spec)
{
    pxi_lease *named = pxi_lease_find (core, master, id);
    if (named)
        return covers (named, spec) ? named : NULL;
    return PXI_LIST_FIND (pxi_lease, lease, in_core, &core->leases,
                          lease->master == master && covers (lease, spec));
}

uint64_t pxi_claims_lapse (pxi_core *core)
{
    uint64_t next_ns = UINT64_MAX;
    PXI_LIST_EACH_OF_SAFE (pxi_claim, claim, in_core, &core->admission->claims) {
        if (claim->until_ns <= core->now_ns || claim->master->unresponsive || core->draining)
            end (core, claim);
        else
            next_ns = pxi_min (next_ns, claim->until_ns);
    }
    return next_ns;
}

void pxi_claims_free_all (pxi_core *core)
{
    PXI_CORE_FREE_ALL (&core->admission->claims, pxi_claim, in_core);
}
