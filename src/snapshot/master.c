/* The job's root task parks between rounds, so it holds no slot. The thread that runs a loop hands it a round, and
 * waits until the root is done with it and no subtask of this host uses it any more. */
#include "snapshot/master.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include <peerexec/wait.h>

#include "agent/spec.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "base/thread.h"
#include "exec/state.h"
#include "snapshot/capture.h"
#include "snapshot/item_stack.h"
#include "snapshot/round.h"
#include "snapshot/worker/worker.h"

enum { BAR_MS = 200 };
#define STAND_IN UINT64_MAX /* as the index of a chunk */

/* The shared object that other hosts load, as bytes (meson.build). */
extern const char pxi_worker_module[];
extern const size_t pxi_worker_module_size;

struct pxi_master {
    pid_t process;
    pthread_mutex_t running; /* held by the thread that runs a round, or ends the job */
    pxi_capture *capture;
    px_job *job;
    int job_fd;
    int idle_fd; /* an eventfd, written when the last task leaves a round */
    pthread_mutex_t lock;
    /* Under the lock. */
    px_task *root;            /* NULL = it is not running */
    pxi_branching *branching; /* that tasks may enter; NULL = none */
    uint32_t n_inside;        /* tasks that use it */
    bool is_closing;
};

/* ---- tasks ------------------------------------------------------------------------------------ */

/* A peer with a master is a guest, so all its tasks belong to its own jobs. */
static pxi_master *master_of (const px_task *task)
{
    return task->fiber->pool->config.module->master;
}

static void leave (pxi_master *master, bool is_root)
{
    pthread_mutex_lock (&master->lock);
    if (is_root)
        master->branching = NULL;
    if (!--master->n_inside)
        eventfd_write (master->idle_fd, 1);
    pthread_mutex_unlock (&master->lock);
}

/* A speculative attempt may start after its round has ended. */
static px_err run_chunk (px_task *task, const void *input, size_t input_size)
{
    pxi_master *master = master_of (task);
    const pxi_loop_chunk *chunk = input;
    if (!master)
        return pxi_worker_run_chunk (task, input, input_size);
    pthread_mutex_lock (&master->lock);
    pxi_branching *of = master->branching;
    const bool is_wanted = of && of->snapshot == chunk->snapshot;
    master->n_inside += is_wanted;
    pthread_mutex_unlock (&master->lock);
    if (!is_wanted)
        return PX_OK;
    if (chunk->index == STAND_IN)
        pxi_stragglers_stand_in (of->round->stragglers);
    else
        pxi_branching_run_here (of, chunk);
    leave (master, false);
    return PX_OK;
}

/* Run a round that has stragglers, beside a local branch of their stand-ins. */
static void run_beside_stragglers (pxi_branching *of, px_task *root)
{
    pxi_stragglers *stragglers = of->round->stragglers;
    const pxi_loop_chunk input = {.snapshot = of->snapshot, .index = STAND_IN};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    options.number = 0;
    const px_err opened = px_branch_open (root, "stand-ins", &options, &branch);
    px_err err = opened;
    for (uint32_t i = 1; err == PX_OK && i < stragglers->slots; i++)
        err = px_branch_add (branch, run_chunk, &input, sizeof input);
    if (err == PX_OK)
        pxi_stragglers_await_stand_ins (stragglers);
    else
        pxi_stragglers_await (stragglers, 0);
    pxi_branching_run (of, root, run_chunk);
    if (opened == PX_OK)
        px_branch_close (branch);
}

static px_err run_root (px_task *task, const void *input, size_t input_size)
{
    pxi_master *master = master_of (task);
    if (!master)
        return pxi_worker_run_root (task, input, input_size);
    for (px_err err = PX_OK;; err = px_task_park (task, PX_FOREVER)) {
        pthread_mutex_lock (&master->lock);
        const bool ends = err != PX_OK || master->is_closing;
        pxi_branching *of = ends ? NULL : master->branching;
        master->root = ends ? NULL : task;
        master->n_inside += of != NULL;
        pthread_mutex_unlock (&master->lock);
        if (ends)
            return err;
        if (!of)
            continue;
        if (of->round->stragglers)
            run_beside_stragglers (of, task);
        else
            pxi_branching_run (of, task, run_chunk);
        leave (master, true);
    }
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

/* The module has the tasks and the key of the shared object, so that other hosts take that for it. Tuning profiles go
 * by its name and digest, so these are the program's. */
px_err pxi_master_module (pxi_module **module_p, char *why)
{
    static const px_task_def chunk = {"chunk", run_chunk}, root = {"loops", run_root};
    static const px_task_def *const tasks[] = {&chunk, &root};
    static const px_cost_def cost = {sizeof cost,   "chunk",        run_chunk,
                                     declared_work, declared_bytes, NULL};
    static const px_cost_def *const costs[] = {&cost};
    static const px_module_def def = {.abi = PX_MODULE_ABI,
                                      .size = sizeof def,
                                      .name = PXI_LOOP_MODULE,
                                      .version = "1",
                                      .tasks_begin = tasks,
                                      .tasks_end = tasks + 2,
                                      .costs_begin = costs,
                                      .costs_end = costs + 1};
    const px_err err =
        pxi_module_builtin (&def, pxi_worker_module, pxi_worker_module_size, module_p, why);
    if (err != PX_OK)
        return err;
    pxi_module *module = *module_p;
    module->take_question = pxi_capture_ask;
    module->name = module->builtin_name;
    pxi_format (module->builtin_name, sizeof module->builtin_name, "%.25s-loops",
                program_invocation_short_name);
    for (char *at = module->builtin_name; *at; at++)
        *at = pxi_name_is_valid ((char[]){*at, 0}) ? *at : '_';
    return PX_OK;
}

/* ---- the job ---------------------------------------------------------------------------------- */

/* This is also an exit handler, which runs before that of the peer's tuning has reported on the jobs. */
static void end_job (void *argument)
{
    pxi_master *master = argument;
    px_outcome outcome;
    if (master->process != getpid () || pthread_mutex_trylock (&master->running) != 0)
        return;
    pthread_mutex_lock (&master->lock);
    master->is_closing = true;
    px_task_wake (master->root);
    pthread_mutex_unlock (&master->lock);
    if (master->job)
        px_job_wait (master->job, PX_FOREVER, &outcome);
    px_job_free (&master->job);
    pthread_mutex_unlock (&master->running);
}

static bool open_master (pxi_master *master, pxi_module *module)
{
    pxi_standard_fill ();
    pxi_digest_file ("/proc/self/exe", &module->digest);
    module->file.fd = pxi_descriptor_memory ("peerexec-loop");
    return module->file.fd >= 0 && __cxa_atexit (end_job, master, master) == 0 &&
           pxi_file_write (module->file.fd, pxi_worker_module, pxi_worker_module_size) &&
           (master->idle_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK)) >= 0 &&
           (master->capture = pxi_capture_new ());
}

