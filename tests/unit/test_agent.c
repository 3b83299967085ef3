/* The agent's parts that stand alone: inbox, payloads by handle, a job's specification, frames. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/blob.h"
#include "agent/inbox.h"
#include "agent/jobs.h"
#include "agent/monitor/timeline.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/open.h"
#include "agent/process/executors.h"
#include "agent/process/pipe.h"
#include "agent/process/processes.h"
#include "agent/program.h"
#include "agent/recall.h"
#include "agent/reload.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent/turn.h"
#include "base/clock.h"
#include "leak.h"
#include "wire/codec.h"

/* ---- inbox ----------------------------------------------------------------------------------- */

typedef struct numbered {
    pxi_letter letter;
    uint32_t number;
} numbered;

Test (inbox, gives_letters_in_the_order_of_posting)
{
    pxi_inbox inbox;
    numbered letters[3] = {{.number = 0}, {.number = 1}, {.number = 2}};
    pxi_inbox_init (&inbox);
    cr_assert_null (pxi_inbox_take (&inbox));
    for (int i = 0; i < 3; i++)
        pxi_inbox_push (&inbox, &letters[i].letter, 0);
    pxi_letter *letter = pxi_inbox_take (&inbox);
    for (uint32_t i = 0; i < 3; i++, letter = letter->next)
        cr_assert_eq (((numbered *)letter)->number, i);
    cr_assert_null (letter);
    cr_assert_eq (pxi_inbox_due_ns (&inbox), UINT64_MAX);
}

Test (inbox, what_may_wait_is_read_with_what_may_not)
{
    pxi_inbox inbox;
    numbered letters[3] = {{.number = 0}, {.number = 1}, {.number = 2}};
    uint64_t late_ns = pxi_clock_ns () + 3600 * PXI_SECOND;
    pxi_inbox_init (&inbox);
    pxi_inbox_push (&inbox, &letters[0].letter, late_ns);
    pxi_inbox_push (&inbox, &letters[1].letter, late_ns + 1);
    cr_assert_null (pxi_inbox_take (&inbox));
    cr_assert_eq (pxi_inbox_due_ns (&inbox), late_ns);
    pxi_inbox_push (&inbox, &letters[2].letter, 0);
    uint32_t n = 0;
    for (const pxi_letter *letter = pxi_inbox_take (&inbox); letter; letter = letter->next)
        n++;
    cr_assert_eq (n, 3);
    pxi_inbox_push (&inbox, &letters[0].letter, 1); /* long ago */
    cr_assert_not_null (pxi_inbox_take (&inbox));
}

/* ---- turns ----------------------------------------------------------------------------------- */

static int wait_events (pxi_turn *turn)
{
    struct epoll_event events[4];
    return pxi_turn_wait (turn, 0, events, 4);
}

Test (turn, who_posts_wakes_only_where_nobody_runs_the_loop)
{
    pxi_turn turn = {0};
    numbered letters[4] = {0};
    cr_assert_eq (pxi_turn_init (&turn, &turn), PX_OK);
    cr_assert (pxi_turn_take (&turn));
    pxi_turn_post (&turn, &letters[0].letter, 0);
    cr_assert_eq (wait_events (&turn), 0, "who has the turn looks himself");
    cr_assert_not (pxi_turn_give (&turn), "and does not give it up before");
    cr_assert_not_null (pxi_inbox_take (&turn.inbox));
    cr_assert (pxi_turn_give (&turn));
    pxi_turn_post (&turn, &letters[1].letter, PXI_NOTE_MINE);
    cr_assert_eq (wait_events (&turn), 0);
    cr_assert (pxi_turn_claim (&turn), "its sender reads it");
    cr_assert_not_null (pxi_inbox_take (&turn.inbox));
    cr_assert (pxi_turn_give (&turn));
    pxi_turn_post (&turn, &letters[2].letter, 0);
    pxi_turn_post (&turn, &letters[3].letter, 0);
    cr_assert_eq (wait_events (&turn), 1);
    cr_assert_eq (wait_events (&turn), 0, "one wake-up is enough");
    cr_assert (pxi_turn_take (&turn));
    cr_assert_not_null (pxi_inbox_take (&turn.inbox));
    pthread_mutex_unlock (&turn.lock);
    pxi_turn_fini (&turn);
}

static void *take_turn (void *argument)
{
    static int taken;
    return pxi_turn_take (argument) ? &taken : NULL;
}

Test (turn, who_has_it_is_told_of_what_others_have_seen)
{
    pxi_turn turn = {0};
    pthread_t other;
    void *taken = &turn;
    cr_assert_eq (pxi_turn_init (&turn, &turn), PX_OK);
    cr_assert (pxi_turn_take (&turn));
    cr_assert_not (pxi_turn_has_news (&turn));
    pthread_create (&other, NULL, take_turn, &turn);
    pthread_join (other, &taken);
    cr_assert_null (taken, "it does not wait");
    cr_assert_not (pxi_turn_give (&turn));
    cr_assert (pxi_turn_has_news (&turn));
    cr_assert (pxi_turn_give (&turn));
    pxi_turn_fini (&turn);
}

static pxi_turn *interrupted; /* gets a letter during its next pxi_turn_give () */

