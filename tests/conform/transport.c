/* The promises of each transport to the agent. Everything waits for events, with a
 * deadline against hanging; nothing sleeps. */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include <zmq.h>

#include "base/clock.h"
#include "base/prng.h"
#include "key.h"
#include "leak.h"
#include "net/key.h"
#include "net/part.h"
#include "net/transport.h"
#include "nodes.h"

/* With TEST_KEYS in the environment all is encrypted, by a file with one key or with several. */
static char key_path[32];

static void begin (void)
{
    const char *keys = getenv ("TEST_KEYS");
    if (keys)
        key = strcmp (keys, "several") ? test_key (key_path) : test_keys (key_path);
}

TestSuite (transport, .init = begin);

/* ---- exchange -------------------------------------------------------------------------------- */

Test (transport, echoes_both_ways)
{
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "tcp://127.0.0.1:*");
    a.echo = true;
    cr_assert_eq (node_send (&b, &a.address, 0, "one", 3), PX_OK);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    cr_expect (pxi_bytes_size (b.last) == 3 && memcmp (pxi_bytes_data (b.last), "one", 3) == 0);
    cr_expect_eq (links_of (&b), 1);
    cr_expect_eq (links_of (&a), 0, "an answer needs no link of its own");
    a.echo = false;
    b.echo = true;
    cr_assert_eq (node_send (&a, &b.address, 0, "two", 3), PX_OK);
    PUMP_UNTIL (a.n_received == 2, &a, &b);
    cr_expect (pxi_bytes_size (a.last) == 3 && memcmp (pxi_bytes_data (a.last), "two", 3) == 0);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, one_that_does_not_listen_is_answered)
{
    struct node server, client;
    node_start (&server, "tcp://127.0.0.1:*");
    node_start (&client, "");
    cr_expect_str_eq (pxi_transport_endpoint (client.transport), "");
    cr_assert_eq (node_send (&client, &server.address, 0, "hello", 5), PX_OK);
    PUMP_UNTIL (server.n_received == 1, &server, &client);
    pxi_address nowhere = {0};
    cr_assert_eq (node_send (&server, &nowhere, server.link, "answer", 6), PX_OK);
    PUMP_UNTIL (client.n_received == 1, &server, &client);
    cr_assert_eq (node_send (&client, NULL, client.link, "again", 5), PX_OK);
    PUMP_UNTIL (server.n_received == 2, &server, &client);
    node_close (&client);
    PUMP_UNTIL (node_send (&server, NULL, server.link, "late", 4) == PX_EAGAIN, &server);
    node_close (&server);
    TEST_NO_LEAKS ();
}

