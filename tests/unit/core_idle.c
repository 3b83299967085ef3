/* The causes of idle slots. tests/cluster/tools/test_idle_causes.py plants them on real hosts. */
#include "core/why.h"
#include "core_rig.h"

enum { WORKER = 11, WORKER_SLOTS = 4 };

static struct rig rig_with_worker (void)
{
    struct rig rig = rig_new (1);
    pxi_peer_record record = record_of (WORKER);
    pxi_message hello = from (WORKER, PXI_HELLO);
    record.slots = WORKER_SLOTS;
    hello.gossip.records = &record;
    hello.gossip.n_records = 1;
    rig.now_ns = PXI_MS;
    hear (&rig, hello);
    return rig;
}

/* Hand over a subtask of a branch with this number, and let the worker answer the probe that carries it. */
static void place (struct rig *rig, uint32_t number, pxi_message_kind kind)
{
    submit_with_surplus (rig, 9);
    hand_over (rig, rig->token, 1, number, 8);
    cr_assert_not_null (sent (rig, PXI_PROBE));
    hear (rig, probe_answer (sent (rig, PXI_PROBE), kind, true));
}

static void expect_idle (const struct rig *rig, pxi_idle_hints hints, px_idle_cause cause,
                         uint32_t n)
{
    const pxi_idle idle = pxi_core_idle (rig->core, rig->now_ns, (pxi_job_id){ME, 1}, &hints);
    for (uint32_t at = 0; at < PXI_IDLE_CAUSES; at++)
        cr_expect_eq (idle.slots[at], at == cause ? n : 0, "cause %u: %u", at, idle.slots[at]);
}

static const pxi_idle_hints NO_HINTS = {.held = PX_IDLE_NONE};

Test (core_idle, a_job_without_waiting_tasks_has_only_the_cause_of_its_application)
{
    struct rig rig = rig_with_worker ();
    submit_with_surplus (&rig, 0);
    expect_idle (&rig, NO_HINTS, PX_IDLE_NONE, 0);
    expect_idle (&rig, (pxi_idle_hints){.held = PX_IDLE_OPTION}, PX_IDLE_OPTION, WORKER_SLOTS);
    rig_free (&rig);
}

Test (core_idle, an_open_question_is_a_transfer_unless_the_submitter_is_saturated)
{
    struct rig rig = rig_with_worker ();
    submit_with_surplus (&rig, 9);
    expect_idle (&rig, NO_HINTS, PX_IDLE_TRANSFER, WORKER_SLOTS);
    expect_idle (&rig, (pxi_idle_hints){.is_saturated = true}, PX_IDLE_SUBMITTER, WORKER_SLOTS);
    rig_free (&rig);
}

Test (core_idle, a_peer_that_keeps_a_reservation_is_busy)
{
    char why[PX_WHY_SIZE];
    struct rig rig = rig_with_worker ();
    place (&rig, 8, PXI_BUSY);
    expect_idle (&rig, NO_HINTS, PX_IDLE_BUSY, WORKER_SLOTS);
    const pxi_holdup found =
        pxi_core_job_holdup (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &NO_HINTS);
    uint64_t busy[2];
    cr_expect_eq (
        pxi_core_busy_peers (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &NO_HINTS, busy, 2), 1);
    cr_expect_eq (busy[0], WORKER);
    pxi_holdup_print (&found, why, sizeof why);
    cr_expect_str_eq (
        why, "idle slots: 4, because hosts are busy with other work, or paused by their owners");
    rig_free (&rig);
}

Test (core_idle, a_peer_that_cannot_run_the_job_is_not_busy)
{
    struct rig rig = rig_with_worker ();
    place (&rig, 8, PXI_CANNOT);
    expect_idle (&rig, NO_HINTS, PX_IDLE_UNUSABLE, WORKER_SLOTS);
    rig_free (&rig);
}

Test (core_idle, a_full_branch_is_the_cause_only_while_subtasks_are_left)
{
    struct rig rig = rig_with_worker ();
    place (&rig, 1, PXI_OFFER);
    nothing_left (&rig);
    expect_idle (&rig, NO_HINTS, PX_IDLE_NUMBER, WORKER_SLOTS - 1);
    expect_idle (&rig, (pxi_idle_hints){.is_exhausted = true}, PX_IDLE_NONE, 0);
    rig_free (&rig);
}

Test (core_idle, a_stall_counts_only_held_slots_and_expires)
{
    const pxi_idle_hints hints = {.is_exhausted = true};
    struct rig rig = rig_with_worker ();
    place (&rig, 8, PXI_OFFER);
    nothing_left (&rig);
    pxi_core_note_stall (rig.core, rig.now_ns, WORKER,
                         &(pxi_stall){PX_IDLE_LEARNED, UINT32_MAX, 100 * PXI_MS}, 0);
    expect_idle (&rig, hints, PX_IDLE_LEARNED, 1);
    rig.now_ns += PXI_SECOND;
    expect_idle (&rig, hints, PX_IDLE_NONE, 0);
    step (&rig, (pxi_event){.kind = PXI_EV_FETCHING, .job = {ME, 1}, .peer = WORKER, .flag = true});
    expect_idle (&rig, hints, PX_IDLE_FETCHING, 1);
    rig_free (&rig);
}

Test (core_idle, a_task_that_awaits_a_deferred_answer_has_not_started)
{
    const pxi_idle_hints hints = {.is_exhausted = true,
                                  .deferred = {.cause = PX_IDLE_OPTION, .n = 1}};
    struct rig rig = rig_with_worker ();
    place (&rig, 8, PXI_OFFER);
    nothing_left (&rig);
    expect_idle (&rig, hints, PX_IDLE_OPTION, 1);
    cr_expect_eq (pxi_core_idle (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &hints).n_unstarted, 1);
    rig_free (&rig);
}

Test (core_idle, each_code_and_each_cause_has_words)
{
    char text[PX_WHY_SIZE];
    for (uint32_t cause = 0; cause < PXI_IDLE_ALL_CAUSES; cause++)
        cr_expect_not_null (pxi_idle_explain (cause));
    for (pxi_holdup_code code = PXI_HOLDUP_NONE; code < PXI_HOLDUP_CODES; code++) {
        pxi_holdup_print (&(pxi_holdup){.code = code}, text, sizeof text);
        cr_expect (*text && !strstr (text, "(null)"), "code %d", code);
    }
    pxi_holdup_print (
        &(pxi_holdup){.code = PXI_HOLDUP_AWAY, .n = 1, .peer = "far", .age_ms = 840000}, text,
        sizeof text);
    cr_expect_str_eq (text,
                      "waiting for subtasks to finish: 1; the oldest was sent to far 14 min ago");
}
