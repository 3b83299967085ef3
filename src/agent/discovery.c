/* A list may name every host of a large cluster, and most of them may be down. So only addresses that accept a
 * connection are joined (net/search.c), and none at which a member of the view answers already.
 *
 * The search goes on after the first answer, since the listed peers need not know each other: they have started at the
 * same time, or the network was partitioned. Joins are then rate-limited, so that gossip usually fills the view first,
 * and a thousand peers do not all connect to each other.
 *
 * Thread: the loop's, but for pxi_discovery_start (). */
#include "agent/discovery.h"

#include <stdlib.h>
#include <string.h>

#include "agent/joins.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/state.h"
#include "base/number.h"
#include "net/address.h"
#include "net/search.h"

enum {
    PENDING_MAX = 32, /* joins without an answer: half of what the core takes */
    EAGER_MAX = 64,   /* entries of a list whose peers are all joined without delay */
    BURST = 16,       /* joins of a longer list before the rate limit applies */
};
#define JOIN_EVERY_NS (250 * PXI_MS)
#define JOIN_MIN_NS PXI_SECOND         /* after which a join makes room for another one */
#define JOIN_MAX_NS PXI_SLOW_ANSWER_NS /* after which it is given up at the end of a pass */
#define SLOW_STEP_NS (50 * PXI_MS)
#define PAUSE_MIN_NS (250 * PXI_MS) /* between two passes */
#define PAUSE_MAX_NS (30 * PXI_SECOND)

typedef struct pending_join {
    pxi_address address;
    uint64_t since_ns;
} pending_join;

typedef struct pxi_discovery {
    pxi_agent *agent;
    pxi_search *search;
    pxi_map answered; /* id of the peer that has answered, by key of the address */
    pxi_map anchors;  /* that the peer must have, by the same key; 0 or absent = any */
    pending_join pending[PENDING_MAX]; /* the oldest first */
    uint32_t n_pending;
    uint32_t n_free_joins;  /* left of the burst */
    pxi_peer_look *members; /* the view, during a step; NULL = not read yet */
    uint32_t n_members;
    bool keeps, is_eager, is_first_pass, has_joined;
    bool is_told;                 /* the list has addresses without an anchor */
    uint64_t joined_ns, pause_ns; /* start of the latest join; time until the next pass */
    pxi_agent_alarm alarm;
} pxi_discovery;

/* ---- joining --------------------------------------------------------------------------------- */

/* Return whether this peer, or a responsive member of its view, is at the address. */
static bool is_known (pxi_discovery *of, const pxi_address *address)
{
    uint64_t id = 0;
    if (pxi_map_get (&of->answered, pxi_address_key (address), &id) && id == of->agent->id)
        return true;
    if (!of->members)
        of->members = pxi_members_read (of->agent, &of->n_members);
    for (uint32_t i = 0; i < of->n_members; i++) {
        const pxi_peer_look *member = &of->members[i];
        if (!member->unresponsive && !member->left &&
            (member->record.id == id || pxi_address_same (&member->record.address, address)))
            return true;
    }
    return false;
}

static uint32_t place_of (const pxi_discovery *of, const pxi_address *address)
{
    uint32_t at = 0;
    while (at < of->n_pending && !pxi_address_same (&of->pending[at].address, address))
        at++;
    return at;
}

static bool is_wanted (void *context, const pxi_candidate *candidate)
{
    pxi_discovery *of = context;
    return place_of (of, &candidate->address) == of->n_pending &&
           !pxi_borders_is_barred (of->agent, "", &candidate->address) &&
           !is_known (of, &candidate->address);
}

static void forget_pending (pxi_discovery *of, uint32_t at)
{
    memmove (of->pending + at, of->pending + at + 1, (--of->n_pending - at) * sizeof *of->pending);
}

static void give_up_oldest (pxi_discovery *of)
{
    pxi_event event = {.kind = PXI_EV_JOIN, .flag = true, .address = of->pending[0].address};
    forget_pending (of, 0);
    pxi_agent_step (of->agent, &event);
}

static bool may_join (const pxi_discovery *of, uint64_t now_ns)
{
    if (of->n_pending == PENDING_MAX && now_ns - of->pending[0].since_ns < JOIN_MIN_NS)
        return false;
    return !of->has_joined || of->n_free_joins || now_ns - of->joined_ns >= JOIN_EVERY_NS;
}

static void join_found (pxi_discovery *of, uint64_t now_ns)
{
    pxi_candidate found = {0};
    while (may_join (of, now_ns) && pxi_search_take (of->search, &found.address)) {
        if (!is_wanted (of, &found))
            continue;
        if (of->n_pending == PENDING_MAX)
            give_up_oldest (of);
        of->pending[of->n_pending++] = (pending_join){found.address, now_ns};
        of->n_free_joins -= of->n_free_joins > 0;
        of->joined_ns = now_ns;
        uint64_t anchor = 0;
        pxi_map_get (&of->anchors, pxi_address_key (&found.address), &anchor);
        pxi_joins_begin (of->agent, &found.address, (uint32_t)anchor);
    }
}

