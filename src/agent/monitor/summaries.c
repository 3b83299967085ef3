/* Copies of the descriptions of jobs whose root runs at another peer, which monitors may be unable to reach.
 *
 * The peer of a root sends a summary when a worker asks on behalf of a monitor, and to the daemons when the job ends.
 * A daemon then logs a line, and keeps the job among the finished ones. A job that would die with its application
 * is also announced while it runs, at growing intervals. A summary may be lost, and lives in memory only. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/jobs.h"
#include "agent/json.h"
#include "agent/mail.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/print.h"
#include "wire/codec.h"
#include "wire/id.h"

enum {
    SUMMARIES_MAX = 32, /* of running jobs */
    RECEIVERS_MAX = 32,
    SUMMARY_SIZE_MAX = 32 << 10,
};
/* A library may run thousands of short jobs in a second. After a burst, only one in each pause is published. */
#define SHORT_NS PXI_SECOND
#define SHORT_PAUSE_NS (100 * PXI_MS)
#define SHORT_BURST_NS (PXI_ROSTER_MAX * SHORT_PAUSE_NS)
#define ANNOUNCE_MAX_NS (60 * PXI_SECOND)

typedef struct summary {
    pxi_list in_agent; /* the one received last comes last */
    pxi_job_id job;
    uint64_t received_ms, run_ms;
    char task[PXI_FULL_NAME_SIZE], submitter[PXI_NAME_SIZE], user[PX_USER_SIZE];
    uint64_t n_lost;        /* attempts */
    uint64_t n_unpublished; /* short jobs that the submitter has finished just before */
    bool is_tied;           /* the job dies with its submitter. If it has ended, it has died */
    char unused[512];       /* hosts, with their reasons */
    pxi_description description;
} summary;

/* ---- finished jobs --------------------------------------------------------------------------- */

static json_t *encode (const summary *of, bool with_details)
{
    return PXI_SET (json_object (), {"id", pxi_report_job_id (of->job)},
                    {"name", json_string (of->task)}, {"submitter", json_string (of->submitter)},
                    {"user", json_string (of->user)},
                    {"run_ms", json_integer ((json_int_t)of->run_ms)},
                    {"lost", json_integer ((json_int_t)of->n_lost)},
                    {"description", pxi_description_json (&of->description, with_details)});
}

/* All texts of a summary are single lines without control characters, and none has the arguments of a task. */
static void log_end (pxi_agent *agent, const summary *of)
{
    char id[PXI_ID_SIZE], error[96] = "", skipped[96] = "";
    const pxi_description *about = &of->description;
    pxi_id_print (of->job, 0, id);
    if (of->is_tied) /* it may only be suspended, and then gets another line */
        strcpy (error, " (unless its submitter, which does not respond, comes back)");
    else if (about->code != PX_OK && about->code != PX_ECANCELLED)
        pxi_format (error, sizeof error, " (%s)", px_err_text ((px_err)about->code));
    if (of->n_unpublished)
        pxi_format (skipped, sizeof skipped, "; short jobs before it without a line: %" PRIu64,
                    of->n_unpublished);
    pxi_log (&agent->log, PX_LOG_NOTICE, "job",
             "%s '%s' (%s): %s%s, user %s, duration %.1f s, tasks done: %" PRIu64
             ", failures: %" PRIu64 ", lost attempts: %" PRIu64 ", unused hosts: %s%s",
             of->is_tied ? "lost" : "finished", about->name[0] ? about->name : of->task, id,
             pxi_job_state_word (pxi_description_state (about)), error,
             of->user[0] ? of->user : "?", (double)of->run_ms / 1000, about->counts.done,
             about->counts.failed, of->n_lost,
             of->unused[0]      ? of->unused
             : about->unused[0] ? about->unused
                                : "none",
             skipped);
}

