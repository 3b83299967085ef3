#include "peer-bench/scaling/process.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/monitor/samples.h"
#include "base/descendants.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "base/slice.h"
#include "base/wait.h"
#include "cli/output.h"
#include "common/words.h"
#include "core/limits.h"

enum { PIECE_SIZE = 65536, ERRORS_SHOWN_MAX = 4096 };
#define TERMINATE_NS (3 * PXI_SECOND) /* from SIGTERM to SIGKILL */

typedef struct process {
    const char *name; /* for messages */
    pxi_child child;
    int errors; /* file with its standard error; -1 = that is shown */
    int feed;   /* pipe to its standard input; -1 = none, or closed */
    off_t fed;  /* bytes written to the pipe */
} process;

static bool is_program (const char *path)
{
    struct stat status;
    return access (path, X_OK) == 0 && stat (path, &status) == 0 && !S_ISDIR (status.st_mode);
}

static bool find_program (const char *name, char path[PATH_MAX])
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

bool launcher_open (launcher *of)
{
    struct stat status;
    const bool is_stream = fstat (STDIN_FILENO, &status) == 0 &&
                           (S_ISFIFO (status.st_mode) || S_ISSOCK (status.st_mode));
    of->input = is_stream ? pxi_descriptor_memory ("input") : -1;
    if (is_stream && of->input < 0)
        return output_complain ("standard input", strerror (errno));
    signal (SIGPIPE, SIG_IGN);         /* the program need not read all of its input */
    prctl (PR_SET_CHILD_SUBREAPER, 1); /* see end_peers () */
    return find_program (of->words[0], of->path) ||
           output_complain (of->words[0], "no such program, or it is not executable");
}

void launcher_close (launcher *of)
{
    of->input = pxi_descriptor_close (of->input);
}

/* ---- standard input --------------------------------------------------------------------------- */

/* Return a file from its beginning, a pipe that replays a stream, or -1 for a terminal. */
static int open_input (const launcher *of, process *for_run)
{
    struct stat status;
    int ends[2] = {-1, -1};
    if (fstat (STDIN_FILENO, &status) == 0 && S_ISREG (status.st_mode))
        return open ("/proc/self/fd/0", O_RDONLY | O_CLOEXEC);
    if (of->input >= 0 && pipe2 (ends, O_CLOEXEC) == 0)
        fcntl (ends[1], F_SETFL, O_NONBLOCK);
    for_run->feed = ends[1];
    return ends[0];
}

/* Pass on the stream as far as that does not block, and return what to wait for next. The stream is read only as fast
 * as the program takes it, so one that never ends does no harm. */
static struct pollfd feed (launcher *of, process *to)
{
    char piece[PIECE_SIZE];
    struct pollfd stream = {.fd = STDIN_FILENO, .events = POLLIN};
    while (to->feed >= 0) {
        ssize_t n = pxi_file_read_at (of->input, piece, sizeof piece, to->fed);
        if (n == 0 && !of->has_input_ended) {
            if (poll (&stream, 1, 0) <= 0)
                return stream;
            n = read (STDIN_FILENO, piece, sizeof piece);
            of->has_input_ended = n <= 0 || !pxi_file_write (of->input, piece, (size_t)n);
            continue;
        }
        const ssize_t written = n > 0 ? write (to->feed, piece, (size_t)n) : 0;
        if (written < 0 && errno == EAGAIN)
            return (struct pollfd){.fd = to->feed, .events = POLLOUT};
        if (written <= 0)
            to->feed = pxi_descriptor_close (to->feed);
        to->fed += written;
    }
    return (struct pollfd){.fd = -1};
}

/* ---- a process -------------------------------------------------------------------------------- */

/* Shown output goes to standard error, so that it does not mix with the results. Return 0 or an errno. */
static int start (const launcher *of, process *started, pxi_child_plan plan, bool has_input)
{
    const int nowhere = pxi_child_fd (open ("/dev/null", O_WRONLY | O_CLOEXEC));
    const int input = has_input ? open_input (of, started) : -1;
    started->errors = of->shows_output ? -1 : pxi_descriptor_memory ("errors");
    if (started->errors >= 0)
        fcntl (started->errors, F_SETFL, O_APPEND); /* several processes may write at once */
    const int outputs[] = {of->shows_output ? STDERR_FILENO : nowhere,
                           started->errors < 0 ? STDERR_FILENO : started->errors};
    plan.outputs = outputs;
    plan.input = input >= 0 ? &input : NULL;
    const int error = nowhere < 0 ? errno : pxi_child_start (&started->child, &plan);
    pxi_descriptor_close (input);
    pxi_descriptor_close (nowhere);
    return error;
}

