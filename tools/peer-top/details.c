/* Recent failures, and members that are gone. Then facts that seldom change: devices, attributes of hosts, and what
 * peers expected of tasks. */
#include <string.h>

#include "core/need.h"
#include "peer-top/top.h"

void failures_write (const struct top *top, struct text *text)
{
    char age[PXI_DURATION_SIZE];
    json_t *failures = failures_join (&top->cluster, top->jobs, top->finished, top->now_ms),
           *failure;
    text_section (text, 2, "FAILED TASK\vPEER\v>AGO\v>ATTEMPT\f");
    for (size_t i = 0; (failure = json_array_get (failures, i)); i++) {
        const char *name = top_kind (top, failure), *peer = text_of (failure, "peer"),
                   *job = text_of (failure, "job_name");
        const bool is_unnamed =
            top_number (failure, "kind") < 0 || strcmp (name, "command.run") == 0;
        uint64_t at_ms = number_of (failure, "at_ms");
        if (top_wants (top, name) || top_wants (top, peer) || top_wants (top, job))
            text_row (text, "%s\v%s\v%s\v%lld\f%s", is_unnamed && *job ? job : name, peer,
                      pxi_duration_print_age (top->now_ms > at_ms ? top->now_ms - at_ms : 0, age),
                      top_number (failure, "attempts"), text_of (failure, "message"));
    }
    json_decref (failures);
}

static void write_error (const struct top *top, const json_t *description, const json_t *error,
                         struct text *text)
{
    const char *at = text_of (error, "detail"), *peer = text_of (error, "peer");
    text_row (text, "%s #%lld%s%s:\f%s", text_of (description, "name"),
              top_number (error, "number"), *peer ? " on " : "", peer, text_of (error, "summary"));
    if (!*at)
        text_row (text, "\f(no standard error was recorded%s)",
                  top->has_key ? "; see the job's own output"
                               : ", or it is hidden because the cluster has no key");
    for (const char *end; *at; at = end + (*end != '\0')) {
        end = strchrnul (at, '\n');
        text_row (text, "\f%.*s", (int)(end - at), at);
    }
}

static double last_error (const struct top *top, const json_t *description)
{
    return (double)number_of (json_array_get (json_object_get (description, "errors"), 0), "at");
}

void errors_write (const struct top *top, struct text *text)
{
    json_t *wanted = json_array (), *description, *error;
    for (void *at = json_object_iter (top->details); at;
         at = json_object_iter_next (top->details, at)) {
        description = json_object_iter_value (at);
        if (top_wants (top, json_object_iter_key (at)) ||
            top_wants (top, text_of (description, "name")))
            json_array_append (wanted, description);
    }
    json_t *sorted = top_sorted (wanted, "name", last_error, top);
    text_section (text, 1, "%s", "");
    if (!json_array_size (sorted))
        text_row (text, "no job reports an error");
    for (size_t i = 0; (description = json_array_get (sorted, i)); i++) {
        for (size_t k = 0; (error = json_array_get (json_object_get (description, "errors"), k));
             k++)
            write_error (top, description, error, text);
    }
    json_decref (sorted);
    json_decref (wanted);
}

static bool answers (const struct top *top, const char *name)
{
    const json_t *peer;
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++) {
        if (strcmp (text_of (peer, "name"), name) == 0)
            return true;
    }
    return false;
}

/* Each peer remembers those that it has met. The latest word of one counts. */
static json_t *join_gone (const struct top *top)
{
    json_t *by_name = json_object ();
    for (uint32_t i = 0; i < top->cluster.n_hosts; i++) {
        const json_t *gone;
        for (size_t k = 0;
             (gone = json_array_get (json_object_get (top->cluster.hosts[i]->told, "gone"), k));
             k++) {
            const char *name = text_of (gone, "name");
            const json_t *known = json_object_get (by_name, name);
            if (!answers (top, name) &&
                (!known || number_of (gone, "heard_ms_ago") < number_of (known, "heard_ms_ago")))
                json_object_set (by_name, name, (json_t *)gone);
        }
    }
    return by_name;
}

static void write_gone (const struct top *top, struct text *text)
{
    char age[PXI_DURATION_SIZE];
    json_t *all = join_gone (top);
    text_section (text, 0, "GONE\vADDRESS\v>LAST SEEN\v>RESTARTS\vHOW");
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        const json_t *gone = json_object_iter_value (at);
        if (top_wants (top, text_of (gone, "name")))
            text_row (text, "%s\v%s\v%s\v%lld\v%s", text_of (gone, "name"),
                      text_of (gone, "address"),
                      pxi_duration_print_age (number_of (gone, "heard_ms_ago"), age),
                      top_number (gone, "restarts"),
                      is_set (gone, "left") ? "left the cluster" : "stopped responding");
    }
    json_decref (all);
}

static void write_device (const json_t *peer, const json_t *device, struct text *text)
{
    const json_t *task;
    bool fine =
        !strcmp (text_of (device, "state"), "ready") || !strcmp (text_of (device, "state"), "off");
    text_row (text, "%s\v%s\v%s\v%lld\v%lld\f%s%s%s", text_of (peer, "name"),
              text_of (device, "class"), text_of (device, "state"), top_number (device, "running"),
              top_number (device, "waiting"), text_of (device, "name"), fine ? "" : ": ",
              fine ? "" : text_of (device, "reason"));
    for (size_t i = 0; (task = json_array_get (json_object_get (device, "tasks"), i)); i++) {
        const char *why = text_of (task, "why");
        text_row (text, "\f%s  %lld chunks, %.4g items/s%s%.*s", text_of (task, "task"),
                  top_number (task, "chunks"),
                  json_real_value (json_object_get (task, "items_per_s")),
                  is_set (task, "barred") ? "; barred: "
                  : *why                  ? "; "
                                          : "",
                  (int)strcspn (why, "\n"), why);
    }
}

