/* A list of fixed size. A newcomer takes the place of the one that has not been heard for longest. */
#include <stdlib.h>
#include <string.h>

#include "agent/borders.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/clock.h"

enum { WARNED_RESTARTS = 3 };
#define WARNED_WITHIN_NS (600 * PXI_SECOND)
#define WARNED_PAUSE_NS (3600 * PXI_SECOND)
#define REMEMBERED_NS (24 * 3600 * PXI_SECOND)

pxi_peer_look *pxi_members_read (pxi_agent *agent, uint32_t *n)
{
    pxi_peer_look *looks = malloc (PXI_VIEW_MAX * sizeof *looks);
    *n = looks ? pxi_core_peers (agent->core, pxi_clock_ns (), looks, PXI_VIEW_MAX) : 0;
    *n = *n < PXI_VIEW_MAX ? *n : PXI_VIEW_MAX;
    return looks;
}

static pxi_member *find (const pxi_agent *agent, uint64_t id)
{
    for (uint32_t i = 0; agent->look->members && i < PXI_MEMBERS_MAX; i++) {
        if (agent->look->members[i].id == id)
            return &agent->look->members[i];
    }
    return NULL;
}

static pxi_member *ensure (pxi_agent *agent, uint64_t id)
{
    pxi_member *found = find (agent, id);
    if (!agent->look->members)
        agent->look->members = calloc (PXI_MEMBERS_MAX, sizeof *agent->look->members);
    if (found || !agent->look->members)
        return found;
    found = agent->look->members;
    for (uint32_t i = 0; i < PXI_MEMBERS_MAX && found->id; i++) {
        if (!agent->look->members[i].id || agent->look->members[i].heard_ns < found->heard_ns)
            found = &agent->look->members[i];
    }
    *found = (pxi_member){.id = id};
    return found;
}

void pxi_members_look (pxi_agent *agent, const pxi_peer_look *looks, uint32_t n)
{
    uint64_t now_ns = pxi_clock_ns ();
    for (uint32_t i = 0; agent->look->members && i < PXI_MEMBERS_MAX; i++) {
        if (agent->look->members[i].id && now_ns - agent->look->members[i].heard_ns > REMEMBERED_NS)
            agent->look->members[i].id = 0;
        agent->look->members[i].is_there = false; /* set again if the core still names the peer */
    }
    for (uint32_t i = 0; i < n; i++) {
        const pxi_peer_look *look = &looks[i];
        bool is_known = look->heard_ns_ago < now_ns && !(look->record.flags & PXI_PEER_GUEST) &&
                        !pxi_borders_is_barred (agent, look->record.name, &look->record.address);
        pxi_member *member = is_known ? ensure (agent, look->record.id) : NULL;
        if (!member)
            continue;
        memcpy (member->name, look->record.name, sizeof member->name);
        if (look->record.address.kind)
            pxi_address_print (&look->record.address, member->address);
        member->heard_ns = now_ns - look->heard_ns_ago;
        member->left = look->left || look->leaving;
        member->is_there = !look->left && !look->unresponsive;
    }
}

static void warn (pxi_agent *agent, pxi_member *member)
{
    uint64_t now_ns = pxi_clock_ns ();
    uint32_t n = 0;
    for (uint32_t i = 0; i < PXI_RESTARTS_MAX; i++)
        n += member->restarted_ns[i] && now_ns - member->restarted_ns[i] <= WARNED_WITHIN_NS;
    if (n < WARNED_RESTARTS || (member->warned_ns && now_ns - member->warned_ns < WARNED_PAUSE_NS))
        return;
    member->warned_ns = now_ns;
    pxi_log (
        &agent->log, PX_LOG_WARNING, "view",
        "peer %s at %s has restarted %u times in the last 10 minutes: see its log for the reason",
        member->name, member->address[0] ? member->address : "no address", n);
}

void pxi_members_restarted (pxi_agent *agent, uint64_t id)
{
    pxi_member *member = find (agent, id);
    if (!member)
        return;
    member->restarted_ns[member->n_restarts++ % PXI_RESTARTS_MAX] = pxi_clock_ns ();
    warn (agent, member);
}

void pxi_members_forget (pxi_agent *agent, bool only_removed)
{
    for (uint32_t i = 0; agent->look->members && i < PXI_MEMBERS_MAX; i++) {
        pxi_member *member = &agent->look->members[i];
        pxi_address address = {0};
        if (!member->id)
            continue;
        pxi_address_parse (member->address, &address, NULL);
        if (!only_removed || pxi_borders_is_barred (agent, member->name, &address))
            member->id = 0;
    }
}

bool pxi_members_was_at (const pxi_agent *agent, const char *address)
{
    for (uint32_t i = 0; agent->look->members && i < PXI_MEMBERS_MAX; i++) {
        if (agent->look->members[i].id && strcmp (agent->look->members[i].address, address) == 0)
            return true;
    }
    return false;
}

static int by_time (const void *a, const void *b)
{
    const pxi_member *left = a, *right = b;
    return left->heard_ns > right->heard_ns ? -1 : left->heard_ns < right->heard_ns;
}

uint32_t pxi_members_gone (const pxi_agent *agent, pxi_member *gone, uint32_t n_max)
{
    uint32_t n = 0;
    for (uint32_t i = 0; agent->look->members && i < PXI_MEMBERS_MAX && n < n_max; i++) {
        if (agent->look->members[i].id && !agent->look->members[i].is_there)
            gone[n++] = agent->look->members[i];
    }
    qsort (gone, n, sizeof *gone, by_time);
    return n;
}
