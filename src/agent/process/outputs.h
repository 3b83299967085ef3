/* Text that tasks printed, waiting for the way to another peer, or for the application that submitted the job. A queue
 * holds a bounded number of bytes. What finds no room is counted, and the count stands before the next text that does.
 * The queue's owner locks it. */
#ifndef PXI_AGENT_OUTPUTS_H
#define PXI_AGENT_OUTPUTS_H

#include <stdbool.h>

#include "base/list.h"
#include "wire/batch.h"

typedef struct pxi_outputs {
    pxi_list items;
    uint64_t size, size_max; /* bytes in memory */
    uint64_t left_out;       /* bytes of text since the newest item; also the owner counts */
} pxi_outputs;

/* A piece and its text, in one block of memory. */
typedef struct pxi_outputs_item {
    pxi_list in_outputs;
    pxi_output piece;
    size_t capacity;
    char text[];
} pxi_outputs_item;

void pxi_outputs_init (pxi_outputs *outputs, uint64_t size_max);
/* Frees what waits. */
void pxi_outputs_fini (pxi_outputs *outputs);
bool pxi_outputs_is_empty (const pxi_outputs *outputs);
/* Copy a piece to the end of the queue, or count its text as left out. */
void pxi_outputs_add (pxi_outputs *outputs, const pxi_output *piece);
/* Move all that waits to the end of another queue, whatever its size is. */
void pxi_outputs_move (pxi_outputs *to, pxi_outputs *from);
/* Return the peer that the oldest piece is for; 0 = any master, or nothing waits. */
uint64_t pxi_outputs_next_master (const pxi_outputs *outputs);
/* Bytes of the oldest piece's text; 0 = nothing waits. */
size_t pxi_outputs_next_size (const pxi_outputs *outputs);
/* Free what waits, and count it. */
void pxi_outputs_drop (pxi_outputs *outputs);
/* Take the oldest piece, to be freed with free (). If only a count is left, it comes as a piece without text. NULL:
 * nothing waits. */
pxi_outputs_item *pxi_outputs_take (pxi_outputs *outputs);

#endif
