/* A table of the hosts that refuse this peer's version of the protocol, for the log, the monitors and the core.
 *
 * A refusing host is no member, so gossip does not watch it. This peer asks it regularly instead. The entry goes when a
 * peer of this version answers there. It lapses when nobody does, but stays in the table so that the log does not
 * repeat itself.
 *
 * A newcomer may know only one address of the cluster. So peers pass the addresses of refusing hosts on with their
 * gossip. The receiver asks these hosts itself: only a refusal counts, never hearsay. */
#include "agent/mismatches.h"

#include <string.h>

#include "agent/failover/failover.h"
#include "agent/joins.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"

enum { TELLS, ASKS }; /* the sequence of a PXI_MISMATCHES */
enum { ASKS_PER_DETECTION = 2, N_ASKS = ASKS_PER_DETECTION * PXI_MISMATCH_DETECTIONS };

static bool is_recent (const pxi_agent *agent, uint64_t at_ns)
{
    return at_ns && pxi_clock_ns () - at_ns < PXI_MISMATCH_DETECTIONS * agent->config.detect_ns;
}

const pxi_refuser *pxi_mismatches_next (const pxi_agent *agent, uint32_t *at)
{
    while (*at < agent->mismatches->n) {
        const pxi_mismatch *entry = &agent->mismatches->all[(*at)++];
        if (!entry->host.is_guest && is_recent (agent, entry->refused_ns))
            return &entry->host;
    }
    return NULL;
}

/* ---- the table ------------------------------------------------------------------------------- */

/* A guest has another id and port in each run. A peer that has not said its id, and that has called us, is known only
 * by its IP address. */
static bool is_same_host (const pxi_refuser *one, const pxi_refuser *other)
{
    pxi_address address = other->address;
    if (one->is_guest || other->is_guest)
        return one->is_guest == other->is_guest && strcmp (one->name, other->name) == 0;
    if (one->id && one->id == other->id)
        return true;
    if (!one->address.port || !address.port) {
        if (one->id || other->id)
            return false;
        address.port = one->address.port;
    }
    return pxi_address_same (&one->address, &address);
}

static pxi_mismatch *find (const pxi_agent *agent, const pxi_refuser *host)
{
    for (uint32_t i = 0; i < agent->mismatches->n; i++) {
        if (is_same_host (&agent->mismatches->all[i].host, host))
            return &agent->mismatches->all[i];
    }
    return NULL;
}

/* Return an empty entry; NULL = all entries are of hosts that refuse now. */
static pxi_mismatch *add (pxi_agent *agent)
{
    pxi_mismatches *table = agent->mismatches;
    pxi_mismatch *oldest = table->all;
    if (table->n < PXI_MISMATCHES_MAX)
        return memset (&table->all[table->n++], 0, sizeof *oldest);
    for (pxi_mismatch *entry = table->all; entry < table->all + table->n; entry++)
        oldest = entry->refused_ns < oldest->refused_ns ? entry : oldest;
    return is_recent (agent, oldest->refused_ns) ? NULL : memset (oldest, 0, sizeof *oldest);
}

static void drop (pxi_agent *agent, pxi_mismatch *entry)
{
    *entry = agent->mismatches->all[--agent->mismatches->n];
}

/* ---- asking ---------------------------------------------------------------------------------- */

static void ask (pxi_agent *agent, const pxi_mismatch *entry)
{
    const pxi_address *address = entry->host.address.port ? &entry->host.address : NULL;
    pxi_tell (agent, address, entry->link, PXI_MISMATCHES, ASKS, pxi_bytes_new (0));
}

static void ask_all (pxi_agent *agent, void *unused);

static void ask_later (pxi_agent *agent)
{
    if (!pxi_heap_holds (&agent->mismatches->alarm.node))
        pxi_agent_alarm_after (agent, &agent->mismatches->alarm, ask_all, NULL,
                               agent->config.detect_ns / ASKS_PER_DETECTION);
}

