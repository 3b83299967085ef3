/* Contacts: the addresses by which this peer finds its cluster for as long as it is open. A host may boot before its
 * name service, or before every other peer of the cluster, and a peer may come back at another address.
 *
 * While the peer of a contact answers, the agent only checks its view from time to time and sends nothing. If the peer
 * does not answer, the core joins the address, which it repeats by itself. Meanwhile the agent resolves the name
 * again after growing pauses, and joins the new address if the name has moved. A name may have several addresses: of
 * one peer, of which some may not be reached from here, or of several peers. All are joined at once, until one answers.
 *
 * Thread: the loop's. */
#include "agent/contacts.h"

#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/discovery.h"
#include "agent/joins.h"
#include "agent/mismatches.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/error.h"
#include "net/address.h"
#include "net/diagnosis.h"
#include "net/lookup.h"

#define PAUSE_MIN_NS PXI_SECOND
#define PAUSE_MAX_NS (30 * PXI_SECOND)
#define DOUBT_NS                                                                                   \
    (10 * PXI_SECOND) /* a peer that many join at once may need half of this to answer */
#define LOOK_NS (10 * PXI_SECOND) /* between two looks whether the peer still answers */

typedef struct pxi_contact {
    pxi_agent *agent;
    char *text;
    uint32_t anchor; /* that the peer there must have; 0 = any */
    bool numeric;
    pxi_address addresses[PXI_ADDRESSES_MAX];
    uint32_t n;     /* 0 = not known yet */
    bool asked;     /* the core is joining these addresses */
    uint64_t peer;  /* id of the peer that answered there last; 0 = none */
    bool self;      /* this peer itself is there, and nobody else */
    bool is_logged; /* the log says that the name cannot be resolved */
    uint64_t
        doubt_ns; /* time from which silence is logged as a fault; 0 = it was, or a peer has answered */
    uint64_t pause_ns;
    pxi_lookup *lookup; /* NULL: no question is in flight */
    pxi_agent_alarm alarm;
    pxi_list in_agent;
} pxi_contact;

/* ---- names ----------------------------------------------------------------------------------- */

static void wake_contacts (pxi_agent *agent, void *unused)
{
    PXI_LIST_EACH_OF (pxi_contact, contact, in_agent, &agent->contacts) {
        if (contact->lookup)
            pxi_contacts_alarm (agent, contact);
    }
}

/* On the lookup's thread. If memory is out, the contact's alarm finds the answer later. */
static void resolved (void *agent)
{
    pxi_agent_post (agent, wake_contacts, NULL);
}

/* ---- joining --------------------------------------------------------------------------------- */

static void ring_after (pxi_contact *contact, uint64_t wait_ns)
{
    pxi_agent_alarm_after (contact->agent, &contact->alarm, pxi_contacts_alarm, contact, wait_ns);
}

static void pause_longer (pxi_contact *contact)
{
    ring_after (contact, contact->pause_ns);
    contact->pause_ns = 2 * contact->pause_ns < PAUSE_MAX_NS ? 2 * contact->pause_ns : PAUSE_MAX_NS;
}

/* Return the place of the address in the contact; contact->n = it is not there. */
static uint32_t place_of (const pxi_contact *contact, const pxi_address *address)
{
    uint32_t at = 0;
    while (at < contact->n && !pxi_address_same (&contact->addresses[at], address))
        at++;
    return at;
}

/* Stop joining the contact's addresses, except those that another contact has as well. */
static void leave_addresses (pxi_contact *contact)
{
    bool asked = contact->asked;
    contact->asked = contact->self = false;
    for (uint32_t i = 0; i < contact->n && asked; i++) {
        pxi_event event = {.kind = PXI_EV_JOIN, .flag = true, .address = contact->addresses[i]};
        if (!PXI_LIST_FIND (const pxi_contact, other, in_agent, &contact->agent->contacts,
                            other->asked &&place_of (other, &event.address) < other->n))
            pxi_agent_step (contact->agent, &event);
    }
}

