/* The worker's side of the socket to a sandbox. The two take turns, so neither blocks the other by sending. */
#include "snapshot/worker/state.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

static px_err transfer (const pxi_visit *visit, char *bytes, size_t size, short direction)
{
    const int socket = visit->sandbox->socket;
    for (size_t at = 0; at < size;) {
        const ssize_t n = direction == POLLIN
                              ? recv (socket, bytes + at, size - at, MSG_DONTWAIT)
                              : send (socket, bytes + at, size - at, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (n == 0 || (n < 0 && errno != EAGAIN))
            return PX_ELOST;
        at += n > 0 ? (size_t)n : 0;
        const px_err err =
            n > 0
                ? PX_OK
                : px_task_poll (visit->task, &(struct pollfd){socket, direction, 0}, 1, PX_FOREVER);
        if (err != PX_OK)
            return err;
    }
    return PX_OK;
}

px_err pxi_sandbox_send (const pxi_visit *visit, const void *bytes, size_t size)
{
    return transfer (visit, (char *)(uintptr_t)bytes, size, POLLOUT);
}

px_err pxi_sandbox_receive (const pxi_visit *visit, void *to, size_t size)
{
    return transfer (visit, to, size, POLLIN);
}

static px_err send_layers (pxi_visit *visit, pxi_extent pages)
{
    uint16_t layers[PXI_SEGMENT_PAGES];
    if ((pages.begin | pages.end) % PXI_PAGE ||
        pages.end - pages.begin - 1 >= PXI_REQUEST_BYTES_MAX)
        return PX_ELOST;
    const px_err err = pxi_supply_pages (visit, pages, layers);
    return err == PX_OK ? pxi_sandbox_send (visit, layers, sizeof layers) : err;
}

static px_err send_share (pxi_visit *visit)
{
    const void *share;
    size_t size;
    pthread_mutex_lock (&visit->worker->lock);
    const px_err err = pxi_fetch_ask (visit, PXI_ASK_SHARE, &share, &size);
    pthread_mutex_unlock (&visit->worker->lock);
    if (err != PX_OK)
        return err;
    return size == sizeof (pxi_share) ? pxi_sandbox_send (visit, share, size)
                                      : px_task_fail (visit->task, PXI_SNAPSHOT_GONE);
}

px_err pxi_sandbox_serve (pxi_visit *visit, pxi_chunk_result *head)
{
    px_err err = PX_OK;
    while (err == PX_OK && (err = pxi_supply_await (visit)) == PX_OK &&
           (err = pxi_sandbox_receive (visit, head, sizeof *head)) == PX_OK) {
        if (head->outcome == PXI_SANDBOX_NEEDS_PAGES)
            err = send_layers (visit, head->pages);
        else if (head->outcome == PXI_SANDBOX_NEEDS_SHARE)
            err = send_share (visit);
        else
            break;
    }
    return err;
}
