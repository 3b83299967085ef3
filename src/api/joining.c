/* A listening peer says in the greeting of ZeroMQ's protocol (ZMTP 3) whether it wants a key. Asking that takes one
 * round trip. Joining with the wrong guess would take seconds, and a warning in that peer's log. */
#include "api/joining.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/names.h"
#include "base/print.h"
#include "net/address.h"
#include "net/diagnosis.h"
#include "net/key.h"
#include "net/search.h"
#include "net/socket.h"
#include "store/cluster.h"

enum { WAIT_MS = 1000, MECHANISM_AT = 12 };
typedef enum greeting {
    GREETING_NONE,
    GREETING_LATE, /* the connection is open, and the greeting has not come in time */
    GREETING_OPEN,
    GREETING_KEY
} greeting;

static bool is_ready (int fd, short events, int wait_ms)
{
    struct pollfd polled = {.fd = fd, .events = events};
    return poll (&polled, 1, wait_ms) == 1 && polled.revents & events;
}

static greeting hear (int fd, int wait_ms)
{
    /* The second byte is padding. It tells the gate that no more will follow (net/gate.c). */
    static const unsigned char ours[] = {0xff, 1, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3};
    char theirs[MECHANISM_AT + sizeof "CURVE"];
    size_t size = 0;
    ssize_t n = is_ready (fd, POLLOUT, WAIT_MS) ? send (fd, ours, sizeof ours, MSG_NOSIGNAL) : 0;
    while (n > 0 && size < sizeof theirs) {
        if (!is_ready (fd, POLLIN, wait_ms))
            return GREETING_LATE;
        n = recv (fd, theirs + size, sizeof theirs - size, 0);
        if (n > 0)
            size += (size_t)n;
    }
    if (size < sizeof theirs)
        return GREETING_NONE;
    return memcmp (theirs + MECHANISM_AT, "CURVE", sizeof "CURVE") ? GREETING_OPEN : GREETING_KEY;
}

static greeting greet (pxi_address address, int wait_ms)
{
    address.has_streams = true;
    const int fd = pxi_far_connect (&address);
    const greeting heard = fd >= 0 ? hear (fd, wait_ms) : GREETING_NONE;
    pxi_far_reset (fd);
    return heard;
}

/* Return the greeting of the first peer that is found. With GREETING_LATE, `late` receives its address. */
static greeting greet_any (const char *const *join, uint32_t n, pxi_address *late)
{
    const uint64_t deadline_ns = pxi_clock_ns () + PXI_SEARCH_NS;
    pxi_search *search = pxi_search_new (join, n, NULL, NULL);
    greeting heard = GREETING_NONE;
    while (search && heard <= GREETING_LATE && !pxi_search_is_over (search) &&
           pxi_clock_ns () < deadline_ns) {
        pxi_address found;
        pxi_search_step (search, true);
        if (!pxi_search_take (search, &found)) {
            poll (NULL, 0, 1);
            continue;
        }
        const greeting next = greet (found, WAIT_MS);
        if (next > heard) {
            heard = next;
            *late = found;
        }
    }
    pxi_search_free (&search);
    return heard;
}

const char *pxi_joining_key (const char *key, const char *cluster, const char *const *join,
                             void (*note_slow) (const char *notice), char path[PATH_MAX])
{
    char address[64], notice[PX_WHY_SIZE];
    pxi_address late;
    if (key || cluster || !pxi_names_count (join) || !pxi_cluster_find (NULL, path))
        return key;
    const greeting heard = greet_any (join, pxi_names_count (join), &late);
    if (heard != GREETING_LATE || !note_slow)
        return heard == GREETING_KEY ? path : NULL;
    pxi_address_print (&late, address);
    pxi_format (notice, sizeof notice, PXI_DIAGNOSIS_WAITING, address,
                (double)PXI_SLOW_ANSWER_NS / 1e9);
    note_slow (notice);
    /* If the peer stays silent, the key is the better guess for a user who has a cluster file. */
    return greet (late, PXI_SLOW_ANSWER_NS / PXI_MS) == GREETING_OPEN ? NULL : path;
}

const char *pxi_joining_local_key (const char *key, const char *transport, char path[PATH_MAX])
{
    return !key && pxi_transport_is_zeromq (transport) && pxi_key_make_private (path) ? path : key;
}

const char *pxi_joining_listen (const char *key, const char *const *join)
{
    const uint32_t n = key ? pxi_names_count (join) : 0;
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
