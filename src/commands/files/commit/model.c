/* The first pass of a commit plays the log on a model of the file tree, so that each change is judged by the file that
 * it would reach, after all renames and links before it.
 *
 * Changes to existing files and to directories become steps as they are. A new file gets one step for each name that it
 * has in the end, with its final content and attributes. So writing a temporary file and renaming it is a single
 * step. */
#include <stdio.h>

#include "commands/files/commit/state.h"

static commit_answer refuse_log (transaction *in, int error)
{
    transaction_refuse (in, ABORT_UNSUPPORTED, "/");
    in->fault->error = error;
    return COMMIT_ABORT;
}

static bool has_staged (const transaction *in, const record *data)
{
    int fd = data->offset || data->size ? -1 : streams_open_staged (in->plan->streams, data);
    pxi_descriptor_close (fd);
    return fd >= 0;
}

commit_answer model_check_form (transaction *in)
{
    record_reader from = records_of (in->plan->log, in->plan->size);
    record read;
    for (const char *written = NULL; record_next (&from, &read);) {
        if (read.kind < RECORD_SAW || read.kind >= RECORD_CHANGED ||
            (read.kind == RECORD_DATA && !written) ||
            (read.kind == RECORD_WRITE && read.state.size > INT64_MAX))
            return refuse_log (in, EBADMSG);
        if (read.kind == RECORD_DATA && (read.flags & DATA_IS_STREAMED) &&
            (read.state.size > INT64_MAX - read.offset || !streams_find (in->plan->streams, &read)))
            return transaction_refuse (in, ABORT_CHANGED, written);
        if (read.kind == RECORD_DATA && (read.flags & DATA_IS_STAGED) && !has_staged (in, &read))
            return transaction_refuse (in, ABORT_CHANGED, written);
        if (read.kind == RECORD_ABORT && read.offset && read.offset < 4096)
            return errno = (int)read.offset, transaction_fail (in, read.path);
        written = read.kind == RECORD_WRITE ? read.path : written;
        if (read.kind == RECORD_ABORT)
            return transaction_refuse (in, (abort_cause)read.flags, read.path);
    }
    return from.at == from.end ? COMMIT_DONE : refuse_log (in, EBADMSG);
}

/* ---- the model -------------------------------------------------------------------------------- */

static node *node_on_disk (transaction *in, const char *path, node *parent)
{
    node *known = table_get (&in->nodes, path, sizeof *known);
    if (!known || known->disk)
        return known;
    const fact now = facts_look (&in->facts, path);
    const uint32_t *saw = table_find (&in->seen, path);
    *known = (node){now.state,
                    now.flags,
                    saw ? *saw : 0,
                    .is_seen = saw && !(*saw & SAW_IDENTITY),
                    .disk = known,
                    .parent = parent,
                    .n_names = (uint32_t)pxi_max (now.state.n_links, 1),
                    .mode = now.state.mode};
    return known;
}

static slot *slot_in (transaction *in, node *parent, const char *name, int size)
{
    char key[PATH_MAX];
    pxi_format (key, sizeof key, "%p/%.*s", (const void *)parent, size, name);
    slot *found = table_get (&in->slots, key, sizeof *found);
    if (!found || found->file)
        return found;
    const char *above = table_key (parent);
    found->parent = parent;
    if (parent->is_new)
        found->file = &in->removed;
    else if (pxi_format (key, sizeof key, "%s/%.*s", above[1] ? above : "", size, name) < PATH_MAX)
        found->file = node_on_disk (in, key, parent);
    found->original = found->file;
    return found->file ? found : NULL;
}

/* Find the name that a change is for, and see that the policy lets the log change it. `may_be_new`: the command may
 * have taken the name for missing. */
