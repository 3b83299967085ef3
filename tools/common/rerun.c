#include "common/rerun.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/slice.h"
#include "base/wait.h"
#include "cli/output.h"
#include "common/words.h"

enum { PIECE_SIZE = 65536, ERRORS_SHOWN_MAX = 4096 };
#define TERMINATE_NS UINT64_C (3000000000) /* from SIGTERM to SIGKILL */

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

/* ---- a run ------------------------------------------------------------------------------------ */

static bool is_stopped (int stop_fd)
{
    return poll (&(struct pollfd){.fd = stop_fd, .events = POLLIN}, 1, 0) == 1;
}

bool rerun_await (rerun *of, pxi_child *child, rerun_feed *feed, int stop_fd, uint64_t deadline_ns)
{
    while (!pxi_child_has_died (child)) {
        struct pollfd events[] = {{.fd = child->fd, .events = POLLIN},
                                  {.fd = stop_fd, .events = POLLIN},
                                  rerun_pass_input (of, feed)};
        if (pxi_clock_ns () >= deadline_ns || is_stopped (stop_fd))
            return false;
        pxi_poll_until (events, 3, deadline_ns);
    }
    return true;
}

void rerun_terminate (pxi_child *child, pid_t whom)
{
    kill (whom, SIGTERM);
    kill (whom, SIGCONT); /* it may have read from the terminal */
    pxi_child_await (child, pxi_clock_ns () + TERMINATE_NS);
    kill (whom, SIGKILL);
    pxi_child_end (child);
}

/* Shown output goes to standard error, so that it does not mix with the tool's results. `errors` collects standard
 * error; -1 = all output is shown. Return 0 or an errno. */
static int start (pxi_child *child, pxi_child_plan plan, int input, int errors)
{
    const int nowhere = pxi_child_fd (open ("/dev/null", O_WRONLY | O_CLOEXEC));
    if (errors >= 0)
        fcntl (errors, F_SETFL, O_APPEND); /* several processes may write at once */
    const int outputs[] = {errors < 0 ? STDERR_FILENO : nowhere,
                           errors < 0 ? STDERR_FILENO : errors};
    plan.outputs = outputs;
    plan.input = input >= 0 ? &input : NULL;
    const int error = nowhere < 0 ? errno : pxi_child_start (child, &plan);
    pxi_descriptor_close (input);
    pxi_descriptor_close (nowhere);
    return error;
}

static void tell_failure (const rerun_watch *how, const char *name, const char *what, int errors)
{
    pxi_slice printed = pxi_slice_map (errors);
    const size_t size = pxi_min (printed.size, ERRORS_SHOWN_MAX);
    progress (false, "%s", "");
    output_tell_lines ("%s: the command '%s' %s%s%s\n%.*s", how->tool, name, what, how->where,
                       size ? "; its last messages were:" : "", (int)size,
                       size ? printed.at + printed.size - size : "");
    pxi_slice_unmap (&printed);
}

/* `input` may be NULL. */
static bool run (rerun *input, const char *name, pxi_child_plan plan, const rerun_watch *how)
{
    char what[128];
    pxi_child child = PXI_CHILD_NONE;
    pxi_child_death death = {.code = -1};
    rerun_feed feed = {.fd = -1};
    const uint64_t deadline_ns =
        how->timeout_s > 0 ? pxi_clock_ns () + (uint64_t)(how->timeout_s * 1e9) : UINT64_MAX;
    const int errors = how->shows_output ? -1 : pxi_descriptor_memory ("errors");
    const int error = start (&child, plan, input ? rerun_open_input (input, &feed) : -1, errors);
    if (error) {
        pxi_format (what, sizeof what, "could not be started (%s)", strerror (error));
    } else if (rerun_await (input, &child, &feed, how->stop_fd, deadline_ns)) {
        pxi_child_reap (&child, &death);
        pxi_child_close (&child);
        pxi_format (what, sizeof what, "failed with %s", death.text);
    } else {
        rerun_terminate (&child, -child.pid);
        pxi_format (what, sizeof what, "exceeded the --timeout of %g s", how->timeout_s);
    }
    const bool was_stopped = is_stopped (how->stop_fd);
    if (death.code != 0 && !was_stopped)
        tell_failure (how, name, what, errors);
    pxi_descriptor_close (errors);
    pxi_descriptor_close (feed.fd);
    return death.code == 0 && !was_stopped;
}

bool rerun_run (rerun *of, const char *const *words, const rerun_watch *how)
{
    return run (of, words[0], (pxi_child_plan){.program = of->path, .arguments = words}, how);
}

bool rerun_prepare (const char *command, const rerun_watch *how)
{
    const char *const words[] = {"sh", "-c", command, NULL};
    return !command ||
           run (NULL, command, (pxi_child_plan){.program = "/bin/sh", .arguments = words}, how);
}
