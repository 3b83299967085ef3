/* The end of a transaction in copy mode. The uses and the final state of each copy give its outcome. The outcomes
 * become the model's read set and changes, as if the command had made the fewest operations that lead to them.
 *
 * A moved file is therefore a removed one and a new one. Directories and files stay writable until they are filled. */
#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "commands/worker/model/copies.h"
#include "commands/worker/model/state.h"

/* ---- the scan --------------------------------------------------------------------------------- */

bool outcomes_need_scan (const copy_model *in)
{
    return !in->is_observed || in->is_changed;
}

item *outcomes_note_found (copy_model *in, const char *path, const file_state *now,
                           char *const *returns)
{
    PXI_ASSERT (now->mode);
    item *of = table_get (&in->items, path, sizeof *of);
    if (!of) {
        model_fail (&in->model);
        return NULL;
    }
    of->now = *now;
    const item *parent = in->is_observed && !of->is_settled ? copies_parent_of (in, path) : NULL;
    of->is_dropped |= parent && parent->is_dropped; /* in a new directory */
    for (item *at = returns && log_matches (returns, path) ? of : NULL; at && !at->is_wanted;
         at = copies_parent_of (in, table_key (at)))
        at->is_wanted = true;
    return of;
}

void outcomes_select (copy_model *in, char *const *returns)
{
    TABLE_EACH (item, at, &in->items) {
        at->now = outcomes_need_scan (in) ? at->now : at->put;
        at->is_wanted = (at->is_wanted || !returns) && !at->is_dropped && !at->is_stub;
    }
}

/* ---- outcomes --------------------------------------------------------------------------------- */

static bool has_time_of_write (const copy_model *in, const item *of)
{
    return of->now.mtime_ns >= in->start_ns && of->now.mtime_ns <= of->now.ctime_ns;
}

/* Return true if the command has set the time of a directory or a symbolic link. */
static bool is_dated (const copy_model *in, const item *of)
{
    return of->now.mode &&
           (of->now.mtime_ns != of->put.mtime_ns || of->is_gone ||
            of->now.inode != of->put.inode) &&
           (!has_time_of_write (in, of) || of->uses & USE_SET);
}

static outcome outcome_of_uses (const copy_model *in, const item *of)
{
    if (of->linked_to)
        return REPLACED;
    if (!of->put.mode && S_ISREG (of->now.mode) && item_only_appends (of))
        return APPENDED;
    if ((of->put.mode ^ of->now.mode) & S_IFMT)
        return REPLACED;
    if (S_ISDIR (of->now.mode) || !of->now.mode)
        return of->put.mode == of->now.mode && !is_dated (in, of) ? UNCHANGED : ATTRIBUTES;
    if (of->is_gone || of->put.inode != of->now.inode)
        return REPLACED;
    if (S_ISLNK (of->now.mode))
        return is_dated (in, of) ? ATTRIBUTES : UNCHANGED;
    if (file_state_holds (&of->put, &of->now))
        return UNCHANGED;
    if (of->uses & USE_OVERWRITE)
        return OVERWRITTEN;
    if (of->uses & USE_WRITE)
        return of->found.keeps_content ? ATTRIBUTES : CHANGED;
    return of->now.size > of->put.size ? APPENDED : ATTRIBUTES;
}

static outcome outcome_of_states (const copy_model *in, const item *of)
{
    if (of->linked_to || (of->put.mode ^ of->now.mode) & S_IFMT)
        return REPLACED;
    if (file_state_holds (&of->put, &of->now) && !(S_ISDIR (of->now.mode) && is_dated (in, of)))
        return UNCHANGED;
    if (S_ISDIR (of->now.mode))
        return ATTRIBUTES;
    return S_ISLNK (of->now.mode) || of->put.inode != of->now.inode ? REPLACED : of->found.content;
}

static bool is_removed_directory (const item *of)
{
    return of->outcome == REPLACED && S_ISDIR (of->put.mode);
}

/* ---- the read set ----------------------------------------------------------------------------- */

