/* The log of a transaction: its read set, its changes in their order, and last the times of what it wrote.
 *
 * A file or directory that the command made and removed again is left out, unless something that stays went through it.
 * Disposable files are left out, too. A file gets its final content at its first change. */
#include <fnmatch.h>
#include <string.h>

#include "commands/worker/model/state.h"

/* ---- the read set ----------------------------------------------------------------------------- */

/* Return the SAW_TAKEN flags of a change that creates a name; 0 = the change itself shows all that the commit needs. */
static uint32_t taken_by (const change *step)
{
    const node *parent = step->parents[0], *made = step->node;
    bool is_locked = step->kind == RECORD_WRITE && made->is_new && made->is_locked;
    bool is_exclusive = step->kind == RECORD_WRITE ? step->flags & WRITE_EXCLUSIVE
                        : step->kind == RECORD_MKDIR
                            ? !(step->flags & MKDIR_IF_MISSING)
                            : step->kind == RECORD_SYMLINK || step->kind == RECORD_LINK;
    if ((!is_exclusive && !is_locked) || !parent->state.n_links ||
        (made->flags & FILE_IS_DISPOSABLE))
        return 0;
    const dentry *entry = table_find (&parent->names, strrchr (step->path, '/') + 1);
    if (!is_locked && entry && entry->node == made)
        return 0;
    return SAW_TAKEN | (is_locked ? SAW_TAKEN_LOCKED : 0) |
           (step->kind == RECORD_MKDIR ? SAW_TAKEN_DIRECTORY : 0);
}

/* With --once every directory is shared, so taken_by () misses those. */
static bool may_have_mutex (const file_model *in)
{
    EACH_CHANGE (at, in) {
        if (taken_by (at) || (at->kind == RECORD_MKDIR && !at->node->state.n_links))
            return true;
    }
    return false;
}

/* A heartbeat leaves out what may change until the commit. */
static void add_reads (file_model *of, bool is_heartbeat, text *to)
{
    const bool has_mutex = !is_heartbeat && may_have_mutex (of);
    TABLE_EACH (fact, at, &of->facts) {
        if ((at->flags & FILE_IS_DISPOSABLE) || (is_heartbeat && !refresh_is_checked (of, at)))
            continue;
        record saw = refresh_describe (at);
        bool is_seen = at->n_lookups || (saw.flags & SAW_EMPTINESS);
        saw.flags |= !is_heartbeat && refresh_is_settled (of, at) ? SAW_IS_SETTLED : 0;
        saw.flags |= !is_heartbeat && at->view.was_read ? SAW_IS_REREAD : 0;
        appends_describe (of, at, &saw);
        /* An awaited file is not validated, but its change still limits the times of the outputs. */
        const bool is_awaited = !is_heartbeat && refresh_is_awaited (of, at, has_mutex);
        const bool is_dating = at->view.was_read && !(of->view.turn & TURN_IS_ORDERED);
        saw.flags |= is_awaited ? SAW_IS_SETTLED : 0;
        if (is_seen && !at->is_live && (!is_awaited || is_dating))
            record_add (to, &saw);
        if (at->is_listed && !at->has_live_names)
            listings_add_fact (of, at, to);
    }
    listings_add_reads (of, is_heartbeat, to);
    PXI_LIST_EACH_OF (node, at, in_model, &of->nodes) {
        bool has_sums = at->sums.size && (at->flags & FILE_IS_RACY);
        if (tree_is_held (at) || (has_sums && at->origin && at->fact && at->fact->file != at &&
                                  at->fact->n_lookups && !(at->flags & FILE_IS_DISPOSABLE)))
            record_add (to, &(record){RECORD_SAW, 0, 0, at->base, at->origin, at->sums.bytes,
                                      has_sums ? at->sums.size : 0});
    }
}

void log_add_heartbeat (file_model *in, text *to)
{
    add_reads (in, true, to);
}

/* The locks come first in a log, so the commit holds them while it validates the rest. */
static void add_locks (const file_model *of, text *to)
{
    PXI_LIST_EACH_OF (const node, at, in_model, &of->nodes) {
        const char *path = !at->locks ? NULL : at->lock_path ? at->lock_path : locks_path (of, at);
        if (!path && at->locks && !at->is_new && !(at->flags & FILE_IS_UNVALIDATED))
            path = at->origin; /* the command has removed it */
        if (!path)
            continue;
        uint32_t taken = at->is_new ? SAW_TAKEN | SAW_TAKEN_LOCKED : 0;
        record_add (to, &(record){RECORD_SAW, at->locks | SAW_IDENTITY | taken,
                                  .state = at->is_new ? (file_state){0} : at->base, .path = path});
    }
}

