/* ZSTD parts between a sender and an assembly. A Unix socket has no rate to measure, so the tests set the estimate. */
#include <criterion/criterion.h>
#include <string.h>
#include <sys/socket.h>

#include <zstd.h>

#include "base/prng.h"
#include "leak.h"
#include "net/assembly.h"
#include "net/sender.h"

enum { MIB = 1 << 20, ARRIVED_MAX = 8, FUZZ_SEEDS = 3000 };

typedef struct ends {
    pxi_channel out, in;
    pxi_sender sender;
    pxi_assembly assembly;
    pxi_zstd zstd;
    pxi_kept kept;
    uint64_t last_name;
    pxi_bytes *arrived[ARRIVED_MAX]; /* the last frame of each message */
    uint32_t n_arrived;
} ends;

static void ends_open (ends *both)
{
    int fds[2];
    *both = (ends){0};
    cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    cr_assert_eq (pxi_channel_init (&both->out, fds[0]), PX_OK);
    cr_assert_eq (pxi_channel_init (&both->in, fds[1]), PX_OK);
    pxi_sender_init (&both->sender, &both->out, &both->last_name);
    pxi_sender_measure (&both->sender, &both->zstd);
    both->sender.takes_zstd = true;
    both->sender.bandwidth.rates[0] = MIB;
    pxi_assembly_init (&both->assembly, 8 * (uint64_t)MIB, &both->kept, &both->zstd);
}

static void ends_close (ends *both)
{
    pxi_bytes_release_all (both->arrived, both->n_arrived);
    pxi_sender_fini (&both->sender);
    pxi_assembly_fini (&both->assembly);
    pxi_kept_fini (&both->kept);
    pxi_zstd_fini (&both->zstd);
    pxi_channel_fini (&both->out);
    pxi_channel_fini (&both->in);
}

/* Return random bytes below `n_values`. */
static pxi_bytes *bytes_of (size_t size, uint64_t n_values)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    for (size_t i = 0; i < size; i++)
        ((uint8_t *)pxi_bytes_data (bytes))[i] = (uint8_t)(pxi_mix64 (size + i) % n_values);
    return bytes;
}

static uint32_t add (ends *both, pxi_bytes *payload)
{
    uint32_t number = 0;
    pxi_bytes *frames[] = {pxi_bytes_copy ("envelope", 8), pxi_bytes_new (0),
                           pxi_bytes_acquire (payload)};
    cr_assert_eq (pxi_sender_add (&both->sender, frames, 3, &number), PX_OK);
    return number;
}

/* Return the state that ends the reading. */
static pxi_assembly_state read_all (ends *both)
{
    for (;;) {
        pxi_assembly_state state = pxi_assembly_read (&both->assembly, &both->in);
        if (state == PXI_ASSEMBLY_MESSAGE) {
            pxi_bytes *frames[PXI_FRAMES_MAX];
            uint32_t n = pxi_assembly_take (&both->assembly, frames);
            cr_assert_lt (both->n_arrived, ARRIVED_MAX);
            both->arrived[both->n_arrived++] = frames[n - 1];
            pxi_bytes_release_all (frames, n - 1);
        } else if (state != PXI_ASSEMBLY_PART) {
            return state;
        }
    }
}

static void turn (ends *both)
{
    cr_assert_neq (pxi_sender_write (&both->sender), PXI_CHANNEL_CLOSED);
    cr_assert_eq (read_all (both), PXI_ASSEMBLY_WAIT);
}

static void finish (ends *both)
{
    while (pxi_sender_waits (&both->sender) || both->out.unsent_size)
        turn (both);
}

Test (zstd, a_message_arrives_unchanged_and_shrinks_if_it_can_and_may)
{
    static const size_t sizes[] = {2000, 20000, 65000, 65536, (128 << 10) - 8, 128 << 10, MIB + 1};
    for (size_t i = 0; i < 3 * sizeof sizes / sizeof *sizes; i++) {
        ends both;
        ends_open (&both);
        both.sender.takes_zstd = i % 3 != 1;
        pxi_bytes *payload = bytes_of (sizes[i / 3], i % 3 == 2 ? 256 : 4);
        add (&both, payload);
        finish (&both);
        cr_assert (both.n_arrived == 1 && pxi_bytes_are_same (both.arrived[0], payload));
        uint64_t wire_bytes = both.sender.bandwidth.window.wire_bytes;
        cr_assert (i % 3 ? wire_bytes > sizes[i / 3] : wire_bytes < sizes[i / 3] / 2, "%zu", i);
        cr_assert_eq (both.zstd.decompressor != NULL, i % 3 == 0);
        pxi_bytes_release (payload);
        ends_close (&both);
    }
    TEST_NO_LEAKS ();
}

Test (zstd, a_small_message_overtakes_a_large_one)
{
    ends both;
    ends_open (&both);
    pxi_bytes *large = bytes_of (4 * (size_t)MIB, 4), *small = bytes_of (3000, 4);
    add (&both, large);
    turn (&both);
    add (&both, small);
    finish (&both);
    cr_assert (pxi_bytes_are_same (both.arrived[0], small));
    cr_assert (pxi_bytes_are_same (both.arrived[1], large));
    pxi_bytes_release (large);
    pxi_bytes_release (small);
    ends_close (&both);
    TEST_NO_LEAKS ();
}

