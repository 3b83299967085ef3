/* Several users in one cluster. Worlds by seed have more of this (PXI_SWARM_USERS_FROM). */
#include <criterion/criterion.h>

#include "leak.h"
#include "sim/world.h"

/* The only subtask crashes at the only worker that can run it. A peer of another user refuses the retry, and the worker
 * is busy for much longer than a retry waits in a job that could run it at home. */
Test (retries, wait_for_a_busy_worker_if_their_job_cannot_run_at_home)
{
    const pxi_world_peer peers[] = {
        {.slots = 1, .speed_permille = 1000, .facts = "gpu=1\n"},
        {.slots = 1, .speed_permille = 1000, .facts = "gpu=1\n", .other_user = true},
        {.slots = 1, .speed_permille = 1000, .guest = true}};
    const pxi_world_job job = {.peer = 2,
                               .at_ns = PXI_SECOND,
                               .tree = pxi_workload_loop (1, PXI_MS),
                               .need = "gpu=1",
                               .crash_times = 1,
                               .crash_pick = 1};
    const pxi_fault busy = {.kind = PXI_FAULT_HOST_BUSY, .duration_ns = 60 * PXI_SECOND};
    pxi_world_config config = pxi_world_config_one_job (1, peers, 3, &job);
    pxi_world_report report;
    config.calm_ns = 1000 * PXI_SECOND;
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    cr_assert (pxi_world_run_until (world, 3 * PXI_SECOND));
    pxi_world_read (world, &report);
    cr_assert_eq (report.stats.attempts_crashed, 1);
    pxi_world_fault (world, &busy);
    bool is_fine = pxi_world_run_jobs (world, 100 * PXI_SECOND);
    pxi_world_read (world, &report);
    cr_expect (is_fine, "%s", report.why);
    cr_expect_eq (report.n_jobs_done, 1);
    cr_expect_gt (report.now_ns, busy.duration_ns);
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
}
