/* The jobs of a cluster. Each peer that has something of a job tells it; what counts most says the state of the job. */
#include <stdlib.h>
#include <string.h>

#include "agent/failover/listing.h"
#include "base/number.h"
#include "common/http/cluster.h"
#include "wire/description.h"

/* Return how much a peer's word for what it has of a job counts; 0 = the job has ended, or the word is unknown. */
static int weigh (const char *has)
{
    px_job_state state = PX_JOB_DONE;
    const uint32_t weight = pxi_listing_weigh (has, &state);
    return state < PX_JOB_DONE ? (int)weight : 0;
}

uint64_t job_key (const char *id)
{
    uint64_t key = UINT64_C (0xcbf29ce484222325); /* FNV-1a */
    for (const char *at = id; *at; at++)
        key = (key ^ (uint8_t)*at) * UINT64_C (0x100000001b3);
    return *id ? key : 0;
}

const char *job_title (const json_t *job)
{
    const char *name = text_of (json_object_get (job, "description"), "name");
    return *name ? name : text_of (job, "name");
}

static void add_number (json_t *to, const char *name, uint64_t value)
{
    json_object_set_new (to, name, json_integer ((json_int_t)(number_of (to, name) + value)));
}

static json_t *ensure_kind (json_t *kinds, json_int_t kind)
{
    json_t *at;
    for (size_t i = 0; (at = json_array_get (kinds, i)); i++) {
        if (json_integer_value (json_object_get (at, "kind")) == kind)
            return at;
    }
    at = json_pack ("{s:I}", "kind", kind);
    json_array_append_new (kinds, at);
    return at;
}

static void join_kinds (json_t *to, const struct host *host, const json_t *from)
{
    const json_t *told;
    for (size_t i = 0; (told = json_array_get (from, i)); i++) {
        json_int_t kind = json_integer_value (json_object_get (told, "kind"));
        uint64_t done = number_of (told, "done");
        json_t *joined = ensure_kind (
            to, kind >= 0 && kind < (json_int_t)host->n_kinds ? host->kinds[kind] : -1);
        uint64_t before = number_of (joined, "done"),
                 time_us = number_of (joined, "mean_us") * before;
        time_us += number_of (told, "mean_us") * done;
        add_number (joined, "done", done);
        add_number (joined, "known", number_of (told, "known"));
        add_number (joined, "failed", number_of (told, "failed"));
        json_object_set_new (
            joined, "mean_us",
            json_integer ((json_int_t)(before + done ? time_us / (before + done) : 0)));
    }
}

static bool says (const json_t *object, const char *name)
{
    return *text_of (object, name) || number_of (object, name);
}

/* The peer that runs the root knows best; others fill in what it does not say. */
static void join (json_t *job, const struct host *host, const json_t *told)
{
    static const char *const facts[] = {"name", "submitter", "user", "age_ms", "done", "known"},
                             *const reasons[] = {"why", "bystanders"};
    int weight = weigh (text_of (told, "has"));
    bool counts_more = weight > (int)number_of (job, "weight");
    for (size_t i = 0; i < sizeof facts / sizeof *facts; i++) {
        if (says (told, facts[i]) && (counts_more || !says (job, facts[i])))
            json_object_set (job, facts[i], json_object_get (told, facts[i]));
    }
    if (json_array_size (json_object_get (told, "points")))
        json_object_set (job, "points", json_object_get (told, "points"));
    join_kinds (json_object_get (job, "kinds"), host, json_object_get (told, "kinds"));
    if (counts_more) {
        px_job_state state;
        pxi_listing_weigh (text_of (told, "has"), &state);
        json_object_set_new (job, "weight", json_integer (weight));
        json_object_set_new (job, "state", json_string (pxi_job_state_word (state)));
    }
    if (weight >= weigh ("waits")) { /* others know only why they do not do more */
        for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++)
            json_object_set (job, reasons[i], json_object_get (told, reasons[i]));
        json_object_set (job, "host", json_object_get (host->told, "name"));
    }
    if (!strcmp (text_of (told, "submitter"), text_of (host->told, "name")))
        json_object_set (job, "from", json_object_get (host->told, "host"));
    add_number (job, "peers",
                !strcmp (text_of (told, "has"), "works") ||
                    !strcmp (text_of (told, "has"), "runs"));
}

