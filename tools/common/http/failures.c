/* Failures at all peers. A submitter's peer often leaves soon after a failure, so failures are kept here. */
#include <string.h>

#include "common/http/cluster.h"

enum { FAILURES_MAX = 50, KEPT_MS = 3600000 };

static json_t *make (const struct host *host, const json_t *told, uint64_t at_ms)
{
    json_int_t kind = json_integer_value (json_object_get (told, "kind"));
    json_int_t job = json_integer_value (json_object_get (told, "job"));
    const json_t *jobs = json_object_get (host->told, "jobs");
    return json_pack ("{s:i, s:s, s:I, s:s, s:I, s:s}", "kind",
                      kind >= 0 && kind < (json_int_t)host->n_kinds ? host->kinds[kind] : -1,
                      "peer", text_of (told, "peer"), "attempts",
                      (json_int_t)number_of (told, "attempts"), "message",
                      text_of (told, "message"), "at_ms", (json_int_t)at_ms, "job",
                      job >= 0 ? text_of (json_array_get (jobs, (size_t)job), "id") : "");
}

/* A task that fails at each attempt, or for many inputs, is one failure: its last one counts. When the job has ended, a
 * peer does not name it. */
static bool is_same (const json_t *a, const json_t *b)
{
    return (!*text_of (b, "job") || strcmp (text_of (a, "job"), text_of (b, "job")) == 0) &&
           json_equal (json_object_get (a, "kind"), json_object_get (b, "kind")) &&
           json_equal (json_object_get (a, "message"), json_object_get (b, "message"));
}

/* Put the failure among the others, the newest first. Takes it. */
static void add (json_t *failures, json_t *added)
{
    const json_t *known;
    size_t place = 0;
    for (size_t i = 0; (known = json_array_get (failures, i)); i++) {
        if (!is_same (known, added))
            continue;
        if (number_of (known, "at_ms") >= number_of (added, "at_ms")) {
            json_decref (added);
            return;
        }
        json_array_remove (failures, i);
        break;
    }
    while (place < json_array_size (failures) &&
           number_of (json_array_get (failures, place), "at_ms") > number_of (added, "at_ms"))
        place++;
    json_array_insert_new (failures, place, added);
}

void failures_take (struct cluster *cluster, const struct host *host, const json_t *answer)
{
    const json_t *told;
    for (size_t i = 0; (told = json_array_get (json_object_get (answer, "failures"), i)); i++)
        add (cluster->failures,
             make (host, told, number_of (told, "at_ms") + (uint64_t)host->offset_ms));
    while (json_array_size (cluster->failures) > FAILURES_MAX) {
        uint64_t at_ms = number_of (json_array_get (cluster->failures, FAILURES_MAX), "at_ms");
        json_array_remove (cluster->failures, FAILURES_MAX);
        /* peers tell the older ones again */
        cluster->n_failures_cut += at_ms > cluster->failure_cut_ms;
        cluster->failure_cut_ms = at_ms > cluster->failure_cut_ms ? at_ms : cluster->failure_cut_ms;
    }
}

void failures_forget (struct cluster *cluster, uint64_t now_ms)
{
    for (size_t n; (n = json_array_size (cluster->failures)) > 0;) {
        if (now_ms - number_of (json_array_get (cluster->failures, n - 1), "at_ms") < KEPT_MS)
            return;
        json_array_remove (cluster->failures, n - 1);
        cluster->n_failures_cut = 0;
    }
}
