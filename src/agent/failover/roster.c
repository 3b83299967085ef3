/* The jobs that this peer knows, for lists of all jobs of the cluster.
 *
 * Each peer that has something of a job tells it: the peer that runs the root, heirs, peers that work for the job, and
 * those that keep its outcome. agent/failover/listing.c joins what they tell. If a peer has lost the master that it
 * worked for, it remembers the job for a while. So a job that nobody runs or can take over is listed as lost.
 *
 * Jobs without copies are known by their runs here. Of a job with copies there is a record as soon as this peer has got
 * its root, or has worked for it. The core says what has become of the root. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/failover/listing.h"
#include "agent/failover/state.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/monitor/status.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/number.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "wire/chain.h"
#include "wire/id.h"

#define PATIENCE_NS (3 * PXI_SECOND) /* time to wait for peers that do not answer */
#define CLOSING_NS (200 * PXI_MS)    /* time that a transport may need to close */
#define LOST_NS (3600 * PXI_SECOND)
enum { RECORDS_MAX = 2 * PXI_KEPT_ROOTS_MAX };

typedef struct record {
    pxi_list in_agent;
    pxi_job_id job;
    uint64_t module; /* key of the root's module; 0 = `name` is set, or the root is not known */
    uint32_t task;
    char name[PXI_FULL_NAME_SIZE];
    pxi_submitter submitter;
    pxi_roster_terms terms;
    /* the peer that this one worked for, until it is gone; and when the work ended */
    uint64_t master, closed_ns;
    uint64_t lost_ns; /* time when the master went silent; 0 = it has not */
    bool is_wait_logged;
} record;

/* ---- records --------------------------------------------------------------------------------- */

static void record_free (pxi_agent *agent, record *gone)
{
    pxi_list_remove (&gone->in_agent);
    agent->lasting->n_records--;
    free (gone);
}

static record *find (const pxi_agent *agent, pxi_job_id job)
{
    return PXI_LIST_FIND (record, at, in_agent, &agent->lasting->records,
                          pxi_same_job (at->job, job));
}

/* Free the oldest record of a job whose root is not here. The core keeps fewer roots than there is room for records. */
static void make_room (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (record, at, in_agent, &agent->lasting->records) {
        if (agent->lasting->n_records < RECORDS_MAX)
            return;
        if (!pxi_core_root (agent->core, at->job).there)
            record_free (agent, at);
    }
}

static pxi_roster_terms terms_of (pxi_job_id job, const pxi_bytes *spec)
{
    pxi_schedule schedule;
    pxi_roster_terms terms = {.label = pxi_spec_label (spec)};
    terms.priority = pxi_spec_owner (spec, terms.user).priority;
    if (pxi_job_is_periodic (job) && pxi_spec_schedule (spec, &schedule)) {
        terms.every_s = schedule.period_s;
        terms.next_s = pxi_periodic_next_s (job, &schedule);
        terms.last = pxi_spec_last (spec);
    }
    return terms;
}

static record *record_new (pxi_agent *agent, pxi_job_id job)
{
    make_room (agent);
    record *made = calloc (1, sizeof *made);
    if (!made)
        return NULL;
    made->job = job;
    pxi_list_add_last (&agent->lasting->records, &made->in_agent);
    agent->lasting->n_records++;
    return made;
}

static record *ensure (pxi_agent *agent, pxi_job_id job, const pxi_bytes *spec)
{
    pxi_submitter submitter;
    record *found = find (agent, job);
    if (!found && pxi_spec_submitter (spec, &submitter) && (found = record_new (agent, job))) {
        found->submitter = submitter;
        found->terms = terms_of (job, spec);
    }
    return found;
}

/* Set the name of the root's task, as soon as the program is here. */
static void name_task (const pxi_agent *agent, record *of)
{
    const pxi_module *module = of->module ? pxi_programs_find (agent, of->module) : NULL;
    if (!module || of->task >= module->n_tasks)
        return;
    snprintf (of->name, sizeof of->name, "%s.%s", module->name, module->task_names[of->task]);
    of->module = 0;
}

