/* A file has its whole digest as its name. It is written under another name first, so what has a digest as its name is
 * complete, unless the host lost its power at that moment: so it is read again before it is used. The time of the last
 * use is that of the last change of the file, since many hosts do not note when files are read. */
#include "store/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/error.h"
#include "base/file.h"
#include "base/flush.h"
#include "module/files.h"

enum { KEY_TEXT_SIZE = 17, REMOVED_MAX = 100, TRIES_MAX = 10, STALE_S = 86400 };
enum { FOLDER_MODE = 0711, PARENTS_MODE = 0755, FILE_MODE = 0555 };

/* ---- the folder ------------------------------------------------------------------------------- */

/* Return true if only this user can write there: the files decide which code runs as this user. */
static bool is_ours (const char *path)
{
    struct stat status;
    errno = EACCES;
    return stat (path, &status) == 0 && S_ISDIR (status.st_mode) && status.st_uid == geteuid () &&
           !(status.st_mode & (S_IWGRP | S_IWOTH));
}

static bool try_folder (pxi_cache *cache, const char *parent, const char *name, const char *what)
{
    if (!parent || parent[0] != '/')
        return false;
    int size = snprintf (cache->folder, sizeof cache->folder, "%s/%s%s", parent, name, what);
    if (size > 0 && (size_t)size < sizeof cache->folder - PXI_DIGEST_HEX_SIZE &&
        pxi_folder_make (cache->folder, FOLDER_MODE, PARENTS_MODE) && is_ours (cache->folder))
        return true;
    cache->folder[0] = '\0';
    return false;
}

/* A folder that the user names may be relative. Other processes use its files, too, so its whole path is kept. */
static bool try_named (pxi_cache *cache, const char *folder, const char *what)
{
    char here[PATH_MAX], name[PATH_MAX];
    if (folder[0] == '/')
        return try_folder (cache, folder, "", what);
    if (!getcwd (here, sizeof here))
        return false;
    if (snprintf (name, sizeof name, "%s/", folder) >= (int)sizeof name)
        return errno = ENAMETOOLONG, false;
    return try_folder (cache, here, name, what);
}

px_err pxi_cache_open (pxi_cache *cache, const char *folder, char *why)
{
    return folder ? pxi_cache_open_folder (cache, folder, "programs", why)
                  : pxi_cache_open_local (cache, "programs", why);
}

px_err pxi_cache_open_folder (pxi_cache *cache, const char *folder, const char *what, char *why)
{
    char own[64];
    snprintf (own, sizeof own, "peerexec-%u/", (unsigned)geteuid ());
    const char *temporary = getenv ("TMPDIR");
    cache->folder[0] = '\0';
    if (folder ? try_named (cache, folder, what)
               : try_folder (cache, getenv ("CACHE_DIRECTORY"), "", what) ||
                     try_folder (cache, getenv ("XDG_CACHE_HOME"), "peerexec/", what) ||
                     try_folder (cache, getenv ("HOME"), ".cache/peerexec/", what) ||
                     try_folder (cache, temporary && *temporary ? temporary : "/tmp", own, what))
        return PX_OK;
    return pxi_fail (PX_ESYSTEM, why, "cannot create a cache directory for %s%s%s: %s%s", what,
                     folder ? " in " : "", folder ? folder : "", strerror (errno),
                     folder ? "" : "; make HOME or /tmp writable, or set CACHE_DIRECTORY");
}

static bool is_local_and_executable (const char *directory)
{
    struct statvfs disk;
    return directory && statvfs (directory, &disk) == 0 && !(disk.f_flag & ST_NOEXEC) &&
           !pxi_disk_is_networked (directory);
}

