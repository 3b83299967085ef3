#include "commands/worker/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"

enum { OWN_MAX = 4 << 20 /* bytes: a copy of so many takes a millisecond */ };
#define SECOND INT64_C (1000000000)
#define SHARED "shared-" /* begins the name of a copy: of a file that all commands have, */
#define OWN "own-"       /* and of one that a single command has named, or several of them */

pthread_rwlock_t unpack_starts = PTHREAD_RWLOCK_INITIALIZER;

/* Clocks of files tick only every few milliseconds. So no file may be as old as the command, or a change would not
 * show. */
static bool set_time (int fd, int64_t mtime_ns)
{
    int64_t latest_ns = (int64_t)pxi_clock_unix_ns () - SECOND;
    return archive_set_time (fd, mtime_ns && mtime_ns < latest_ns ? mtime_ns : latest_ns);
}

/* Write the bytes of an entry, or those of another file if it is open. */
static bool write_file (const char *path, const archive_entry *from, int source)
{
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    bool is_put = fd >= 0 &&
                  (source >= 0 ? pxi_file_copy (source, 0, PXI_FILE_REST, fd)
                               : pxi_file_write (fd, from->bytes, from->size)) &&
                  fchmod (fd, from->mode) == 0 && set_time (fd, from->mtime_ns);
    return pxi_file_close (fd, is_put);
}

static bool put_file (const char *path, const archive_entry *from, int source)
{
    bool is_program = from->mode & 0111;
    if (is_program)
        pthread_rwlock_wrlock (&unpack_starts);
    bool is_put = write_file (path, from, source);
    if (is_program)
        pthread_rwlock_unlock (&unpack_starts);
    return is_put;
}

/* Fetch a file that travels by itself, and copy it. */
static bool put_fetched (unpacker *by, const char *path, const archive_entry *from,
                         const px_file *file)
{
    int source;
    by->err = px_task_fetch (by->task, file, &source, NULL);
    if (by->err != PX_OK)
        return false;
    bool is_put = put_file (path, from, source);
    pxi_descriptor_close (source);
    return is_put;
}

static const char *temporary (void)
{
    const char *folder = getenv ("TMPDIR");
    return folder && *folder ? folder : "/tmp";
}

/* Return where this host has its copy of a file: in TMPDIR, which is emptied after the job. NULL: out of memory. */
static char *name_copy (const unpacker *by, const archive_entry *from, const px_file *file)
{
    char digest[2 * sizeof file->digest + 1], *name;
    for (size_t i = 0; i < sizeof file->digest; i++)
        snprintf (digest + 2 * i, 3, "%02x", file->digest[i]);
    const char *of = by->is_shared ? SHARED : OWN;
    return asprintf (&name, "%s/%s%s-%o", temporary (), of, digest, from->mode) < 0 ? NULL : name;
}

/* Files of single commands would fill the disk. Those that no command links to any more make room. */
static void remove_unused (void)
{
    char pattern[PATH_MAX];
    struct stat status;
    glob_t found;
    snprintf (pattern, sizeof pattern, "%s/" OWN "*", temporary ());
    if (glob (pattern, GLOB_NOSORT, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (stat (found.gl_pathv[i], &status) == 0 && status.st_nlink == 1)
            unlink (found.gl_pathv[i]);
    }
    globfree (&found);
}

static bool make_copy (unpacker *by, const char *copy, const archive_entry *from,
                       const px_file *file)
{
    char beside[PATH_MAX];
    snprintf (beside, sizeof beside, "%s~", copy);
    if (!by->is_shared)
        remove_unused ();
    unlink (beside); /* of a command that was cancelled */
    return put_fetched (by, beside, from, file) && rename (beside, copy) == 0;
}

/* Link to the copy that commands of this host share, and make it first if there is none. */
static bool link_copy (unpacker *by, const char *path, const archive_entry *from,
                       const px_file *file, const char *copy)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    if (link (copy, path) == 0)
        return true;
    if (errno != ENOENT)
        return false;
    pthread_mutex_lock (&lock);
    bool is_put = link (copy, path) == 0 ||
                  (errno == ENOENT && make_copy (by, copy, from, file) && link (copy, path) == 0);
    int error = errno;
    pthread_mutex_unlock (&lock);
    errno = error;
    return is_put;
}

bool unpack_part (const char *path, const archive_entry *from, const char *copy)
{
    int source = open (copy, O_RDONLY | O_CLOEXEC);
    bool is_put = source >= 0 && unlink (path) == 0 && put_file (path, from, source);
    pxi_descriptor_close (source);
    return is_put;
}

/* A command gets a file of its own if that takes little time: so it can change the file, whatever others do. A file
 * system may refuse links, or have too many. */
static bool put_large (unpacker *by, const char *path, const archive_entry *from, char **copy)
{
    px_file file;
    errno = EINVAL;
    if (from->size != sizeof file)
        return false;
    memcpy (&file, from->bytes, sizeof file);
    *copy = name_copy (by, from, &file);
    bool is_linked = *copy && link_copy (by, path, from, &file, *copy);
    bool is_own = is_linked && file.size <= OWN_MAX && unpack_part (path, from, *copy);
    if ((is_linked && !is_own && access (path, F_OK) == 0) || by->err != PX_OK)
        return by->err == PX_OK;
    free (*copy);
    *copy = NULL;
    return is_own || put_fetched (by, path, from, &file);
}

/* The folder may have been made for a file in it. */
static bool put_folder (const char *path, const archive_entry *from)
{
    struct stat status;
    if (mkdir (path, S_IRWXU) != 0 &&
        (errno != EEXIST || lstat (path, &status) != 0 || !S_ISDIR (status.st_mode)))
        return errno == EEXIST;
    return chmod (path, from->mode | S_IRWXU) == 0;
}

bool unpack_put (unpacker *by, const char *path, const archive_entry *from, char **copy)
{
    switch (from->kind) {
    case ARCHIVE_FILE:
        return put_file (path, from, -1);
    case ARCHIVE_LARGE:
        return put_large (by, path, from, copy);
    case ARCHIVE_FOLDER:
        return put_folder (path, from);
    case ARCHIVE_LINK:
        return archive_put (AT_FDCWD, path, from);
    default:
        errno = EINVAL;
        return false;
    }
}

bool unpack_copy (const char *from, const char *to)
{
    int source = open (from, O_RDONLY | O_CLOEXEC);
    bool is_put = source >= 0 && put_file (to, &(archive_entry){.mode = S_IRUSR | S_IWUSR}, source);
    pxi_descriptor_close (source);
    return is_put;
}
