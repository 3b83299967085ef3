/* Links over ZeroMQ to peers that this one speaks to first: one DEALER each.
 *
 * libzmq neither connects again nor says that a connection has ended during its handshake. Only a monitor does, which
 * costs two more sockets. So a link's first socket has none, and is given up after a second. Later ones have a monitor,
 * and wait for a slow peer. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>

#include <zmq.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/number.h"
#include "net/address.h"
#include "net/state.h"

enum {
    DEALER_HWM = 64, /* lost without a word with the connection: no more than keeps it busy */
    /* The kernel finds half-open connections, the core dead peers. A heartbeat of libzmq would wait behind a large
     * message, and end the connection. */
    KEEPALIVE_S = 5,
    UNANSWERED_MS = 10000,
    HANDSHAKE_IVL_MS = 3000, /* strangers who connect and say nothing are gone after this */
    DRAIN_MS = 200,          /* that closing waits for what was sent last */
    PAUSE_DOUBLINGS = 2,     /* of the pause after a rejection */
};
#define PARKED_NS (1 * PXI_SECOND)   /* for a stream to be made */
#define PATIENCE_NS (1 * PXI_SECOND) /* with a first connection, and the pause after a rejection */
/* A handshake that ends sooner was rejected. A later end may be the listener's time-out. */
#define PROMPT_NS (2500 * PXI_MS)

void pxi_dealer_report (pxi_transport *transport, const pxi_dealer *link)
{
    pxi_wake_report (transport, &link->address, link->source.id);
}

/* ---- links ----------------------------------------------------------------------------------- */

void pxi_source_set (void *socket, int option, int value)
{
    PXI_ASSERT (zmq_setsockopt (socket, option, &value, sizeof value) == 0);
}

void pxi_source_prepare (const pxi_transport *transport, void *socket, int hwm)
{
    static const char domain[] = "peerexec";
    /* With a domain, and nobody who answers for it, libzmq refuses only those who speak ZMTP 1 and 2. No peer does, and
     * bytes that look like it, in a connection whose socket is being closed, end the process: an assertion in
     * zmtp_engine.cpp (4.3.4). */
    PXI_ASSERT (zmq_setsockopt (socket, ZMQ_ZAP_DOMAIN, domain, sizeof domain - 1) == 0);
    int64_t size_max = (int64_t)transport->config.message_size_max;
    if (transport->keys.n)
        size_max += PXI_KEY_FRAME_OVERHEAD;
    PXI_ASSERT (zmq_setsockopt (socket, ZMQ_MAXMSGSIZE, &size_max, sizeof size_max) == 0);
    pxi_source_set (socket, ZMQ_SNDHWM, hwm);
    pxi_source_set (socket, ZMQ_RCVHWM, hwm);
    pxi_source_set (socket, ZMQ_LINGER, DRAIN_MS);
    pxi_source_set (socket, ZMQ_TCP_KEEPALIVE, 1);
    pxi_source_set (socket, ZMQ_TCP_KEEPALIVE_IDLE, KEEPALIVE_S);
    pxi_source_set (socket, ZMQ_TCP_KEEPALIVE_INTVL, KEEPALIVE_S);
    pxi_source_set (socket, ZMQ_TCP_MAXRT, UNANSWERED_MS);
    pxi_source_set (socket, ZMQ_HANDSHAKE_IVL,
                    HANDSHAKE_IVL_MS + (int)(transport->excess_ns / PXI_MS));
    pxi_source_set (socket, ZMQ_RECONNECT_IVL, -1);
}

/* The monitor's last word must not wake the link: that would look as if the connection had gone. */
static void stop_monitor (const pxi_transport *transport, pxi_dealer *link, void *socket)
{
    if (!link->monitor)
        return;
    epoll_ctl (transport->epoll, EPOLL_CTL_DEL, pxi_wake_fd (link->monitor), NULL);
    zmq_socket_monitor (socket, NULL, 0);
    zmq_close (link->monitor);
    link->monitor = NULL;
}

static void link_disconnect (pxi_transport *transport, pxi_dealer *link)
{
    if (!link->source.socket)
        return;
    stop_monitor (transport, link, link->source.socket);
    epoll_ctl (transport->epoll, EPOLL_CTL_DEL, pxi_wake_fd (link->source.socket), NULL);
    zmq_close (link->source.socket);
    link->source.socket = NULL;
    transport->stats.links--;
}

void pxi_dealer_hide (pxi_transport *transport, const pxi_dealer *link)
{
    if (pxi_map_pointer (&transport->by_address, link->hash) == link)
        pxi_map_remove (&transport->by_address, link->hash, NULL);
}

