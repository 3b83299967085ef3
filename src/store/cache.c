/* A file has its whole digest as its name. It is written under another name first, so what has a digest as its name is
 * complete, unless the host lost its power at that moment: so it is read again before it is used. The time of the last
 * use is that of the last change of the file, since many hosts do not note when files are read. */
#include "store/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/error.h"
#include "base/file.h"
#include "base/flush.h"
#include "module/files.h"

enum { KEY_TEXT_SIZE = 17, TRIES_MAX = 10, FILE_MODE = 0555 };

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

/* ---- writing ---------------------------------------------------------------------------------- */

px_err pxi_cache_fail (const pxi_cache *cache, char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "cannot store a file in %s: %s", cache->folder,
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
        /* at once, or after an eviction has removed the file */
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
    pxi_digest_hex (digest, name);
    pxi_cache_path (cache, name, path);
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
    bool is_reserved;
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
    if (file_bytes <= PXI_PROGRAM_BYTES_MAX)
        return PX_OK;
    return pxi_fail (PX_ETOOBIG, why,
                     "the program is too large: it has %" PRIu64 " MiB, and at most %" PRIu64
                     " MiB can be shipped; strip it, or move its data to files",
                     (file_bytes >> 20) + 1, PXI_PROGRAM_BYTES_MAX >> 20);
}

static bool is_too_large (const pxi_coming *coming, uint64_t file_bytes)
{
    return file_bytes &&
           fallocate (coming->begun.fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)file_bytes) != 0 &&
           (pxi_disk_error_is_full (errno) || errno == EFBIG);
}

px_err pxi_coming_reserve (pxi_coming *coming, uint64_t file_bytes, char *why)
{
    coming->is_reserved = true;
    bool is_full = is_too_large (coming, file_bytes);
    if (is_full && pxi_cache_make_room (coming->cache, file_bytes))
        is_full = is_too_large (coming, file_bytes);
    return is_full ? pxi_cache_fail (coming->cache, why) : PX_OK;
}

bool pxi_coming_is_reserved (const pxi_coming *coming)
{
    return coming->is_reserved;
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
        err = pxi_fail (
            PX_EMALFORMED, why,
            "the received program is damaged or has changed: its checksum is not the expected one");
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
                             "the received file is damaged or has changed: its checksum is not the "
                             "expected one");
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