px_err pxi_cache_open_local (pxi_cache *cache, const char *what, char *why)
{
    char own[64];
    const char *users = getenv ("XDG_CACHE_HOME") ? getenv ("XDG_CACHE_HOME") : getenv ("HOME");
    const char *const places[] = {getenv ("TMPDIR"), "/tmp", "/var/tmp"};
    snprintf (own, sizeof own, "peerexec-%u/", (unsigned)geteuid ());
    const bool is_remote = !getenv ("CACHE_DIRECTORY") && users && pxi_disk_is_networked (users);
    for (size_t i = 0; is_remote && i < sizeof places / sizeof *places; i++) {
        if (is_local_and_executable (places[i]) && try_folder (cache, places[i], own, what))
            return PX_OK;
    }
    return pxi_cache_open_folder (cache, NULL, what, why);
}

/* ---- what lies there -------------------------------------------------------------------------- */

static bool is_program (const char *name)
{
    return strlen (name) == PXI_DIGEST_HEX_SIZE - 1 &&
           strspn (name, "0123456789abcdef") == PXI_DIGEST_HEX_SIZE - 1;
}

void pxi_cache_path (const pxi_cache *cache, const char *name, char path[PATH_MAX])
{
    snprintf (path, PATH_MAX, "%.*s/%.*s", PATH_MAX - PXI_DIGEST_HEX_SIZE - 2, cache->folder,
              PXI_DIGEST_HEX_SIZE, name);
}

/* The one that was used longest ago, except `but`. Return the size of all. */
static uint64_t look (const pxi_cache *cache, const char *but, char oldest[PATH_MAX])
{
    DIR *folder = opendir (cache->folder);
    struct timespec least = {0};
    uint64_t size = 0;
    oldest[0] = '\0';
    for (struct dirent *entry; (entry = pxi_folder_next (&folder));) {
        char path[PATH_MAX];
        struct stat status;
        pxi_cache_path (cache, entry->d_name, path);
        if (!is_program (entry->d_name) || stat (path, &status) != 0)
            continue;
        size += (uint64_t)status.st_size;
        const struct timespec *used = &status.st_mtim;
        bool older = !oldest[0] || used->tv_sec < least.tv_sec ||
                     (used->tv_sec == least.tv_sec && used->tv_nsec < least.tv_nsec);
        if (!older || strcmp (entry->d_name, but) == 0)
            continue;
        least = *used;
        memcpy (oldest, path, sizeof path);
    }
    return size;
}

/* If a process uses the files that came with a program, the program counts as used now. */
static void make_room (const pxi_cache *cache, const char *but, uint64_t wanted)
{
    char oldest[PATH_MAX];
    for (int i = 0;
         i < REMOVED_MAX && look (cache, but, oldest) + wanted > PXI_CACHE_BYTES && oldest[0];
         i++) {
        if (!pxi_files_remove (oldest))
            utimensat (AT_FDCWD, oldest, NULL, 0);
        else if (unlink (oldest) != 0)
            return;
    }
}

bool pxi_cache_find (const pxi_cache *cache, uint64_t key, char path[PATH_MAX], pxi_digest *digest)
{
    char begin[KEY_TEXT_SIZE], name[PXI_DIGEST_HEX_SIZE] = "";
    DIR *folder = cache->folder[0] ? opendir (cache->folder) : NULL;
    snprintf (begin, sizeof begin, "%016" PRIx64, key);
    for (struct dirent *entry; (entry = pxi_folder_next (&folder));) {
        if (!name[0] && is_program (entry->d_name) &&
            strncmp (entry->d_name, begin, sizeof begin - 1) == 0)
            memcpy (name, entry->d_name, sizeof name);
    }
    if (!name[0])
        return false;
    char found[PXI_DIGEST_HEX_SIZE] = "";
    pxi_cache_path (cache, name, path);
    if (pxi_digest_file (path, digest) == PX_OK)
        pxi_digest_hex (digest, found);
    if (strcmp (found, name) != 0) {
        pxi_files_remove (path);
        unlink (path);
        return false;
    }
    utimensat (AT_FDCWD, path, NULL, 0);
    return true;
}

bool pxi_cache_has (const pxi_cache *cache, const pxi_digest *digest)
{
    char name[PXI_DIGEST_HEX_SIZE], path[PATH_MAX];
    pxi_digest_hex (digest, name);
    pxi_cache_path (cache, name, path);
    return access (path, F_OK) == 0;
}

