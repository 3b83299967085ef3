/* Validated on both sides: an application's mistake is told to it, a stranger's bytes are refused
 * before anything of the message is used. */
#include "agent/spec.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/users.h"
#include "base/assert.h"
#include "base/digest.h"
#include "base/error.h"
#include "core/limits.h"
#include "wire/description.h"
#include "wire/text.h"

enum { VERSION = 1, FLAG_TRACE = 1, FLAG_FIXED = 2, FLAG_RISES = 4, FLAGS = 7, HEADER_SIZE = 8 };

enum { N_MORE = 3 }; /* points that only jobs with copies or a start time have */
#define SUBMITTED "px:from:"

#define AGAIN "px:again"
#define START "px:start:"
#define VALUES "px:set:"
#define SCHEDULE "px:rep:"
#define USER "px:user:"
#define LAST "px:last:"
#define FAILED "px:failed:"
#define NAME "px:name:"
#define PART "px:part:"
#define VARIABLES "px:variables:"
#define TOTAL "px:total:"
#define RECORD "px:sub:"
enum {
    VALUES_PART = PXI_POINT_SIZE_MAX - 8,
    RECORD_POINTS_MAX = PXI_RECORD_SIZE_MAX / VALUES_PART
};
static_assert (PXI_RECORD_SIZE_MAX % VALUES_PART == 0, "a record fills its points");

static uint32_t count_points (const pxi_bytes *bytes, const char *prefix);

static bool number_is_valid (int32_t number)
{
    return number >= PX_NUMBER_DEFAULT && number <= PX_TUNABLE_MAX;
}

static px_err check (const px_job_options *options, char *why)
{
    int most = PXI_SPEC_POINTS_MAX - (options->compute_again != 0);
    if (options->n_numbers > (size_t)most)
        return pxi_fail (PX_EFULL, why, "%zu branch numbers are set, but a job can have at most %d",
                         options->n_numbers, most);
    for (size_t i = 0; i < options->n_numbers; i++) {
        const px_point_number *number = &options->numbers[i];
        size_t size = number->point ? strlen (number->point) : 0;
        if (size == 0 || size > PXI_POINT_SIZE_MAX)
            return pxi_fail (PX_EINVAL, why,
                             "the name of a loop (branch point) must have 1 to %d bytes, not %zu",
                             PXI_POINT_SIZE_MAX, size);
        if (!number_is_valid (number->number))
            return pxi_fail (PX_EINVAL, why,
                             "invalid branch number %d for loop '%s': expected 0 to %d",
                             number->number, number->point, PX_TUNABLE_MAX);
    }
    return PX_OK;
}

static void put_i32 (uint8_t *at, int32_t value)
{
    for (int i = 0; i < 4; i++)
        at[i] = (uint8_t)((uint32_t)value >> 8 * i);
}

/* Replace the specification by one that has this point as well. */
static px_err add_point (pxi_bytes **bytes, const char *name, int32_t number, char *why)
{
    size_t size = pxi_bytes_size (*bytes), name_size = strlen (name);
    const uint8_t *from = pxi_bytes_data (*bytes);
    uint32_t n_points = (uint32_t)from[2] | (uint32_t)from[3] << 8;
    if (n_points >= PXI_SPEC_POINTS_MAX && strncmp (name, RECORD, strlen (RECORD)) != 0 &&
        n_points - count_points (*bytes, RECORD) == PXI_SPEC_POINTS_MAX)
        return pxi_fail (
            PX_EFULL, why,
            "too many branch numbers: a job with replicas or a start time can have at most %d",
            PXI_SPEC_POINTS_MAX - N_MORE);
    pxi_bytes *made = pxi_bytes_new (size + 5 + name_size);
    if (!made)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    uint8_t *to = pxi_bytes_data (made);
    memcpy (to, from, size);
    to[2] = (uint8_t)++n_points;
    to[3] = (uint8_t)(n_points >> 8);
    put_i32 (to + size, number);
    to[size + 4] = (uint8_t)name_size;
    memcpy (to + size + 5, name, name_size);
    pxi_bytes_release (*bytes);
    *bytes = made;
    return PX_OK;
}

