/* The tasks of the job of loops on the submitter. None of them runs items of this process. The root only owns the
 * branches (exec/proxy.h), and parks, so it holds no slot. */
#include "snapshot/job.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include <peerexec/publish.h>
#include <peerexec/wait.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/print.h"
#include "exec/branch.h"
#include "snapshot/worker/worker.h"

#define READING_DELAY_NS (10 * PXI_MS) /* in which the next loop often starts */
#define READING_CHECK_NS (100 * PXI_MS)
#define READING_START_NS (10 * PXI_SECOND) /* a worker that is gone must not keep the snapshot */

typedef struct repeat {
    pxi_list in_master;
    px_task *task;
} repeat;

/* A peer with a master is a guest, so all its tasks belong to its own jobs. */
static pxi_master *master_of (const px_task *task)
{
    return task->fiber->pool->config.module->master;
}

void pxi_master_wake_locked (pxi_master *master)
{
    PXI_LIST_EACH_OF (const repeat, one, in_master, &master->repeats)
        px_task_wake (one->task);
}

void pxi_master_close_locked (pxi_round *round)
{
    if (!pxi_list_holds (&round->in_master))
        return;
    pxi_list_remove (&round->in_master);
    pxi_proxy_close (&round->proxy);
    pxi_master_wake_locked (round->master);
}

/* ---- chunks ----------------------------------------------------------------------------------- */

/* The core repeats a remote chunk here. Its attempt lasts until a thread of the loop has run that chunk. It may start
 * after its round has ended. */
static px_err repeat_chunk (pxi_master *master, px_task *task, const pxi_loop_chunk *given)
{
    repeat own = {.task = task};
    pxi_list_init (&own.in_master);
    for (bool is_cancelled = false;;) {
        const pxi_remotes others = pxi_remotes_find (master->agent);
        pthread_mutex_lock (&master->lock);
        pxi_round *round = PXI_LIST_FIND (pxi_round, one, in_master, &master->rounds,
                                          one->snapshot->number == given->snapshot);
        const uint64_t wait_ns =
            round && !is_cancelled ? pxi_round_repeat (round, given->index, &others) : 0;
        pxi_list_remove (&own.in_master);
        if (wait_ns)
            pxi_list_add_last (&master->repeats, &own.in_master);
        pthread_mutex_unlock (&master->lock);
        free (others.all);
        if (!wait_ns)
            return is_cancelled ? PX_ECANCELLED : PX_OK;
        is_cancelled = px_task_park (task, wait_ns) == PX_ECANCELLED;
    }
}

/* For the inner loop of a worker, the submitter is a worker like any other. */
static px_err run_chunk (px_task *task, const void *input, size_t input_size)
{
    pxi_master *master = master_of (task);
    return master && input_size == sizeof (pxi_loop_chunk) && !px_task_shared (task, NULL)
               ? repeat_chunk (master, task, input)
               : pxi_worker_run_chunk (task, input, input_size);
}

#define LEVEL_TASK(name)                                                                           \
    static px_err name (px_task *task, const void *input, size_t input_size)                       \
    {                                                                                              \
        return run_chunk (task, input, input_size);                                                \
    }
PXI_LEVEL_TASKS (LEVEL_TASK)

px_task_fn *pxi_loop_task_at (uint64_t depth)
{
    return PXI_LEVEL_TASK_AT (depth);
}

/* ---- the root --------------------------------------------------------------------------------- */

/* The workers that read ahead from a snapshot. */
typedef struct reading {
    bool is_due[PXI_READERS_MAX]; /* its task has yet to be added */
    size_t n_tasks;
} reading;

/* The task runs here if its worker does not answer in time, as when pages fill the link. It then returns its input. */
static px_err read_ahead (px_task *task, const void *input, size_t input_size)
{
    return master_of (task) ? px_task_return (task, input, input_size)
                            : pxi_worker_read_ahead (task, input, input_size);
}

static px_err end_reader (void *context, uint64_t index, const px_outcome *outcome)
{
    reading *of = context;
    const pxi_loop_chunk *returned = outcome->bytes;
    PXI_ASSERT (of->n_tasks);
    of->n_tasks--;
    if (outcome->bytes_size == sizeof *returned && returned->index < PXI_READERS_MAX)
        of->is_due[returned->index] = true;
    return PX_OK;
}

static void add_readers (reading *of, px_branch branch, const pxi_snapshot *snapshot)
{
    for (size_t i = 0; i < PXI_READERS_MAX; i++) {
        const pxi_loop_chunk input = {.snapshot = snapshot->number, .index = i};
        const px_data anchor = px_data_anchor (snapshot->readers[i].peer);
        if (!of->is_due[i])
            continue;
        of->is_due[i] = false;
        of->n_tasks++; /* first, since the call may react to the task's end */
        of->n_tasks -=
            px_branch_add_data (branch, read_ahead, &input, sizeof input, &anchor, 1) != PX_OK;
    }
}

