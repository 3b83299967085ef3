/* A program as people wrote them for a release. It is compiled with that release's headers and runs with a later
 * library. It uses each public struct, and puts known bytes behind each that the library fills: none of them
 * may change. Writes TAP.
 *
 * Compiled with headers whose structs have more fields, it is a program that is newer than the library.
 *
 * The same file is the module that its tasks come from. */
#include <peerexec/peerexec.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SECOND UINT64_C (1000000000)
enum { GUARD = 0x5a, GUARD_SIZE = 64, OTHERS = 3, N = 1000 };

static int n_checks, n_failed;

static void check (int good, const char *what)
{
    n_checks++;
    n_failed += !good;
    printf ("%sok %d - %s\n", good ? "" : "not ", n_checks, what);
    fflush (stdout);
}

/* ---- the module ------------------------------------------------------------------------------- */

PX_MODULE ("program", "1.0")

static px_err twice (px_task *task, const void *input, size_t input_size)
{
    uint64_t x, *result;
    size_t shared_size;
    const uint64_t *shared = px_task_shared (task, &shared_size);
    px_err err = px_task_result (task, sizeof *result, (void **)&result);
    if (err != PX_OK || input_size != sizeof x)
        return err != PX_OK ? err : px_task_fail (task, "an input of %zu bytes", input_size);
    memcpy (&x, input, sizeof x);
    *result = 2 * x + (shared_size == sizeof *shared ? *shared : 0);
    return PX_OK;
}
PX_TASK (twice)

static px_err endless (px_task *task, const void *input, size_t input_size)
{
    (void)input, (void)input_size;
    while (!px_task_cancelled (task))
        px_task_sleep (task, SECOND / 1000);
    return PX_ECANCELLED;
}
PX_TASK (endless)

static double a_while (const void *input, size_t input_size)
{
    (void)input, (void)input_size;
    return 0.05;
}
PX_COST (endless, a_while, NULL, a_while)

PX_TYPED_TASK (fibonacci, uint64_t, uint64_t)
static px_err fibonacci (px_task *task, const uint64_t *n, uint64_t *result)
{
    uint64_t first = *n - 1, second = *n - 2, more;
    px_subtask subtask;
    px_err err;
    if (*n < 2)
        return *result = *n, PX_OK;
    err = px_spawn (task, &fibonacci_task, &first, &subtask);
    if (err == PX_OK)
        err = fibonacci (task, &second, result);
    if (err == PX_OK)
        err = px_sync (task, &subtask, &more);
    if (err == PX_OK)
        *result += more;
    return err;
}

static px_err square_c (px_task *task, const px_chunk *chunk)
{
    const double *x = chunk->args[0];
    double *y = chunk->args[1];
    (void)task;
    for (uint64_t i = 0; i < chunk->n; i++)
        y[i] = x[i] * x[i];
    return PX_OK;
}
static const px_arg square_args[] = {PX_IN (double), PX_OUT_DOUBLE (1e-12)};
PX_RANGE_TASK (square, square_c, square_args, NULL, NULL, 1)

static px_err add (void *total, uint64_t index, const px_outcome *outcome)
{
    (void)index;
    if (outcome->code == PX_OK)
        *(uint64_t *)total += *(const uint64_t *)outcome->bytes;
    return outcome->code;
}

/* A branch with all of its options. */
static px_err loop (px_task *task, const void *input, size_t input_size)
{
    uint64_t sum = 0, shared = 1, i;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_err err;
    (void)input, (void)input_size;
    options.react = add;
    options.react_context = &sum;
    options.subtasks_max = 100;
    options.shared = &shared;
    options.shared_size = sizeof shared;
    err = px_branch_open (task, "program.loop", &options, &branch);
    for (i = 0; i < N && err == PX_OK; i++)
        err = px_branch_add (branch, twice, &i, sizeof i);
    if (err == PX_OK)
        err = px_branch_join (branch);
    px_branch_close (branch);
    return err != PX_OK ? err : px_task_return (task, &sum, sizeof sum);
}
PX_TASK (loop)

