/* Bytes between an application and the root of its job: peerexec/talk.h.
 *
 * They wait in the root (agent/root.h), under its lock, until the loop passes them to the task's executor, or the
 * application takes them. Each side tells the other how much it has heard, and that bounds what waits, here and there.
 *
 * Threads: those of applications, and the loop. */
#include <peerexec/talk.h>

#include "agent/description.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/process/executors.h"
#include "agent/process/processes.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/thread.h"

void pxi_talked_fini (pxi_talked *talked)
{
    pxi_pieces_fini (&talked->to_task);
    pxi_pieces_fini (&talked->from_task);
    pxi_bytes_release (talked->heard);
}

/* ---- the loop -------------------------------------------------------------------------------- */

/* Take what the task is to be told next. False = nothing. */
static bool take_next (pxi_root *root, pxi_cmd_tell *next)
{
    pxi_talked *talked = &root->talked;
    pthread_mutex_lock (&root->lock);
    next->bytes = pxi_pieces_take (&talked->to_task);
    next->n_heard = talked->n_heard;
    next->ended = talked->ended && !talked->to_task.first && !talked->is_end_sent;
    talked->n_heard = 0;
    talked->is_end_sent |= next->ended;
    talked->posted = false;
    pthread_mutex_unlock (&root->lock);
    return next->bytes || next->n_heard || next->ended;
}

static void pass (const pxi_agent *agent, pxi_root *root)
{
    const pxi_agent_run *run =
        root->talk_run ? pxi_map_pointer (&agent->runs, root->talk_run) : NULL;
    pxi_cmd_tell next = {.run = root->talk_run};
    while (run && run->executor && take_next (root, &next)) {
        pxi_command command = {.kind = PXI_CMD_TELL, .tell = next};
        pxi_executors_submit (run->executor, command);
    }
}

void pxi_talk_begins (pxi_agent *agent, pxi_root *root, const pxi_agent_run *run)
{
    root->talk_run = run->id;
    pass (agent, root);
}

static void pass_letter (pxi_agent *agent, void *argument)
{
    pxi_root *root = argument;
    pass (agent, root);
    pxi_root_release (root);
}

void pxi_talk_told (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_told *told)
{
    pxi_root *root = executor->job ? executor->job->root : NULL;
    if (!told->run && !told->n_heard) {
        if (executor->process)
            executor->process->changed_by = executor->job_id.origin;
        return;
    }
    if (!told->run) {
        const pxi_agent_run *run = pxi_map_pointer (&agent->runs, told->n_heard);
        if (run && run->root && run->executor == executor)
            pxi_description_hear (executor->job, told->bytes);
        return;
    }
    if (!root || !root->talks || root->talk_run != told->run)
        return;
    pxi_talked *talked = &root->talked;
    uint64_t size = pxi_bytes_size (told->bytes);
    pthread_mutex_lock (&root->lock);
    talked->n_to_task -= told->n_heard < talked->n_to_task ? told->n_heard : talked->n_to_task;
    /* The task's process is not trusted to keep the limit. */
    bool fits = !talked->n_from_task || talked->n_from_task + size <= PX_TALK_SIZE;
    bool is_kept = !told->bytes || (fits && pxi_pieces_add (&talked->from_task, told->bytes));
    if (is_kept) {
        told->bytes = NULL;
        talked->n_from_task += size;
    }
    pxi_root_changed (root);
    pthread_mutex_unlock (&root->lock);
    if (!is_kept) /* no piece may be missing */
        pxi_jobs_cancel (agent, root, PX_ENOMEM,
                         "out of memory while queueing output of the job's top-level task");
}

/* ---- applications (with the root's lock) ----------------------------------------------------- */

/* Have the loop look. Without memory for that, it looks the next time. */
static void post (pxi_root *root)
{
    pxi_talked *talked = &root->talked;
    if (talked->posted || !root->agent || root->done)
        return;
    talked->posted = pxi_agent_post (root->agent, pass_letter, pxi_root_acquire (root));
    if (!talked->posted)
        pxi_root_release (root);
}

/* Return false if the deadline has passed. */
static bool wait_until (pxi_root *root, uint64_t deadline_ns)
{
    return deadline_ns && pxi_wait (&root->lock, &root->changed, deadline_ns);
}

/* Takes the bytes if it returns PX_OK. */
static px_err tell (pxi_root *root, pxi_bytes *bytes, uint64_t deadline_ns)
{
    pxi_talked *talked = &root->talked;
    size_t size = pxi_bytes_size (bytes);
    bool in_time = true;
    while (!root->done && !talked->ended && talked->n_to_task &&
           talked->n_to_task + size > PX_TALK_SIZE) {
        if (!in_time)
            return PX_ETIMEOUT;
        in_time = wait_until (root, deadline_ns);
    }
    if (root->done || talked->ended)
        return PX_ESTATE;
    if (!pxi_pieces_add (&talked->to_task, bytes))
        return PX_ENOMEM;
    talked->n_to_task += size;
    post (root);
    return PX_OK;
}

px_err pxi_root_tell (pxi_root *root, const void *bytes, size_t size, uint64_t deadline_ns)
{
    if (!root->talks)
        return PX_ESTATE;
    if (size > root->talk_size_max)
        return PX_ETOOBIG;
    pxi_bytes *copy = pxi_bytes_copy (bytes, size);
    if (!copy)
        return PX_ENOMEM;
    pthread_mutex_lock (&root->lock);
    px_err err = tell (root, copy, deadline_ns);
    root->talked.n_refused = err == PX_ETIMEOUT ? size : 0;
    if (root->fd >= 0)
        pxi_root_changed (root);
    pthread_mutex_unlock (&root->lock);
    if (err != PX_OK)
        pxi_bytes_release (copy);
    return err;
}

px_err pxi_root_tell_end (pxi_root *root)
{
    if (!root->talks)
        return PX_ESTATE;
    pthread_mutex_lock (&root->lock);
    px_err err = root->done ? PX_ESTATE : PX_OK;
    root->talked.ended = true;
    root->talked.n_refused = 0;
    pxi_root_changed (root);
    post (root);
    pthread_mutex_unlock (&root->lock);
    return err;
}

px_err pxi_root_hear (pxi_root *root, uint64_t deadline_ns, const void **bytes, size_t *size)
{
    pxi_talked *talked = &root->talked;
    bool in_time = true;
    if (!root->talks)
        return PX_ESTATE;
    pthread_mutex_lock (&root->lock);
    while (!talked->from_task.first && !root->done && in_time)
        in_time = wait_until (root, deadline_ns);
    px_err err = talked->from_task.first ? PX_OK : root->done ? PX_EEND : PX_ETIMEOUT;
    if (err == PX_OK) {
        pxi_bytes_release (talked->heard);
        talked->heard = pxi_pieces_take (&talked->from_task);
        *bytes = pxi_bytes_data (talked->heard);
        *size = pxi_bytes_size (talked->heard);
        talked->n_from_task -= *size;
        talked->n_heard += *size;
        if (root->fd >= 0 && !talked->from_task.first)
            pxi_root_changed (root);
        post (root);
    }
    pthread_mutex_unlock (&root->lock);
    return err;
}
