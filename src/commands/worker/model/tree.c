/* The file system as the command sees it: the submitter's names, fetched at their first lookup, under the command's own
 * changes. Permissions are those of the submitting user, and give the errors that a local run would get. What the
 * export policy forbids aborts the command. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/worker/model/state.h"

enum {
    FILE_MAY = FILE_MAY_READ | FILE_MAY_WRITE | FILE_MAY_EXECUTE,
    FILE_OF_COMMAND = FILE_READS | FILE_WRITES | FILE_TAKES_NEW,
};

/* ---- nodes ------------------------------------------------------------------------------------ */

node *tree_add_node (file_model *in, const file_state *state, uint32_t flags, const char *origin,
                     const char *target)
{
    node *made = malloc (in->feeder->node_size);
    if (made) {
        memset (made + 1, 0, in->feeder->node_size - sizeof *made);
        *made = (node){.number = ++in->n_nodes,
                       .state = *state,
                       .base = *state,
                       .flags = flags,
                       .origin = origin ? strdup (origin) : NULL,
                       .target = target ? strdup (target) : NULL,
                       .kept = state->size,
                       .cut = NOWHERE,
                       .dirty = NOWHERE,
                       .only_appends = true};
        pxi_list_add_last (&in->nodes, &made->in_model);
    }
    if (made && !origin == !made->origin && !target == !made->target)
        return made;
    model_fail (in);
    return NULL;
}

static void node_free (file_model *in, node *of)
{
    pxi_list_remove (&of->in_model);
    if (in->feeder->release)
        in->feeder->release (in, of, NODE_IS_FREED);
    table_clear (&of->names);
    free (of->leaf);
    free (of->origin);
    free (of->target);
    free (of->lock_path);
    free (of->xattrs.bytes);
    free (of->extents.bytes);
    free (of->sums.bytes);
    free (of);
}

void tree_place (const file_model *in, node *placed, node *parent, const char *leaf)
{
    char *copy = parent ? strdup (leaf) : NULL;
    free (placed->leaf);
    placed->leaf = copy;
    placed->made_ns = in->feeder->now_ns ();
    placed->parent = copy ? parent : NULL;
}

/* A file with several links may have lost the name by which it was known. */
static bool find_place (const file_model *in, node *lost)
{
    PXI_LIST_EACH_OF (node, directory, in_model, &in->nodes) {
        TABLE_EACH (dentry, at, &directory->names) {
            if (at->node == lost)
                tree_place (in, lost, directory, table_key (at));
        }
    }
    return lost->parent != NULL;
}

bool tree_path (const file_model *in, node *of, const char *leaf, char path[PATH_MAX])
{
    if (of == in->top)
        return pxi_format (path, PATH_MAX, "/%s", leaf ? leaf : "") < PATH_MAX;
    if (!of->state.n_links || (!of->parent && !find_place (in, of)) ||
        !tree_path (in, of->parent, of->leaf, path))
        return false;
    size_t size = strlen (path);
    if (leaf && size + 1 + strlen (leaf) >= PATH_MAX)
        return false;
    if (leaf)
        strcpy (stpcpy (path + size, "/"), leaf);
    return true;
}

void tree_observe (node *of, uint32_t saw)
{
    fact *const all[] = {of->fact, of->overwritten};
    for (int i = 0; i < 2; i++) {
        if (all[i] && !all[i]->n_lookups)
            all[i]->n_lookups = 1;
        if (all[i])
            all[i]->saw |= saw;
    }
    of->tentative = NULL;
}

bool tree_is_special (mode_t mode)
{
    return mode && !S_ISREG (mode) && !S_ISDIR (mode) && !S_ISLNK (mode);
}

/* ---- lookups ---------------------------------------------------------------------------------- */

/* Make a mount point, or a directory above one that the submitter lacks. Below it are the submitter's names. */
static node *host_node (file_model *in, const char *path, bool is_above)
{
    char target[PATH_MAX] = "";
    file_state state = {.mode = S_IFDIR | 0755, .n_links = 2};
    if (!is_above && !in->feeder->examine_host (in, path, &state, target))
        return NULL;
    state.inode = 0;
    node *made =
        tree_add_node (in, &state, FILE_MAY_READ | FILE_MAY_EXECUTE, path, *target ? target : NULL);
    if (made)
        made->is_of_host = true;
    return made;
}

