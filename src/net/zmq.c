/* The transport over ZeroMQ.
 *
 * One ROUTER, behind the gate (gate.c), for all of ZeroMQ that comes in; one DEALER per peer that this one speaks to
 * first, so that a peer which restarts at the same address is never taken for its former self by a socket. Answers go
 * back along the connection that the question came by. A link is either the number that the ROUTER gives to a
 * connection (with INBOUND set), so that inbound links need no memory here, or the count of DEALERs opened so far:
 * neither is used twice.
 *
 * If zmq takes no message now (a link is not connected yet, a peer does not read), the transport keeps it in the link's
 * outbox, which is bounded. zmq itself holds only HWM messages per connection, because it loses them without a word
 * when the connection goes. A link whose connection goes is closed and reported.
 *
 * A peer may state an address that does not lead to it. So a link by which it has come or answered is used before one
 * to its address is opened; meanwhile the address is tried, and the agent hears if nobody is there. ZeroMQ is told to
 * connect only to addresses where somebody has just taken a connection (reach.c), and never connects again by itself.
 *
 * A peer is reached without ZeroMQ and its thread where that works (stream.c). To a peer of this host a link is tried
 * when one is to be opened; to a peer of another host one is made once its record has said that it takes streams.
 * Messages wait for that in a DEALER that is parked, and go by ZeroMQ if it fails. A message that came that way is
 * answered that way. The transport "zeromq" neither makes nor accepts streams, so its peers fall back in this way, too.
 *
 * Waking up. A socket's ZMQ_FD is edge-triggered in effect: any call on the socket may swallow the edge. So a socket is
 * `ready` from its edge on until a receive has said EAGAIN, which leaves the descriptor armed, and after each send its
 * events are looked at. All descriptors lie in one epoll set, with an eventfd that is readable while something is ready
 * or has to be reported, and a timer that runs while a message waits. A step costs what is ready, not what is open.
 *
 * Callbacks are made from pxi_transport_step () and pxi_transport_look () only, and may send. Thread: the agent's loop
 * makes all calls. */
#include "net/transport.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include <zmq.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "net/router.h"
#include "net/socket.h"
#include "net/state.h"

enum {
    LINKS_MAX_DEFAULT = PXI_VIEW_MAX + 64,
    LINK_DESCRIPTORS = 2,   /* a DEALER's signaler and its connection */
    SPARE_DESCRIPTORS = 64, /* this transport's own, and some for the program */
    ROUTER_HWM = 1024,      /* answers of one quantum to one master; there is no outbox behind it */
    EVENTS_MAX = 64,
    CONTEXT_DESCRIPTORS = 6, /* of libzmq, its two threads and a first socket */
};
/* since somebody was turned away: the process counts as short of files */
#define FULL_FOR_NS (60 * PXI_SECOND)
#define INBOUND (UINT64_C (1) << 63)

/* ---- send ------------------------------------------------------------------------------------ */

/* PX_ENOPEER = the connection is gone; the references are then still the caller's. */
static px_err answer (pxi_transport *transport, pxi_link to, pxi_bytes **frames, uint32_t n_frames)
{
    int events = 0;
    pxi_identity identity = {
        .bytes = {0, (uint8_t)(to >> 24), (uint8_t)(to >> 16), (uint8_t)(to >> 8), (uint8_t)to}};
    int err = EHOSTUNREACH;
    if (transport->router.socket)
        err = pxi_source_send (transport, &transport->router, &identity, frames, n_frames, &events);
    if (err == EHOSTUNREACH)
        return PX_ENOPEER;
    pxi_bytes_release_all (frames, n_frames);
    return err == 0 ? PX_OK : err == ENOMEM ? PX_ENOMEM : PX_EAGAIN;
}

static bool is_too_big (const pxi_transport *transport, pxi_bytes *const *frames, uint32_t n_frames)
{
    for (uint32_t i = 0; i < n_frames; i++)
        if (pxi_bytes_size (frames[i]) > transport->config.message_size_max)
            return true;
    return n_frames > PXI_FRAMES_MAX;
}

/* As answer (): PX_ENOPEER leaves the references with the caller. */
static px_err send_stream (pxi_transport *transport, pxi_link to, pxi_bytes **frames,
                           uint32_t n_frames)
{
    uint64_t size = pxi_bytes_size_all (frames, n_frames);
    px_err err = to ? pxi_stream_send (transport->stream, to, frames, n_frames, &transport->large)
                    : PX_ENOPEER;
    if (err == PX_OK) {
        transport->stats.messages_sent++;
        transport->stats.bytes_sent += size;
    }
    return err;
}

