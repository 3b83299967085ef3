#include "commands/client/backups.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "cli/output.h"
#include "cli/scratch.h"
#include "commands/files/clocks.h"
#include "commands/support/table.h"

#define SUFFIX ".before-attach"

enum {
    /* The search of a directory is a precaution, and must not take long or fill the disk. */
    SEARCH_NAMES_MAX = 100000,
    SEARCH_BYTES_MAX = 256 << 20,
    STAMP_SIZE = 3 * 17, /* a line with inode, size and ctime in hexadecimal */
};

/* A path that commands may change. */
typedef struct watched {
    int64_t ctime_ns; /* before they did */
    bool is_users;    /* it has content from the user */
} watched;

struct backups {
    char directory
        [PATH_MAX]; /* has each copy as N, and once that is whole, a link N.path to the original */
    int fd, written_fd; /* of the directory, and of the stamps; -1 = missing */
    int64_t submitted_ns, opened_ns;
    table written, paths; /* by stamp; of watched */
    table replaced;       /* directories that are not those which the job saw */
    unsigned n_copies;
    bool has_searched, has_warned, has_failed;
    uint64_t searched_bytes;
};

static const char *stamp_of (const file_state *file, char stamp[STAMP_SIZE + 1])
{
    pxi_format (stamp, STAMP_SIZE + 1, "%016" PRIx64 " %016" PRIx64 " %016" PRIx64 "\n",
                file->inode, file->size, (uint64_t)file->ctime_ns);
    return stamp;
}

static bool has_stamp (const backups *in, const file_state *file)
{
    char stamp[STAMP_SIZE + 1];
    return table_find (&in->written, stamp_of (file, stamp)) != NULL;
}

/* A stamp that cannot be written only costs a needless backup. */
static void add_stamp (backups *to, const file_state *file)
{
    char stamp[STAMP_SIZE + 1];
    if (!has_stamp (to, file) && table_get (&to->written, stamp_of (file, stamp), 1))
        pxi_file_write (to->written_fd, stamp, STAMP_SIZE);
}

static file_state state_at (const char *path)
{
    struct stat status;
    return lstat (path, &status) == 0 ? file_state_of (&status) : (file_state){0};
}

/* Return true if the last call has failed without telling whether its path exists. */
static bool is_undecided (void)
{
    return errno != ENOENT && errno != ENOTDIR && errno != EACCES && errno != ELOOP &&
           errno != ENAMETOOLONG;
}

/* Copy a file with its mode and times to a new name, and sync it. False: errno says why, and nothing is left. */
static bool copy_file (int from, int directory, const char *name)
{
    struct stat status;
    int to = from >= 0 && fstat (from, &status) == 0
                 ? openat (directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)
                 : -1;
    if (to < 0)
        return false;
    bool is_copied = pxi_file_copy (from, 0, PXI_FILE_REST, to) && fsync (to) == 0;
    int error = errno;
    fchmod (to, (status.st_mode & 0777) | S_IRUSR);
    futimens (to, (const struct timespec[]){status.st_atim, status.st_mtim});
    close (to);
    if (!is_copied)
        unlinkat (directory, name, 0);
    errno = error;
    return is_copied;
}

/* ---- before commands change files ------------------------------------------------------------- */

static void stamp_if_equal (backups *in, const char *path, const record *data)
{
    const file_state now = state_at (path);
    if (!S_ISREG (now.mode) || now.size != data->size || has_stamp (in, &now))
        return;
    int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    pxi_bytes *content = fd >= 0 ? pxi_file_bytes (fd, data->size, 0) : NULL;
    if (content && !memcmp (pxi_bytes_data (content), data->bytes, data->size))
        add_stamp (in, &now);
    pxi_bytes_release (content);
    pxi_descriptor_close (fd);
}

