/* Subtasks that share results: those of one peer, and what its home says to others. */
#include "core/requests/requests.h"
#include "core_rig.h"

static struct rig rig_keeping (uint64_t known_bytes_max)
{
    pxi_core_config config = pxi_core_config_default ();
    config.known_bytes_max = known_bytes_max;
    return rig_configured (config);
}

static pxi_request_name name_of (uint64_t request)
{
    return (pxi_request_name){{request, 1}};
}

static void ask (struct rig *rig, uint64_t subtask, uint64_t request)
{
    const pxi_asked asked = {.subtask = subtask, .name = name_of (request)};
    step (rig, (pxi_event){
                   .kind = PXI_EV_REQUESTS, .job = {ME, 1}, .requests = &asked, .n_requests = 1});
}

static void settle (struct rig *rig, uint64_t subtask, pxi_result result, uint64_t blob,
                    uint64_t run_ns)
{
    step (rig, (pxi_event){.kind = PXI_EV_SETTLED,
                           .subtask = subtask,
                           .result = result,
                           .blob = blob,
                           .size_bytes = 400,
                           .run_ns = run_ns});
}

/* Return the answer that a subtask got in the last step; NULL = none. */
static const pxi_action *answer_to (const struct rig *rig, uint64_t subtask)
{
    for (uint32_t i = 0; i < rig->last.n; i++) {
        const pxi_action *action = &rig->last.items[i];
        if (action->kind == PXI_DO_ANSWER && action->subtask == subtask)
            return action;
    }
    return NULL;
}

static bool is_to_compute (const struct rig *rig, uint64_t subtask)
{
    return answer_to (rig, subtask) && !answer_to (rig, subtask)->blob;
}

static uint64_t result_of (const struct rig *rig, uint64_t subtask)
{
    return answer_to (rig, subtask) ? answer_to (rig, subtask)->blob : 0;
}

Test (asked, by_two_subtasks_a_request_is_computed_by_one)
{
    struct rig rig = rig_keeping (2000);
    ask (&rig, 1, 7);
    cr_expect (is_to_compute (&rig, 1));
    ask (&rig, 2, 7);
    cr_expect_null (answer_to (&rig, 2), "it waits");
    settle (&rig, 1, PXI_RESULT_OK, 50, PXI_MS);
    cr_expect_eq (result_of (&rig, 2), 50);
    ask (&rig, 3, 7);
    cr_expect_eq (result_of (&rig, 3), 50, "it is known from now on");
    rig_free (&rig);
}

Test (asked, again_after_a_cancel_a_request_is_computed_by_the_next)
{
    struct rig rig = rig_keeping (2000);
    ask (&rig, 1, 7);
    ask (&rig, 2, 7);
    settle (&rig, 1, PXI_RESULT_LOST, 0, 0);
    cr_expect (is_to_compute (&rig, 2));
    rig_free (&rig);
}

Test (asked, again_after_a_failure_a_request_is_computed_by_all)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t subtask = 1; subtask <= 3; subtask++)
        ask (&rig, subtask, 7);
    settle (&rig, 1, PXI_RESULT_FAILED, 0, PXI_MS);
    cr_expect (is_to_compute (&rig, 2) && is_to_compute (&rig, 3));
    ask (&rig, 4, 7);
    cr_expect (is_to_compute (&rig, 4));
    rig_free (&rig);
}

Test (asked, results_that_save_least_time_go_first)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t i = 1; i <= 3; i++) {
        ask (&rig, i, i);
        settle (&rig, i, PXI_RESULT_OK, 50 + i, i == 2 ? PXI_MS : PXI_SECOND);
    }
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, 52);
    ask (&rig, 11, 1);
    cr_expect_eq (result_of (&rig, 11), 51);
    ask (&rig, 12, 2);
    cr_expect (is_to_compute (&rig, 12), "its result is gone");
    rig_free (&rig);
}

/* Two results fit. The first one has saved most, and nobody uses it. */
Test (asked, results_that_nobody_uses_make_room_for_new_ones)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t i = 1; i <= 6; i++) {
        ask (&rig, i, i);
        settle (&rig, i, PXI_RESULT_OK, 50 + i, i == 1 ? PXI_SECOND : PXI_SECOND / 2);
    }
    ask (&rig, 11, 5);
    cr_expect_eq (result_of (&rig, 11), 55);
    ask (&rig, 12, 1);
    cr_expect (is_to_compute (&rig, 12), "its result is gone");
    rig_free (&rig);
}

