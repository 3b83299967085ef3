/* A job's own reports count if it makes any, and otherwise its subtasks. Only this peer knows how many tasks have
 * started, so it divides the unfinished ones into running and queued. */
#include "agent/description.h"

#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/monitor/idle.h"
#include "agent/monitor/levels.h"
#include "agent/monitor/monitor.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/sized.h"

static px_err take (pxi_description **to, const pxi_task_report *report)
{
    if (!*to && !(*to = calloc (1, sizeof **to)))
        return PX_ENOMEM;
    if (report->counts.done > (*to)->counts.done)
        (*to)->advanced_ns = pxi_clock_ns ();
    pxi_description_take (*to, report);
    return PX_OK;
}

px_err pxi_description_report (pxi_root *root, const px_report *report)
{
    pxi_task_report copy;
    if (!pxi_task_report_fill (&copy, report))
        return PX_EINVAL;
    pthread_mutex_lock (&root->lock);
    px_err err = take (&root->description, &copy);
    if (err == PX_OK && PXI_HAS (report, name) && report->name)
        pxi_description_line (root->description->name, sizeof root->description->name,
                              report->name);
    if (err == PX_OK && PXI_HAS (report, unused)) {
        root->n_discarded = report->discarded;
        pxi_description_line (root->description->unused, sizeof root->description->unused,
                              report->unused ? report->unused : "");
    }
    pthread_mutex_unlock (&root->lock);
    return err;
}

px_err pxi_description_report_running (pxi_root *root, const px_running *units, size_t n_units)
{
    pthread_mutex_lock (&root->lock);
    pxi_description *to = root->description ? root->description : calloc (1, sizeof *to);
    if ((root->description = to))
        memset (to->longest, 0, sizeof to->longest);
    for (size_t i = 0; to && i < n_units; i++)
        pxi_description_add_running (to, &units[i]);
    pthread_mutex_unlock (&root->lock);
    return to ? PX_OK : PX_ENOMEM;
}

void pxi_description_hear (pxi_agent_job *job, const pxi_bytes *report)
{
    pxi_task_report copy = {0};
    if (!job || !pxi_bytes_size (report))
        return;
    memcpy (&copy, pxi_bytes_data (report), pxi_min (pxi_bytes_size (report), sizeof copy));
    take (&job->description, &copy);
}

static uint64_t count_running (pxi_agent *agent, const pxi_agent_job *job)
{
    uint64_t n = 0;
    PXI_LIST_EACH_OF (const pxi_agent_job, part, in_agent, &agent->all_jobs)
        n += pxi_jobs_is_within (part, job) ? pxi_idle_count_started (agent, part->id) : 0;
    return n;
}

/* Return a time that no finished task has exceeded. If none was measured, that is the time until the last one ended. */
static uint64_t find_usual_ns (const pxi_agent_job *job, const pxi_description *of)
{
    const uint64_t advanced_ns = of->is_reported ? of->advanced_ns : job->advanced_ns;
    return of->run_max_ns ? of->run_max_ns : pxi_above (advanced_ns, job->opened_ns);
}

static void describe_counts (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to)
{
    pxi_root *root = job->root;
    const pxi_job_label label = root ? root->label : pxi_spec_label (job->spec);
    memset (to, 0, sizeof *to);
    if (job->description)
        *to = *job->description;
    if (root) {
        pthread_mutex_lock (&root->lock);
        if (root->description)
            *to = *root->description;
        pthread_mutex_unlock (&root->lock);
        to->part_of = root->part_of;
    }
    if (root && root->module && root->module->is_builtin)
        pxi_levels_describe (pxi_levels_shown (agent), agent->name, to);
    if (!to->name[0])
        memcpy (to->name, label.name, sizeof to->name);
    if (!to->is_reported)
        pxi_description_count (to,
                               (pxi_task_counts){pxi_max (job->n_known, label.total), job->n_done,
                                                 0, label.total && job->n_known <= label.total});
}

void pxi_description_of (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to)
{
    describe_counts (agent, job, to);
    const uint64_t n_left = to->counts.known - to->counts.done,
                   n_running = count_running (agent, job);
    to->running = pxi_min (n_running, n_left);
    to->queued = n_left - to->running;
    if (!to->longest[0].task.run_ns && !to->n_loops && n_running)
        pxi_longest_describe (agent, job, to);
    pxi_description_mark_stragglers (to, find_usual_ns (job, to));
    pxi_idle_describe (agent, job, to);
}

/* Add the failures that have no cause below them, and return their number. */
static uint64_t add_failures (pxi_description *to, const pxi_chain *chain)
{
    uint64_t n = 0;
    for (size_t i = 0; i < chain->n_failures; i++) {
        const px_failure *failure = &chain->failures[i];
        if (i + 1 < chain->n_failures && failure[1].level > failure->level)
            continue;
        pxi_task_error error = {.task.number = failure->index + 1, .at_s = to->ended_s};
        pxi_format (error.task.peer, sizeof error.task.peer, "%s", failure->peer);
        pxi_format (error.summary, sizeof error.summary, "%s: %s", failure->task,
                    px_err_text (failure->code));
        pxi_format (error.detail, sizeof error.detail, "%s", failure->message);
        pxi_description_add (to, &error);
        n++;
    }
    return n;
}

void pxi_description_end (pxi_agent *agent, const pxi_agent_job *job, uint32_t code,
                          const pxi_chain *chain, pxi_description *to)
{
    describe_counts (agent, job, to);
    memset (to->longest, 0, sizeof to->longest);
    to->ended_s = pxi_clock_unix_ns () / PXI_SECOND;
    to->code = code;
    char unused[sizeof to->unused];
    pxi_bystanders_name (agent, job, true, unused, sizeof unused);
    if (*unused)
        pxi_description_line (to->unused, sizeof to->unused, unused);
    const uint64_t n_failed = code == PX_OK || code == PX_ECANCELLED ? 0 : add_failures (to, chain);
    if (code == PX_OK && !to->counts.failed) /* each error was followed by a successful retry */
        memset (to->errors, 0, sizeof to->errors);
    pxi_description_explain_end (to, job->ended_why);
    if (to->is_reported)
        return;
    uint64_t n_tasks = 0; /* with the root; exact, unlike the last progress */
    for (size_t i = 0; i < chain->n_shares; i++)
        n_tasks += chain->shares[i].subtasks;
    const uint64_t n_done = pxi_max (to->counts.done, pxi_above (n_tasks, 1));
    pxi_description_count (to, (pxi_task_counts){code == PX_OK ? n_done : to->counts.known, n_done,
                                                 n_failed, code == PX_OK || to->counts.is_total});
}
