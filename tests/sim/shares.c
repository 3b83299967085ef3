/* Fair shares, preemption, desktops and periodic jobs. Worlds by seed have more (PXI_SWARM_SHARES_FROM). */
#include "scene.h"

Test (shares, five_users_on_100_peers_with_tasks_from_10_ms_to_an_hour)
{
    static scene in;
    begin (&in, 100, 2);
    in.config.network.min_ns = PXI_MS / 10;
    in.config.known = in.config.n_peers;
    in.config.unchecked = true;
    in.config.counts_work = false;
    add (&in, (pxi_job_owner){.user = 1}, 2, 1000, HOUR_NS);
    add (&in, (pxi_job_owner){.user = 2}, 10, 1000, 3 * MINUTE_NS);
    add (&in, (pxi_job_owner){.user = 3}, 10, 10000, 10 * PXI_SECOND);
    add (&in, (pxi_job_owner){.user = 4}, 10, 100000, 300 * PXI_MS);
    add (&in, (pxi_job_owner){.user = 5}, 10, 500000, 10 * PXI_MS);
    expect_shares (&in, 60, (const double[]){0.2, 0.2, 0.2, 0.2, 0.2});
}

Test (shares, subtasks_do_not_start_in_the_extra_slot_of_a_detached_root)
{
    static scene in;
    pxi_fault exits[6];
    uint32_t n_running = 0;
    begin (&in, 1, 2);
    for (uint32_t i = 0; i < 6; i++) {
        pxi_world_job *job = add (&in, (pxi_job_owner){.user = ALICE}, 2 + i, 1, MINUTE_NS);
        job->need = NULL;
        job->copies = 1;
        job->leave_ns = PXI_SECOND / 2;
        exits[i] = (pxi_fault){.kind = PXI_FAULT_DRAIN,
                               .at_ns = job->at_ns + 100 * PXI_MS,
                               .peer = job->peer,
                               .way = 1};
        job->tree.inner = (pxi_law){PXI_LAW_CONSTANT, i % 2 * 600 * PXI_MS};
    }
    in.config.faults = exits;
    in.config.n_faults = 6;
    run_until (&in, 20 * PXI_SECOND);
    for (uint32_t i = 0; i < in.config.n_jobs; i++)
        n_running += pxi_world_n_running (in.world, i);
    cr_expect_eq (n_running, 2, "%u subtasks run on two slots", n_running);
    pxi_world_free (&in.world);
}

Test (shares, follow_weights_and_not_the_number_of_jobs)
{
    static scene in;
    begin (&in, 6, 4);
    in.config.core.weights = &(const pxi_weight){BOB, 2 * PXI_WEIGHT_ONE};
    in.config.core.n_weights = 1;
    for (int i = 0; i < 4; i++)
        add (&in, (pxi_job_owner){.user = ALICE}, 2, 2000, PXI_SECOND);
    add (&in, (pxi_job_owner){.user = BOB}, 5, 4000, PXI_SECOND);
    expect_shares (&in, 20, (const double[]){1 / 12.0, 1 / 12.0, 1 / 12.0, 1 / 12.0, 2 / 3.0});
}

Test (shares, jobs_of_one_user_get_equal_time_whatever_their_tasks_take)
{
    static scene in;
    begin (&in, 2, 2);
    add (&in, (pxi_job_owner){.user = ALICE}, 2, 1000, 3 * PXI_SECOND);
    add (&in, (pxi_job_owner){.user = ALICE}, 5, 4000, 300 * PXI_MS);
    expect_shares (&in, 10, (const double[]){0.5, 0.5});
}

Test (shares, a_priority_takes_slots_only_from_the_same_user)
{
    static scene in;
    begin (&in, 4, 4);
    add (&in, (pxi_job_owner){ALICE, 0}, 2, 4000, PXI_SECOND);
    add (&in, (pxi_job_owner){BOB, -5}, 2, 4000, PXI_SECOND);
    add (&in, (pxi_job_owner){ALICE, 7}, 5, 4000, PXI_SECOND);
    expect_shares (&in, 10, (const double[]){0, 0.5, 0.5});
}

Test (preemption, gives_a_second_user_slots_within_10_s_and_wastes_nothing)
{
    static scene in;
    begin (&in, 3, 2);
    add (&in, (pxi_job_owner){.user = ALICE}, 2, 12, 5 * MINUTE_NS)->tree.once_levels = 1;
    add (&in, (pxi_job_owner){.user = BOB}, 20, 30, 10 * PXI_SECOND);
    run_until (&in, 20 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 6);
    run_until (&in, 30 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 1), 3);
    const pxi_world_report report = run_until (&in, HOUR_NS);
    cr_expect_eq (report.n_jobs_done, 2);
    cr_expect_geq (report.stats.tasks_suspended, 3);
    cr_expect_eq (report.wasted_ns, 0);
    pxi_world_free (&in.world);
}

Test (preemption, lets_users_take_turns_on_a_single_slot)
{
    static scene in;
    begin (&in, 1, 1);
    for (uint32_t user = 1; user <= 3; user++)
        add (&in, (pxi_job_owner){.user = user}, 2 * user, 2, HOUR_NS);
    uint32_t n_turns[3] = {0};
    for (uint64_t s = 10; s < 610; s++) {
        run_until (&in, s * PXI_SECOND);
        for (uint32_t i = 0; i < 3; i++)
            n_turns[i] += pxi_world_n_running (in.world, i);
    }
    for (uint32_t i = 0; i < 3; i++)
        cr_expect (n_turns[i] > 180 && n_turns[i] < 220, "user %u has %u s of 600", i + 1,
                   n_turns[i]);
    pxi_world_free (&in.world);
}

