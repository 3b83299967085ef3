#include "commands/worker/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "base/descriptor.h"
#include "commands/protocol/paths.h"
#include "commands/worker/unpack.h"
#include "commands/worker/witness.h"
#include "cli/scratch.h"

/* Links to a copy that only one command has changed: its own, and the copy's name. When a changed copy loses its last
 * command but one, it loses that name, too. */
enum { ALONE = 2 };
/* Each witness takes a page and a mapping. Further files of a directory count as written anew if they change. */
enum { WITNESSES_MAX = 128 };

struct directory_file {
    char *path; /* as path_shorten () makes it */
    char *copy; /* that it is a link to, and that other commands have, too; NULL = none */
    witness *witness;
    bool is_folder, is_there;
    mode_t mode;
    uint64_t inode, size;
    int64_t mtime_ns, ctime_ns;
    int64_t birth_ns; /* of a folder: a new one can have the number of the old one; 0 = not known */
};

static directory_file file_of (const struct stat *status)
{
    return (directory_file){.is_folder = S_ISDIR (status->st_mode),
                            .mode = status->st_mode,
                            .inode = status->st_ino,
                            .size = (uint64_t)status->st_size,
                            .mtime_ns = archive_time (&status->st_mtim),
                            .ctime_ns = archive_time (&status->st_ctim)};
}

/* Other commands make and remove links to a copy, which is a change of the inode. */
static bool is_changed (const directory_file *before, const struct stat *now)
{
    const directory_file after = file_of (now);
    return before->inode != after.inode || before->size != after.size ||
           before->mtime_ns != after.mtime_ns ||
           (!before->copy && before->ctime_ns != after.ctime_ns) || before->mode != after.mode;
}

/* If a command has written into a copy, later ones get another. */
static void free_file (directory_file *of)
{
    struct stat status;
    if (of->copy && lstat (of->copy, &status) == 0 && status.st_ino == of->inode &&
        is_changed (of, &status))
        unlink (of->copy);
    witness_free (&of->witness);
    free (of->copy);
    free (of->path);
}

/* ---- unpacking -------------------------------------------------------------------------------- */

/* Make the folders between the root and the last name. */
static bool make_folders (const directory *in, char *path)
{
    char *slash = strchr (path + strlen (in->root) + 1, '/');
    for (; slash; slash = strchr (slash + 1, '/')) {
        *slash = '\0';
        bool is_made = mkdir (path, S_IRWXU) == 0 || errno == EEXIST;
        *slash = '/';
        if (!is_made)
            return false;
    }
    return true;
}

static int64_t birth_of (const char *folder)
{
    struct statx status;
    if (statx (AT_FDCWD, folder, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &status) != 0 ||
        !(status.stx_mask & STATX_BTIME))
        return 0;
    return archive_time (&(struct timespec){status.stx_btime.tv_sec, status.stx_btime.tv_nsec});
}

static bool note (directory *in, const char *path, const char *full, char *copy)
{
    struct stat status;
    directory_file *grown =
        lstat (full, &status) == 0 ? reallocarray (in->files, in->n + 1, sizeof *grown) : NULL;
    if (!grown) {
        free (copy);
        return false;
    }
    in->files = grown;
    directory_file *added = &grown[in->n++];
    *added = file_of (&status);
    added->copy = copy;
    if (S_ISREG (status.st_mode) && status.st_size && in->n <= WITNESSES_MAX)
        added->witness = witness_new (full);
    added->birth_ns = added->is_folder ? birth_of (full) : 0;
    added->path = strdup (path);
    return added->path != NULL;
}

static bool has_copy (const directory *in, const char *copy)
{
    size_t i = 0;
    while (i < in->n && !(in->files[i].copy && !strcmp (in->files[i].copy, copy)))
        i++;
    return i < in->n;
}

/* Both archives can have a folder, and one of them a file in it. Two files with the same bytes stay two. */
static bool unpack_entry (directory *to, unpacker *by, const archive_entry *entry)
{
    char full[3 * PATH_MAX], *copy = NULL;
    snprintf (full, sizeof full, "%s/%s", to->folder, entry->path);
    bool is_put = make_folders (to, full) && unpack_put (by, full, entry, &copy);
    if (copy && has_copy (to, copy)) {
        is_put = unpack_part (full, entry, copy);
        free (copy);
        copy = NULL;
    }
    return (is_put || (by->err == PX_OK && errno == EEXIST)) && note (to, entry->path, full, copy);
}