Test (zstd, a_dropped_message_is_resumed_at_its_uncompressed_offset)
{
    ends both;
    ends_open (&both);
    pxi_bytes *payload = bytes_of (6 * (size_t)MIB, 16);
    uint32_t number = add (&both, payload);
    while (pxi_assembly_arrival (&both.assembly).got_bytes < 2 * (uint64_t)MIB)
        turn (&both);
    pxi_bulk_drop (&both.sender.bulk, number, &both.out);
    finish (&both);
    cr_assert (both.n_arrived == 0 && both.kept.n == 1);

    add (&both, payload);
    while (!both.assembly.have.kind)
        turn (&both);
    cr_assert (pxi_bulk_skip (&both.sender.bulk, both.assembly.have.number, both.assembly.have.size,
                              &both.out));
    finish (&both);
    cr_assert_gt (both.sender.bulk.spared, 0);
    cr_assert (both.n_arrived == 1 && pxi_bytes_are_same (both.arrived[0], payload));
    pxi_bytes_release (payload);
    ends_close (&both);
    TEST_NO_LEAKS ();
}

/* ---- malformed parts -------------------------------------------------------------------------- */

typedef struct whole {
    pxi_part_header header;
    uint64_t size;
    uint8_t bytes[2000];
} whole;

typedef struct packed {
    pxi_part_header header;
    uint8_t bytes[4000];
} packed;

static whole make_whole (void)
{
    whole made = {.header = {.kind = PXI_PART_WHOLE,
                             .version = PXI_PART_VERSION,
                             .n_frames = 1,
                             .size = sizeof made.bytes},
                  .size = sizeof made.bytes};
    for (size_t i = 0; i < sizeof made.bytes; i++)
        made.bytes[i] = (uint8_t)(pxi_mix64 (i % 700) % 7);
    return made;
}

static packed pack (const void *plain, size_t size)
{
    packed made = {
        .header = {.kind = PXI_PART_ZSTD, .version = PXI_PART_VERSION, .number = (uint32_t)size}};
    made.header.size = ZSTD_compress (made.bytes, sizeof made.bytes, plain, size, 1);
    cr_assert_not (ZSTD_isError (made.header.size));
    return made;
}

/* Return the state in which the reading ends, or MESSAGE if one has arrived and nothing else. */
static pxi_assembly_state receive (const packed *part)
{
    ends both;
    ends_open (&both);
    size_t size = sizeof part->header +
                  (part->header.size < sizeof part->bytes ? part->header.size : sizeof part->bytes);
    cr_assert (pxi_channel_add (&both.out, pxi_bytes_copy (part, size)));
    cr_assert_eq (pxi_channel_flush (&both.out), PXI_CHANNEL_DONE);
    pxi_assembly_state state = read_all (&both);
    cr_assert_leq (pxi_bytes_size (both.assembly.packed), PXI_PART_PLAIN_MAX);
    cr_assert_leq (pxi_bytes_size (both.assembly.plain), PXI_PART_PLAIN_MAX);
    state = state == PXI_ASSEMBLY_WAIT && both.n_arrived ? PXI_ASSEMBLY_MESSAGE : state;
    ends_close (&both);
    return state;
}

Test (zstd, a_malformed_or_oversized_part_is_refused)
{
    static const uint8_t zeros[16 * MIB];
    const whole plain = make_whole ();
    const packed good = pack (&plain, sizeof plain);
    packed bad[12];
    for (size_t i = 0; i < 12; i++)
        bad[i] = good;
    bad[0].header.number++;
    bad[1].header.number--;
    bad[2].header.number = UINT32_MAX;
    bad[3].header.size = UINT64_MAX;
    bad[4].header.size = 0;
    bad[5].header.size--;
    bad[6].header.size++;
    bad[7].bytes[0]--;                        /* an obsolete format */
    bad[8] = pack (&plain, sizeof plain - 1); /* the message does not end inside */
    bad[9] = pack (&good, sizeof good);       /* nested */
    bad[10] = bad[11] = pack (zeros, sizeof zeros);
    bad[11].header.number = PXI_PART_PLAIN_MAX; /* it expands to more than it declares */
    cr_assert_eq (receive (&good), PXI_ASSEMBLY_MESSAGE);
    for (size_t i = 0; i < 12; i++)
        cr_expect_eq (receive (&bad[i]), PXI_ASSEMBLY_NONSENSE, "case %zu", i);
    TEST_NO_LEAKS ();
}

static void damage (pxi_prng *prng, void *bytes, size_t size)
{
    for (uint64_t n = pxi_prng_between (prng, 1, 3); n > 0; n--)
        ((uint8_t *)bytes)[pxi_prng_below (prng, size)] =
            (uint8_t)pxi_prng_below (prng, pxi_prng_below (prng, 2) ? 256 : 10);
}

/* The damage is in the contents' headers, in the part's header, or anywhere in the compressed bytes. */
Test (zstd, damaged_parts_end_in_a_defined_state)
{
    uint32_t n_refused = 0;
    for (uint64_t seed = 0; seed < FUZZ_SEEDS; seed++) {
        pxi_prng prng;
        pxi_prng_init (&prng, seed);
        whole plain = make_whole ();
        if (seed % 3 == 0)
            damage (&prng, &plain, offsetof (whole, bytes));
        packed part = pack (&plain, sizeof plain);
        if (seed % 3 == 1)
            damage (&prng, &part, sizeof part.header + 12);
        if (seed % 3 == 2)
            damage (&prng, part.bytes, part.header.size);
        pxi_assembly_state state = receive (&part);
        cr_assert_neq (state, PXI_ASSEMBLY_CLOSED, "seed %d exhausts the memory", (int)seed);
        n_refused += state == PXI_ASSEMBLY_NONSENSE;
    }
    cr_assert_gt (n_refused, FUZZ_SEEDS / 2);
    TEST_NO_LEAKS ();
}
