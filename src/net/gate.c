/* A visitor speaks ZMTP 3 (rfc.zeromq.org/spec/23) with CURVE. Both sides send a greeting of 64 bytes, which is the
 * same for all keys. Then the visitor sends HELLO, which only the right key opens: a listener with another one closes
 * the connection, and its answer is the first thing that a visitor gets beyond the greeting. So until then the gate
 * keeps what the visitor has said, and can begin anew with the next listener, without a cipher of its own.
 *
 * A connection that says nothing, as those that try whether a port is open, gets no listener at first.
 *
 * All sockets are watched edge-triggered: a visitor is served until its sockets have no more and take no more. */
#include "net/gate.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "net/part.h"
#include "net/socket.h"

enum {
    GREETING_SIZE = 64,
    SIGNATURE_SIZE = 10,
    FLOW_SIZE = 64 << 10,
    ZMTP_SIGNATURE = 0xff,
    TLS_HANDSHAKE =
        0x16,          /* the first byte of a stream with a key; without one it is PXI_PART_DROP */
    ACCEPTED_MAX = 64, /* in a row */
    /* of one visitor, before others have their turn; before it is settled one for each step */
    ROUNDS = 8,
    EVENTS_MAX = 64,
};
/* then a listener hears of a silent visitor, and ends it */
#define SILENT_NS (2 * PXI_SECOND)
#define NAME "peerexec-visitor-"

/* Bytes from one socket to the other. */
typedef struct gate_flow {
    size_t begin, end;
    bool ended; /* the socket that they come from has no more */
    uint8_t bytes[FLOW_SIZE];
} gate_flow;

typedef struct gate_visitor {
    pxi_list in_gate, in_silent, in_ready;
    int outer, inner; /* inner: -1 = there is none yet */
    char from[64];
    uint64_t since_ns, number; /* number: in the name of `inner` */
    uint32_t trial;            /* the way that is tried */
    size_t greeted;            /* bytes of the greeting that the visitor has got */
    size_t heard;      /* bytes that this listener has sent, up to the end of its greeting */
    bool settled;      /* the listener has more to say: it is the right one */
    gate_flow in, out; /* in: until it is settled, all that the visitor has said */
} gate_visitor;

/* ---- names ------------------------------------------------------------------------------------ */

bool pxi_gate_whose (const struct sockaddr_storage *at, pxi_gate_note *note)
{
    const struct sockaddr_un *name = (const void *)at;
    char text[sizeof name->sun_path] = "";
    if (at->ss_family != AF_UNIX || name->sun_path[0])
        return false;
    memcpy (text, name->sun_path + 1, sizeof name->sun_path - 1);
    const char *slash = strchr (text, '/');
    if (strncmp (text, NAME, strlen (NAME)) != 0 || !slash)
        return false;
    note->goes_on = text[strlen (NAME)] == '+';
    note->is_odd = text[strlen (NAME)] == '?';
    snprintf (note->from, sizeof note->from, "%.63s", slash + 1);
    return true;
}

int pxi_gate_outer (const pxi_gate *gate, int fd)
{
    struct sockaddr_un name = {0};
    socklen_t size = sizeof name - 1;
    if (gate->epoll < 0 || getpeername (fd, (struct sockaddr *)&name, &size) != 0 ||
        name.sun_family != AF_UNIX || strncmp (name.sun_path + 1, NAME, strlen (NAME)) != 0)
        return -1;
    uint64_t number = strtoull (name.sun_path + 1 + sizeof NAME, NULL, 16);
    const gate_visitor *found = PXI_LIST_FIND (gate_visitor, visitor, in_gate, &gate->visitors,
                                               visitor->inner >= 0 && visitor->number == number);
    return found ? found->outer : -1;
}

/* ---- visitors --------------------------------------------------------------------------------- */

static void mark_ready (pxi_gate *gate, gate_visitor *visitor)
{
    if (!pxi_list_holds (&visitor->in_ready))
        pxi_list_add_last (&gate->ready, &visitor->in_ready);
}

static void part (gate_visitor *gone)
{
    pxi_list_remove (&gone->in_gate);
    pxi_list_remove (&gone->in_silent);
    pxi_list_remove (&gone->in_ready);
    pxi_descriptor_close (gone->inner);
    pxi_descriptor_close (gone->outer);
    free (gone);
}

