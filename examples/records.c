/* Sort a file of records of 100 bytes, by all their bytes. Each piece of the file is cut into buckets by ranges of
 * keys. Each bucket is gathered and sorted. The sorted buckets come back one after the other.
 *
 *     records FROM TO
 *
 * This host keeps the pieces in memory, to repeat what a lost host had. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PIECE = 160000 /* records */, SAMPLES = 32 /* for each bucket */, BUCKETS_MAX = 1024 };

typedef struct record {
    unsigned char bytes[100];
} record;

/* A record's first bytes as a number: most comparisons need no more. */
typedef struct key {
    uint64_t first;
    const record *of;
} key;

static key key_of (const record *of)
{
    key made = {0, of};
    for (int i = 0; i < 8; i++)
        made.first = made.first << 8 | of->bytes[i];
    return made;
}

static int by_bytes (const void *a, const void *b)
{
    return memcmp (a, b, sizeof (record));
}

static int by_key (const void *left, const void *right)
{
    const key *a = left, *b = right;
    return a->first < b->first ? -1 : a->first > b->first ? 1 : by_bytes (a->of, b->of);
}

/* Bucket i has the records from borders[i] on. */
static uint32_t bucket_of (const record *one, const record *borders, uint32_t n)
{
    uint32_t low = 0;
    for (; n > 1; n -= n / 2)
        low += by_bytes (one, &borders[low + n / 2]) < 0 ? 0 : n / 2;
    return low;
}

static px_err cut (px_task *task, const void *input, size_t input_size)
{
    size_t size, n = input_size / sizeof (record);
    const record *records = input, *borders = px_task_shared (task, &size);
    uint32_t n_buckets = (uint32_t)(size / sizeof *borders);
    uint16_t buckets[PIECE];
    uint64_t sizes[BUCKETS_MAX] = {0};
    char *to[BUCKETS_MAX];
    for (size_t i = 0; i < n; i++) {
        buckets[i] = (uint16_t)bucket_of (&records[i], borders, n_buckets);
        sizes[buckets[i]] += sizeof *records;
    }
    PX_TRY (px_task_buckets (task, sizes, n_buckets, to));
    for (size_t i = 0; i < n; i++) {
        memcpy (to[buckets[i]], &records[i], sizeof *records);
        to[buckets[i]] += sizeof *records;
    }
    return PX_OK;
}
PX_TASK (cut)

static px_err return_sorted (px_task *task, const record *records, size_t n)
{
    void *result;
    PX_TRY (px_task_result (task, n * sizeof *records, &result));
    key *keys = malloc (n * sizeof *keys + 1);
    if (!keys)
        return PX_ENOMEM;
    for (size_t i = 0; i < n; i++)
        keys[i] = key_of (&records[i]);
    qsort (keys, n, sizeof *keys, by_key);
    for (size_t i = 0; i < n; i++)
        ((record *)result)[i] = *keys[i].of;
    free (keys);
    return PX_OK;
}

static px_err sort (px_task *task, const void *input, size_t input_size)
{
    void *bytes;
    size_t size;
    PX_TRY (px_task_bucket (task, &bytes, &size));
    return return_sorted (task, bytes, size / sizeof (record));
}
PX_TASK (sort)

static px_err read_at (px_task *task, int from, record *to, uint64_t first, size_t n)
{
    ssize_t size = pread (from, to, n * sizeof *to, (off_t)(first * sizeof *to));
    return size == (ssize_t)(n * sizeof *to) ? PX_OK
                                             : px_task_fail (task, "the file cannot be read");
}

/* `room` is for a piece, and first for the samples. The root runs on the host that has the files. */
static px_err sort_file (px_task *task, int from, uint64_t n_records, int to, record *room)
{
    uint32_t n = (uint32_t)((n_records + PIECE - 1) / PIECE);
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch first, second;
    px_data sorted[BUCKETS_MAX];
    for (uint32_t i = 0; i < n * SAMPLES; i++)
        PX_TRY (read_at (task, from, &room[i], i * n_records / (n * SAMPLES), 1));
    qsort (room, n * SAMPLES, sizeof *room, by_bytes);
    for (uint32_t i = 0; i < n; i++)
        room[i] = room[i * SAMPLES];
    options.stay = 1;
    PX_TRY (px_branch_open (task, "records.sort", &options, &second));
    options.shared = room;
    options.shared_size = n * sizeof *room;
    PX_TRY (px_branch_open (task, "records.cut", &options, &first));
    for (uint64_t at = 0; at < n_records; at += PIECE) {
        size_t n_read = n_records - at < PIECE ? n_records - at : PIECE;
        PX_TRY (read_at (task, from, room, at, n_read));
        PX_TRY (px_branch_add (first, cut, room, n_read * sizeof *room));
    }
    PX_TRY (px_shuffle (first, second, sort, n));
    for (uint32_t i = 0; i < n; i++)
        PX_TRY (px_branch_data (second, i, &sorted[i]));
    return px_data_write (task, sorted, n, to);
}

typedef struct paths {
    char from[PATH_MAX], to[PATH_MAX];
} paths;

PX_TYPED_TASK (all, paths, uint64_t)
static px_err all (px_task *task, const paths *given, uint64_t *n_records)
{
    struct stat status, other;
    int from = open (given->from, O_RDONLY), to = -1;
    record *room = malloc (PIECE * sizeof *room);
    px_err err = PX_ENOMEM;
    if (from < 0 || fstat (from, &status) != 0)
        err = px_task_fail (task, "%s: %s", given->from, strerror (errno));
    else if (!S_ISREG (status.st_mode) || status.st_size % sizeof *room ||
             status.st_size / sizeof *room > (size_t)PIECE * BUCKETS_MAX)
        err = px_task_fail (task, "%s: want records of 100 bytes, and at most 16 GB", given->from);
    else if (stat (given->to, &other) == 0 && other.st_ino == status.st_ino &&
             other.st_dev == status.st_dev)
        err = px_task_fail (task, "%s: want another file than the one to sort", given->to);
    else if ((to = open (given->to, O_WRONLY | O_CREAT | O_TRUNC, 0666)) < 0)
        err = px_task_fail (task, "%s: %s", given->to, strerror (errno));
    else if (room)
        err = sort_file (task, from, *n_records = status.st_size / sizeof *room, to, room);
    free (room);
    if (from >= 0)
        close (from);
    if (to >= 0)
        close (to);
    return err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    static paths given;
    uint64_t n;
    if (argc != 3) {
        fprintf (stderr, "usage: records FROM TO\n");
        return 2;
    }
    snprintf (given.from, PATH_MAX, "%s", argv[1]);
    snprintf (given.to, PATH_MAX, "%s", argv[2]);
    PX_TRY (PX_RUN (peer, all, given, &n));
    printf ("%llu records\n", (unsigned long long)n);
    return 0;
}
PX_PROGRAM ("records", run)