Test (asked, results_that_are_used_stay)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t i = 1; i <= 6; i++) {
        ask (&rig, i, i);
        settle (&rig, i, PXI_RESULT_OK, 50 + i, PXI_SECOND);
        ask (&rig, 10 + i, 1);
        cr_expect_eq (result_of (&rig, 10 + i), 51, "after %u results", (unsigned)i);
    }
    rig_free (&rig);
}

static void recall (struct rig *rig, const pxi_request_name *name, uint64_t blob, bool replaces)
{
    const pxi_asked asked = {.name = *name};
    step (rig, (pxi_event){.kind = PXI_EV_RECALLED,
                           .requests = &asked,
                           .n_requests = 1,
                           .blob = blob,
                           .size_bytes = 400,
                           .run_ns = PXI_SECOND,
                           .flag = replaces});
}

Test (asked, results_of_earlier_runs_are_known)
{
    struct rig rig = rig_keeping (2000);
    const pxi_request_name name = name_of (7);
    recall (&rig, &name, 50, false);
    ask (&rig, 1, 7);
    cr_expect_eq (result_of (&rig, 1), 50);
    recall (&rig, &name, 51, false);
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, 51, "it is known already");
    recall (&rig, &name, 52, true);
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, 50, "it is replaced");
    ask (&rig, 2, 7);
    cr_expect_eq (result_of (&rig, 2), 52);
    rig_free (&rig);
}

Test (asked, what_had_to_go_is_remembered)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t i = 1; i <= 3; i++)
        recall (&rig, &(pxi_request_name){{i, 1}}, 50 + i, false);
    const pxi_request_name first = name_of (1), last = name_of (3);
    cr_expect (pxi_core_dropped (rig.core, &first) && !pxi_core_knows (rig.core, &first));
    cr_expect (!pxi_core_dropped (rig.core, &last) && pxi_core_knows (rig.core, &last));
    rig_free (&rig);
}

/* ---- other peers ---------------------------------------------------------------------------- */

/* Return a request whose home is this peer. */
static pxi_request_name ours (const struct rig *rig)
{
    uint64_t request = 1;
    while (pxi_request_home (rig->core, &(pxi_request_name){{request, 1}}) != ME)
        request++;
    return name_of (request);
}

/* A program that submits a job, or peer-run. */
Test (homes, are_no_guests_if_others_are_there)
{
    struct rig rig = rig_keeping (2000);
    pxi_peer_record guest = record_of (2);
    guest.flags |= PXI_PEER_GUEST;
    pxi_message hello = from (2, PXI_HELLO);
    hello.gossip.records = &guest;
    hello.gossip.n_records = 1;
    hear (&rig, hello);
    for (uint64_t request = 1; request <= 100; request++) {
        const pxi_request_name name = name_of (request);
        cr_expect_eq (pxi_request_home (rig.core, &name), ME);
    }
    rig_free (&rig);
}

/* All peers that take part are known. `blob`: of the result that comes along; 0 = none. */
static void say (struct rig *rig, uint64_t id, pxi_request_word word, uint64_t blob)
{
    const pxi_request_note note = {ours (rig), word, 0};
    pxi_message request = from (id, PXI_REQUEST);
    request.request.notes = &note;
    request.request.n_notes = 1;
    request.has_bytes = blob != 0;
    request.blob = blob;
    request.request.result_bytes = blob ? 400 : 0;
    hear (rig, request);
}

Test (asked, a_home_has_one_peer_compute_and_gives_the_result_to_others)
{
    struct rig rig = rig_keeping (2000);
    meet (&rig, 11);
    meet (&rig, 12);
    say (&rig, 11, PXI_REQUEST_WANTED, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_COMPUTE);
    say (&rig, 12, PXI_REQUEST_WANTED, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_WAIT);
    say (&rig, 11, PXI_REQUEST_KNOWN, 50);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->to, 12);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->blob, 50);
    say (&rig, 12, PXI_REQUEST_WANTED, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->blob, 50, "its answer was lost");
    rig_free (&rig);
}

Test (asked, a_home_hears_of_a_result_that_replaces_another)
{
    struct rig rig = rig_keeping (2000);
    meet (&rig, 11);
    uint64_t request = 1;
    while (pxi_request_home (rig.core, &(pxi_request_name){{request, 1}}) == ME)
        request++;
    const pxi_request_name name = name_of (request);
    recall (&rig, &name, 50, false);
    cr_expect_null (sent (&rig, PXI_REQUEST), "it hears when somebody asks");
    recall (&rig, &name, 51, true);
    const pxi_message *told = sent (&rig, PXI_REQUEST);
    cr_assert_not_null (told);
    cr_expect (told->to == 11 && told->request.notes[0].word == PXI_REQUEST_KNOWN &&
               told->blob == 51);
    rig_free (&rig);
}

