/* Payloads that need longer on their link than silence may last: virtual peers on links of real rates, where large
 * messages travel in parts. What is asserted is virtual time, bytes and counts. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "leak.h"
#include "sim/world.h"

enum { PEERS_MAX = 13, MB = 1000000 };
#define MBIT (UINT64_C (1000000) / 8) /* bytes per second */
#define JOINED_NS (2 * PXI_SECOND)
#define LIMIT_NS (1000 * PXI_SECOND)

struct play {
    pxi_world_peer peers[PEERS_MAX];
    pxi_world_job job;
    pxi_world_config config;
    pxi_world *world;
    pxi_world_report report;
};

/* A loop of `n` tasks of one second at peers of one slot: the first has its job submitted. */
static void prepare (struct play *play, uint32_t n_peers, uint32_t n)
{
    *play = (struct play){.config = pxi_world_config_default ()};
    for (uint32_t i = 0; i < n_peers; i++)
        play->peers[i] = (pxi_world_peer){.slots = 1, .speed_permille = 1000};
    play->job = (pxi_world_job){.at_ns = JOINED_NS,
                                .tree = {.kind = PXI_TREE_RANDOM,
                                         .seed = 1,
                                         .depth_max = 1,
                                         .fan_min = n,
                                         .fan_max = n,
                                         .leaf = {PXI_LAW_CONSTANT, PXI_SECOND},
                                         .size_min = 64,
                                         .size_max = 64}};
    pxi_world_config *config = &play->config;
    config->n_peers = n_peers;
    config->peers = play->peers;
    config->n_jobs = 1;
    config->jobs = &play->job;
    config->calm_ns = LIMIT_NS;
    config->network = (pxi_network_config){.min_ns = PXI_MS / 10, .parts = true};
}

static void begin (struct play *play)
{
    play->world = pxi_world_new (&play->config);
    cr_assert_not_null (play->world);
}

static void finish (struct play *play)
{
    bool fine = pxi_world_run_jobs (play->world, LIMIT_NS);
    pxi_world_read (play->world, &play->report);
    cr_assert (fine, "%s", play->report.why);
    cr_assert_neq (play->report.jobs_ns[0], 0);
    pxi_world_free (&play->world);
    TEST_NO_LEAKS ();
}

/* Nothing was given up or done twice, and no byte moved that was not used. */
static void check_thrift (const struct play *play, uint64_t bytes_each, const char *what)
{
    const pxi_world_report *report = &play->report;
    uint64_t needed_bytes = report->stats.results_received * bytes_each;
    cr_expect_eq (report->stats.attempts_lost, 0, "%s: %llu attempts lost", what,
                  (unsigned long long)report->stats.attempts_lost);
    cr_expect_eq (report->n_tasks_run, report->n_tasks, "%s: %llu tasks run of %llu", what,
                  (unsigned long long)report->n_tasks_run, (unsigned long long)report->n_tasks);
    cr_expect_leq (report->moved_bytes, needed_bytes / 100 * 101, "%s: %.1f MB moved of %.1f", what,
                   (double)report->moved_bytes / MB, (double)needed_bytes / MB);
}

Test (transfers, a_result_that_needs_longer_than_the_detection_time_is_used)
{
    struct play play;
    prepare (&play, 2, 2);
    play.job.tree.result_size = 40 * MB;
    play.config.network.bytes_per_s = 100 * MBIT;
    play.config.core.speculation = false; /* else the idle slot has the result sooner */
    begin (&play);
    finish (&play);
    cr_expect_eq (play.report.stats.results_received, 1);
    check_thrift (&play, 40 * MB, "40 MB");
}

/* 12 times 60 MB over 1 Gbit/s take 5.76 s, after a second of work. */
Test (transfers, workers_that_return_at_once_share_the_link_of_their_master)
{
    struct play play;
    prepare (&play, 13, 13);
    play.job.tree.result_size = 60 * MB;
    play.config.network.bytes_per_s = play.config.network.host_bytes_per_s = 1000 * MBIT;
    begin (&play);
    finish (&play);
    cr_expect_eq (play.report.stats.results_received, 12);
    cr_expect_leq (play.report.jobs_ns[0], 7 * PXI_SECOND, "%.3f s",
                   (double)play.report.jobs_ns[0] / 1e9);
    check_thrift (&play, 60 * MB, "12 workers");
}

Test (transfers, a_shared_input_is_sent_once_however_slow_the_link)
{
    struct play play;
    prepare (&play, 2, 30);
    play.job.tree.shared_ppm = 1000000;
    play.job.tree.shared_kinds = 1;
    play.job.tree.shared_size_min = play.job.tree.shared_size_max = 64 << 20;
    play.config.network.bytes_per_s = 50 * MBIT; /* 10.7 s */
    begin (&play);
    finish (&play);
    cr_expect_eq (play.report.stats.shared_sent, 1);
    cr_expect_gt (play.report.stats.results_received, 5);
    cr_expect_lt (play.report.moved_bytes, (64 << 20) + 1000);
}

