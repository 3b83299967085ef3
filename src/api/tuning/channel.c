/* The JSON lines of the channel. Readers skip keys that they do not know, and lines that they cannot read. */
#include "api/tuning/channel.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "api/joining.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "net/transport.h"

enum { REQUEST_SIZE_MAX = 1 << 20 };

struct pxi_tune_request {
    char path[64];
    json_t *root; /* owns the strings below */
    const char *join[PXI_LISTED_MAX + 1];
    px_point_number numbers[PXI_POINTS_MAX];
    size_t n_numbers;
};

/* Append the value as one line with one write, so that the lines of several processes do not mix. Takes the value. */
static bool write_line (int fd, json_t *value)
{
    const size_t size = value ? json_dumpb (value, NULL, 0, JSON_COMPACT) : 0;
    char *line = size ? malloc (size + 1) : NULL;
    if (line) {
        json_dumpb (value, line, size, JSON_COMPACT);
        line[size] = '\n';
    }
    const bool is_written = line && pxi_file_write (fd, line, size + 1);
    free (line);
    json_decref (value);
    return is_written;
}

/* ---- requests --------------------------------------------------------------------------------- */

bool pxi_tune_request_write (int fd, const px_peer_options *options, const px_point_number *numbers,
                             size_t n_numbers)
{
    json_t *join = json_array (), *by_name = json_object ();
    for (size_t i = 0; options->join && options->join[i]; i++)
        json_array_append_new (join, json_string (options->join[i]));
    for (size_t i = 0; i < n_numbers; i++)
        json_object_set_new (by_name, numbers[i].point, json_integer (numbers[i].number));
    return write_line (fd,
                       json_pack ("{s:o, s:o, s:s*, s:s*, s:s*, s:i}", "numbers", by_name, "join",
                                  join, "key", options->key, "cluster", options->cluster,
                                  "transport", options->transport, "slots", (int)options->slots));
}

