/* The encoding of a description, for peers, tools and journals. Readers ignore unknown keys and trust no value. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/description.h"
#include "agent/json.h"
#include "base/number.h"
#include "core/limits.h"
#include "wire/text.h"

enum { VERSION = 1 };

/* A member of a struct: text of `size` bytes, or a uint64_t that is written in multiples of `unit`. */
typedef struct field {
    const char *key;
    size_t offset, size;
    uint64_t unit;
} field;

#define NUMBER(type, member, unit) offsetof (type, member), 0, unit
#define LINE(type, member) offsetof (type, member), sizeof ((type *)0)->member, 0

static const field JOB[] = {
    {"name", LINE (pxi_description, name)},
    {"known", NUMBER (pxi_description, counts.known, 1)},
    {"done", NUMBER (pxi_description, counts.done, 1)},
    {"failed", NUMBER (pxi_description, counts.failed, 1)},
    {"running", NUMBER (pxi_description, running, 1)},
    {"queued", NUMBER (pxi_description, queued, 1)},
    {"ended", NUMBER (pxi_description, ended_s, 1)},
    {"code", NUMBER (pxi_description, code, 1)},
    {"measured", NUMBER (pxi_description, n_measured, 1)},
    {"cpu_ms", NUMBER (pxi_description, cpu_ns, PXI_MS)},
    {"cpu_max_ms", NUMBER (pxi_description, cpu_max_ns, PXI_MS)},
    {"memory_max_bytes", NUMBER (pxi_description, heaviest[0].memory_bytes, 1)},
    {"unused", LINE (pxi_description, unused)},
    {0},
};
static const field TASK[] = {
    {"number", NUMBER (pxi_task_usage, number, 1)},
    {"peer", LINE (pxi_task_usage, peer)},
    {"run_ms", NUMBER (pxi_task_usage, run_ns, PXI_MS)},
    {"cpu_ms", NUMBER (pxi_task_usage, cpu_ns, PXI_MS)},
    {"memory_bytes", NUMBER (pxi_task_usage, memory_bytes, 1)},
    {0},
};
static const field ERROR[] = {
    {"at", NUMBER (pxi_task_error, at_s, 1)},
    {"summary", LINE (pxi_task_error, summary)},
    {0},
};
static const field RUNNING[] = {{"input", LINE (pxi_task_running, input)}, {0}};
static const field LOOP[] = {
    {"point", LINE (pxi_loop_level, point)},
    {"depth", NUMBER (pxi_loop_level, depth, 1)},
    {"calls", NUMBER (pxi_loop_level, n_calls, 1)},
    {"items", NUMBER (pxi_loop_level, n_items, 1)},
    {"remote_items", NUMBER (pxi_loop_level, n_remote_items, 1)},
    {0},
};
static const field LOOP_HOST[] = {
    {"peer", LINE (pxi_loop_host, peer)},
    {"calls", NUMBER (pxi_loop_host, n_calls, 1)},
    {"items", NUMBER (pxi_loop_host, n_items, 1)},
    {0},
};

static json_t *integer (uint64_t value)
{
    return json_integer ((json_int_t)pxi_min (value, INT64_MAX));
}

static json_t *put (json_t *object, const field *fields, const void *from)
{
    for (const field *at = fields; at->key; at++) {
        const void *member = (const char *)from + at->offset;
        json_object_set_new (object, at->key,
                             at->unit ? integer (*(const uint64_t *)member / at->unit)
                                      : json_string (member));
    }
    return object;
}

static json_t *put_tasks (const pxi_task_usage *tasks)
{
    json_t *list = json_array ();
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && tasks[i].number; i++)
        json_array_append_new (list, put (json_object (), TASK, &tasks[i]));
    return list;
}

static json_t *put_errors (const pxi_task_error *errors, bool with_details)
{
    json_t *list = json_array ();
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && errors[i].summary[0]; i++) {
        json_t *error = put (put (json_object (), TASK, &errors[i].task), ERROR, &errors[i]);
        if (with_details && errors[i].detail[0])
            json_object_set_new (error, "detail", json_string (errors[i].detail));
        json_array_append_new (list, error);
    }
    return list;
}

static json_t *put_longest (const pxi_task_running *tasks, bool with_details)
{
    json_t *list = json_array ();
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && tasks[i].task.run_ns; i++) {
        json_t *task = put (json_object (), TASK, &tasks[i].task);
        json_object_set_new (task, "straggler", json_boolean (tasks[i].is_straggler));
        json_array_append_new (
            list, with_details && *tasks[i].input ? put (task, RUNNING, &tasks[i]) : task);
    }
    return list;
}

static void put_why (json_t *object, const pxi_description *of)
{
    json_t *busy = *of->busy[0] ? json_array () : NULL;
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && *of->busy[i]; i++)
        json_array_append_new (busy, json_string (of->busy[i]));
    json_object_set_new (object, "why", json_string (of->why));
    json_object_set_new (object, "busy", busy);
}

static json_t *put_loop (const pxi_loop_level *level)
{
    const size_t n_listed = pxi_loop_level_n_listed (level);
    json_t *loop = put (json_object (), LOOP, level), *hosts = json_array ();
    for (size_t i = 0; i < n_listed; i++)
        json_array_append_new (hosts, put (json_object (), LOOP_HOST, &level->hosts[i]));
    json_object_set_new (loop, "hosts", hosts);
    json_object_set_new (loop, "hosts_cut", integer (level->n_hosts - n_listed));
    return loop;
}

