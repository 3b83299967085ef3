/* Sort a file of records of 100 bytes, by all their bytes. Each piece of the file is cut into buckets by ranges of
 * keys. Each bucket is gathered and sorted. The sorted buckets are written as they come back.
 *
 *     records FROM TO
 *
 * This host keeps the pieces in memory, to repeat what a lost host had. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PIECE = 160000 /* records */, SAMPLES = 32 /* for each bucket */, BUCKETS_MAX = 1024 };
enum { GROUPS = 1 << 18 /* into which a bucket is distributed, before any comparison */ };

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
    uint64_t first;
    memcpy (&first, of->bytes, sizeof first);
    return (key){be64toh (first), of};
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
    const key own = key_of (one);
    uint32_t low = 0;
    for (; n > 1; n -= n / 2) {
        const key border = key_of (&borders[low + n / 2]);
        bool is_less =
            own.first == border.first ? by_key (&own, &border) < 0 : own.first < border.first;
        low += is_less ? 0 : n / 2;
    }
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

/* A counting sort by the leading bits leaves few keys to compare. `ends` is zeroed, and has GROUPS + 1 places. */
static void sort_keys (const record *records, size_t n, key *keys, uint32_t *ends)
{
    uint64_t least = UINT64_MAX, most = 0;
    int shift = 0;
    for (size_t i = 0; i < n; i++) {
        uint64_t first = key_of (&records[i]).first;
        least = first < least ? first : least;
        most = first > most ? first : most;
    }
    while (n && (most - least) >> shift >= GROUPS)
        shift++;
    for (size_t i = 0; i < n; i++)
        ends[((key_of (&records[i]).first - least) >> shift) + 1]++;
    for (uint32_t group = 0; group < GROUPS; group++)
        ends[group + 1] += ends[group];
    for (size_t i = 0; i < n; i++) {
        const key next = key_of (&records[i]);
        keys[ends[(next.first - least) >> shift]++] = next;
    }
    for (uint32_t group = 0, begin = 0; group < GROUPS; begin = ends[group++]) {
        if (ends[group] - begin > 1)
            qsort (keys + begin, ends[group] - begin, sizeof *keys, by_key);
    }
}

static px_err return_sorted (px_task *task, const record *records, size_t n)
{
    void *result;
    PX_TRY (px_task_result (task, n * sizeof *records, &result));
    key *keys = malloc (n * sizeof *keys + 1);
    uint32_t *ends = calloc (GROUPS + 1, sizeof *ends);
    px_err err = keys && ends ? PX_OK : PX_ENOMEM;
    if (err == PX_OK)
        sort_keys (records, n, keys, ends);
    for (size_t i = 0; err == PX_OK && i < n; i++)
        ((record *)result)[i] = *keys[i].of;
    free (ends);
    free (keys);
    return err;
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

/* The sorted file, and copies of the buckets that have come before their turn. */
typedef struct output {
    px_task *task;
    FILE *file;
    uint32_t n_written;
    struct {
        void *bytes;
        size_t size;
    } early[BUCKETS_MAX + 1];
} output;

/* A branch with a reaction keeps no results, so their memory is reused. */
static px_err write_bucket (void *context, uint64_t index, const px_outcome *outcome)
{
    output *to = context;
    if (outcome->code != PX_OK)
        return PX_OK; /* px_shuffle () reports it */
    if (index != to->n_written) {
        if (!(to->early[index].bytes = malloc (outcome->bytes_size + 1)))
            return PX_ENOMEM;
        memcpy (to->early[index].bytes, outcome->bytes, outcome->bytes_size);
        to->early[index].size = outcome->bytes_size;
        return PX_OK;
    }
    fwrite (outcome->bytes, 1, outcome->bytes_size, to->file);
    while (to->early[++to->n_written].bytes) {
        fwrite (to->early[to->n_written].bytes, 1, to->early[to->n_written].size, to->file);
        free (to->early[to->n_written].bytes);
    }
    return fflush (to->file) == 0 && !ferror (to->file)
               ? PX_OK
               : px_task_fail (to->task, "the sorted file cannot be written: %s", strerror (errno));
}

/* `room` is for a piece, and first for the samples. The root runs on the host that has the files. */
static px_err sort_file (px_task *task, int from, uint64_t n_records, output *to, record *room)
{
    uint32_t n = (uint32_t)((n_records + PIECE - 1) / PIECE);
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch first, second;
    for (uint32_t i = 0; i < n * SAMPLES; i++)
        PX_TRY (read_at (task, from, &room[i], i * n_records / (n * SAMPLES), 1));
    qsort (room, n * SAMPLES, sizeof *room, by_bytes);
    for (uint32_t i = 0; i < n; i++)
        room[i] = room[i * SAMPLES];
    options.react = write_bucket;
    options.react_context = to;
    PX_TRY (px_branch_open (task, "records.sort", &options, &second));
    options.react = NULL;
    options.stay = 1;
    options.shared = room;
    options.shared_size = n * sizeof *room;
    PX_TRY (px_branch_open (task, "records.cut", &options, &first));
    for (uint64_t at = 0; at < n_records; at += PIECE) {
        size_t n_read = n_records - at < PIECE ? n_records - at : PIECE;
        PX_TRY (read_at (task, from, room, at, n_read));
        PX_TRY (px_branch_add (first, cut, room, n_read * sizeof *room));
    }
    return px_shuffle (first, second, sort, n);
}

typedef struct paths {
    char from[PATH_MAX], to[PATH_MAX];
} paths;

PX_TYPED_TASK (all, paths, uint64_t)
static px_err all (px_task *task, const paths *given, uint64_t *n_records)
{
    struct stat status, other;
    int from = open (given->from, O_RDONLY);
    output to = {.task = task};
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
    else if (!(to.file = fopen (given->to, "wb")))
        err = px_task_fail (task, "%s: %s", given->to, strerror (errno));
    else if (room)
        err = sort_file (task, from, *n_records = status.st_size / sizeof *room, &to, room);
    free (room);
    if (from >= 0)
        close (from);
    for (uint32_t i = to.n_written; i < BUCKETS_MAX; i++)
        free (to.early[i].bytes);
    if (to.file && fclose (to.file) != 0 && err == PX_OK)
        err = px_task_fail (task, "%s: %s", given->to, strerror (errno));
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