/* Return true if a node is still what the submitter has. A second node for a file that the command writes
 * would not show those writes. */
static bool is_current (file_model *in, const node *old, const fact *known)
{
    if (S_ISDIR (old->state.mode))
        return S_ISDIR (known->state.mode);
    bool holds = file_state_holds (&old->base, &known->state);
    if (!holds && (old->has_scratch || !old->is_read))
        model_abort (in, ABORT_CHANGED, table_key (known));
    return holds;
}

/* A file that an earlier transaction left open stays in the read set, even if an open () takes back its lookup. */
static void attach (node *old, fact *known)
{
    known->view.is_pinned = true;
    known->n_lookups += tree_is_held (old);
    old->fact = known;
}

/* Return the entry of in->inodes for a file of the submitter. NULL: the command was aborted. */
static node **find_inode (file_model *in, const file_state *state)
{
    char key[FILE_KEY_SIZE];
    node **found = table_get (&in->inodes, file_state_key (state, key), sizeof *found);
    if (!found)
        model_fail (in);
    return found;
}

/* Names with the same inode share a node. */
static node *node_of_fact (file_model *in, fact *known)
{
    const file_state *state = &known->state;
    node **shared = !S_ISDIR (state->mode) && state->n_links > 1 ? find_inode (in, state) : NULL;
    if (shared && *shared && is_current (in, *shared, known)) {
        if (!(*shared)->fact)
            attach (*shared, known);
        refresh_pin (in, (*shared)->fact);
        refresh_pin (in, known);
        return *shared;
    }
    node *made = tree_add_node (in, state, known->flags, table_key (known),
                                S_ISLNK (state->mode) ? known->bytes : NULL);
    if (made) {
        made->fact = known;
        known->file = made;
        made->permissions = known->permissions;
        groups_see (in, made);
    }
    if (made && !made->state.n_links)
        made->state.n_links = 1; /* some file systems count none */
    if (shared)
        *shared = made;
    return made;
}

static void resolve (file_model *in, node *parent, const char *leaf, dentry *entry)
{
    char path[PATH_MAX + NAME_MAX + 2];
    node *old = entry->node;
    pxi_format (path, sizeof path, "%s/%s", parent == in->top ? "" : parent->origin, leaf);
    host_part part = in->feeder->host_part (in, path);
    *entry = (dentry){.node = old && old->is_of_host ? old : NULL};
    /* A JVM keeps its counters in this directory of its host, and does without them if a file has the name. */
    if (!strncmp (path, "/tmp/hsperfdata_", strlen ("/tmp/hsperfdata_")))
        entry->node = tree_add_node (in, &(file_state){S_IFREG, 1, .size = 0}, 0, NULL, NULL);
    if (entry->node)
        return;
    fact *known = part == HOST_ITSELF
                      ? NULL
                      : catalog_find (in, parent->origin, leaf,
                                      old && S_ISDIR (old->state.mode) ? old : NULL);
    mode_t mode = known ? known->state.mode : 0;
    if (part == HOST_ITSELF || (part == HOST_ABOVE && known && !mode)) {
        entry->node = host_node (in, path, part == HOST_ABOVE);
    } else if (known && (known->flags & FILE_IS_HIDDEN)) {
        in->was_overwriting |= !in->is_aborted && in->feeder->caller_does (in, CALLER_TRUNCATES);
        catalog_abort_hidden (in, path);
    } else if (tree_is_special (mode)) {
        model_abort (in, ABORT_SPECIAL, path);
    } else if (known) {
        entry->fact = known;
        entry->node = !mode                                ? NULL
                      : old && is_current (in, old, known) ? old
                                                           : node_of_fact (in, known);
    }
    if (known && entry->node && entry->node == old)
        attach (old, known);
    if (entry->node && !entry->node->parent)
        tree_place (in, entry->node, parent, leaf);
}

/* NULL: the command was aborted. */
static dentry *find_name (file_model *in, node *parent, const char *leaf)
{
    refresh_pin_node (in, parent);
    dentry *found = table_find (&parent->names, leaf);
    if (found && !found->is_stale)
        return found;
    if (!found && !(found = table_get (&parent->names, leaf, sizeof *found)))
        model_fail (in);
    else if (parent->origin && parent->state.n_links)
        resolve (in, parent, leaf, found);
    return in->is_aborted ? NULL : found;
}