/* Workers repeat what the root's peer has told them earlier, so that peer counts most, and then the latest report. */
static void join_description (json_t *job, const struct host *host, bool has_root)
{
    json_t *told =
        json_object_get (json_object_get (host->told, "descriptions"), text_of (job, "id"));
    const json_t *known = json_object_get (job, "description");
    if (has_root || !known ||
        (!says (job, "host") && number_of (told, "done") > number_of (known, "done")))
        json_object_set (job, "description", told);
    if (!says (job, "host")) /* the root's peer takes no connections */
        json_object_set (job, "why", json_object_get (json_object_get (job, "description"), "why"));
}

static int64_t ended_here_ms (const struct host *host, const json_t *finished)
{
    return (int64_t)(number_of (finished, "ended_ms") + (uint64_t)host->offset_ms);
}

/* Add the jobs that are not listed to `hidden`, by id: the time of their end, or the job that they are a part of. */
static void find_hidden (json_t *hidden, const struct host *host)
{
    const json_t *told;
    for (size_t i = 0; (told = json_array_get (json_object_get (host->told, "finished"), i)); i++)
        json_object_set_new (hidden, text_of (told, "id"),
                             json_integer (ended_here_ms (host, told)));
    for (size_t i = 0; (told = json_array_get (json_object_get (host->told, "jobs"), i)); i++)
        json_object_set (hidden, text_of (told, "id"), json_object_get (told, "part_of"));
}

/* A silent host may have lost its work long ago; only a root may still be there. */
static void join_host (json_t *by_id, const struct host *host, bool is_silent, const json_t *hidden)
{
    const json_t *told;
    for (size_t i = 0; (told = json_array_get (json_object_get (host->told, "jobs"), i)); i++) {
        const char *whole = text_of (hidden, text_of (told, "id")), *has = text_of (told, "has"),
                   *id = *whole ? whole : text_of (told, "id");
        if (!*id || !weigh (has) || (is_silent && strcmp (has, "runs") != 0))
            continue;
        /* A root that was stopped at one peer may go on at another, which must have said so since. */
        if (json_is_integer (json_object_get (hidden, id)) &&
            (is_silent || weigh (has) < weigh ("waits") || host->heard_ms < number_of (hidden, id)))
            continue;
        json_t *job = json_object_get (by_id, id);
        if (!job) {
            job = json_pack ("{s:s, s:[], s:s, s:s, s:s}", "id", id, "kinds", "state", "running",
                             "name", text_of (told, "name"), "user", text_of (told, "user"));
            json_object_set_new (by_id, id, job);
        }
        if (*whole)
            join_kinds (json_object_get (job, "kinds"), host, json_object_get (told, "kinds"));
        else
            join (job, host, told);
        join_description (job, host, weigh (has) >= weigh ("waits"));
    }
}

/* The oldest first. */
static int by_begin (const void *a, const void *b)
{
    const json_t *left = *(json_t *const *)a, *right = *(json_t *const *)b;
    uint64_t left_ms = number_of (left, "begin_ms"), right_ms = number_of (right, "begin_ms");
    return left_ms != right_ms ? (left_ms < right_ms ? -1 : 1)
                               : strcmp (text_of (left, "id"), text_of (right, "id"));
}

/* Slots say best what runs: also those of peers that know little of the job. */
static void count_running (const struct cluster *cluster, json_t *jobs, uint64_t now_ms)
{
    struct job_keys keys = {.n = 0};
    job_keys_add (&keys, jobs);
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        bool is_silent = now_ms - cluster->hosts[i]->heard_ms > silent_after_ms (cluster);
        for (uint32_t k = 0; !is_silent && k < cluster->hosts[i]->n_lanes; k++) {
            const struct bar *bar = lane_running (&cluster->hosts[i]->lanes[k]);
            json_t *job =
                bar ? json_array_get (jobs, (size_t)job_keys_find (&keys, bar->job)) : NULL;
            if (job)
                add_number (ensure_kind (json_object_get (job, "kinds"), bar->kind), "running", 1);
        }
    }
}

/* Only the peer that opens a branch counts its subtasks. If that one does not answer, its workers still tell how far
 * the whole job is: that goes to the kind which they run. */
static void count_by_hearsay (json_t *job)
{
    json_t *kinds = json_object_get (job, "kinds"), *only = json_array_get (kinds, 0);
    if (*text_of (job, "host") || json_array_size (kinds) != 1 || number_of (only, "known"))
        return;
    json_object_set (only, "done", json_object_get (job, "done"));
    json_object_set (only, "known", json_object_get (job, "known"));
}

