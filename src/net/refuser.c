/* wire/version.h has the messages. A challenge gets no challenge back, so the exchange ends without any state. */
#include "net/refuser.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/print.h"

static void send_back (pxi_transport *transport, pxi_link link, pxi_bytes *message)
{
    if (message)
        pxi_transport_send (transport, NULL, link, &message, 1);
}

/* The challenge goes first, because a tool exits as soon as it has read the refusal. */
bool pxi_refuser_answer (pxi_transport *transport, pxi_link link, const pxi_bytes *envelope,
                         const pxi_refuser *self)
{
    uint16_t version;
    if (!pxi_version_read (pxi_bytes_data (envelope), pxi_bytes_size (envelope), &version) ||
        version == self->release.protocol || version == PXI_WIRE_REFUSAL)
        return false;
    if (pxi_bytes_size (envelope) > PXI_WIRE_HEADER_SIZE)
        send_back (transport, link, pxi_version_encode_challenge ());
    send_back (transport, link, pxi_version_encode_refusal (self, version));
    return true;
}

bool pxi_refuser_read (const pxi_transport *transport, pxi_link link, const pxi_bytes *envelope,
                       pxi_refuser *refuser)
{
    pxi_address origin;
    if (!pxi_version_decode_refusal (pxi_bytes_data (envelope), pxi_bytes_size (envelope), refuser))
        return false;
    if (pxi_transport_link_address (transport, link, &refuser->address) ||
        !pxi_transport_link_host (transport, link, &origin))
        return true;
    const bool leads_elsewhere =
        pxi_address_is_loopback (&refuser->address) && !pxi_address_is_loopback (&origin);
    if (!refuser->address.kind || leads_elsewhere)
        refuser->address = origin;
    return true;
}

void pxi_refuser_print_address (const pxi_refuser *refuser, char text[64])
{
    const pxi_address *address = &refuser->address;
    if (address->port)
        pxi_address_print (address, text);
    else if (address->kind)
        inet_ntop (address->kind == 4 ? AF_INET : AF_INET6, address->ip, text, 64);
    else
        pxi_format (text, 64, "an unknown address");
}

void pxi_refuser_print_name (const pxi_refuser *refuser, char text[64])
{
    if (refuser->name[0])
        pxi_format (text, 64, "%s", refuser->name);
    else
        pxi_refuser_print_address (refuser, text);
}

void pxi_refuser_explain (const pxi_refuser *refuser, const char *own_name, char *text, size_t size)
{
    static const char advice[] = ": install the same release on both hosts";
    char address[64];
    pxi_refuser_print_address (refuser, address);
    pxi_format (text, size,
                "%s%s at %s runs peerexec %s (protocol version %u), but %s runs %s (protocol "
                "version %u)",
                refuser->is_guest ? "a program on " : "",
                refuser->name[0] ? refuser->name : "the peer", address, refuser->release.text,
                refuser->release.protocol, own_name, pxi_own_release.text,
                pxi_own_release.protocol);
    const size_t length = strlen (text);
    if (length + sizeof advice <= size)
        memcpy (text + length, advice, sizeof advice);
}