/* Return true, once, if the kernel is checking its entry for a retired node. It looks the name up again after any
 * answer, and that second lookup would count as a test, so the first one gets an error. */
static bool is_revalidation (const file_model *in, dentry *entry)
{
    uint64_t number = entry->cached;
    entry->cached = 0;
    return number && PXI_LIST_FIND (node, at, in_model, &in->retired, at->number == number);
}

/* Return the `cached` of an entry in the next transaction. Only files that are written blindly need it. */
static uint64_t cached_of (const file_model *in, const dentry *entry)
{
    const node *file = entry->node;
    if (!file)
        return entry->cached > in->n_pruned ? entry->cached : 0;
    bool is_rewritten = file->has_change && (!file->is_new || file->only_appends);
    return is_rewritten && S_ISREG (file->state.mode) && file->state.n_links == 1 ? file->number
                                                                                  : 0;
}

int tree_lookup (file_model *in, node *parent, const char *leaf, node **found, bool *is_final)
{
    if (!(parent->flags & FILE_MAY_EXECUTE))
        return EACCES;
    if (strlen (leaf) > NAME_MAX)
        return ENAMETOOLONG;
    dentry *entry = table_find (&parent->names, leaf);
    if (entry && is_revalidation (in, entry))
        return ESTALE;
    const bool was_opened_blindly =
        entry && entry->node && entry->fact && entry->fact->view.n_opens && !entry->fact->n_lookups;
    if (entry)
        refresh_before_lookup (in, entry);
    if (was_opened_blindly && !entry->node)
        return ESTALE; /* its node is retired now: see is_revalidation () */
    if (!(entry = find_name (in, parent, leaf)))
        return EIO;
    bool is_volatile = entry->fact && refresh_use (in, entry->fact);
    *found = entry->node;
    uint32_t n = entry->fact ? ++entry->fact->n_lookups : 0;
    /* Only the first lookup of a file that may be written can be taken back. */
    bool is_tentative = n == 1 && (entry->fact->flags & FILE_IS_CHANGEABLE) &&
                        (!*found || S_ISREG ((*found)->state.mode));
    /* The kernel detaches the mounts of an entry that it cannot confirm, so those of the host stay valid. */
    *is_final = (*found && (*found)->is_of_host) ||
                (!in->plan.is_persistent && !is_tentative && !is_volatile);
    if (*found)
        (*found)->tentative = in->plan.is_persistent || is_tentative ? entry->fact : NULL;
    return 0;
}

int tree_list (file_model *in, node *directory, text *to)
{
    refresh_pin_node (in, directory);
    const fact *known = directory->origin ? catalog_list (in, directory) : NULL;
    if (in->is_aborted)
        return EIO;
    for (size_t at = 0, size; known && at < known->listing.size; at += size) {
        const char *listed = known->listing.bytes + at;
        const dentry *own = table_find (&directory->names, listed + 1);
        size = strlen (listed + 1) + 2;
        if (!own || !own->is_changed)
            text_add (to, listed, size);
    }
    TABLE_EACH (dentry, at, &directory->names) {
        if (!at->is_changed || !at->node)
            continue;
        char type = (char)IFTODT (at->node->state.mode);
        text_add (to, &type, 1);
        text_push (to, table_key (at));
    }
    errno = ENOMEM;
    return to->failed ? model_fail (in) : 0;
}

/* ---- changes ---------------------------------------------------------------------------------- */

int tree_add_change (file_model *in, change *added, const char *path, const char *old_path)
{
    in->live.has_changed = true;
    added->made_ns = added->made_ns ? added->made_ns : in->feeder->now_ns ();
    added->path = strdup (path);
    added->old_path = old_path ? strdup (old_path) : NULL;
    if (added->path && !old_path == !added->old_path)
        text_add (&in->changes, (const char *)added, sizeof *added);
    if (added->path && !old_path == !added->old_path && !in->changes.failed)
        return 0;
    free (added->path);
    free (added->old_path);
    errno = ENOMEM;
    return model_fail (in);
}