/* An application knows how its own jobs have ended, so they leave no line in its log. */
static void finish (pxi_agent *agent, const summary *of)
{
    const pxi_description *about = &of->description;
    const px_job_state state = pxi_description_state (about);
    const pxi_finished_head *known = pxi_finished_find (agent, of->job);
    const bool is_news = !known || known->is_presumed;
    if (is_news && state == PX_JOB_DONE && !about->counts.failed)
        pxi_sheets_forget_failures (agent, of->job, about->is_reported);
    if (is_news && !agent->config.guest && of->job.origin != agent->id)
        log_end (agent, of);
    pxi_finished_head head = {
        .job = of->job, .ended_ms = of->received_ms, .is_presumed = of->is_tied};
    strcpy (head.user, of->user);
    strcpy (head.name, about->name);
    json_t *entry =
        PXI_SET (encode (of, false), {"state", json_string (pxi_job_state_word (state))},
                 {"ended_ms", json_integer ((json_int_t)head.ended_ms)});
    pxi_finished_add (agent, &head, entry, about);
}

/* ---- running jobs ---------------------------------------------------------------------------- */

static void drop (summary *gone)
{
    pxi_list_remove (&gone->in_agent);
    free (gone);
}

static summary *find (const pxi_agent *agent, pxi_job_id job)
{
    return PXI_LIST_FIND (summary, at, in_agent, &agent->look->summaries,
                          pxi_same_job (at->job, job));
}

/* Takes the summary, which replaces the last one of its job. */
static void keep (pxi_agent *agent, summary *added)
{
    uint32_t n = 0;
    summary *spare = find (agent, added->job);
    added->received_ms = pxi_clock_ns () / PXI_MS;
    PXI_LIST_EACH (link, &agent->look->summaries)
        n++;
    PXI_ASSERT (n <= SUMMARIES_MAX);
    if (!spare && n == SUMMARIES_MAX && !added->description.ended_s)
        spare = PXI_LIST_FIRST (summary, in_agent, &agent->look->summaries);
    if (spare)
        drop (spare);
    if (added->description.ended_s) {
        finish (agent, added);
        free (added);
        return;
    }
    const pxi_finished_head *ended = pxi_finished_find (agent, added->job);
    if (ended && ended->is_presumed)
        pxi_finished_remove (agent, added->job);
    pxi_list_add_last (&agent->look->summaries, &added->in_agent);
}

bool pxi_summaries_describe (const pxi_agent *agent, pxi_job_id job, pxi_description *to)
{
    const summary *found = find (agent, job);
    if (found)
        *to = found->description;
    return found || pxi_finished_describe (agent, job, to);
}

/* Return a job of this peer that was running when it was announced last; NULL = none. */
static summary *find_tied (const pxi_agent *agent, uint64_t peer)
{
    return PXI_LIST_FIND (summary, at, in_agent, &agent->look->summaries,
                          at->is_tied && at->job.origin == peer);
}

static void presume_lost (pxi_agent *agent, summary *lost)
{
    char why[PXI_REASON_SIZE];
    pxi_description *about = &lost->description;
    lost->run_ms += pxi_clock_ns () / PXI_MS - lost->received_ms;
    about->ended_s = pxi_agent_submitter (agent).unix_s;
    about->code = PX_ELOST;
    about->running = about->queued = 0;
    memset (about->longest, 0, sizeof about->longest);
    pxi_format (why, sizeof why,
                "its submitter %s has stopped responding: it was killed or suspended, or its host "
                "is down",
                lost->submitter);
    pxi_description_explain_end (about, why);
    pxi_list_remove (&lost->in_agent);
    keep (agent, lost);
}

/* If the submitter was only cut off, its next summary corrects this one. */
void pxi_summaries_look (pxi_agent *agent, const pxi_peer_look *looks, uint32_t n)
{
    for (const pxi_peer_look *look = looks; look < looks + n; look++) {
        summary *running;
        while (look->unresponsive && !look->leaving &&
               (running = find_tied (agent, look->record.id)))
            presume_lost (agent, running);
    }
}

void pxi_summaries_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (summary, at, in_agent, &agent->look->summaries)
        free (at);
}

/* ---- between peers --------------------------------------------------------------------------- */

