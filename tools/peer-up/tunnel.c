#include "peer-up/tunnel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "core/limits.h"
#include "net/socket.h"
#include "peer-up/waits.h"

enum {
    CHUNK_SIZE = 64 << 10,
    WINDOW_SIZE = 1 << 20, /* of each connection; a peer that does not read delays no other one */
    UNSENT_MAX =
        2 * CHUNK_SIZE, /* beyond which no connection is read: heartbeats would wait behind it */
    LINE_SIZE_MAX = 8192,
    CONNECTIONS_MAX = 1024,
};
#define PING_NS (10 * PXI_SECOND)
#define SILENT_NS (120 * PXI_SECOND)

typedef struct connection {
    pxi_list in_tunnel;
    uint32_t id;
    int fd;
    size_t unacknowledged;
    byte_queue sending;
    bool is_closing; /* the other end has closed; `sending` is still written */
} connection;

/* ---- queues ----------------------------------------------------------------------------------- */

static size_t size_of (const byte_queue *queue)
{
    return queue->end - queue->begin;
}

/* Return room for `size` more bytes at the end. */
static char *reserve (byte_queue *in, size_t size)
{
    if (in->begin && in->end + size > in->room) {
        memmove (in->bytes, in->bytes + in->begin, size_of (in));
        in->end -= in->begin;
        in->begin = 0;
    }
    if (in->end + size > in->room)
        in->bytes = must_resize (in->bytes, in->room = 2 * (in->end + size));
    return in->bytes + in->end;
}

static void append (byte_queue *to, const void *bytes, size_t size)
{
    if (size)
        memcpy (reserve (to, size), bytes, size);
    to->end += size;
}

/* Return the number of bytes that were written; -1 = the descriptor has failed. */
static ssize_t flush (byte_queue *from, int fd)
{
    const ssize_t n = size_of (from) ? write (fd, from->bytes + from->begin, size_of (from)) : 0;
    from->begin += n > 0 ? (size_t)n : 0;
    return n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : n;
}

void tunnel_send (tunnel *to, const void *bytes, size_t size)
{
    append (&to->sending, bytes, size);
}

void tunnel_say (tunnel *to, const char *format, ...)
{
    char *line = reserve (&to->sending, LINE_SIZE_MAX);
    va_list arguments;
    va_start (arguments, format);
    const size_t size =
        pxi_min ((size_t)vsnprintf (line, LINE_SIZE_MAX, format, arguments), LINE_SIZE_MAX - 1);
    va_end (arguments);
    line[size] = '\n';
    to->sending.end += size + 1;
}

size_t tunnel_unsent (const tunnel *of)
{
    return size_of (&of->sending);
}

/* ---- connections ------------------------------------------------------------------------------ */

static size_t count (const tunnel *of)
{
    size_t n = 0;
    for (const pxi_list *at = of->connections.next; at != &of->connections; at = at->next)
        n++;
    return n;
}

/* Takes the descriptor. A small receive buffer lets the peer see the speed of the link, not that of loopback. */
static bool add_connection (tunnel *to, uint32_t id, int fd)
{
    if (fd < 0 || count (to) == CONNECTIONS_MAX) {
        pxi_descriptor_close (fd);
        return false;
    }
    connection *added = must_resize (NULL, sizeof *added);
    *added = (connection){.id = id, .fd = fd};
    pxi_far_prepare (fd);
    setsockopt (fd, SOL_SOCKET, SO_RCVBUF, &(int){2 * CHUNK_SIZE}, sizeof (int));
    pxi_list_add_last (&to->connections, &added->in_tunnel);
    return true;
}

static void connection_free (connection *of)
{
    pxi_list_remove (&of->in_tunnel);
    close (of->fd);
    free (of->sending.bytes);
    free (of);
}

static bool may_read (const tunnel *in, const connection *of)
{
    return !of->is_closing && of->unacknowledged < WINDOW_SIZE && tunnel_unsent (in) < UNSENT_MAX;
}

/* False: the connection has ended. */
static bool step_connection (tunnel *in, connection *of)
{
    char chunk[CHUNK_SIZE];
    const ssize_t n_written = flush (&of->sending, of->fd);
    if (n_written > 0)
        tunnel_say (in, "ack %u %zd", of->id, n_written);
    if (n_written < 0 || (of->is_closing && !size_of (&of->sending)))
        return false;
    if (of->is_closing || of->unacknowledged >= WINDOW_SIZE || !waits_found (of->fd, POLLIN))
        return true;
    const ssize_t n = read (of->fd, chunk, sizeof chunk);
    if (n <= 0)
        return n < 0 && (errno == EAGAIN || errno == EINTR);
    tunnel_say (in, "data %u %zd", of->id, n);
    tunnel_send (in, chunk, (size_t)n);
    tunnel_send (in, "\n", 1);
    of->unacknowledged += (size_t)n;
    return true;
}

