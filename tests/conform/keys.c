/* Keys that change while transports are open. */
#include <stdlib.h>
#include <unistd.h>

#include "key.h"
#include "leak.h"
#include "net/stream.h"
#include "nodes.h"

/* Three copies of a key file, as hosts have them during a change of keys. */
enum { FORMER, BOTH, NEXT, COPIES };
static const char *const names[COPIES] = {"former", "both", "next"};
static char copies[COPIES][32];

static void make_copies (void)
{
    char former[200], next[200], both[400];
    test_key_text (former);
    test_key_text (next);
    snprintf (both, sizeof both, "%s%s", next, former);
    test_file (copies[FORMER], former);
    test_file (copies[BOTH], both);
    test_file (copies[NEXT], next);
}

TestSuite (keys, .init = make_copies);

static void copy_to (int fd, int copy)
{
    char text[400];
    FILE *from = fopen (copies[copy], "r");
    cr_assert_not_null (from);
    size_t size = fread (text, 1, sizeof text, from);
    fclose (from);
    cr_assert (ftruncate (fd, 0) == 0 && pwrite (fd, text, size, 0) == (ssize_t)size);
}

static void start (struct node *node, int copy, const char *listen)
{
    key = copies[copy];
    node_start (node, listen);
}

static void rekey (struct node *node, int copy)
{
    char why[PX_WHY_SIZE] = "";
    cr_assert_eq (pxi_transport_rekey (node->transport, copies[copy], why), PX_OK, "%s", why);
}

