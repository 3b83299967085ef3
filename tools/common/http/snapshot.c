/* The cluster as JSON, of a size that does not grow with what runs: docs/reference/http-api.md lists its members.
 *
 * Most bytes are bars, so these are written directly. If a lane has more bars than there is room for, then short ones
 * that follow each other closely are joined. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "common/http/cluster.h"

enum { SHOWN_LANES_MAX = 128, SHOWN_BARS_MAX = 6000, SHOWN_HOSTS_MAX = 1024, GONE_MAX = 50 };

static const char *state_of (const struct host *host, bool is_silent)
{
    return is_silent                            ? "silent"
           : is_set (host->told, "draining")    ? "leaving"
           : is_set (host->told, "host_busy")   ? "paused"
           : is_set (host->told, "files_short") ? "short of files"
           : *text_of (host->told, "full_disk") ? "disk full"
                                                : "ready";
}

/* [[kind, how many run], ...]. No task is known to run on a host that does not answer. */
static json_t *count_runs (const struct host *host, bool is_silent)
{
    int32_t kinds[32];
    json_int_t counts[32];
    uint32_t n = 0;
    for (uint32_t i = 0; !is_silent && i < host->n_lanes; i++) {
        const struct bar *bar = lane_running (&host->lanes[i]);
        uint32_t k = 0;
        if (!bar)
            continue;
        while (k < n && kinds[k] != bar->kind)
            k++;
        if (k == n && n < 32) {
            kinds[n] = bar->kind;
            counts[n++] = 0;
        }
        if (k < n)
            counts[k]++;
    }
    json_t *list = json_array ();
    for (uint32_t k = 0; k < n; k++)
        json_array_append_new (list, json_pack ("[i, I]", kinds[k], counts[k]));
    return list;
}

static json_t *make_host (const struct host *host, bool is_silent, const json_t *slow)
{
    char machine[64];
    static const char *const copied[] = {
        "name",      "version", "slots",       "slots_used",
        "age_ms",    "why",     "memory",      "distribution_permille",
        "host",      "user",    "shares_host", "resources",
        "full_disk", "held_up"};
    json_t *made = json_pack ("{s:s, s:s, s:I, s:o, s:b, s:b}", "address", host->address, "state",
                              state_of (host, is_silent), "heard_ms", (json_int_t)host->heard_ms,
                              "runs", count_runs (host, is_silent), "older", false, "guest",
                              is_set (host->told, "guest"));
    for (size_t i = 0; i < sizeof copied / sizeof *copied; i++)
        json_object_set (made, copied[i], json_object_get (host->told, copied[i]));
    if (is_silent)
        json_object_set_new (made, "slots_used", json_integer (0));
    json_object_set_new (made, "machine",
                         json_string (cluster_machine (host->told, host->address, machine)));
    json_object_set (made, "slow", json_object_get (slow, text_of (host->told, "name")));
    return made;
}

/* The own peer's list will do: each member of a cluster hears who is gone. */
static json_t *make_gone (const struct cluster *cluster)
{
    const json_t *told;
    json_t *list = json_array ();
    for (size_t i = 0;
         (told = json_array_get (
              json_object_get (cluster->n_hosts ? cluster->hosts[0]->told : NULL, "gone"), i));
         i++) {
        if (json_array_size (list) < GONE_MAX && !cluster_find (cluster, text_of (told, "name")))
            json_array_append (list, (json_t *)told);
    }
    return list;
}

static bool has_answered (const struct cluster *cluster, const json_t *peer)
{
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        if (strcmp (cluster->hosts[i]->address, text_of (peer, "address")) == 0)
            return true;
    }
    return cluster_find (cluster, text_of (peer, "name"));
}

static bool is_listed (const json_t *list, const json_t *peer)
{
    size_t i = 0;
    while (i < json_array_size (list) && !cluster_is_same_peer (json_array_get (list, i), peer))
        i++;
    return i < json_array_size (list);
}

/* List the hosts of another version, and the peers that the own one knows and that have never answered. A first answer
 * may still be on its way. */