static commit_answer find_slot (transaction *in, const char *path, bool may_be_new, slot **found)
{
    uint32_t verdict = rules_judge (in->plan->command, path, 0);
    node *at = node_on_disk (in, "/", NULL);
    if ((verdict & IS_BARRED) || !path[1])
        return transaction_refuse (in, ABORT_NOT_WRITABLE, path);
    for (const char *name = path; at && *name;) {
        int size = (int)strcspn (++name, "/");
        if (!S_ISDIR (at->state.mode))
            return transaction_refuse (in,
                                       (verdict & ALLOWS_CREATE) && !at->is_new && !at->is_seen
                                           ? ABORT_CHANGED
                                           : ABORT_NOT_WRITABLE,
                                       path);
        *found = slot_in (in, at, name, size);
        at = *found ? (*found)->file : NULL;
        name += size;
    }
    if (!at)
        return refuse_log (in, ENOMEM);
    if (at->flags & FILE_WRITES)
        return COMMIT_DONE;
    bool has_appeared = may_be_new && !at->is_seen &&
                        (at->state.mode || (at->flags & FILE_IS_HIDDEN)) &&
                        (verdict & (ALLOWS_CREATE | ALLOWS_WRITE)) == ALLOWS_CREATE;
    return transaction_refuse (in, has_appeared ? ABORT_CHANGED : ABORT_NOT_WRITABLE, path);
}

/* Linux compares the mounts before it refuses to rename ".", so this call changes nothing. */
static bool is_one_mount (const node *a, const node *b)
{
    char from[PATH_MAX + 2], to[PATH_MAX + 2];
    pxi_format (from, sizeof from, "%s/.", table_key (a));
    pxi_format (to, sizeof to, "%s/.", table_key (b));
    return a == b || rename (from, to) == 0 || errno != EXDEV;
}

/* ---- steps ------------------------------------------------------------------------------------ */

static bool is_staged (const node *file)
{
    return file->is_new && file->state.mode && !S_ISDIR (file->state.mode);
}

/* Return the stamp that a file has after the steps so far, which may have changed it under another name. */
static stamp expect (const transaction *in, const node *file)
{
    char key[FILE_KEY_SIZE];
    stamp expected = stamp_of (&file->state);
    if (file->state.mode && file->n_names &&
        table_find (&in->modified, file_state_key (&file->state, key)))
        expected.size = STAMP_ANY;
    return expected;
}

/* Add a step that changes a file itself. */
static void modify (transaction *in, step *made, step_kind kind)
{
    char key[FILE_KEY_SIZE];
    made->file = made->to->file;
    made->is.kind = kind;
    made->is.mode = made->file->mode;
    made->is.before = expect (in, made->file);
    transaction_add (in, made);
    if (kind == STEP_PATCH || (made->is.sets & (SET_MTIME | SET_WRITTEN)))
        in->steps.failed |= !table_get (&in->modified, file_state_key (&made->file->state, key), 0);
}

/* Take a name away from its file, and return the file that has the name on the disk. A new file never gets there. */
static node *vacate (transaction *in, slot *name)
{
    node *file = name->file;
    step *placing = name->placed ? &steps_of (in)[name->placed - 1] : NULL;
    name->file = &in->removed;
    name->placed = 0;
    file->n_names -= file->n_names > 0;
    file->is_moved = true;
    if (placing)
        placing->is.kind = STEP_NONE;
    return placing ? placing->replaced : file;
}

static void remove_name (transaction *in, slot *name, const char *path, uint32_t flags)
{
    node *file = vacate (in, name);
    if (file->state.mode)
        transaction_add (
            in, &(step){{STEP_REMOVE, flags, .mode = file->mode, .before = expect (in, file)},
                        path,
                        .file = file,
                        .to = name});
}

/* Add a step that gives a file a name. */
static void give_name (transaction *in, step *made, node *file, step_kind kind)
{
    slot *name = made->to;
    made->file = file;
    const node *old = name->file;
    if (old->state.n_links == 1 && !old->is_moved && !old->sets && !old->writes.size &&
        is_staged (file))
        made->is.ctime_ns = old->state.ctime_ns;
    made->replaced = vacate (in, name);
    made->is.kind = is_staged (file) ? STEP_PLACE : kind;
    made->is.mode = file->mode;
    made->is.before = expect (in, made->replaced);
    made->is.after = expect (in, file);
    made->is.flags |= made->replaced->is_seen && !made->replaced->state.mode ? STEP_IS_TESTED : 0;
    name->file = file;
    file->n_names++;
    if (transaction_add (in, made) && is_staged (file))
        name->placed = n_steps_of (in);
}

