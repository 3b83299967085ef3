/* The listings and the changed names of an observed command, for the rules in worker/model/listing_set.c. */
#include <fnmatch.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/patterns.h"

/* A new directory is judged at the end, since the command may fill it later. */
static bool is_finished (const copy_tree *in, const item *changed)
{
    char full[FULL_SIZE];
    const mode_t mode = copy_state_of (copy_full_path (in, table_key (changed), full)).mode;
    if (!mode)
        return changed->put.mode != 0;
    return S_ISREG (mode) ? !fetch_has_writer (full) : !changed->put.mode && !S_ISDIR (mode);
}

void listings_note_change (copy_tree *in, item *changed)
{
    if (changed->is_dropped || changed->listing.is_changed ||
        (changed->flags & FILE_IS_UNVALIDATED) || strstr (table_key (changed), "/__pycache__"))
        return;
    item *parent = copy_parent_of (in, table_key (changed));
    changed->listing.is_changed = true;
    changed->listing.is_own = !changed->put.mode && parent && !(parent->uses & USE_LIST);
    changed->listing.changed_before = in->last_changed;
    in->last_changed = changed;
    if (parent)
        parent->listing.has_own_module |= fnmatch ("*.py", table_key (changed), 0) == 0;
    for (item *at = changed; at; at = copy_parent_of (in, table_key (at)))
        at->listing.filled_ns = pxi_clock_ns ();
}

/* The observer sees neither a close (), nor the path by which a directory was opened. */
void listings_note_use (copy_tree *in, item *directory, pid_t caller)
{
    const fact *known = table_find (&in->facts, table_key (directory));
    if (!known || directory->is_dropped || (directory->flags & FILE_IS_UNVALIDATED))
        return;
    text patterns = {0};
    listing_use told = {table_key (directory), in->plan.place->home, &known->listing,
                        pxi_clock_ns (), .has_own_module = directory->listing.has_own_module};
    told.patterns = patterns_find (caller, &patterns);
    told.may_be_import = patterns_is_python (caller);
    bool *follows_write = &directory->listing.follows_write;
    for (const item *at = transaction_is_import (&told) ? NULL : in->last_changed;
         at && !*follows_write; at = at->listing.changed_before)
        *follows_write = is_finished (in, at);
    told.is_binding = in->has_locked || *follows_write;
    transaction_note_listing (&in->shown, &told);
    free (patterns.bytes);
}

void listings_conclude (copy_tree *in, text *to)
{
    char parent[PATH_MAX];
    uint64_t finished_ns = UINT64_MAX;
    TABLE_EACH (const item, at, &in->items) {
        if (!at->listing.filled_ns || !at->now.mode)
            continue;
        path_parent (table_key (at), parent);
        const name_use told = {parent, strrchr (table_key (at), '/') + 1,
                               pxi_max (at->checked_ns, at->listing.missed_ns),
                               S_ISDIR (at->now.mode), at->uses & USE_APPEND};
        if (transaction_claim (&in->shown, &told, in->plan.is_once))
            record_add (to, &(record){RECORD_SAW, .path = table_key (at)});
        if (at->listing.is_own)
            transaction_note_own (&in->shown, parent, told.leaf);
        if (told.is_directory && !at->put.mode)
            finished_ns = pxi_min (finished_ns, at->listing.filled_ns);
    }
    transaction_add_listings (&in->shown, finished_ns, in->plan.is_once, to);
}
