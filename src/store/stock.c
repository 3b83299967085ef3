/* The lock (flock ()) says who uses a file, also across processes: each user has a shared one. A process that removes
 * or moves a file needs an exclusive one, and everybody else looks after locking whether the file is still there.
 *
 * All files have the same time of last change. So one that a task has written to is found out without reading it.
 *
 * Files are not synced. Each peer that uses them has a shared lock on the directory, so a file is trusted only if some
 * peer has been running ever since it was written. */
#include "store/stock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/flush.h"

enum { MODE = 0444, CHANGED_S = 1, TRIES_MAX = 1000 };

bool pxi_stock_is_there (const pxi_cache *programs)
{
    char path[PATH_MAX];
    const char *slash = strrchr (programs->folder, '/');
    int size = slash ? (int)(slash - programs->folder) : 0;
    snprintf (path, sizeof path, "%.*s/%s", size, programs->folder,
              pxi_cache_name (PXI_CACHE_FILES));
    return slash && access (path, F_OK) == 0;
}

int pxi_stock_enter (const pxi_cache *stock)
{
    const int fd = pxi_standard_avoid (open (stock->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd < 0)
        return -1;
    if (pxi_file_lock (fd, LOCK_EX | LOCK_NB) != PXI_LOCK_BUSY)
        pxi_cache_sweep (stock, PXI_EVICT_ALL);
    pxi_file_lock (fd, LOCK_SH);
    return fd;
}

/* ---- files of the stock ------------------------------------------------------------------------ */

static void note_use (int fd)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_NOW}, {.tv_sec = CHANGED_S}};
    futimens (fd, times);
}

int pxi_stock_find (const pxi_cache *stock, const pxi_digest *digest, uint64_t size,
                    char path[PATH_MAX])
{
    char name[PXI_DIGEST_HEX_SIZE];
    struct stat status;
    pxi_digest_hex (digest, name);
    pxi_cache_path (stock, name, path);
    int fd = pxi_cache_use (path);
    if (fd < 0)
        return -1;
    bool is_there = fstat (fd, &status) == 0 && status.st_nlink > 0;
    if (is_there && (uint64_t)status.st_size == size && status.st_mtim.tv_sec == CHANGED_S) {
        note_use (fd);
        return fd;
    }
    if (is_there)
        unlink (path);
    close (fd);
    return -1;
}

px_err pxi_stock_keep (const pxi_cache *stock, pxi_coming **coming_p, const pxi_digest *digest,
                       int *fd, char path[PATH_MAX], char *why)
{
    pxi_begun begun;
    char name[PXI_DIGEST_HEX_SIZE];
    px_err err = pxi_coming_hand_over (coming_p, digest, &begun, why);
    if (err != PX_OK)
        return err;
    pxi_digest_hex (digest, name);
    pxi_cache_path (stock, name, path);
    bool is_written = pxi_file_flush (begun.fd);
    int error = errno;
    note_use (begun.fd);
    const bool has_locks = pxi_file_lock (begun.fd, LOCK_SH) == PXI_LOCK_DONE;
    if (!has_locks)
        pxi_file_lock (begun.fd, LOCK_UN); /* pxi_cache_use () would wait for the exclusive lock */
    errno = error;
    /* Without locks, pxi_stock_enter () cannot remove the file. */
    is_written = is_written && (has_locks || fdatasync (begun.fd) == 0);
    if (!is_written || fchmod (begun.fd, MODE) != 0 || rename (begun.path, path) != 0) {
        err = pxi_cache_fail (stock, why);
        pxi_cache_forget (&begun);
        return err;
    }
    int opened = pxi_cache_use (path);
    err = opened >= 0 ? PX_OK : pxi_cache_fail (stock, why);
    close (begun.fd);
    *fd = err == PX_OK ? opened : *fd;
    return err;
}

/* ---- taking a file out ------------------------------------------------------------------------- */

/* Make an empty file beside `to`, with the mode that the process gives to new files. -1 and errno. */
static int make_beside (const char *to, char path[PATH_MAX])
{
    const char *slash = strrchr (to, '/');
    int folder_size = slash ? (int)(slash - to) + 1 : 0, fd = -1;
    errno = EEXIST;
    for (int i = 0; i < TRIES_MAX && fd < 0 && errno == EEXIST; i++) {
        if (snprintf (path, PATH_MAX, "%.*s.peerexec-%d-%d", folder_size, to, (int)getpid (), i) >=
            PATH_MAX) {
            errno = ENAMETOOLONG;
            return -1;
        }
        fd = pxi_standard_avoid (open (path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    }
    return fd;
}

/* False: others use the file, or the two paths are of different file systems. `fd` loses its lock. */
static bool move (int fd, const char *path, const char *to)
{
    pxi_file_lock (fd, LOCK_UN);
    int own = pxi_cache_claim (path);
    if (own < 0)
        return false;
    bool is_moved = rename (path, to) == 0;
    close (own);
    return is_moved;
}

px_err pxi_stock_take (int fd, const char *path, const char *to, char *why)
{
    char beside[PATH_MAX];
    struct stat status;
    int made = make_beside (to, beside);
    bool is_ready = made >= 0 && fstat (made, &status) == 0;
    const bool is_moved = is_ready && move (fd, path, beside);
    if (is_moved)
        is_ready = chmod (beside, status.st_mode & ~(mode_t)S_IFMT) == 0 &&
                   utimensat (AT_FDCWD, beside, NULL, 0) == 0;
    else if (is_ready)
        is_ready = pxi_file_copy (fd, 0, PXI_FILE_REST, made) && pxi_file_flush (made);
    if (is_ready && pxi_file_has_content (to))
        is_ready = fsync (is_moved ? fd : made) == 0;
    px_err err = is_ready && rename (beside, to) == 0 ? PX_OK : PX_ESYSTEM;
    if (err != PX_OK)
        pxi_fail (err, why, "%s: %s", to, strerror (errno));
    if (err != PX_OK && made >= 0)
        unlink (beside);
    pxi_descriptor_close (made);
    if (err == PX_OK)
        close (fd);
    return err;
}

/* ---- removing ---------------------------------------------------------------------------------- */

void pxi_stock_drop (int fd, const char *path)
{
    close (fd); /* and with it our own shared lock */
    pxi_cache_drop (path);
}
