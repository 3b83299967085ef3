/* Limits that a host's owner has set for jobs, and what a job hears that breaks one. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "cluster.h"

TestSuite (limits, .timeout = 120);

/* Run a task at a peer of its own, and fail unless the chain of failures has this text. */
static void expect_failure (const px_peer_options *options, const char *task, const char *input,
                            px_err code, const char *says)
{
    test_cluster cluster = {0};
    px_outcome outcome;
    char text[4000];
    cluster_add (&cluster, options);
    px_job *job = cluster_run (cluster.peers[0], task, input, strlen (input), &outcome);
    px_outcome_print (&outcome, text, sizeof text);
    cr_expect (outcome.code == code && strstr (text, says), "%s: %s", task, text);
    px_job_free (&job);
    cluster_end (&cluster);
}

static px_peer_options quiet_options (void)
{
    px_peer_options options = cluster_options (APART);
    options.log = NULL;
    options.slots = 2;
    return options;
}

Test (limits, end_a_job_that_takes_more_memory)
{
    px_peer_options options = quiet_options ();
    options.job_memory = (100 << 20) + 1;
    expect_failure (
        &options, "work.use_memory", "200", PX_ECRASH,
        "memory limit: over 101 MiB in all processes of the job; raise --job-memory on peer ");
}

Test (limits, count_shared_memory_once)
{
    test_cluster cluster = {0};
    px_outcome outcome;
    px_peer_options options = quiet_options ();
    options.job_memory = 200 << 20;
    cluster_add (&cluster, &options);
    px_job *job = cluster_run (cluster.peers[0], "work.share_memory", "100", 3, &outcome);
    cr_expect_eq (outcome.code, PX_OK);
    px_job_free (&job);
    cluster_end (&cluster);
}

Test (limits, end_a_job_with_more_processes)
{
    px_peer_options options = quiet_options ();
    options.job_processes = 20;
    expect_failure (&options, "work.use_processes", "30", PX_ECRASH,
                    "process limit: over 20 processes in the job; raise --job-processes on peer ");
}

Test (limits, end_a_task_without_an_end)
{
    px_peer_options options = quiet_options ();
    options.task_ns = MILLISECONDS (300);
    expect_failure (&options, "work.deaf", "", PX_ECRASH,
                    "time limit in work.deaf: over 0.3 s without finishing or waiting for "
                    "subtasks; raise --task-seconds on peer ");
}

/* Each of them is short, but they run in one task, one after the other, for much longer than the limit. */
Test (limits, of_time_are_for_each_task)
{
    test_cluster cluster = {0};
    const work_tree slow = {1, 60, MILLISECONDS (30)}, quick = {8, 4, 20000};
    px_peer_options options = quiet_options ();
    options.slots = 1;
    options.task_ns = SECONDS (1);
    cluster_add (&cluster, &options);
    cr_expect_eq (cluster_number (cluster.peers[0], "work.tree", &slow, sizeof slow), 61);
    cr_expect_eq (cluster_number (cluster.peers[0], "work.tree", &quick, sizeof quick),
                  cluster_tree_size (8, 4));
    px_outcome outcome;
    const char *tasks[] = {"work.slow_down", "work.use_memory" /* waits */};
    for (int i = 0; i < 2; i++) {
        px_job *job = cluster_run (cluster.peers[0], tasks[i], "1 1000", 6, &outcome);
        cr_expect_eq (outcome.code, PX_OK, "%s", tasks[i]);
        px_job_free (&job);
    }
    cluster_end (&cluster);
}

/* The other peer is idle all the time, since it ends each subtask soon. */
Test (limits, of_one_peer_leave_the_job_to_another)
{
    test_cluster cluster = {0};
    px_peer_options options = quiet_options ();
    options.slots = 1;
    cluster_add (&cluster, &options);
    options.task_ns = MILLISECONDS (20);
    cluster_add (&cluster, &options);
    const work_tree slow = {1, 30, MILLISECONDS (100)};
    px_outcome outcome;
    char text[2000];
    px_job *job = cluster_run (cluster.peers[0], "work.tree", &slow, sizeof slow, &outcome);
    px_outcome_print (&outcome, text, sizeof text);
    cr_expect_eq (outcome.code, PX_OK, "%s", text);
    cr_expect_not_null (strstr (text, "time limit in work.tree"), "what happened is told: %s",
                        text);
    px_job_free (&job);
    cluster_end (&cluster);
}

Test (limits, of_files_are_those_of_the_system)
{
    test_cluster cluster = {0};
    px_peer_options options = quiet_options ();
    options.task_files = 64;
    cluster_add (&cluster, &options);
    cr_expect_eq (cluster_number (cluster.peers[0], "work.use_files", "", 0), 63);
    cluster_end (&cluster);
}

Test (limits, are_refused_where_nothing_can_keep_them)
{
    char why[PX_WHY_SIZE];
    px_peer *peer = NULL;
    px_peer_options options = cluster_options (IN_PROCESS);
    options.job_memory = 1 << 30;
    cr_assert_eq (px_peer_open (&options, &peer, why), PX_EINVAL);
    cr_assert_not_null (strstr (why, "set px_peer_options.executor"), "%s", why);
    options = cluster_options (APART);
    options.task_files = 3;
    cr_assert_eq (px_peer_open (&options, &peer, why), PX_EINVAL);
    cr_assert_not_null (strstr (why, "task_files is 3"), "%s", why);
    options = cluster_options (APART);
    options.job_processes = 5000;
    cr_assert_eq (px_peer_open (&options, &peer, why), PX_EINVAL);
    cr_assert_not_null (strstr (why, "job_processes is 5000"), "%s", why);
}

/* Compilers end a program on purpose by an instruction that no processor knows, too. */
Test (limits, of_the_processor_are_told)
{
    px_peer_options options = quiet_options ();
    expect_failure (&options, "work.use_newer_code", "", PX_ECRASH,
                    "built for a newer CPU than the host has");
    expect_failure (&options, "work.trap", "", PX_ECRASH,
                    "signal 4 in task work.trap of module work on peer");
}
