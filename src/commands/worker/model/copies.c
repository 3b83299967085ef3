/* The uses of the copies of an observed command: which of them a log cannot have, and what they mean for the rules on
 * listings and locks. outcomes.c turns them into the read set. */
#include "commands/worker/model/copies.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/worker/model/state.h"

void copies_init (copy_model *made, const model_feeder *feeder)
{
    *made = (copy_model){.concluded_ns = feeder->now_ns ()};
    model_init (&made->model, feeder);
    made->model.plan.has_copies = true;
}

void copies_fini (copy_model *of)
{
    model_fini (&of->model);
    TABLE_EACH (item, at, &of->items) {
        free (at->sums.bytes);
        free (at->found.target);
    }
    table_clear (&of->items);
    table_clear (&of->chowned);
}

/* The first fact about a path holds, since the newest snapshot comes first. */
void copies_learn (copy_model *in, const record *told)
{
    if (told->kind != RECORD_FILE && told->kind != RECORD_LISTING)
        return;
    const fact *known = table_find (&in->model.facts, told->path);
    if (known && (told->kind == RECORD_FILE ? known->is_known : known->listing.bytes != NULL))
        return;
    record committed = *told;
    if (told->kind == RECORD_FILE && (told->flags & FILE_IS_RESERVED)) {
        /* The command that has made this directory may never be committed. */
        committed.state = (file_state){0};
        committed.flags &= ~(uint32_t)FILE_IS_RESERVED;
    }
    catalog_learn_one (&in->model, &committed);
}

item *copies_parent_of (const copy_model *in, const char *path)
{
    char parent[PATH_MAX];
    pxi_format (parent, sizeof parent, "%.*s", (int)(strrchr (path, '/') - path), path);
    return table_find (&in->items, parent);
}

/* ---- uses ------------------------------------------------------------------------------------- */

void copies_note_state (copy_model *in, item *of, const file_state *now)
{
    PXI_ASSERT (in->is_observed);
    in->is_used = true;
    if (!now->mode)
        of->listing.missed_ns = in->model.feeder->now_ns ();
    if (of->put.mode && now->inode != of->put.inode) {
        of->is_gone = true;
        of->is_sparse = false;
        in->is_changed |= !of->is_dropped;
    }
}

void copies_check_use (copy_model *in, const item *of, uint32_t uses)
{
    if (uses & USE_XATTRS && of->flags & FILE_HAS_XATTRS && !of->is_gone)
        model_abort (&in->model, ABORT_UNSUPPORTED, table_key (of));
    if (uses & USES_THAT_CHANGE && (of->is_hosts || of->is_stub) && !(uses & USE_LOOK))
        model_abort (&in->model, ABORT_NOT_WRITABLE, table_key (of));
}

static void note_change (copy_model *in, item *changed)
{
    if (changed->is_dropped || changed->listing.is_changed ||
        (changed->flags & FILE_IS_UNVALIDATED) || strstr (table_key (changed), "/__pycache__"))
        return;
    item *parent = copies_parent_of (in, table_key (changed));
    changed->listing.is_changed = true;
    changed->listing.is_own = !changed->put.mode && parent && !(parent->uses & USE_LIST);
    changed->listing.changed_before = in->last_changed;
    in->last_changed = changed;
    if (parent)
        parent->listing.has_own_module |= fnmatch ("*.py", table_key (changed), 0) == 0;
    const uint64_t now_ns = in->model.feeder->now_ns ();
    for (item *at = changed; at; at = copies_parent_of (in, table_key (at)))
        at->listing.filled_ns = now_ns;
}

void copies_note_use (copy_model *in, item *of, uint32_t uses)
{
    PXI_ASSERT (in->is_observed);
    const bool is_original = of->put.mode && !of->is_gone && !of->is_hosts && !of->is_stub;
    /* The command sees only its own data in a file that it has overwritten. */
    if ((of->uses | uses) & USE_OVERWRITE && !S_ISDIR (of->put.mode))
        uses &= ~(uint32_t)(USE_LOOK | USE_READ | USE_WRITE);
    of->uses |= uses;
    of->original_uses |= is_original ? uses : 0;
    if (uses & USES_THAT_CHANGE) {
        in->is_changed = true;
        note_change (in, of);
    }
}