int tree_change (file_model *in, node *of, record_kind kind, uint32_t flags)
{
    char path[PATH_MAX];
    if (!of->state.n_links)
        return 0;
    if (!tree_path (in, of, NULL, path))
        return model_abort_at (in, ABORT_UNSUPPORTED, of, NULL);
    of->was_written_under_lock |= kind == RECORD_WRITE && in->locks.holders.size;
    return tree_add_change (in, &(change){kind, flags, of->state.mode, of, .parents = {of->parent}},
                            path, NULL);
}

/* Find an entry that is about to change, and its path. */
static int open_name (file_model *in, node *parent, const char *leaf, dentry **entry,
                      char path[PATH_MAX])
{
    if (!parent->state.n_links && !parent->is_abandoned)
        return ENOENT;
    if (!(*entry = find_name (in, parent, leaf)))
        return EIO;
    if (!tree_path (in, parent, leaf, path))
        return model_abort_at (in, ABORT_UNSUPPORTED, parent, NULL);
    if (!parent->is_of_host && (~parent->flags & (FILE_MAY_WRITE | FILE_MAY_EXECUTE)))
        return EACCES;
    const dentry *at = *entry;
    const uint32_t flags = at->fact ? at->fact->flags : (at->node ? at->node : parent)->flags;
    refresh_note_write (in, at->fact, flags);
    const bool is_allowed = at->fact || at->node ? flags & FILE_IS_CHANGEABLE : !parent->is_of_host;
    return is_allowed ? 0 : model_abort_at (in, ABORT_NOT_WRITABLE, parent, leaf);
}

static bool is_disposable (const node *parent, const dentry *entry)
{
    return entry->is_changed
               ? entry->is_disposable
               : (entry->fact ? entry->fact->flags : parent->flags) & FILE_IS_DISPOSABLE;
}

/* Keep a tree on this host. False: that would lose a file of the user. */
static bool dispose (node *of)
{
    if (!of->is_new || (!S_ISDIR (of->state.mode) && of->state.n_links > 1))
        return false;
    of->flags |= FILE_IS_DISPOSABLE;
    TABLE_EACH (dentry, at, &of->names) {
        if (at->node && !dispose (at->node))
            return false;
    }
    return true;
}

static bool is_directory (const node *of)
{
    return of && S_ISDIR (of->state.mode);
}

static void set_name (file_model *in, node *parent, dentry *entry, node *now)
{
    node *old = entry->node;
    if (old && !old->provenance.remover)
        old->provenance.remover = in->caller;
    if (old && old->parent == parent && !strcmp (old->leaf, table_key (entry)))
        tree_place (in, old, NULL, NULL);
    if (now && (!now->parent || S_ISDIR (now->state.mode)))
        tree_place (in, now, parent, table_key (entry));
    if (parent->state.n_links >= 2) /* most file systems count each subdirectory as a link */
        parent->state.n_links =
            (uint32_t)pxi_max (2, parent->state.n_links + is_directory (now) - is_directory (old));
    *entry =
        (dentry){.node = now, .is_changed = true, .is_disposable = is_disposable (parent, entry)};
    parent->state.mtime_ns = parent->state.ctime_ns = model_stamp_ns (in);
    parent->sets = 0;
    parent->has_unseen_change = true;
}

static void drop_link (file_model *in, node *of)
{
    tree_observe (of, 0);
    of->state.n_links = S_ISDIR (of->state.mode) ? 0 : of->state.n_links - 1;
    of->state.ctime_ns = model_stamp_ns (in);
    if (!of->state.n_links && !of->n_open)
        in->feeder->release (in, of, NODE_IS_UNUSED);
}

record_kind tree_kind_of (mode_t mode)
{
    return S_ISDIR (mode) ? RECORD_MKDIR : S_ISLNK (mode) ? RECORD_SYMLINK : RECORD_WRITE;
}

/* Names in a directory that other commands may make, too, are looked up on the submitter. If it is not exported, the
 * commit fails unless it is still missing. */
static void share_directory (file_model *in, const node *parent, node *made, fact *missing)
{
    if (!missing || !in->plan.ask || (made->flags & FILE_IS_UNVALIDATED) ||
        !((missing->flags | parent->flags) & FILE_READS))
        return;
    if (!(made->origin = strdup (table_key (missing))))
        model_fail (in);
    catalog_promise (in, missing);
}

