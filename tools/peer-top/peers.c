/* A row for each peer that answers, for each that others know and that does not, and for each of another version. */
#include <float.h>
#include <stdio.h>
#include <string.h>

#include "peer-top/top.h"

static uint64_t available (const struct top *top, const json_t *peer)
{
    return number_of (json_object_get (top_told (top, peer), "memory"), "available_bytes");
}

/* The peer that submits commands has a slot only for waiting. */
static bool only_submits (const json_t *peer)
{
    return is_set (peer, "guest") && is_set (peer, "host_busy");
}

static double place (const struct top *top, const json_t *peer)
{
    double slots = (double)top_number (peer, "slots"),
           used = (double)top_number (peer, "slots_used");
    if (only_submits (peer))
        return -DBL_MAX;
    return top->order == ORDER_BUSY     ? (slots > 0 ? used / slots : 0)
           : top->order == ORDER_MEMORY ? -(double)available (top, peer)
           : top->order == ORDER_AGE    ? (double)top_number (peer, "age_ms")
           : top->order == ORDER_DONE
               ? (double)top_number (json_object_get (peer, "stats"), "subtasks_run")
               : 0;
}

static const char *machine_of (const json_t *peer, char text[64])
{
    return cluster_machine (peer, text_of (peer, "address"), text);
}

/* Write "3 of 8"; nothing if no task has reserved the resource. */
static const char *reserved (const json_t *peer, const char *name, bool is_bytes, char text[48])
{
    char part[16], whole[16];
    const json_t *resource = json_object_get (json_object_get (peer, "resources"), name);
    if (is_bytes)
        snprintf (text, 48, "%s of %s", top_bytes (number_of (resource, "reserved"), part),
                  top_bytes (number_of (resource, "total"), whole));
    else
        snprintf (text, 48, "%lld of %lld", top_number (resource, "reserved"),
                  top_number (resource, "total"));
    return number_of (resource, "reserved") ? text : "";
}

/* Only the first peer of a host has its name. */
static void write_peer (const struct top *top, const json_t *peer, const char *host,
                        const json_t *slow, struct text *text)
{
    const char *how = text_of (slow, text_of (peer, "name"));
    char marks[5] = "", free_memory[16], cpus[48], memory[48], gpus[48];
    if (only_submits (peer)) {
        text_row (text, "%s\v%s\fonly submits a job, and runs no tasks", text_of (peer, "name"),
                  host);
        return;
    }
    snprintf (marks, sizeof marks, "%s%s%s%s", is_set (peer, "host_busy") ? "B" : "",
              is_set (peer, "draining") ? "L" : "", is_set (peer, "files_short") ? "F" : "",
              *text_of (peer, "full_disk") ? "D" : "");
    text_row (text, "%s\v%s\v%lld/%lld\v%s\v%s\v%s\v%s\v%s\f%s%s%s", text_of (peer, "name"), host,
              top_number (peer, "slots_used"), top_number (peer, "slots"),
              reserved (peer, "cpus", false, cpus), reserved (peer, "memory_bytes", true, memory),
              reserved (peer, "gpus", false, gpus), top_bytes (available (top, peer), free_memory),
              marks, how, *how ? "; " : "", text_of (peer, "why"));
}

/* Return the peers that any peer knows and that have not answered, by id. One that some peer hears counts as heard. */
static json_t *find_silent (const struct top *top)
{
    const json_t *answer;
    json_t *silent = json_object (), *peer;
    for (size_t i = 0; (answer = json_array_get (top->answers, i)); i++) {
        for (size_t k = 0; (peer = json_array_get (json_object_get (answer, "peers"), k)); k++) {
            const json_t *known = json_object_get (silent, text_of (peer, "id"));
            if (!known || number_of (peer, "heard_ms_ago") < number_of (known, "heard_ms_ago"))
                json_object_set (silent, text_of (peer, "id"), peer);
        }
    }
    for (size_t i = 0; (answer = json_array_get (top->answers, i)); i++)
        json_object_del (silent, text_of (answer, "id"));
    return silent;
}

/* Return whether a silent peer is back with another version. */
static bool differs (const struct top *top, const json_t *peer)
{
    json_t *all = top->mismatches;
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        if (cluster_is_same_peer (json_object_iter_value (at), peer))
            return true;
    }
    return false;
}

