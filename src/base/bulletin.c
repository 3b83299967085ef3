/* A board of two sides with two buffers each. */
#include "base/bulletin.h"

#include <string.h>

#include "base/assert.h"

/* A reader starts again whenever the writer has posted meanwhile. Only damage to the board makes that go on. */
enum { READS_MAX = 1000 };

static pxi_bulletin read_side (const struct pxi_board_side *side)
{
    for (int n_reads = 0; n_reads < READS_MAX; n_reads++) {
        uint64_t words[PXI_BULLETIN_WORDS];
        pxi_bulletin read;
        const uint64_t n_written = side->n_written;
        if (!n_written)
            break;
        for (int i = 0; i < PXI_BULLETIN_WORDS; i++)
            words[i] = side->buffers[n_written % 2][i];
        memcpy (&read, words, sizeof read);
        if (side->n_written == n_written && read.size && read.size <= PXI_BULLETIN_SIZE_MAX)
            return read;
    }
    return (pxi_bulletin){0};
}

/* A root that has restarted may reuse a version, and all peers must then agree on one of the two. */
static bool is_later (const pxi_bulletin *one, const pxi_bulletin *other)
{
    if (one->version != other->version)
        return one->version > other->version;
    return one->size != other->size ? one->size > other->size
                                    : memcmp (one->bytes, other->bytes, one->size) > 0;
}

pxi_bulletin pxi_board_read (const pxi_board *board)
{
    const pxi_bulletin posted = read_side (&board->sides[PXI_BOARD_TASK]);
    const pxi_bulletin received = read_side (&board->sides[PXI_BOARD_AGENT]);
    return is_later (&received, &posted) ? received : posted;
}

bool pxi_board_write (pxi_board *board, pxi_board_writer writer, const pxi_bulletin *bulletin)
{
    const pxi_bulletin known = pxi_board_read (board);
    if (!is_later (bulletin, &known))
        return false;
    PXI_ASSERT (bulletin->size > 0);
    PXI_ASSERT (bulletin->size <= PXI_BULLETIN_SIZE_MAX);
    uint64_t words[PXI_BULLETIN_WORDS];
    struct pxi_board_side *side = &board->sides[writer];
    const uint64_t n_written = side->n_written + 1;
    memcpy (words, bulletin, sizeof words);
    for (int i = 0; i < PXI_BULLETIN_WORDS; i++)
        side->buffers[n_written % 2][i] = words[i];
    side->n_written = n_written;
    return true;
}
