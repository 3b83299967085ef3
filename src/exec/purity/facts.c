/* Hosts that were cloned from one image have equal inode numbers and times. So two kernels can have the very same file
 * only if one of them has it from a network. */
#include "exec/purity/facts.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"

static bool is_on_network (const char *path)
{
    /* NFS, CIFS, SMB2, Lustre, Ceph, GPFS, BeeGFS, PanFS, AFS, GFS2, OCFS2, WekaFS, 9P and FUSE. */
    static const uint32_t types[] = {0x6969,     0xff534d42, 0xfe534d42, 0x0bd00bd0, 0x00c36400,
                                     0x47504653, 0x19830326, 0xaad7aaea, 0x5346414f, 0x01161970,
                                     0x7461636f, 0x18031977, 0x01021997, 0x65735546};
    struct statfs system;
    const uint32_t type = statfs (path, &system) == 0 ? (uint32_t)system.f_type : 0;
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (types[i] == type)
            return true;
    }
    return false;
}

static uint64_t ns_of (struct statx_timestamp time)
{
    return (uint64_t)time.tv_sec * PXI_SECOND + time.tv_nsec;
}

static void read_file (const char *path, pxi_file_facts *facts)
{
    struct statx status;
    if (statx (AT_FDCWD, path, 0, STATX_BASIC_STATS | STATX_BTIME, &status) != 0)
        return;
    facts->device = makedev (status.stx_dev_major, status.stx_dev_minor);
    facts->inode = status.stx_ino;
    facts->size = status.stx_size;
    facts->born_ns = status.stx_mask & STATX_BTIME ? ns_of (status.stx_btime) : 0;
    facts->written_ns = ns_of (status.stx_mtime);
    facts->type = status.stx_mode & S_IFMT;
    facts->is_on_network = is_on_network (path);
    facts->can_read = access (path, R_OK) == 0;
    facts->can_write = access (path, W_OK) == 0;
}

static uint64_t name_of_kernel (void)
{
    char id[64] = "";
    const int fd = open ("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    const bool is_known = fd >= 0 && pxi_file_read (fd, id, sizeof id - 1) > 0;
    pxi_descriptor_close (fd);
    return is_known ? pxi_mix_text (0, id) : pxi_system_seed ();
}

void pxi_path_facts_read (const char *path, pxi_path_facts *facts)
{
    char parent[PATH_MAX];
    size_t size = strlen (path);
    while (size > 1 && path[size - 1] == '/')
        size--;
    const char *slash = memrchr (path, '/', size);
    pxi_format (parent, sizeof parent, "%.*s.", slash ? (int)(slash - path) + 1 : 0, path);
    memset (facts, 0, offsetof (pxi_path_facts, directory));
    facts->kernel = name_of_kernel ();
    read_file (path, &facts->file);
    read_file (parent, &facts->parent);
    if (!getcwd (facts->directory, sizeof facts->directory))
        facts->directory[0] = '\0';
}

pxi_host_facts pxi_host_facts_read (void)
{
    pxi_file_facts root = {0}, temporary = {0};
    read_file ("/", &root);
    read_file ("/tmp", &temporary);
    return (pxi_host_facts){name_of_kernel (), {root.device, temporary.device}};
}

/* ---- the rule --------------------------------------------------------------------------------- */

bool pxi_file_is_same (const pxi_file_facts *a, const pxi_file_facts *b, bool share_kernel)
{
    if (!a->type || a->type != b->type || a->inode != b->inode)
        return false;
    return (share_kernel && a->device == b->device) ||
           ((a->is_on_network || b->is_on_network) &&
            (!a->born_ns || !b->born_ns || a->born_ns == b->born_ns));
}

bool pxi_file_is_shared (const pxi_host_facts *submitter, uint64_t kernel,
                         const pxi_file_facts *file)
{
    return file->is_on_network ||
           (kernel == submitter->kernel &&
            (file->device == submitter->devices[0] || file->device == submitter->devices[1]));
}

/* Another task may create or remove the file between the two looks. */
static bool may_write (const pxi_path_facts *there, const pxi_path_facts *here)
{
    const bool share_kernel = there->kernel == here->kernel;
    if (there->file.type && here->file.type)
        return pxi_file_is_same (&there->file, &here->file, share_kernel) &&
               there->file.can_write == here->file.can_write;
    if (!there->parent.type && !here->parent.type)
        return true;
    return pxi_file_is_same (&there->parent, &here->parent, share_kernel) &&
           there->parent.can_write == here->parent.can_write;
}

pxi_path_verdict pxi_path_verdict_of (const pxi_path_facts *submitter, const pxi_path_facts *worker,
                                      pxi_file_access access)
{
    const pxi_file_facts *there = &submitter->file, *here = &worker->file;
    const bool share_kernel = submitter->kernel == worker->kernel;
    if (access == PXI_FILE_WRITTEN)
        return may_write (submitter, worker) ? PXI_PATH_SAME : PXI_PATH_DIFFERS;
    const bool is_local_to_both = share_kernel && there->device == here->device;
    if (there->type != here->type)
        return share_kernel && submitter->parent.device == worker->parent.device &&
                       pxi_file_is_same (&submitter->parent, &worker->parent, true) &&
                       (!there->type || !here->type)
                   ? PXI_PATH_SAME
                   : PXI_PATH_DIFFERS;
    if (!there->type || (access == PXI_FILE_PROBED && S_ISDIR (there->type)))
        return PXI_PATH_SAME;
    if (there->can_read != here->can_read)
        return PXI_PATH_DIFFERS;
    /* The client of a network file system may still have an earlier version. */
    if (pxi_file_is_same (there, here, share_kernel) &&
        (is_local_to_both || (there->size == here->size && there->written_ns == here->written_ns)))
        return PXI_PATH_SAME;
    return S_ISREG (there->type) && there->size == here->size ? PXI_PATH_IF_EQUAL
                                                              : PXI_PATH_DIFFERS;
}