/* Write the devices of a peer, or why it has none. */
static void write_devices (const struct top *top, const json_t *peer, struct text *text)
{
    const json_t *device;
    if (!top_wants (top, text_of (peer, "name")))
        return;
    for (size_t i = 0; (device = json_array_get (json_object_get (peer, "devices"), i)); i++)
        write_device (peer, device, text);
    if (*text_of (peer, "devices_why"))
        text_row (text, "%s\v%s\f%s", text_of (peer, "name"),
                  json_array_size (json_object_get (peer, "devices")) ? "missing" : "none",
                  text_of (peer, "devices_why"));
}

/* Write the attributes that the owner has given to the host. */
static void write_attributes (const struct top *top, const json_t *peer, struct text *text)
{
    json_t *facts = json_object_get (peer, "facts");
    for (void *at = json_object_iter (facts); at; at = json_object_iter_next (facts, at)) {
        const char *name = json_object_iter_key (at);
        bool is_of_owner = !pxi_need_is_measured (name) && strncmp (name, "px-", 3) != 0;
        if (is_of_owner && top_wants (top, text_of (peer, "name")))
            text_row (text, "%s\v%s=%s", text_of (peer, "name"), name, text_of (facts, name));
    }
}

/* Write how long the peer expected each task to take, and how long the task took. */
static void write_costs (const struct top *top, const json_t *peer, struct text *text)
{
    char expected[PXI_DURATION_SIZE], actual[PXI_DURATION_SIZE];
    const json_t *cost;
    for (size_t i = 0; (cost = json_array_get (json_object_get (peer, "costs"), i)); i++) {
        long long n = top_number (cost, "n");
        bool is_wanted =
            top_wants (top, text_of (peer, "name")) || top_wants (top, text_of (cost, "task"));
        if (n > 0 && is_wanted)
            text_row (text, "%s\v%s\v%lld\v%s\v%s\v%lld\v%.2f", text_of (peer, "name"),
                      text_of (cost, "task"), n,
                      top_mean (number_of (cost, "expected_us") / (uint64_t)n, expected),
                      top_mean (number_of (cost, "real_us") / (uint64_t)n, actual),
                      top_number (cost, "real_bytes") / n,
                      (double)top_number (cost, "quality_permille") / 1e3);
    }
}

void details_write (const struct top *top, struct text *text)
{
    const json_t *peer;
    write_gone (top, text);
    text_section (text, 0, "PEER\vDEVICE\vSTATE\v>RUNS\v>QUEUE");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_devices (top, peer, text);
    text_section (text, 0, "PEER\vATTRIBUTE");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_attributes (top, peer, text);
    text_section (text, 0, "PEER\vTASK\v>RUNS\v>EXPECTED\v>ACTUAL\v>RESULT BYTES\v>ACT/EXP");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_costs (top, peer, text);
}

void glossary_write (struct text *text)
{
    static const char *const words[][2] = {
        {"peer", "a process of the cluster: peerd, or a program while it runs"},
        {"HOST", "the peer's host (\" = same as above), whose CPUs its peers share"},
        {"SLOTS", "running tasks / tasks that can run at once"},
        {"JOB", "one run of a program; its SUBMITTER is the peer that started it"},
        {"subtask", "a unit of work; DONE is finished/total (? = total unknown)"},
        {"QUEUED", "tasks that have not started"},
        {"LONGEST", "the tasks of a job that have been running longest, and their input"},
        {"straggler", "a task that has run far longer than all finished ones; it may hang"},
        {"MEMORY", "memory that tasks have reserved; likewise CPUS and GPUS"},
        {"PEAK", "peak memory of one task; use it to choose peer-run --memory"},
        {"LEFT", "estimated time until the job finishes"},
        {"RUN", "subtasks that the peer has run; SENT: those it sent to others"},
        {"REDONE", "subtasks retried because their peer was lost or too slow"},
        {"FREE", "memory that is available on the host"},
        {"COST%", "overhead of distributing tasks, in % of the slots' time"},
        {"B", "the peer is paused by --busy-file, --load-max or --desktop"},
        {"L", "the peer is leaving: it finishes its tasks, and accepts no more"},
        {"F", "the peer refuses connections: it has too many open files"},
        {"D", "the disk of the peer's cache, journal or temporary files is full"},
        {"MASTER", "calls of a parallel LOOP that the peer made; ITEMS: items it ran"},
        {"NUMBER", "branch number: how many subtasks of a loop may run remotely at once"},
        {"GONE", "peers that left or were lost during the last day"},
        {"ACT/EXP", "a task's actual run time divided by its expected one (median)"},
    };
    text_section (text, 1,
                  "WORD\vMEANING (? goes back, e opens errors, s sorts, arrows scroll, q quits)");
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        text_row (text, "%s\v%s", words[i][0], words[i][1]);
}
