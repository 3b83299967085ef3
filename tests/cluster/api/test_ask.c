/* Tasks that ask the application of their job: peerexec/ask.h. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdio.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/ask.h>

#include "../programs/asks.h"
#include "cluster.h"
#include "leak.h"
#include "relay.h"

TestSuite (ask, .timeout = 120);

enum { MIB = 1 << 20 };

static int context;
static const ask_order small = {.question_size = 64, .answer_size = 64, .n = 1, .depth = 1};

/* Subtasks run at other peers, if there are any. */
static px_job *submit (const test_cluster *cluster, const char *task, const ask_order *order,
                       void *question_context)
{
    char need[100];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job = NULL;
    snprintf (need, sizeof need, "name!=%s", px_peer_name (cluster->peers[0]));
    options.need = cluster->n > 1 ? need : NULL;
    options.question_context = question_context;
    cr_assert_eq (px_job_submit (cluster->peers[0], task, order, sizeof *order, &options, &job),
                  PX_OK);
    return job;
}

static px_question *take (const test_cluster *cluster)
{
    px_question *question = NULL;
    cr_assert_eq (px_peer_question (cluster->peers[0], px_deadline_ns (SECONDS (30)), &question),
                  PX_OK);
    cr_assert_eq (question->context, &context);
    cr_assert_eq ((uintptr_t)question->bytes % 8, 0);
    return question;
}

static void answer (px_question *question, ask_order order)
{
    cr_assert_eq (question->size, order.question_size);
    if (question->size >= sizeof order)
        memcpy (&order, question->bytes, sizeof order);
    cr_assert (ask_is_filled (question->bytes, question->size, order.seed, sizeof order));
    unsigned char *bytes = malloc (order.answer_size + 1);
    ask_fill (bytes, order.answer_size, order.seed + 1);
    static atomic_uint n_answers;
    if (n_answers++ % 2) {
        cr_assert_eq (px_question_answer_owned (&question, bytes, order.answer_size), PX_OK);
    } else {
        cr_assert_eq (px_question_answer (&question, bytes, order.answer_size), PX_OK);
        free (bytes);
    }
    cr_assert_null (question);
}

static void expect_no_question (const test_cluster *cluster)
{
    px_question *question = NULL;
    cr_assert_eq (px_peer_question (cluster->peers[0], 0, &question), PX_ETIMEOUT);
}

/* The job ends, and px_task_ask () has returned `wanted`. */
static void expect (px_job *job, px_err wanted)
{
    px_outcome outcome;
    char text[2000];
    uint64_t err;
    cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (30)), &outcome), PX_OK);
    px_outcome_print (&outcome, text, sizeof text);
    cr_assert_eq (outcome.code, PX_OK, "%s", text);
    memcpy (&err, outcome.bytes, sizeof err);
    cr_assert_eq (err, wanted, "%s", px_err_name ((px_err)err));
    px_job_free (&job);
}

static void converse (const test_cluster *cluster, ask_order order)
{
    px_job *job = submit (cluster, "work.ask_below", &order, &context);
    for (uint64_t i = 0; i < order.n; i++) {
        px_question *question = take (cluster);
        cr_assert_str_eq (question->peer_name, px_peer_name (cluster->peers[cluster->n - 1]));
        answer (question, order);
    }
    expect (job, PX_OK);
    expect_no_question (cluster);
}

static void end (test_cluster *cluster)
{
    cluster_end (cluster);
    TEST_NO_LEAKS ();
}

/* Run a test with one peer and with two, with tasks inside them and in executors. */
static void everywhere (void (*test) (test_cluster *cluster))
{
    for (int i = 0; i < 4; i++) {
        test_cluster cluster;
        cluster_begin (&cluster, 1 + i / 2, i % 2 ? APART : IN_PROCESS);
        test (&cluster);
        end (&cluster);
    }
}

static void answered (test_cluster *cluster)
{
    converse (cluster, (ask_order){.question_size = 64, .answer_size = 3, .n = 50, .depth = 1});
    converse (cluster, (ask_order){.n = 2, .depth = 3});
    converse (cluster, (ask_order){100001, 3 * MIB + 1, .seed = 5, .n = 2, .depth = 1});
    px_job *job = submit (cluster, "work.ask", &small, &context); /* the root itself */
    answer (take (cluster), small);
    expect (job, PX_OK);
}

Test (ask, is_answered_wherever_the_task_runs)
{
    everywhere (answered);
}

static void echo (px_question *question)
{
    cr_assert_eq (px_question_answer (&question, question->bytes, question->size), PX_OK);
}

static void pipelined (test_cluster *cluster)
{
    const ask_order order = {.n = 3, .depth = 2};
    px_job *job = submit (cluster, "work.ask_series", &order, &context);
    px_question *first = take (cluster);
    echo (take (cluster));
    expect_no_question (cluster);
    echo (first);
    echo (take (cluster));
    expect (job, PX_OK);

    job = submit (cluster, "work.ask_series", &order, &context);
    first = take (cluster);
    px_question *second = take (cluster);
    px_question_answer (&first, "", 128 * MIB + 1);
    expect (job, PX_ETOOBIG);
    echo (second);
    expect (
        submit (cluster, "work.ask_series", &(ask_order){.depth = PX_ASK_AHEAD_MAX + 1}, &context),
        PX_EINVAL);
}