static bool watch (const pxi_gate *gate, int fd, gate_visitor *visitor)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = visitor};
    return epoll_ctl (gate->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

static void welcome (pxi_gate *gate, int fd)
{
    struct sockaddr_storage at;
    socklen_t size = sizeof at;
    gate_visitor *come = malloc (sizeof *come);
    if (!come) {
        close (fd);
        return;
    }
    memset (come, 0, offsetof (gate_visitor, in.bytes));
    come->out.begin = come->out.end = 0;
    come->out.ended = false;
    come->outer = fd;
    come->inner = -1;
    come->since_ns = pxi_clock_ns ();
    if (getpeername (fd, (struct sockaddr *)&at, &size) == 0)
        pxi_far_print (&at, come->from);
    pxi_far_prepare (fd);
    pxi_list_init (&come->in_ready);
    pxi_list_add_last (&gate->visitors, &come->in_gate);
    pxi_list_add_last (&gate->silent, &come->in_silent);
    if (!watch (gate, fd, come))
        part (come);
}

/* Go to a listener, under a name that says who comes. */
static bool enter (pxi_gate *gate, gate_visitor *visitor)
{
    struct sockaddr_un own, way;
    char text[sizeof own.sun_path - 1];
    bool is_odd = visitor->in.end > 0 && visitor->in.bytes[0] != ZMTP_SIGNATURE;
    bool goes_on = visitor->in.end > 0 && visitor->trial + 1 < gate->n_ways;
    snprintf (text, sizeof text, NAME "%c%llx/%s",
              goes_on  ? '+'
              : is_odd ? '?'
                       : '.',
              (unsigned long long)(visitor->number = gate->n_trials++), visitor->from);
    socklen_t own_size = pxi_near_name (&own, text),
              way_size = pxi_near_name (&way, gate->ways[visitor->trial]);
    int fd = pxi_socket_new (AF_UNIX);
    gate->n_turned_away += fd < 0;
    visitor->inner = fd;
    visitor->heard = visitor->in.begin = 0;
    visitor->out.ended = false;
    pxi_list_remove (&visitor->in_silent);
    return fd >= 0 && bind (fd, (struct sockaddr *)&own, own_size) == 0 &&
           connect (fd, (struct sockaddr *)&way, way_size) == 0 && watch (gate, fd, visitor);
}

/* The listener has closed the connection. False: the visitor has to go, too. */
static bool enter_next (pxi_gate *gate, gate_visitor *visitor)
{
    if (visitor->settled || !visitor->in.end || visitor->trial + 1 >= gate->n_ways)
        return false;
    close (visitor->inner);
    visitor->inner = -1;
    visitor->trial++;
    return enter (gate, visitor);
}

/* ---- passing bytes on ------------------------------------------------------------------------- */

/* False: nothing was there. */
static bool fill (int fd, gate_flow *flow)
{
    if (flow->ended || flow->end == FLOW_SIZE)
        return false;
    ssize_t n = recv (fd, flow->bytes + flow->end, FLOW_SIZE - flow->end, MSG_DONTWAIT);
    flow->ended = n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
    flow->end += n > 0 ? (size_t)n : 0;
    return n > 0 || flow->ended;
}

/* False: nothing was taken. */
static bool drain (int fd, gate_flow *flow, size_t end)
{
    if (flow->begin >= end)
        return false;
    ssize_t n =
        send (fd, flow->bytes + flow->begin, end - flow->begin, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n < 0 && errno != EAGAIN && errno != EINTR)
        flow->begin = flow->end; /* nobody is there to take it: the end is seen by reading */
    flow->begin += n > 0 ? (size_t)n : 0;
    return n > 0;
}

static void compact (gate_flow *flow)
{
    if (flow->begin == flow->end)
        flow->begin = flow->end = 0;
}

/* Drop the part of the listener's greeting that the visitor has got from an earlier listener. */
static void sift (gate_visitor *visitor, size_t from)
{
    gate_flow *out = &visitor->out;
    size_t n = out->end - from, known = visitor->greeted - visitor->heard,
           dropped = n < known ? n : known;
    if (visitor->settled)
        return;
    memmove (out->bytes + from, out->bytes + from + dropped, n - dropped);
    out->end -= dropped;
    visitor->heard += n;
    visitor->greeted = visitor->heard > visitor->greeted ? visitor->heard : visitor->greeted;
    visitor->settled = visitor->heard > GREETING_SIZE;
}

/* Return how much of the visitor's bytes the listener may have. It gets a signature alone until the greeting is whole.
 * Else it would send its own too early: a visitor that reads another mechanism there goes without naming its own.
 * One that only asks for the mechanism says so in its padding (api/joining.c). */
static size_t passable (const gate_visitor *visitor)
{
    const gate_flow *in = &visitor->in;
    bool greets = !visitor->settled && !in->ended && in->end > SIGNATURE_SIZE &&
                  in->end < GREETING_SIZE && in->bytes[0] == ZMTP_SIGNATURE && !in->bytes[1];
    return greets ? SIGNATURE_SIZE : in->end;
}

/* Return whether anything has moved. */
static bool pass (gate_visitor *visitor)
{
    size_t from = visitor->out.end;
    bool moved = fill (visitor->outer, &visitor->in);
    if (visitor->inner < 0)
        return moved;
    if (visitor->heard) /* the listener speaks first: by then the door knows who comes */
        moved |= drain (visitor->inner, &visitor->in, passable (visitor));
    if (fill (visitor->inner, &visitor->out)) {
        sift (visitor, from);
        moved = true;
    }
    moved |= drain (visitor->outer, &visitor->out, visitor->out.end);
    compact (&visitor->out);
    if (visitor->settled)
        compact (&visitor->in);
    return moved;
}

static bool is_over (const gate_flow *flow)
{
    return flow->ended && flow->begin == flow->end;
}

/* Return whether the visitor has spoken, or has gone. If it speaks as streams do, it is no longer the gate's: `outer`
 * is -1. */
static bool sort (pxi_gate *gate, gate_visitor *visitor)
{
    uint8_t first;
    ssize_t n = recv (visitor->outer, &first, 1, MSG_PEEK | MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    if (n == 1 && (first == TLS_HANDSHAKE || first == PXI_PART_DROP)) {
        epoll_ctl (gate->epoll, EPOLL_CTL_DEL, visitor->outer, NULL);
        gate->stream_came (gate->context, visitor->outer);
        visitor->outer = -1;
    }
    return true;
}

static void serve (pxi_gate *gate, gate_visitor *visitor)
{
    if (visitor->outer >= 0 && pxi_list_holds (&visitor->in_silent) && !sort (gate, visitor)) {
        pxi_list_remove (&visitor->in_ready);
        return;
    }
    if (visitor->outer < 0) {
        part (visitor);
        return;
    }
    bool moved = true, stays = true;
    for (int i = 0; i < (visitor->settled ? ROUNDS : 1) && moved && stays; i++) {
        moved = pass (visitor);
        if (visitor->inner < 0 && visitor->in.end)
            stays = enter (gate, visitor);
        else if (is_over (&visitor->out))
            stays = enter_next (gate, visitor);
        stays = stays && !is_over (&visitor->in);
    }
    pxi_list_remove (&visitor->in_ready);
    if (!stays)
        part (visitor);
    else if (moved)
        mark_ready (gate, visitor);
}

/* ---- step ------------------------------------------------------------------------------------- */

static void accept_some (pxi_gate *gate)
{
    for (uint32_t i = 0; i < ACCEPTED_MAX; i++) {
        int fd = pxi_accept (gate->listener, &gate->spare);
        if (fd >= 0)
            welcome (gate, fd);
        else if (errno != EMFILE && errno != ENFILE)
            return;
        else
            gate->n_turned_away++;
    }
}

bool pxi_gate_step (pxi_gate *gate)
{
    struct epoll_event events[EVENTS_MAX];
    int n = epoll_wait (gate->epoll, events, EVENTS_MAX, 0);
    for (int i = 0; i < n; i++) {
        if (events[i].data.ptr)
            mark_ready (gate, events[i].data.ptr);
        else
            accept_some (gate);
    }
    pxi_list *last = pxi_list_last (&gate->ready);
    for (pxi_list *at = NULL; last && at != last;) {
        at = pxi_list_first (&gate->ready);
        serve (gate, PXI_LIST_ENTRY (at, gate_visitor, in_ready));
    }
    return n == EVENTS_MAX || !pxi_list_is_empty (&gate->ready);
}

bool pxi_gate_waits (const pxi_gate *gate)
{
    return gate->epoll >= 0 && !pxi_list_is_empty (&gate->silent);
}

void pxi_gate_expire (pxi_gate *gate, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (gate_visitor, visitor, in_silent, &gate->silent) {
        if (now_ns - visitor->since_ns < SILENT_NS)
            return;               /* the others are younger */
        if (sort (gate, visitor)) /* while this process stood still */
            serve (gate, visitor);
        else if (!enter (gate, visitor))
            part (visitor);
    }
}

/* ---- the port --------------------------------------------------------------------------------- */

bool pxi_gate_open (pxi_gate *gate, int listener)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    gate->spare = -1;
    gate->listener = listener;
    PXI_LISTS_INIT (&gate->visitors, &gate->silent, &gate->ready);
    gate->epoll = epoll_create1 (EPOLL_CLOEXEC);
    if (gate->epoll < 0) {
        pxi_descriptor_close (listener);
        return false;
    }
    pxi_accept_spare (&gate->spare);
    if (epoll_ctl (gate->epoll, EPOLL_CTL_ADD, gate->listener, &event) == 0)
        return true;
    int error = errno;
    pxi_gate_close (gate);
    errno = error;
    return false;
}

void pxi_gate_reset (pxi_gate *gate)
{
    for (pxi_list *at; gate->epoll >= 0 && (at = pxi_list_first (&gate->visitors));) {
        gate_visitor *visitor = PXI_LIST_ENTRY (at, gate_visitor, in_gate);
        while (visitor->inner >= 0 && pass (visitor))
            continue;
        part (visitor);
    }
}

void pxi_gate_close (pxi_gate *gate)
{
    if (gate->epoll < 0)
        return;
    pxi_gate_reset (gate);
    pxi_descriptor_close (gate->listener);
    pxi_descriptor_close (gate->spare);
    close (gate->epoll);
    gate->epoll = -1;
}
