/* The first pass of a commit plays the log on a model of the file tree, so that each change is judged by the file that
 * it would reach, after all renames and links before it. */
#include "commands/files/commit.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/files/replay.h"
#include "commands/files/rules.h"

/* A file or a missing name. Its key is its path before the commit, or a number if the log makes it. */
typedef struct node {
    uint32_t mode, flags;    /* flags: FILE_ */
    bool is_new, is_seen;    /* the log makes it; the read set has its whole state */
    const struct node *disk; /* the nearest directory that exists before the commit */
    uint32_t n_links;        /* before the commit */
} node;

/* A name in a directory of the model. */
typedef struct slot {
    node *file;
    const node *parent;
} slot;

typedef struct check {
    const commit_plan *plan;
    commit_fault *fault;
    facts facts;
    table nodes, slots;
    node removed;
    text steps, locks; /* a byte for each change; descriptors */
} check;

static commit_answer refuse (check *by, abort_cause cause, const char *path)
{
    by->fault->cause = cause;
    strcpy (by->fault->path, path);
    return cause == ABORT_CHANGED ? COMMIT_CONFLICT : COMMIT_ABORT;
}

static commit_answer refuse_log (check *by, int error)
{
    by->fault->error = error;
    return refuse (by, ABORT_UNSUPPORTED, "/");
}

static commit_answer check_form (check *by)
{
    record_reader from = records_of (by->plan->log, by->plan->size);
    record read;
    for (bool has_file = false; record_next (&from, &read); has_file |= read.kind == RECORD_WRITE) {
        if (read.kind < RECORD_SAW || (read.kind == RECORD_DATA && !has_file) ||
            (read.kind == RECORD_WRITE && read.state.size > INT64_MAX))
            return refuse_log (by, EBADMSG);
        if (read.kind == RECORD_ABORT)
            return refuse (by, (abort_cause)read.flags, read.path);
    }
    return from.at == from.end ? COMMIT_DONE : refuse_log (by, EBADMSG);
}

/* ---- the read set ----------------------------------------------------------------------------- */

static commit_answer take_locks (check *by, const record *saw)
{
    const fact now = facts_look (&by->facts, saw->path);
    bool is_file = S_ISREG (now.state.mode) || S_ISDIR (now.state.mode);
    if (!is_file || !(now.flags & FILE_READS))
        return refuse (by, is_file ? ABORT_NOT_EXPORTED : ABORT_CHANGED, saw->path);
    int fd = cursor_open (&by->facts.at, saw->path, O_RDONLY, 0);
    if (fd >= 0)
        text_add (&by->locks, (const char *)&fd, sizeof fd);
    if (fd < 0 || by->locks.failed) {
        pxi_descriptor_close (fd);
        return refuse (by, ABORT_LOCK, saw->path);
    }
    if (((saw->flags & SAW_LOCKED) &&
         fcntl (fd, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK})) ||
        ((saw->flags & SAW_FLOCKED) && pxi_file_lock (fd, LOCK_SH | LOCK_NB) != PXI_LOCK_DONE))
        return refuse (by, errno == EAGAIN || errno == EACCES ? ABORT_CHANGED : ABORT_LOCK,
                       saw->path);
    return COMMIT_DONE;
}

static node *add_node (check *by, const char *path, const fact *now)
{
    node *made = table_get (&by->nodes, path, sizeof *made);
    if (made)
        *made = (node){now->state.mode, now->flags, .disk = made, .n_links = now->state.n_links};
    return made;
}

/* A hidden path conflicts whatever state the log claims, so the answer reveals nothing. */
static commit_answer check_saw (check *by, const record *saw)
{
    commit_answer answer =
        saw->flags & (SAW_LOCKED | SAW_FLOCKED) ? take_locks (by, saw) : COMMIT_DONE;
    if (answer)
        return answer;
    const fact now = facts_look (&by->facts, saw->path);
    bool only_appends = (saw->flags & (SAW_EMPTINESS | SAW_CONTENT)) == SAW_EMPTINESS;
    bool holds = only_appends ? (!now.state.mode || S_ISREG (now.state.mode)) &&
                                    !now.state.size == !(saw->state.mode && saw->state.size)
                              : file_state_holds (&saw->state, &now.state);
    if ((!holds || (now.flags & FILE_IS_HIDDEN)) && !(now.flags & FILE_IS_CACHE))
        return refuse (by, ABORT_CHANGED, saw->path);
    node *seen = add_node (by, saw->path, &now);
    if (!seen)
        return refuse_log (by, ENOMEM);
    seen->is_seen = !only_appends;
    return COMMIT_DONE;
}