void pxi_dealer_close (pxi_transport *transport, pxi_dealer *link)
{
    pxi_dealer_hide (transport, link);
    transport->n_ending -= link->ends_ns != 0;
    pxi_map_remove (&transport->by_id, link->source.id, NULL);
    pxi_list_remove (&link->in_recent);
    pxi_list_remove (&link->in_waiting);
    pxi_list_remove (&link->in_untried);
    pxi_list_remove (&link->source.in_ready);
    pxi_outbox_fini (&link->outbox);
    link_disconnect (transport, link);
    free (link);
}

static void link_evict (pxi_transport *transport, pxi_dealer *link)
{
    if (link->outbox.n_messages > 0)
        pxi_dealer_report (transport, link);
    pxi_dealer_close (transport, link);
}

static void set_key (const pxi_transport *transport, pxi_dealer *link, void *socket)
{
    if (!transport->keys.n)
        return;
    link->trial %= transport->keys.n;
    const pxi_cluster_key *key = &transport->keys.all[link->trial];
    pxi_key_connect (key, socket);
    link->key = key->id;
}

static bool watch_refusal (pxi_transport *transport, pxi_dealer *link, void *socket)
{
    char endpoint[64];
    if (!link->n_sockets && transport->keys.n <= 1)
        return true;
    snprintf (endpoint, sizeof endpoint, "inproc://dealer-%llu-%u",
              (unsigned long long)link->source.id, link->n_sockets);
    if (zmq_socket_monitor (socket, endpoint, ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CLOSED) != 0)
        return false;
    link->monitor = zmq_socket (transport->context, ZMQ_PAIR);
    return link->monitor && zmq_connect (link->monitor, endpoint) == 0 &&
           pxi_wake_watch (transport, pxi_wake_fd (link->monitor), link->source.id) &&
           /* only who has found nothing to read is woken */
           !(pxi_wake_events (link->monitor) & ZMQ_POLLIN);
}

static bool link_connect (pxi_transport *transport, pxi_dealer *link)
{
    const uint64_t no_thread = UINT64_C (1) << 63; /* for has_lost_connection () */
    char endpoint[64];
    void *socket = zmq_socket (transport->context, ZMQ_DEALER);
    if (!socket && (errno == EMFILE || errno == ENFILE))
        pxi_notices_full (transport, &link->address);
    if (!socket)
        return false;
    pxi_source_prepare (transport, socket, DEALER_HWM);
    pxi_source_set (socket, ZMQ_IMMEDIATE, 1); /* nothing is queued for a peer that is not there */
    pxi_source_set (socket, ZMQ_HANDSHAKE_IVL, 0); /* see give_up_late () */
    pxi_source_set (socket, ZMQ_IPV6, link->address.kind == 6);
    set_key (transport, link, socket);
    pxi_address_print (&link->address, endpoint);
    if (!pxi_wake_watch (transport, pxi_wake_fd (socket), link->source.id) ||
        !watch_refusal (transport, link, socket) || zmq_connect (socket, endpoint) != 0) {
        stop_monitor (transport, link, socket);
        zmq_close (socket);
        return false;
    }
    PXI_ASSERT (zmq_setsockopt (socket, ZMQ_AFFINITY, &no_thread, sizeof no_thread) == 0);
    link->source.socket = socket;
    link->was_reached = true;
    link->n_sockets++;
    link->began_ns = pxi_clock_ns ();
    link->due_ns = link->began_ns + (link->monitor ? PXI_SLOW_ANSWER_NS : PATIENCE_NS);
    transport->stats.links++;
    return true;
}

/* Links queue for their trials. Otherwise the same dead addresses would take all the room at every tick. */
bool pxi_dealer_reach (pxi_transport *transport, const pxi_address *address)
{
    if (transport->reach.n == PXI_REACH_MAX) {
        pxi_dealer *link = pxi_dealer_find (transport, address);
        if (link && !pxi_list_holds (&link->in_untried))
            pxi_list_add_last (&transport->untried, &link->in_untried);
        return true;
    }
    bool tried = pxi_reach_try (&transport->reach, address);
    if (!tried && (errno == EMFILE || errno == ENFILE))
        pxi_notices_full (transport, address);
    if (transport->reach.n_failed)
        pxi_wake_kick (transport, true);
    pxi_wake_tick (transport, true);
    return tried;
}

void pxi_dealer_reach_queued (pxi_transport *transport)
{
    for (pxi_list *first;
         transport->reach.n < PXI_REACH_MAX && (first = pxi_list_first (&transport->untried));) {
        const pxi_dealer *link = PXI_LIST_ENTRY (first, pxi_dealer, in_untried);
        pxi_list_remove (first);
        if (!link->source.socket)
            pxi_dealer_reach (transport, &link->address);
    }
}