static px_err range (px_task *task, const void *input, size_t input_size)
{
    static double x[N], y[N];
    px_bind binds[] = {PX_BIND_IN (x, sizeof x), PX_BIND_OUT (y, sizeof y)};
    px_range_options options = PX_RANGE_OPTIONS_INIT;
    uint64_t wrong = 0;
    px_err err;
    (void)input, (void)input_size;
    options.least = px_tunable (task, "program.least", 10);
    for (int i = 0; i < N; i++)
        x[i] = i;
    err = px_range_branch (task, "program.range", PX_RANGE (square), 0, N, binds, 2, &options);
    for (int i = 0; i < N; i++)
        wrong += y[i] != (double)i * i;
    return err != PX_OK ? err : px_task_return (task, &wrong, sizeof wrong);
}
PX_TASK (range)

/* ---- what the library writes ------------------------------------------------------------------ */

/* Room for `size` bytes, and known bytes behind them. */
static void *guarded (size_t size)
{
    char *bytes = malloc (size + GUARD_SIZE);
    if (!bytes)
        exit (1);
    memset (bytes, 0, size);
    memset (bytes + size, GUARD, GUARD_SIZE);
    return bytes;
}

static int is_whole (const void *bytes, size_t size)
{
    for (size_t i = 0; i < GUARD_SIZE; i++) {
        if (((const char *)bytes)[size + i] != GUARD)
            return 0;
    }
    return 1;
}

static void look_at_peers (px_peer *peer)
{
    px_peer_other *others = guarded (OTHERS * sizeof *others);
    px_stats *stats = guarded (sizeof *stats);
    size_t n = px_peer_others (peer, others, OTHERS);
    int slots = 0;
    for (size_t i = 0; i < n && i < OTHERS; i++)
        slots += others[i].slots == 2 && others[i].id && strncmp (others[i].name, "other", 5) == 0;
    check (n == OTHERS + 1 && slots == OTHERS,
           "px_peer_others () fills each element where it lies");
    check (is_whole (others, OTHERS * sizeof *others), "and nothing behind the last one");
    stats->size = sizeof *stats;
    check (px_peer_stats (peer, stats) == PX_OK && stats->slots == 2 &&
               stats->size > offsetof (px_stats, shared_received) && stats->size <= sizeof *stats,
           "px_peer_stats () fills what there was");
    check (stats->shared_received == 0 && is_whole (stats, sizeof *stats), "and nothing behind it");
    free (others);
    free (stats);
}

static void look_at_job (px_job *job)
{
    px_job_progress *progress = guarded (sizeof *progress);
    px_job_share *share = guarded (sizeof *share);
    px_job_point *points = guarded (2 * sizeof *points);
    progress->size = sizeof *progress;
    check (px_job_progress_read (job, progress) == PX_OK && progress->subtasks_done >= N,
           "px_job_progress_read () fills what there was");
    check (is_whole (progress, sizeof *progress), "and nothing behind it");
    check (px_job_shares (job, share, 1) >= 1 && share->subtasks && is_whole (share, sizeof *share),
           "px_job_shares () as well");
    px_job_points (job, points, 2);
    check (is_whole (points, 2 * sizeof *points), "px_job_points () as well");
    free (progress);
    free (share);
    free (points);
}

/* ---- jobs ------------------------------------------------------------------------------------- */

/* The outcome is written between known bytes, too. */
static px_err run (px_peer *peer, const char *task, uint64_t input, uint64_t *result,
                   void (*look) (px_job *))
{
    px_point_number numbers[] = {{"program.loop", 4}, {"program.least", 20}};
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_outcome *outcome = guarded (sizeof *outcome);
    px_job *job;
    px_err err;
    options.numbers = numbers;
    options.n_numbers = 2;
    options.timeout_ns = 600 * SECOND;
    err = px_job_submit (peer, task, &input, sizeof input, &options, &job);
    if (err == PX_OK && px_job_wait (job, px_deadline_ns (60 * SECOND), outcome) != PX_OK)
        err = PX_EAGAIN;
    if (err == PX_OK && outcome->code == PX_OK)
        memcpy (result, outcome->bytes, sizeof *result);
    if (err == PX_OK && look)
        look (job);
    if (err == PX_OK)
        err = is_whole (outcome, sizeof *outcome) ? outcome->code : PX_EMALFORMED;
    px_job_free (&job);
    free (outcome);
    return err;
}

