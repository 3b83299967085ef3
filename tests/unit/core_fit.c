/* Jobs with a need: what peers say to it, and what a master does with their answers. */
#include <peerexec/job.h>
#include <stdio.h>

#include "core/members/view.h"
#include "core/need.h"
#include "core_rig.h"

static struct rig rig_of (const char *facts)
{
    pxi_core_config config = pxi_core_config_default ();
    config.facts = facts;
    return rig_configured (config);
}

static void submit (struct rig *rig, const char *need)
{
    const pxi_attempt root = {.key = {0, 1}, .job = {ME, 1}, .module = MODULE, .blob = 500};
    step (rig, (pxi_event){.kind = PXI_EV_SUBMIT, .attempt = root, .need = need});
    cr_assert (did (rig, PXI_DO_RUN)->root);
}

static void is_busy (struct rig *rig, uint64_t id, uint64_t probe)
{
    pxi_message busy = from (id, PXI_BUSY);
    busy.busy.probe = probe;
    busy.busy.retry_ns = PXI_SECOND;
    hear (rig, busy);
}

/* Return the number of the probe to this peer in the last step; 0 = none. */
static uint64_t probe_to (const struct rig *rig, uint64_t id)
{
    for (uint32_t i = 0; i < rig->last.n; i++) {
        const pxi_message *message = &rig->last.items[i].message;
        if (rig->last.items[i].kind == PXI_DO_SEND && message->kind == PXI_PROBE &&
            message->to == id)
            return message->probe.id;
    }
    return 0;
}

static void is_unfit (struct rig *rig, uint64_t id, uint64_t probe, uint64_t distance)
{
    pxi_message cannot = from (id, PXI_CANNOT);
    cannot.cannot.probe = probe;
    cannot.cannot.err = PX_ENOBODY;
    cannot.cannot.distance = distance;
    cannot.cannot.pause_ns = PXI_SECOND;
    hear (rig, cannot);
}

static uint32_t cause_of (const struct rig *rig, uint64_t peer)
{
    pxi_bystander_look looks[8];
    uint32_t n_there;
    uint32_t n =
        pxi_core_bystanders (rig->core, rig->now_ns, (pxi_job_id){ME, 1}, looks, 8, &n_there);
    for (uint32_t i = 0; i < n; i++) {
        if (looks[i].peer == peer)
            return looks[i].cause;
    }
    return 0;
}

Test (fit, a_peer_runs_only_what_it_fits)
{
    struct rig rig = rig_of ("gpu=a100\n");
    meet (&rig, 11);
    pxi_attempt inlined = attempt_of (7, 1);
    pxi_message probe = probe_from (11, 1, &inlined, 1);
    probe.probe.need = "gpu=h100";
    hear (&rig, probe);
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_ENOBODY);
    cr_assert_neq (sent (&rig, PXI_CANNOT)->cannot.distance, 0);
    cr_assert_str_eq (sent (&rig, PXI_CANNOT)->cannot.need, "gpu=h100",
                      "for its driver, which says why");
    cr_assert_null (did (&rig, PXI_DO_RUN));
    probe.probe.need = "gpu=a100";
    hear (&rig, probe);
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    cr_assert_not (did (&rig, PXI_DO_RUN)->elsewhere);
    rig_free (&rig);
}

Test (fit, a_peer_that_offers_no_device_still_fits)
{
    for (uint64_t distance = 0; distance < 2; distance++) {
        struct rig rig = rig_of ("memory=1000\n");
        pxi_peer_record record = record_of (11);
        pxi_message hello = from (11, PXI_HELLO);
        record.flags |= PXI_PEER_DEVICES;
        hello.gossip.records = &record;
        hello.gossip.n_records = 1;
        hear (&rig, hello);
        submit (&rig, "memory>=2000");
        is_busy (&rig, 11, probe_to (&rig, 11));
        step (&rig,
              (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .task = 3, .n_items = 1000});
        cr_assert (sent (&rig, PXI_PROBE) && sent (&rig, PXI_PROBE)->probe.for_device);
        is_unfit (&rig, 11, probe_to (&rig, 11), distance);
        cr_assert_eq (cause_of (&rig, 11) == PX_BYSTANDER_UNFIT, distance);
        rig_free (&rig);
    }
}