static bool is_stream (pxi_link link)
{
    return (link & PXI_LINK_STREAM) && !(link & INBOUND);
}

/* By a link that there is: the one that the peer came by, or to the address. */
static px_err send_stream_known (pxi_transport *transport, const pxi_address *address, pxi_link to,
                                 pxi_bytes **frames, uint32_t n_frames)
{
    px_err err = is_stream (to) ? send_stream (transport, to, frames, n_frames) : PX_ENOPEER;
    if (err == PX_ENOPEER && address)
        err =
            send_stream (transport, pxi_stream_find (transport->stream, address), frames, n_frames);
    return err;
}

/* The connection that the peer came by serves as long as there is no better: a peer may state an
 * address that does not lead to it. */
static bool by_answer (const pxi_dealer *link, pxi_link to)
{
    return (to & INBOUND) && !(link && link->connected);
}

/* The link by which the peer has answered leads to it for sure, the one to its address need not. NULL = none. */
static pxi_dealer *link_to (const pxi_transport *transport, const pxi_address *address, pxi_link to)
{
    pxi_dealer *answered = to & INBOUND ? NULL : pxi_map_pointer (&transport->by_id, to);
    bool serves = answered && answered->connected && !(answered->ends_ns && address);
    return serves || !address ? answered : pxi_dealer_find (transport, address);
}

/* The peer is reached by another link than one to its address. Others are told that address: try it now and then. */
static void try_stated (pxi_transport *transport, const pxi_address *address)
{
    if (address->has_streams && pxi_gone_may_tell (&transport->stated, address, pxi_clock_ns ()))
        pxi_dealer_reach (transport, address);
}

void pxi_transport_try (pxi_transport *transport, const pxi_address *address, pxi_link link)
{
    pxi_address called;
    if (is_stream (link) && !pxi_stream_is_near (transport->stream, link) &&
        !pxi_stream_address (transport->stream, link, &called))
        try_stated (transport, address);
}

px_err pxi_transport_send (pxi_transport *transport, const pxi_address *address, pxi_link to,
                           pxi_bytes **frames, uint32_t n_frames)
{
    PXI_ASSERT (n_frames >= 1);
    transport->large = (pxi_large){0};
    bool addressed = address && address->kind != 0;
    pxi_dealer *link = link_to (transport, addressed ? address : NULL, to);
    if (is_too_big (transport, frames, n_frames)) {
        pxi_bytes_release_all (frames, n_frames);
        return PX_ETOOBIG;
    }
    px_err err = send_stream_known (transport, addressed ? address : NULL, to, frames, n_frames);
    if (err == PX_ENOPEER && addressed && (!link || link->connected))
        err =
            send_stream (transport, pxi_stream_call (transport->stream, address), frames, n_frames);
    bool elsewhere = link && addressed && !pxi_address_same (&link->address, address);
    if (err == PX_ENOPEER && addressed && (elsewhere || by_answer (link, to)))
        try_stated (transport, address);
    if (err == PX_ENOPEER && by_answer (link, to))
        err = answer (transport, to, frames, n_frames);
    if (err == PX_ENOPEER && !link && addressed)
        err =
            send_stream (transport, pxi_stream_open (transport->stream, address), frames, n_frames);
    if (err != PX_ENOPEER)
        return err;
    if (!link && addressed)
        link = pxi_dealer_open (transport, address,
                                address->has_streams &&
                                    pxi_stream_is_calling (transport->stream, address));
    if (link)
        return pxi_dealer_send (transport, link, frames, n_frames);
    pxi_bytes_release_all (frames, n_frames);
    return PX_EAGAIN;
}

bool pxi_transport_link_address (const pxi_transport *transport, pxi_link to, pxi_address *address)
{
    if (pxi_stream_address (transport->stream, to, address))
        return true;
    const pxi_dealer *link = to & INBOUND ? NULL : pxi_map_pointer (&transport->by_id, to);
    if (link)
        *address = link->address;
    return link != NULL;
}

bool pxi_transport_link_host (const pxi_transport *transport, pxi_link link, pxi_address *host)
{
    return pxi_socket_host (is_stream (link) ? pxi_stream_socket (transport->stream, link)
                                             : pxi_moves_socket (transport, link),
                            host);
}

