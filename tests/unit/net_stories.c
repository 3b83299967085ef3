/* How messages become parts and parts messages, and what becomes of links. tests/unit/net has one file per story: see
 * told.h. The clock is the test's. */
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

#include "key.h"
#include "leak.h"
#include "base/descriptor.h"
#include "net/assembly.h"
#include "net/reach.h"
#include "net/sender.h"
#include "net/socket.h"
#include "net/stream.h"
#include "net/transport.h"
#include "told.h"

enum { FRAME_MAX = 8 << 20, TURNS_MAX = 3000 /* of 10 ms: against hanging */ };

static uint64_t now_ns; /* 0 = the real time */

uint64_t __real_pxi_clock_ns (void);
uint64_t __wrap_pxi_clock_ns (void);

uint64_t __wrap_pxi_clock_ns (void)
{
    return now_ns ? now_ns : __real_pxi_clock_ns ();
}

/* Each byte says where it lies, and in which frame. */
static pxi_bytes *frame_of (size_t size, uint8_t first)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    uint8_t *at = pxi_bytes_data (bytes);
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)(first + i % 251);
    return bytes;
}

static void tell_frames (pxi_bytes **frames, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const uint8_t *at = pxi_bytes_data (frames[i]);
        size_t size = pxi_bytes_size (frames[i]);
        bool right = true;
        for (size_t k = 0; k < size; k++)
            right &= at[k] == (uint8_t)(at[0] + k % 251);
        tell (" %zu%s", size, right ? "" : " WRONG");
        if (size)
            tell (" from %u", at[0]);
        tell (i + 1 < n ? "," : "");
    }
    pxi_bytes_release_all (frames, n);
}

/* ---- parts -------------------------------------------------------------------------------------- */

struct ends {
    pxi_channel out, in;
    pxi_bulk bulk;
    pxi_assembly assembly;
    pxi_kept kept;
    uint64_t last_name;
};

static void ends_open (struct ends *ends)
{
    int fds[2];
    cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    cr_assert_eq (pxi_channel_init (&ends->out, fds[0]), PX_OK);
    cr_assert_eq (pxi_channel_init (&ends->in, fds[1]), PX_OK);
    ends->kept = (pxi_kept){0};
    ends->last_name = 0;
    pxi_bulk_init (&ends->bulk, &ends->last_name);
    pxi_assembly_init (&ends->assembly, 300, &ends->kept, NULL);
}

static void ends_close (struct ends *ends)
{
    pxi_bulk_fini (&ends->bulk);
    pxi_assembly_fini (&ends->assembly);
    pxi_kept_fini (&ends->kept);
    pxi_channel_fini (&ends->out);
    pxi_channel_fini (&ends->in);
    TEST_NO_LEAKS ();
}

static void read_all (struct ends *ends)
{
    static const char *const states[] = {
        [PXI_ASSEMBLY_MESSAGE] = "a message",       [PXI_ASSEMBLY_PART] = "a part",
        [PXI_ASSEMBLY_RENEW] = "make another link", [PXI_ASSEMBLY_WAIT] = "no more",
        [PXI_ASSEMBLY_NONSENSE] = "nonsense",       [PXI_ASSEMBLY_CLOSED] = "the end",
        [PXI_ASSEMBLY_HAVE] = "what is there",
    };
    pxi_assembly_state state;
    pxi_channel_flush (&ends->out);
    do {
        state = pxi_assembly_read (&ends->assembly, &ends->in);
        const pxi_part_header *header = &ends->assembly.header;
        tell ("%s", states[state]);
        if (state == PXI_ASSEMBLY_MESSAGE || state == PXI_ASSEMBLY_PART)
            tell (": kind %u, number %u, %u bytes, %u frames;", header->kind, header->number,
                  (unsigned)header->size, header->n_frames);
        if (state == PXI_ASSEMBLY_MESSAGE) {
            pxi_bytes *frames[PXI_FRAMES_MAX];
            tell_frames (frames, pxi_assembly_take (&ends->assembly, frames));
        }
        tell (", %u under way\n", ends->assembly.n_messages);
    } while (state == PXI_ASSEMBLY_MESSAGE || state == PXI_ASSEMBLY_PART);
}

