/* Sends a file through the transport alone, for tests and benchmarks of links.
 *
 *     transfer KEY ADDRESS WORK_US
 *     transfer KEY ADDRESS PAUSE_US FILE MESSAGE_BYTES IN_FLIGHT
 *
 * The first form listens, prints an empty line, and runs until it is killed. For each message it sleeps WORK_US, as a
 * host without free CPU time would, and replies with whether the checksum was right. The second form sends the file in
 * messages, pauses after each reply, and prints the elapsed seconds. */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/digest.h"
#include "base/number.h"
#include "net/transport.h"

typedef struct node {
    pxi_transport *transport;
    useconds_t sleep_us;
    uint64_t n_replies;
    bool listens;
} node;

static void require (bool condition, const char *otherwise)
{
    if (condition)
        return;
    fprintf (stderr, "transfer: %s\n", otherwise);
    exit (1);
}

static pxi_bytes *checksum_of (const pxi_bytes *bytes)
{
    uint64_t sum = pxi_checksum (pxi_bytes_data (bytes), pxi_bytes_size (bytes));
    return pxi_bytes_copy (&sum, sizeof sum);
}

static void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    node *self = context;
    if (self->sleep_us)
        usleep (self->sleep_us);
    if (n_frames == 2) {
        pxi_bytes *sum = checksum_of (frames[1]);
        pxi_bytes *reply = pxi_bytes_copy (pxi_bytes_are_same (sum, frames[0]) ? "y" : "n", 1);
        pxi_bytes_release (sum);
        pxi_transport_send (self->transport, NULL, link, &reply, 1);
    } else {
        require (*(char *)pxi_bytes_data (frames[0]) == 'y', "a message was damaged");
        self->n_replies++;
    }
    pxi_bytes_release_all (frames, n_frames);
}

static void on_unreachable (void *context, const pxi_address *address, pxi_link link)
{
    require (((node *)context)->listens, "the receiver is unreachable");
}

static void notice (void *context, int level, const char *text)
{
    fprintf (stderr, "transfer: %s\n", text);
}

static void arriving (void *context, pxi_link link)
{
}

static void step (node *self)
{
    struct pollfd ready = {.fd = pxi_transport_fd (self->transport), .events = POLLIN};
    pxi_transport_flush (self->transport);
    poll (&ready, 1, 100);
    pxi_transport_step (self->transport, 1);
}

static void send_file (node *self, const char *to, const char *path, uint64_t message_bytes,
                       uint64_t in_flight)
{
    pxi_address address;
    pxi_bytes *file = pxi_bytes_map (open (path, O_RDONLY | O_CLOEXEC));
    require (file && pxi_address_parse (to, &address, NULL) == PX_OK, "bad file or address");
    address.has_streams = true;
    uint64_t began_ns = pxi_clock_ns (), size = pxi_bytes_size (file), n_sent = 0;
    for (uint64_t at = 0; at < size || self->n_replies < n_sent;) {
        if (at >= size || n_sent - self->n_replies >= in_flight) {
            step (self);
            continue;
        }
        pxi_bytes *content = pxi_bytes_part (file, at, pxi_min (message_bytes, size - at));
        pxi_bytes *frames[2] = {checksum_of (content), content};
        require (pxi_transport_send (self->transport, &address, 0, frames, 2) == PX_OK,
                 "cannot send");
        at += message_bytes;
        n_sent++;
    }
    printf ("%.4f\n", (double)(pxi_clock_ns () - began_ns) / 1e9);
    pxi_bytes_release (file);
}

int main (int argc, char **argv)
{
    require (argc == 4 || argc == 7, "see the head of transfer.c for the arguments");
    node self = {.sleep_us = (useconds_t)strtoul (argv[3], NULL, 10), .listens = argc == 4};
    const pxi_transport_config config = {.listen = argc == 4 ? argv[2] : "",
                                         .message_size_max = 64 << 20,
                                         .tcp_only = true,
                                         .key = argv[1],
                                         .events = {.received = received,
                                                    .on_unreachable = on_unreachable,
                                                    .notice = notice,
                                                    .arriving = arriving},
                                         .context = &self};
    require (pxi_transport_new (&config, &self.transport, NULL) == PX_OK, "no transport");
    if (argc == 7) {
        send_file (&self, argv[2], argv[4], strtoull (argv[5], NULL, 10),
                   strtoull (argv[6], NULL, 10));
        pxi_transport_free (&self.transport);
        return 0;
    }
    puts ("");
    fflush (stdout);
    for (;;)
        step (&self);
}
