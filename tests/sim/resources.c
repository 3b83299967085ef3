/* Subtasks with CPUs, memory and GPUs, and the permits of roots. Seeds from PXI_SWARM_SIZED_FROM on add faults. */
#include "scene.h"

static pxi_world_job *add_sized (scene *in, pxi_job_owner owner, uint32_t at_s, uint32_t n,
                                 uint64_t run_ns, pxi_resources each)
{
    pxi_world_job *job = add (in, owner, at_s, n, run_ns);
    job->tree.sized_ppm = 1000000;
    job->tree.least = job->tree.most = each;
    return job;
}

static void add_stream (scene *in, pxi_job_owner owner, uint32_t at_s, pxi_resources each)
{
    add_sized (in, owner, at_s, 2000, PXI_SECOND, each)->tree.leaf.kind = PXI_LAW_UNIFORM;
}

static void expect_done_within (scene *in, uint32_t job, uint32_t seconds)
{
    run_until (in, in->jobs[job].at_ns + seconds * PXI_SECOND);
    cr_expect (pxi_world_job_ns (in->world, job), "job %u is not done after %u s", job + 1,
               seconds);
    pxi_world_free (&in->world);
}

/* CPU time of the subtasks over that of all workers, from the submission to the last result. */
static void expect_utilisation (uint32_t n_jobs)
{
    static scene in;
    uint64_t work_ns = 0, span_ns = 0;
    begin (&in, 100, 16);
    in.config.known = 4 * in.config.n_peers;
    in.config.sweep_ns = PXI_SECOND;
    for (uint16_t i = 1; i <= (uint16_t)n_jobs; i++) {
        pxi_tree *tree = &add_sized (&in, (pxi_job_owner){.user = ALICE}, 3, 6400 / n_jobs,
                                     PXI_SECOND, (pxi_resources){.cpus = i})
                              ->tree;
        tree->most.cpus = n_jobs == 1 ? 16 : i;
        tree->leaf.kind = PXI_LAW_UNIFORM;
        const pxi_node root = pxi_workload_root (tree);
        pxi_shape loop, leaf;
        pxi_workload_shape (tree, &root, &loop);
        for (uint32_t k = 0; k < loop.n_children; k++) {
            const pxi_node child = pxi_workload_child (tree, &root, &loop, k);
            pxi_workload_shape (tree, &child, &leaf);
            work_ns += leaf.before_ns * pxi_workload_resources (tree, &child).cpus;
        }
    }
    const pxi_world_report report = run_until (&in, 2 * MINUTE_NS);
    cr_assert_eq (report.n_jobs_done, n_jobs);
    for (uint32_t i = 0; i < n_jobs; i++)
        span_ns = pxi_max (span_ns, pxi_world_job_ns (in.world, i));
    const double utilisation = (double)work_ns / (double)span_ns / in.n_slots;
    printf ("# %u jobs: utilisation %.3f, %.1f messages per task\n", n_jobs, utilisation,
            (double)pxi_world_n_work (&report) / 6400);
    cr_expect_geq (utilisation, 0.9);
    pxi_world_free (&in.world);
}

Test (resources, one_job_of_1_to_16_cpus_uses_90_percent_of_100_peers)
{
    expect_utilisation (1);
}

Test (resources, sixteen_jobs_of_one_size_each_use_90_percent_of_100_peers)
{
    expect_utilisation (16);
}

Test (resources, a_host_drains_for_a_large_task_of_any_user_and_equal_or_higher_priority)
{
    static scene in;
    const pxi_job_owner owners[] = {{ALICE, 100}, {ALICE, 0}, {BOB, 0}};
    const pxi_resources sizes[][2] = {
        {{.cpus = 0}, {.cpus = 8}},
        {{.cpus = 2}, {.cpus = 99}},
        {{.cpus = 1, .memory_mib = 100}, {.cpus = 1, .memory_mib = 800}},
        {{.cpus = 1, .gpus = 1}, {.cpus = 1, .gpus = 4}}};
    for (uint32_t i = 0; i < 12; i++) {
        begin (&in, 1, 8);
        add_stream (&in, (pxi_job_owner){.user = ALICE}, 2, sizes[i / 3][0]);
        add_sized (&in, owners[i % 3], 10, 1, PXI_MS, sizes[i / 3][1]);
        expect_done_within (&in, 1, 3);
    }
}

