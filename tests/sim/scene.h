/* Simulated clusters that several users share. */
#ifndef TESTS_SIM_SCENE_H
#define TESTS_SIM_SCENE_H

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/number.h"
#include "sim/world.h"

enum { PEERS_MAX = 116, JOBS_MAX = 16, ALICE = 1, BOB = 2 };
#define MINUTE_NS (60 * PXI_SECOND)
#define HOUR_NS (60 * MINUTE_NS)
#define SAMPLE_NS (37 * PXI_MS)

/* Workers, and after them one guest for each job, which submits it and cannot run its subtasks. */
typedef struct scene {
    pxi_world_peer peers[PEERS_MAX];
    pxi_world_job jobs[JOBS_MAX];
    pxi_world_config config;
    pxi_world *world;
    uint32_t n_slots;
} scene;

static inline void begin (scene *in, uint32_t n_workers, uint32_t slots)
{
    *in = (scene){.n_slots = n_workers * slots};
    for (uint32_t i = 0; i < n_workers; i++)
        in->peers[i] = (pxi_world_peer){.slots = slots,
                                        .speed_permille = 1000,
                                        .facts = "worker=1\n",
                                        .memory_mib = 1000,
                                        .n_gpus = 4};
    in->config = pxi_world_config_one_job (1, in->peers, n_workers, in->jobs);
    in->config.n_jobs = 0;
    in->config.core.preempt_ns = 5 * PXI_SECOND;
    in->config.calm_ns = 100 * HOUR_NS;
    in->config.look_ns = 50 * PXI_MS;
    in->config.nodes_max = 1 << 21;
    in->config.counts_work = true;
}

static inline pxi_world_job *add (scene *in, pxi_job_owner owner, uint32_t at_s, uint32_t n,
                                  uint64_t run_ns)
{
    pxi_world_job *job = &in->jobs[in->config.n_jobs++];
    *job = (pxi_world_job){.peer = in->config.n_peers++,
                           .at_ns = at_s * PXI_SECOND,
                           .tree = pxi_workload_loop (n, run_ns),
                           .need = "worker=1",
                           .owner = owner};
    job->tree.numbers[0] = 1024;
    job->tree.seed = job->peer;
    in->peers[job->peer] = (pxi_world_peer){.slots = 1, .speed_permille = 1000, .guest = true};
    return job;
}

static inline pxi_world_report run_until (scene *in, uint64_t ns)
{
    pxi_world_report report;
    in->world = in->world ? in->world : pxi_world_new (&in->config);
    cr_assert_not_null (in->world);
    const bool is_fine = pxi_world_run_jobs (in->world, ns);
    pxi_world_read (in->world, &report);
    cr_assert (is_fine, "%s", report.why);
    return report;
}

/* Each job must have its part of all slots over a minute, give or take a tenth of that part. */
static inline void expect_shares (scene *in, uint32_t from_s, const double *parts)
{
    uint64_t sums[JOBS_MAX] = {0}, n = 0;
    run_until (in, from_s * PXI_SECOND);
    for (; n * SAMPLE_NS < MINUTE_NS; n++) {
        cr_assert (pxi_world_run_until (in->world, from_s * PXI_SECOND + n * SAMPLE_NS));
        for (uint32_t i = 0; i < in->config.n_jobs; i++)
            sums[i] += pxi_world_n_running (in->world, i);
    }
    for (uint32_t i = 0; i < in->config.n_jobs; i++) {
        const double part = (double)sums[i] / (double)n / in->n_slots;
        printf ("# job %u: %.3f of the slots, ideally %.3f\n", i + 1, part, parts[i]);
        cr_expect_float_eq (part, parts[i], parts[i] ? parts[i] / 10 : 0.02,
                            "job %u has %.3f, not %.3f", i + 1, part, parts[i]);
    }
    pxi_world_free (&in->world);
}

#endif