/* Return the fact of a path that joins the read set. NULL: the command was aborted. */
static fact *find_fact (copy_model *in, const char *path)
{
    fact *found = table_get (&in->model.facts, path, sizeof *found);
    if (found)
        found->flags &= ~(uint32_t)FILE_IS_DISPOSABLE; /* `is_dropped` has decided that */
    else
        model_fail (&in->model);
    return found;
}

void outcomes_expect_missing (copy_model *in, const char *path)
{
    fact *missing = find_fact (in, path);
    if (missing) {
        missing->state = (file_state){0};
        missing->n_lookups = 1;
    }
}

/* Return the fact of a copy, with the state that the copy was made from. The command may also have found that name
 * missing by another path, and then one of the two reads is outdated. */
static fact *find_original (copy_model *in, const item *of)
{
    fact *found = find_fact (in, table_key (of));
    if (!found)
        return NULL;
    if (found->n_lookups && of->sent.mode && !(of->flags & FILE_IS_CACHE))
        model_abort (&in->model, ABORT_CHANGED, table_key (of));
    found->state = of->sent;
    found->copy_sums = &of->sums;
    return found;
}

static void rely_on (copy_model *in, const item *of, bool has_read)
{
    fact *original = find_original (in, of);
    if (original) {
        original->n_lookups = 1;
        original->saw |= has_read && S_ISREG (of->sent.mode) ? SAW_CONTENT : 0;
    }
}

static fact *rely_on_listing (copy_model *in, const item *directory, bool is_exact)
{
    fact *found = find_fact (in, table_key (directory));
    if (found) {
        found->is_listed = true;
        found->saw |= is_exact ? SAW_STRICT : 0;
    }
    return found;
}

static void add_observed_reads (copy_model *in, const item *of)
{
    if (!of->is_settled || of->is_stub || (of->is_hosts && !of->is_guess) ||
        (of->is_dropped && !(of->is_guess && (of->is_hosts || !of->now.mode))))
        return;
    const bool has_read = of->uses & (USE_READ | USE_WRITE) && S_ISREG (of->sent.mode);
    const bool is_replaced = of->outcome == REPLACED && of->put.mode;
    const bool needs_size = of->outcome == APPENDED && appends_need_size (&in->model);
    if (of->outcome == APPENDED && !has_read && !needs_size) {
        fact *original = find_original (in, of);
        if (original)
            appends_note_unseen (&in->model, original, of->uses & USE_LOOK, of->found.first_line);
    } else if (needs_size || is_replaced || of->is_hosts ||
               of->uses & (USE_LOOK | USE_READ | USE_WRITE | USE_SET)) {
        rely_on (in, of, has_read);
    }
    if (of->is_listed && (of->uses & USE_LIST || is_replaced))
        rely_on_listing (in, of, is_replaced || of->is_gone);
}

/* Appending to a file or overwriting it does not rely on its content. The removal of a directory relies on it having
 * only the names that were unpacked. */
static void add_unobserved_reads (copy_model *in, const item *of)
{
    const bool is_blind = of->outcome == APPENDED ||
                          (in->has_atime && of->outcome <= OVERWRITTEN) ||
                          (of->outcome == UNCHANGED && !S_ISREG (of->put.mode));
    if ((of->is_settled || of->outcome != UNCHANGED) &&
        (of->found.was_read || of->is_missed || !is_blind))
        rely_on (in, of, true);
    if (is_removed_directory (of))
        rely_on_listing (in, of, true);
    const item *parent =
        of->put.mode && !of->now.mode ? copies_parent_of (in, table_key (of)) : NULL;
    fact *above =
        parent && is_removed_directory (parent) ? find_fact (in, table_key (parent)) : NULL;
    if (!above)
        return;
    text_add (&above->listing, &(char){(char)IFTODT (of->put.mode)}, 1);
    text_push (&above->listing, strrchr (table_key (of), '/') + 1);
    if (above->listing.failed)
        model_fail (&in->model);
}

/* ---- changes ---------------------------------------------------------------------------------- */

static node *find_node (copy_model *in, item *of);