/* The peer was started again, without its GPU. */
Test (fit, a_dispatch_to_a_peer_that_does_not_fit_comes_back)
{
    struct rig rig = rig_of (NULL);
    meet (&rig, 11);
    const pxi_attempt attempt = attempt_of (7, 1);
    pxi_message dispatch = from (11, PXI_DISPATCH);
    dispatch.dispatch.lease = 3;
    dispatch.dispatch.attempts = &attempt;
    dispatch.dispatch.n_attempts = 1;
    dispatch.dispatch.need = "gpu=a100";
    hear (&rig, dispatch);
    cr_assert_null (did (&rig, PXI_DO_RUN));
    cr_assert_eq (sent (&rig, PXI_RESULT)->result.results[0].result, PXI_RESULT_RETURNED);
    rig_free (&rig);
}

Test (fit, a_master_that_screens_peers_asks_none_whose_name_is_excluded)
{
    for (int screens = 0; screens < 2; screens++) {
        struct rig rig = rig_of ("memory=1000\n");
        char need[PXI_NEED_SIZE];
        snprintf (need, sizeof need, "memory>=2000 name!=%s", record_of (11).name);
        if (screens)
            pxi_core_screen_peers (rig.core);
        meet (&rig, 11);
        meet (&rig, 12);
        submit (&rig, need);
        cr_assert_neq (probe_to (&rig, 12), 0, "only the peer knows its memory");
        cr_assert_eq (probe_to (&rig, 11) == 0, screens);
        cr_assert_eq (cause_of (&rig, 11) == PX_BYSTANDER_UNFIT, screens);
        rig_free (&rig);
    }
}

Test (fit, a_job_whose_own_host_does_not_fit_looks_for_others_at_once)
{
    struct rig rig = rig_of ("memory=1000\n");
    const pxi_job_id job = {ME, 1};
    uint64_t nearest;
    uint32_t n_able;
    meet (&rig, 11);
    meet (&rig, 12);
    submit (&rig, "memory>=2000");
    cr_assert (did (&rig, PXI_DO_RUN)->elsewhere, "only the root runs here");
    uint64_t first = probe_to (&rig, 11), second = probe_to (&rig, 12);
    cr_assert (first && second);
    is_unfit (&rig, 11, first, 500);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able), "the other one may fit");
    cr_assert_not (pxi_core_fits (rig.core, job, &nearest));
    cr_assert_eq (nearest, 11);
    is_unfit (&rig, 12, second, 20);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able), "there may be others");
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns + PXI_SECOND, job, &n_able));
    cr_assert_eq (n_able, 0);
    cr_assert_not (pxi_core_fits (rig.core, job, &nearest));
    cr_assert_eq (nearest, 12, "it lacks less");
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_UNFIT);
    rig_free (&rig);
}

/* The only peer that fits stands still for a while. */
Test (fit, a_job_waits_for_a_silent_peer_until_it_is_forgotten)
{
    struct rig rig = rig_of (NULL);
    const pxi_job_id job = {ME, 1};
    uint32_t n_able;
    meet (&rig, 11);
    submit (&rig, "gpu=a100");
    is_busy (&rig, 11, probe_to (&rig, 11));
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able));
    cr_assert_eq (n_able, 1);
    advance (&rig, 6 * PXI_SECOND);
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_SILENT);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able));
    advance (&rig, 120 * PXI_SECOND);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able),
               "the root may need nobody any more");
    active (&rig, ME, 1, 1, 0, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = job, .count = 1});
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able));
    rig_free (&rig);
}

/* The first question to a peer that is far away has no answer in time. */
Test (fit, a_job_waits_for_a_peer_whose_first_answer_is_late)
{
    struct rig rig = rig_of (NULL);
    const pxi_job_id job = {ME, 1};
    uint32_t n_able;
    meet (&rig, 11);
    submit (&rig, "gpu=a100");
    pxi_view_unresponsive (rig.core, pxi_view_find (rig.core, 11));
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_SILENT);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns + PXI_SECOND, job, &n_able));
    advance (&rig, 6 * PXI_SECOND);
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, job, &n_able));
    rig_free (&rig);
}

Test (fit, an_offer_that_nobody_asked_for_is_used_only_if_its_peer_fits)
{
    struct rig rig = rig_of ("gpu=a100\n");
    meet (&rig, 11);
    submit (&rig, "gpu=a100");
    active (&rig, ME, 1, 1, 0, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 5});
    hand_over (&rig, did (&rig, PXI_DO_TAKE)->token, 7, 9, 8);
    uint64_t probe = sent (&rig, PXI_PROBE)->probe.id;
    cr_assert_str_eq (sent (&rig, PXI_PROBE)->probe.need, "gpu=a100");
    pxi_message offer = from (11, PXI_OFFER);
    offer.offer.lease = 3;
    offer.offer.n_slots = 1;
    offer.offer.lease_ns = PXI_SECOND;
    hear (&rig, offer);
    cr_assert_eq (sent (&rig, PXI_DECLINE)->decline.lease, 3, "it has not answered yet");
    offer.offer.lease = 4;
    offer.offer.probe = probe;
    hear (&rig, offer);
    cr_assert_not_null (did (&rig, PXI_DO_TAKE));
    rig_free (&rig);
}