static px_peer *open_peer (const char *name, const char *join)
{
    const char *joins[] = {join, NULL};
    char why[PX_WHY_SIZE];
    px_peer *peer;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.name = name;
    options.slots = 2;
    options.join = join ? joins : NULL;
    options.module = &px_module_v1;
    if (px_peer_open (&options, &peer, why) == PX_OK)
        return peer;
    printf ("Bail out! %s\n", why);
    exit (1);
}

/* ---- what release 0.2.0 added ----------------------------------------------------------------- */

#ifdef PX_PROGRAM
static uint64_t half (uint64_t n)
{
    return n / 2;
}
PX_FUNCTION (half, uint64_t, uint64_t)

static uint64_t width (px_range part)
{
    return part.end - part.begin;
}
PX_FUNCTION (width, px_range, uint64_t)

static px_err same (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}
PX_TASK_SHARED (same, "1")

/* Ask for ten different requests, again and again. */
static px_err digits (px_task *task, const void *input, size_t input_size)
{
    uint64_t sum = 0;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    (void)input, (void)input_size;
    options.react = add;
    options.react_context = &sum;
    PX_TRY (px_branch_open (task, "program.digits", &options, &branch));
    for (uint64_t i = 0, digit; i < N; i++) {
        digit = i % 10;
        PX_TRY (px_branch_add (branch, same, &digit, sizeof digit));
    }
    PX_TRY (px_branch_join (branch));
    return px_task_return (task, &sum, sizeof sum);
}
PX_TASK (digits)

static px_err sleeps (px_task *task, const void *input, size_t input_size)
{
    (void)input, (void)input_size;
    return px_task_sleep (task, 600 * SECOND);
}
PX_TASK (sleeps)

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    const void *bytes;
    size_t size;
    px_err err;
    (void)input, (void)input_size;
    while ((err = px_task_hear (task, &bytes, &size)) == PX_OK)
        PX_TRY (px_task_tell (task, bytes, size));
    return err == PX_EEND ? PX_OK : err;
}
PX_TASK (echo)

static px_err file_back (px_task *task, const void *input, size_t input_size)
{
    char path[PX_FILE_PATH_SIZE];
    px_file file;
    int fd;
    px_err err;
    (void)input_size;
    PX_TRY (px_task_fetch (task, (const px_file *)input, &fd, path));
    err = px_task_deliver (task, path, &file);
    close (fd);
    return err != PX_OK ? err : px_task_return (task, &file, sizeof file);
}
PX_TASK (file_back)

static void look_at_calls (px_peer *peer)
{
    uint64_t in[N], out[N], sum = 0, total = 0;
    for (uint64_t i = 0; i < N; i++)
        in[i] = 2 * i;
    check (PX_MAP (peer, half, in, N, out) == PX_OK, "PX_MAP ()");
    for (uint64_t i = 0; i < N; i++)
        sum += out[i];
    check (sum == N * (N - 1) / 2, "and its results");
    check (PX_SUM (peer, width, 5, 5 + N, &total) == PX_OK && total == N, "PX_SUM ()");
    check (PX_RUN (peer, half, 10, &total) == PX_OK && total == 5, "PX_RUN ()");
}

static void look_at_comparison (px_job *job)
{
    px_job_verified *verified = guarded (sizeof *verified);
    px_difference *difference = guarded (sizeof *difference);
    px_job_request *request = guarded (sizeof *request);
    px_bystander *bystander = guarded (sizeof *bystander);
    verified->size = sizeof *verified;
    check (px_job_verified_read (job, verified) == PX_OK && verified->impure == 0 &&
               is_whole (verified, sizeof *verified),
           "px_job_verified_read () fills what there was");
    check (px_job_differences (job, difference, 1) == 0 &&
               is_whole (difference, sizeof *difference),
           "px_job_differences () as well");
    check (px_job_requests (job, request, 1) == 1 && strcmp (request->task, "program.same") == 0 &&
               is_whole (request, sizeof *request),
           "px_job_requests () as well");
    px_job_bystanders (job, bystander, 1);
    check (is_whole (bystander, sizeof *bystander), "px_job_bystanders () as well");
    free (verified);
    free (difference);
    free (request);
    free (bystander);
}

