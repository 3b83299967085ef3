/* A link is used once it is open: a connection to another host has to be made first, and with a key both ends shake
 * hands. Until then messages wait for it (zmq.c), or go by a link that there is.
 *
 * Nothing is closed inside a send, except a link that is the longest unused where a new one needs its place: what is
 * found broken is closed by the next step. */
#include "net/stream.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "net/link.h"
#include "net/socket.h"

enum {
    EVENTS_MAX = 64,
    LINKS_MAX = 1 << 16,     /* descriptors end before */
    AWAITED_MAX = 256 << 10, /* bytes for which a reader sleeps on; less than a socket's buffer */
};
#define ARRIVING_NS (100 * PXI_MS)  /* between two reports that bytes are arriving */
#define OPENING_NS (3 * PXI_SECOND) /* for a connection to be made, and a stranger to speak */

/* ---- sending ---------------------------------------------------------------------------------- */

static void cut (pxi_stream_link *link)
{
    link->sender.broken = true;
    shutdown (link->channel.fd, SHUT_RDWR); /* it polls readable from now on, and is closed there */
}

static void flush (pxi_stream *stream, pxi_stream_link *link)
{
    pxi_sender *sender = &link->sender;
    pxi_channel_state state = pxi_sender_write (sender);
    pxi_list_remove (&link->in_dirty);
    if (!pxi_sender_waits (sender))
        pxi_list_remove (&link->in_waiting);
    bool blocked = state == PXI_CHANNEL_WAIT;
    if (blocked != sender->blocked)
        pxi_link_watch (stream, EPOLL_CTL_MOD, link->channel.fd,
                        blocked ? EPOLLIN | EPOLLOUT : EPOLLIN, link->id);
    sender->blocked = blocked;
    if (state == PXI_CHANNEL_CLOSED)
        cut (link);
}

/* A link that ends soon is used only until there is another to its address. */
static pxi_stream_link *successor_of (const pxi_stream *stream, pxi_stream_link *link)
{
    bool ends = link && link->ends_ns && link->address.kind;
    pxi_stream_link *next =
        ends ? pxi_map_pointer (&stream->by_id, pxi_stream_find (stream, &link->address)) : NULL;
    return next ? next : link;
}

px_err pxi_stream_send (pxi_stream *stream, pxi_link to, pxi_bytes **frames, uint32_t n_frames,
                        pxi_large *large)
{
    pxi_stream_link *link = successor_of (stream, pxi_map_pointer (&stream->by_id, to));
    if (!link || link->sender.broken || link->state < PXI_LINK_SILENT)
        return PX_ENOPEER;
    pxi_list_remove (&link->in_stream);
    pxi_list_add_last (&stream->links, &link->in_stream);
    link->n_rests = 0;
    large->link = link->id;
    px_err err = pxi_sender_add (&link->sender, frames, n_frames, &large->number);
    if (pxi_sender_waits (&link->sender) && !pxi_list_holds (&link->in_waiting))
        pxi_list_add_last (&stream->waiting, &link->in_waiting);
    pxi_link_will_send (stream, link);
    if (!link->sender.blocked && pxi_sender_is_full (&link->sender))
        flush (stream, link);
    return link->sender.broken ? PX_ENOMEM : err;
}

void pxi_stream_flush (pxi_stream *stream)
{
    for (pxi_list *at; (at = pxi_list_first (&stream->dirty));)
        flush (stream, PXI_LIST_ENTRY (at, pxi_stream_link, in_dirty));
}

bool pxi_stream_is_heavy (const pxi_stream *stream)
{
    PXI_LIST_EACH (at, &stream->dirty) {
        if (PXI_LIST_ENTRY (at, pxi_stream_link, in_dirty)->sender.bulk.n_messages)
            return true;
    }
    return false;
}

void pxi_stream_drop (pxi_stream *stream, pxi_large large)
{
    pxi_stream_link *link = pxi_map_pointer (&stream->by_id, large.link);
    if (!link || link->sender.broken)
        return;
    pxi_bulk_drop (&link->sender.bulk, large.number, &link->channel);
    pxi_link_will_send (stream, link);
}

uint64_t pxi_stream_sending_since_ns (const pxi_stream *stream, pxi_link of)
{
    const pxi_stream_link *link = pxi_map_pointer (&stream->by_id, of);
    return link ? pxi_sender_since_ns (&link->sender) : 0;
}

