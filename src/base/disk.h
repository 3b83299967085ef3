/* The kinds of file systems, and their free space. */
#ifndef PXI_BASE_DISK_H
#define PXI_BASE_DISK_H

#include <errno.h>
#include <stdbool.h>

/* Return true if a path, or its nearest existing ancestor, is on a file system that several hosts can mount. */
bool pxi_disk_is_networked (const char *path);
/* Return true if that file system has no free inode, or less free space than both 64 MiB and 5 % of its size. */
bool pxi_disk_is_full (const char *path);

/* Return true if a write has failed with this errno for lack of space or of quota. */
static inline bool pxi_disk_error_is_full (int error)
{
    return error == ENOSPC || error == EDQUOT;
}

#endif