static commit_answer check_listing (check *by, const record *saw)
{
    text listing = {0};
    uint32_t verdict = rules_judge (by->plan->command, saw->path, S_IFDIR);
    if ((!by->plan->is_ordered && !(saw->flags & SAW_STRICT)) || (verdict & IS_CACHE))
        return COMMIT_DONE;
    if (!(verdict & ALLOWS_READ))
        return refuse (by, ABORT_NOT_EXPORTED, saw->path);
    bool holds = facts_list (&by->facts, saw->path, SIZE_MAX, &listing) >= 0 &&
                 listing_sum (listing.bytes, listing.size) == saw->offset;
    free (listing.bytes);
    return holds ? COMMIT_DONE : refuse (by, ABORT_CHANGED, saw->path);
}

/* ---- the model -------------------------------------------------------------------------------- */

static node *node_on_disk (check *by, const char *path)
{
    node *known = table_find (&by->nodes, path);
    if (known)
        return known;
    const fact now = facts_look (&by->facts, path);
    return add_node (by, path, &now);
}

static slot *slot_in (check *by, const node *parent, const char *name, int size)
{
    char key[PATH_MAX];
    pxi_format (key, sizeof key, "%p/%.*s", (const void *)parent, size, name);
    slot *found = table_get (&by->slots, key, sizeof *found);
    if (!found || found->file)
        return found;
    const char *above = table_key (parent);
    found->parent = parent;
    if (parent->is_new)
        found->file = &by->removed;
    else if (pxi_format (key, sizeof key, "%s/%.*s", above[1] ? above : "", size, name) < PATH_MAX)
        found->file = node_on_disk (by, key);
    return found->file ? found : NULL;
}

/* Find the name that a change is for, and see that the policy lets the log change it. `may_be_new`: the command may
 * have taken the name for missing. */
static commit_answer find_slot (check *by, const char *path, bool may_be_new, slot **found)
{
    uint32_t verdict = rules_judge (by->plan->command, path, 0);
    const node *at = node_on_disk (by, "/");
    if ((verdict & IS_BARRED) || !path[1])
        return refuse (by, ABORT_NOT_WRITABLE, path);
    for (const char *name = path; at && *name;) {
        int size = (int)strcspn (++name, "/");
        if (!S_ISDIR (at->mode))
            return refuse (by,
                           (verdict & ALLOWS_CREATE) && !at->is_new && !at->is_seen
                               ? ABORT_CHANGED
                               : ABORT_NOT_WRITABLE,
                           path);
        *found = slot_in (by, at, name, size);
        at = *found ? (*found)->file : NULL;
        name += size;
    }
    if (!at)
        return refuse_log (by, ENOMEM);
    if (at->flags & FILE_WRITES)
        return COMMIT_DONE;
    bool has_appeared = may_be_new && !at->is_seen && (at->mode || (at->flags & FILE_IS_HIDDEN)) &&
                        (verdict & (ALLOWS_CREATE | ALLOWS_WRITE)) == ALLOWS_CREATE;
    return refuse (by, has_appeared ? ABORT_CHANGED : ABORT_NOT_WRITABLE, path);
}

static commit_answer create (check *by, slot *in, mode_t type)
{
    char key[32];
    pxi_format (key, sizeof key, "%zu", by->nodes.n);
    node *made = table_get (&by->nodes, key, sizeof *made);
    if (!made)
        return refuse_log (by, ENOMEM);
    *made = (node){type, FILE_WRITES, .is_new = true, .disk = in->parent->disk};
    in->file = made;
    return COMMIT_DONE;
}

/* Linux compares the mounts before it refuses to rename ".", so this call changes nothing. */
static bool is_one_mount (const node *a, const node *b)
{
    char from[PATH_MAX + 2], to[PATH_MAX + 2];
    pxi_format (from, sizeof from, "%s/.", table_key (a));
    pxi_format (to, sizeof to, "%s/.", table_key (b));
    return a == b || rename (from, to) == 0 || errno != EXDEV;
}

/* ---- changes ---------------------------------------------------------------------------------- */

static bool is_pinned (const check *by, const char *path)
{
    return rules_at (by->plan->command, path) & RULE_PINNED;
}

