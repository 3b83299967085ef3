/* Jobs that run at other peers, or that other peers ask about: outcomes, cancelling, progress. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/failover/state.h"
#include "agent/monitor/status.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent_rig.h"
#include "wire/chain.h"
#include "wire/codec.h"

enum { SECRET = 77, ANSWER_WORDS = 17 };

/* ---- outcomes -------------------------------------------------------------------------------- */

/* An application attaches a job of THEM. The caller has a reference. */
static pxi_root *attach (uint64_t secret)
{
    pxi_root *root = pxi_root_new_attached (theirs, secret);
    root->agent = rig.agent;
    pxi_outcomes_await (rig.agent, pxi_root_acquire (root));
    return root;
}

static px_err code_of (pxi_root *root)
{
    px_outcome outcome = {0};
    return pxi_root_wait (root, 0, &outcome) == PX_OK ? outcome.code : PX_ETIMEOUT;
}

static void end (pxi_root *root)
{
    pxi_root_release (root);
    rig_close ();
}

Test (agent_outcomes, come_to_all_who_wait_for_the_job)
{
    rig_open (false);
    pxi_root *first = attach (0), *second = attach (0);
    cr_assert_eq (hears (PXI_EV_OUTCOME)->event.job.origin, THEM);
    pxi_bytes *value = bytes_of (5);
    uint64_t blob = pxi_blobs_put (
        &rig.agent->blobs, (pxi_blob){.first = pxi_outcome_encode (&(pxi_ended){.value = value})});
    does ((pxi_action){.kind = PXI_DO_OUTCOME, .job = theirs, .blob = blob});
    cr_expect_eq (code_of (first), PX_OK);
    cr_expect_eq (code_of (second), PX_OK);
    cr_expect_eq (pxi_bytes_size (first->value), 5);
    cr_expect_eq (rig.agent->lasting->n_observers, 0);
    pxi_bytes_release (value);
    forget (blob);
    pxi_root_release (second);
    end (first);
}

Test (agent_outcomes, that_nobody_knows_or_can_read_are_failures)
{
    static const struct {
        size_t size;
        px_err code;
    } cases[] = {{0, PX_ELOST}, {3, PX_EMALFORMED}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig_open (false);
        pxi_root *root = attach (0);
        pxi_bytes *frame = cases[i].size ? bytes_of (cases[i].size) : NULL;
        uint64_t blob = frame ? pxi_blobs_put (&rig.agent->blobs, (pxi_blob){.first = frame}) : 0;
        does ((pxi_action){.kind = PXI_DO_OUTCOME, .job = theirs, .blob = blob});
        cr_expect_eq (code_of (root), cases[i].code);
        forget (blob);
        end (root);
    }
}

Test (agent_outcomes, are_no_longer_awaited_when_the_application_or_the_peer_goes)
{
    rig_open (false);
    pxi_root *left = attach (0), *stays = attach (0);
    pxi_outcomes_forget (rig.agent, left);
    cr_expect_eq (code_of (left), PX_ETIMEOUT);
    cr_expect_not (pxi_outcomes_are_awaited (rig.agent, left));
    cr_expect (pxi_outcomes_are_awaited (rig.agent, stays));
    pxi_outcomes_end (rig.agent);
    cr_expect_eq (code_of (stays), PX_ECANCELLED);
    pxi_root_release (left);
    end (stays);
}

