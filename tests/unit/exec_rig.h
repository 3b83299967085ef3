/* A pool with the test as its agent: commands go in, notices are waited for. The tasks are those of the
 * test that includes this. */
#ifndef TESTS_UNIT_EXEC_RIG_H
#define TESTS_UNIT_EXEC_RIG_H

#include <criterion/criterion.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <peerexec/spawn.h>

#include "exec/port.h"
#include "leak.h"

enum { NOTICES_MAX = 4096, DEADLINE_S = 30, RIG_TASKS_MAX = 64 };

struct rig_tasks {
    const char *const *names;
    px_task_fn *const *functions;
    uint32_t n;
};

/* The including test's. */
static struct rig_tasks rig_tasks (void);

static uint64_t number_in (const void *input)
{
    uint64_t number;
    memcpy (&number, input, sizeof number);
    return number;
}

struct rig {
    pxi_executor *pool;
    pxi_module module;
    const char *names[RIG_TASKS_MAX];
    const void *functions[RIG_TASKS_MAX];
    const px_cost_def *costs[RIG_TASKS_MAX];
    const px_reuse_def *reuses[RIG_TASKS_MAX];
    pthread_mutex_t lock;
    pthread_cond_t came;
    pxi_notice notices[NOTICES_MAX];
    uint32_t n, read;
    uint64_t runs;
};

/* Called for each notice where it arises: in a thread of the pool, with the pool's lock. NULL = nothing is done. */
static void (*rig_at_notice) (const pxi_notice *notice);

static void notified (void *context, pxi_notice *notice)
{
    struct rig *rig = context;
    if (rig_at_notice)
        rig_at_notice (notice);
    pthread_mutex_lock (&rig->lock);
    cr_assert_lt (rig->n - rig->read, NOTICES_MAX);
    rig->notices[rig->n++ % NOTICES_MAX] = *notice;
    pthread_cond_signal (&rig->came);
    pthread_mutex_unlock (&rig->lock);
}

/* Settings of the pools that are made from here on. */
static bool rig_has_devices;
static const px_cost_def *const *rig_costs;   /* what each task declares; NULL = nothing */
static const px_reuse_def *const *rig_reuses; /* of each task; NULL = no results are shared */
static pxi_bests *rig_bests; /* table for px_best (); NULL = one of the pool's own */

/* No two limits are alike, so that a test sees which one is used. */
static size_t rig_input_max = 1 << 20, rig_result_max = 5 << 18;

static const pxi_module *rig_module (struct rig *rig)
{
    struct rig_tasks tasks = rig_tasks ();
    cr_assert_leq (tasks.n, RIG_TASKS_MAX);
    for (uint32_t i = 0; i < tasks.n; i++) {
        rig->names[i] = tasks.names[i];
        rig->functions[i] = (const void *)(uintptr_t)tasks.functions[i];
        rig->costs[i] = rig_costs ? rig_costs[i] : NULL;
        rig->reuses[i] = rig_reuses ? rig_reuses[i] : NULL;
    }
    rig->module = (pxi_module){.name = "test",
                               .n_tasks = tasks.n,
                               .task_names = rig->names,
                               .task_functions = rig->functions,
                               .task_calls = rig->functions,
                               .cost_of = rig->costs,
                               .reuse_of = rig->reuses};
    return &rig->module;
}

/* Branch points named in the test have no number of their own but for `stays`, NULL = none: 0. */
static struct rig *rig_new_with (uint32_t slots, size_t stack_size, const char *stays)
{
    struct rig *rig = calloc (1, sizeof *rig);
    pthread_mutex_init (&rig->lock, NULL);
    pthread_cond_init (&rig->came, NULL);
    static const int32_t none = 0;
    pxi_executor_config config = {.peer_name = "here",
                                  .peer_id = 9,
                                  .module = rig_module (rig),
                                  .id_base = 1000,
                                  .slots = slots ? slots : 1,
                                  .stack_size = stack_size,
                                  .input_size_max = rig_input_max,
                                  .result_size_max = rig_result_max,
                                  .results_size = 64 << 20,
                                  .branch_number = 16,
                                  .points = &stays,
                                  .numbers = &none,
                                  .n_points = stays ? 1 : 0,
                                  .devices = rig_has_devices,
                                  .bests = rig_bests,
                                  .notify = notified,
                                  .notify_context = rig};
    cr_assert_eq (pxi_pool_new (&config, &rig->pool), PX_OK);
    pxi_command command = PXI_COMMAND (SLOTS, slots, .count = slots);
    rig->pool->ops->submit (rig->pool, &command);
    return rig;
}

__attribute__ ((unused)) static struct rig *rig_new (uint32_t slots, size_t stack_size)
{
    return rig_new_with (slots, stack_size, NULL);
}

static void submit (struct rig *rig, pxi_command command)
{
    rig->pool->ops->submit (rig->pool, &command);
}

/* The next notice of this kind; others before it are dropped. Nobody else has results that a subtask asks for. */
static pxi_notice wait_notice (struct rig *rig, pxi_notice_kind kind)
{
    struct timespec until;
    clock_gettime (CLOCK_REALTIME, &until);
    until.tv_sec += DEADLINE_S;
    for (;;) {
        pthread_mutex_lock (&rig->lock);
        int late = 0;
        while (rig->read == rig->n && !late)
            late = pthread_cond_timedwait (&rig->came, &rig->lock, &until);
        cr_assert (!late, "no notice of kind %d came", kind);
        pxi_notice notice = rig->notices[rig->read++ % NOTICES_MAX];
        pthread_mutex_unlock (&rig->lock);
        if (notice.kind == PXI_NOTE_REQUEST && !notice.request.again)
            submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = notice.request.subtask));
        if (notice.kind == kind)
            return notice;
        cr_assert_neq (notice.kind, PXI_NOTE_FINISHED, "it finished instead");
        pxi_notice_release (&notice);
    }
}

static void start (struct rig *rig, uint32_t task, uint64_t number)
{
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = task, .attempt = 1,
                              .input = pxi_bytes_copy (&number, sizeof number)));
}

__attribute__ ((unused)) static uint64_t run (struct rig *rig, uint32_t task, uint64_t number)
{
    start (rig, task, number);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.run, rig->runs);
    cr_assert_eq (notice.finished.outcome.code, PX_OK, "task %s: %s", rig_tasks ().names[task],
                  px_err_name (notice.finished.outcome.code));
    uint64_t result = notice.finished.outcome.value
                          ? number_in (pxi_bytes_data (notice.finished.outcome.value))
                          : 0;
    pxi_notice_release (&notice);
    return result;
}

__attribute__ ((unused)) static void rig_free (struct rig *rig)
{
    submit (rig, (pxi_command){.kind = PXI_CMD_CLOSE});
    pxi_notice notice = wait_notice (rig, PXI_NOTE_CLOSED);
    pxi_notice_release (&notice);
    rig->pool->ops->destroy (&rig->pool);
    free (rig);
    TEST_NO_LEAKS ();
}

#endif
