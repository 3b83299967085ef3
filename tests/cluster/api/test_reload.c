/* Other options for a peer that is open, by the program that has opened it. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdatomic.h>
#include <string.h>

#include "cluster.h"

TestSuite (reload, .timeout = 120);

static const work_tree tree = {6, 4, 0};

Test (reload, jobs_go_on_and_their_results_are_right)
{
    for (cluster_kind kind = IN_PROCESS; kind <= APART; kind++) {
        test_cluster cluster = {.n = 0};
        cluster_begin (&cluster, 2, kind);
        px_peer_options options = cluster_options (kind);
        px_job *job;
        px_outcome outcome;
        cr_assert_eq (px_job_submit (cluster.peers[0], "work.tree", &tree, sizeof tree, NULL, &job),
                      PX_OK);
        for (int i = 0; i < 10; i++) {
            char why[PX_WHY_SIZE];
            for (int at = 0; at < cluster.n; at++)
                cr_assert_eq (px_peer_reload (cluster.peers[at], &options, why), PX_OK, "%s", why);
        }
        cr_assert_eq (px_job_wait (job, PX_FOREVER, &outcome), PX_OK);
        cr_assert_eq (outcome.code, PX_OK);
        cr_assert_eq (*(const uint64_t *)outcome.bytes, cluster_tree_size (tree.depth, tree.fan));
        px_job_free (&job);
        cluster_end (&cluster);
    }
}

Test (reload, wrong_options_are_refused_with_a_reason)
{
    static const char *const modules[] = {"/nowhere/none.so", NULL},
                             *const attributes[] = {"gpu", NULL}, *const join[] = {"nowhere", NULL};
    test_cluster cluster = {.n = 0};
    cluster_begin (&cluster, 1, APART);
    px_peer *peer = cluster.peers[0];
    px_peer_options wrong[4];
    char why[PX_WHY_SIZE];
    for (int i = 0; i < 4; i++)
        wrong[i] = cluster_options (APART);
    wrong[0].load_max = NAN;
    wrong[1].modules = modules;
    wrong[2].attributes = attributes;
    wrong[3].join = join;
    for (int i = 0; i < 4; i++) {
        cr_expect_neq (px_peer_reload (peer, &wrong[i], why), PX_OK, "%d", i);
        cr_expect (why[0], "%d", i);
    }
    cr_expect_eq (px_peer_reload (peer, NULL, why), PX_EINVAL);
    cr_expect_eq (px_peer_reload (NULL, &wrong[0], NULL), PX_EINVAL);
    cr_expect_eq (cluster_number (peer, "work.tree", &tree, sizeof tree),
                  cluster_tree_size (tree.depth, tree.fan));
    cluster_end (&cluster);
}

static atomic_int n_state, n_host;

static void count (void *context, px_log_level level, const char *scope, const char *text)
{
    (void)context, (void)level, (void)text;
    n_state += !strcmp (scope, "state");
    n_host += !strcmp (scope, "host");
}

Test (reload, a_busy_file_counts_from_then_on_and_the_log_tells_what_the_peer_does)
{
    test_cluster cluster = {.n = 0};
    px_peer_options options = cluster_options (IN_PROCESS);
    options.log = count;
    options.log_level = PX_LOG_NOTICE;
    px_peer *peer = cluster_add (&cluster, &options);
    options.busy_file = "/dev/null";
    cr_assert_eq (px_peer_reload (peer, &options, NULL), PX_OK);
    CLUSTER_UNTIL (n_host == 1);
    options.busy_file = NULL;
    cr_assert_eq (px_peer_reload (peer, &options, NULL), PX_OK);
    CLUSTER_UNTIL (n_host == 2);
    px_peer_describe (peer);
    CLUSTER_UNTIL (n_state >= 2);
    options.log_level = PX_LOG_ERROR;
    cr_assert_eq (px_peer_reload (peer, &options, NULL), PX_OK);
    int before = n_state;
    px_peer_describe (peer);
    cluster_end (&cluster);
    cr_expect_eq (n_state, before, "no notices at the level of errors");
}
