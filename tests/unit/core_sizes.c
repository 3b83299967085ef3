/* Peers have limits of size, which differ: a subtask goes where its input and its result fit. */
#include <peerexec/job.h>

#include "core_rig.h"

enum { WORKER = 11, OURS = 200 << 20, THEIRS = 1000 };

/* A peer with limits of its own; 0 = it does not say them. */
static struct rig rig_with (uint32_t ours, uint32_t input_max, uint32_t result_max)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (ME);
    config.self.incarnation = 5;
    config.self.input_max = config.self.result_max = ours;
    struct rig rig = {.core = pxi_core_new (&config), .now_ns = PXI_SECOND};
    pxi_peer_record record = record_of (WORKER);
    record.input_max = input_max;
    record.result_max = result_max;
    pxi_message hello = from (WORKER, PXI_HELLO);
    hello.to = 0;
    hello.gossip.records = &record;
    hello.gossip.n_records = 1;
    hear (&rig, hello);
    return rig;
}

static bool sends_subtask (struct rig *rig, uint32_t size)
{
    submit_with_surplus (rig, 1);
    hand_over (rig, rig->token, 70, 4, size);
    const pxi_message *probe = sent (rig, PXI_PROBE);
    return probe && probe->probe.n_attempts;
}

/* After its subtasks have waited for long enough to miss the worker. */
static uint32_t why_it_does_not_help (struct rig *rig)
{
    pxi_bystander_look look = {0};
    uint32_t n_there;
    step (rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 1});
    pxi_core_bystanders (rig->core, rig->now_ns + PXI_SECOND, (pxi_job_id){ME, 1}, &look, 1,
                         &n_there);
    return look.cause;
}

Test (core_sizes, an_input_goes_only_to_a_peer_that_takes_it)
{
    const struct {
        uint32_t input_max, size;
        bool goes;
    } table[] = {{THEIRS, THEIRS, true}, {THEIRS, THEIRS + 1, false}, {0, THEIRS + 1, true}};
    for (int i = 0; i < 3; i++) {
        struct rig rig = rig_with (OURS, table[i].input_max, 0);
        cr_assert_eq (sends_subtask (&rig, table[i].size), table[i].goes, "line %d", i);
        cr_assert_eq (did (&rig, PXI_DO_GIVE_BACK) != NULL, !table[i].goes);
        cr_assert_eq (why_it_does_not_help (&rig), table[i].goes ? 0 : PX_BYSTANDER_TOO_LARGE);
        rig_free (&rig);
    }
}

Test (core_sizes, what_was_too_large_for_a_worker_only_is_done_elsewhere)
{
    const struct {
        uint32_t ours, result_max;
        bool again;
    } table[] = {{OURS, THEIRS, true}, {OURS, 0, true}, {OURS, OURS, false}, {0, 0, false}};
    for (int i = 0; i < 4; i++) {
        struct rig rig = rig_with (table[i].ours, table[i].ours, table[i].result_max);
        cr_assert (sends_subtask (&rig, 8));
        pxi_message offer = from (WORKER, PXI_OFFER);
        offer.offer.probe = sent (&rig, PXI_PROBE)->probe.id;
        offer.offer.has_started = true;
        hear (&rig, offer);
        const pxi_returned failed = {.key = {70, 1},
                                     .result = PXI_RESULT_FAILED,
                                     .blob = 80,
                                     .err = PX_ETOOBIG,
                                     .run_ns = PXI_MS};
        hear (&rig, result_from (WORKER, &failed));
        cr_assert_eq (did (&rig, PXI_DO_GIVE_BACK) != NULL, table[i].again, "line %d", i);
        cr_assert_eq (did (&rig, PXI_DO_COMPLETE) != NULL, !table[i].again, "line %d", i);
        rig_free (&rig);
    }
}

Test (core_sizes, a_result_that_its_master_would_refuse_is_not_sent)
{
    for (uint32_t over = 0; over <= 1; over++) {
        struct rig rig = rig_with (OURS, THEIRS, THEIRS);
        const pxi_attempt attempt = attempt_of (3, 1);
        hear (&rig, probe_from (WORKER, 7, &attempt, 1));
        step (&rig, (pxi_event){.kind = PXI_EV_FINISHED,
                                .run = did (&rig, PXI_DO_RUN)->run,
                                .result = PXI_RESULT_OK,
                                .size_bytes = THEIRS + over,
                                .blob = 90});
        if (pxi_core_gathers (rig.core))
            flush (&rig);
        const pxi_message *result = sent (&rig, PXI_RESULT);
        cr_assert_eq (result->result.results[0].result, over ? PXI_RESULT_CANNOT : PXI_RESULT_OK);
        cr_assert_eq (result->result.results[0].blob, over ? 0 : 90);
        rig_free (&rig);
    }
}
