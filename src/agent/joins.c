/* Threads that call pxi_agent_wait_joined () wait under the agent's lock, and the loop wakes them. */
#include "agent/joins.h"

#include <string.h>

#include "agent/agent.h"
#include "agent/contacts.h"
#include "agent/discovery.h"
#include "agent/loop.h"
#include "agent/state.h"
#include "base/error.h"
#include "base/thread.h"
#include "net/diagnosis.h"
#include "net/search.h"

#define DIAGNOSE_NS (250 * PXI_MS) /* between two diagnoses of a slow peer */
#define QUIET_NS (3 * PXI_SECOND)  /* until the log says that this peer waits */

/* ---- the loop -------------------------------------------------------------------------------- */

static void warn_near (pxi_agent *agent, const pxi_address *far)
{
    char text[64];
    pxi_address own = {0};
    if (!agent->endpoint[0] || pxi_address_is_loopback (far) ||
        pxi_address_parse (agent->endpoint, &own, NULL) != PX_OK || !pxi_address_is_loopback (&own))
        return;
    pxi_address_print (far, text);
    pxi_log (&agent->log, PX_LOG_WARNING, "net",
             "this peer joins the cluster through %s, but listens on the loopback address %s: it "
             "can send work to other hosts, but they cannot send work to it; listen on an address "
             "that other hosts can reach",
             text, agent->endpoint);
}

/* Return the place of the address; n = it is not there. Under the lock. */
static uint32_t place_of (const pxi_joins *joins, const pxi_address *address)
{
    uint32_t at = 0;
    while (at < joins->n && !pxi_address_same (&joins->all[at].address, address))
        at++;
    return at;
}

void pxi_joins_begin (pxi_agent *agent, const pxi_address *address, uint32_t anchor)
{
    pxi_event event = {.kind = PXI_EV_JOIN, .address = *address, .anchor = anchor};
    pxi_joins *joins = agent->joins;
    pthread_mutex_lock (&agent->lock);
    bool is_new = place_of (joins, address) == joins->n && joins->n < PXI_JOINS_MAX;
    if (is_new)
        joins->all[joins->n++].address = *address;
    pthread_mutex_unlock (&agent->lock);
    if (is_new)
        warn_near (agent, address);
    pxi_agent_step (agent, &event);
}

bool pxi_joins_has (pxi_agent *agent, const pxi_address *address)
{
    pthread_mutex_lock (&agent->lock);
    bool has_it = place_of (agent->joins, address) < agent->joins->n;
    pthread_mutex_unlock (&agent->lock);
    return has_it;
}