static void add_published_file (const node *file, text *to)
{
    if (file->is_published && file->origin)
        record_add (
            to, &(record){RECORD_SAW, SAW_IS_PUBLISHED, .state = file->base, .path = file->origin});
}

/* A command relies on nobody else changing the published files that it has read again, or updates under a lock. */
static void add_published (file_model *of, bool only_selected, text *to)
{
    if (!of->plan.live)
        return;
    PXI_LIST_EACH_OF (const node, at, in_model, &of->nodes) {
        if (at->is_consulted)
            add_published_file (at, to);
    }
    EACH_CHANGE (at, of) {
        const node *const both[] = {at->node, at->replaced};
        for (int i = 0; i < 2 && of->view.is_guarded && (!only_selected || at->node->is_selected);
             i++) {
            if (both[i] && both[i]->is_read && !both[i]->is_consulted)
                add_published_file (both[i], to);
        }
    }
}

bool log_is_empty (const file_model *in)
{
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (tree_is_held (at) || content_may_be_dirty (at))
            return false;
    }
    return !in->is_aborted && !in->locks.holders.size && !in->facts.n && !in->changes.size;
}

/* ---- writing ---------------------------------------------------------------------------------- */

typedef struct writer {
    file_model *model;
    log_sink *sink;
    bool has_closing; /* some node has `is_closing` */
} writer;

static void add (writer *by, const record *added)
{
    record flagged = *added;
    if (by->model->has_synced && added->kind >= RECORD_WRITE)
        flagged.flags |= CHANGE_IS_SYNCED;
    record_add (&by->sink->records, &flagged);
}

bool log_is_blind (const node *file)
{
    const fact *before = file->is_new ? file->overwritten : file->fact;
    return before && !before->n_lookups;
}

static void add_write (writer *by, const change *step)
{
    node *file = step->node;
    const bool is_cut = file->cut != NOWHERE, is_blind = log_is_blind (file);
    if (!file->is_new && !is_cut && file->dirty == NOWHERE && !is_blind)
        return;
    uint32_t flags = step->flags | (file->is_published ? WRITE_CREATES : 0) |
                     (file->was_rewritten ? WRITE_REWRITES : 0) | (is_blind ? WRITE_IS_BLIND : 0) |
                     (is_cut               ? WRITE_TRUNCATES
                      : file->only_appends ? WRITE_APPENDS
                                           : 0);
    const file_state state = {is_blind && !file->is_new ? file->base.mode : step->mode,
                              file->base.n_links, .size = file->state.size};
    add (by, &(record){RECORD_WRITE, flags, is_cut ? file->cut : 0, state, .path = step->path});
    by->sink->add_content (by->sink, file);
}

bool log_is_kept (const node *of)
{
    return of->is_needed ||
           (!(of->flags & FILE_IS_DISPOSABLE) && (!of->is_new || of->state.n_links));
}

/* A directory is made before all that goes through it, so one pass from the end finds all that are needed, unless it
 * was moved later. */
static void find_needed (file_model *in, bool only_selected)
{
    change *all = (void *)in->changes.bytes;
    for (bool has_more = true; has_more;) {
        has_more = false;
        for (size_t i = in->changes.size / sizeof *all; i--;) {
            for (int k = 0;
                 k < 2 && log_is_kept (all[i].node) && (!only_selected || all[i].node->is_selected);
                 k++) {
                node *parent = all[i].parents[k];
                has_more |= parent && !log_is_kept (parent);
                if (parent)
                    parent->is_needed = true;
            }
        }
    }
}

static void add_time (writer *by, const node *of, const char *path)
{
    if (of->sets && !(of->sets == SET_WRITTEN && of->only_appends && of->dirty != NOWHERE))
        add (by,
             &(record){RECORD_SET, of->sets, 0, {.mtime_ns = of->state.mtime_ns}, path, NULL, 0});
}

static void add_group (writer *by, const node *of, const char *path)
{
    uint64_t owner = of->permissions.owner;
    add (by, &(record){RECORD_SET, SET_GROUP,
                       owner ? (uint32_t)owner : by->model->plan.place->from.group, .path = path});
}