void pxi_roster_note (pxi_agent *agent, pxi_job_id job, const pxi_attempt *root)
{
    record *noted = ensure (agent, job, pxi_blobs_get (&agent->blobs, root->blob).first);
    if (!noted)
        return;
    noted->module = root->module;
    noted->task = root->task;
    name_task (agent, noted);
}

void pxi_roster_note_outcome (pxi_agent *agent, pxi_job_id job)
{
    if (!find (agent, job))
        record_new (agent, job);
}

void pxi_roster_closes (pxi_agent *agent, const pxi_agent_job *job)
{
    record *noted = job->masters[0] ? ensure (agent, job->id, job->spec) : NULL;
    if (!noted)
        return;
    noted->master = job->masters[0];
    noted->closed_ns = pxi_clock_ns ();
    if (!noted->name[0] && job->module)
        snprintf (noted->name, sizeof noted->name, "%s", job->module->name);
    pxi_roster_look (agent);
}

/* Return whether an event is recent enough to call a job lost. The job can have ended without this peer, so it may be
 * called lost only while others still know its outcome. Half of that time is for noticing the loss, and half for
 * remembering it. */
static bool is_recent (const pxi_agent *agent, uint64_t at_ns)
{
    uint64_t half_ns = agent->config.outcomes_ns / 2;
    return at_ns && pxi_clock_ns () - at_ns < (half_ns && half_ns < LOST_NS ? half_ns : LOST_NS);
}

void pxi_roster_look (pxi_agent *agent)
{
    uint32_t n = 0;
    bool is_due = PXI_LIST_FIND (const record, at, in_agent, &agent->lasting->records, at->master);
    pxi_peer_look *looks = is_due ? pxi_members_read (agent, &n) : NULL;
    for (uint32_t i = 0; i < n; i++) {
        PXI_LIST_EACH_OF (record, at, in_agent, &agent->lasting->records) {
            if (at->master != looks[i].record.id || !(looks[i].unresponsive || looks[i].leaving))
                continue;
            bool is_lost = !looks[i].leaving && is_recent (agent, at->closed_ns);
            at->lost_ns = is_lost ? pxi_clock_ns () : 0;
            at->master = 0;
        }
    }
    free (looks);
}

void pxi_roster_log_waits (pxi_agent *agent, const char *host)
{
    PXI_LIST_EACH_OF (record, at, in_agent, &agent->lasting->records) {
        char id[PXI_ID_SIZE];
        if (at->is_wait_logged || !pxi_core_root (agent->core, at->job).is_postponed)
            continue;
        at->is_wait_logged = true;
        pxi_id_print (at->job, 0, id);
        pxi_log (
            &agent->log, PX_LOG_WARNING, "jobs",
            "this peer does not continue job %s while a host of another release, such as %s, "
            "may be running it: upgrade or stop the daemon there, or use 'peerd --remove-host'",
            id, host);
    }
}

bool pxi_lasting_init (pxi_agent *agent)
{
    agent->lasting = calloc (1, sizeof *agent->lasting);
    if (!agent->lasting)
        return false;
    pxi_list_init (&agent->lasting->observers);
    pxi_list_init (&agent->lasting->records);
    return true;
}

void pxi_lasting_fini (pxi_agent *agent)
{
    if (!agent->lasting)
        return;
    for (pxi_list *link; (link = pxi_list_first (&agent->lasting->records));)
        record_free (agent, PXI_LIST_ENTRY (link, record, in_agent));
    free (agent->lasting);
}

/* ---- telling --------------------------------------------------------------------------------- */

static uint64_t unix_s (const pxi_agent *agent, uint64_t at_ns)
{
    return (agent->incarnation + at_ns - agent->started_ns) / PXI_SECOND;
}

pxi_submitter pxi_agent_submitter (const pxi_agent *agent)
{
    pxi_submitter submitter = {.unix_s = unix_s (agent, pxi_clock_ns ())};
    memcpy (submitter.peer, agent->name, sizeof submitter.peer);
    return submitter;
}

