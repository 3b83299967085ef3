/* A listening peer says in the greeting of ZeroMQ's protocol (ZMTP 3) whether it wants a key. Asking that takes one
 * round trip. Joining with the wrong guess would take seconds, and a warning in that peer's log. */
#include "api/joining.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "net/address.h"
#include "net/key.h"
#include "net/search.h"
#include "net/socket.h"
#include "store/cluster.h"

enum { WAIT_MS = 1000, MECHANISM_AT = 12 };
typedef enum greeting { GREETING_NONE, GREETING_OPEN, GREETING_KEY } greeting;

static bool is_ready (int fd, short events)
{
    struct pollfd polled = {.fd = fd, .events = events};
    return poll (&polled, 1, WAIT_MS) == 1 && polled.revents & events;
}

static greeting hear (int fd)
{
    /* The second byte is padding. It tells the gate that no more will follow (net/gate.c). */
    static const unsigned char ours[] = {0xff, 1, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3};
    char theirs[MECHANISM_AT + sizeof "CURVE"];
    size_t size = 0;
    ssize_t n = is_ready (fd, POLLOUT) ? send (fd, ours, sizeof ours, MSG_NOSIGNAL) : 0;
    while (n > 0 && size < sizeof theirs) {
        n = is_ready (fd, POLLIN) ? recv (fd, theirs + size, sizeof theirs - size, 0) : 0;
        if (n > 0)
            size += (size_t)n;
    }
    if (size < sizeof theirs)
        return GREETING_NONE;
    return memcmp (theirs + MECHANISM_AT, "CURVE", sizeof "CURVE") ? GREETING_OPEN : GREETING_KEY;
}

static greeting greet (pxi_address address)
{
    address.stream_port = address.port;
    const int fd = pxi_far_connect (&address);
    const greeting heard = fd >= 0 ? hear (fd) : GREETING_NONE;
    pxi_far_reset (fd);
    return heard;
}

/* Return the greeting of the first peer that is found. */
static greeting greet_any (const char *const *join, uint32_t n)
{
    const uint64_t deadline_ns = pxi_clock_ns () + PXI_SEARCH_NS;
    pxi_search *search = pxi_search_new (join, n, NULL, NULL);
    greeting heard = GREETING_NONE;
    while (search && heard == GREETING_NONE && !pxi_search_is_over (search) &&
           pxi_clock_ns () < deadline_ns) {
        pxi_address found;
        pxi_search_step (search, true);
        if (pxi_search_take (search, &found))
            heard = greet (found);
        else
            poll (NULL, 0, 1);
    }
    pxi_search_free (&search);
    return heard;
}

static uint32_t count (const char *const *join)
{
    uint32_t n = 0;
    while (join && join[n])
        n++;
    return n;
}

const char *pxi_joining_key (const char *key, const char *cluster, const char *const *join,
                             char path[PATH_MAX])
{
    if (key || cluster || !count (join) || !pxi_cluster_find (NULL, path))
        return key;
    return greet_any (join, count (join)) == GREETING_KEY ? path : NULL;
}

const char *pxi_joining_local_key (const char *key, const char *transport, char path[PATH_MAX])
{
    return !key && pxi_transport_is_zeromq (transport) && pxi_key_make_private (path) ? path : key;
}

const char *pxi_joining_listen (const char *key, const char *const *join)
{
    const uint32_t n = key ? count (join) : 0;
    for (uint32_t i = 0; i < n; i++) {
        pxi_address address;
        bool is_numeric;
        if (pxi_address_check (join[i], &is_numeric, NULL) != PX_OK)
            continue;
        if (!is_numeric && n > PXI_SHORT_LIST_MAX) /* so many names are not resolved one by one */
            return "tcp://*:*";
        if (pxi_address_parse (join[i], &address, NULL) == PX_OK &&
            !pxi_address_is_loopback (&address))
            return address.kind == 4 ? "tcp://*:*" : "tcp://[::]:*";
    }
    return NULL;
}
