#include "common/rerun.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "cli/output.h"

enum { PIECE_SIZE = 65536 };

static bool is_program (const char *path)
{
    struct stat status;
    return access (path, X_OK) == 0 && stat (path, &status) == 0 && !S_ISDIR (status.st_mode);
}

bool rerun_find_program (const char *name, char path[PATH_MAX])
{
    const char *all = getenv ("PATH");
    if (strchr (name, '/'))
        return pxi_format (path, PATH_MAX, "%s", name) < PATH_MAX && is_program (path);
    for (const char *at = all ? all : "/usr/bin:/bin", *end = at; *end; at = end + 1) {
        end = strchrnul (at, ':');
        pxi_format (path, PATH_MAX, "%.*s%s%s", (int)(end - at), at, end > at ? "/" : "", name);
        if (is_program (path))
            return true;
    }
    return false;
}

bool rerun_open (rerun *of, const char *name)
{
    struct stat status;
    const bool is_stream = fstat (STDIN_FILENO, &status) == 0 &&
                           (S_ISFIFO (status.st_mode) || S_ISSOCK (status.st_mode));
    of->input = is_stream ? pxi_descriptor_memory ("input") : -1;
    if (is_stream && of->input < 0)
        return output_complain ("standard input", strerror (errno));
    signal (SIGPIPE, SIG_IGN); /* the program need not read all of its input */
    return rerun_find_program (name, of->path) ||
           output_complain (name, strchr (name, '/')
                                      ? "no such program, or it is not executable"
                                      : "no such program in PATH; a program in the current "
                                        "directory needs ./ in front of its name");
}

void rerun_close (rerun *of)
{
    of->input = pxi_descriptor_close (of->input);
}

int rerun_open_input (const rerun *of, rerun_feed *feed)
{
    struct stat status;
    int ends[2] = {-1, -1};
    if (fstat (STDIN_FILENO, &status) == 0 && S_ISREG (status.st_mode))
        return open ("/proc/self/fd/0", O_RDONLY | O_CLOEXEC);
    if (of->input >= 0 && pipe2 (ends, O_CLOEXEC) == 0)
        fcntl (ends[1], F_SETFL, O_NONBLOCK);
    feed->fd = ends[1];
    return ends[0];
}

struct pollfd rerun_pass_input (rerun *of, rerun_feed *to)
{
    char piece[PIECE_SIZE];
    struct pollfd stream = {.fd = STDIN_FILENO, .events = POLLIN};
    while (to->fd >= 0) {
        ssize_t n = pxi_file_read_at (of->input, piece, sizeof piece, to->size);
        if (n == 0 && !of->has_input_ended) {
            if (poll (&stream, 1, 0) <= 0)
                return stream;
            n = read (STDIN_FILENO, piece, sizeof piece);
            of->has_input_ended = n <= 0 || !pxi_file_write (of->input, piece, (size_t)n);
            continue;
        }
        const ssize_t written = n > 0 ? write (to->fd, piece, (size_t)n) : 0;
        if (written < 0 && errno == EAGAIN)
            return (struct pollfd){.fd = to->fd, .events = POLLOUT};
        if (written <= 0)
            to->fd = pxi_descriptor_close (to->fd);
        to->size += written;
    }
    return (struct pollfd){.fd = -1};
}