static commit_answer create (transaction *in, step *made, mode_t type, const record *change)
{
    char key[FILE_KEY_SIZE];
    pxi_format (key, sizeof key, "%zu", in->nodes.n);
    node *file = table_get (&in->nodes, key, sizeof *file), *parent = made->to->parent;
    if (!file)
        return refuse_log (in, ENOMEM);
    *file = (node){{.mode = type},
                   FILE_WRITES,
                   .is_new = true,
                   .disk = parent->disk,
                   .parent = parent,
                   .mode = type | (change->state.mode & 07777),
                   .target = S_ISLNK (type) ? change->bytes : NULL};
    give_name (in, made, file, STEP_MKDIR);
    return COMMIT_DONE;
}

/* ---- changes ---------------------------------------------------------------------------------- */

static bool is_pinned (const transaction *in, const char *path)
{
    return rules_at (in->plan->command, path) & RULE_PINNED;
}

/* The old name of a hard link must be writable, since the new one is. */
static commit_answer play_move (transaction *in, const record *change, step *made)
{
    const char *old = change->bytes;
    bool is_link = change->kind == RECORD_LINK;
    slot *from = NULL, *to = made->to;
    commit_answer answer = find_slot (in, old, false, &from);
    if (answer)
        return answer;
    /* NOLINTNEXTLINE(*.NullDereference): find_slot () sets the slot if it succeeds */
    node *moved = from->file;
    /* In the project, the credentials in a listed directory would be exported. */
    if (is_pinned (in, old) || (S_ISDIR (moved->state.mode) && !moved->is_new &&
                                (rules_judge (in->plan->command, old, S_IFDIR) & IS_LISTED)))
        return transaction_refuse (in, ABORT_NOT_WRITABLE, old);
    if (!moved->state.mode)
        return transaction_refuse (in, ABORT_CHANGED, old);
    if (to->file->state.mode &&
        (is_link || S_ISDIR (to->file->state.mode) != S_ISDIR (moved->state.mode)))
        return transaction_refuse (in, ABORT_CHANGED, change->path);
    if ((is_link && S_ISDIR (moved->state.mode)) ||
        (from != to && path_is_within (change->path, old)))
        return refuse_log (in, EBADMSG);
    if (!is_one_mount (from->parent->disk, to->parent->disk))
        return transaction_refuse (in, ABORT_OTHER_MOUNT, change->path);
    if (moved == to->file)
        return COMMIT_DONE;
    if (!is_staged (moved)) {
        made->from = from;
        made->bytes = old;
        made->is.n_bytes = (uint32_t)change->size;
    }
    made->is.flags |= is_link ? STEP_IS_EXCLUSIVE : 0;
    moved->is_moved = true;
    give_name (in, made, moved, is_link ? STEP_LINK : STEP_RENAME);
    if (!is_link && is_staged (moved))
        remove_name (in, from, old, made->is.flags & STEP_IS_OPTIONAL);
    else if (!is_link)
        vacate (in, from);
    return COMMIT_DONE;
}

static bool may_write (const node *file, const record *change)
{
    if (!S_ISREG (file->state.mode) || (change->flags & WRITE_EXCLUSIVE))
        return false;
    const bool was_made_writable = (file->sets & SET_MODE) && (file->mode & S_IWUSR);
    return file->is_new || file->is_seen || was_made_writable ||
           ((file->flags & FILE_MAY_WRITE) &&
            (!(change->flags & WRITE_IS_BLIND) ||
             (file->state.mode == change->state.mode &&
              (file->state.n_links > 1) == (change->state.n_links > 1))));
}