static bool add (struct ends *ends, uint64_t when, size_t first, size_t second, size_t third)
{
    pxi_bytes *frames[3] = {frame_of (first, 1), frame_of (second, 2), frame_of (third, 3)};
    bool added = pxi_bulk_add (&ends->bulk, frames, 3, when);
    if (!added)
        pxi_bytes_release_all (frames, 3);
    return added;
}

static void send_parts (struct ends *ends, uint32_t n)
{
    for (uint32_t i = 0; i < n && ends->bulk.n_messages; i++)
        cr_assert (pxi_bulk_next (&ends->bulk, &ends->out, 100));
    tell ("\n# %u messages wait, since %u; last number %u; %u bytes go\n", ends->bulk.n_messages,
          (unsigned)pxi_bulk_since_ns (&ends->bulk), ends->bulk.last_number,
          (unsigned)ends->out.unsent_size);
    read_all (ends);
}

Test (net_stories, messages_go_in_parts_and_take_turns)
{
    struct ends ends;
    uint32_t n = 0;
    tell_begin ();
    ends_open (&ends);
    add (&ends, 20, 5, 0, 250);
    add (&ends, 10, 90, 0, 0);
    add (&ends, 30, 0, 300, 1);
    send_parts (&ends, 2);
    send_parts (&ends, 3);
    tell ("\n# one that has begun is dropped, and one that has not\n");
    add (&ends, 40, 1, 1, 1);
    pxi_bulk_drop (&ends.bulk, 3, &ends.out);
    pxi_bulk_drop (&ends.bulk, 4, &ends.out);
    pxi_bulk_drop (&ends.bulk, 5, &ends.out);
    send_parts (&ends, 9);
    while (add (&ends, 50 + n, 1, 2, 3))
        n++;
    tell ("\n# %u fit\n", n);
    ends_close (&ends);
    told_check (TEST_STORIES, "parts");
}

/* A channel takes no empty pieces. */
static void put (struct ends *ends, pxi_bytes *bytes)
{
    if (pxi_bytes_size (bytes))
        cr_assert (pxi_channel_add (&ends->out, bytes));
    else
        pxi_bytes_release (bytes);
}

/* The bytes on a new connection: a header, a size for each frame, the name of a large one, and the bytes. */
Test (net_stories, what_is_no_message_is_refused)
{
    static const struct {
        pxi_part_header header;
        uint64_t sizes[4];
    } rows[] = {
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 2, 0, 9}, {4, 5}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION + 1, 2, 0, 9}, {4, 5}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 2, 0, 10}, {4, 5}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 2, 0, 0}, {0, 0}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 0, 0, 0}, {0}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, PXI_FRAMES_MAX + 1, 0, 0}, {0}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 2, 0, 300}, {300, 0}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 2, 0, 301}, {301, 0}},
        {{PXI_PART_WHOLE, PXI_PART_VERSION, 1, 0, PXI_PART_WHOLE_MAX + 1}, {0}},
        {{PXI_PART_BEGIN, PXI_PART_VERSION, 3, 7, 900}, {300, 300, 300, 5}},
        {{PXI_PART_BEGIN, PXI_PART_VERSION, 1, 7, 0}, {0, 5}},
        {{PXI_PART_PART, PXI_PART_VERSION, 0, 7, 5}, {0}},
        {{PXI_PART_DROP, PXI_PART_VERSION, 0, 7, 0}, {0}},
        {{PXI_PART_HAVE, PXI_PART_VERSION, 0, 7, 9}, {0}},
        {{PXI_PART_SKIP, PXI_PART_VERSION, 0, 7, 0}, {0}},
        {{PXI_PART_RENEW, PXI_PART_VERSION, 0, 0, 0}, {0}},
        {{PXI_PART_RENEW + 1, PXI_PART_VERSION, 1, 0, 0}, {0}},
        {{0, PXI_PART_VERSION, 1, 0, 0}, {0}},
    };
    tell_begin ();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const pxi_part_header *header = &rows[i].header;
        bool whole = header->kind == PXI_PART_WHOLE && header->size < 400;
        size_t n_sizes = header->n_frames < 4 ? header->n_frames : 0;
        n_sizes += header->kind == PXI_PART_BEGIN;
        struct ends ends;
        ends_open (&ends);
        tell ("\n# kind %u, version %u, %u frames, %u bytes\n", header->kind, header->version,
              header->n_frames, (unsigned)header->size);
        put (&ends, pxi_bytes_copy (header, sizeof *header));
        put (&ends, pxi_bytes_copy (rows[i].sizes, n_sizes * sizeof (uint64_t)));
        put (&ends, frame_of (whole ? header->size : 0, 0));
        read_all (&ends);
        ends_close (&ends);
    }
    told_check (TEST_STORIES, "nonsense");
}

