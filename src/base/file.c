/* copy_file_range () does not know all files: some it refuses, and of some it says that there is nothing to copy. So
 * reading has the last word. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/fs.h>

#include "base/bytes.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/disk.h"

enum { COPY_MAX = 1 << 30, CHUNK_SIZE = 16384 }; /* bytes at once: by the kernel, by reading */

/* ---- open files ------------------------------------------------------------------------------- */

/* Return true if a call that has failed is to be repeated, after a wait if the other end is not ready. */
static bool goes_on (int fd, short event)
{
    struct pollfd ready = {.fd = fd, .events = event};
    return errno == EINTR || (errno == EAGAIN && (poll (&ready, 1, -1) >= 0 || errno == EINTR));
}

/* `at` -1 = at the descriptor's offset. */
static ssize_t read_all (int fd, char *to, size_t size, off_t at)
{
    size_t done = 0;
    for (ssize_t n = 1; n && size > done; done += n > 0 ? (size_t)n : 0) {
        n = at < 0 ? read (fd, to + done, size - done)
                   : pread (fd, to + done, size - done, at + (off_t)done);
        if (n < 0 && !goes_on (fd, POLLIN))
            return -1;
    }
    return (ssize_t)done;
}

ssize_t pxi_file_read (int fd, void *to, size_t size)
{
    return read_all (fd, to, size, -1);
}

ssize_t pxi_file_read_at (int fd, void *to, size_t size, off_t at)
{
    return read_all (fd, to, size, at);
}

pxi_bytes *pxi_file_bytes (int fd, size_t size, off_t at)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    ssize_t n = bytes ? pxi_file_read_at (fd, pxi_bytes_data (bytes), size, at) : -1;
    if (n == (ssize_t)size)
        return bytes;
    int error = n < 0 ? errno : EIO;
    pxi_bytes_release (bytes);
    errno = error;
    return NULL;
}