/* The old name of a hard link must be writable, since the new one is. */
static commit_answer check_move (check *by, const record *change, slot *to)
{
    const char *old = change->bytes;
    bool is_link = change->kind == RECORD_LINK;
    slot *from = NULL;
    commit_answer answer = find_slot (by, old, false, &from);
    if (answer)
        return answer;
    node *moved = from->file;
    if (is_pinned (by, old))
        return refuse (by, ABORT_NOT_WRITABLE, old);
    if (!moved->mode)
        return refuse (by, ABORT_CHANGED, old);
    if (to->file->mode && (is_link || S_ISDIR (to->file->mode) != S_ISDIR (moved->mode)))
        return refuse (by, ABORT_CHANGED, change->path);
    if ((is_link && S_ISDIR (moved->mode)) || (from != to && path_is_within (change->path, old)))
        return refuse_log (by, EBADMSG);
    if (!is_one_mount (from->parent->disk, to->parent->disk))
        return refuse (by, ABORT_UNSUPPORTED, change->path);
    if (!is_link)
        from->file = &by->removed;
    to->file = moved;
    return COMMIT_DONE;
}

static commit_answer check_write (check *by, const record *change, slot *at)
{
    const node *file = at->file;
    if (!file->mode && (change->state.mode & (S_ISUID | S_ISGID)))
        return refuse (by, ABORT_UNSUPPORTED, change->path);
    if (!file->mode && (change->flags & (WRITE_CREATES | WRITE_EXCLUSIVE)))
        return create (by, at, S_IFREG);
    if ((change->flags & WRITE_IS_BLIND) && !file->is_new && !file->is_seen &&
        (file->mode != change->state.mode || (file->n_links > 1) != (change->state.n_links > 1)))
        return refuse (by, ABORT_CHANGED, change->path);
    bool is_writable = file->is_new || file->is_seen || (file->flags & FILE_MAY_WRITE);
    return S_ISREG (file->mode) && is_writable && !(change->flags & WRITE_EXCLUSIVE)
               ? COMMIT_DONE
               : refuse (by, ABORT_CHANGED, change->path);
}

static commit_answer check_change (check *by, const record *change, char *step)
{
    const char *path = change->path;
    bool removes = change->kind == RECORD_REMOVE, sets = change->kind == RECORD_SET;
    bool is_optional = removes && (change->flags & REMOVE_IF_PRESENT);
    slot *at = NULL;
    commit_answer answer = find_slot (by, path, is_optional || (!removes && !sets), &at);
    if (answer)
        return answer;
    mode_t mode = at->file->mode;
    if (change->kind != RECORD_MKDIR && !sets && is_pinned (by, path))
        return refuse (by, ABORT_NOT_WRITABLE, path);
    if (!mode && !(rules_judge (by->plan->command, path, 0) & ALLOWS_WRITE))
        *step |= STEP_ONLY_NEW;
    switch (change->kind) {
    case RECORD_WRITE:
        return check_write (by, change, at);
    case RECORD_MKDIR:
    case RECORD_SYMLINK:
        if (change->kind == RECORD_MKDIR && S_ISDIR (mode) && (change->flags & MKDIR_IF_MISSING)) {
            *step |= STEP_SKIPS;
            return COMMIT_DONE;
        }
        return mode ? refuse (by, ABORT_CHANGED, path)
                    : create (by, at, change->kind == RECORD_MKDIR ? S_IFDIR : S_IFLNK);
    case RECORD_REMOVE:
        if (mode ? S_ISDIR (mode) != !!(change->flags & REMOVE_DIRECTORY) : !is_optional)
            return refuse (by, ABORT_CHANGED, path);
        if (mode)
            at->file = &by->removed;
        else
            *step |= STEP_SKIPS;
        return COMMIT_DONE;
    case RECORD_SET:
        if ((change->flags & SET_MODE) &&
            (S_ISLNK (mode) || (!S_ISDIR (mode) && (change->state.mode & (S_ISUID | S_ISGID)))))
            return refuse (by, ABORT_UNSUPPORTED, path);
        return mode ? COMMIT_DONE : refuse (by, ABORT_CHANGED, path);
    default:
        return check_move (by, change, at);
    }
}

static commit_answer add_step (check *by, const record *change)
{
    const exports *command = by->plan->command;
    bool has_two = change->kind == RECORD_LINK || change->kind == RECORD_RENAME;
    bool is_cache = rules_judge (command, change->path, 0) & IS_CACHE &
                    (has_two ? rules_judge (command, change->bytes, 0) : IS_CACHE);
    char step = is_cache ? STEP_MAY_FAIL : 0;
    commit_answer answer = check_change (by, change, &step);
    if (answer && is_cache)
        step = STEP_SKIPS;
    text_add (&by->steps, &step, 1);
    return by->steps.failed ? refuse_log (by, ENOMEM) : is_cache ? COMMIT_DONE : answer;
}

