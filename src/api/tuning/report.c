/* The report of --px-report: the jobs' time and overhead, and each number with its source. */
#include "api/tuning/state.h"

#include <inttypes.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/monitor/idle.h"
#include "api/peer.h"
#include "base/overhead.h"

#define REPORT(...) pxi_log (pxi_agent_log (tuning->agent), PX_LOG_NOTICE, "report", __VA_ARGS__)

static void report_point (const pxi_tuning *tuning, size_t at)
{
    static const char *const sources[] = {[PXI_SOURCE_DEFAULT] = "the default",
                                          [PXI_SOURCE_PROGRAM] = "set by the program",
                                          [PXI_SOURCE_PROFILE] = "from the profile",
                                          [PXI_SOURCE_TRIAL] = "tried in this run"};
    const px_job_point *point = &tuning->points[at];
    const char *source = sources[point->fixed ? PXI_SOURCE_PROGRAM : tuning->sources[at]];
    char changed[32] = ""; /* by losses, by a default that rose, or by the end of a slow trial */
    if (point->last && point->last != point->number)
        pxi_format (changed, sizeof changed, ", then %" PRId32, point->last);
    if (strcmp (point->point, PXI_ALL_LOOPS) == 0 && point->number >= PXI_NUMBER_MAX)
        return;
    if (strcmp (point->point, PXI_ALL_LOOPS) == 0)
        REPORT ("%s: branch number %" PRId32 " for all loops together, %s", point->point,
                point->number, source);
    else if (point->tunable)
        REPORT ("%s: grain %" PRId32 ", %s", point->point, point->number, source);
    else
        REPORT ("%s: branch number %" PRId32 ", %s%s; %" PRIu64 " subtask%s ran remotely",
                point->point, point->number, source, changed, point->elsewhere,
                point->elsewhere == 1 ? "" : "s");
}

void pxi_tuning_report (const pxi_tuning *tuning)
{
    char overhead[PXI_OVERHEAD_TEXT_SIZE];
    pxi_overhead_print (&tuning->total, overhead);
    REPORT ("%" PRIu64 " job%s in %.3f s, %s", tuning->n_jobs, tuning->n_jobs == 1 ? "" : "s",
            (double)tuning->busy_ns / 1e9, overhead);
    pxi_idle_report (tuning->agent);
    if (tuning->used)
        REPORT ("profile %s, tuned on %s", tuning->used->path, tuning->used->profile.date);
    else if (tuning->path[0])
        REPORT ("no tuning profile in %s matches this program and cluster", tuning->path);
    for (size_t i = 0; i < tuning->n_points; i++)
        report_point (tuning, i);
    if (tuning->n_jobs && !tuning->n_points)
        REPORT ("no loop offered subtasks to other peers, so branch numbers had no effect");
    pxi_loop_report (pxi_agent_log (tuning->agent));
}