void pxi_cache_remove (const pxi_cache *cache, bool (*is_needed) (void *context, uint64_t key),
                       void *context)
{
    DIR *folder = cache->folder[0] ? opendir (cache->folder) : NULL;
    for (struct dirent *entry; (entry = pxi_folder_next (&folder));) {
        char path[PATH_MAX], begin[KEY_TEXT_SIZE];
        snprintf (begin, sizeof begin, "%.*s", KEY_TEXT_SIZE - 1, entry->d_name);
        if (!is_program (entry->d_name) || is_needed (context, strtoull (begin, NULL, 16)))
            continue;
        pxi_cache_path (cache, entry->d_name, path);
        if (pxi_files_remove (path))
            unlink (path);
    }
}

/* NFS gives an exclusive lock only to a descriptor that is open for writing. Where the file's mode forbids that, it is
 * changed for this moment. */
static int open_to_lock (const char *path)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW;
    struct stat status;
    int fd = pxi_standard_avoid (open (path, flags));
    if (fd >= 0 || errno != EACCES || stat (path, &status) != 0 ||
        chmod (path, S_IRUSR | S_IWUSR) != 0)
        return fd;
    fd = pxi_standard_avoid (open (path, flags));
    if (fd >= 0)
        fchmod (fd, status.st_mode & 07777);
    return fd;
}

/* Return true if a file has not been written or looked up for a day, by the clock of its file system. */
static bool is_stale (int fd, const char *path)
{
    char folder[PATH_MAX];
    struct stat file, now;
    snprintf (folder, sizeof folder, "%s", path);
    const char *above = dirname (folder);
    return fstat (fd, &file) == 0 && utimensat (AT_FDCWD, above, NULL, 0) == 0 &&
           stat (above, &now) == 0 && now.st_ctime - file.st_ctime > STALE_S;
}

/* Without locks, nothing shows who uses a file. Its age decides, or the cache would grow for ever. */
int pxi_cache_claim (const char *path)
{
    int fd = open_to_lock (path);
    pxi_lock_result lock = fd >= 0 ? pxi_file_lock (fd, LOCK_EX | LOCK_NB) : PXI_LOCK_BUSY;
    if (lock == PXI_LOCK_DONE || (lock == PXI_LOCK_UNAVAILABLE && is_stale (fd, path)))
        return fd;
    return pxi_descriptor_close (fd);
}

void pxi_cache_drop (const char *path)
{
    int fd = pxi_cache_claim (path);
    if (fd >= 0)
        unlink (path);
    pxi_descriptor_close (fd);
}

/* ---- writing ---------------------------------------------------------------------------------- */

px_err pxi_cache_fail (const pxi_cache *cache, char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "cannot keep a file in %s: %s", cache->folder,
                     strerror (errno));
}

px_err pxi_cache_begin (const pxi_cache *cache, pxi_begun *begun, char *why)
{
    for (int i = 0; i < TRIES_MAX; i++) {
        struct stat status;
        pxi_cache_path (cache, ".begun-XXXXXX", begun->path);
        begun->fd = pxi_standard_avoid (mkostemp (begun->path, O_CLOEXEC));
        if (begun->fd < 0)
            return pxi_cache_fail (cache, why);
        /* at once, or after pxi_coming_sweep () has removed the file */
        pxi_file_lock (begun->fd, LOCK_EX);
        if (fstat (begun->fd, &status) == 0 && status.st_nlink > 0)
            return PX_OK;
        close (begun->fd);
    }
    errno = EAGAIN;
    return pxi_cache_fail (cache, why);
}

void pxi_cache_forget (const pxi_begun *begun)
{
    close (begun->fd);
    unlink (begun->path);
}