static void look_at_talk (px_peer *peer)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_outcome outcome;
    px_job *job = NULL;
    const void *bytes;
    size_t size = 0;
    options.talks = 1;
    check (px_job_submit (peer, "program.echo", NULL, 0, &options, &job) == PX_OK &&
               px_job_tell (job, "word", 4, PX_FOREVER) == PX_OK &&
               px_job_hear (job, px_deadline_ns (60 * SECOND), &bytes, &size) == PX_OK &&
               size == 4 && memcmp (bytes, "word", 4) == 0,
           "a root that talks");
    check (px_job_tell_end (job) == PX_OK &&
               px_job_wait (job, px_deadline_ns (60 * SECOND), &outcome) == PX_OK &&
               outcome.code == PX_OK,
           "and ends after the last word");
    px_job_free (&job);
}

static void look_at_files (px_peer *peer)
{
    char path[] = "/tmp/program-XXXXXX", why[PX_WHY_SIZE] = "";
    px_file *file = guarded (sizeof *file);
    px_outcome outcome;
    px_job *job = NULL;
    int fd = mkstemp (path);
    check (fd >= 0 && write (fd, path, sizeof path) == sizeof path &&
               px_peer_offer (peer, path, file, why) == PX_OK && file->size == sizeof path &&
               is_whole (file, sizeof *file),
           "px_peer_offer () names a file");
    check (px_job_submit (peer, "program.file_back", file, sizeof *file, NULL, &job) == PX_OK &&
               px_job_wait (job, px_deadline_ns (60 * SECOND), &outcome) == PX_OK &&
               outcome.code == PX_OK &&
               px_job_take_file (job, (const px_file *)outcome.bytes, path, why) == PX_OK,
           "which goes to a task and comes back");
    px_job_free (&job);
    close (fd);
    unlink (path);
    free (file);
}

static void find_job (void *context, const px_job_info *job)
{
    *(int *)context += job->size > offsetof (px_job_info, n_heirs) &&
                       strcmp (job->name, "program.sleeps") == 0 && job->state == PX_JOB_RUNNING;
}

static void look_at_copies (px_peer *peer)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    char *id = (char *)guarded (PX_JOB_ID_SIZE);
    px_outcome outcome;
    px_job *job = NULL, *attached = NULL;
    int n = 0;
    options.copies = 1;
    check (px_job_submit (peer, "program.sleeps", NULL, 0, &options, &job) == PX_OK &&
               px_job_id (job, id) == PX_OK && strlen (id) == 39 && is_whole (id, PX_JOB_ID_SIZE),
           "a job with a copy has an id");
    check (px_jobs_list (peer, px_deadline_ns (10 * SECOND), find_job, &n, NULL) == PX_OK && n == 1,
           "and is in the list of jobs");
    check (px_job_attach (peer, id, &attached) == PX_OK, "others find it by its id");
    px_job_cancel (attached);
    check (px_job_wait (job, px_deadline_ns (60 * SECOND), &outcome) == PX_OK &&
               outcome.code == PX_ECANCELLED,
           "and can cancel it");
    px_job_free (&attached);
    px_job_free (&job);
    free (id);
}

static void look_at_0_2_0 (px_peer *peer)
{
    uint64_t result = 0;
    look_at_calls (peer);
    check (run (peer, "program.digits", 0, &result, look_at_comparison) == PX_OK &&
               result == N / 10 * 45,
           "shared results");
    look_at_talk (peer);
    look_at_files (peer);
    look_at_copies (peer);
}
#else
static void look_at_0_2_0 (px_peer *peer)
{
    (void)peer;
}
#endif

