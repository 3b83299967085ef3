/* Copies of the descriptions of jobs whose root does not run here: it runs at a peer that monitors may be unable to
 * reach, or it has ended.
 *
 * The peer of a root sends a summary when a worker asks on behalf of a monitor, and once to the daemons when the job
 * ends. Nothing is periodic. A summary may be lost, and lives in memory only. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/mail.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"
#include "wire/id.h"

enum {
    SUMMARIES_MAX = 32, /* of running jobs, and as many of finished ones */
    RECEIVERS_MAX = 32,
    SUMMARY_SIZE_MAX = 32 << 10,
};
#define LISTED_NS PXI_SECOND /* a library may run thousands of shorter jobs in a second */

typedef struct summary {
    pxi_list in_agent; /* the one received last comes last */
    pxi_job_id job;
    uint64_t received_ms, run_ms;
    char task[PXI_FULL_NAME_SIZE], submitter[PXI_NAME_SIZE], user[PX_USER_SIZE];
    pxi_description description;
} summary;

/* ---- keeping --------------------------------------------------------------------------------- */

static bool has_ended (const summary *of)
{
    return of->description.ended_s != 0;
}

static void drop (summary *gone)
{
    pxi_list_remove (&gone->in_agent);
    free (gone);
}

static bool is_expired (const summary *of)
{
    return pxi_clock_ns () / PXI_MS - of->received_ms > PXI_FINISHED_KEPT_MS;
}

static summary *find (const pxi_agent *agent, pxi_job_id job)
{
    return PXI_LIST_FIND (summary, at, in_agent, &agent->look->summaries,
                          pxi_same_job (at->job, job));
}

/* Return how readily a summary is given up: by the number of finished jobs with its user and name. So a periodic job,
 * or a loop in a script, displaces only its own earlier runs. */
static uint32_t redundancy (const pxi_agent *agent, const summary *of)
{
    uint32_t n = 1;
    PXI_LIST_EACH_OF (const summary, at, in_agent, &agent->look->summaries)
        n += has_ended (of) && has_ended (at) && strcmp (at->user, of->user) == 0 &&
             strcmp (at->description.name, of->description.name) == 0;
    return is_expired (of) ? UINT32_MAX : n;
}

/* Takes the summary. */
static void keep (pxi_agent *agent, summary *added)
{
    uint32_t n = 0, most = 0;
    summary *known = find (agent, added->job), *spare = NULL;
    added->received_ms = pxi_clock_ns () / PXI_MS;
    if (has_ended (added) || (known && has_ended (known)))
        agent->look->finished_ms = added->received_ms;
    PXI_LIST_EACH_OF (summary, at, in_agent, &agent->look->summaries) {
        const uint32_t score =
            at != known && has_ended (at) == has_ended (added) ? redundancy (agent, at) : 0;
        n += score > 0;
        spare = score > most ? at : spare;
        most = score > most ? score : most;
    }
    pxi_list_add_last (&agent->look->summaries, &added->in_agent);
    if (known)
        drop (known);
    if (spare && n >= SUMMARIES_MAX)
        drop (spare);
}

bool pxi_summaries_describe (const pxi_agent *agent, pxi_job_id job, pxi_description *to)
{
    const summary *found = find (agent, job);
    if (found)
        *to = found->description;
    return found != NULL;
}

void pxi_summaries_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (summary, at, in_agent, &agent->look->summaries)
        free (at);
}

/* ---- between peers --------------------------------------------------------------------------- */

static json_t *encode (const summary *of, bool with_details)
{
    return PXI_SET (json_object (), {"id", pxi_report_job_id (of->job)},
                    {"name", json_string (of->task)}, {"submitter", json_string (of->submitter)},
                    {"user", json_string (of->user)},
                    {"run_ms", json_integer ((json_int_t)of->run_ms)},
                    {"description", pxi_description_json (&of->description, with_details)});
}

