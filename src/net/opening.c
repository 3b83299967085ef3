/* How links over stream sockets are made. A peer may have only one of this cluster's keys: they are tried in turn.
 *
 * Both ends shake hands by TLS if they have a key. Then the caller says a first word. Without a key it waits for one
 * in return, because whatever forwards the port may not let streams through. The first word also offers to take
 * compressed parts, so between hosts both ends say it. */
#include <errno.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/fixed.h"
#include "net/address.h"
#include "net/link.h"
#include "net/part.h"
#include "net/socket.h"

enum {
    ACCEPTED_MAX = 64, /* in a row */
    /* connections that have shown nothing yet: more strangers push out the oldest */
    OPENING_MAX = 256,
};

/* ---- calling ---------------------------------------------------------------------------------- */

static void evict (pxi_stream *stream)
{
    PXI_LIST_EACH_OF (pxi_stream_link, link, in_stream, &stream->links) {
        if (link->address.kind) {
            pxi_link_close (stream, link, PXI_STREAM_GONE);
            return;
        }
    }
}

/* Make room, and a link. NULL: another link has the same hash, or is not closed yet. */
static pxi_stream_link *open_link (pxi_stream *stream, int fd, const pxi_address *address,
                                   pxi_link_state state)
{
    if (stream->n_opened >= stream->config.links_max)
        evict (stream);
    return pxi_link_new (stream, fd, address, state);
}

pxi_link pxi_stream_open (pxi_stream *stream, const pxi_address *address)
{
    int fd = -1;
    uint32_t at = 0;
    if (!stream->config.near || pxi_map_pointer (&stream->by_address, pxi_address_key (address)))
        /* or it is broken and not closed yet, or another has the same hash: ZeroMQ, for now */
        return 0;
    while (at < stream->n_keys && (fd = pxi_near_connect (stream->keys[at].id, address)) < 0)
        at++;
    pxi_stream_link *link = fd >= 0 ? open_link (stream, fd, address, PXI_LINK_OPEN) : NULL;
    if (!link)
        return 0;
    link->key = stream->keys[at].id;
    return link->id;
}

static void call_far (pxi_stream *stream, const pxi_address *address, uint32_t trial)
{
    int fd = stream->far ? pxi_far_connect (address) : -1;
    pxi_stream_link *link = fd >= 0 ? open_link (stream, fd, address, PXI_LINK_CONNECTING) : NULL;
    if (link)
        link->trial = trial;
    else if (stream->far) /* no route, for now */
        pxi_gone_forget (&stream->failed, address);
}

/* A firewall may let through ZeroMQ alone: the pauses grow. */
pxi_link pxi_stream_call (pxi_stream *stream, const pxi_address *address)
{
    if (!address->has_streams || pxi_map_pointer (&stream->by_address, pxi_address_key (address)) ||
        !pxi_gone_may_tell (&stream->failed, address, pxi_clock_ns ()))
        return 0;
    pxi_link near = pxi_stream_open (stream, address);
    if (near)
        pxi_gone_forget (&stream->failed, address);
    else
        call_far (stream, address, 0);
    return near;
}

/* ---- shaking hands ---------------------------------------------------------------------------- */

void pxi_opening_greeted (pxi_stream *stream, pxi_stream_link *link)
{
    pxi_link_set_state (stream, link, PXI_LINK_OPEN);
    if (!link->address.kind)
        return;
    pxi_gone_forget (&stream->failed, &link->address);
    stream->config.called (stream->config.context, &link->address, link->id);
}

static void opened (pxi_stream *stream, pxi_stream_link *link)
{
    const bool calls = link->address.kind, is_plain = !link->channel.tls;
    pxi_link_set_state (stream, link, PXI_LINK_SILENT);
    link->key = is_plain ? 0 : pxi_tls_key (link->channel.tls);
    pxi_renew_check (stream, link);
    const bool is_remote = pxi_far_is_remote (link->channel.fd);
    if (is_remote && !pxi_is_fixed (PXI_FIXED_COMPRESSION))
        pxi_sender_measure (&link->sender, &stream->zstd);
    if (calls || is_plain || is_remote)
        pxi_link_say (stream, link, PXI_PART_DROP, 0, is_remote ? PXI_PART_TAKES_ZSTD : 0);
    if (calls && !is_plain)
        pxi_opening_greeted (stream, link);
}