void backups_note_committed (backups *in, record_reader log)
{
    const char *path = "/";
    for (record change, data = {.bytes = ""}; record_next (&log, &change);) {
        if (change.kind == RECORD_DATA)
            data = change;
        else
            path = change.path;
        if (change.kind == RECORD_DATA || change.kind == RECORD_RENAME)
            stamp_if_equal (in, path, &data);
    }
}

/* False: errno says why. */
static bool save (backups *to, const char *path)
{
    char name[16], link[32];
    bool is_copied = false;
    if (to->fd < 0 && pxi_folder_make (to->directory, S_IRWXU, S_IRWXU))
        to->fd = open (to->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int from = to->fd >= 0 ? open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    do {
        pxi_format (name, sizeof name, "%u", to->n_copies++);
    } while (from >= 0 && !(is_copied = copy_file (from, to->fd, name)) && errno == EEXIST);
    pxi_descriptor_close (from);
    pxi_format (link, sizeof link, "%s.path", name);
    return is_copied && symlinkat (path, to->fd, link) == 0 &&
           (fsync (to->fd) == 0 || errno == EINVAL);
}

/* Moving a directory changes only its own ctime, and not that of its files. */
static void note_if_replaced (backups *in, const record *saw)
{
    const file_state now = state_at (saw->path);
    if (S_ISDIR (now.mode) && now.inode != saw->state.inode &&
        clocks_may_have_changed (saw->path, &now, in->submitted_ns))
        table_get (&in->replaced, saw->path, 0);
}

static bool is_below_replaced (const backups *in, const char *path)
{
    char at[PATH_MAX];
    for (strcpy (at, path); *at && !table_find (&in->replaced, at);)
        *strrchr (at, '/') = '\0';
    return *at;
}

/* Return true if a path is seen for the first time, and has a version from the user. Moving a file into place changes
 * its ctime, too. */
static bool watch (backups *in, const char *path, const file_state *now)
{
    if (table_find (&in->paths, path))
        return false;
    bool is_users =
        S_ISREG (now->mode) &&
        (clocks_may_have_changed (path, now, in->submitted_ns) || is_below_replaced (in, path)) &&
        !has_stamp (in, now);
    watched *added = table_get (&in->paths, path, sizeof *added);
    if (added)
        *added = (watched){now->ctime_ns, is_users};
    return is_users;
}

typedef void visit_fn (backups *in, const char *path, const file_state *now);

/* Visit the regular files below a directory, the nearest ones first. The marks of peer-run are not the user's. */
static void search (backups *in, const char *top, bool enters_hidden, visit_fn *visit)
{
    char path[PATH_MAX];
    table directories = {0};
    size_t n = 0;
    table_get (&directories, top, 1);
    TABLE_EACH (char, at, &directories) {
        const char *parent = table_key (at);
        DIR *directory = n < SEARCH_NAMES_MAX ? opendir (parent) : NULL;
        for (struct dirent *entry; (entry = pxi_folder_next (&directory)); n++) {
            if (pxi_format (path, sizeof path, "%s/%s", parent[1] ? parent : "", entry->d_name) >=
                    PATH_MAX ||
                !record_path_is_valid (path))
                continue;
            const file_state now = state_at (path);
            if (S_ISDIR (now.mode) && (entry->d_name[0] != '.' || enters_hidden))
                table_get (&directories, path, 1);
            else if (S_ISREG (now.mode) &&
                     strncmp (entry->d_name, SCRATCH_MARK_STEM, strlen (SCRATCH_MARK_STEM)))
                visit (in, path, &now);
        }
    }
    table_clear (&directories);
}

static void save_or_fail (backups *to, const char *path, const file_state *now)
{
    if (to->has_failed || !watch (to, path, now) || save (to, path))
        return;
    to->has_failed = true;
    output_tell (
        "peer-run: %s was changed after the job was submitted, and cannot be saved in %s: %s; "
        "move the file away, and run --attach again\n",
        path, to->directory, strerror (errno));
}

/* A command that runs again follows the symbolic links that the user has made since. */
static void add_path (backups *to, const char *named)
{
    char real[PATH_MAX];
    bool is_new_directory = S_ISDIR (state_at (named).mode) && !table_find (&to->paths, named);
    const char *path = realpath (named, real) ? real : named;
    const file_state now = state_at (path);
    if (!now.mode && is_undecided ()) {
        to->has_failed = true;
        output_tell ("peer-run: cannot check whether %s needs a backup: %s; fix that, and run "
                     "--attach again\n",
                     path, strerror (errno));
    }
    save_or_fail (to, path, &now);
    if (is_new_directory)
        search (to, path, true, save_or_fail);
}

bool backups_add_log (backups *to, record_reader log)
{
    for (record change; record_next (&log, &change);) {
        if (change.kind == RECORD_SAW)
            note_if_replaced (to, &change);
        if (change.kind == RECORD_RENAME)
            add_path (to, change.bytes);
        if (change.kind == RECORD_RENAME || change.kind == RECORD_REMOVE ||
            change.kind == RECORD_LINK || change.kind == RECORD_SYMLINK ||
            (change.kind == RECORD_WRITE && !(change.flags & WRITE_APPENDS)))
            add_path (to, change.path);
    }
    return !to->has_failed;
}

static void save_or_warn (backups *to, const char *path, const file_state *now)
{
    if (!watch (to, path, now))
        return;
    errno = EFBIG;
    if (now->size <= SEARCH_BYTES_MAX - to->searched_bytes && save (to, path)) {
        to->searched_bytes += now->size;
    } else if (!to->has_warned) {
        to->has_warned = true;
        output_tell ("peer-run: warning: cannot back up %s, which was changed after the job was "
                     "submitted: %s; commands that run now may overwrite such files\n",
                     path, strerror (errno));
    }
}

void backups_add_directory (backups *to)
{
    char current[PATH_MAX];
    bool is_first = !to->has_searched;
    to->has_searched = true;
    if (is_first && getcwd (current, sizeof current))
        search (to, current, false, save_or_warn);
}

/* ---- afterwards ------------------------------------------------------------------------------- */

/* Return true if a file begins with the content of a copy, as it does after appends. */
static bool has_content (const char *path, int copy)
{
    char ours[1 << 14], theirs[sizeof ours];
    ssize_t n = -1;
    int fd = S_ISREG (state_at (path).mode) ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    while (fd >= 0 && (n = pxi_file_read (copy, ours, sizeof ours)) > 0 &&
           pxi_file_read (fd, theirs, (size_t)n) == n && !memcmp (ours, theirs, (size_t)n))
        continue;
    pxi_descriptor_close (fd);
    return n == 0;
}

/* Put a copy under a free name beside its original, or beside the directory that has gone with the original. */
static bool put_beside (const char *path, int copy)
{
    char directory[PATH_MAX], name[PATH_MAX + NAME_MAX], number[16] = "";
    strcpy (directory, path);
    do {
        *strrchr (directory, '/') = '\0';
        errno = ENOTDIR;
    } while (*directory && !S_ISDIR (state_at (directory).mode) && !is_undecided ());
    for (unsigned i = 2;; pxi_format (number, sizeof number, ".%u", i++)) {
        pxi_format (name, sizeof name, "%s/%.200s" SUFFIX "%s", directory, strrchr (path, '/') + 1,
                    number);
        if (copy_file (copy, AT_FDCWD, name))
            break;
        if (errno != EEXIST)
            return false;
    }
    output_tell (
        "peer-run: %s was changed after the job was submitted: your version is kept as %s\n", path,
        name);
    return true;
}

static void tell_unreadable (backups *of)
{
    of->has_failed = true;
    output_tell ("peer-run: cannot read the backups of your files in %s: %s; fix that, and run "
                 "--attach again\n",
                 of->directory, strerror (errno));
}

static void settle_copy (backups *of, const char *name)
{
    char link[NAME_MAX + 8], path[PATH_MAX] = "";
    pxi_format (link, sizeof link, "%s.path", name);
    if (readlinkat (of->fd, link, path, sizeof path - 1) < 0 && errno != ENOENT) {
        tell_unreadable (of);
        return;
    }
    bool is_whole = *path && record_path_is_valid (path);
    int copy = openat (of->fd, name, O_RDONLY | O_CLOEXEC);
    bool is_needed = is_whole && !has_content (path, copy);
    watched *original = table_find (&of->paths, path);
    if (is_needed && original)
        original->is_users = false;
    if (is_needed && !put_beside (path, copy)) {
        of->has_failed = true;
        output_tell ("peer-run: cannot save your version of %s next to the new one: %s; it is kept "
                     "as %s/%s\n",
                     path, strerror (errno), of->directory, name);
    } else {
        unlinkat (of->fd, link, 0);
        unlinkat (of->fd, name, 0);
    }
    pxi_descriptor_close (copy);
}

static void note_written (backups *in, const char *path, const file_state *now)
{
    const watched *before = table_find (&in->paths, path);
    if (before ? !before->is_users && now->ctime_ns != before->ctime_ns
               : clocks_may_have_changed (path, now, in->opened_ns))
        add_stamp (in, now);
}

bool backups_close (backups **of)
{
    char current[PATH_MAX];
    backups *closed = *of;
    if (!closed)
        return true;
    errno = 0;
    DIR *directory = closed->fd >= 0 ? opendir (closed->directory) : NULL;
    for (struct dirent *entry; (entry = pxi_folder_next (&directory)); errno = 0) {
        if (!entry->d_name[strspn (entry->d_name, "0123456789")])
            settle_copy (closed, entry->d_name);
    }
    if (errno && errno != ENOENT)
        tell_unreadable (closed);
    TABLE_EACH (watched, at, &closed->paths) {
        const file_state now = state_at (table_key (at));
        if (S_ISDIR (now.mode))
            search (closed, table_key (at), true, note_written);
        else if (S_ISREG (now.mode))
            note_written (closed, table_key (at), &now);
    }
    if (closed->has_searched && getcwd (current, sizeof current))
        search (closed, current, false, note_written);
    rmdir (closed->directory);
    bool is_done = !closed->has_failed;
    pxi_descriptor_close (closed->written_fd);
    pxi_descriptor_close (closed->fd);
    table_clear (&closed->written);
    table_clear (&closed->paths);
    table_clear (&closed->replaced);
    free (closed);
    *of = NULL;
    return is_done;
}

backups *backups_open (uint64_t job, int64_t submitted_ns, const char *cache)
{
    char stamp[STAMP_SIZE + 1] = "", path[PATH_MAX + 32];
    const char *state = getenv ("XDG_STATE_HOME"), *home = getenv ("HOME");
    bool has_state = state && *state == '/';
    struct timespec now;
    backups *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    *made = (backups){.submitted_ns = submitted_ns};
    pxi_format (made->directory, PATH_MAX, "%s%s/peerexec-attach-1/%016" PRIx64,
                has_state ? state
                : home    ? home
                          : "",
                has_state ? "" : "/.local/state", job);
    pxi_format (path, sizeof path, "%s/%016" PRIx64 ".written-1", cache, job);
    made->written_fd = *cache ? open (path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600) : -1;
    if (made->written_fd >= 0)
        pxi_file_lock (made->written_fd, LOCK_EX);
    pxi_file_trim (made->written_fd, STAMP_SIZE);
    while (made->written_fd >= 0 &&
           pxi_file_read (made->written_fd, stamp, STAMP_SIZE) == STAMP_SIZE)
        table_get (&made->written, stamp, 1);
    made->fd = open (made->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    clock_gettime (CLOCK_REALTIME_COARSE, &now); /* the clock of file times */
    made->opened_ns = (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
    return made;
}