px_err pxi_spec_encode (const px_job_options *options, int32_t branch_number, bool default_rises,
                        pxi_bytes **bytes, char *why)
{
    px_err err = check (options, why);
    pxi_bytes *made = err == PX_OK ? pxi_bytes_new (HEADER_SIZE) : NULL;
    if (!made)
        return err == PX_OK ? pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM)) : err;
    uint8_t *header = pxi_bytes_data (made);
    header[0] = VERSION;
    header[1] =
        (uint8_t)((options->trace ? FLAG_TRACE : 0) | (options->fixed_numbers ? FLAG_FIXED : 0) |
                  (default_rises ? FLAG_RISES : 0));
    header[2] = header[3] = 0; /* no points yet */
    put_i32 (header + 4, branch_number);
    for (size_t i = 0; err == PX_OK && i < options->n_numbers; i++)
        err = add_point (&made, options->numbers[i].point, options->numbers[i].number, why);
    if (err == PX_OK && options->compute_again)
        err = add_point (&made, AGAIN, 1, why);
    if (err == PX_OK)
        *bytes = made;
    else
        pxi_bytes_release (made);
    return err;
}

/* Write the name of the point. */
static void name_secret (uint64_t secret, char name[PXI_POINT_SIZE_MAX + 1])
{
    pxi_digest digest;
    pxi_digest_bytes (&secret, sizeof secret, &digest);
    snprintf (name, PXI_POINT_SIZE_MAX + 1, "px:secret:%016" PRIx64, pxi_digest_key (&digest));
}

px_err pxi_spec_lock (pxi_bytes **bytes, uint64_t secret, const pxi_submitter *submitter, char *why)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    name_secret (secret, name);
    px_err err = add_point (bytes, name, 1, why);
    snprintf (name, sizeof name, SUBMITTED "%08" PRIx32 ":%s", (uint32_t)submitter->unix_s,
              submitter->peer);
    return err == PX_OK ? add_point (bytes, name, 1, why) : err;
}

px_err pxi_spec_set (pxi_bytes **bytes, const char *point, char *why)
{
    return add_point (bytes, point, 1, why);
}

px_err pxi_spec_set_start (pxi_bytes **bytes, uint64_t start_ns, char *why)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    snprintf (name, sizeof name, START "%016" PRIx64, start_ns);
    return add_point (bytes, name, 1, why);
}

static px_err add_bytes (pxi_bytes **bytes, const char *prefix, int32_t number, const void *values,
                         size_t size, char *why)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    const uint8_t *at = values;
    px_err err = PX_OK;
    for (size_t n; err == PX_OK && size; at += n, size -= n) {
        n = size < VALUES_PART ? size : VALUES_PART;
        uint8_t absent = 1; /* a byte that is not among these, and not 0 */
        while (memchr (at, absent, n))
            absent++;
        char *to = stpcpy (name, prefix);
        *to++ = (char)absent;
        for (size_t i = 0; i < n; i++)
            *to++ = (char)(at[i] ^ absent);
        *to = '\0';
        err = add_point (bytes, name, number, why);
    }
    return err;
}

px_err pxi_spec_set_values (pxi_bytes **bytes, const void *values, size_t size, char *why)
{
    return add_bytes (bytes, VALUES, 1, values, size, why);
}

px_err pxi_spec_set_variables (pxi_bytes **bytes, uint64_t key, char *why)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    snprintf (name, sizeof name, VARIABLES "%016" PRIx64, key);
    return add_point (bytes, name, 1, why);
}

px_err pxi_spec_set_record (pxi_bytes **bytes, const void *record, size_t size, char *why)
{
    PXI_ASSERT (size <= PXI_RECORD_SIZE_MAX);
    return add_bytes (bytes, RECORD, PXI_RECORD_VERSION, record, size, why);
}

px_err pxi_spec_set_owner (pxi_bytes **bytes, const char *user, int32_t priority, char *why)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    snprintf (name, sizeof name, USER "%s", user);
    return add_point (bytes, name, priority + PXI_PRIORITY_MAX, why);
}

px_err pxi_spec_set_label (pxi_bytes **bytes, const pxi_job_label *label)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    snprintf (name, sizeof name, NAME "%s", label->name);
    px_err err = add_point (bytes, name, 1, NULL);
    snprintf (name, sizeof name, TOTAL "%" PRIx64, label->total);
    if (err == PX_OK && label->total)
        err = add_point (bytes, name, 1, NULL);
    return err == PX_EFULL ? PX_OK : err;
}

px_err pxi_spec_set_part_of (pxi_bytes **bytes, uint64_t number)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    snprintf (name, sizeof name, PART "%" PRIx64, number);
    const px_err err = add_point (bytes, name, 1, NULL);
    return err == PX_EFULL ? PX_OK : err;
}