/* Return false if the process still runs at the deadline, or after Ctrl-C. */
static bool await (launcher *of, process *running, uint64_t deadline_ns)
{
    while (!pxi_child_has_died (&running->child)) {
        struct pollfd events[] = {
            {.fd = running->child.fd, .events = POLLIN}, interrupt_event (), feed (of, running)};
        if (px_now_ns () >= deadline_ns || interrupt_has_come ())
            return false;
        pxi_poll_until (events, 3, deadline_ns);
    }
    return true;
}

/* `whom` is the child's pid, or minus that for its process group. */
static void terminate (pxi_child *child, pid_t whom)
{
    kill (whom, SIGTERM);
    kill (whom, SIGCONT); /* it may have read from the terminal */
    pxi_child_await (child, px_deadline_ns (TERMINATE_NS));
    kill (whom, SIGKILL);
    pxi_child_end (child);
}

static void tell_failure (const process *of, const char *what, const char *where)
{
    pxi_slice errors = pxi_slice_map (of->errors);
    const size_t size = pxi_min (errors.size, ERRORS_SHOWN_MAX);
    progress (false, "%s", "");
    output_tell_lines ("peer-bench: %s %s%s%s\n%.*s", of->name, what, where,
                       size ? "; its last messages were:" : "", (int)size,
                       size ? errors.at + errors.size - size : "");
    pxi_slice_unmap (&errors);
}

/* Return true if the process has exited with 0. */
static bool run (launcher *of, const char *name, const pxi_child_plan *plan, bool has_input,
                 const char *where)
{
    char what[128];
    process running = {.name = name, .errors = -1, .feed = -1};
    pxi_child_death death = {.code = -1};
    const uint64_t deadline_ns =
        of->timeout_s > 0 ? px_deadline_ns ((uint64_t)(of->timeout_s * PXI_SECOND)) : PX_FOREVER;
    const int error = start (of, &running, *plan, has_input);
    if (error) {
        pxi_format (what, sizeof what, "cannot be started (%s)", strerror (error));
    } else if (await (of, &running, deadline_ns)) {
        pxi_child_reap (&running.child, &death);
        pxi_child_close (&running.child);
        pxi_format (what, sizeof what, "failed with %s", death.text);
    } else {
        terminate (&running.child, -running.child.pid);
        pxi_format (what, sizeof what, "exceeded the --timeout of %g s", of->timeout_s);
    }
    if (death.code != 0 && !interrupt_has_come ())
        tell_failure (&running, what, where);
    pxi_descriptor_close (running.errors);
    pxi_descriptor_close (running.feed);
    return death.code == 0 && !interrupt_has_come ();
}

/* ---- a measured run --------------------------------------------------------------------------- */

/* A peer that outlives the program, as the dispatcher of peer-cc does, would serve the next run with this run's hosts.
 * Orphans become our children, so their pids cannot belong to other processes. */
static void end_peers (const records *of)
{
    for (size_t i = 0; i < of->n_processes; i++) {
        pxi_child orphan;
        const pid_t pid = of->processes[i];
        if (pid > 0 && pxi_is_descendant (pid, getpid ()) && pxi_child_adopt (&orphan, pid) == 0)
            terminate (&orphan, pid);
    }
}

bool launcher_run (launcher *of, const host_choice *hosts, measured_run *measured)
{
    char path[64], where[48] = " in the warm-up run";
    const pxi_child_plan shell = {
        .program = "/bin/sh", .arguments = (const char *const[]){"sh", "-c", of->prepare, NULL}};
    *measured = (measured_run){.s = 0};
    if (of->prepare && !run (of, "--prepare", &shell, false, ""))
        return false;
    const int channel = pxi_descriptor_memory ("samples");
    if (channel < 0 || dprintf (channel, "limit %d %s\n", hosts && !hosts->n_members,
                                hosts ? hosts->need : "") < 0) {
        output_complain ("the file for samples", strerror (errno));
        pxi_descriptor_close (channel);
        return false;
    }
    if (hosts)
        pxi_format (where, sizeof where, " on %u host%s", hosts->n_hosts,
                    hosts->n_hosts > 1 ? "s" : "");
    pxi_format (path, sizeof path, "/proc/%ld/fd/%d", (long)getpid (), channel);
    setenv (PXI_BENCH_VARIABLE, path, 1);
    const pxi_child_plan plan = {.program = of->path, .arguments = of->words};
    const uint64_t began_ns = px_now_ns ();
    const bool is_fine = run (of, of->words[0], &plan, true, where);
    const uint64_t ended_ns = px_now_ns ();
    unsetenv (PXI_BENCH_VARIABLE);
    pxi_slice text = pxi_slice_map (channel);
    measured->s = (double)(ended_ns - began_ns) / PXI_SECOND;
    measured->records = records_read (text.at, text.size, began_ns, ended_ns);
    pxi_slice_unmap (&text);
    pxi_descriptor_close (channel);
    end_peers (&measured->records);
    return is_fine;
}