static void refused (pxi_stream *stream, pxi_stream_link *link, pxi_stream_end end)
{
    const pxi_address address = link->address;
    uint32_t next = link->trial + 1;
    bool again = address.kind && next < stream->n_keys;
    pxi_link_close (stream, link, again ? PXI_STREAM_GONE : end);
    if (again)
        call_far (stream, &address, next);
}

void pxi_opening_shake (pxi_stream *stream, pxi_stream_link *link)
{
    int done = pxi_tls_shake (link->channel.tls);
    if (done < 0) {
        refused (stream, link, errno == EACCES ? PXI_STREAM_STRANGER : PXI_STREAM_GONE);
        return;
    }
    uint32_t events = pxi_tls_holds (link->channel.tls) ? EPOLLIN | EPOLLOUT : EPOLLIN;
    pxi_link_watch (stream, EPOLL_CTL_MOD, link->channel.fd, events, link->id);
    if (done == 0)
        return;
    opened (stream, link);
    pxi_link_ready (stream, link); /* a message may have come with the last words */
}

/* Without a key a connection that is made is open. */
static void begin (pxi_stream *stream, pxi_stream_link *link)
{
    pxi_far_prepare (link->channel.fd);
    if (stream->excess_ns)
        pxi_far_set_excess (link->channel.fd, stream->excess_ns);
    if (stream->tls) {
        /* there may be fewer than at the call */
        uint32_t key = link->trial < stream->n_keys ? link->trial : 0;
        link->channel.tls =
            pxi_tls_new (stream->tls, link->channel.fd, link->address.kind != 0, key);
        pxi_link_set_state (stream, link, PXI_LINK_SHAKING);
        if (link->channel.tls)
            pxi_opening_shake (stream, link);
        else
            pxi_link_close (stream, link, PXI_STREAM_GONE);
        return;
    }
    opened (stream, link);
    pxi_link_watch (stream, EPOLL_CTL_MOD, link->channel.fd, EPOLLIN, link->id);
}

/* If nobody takes connections at a peer's port, that says nothing against streams: the peer is not there. */
void pxi_opening_fail (pxi_stream *stream, pxi_stream_link *link)
{
    if (link->state == PXI_LINK_CONNECTING)
        pxi_gone_forget (&stream->failed, &link->address);
    pxi_link_close (stream, link, PXI_STREAM_GONE);
}

void pxi_opening_connected (pxi_stream *stream, pxi_stream_link *link)
{
    if (pxi_far_error (link->channel.fd) == 0)
        begin (stream, link);
    else
        pxi_opening_fail (stream, link);
}

/* ---- accepting -------------------------------------------------------------------------------- */

void pxi_stream_welcome (pxi_stream *stream, int fd)
{
    if (!stream->far) {
        close (fd);
        return;
    }
    if (stream->n_opening >= OPENING_MAX)
        pxi_link_close (
            stream, PXI_LIST_ENTRY (pxi_list_first (&stream->opening), pxi_stream_link, in_opening),
            PXI_STREAM_GONE);
    pxi_stream_link *link = pxi_link_new (stream, fd, &(pxi_address){0}, PXI_LINK_SILENT);
    if (link)
        begin (stream, link);
}

static void welcome_near (pxi_stream *stream, int listener, int fd)
{
    pxi_stream_link *link = NULL;
    if (pxi_near_is_own_user (fd))
        link = pxi_link_new (stream, fd, &(pxi_address){0}, PXI_LINK_OPEN);
    else
        close (fd);
    for (uint32_t i = 0; i < stream->n_keys && link; i++)
        link->key = stream->keys[i].listener == listener ? stream->keys[i].id : link->key;
}

void pxi_opening_accept (pxi_stream *stream, int listener)
{
    for (uint32_t i = 0; i < ACCEPTED_MAX; i++) {
        int fd = pxi_accept (listener, &stream->spare);
        if (fd >= 0)
            welcome_near (stream, listener, fd);
        else if (errno != EMFILE && errno != ENFILE)
            return;
        else if (stream->config.full)
            stream->config.full (stream->config.context);
    }
}

int pxi_opening_listen (pxi_stream *stream, int fd)
{
    if (fd < 0 || pxi_link_watch (stream, EPOLL_CTL_ADD, fd, EPOLLIN, PXI_LISTENER | (uint64_t)fd))
        return fd;
    close (fd);
    return -1;
}