uint64_t __real_pxi_inbox_due_ns (const pxi_inbox *inbox);
uint64_t __wrap_pxi_inbox_due_ns (const pxi_inbox *inbox);
uint64_t __wrap_pxi_inbox_due_ns (const pxi_inbox *inbox)
{
    static pxi_letter letter;
    if (interrupted) {
        pxi_turn_post (interrupted, &letter, 0);
        interrupted = NULL;
    }
    return __real_pxi_inbox_due_ns (inbox);
}

Test (turn, a_wake_up_that_the_holder_handles_does_not_suppress_the_next)
{
    pxi_turn turn = {0};
    pxi_letter next;
    cr_assert_eq (pxi_turn_init (&turn, &turn), PX_OK);
    pxi_turn_start (&turn);
    interrupted = &turn;
    cr_assert_not (pxi_turn_give (&turn), "the holder sees the letter");
    cr_assert_eq (wait_events (&turn), 1, "the sender has rung as well");
    cr_assert_not (pxi_turn_take (&turn), "the woken thread leaves the work to the holder");
    cr_assert (pxi_turn_has_news (&turn));
    cr_assert_not_null (pxi_inbox_take (&turn.inbox));
    cr_assert (pxi_turn_give (&turn));
    pxi_turn_post (&turn, &next, 0);
    cr_assert_eq (wait_events (&turn), 1, "the next letter wakes a thread");
    pxi_turn_fini (&turn);
}

Test (turn, an_alarm_goes_off_once_at_the_earliest_time, .timeout = 20)
{
    pxi_turn turn = {0};
    struct epoll_event event;
    uint64_t begin_ns = pxi_clock_ns ();
    cr_assert_eq (pxi_turn_init (&turn, &turn), PX_OK);
    cr_assert (pxi_turn_take (&turn));
    pxi_turn_alarm (&turn, begin_ns + 3600 * PXI_SECOND);
    pxi_turn_alarm (&turn, begin_ns + 5 * PXI_MS);
    pxi_turn_alarm (&turn, begin_ns + 1800 * PXI_SECOND);
    cr_assert (pxi_turn_give (&turn));
    cr_assert_eq (pxi_turn_wait (&turn, UINT64_MAX, &event, 1), 1);
    cr_assert_geq (pxi_clock_ns (), begin_ns + 5 * PXI_MS);
    cr_assert (pxi_turn_take (&turn));
    cr_assert_eq (atomic_load (&turn.alarm_ns), UINT64_MAX, "the next one can be set");
    cr_assert (pxi_turn_give (&turn));
    pxi_turn_fini (&turn);
}

/* ---- payloads -------------------------------------------------------------------------------- */

Test (blob, gives_back_each_reference_once)
{
    pxi_blobs blobs;
    pxi_blobs_init (&blobs);
    pxi_bytes *shared = pxi_bytes_copy ("spec", 4);
    uint64_t first = pxi_blobs_put (
        &blobs, (pxi_blob){pxi_bytes_acquire (shared), pxi_bytes_copy ("a", 1), PX_OK});
    uint64_t second = pxi_blobs_put (&blobs, (pxi_blob){shared, NULL, PX_EFAILED});
    cr_assert_neq (first, 0);
    cr_assert_neq (second, first);
    cr_assert_eq (pxi_blobs_get (&blobs, second).code, (uint32_t)PX_EFAILED);
    cr_assert_null (pxi_blobs_get (&blobs, 77).first);
    pxi_blob taken = pxi_blobs_take (&blobs, first);
    cr_assert_eq (pxi_bytes_size (taken.second), 1);
    cr_assert_null (pxi_blobs_take (&blobs, first).first, "taken twice");
    pxi_bytes_release (taken.first);
    pxi_bytes_release (taken.second);
    pxi_blobs_forget (&blobs, first);
    cr_assert_eq (pxi_blobs_count (&blobs), 1);
    pxi_blobs_fini (&blobs); /* releases what is left */
    TEST_NO_LEAKS ();
}

/* ---- executors that rest --------------------------------------------------------------------- */

typedef struct fake_executor {
    pxi_executor executor;
    uint32_t n_closed, slots;
} fake_executor;

static void fake_submit (pxi_executor *executor, pxi_command *command)
{
    fake_executor *fake = (fake_executor *)executor;
    fake->n_closed += command->kind == PXI_CMD_CLOSE;
    if (command->kind == PXI_CMD_SLOTS)
        fake->slots = command->slots.count;
}

static void fake_destroy (pxi_executor **executor)
{
    free (*executor);
    *executor = NULL;
}

static const pxi_executor_ops fake_ops = {fake_submit, fake_destroy, NULL};

static pxi_agent *resting_agent (void)
{
    pxi_agent *agent = pxi_agent_make (&(pxi_agent_config){.name = "rests", .slots = 3});
    agent->id = 1;
    return agent;
}

static void resting_agent_free (pxi_agent *agent)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->all_executors));)
        pxi_executors_free (PXI_LIST_ENTRY (link, pxi_agent_executor, in_agent));
    cr_assert_eq (agent->n_resting, 0);
    cr_assert_eq (pxi_heap_deadline (&agent->alarms), UINT64_MAX);
    pxi_agent_free (agent);
    TEST_NO_LEAKS ();
}

