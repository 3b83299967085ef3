/* Links to other hosts without ZeroMQ, plain and encrypted: how they come about, what passes what, what strangers can
 * do. Everything waits for events, with a deadline against hanging. */
#include <criterion/criterion.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <netinet/in.h>

#include <peerexec/peer.h>

#include "base/clock.h"
#include "base/prng.h"
#include "key.h"
#include "leak.h"
#include "net/part.h"
#include "net/transport.h"

enum { FRAME_SIZE_MAX = 64 << 20, LARGE = 24 << 20, DEADLINE_S = 20, SEEN_MAX = 64 };

/* KEYED: all the same, encrypted. */
static char key_path[32];
static const char *key; /* of the nodes that are opened next; NULL = none */

static void begin (void)
{
    if (KEYED)
        key = test_key (key_path);
}

TestSuite (stream, .init = begin);

struct node {
    pxi_transport *transport;
    pxi_address address;
    pxi_link link; /* of the last message */
    uint32_t n_received, n_unreachable, n_arriving;
    size_t sizes[SEEN_MAX]; /* of their last frames, in the order in which they came */
    pxi_bytes *largest;
    char notice[600];
};

static void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    struct node *node = context;
    pxi_bytes *last = frames[n_frames - 1];
    node->link = link;
    if (node->n_received < SEEN_MAX)
        node->sizes[node->n_received] = pxi_bytes_size (last);
    node->n_received++;
    if (pxi_bytes_size (last) > pxi_bytes_size (node->largest)) {
        pxi_bytes_release (node->largest);
        node->largest = pxi_bytes_acquire (last);
    }
    pxi_bytes_release_all (frames, n_frames);
}

static void arriving (void *context, pxi_link link)
{
    ((struct node *)context)->n_arriving++;
}

static void on_unreachable (void *context, const pxi_address *address, pxi_link link)
{
    ((struct node *)context)->n_unreachable++;
}

static void notice (void *context, int level, const char *text)
{
    struct node *node = context;
    if (level <= PX_LOG_WARNING)
        snprintf (node->notice, sizeof node->notice, "%s", text);
}

static void node_open (struct node *node, const char *listen)
{
    const pxi_transport_config config = {.listen = listen,
                                         .message_size_max = FRAME_SIZE_MAX,
                                         .tcp_only = true,
                                         .key = key,
                                         .events = {.received = received,
                                                    .on_unreachable = on_unreachable,
                                                    .notice = notice,
                                                    .arriving = arriving},
                                         .context = node};
    memset (node, 0, sizeof *node);
    cr_assert_eq (pxi_transport_new (&config, &node->transport, NULL), PX_OK);
    if (!listen[0])
        return;
    cr_assert_eq (
        pxi_address_parse (pxi_transport_endpoint (node->transport), &node->address, NULL), PX_OK);
    node->address.has_streams = pxi_transport_takes_streams (node->transport);
    cr_assert (node->address.has_streams);
}

static void node_close (struct node *node)
{
    pxi_transport_free (&node->transport);
    pxi_bytes_release (node->largest);
    node->largest = NULL;
}

static px_err send_bytes (struct node *node, const pxi_address *address, pxi_link link,
                          pxi_bytes *bytes)
{
    pxi_bytes *frames[2] = {pxi_bytes_copy ("envelope", 8), bytes};
    return pxi_transport_send (node->transport, address, link, frames, 2);
}

static px_err send_small (struct node *node, const pxi_address *address, pxi_link link)
{
    return send_bytes (node, address, link, pxi_bytes_copy ("small", 5));
}

static void pump (struct node *a, struct node *b)
{
    struct node *both[2] = {a, b};
    struct pollfd fds[2] = {{.fd = -1}, {.fd = -1}};
    for (int i = 0; i < 2; i++) {
        if (both[i]) {
            pxi_transport_flush (both[i]->transport);
            fds[i] = (struct pollfd){.fd = pxi_transport_fd (both[i]->transport), .events = POLLIN};
        }
    }
    if (poll (fds, 2, 100) <= 0)
        return;
    for (int i = 0; i < 2; i++) {
        if (fds[i].revents)
            pxi_transport_step (both[i]->transport, 16);
    }
}