void pxi_joins_differ (pxi_agent *agent, const pxi_address *address, const char *why)
{
    pthread_mutex_lock (&agent->lock);
    uint32_t at = place_of (agent->joins, address);
    if (at < agent->joins->n) {
        agent->joins->all[at].differs = true;
        pxi_fail (PX_EVERSION, agent->joins->mismatch, "%s", why);
    }
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

void pxi_joins_answered (pxi_agent *agent, const pxi_action *action)
{
    pxi_contacts_answered (agent, &action->address, action->peer);
    pxi_discovery_answered (agent, &action->address, action->peer);
    char address[64];
    pxi_address_print (&action->address, address);
    pxi_log (&agent->log, PX_LOG_INFO, "view", "joined the cluster through %s", address);
    pthread_mutex_lock (&agent->lock);
    agent->joins->n_joined++;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

/* No warning: all hosts of a cluster may have the same list of addresses. */
void pxi_joins_met_self (pxi_agent *agent, const pxi_address *address)
{
    char text[64];
    const bool has_contacts = !pxi_list_is_empty (&agent->contacts);
    const uint32_t n = has_contacts ? pxi_contacts_answered (agent, address, 0) : 1;
    pxi_discovery_answered (agent, address, agent->id);
    pxi_address_print (address, text);
    pxi_log (&agent->log, PX_LOG_INFO, "view", "%s: %s", text, px_err_text (PX_ESELF));
    pthread_mutex_lock (&agent->lock);
    agent->joins->n_self += n;
    const uint32_t at = place_of (agent->joins, address);
    if (at < agent->joins->n)
        agent->joins->all[at].is_own = true;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

void pxi_joins_searching (pxi_agent *agent, bool is_searching)
{
    pthread_mutex_lock (&agent->lock);
    agent->joins->is_searching = is_searching;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

void pxi_joins_refused (pxi_agent *agent, const pxi_action *action)
{
    char address[64] = "a peer";
    if (action->err == PX_ESELF) {
        if (action->address.kind) /* none: the answer to a repeated HELLO */
            pxi_joins_met_self (agent, &action->address);
        return;
    }
    if (action->address.kind)
        pxi_address_print (&action->address, address);
    pxi_log (&agent->log, PX_LOG_WARNING, "view", "%s: %s", address,
             px_err_text ((px_err)action->err));
    pthread_mutex_lock (&agent->lock);
    agent->joins->duplicate |= action->err == PX_EDUPLICATE;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

/* ---- threads of applications ----------------------------------------------------------------- */

static void join (pxi_agent *agent, void *argument)
{
    const pxi_event *event = argument;
    pxi_joins_begin (agent, &event->address, event->anchor);
}

void pxi_agent_join (pxi_agent *agent, const pxi_address *address, uint32_t anchor)
{
    pxi_agent_call (agent, join, &(pxi_event){.address = *address, .anchor = anchor});
}

/* Count the addresses whose peers speak another version. */
static uint32_t count_versions (const pxi_agent *agent)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < agent->joins->n; i++)
        n += agent->joins->all[i].differs;
    return n;
}

/* Return what has come of joining n addresses; PX_EAGAIN = nothing yet. */
static px_err joined (const pxi_agent *agent, uint32_t n)
{
    if (agent->joins->n_joined)
        return PX_OK;
    if (agent->joins->duplicate)
        return PX_EDUPLICATE;
    if (agent->joins->n_self + count_versions (agent) < n)
        return PX_EAGAIN;
    return agent->joins->n_self ? PX_ESELF : PX_EVERSION;
}

static px_err explain_version (const pxi_agent *agent, char *why)
{
    return pxi_fail (PX_EVERSION, why, "%s", agent->joins->mismatch);
}

/* The most promising of the addresses that have not answered. */
typedef struct prospect {
    pxi_diagnosis diagnosis;
    char address[64];
} prospect;

/* On the loop's thread, which is the only one that changes the addresses. */
static void diagnose (pxi_agent *agent, void *argument)
{
    prospect *best = argument;
    const pxi_joins *joins = agent->joins;
    best->diagnosis = PXI_DIAGNOSIS_NONE;
    for (uint32_t i = 0; i < joins->n; i++) {
        const pxi_diagnosis found = pxi_diagnose (agent->transport, &joins->all[i].address);
        if (found <= best->diagnosis || joins->all[i].is_own || joins->all[i].differs)
            continue;
        best->diagnosis = found;
        pxi_address_print (&joins->all[i].address, best->address);
    }
}

static px_err explain_silence (const pxi_agent *agent, const char *const *texts, uint32_t n,
                               const prospect *best, uint64_t waited_ns, char *why)
{
    char cause[PX_WHY_SIZE];
    pxi_diagnosis_explain (best->diagnosis, agent->config.key, cause);
    return pxi_fail (PX_ENOPEER, why, "%s: no answer in %.3g s%s: %s",
                     n > 1 && best->diagnosis ? best->address : texts[0], (double)waited_ns / 1e9,
                     n > 1 ? " (the other addresses do not answer either)" : "", cause);
}

/* PX_EAGAIN = no peer has answered or refused. */
static px_err explain (const pxi_agent *agent, px_err err, const char *const *texts, char *why)
{
    switch (err) {
    case PX_ESELF:
        return pxi_fail (err, why,
                         "%s: that is this peer's own address: give the address of another peer",
                         texts[0]);
    case PX_EDUPLICATE:
        return pxi_fail (err, why, "the cluster already has a peer named '%s': choose another name",
                         agent->name);
    case PX_EVERSION:
        return explain_version (agent, why);
    case PX_EAGAIN:
        return count_versions (agent) ? explain_version (agent, why) : err;
    default:
        return err;
    }
}

static px_err wait_until (pxi_agent *agent, const char *const *texts, uint32_t n,
                          uint64_t deadline_ns, char *why)
{
    bool in_time = true;
    px_err err;
    pthread_mutex_lock (&agent->lock);
    while ((err = joined (agent, n)) == PX_EAGAIN && in_time)
        in_time = pxi_wait (&agent->lock, &agent->changed, deadline_ns);
    err = explain (agent, err, texts, why);
    pthread_mutex_unlock (&agent->lock);
    return err;
}

px_err pxi_agent_wait_joined (pxi_agent *agent, const char *const *texts, uint32_t n,
                              uint64_t timeout_ns, uint64_t slow_ns, char *why)
{
    prospect best;
    bool is_logged = false;
    /* The time is counted in steps, so that a pause of this process does not use it up. */
    uint64_t waited_ns = timeout_ns;
    px_err err = wait_until (agent, texts, n, px_deadline_ns (timeout_ns), why);
    for (; err == PX_EAGAIN; waited_ns += DIAGNOSE_NS) {
        pxi_agent_call (agent, diagnose, &best);
        if (best.diagnosis != PXI_DIAGNOSIS_ACCEPTED || waited_ns >= slow_ns)
            return explain_silence (agent, texts, n, &best, waited_ns, why);
        if (!is_logged && waited_ns >= QUIET_NS)
            pxi_log (&agent->log, PX_LOG_WARNING, PXI_SLOW_SCOPE, PXI_DIAGNOSIS_WAITING,
                     best.address, (double)slow_ns / 1e9);
        is_logged = waited_ns >= QUIET_NS;
        err = wait_until (agent, texts, n, px_deadline_ns (DIAGNOSE_NS), why);
    }
    return err;
}

void pxi_agent_wait_searched (pxi_agent *agent)
{
    const uint64_t deadline_ns = px_deadline_ns (PXI_SEARCH_NS);
    pthread_mutex_lock (&agent->lock);
    while (agent->joins->is_searching && joined (agent, UINT32_MAX) == PX_EAGAIN &&
           pxi_wait (&agent->lock, &agent->changed, deadline_ns))
        continue;
    pthread_mutex_unlock (&agent->lock);
}

bool pxi_agent_has_met_self (pxi_agent *agent)
{
    pthread_mutex_lock (&agent->lock);
    const bool has_met = agent->joins->n_self > 0;
    pthread_mutex_unlock (&agent->lock);
    return has_met;
}

pxi_others pxi_agent_has_others (pxi_agent *agent)
{
    pthread_mutex_lock (&agent->lock);
    const bool is_meeting = agent->joins->n_joined && !agent->has_had_peers;
    const bool are_at_hand = agent->n_peers || is_meeting || agent->expects_hosts;
    const bool may_return = agent->joins->n || agent->has_had_peers;
    pthread_mutex_unlock (&agent->lock);
    if (are_at_hand)
        return PXI_OTHERS_AT_HAND;
    return may_return || strcmp (agent->config.listen, PXI_DEFAULT_LISTEN) != 0 ? PXI_OTHERS_SOUGHT
                                                                                : PXI_OTHERS_NONE;
}