/* Return whether the name has other addresses now. Their order may change with each answer of the resolver. */
static bool has_moved (const pxi_contact *contact, const pxi_address *addresses, uint32_t n)
{
    bool moved = contact->n != n;
    for (uint32_t i = 0; i < n && !moved; i++)
        moved = place_of (contact, &addresses[i]) == contact->n;
    return moved;
}

/* Return whether the address is this peer's, although no connection to it may show that: it is the one that the peer
 * announces, or the loopback address that /etc/hosts has for this host's name. Other addresses of this peer are
 * recognised when it receives its own HELLO. */
static bool is_own (const pxi_contact *contact, const pxi_address *address)
{
    pxi_address own;
    if (pxi_address_parse (contact->agent->endpoint, &own, NULL) != PX_OK)
        return false;
    return pxi_address_same (&own, address) ||
           (own.port == address->port && pxi_address_is_loopback (address) &&
            !pxi_address_is_loopback (&own) && pxi_own_is_named (contact->text));
}

static void join_at (pxi_contact *contact, const pxi_address *addresses, uint32_t n)
{
    pxi_address joined[PXI_ADDRESSES_MAX];
    if (has_moved (contact, addresses, n))
        leave_addresses (contact);
    memmove (contact->addresses, addresses, n * sizeof *addresses);
    contact->n = n;
    if (contact->asked || contact->self)
        return;
    contact->asked = true;
    memcpy (joined, contact->addresses, n * sizeof *joined); /* an answer may change the contact */
    for (uint32_t i = 0; i < n; i++) {
        if (is_own (contact, &joined[i]))
            pxi_joins_met_self (contact->agent, &joined[i]);
        else
            pxi_joins_begin (contact->agent, &joined[i], contact->anchor);
    }
}

static void take_answer (pxi_contact *contact, const pxi_resolved *lookup)
{
    pxi_log_sink *log = &contact->agent->log;
    if (lookup->err != PX_OK) {
        pxi_log (log, contact->is_logged ? PX_LOG_INFO : PX_LOG_WARNING, "view",
                 "%s: %s; retrying until the name can be resolved", contact->text, lookup->why);
        contact->is_logged = true;
        if (contact->n) /* only the resolver may be down: try the last known addresses */
            join_at (contact, contact->addresses, contact->n);
    } else {
        if (contact->is_logged)
            pxi_log (log, PX_LOG_NOTICE, "view", "%s: the name can be resolved now", contact->text);
        contact->is_logged = false;
        join_at (contact, lookup->addresses, lookup->n);
    }
    pxi_lookup_free (&contact->lookup);
}

/* ---- looking --------------------------------------------------------------------------------- */

static bool peer_answers (pxi_agent *agent, uint64_t peer)
{
    uint32_t n = 0;
    pxi_peer_look *looks = peer ? pxi_members_read (agent, &n) : NULL;
    bool answers = false;
    for (uint32_t i = 0; i < n && !answers; i++)
        answers = looks[i].record.id == peer && !looks[i].unresponsive && !looks[i].left;
    free (looks);
    return answers;
}

static bool has_other_version (const pxi_agent *agent, const pxi_address *address)
{
    uint32_t at = 0;
    for (const pxi_refuser *host; (host = pxi_mismatches_next (agent, &at));) {
        if (pxi_address_same (&host->address, address))
            return true;
    }
    return false;
}

static void doubt (pxi_contact *contact)
{
    pxi_agent *agent = contact->agent;
    if (!contact->asked || contact->anchor || !contact->doubt_ns ||
        pxi_clock_ns () < contact->doubt_ns)
        return;
    contact->doubt_ns = 0;
    char cause[PX_WHY_SIZE];
    pxi_diagnosis best = PXI_DIAGNOSIS_NONE;
    for (uint32_t i = 0; i < contact->n; i++) {
        if (pxi_borders_is_barred (agent, "", &contact->addresses[i]) ||
            has_other_version (agent, &contact->addresses[i]))
            return;
        const pxi_diagnosis found = pxi_diagnose (agent->transport, &contact->addresses[i]);
        best = found > best ? found : best;
    }
    pxi_diagnosis_explain (best, agent->config.key, cause);
    pxi_log (&agent->log, PX_LOG_WARNING, "view",
             "%s: still no answer to this peer's request to join: %s", contact->text, cause);
}