/* ---- what release 0.3.0 added ----------------------------------------------------------------- */

#ifdef PX_MAP_STAY
static uint64_t factor;
PX_GLOBAL (factor);

static uint64_t look_up (uint64_t index)
{
    size_t size;
    const uint64_t *table = (const uint64_t *)px_shared (&size);
    return index < size / sizeof *table ? factor * table[index] : 0;
}
PX_FUNCTION (look_up, uint64_t, uint64_t)

/* A large input that cannot be assigned. */
typedef struct frozen {
    const uint64_t values[20000];
} frozen;

static uint64_t first_of (frozen input)
{
    return input.values[0];
}
PX_FUNCTION (first_of, frozen, uint64_t)

static void add_bytes (void *total, const void *bytes, size_t size)
{
    if (size == sizeof (uint64_t))
        *(uint64_t *)total += *(const uint64_t *)bytes;
}

static px_err pipeline (px_task *task, const void *input, size_t input_size)
{
    uint64_t items[10], sum = 0;
    px_data made[10];
    (void)input, (void)input_size;
    for (uint64_t i = 0; i < 10; i++)
        items[i] = 8 * i;
    PX_TRY (PX_MAP_STAY (task, half, items, 10, made));
    PX_TRY (PX_MAP_DATA (task, half, made, 10, made));
    PX_TRY (PX_FOLD_DATA (task, half, made, 10, add_bytes, &sum));
    return px_task_return (task, &sum, sizeof sum);
}
PX_TASK (pipeline)

/* Return the bytes of the given data references, by way of a file. */
static px_err concatenate (px_task *task, const void *input, size_t input_size)
{
    char path[] = "/tmp/program-XXXXXX";
    size_t n;
    const px_data *given = px_task_data (task, &n);
    int fd = mkstemp (path);
    px_err err = px_data_write (task, given, n, fd);
    (void)input, (void)input_size;
    close (fd);
    return err != PX_OK ? err : px_task_return_file (task, path);
}
PX_TASK (concatenate)

static px_err keep_resident (px_task *task, px_task_fn *function, const char *text,
                             const px_data *given, size_t n, px_data *made)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    px_outcome outcome;
    options.stay = 1;
    PX_TRY (px_branch_open (task, "program.resident", &options, &branch));
    PX_TRY (px_branch_add_data (branch, function, text, strlen (text), given, n));
    PX_TRY (px_branch_join (branch));
    PX_TRY (px_branch_result (branch, 0, &outcome));
    PX_TRY (px_branch_data (branch, 0, made));
    return px_outcome_data (&outcome)->size == made->size ? PX_OK : PX_EMALFORMED;
}

static px_err swap_halves (px_task *task, const void *input, size_t input_size)
{
    px_data *whole = (px_data *)guarded (sizeof *whole), parts[2], swapped;
    char copied[8];
    const void *bytes;
    size_t size;
    uint64_t good;
    px_err err = keep_resident (task, same, "abcdefgh", NULL, 0, whole);
    (void)input, (void)input_size;
    good = is_whole (whole, sizeof *whole) && px_task_peer_slots (task) == 2;
    parts[0] = px_data_part (*whole, 4, 4);
    parts[1] = px_data_part (*whole, 0, 4);
    free (whole);
    PX_TRY (err);
    PX_TRY (keep_resident (task, concatenate, "", parts, 2, &swapped));
    PX_TRY (px_data_copy (task, parts, 2, copied));
    PX_TRY (px_data_read (task, &swapped, &bytes, &size));
    good =
        good && size == 8 && memcmp (bytes, "efghabcd", 8) == 0 && memcmp (copied, bytes, 8) == 0;
    px_data_release (task, bytes);
    px_task_show_failure (task, "shown only");
    return px_task_return (task, &good, sizeof good);
}
PX_TASK (swap_halves)

