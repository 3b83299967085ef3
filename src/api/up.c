/* peer-up prints the path of the cluster file on a socket, and exits when that socket closes. */
#include "api/up.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/descriptor.h"

static int spawn (pxi_up *up, const char *program, const char *const *options)
{
    int ends[2];
    size_t n = 0;
    while (options[n])
        n++;
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    const int theirs = pxi_child_fd (ends[1]);
    const char **words = calloc (n + 3, sizeof *words);
    int result = ENOMEM;
    if (words) {
        words[0] = program;
        words[1] = "--attached";
        memcpy (words + 2, options, n * sizeof *words);
        const pxi_child_plan plan = {.program = program,
                                     .arguments = words,
                                     .input = &theirs,
                                     .outputs = (const int[]){theirs, STDERR_FILENO},
                                     .shares_group = true,
                                     .is_helper = true};
        result = pxi_child_start (&up->child, &plan);
    }
    free (words);
    pxi_descriptor_close (theirs);
    if (result)
        close (ends[0]);
    up->socket = ends[0];
    return result;
}

bool pxi_up_start (pxi_up *up, const char *program, const char *const *options)
{
    *up = (pxi_up){0};
    const int result = spawn (up, program, options);
    if (result) {
        fprintf (stderr, "cannot start %s: %s\n", program, strerror (result));
        return false;
    }
    for (size_t size = 0; size < sizeof up->cluster;) {
        const ssize_t n = read (up->socket, up->cluster + size, sizeof up->cluster - size);
        if (n == 0 || (n < 0 && errno != EINTR))
            break;
        size += n > 0 ? (size_t)n : 0;
        if (size && up->cluster[size - 1] == '\n') {
            up->cluster[size - 1] = '\0';
            return true;
        }
    }
    pxi_up_end (up);
    return false;
}

/* peer-up bounds its own wait for the hosts. */
void pxi_up_end (pxi_up *up)
{
    if (!up->child.pid)
        return;
    shutdown (up->socket, SHUT_WR); /* also if a child of fork () has the socket */
    while (!pxi_child_has_died (&up->child))
        poll (&(struct pollfd){.fd = up->child.fd, .events = POLLIN}, 1, -1);
    pxi_child_end (&up->child);
    close (up->socket);
}