static void make_room (pxi_transport *transport, uint64_t key)
{
    pxi_dealer *same = pxi_map_pointer (&transport->by_address, key);
    if (same)
        link_evict (transport, same);
    pxi_list *longest_unused = pxi_list_first (&transport->recent);
    if (longest_unused && pxi_map_size (&transport->by_id) >= transport->config.links_max)
        link_evict (transport, PXI_LIST_ENTRY (longest_unused, pxi_dealer, in_recent));
}

pxi_dealer *pxi_dealer_open (pxi_transport *transport, const pxi_address *address, bool is_parked)
{
    uint64_t key = pxi_address_key (address);
    make_room (transport, key);
    pxi_dealer *link = calloc (1, sizeof *link);
    if (!link)
        return NULL;
    link->source.id = transport->next_id++;
    link->address = *address;
    link->hash = key;
    link->diagnosis = PXI_DIAGNOSIS_NO_REPLY;
    link->is_parked = is_parked;
    link->due_ns = is_parked ? pxi_clock_ns () + PARKED_NS : 0;
    PXI_LISTS_INIT (&link->source.in_ready, &link->in_recent, &link->in_waiting, &link->in_untried);
    pxi_outbox_init (&link->outbox);
    if (!pxi_map_put_pointer (&transport->by_id, link->source.id, link) ||
        !pxi_map_put_pointer (&transport->by_address, key, link) ||
        !(is_parked || pxi_dealer_reach (transport, address))) {
        pxi_dealer_close (transport, link);
        return NULL;
    }
    pxi_list_add_last (&transport->recent, &link->in_recent);
    return link;
}

pxi_dealer *pxi_dealer_find (const pxi_transport *transport, const pxi_address *address)
{
    pxi_dealer *link = pxi_map_pointer (&transport->by_address, pxi_address_key (address));
    return link && pxi_address_same (&link->address, address) ? link : NULL;
}

/* The send, and the look at the events, may swallow the edge of something that came in, or of the
 * room that a full queue has got meanwhile: then it is for the next step to go on. */
int pxi_source_send (pxi_transport *transport, pxi_source *source, const pxi_identity *identity,
                     pxi_bytes *const *frames, uint32_t n_frames, int *events)
{
    int err = pxi_frames_send (source->socket, identity, frames, n_frames);
    *events = pxi_wake_events (source->socket);
    if ((*events & ZMQ_POLLIN) || (err == EAGAIN && (*events & ZMQ_POLLOUT))) {
        pxi_wake_ready (transport, source);
        pxi_wake_kick (transport, true);
    }
    if (err == 0) {
        transport->stats.messages_sent++;
        transport->stats.bytes_sent += pxi_bytes_size_all (frames, n_frames);
    }
    return err;
}

static int link_send_now (pxi_transport *transport, pxi_dealer *link, pxi_bytes *const *frames,
                          uint32_t n_frames)
{
    int events = 0;
    int err = pxi_source_send (transport, &link->source, NULL, frames, n_frames, &events);
    link->writable = (events & ZMQ_POLLOUT) != 0;
    link->connected = link->connected || err == 0;
    link->moved = link->moved || err == 0;
    return err;
}

px_err pxi_dealer_send (pxi_transport *transport, pxi_dealer *link, pxi_bytes **frames,
                        uint32_t n_frames)
{
    pxi_list_remove (&link->in_recent);
    pxi_list_add_last (&transport->recent, &link->in_recent);
    link->n_rests = 0;
    bool waits = !link->writable || link->outbox.n_messages > 0;
    int err = waits ? EAGAIN : link_send_now (transport, link, frames, n_frames);
    if (err == EAGAIN && pxi_outbox_add (&link->outbox, frames, n_frames, pxi_clock_ns ())) {
        if (!pxi_list_holds (&link->in_waiting))
            pxi_list_add_last (&transport->waiting, &link->in_waiting);
        pxi_wake_tick (transport, true);
        return PX_OK;
    }
    pxi_bytes_release_all (frames, n_frames);
    return err == 0 ? PX_OK : err == ENOMEM ? PX_ENOMEM : PX_EAGAIN;
}

/* ---- step: outboxes -------------------------------------------------------------------------- */

void pxi_dealer_flush (pxi_transport *transport, pxi_dealer *link)
{
    for (pxi_held *held; (held = pxi_outbox_first (&link->outbox));) {
        int err = link_send_now (transport, link, held->frames, held->n_frames);
        if (err == EAGAIN)
            return;
        pxi_outbox_pop (&link->outbox);
    }
    pxi_list_remove (&link->in_waiting);
}