/* Fill in what the peer of the root has said of a job that runs there. */
static void read_followed (pxi_agent *agent, pxi_roster_entry *entry)
{
    const pxi_followed *said = pxi_follow_find (agent, entry->job);
    if (!said || !said->submitted_ns)
        return;
    entry->done = said->n_done;
    entry->known = said->n_known;
    if (entry->submitter.unix_s)
        return;
    snprintf (entry->name, sizeof entry->name, "%s", said->name);
    snprintf (entry->submitter.peer, sizeof entry->submitter.peer, "%s",
              pxi_mail_name (agent, entry->job.origin));
    entry->submitter.unix_s = unix_s (agent, said->submitted_ns);
}

/* Fill in an entry for a job that has an executor here, or is about to get one. */
static void read_job (pxi_agent *agent, const pxi_agent_job *job, pxi_roster_entry *entry)
{
    const record *known = find (agent, job->id);
    const char *name = known         ? known->name
                       : job->root   ? job->root->full_name
                       : job->module ? job->module->name
                                     : "";
    entry->runs = pxi_core_root (agent->core, job->id).runs;
    if (known)
        entry->submitter = known->submitter;
    else if (!pxi_spec_submitter (job->spec, &entry->submitter) && job->root) {
        entry->submitter = pxi_agent_submitter (agent);
        entry->submitter.unix_s = unix_s (agent, job->root->started_ns);
    }
    snprintf (entry->name, sizeof entry->name, "%s", name);
    entry->job = job->id;
    entry->terms = terms_of (job->id, job->spec);
    entry->starts_s = pxi_starts_at_ns (job) / PXI_SECOND;
    entry->has = entry->starts_s ? "waits" : entry->runs ? "runs" : "works";
    entry->done = job->n_done;
    entry->known = job->n_known;
    if (!entry->runs && !job->root)
        read_followed (agent, entry);
}

/* Return what this peer has of a job whose root runs elsewhere; NULL = nothing. */
static const char *rest_of (pxi_agent *agent, const record *at)
{
    uint32_t code;
    const pxi_root_look root = pxi_core_root (agent->core, at->job);
    const pxi_bytes *outcome =
        pxi_blobs_get (&agent->blobs, pxi_core_outcome (agent->core, at->job)).first;
    if (outcome && pxi_outcome_peek (outcome, &code))
        return code == PX_OK ? "done" : code == PX_ECANCELLED ? "cancelled" : "failed";
    if (root.there)
        return root.runs ? NULL : "keeps";
    return is_recent (agent, at->lost_ns) ? "lost" : NULL;
}

static void read_age (const pxi_agent *agent, pxi_roster_entry *entry)
{
    uint64_t now_s = unix_s (agent, pxi_clock_ns ()), since_s = entry->submitter.unix_s;
    entry->age_ms = since_s && now_s > since_s ? (now_s - since_s) * 1000 : 0;
}

pxi_roster_entry pxi_roster_of (pxi_agent *agent, const pxi_agent_job *job)
{
    pxi_roster_entry entry = {.has = ""};
    read_job (agent, job, &entry);
    read_age (agent, &entry);
    /* The time of submission is in whole seconds, so by itself it gives a new job the age 0. */
    entry.age_ms = pxi_max (entry.age_ms, (pxi_clock_ns () - job->opened_ns) / PXI_MS + 1);
    return entry;
}

static pxi_roster_entry entry_of (const pxi_agent *agent, const record *at, const char *has)
{
    pxi_roster_entry entry = {
        .job = at->job, .has = has, .submitter = at->submitter, .terms = at->terms};
    memcpy (entry.name, at->name, sizeof entry.name);
    read_age (agent, &entry);
    return entry;
}

/* Return true if the executor rests between two subtasks of a job that this peer would not list otherwise. */
static bool rests_unlisted (pxi_agent *agent, const pxi_agent_executor *executor)
{
    return executor->resting && !executor->rest_ns && !executor->is_slot &&
           !pxi_jobs_find (agent, executor->job_id) && !find (agent, executor->job_id) &&
           pxi_core_answers (agent->core, executor->job_id.origin);
}

