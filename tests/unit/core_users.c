/* Several users in one cluster: guests run only the jobs of their own process, and a retry survives any refusal. */
#include "core_rig.h"

/* ---- guests --------------------------------------------------------------------------------- */

static struct rig guest_rig (uint64_t id)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (id);
    config.self.incarnation = 5;
    config.self.flags = PXI_PEER_GUEST;
    config.seed = 1;
    struct rig rig = {.core = pxi_core_new (&config), .now_ns = PXI_MS};
    cr_assert_not_null (rig.core);
    return rig;
}

/* A guest does not rely on masters to leave it out. */
Test (guests, run_only_the_jobs_of_their_process)
{
    const struct {
        uint64_t guest;
        bool runs;
    } rows[] = {{THEM, true}, {pxi_guest_id (THEM), true}, {ME, false}, {pxi_guest_id (ME), false}};
    for (size_t i = 0; i < 2 * sizeof rows / sizeof *rows; i++) {
        struct rig rig = guest_rig (rows[i / 2].guest);
        const pxi_attempt attempt = attempt_of (70, 1);
        pxi_message message = probe_from (11, 1, &attempt, 1);
        if (i % 2) {
            message.kind = PXI_DISPATCH;
            message.dispatch = (pxi_dispatch_message){.attempts = &attempt, .n_attempts = 1};
        }
        message.to = rows[i / 2].guest;
        hear (&rig, message);
        cr_expect_eq (did (&rig, PXI_DO_RUN) != NULL, rows[i / 2].runs, "case %zu", i);
        cr_expect_eq (sent (&rig, i % 2 ? PXI_RESULT : PXI_CANNOT) == NULL, rows[i / 2].runs,
                      "case %zu", i);
        rig_free (&rig);
    }
}

Test (guests, are_asked_only_for_the_jobs_of_their_process)
{
    for (int is_ours = 0; is_ours < 2; is_ours++) {
        struct rig rig = rig_new (1);
        pxi_peer_record record = record_of (pxi_guest_id (is_ours ? ME : THEM));
        pxi_message hello = from (record.id, PXI_HELLO);
        record.flags = PXI_PEER_GUEST;
        hello.gossip.records = &record;
        hello.gossip.n_records = 1;
        hear (&rig, hello);
        submit_with_surplus (&rig, 1);
        cr_expect_eq (did (&rig, PXI_DO_TAKE) != NULL, is_ours);
        rig_free (&rig);
    }
}

/* ---- retries -------------------------------------------------------------------------------- */

static void answer (struct rig *rig, const pxi_message *probe, pxi_message_kind kind)
{
    hear (rig, probe_answer (probe, kind, false));
}

/* Answer the probes with which a job asks its three peers whether they fit its need. */
static void say_all_fit (struct rig *rig)
{
    pxi_message probes[3];
    uint32_t n = 0;
    for (uint32_t i = 0; i < rig->last.n && n < 3; i++) {
        if (rig->last.items[i].kind == PXI_DO_SEND && rig->last.items[i].message.kind == PXI_PROBE)
            probes[n++] = rig->last.items[i].message;
    }
    while (n)
        answer (rig, &probes[--n], PXI_OFFER);
}

/* Answer the probe of the last step. If that accepts its subtask, end the attempt with `result`. */
static void respond (struct rig *rig, pxi_message_kind kind, pxi_result result)
{
    cr_assert_not_null (sent (rig, PXI_PROBE));
    const pxi_message probe = *sent (rig, PXI_PROBE);
    cr_assert_eq (probe.probe.n_attempts, 1);
    const pxi_returned returned = {.key = probe.probe.attempts[0].key, .result = result};
    answer (rig, &probe, kind);
    if (kind == PXI_OFFER)
        hear (rig, result_from (probe.to, &returned));
}

/* The executor would keep the subtask for its own threads. These must not run it: the host does not fit the job, or a
 * second crash would end the program. */
