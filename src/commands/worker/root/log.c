/* The log of a transaction: its read set, its changes in their order, and last the times of what it wrote.
 *
 * A file or directory that the command made and removed again is left out, unless something that stays went through it.
 * Disposable files are left out, too. A file gets its final content at its first change. */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/worker/root/state.h"

enum { FLUSH_BYTES = 1 << 18 };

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
    const name *entry = table_find (&parent->names, strrchr (step->path, '/') + 1);
    if (!is_locked && entry && entry->node == made)
        return 0;
    return SAW_TAKEN | (is_locked ? SAW_TAKEN_LOCKED : 0) |
           (step->kind == RECORD_MKDIR ? SAW_TAKEN_DIRECTORY : 0);
}

/* With --once every directory is shared, so taken_by () misses those. */
static bool may_have_mutex (const vroot *in)
{
    EACH_CHANGE (at, in) {
        if (taken_by (at) || (at->kind == RECORD_MKDIR && !at->node->state.n_links))
            return true;
    }
    return false;
}

/* A heartbeat leaves out what may change until the commit. */
static void add_reads (vroot *of, bool is_heartbeat, text *to)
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
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        bool has_sums = at->sums.size && (at->flags & FILE_IS_RACY);
        if (tree_is_held (at) || (has_sums && at->origin && at->fact && at->fact->file != at &&
                                  at->fact->n_lookups && !(at->flags & FILE_IS_DISPOSABLE)))
            record_add (to, &(record){RECORD_SAW, 0, 0, at->base, at->origin, at->sums.bytes,
                                      has_sums ? at->sums.size : 0});
    }
}

size_t vroot_count_paths (const vroot *of)
{
    return of->facts.n;
}

void vroot_add_reads (vroot *of, text *to)
{
    add_reads (of, true, to);
}

