/* Peers with different detection times (core/members/detection.c). */
#include <string.h>

#include "core/limits.h"
#include "scene.h"

enum { SEEDS = 10, WORKERS = 4, SUBMITTER = WORKERS, BEGINS_S = 5, PAUSE_AT_S = 10, PAUSE_S = 25 };
enum { RUNS_S = 60, SLOW_S = 30 };

static scene in;
static pxi_fault faults[2];
static uint32_t n_lines;

/* The job has one subtask for each worker. Only the peer `slow` has raised its detection time. */
static pxi_world_job *prepare (uint32_t slow, uint64_t seed)
{
    begin (&in, WORKERS, 1);
    pxi_world_job *job =
        add (&in, (pxi_job_owner){.user = ALICE}, BEGINS_S, WORKERS, RUNS_S * PXI_SECOND);
    in.config.seed = seed;
    in.config.core.speculation = false;
    in.config.core.detect_ns = SLOW_S * PXI_SECOND;
    in.config.faults = faults;
    for (uint32_t i = 0; i <= SUBMITTER; i++)
        in.peers[i].detect_ns = i == slow ? 0 : PXI_DETECT_NS;
    n_lines = 0;
    return job;
}

static void disturb (pxi_fault_kind kind, uint32_t peer, uint64_t for_s)
{
    faults[in.config.n_faults++] = (pxi_fault){.kind = kind,
                                               .peer = peer,
                                               .at_ns = PAUSE_AT_S * PXI_SECOND,
                                               .duration_ns = for_s * PXI_SECOND};
}

static pxi_world_report finish (void)
{
    const pxi_world_report report = run_until (&in, HOUR_NS);
    cr_assert_eq (report.n_jobs_done, 1);
    pxi_world_free (&in.world);
    return report;
}

/* Count the lines of the trace that contain the text `context`. */
static void count_line (void *context, uint64_t now_ns, const char *who, const char *line)
{
    n_lines += strstr (line, context) != NULL;
}

static void count_lines (const char *text)
{
    in.config.sink = count_line;
    in.config.sink_context = (void *)(uintptr_t)text;
}

Test (detection, a_slow_worker_may_pause_and_no_peer_suspects_it)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        prepare (0, seed);
        disturb (seed % 2 ? PXI_FAULT_PAUSE : PXI_FAULT_ISOLATE, 0, PAUSE_S);
        count_lines ("w1 silent");
        cr_expect_eq (finish ().wasted_ns, 0);
        cr_expect_eq (n_lines, 0);
    }
}

Test (detection, a_slow_submitter_may_pause)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        prepare (SUBMITTER, seed);
        disturb (PXI_FAULT_PAUSE, SUBMITTER, PAUSE_S);
        cr_expect_eq (finish ().wasted_ns, 0);
    }
}

Test (detection, both_peers_may_pause)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        prepare (SUBMITTER, seed);
        disturb (PXI_FAULT_PAUSE, SUBMITTER, seed % 2 ? PAUSE_S : PAUSE_S / 2);
        disturb (PXI_FAULT_PAUSE, 0, seed % 2 ? PAUSE_S / 2 : PAUSE_S);
        cr_expect_eq (finish ().wasted_ns, 0);
    }
}

/* The other workers declare the paused one dead, and tell the submitter. */
Test (detection, gossip_does_not_shorten_the_time_of_a_slow_submitter)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        pxi_peer_look looks[WORKERS];
        prepare (SUBMITTER, seed);
        disturb (PXI_FAULT_PAUSE, 0, PAUSE_S);
        count_lines ("w1 silent for long");
        run_until (&in, (PAUSE_AT_S + PAUSE_S - 1) * PXI_SECOND);
        cr_expect_gt (n_lines, 0);
        cr_assert_eq (pxi_core_peers (pxi_world_core (in.world, SUBMITTER), 0, looks, WORKERS),
                      WORKERS);
        for (uint32_t i = 0; i < WORKERS; i++)
            cr_expect_not (looks[i].unresponsive);
        cr_expect_eq (finish ().wasted_ns, 0);
    }
}

Test (detection, a_result_that_is_lost_during_a_pause_is_sent_again)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        prepare (SUBMITTER, seed);
        disturb (PXI_FAULT_ISOLATE, SUBMITTER, PAUSE_S);
        faults[0].at_ns = (BEGINS_S + RUNS_S - 1) * PXI_SECOND;
        cr_expect_eq (finish ().wasted_ns, 0);
    }
}

Test (detection, a_standby_does_not_take_over_from_a_paused_slow_peer)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        pxi_world_job *job = prepare (0, seed);
        job->peer = 0;
        job->copies = 2;
        disturb (PXI_FAULT_PAUSE, 0, PAUSE_S);
        cr_expect_eq (finish ().wasted_ns, 0);
    }
}

/* Another job's questions to the paused peer go unanswered, so it is unresponsive for most of the pause. */
Test (detection, an_unresponsive_peer_stays_a_member_for_its_detection_time)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        pxi_peer_look looks[WORKERS + 1];
        prepare (0, seed)->at_ns = (PAUSE_AT_S + 1) * PXI_SECOND;
        in.config.core.detect_ns = 2 * MINUTE_NS;
        disturb (PXI_FAULT_PAUSE, 0, 100);
        count_lines ("w1 silent too long");
        run_until (&in, (PAUSE_AT_S + 55) * PXI_SECOND);
        cr_expect_eq (pxi_core_peers (pxi_world_core (in.world, SUBMITTER), 0, looks, WORKERS + 1),
                      WORKERS);
        finish ();
        cr_expect_eq (n_lines, 0);
    }
}

/* Return after how many seconds the submitter gives up a worker that has crashed. */
static uint64_t detect_crash_s (uint32_t slow, uint32_t crashed)
{
    uint64_t now_s = PAUSE_AT_S;
    prepare (slow, 1);
    disturb (PXI_FAULT_CRASH, crashed, 0);
    count_lines ("silent past the limit");
    while (!n_lines && now_s < RUNS_S)
        run_until (&in, ++now_s * PXI_SECOND);
    pxi_world_free (&in.world);
    return now_s - PAUSE_AT_S;
}

Test (detection, each_pair_has_its_own_time)
{
    cr_expect_eq (detect_crash_s (0, 0), SLOW_S);
    cr_expect_eq (detect_crash_s (0, 1), 3);
}