/* ---- frames ----------------------------------------------------------------------------------- */

static connection *find (const tunnel *in, unsigned id)
{
    return PXI_LIST_FIND (connection, at, in_tunnel, &in->connections, at->id == id);
}

/* Handle a line, after which `n_left` bytes have arrived. Return how many of these belong to it, which may be more. */
static size_t take_frame (tunnel *in, char *line, const char *rest, size_t n_left)
{
    unsigned id, size;
    connection *of;
    if (sscanf (line, "data %9u %9u", &id, &size) == 2 && size <= CHUNK_SIZE) {
        if (size < n_left && (of = find (in, id)) && size_of (&of->sending) <= WINDOW_SIZE)
            append (&of->sending, rest, size);
        return size + 1;
    }
    if (sscanf (line, "ack %9u %9u", &id, &size) == 2) {
        if ((of = find (in, id)))
            of->unacknowledged = pxi_above (of->unacknowledged, size);
    } else if (sscanf (line, "close %9u", &id) == 1) {
        if ((of = find (in, id)))
            of->is_closing = true;
    } else if (sscanf (line, "open %9u", &id) == 1) {
        if (!in->target.port || !add_connection (in, id, pxi_far_connect (&in->target)))
            tunnel_say (in, "close %u", id);
    } else if (strcmp (line, "ping") != 0) {
        in->on_line (in, line);
    }
    return 0;
}

static void take_frames (tunnel *in)
{
    byte_queue *from = &in->received;
    for (char *end; (end = memchr (from->bytes + from->begin, '\n', size_of (from)));) {
        char *line = from->bytes + from->begin;
        const size_t line_size = (size_t)(end + 1 - line), n_left = size_of (from) - line_size;
        size_t size = 0;
        *end = '\0';
        if (in->is_open)
            size = take_frame (in, line, end + 1, n_left);
        else
            in->on_line (in, line);
        *end = '\n';
        if (size > n_left)
            return;
        from->begin += line_size + size;
    }
    if (size_of (from) > LINE_SIZE_MAX) /* noise of a login */
        from->begin = from->end;
}

/* ---- the tunnel ------------------------------------------------------------------------------- */

void tunnel_init (tunnel *made, int in, int out, void (*on_line) (tunnel *, char *))
{
    *made = (tunnel){
        .in = in, .out = out, .on_line = on_line, .listener = -1, .heard_ns = pxi_clock_ns ()};
    pxi_list_init (&made->connections);
    fcntl (in, F_SETFL, fcntl (in, F_GETFL) | O_NONBLOCK);
    fcntl (out, F_SETFL, fcntl (out, F_GETFL) | O_NONBLOCK);
}

void tunnel_fini (tunnel *of)
{
    PXI_LIST_EACH_OF_SAFE (connection, at, in_tunnel, &of->connections)
        connection_free (at);
    pxi_descriptor_close (of->listener);
    free (of->received.bytes);
    free (of->sending.bytes);
}

void tunnel_wait (const tunnel *of)
{
    waits_add (of->in, POLLIN);
    waits_add (of->out, tunnel_unsent (of) ? POLLOUT : 0);
    waits_add (of->listener, POLLIN);
    PXI_LIST_EACH_OF (const connection, at, in_tunnel, &of->connections)
        waits_add (at->fd, (short)((may_read (of, at) ? POLLIN : 0) |
                                   (size_of (&at->sending) ? POLLOUT : 0)));
}

static bool receive (tunnel *in)
{
    const ssize_t n = read (in->in, reserve (&in->received, 2 * CHUNK_SIZE), 2 * CHUNK_SIZE);
    if (n <= 0)
        return n < 0 && (errno == EAGAIN || errno == EINTR);
    in->received.end += (size_t)n;
    in->heard_ns = pxi_clock_ns ();
    take_frames (in);
    return true;
}

bool tunnel_step (tunnel *of)
{
    static int spare = -1;
    if (waits_found (of->in, POLLIN) && !receive (of))
        return false;
    if (waits_found (of->listener, POLLIN)) {
        pxi_accept_spare (&spare);
        if (add_connection (of, ++of->n_opened, pxi_accept (of->listener, &spare)))
            tunnel_say (of, "open %u", of->n_opened);
    }
    PXI_LIST_EACH_OF_SAFE (connection, at, in_tunnel, &of->connections) {
        if (step_connection (of, at))
            continue;
        tunnel_say (of, "close %u", at->id);
        connection_free (at);
    }
    const uint64_t now_ns = pxi_clock_ns ();
    if (of->is_open && now_ns - of->pinged_ns >= PING_NS) {
        of->pinged_ns = now_ns;
        tunnel_say (of, "ping");
    }
    const ssize_t n = flush (&of->sending, of->out);
    if (n > 0 && !of->is_open)
        of->heard_ns = now_ns;
    return n >= 0 && (!of->is_open || now_ns - of->heard_ns < SILENT_NS);
}
