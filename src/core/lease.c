/* Leases and reservations: the promises of a worker.
 *
 * A lease holds slots for one master and lapses by itself; no message is needed to end it. A reservation is what a
 * probe leaves at a busy peer: when a slot comes free it becomes an offer, as if the peer had just answered "free"
 * (docs/protocol.md, rule 2, with what it saves).
 *
 * Invariants: slots_leased is the sum over leases; the ring is in order of arrival, with one entry per job of a master,
 * which stays known because of it; job->slots.claims counts its entries. */
#include <string.h>

#include "core/admission/admission.h"
#include "core/devices/devices.h"
#include "core/lease.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/sent.h"
#include "core/shares.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/worker.h"

enum { LAPSED_MAX = 5 }; /* LEASE_MIN_NS << 5 is over LEASE_MAX_NS */
/* a host that is short of CPU answers late; waste is bounded by it */
#define LEASE_MIN_NS (50 * PXI_MS)
#define LEASE_MAX_NS (1000 * PXI_MS)
#define RESERVATION_NS (2000 * PXI_MS)

/* Return how long a lease lasts: enough for one answer of this master. The time doubles each time that it was too
 * short, as TCP's retransmission time-out does. */
uint64_t pxi_lease_ttl_ns (const pxi_peer *master)
{
    uint64_t ttl_ns = pxi_max (pxi_view_trip_ns (master) + 2 * PXI_MS, LEASE_MIN_NS);
    ttl_ns <<= master->n_lapsed;
    return pxi_min (ttl_ns, LEASE_MAX_NS);
}

static void lease_over (pxi_core *core, void *owner);

pxi_lease *pxi_lease_give (pxi_core *core, pxi_peer *master, uint32_t n_slots, uint32_t device,
                           uint64_t key)
{
    PXI_ASSERT (n_slots > 0);
    PXI_ASSERT (device || n_slots <= pxi_slots_unheld (core));
    if (pxi_map_size (&core->leases_by_id) == PXI_LEASES_MAX)
        return NULL;
    uint64_t id = pxi_core_new_id (core);
    pxi_lease *lease = pxi_core_alloc_in (core, &core->leases_by_id, id, sizeof *lease);
    if (!lease)
        return NULL;
    lease->id = id;
    lease->master = master;
    lease->n_slots = n_slots;
    lease->device = device;
    lease->device_key = key;
    core->slots_leased += device ? 0 : n_slots;
    lease->given_ns = core->now_ns;
    pxi_list_add_last (&core->leases, &lease->in_core);
    if (!master)
        return lease;
    master->n_leases++;
    if (!PXI_MUTANT (LEASE_FOREVER))
        pxi_timer_set (core, &lease->timer, lease_over, lease,
                       core->now_ns + pxi_lease_ttl_ns (master));
    return lease;
}

void pxi_lease_assign (pxi_lease *lease, pxi_account *account)
{
    lease->account = account;
    account->n_references++;
    account->n_leased += lease->n_slots;
}

/* Offer the lease's slots to its master. */
void pxi_lease_offer (pxi_core *core, const pxi_lease *lease, uint64_t probe, pxi_job_id job)
{
    pxi_sent_flush (core); /* what made the slot free comes first */
    SEND (core, lease->master, PXI_OFFER,
          .offer = {.probe = probe,
                    .job = job,
                    .lease = lease->id,
                    .n_slots = lease->n_slots,
                    .resources = lease->resources,
                    .lease_ns = pxi_lease_ttl_ns (lease->master)});
}

/* The timer of a lease that is found may be due: the slots are held until it runs, so the lease is as good as any. */
pxi_lease *pxi_lease_find (pxi_core *core, const pxi_peer *master, uint64_t id)
{
    pxi_lease *lease = pxi_map_pointer (&core->leases_by_id, id);
    bool theirs = lease && lease->master == master;
    if (theirs)
        lease->master->n_lapsed -= lease->master->n_lapsed > 0;
    return theirs ? lease : NULL;
}

pxi_lease *pxi_lease_other (const pxi_core *core, const pxi_peer *master)
{
    PXI_LIST_EACH_OF (pxi_lease, lease, in_core, &core->leases) {
        if (lease->master == master && !lease->device && !lease->resources.cpus)
            return lease;
    }
    return NULL;
}

void pxi_lease_end (pxi_core *core, pxi_lease *lease)
{
    bool of_device = lease->device && !PXI_MUTANT (DEVICE_LEASE_KEPT);
    for (uint32_t i = 0; of_device && i < lease->n_slots; i++)
        pxi_device_release (core, lease->device, lease->device_key);
    uint32_t n_slots = lease->device ? 0 : lease->n_slots;
    PXI_ASSERT (core->slots_leased >= n_slots);
    core->slots_leased -= n_slots;
    if (lease->account) {
        lease->account->n_leased -= n_slots;
        pxi_shares_release (core, lease->account);
    }
    pxi_timer_clear (core, &lease->timer);
    pxi_list_remove (&lease->in_core);
    pxi_map_remove (&core->leases_by_id, lease->id, NULL);
    pxi_peer *master = lease->master;
    core->admission->n_leases -= lease->resources.cpus > 0;
    pxi_core_release (core, lease, sizeof *lease);
    if (!master)
        return;
    master->n_leases--;
    pxi_view_unref (core, master);
}