static bool unpack (directory *to, const char *from, size_t size, bool is_shared)
{
    archive_entry entry;
    const char *end = from + size;
    unpacker by = {.task = to->task, .is_shared = is_shared};
    while (archive_next (&from, end, &entry)) {
        if (!unpack_entry (to, &by, &entry)) {
            to->err = by.err;
            return false;
        }
    }
    errno = EINVAL;
    return from == end;
}

static int by_path (const void *a, const void *b)
{
    const directory_file *left = a, *right = b;
    return strcmp (left->path, right->path);
}

/* Files can be in both archives. */
static void sort (directory *in)
{
    size_t n = 0;
    if (in->n)
        qsort (in->files, in->n, sizeof *in->files, by_path);
    for (size_t i = 0; i < in->n; i++) {
        if (n && !by_path (&in->files[n - 1], &in->files[i]))
            free_file (&in->files[i]);
        else
            in->files[n++] = in->files[i];
    }
    in->n = n;
    in->is_sorted = true;
}

/* ---- making ----------------------------------------------------------------------------------- */

static size_t find_rise (const directory_plan *plan)
{
    size_t most = 0;
    for (int i = 0; i < 2; i++) {
        archive_entry entry;
        for (const char *at = plan->files[i], *end = at + plan->sizes[i];
             archive_next (&at, end, &entry);) {
            size_t n = path_rises (entry.path);
            most = n > most ? n : most;
        }
    }
    return most;
}

static bool make_root (directory *made)
{
    static atomic_uint n_made;
    const char *within = getenv ("TMPDIR");
    int size = snprintf (made->root, sizeof made->root, "%s/command-%d-%u",
                         within && *within ? within : "/tmp", (int)getpid (),
                         atomic_fetch_add (&n_made, 1));
    errno = ENAMETOOLONG;
    return size < (int)sizeof made->root && mkdir (made->root, S_IRWXU) == 0;
}

/* Files above the directory of peer-run need folders to be above. */
static bool make_folder (directory *made, const directory_plan *plan)
{
    const char *below = path_last (plan->home, plan->is_whole ? SIZE_MAX : find_rise (plan));
    snprintf (made->path, sizeof made->path, "%s%s%s", made->root, *below ? "/" : "", below);
    made->folder = made->path;
    return !*below || (make_folders (made, made->path) && mkdir (made->path, S_IRWXU) == 0);
}

/* Remove what the command has made, the last first: so folders are empty. False: something is left. */
static bool remove_added (directory *from)
{
    for (const char *path; (path = text_pop (&from->added));) {
        if (unlink (path) != 0 && rmdir (path) != 0)
            return false;
    }
    return !from->added.failed;
}

/* Making and removing a directory can wait for the disk, which takes longer than many a command. So a directory whose
 * files have not changed is kept for a later command with the same files. */
enum { KEPT_MAX = 256 };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static directory kept[KEPT_MAX];
static size_t n_kept;

/* Return true if the directory is kept, and forgotten in `of`. */
static bool keep (directory *of)
{
    bool is_usable = !of->is_changed && !of->has_own && of->root[0] && remove_added (of);
    pthread_mutex_lock (&lock);
    bool is_kept = is_usable && n_kept < KEPT_MAX;
    if (is_kept) {
        kept[n_kept++] = *of;
        *of = (directory){.n = 0};
    }
    pthread_mutex_unlock (&lock);
    return is_kept;
}

void directory_close (directory *of)
{
    if (keep (of))
        return;
    if (of->root[0] && rmdir (of->root) != 0) {
        scratch root;
        memcpy (root.path, of->root, sizeof root.path);
        scratch_remove (&root);
    }
    for (size_t i = 0; i < of->n; i++)
        free_file (&of->files[i]);
    free (of->files);
    free (of->added.bytes);
    *of = (directory){.n = 0};
}

