/* A root that talks with its application: peerexec/talk.h.
 *
 * The task waits in two ways. px_task_tell () waits for `word`. px_task_hear () has to call reactions meanwhile, so it
 * waits as px_branch_join () does, for outcomes of its branch, and news for the task wakes it by an item that is no
 * subtask and has no owner. Without such a branch it waits for `word`, too.
 *
 * The agent bounds what comes, since it hears what the task has heard. This file bounds what leaves.
 *
 * Threads: everything under pool->lock, except `heard`, which is the task's. */
#include <stdlib.h>

#include <peerexec/talk.h>

#include "base/bytes.h"
#include "exec/branch.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/run.h"
#include "exec/talk.h"
#include "exec/watch.h"
#include "wire/description.h"

#define NEWS ((uintptr_t)2)

struct pxi_talk {
    pxi_pieces pieces; /* not heard yet */
    bool ended;        /* no more come */
    pxi_bytes *heard;  /* the piece that the task has now */
    uint64_t n_left;   /* bytes that have left and that the application has not heard */
    pxi_fiber *fiber;  /* of the task, once it has waited */
    /* whose outcomes it waits for; NULL = it waits for `word`, if at all */
    pxi_open_branch *branch;
    _Atomic uintptr_t word; /* 0, WAITING or NEWS */
    pxi_item item;          /* that wakes it through the branch */
    bool is_sent;           /* the item is in branch->done */
};

pxi_talk *pxi_talk_new (void)
{
    return calloc (1, sizeof (pxi_talk));
}

void pxi_talk_free (pxi_talk *talk)
{
    if (!talk)
        return;
    pxi_pieces_fini (&talk->pieces);
    pxi_bytes_release (talk->heard);
    free (talk);
}

/* ---- the pool's side (with the lock) ---------------------------------------------------------- */

void pxi_talk_wake (pxi_pool *pool, const pxi_pool_run *run)
{
    pxi_talk *talk = run->talk;
    if (!talk || (talk->branch && talk->is_sent))
        return;
    talk->is_sent |= talk->branch != NULL;
    uintptr_t old = talk->branch ? pxi_item_push_done (&talk->branch->done, &talk->item)
                                 : atomic_exchange (&talk->word, NEWS);
    if (old & WAITING)
        pxi_pool_make_ready (pool, talk->fiber);
}

pxi_item *pxi_talk_tell (pxi_pool *pool, pxi_cmd_tell *command)
{
    const pxi_pool_run *run = pxi_run_find (pool, command->run);
    pxi_talk *talk = run ? run->talk : NULL;
    if (!talk)
        return NULL;
    if (command->bytes && !pxi_pieces_add (&talk->pieces, command->bytes))
        return pxi_run_stop (pool, command->run); /* out of memory, and no piece may be missing */
    command->bytes = NULL;
    talk->ended |= command->ended;
    talk->n_left -= command->n_heard < talk->n_left ? command->n_heard : talk->n_left;
    pxi_talk_wake (pool, run);
    return NULL;
}

/* ---- the task's side -------------------------------------------------------------------------- */

void pxi_talk_woken (pxi_pool *pool, const pxi_pool_run *run)
{
    pthread_mutex_lock (&pool->lock);
    run->talk->is_sent = false;
    pthread_mutex_unlock (&pool->lock);
}

/* NULL: the task is no root, or its application does not talk. */
static pxi_talk *talk_of (const px_task *task)
{
    return task->item->owner ? NULL : task->fiber->run->talk;
}

/* With the lock. Have the next news wake the task, which is about to wait. */
static void expect_news (pxi_talk *talk, const px_task *task, pxi_open_branch *branch)
{
    talk->fiber = task->fiber;
    talk->branch = branch;
    atomic_store (&talk->word, 0);
}

/* With the lock. */
static px_err take (pxi_pool *pool, pxi_talk *talk, const pxi_pool_run *run)
{
    if (atomic_load (&run->stopped))
        return PX_ECANCELLED;
    talk->heard = pxi_pieces_take (&talk->pieces);
    if (!talk->heard)
        return talk->ended ? PX_EEND : PX_EAGAIN;
    pxi_notice notice =
        PXI_NOTICE (TOLD, told, .run = run->id, .n_heard = pxi_bytes_size (talk->heard));
    notice.wait_ns = SOON_NS;
    pxi_pool_notify (pool, &notice);
    return PX_OK;
}

/* Return PX_EAGAIN if the task has to wait. */
static px_err hear (const px_task *task, pxi_talk *talk, pxi_open_branch *branch)
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    px_err err = take (pool, talk, task->fiber->run);
    expect_news (talk, task, err == PX_EAGAIN ? branch : NULL);
    pthread_mutex_unlock (&pool->lock);
    return err;
}