int tree_make (file_model *in, node *parent, const char *leaf, mode_t mode, const char *target,
               int flags, node **made)
{
    char path[PATH_MAX];
    dentry *entry;
    if (S_ISCHR (mode) || S_ISBLK (mode))
        return model_abort_at (in, ABORT_SPECIAL, parent, leaf);
    int error = open_name (in, parent, leaf, &entry, path);
    if (error || entry->node)
        return error ? error : EEXIST;
    int64_t now_ns = model_stamp_ns (in);
    file_state state = {mode, 1, parent->state.device, .mtime_ns = now_ns, .ctime_ns = now_ns};
    state.mode |= S_ISDIR (mode) ? parent->state.mode & S_ISGID : 0;
    state.n_links += S_ISDIR (mode);
    state.size = target ? strlen (target) : S_ISDIR (mode) ? 4096 : 0;
    const permissions inherited =
        permissions_inherit (&parent->permissions, parent->state.mode, mode);
    bool is_shared = S_ISDIR (mode) && reservations_can_share (in, entry);
    if (S_ISDIR (mode) && !is_shared &&
        (error = reservations_make (in, parent, entry, path,
                                    &(node){.state = state, .permissions = inherited})) > 0)
        return error;
    uint32_t cached = (entry->fact ? entry->fact->flags : parent->flags) & FILE_IS_CACHE;
    cached |= is_disposable (parent, entry) ? FILE_IS_DISPOSABLE : 0;
    const uint32_t rights = rights_of_mode (mode, !in->plan.place->from.host.user);
    if (!(*made = tree_add_node (in, &state, FILE_OF_COMMAND | rights | cached, NULL, target)))
        return EIO;
    (*made)->permissions = inherited;
    (*made)->is_reserved = error == RESERVED;
    (*made)->is_exclusive = (flags & O_EXCL) && (!is_shared || in->plan.is_once) && !cached;
    in->view.is_guarded |= (*made)->is_exclusive;
    groups_create (in, *made);
    fact *missing = entry->fact;
    bool is_blind = !(flags & O_EXCL) && (flags & (O_TRUNC | O_APPEND));
    (*made)->is_untested = !(flags & O_EXCL) && missing && missing->n_lookups == 1;
    if (is_shared)
        share_directory (in, parent, *made, missing);
    if (missing && missing->n_lookups &&
        (is_shared || (is_blind && (missing->n_lookups == 1 || in->plan.is_persistent))))
        missing->n_lookups = is_shared ? 0 : missing->n_lookups - 1;
    set_name (in, parent, entry, *made);
    (*made)->is_new = (*made)->has_change = true;
    (*made)->overwritten = missing;
    (*made)->was_rewritten = missing && missing->state.mode;
    (*made)->is_read = (flags & (O_ACCMODE | O_APPEND)) != (O_WRONLY | O_APPEND);
    (*made)->only_appends = (flags & (O_APPEND | O_TRUNC | O_EXCL)) == O_APPEND;
    (*made)->cut = (*made)->only_appends ? NOWHERE : 0;
    (*made)->sets = S_ISREG (mode) ? SET_WRITTEN | (flags & O_TRUNC ? 0 : SET_CREATED) : 0;
    entry->fact = (*made)->only_appends ? missing : NULL;
    return tree_change (in, *made, tree_kind_of (mode),
                        is_shared         ? MKDIR_IF_MISSING
                        : !S_ISREG (mode) ? 0
                        : flags & O_EXCL  ? WRITE_CREATES | WRITE_EXCLUSIVE
                                          : WRITE_CREATES);
}

int tree_link (file_model *in, node *old, node *parent, const char *leaf)
{
    char path[PATH_MAX], old_path[PATH_MAX];
    dentry *entry;
    int error = open_name (in, parent, leaf, &entry, path);
    if (error || entry->node)
        return error ? error : EEXIST;
    if (old->state.device != parent->state.device)
        return EXDEV;
    if (!(old->flags & FILE_IS_CHANGEABLE) || !(old->flags & (FILE_IS_OWNED | FILE_MAY_WRITE)) ||
        !tree_path (in, old, NULL, old_path))
        return model_abort_at (in, ABORT_NOT_WRITABLE, old, NULL);
    if (is_disposable (parent, entry) != !!(old->flags & FILE_IS_DISPOSABLE))
        return model_abort (in, ABORT_NOT_WRITABLE,
                            is_disposable (parent, entry) ? path : old_path);
    tree_observe (old, 0);
    refresh_pin_node (in, old);
    in->view.is_guarded |= !(old->flags & FILE_IS_UNVALIDATED);
    set_name (in, parent, entry, old);
    old->state.n_links++;
    old->state.ctime_ns = model_stamp_ns (in);
    return tree_add_change (
        in, &(change){RECORD_LINK, .node = old, .parents = {parent, old->parent}}, path, old_path);
}

