#include "commands/protocol/live_output.h"

#include <stdlib.h>

#include "base/assert.h"

const char *live_output_next (const char **at, const char *end, live_chunk *read)
{
    if ((size_t)(end - *at) < sizeof *read)
        return NULL;
    memcpy (read, *at, sizeof *read);
    const char *bytes = *at + sizeof *read;
    if (read->stream >= LIVE_STREAMS || read->size > (size_t)(end - bytes))
        return NULL;
    *at = bytes + read->size;
    return bytes;
}

void live_output_add (live_output *to, const live_chunk *chunk, const char *bytes)
{
    PXI_ASSERT (chunk->stream < LIVE_STREAMS);
    text *stream = &to->streams[chunk->stream];
    if (chunk->offset > stream->size || stream->size - chunk->offset >= chunk->size)
        return;
    const size_t n_known = stream->size - chunk->offset;
    if (!n_known || !memcmp (stream->bytes + chunk->offset, bytes, n_known))
        text_add (stream, bytes + n_known, chunk->size - n_known);
}

void live_output_clear (live_output *of)
{
    for (int i = 0; i < LIVE_STREAMS; i++)
        free (of->streams[i].bytes);
    *of = (live_output){0};
}
