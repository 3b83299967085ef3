/* One file for many peers, whose links all have the same rate. What is asserted is virtual time and bytes. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "core/data/relay.h"
#include "core/data/state.h"
#include "leak.h"
#include "sim/world.h"

enum { PEERS_MAX = 1001, MB = 1000000, FILE_BYTES = 100 * MB, BYTES_PER_S = 100 * MB / 8 };
#define BEGIN_NS (10 * PXI_SECOND)
#define TRANSFER_NS (8 * PXI_SECOND) /* of the file on one link */

static pxi_world_peer peers[PEERS_MAX];
static pxi_world_file files[PEERS_MAX];

typedef struct outcome {
    double transfers; /* time until the last peer has the file, as a multiple of one transfer */
    double copies;    /* that the source has sent */
    uint32_t n_done;
} outcome;

/* The first peer offers the file, and all others want it at once. */
static pxi_world_config prepare (uint32_t n_readers)
{
    pxi_world_config config = pxi_world_config_default ();
    for (uint32_t i = 0; i <= n_readers; i++) {
        peers[i] = (pxi_world_peer){.slots = 1, .speed_permille = 1000};
        files[i] = (pxi_world_file){
            .to = i + 1, .at_ns = BEGIN_NS, .size_bytes = FILE_BYTES, .is_first_again = true};
    }
    config.n_peers = n_readers + 1;
    config.peers = peers;
    config.n_files = n_readers;
    config.files = files;
    config.core.relays = config.join_first = true;
    config.calm_ns = 1000 * PXI_SECOND;
    config.network =
        (pxi_network_config){.min_ns = PXI_MS / 4, .host_bytes_per_s = BYTES_PER_S, .parts = true};
    return config;
}

static outcome play (const pxi_world_config *config)
{
    static pxi_world_report report;
    pxi_world *world = pxi_world_new (config);
    cr_assert_not_null (world);
    const bool is_fine = pxi_world_run_jobs (world, config->calm_ns);
    pxi_world_read (world, &report);
    cr_assert (is_fine, "%s", report.why);
    pxi_world_free (&world);
    const outcome made = {(double)(report.files_ns - BEGIN_NS) / (double)TRANSFER_NS,
                          (double)report.n_messages[PXI_PROGRAM] * PXI_PART_BYTES / FILE_BYTES,
                          report.n_files_done};
    printf ("# %u of %u peers in %.2f transfers; the source sent %.2f copies\n", made.n_done,
            config->n_files, made.transfers, made.copies);
    return made;
}

static void expect (const pxi_world_config *config, outcome limit)
{
    const outcome made = play (config);
    cr_expect_eq (made.n_done, limit.n_done);
    cr_expect_leq (made.transfers, limit.transfers);
    cr_expect_leq (made.copies, limit.copies);
    TEST_NO_LEAKS ();
}

Test (relay, without_it_the_source_sends_a_copy_to_each_peer)
{
    pxi_world_config config = prepare (16);
    config.core.relays = false;
    const outcome made = play (&config);
    cr_expect_geq (made.transfers, 16);
    cr_expect_geq (made.copies, 16);
}

Test (relay, sixteen_peers_take_little_longer_than_one)
{
    const pxi_world_config config = prepare (16);
    expect (&config, (outcome){1.4, 1.3, 16});
}

Test (relay, a_thousand_peers_take_at_most_two_transfers)
{
    pxi_world_config config = prepare (1000);
    config.unchecked = true; /* the checks of membership take minutes at this size */
    expect (&config, (outcome){2, 2, 1000});
}

Test (relay, a_killed_or_frozen_holder_costs_a_retry)
{
    for (uint32_t victim = 1; victim <= 16; victim++) {
        const pxi_fault fault = {.kind = victim % 2 ? PXI_FAULT_CRASH : PXI_FAULT_PAUSE,
                                 .at_ns = BEGIN_NS + victim * TRANSFER_NS / 20,
                                 .peer = victim,
                                 .duration_ns = 2000 * PXI_SECOND};
        pxi_world_config config = prepare (16);
        config.faults = &fault;
        config.n_faults = 1;
        expect (&config, (outcome){2.5, 2, 15});
    }
}

Test (relay, holders_with_wrong_bytes_cost_a_retry)
{
    const pxi_world_config config = prepare (16);
    peers[1].corrupts = peers[2].corrupts = peers[9].corrupts = true;
    expect (&config, (outcome){2.5, 2, 16});
}

Test (relay, a_late_peer_is_served_by_the_others)
{
    const pxi_world_config config = prepare (4);
    files[3].at_ns += 2 * TRANSFER_NS;
    expect (&config, (outcome){3.2, 1.5, 4});
}

Test (relay, peers_that_cannot_reach_each_other_lose_little_time)
{
    const pxi_world_config config = prepare (4);
    for (uint32_t i = 1; i <= 4; i++)
        peers[i].hidden = true;
    expect (&config, (outcome){4.5, 4.2, 4});
}

Test (relay, an_untrusted_peer_gets_no_file_and_delays_nobody)
{
    const pxi_world_config config = prepare (8);
    peers[3].is_untrusted = true;
    expect (&config, (outcome){3, 1.6, 7});
}

Test (relay, holders_free_the_pieces_of_a_source_that_leaves)
{
    const pxi_world_config config = prepare (4);
    pxi_world *world = pxi_world_new (&config);
    cr_assert (world && pxi_world_run_until (world, BEGIN_NS + 2 * TRANSFER_NS));
    for (uint32_t i = 1; i <= 4; i++)
        cr_expect_eq (pxi_world_core (world, i)->data->relay->kept_bytes, FILE_BYTES);
    pxi_world_fault (world, &(pxi_fault){.kind = PXI_FAULT_DRAIN});
    cr_assert (pxi_world_run_until (world, BEGIN_NS + 2 * TRANSFER_NS + PXI_SECOND));
    for (uint32_t i = 1; i <= 4; i++)
        cr_expect_eq (pxi_world_core (world, i)->data->relay->kept_bytes, 0);
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
}
