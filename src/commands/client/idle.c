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

/* Return how long the threads of the driver, which has started this process, have run or waited for a CPU. */
static uint64_t read_driver_ns (void)
{
    char pattern[48];
    glob_t found = {0};
    uint64_t sum_ns = 0;
    pxi_format (pattern, sizeof pattern, "/proc/%ld/task/*/schedstat", (long)getppid ());
    glob (pattern, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char line[64] = "", *rest;
        FILE *file = fopen (found.gl_pathv[i], "re");
        if (file && fgets (line, sizeof line, file)) {
            sum_ns += strtoull (line, &rest, 10);
            sum_ns += strtoull (rest, NULL, 10);
        }
        if (file)
            fclose (file);
    }
    globfree (&found);
    return sum_ns;
}

/* A driver that is busy without making requests computes something else, which is the serial part of its program. */
static void measure_load (struct run *in, uint64_t now_ns)
{
    const uint64_t window_ns = now_ns - in->idle.since_ns;
    if (window_ns < WINDOW_NS)
        return;
    const uint64_t driver_ns = in->settings.driver ? read_driver_ns () : 0;
    const bool is_driver_busy = in->driver.n_requests > in->idle.n_requests &&
                                4 * pxi_above (driver_ns, in->idle.driver_ns) > 3 * window_ns;
    in->idle = (run_idle){.is_saturated = in->idle.since_ns &&
                                          (is_driver_busy || 4 * in->idle.slept_ns < window_ns),
                          .since_ns = now_ns,
                          .driver_ns = driver_ns,
                          .n_requests = in->driver.n_requests};
}

static px_idle_cause find_cause (struct run *in, uint64_t now_ns)
{
    bool is_whole;
    const struct settings *settings = &in->settings;
    const uint64_t n_left =
        pxi_above (run_count (in, &is_whole), queue_skipped (in->queue) + in->n_done);
    const bool has_unsent = settings->driver ? !pxi_list_is_empty (&in->driver.pending)
                                             : !is_whole || n_left > in->numbers.n_unfinished;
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
