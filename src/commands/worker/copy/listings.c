/* Which listings of an observed command must still hold at the commit. The rules are those of root/listings.c, but
 * Python's search for modules is only recognised by its directory. */
#include <fnmatch.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "commands/protocol/paths.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/patterns.h"

static bool is_import (const copy_tree *in, const item *directory, pid_t caller)
{
    char link[64], path[FULL_SIZE] = "";
    pxi_format (link, sizeof link, "/proc/%d/exe", (int)caller);
    if (readlink (link, path, sizeof path - 1) <= 0 ||
        fnmatch ("*/@(python|pypy)*([!/])", path, FNM_EXTMATCH) != 0)
        return false;
    bool has_script = !strcmp (table_key (directory), in->plan.place->home);
    DIR *all = opendir (copy_full_path (in, table_key (directory), path));
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));)
        has_script |= fnmatch ("*.py", entry->d_name, 0) == 0;
    return has_script;
}

/* A new directory is judged at the end, since the command may fill it later. */
static bool is_finished (const copy_tree *in, const item *changed)
{
    char full[FULL_SIZE];
    struct stat status;
    if (lstat (copy_full_path (in, table_key (changed), full), &status) != 0)
        return changed->put.mode != 0;
    return S_ISREG (status.st_mode) ? !fetch_has_writer (full)
                                    : !changed->put.mode && !S_ISDIR (status.st_mode);
}

static item *find_parent (const copy_tree *in, const item *of)
{
    char parent[PATH_MAX];
    path_parent (table_key (of), parent);
    return strcmp (parent, table_key (of)) ? table_find (&in->items, parent) : NULL;
}

void listings_note_change (copy_tree *in, item *changed)
{
    if (changed->is_dropped || changed->is_in_changes || (changed->flags & FILE_IS_UNVALIDATED) ||
        strstr (table_key (changed), "/__pycache__"))
        return;
    changed->is_in_changes = true;
    changed->changed_before = in->last_changed;
    in->last_changed = changed;
    in->n_changed++;
    for (item *at = changed; at && at->is_in_changes; at = find_parent (in, at))
        at->filled_at = in->n_changed;
}

void listings_note_use (copy_tree *in, item *directory, pid_t caller)
{
    patterns_add (&directory->patterns, caller);
    if (directory->is_binding || (directory->flags & FILE_IS_UNVALIDATED))
        return;
    directory->is_shown = true;
    if (in->plan.is_once || is_import (in, directory, caller))
        return;
    directory->listed_at = in->n_changed + 1;
    directory->is_binding = in->has_locked;
    for (const item *at = in->last_changed; at && !directory->is_binding; at = at->changed_before)
        directory->is_binding = is_finished (in, at);
}

static void add_claim (const copy_tree *in, item *above, const item *made, text *to)
{
    const char *path = table_key (made), *leaf = strrchr (path, '/') + 1;
    const fact *listed = table_find (&in->facts, table_key (above));
    const bool is_weak = !above->listed_at || (made->uses & USE_APPEND);
    record saw = {RECORD_SAW_LISTING, SAW_STRICT | SAW_ONLY_DIRECTORIES,
                  .state.size = listing_number (leaf), .path = table_key (above)};
    if (!listed || !saw.state.size || table_find (&listed->names, leaf) ||
        (is_weak && !listing_is_next (&listed->names, leaf)))
        return;
    if (is_weak || !S_ISDIR (made->now.mode)) {
        record_add (to, &(record){RECORD_SAW, .path = path});
    } else if (above->has_claimed_directory) {
        above->is_binding = true;
    } else {
        above->has_claimed_directory = true;
        listing_add_record (to, saw, NULL, &listed->listing);
    }
}

void listings_add_claims (copy_tree *in, text *to)
{
    size_t finished_at = SIZE_MAX;
    for (const item *at = in->last_changed; at; at = at->changed_before) {
        item *above = find_parent (in, at);
        if (above && above->is_shown && at->now.mode)
            add_claim (in, above, at, to);
        if (S_ISDIR (at->now.mode) && !at->put.mode && at->filled_at < finished_at)
            finished_at = at->filled_at;
    }
    TABLE_EACH (item, at, &in->items)
        at->is_binding |= at->listed_at > finished_at;
}

void listings_rebase (copy_tree *in)
{
    TABLE_EACH (item, at, &in->items) {
        at->is_in_changes = at->is_shown = at->is_binding = at->has_claimed_directory = false;
        at->listed_at = at->patterns.size = 0;
    }
    in->last_changed = NULL;
    in->has_locked = false;
}
