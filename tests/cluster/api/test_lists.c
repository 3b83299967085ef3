/* Jobs of other peers, by the library alone. */
#include <criterion/criterion.h>
#include <string.h>

#include "cluster.h"
#include "leak.h"

enum { PUBLIC_DIGITS = 26, JOBS_MAX = 8 };

TestSuite (lists, .timeout = 60);

typedef struct jobs_seen {
    px_job_info all[JOBS_MAX];
    int n;
} jobs_seen;

static void note (void *context, const px_job_info *job)
{
    jobs_seen *seen = context;
    cr_assert_eq (job->size, sizeof *job);
    cr_assert_lt (seen->n, JOBS_MAX);
    seen->all[seen->n++] = *job;
}

static jobs_seen list (px_peer *peer)
{
    jobs_seen seen = {.n = 0};
    uint64_t n_left_out = 7;
    cr_assert_eq (px_jobs_list (peer, px_deadline_ns (SECONDS (10)), note, &seen, &n_left_out),
                  PX_OK);
    cr_assert_eq (n_left_out, 0);
    return seen;
}

Test (lists, have_jobs_of_all_peers_and_another_peer_cancels_them)
{
    test_cluster cluster = {0};
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job, *attached;
    px_outcome outcome;
    char id[PX_JOB_ID_SIZE];
    options.copies = 1;
    cluster_begin (&cluster, 3, IN_PROCESS);
    cr_assert_eq (list (cluster.peers[1]).n, 0);
    cr_assert_eq (px_job_submit (cluster.peers[0], "work.wait", NULL, 0, &options, &job), PX_OK);
    cr_assert_eq (px_job_id (job, id), PX_OK);
    CLUSTER_UNTIL (list (cluster.peers[2]).all[0].n_heirs == 1);
    for (int i = 0; i < 3; i++) {
        const jobs_seen seen = list (cluster.peers[i]);
        const px_job_info *first = &seen.all[0];
        cr_assert_eq (seen.n, 1);
        cr_expect (strlen (first->id) == PUBLIC_DIGITS &&
                   strncmp (first->id, id, PUBLIC_DIGITS) == 0);
        cr_expect_eq (first->state, PX_JOB_RUNNING);
        cr_expect_str_eq (first->name, "work.wait");
        cr_expect_str_eq (first->submitter, px_peer_name (cluster.peers[0]));
        cr_expect_neq (first->submitted_s, 0);
    }
    cr_assert_eq (px_job_attach (cluster.peers[2], id, &attached), PX_OK);
    px_job_cancel (attached);
    cr_assert_eq (px_job_wait (attached, px_deadline_ns (SECONDS (20)), &outcome), PX_OK);
    cr_expect_eq (outcome.code, PX_ECANCELLED);
    CLUSTER_UNTIL (list (cluster.peers[1]).all[0].state == PX_JOB_CANCELLED);
    px_job_free (&attached);
    px_job_free (&job);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

/* Some of the peers that are known may be gone. */
Test (lists, come_until_the_deadline_at_most)
{
    test_cluster cluster = {0};
    jobs_seen seen = {.n = 0};
    cluster_begin (&cluster, 2, IN_PROCESS);
    for (uint64_t ms = 0; ms <= 400; ms += 100) {
        uint64_t deadline_ns = px_deadline_ns (MILLISECONDS (ms));
        cr_expect_eq (px_jobs_list (cluster.peers[0], deadline_ns, note, &seen, NULL), PX_OK);
        cr_expect_lt (px_now_ns (), deadline_ns + MILLISECONDS (100), "after %d ms", (int)ms);
    }
    cr_expect_eq (px_jobs_list (NULL, 0, note, &seen, NULL), PX_EINVAL);
    cr_expect_eq (px_jobs_list (cluster.peers[0], 0, NULL, NULL, NULL), PX_EINVAL);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}
