/* A list of input strings, and the limit on the memory of such lists. */
#ifndef PXI_COMMANDS_INPUT_INPUTS_H
#define PXI_COMMANDS_INPUT_INPUTS_H

#include <stddef.h>

#include <peerexec/peer.h>

enum {
    INPUTS_SIZE_MAX = 1 << 30,
    INPUT_OVERHEAD_SIZE =
        48, /* bytes of an input in memory: its pointer, and what malloc () adds */
};

/* The inputs of one command: those of the first combination, then those of the next one. */
typedef struct inputs {
    char **items;
    size_t n;
    char *block; /* for its standard input, or a packet, of block_size bytes; NULL = none */
    size_t block_size;
} inputs;

/* Write an error message into `why`, and return false. */
[[gnu::format (printf, 2, 3)]] bool inputs_fail (char why[PX_WHY_SIZE], const char *format, ...);
/* Append a copy of a string to a list that only this function has filled. False: out of memory. */
bool inputs_add (inputs *to, const char *added, char why[PX_WHY_SIZE]);
/* Return about how many bytes of memory these inputs take. */
size_t inputs_size (const inputs *of);
/* Return how many bytes of inputs may be held in memory, since a list may be endless: 1 GiB, or a quarter of the memory
 * that this process may use. */
size_t inputs_size_max (void);
/* Free `n` strings, and set their pointers to NULL. */
void inputs_free_items (char **items, size_t n);
void inputs_free (inputs *of);

#endif
