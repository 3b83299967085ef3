/* The input and the result of a detached job, whose root runs all commands by itself.
 *
 *     input     detached_head, the memo, the plan as for `command.lead`, the pieces
 *     result    DETACHED_MAGIC, the memo, then for each command that has ended its index and its command_result
 *
 * The memo is for `peer-run --attach`, and the root only copies it. Each part but the first is a block: its size in
 * eight bytes, then its bytes, then zeros up to a multiple of eight. Peers keep the input and the result in their
 * journals, so both formats have a version: see docs/reference/compatibility.md. A change of the plan, of its place or
 * of the bytes of a started piece needs a new version of the input, and a conversion in commands/migration/. */
#ifndef PXI_COMMANDS_PROTOCOL_DETACHED_H
#define PXI_COMMANDS_PROTOCOL_DETACHED_H

#include <assert.h>
#include <string.h>

#include "commands/protocol/control_limits.h"
#include "commands/protocol/protocol.h"
#include "commands/support/text.h"

#define DETACHED_NAME "peerexec commands "
#define DETACHED_MAGIC DETACHED_NAME "2    \n"   /* 24 bytes */
#define DETACHED_MAGIC_1 DETACHED_NAME "1    \n" /* see commands/files/version1.h */
#define DETACHED_INPUT_NAME "peerexec detached "
#define DETACHED_INPUT_MAGIC DETACHED_INPUT_NAME "1    \n"
enum { DETACHED_MAGIC_SIZE = 24 };

static_assert (sizeof (command_plan) == 256 && sizeof (control_limits) == 80,
               "the input stores these structs as they are");
static_assert (sizeof (command_result) == 120, "both versions store this struct as it is");

/* bytes of the input, and of the result: peers with the default limits take them */
enum { DETACHED_SIZE_MAX = 63 << 20 };

typedef struct detached_head {
    char magic[DETACHED_MAGIC_SIZE];        /* DETACHED_INPUT_MAGIC */
    char result_magic[DETACHED_MAGIC_SIZE]; /* the one that fits the memo */
    control_limits limits;
    uint64_t n_commands;
} detached_head;

static inline void block_add (text *to, const void *bytes, uint64_t size)
{
    text_add (to, (const char *)&size, sizeof size);
    text_add (to, size ? bytes : "", size);
    text_add (to, "\0\0\0\0\0\0\0", -size % 8);
}

/* Return the bytes of the block at *at, and go behind it. NULL: there is none. */
static inline const char *block_next (const char **at, const char *end, uint64_t *size)
{
    if ((size_t)(end - *at) < sizeof *size)
        return NULL;
    const char *bytes = *at + sizeof *size;
    memcpy (size, *at, sizeof *size);
    if (*size > (size_t)(end - bytes) / 8 * 8)
        return NULL;
    *at = bytes + *size + -*size % 8;
    return bytes;
}

/* Return the head of an input. */
detached_head detached_head_of (const control_limits *limits, uint64_t n_commands,
                                const char *result_magic);
/* Like block_next (), for a piece that has room for its head, its notes and its request. */
const char *detached_next_piece (const char **at, const char *end, uint64_t *size);

/* One start of a command. A root that runs again finds the results of the subtasks whose inputs are the same. */
typedef struct detached_start {
    uint64_t label;  /* the position of the command, from 1 on; 0 = it gets no label */
    uint64_t serial; /* the number of its earlier starts */
    text barred;     /* a NOTE_BARRED for each host that runs no more commands */
} detached_start;

/* Write the input of the subtask for a piece to an empty text. */
void detached_write_start (text *to, const char *piece, size_t size, const detached_start *start);

#endif