static bool take_kept (directory *to)
{
    pthread_mutex_lock (&lock);
    bool is_taken = n_kept > 0;
    if (is_taken) {
        *to = kept[--n_kept];
        to->folder = to->path;
    }
    pthread_mutex_unlock (&lock);
    return is_taken;
}

/* If a command has no files but those of all commands, it can have the directory of an earlier one. Directories of an
 * earlier job are gone. */
static bool reuse (directory *made, px_task *task, const directory_plan *plan)
{
    while (!plan->sizes[1] && !plan->is_whole && take_kept (made)) {
        made->is_changed = true; /* until it was looked at */
        if (access (made->root, F_OK) == 0) {
            for (size_t i = 0; i < made->n; i++)
                made->files[i].is_there = false;
            made->task = task;
            return true;
        }
        directory_close (made);
    }
    return false;
}

px_err directory_open (directory *made, px_task *task, const directory_plan *plan)
{
    if (reuse (made, task, plan))
        return PX_OK;
    *made = (directory){.task = task, .is_changed = true, .inside_max = ARCHIVE_INSIDE_MAX};
    if (make_root (made) && make_folder (made, plan) &&
        unpack (made, plan->files[0], plan->sizes[0], true) &&
        unpack (made, plan->files[1], plan->sizes[1], false)) {
        made->has_own = plan->sizes[1] > 0 || plan->is_whole;
        return PX_OK;
    }
    int error = errno;
    px_err err = made->err;
    directory_close (made);
    if (err != PX_OK)
        return err;
    return px_task_cannot (task, "no directory can be made for commands: %s", strerror (error));
}

bool directory_link (directory *in, const char *path)
{
    char full[3 * PATH_MAX], name[PATH_MAX];
    const char *home = in->folder + strlen (in->root);
    snprintf (full, sizeof full, "%s%s", in->root, path);
    bool is_made = path_shorten (*home ? home : "/", path, name) && symlink (path, full) == 0 &&
                   note (in, name, full, NULL);
    in->is_sorted = in->is_sorted && !is_made;
    return is_made;
}

/* ---- collecting ------------------------------------------------------------------------------- */

/* Return true if a pattern fits the path, or a folder in which it is. As for a shell, * does not fit `..`. */
static bool is_wanted (const char *path, char *const *patterns)
{
    for (; *patterns; patterns++) {
        if (!strcmp (*patterns, path) ||
            (path_rises (*patterns) == path_rises (path) &&
             fnmatch (*patterns, path, FNM_PATHNAME | FNM_LEADING_DIR) == 0))
            return true;
    }
    return false;
}

static bool add_large (directory *in, text *to, const char *full, const archive_entry *entry)
{
    px_file file;
    in->err = px_task_deliver (in->task, full, &file);
    if (in->err == PX_OK)
        archive_add_large (to, entry, &file);
    return in->err == PX_OK;
}

/* Other commands may be writing into the same copy. */
static bool add_copy (directory *in, text *to, const char *full, const archive_entry *entry)
{
    char own[PATH_MAX + 2];
    snprintf (own, sizeof own, "%s~", in->root);
    bool is_added = unpack_copy (full, own) && add_large (in, to, own, entry);
    int error = errno;
    unlink (own);
    errno = error;
    return is_added;
}