static pxi_agent_executor *executes (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_agent_executor *executor = calloc (1, sizeof *executor);
    fake_executor *fake = calloc (1, sizeof *fake);
    fake->executor.ops = &fake_ops;
    *executor = (pxi_agent_executor){.agent = agent,
                                     .number = ++agent->last_executor,
                                     .job_id = job->id,
                                     .job = job,
                                     .module = job->module,
                                     .port = &fake->executor};
    pxi_list_init (&executor->runs);
    pxi_list_init (&executor->takes);
    pxi_list_init (&executor->branches);
    pxi_list_init (&executor->asks);
    pxi_list_init (&executor->in_agent);
    pxi_list_add_last (&agent->all_executors, &executor->in_agent);
    cr_assert (pxi_map_put_pointer (&agent->executors, executor->number, executor));
    job->executor = executor;
    return executor;
}

static bool is_closing (const pxi_agent_executor *executor)
{
    const fake_executor *fake = (const fake_executor *)executor->port;
    cr_assert_leq (fake->n_closed, 1);
    return fake->n_closed == 1;
}

static uint32_t slots_of (const pxi_agent_executor *executor)
{
    return ((const fake_executor *)executor->port)->slots;
}

static const pxi_module some_module, other_module;

static pxi_agent_job job_of (uint64_t origin, uint64_t number)
{
    return (pxi_agent_job){.id = {origin, number}, .module = &some_module};
}

Test (rest, is_over_when_the_job_comes_back)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job job = job_of (2, 1), again = job_of (2, 1);
    pxi_agent_executor *executor = executes (agent, &job);
    uint64_t before_ns = pxi_clock_ns ();
    pxi_executors_rest (executor);
    cr_assert_null (job.executor);
    cr_assert_eq (agent->n_resting, 1);
    uint64_t until_ns = pxi_heap_deadline (&agent->alarms);
    cr_assert_geq (until_ns - before_ns, 50 * PXI_MS);
    cr_assert_leq (until_ns, pxi_clock_ns () + 50 * PXI_MS);
    cr_assert_eq (pxi_executors_resume (agent, &again), executor);
    cr_assert_eq (again.executor, executor);
    cr_assert_eq (slots_of (executor), 3, "what it may use is told anew");
    cr_assert_eq (agent->n_resting, 0);
    cr_assert_eq (pxi_heap_deadline (&agent->alarms), UINT64_MAX);
    cr_assert_not (is_closing (executor));
    cr_assert_null (pxi_executors_resume (agent, &again), "only once");
    resting_agent_free (agent);
}

Test (rest, is_not_over_for_another_job_or_module)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job job = job_of (2, 1), other = job_of (2, 2), of_other = job_of (3, 1);
    pxi_agent_job same_id = job_of (2, 1);
    same_id.module = &other_module;
    pxi_executors_rest (executes (agent, &job));
    cr_assert_null (pxi_executors_resume (agent, &other));
    cr_assert_null (pxi_executors_resume (agent, &of_other));
    cr_assert_null (pxi_executors_resume (agent, &same_id));
    cr_assert_eq (agent->n_resting, 1);
    resting_agent_free (agent);
}

Test (rest, is_not_for_roots_nor_for_who_goes_nor_for_what_still_ends)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job job = job_of (1, 1);
    pxi_agent_executor *root = executes (agent, &job);
    pxi_executors_rest (root);
    cr_assert (is_closing (root), "a root's job does not come back");
    job = job_of (2, 1);
    for (int i = 0; i < 3; i++) {
        pxi_agent_run run;
        pxi_list_init (&run.in_executor);
        pxi_agent_executor *executor = executes (agent, &job);
        agent->draining = i == 0;
        agent->ending = i == 1;
        if (i == 2)
            pxi_list_add_last (&executor->runs, &run.in_executor);
        pxi_executors_rest (executor);
        cr_assert (is_closing (executor), "%d", i);
        cr_assert_null (job.executor);
        pxi_list_remove (&run.in_executor);
    }
    cr_assert_eq (agent->n_resting, 0);
    resting_agent_free (agent);
}

Test (rest, is_for_four_at_most)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job jobs[5];
    for (uint64_t i = 0; i < 5; i++) {
        jobs[i] = job_of (2, i);
        pxi_agent_executor *executor = executes (agent, &jobs[i]);
        pxi_executors_rest (executor);
        cr_assert_eq (is_closing (executor), i == 4);
    }
    cr_assert_eq (agent->n_resting, 4);
    resting_agent_free (agent);
}

Test (rest, ends_when_everything_is_closed)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job job = job_of (2, 1), at_work = job_of (2, 2);
    pxi_agent_executor *resting = executes (agent, &job), *working = executes (agent, &at_work);
    pxi_executors_rest (resting);
    pxi_jobs_close_all (agent);
    cr_assert (is_closing (resting));
    cr_assert (is_closing (working));
    cr_assert_eq (agent->n_resting, 0);
    cr_assert_null (pxi_executors_resume (agent, &job), "what is closing does not come back");
    pxi_jobs_close_all (agent); /* nor is it closed twice */
    cr_assert (is_closing (resting));
    resting_agent_free (agent);
}

Test (rest, is_not_over_for_whose_process_has_died)
{
    pxi_agent *agent = resting_agent ();
    pxi_agent_job job = job_of (2, 1);
    pxi_agent_executor *executor = executes (agent, &job);
    pxi_agent_process process = {.executor = executor};
    executor->process = &process;
    pxi_executors_rest (executor);
    process.dead = true;
    cr_assert_null (pxi_executors_resume (agent, &job));
    cr_assert_eq (agent->n_resting, 1);
    pxi_executors_free (executor); /* its death is told */
    cr_assert_eq (agent->n_resting, 0);
    cr_assert_null (process.executor);
    resting_agent_free (agent);
}