/* A directory stays searchable until the commit has set the times of its files. */
static void add_directory_mode (writer *by, const change *step)
{
    step->node->is_closing = !(step->mode & S_IXUSR);
    by->has_closing |= step->node->is_closing;
    add (by,
         &(record){RECORD_SET, SET_MODE, .state.mode = step->mode | S_IXUSR, .path = step->path});
}

static void close_directories (writer *by, node *of)
{
    char path[PATH_MAX];
    TABLE_EACH (const dentry, at, &of->names) {
        if (at->node && at->node->parent == of)
            close_directories (by, at->node);
    }
    if (of->is_closing && tree_path (by->model, of, NULL, path))
        add (by, &(record){RECORD_SET, SET_MODE, .state.mode = of->state.mode, .path = path});
    of->is_closing = false;
}

static void add_change (writer *by, const change *step)
{
    char path[PATH_MAX];
    const char *bytes = step->kind == RECORD_SYMLINK ? step->node->target : step->old_path;
    if (!log_is_kept (step->node)) {
        if (step->replaced && log_is_kept (step->replaced))
            add (by, &(record){RECORD_REMOVE,
                               S_ISDIR (step->replaced->state.mode) ? REMOVE_DIRECTORY : 0,
                               .path = step->path});
    } else if (step->kind == RECORD_WRITE) {
        add_write (by, step);
    } else if (step->kind == RECORD_SET && step->flags == SET_GROUP) {
        add_group (by, step->node, step->path);
    } else if (step->kind == RECORD_SET && step->flags == SET_MODE && S_ISDIR (step->mode)) {
        add_directory_mode (by, step);
    } else if (step->kind != RECORD_SET || step->flags) {
        add (by, &(record){step->kind, step->flags, .state.mode = step->mode, .path = step->path,
                           .bytes = bytes, .size = bytes ? strlen (bytes) + 1 : 0});
    } else if (step->node->state.n_links && !tree_path (by->model, step->node, NULL, path)) {
        add_time (by, step->node,
                  step->path); /* in the end, it only has links that are not known here */
    }
}

/* ---- names that may be locks ------------------------------------------------------------------ */

/* Return true if the command relies on the submitter lacking this path, or a directory above it. */
static bool was_missing (const file_model *in, const char *path)
{
    char at[PATH_MAX];
    const fact *known = NULL;
    for (strcpy (at, path); *at && !(known = table_find (&in->facts, at));)
        *strrchr (at, '/') = '\0';
    return known && known->n_lookups && !known->state.mode;
}

static void add_taken (writer *by)
{
    table added = {0};
    EACH_CHANGE (at, by->model) {
        uint32_t taken = taken_by (at);
        if (!taken || table_find (&added, at->path) || !was_missing (by->model, at->path))
            continue;
        table_get (&added, at->path, 0);
        add (by, &(record){RECORD_SAW, taken, .path = at->path});
    }
    table_clear (&added);
}

/* ---- --return --------------------------------------------------------------------------------- */

/* A returned file is created at its final path, or written into the file that is there. Abort unless that gives it its
 * permissions, or only its group is left to set. */
static void add_permissions (writer *by, const node *of, const char *path)
{
    const fact *old = table_find (&by->model->facts, path);
    const permissions *has = &of->permissions,
                      gets = old && old->state.mode && !of->target
                                 ? old->permissions
                                 : permissions_inherit (&of->parent->permissions,
                                                        of->parent->state.mode, of->state.mode);
    if (!acl_matches (has->access, gets.access) || !acl_equals (has->defaults, gets.defaults) ||
        (has->owner != gets.owner &&
         (!S_ISREG (of->state.mode) ||
          ((has->owner | gets.owner) & (OWNER_NOT_MEMBER | OWNER_OTHER_USER)))))
        model_abort (by->model, ABORT_OWNER, path);
    else if (has->owner != gets.owner)
        add_group (by, of, path);
}

static void add_directories (writer *by, node *directory)
{
    char path[PATH_MAX];
    if (!directory->is_new || directory->is_needed || directory->is_selected ||
        !tree_path (by->model, directory, NULL, path))
        return;
    directory->is_needed = true;
    add_directories (by, directory->parent);
    add (by, &(record){RECORD_MKDIR, MKDIR_IF_MISSING, .path = path,
                       .state.mode = directory->state.mode | S_IRWXU});
    add_permissions (by, directory, path);
}

