/* --control: a socket to the program that drives this run. It learns the size of the cluster, and can kill commands.
 * Neither side waits for the other: a line that does not fit is sent at the next look. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "commands/client/state.h"

static void tell_size (struct run *in, int fd, uint32_t slots)
{
    char line[sizeof in->driver.told];
    int size = snprintf (line, sizeof line, "slots %" PRIu32 " hosts %" PRIu32 "\n", slots,
                         fleet_hosts (in->fleet));
    if (strcmp (line, in->driver.told) &&
        send (fd, line, (size_t)size, MSG_DONTWAIT | MSG_NOSIGNAL) == size)
        strcpy (in->driver.told, line);
}

/* Workers see only the latest request to kill, so each look takes one line. */
static void take_line (struct run *in, int fd)
{
    char line[64];
    uint32_t number;
    ssize_t n = recv (fd, line, sizeof line - 1, MSG_DONTWAIT | MSG_PEEK);
    const char *end = n > 0 ? memchr (line, '\n', (size_t)n) : NULL;
    if (!end && n < (ssize_t)sizeof line - 1)
        return;
    n = recv (fd, line, (size_t)(end ? end + 1 - line : n), MSG_DONTWAIT);
    line[n > 0 ? n : 0] = '\0';
    if (sscanf (line, "kill %" SCNu32, &number) == 1)
        fleet_kill (in->fleet, number);
}

void driver_look (struct run *in, uint32_t slots)
{
    if (!in->settings.control)
        return;
    tell_size (in, (int)in->settings.control, slots);
    take_line (in, (int)in->settings.control);
}