/* ---- specification --------------------------------------------------------------------------- */

static pxi_bytes *encoded (const px_point_number *numbers, size_t n, int trace, int32_t otherwise)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    pxi_bytes *bytes = NULL;
    options.numbers = numbers;
    options.n_numbers = n;
    options.trace = trace;
    options.fixed_numbers = !trace;
    cr_assert_eq (pxi_spec_encode (&options, otherwise, otherwise == 16, &bytes, NULL), PX_OK);
    return bytes;
}

Test (spec, comes_back_as_it_was)
{
    const px_point_number numbers[] = {
        {"uts.children", 3}, {"a", 0}, {"b.c", PX_NUMBER_DEFAULT}, {PXI_SPEC_REST, 7000}};
    pxi_spec spec;
    pxi_bytes *bytes = encoded (numbers, 4, 1, 16);
    cr_assert (pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), &spec));
    cr_assert (spec.trace && spec.default_rises && !spec.fixed_numbers);
    cr_assert_eq (spec.branch_number, 16);
    cr_assert_eq (spec.rest_ms, 7000);
    cr_assert_eq (spec.n_points, 4);
    for (uint32_t i = 0; i < 4; i++) {
        cr_assert_str_eq (spec.points[i], numbers[i].point);
        cr_assert_eq (spec.numbers[i], numbers[i].number);
    }
    pxi_bytes_release (bytes);
    TEST_NO_LEAKS ();
}

Test (spec, carries_the_choice_of_nested_loops_without_a_branch_point)
{
    pxi_spec spec = {.nests_loops = true};
    pxi_executor_config config = {0};
    pxi_bytes *bytes = encoded (NULL, 0, 1, 16);
    cr_assert (pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), &spec));
    cr_assert (!spec.nests_loops);
    cr_assert_eq (pxi_spec_set (&bytes, PXI_SPEC_NESTS, NULL), PX_OK);
    cr_assert (pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), &spec));
    pxi_spec_configure (&spec, NULL, &config);
    cr_assert (config.nests_loops && config.n_points == 0);
    pxi_bytes_release (bytes);
    TEST_NO_LEAKS ();
}

Test (spec, refuses_what_an_application_got_wrong)
{
    char long_name[100] = {0};
    memset (long_name, 'x', sizeof long_name - 1);
    const struct {
        px_point_number number;
        size_t n;
        px_err err;
    } cases[] = {
        {{"", 1}, 1, PX_EINVAL},
        {{NULL, 1}, 1, PX_EINVAL},
        {{long_name, 1}, 1, PX_EINVAL},
        {{"p", -2}, 1, PX_EINVAL},
        {{"p", PX_TUNABLE_MAX + 1}, 1, PX_EINVAL},
        {{"p", PX_TUNABLE_MAX}, 1, PX_OK},
        {{"p", 1}, PXI_SPEC_POINTS_MAX + 1, PX_EFULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        px_point_number many[PXI_SPEC_POINTS_MAX + 1];
        for (size_t k = 0; k < cases[i].n; k++)
            many[k] = cases[i].number;
        px_job_options options = PX_JOB_OPTIONS_INIT;
        options.numbers = many;
        options.n_numbers = cases[i].n;
        pxi_bytes *bytes = NULL;
        char why[PX_WHY_SIZE] = "";
        cr_assert_eq (pxi_spec_encode (&options, 1, false, &bytes, why), cases[i].err, "case %zu",
                      i);
        cr_assert_eq (bytes != NULL, cases[i].err == PX_OK, "case %zu", i);
        cr_assert (cases[i].err == PX_OK || why[0], "case %zu says nothing", i);
        pxi_bytes_release (bytes);
    }
    TEST_NO_LEAKS ();
}

Test (spec, brings_values_of_any_bytes)
{
    static const size_t sizes[] = {1, 54, 55, 56, 300, PX_GLOBALS_SIZE_MAX};
    uint8_t values[PX_GLOBALS_SIZE_MAX];
    pxi_spec spec;
    const px_job_options options = PX_JOB_OPTIONS_INIT;
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        pxi_bytes *bytes = NULL;
        cr_assert_eq (pxi_spec_encode (&options, 3, false, &bytes, NULL), PX_OK);
        for (size_t at = 0; at < sizes[i]; at++)
            values[at] = (uint8_t)(at / 3 * i);
        cr_assert_eq (pxi_spec_set_values (&bytes, values, sizes[i], NULL), PX_OK);
        cr_assert_eq (pxi_spec_set_start (&bytes, 7, NULL), PX_OK);
        cr_assert (pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), &spec));
        cr_expect_eq (spec.values_size, sizes[i]);
        cr_expect_eq (memcmp (spec.values, values, sizes[i]), 0, "%zu bytes", sizes[i]);
        cr_expect_eq (spec.n_points, 1, "no points of these names are left");
        cr_expect (spec.values_key);
        pxi_bytes_release (bytes);
    }
}