static json_t *make_unreached (const struct cluster *cluster, uint64_t now_ms)
{
    const json_t *peer, *own = cluster->n_hosts ? cluster->hosts[0]->told : NULL;
    json_t *list = json_array ();
    json_t *mismatches = json_object_get (own, "mismatches");
    json_array_extend (list, mismatches);
    bool is_due = now_ms - cluster->began_ms > silent_after_ms (cluster);
    for (size_t i = 0; is_due && (peer = json_array_get (json_object_get (own, "peers"), i)); i++) {
        if (json_array_size (list) < GONE_MAX && !is_set (peer, "leaving") &&
            !has_answered (cluster, peer) && !is_listed (mismatches, peer))
            json_array_append_new (
                list, json_pack ("{s:s, s:s, s:s}", "name", text_of (peer, "name"), "address",
                                 text_of (peer, "address"), "why", cluster_why_unreached (peer)));
    }
    return list;
}

/* Two bars that are shorter than this together, with a gap that nobody would see, become one. */
static bool belongs_to (const struct bar *last, const struct bar *next, uint64_t shortest_ms)
{
    return last->end_ms && next->end_ms && next->end_ms - last->begin_ms < shortest_ms &&
           next->begin_ms - last->end_ms <= shortest_ms / 4;
}

/* Write the bars of a slot and their owners. An open bar ends at `silent_since_ms`, which is 0 if its host answers. */
static void write_lane (FILE *to, const struct lane *lane, uint32_t n_max,
                        const struct job_keys *jobs, uint64_t silent_since_ms)
{
    int32_t owners[BARS_MAX];
    uint32_t n = 0;
    uint64_t shortest_ms = lane->n > n_max ? 2 * WINDOW_MS / n_max : 0;
    for (uint32_t i = 0; i < lane->n; n++) {
        struct bar shown = lane->bars[i++];
        for (; i < lane->n && belongs_to (&shown, &lane->bars[i], shortest_ms); i++) {
            const struct bar *next = &lane->bars[i];
            if (next->end_ms - next->begin_ms > shown.end_ms - shown.begin_ms) {
                shown.kind = next->kind;
                shown.job = next->job;
            }
            shown.end_ms = next->end_ms;
            shown.n += next->n;
        }
        if (!shown.end_ms && silent_since_ms)
            shown.end_ms = silent_since_ms > shown.begin_ms ? silent_since_ms : shown.begin_ms;
        owners[n] = job_keys_find (jobs, shown.job);
        fprintf (to, "%s[%d,%d,%" PRIu64 ",%" PRIu64 ",%" PRIu64 "]", n ? "," : "", shown.kind,
                 owners[n] < jobs->n_running ? owners[n] : -1, shown.begin_ms, shown.end_ms,
                 shown.n);
    }
    fputs ("],\"owners\":[", to);
    for (uint32_t i = 0; i < n; i++)
        fprintf (to, "%s%d", i ? "," : "", owners[i]);
}

/* Return how many there was no room for. Each host has a part of the room, so none is missing. */
static uint32_t write_lanes (FILE *to, const struct cluster *cluster, const struct job_keys *jobs,
                             uint64_t now_ms)
{
    uint32_t n_all = 0, n_shown = 0, n_hosts = cluster->n_hosts ? cluster->n_hosts : 1;
    for (uint32_t i = 0; i < cluster->n_hosts; i++)
        n_all += cluster->hosts[i]->n_lanes;
    uint32_t n_each = n_all <= SHOWN_LANES_MAX ? LANES_MAX : SHOWN_LANES_MAX / n_hosts + 1;
    uint32_t n_bars = SHOWN_BARS_MAX / (n_all < SHOWN_LANES_MAX ? n_all + 1 : SHOWN_LANES_MAX);
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        const struct host *host = cluster->hosts[i];
        bool is_silent = now_ms - host->heard_ms > silent_after_ms (cluster);
        for (uint32_t k = 0; k < host->n_lanes && k < n_each && n_shown < SHOWN_LANES_MAX; k++) {
            fprintf (to, "%s{\"host\":%u,\"slot\":%u,\"bars\":[", n_shown++ ? "," : "", i, k);
            write_lane (to, &host->lanes[k], n_bars, jobs, is_silent ? host->heard_ms : 0);
            fputs ("]}", to);
        }
    }
    return n_all - n_shown;
}

