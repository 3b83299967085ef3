/* The life of a chunk on a worker. A sandbox serves one task at a time, and is kept for the next one of its copy. */
#include "snapshot/worker/worker.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "base/cgroup.h"
#include "snapshot/worker/state.h"

/* The outputs of a chunk are in the sandbox's pages, in its result, in the task's result, and in the peer. */
enum { RESULT_COPIES = 4 };

static void *make_worker (void)
{
    pxi_worker *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    self->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    self->n_oom_kills = pxi_cgroup_out_of_memory (&pxi_cgroup_own);
    pxi_page_cache_init (&self->cache);
    pxi_ahead_init (&self->ahead);
    return self;
}

static void free_worker (void *state)
{
    pxi_worker *self = state;
    pxi_copies_clear (self);
    for (pxi_sandbox *sandbox; (sandbox = self->killed); pxi_sandbox_end (sandbox))
        self->killed = sandbox->next;
    pxi_ahead_fini (&self->ahead);
    pxi_worker_free_points (self);
    free (self);
}

/* ---- running a chunk -------------------------------------------------------------------------- */

/* With the lock. */
static px_err get_sandbox (pxi_visit *visit)
{
    if (visit->worker->unsuitable[0])
        return px_task_cannot (visit->task, "%s", visit->worker->unsuitable);
    px_err err = pxi_copy_enter (visit);
    if (err != PX_OK || (err = pxi_supply_begin (visit)) != PX_OK)
        return err;
    if ((visit->sandbox = visit->copy->idle))
        visit->copy->idle = visit->sandbox->next;
    else if (!(visit->sandbox = pxi_sandbox_launch (visit)))
        return px_task_cannot (visit->task, "cannot start a process to run the loop's items: %s",
                               strerror (errno));
    return PX_OK;
}

static px_err refuse (const pxi_visit *visit)
{
    pxi_worker *self = visit->worker;
    char library[sizeof (pxi_cpu_refusal){0}.library + 1] = "";
    px_err err = pxi_sandbox_receive (visit, library, sizeof library - 1);
    pthread_mutex_lock (&self->lock);
    if (err == PX_OK && (err = pxi_copy_check (visit)) == PX_OK) {
        pxi_cpu_explain (visit->copy->base->layout->cpu, library, self->unsuitable,
                         sizeof self->unsuitable);
        err = px_task_cannot (visit->task, "%s", self->unsuitable);
    }
    pthread_mutex_unlock (&self->lock);
    return err;
}

static px_err exchange (pxi_visit *visit, void **result)
{
    pxi_chunk_result head;
    px_err err = pxi_sandbox_send (visit, visit->chunk, sizeof *visit->chunk);
    if (err == PX_OK)
        err = pxi_sandbox_serve (visit, &head);
    while (err == PX_OK && head.outcome == PXI_SANDBOX_BRANCHES)
        err = pxi_worker_branch (visit, &head);
    if (err == PX_OK && head.outcome == PXI_CHUNK_LACKS_INSTRUCTION)
        return refuse (visit);
    if (err == PX_OK)
        err = head.size < sizeof head ? PX_ELOST : px_task_result (visit->task, head.size, result);
    if (err != PX_OK)
        return err;
    head.index = visit->chunk->index;
    head.wait_ns = visit->wait_ns;
    head.new_bytes = visit->missed_bytes;
    memset (head.peer, 0, sizeof head.peer);
    snprintf (head.peer, PX_NAME_SIZE_MAX + 1, "%s", px_task_peer_name (visit->task));
    return pxi_sandbox_receive (visit, mempcpy (*result, &head, sizeof head),
                                head.size - sizeof head);
}

/* With the lock. */
static px_err explain_death (pxi_worker *self, px_task *task, int status)
{
    const int code = WIFEXITED (status) ? WEXITSTATUS (status) : 0;
    if (code)
        return px_task_cannot (task,
                               "cannot run the loop in the snapshot of the program's memory: %s",
                               strerror (code));
    if (WTERMSIG (status) == SIGKILL &&
        pxi_cgroup_out_of_memory (&pxi_cgroup_own) > self->n_oom_kills) {
        strcpy (self->unsuitable,
                "it has too little free memory for what the loop's items allocate or write, so the "
                "kernel killed them: give its peer more memory or fewer --slots");
        for (pxi_copy *copy = self->copies; copy; copy = copy->next)
            pxi_sandboxes_kill (self, &copy->idle);
        return px_task_cannot (task, "%s", self->unsuitable);
    }
    return px_task_cannot (task, "the process that runs the loop's items was killed by signal %d",
                           WTERMSIG (status));
}

