/* The job's bulletin, as tasks see it: peerexec/bulletin.h. */
#include <assert.h>
#include <string.h>

#include <peerexec/bulletin.h>

#include "base/number.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/wait.h"
#include "exec/watch.h"

static_assert (PX_BULLETIN_SIZE_MAX == PXI_BULLETIN_SIZE_MAX,
               "the header states the board's limit");

void pxi_bulletin_begin (pxi_pool *pool)
{
    if (!pool->config.board)
        pool->config.board = &pool->board;
}

px_err px_task_post (px_task *task, const void *bytes, size_t size)
{
    if (!task || !bytes || !size)
        return PX_EINVAL;
    if (size > PX_BULLETIN_SIZE_MAX)
        return PX_ETOOBIG;
    pxi_pool *pool = task->fiber->pool;
    pxi_bulletin posted = {.size = size};
    memcpy (posted.bytes, bytes, size);
    pxi_fiber_bind (task->fiber);
    pthread_mutex_lock (&pool->lock);
    posted.version = pxi_board_read (pool->config.board).version + 1;
    pxi_board_write (pool->config.board, PXI_BOARD_TASK, &posted);
    pthread_mutex_unlock (&pool->lock);
    pxi_notice notice = {.kind = PXI_NOTE_BETTER, .wait_ns = SOON_NS};
    pool->config.notify (pool->config.notify_context, &notice);
    pxi_waiters_wake_all (pool);
    return PX_OK;
}

size_t px_task_bulletin (px_task *task, void *bytes, size_t size)
{
    const pxi_bulletin latest = pxi_board_read (task->fiber->pool->config.board);
    pxi_fiber_bind (task->fiber);
    if (size && latest.size)
        memcpy (bytes, latest.bytes, pxi_min (size, latest.size));
    return latest.size;
}
