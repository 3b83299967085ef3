/* The relay of relay.h: one thread that copies between pairs of sockets. */
#include "relay.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

enum { SOCKETS_MAX = 32, CHUNK = 16384, CHUNK_MS = 8, LOOK_MS = 20 };

static struct sockaddr_in loopback (uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons (port), .sin_addr = {htonl (INADDR_LOOPBACK)}};
}

static void close_pair (struct pollfd *sockets, int i)
{
    for (int end = 0; end < 2 && sockets[i ^ end].fd >= 0; end++) {
        close (sockets[i ^ end].fd);
        sockets[i ^ end] = (struct pollfd){.fd = -1};
    }
}

static void accept_pair (const test_relay *relay, struct pollfd *sockets, int peer)
{
    const struct sockaddr_in target = loopback (relay->ports[peer]);
    int i = 0;
    while (i < SOCKETS_MAX - 2 && sockets[i].fd >= 0)
        i += 2;
    close_pair (sockets, i);
    sockets[i] =
        (struct pollfd){accept4 (relay->listeners[peer], NULL, NULL, SOCK_CLOEXEC), POLLIN, 0};
    sockets[i + 1] = (struct pollfd){socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), POLLIN, 0};
    if (connect (sockets[i + 1].fd, (const struct sockaddr *)&target, sizeof target) != 0)
        close_pair (sockets, i);
}

static void copy (test_relay *relay, struct pollfd *sockets, int i)
{
    char chunk[CHUNK];
    ssize_t n = read (sockets[i].fd, chunk, sizeof chunk);
    if (n <= 0 || send (sockets[i ^ 1].fd, chunk, (size_t)n, MSG_NOSIGNAL) != n) {
        close_pair (sockets, i);
        return;
    }
    relay->n_bytes += (uint64_t)n;
    if (relay->is_slow)
        poll (NULL, 0, (int)(n * CHUNK_MS / CHUNK));
    if (!relay->break_at || relay->n_bytes < relay->break_at)
        return;
    relay->break_at = 0;
    for (int j = 0; j < SOCKETS_MAX; j += 2)
        close_pair (sockets, j);
}

static void *run (void *argument)
{
    test_relay *relay = argument;
    struct pollfd sockets[SOCKETS_MAX + 2] = {[SOCKETS_MAX] = {relay->listeners[0], POLLIN, 0},
                                              {relay->listeners[1], POLLIN, 0}};
    for (int i = 0; i < SOCKETS_MAX; i++)
        sockets[i].fd = -1;
    while (!relay->is_ended) {
        if (poll (sockets, SOCKETS_MAX + 2, LOOK_MS) <= 0)
            continue;
        for (int i = 0; i < SOCKETS_MAX; i++) {
            if (sockets[i].revents)
                copy (relay, sockets, i);
        }
        for (int peer = 0; peer < 2; peer++) {
            if (sockets[SOCKETS_MAX + peer].revents)
                accept_pair (relay, sockets, peer);
        }
    }
    for (int i = 0; i < SOCKETS_MAX; i += 2)
        close_pair (sockets, i);
    return NULL;
}

/* Return a socket that listens at a free port. */
static int listen_anywhere (char address[64], uint16_t *port)
{
    struct sockaddr_in own = loopback (0);
    socklen_t size = sizeof own;
    int fd = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq (bind (fd, (const struct sockaddr *)&own, size), 0);
    cr_assert_eq (listen (fd, SOCKETS_MAX), 0);
    cr_assert_eq (getsockname (fd, (struct sockaddr *)&own, &size), 0);
    *port = ntohs (own.sin_port);
    snprintf (address, 64, "tcp://127.0.0.1:%u", *port);
    return fd;
}

void relay_open (test_relay *relay)
{
    int reserved[2];
    uint16_t port;
    *relay = (test_relay){0};
    for (int i = 0; i < 2; i++) {
        relay->listeners[i] = listen_anywhere (relay->announce[i], &port);
        reserved[i] = listen_anywhere (relay->listen[i], &relay->ports[i]);
    }
    close (reserved[0]);
    close (reserved[1]);
    cr_assert_eq (pthread_create (&relay->thread, NULL, run, relay), 0);
}

void relay_close (test_relay *relay)
{
    relay->is_ended = true;
    cr_assert_eq (pthread_join (relay->thread, NULL), 0);
    close (relay->listeners[0]);
    close (relay->listeners[1]);
}
