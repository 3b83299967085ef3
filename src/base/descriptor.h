/* Descriptors of files and sockets.
 *
 * Numbers 0, 1 and 2 belong to the host program, which may have closed them and still print: nothing of ours may have
 * one of them. */
#ifndef PXI_BASE_DESCRIPTOR_H
#define PXI_BASE_DESCRIPTOR_H

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

/* Return a new file without a name, in memory if possible. -1: errno says why there is none. */
int pxi_descriptor_memory (const char *what);

/* Close `fd`, unless it is negative, and return -1. errno stays. */
static inline int pxi_descriptor_close (int fd)
{
    int error = errno;
    if (fd >= 0)
        close (fd);
    errno = error;
    return -1;
}

/* Call this when a call has failed with `error` on a descriptor that the library keeps open. If somebody has closed it,
 * end the process with a line that says so, since nothing would wake it again. */
void pxi_descriptor_check (int error);

/* Return how many more descriptors this process may open, counted up to `enough`. Opens none. */
unsigned pxi_descriptors_free (unsigned enough);
/* Append the limit of open files, and how to raise it, to a message of PX_WHY_SIZE bytes. NULL is fine. */
void pxi_descriptors_blame (char *why);

/* Return the same file under a number above 2, and close `fd` if it had to move. -1 stays -1. */
int pxi_standard_avoid (int fd);
/* Open /dev/null under each of the three numbers that is free. For descriptors that other libraries open. */
void pxi_standard_fill (void);

/* A descriptor that travels with a message of a Unix socket. */
typedef union pxi_attachment {
    char bytes[CMSG_SPACE (sizeof (int))];
    struct cmsghdr aligned;
} pxi_attachment;

/* Send `fd` with this message. `room` is needed until sendmsg () has returned. */
void pxi_attach (struct msghdr *header, pxi_attachment *room, int fd);
/* Return the descriptor that came with a received message, or -1. The message had a pxi_attachment as msg_control. */
int pxi_attached (struct msghdr *header);

#endif
