/* Lists of a cluster's jobs, joined from what its peers tell. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>

#include "agent/failover/listing.h"
#include "leak.h"

#define ID "0123456789abcdefghjkmnpqrs" /* without its last digit, others can be told apart */

static void take (pxi_listing *listing, const char *text)
{
    json_t *answer = json_loads (text, 0, NULL);
    pxi_listing_take (listing, "", answer);
    json_decref (answer);
}

static void told (pxi_listing *listing, int peer, const char *roster)
{
    char text[2048];
    int size =
        snprintf (text, sizeof text, "{\"id\": \"%d\", \"roster\": [%s], \"roster_left_out\": 1}",
                  peer, roster);
    cr_assert_lt (size, (int)sizeof text);
    take (listing, text);
}

#define JOB(has, more) "{\"id\": \"" ID "\", \"has\": \"" has "\"" more "}"

Test (listing, says_of_a_job_what_counts_most)
{
    static const struct {
        const char *first, *second;
        px_job_state state;
        uint32_t n_heirs;
    } cases[] = {
        {JOB ("runs", ""), JOB ("keeps", ""), PX_JOB_RUNNING, 1},
        {JOB ("keeps", ""), JOB ("keeps", ""), PX_JOB_RUNNING, 2},
        {JOB ("keeps", ""), JOB ("lost", ""), PX_JOB_RUNNING, 1},
        {JOB ("works", "") "," JOB ("keeps", ""), JOB ("runs", ""), PX_JOB_RUNNING, 1},
        {JOB ("works", ""), JOB ("lost", ""), PX_JOB_RUNNING, 0},
        {JOB ("lost", ""), JOB ("lost", ""), PX_JOB_LOST, 0},
        {JOB ("runs", ""), JOB ("done", ""), PX_JOB_DONE, 0},
        {JOB ("failed", ""), JOB ("lost", ""), PX_JOB_FAILED, 0},
        {JOB ("cancelled", ""), JOB ("runs", ""), PX_JOB_CANCELLED, 0},
        {JOB ("waits", ""), JOB ("keeps", ""), PX_JOB_WAITING, 1},
    };
    for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
        pxi_listing listing = {0};
        told (&listing, 1, i % 2 ? cases[i / 2].first : cases[i / 2].second);
        told (&listing, 2, i % 2 ? cases[i / 2].second : cases[i / 2].first);
        pxi_listing_join (&listing);
        cr_assert_eq (listing.n, 1);
        cr_expect_eq (pxi_listing_at (&listing, 0)->state, cases[i / 2].state, "case %zu", i / 2);
        cr_expect_eq (pxi_listing_at (&listing, 0)->n_heirs, cases[i / 2].n_heirs, "case %zu",
                      i / 2);
        cr_expect_str_eq (pxi_listing_at (&listing, 0)->id, ID);
        pxi_listing_fini (&listing);
    }
    TEST_NO_LEAKS ();
}

Test (listing, takes_names_from_peers_that_know_them_and_numbers_from_the_one_that_runs_the_root)
{
    pxi_listing listing = {0};
    told (&listing, 1, JOB ("runs", ", \"name\": \"m\", \"done\": 3, \"known\": 7"));
    told (&listing, 2,
          JOB ("keeps", ", \"name\": \"m.task\", \"submitter\": \"s\", \"since\": 5, \"done\": 9"));
    pxi_listing_join (&listing);
    const px_job_info *job = pxi_listing_at (&listing, 0);
    cr_expect_str_eq (job->name, "m.task");
    cr_expect_str_eq (job->submitter, "s");
    cr_expect (job->submitted_s == 5 && job->subtasks_done == 3 && job->subtasks_known == 7);
    cr_expect_eq (listing.n_left_out, 2);
    pxi_listing_fini (&listing);
}

Test (listing, has_the_oldest_job_first_and_each_answer_once)
{
    pxi_listing listing = {0};
    for (int i = 0; i < 2; i++)
        told (
            &listing, 1,
            JOB ("keeps",
                 ", \"since\": 9") ", {\"id\": \"00000000000000000000000001\", \"has\": \"runs\", "
                                   "\"since\": 8}");
    pxi_listing_join (&listing);
    cr_assert_eq (listing.n, 2);
    cr_expect (pxi_listing_at (&listing, 0)->submitted_s == 8 &&
               pxi_listing_at (&listing, 1)->submitted_s == 9);
    cr_expect_eq (pxi_listing_at (&listing, 1)->n_heirs, 1);
    pxi_listing_fini (&listing);
}

Test (listing, leaves_out_what_makes_no_sense_and_shows_text_as_text)
{
    pxi_listing listing = {0};
    take (&listing, "[]");
    told (&listing, 1,
          "7, {}, {\"id\": \"x\", \"has\": \"runs\"}, " JOB ("nothing",
                                                             "") ", {\"id\": 5, \"has\": 5}");
    told (
        &listing, 2,
        JOB ("runs",
             ", \"name\": \"a\\u001b[2J\\nb\", \"submitter\": 5, \"since\": -1, \"done\": \"x\""));
    pxi_listing_join (&listing);
    cr_assert_eq (listing.n, 1);
    cr_expect_str_eq (pxi_listing_at (&listing, 0)->name, "a?[2J?b");
    cr_expect_eq (pxi_listing_at (&listing, 0)->submitted_s, 0);
    pxi_listing_fini (&listing);
    TEST_NO_LEAKS ();
}