Test (spec, opens_with_its_own_secret_only)
{
    const px_point_number number = {"uts.children", 3};
    px_point_number many[PXI_SPEC_POINTS_MAX];
    char why[PX_WHY_SIZE] = "";
    pxi_spec spec;
    const pxi_submitter submitter = {"a name of 31 bytes, the longest", 0xfedcba98};
    pxi_submitter read;
    pxi_bytes *bytes = encoded (&number, 1, 0, 16);
    cr_expect_not (pxi_spec_opens (bytes, 7));
    cr_expect_not (pxi_spec_submitter (bytes, &read));
    cr_expect_not (pxi_spec_submitter (NULL, &read));
    cr_assert_eq (pxi_spec_lock (&bytes, 7, &submitter, why), PX_OK);
    cr_expect (pxi_spec_opens (bytes, 7));
    cr_expect_not (pxi_spec_opens (bytes, 8));
    cr_assert (pxi_spec_submitter (bytes, &read));
    cr_expect (read.unix_s == submitter.unix_s && strcmp (read.peer, submitter.peer) == 0);
    cr_assert (pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), &spec));
    cr_expect_str_eq (spec.points[0], number.point);
    pxi_bytes_release (bytes);
    for (uint32_t i = 0; i < PXI_SPEC_POINTS_MAX; i++)
        many[i] = number;
    bytes = encoded (many, PXI_SPEC_POINTS_MAX, 0, 16);
    cr_expect_eq (pxi_spec_lock (&bytes, 7, &submitter, why), PX_EFULL);
    cr_expect (why[0]);
    pxi_bytes_release (bytes);
    TEST_NO_LEAKS ();
}

/* Every cut, every longer form, and every byte turned over: refused, or still a specification. */
Test (spec, survives_strangers_bytes)
{
    const px_point_number numbers[] = {{"uts.children", 3}, {"second", 5}};
    pxi_spec spec;
    pxi_bytes *bytes = encoded (numbers, 2, 0, 16);
    size_t size = pxi_bytes_size (bytes);
    uint8_t *copy = calloc (1, size + 1);
    for (size_t cut = 0; cut <= size + 1; cut++) {
        memcpy (copy, pxi_bytes_data (bytes), size);
        cr_assert_eq (pxi_spec_decode (copy, cut, &spec), cut == size, "cut at %zu", cut);
    }
    for (size_t at = 0; at < size; at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            copy[at] ^= (uint8_t)(1u << bit);
            if (pxi_spec_decode (copy, size, &spec))
                cr_assert_leq (spec.n_points, PXI_SPEC_POINTS_MAX);
            copy[at] ^= (uint8_t)(1u << bit);
        }
    }
    free (copy);
    pxi_bytes_release (bytes);
    TEST_NO_LEAKS ();
}

/* ---- frames ---------------------------------------------------------------------------------- */

static void open_pipes (pxi_pipe pipes[2], uint64_t part_size_max)
{
    int fds[2];
    cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    for (int i = 0; i < 2; i++)
        cr_assert_eq (pxi_pipe_init (&pipes[i], fds[i], part_size_max), PX_OK);
}

static pxi_frame make_frame (uint64_t run, size_t first, size_t second)
{
    pxi_frame frame = {.header = {.kind = PXI_FRAME_NOTICE, .run = run, .n_parts = 3}};
    frame.header.meta_size = 5;
    frame.meta = strdup ("meta");
    frame.parts[0] = pxi_bytes_new (first);
    memset (pxi_bytes_data (frame.parts[0]), (int)run, first);
    frame.parts[2] = pxi_bytes_new (second);
    memset (pxi_bytes_data (frame.parts[2]), (int)run + 1, second);
    return frame;
}

static void check_frame (const pxi_frame *frame, uint64_t run, size_t first, size_t second)
{
    cr_assert_eq (frame->header.run, run);
    cr_assert_str_eq (frame->meta, "meta");
    cr_assert_eq (pxi_bytes_size (frame->parts[0]), first);
    cr_assert_null (frame->parts[1], "a missing part is not an empty one");
    cr_assert_not_null (frame->parts[2]);
    cr_assert_eq (pxi_bytes_size (frame->parts[2]), second);
    const uint8_t *bytes = pxi_bytes_data (frame->parts[0]);
    for (size_t i = 0; i < first; i++)
        cr_assert_eq (bytes[i], (uint8_t)run);
}

Test (pipe, carries_small_and_large_frames_through_a_full_socket)
{
    const size_t sizes[][2] = {{0, 0}, {1, 0}, {10, 100000}, {3 << 20, 7}, {65535, 65536}};
    enum { N = sizeof sizes / sizeof *sizes };
    pxi_pipe pipes[2];
    open_pipes (pipes, 4 << 20);
    for (uint64_t i = 0; i < N; i++) {
        pxi_frame frame = make_frame (i, sizes[i][0], sizes[i][1]);
        cr_assert (pxi_pipe_send (&pipes[0], &frame));
    }
    for (uint64_t i = 0; i < N;) {
        pxi_frame frame = {0};
        cr_assert_neq (pxi_pipe_flush (&pipes[0]), PXI_CHANNEL_CLOSED);
        pxi_channel_state state = pxi_pipe_receive (&pipes[1], &frame);
        cr_assert_neq (state, PXI_CHANNEL_CLOSED);
        if (state == PXI_CHANNEL_DONE) {
            check_frame (&frame, i, sizes[i][0], sizes[i][1]);
            i++;
        }
        pxi_frame_fini (&frame);
    }
    cr_assert_eq (pxi_pipe_flush (&pipes[0]), PXI_CHANNEL_DONE);
    cr_assert_eq (pipes[0].channel.unsent_size, 0);
    pxi_pipe_fini (&pipes[0]);
    pxi_frame none = {0};
    cr_assert_eq (pxi_pipe_receive (&pipes[1], &none), PXI_CHANNEL_CLOSED, "the far end is gone");
    pxi_pipe_fini (&pipes[1]);
    TEST_NO_LEAKS ();
}

