/* An entry is written when the load has changed, and often enough for peer-up to see that its owner is alive. */
#include "api/demand.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/load.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/print.h"
#include "core/limits.h"
#include "store/rendezvous.h"

/* Write the load if it has changed, or `refresh_ns` have passed. Return whether the entry exists. */
static bool publish (pxi_published *to, pxi_load load, uint64_t refresh_ns, bool creates)
{
    const uint64_t now_ns = pxi_clock_ns ();
    load.serial = to->load.serial;
    if (to->written_ns && now_ns - to->written_ns < refresh_ns &&
        memcmp (&load, &to->load, sizeof load) == 0)
        return true;
    load.serial++;
    to->load = load;
    to->written_ns = now_ns;
    return pxi_load_write (to->path, &load, creates);
}

/* peer-up writes why it has stopped before it removes its other entry, so this reads in the opposite order. */
void pxi_demand_of_run (pxi_published *to, pxi_agent *agent, const char *cluster, bool are_starting)
{
    char why[PX_WHY_SIZE] = "";
    pxi_load load = {0};
    const bool is_elastic =
        pxi_rendezvous_is_fresh (cluster, PXI_RENDEZVOUS_ELASTIC, "", PXI_RENDEZVOUS_FRESH_S);
    if (!is_elastic)
        pxi_rendezvous_read (cluster, PXI_RENDEZVOUS_STOPPED, why, sizeof why);
    pxi_agent_expect_hosts (agent, are_starting, is_elastic, why);
    if (is_elastic)
        pxi_agent_load (agent, &load);
    /* On a full disk the entry stays empty, so its name says whether tasks are queued. */
    const bool is_due = load.queued[0].n || load.n_running;
    char path[PATH_MAX];
    pxi_rendezvous_path (cluster, load.queued[0].n ? PXI_RENDEZVOUS_WANTED : PXI_RENDEZVOUS_SERVED,
                         pxi_agent_configuration (agent)->name, path);
    if (!is_due || strcmp (path, to->path) != 0)
        pxi_demand_withdraw (to, agent);
    if (!is_due)
        return;
    memcpy (to->path, path, sizeof path);
    publish (to, load, PXI_SECOND / 2, true);
}

/* The entry is created only once: peer-up may be removing the directory. */
void pxi_demand_of_node (pxi_published *to, pxi_agent *agent, const char *cluster,
                         const char *address)
{
    char name[NAME_MAX];
    pxi_load load;
    const uint64_t job = pxi_capacity_allocation ();
    if (!job)
        return;
    if (!to->is_node) {
        pxi_format (name, sizeof name, "%" PRIu64 "-%s", job, address);
        pxi_rendezvous_path (cluster, PXI_RENDEZVOUS_NODE, name, to->path);
        to->written_ns = 0;
    }
    pxi_agent_load (agent, &load);
    load.is_reached |= to->load.is_reached;
    to->is_node |= publish (to, load, PXI_LOAD_REFRESH_S * PXI_SECOND, !to->is_node);
}

void pxi_demand_withdraw (pxi_published *from, pxi_agent *agent)
{
    pxi_load load;
    if (from->is_node) {
        pxi_agent_load (agent, &load);
        load.is_reached |= from->load.is_reached;
        load.has_left = true;
        publish (from, load, 0, false);
    } else if (from->path[0]) {
        unlink (from->path);
    }
    from->path[0] = '\0';
    from->written_ns = 0;
}