/* Return the report of two tasks of a minute on two hosts, whose first owner is there from second 10 to 130. */
static pxi_world_report play_owner (bool hands_back, uint32_t once_levels)
{
    static scene in;
    begin (&in, 2, 1);
    in.config.core.speculation = false;
    add (&in, (pxi_job_owner){.user = ALICE}, 2, 2, MINUTE_NS)->tree.once_levels = once_levels;
    run_until (&in, 10 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 2);
    pxi_world_fault (
        in.world,
        &(pxi_fault){.kind = PXI_FAULT_OWNER, .duration_ns = 2 * MINUTE_NS, .way = hands_back});
    run_until (&in, 11 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 1);
    const pxi_world_report report = run_until (&in, HOUR_NS);
    cr_expect_eq (report.n_jobs_done, 1);
    pxi_world_free (&in.world);
    return report;
}

Test (desktops, suspend_tasks_and_hand_back_those_that_may_run_again)
{
    cr_expect_gt (play_owner (false, 0).jobs_ns[0], 179 * PXI_SECOND);
    cr_expect_lt (play_owner (true, 0).jobs_ns[0], 122 * PXI_SECOND);
    const pxi_world_report once = play_owner (true, 1);
    cr_expect_gt (once.jobs_ns[0], 179 * PXI_SECOND);
    cr_expect_eq (once.wasted_ns, 0);
}

/* The submitter is lost before the first occurrence, and then one more peer between any two. */
Test (periodic, each_occurrence_begins_once_while_peers_are_lost)
{
    enum { PEERS = 7, OCCURRENCES = 4 };
    for (uint64_t seed = 1; seed <= 30; seed++) {
        static scene in;
        pxi_fault faults[OCCURRENCES];
        begin (&in, PEERS, 2);
        for (uint32_t i = 0; i < OCCURRENCES; i++) {
            in.jobs[i] = (pxi_world_job){.at_ns = 5 * PXI_SECOND,
                                         .tree = pxi_workload_loop (8, PXI_SECOND),
                                         .copies = 2,
                                         .start_ns = (i + 1) * MINUTE_NS,
                                         .recurs = i > 0};
            faults[i] = (pxi_fault){.kind = PXI_FAULT_CRASH,
                                    .at_ns = i * MINUTE_NS + 30 * PXI_SECOND,
                                    .peer = i ? (uint32_t)(1 + (seed + i) % (PEERS - 1)) : 0};
        }
        in.config.seed = seed;
        in.config.n_jobs = in.config.n_faults = OCCURRENCES;
        in.config.faults = faults;
        cr_expect_eq (run_until (&in, 10 * MINUTE_NS).n_jobs_done, OCCURRENCES, "seed %u",
                      (unsigned)seed);
        for (uint32_t i = 0; i < OCCURRENCES; i++)
            cr_expect_eq (pxi_world_n_begun (in.world, i), 1, "seed %u, occurrence %u",
                          (unsigned)seed, i);
        pxi_world_free (&in.world);
    }
}

/* An heir is away from 30 s to 150 s, and the job is cancelled at 40 s. Its outcome has expired when the heir returns.
 * Return how often a root begins after that. */
static uint32_t begun_after_return (uint64_t seed, pxi_fault_kind absence, uint32_t n_occurrences,
                                    bool has_power_cut)
{
    static scene in;
    const pxi_fault faults[] = {
        {.kind = absence,
         .at_ns = 30 * PXI_SECOND,
         .duration_ns = 2 * MINUTE_NS,
         .peer = 1 + seed % 2},
        {.kind = PXI_FAULT_CANCEL, .at_ns = 40 * PXI_SECOND},
        {.kind = PXI_FAULT_CRASH, .at_ns = 100 * PXI_SECOND, .duration_ns = PXI_SECOND},
        {.kind = PXI_FAULT_CRASH,
         .at_ns = 100 * PXI_SECOND,
         .duration_ns = PXI_SECOND,
         .peer = 2 - seed % 2}};
    begin (&in, 3, 2);
    for (uint32_t i = 0; i < n_occurrences; i++)
        in.jobs[i] = (pxi_world_job){.at_ns = 5 * PXI_SECOND,
                                     .tree = pxi_workload_loop (2, PXI_SECOND),
                                     .copies = 2,
                                     .start_ns = (i + 1 == n_occurrences ? 5 : i + 1) * MINUTE_NS,
                                     .recurs = i > 0};
    in.config.seed = seed;
    in.config.n_jobs = n_occurrences;
    in.config.faults = faults;
    in.config.n_faults = has_power_cut ? 4 : 2;
    in.config.sync_ns = 5 * PXI_MS;
    in.config.core.outcome_ns = 20 * PXI_SECOND;
    in.world = pxi_world_new (&in.config);
    uint32_t n = 0;
    cr_assert (pxi_world_run_until (in.world, 149 * PXI_SECOND));
    for (uint32_t i = 0; i < n_occurrences; i++)
        n -= pxi_world_n_begun (in.world, i);
    cr_assert (pxi_world_run_until (in.world, 6 * MINUTE_NS));
    for (uint32_t i = 0; i < n_occurrences; i++)
        n += pxi_world_n_begun (in.world, i);
    pxi_world_free (&in.world);
    return n;
}

Test (periodic, a_cancelled_job_or_series_never_returns)
{
    const pxi_fault_kind absences[] = {PXI_FAULT_ISOLATE, PXI_FAULT_CRASH, PXI_FAULT_PAUSE};
    for (uint32_t seed = 0; seed < 48; seed++)
        cr_expect_eq (begun_after_return (seed + 1, absences[seed % 3], seed & 2 ? 3 : 1, seed & 4),
                      0, "case %u", seed);
}