pxi_arrival pxi_stream_arrival (const pxi_stream *stream, pxi_link of)
{
    const pxi_stream_link *link = pxi_map_pointer (&stream->by_id, of);
    return link ? pxi_assembly_arrival (&link->assembly) : (pxi_arrival){0};
}

uint32_t pxi_stream_waiting (const pxi_stream *stream, pxi_link of)
{
    const pxi_stream_link *link = pxi_map_pointer (&stream->by_id, of);
    return link ? link->sender.outbox.n_messages : 0;
}

/* ---- deadlines -------------------------------------------------------------------------------- */

bool pxi_stream_waits (const pxi_stream *stream)
{
    return !pxi_list_is_empty (&stream->waiting) || !pxi_list_is_empty (&stream->opening) ||
           !pxi_list_is_empty (&stream->ending) || stream->kept.n > 0;
}

static void expire_waiting (pxi_stream *stream, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (pxi_stream_link, link, in_waiting, &stream->waiting) {
        if (pxi_sender_is_stuck (&link->sender, now_ns)) { /* it cannot be taken back */
            pxi_list_remove (&link->in_waiting);
            cut (link);
            continue;
        }
        if (pxi_outbox_expire (&link->sender.outbox, now_ns) == 0)
            continue;
        if (!pxi_sender_waits (&link->sender))
            pxi_list_remove (&link->in_waiting);
        stream->config.dropped (stream->config.context, &link->address, link->id);
    }
}

static void expire_opening (pxi_stream *stream, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (pxi_stream_link, link, in_opening, &stream->opening) {
        if (now_ns < link->opened_ns + OPENING_NS)
            return;                      /* the others are younger */
        pxi_opening_fail (stream, link); /* it has begun as peers do, and may be a slow one */
    }
}

void pxi_stream_expire (pxi_stream *stream, uint64_t now_ns)
{
    const uint64_t delayed_ns = pxi_above (now_ns, stream->excess_ns);
    expire_waiting (stream, delayed_ns);
    expire_opening (stream, delayed_ns);
    pxi_renew_expire (stream, now_ns);
    pxi_kept_expire (&stream->kept, now_ns);
}

void pxi_stream_set_excess (pxi_stream *stream, uint64_t excess_ns)
{
    stream->excess_ns = excess_ns;
    PXI_LIST_EACH_OF (const pxi_stream_link, link, in_stream, &stream->links) {
        if (!link->is_near)
            pxi_far_set_excess (link->channel.fd, excess_ns);
    }
}

/* Only the sending side ends: what the far end writes before it notices is still read. */
void pxi_stream_rest (pxi_stream *stream)
{
    PXI_LIST_EACH_OF (pxi_stream_link, link, in_stream, &stream->links) {
        if (!link->address.kind || link->state != PXI_LINK_OPEN ||
            ++link->n_rests < PXI_RESTS_MAX || pxi_sender_waits (&link->sender) ||
            link->channel.unsent_size)
            continue;
        pxi_link_hide (stream, link);
        shutdown (link->channel.fd, link->sender.broken ? SHUT_RDWR : SHUT_WR);
        link->sender.broken = true;
    }
}

void pxi_stream_reset (pxi_stream *stream)
{
    PXI_LIST_EACH_OF_SAFE (pxi_stream_link, link, in_stream, &stream->links) {
        if (!link->is_near)
            pxi_link_free (stream, link);
    }
    stream->failed = (pxi_gone){0};
}

/* ---- receiving -------------------------------------------------------------------------------- */

static void deliver (pxi_stream *stream, pxi_stream_link *link)
{
    pxi_bytes *frames[PXI_FRAMES_MAX];
    uint32_t n_frames = pxi_assembly_take (&link->assembly, frames);
    stream->config.received (stream->config.context, link->id, frames, n_frames);
}

/* A part that has begun comes to its end before anything else: its reader sleeps until much of it is there. What TLS
 * has taken from the socket already is less than a record. */
