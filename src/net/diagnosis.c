/* The kernel accepts connections for a process that is stopped or starved of CPU time. An accepted connection is
 * therefore evidence of a live listener, and its silence says nothing about the address or the key. */
#include "net/diagnosis.h"

#include "base/print.h"
#include "net/address.h"
#include "net/link.h"
#include "net/state.h"

pxi_diagnosis pxi_diagnose (const pxi_transport *transport, const pxi_address *address)
{
    const pxi_stream_link *stream =
        pxi_map_pointer (&transport->stream->by_address, pxi_address_key (address));
    if (stream && stream->state != PXI_LINK_CONNECTING)
        return PXI_DIAGNOSIS_ACCEPTED;
    const pxi_dealer *link = pxi_dealer_find (transport, address);
    if (!link)
        return PXI_DIAGNOSIS_NONE;
    return link->connected ? PXI_DIAGNOSIS_ACCEPTED : link->diagnosis;
}

void pxi_diagnosis_explain (pxi_diagnosis diagnosis, const char *key, char text[PX_WHY_SIZE])
{
    static const char *const texts[] = {
        [PXI_DIAGNOSIS_NONE] = "check that a peer runs at that address",
        [PXI_DIAGNOSIS_NO_REPLY] = "its host does not respond to connection requests: check that "
                                   "the host is up, and that no firewall blocks the port",
        [PXI_DIAGNOSIS_NO_ROUTE] =
            "there is no route to its host: check the address, and that the host is up",
        [PXI_DIAGNOSIS_REFUSED] =
            "the connection is refused: check that a peer runs at that address",
        [PXI_DIAGNOSIS_REJECTED] = "the process there rejects the handshake: if it is a peer with "
                                   "a key, give the same one with --key",
        [PXI_DIAGNOSIS_ACCEPTED] = "the process there accepts connections, but stays silent: check "
                                   "whether it is stopped, or its host is overloaded",
    };
    if (diagnosis == PXI_DIAGNOSIS_REJECTED && key)
        pxi_format (text, PX_WHY_SIZE,
                    "the process there rejects the handshake: check that it is a peer with the "
                    "same key file; its log lists the connections that it refused (local key "
                    "file: %s)",
                    key);
    else
        pxi_format (text, PX_WHY_SIZE, "%s", texts[diagnosis]);
}
