/* Tells applications how far their running jobs are, whether other peers can go on with them, and if too few peers can
 * run them. */
#include "agent/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/failover/failover.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/monitor/idle.h"
#include "agent/monitor/monitor.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/fixed.h"
#include "base/number.h"
#include "base/print.h"
#include "core/queued.h"

enum { AWAY_MAX = 4096 };          /* attempts looked at */
#define WAITS_NS (10 * PXI_SECOND) /* until an application hears that its job waits for hosts */
#define STEADY_NS (500 * PXI_MS) /* between two updates while all jobs keep their remote attempts */

static void count_away (pxi_agent *agent, pxi_job_id id, const pxi_away_look *looks, uint32_t n,
                        px_job_progress *progress)
{
    uint64_t peers[PXI_SHARES_MAX];
    uint32_t n_peers = 0;
    progress->attempts_away = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (!pxi_same_job (looks[i].job, id) || looks[i].peer == agent->id)
            continue;
        progress->attempts_away++;
        uint32_t at = 0;
        while (at < n_peers && peers[at] != looks[i].peer)
            at++;
        if (at == n_peers && n_peers < PXI_SHARES_MAX)
            peers[n_peers++] = looks[i].peer;
    }
    progress->peers_working = n_peers;
}

px_job_progress pxi_progress_of (pxi_agent *agent, const pxi_agent_job *job)
{
    px_job_progress progress = {.size = sizeof progress,
                                .subtasks_known = job->n_known,
                                .subtasks_done = job->n_done,
                                .redone = job->redone};
    pxi_away_look *looks = malloc (AWAY_MAX * sizeof *looks);
    uint32_t n = looks ? pxi_core_away (agent->core, looks, AWAY_MAX) : 0;
    count_away (agent, job->id, looks, n < AWAY_MAX ? n : AWAY_MAX, &progress);
    free (looks);
    return progress;
}

/* Return what follows the first term of a need, if that keeps the tasks from this peer, as peer-run adds it; else NULL.
 * The user's constraint comes next, and then a blank. */
static const char *after_absence (const pxi_agent *agent, const char *need)
{
    char term[sizeof "name!= " + PXI_NAME_SIZE];
    const size_t size = (size_t)pxi_format (term, sizeof term, "name!=%s ", agent->name);
    return strncmp (need, term, size) == 0 ? need + size : NULL;
}

/* Write that no host fits what the job needs, and what the nearest ones have. `root` is NULL if the job's application
 * has left it alone. */
static void print_unfit (pxi_agent *agent, const pxi_root *root, uint64_t nearest, char *text,
                         size_t size)
{
    if (!root) {
        snprintf (text, size,
                  "the peer that submitted the job has left, and no reachable host matches the "
                  "job's constraints");
        return;
    }
    if (root->is_only_absent) {
        snprintf (text, size,
                  "no other host can run the job, and it may not run on this host: add a host that "
                  "can run it");
        return;
    }
    char here[PX_BYSTANDER_WHY_SIZE];
    const px_reason *there =
        nearest ? pxi_reasons_find (agent, nearest, pxi_need_key (root->need)) : NULL;
    const char *typed = after_absence (agent, root->need);
    if (typed && (!*typed || *typed == ' ')) { /* there is no constraint to explain */
        *text = '\0';
        return;
    }
    const char *need =
        typed && pxi_need_distance (typed, agent->facts ? agent->facts : "") ? typed : root->need;
    pxi_need_explain (need, agent->facts ? agent->facts : "", here, sizeof here);
    size_t length =
        (size_t)snprintf (text, size, "--need '%s' matches no host: this host has %s", need, here);
    if (there && length < size)
        snprintf (text + length, size - length, ", and the closest match, %s, has %s",
                  pxi_mail_name (agent, nearest), there->detail);
}

/* ---- hosts that are yet to come ---------------------------------------------------------------- */

typedef struct expectation {
    bool are_starting, are_elastic;
    const char *why_not;
} expectation;

/* Subtasks with resources wait in the core, and so are no surplus of their executor. */
static bool awaits_resources (const pxi_agent *agent, const pxi_agent_job *job)
{
    return job->has_resources && pxi_core_resources (agent->core).n_waiting;
}

static void expect (pxi_agent *agent, void *argument)
{
    const expectation *of = argument;
    agent->has_elastic_hosts = of->are_elastic;
    agent->has_starting_hosts = of->are_starting;
    pthread_mutex_lock (&agent->lock);
    agent->expects_hosts = of->are_starting || of->are_elastic;
    pthread_mutex_unlock (&agent->lock);
    pxi_core_expect_hosts (agent->core, of->are_starting);
    pxi_format (agent->why_no_hosts, sizeof agent->why_no_hosts, "%s", of->why_not);
    /* The user's own hosts can wait out a network pause. Hosts on demand are replaced instead. */
    pxi_core_set_patience (agent->core, of->are_elastic ? 0 : PXI_PATIENCE_NS);
}

