/* Waits without a timeout end by each of their events, whether it comes before or during the wait. */
#include <dirent.h>
#include <poll.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "base/delay.h"
#include "exec/pool.h"
#include "exec_rig.h"

enum { POLL, PARK, SLEEP, N_WAYS };

static px_task *_Atomic waiter;
static atomic_uint n_returns;

static px_err block (px_task *task, uint64_t way)
{
    return way == POLL   ? px_task_poll (task, NULL, 0, PX_FOREVER)
           : way == PARK ? px_task_park (task, PX_FOREVER)
                         : px_task_sleep (task, PX_FOREVER);
}

static void await_waiters (pxi_pool *pool, uint32_t wanted)
{
    for (uint32_t n = 0; n != wanted; sched_yield ()) {
        n = 0;
        pthread_mutex_lock (&pool->lock);
        PXI_LIST_EACH_OF (pxi_pool_run, one, in_pool, &pool->runs)
            n += one->n_waiters;
        pthread_mutex_unlock (&pool->lock);
    }
}

static px_err waits (px_task *task, const void *input, size_t input_size)
{
    for (waiter = task; !px_task_cancelled (task); n_returns++)
        block (task, number_in (input));
    return PX_OK;
}

static px_err joins (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "test.joins", NULL, &branch));
    PX_TRY (px_branch_add (branch, waits, input, input_size));
    return px_branch_join (branch);
}

/* The return cancels the branch. */
static px_err abandons (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "test.abandons", NULL, &branch));
    PX_TRY (px_branch_add (branch, joins, input, input_size));
    await_waiters (task->fiber->pool, 1);
    return PX_OK;
}

static px_err improves (px_task *task, const void *input, size_t input_size)
{
    (void)px_best (task, "best", 1);
    return PX_OK;
}

static px_err comes_late (px_task *task, const void *input, size_t input_size)
{
    px_task_wake (task);
    PX_TRY (block (task, number_in (input)));
    improves (task, NULL, 0);
    return block (task, number_in (input));
}

static px_err reads (px_task *task, const void *input, size_t input_size)
{
    int ends[2];
    struct pollfd fds[40];
    const size_t n = number_in (input);
    cr_assert_eq (pipe (ends), 0);
    for (size_t i = 0; i < n; i++)
        fds[i] = (struct pollfd){i + 1 < n ? -1 : ends[0], POLLIN, POLLERR};
    cr_assert_eq (px_task_poll (task, fds, n, 1000), PX_ETIMEOUT);
    cr_assert_eq (px_task_park (task, 1000), PX_ETIMEOUT);
    cr_assert_eq (px_task_poll (task, NULL, n, 0), PX_EINVAL);
    cr_assert_eq (write (ends[1], "", 1), 1);
    cr_assert_eq (px_task_poll (task, fds, n, PX_FOREVER), PX_OK);
    for (size_t i = 0; i < n; i++)
        cr_assert_eq (fds[i].revents, i + 1 < n ? 0 : POLLIN);
    close (ends[0]);
    close (ends[1]);
    return PX_OK;
}

/* The first of two such runs ends only if it lets the second one run. */
static px_err yields (px_task *task, const void *input, size_t input_size)
{
    for (n_returns++; n_returns < 2;)
        px_task_yield (task);
    return PX_OK;
}

enum { WAITS, JOINS, ABANDONS, IMPROVES, COMES_LATE, READS, YIELDS, N };
static const char *const NAMES[] = {"waits", "joins", "abandons", "improves",
                                    "late",  "reads", "yields"};
static px_task_fn *const FUNCTIONS[] = {waits,      joins, abandons, improves,
                                        comes_late, reads, yields};

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N};
}

static struct rig *begin (uint32_t slots)
{
    n_returns = 0;
    return rig_new (slots, 256 << 10);
}

static void expect_end (struct rig *rig, px_err code)
{
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.outcome.code, code);
    pxi_notice_release (&notice);
}

static void stop (struct rig *rig, uint64_t id)
{
    submit (rig, PXI_COMMAND (STOP, stop, .run = id));
    expect_end (rig, PX_ECANCELLED);
}

static void await_returns (struct rig *rig, uint32_t n)
{
    while (n_returns < n)
        sched_yield ();
    await_waiters ((pxi_pool *)rig->pool, 1);
}

