/* Joins the answers of all peers to one list of jobs.
 *
 * An outcome counts more than a running root, a running root more than a copy of it, and a copy more than subtasks. The
 * answer of a peer that has lost its master of a job counts least: if no other peer has anything, the job is lost.
 *
 * This file checks the answers, because they end up on terminals. */
#include "agent/failover/listing.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/description.h"
#include "agent/json.h"
#include "agent/monitor/status.h"
#include "base/number.h"
#include "wire/id.h"
#include "wire/text.h"

enum { FIRST_ROOM = 256, JOBS_MAX = 1 << 20 };

typedef struct pxi_listed_job {
    px_job_info info;
    json_t *description; /* NULL = none */
    bool is_summary;     /* from PXI_STATUS_FINISHED */
    uint32_t weight;     /* place in `parts`, from 1 */
    uint32_t order;      /* by which equal entries of one job are sorted */
} pxi_listed_job;

/* Words by which a peer says what it has of a job, the least first, and the state that the job is in. */
static const struct {
    const char *name;
    px_job_state state;
} parts[] = {
    {"lost", PX_JOB_LOST},     {"works", PX_JOB_RUNNING}, {"keeps", PX_JOB_RUNNING},
    {"waits", PX_JOB_WAITING}, {"runs", PX_JOB_RUNNING},  {"cancelled", PX_JOB_CANCELLED},
    {"failed", PX_JOB_FAILED}, {"done", PX_JOB_DONE},
};
enum { N_PARTS = sizeof parts / sizeof *parts };

uint32_t pxi_listing_weigh (const char *has, px_job_state *state)
{
    uint32_t weight = N_PARTS;
    while (weight && strcmp (parts[weight - 1].name, has) != 0)
        weight--;
    if (weight && state)
        *state = parts[weight - 1].state;
    return weight;
}

/* ---- taking ---------------------------------------------------------------------------------- */

/* Copy text that fits a line of a terminal. */
static void copy_text (char *to, size_t size, const char *from)
{
    pxi_text_clean (to, size - 1, from, strlen (from));
    for (; *to; to++) {
        if (*to == '\n' || *to == '\t')
            *to = '?';
    }
}

static pxi_listed_job *new_entry (pxi_listing *listing)
{
    if (listing->n == listing->n_max) {
        uint32_t n_max = listing->n_max ? 2 * listing->n_max : FIRST_ROOM;
        pxi_listed_job *larger =
            n_max <= JOBS_MAX ? realloc (listing->jobs, n_max * sizeof *larger) : NULL;
        if (!larger) {
            listing->is_out_of_memory = true;
            return NULL;
        }
        listing->jobs = larger;
        listing->n_max = n_max;
    }
    pxi_listed_job *added = &listing->jobs[listing->n];
    *added = (pxi_listed_job){.info = {.size = sizeof added->info}, .order = listing->n};
    return added;
}

static void take_schedule (px_job_info *to, const json_t *entry)
{
    to->every_s = number_of (entry, "every");
    to->next_s = number_of (entry, "next");
    to->last_s = number_of (entry, "last");
    to->last_failed = number_of (entry, "last_failures");
    if (to->last_s)
        to->last_state =
            json_is_true (json_object_get (entry, "last_failed")) ? PX_JOB_FAILED : PX_JOB_DONE;
}

/* An heir knows only the name and the total, so a description that comes from the root is better. */
static int worth_of (const json_t *description)
{
    const json_t *error = json_array_get (json_object_get (description, "errors"), 0);
    return (description != NULL) + (json_object_get (error, "detail") != NULL) +
           2 * json_is_true (json_object_get (description, "reported")) +
           4 * (number_of (description, "ended") > 0);
}

static void take_description (pxi_listed_job *to, json_t *description)
{
    if (worth_of (description) <= worth_of (to->description))
        return;
    json_decref (to->description);
    to->description = json_incref (description);
    to->info.failed = number_of (description, "failed");
    copy_text (to->info.job_name, sizeof to->info.job_name, text_of (description, "name"));
}