px_err pxi_cache_end (const pxi_cache *cache, const pxi_begun *begun, const pxi_digest *digest,
                      char path[PATH_MAX], char *why)
{
    char name[PXI_DIGEST_HEX_SIZE];
    struct stat status;
    pxi_digest_hex (digest, name);
    pxi_cache_path (cache, name, path);
    if (fstat (begun->fd, &status) == 0)
        make_room (cache, name, (uint64_t)status.st_size);
    px_err err = pxi_file_flush (begun->fd) && fchmod (begun->fd, FILE_MODE) == 0 &&
                         rename (begun->path, path) == 0
                     ? PX_OK
                     : pxi_cache_fail (cache, why);
    pxi_cache_forget (begun);
    return err;
}

/* ---- files that come in parts ----------------------------------------------------------------- */

/* The process that gets a file holds a lock on it (flock ()). So other peers of the user see that it is on its way, and
 * how far it is; and a file without a lock was left behind. Where a file system has no locks, each peer gets its own.
 *
 * The digest is made while the parts come: a large file, read at its end, would stop the peer for seconds. */
#define BEGUN ".begun-" /* as pxi_cache_begin () names them */
enum { CHUNK_SIZE = 65536 };

struct pxi_coming {
    const pxi_cache *cache;
    uint64_t key, digested_bytes;
    pxi_digesting *digesting;
    pxi_begun begun; /* fd -1 = none */
};

/* Return -1 and errno; EWOULDBLOCK: another process has the file, of *size bytes. Who had it may rename or remove it
 * between our two calls: then there is another file to lock. */
static int open_locked (const char *path, uint64_t *size)
{
    for (int i = 0; i < TRIES_MAX; i++) {
        struct stat ours, found;
        int fd = pxi_standard_avoid (open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
        if (fd < 0)
            return -1;
        int error = pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_DONE ? 0 : errno;
        bool same =
            fstat (fd, &ours) == 0 && stat (path, &found) == 0 && ours.st_ino == found.st_ino;
        if (same && !error)
            return fd;
        close (fd);
        *size = same ? (uint64_t)ours.st_size : 0;
        errno = error;
        if (same)
            return -1;
    }
    errno = EWOULDBLOCK;
    return -1;
}

static px_err begin (pxi_coming *coming, bool alone, uint64_t *others_bytes, char *why)
{
    char name[PXI_DIGEST_HEX_SIZE];
    snprintf (name, sizeof name, BEGUN "%016" PRIx64, coming->key);
    pxi_cache_path (coming->cache, name, coming->begun.path);
    coming->begun.fd = alone ? -1 : open_locked (coming->begun.path, others_bytes);
    if (coming->begun.fd < 0 && (alone || errno != EWOULDBLOCK))
        return pxi_cache_begin (coming->cache, &coming->begun, why);
    if (coming->begun.fd < 0)
        return PX_EAGAIN;
    return ftruncate (coming->begun.fd, 0) == 0 ? PX_OK : pxi_cache_fail (coming->cache, why);
}

px_err pxi_coming_new (const pxi_cache *cache, uint64_t key, bool alone, pxi_coming **coming_p,
                       uint64_t *others_bytes, char *why)
{
    pxi_coming *coming = calloc (1, sizeof *coming);
    if (!coming)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    *coming =
        (pxi_coming){.cache = cache, .key = key, .digesting = pxi_digesting_new (), .begun.fd = -1};
    px_err err = coming->digesting ? begin (coming, alone, others_bytes, why)
                                   : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK)
        *coming_p = coming;
    else
        pxi_coming_drop (&coming);
    return err;
}

uint64_t pxi_coming_key (const pxi_coming *coming)
{
    return coming->key;
}

px_err pxi_coming_fits (uint64_t file_bytes, char *why)
{
    if (file_bytes <= PXI_CACHE_BYTES)
        return PX_OK;
    return pxi_fail (PX_ETOOBIG, why,
                     "the program has %" PRIu64 " MiB: at most %" PRIu64 " MiB can be shipped",
                     (file_bytes >> 20) + 1, PXI_CACHE_BYTES >> 20);
}

