/* The wish of the host's owner. The peer takes no new work while a stated file exists, or while other programs keep
 * the load average above a stated limit. It looks once a second, and only if asked to. In desktop mode it looks more
 * often and at more signs (agent/desktop.c), suspends running tasks, and hands them back if the owner stays.
 *
 * The peer's own load must not count. So its use of processors is averaged as the kernel averages the load
 * (exponentially, over a minute), and subtracted. */
#include "agent/host.h"

#include <math.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include "agent/loop.h"
#include "agent/process/processes.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/descendants.h"

#define LOOK_NS PXI_SECOND
#define DESKTOP_LOOK_NS (200 * PXI_MS)
#define LOAD_SECONDS 60.0

static uint64_t nanoseconds (struct timeval time)
{
    return (uint64_t)time.tv_sec * PXI_SECOND + (uint64_t)time.tv_usec * 1000;
}

/* Return the processor time of an executor process and of all that its tasks have started. */
static uint64_t executor_ns (pid_t pid)
{
    pxi_descendants *below = malloc (sizeof *below);
    uint64_t sum_ns = pxi_process_cpu_ns (pid);
    if (below)
        pxi_descendants_read (below, pid);
    for (uint32_t i = 0; below && i < below->n; i++)
        sum_ns += pxi_process_cpu_ns (below->pids[i]);
    free (below);
    return sum_ns;
}

/* Return the processor time of this process and of all executors, also of those that have ended. */
static uint64_t cpu_ns (const pxi_agent *agent)
{
    uint64_t sum_ns = 0;
    static const int whose[] = {RUSAGE_SELF, RUSAGE_CHILDREN};
    for (size_t i = 0; i < sizeof whose / sizeof *whose; i++) {
        struct rusage usage;
        if (getrusage (whose[i], &usage) == 0)
            sum_ns += nanoseconds (usage.ru_utime) + nanoseconds (usage.ru_stime);
    }
    PXI_LIST_EACH_OF (const pxi_agent_process, process, in_agent, &agent->all_processes) {
        if (!process->dead)
            sum_ns += executor_ns (process->client->child.pid);
    }
    return sum_ns;
}

static void average_own_load (pxi_agent *agent)
{
    uint64_t now_ns = pxi_clock_ns (), used_ns = cpu_ns (agent);
    double seconds = (double)(now_ns - agent->host->load_ns) / 1e9;
    /* Around the burial of an executor, its time may count twice, or not yet. */
    double load = used_ns > agent->host->cpu_ns && seconds > 0
                      ? (double)(used_ns - agent->host->cpu_ns) / 1e9 / seconds
                      : 0;
    double keep = exp (-seconds / LOAD_SECONDS);
    agent->host->load_own = agent->host->load_own * keep + load * (1 - keep);
    agent->host->load_ns = now_ns;
    agent->host->cpu_ns = used_ns;
}

static bool others_load_the_host (pxi_agent *agent)
{
    double load;
    if (agent->config.desktop_ns)
        return pxi_desktop_is_loaded (&agent->host->desktop);
    if (agent->config.load_max <= 0)
        return false;
    average_own_load (agent);
    return getloadavg (&load, 1) == 1 && load - agent->host->load_own > agent->config.load_max;
}

static bool is_asked_for (const pxi_agent *agent)
{
    return agent->config.busy_file || agent->config.load_max > 0 || agent->config.desktop_ns;
}

/* Return what becomes of running tasks while the owner uses the host, or does not. */
static pxi_host_wish wish_of (pxi_agent *agent, bool is_used)
{
    pxi_host *host = agent->host;
    const uint64_t now_ns = pxi_clock_ns ();
    const bool suspends = is_used && agent->config.desktop_ns;
    host->suspended_ns = !suspends ? 0 : host->suspended_ns ? host->suspended_ns : now_ns;
    return !suspends                                                ? PXI_HOST_FINISHES
           : now_ns - host->suspended_ns < agent->config.desktop_ns ? PXI_HOST_SUSPENDS
                                                                    : PXI_HOST_HANDS_BACK;
}

static const char *explain (const pxi_host *host, bool has_file, bool has_load)
{
    static const char *const owners[] = {
        [PXI_OWNER_ACTIVE] = "logind reports an active session on its desktop",
        [PXI_OWNER_TYPES] = "somebody is using the keyboard or the mouse",
        [PXI_OWNER_UNKNOWN] = "its screen is on, and peerd cannot tell whether somebody uses it "
                              "(logind has no idle state, and /dev/input is not readable)"};
    return has_file                                ? "its --busy-file exists"
           : host->desktop.owner != PXI_OWNER_AWAY ? owners[host->desktop.owner]
           : has_load                              ? "other programs keep the load above --load-max"
                                                   : "the host runs on battery";
}

void pxi_host_look (pxi_agent *agent)
{
    pxi_host *host = agent->host;
    if (agent->config.desktop_ns)
        pxi_desktop_look (agent, &host->desktop);
    bool file = agent->config.busy_file && access (agent->config.busy_file, F_OK) == 0;
    bool load = others_load_the_host (agent), input = host->desktop.owner != PXI_OWNER_AWAY;
    bool is_busy = file || load || input || host->desktop.is_on_battery;
    const pxi_host_wish wish = wish_of (agent, file || load || input);
    if (is_asked_for (agent))
        pxi_agent_alarm_after (agent, &host->alarm, pxi_host_alarm, agent,
                               agent->config.desktop_ns ? DESKTOP_LOOK_NS : LOOK_NS);
    else
        pxi_agent_alarm_off (agent, &host->alarm);
    const bool is_news = is_busy != host->is_busy || wish != host->wish;
    host->is_busy = is_busy;
    host->wish = wish;
    host->why = is_busy ? explain (host, file, load) : NULL;
    if (is_news && wish == PXI_HOST_HANDS_BACK)
        pxi_log (
            &agent->log, PX_LOG_NOTICE, "host",
            "the owner is still using this host: suspended tasks are handed back to run elsewhere");
    else if (is_news && file)
        pxi_log (&agent->log, PX_LOG_NOTICE, "host", "paused, because %s exists",
                 agent->config.busy_file);
    else if (is_news && host->desktop.owner == PXI_OWNER_UNKNOWN)
        pxi_log (&agent->log, PX_LOG_NOTICE, "host", "paused, because %s", host->why);
    else if (is_news)
        pxi_log (&agent->log, PX_LOG_NOTICE, "host", "%s",
                 input     ? "paused, because somebody is using the keyboard or the mouse"
                 : load    ? "paused, because other programs keep the load above --load-max"
                 : is_busy ? "paused, because this host runs on battery"
                           : "no longer paused: accepting tasks again");
    if (is_news || wish == PXI_HOST_HANDS_BACK) /* a root may have found an heir meanwhile */
        pxi_agent_step (agent,
                        &(pxi_event){.kind = PXI_EV_HOST_BUSY, .flag = is_busy, .count = wish});
}

void pxi_host_alarm (pxi_agent *agent, void *unused)
{
    pxi_host_look (agent);
}

void pxi_host_begin (pxi_agent *agent)
{
    agent->host->load_ns = pxi_clock_ns ();
    agent->host->cpu_ns = cpu_ns (agent);
    if (is_asked_for (agent))
        pxi_agent_alarm_set (agent, &agent->host->alarm, pxi_host_alarm, agent,
                             agent->host->load_ns);
}