static bool decode (json_t *object, summary *to)
{
    const char *id, *task, *submitter, *user;
    json_int_t run_ms;
    uint64_t secret;
    if (json_unpack (object, "{s:s, s:s, s:s, s:s, s:I}", "id", &id, "name", &task, "submitter",
                     &submitter, "user", &user, "run_ms", &run_ms) != 0)
        return false;
    to->run_ms = run_ms > 0 ? (uint64_t)run_ms : 0;
    to->n_lost = number_of (object, "lost");
    to->n_unpublished = number_of (object, "unpublished");
    to->is_tied = json_is_true (json_object_get (object, "tied"));
    pxi_description_line (to->unused, sizeof to->unused, text_of (object, "unused"));
    pxi_description_line (to->task, sizeof to->task, task);
    pxi_description_line (to->submitter, sizeof to->submitter, submitter);
    pxi_description_line (to->user, sizeof to->user, user);
    return pxi_id_read (id, &to->job, &secret, NULL) == PX_OK &&
           pxi_description_read (json_object_get (object, "description"), &to->description);
}

void pxi_summaries_receive (pxi_agent *agent, const pxi_bytes *body)
{
    const size_t size = pxi_bytes_size (body);
    summary *added = size <= SUMMARY_SIZE_MAX ? calloc (1, sizeof *added) : NULL;
    json_t *object = added ? json_loadb (pxi_bytes_data (body), size, 0, NULL) : NULL;
    if (object && decode (object, added))
        keep (agent, added);
    else
        free (added);
    json_decref (object);
}

void pxi_summaries_count_lost (pxi_agent *agent, pxi_agent_job *job)
{
    const uint64_t n_new =
        pxi_above (pxi_core_overhead (agent->core, job->id).n_lost, job->reported.n_lost);
    pxi_agent_job *whole = pxi_jobs_find (agent, pxi_sheets_owner (agent, job->id));
    job->reported.n_lost += n_new;
    if (whole)
        whole->n_lost += n_new;
}

/* Return a summary of a job that has `ended` so, or is running if that is NULL. NULL = out of memory. */
static summary *summary_new (pxi_agent *agent, const pxi_agent_job *job,
                             const pxi_description *ended, uint64_t begun_ns)
{
    const pxi_roster_entry entry = pxi_roster_of (agent, job);
    summary *made = calloc (1, sizeof *made);
    char unused[sizeof made->unused];
    if (!made)
        return NULL;
    made->job = job->id;
    memcpy (made->task, entry.name, sizeof made->task);
    memcpy (made->submitter, entry.submitter.peer, sizeof made->submitter);
    memcpy (made->user, entry.terms.user, sizeof made->user);
    made->run_ms = begun_ns ? (pxi_clock_ns () - begun_ns) / PXI_MS : 0;
    made->n_lost = pxi_max (job->n_lost, job->root ? job->root->n_discarded : 0);
    made->is_tied = !ended && job->announce_ns;
    pxi_bystanders_name (agent, job, false, unused, sizeof unused);
    pxi_description_line (made->unused, sizeof made->unused, unused);
    if (ended)
        made->description = *ended;
    else
        pxi_description_of (agent, job, &made->description);
    return made;
}

static void send_summary (pxi_agent *agent, pxi_link link, const summary *sent)
{
    json_t *object =
        PXI_SET (encode (sent, pxi_link_is_trusted (agent, link)),
                 {"unpublished", json_integer ((json_int_t)sent->n_unpublished)},
                 {"tied", json_boolean (sent->is_tied)}, {"unused", json_string (sent->unused)});
    pxi_tell (agent, &(pxi_address){0}, link, PXI_STATUS, PXI_MONITOR_SUMMARY,
              pxi_report_pack (object, SUMMARY_SIZE_MAX));
}

void pxi_summaries_send (pxi_agent *agent, pxi_link link, const pxi_agent_job *job)
{
    /* A job that was cancelled stays until its tasks have stopped. Its final summary is out already. */
    summary *made = job->root && pxi_root_is_done (job->root)
                        ? NULL
                        : summary_new (agent, job, NULL, job->opened_ns);
    if (made)
        send_summary (agent, link, made);
    free (made);
}

/* Only open links are used: the submitter is about to exit. */
static void send_to_daemons (pxi_agent *agent, const summary *made)
{
    uint32_t n, n_sent = 0;
    pxi_peer_look *peers = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n && n_sent < RECEIVERS_MAX; i++) {
        const pxi_peer_record *record = &peers[i].record;
        const pxi_seen *seen = pxi_mail_seen (agent, record->id);
        if (!seen || !seen->link || peers[i].unresponsive || peers[i].leaving ||
            record->flags & PXI_PEER_GUEST)
            continue;
        send_summary (agent, seen->link, made);
        n_sent++;
    }
    free (peers);
}