/* A message there, and its answer along the same link. */
static void exchange (struct node *from, struct node *to)
{
    uint64_t n = to->n_received, n_answers = from->n_received;
    to->echo = true;
    cr_assert_eq (node_send (from, &to->address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (to->n_received > n && from->n_received > n_answers, from, to);
    to->echo = false;
    cr_expect_eq (to->n_received, n + 1);
}

Test (keys, any_two_copies_that_share_a_key_meet)
{
    for (int a = 0; a < COPIES; a++) {
        for (int b = 0; b < COPIES; b++) {
            if (a != BOTH && b != BOTH && a != b)
                continue;
            struct node server, client;
            start (&server, a, "tcp://127.0.0.1:*");
            start (&client, b, "");
            exchange (&client, &server);
            cr_expect_not (a == BOTH && strstr (server.notice, "refused"), "%s to %s: %s", names[b],
                           names[a], server.notice);
            node_close (&client);
            node_close (&server);
        }
    }
    TEST_NO_LEAKS ();
}

Test (keys, who_shares_no_key_is_refused)
{
    struct node server, client;
    start (&server, BOTH, "tcp://127.0.0.1:*");
    key = test_key ((char[32]){""});
    node_start (&client, "");
    cr_assert_eq (node_send (&client, &server.address, 0, "x", 1), PX_OK);
    PUMP_UNTIL (strstr (server.notice, "was refused, because it has another key"), &server,
                &client);
    cr_expect (strstr (server.notice, "127.0.0.1 port "), "%s", server.notice);
    cr_expect_eq (refused_by (&server), 1, "once, not for each key");
    cr_expect_eq (server.n_received, 0);
    node_close (&client);
    node_close (&server);
    TEST_NO_LEAKS ();
}

/* Host by host: first all get both keys, then all lose the former one. At each step all can talk, along links that are
 * open and along new ones. */
Test (keys, a_cluster_changes_its_key_while_all_talk)
{
    enum { HOSTS = 3 };
    struct node hosts[HOSTS], tool;
    for (int i = 0; i < HOSTS; i++)
        start (&hosts[i], FORMER, "tcp://127.0.0.1:*");
    for (int step = 0; step < 2 * HOSTS; step++) {
        rekey (&hosts[step % HOSTS], step < HOSTS ? BOTH : NEXT);
        for (int a = 0; a < HOSTS; a++) {
            for (int b = 0; b < HOSTS; b++)
                if (a != b)
                    exchange (&hosts[a], &hosts[b]);
            start (&tool, step < HOSTS ? FORMER : NEXT, "");
            exchange (&tool, &hosts[a]);
            node_close (&tool);
        }
    }
    for (int i = 0; i < HOSTS; i++) {
        cr_expect_not (strstr (hosts[i].notice, "no connection"), "%s", hosts[i].notice);
        node_close (&hosts[i]);
    }
    TEST_NO_LEAKS ();
}

/* The connection of a peer with the former key ends after a while, and the peer gets no other. */
Test (keys, who_has_only_the_former_key_is_out)
{
    struct node server, client;
    start (&server, FORMER, "tcp://127.0.0.1:*");
    start (&client, FORMER, "");
    exchange (&client, &server);
    rekey (&server, NEXT);
    PUMP_UNTIL (client.n_unreachable > 0 || links_of (&client) == 0, &client, &server);
    uint64_t n = server.n_received;
    node_send (&client, &server.address, 0, "x", 1);
    PUMP_UNTIL (strstr (server.notice, "refused") || strstr (client.notice, "no connection"),
                &client, &server);
    cr_expect_eq (server.n_received, n);
    node_close (&client);
    node_close (&server);
    TEST_NO_LEAKS ();
}

/* As a program that runs for long: nobody has it read its key file again, but others say that there are new keys. */
Test (keys, who_is_told_of_another_key_reads_its_file_again)
{
    struct node server, client;
    char path[] = "/tmp/peerexec-keys-XXXXXX";
    int fd = mkstemp (path);
    cr_assert_geq (fd, 0);
    copy_to (fd, FORMER);
    start (&server, FORMER, "tcp://127.0.0.1:*");
    key = path;
    node_start (&client, "tcp://127.0.0.1:*");
    server.address.has_streams = pxi_transport_takes_streams (server.transport);
    do {
        exchange (&client, &server); /* until a stream takes over from ZeroMQ */
    } while (!(server.link & PXI_LINK_STREAM) || server.link >> 63);
    copy_to (fd, NEXT);
    rekey (&server, NEXT);
    PUMP_UNTIL (strstr (client.notice, "this peer uses the key"), &client, &server);
    exchange (&client, &server);
    exchange (&server, &client);
    node_close (&client);
    node_close (&server);
    close (fd);
    unlink (path);
    TEST_NO_LEAKS ();
}

Test (keys, large_messages_arrive_while_the_key_changes)
{
    enum { SIZE = 8 << 20, ROUNDS = 6 };
    static uint8_t data[SIZE];
    struct node a, b;
    start (&a, FORMER, "tcp://127.0.0.1:*");
    start (&b, FORMER, "tcp://127.0.0.1:*");
    for (size_t i = 0; i < SIZE; i++)
        data[i] = (uint8_t)(i * 2654435761u >> 13);
    for (uint64_t round = 0; round < ROUNDS; round++) {
        cr_assert_eq (node_send (&b, &a.address, 0, data, SIZE), PX_OK);
        pump ((struct node *[]){&a, &b}, 2, 10);
        if (round < 4)
            rekey (round % 2 ? &a : &b, round < 2 ? BOTH : NEXT);
        PUMP_UNTIL (a.n_received == round + 1, &a, &b);
        cr_assert (pxi_bytes_size (a.last) == SIZE &&
                   memcmp (pxi_bytes_data (a.last), data, SIZE) == 0);
    }
    node_close (&a);
    node_close (&b);
    TEST_NO_LEAKS ();
}

Test (keys, a_bad_file_changes_nothing)
{
    struct node a, b;
    char bad[32], why[PX_WHY_SIZE] = "";
    start (&a, FORMER, "tcp://127.0.0.1:*");
    cr_expect_eq (pxi_transport_rekey (a.transport, test_file (bad, "curve\n"), why), PX_ECONFIG);
    cr_expect (strstr (why, "not a key file (a CURVE certificate)"), "%s", why);
    cr_expect_eq (pxi_transport_rekey (a.transport, "/nowhere/cluster.key", why), PX_ESYSTEM);
    start (&b, FORMER, "");
    exchange (&b, &a);
    node_close (&b);
    key = NULL;
    node_start (&b, "");
    cr_expect_eq (pxi_transport_rekey (b.transport, copies[FORMER], why), PX_ECONFIG);
    cr_expect (strstr (why, "started without a key"), "%s", why);
    node_close (&b);
    node_close (&a);
    TEST_NO_LEAKS ();
}