#define PUMP_UNTIL(condition, a, b)                                                                \
    do {                                                                                           \
        uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;                             \
        while (!(condition) && pxi_clock_ns () < until_ns)                                         \
            pump (a, b);                                                                           \
        cr_assert (condition, "not within %d s: %s", DEADLINE_S, #condition);                      \
    } while (0)

static uint64_t bytes_spared (const struct node *node)
{
    pxi_transport_stats stats;
    pxi_transport_count (node->transport, &stats);
    return stats.bytes_spared;
}

static bool is_stream (pxi_link link)
{
    return link >> 62 == 1;
}

/* The first messages go by ZeroMQ, while the connection is made. */
static void connect_nodes (struct node *from, struct node *to)
{
    for (uint64_t give_up_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;
         !is_stream (to->link) && pxi_clock_ns () < give_up_ns;) {
        uint32_t before = to->n_received;
        cr_assert_eq (send_small (from, &to->address, 0), PX_OK);
        PUMP_UNTIL (to->n_received > before, from, to);
    }
    cr_assert (is_stream (to->link));
}

static pxi_bytes *make_large (uint64_t seed)
{
    pxi_bytes *bytes = pxi_bytes_new (LARGE);
    uint64_t *at = pxi_bytes_data (bytes);
    pxi_prng prng;
    pxi_prng_init (&prng, seed);
    for (size_t i = 0; i < LARGE / sizeof *at; i++)
        at[i] = pxi_prng_next (&prng);
    return bytes;
}

/* ---- */

Test (stream, a_link_without_zeromq_comes_about_by_itself_and_is_answered)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t before = b.n_received;
    cr_assert_eq (send_small (&a, NULL, a.link), PX_OK);
    PUMP_UNTIL (b.n_received > before, &a, &b);
    cr_expect (is_stream (b.link));
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (stream, small_messages_pass_a_large_one_which_arrives_whole)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t first = a.n_received;
    pxi_bytes *large = make_large (1);
    cr_assert_eq (send_bytes (&b, &a.address, 0, pxi_bytes_acquire (large)), PX_OK);
    cr_expect_neq (pxi_transport_large (b.transport).number, 0);
    cr_assert_eq (send_small (&b, &a.address, 0), PX_OK);
    cr_expect_eq (pxi_transport_large (b.transport).number, 0);
    PUMP_UNTIL (a.n_received == first + 2, &a, &b);
    cr_expect_eq (a.sizes[first], 5, "%zu", a.sizes[first]);
    cr_expect_eq (a.sizes[first + 1], LARGE);
    cr_expect (memcmp (pxi_bytes_data (a.largest), pxi_bytes_data (large), LARGE) == 0);
    pxi_bytes_release (large);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* Two messages that are sent together take turns, so the smaller one is through first. */
Test (stream, large_messages_take_turns)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t first = a.n_received;
    cr_assert_eq (send_bytes (&b, &a.address, 0, make_large (1)), PX_OK);
    cr_assert_eq (send_bytes (&b, &a.address, 0, pxi_bytes_copy (key_path, 0)), PX_OK);
    pxi_bytes *half = pxi_bytes_new (LARGE / 2);
    memset (pxi_bytes_data (half), 'h', LARGE / 2);
    cr_assert_eq (send_bytes (&b, &a.address, 0, half), PX_OK);
    PUMP_UNTIL (a.n_received == first + 3, &a, &b);
    cr_expect_eq (a.sizes[first], 0);
    cr_expect_eq (a.sizes[first + 1], LARGE / 2);
    cr_expect_eq (a.sizes[first + 2], LARGE);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (stream, what_is_under_way_is_known_and_can_be_stopped)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t before = b.n_received;
    cr_assert_eq (send_small (&a, NULL, a.link), PX_OK);
    PUMP_UNTIL (b.n_received > before, &a, &b);
    uint32_t first = a.n_received;
    uint64_t now_ns = pxi_clock_ns ();
    cr_expect_eq (pxi_transport_sending_since_ns (b.transport, b.link), 0);
    cr_assert_eq (send_bytes (&b, &a.address, 0, make_large (1)), PX_OK);
    pxi_large large = pxi_transport_large (b.transport);
    pxi_transport_flush (b.transport); /* nobody reads yet: the socket is full */
    cr_expect_geq (pxi_transport_sending_since_ns (b.transport, b.link), now_ns);
    pxi_transport_drop (b.transport, large);
    cr_assert_eq (send_small (&b, &a.address, 0), PX_OK);
    PUMP_UNTIL (a.n_received == first + 1, &a, &b);
    cr_expect_eq (a.sizes[first], 5);
    PUMP_UNTIL (pxi_transport_sending_since_ns (b.transport, b.link) == 0, &a, &b);
    cr_assert_eq (send_bytes (&b, &a.address, 0, make_large (2)), PX_OK);
    PUMP_UNTIL (a.n_received == first + 2, &a, &b);
    cr_expect_eq (a.sizes[first + 1], LARGE, "the link goes on after it");
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* The second transfer of the same bytes goes on where the first one stopped. */
Test (stream, a_payload_that_was_stopped_is_not_sent_again_from_its_beginning)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t first = a.n_received;
    pxi_bytes *large = make_large (3);
    cr_assert_eq (send_bytes (&b, &a.address, 0, pxi_bytes_acquire (large)), PX_OK);
    pxi_large number = pxi_transport_large (b.transport);
    PUMP_UNTIL (a.n_arriving > 0, &a, &b);
    for (int i = 0; i < 3; i++) /* a link sends 4 MiB in a pass at most */
        pump (&a, &b);
    pxi_transport_drop (b.transport, number);
    cr_assert_eq (send_small (&b, &a.address, 0), PX_OK);
    PUMP_UNTIL (a.n_received == first + 1, &a, &b);
    cr_assert_eq (a.sizes[first], 5, "it was not stopped");
    cr_expect_eq (bytes_spared (&b), 0);
    cr_assert_eq (send_bytes (&b, &a.address, 0, pxi_bytes_acquire (large)), PX_OK);
    PUMP_UNTIL (a.n_received == first + 2, &a, &b);
    cr_expect (memcmp (pxi_bytes_data (a.largest), pxi_bytes_data (large), LARGE) == 0);
    cr_expect_gt (bytes_spared (&b), 0);
    pxi_bytes_release (large);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* It was frozen, or its host: who sends is told, and has the memory back. */
Test (stream, a_large_message_that_nobody_reads_ends_its_link)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    connect_nodes (&b, &a);
    uint32_t first = a.n_received;
    cr_assert_eq (send_bytes (&b, &a.address, 0, make_large (1)), PX_OK);
    PUMP_UNTIL (b.n_unreachable > 0, &b, NULL);
    PUMP_UNTIL (!is_stream (a.link) || a.n_received > first, &a,
                (send_small (&b, &a.address, 0), &b));
    cr_expect_eq (a.sizes[first], 5);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* ---- strangers */

static int stranger (const struct node *node)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons (node->address.port)};
    at.sin_addr.s_addr = htonl (INADDR_LOOPBACK);
    int fd = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_geq (fd, 0);
    cr_assert_eq (connect (fd, (struct sockaddr *)&at, sizeof at), 0, "%s", strerror (errno));
    return fd;
}