Test (resources, few_hosts_drain_for_one_task)
{
    static scene in;
    uint32_t n_draining = 0;
    begin (&in, 20, 4);
    add (&in, (pxi_job_owner){.user = ALICE}, 2, 200, HOUR_NS);
    add_sized (&in, (pxi_job_owner){ALICE, 1}, 10, 1, PXI_SECOND, (pxi_resources){.cpus = 4});
    run_until (&in, 16 * PXI_SECOND);
    for (uint32_t i = 0; i < 20; i++)
        n_draining += pxi_core_resources (pxi_world_core (in.world, i)).drain.cpus > 0;
    cr_expect_eq (n_draining, 4, "%u", n_draining);
    pxi_world_free (&in.world);
}

Test (resources, tasks_that_wait_for_a_gpu_hold_no_slot_and_send_no_messages)
{
    static scene in;
    begin (&in, 1, 8);
    add_sized (&in, (pxi_job_owner){ALICE, 1}, 2, 1000, HOUR_NS,
               (pxi_resources){.cpus = 2, .gpus = 4});
    add (&in, (pxi_job_owner){.user = ALICE}, 4, 6, HOUR_NS);
    const uint64_t n_before = run_until (&in, 10 * PXI_SECOND).n_messages[PXI_PROBE];
    cr_expect_leq (run_until (&in, 50 * PXI_SECOND).n_messages[PXI_PROBE] - n_before, 10,
                   "only renewals");
    cr_expect_eq (pxi_world_n_running (in.world, 0), 1);
    cr_expect_eq (pxi_world_n_running (in.world, 1), 6);
    pxi_world_free (&in.world);
}

Test (resources, a_wide_task_takes_turns_with_the_small_ones_of_another_user)
{
    static scene in;
    for (uint32_t i = 0; i < 4; i++) {
        begin (&in, 1, 2);
        in.config.core.preempt_ns = PXI_SECOND;
        add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 1, HOUR_NS,
                   (pxi_resources){.cpus = 2, .memory_mib = 900});
        add_sized (&in, (pxi_job_owner){.user = BOB}, 4, 1000, i / 2 ? HOUR_NS : PXI_SECOND / 4,
                   (pxi_resources){.cpus = i % 2});
        expect_shares (&in, 20, (const double[]){0.25, 0.5}); /* tasks are counted, not CPUs */
    }
}

Test (resources, users_share_by_dominant_resource)
{
    static scene in;
    begin (&in, 1, 8);
    add_stream (&in, (pxi_job_owner){.user = ALICE}, 2,
                (pxi_resources){.cpus = 1, .memory_mib = 250});
    add_stream (&in, (pxi_job_owner){.user = BOB}, 2,
                (pxi_resources){.cpus = 1, .memory_mib = 125});
    expect_shares (&in, 20, (const double[]){0.25, 0.5});
}

/* Each user gets at least nine tenths of a third. Two tasks of the second user count as three slots. */
Test (resources, users_with_plain_wide_and_large_tasks_use_90_percent_and_share_fairly)
{
    static scene in;
    const pxi_resources sizes[] = {{.cpus = 4}, {.cpus = 1, .memory_mib = 450}, {.cpus = 0}};
    const double least[] = {0.3, 0.2, 0.3};
    for (uint32_t i = 0; i < 4; i++) {
        double used[3] = {0};
        uint64_t n = 0;
        begin (&in, 4, 4);
        in.config.core.preempt_ns = (i % 2 ? 5 : 1) * PXI_SECOND;
        for (uint32_t k = 0; k < 3; k++)
            add_sized (&in, (pxi_job_owner){.user = k + 1}, 2 + k, 800, 4 * PXI_SECOND, sizes[k])
                ->tree.leaf.kind = i / 2 ? PXI_LAW_UNIFORM : PXI_LAW_CONSTANT;
        for (; n * SAMPLE_NS < 3 * MINUTE_NS; n++) {
            run_until (&in, 10 * PXI_SECOND + n * SAMPLE_NS);
            for (uint32_t k = 0; k < 3; k++)
                used[k] += (double)(pxi_world_n_running (in.world, k) * pxi_max (sizes[k].cpus, 1));
        }
        for (uint32_t k = 0; k < 3; k++) {
            used[k] /= (double)n * in.n_slots;
            cr_expect_geq (used[k], least[k], "case %u, user %u", i, k + 1);
        }
        printf ("# preempt after %u s, %s run times: %.3f + %.3f + %.3f of the CPUs\n",
                i % 2 ? 5 : 1, i / 2 ? "uniform" : "constant", used[0], used[1], used[2]);
        cr_expect_geq (used[0] + used[1] + used[2], 0.9, "case %u", i);
        pxi_world_free (&in.world);
    }
}