/* Return the members `lanes` and `lanes_cut`, to free (); NULL = out of memory. They have only numbers, which need no
 * token. */
static char *print_lanes (const struct cluster *cluster, const struct job_keys *jobs,
                          uint64_t now_ms)
{
    char *text = NULL;
    size_t size;
    FILE *to = open_memstream (&text, &size);
    if (!to)
        return NULL;
    fputs ("\"lanes\":[", to);
    const uint32_t n_cut = write_lanes (to, cluster, jobs, now_ms);
    fprintf (to, "],\"lanes_cut\":%u", n_cut);
    const bool written = !ferror (to);
    if (fclose (to) == 0 && written)
        return text;
    free (text);
    return NULL;
}

static uint32_t add_hosts (json_t *to, const struct cluster *cluster, uint64_t now_ms)
{
    json_t *hosts = json_array (), *slow = cluster_slow (cluster);
    uint64_t slots, slots_used;
    for (uint32_t i = 0; i < cluster->n_hosts && i < SHOWN_HOSTS_MAX; i++) {
        const struct host *at = cluster->hosts[i];
        json_array_append_new (
            hosts, make_host (at, now_ms - at->heard_ms > silent_after_ms (cluster), slow));
    }
    json_decref (slow);
    cluster_count_slots (cluster, now_ms, &slots, &slots_used);
    json_object_set_new (to, "slots", json_integer ((json_int_t)slots));
    json_object_set_new (to, "slots_used", json_integer ((json_int_t)slots_used));
    json_object_set_new (to, "unreached", make_unreached (cluster, now_ms));
    json_object_set_new (to, "failures_cut", json_integer (cluster->n_failures_cut));
    json_object_set_new (to, "hosts", hosts);
    json_object_set_new (to, "users", cluster_users (cluster, now_ms));
    return cluster->n_hosts > SHOWN_HOSTS_MAX ? cluster->n_hosts - SHOWN_HOSTS_MAX : 0;
}

/* Return the text of an object with the members in `lanes`, and those of `rest`, which it takes. */
static char *join_members (const char *lanes, json_t *rest)
{
    char *text = NULL, *members = json_dumps (rest, JSON_COMPACT | JSON_EMBED);
    if (!lanes || !members || asprintf (&text, "{%s,%s}", lanes, members) < 0)
        text = NULL;
    free (members);
    json_decref (rest);
    return text;
}

struct snapshot snapshot_write (struct cluster *cluster, uint64_t now_ms)
{
    uint32_t n_jobs_cut;
    struct job_keys keys = {.n = 0};
    json_t *jobs = jobs_join (cluster, now_ms, &n_jobs_cut);
    if (!jobs)
        return (struct snapshot){0};
    json_t *finished = jobs_finished (cluster, jobs, now_ms),
           *failures = failures_join (cluster, jobs, finished, now_ms);
    job_keys_add (&keys, jobs);
    keys.n_running = keys.n;
    job_keys_add (&keys, finished);
    json_t *rest = json_pack (
        "{s:I, s:s, s:I, s:I, s:i, s:i, s:O, s:o, s:I, s:o}", "number", (json_int_t)cluster->number,
        "problem", cluster->problem, "now_ms", (json_int_t)now_ms, "unix_ms",
        (json_int_t)(pxi_clock_unix_ns () / 1000000), "window_ms", WINDOW_MS, "silent_ms",
        (int)silent_after_ms (cluster), "kinds", cluster->kinds, "jobs", jobs, "jobs_cut",
        (json_int_t)n_jobs_cut, "gone", make_gone (cluster));
    json_object_set_new (rest, "failures", failures);
    json_object_set_new (rest, "finished", finished);
    json_object_set_new (rest, "hosts_cut", json_integer (add_hosts (rest, cluster, now_ms)));
    json_object_set_new (rest, "redacted", json_false ());
    char *lanes = print_lanes (cluster, &keys, now_ms);
    struct snapshot made = {.redacted = join_members (lanes, redact_state (rest))};
    made.whole = join_members (lanes, rest);
    free (lanes);
    return made;
}
