/* Network file systems are recognized by the magic numbers of statfs (). */
#include "base/disk.h"

#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>

#include "base/print.h"

/* Most of these are missing from the kernel's headers. */
static const uint32_t NETWORKED[] = {
    0x00006969, /* NFS */
    0x0bd00bd0, /* Lustre */
    0x47504653, /* GPFS */
    0x19830326, /* BeeGFS */
    0x00c36400, /* CephFS */
    0xaad7aaea, /* PanFS */
    0x18031977, /* WekaFS */
    0x20030528, /* OrangeFS */
    0xff534d42, /* CIFS */
    0xfe534d42, /* SMB2 */
    0x01021997, /* 9P */
    0x5346414f, /* OpenAFS */
    0x6b414653, /* kAFS */
    0x01161970, /* GFS2 */
    0x7461636f, /* OCFS2 */
    0x65735546, /* FUSE: GlusterFS, sshfs, virtiofs and others */
};

enum { FULL_BYTES = 64 << 20, FULL_PART = 20 };

static bool read_nearest (const char *path, struct statfs *disk)
{
    char at[PATH_MAX];
    pxi_format (at, sizeof at, "%s", path);
    while (statfs (at, disk) != 0) {
        char *slash = strrchr (at, '/');
        if (errno != ENOENT || !slash || slash == at)
            return false;
        *slash = '\0';
    }
    return true;
}

bool pxi_disk_is_networked (const char *path)
{
    struct statfs disk;
    if (!read_nearest (path, &disk))
        return false;
    for (size_t i = 0; i < sizeof NETWORKED / sizeof *NETWORKED; i++) {
        if ((uint32_t)disk.f_type == NETWORKED[i])
            return true;
    }
    return false;
}

/* A file system without a limit has 0 as its number of blocks or inodes. */
bool pxi_disk_is_full (const char *path)
{
    struct statfs disk;
    if (!read_nearest (path, &disk) || disk.f_flags & ST_RDONLY)
        return false;
    return (disk.f_files && !disk.f_ffree) ||
           (disk.f_bavail * FULL_PART < disk.f_blocks &&
            (uint64_t)disk.f_bavail * (uint64_t)disk.f_frsize < FULL_BYTES);
}
