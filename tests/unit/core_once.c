/* Subtasks that start at most once: what ends them, and what lets them go on. */
#include <peerexec/job.h>

#include "core_rig.h"

enum { SUBTASK = 70 };

static struct rig rig_with (uint64_t peer)
{
    struct rig rig = rig_configured (pxi_core_config_default ());
    meet (&rig, peer);
    submit_with_surplus (&rig, 1);
    pxi_taken taken = {.subtask = SUBTASK,
                       .branch = 900,
                       .number = 4,
                       .attempt = {.key = {SUBTASK, 0},
                                   .job = {ME, 1},
                                   .module = MODULE,
                                   .size_bytes = 100,
                                   .blob = SUBTASK,
                                   .once = true}};
    step (&rig, (pxi_event){.kind = PXI_EV_TAKEN,
                            .job = {ME, 1},
                            .token = rig.token,
                            .taken = &taken,
                            .n_taken = 1});
    return rig;
}

/* The peer has taken the subtask that was sent to it. */
static void is_accepted (struct rig *rig, uint64_t peer)
{
    pxi_message offer = from (peer, PXI_OFFER);
    offer.offer.probe = sent (rig, PXI_PROBE)->probe.id;
    offer.offer.has_started = true;
    hear (rig, offer);
}

/* Wait until the subtask has an outcome or is given back. */
static void wait (struct rig *rig, uint64_t most_ns)
{
    uint64_t until_ns = rig->now_ns + most_ns;
    while (!did (rig, PXI_DO_COMPLETE) && !did (rig, PXI_DO_GIVE_BACK) && rig->now_ns < until_ns) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
    }
}

static void expect_lost (const struct rig *rig, uint64_t peer)
{
    const pxi_action *outcome = did (rig, PXI_DO_COMPLETE);
    cr_assert_not_null (outcome);
    cr_expect_null (did (rig, PXI_DO_GIVE_BACK));
    cr_expect_eq (outcome->subtask, SUBTASK);
    cr_expect_eq (outcome->result, PXI_RESULT_LOST);
    cr_expect_eq (outcome->err, PX_ELOST);
    cr_expect_eq (outcome->peer, peer);
}

Test (once, a_lost_peer_ends_what_it_had)
{
    struct rig rig = rig_with (11);
    cr_assert (sent (&rig, PXI_PROBE)->probe.attempts[0].once);
    is_accepted (&rig, 11);
    wait (&rig, 10 * PXI_SECOND);
    expect_lost (&rig, 11);
    rig_free (&rig);
}

Test (once, a_crash_is_the_end_and_its_reason_is_kept)
{
    struct rig rig = rig_with (11);
    is_accepted (&rig, 11);
    const pxi_returned crashed = {.key = {SUBTASK, 1}, .result = PXI_RESULT_CRASHED, .blob = 71};
    hear (&rig, result_from (11, &crashed));
    expect_lost (&rig, 11);
    cr_expect_eq (did (&rig, PXI_DO_COMPLETE)->blob, 71);
    rig_free (&rig);
}

Test (once, what_was_handed_back_goes_on)
{
    struct rig rig = rig_with (11);
    is_accepted (&rig, 11);
    const pxi_returned returned = {.key = {SUBTASK, 1}, .result = PXI_RESULT_RETURNED};
    hear (&rig, result_from (11, &returned));
    cr_expect_null (did (&rig, PXI_DO_COMPLETE));
    cr_assert_eq (did (&rig, PXI_DO_GIVE_BACK)->subtask, SUBTASK);
    rig_free (&rig);
}

Test (once, a_late_answer_may_still_say_that_nothing_has_started)
{
    struct rig rig = rig_with (11);
    pxi_message busy = from (11, PXI_BUSY);
    busy.busy.probe = sent (&rig, PXI_PROBE)->probe.id;
    wait (&rig, 2 * PXI_SECOND);
    cr_assert_null (did (&rig, PXI_DO_COMPLETE), "the peer is not lost yet");
    hear (&rig, busy);
    cr_assert_eq (did (&rig, PXI_DO_GIVE_BACK)->subtask, SUBTASK);
    rig_free (&rig);
}

/* A worker that leaves at once hands back what it runs. A master that may not start it again has to know. */
Test (once, a_worker_that_leaves_says_that_it_had_started)
{
    struct rig rig = rig_configured (pxi_core_config_default ());
    pxi_attempt attempt = attempt_of (7, 1);
    attempt.once = true;
    meet (&rig, 11);
    hear (&rig, probe_from (11, 1, &attempt, 1));
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    step (&rig, (pxi_event){.kind = PXI_EV_DRAIN, .flag = true});
    cr_assert_eq (sent (&rig, PXI_RESULT)->result.results[0].result, PXI_RESULT_LOST);
    rig_free (&rig);
}
