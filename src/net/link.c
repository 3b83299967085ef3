/* Links over stream sockets: each has a number, and those that this side has opened an address. */
#include "net/link.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/address.h"
#include "net/part.h"

bool pxi_link_watch (const pxi_stream *stream, int operation, int fd, uint32_t events, uint64_t id)
{
    struct epoll_event event = {.events = events, .data.u64 = id};
    return epoll_ctl (stream->epoll, operation, fd, &event) == 0;
}

void pxi_link_ready (pxi_stream *stream, pxi_stream_link *link)
{
    if (!pxi_list_holds (&link->in_ready))
        pxi_list_add_last (&stream->ready, &link->in_ready);
}

void pxi_link_set_state (pxi_stream *stream, pxi_stream_link *link, pxi_link_state state)
{
    link->state = state;
    bool opening = state != PXI_LINK_OPEN;
    if (opening == pxi_list_holds (&link->in_opening))
        return;
    stream->n_opening += opening ? 1 : -1u;
    if (opening)
        pxi_list_add_last (&stream->opening, &link->in_opening);
    else
        pxi_list_remove (&link->in_opening);
}

void pxi_link_hide (pxi_stream *stream, const pxi_stream_link *link)
{
    if (link->address.kind && pxi_map_pointer (&stream->by_address, link->hash) == link)
        pxi_map_remove (&stream->by_address, link->hash, NULL);
}

void pxi_link_free (pxi_stream *stream, pxi_stream_link *link)
{
    pxi_link_hide (stream, link);
    pxi_map_remove (&stream->by_id, link->id, NULL);
    pxi_list_remove (&link->in_stream);
    pxi_list_remove (&link->in_ready);
    pxi_list_remove (&link->in_dirty);
    pxi_list_remove (&link->in_waiting);
    pxi_list_remove (&link->in_ending);
    pxi_link_set_state (stream, link, PXI_LINK_OPEN);
    stream->n_opened -= link->address.kind != 0;
    pxi_sender_fini (&link->sender);
    pxi_assembly_fini (&link->assembly);
    pxi_channel_fini (&link->channel);
    free (link);
}

static void link_init (pxi_stream *stream, pxi_stream_link *link, const pxi_address *address)
{
    link->id = PXI_LINK_STREAM | ++stream->next_id;
    link->address = *address;
    link->hash = pxi_address_key (address);
    link->opened_ns = pxi_clock_ns ();
    link->state = PXI_LINK_OPEN;
    PXI_LISTS_INIT (&link->in_ready, &link->in_dirty, &link->in_waiting, &link->in_opening,
                    &link->in_ending);
    pxi_sender_init (&link->sender, &link->channel, &stream->last_name);
    pxi_assembly_init (&link->assembly, stream->config.message_size_max, &stream->kept,
                       &stream->zstd);
    stream->n_opened += address->kind != 0;
    pxi_list_add_last (&stream->links, &link->in_stream);
}

pxi_stream_link *pxi_link_new (pxi_stream *stream, int fd, const pxi_address *address,
                               pxi_link_state state)
{
    pxi_stream_link *link = calloc (1, sizeof *link);
    if (!link || pxi_channel_init (&link->channel, fd) != PX_OK) {
        close (fd);
        free (link);
        return NULL;
    }
    link_init (stream, link, address);
    link->is_near = state == PXI_LINK_OPEN; /* all others have to show something first */
    pxi_link_set_state (stream, link, state);
    uint32_t events = state == PXI_LINK_CONNECTING ? EPOLLOUT : EPOLLIN;
    if (!pxi_map_put_pointer (&stream->by_id, link->id, link) ||
        (address->kind && !pxi_map_put_pointer (&stream->by_address, link->hash, link)) ||
        !pxi_link_watch (stream, EPOLL_CTL_ADD, fd, events, link->id)) {
        pxi_link_free (stream, link);
        return NULL;
    }
    return link;
}

/* A link that never was open is missed by nobody. */
void pxi_link_close (pxi_stream *stream, pxi_stream_link *link, pxi_stream_end end)
{
    pxi_address address = link->address;
    pxi_link id = link->id;
    bool told = link->state == PXI_LINK_OPEN || end != PXI_STREAM_GONE;
    bool was_call = link->state != PXI_LINK_OPEN && address.kind;
    pxi_link_free (stream, link);
    if (was_call)
        stream->config.called (stream->config.context, &address, 0);
    if (told)
        stream->config.gone (stream->config.context, &address, id, end);
}

static bool is_usable (const pxi_stream_link *link, const pxi_address *address)
{
    return link && !link->sender.broken && link->state == PXI_LINK_OPEN &&
           pxi_address_same (&link->address, address);
}

/* One that ends soon serves until another is made. */
pxi_link pxi_stream_find (const pxi_stream *stream, const pxi_address *address)
{
    const pxi_stream_link *link = pxi_map_pointer (&stream->by_address, pxi_address_key (address));
    if (is_usable (link, address))
        return link->id;
    PXI_LIST_EACH_OF (const pxi_stream_link, ending, in_ending, &stream->ending) {
        if (is_usable (ending, address))
            return ending->id;
    }
    return 0;
}

bool pxi_stream_is_calling (const pxi_stream *stream, const pxi_address *address)
{
    const pxi_stream_link *link = pxi_map_pointer (&stream->by_address, pxi_address_key (address));
    return link && link->state != PXI_LINK_OPEN && pxi_address_same (&link->address, address);
}

bool pxi_stream_address (const pxi_stream *stream, pxi_link link, pxi_address *address)
{
    const pxi_stream_link *found = pxi_map_pointer (&stream->by_id, link);
    if (!found || !found->address.kind)
        return false;
    *address = found->address;
    return true;
}

int pxi_stream_socket (const pxi_stream *stream, pxi_link link)
{
    const pxi_stream_link *found = pxi_map_pointer (&stream->by_id, link);
    return found ? found->channel.fd : -1;
}

bool pxi_stream_is_near (const pxi_stream *stream, pxi_link link)
{
    const pxi_stream_link *found = pxi_map_pointer (&stream->by_id, link);
    return found && found->is_near;
}

void pxi_link_will_send (pxi_stream *stream, pxi_stream_link *link)
{
    if (!link->sender.blocked && !pxi_list_holds (&link->in_dirty))
        pxi_list_add_last (&stream->dirty, &link->in_dirty);
}

void pxi_link_say (pxi_stream *stream, pxi_stream_link *link, uint8_t kind, uint32_t number,
                   uint64_t size)
{
    const pxi_part_header header = {
        .kind = kind, .version = PXI_PART_VERSION, .number = number, .size = size};
    if (pxi_channel_add (&link->channel, pxi_bytes_copy (&header, sizeof header)))
        pxi_link_will_send (stream, link);
    else
        link->sender.broken = true;
}
