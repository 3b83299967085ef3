/* The submitter gets the text that a task printed before the task's result, from any peer. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster.h"
#include "leak.h"

TestSuite (prints, .timeout = 120);

/* All that came, a line for each: "PEER TASK STREAM: text". */
static struct {
    char text[1 << 20];
    size_t size;
    uint64_t n_bytes, left_out;
} heard;

static void hear (void *context, const px_output *output)
{
    (void)context;
    heard.n_bytes += output->text_size;
    heard.left_out += output->left_out;
    const char *at = output->text, *end = at + output->text_size;
    while (at < end && heard.size + 8192 < sizeof heard.text) {
        const char *newline = memchr (at, '\n', (size_t)(end - at));
        const char *line_end = newline ? newline : end;
        heard.size += (size_t)snprintf (heard.text + heard.size, 8192, "%s %s %d: %.*s%s\n",
                                        output->peer, output->task, output->stream,
                                        (int)(line_end - at), at, newline ? "" : "|");
        at = line_end + 1;
    }
}

static void begin (test_cluster *cluster, int n)
{
    static const char *const names[] = {"a", "b", "c"};
    px_peer_options options = cluster_options (APART);
    options.return_output = 1;
    memset (cluster, 0, sizeof *cluster);
    memset (&heard, 0, sizeof heard);
    for (int i = 0; i < n; i++) {
        options.name = names[i];
        cluster_add (cluster, &options);
    }
}

enum { SIZE_MAX_HEARD = 5 << 20 };

static px_job *submit (px_peer *peer, const char *task, const void *input, size_t input_size)
{
    px_job *job = NULL;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.output = hear;
    options.output_size_max = SIZE_MAX_HEARD;
    cr_assert_eq (px_job_submit (peer, task, input, input_size, &options, &job), PX_OK);
    return job;
}

static px_err run (px_peer *peer, const char *task, const void *input, size_t input_size)
{
    px_outcome outcome;
    px_job *job = submit (peer, task, input, input_size);
    cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (60)), &outcome), PX_OK);
    px_err code = outcome.code;
    px_job_free (&job);
    return code;
}

