/* Transports for tests, which the test itself drives: everything waits for events, with a deadline against hanging.
 * TCP_ONLY is the build's. */
#ifndef TESTS_CONFORM_NODES_H
#define TESTS_CONFORM_NODES_H

#include <criterion/criterion.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/clock.h"
#include "net/transport.h"

static const char *key;            /* file of the nodes that are opened next; NULL = none */
static const char *transport_name; /* of those nodes; NULL = the default */

enum { NODES_MAX = 16, MESSAGE_SIZE_MAX = 16 << 20 };

struct node {
    pxi_transport *transport;
    pxi_address address;
    bool echo; /* answers each message along its link */
    uint64_t n_received, n_unreachable, n_out_of_order;
    uint64_t next[NODES_MAX]; /* per sender: numbered messages come in order */
    pxi_link link;            /* of the last message */
    pxi_address unreachable;  /* the last one */
    pxi_bytes *last;          /* last frame of the last message */
    uint32_t n_frames;
    char notice[3000]; /* all of them, one after the other */
};

/* ---- callbacks ------------------------------------------------------------------------------- */

struct number {
    uint32_t sender;
    uint64_t count;
};

static inline void check_order (struct node *node, const pxi_bytes *first)
{
    struct number number;
    if (pxi_bytes_size (first) != sizeof number)
        return;
    memcpy (&number, pxi_bytes_data (first), sizeof number);
    if (number.sender >= NODES_MAX || node->next[number.sender]++ != number.count)
        node->n_out_of_order++;
}

static inline void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    struct node *node = context;
    node->n_received++;
    node->link = link;
    node->n_frames = n_frames;
    check_order (node, frames[0]);
    pxi_bytes_release (node->last);
    node->last = pxi_bytes_acquire (frames[n_frames - 1]);
    if (node->echo) {
        pxi_transport_send (node->transport, NULL, link, frames, n_frames);
        return;
    }
    for (uint32_t i = 0; i < n_frames; i++)
        pxi_bytes_release (frames[i]);
}

static inline void on_unreachable (void *context, const pxi_address *address, pxi_link link)
{
    struct node *node = context;
    node->n_unreachable++;
    node->unreachable = *address;
}

static inline void notice (void *context, int level, const char *text)
{
    struct node *node = context;
    size_t used = strlen (node->notice);
    snprintf (node->notice + used, sizeof node->notice - used, "%s\n", text);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static inline px_err node_open (struct node *node, const char *listen, uint32_t links_max,
                                uint64_t size_max)
{
    pxi_transport_config config = {
        .listen = listen,
        .message_size_max = size_max,
        .tcp_only = TCP_ONLY,
        .name = transport_name,
        .key = key,
        .links_max = links_max,
        .events = {.received = received, .on_unreachable = on_unreachable, .notice = notice},
        .context = node};
    char why[PX_WHY_SIZE] = "";
    memset (node, 0, sizeof *node);
    px_err err = pxi_transport_new (&config, &node->transport, why);
    if (err == PX_OK && listen[0])
        cr_assert_eq (
            pxi_address_parse (pxi_transport_endpoint (node->transport), &node->address, why),
            PX_OK);
    return err;
}

static inline void node_start (struct node *node, const char *listen)
{
    cr_assert_eq (node_open (node, listen, 0, MESSAGE_SIZE_MAX), PX_OK);
}

static inline void node_close (struct node *node)
{
    pxi_transport_free (&node->transport);
    pxi_bytes_release (node->last);
    node->last = NULL;
}

static inline px_err node_send (struct node *node, const pxi_address *address, pxi_link link,
                                const void *data, size_t size)
{
    pxi_bytes *frame = pxi_bytes_copy (data, size);
    return pxi_transport_send (node->transport, address, link, &frame, 1);
}

static inline uint64_t links_of (const struct node *node)
{
    pxi_transport_stats stats;
    pxi_transport_count (node->transport, &stats);
    return stats.links;
}

static inline uint64_t refused_by (const struct node *node)
{
    pxi_transport_stats stats;
    pxi_transport_count (node->transport, &stats);
    return stats.refused;
}

/* Wait for a descriptor to be readable, then step those that are. False = nothing happened. */
static inline bool pump (struct node **nodes, size_t n_nodes, int timeout_ms)
{
    struct pollfd fds[NODES_MAX];
    for (size_t i = 0; i < n_nodes; i++)
        pxi_transport_flush (nodes[i]->transport);
    for (size_t i = 0; i < n_nodes; i++)
        fds[i] = (struct pollfd){.fd = pxi_transport_fd (nodes[i]->transport), .events = POLLIN};
    if (poll (fds, n_nodes, timeout_ms) <= 0)
        return false;
    for (size_t i = 0; i < n_nodes; i++)
        if (fds[i].revents)
            pxi_transport_step (nodes[i]->transport, 64);
    return true;
}

#define DEADLINE_S 30 /* against hanging */
#define PUMP_UNTIL(condition, ...)                                                                 \
    do {                                                                                           \
        struct node *pumped[] = {__VA_ARGS__};                                                     \
        uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;                             \
        while (!(condition) && pxi_clock_ns () < until_ns)                                         \
            pump (pumped, sizeof pumped / sizeof pumped[0], 100);                                  \
        cr_assert (condition, "not within %d s: %s", DEADLINE_S, #condition);                      \
    } while (0)

#endif
