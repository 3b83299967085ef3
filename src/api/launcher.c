/* The first call starts the job, which lasts until the peer closes. Its root waits for calls without a slot, and runs
 * queued launches between them. A thread of its own waits for the job, and so passes on what remote tasks print. */
#include "api/launcher.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/main.h>
#include <peerexec/wait.h>

#include "api/job.h"
#include "api/keep.h"
#include "base/digest.h"
#include "base/print.h"
#include "base/prng.h"
#include "base/thread.h"
#include "exec/call.h"
#include "exec/notes.h"
#include "exec/resident/buffers.h"
#include "exec/task.h"
#include "module/range.h"
#include "module/registry.h"
#include "module/values.h"

enum { NOTES_MAX = 100, POSTED_MAX = 2048, KERNELS_MAX = 1 << 16 };

typedef struct pxi_launcher {
    px_peer *peer;
    const pxi_module *module;
    char task[PX_TASK_NAME_SIZE];
    pxi_bytes *values; /* of the PX_GLOBAL () variables that the job has shipped */
    pxi_map printed;   /* hashes of notes */
    pxi_map launched;  /* registered kernels that were queued before; under peer->launcher_lock */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* All under `lock`. */
    px_job *handle;
    px_task *root;        /* NULL = it does not run */
    px_root_fn *function; /* of the call; NULL = none is waiting or running */
    void *context;
    const char *name;
    px_err err;      /* of the call */
    px_err end;      /* why the job has ended; PX_OK = it has not */
    pxi_list posted; /* pxi_kernel_copy: queued launches that the root has not taken yet */
    uint32_t n_posted;
    bool is_busy; /* with queued launches */
    _Atomic bool closes;
} launcher;

static void print_lines (const char *place, const char *message)
{
    char text[2 * PXI_TEXT_MAX], *rest = text;
    pxi_format (text, sizeof text, "%s: %s%s%s", program_invocation_name, place, *place ? ": " : "",
                message);
    for (char *line; (line = strsep (&rest, "\n"));) {
        pxi_print_plain (line);
        fprintf (stderr, "%s\n", line);
    }
}

static pxi_bytes *copy_values (const pxi_module *module)
{
    pxi_bytes *values = pxi_bytes_new (module->values_size);
    if (values)
        pxi_values_get (module, pxi_bytes_data (values));
    return values;
}

/* ---- the root -------------------------------------------------------------------------------- */

/* The job ends only with the program, so each call prints its own notes. Those of a failed call repeat its reason. */
static void print_notes (px_task *task, launcher *job, bool has_failed)
{
    pthread_mutex_lock (&task->fiber->pool->lock);
    pxi_failures notes = task->fiber->run->notes;
    task->fiber->run->notes = (pxi_failures){0};
    pthread_mutex_unlock (&task->fiber->pool->lock);
    for (size_t i = 0; i < notes.n; i++) {
        const px_failure *note = &notes.items[i];
        char place[PX_WHY_SIZE];
        const bool warns = pxi_note_is_warning (note), is_fault = pxi_is_fault (note->code);
        pxi_format (place, sizeof place, warns ? "%s" : "%s: recovered from a failure on %s",
                    note->task, note->peer);
        const uint64_t key = pxi_mix_text (pxi_mix_text (1, place), note->message);
        if ((warns || (is_fault && !has_failed)) && !pxi_map_get (&job->printed, key, NULL) &&
            pxi_map_put (&job->printed, key, 1))
            print_lines (place, note->message);
    }
    pxi_failures_fini (&notes);
}

/* Chunks of one launch fail for the same reason, so the first cause is enough. */
static px_err report (px_task *task, launcher *job, const char *name, px_err err)
{
    pxi_trouble *trouble = task->trouble;
    print_notes (task, job, err != PX_OK);
    if (err != PX_OK && trouble->causes.n)
        print_lines (trouble->causes.items[0].peer, trouble->causes.items[0].message);
    else if (err != PX_OK)
        print_lines (trouble->message ? "" : name,
                     trouble->message ? trouble->message : px_err_text (err));
    pxi_failures_fini (&trouble->causes);
    free (trouble->message);
    trouble->message = NULL;
    return err;
}

static px_err run_call (px_task *task, launcher *job)
{
    pxi_bytes *values = job->values ? copy_values (job->module) : NULL;
    atomic_store (&task->fiber->pool->has_stale_values,
                  job->values && !pxi_bytes_are_same (values, job->values));
    if (values)
        atomic_store (&task->fiber->pool->values_sum,
                      pxi_checksum (pxi_bytes_data (values), pxi_bytes_size (values)));
    pxi_bytes_release (values);
    return report (task, job, job->name, job->function (task, job->context));
}

/* Take a launch into the task's queue, or run the next of that. The program may change its PX_GLOBAL () variables in
 * the meantime, so they count as changed. */
