/* Where jobs run, by the lanes of all hosts: the hosts of each job, and the jobs that hold up another one. */
#include <string.h>

#include "base/print.h"
#include "common/http/cluster.h"

enum { NAMED_MAX = 3 /* jobs in one reason */ };

void job_keys_add (struct job_keys *to, const json_t *jobs)
{
    PXI_ASSERT ((size_t)to->n + json_array_size (jobs) <= JOBS_MAX + FINISHED_MAX);
    for (size_t i = 0; i < json_array_size (jobs); i++)
        to->all[to->n++] = job_key (text_of (json_array_get (jobs, i), "id"));
}

int32_t job_keys_find (const struct job_keys *jobs, uint64_t key)
{
    for (int32_t i = 0; key && i < jobs->n; i++) {
        if (jobs->all[i] == key)
            return i;
    }
    return -1;
}

/* ---- the hosts of a job ---------------------------------------------------------------------- */

static void add_host (json_t *job, uint32_t index)
{
    json_t *hosts = json_object_get (job, "hosts");
    const json_t *last = json_array_get (hosts, json_array_size (hosts) - 1);
    if (hosts && (!last || json_integer_value (last) != index))
        json_array_append_new (hosts, json_integer (index));
}

static void add_lane (json_t *jobs, const struct job_keys *keys, const struct lane *lane,
                      uint32_t host)
{
    for (const struct bar *bar = lane->bars; bar < lane->bars + lane->n; bar++) {
        if (bar == lane->bars || bar->job != bar[-1].job)
            add_host (json_array_get (jobs, (size_t)job_keys_find (keys, bar->job)), host);
    }
}

void placement_add_hosts (const struct cluster *cluster, json_t *jobs)
{
    struct job_keys keys = {.n = 0};
    job_keys_add (&keys, jobs);
    for (size_t i = 0; i < json_array_size (jobs); i++)
        json_object_set_new (json_array_get (jobs, i), "hosts", json_array ());
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        for (uint32_t k = 0; k < cluster->hosts[i]->n_lanes; k++) {
            if (cluster->hosts[i]->lanes[k].n)
                add_lane (jobs, &keys, &cluster->hosts[i]->lanes[k], i);
        }
    }
}

/* ---- the jobs that hold up another one ------------------------------------------------------- */

/* The jobs other than `waiting` that occupy slots, as indexes of `keys`. */
struct occupants {
    const struct job_keys *keys;
    int32_t waiting, n, all[NAMED_MAX + 1];
};

/* Return true if the host runs any such job. */
static bool add_occupants (struct occupants *to, const struct host *host)
{
    bool has_any = false;
    for (uint32_t i = 0; i < host->n_lanes; i++) {
        const struct bar *bar = lane_running (&host->lanes[i]);
        const int32_t job = bar ? job_keys_find (to->keys, bar->job) : -1;
        int32_t at = 0;
        if (job < 0 || job == to->waiting)
            continue;
        while (at < to->n && to->all[at] != job)
            at++;
        if (at == to->n && at <= NAMED_MAX)
            to->all[to->n++] = job;
        has_any = true;
    }
    return has_any;
}

/* A peer that runs no other job is busy because it shares its CPUs with other peers of its machine. */
static void add_peer (struct occupants *to, const struct cluster *cluster, const char *name)
{
    const struct host *busy = cluster_find (cluster, name);
    if (!busy || is_set (busy->told, "host_busy") || add_occupants (to, busy))
        return;
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        if (!strcmp (text_of (cluster->hosts[i]->told, "host_id"), text_of (busy->told, "host_id")))
            add_occupants (to, cluster->hosts[i]);
    }
}

static void name_occupants (const struct occupants *of, const json_t *jobs, json_t *waiting)
{
    char text[1024];
    pxi_printer to = {text, sizeof text, 0};
    pxi_print (&to, "%s; the slots are used by ", text_of (waiting, "why"));
    for (int32_t i = 0; i < of->n && i < NAMED_MAX; i++) {
        const json_t *job = json_array_get (jobs, (size_t)of->all[i]);
        const char *user = text_of (job, "user");
        pxi_print (&to, "%s'%s'%s%s", i ? ", " : "", job_title (job), *user ? " of " : "", user);
    }
    pxi_print (&to, "%s", of->n > NAMED_MAX ? " and further jobs" : "");
    json_object_set_new (waiting, "why", json_string (text));
}

void placement_name_occupants (const struct cluster *cluster, json_t *jobs)
{
    struct job_keys keys = {.n = 0};
    job_keys_add (&keys, jobs);
    for (int32_t i = 0; i < keys.n; i++) {
        json_t *job = json_array_get (jobs, (size_t)i);
        const json_t *busy = json_object_get (json_object_get (job, "description"), "busy");
        struct occupants found = {.keys = &keys, .waiting = i};
        for (size_t k = 0; json_is_string (json_array_get (busy, k)); k++)
            add_peer (&found, cluster, json_string_value (json_array_get (busy, k)));
        if (found.n)
            name_occupants (&found, jobs, job);
    }
}
