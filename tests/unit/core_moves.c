/* A worker while large messages are on their way. */
#include "core/members/view.h"
#include "core_rig.h"

enum { A = 10, B = 11 };

static uint32_t n_leases (const struct rig *rig)
{
    pxi_core_sizes sizes;
    pxi_core_sizes_read (rig->core, &sizes);
    return sizes.leases;
}

/* The master gives us a subtask, which ends at once with a result of this size. */
static void serve (struct rig *rig, uint64_t master, pxi_key key, uint32_t size_bytes)
{
    pxi_attempt attempt = attempt_of (key.subtask, master);
    attempt.key = key;
    hear (rig, probe_from (master, master, &attempt, master));
    const pxi_action *run = did (rig, PXI_DO_RUN);
    cr_assert_not_null (run);
    active (rig, THEM, master, 1, 0, 1);
    step (rig, (pxi_event){.kind = PXI_EV_FINISHED,
                           .run = run->run,
                           .result = PXI_RESULT_OK,
                           .size_bytes = size_bytes,
                           .blob = 100 + master});
    active (rig, THEM, master, 0, 0, 1);
    if (pxi_core_gathers (rig->core))
        flush (rig);
}

/* The master lists the subtask. Return our answer. */
static const pxi_message *ask (struct rig *rig, uint64_t master, pxi_key key, uint64_t sending_ns)
{
    pxi_message handshake = from (master, PXI_HANDSHAKE);
    handshake.handshake.keys = &key;
    handshake.handshake.n_keys = 1;
    step (rig,
          (pxi_event){.kind = PXI_EV_MESSAGE, .message = &handshake, .sending_ns = sending_ns});
    const pxi_message *ack = sent (rig, PXI_HANDSHAKE_ACK);
    cr_assert_not_null (ack);
    return ack;
}

/* Peer and incarnation of each master are the numbers of its subtask and attempt. */
Test (core, results_whose_numbers_are_those_of_their_masters_are_told_apart)
{
    struct rig rig = rig_new (2);
    const pxi_key keys[] = {{A, 9}, {B, 9}};
    rig.now_ns = PXI_SECOND;
    meet (&rig, A);
    meet (&rig, B);
    serve (&rig, A, keys[0], 8);
    serve (&rig, B, keys[1], 8);
    advance (&rig, PXI_SECOND / 2);
    cr_expect_eq (ask (&rig, A, keys[0], 0)->ack.n_reports, 1);
    cr_expect_not_null (sent (&rig, PXI_RESULT), "it was lost: it is sent again");
    cr_expect_eq (ask (&rig, B, keys[1], 0)->ack.n_reports, 1);
    cr_expect_not_null (sent (&rig, PXI_RESULT));
    rig_free (&rig);
}

static void expect_reports_of_a_large_result (uint64_t rtt_ns)
{
    struct rig rig = rig_new (1);
    const pxi_key key = {3, 1};
    rig.now_ns = PXI_SECOND;
    meet (&rig, A);
    pxi_view_rtt (rig.core, pxi_view_find (rig.core, A), rtt_ns);
    serve (&rig, A, key, 40 << 20);
    for (uint32_t i = 0; i < 20; i++) {
        advance (&rig, PXI_SECOND / 2);
        const pxi_message *ack = ask (&rig, A, key, PXI_SECOND);
        cr_assert_eq (ack->ack.n_reports, 1);
        cr_expect_eq (ack->ack.reports[0].run_ns, 0);
        cr_expect_null (sent (&rig, PXI_RESULT));
    }
    advance (&rig, PXI_SECOND / 2);
    cr_expect_eq (ask (&rig, A, key, 0)->ack.n_reports, 0, "nothing is on its way: it is lost");
    rig_free (&rig);
}

Test (core, a_large_result_is_reported_as_ended_while_it_is_on_its_way)
{
    expect_reports_of_a_large_result (PXI_MS);
}

Test (core, a_large_result_is_reported_also_if_a_round_trip_is_longer_than_results_are_kept)
{
    expect_reports_of_a_large_result (PXI_SECOND);
}

Test (core, a_slot_is_held_while_bytes_arrive_from_its_master)
{
    struct rig rig = rig_new (1);
    rig.now_ns = PXI_SECOND;
    meet (&rig, A);
    hear (&rig, probe_from (A, 1, NULL, 1));
    cr_assert_eq (n_leases (&rig), 1);
    for (uint32_t i = 0; i < 50; i++) {
        advance (&rig, 40 * PXI_MS);
        step (&rig, (pxi_event){.kind = PXI_EV_ARRIVING, .peer = A, .token = 9});
        cr_assert_eq (n_leases (&rig), 1);
    }
    advance (&rig, 3 * PXI_SECOND);
    cr_expect_eq (n_leases (&rig), 0);
    rig_free (&rig);
}

/* A driver reads mail before it looks at its timers. While a large input is read, a lease that is to be renewed may be
 * due. */
Test (core, a_slot_is_held_until_the_timer_of_its_lease_has_run)
{
    struct rig rig = rig_new (1);
    rig.now_ns = PXI_SECOND;
    meet (&rig, A);
    hear (&rig, probe_from (A, 1, NULL, 1));
    pxi_attempt attempt = attempt_of (1, 1);
    attempt.size_bytes = 32 << 20;
    pxi_message dispatch = from (A, PXI_DISPATCH);
    dispatch.dispatch.lease = sent (&rig, PXI_OFFER)->offer.lease;
    dispatch.dispatch.attempts = &attempt;
    dispatch.dispatch.n_attempts = 1;
    cr_assert_neq (dispatch.dispatch.lease, 0);
    rig.now_ns += PXI_SECOND;
    hear (&rig, dispatch);
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    cr_assert_eq (n_leases (&rig), 0);
    rig_free (&rig);
}

Test (core, better_values_of_two_jobs_are_both_sent)
{
    struct rig rig = rig_new (1);
    const pxi_attempt attempt = attempt_of (1, 1);
    meet (&rig, A);
    hear (&rig, probe_from (A, 1, &attempt, 1));
    step (&rig, (pxi_event){.kind = PXI_EV_BETTER, .job = {A, 1}});
    step (&rig, (pxi_event){.kind = PXI_EV_BETTER, .job = {A, 2}});
    for (uint64_t job = 1; job <= 2; job++) {
        const pxi_message *message = sent (&rig, PXI_HANDSHAKE_ACK);
        cr_assert (message && message->best_job.number == job);
        rig.now_ns += 50 * PXI_MS;
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
    }
    rig_free (&rig);
}
