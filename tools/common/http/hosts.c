/* The hosts of a cluster, as their answers come in. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/failover/listing.h"
#include "base/number.h"
#include "common/http/cluster.h"

enum { CLOCK_JITTER_MS = 500 }; /* an answer may be late by this; then the clocks have not moved */

/* Members of an answer that are kept until the next one. */
static const char *const kept[] = {"name",        "id",           "version",
                                   "age_ms",      "host_busy",    "draining",
                                   "files_short", "slots",        "slots_used",
                                   "why",         "memory",       "jobs",
                                   "jobs_cut",    "failures",     "gone",
                                   "lanes_cut",   "clock_ms",     "distribution_permille",
                                   "guest",       "host",         "host_id",
                                   "user",        "shares_host",  "slow",
                                   "users",       "descriptions", "finished",
                                   "resources",   "roots_cut",    "full_disk",
                                   "mismatches",  "held_up"};

bool cluster_init (struct cluster *cluster)
{
    memset (cluster, 0, sizeof *cluster);
    cluster->kinds = json_array ();
    cluster->kind_numbers = json_object ();
    cluster->failures = json_array ();
    cluster->period_ms = 1000;
    return cluster->kinds && cluster->kind_numbers && cluster->failures;
}

static void host_free (struct host *host)
{
    lanes_resize (host, 0);
    free (host->lanes);
    json_decref (host->told);
    free (host);
}

void cluster_fini (struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_hosts; i++)
        host_free (cluster->hosts[i]);
    json_decref (cluster->kinds);
    json_decref (cluster->kind_numbers);
    json_decref (cluster->failures);
}

int32_t cluster_kind (struct cluster *cluster, const char *name)
{
    const json_t *known = json_object_get (cluster->kind_numbers, name);
    size_t n = json_array_size (cluster->kinds);
    if (known)
        return (int32_t)json_integer_value (known);
    if (!*name || n == KINDS_MAX || json_array_append_new (cluster->kinds, json_string (name)) != 0)
        return -1;
    json_object_set_new (cluster->kind_numbers, name, json_integer ((json_int_t)n));
    return (int32_t)n;
}

/* A peer that has started anew may have another address, and a peer with two addresses answers twice. */
static struct host *ensure (struct cluster *cluster, const char *address, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        struct host *at = cluster->hosts[i];
        if (strcmp (at->address, address) == 0 ||
            (*id && strcmp (text_of (at->told, "id"), id) == 0))
            return at;
    }
    struct host *added = cluster->n_hosts < PXI_STATUS_PEERS_MAX ? calloc (1, sizeof *added) : NULL;
    if (!added)
        return NULL;
    snprintf (added->address, sizeof added->address, "%s", address);
    return cluster->hosts[cluster->n_hosts++] = added;
}

static void read_kinds (struct cluster *cluster, struct host *host, const json_t *answer)
{
    const json_t *kind;
    host->n_kinds = 0;
    for (size_t i = 0; (kind = json_array_get (json_object_get (answer, "kinds"), i)); i++) {
        if (host->n_kinds < KINDS_MAX)
            host->kinds[host->n_kinds++] =
                cluster_kind (cluster, json_is_string (kind) ? json_string_value (kind) : "");
    }
}

void cluster_take (struct cluster *cluster, const char *address, const json_t *answer,
                   uint64_t now_ms)
{
    struct host *from = ensure (cluster, address, text_of (answer, "id"));
    json_t *told = from ? json_object () : NULL;
    if (!told)
        return;
    /* A peer repeats this list only when it has changed. */
    json_object_set (told, "finished", json_object_get (from->told, "finished"));
    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
        json_object_set (told, kept[i], json_object_get (answer, kept[i]));
    if (from == cluster->hosts[0])
        json_object_set (told, "peers", json_object_get (answer, "peers"));
    json_decref (from->told);
    from->told = told;
    read_kinds (cluster, from, answer);
    int64_t offset_ms = (int64_t)(now_ms - number_of (answer, "clock_ms"));
    if (!from->heard_ms || llabs (offset_ms - from->offset_ms) > CLOCK_JITTER_MS)
        from->offset_ms = offset_ms;
    lanes_take (from, answer, now_ms);
    failures_take (cluster, from, answer);
    from->heard_ms = now_ms;
}

const struct host *cluster_find (const struct cluster *cluster, const char *name)
{
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        if (strcmp (text_of (cluster->hosts[i]->told, "name"), name) == 0)
            return cluster->hosts[i];
    }
    return NULL;
}

const char *cluster_machine (const json_t *told, const char *address, char text[64])
{
    const char *scheme = strstr (address, "://"), *begin = scheme ? scheme + 3 : address,
               *port = strrchr (begin, ':');
    if (*text_of (told, "host_id"))
        snprintf (text, 64, "%s", text_of (told, "host_id"));
    else
        snprintf (text, 64, "%.*s", port ? (int)(port - begin) : 0, begin);
    return text;
}

