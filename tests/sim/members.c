/* Large clusters at rest, with deaths, and in storms: what all peers know, how soon, and for how many messages. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "leak.h"
#include "sim/world.h"

enum { PEERS_MAX = 1000, PARTNERS_MAX = 12, PORT = 7000 };

static pxi_world_peer peers[PEERS_MAX];
static pxi_world_config config;
static pxi_world *world;
static uint64_t now_ns;
static uint16_t n_moves[PEERS_MAX]; /* each raises the port of a peer */

static void pass (double s)
{
    now_ns += (uint64_t)(s * 1e9);
    cr_assert (pxi_world_run_until (world, now_ns));
}

/* All peers start at once, and join the first one. */
static void begin (uint32_t n_peers, const pxi_world_job *job)
{
    for (uint32_t i = 0; i < n_peers; i++)
        peers[i].slots = peers[i].slots ? peers[i].slots : 1, peers[i].speed_permille = 1000;
    config = pxi_world_config_default ();
    config.n_peers = n_peers;
    config.peers = peers;
    config.jobs = job;
    config.n_jobs = job != NULL;
    config.nodes_max = 1000000;
    config.join_first = config.unchecked = true;
    config.connections = !job;
    config.calm_ns = 10000 * PXI_SECOND;
    config.network = (pxi_network_config){.min_ns = PXI_MS / 4};
    world = pxi_world_new (&config);
    cr_assert_not_null (world);
}

static void end (void)
{
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
}

static void fault (pxi_fault_kind kind, uint32_t peer, double duration_s)
{
    n_moves[peer] += kind == PXI_FAULT_MOVE;
    pxi_world_fault (world, &(pxi_fault){.kind = kind,
                                         .peer = peer,
                                         .at_ns = now_ns,
                                         .duration_ns = (uint64_t)(duration_s * 1e9)});
}

/* Return how many pairs there are in which a peer that is up is wrong about another one, or about `only` (from 1). */
static uint32_t n_wrong (uint32_t only)
{
    static pxi_peer_look looks[PEERS_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < config.n_peers; i++) {
        const pxi_core *core = pxi_world_core (world, i);
        bool is_there[PEERS_MAX] = {false};
        for (uint32_t k = 0, n_looks = core ? pxi_core_peers (core, 0, looks, PEERS_MAX) : 0;
             k < n_looks; k++)
            is_there[looks[k].record.id - 1] =
                !looks[k].unresponsive && !looks[k].leaving &&
                looks[k].record.address.port == PORT + n_moves[looks[k].record.id - 1];
        for (uint32_t k = 0; core && k < config.n_peers; k++)
            n += k != i && (!only || k + 1 == only) &&
                 is_there[k] != (pxi_world_core (world, k) != NULL);
    }
    return n;
}

static void expect_one_cluster (double within_s, const char *what)
{
    uint64_t from_ns = now_ns;
    do
        pass (0.5);
    while (n_wrong (0) && now_ns - from_ns < 60 * PXI_SECOND);
    double took_s = (double)(now_ns - from_ns) / 1e9;
    fprintf (stderr, "%u peers, %s: %.1f s\n", config.n_peers, what, took_s);
    cr_expect_leq (took_s, within_s, "%s: %.1f s, %u pairs are wrong", what, took_s, n_wrong (0));
}

static uint32_t most_heard_within (double s)
{
    static pxi_peer_look looks[PEERS_MAX];
    uint32_t most = 0;
    for (uint32_t i = 0; i < config.n_peers; i++) {
        uint32_t n = 0;
        for (uint32_t k = 0, n_looks = pxi_core_peers (pxi_world_core (world, i), now_ns, looks,
                                                       PEERS_MAX);
             k < n_looks; k++)
            n += (double)looks[k].heard_ns_ago < s * 1e9;
        most = n > most ? n : most;
    }
    return most;
}

Test (members, a_thousand_idle_peers_talk_to_few_and_all_hear_of_a_death)
{
    begin (PEERS_MAX, NULL);
    expect_one_cluster (10, "start");
    pass (60);
    pxi_world_report from, to;
    pxi_world_read (world, &from);
    pass (160);
    pxi_world_read (world, &to);
    double messages = (double)(to.stats.messages_sent - from.stats.messages_sent) / 160 / PEERS_MAX;
    double packets = (double)(to.n_control_packets - from.n_control_packets) / 160 / PEERS_MAX;
    fprintf (stderr, "%.2f messages and %.2f packets a second and peer, %u links\n", messages,
             packets, most_heard_within (40));
    cr_expect_leq (messages, 2.2);
    cr_expect (packets > messages && packets <= 8);
    cr_expect_leq (most_heard_within (40), 16, "links are closed after 40 s without use");
    for (uint32_t victim = 100; victim < 600; victim += 100) {
        fault (PXI_FAULT_CRASH, victim, 0);
        pass (10);
        cr_expect_leq (n_wrong (victim + 1), PEERS_MAX / 10);
        pass (10);
        cr_expect_eq (n_wrong (0), 0);
    }
    for (uint32_t i = 1; i < PEERS_MAX; i += 2)
        fault (PXI_FAULT_CRASH, i, 0);
    pass (60);
    fprintf (stderr, "half died: %u wrong entries after 60 s\n", n_wrong (0));
    cr_expect_leq (n_wrong (0), PEERS_MAX / 2 * PEERS_MAX / 100);
    end ();
}