/* Bytes that arrive from the master are most likely the input for these slots. */
static void lease_over (pxi_core *core, void *owner)
{
    pxi_lease *lease = owner;
    pxi_peer *master = lease->master;
    if (pxi_view_arrives (core, master) && !PXI_MUTANT (LARGE_LEASE_LAPSES)) {
        pxi_timer_set (core, &lease->timer, lease_over, lease, core->now_ns + LEASE_MIN_NS);
        return;
    }
    SAY (core, "lease lapsed -> slots free");
    /* Until then the resources are offered again, so one late answer does not waste a drain. */
    if (lease->resources.cpus && master->n_lapsed == LAPSED_MAX &&
        lease->given_ns > master->lapsed_ns)
        pxi_claims_withdraw (core, master, 0);
    master->n_lapsed += master->n_lapsed < LAPSED_MAX;
    master->lapsed_ns = lease->given_ns;
    pxi_lease_end (core, lease);
    core->slots_pending = true;
}

bool pxi_lease_is_wasted (const pxi_peer *master)
{
    return (master->n_lapsed && master->heard_ns <= master->lapsed_ns) ||
           pxi_handshake_silent (master);
}

void pxi_lease_unreserve (pxi_core *core, uint32_t at)
{
    PXI_ASSERT (at < core->n_ring);
    pxi_peer *master = pxi_view_find (core, core->ring[at].peer);
    core->ring[at].account->n_claims--;
    pxi_shares_release (core, core->ring[at].account);
    core->n_ring--;
    memmove (&core->ring[at], &core->ring[at + 1], (core->n_ring - at) * sizeof core->ring[0]);
    PXI_ASSERT (master && master->n_reservations);
    master->n_reservations--;
    pxi_view_unref (core, master);
}

static void reservation_over (pxi_core *core, void *owner)
{
    pxi_lease_lapse (core);
    core->slots_pending = true;
}

/* A master asks other peers after a while. If its user is about to get a slot here by preemption, the reservation stays
 * for that long. */
static void extend (const pxi_core *core, pxi_reservation *of)
{
    if (of->until_ns > core->now_ns || !of->probe || of->is_extended ||
        !pxi_shares_will_preempt (core, of->account))
        return;
    of->until_ns += core->config.preempt_ns;
    of->is_extended = true;
}

void pxi_lease_lapse (pxi_core *core)
{
    uint64_t next_ns = 0;
    for (uint32_t i = core->n_ring; i-- > 0;) {
        extend (core, &core->ring[i]);
        uint64_t until_ns = core->ring[i].until_ns;
        if (until_ns <= core->now_ns)
            pxi_lease_unreserve (core, i);
        else if (!next_ns || until_ns < next_ns)
            next_ns = until_ns;
    }
    if (next_ns)
        pxi_timer_set (core, &core->reservation_timer, reservation_over, core, next_ns);
    else
        pxi_timer_clear (core, &core->reservation_timer);
}

pxi_reservation pxi_lease_reservation (pxi_core *core, const pxi_peer *master,
                                       const pxi_probe_message *probe)
{
    return (pxi_reservation){
        .peer = master->record.id,
        .probe = probe->id,
        .until_ns = PXI_MUTANT (RESERVATION_FOREVER) ? INT64_MAX : core->now_ns + RESERVATION_NS,
        .job = probe->job,
        .owner = probe->owner,
    };
}

bool pxi_lease_keep (pxi_core *core, pxi_peer *master, const pxi_reservation *reservation)
{
    if (core->n_ring == PXI_RESERVATIONS_MAX || !core->config.reservations)
        return false;
    pxi_account *account = pxi_shares_acquire (core, reservation->job, reservation->owner);
    if (!account)
        return false;
    account->n_claims++;
    core->ring[core->n_ring] = *reservation;
    core->ring[core->n_ring++].account = account;
    master->n_reservations++; /* it may be in no view of ours: without this it would be forgotten */
    core->stats.reservations_made += reservation->probe != 0;
    pxi_lease_lapse (core);
    return true;
}

/* False: the ring is full. A second probe of the same job of the same master renews its place. */
bool pxi_lease_reserve (pxi_core *core, pxi_peer *master, const pxi_probe_message *probe)
{
    pxi_lease_lapse (core);
    for (uint32_t i = 0; i < core->n_ring; i++) {
        pxi_reservation *held = &core->ring[i];
        if (held->peer == master->record.id && pxi_same_job (held->job, probe->job)) {
            held->probe = probe->id;
            held->is_extended = false;
            held->until_ns = core->now_ns + RESERVATION_NS;
            return true;
        }
    }
    if (core->n_ring == PXI_RESERVATIONS_MAX || !core->config.reservations)
        return false;
    const pxi_reservation reservation = pxi_lease_reservation (core, master, probe);
    return pxi_lease_keep (core, master, &reservation);
}