void pxi_contacts_alarm (pxi_agent *agent, void *owner)
{
    pxi_contact *contact = owner;
    if (agent->draining)
        return;
    doubt (contact);
    const pxi_resolved *answer = contact->lookup ? pxi_lookup_result (contact->lookup) : NULL;
    if (answer) {
        take_answer (contact, answer);
        pause_longer (contact);
    } else if (contact->lookup || peer_answers (agent, contact->peer)) {
        ring_after (contact, LOOK_NS);
    } else {
        if (contact->numeric)
            join_at (contact, contact->addresses, contact->n);
        else
            contact->lookup = pxi_lookup_new (contact->text, resolved, agent);
        pause_longer (contact);
    }
}

uint32_t pxi_contacts_answered (pxi_agent *agent, const pxi_address *address, uint64_t peer)
{
    uint32_t n_settled = 0;
    PXI_LIST_EACH_OF (pxi_contact, contact, in_agent, &agent->contacts) {
        uint32_t at = place_of (contact, address);
        if (!contact->asked || at == contact->n)
            continue;
        if (!peer && contact->n > 1) { /* other addresses of the name are still joined */
            contact->addresses[at] = contact->addresses[--contact->n];
            continue;
        }
        leave_addresses (contact);
        contact->peer = peer;
        contact->doubt_ns = 0;
        contact->self = peer == 0;
        contact->pause_ns = PAUSE_MIN_NS;
        ring_after (contact, LOOK_NS);
        n_settled++;
    }
    return n_settled;
}

/* ---- beginning and end ----------------------------------------------------------------------- */

static void contact_free (pxi_contact *contact)
{
    pxi_agent_alarm_off (contact->agent, &contact->alarm);
    pxi_list_remove (&contact->in_agent);
    pxi_lookup_free (&contact->lookup);
    free (contact->text);
    free (contact);
}

px_err pxi_contacts_add (pxi_agent *agent, const char *text, uint32_t anchor, char *why)
{
    bool numeric = false;
    px_err err = pxi_address_check (text, &numeric, why);
    if (err != PX_OK || PXI_LIST_FIND (pxi_contact, at, in_agent, &agent->contacts,
                                       strcmp (at->text, text) == 0)) /* each reload names all */
        return err;
    pxi_contact *contact = calloc (1, sizeof *contact);
    if (!contact)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    contact->agent = agent;
    contact->text = strdup (text);
    contact->anchor = anchor;
    contact->numeric = numeric;
    contact->doubt_ns = pxi_clock_ns () + DOUBT_NS;
    contact->pause_ns = PAUSE_MIN_NS;
    pxi_list_add_last (&agent->contacts, &contact->in_agent);
    err = contact->text ? PX_OK : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK && numeric)
        err = pxi_address_parse_all (text, contact->addresses, 1, &contact->n, why);
    if (err == PX_OK)
        pxi_contacts_alarm (agent, contact);
    else
        contact_free (contact);
    return err;
}

typedef struct kept_texts {
    const char *const *all;
    uint32_t n;
} kept_texts;

/* Hints go in any case, since one may have become an address that this peer is told to join. */
static void keep_only (pxi_agent *agent, void *argument)
{
    const kept_texts *kept = argument;
    pxi_discovery_stop (agent);
    PXI_LIST_EACH_OF_SAFE (pxi_contact, contact, in_agent, &agent->contacts) {
        uint32_t at = 0;
        while (at < kept->n && strcmp (kept->all[at], contact->text) != 0)
            at++;
        if (at < kept->n && !contact->anchor)
            continue;
        leave_addresses (contact);
        contact_free (contact);
    }
}

void pxi_agent_keep_only (pxi_agent *agent, const char *const *texts, uint32_t n)
{
    pxi_agent_call (agent, keep_only, &(kept_texts){texts, n});
}

void pxi_contacts_fini (pxi_agent *agent)
{
    pxi_discovery_fini (agent);
    for (pxi_list *link; (link = pxi_list_first (&agent->contacts));)
        contact_free (PXI_LIST_ENTRY (link, pxi_contact, in_agent));
}
