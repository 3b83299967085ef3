/* Scratch files: those that a command fills without regard to what they held, and then reads back or renames. The
 * virtual root keeps them private, but local commands that use the same path overwrite each other's. The submitter
 * warns of that, so this also reports what a discarded attempt has shown.
 *
 * No scratch files are: those that the command read first, appended to, or made only since they were missing, and
 * those that it wrote under a lock. */
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/model/state.h"

enum { USE_WAS_REMOVED = 1, USE_HAS_DATA = 2, USE_IS_LOCK = 4 }; /* of a path, so far in the log */

static uint32_t uses_of (const table *all, const char *path)
{
    const uint32_t *found = table_find (all, path);
    return found ? *found : 0;
}

static void add_use (table *all, const char *path, uint32_t use)
{
    uint32_t *found = table_get (all, path, sizeof *found);
    if (found)
        *found |= use;
}

/* `cp` creates its target exclusively, but would have overwritten it just as well. */
static bool is_exclusive (const change *step)
{
    const node *source = step->node->provenance.source;
    if (step->kind != RECORD_WRITE)
        return step->kind == RECORD_MKDIR || step->kind == RECORD_SYMLINK;
    return (step->flags & WRITE_EXCLUSIVE) &&
           !(source && source->state.size && source->state.size == step->node->state.size);
}

static bool is_renamed (const change *step)
{
    const char *leaf = step->node->leaf;
    return leaf && strcmp (leaf, strrchr (step->path, '/') + 1);
}

static bool is_reused (const change *step)
{
    const node *file = step->node;
    return step->kind == RECORD_WRITE && !file->is_input && !(file->flags & FILE_IS_UNVALIDATED) &&
           (file->is_read_back || is_renamed (step));
}

/* A file's own locks, such as those of SQLite, protect it unless commands remove it. */
static bool is_scratch (const change *step, uint32_t uses)
{
    const node *file = step->node;
    if (!is_reused (step) || file->was_written_under_lock)
        return false;
    if (!file->is_new)
        return !file->cut && !file->is_locked;
    if ((uses & USE_WAS_REMOVED) || (file->is_untested && !file->cut && !file->is_locked))
        return true;
    return (!file->state.n_links || is_renamed (step)) && !is_exclusive (step);
}

/* Mark the temporary files and directories that hold data, which tells them from locks. */
static void find_data (const file_model *of, table *uses)
{
    char path[PATH_MAX];
    EACH_CHANGE (at, of) {
        if (!is_reused (at))
            continue;
        pxi_format (path, sizeof path, "%s", at->path);
        /* A lock may have its owner's pid, which is written once. */
        if (!is_exclusive (at) || at->node->state.n_links)
            add_use (uses, path, USE_HAS_DATA);
        for (char *slash; (slash = strrchr (path, '/')) && slash != path;) {
            *slash = '\0';
            add_use (uses, path, USE_HAS_DATA);
        }
    }
}

/* Return true if a step takes a lock by creating a name, which the command removes later. Files of `mktemp` are private
 * to their owner. */
static bool takes_lock (const change *step, uint32_t uses)
{
    const node *made = step->node;
    return is_exclusive (step) && made->is_new && !made->state.n_links && !(uses & USE_HAS_DATA) &&
           !(made->is_read_back && !(made->state.mode & 077));
}

static void add_path (text *note, const char *mark, const char *path)
{
    if (note->size + strlen (mark) + strlen (path) + 2 > COMMAND_NOTE_SIZE)
        return;
    if (!note->size)
        text_push (note, "");
    text_add (note, mark, strlen (mark));
    text_push (note, path);
}

void scratch_add_note (const file_model *in, text *note)
{
    table all = {0};
    size_t n_locks = 0;
    find_data (in, &all);
    const bool has_any = all.n || in->was_overwriting;
    EACH_CHANGE (at, in) {
        if (!has_any)
            break;
        const uint32_t uses = uses_of (&all, at->path);
        if (!n_locks && is_scratch (at, uses))
            add_path (note, "", at->path);
        if (takes_lock (at, uses)) {
            add_use (&all, at->path, USE_IS_LOCK);
            n_locks++;
        } else if (at->kind == RECORD_REMOVE) {
            n_locks -= n_locks && (uses & USE_IS_LOCK);
            add_use (&all, at->path, at->node->is_new ? 0 : USE_WAS_REMOVED);
        }
    }
    if (in->was_overwriting && !in->locks.holders.size)
        add_path (note, COMMAND_OVERWRITTEN, in->path);
    table_clear (&all);
}
