/* ZeroMQ hands a message over once all of it is there, and whatever follows a large one waits for it, handshakes
 * included. So for seconds neither side hears the other. The kernel knows whether bytes of the connection are moving:
 * as long as they do, its far end is alive. */
#include <sys/socket.h>
#include <sys/stat.h>

#include <linux/tcp.h>
#include <netinet/in.h>

#include "base/clock.h"
#include "net/state.h"

/* Bytes between two looks. Of a process that hangs, the kernel still takes handshakes. */
enum { MOVED_MIN = 4096 };
#define LOOK_NS (100 * PXI_MS)
#define LAST_NS (2 * PXI_SECOND) /* that the last bytes may be with a forwarder */

/* Return how many bytes the far end has sent and taken; 0 = it is not known. */
static uint64_t moved_by (int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    return getsockopt (fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0
               ? info.tcpi_bytes_received + info.tcpi_bytes_acked
               : 0;
}

/* The number of a descriptor is used again, that of a socket is not. */
static uint64_t socket_of (int fd)
{
    struct stat status;
    return fstat (fd, &status) == 0 ? status.st_ino : 0;
}

void pxi_moves_heard (pxi_transport *transport, pxi_link link, int fd)
{
    uint32_t at = 0;
    while (at < PXI_MOVING_MAX && transport->moving[at].link != link)
        at++;
    if (at < PXI_MOVING_MAX) {
        transport->moving[at].bytes = transport->moving[at].moved_ns = 0;
        return;
    }
    at = transport->n_moving++ % PXI_MOVING_MAX;
    int outer = pxi_gate_outer (&transport->gate, fd);
    fd = outer >= 0 ? outer : fd;
    transport->moving[at] = (pxi_moving){.link = link, .fd = fd, .socket = socket_of (fd)};
}

int pxi_moves_socket (const pxi_transport *transport, pxi_link link)
{
    for (const pxi_moving *at = transport->moving; at < transport->moving + PXI_MOVING_MAX; at++) {
        if (at->link == link && socket_of (at->fd) == at->socket)
            return at->fd;
    }
    return -1;
}

bool pxi_moves_on (const pxi_transport *transport, pxi_link link)
{
    for (uint32_t i = 0; i < PXI_MOVING_MAX; i++) {
        if (transport->moving[i].link == link && transport->moving[i].moved_ns)
            return transport->looked_ns - transport->moving[i].moved_ns < LAST_NS;
    }
    return false;
}

void pxi_transport_look (pxi_transport *transport)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (now_ns - transport->looked_ns < LOOK_NS || !transport->config.events.arriving)
        return;
    transport->looked_ns = now_ns;
    for (uint32_t i = 0; i < PXI_MOVING_MAX; i++) {
        pxi_moving *moving = &transport->moving[i];
        if (!moving->link)
            continue;
        uint64_t bytes = socket_of (moving->fd) == moving->socket ? moved_by (moving->fd) : 0;
        if (moving->bytes && bytes >= moving->bytes + MOVED_MIN)
            moving->moved_ns = now_ns;
        moving->bytes = bytes;
        if (!bytes)
            *moving = (pxi_moving){0};
        else if (moving->moved_ns && now_ns - moving->moved_ns < LAST_NS)
            transport->config.events.arriving (transport->config.context, moving->link);
    }
}