Test (resources, a_stream_of_wide_tasks_shares_a_host_with_another_job_of_its_user)
{
    static scene in;
    begin (&in, 1, 4);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 200, PXI_SECOND,
               (pxi_resources){.cpus = 4, .memory_mib = 600});
    add (&in, (pxi_job_owner){.user = ALICE}, 3, 800, PXI_SECOND);
    expect_shares (&in, 10, (const double[]){0.125, 0.5}); /* tasks are counted, not CPUs */
}

/* Alice's share is too small for her wide tasks, and Bob does not use his. Each wide task may cost one drain: about two
 * seconds in which her small tasks defer to it, and the wait until Bob's task is suspended. The checker `stalled`
 * limits only the length of each idle period, so this test adds them up. */
Test (resources, small_tasks_do_not_leave_a_host_idle_for_a_wide_one_of_their_user)
{
    enum { N_WIDE = 5 };
    static scene in;
    for (uint32_t small_ms = 250; small_ms <= 2000; small_ms += 250) {
        uint64_t idle_ns = 0;
        begin (&in, 1, 4);
        in.config.core.weights = &(const pxi_weight){BOB, 10 * PXI_WEIGHT_ONE};
        in.config.core.n_weights = 1;
        add (&in, (pxi_job_owner){.user = BOB}, 2, 1, HOUR_NS);
        add_sized (&in, (pxi_job_owner){.user = ALICE}, 3, N_WIDE, 4 * PXI_SECOND,
                   (pxi_resources){.cpus = 4});
        add (&in, (pxi_job_owner){.user = ALICE}, 4, 2000000 / small_ms, small_ms * PXI_MS);
        for (uint64_t ns = 4 * PXI_SECOND; ns < 10 * MINUTE_NS && !run_until (&in, ns).n_jobs_done;
             ns += SAMPLE_NS) {
            const uint32_t n_busy = pxi_world_n_running (in.world, 0) +
                                    4 * pxi_world_n_running (in.world, 1) +
                                    pxi_world_n_running (in.world, 2);
            idle_ns += n_busy < in.n_slots ? SAMPLE_NS : 0;
        }
        printf ("# small tasks of %u ms: slots were idle for %.1f s of %.1f s\n", small_ms,
                (double)idle_ns / PXI_SECOND, (double)pxi_world_job_ns (in.world, 1) / PXI_SECOND);
        cr_expect_leq (idle_ns, N_WIDE * (2 * PXI_SECOND + in.config.core.preempt_ns),
                       "small tasks of %u ms", small_ms);
        expect_done_within (&in, 1, 600);
    }
}

Test (resources, a_suspended_task_resumes_before_its_user_starts_another)
{
    static scene in;
    for (uint16_t cpus = 0; cpus < 2; cpus++) {
        begin (&in, 1, 2);
        in.config.core.preempt_ns = PXI_SECOND;
        for (uint32_t i = 0; i < 8; i++)
            add_sized (&in, (pxi_job_owner){.user = ALICE}, 2 + i, 1, HOUR_NS,
                       (pxi_resources){.cpus = cpus});
        for (uint32_t i = 0; i < 3; i++)
            add (&in, (pxi_job_owner){.user = BOB}, 15 + 5 * i, 1, PXI_SECOND);
        cr_expect_eq (run_until (&in, 40 * PXI_SECOND).n_jobs_done, 3);
        cr_expect_eq (pxi_core_runs (pxi_world_core (in.world, 0), NULL, 0), 2);
        cr_expect_eq (pxi_world_n_running (in.world, 0) + pxi_world_n_running (in.world, 1), 2);
        pxi_world_free (&in.world);
    }
}

/* Alice's small tasks could be waiting for a lock that her wide one holds, and would then never end. */
Test (resources, slots_that_a_suspended_wide_task_leaves_are_not_volunteered_to_its_user)
{
    static scene in;
    begin (&in, 1, 4);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 1, HOUR_NS, (pxi_resources){.cpus = 4});
    add (&in, (pxi_job_owner){.user = BOB}, 10, 1, 20 * PXI_SECOND);
    add (&in, (pxi_job_owner){.user = ALICE}, 12, 8, HOUR_NS);
    cr_expect_eq (run_until (&in, 3 * MINUTE_NS).n_jobs_done, 1);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 1);
    pxi_world_free (&in.world);
}

