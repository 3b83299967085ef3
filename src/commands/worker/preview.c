#include "commands/worker/preview.h"

#include <sys/stat.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/protocol/questions.h"

enum {
    QUESTION_SIZE = 1 << 20, /* beyond which each further stream gets only SHARE_MIN bytes */
    SHARE_MIN = 4096,
    PAUSE_FACTOR = 4, /* the pause after a question, in multiples of its duration */
};
#define PAUSE_MAX_NS (1000 * PXI_MS)

bool preview_may_send (const preview_sender *sender, uint64_t now_ns)
{
    return !sender->is_sending && now_ns >= sender->resume_ns;
}

static bool add_stream (preview *from, uint32_t stream, uint64_t serial, text *question)
{
    struct stat status;
    const uint64_t begin = from->base + from->n_sent[stream];
    if (!from->fds[stream] || fstat (from->fds[stream], &status) != 0 ||
        (uint64_t)status.st_size <= begin)
        return false;
    const uint64_t room = pxi_max (pxi_above (QUESTION_SIZE, question->size), SHARE_MIN);
    const live_chunk chunk = {.serial = serial,
                              .offset = from->n_sent[stream],
                              .stream = stream,
                              .size = (uint32_t)pxi_min ((uint64_t)status.st_size - begin, room)};
    if (!question->size)
        text_add (question, (const char *)&(question_head){.kind = QUESTION_OUTPUT},
                  sizeof (question_head));
    text_add (question, (const char *)&chunk, sizeof chunk);
    char *bytes = text_grow (question, chunk.size);
    if (!bytes || pxi_file_read_at (from->fds[stream], bytes, chunk.size, (off_t)begin) !=
                      (ssize_t)chunk.size)
        question->failed = true;
    from->n_sent[stream] += chunk.size;
    return true;
}

bool preview_add (const preview_sender *sender, preview *from, uint64_t serial, text *question)
{
    PXI_ASSERT (!sender->is_sending);
    bool has_output = false;
    for (uint32_t i = 0; i < LIVE_STREAMS; i++) {
        if (from->n_losses != sender->n_losses)
            from->n_sent[i] = 0;
        has_output |= add_stream (from, i, serial, question);
    }
    from->n_losses = sender->n_losses;
    return has_output;
}

void preview_note_sent (preview_sender *sender, bool has_arrived, uint64_t began_ns,
                        uint64_t now_ns)
{
    PXI_ASSERT (sender->is_sending);
    sender->is_sending = false;
    sender->resume_ns = now_ns + pxi_min (PAUSE_FACTOR * (now_ns - began_ns), PAUSE_MAX_NS);
    sender->n_losses += !has_arrived;
}
