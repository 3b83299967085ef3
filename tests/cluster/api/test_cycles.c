/* Tasks that ask for themselves on several peers: the job fails soon, and says which tasks ask for which. */
#include <criterion/criterion.h>
#include <string.h>

#include "cluster.h"
#include "leak.h"

TestSuite (cycles, .timeout = 60);

static void expect_cycle (px_peer *peer, const char *task, const work_circle *circle,
                          const char *steps)
{
    char why[PX_WHY_SIZE] = "";
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.why = why;
    options.timeout_ns = SECONDS (30);
    cr_assert_eq (px_job_run (peer, task, circle, sizeof *circle, NULL, 0, &options), PX_EFAILED);
    cr_assert (strstr (why, "depends on itself: "), "%s", why);
    cr_assert (strstr (why, steps), "%s", why);
    cr_assert_neq (why[strlen (why) - 1], '\n', "callers end the line");
}

static void expect_over_peers (cluster_kind kind, const char *task, const char *steps)
{
    static const work_circle circle = {0, 3, MILLISECONDS (10)};
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (kind);
    while (cluster.n < 3)
        cluster_add (&cluster, &options);
    for (int i = 0; i < 3; i++)
        expect_cycle (cluster.peers[i], task, &circle, steps);
    cr_assert_gt (CLUSTER_SUM (&cluster, subtasks_sent), 0);
    cluster_end (&cluster);
}

#define STEPS(task) task " (1, 0, 3, 0, 10000000, 0) -> " task " (2, 0, 3, 0, 10000000, 0)"

Test (cycles, over_several_peers_fail)
{
    expect_over_peers (IN_PROCESS, "work.circle", STEPS ("circle"));
    TEST_NO_LEAKS ();
}

Test (cycles, over_several_executors_fail)
{
    expect_over_peers (APART, "work.circle", STEPS ("circle"));
}

Test (cycles, of_requests_over_several_peers_fail)
{
    expect_over_peers (IN_PROCESS, "work.shared_circles", STEPS ("shared_circle"));
    TEST_NO_LEAKS ();
}

Test (cycles, of_requests_over_several_executors_fail)
{
    expect_over_peers (APART, "work.shared_circles", STEPS ("shared_circle"));
}