static void await_part (pxi_stream_link *link, pxi_assembly_state state)
{
    enum { HELD_MAX = 32 << 10 };
    uint64_t left = state == PXI_ASSEMBLY_WAIT ? pxi_assembly_left (&link->assembly) : 0;
    uint64_t known = left > 2 * HELD_MAX ? left - HELD_MAX : 0;
    uint32_t awaited = known < AWAITED_MAX ? (uint32_t)known : AWAITED_MAX;
    if (awaited == link->awaited)
        return;
    link->awaited = awaited;
    pxi_far_set_awaited (link->channel.fd, awaited ? awaited : 1);
}

/* Tell the far end which payloads are partly here, and skip what it has of ours. */
static void talk_of_kept (pxi_stream *stream, pxi_stream_link *link, pxi_assembly_state state)
{
    pxi_part_header *have = &link->assembly.have;
    const pxi_part_header *heard = &link->assembly.header;
    pxi_bulk *bulk = &link->sender.bulk;
    if (state == PXI_ASSEMBLY_HAVE) {
        uint64_t before = bulk->spared;
        link->sender.broken = !pxi_bulk_skip (bulk, heard->number, heard->size, &link->channel);
        stream->spared += bulk->spared - before;
    } else if (!have->kind) {
        return;
    }
    if (have->kind && !pxi_channel_add (&link->channel, pxi_bytes_copy (have, sizeof *have)))
        link->sender.broken = true;
    have->kind = 0;
    pxi_link_will_send (stream, link);
}

static bool offers_zstd (const pxi_part_header *header)
{
    return header->kind == PXI_PART_DROP && !header->number && header->size & PXI_PART_TAKES_ZSTD;
}

static void tell_arriving (pxi_stream *stream, pxi_stream_link *link)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (now_ns - link->arrived_ns < ARRIVING_NS)
        return;
    link->arrived_ns = now_ns;
    stream->config.arriving (stream->config.context, link->id);
}

/* One message or part of one link, which then goes behind the others. */
static void serve (pxi_stream *stream, pxi_stream_link *link)
{
    const pxi_channel *channel = &link->channel;
    pxi_assembly_state state = pxi_assembly_read (&link->assembly, &link->channel);
    pxi_list_remove (&link->in_ready);
    if (state == PXI_ASSEMBLY_CLOSED || state == PXI_ASSEMBLY_NONSENSE) {
        pxi_link_close (stream, link,
                        state == PXI_ASSEMBLY_CLOSED ? PXI_STREAM_GONE : PXI_STREAM_NONSENSE);
        return;
    }
    bool greets = link->state == PXI_LINK_SILENT && state != PXI_ASSEMBLY_WAIT;
    link->n_rests = 0;
    if (greets)
        pxi_opening_greeted (stream, link);
    if (state == PXI_ASSEMBLY_PART && offers_zstd (&link->assembly.header))
        link->sender.takes_zstd = true;
    await_part (link, state);
    talk_of_kept (stream, link, state);
    if (state != PXI_ASSEMBLY_WAIT && (channel->buffer_begin < channel->buffer_end ||
                                       !channel->drained || pxi_assembly_holds (&link->assembly)))
        pxi_link_ready (stream, link);
    if (state == PXI_ASSEMBLY_MESSAGE)
        deliver (stream, link);
    else if (state == PXI_ASSEMBLY_RENEW)
        pxi_renew_hear (stream, link);
    else if ((state == PXI_ASSEMBLY_PART && link->assembly.header.kind != PXI_PART_DROP) ||
             link->awaited)
        tell_arriving (stream, link);
}

/* ---- step ------------------------------------------------------------------------------------- */

static void link_event (pxi_stream *stream, pxi_stream_link *link, uint32_t events)
{
    if (link->state == PXI_LINK_CONNECTING) {
        pxi_opening_connected (stream, link);
    } else if (link->state == PXI_LINK_SHAKING) {
        pxi_opening_shake (stream, link);
    } else {
        if (events & EPOLLOUT)
            flush (stream, link);
        if (events & ~(uint32_t)EPOLLOUT)
            pxi_link_ready (stream, link);
    }
}