/* A part belongs to a message that has begun and is not complete; each number begins once. */
Test (net_stories, parts_of_no_message_are_refused)
{
    static const pxi_part_header begin = {PXI_PART_BEGIN, PXI_PART_VERSION, 1, 7, 10};
    static const pxi_part_header parts[] = {
        {PXI_PART_PART, PXI_PART_VERSION, 0, 7, 10},  {PXI_PART_PART, PXI_PART_VERSION, 0, 7, 11},
        {PXI_PART_PART, PXI_PART_VERSION, 0, 7, 0},   {PXI_PART_PART, PXI_PART_VERSION, 0, 8, 10},
        {PXI_PART_BEGIN, PXI_PART_VERSION, 1, 7, 10}, {PXI_PART_SKIP, PXI_PART_VERSION, 0, 7, 1}};
    const uint64_t size[2] = {10, 5}; /* and a name */
    tell_begin ();
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        struct ends ends;
        ends_open (&ends);
        tell ("\n# kind %u of %u, %u bytes\n", parts[i].kind, parts[i].number,
              (unsigned)parts[i].size);
        put (&ends, pxi_bytes_copy (&begin, sizeof begin));
        put (&ends, pxi_bytes_copy (size, sizeof size));
        put (&ends, pxi_bytes_copy (&parts[i], sizeof parts[i]));
        put (&ends, frame_of (parts[i].kind == PXI_PART_PART ? parts[i].size : 0, 0));
        read_all (&ends);
        ends_close (&ends);
    }
    struct ends ends;
    ends_open (&ends);
    uint32_t n = 0;
    for (; n <= PXI_PART_MESSAGES_MAX; n++) {
        pxi_part_header next = begin;
        next.number = n;
        put (&ends, pxi_bytes_copy (&next, sizeof next));
        put (&ends, pxi_bytes_copy (size, sizeof size));
    }
    pxi_channel_flush (&ends.out);
    for (n = 0; pxi_assembly_read (&ends.assembly, &ends.in) == PXI_ASSEMBLY_PART;)
        n++;
    tell ("\n# %u may be under way\n", n);
    read_all (&ends);
    ends_close (&ends);
    told_check (TEST_STORIES, "no-message");
}

/* ---- what is remembered ------------------------------------------------------------------------- */

static void take_kept (pxi_kept *kept, uint64_t name, uint64_t size)
{
    pxi_bytes *bytes = NULL;
    uint64_t got = 0;
    bool found = pxi_kept_take (kept, name, size, &bytes, &got);
    tell ("%u of %u MiB: %d, %u bytes; %u are kept\n", (unsigned)name, (unsigned)(size >> 20),
          found, (unsigned)got, kept->n);
    pxi_bytes_release (bytes);
}