void pxi_dealer_lost (pxi_transport *transport, pxi_dealer *link)
{
    const pxi_address address = link->address;
    pxi_dealer_report (transport, link);
    pxi_dealer_close (transport, link);
    /* if the peer's process has ended, its host says so */
    pxi_dealer_reach (transport, &address);
}

/* A connection that has gone looks like a full queue if a send has swallowed the edge that told of it. libzmq ignores a
 * second connect while the first connection is there; afterwards it finds no thread for another. */
static bool has_lost_connection (pxi_transport *transport, pxi_dealer *link)
{
    char endpoint[64];
    if (!link->connected || link->writable)
        return false;
    pxi_address_print (&link->address, endpoint);
    pxi_wake_ready (transport, &link->source); /* this may swallow an edge, too */
    return zmq_connect (link->source.socket, endpoint) != 0 && zmq_errno () == EMTHREAD;
}

static bool is_shaking_hands (const pxi_dealer *link)
{
    return link->monitor && !link->connected;
}

/* A forwarder takes connections before the peer behind it is there, and ends them. */
static void give_up_late (pxi_transport *transport, pxi_dealer *link, uint64_t now_ns)
{
    if (is_shaking_hands (link) && now_ns >= link->began_ns + PROMPT_NS)
        link->diagnosis = PXI_DIAGNOSIS_ACCEPTED;
    if (!link->source.socket || link->connected || now_ns < link->due_ns)
        return;
    pxi_list_remove (&link->source.in_ready);
    link_disconnect (transport, link);
    pxi_rekey_look (transport); /* the peer may have refused our key */
}

/* A link that never was connected is closed with its last message: a peer that is not there is not
 * called again and again. One that is connected or shaking hands stays. Until then its address is tried at every
 * tick. */
void pxi_dealer_expire (pxi_transport *transport, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (pxi_dealer, link, in_waiting, &transport->waiting) {
        if (has_lost_connection (transport, link)) {
            pxi_dealer_lost (transport, link);
            continue;
        }
        give_up_late (transport, link, now_ns);
        link->is_parked = link->is_parked && now_ns < link->due_ns;
        if (!link->source.socket && !link->is_parked)
            pxi_dealer_reach (transport, &link->address);
        if (pxi_outbox_expire (&link->outbox, pxi_above (now_ns, transport->excess_ns)) > 0)
            pxi_dealer_report (transport, link);
        if (link->outbox.n_messages > 0 || is_shaking_hands (link))
            continue;
        pxi_list_remove (&link->in_waiting);
        if (!link->connected) {
            pxi_notices_gone (transport, link);
            pxi_dealer_close (transport, link);
        }
    }
}

void pxi_dealer_rest (pxi_transport *transport)
{
    PXI_LIST_EACH_OF_SAFE (pxi_dealer, link, in_recent, &transport->recent) {
        if (++link->n_rests >= PXI_RESTS_MAX && !link->outbox.n_messages &&
            !pxi_moves_on (transport, link->source.id))
            pxi_dealer_close (transport, link);
    }
}

static pxi_diagnosis diagnose_error (int error)
{
    if (error == ECONNREFUSED)
        return PXI_DIAGNOSIS_REFUSED;
    return error == ETIMEDOUT ? PXI_DIAGNOSIS_NO_REPLY : PXI_DIAGNOSIS_NO_ROUTE;
}

void pxi_dealer_reached (pxi_transport *transport, const pxi_address *address, int error)
{
    pxi_dealer *link = pxi_dealer_find (transport, address);
    if (!link || link->source.socket)
        return;
    if (error)
        link->diagnosis = diagnose_error (error);
    else if (link->diagnosis != PXI_DIAGNOSIS_REJECTED)
        link->diagnosis = PXI_DIAGNOSIS_ACCEPTED;
    if (error || link_connect (transport, link))
        return;
    pxi_dealer_report (transport, link);
    pxi_dealer_close (transport, link);
}

bool pxi_dealer_was_refused (pxi_transport *transport, pxi_dealer *link)
{
    if (!link->monitor)
        return false;
    if (link->connected) {
        stop_monitor (transport, link, link->source.socket);
        return false;
    }
    if (!(pxi_wake_events (link->monitor) & ZMQ_POLLIN))
        return false;
    const uint64_t now_ns = pxi_clock_ns ();
    pxi_list_remove (&link->source.in_ready);
    if (++link->trial >= transport->keys.n && now_ns < link->began_ns + PROMPT_NS) {
        stop_monitor (transport, link, link->source.socket);
        link->diagnosis = PXI_DIAGNOSIS_REJECTED;
        link->due_ns = now_ns + (PATIENCE_NS << pxi_min (link->n_rejections++, PAUSE_DOUBLINGS));
        return true;
    }
    link_disconnect (transport, link);
    pxi_dealer_reach (transport, &link->address);
    return true;
}
