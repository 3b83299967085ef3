/* A read of the socket fills the buffer, or, when what is wanted is larger, goes where it is wanted. */
#include "net/channel.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/delay.h"
#include "base/descriptor.h"
#include "net/tls.h"

enum { BUFFER_SIZE = 65536, PIECES_MAX = 64 };

/* A run of bytes that waits to be written. */
typedef struct unsent_piece {
    pxi_list in_channel;
    pxi_bytes *bytes;
    size_t at, end; /* what is unsent of them */
    int file;       /* that is sent with the first byte; 0 = none */
} unsent_piece;

px_err pxi_channel_init (pxi_channel *channel, int fd)
{
    memset (channel, 0, sizeof *channel);
    channel->buffer = malloc (BUFFER_SIZE);
    if (!channel->buffer)
        return PX_ENOMEM;
    channel->fd = fd;
    pxi_list_init (&channel->unsent);
    return PX_OK;
}

static void piece_free (unsent_piece *piece)
{
    pxi_list_remove (&piece->in_channel);
    if (piece->file)
        close (piece->file);
    pxi_bytes_release (piece->bytes);
    free (piece);
}

void pxi_channel_fini (pxi_channel *channel)
{
    for (pxi_list *link; (link = pxi_list_first (&channel->unsent));)
        piece_free (PXI_LIST_ENTRY (link, unsent_piece, in_channel));
    for (int file; (file = pxi_channel_take_file (channel)) >= 0;)
        close (file);
    free (channel->buffer);
    channel->buffer = NULL;
    pxi_tls_free (&channel->tls);
    close (channel->fd);
    channel->fd = -1;
}

/* ---- sending --------------------------------------------------------------------------------- */

bool pxi_channel_add_part (pxi_channel *channel, pxi_bytes *bytes, size_t offset, size_t size)
{
    unsent_piece *piece = bytes ? malloc (sizeof *piece) : NULL;
    if (!piece) {
        pxi_bytes_release (bytes);
        return false;
    }
    piece->bytes = bytes;
    piece->at = offset;
    piece->end = offset + size;
    piece->file = 0;
    pxi_list_add_last (&channel->unsent, &piece->in_channel);
    channel->unsent_size += size;
    return true;
}

bool pxi_channel_add (pxi_channel *channel, pxi_bytes *bytes)
{
    return pxi_channel_add_part (channel, bytes, 0, pxi_bytes_size (bytes));
}

bool pxi_channel_add_with (pxi_channel *channel, pxi_bytes *bytes, int file)
{
    if (!pxi_channel_add (channel, bytes)) {
        close (file);
        return false;
    }
    PXI_LIST_ENTRY (pxi_list_last (&channel->unsent), unsent_piece, in_channel)->file = file;
    return true;
}

pxi_bytes *pxi_channel_copy_last (const pxi_channel *channel, size_t size)
{
    pxi_bytes *copy = pxi_bytes_new (size);
    for (const pxi_list *at = channel->unsent.previous; copy && size; at = at->previous) {
        const unsent_piece *piece = PXI_LIST_ENTRY (at, unsent_piece, in_channel);
        size -= piece->end - piece->at;
        memcpy ((uint8_t *)pxi_bytes_data (copy) + size,
                (uint8_t *)pxi_bytes_data (piece->bytes) + piece->at, piece->end - piece->at);
    }
    return copy;
}

void pxi_channel_remove_last (pxi_channel *channel, size_t size)
{
    channel->unsent_size -= size;
    while (size) {
        unsent_piece *last =
            PXI_LIST_ENTRY (pxi_list_last (&channel->unsent), unsent_piece, in_channel);
        size -= last->end - last->at;
        piece_free (last);
    }
}

/* A file leaves with the first byte of the pieces. */
static int gather (pxi_channel *channel, struct iovec *pieces)
{
    int n = 0;
    PXI_LIST_EACH_OF (unsent_piece, piece, in_channel, &channel->unsent) {
        if (n && piece->file)
            break;
        pieces[n].iov_base = (uint8_t *)pxi_bytes_data (piece->bytes) + piece->at;
        pieces[n].iov_len = piece->end - piece->at;
        if (++n == PIECES_MAX)
            break;
    }
    return n;
}