/* A subvolume of Btrfs also has its own device, but can be renamed. */
static bool may_be_mount_point (const node *parent, const node *of)
{
    return is_directory (of) && parent->state.device && of->state.device != parent->state.device;
}

/* Return 0 if a node can be removed. */
static int check_empty (file_model *in, node *removed)
{
    text names = {0};
    if (!S_ISDIR (removed->state.mode))
        return 0;
    int error = tree_list (in, removed, &names);
    fact *listed = removed->origin ? table_find (&in->facts, removed->origin) : NULL;
    if (listed)
        listed->saw |= SAW_STRICT;
    free (names.bytes);
    return error ? error : names.size ? ENOTEMPTY : 0;
}

int tree_remove (file_model *in, node *parent, const char *leaf)
{
    char path[PATH_MAX];
    dentry *entry;
    int error = open_name (in, parent, leaf, &entry, path);
    node *removed = error ? NULL : entry->node;
    if (may_be_mount_point (parent, removed))
        return model_abort (in, ABORT_UNSUPPORTED, path);
    if (!removed || (error = check_empty (in, removed)))
        return error ? error : ENOENT;
    set_name (in, parent, entry, NULL);
    drop_link (in, removed);
    appends_note_removal (in, removed);
    if (removed->is_reserved)
        reservations_end (in, path);
    uint32_t flags = S_ISDIR (removed->state.mode) ? REMOVE_DIRECTORY : 0;
    return tree_add_change (
        in, &(change){RECORD_REMOVE, flags, .node = removed, .parents = {parent}}, path, NULL);
}

/* To replace a file by rename () is a blind write, like an open () that truncates. */
int tree_rename (file_model *in, node *parent, const char *leaf, node *new_parent,
                 const char *new_leaf, bool replaces)
{
    char path[PATH_MAX], old_path[PATH_MAX];
    dentry *from, *to;
    if (parent->state.device != new_parent->state.device)
        return EXDEV;
    int error = open_name (in, parent, leaf, &from, old_path);
    error = error ? error : open_name (in, new_parent, new_leaf, &to, path);
    if (error || !from->node)
        return error ? error : ENOENT;
    node *moved = from->node, *replaced = to->node;
    if (may_be_mount_point (parent, moved) || may_be_mount_point (new_parent, replaced))
        return model_abort (in, ABORT_UNSUPPORTED,
                            may_be_mount_point (parent, moved) ? old_path : path);
    if (is_directory (moved) && parent != new_parent && !(moved->flags & FILE_MAY_WRITE))
        return EACCES;
    if (replaced == moved || (replaced && (error = check_empty (in, replaced))))
        return error;
    if (is_disposable (parent, from) != is_disposable (new_parent, to) &&
        (is_disposable (parent, from) || !dispose (moved)))
        return model_abort (in, ABORT_NOT_WRITABLE, is_disposable (parent, from) ? old_path : path);
    /* The kernel caches a symbolic link after one lookup, so it may have been followed since. */
    bool is_file = !is_directory (moved) && !(replaced && replaced->target);
    fact *blind = replaces && is_file && to->fact && to->fact->n_lookups == 1 ? to->fact : NULL;
    tree_observe (moved, 0);
    if (moved->is_reserved)
        reservations_end (in, old_path);
    moved->is_reserved = false;
    if (replaced)
        drop_link (in, replaced);
    if (blind && !(replaced && replaced->has_change))
        blind->n_lookups = 0;
    moved->overwritten = blind;
    moved->is_replacement |= replaced && !replaced->is_new;
    moved->was_rewritten |= replaced || (to->fact && to->fact->state.mode);
    moved->state.ctime_ns = model_stamp_ns (in);
    set_name (in, parent, from, NULL);
    set_name (in, new_parent, to, moved);
    return tree_add_change (
        in, &(change){RECORD_RENAME, 0, 0, moved, replaced, {parent, new_parent}, .path = NULL},
        path, old_path);
}