/* The largest result is LIMIT bytes. */
Test (agent_outcomes, for_heirs_have_all_that_a_result_can_have)
{
    static const struct {
        size_t value_size, chain_size;
    } cases[] = {{LIMIT, 0}, {LIMIT, PXI_CHAIN_SIZE_MAX}, {0, 1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig_open (false);
        rig.root = (pxi_root_look){.runs = true, .tells_outcome = true};
        const pxi_agent_run run = {.root = true, .attempt.job = theirs};
        pxi_event finished = {.kind = PXI_EV_FINISHED};
        finished.blob =
            pxi_blobs_put (&rig.agent->blobs, (pxi_blob){.first = bytes_of (cases[i].value_size),
                                                         .second = bytes_of (cases[i].chain_size)});
        uint64_t outcome = pxi_outcomes_put (rig.agent, &run, &finished);
        uint32_t code;
        cr_assert (pxi_outcome_peek (pxi_blobs_get (&rig.agent->blobs, outcome).first, &code));
        cr_expect_eq (code, PX_OK);
        cr_expect_eq (finished.outcome_bytes,
                      PXI_OUTCOME_HEAD_SIZE + cases[i].value_size + cases[i].chain_size);
        forget (outcome);
        forget (finished.blob);
        rig_close ();
    }
}

/* ---- cancelling ------------------------------------------------------------------------------ */

/* Return the words of the last message if it is of this kind. */
static bool sent (uint32_t kind, uint64_t *words, uint32_t n)
{
    pxi_status_message status = {0};
    const sent_frames *last = rig.n_sent ? &rig.sent[rig.n_sent - 1] : NULL;
    return last &&
           pxi_codec_peek_status (pxi_bytes_data (last->frames[0]),
                                  pxi_bytes_size (last->frames[0]), &status) == PX_OK &&
           status.kind == kind && pxi_words_decode (last->frames[1], words, n);
}

Test (agent_cancel, needs_the_secret_or_a_process_of_the_same_user_and_host)
{
    static const struct {
        uint64_t secret;
        bool is_near, runs, cancels;
    } cases[] = {{SECRET, false, true, true},     {SECRET + 1, false, true, false},
                 {SECRET + 1, true, true, false}, {0, false, true, false},
                 {0, true, true, true},           {SECRET, true, false, false}};
    const pxi_submitter submitter = {"them", 1};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig_open (false);
        cr_assert_eq (pxi_spec_lock (&rig.spec, SECRET, &submitter, NULL), PX_OK);
        uint64_t input = begin (1, 0, false);
        rig.root = (pxi_root_look){.runs = cases[i].runs, .tells_outcome = true};
        rig.is_near = cases[i].is_near;
        const uint64_t words[] = {theirs.origin, theirs.number, cases[i].secret};
        pxi_bytes *body = pxi_words_encode (words, 3);
        cr_expect (pxi_cancel_receives (rig.agent, LINK, body));
        cr_expect_eq (hears (PXI_EV_JOB_CANCEL) != NULL, cases[i].cancels, "case %zu", i);
        cr_expect_eq (rig.n_sent, 0);
        pxi_bytes_release (body);
        forget (input);
        rig_close ();
    }
}

Test (agent_cancel, of_a_job_without_copies_is_confirmed)
{
    uint64_t words[] = {theirs.origin, theirs.number, 0};
    rig_open (false);
    uint64_t input = begin (1, 0, false);
    rig.root = (pxi_root_look){.runs = true};
    rig.is_near = true;
    pxi_bytes *body = pxi_words_encode (words, 3);
    cr_expect (pxi_cancel_receives (rig.agent, LINK, body));
    cr_expect (sent (PXI_JOB_CANCELLED, words, 2));
    pxi_bytes_release (body);
    forget (input);
    rig_close ();

    rig_open (false);
    pxi_root *cancels = attach (0), *waits = attach (0);
    pxi_cancel_elsewhere (rig.agent, cancels);
    cr_expect_eq (code_of (cancels), PX_ETIMEOUT);
    body = pxi_words_encode (words, 2);
    cr_expect (pxi_cancel_hears (rig.agent, body));
    cr_expect_eq (code_of (cancels), PX_ECANCELLED);
    cr_expect_eq (code_of (waits), PX_ETIMEOUT); /* what others say of a job is not its outcome */
    pxi_outcomes_end (rig.agent);
    pxi_bytes_release (body);
    pxi_root_release (waits);
    end (cancels);
}

/* ---- progress -------------------------------------------------------------------------------- */

