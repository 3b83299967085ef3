/* Numbers are given out by the kernel, lowest first, to whatever is opened next. */
#include "base/descriptor.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include <peerexec/peer.h>

#include "base/assert.h"
#include "base/print.h"

/* Some containers refuse memfd_create (), and not every file system has O_TMPFILE. */
int pxi_descriptor_memory (const char *what)
{
    char in_memory[] = "/dev/shm/peerexec-XXXXXX", on_disk[] = "/tmp/peerexec-XXXXXX";
    char *const paths[] = {in_memory, on_disk};
    int fd = memfd_create (what, MFD_CLOEXEC);
    for (size_t i = 0; i < sizeof paths / sizeof *paths && fd < 0; i++) {
        fd = mkostemp (paths[i], O_CLOEXEC);
        if (fd >= 0)
            unlink (paths[i]);
    }
    return fd;
}

void pxi_descriptor_check (int error)
{
    if (error == EBADF || error == EINVAL)
        pxi_end_with ("peerexec: a task or this program has closed a file descriptor that belongs "
                      "to peerexec: check for a double close ()\n");
}

static int files_max (void)
{
    struct rlimit limit;
    return getrlimit (RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < INT_MAX ? (int)limit.rlim_cur
                                                                              : INT_MAX;
}

/* The highest numbers are the last to be used, so this is quick unless few are left. */
unsigned pxi_descriptors_free (unsigned enough)
{
    const int error = errno;
    unsigned n = 0;
    for (int fd = files_max (); n < enough && fd-- > 0;)
        n += fcntl (fd, F_GETFD) < 0;
    errno = error;
    return n;
}

void pxi_descriptors_blame (char *why)
{
    enum { ADVICE_SIZE = 128 };
    if (!why)
        return;
    const size_t at = strnlen (why, PX_WHY_SIZE - ADVICE_SIZE);
    pxi_format (why + at, ADVICE_SIZE,
                "; the limit of open files is %d: raise it with 'ulimit -n', or with LimitNOFILE= "
                "for a systemd service",
                files_max ());
}

int pxi_standard_avoid (int fd)
{
    if (fd < 0 || fd > STDERR_FILENO)
        return fd;
    int moved = fcntl (fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    pxi_descriptor_close (fd);
    return moved;
}

/* open () takes the lowest free number. Another thread may have taken it meanwhile. */
void pxi_standard_fill (void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        int opened = fcntl (fd, F_GETFD) < 0 ? open ("/dev/null", O_RDWR) : -1;
        if (opened > STDERR_FILENO)
            close (opened);
    }
}

void pxi_attach (struct msghdr *header, pxi_attachment *room, int fd)
{
    memset (room, 0, sizeof *room);
    header->msg_control = room->bytes;
    header->msg_controllen = sizeof room->bytes;
    struct cmsghdr *item = CMSG_FIRSTHDR (header);
    item->cmsg_level = SOL_SOCKET;
    item->cmsg_type = SCM_RIGHTS;
    item->cmsg_len = CMSG_LEN (sizeof fd);
    memcpy (CMSG_DATA (item), &fd, sizeof fd);
}

int pxi_attached (struct msghdr *header)
{
    int fd = -1;
    struct cmsghdr *item = CMSG_FIRSTHDR (header);
    if (item && item->cmsg_level == SOL_SOCKET && item->cmsg_type == SCM_RIGHTS &&
        item->cmsg_len == CMSG_LEN (sizeof fd))
        memcpy (&fd, CMSG_DATA (item), sizeof fd);
    return fd;
}