static pxi_roster_entry entry_of_resting (pxi_agent *agent, const pxi_agent_executor *executor)
{
    pxi_roster_entry entry = {.job = executor->job_id, .has = "works"};
    snprintf (entry.name, sizeof entry.name, "%s", executor->module->name);
    read_followed (agent, &entry);
    read_age (agent, &entry);
    return entry;
}

uint32_t pxi_roster_read (pxi_agent *agent, pxi_roster_entry *entries, uint32_t n_max)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (record, at, in_agent, &agent->lasting->records)
        name_task (agent, at);
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (n++ < n_max)
            entries[n - 1] = pxi_roster_of (agent, job);
    }
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        if (rests_unlisted (agent, executor) && n++ < n_max)
            entries[n - 1] = entry_of_resting (agent, executor);
    }
    PXI_LIST_EACH_OF_SAFE (record, at, in_agent, &agent->lasting->records) {
        const char *rest = rest_of (agent, at);
        if (rest && n++ < n_max) {
            entries[n - 1] = entry_of (agent, at, rest);
        } else if (!rest && !pxi_jobs_find (agent, at->job) &&
                   !is_recent (agent, at->master ? at->closed_ns : 0)) {
            record_free (agent, at);
        }
    }
    return n;
}

/* Another run of the root may have made the outcome: then the details here are not about it. */
static bool describe_outcome (const pxi_agent *agent, pxi_job_id job, const pxi_bytes *outcome,
                              pxi_description *to)
{
    uint32_t code;
    pxi_chain chain;
    if (!pxi_outcome_chain (outcome, &code, &chain))
        return false;
    const bool is_described = (pxi_finished_describe (agent, job, to) && to->code == code) ||
                              pxi_description_parse (chain.description, to);
    pxi_chain_fini (&chain);
    return is_described;
}

bool pxi_roster_describe (pxi_agent *agent, pxi_job_id id, pxi_description *to)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    const pxi_root_look root = pxi_core_root (agent->core, id);
    if (job && root.runs) {
        pxi_description_of (agent, job, to);
        return true;
    }
    const record *known = find (agent, id);
    const pxi_bytes *outcome =
        pxi_blobs_get (&agent->blobs, pxi_core_outcome (agent->core, id)).first;
    if (known && outcome && describe_outcome (agent, id, outcome, to))
        return true;
    const pxi_job_id owner = pxi_sheets_owner (agent, id);
    if (!pxi_same_job (owner, id)) {
        memset (to, 0, sizeof *to);
        to->part_of = owner.number;
        return true;
    }
    if (!known || !known->terms.label.name[0])
        return pxi_summaries_describe (agent, id, to);
    const uint64_t total = root.there ? known->terms.label.total : 0;
    memset (to, 0, sizeof *to);
    memcpy (to->name, known->terms.label.name, sizeof to->name);
    pxi_description_count (to, (pxi_task_counts){total, root.n_finished, 0, total > 0});
    return true;
}

static json_t *tell (const pxi_roster_entry *entry)
{
    char id[PXI_ID_SIZE];
    pxi_id_print (entry->job, 0, id);
    json_t *object = json_pack ("{s:s, s:s, s:s, s:s, s:I}", "id", id, "has", entry->has, "name",
                                entry->name, "submitter", entry->submitter.peer, "since",
                                (json_int_t)entry->submitter.unix_s);
    if (entry->starts_s)
        json_object_set_new (object, "starts", json_integer ((json_int_t)entry->starts_s));
    PXI_SET (object, {"user", json_string (entry->terms.user)},
             {"priority", json_integer (entry->terms.priority)});
    if (entry->terms.every_s)
        PXI_SET (object, {"every", json_integer (entry->terms.every_s)},
                 {"next", json_integer ((json_int_t)(entry->starts_s ? entry->starts_s
                                                                     : entry->terms.next_s))},
                 {"last", json_integer (entry->terms.last.start_s)},
                 {"last_failures", json_integer (entry->terms.last.n_failed)},
                 {"last_failed", json_boolean (entry->terms.last.code != PX_OK)});
    if (entry->runs || entry->known) {
        json_object_set_new (object, "done", json_integer ((json_int_t)entry->done));
        json_object_set_new (object, "known", json_integer ((json_int_t)entry->known));
    }
    return object;
}