px_err pxi_spec_set_schedule (pxi_bytes **bytes, const pxi_schedule *schedule, char *why)
{
    uint8_t encoded[PXI_SCHEDULE_SIZE_MAX];
    const size_t size = pxi_schedule_encode (schedule, encoded);
    px_err err = add_bytes (bytes, SCHEDULE, PXI_SCHEDULE_VERSION, encoded, size, why);
    return err == PX_OK ? add_point (bytes, LAST "0000000000", 1, why) : err;
}

/* Append the bytes of a point of add_bytes () to `to`, which has *size of them. False: it is another point. */
static bool take_bytes (const char *name, const char *prefix, void *to, uint32_t *size, size_t room)
{
    if (strncmp (name, prefix, strlen (prefix)) != 0 || !name[strlen (prefix)])
        return false;
    const char *from = name + strlen (prefix);
    for (char absent = *from++; *from && *size < room; from++)
        ((uint8_t *)to)[(*size)++] = (uint8_t)(*from ^ absent);
    return true;
}

/* The rest of the input while it is read. */
typedef struct spec_reader {
    const uint8_t *at;
    size_t left;
} spec_reader;

static bool get (spec_reader *reader, void *to, size_t size)
{
    if (reader->left < size)
        return false;
    memcpy (to, reader->at, size);
    reader->at += size;
    reader->left -= size;
    return true;
}

static bool get_number (spec_reader *reader, int32_t *number)
{
    uint8_t bytes[4];
    if (!get (reader, bytes, sizeof bytes))
        return false;
    *number = (int32_t)((uint32_t)bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
                        (uint32_t)bytes[3] << 24);
    return number_is_valid (*number);
}

static bool get_point (spec_reader *reader, int32_t *number, char *name)
{
    uint8_t size;
    if (!get_number (reader, number) || !get (reader, &size, 1) || size == 0 ||
        size > PXI_POINT_SIZE_MAX || !get (reader, name, size))
        return false;
    name[size] = '\0';
    return memchr (name, '\0', size) == NULL;
}

bool pxi_spec_decode (const void *data, size_t size, pxi_spec *spec)
{
    spec_reader reader = {data, size};
    uint8_t header[4];
    if (!get (&reader, header, sizeof header) || header[0] != VERSION || header[1] > FLAGS)
        return false;
    spec->trace = (header[1] & FLAG_TRACE) != 0;
    spec->fixed_numbers = (header[1] & FLAG_FIXED) != 0;
    spec->default_rises = (header[1] & FLAG_RISES) != 0;
    spec->compute_again = spec->has_processes = spec->prints_once = false;
    spec->variables_key = 0;
    spec->nests_loops = false;
    spec->rest_ms = 0;
    spec->record_size = spec->values_size = 0;
    spec->n_points = 0;
    uint32_t n_points = (uint32_t)header[2] | (uint32_t)header[3] << 8;
    if (n_points > PXI_SPEC_POINTS_MAX + RECORD_POINTS_MAX ||
        !get_number (&reader, &spec->branch_number))
        return false;
    for (uint32_t i = 0; i < n_points; i++) {
        char name[PXI_POINT_SIZE_MAX + 1];
        int32_t number;
        if (!get_point (&reader, &number, name))
            return false;
        if (take_bytes (name, RECORD, spec->record, &spec->record_size, sizeof spec->record) ||
            take_bytes (name, VALUES, spec->values, &spec->values_size, sizeof spec->values) ||
            strncmp (name, USER, strlen (USER)) == 0 || strncmp (name, NAME, strlen (NAME)) == 0 ||
            strncmp (name, PART, strlen (PART)) == 0 || strncmp (name, TOTAL, strlen (TOTAL)) == 0)
            continue;
        bool has_processes = strcmp (name, PXI_SPEC_PROCESSES) == 0;
        bool prints_once = strcmp (name, PXI_SPEC_PRINTS_ONCE) == 0;
        spec->has_processes |= has_processes;
        spec->prints_once |= prints_once;
        const bool has_key = strncmp (name, VARIABLES, strlen (VARIABLES)) == 0;
        if (has_key)
            spec->variables_key = strtoull (name + strlen (VARIABLES), NULL, 16);
        bool nests_loops = strcmp (name, PXI_SPEC_NESTS) == 0;
        spec->nests_loops |= nests_loops;
        if (has_processes || prints_once || has_key || nests_loops)
            continue;
        if (spec->n_points == PXI_SPEC_POINTS_MAX)
            return false;
        spec->numbers[spec->n_points] = number;
        spec->points[spec->n_points] = strcpy (spec->text + spec->n_points * sizeof name, name);
        spec->n_points++;
        spec->compute_again |= strcmp (name, AGAIN) == 0;
        if (strcmp (name, PXI_SPEC_REST) == 0 && number > 0)
            spec->rest_ms = (uint32_t)number;
    }
    pxi_digest digest;
    pxi_digest_bytes (spec->values, spec->values_size, &digest);
    spec->values_key = spec->values_size ? pxi_digest_key (&digest) | 1 : 0;
    return reader.left == 0;
}

