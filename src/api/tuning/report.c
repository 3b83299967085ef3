/* The report of --px-report: the jobs' time and overhead, the hosts' shares, and each number with its source. */
#include "api/tuning/state.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/monitor/idle.h"
#include "agent/root.h"
#include "api/peer.h"
#include "base/number.h"
#include "base/overhead.h"

#define REPORT(...) pxi_log (pxi_agent_log (tuning->agent), PX_LOG_NOTICE, "report", __VA_ARGS__)

enum { HOSTS_PER_LINE = 8 }; /* so that no line of the log is cut */

/* The branch point of a call has the full name of its task. */
static void keep_places (pxi_tuning *tuning, const pxi_module *module)
{
    const size_t size = strlen (module->name);
    for (size_t i = 0; module->places && i < tuning->n_points; i++) {
        const char *point = tuning->points[i].point;
        const bool is_own = strncmp (point, module->name, size) == 0 && point[size] == '.';
        const int32_t task = is_own ? pxi_module_task (module, point + size + 1) : -1;
        if (task >= 0)
            pxi_places_print (module->places, (uint32_t)task, tuning->places[i]);
    }
}

void pxi_tuning_report_job (pxi_tuning *tuning, const pxi_root *root)
{
    if (!root->module || root->module->is_internal)
        return;
    pxi_shares_add (tuning->shares, &tuning->n_shares, root->chain.shares, root->chain.n_shares);
    tuning->own_id = root->id.origin;
    keep_places (tuning, root->module);
}

static int most_work_first (const void *a, const void *b)
{
    const px_job_share *one = a, *other = b;
    if (one->work_ns != other->work_ns)
        return one->work_ns > other->work_ns ? -1 : 1;
    return strcmp (one->peer_name, other->peer_name);
}

static void report_shares (pxi_tuning *tuning)
{
    uint64_t work_ns = 0;
    qsort (tuning->shares, tuning->n_shares, sizeof *tuning->shares, most_work_first);
    for (size_t i = 0; i < tuning->n_shares; i++)
        work_ns += tuning->shares[i].work_ns;
    for (size_t first = 0; first < tuning->n_shares; first += HOSTS_PER_LINE) {
        char text[PXI_LOG_TEXT_MAX] = "";
        pxi_printer line = {text, sizeof text, 0};
        for (size_t i = first; i < pxi_min (first + HOSTS_PER_LINE, tuning->n_shares); i++) {
            const px_job_share *share = &tuning->shares[i];
            pxi_print (&line, "%s%s (%.1f %%, %" PRIu64 " task%s)", i > first ? ", " : "",
                       share->peer_id == tuning->own_id ? "this host" : share->peer_name,
                       100 * (double)share->work_ns / (double)pxi_max (work_ns, 1), share->subtasks,
                       share->subtasks == 1 ? "" : "s");
        }
        REPORT ("work by host: %s", text);
    }
}

static void report_point (const pxi_tuning *tuning, size_t at)
{
    static const char *const sources[] = {[PXI_SOURCE_DEFAULT] = "the default",
                                          [PXI_SOURCE_PROGRAM] = "set by the program",
                                          [PXI_SOURCE_PROFILE] = "from the profile",
                                          [PXI_SOURCE_TRIAL] = "tried in this run"};
    const px_job_point *point = &tuning->points[at];
    const char *places = tuning->places[at];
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
        REPORT ("%s%s%s: branch number %" PRId32 ", %s%s; %" PRIu64 " subtask%s ran remotely",
                point->point, places[0] ? " at " : "", places, point->number, source, changed,
                point->elsewhere, point->elsewhere == 1 ? "" : "s");
}

void pxi_tuning_report (pxi_tuning *tuning)
{
    char overhead[PXI_OVERHEAD_TEXT_SIZE];
    pxi_overhead_print (&tuning->total, overhead);
    REPORT ("%" PRIu64 " job%s in %.3f s, %s", tuning->n_jobs, tuning->n_jobs == 1 ? "" : "s",
            (double)tuning->busy_ns / 1e9, overhead);
    report_shares (tuning);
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