static void run_queued (px_task *task, launcher *job, pxi_kernel_copy *posted)
{
    if (job->values)
        atomic_store (&task->fiber->pool->values_sum, 0);
    const px_err err =
        posted ? pxi_buffers_enqueue (task, &posted->request) : pxi_buffers_advance (task);
    if (err != PX_ECANCELLED)
        report (task, job, "px_kernel_enqueue ()", err);
    pxi_kernel_copy_free (posted);
}

static pxi_kernel_copy *take_posted (launcher *job)
{
    pxi_kernel_copy *first = PXI_LIST_FIRST (pxi_kernel_copy, in_queue, &job->posted);
    if (!first)
        return NULL;
    pxi_list_remove (&first->in_queue);
    if (--job->n_posted == POSTED_MAX / 2)
        pthread_cond_signal (&job->changed);
    return first;
}

static px_err serve (px_task *task, void *context)
{
    launcher *job = context;
    if (!pxi_task_trouble (task))
        return PX_ENOMEM;
    pthread_mutex_lock (&job->lock);
    job->root = task;
    while (!job->closes && !px_task_cancelled (task)) {
        pxi_kernel_copy *posted = take_posted (job);
        const bool has_call = !posted && job->function;
        const bool is_busy = job->is_busy = !has_call && (posted || pxi_buffers_have_queued (task));
        pthread_mutex_unlock (&job->lock);
        const px_err err = has_call ? run_call (task, job) : PX_OK;
        if (is_busy)
            run_queued (task, job, posted);
        else if (!has_call)
            px_task_park (task, PX_FOREVER);
        pthread_mutex_lock (&job->lock);
        if (!has_call)
            continue;
        job->err = err;
        job->function = NULL;
        pthread_mutex_unlock (&job->lock);
        pthread_cond_signal (&job->changed);
        pthread_mutex_lock (&job->lock);
    }
    job->root = NULL;
    pthread_mutex_unlock (&job->lock);
    return PX_OK;
}

static void *run_job (void *context)
{
    launcher *job = context;
    pxi_local_root root = {.function = serve, .context = job};
    const uintptr_t address = (uintptr_t)&root;
    pxi_local_root_offer (job->module, &root);
    px_outcome outcome;
    px_job *handle = NULL;
    px_err err = px_job_submit (job->peer, job->task, &address, sizeof address, NULL, &handle);
    pthread_mutex_lock (&job->lock);
    job->handle = handle;
    pthread_mutex_unlock (&job->lock);
    err = err == PX_OK ? px_job_wait (handle, PX_FOREVER, &outcome) : err;
    if (err == PX_OK && outcome.code != PX_OK && !atomic_load (&job->closes))
        pxi_outcome_explain (job->peer, &outcome, NULL);
    err = err == PX_OK ? outcome.code : err;
    pxi_local_root_withdraw (job->module, &root);
    pthread_mutex_lock (&job->lock);
    job->end = err == PX_OK ? PX_ECANCELLED : err;
    pthread_cond_signal (&job->changed);
    pthread_mutex_unlock (&job->lock);
    return NULL;
}

/* ---- callers (with peer->launcher_lock) ------------------------------------------------------ */

/* The task of any kernel can be the root. */
static bool find_task (launcher *job)
{
    const pxi_registry *registry = pxi_agent_registry (job->peer->agent);
    job->module = pxi_registry_size (registry) ? pxi_registry_at (registry, 0) : NULL;
    for (uint32_t i = 0; job->module && job->module->roots && i < job->module->n_tasks; i++) {
        if (job->module->range_of[i] && pxi_range_def_is_kernel (job->module->range_of[i])) {
            pxi_format (job->task, sizeof job->task, "%s.%s", job->module->name,
                        job->module->task_names[i]);
            return true;
        }
    }
    return false;
}

static void free_job (px_peer *peer)
{
    PXI_LIST_EACH_OF_SAFE (pxi_kernel_copy, posted, in_queue, &peer->launcher->posted)
        pxi_kernel_copy_free (posted);
    px_job_free (&peer->launcher->handle);
    pthread_cond_destroy (&peer->launcher->changed);
    pthread_mutex_destroy (&peer->launcher->lock);
    pxi_bytes_release (peer->launcher->values);
    pxi_map_fini (&peer->launcher->printed);
    pxi_map_fini (&peer->launcher->launched);
    free (peer->launcher);
    peer->launcher = NULL;
}

