#include "peer-bench/scaling/process.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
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

enum { ERRORS_SHOWN_MAX = 4096 };
#define TERMINATE_NS (3 * PXI_SECOND) /* from SIGTERM to SIGKILL */

typedef struct process {
    const char *name; /* for messages */
    pxi_child child;
    int errors; /* file with its standard error; -1 = that is shown */
    rerun_feed feed;
} process;

bool launcher_open (launcher *of)
{
    prctl (PR_SET_CHILD_SUBREAPER, 1); /* see end_peers () */
    return rerun_open (&of->program, of->words[0]);
}

void launcher_close (launcher *of)
{
    rerun_close (&of->program);
}

/* ---- a process -------------------------------------------------------------------------------- */

/* Shown output goes to standard error, so that it does not mix with the results. Return 0 or an errno. */
static int start (const launcher *of, process *started, pxi_child_plan plan, bool has_input)
{
    const int nowhere = pxi_child_fd (open ("/dev/null", O_WRONLY | O_CLOEXEC));
    const int input = has_input ? rerun_open_input (&of->program, &started->feed) : -1;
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
        struct pollfd events[] = {{.fd = running->child.fd, .events = POLLIN},
                                  interrupt_event (),
                                  rerun_pass_input (&of->program, &running->feed)};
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
    output_tell_lines ("peer-bench: the command '%s' %s%s%s\n%.*s", of->name, what, where,
                       size ? "; its last messages were:" : "", (int)size,
                       size ? errors.at + errors.size - size : "");
    pxi_slice_unmap (&errors);
}

/* Return true if the process has exited with 0. */
static bool run (launcher *of, const char *name, const pxi_child_plan *plan, bool has_input,
                 const char *where)
{
    char what[128];
    process running = {.name = name, .errors = -1, .feed.fd = -1};
    pxi_child_death death = {.code = -1};
    const uint64_t deadline_ns =
        of->timeout_s > 0 ? px_deadline_ns ((uint64_t)(of->timeout_s * PXI_SECOND)) : PX_FOREVER;
    const int error = start (of, &running, *plan, has_input);
    if (error) {
        pxi_format (what, sizeof what, "could not be started (%s)", strerror (error));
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
    pxi_descriptor_close (running.feed.fd);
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
    if (of->prepare && !run (of, of->prepare, &shell, false, " during --prepare"))
        return false;
    const int channel = pxi_descriptor_memory ("samples");
    if (channel < 0 || dprintf (channel, "limit %d %s\n", hosts && !hosts->n_members,
                                hosts ? hosts->need : "") < 0) {
        output_complain ("cannot create the temporary file for measurements", strerror (errno));
        pxi_descriptor_close (channel);
        return false;
    }
    if (hosts)
        pxi_format (where, sizeof where, " on %u host%s", hosts->n_hosts,
                    hosts->n_hosts > 1 ? "s" : "");
    pxi_format (path, sizeof path, "/proc/%ld/fd/%d", (long)getpid (), channel);
    setenv (PXI_BENCH_VARIABLE, path, 1);
    const pxi_child_plan plan = {.program = of->program.path, .arguments = of->words};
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
