/* The structure of a chunk's result (format.h). The worker's module also contains this code. */
#ifndef PXI_SNAPSHOT_NOTES_H
#define PXI_SNAPSHOT_NOTES_H

#include "snapshot/format.h"

/* A result that stands for a failed subtask. */
typedef struct pxi_failure_result {
    pxi_chunk_result head;
    pxi_chunk_note note;
    pxi_stop stop;
} pxi_failure_result;

/* Return the note after `note`, or the first one if that is NULL. NULL: there is none, or it is cut short. */
const pxi_chunk_note *pxi_result_next (const pxi_chunk_result *result, const pxi_chunk_note *note);
/* Return the contents of a note of a valid result, with a peer and with terminated names. */
pxi_level_note pxi_note_level (const pxi_chunk_result *result, const pxi_chunk_note *note);
pxi_inner_stop pxi_note_inner_stop (const pxi_chunk_result *result, const pxi_chunk_note *note);
/* Fill `failure` for the chunk with this index, and return it. */
const pxi_chunk_result *pxi_result_of_failure (pxi_failure_result *failure, uint64_t index,
                                               const char *peer, const char *message);
/* Return the result in the outcome of that chunk's subtask, or else `failure`. */
const pxi_chunk_result *pxi_result_of_outcome (const px_outcome *outcome, uint64_t index,
                                               pxi_failure_result *failure);

#endif