static void look_at_descriptor (px_peer *peer)
{
    struct pollfd ended = {-1, POLLIN, 0};
    px_outcome outcome;
    px_job *job = NULL;
    check (px_job_submit (peer, "program.same", "x", 1, NULL, &job) == PX_OK &&
               px_job_fd (job, &ended.fd) == PX_OK && poll (&ended, 1, 60000) == 1 &&
               px_job_wait (job, 0, &outcome) == PX_OK && outcome.code == PX_OK,
           "px_job_fd () is readable when the job has ended");
    px_job_free (&job);
}

static void look_at_0_3_0 (px_peer *peer)
{
    const uint64_t table[] = {5, 6, 7}, in[] = {2, 0};
    uint64_t out[2] = {0, 0}, result = 0;
    static const frozen input = {{9}};
    factor = 10;
    check (PX_RUN (peer, first_of, input, &result) == PX_OK && result == 9, "const members");
    check (PX_MAP_SHARED (peer, look_up, in, 2, out, table, sizeof table) == PX_OK &&
               out[0] == 70 && out[1] == 50,
           "PX_MAP_SHARED () and PX_GLOBAL ()");
    check (run (peer, "program.pipeline", 0, &result, NULL) == PX_OK && result == 45,
           "typed calls with resident results");
    check (run (peer, "program.swap_halves", 0, &result, NULL) == PX_OK && result == 1,
           "every function of data.h");
    look_at_descriptor (peer);
}
#else
static void look_at_0_3_0 (px_peer *peer)
{
    (void)peer;
}
#endif

/* ---- what release 0.4.0 added ----------------------------------------------------------------- */

#ifdef PX_VALUE_TASK
PX_VALUE_TASK (forked, uint64_t, uint64_t)

static uint64_t forked (px_scope *scope, uint64_t n)
{
    if (n < 2)
        return n;
    PX_SUBTASK (forked) first = PX_FORK (scope, forked, n - 1);
    uint64_t second = forked (scope, n - 2);
    return PX_JOIN (scope, forked, first) + second;
}

PX_TYPED_TASK (leaves, uint64_t, uint64_t)

static px_err leaves (px_task *task, const uint64_t *depth, uint64_t *result)
{
    uint64_t below = *depth - 1, more = 0;
    PX_SUBTASK (leaves) first;
    *result = 1;
    if (!*depth)
        return PX_OK;
    PX_TRY (PX_SPAWN (task, leaves, below, &first));
    PX_TRY (leaves (task, &below, result));
    PX_TRY (PX_SYNC (task, &first, &more));
    *result += more;
    return PX_OK;
}

typedef struct series {
    PX_ARRAY (int) values;
} series;

PX_ARRAY_TASK (reverse, series, series)

static px_err reverse (px_task *task, const series *in, series *out)
{
    PX_TRY (PX_ARRAY_NEW (out->values, in->values.n));
    for (size_t i = 0; i < in->values.n; i++)
        out->values.items[i] = in->values.items[in->values.n - 1 - i];
    return PX_OK;
}

/* Return the application's answer, by way of a published file. */
static px_err publish_answer (px_task *task, const void *input, size_t input_size)
{
    const void *answer;
    size_t size;
    px_data data = px_data_anchor (0);
    char copied[3];
    PX_TRY (px_task_ask (task, input, input_size, &answer, &size));
    FILE *file = size == sizeof copied ? tmpfile () : NULL;
    if (!file)
        return PX_ESYSTEM;
    px_err err = write (fileno (file), answer, size) < 0
                     ? PX_ESYSTEM
                     : px_task_publish (task, fileno (file), &data);
    fclose (file);
    PX_TRY (err);
    PX_TRY (px_data_copy (task, &data, 1, copied));
    px_task_unpublish (task, &data);
    return px_task_return (task, copied, sizeof copied);
}
PX_TASK (publish_answer)

static void add_usage (void *total_ns, const px_usage *usage)
{
    *(uint64_t *)total_ns += usage->job ? 0 : usage->slot_ns;
}

