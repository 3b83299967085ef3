/* Lines of a transport for the log of its peer. */
#include <stdio.h>

#include <peerexec/peer.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "net/state.h"

#define NOTICE_PAUSE_NS (10 * PXI_SECOND) /* between notices about strangers of one kind */

void pxi_notices_say (pxi_transport *transport, int level, const char *text)
{
    if (transport->config.events.notice)
        transport->config.events.notice (transport->config.context, level, text);
}

static void say_seldom (pxi_transport *transport, pxi_refusal why, const char *what)
{
    pxi_quiet *quiet = &transport->quiet[why];
    char text[PX_WHY_SIZE];
    uint64_t now_ns = pxi_clock_ns ();
    transport->full_ns = why == PXI_REFUSED_FULL ? now_ns : transport->full_ns;
    if (now_ns < quiet->until_ns) {
        quiet->n_suppressed++;
        return;
    }
    int n = snprintf (text, sizeof text, "%s%s%s", transport->endpoint,
                      transport->endpoint[0] ? ": " : "", what);
    if (quiet->n_suppressed > 0 && n > 0 && (size_t)n < sizeof text)
        snprintf (text + n, sizeof text - (size_t)n, " (and %llu more like it)",
                  (unsigned long long)quiet->n_suppressed);
    if (why == PXI_REFUSED_FULL)
        pxi_descriptors_blame (text);
    *quiet = (pxi_quiet){now_ns + NOTICE_PAUSE_NS, 0};
    /* Most of those who leave during the handshake are programs of this cluster whose job has just ended. */
    pxi_notices_say (transport,
                     why == PXI_REFUSED_SILENT     ? PX_LOG_INFO
                     : why == PXI_REFUSED_STRANGER ? PX_LOG_NOTICE
                                                   : PX_LOG_WARNING,
                     text);
}

void pxi_notices_refused (void *context, pxi_refusal why, const char *what)
{
    pxi_transport *transport = context;
    transport->stats.refused++;
    say_seldom (transport, why, what);
}

void pxi_notices_full (pxi_transport *transport, const pxi_address *address)
{
    char endpoint[64], text[160];
    pxi_address_print (address, endpoint);
    snprintf (text, sizeof text, "cannot connect to %s: this process has no free file descriptor",
              endpoint);
    say_seldom (transport, PXI_REFUSED_FULL, text);
}

void pxi_notices_nonsense (pxi_transport *transport)
{
    pxi_notices_refused (transport, PXI_REFUSED_NONSENSE,
                         "received an invalid message: the sender is not a peer; check which other "
                         "programs connect to this port");
}

void pxi_notices_gone (pxi_transport *transport, const pxi_dealer *link)
{
    char endpoint[64], text[256];
    if (!pxi_gone_may_tell (&transport->gone, &link->address, pxi_clock_ns ()))
        return;
    pxi_address_print (&link->address, endpoint);
    if (!link->was_reached)
        snprintf (text, sizeof text,
                  "%s: no connection: nothing listens at that address, or its host is unreachable; "
                  "check that peerd runs there",
                  endpoint);
    else
        snprintf (
            text, sizeof text,
            "%s: no connection: either the process at that address is not a running peer, or %s",
            endpoint,
            transport->keys.n
                ? "it lacks this cluster's key; its log lists the connections that it refuses"
                : "it requires a key that this peer lacks");
    if (transport->config.events.absent)
        transport->config.events.absent (transport->config.context, &link->address, text);
    else
        pxi_notices_say (transport, PX_LOG_NOTICE, text);
}

void pxi_notices_open (pxi_transport *transport)
{
    char text[PXI_ENDPOINT_SIZE + 200];
    snprintf (text, sizeof text,
              "%s: anyone who can reach this address can run the tasks of this peer's modules, and "
              "nothing is encrypted: give all peers a key (--key FILE), unless you trust everybody "
              "on that network",
              transport->endpoint);
    pxi_notices_say (transport, PX_LOG_WARNING, text);
}
