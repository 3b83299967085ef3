/* Asynchronous calls (peerexec/call_control.h). Those from outside of all tasks belong to the root of one job, which
 * only waits. The first call starts the job, and the job ends when each of its calls has been waited for. A thread of
 * its own waits for the job, and so passes on what remote calls print. */
#include "api/async.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/wait.h>

#include "api/job.h"
#include "api/keep.h"
#include "base/error.h"
#include "base/sized.h"
#include "base/thread.h"
#include "exec/async.h"

typedef struct pxi_async_job {
    px_async_options first; /* the call that gives the job its name */
    pid_t process;
    pthread_t thread;
    pthread_mutex_t join_lock;
    bool is_joined; /* under join_lock */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* All under `lock`. */
    px_task *root;    /* NULL = it has not started, or takes no more calls */
    sigset_t mask;    /* of the root's thread */
    bool has_started; /* or it never will */
    size_t n_calls;   /* that have not been waited for */
    size_t n_holders; /* those calls, and the peer */
    px_err err;       /* why the root has not started */
    char why[PX_WHY_SIZE];
} async_job;

/* ---- the job --------------------------------------------------------------------------------- */

static px_err keep_open (px_task *task, void *context)
{
    async_job *job = context;
    px_err err = pxi_async_prepare (task) ? PX_OK : PX_ENOMEM;
    if (err != PX_OK)
        return err;
    pthread_mutex_lock (&job->lock);
    pthread_sigmask (SIG_SETMASK, NULL, &job->mask);
    job->root = task;
    job->has_started = true;
    pthread_cond_broadcast (&job->changed);
    while (job->root && err == PX_OK) {
        pthread_mutex_unlock (&job->lock);
        err = px_task_park (task, PX_FOREVER);
        pthread_mutex_lock (&job->lock);
    }
    job->root = NULL;
    pthread_mutex_unlock (&job->lock);
    return err;
}

static void *run_job (void *context)
{
    async_job *job = context;
    char why[PX_WHY_SIZE] = "";
    const px_err err =
        px_call_root (job->first.peer, job->first.module, job->first.typed, keep_open, job, why);
    pthread_mutex_lock (&job->lock);
    job->err = pxi_fail (err, job->why, "%s", why);
    job->has_started = true;
    pthread_cond_broadcast (&job->changed);
    pthread_mutex_unlock (&job->lock);
    return NULL;
}

static void free_job (async_job *job)
{
    pthread_cond_destroy (&job->changed);
    pthread_mutex_destroy (&job->lock);
    pthread_mutex_destroy (&job->join_lock);
    free (job);
}

/* Return a job whose root has started or failed, for the peer to hold. NULL = out of memory or threads. */
static async_job *start_job (const px_async_options *first)
{
    async_job *job = calloc (1, sizeof *job);
    if (!job)
        return NULL;
    pxi_sized_copy (&job->first, sizeof job->first, first, first->size);
    job->process = getpid ();
    job->n_holders = 1;
    pthread_mutex_init (&job->join_lock, NULL);
    pxi_wait_init (&job->lock, &job->changed);
    if (pxi_background_start (&job->thread, run_job, job) != 0) {
        free_job (job);
        return NULL;
    }
    pthread_mutex_lock (&job->lock);
    while (!job->has_started)
        pxi_wait (&job->lock, &job->changed, PX_FOREVER);
    pthread_mutex_unlock (&job->lock);
    return job;
}

/* Release the hold of a call, or that of the peer. The last call ends the job, and so does the peer. */
static void release_job (async_job *job, bool is_call)
{
    if (!job || job->process != getpid ())
        return;
    pthread_mutex_lock (&job->lock);
    const bool ends = !is_call || --job->n_calls == 0;
    if (ends) {
        px_task_wake (job->root);
        job->root = NULL;
    }
    pthread_mutex_unlock (&job->lock);
    if (ends) {
        pthread_mutex_lock (&job->join_lock);
        if (!job->is_joined)
            pthread_join (job->thread, NULL);
        job->is_joined = true;
        pthread_mutex_unlock (&job->join_lock);
    }
    pthread_mutex_lock (&job->lock);
    const bool is_unused = --job->n_holders == 0;
    pthread_mutex_unlock (&job->lock);
    if (is_unused)
        free_job (job);
}

void pxi_async_close (px_peer *peer)
{
    release_job (peer->async_job, false);
    peer->async_job = NULL;
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* Return false if the job takes no calls. Starting one may create a thread, which inherits the signal mask. */
static bool start_in (async_job *job, const px_async_options *options, px_async **call, px_err *err,
                      char *why)
{
    pthread_mutex_lock (&job->lock);
    const bool is_open = job->root != NULL;
    if (is_open) {
        sigset_t own;
        pthread_sigmask (SIG_SETMASK, &job->mask, &own);
        *err = pxi_async_start (job->root, options, call, why);
        pthread_sigmask (SIG_SETMASK, &own, NULL);
    } else {
        *err = pxi_fail (job->err != PX_OK ? job->err : PX_ECANCELLED, why, "%s", job->why);
    }
    if (*err == PX_OK) {
        (*call)->job = job;
        job->n_calls++;
        job->n_holders++;
    }
    pthread_mutex_unlock (&job->lock);
    return is_open;
}

static px_err start_outside (const px_async_options *options, px_async **call, char *why)
{
    px_peer *peer = options->peer;
    px_err err = PX_OK;
    if (!pxi_agent_is_here (peer->agent))
        return pxi_fail (
            PX_ESTATE, why,
            "a peer cannot be used after fork (): open a new peer in the child process");
    pthread_mutex_lock (&peer->async_lock);
    if (!peer->async_job || !start_in (peer->async_job, options, call, &err, why)) {
        pxi_async_close (peer);
        peer->async_job = start_job (options);
        if (peer->async_job)
            start_in (peer->async_job, options, call, &err, why);
        else
            err = pxi_fail (PX_ENOMEM, why, "cannot start a thread for px::async ()");
        if (err != PX_OK)
            pxi_async_close (peer);
    }
    pthread_mutex_unlock (&peer->async_lock);
    return err;
}

px_err px_async_start (const px_async_options *options, px_async **call, char *why)
{
    PXI_KEEP_ERRNO;
    if (!options->task)
        return start_outside (options, call, why);
    return pxi_async_prepare (options->task) ? pxi_async_start (options->task, options, call, why)
                                             : PX_ENOMEM;
}

px_err px_async_wait (px_async *call, uint64_t deadline_ns)
{
    const px_err err = pxi_async_wait (call, deadline_ns);
    if (err == PX_OK)
        release_job (atomic_exchange (&call->job, NULL), true);
    return err;
}

px_err px_async_finish (px_async **call_p, char *why)
{
    px_async *call = *call_p;
    px_async_wait (call, PX_FOREVER);
    const px_outcome outcome = {.code = why ? pxi_async_collect (call) : PX_OK,
                                .failures = call->item.failures.items,
                                .n_failures = call->item.failures.n};
    if (why && outcome.code == PX_EFAILED) {
        const size_t size = px_outcome_print (&outcome, why, PX_WHY_SIZE);
        if (size && size < PX_WHY_SIZE)
            why[size - 1] = '\0'; /* the last newline */
    }
    pxi_async_free (call);
    *call_p = NULL;
    return outcome.code;
}