/* Partners give the peer no new work meanwhile. */
Test (members, a_pause_of_four_seconds_is_no_news)
{
    begin (200, NULL);
    pass (30);
    for (uint32_t paused = 0; paused < 20; paused++) {
        fault (PXI_FAULT_PAUSE, paused, 4);
        for (uint32_t i = 0; i < 16; i++) {
            pass (0.5);
            cr_assert_leq (n_wrong (0), PARTNERS_MAX, "peer %u, after %.1f s", paused, i * 0.5);
        }
    }
    cr_expect_eq (n_wrong (0), 0);
    end ();
}

Test (members, storms_end_in_one_cluster)
{
    begin (200, NULL);
    expect_one_cluster (10, "start");
    for (uint32_t i = 1; i < 200; i += 2)
        fault (PXI_FAULT_CRASH, i, 0.2);
    expect_one_cluster (10, "half of them restarted");
    for (uint32_t seed = 1; seed <= 3; seed++) {
        fault (PXI_FAULT_PARTITION, seed, 60);
        pass (59.9);
        cr_expect_gt (n_wrong (0), 200);
        pass (0.1);
        expect_one_cluster (10, "a switch was off for a minute");
        pass (20);
    }
    fault (PXI_FAULT_ISOLATE, 7, 60);
    pass (60);
    expect_one_cluster (10, "one was cut off for a minute");
    for (uint32_t i = 1; i < 200; i++)
        fault (PXI_FAULT_PAUSE, i, 5000 + i % 3);
    pass (4000);
    for (uint32_t i = 1; i < 200; i++)
        fault (PXI_FAULT_MOVE, i, 0);
    pass (1002);
    expect_one_cluster (10, "all but one have slept, and have other addresses");
    end ();
}

/* If newcomers were news there, each peer would tell its whole view to all partners. */
Test (members, a_full_view_tells_no_newcomers)
{
    pxi_world_report report;
    begin (PEERS_MAX, NULL);
    pxi_world_free (&world);
    config.join_first = false;
    config.known = 4 * (config.core.view_max = 128);
    cr_assert_not_null (world = pxi_world_new (&config));
    pass (2);
    pxi_world_read (world, &report);
    cr_expect_leq (report.stats.messages_sent, 40 * PEERS_MAX);
    end ();
}

Test (members, a_peer_that_leaves_is_out_of_all_views_within_seconds)
{
    peers[199].guest = peers[199].absent = true;
    begin (200, NULL);
    pass (30);
    fault (PXI_FAULT_DRAIN, 50, 0);
    expect_one_cluster (1, "one leaves");
    fault (PXI_FAULT_START, 199, 0);
    pass (3);
    fault (PXI_FAULT_DRAIN, 199, 0);
    expect_one_cluster (1, "a guest leaves");
    end ();
}

/* The loop's peer is a hidden guest that joins as its loop begins. */
static void expect_loop (uint32_t n_peers, double most)
{
    const uint32_t n = 100 * n_peers;
    const pxi_world_job job = {.peer = n_peers - 1,
                               .at_ns = 20 * PXI_SECOND + 1,
                               .tree = pxi_workload_loop (n, 100 * PXI_MS)};
    peers[n_peers - 1].guest = peers[n_peers - 1].absent = true;
    peers[n_peers - 1].hidden = true;
    begin (n_peers, &job);
    pass (20);
    fault (PXI_FAULT_START, n_peers - 1, 0);
    cr_assert (pxi_world_run_jobs (world, 1000 * PXI_SECOND));
    double of_ideal = (double)pxi_world_job_ns (world, 0) / 1e10;
    fprintf (stderr, "a loop on %u peers: %.3f of the ideal\n", n_peers, of_ideal);
    cr_expect (of_ideal >= 1 && of_ideal <= most, "%.3f", of_ideal);
    end ();
}

Test (members, one_loop_fills_64_peers)
{
    expect_loop (64, 1.1);
}

Test (members, one_loop_fills_200_peers)
{
    expect_loop (200, 1.1);
}

Test (members, one_loop_fills_1000_peers)
{
    expect_loop (PEERS_MAX, 1.25);
}

Test (members, one_loop_fills_two_sites)
{
    const pxi_world_job job = {.at_ns = 2 * PXI_SECOND,
                               .tree = pxi_workload_loop (1000, 100 * PXI_MS)};
    peers[0].slots = peers[1].slots = 10;
    begin (2, &job);
    pxi_world_fault (world, &(pxi_fault){.kind = PXI_FAULT_SPIKE,
                                         .factor = 200,
                                         .duration_ns = 100 * PXI_SECOND}); /* 50 ms */
    cr_assert (pxi_world_run_jobs (world, 100 * PXI_SECOND));
    fprintf (stderr, "two sites: %.2f s\n", (double)pxi_world_job_ns (world, 0) / 1e9);
    cr_expect_leq (pxi_world_job_ns (world, 0), 6 * PXI_SECOND);
    end ();
}
