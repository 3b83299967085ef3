/* The hosts that the submitter knows, and which of them may run commands. */
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "cli/cluster.h"
#include "commands/client/fleet/state.h"

bool fleet_is_alone (const fleet_plan *plan)
{
    return cluster_is_none (plan->cluster, plan->join || plan->n_local || plan->key);
}

bool fleet_is_here (const fleet *of, const char *peer)
{
    return of && of->local_peer && !strcmp (px_peer_name (of->local_peer), peer);
}

static bool is_spared (const fleet *of, const px_peer_other *peer)
{
    return peer->same_host && of->plan.head.spares_host && !fleet_is_here (of, peer->name);
}

static bool may_run (const fleet *of, const px_peer_other *peer)
{
    return !peer->unresponsive && !is_spared (of, peer) && !peer->foreign_guest;
}

uint32_t fleet_slots (fleet *of, uint32_t cpus)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    uint64_t slots = 0;
    for (size_t i = 0; i < n; i++)
        slots +=
            may_run (of, &others[i]) ? pxi_max (others[i].slots / cpus, others[i].slots != 0) : 0;
    return slots < UINT32_MAX ? (uint32_t)slots : UINT32_MAX;
}

void fleet_look (fleet *of)
{
    of->has_changed = false;
    size_t n = px_peer_others (of->submitter, of->others, OTHERS_MAX);
    uint64_t detect_ns = 0;
    of->n_others = 0;
    for (size_t i = 0; i < n && i < OTHERS_MAX; i++) {
        detect_ns = pxi_max (detect_ns, of->others[i].detect_ns);
        if (!*of->reserve || strcmp (of->others[i].name, of->reserve))
            of->others[of->n_others++] = of->others[i];
    }
    of->n_slots = fleet_slots (of, 1);
    coordinator_set_excess (of->coordinator, pxi_above (detect_ns, PXI_DETECT_NS));
}

bool fleet_has_changed (const fleet *of)
{
    return of->has_changed;
}

bool hosts_know_other (fleet *of)
{
    fleet_look (of);
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && others[n - 1].same_host)
        n--;
    return n > 0;
}

px_peer_other fleet_local (fleet *of)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && !fleet_is_here (of, others[n - 1].name))
        n--;
    return n ? others[n - 1] : (px_peer_other){0};
}

void fleet_fingerprint (const fleet *of, uint32_t slots_here, pxi_fingerprint *made)
{
    px_peer_other *remote = calloc (of->n_others + 1, sizeof *remote);
    size_t n = 0;
    for (size_t i = 0; remote && i < of->n_others; i++) {
        if (may_run (of, &of->others[i]) && !fleet_is_here (of, of->others[i].name))
            remote[n++] = of->others[i];
    }
    pxi_fingerprint_make (slots_here, remote, n, made);
    free (remote);
}

const px_peer_other *fleet_find (const fleet *of, const char *name)
{
    size_t n = of->n_others;
    while (n && strcmp (of->others[n - 1].name, name))
        n--;
    return n ? &of->others[n - 1] : NULL;
}

uint32_t fleet_hosts (fleet *of)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    uint32_t hosts = 0;
    for (size_t i = 0; i < n; i++)
        hosts += may_run (of, &others[i]);
    return hosts;
}

void fleet_settle (fleet *of)
{
    if (!fleet_is_alone (&of->plan))
        local_settle (of->submitter);
    fleet_look (of);
}

bool fleet_has_hosts (fleet *of, bool (*is_out) (void *context, const char *peer), void *context)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && (others[n - 1].foreign_guest || is_spared (of, &others[n - 1]) ||
                 is_out (context, others[n - 1].name)))
        n--;
    return n > 0;
}

bool fleet_lacks_key (fleet *of)
{
    const fleet_plan *plan = &of->plan;
    return plan->join && !plan->key && !cluster_choose (plan->cluster, true) &&
           hosts_know_other (of);
}