static void look_at_questions (px_peer *peer)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_question *question = NULL;
    px_outcome outcome;
    px_job *job = NULL;
    options.question_context = &options;
    options.priority = 1;
    check (px_job_submit (peer, "program.publish_answer", "?", 1, &options, &job) == PX_OK &&
               px_peer_question (peer, px_deadline_ns (60 * SECOND), &question) == PX_OK &&
               question->context == &options && question->size == 1 &&
               px_question_answer (&question, "yes", 3) == PX_OK &&
               px_job_wait (job, px_deadline_ns (60 * SECOND), &outcome) == PX_OK &&
               outcome.code == PX_OK && memcmp (outcome.bytes, "yes", 3) == 0,
           "questions and published files");
    px_job_free (&job);
    px_peer_questions_end (peer);
}

static void look_at_0_4_0 (px_peer *peer)
{
    uint64_t result = 0, used_ns = 0;
    int values[] = {1, 2, 3};
    series in = {PX_ARRAY_OF (values, 3)}, out = {0};
    check (px_has_rows (), "the library has version 1 of the inline spawn layout");
    check (PX_RUN (peer, forked, 30, &result) == PX_OK && result == 832040, "inline fork and join");
    check (PX_RUN (peer, leaves, 18, &result) == PX_OK && result == 1 << 18,
           "inline spawn and sync");
    check (PX_RUN (peer, reverse, in, &out) == PX_OK && out.values.n == 3 &&
               out.values.items[0] == 3,
           "arrays");
    PX_ARRAY_FREE (out.values);
    look_at_questions (peer);
    check (px_peer_usage (peer, add_usage, &used_ns) == PX_OK && used_ns, "px_peer_usage ()");
}
#else
static void look_at_0_4_0 (px_peer *peer)
{
    (void)peer;
}
#endif

/* ---- what release 0.5.0 added ----------------------------------------------------------------- */

#ifdef PX_REPORT_INIT
PX_TYPED_TASK (granted_mib, uint64_t, uint64_t)

static px_err granted_mib (px_task *task, const uint64_t *more, uint64_t *result)
{
    px_report report = PX_REPORT_INIT;
    PX_TRY (px_task_report (task, &report));
    px_task_wake (task);
    PX_TRY (px_task_park (task, PX_FOREVER));
    px_task_wake (task);
    PX_TRY (px_task_poll (task, NULL, 0, PX_FOREVER));
    *result = px_granted ().memory / PX_MIB + *more;
    return PX_OK;
}

static int fill_squares (void *context, int64_t begin, int64_t end, void *total)
{
    (void)total;
    for (int64_t i = begin; i < end; i++)
        ((int64_t *)context)[i] = i * i;
    return 0;
}

static void look_at_reports (px_peer *peer)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_report report = PX_REPORT_INIT;
    px_job *job = NULL;
    uint64_t n_queued;
    options.name = "reported";
    options.total = report.known = 2;
    report.number = report.done = report.failed = 1;
    report.error = "exit code 3";
    check (px_job_submit (peer, "program.endless", NULL, 0, &options, &job) == PX_OK &&
               px_job_report (job, &report) == PX_OK,
           "a named job with reports");
    px_job_free (&job);
    check (px_peer_backlog (peer, px_deadline_ns (60 * SECOND), &n_queued) == PX_OK,
           "px_peer_backlog ()");
}

static void look_at_0_5_0 (px_peer *peer)
{
    const px_resources each = {.cpus = 1, .memory = 2 * PX_MIB};
    uint64_t more[] = {10, 20}, granted[2] = {0};
    int64_t squares[8] = {0};
    const px_memory outputs[] = {PX_WRITES (squares), px_memory_of (PX_MEMORY_END, NULL, 0)};
    const px_loop loop = {.size = sizeof loop,
                          .name = "squares",
                          .code = (void (*) (void))fill_squares,
                          .end = 8,
                          .memory = outputs,
                          .context = squares,
                          .run = fill_squares};
    check (PX_MAP_REQUIRING (peer, &each, granted_mib, more, 2, granted) == PX_OK &&
               granted[0] == 12 && granted[1] == 22,
           "resources, and waits that are woken");
    check (px_loop_run (&loop, NULL) == PX_OK && squares[7] == 49, "a low-level loop");
    look_at_reports (peer);
}
#else
static void look_at_0_5_0 (px_peer *peer)
{
    (void)peer;
}
#endif

