/* Orders of events in the transport that are rare on a real network. */
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "net/state.h"

static uint64_t woken_link; /* the next batch of epoll has a tick, and then this link; 0 = none */

int __real_epoll_wait (int epoll, struct epoll_event *events, int n_max, int timeout_ms);
int __wrap_epoll_wait (int epoll, struct epoll_event *events, int n_max, int timeout_ms);
int __wrap_epoll_wait (int epoll, struct epoll_event *events, int n_max, int timeout_ms)
{
    if (!woken_link)
        return __real_epoll_wait (epoll, events, n_max, timeout_ms);
    events[0] = (struct epoll_event){.events = EPOLLIN, .data.u64 = PXI_ID_TIMER};
    events[1] = (struct epoll_event){.events = EPOLLIN, .data.u64 = woken_link};
    woken_link = 0;
    return 2;
}

/* Return a socket that has a port but does not listen, so that no connection to it is ever made. */
static int reserve_address (pxi_address *address)
{
    struct sockaddr_in name = {.sin_family = AF_INET, .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    socklen_t size = sizeof name;
    char text[64];
    int fd = socket (AF_INET, SOCK_STREAM, 0);
    cr_assert_eq (bind (fd, (struct sockaddr *)&name, size), 0);
    cr_assert_eq (getsockname (fd, (struct sockaddr *)&name, &size), 0);
    snprintf (text, sizeof text, "tcp://127.0.0.1:%u", ntohs (name.sin_port));
    cr_assert_eq (pxi_address_parse (text, address, NULL), PX_OK);
    return fd;
}

static void receive_nothing (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    cr_assert_fail ("nobody has sent a message");
}

Test (net_races, a_link_that_a_tick_has_given_up_does_not_stay_ready)
{
    const pxi_transport_config config = {
        .listen = "", .message_size_max = 1024, .events.received = receive_nothing};
    pxi_transport *transport;
    pxi_address address;
    int reserved = reserve_address (&address);
    cr_assert_eq (pxi_transport_new (&config, &transport, NULL), PX_OK);
    pxi_wake_tick (transport, true);
    cr_assert_eq (poll (&(struct pollfd){.fd = transport->timer, .events = POLLIN}, 1, -1), 1);

    /* The link waits for a connection that is overdue. Its message keeps it open, and cannot expire. */
    pxi_dealer *link = pxi_dealer_open (transport, &address, false);
    pxi_bytes *frame = pxi_bytes_new (0);
    cr_assert (pxi_outbox_add (&link->outbox, &frame, 1, INT64_MAX));
    pxi_dealer_reached (transport, &address, 0);
    cr_assert_not_null (link->source.socket);
    pxi_list_add_last (&transport->waiting, &link->in_waiting);
    link->due_ns = 0;

    woken_link = link->source.id;
    pxi_transport_step (transport, 100);
    cr_assert_null (link->source.socket, "the tick has closed the socket");
    cr_assert (pxi_list_is_empty (&transport->ready), "the loop would spin on the closed socket");
    pxi_transport_free (&transport);
    close (reserved);
}