Test (ask, keeps_the_order_of_pipelined_answers_and_stops_at_an_error)
{
    everywhere (pipelined);
}

static void refused (test_cluster *cluster)
{
    expect (submit (cluster, "work.ask_below", &small, NULL), PX_ESTATE);
    expect_no_question (cluster);
    px_job *job = submit (cluster, "work.ask_below", &small, &context);
    px_question *question = take (cluster);
    cr_assert_eq (px_question_answer (&question, "", 128 * MIB + 1), PX_ETOOBIG);
    cr_assert_null (question);
    cr_assert_eq (px_question_answer (&question, "", 0), PX_EINVAL);
    cr_assert_eq (px_question_answer_owned (&question, malloc (1), 1), PX_EINVAL);
    expect (job, PX_ETOOBIG);
}

Test (ask, fails_without_a_context_or_with_a_bad_answer)
{
    everywhere (refused);
}

static void cancelled (test_cluster *cluster)
{
    px_outcome outcome;
    px_job *job = submit (cluster, "work.ask_below", &small, &context);
    px_question *question = take (cluster);
    px_job_cancel (job);
    cr_assert_eq (px_job_wait (job, px_deadline_ns (SECONDS (30)), &outcome), PX_OK);
    cr_assert_eq (outcome.code, PX_ECANCELLED);
    px_job_free (&job);
    converse (cluster, small); /* the only slot is free again */
    answer (question, small);
}

Test (ask, is_cancelled_and_may_be_answered_after_its_job_was_freed)
{
    everywhere (cancelled);
}

/* The second subtask runs at a peer that got it from another worker. */
Test (ask, is_answered_late_and_out_of_order_and_comes_once)
{
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (APART);
    px_question *none;
    options.speculation = 0;
    for (int i = 0; i < 3; i++)
        cluster_add (&cluster, &options);
    px_job *job = submit (&cluster, "work.ask_many_below", &small, &context);
    px_question *first = take (&cluster), *second = take (&cluster);
    cr_assert_str_neq (first->peer_name, second->peer_name);
    cr_assert_eq (px_peer_question (cluster.peers[0], px_deadline_ns (MILLISECONDS (1200)), &none),
                  PX_ETIMEOUT);
    answer (second, small);
    answer (first, small);
    expect (job, PX_OK);
    end (&cluster);
}

Test (ask, is_limited_by_the_submitter_and_not_by_the_worker)
{
    for (int i = 0; i < 2; i++) {
        test_cluster cluster = {0};
        px_peer_options options = cluster_options (i ? APART : IN_PROCESS);
        options.result_size_max = 17 * MIB;
        cluster_add (&cluster, &options);
        options.input_size_max = options.result_size_max = 4096;
        cluster_add (&cluster, &options);
        converse (&cluster, (ask_order){17 * MIB, 16 * MIB + 1, .n = 1, .depth = 1});
        converse (&cluster, (ask_order){2 * MIB + 1, MIB, .n = 1, .depth = 1});
        const ask_order large = {17 * MIB + 1, .n = 1, .depth = 1};
        expect (submit (&cluster, "work.ask_below", &large, &context), PX_ETOOBIG);
        end (&cluster);
    }
}

static void *wait_for_end (void *peer)
{
    px_question *question;
    return px_peer_question (peer, PX_FOREVER, &question) == PX_EEND ? peer : NULL;
}

Test (ask, ends_for_all_waiting_threads_and_later_tasks)
{
    test_cluster cluster;
    pthread_t threads[3];
    cluster_begin (&cluster, 2, IN_PROCESS);
    px_job *job = submit (&cluster, "work.ask_below", &small, &context);
    px_question *question = take (&cluster);
    for (int i = 0; i < 3; i++)
        cr_assert_eq (pthread_create (&threads[i], NULL, wait_for_end, cluster.peers[0]), 0);
    px_peer_questions_end (cluster.peers[0]);
    for (int i = 0; i < 3; i++) {
        void *result;
        cr_assert_eq (pthread_join (threads[i], &result), 0);
        cr_assert_not_null (result);
    }
    answer (question, small);
    expect (job, PX_OK);
    expect (submit (&cluster, "work.ask_below", &small, &context), PX_ESTATE);
    end (&cluster);
}

/* The worker could not close if its task still waited. */
Test (ask, does_not_outlast_the_submitter)
{
    test_cluster cluster;
    const ask_order twice = {64, 64, .n = 2, .depth = 1};
    cluster_begin (&cluster, 2, IN_PROCESS);
    px_job *job = submit (&cluster, "work.ask_below", &twice, &context);
    answer (take (&cluster), twice);
    px_peer_close (&cluster.peers[0], 0);
    px_peer_close (&cluster.peers[1], PX_FOREVER);
    px_job_free (&job);
    end (&cluster);
}