Test (exec_wait, the_end_of_its_run_or_of_an_ancestors_branch_wakes_a_task_once)
{
    for (uint64_t way = 0; way < N_WAYS; way++) {
        struct rig *rig = begin (2);
        start (rig, WAITS, way);
        await_returns (rig, 0);
        stop (rig, 1);
        run (rig, ABANDONS, way);
        cr_assert_eq (n_returns, 2);
        rig_free (rig);
    }
}

Test (exec_wait, a_thread_a_best_value_and_the_agent_wake_a_task_once)
{
    for (uint64_t way = POLL; way <= PARK; way++) {
        struct rig *rig = begin (way == PARK ? 1 : 2); /* a parked task has no slot */
        start (rig, WAITS, way);
        await_returns (rig, 0);
        px_task_wake (waiter);
        await_returns (rig, 1);
        run (rig, IMPROVES, 0);
        await_returns (rig, 2);
        submit (rig, PXI_COMMAND (STOP, stop, .run = 0));
        await_returns (rig, 3);
        stop (rig, 1);
        cr_assert_eq (n_returns, 4);
        rig_free (rig);
    }
}

Test (exec_wait, an_event_before_the_call_is_not_lost)
{
    for (uint64_t way = POLL; way <= PARK; way++) {
        struct rig *rig = begin (1);
        run (rig, COMES_LATE, way);
        rig_free (rig);
    }
}

Test (exec_wait, descriptors_and_timeouts_are_reported)
{
    struct rig *rig = begin (1);
    for (uint64_t n = 1; n <= 40; n++)
        run (rig, READS, n);
    rig_free (rig);
}

static double short_limit (const void *input, size_t size)
{
    return 0.02;
}

Test (exec_wait, a_time_limit_ends_the_wait)
{
    static const px_cost_def limited = {.limit_s = short_limit};
    static const px_cost_def *const costs[N] = {&limited};
    rig_costs = costs;
    struct rig *rig = begin (1);
    rig_costs = NULL;
    for (uint64_t way = 0; way < N_WAYS; way++) {
        start (rig, WAITS, way);
        expect_end (rig, PX_ETIMEOUT);
    }
    rig_free (rig);
}

static int count_descriptors (void)
{
    int n = 0;
    DIR *all = opendir ("/proc/self/fd");
    while (all && readdir (all))
        n++;
    if (all)
        closedir (all);
    return n;
}

Test (exec_wait, many_tasks_share_few_descriptors)
{
    enum { SLOTS = 64 };
    const int before = count_descriptors ();
    struct rig *rig = begin (SLOTS);
    for (int i = 0; i < SLOTS; i++)
        start (rig, WAITS, POLL);
    await_waiters ((pxi_pool *)rig->pool, SLOTS);
    cr_assert_eq (count_descriptors (), before + SLOTS / 16);
    for (uint64_t id = 1; id <= SLOTS; id++)
        stop (rig, id);
    rig_free (rig);
    cr_assert_eq (count_descriptors (), before);
}

Test (exec_wait, a_task_is_cancelled_without_a_free_descriptor)
{
    struct rlimit limit;
    struct rig *rig = begin (1);
    run (rig, IMPROVES, 0); /* starts the thread */
    getrlimit (RLIMIT_NOFILE, &limit);
    cr_assert_eq (setrlimit (RLIMIT_NOFILE, &(struct rlimit){3, limit.rlim_max}), 0);
    start (rig, WAITS, POLL);
    await_returns (rig, 0);
    stop (rig, rig->runs);
    setrlimit (RLIMIT_NOFILE, &limit);
    cr_assert_null (((pxi_pool *)rig->pool)->event_fds);
    rig_free (rig);
}

#if PXI_DELAY_POINTS
static struct rig *stopped;

static void stop_before_blocking (const char *point)
{
    if (!strcmp (point, "task.block"))
        submit (stopped, PXI_COMMAND (STOP, stop, .run = stopped->runs));
}

Test (exec_wait, a_cancellation_after_the_last_check_is_not_lost)
{
    pxi_delay_set_handler (stop_before_blocking);
    stopped = begin (1);
    for (uint64_t way = 0; way < N_WAYS; way++) {
        start (stopped, WAITS, way);
        expect_end (stopped, PX_ECANCELLED);
    }
    rig_free (stopped);
    pxi_delay_set_handler (NULL);
}
#endif

Test (exec_wait, a_task_yields_its_only_slot_to_a_new_run)
{
    struct rig *rig = begin (1);
    start (rig, YIELDS, 0);
    while (!n_returns)
        sched_yield ();
    start (rig, YIELDS, 0);
    expect_end (rig, PX_OK);
    expect_end (rig, PX_OK);
    rig_free (rig);
}