/* A peer that has not told its name may be known to one peer by its IP address alone, and to another with its port. */
static bool is_repeated (json_t *all, const char *name)
{
    char ipv4[80], ipv6[80];
    snprintf (ipv4, sizeof ipv4, "//%s:", name);
    snprintf (ipv6, sizeof ipv6, "[%s]", name);
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        if (strstr (json_object_iter_key (at), ipv4) || strstr (json_object_iter_key (at), ipv6))
            return true;
    }
    return false;
}

static void write_mismatches (const struct top *top, struct text *text)
{
    json_t *all = top->mismatches;
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        const json_t *host = json_object_iter_value (at);
        if (top_wants (top, text_of (host, "name")) && !is_repeated (all, text_of (host, "name")))
            text_row (text, "%s\v?\f%s", text_of (host, "name"), text_of (host, "why"));
    }
}

/* With --only, other peers were not asked. */
static void write_silent (const struct top *top, struct text *text)
{
    json_t *silent = find_silent (top);
    for (void *at = json_object_iter (silent); at; at = json_object_iter_next (silent, at)) {
        char age[PXI_DURATION_SIZE], why[64];
        const json_t *peer = json_object_iter_value (at);
        const char *address = text_of (peer, "address");
        bool is_lost = is_set (peer, "unresponsive");
        snprintf (why, sizeof why, "unresponsive, last seen %s ago",
                  pxi_duration_print_age (number_of (peer, "heard_ms_ago"), age));
        if ((is_lost || (top->reaches && !is_set (peer, "leaving"))) && !differs (top, peer) &&
            top_wants (top, text_of (peer, "name")))
            text_row (text, "%s\v?\f%s%s%s", text_of (peer, "name"),
                      is_lost ? why : cluster_why_unreached (peer),
                      is_lost || !*address ? "" : "; ", is_lost ? "" : address);
    }
    json_decref (silent);
}

/* Return the peers as lists by host. Hosts are in the order of their first peers. */
static json_t *group (const struct top *top)
{
    char machine[64];
    json_t *sorted = top_sorted (top->answers, "name", place, top), *hosts = json_object (), *peer;
    for (size_t i = 0; (peer = json_array_get (sorted, i)); i++) {
        if (!top_wants (top, text_of (peer, "name")) && !top_wants (top, text_of (peer, "host")))
            continue;
        if (!json_object_get (hosts, machine_of (peer, machine)))
            json_object_set_new (hosts, machine, json_array ());
        json_array_append (json_object_get (hosts, machine), peer);
    }
    json_decref (sorted);
    return hosts;
}

void peers_write (const struct top *top, struct text *text)
{
    const json_t *peer;
    json_t *hosts = group (top), *slow = cluster_slow (&top->cluster);
    text_section (text, 3, "PEER\vHOST\v>SLOTS\v>CPUS\v>MEMORY\v>GPUS\v>FREE");
    for (void *at = json_object_iter (hosts); at; at = json_object_iter_next (hosts, at)) {
        for (size_t i = 0; (peer = json_array_get (json_object_iter_value (at), i)); i++) {
            const char *name =
                *text_of (peer, "host") ? text_of (peer, "host") : json_object_iter_key (at);
            write_peer (top, peer, i ? "\"" : name, slow, text);
        }
    }
    write_silent (top, text);
    write_mismatches (top, text);
    json_decref (hosts);
    json_decref (slow);
}

void peer_details_write (const struct top *top, struct text *text)
{
    json_t *sorted = top_sorted (top->answers, "name", place, top), *peer;
    text_section (text, 0, "PEER\vADDRESS\v>JOBS\v>RUN\v>SENT\v>REDONE\v>COST%%");
    for (size_t i = 0; (peer = json_array_get (sorted, i)); i++) {
        char share[16] = "";
        const json_t *stats = json_object_get (peer, "stats"), *told = top_told (top, peer);
        if (json_object_get (told, "distribution_permille"))
            snprintf (share, sizeof share, "%.1f",
                      (double)top_number (told, "distribution_permille") / 10);
        if (top_wants (top, text_of (peer, "name")) || top_wants (top, text_of (peer, "host")))
            text_row (text, "%s\v%s\v%zu\v%lld\v%lld\v%lld\v%s", text_of (peer, "name"),
                      text_of (peer, "address"), json_array_size (json_object_get (peer, "jobs")),
                      top_number (stats, "subtasks_run"), top_number (stats, "subtasks_sent"),
                      top_number (stats, "attempts_redone"), share);
    }
    json_decref (sorted);
}
