/* The task's side of reading data. The agent gets the bytes, and answers. The task keeps its slot while they travel, so
 * a host gets no more bytes at once than its slots can use. If they are computed again, it leaves its thread: the
 * subtask that makes them may need the slot.
 *
 * Threads: questions are under pool->lock; each lies on the stack of its task. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "base/number.h"
#include "base/thread.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/task.h"
#include "exec/wait.h"

enum {
    PIECE_BYTES = 2 << 20, /* in which a copy travels */
    PIECES_MAX = 16,       /* of one copy that travel at once */
};
#define NEWS ((uintptr_t)2)

typedef struct ask {
    pxi_list in_pool;
    pxi_fiber *fiber;
    px_data data;
    uint32_t advice;
    bool is_stored;
    pxi_cmd_read answer;
    bool is_answered;
    _Atomic uintptr_t word; /* 0, WAITING or NEWS */
    pthread_cond_t news;
} ask;

/* ---- the pool's side (with the lock) ---------------------------------------------------------- */

static void wake (pxi_pool *pool, ask *one)
{
    pthread_cond_signal (&one->news);
    if (atomic_exchange (&one->word, NEWS) & WAITING)
        pxi_pool_make_ready (pool, one->fiber);
}

void pxi_read_answer (pxi_pool *pool, pxi_cmd_read *answer)
{
    ask *found =
        PXI_LIST_FIND (ask, one, in_pool, &pool->reads, one->answer.token == answer->token);
    if (!found || found->is_answered)
        return;
    found->answer = *answer;
    found->is_answered = !answer->waits;
    answer->bytes = NULL;
    wake (pool, found);
}

void pxi_read_wake (pxi_pool *pool, const pxi_pool_run *run)
{
    PXI_LIST_EACH_OF (ask, one, in_pool, &pool->reads) {
        if (one->fiber->run == run)
            wake (pool, one);
    }
}

/* ---- questions -------------------------------------------------------------------------------- */

/* With the lock. */
static void tell (pxi_pool *pool, const ask *one, bool forget)
{
    pxi_notice notice = PXI_NOTICE (
        READ, read, .run = one->fiber->run->id, .token = one->answer.token, .forget = forget,
        .is_stored = one->is_stored, .advice = forget ? 0 : one->advice, .data = one->data);
    pxi_pool_notify (pool, &notice);
}

/* The caller has set what is wanted. */
static void begin (const px_task *task, ask *one)
{
    pxi_pool *pool = task->fiber->pool;
    one->fiber = task->fiber;
    pxi_wait_init_condition (&one->news);
    pthread_mutex_lock (&pool->lock);
    one->answer.token = pool->config.id_base + ++pool->next_id;
    pxi_list_add_last (&pool->reads, &one->in_pool);
    tell (pool, one, false);
    pthread_mutex_unlock (&pool->lock);
}

/* Return the bytes, whose reference is the caller's; NULL = none have come. */
static pxi_bytes *end (ask *one)
{
    pxi_pool *pool = one->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    if (!one->is_answered)
        tell (pool, one, true);
    pxi_list_remove (&one->in_pool);
    pthread_mutex_unlock (&pool->lock);
    pthread_cond_destroy (&one->news);
    return one->answer.bytes;
}

static px_err fail (px_task *task, px_err err)
{
    pxi_fiber_bind (task->fiber);
    const char *why = px_err_text (err);
    if (err == PX_ESTALE)
        why = "the branch that created it is closed, or a later step has replaced it";
    else if (err == PX_ESTATE)
        why = "it was lost, and recomputing it gave a different result, so its task is not pure; "
              "make the result depend only on the task's input";
    else if (err == PX_ELOST)
        why = "it was lost and cannot be recomputed, because its subtask has failed or may run at "
              "most once";
    else if (err == PX_ETOOBIG)
        why = "it exceeds the size limit of a result: read it in parts, or " PXI_RESULT_RAISED;
    px_task_fail_at (task, "", 0, "cannot read a resident result (one kept on its worker): %s",
                     why);
    return err;
}

static px_err await (px_task *task, ask *one)
{
    pxi_pool *pool = task->fiber->pool;
    for (;;) {
        atomic_store (&one->word, 0);
        if (px_task_cancelled (task))
            return PX_ECANCELLED;
        pthread_mutex_lock (&pool->lock);
        if (!one->is_answered && !one->answer.waits && !atomic_load (&one->word))
            pxi_task_wait (task, &one->news);
        bool is_answered = one->is_answered, waits = one->answer.waits;
        pthread_mutex_unlock (&pool->lock);
        if (is_answered)
            return one->answer.err ? fail (task, (px_err)one->answer.err) : PX_OK;
        if (waits)
            pxi_fiber_wait (task, &one->word);
    }
}

static px_err check (px_task *task, const px_data *data, size_t n)
{
    if (!task)
        return PX_EINVAL;
    pxi_task_check_thread (task);
    return pxi_data_check (task, data, n);
}

void pxi_data_advise (px_task *task, px_data data, pxi_data_advice advice)
{
    pxi_pool *pool = task->fiber->pool;
    pxi_notice notice =
        PXI_NOTICE (READ, read, .run = task->fiber->run->id, .token = pool->config.id_base,
                    .forget = true, .advice = advice, .data = data);
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
}

