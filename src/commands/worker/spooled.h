/* The root's side of large files of --spool (protocol/driven.h). It publishes them for as long as their task runs, so
 * the submitter sends them from the page cache, without a digest. */
#ifndef PXI_COMMANDS_WORKER_SPOOLED_H
#define PXI_COMMANDS_WORKER_SPOOLED_H

#include "commands/worker/work.h"

typedef struct spooled_offers {
    px_task *task;
    const char *spool; /* NULL = nothing is published */
    uint64_t n_pieces;
    text published; /* an array, in the order of the pieces */
} spooled_offers;

/* `input` is that of the root. */
spooled_offers spooled_begin (px_task *task, const void *input, size_t input_size);
/* Publish the files of the next piece. Return a copy of the piece that has their references; NULL = there are none. */
void *spooled_offer (spooled_offers *of, const void *piece, size_t size);
/* The piece with this index has ended. */
void spooled_withdraw (spooled_offers *of, uint64_t index);
void spooled_end (spooled_offers *of);

#endif