bool pxi_transport_is_near (const pxi_transport *transport, pxi_link link)
{
    return is_stream (link) && pxi_stream_is_near (transport->stream, link);
}

static void take_trials (pxi_transport *transport, uint64_t now_ns)
{
    pxi_address address;
    int error;
    while (pxi_reach_next (&transport->reach, now_ns, &address, &error)) {
        const bool was_wanted = pxi_dealer_find (transport, &address) != NULL;
        if (error && was_wanted) /* its peer may be back soon, by a link of its own */
            pxi_gone_forget (&transport->stated, &address);
        if (!error && !was_wanted && transport->config.events.reached)
            transport->config.events.reached (transport->config.context, &address);
        pxi_dealer_reached (transport, &address, error);
        if (error && transport->config.events.unreached)
            transport->config.events.unreached (transport->config.context, &address,
                                                error == ECONNREFUSED);
        pxi_dealer_reach_queued (transport);
    }
}

static void expire_all (pxi_transport *transport, uint64_t now_ns)
{
    take_trials (transport, now_ns);
    pxi_dealer_expire (transport, now_ns);
    pxi_rekey_expire (transport, now_ns);
    if (pxi_stream_waits (transport->stream))
        pxi_stream_expire (transport->stream, now_ns);
}

static void tick (pxi_transport *transport)
{
    uint64_t count;
    if (read (transport->timer, &count, sizeof count) == sizeof count)
        expire_all (transport, pxi_clock_ns ());
    if (pxi_list_is_empty (&transport->waiting) && !pxi_stream_waits (transport->stream) &&
        !transport->reach.n && !pxi_rekey_waits (transport))
        pxi_wake_tick (transport, false);
}

/* ---- step: receive --------------------------------------------------------------------------- */

/* Nothing more to read. Sends keep `writable` up to date, so a link that is found not writable here without a send has
 * lost its connection. So has one whose queue was full, if it is woken and nothing moves: room in the queue or a
 * message are all else that its socket tells. */
static void settle (pxi_transport *transport, pxi_source *source)
{
    pxi_list_remove (&source->in_ready);
    if (source == &transport->router)
        return;
    pxi_dealer *link = PXI_LIST_ENTRY (source, pxi_dealer, source);
    int events = pxi_wake_events (source->socket);
    bool had_reason = !link->connected || (!link->writable && link->moved);
    link->writable = (events & ZMQ_POLLOUT) != 0;
    link->connected = link->connected || link->writable;
    if (events & ZMQ_POLLIN) {
        pxi_wake_ready (transport, source);
    } else if (!had_reason && !link->writable) {
        pxi_dealer_lost (transport, link);
    } else if (link->writable && link->outbox.n_messages > 0) {
        pxi_wake_ready (transport, source); /* became writable since the flush */
    }
}

static void deliver (void *context, pxi_link from, pxi_bytes **frames, uint32_t n_frames)
{
    pxi_transport *transport = context;
    PXI_DELAY ("transport.deliver");
    transport->stats.messages_received++;
    transport->stats.bytes_received += pxi_bytes_size_all (frames, n_frames);
    transport->config.events.received (transport->config.context, from, frames, n_frames);
}

static pxi_link inbound_link (const pxi_identity *identity)
{
    const uint8_t *at = identity->bytes;
    return INBOUND | (uint64_t)at[1] << 24 | (uint64_t)at[2] << 16 | (uint64_t)at[3] << 8 | at[4];
}

/* One message of one source, which then goes behind the others: no sender keeps the rest waiting.
 * Nothing of the source is touched after the callback, which may close it. */