Test (pipe, is_closed_by_what_does_not_parse)
{
    const pxi_frame_header good = {
        .version = PXI_PIPE_VERSION, .header_size = sizeof good, .n_parts = 1};
    pxi_frame_header cases[4] = {good, good, good, good};
    cases[0].version++;
    cases[1].header_size--;
    cases[2].meta_size = PXI_PIPE_META_MAX + 1;
    cases[3].n_parts = PXI_PIPE_PARTS_MAX + 1;
    for (int i = 0; i < 5; i++) {
        pxi_pipe pipes[2];
        pxi_frame frame = {0};
        uint64_t part_size = 1001;
        open_pipes (pipes, 1000);
        const pxi_frame_header *header = i < 4 ? &cases[i] : &good;
        cr_assert_eq (write (pipes[0].channel.fd, header, sizeof *header), (ssize_t)sizeof *header);
        cr_assert_eq (write (pipes[0].channel.fd, &part_size, 8), 8); /* case 4: over the limit */
        for (int again = 0; again < 2; again++)
            cr_assert_eq (pxi_pipe_receive (&pipes[1], &frame), PXI_CHANNEL_CLOSED, "case %d", i);
        pxi_pipe_fini (&pipes[0]);
        pxi_pipe_fini (&pipes[1]);
    }
    TEST_NO_LEAKS ();
}

/* ---- traces ---------------------------------------------------------------------------------- */

enum { ROOT = 11, W1 = 21, W2 = 31 };
static const char *const trace_tasks[] = {"one", "two"};

static json_t *draw (const pxi_traced *records, uint32_t n, uint64_t began_ns)
{
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream (&text, &size);
    const pxi_timeline timeline = {.origin = ROOT,
                                   .origin_name = "root",
                                   .began_ns = began_ns,
                                   .module_name = "module",
                                   .task_names = trace_tasks,
                                   .n_task_names = 2,
                                   .records = records,
                                   .n_records = n};
    cr_assert_eq (pxi_timeline_write (&timeline, file), PX_OK);
    fclose (file);
    json_error_t error;
    json_t *drawn = json_loads (text, 0, &error);
    cr_assert_not_null (drawn, "%s in line %d: %s", error.text, error.line, text);
    free (text);
    return drawn;
}

static double real (const json_t *event, const char *name)
{
    return json_number_value (json_object_get (event, name));
}

/* The only event of this phase and, if given, category or name. */
static json_t *event_of (const json_t *drawn, const char *phase, const char *name, uint64_t subtask)
{
    json_t *event, *found = NULL;
    size_t i;
    char text[24];
    snprintf (text, sizeof text, "%llu", (unsigned long long)subtask);
    json_array_foreach (json_object_get (drawn, "traceEvents"), i, event) {
        const char *cat = json_string_value (json_object_get (event, "cat"));
        const char *its = json_string_value (json_object_get (event, "name"));
        const char *of =
            json_string_value (json_object_get (json_object_get (event, "args"), "subtask"));
        if (strcmp (json_string_value (json_object_get (event, "ph")), phase) != 0 ||
            (strcmp (cat ? cat : "", name) != 0 && strcmp (its, name) != 0) ||
            (subtask && (!of || strcmp (of, text) != 0)))
            continue;
        cr_assert_null (found, "two of %s %s", phase, name);
        found = event;
    }
    return found;
}

/* Two hosts' clocks that have nothing in common with the root's: each is placed by its master's, within
 * half of the shortest way there and back (100 us here). */
Test (trace, places_clocks_of_other_hosts, .timeout = 20)
{
    enum { US = 1000 };
    const uint64_t at1 = UINT64_C (77) << 40, at2 = 5000 * US, at = UINT64_C (9) << 30;
    const pxi_traced records[] = {
        {W1, W2, {7, 1}, at2, at2 + 800 * US, 0, PXI_RESULT_OK, false, "w2"},
        {ROOT, W1, {1, 1}, at + 1000 * US, at + 9000 * US, 0, PXI_RESULT_OK, true, "w1"},
        {ROOT, W1, {1, 1}, at1 + 3000 * US, at1 + 8000 * US, 0, PXI_RESULT_OK, false, "w1"},
        {ROOT, W1, {2, 1}, at + 2000 * US, at + 7100 * US, 1, PXI_RESULT_OK, true, "w1"},
        {ROOT, W1, {2, 1}, at1 + 2050 * US, at1 + 7050 * US, 1, PXI_RESULT_OK, false, "w1"},
        {W1, W2, {7, 1}, at1 + 4000 * US, at1 + 4900 * US, 0, PXI_RESULT_OK, true, "w2"},
    };
    json_t *drawn = draw (records, 6, at);
    cr_assert_float_eq (real (event_of (drawn, "X", "run", 2), "ts"), 2050, 50.1);
    cr_assert_float_eq (real (event_of (drawn, "X", "run", 1), "ts"), 3000, 50.1);
    cr_assert_float_eq (real (event_of (drawn, "X", "run", 7), "ts"), 4050, 100.1);
    cr_assert_float_eq (real (event_of (drawn, "X", "sent", 7), "ts"), 4000, 50.1);
    json_t *sums = json_object_get (drawn, "otherData");
    cr_assert_eq (json_integer_value (json_object_get (sums, "one_sided")), 0);
    cr_assert_eq (json_integer_value (json_object_get (sums, "left_out")), 0);
    json_decref (drawn);
    TEST_NO_LEAKS ();
}