/* With the lock. PX_ELOST: the sandbox was killed, and this was not the last attempt. */
static px_err run_in_sandbox (pxi_visit *visit, bool is_last)
{
    pxi_worker *self = visit->worker;
    void *result = NULL;
    pthread_mutex_unlock (&self->lock);
    px_err err = exchange (visit, &result);
    pthread_mutex_lock (&self->lock);
    if (err == PX_OK)
        err = pxi_fetch_set_stalled (visit, false);
    if (visit->copy->is_ended && err != PX_ECANCELLED)
        err = pxi_copy_check (visit);
    if (err == PX_ELOST) {
        const int status = pxi_sandbox_end (visit->sandbox);
        return is_last || WIFEXITED (status) ? explain_death (self, visit->task, status) : err;
    }
    if (err == PX_OK && result && ((const pxi_chunk_result *)result)->outcome == PXI_CHUNK_DONE) {
        visit->sandbox->next = visit->copy->idle;
        visit->copy->idle = visit->sandbox;
        pxi_supply_keep (visit, result);
    } else {
        pxi_touched_read (self, visit->sandbox);
        pthread_mutex_unlock (&self->lock);
        pxi_sandbox_end (visit->sandbox);
        pthread_mutex_lock (&self->lock);
    }
    return err;
}

static px_err attempt_chunk (pxi_visit visit, bool is_last)
{
    pthread_mutex_lock (&visit.worker->lock);
    px_err err = get_sandbox (&visit);
    if (visit.sandbox)
        err = run_in_sandbox (&visit, is_last);
    visit.worker->n_stalled -= visit.is_stalled;
    pxi_copy_leave (&visit);
    pthread_mutex_unlock (&visit.worker->lock);
    return err;
}

/* The visit has no worker after an error. */
static px_err begin_visit (pxi_visit *visit, px_task *task, const void *input, size_t input_size)
{
    *visit = (pxi_visit){.task = task, .chunk = input};
    if (input_size != sizeof *visit->chunk || !visit->chunk->snapshot)
        return px_task_fail (
            task, "the input is not a chunk of a loop: only px_loop_run () can start this task");
    visit->deltas = px_task_shared (task, &visit->deltas_size);
    visit->worker = px_task_job_state (task, make_worker, free_worker);
    return visit->worker ? PX_OK : px_task_cannot (task, "out of memory");
}

/* One signal from outside, as from the OOM killer, does not show that this host is unsuitable. */
px_err pxi_worker_run_chunk (px_task *task, const void *input, size_t input_size)
{
    pxi_visit visit;
    px_err err = begin_visit (&visit, task, input, input_size);
    if (!visit.worker)
        return err;
    char why[PX_BYSTANDER_WHY_SIZE];
    const uint64_t result_bytes = (uint64_t)visit.chunk->result_bytes;
    if (result_bytes >= PXI_SEGMENT &&
        !pxi_host_has_room (RESULT_COPIES * result_bytes, "a chunk's outputs", result_bytes, why))
        return px_task_cannot (task, "%s", why);
    err = attempt_chunk (visit, false);
    return err == PX_ELOST ? attempt_chunk (visit, true) : err;
}

/* Nobody waits for these pages, so a failure is left for a later chunk to find. */
px_err pxi_worker_read_ahead (px_task *task, const void *input, size_t input_size)
{
    pxi_visit visit;
    const px_err err = begin_visit (&visit, task, input, input_size);
    if (!visit.worker)
        return err;
    pthread_mutex_lock (&visit.worker->lock);
    if (pxi_copy_enter (&visit) == PX_OK)
        pxi_supply_rest (&visit);
    pxi_copy_leave (&visit);
    pthread_mutex_unlock (&visit.worker->lock);
    return PX_OK;
}

px_err pxi_worker_run_root (px_task *task, const void *input, size_t input_size)
{
    return px_task_fail (task, "only px_loop_run () can start this task");
}