/* ---- what release 0.6.0 added ----------------------------------------------------------------- */

#ifdef PX_WRITES_ANYWHERE
PX_TYPED_TASK (estimated, uint64_t, uint64_t)

static px_err estimated (px_task *task, const uint64_t *first, uint64_t *sum)
{
    const px_resources each = {.cpus = 1, .memory = 2 * PX_MIB};
    uint64_t inputs[] = {*first, *first + 1}, results[2];
    PX_TRY (px_task_expect (task, &each, 1));
    PX_TRY (PX_MAP (task, leaves, inputs, 2, results));
    *sum = results[0] + results[1];
    return PX_OK;
}

static void look_at_owned_answers (const char *join)
{
    const char *joins[] = {join, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_job_options asking = PX_JOB_OPTIONS_INIT;
    px_question *question = NULL;
    px_peer *peer = NULL;
    px_job *job = NULL;
    px_outcome outcome;
    options.join = joins;
    options.module = &px_module_v1;
    options.detect_ns = 30 * SECOND;
    options.join_timeout_ns = 60 * SECOND;
    options.no_learning = 1;
    asking.question_context = &asking;
    check (px_peer_open (&options, &peer, NULL) == PX_OK, "the new options of a peer");
    check (px_job_submit (peer, "program.publish_answer", "?", 1, &asking, &job) == PX_OK &&
               px_peer_question (peer, px_deadline_ns (60 * SECOND), &question) == PX_OK &&
               px_question_answer_owned (&question, strdup ("yes"), 3) == PX_OK &&
               px_job_wait (job, px_deadline_ns (60 * SECOND), &outcome) == PX_OK &&
               outcome.code == PX_OK && memcmp (outcome.bytes, "yes", 3) == 0,
           "px_question_answer_owned ()");
    px_job_free (&job);
    px_peer_close (&peer, 0);
}

static void look_at_0_6_0 (px_peer *peer)
{
    px_peer_other other;
    uint64_t sum = 0;
    check (PX_RUN (peer, estimated, 2, &sum) == PX_OK && sum == 4 + 8, "px_task_expect ()");
    check (px_peer_others (peer, &other, 1) && other.detect_ns == 5 * SECOND / 2,
           "the detection time of another peer");
    check (px_scratch_library ("libabsent") == PX_EINVAL, "px_scratch_library ()");
    look_at_owned_answers (px_peer_address (peer));
}
#else
static void look_at_0_6_0 (px_peer *peer)
{
    (void)peer;
}
#endif

int main (void)
{
    static const char *const names[OTHERS + 1] = {"other0", "other1", "other2", "other3"};
    px_peer *peer = open_peer ("first", NULL), *others[OTHERS + 1];
    uint64_t result = 0;
    for (int i = 0; i <= OTHERS; i++)
        others[i] = open_peer (names[i], px_peer_address (peer));
    check (px_peer_wait (peer, OTHERS + 1, px_deadline_ns (60 * SECOND)) == PX_OK, "peers meet");
    look_at_peers (peer);
    check (run (peer, "program.loop", 0, &result, look_at_job) == PX_OK && result == N * N,
           "a branch with all options");
    check (run (peer, "program.range", 0, &result, NULL) == PX_OK && result == 0, "a range");
    check (run (peer, "program.fibonacci", 15, &result, NULL) == PX_OK && result == 610,
           "spawn and sync");
    check (run (peer, "program.endless", 0, &result, NULL) == PX_ETIMEOUT,
           "the limit of a declared cost");
    look_at_0_2_0 (peer);
    look_at_0_3_0 (peer);
    look_at_0_4_0 (peer);
    look_at_0_5_0 (peer);
    look_at_0_6_0 (peer);
    for (int i = 0; i <= OTHERS; i++)
        px_peer_close (&others[i], 0);
    px_peer_close (&peer, 0);
    printf ("1..%d\n", n_checks);
    return n_failed != 0;
}