/* Give a node the name of an item. False: the command was aborted. */
static bool add_name (copy_model *in, const item *of, node *file)
{
    item *above = copies_parent_of (in, table_key (of));
    const char *leaf = strrchr (table_key (of), '/') + 1;
    node *parent = above ? find_node (in, above) : in->model.top;
    dentry *entry = parent ? table_get (&parent->names, leaf, sizeof *entry) : NULL;
    if (entry && !file->parent) {
        tree_place (&in->model, file, parent, leaf);
        file->made_ns = of->listing.filled_ns ? pxi_max (of->checked_ns, of->listing.missed_ns) : 0;
    }
    if (!entry || !file->parent)
        return !model_fail (&in->model);
    *entry = (dentry){
        .node = file, .is_changed = of->outcome != UNCHANGED, .was_listed = !of->listing.is_own};
    return true;
}

/* Return the node with the final state of a name. NULL: the command was aborted. */
static node *find_node (copy_model *in, item *of)
{
    if (of->node)
        return of->node;
    const bool is_new = of->outcome == REPLACED || (of->outcome == APPENDED && !of->put.mode);
    node *made = tree_add_node (&in->model, &of->now, of->flags & FILE_IS_CACHE,
                                is_new ? NULL : table_key (of), of->found.target);
    if (!made)
        return NULL;
    made->state.n_links = (uint32_t)pxi_max (of->now.n_links, 1); /* some file systems count none */
    made->is_new = made->has_change = is_new;
    made->only_appends = of->outcome == APPENDED;
    made->permissions = of->gets;
    return of->node = add_name (in, of, made) ? made : NULL;
}

/* The command may have synced its output before it removed its input. */
static void add_removal (copy_model *in, const item *of)
{
    file_state gone = of->sent;
    gone.n_links = 0;
    node *removed = tree_add_node (&in->model, &gone, of->flags & FILE_IS_CACHE, NULL, NULL);
    const uint32_t flags = S_ISDIR (of->put.mode) ? REMOVE_DIRECTORY : CHANGE_IS_SYNCED;
    if (removed)
        tree_add_change (&in->model, &(change){RECORD_REMOVE, flags, .node = removed},
                         table_key (of), NULL);
}

static void add_step (copy_model *in, const item *of, record_kind kind, uint32_t flags, mode_t mode)
{
    change step = {kind, flags, mode, of->node, .parents = {of->node->parent}};
    /* A new directory is a finished write from its last name on. The feeder has judged the other changes. */
    step.made_ns = kind == RECORD_MKDIR ? of->listing.filled_ns : 0;
    tree_add_change (&in->model, &step, table_key (of), NULL);
}

static void add_write (copy_model *in, const item *of)
{
    node *file = of->node;
    const mode_t mode = of->now.mode | S_IWUSR;
    if (!file->is_new && !(of->put.mode & S_IWUSR))
        add_step (in, of, RECORD_SET, SET_MODE, mode);
    file->has_change = true;
    file->kept = file->only_appends ? of->put.size : 0;
    file->cut = file->only_appends ? NOWHERE : 0;
    if (file->kept < file->state.size) {
        file->dirty = file->kept;
        content_add_extent (file, file->kept, file->state.size);
    }
    if (file->extents.failed)
        model_fail (&in->model);
    add_step (in, of, RECORD_WRITE, WRITE_CREATES, mode);
}

static void add_file (copy_model *in, item *of)
{
    const mode_t mode = of->now.mode;
    if (!find_node (in, of) || of->outcome == ATTRIBUTES)
        return;
    PXI_ASSERT (!S_ISLNK (mode) || of->found.target);
    if (S_ISREG (mode))
        add_write (in, of);
    else
        add_step (in, of, tree_kind_of (mode), 0, mode | S_IRWXU);
}

static void add_link (copy_model *in, const item *of)
{
    node *file = find_node (in, of->linked_to);
    item *above = copies_parent_of (in, table_key (of));
    if (file && add_name (in, of, file))
        tree_add_change (
            &in->model,
            &(change){RECORD_LINK, .node = file, .parents = {above ? above->node : in->model.top}},
            table_key (of), table_key (of->linked_to));
}

/* Return true if the commit would give a new directory another setgid bit than it has now. It makes all directories
 * before it sets any mode, so each inherits the bit of the nearest old one. */
