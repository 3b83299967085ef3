/* A listening peer says in the greeting of ZeroMQ's protocol (ZMTP 3) whether it wants a key. Asking that takes one
 * round trip. Joining with the wrong guess would take seconds, and a warning in that peer's log. */
#include "api/joining.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/descriptor.h"
#include "net/address.h"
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

/* The connection ends by a reset, of which a peer logs nothing. */
static greeting greet (const char *text)
{
    static const struct linger reset = {.l_onoff = 1};
    pxi_address address;
    struct sockaddr_storage at;
    if (pxi_address_parse (text, &address, NULL) != PX_OK)
        return GREETING_NONE;
    socklen_t size = pxi_address_to_socket (&address, address.port, &at);
    int fd = socket (at.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return GREETING_NONE;
    setsockopt (fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    bool connects = connect (fd, (struct sockaddr *)&at, size) == 0 || errno == EINPROGRESS;
    greeting heard = connects ? hear (fd) : GREETING_NONE;
    pxi_descriptor_close (fd);
    return heard;
}

const char *pxi_joining_key (const char *key, const char *cluster, const char *const *join,
                             char path[PATH_MAX])
{
    greeting heard = GREETING_NONE;
    if (key || cluster || !join || !join[0] || !pxi_cluster_find (NULL, path))
        return key;
    for (; *join && heard == GREETING_NONE; join++)
        heard = greet (*join);
    return heard == GREETING_KEY ? path : NULL;
}

const char *pxi_joining_listen (const char *key, const char *const *join)
{
    pxi_address address;
    for (; key && join && *join; join++) {
        if (pxi_address_parse (*join, &address, NULL) == PX_OK &&
            !pxi_address_is_loopback (&address))
            return address.kind == 4 ? "tcp://*:*" : "tcp://[::]:*";
    }
    return NULL;
}
