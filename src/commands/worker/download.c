#include "commands/worker/download.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include <peerexec/ask.h>

#include "base/file.h"
#include "commands/protocol/questions.h"

enum { TOO_NEW_MS = 10, WAITS_MAX = 1000, FILE_PART_BYTES = 2 * BLOCKS_REPLY_MAX };

/* One question, and its replies. */
typedef struct exchange {
    record_reader requests, unasked, untaken; /* what is left of them */
    text question, again;
    download_take_fn *take;
    void *context;
    uint32_t refusal;
    bool is_too_new;
} exchange;

void download_want (text *to, const char *path, const file_state *file, uint64_t offset,
                    uint32_t flags)
{
    record_add (to, &(record){RECORD_WANT_BLOCK, flags | WANT_GRANT, offset, *file, path, NULL, 0});
}

static void take_reply (exchange *of, const record *told)
{
    record wanted;
    if ((told->kind != RECORD_BLOCK && told->kind != RECORD_DIGEST) ||
        !record_next (&of->requests, &wanted) ||
        (!told->flags && of->take (of->context, &wanted, told)))
        return;
    const bool is_needed = wanted.flags & WANT_IS_NEEDED;
    wanted.flags &= ~(!told->flags                      ? (uint32_t)WANT_DIGEST
                      : told->flags == BLOCK_UNREDEEMED ? WANT_GRANT
                                                        : 0);
    of->is_too_new |= is_needed && told->flags == BLOCK_TOO_NEW;
    if (told->flags == BLOCK_CHANGED || told->flags == BLOCK_REFUSED)
        of->refusal = is_needed ? told->flags : of->refusal;
    else if (is_needed || told->flags != BLOCK_TOO_NEW)
        record_add (&of->again, &wanted);
}

/* The question names no command and no attempt, so it is the same on all hosts. */
static int ask_next (void *context, const void **bytes, size_t *size)
{
    exchange *of = context;
    record grant;
    do {
        if (!record_next (&of->unasked, &grant))
            return 0;
    } while (grant.kind != RECORD_GRANT);
    grant.state.n_links = 0;
    of->question.size = 0;
    text_add (&of->question, (const char *)&(question_head){.kind = QUESTION_BLOCK},
              sizeof (question_head));
    record_add (&of->question, &grant);
    *bytes = of->question.bytes;
    *size = of->question.size;
    return !of->question.failed;
}

/* Take the records up to the next grant, and this block in its place. */
static void take_block (void *context, const void *block, size_t size)
{
    exchange *of = context;
    for (record told; record_next (&of->untaken, &told); take_reply (of, &told)) {
        if (told.kind == RECORD_GRANT) {
            take_reply (of, &(record){RECORD_BLOCK, size ? 0 : BLOCK_UNREDEEMED, told.offset,
                                      told.state, told.path, block, size});
            return;
        }
    }
    of->untaken.at = of->untaken.end;
}

/* If some replies are known, leave only their requests, and move the others to `later`. */
static void answer_known (const download *from, text *requests, text *replies, text *later)
{
    text known = {.failed = requests->failed};
    record wanted;
    for (record_reader all = records_of (requests->bytes, requests->size);
         from->answer && record_next (&all, &wanted);)
        record_add (from->answer (from->context, &wanted, replies) ? &known : later, &wanted);
    later->size = known.size ? later->size : 0;
    free (known.size ? requests->bytes : known.bytes);
    *requests = known.size ? known : *requests;
}

/* If a grant cannot be redeemed, the plain request follows, and reports any error. */
uint32_t download_blocks (const download *from, text *requests, download_take_fn *take,
                          void *context)
{
    uint32_t refusal = 0;
    for (int n_waits = 0; !refusal && (requests->size || requests->failed);) {
        text known = {0}, later = {0};
        answer_known (from, requests, &known, &later);
        record_reader reply = records_of (known.bytes, known.size);
        const bool has_reply = known.size || from->ask (from->context, requests, &reply);
        exchange next = {records_of (requests->bytes, requests->size),
                         reply,
                         reply,
                         .again = later,
                         .take = take,
                         .context = context};
        if (has_reply)
            px_task_ask_shared (from->task, PX_ASK_AHEAD_MAX, ask_next, take_block, &next);
        while (has_reply && next.untaken.at != next.untaken.end)
            take_block (&next, NULL, 0);
        n_waits += next.is_too_new;
        refusal = !has_reply || next.requests.at != next.requests.end || n_waits > WAITS_MAX
                      ? BLOCK_CHANGED
                      : next.refusal;
        free (known.bytes);
        free (next.question.bytes);
        free (requests->bytes);
        *requests = next.again;
        if (next.is_too_new)
            poll (NULL, 0, TOO_NEW_MS);
    }
    free (requests->bytes);
    *requests = (text){0};
    return refusal;
}

typedef struct filling {
    int fd, *error;
} filling;

static bool write_block (void *context, const record *wanted, const record *told)
{
    const filling *file = context;
    if (!*file->error &&
        !pxi_file_write_at (file->fd, told->bytes, told->size, (off_t)wanted->offset))
        *file->error = errno;
    return true;
}

uint32_t download_file (const download *from, const char *path, const file_state *file, int fd,
                        int *error)
{
    uint32_t refusal = 0;
    *error = 0;
    for (uint64_t at = 0; at < file->size && !refusal && !*error;) {
        text requests = {0};
        for (const uint64_t end = at + FILE_PART_BYTES; at < end && at < file->size;
             at += BLOCK_BYTES)
            download_want (&requests, path, file, at, WANT_IS_NEEDED);
        refusal = download_blocks (from, &requests, write_block, &(filling){fd, error});
    }
    return refusal;
}