Test (net_stories, parts_of_payloads_are_kept_for_a_minute)
{
    enum { MIB = 1 << 20 };
    pxi_kept kept = {0};
    tell_begin ();
    for (uint64_t name = 1; name <= 17; name++)
        pxi_kept_add (&kept, name, pxi_bytes_new (4 * MIB), MIB + name, name * PXI_SECOND);
    pxi_kept_add (&kept, 18, pxi_bytes_new (4 * MIB), MIB - 1, 18 * PXI_SECOND);
    pxi_kept_add (&kept, 19, pxi_bytes_new (257 * (size_t)MIB), MIB, 19 * PXI_SECOND);
    for (uint64_t name = 0; name <= 3; name++)
        take_kept (&kept, name, 4 * MIB);
    take_kept (&kept, 4, 3 * MIB);
    take_kept (&kept, 18, 4 * MIB);
    take_kept (&kept, 19, 257 * MIB);
    tell ("\n# time passes\n");
    pxi_kept_expire (&kept, 66 * PXI_SECOND - 1);
    take_kept (&kept, 5, 4 * MIB);
    take_kept (&kept, 6, 4 * MIB);
    tell ("\n# a large one makes room for itself\n");
    pxi_kept_add (&kept, 20, pxi_bytes_new (250 * (size_t)MIB), MIB, 20 * PXI_SECOND);
    take_kept (&kept, 17, 4 * MIB);
    take_kept (&kept, 20, 250 * MIB);
    pxi_kept_fini (&kept);
    tell ("%u\n", kept.n);
    TEST_NO_LEAKS ();
    told_check (TEST_STORIES, "kept");
}

/* In minutes. */
Test (net_stories, pauses_grow_until_somebody_is_there)
{
    static const uint32_t times[] = {1,  1,   2,   3,   4,   7,   8,   12,  19,  20,  35,  50,
                                     90, 149, 150, 209, 210, 269, 270, 390, 391, 392, 393, 394};
    const pxi_address address = {.kind = 4, .port = 5};
    pxi_gone gone = {0};
    tell_begin ();
    for (size_t i = 0; i < sizeof times / sizeof *times; i++)
        tell ("%u: %d\n", times[i],
              pxi_gone_may_tell (&gone, &address, times[i] * 60 * PXI_SECOND));
    pxi_gone_forget (&gone, &(pxi_address){.kind = 4, .port = 6});
    tell ("another: %d\n", pxi_gone_may_tell (&gone, &address, 394 * 60 * PXI_SECOND));
    pxi_gone_forget (&gone, &address);
    tell ("it: %d\n", pxi_gone_may_tell (&gone, &address, 394 * 60 * PXI_SECOND));
    told_check (TEST_STORIES, "pauses");
}

static void count_message (void *count, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    ++*(uint32_t *)count;
    pxi_bytes_release_all (frames, n_frames);
}

/* The clock stands still, so the links to the dead addresses never expire. */
Test (net_stories, dead_addresses_do_not_starve_a_live_one)
{
    uint32_t n_received = 0;
    const pxi_transport_config config = {.listen = "tcp://127.0.0.1:*",
                                         .message_size_max = FRAME_MAX,
                                         .tcp_only = true,
                                         .events.received = count_message,
                                         .context = &n_received};
    pxi_transport *transport;
    pxi_address address;
    now_ns = PXI_SECOND;
    cr_assert_eq (pxi_transport_new (&config, &transport, NULL), PX_OK);
    cr_assert_eq (pxi_address_parse (pxi_transport_endpoint (transport), &address, NULL), PX_OK);
    for (uint8_t host = 2 * PXI_REACH_MAX + 1; host >= 1; host--) {
        pxi_bytes *frame = frame_of (1, host);
        address.ip[3] = host;
        cr_assert_eq (pxi_transport_send (transport, &address, 0, &frame, 1), PX_OK);
    }
    for (uint32_t i = 0; i < TURNS_MAX && !n_received; i++) {
        if (!pxi_transport_step (transport, 64))
            poll (&(struct pollfd){.fd = pxi_transport_fd (transport), .events = POLLIN}, 1, 10);
    }
    cr_assert_eq (n_received, 1);
    pxi_transport_free (&transport);
}

/* ---- links -------------------------------------------------------------------------------------- */

struct node {
    char name;
    pxi_stream *stream;
    int listener;        /* in the place of a gate */
    pxi_address address; /* where others connect */
    pxi_link link;       /* the last that something came by */
    uint32_t n_events;
};

