/* Files about kernels, kept between runs and shared by all helpers of a user. They are named by the digest of all that
 * a kernel is made of. Compiled kernels are left to the drivers, since a binary does not describe its parameters.
 *
 * DIGEST.checked-1: the hashes of passed checks. Damage, as by two writers at once, leaves some that match nothing.
 * DIGEST.lock: empty, locked by flock (). DIGEST.WORD: empty, a mark. */
#include "device/helper/state.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/file.h"

static int open_file (const char *directory, const pxi_digest *digest, const char *suffix,
                      int flags)
{
    char hex[PXI_DIGEST_HEX_SIZE], path[PATH_MAX];
    pxi_digest_hex (digest, hex);
    return snprintf (path, PATH_MAX, "%s/%s.%s", directory, hex, suffix) < PATH_MAX
               ? open (path, flags | O_CLOEXEC, 0600)
               : -1;
}

void pxi_cache_load_checks (const char *directory, pxi_helper_program *program)
{
    const int fd = open_file (directory, &program->digest, "checked-1", O_RDONLY);
    if (fd >= 0 && pxi_file_read (fd, program->passed.sums, sizeof program->passed.sums) > 0)
        futimens (fd, NULL); /* for the eviction */
    pxi_descriptor_close (fd);
}

void pxi_cache_store_checks (const char *directory, const pxi_helper_program *program)
{
    const int fd = open_file (directory, &program->digest, "checked-1", O_WRONLY | O_CREAT);
    if (fd >= 0)
        pxi_file_write (fd, program->passed.sums, sizeof program->passed.sums);
    pxi_descriptor_close (fd);
}

int pxi_cache_lock (const char *directory, const pxi_digest *digest)
{
    const int fd = open_file (directory, digest, "lock", O_RDWR | O_CREAT);
    return fd >= 0 && pxi_file_lock (fd, LOCK_EX) != PXI_LOCK_DONE ? pxi_descriptor_close (fd) : fd;
}

bool pxi_cache_is_marked (const char *directory, const pxi_digest *digest, const char *what)
{
    const int fd = open_file (directory, digest, what, O_RDONLY);
    pxi_descriptor_close (fd);
    return fd >= 0;
}

void pxi_cache_mark (const char *directory, const pxi_digest *digest, const char *what)
{
    pxi_descriptor_close (open_file (directory, digest, what, O_WRONLY | O_CREAT));
}