Test (trace, marks_what_was_redone_cancelled_late_and_lost, .timeout = 20)
{
    const pxi_traced records[] = {
        {ROOT, W1, {1, 1}, 100, 500, 0, PXI_RESULT_LOST, true, "?"}, /* heard of from one side */
        {ROOT, W2, {1, 3}, 600, 900, 0, PXI_RESULT_OK, true, "w2"},
        {ROOT, W2, {1, 3}, 650, 850, 0, PXI_RESULT_OK, false, "w2"},
        {ROOT, W2, {4, 1}, 600, 900, 0, PXI_TRACED_CANCELLED, true, "w2"},
        {ROOT, W2, {4, 1}, 650, 950, 0, PXI_RESULT_OK, false, "w2"},
        {ROOT, W2, {5, 2}, 600, 1000, 0, PXI_TRACED_CANCELLED, true, "w2"},
        {ROOT, W2, {5, 2}, 650, 990, 0, PXI_TRACED_CANCELLED, false, "w2"},
        {W1, 99, {6, 1}, 100, 200, 0, PXI_RESULT_OK, false, "w9"}, /* nothing places its clock */
    };
    json_t *drawn = draw (records, 8, 0);
    json_t *late = event_of (drawn, "i", "late", 0);
    json_t *other = event_of (drawn, "X", "run", 5),
           *cancelled = event_of (drawn, "i", "cancelled", 0);
    json_t *redone = event_of (drawn, "i", "redone", 0), *lost = event_of (drawn, "i", "lost", 0);
    cr_assert (late && cancelled && redone && lost && other);
    cr_assert_eq (real (redone, "ts"), real (event_of (drawn, "X", "run", 1), "ts"));
    cr_assert_float_eq (real (lost, "ts"), 0.5, 1e-9);
    json_t *first = event_of (drawn, "X", "run", 4);
    cr_assert_neq (real (first, "tid"), real (other, "tid"), "both at once, in two lanes");
    cr_assert_eq (real (first, "pid"), real (other, "pid"));
    json_t *sums = json_object_get (drawn, "otherData");
    cr_assert_eq (json_integer_value (json_object_get (sums, "one_sided")), 2);
    cr_assert_eq (json_integer_value (json_object_get (sums, "left_out")), 1);
    json_decref (drawn);
    TEST_NO_LEAKS ();
}

Test (trace, awaits_the_other_record_of_each_remote_attempt)
{
    static const struct {
        pxi_traced record;
        uint32_t n_awaited;
    } steps[] = {
        {{ROOT, ROOT, {0, 1}, .end = PXI_RESULT_OK}, 0},
        {{W1, W2, {1, 1}, .end = PXI_TRACED_CANCELLED, .sent = true}, 1}, /* a nested loser */
        {{ROOT, W2, {1, 1}, .end = PXI_RESULT_LOST, .sent = true}, 1},
        {{ROOT, W2, {1, 1}, .end = PXI_TRACED_CANCELLED}, 1}, /* not the loser's record */
        {{ROOT, W1, {2, 1}, .end = PXI_RESULT_RETURNED, .sent = true}, 1},
        {{W2, ROOT, {3, 1}, .end = PXI_RESULT_OK}, 2},
        {{W1, W2, {1, 1}, .end = PXI_TRACED_CANCELLED}, 1},
        {{W2, ROOT, {3, 1}, .end = PXI_RESULT_OK, .sent = true}, 0},
    };
    const char *names[] = {"one"};
    const pxi_module module = {.name = "module", .n_tasks = 1, .task_names = names};
    pxi_root *root = pxi_root_new (&module, 0, true);
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        pxi_root_trace_add (root, &steps[i].record);
        cr_assert_eq (root->n_awaited, steps[i].n_awaited, "after record %zu", i);
    }
    pxi_root_release (root);
    TEST_NO_LEAKS ();
}

Test (trace, has_a_bound_and_counts_what_is_over_it)
{
    char path[] = "/tmp/peerexec-trace-XXXXXX";
    close (mkstemp (path));
    const char *names[] = {"one", "two"};
    const pxi_module module = {.name = "module", .n_tasks = 2, .task_names = names};
    pxi_root *root = pxi_root_new (&module, 1, true);
    root->id.origin = ROOT;
    for (uint64_t i = 0; i < PXI_TRACE_MAX + 10; i++)
        pxi_root_trace_add (root, &(pxi_traced){.master = ROOT,
                                                .worker = ROOT,
                                                .key = {i, 1},
                                                .begin_ns = root->started_ns + 10 * i,
                                                .end_ns = root->started_ns + 10 * i + 5});
    pxi_root_trace_left_out (root, 7);
    cr_assert_leq (root->traced_capacity * sizeof *root->traced, 6 << 20, "as is documented");
    cr_assert_eq (pxi_root_trace_write (root, path), PX_OK);
    json_t *drawn = json_load_file (path, 0, NULL);
    json_t *sums = json_object_get (drawn, "otherData");
    cr_assert_eq (json_integer_value (json_object_get (sums, "left_out")), 17);
    cr_assert_gt (json_array_size (json_object_get (drawn, "traceEvents")), PXI_TRACE_MAX);
    json_decref (drawn);
    pxi_root_trace_end (root);
    cr_assert_null (root->traced);
    pxi_root_release (root);
    unlink (path);
    TEST_NO_LEAKS ();
}