void pxi_agent_expect_hosts (pxi_agent *agent, bool are_starting, bool are_elastic,
                             const char *why_not)
{
    pxi_agent_call (agent, expect, &(expectation){are_starting, are_elastic, why_not});
}

/* Hosts on demand are alike: if one has refused the job, more of them are no use. A host of another
 * version is none of them. */
static bool awaits_hosts (pxi_agent *agent, const pxi_agent_job *job)
{
    uint32_t n = 0, n_there;
    bool awaits = agent->has_elastic_hosts && job->root;
    pxi_unused *all = awaits ? pxi_bystanders_look (agent, job->root, &n, &n_there) : NULL;
    for (uint32_t i = 0; all && i < n; i++) {
        const px_bystander_cause cause = all[i].peer.cause;
        awaits &= cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE ||
                  cause == PX_BYSTANDER_SILENT || cause == PX_BYSTANDER_UNMET ||
                  cause == PX_BYSTANDER_OLDER;
    }
    free (all);
    return awaits || agent->has_starting_hosts;
}

/* ---- jobs that lack hosts ---------------------------------------------------------------------- */

/* Return true if tasks wait for hosts that peer-up has given up on. Hosts that have left are then not waited for. */
static bool is_stranded (pxi_agent *agent, const pxi_agent_job *job)
{
    uint32_t n = 0, i = 0;
    uint64_t nearest;
    pxi_queued_look queued;
    if (!agent->why_no_hosts[0] || !job->root || pxi_core_fits (agent->core, job->id, &nearest))
        return false;
    pxi_peer_look *peers = pxi_members_read (agent, &n);
    while (i < n && (peers[i].record.flags & PXI_PEER_GUEST || peers[i].unresponsive ||
                     peers[i].leaving || peers[i].left))
        i++;
    free (peers);
    pxi_core_queued (agent->core, job->id, job->surplus, &queued);
    return i == n && queued.n_all;
}

/* Return true if the job was cancelled, because too few peers can run it. */
static bool lacks_peers (pxi_agent *agent, pxi_agent_job *job)
{
    char message[PX_WHY_SIZE];
    uint32_t n_able;
    uint64_t nearest;
    const bool is_between_runs =
        !job->root && pxi_job_is_periodic (job->id) && pxi_starts_at_ns (job);
    /* A job stays here after its root has ended, until its last attempts are over. */
    const bool has_ended =
        job->root ? pxi_root_is_done (job->root) : !pxi_core_root (agent->core, job->id).there;
    if (is_between_runs || job->ended_as != PX_OK || has_ended ||
        (pxi_core_has_wanted (agent->core, pxi_clock_ns (), job->id, &n_able) &&
         !is_stranded (agent, job)) ||
        awaits_hosts (agent, job))
        return false;
    if (agent->why_no_hosts[0])
        pxi_format (message, sizeof message, "%s", agent->why_no_hosts);
    else if (!n_able && !pxi_core_fits (agent->core, job->id, &nearest))
        print_unfit (agent, job->root, nearest, message, sizeof message);
    else
        snprintf (message, sizeof message,
                  "too few other peers can run the program: %" PRIu32 " required, %" PRIu32
                  " found",
                  job->root ? job->root->n_wanted : 1, n_able);
    pxi_log (&agent->log, PX_LOG_ERROR, "want", "%s",
             *message ? message : px_err_text (PX_ENOBODY));
    pxi_jobs_end (agent, job, PX_ENOBODY, message);
    return true;
}

static void renew_why (pxi_agent *agent, pxi_root *root)
{
    char why[sizeof root->why];
    if (pxi_clock_ns () < pxi_max (root->why_ns, root->started_ns) + PXI_SECOND)
        return;
    pxi_idle_explain_job (agent, root->id, why, sizeof why);
    pthread_mutex_lock (&root->lock);
    strcpy (root->why, why);
    root->why_ns = pxi_clock_ns ();
    pthread_mutex_unlock (&root->lock);
}

