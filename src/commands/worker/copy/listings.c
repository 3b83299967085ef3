/* Which listings of an observed command must still hold at the commit. The rules are those of root/listings.c, but
 * Python's search for modules is only recognised by its directory. */
#include <fnmatch.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "commands/worker/copy/state.h"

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

static bool is_finished (const copy_tree *in, const item *changed)
{
    char full[FULL_SIZE];
    struct stat status;
    if (lstat (copy_full_path (in, table_key (changed), full), &status) != 0)
        return changed->put.mode != 0;
    return S_ISREG (status.st_mode) ? !fetch_has_writer (full) : !changed->put.mode;
}

void listings_note_change (copy_tree *in, item *changed)
{
    if (changed->is_dropped || changed->is_in_changes || (changed->flags & FILE_IS_UNVALIDATED) ||
        strstr (table_key (changed), "/__pycache__"))
        return;
    changed->is_in_changes = true;
    changed->changed_before = in->last_changed;
    in->last_changed = changed;
}

void listings_note_use (copy_tree *in, item *directory, pid_t caller)
{
    if (directory->is_binding || (directory->flags & FILE_IS_UNVALIDATED) ||
        is_import (in, directory, caller))
        return;
    directory->is_shown = true;
    directory->is_binding = in->has_locked;
    for (const item *at = in->last_changed; at && !directory->is_binding; at = at->changed_before)
        directory->is_binding = is_finished (in, at);
}

void listings_add_claims (copy_tree *in, text *to)
{
    char parent[PATH_MAX];
    for (const item *at = in->last_changed; at; at = at->changed_before) {
        const char *path = table_key (at), *leaf = strrchr (path, '/');
        pxi_format (parent, sizeof parent, "%.*s", (int)(leaf - path), path);
        item *above = table_find (&in->items, parent);
        if (!above || !above->is_shown || !at->now.mode ||
            fetch_was_listed (in, parent, leaf + 1) || !strpbrk (leaf, "0123456789") ||
            (at->uses & USE_APPEND))
            continue;
        if (S_ISDIR (at->now.mode))
            above->is_binding = true;
        else
            record_add (to, &(record){RECORD_SAW, .path = path});
    }
}

void listings_rebase (copy_tree *in)
{
    TABLE_EACH (item, at, &in->items)
        at->is_in_changes = at->is_shown = at->is_binding = false;
    in->last_changed = NULL;
    in->has_locked = false;
}