static void tell_link (struct node *node, const char *what, pxi_link link)
{
    tell ("%c: %s link %u", node->name, what, (unsigned)link);
    node->n_events++;
}

static void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    struct node *node = context;
    node->link = link;
    tell_link (node, "received by", link);
    tell_frames (frames, n_frames);
    tell ("\n");
}

static void arriving (void *context, pxi_link link)
{
    tell_link (context, "bytes arrive by", link);
    tell ("\n");
}

static void gone (void *context, const pxi_address *address, pxi_link link, pxi_stream_end end)
{
    static const char *const words[] = {"gone", "nonsense", "a stranger"};
    tell_link (context, address->kind ? "own" : "their", link);
    tell (" is over: %s\n", words[end]);
}

static void dropped (void *context, const pxi_address *address, pxi_link link)
{
    tell_link (context, "dropped what waited for", link);
    tell ("\n");
}

static void called (void *context, const pxi_address *address, pxi_link link)
{
}

static void outdated (void *context)
{
    (void)context;
}

static const pxi_keys *keys; /* of nodes that are opened; NULL = none */

static void node_open (struct node *node, char name, bool listens)
{
    const pxi_stream_config config = {.endpoint = listens ? "tcp://127.0.0.1:1" : "",
                                      .keys = keys,
                                      .message_size_max = FRAME_MAX,
                                      .links_max = 2,
                                      .received = received,
                                      .arriving = arriving,
                                      .called = called,
                                      .outdated = outdated,
                                      .gone = gone,
                                      .dropped = dropped,
                                      .context = node};
    *node = (struct node){.name = name};
    cr_assert_eq (pxi_stream_new (&config, &node->stream), PX_OK);
    node->address = (pxi_address){.kind = 4, .has_streams = listens, .ip = {127, 0, 0, 1}};
    node->listener = listens ? pxi_far_listen (&node->address, &node->address.port) : -1;
    cr_assert_eq (node->listener >= 0, listens);
}

