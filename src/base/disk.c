/* Network file systems are recognized by the magic numbers of statfs (). */
#include "base/disk.h"

#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <string.h>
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

bool pxi_disk_is_networked (const char *path)
{
    char at[PATH_MAX];
    struct statfs disk;
    pxi_format (at, sizeof at, "%s", path);
    while (statfs (at, &disk) != 0) {
        char *slash = strrchr (at, '/');
        if (errno != ENOENT || !slash || slash == at)
            return false;
        *slash = '\0';
    }
    for (size_t i = 0; i < sizeof NETWORKED / sizeof *NETWORKED; i++) {
        if ((uint32_t)disk.f_type == NETWORKED[i])
            return true;
    }
    return false;
}