static void answers (uint64_t has_copies)
{
    const uint64_t words[ANSWER_WORDS] = {theirs.origin, theirs.number, 9, 4, 3, 2, 1, has_copies};
    pxi_bytes *body = pxi_words_encode (words, ANSWER_WORDS);
    cr_expect (pxi_follow_hears (rig.agent, THEM, body));
    pxi_bytes_release (body);
}

Test (agent_follow, asks_all_peers_until_one_answers_and_when_it_falls_silent)
{
    uint64_t words[2];
    rig_open (false);
    rig.peers[rig.n_peers++].record.id = THEM;
    rig.peers[rig.n_peers++].record.id = THEM + 1;
    pxi_root *root = attach (0);
    pxi_outcomes_alarm (rig.agent, NULL);
    cr_expect_eq (rig.n_sent, 2);
    cr_expect (sent (PXI_JOB_ASK, words, 2) && words[0] == theirs.origin &&
               words[1] == theirs.number);
    answers (1);
    cr_expect (root->progress.subtasks_known == 9 && root->progress.subtasks_done == 4);
    cr_expect (root->progress.attempts_away == 3 && root->progress.peers_working == 2 &&
               root->progress.redone == 1);
    pxi_outcomes_alarm (rig.agent, NULL);
    cr_expect_eq (rig.n_sent, 3);
    rig.now_ns += 3 * PXI_SECOND;
    pxi_outcomes_alarm (rig.agent, NULL);
    cr_expect_eq (rig.n_sent, 5);
    pxi_outcomes_end (rig.agent);
    end (root);
}

Test (agent_follow, says_that_a_job_without_copies_has_no_outcome_for_others)
{
    rig_open (false);
    pxi_root *root = attach (0);
    answers (0);
    cr_expect_eq (code_of (root), PX_ESTATE);
    end (root);
}

Test (agent_follow, answers_only_for_roots_that_run_here)
{
    uint64_t words[ANSWER_WORDS] = {theirs.origin, theirs.number};
    pxi_bytes *body = pxi_words_encode (words, 2);
    rig_open (false);
    uint64_t input = begin (1, 0, false);
    cr_expect (pxi_follow_answers (rig.agent, LINK, body));
    cr_expect_eq (rig.n_sent, 0);
    rig.root = (pxi_root_look){.runs = true, .tells_outcome = true};
    pxi_agent_job *job = pxi_jobs_find (rig.agent, theirs);
    job->n_done = 4;
    job->n_known = 9;
    cr_expect (pxi_follow_answers (rig.agent, LINK, body));
    cr_expect (sent (PXI_JOB_TOLD, words, ANSWER_WORDS) && words[2] == 9 && words[3] == 4 &&
               words[7] == 1);
    forget (input);
    rig_close ();
    pxi_bytes_release (body);
}

Test (agent_follow, refuses_words_of_another_number)
{
    const uint64_t words[ANSWER_WORDS + 1] = {0};
    rig_open (false);
    for (uint32_t n = 0; n <= ANSWER_WORDS + 1; n++) {
        pxi_bytes *body = pxi_words_encode (words, n);
        cr_expect_eq (pxi_follow_answers (rig.agent, LINK, body), n == 2);
        cr_expect_eq (pxi_cancel_hears (rig.agent, body), n == 2);
        cr_expect_eq (pxi_cancel_receives (rig.agent, LINK, body), n == 3);
        cr_expect_eq (pxi_follow_hears (rig.agent, THEM, body), n == ANSWER_WORDS);
        pxi_bytes_release (body);
    }
    rig_close ();
}

/* ---- lists ----------------------------------------------------------------------------------- */

/* Return what this peer tells of THEM's job; "" = nothing. */
static const char *has (void)
{
    static char text[32];
    uint64_t n_left_out;
    json_t *roster = pxi_roster_report (rig.agent, false, &n_left_out);
    const char *told = json_string_value (json_object_get (json_array_get (roster, 0), "has"));
    snprintf (text, sizeof text, "%s", told ? told : "");
    json_decref (roster);
    return text;
}