struct shape {
    const char *name;
    uint32_t n_peers, n, run_ms, in, out;
    uint64_t link_mbit, host_mbit;
    bool
        is_held_up; /* the last transfers take many run times, so an idle slot repeats their subtasks */
};

static const struct shape shapes[] = {
    {"short tasks, large results", 3, 30, 100, 64, 10 * MB, 100, 100, true},
    {"short tasks, large inputs", 3, 30, 100, 10 * MB, 64, 100, 100, false},
    {"4 rounds of results", 13, 48, 1000, 64, 60 * MB, 1000, 1000, false},
    {"4 rounds of results, each on its link", 13, 48, 1000, 64, 60 * MB, 1000, 0, false},
    {"4 rounds of inputs", 13, 48, 1000, 60 * MB, 64, 1000, 1000, false},
    {"20 rounds", 13, 240, 2000, 64, 6 * MB, 1000, 1000, false},
    {"a slow master", 5, 100, 2000, 64, 30 * MB, 1000, 100, true},
    {"both ways", 5, 100, 2000, 10 * MB, 10 * MB, 100, 100, false},
    {"both ways, long tasks", 5, 50, 5000, 10 * MB, 40 * MB, 100, 100, false},
};

/* Slots stand idle for it here and there. What is on its way is neither sent nor computed again. */
Test (transfers, what_is_on_its_way_is_not_repeated)
{
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) {
        const struct shape *shape = &shapes[i];
        struct play play;
        prepare (&play, shape->n_peers, shape->n);
        play.job.tree.leaf.mean_ns = shape->run_ms * PXI_MS;
        play.job.tree.size_min = play.job.tree.size_max = shape->in;
        play.job.tree.result_size = shape->out;
        play.config.network.bytes_per_s = shape->link_mbit * MBIT;
        play.config.network.host_bytes_per_s = shape->host_mbit * MBIT;
        begin (&play);
        finish (&play);
        cr_expect_gt (play.report.stats.results_received, 0, "%s", shape->name);
        cr_expect_lt (play.report.jobs_ns[0], shape->n * shape->run_ms * PXI_MS, "%s", shape->name);
        if (!shape->is_held_up)
            check_thrift (&play, shape->in + shape->out, shape->name);
    }
}

/* 200 tasks of 10 ms take half a second on four slots here; a result takes a second on its link. */
Test (transfers, what_is_computed_much_sooner_than_moved_is_not_awaited)
{
    for (uint64_t trip_ms = 0; trip_ms <= 100; trip_ms += 50) {
        struct play play;
        prepare (&play, 4, 200);
        for (uint32_t i = 0; i < 4; i++)
            play.peers[i].slots = 4;
        play.job.tree.leaf.mean_ns = 10 * PXI_MS;
        play.job.tree.result_size = MB;
        play.config.network.min_ns += trip_ms * PXI_MS / 2;
        play.config.network.bytes_per_s = MB;
        begin (&play);
        finish (&play);
        cr_expect_leq (play.report.jobs_ns[0], 525 * PXI_MS, "%llu ms: %.3f s",
                       (unsigned long long)trip_ms, (double)play.report.jobs_ns[0] / 1e9);
    }
}

/* The peer stands still after a second of work and two of 3.2 seconds on the way. */
Test (transfers, a_worker_that_freezes_while_it_sends_is_found_out_in_time)
{
    struct play play;
    pxi_world_report before, after;
    const uint64_t frozen_ns = JOINED_NS + 3 * PXI_SECOND;
    const pxi_fault fault = {
        .kind = PXI_FAULT_PAUSE, .at_ns = frozen_ns, .peer = 1, .duration_ns = 60 * PXI_SECOND};
    prepare (&play, 2, 2);
    play.job.tree.result_size = 40 * MB;
    play.config.network.bytes_per_s = 100 * MBIT;
    play.config.core.speculation = false;
    play.config.faults = &fault;
    play.config.n_faults = 1;
    begin (&play);
    cr_assert (pxi_world_run_until (play.world, frozen_ns));
    pxi_world_read (play.world, &before);
    cr_assert (pxi_world_run_until (play.world, frozen_ns + play.config.core.detect_ns));
    pxi_world_read (play.world, &after);
    cr_expect_gt (before.moved_bytes, 20 * MB);
    cr_expect_eq (before.stats.attempts_lost, 0);
    cr_expect_eq (after.stats.attempts_lost, 1);
    finish (&play);
}