Test (prints, of_a_root_come_before_its_result)
{
    test_cluster cluster;
    begin (&cluster, 1);
    for (int i = 0; i < 100; i++) {
        heard.size = 0;
        cr_assert_eq (run (cluster.peers[0], "work.print", "this", 4), PX_OK);
        heard.text[heard.size] = 0;
        cr_assert_not_null (strstr (heard.text, "a work.print 1: out this\n"), "%s", heard.text);
        cr_assert_not_null (strstr (heard.text, "a work.print 1: end this|\n"), "%s", heard.text);
        cr_assert_not_null (strstr (heard.text, "a work.print 2: err this\n"), "%s", heard.text);
    }
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

Test (prints, of_programs_that_tasks_start_come_too)
{
    static const char command[] = "echo one; echo two >&2; printf three";
    test_cluster cluster;
    begin (&cluster, 1);
    cr_assert_eq (run (cluster.peers[0], "work.shell", command, sizeof command - 1), PX_OK);
    cr_assert_not_null (strstr (heard.text, "a  1: one\n"), "%s", heard.text);
    cr_assert_not_null (strstr (heard.text, "a  1: three|\n"), "%s", heard.text);
    cr_assert_not_null (strstr (heard.text, "a  2: two\n"), "%s", heard.text);
    cluster_end (&cluster);
}

static int count_of (const char *line)
{
    int n = 0;
    for (const char *at = heard.text; (at = strstr (at, line)); at++)
        n++;
    return n;
}

/* Tasks print at the same time, and in several threads. */
Test (prints, keep_lines_whole)
{
    const uint64_t n = 40;
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (APART);
    options.return_output = 1;
    options.name = "a";
    options.slots = 3;
    memset (&heard, 0, sizeof heard);
    cluster_add (&cluster, &options);
    cr_assert_eq (run (cluster.peers[0], "work.print_all_slowly", &n, sizeof n), PX_OK);
    cr_assert_eq (count_of ("a work.print_all_slowly 1: all of them\n"), 1, "%s", heard.text);
    for (uint64_t i = 0; i < n; i++) {
        char line[64];
        snprintf (line, sizeof line, "a work.print_slowly 1: abcde of %u\n", (unsigned)i);
        cr_assert_eq (count_of (line), 1, "%u:\n%s", (unsigned)i, heard.text);
    }
    cluster_end (&cluster);
}

/* A line that is too long to be kept whole comes in pieces. */
Test (prints, of_long_lines_come_whole_or_in_pieces)
{
    static const char command[] = "printf %3000d 1; sleep 0.1; printf %3000d 2";
    test_cluster cluster;
    begin (&cluster, 1);
    cr_assert_eq (run (cluster.peers[0], "work.shell", command, sizeof command - 1), PX_OK);
    cr_assert_eq (heard.n_bytes, 6000);
    cluster_end (&cluster);
}

Test (prints, of_children_have_their_tasks_mark)
{
    test_cluster cluster;
    begin (&cluster, 1);
    cr_assert_eq (run (cluster.peers[0], "work.print_from_child", NULL, 0), PX_OK);
    cr_assert_eq (count_of ("a work.print_from_child 1: child\n"), 1, "%s", heard.text);
    cr_assert_eq (count_of ("a work.print_from_child 1: goes on\n"), 1, "%s", heard.text);
    cluster_end (&cluster);
}

Test (prints, go_where_a_task_leads_them)
{
    char path[] = "/tmp/peerexec-print-XXXXXX", text[100] = "";
    int fd = mkstemp (path);
    test_cluster cluster;
    begin (&cluster, 1);
    cr_assert_eq (run (cluster.peers[0], "work.print_to_file", path, sizeof path - 1), PX_OK);
    cr_assert_gt (read (fd, text, sizeof text - 1), 0);
    cr_assert_str_eq (text, "in the file\nand so on\n");
    cr_assert_eq (count_of ("work.print_to_file 1: before\n"), 1, "%s", heard.text);
    cr_assert_eq (count_of ("work.print_to_file 2: beside it\n"), 1, "%s", heard.text);
    close (fd);
    unlink (path);
    cluster_end (&cluster);
}

/* Each peer says who it is, and the text says it too. */
Test (prints, of_all_peers_come_before_the_result)
{
    const uint64_t n = WORK_PRINTS_MAX;
    test_cluster cluster;
    begin (&cluster, 3);
    px_err code;
    CLUSTER_UNTIL ((heard.size = 0, code = run (cluster.peers[0], "work.print_all", &n, sizeof n),
                    code != PX_OK || CLUSTER_SUM (&cluster, results_received) > 0));
    cr_assert_eq (code, PX_OK);
    for (uint64_t i = 0; i < n; i++) {
        int found = 0;
        for (const char *peer = "abc"; *peer; peer++) {
            char line[64];
            snprintf (line, sizeof line, ": %u by %c\n", (unsigned)i, *peer);
            const char *at = strstr (heard.text, line);
            while (at && at > heard.text && at[-1] != '\n')
                at--;
            found += at && *at == *peer;
        }
        cr_assert_gt (found, 0, "%u of %u is missing:\n%s", (unsigned)i, (unsigned)n, heard.text);
    }
    cr_assert_eq (heard.left_out, 0);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

static void expect_words (px_peer *peer, const char *task, const void *input, size_t input_size)
{
    static const char words[] = " (PX_ECRASH)\n    before it\n    ";
    px_outcome outcome;
    char text[8000];
    px_job *job = submit (peer, task, input, input_size);
    cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (60)), &outcome), PX_OK);
    px_outcome_print (&outcome, text, sizeof text);
    px_job_free (&job);
    const char *at = strstr (text, words);
    cr_assert_not_null (at, "%s", text);
    cr_assert_not_null (strstr (at, "Assertion `input_size == SIZE_MAX && \"it is so\"' failed."),
                        "%s", text);
    cr_assert_not_null (strstr (heard.text, " 2: before it\n"), "%s", heard.text);
}

Test (prints, before_a_crash_are_part_of_the_failure)
{
    const work_many many = {.kind = WORK_CLAIM, .count = 1, .number = 1};
    test_cluster cluster;
    begin (&cluster, 2);
    expect_words (cluster.peers[0], "work.claim", NULL, 0);
    expect_words (cluster.peers[1], "work.many", &many, sizeof many);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

/* Nobody takes it meanwhile: the task goes on, and what did not fit is counted. */
Test (prints, that_find_no_room_are_counted)
{
    static const char command[] = "yes | head -c 50000000";
    test_cluster cluster;
    begin (&cluster, 1);
    px_outcome outcome;
    px_job *job = submit (cluster.peers[0], "work.shell", command, sizeof command - 1);
    CLUSTER_UNTIL (cluster_stats (cluster.peers[0]).jobs == 0);
    cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (60)), &outcome), PX_OK);
    cr_assert_eq (outcome.code, PX_OK);
    cr_assert_leq (heard.n_bytes, SIZE_MAX_HEARD);
    cr_assert_gt (heard.n_bytes, SIZE_MAX_HEARD - 100000);
    cr_assert_eq (heard.n_bytes + heard.left_out, 50000000);
    px_job_free (&job);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

static void keep_output (void *context, px_log_level level, const char *scope, const char *text)
{
    (void)level;
    if (strcmp (scope, "output") == 0)
        snprintf (context, 100, "%s", text);
}

Test (prints, that_nobody_wants_are_in_the_log)
{
    char line[100] = "";
    px_outcome outcome;
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (APART);
    options.return_output = 1;
    options.name = "a";
    options.log = keep_output;
    options.log_context = line;
    options.log_level = PX_LOG_NOTICE;
    cluster_add (&cluster, &options);
    px_job *job = cluster_run (cluster.peers[0], "work.shell", "echo 'o\33ne'", 12, &outcome);
    px_job_free (&job);
    cluster_end (&cluster); /* after it, all lines have been written */
    cr_assert_str_eq (line, "a: o?ne");
}
