/* When compression is chosen: a sender, a kernel and a link in virtual time. */
#include <criterion/criterion.h>

#include "base/number.h"
#include "core/limits.h"
#include "net/bandwidth.h"

#define MB UINT64_C (1000000)
#define MIB (UINT64_C (1) << 20)
#define STEP_NS (PXI_MS / 100)
#define TICK_NS (4 * PXI_MS)

enum { PART = 128 << 10, QUEUED_MAX = 128 << 10 };

typedef struct world {
    uint64_t link_rate;     /* bytes per second */
    uint64_t receiver_rate; /* uncompressed bytes per second that it acknowledges; 0 = any */
    bool fills_window;      /* the kernel knows that the receiver is the limit */
    uint64_t percent;       /* of its size to which the data shrinks */
    uint64_t speed;         /* of the compressor; 0 = 300 MB/s */

    pxi_bandwidth link;
    pxi_effort effort;
    pxi_tcp_sample kernel;
    uint64_t now_ns, queued_plain_bytes, tried_bytes;
} world;

static void step (world *in)
{
    pxi_tcp_sample *kernel = &in->kernel;
    uint64_t moved = pxi_min (kernel->queued_bytes, in->link_rate * STEP_NS / PXI_SECOND);
    in->now_ns += STEP_NS;
    if (!moved || !kernel->queued_bytes)
        return;
    if (in->receiver_rate)
        moved = pxi_min (moved, 1 + in->receiver_rate * STEP_NS / PXI_SECOND *
                                        kernel->queued_bytes / in->queued_plain_bytes);
    if (in->now_ns % TICK_NS == 0 && !in->fills_window)
        kernel->busy_ns += TICK_NS;
    in->queued_plain_bytes -= in->queued_plain_bytes * moved / kernel->queued_bytes;
    kernel->queued_bytes -= moved;
    kernel->acked_bytes += moved;
    kernel->has_unsent = kernel->queued_bytes > 0;
}

static void pass (world *in, uint64_t time_ns)
{
    for (uint64_t until_ns = in->now_ns + time_ns; in->now_ns < until_ns;)
        step (in);
}

static void write_part (world *in, uint64_t size, int level)
{
    pxi_queued queued = {.plain_bytes = size, .wire_bytes = size, .level = level};
    if (level) {
        queued.wire_bytes = size * in->percent / 100;
        queued.cpu_ns = size * PXI_SECOND / (in->speed ? in->speed : 300 * MB);
        queued.took_ns = queued.cpu_ns;
        in->tried_bytes += size;
        pass (in, queued.cpu_ns);
    }
    pxi_bandwidth_queued (&in->link, &in->effort, &queued);
    if (pxi_bandwidth_wants_sample (&in->link, queued.wire_bytes))
        pxi_bandwidth_sample (&in->link, &in->kernel, in->now_ns);
    pxi_bandwidth_wrote (&in->link, queued.wire_bytes);
    in->kernel.queued_bytes += queued.wire_bytes;
    in->queued_plain_bytes += size;
    while (in->kernel.queued_bytes > QUEUED_MAX)
        step (in);
}

/* Send messages, each after the last one has arrived. Return the percentage that was given to the compressor. */
static uint64_t send_messages (world *in, uint64_t n, uint64_t size, uint64_t pause_ns)
{
    in->tried_bytes = 0;
    for (uint64_t i = 0; i < n; i++) {
        if (size < PART)
            write_part (in, size, pxi_bandwidth_whole_level (&in->link, &in->effort, size));
        for (uint64_t at = 0; size >= PART && at < size; at += PART)
            write_part (in, PART, pxi_bandwidth_part_level (&in->link, &in->effort));
        while (in->kernel.queued_bytes)
            step (in);
        pass (in, pause_ns);
    }
    return 100 * in->tried_bytes / (n * size);
}