static void ask_all (pxi_agent *agent, void *unused)
{
    for (uint32_t i = 0; i < agent->mismatches->n; i++) {
        pxi_mismatch *entry = &agent->mismatches->all[i];
        if (!entry->n_asks_left)
            continue;
        entry->n_asks_left--;
        ask (agent, entry);
        ask_later (agent);
    }
}

/* ---- other versions -------------------------------------------------------------------------- */

static pxi_refuser describe_self (const pxi_agent *agent)
{
    if (agent->config.guest)
        return pxi_version_guest ();
    pxi_refuser self = {.release = pxi_own_release, .id = agent->id};
    memcpy (self.name, agent->name, sizeof self.name);
    if (pxi_address_parse (pxi_mail_address (agent), &self.address, NULL) != PX_OK)
        self.address = (pxi_address){0};
    return self;
}

void pxi_mismatches_explain (const pxi_agent *agent, const pxi_refuser *host, char *text,
                             size_t size)
{
    pxi_refuser_explain (host, describe_self (agent).name, text, size);
}

bool pxi_mismatches_take_news (pxi_agent *agent)
{
    const bool has_news = agent->mismatches->has_news;
    agent->mismatches->has_news = false;
    return has_news;
}

/* Hearsay is enough, because a cancellation can be over before the host itself has refused. */
static void warn_out_of_reach (pxi_agent *agent)
{
    pxi_mismatches *table = agent->mismatches;
    if (!table->has_attached || table->has_warned)
        return;
    table->has_warned = true;
    pxi_log (&agent->log, PX_LOG_WARNING, "cluster",
             "some hosts have another protocol version, so jobs on them cannot be awaited or "
             "cancelled from this host: see peer-top");
}

void pxi_mismatches_note_attached (pxi_agent *agent)
{
    pxi_mismatches *table = agent->mismatches;
    table->has_attached = true;
    for (const pxi_mismatch *entry = table->all; entry < table->all + table->n; entry++) {
        if (entry->n_asks_left)
            warn_out_of_reach (agent);
    }
}

static void note_refusal (pxi_agent *agent, pxi_link link, const pxi_refuser *host, const char *why)
{
    pxi_mismatch *entry = find (agent, host);
    if (!entry && !(entry = add (agent)))
        return;
    /* A run fails with this text, or lists the host as unused. */
    const bool reports_it = agent->config.guest && !agent->config.keep_joining;
    if (strcmp (entry->host.release.text, host->release.text) != 0) {
        pxi_log (&agent->log, reports_it ? PX_LOG_INFO : PX_LOG_WARNING, "view", "%s", why);
        agent->mismatches->has_news |= reports_it;
    }
    const pxi_address known = entry->host.address;
    const bool keeps_address =
        known.port && (!host->address.port || is_recent (agent, entry->refused_ns));
    entry->host = *host;
    entry->host.address = keeps_address ? known : host->address;
    entry->link = link;
    entry->refused_ns = pxi_clock_ns ();
    entry->n_asks_left = host->is_guest ? 0 : N_ASKS;
    ask_later (agent);
}

/* A removed host of another version cannot hear of its removal. It must not hold up jobs for as long as it runs. */
static void take_refusal (pxi_agent *agent, pxi_link link, const pxi_refuser *host)
{
    char why[PX_WHY_SIZE], address[64];
    pxi_mismatches_explain (agent, host, why, sizeof why);
    const bool is_removed =
        !host->is_guest && pxi_borders_is_barred (agent, host->name, &host->address);
    if (!is_removed)
        note_refusal (agent, link, host, why);
    if (host->is_guest)
        return;
    warn_out_of_reach (agent);
    pxi_joins_differ (agent, &host->address, why);
    if (is_removed)
        return;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MISMATCH,
                                        .peer = host->id,
                                        .address = host->address,
                                        .count = host->release.protocol});
    pxi_refuser_print_address (host, address);
    pxi_roster_log_waits (agent, address);
}