/* The root of peer-run's commands has counted those that failed. They belong to the kind that runs them. */
static void count_failed_commands (const struct cluster *cluster, json_t *job)
{
    json_t *kind, *root = NULL, *commands = NULL;
    for (size_t i = 0; (kind = json_array_get (json_object_get (job, "kinds"), i)); i++) {
        size_t place = (size_t)json_integer_value (json_object_get (kind, "kind"));
        const char *name = json_string_value (json_array_get (cluster->kinds, place));
        if (name && strcmp (name, "command.run") == 0)
            commands = kind;
        else if (name && strcmp (name, text_of (job, "name")) == 0)
            root = kind;
    }
    if (!root || !commands)
        return;
    if (number_of (root, "failed") > number_of (commands, "failed"))
        json_object_set (commands, "failed", json_object_get (root, "failed"));
    json_object_set_new (root, "failed", json_integer (0));
}

/* Count the jobs that no peer had room for. A peer's `jobs_cut` includes replicas and outcomes, so add up the roots,
 * except for those that a standby peer has listed. */
static uint32_t count_unlisted (const struct cluster *cluster, json_t *by_id, uint64_t now_ms)
{
    uint64_t n_roots = 0, n_replicas = 0;
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        if (now_ms - cluster->hosts[i]->heard_ms <= silent_after_ms (cluster))
            n_roots += number_of (cluster->hosts[i]->told, "roots_cut");
    }
    for (void *at = json_object_iter (by_id); at; at = json_object_iter_next (by_id, at))
        n_replicas += (int)number_of (json_object_iter_value (at), "weight") == weigh ("keeps");
    return (uint32_t)pxi_above (n_roots, n_replicas);
}

json_t *jobs_join (struct cluster *cluster, uint64_t now_ms, uint32_t *n_cut)
{
    json_t *by_id = json_object (), *list = json_array (), *hidden = json_object ();
    for (uint32_t i = 0; i < cluster->n_hosts; i++)
        find_hidden (hidden, cluster->hosts[i]);
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        uint64_t silent_ms = now_ms - cluster->hosts[i]->heard_ms;
        if (silent_ms < WINDOW_MS / 10)
            join_host (by_id, cluster->hosts[i], silent_ms > silent_after_ms (cluster), hidden);
    }
    json_decref (hidden);
    *n_cut = count_unlisted (cluster, by_id, now_ms);
    uint32_t n = 0, n_all = (uint32_t)json_object_size (by_id);
    json_t **jobs = calloc (n_all + 1, sizeof *jobs);
    for (void *at = jobs ? json_object_iter (by_id) : NULL; at;
         at = json_object_iter_next (by_id, at)) {
        jobs[n] = json_object_iter_value (at);
        struct progress *seen = progress_find (cluster, jobs[n], now_ms);
        /* The start is remembered, so that jobs do not change places. */
        json_object_set_new (jobs[n], "begin_ms", json_integer ((json_int_t)seen->begin_ms));
        progress_estimate (seen, jobs[n++], now_ms);
    }
    if (jobs)
        qsort (jobs, n, sizeof *jobs, by_begin);
    for (uint32_t i = 0; i < n && i < JOBS_MAX; i++) {
        json_object_del (jobs[i], "weight");
        json_object_del (jobs[i], "begin_ms");
        json_array_append (list, jobs[i]);
    }
    count_running (cluster, list, now_ms);
    placement_add_hosts (cluster, list);
    placement_name_occupants (cluster, list);
    for (uint32_t i = 0; i < n && i < JOBS_MAX; i++) {
        count_by_hearsay (jobs[i]);
        count_failed_commands (cluster, jobs[i]);
    }
    *n_cut += n_all > JOBS_MAX ? n_all - JOBS_MAX : 0;
    free (jobs);
    json_decref (by_id);
    return list;
}

json_t *jobs_finished (const struct cluster *cluster, const json_t *running, uint64_t now_ms)
{
    json_t *list = json_array (), *seen = json_object (), *told;
    for (size_t i = 0; (told = json_array_get (running, i)); i++)
        json_object_set (seen, text_of (told, "id"), json_true ());
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        const struct host *host = cluster->hosts[i];
        for (size_t k = 0; (told = json_array_get (json_object_get (host->told, "finished"), k));
             k++) {
            const int64_t ended_ms = ended_here_ms (host, told);
            if (json_object_get (seen, text_of (told, "id")) ||
                ended_ms < (int64_t)now_ms - PXI_FINISHED_KEPT_MS)
                continue;
            json_t *job = json_copy (told);
            json_object_set (seen, text_of (told, "id"), json_true ());
            json_object_set_new (job, "ended_ms", json_integer (ended_ms));
            insert_by_time (list, job, "ended_ms");
            json_array_remove (list, FINISHED_MAX);
        }
    }
    json_decref (seen);
    placement_add_hosts (cluster, list);
    return list;
}