/* A master without a job remains, so that a failure is not repeated for each loop. */
static px_err start (px_peer *peer, pxi_module *module, char *why)
{
    const px_point_number rest = {PXI_SPEC_REST, PXI_SPEC_REST_ALWAYS};
    px_job_options options = PX_JOB_OPTIONS_INIT;
    char task[PX_TASK_NAME_SIZE];
    pxi_master *master = module->master = calloc (1, sizeof *master);
    if (!master)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    pthread_mutex_init (&master->lock, NULL);
    pthread_mutex_init (&master->running, NULL);
    master->process = getpid ();
    master->idle_fd = -1;
    if (!open_master (master, module))
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot prepare to take snapshots of the program's memory: %s",
                         strerror (errno));
    options.numbers = &rest;
    options.n_numbers = 1;
    options.question_context = master->capture;
    options.why = why;
    pxi_format (task, sizeof task, "%s.loops", module->name);
    px_err err = px_job_submit (peer, task, NULL, 0, &options, &master->job);
    if (err == PX_OK && (err = px_job_fd (master->job, &master->job_fd)) != PX_OK) {
        pxi_fail (err, why, "cannot create a file descriptor to wait for the other hosts: %s",
                  strerror (errno));
        px_job_free (&master->job);
    }
    return err;
}

/* Hand a round to the root, and wait until no task uses it. Return the job's outcome if it has ended, else PX_OK. */
static px_err await_round (pxi_master *master, pxi_branching *branching)
{
    struct pollfd events[] = {{master->idle_fd, POLLIN, 0}, {master->job_fd, POLLIN, 0}};
    px_outcome outcome = {.code = PX_OK};
    pthread_mutex_lock (&master->lock);
    master->branching = branching;
    px_task_wake (master->root);
    while (master->branching || master->n_inside) {
        const bool has_job = outcome.code == PX_OK;
        pthread_mutex_unlock (&master->lock);
        poll (events, 1 + has_job, branching->round->has_bar ? BAR_MS : -1);
        eventfd_read (master->idle_fd, &(eventfd_t){0});
        const bool has_ended = has_job && px_job_wait (master->job, 0, &outcome) == PX_OK;
        pthread_mutex_lock (&master->lock);
        if (has_ended)
            master->branching = NULL;
    }
    pthread_mutex_unlock (&master->lock);
    return outcome.code;
}

static pxi_round_end run_round (pxi_master *master, pxi_round *round)
{
    pxi_branching branching;
    px_outcome outcome;
    pxi_item_stacks_hide (true);
    const uint64_t snapshot = pxi_capture_take (master->capture, round->loop, round->why);
    pxi_item_stacks_hide (false);
    if (!snapshot)
        return PXI_ROUND_FAILED;
    pxi_branching_init (&branching, round, snapshot);
    px_err err = await_round (master, &branching);
    round->changed_bytes = pxi_capture_drop (master->capture);
    const pxi_round_end end = pxi_branching_end (&branching);
    if (err == PX_OK && px_job_wait (master->job, 0, &outcome) == PX_OK)
        err = outcome.code;
    if (err == PX_OK)
        return end;
    pxi_format (round->why, sizeof round->why, "its items can no longer be sent to other hosts: %s",
                px_err_text (err));
    return err == PX_ENOBODY ? PXI_ROUND_NOBODY : PXI_ROUND_FAILED;
}

pxi_round_end pxi_master_run (px_peer *peer, pxi_module *module, pxi_round *round)
{
    pxi_format (round->why, sizeof round->why,
                "its items can no longer be sent to other hosts, because the program's job has "
                "failed or was cancelled: restart the program to use those hosts again");
    if (!module->master && start (peer, module, round->why) != PX_OK)
        return PXI_ROUND_FAILED;
    pxi_master *master = module->master;
    pthread_mutex_lock (&master->running);
    const pxi_round_end end = master->job ? run_round (master, round) : PXI_ROUND_FAILED;
    pthread_mutex_unlock (&master->running);
    return end;
}

void pxi_master_end (pxi_master *master)
{
    if (!master)
        return;
    __cxa_finalize (master);
    if (master->capture)
        pxi_capture_end (master->capture);
}

void pxi_master_free (pxi_master **master_p)
{
    pxi_master *master = *master_p;
    *master_p = NULL;
    if (!master)
        return;
    pxi_capture_free (&master->capture);
    pxi_descriptor_close (master->idle_fd);
    pthread_mutex_destroy (&master->lock);
    pthread_mutex_destroy (&master->running);
    free (master);
}