/* Find the newest branch that has reactions. False: the caller is one of them. */
static bool find_branch (const px_task *task, pxi_open_branch **found)
{
    pxi_open_branch *branch = (task->item->busy & BUSY_SET) ? task->branches : NULL;
    for (*found = NULL; branch; branch = branch->next) {
        if (branch->in_reaction)
            return false;
        if (!*found && !branch->closed && branch->react)
            *found = branch;
    }
    return true;
}

/* The task waits no longer. Take the item out of the branch, which may be closed next. */
static void forget_branch (const px_task *task, pxi_talk *talk, pxi_open_branch *branch)
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    talk->branch = NULL;
    pthread_mutex_unlock (&pool->lock);
    pxi_branch_drain (branch);
}

px_err px_task_hear (px_task *task, const void **bytes, size_t *size)
{
    pxi_open_branch *branch;
    if (!task || !bytes || !size)
        return PX_EINVAL;
    pxi_talk *talk = talk_of (task);
    if (!talk || !find_branch (task, &branch))
        return PX_ESTATE;
    pxi_bytes_release (talk->heard);
    talk->heard = NULL;
    px_err err = branch ? pxi_branch_attend (branch) : PX_OK;
    while (err == PX_OK && (err = hear (task, talk, branch)) == PX_EAGAIN) {
        pxi_fiber_wait (task, branch ? &branch->done : &talk->word);
        err = branch ? pxi_branch_attend (branch) : PX_OK;
    }
    if (branch)
        forget_branch (task, talk, branch);
    if (err != PX_OK)
        return err;
    *bytes = pxi_bytes_data (talk->heard);
    *size = pxi_bytes_size (talk->heard);
    return PX_OK;
}

/* Return PX_EAGAIN if the task has to wait. The notice takes the bytes. */
static px_err tell (const px_task *task, pxi_talk *talk, pxi_bytes *bytes)
{
    pxi_pool *pool = task->fiber->pool;
    size_t size = pxi_bytes_size (bytes);
    px_err err = PX_OK;
    pthread_mutex_lock (&pool->lock);
    if (atomic_load (&task->fiber->run->stopped)) {
        err = PX_ECANCELLED;
    } else if (talk->n_left && talk->n_left + size > PX_TALK_SIZE) {
        expect_news (talk, task, NULL);
        err = PX_EAGAIN;
    } else {
        pxi_notice notice = PXI_NOTICE (TOLD, told, .run = task->fiber->run->id, .bytes = bytes);
        talk->n_left += size;
        pxi_pool_notify (pool, &notice);
    }
    pthread_mutex_unlock (&pool->lock);
    return err;
}

px_err px_task_tell (px_task *task, const void *bytes, size_t size)
{
    if (!task || !bytes || !size)
        return PX_EINVAL;
    pxi_talk *talk = talk_of (task);
    if (!talk)
        return PX_ESTATE;
    size_t size_max = task->fiber->pool->config.result_size_max;
    if (size > size_max) {
        px_task_fail_at (task, "", 0,
                         "a message of %zu bytes for the application is over this peer's limit of "
                         "%zu bytes (%.4g MiB): " PXI_RESULT_RAISED,
                         size, size_max, (double)size_max / (1 << 20));
        return PX_ETOOBIG;
    }
    pxi_bytes *copy = pxi_bytes_copy (bytes, size);
    px_err err = copy ? tell (task, talk, copy) : PX_ENOMEM;
    while (err == PX_EAGAIN) {
        pxi_fiber_wait (task, &talk->word);
        err = tell (task, talk, copy);
    }
    if (err != PX_OK)
        pxi_bytes_release (copy);
    return err;
}

void px_task_discount (px_task *task)
{
    if (task && !task->item->owner)
        task->fiber->run->is_discounted = true;
}

px_err px_task_report (px_task *task, const px_report *report)
{
    pxi_task_report copy;
    const size_t size = task ? pxi_task_report_fill (&copy, report) : 0;
    if (!size)
        return PX_EINVAL;
    pxi_pool *pool = task->fiber->pool;
    if (task->item->owner)
        return PX_OK;
    pxi_notice notice = PXI_NOTICE (TOLD, told, .bytes = pxi_bytes_copy (&copy, size),
                                    .n_heard = task->fiber->run->id);
    if (!notice.told.bytes)
        return PX_ENOMEM;
    notice.wait_ns = SOON_NS;
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
    return PX_OK;
}
