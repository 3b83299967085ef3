#include "commands/cc/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"

enum { PIPE_SIZE = 1 << 16, LAST_READS_MAX = 16 /* for the largest pipe */ };

bool relay_show (relay *by, const char *bytes, size_t size)
{
    text_add (&by->shown, bytes, size);
    return pxi_file_write (by->to, bytes, size);
}

bool relay_print (relay *by, const char *bytes, size_t size)
{
    text *shown = &by->shown;
    for (; size && by->n_repeated < shown->size && *bytes == shown->bytes[by->n_repeated]; size--) {
        by->n_repeated++;
        bytes++;
    }
    if (!size)
        return true;
    size_t line = by->n_repeated;
    while (line && by->n_repeated < shown->size && shown->bytes[line - 1] != '\n')
        line--;
    bool is_written = line == by->n_repeated ||
                      pxi_file_write (by->to, shown->bytes + line, by->n_repeated - line);
    shown->size = by->n_repeated = 0;
    return is_written && pxi_file_write (by->to, bytes, size);
}

int relay_open (relay *by)
{
    int ends[2];
    if (!by->shown.size || pipe2 (ends, O_CLOEXEC) != 0)
        return -1;
    by->from = ends[0];
    fcntl (by->from, F_SETFL, O_NONBLOCK);
    return ends[1];
}

/* If the output cannot be written, the command finds its pipe closed. */
bool relay_read (relay *by)
{
    static char bytes[PIPE_SIZE];
    ssize_t size = by->from < 0 ? 0 : read (by->from, bytes, sizeof bytes);
    if (size > 0 ? !relay_print (by, bytes, (size_t)size) : !size || errno != EAGAIN)
        by->from = pxi_descriptor_close (by->from);
    return size > 0;
}

/* If the command has left a process in the background, a child goes on printing for that. */
void relay_close (relay *of)
{
    for (int i = 0; i < LAST_READS_MAX && relay_read (of); i++)
        continue;
    if (of->from >= 0 && fork () == 0) {
        while (of->from >= 0) {
            poll (&(struct pollfd){.fd = of->from, .events = POLLIN}, 1, -1);
            relay_read (of);
        }
        _exit (0);
    }
    of->from = pxi_descriptor_close (of->from);
    free (of->shown.bytes);
    of->shown = (text){0};
}