Test (transport, ipv6_and_names_work_where_the_host_has_them)
{
    struct node a, b;
    if (node_open (&a, "tcp://[::1]:*", 0, MESSAGE_SIZE_MAX) == PX_OK) {
        cr_expect_eq (a.address.kind, 6);
        node_start (&b, "");
        cr_assert_eq (node_send (&b, &a.address, 0, "six", 3), PX_OK);
        PUMP_UNTIL (a.n_received == 1, &a, &b);
        node_close (&b);
        node_close (&a);
    }
    node_start (&a, "localhost:0");
    cr_expect_eq (a.address.kind, 4);
    cr_expect_str_eq (a.notice, "");
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (transport, large_frames_arrive_whole_and_aligned)
{
    enum { SIZE = 8 << 20, ROUNDS = 4 };
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    for (uint64_t round = 1; round <= ROUNDS; round++) {
        pxi_bytes *frames[3] = {pxi_bytes_copy ("envelope", 8), pxi_bytes_new (0),
                                pxi_bytes_new (SIZE)};
        uint8_t *data = pxi_bytes_data (frames[2]);
        for (size_t i = 0; i < SIZE; i++)
            data[i] = (uint8_t)(i * 2654435761u >> 13 ^ round);
        pxi_bytes *kept = pxi_bytes_acquire (frames[2]);
        cr_assert_eq (pxi_transport_send (b.transport, &a.address, 0, frames, 3), PX_OK);
        PUMP_UNTIL (a.n_received == round, &a, &b);
        cr_expect_eq (a.n_frames, 3);
        cr_assert_eq (pxi_bytes_size (a.last), SIZE);
        cr_expect_eq ((uintptr_t)pxi_bytes_data (a.last) % 16, 0);
        cr_expect (memcmp (pxi_bytes_data (a.last), data, SIZE) == 0);
        pxi_bytes_release (kept);
    }
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* However they travel: what is added to a frame on the way counts for nothing. */
Test (transport, a_frame_of_the_limit_arrives)
{
    enum { LIMIT = 1 << 20 };
    struct node a, b;
    static char data[LIMIT];
    cr_assert_eq (node_open (&a, "tcp://127.0.0.1:*", 0, LIMIT), PX_OK);
    cr_assert_eq (node_open (&b, "", 0, LIMIT), PX_OK);
    a.echo = true;
    cr_assert_eq (node_send (&b, &a.address, 0, data, LIMIT), PX_OK);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    cr_expect_eq (pxi_bytes_size (b.last), LIMIT);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* Each sender's messages come once and in order, however little is read at a time. */
Test (transport, many_small_messages_of_several_senders_come_once_and_in_order)
{
    enum { SENDERS = 4, EACH = 3000 };
    struct node all[SENDERS + 1];
    uint64_t sent[SENDERS] = {0};
    struct node *a = &all[SENDERS];
    node_start (a, "tcp://127.0.0.1:*");
    for (int i = 0; i < SENDERS; i++)
        node_start (&all[i], "");
    uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;
    while (a->n_received < SENDERS * EACH && pxi_clock_ns () < until_ns) {
        for (uint32_t i = 0; i < SENDERS; i++) {
            /* At most this far ahead, so that no queue is ever full. */
            while (sent[i] < EACH && sent[i] < a->next[i] + 100) {
                struct number number = {i, sent[i]++};
                cr_assert_eq (node_send (&all[i], &a->address, 0, &number, sizeof number), PX_OK);
            }
            pxi_transport_step (all[i].transport, 1);
        }
        struct node *one[] = {a};
        pump (one, 1, 10);
    }
    cr_expect_eq (a->n_received, SENDERS * EACH);
    cr_expect_eq (a->n_out_of_order, 0);
    for (int i = 0; i <= SENDERS; i++)
        node_close (&all[i]);
    TEST_NO_LEAKS ();
}

/* The descriptors alone must wake a loop that sleeps: zmq's are edge-triggered, and sends swallow
 * edges. */
Test (transport, no_wake_up_is_lost)
{
    enum { ROUNDS = 10000, AHEAD = 20 };
    struct node a, b;
    struct node *both[] = {&a, &b};
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "tcp://127.0.0.1:*");
    b.echo = true;
    uint64_t sent = 0;
    while (a.n_received < ROUNDS) {
        while (sent < ROUNDS && sent < a.n_received + AHEAD) {
            cr_assert_eq (node_send (&a, &b.address, 0, "x", 1), PX_OK);
            sent++;
        }
        cr_assert (pump (both, 2, 1000 * DEADLINE_S), "asleep with %llu of %llu answered",
                   (unsigned long long)a.n_received, (unsigned long long)sent);
    }
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* The same for a sender whose queue is full when it goes to sleep. */
Test (transport, what_waits_for_a_full_queue_leaves_when_there_is_room)
{
    enum { ROUNDS = 800, BURST = 250 };
    struct node a, b;
    struct node *both[] = {&a, &b};
    node_start (&a, "");
    node_start (&b, "tcp://127.0.0.1:*");
    for (uint64_t round = 1; round <= ROUNDS; round++) {
        for (int i = 0; i < BURST; i++)
            cr_assert_eq (node_send (&a, &b.address, 0, "x", 1), PX_OK);
        while (b.n_received < round * BURST)
            cr_assert (pump (both, 2, 1000 * DEADLINE_S), "asleep in round %llu",
                       (unsigned long long)round);
    }
    cr_expect_eq (a.n_unreachable, 0);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, an_idle_one_is_not_woken)
{
    struct node a, b;
    struct node *both[] = {&a, &b};
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a, &b);
    int n = 0;
    while (pump (both, 2, 300)) /* quiet for 300 ms, which is a tick and more */
        cr_assert_lt (++n, 50, "woken again and again");
    cr_expect_not (pxi_transport_step (a.transport, 64));
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* ---- peers that come, go, freeze ------------------------------------------------------------- */

/* A port of this test's own, at which nobody listens. A bound socket keeps it until the test ends, so that no test
 * beside this one is given it by chance; a node of this test may listen there all the same. */
static pxi_address free_port (void)
{
    pxi_address address = {.kind = 4, .ip = {127, 0, 0, 1}};
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    socklen_t size = sizeof at;
    int on = 1, keeper = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq (setsockopt (keeper, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), 0);
    cr_assert_eq (bind (keeper, (struct sockaddr *)&at, sizeof at), 0);
    cr_assert_eq (getsockname (keeper, (struct sockaddr *)&at, &size), 0);
    address.port = ntohs (at.sin_port);
    return address;
}

Test (transport, what_is_sent_before_the_peer_listens_arrives)
{
    struct node a, b;
    char endpoint[64];
    pxi_address address = free_port ();
    pxi_address_print (&address, endpoint);
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &address, 0, "early", 5), PX_OK);
    struct node *one[] = {&a};
    pump (one, 1, 0);
    node_start (&b, endpoint);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    cr_expect_eq (a.n_unreachable, 0);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, a_peer_that_is_not_there_is_reported_and_not_called_again)
{
    struct node a;
    pxi_address address = free_port ();
    node_start (&a, "");
    for (int i = 0; i < 10; i++)
        cr_assert_eq (node_send (&a, &address, 0, "anybody?", 8), PX_OK);
    /* once the last message has been given up */
    PUMP_UNTIL (strstr (a.notice, "nothing listens at that address"), &a);
    cr_expect_geq (a.n_unreachable, 1);
    cr_expect (pxi_address_same (&a.unreachable, &address));
    cr_expect_eq (links_of (&a), 0);
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (transport, what_waits_is_bounded)
{
    struct node a;
    px_err err = PX_OK;
    pxi_address address = free_port ();
    node_start (&a, "");
    int n = 0;
    while (n < 10000 && err == PX_OK) {
        err = node_send (&a, &address, 0, "x", 1);
        n++;
    }
    cr_expect_eq (err, PX_EAGAIN);
    cr_expect_lt (n, 1000);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* Messages sent before the restart are delivered to the old process, or the link is reported. Later
 * ones reach the new process. */
Test (transport, a_peer_that_restarts_at_the_same_port_is_reached_again)
{
    struct node a, b;
    char endpoint[64];
    pxi_address address = free_port ();
    pxi_address_print (&address, endpoint);
    node_start (&a, "");
    node_start (&b, endpoint);
    for (uint64_t life = 1; life <= 3; life++) {
        uint64_t before = a.n_unreachable;
        cr_assert_eq (node_send (&a, &address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (b.n_received == 1, &a, &b);
        node_close (&b);
        PUMP_UNTIL (a.n_unreachable == before + 1, &a);
        cr_expect_eq (links_of (&a), 0);
        node_start (&b, endpoint);
    }
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

struct child {
    pid_t pid;
    pxi_address address;
};

static void child_main (int out)
{
    struct node node;
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    if (node_open (&node, "tcp://127.0.0.1:*", 0, MESSAGE_SIZE_MAX) != PX_OK)
        _exit (1);
    node.echo = true;
    if (write (out, &node.address, sizeof node.address) != sizeof node.address)
        _exit (1);
    struct pollfd fd = {.fd = pxi_transport_fd (node.transport), .events = POLLIN};
    while (poll (&fd, 1, -1) >= 0)
        pxi_transport_step (node.transport, 64);
    _exit (1);
}

static struct child child_start (void)
{
    int ends[2];
    struct child child = {0};
    cr_assert_eq (pipe (ends), 0);
    child.pid = fork ();
    cr_assert_geq (child.pid, 0);
    if (child.pid == 0)
        child_main (ends[1]);
    cr_assert_eq (read (ends[0], &child.address, sizeof child.address),
                  (ssize_t)sizeof child.address);
    close (ends[0]);
    close (ends[1]);
    return child;
}

static void child_end (struct child *child)
{
    kill (child->pid, SIGKILL);
    cr_assert_eq (waitpid (child->pid, NULL, 0), child->pid);
}

Test (transport, a_frozen_peer_blocks_nobody_and_is_reported)
{
    enum { REFUSED = 20 };
    struct node a;
    struct child child = child_start ();
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &child.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a);
    kill (child.pid, SIGSTOP);
    static char block[1 << 16];
    int n_refused = 0, n_slow = 0;
    for (int i = 0; i < 5000 && n_refused < REFUSED; i++) {
        uint64_t begin_ns = pxi_clock_ns ();
        n_refused += node_send (&a, &child.address, 0, block, sizeof block) == PX_EAGAIN;
        n_slow += pxi_clock_ns () - begin_ns > 500 * PXI_MS;
    }
    cr_expect_eq (n_refused, REFUSED, "the queues have an end");
    cr_expect_lt (n_slow, REFUSED / 4, "a loaded host may pause us now and then");
    PUMP_UNTIL (a.n_unreachable >= 1, &a);
    cr_expect (pxi_address_same (&a.unreachable, &child.address));
    kill (child.pid, SIGCONT);
    PUMP_UNTIL (a.n_received >= 2, &a);
    uint64_t before = a.n_received;
    uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;
    struct node *one[] = {&a};
    while (a.n_received == before && pxi_clock_ns () < until_ns) {
        node_send (&a, &child.address, 0, "back?", 5);
        pump (one, 1, 50);
    }
    cr_expect_gt (a.n_received, before);
    node_close (&a);
    child_end (&child);
    TEST_NO_LEAKS ();
}

static void call_until_heard (struct node *from, struct node *to, const pxi_address *address)
{
    struct node *both[] = {from, to};
    uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;
    while (to->n_received == 0 && pxi_clock_ns () < until_ns) {
        node_send (from, address, 0, "new?", 4);
        pump (both, 2, 50);
    }
    cr_expect_gt (to->n_received, 0);
}

/* The queued messages are lost with the process, and a new process at its address is reached. */
Test (transport, a_frozen_peer_that_is_killed_with_full_queues_is_called_anew)
{
    static char block[1 << 16];
    struct node a, b;
    char endpoint[64];
    struct child child = child_start ();
    struct node *one[] = {&a};
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &child.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a);
    kill (child.pid, SIGSTOP);
    while (node_send (&a, &child.address, 0, block, sizeof block) == PX_OK)
        pump (one, 1, 0);
    child_end (&child);
    pxi_address_print (&child.address, endpoint);
    node_start (&b, endpoint);
    call_until_heard (&a, &b, &child.address);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* Stands in for libzmq's function. With `pauses`, what comes in meanwhile is taken by the same look at a socket. */
static bool pauses;

int zmq_getsockopt (void *socket, int option, void *value, size_t *size)
{
    static int (*next) (void *socket, int option, void *value, size_t *size);
    if (!next)
        *(void **)&next = dlsym (RTLD_NEXT, "zmq_getsockopt");
    for (int i = 0; i < 2 && pauses && option == ZMQ_EVENTS; i++) {
        next (socket, option, value, size);
        poll (NULL, 0, 10);
    }
    return next (socket, option, value, size);
}

/* On a loaded host a thread may pause anywhere in a send. */
Test (transport, a_connection_that_ends_during_a_send_is_made_anew)
{
    struct node a, b;
    char endpoint[64];
    const pxi_address address = free_port ();
    pxi_address_print (&address, endpoint);
    node_start (&a, "");
    node_start (&b, endpoint);
    cr_assert_eq (node_send (&a, &address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    node_close (&b);
    pauses = true;
    node_send (&a, &address, 0, "x", 1);
    pauses = false;
    node_start (&b, endpoint);
    call_until_heard (&a, &b, &address);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, a_killed_peer_is_reported_at_once)
{
    struct node a;
    struct child child = child_start ();
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &child.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a);
    uint64_t begin_ns = pxi_clock_ns ();
    child_end (&child);
    PUMP_UNTIL (a.n_unreachable == 1, &a);
    cr_expect_lt (pxi_clock_ns () - begin_ns, 5 * PXI_SECOND, "not by a heartbeat, after 15 s");
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* A join address where something else answers. */
Test (transport, a_server_that_is_no_peer_is_reported)
{
    struct node a;
    pxi_address address = {.kind = 4, .ip = {127, 0, 0, 1}};
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    socklen_t at_size = sizeof at;
    int server = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    cr_assert_eq (bind (server, (struct sockaddr *)&at, sizeof at), 0);
    cr_assert_eq (listen (server, 5), 0);
    cr_assert_eq (getsockname (server, (struct sockaddr *)&at, &at_size), 0);
    address.port = ntohs (at.sin_port);
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &address, 0, "peer?", 5), PX_OK);
    struct node *one[] = {&a};
    uint64_t until_ns = pxi_clock_ns () + DEADLINE_S * PXI_SECOND;
    int n_answered = 0;
    while (a.n_unreachable == 0 && pxi_clock_ns () < until_ns) {
        int client = accept (server, NULL, NULL);
        if (client >= 0) {
            n_answered += send (client, "HTTP/1.1 400 Bad Request\r\n\r\n", 28, MSG_NOSIGNAL) > 0;
            close (client);
        }
        pump (one, 1, 20);
    }
    cr_expect_geq (n_answered, 1);
    cr_expect_geq (a.n_unreachable, 1);
    cr_expect_eq (a.n_received, 0);
    close (server);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* A published port of a container takes connections before the program in it listens, and ends them. */
Test (transport, a_forwarder_that_is_there_before_its_peer_is_called_again)
{
    struct node a, b;
    char endpoint[64];
    pxi_address address = free_port ();
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons (address.port)};
    int on = 1, client, forwarder = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    memcpy (&at.sin_addr, address.ip, 4);
    pxi_address_print (&address, endpoint);
    cr_assert_eq (setsockopt (forwarder, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), 0);
    cr_assert_eq (bind (forwarder, (struct sockaddr *)&at, sizeof at), 0);
    cr_assert_eq (listen (forwarder, 5), 0);
    node_start (&a, "");
    cr_assert_eq (node_send (&a, &address, 0, "early", 5), PX_OK);
    for (int i = 0; i < 2; i++) { /* the first only finds out that somebody is there */
        client = -1;
        PUMP_UNTIL (client >= 0 || (client = accept (forwarder, NULL, NULL)) >= 0, &a);
        close (client);
    }
    close (forwarder);
    node_start (&b, endpoint);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* The address that a peer states may be wrong (behind a gateway): its connection still leads
 * back to it. */
Test (transport, a_wrong_address_does_not_keep_an_answer_from_its_link)
{
    struct node server, client;
    pxi_address wrong = free_port ();
    node_start (&server, "tcp://127.0.0.1:*");
    node_start (&client, "");
    cr_assert_eq (node_send (&server, &wrong, 0, "into the void", 13), PX_OK);
    cr_assert_eq (node_send (&client, &server.address, 0, "question", 8), PX_OK);
    PUMP_UNTIL (server.n_received == 1, &server, &client);
    cr_assert_eq (node_send (&server, &wrong, server.link, "answer", 6), PX_OK);
    PUMP_UNTIL (client.n_received == 1, &server, &client);
    node_close (&client);
    node_close (&server);
    TEST_NO_LEAKS ();
}

/* No descriptors left: a send is refused, nothing is lost of what there is, and later it goes
 * again. */
Test (transport, without_descriptors_a_new_link_is_refused_and_old_ones_work)
{
    struct node a, b, c;
    int taken[2000], n = 0;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    node_start (&c, "tcp://127.0.0.1:*");
    a.echo = true;
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    struct rlimit limit = {.rlim_cur = 256, .rlim_max = 256};
    cr_assert_eq (setrlimit (RLIMIT_NOFILE, &limit), 0);
    while (n < 2000 && (taken[n] = dup (0)) >= 0)
        n++;
    cr_expect_eq (node_send (&b, &c.address, 0, "x", 1), PX_EAGAIN);
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (b.n_received == 2, &a, &b);
    while (n > 0)
        close (taken[--n]);
    cr_assert_eq (node_send (&b, &c.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (c.n_received == 1, &b, &c);
    node_close (&a);
    node_close (&b);
    node_close (&c);
    TEST_NO_LEAKS ();
}

/* ---- strangers ------------------------------------------------------------------------------- */

static int tcp_connect (const pxi_address *address)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons (address->port)};
    memcpy (&to.sin_addr, address->ip, 4);
    int fd = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq (connect (fd, (struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

/* libzmq's thread would try again and again as long as somebody waits. */
Test (transport, without_descriptors_who_comes_is_turned_away_and_told_of)
{
    struct node a, b;
    int taken[300], n = 0;
    char byte;
    struct rlimit limit, low;
    node_start (&a, "tcp://127.0.0.1:*");
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons (a.address.port)};
    memcpy (&to.sin_addr, a.address.ip, 4);
    int early[2] = {socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
                    socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    cr_assert_eq (getrlimit (RLIMIT_NOFILE, &limit), 0);
    low = (struct rlimit){256, limit.rlim_max};
    cr_assert_eq (setrlimit (RLIMIT_NOFILE, &low), 0);
    while (n < 300 && (taken[n] = dup (0)) >= 0)
        n++;
    for (int i = 0; i < 2; i++) {
        cr_assert_eq (connect (early[i], (struct sockaddr *)&to, sizeof to), 0);
        PUMP_UNTIL (recv (early[i], &byte, 1, MSG_DONTWAIT) == 0 || errno == ECONNRESET, &a);
        close (early[i]);
        taken[n++] = dup (0);
    }
    cr_expect (strstr (a.notice, "limit of open files"), "%s", a.notice);
    pxi_transport_stats stats;
    pxi_transport_count (a.transport, &stats);
    cr_expect (stats.files_short);
    while (n > 0)
        close (taken[--n]);
    node_start (&b, "");
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a, &b);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, garbage_on_the_port_is_refused_and_harms_nobody)
{
    static char page[65536];
    static const char *const openings[] = {
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "\x16\x03\x01\x02\x00\x01", "SSH-2.0-OpenSSH_9.2\r\n",
        "\xff\xff\xff\xff\xff\xff\xff\xff\xff",
        /* ZMTP 1 and 2: an anonymous DEALER */
        "\x01\x02", "\xff\x01\x01\x01\x01\x01\x01\x01\x01\x7f\x01\x05"};
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    memset (page, 'x', sizeof page);
    for (size_t i = 0; i < sizeof openings / sizeof openings[0]; i++) {
        uint64_t before = a.n_received;
        int fd = tcp_connect (&a.address);
        cr_assert_gt (send (fd, openings[i], strlen (openings[i]), MSG_NOSIGNAL), 0);
        for (int j = 0; j < 10 && send (fd, page, sizeof page, MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
             j++)
            continue;
        cr_assert_eq (node_send (&b, &a.address, 0, "peer", 4), PX_OK);
        PUMP_UNTIL (a.n_received == before + 1, &a, &b);
        cr_expect (memcmp (pxi_bytes_data (a.last), "peer", 4) == 0);
        shutdown (fd, SHUT_WR); /* close () would reset the connection, and a reset is no refusal */
        PUMP_UNTIL (refused_by (&a) == i + 1, &a, &b);
        close (fd);
    }
    cr_expect (strstr (a.notice, "not a peer"), "%s", a.notice);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

/* The transport reports no stranger if a peer that shook hands leaves in order. */
Test (transport, a_peer_that_goes_is_no_stranger)
{
    enum { COME = 5 };
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    for (uint64_t i = 1; i <= COME; i++) {
        node_start (&b, "");
        cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (a.n_received == i, &a, &b);
        node_close (&b);
    }
    node_start (&b, "");
    cr_assert_eq (node_send (&b, &a.address, 0, "stays", 5), PX_OK);
    PUMP_UNTIL (a.n_received == COME + 1, &a, &b);
    int fd = tcp_connect (&a.address); /* who says nothing has to go after 3 s */
    PUMP_UNTIL (refused_by (&a) == 1, &a);
    cr_expect (strstr (a.notice, "127.0.0.1 port"), "%s", a.notice);
    close (fd);
    node_close (&b);
    struct node *one[] = {&a};
    while (pump (one, 1, 300)) /* all has been said */
        continue;
    cr_expect_eq (refused_by (&a), 1);
    node_close (&a);
    TEST_NO_LEAKS ();
}

static void raw_send (void *socket, size_t size, bool more)
{
    zmq_msg_t frame;
    cr_assert_eq (zmq_msg_init_size (&frame, size), 0);
    memset (zmq_msg_data (&frame), 0, size);
    cr_assert_geq (zmq_msg_send (&frame, socket, more ? ZMQ_SNDMORE : 0), 0);
}

static void set_key (void *socket)
{
    pxi_cluster_key own;
    if (!key)
        return;
    cr_assert_eq (pxi_key_read (key, &own, NULL), PX_OK);
    pxi_key_connect (&own, socket);
}

/* They speak ZeroMQ, but not as peers do. */
Test (transport, messages_that_no_peer_sends_are_refused_whole)
{
    struct node a;
    cr_assert_eq (node_open (&a, "tcp://127.0.0.1:*", 0, 1 << 20), PX_OK);
    void *context = zmq_ctx_new ();
    void *plain = zmq_socket (context, ZMQ_DEALER);
    void *named = zmq_socket (context, ZMQ_DEALER);
    int linger = 0;
    zmq_setsockopt (plain, ZMQ_LINGER, &linger, sizeof linger);
    zmq_setsockopt (named, ZMQ_LINGER, &linger, sizeof linger);
    zmq_setsockopt (named, ZMQ_ROUTING_ID, "peer7", 5);
    set_key (plain);
    set_key (named);
    zmq_connect (plain, pxi_transport_endpoint (a.transport));
    zmq_connect (named, pxi_transport_endpoint (a.transport));
    for (int i = 0; i < PXI_FRAMES_MAX + 50; i++)
        raw_send (plain, 10, i + 1 < PXI_FRAMES_MAX + 50);
    PUMP_UNTIL (refused_by (&a) == 1, &a);
    raw_send (named, 10, false);
    PUMP_UNTIL (refused_by (&a) == 2, &a);
    cr_expect_eq (a.n_received, 0);
    for (int i = 0; i < PXI_FRAMES_MAX; i++)
        raw_send (plain, 10, i + 1 < PXI_FRAMES_MAX);
    PUMP_UNTIL (a.n_received == 1, &a);
    cr_expect_eq (a.n_frames, PXI_FRAMES_MAX);
    raw_send (plain, (1 << 20) + 1, false); /* its connection is closed */
    struct node *one[] = {&a};
    for (int i = 0; a.n_received == 1 && i < 100; i++) {
        raw_send (plain, 20, false); /* and one of these comes by the next one */
        pump (one, 1, 100);
    }
    cr_expect_eq (pxi_bytes_size (a.last), 20);
    zmq_close (plain);
    zmq_close (named);
    zmq_ctx_term (context);
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (transport, what_is_over_the_limit_is_not_sent)
{
    struct node a;
    cr_assert_eq (node_open (&a, "", 0, 1000), PX_OK);
    pxi_address address = free_port ();
    char data[1001] = "";
    cr_expect_eq (node_send (&a, &address, 0, data, 1001), PX_ETOOBIG);
    cr_expect_eq (node_send (&a, &address, 0, data, 1000), PX_OK);
    pxi_bytes *frames[PXI_FRAMES_MAX + 1];
    for (int i = 0; i <= PXI_FRAMES_MAX; i++)
        frames[i] = pxi_bytes_new (1);
    cr_expect_eq (pxi_transport_send (a.transport, &address, 0, frames, PXI_FRAMES_MAX + 1),
                  PX_ETOOBIG);
    cr_expect_eq (node_send (&a, NULL, 0, data, 1), PX_EAGAIN);
    cr_expect_eq (node_send (&a, NULL, 4711, data, 1), PX_EAGAIN);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* ---- links of this host ---------------------------------------------------------------------- */

#if !TCP_ONLY

enum { NEAR_VERSION = PXI_PART_VERSION };

/* As src/net/socket.c names its listener. */
static void near_connect (int fd, const char *host, uint16_t port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int n = snprintf (name.sun_path + 1, sizeof name.sun_path - 1, "peerexec-%d/%s:%u",
                      NEAR_VERSION, host, port);
    socklen_t size = (socklen_t)(offsetof (struct sockaddr_un, sun_path) + 1 + (size_t)n);
    cr_assert_eq (connect (fd, (struct sockaddr *)&name, size), 0, "%s", strerror (errno));
}

static int near_stranger (const struct node *node)
{
    int fd = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    cr_assert_geq (fd, 0);
    near_connect (fd, "127.0.0.1", node->address.port);
    return fd;
}

static bool is_closed (int fd)
{
    char byte;
    ssize_t n = recv (fd, &byte, 1, MSG_DONTWAIT);
    return n == 0 || (n < 0 && errno != EAGAIN);
}

static bool came_near (const struct node *node)
{
    return node->link >> 62 == 1;
}

/* Another user of this host connects, and waits until it is turned away. */
static int come_as_nobody (const struct node *node)
{
    enum { NOBODY = 65534 };
    if (setgid (NOBODY) != 0 || setuid (NOBODY) != 0)
        return 2;
    int fd = near_stranger (node);
    struct pollfd polled = {.fd = fd, .events = POLLIN};
    return poll (&polled, 1, 1000 * DEADLINE_S) == 1 && is_closed (fd) ? 0 : 1;
}

/* They have TCP, and keys. */
Test (transport, other_users_of_this_host_are_turned_away)
{
    struct node a;
    int status = -1;
    bool over = false;
    if (geteuid () != 0)
        cr_skip ("only root can be another user");
    node_start (&a, "tcp://127.0.0.1:*");
    pid_t child = fork ();
    if (child == 0)
        _exit (come_as_nobody (&a));
    PUMP_UNTIL (over || (over = waitpid (child, &status, WNOHANG) == child), &a);
    cr_expect (WIFEXITED (status) && WEXITSTATUS (status) == 0, "status %x", status);
    cr_expect_eq (a.n_received, 0);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* A small message: header, sizes, bytes. `frame_size` is what is announced for each frame. */
static size_t near_message (uint8_t *at, uint32_t version, uint32_t n_frames, uint64_t frame_size,
                            size_t n_bytes)
{
    uint8_t *begin = at;
    pxi_part_header header = {.kind = PXI_PART_WHOLE,
                              .version = (uint8_t)version,
                              .n_frames = (uint16_t)n_frames,
                              .size = n_frames * frame_size};
    memcpy (at, &header, sizeof header);
    at += sizeof header;
    for (uint32_t i = 0; i < n_frames && i < PXI_FRAMES_MAX; i++, at += sizeof frame_size)
        memcpy (at, &frame_size, sizeof frame_size);
    memset (at, 'n', n_bytes);
    return (size_t)(at - begin) + n_bytes;
}

Test (transport, nonsense_on_a_link_of_this_host_closes_that_link_only)
{
    enum { SIZE_MAX_HERE = 1000 };
    static const struct {
        uint32_t version, n_frames;
        uint64_t frame_size;
    } table[] = {{NEAR_VERSION + 1, 1, 4},
                 {0, 1, 4},
                 {NEAR_VERSION, 0, 4},
                 {NEAR_VERSION, PXI_FRAMES_MAX + 1, 4},
                 {NEAR_VERSION, UINT16_MAX, 4},
                 {NEAR_VERSION, 1, SIZE_MAX_HERE + 1},
                 {NEAR_VERSION, 2, UINT64_MAX},
                 {NEAR_VERSION, PXI_FRAMES_MAX, INT64_MAX},
                 {NEAR_VERSION, 1, UINT64_MAX - 7}};
    struct node a, b;
    cr_assert_eq (node_open (&a, "tcp://127.0.0.1:*", 0, SIZE_MAX_HERE), PX_OK);
    node_start (&b, "");
    for (uint64_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        uint8_t bytes[2048];
        int fd = near_stranger (&a);
        size_t size =
            near_message (bytes, table[i].version, table[i].n_frames, table[i].frame_size, 4);
        cr_assert_eq (send (fd, bytes, size, MSG_NOSIGNAL), (ssize_t)size);
        PUMP_UNTIL (is_closed (fd), &a);
        close (fd);
        cr_expect_eq (refused_by (&a), i + 1, "line %d", (int)i);
        cr_assert_eq (node_send (&b, &a.address, 0, "peer", 4), PX_OK);
        PUMP_UNTIL (a.n_received == i + 1, &a, &b);
        cr_expect (came_near (&a));
    }
    cr_expect (strstr (a.notice, "not a peer"), "%s", a.notice);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, a_message_of_this_host_may_come_in_pieces_or_not_to_its_end)
{
    struct node a;
    uint8_t bytes[2048];
    node_start (&a, "tcp://127.0.0.1:*");
    size_t size = near_message (bytes, NEAR_VERSION, 3, 5, 15);
    int fd = near_stranger (&a);
    struct node *one[] = {&a};
    for (size_t i = 0; i < size; i++) {
        cr_assert_eq (a.n_received, 0);
        cr_assert_eq (send (fd, bytes + i, 1, MSG_NOSIGNAL), 1);
        pump (one, 1, 100);
    }
    PUMP_UNTIL (a.n_received == 1, &a);
    cr_expect_eq (a.n_frames, 3);
    cr_expect (pxi_bytes_size (a.last) == 5 && memcmp (pxi_bytes_data (a.last), "nnnnn", 5) == 0);
    close (fd);
    for (size_t cut = 0; cut < size; cut++) { /* who goes in the middle is nobody's fault */
        fd = near_stranger (&a);
        cr_assert_eq (send (fd, bytes, cut, MSG_NOSIGNAL), (ssize_t)cut);
        pump (one, 1, 100);
        close (fd);
        pump (one, 1, 100);
    }
    cr_expect_eq (a.n_received, 1);
    cr_expect_eq (refused_by (&a), 0);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* By seed: streams of messages, cut and changed anywhere. What is announced is small, so that most of them stay in
 * step for a while. */
Test (transport, whatever_comes_on_a_link_of_this_host_harms_nobody, .timeout = 60)
{
    enum { STREAMS = 2000, STREAM_SIZE_MAX = 8192 };
    static uint8_t bytes[STREAM_SIZE_MAX + 2048];
    struct node a, b;
    struct node *one[] = {&a};
    pxi_prng prng;
    pxi_prng_init (&prng, 7);
    cr_assert_eq (node_open (&a, "tcp://127.0.0.1:*", 0, 256), PX_OK);
    node_start (&b, "");
    for (uint32_t stream = 0; stream < STREAMS; stream++) {
        size_t size = 0;
        while (size < pxi_prng_below (&prng, STREAM_SIZE_MAX)) {
            uint32_t n_frames = (uint32_t)pxi_prng_between (&prng, 1, 5);
            uint64_t frame_size = pxi_prng_below (&prng, 100);
            size += near_message (bytes + size, NEAR_VERSION, n_frames, frame_size,
                                  n_frames * frame_size);
        }
        for (uint64_t n = pxi_prng_below (&prng, 4); n && size; n--)
            bytes[pxi_prng_below (&prng, size)] ^= (uint8_t)(1 + pxi_prng_below (&prng, 255));
        int fd = near_stranger (&a);
        for (size_t at = 0; at < size;) {
            size_t most = 1 + pxi_prng_below (&prng, size), left = size - at;
            ssize_t n = send (fd, bytes + at, most < left ? most : left, MSG_NOSIGNAL);
            if (n < 0)
                break;
            at += (size_t)n;
            pump (one, 1, 0);
        }
        close (fd);
        pump (one, 1, 0);
    }
    cr_expect_gt (a.n_received, STREAMS);
    cr_expect_gt (refused_by (&a), STREAMS / 10);
    uint64_t before = a.n_received;
    cr_assert_eq (node_send (&b, &a.address, 0, "peer", 4), PX_OK);
    PUMP_UNTIL (a.n_received > before && pxi_bytes_size (a.last) == 4 &&
                    memcmp (pxi_bytes_data (a.last), "peer", 4) == 0,
                &a, &b);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (transport, who_listens_everywhere_is_near_under_every_address_of_the_host)
{
    struct node a, b;
    node_start (&a, "tcp://0.0.0.0:*");
    for (uint8_t host = 1; host <= 3; host++) {
        pxi_address address = {.kind = 4, .port = a.address.port, .ip = {127, 0, 0, host}};
        node_start (&b, "");
        cr_assert_eq (node_send (&b, &address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (a.n_received == host, &a, &b);
        cr_expect (came_near (&a));
        node_close (&b);
    }
    /* An address of a documentation network is no host's, so the name for all of this host's does not hold. */
    pxi_address elsewhere = {.kind = 4, .port = a.address.port, .ip = {192, 0, 2, 1}};
    struct node *both[] = {&a, &b};
    node_start (&b, "");
    cr_assert_eq (node_send (&b, &elsewhere, 0, "x", 1), PX_OK);
    for (int i = 0; i < 10; i++)
        pump (both, 2, 0);
    cr_expect_eq (a.n_received, 3);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* A peer that others have told of is known by its record, which has both addresses. */
Test (transport, a_peer_of_this_host_is_near_though_its_record_names_a_port_for_other_hosts)
{
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    a.address.has_streams = pxi_transport_takes_streams (a.transport);
    cr_assert (a.address.has_streams);
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a, &b);
    cr_expect (came_near (&a));
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (transport, one_port_at_two_addresses_of_this_host_is_two_peers)
{
    struct node a, b, client;
    char endpoint[64];
    node_start (&a, "tcp://127.0.0.1:*");
    snprintf (endpoint, sizeof endpoint, "tcp://127.0.0.2:%u", a.address.port);
    node_start (&b, endpoint);
    node_start (&client, "");
    cr_assert_eq (node_send (&client, &a.address, 0, "a", 1), PX_OK);
    cr_assert_eq (node_send (&client, &b.address, 0, "bb", 2), PX_OK);
    PUMP_UNTIL (a.n_received == 1 && b.n_received == 1, &a, &b, &client);
    cr_expect (came_near (&a) && came_near (&b));
    cr_expect_eq (pxi_bytes_size (a.last), 1);
    cr_expect_eq (pxi_bytes_size (b.last), 2);
    node_close (&a);
    node_close (&b);
    node_close (&client);
    TEST_NO_LEAKS ();
}

/* The listener must not keep the loop awake meanwhile. */
Test (transport, without_descriptors_who_comes_on_this_host_is_turned_away)
{
    struct node a;
    int taken[300], n = 0;
    node_start (&a, "tcp://127.0.0.1:*");
    int early = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct rlimit limit, low;
    cr_assert_eq (getrlimit (RLIMIT_NOFILE, &limit), 0);
    low = (struct rlimit){256, limit.rlim_max};
    cr_assert_eq (setrlimit (RLIMIT_NOFILE, &low), 0);
    while (n < 300 && (taken[n] = dup (0)) >= 0)
        n++;
    near_connect (early, "127.0.0.1", a.address.port);
    PUMP_UNTIL (is_closed (early), &a);
    struct pollfd fd = {.fd = pxi_transport_fd (a.transport), .events = POLLIN};
    for (int i = 0; i < 3; i++)
        pxi_transport_step (a.transport, 64);
    cr_expect_eq (poll (&fd, 1, 0), 0, "nothing is left to do");
    while (n > 0)
        close (taken[--n]);
    close (early);
    uint8_t bytes[64];
    size_t size = near_message (bytes, NEAR_VERSION, 1, 4, 4);
    int late = near_stranger (&a);
    cr_assert_eq (send (late, bytes, size, MSG_NOSIGNAL), (ssize_t)size);
    PUMP_UNTIL (a.n_received == 1, &a);
    close (late);
    node_close (&a);
    TEST_NO_LEAKS ();
}

#endif

/* ---- keys ------------------------------------------------------------------------------------ */

/* Two peers that cannot talk, and what each is told of it. */
typedef struct apart {
    const char *of_server, *of_client, *server_told, *client_told;
    struct node server, client;
} apart;

static void apart_begin (apart *pair)
{
    key = pair->of_server;
    node_start (&pair->server, "tcp://127.0.0.1:*");
    key = pair->of_client;
    node_start (&pair->client, "");
    cr_assert_eq (node_send (&pair->client, &pair->server.address, 0, "let me in", 9), PX_OK);
}

static bool apart_told (const apart *pair)
{
    return pair->client.n_unreachable >= 1 && links_of (&pair->client) == 0 &&
           strstr (pair->server.notice, pair->server_told) &&
           strstr (pair->client.notice, pair->client_told);
}

static void apart_end (apart *pair)
{
    cr_expect_eq (pair->server.n_received, 0);
    cr_expect_geq (refused_by (&pair->server), 1);
    node_close (&pair->client);
    node_close (&pair->server);
}

/* All pairs wait for the same time-out at once. */
Test (transport, peers_of_different_keys_do_not_talk_and_say_so)
{
    char one[32], two[32];
    test_key (one);
    test_key (two);
    apart pairs[] = {
        {.of_server = one,
         .of_client = two,
         .server_told = "was refused, because it has another key",
         .client_told = "it lacks this cluster's key"},
        {.of_server = one,
         .server_told = "key",
         .client_told = "it requires a key that this peer lacks"},
        {.of_client = one, .server_told = "key", .client_told = "it lacks this cluster's key"}};
    for (int i = 0; i < 3; i++)
        apart_begin (&pairs[i]);
    PUMP_UNTIL (apart_told (&pairs[0]) && apart_told (&pairs[1]) && apart_told (&pairs[2]),
                &pairs[0].server, &pairs[0].client, &pairs[1].server, &pairs[1].client,
                &pairs[2].server, &pairs[2].client);
    for (int i = 0; i < 3; i++)
        apart_end (&pairs[i]);
    TEST_NO_LEAKS ();
}

/* Peers of one key reach each other, whatever strangers try at the same time. */
Test (transport, peers_of_one_key_meet_beside_strangers)
{
    char one[32], two[32];
    const char *keys[] = {NULL, test_key (two), test_key (one)};
    struct node server, clients[3];
    key = one;
    node_start (&server, "tcp://127.0.0.1:*");
    for (int i = 0; i < 3; i++) {
        key = keys[i];
        node_start (&clients[i], "");
        cr_assert_eq (node_send (&clients[i], &server.address, 0, "xx", (size_t)i), PX_OK);
    }
    PUMP_UNTIL (clients[0].n_unreachable && clients[1].n_unreachable && server.n_received >= 1,
                &server, &clients[0], &clients[1], &clients[2]);
    cr_expect_eq (server.n_received, 1);
    cr_expect_eq (pxi_bytes_size (server.last), 2);
    cr_expect_eq (server.link >> 62, TCP_ONLY ? 2 : 1);
    for (int i = 0; i < 3; i++)
        node_close (&clients[i]);
    node_close (&server);
    TEST_NO_LEAKS ();
}

/* The address claims that its peer accepts streams, as those of a cluster file do. */
Test (transport, zeromq_at_either_end_carries_all_messages)
{
    const char *const names[][2] = {
        {"zeromq", NULL}, {NULL, "zeromq"}, {"zeromq", "zeromq"}, {"streams", NULL}};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct node server, client;
        transport_name = names[i][0];
        node_start (&server, "tcp://127.0.0.1:*");
        transport_name = names[i][1];
        node_start (&client, "tcp://127.0.0.1:*");
        const bool has_streams = pxi_transport_takes_streams (server.transport) &&
                                 pxi_transport_takes_streams (client.transport);
        cr_expect_eq (has_streams, i == 3);
        server.echo = true;
        server.address.has_streams = true;
        for (uint64_t n = 1; n <= 20; n++) {
            cr_assert_eq (node_send (&client, &server.address, client.link, "x", 1), PX_OK);
            PUMP_UNTIL (client.n_received == n, &server, &client);
            cr_expect (has_streams || (server.link >> 62 != 1 && client.link >> 62 != 1));
        }
        cr_expect_eq (server.link >> 62 == 1, has_streams);
        cr_expect_str_empty (server.notice);
        cr_expect_str_empty (client.notice);
        node_close (&client);
        node_close (&server);
    }
    TEST_NO_LEAKS ();
}

/* The public half is no secret: with it alone, and a pair of one's own, nobody gets in. */
Test (transport, who_knows_the_public_half_only_is_refused_by_name)
{
    char path[32], public_text[41], secret_text[41];
    pxi_cluster_key known;
    struct node server;
    key = test_key (path);
    node_start (&server, "tcp://127.0.0.1:*");
    cr_assert_eq (pxi_key_read (path, &known, NULL), PX_OK);
    cr_assert_eq (zmq_curve_keypair (public_text, secret_text), 0);
    void *context = zmq_ctx_new (), *socket = zmq_socket (context, ZMQ_DEALER);
    zmq_setsockopt (socket, ZMQ_CURVE_SERVERKEY, known.public_text, 41);
    zmq_setsockopt (socket, ZMQ_CURVE_PUBLICKEY, public_text, 41);
    zmq_setsockopt (socket, ZMQ_CURVE_SECRETKEY, secret_text, 41);
    int linger = 0;
    zmq_setsockopt (socket, ZMQ_LINGER, &linger, sizeof linger);
    zmq_connect (socket, pxi_transport_endpoint (server.transport));
    raw_send (socket, 10, false);
    PUMP_UNTIL (refused_by (&server) >= 1, &server);
    cr_expect (strstr (server.notice, public_text), "%s", server.notice);
    cr_expect (strstr (server.notice, "127.0.0.1"), "%s", server.notice);
    zmq_close (socket);
    zmq_ctx_term (context);
    struct node peer;
    node_start (&peer, "");
    cr_assert_eq (node_send (&peer, &server.address, 0, "peer", 4), PX_OK);
    PUMP_UNTIL (server.n_received == 1, &server, &peer);
    cr_expect_eq (pxi_bytes_size (server.last), 4);
    node_close (&peer);
    node_close (&server);
    key = NULL;
    TEST_NO_LEAKS ();
}

/* By seed: a greeting, then commands of handshakes, right and changed anywhere. Connections are closed
 * in the middle, and so is who listens. */
Test (transport, whatever_comes_in_a_handshake_harms_nobody, .timeout = 60)
{
    enum { STREAMS = 300, EACH = 60, HELLO_SIZE = 200 };
    static const uint8_t greeting[64] = {0xff, 0, 0, 0,   0,   0,   0,   0,  1,
                                         0x7f, 3, 1, 'C', 'U', 'R', 'V', 'E'};
    char path[32];
    int fds[EACH];
    uint8_t bytes[sizeof greeting + 4 * (HELLO_SIZE + 2)];
    struct node a, b;
    struct node *one[] = {&a};
    pxi_prng prng;
    pxi_prng_init (&prng, 11);
    key = test_key (path);
    for (uint32_t stream = 0; stream < STREAMS; stream++) {
        if (stream % EACH == 0)
            node_start (&a, "tcp://127.0.0.1:*");
        size_t size = sizeof greeting;
        memcpy (bytes, greeting, size);
        for (uint64_t n = pxi_prng_below (&prng, 4); n; n--) {
            static const char *const names[] = {"\x05HELLO\x01", "\x08INITIATE", "\x05READY",
                                                "\x07MESSAGE"};
            bytes[size++] = 4; /* a command */
            bytes[size++] = HELLO_SIZE;
            for (int i = 0; i < HELLO_SIZE; i++)
                bytes[size + (size_t)i] = (uint8_t)pxi_prng_below (&prng, 256);
            const char *name = names[pxi_prng_below (&prng, 4)];
            memcpy (bytes + size, name, strlen (name));
            size += HELLO_SIZE;
        }
        for (uint64_t n = pxi_prng_below (&prng, 3); n; n--)
            bytes[pxi_prng_below (&prng, size)] ^= (uint8_t)(1 + pxi_prng_below (&prng, 255));
        int fd = fds[stream % EACH] = tcp_connect (&a.address);
        send (fd, bytes, 1 + pxi_prng_below (&prng, size), MSG_NOSIGNAL | MSG_DONTWAIT);
        pump (one, 1, 2);
        shutdown (fd, SHUT_WR); /* close () would reset the connection, and a reset is no refusal */
        if (stream % EACH != EACH - 1)
            continue;
        cr_expect_eq (a.n_received, 0);
        node_start (&b, "");
        cr_assert_eq (node_send (&b, &a.address, 0, "peer", 4), PX_OK);
        PUMP_UNTIL (a.n_received == 1, &a, &b);
        PUMP_UNTIL (refused_by (&a) > EACH / 2, &a); /* told by a thread of its own */
        for (int i = 0; i < EACH; i++)
            close (fds[i]);
        node_close (&b);
        node_close (&a);
    }
    key = NULL;
    TEST_NO_LEAKS ();
}

/* ---- bounds and ends ------------------------------------------------------------------------- */

Test (transport, the_longest_unused_link_is_closed_first)
{
    enum { PEERS = 8, LINKS = 4 };
    struct node a, peers[PEERS];
    cr_assert_eq (node_open (&a, "", LINKS, MESSAGE_SIZE_MAX), PX_OK);
    for (int i = 0; i < PEERS; i++) {
        node_start (&peers[i], "tcp://127.0.0.1:*");
        peers[i].echo = true;
    }
    pxi_link first = 0;
    for (uint64_t i = 0; i < PEERS; i++) {
        uint64_t before = a.n_received;
        cr_assert_eq (node_send (&a, &peers[i].address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (a.n_received == before + 1, &a, &peers[i]);
        first = i == 0 ? a.link : first;
        cr_expect_eq (links_of (&a), i < LINKS ? i + 1 : LINKS);
        /* The first is used all the time, so it stays. */
        cr_assert_eq (node_send (&a, &peers[0].address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (a.n_received == before + 2, &a, &peers[0]);
        cr_expect_eq (a.link, first);
    }
    cr_assert_eq (node_send (&a, &peers[1].address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (peers[1].n_received == 2, &a, &peers[1]);
    node_close (&a);
    for (int i = 0; i < PEERS; i++)
        node_close (&peers[i]);
    TEST_NO_LEAKS ();
}

/* Peers that have gone leave room for others: nobody who is used has to make place. */
Test (transport, links_that_went_do_not_count)
{
    enum { LINKS = 2, GONE = 5 };
    struct node a, gone, peers[LINKS];
    pxi_link links[LINKS] = {0};
    cr_assert_eq (node_open (&a, "", LINKS, MESSAGE_SIZE_MAX), PX_OK);
    for (uint64_t i = 1; i <= GONE; i++) {
        node_start (&gone, "tcp://127.0.0.1:*");
        cr_assert_eq (node_send (&a, &gone.address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (gone.n_received == 1, &a, &gone);
        node_close (&gone);
        PUMP_UNTIL (a.n_unreachable == i, &a);
        cr_expect_eq (links_of (&a), 0);
    }
    for (int i = 0; i < LINKS; i++) {
        node_start (&peers[i], "tcp://127.0.0.1:*");
        peers[i].echo = true;
    }
    for (uint64_t i = 0; i < 3 * LINKS; i++) {
        struct node *peer = &peers[i % LINKS];
        cr_assert_eq (node_send (&a, &peer->address, 0, "x", 1), PX_OK);
        PUMP_UNTIL (a.n_received == i + 1, &a, peer);
        links[i % LINKS] = links[i % LINKS] ? links[i % LINKS] : a.link;
        cr_expect_eq (a.link, links[i % LINKS], "message %d came by a new link", (int)i);
    }
    cr_expect_eq (links_of (&a), LINKS);
    node_close (&a);
    for (int i = 0; i < LINKS; i++)
        node_close (&peers[i]);
    TEST_NO_LEAKS ();
}

/* The messages that waited for a slow reader have left, so the loop no longer wakes at intervals. */
Test (transport, one_whose_queues_were_full_is_not_woken_either)
{
    enum { SIZE = 1 << 16, MESSAGES = 200 };
    static char block[SIZE];
    struct node a, b;
    struct node *both[] = {&a, &b};
    uint64_t n_sent = 0;
    node_start (&a, "");
    node_start (&b, "tcp://127.0.0.1:*");
    cr_assert_eq (node_send (&a, &b.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (b.n_received == 1, &a, &b);
    while (n_sent < MESSAGES && node_send (&a, &b.address, 0, block, SIZE) == PX_OK) {
        pxi_transport_flush (a.transport);
        n_sent++;
    }
    PUMP_UNTIL (b.n_received == 1 + n_sent, &a, &b);
    int n = 0;
    while (pump (both, 2, 600)) /* two ticks and more */
        cr_assert_lt (++n, 10, "woken again and again");
    cr_expect_eq (a.n_unreachable, 0);
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

static int count_descriptors (void)
{
    int n = 0;
    DIR *dir = opendir ("/proc/self/fd");
    while (readdir (dir))
        n++;
    closedir (dir);
    return n;
}

Test (transport, nothing_is_left_open)
{
    pxi_address nobody = free_port ();
    int before = count_descriptors ();
    for (int i = 0; i < 5; i++) {
        struct node a, b;
        node_start (&a, "tcp://127.0.0.1:*");
        node_start (&b, "tcp://127.0.0.1:*");
        node_send (&b, &nobody, 0, "waits", 5);
        node_send (&b, &a.address, 0, "x", 1);
        PUMP_UNTIL (a.n_received == 1, &a, &b);
        node_close (&a);
        node_close (&b);
    }
    cr_expect_eq (count_descriptors (), before);
    TEST_NO_LEAKS ();
}

Test (transport, what_was_sent_last_is_drained)
{
    struct node a, b;
    node_start (&a, "tcp://127.0.0.1:*");
    node_start (&b, "");
    cr_assert_eq (node_send (&b, &a.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (a.n_received == 1, &a, &b);
    cr_assert_eq (node_send (&b, &a.address, 0, "bye", 3), PX_OK);
    node_close (&b);
    PUMP_UNTIL (a.n_received == 2, &a);
    node_close (&a);
    TEST_NO_LEAKS ();
}

/* ---- where to listen ------------------------------------------------------------------------- */

Test (transport, listening_says_what_is_wrong)
{
    struct node a;
    node_start (&a, "tcp://127.0.0.1:*");
    const char *taken = pxi_transport_endpoint (a.transport);
    const struct {
        const char *listen;
        px_err err;
        const char *word;
    } table[] = {
        {taken, PX_EINUSE,
         "the port is in use by another process: choose another port, or any free one with "
         "tcp://127.0.0.1:*"},
        {"tcp://nosuchif0:5555", PX_EADDRESS, "nosuchif0"},
        {"tcp://192.0.2.1:5555", PX_EADDRESS, "not an address of this host"},
        {"tcp://127.0.0.1", PX_EADDRESS, "no port"},
        {"tcp://127.0.0.1:70000", PX_EADDRESS, "65535"},
        {"tcp://127.0.0.1:http", PX_EADDRESS, "65535"},
        {"ipc:///tmp/x", PX_EADDRESS, "only tcp://"},
        {"tcp://::1:5555", PX_EADDRESS, "brackets"},
        {"tcp://:5555", PX_EADDRESS, "no host"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        pxi_transport *transport = NULL;
        char why[PX_WHY_SIZE] = "";
        pxi_transport_config config = {.listen = table[i].listen, .message_size_max = 1000};
        cr_expect_eq (pxi_transport_new (&config, &transport, why), table[i].err, "%s",
                      table[i].listen);
        cr_expect (strstr (why, table[i].word), "%s: '%s'", table[i].listen, why);
        cr_expect_null (transport);
    }
    node_close (&a);
    TEST_NO_LEAKS ();
}

Test (transport, listening_to_the_network_is_said_to_be_open)
{
    struct node a;
    node_start (&a, "tcp://*:*");
    if (key)
        cr_expect_str_eq (a.notice, "");
    else
        cr_expect (strstr (a.notice, "nothing is encrypted: give all peers a key (--key FILE)"),
                   "%s", a.notice);
    node_close (&a);
    TEST_NO_LEAKS ();
}