Test (resources, parents_that_fill_all_hosts_lend_to_their_children)
{
    static scene in;
    begin (&in, 2, 4);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 3, PXI_SECOND,
               (pxi_resources){.cpus = 4, .memory_mib = 1000, .gpus = 4})
        ->tree.depth_max = 3;
    expect_done_within (&in, 0, 16);
}

Test (resources, tasks_that_fit_one_host_do_not_keep_others_from_the_rest)
{
    static scene in;
    begin (&in, 3, 4);
    in.peers[1].n_gpus = in.peers[2].n_gpus = 0;
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 200, HOUR_NS, (pxi_resources){.cpus = 4})
        ->tree.most.gpus = 4;
    run_until (&in, 4 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 3);
    pxi_world_free (&in.world);
}

Test (resources, an_estimate_beyond_every_host_takes_one_host_each)
{
    static scene in;
    begin (&in, 3, 4);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 9, 2 * PXI_SECOND,
               (pxi_resources){.cpus = 1, .memory_mib = 900000, .lapse_s = 14});
    run_until (&in, 3 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 0), 3);
    expect_done_within (&in, 0, 8);
}

Test (resources, an_estimate_lapses_while_its_task_runs)
{
    static scene in;
    begin (&in, 1, 3);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 2, 1, HOUR_NS,
               (pxi_resources){.cpus = 3, .memory_mib = 600, .lapse_s = 10});
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 4, 1, HOUR_NS,
               (pxi_resources){.cpus = 1, .memory_mib = 600});
    run_until (&in, 11 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 1), 0);
    run_until (&in, 14 * PXI_SECOND);
    cr_expect_eq (pxi_world_n_running (in.world, 1), 1);
    pxi_world_free (&in.world);
}

Test (resources, tasks_that_each_expect_a_whole_host_all_start_in_the_end)
{
    static scene in;
    begin (&in, 1, 4);
    add (&in, (pxi_job_owner){.user = ALICE}, 1, 1, HOUR_NS);
    add_sized (&in, (pxi_job_owner){.user = ALICE}, 3, 3, HOUR_NS,
               (pxi_resources){.cpus = 4, .memory_mib = 1000, .lapse_s = 10});
    for (uint32_t i = 0; i < 4; i++) {
        run_until (&in, (11 * i + 8) * PXI_SECOND);
        cr_expect_eq (pxi_world_n_running (in.world, 1), i, "step %u", i);
    }
    pxi_world_free (&in.world);
}

Test (resources, the_limit_on_all_loops_holds_and_is_used_after_a_crash)
{
    static scene in;
    begin (&in, 3, 2);
    add (&in, (pxi_job_owner){.user = ALICE}, 2, 60, PXI_SECOND)->all_loops = 3;
    in.config.faults =
        &(pxi_fault){.kind = PXI_FAULT_CRASH, .at_ns = 5 * PXI_SECOND + 1, .peer = 1};
    in.config.n_faults = 1;
    run_until (&in, 2 * PXI_SECOND);
    for (uint64_t ns = 2 * PXI_SECOND; ns < 20 * PXI_SECOND; ns += SAMPLE_NS) {
        cr_assert (pxi_world_run_until (in.world, ns));
        cr_assert_leq (pxi_world_n_running (in.world, 0), 3);
    }
    expect_done_within (&in, 0, 28);
}

Test (resources, roots_and_their_subtasks_obey_the_slots)
{
    static scene in;
    for (uint32_t computes = 0; computes < 2; computes++) {
        uint32_t n_running = 0;
        begin (&in, 1, 2);
        for (uint32_t i = 0; i < 12; i++) {
            pxi_world_job *job = add (&in, (pxi_job_owner){.user = ALICE}, 2, 1, MINUTE_NS);
            job->peer = 0;
            in.config.n_peers = 1;
            job->at_ns += i * 100 * PXI_MS;
            job->tree.depth_max = !computes;
        }
        run_until (&in, 10 * PXI_SECOND);
        for (uint32_t i = 0; i < 12; i++)
            n_running += pxi_world_n_running (in.world, i);
        cr_expect_eq (n_running, 2, "%u", n_running);
        cr_expect_eq (run_until (&in, 7 * MINUTE_NS).n_jobs_done, 12);
        pxi_world_free (&in.world);
    }
}
