/* Binaries of kernels, kept between runs and shared by all helpers of a user: one file for each, named by the digest of
 * all that it was made of. A file is whole or not there (written beside, then renamed); one that was damaged is as good
 * as none.
 *
 * DIGEST.bin: magic, size, digest of the payload, payload. DIGEST.lock: empty, locked by flock ().
 * DIGEST.WORD: empty, a mark. */
#include "device/helper/state.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"

enum { BINARY_SIZE_MAX = 1 << 28 };

typedef struct entry_head {
    char magic[8];
    uint64_t size;
    pxi_digest digest;
} entry_head;

static const char magic[] = "pxclbin1";

static bool path_of (char path[PATH_MAX], const char *directory, const pxi_digest *digest,
                     const char *suffix)
{
    char hex[PXI_DIGEST_HEX_SIZE];
    pxi_digest_hex (digest, hex);
    return snprintf (path, PATH_MAX, "%s/%s.%s", directory, hex, suffix) < PATH_MAX;
}

static pxi_bytes *read_entry (int fd)
{
    entry_head head;
    struct stat file;
    if (pxi_file_read (fd, &head, sizeof head) != sizeof head ||
        memcmp (head.magic, magic, sizeof head.magic) != 0 || head.size > BINARY_SIZE_MAX ||
        fstat (fd, &file) != 0 || (uint64_t)file.st_size != sizeof head + head.size)
        return NULL;
    pxi_bytes *bytes = pxi_file_bytes (fd, head.size, sizeof head);
    pxi_digest digest;
    if (bytes) {
        pxi_digest_bytes (pxi_bytes_data (bytes), head.size, &digest);
        if (memcmp (&digest, &head.digest, sizeof digest) == 0)
            return bytes;
    }
    pxi_bytes_release (bytes);
    return NULL;
}

pxi_bytes *pxi_cache_load (const char *directory, const pxi_digest *digest)
{
    char path[PATH_MAX];
    int fd = path_of (path, directory, digest, "bin") ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return NULL;
    pxi_bytes *bytes = read_entry (fd);
    futimens (fd, NULL); /* for the eviction */
    close (fd);
    return bytes;
}

void pxi_cache_store (const char *directory, const pxi_digest *digest, const void *data,
                      size_t size)
{
    char path[PATH_MAX], beside[PATH_MAX], suffix[32];
    snprintf (suffix, sizeof suffix, "%d.new", (int)getpid ());
    if (!path_of (path, directory, digest, "bin") || !path_of (beside, directory, digest, suffix))
        return;
    int fd = open (beside, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    entry_head head = {.size = size};
    memcpy (head.magic, magic, sizeof head.magic);
    pxi_digest_bytes (data, size, &head.digest);
    bool written = pxi_file_write (fd, &head, sizeof head) && pxi_file_write (fd, data, size);
    if (close (fd) != 0 || !written || rename (beside, path) != 0)
        unlink (beside);
}

int pxi_cache_lock (const char *directory, const pxi_digest *digest)
{
    char path[PATH_MAX];
    int fd = path_of (path, directory, digest, "lock")
                 ? open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600)
                 : -1;
    return fd >= 0 && pxi_file_lock (fd, LOCK_EX) != PXI_LOCK_DONE ? pxi_descriptor_close (fd) : fd;
}

bool pxi_cache_is_marked (const char *directory, const pxi_digest *digest, const char *what)
{
    char path[PATH_MAX];
    return path_of (path, directory, digest, what) && access (path, F_OK) == 0;
}

void pxi_cache_mark (const char *directory, const pxi_digest *digest, const char *what)
{
    char path[PATH_MAX];
    int fd = path_of (path, directory, digest, what)
                 ? open (path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)
                 : -1;
    pxi_descriptor_close (fd);
}