/* The feeder sees neither a close (), nor the path by which a directory was opened. */
void copies_note_listing (copy_model *in, item *directory, pid_t caller, bool is_python,
                          copies_is_finished_fn *is_finished)
{
    file_model *model = &in->model;
    const fact *known = table_find (&model->facts, table_key (directory));
    if (!known || directory->is_dropped || (directory->flags & FILE_IS_UNVALIDATED))
        return;
    text patterns = {0};
    listing_use use = {table_key (directory),
                       model->plan.place->home,
                       &known->listing,
                       model->feeder->now_ns (),
                       .may_be_import = is_python,
                       .has_own_module = directory->listing.has_own_module};
    use.patterns = model->feeder->find_patterns (caller, &patterns);
    bool *follows_write = &directory->listing.follows_write;
    for (const item *at = listing_set_is_import (&use) ? NULL : in->last_changed;
         at && !*follows_write; at = at->listing.changed_before)
        *follows_write = is_finished (in, at);
    use.is_binding = model->view.has_locked || *follows_write;
    listing_set_note (&model->shown, &use);
    free (patterns.bytes);
}

/* The submitter takes no lock for a copy, so a change that another holder makes later is a conflict. */
void copies_note_lock (copy_model *in, item *of, const struct stat *status, lock_request wanted,
                       bool waits)
{
    PXI_ASSERT (wanted.type == F_RDLCK || wanted.type == F_WRLCK);
    const uint32_t kind = 1U << (2 * (wanted.type == F_WRLCK) + wanted.is_whole);
    if (of->is_dropped)
        return;
    /* A new file with data is the command's own output. */
    in->model.view.has_locked |= wanted.type == F_WRLCK && (of->put.mode || !status->st_size);
    if (!in->model.plan.ask || !item_is_original (of, status) || of->tested_locks & kind ||
        !of->sent.ctime_ns)
        return;
    of->tested_locks |= kind;
    locks_probe (&in->model, table_key (of), &of->sent, wanted, waits);
}

/* ---- the next transaction --------------------------------------------------------------------- */

void copies_take_commit (copy_model *in, record_reader written)
{
    tree_close (&in->model);
    catalog_clear (&in->model);
    for (record told; record_next (&written, &told);)
        copies_learn (in, &told);
    table_clear (&in->chowned);
    in->last_changed = NULL;
    in->is_used = in->is_changed = false;
}

/* The scan has opened a directory that the command had closed. From now on it is like one that was put so. */
static void take_closed_directory (const copy_model *in, item *of)
{
    enum { RIGHTS = FILE_MAY_READ | FILE_MAY_WRITE | FILE_MAY_EXECUTE };
    of->put.mode |= S_IRWXU;
    of->sent.device = rights_device (in, of);
    of->flags = (of->flags & ~(uint32_t)RIGHTS) |
                rights_of_mode (of->now.mode, !in->model.plan.place->from.host.user);
    of->has_rights = true;
}

/* Make the final state of a name its state before the next transaction. */
static void take_state (const copy_model *in, item *of, bool is_changed)
{
    const fact *written = table_find (&in->model.facts, table_key (of));
    if (is_changed) {
        const bool is_copy = written && written->is_known && of->uses & ~(USE_APPEND | USE_CREATE);
        of->has_rights &= !of->is_gone && of->put.mode == of->now.mode;
        of->put = of->now;
        of->sent = is_copy ? written->state : of->now;
        of->sent.ctime_ns = is_copy ? of->sent.ctime_ns : 0; /* which no file has */
        of->flags |= FILE_READS;
        of->had = of->gets;
        of->sums.size = 0;
        of->is_dropped |= !of->is_wanted;
        of->is_sparse &= !of->is_gone && of->now.mode;
        of->is_guess = of->is_racy = false;
    }
    if (S_ISDIR (of->now.mode) && (is_changed || of->now.mtime_ns != of->put.mtime_ns)) {
        of->sent.n_links += is_changed ? 0 : of->now.n_links - 2 - of->n_subdirectories;
        of->n_subdirectories = of->now.n_links - 2;
        of->put.mtime_ns = of->now.mtime_ns;
        of->sent.ctime_ns = 0;
    }
}

void copies_rebase (copy_model *in, item *of, bool is_open)
{
    PXI_ASSERT (!is_open || (of->uses & USES_OF_WRITERS));
    const bool is_changed = item_is_changed (of);
    take_state (in, of, is_changed);
    if (S_ISDIR (of->now.mode) && (~of->now.mode & S_IRWXU))
        take_closed_directory (in, of);
    of->uses = is_open ? of->uses & USES_OF_WRITERS : of->is_guess ? of->uses & USE_LOOK : 0;
    of->original_uses = is_open ? of->uses : 0;
    of->tested_locks = 0;
    of->checked_ns = S_ISDIR (of->put.mode) && !is_changed ? of->checked_ns : 0;
    memset (&of->listing, 0, sizeof of->listing);
    free (of->found.target);
    of->found = (findings){0};
    of->now = (file_state){0};
    of->linked_to = NULL;
    of->node = NULL;
    of->is_gone = of->is_listed = of->is_wanted = of->is_regrouped = false;
    in->is_changed |= is_open;
    in->is_used |= of->uses != 0;
}