/* The slots of the peers of one machine that run tasks on its processors without an allotment of their own. */
struct pool {
    uint64_t largest, sum, used;
    bool
        has_all; /* a peer has a slot for each processor, so the slots of the others are among these */
};

/* A program always has its own slots, so more tasks may run than the machine has processors. */
void cluster_count_slots (const struct cluster *cluster, uint64_t now_ms, uint64_t *slots,
                          uint64_t *used)
{
    struct pool pools[PXI_STATUS_PEERS_MAX] = {0}; /* at the index of their first peer */
    json_t *firsts = json_object ();
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        const json_t *told = cluster->hosts[i]->told;
        const char *id = text_of (told, "host_id");
        const bool is_guest = is_set (told, "guest"), shares = is_set (told, "shares_host");
        /* The peer that submits commands has a slot only for waiting. */
        if (now_ms - cluster->hosts[i]->heard_ms > silent_after_ms (cluster) ||
            (is_guest && is_set (told, "host_busy")))
            continue;
        if ((is_guest || shares) && !json_object_get (firsts, id))
            json_object_set_new (firsts, id, json_integer (i));
        struct pool *to = &pools[is_guest || shares ? number_of (firsts, id) : i];
        to->largest = pxi_max (to->largest, number_of (told, "slots"));
        to->sum += number_of (told, "slots");
        to->used += number_of (told, "slots_used");
        to->has_all |= shares;
    }
    json_decref (firsts);
    *slots = *used = 0;
    for (const struct pool *at = pools; at < pools + cluster->n_hosts; at++) {
        const uint64_t n = at->has_all ? at->largest : at->sum;
        *slots += n;
        *used += pxi_min (at->used, n);
    }
    PXI_ASSERT (*used <= *slots);
}

json_t *cluster_slow (const struct cluster *cluster)
{
    json_t *by_name = json_object ();
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        const json_t *told = cluster->hosts[i]->told, *slow;
        for (size_t k = 0; (slow = json_array_get (json_object_get (told, "slow"), k)); k++) {
            uint64_t permille = number_of (slow, "slowness_permille");
            if (permille)
                json_object_set_new (by_name, text_of (slow, "name"),
                                     json_sprintf ("slow: tasks take %.1f times as long as on %s",
                                                   (double)permille / 1000,
                                                   text_of (told, "name")));
            else if (!json_object_get (by_name, text_of (slow, "name")))
                json_object_set_new (by_name, text_of (slow, "name"),
                                     json_sprintf ("slow link: %d ms round trip to %s",
                                                   (int)number_of (slow, "rtt_ms"),
                                                   text_of (told, "name")));
        }
    }
    return by_name;
}

const char *cluster_why_unreached (const json_t *peer)
{
    const char *address = text_of (peer, "address");
    if (is_set (peer, "unresponsive"))
        return "unresponsive: other peers no longer receive its heartbeats";
    if (!*address || strstr (address, "://127.") || strstr (address, "[::1]"))
        return "accepts no connections from other hosts, so it works only with the peers that it "
               "has connected to";
    return "no answer at its address, although other peers are in contact with it: open its port "
           "in the firewall, or give its peerd a reachable address with --announce";
}

bool cluster_is_same_peer (const json_t *one, const json_t *other)
{
    return json_equal (json_object_get (one, "name"), json_object_get (other, "name")) ||
           json_equal (json_object_get (one, "address"), json_object_get (other, "address"));
}

/* The own peer still knows a frozen one, but forgets those that have said that they leave. */
static bool has_left (const struct cluster *cluster, const struct host *silent, uint64_t now_ms)
{
    const struct host *own = cluster->hosts[0];
    const json_t *peers = json_object_get (own->told, "peers"), *peer;
    if (silent == own || now_ms - own->heard_ms > LATE_MS || !peers)
        return false;
    for (size_t i = 0; (peer = json_array_get (peers, i)); i++) {
        if (strcmp (text_of (peer, "address"), silent->address) == 0)
            return json_is_true (json_object_get (peer, "leaving"));
    }
    return true;
}

void cluster_forget (struct cluster *cluster, uint64_t now_ms)
{
    uint32_t n = 0;
    failures_forget (cluster, now_ms);
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        struct host *at = cluster->hosts[i];
        uint64_t silent_ms = now_ms - at->heard_ms;
        if (silent_ms > WINDOW_MS ||
            (silent_ms > silent_after_ms (cluster) && has_left (cluster, at, now_ms))) {
            host_free (at);
            continue;
        }
        lanes_forget (at, now_ms);
        cluster->hosts[n++] = at;
    }
    cluster->n_hosts = n;
}

json_t *cluster_users (const struct cluster *cluster, uint64_t now_ms)
{
    json_t *users = json_array ();
    for (uint32_t i = 0; i < cluster->n_hosts; i++) {
        if (now_ms - cluster->hosts[i]->heard_ms <= silent_after_ms (cluster))
            pxi_listing_add_users (&users, cluster->hosts[i]->told);
    }
    return users;
}