json_t *pxi_roster_report (pxi_agent *agent, bool with_details, uint64_t *n_left_out)
{
    json_t *list = json_array ();
    pxi_roster_entry *entries = malloc (PXI_ROSTER_MAX * sizeof *entries);
    uint32_t n = pxi_roster_read (agent, entries, entries ? PXI_ROSTER_MAX : 0);
    uint32_t n_told = !entries ? 0 : n < PXI_ROSTER_MAX ? n : PXI_ROSTER_MAX;
    uint32_t details_left = with_details ? 2 * PXI_DETAILED_MAX : 0; /* so that the answer fits */
    pxi_description *description = malloc (sizeof *description);
    for (uint32_t i = 0; i < n_told; i++) {
        json_t *object = tell (&entries[i]);
        if (description && pxi_roster_describe (agent, entries[i].job, description)) {
            json_object_set_new (object, "description",
                                 pxi_description_json (description, details_left > 0));
            details_left -= details_left && description->errors[0].detail[0];
        }
        json_array_append_new (list, object);
    }
    free (description);
    free (entries);
    *n_left_out = n - n_told;
    return list;
}

/* ---- all jobs of the cluster ----------------------------------------------------------------- */

static void report (pxi_agent *agent, void *argument)
{
    pxi_bytes *question = pxi_bytes_copy (PXI_STATUS_JOBS, strlen (PXI_STATUS_JOBS));
    *(pxi_bytes **)argument = question ? pxi_report_make (agent, question, false, false) : NULL;
    pxi_bytes_release (question);
}

/* Ask the peers that this one knows, and all that they name. */
static px_err ask_others (const pxi_agent *agent, const json_t *own, uint64_t timeout_ns,
                          pxi_listing *listing)
{
    const json_t *peer;
    size_t i;
    const char **addresses = calloc (PXI_VIEW_MAX, sizeof *addresses);
    pxi_status_question question = {.addresses = addresses,
                                    .reach = true,
                                    .key = agent->config.key,
                                    .transport = agent->config.transport,
                                    .about = PXI_STATUS_JOBS,
                                    .timeout_ns = timeout_ns,
                                    .answer = pxi_listing_take,
                                    .context = listing};
    json_array_foreach (json_object_get (own, "peers"), i, peer) {
        const char *address = json_string_value (json_object_get (peer, "address"));
        if (addresses && address && *address && question.n_addresses < PXI_VIEW_MAX)
            addresses[question.n_addresses++] = address;
    }
    px_err err = addresses ? PX_OK : PX_ENOMEM;
    if (question.n_addresses)
        err = pxi_status_collect (&question, NULL, NULL, NULL);
    free (addresses);
    return err == PX_ENOPEER || err == PX_EVERSION ? PX_OK : err; /* no other peer is there */
}

px_err pxi_listing_ask (pxi_agent *agent, uint64_t deadline_ns, pxi_listing *listing)
{
    pxi_bytes *bytes = NULL;
    pxi_agent_call (agent, report, &bytes);
    json_t *own =
        bytes ? json_loadb (pxi_bytes_data (bytes), pxi_bytes_size (bytes), 0, NULL) : NULL;
    uint64_t now_ns = pxi_clock_ns (), left_ns = deadline_ns > now_ns ? deadline_ns - now_ns : 0;
    const uint64_t patience_ns = PATIENCE_NS + agent->excess_ns;
    px_err err = own ? PX_OK : PX_ENOMEM;
    if (own)
        pxi_listing_take (listing, "", own);
    if (own && left_ns > CLOSING_NS)
        err = ask_others (agent, own, left_ns < patience_ns ? left_ns - CLOSING_NS : patience_ns,
                          listing);
    json_decref (own);
    pxi_bytes_release (bytes);
    pxi_listing_join (listing);
    return err == PX_OK && listing->is_out_of_memory ? PX_ENOMEM : err;
}
