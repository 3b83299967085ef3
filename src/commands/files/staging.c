#include "commands/files/staging.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "commands/protocol/paths.h"

/* ---- deciding --------------------------------------------------------------------------------- */

enum {
    LONG_ENOUGH =
        64 /* bytes: a file that was written anew does not begin with so many old ones by chance */
};

static bool is_unchanged (const manifest_item *item, const target *at, const struct stat *here)
{
    if (manifest_is_same (&item->state, here) && !item->is_recent)
        return true;
    if (!S_ISREG (here->st_mode) || item->is_link || (uint64_t)here->st_size != item->taken_size)
        return false;
    int fd = openat (at->folder, at->name, O_RDONLY | O_CLOEXEC);
    bool is_same = fd >= 0 && manifest_is_prefix (item, fd);
    pxi_descriptor_close (fd);
    return is_same;
}

/* Return true if another program here has a SQLite database open: it also writes to files beside it. */
static bool is_open_database (const target *at)
{
    static const char *const endings[] = {"-wal", "-journal"};
    char beside[NAME_MAX + 16];
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        snprintf (beside, sizeof beside, "%s%s", at->name, endings[i]);
        if (faccessat (at->folder, beside, F_OK, 0) == 0)
            return true;
    }
    return false;
}

static merge_action judge_file (const manifest_item *item, const archive_entry *entry,
                                const target *at, const struct stat *here)
{
    if (item->use && (!S_ISREG (here->st_mode) || faccessat (at->folder, at->name, W_OK, 0) != 0))
        return MERGE_CONFLICT; /* what the shell does with it here is another thing */
    if (item->use)
        return item->use == MANIFEST_APPENDS ? MERGE_APPEND : MERGE_REPLACE;
    if (is_open_database (at))
        return MERGE_CONFLICT;
    if (is_unchanged (item, at, here))
        return MERGE_REPLACE;
    bool may_be_addition = item->taken_size && !item->is_link && !entry->is_rewritten;
    return S_ISREG (here->st_mode) && may_be_addition ? MERGE_APPEND_REST : MERGE_CONFLICT;
}

/* A host can only have those files removed that it got. */
static merge_action judge_removal (const manifest_item *item, const target *at, struct stat *here)
{
    if (!item || item->use)
        return MERGE_KEEP;
    if (!item->is_link && fstatat (at->folder, at->name, here, 0) != 0)
        return errno == ENOENT ? MERGE_KEEP : MERGE_FAILED;
    if (item->is_folder)
        return S_ISDIR (here->st_mode) ? MERGE_REMOVE : MERGE_CONFLICT;
    return is_unchanged (item, at, here) ? MERGE_REMOVE : MERGE_CONFLICT;
}

/* Return true for what programs keep only to be quicker the next time. */
static bool is_cached (const target_scope *in, const char *path)
{
    char tag[2 * PATH_MAX];
    for (const char *slash = path; (slash = strchr (slash, '/')); slash++) {
        int size = (int)(slash - path);
        const char *name = memrchr (path, '/', (size_t)size);
        name = name ? name + 1 : path;
        if (!strncmp (name, "__pycache__/", strlen ("__pycache__/")))
            return true;
        snprintf (tag, sizeof tag, "%s/%.*s/CACHEDIR.TAG", in->home, size, path);
        if (strncmp (name, "../", 3) && access (tag, F_OK) == 0)
            return true;
    }
    return false;
}

/* Return true if the command has put a file in the place of a link, which led it to what it got. */
static bool replaces_link (const manifest_item *item, const archive_entry *entry, const target *at,
                           struct stat *here)
{
    return entry->is_recreated && item && !item->is_link &&
           fstatat (at->folder, at->name, here, AT_SYMLINK_NOFOLLOW) == 0 &&
           S_ISLNK (here->st_mode);
}