bool log_matches (char *const *patterns, const char *path)
{
    while (*patterns && fnmatch (*patterns, path, FNM_PATHNAME | FNM_LEADING_DIR) != 0)
        patterns++;
    return *patterns != NULL;
}

/* A file that was moved here is written whole. */
static void add_returned (writer *by, node *of, const char *path)
{
    bool is_moved = of->origin && strcmp (of->origin, path);
    if (S_ISDIR (of->state.mode)) {
        add_directories (by, of);
    } else if (is_moved && of->kept && !of->target) {
        model_abort_at (by->model, ABORT_UNSUPPORTED, of, NULL);
    } else if (of->is_new || is_moved || of->has_change) {
        add_directories (by, of->parent);
        if (of->target)
            add (by, &(record){RECORD_REMOVE, REMOVE_IF_PRESENT, .path = path});
        add_change (by, &(change){of->target ? RECORD_SYMLINK : RECORD_WRITE,
                                  of->target ? 0 : WRITE_CREATES, of->state.mode, of,
                                  .path = (char *)(uintptr_t)path});
        add_permissions (by, of, path);
    }
}

/* ---- all -------------------------------------------------------------------------------------- */

static void add_changes (writer *by, bool only_selected)
{
    find_needed (by->model, only_selected);
    EACH_CHANGE (at, by->model) {
        if (!only_selected || at->node->is_selected)
            add_change (by, at);
    }
}

/* Add the final state of a node. With `returns`, that is all that the log has about it. */
static void add_final (writer *by, node *of, char *const *returns)
{
    char path[PATH_MAX];
    bool is_special = of->is_new && tree_is_special (of->state.mode);
    bool is_sure = groups_are_sure (of) && !of->xattrs.size;
    if ((of->flags & FILE_IS_DISPOSABLE) || (!returns && !of->sets && !is_special && is_sure) ||
        !tree_path (by->model, of, NULL, path) || (returns && !log_matches (returns, path)))
        return;
    if (is_special || !is_sure)
        model_abort (by->model,
                     is_special        ? ABORT_SPECIAL
                     : of->xattrs.size ? ABORT_UNSUPPORTED
                                       : ABORT_OWNER,
                     path);
    if (returns)
        add_returned (by, of, path);
    add_time (by, of, path);
}

void log_conclude (file_model *in)
{
    refresh_conclude (in);
    locks_conclude (in);
    reservations_conclude (in);
    const uint64_t now_ns = in->feeder->now_ns ();
    EACH_CHANGE (at, in)
        in->has_synced |= log_is_kept (at->node) && now_ns - at->made_ns > WRITEBACK_NS;
}

/* Live files count as returned. */
void log_add_all (file_model *in, char *const *returns, log_sink *to)
{
    PXI_ASSERT (!in->is_aborted);
    model_check (in);
    writer by = {.model = in, .sink = to};
    const bool has_live = returns && in->plan.live && live_select (in) != LIVE_NONE;
    add_locks (in, &to->records);
    add_published (in, false, &to->records);
    add_reads (in, false, &to->records);
    add_taken (&by);
    if (!returns || has_live)
        add_changes (&by, has_live);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes)
        add_final (&by, at, has_live && at->is_selected ? NULL : returns);
    if (by.has_closing)
        close_directories (&by, in->top);
}

/* The read set of an aborted command still shows what the next one should prefetch. */
void log_add_abort (file_model *in, text *to)
{
    PXI_ASSERT (in->is_aborted);
    record_add (to, &(record){RECORD_ABORT, in->cause, (uint64_t)in->error, .path = in->path});
    add_reads (in, false, to);
    locks_abandon (in);
}

/* A command must not publish a checkpoint of work that its commit would reject. */
void log_add_live (file_model *in, log_sink *to)
{
    writer by = {.model = in, .sink = to};
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (at->is_selected)
            content_keep_if_unnamed (in, at);
    }
    add_locks (in, &to->records);
    add_published (in, true, &to->records);
    if (in->live.has_new_paths)
        add_reads (in, false, &to->records);
    add_changes (&by, true);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (at->is_selected)
            add_final (&by, at, NULL);
    }
    if (by.has_closing)
        close_directories (&by, in->top);
}
