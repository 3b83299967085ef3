/* The thread that asks questions also serves the file system. So it waits for the command inside a series of pipelined
 * questions, between two chunks. It blocks only when the link is saturated. */
#include "commands/worker/outflow.h"

#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/worker/attempt.h"
#include "commands/worker/publish.h"
#include "commands/worker/watch.h"

enum {
    SERVING_FACTOR =
        4, /* a busy command gets this much more time than the wait for an answer took */
};
#define SERIES_NS                                                                                  \
    (1000 * PXI_MS)    /* after which the caller checks whether the command is still wanted */
#define BUSY_NS PXI_MS /* between two requests of a busy command */
#define BLOCKED_NS (10 * PXI_MS) /* the size of chunks keeps the wait for an answer near this */

typedef struct series {
    work *by;
    struct pollfd *fds;
    nfds_t n;
    uint64_t until_ns;
    char **returns;
    text question;
    uint64_t left_ns,
        blocked_ns; /* when the library last got control, and how long it has waited */
    bool is_ready, is_over;
    bool is_draining; /* the command has ended, and needs no service */
} series;

/* Serve the command until a chunk should be sent. False: the series ends. */
static bool await_chunk (series *of)
{
    work *by = of->by;
    if (of->is_draining)
        return vroot_has_chunk (by->root) && pxi_clock_ns () < of->until_ns;
    const uint64_t serving_ns = pxi_clock_ns () + SERVING_FACTOR * of->blocked_ns;
    of->blocked_ns = 0;
    for (;;) {
        const uint64_t n_served = vroot_count_requests (by->root), now_ns = pxi_clock_ns ();
        const bool had_chunk = vroot_has_chunk (by->root),
                   sends = had_chunk && now_ns >= serving_ns;
        of->is_ready = watch_poll (by, of->fds, of->n,
                                   sends       ? 0
                                   : had_chunk ? pxi_min (now_ns + BUSY_NS, serving_ns)
                                               : of->until_ns);
        const bool is_idle = vroot_count_requests (by->root) == n_served;
        if (of->is_ready || now_ns >= of->until_ns || (is_idle && !had_chunk) ||
            by->watch.is_cancelled || vroot_is_aborted (by->root))
            return false;
        if ((sends || is_idle) && vroot_has_chunk (by->root))
            return true;
    }
}

static int next_chunk (void *context, const void **bytes, size_t *size)
{
    series *of = context;
    work *by = of->by;
    vroot_chunk made = VROOT_NO_CHUNK;
    while (!made && !of->is_over && await_chunk (of)) {
        attempt_begin_question (by, QUESTION_STREAM, &of->question);
        made = vroot_add_chunk (by->root, of->returns,
                                (size_t)CHUNK_UNIT << by->outflow.chunk_shift, &of->question);
    }
    of->is_over = made != VROOT_CHUNK; /* the submitter may refuse a new stream */
    *bytes = of->question.failed ? NULL : of->question.bytes;
    *size = of->question.size;
    of->left_ns = pxi_clock_ns ();
    return made != VROOT_NO_CHUNK;
}

static void take_reply (void *context, const void *answer, size_t size)
{
    series *of = context;
    unsigned *shift = &of->by->outflow.chunk_shift;
    const uint64_t now_ns = pxi_clock_ns (), waited_ns = now_ns - of->left_ns;
    of->left_ns = now_ns;
    of->blocked_ns = waited_ns;
    if (waited_ns > 2 * BLOCKED_NS && *shift)
        --*shift;
    else if (waited_ns < BLOCKED_NS / 2 &&
             (size_t)CHUNK_UNIT << (*shift + 1) <= CHUNK_PIPELINED_MAX)
        ++*shift;
    reply_head reply = {.kind = REPLY_BACK};
    memcpy (&reply, answer, pxi_min (size, sizeof reply));
    if (size < sizeof reply || reply.kind != REPLY_GO) {
        vroot_refuse_stream (of->by->root, 0);
        return;
    }
    record_reader refused = records_of ((const char *)answer + sizeof reply, size - sizeof reply);
    for (record one; record_next (&refused, &one);)
        vroot_refuse_stream (of->by->root, one.state.inode);
}

static bool run_series (series own)
{
    work *of = own.by;
    own.returns = *of->place.returns ? work_patterns (of, of->place.returns) : NULL;
    px_err err = px_task_ask_pipelined (of->task, CHUNKS_AHEAD, next_chunk, take_reply, &own);
    if (err != PX_OK)
        vroot_refuse_stream (of->root, 0);
    of->err = of->err ? of->err : err;
    text_free_all (own.returns);
    free (own.question.bytes);
    return own.is_ready;
}

bool outflow_poll (work *of, struct pollfd *fds, nfds_t n, uint64_t until_ns)
{
    if (!of->root || !attempt_has_heartbeats (of))
        return watch_poll (of, fds, n, until_ns);
    until_ns = pxi_min (until_ns, publish_if_due (of));
    if (!vroot_has_chunk (of->root))
        return watch_poll (of, fds, n, until_ns);
    until_ns = pxi_min (until_ns, pxi_clock_ns () + SERIES_NS);
    return run_series ((series){.by = of, .fds = fds, .n = n, .until_ns = until_ns});
}

/* The bytes of a log are copied twice more than those of a stream: into the log, and out of it by the commit. */
void outflow_drain (work *of)
{
    if (!of->root)
        return;
    const series all = {.by = of, .until_ns = pxi_clock_ns () + SERIES_NS, .is_draining = true};
    vroot_drain_streams (of->root, true);
    while (attempt_has_heartbeats (of) && vroot_has_chunk (of->root) &&
           pxi_clock_ns () < all.until_ns)
        run_series (all);
    vroot_drain_streams (of->root, false);
}
