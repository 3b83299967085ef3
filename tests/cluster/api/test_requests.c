/* Shared results between peers: the same request is computed once, wherever it is asked for. */
#include <criterion/criterion.h>
#include <stddef.h>
#include <stdlib.h>

#include "cluster.h"
#include "leak.h"

TestSuite (requests, .timeout = 120);

enum { EVALUATIONS = 16, RUNS = 30 };

/* `n` peers of one slot that know each other and repeat nothing that is late. */
static void begin (test_cluster *cluster, int n, cluster_kind kind)
{
    *cluster = (test_cluster){0};
    px_peer_options options = cluster_options (kind);
    options.speculation = 0;
    while (cluster->n < n)
        cluster_add (cluster, &options);
}

static uint64_t runs (void)
{
    const char *given = getenv ("PX_TEST_RUNS");
    return given ? strtoul (given, NULL, 10) : RUNS;
}

/* Evaluations of a job whose tasks run in other processes. */
static uint64_t evaluations_of (px_job *job)
{
    px_job_share shares[CLUSTER_MAX];
    uint64_t n = 0;
    size_t n_peers = px_job_shares (job, shares, CLUSTER_MAX);
    cr_assert_leq (n_peers, CLUSTER_MAX);
    for (size_t i = 0; i < n_peers; i++)
        n += shares[i].subtasks;
    return n - 1; /* the root */
}

static void expect_once (int n_peers)
{
    test_cluster cluster;
    begin (&cluster, n_peers, IN_PROCESS);
    work_evaluations ();
    for (uint64_t i = 0; i < runs (); i++) {
        const work_recurrence job = {i, i % 3 * 100000};
        px_peer *peer = cluster.peers[i % (uint64_t)n_peers];
        cr_assert_eq (cluster_number (peer, "work.recurrence", &job, sizeof job), WORK_RECURRENCE);
        uint64_t n = work_evaluations ();
        cr_assert_eq (n, EVALUATIONS, "run %lu on %d peers: %lu evaluations", (unsigned long)i,
                      n_peers, (unsigned long)n);
    }
    cr_assert (n_peers == 1 || CLUSTER_SUM (&cluster, subtasks_sent) > 0,
               "no peer has helped another one");
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

Test (requests, are_evaluated_once_by_one_peer)
{
    expect_once (1);
}

Test (requests, are_evaluated_once_by_two_peers)
{
    expect_once (2);
}

Test (requests, are_evaluated_once_by_three_peers)
{
    expect_once (3);
}

Test (requests, are_evaluated_once_by_eight_peers)
{
    expect_once (8);
}

Test (requests, are_evaluated_once_by_executors)
{
    test_cluster cluster;
    begin (&cluster, 3, APART);
    for (uint64_t i = 0; i < runs (); i++) {
        const work_recurrence asked = {i, 100000};
        px_outcome outcome;
        px_job *job =
            cluster_run (cluster.peers[i % 3], "work.recurrence", &asked, sizeof asked, &outcome);
        cr_assert_eq (outcome.code, PX_OK);
        cr_assert_eq (*(const uint64_t *)outcome.bytes, WORK_RECURRENCE);
        cr_assert_eq (evaluations_of (job), EVALUATIONS, "run %lu: %lu evaluations",
                      (unsigned long)i, (unsigned long)evaluations_of (job));
        px_job_free (&job);
    }
    cluster_end (&cluster);
}

/* Another job, at another peer, finds what the first one has computed. */
Test (requests, are_known_to_later_jobs)
{
    test_cluster cluster;
    const work_recurrence job = {1, 0};
    begin (&cluster, 2, IN_PROCESS);
    work_evaluations ();
    for (int i = 0; i < 4; i++)
        cr_assert_eq (cluster_number (cluster.peers[i % 2], "work.recurrence", &job, sizeof job),
                      WORK_RECURRENCE);
    cr_assert_eq (work_evaluations (), EVALUATIONS);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

/* A result that depends on a tunable is shared within its job only, as are all results above it. */
Test (requests, that_depend_on_their_job_are_not_known_to_others)
{
    for (int n_peers = 1; n_peers <= 2; n_peers++) {
        test_cluster cluster;
        begin (&cluster, n_peers, IN_PROCESS);
        work_evaluations ();
        for (int i = 0; i < 4; i++) {
            cr_assert_eq (cluster_number (cluster.peers[i % n_peers], "work.tunables", NULL, 0),
                          21);
            uint64_t n = work_evaluations ();
            /* One more if the other peer computes the last one, as each computes what is below. */
            cr_assert (n == 3 || (n == 4 && n_peers == 2), "%d peers: %d evaluations", n_peers,
                       (int)n);
        }
        cluster_end (&cluster);
    }
    TEST_NO_LEAKS ();
}

/* Submit jobs that share nothing, until other peers work for one. */
static px_job *submit_shared_out (const test_cluster *cluster)
{
    static uint64_t salt;
    px_outcome outcome;
    px_job *job = NULL;
    do {
        const work_recurrence asked = {++salt, MILLISECONDS (5)};
        px_job_free (&job);
        px_err err =
            px_job_submit (cluster->peers[0], "work.recurrence", &asked, sizeof asked, NULL, &job);
        cr_assert_eq (err, PX_OK);
        CLUSTER_UNTIL (CLUSTER_SUM (cluster, attempts_here) > 0 ||
                       px_job_wait (job, 0, &outcome) == PX_OK);
    } while (px_job_wait (job, 0, &outcome) == PX_OK);
    return job;
}

/* Executors that are killed take with them what they compute. Others that wait for it compute it then. */
Test (requests, of_killed_executors_are_computed_again)
{
    test_cluster cluster;
    begin (&cluster, 3, APART);
    for (int i = 0; i < 5; i++) {
        px_outcome outcome;
        px_job *job = submit_shared_out (&cluster);
        cr_assert_geq (cluster_kill_children (), 2);
        cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (30)), &outcome), PX_OK,
                      "round %d waits for ever", i);
        cr_assert_eq (outcome.code, PX_OK);
        cr_assert_eq (*(const uint64_t *)outcome.bytes, WORK_RECURRENCE);
        px_job_free (&job);
    }
    cluster_end (&cluster);
}