static struct rig rig_of_three (void)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t id = 11; id <= 13; id++) {
        rig.now_ns += PXI_MS;
        meet (&rig, id);
    }
    return rig;
}

/* Return what a peer was told in the last step; 0 = nothing. */
static pxi_request_word word_for (const struct rig *rig, uint64_t id)
{
    for (uint32_t i = 0; i < rig->last.n; i++) {
        const pxi_message *message = &rig->last.items[i].message;
        if (rig->last.items[i].kind == PXI_DO_SEND && message->kind == PXI_REQUEST &&
            message->to == id)
            return message->request.notes[0].word;
    }
    return 0;
}

Test (asked, all_peers_hear_of_a_result_that_was_computed_again)
{
    struct rig rig = rig_of_three ();
    const pxi_request_note note = {name_of (7), PXI_REQUEST_REPLACED, 5};
    step (&rig, (pxi_event){.kind = PXI_EV_REPLACED, .replaced = &note, .n_requests = 1});
    cr_expect_eq (word_for (&rig, 11), PXI_REQUEST_REPLACED);
    cr_expect_eq (word_for (&rig, 12), PXI_REQUEST_REPLACED);
    cr_expect_eq (word_for (&rig, 13), PXI_REQUEST_SPREAD);
    say (&rig, 13, PXI_REQUEST_SPREAD, 0);
    cr_expect_eq (word_for (&rig, 12), PXI_REQUEST_REPLACED);
    cr_expect_eq (word_for (&rig, 11), PXI_REQUEST_REPLACED);
    cr_expect_not (word_for (&rig, 13));
    say (&rig, 13, PXI_REQUEST_REPLACED, 0);
    cr_expect_null (sent (&rig, PXI_REQUEST), "it is passed on once");
    rig_free (&rig);
}

/* The claim lapses, as no peer renews it. */
Test (asked, a_home_has_the_next_peer_compute_if_the_first_is_lost)
{
    struct rig rig = rig_keeping (2000);
    meet (&rig, 11);
    meet (&rig, 12);
    say (&rig, 11, PXI_REQUEST_WANTED, 0);
    say (&rig, 12, PXI_REQUEST_WANTED, 0);
    const pxi_message *answer = NULL;
    for (uint32_t i = 0; i < 200 && !answer; i++) {
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        answer = sent (&rig, PXI_ANSWER);
    }
    cr_assert_not_null (answer);
    cr_expect_eq (answer->to, 12);
    cr_expect_eq (answer->request.notes[0].word, PXI_REQUEST_COMPUTE);
    rig_free (&rig);
}

Test (asked, a_home_has_one_more_peer_compute_what_is_late)
{
    struct rig rig = rig_keeping (2000);
    for (uint64_t id = 11; id <= 13; id++)
        meet (&rig, id);
    say (&rig, 11, PXI_REQUEST_WANTED, 0);
    say (&rig, 12, PXI_REQUEST_LATE, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_COMPUTE);
    say (&rig, 13, PXI_REQUEST_LATE, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_WAIT,
                  "two compute it already");
    say (&rig, 11, PXI_REQUEST_DROPPED, 0);
    say (&rig, 13, PXI_REQUEST_WANTED, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_WAIT,
                  "the second one goes on");
    say (&rig, 12, PXI_REQUEST_KNOWN, 50);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->to, 13);
    say (&rig, 11, PXI_REQUEST_COMPUTED, 0);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->blob, 50, "who still computes it gets the result");
    rig_free (&rig);
}

Test (asked, a_newcomer_hears_which_peer_is_the_home)
{
    struct rig rig = rig_keeping (2000);
    meet (&rig, 11);
    meet (&rig, 12);
    pxi_request_note note = {name_of (1), PXI_REQUEST_WANTED, 0};
    while (pxi_request_home (rig.core, &note.name) != 12)
        note.name.digest[0]++;
    pxi_message request = from (11, PXI_REQUEST);
    request.request.notes = &note;
    request.request.n_notes = 1;
    hear (&rig, request);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_ELSEWHERE);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].peer, 12);
    cr_expect_eq (sent (&rig, PXI_GOSSIP)->gossip.records[1].id, 12, "it may not know that peer");
    note.peer = 12;
    hear (&rig, request);
    cr_expect_eq (sent (&rig, PXI_ANSWER)->request.notes[0].word, PXI_REQUEST_COMPUTE,
                  "it has not found that peer");
    rig_free (&rig);
}
