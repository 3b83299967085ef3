/* Scratch files: those that a command has written from their beginning, and then read back or renamed. The virtual root
 * keeps them private, but local commands that use the same path overwrite each other's. The submitter warns of that. */
#include <string.h>

#include "commands/protocol/protocol.h"
#include "commands/worker/root/state.h"

static bool is_scratch (const change *step)
{
    const node *file = step->node;
    if (step->kind != RECORD_WRITE || !(file->is_new || !file->cut) || file->is_input ||
        (file->flags & FILE_IS_UNVALIDATED))
        return false;
    return file->is_read_back || (file->leaf && strcmp (file->leaf, strrchr (step->path, '/') + 1));
}

void vroot_note_scratch (const vroot *of, text *note)
{
    /* A command that takes locks probably protects its files with them. */
    if (!of || of->is_aborted || PXI_LIST_FIND (node, at, in_root, &of->nodes, at->is_locked))
        return;
    EACH_CHANGE (at, of) {
        if (!is_scratch (at) || note->size + strlen (at->path) + 2 > COMMAND_NOTE_SIZE)
            continue;
        if (!note->size)
            text_push (note, "");
        text_push (note, at->path);
    }
}
