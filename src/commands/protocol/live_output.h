/* The output of running commands, for --line-buffer and the recipes of make. Hosts send it in a QUESTION_OUTPUT. It is
 * only a preview: parts may be missing, or come from two attempts, and the result of a command has all its output. */
#ifndef PXI_COMMANDS_PROTOCOL_LIVE_OUTPUT_H
#define PXI_COMMANDS_PROTOCOL_LIVE_OUTPUT_H

#include <stdbool.h>

#include "commands/support/text.h"

enum { LIVE_STREAMS = 2 /* standard output and standard error */ };

/* A part of one stream of one request. Its bytes follow. */
typedef struct live_chunk {
    uint64_t serial;
    uint64_t offset; /* in the stream */
    uint32_t stream, size;
} live_chunk;

/* The beginning of each stream of a request, without gaps. Zeros: nothing has arrived. */
typedef struct live_output {
    text streams[LIVE_STREAMS];
    size_t n_taken[LIVE_STREAMS]; /* bytes that the owner has passed on */
} live_output;

/* Read the chunk at *at, go past it, and return its bytes. NULL: there is no further valid chunk. */
const char *live_output_next (const char **at, const char *end, live_chunk *read);
/* Append the part of a chunk that is new. A chunk after a gap, or one that contradicts earlier ones, is ignored. */
void live_output_add (live_output *to, const live_chunk *chunk, const char *bytes);
void live_output_clear (live_output *of);

#endif
