/* Giving up a silent worker helps only if another peer can run its attempts. Otherwise they would just start again on
 * the same worker when the network is back. So a master with config.patience_ns keeps them while it hears no such peer.
 *
 * A worker cannot ask during the pause, so each handshake tells it what the master would do. It keeps its runs if it is
 * the master's only choice, or if it still hears other peers: then it is probably the master that is cut off.
 *
 * Both sides may guess wrong. Then attempts are lost as they would have been without patience, or a run that is
 * repeated elsewhere goes on until the next handshake or the end of the patience. */
#include "core/members/patience.h"

#include "core/fit.h"
#include "core/members/gossip.h"
#include "core/members/handshake.h"
#include "core/members/view.h"

_Static_assert(2 * PXI_PATIENCE_NS / PXI_SECOND <= UINT8_MAX, "limit_s is one byte");

/* The other places where attempts could run. A later value overrides an earlier one. */
typedef enum choice { CHOICE_NONE, CHOICE_REMOTE, CHOICE_LOCAL } choice;

/* Guests are processes of the submitter's own host, which no network pause separates from it. */
static choice choice_for (const pxi_core *core, const pxi_job *job, const pxi_peer *worker,
                          uint64_t heard_ns)
{
    choice found = job->unfit_here ? CHOICE_NONE : CHOICE_LOCAL;
    for (uint32_t i = 0; i < core->n_view && found != CHOICE_LOCAL; i++) {
        const pxi_peer *other = core->view[i];
        const choice kind = other->record.flags & PXI_PEER_GUEST ? CHOICE_LOCAL : CHOICE_REMOTE;
        if (kind > found && other != worker && other->record.slots && other->heard_ns >= heard_ns &&
            pxi_view_responsive (other) && pxi_fit_may_ask (core, job, other))
            found = kind;
    }
    return found;
}

/* Only peers that were heard at `heard_ns` or later count. */
static choice find_choice (const pxi_core *core, const pxi_peer *worker, uint64_t heard_ns)
{
    const pxi_job *job = NULL;
    choice found = CHOICE_NONE;
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, at_peer, &worker->away) {
        if (attempt->subtask->job == job)
            continue;
        job = attempt->subtask->job;
        const choice of_job = choice_for (core, job, worker, heard_ns);
        found = of_job > found ? of_job : found;
    }
    return found;
}

void pxi_patience_offer (const pxi_core *core, const pxi_peer *worker,
                         pxi_handshake_message *handshake)
{
    const choice other = core->config.patience_ns ? find_choice (core, worker, 0) : CHOICE_LOCAL;
    handshake->patience_ns = other == CHOICE_LOCAL ? 0 : core->config.patience_ns;
    handshake->is_only_choice = other == CHOICE_NONE;
}

void pxi_patience_take (pxi_peer *master, const pxi_handshake_message *handshake)
{
    master->patience.offered_s =
        (uint8_t)(pxi_min (handshake->patience_ns, PXI_PATIENCE_NS) / PXI_SECOND);
    master->patience.is_only_choice = handshake->is_only_choice;
}

/* Connections back off during a pause, and so return at different times. Once the first one is back, the others get as
 * long again as the master has waited already. That is no time at all if other workers were never silent. */
static bool master_waits (pxi_core *core, pxi_peer *worker, uint64_t since_ns)
{
    const uint64_t silent_ns = pxi_silent_ns (core, since_ns);
    if (silent_ns >= core->config.patience_ns)
        return false;
    if (!worker->patience.limit_s) {
        const choice other = find_choice (core, worker, since_ns + 2 * core->handshake_ns);
        if (other != CHOICE_REMOTE)
            return other == CHOICE_NONE;
        worker->patience.limit_s =
            (uint8_t)((silent_ns + pxi_above (silent_ns, pxi_detection_ns (core, worker))) /
                      PXI_SECOND);
    }
    return silent_ns < worker->patience.limit_s * PXI_SECOND;
}

static bool worker_waits (const pxi_core *core, const pxi_peer *master, uint64_t since_ns)
{
    return pxi_silent_ns (core, since_ns) < master->patience.offered_s * PXI_SECOND &&
           (master->patience.is_only_choice || !pxi_gossip_is_cut_off (core));
}

bool pxi_patience_waits (pxi_core *core, pxi_peer *peer, uint64_t since_ns)
{
    const bool waits = !peer->leaving && (!peer->n_away || master_waits (core, peer, since_ns)) &&
                       (!peer->n_runs || worker_waits (core, peer, since_ns));
    if (waits && !peer->patience.is_awaited)
        SAY (core, "%s silent, and no other peer can take over -> waits for it",
             pxi_core_name (peer));
    peer->patience.is_awaited = waits;
    return waits;
}

bool pxi_patience_asks_on (const pxi_core *core, const pxi_peer *worker)
{
    return worker->n_unanswered * core->handshake_ns < core->config.patience_ns &&
           find_choice (core, worker, 0) == CHOICE_NONE;
}

bool pxi_patience_misses (const pxi_core *core, const pxi_peer *master)
{
    if (!master || master->leaving)
        return false;
    const uint64_t silent_ns = pxi_silent_ns (core, master->heard_ns);
    return silent_ns > 2 * core->handshake_ns &&
           silent_ns <
               master->patience.offered_s * PXI_SECOND + pxi_detection_excess_ns (core, master);
}

void pxi_patience_end (pxi_peer *peer)
{
    peer->patience.is_awaited = false;
    peer->patience.limit_s = 0;
}

void pxi_core_set_patience (pxi_core *core, uint64_t patience_ns)
{
    PXI_ASSERT (patience_ns <= PXI_PATIENCE_NS);
    core->config.patience_ns = patience_ns;
}

bool pxi_core_waits_for_peer (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return peer && peer->patience.is_awaited;
}
