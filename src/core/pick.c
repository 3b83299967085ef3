/* Choosing a peer: which peer of the view is asked next, and which peers fit a job at all.
 *
 * The choice is uniform among the peers that fit. What is known of a peer (busy, full of our
 * subtasks) only delays its turn, so no two masters walk the view in the same order.
 *
 * Nothing here changes a peer or the view; only the generator advances. */

#include "core/feed.h"
#include "core/fit.h"
#include "core/lease.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/state.h"

enum {
    /* random draws before the walk; all miss with probability q^8 if a share q of the peers does not fit */
    PICK_DRAWS = 8,
    HELD_UP_PART = 4, /* a peer with late attempts in a quarter of its slots gets nothing more */
};

/* for the slots of this host to fill, and for other hosts to answer */
#define NEIGHBOUR_LAST_NS (50 * PXI_MS)

bool pxi_pick_is_neighbour (const pxi_core *core, const pxi_peer *peer)
{
    return peer->record.id == core->neighbours[0] || peer->record.id == core->neighbours[1];
}

uint64_t pxi_pick_neighbour_ns (const pxi_core *core, const pxi_job *job)
{
    return core->neighbours[0] && core->n_responsive > 1 ? job->opened_ns + NEIGHBOUR_LAST_NS : 0;
}

bool pxi_pick_is_early (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return pxi_pick_is_neighbour (core, peer) && job->place.surplus &&
           core->now_ns < pxi_pick_neighbour_ns (core, job);
}

bool pxi_pick_names (const pxi_peer *peer, uint64_t module)
{
    for (uint32_t i = 0; i < peer->record.n_modules; i++) {
        if (peer->record.modules[i] == module)
            return true;
    }
    return false;
}

bool pxi_pick_is_able (const pxi_core *core, const pxi_peer *peer, const pxi_job *job)
{
    uint64_t module = job->module;
    if ((peer->cannot_module == module && core->now_ns < peer->cannot_until_ns) ||
        !pxi_fit_may_ask (core, job, peer))
        return false;
    if (pxi_pick_names (peer, module))
        return true;
    /* A peer without slots has not sent its record yet. It may have the module, and answers CANNOT if
     * it does not. A peer that takes programs is asked by core/programs/spread.c. */
    bool may_have_it = (peer->record.flags & PXI_PEER_MORE_MODULES) && !pxi_spread_takes (peer);
    if (PXI_MUTANT (BRING_IGNORED) && pxi_spread_takes (peer))
        return true;
    return may_have_it || !peer->record.slots;
}

bool pxi_pick_fits (const pxi_core *core, const pxi_peer *peer, const pxi_job *job)
{
    return core->now_ns >= peer->returned_until_ns && pxi_pick_is_able (core, peer, job);
}

bool pxi_pick_is_reserved (const pxi_job *job, const pxi_peer *peer)
{
    if (peer->reserved_at < job->place.n_reserved &&
        job->place.reserved[peer->reserved_at].peer == peer->record.id)
        return true;
    for (uint32_t i = 0; i < job->place.n_reserved; i++) {
        if (job->place.reserved[i].peer == peer->record.id)
            return true;
    }
    return false;
}

/* Return true if a large part of the peer's slots is late with our subtasks. One late subtask says little
 * about a peer with many slots. */
bool pxi_pick_held_up (const pxi_peer *peer)
{
    return peer->n_overtaken && HELD_UP_PART * peer->n_overtaken >= peer->record.slots;
}

bool pxi_pick_is_passed (const pxi_peer *peer, const pxi_job *job)
{
    return peer->passed_offer && peer->passed_offer == job->place.offer && job->place.surplus;
}

/* Each peer has at most one of our probes: a second one would wait behind the first. */
bool pxi_pick_may_ask (const pxi_core *core, const pxi_peer *peer, const pxi_job *job)
{
    return !peer->n_questions && !pxi_pick_is_early (core, job, peer) && !pxi_pick_held_up (peer) &&
           !pxi_pick_is_passed (peer, job) && !pxi_pick_is_reserved (job, peer) &&
           pxi_pick_fits (core, peer, job) && pxi_feed_job (core, peer) != job;
}

/* Return true if the peer may get a probe for the job, or an offer of slots (job NULL). */
static bool eligible (const pxi_core *core, const pxi_peer *peer, const pxi_job *job,
                      uint64_t avoid)
{
    if (!pxi_view_responsive (peer) || peer->record.id == avoid)
        return false;
    if (!job)
        return peer->n_leases == 0 && !pxi_lease_is_wasted (peer) &&
               !pxi_bring_is_wasted (core, peer);
    return pxi_pick_may_ask (core, peer, job);
}

bool pxi_pick_full_of_ours (const pxi_peer *peer)
{
    return peer->record.slots && peer->n_away >= peer->record.slots;
}

static bool comes_last (const pxi_core *core, const pxi_peer *peer)
{
    return pxi_pick_full_of_ours (peer) || pxi_pick_is_neighbour (core, peer);
}

static pxi_peer *walk (const pxi_core *core, const pxi_job *job, uint64_t avoid, uint32_t from,
                       bool last)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        pxi_peer *walked = core->view[(from + i) % core->n_view];
        if (comes_last (core, walked) <= last && eligible (core, walked, job, avoid))
            return walked;
    }
    return NULL;
}

/* Return a peer drawn uniformly among those that fit (docs/protocol.md, rule 1), or NULL.
 * Random draws come first; the first half of them passes over peers that have just answered busy. If all draws fail, a
 * walk from a random place finds the last free peer too. Peers that are full of our own subtasks are chosen last,
 * and so are those that share the processors of this host. */
pxi_peer *pxi_pick_peer (pxi_core *core, const pxi_job *job, uint64_t avoid)
{
    if (!core->n_responsive)
        return NULL;
    for (uint32_t draw = 0; draw < PICK_DRAWS; draw++) {
        pxi_peer *drawn = core->view[pxi_prng_below (&core->prng, core->n_view)];
        bool passed_over = draw < PICK_DRAWS / 2 && core->now_ns < drawn->busy_until_ns;
        if (!passed_over && !comes_last (core, drawn) && eligible (core, drawn, job, avoid))
            return drawn;
    }
    uint32_t from = (uint32_t)pxi_prng_below (&core->prng, core->n_view);
    pxi_peer *found = walk (core, job, avoid, from, false);
    return found ? found : walk (core, job, avoid, from, true);
}