px_err pxi_coming_reserve (const pxi_coming *coming, uint64_t file_bytes, char *why)
{
    bool is_full = file_bytes &&
                   fallocate (coming->begun.fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)file_bytes) != 0 &&
                   (errno == ENOSPC || errno == EDQUOT || errno == EFBIG);
    return is_full ? pxi_cache_fail (coming->cache, why) : PX_OK;
}

void pxi_coming_skip_digest (pxi_coming *coming)
{
    coming->digested_bytes = UINT64_MAX;
}

/* Digest bytes that have come in order, so that they need not be read again. */
static void digest_now (pxi_coming *coming, uint64_t offset, const void *bytes, size_t size)
{
    if (offset != coming->digested_bytes)
        return;
    pxi_digesting_add (coming->digesting, bytes, size);
    coming->digested_bytes += size;
}

static bool digest_until (pxi_coming *coming, uint64_t here_bytes)
{
    char chunk[CHUNK_SIZE];
    while (coming->digested_bytes < here_bytes) {
        uint64_t left = here_bytes - coming->digested_bytes;
        size_t size = left < sizeof chunk ? (size_t)left : sizeof chunk;
        ssize_t n = pxi_file_read_at (coming->begun.fd, chunk, size, (off_t)coming->digested_bytes);
        if (n != (ssize_t)size) {
            errno = n < 0 ? errno : EIO; /* the file was cut short */
            return false;
        }
        pxi_digesting_add (coming->digesting, chunk, size);
        coming->digested_bytes += size;
    }
    return true;
}

px_err pxi_coming_add (pxi_coming *coming, uint64_t offset, const void *bytes, size_t size,
                       uint64_t here_bytes, char *why)
{
    digest_now (coming, offset, bytes, size);
    return pxi_file_write_at (coming->begun.fd, bytes, size, (off_t)offset) &&
                   digest_until (coming, here_bytes)
               ? PX_OK
               : pxi_cache_fail (coming->cache, why);
}

px_err pxi_coming_end (pxi_coming **coming_p, pxi_digest *digest, char path[PATH_MAX], char *why)
{
    pxi_coming *coming = *coming_p;
    px_err err = PX_OK;
    pxi_digesting_end (&coming->digesting, digest);
    if (pxi_digest_key (digest) != coming->key) {
        err = pxi_fail (PX_EMALFORMED, why,
                        "the program that came is not the one that was asked for");
    } else {
        err = pxi_cache_end (coming->cache, &coming->begun, digest, path, why);
        coming->begun.fd = -1;
    }
    pxi_coming_drop (coming_p);
    return err;
}

px_err pxi_coming_hand_over (pxi_coming **coming_p, const pxi_digest *digest, pxi_begun *begun,
                             char *why)
{
    pxi_digest found;
    pxi_coming *coming = *coming_p;
    pxi_digesting_end (&coming->digesting, &found);
    bool is_it = pxi_digest_is_nonce (digest) || memcmp (&found, digest, sizeof found) == 0;
    if (is_it) {
        *begun = coming->begun;
        coming->begun.fd = -1;
    }
    pxi_coming_drop (coming_p);
    return is_it ? PX_OK
                 : pxi_fail (PX_EMALFORMED, why,
                             "the file that came is not the one that was asked for");
}

void pxi_coming_drop (pxi_coming **coming_p)
{
    pxi_coming *coming = *coming_p;
    *coming_p = NULL;
    if (!coming)
        return;
    if (coming->begun.fd >= 0)
        pxi_cache_forget (&coming->begun);
    pxi_digesting_end (&coming->digesting, NULL);
    free (coming);
}

/* A process that has just made a file and not locked it yet finds that it is gone, and makes another one. */
void pxi_coming_sweep (const pxi_cache *cache)
{
    DIR *folder = opendir (cache->folder);
    for (struct dirent *entry; (entry = pxi_folder_next (&folder));) {
        char path[PATH_MAX];
        if (strncmp (entry->d_name, BEGUN, sizeof BEGUN - 1) != 0)
            continue;
        pxi_cache_path (cache, entry->d_name, path);
        pxi_cache_drop (path);
    }
}
