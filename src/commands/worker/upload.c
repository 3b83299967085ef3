#include "commands/worker/upload.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <peerexec/ask.h>
#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/worker/attempt.h"

/* A position in a log. */
typedef struct scan {
    record_reader rest;
    const char *path; /* of the last RECORD_WRITE before it */
} scan;

/* Return the file that has most of the bytes between `begin` and `end`, and move on to the last record among them. */
static const char *find_destination (scan *at, const char *begin, const char *end)
{
    const char *best = at->path;
    ptrdiff_t most = 0, size = 0;
    record read;
    for (record_reader next = at->rest; begin < end && record_next (&next, &read);
         begin = next.at) {
        if (read.kind == RECORD_WRITE) {
            at->path = read.path;
            size = 0;
        }
        if (read.kind == RECORD_DATA && (size += (next.at < end ? next.at : end) - begin) > most) {
            most = size;
            best = at->path;
        }
        if (next.at <= end)
            at->rest = next;
    }
    return best;
}

/* Append bytes of a file. False: errno says why. */
static bool add_bytes (text *to, int fd, uint64_t offset, size_t size)
{
    char *bytes = text_grow (to, size);
    errno = bytes ? EIO : ENOMEM;
    return bytes && pxi_file_read_at (fd, bytes, size, (off_t)offset) == (ssize_t)size;
}

/* One output on its way. */
typedef struct sender {
    work *by;
    int fd;
    chunk_head head;
    const char *log; /* the mapped file if it is a log; else NULL */
    scan in_log;
    text question;
    uint64_t sent, missing; /* offsets: of the next chunk, and the first that the submitter lacks */
    uint64_t begun_ns;
    px_err err;
} sender;

/* Chunks stand in for heartbeats, so those on their way should take no longer than the time between two. */
static uint64_t next_size (const sender *of)
{
    uint64_t per_beat = of->missing / ((pxi_clock_ns () - of->begun_ns) / PXI_MS + 1) *
                        (QUESTION_ALIVE_NS / PXI_MS);
    uint64_t size = pxi_min (per_beat / CHUNKS_AHEAD, CHUNK_PIPELINED_MAX);
    size = pxi_min (size, 4 * of->missing); /* the first bytes say little about the rate */
    return pxi_min (pxi_max (size / CHUNK_UNIT, 1) * CHUNK_UNIT, of->head.size - of->sent);
}

static int next_chunk (void *context, const void **bytes, size_t *size)
{
    sender *of = context;
    record chunk = {RECORD_DATA, .offset = of->sent, .path = "/", .size = next_size (of)};
    if (!chunk.size || of->missing >= of->head.size || of->err)
        return 0;
    of->sent += chunk.size;
    if (of->log)
        chunk.path = find_destination (&of->in_log, of->log + chunk.offset, of->log + of->sent);
    attempt_begin_question (of->by, QUESTION_CHUNK, &of->question);
    text_add (&of->question, (const char *)&of->head, sizeof of->head);
    record_add_head (&of->question, &chunk);
    if (of->question.failed || !add_bytes (&of->question, of->fd, chunk.offset, chunk.size))
        of->err = px_task_fail (of->by->task, "the command's output cannot be read: %s",
                                strerror (errno));
    *bytes = of->question.bytes;
    *size = of->question.size;
    return !of->err;
}

/* After REPLY_DONE the result will get the same reply, so the rest is not needed. */
static void take_reply (void *context, const void *answer, size_t size)
{
    sender *of = context;
    reply_head reply = {REPLY_BACK, 0};
    record wanted;
    record_reader rest = records_of (answer, size);
    if (size >= sizeof reply) {
        memcpy (&reply, answer, sizeof reply);
        rest.at += sizeof reply;
    }
    if (reply.kind == REPLY_DONE)
        of->missing = of->head.size;
    else if (record_next (&rest, &wanted))
        of->missing = pxi_max (of->missing, wanted.offset);
    else
        of->err = PX_ENOMEM;
}

/* Send all chunks once. The first one goes alone, since it may have to wait for its turn. */
static px_err send_chunks (sender *of)
{
    const void *bytes, *answer;
    size_t size;
    of->in_log = (scan){records_of (of->log, of->log ? of->head.size : 0), "/"};
    of->sent = of->missing = 0;
    if (next_chunk (of, &bytes, &size)) {
        PX_TRY (px_task_ask (of->by->task, bytes, size, &answer, &size));
        of->begun_ns = pxi_clock_ns ();
        take_reply (of, answer, size);
    }
    PX_TRY (px_task_ask_pipelined (of->by->task, CHUNKS_AHEAD, next_chunk, take_reply, of));
    return of->err;
}

static px_err send_output (work *by, int fd, const chunk_head *head, px_file *sent)
{
    char *log =
        head->which == OUTPUT_LOG ? mmap (NULL, head->size, PROT_READ, MAP_PRIVATE, fd, 0) : NULL;
    if (log == MAP_FAILED)
        return px_task_fail (by->task, "the files of a command cannot be read: %s",
                             strerror (errno));
    sender own = {.by = by, .fd = fd, .head = *head, .log = log};
    px_err err = PX_OK;
    while (err == PX_OK &&
           own.missing < head->size) /* again if another attempt took over meanwhile */
        err = send_chunks (&own);
    free (own.question.bytes);
    if (log)
        munmap (log, head->size);
    if (err == PX_OK)
        *sent = (px_file){.size = head->size, .peer = by->attempt};
    return err;
}

px_err upload_outputs (outputs_set *of, work *by, uint64_t inside_max, command_result *result)
{
    for (unsigned i = 0; i < OUTPUTS; i++) {
        struct stat status;
        if (of->large[i].size)
            continue;
        of->sizes[i] = fstat (of->fds[i], &status) == 0 ? (uint64_t)status.st_size : 0;
        if (of->sizes[i] <= inside_max)
            continue;
        px_err err = send_output (by, of->fds[i], &(chunk_head){i, of->sizes[i]}, &of->large[i]);
        if (err != PX_OK)
            return err;
        of->sizes[i] = sizeof of->large[i];
        result->flags |= (uint32_t)RESULT_LARGE_OUTPUT << i;
    }
    result->output_size = of->sizes[0];
    result->error_size = of->sizes[1];
    result->files_size = of->sizes[2];
    return PX_OK;
}