static json_t *read_request (const char *path)
{
    const int fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char *text = fd >= 0 ? malloc (REQUEST_SIZE_MAX) : NULL;
    const ssize_t size = text ? pxi_file_read_at (fd, text, REQUEST_SIZE_MAX, 0) : 0;
    json_t *root = size > 0 ? json_loadb (text, (size_t)size, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
    free (text);
    pxi_descriptor_close (fd);
    return root;
}

/* A peer that names the peers to join keeps its own way to them. */
static void fill_options (pxi_tune_request *request, px_peer_options *options)
{
    const json_t *join = json_object_get (request->root, "join");
    const char *key = json_string_value (json_object_get (request->root, "key"));
    const char *cluster = json_string_value (json_object_get (request->root, "cluster"));
    if (!options->transport)
        options->transport = json_string_value (json_object_get (request->root, "transport"));
    if (!options->slots)
        options->slots = (uint32_t)json_integer_value (json_object_get (request->root, "slots"));
    if (options->join && options->join[0])
        return;
    for (size_t i = 0; i < json_array_size (join) && i < PXI_LISTED_MAX; i++)
        request->join[i] = json_string_value (json_array_get (join, i));
    if (request->join[0] || key || cluster)
        options->cluster = cluster && strcmp (cluster, "none") != 0 ? cluster : NULL;
    if (request->join[0] || key)
        options->key = key;
    options->join = request->join;
    if (!options->listen)
        options->listen = pxi_joining_listen (options->key, options->join);
}

pxi_tune_request *pxi_tune_request_take (px_peer_options *options)
{
    const char *path = secure_getenv (PXI_TUNE_VARIABLE), *name;
    json_t *root = path ? read_request (path) : NULL, *value;
    json_t *numbers = json_object_get (root, "numbers");
    pxi_tune_request *request = json_is_object (numbers) ? calloc (1, sizeof *request) : NULL;
    if (!request) {
        json_decref (root);
        return NULL;
    }
    request->root = root;
    pxi_format (request->path, sizeof request->path, "%s", path);
    json_object_foreach (numbers, name, value) {
        if (request->n_numbers < PXI_POINTS_MAX)
            request->numbers[request->n_numbers++] =
                (px_point_number){name, (int32_t)json_integer_value (value)};
    }
    fill_options (request, options);
    return request;
}

void pxi_tune_request_free (pxi_tune_request **request_p)
{
    if (*request_p)
        json_decref ((*request_p)->root);
    free (*request_p);
    *request_p = NULL;
}

const px_point_number *pxi_tune_request_numbers (const pxi_tune_request *request, size_t *n)
{
    *n = request->n_numbers;
    return request->numbers;
}

/* ---- records ---------------------------------------------------------------------------------- */

#define POINT_FORM "{s:s, s:i, s:i, s:b, s:b}"
#define RECORD_FORM "{s:s, s:o, s:I, s:I, s:I, s:I, s:I}"

/* The program and the cluster are sent as a profile without points, which has a format for them. */
static bool print_identity (const pxi_tune_record *record, char *text, size_t size)
{
    pxi_profile profile = {.date = "-", .cluster = record->cluster};
    memcpy (profile.module, record->module, sizeof profile.module);
    memcpy (profile.digest, record->digest, sizeof profile.digest);
    pxi_format (profile.task, sizeof profile.task, "%s.*", record->module);
    return pxi_profile_print (&profile, text, size) < size;
}

void pxi_tune_record_send (const pxi_tune_request *request, const pxi_tune_record *record)
{
    char identity[8192];
    if (!print_identity (record, identity, sizeof identity))
        return;
    json_t *points = json_array ();
    for (size_t i = 0; i < record->n_points; i++) {
        const px_job_point *point = &record->points[i];
        json_t *value =
            json_pack (POINT_FORM, "name", point->point, "number", (int)point->number, "most",
                       (int)point->most, "fixed", point->fixed, "grain", point->tunable);
        json_object_set_new (value, "least", json_integer (point->least));
        json_array_append_new (points, value);
    }
    json_t *root = json_pack (
        RECORD_FORM, "profile", identity, "points", points, "work_ns",
        (json_int_t)record->total.work_ns, "scheduling_ns", (json_int_t)record->total.scheduling_ns,
        "duplicate_ns", (json_int_t)record->total.duplicate_ns, "lost", (json_int_t)record->n_lost,
        "messages", (json_int_t)record->n_messages);
    json_object_set_new (root, "external", json_boolean (record->is_external));
    const int fd = open (request->path, O_WRONLY | O_APPEND | O_CLOEXEC);
    write_line (fd, root);
    pxi_descriptor_close (fd);
}

static void merge_point (pxi_tune_record *merged, json_t *value)
{
    px_job_point point = {.number = 0};
    const char *name;
    if (json_unpack (value, POINT_FORM, "name", &name, "number", &point.number, "most", &point.most,
                     "fixed", &point.fixed, "grain", &point.tunable) != 0 ||
        point.number < 0)
        return;
    pxi_format (point.point, sizeof point.point, "%s", name);
    point.least = json_integer_value (json_object_get (value, "least")) > 0;
    size_t at = 0;
    while (at < merged->n_points && strcmp (merged->points[at].point, point.point) != 0)
        at++;
    if (at == PXI_POINTS_MAX)
        return;
    merged->points[at] = point;
    merged->n_points += at == merged->n_points;
}

static void merge_record (pxi_tune_record *all, size_t *n, size_t n_max, json_t *root)
{
    char why[PX_WHY_SIZE];
    pxi_profile profile;
    const char *identity;
    json_t *points;
    json_int_t work_ns, scheduling_ns, duplicate_ns, n_lost, n_messages;
    if (json_unpack (root, RECORD_FORM, "profile", &identity, "points", &points, "work_ns",
                     &work_ns, "scheduling_ns", &scheduling_ns, "duplicate_ns", &duplicate_ns,
                     "lost", &n_lost, "messages", &n_messages) != 0 ||
        pxi_profile_parse (identity, strlen (identity), &profile, why) != PX_OK)
        return;
    pxi_tune_record *merged = all;
    while (merged < all + *n && strcmp (merged->module, profile.module) != 0)
        merged++;
    if (merged == all + n_max)
        return;
    if (merged == all + *n)
        all[(*n)++] = (pxi_tune_record){.n_points = 0};
    merged->is_external = json_is_true (json_object_get (root, "external"));
    memcpy (merged->module, profile.module, sizeof merged->module);
    memcpy (merged->digest, profile.digest, sizeof merged->digest);
    merged->cluster = profile.cluster;
    merged->total.work_ns += (uint64_t)work_ns;
    merged->total.scheduling_ns += (uint64_t)scheduling_ns;
    merged->total.duplicate_ns += (uint64_t)duplicate_ns;
    merged->n_lost += (uint64_t)n_lost;
    merged->n_messages += (uint64_t)n_messages;
    for (size_t i = 0; i < json_array_size (points); i++)
        merge_point (merged, json_array_get (points, i));
}

size_t pxi_tune_records_read (const char *text, size_t size, pxi_tune_record *merged, size_t n_max)
{
    const char *end = text + size, *newline;
    size_t n = 0;
    for (; (newline = memchr (text, '\n', (size_t)(end - text))); text = newline + 1) {
        json_t *root = json_loadb (text, (size_t)(newline - text), 0, NULL);
        if (root)
            merge_record (merged, &n, n_max, root);
        json_decref (root);
    }
    return n;
}
