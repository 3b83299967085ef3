/* The answers of a thousand peers, as peer-top and the page join them. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "peer-top/top.h"

enum { PEERS = 1000, NOW_MS = 1000000 };

static struct top top = {.now_ms = NOW_MS};

static void take (int i)
{
    char name[16], address[32], id[32];
    snprintf (name, sizeof name, "p%d", i);
    snprintf (address, sizeof address, "tcp://10.0.%d.%d:7000", i / 250, i % 250 + 1);
    snprintf (id, sizeof id, "%016x", i + 1);
    json_t *answer =
        json_pack ("{s:s, s:s, s:s, s:s, s:i, s:i, s:i, s:[s], s:[[[i, i, i, i, i]]]}", "id", id,
                   "name", name, "address", address, "host", name, "clock_ms", NOW_MS, "slots", 4,
                   "slots_used", 1, "kinds", "work.load", "lanes", 0, 0, NOW_MS - 500, 0, 1);
    cr_assert_not_null (answer);
    json_array_append_new (top.answers, answer);
    json_object_set (top.activity, id, answer);
    cluster_take (&top.cluster, address, answer, NOW_MS);
}

static json_t *read_state (uint64_t now_ms, bool has_token)
{
    struct snapshot texts = snapshot_write (&top.cluster, now_ms);
    json_t *state = json_loads (has_token ? texts.whole : texts.redacted, 0, NULL);
    free (texts.whole);
    free (texts.redacted);
    return state;
}

Test (cluster, a_text_needs_the_token_unless_it_is_listed)
{
    json_t *state = json_loads (
        "{\"new\": \"secret\", \"news\": [[\"secret\"], {\"name\": \"secret\"}], \"kinds\": "
        "[\"a.b\"], "
        "\"jobs\": [{\"name\": \"a.b\", \"done\": 7, \"new\": \"secret\", \"bystanders\": \"\", "
        "\"description\": {\"errors\": [{\"detail\": \"secret\"}], \"longest\": [{\"input\": "
        "\"secret\"}]}}]}",
        0, NULL);
    json_t *redacted = redact_state (state);
    char *text = json_dumps (redacted, 0);
    const json_t *job = json_array_get (json_object_get (redacted, "jobs"), 0);
    cr_expect_null (strstr (text, "secret"), "%s", text);
    cr_expect (json_equal (json_object_get (state, "kinds"), json_object_get (redacted, "kinds")));
    cr_expect_str_eq (text_of (job, "name"), "a.b");
    cr_expect_str_eq (text_of (job, "bystanders"), "");
    cr_expect_eq (number_of (job, "done"), 7);
    cr_expect_str_eq (text_of (state, "new"), "secret");
    free (text);
    json_decref (redacted);
    json_decref (state);
}

Test (cluster, shows_a_thousand_peers)
{
    uint64_t began_ns = pxi_clock_ns (), slots, used;
    struct text text = {.n = 0};
    top.answers = json_array ();
    top.activity = json_object ();
    cr_assert (cluster_init (&top.cluster));
    for (int i = 0; i < PEERS; i++)
        take (i);
    cluster_count_slots (&top.cluster, NOW_MS, &slots, &used);
    cr_expect (slots == 4 * PEERS && used == PEERS);
    jobs_write (&top, &text);
    peers_write (&top, &text);
    details_write (&top, &text);
    json_t *page = read_state (NOW_MS, false);
    fprintf (stderr, "%d answers joined and written: %.0f ms\n", PEERS,
             (double)(pxi_clock_ns () - began_ns) / 1e6);
    cr_expect_eq (json_array_size (json_object_get (page, "hosts")), PEERS);
    cr_expect_eq (number_of (page, "hosts_cut"), 0);
    uint32_t n_rows = 0;
    for (uint32_t i = 0; i < text.n; i++)
        n_rows += text.sections[i].n == PEERS;
    cr_expect_geq (n_rows, 1, "a table has a row for each peer");
    json_decref (page);
    text_free (&text);
    cluster_fini (&top.cluster);
    json_decref (top.answers);
    json_decref (top.activity);
}

/* Expect that the snapshot shows `n` running tasks on the first host, and that its bar ends at `end_ms`. */
static void expect_running (uint64_t now_ms, size_t n, json_int_t end_ms)
{
    json_t *page = read_state (now_ms, true);
    const json_t *host = json_array_get (json_object_get (page, "hosts"), 0),
                 *lane = json_array_get (json_object_get (page, "lanes"), 0),
                 *bar = json_array_get (json_object_get (lane, "bars"), 0);
    cr_expect_eq (json_array_size (json_object_get (host, "runs")), n);
    cr_expect_eq (number_of (host, "slots_used"), n);
    cr_expect_eq (json_integer_value (json_array_get (bar, 3)), end_ms);
    json_decref (page);
}

Test (cluster, shows_no_running_tasks_on_a_host_that_does_not_answer)
{
    top.answers = json_array ();
    top.activity = json_object ();
    cr_assert (cluster_init (&top.cluster));
    take (0);
    expect_running (NOW_MS, 1, 0);
    expect_running (NOW_MS + silent_after_ms (&top.cluster) + 1, 0, NOW_MS);
    cluster_fini (&top.cluster);
    json_decref (top.answers);
    json_decref (top.activity);
}

Test (cluster, lists_the_loops_of_a_finished_job_once)
{
    static const char *const names[] = {"one", "new", "other"};
    struct text text = {.n = 0};
    cr_assert (cluster_init (&top.cluster));
    for (int i = 0; i < 3; i++) {
        json_t *loops =
            json_pack ("[{s:s}, {s:s, s:i, s:[{s:s, s:i, s:i}]}]", "point", "outer", "point",
                       "inner", "depth", 1, "hosts", "peer", "new", "items", 40, "calls", 2);
        json_t *answer =
            json_pack ("{s:s, s:s, s:i, s:[{s:s, s:i, s:{s:i, s:s, s:o}}]}", "id", names[i], "name",
                       names[i], "clock_ms", NOW_MS, "finished", "id", "1", "ended_ms", NOW_MS,
                       "description", "version", 1, "name", "sweep", "loops", loops);
        cluster_take (&top.cluster, names[i], answer, NOW_MS);
        json_decref (answer);
    }
    top.finished = jobs_finished (&top.cluster, NULL, NOW_MS);
    job_details_write (&top, &text);
    cr_assert_eq (text.sections[0].n, 2);
    cr_expect_str_eq (text.sections[0].rows[0], "sweep\vouter\v\v0\v");
    cr_expect_str_eq (text.sections[0].rows[1], "\v  inner\vnew\v40\v2");
    text_free (&text);
    json_decref (top.finished);
    cluster_fini (&top.cluster);
}