static bool write_all (int fd, const char *bytes, size_t size, off_t at)
{
    for (size_t done = 0; done < size;) {
        errno = ENOSPC; /* for a write of nothing */
        ssize_t n = at < 0 ? write (fd, bytes + done, size - done)
                           : pwrite (fd, bytes + done, size - done, at + (off_t)done);
        if (n <= 0 && !goes_on (fd, POLLOUT))
            return false;
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

bool pxi_file_write (int fd, const void *bytes, size_t size)
{
    return write_all (fd, bytes, size, -1);
}

bool pxi_file_write_at (int fd, const void *bytes, size_t size, off_t at)
{
    return write_all (fd, bytes, size, at);
}

bool pxi_file_trim (int fd, size_t record_size)
{
    struct stat status;
    if (fstat (fd, &status) != 0)
        return false;
    const off_t torn = status.st_size % (off_t)record_size;
    return !torn || ftruncate (fd, status.st_size - torn) == 0;
}

/* Return as copy_file_range () does, for any two files. */
static ssize_t copy_some (int from, off_t *at, int to, size_t size)
{
    char chunk[CHUNK_SIZE];
    ssize_t n = copy_file_range (from, at, to, NULL, size, 0);
    if (n > 0 || (n < 0 && errno == EINTR))
        return n;
    n = pxi_file_read_at (from, chunk, size < sizeof chunk ? size : sizeof chunk, *at);
    *at += n > 0 ? n : 0;
    return n > 0 && !pxi_file_write (to, chunk, (size_t)n) ? -1 : n;
}

bool pxi_file_copy (int from, off_t at, off_t size, int to)
{
    if (!at && size == PXI_FILE_REST && lseek (to, 0, SEEK_CUR) == 0 &&
        ioctl (to, FICLONE, from) == 0)
        return lseek (to, 0, SEEK_END) >= 0;
    ssize_t n = 1;
    for (off_t left = size; left && n; left -= n > 0 ? n : 0) {
        n = copy_some (from, &at, to, left < COPY_MAX ? (size_t)left : COPY_MAX);
        if (n < 0 && errno != EINTR)
            return false;
    }
    errno = EIO;
    return n || !size || size == PXI_FILE_REST;
}

pxi_lock_result pxi_file_lock (int fd, int how)
{
    while (flock (fd, how) != 0) {
        if (errno != EINTR)
            return errno == EWOULDBLOCK ? PXI_LOCK_BUSY : PXI_LOCK_UNAVAILABLE;
    }
    return PXI_LOCK_DONE;
}

/* ---- replacing -------------------------------------------------------------------------------- */

static bool can_be_replaced (const struct stat *old, pxi_file_rule rule)
{
    return S_ISREG (old->st_mode) &&
           (rule & PXI_FILE_ANEW || (old->st_nlink == 1 && old->st_uid == geteuid ()));
}

/* Nobody can open the new file before it has the permissions of the old one. */
static int open_beside (pxi_new_file *file)
{
    struct stat old;
    bool is_there = stat (file->path, &old) == 0;
    if (is_there ? !can_be_replaced (&old, file->rule) : errno != ENOENT)
        return errno = EPERM, -1;
    if (asprintf (&file->beside, "%s.%d~", file->path, (int)pxi_gettid ()) < 0) {
        file->beside = NULL;
        return -1;
    }
    /* NOLINTNEXTLINE(*.Malloc): asprintf () leaves file->path as it is */
    uid_t owner = is_there && old.st_uid != geteuid () ? old.st_uid : (uid_t)-1;
    int fd = open (file->beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, is_there ? 0600 : 0666);
    if (fd >= 0 && (!is_there ||
                    (fchown (fd, owner, old.st_gid) == 0 && fchmod (fd, old.st_mode & 07777) == 0)))
        return fd;
    int error = errno;
    if (fd >= 0) {
        close (fd);
        unlink (file->beside);
    }
    free (file->beside);
    file->beside = NULL;
    errno = error;
    return -1;
}

void pxi_file_forget (pxi_new_file *file)
{
    int error = errno;
    if (file->file)
        fclose (file->file);
    if (file->beside)
        unlink (file->beside);
    free (file->beside);
    free (file->path);
    *file = (pxi_new_file){0};
    errno = error;
}

bool pxi_file_has_content (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISREG (status.st_mode) && status.st_size > 0;
}

bool pxi_file_begin (pxi_new_file *file, const char *path, pxi_file_rule rule)
{
    char *target = realpath (path, NULL);
    if (target && !(rule & PXI_FILE_UNSYNCED) && pxi_file_has_content (target))
        rule |= PXI_FILE_SYNCED;
    *file = (pxi_new_file){.path = target ? target : strdup (path), .rule = rule};
    if (!file->path)
        return false;
    int fd = open_beside (file);
    if (fd < 0 && !pxi_disk_error_is_full (errno) && !(rule & PXI_FILE_ANEW))
        fd = open (path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    file->file = fd >= 0 ? fdopen (fd, "w") : NULL;
    if (file->file)
        return true;
    pxi_descriptor_close (fd);
    pxi_file_forget (file);
    return false;
}

/* A device or a pipe cannot be synced. */
static bool sync_file (FILE *file)
{
    return fflush (file) == 0 && (fsync (fileno (file)) == 0 || errno == EINVAL);
}

bool pxi_file_end (pxi_new_file *file)
{
    bool is_written = !ferror (file->file);
    errno = EIO; /* if the cause of an earlier failure is no longer known */
    is_written = (!(file->rule & PXI_FILE_SYNCED) || sync_file (file->file)) && is_written;
    is_written = fclose (file->file) == 0 && is_written;
    file->file = NULL;
    if (is_written && file->beside) {
        is_written = rename (file->beside, file->path) == 0;
        if (is_written) {
            free (file->beside);
            file->beside = NULL;
        }
    }
    pxi_file_forget (file);
    return is_written;
}

bool pxi_file_put (const char *path, const void *bytes, size_t size, pxi_file_rule rule)
{
    pxi_new_file file;
    if (!pxi_file_begin (&file, path, rule))
        return false;
    if (fwrite (bytes, 1, size, file.file) == size)
        return pxi_file_end (&file);
    pxi_file_forget (&file);
    return false;
}

/* ---- folders ---------------------------------------------------------------------------------- */

/* Another process may make the same folders at the same time. */
static bool make (const char *path, mode_t mode)
{
    return mkdir (path, mode) == 0 || errno == EEXIST;
}

bool pxi_folder_make (const char *path, mode_t mode, mode_t mode_of_parents)
{
    char part[PATH_MAX];
    if (!path[0] || snprintf (part, sizeof part, "%s", path) >= PATH_MAX)
        return errno = path[0] ? ENAMETOOLONG : ENOENT, false;
    for (char *slash = part + 1; (slash = strchr (slash, '/')); *slash++ = '/') {
        *slash = '\0';
        if (!make (part, mode_of_parents))
            return false;
    }
    return make (part, mode);
}

bool pxi_directory_sync (const char *path)
{
    const int fd = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool is_synced = fd >= 0 && fsync (fd) == 0;
    pxi_descriptor_close (fd);
    return is_synced;
}

struct dirent *pxi_folder_next (DIR **folder)
{
    struct dirent *entry = *folder ? readdir (*folder) : NULL;
    if (*folder && !entry) {
        closedir (*folder);
        *folder = NULL;
    }
    return entry;
}
