/* Reads the result of a remote chunk (format.h), and applies it to the program. */
#ifndef PXI_SNAPSHOT_RESULT_H
#define PXI_SNAPSHOT_RESULT_H

#include "snapshot/loop.h"
#include "snapshot/notes.h"

/* Return whether the result of the units from `begin` to `end` changes only their outputs, and has each total once. */
bool pxi_result_is_valid (const pxi_chunk_result *result, const pxi_loop *loop, uint64_t begin,
                          uint64_t end);
/* Return why a result that is not valid cannot be used. */
pxi_stop pxi_result_stop (const pxi_chunk_result *result);

/* Return the next PXI_CHUNK_CHECKSUM after `note`, or NULL. Set *sum from this process's memory, at the rows and
 * elements that the notes between the two name. */
const pxi_chunk_note *pxi_result_sum (const pxi_chunk_result *result, const pxi_chunk_note *note,
                                      uint64_t *sum);
/* Return an address in the first output whose rows or elements no longer have their values from the snapshot.
 * 0 = all have them. */
uintptr_t pxi_result_find_conflict (const pxi_chunk_result *result);

/* Write the changed bytes of a valid result to the outputs. */
void pxi_result_write (const pxi_chunk_result *result);
/* Then print its text, and unpack its totals and objects. This calls the program's code. */
void pxi_result_unpack (const pxi_chunk_result *result, pxi_loop *loop, uint64_t begin,
                        uint64_t end);

#endif