static void take_one (struct rig *rig, uint64_t subtask)
{
    const uint64_t token = rig->token;
    rig->token = 0; /* it may ask for the next one at once */
    hand_over (rig, token, subtask, 4, 8);
}

/* The peer was asked when the job began. */
static void takes_subtask (struct rig *rig, uint64_t id)
{
    pxi_message offer = from (id, PXI_OFFER);
    offer.offer.probe = probe_to (rig, id);
    offer.offer.lease = 3;
    offer.offer.n_slots = 1;
    offer.offer.lease_ns = PXI_SECOND;
    active (rig, ME, 1, 1, 0, 1);
    step (rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 2});
    hear (rig, offer);
    take_one (rig, 70);
}

static void helps (struct rig *rig, uint64_t id)
{
    takes_subtask (rig, id);
    hear (rig,
          result_from (id, &(pxi_returned){.key = {70, 1}, .blob = 71, .run_ns = 20 * PXI_MS}));
    cr_assert_eq (did (rig, PXI_DO_COMPLETE)->subtask, 70);
}

Test (fit, no_worker_is_asked_out_of_turn_if_no_other_host_could_take_its_work)
{
    uint32_t n_handshakes[2] = {0};
    for (int has_other = 0; has_other < 2; has_other++) {
        struct rig rig = rig_of (NULL);
        meet (&rig, 11);
        submit (&rig, "gpu=a100");
        takes_subtask (&rig, 11);
        nothing_left (&rig);
        if (has_other)
            meet (&rig, 12);
        for (const uint64_t end_ns = rig.now_ns + PXI_SECOND; rig.now_ns < end_ns;) {
            rig.now_ns = pxi_core_wake_ns (rig.core);
            step (&rig, (pxi_event){.kind = PXI_EV_TICK});
            n_handshakes[has_other] += sent (&rig, PXI_HANDSHAKE) != NULL;
        }
        rig_free (&rig);
    }
    cr_expect_lt (n_handshakes[0], n_handshakes[1]);
}

/* Let time pass, while further subtasks wait and the peer refuses each. */
static void refuses_for (struct rig *rig, uint64_t id, px_err err, uint64_t duration_ns)
{
    const uint64_t until_ns = rig->now_ns + duration_ns;
    uint64_t subtask = 80;
    for (uint32_t n = 0; rig->now_ns < until_ns;) {
        const uint64_t probe = probe_to (rig, id);
        if (probe) {
            pxi_message cannot = from (id, PXI_CANNOT);
            cannot.cannot.probe = probe;
            cannot.cannot.err = err;
            cannot.cannot.distance = 5;
            cannot.cannot.pause_ns = PXI_SECOND;
            hear (rig, cannot);
        } else if (rig->token) {
            take_one (rig, subtask++);
        } else if (n++ % 2) {
            meet (rig, id); /* it answers all the time */
        } else {
            rig->now_ns += 100 * PXI_MS;
            step (rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 2});
        }
    }
}

/* The peer is busy until it has tried the program, and its owner allows no such program. */
Test (fit, a_job_does_not_wait_for_a_peer_that_never_could_run_its_program)
{
    struct rig rig = rig_of (NULL);
    uint32_t n_able;
    meet (&rig, 11);
    submit (&rig, "gpu=a100");
    is_busy (&rig, 11, probe_to (&rig, 11));
    active (&rig, ME, 1, 1, 0, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 1});
    refuses_for (&rig, 11, PX_ESYSTEM, 2 * PXI_SECOND);
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &n_able));
    rig_free (&rig);
}

/* The host's owner changes an attribute, a limit, or the programs that it runs. */
Test (fit, a_job_ends_when_the_only_host_that_helped_has_refused_for_long)
{
    static const px_err refusals[] = {PX_ENOBODY, PX_ETOOBIG, PX_ESYSTEM};
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        struct rig rig = rig_of (NULL);
        uint32_t n_able;
        meet (&rig, 11);
        submit (&rig, "gpu=a100");
        helps (&rig, 11);
        refuses_for (&rig, 11, refusals[i], 20 * PXI_SECOND);
        cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &n_able),
                   "its owner may correct that");
        refuses_for (&rig, 11, refusals[i], 20 * PXI_SECOND);
        cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, (pxi_job_id){ME, 1}, &n_able),
                       "%s", px_err_name (refusals[i]));
        rig_free (&rig);
    }
}
