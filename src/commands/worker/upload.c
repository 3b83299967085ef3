#include "commands/worker/upload.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <peerexec/ask.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/attempt.h"

#pragma weak px_task_ask /* releases up to 0.3.0 lack it */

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

/* Return the size of a chunk that takes about as long as the time between heartbeats, which chunks stand in for. */
static uint64_t next_size (uint64_t size, uint64_t took_ns)
{
    uint64_t fitting = size * QUESTION_ALIVE_NS / (took_ns + 1) / CHUNK_UNIT * CHUNK_UNIT;
    return pxi_max (CHUNK_UNIT, pxi_min (fitting, pxi_min (16 * size, CHUNK_MAX)));
}

/* Append bytes of a file. False: errno says why. */
static bool add_bytes (text *to, int fd, uint64_t offset, size_t size)
{
    size_t room = to->size + size + 1;
    char *grown = room > to->room ? realloc (to->bytes, room) : to->bytes;
    if (!grown)
        return false;
    *to = (text){grown, to->size + size, pxi_max (room, to->room), to->failed};
    errno = EIO;
    return pxi_file_read_at (fd, grown + to->size - size, size, (off_t)offset) == (ssize_t)size;
}

/* `log` maps the file if that is a log, and is NULL otherwise. After REPLY_DONE the result will get the same reply, so
 * the rest is not needed. */
static px_err send_chunks (work *by, int fd, const chunk_head *head, const char *log,
                           text *question)
{
    const scan start = {records_of (log, log ? head->size : 0), "/"};
    scan in_log = start;
    for (uint64_t at = 0, size = CHUNK_UNIT; at < head->size;) {
        record_reader answer;
        uint64_t begin_ns = pxi_clock_ns ();
        record chunk = {RECORD_DATA, .offset = at, .size = pxi_min (size, head->size - at)};
        in_log = at ? in_log : start;
        chunk.path = log ? find_destination (&in_log, log + at, log + at + chunk.size) : "/";
        attempt_begin_question (by, QUESTION_CHUNK, question);
        text_add (question, (const char *)head, sizeof *head);
        record_add_head (question, &chunk);
        if (!add_bytes (question, fd, at, chunk.size))
            return px_task_fail (by->task, "the output cannot be read: %s", strerror (errno));
        if (attempt_ask (by, question, &answer) == REPLY_DONE)
            return by->err;
        if (!record_next (&answer, &chunk))
            return PX_ENOMEM;
        at = chunk.offset;
        size = next_size (size, pxi_clock_ns () - begin_ns);
    }
    return PX_OK;
}

static px_err send_output (work *by, int fd, const chunk_head *head, px_file *sent)
{
    text question = {0};
    if (!px_task_ask) {
        char path[32];
        pxi_format (path, sizeof path, "/proc/self/fd/%d", fd);
        return px_task_deliver (by->task, path, sent);
    }
    char *log =
        head->which == OUTPUT_LOG ? mmap (NULL, head->size, PROT_READ, MAP_PRIVATE, fd, 0) : NULL;
    if (log == MAP_FAILED)
        return px_task_fail (by->task, "the files of a command cannot be read: %s",
                             strerror (errno));
    px_err err = send_chunks (by, fd, head, log, &question);
    free (question.bytes);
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