/* Add an entry, unless the peer uses a word that is not known. */
static void take_job (pxi_listing *listing, pxi_job_id id, const char *part, const json_t *entry)
{
    pxi_listed_job *added = new_entry (listing);
    if (!added || !(added->weight = pxi_listing_weigh (part, &added->info.state)))
        return;
    added->info.n_heirs = strcmp (part, "keeps") == 0;
    pxi_id_print (id, 0, added->info.id);
    copy_text (added->info.name, sizeof added->info.name, text_of (entry, "name"));
    copy_text (added->info.submitter, sizeof added->info.submitter, text_of (entry, "submitter"));
    added->info.submitted_s = number_of (entry, "since");
    added->info.starts_s = number_of (entry, "starts");
    added->info.subtasks_done = number_of (entry, "done");
    added->info.subtasks_known = number_of (entry, "known");
    copy_text (added->info.user, sizeof added->info.user, text_of (entry, "user"));
    added->info.priority = (int32_t)json_integer_value (json_object_get (entry, "priority"));
    if (added->info.state < PX_JOB_LOST)
        take_schedule (&added->info, entry);
    take_description (added, json_object_get (entry, "description"));
    listing->n++;
}

static void take_roster (pxi_listing *listing, const json_t *roster)
{
    const json_t *entry;
    size_t i;
    json_array_foreach (roster, i, entry) {
        pxi_job_id id;
        uint64_t secret;
        if (pxi_id_read (text_of (entry, "id"), &id, &secret, NULL) == PX_OK)
            take_job (listing, id, text_of (entry, "has"), entry);
    }
}

void pxi_listing_add_users (json_t **sums, const json_t *answer)
{
    static const char *const summed[] = {"running", "suspended", "slot_ms"};
    const json_t *told;
    size_t i;
    *sums = *sums ? *sums : json_array ();
    json_array_foreach (json_object_get (answer, "users"), i, told) {
        char name[PX_USER_SIZE];
        size_t at = 0;
        copy_text (name, sizeof name, text_of (told, "user"));
        while (at < json_array_size (*sums) &&
               strcmp (text_of (json_array_get (*sums, at), "user"), name) < 0)
            at++;
        if (at == json_array_size (*sums) ||
            strcmp (text_of (json_array_get (*sums, at), "user"), name) != 0)
            json_array_insert_new (*sums, at, json_pack ("{s:s}", "user", name));
        json_t *sum = json_array_get (*sums, at);
        for (size_t k = 0; k < sizeof summed / sizeof *summed; k++)
            json_object_set_new (sum, summed[k],
                                 json_integer ((json_int_t)(number_of (sum, summed[k]) +
                                                            number_of (told, summed[k]))));
    }
}

/* Return false for the second answer of a peer that has several addresses. */
static bool is_first (pxi_listing *listing, uint64_t peer)
{
    for (uint32_t i = 0; i < listing->n_peers; i++) {
        if (listing->peers[i] == peer)
            return false;
    }
    if (listing->n_peers < PXI_STATUS_PEERS_MAX)
        listing->peers[listing->n_peers++] = peer;
    return true;
}

void pxi_listing_take (void *context, const char *address, const json_t *answer)
{
    pxi_listing *listing = context;
    if (!is_first (listing, strtoull (text_of (answer, "id"), NULL, 10)))
        return;
    take_roster (listing, json_object_get (answer, "roster"));
    pxi_listing_add_users (&listing->users, answer);
    listing->n_left_out += number_of (answer, "roster_left_out");
}

/* Return whether a peer has the job's root, a replica or its outcome. Each is more reliable than a summary. */
static bool is_held (const pxi_listing *listing, const char *id)
{
    for (uint32_t i = 0; i < listing->n && !listing->jobs[i].is_summary; i++) {
        const pxi_listed_job *at = &listing->jobs[i];
        if (strcmp (at->info.id, id) == 0 && at->info.state != PX_JOB_LOST &&
            strcmp (parts[at->weight - 1].name, "works") != 0)
            return true;
    }
    return false;
}

void pxi_listing_take_finished (void *context, const char *address, const json_t *answer)
{
    pxi_listing *listing = context;
    const json_t *entry;
    size_t i;
    listing->n_left_out = pxi_max (listing->n_left_out, number_of (answer, "finished_left_out"));
    json_array_foreach (json_object_get (answer, "finished"), i, entry) {
        pxi_job_id id;
        uint64_t secret;
        const uint32_t at = listing->n;
        if (pxi_id_read (text_of (entry, "id"), &id, &secret, NULL) == PX_OK &&
            !is_held (listing, text_of (entry, "id")))
            take_job (listing, id, text_of (entry, "state"), entry);
        if (listing->n == at)
            continue;
        pxi_listed_job *added = &listing->jobs[at];
        added->is_summary = true;
        added->info.submitted_s =
            pxi_above (number_of (added->description, "ended"), number_of (entry, "run_ms") / 1000);
    }
}

