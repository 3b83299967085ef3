/* Failures at all peers. A submitter's peer often leaves soon after a failure, so failures are kept here. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "common/http/cluster.h"

#define NO_SUMMARY "failed"

enum { FAILURES_MAX = 50, KEPT_MS = 3600000 };

/* Return a text of a failure, with the number of its unit unless that is 0. */
static json_t *numbered (const char *text, uint64_t number)
{
    return number ? json_sprintf ("%s (#%" PRIu64 ")", text, number) : json_string (text);
}

/* Only the failure of a unit has a summary, which needs no token. Nothing is known about other messages. */
static json_t *make (struct cluster *cluster, const struct host *host, const json_t *told)
{
    const json_int_t told_kind = json_integer_value (json_object_get (told, "kind"));
    const int32_t kind =
        told_kind >= 0 && told_kind < (json_int_t)host->n_kinds ? host->kinds[told_kind] : -1;
    const uint64_t unit = number_of (told, "unit");
    const char *summary = text_of (told, "summary");
    return json_pack ("{s:I, s:i, s:s, s:I, s:o, s:o, s:I, s:s, s:O*, s:O*}", "id",
                      (json_int_t)++cluster->n_failures_seen, "kind", kind, "peer",
                      text_of (told, "peer"), "attempts", (json_int_t)number_of (told, "attempts"),
                      "message", numbered (text_of (told, "message"), unit), "summary",
                      numbered (*summary ? summary : NO_SUMMARY, unit), "at_ms",
                      (json_int_t)(number_of (told, "at_ms") + (uint64_t)host->offset_ms), "job",
                      text_of (told, "job_id"), "shown", json_object_get (told, "shown"), "unit",
                      json_object_get (told, "unit"));
}

/* A task that fails at each attempt, or for many inputs, is one failure: its last one counts. */
static bool is_same (const json_t *a, const json_t *b)
{
    return json_equal (json_object_get (a, "job"), json_object_get (b, "job")) &&
           json_equal (json_object_get (a, "kind"), json_object_get (b, "kind")) &&
           json_equal (json_object_get (a, "message"), json_object_get (b, "message"));
}

/* Put the failure among the others, the newest first. Takes it. */
static void add (json_t *failures, json_t *added)
{
    const json_t *known;
    for (size_t i = 0; (known = json_array_get (failures, i)); i++) {
        if (!is_same (known, added))
            continue;
        if (number_of (known, "at_ms") >= number_of (added, "at_ms")) {
            json_decref (added);
            return;
        }
        json_object_set (added, "id", json_object_get (known, "id"));
        json_array_remove (failures, i);
        break;
    }
    insert_by_time (failures, added, "at_ms");
}

void failures_take (struct cluster *cluster, const struct host *host, const json_t *answer)
{
    const json_t *told;
    for (size_t i = 0; (told = json_array_get (json_object_get (answer, "failures"), i)); i++)
        add (cluster->failures, make (cluster, host, told));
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

/* ---- errors in the descriptions of jobs ------------------------------------------------------- */

/* Return the entry that a worker has made for the same failure; NULL = none. */
static json_t *find_reported (const json_t *failures, const json_t *job, const json_t *error)
{
    json_t *failure;
    const bool has_units = is_set (json_object_get (job, "description"), "reported");
    for (size_t i = 0; (failure = json_array_get (failures, i)); i++) {
        if (strcmp (text_of (failure, "job"), text_of (job, "id")) == 0 &&
            (!has_units || number_of (failure, "unit") == number_of (error, "number")))
            return failure;
    }
    return NULL;
}

static void add_error (json_t *failures, const json_t *job, const json_t *error, uint64_t now_ms)
{
    const uint64_t unix_ms = pxi_clock_unix_ns () / 1000000, at_ms = number_of (error, "at") * 1000,
                   age_ms = unix_ms > at_ms ? unix_ms - at_ms : 0,
                   number = number_of (error, "number");
    json_t *known = find_reported (failures, job, error);
    if (known) {
        if (is_set (json_object_get (job, "description"), "reported"))
            json_object_set (known, "number", json_object_get (error, "number"));
        return;
    }
    json_t *summary = numbered (text_of (error, "summary"), number);
    insert_by_time (failures,
                    json_pack ("{s:i, s:s, s:i, s:O, s:o, s:I, s:s, s:I}", "kind", -1, "peer",
                               text_of (error, "peer"), "attempts", 1, "message", summary,
                               "summary", summary, "at_ms",
                               (json_int_t)(now_ms > age_ms ? now_ms - age_ms : 0), "job",
                               text_of (job, "id"), "number", (json_int_t)number),
                    "at_ms");
}

static void add_errors (json_t *failures, const json_t *jobs, uint64_t now_ms)
{
    const json_t *job, *error;
    json_t *failure;
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++) {
        const json_t *errors = json_object_get (json_object_get (job, "description"), "errors");
        for (size_t k = json_array_size (errors); k && (error = json_array_get (errors, k - 1));
             k--)
            add_error (failures, job, error, now_ms);
        for (size_t k = 0; (failure = json_array_get (failures, k)); k++) {
            if (strcmp (text_of (failure, "job"), text_of (job, "id")) == 0)
                json_object_set_new (failure, "job_name", json_string (job_title (job)));
        }
        while (json_array_size (failures) > 2 * FAILURES_MAX)
            json_array_remove (failures, 2 * FAILURES_MAX);
    }
}

/* Remove the failed attempts of a job if it has succeeded, as pxi_sheets_forget_failures () does at the workers. */
static void forget_attempts (json_t *failures, const json_t *job)
{
    const json_t *description = json_object_get (job, "description");
    if (strcmp (text_of (job, "state"), "done") != 0 || number_of (description, "failed"))
        return;
    for (size_t i = json_array_size (failures); i--;) {
        const json_t *failure = json_array_get (failures, i);
        if (strcmp (text_of (failure, "job"), text_of (job, "id")) == 0 &&
            (is_set (description, "reported") || !is_set (failure, "shown")))
            json_array_remove (failures, i);
    }
}

json_t *failures_join (const struct cluster *cluster, const json_t *jobs, const json_t *finished,
                       uint64_t now_ms)
{
    for (size_t i = 0; i < json_array_size (finished); i++)
        forget_attempts (cluster->failures, json_array_get (finished, i));
    json_t *failures = json_deep_copy (cluster->failures);
    add_errors (failures, jobs, now_ms);
    add_errors (failures, finished, now_ms);
    return failures;
}