static void serve (pxi_transport *transport, pxi_source *source)
{
    pxi_bytes *frames[PXI_FRAMES_MAX];
    uint32_t n_frames = 0;
    pxi_identity identity;
    int fd = -1;
    bool inbound = source == &transport->router;
    if (!inbound && pxi_dealer_was_refused (transport, PXI_LIST_ENTRY (source, pxi_dealer, source)))
        return;
    if (!inbound)
        pxi_dealer_flush (transport, PXI_LIST_ENTRY (source, pxi_dealer, source));
    int err =
        pxi_frames_receive (source->socket, inbound ? &identity : NULL, &fd, frames, &n_frames);
    if (err == EAGAIN) {
        settle (transport, source);
        return;
    }
    pxi_list_remove (&source->in_ready);
    pxi_list_add_last (&transport->ready, &source->in_ready);
    if (!inbound) {
        PXI_LIST_ENTRY (source, pxi_dealer, source)->moved = true;
        PXI_LIST_ENTRY (source, pxi_dealer, source)->n_rests = 0;
    }
    if (err == 0) {
        const pxi_link link = inbound ? inbound_link (&identity) : source->id;
        if (inbound && transport->door.n_unknown > 0)
            pxi_door_heard (&transport->door, fd);
        pxi_moves_heard (transport, link, fd);
        deliver (transport, link, frames, n_frames);
        return;
    }
    if (err == EPROTO)
        pxi_notices_nonsense (transport);
    else
        transport->stats.refused++;
}

/* ---- step: links over streams ------------------------------------------------------------------ */

static void stream_arriving (void *context, pxi_link link)
{
    pxi_transport *transport = context;
    if (transport->config.events.arriving)
        transport->config.events.arriving (transport->config.context, link);
}

static void stream_gone (void *context, const pxi_address *address, pxi_link link,
                         pxi_stream_end end)
{
    pxi_transport *transport = context;
    if (end == PXI_STREAM_NONSENSE)
        pxi_notices_nonsense (transport);
    else if (end == PXI_STREAM_STRANGER)
        pxi_notices_refused (
            transport, PXI_REFUSED_STRANGER,
            "a client connected, but did not authenticate: it is not a peer, or lacks the key; if "
            "it is one of your peers, give it this cluster's key file");
    pxi_wake_report (transport, address, link);
}

/* Send what has waited for the stream by that, or else by ZeroMQ. */
static void stream_called (void *context, const pxi_address *address, pxi_link made)
{
    pxi_transport *transport = context;
    pxi_dealer *link = pxi_dealer_find (transport, address);
    if (!link || link->connected || (!made && !link->is_parked))
        return;
    link->is_parked = false;
    if (!made) {
        pxi_dealer_reach (transport, address);
        return;
    }
    for (pxi_held *held; (held = pxi_outbox_first (&link->outbox));
         pxi_outbox_pop (&link->outbox)) {
        for (uint32_t i = 0; i < held->n_frames; i++)
            pxi_bytes_acquire (held->frames[i]);
        if (send_stream (transport, made, held->frames, held->n_frames) == PX_ENOPEER)
            pxi_bytes_release_all (held->frames, held->n_frames);
    }
    pxi_dealer_close (transport, link);
}

static void stream_full (void *context)
{
    pxi_transport *transport = context;
    pxi_door_refuse (&transport->door, PXI_REFUSED_FULL, "a process of this host");
}

static void stream_came (void *context, int fd)
{
    pxi_transport *transport = context;
    pxi_stream_welcome (transport->stream, fd);
    transport->stream_ready = true;
}

static px_err system_error (char *why, const char *what)
{
    if (why)
        snprintf (why, PX_WHY_SIZE, "%s: %s", what, zmq_strerror (errno));
    return PX_ESYSTEM;
}

bool pxi_transport_is_zeromq (const char *name)
{
    return name && !strcmp (name, "zeromq");
}

bool pxi_transport_exists (const char *name)
{
    return !name || !strcmp (name, "streams") || pxi_transport_is_zeromq (name);
}

static px_err open_stream (pxi_transport *transport, const char *name, char *why)
{
    const pxi_stream_config config = {.endpoint = transport->endpoint,
                                      .keys = transport->keys.n ? &transport->keys : NULL,
                                      .message_size_max = transport->config.message_size_max,
                                      .links_max = transport->config.links_max,
                                      .near = !transport->config.tcp_only,
                                      .is_off = pxi_transport_is_zeromq (name),
                                      .received = deliver,
                                      .arriving = stream_arriving,
                                      .called = stream_called,
                                      .outdated = pxi_rekey_look,
                                      .gone = stream_gone,
                                      .full = stream_full,
                                      .dropped = pxi_wake_report,
                                      .context = transport};
    px_err err = pxi_stream_new (&config, &transport->stream);
    if (err == PX_OK)
        pxi_stream_set_excess (transport->stream, transport->excess_ns);
    if (err == PX_OK &&
        !pxi_wake_watch (transport, pxi_stream_fd (transport->stream), PXI_ID_STREAM))
        err = PX_ESYSTEM;
    return err == PX_ESYSTEM ? system_error (why, "descriptors") : err;
}