/* Two jobs ask for the same. One is cancelled at some moment, and the other one gets its result all the same. */
static void expect_result_after_cancel (cluster_kind kind)
{
    test_cluster cluster;
    begin (&cluster, 3, kind);
    for (uint64_t i = 0; i < runs (); i++) {
        const work_recurrence asked = {i, MILLISECONDS (1)};
        px_outcome outcome;
        px_job *jobs[2] = {NULL, NULL};
        for (uint64_t at = 0; at < 2; at++) {
            px_peer *peer = cluster.peers[(i + at) % 3];
            px_err err =
                px_job_submit (peer, "work.recurrence", &asked, sizeof asked, NULL, &jobs[at]);
            cr_assert_eq (err, PX_OK);
        }
        for (uint64_t ms = 0; ms < i % 10; ms++)
            cluster_pause ();
        px_job_free (&jobs[i % 2]);
        px_job **other = &jobs[(i + 1) % 2];
        cr_assert_eq (px_job_wait (*other, px_deadline_ns (SECONDS (30)), &outcome), PX_OK,
                      "run %lu waits for ever", (unsigned long)i);
        cr_assert_eq (outcome.code, PX_OK);
        cr_assert_eq (*(const uint64_t *)outcome.bytes, WORK_RECURRENCE);
        px_job_free (other);
    }
    cluster_end (&cluster);
}

Test (requests, of_cancelled_jobs_go_on_for_others)
{
    expect_result_after_cancel (IN_PROCESS);
    TEST_NO_LEAKS ();
}

Test (requests, of_cancelled_jobs_go_on_for_others_in_executors)
{
    expect_result_after_cancel (APART);
}