static void turn (struct node *nodes, uint32_t n)
{
    struct pollfd fds[4];
    for (uint32_t i = 0; i < n; i++) {
        pxi_stream_flush (nodes[i].stream);
        fds[i] = (struct pollfd){.fd = pxi_stream_fd (nodes[i].stream), .events = POLLIN};
    }
    poll (fds, n, 10);
    for (uint32_t i = 0; i < n; i++) {
        for (int fd;
             (fd = accept4 (nodes[i].listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0;)
            pxi_stream_welcome (nodes[i].stream, fd);
        pxi_stream_step (nodes[i].stream, 16);
    }
}

#define TURN_UNTIL(condition, nodes, n)                                                            \
    do {                                                                                           \
        for (int turns = 0; !(condition); turns++) {                                               \
            cr_assert_lt (turns, TURNS_MAX, "%s", #condition);                                     \
            turn (nodes, n);                                                                       \
        }                                                                                          \
    } while (0)

static void connect_to (struct node *nodes, uint32_t n, uint32_t from, uint32_t to)
{
    const pxi_address *address = &nodes[to].address;
    pxi_stream_call (nodes[from].stream, address);
    TURN_UNTIL (pxi_stream_find (nodes[from].stream, address), nodes, n);
    tell ("%c: has link %u to %c\n", nodes[from].name,
          (unsigned)pxi_stream_find (nodes[from].stream, address), nodes[to].name);
}

/* -1 = nothing may be on its way. */
static int seconds_away (const struct node *node, pxi_link link)
{
    uint64_t since_ns = pxi_stream_sending_since_ns (node->stream, link);
    return since_ns ? (int)((now_ns - since_ns) / PXI_SECOND) : -1;
}

static void send_to (struct node *nodes, uint32_t n, uint32_t from, uint32_t to, pxi_link link,
                     size_t size)
{
    pxi_large large = {0};
    uint32_t before = nodes[to].n_events;
    pxi_bytes *frames[2] = {frame_of (3, 9), frame_of (size, 7)};
    px_err err = pxi_stream_send (nodes[from].stream, link, frames, 2, &large);
    tell ("%c: sends %zu bytes: %s, large %u of %u\n", nodes[from].name, size, px_err_name (err),
          large.number, (unsigned)(large.number ? large.link : 0));
    tell ("   on its way for %d s\n", seconds_away (&nodes[from], link));
    if (err == PX_ENOPEER)
        pxi_bytes_release_all (frames, 2);
    else
        TURN_UNTIL (nodes[to].n_events > before, nodes, n);
}

static void node_close (struct node *node)
{
    pxi_stream_free (&node->stream);
    node->listener = pxi_descriptor_close (node->listener);
}

static void close_nodes (struct node *nodes, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        node_close (&nodes[i]);
    now_ns = 0;
    TEST_NO_LEAKS ();
}

TestSuite (net_stories, .timeout = 60);

Test (net_stories, links_come_and_go)
{
    struct node nodes[4];
    pxi_address address;
    tell_begin ();
    now_ns = 1000 * PXI_SECOND;
    for (uint32_t i = 0; i < 4; i++)
        node_open (&nodes[i], (char)('a' + i), i > 0);
    connect_to (nodes, 4, 0, 1);
    send_to (nodes, 4, 0, 1, pxi_stream_find (nodes[0].stream, &nodes[1].address), 5);
    send_to (nodes, 4, 1, 0, nodes[1].link, 0);
    send_to (nodes, 4, 1, 0, nodes[1].link, PXI_PART_WHOLE_MAX - 3);
    tell ("%d ", pxi_stream_address (nodes[0].stream, nodes[0].link, &address));
    tell ("%d\n", pxi_stream_address (nodes[1].stream, nodes[1].link, &address));
    tell ("\n# two are kept: the longest unused makes room\n");
    connect_to (nodes, 4, 0, 2);
    send_to (nodes, 4, 0, 1, pxi_stream_find (nodes[0].stream, &nodes[1].address), 6);
    connect_to (nodes, 4, 0, 3);
    tell ("%d ", pxi_stream_find (nodes[0].stream, &nodes[1].address) != 0);
    tell ("%d\n", pxi_stream_find (nodes[0].stream, &nodes[2].address) != 0);
    tell ("\n# a peer ends\n");
    node_close (&nodes[3]);
    uint32_t before = nodes[0].n_events;
    TURN_UNTIL (nodes[0].n_events > before, nodes, 3);
    send_to (nodes, 3, 0, 3, nodes[3].link, 1);
    tell ("\n# a closed port says nothing against streams, so each call tries it\n");
    for (uint32_t second = 0; second <= 20; second += 10, now_ns += 10 * PXI_SECOND) {
        pxi_stream_call (nodes[0].stream, &nodes[3].address);
        if (pxi_stream_waits (nodes[0].stream))
            tell ("after %u s\n", second);
        TURN_UNTIL (!pxi_stream_waits (nodes[0].stream), nodes, 3);
    }
    close_nodes (nodes, 3);
    told_check (TEST_STORIES, "links");
}

Test (net_stories, large_messages_tell_that_they_arrive)
{
    struct node nodes[2];
    tell_begin ();
    now_ns = 1000 * PXI_SECOND;
    node_open (&nodes[0], 'a', false);
    node_open (&nodes[1], 'b', true);
    connect_to (nodes, 2, 0, 1);
    pxi_link link = pxi_stream_find (nodes[0].stream, &nodes[1].address);
    for (uint32_t i = 0; i < 2; i++) {
        send_to (nodes, 2, 0, 1, link, FRAME_MAX);
        TURN_UNTIL (nodes[1].n_events == 2 + 2 * i, nodes, 2);
        TURN_UNTIL (seconds_away (&nodes[0], link) < 0, nodes, 2);
        now_ns += PXI_SECOND;
    }
    tell ("\n# nobody reads for three seconds\n");
    pxi_large large;
    uint32_t before = nodes[0].n_events;
    for (int i = 0; i < 6; i++) { /* more than both kernels hold */
        pxi_bytes *frame = frame_of (FRAME_MAX, 1);
        cr_assert_eq (pxi_stream_send (nodes[0].stream, link, &frame, 1, &large), PX_OK);
    }
    pxi_stream_flush (nodes[0].stream);
    for (int late = 0; late <= 1; late++) {
        pxi_stream_expire (nodes[0].stream, now_ns + 3 * PXI_SECOND - 1 + (uint64_t)late);
        tell ("%d\n", pxi_stream_find (nodes[0].stream, &nodes[1].address) != 0);
    }
    TURN_UNTIL (nodes[0].n_events > before, nodes, 1);
    close_nodes (nodes, 2);
    told_check (TEST_STORIES, "large");
}

static void read_keys (pxi_keys *to)
{
    char path[32], why[PX_WHY_SIZE] = "";
    cr_assert_eq (pxi_keys_read (test_key (path), to, why), PX_OK, "%s", why);
}

Test (net_stories, a_link_whose_key_is_removed_ends_after_its_large_message)
{
    struct node nodes[2];
    pxi_keys former, next;
    pxi_large large;
    read_keys (&former);
    read_keys (&next);
    keys = &former;
    now_ns = 1000 * PXI_SECOND;
    node_open (&nodes[0], 'a', false);
    node_open (&nodes[1], 'b', true);
    connect_to (nodes, 2, 0, 1);
    pxi_link link = pxi_stream_find (nodes[0].stream, &nodes[1].address);
    pxi_bytes *frame = frame_of (FRAME_MAX, 1);
    cr_assert_eq (pxi_stream_send (nodes[0].stream, link, &frame, 1, &large), PX_OK);
    TURN_UNTIL (nodes[1].n_events, nodes, 2); /* a part has come */
    cr_assert_eq (pxi_stream_rekey (nodes[1].stream, &next), PX_OK);
    now_ns += 20 * PXI_SECOND;
    pxi_stream_expire (nodes[1].stream, now_ns);
    TURN_UNTIL (nodes[1].link, nodes, 2); /* the whole message */
    uint32_t before = nodes[1].n_events;
    pxi_stream_expire (nodes[1].stream, now_ns);
    cr_expect_gt (nodes[1].n_events, before, "the link has ended");
    close_nodes (nodes, 2);
}

/* ---- strangers ---------------------------------------------------------------------------------- */

static int stranger (const struct node *node)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons (node->address.port)};
    at.sin_addr.s_addr = htonl (INADDR_LOOPBACK);
    int fd = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq (connect (fd, (struct sockaddr *)&at, sizeof at), 0, "%s", strerror (errno));
    return fd;
}

static bool is_closed (int fd)
{
    char greeting[64];
    ssize_t n;
    while ((n = recv (fd, greeting, sizeof greeting, MSG_DONTWAIT)) > 0)
        continue;
    return n == 0 || (n < 0 && errno != EAGAIN);
}

Test (net_stories, strangers_have_three_seconds_and_few_places)
{
    enum { PLACES = 256 };
    struct node node;
    int fds[PLACES + 2];
    tell_begin ();
    now_ns = 1000 * PXI_SECOND;
    node_open (&node, 'a', true);
    fds[0] = stranger (&node);
    TURN_UNTIL (pxi_stream_waits (node.stream), &node, 1);
    now_ns += 3 * PXI_SECOND - 1;
    pxi_stream_expire (node.stream, now_ns);
    tell ("after %u events: %d\n", node.n_events, is_closed (fds[0]));
    pxi_stream_expire (node.stream, now_ns + 1);
    tell ("after %u events: %d\n", node.n_events, is_closed (fds[0]));
    close (fds[0]);
    tell ("\n# more than there are places for push out the oldest\n");
    for (int i = 0; i < PLACES + 2; i++) {
        fds[i] = stranger (&node);
        turn (&node, 1);
    }
    TURN_UNTIL (is_closed (fds[1]), &node, 1);
    for (int i = 0; i < PLACES + 2; i++) {
        if (i < 4)
            tell ("%d: %d\n", i, is_closed (fds[i]));
        close (fds[i]);
    }
    close_nodes (&node, 1);
    told_check (TEST_STORIES, "strangers");
}