Test (ask, may_be_answered_after_the_worker_has_gone)
{
    test_cluster cluster;
    cluster_begin (&cluster, 2, APART);
    px_job *job = submit (&cluster, "work.ask_below", &small, &context);
    px_question *question = take (&cluster);
    px_peer_close (&cluster.peers[--cluster.n], 0);
    answer (question, small);
    px_job_free (&job);
    end (&cluster);
}

/* ---- links ----------------------------------------------------------------------------------- */

/* Two peers as on two hosts: all their bytes pass the relay. */
static void begin_relayed (test_cluster *cluster, test_relay *relay, bool has_key)
{
    char folder[] = "/tmp/ask-XXXXXX", key[64], why[PX_WHY_SIZE];
    px_peer_options options = cluster_options (IN_PROCESS);
    cr_assert_not_null (mkdtemp (folder));
    snprintf (key, sizeof key, "%s/key", folder);
    cr_assert_eq (px_key_make (key, why), PX_OK, "%s", why);
    relay_open (relay);
    *cluster = (test_cluster){0};
    options.key = has_key ? key : NULL;
    options.tcp_only = 1;
    options.speculation = 0;
    options.detect_ns = SECONDS (20);
    for (int i = 0; i < 2; i++) {
        options.listen = relay->listen[i];
        options.announce = relay->announce[i];
        cluster_add (cluster, &options);
    }
    cr_assert (unlink (key) == 0 && rmdir (folder) == 0);
}

Test (ask, sends_nothing_twice_over_a_slow_link)
{
    test_cluster cluster;
    test_relay relay;
    begin_relayed (&cluster, &relay, true);
    relay.is_slow = true;
    converse (&cluster, (ask_order){3 * MIB, 3 * MIB, .n = 1, .depth = 1});
    cr_assert (relay.n_bytes > 6 * MIB && relay.n_bytes < 7 * MIB);
    cluster_end (&cluster);
    relay_close (&relay);
}

Test (ask, survives_a_link_that_breaks_during_the_question_or_the_answer)
{
    const ask_order order = {MIB, MIB, .n = 1, .depth = 1};
    test_cluster cluster;
    test_relay relay;
    begin_relayed (&cluster, &relay, true);
    relay.break_at = relay.n_bytes + MIB / 2;
    px_job *job = submit (&cluster, "work.ask_below", &order, &context);
    px_question *question = take (&cluster);
    cr_assert_eq (relay.break_at, 0);
    relay.break_at = relay.n_bytes + MIB / 2;
    answer (question, order);
    answer (take (&cluster), order);
    expect (job, PX_OK);
    expect_no_question (&cluster);
    cluster_end (&cluster);
    relay_close (&relay);
}

Test (ask, is_refused_between_hosts_without_a_key)
{
    test_cluster cluster;
    test_relay relay;
    begin_relayed (&cluster, &relay, false);
    expect (submit (&cluster, "work.ask_below", &small, &context), PX_ESTATE);
    expect_no_question (&cluster);
    cluster_end (&cluster);
    relay_close (&relay);
}

/* ---- shared questions ------------------------------------------------------------------------ */

Test (ask, a_shared_question_is_answered_once_in_each_job)
{
    static unsigned char bytes[MIB];
    char directory[] = "/tmp/ask-XXXXXX", key[64], why[PX_WHY_SIZE];
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (IN_PROCESS);
    cr_assert_not_null (mkdtemp (directory));
    snprintf (key, sizeof key, "%s/key", directory);
    cr_assert_eq (px_key_make (key, why), PX_OK, "%s", why);
    options.key = key;
    options.speculation = 0;
    options.detect_ns = SECONDS (60);
    for (int i = 0; i <= ASK_MANY; i++)
        cluster_add (&cluster, &options);
    cr_assert (unlink (key) == 0 && rmdir (directory) == 0);
    for (int i = 0; i <= ASK_MANY; i++)
        CLUSTER_UNTIL (cluster_stats (cluster.peers[i]).peers_known == ASK_MANY);
    for (unsigned char seed = 1; seed <= 2; seed++) {
        px_job *job = submit (&cluster, "work.ask_many_shared", &small, &context);
        px_question *waiting[ASK_MANY];
        for (int i = 0; i < ASK_MANY; i++)
            waiting[i] = take (&cluster);
        for (int i = 0; i < ASK_MANY; i++)
            px_question_answer (&waiting[i], NULL, 0);
        px_question *question = take (&cluster);
        bytes[0] = seed;
        px_question_answer (&question, bytes, sizeof bytes);
        expect (job, (px_err)(ASK_MANY * seed));
        expect_no_question (&cluster);
        cr_expect_eq (CLUSTER_SUM (&cluster, relayed_bytes), seed * sizeof bytes);
    }
    end (&cluster);
}
