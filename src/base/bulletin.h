/* The latest bulletin of a job at one peer (peerexec/bulletin.h).
 *
 * A board may lie in memory that an executor process shares with its peer, and either process may be stopped or killed
 * at any time. So it has no pointers and no locks, and zeroed memory is an empty board. Each of its two writers fills a
 * spare buffer and then switches to it, so no reader waits for a writer. */
#ifndef PXI_BASE_BULLETIN_H
#define PXI_BASE_BULLETIN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { PXI_BULLETIN_SIZE_MAX = 64 };

typedef struct pxi_bulletin {
    uint64_t version; /* a later bulletin has a higher one; 0 = there is none */
    uint64_t size;
    uint8_t bytes[PXI_BULLETIN_SIZE_MAX];
} pxi_bulletin;

enum { PXI_BULLETIN_WORDS = sizeof (pxi_bulletin) / sizeof (uint64_t) };

/* Each stands for one thread at a time. */
typedef enum pxi_board_writer {
    PXI_BOARD_TASK,
    PXI_BOARD_AGENT,
    PXI_BOARD_WRITERS
} pxi_board_writer;

typedef struct pxi_board {
    struct pxi_board_side {
        _Atomic uint64_t n_written; /* its lowest bit selects the current buffer */
        _Atomic uint64_t buffers[2][PXI_BULLETIN_WORDS];
    } sides[PXI_BOARD_WRITERS];
} pxi_board;

/* Return the latest bulletin. One that task code has written over counts as none. Any thread. */
pxi_bulletin pxi_board_read (const pxi_board *board);
/* Put a bulletin on the board, and return true, unless the board has the same one or a later one. */
bool pxi_board_write (pxi_board *board, pxi_board_writer writer, const pxi_bulletin *bulletin);

#endif