static void master_is (bool unresponsive, bool leaving)
{
    rig.peers[0] =
        (pxi_peer_look){.record.id = THEM, .unresponsive = unresponsive, .leaving = leaving};
    rig.n_peers = 1;
    pxi_roster_look (rig.agent);
}

Test (agent_roster, remembers_jobs_whose_master_has_died_for_a_while)
{
    static const struct {
        bool has_copies, unresponsive, leaving;
        const char *told;
    } cases[] = {{true, true, false, "lost"},
                 {true, true, true, ""},
                 {true, false, false, ""},
                 {false, true, false, ""}};
    const pxi_submitter submitter = {"them", 1};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig_open (false);
        rig.agent->config.outcomes_ns = 600 * PXI_SECOND;
        if (cases[i].has_copies)
            cr_assert_eq (pxi_spec_lock (&rig.spec, SECRET, &submitter, NULL), PX_OK);
        uint64_t input = begin (1, 0, false);
        cr_expect_str_eq (has (), "works");
        says (PXI_NOTICE (FINISHED, finished, .run = 1, .result = PXI_RESULT_OK, .run_ns = 1,
                          .outcome.value = bytes_of (3)));
        does ((pxi_action){.kind = PXI_DO_CLOSE_JOB, .job = theirs});
        cr_expect_str_eq (has (), "");
        master_is (cases[i].unresponsive, cases[i].leaving);
        cr_expect_str_eq (has (), cases[i].told, "case %zu", i);
        rig.now_ns += 299 * PXI_SECOND;
        cr_expect_str_eq (has (), cases[i].told, "case %zu", i);
        rig.now_ns += PXI_SECOND;
        cr_expect_str_eq (has (), "");
        cr_expect_eq (rig.agent->lasting->n_records, 0);
        forget (input);
        rig_close ();
    }
}

Test (agent_roster, tells_what_becomes_of_a_root)
{
    const pxi_submitter submitter = {"them", 1};
    rig_open (false);
    cr_assert_eq (pxi_spec_lock (&rig.spec, SECRET, &submitter, NULL), PX_OK);
    const pxi_action root = run_of (1, ONE);
    pxi_roster_note (rig.agent, theirs, &root.attempt);
    rig.root = (pxi_root_look){.there = true};
    cr_expect_str_eq (has (), "keeps");
    rig.root.runs = true;
    does (root);
    cr_expect_str_eq (has (), "runs");
    rig.root = (pxi_root_look){0};
    forget (root.attempt.blob);
    rig_close ();
}

/* Jobs are many, and answers are small. */
Test (agent_roster, is_bounded_and_says_what_is_missing)
{
    enum { MORE = 5, RECORDS_MAX = 2 * PXI_KEPT_ROOTS_MAX };
    const pxi_submitter submitter = {"them", 1};
    uint64_t n_left_out;
    rig_open (false);
    cr_assert_eq (pxi_spec_lock (&rig.spec, SECRET, &submitter, NULL), PX_OK);
    const pxi_action root = run_of (1, ONE);
    rig.root = (pxi_root_look){.there = true};
    for (uint64_t i = 1; i <= PXI_ROSTER_MAX + MORE; i++)
        pxi_roster_note (rig.agent, (pxi_job_id){THEM, i}, &root.attempt);
    json_t *roster = pxi_roster_report (rig.agent, false, &n_left_out);
    char *text = json_dumps (roster, JSON_COMPACT);
    cr_expect_eq (json_array_size (roster), PXI_ROSTER_MAX);
    cr_expect_eq (n_left_out, MORE);
    cr_expect_lt (strlen (text), 250000);
    free (text);
    json_decref (roster);
    rig.root.there = false;
    for (uint64_t i = 1; i <= 2 * RECORDS_MAX; i++)
        pxi_roster_note (rig.agent, (pxi_job_id){THEM + 1, i}, &root.attempt);
    cr_expect_eq (rig.agent->lasting->n_records, RECORDS_MAX);
    forget (root.attempt.blob);
    rig_close ();
}
