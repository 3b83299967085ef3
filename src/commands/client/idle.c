/* Tells the monitors why this process holds commands back, which the library cannot see (peerexec/idle.h). */
#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#include <peerexec/idle.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/client/state.h"

#define WINDOW_NS (200 * PXI_MS)

/* Return how long the threads of a process have waited for a CPU, and with `adds_runs` also run on one. */
static uint64_t read_runnable_ns (pid_t pid, bool adds_runs)
{
    char pattern[48];
    glob_t found = {0};
    uint64_t sum_ns = 0;
    pxi_format (pattern, sizeof pattern, "/proc/%ld/task/*/schedstat", (long)pid);
    glob (pattern, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char line[64] = "", *rest;
        FILE *file = fopen (found.gl_pathv[i], "re");
        if (file && fgets (line, sizeof line, file)) {
            const uint64_t run_ns = strtoull (line, &rest, 10);
            sum_ns += strtoull (rest, NULL, 10) + (adds_runs ? run_ns : 0);
        }
        if (file)
            fclose (file);
    }
    globfree (&found);
    return sum_ns;
}

/* The submitter is saturated if this thread hardly sleeps, this process is short of CPUs, or the driver that has
 * started it is busy. A driver that makes no requests meanwhile is in the serial part of its program. */
static void measure_load (struct run *in, uint64_t now_ns)
{
    const run_idle last = in->idle;
    const uint64_t window_ns = now_ns - last.since_ns;
    if (window_ns < WINDOW_NS)
        return;
    run_idle now = {.since_ns = now_ns,
                    .delayed_ns = read_runnable_ns (getpid (), false),
                    .driver_ns = in->settings.driver ? read_runnable_ns (getppid (), true) : 0,
                    .n_requests = in->driver.n_requests};
    uint64_t busy_ns =
        pxi_max (pxi_above (window_ns, last.slept_ns), pxi_above (now.delayed_ns, last.delayed_ns));
    if (now.n_requests > last.n_requests)
        busy_ns = pxi_max (busy_ns, pxi_above (now.driver_ns, last.driver_ns));
    now.is_saturated = last.since_ns && 4 * busy_ns > 3 * window_ns;
    in->idle = now;
}

static px_idle_cause find_cause (struct run *in, uint64_t now_ns)
{
    bool is_whole;
    const struct settings *settings = &in->settings;
    const uint64_t n_left =
        pxi_above (run_count (in, &is_whole), queue_skipped (in->queue) + in->n_done);
    const bool has_unsent =
        settings->driver ? !pxi_list_is_empty (&in->driver.pending)
                         : (!is_whole && !in->lacks_input) || n_left > in->numbers.n_unfinished;
    if (in->numbers.is_reached && (has_unsent || in->numbers.n_pinned > in->local.slots))
        return PX_IDLE_NUMBER;
    if (now_ns < payoff_until_ns (&in->payoff))
        return PX_IDLE_SHORT;
    if (has_unsent && (settings->delay || in->is_serial || settings->fleet.head.fixes_remote_slots))
        return PX_IDLE_OPTION;
    return in->idle.is_saturated && (has_unsent || settings->driver) ? PX_IDLE_SUBMITTER
                                                                     : PX_IDLE_NONE;
}

void idle_review (struct run *in, uint64_t now_ns)
{
    measure_load (in, now_ns);
    px_job_note_idle (fleet_job (in->fleet), find_cause (in, now_ns));
}
