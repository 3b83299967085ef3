#include "peer-up/waits.h"

#include <stdlib.h>
#include <string.h>

#include "cli/output.h"

static struct pollfd *wanted;
static short *found; /* by descriptor */
static size_t n_wanted, wanted_max, n_found;

void *must_resize (void *memory, size_t size)
{
    void *resized = realloc (memory, size);
    if (resized)
        return resized;
    output_tell ("peer-up: out of memory\n");
    exit (EXIT_FAILURE);
}

void waits_add (int fd, short events)
{
    if (fd < 0 || !events)
        return;
    if (n_wanted == wanted_max)
        wanted = must_resize (wanted, (wanted_max = 2 * wanted_max + 16) * sizeof *wanted);
    if ((size_t)fd >= n_found) {
        found = must_resize (found, 2 * ((size_t)fd + 1) * sizeof *found);
        n_found = 2 * ((size_t)fd + 1);
    }
    wanted[n_wanted++] = (struct pollfd){.fd = fd, .events = events};
}

void waits_run (int timeout_ms)
{
    poll (wanted, n_wanted, timeout_ms);
    if (found)
        memset (found, 0, n_found * sizeof *found);
    for (size_t i = 0; found && i < n_wanted; i++)
        found[wanted[i].fd] |= wanted[i].revents;
    n_wanted = 0;
}

bool waits_found (int fd, short events)
{
    return fd >= 0 && (size_t)fd < n_found && (found[fd] & (events | POLLERR | POLLHUP)) != 0;
}