/* ---- joining --------------------------------------------------------------------------------- */

/* Sort by job; within a job, the entry that counts most comes first. */
static int by_job (const void *a, const void *b)
{
    const pxi_listed_job *left = a, *right = b;
    int order = strcmp (left->info.id, right->info.id);
    if (order == 0 && left->weight != right->weight)
        order = left->weight > right->weight ? -1 : 1;
    return order ? order : left->order < right->order ? -1 : 1;
}

static int by_age (const void *a, const void *b)
{
    const px_job_info *left = &((const pxi_listed_job *)a)->info,
                      *right = &((const pxi_listed_job *)b)->info;
    if (left->submitted_s != right->submitted_s)
        return left->submitted_s < right->submitted_s ? -1 : 1;
    return strcmp (left->id, right->id);
}

/* Complete an entry. A peer that only works for a job may know no more than the name of its module. */
static void join (px_job_info *to, const px_job_info *from)
{
    to->n_heirs += from->n_heirs;
    if (!to->submitter[0])
        memcpy (to->submitter, from->submitter, sizeof to->submitter);
    if (strlen (from->name) > strlen (to->name))
        memcpy (to->name, from->name, sizeof to->name);
    if (!to->subtasks_known && to->state == PX_JOB_RUNNING) {
        to->subtasks_known = from->subtasks_known;
        to->subtasks_done = from->subtasks_done;
    }
    if (!to->user[0]) {
        memcpy (to->user, from->user, sizeof to->user);
        to->priority = from->priority;
    }
    if (!to->submitted_s)
        to->submitted_s = from->submitted_s;
}

/* An outcome has only the code of the root task, which succeeds even if all commands of its job fail. */
static void settle_state (pxi_listed_job *job)
{
    pxi_description about;
    if (job->info.state >= PX_JOB_DONE && pxi_description_read (job->description, &about) &&
        about.ended_s)
        job->info.state = pxi_description_state (&about);
}

void pxi_listing_join (pxi_listing *listing)
{
    uint32_t n = 0;
    if (!listing->n)
        return;
    pxi_listed_job *jobs = listing->jobs;
    qsort (jobs, listing->n, sizeof *jobs, by_job);
    for (uint32_t i = 0; i < listing->n; i++) {
        if (n && strcmp (jobs[n - 1].info.id, jobs[i].info.id) == 0) {
            join (&jobs[n - 1].info, &jobs[i].info);
            take_description (&jobs[n - 1], jobs[i].description);
            json_decref (jobs[i].description);
        } else {
            jobs[n++] = jobs[i];
        }
    }
    listing->n = n;
    for (uint32_t i = 0; i < n; i++)
        settle_state (&jobs[i]);
    qsort (jobs, n, sizeof *jobs, by_age);
}

bool pxi_listing_has_hearsay (const pxi_listing *listing)
{
    for (uint32_t i = 0; i < listing->n; i++) {
        if (strcmp (parts[listing->jobs[i].weight - 1].name, "works") == 0)
            return true;
    }
    return false;
}

const px_job_info *pxi_listing_at (const pxi_listing *listing, uint32_t i)
{
    return &listing->jobs[i].info;
}

const json_t *pxi_listing_description (const pxi_listing *listing, uint32_t i)
{
    return listing->jobs[i].description;
}

bool pxi_listing_occurrence (const px_job_info *job, pxi_job_id series, pxi_job_id *found)
{
    uint64_t secret;
    return pxi_id_read (job->id, found, &secret, NULL) == PX_OK &&
           pxi_same_job (pxi_job_occurrence (*found, 0), series);
}

void pxi_listing_fini (pxi_listing *listing)
{
    for (uint32_t i = 0; i < listing->n; i++)
        json_decref (listing->jobs[i].description);
    free (listing->jobs);
    json_decref (listing->users);
    *listing = (pxi_listing){0};
}