static commit_answer commit (const commit_plan *plan, commit_fault *fault, bool replays)
{
    check by = {
        plan, fault, {.command = plan->command}, .removed = {.flags = FILE_WRITES, .is_new = true}};
    record_reader from = records_of (plan->log, plan->size);
    record read;
    fault->cause = ABORT_CHANGED;
    fault->error = 0;
    *fault->path = '\0';
    commit_answer answer = check_form (&by);
    while (!answer && record_next (&from, &read)) {
        answer = read.kind == RECORD_SAW           ? check_saw (&by, &read)
                 : read.kind == RECORD_SAW_LISTING ? check_listing (&by, &read)
                                                   : COMMIT_DONE;
    }
    for (from = records_of (plan->log, plan->size); !answer && record_next (&from, &read);) {
        if (read.kind >= RECORD_WRITE && read.kind != RECORD_DATA)
            answer = add_step (&by, &read);
    }
    facts_close (&by.facts);
    table_clear (&by.nodes);
    table_clear (&by.slots);
    if (!answer && replays && by.steps.size)
        answer = replay_log (plan, by.steps.bytes, fault);
    const int *locks = (const void *)by.locks.bytes;
    for (size_t i = 0; i < by.locks.size / sizeof *locks; i++)
        close (locks[i]);
    free (by.locks.bytes);
    free (by.steps.bytes);
    return answer;
}

commit_answer commit_validate (const commit_plan *plan, commit_fault *fault)
{
    return commit (plan, fault, false);
}

commit_answer commit_run (const commit_plan *plan, commit_fault *fault)
{
    return commit (plan, fault, true);
}

/* ---- messages --------------------------------------------------------------------------------- */

static void show_path (const exports *job, const char *path, text *to)
{
    const char *base = job->directory[1] && path_is_within (path, job->directory) ? job->directory
                       : job->home[1] && path_is_within (path, job->home)         ? job->home
                                                                                  : NULL;
    const char *rest = base ? path + strlen (base) + (path[strlen (base)] == '/') : path;
    if (base == job->home)
        text_put (to, *rest ? "~/" : "~");
    if (*rest || base != job->home)
        shell_show (to, *rest ? rest : ".");
}

void commit_explain (const exports *command, const commit_fault *fault, bool with_cure, text *to)
{
    static const char *const phrases[ABORT_CAUSES][2] = {
        [ABORT_NOT_EXPORTED] = {"it uses ", ", which is not exported"},
        [ABORT_NOT_WRITABLE] = {"it changes ", ", which remote commands may not change"},
        [ABORT_SPECIAL] = {"it uses ", ", which is a socket, FIFO or device"},
        [ABORT_LOCK] = {"it locks ", ""},
        [ABORT_OWNER] = {"it changes the owner of ", ""},
        [ABORT_UNSUPPORTED] = {"it uses an operation on ", " that only works locally"},
        [ABORT_BACKGROUND] = {"it leaves a process running in the background", NULL},
        [ABORT_NOT_IN_SNAPSHOT] = {"it uses ", ", which was not sent with the job"},
        [ABORT_CHANGED] = {"it uses ", ", which changed while it ran"},
    };
    char path[PATH_MAX], parent[PATH_MAX];
    abort_cause cause = fault->cause < ABORT_CAUSES ? fault->cause : ABORT_UNSUPPORTED;
    strcpy (path, record_path_is_valid (fault->path) ? fault->path : "/");
    if (fault->error) {
        text_put (to, path[1] ? "its changes to " : "its changes");
        if (path[1])
            show_path (command->job, path, to);
        text_put (to, " could not be applied: ");
        text_put (to, strerror (fault->error));
        return;
    }
    text_put (to, phrases[cause][0]);
    if (!phrases[cause][1])
        return;
    uint32_t verdict = rules_judge (command, path, 0);
    bool is_never = cause == ABORT_NOT_EXPORTED && (verdict & IS_NEVER);
    show_path (command->job, path, to);
    text_put (to, is_never ? ", which is never exported" : phrases[cause][1]);
    bool has_cure = cause == ABORT_NOT_WRITABLE
                        ? !(verdict & (ALLOWS_WRITE | IS_IN_GIT))
                        : cause == ABORT_NOT_EXPORTED || cause == ABORT_NOT_IN_SNAPSHOT;
    if (!with_cure || command->job->is_compiler || !has_cure || (verdict & IS_NEVER) ||
        (rules_at (command, path) & RULE_WITH))
        return;
    /* The next command probably uses another file of the same directory. */
    path_parent (path, parent);
    struct stat status;
    bool is_directory = lstat (path, &status) == 0 && S_ISDIR (status.st_mode);
    bool widens = !is_directory && !(verdict & (IS_BARRED | ALLOWS_READ)) &&
                  !exports_is_system (parent) && !rules_is_too_wide (command, parent);
    text_put (to, "; to allow that on remote hosts, add --with ");
    show_path (command->job, widens ? parent : path, to);
}
