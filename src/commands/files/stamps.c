#include "commands/files/stamps.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/files/clocks.h"

/* By default, Linux has written a dirty page back after this time. Only the speed depends on that. */
#define DIRTY_NS INT64_C (35000000000)

/* Older kernel headers lack these. */
#define TYPE_FUSE 0x65735546U
#define TYPE_CIFS 0xff534d42U
#define TYPE_SMB2 0xfe534d42U

static uint32_t type_of (stamps *with, const char *path, uint64_t device)
{
    struct statfs disk;
    if (major (device))
        return 0;
    if (with->device != device && statfs (path, &disk) == 0)
        *with = (stamps){device, (uint32_t)disk.f_type};
    return with->device == device ? with->type : 0;
}

/* NFS revalidates the name and the attributes in open (). The others have to be asked for the attributes. */
bool stamps_revalidate (stamps *with, cursor *at, const char *path, struct stat *status)
{
    struct statx unused;
    uint32_t type = type_of (with, path, status->st_dev);
    if (type != NFS_SUPER_MAGIC && type != TYPE_FUSE && type != TYPE_CIFS && type != TYPE_SMB2 &&
        type != V9FS_MAGIC)
        return true;
    int fd = cursor_open (at, path, O_RDONLY, 0);
    if (fd < 0)
        return errno != ENOENT && errno != ESTALE;
    if (type != NFS_SUPER_MAGIC)
        statx (fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &unused);
    bool is_there = fstat (fd, status) == 0;
    pxi_descriptor_close (fd);
    return is_there;
}

bool stamps_may_be_dirty (const char *path, const file_state *state)
{
    return state->ctime_ns > clocks_now_ns (path, state->device) - DIRTY_NS;
}

/* overlayfs passes this call to the file that has the pages, unlike sync_file_range () and leases. It fails if that
 * file is in memory. */
static bool map_extents (int fd, uint32_t flags)
{
    return ioctl (fd, FS_IOC_FIEMAP, &(struct fiemap){.fm_length = 1, .fm_flags = flags}) == 0;
}

/* Where no lease can show that writeback is needless, checksums are faster than waiting for the disk. */
bool stamps_are_racy (stamps *with, cursor *at, const char *path, const file_state *state,
                      bool is_owned)
{
    uint32_t type = type_of (with, path, state->device);
    bool is_overlay = type == OVERLAYFS_SUPER_MAGIC;
    if (type == TMPFS_MAGIC || type == RAMFS_MAGIC || type == HUGETLBFS_MAGIC ||
        ((is_overlay || !is_owned) && stamps_may_be_dirty (path, state)))
        return true;
    int fd = is_overlay ? cursor_open (at, path, O_RDONLY, 0) : -1;
    bool is_racy = fd >= 0 && !map_extents (fd, 0);
    pxi_descriptor_close (fd);
    return is_racy;
}

/* An open () during the lease causes a signal: SIGURG is ignored, whereas SIGIO would kill this process. */
bool stamps_can_lease (int fd, int type)
{
    return fcntl (fd, F_SETSIG, SIGURG) == 0 && fcntl (fd, F_SETLEASE, type) == 0 &&
           fcntl (fd, F_SETLEASE, F_UNLCK) == 0;
}

bool stamps_protect (stamps *with, int fd, const char *path, const file_state *state)
{
    enum { ALL = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER };
    bool is_done = type_of (with, path, state->device) == OVERLAYFS_SUPER_MAGIC
                       ? map_extents (fd, FIEMAP_FLAG_SYNC)
                       : (stamps_may_be_dirty (path, state) && stamps_can_lease (fd, F_RDLCK)) ||
                             sync_file_range (fd, 0, 0, ALL) == 0;
    return is_done || errno != EIO;
}

bool stamps_verify (int fd, const record *saw)
{
    uint64_t size = saw->state.size, sum;
    char *block = malloc (pxi_min (size, BLOCK_BYTES) + 1);
    bool holds = block != NULL;
    for (uint64_t i = 0; holds && i < saw->size / sizeof sum && i * BLOCK_BYTES < size; i++) {
        size_t n = pxi_min (size - i * BLOCK_BYTES, BLOCK_BYTES);
        memcpy (&sum, (const char *)saw->bytes + i * sizeof sum, sizeof sum);
        holds = !sum || (pxi_file_read_at (fd, block, n, (off_t)(i * BLOCK_BYTES)) == (ssize_t)n &&
                         pxi_checksum (block, n) == sum);
    }
    free (block);
    /* This call needs no permission. It would clear the setuid bit. */
    if (!holds && !(saw->state.mode & (S_ISUID | S_ISGID)) &&
        fchown (fd, (uid_t)-1, (gid_t)-1) != 0)
        errno = 0; /* on a read-only mount, the command conflicts until it runs locally */
    return holds;
}
