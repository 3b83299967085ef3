/* The first task that needs a newer snapshot updates the copy, and the others wait for it. A sandbox serves one task at
 * a time, and is kept for the next one. The submitter has cancelled all tasks of older snapshots, so it does not matter
 * what their sandboxes see meanwhile. */
#include "snapshot/worker/worker.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cgroup.h"
#include "snapshot/worker/state.h"

/* The shared object also loads on hosts of earlier releases, to say that they are too old. */
#pragma weak px_task_job_state
#pragma weak px_task_poll
#pragma weak px_task_wake

/* The outputs of a chunk are in the sandbox's pages, in its result, in the task's result, and in the peer. */
enum { RESULT_COPIES = 4 };

typedef struct waiter {
    struct waiter *next;
    px_task *task;
} waiter;

typedef struct worker {
    pthread_mutex_t
        lock; /* of all fields; `copy` belongs to the updating task while there is one */
    pxi_copy copy;
    uint64_t newest; /* snapshot that any task has wanted */
    bool is_updating;
    uint64_t n_oom_kills;        /* in the control group, before this job */
    uint32_t cpu[PXI_CPU_WORDS]; /* the submitter's */
    waiter *waiters;
    pxi_sandbox *idle;
    /* Why this host will run no more chunks of the job; "" = it may. Each try would crash, or call the OOM killer. */
    char unsuitable[PX_BYSTANDER_WHY_SIZE];
} worker;

static void end_idle (worker *self)
{
    for (pxi_sandbox *sandbox; (sandbox = self->idle);) {
        self->idle = sandbox->next;
        pxi_sandbox_end (sandbox);
    }
}

static void *make_worker (void)
{
    worker *self = malloc (sizeof *self);
    if (self)
        *self = (worker){.lock = PTHREAD_MUTEX_INITIALIZER,
                         .copy.fd = -1,
                         .n_oom_kills = pxi_cgroup_out_of_memory (&pxi_cgroup_own)};
    return self;
}

static void free_worker (void *state)
{
    end_idle (state);
    pxi_copy_fini (&((worker *)state)->copy);
    free (state);
}

/* ---- getting a sandbox; with the lock --------------------------------------------------------- */

static px_err await_update (worker *self, px_task *task)
{
    waiter own = {self->waiters, task}, **at = &self->waiters;
    self->waiters = &own;
    pthread_mutex_unlock (&self->lock);
    const px_err err = px_task_poll (task, NULL, 0, PX_FOREVER);
    pthread_mutex_lock (&self->lock);
    while (*at != &own)
        at = &(*at)->next;
    *at = own.next;
    return err;
}

static px_err update (worker *self, px_task *task, uint64_t snapshot)
{
    self->is_updating = true;
    end_idle (self);
    pthread_mutex_unlock (&self->lock);
    const px_err err = pxi_copy_update (&self->copy, task, snapshot);
    pthread_mutex_lock (&self->lock);
    self->is_updating = false;
    if (err == PX_OK)
        memcpy (self->cpu, self->copy.layout->cpu, sizeof self->cpu);
    for (const waiter *at = self->waiters; at; at = at->next)
        px_task_wake (at->task);
    return err;
}

static px_err get_sandbox (worker *self, px_task *task, uint64_t snapshot, pxi_sandbox **sandbox)
{
    px_err err = PX_OK;
    self->newest = snapshot > self->newest ? snapshot : self->newest;
    while (err == PX_OK && self->is_updating)
        err = await_update (self, task);
    if (err == PX_OK && self->unsuitable[0])
        return px_task_cannot (task, "%s", self->unsuitable);
    if (err == PX_OK && snapshot < self->newest)
        return px_task_cannot (task, "the loop has ended");
    if (err == PX_OK && self->copy.snapshot != snapshot)
        err = update (self, task, snapshot);
    if (err != PX_OK)
        return err;
    *sandbox = self->idle ? self->idle : pxi_sandbox_launch (&self->copy);
    if (!*sandbox)
        return px_task_cannot (task, "cannot start a process to run the loop's items: %s",
                               strerror (errno));
    self->idle = (*sandbox)->next;
    return PX_OK;
}

/* ---- running a chunk -------------------------------------------------------------------------- */

/* PX_ELOST: the sandbox has died. */
static px_err receive (px_task *task, int socket, void *to, size_t size)
{
    for (size_t at = 0; at < size;) {
        const ssize_t n = recv (socket, (char *)to + at, size - at, MSG_DONTWAIT);
        if (n == 0 || (n < 0 && errno != EAGAIN))
            return PX_ELOST;
        at += n > 0 ? (size_t)n : 0;
        const px_err err =
            n > 0 ? PX_OK : px_task_poll (task, &(struct pollfd){socket, POLLIN, 0}, 1, PX_FOREVER);
        if (err != PX_OK)
            return err;
    }
    return PX_OK;
}

