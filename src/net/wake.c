/* How a transport that sleeps is woken: see zmq.c. */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <zmq.h>

#include "base/assert.h"
#include "net/state.h"

enum { TICK_MS = 250 }; /* between looks at outboxes that wait */

void pxi_wake_kick (pxi_transport *transport, bool on)
{
    uint64_t count = 1;
    if (on == transport->kicked)
        return;
    transport->kicked = on;
    ssize_t n = on ? write (transport->kick, &count, sizeof count)
                   : read (transport->kick, &count, sizeof count);
    PXI_ASSERT (n == sizeof count);
}

/* A tick may have closed the socket since epoll reported it. Reading would then fail without end. */
void pxi_wake_ready (pxi_transport *transport, pxi_source *source)
{
    if (source->socket && !pxi_list_holds (&source->in_ready))
        pxi_list_add_last (&transport->ready, &source->in_ready);
}

void pxi_wake_tick (pxi_transport *transport, bool on)
{
    if (on == transport->ticking)
        return;
    struct itimerspec spec = {0};
    if (on)
        spec.it_value.tv_nsec = spec.it_interval.tv_nsec = TICK_MS * (long)PXI_MS;
    transport->ticking = on;
    PXI_ASSERT (timerfd_settime (transport->timer, 0, &spec, NULL) == 0);
}

bool pxi_wake_watch (pxi_transport *transport, int fd, uint64_t id)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = id};
    return epoll_ctl (transport->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

int pxi_wake_fd (void *socket)
{
    int fd = -1;
    size_t size = sizeof fd;
    return zmq_getsockopt (socket, ZMQ_FD, &fd, &size) == 0 ? fd : -1;
}

int pxi_wake_events (void *socket)
{
    int events = 0;
    size_t size = sizeof events;
    return zmq_getsockopt (socket, ZMQ_EVENTS, &events, &size) == 0 ? events : 0;
}

void pxi_wake_report (void *context, const pxi_address *address, pxi_link link)
{
    pxi_transport *transport = context;
    if (transport->n_reports < PXI_REPORTS_MAX)
        transport->reports[transport->n_reports++] = (pxi_report_lost){*address, link};
    pxi_wake_kick (transport, true);
}