/* Wait a moment. Return false if the program ends, or if the chunks of a later loop need the slots. */
static bool may_read_on (pxi_master *master, px_task *root, uint64_t wait_ns)
{
    const bool is_cancelled = px_task_park (root, wait_ns) == PX_ECANCELLED;
    pthread_mutex_lock (&master->lock);
    const bool goes_on = !is_cancelled && !master->is_closing && !master->n_rounds;
    pthread_mutex_unlock (&master->lock);
    return goes_on;
}

/* Only a task can ask for pages, so each worker that wants more gets one. Joining them would delay the program's
 * end. The branch has no name, so that reports omit it. */
static void serve_readers (pxi_master *master, px_task *root, pxi_snapshot *snapshot)
{
    const uint64_t until_ns = pxi_clock_ns () + READING_START_NS;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    reading of = {0};
    options.number = PXI_READERS_MAX;
    options.react = end_reader;
    options.react_context = &of;
    if (!may_read_on (master, root, READING_DELAY_NS) ||
        px_branch_open (root, "", &options, &branch) != PX_OK)
        return;
    for (size_t i = 0; i < PXI_READERS_MAX; i++)
        of.is_due[i] = snapshot->readers[i].is_stalled || snapshot->readers[i].wants_more;
    add_readers (&of, branch, snapshot);
    while (of.n_tasks && may_read_on (master, root, READING_CHECK_NS)) {
        pxi_branch_attend (pxi_branch_look_up (branch));
        if (pxi_clock_ns () < until_ns)
            add_readers (&of, branch, snapshot);
    }
    px_branch_close (branch);
}

static px_err loops (px_task *task, const void *input, size_t input_size)
{
    pxi_master *master = master_of (task);
    px_err err = PX_OK;
    if (!master)
        return pxi_worker_run_root (task, input, input_size);
    pthread_mutex_lock (&master->lock);
    master->root = task;
    eventfd_write (master->started_fd, 1);
    while (master->lingering || (err == PX_OK && !master->is_closing)) {
        pxi_snapshot *snapshot = master->lingering;
        pthread_mutex_unlock (&master->lock);
        if (snapshot)
            serve_readers (master, task, snapshot);
        else
            err = px_task_park (task, PX_FOREVER);
        pxi_snapshot_drop (snapshot);
        pthread_mutex_lock (&master->lock);
        master->lingering = snapshot ? NULL : master->lingering;
    }
    PXI_LIST_EACH_OF_SAFE (pxi_round, round, in_master, &master->rounds) {
        pxi_master_close_locked (round);
        pxi_round_stop (round, PXI_ROUND_NOBODY, "", (pxi_stop){.kind = PXI_STOP_FAILURE});
    }
    pxi_proxy_occupy (task, 0);
    master->root = NULL;
    pthread_mutex_unlock (&master->lock);
    return err;
}

/* ---- the module ------------------------------------------------------------------------------- */

static double declared_work (const void *input, size_t size)
{
    return size == sizeof (pxi_loop_chunk) ? ((const pxi_loop_chunk *)input)->work_s : 0;
}

static double declared_bytes (const void *input, size_t size)
{
    return size == sizeof (pxi_loop_chunk) ? ((const pxi_loop_chunk *)input)->result_bytes : 0;
}

#define TASK_DEF(name) &(const px_task_def){#name, name},
#define COST_DEF(name)                                                                             \
    &(const px_cost_def){sizeof (px_cost_def), #name, name, declared_work, declared_bytes, NULL},
static const px_task_def *const tasks[] = {PXI_LEVEL_TASKS (TASK_DEF) TASK_DEF (read_ahead)
                                               TASK_DEF (loops)};
static const px_cost_def *const costs[] = {PXI_LEVEL_TASKS (COST_DEF)};

/* The module has the tasks and the key of the shared object, so that other hosts take that for it. Tuning profiles go
 * by its name and digest, so these are the program's. */
px_err pxi_master_module (pxi_module **module_p, char *why)
{
    static const px_module_def def = {.abi = PX_MODULE_ABI,
                                      .size = sizeof def,
                                      .name = PXI_LOOP_MODULE,
                                      .version = "1",
                                      .tasks_begin = tasks,
                                      .tasks_end = tasks + sizeof tasks / sizeof (px_task_def *),
                                      .costs_begin = costs,
                                      .costs_end = costs + sizeof costs / sizeof (px_cost_def *)};
    const px_err err =
        pxi_module_builtin (&def, pxi_worker_module, pxi_worker_module_size, module_p, why);
    if (err != PX_OK)
        return err;
    pxi_module *module = *module_p;
    module->take_question = pxi_answerer_take;
    module->name = module->builtin_name;
    pxi_format (module->builtin_name, sizeof module->builtin_name, "%.25s-loops",
                program_invocation_short_name);
    for (char *at = module->builtin_name; *at; at++)
        *at = pxi_name_is_valid ((char[]){*at, 0}) ? *at : '_';
    return PX_OK;
}