void pxi_spec_configure (const pxi_spec *spec, const pxi_module *module,
                         pxi_executor_config *config)
{
    config->module = module;
    config->has_processes = spec->has_processes;
    config->variables_key = spec->variables_key;
    config->record = spec->record;
    config->record_size = spec->record_size;
    config->points = spec->points;
    config->numbers = spec->numbers;
    config->n_points = spec->n_points;
    config->values_key = spec->values_key;
    config->fixed_numbers = spec->fixed_numbers;
    config->default_rises = spec->default_rises;
    config->nests_loops = spec->nests_loops;
}

bool pxi_spec_is_traced (const pxi_bytes *bytes)
{
    const uint8_t *header = pxi_bytes_data (bytes);
    return pxi_bytes_size (bytes) >= HEADER_SIZE && (header[1] & FLAG_TRACE) != 0;
}

/* Return the name of the first point that begins so; NULL = there is none. */
static const char *find_point (const pxi_spec *spec, const char *begin)
{
    for (uint32_t i = 0; i < spec->n_points; i++) {
        if (strncmp (spec->points[i], begin, strlen (begin)) == 0)
            return spec->points[i];
    }
    return NULL;
}

/* Return the specification, decoded, for the caller to free; NULL = there is none, or no memory. */
static pxi_spec *decode (const pxi_bytes *bytes)
{
    pxi_spec *spec = bytes ? malloc (sizeof *spec) : NULL;
    if (spec && pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), spec))
        return spec;
    free (spec);
    return NULL;
}

bool pxi_spec_opens (const pxi_bytes *bytes, uint64_t secret)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    pxi_spec *spec = decode (bytes);
    name_secret (secret, name);
    bool opens = spec && find_point (spec, name);
    free (spec);
    return opens;
}

bool pxi_spec_submitter (const pxi_bytes *bytes, pxi_submitter *submitter)
{
    char *end = NULL;
    pxi_spec *spec = decode (bytes);
    const char *from = spec ? find_point (spec, SUBMITTED) : NULL;
    uint64_t unix_s = from ? strtoull (from + strlen (SUBMITTED), &end, 16) : 0;
    bool is_valid = from && *end == ':' && strlen (end + 1) < sizeof submitter->peer &&
                    pxi_text_valid (end + 1, strlen (end + 1));
    if (is_valid) {
        submitter->unix_s = unix_s;
        strcpy (submitter->peer, end + 1);
    }
    free (spec);
    return is_valid;
}

bool pxi_spec_is_private (const pxi_bytes *bytes)
{
    pxi_spec *spec = decode (bytes);
    bool is_private = !spec || find_point (spec, PXI_SPEC_PRIVATE);
    free (spec);
    return is_private;
}

uint64_t pxi_spec_start_ns (const pxi_bytes *bytes)
{
    pxi_spec *spec = decode (bytes);
    const char *start = spec ? find_point (spec, START) : NULL;
    uint64_t start_ns = start ? strtoull (start + strlen (START), NULL, 16) : 0;
    free (spec);
    return start_ns;
}

/* ---- single points, without decoding all ----------------------------------------------------- */

static spec_reader points_of (const pxi_bytes *bytes)
{
    const size_t size = pxi_bytes_size (bytes);
    return size > HEADER_SIZE ? (spec_reader){(const uint8_t *)pxi_bytes_data (bytes) + HEADER_SIZE,
                                              size - HEADER_SIZE}
                              : (spec_reader){NULL, 0};
}

/* Read up to the next point that begins with `prefix`. False: there is none. */
static bool seek_point (spec_reader *reader, const char *prefix, int32_t *number, char *name)
{
    while (get_point (reader, number, name)) {
        if (strncmp (name, prefix, strlen (prefix)) == 0)
            return true;
    }
    return false;
}

