#include "commands/protocol/channel.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/descriptor.h"

enum { CHUNK_SIZE = 1 << 17, KEPT_SIZE = 4 << 20 /* of an empty buffer */ };

channel channel_open (int fd)
{
    channel made = {.fd = fd};
    channel_put (&made, DRIVER_HELLO, DRIVER_VERSION, NULL, 0, NULL, 0);
    return made;
}

void channel_close (channel *of)
{
    free (of->in.bytes);
    free (of->out.bytes);
    *of = (channel){.fd = pxi_descriptor_close (of->fd), .is_closed = true};
}

static void add (channel *to, const void *bytes, size_t size)
{
    if (bytes && size)
        text_add (&to->out, bytes, size);
}

void channel_put (channel *to, driver_kind kind, uint64_t id, const void *head, size_t head_size,
                  const void *rest, size_t rest_size)
{
    const driver_header header = {(uint32_t)(head_size + rest_size), kind, id};
    to->out.failed |= header.size != head_size + rest_size;
    add (to, &header, sizeof header);
    add (to, head, head_size);
    add (to, rest, rest_size);
}

void channel_complete (channel *to, uint64_t id, driver_completion head, const char *reason,
                       const void *output, size_t output_size)
{
    char front[sizeof head + PX_WHY_SIZE];
    head.reason_size = (uint32_t)strnlen (reason, PX_WHY_SIZE);
    memcpy (mempcpy (front, &head, sizeof head), reason, head.reason_size);
    channel_put (to, DRIVER_COMPLETION, id, front, sizeof head + head.reason_size, output,
                 output_size);
}

/* Remove the first `*n` bytes of a buffer. */
static void drop (text *from, size_t *n)
{
    from->size -= *n;
    if (*n)
        memmove (from->bytes, from->bytes + *n, from->size);
    *n = 0;
    if (!from->size && from->room > KEPT_SIZE) {
        free (from->bytes);
        *from = (text){0};
    }
}

bool channel_flush (channel *of)
{
    text *out = &of->out;
    while (of->n_sent < out->size && !out->failed) {
        ssize_t n = send (of->fd, out->bytes + of->n_sent, out->size - of->n_sent,
                          MSG_DONTWAIT | MSG_NOSIGNAL);
        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            return false;
        out->failed = n < 0;
        of->n_sent += n < 0 ? 0 : (size_t)n;
    }
    if (out->failed)
        shutdown (of->fd, SHUT_RDWR);
    of->n_sent = out->size;
    drop (out, &of->n_sent);
    return true;
}

/* Large outputs go in chunks, which saves a copy in fresh memory. */
bool channel_drain (channel *of, const char *bytes, size_t size)
{
    bool has_read = false;
    size_t at = 0;
    do {
        if (size)
            add (of, bytes + at, size - at < CHUNK_SIZE ? size - at : CHUNK_SIZE);
        while (!channel_flush (of)) {
            struct pollfd event = {.fd = of->fd,
                                   .events = of->is_closed ? POLLOUT : POLLOUT | POLLIN};
            if (poll (&event, 1, -1) > 0 && event.revents & POLLIN) {
                channel_read (of);
                has_read = true;
            }
        }
    } while ((at += CHUNK_SIZE) < size);
    return has_read;
}

void channel_read (channel *from)
{
    char chunk[CHUNK_SIZE];
    drop (&from->in, &from->n_taken);
    ssize_t n = from->is_closed ? 0 : recv (from->fd, chunk, sizeof chunk, MSG_DONTWAIT);
    if (n > 0)
        text_add (&from->in, chunk, (size_t)n);
    from->is_closed = !n || from->in.failed || (n < 0 && errno != EAGAIN && errno != EINTR);
}

bool channel_next (channel *from, channel_message *next)
{
    driver_header header;
    while (from->in.size - from->n_taken >= sizeof header) {
        const char *at = from->in.bytes + from->n_taken;
        memcpy (&header, at, sizeof header);
        if (!from->is_greeted && (header.kind != DRIVER_HELLO || header.id != DRIVER_VERSION))
            from->is_closed = from->is_foreign = true;
        if (from->is_foreign || header.size > from->in.size - from->n_taken - sizeof header)
            return false;
        from->n_taken += sizeof header + header.size;
        *next =
            (channel_message){(driver_kind)header.kind, header.id, at + sizeof header, header.size};
        if (from->is_greeted)
            return true;
        from->is_greeted = true;
    }
    return false;
}

bool channel_take (channel_message *from, void *head, size_t size)
{
    if (from->size < size)
        return false;
    memcpy (head, from->bytes, size);
    from->bytes += size;
    from->size -= size;
    return true;
}
