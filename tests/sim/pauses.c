/* Network pauses while a submitter that cannot run subtasks itself waits for its workers (core/members/patience.c). */
#include "core/limits.h"
#include "scene.h"

enum { SEEDS = 20, BEGINS_S = 5, RUNS_S = 100 };

typedef struct pause_plan {
    uint32_t n_workers, n_subtasks; /* each worker has one slot */
    pxi_fault fault;                /* the submitter is the peer after the workers */
} pause_plan;

/* Return by how many seconds the job is later than without a fault. */
static uint64_t play (const pause_plan *plan, uint64_t seed, uint64_t *wasted_ns)
{
    static scene in;
    begin (&in, plan->n_workers, 1);
    add (&in, (pxi_job_owner){.user = ALICE}, BEGINS_S, plan->n_subtasks, RUNS_S * PXI_SECOND);
    in.config.seed = seed;
    in.config.core.patience_ns = PXI_PATIENCE_NS;
    in.config.faults = &plan->fault;
    in.config.n_faults = 1;
    const pxi_world_report report = run_until (&in, HOUR_NS);
    cr_assert_eq (report.n_jobs_done, 1);
    pxi_world_free (&in.world);
    *wasted_ns = report.wasted_ns;
    return report.jobs_ns[0] / PXI_SECOND - RUNS_S;
}

static void expect_delay (pause_plan plan, uint64_t least_s, uint64_t most_s)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t wasted_ns;
        const uint64_t late_s = play (&plan, seed, &wasted_ns);
        cr_expect (late_s >= least_s && late_s <= most_s && (most_s || !wasted_ns),
                   "seed %u: %u s late, %u ms wasted", (unsigned)seed, (unsigned)late_s,
                   (unsigned)(wasted_ns / PXI_MS));
    }
}

static pxi_fault isolate (uint32_t peer, uint64_t after_ms, uint64_t for_s)
{
    return (pxi_fault){.kind = PXI_FAULT_ISOLATE,
                       .peer = peer,
                       .at_ns = BEGINS_S * PXI_SECOND + after_ms * PXI_MS,
                       .duration_ns = for_s * PXI_SECOND};
}

Test (pauses, do_not_restart_the_subtask_of_the_only_worker)
{
    expect_delay ((pause_plan){1, 1, isolate (0, 10000, 8)}, 0, 0);
    expect_delay ((pause_plan){1, 1, isolate (0, 10000, 80)}, 0, 0);
    expect_delay ((pause_plan){1, 1, isolate (0, 100, 8)}, 0, 0);
}

Test (pauses, may_affect_one_direction_only)
{
    pxi_fault fault = isolate (0, 10000, 30);
    for (fault.way = 1; fault.way <= 2; fault.way++)
        expect_delay ((pause_plan){1, 1, fault}, 0, 0);
}

Test (pauses, keep_a_result_that_is_finished_meanwhile)
{
    expect_delay ((pause_plan){1, 1, isolate (0, 90000, 20)}, 10, 11);
    expect_delay ((pause_plan){1, 1, isolate (0, 99900, 70)}, 69, 71);
}

Test (pauses, of_the_submitter_restart_nothing)
{
    expect_delay ((pause_plan){2, 2, isolate (2, 10000, 40)}, 0, 0);
    expect_delay ((pause_plan){8, 5, isolate (8, 10000, 40)}, 0, 0);
}

Test (pauses, do_not_delay_the_retry_on_another_worker)
{
    expect_delay ((pause_plan){3, 2, isolate (0, 10000, 60)}, 0, 15);
    expect_delay ((pause_plan){3, 2, isolate (1, 10000, 60)}, 0, 15);
}

Test (pauses, are_not_confused_with_a_restart_of_the_worker)
{
    pxi_fault crash = isolate (0, 10000, 5);
    crash.kind = PXI_FAULT_CRASH;
    expect_delay ((pause_plan){1, 1, crash}, 15, 20);
}