static merge_action judge_at (const target_scope *in, const archive_entry *entry, target *at,
                              struct stat *here)
{
    const manifest_item *item = target_item (in, entry->path);
    bool is_removal = entry->kind == ARCHIVE_REMOVED,
         is_file = entry->kind == ARCHIVE_FILE || entry->kind == ARCHIVE_LARGE;
    if (is_file && replaces_link (item, entry, at, here))
        return MERGE_CONFLICT;
    if (is_file && !target_follow (in, entry->path, at))
        return MERGE_FAILED;
    if (fstatat (at->folder, at->name, here, AT_SYMLINK_NOFOLLOW) != 0)
        return errno != ENOENT ? MERGE_FAILED : is_removal ? MERGE_KEEP : MERGE_NEW;
    bool is_known = item && !item->is_folder && !entry->is_shared;
    merge_action answer = is_removal ? judge_removal (item, at, here)
                          : entry->kind == ARCHIVE_FOLDER || !is_known
                              ? MERGE_CONFLICT
                              : judge_file (item, entry, at, here);
    return answer == MERGE_CONFLICT && is_cached (in, entry->path) ? MERGE_KEEP : answer;
}

merge_action staging_judge (staging *in, step *of)
{
    char full[2 * PATH_MAX];
    target at;
    const target_scope *scope = &in->by->scope;
    const archive_entry *entry = &of->entry;
    snprintf (full, sizeof full, "%s/%s", scope->home, entry->path);
    of->does = MERGE_KEEP;
    if (entry->kind == ARCHIVE_FOLDER && stat (full, &of->here) == 0 && S_ISDIR (of->here.st_mode))
        return MERGE_KEEP;
    of->does = MERGE_FAILED;
    if (target_open (scope, entry->path, NULL, &at))
        of->does = judge_at (scope, entry, &at, &of->here);
    else if (errno == ENOENT)
        of->does = entry->kind == ARCHIVE_REMOVED ? MERGE_KEEP : MERGE_NEW;
    target_close (&at);
    return of->does;
}

/* Return true if what is added to a file of the command are lines. A single number that has grown from 1 to 12 begins
 * with what the command got, too. */
static bool is_addition (const manifest_item *item, int fd)
{
    char ends[2] = "";
    struct stat status;
    if (!manifest_is_prefix (item, fd) || fstat (fd, &status) != 0)
        return false;
    return (uint64_t)status.st_size == item->taken_size || item->taken_size >= LONG_ENOUGH ||
           (pread (fd, ends, 2, (off_t)item->taken_size - 1) == 2 &&
            (ends[0] == '\n' || ends[1] == '\n'));
}

/* ---- writing ---------------------------------------------------------------------------------- */

bool staging_open (staging *in, const step *of, target *at, char beside[NAME_MAX + 1])
{
    const target_scope *scope = &in->by->scope;
    bool is_file = of->entry.kind == ARCHIVE_FILE || of->entry.kind == ARCHIVE_LARGE;
    bool is_open = target_open (scope, of->entry.path, &in->made, at) &&
                   (!is_file || target_follow (scope, of->entry.path, at));
    snprintf (beside, NAME_MAX + 1, ".%.200s.%d-%u~", at->name, (int)getpid (), of->number);
    return is_open;
}

/* A program can set the time of a file, as gzip does. Files that the command has just written keep their order, for
 * make. */
static void set_time (const staging *in, const archive_entry *entry, int fd)
{
    bool is_new = entry->mtime_ns <= 0 || (uint64_t)entry->mtime_ns >= in->by->start_ns;
    int64_t mtime_ns = is_new ? in->now_ns - (in->last_ns - entry->mtime_ns) : entry->mtime_ns;
    if (entry->mtime_ns > 0 && mtime_ns > 0)
        archive_set_time (fd, mtime_ns);
}

/* Return the error that a text tells, so that people hear of a full disk; EIO = another one. */
static int error_of (const char *why)
{
    static const int errors[] = {ENOSPC, EDQUOT};
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        if (strstr (why, strerror (errors[i])))
            return errors[i];
    }
    return EIO;
}

