/* Plain C that the module's tasks and the tool's serial twins share. */
#ifndef BENCH_PEER_BENCH_TASKS_SERIAL_H
#define BENCH_PEER_BENCH_TASKS_SERIAL_H

#include <stdint.h>

/* ---- values to sort, and how they are sorted where they lie ------------------------------------ */

void values_fill (uint64_t *values, uint64_t n);
void values_sort (uint64_t *values, uint64_t n);
/* Return a hash that depends on the order of the values. */
uint64_t values_hash (const uint64_t *values, uint64_t n);

/* ---- an autoregressive wave over a square ------------------------------------------------------ */

/* Each point follows from its neighbours above, to the left, and between the two, and from noise of its own. Divided
 * into parts, a part waits for the parts beside it. */
typedef struct wave_part {
    uint64_t row, column, height, width;
} wave_part;

/* Points of one part. `above` holds width + 1 values, beginning with the one between above and left; `left` holds
 * height values. On return they are the part's own last row (above[0]: what was the last of `left`) and its own
 * last column. */
void wave_step (const wave_part *part, uint64_t *above, uint64_t *left);

/* Add a piece of the last row and one of the last column to the hash of those before them (0 = none). Every point has
 * a part in them. */
uint64_t wave_hash (uint64_t hash, const uint64_t *row, const uint64_t *column, uint64_t size);

#endif