/* `at` is the position of the change in the log. */
static commit_answer play_write (transaction *in, const record *change, step *made,
                                 record_reader at)
{
    const node *old = made->to->file;
    if (!old->state.mode && (change->state.mode & (S_ISUID | S_ISGID)))
        return transaction_refuse (in, ABORT_UNSUPPORTED, change->path);
    if (!old->state.mode && (change->flags & (WRITE_CREATES | WRITE_EXCLUSIVE))) {
        made->is.flags |= change->flags & WRITE_EXCLUSIVE ? STEP_IS_EXCLUSIVE : 0;
        if ((change->flags & WRITE_APPENDS) && !(made->is.flags & STEP_IS_EXCLUSIVE))
            made->is.flags |= STEP_APPENDS;
        if (create (in, made, S_IFREG, change))
            return COMMIT_ABORT;
    } else if (!may_write (old, change)) {
        return transaction_refuse (in, ABORT_CHANGED, change->path);
    } else if (!old->is_new && !old->writes.size) {
        modify (in, made, STEP_PATCH);
    }
    made->to->file->was_rewritten |= (change->flags & WRITE_REWRITES) != 0;
    text_add (&made->to->file->writes, (const char *)&at, sizeof at);
    in->steps.failed |= made->to->file->writes.failed;
    return COMMIT_DONE;
}

static commit_answer play_set (transaction *in, const record *change, step *made)
{
    node *file = made->to->file;
    mode_t mode = file->state.mode;
    uint32_t sets = change->flags & (SET_MODE | SET_MTIME | SET_WRITTEN | SET_GROUP);
    if ((change->flags & SET_CREATED) && !file->is_new)
        sets &= ~(uint32_t)SET_WRITTEN;
    if ((sets & SET_MODE) &&
        (S_ISLNK (mode) || (!S_ISDIR (mode) && (change->state.mode & (S_ISUID | S_ISGID)))))
        return transaction_refuse (in, ABORT_UNSUPPORTED, change->path);
    if (!mode)
        return transaction_refuse (in, ABORT_CHANGED, change->path);
    file->sets |= made->is.sets = sets;
    if (sets & SET_MODE)
        file->mode = (mode & S_IFMT) | (change->state.mode & 07777);
    if (sets & SET_GROUP)
        file->group = made->is.group = (uint32_t)change->offset;
    if (sets & (SET_MTIME | SET_WRITTEN)) {
        file->mtime_ns = made->is.mtime_ns = change->state.mtime_ns;
        file->has_own_time = sets & SET_MTIME;
    }
    if ((sets & (SET_MTIME | SET_WRITTEN)) == SET_WRITTEN)
        times_note (in, change->state.mtime_ns);
    if (sets && !is_staged (file))
        modify (in, made, STEP_SET);
    return COMMIT_DONE;
}

static commit_answer play_change (transaction *in, const record *change, step *made,
                                  record_reader at)
{
    const char *path = change->path;
    bool removes = change->kind == RECORD_REMOVE, sets = change->kind == RECORD_SET;
    bool is_optional = removes && (change->flags & REMOVE_IF_PRESENT);
    bool is_shared = change->kind == RECORD_MKDIR && (change->flags & MKDIR_IF_MISSING);
    commit_answer answer = find_slot (in, path, is_optional || (!removes && !sets), &made->to);
    if (answer)
        return answer;
    /* NOLINTNEXTLINE(*.NullDereference): find_slot () sets the slot if it succeeds */
    mode_t mode = made->to->file->state.mode;
    if (change->kind != RECORD_MKDIR && !sets && is_pinned (in, path))
        return transaction_refuse (in, ABORT_NOT_WRITABLE, path);
    /* The policy may allow a name only as a new one. */
    if (!made->to->original->state.mode && (!mode || made->to->placed) &&
        !(rules_judge (in->plan->command, path, 0) & ALLOWS_WRITE))
        made->is.flags |= STEP_IS_EXCLUSIVE;
    switch (change->kind) {
    case RECORD_WRITE:
        return play_write (in, change, made, at);
    case RECORD_MKDIR:
    case RECORD_SYMLINK:
        if (mode)
            return is_shared && S_ISDIR (mode) ? COMMIT_DONE
                                               : transaction_refuse (in, ABORT_CHANGED, path);
        made->is.flags |= is_shared ? 0 : STEP_IS_EXCLUSIVE;
        return create (in, made, change->kind == RECORD_MKDIR ? S_IFDIR : S_IFLNK, change);
    case RECORD_REMOVE:
        if (mode ? S_ISDIR (mode) != !!(change->flags & REMOVE_DIRECTORY) : !is_optional)
            return transaction_refuse (in, ABORT_CHANGED, path);
        if (mode)
            remove_name (in, made->to, path, made->is.flags);
        return COMMIT_DONE;
    case RECORD_SET:
        return play_set (in, change, made);
    default:
        return play_move (in, change, made);
    }
}