/* Have a file that came by itself take the place of the empty one at `fd`. */
static bool take_large (const writeback *by, const archive_entry *entry, int folder,
                        const char *name, int *fd)
{
    struct stat status;
    px_file file;
    char path[64 + NAME_MAX], why[PX_WHY_SIZE];
    snprintf (path, sizeof path, "/proc/self/fd/%d/%s", folder, name);
    errno = EIO;
    if (entry->size != sizeof file || !by->take_file || fstat (*fd, &status) != 0)
        return false;
    memcpy (&file, entry->bytes, sizeof file);
    if (!by->take_file (by->from, &file, path, why)) {
        errno = error_of (why);
        return false;
    }
    close (*fd);
    *fd = openat (folder, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    return *fd >= 0 && fchmod (*fd, status.st_mode & 0777) == 0;
}

/* Write what is here now, with what the command has added, in place of what came back. */
static bool merge (const step *of, const target *at, const char *beside, int *fd,
                   const manifest_item *item)
{
    int from = *fd, old = openat (at->folder, at->name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    bool is_merged = old >= 0 && pxi_file_flush (from) && unlinkat (at->folder, beside, 0) == 0;
    if (is_merged)
        *fd = openat (at->folder, beside, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    is_merged = is_merged && *fd >= 0 && pxi_file_copy (old, 0, PXI_FILE_REST, *fd) &&
                lseek (*fd, 0, SEEK_END) >= of->here.st_size &&
                pxi_file_copy (from, (off_t)item->taken_size, PXI_FILE_REST, *fd);
    pxi_descriptor_close (old);
    if (*fd != from)
        pxi_descriptor_close (from);
    return is_merged;
}

/* A new file has the permissions that the user's mask leaves. One behind > keeps its own. */
static bool finish_file (const staging *in, const step *of, const manifest_item *item, int fd)
{
    struct stat status;
    bool is_new = of->does == MERGE_NEW && (!item || item->use),
         keeps = of->does == MERGE_APPEND_REST || (!is_new && item && item->use);
    mode_t mode = keeps ? of->here.st_mode & 07777 : of->entry.mode;
    if (of->does != MERGE_NEW && of->here.st_uid != geteuid () &&
        fchown (fd, of->here.st_uid, of->here.st_gid) != 0)
        errno = 0; /* only root can */
    set_time (in, &of->entry, fd);
    if (is_new && fstat (fd, &status) == 0)
        mode &= status.st_mode; /* without the rights that it had only to be written */
    return fchmod (fd, mode) == 0;
}

/* If a command has only added to a file, do the same: programs here may have it open. A file that is offered to other
 * hosts has to stay as it is, so another one takes its place. MERGE_CONFLICT: the file is no addition. */
static merge_action find_addition (const staging *in, step *of, const manifest_item *item, int fd)
{
    struct stat status;
    const writeback *by = in->by;
    bool is_offered = by->is_offered && by->is_offered (by->context, &of->here);
    if (of->does == MERGE_APPEND && is_offered)
        return of->does = MERGE_APPEND_REST;
    bool keeps = of->does == MERGE_REPLACE && item && !item->use && !item->is_link &&
                 !of->entry.is_recreated && of->entry.mode == (of->here.st_mode & 0777) &&
                 !is_offered;
    if ((of->does != MERGE_APPEND_REST && !keeps) || fstat (fd, &status) != 0)
        return of->does;
    if (!is_addition (item, fd))
        return keeps ? MERGE_REPLACE : MERGE_CONFLICT;
    if (is_offered || (keeps && (uint64_t)status.st_size == item->taken_size))
        return of->does;
    of->known = (off_t)item->taken_size;
    return of->does = MERGE_APPEND;
}

/* Return true if a file with more names would change under all of them, and the command has changed it under one, or
 * the other way round. */
static bool mistakes_names (const step *of, merge_action answer)
{
    return answer != MERGE_NEW && S_ISREG (of->here.st_mode) && of->here.st_nlink > 1 &&
           (answer == MERGE_APPEND) == of->entry.is_recreated;
}

static merge_action write_file (const staging *in, step *of, const target *at, const char *beside)
{
    const archive_entry *entry = &of->entry;
    const manifest_item *item = target_item (&in->by->scope, entry->path);
    int fd = openat (at->folder, beside, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC,
                     entry->mode | S_IRUSR | S_IWUSR);
    if (fd < 0)
        return MERGE_FAILED;
    merge_action answer = of->does;
    bool is_put = entry->kind == ARCHIVE_LARGE ? take_large (in->by, entry, at->folder, beside, &fd)
                                               : pxi_file_write (fd, entry->bytes, entry->size);
    if (is_put)
        answer = find_addition (in, of, item, fd);
    answer = mistakes_names (of, answer) ? MERGE_CONFLICT : answer;
    if (is_put && answer == MERGE_APPEND_REST)
        is_put = merge (of, at, beside, &fd, item);
    is_put = is_put && (answer == MERGE_CONFLICT || finish_file (in, of, item, fd));
    return pxi_file_close (fd, is_put) ? answer : MERGE_FAILED;
}

/* Make a link if it leads to a file that the command could have written, and nowhere else. */
static bool write_link (const staging *in, const archive_entry *entry, const target *at,
                        const char *beside)
{
    char leads_to[PATH_MAX], path[PATH_MAX], full[3 * PATH_MAX];
    size_t size = entry->size < sizeof leads_to ? entry->size : 0;
    memcpy (leads_to, entry->bytes, size);
    leads_to[size] = '\0';
    snprintf (full, sizeof full, "%s/../%s", entry->path, leads_to);
    errno = EPERM;
    return size && *leads_to != '/' && path_shorten (in->by->scope.home, full, path) &&
           !path_rises (path) && symlinkat (leads_to, at->folder, beside) == 0;
}

/* Return true if a folder that the command has removed has more in it here than what is removed. */
static bool holds_more (const staging *in, const step *folder)
{
    char full[2 * PATH_MAX];
    size_t n = 0, size = strlen (folder->entry.path);
    snprintf (full, sizeof full, "%s/%s", in->by->scope.home, folder->entry.path);
    DIR *all = opendir (full);
    while (all && readdir (all))
        n++;
    if (all)
        closedir (all);
    for (size_t i = 0; i < in->n; i++) {
        const char *path = in->all[i].entry.path;
        bool is_here = in->all[i].does != MERGE_NEW &&
                       (in->all[i].does != MERGE_KEEP || in->all[i].entry.is_recreated);
        n -= is_here && !strncmp (path, folder->entry.path, size) && path[size] == '/' &&
             !strchr (path + size + 1, '/');
    }
    return n != 2; /* . and .. */
}

merge_action staging_write (staging *in, step *of)
{
    target at;
    char beside[NAME_MAX + 1];
    merge_action answer = of->does;
    if (answer == MERGE_KEEP || answer == MERGE_REMOVE) {
        bool is_removed = answer == MERGE_REMOVE || of->entry.is_recreated;
        return is_removed && S_ISDIR (of->here.st_mode) && holds_more (in, of) ? MERGE_CONFLICT
                                                                               : answer;
    }
    if (!staging_open (in, of, &at, beside)) {
        target_close (&at);
        return MERGE_FAILED;
    }
    of->state = STEP_WRITTEN;
    if (of->entry.kind == ARCHIVE_FOLDER) {
        bool is_made = mkdirat (at.folder, at.name, of->entry.mode | S_IRWXU) == 0;
        if (is_made)
            text_add (&in->made, of->entry.path, strlen (of->entry.path) + 1);
        of->does = answer = is_made || errno == EEXIST ? MERGE_KEEP : MERGE_FAILED;
    } else if (of->entry.kind == ARCHIVE_LINK) {
        answer = write_link (in, &of->entry, &at, beside) ? answer : MERGE_FAILED;
    } else {
        answer = write_file (in, of, &at, beside);
    }
    target_close (&at);
    return answer;
}