/* The locks come first in a log, so the commit holds them while it validates the rest. */
static void add_locks (const vroot *of, text *to)
{
    PXI_LIST_EACH_OF (const node, at, in_root, &of->nodes) {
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
static void add_published (vroot *of, bool only_selected, text *to)
{
    if (!of->plan.live)
        return;
    PXI_LIST_EACH_OF (const node, at, in_root, &of->nodes) {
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

bool vroot_is_idle (const vroot *of)
{
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        if (tree_is_held (at) || writeback_is_due (at))
            return false;
    }
    return !of->is_aborted && !of->locks.holders.size && !of->facts.n && !of->changes.size;
}

/* ---- writing ---------------------------------------------------------------------------------- */

typedef struct writer {
    vroot *root;
    text pending;
    int fd;
    bool has_failed; /* errno says why */
} writer;

static void flush (writer *by)
{
    errno = by->pending.failed ? ENOMEM : errno;
    by->has_failed = by->has_failed || by->pending.failed ||
                     !pxi_file_write (by->fd, by->pending.bytes, by->pending.size);
    by->pending.size = 0;
}

static void add (writer *by, const record *added)
{
    record flagged = *added;
    if (by->root->has_synced && added->kind >= RECORD_WRITE)
        flagged.flags |= CHANGE_IS_SYNCED;
    record_add (&by->pending, &flagged);
    if (by->pending.size >= FLUSH_BYTES)
        flush (by);
}

/* Holes are left out. */
static void add_extent (writer *by, int fd, const extent *written)
{
    char few[4096];
    off_t at = (off_t)written->begin, end;
    record data = {RECORD_DATA,    0,
                   written->begin, .path = "/",
                   .bytes = few,   .size = written->end - written->begin};
    if (data.size <= sizeof few &&
        pxi_file_read_at (fd, few, data.size, at) == (ssize_t)data.size) {
        add (by, &data);
        return;
    }
    while (!by->has_failed && (at = lseek (fd, at, SEEK_DATA)) >= 0 &&
           (uint64_t)at < written->end && (end = lseek (fd, at, SEEK_HOLE)) > at) {
        data.offset = (uint64_t)at;
        data.size = pxi_min ((uint64_t)end, written->end) - data.offset;
        record_add_head (&by->pending, &data);
        flush (by);
        by->has_failed = by->has_failed || !pxi_file_copy (fd, at, (off_t)data.size, by->fd);
        at = end;
    }
}

/* Add an extent if the write buffer has it. */
static bool add_buffered (writer *by, const node *file, const extent *written)
{
    const uint64_t size = written->end - written->begin;
    const char *bytes = buffer_find (&by->root->unwritten, file, written->begin, size);
    if (!bytes)
        return false;
    record_add_head (&by->pending,
                     &(record){RECORD_DATA, .offset = written->begin, .path = "/", .size = size});
    if (by->pending.size + size < FLUSH_BYTES) {
        text_add (&by->pending, bytes, size);
    } else {
        flush (by);
        by->has_failed = by->has_failed || !pxi_file_write (by->fd, bytes, size);
    }
    return true;
}

static void add_data (writer *by, node *file)
{
    if (file->staged.path) {
        staging_hand_over (by->root, file, &by->pending);
        return;
    }
    size_t n = content_merge_extents (file);
    const extent *all = (const void *)file->extents.bytes;
    int fd = -1;
    if (file->stream.end > file->stream.begin)
        add (by,
             &(record){RECORD_DATA,
                       DATA_IS_STREAMED,
                       file->stream.begin,
                       {.inode = file->stream.id, .size = file->stream.end - file->stream.begin},
                       .path = "/"});
    for (size_t i = 0; file->has_scratch && i < n && !by->root->is_aborted; i++) {
        if (all[i].begin == all[i].end || add_buffered (by, file, &all[i]))
            continue;
        fd = fd < 0 ? content_scratch (by->root, file) : fd;
        if (fd >= 0)
            add_extent (by, fd, &all[i]);
    }
    by->has_failed |= by->root->is_aborted;
    pxi_descriptor_close (fd);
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
    add_data (by, file);
}

bool log_is_kept (const node *of)
{
    return of->is_needed ||
           (!(of->flags & FILE_IS_DISPOSABLE) && (!of->is_new || of->state.n_links));
}

/* A directory is made before all that goes through it, so one pass from the end finds all that are needed, unless it
 * was moved later. */
static void find_needed (vroot *in, bool only_selected)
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
                       owner ? (uint32_t)owner : by->root->plan.place->from.group, .path = path});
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
    } else if (step->kind != RECORD_SET || step->flags) {
        add (by, &(record){step->kind, step->flags, .state.mode = step->mode, .path = step->path,
                           .bytes = bytes, .size = bytes ? strlen (bytes) + 1 : 0});
    } else if (step->node->state.n_links && !tree_path (by->root, step->node, NULL, path)) {
        add_time (by, step->node,
                  step->path); /* in the end, it only has links that are not known here */
    }
}

/* ---- names that may be locks ------------------------------------------------------------------ */

/* Return true if the command relies on the submitter lacking this path, or a directory above it. */
static bool was_missing (const vroot *in, const char *path)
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
    EACH_CHANGE (at, by->root) {
        uint32_t taken = taken_by (at);
        if (!taken || table_find (&added, at->path) || !was_missing (by->root, at->path))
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
    const fact *old = table_find (&by->root->facts, path);
    const permissions *has = &of->permissions,
                      gets = old && old->state.mode && !of->target
                                 ? old->permissions
                                 : permissions_inherit (&of->parent->permissions,
                                                        of->parent->state.mode, of->state.mode);
    if (!acl_matches (has->access, gets.access) || !acl_equals (has->defaults, gets.defaults) ||
        (has->owner != gets.owner &&
         (!S_ISREG (of->state.mode) ||
          ((has->owner | gets.owner) & (OWNER_NOT_MEMBER | OWNER_OTHER_USER)))))
        vroot_abort (by->root, ABORT_OWNER, path);
    else if (has->owner != gets.owner)
        add_group (by, of, path);
}

static void add_directories (writer *by, node *directory)
{
    char path[PATH_MAX];
    if (!directory->is_new || directory->is_needed || directory->is_selected ||
        !tree_path (by->root, directory, NULL, path))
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
        root_abort_at (by->root, ABORT_UNSUPPORTED, of, NULL);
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
    find_needed (by->root, only_selected);
    EACH_CHANGE (at, by->root) {
        if (!only_selected || at->node->is_selected)
            add_change (by, at);
    }
}