/* A change to a cache is dropped if it does not fit. */
static commit_answer add_change (transaction *in, const record *change, record_reader at)
{
    const exports *command = in->plan->command;
    bool has_two = change->kind == RECORD_LINK || change->kind == RECORD_RENAME;
    bool is_cache = rules_judge (command, change->path, 0) & IS_CACHE &
                    (has_two ? rules_judge (command, change->bytes, 0) : IS_CACHE);
    step made = {.is.flags = is_cache ? STEP_IS_OPTIONAL : 0, .path = change->path};
    commit_answer answer = play_change (in, change, &made, at);
    in->redo.head.flags |= change->flags & CHANGE_IS_SYNCED ? REDO_IS_DURABLE : 0;
    return in->steps.failed ? refuse_log (in, ENOMEM) : is_cache ? COMMIT_DONE : answer;
}

/* ---- the read set ----------------------------------------------------------------------------- */

/* A name that the log could not create is not held. */
static void add_hold (transaction *in, const record *saw)
{
    slot *name = NULL;
    if ((rules_judge (in->plan->command, saw->path, 0) & IS_CACHE) || is_pinned (in, saw->path) ||
        /* NOLINTNEXTLINE(*.NullDereference): find_slot () sets the slot if it succeeds */
        find_slot (in, saw->path, true, &name) || name->taken ||
        ((saw->flags & SAW_IDENTITY) && name->original->state.mode))
        return;
    name->taken = saw->flags;
    transaction_add (
        in, &(step){{STEP_HOLD, STEP_IS_EARLY | (saw->flags & SAW_TAKEN_LOCKED ? STEP_LOCKS : 0),
                     .mode = saw->flags & SAW_TAKEN_DIRECTORY ? S_IFDIR : S_IFREG},
                    saw->path,
                    .to = name});
}

static void add_seen (transaction *in, const record *saw)
{
    if ((saw->flags & (SAW_EMPTINESS | SAW_CONTENT)) == SAW_EMPTINESS ||
        (saw->flags & SAW_IS_SETTLED))
        return;
    size_t n = in->seen.n;
    uint32_t *flags = table_get (&in->seen, saw->path, sizeof *flags);
    in->steps.failed |= !flags;
    if (flags) /* SAW_IDENTITY stays only if all records of the path have it */
        *flags = in->seen.n > n ? saw->flags
                                : ((*flags | saw->flags) & ~(uint32_t)SAW_IDENTITY) |
                                      (*flags & saw->flags & SAW_IDENTITY);
}

/* ---- all -------------------------------------------------------------------------------------- */

commit_answer model_build (transaction *in)
{
    const record_reader log = records_of (in->plan->log, in->plan->size);
    record read;
    commit_answer answer = COMMIT_DONE;
    in->removed = (node){.flags = FILE_WRITES, .is_new = true};
    for (record_reader from = log; record_next (&from, &read);) {
        if (read.kind == RECORD_SAW)
            add_seen (in, &read);
    }
    for (record_reader from = log, at = log; !answer && record_next (&from, &read); at = from) {
        if (read.kind >= RECORD_WRITE && read.kind != RECORD_DATA)
            answer = add_change (in, &read, at);
    }
    for (record_reader from = log; !answer && n_steps_of (in) && record_next (&from, &read);) {
        if (read.kind == RECORD_SAW && (read.flags & SAW_TAKEN) && !read.state.mode)
            add_hold (in, &read);
    }
    return !answer && in->steps.failed ? refuse_log (in, ENOMEM) : answer;
}