/* True: there may be more of the kind: connections, or room for what did not have its turn. */
static bool gather (pxi_stream *stream)
{
    struct epoll_event events[EVENTS_MAX];
    int n = epoll_wait (stream->epoll, events, EVENTS_MAX, 0);
    bool others = n == EVENTS_MAX;
    for (int i = 0; i < n; i++) {
        uint64_t id = events[i].data.u64;
        pxi_stream_link *link = id & PXI_LISTENER ? NULL : pxi_map_pointer (&stream->by_id, id);
        others |= !link || link->state != PXI_LINK_OPEN || events[i].events & EPOLLOUT;
        if (id & PXI_LISTENER)
            pxi_opening_accept (stream, (int)(id & ~PXI_LISTENER));
        else if (link)
            link_event (stream, link, events[i].events);
    }
    return others;
}

bool pxi_stream_step (pxi_stream *stream, uint32_t budget)
{
    bool others = gather (stream);
    for (pxi_list *at; budget > 0 && (at = pxi_list_first (&stream->ready)); budget--)
        serve (stream, PXI_LIST_ENTRY (at, pxi_stream_link, in_ready));
    return others || !pxi_list_is_empty (&stream->ready);
}

/* ---- making and ending ------------------------------------------------------------------------ */

static px_err init (pxi_stream *stream)
{
    uint64_t seed = pxi_system_seed ();
    stream->last_name = pxi_system_seed ();
    pxi_map_init (&stream->by_id, LINKS_MAX, seed);
    pxi_map_init (&stream->by_address, LINKS_MAX, seed);
    PXI_LISTS_INIT (&stream->links, &stream->ready, &stream->dirty, &stream->waiting,
                    &stream->opening, &stream->ending);
    stream->spare = -1;
    stream->epoll = epoll_create1 (EPOLL_CLOEXEC);
    return stream->epoll < 0 ? PX_ESYSTEM : PX_OK;
}

/* Where TLS cannot be had, ZeroMQ's encryption remains. */
static void set_keys (pxi_stream *stream, const pxi_keys *keys)
{
    static const pxi_keys none = {.n = 1}; /* a key of the id 0 */
    stream->config.near &= !stream->config.is_off;
    stream->far =
        !stream->config.is_off && (!keys || pxi_tls_cluster_new (keys, &stream->tls) == PX_OK);
    pxi_renew_listen (stream, keys ? keys : &none);
}

px_err pxi_stream_new (const pxi_stream_config *config, pxi_stream **stream_p)
{
    pxi_stream *stream = calloc (1, sizeof *stream);
    if (!stream)
        return PX_ENOMEM;
    stream->config = *config;
    px_err err = init (stream);
    if (err != PX_OK) {
        pxi_stream_free (&stream);
        return err;
    }
    if (config->endpoint[0])
        pxi_address_parse (config->endpoint, &stream->address, NULL);
    set_keys (stream, config->keys);
    pxi_accept_spare (&stream->spare);
    stream->config.endpoint = NULL; /* the caller's */
    stream->config.keys = NULL;
    *stream_p = stream;
    return PX_OK;
}

void pxi_stream_free (pxi_stream **stream_p)
{
    pxi_stream *stream = *stream_p;
    *stream_p = NULL;
    if (!stream)
        return;
    pxi_stream_flush (stream);
    for (pxi_list *at; (at = pxi_list_first (&stream->links));)
        pxi_link_free (stream, PXI_LIST_ENTRY (at, pxi_stream_link, in_stream));
    for (uint32_t i = 0; i < stream->n_keys; i++)
        pxi_descriptor_close (stream->keys[i].listener);
    pxi_descriptor_close (stream->spare);
    pxi_descriptor_close (stream->epoll);
    pxi_tls_cluster_free (&stream->tls);
    pxi_kept_fini (&stream->kept);
    pxi_zstd_fini (&stream->zstd);
    pxi_map_fini (&stream->by_id);
    pxi_map_fini (&stream->by_address);
    free (stream);
}

void pxi_stream_count (const pxi_stream *stream, pxi_transport_stats *stats)
{
    stats->bytes_spared += stream->spared;
    PXI_LIST_EACH_OF (const pxi_stream_link, link, in_stream, &stream->links) {
        stats->bytes_received += pxi_assembly_arrival (&link->assembly).got_bytes;
        stats->links += link->address.kind && link->state == PXI_LINK_OPEN;
    }
}

int pxi_stream_fd (const pxi_stream *stream)
{
    return stream->epoll;
}

bool pxi_stream_reaches_far (const pxi_stream *stream)
{
    return stream->far;
}