/* Add the final state of a node. With `returns`, that is all that the log has about it. */
static void add_final (writer *by, node *of, char *const *returns)
{
    char path[PATH_MAX];
    bool is_special = of->is_new && transaction_is_special (of->state.mode);
    bool is_sure = groups_are_sure (of) && !of->xattrs.size;
    if ((of->flags & FILE_IS_DISPOSABLE) || (!returns && !of->sets && !is_special && is_sure) ||
        !tree_path (by->root, of, NULL, path) || (returns && !log_matches (returns, path)))
        return;
    if (is_special || !is_sure)
        vroot_abort (by->root,
                     is_special        ? ABORT_SPECIAL
                     : of->xattrs.size ? ABORT_UNSUPPORTED
                                       : ABORT_OWNER,
                     path);
    if (returns)
        add_returned (by, of, path);
    add_time (by, of, path);
}

/* Live files count as returned. */
static void add_all (writer *by, char *const *returns)
{
    vroot *in = by->root;
    const bool has_live = returns && in->plan.live && vroot_select_live (in) != VROOT_LIVE_NONE;
    add_locks (in, &by->pending);
    add_published (in, false, &by->pending);
    add_reads (in, false, &by->pending);
    add_taken (by);
    if (!returns || has_live)
        add_changes (by, has_live);
    PXI_LIST_EACH_OF (node, at, in_root, &in->nodes)
        add_final (by, at, has_live && at->is_selected ? NULL : returns);
    flush (by);
}

/* The commit takes the staged files that a log names, and the submitter removes all others. So keep the content of
 * those that the command may use afterwards: the selected ones, or else those that outlast the transaction. */
static void copy_staged_back (vroot *of, bool only_selected)
{
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        if (only_selected ? at->is_selected : at->n_open || (at->flags & FILE_IS_DISPOSABLE))
            staging_copy_back (of, at);
    }
}

/* A command must not publish a checkpoint of work that its commit would reject. */
bool vroot_write_live_log (vroot *of, int fd)
{
    writer by = {.root = of, .fd = fd};
    copy_staged_back (of, true);
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        if (at->is_selected)
            content_keep_if_unnamed (of, at);
    }
    add_locks (of, &by.pending);
    add_published (of, true, &by.pending);
    if (of->live.has_new_paths)
        add_reads (of, false, &by.pending);
    add_changes (&by, true);
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        if (!at->is_selected)
            continue;
        add_final (&by, at, NULL);
        staging_drop (at);
    }
    flush (&by);
    free (by.pending.bytes);
    return !by.has_failed && !of->is_aborted;
}

/* The read set of an aborted command still shows what the next one should prefetch. */
bool vroot_write_log (vroot *of, char *const *returns, int fd)
{
    writer by = {.root = of, .fd = fd};
    writeback_run (of);
    /* The kernel reports a close () after it has returned. Unnoticed, the file would be in the next read set. */
    if (of->plan.is_persistent)
        fuse_serve_pending (of);
    refresh_conclude (of);
    locks_conclude (of);
    reservations_conclude (of);
    const uint64_t now_ns = pxi_clock_ns ();
    EACH_CHANGE (at, of)
        of->has_synced |= log_is_kept (at->node) && now_ns - at->made_ns > WRITEBACK_NS;
    if (!of->is_aborted && of->plan.is_persistent)
        copy_staged_back (of, false);
    if (!of->is_aborted)
        add_all (&by, returns);
    if (by.has_failed)
        root_fail (of);
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes)
        staging_drop (at);
    if (of->is_aborted) {
        by.has_failed = ftruncate (fd, 0) != 0 || lseek (fd, 0, SEEK_SET) != 0;
        add (&by, &(record){RECORD_ABORT, of->cause, (uint64_t)of->error, .path = of->path});
        add_reads (of, false, &by.pending);
        locks_abandon (of);
        flush (&by);
    }
    free (by.pending.bytes);
    return !by.has_failed;
}
