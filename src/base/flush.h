/* Write errors that arrive late. NFS and other network file systems accept a write () into their cache, and report a
 * full disk or quota only when a descriptor of the file is closed. So every file that we write ends with one of these
 * calls, with pxi_file_end () or with a sync, before anybody relies on it. */
#ifndef PXI_BASE_FLUSH_H
#define PXI_BASE_FLUSH_H

#include <fcntl.h>
#include <stdbool.h>

#include "base/descriptor.h"

/* Return whether the file system has accepted all that was written to a file that stays open, with its flock ().
 * Closing a duplicate of the descriptor is enough, and does not wait for a local disk. False: errno says why. */
static inline bool pxi_file_flush (int fd)
{
    int copy = fcntl (fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    return copy >= 0 ? close (copy) == 0 : fdatasync (fd) == 0;
}

/* Close a file that was written, and return whether it is complete. `is_written` false: opening or writing has already
 * failed, `fd` may be -1, and errno stays. */
static inline bool pxi_file_close (int fd, bool is_written)
{
    if (is_written)
        return close (fd) == 0;
    pxi_descriptor_close (fd);
    return false;
}

#endif
