/* The answer to a status question as lines for the log. The loop only makes the answer; the caller's thread writes. */
#include <jansson.h>
#include <stdio.h>

#include "agent/monitor/report.h"
#include "agent/json.h"
#include "agent/loop.h"
#include "agent/reload.h"
#include "agent/state.h"
#include "base/duration.h"

enum { LINES_MAX = 20 /* for each list, which may have thousands of entries */ };

static long long number (const json_t *object, const char *name)
{
    return (long long)json_integer_value (json_object_get (object, name));
}

static bool is_set (const json_t *object, const char *name)
{
    return json_is_true (json_object_get (object, name));
}

static void say_head (pxi_log_sink *log, const json_t *peer)
{
    char age[PXI_DURATION_SIZE];
    const json_t *stats = json_object_get (peer, "stats");
    pxi_log (log, PX_LOG_NOTICE, "state", "%s at %s, version %s, up for %s", text_of (peer, "name"),
             text_of (peer, "address")[0] ? text_of (peer, "address") : "no address",
             text_of (peer, "version"), pxi_duration_print (number_of (peer, "age_ms"), age));
    pxi_log (
        log, PX_LOG_NOTICE, "state",
        "%lld of %lld slots in use; jobs: %lld; subtasks waiting: %lld, on other peers: %lld, "
        "finished on this peer: %lld%s%s%s",
        number (peer, "slots_used"), number (peer, "slots"), number (stats, "jobs"),
        number (stats, "waiting"), number (stats, "attempts_away"), number (stats, "subtasks_run"),
        is_set (peer, "host_busy") ? "; paused by its owner" : "",
        is_set (peer, "draining") ? "; leaving" : "",
        is_set (peer, "files_short") ? "; short of file descriptors: raise the limit (ulimit -n)"
                                     : "");
}

static void say_peer (pxi_log_sink *log, const json_t *peer)
{
    char heard[PXI_DURATION_SIZE];
    const char *state = is_set (peer, "unresponsive") ? "silent"
                        : is_set (peer, "leaving")    ? "leaving"
                                                      : "responding";
    pxi_log (log, PX_LOG_NOTICE, "state", "peer %s at %s: %s, last seen %s ago; slots: %lld%s%s",
             text_of (peer, "name"),
             text_of (peer, "address")[0] ? text_of (peer, "address") : "no address", state,
             pxi_duration_print (number_of (peer, "heard_ms_ago"), heard), number (peer, "slots"),
             is_set (peer, "worker") ? "; runs subtasks for this peer" : "",
             is_set (peer, "master") ? "; sends subtasks to this peer" : "");
}

static void say_job (pxi_log_sink *log, const json_t *job)
{
    char age[PXI_DURATION_SIZE];
    const char *task = text_of (job, "task"), *bystanders = text_of (job, "bystanders");
    pxi_log (log, PX_LOG_NOTICE, "state",
             "job '%s': active for %s; slots: %lld; subtasks waiting: %lld%s%s",
             task[0] ? task : text_of (job, "module"),
             pxi_duration_print (number_of (job, "age_ms"), age), number (job, "slots"),
             number (job, "surplus"), bystanders[0] ? "; " : "", bystanders);
}

static void say_run (pxi_log_sink *log, const json_t *run)
{
    char age[PXI_DURATION_SIZE];
    const char *master = text_of (run, "master_name");
    pxi_log (log, PX_LOG_NOTICE, "state", "running %s for peer %s, for %s so far",
             text_of (run, "task"), master[0] ? master : "itself",
             pxi_duration_print (number_of (run, "age_ms"), age));
}

static void say_all (pxi_log_sink *log, const json_t *array, const char *what,
                     void (*say_one) (pxi_log_sink *log, const json_t *one))
{
    size_t n = json_array_size (array);
    for (size_t i = 0; i < n && i < LINES_MAX; i++)
        say_one (log, json_array_get (array, i));
    if (n > LINES_MAX)
        pxi_log (log, PX_LOG_NOTICE, "state", "and %zu more %s: see peer-top", n - LINES_MAX, what);
}

static void make (pxi_agent *agent, void *argument)
{
    *(pxi_bytes **)argument = pxi_report_make (agent, agent->empty, false, false);
}

void pxi_agent_describe (pxi_agent *agent)
{
    pxi_bytes *answer = NULL;
    pxi_agent_call (agent, make, &answer);
    json_t *peer =
        answer ? json_loadb (pxi_bytes_data (answer), pxi_bytes_size (answer), 0, NULL) : NULL;
    pxi_bytes_release (answer);
    if (!peer) {
        pxi_log (&agent->log, PX_LOG_WARNING, "state", "cannot report the state: out of memory");
        return;
    }
    say_head (&agent->log, peer);
    say_all (&agent->log, json_object_get (peer, "peers"), "peers", say_peer);
    say_all (&agent->log, json_object_get (peer, "jobs"), "jobs", say_job);
    say_all (&agent->log, json_object_get (peer, "runs"), "running tasks", say_run);
    if (text_of (peer, "why")[0])
        pxi_log (&agent->log, PX_LOG_NOTICE, "state", "%s", text_of (peer, "why"));
    json_decref (peer);
}