static px_err start_job (px_peer *peer, const char *name)
{
    launcher *job = peer->launcher = calloc (1, sizeof *job);
    if (!job)
        return PX_ENOMEM;
    job->peer = peer;
    pxi_list_init (&job->posted);
    pxi_map_init (&job->launched, KERNELS_MAX, 0);
    pxi_map_init (&job->printed, NOTES_MAX, 0);
    pxi_wait_init (&job->lock, &job->changed);
    const bool has_task = find_task (job);
    job->values = has_task && job->module->n_globals ? copy_values (job->module) : NULL;
    if (has_task && pxi_background_start (&job->thread, run_job, job) == 0)
        return PX_OK;
    print_lines (name, has_task ? "cannot start a thread"
                                : "the program has no kernel: register one with PX_KERNEL (), in "
                                  "the executable itself");
    free_job (peer);
    return has_task ? PX_ENOMEM : PX_ENOTASK;
}

static px_err call_outside (launcher *job, const char *name, px_root_fn *function, void *context)
{
    pthread_mutex_lock (&job->lock);
    job->function = function;
    job->context = context;
    job->name = name;
    px_task_wake (job->root);
    while (job->function && !job->end)
        pxi_wait (&job->lock, &job->changed, PX_FOREVER);
    if (job->function && name)
        print_lines (name,
                     "the job that runs the launches of this program has failed or was cancelled");
    const px_err err = job->function ? job->end : job->err;
    pthread_mutex_unlock (&job->lock);
    return err;
}

static px_err enqueue (px_task *task, void *request)
{
    return pxi_buffers_enqueue (task, request);
}

/* A job that has ended is left to an ordinary call, which reports that. */
static px_err post (launcher *job, pxi_kernel_request *request)
{
    if (!pxi_kernel_may_queue (request, job->module))
        return PX_EEND;
    /* The first launch of a registered kernel reads its files, which the program may change next. */
    if (!pxi_map_get (&job->launched, (uintptr_t)request->kernel, NULL) &&
        !pxi_kernel_is_variant (request->kernel)) {
        pxi_map_put (&job->launched, (uintptr_t)request->kernel, 1);
        if (request->kernel->source && pxi_source_of (request->kernel).flags)
            return call_outside (job, "px_kernel_enqueue ()", enqueue, request);
    }
    pxi_kernel_copy *copy = pxi_kernel_copy_new (request);
    if (!copy)
        return PX_ENOMEM;
    pthread_mutex_lock (&job->lock);
    pxi_list_add_last (&job->posted, &copy->in_queue);
    if (!job->n_posted++)
        px_task_wake (job->root);
    while (job->n_posted >= POSTED_MAX && !job->end)
        pxi_wait (&job->lock, &job->changed, PX_FOREVER);
    const px_err err = job->end ? PX_EEND : PX_OK;
    pthread_mutex_unlock (&job->lock);
    return err;
}

/* The body of a parallel loop runs in a task of the library, which has no kernels. */
static px_task *calling_task (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    return thread && thread->current && !thread->pool->config.module->is_builtin
               ? thread->current->task
               : NULL;
}

px_err pxi_launcher_call (px_task *task, const char *name, px_root_fn *function, void *context)
{
    task = task ? task : calling_task ();
    if (task)
        return function (task, context);
    PXI_KEEP_ERRNO;
    px_peer *peer = px_default_peer ();
    if (!peer) {
        if (name)
            print_lines (name, "the task is NULL, and the program has no default peer: call "
                               "px_start () at the start of main ()");
        return PX_EINVAL;
    }
    pthread_mutex_lock (&peer->launcher_lock);
    px_err err = peer->launcher ? PX_OK : name ? start_job (peer, name) : PX_ESTALE;
    err = err == PX_OK ? call_outside (peer->launcher, name, function, context) : err;
    pthread_mutex_unlock (&peer->launcher_lock);
    return err;
}

px_err pxi_launcher_enqueue (px_task *task, pxi_kernel_request *request)
{
    task = task ? task : calling_task ();
    if (task && !pxi_kernel_may_queue (request, task->fiber->pool->config.module))
        return PX_EEND;
    if (task)
        return pxi_buffers_enqueue (task, request);
    PXI_KEEP_ERRNO;
    px_peer *peer = px_default_peer ();
    if (!peer)
        return PX_EEND;
    pthread_mutex_lock (&peer->launcher_lock);
    const px_err err = peer->launcher ? post (peer->launcher, request) : PX_EEND;
    pthread_mutex_unlock (&peer->launcher_lock);
    return err;
}

void pxi_launcher_close (px_peer *peer)
{
    if (!peer || pthread_mutex_trylock (&peer->launcher_lock) != 0)
        return;
    launcher *job = peer->launcher;
    if (job) {
        pthread_mutex_lock (&job->lock);
        job->closes = true;
        if (job->is_busy && job->handle)
            px_job_cancel (job->handle);
        px_task_wake (job->root);
        pthread_mutex_unlock (&job->lock);
        pthread_join (job->thread, NULL);
        free_job (peer);
    }
    pthread_mutex_unlock (&peer->launcher_lock);
}