static px_err refuse (worker *self, px_task *task, int socket)
{
    char library[sizeof (pxi_cpu_refusal){0}.library + 1] = "", why[sizeof self->unsuitable];
    const px_err err = receive (task, socket, library, sizeof library - 1);
    if (err != PX_OK)
        return err;
    pthread_mutex_lock (&self->lock);
    pxi_cpu_explain (self->cpu, library, why, sizeof why);
    memcpy (self->unsuitable, why, sizeof why);
    pthread_mutex_unlock (&self->lock);
    return px_task_cannot (task, "%s", why);
}

static px_err exchange (worker *self, px_task *task, int socket, const pxi_loop_chunk *chunk,
                        bool *goes_on)
{
    pxi_chunk_result head;
    void *result;
    if (send (socket, chunk, sizeof *chunk, MSG_NOSIGNAL) != sizeof *chunk)
        return PX_ELOST;
    px_err err = receive (task, socket, &head, sizeof head);
    if (err == PX_OK && head.outcome == PXI_CHUNK_LACKS_INSTRUCTION)
        return refuse (self, task, socket);
    if (err == PX_OK)
        err = head.size < sizeof head ? PX_ELOST : px_task_result (task, head.size, &result);
    if (err != PX_OK)
        return err;
    snprintf (head.peer, sizeof head.peer, "%s", px_task_peer_name (task));
    err = receive (task, socket, mempcpy (result, &head, sizeof head), head.size - sizeof head);
    *goes_on = err == PX_OK && head.outcome == PXI_CHUNK_DONE;
    return err;
}

/* With the lock. */
static px_err explain_death (worker *self, px_task *task, int status)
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
        end_idle (self);
        return px_task_cannot (task, "%s", self->unsuitable);
    }
    return px_task_cannot (task, "the process that runs the loop's items was killed by signal %d",
                           WTERMSIG (status));
}

/* PX_ELOST: the sandbox was killed, and this was not the last attempt. */
static px_err attempt_chunk (worker *self, px_task *task, const pxi_loop_chunk *chunk, bool is_last)
{
    pxi_sandbox *sandbox = NULL;
    bool goes_on = false;
    pthread_mutex_lock (&self->lock);
    px_err err = get_sandbox (self, task, chunk->snapshot, &sandbox);
    pthread_mutex_unlock (&self->lock);
    if (!sandbox)
        return err;
    err = exchange (self, task, sandbox->socket, chunk, &goes_on);
    pthread_mutex_lock (&self->lock);
    if (goes_on && chunk->snapshot == self->newest) {
        sandbox->next = self->idle;
        self->idle = sandbox;
    } else {
        const int status = pxi_sandbox_end (sandbox);
        if (err == PX_ELOST && (is_last || WIFEXITED (status)))
            err = explain_death (self, task, status);
    }
    pthread_mutex_unlock (&self->lock);
    return err;
}

/* One signal from outside, as from the OOM killer, does not show that this host is unsuitable. */
px_err pxi_worker_run_chunk (px_task *task, const void *input, size_t input_size)
{
    const pxi_loop_chunk *chunk = input;
    if (!px_task_job_state)
        return px_task_cannot (
            task,
            "parallel loops such as px_parallel_for () need peerexec 0.5.0 or later on the worker");
    if (input_size != sizeof *chunk || !chunk->snapshot)
        return px_task_fail (
            task, "the input is not a chunk of a loop: only px_loop_run () can start this task");
    char why[PX_BYSTANDER_WHY_SIZE];
    const uint64_t result_bytes = (uint64_t)chunk->result_bytes;
    if (result_bytes >= PXI_SEGMENT &&
        !pxi_host_has_room (RESULT_COPIES * result_bytes, "a chunk's outputs", result_bytes, why))
        return px_task_cannot (task, "%s", why);
    worker *self = px_task_job_state (task, make_worker, free_worker);
    if (!self)
        return px_task_cannot (task, "out of memory");
    const px_err err = attempt_chunk (self, task, chunk, false);
    return err == PX_ELOST ? attempt_chunk (self, task, chunk, true) : err;
}

px_err pxi_worker_run_root (px_task *task, const void *input, size_t input_size)
{
    return px_task_fail (task, "only px_loop_run () can start this task");
}
