/* Recent failures, and members that are gone. Then facts that seldom change: devices, attributes of hosts, and what
 * peers expected of tasks. */
#include <string.h>

#include "core/need.h"
#include "peer-top/top.h"

static void write_failures (const struct top *top, struct text *text)
{
    const json_t *failure;
    char age[16];
    text_section (text, 2, "%-24s %-16s %8s %5s %s", "FAILED TASK", "PEER", "AGO", "TRY",
                  "MESSAGE");
    for (size_t i = 0; (failure = json_array_get (top->cluster.failures, i)); i++) {
        const char *name = top_kind (top, failure), *peer = text_of (failure, "peer");
        uint64_t at_ms = number_of (failure, "at_ms");
        if (top_wants (top, name) || top_wants (top, peer))
            text_row (text, "%-24s %-16s %8s %5lld %s", name, peer,
                      top_age (top->now_ms > at_ms ? top->now_ms - at_ms : 0, age),
                      top_number (failure, "attempts"), text_of (failure, "message"));
    }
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
    char age[16];
    json_t *all = join_gone (top);
    text_section (text, 2, "%-16s %-26s %8s %8s %s", "GONE", "ADDRESS", "HEARD", "RESTARTS", "HOW");
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        const json_t *gone = json_object_iter_value (at);
        if (top_wants (top, text_of (gone, "name")))
            text_row (text, "%-16s %-26s %8s %8lld %s", text_of (gone, "name"),
                      text_of (gone, "address"), top_age (number_of (gone, "heard_ms_ago"), age),
                      top_number (gone, "restarts"),
                      is_set (gone, "left") ? "it has left" : "went silent");
    }
    json_decref (all);
}

static void write_device (const json_t *peer, const json_t *device, struct text *text)
{
    const json_t *task;
    bool fine =
        !strcmp (text_of (device, "state"), "ready") || !strcmp (text_of (device, "state"), "off");
    text_row (text, "%-16s %-34s %-11s %-11s %4lld %5lld %s", text_of (peer, "name"),
              text_of (device, "name"), text_of (device, "class"), text_of (device, "state"),
              top_number (device, "running"), top_number (device, "waiting"),
              fine ? "" : text_of (device, "reason"));
    for (size_t i = 0; (task = json_array_get (json_object_get (device, "tasks"), i)); i++) {
        const char *why = text_of (task, "why");
        text_row (text, "%-16s   %-32s %lld chunks, %.4g items/s%s%.*s", "", text_of (task, "task"),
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
        text_row (text, "%-16s %-34s %-11s %-11s %4s %5s %s", text_of (peer, "name"),
                  json_array_size (json_object_get (peer, "devices")) ? "missing" : "none", "", "",
                  "", "", text_of (peer, "devices_why"));
}

/* Write the attributes that the owner has given to the host. */
static void write_attributes (const struct top *top, const json_t *peer, struct text *text)
{
    json_t *facts = json_object_get (peer, "facts");
    for (void *at = json_object_iter (facts); at; at = json_object_iter_next (facts, at)) {
        const char *name = json_object_iter_key (at);
        bool is_of_owner = !pxi_need_is_measured (name) && strncmp (name, "px-", 3) != 0;
        if (is_of_owner && top_wants (top, text_of (peer, "name")))
            text_row (text, "%-16s %s=%s", text_of (peer, "name"), name, text_of (facts, name));
    }
}

/* Write how long the peer expected each task to take, and how long the task took. */
static void write_costs (const struct top *top, const json_t *peer, struct text *text)
{
    const json_t *cost;
    for (size_t i = 0; (cost = json_array_get (json_object_get (peer, "costs"), i)); i++) {
        long long n = top_number (cost, "n");
        bool is_wanted =
            top_wants (top, text_of (peer, "name")) || top_wants (top, text_of (cost, "task"));
        if (n > 0 && is_wanted)
            text_row (text, "%-16s %-26s %9lld %11.3f %11.3f %11lld %7.2f", text_of (peer, "name"),
                      text_of (cost, "task"), n,
                      (double)top_number (cost, "expected_us") / (double)n / 1e3,
                      (double)top_number (cost, "real_us") / (double)n / 1e3,
                      top_number (cost, "real_bytes") / n,
                      (double)top_number (cost, "quality_permille") / 1e3);
    }
}

void details_write (const struct top *top, struct text *text)
{
    const json_t *peer;
    write_failures (top, text);
    write_gone (top, text);
    text_section (text, 0, "%-16s %-34s %-11s %-11s %4s %5s %s", "PEER", "DEVICE", "CLASS", "STATE",
                  "RUNS", "QUEUE", "WHY");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_devices (top, peer, text);
    text_section (text, 0, "PEER             ATTRIBUTE");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_attributes (top, peer, text);
    text_section (text, 0, "%-16s %-26s %9s %11s %11s %11s %7s", "PEER", "TASK", "TIMES",
                  "EXPECTED ms", "REAL ms", "RESULT B", "RATIO");
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        write_costs (top, peer, text);
}

void glossary_write (struct text *text)
{
    static const char *const words[][2] = {
        {"peer", "a process of the cluster: peerd, or a program while it runs"},
        {"HOST", "its machine; \" = the same as above. Its peers share its CPUs"},
        {"SLOTS", "tasks that run now, of those that can run at once"},
        {"JOB", "one run of a program; its SUBMITTER is the peer that started it"},
        {"subtask", "a piece of a job that any peer may run; DONE, OF count them"},
        {"LEFT", "estimated time until the job finishes"},
        {"RUN", "subtasks that the peer has run; SENT: those it gave to others"},
        {"REDONE", "subtasks retried because their peer was lost or straggling"},
        {"FREE", "memory that is available on the host"},
        {"COST%", "share of the slots' time that distribution takes"},
        {"B", "paused by its owner (--busy-file, --load-max, --desktop)"},
        {"L", "leaving: it finishes what it has, and takes nothing new"},
        {"F", "at its limit of open files, so it turns connections away"},
        {"NUMBER", "most subtasks of one loop that other peers may hold at once"},
        {"GONE", "peers that left or were lost during the last day"},
        {"RATIO", "median of real over expected time of a task"},
    };
    text_section (text, 0, "%-8s %s", "WORD", "MEANING (? goes back, s sorts, q ends)");
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        text_row (text, "%-8s %s", words[i][0], words[i][1]);
}
