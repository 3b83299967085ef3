/* First it is decided about all files, then they are written beside their places, and then they change places with what
 * is there. Until the last one has its place, each step can be undone. */
#include "commands/files/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "commands/protocol/paths.h"
#include "commands/files/staging.h"

/* ---- changing places -------------------------------------------------------------------------- */

/* Return true if a file has not changed since it was decided about. Another name changes only one of its times. */
static bool is_as_judged (const struct stat *judged, const struct stat *now)
{
    return judged->st_ino == now->st_ino && judged->st_size == now->st_size &&
           judged->st_mtim.tv_sec == now->st_mtim.tv_sec &&
           judged->st_mtim.tv_nsec == now->st_mtim.tv_nsec;
}

/* Some file systems can neither exchange files nor leave out those that are there. */
static bool lacks_flags (void)
{
    return errno == EINVAL || errno == ENOSYS;
}

static merge_action put_new (const target *at, const char *beside)
{
    struct stat status;
    if (renameat2 (at->folder, beside, at->folder, at->name, RENAME_NOREPLACE) == 0)
        return MERGE_NEW;
    if (errno == EEXIST ||
        (lacks_flags () && fstatat (at->folder, at->name, &status, AT_SYMLINK_NOFOLLOW) == 0))
        return MERGE_CONFLICT;
    return renameat (at->folder, beside, at->folder, at->name) == 0 ? MERGE_NEW : MERGE_FAILED;
}

/* Have a file and what is in its place change names. If that is not what was decided about, they change back. */
static merge_action exchange (step *of, const target *at, const char *beside, bool is_any)
{
    struct stat old;
    if (renameat2 (at->folder, beside, at->folder, at->name, RENAME_EXCHANGE) == 0) {
        if (is_any || (fstatat (at->folder, beside, &old, AT_SYMLINK_NOFOLLOW) == 0 &&
                       is_as_judged (&of->here, &old)))
            return of->does;
        renameat2 (at->folder, beside, at->folder, at->name, RENAME_EXCHANGE);
        return MERGE_CONFLICT;
    }
    if (errno == ENOENT)
        return MERGE_CONFLICT;
    of->is_lost = lacks_flags ();
    return of->is_lost && renameat (at->folder, beside, at->folder, at->name) == 0 ? of->does
                                                                                   : MERGE_FAILED;
}

/* Take away what was added to the end of a file, unless others have added more. */
static bool take_away (int fd, off_t size)
{
    struct stat status;
    off_t end = lseek (fd, 0, SEEK_CUR);
    return fstat (fd, &status) == 0 && status.st_size == end && ftruncate (fd, end - size) == 0;
}

/* Add all bytes at once, so that lines of several writers stay whole. If there is no room for all, none stays. */
static bool add_bytes (int fd, const char *bytes, size_t size)
{
    size_t done = 0;
    ssize_t n = 0;
    for (; size > done; done += n > 0 ? (size_t)n : 0) {
        n = write (fd, bytes + done, size - done);
        if (n < 0 && errno != EINTR)
            break;
    }
    int error = errno;
    if (done < size && done)
        take_away (fd, (off_t)done);
    errno = error;
    return done == size;
}

/* Add what a command has added. */
static merge_action add (step *of, const target *at, const char *beside)
{
    struct stat added;
    int from = openat (at->folder, beside, O_RDONLY | O_CLOEXEC);
    int fd = openat (at->folder, at->name, O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC);
    bool is_added = from >= 0 && fd >= 0 && fstat (from, &added) == 0;
    if (is_added && added.st_size > of->known) {
        of->size = added.st_size - of->known;
        char *bytes = mmap (NULL, (size_t)added.st_size, PROT_READ, MAP_PRIVATE, from, 0);
        is_added = bytes != MAP_FAILED && add_bytes (fd, bytes + of->known, (size_t)of->size);
        if (bytes != MAP_FAILED)
            munmap (bytes, (size_t)added.st_size);
    } else if (is_added) {
        futimens (fd, NULL); /* the command has only touched it */
    }
    pxi_descriptor_close (from);
    return pxi_file_close (fd, is_added) ? MERGE_APPEND : MERGE_FAILED;
}

static merge_action remove_one (const step *of, const target *at, const char *beside)
{
    if (S_ISDIR (of->here.st_mode))
        return MERGE_REMOVE; /* when all else has its place */
    if (renameat (at->folder, at->name, at->folder, beside) == 0)
        return MERGE_REMOVE;
    return errno == ENOENT ? MERGE_KEEP : MERGE_FAILED;
}