pxi_bytes *pxi_data_ask_devices (px_task *task, pxi_device_question question)
{
    ask one = {.advice = question};
    begin (task, &one);
    await (task, &one);
    return end (&one);
}

/* ---- bytes that a task has -------------------------------------------------------------------- */

bool pxi_data_lend (px_task *task, pxi_bytes *bytes)
{
    pxi_trouble *trouble = bytes ? pxi_task_trouble (task) : NULL;
    pxi_bytes **read =
        trouble ? reallocarray (trouble->read, trouble->n_read + 1, sizeof (pxi_bytes *)) : NULL;
    if (!read) {
        pxi_bytes_release (bytes);
        return false;
    }
    trouble->read = read;
    read[trouble->n_read++] = bytes;
    return true;
}

px_err px_data_read (px_task *task, const px_data *data, const void **bytes, size_t *size)
{
    px_err err = bytes ? check (task, data, 1) : PX_EINVAL;
    if (err != PX_OK)
        return err;
    ask one = {.data = *data};
    begin (task, &one);
    err = await (task, &one);
    pxi_bytes *came = end (&one);
    pxi_bytes *aligned = err == PX_OK ? pxi_bytes_aligned (came) : NULL;
    pxi_bytes_release (came);
    if (err != PX_OK || !pxi_data_lend (task, aligned))
        return err != PX_OK ? err : PX_ENOMEM;
    *bytes = pxi_bytes_data (aligned);
    if (size)
        *size = pxi_bytes_size (aligned);
    return PX_OK;
}

void px_data_release (px_task *task, const void *bytes)
{
    pxi_trouble *trouble = (task->item->busy & BUSY_SET) ? task->trouble : NULL;
    for (uint32_t i = trouble ? trouble->n_read : 0; i-- > 0;) {
        if (pxi_bytes_data (trouble->read[i]) != bytes)
            continue;
        pxi_bytes_release (trouble->read[i]);
        trouble->read[i] = trouble->read[--trouble->n_read];
        return;
    }
}

/* ---- copies ----------------------------------------------------------------------------------- */

/* Data that is copied, in pieces. */
typedef struct copying {
    const px_data *data, *end; /* that have pieces left */
    uint64_t offset;           /* of the next piece */
    char *to;                  /* NULL = to `fd` */
    int fd;
} copying;

/* False = none is left. */
static bool next_piece (const px_task *task, copying *copy, px_data *piece)
{
    while (copy->data < copy->end && copy->offset == copy->data->size) {
        copy->data++;
        copy->offset = 0;
    }
    if (copy->data == copy->end)
        return false;
    uint64_t most = pxi_min (PIECE_BYTES, task->fiber->pool->config.result_size_max);
    *piece =
        px_data_part (*copy->data, copy->offset, pxi_min (most, copy->data->size - copy->offset));
    copy->offset += piece->size;
    return true;
}

static px_err put (px_task *task, copying *copy, const px_data *piece, const pxi_bytes *bytes)
{
    if (pxi_bytes_size (bytes) != piece->size)
        return fail (task, PX_ESTATE);
    if (copy->to) {
        copy->to = mempcpy (copy->to, pxi_bytes_data (bytes), piece->size);
    } else if (!pxi_file_write (copy->fd, pxi_bytes_data (bytes), piece->size)) {
        px_task_fail_at (task, "", 0,
                         "cannot write a resident result (one kept on its worker) to a file: %s",
                         strerror (errno));
        return PX_ESYSTEM;
    }
    return PX_OK;
}

static px_err copy_all (px_task *task, copying *copy)
{
    ask asks[PIECES_MAX];
    px_err err = PX_OK;
    px_data piece;
    for (uint64_t n_begun = 0, n_ended = 0;;) {
        while (err == PX_OK && n_begun - n_ended < PIECES_MAX && next_piece (task, copy, &piece)) {
            ask *next = &asks[n_begun++ % PIECES_MAX];
            *next = (ask){.data = piece, .is_stored = !copy->to};
            begin (task, next);
        }
        if (n_ended == n_begun)
            return err;
        ask *oldest = &asks[n_ended++ % PIECES_MAX];
        err = err == PX_OK ? await (task, oldest) : err;
        pxi_bytes *bytes = end (oldest);
        err = err == PX_OK ? put (task, copy, &oldest->data, bytes) : err;
        pxi_bytes_release (bytes);
    }
}

px_err px_data_copy (px_task *task, const px_data *data, size_t n, void *to)
{
    px_err err = check (task, data, n);
    for (size_t i = 0; err == PX_OK && !to && i < n; i++)
        err = data[i].size ? PX_EINVAL : PX_OK;
    return err != PX_OK || !n ? err : copy_all (task, &(copying){data, data + n, .to = to});
}

px_err px_data_write (px_task *task, const px_data *data, size_t n, int fd)
{
    px_err err = check (task, data, n);
    return err != PX_OK || !n ? err : copy_all (task, &(copying){data, data + n, .fd = fd});
}
