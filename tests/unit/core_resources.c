/* Subtasks with resources: neighbours, late masters, and sizes that fit no host. tests/sim/resources.c has the rest. */
#include <peerexec/job.h>

#include "core/admission/admission.h"
#include "core/state.h"
#include "core_rig.h"

static const pxi_resources ONE_GPU = {.cpus = 1, .gpus = 1};

/* A root waits for its subtasks, on a peer with one slot, 1000 MiB and two GPUs. */
static struct rig rig_waiting (void)
{
    pxi_core_config config = pxi_core_config_default ();
    config.memory_mib = 1000;
    config.n_gpus = 2;
    struct rig rig = rig_configured (config);
    submit_with_surplus (&rig, 0);
    active (&rig, ME, 1, 0, 0, 1);
    return rig;
}

static void hand_as (struct rig *rig, uint64_t id, pxi_resources size)
{
    const pxi_taken taken = {
        .subtask = id,
        .branch = 900,
        .number = 8,
        .attempt = {.job = {ME, 1}, .module = MODULE, .blob = id, .resources = size}};
    step (rig, (pxi_event){.kind = PXI_EV_HANDED, .job = {ME, 1}, .taken = &taken, .n_taken = 1});
}

static void hand (struct rig *rig, pxi_resources size)
{
    hand_as (rig, 1, size);
}

static void beside (struct rig *rig, pxi_host_use use)
{
    step (rig, (pxi_event){.kind = PXI_EV_NEIGHBOURS, .beside = &use});
}

/* Let time pass until the core takes such an action; NULL = it does not within `ms`. */
static const pxi_action *await (struct rig *rig, pxi_action_kind kind, uint64_t ms)
{
    const uint64_t until_ns = rig->now_ns + ms * PXI_MS;
    while (!did (rig, kind) && pxi_core_wake_ns (rig->core) <= until_ns) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
    }
    return did (rig, kind);
}

Test (core_resources, a_gpu_that_a_neighbour_takes_at_the_same_moment_is_not_used)
{
    struct rig rig = rig_waiting ();
    beside (&rig, (pxi_host_use){0});
    hand (&rig, ONE_GPU);
    cr_assert_null (await (&rig, PXI_DO_RUN, 1));
    cr_assert_eq (pxi_core_host_use (rig.core).gpus, 1);
    beside (&rig, (pxi_host_use){.gpus = 1, .busy_gpus = 1});
    const pxi_action *run = await (&rig, PXI_DO_RUN, 10);
    cr_assert (run && run->gpus == 2);
    rig_free (&rig);
}

Test (core_resources, of_two_neighbours_the_older_drain_wins)
{
    const pxi_resources large = {.cpus = 1, .memory_mib = 800};
    for (int is_older = 0; is_older < 2; is_older++) {
        struct rig rig = rig_waiting ();
        beside (&rig, (pxi_host_use){.memory_mib = 500, .busy_memory_mib = 500});
        hand (&rig, large);
        const uint64_t ticket = pxi_core_host_use (rig.core).drain_ticket;
        cr_assert_gt (ticket, 1);
        beside (&rig,
                (pxi_host_use){.drain = large, .drain_ticket = is_older ? ticket + 1 : ticket - 1});
        cr_assert_eq (await (&rig, PXI_DO_RUN, 100) != NULL, is_older);
        rig_free (&rig);
    }
}

Test (core_resources, a_pinned_task_waits_for_its_gpu)
{
    struct rig rig = rig_waiting ();
    beside (&rig, (pxi_host_use){.gpus = 2, .busy_gpus = 2});
    hand (&rig, (pxi_resources){.cpus = 1, .gpus = 1, .pinned_gpu = 2});
    cr_assert_null (await (&rig, PXI_DO_RUN, 100));
    beside (&rig, (pxi_host_use){0});
    const pxi_action *run = await (&rig, PXI_DO_RUN, 10);
    cr_assert (run && run->gpus == 2);
    rig_free (&rig);
}

Test (core_resources, resources_stay_offered_after_a_lapsed_lease_but_not_to_a_dead_master)
{
    struct rig rig = rig_waiting ();
    const pxi_demand demand = {.each = ONE_GPU, .count = 1};
    pxi_message probe = probe_from (THEM, 1, NULL, 2);
    probe.probe.demands.items = &demand;
    probe.probe.demands.n = 1;
    hear (&rig, probe);
    cr_assert_eq (sent (&rig, PXI_BUSY)->busy.capacity.memory_mib, 1000);
    advance (&rig, 500 * PXI_MS);
    cr_assert_eq (pxi_core_resources (rig.core).reserved.gpus, 1);
    advance (&rig, 3 * PXI_SECOND);
    cr_assert_eq (pxi_core_resources (rig.core).reserved.gpus, 0);
    rig_free (&rig);
}