static merge_action change_places (staging *in, step *of)
{
    target at;
    char beside[NAME_MAX + 1];
    const manifest_item *item = target_item (&in->by->scope, of->entry.path);
    merge_action answer = MERGE_FAILED;
    if (of->does == MERGE_KEEP)
        return MERGE_KEEP;
    if (staging_open (in, of, &at, beside)) {
        answer = of->does == MERGE_NEW      ? put_new (&at, beside)
                 : of->does == MERGE_APPEND ? add (of, &at, beside)
                 : of->does == MERGE_REMOVE
                     ? remove_one (of, &at, beside)
                     : exchange (of, &at, beside, of->does == MERGE_REPLACE && item && item->use);
    }
    target_close (&at);
    if (answer == MERGE_KEEP)
        of->does = MERGE_KEEP;
    else if (answer != MERGE_CONFLICT && answer != MERGE_FAILED)
        of->state = STEP_PUT;
    return answer;
}

/* ---- the end ---------------------------------------------------------------------------------- */

static void take_back_added (const step *of, const target *at)
{
    int fd = openat (at->folder, at->name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && lseek (fd, 0, SEEK_END) >= of->size)
        take_away (fd, of->size);
    pxi_descriptor_close (fd);
}

/* Without the way up, a path leads to a place below any folder. */
static const char *path_below (const archive_entry *entry)
{
    return entry->path + 3 * path_rises (entry->path);
}

/* Have a file that came by itself, and that cannot be taken again, wait for the user. */
static void keep_large (const staging *in, const step *of, const target *at, const char *beside)
{
    target to;
    text made = {0};
    const target_scope scope = {.home = in->by->rejects};
    if (target_open (&scope, path_below (&of->entry), &made, &to))
        renameat (at->folder, beside, to.folder, to.name);
    target_close (&to);
    free (made.bytes);
}

static void undo (staging *in, const step *of)
{
    target at;
    char beside[NAME_MAX + 1];
    if (of->does == MERGE_KEEP || of->state == STEP_WAITS || S_ISDIR (of->here.st_mode))
        return;
    if (staging_open (in, of, &at, beside)) {
        bool is_put = of->state == STEP_PUT && !of->is_lost;
        if (is_put && of->does == MERGE_NEW)
            renameat (at.folder, at.name, at.folder, beside);
        else if (is_put && of->does == MERGE_REMOVE)
            renameat2 (at.folder, beside, at.folder, at.name, RENAME_NOREPLACE);
        else if (is_put && of->does == MERGE_APPEND)
            take_back_added (of, &at);
        else if (is_put)
            renameat2 (at.folder, beside, at.folder, at.name, RENAME_EXCHANGE);
        if (in->by->rejects && of->entry.kind == ARCHIVE_LARGE)
            keep_large (in, of, &at, beside);
        if (of->does != MERGE_REMOVE)
            unlinkat (at.folder, beside, 0);
    }
    target_close (&at);
}

/* Put all other files aside, too. */
static void keep_all (const staging *in)
{
    writeback to = *in->by;
    writeback_fault fault;
    to.scope = (target_scope){.home = in->by->rejects};
    to.rejects = NULL;
    to.note = NULL;
    for (size_t i = 0; i < in->n; i++) {
        text one = {0};
        archive_entry entry = in->all[i].entry;
        entry.path = path_below (&entry);
        if (entry.kind != ARCHIVE_REMOVED && *entry.path)
            archive_add (&one, &entry);
        if (one.size && !one.failed)
            writeback_run (&to, one.bytes, one.size, &fault);
        free (one.bytes);
    }
}

/* Give a folder that the command has had the permissions that the command has given it. */
static void change_folder (const staging *in, const step *of)
{
    char path[2 * PATH_MAX];
    const manifest_item *item = target_item (&in->by->scope, of->entry.path);
    if (of->entry.kind != ARCHIVE_FOLDER || of->entry.is_recreated || !item || !item->is_folder ||
        path_is_above (of->entry.path))
        return;
    snprintf (path, sizeof path, "%s/%s", in->by->scope.home, of->entry.path);
    chmod (path, of->entry.mode);
}