/* Tell people if a job waits for hosts. The owner may have paused the only one that fits: that ends by itself. */
static void tell_waits (pxi_agent *agent, pxi_agent_job *job)
{
    uint64_t nearest, now_ns = pxi_clock_ns ();
    const bool lacks_resources = !job->active && awaits_resources (agent, job);
    bool waits =
        !job->root->progress.attempts_away &&
        (lacks_resources || (job->surplus && !pxi_core_fits (agent->core, job->id, &nearest)));
    if (!waits || !job->helped_ns)
        job->helped_ns = now_ns;
    const uint64_t patience_ns = lacks_resources ? 0 : pxi_fixed_patience_ns ();
    if (job->helped_ns == UINT64_MAX || now_ns - job->helped_ns < WAITS_NS + patience_ns)
        return;
    job->helped_ns = UINT64_MAX;
    if (agent->has_elastic_hosts || agent->has_starting_hosts || job->root->is_only_absent)
        pxi_log (&agent->log, PX_LOG_WARNING, "cluster",
                 "job '%s' waits for hosts, which are busy or still starting",
                 job->root->full_name);
    else
        pxi_log (&agent->log, PX_LOG_WARNING, "cluster", "job '%s' waits: %s", job->root->full_name,
                 job->root->why);
}

/* Restore the best known branch number if the job has lost all the time that its trial may cost. */
static void end_slow_trial (pxi_agent *agent, const pxi_agent_job *job)
{
    pxi_fallback *fallback = &job->root->fallback;
    if (!fallback->point)
        return;
    const double behind_ns = (double)(pxi_clock_ns () - job->root->started_ns) -
                             fallback->subtask_ns * (double)job->n_done;
    const double expected_ns = fallback->subtask_ns * (double)job->n_known;
    if (behind_ns <= fallback->allowed_ns ||
        behind_ns <= fallback->base_ns + fallback->share * expected_ns)
        return;
    pxi_event event = {
        .kind = PXI_EV_NUMBER, .job = job->id, .token = fallback->point, .count = fallback->number};
    fallback->point = 0;
    pxi_agent_step (agent, &event);
}

/* Count the heirs of a job: an application that leaves it alone waits for the first one. */
void pxi_progress_tell_heirs (pxi_agent *agent, pxi_job_id id)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    if (!job || !job->root)
        return;
    const uint32_t n_heirs = job->root->n_copies ? pxi_core_root (agent->core, id).n_heirs : 0;
    const bool is_checked = n_heirs && pxi_durability_check (agent, job->root, true);
    pthread_mutex_lock (&job->root->lock);
    job->root->is_checked |= is_checked;
    job->root->n_heirs = n_heirs;
    if (job->root->n_heirs)
        pthread_cond_broadcast (&job->root->changed);
    pthread_mutex_unlock (&job->root->lock);
}

/* Look at jobs whose application is elsewhere, or gone, if they need other hosts. */
void pxi_progress_watch_left (pxi_agent *agent)
{
    uint64_t nearest;
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (job->root || !pxi_core_root (agent->core, job->id).runs ||
            pxi_core_fits (agent->core, job->id, &nearest))
            continue;
        pxi_agent_alarm_after (agent, &agent->progress, pxi_progress_alarm, agent, PXI_SECOND);
        return;
    }
}

void pxi_progress_alarm (pxi_agent *agent, void *unused)
{
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (lacks_peers (agent,
                         job)) /* this has changed the list: the others have their turn later */
            break;
    }
    /* threads of this process report progress; an executor process looks after its own */
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        if (executor->port && executor->port->ops->hurry)
            executor->port->ops->hurry (executor->port);
    }
    if (!agent->n_roots)
        pxi_progress_watch_left (agent);
    pxi_away_look *looks = agent->n_roots ? malloc (AWAY_MAX * sizeof *looks) : NULL;
    if (!looks)
        return;
    uint32_t n = pxi_core_away (agent->core, looks, AWAY_MAX);
    n = n < AWAY_MAX ? n : AWAY_MAX;
    bool is_steady = true;
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!job->root)
            continue;
        pthread_mutex_lock (&job->root->lock);
        const uint64_t n_before = job->root->progress.attempts_away;
        count_away (agent, job->id, looks, n, &job->root->progress);
        is_steady &= n_before && n_before == job->root->progress.attempts_away &&
                     !job->root->fallback.point &&
                     pxi_clock_ns () > job->root->started_ns + PXI_SECOND;
        job->root->progress.redone = job->redone;
        pthread_mutex_unlock (&job->root->lock);
        renew_why (agent, job->root);
        tell_waits (agent, job);
        pxi_summaries_announce (agent, job);
        end_slow_trial (agent, job);
        pxi_progress_tell_heirs (agent, job->id); /* one may be lost */
    }
    free (looks);
    pxi_agent_alarm_after (agent, &agent->progress, pxi_progress_alarm, agent,
                           is_steady ? STEADY_NS : PXI_PROGRESS_NS);
}