static int open_attributes (file_model *in, node *of, uint32_t rights)
{
    if (!(of->flags & FILE_IS_CHANGEABLE))
        return model_abort_at (in, ABORT_NOT_WRITABLE, of, NULL);
    if (!(of->flags & rights))
        return rights == FILE_IS_OWNED ? EPERM : EACCES;
    refresh_pin_node (in, of);
    refresh_note_write (in, of->fact, of->flags);
    of->state.ctime_ns = model_stamp_ns (in);
    return 0;
}

int tree_set_mode (file_model *in, node *of, mode_t mode)
{
    if (S_ISREG (of->state.mode) && (mode & (S_ISUID | S_ISGID)))
        return model_abort_at (in, ABORT_UNSUPPORTED, of, NULL);
    /* Where acls.c gets no calls, this may be the fallback of a program that could not copy an ACL. */
    if (in->acls.n && !in->serves_acls)
        return model_abort_at (in, ABORT_OWNER, of, NULL);
    int error = open_attributes (in, of, FILE_IS_OWNED);
    if (error)
        return error;
    of->state.mode = (of->state.mode & S_IFMT) | (mode & 07777);
    of->flags = (of->flags & ~(uint32_t)FILE_MAY) |
                rights_of_mode (of->state.mode, !in->plan.place->from.host.user);
    if (of->permissions.owner & OWNER_NOT_MEMBER)
        of->state.mode &= ~(mode_t)S_ISGID;
    groups_set_mode (of);
    return tree_change (in, of, RECORD_SET, SET_MODE);
}

int tree_set_time (file_model *in, node *of, const int64_t *mtime_ns)
{
    int error = open_attributes (in, of, mtime_ns ? FILE_IS_OWNED : FILE_IS_OWNED | FILE_MAY_WRITE);
    if (error)
        return error;
    if (!(of->flags & FILE_IS_OWNED)) /* the commit could not set the time */
        return model_abort_at (in, ABORT_UNSUPPORTED, of, NULL);
    of->state.mtime_ns = mtime_ns ? *mtime_ns : of->state.ctime_ns;
    of->sets = mtime_ns ? SET_MTIME : SET_WRITTEN;
    if (mtime_ns)
        groups_set_time (in, of);
    return tree_change (in, of, RECORD_SET, 0);
}

/* ---- transactions ----------------------------------------------------------------------------- */

bool tree_open (file_model *in)
{
    in->top = host_node (in, "/", true);
    return in->top != NULL;
}

static void clear_changes (file_model *in)
{
    EACH_CHANGE (at, in) {
        free (at->path);
        free (at->old_path);
    }
    free (in->changes.bytes);
    in->changes = (text){0};
    in->has_synced = in->must_settle = false;
    in->n_reservations = 0;
    memset (in->opened, 0, sizeof in->opened);
    table_clear (&in->inodes);
}

void tree_close (file_model *in)
{
    listing_set_clear (&in->shown);
    clear_changes (in);
    PXI_LIST_EACH_OF_SAFE (node, at, in_model, &in->nodes)
        node_free (in, at);
    PXI_LIST_EACH_OF_SAFE (node, at, in_model, &in->retired)
        node_free (in, at);
    in->top = NULL;
}

void tree_abandon (file_model *in, node *of)
{
    of->fact = of->tentative = NULL;
    of->is_abandoned = true;
    of->state.n_links = 0;
    tree_place (in, of, NULL, NULL);
}

void tree_forget (file_model *in, node *of, uint64_t n)
{
    of->n_kernel -= n;
    if (!of->n_kernel && of->is_retired)
        node_free (in, of);
}

/* Return true if this host has the only copy of a node, or of the changes to it. */
static bool is_private (const node *of)
{
    if (!of->state.n_links)
        return false;
    TABLE_EACH (dentry, at, &of->names) {
        if (at->is_disposable)
            return true;
    }
    return (of->flags & FILE_IS_DISPOSABLE) && (of->is_new || of->has_change);
}

/* Directories that the kernel knows stay, since processes may be in them. So do mount points, open files, disposable
 * changes, and the ancestors of all these. */
static void mark_staying (file_model *in)
{
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        bool is_used = (S_ISDIR (at->state.mode) && at->n_kernel) || at->is_of_host || at->n_open ||
                       is_private (at);
        TABLE_EACH (dentry, entry, &at->names) {
            if (entry->is_disposable && entry->node)
                entry->node->stays = true;
        }
        for (node *kept = at; is_used && kept && (kept == at || !kept->stays); kept = kept->parent)
            kept->stays = true;
    }
}