/* Remove what the file has replaced, and tell of it. */
static void finish (staging *in, const step *of)
{
    target at;
    struct stat now;
    char beside[NAME_MAX + 1];
    const writeback *by = in->by;
    const manifest_item *item = target_item (&by->scope, of->entry.path);
    if (of->does == MERGE_KEEP) {
        change_folder (in, of);
        return;
    }
    if (staging_open (in, of, &at, beside)) {
        bool is_folder = of->does == MERGE_REMOVE && S_ISDIR (of->here.st_mode);
        unlinkat (at.folder, is_folder ? at.name : beside, is_folder ? AT_REMOVEDIR : 0);
        if (by->note && of->does != MERGE_REMOVE && !(item && item->use) &&
            fstatat (at.folder, at.name, &now, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG (now.st_mode))
            by->note (by->context, of->entry.path, &now);
    }
    target_close (&at);
}

/* ---- all -------------------------------------------------------------------------------------- */

static writeback_answer fail (writeback_fault *fault, const char *path, int error)
{
    snprintf (fault->why, sizeof fault->why, "%.*s: %s", PX_WHY_SIZE / 2, path, strerror (error));
    return WRITEBACK_FAILED;
}

static writeback_answer answer_of (const staging *in, const step *of, merge_action answer,
                                   writeback_fault *fault)
{
    int error = errno;
    if (answer != MERGE_CONFLICT && answer != MERGE_FAILED)
        return WRITEBACK_DONE;
    /* where this user can't write, the command has to say so itself */
    bool is_refusal = error == EACCES || error == EPERM || error == EROFS || error == ENOTDIR ||
                      error == ELOOP || error == EISDIR;
    if (answer == MERGE_FAILED && !is_refusal)
        return fail (fault, of->entry.path, error);
    const manifest_item *item = target_item (&in->by->scope, of->entry.path);
    bool is_taken = item && !item->use && (!item->is_folder || item->is_whole);
    snprintf (fault->path, sizeof fault->path, "%s", of->entry.path);
    if (answer == MERGE_FAILED)
        fault->cause = error == ENOTDIR || error == ELOOP ? WRITEBACK_LINKED : WRITEBACK_REFUSED;
    else if (item && !item->is_folder && !item->is_link &&
             (S_ISLNK (of->here.st_mode) || (S_ISREG (of->here.st_mode) && of->here.st_nlink > 1)))
        fault->cause = WRITEBACK_NAMES;
    else
        fault->cause = is_taken ? WRITEBACK_CHANGED : WRITEBACK_UNTAKEN;
    return WRITEBACK_CONFLICT;
}

/* False: out of memory, or the files are damaged. */
static bool read_steps (staging *to, const char *files, size_t size)
{
    static unsigned number;
    const char *at = files, *end = files + size;
    archive_entry entry;
    while (archive_next (&at, end, &entry)) {
        bool is_full = !(to->n & (to->n - 1)); /* there is room for a power of two */
        step *grown =
            is_full ? reallocarray (to->all, to->n ? 2 * to->n : 1, sizeof *grown) : to->all;
        if (!grown)
            return false;
        to->all = grown;
        to->all[to->n++] = (step){.entry = entry, .number = number};
        number++;
        to->last_ns = entry.mtime_ns > to->last_ns ? entry.mtime_ns : to->last_ns;
    }
    errno = EINVAL;
    return at == end;
}

writeback_answer writeback_run (const writeback *by, const char *files, size_t size,
                                writeback_fault *fault)
{
    static merge_action (*const acts[]) (staging *, step *) = {staging_judge, staging_write,
                                                               change_places};
    staging all = {.by = by, .now_ns = (int64_t)pxi_clock_unix_ns ()};
    writeback_answer answer = WRITEBACK_DONE;
    *fault = (writeback_fault){.path = ""};
    if (!read_steps (&all, files, size))
        answer = fail (fault, "the files of a command are damaged", errno);
    for (size_t act = 0; act < sizeof acts / sizeof *acts; act++) {
        for (size_t i = 0; answer == WRITEBACK_DONE && i < all.n; i++)
            answer = answer_of (&all, &all.all[i], acts[act](&all, &all.all[i]), fault);
    }
    if (answer == WRITEBACK_CONFLICT && by->rejects)
        pxi_folder_make (by->rejects, 0777, 0777);
    for (size_t i = all.n; i; i--) {
        if (answer == WRITEBACK_DONE)
            finish (&all, &all.all[i - 1]);
        else
            undo (&all, &all.all[i - 1]);
    }
    if (answer != WRITEBACK_DONE)
        target_undo (&by->scope, &all.made);
    if (answer == WRITEBACK_CONFLICT && by->rejects)
        keep_all (&all);
    free (all.made.bytes);
    free (all.all);
    return answer;
}