Test (bandwidth, only_a_link_that_is_slower_than_the_compressor_is_compressed)
{
    static const struct {
        uint64_t mbit, speed, n, size, pause_ms, least, most;
    } cases[] = {
        {10, 0, 1, MIB, 0, 60, 100},
        {100, 0, 1, MIB, 0, 50, 100},
        {100, 0, 5, MIB, 300, 85, 100},
        {100, 0, 1, 100 * MIB, 0, 95, 100},
        {1000, 0, 1, 200 * MIB, 0, 80, 100},
        {1000, 0, 50, MIB, 30, 70, 100},
        {1000, 80 * MB, 1, 200 * MIB, 0, 0, 5},
        {5000, 0, 1, 500 * MIB, 0, 0, 0},
        {10000, 0, 200, MIB, 31, 0, 0},
        {10, 0, 100, 10000, 5, 90, 100},
        {100, 0, 500, 20000, 1, 90, 100},
        {1000, 0, 2000, 20000, 1, 0, 0},
        {10, 0, 1000, 300, 1, 0, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        world in = {.link_rate = cases[i].mbit * MB / 8, .percent = 30, .speed = cases[i].speed};
        uint64_t share = send_messages (&in, cases[i].n, cases[i].size, cases[i].pause_ms * PXI_MS);
        cr_expect (share >= cases[i].least && share <= cases[i].most, "case %zu: %d %%", i,
                   (int)share);
    }
}

Test (bandwidth, a_slower_link_gets_a_stronger_level)
{
    const pxi_effort effort = {0};
    static const struct {
        uint64_t rate;
        int level;
    } cases[] = {{0, 0}, {MB, 6}, {12 * MB, 3}, {120 * MB, 1}, {300 * MB, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const pxi_bandwidth link = {.rates = {cases[i].rate}};
        cr_expect_eq (pxi_bandwidth_part_level (&link, &effort), cases[i].level, "case %zu", i);
    }
}

Test (bandwidth, links_share_the_compressor_only_while_they_send)
{
    pxi_effort effort = {0};
    pxi_bandwidth links[15] = {{.rates = {30 * MB}}};
    const pxi_queued part = {.plain_bytes = PART, .wire_bytes = PART};
    for (size_t i = 0; i < sizeof links / sizeof *links; i++)
        pxi_bandwidth_queued (&links[i], &effort, &part);
    cr_expect_eq (pxi_bandwidth_part_level (&links[0], &effort), 0);
    for (uint64_t sent = 0; sent < 17 * MIB; sent += PART)
        pxi_bandwidth_queued (&links[0], &effort, &part);
    cr_expect_eq (pxi_bandwidth_part_level (&links[0], &effort), 1);
}

Test (bandwidth, incompressible_data_is_rarely_tried_and_later_text_is_compressed)
{
    world in = {.link_rate = 12 * MB, .percent = 100};
    cr_expect_leq (send_messages (&in, 1, 100 * MIB, 0), 4);
    in.percent = 30;
    cr_expect_geq (send_messages (&in, 1, 30 * MIB, 0), 80);
}

Test (bandwidth, a_small_saving_is_worth_the_cpu_time_only_on_a_much_slower_link)
{
    world fast = {.link_rate = 100 * MB, .percent = 88}, slow = {.link_rate = MB, .percent = 88};
    cr_assert_lt (send_messages (&fast, 20, 8 * MIB, 0), 10);
    cr_assert_gt (send_messages (&slow, 1, 8 * MIB, 0), 80);
}

Test (bandwidth, a_slow_receiver_is_not_mistaken_for_a_slow_link_for_long)
{
    world known = {
        .link_rate = 1000 * MB, .receiver_rate = 20 * MB, .fills_window = true, .percent = 30};
    cr_expect_eq (send_messages (&known, 1, 100 * MIB, 0), 0);
    world hidden = {.link_rate = 1000 * MB, .receiver_rate = 20 * MB, .percent = 30};
    cr_expect_leq (send_messages (&hidden, 1, 50 * MIB, 0), 20);
    cr_expect_leq (send_messages (&hidden, 1, 200 * MIB, 0), 3);
}

Test (bandwidth, the_decision_follows_a_link_that_changes)
{
    world in = {.link_rate = 12 * MB, .percent = 30};
    cr_expect_geq (send_messages (&in, 1, 10 * MIB, 0), 90);
    in.link_rate = 1000 * MB;
    cr_expect_leq (send_messages (&in, 1, 200 * MIB, 0), 5);
    in.link_rate = 12 * MB;
    cr_expect_geq (send_messages (&in, 1, 20 * MIB, 0), 90);
}

Test (bandwidth, delayed_acknowledgements_do_not_make_a_link_slow)
{
    world in = {.link_rate = 1000 * MB, .percent = 30};
    for (int i = 0; i < 100; i++) {
        cr_assert_eq (send_messages (&in, 1, MIB, 0), 0);
        in.kernel.busy_ns += 40 * PXI_MS;
        send_messages (&in, 1, 100, 0);
        in.kernel.busy_ns += 25 * PXI_MS; /* until a reply acknowledges the small message */
    }
}
