/* A witness is a private mapping of the file's first page, with a mark in it. When the file is truncated, Linux drops
 * even the private copies of its pages, and the mark with them.
 *
 * Touching a page behind the end of a file raises SIGBUS, and other commands may truncate the file at any time. So only
 * the kernel touches the page, in read () and write () of an eventfd, which fail instead. */
#include "commands/worker/witness.h"

#include <fcntl.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/descriptor.h"

static const uint64_t MARK = UINT64_C (0x5d1c93a7e40b62f8);

static bool copy_word (void *to, const void *from)
{
    int fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    bool is_copied = fd >= 0 && write (fd, from, sizeof MARK) == sizeof MARK &&
                     read (fd, to, sizeof MARK) == sizeof MARK;
    pxi_descriptor_close (fd);
    return is_copied;
}

witness *witness_new (const char *path)
{
    int fd = open (path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return NULL;
    void *page = mmap (NULL, sizeof MARK, PROT_READ | PROT_WRITE, MAP_PRIVATE, fd, 0);
    pxi_descriptor_close (fd);
    witness *made = page == MAP_FAILED ? NULL : page;
    if (made && !copy_word (made, &MARK))
        witness_free (&made);
    return made;
}

bool witness_is_intact (const witness *of)
{
    uint64_t found = 0;
    return of && copy_word (&found, of) && found == MARK;
}

void witness_free (witness **of_p)
{
    if (*of_p)
        munmap (*of_p, sizeof MARK);
    *of_p = NULL;
}
