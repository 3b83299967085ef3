/* Applications that talk with the root tasks of their jobs, in this process and in executors. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/talk.h>

#include "cluster.h"
#include "leak.h"

TestSuite (talk, .timeout = 60);

enum { PIECES = 1000, LARGE = 300000, WAITING_MAX = 4 * PX_TALK_SIZE / LARGE };

static px_job *begin (px_peer *peer)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job = NULL;
    options.talks = 1;
    cr_assert_eq (px_job_submit (peer, "work.relay", NULL, 0, &options, &job), PX_OK);
    return job;
}

/* The job has ended like this, and says nothing more. */
static void expect_end (px_job **job, px_err code)
{
    px_outcome outcome;
    const void *bytes;
    size_t size;
    px_err err;
    while ((err = px_job_hear (*job, px_deadline_ns (SECONDS (20)), &bytes, &size)) == PX_OK)
        continue;
    cr_assert_eq (err, PX_EEND, "%s", px_err_name (err));
    cr_assert_eq (px_job_wait (*job, px_deadline_ns (SECONDS (20)), &outcome), PX_OK);
    cr_assert_eq (outcome.code, code, "%s", px_err_name (outcome.code));
    cr_assert_eq (px_job_tell (*job, "x", 1, PX_FOREVER), PX_ESTATE);
    px_job_free (job);
}

static void tell_and_hear (px_peer *peer)
{
    px_job *job = begin (peer);
    const void *bytes;
    size_t size;
    for (uint32_t told = 0, heard = 0; heard < PIECES; heard++) {
        for (; told < PIECES && told < heard + 10; told++)
            cr_assert_eq (px_job_tell (job, &told, sizeof told, PX_FOREVER), PX_OK);
        cr_assert_eq (px_job_hear (job, px_deadline_ns (SECONDS (20)), &bytes, &size), PX_OK);
        cr_assert (size == sizeof heard && !memcmp (bytes, &heard, size), "piece %u", heard);
    }
    cr_assert_eq (px_job_hear (job, 0, &bytes, &size), PX_ETIMEOUT);
    cr_assert_eq (px_job_tell_end (job), PX_OK);
    expect_end (&job, PX_OK);
}

/* An application that does not hear: so the task has to wait, and then the application. */
static void fill (px_peer *peer)
{
    px_job *job = begin (peer);
    char *large = calloc (1, LARGE);
    uint32_t n = 0;
    while (px_job_tell (job, large, LARGE, px_deadline_ns (MILLISECONDS (200))) == PX_OK)
        cr_assert_leq (++n, WAITING_MAX);
    free (large);
    px_job_cancel (job);
    expect_end (&job, PX_ECANCELLED);
}

static void talk (cluster_kind kind)
{
    test_cluster cluster;
    cluster_begin (&cluster, 1, kind);
    tell_and_hear (cluster.peers[0]);
    fill (cluster.peers[0]);
    px_job *waiting = begin (cluster.peers[0]);
    px_job_cancel (waiting);
    expect_end (&waiting, PX_ECANCELLED);
    waiting = begin (cluster.peers[0]);
    cluster_end (&cluster);
    expect_end (&waiting, PX_ECANCELLED);
    TEST_NO_LEAKS ();
}

Test (talk, passes_each_piece_once_in_this_process)
{
    talk (IN_PROCESS);
}

Test (talk, passes_each_piece_once_to_an_executor)
{
    talk (APART);
}

Test (talk, ends_with_the_process_of_the_root)
{
    test_cluster cluster;
    const void *bytes;
    size_t size;
    cluster_begin (&cluster, 2, APART);
    px_job *job = begin (cluster.peers[0]);
    cr_assert_eq (px_job_tell (job, "a", 1, PX_FOREVER), PX_OK);
    cr_assert_eq (px_job_hear (job, PX_FOREVER, &bytes, &size), PX_OK);
    cr_assert_eq (px_job_tell (job, "crash", 5, PX_FOREVER), PX_OK);
    expect_end (&job, PX_ECRASH);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

Test (talk, needs_a_job_for_it)
{
    test_cluster cluster;
    char why[PX_WHY_SIZE];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job = NULL;
    const void *bytes;
    size_t size;
    cluster_begin (&cluster, 1, IN_PROCESS);
    options.talks = 1;
    options.copies = 1;
    options.why = why;
    cr_assert_eq (px_job_submit (cluster.peers[0], "work.relay", NULL, 0, &options, &job),
                  PX_EINVAL);
    cr_assert_not_null (strstr (why, "cannot have replicas (px_job_options.copies)"), "%s", why);
    options = (px_job_options)PX_JOB_OPTIONS_INIT;
    cr_assert_eq (px_job_submit (cluster.peers[0], "work.relay", NULL, 0, &options, &job), PX_OK);
    cr_assert_eq (px_job_tell (job, "x", 1, 0), PX_ESTATE);
    cr_assert_eq (px_job_tell_end (job), PX_ESTATE);
    cr_assert_eq (px_job_hear (job, 0, &bytes, &size), PX_ESTATE);
    px_job_free (&job);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}