/* ---- roots ------------------------------------------------------------------------------------ */

Test (root, that_succeeds_tells_what_was_done_in_another_way)
{
    const char *names[] = {"one"};
    const pxi_module module = {.name = "module", .n_tasks = 1, .task_names = names};
    px_failure note = {.code = PX_EFAILED,
                       .attempt = 1,
                       .task = "module.one",
                       .peer = "a",
                       .file = "one.cl",
                       .line = 3,
                       .message = "no such type"};
    pxi_outcome done = {PX_OK, pxi_bytes_copy ("yes", 3), NULL};
    done.chain = pxi_chain_encode (&(pxi_chain){.failures = &note, .n_failures = 1});
    pxi_root *root = pxi_root_new (&module, 0, false);
    pxi_root_finish (root, &done, "a", NULL);
    px_outcome outcome;
    cr_assert_eq (pxi_root_wait (root, 0, &outcome), PX_OK);
    cr_assert_eq (outcome.code, PX_OK);
    cr_assert_eq (outcome.bytes_size, 3);
    cr_assert_eq (outcome.n_failures, 1);
    cr_assert_str_eq (outcome.failures[0].message, "no such type");
    pxi_root_release (root);
    TEST_NO_LEAKS ();
}

/* ---- a whole agent ---------------------------------------------------------------------------- */

static pxi_agent *open_agent (const char *keep_results)
{
    pxi_agent *agent = NULL;
    pxi_registry *registry = pxi_registry_new ();
    const pxi_agent_config config = {.name = "whole",
                                     .listen = "",
                                     .slots = 1,
                                     .detect_ns = PXI_SECOND,
                                     .input_size_max = 1 << 16,
                                     .result_size_max = 1 << 17,
                                     .seed = 1,
                                     .keep_results = keep_results,
                                     .keep_results_size = 1 << 20};
    cr_assert_eq (pxi_agent_new (&config, false, NULL, 0, &registry, &agent, NULL), PX_OK);
    return agent;
}

static void read_limits (pxi_agent *agent, void *limits)
{
    *(pxi_limits *)limits = agent->program.limits;
}

Test (agent, gives_new_limits_to_executors_that_start_later)
{
    pxi_agent *agent = open_agent (NULL);
    pxi_limits found;
    const pxi_agent_config other = {.name = "whole",
                                    .job_memory = 11 << 20,
                                    .job_processes = 12,
                                    .task_ns = 13 * PXI_MS,
                                    .task_files = 14};
    cr_assert_eq (pxi_agent_reload (agent, &other, NULL, NULL), PX_OK);
    pxi_agent_call (agent, read_limits, &found);
    cr_expect_eq (found.job_memory_mib, 11);
    cr_expect_eq (found.job_processes, 12);
    cr_expect_eq (found.task_ms, 13);
    cr_expect_eq (found.task_files, 14);
    pxi_agent_close (&agent, 0);
    TEST_NO_LEAKS ();
}

static const pxi_request_name kept_name = {{1, 2}};

static void keep_result (pxi_agent *agent, void *unused)
{
    pxi_bytes *value = pxi_bytes_copy ("value", 5);
    pxi_recall_keep (agent, &kept_name, value, PXI_RECALL_MIN_NS);
    pxi_bytes_release (value);
}

/* Another peer asks for the result. */
static void ask_for_result (pxi_agent *agent, void *n_held)
{
    const pxi_request_note note = {.name = kept_name, .word = PXI_REQUEST_WANTED};
    const pxi_message message = {.kind = PXI_REQUEST,
                                 .from = 9,
                                 .from_incarnation = 1,
                                 .to = agent->id,
                                 .to_incarnation = agent->incarnation,
                                 .request = {.notes = &note, .n_notes = 1}};
    pxi_bytes *frame = pxi_codec_encode (&message);
    pxi_mail_received (agent, 1, &frame, 1);
    *(uint32_t *)n_held = agent->recalls->n_held;
}

static void count_held (pxi_agent *agent, void *n_held)
{
    *(uint32_t *)n_held = agent->recalls->n_held;
}

Test (agent, holds_a_message_only_until_the_disk_has_answered, .timeout = 20)
{
    char folder[] = "/tmp/peerexec-agent-XXXXXX", command[64];
    uint32_t n_held = 0;
    cr_assert_not_null (mkdtemp (folder));
    pxi_agent *agent = open_agent (folder);
    pxi_agent_call (agent, keep_result, NULL);
    while (!n_held) /* the store writes in the background */
        pxi_agent_call (agent, ask_for_result, &n_held);
    while (n_held)
        pxi_agent_call (agent, count_held, &n_held);
    pxi_agent_close (&agent, 0);
    snprintf (command, sizeof command, "rm -r %s", folder);
    cr_assert_eq (system (command), 0);
}