static void written (pxi_channel *channel, size_t size)
{
    channel->unsent_size -= size;
    while (size) {
        unsent_piece *first =
            PXI_LIST_ENTRY (pxi_list_first (&channel->unsent), unsent_piece, in_channel);
        size_t left = first->end - first->at;
        if (size < left) {
            first->at += size;
            return;
        }
        size -= left;
        piece_free (first);
    }
}

/* Return as sendmsg () does. */
static ssize_t send_next (pxi_channel *channel)
{
    struct iovec pieces[PIECES_MAX];
    int n = gather (channel, pieces);
    if (channel->tls)
        return pxi_tls_send (channel->tls, pieces, n);
    pxi_attachment room;
    struct msghdr message = {.msg_iov = pieces, .msg_iovlen = (size_t)n};
    unsent_piece *first =
        PXI_LIST_ENTRY (pxi_list_first (&channel->unsent), unsent_piece, in_channel);
    if (first->file)
        pxi_attach (&message, &room, first->file);
    ssize_t size = sendmsg (channel->fd, &message, MSG_NOSIGNAL);
    if (size > 0 && first->file) {
        close (first->file);
        first->file = 0;
    }
    return size;
}

pxi_channel_state pxi_channel_flush (pxi_channel *channel)
{
    while (!pxi_list_is_empty (&channel->unsent) ||
           (channel->tls && pxi_tls_holds (channel->tls))) {
        PXI_DELAY ("channel.send");
        ssize_t size = send_next (channel);
        if (size >= 0)
            written (channel, (size_t)size);
        else if (errno == EAGAIN)
            return PXI_CHANNEL_WAIT;
        else if (errno != EINTR)
            return PXI_CHANNEL_CLOSED;
    }
    return PXI_CHANNEL_DONE;
}

/* ---- receiving ------------------------------------------------------------------------------- */

int pxi_channel_take_file (pxi_channel *channel)
{
    if (!channel->n_files)
        return -1;
    int file = channel->files[0];
    memmove (channel->files, channel->files + 1, --channel->n_files * sizeof channel->files[0]);
    return file;
}

/* Return as recv () does. */
static ssize_t receive_with (pxi_channel *channel, void *to, size_t size)
{
    pxi_attachment room;
    struct iovec part = {to, size};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = room.bytes,
                             .msg_controllen = sizeof room.bytes};
    ssize_t received = recvmsg (channel->fd, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    int file = received > 0 ? pxi_standard_avoid (pxi_attached (&message)) : -1;
    if (file >= 0 && channel->n_files < PXI_CHANNEL_FILES_MAX)
        channel->files[channel->n_files++] = file;
    else if (file >= 0)
        close (file);
    return received;
}

static pxi_channel_state receive_into (pxi_channel *channel, void *to, size_t size, size_t *got)
{
    for (;;) {
        ssize_t received = channel->tls           ? pxi_tls_receive (channel->tls, to, size)
                           : channel->takes_files ? receive_with (channel, to, size)
                                                  : recv (channel->fd, to, size, MSG_DONTWAIT);
        if (received > 0) {
            *got = (size_t)received;
            channel->n_reads++;
            /* Behind a record of TLS, which has 16 KiB at most, may lie others. */
            channel->drained = !channel->tls && *got < size;
            return PXI_CHANNEL_DONE;
        }
        if (received == 0 || (errno != EAGAIN && errno != EINTR))
            return PXI_CHANNEL_CLOSED;
        if (errno == EAGAIN)
            return PXI_CHANNEL_WAIT;
    }
}

pxi_channel_state pxi_channel_fill (pxi_channel *channel, void *to, size_t size, size_t *got)
{
    while (*got < size) {
        uint8_t *at = (uint8_t *)to + *got;
        size_t wanted = size - *got, held = channel->buffer_end - channel->buffer_begin, more = 0;
        pxi_channel_state state = PXI_CHANNEL_DONE;
        if (held) {
            more = held < wanted ? held : wanted;
            memcpy (at, channel->buffer + channel->buffer_begin, more);
            channel->buffer_begin += more;
        } else if (wanted >= BUFFER_SIZE) {
            state = receive_into (channel, at, wanted, &more);
        } else {
            channel->buffer_begin = channel->buffer_end = 0;
            state = receive_into (channel, channel->buffer, BUFFER_SIZE, &channel->buffer_end);
        }
        if (state != PXI_CHANNEL_DONE)
            return state;
        *got += more;
    }
    return PXI_CHANNEL_DONE;
}