/* Return whether an application's job is worth a summary. Failed jobs have an allowance that others cannot use up. */
static bool may_publish (pxi_agent *agent, const pxi_agent_job *job, bool has_failed)
{
    const uint64_t now_ns = pxi_clock_ns (), used_ns = pxi_max (agent->look->throttled_ns, now_ns);
    if (job->announce_ns || now_ns - job->opened_ns >= SHORT_NS)
        return true;
    if (used_ns - now_ns >= (has_failed ? 2 : 1) * SHORT_BURST_NS)
        return false;
    agent->look->throttled_ns = used_ns + SHORT_PAUSE_NS;
    return true;
}

void pxi_summaries_announce (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_root *root = job->root;
    const uint64_t now_ns = pxi_clock_ns (), age_ns = now_ns - root->started_ns;
    pxi_summaries_count_lost (agent, job);
    if (root->part_of || root->n_copies || now_ns < job->announce_ns || pxi_root_is_done (root) ||
        !may_publish (agent, job, false))
        return;
    job->announce_ns = now_ns + pxi_min (age_ns, ANNOUNCE_MAX_NS);
    summary *made = summary_new (agent, job, NULL, root->started_ns);
    if (made)
        send_to_daemons (agent, made);
    free (made);
}

void pxi_summaries_publish (pxi_agent *agent, const pxi_agent_job *job,
                            const pxi_description *ended, uint64_t begun_ns)
{
    summary *made = ended->part_of ? NULL : summary_new (agent, job, ended, begun_ns);
    if (!made)
        return;
    made->n_unpublished = agent->look->n_unpublished;
    agent->look->n_unpublished = 0;
    send_to_daemons (agent, made);
    keep (agent, made);
}

void pxi_summaries_end_root (pxi_agent *agent, pxi_root *root, uint32_t code,
                             const pxi_bytes *chain)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    if (!job || root->part_of || root->n_copies)
        return;
    pxi_description *ended =
        may_publish (agent, job, code != PX_OK) ? malloc (sizeof *ended) : NULL;
    agent->look->n_unpublished += !ended;
    if (!ended)
        return;
    pxi_chain decoded;
    if (pxi_chain_decode (chain, &decoded) != PX_OK)
        decoded = (pxi_chain){0};
    pxi_description_end (agent, job, code, &decoded, ended);
    pxi_summaries_publish (agent, job, ended, root->started_ns);
    pxi_transport_hold (agent->transport, false);
    pxi_transport_flush (agent->transport);
    pxi_chain_fini (&decoded);
    free (ended);
}

/* ---- for monitors ---------------------------------------------------------------------------- */

/* An answer to PXI_STATUS_ERRORS. */
typedef struct errors {
    json_t *by_id;
    const char *prefix;
    bool with_details;
} errors;

static void add_errors (void *context, pxi_job_id job, const pxi_description *description)
{
    const errors *to = context;
    char id[PXI_ID_SIZE];
    pxi_id_print (job, 0, id);
    if (description->errors[0].summary[0] && strncmp (id, to->prefix, strlen (to->prefix)) == 0 &&
        json_object_size (to->by_id) < PXI_STATUS_SIZE_MAX / SUMMARY_SIZE_MAX)
        json_object_set_new (to->by_id, id, pxi_description_json (description, to->with_details));
}

json_t *pxi_summaries_errors (pxi_agent *agent, const char *prefix, bool with_details)
{
    errors found = {json_object (), prefix, with_details};
    pxi_description *description = malloc (sizeof *description);
    if (!description)
        return found.by_id;
    PXI_LIST_EACH_OF (const summary, at, in_agent, &agent->look->summaries) {
        if (pxi_clock_ns () / PXI_MS - at->received_ms <= PXI_FINISHED_KEPT_MS)
            add_errors (&found, at->job, &at->description);
    }
    pxi_finished_visit (agent, description, add_errors, &found);
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!pxi_core_root (agent->core, job->id).runs)
            continue;
        pxi_description_of (agent, job, description);
        add_errors (&found, job->id, description);
    }
    free (description);
    return found.by_id;
}
