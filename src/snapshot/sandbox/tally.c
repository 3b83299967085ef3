/* Counts which hosts have run the inner loops of a chunk. The counts move up with the results, as do warnings. */
#include "snapshot/sandbox/state.h"

#include <string.h>

#include "base/print.h"
#include "snapshot/notes.h"

static pxi_level_note *find (const pxi_level_note *wanted)
{
    EACH_IN (pxi_level_note, at, &SANDBOX->levels) {
        if (at->depth == wanted->depth && !strcmp (at->peer, wanted->peer) &&
            !strcmp (at->point, wanted->point) && !strcmp (at->parent, wanted->parent))
            return at;
    }
    pxi_level_note *added = pxi_sandbox_grow (&SANDBOX->levels, sizeof *added);
    *added = *wanted;
    added->n_calls = added->n_items = 0;
    return added;
}

pxi_level_note *pxi_tally_of (const pxi_loop *loop, const char *peer)
{
    pxi_level_note wanted = {.depth = loop->depth};
    pxi_loop_point (loop, wanted.point);
    pxi_loop_point (loop->outer, wanted.parent);
    pxi_format (wanted.peer, sizeof wanted.peer, "%s", peer);
    return find (&wanted);
}

void pxi_tally_warn (const pxi_inner_stop *stop)
{
    enum { WARNINGS_MAX = 8 };
    if (SANDBOX->n_warnings++ < WARNINGS_MAX)
        memcpy (pxi_sandbox_note (PXI_CHUNK_INNER_STOP, 0, sizeof *stop), stop, sizeof *stop);
}

void pxi_tally_merge (const pxi_chunk_result *result, const pxi_loop *loop, uint64_t n_items)
{
    pxi_tally_of (loop, result->peer)->n_items += n_items;
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_next (result, note));) {
        if (note->kind == PXI_CHUNK_INNER_STOP) {
            const pxi_inner_stop stop = pxi_note_inner_stop (result, note);
            pxi_tally_warn (&stop);
        } else if (note->kind == PXI_CHUNK_LEVEL) {
            const pxi_level_note level = pxi_note_level (result, note);
            pxi_level_note *sum = find (&level);
            sum->n_calls += level.n_calls;
            sum->n_items += level.n_items;
        }
    }
}

void pxi_tally_flush (void)
{
    EACH_IN (pxi_level_note, at, &SANDBOX->levels) {
        if (at->n_calls || at->n_items)
            memcpy (pxi_sandbox_note (PXI_CHUNK_LEVEL, 0, sizeof *at), at, sizeof *at);
        at->n_calls = at->n_items = 0;
    }
    SANDBOX->n_warnings = 0;
}