static bool is_closed (int fd)
{
    char bytes[256];
    ssize_t n = recv (fd, bytes, sizeof bytes, MSG_DONTWAIT);
    return n == 0 || (n < 0 && errno != EAGAIN);
}

Test (stream, strangers_are_turned_away_and_told_of)
{
    static const pxi_part_header valid = {PXI_PART_WHOLE, PXI_PART_VERSION, 1, 0, 4};
    static const char web[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const struct {
        const void *bytes;
        size_t size;
    } table[] = {{web, sizeof web - 1}, {"", 0}, {&valid, KEYED ? sizeof valid : 4}};
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        int fd = stranger (&a);
        a.notice[0] = '\0';
        cr_assert_eq (send (fd, table[i].bytes, table[i].size, MSG_NOSIGNAL),
                      (ssize_t)table[i].size);
        PUMP_UNTIL (is_closed (fd), &a, NULL);
        close (fd);
        pxi_transport_stats stats;
        PUMP_UNTIL ((pxi_transport_count (a.transport, &stats), stats.refused > i), &a, NULL);
        cr_expect_eq (stats.refused, i + 1);
        cr_expect_eq (stats.messages_received, 0);
    }
    connect_nodes (&b, &a);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* The peer's first message went another way, and there is no second one. The stranger comes later, and goes after as
 * long. */
Test (stream, a_peer_that_says_nothing_more_is_no_stranger)
{
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    node_open (&b, "");
    cr_assert_eq (send_small (&b, &a.address, 0), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a, &b);
    int fd = stranger (&a);
    PUMP_UNTIL (is_closed (fd), &a, &b);
    close (fd);
    pxi_transport_stats stats;
    pxi_transport_count (a.transport, &stats);
    cr_expect_eq (stats.refused, 1, "%u", (unsigned)stats.refused);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

#if KEYED
/* ZeroMQ refuses it as well, so nothing arrives at all. */
Test (stream, another_key_does_not_open_the_port)
{
    char other_path[32];
    struct node a, b;
    node_open (&a, "tcp://127.0.0.1:*");
    key = test_key (other_path);
    node_open (&b, "");
    for (int i = 0; i < 3; i++)
        send_small (&b, &a.address, 0);
    PUMP_UNTIL (strstr (a.notice, "key"), &a, &b);
    cr_expect_eq (a.n_received, 0);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}
#endif