static bool add_file (text *to, const char *full, archive_entry *entry, const struct stat *status)
{
    int fd = open (full, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    bool is_added = fd >= 0 && archive_add_file (to, fd, entry, (uint64_t)status->st_size);
    pxi_descriptor_close (fd);
    return is_added;
}

/* NULL: the command has made the file. */
static bool add_found (directory *in, text *to, const FTSENT *found, const char *path,
                       const directory_file *before)
{
    const struct stat *status = found->fts_statp;
    bool is_same =
        before && before->inode == status->st_ino && birth_of (found->fts_path) <= before->ctime_ns;
    bool is_copy = is_same && before->copy;
    archive_entry entry = {.is_shared = is_copy && status->st_nlink != ALONE,
                           .is_recreated = before && !is_same,
                           .is_rewritten =
                               before && !(is_same && witness_is_intact (before->witness)),
                           .mode = status->st_mode & 0777,
                           .mtime_ns = archive_time (&status->st_mtim),
                           .path = path};
    if (S_ISDIR (status->st_mode)) {
        entry.is_recreated = false; /* that is told already */
        entry.kind = ARCHIVE_FOLDER;
        archive_add (to, &entry);
        return true;
    }
    if (S_ISLNK (status->st_mode))
        return archive_add_link (to, found->fts_path, &entry);
    if (is_copy)
        return add_copy (in, to, found->fts_path, &entry);
    return (uint64_t)status->st_size + to->size > in->inside_max
               ? add_large (in, to, found->fts_path, &entry)
               : add_file (to, found->fts_path, &entry, status);
}

static bool is_recreated (const directory_file *before, const FTSENT *found)
{
    return before->is_folder && S_ISDIR (found->fts_statp->st_mode) &&
           (before->inode != found->fts_statp->st_ino ||
            before->birth_ns != birth_of (found->fts_path));
}

static bool look_at (directory *in, const FTSENT *found, char *const *patterns, text *to)
{
    char path[PATH_MAX];
    size_t size = strlen (in->root);
    const char *home = in->folder + size, *name = found->fts_path + size;
    if (!path_shorten (*home ? home : "/", *name ? name : "/", path)) {
        errno = ENAMETOOLONG;
        return false;
    }
    directory_file key = {.path = path};
    directory_file *before = in->n ? bsearch (&key, in->files, in->n, sizeof key, by_path) : NULL;
    if (before)
        before->is_there = true;
    bool is_above = path_is_above (path);
    bool is_folder =
        is_above || (before && before->is_folder && S_ISDIR (found->fts_statp->st_mode));
    if (before && is_recreated (before, found)) {
        in->is_changed = true;
        if (!*patterns)
            archive_add (to, &(archive_entry){.kind = ARCHIVE_FOLDER,
                                              .is_recreated = true,
                                              .mode = S_IRWXU,
                                              .path = path});
    }
    mode_t mode = before ? before->mode & 0777 : S_IRWXU;
    if (is_folder && (found->fts_statp->st_mode & 0777) == mode)
        return true;
    if (!is_folder && before && !is_changed (before, found->fts_statp))
        return true;
    if (before || is_folder)
        in->is_changed = true;
    else
        text_add (&in->added, found->fts_path, strlen (found->fts_path) + 1);
    if (is_above || (*patterns && !is_wanted (path, patterns)))
        return true;
    return add_found (in, to, found, path, before);
}

/* Files behind symbolic links are not seen by looking at all. */
static bool is_gone (const directory *in, const directory_file *file)
{
    struct stat status;
    char full[3 * PATH_MAX];
    snprintf (full, sizeof full, "%s/%s", in->folder, file->path);
    return !file->is_there && lstat (full, &status) != 0;
}

/* With patterns, nothing is removed. */
static void add_gone (directory *in, char *const *patterns, text *to)
{
    for (size_t i = 0; i < in->n; i++) {
        if (!is_gone (in, &in->files[i]))
            continue;
        in->is_changed = true;
        if (!*patterns)
            archive_add (to, &(archive_entry){.kind = ARCHIVE_REMOVED, .path = in->files[i].path});
    }
}

bool directory_collect (directory *from, char *const *patterns, text *to)
{
    char *const names[] = {from->root, NULL};
    FTS *all = fts_open (names, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    bool is_whole = all != NULL;
    from->is_changed = !is_whole;
    if (!from->is_sorted)
        sort (from);
    for (const FTSENT *found; is_whole && (found = fts_read (all));) {
        bool can_travel = found->fts_info == FTS_D || found->fts_info == FTS_F ||
                          found->fts_info == FTS_SL || found->fts_info == FTS_SLNONE;
        if (can_travel) /* sockets and pipes end with the command */
            is_whole = look_at (from, found, patterns, to);
        else
            from->is_changed = from->is_changed || found->fts_info != FTS_DP;
    }
    int error = errno;
    if (all)
        fts_close (all);
    add_gone (from, patterns, to);
    errno = to->failed ? ENOMEM : error;
    from->is_changed = from->is_changed || !is_whole;
    return is_whole && !to->failed;
}