static bool decode (json_t *object, summary *to)
{
    const char *id, *task, *submitter, *user;
    json_int_t run_ms;
    uint64_t secret;
    if (json_unpack (object, "{s:s, s:s, s:s, s:s, s:I}", "id", &id, "name", &task, "submitter",
                     &submitter, "user", &user, "run_ms", &run_ms) != 0)
        return false;
    to->run_ms = run_ms > 0 ? (uint64_t)run_ms : 0;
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

/* Return a summary without its description; NULL = out of memory. */
static summary *summary_new (pxi_agent *agent, const pxi_agent_job *job)
{
    const pxi_roster_entry entry = pxi_roster_of (agent, job);
    summary *made = calloc (1, sizeof *made);
    if (!made)
        return NULL;
    made->job = job->id;
    memcpy (made->task, entry.name, sizeof made->task);
    memcpy (made->submitter, entry.submitter.peer, sizeof made->submitter);
    memcpy (made->user, entry.terms.user, sizeof made->user);
    return made;
}

static void send_summary (pxi_agent *agent, pxi_link link, const summary *sent)
{
    pxi_tell (agent, &(pxi_address){0}, link, PXI_STATUS, PXI_MONITOR_SUMMARY,
              pxi_report_pack (encode (sent, pxi_link_is_trusted (agent, link)), SUMMARY_SIZE_MAX));
}

void pxi_summaries_send (pxi_agent *agent, pxi_link link, const pxi_agent_job *job)
{
    /* A job that was cancelled stays until its tasks have stopped. Its final summary is out already. */
    summary *made = job->root && pxi_root_is_done (job->root) ? NULL : summary_new (agent, job);
    if (!made)
        return;
    pxi_description_of (agent, job, &made->description);
    send_summary (agent, link, made);
    free (made);
}

/* Only open links are used: the submitter is about to exit. */
void pxi_summaries_publish (pxi_agent *agent, const pxi_agent_job *job,
                            const pxi_description *ended, uint64_t begun_ns)
{
    uint32_t n, n_sent = 0;
    summary *made = ended->part_of ? NULL : summary_new (agent, job);
    if (!made)
        return;
    made->description = *ended;
    made->run_ms = begun_ns ? (pxi_clock_ns () - begun_ns) / PXI_MS : 0;
    pxi_peer_look *peers = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n && n_sent < RECEIVERS_MAX; i++) {
        const pxi_peer_record *record = &peers[i].record;
        const pxi_seen *seen = pxi_mail_seen (agent, record->id);
        if (!seen || !seen->link || peers[i].unresponsive || peers[i].leaving ||
            record->flags & PXI_PEER_GUEST || !(record->features & PXI_FEATURE_DESCRIPTIONS))
            continue;
        send_summary (agent, seen->link, made);
        n_sent++;
    }
    free (peers);
    keep (agent, made);
}

void pxi_summaries_end_root (pxi_agent *agent, pxi_root *root, uint32_t code)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    if (!job || root->part_of || root->n_copies)
        return;
    pthread_mutex_lock (&root->lock);
    const bool has_reported = root->description || job->description;
    pthread_mutex_unlock (&root->lock);
    pxi_description *ended = has_reported || pxi_clock_ns () - root->started_ns >= LISTED_NS
                                 ? malloc (sizeof *ended)
                                 : NULL;
    if (!ended)
        return;
    pxi_description_end (agent, job, code, &root->chain, ended);
    pxi_summaries_publish (agent, job, ended, root->started_ns);
    free (ended);
}

/* ---- for monitors ---------------------------------------------------------------------------- */

/* As in peer-jobs, failed tasks do not change the state. An application may cancel its job once it has all results. */
static const char *state_of (const pxi_description *of)
{
    const bool is_complete =
        of->is_reported && of->counts.is_total && of->counts.done == of->counts.known;
    if (of->code == PX_ECANCELLED && !is_complete)
        return "cancelled";
    return of->code != PX_OK && of->code != PX_ECANCELLED ? "failed" : "done";
}

json_t *pxi_summaries_finished (const pxi_agent *agent, bool with_details)
{
    json_t *list = json_array ();
    PXI_LIST_EACH_OF (const summary, at, in_agent, &agent->look->summaries) {
        if (has_ended (at) && !is_expired (at))
            json_array_insert_new (
                list, 0,
                PXI_SET (encode (at, with_details),
                         {"state", json_string (state_of (&at->description))},
                         {"ended_ms", json_integer ((json_int_t)at->received_ms)}));
    }
    return list;
}

static void add_errors (json_t *by_id, const char *prefix, pxi_job_id job,
                        const pxi_description *description, bool with_details)
{
    char id[PXI_ID_SIZE];
    pxi_id_print (job, 0, id);
    if (description->errors[0].summary[0] && strncmp (id, prefix, strlen (prefix)) == 0 &&
        json_object_size (by_id) < PXI_STATUS_SIZE_MAX / SUMMARY_SIZE_MAX)
        json_object_set_new (by_id, id, pxi_description_json (description, with_details));
}

json_t *pxi_summaries_errors (pxi_agent *agent, const char *prefix, bool with_details)
{
    json_t *by_id = json_object ();
    pxi_description *description = malloc (sizeof *description);
    PXI_LIST_EACH_OF (const summary, at, in_agent, &agent->look->summaries) {
        if (!is_expired (at))
            add_errors (by_id, prefix, at->job, &at->description, with_details);
    }
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!description || !pxi_core_root (agent->core, job->id).runs)
            continue;
        pxi_description_of (agent, job, description);
        add_errors (by_id, prefix, job->id, description, with_details);
    }
    free (description);
    return by_id;
}