Test (retries, are_placed_again_after_any_refusal)
{
    static const struct {
        pxi_message_kind answer;
        pxi_result result;
    } refusals[] = {{.answer = PXI_BUSY},
                    {.answer = PXI_CANNOT},
                    {PXI_OFFER, PXI_RESULT_CANNOT},
                    {PXI_OFFER, PXI_RESULT_RETURNED},
                    {PXI_OFFER, PXI_RESULT_LOST}};
    for (size_t i = 0; i < 2 * sizeof refusals / sizeof *refusals; i++) {
        pxi_core_config config = pxi_core_config_default ();
        config.isolated = i % 2;
        config.backoff = false;
        struct rig rig = rig_configured (config);
        for (uint64_t id = 11; id <= 13; id++)
            meet (&rig, id);
        step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT,
                                .attempt = {.key = {0, 1}, .job = {ME, 1}, .module = MODULE},
                                .need = i % 2 ? "gpu=1" : NULL});
        say_all_fit (&rig);
        step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 1});
        hand_over (&rig, rig.token, 70, 4, 100);
        const pxi_message first = *sent (&rig, PXI_PROBE);
        const pxi_returned crash = {.key = first.probe.attempts[0].key,
                                    .result = PXI_RESULT_CRASHED};
        nothing_left (&rig);
        answer (&rig, &first, PXI_OFFER);
        hear (&rig, result_from (first.to, &crash));
        respond (&rig, refusals[i / 2].answer, refusals[i / 2].result);
        cr_assert_null (did (&rig, PXI_DO_GIVE_BACK), "case %zu", i);
        respond (&rig, PXI_OFFER, PXI_RESULT_OK);
        cr_assert_not_null (did (&rig, PXI_DO_COMPLETE), "case %zu", i);
        cr_expect_eq (did (&rig, PXI_DO_COMPLETE)->result, PXI_RESULT_OK);
        rig_free (&rig);
    }
}

/* Without the reason, the user only reads that the peer cannot run the program. */
Test (retries, keep_the_reason_for_a_refusal_while_another_attempt_runs)
{
    enum { REASON = 600 };
    struct rig rig = rig_configured (pxi_core_config_default ());
    meet (&rig, 11);
    submit_with_surplus (&rig, 1);
    hand_over (&rig, rig.token, 70, 4, 100);
    const pxi_message first = *sent (&rig, PXI_PROBE);
    answer (&rig, &first, PXI_OFFER);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}});
    active (&rig, ME, 1, 0, 0, 1);
    while (!did (&rig, PXI_DO_RUN)) { /* until the silent worker's subtask is repeated here */
        cr_assert_lt (rig.now_ns, 10 * PXI_SECOND);
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
    }
    const pxi_returned refusal = {.key = {70, 1}, .result = PXI_RESULT_CANNOT, .blob = REASON};
    hear (&rig, result_from (11, &refusal));
    const pxi_action *told = did (&rig, PXI_DO_GIVE_BACK);
    cr_assert (told && told->flag && told->blob == REASON && told->peer == 11);
    rig_free (&rig);
}

static bool is_asked_again_after (px_err reason)
{
    struct rig rig = rig_new (1);
    meet (&rig, 11);
    submit_with_surplus (&rig, 1);
    hand_over (&rig, rig.token, 70, 4, 100);
    const pxi_message first = *sent (&rig, PXI_PROBE);
    answer (&rig, &first, PXI_OFFER);
    const pxi_returned refusal = {.key = {70, 1}, .result = PXI_RESULT_CANNOT, .err = reason};
    hear (&rig, result_from (11, &refusal));
    const bool is_given_back = did (&rig, PXI_DO_GIVE_BACK);
    step (&rig, (pxi_event){.kind = PXI_EV_TAKEN, .job = {ME, 1}, .token = rig.token}); /* none */
    advance (&rig, 10 * PXI_MS);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 1});
    const bool is_asked = did (&rig, PXI_DO_TAKE) || sent (&rig, PXI_PROBE);
    cr_assert (is_given_back);
    rig_free (&rig);
    return is_asked;
}

Test (core, a_worker_that_refuses_one_task_for_what_it_uses_gets_others)
{
    cr_assert (is_asked_again_after (PX_EDIFFERS));
    cr_assert_not (is_asked_again_after (PX_ESYSTEM));
}