static uint32_t count_points (const pxi_bytes *bytes, const char *prefix)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    uint32_t n = 0;
    for (spec_reader reader = points_of (bytes); seek_point (&reader, prefix, &number, name);)
        n++;
    return n;
}

int32_t pxi_spec_all_loops (const pxi_bytes *bytes)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    for (spec_reader reader = points_of (bytes); get_point (&reader, &number, name);) {
        if (strcmp (name, PXI_ALL_LOOPS) == 0)
            return number;
    }
    return PX_NUMBER_DEFAULT;
}

pxi_job_owner pxi_spec_owner (const pxi_bytes *bytes, char *user)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    spec_reader reader = points_of (bytes);
    const char *found = seek_point (&reader, USER, &number, name) ? name + strlen (USER) : "";
    const size_t size = strlen (found);
    const bool is_valid = size && size < PX_USER_SIZE && pxi_text_valid (found, size) &&
                          !strpbrk (found, ":\n\t") && number >= 0 &&
                          number <= 2 * PXI_PRIORITY_MAX;
    if (user)
        strcpy (user, is_valid ? found : "");
    return is_valid ? (pxi_job_owner){pxi_users_id (found, size), number - PXI_PRIORITY_MAX}
                    : (pxi_job_owner){0};
}

bool pxi_spec_schedule (const pxi_bytes *bytes, pxi_schedule *schedule)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    uint8_t encoded[PXI_SCHEDULE_SIZE_MAX + 1]; /* one more, to detect excess bytes */
    int32_t version;
    uint32_t size = 0;
    for (spec_reader reader = points_of (bytes); seek_point (&reader, SCHEDULE, &version, name);) {
        if (version != PXI_SCHEDULE_VERSION)
            return false;
        take_bytes (name, SCHEDULE, encoded, &size, sizeof encoded);
    }
    return pxi_schedule_decode (encoded, size, schedule);
}

/* Return the hexadecimal number after the prefix of a point; 0 = there is no such point. */
static uint64_t read_digits (const pxi_bytes *bytes, const char *prefix)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    spec_reader reader = points_of (bytes);
    return seek_point (&reader, prefix, &number, name) ? strtoull (name + strlen (prefix), NULL, 16)
                                                       : 0;
}

/* Overwrite that number, or add the point if there is room. */
static void write_digits (pxi_bytes **bytes, const char *prefix, int n_digits, uint64_t value)
{
    char old[PXI_POINT_SIZE_MAX + 1], name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    spec_reader reader = points_of (*bytes);
    const size_t size =
        (size_t)snprintf (name, sizeof name, "%s%0*" PRIx64, prefix, n_digits, value);
    if (!seek_point (&reader, prefix, &number, old))
        add_point (bytes, name, 1, NULL);
    else if (strlen (old) == size)
        memcpy ((char *)pxi_bytes_data (*bytes) + pxi_bytes_size (*bytes) - reader.left - size,
                name, size);
}

uint64_t pxi_spec_part_of (const pxi_bytes *bytes)
{
    return read_digits (bytes, PART);
}

pxi_job_label pxi_spec_label (const pxi_bytes *bytes)
{
    char name[PXI_POINT_SIZE_MAX + 1];
    int32_t number;
    spec_reader reader = points_of (bytes);
    pxi_job_label label = {.total = read_digits (bytes, TOTAL)};
    if (seek_point (&reader, NAME, &number, name))
        pxi_description_line (label.name, sizeof label.name, name + strlen (NAME));
    return label;
}

/* A stored job may have a stale "px:failed:", so the point says which occurrence it is about. */
pxi_last_run pxi_spec_last (const pxi_bytes *bytes)
{
    const uint64_t last = read_digits (bytes, LAST), failed = read_digits (bytes, FAILED);
    return (pxi_last_run){(uint32_t)(last >> 8), last & 0xff,
                          failed >> 32 == last >> 8 ? (uint32_t)failed : 0};
}

pxi_bytes *pxi_spec_with_last (const pxi_bytes *bytes, const pxi_last_run *last)
{
    pxi_bytes *copy = pxi_bytes_copy (pxi_bytes_data (bytes), pxi_bytes_size (bytes));
    if (copy)
        write_digits (&copy, LAST, 10, (uint64_t)last->start_s << 8 | (last->code & 0xff));
    if (copy && last->n_failed)
        write_digits (&copy, FAILED, 16, (uint64_t)last->start_s << 32 | last->n_failed);
    return copy;
}