/* Only the job of a program's loops has these keys, and no journal stores that job. */
static void put_loops (json_t *object, const pxi_description *of)
{
    json_t *loops = json_array ();
    for (size_t i = 0; i < of->n_loops; i++)
        json_array_append_new (loops, put_loop (&of->loops[i]));
    json_object_set_new (object, "loops", loops);
    json_object_set_new (object, "loops_cut", integer (of->n_loops_cut));
}

json_t *pxi_description_json (const pxi_description *of, bool with_details)
{
    json_t *object = put (json_object (), JOB, of);
    json_object_set_new (object, "version", integer (VERSION));
    json_object_set_new (object, "total",
                         of->counts.is_total ? integer (of->counts.known) : json_null ());
    json_object_set_new (object, "reported", json_boolean (of->is_reported));
    json_object_set_new (object, "heaviest", put_tasks (of->heaviest));
    json_object_set_new (object, "latest", put_tasks (of->latest));
    json_object_set_new (object, "errors", put_errors (of->errors, with_details));
    if (of->longest[0].task.run_ns) /* never in a stored description, whose job has ended */
        json_object_set_new (object, "longest", put_longest (of->longest, with_details));
    if (*of->why)
        put_why (object, of);
    if (of->n_loops)
        put_loops (object, of);
    if (of->part_of)
        json_object_set_new (object, "part_of", json_sprintf ("%" PRIu64, of->part_of));
    return object;
}

static void get (const json_t *object, const field *fields, void *to)
{
    for (const field *at = fields; object && at->key; at++) {
        void *member = (char *)to + at->offset;
        if (at->unit)
            *(uint64_t *)member = number_of (object, at->key) * at->unit;
        else
            pxi_description_line (member, at->size, text_of (object, at->key));
    }
}

static void get_loop (const json_t *loop, pxi_loop_level *to)
{
    const json_t *hosts = json_object_get (loop, "hosts");
    get (loop, LOOP, to);
    to->depth = pxi_min (to->depth, PXI_LOOP_LEVELS_MAX - 1);
    to->n_hosts = json_array_size (hosts) + number_of (loop, "hosts_cut");
    for (size_t i = 0; i < PXI_LOOP_HOSTS_MAX; i++)
        get (json_array_get (hosts, i), LOOP_HOST, &to->hosts[i]);
}

static void get_loops (const json_t *object, pxi_description *to)
{
    const json_t *loops = json_object_get (object, "loops");
    to->n_loops = pxi_min (json_array_size (loops), PXI_LOOP_LEVELS_MAX);
    to->n_loops_cut = json_array_size (loops) - to->n_loops + number_of (object, "loops_cut");
    for (size_t i = 0; i < to->n_loops; i++)
        get_loop (json_array_get (loops, i), &to->loops[i]);
}

/* A stored description of release 0.7.0 has only the code of its failure. */
static void get_why (const json_t *object, pxi_description *to)
{
    pxi_description_line (to->why, sizeof to->why, text_of (object, "why"));
    if (!*to->why && to->ended_s)
        pxi_description_explain_end (to, NULL);
    for (size_t i = 0; i < PXI_DESCRIBED_MAX; i++) {
        const char *peer = json_string_value (json_array_get (json_object_get (object, "busy"), i));
        pxi_description_line (to->busy[i], sizeof to->busy[i], peer ? peer : "");
    }
}

bool pxi_description_read (const json_t *object, pxi_description *to)
{
    memset (to, 0, sizeof *to);
    if (json_integer_value (json_object_get (object, "version")) != VERSION)
        return false;
    get (object, JOB, to);
    to->counts.is_total = json_is_integer (json_object_get (object, "total"));
    pxi_description_count (to, to->counts);
    to->is_reported = json_is_true (json_object_get (object, "reported"));
    to->part_of = strtoull (text_of (object, "part_of"), NULL, 10);
    for (size_t i = 0; i < PXI_DESCRIBED_MAX; i++) {
        const json_t *error = json_array_get (json_object_get (object, "errors"), i);
        const json_t *running = json_array_get (json_object_get (object, "longest"), i);
        const char *detail = text_of (error, "detail");
        get (running, TASK, &to->longest[i].task);
        get (running, RUNNING, &to->longest[i]);
        to->longest[i].is_straggler = json_is_true (json_object_get (running, "straggler"));
        get (json_array_get (json_object_get (object, "heaviest"), i), TASK, &to->heaviest[i]);
        get (json_array_get (json_object_get (object, "latest"), i), TASK, &to->latest[i]);
        get (error, TASK, &to->errors[i].task);
        get (error, ERROR, &to->errors[i]);
        pxi_text_clean (to->errors[i].detail, PXI_DETAIL_SIZE - 1, detail, strlen (detail));
    }
    get_why (object, to);
    get_loops (object, to);
    return true;
}

char *pxi_description_print (const pxi_description *of, bool with_details)
{
    json_t *object = pxi_description_json (of, with_details);
    char *text = json_dumps (object, JSON_COMPACT);
    json_decref (object);
    return text;
}

bool pxi_description_parse (const char *text, pxi_description *to)
{
    json_t *object = text ? json_loads (text, 0, NULL) : NULL;
    const bool is_valid = pxi_description_read (object, to);
    json_decref (object);
    return is_valid;
}
