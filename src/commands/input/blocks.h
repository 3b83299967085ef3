/* --pipe: a file that is cut at line ends, so that each command gets a block of it on its standard input.
 *
 * A block has as many whole lines as fit, or a given number of lines. A longer line is a block of its own. Blocks are
 * bytes: nothing is decoded, added or dropped. */
#ifndef PXI_COMMANDS_INPUT_BLOCKS_H
#define PXI_COMMANDS_INPUT_BLOCKS_H

#include <stddef.h>
#include <stdint.h>

enum {
    BLOCKS_SIZE = 1 << 20,
    BLOCKS_SIZE_MAX = 67000000 /* bytes: a peer takes messages of 64 MiB */
};

typedef struct blocks blocks;

/* Read from a descriptor that stays the caller's. With `lines`, `size` does not matter. NULL: out of memory. */
blocks *blocks_new (int fd, size_t size, uint64_t lines);
/* Cut only between records of `n` lines, and count records in place of lines. Call it before blocks_next (). */
void blocks_keep_records (blocks *of, uint64_t n);
/* Return the next block, which the caller frees. NULL: `why` says what is wrong, or is NULL at the end. */
char *blocks_next (blocks *of, size_t *size, const char **why);
void blocks_free (blocks **of);

#endif