/* ---- step ------------------------------------------------------------------------------------ */

/* The door hears of a visitor before the gate passes on what may have that one refused. */
static void step_gate (pxi_transport *transport)
{
    pxi_door_step (&transport->door);
    transport->gate_ready = pxi_gate_step (&transport->gate);
    for (; transport->gate.n_turned_away; transport->gate.n_turned_away--)
        pxi_door_refuse (&transport->door, PXI_REFUSED_FULL, "somebody");
    if (pxi_gate_waits (&transport->gate))
        pxi_wake_tick (transport, true);
}

/* True: more than messages of streams, which say themselves what they leave: look again. */
static bool gather (pxi_transport *transport)
{
    struct epoll_event events[EVENTS_MAX];
    PXI_DELAY ("transport.poll");
    int n = epoll_wait (transport->epoll, events, EVENTS_MAX, 0);
    bool others = false;
    for (int i = 0; i < n; i++) {
        uint64_t id = events[i].data.u64;
        pxi_dealer *link = id >= PXI_ID_FIRST_LINK ? pxi_map_pointer (&transport->by_id, id) : NULL;
        others |= id != PXI_ID_STREAM && id != PXI_ID_KICK;
        if (link) {
            link->moved = false;
            pxi_wake_ready (transport, &link->source);
        } else if (id == PXI_ID_ROUTER)
            pxi_wake_ready (transport, &transport->router);
        else if (id == PXI_ID_TIMER)
            tick (transport);
        else if (id == PXI_ID_DOOR)
            pxi_door_step (&transport->door);
        else if (id == PXI_ID_GATE)
            transport->gate_ready = true;
        else if (id == PXI_ID_STREAM)
            transport->stream_ready = true;
    }
    if (transport->reach.n)
        take_trials (transport, pxi_clock_ns ());
    return others;
}

static void tell_reports (pxi_transport *transport)
{
    pxi_report_lost reports[PXI_REPORTS_MAX];
    uint32_t n = transport->n_reports;
    memcpy (reports, transport->reports, n * sizeof *reports);
    transport->n_reports = 0;
    for (uint32_t i = 0; i < n && transport->config.events.on_unreachable; i++)
        transport->config.events.on_unreachable (transport->config.context, &reports[i].address,
                                                 reports[i].link);
}

bool pxi_transport_step (pxi_transport *transport, uint32_t budget)
{
    uint32_t messages = budget;
    bool others = gather (transport);
    for (pxi_list *first; budget > 0 && (first = pxi_list_first (&transport->ready)); budget--)
        serve (transport, PXI_LIST_ENTRY (first, pxi_source, in_ready));
    if (transport->gate_ready)
        step_gate (transport);
    if (transport->stream_ready)
        transport->stream_ready = pxi_stream_step (transport->stream, messages);
    pxi_transport_flush (transport);
    tell_reports (transport);
    bool more = !pxi_list_is_empty (&transport->ready) || transport->n_reports > 0 ||
                transport->stream_ready || transport->gate_ready;
    pxi_wake_kick (transport, more);
    return more || others;
}

void pxi_transport_hold (pxi_transport *transport, bool held)
{
    transport->held = held;
}

void pxi_transport_flush (pxi_transport *transport)
{
    if (transport->held)
        return;
    pxi_stream_flush (transport->stream);
    if (pxi_stream_waits (transport->stream))
        pxi_wake_tick (transport, true);
}

bool pxi_transport_is_heavy (const pxi_transport *transport)
{
    return pxi_stream_is_heavy (transport->stream);
}

/* ---- making and ending ----------------------------------------------------------------------- */