static bool has_own_setgid (const copy_model *in, const item *of)
{
    const item *above = of;
    while (above && (!above->node || above->node->is_new))
        above = copies_parent_of (in, table_key (above));
    return S_ISDIR (of->now.mode) && ((above ? above->put.mode : 0) ^ of->now.mode) & S_ISGID;
}

static void add_attributes (copy_model *in, const item *of)
{
    const file_state *now = &of->now;
    const mode_t granted = S_ISDIR (now->mode) ? S_IRWXU : of->outcome == ATTRIBUTES ? 0 : S_IWUSR;
    if (of->is_regrouped)
        add_step (in, of, RECORD_SET, SET_GROUP, now->mode);
    if (!S_ISLNK (now->mode) &&
        (~now->mode & granted ||
         (of->node->is_new ? has_own_setgid (in, of) : now->mode != of->put.mode)))
        add_step (in, of, RECORD_SET, SET_MODE, now->mode);
    if (S_ISREG (now->mode) ? of->outcome != ATTRIBUTES || now->mtime_ns != of->put.mtime_ns
                            : is_dated (in, of))
        of->node->sets = has_time_of_write (in, of) ? SET_WRITTEN : SET_MTIME;
    if (of->outcome == APPENDED && !now->size && !(of->uses & USE_SET))
        of->node->sets |= SET_CREATED;
}

static bool has_own_change (const item *of)
{
    return of->outcome != UNCHANGED && of->now.mode && !of->linked_to;
}

/* Removals and attributes go in reverse, so that a directory follows its files. */
static void add_changes (copy_model *in, item *const *changed, size_t n)
{
    const bool *is_aborted = &in->model.is_aborted;
    for (size_t i = n; !*is_aborted && i--;) {
        if (changed[i]->outcome == REPLACED && changed[i]->put.mode)
            add_removal (in, changed[i]);
    }
    for (size_t i = 0; !*is_aborted && i < n; i++) {
        if (has_own_change (changed[i]))
            add_file (in, changed[i]);
    }
    for (size_t i = 0; !*is_aborted && i < n; i++) {
        if (changed[i]->linked_to)
            add_link (in, changed[i]);
    }
    for (size_t i = n; !*is_aborted && i--;) {
        if (has_own_change (changed[i]))
            add_attributes (in, changed[i]);
    }
}

/* ---- all -------------------------------------------------------------------------------------- */

/* Abort if the command has left a name in a state that a log cannot have. */
static void check_result (copy_model *in, item *of)
{
    if (of->is_wanted && tree_is_special (of->now.mode))
        model_abort (&in->model, ABORT_SPECIAL, table_key (of));
    else if (!owners_conclude (in, of))
        model_abort (&in->model, ABORT_OWNER, table_key (of));
    else if (of->found.has_xattrs ||
             (!in->is_observed && of->is_wanted && !rights_allow_result (in, of)))
        model_abort (&in->model, ABORT_UNSUPPORTED, table_key (of));
}

void outcomes_conclude (copy_model *in)
{
    file_model *model = &in->model;
    PXI_ASSERT (!model->is_aborted);
    PXI_ASSERT (!model->changes.size);
    const uint64_t now_ns = model->feeder->now_ns ();
    model->has_synced = now_ns - in->concluded_ns > WRITEBACK_NS;
    in->concluded_ns = now_ns;
    TABLE_EACH (item, at, &in->items) {
        if (outcomes_need_scan (in))
            check_result (in, at);
    }
    links_examine (in);
    if (model->is_aborted || !tree_open (model))
        return;
    text changed = {0};
    TABLE_EACH (item, at, &in->items) {
        at->outcome = !at->is_wanted    ? UNCHANGED
                      : in->is_observed ? outcome_of_uses (in, at)
                                        : outcome_of_states (in, at);
        (in->is_observed ? add_observed_reads : add_unobserved_reads) (in, at);
        if (at->outcome != UNCHANGED)
            text_add (&changed, (const char *)&at, sizeof (item *));
    }
    if (changed.failed)
        model_fail (model);
    add_changes (in, (void *)changed.bytes, changed.size / sizeof (item *));
    free (changed.bytes);
}