bool pxi_mismatches_receive (pxi_agent *agent, pxi_link link, const pxi_bytes *envelope)
{
    uint16_t version;
    pxi_refuser host;
    if (!pxi_version_read (pxi_bytes_data (envelope), pxi_bytes_size (envelope), &version))
        return false;
    /* A challenge of this version was meant for the process that had this address before. */
    if (version == pxi_own_release.protocol)
        return pxi_bytes_size (envelope) == PXI_WIRE_HEADER_SIZE;
    if (pxi_refuser_read (agent->transport, link, envelope, &host)) {
        take_refusal (agent, link, &host);
        return true;
    }
    host = describe_self (agent);
    const bool is_refused = pxi_refuser_answer (agent->transport, link, envelope, &host);
    agent->mail->n_refused += is_refused;
    return is_refused;
}

/* ---- peers of this version ------------------------------------------------------------------- */

/* A loopback address leads to the receiver's own host, so it is not told to other hosts. */
static void tell (pxi_agent *agent, pxi_link link)
{
    uint8_t list[PXI_MISMATCHES_MAX][PXI_WIRE_ADDRESS_SIZE];
    uint32_t n = 0, at = 0;
    pxi_address receiver;
    const bool is_local = pxi_transport_link_host (agent->transport, link, &receiver) &&
                          pxi_address_is_loopback (&receiver);
    for (const pxi_refuser *host; (host = pxi_mismatches_next (agent, &at));) {
        if (host->address.port && (is_local || !pxi_address_is_loopback (&host->address)))
            pxi_version_encode_address (&host->address, list[n++]);
    }
    pxi_tell (agent, NULL, link, PXI_MISMATCHES, TELLS, pxi_bytes_copy (list, n * sizeof *list));
}

void pxi_mismatches_share (pxi_agent *agent, pxi_link link)
{
    if (pxi_mismatches_next (agent, &(uint32_t){0}))
        tell (agent, link);
}

static void note_agreement (pxi_agent *agent, pxi_link link, uint64_t id)
{
    pxi_refuser host = {.id = id};
    pxi_transport_link_address (agent->transport, link, &host.address);
    for (pxi_mismatch *entry; (entry = find (agent, &host)); drop (agent, entry)) {
        char address[64];
        pxi_refuser_print_address (&entry->host, address);
        if (entry->refused_ns && !agent->config.guest)
            pxi_log (&agent->log, PX_LOG_NOTICE, "view",
                     "the peer at %s now uses the same protocol version as this peer", address);
    }
}

static void note_hearsay (pxi_agent *agent, const pxi_address *address)
{
    const pxi_refuser host = {.address = *address};
    pxi_mismatch *entry = find (agent, &host);
    if (!entry && !(entry = add (agent)))
        return;
    const bool is_watched = entry->host.address.port && entry->n_asks_left;
    entry->host.address = *address;
    entry->n_asks_left = N_ASKS;
    warn_out_of_reach (agent);
    if (!is_watched)
        ask (agent, entry);
    ask_later (agent);
}

bool pxi_mismatches_hear (pxi_agent *agent, pxi_link link, uint64_t from, uint64_t sequence,
                          const pxi_bytes *body)
{
    const uint8_t *list = pxi_bytes_data (body);
    const size_t size = pxi_bytes_size (body);
    if (!from || size % PXI_WIRE_ADDRESS_SIZE || size / PXI_WIRE_ADDRESS_SIZE > PXI_MISMATCHES_MAX)
        return false;
    note_agreement (agent, link, from);
    for (size_t at = 0; at < size; at += PXI_WIRE_ADDRESS_SIZE) {
        const pxi_address address = pxi_version_decode_address (list + at);
        if (!address.kind)
            return false;
        note_hearsay (agent, &address);
    }
    if (sequence == ASKS)
        tell (agent, link);
    return true;
}
