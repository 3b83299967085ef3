#include "commands/worker/drain.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"

/* One call empties the widest pipe, and returns even if the program never stops printing. */
enum { PART_SIZE = 1 << 15, WIDE_SIZE = 1 << 20, PARTS_MAX = WIDE_SIZE / PART_SIZE + 1 };

bool drain_open (drain *made, const int *files, int n)
{
    *made = (drain){.from = {-1, -1}, .to = {-1, -1}};
    for (int ends[2]; made->n < n;) {
        if (pipe2 (ends, O_CLOEXEC) != 0)
            return false;
        const int i = made->n++;
        made->files[i] = files[i];
        made->from[i] = ends[0];
        made->to[i] = pxi_child_fd (ends[1]);
        if (made->to[i] < 0 || fcntl (made->from[i], F_SETFL, O_NONBLOCK) != 0)
            return false;
    }
    return true;
}

void drain_begin (drain *of)
{
    for (int i = 0; i < of->n; i++)
        of->to[i] = pxi_descriptor_close (of->to[i]);
}

/* A user's pipes have a common limit of memory, so only a busy one is enlarged. If the file is full, the program gets
 * SIGPIPE. */
void drain_read_one (drain *from, int which)
{
    char bytes[PART_SIZE];
    int *fd = &from->from[which];
    for (int n = 0; n < PARTS_MAX && *fd >= 0; n++) {
        const ssize_t size = read (*fd, bytes, sizeof bytes);
        if (size < 0)
            return;
        if (size == PART_SIZE && !from->is_wide[which])
            fcntl (*fd, F_SETPIPE_SZ, WIDE_SIZE);
        from->is_wide[which] |= size == PART_SIZE;
        if (size && !pxi_file_write (from->files[which], bytes, (size_t)size))
            from->error = errno;
        if (!size || from->error)
            *fd = pxi_descriptor_close (*fd);
    }
}

void drain_read (drain *from)
{
    for (int i = 0; i < from->n; i++)
        drain_read_one (from, i);
}

bool drain_has_writer (const drain *of)
{
    return of->from[0] >= 0 || of->from[1] >= 0;
}

/* Without a reader, a background process would die of SIGPIPE. This reader ends with the last writer, and is an orphan
 * like it, so it needs nothing of this module. */
static void discard_rest (int fd)
{
    static const char *const words[] = {"sh", "-c", "cat <&3 >/dev/null 2>&1 &", NULL};
    const pxi_child_plan plan = {
        .program = "/bin/sh", .arguments = words, .fds = &fd, .n_fds = 1, .folder = "/"};
    pxi_child shell = PXI_CHILD_NONE;
    pxi_child_death death;
    if (fcntl (fd, F_SETFL, 0) != 0 || pxi_child_start (&shell, &plan) != 0)
        return;
    while (!pxi_child_reap (&shell, &death))
        poll (&(struct pollfd){.fd = shell.fd, .events = POLLIN}, 1, -1);
    pxi_child_close (&shell);
}

void drain_close (drain *of)
{
    drain_begin (of);
    drain_read (of);
    for (int i = 0; i < of->n; i++) {
        if (of->from[i] >= 0)
            discard_rest (of->from[i]);
        of->from[i] = pxi_descriptor_close (of->from[i]);
    }
}