Test (core_resources, a_subtask_that_fits_no_host_fails_once_no_more_are_expected)
{
    struct rig rig = rig_waiting ();
    pxi_core_expect_hosts (rig.core, true);
    hand (&rig, (pxi_resources){.cpus = 1, .memory_mib = 1001});
    cr_assert_null (await (&rig, PXI_DO_COMPLETE, 60000));
    pxi_core_expect_hosts (rig.core, false);
    const pxi_action *outcome = await (&rig, PXI_DO_COMPLETE, 2000);
    cr_assert (outcome && outcome->err == PX_ENOBODY);
    cr_assert (strstr (outcome->steps, "1001 MiB") && strstr (outcome->steps, "at most 1000 MiB"));
    rig_free (&rig);
}

/* The actions of one step are limited, and the number of waiting subtasks is not. */
Test (core_resources, many_subtasks_that_fit_no_host_fail_in_several_steps)
{
    struct rig rig = rig_waiting ();
    for (uint64_t id = 1; id <= 5000; id++)
        hand_as (&rig, id, (pxi_resources){.cpus = 1, .memory_mib = 1001});
    cr_assert_not_null (await (&rig, PXI_DO_COMPLETE, 2000));
    cr_assert_gt (pxi_core_resources (rig.core).n_waiting, 0);
    advance (&rig, 0);
    cr_assert_eq (pxi_core_resources (rig.core).n_waiting, 0);
    rig_free (&rig);
}

Test (core_resources, waiting_subtasks_are_not_searched_for_stragglers)
{
    struct rig rig = rig_waiting ();
    uint32_t n_listed = 0;
    for (uint64_t id = 1; id <= 100; id++)
        hand_as (&rig, id, ONE_GPU);
    advance (&rig, 10 * PXI_MS);
    const pxi_job *job = PXI_LIST_FIRST (pxi_job, in_core, &rig.core->all_jobs);
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, &job->away.subtasks)
        n_listed++;
    cr_assert_eq (n_listed, 1);
    rig_free (&rig);
}

/* Another root, the run *other, has the only slot. Ours is suspended while its subtask waits. */
static struct rig rig_suspended (uint64_t *other)
{
    pxi_core_config config = pxi_core_config_default ();
    config.isolated = true;
    struct rig rig = rig_configured (config);
    step (&rig,
          (pxi_event){.kind = PXI_EV_SUBMIT,
                      .attempt = {.key = {0, 1}, .job = {ME, 2}, .module = MODULE, .blob = 501}});
    *other = did (&rig, PXI_DO_RUN)->run;
    active (&rig, ME, 2, 1, 0, 1);
    submit_with_surplus (&rig, 0);
    hand (&rig, (pxi_resources){.cpus = 1});
    const pxi_action *suspend = await (&rig, PXI_DO_SUSPEND, 2000);
    cr_assert (suspend && suspend->job.number == 1 && suspend->count == 1);
    return rig;
}

Test (core_resources, a_suspended_root_resumes_when_its_subtask_takes_the_last_slot)
{
    uint64_t other;
    struct rig rig = rig_suspended (&other);
    finish (&rig, other, 502);
    const pxi_action *suspend = await (&rig, PXI_DO_SUSPEND, 60000);
    cr_assert (suspend && suspend->count == 0, "the root stays suspended");
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    const pxi_action *slots = did (&rig, PXI_DO_SLOTS);
    cr_assert (slots && slots->count == 1 && !slots->run);
    rig_free (&rig);
}

/* Peer 2 offers one CPU. Return the subtask that it gets; 0 = none. */
static uint64_t offer_cpu (struct rig *rig, uint64_t lease)
{
    pxi_message offer = from (2, PXI_OFFER);
    offer.offer.job = (pxi_job_id){ME, 1};
    offer.offer.lease = lease;
    offer.offer.n_slots = offer.offer.resources.cpus = 1;
    hear (rig, offer);
    const pxi_message *dispatch = sent (rig, PXI_DISPATCH);
    return dispatch ? dispatch->dispatch.attempts[0].key.subtask : 0;
}

Test (core_resources, a_suspended_root_resumes_when_its_subtask_starts_elsewhere)
{
    uint64_t other;
    struct rig rig = rig_suspended (&other);
    meet (&rig, 2);
    cr_assert_eq (offer_cpu (&rig, 1), 1);
    const pxi_action *suspend = await (&rig, PXI_DO_SUSPEND, 10);
    cr_assert (suspend && suspend->count == 0, "the root stays suspended");
    rig_free (&rig);
}

