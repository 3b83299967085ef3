/* The finished jobs that this peer knows, for all views. They live in memory only.
 *
 * A job is kept as its entry of `finished` (agent/monitor/status.h). Three limits apply: to all jobs, to those that the
 * answers about activity show, and to those that keep the details of their errors. Each limit drops the job with the
 * most successors of the same user and name, so a periodic job, or a loop in a script, displaces only its own runs. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/description.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"

enum { SHOWN_MAX = 32 };

typedef struct finished {
    pxi_list in_agent; /* the latest comes first */
    pxi_finished_head head;
    uint32_t n_later; /* jobs with the same user and name */
    bool is_shown;    /* in answers about activity */
    char *details;    /* the description with the details of its errors; NULL = `entry` has all */
    char *entry;
} finished;

static void drop (finished *gone)
{
    pxi_list_remove (&gone->in_agent);
    free (gone->details);
    free (gone->entry);
    free (gone);
}

static finished *find (const pxi_agent *agent, pxi_job_id job)
{
    return PXI_LIST_FIND (finished, at, in_agent, &agent->look->finished,
                          pxi_same_job (at->head.job, job));
}

static uint64_t age_ms (const finished *of)
{
    return pxi_clock_ns () / PXI_MS - of->head.ended_ms;
}

/* Return whether peer-top and the dashboard list the job. */
static bool is_recent (const finished *of)
{
    return of->is_shown && age_ms (of) <= PXI_FINISHED_KEPT_MS;
}

/* Return whether peer-jobs lists the job. */
static bool is_listed (const pxi_agent *agent, const finished *of)
{
    const uint64_t kept_ns = agent->config.outcomes_ns ? agent->config.outcomes_ns : PXI_OUTCOME_NS;
    return is_recent (of) || age_ms (of) <= kept_ns / PXI_MS;
}

/* ---- limits ---------------------------------------------------------------------------------- */

/* The jobs that count against one limit, and the one to give up. */
typedef struct quota {
    uint32_t n;
    finished *spare;
} quota;

/* Jobs are counted from the latest to the oldest, so the oldest one wins a tie. */
static void count (quota *to, finished *job, bool is_expired)
{
    to->n++;
    if (!to->spare || is_expired || job->n_later >= to->spare->n_later)
        to->spare = job;
}

/* An application's peer keeps only the jobs that it shows. */
static void apply_limits (pxi_agent *agent)
{
    quota all = {0}, shown = {0}, detailed = {0};
    PXI_LIST_EACH_OF (finished, at, in_agent, &agent->look->finished) {
        count (&all, at, !is_listed (agent, at));
        if (at->is_shown)
            count (&shown, at, !is_recent (at));
        if (at->details)
            count (&detailed, at, !is_listed (agent, at));
    }
    PXI_ASSERT (all.n <= PXI_ROSTER_MAX + 1);
    PXI_ASSERT (shown.n <= SHOWN_MAX + 1);
    if (detailed.n > PXI_DETAILED_MAX) {
        free (detailed.spare->details);
        detailed.spare->details = NULL;
    }
    if (shown.n > SHOWN_MAX)
        shown.spare->is_shown = false;
    if (shown.n > SHOWN_MAX && agent->config.guest) {
        drop (shown.spare);
    } else if (all.n > PXI_ROSTER_MAX) {
        agent->look->n_evicted = is_listed (agent, all.spare) ? agent->look->n_evicted + 1 : 0;
        drop (all.spare);
    }
}

/* ---- changes --------------------------------------------------------------------------------- */

static bool has_details (const pxi_description *of)
{
    size_t i = 0;
    while (i < PXI_DESCRIBED_MAX && !*of->errors[i].detail)
        i++;
    return i < PXI_DESCRIBED_MAX;
}

void pxi_finished_add (pxi_agent *agent, const pxi_finished_head *head, json_t *entry,
                       const pxi_description *description)
{
    finished *added = calloc (1, sizeof *added);
    char *text = added ? json_dumps (entry, JSON_COMPACT) : NULL;
    json_decref (entry);
    PXI_ASSERT (description->ended_s);
    if (!text) {
        free (added);
        return;
    }
    *added = (finished){.head = *head, .is_shown = true, .entry = text};
    added->details = has_details (description) ? pxi_description_print (description, true) : NULL;
    pxi_finished_remove (agent, head->job);
    PXI_LIST_EACH_OF (finished, at, in_agent, &agent->look->finished)
        at->n_later += !strcmp (at->head.name, head->name) && !strcmp (at->head.user, head->user);
    pxi_list_add_first (&agent->look->finished, &added->in_agent);
    agent->look->finished_ms = head->ended_ms;
    apply_limits (agent);
}

void pxi_finished_remove (pxi_agent *agent, pxi_job_id job)
{
    finished *gone = find (agent, job);
    if (!gone)
        return;
    drop (gone);
    agent->look->finished_ms = pxi_clock_ns () / PXI_MS;
}

void pxi_finished_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (finished, at, in_agent, &agent->look->finished)
        drop (at);
}

/* ---- for monitors ---------------------------------------------------------------------------- */

const pxi_finished_head *pxi_finished_find (const pxi_agent *agent, pxi_job_id job)
{
    const finished *found = find (agent, job);
    return found ? &found->head : NULL;
}

static json_t *decode (const finished *of, bool with_details)
{
    json_t *entry = json_loads (of->entry, 0, NULL);
    if (with_details && of->details)
        json_object_set_new (entry, "description", json_loads (of->details, 0, NULL));
    return entry;
}

static bool describe (const finished *of, pxi_description *to)
{
    json_t *entry = decode (of, true);
    const bool is_valid = pxi_description_read (json_object_get (entry, "description"), to);
    json_decref (entry);
    return is_valid;
}

bool pxi_finished_describe (const pxi_agent *agent, pxi_job_id job, pxi_description *to)
{
    const finished *found = find (agent, job);
    return found && describe (found, to);
}

void pxi_finished_visit (const pxi_agent *agent, pxi_description *buffer, pxi_described_fn *visit,
                         void *context)
{
    PXI_LIST_EACH_OF (const finished, at, in_agent, &agent->look->finished) {
        if (is_recent (at) && describe (at, buffer))
            visit (context, at->head.job, buffer);
    }
}

json_t *pxi_finished_recent (const pxi_agent *agent)
{
    json_t *list = json_array ();
    PXI_LIST_EACH_OF (const finished, at, in_agent, &agent->look->finished) {
        if (is_recent (at))
            json_array_append_new (list, decode (at, false));
    }
    return list;
}

json_t *pxi_finished_history (const pxi_agent *agent, bool with_details)
{
    json_t *list = json_array ();
    uint64_t n_left_out = agent->look->n_evicted;
    size_t size = 1024; /* for the other members of the answer */
    PXI_LIST_EACH_OF (const finished, at, in_agent, &agent->look->finished) {
        size += strlen (at->entry) + 1 + (at->details ? strlen (at->details) : 0);
        if (!is_listed (agent, at))
            n_left_out = 0; /* there is room again */
        else if (size < PXI_STATUS_SIZE_MAX)
            json_array_append_new (list, decode (at, with_details));
        else
            n_left_out++;
    }
    return PXI_SET (json_object (), {"finished", list},
                    {"finished_left_out", json_integer ((json_int_t)n_left_out)});
}