/* Half of the descriptors at most: the other half is for those who connect, and the program. */
static uint32_t links_max (uint32_t wanted)
{
    struct rlimit limit;
    uint64_t most = wanted ? wanted : LINKS_MAX_DEFAULT;
    if (getrlimit (RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY) {
        uint64_t free = limit.rlim_cur > SPARE_DESCRIPTORS ? limit.rlim_cur - SPARE_DESCRIPTORS : 0;
        if (most > free / 2 / LINK_DESCRIPTORS)
            most = free / 2 / LINK_DESCRIPTORS;
    }
    return most > 0 ? (uint32_t)most : 1;
}

static px_err make_descriptors (pxi_transport *transport, char *why)
{
    transport->epoll = epoll_create1 (EPOLL_CLOEXEC);
    transport->kick = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    transport->timer = timerfd_create (CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (transport->epoll < 0 || transport->kick < 0 || transport->timer < 0 ||
        !pxi_reach_init (&transport->reach) ||
        !pxi_wake_watch (transport, transport->reach.epoll, PXI_ID_REACH) ||
        !pxi_wake_watch (transport, transport->kick, PXI_ID_KICK) ||
        !pxi_wake_watch (transport, transport->timer, PXI_ID_TIMER))
        return system_error (why, "descriptors");
    return PX_OK;
}

/* libzmq aborts the process if one of its threads gets no descriptor. */
static px_err make_context (pxi_transport *transport, char *why)
{
    errno = EMFILE;
    if (pxi_descriptors_free (CONTEXT_DESCRIPTORS) == CONTEXT_DESCRIPTORS)
        transport->context = zmq_ctx_new ();
    if (!transport->context)
        return system_error (why, "ZeroMQ");
    zmq_ctx_set (transport->context, ZMQ_BLOCKY, 0);
    /* Twice: closed sockets count until their drain is over. And once more: monitors are sockets. */
    zmq_ctx_set (transport->context, ZMQ_MAX_SOCKETS, (int)(4 * transport->config.links_max + 16));
    return PX_OK;
}

static bool make_door (pxi_transport *transport)
{
    pxi_door *door = &transport->door;
    door->refused = pxi_notices_refused;
    door->context = transport;
    door->keys = &transport->keys;
    if (!pxi_door_open (door, transport->context, transport->router.socket) ||
        !pxi_wake_watch (transport, pxi_wake_fd (door->monitor), PXI_ID_DOOR) ||
        (door->judge && !pxi_wake_watch (transport, pxi_wake_fd (door->judge), PXI_ID_DOOR)))
        return false;
    pxi_door_step (door); /* only who has found nothing to read is woken */
    return true;
}

static px_err make_router (pxi_transport *transport, const char *listen, char *why)
{
    int listener;
    pxi_address address;
    transport->router.socket = pxi_router_new (transport->context);
    if (!transport->router.socket)
        return system_error (why, "ZeroMQ");
    pxi_source_prepare (transport, transport->router.socket, ROUTER_HWM);
    pxi_source_set (transport->router.socket, ZMQ_ROUTER_MANDATORY, 1);
    if (!make_door (transport) ||
        !pxi_wake_watch (transport, pxi_wake_fd (transport->router.socket), PXI_ID_ROUTER))
        return system_error (why, "ZeroMQ");
    px_err err = pxi_listen_bind (listen, &listener, &address, why);
    if (err != PX_OK)
        return err;
    pxi_address_print (&address, transport->endpoint);
    transport->gate.stream_came = stream_came;
    transport->gate.context = transport;
    if (!pxi_gate_open (&transport->gate, listener) ||
        !pxi_wake_watch (transport, transport->gate.epoll, PXI_ID_GATE))
        return system_error (why, "descriptors");
    if (!pxi_address_is_loopback (&address) && !transport->keys.n)
        pxi_notices_open (transport);
    char text[PX_WHY_SIZE];
    if (pxi_listen_is_apart (listen, transport->endpoint, text))
        pxi_notices_say (transport, PX_LOG_WARNING, text);
    return pxi_rekey_serve (transport, &transport->keys, why);
}

px_err pxi_transport_new (const pxi_transport_config *config, pxi_transport **transport_p,
                          char *why)
{
    pxi_transport *transport = calloc (1, sizeof *transport);
    if (!transport)
        return PX_ENOMEM;
    transport->config = *config;
    transport->config.listen = transport->config.key = transport->config.name =
        NULL; /* the caller's */
    transport->config.links_max = links_max (config->links_max);
    transport->epoll = transport->kick = transport->timer = transport->reach.epoll =
        transport->gate.epoll = -1;
    transport->router.id = PXI_ID_ROUTER;
    transport->excess_ns = config->excess_ns;
    transport->next_id = PXI_ID_FIRST_LINK;
    uint64_t seed = pxi_system_seed ();
    pxi_map_init (&transport->by_id, transport->config.links_max, seed);
    pxi_map_init (&transport->by_address, transport->config.links_max, seed);
    PXI_LISTS_INIT (&transport->ready, &transport->recent, &transport->waiting, &transport->untried,
                    &transport->router.in_ready);
    px_err err =
        config->key ? pxi_rekey_read (transport, config->key, &transport->keys, why) : PX_OK;
    if (err == PX_OK)
        err = make_descriptors (transport, why);
    if (err == PX_OK)
        err = make_context (transport, why);
    if (err == PX_OK && config->listen && config->listen[0])
        err = make_router (transport, config->listen, why);
    if (err == PX_OK)
        err = open_stream (transport, config->name, why);
    if (err == PX_OK)
        *transport_p = transport;
    else
        pxi_transport_free (&transport);
    return err;
}

void pxi_transport_free (pxi_transport **transport_p)
{
    pxi_transport *transport = *transport_p;
    *transport_p = NULL;
    if (!transport)
        return;
    pxi_stream_free (&transport->stream);
    for (pxi_list *first; (first = pxi_list_first (&transport->recent));)
        pxi_dealer_close (transport, PXI_LIST_ENTRY (first, pxi_dealer, in_recent));
    if (transport->router.socket)
        zmq_socket_monitor (transport->router.socket, NULL, 0);
    zmq_close (transport->router.socket);
    pxi_door_close (&transport->door);
    pxi_reach_fini (&transport->reach);
    while (transport->context && zmq_ctx_term (transport->context) != 0 && errno == EINTR)
        continue;
    pxi_gate_close (&transport->gate);
    pxi_descriptor_close (transport->epoll);
    pxi_descriptor_close (transport->kick);
    pxi_descriptor_close (transport->timer);
    pxi_map_fini (&transport->by_id);
    pxi_map_fini (&transport->by_address);
    pxi_keys_wipe (&transport->keys);
    free (transport);
}

const char *pxi_transport_endpoint (const pxi_transport *transport)
{
    return transport->endpoint;
}

bool pxi_transport_takes_streams (const pxi_transport *transport)
{
    return transport->endpoint[0] && pxi_stream_reaches_far (transport->stream);
}

void pxi_transport_set_excess (pxi_transport *transport, uint64_t excess_ns)
{
    transport->excess_ns = excess_ns;
    pxi_stream_set_excess (transport->stream, excess_ns);
}

void pxi_transport_rest (pxi_transport *transport)
{
    pxi_stream_rest (transport->stream);
    pxi_dealer_rest (transport);
}

void pxi_transport_reset (pxi_transport *transport)
{
    pxi_stream_reset (transport->stream);
    pxi_gate_reset (&transport->gate);
    for (pxi_list *first; (first = pxi_list_first (&transport->recent));)
        pxi_dealer_close (transport, PXI_LIST_ENTRY (first, pxi_dealer, in_recent));
}

pxi_large pxi_transport_large (const pxi_transport *transport)
{
    return transport->large;
}

void pxi_transport_drop (pxi_transport *transport, pxi_large large)
{
    pxi_stream_drop (transport->stream, large);
}

uint64_t pxi_transport_sending_since_ns (const pxi_transport *transport, pxi_link link)
{
    return pxi_stream_sending_since_ns (transport->stream, link);
}

pxi_arrival pxi_transport_arrival (const pxi_transport *transport, pxi_link link)
{
    return pxi_stream_arrival (transport->stream, link);
}

uint32_t pxi_transport_waiting (const pxi_transport *transport, pxi_link to)
{
    const pxi_dealer *link = to & INBOUND ? NULL : pxi_map_pointer (&transport->by_id, to);
    return is_stream (to) ? pxi_stream_waiting (transport->stream, to)
           : link         ? link->outbox.n_messages
                          : 0;
}

int pxi_transport_fd (const pxi_transport *transport)
{
    return transport->epoll;
}

void pxi_transport_count (pxi_transport *transport, pxi_transport_stats *stats)
{
    *stats = transport->stats;
    stats->files_short = transport->full_ns && pxi_clock_ns () - transport->full_ns < FULL_FOR_NS;
    pxi_stream_count (transport->stream, stats);
    if (stats->bytes_received <
        transport->counted_bytes) { /* a large message was dropped halfway */
        transport->stats.bytes_received += transport->counted_bytes - stats->bytes_received;
        stats->bytes_received = transport->counted_bytes;
    }
    transport->counted_bytes = stats->bytes_received;
}