void pxi_discovery_answered (pxi_agent *agent, const pxi_address *address, uint64_t peer)
{
    pxi_discovery *of = agent->joins->discovery;
    const uint32_t at = of ? place_of (of, address) : 0;
    if (!of || at == of->n_pending)
        return;
    forget_pending (of, at);
    of->has_joined |= peer != agent->id;
    /* if the map is full, the address is joined again in the next pass */
    pxi_map_put (&of->answered, pxi_address_key (address), peer);
}

/* ---- passes ---------------------------------------------------------------------------------- */

static void step (pxi_agent *agent, void *owner);

static void next_pass (pxi_agent *agent, void *owner)
{
    pxi_discovery *of = owner;
    if (of->has_joined && !of->keeps)
        return;
    while (of->n_pending && pxi_clock_ns () - of->pending[0].since_ns >= JOIN_MAX_NS)
        give_up_oldest (of);
    pxi_search_again (of->search);
    step (agent, of);
}

static void end_pass (pxi_discovery *of)
{
    const char *why;
    const uint32_t n = pxi_search_unresolved (of->search, &why);
    if (n)
        pxi_log (&of->agent->log, of->is_first_pass ? PX_LOG_WARNING : PX_LOG_INFO, "view",
                 "cannot resolve %u of the host names through which this peer should join the "
                 "cluster, for example %s; check the names for typos",
                 n, why);
    of->is_first_pass = false;
    pxi_joins_searching (of->agent, false);
    pxi_agent_alarm_after (of->agent, &of->alarm, next_pass, of, of->pause_ns);
    of->pause_ns = pxi_min (2 * of->pause_ns, PAUSE_MAX_NS);
}

/* A program that has found its cluster leaves the network alone: many of them may start in a short time. */
static bool is_urgent (const pxi_discovery *of)
{
    const bool is_alone = !of->has_joined || !of->agent->n_peers;
    return is_alone || (of->is_first_pass && (of->keeps || of->is_eager));
}

static void step (pxi_agent *agent, void *owner)
{
    pxi_discovery *of = owner;
    if (agent->draining)
        return;
    pxi_search_step (of->search, is_urgent (of));
    join_found (of, pxi_clock_ns ());
    free (of->members);
    of->members = NULL;
    if (pxi_search_is_over (of->search))
        end_pass (of);
    else
        pxi_agent_alarm_after (agent, &of->alarm, step, of,
                               is_urgent (of) ? PXI_SEARCH_STEP_MS * PXI_MS : SLOW_STEP_NS);
}

/* ---- beginning and end ----------------------------------------------------------------------- */

static void discovery_free (pxi_discovery *of)
{
    pxi_search_free (&of->search);
    pxi_map_fini (&of->answered);
    pxi_map_fini (&of->anchors);
    free (of);
}

void pxi_discovery_fini (pxi_agent *agent)
{
    pxi_discovery *of = agent->joins->discovery;
    agent->joins->discovery = NULL;
    if (!of)
        return;
    pxi_agent_alarm_off (agent, &of->alarm);
    discovery_free (of);
}

static void give_up_all (pxi_agent *agent)
{
    pxi_discovery *of = agent->joins->discovery;
    while (of && of->n_pending)
        give_up_oldest (of);
    pxi_discovery_fini (agent);
}

void pxi_discovery_stop (pxi_agent *agent)
{
    if (agent->joins->discovery && agent->joins->discovery->is_told)
        give_up_all (agent);
}

static void install (pxi_agent *agent, void *of)
{
    give_up_all (agent);
    agent->joins->discovery = of;
    pxi_joins_searching (agent, true);
    step (agent, of);
}

/* Note the anchor of each address, from its first entry. Return false if out of memory. */
static bool note_anchors (pxi_discovery *of, const char *const *texts, const uint32_t *anchors,
                          uint32_t n)
{
    for (uint32_t i = n; i--;) {
        pxi_address address;
        bool is_numeric;
        of->is_told |= !anchors[i];
        if (pxi_address_check (texts[i], &is_numeric, NULL) == PX_OK && is_numeric &&
            pxi_address_parse (texts[i], &address, NULL) == PX_OK &&
            !pxi_map_put (&of->anchors, pxi_address_key (&address), anchors[i]))
            return false;
    }
    return true;
}

px_err pxi_discovery_start (pxi_agent *agent, const char *const *texts, const uint32_t *anchors,
                            uint32_t n, bool keeps)
{
    pxi_discovery *of = calloc (1, sizeof *of);
    if (!of)
        return PX_ENOMEM;
    pxi_map_init (&of->answered, PXI_ADDRESSES_MAX * PXI_LISTED_MAX, pxi_system_seed ());
    pxi_map_init (&of->anchors, PXI_LISTED_MAX, pxi_system_seed ());
    of->search = pxi_search_new (texts, n, is_wanted, of);
    if (!of->search || !note_anchors (of, texts, anchors, n)) {
        discovery_free (of);
        return PX_ENOMEM;
    }
    of->agent = agent;
    of->keeps = keeps;
    of->is_eager = n <= EAGER_MAX;
    of->is_first_pass = true;
    of->n_free_joins = of->is_eager ? EAGER_MAX : BURST;
    of->pause_ns = PAUSE_MIN_NS;
    pxi_agent_call (agent, install, of);
    return PX_OK;
}
