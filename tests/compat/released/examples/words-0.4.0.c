/* Count the words of a file, by map, shuffle and fold. Each piece of the file is counted, and its counts go into
 * buckets by the word's hash. Each bucket is added up. Only a summary of each comes back.
 *
 *     words FILE
 *
 * Words are what lies between white space. Those that begin with the same 23 bytes count as one. */
#include <ctype.h>
#include <errno.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PIECE = 16 << 20 /* bytes */, BUCKETS = 32 };

typedef struct count {
    char word[24];
    uint64_t n; /* 0 = a free place */
} count;

typedef struct table {
    count *places;
    size_t room, n;
} table;

typedef struct summary {
    uint64_t n_words, n_different;
    count most;
} summary;

static uint64_t hash_of (const count *of)
{
    uint64_t hash = 0;
    for (const char *at = of->word; *at; at++)
        hash = (hash ^ (unsigned char)*at) * UINT64_C (0x9e3779b97f4a7c15);
    return hash;
}

static count *place_of (const table *in, const count *one)
{
    size_t at = hash_of (one) >> 20 & (in->room - 1);
    while (in->places[at].n && memcmp (in->places[at].word, one->word, sizeof one->word))
        at = (at + 1) & (in->room - 1);
    return &in->places[at];
}

static px_err add (table *to, const count *one)
{
    if (2 * to->n >= to->room) {
        table larger = {NULL, to->room ? 2 * to->room : 1024, to->n};
        if (!(larger.places = calloc (larger.room, sizeof *one)))
            return PX_ENOMEM;
        for (size_t i = 0; i < to->room; i++) {
            if (to->places[i].n)
                *place_of (&larger, &to->places[i]) = to->places[i];
        }
        free (to->places);
        *to = larger;
    }
    count *place = place_of (to, one);
    to->n += !place->n;
    memcpy (place->word, one->word, sizeof one->word);
    place->n += one->n;
    return PX_OK;
}

static px_err return_buckets (px_task *task, const table *counts)
{
    uint64_t sizes[BUCKETS] = {0};
    char *to[BUCKETS];
    for (size_t i = 0; i < counts->room; i++)
        sizes[(hash_of (&counts->places[i]) >> 56) % BUCKETS] +=
            counts->places[i].n ? sizeof (count) : 0;
    PX_TRY (px_task_buckets (task, sizes, BUCKETS, to));
    for (size_t i = 0; i < counts->room; i++) {
        char **at = &to[(hash_of (&counts->places[i]) >> 56) % BUCKETS];
        if (counts->places[i].n)
            *at = (char *)memcpy (*at, &counts->places[i], sizeof (count)) + sizeof (count);
    }
    return PX_OK;
}

static px_err map (px_task *task, const void *input, size_t input_size)
{
    const unsigned char *at = input, *end = at + input_size;
    table counts = {0};
    px_err err = PX_OK;
    for (; at < end && err == PX_OK; at += at < end) {
        count one = {.n = 1};
        for (size_t n = 0; at < end && !isspace (*at); at++) {
            if (n < sizeof one.word - 1)
                one.word[n++] = (char)*at;
        }
        err = one.word[0] ? add (&counts, &one) : PX_OK;
    }
    err = err == PX_OK ? return_buckets (task, &counts) : err;
    free (counts.places);
    return err;
}
PX_TASK (map)

static void fold (summary *total, const summary *part)
{
    total->n_words += part->n_words;
    total->n_different += part->n_different;
    if (part->most.n > total->most.n ||
        (part->most.n == total->most.n && strcmp (part->most.word, total->most.word) < 0))
        total->most = part->most;
}

static px_err add_up (px_task *task, const void *input, size_t input_size)
{
    void *bytes;
    size_t size;
    table counts = {0};
    summary found = {0};
    px_err err = px_task_bucket (task, &bytes, &size);
    for (size_t i = 0; err == PX_OK && i < size / sizeof (count); i++)
        err = add (&counts, (const count *)bytes + i);
    for (size_t i = 0; i < counts.room; i++)
        fold (&found, &(summary){counts.places[i].n, counts.places[i].n > 0, counts.places[i]});
    free (counts.places);
    return err == PX_OK ? px_task_return (task, &found, sizeof found) : err;
}
PX_TASK (add_up)

/* A piece ends at white space, and the rest begins the next one. The root runs on the host that has the file. */
static px_err count_file (px_task *task, FILE *file, char *piece, summary *total)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch first, second;
    px_outcome outcome;
    options.stay = 1;
    PX_TRY (px_branch_open (task, "words.map", &options, &first));
    for (size_t size = 0; (size += fread (piece + size, 1, PIECE - size, file));) {
        size_t used = size;
        while (size == PIECE && used > PIECE / 2 && !isspace ((unsigned char)piece[used - 1]))
            used--;
        PX_TRY (px_branch_add (first, map, piece, used));
        memmove (piece, piece + used, size -= used);
    }
    if (ferror (file))
        return px_task_fail (task, "the file cannot be read");
    PX_TRY (px_branch_open (task, "words.add_up", NULL, &second));
    PX_TRY (px_shuffle (first, second, add_up, BUCKETS));
    for (uint32_t i = 0; px_branch_result (second, i, &outcome) == PX_OK; i++)
        fold (total, outcome.bytes);
    return PX_OK;
}

static px_err all (px_task *task, const void *path, size_t path_size)
{
    summary total = {0};
    FILE *file = fopen (path, "rb");
    if (!file)
        return px_task_fail (task, "%s: %s", (const char *)path, strerror (errno));
    char *piece = malloc (PIECE);
    px_err err = piece ? count_file (task, file, piece, &total) : PX_ENOMEM;
    free (piece);
    fclose (file);
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}
PX_TASK (all)

static int run (px_peer *peer, int argc, char **argv)
{
    summary total;
    if (argc != 2) {
        fprintf (stderr, "usage: words FILE\n");
        return 2;
    }
    PX_TRY (
        px_job_run (peer, "words.all", argv[1], strlen (argv[1]) + 1, &total, sizeof total, NULL));
    printf ("%llu words, %llu different; %llu times %s\n", (unsigned long long)total.n_words,
            (unsigned long long)total.n_different, (unsigned long long)total.most.n,
            total.most.word);
    return 0;
}
PX_PROGRAM ("words", run)