/* Only open files outlast a transaction. A persistent worker may read them from the kernel's cache, and then close
 * them. Loaded code stays as it was. */
bool tree_is_held (const node *of)
{
    return of->is_read && of->origin && !of->fact && !of->is_code && S_ISREG (of->state.mode) &&
           of->state.n_links && of->base.inode && !(of->flags & FILE_IS_UNVALIDATED);
}

/* Return true if the commit has left the file with the content that the command sees. A blind append may have landed
 * behind those of others. */
static bool is_exact (const node *of)
{
    const fact *before = of->is_new ? of->overwritten : of->fact;
    return of->has_change &&
           (!of->cut || (before ? before->n_lookups : of->is_new || tree_is_held (of)));
}

void tree_forget_changes (file_model *in, node *of)
{
    of->is_new = of->is_needed = of->has_change = false;
    of->is_untested = of->is_exclusive = of->is_lock_file = of->was_rewritten = false;
    of->closed_ns = of->size_shown = 0;
    of->only_appends = true;
    of->cut = of->dirty = NOWHERE;
    of->gap = of->extents.size = 0;
    in->feeder->release (in, of, NODE_IS_COMMITTED);
    of->sets = 0;
}

/* A file that stays open keeps its old base unless it is exact, and then conflicts when the command depends on it. */
static void rebase_node (file_model *in, node *of, record_reader written)
{
    bool takes_state = is_exact (of);
    char path[PATH_MAX];
    table old = of->names;
    of->names = (table){0};
    TABLE_EACH (dentry, at, &old) {
        bool is_own = at->is_disposable ||
                      (at->node && at->node->has_change && (at->node->flags & FILE_IS_DISPOSABLE));
        bool stays = is_own || (at->node && at->node->stays);
        uint64_t cached = stays ? 0 : cached_of (in, at);
        dentry *kept =
            stays || cached ? table_get (&of->names, table_key (at), sizeof *kept) : NULL;
        if (kept)
            *kept = (dentry){.node = stays ? at->node : NULL,
                             .cached = cached,
                             .is_changed = is_own,
                             .is_disposable = is_own,
                             .is_stale = !is_own};
    }
    table_clear (&old);
    of->fact = of->tentative = of->overwritten = NULL;
    if (of->flags & FILE_IS_DISPOSABLE)
        return;
    if (in->changes.size && tree_path (in, of, NULL, path)) {
        free (of->origin);
        if (!(of->origin = strdup (path)))
            model_fail (in);
    }
    for (record told; takes_state && of->origin && record_next (&written, &told);) {
        if (strcmp (told.path, of->origin))
            continue;
        of->flags |= told.flags & FILE_IS_RACY;
        content_renew_sums (in, of);
        of->base = told.state;
    }
    tree_forget_changes (in, of);
    of->provenance = (provenance){0};
    of->is_reserved = false;
    of->locks = 0;
    free (of->lock_path);
    of->lock_path = NULL;
}

void tree_rebase (file_model *in, record_reader written)
{
    if (!in->facts.n && !in->changes.size &&
        !PXI_LIST_FIND (node, at, in_model, &in->nodes, tree_is_held (at) && !at->n_open))
        return;
    listing_set_clear (&in->shown);
    mark_staying (in);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (at->stays)
            rebase_node (in, at, written);
    }
    PXI_LIST_EACH_OF_SAFE (node, at, in_model, &in->nodes) {
        if (at->stays) {
            at->stays = false;
            continue;
        }
        in->feeder->release (in, at, NODE_IS_UNUSED);
        pxi_list_remove (&at->in_model);
        pxi_list_add_last (&in->retired, &at->in_model);
        at->fact = at->tentative = at->overwritten = NULL;
        at->parent = NULL;
        at->is_retired = true;
        tree_forget (in, at, 0);
    }
    clear_changes (in);
    locks_rebase (in);
    catalog_clear (in);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        bool is_linkable = S_ISREG (at->state.mode) && at->state.n_links && at->base.inode;
        node **shared = is_linkable ? find_inode (in, &at->base) : NULL;
        if (shared)
            *shared = at;
    }
    model_check (in);
}