Test (core_resources, a_full_branch_does_not_block_other_branches)
{
    struct rig rig = rig_waiting ();
    active (&rig, ME, 1, 1, 0, 1);
    meet (&rig, 2);
    for (uint64_t id = 1; id <= 4; id++) {
        const pxi_taken taken = {
            .subtask = id,
            .branch = id <= 2 ? 900 : 901,
            .number = 1,
            .attempt = {.job = {ME, 1}, .module = MODULE, .blob = id, .resources = {.cpus = 1}}};
        step (&rig,
              (pxi_event){.kind = PXI_EV_HANDED, .job = {ME, 1}, .taken = &taken, .n_taken = 1});
    }
    cr_assert_eq (offer_cpu (&rig, 1), 1);
    cr_assert_eq (offer_cpu (&rig, 2), 3);
    cr_assert_eq (offer_cpu (&rig, 3), 0);
    rig_free (&rig);
}

Test (core_resources, one_subtask_at_a_time_runs_beside_a_neighbour_that_uses_all_cpus)
{
    struct rig rig = rig_new (4);
    submit_with_surplus (&rig, 0);
    active (&rig, ME, 1, 0, 0, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_NEIGHBOURS, .count = 4, .beside = &(pxi_host_use){0}});
    for (uint64_t id = 1; id <= 3; id++)
        hand_as (&rig, id, (pxi_resources){.cpus = 1});
    const pxi_job *job = PXI_LIST_FIRST (pxi_job, in_core, &rig.core->all_jobs);
    for (uint32_t i = 1; i <= 3; i++) {
        cr_assert_not_null (await (&rig, PXI_DO_RUN, 100));
        const uint64_t run = did (&rig, PXI_DO_RUN)->run;
        cr_assert_geq (job->slots.allowed, 1);
        active (&rig, ME, 1, 1, 0, 1 + i);
        cr_assert_null (await (&rig, PXI_DO_RUN, 100));
        finish (&rig, run, 600 + i);
        active (&rig, ME, 1, 0, 0, 1 + i);
    }
    rig_free (&rig);
}

Test (core_resources, an_overdue_claim_is_served_late_beside_a_neighbour_that_uses_all_cpus)
{
    for (int is_overdue = 0; is_overdue < 2; is_overdue++) {
        struct rig rig = rig_waiting ();
        const pxi_demand demand = {
            .each = ONE_GPU, .count = 1, .may_drain = true, .is_overdue = is_overdue};
        step (&rig, (pxi_event){.kind = PXI_EV_NEIGHBOURS, .count = 1});
        for (uint64_t i = 0; i < 1200 && !pxi_core_resources (rig.core).reserved.gpus; i++) {
            pxi_message probe = probe_from (THEM, 1 + i, NULL, 2);
            probe.probe.demands.items = &demand;
            probe.probe.demands.n = 1;
            hear (&rig, probe);
            advance (&rig, 10 * PXI_MS);
        }
        cr_assert_geq (rig.now_ns, 10 * PXI_SECOND);
        cr_assert_eq (pxi_core_resources (rig.core).reserved.gpus, is_overdue);
        rig_free (&rig);
    }
}

Test (core_resources, a_neighbour_with_wide_tasks_on_all_cpus_is_asked_to_drain_one)
{
    struct rig rig = rig_new (4);
    submit_with_surplus (&rig, 0);
    active (&rig, ME, 1, 0, 0, 1);
    step (&rig,
          (pxi_event){.kind = PXI_EV_NEIGHBOURS, .count = 4, .beside = &(pxi_host_use){.cpus = 4}});
    hand (&rig, (pxi_resources){.cpus = 1});
    cr_assert_null (await (&rig, PXI_DO_RUN, 100));
    cr_assert_eq (pxi_core_host_use (rig.core).drain.cpus, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_NEIGHBOURS, .count = 4, .beside = &(pxi_host_use){0}});
    cr_assert_not_null (await (&rig, PXI_DO_RUN, 100));
    rig_free (&rig);
}

Test (core_resources, the_pause_after_a_drain_ends_after_ten_minutes)
{
    for (uint64_t minutes = 9; minutes <= 11; minutes += 2) {
        struct rig rig = rig_new (2);
        submit_with_surplus (&rig, 0);
        rig.core->admission->lost_ns = 3600 * PXI_SECOND;
        advance (&rig, minutes * 60 * PXI_SECOND);
        hand_as (&rig, 1, (pxi_resources){.cpus = 2});
        hand_as (&rig, 2, (pxi_resources){.cpus = 1});
        cr_assert_eq (await (&rig, PXI_DO_RUN, 100) != NULL, minutes < 10);
        rig_free (&rig);
    }
}

Test (core_resources, the_reason_begins_with_what_a_subtask_waits_for)
{
    char why[128];
    struct rig rig = rig_waiting ();
    beside (&rig, (pxi_host_use){.gpus = 3, .busy_gpus = 3});
    hand (&rig, ONE_GPU);
    pxi_core_why (rig.core, rig.now_ns, why, sizeof why);
    cr_assert_str_eq (why, "a subtask waits for 1 CPU and 1 GPU to be free");
    rig_free (&rig);
}
