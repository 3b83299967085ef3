/* Typed calls, from main () and from tasks, as C and (typed.cpp) as C++. Writes TAP. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ITEMS = 5000 /* more than a map has open at once */ };

static int n_checks, n_wrong;

static void check (int right, const char *name)
{
    n_wrong += !right;
    printf ("%s %d - %s\n", right ? "ok" : "not ok", ++n_checks, name);
}

/* Where the compiler cannot clear padding, the program has to. */
#ifdef PX_CLEARS_PADDING
enum { PADDING = 0xff };
#else
enum { PADDING = 0 };
#endif

/* ---- tasks ------------------------------------------------------------------------------------ */

static double half (double x)
{
    return x / 2;
}
PX_FUNCTION (half, double, double)

static uint64_t odd_numbers (px_range range)
{
    uint64_t n = 0, i;
    for (i = range.begin; i < range.end; i++)
        n += i % 2;
    return n;
}
PX_FUNCTION (odd_numbers, px_range, uint64_t)

static double reciprocals (px_range range)
{
    double sum = 0;
    uint64_t i;
    for (i = range.begin; i < range.end; i++)
        sum += 1 / (double)i;
    return sum;
}
PX_FUNCTION (reciprocals, px_range, double)

PX_TYPED_TASK (fib, uint64_t, uint64_t)

static px_err fib (px_task *task, const uint64_t *n, uint64_t *result)
{
    PX_SUBTASK (fib) first;
    uint64_t second = *n - 2, more;
    if (*n < 2)
        return *result = *n, PX_OK;
    PX_TRY (PX_SPAWN (task, fib, *n - 1, &first));
    PX_TRY (fib (task, &second, &more));
    PX_TRY (PX_SYNC (task, &first, result));
    *result += more;
    return PX_OK;
}

/* ---- a fold whose result depends on the order ---------------------------------------------------- */

static px_err scaled (px_task *task, const void *input, size_t input_size)
{
    const uint64_t *factor = (const uint64_t *)px_task_shared (task, NULL);
    uint64_t result = ((const px_range *)input)->begin * *factor;
    (void)input_size;
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (scaled)

static void append (void *total, const void *result, size_t result_size)
{
    (void)result_size;
    *(uint64_t *)total = *(uint64_t *)total * 31 + *(const uint64_t *)result;
}

/* Input: number of indices. */
PX_TYPED_TASK (folds, uint64_t, uint64_t)

static px_err folds (px_task *task, const uint64_t *n, uint64_t *total)
{
    const uint64_t factor = 7;
    px_err reversed = px_for_reduce (task, "typed.folds", *n, 0, 1, scaled, NULL, 0, append, total);
    px_err missing = px_for_reduce (task, "typed.folds", 0, *n, 1, scaled, NULL, 0, NULL, total);
    if (reversed != PX_EINVAL || missing != PX_EINVAL)
        return px_task_fail (task, "wrong arguments are accepted");
    *total = 1;
    return px_for_reduce (task, "typed.folds", 0, *n, 1, scaled, &factor, sizeof factor, append,
                          total);
}

/* Without shared results it would take years. */
PX_TYPED_TASK_SHARED (rabbits, uint64_t, uint64_t, "1")

static px_err rabbits (px_task *task, const uint64_t *month, uint64_t *result)
{
    const uint64_t before[] = {*month - 1, *month - 2};
    uint64_t values[2];
    if (*month < 2)
        return *result = *month, PX_OK;
    PX_TRY (PX_MAP (task, rabbits, before, 2, values));
    *result = values[0] + values[1];
    return PX_OK;
}

static int n_doubled;

static int doubled (int x)
{
    __atomic_add_fetch (&n_doubled, 1, __ATOMIC_RELAXED);
    return 2 * x;
}
PX_FUNCTION_SHARED (doubled, int, int)

typedef struct gaps {
    char a;
    double b;
    struct {
        short c;
        int d;
    } inner[2];
    char e;
} gaps;

/* Adds up all bytes of its input, with those between the fields. */
PX_TYPED_TASK (add_bytes, gaps, uint64_t)

static px_err add_bytes (px_task *task, const gaps *input, uint64_t *sum)
{
    size_t i;
    (void)task;
    *sum = 0;
    for (i = 0; i < sizeof *input; i++)
        *sum += ((const unsigned char *)input)[i];
    return PX_OK;
}

/* The sums over two items that differ by their padding, if at all. */
PX_TYPED_TASK (calls_in_task, gaps, uint64_t)

static px_err calls_in_task (px_task *task, const gaps *input, uint64_t *sum)
{
    PX_SUBTASK (add_bytes) spawned;
    gaps items[2];
    uint64_t sums[2], more;
    memset (items, PADDING, sizeof items);
    items[0].a = items[1].a = input->a;
    items[0].b = items[1].b = input->b;
    memcpy (items[0].inner, input->inner, sizeof input->inner);
    memcpy (items[1].inner, input->inner, sizeof input->inner);
    items[0].e = items[1].e = input->e;
    PX_TRY (PX_MAP (task, add_bytes, items, 2, sums));
    PX_TRY (PX_SPAWN (task, add_bytes, items[0], &spawned));
    PX_TRY (PX_SYNC (task, &spawned, &more));
    PX_TRY (PX_SUM (task, odd_numbers, 0, 100, sum));
    *sum += sums[0] + sums[1] + more;
    return PX_OK;
}

PX_TYPED_TASK (refuse, int, int)

static px_err refuse (px_task *task, const int *input, int *result)
{
    *result = *input;
    return *input == 3 ? px_task_fail (task, "three is too many") : PX_OK;
}

/* Waits until main () has seen how many there are. */
static int seen;

static int wait_for_main (int input)
{
    while (!__atomic_load_n (&seen, __ATOMIC_ACQUIRE))
        usleep (1000);
    return input;
}
PX_FUNCTION (wait_for_main, int, int)

PX_TYPED_TASK (many, int, int)

static px_err many (px_task *task, const int *n, int *last)
{
    int *items = (int *)calloc ((size_t)*n, sizeof *items);
    px_err err = items ? PX_MAP (task, wait_for_main, items, (size_t)*n, items) : PX_ENOMEM;
    *last = items ? items[*n - 1] : 0;
    free (items);
    return err;
}

PX_MODULE ("typed", "1")

/* ---- calls from main () --------------------------------------------------------------------------- */

static void check_values (px_peer *peer)
{
    const double items[] = {1, 2, 3};
    double halves[3] = {0, 0, 0}, one = 0, sum = 0, expected = 0;
    uint64_t n = 0;
    int i;
    check (PX_RUN (peer, half, 5, &one) == PX_OK && one == 2.5,
           "a function runs, its input is converted");
    check (PX_MAP (peer, half, items, 3, halves) == PX_OK && halves[0] == 0.5 && halves[1] == 1 &&
               halves[2] == 1.5,
           "a function runs for each item");
    check (PX_MAP (peer, half, items, 1, &one) == PX_OK && one == 0.5, "and for one");
    check (PX_MAP (peer, half, items, 0, &one) == PX_OK && one == 0.5, "and for none");
    check (PX_SUM (peer, odd_numbers, 1, 1000000, &n) == PX_OK && n == 500000, "a sum of integers");
    check (PX_SUM (peer, odd_numbers, 7, 7, &n) == PX_OK && n == 0, "a sum over nothing");
    for (i = 1; i < 1000; i++)
        expected += 1 / (double)i;
    check (PX_SUM (peer, reciprocals, 1, 1000, &sum) == PX_OK && sum - expected < 1e-12 &&
               expected - sum < 1e-12,
           "a sum of real numbers");
    check (PX_RUN (peer, fib, 20, &n) == PX_OK && n == 6765, "a tree of typed tasks");
}

static void check_shared (px_peer *peer)
{
    const int items[] = {4, 5, 4, 4, 5};
    int results[5] = {0, 0, 0, 0, 0};
    uint64_t n = 0;
    check (PX_MAP (peer, doubled, items, 5, results) == PX_OK && results[2] == 8 &&
               results[4] == 10 && n_doubled == 2,
           "a function whose results are shared runs once for equal items");
    check (PX_RUN (peer, rabbits, 90, &n) == PX_OK && n == UINT64_C (2880067194370816120),
           "a typed task whose results are shared");
}

static void check_order (px_peer *peer)
{
    uint64_t total = 0, expected = 1, i;
    for (i = 0; i < ITEMS; i++)
        expected = expected * 31 + i * 7;
    check (PX_RUN (peer, folds, ITEMS, &total) == PX_OK && total == expected,
           "a fold in the order of the indices");
}

static void check_padding (px_peer *peer)
{
    gaps full, empty;
    uint64_t sums[2] = {0, 1}, sum = 0;
    memset (&full, PADDING, sizeof full);
    memset (&empty, 0, sizeof empty);
    full.a = empty.a = 1;
    full.b = empty.b = 0.1;
    memset (full.inner, PADDING, sizeof full.inner);
    full.inner[0].c = full.inner[1].c = empty.inner[0].c = empty.inner[1].c = 2;
    full.inner[0].d = full.inner[1].d = empty.inner[0].d = empty.inner[1].d = 3;
    full.e = empty.e = 4;
    check (PX_RUN (peer, add_bytes, full, &sums[0]) == PX_OK &&
               PX_RUN (peer, add_bytes, empty, &sums[1]) == PX_OK && sums[0] == sums[1],
           "equal inputs are equal bytes");
    sum = sums[0];
    check (PX_MAP (peer, add_bytes, &full, 1, sums) == PX_OK && sums[0] == sum, "in a map, too");
    check (PX_RUN (peer, calls_in_task, full, sums) == PX_OK && sums[0] == 3 * sum + 50,
           "and in calls from tasks");
}

static void check_failures (px_peer *peer, const char *log)
{
    const int items[] = {1, 2, 3};
    int results[3];
    char short_result[1];
    uint64_t n = 0;
    check (PX_MAP (peer, refuse, items, 3, results) == PX_EFAILED, "a failure is returned");
    check (strstr (log, "typed.refuse #2 on") && strstr (log, "three is too many"),
           "the log says why before the call returns");
    check (px_job_run (peer, "typed.refuse", items, sizeof *items, short_result, 1, NULL) ==
                   PX_EMALFORMED &&
               strstr (log, "its result has 4 bytes, not 1"),
           "a result of another size is refused");
    check (px_job_run (peer, "typed.refuse", items, 3, results, sizeof *results, NULL) ==
                   PX_EFAILED &&
               strstr (log, "the input has 3 bytes, but the task expects 4"),
           "and so is an input of another size");
    check (px_job_run (peer, "typed.unknown", NULL, 0, NULL, 0, NULL) == PX_ENOTASK &&
               strstr (log, "typed.unknown: "),
           "and a task that does not exist");
    check (px_job_run (peer, "typed.half", NULL, 8, NULL, 0, NULL) == PX_EINVAL &&
               strstr (log, "typed.half: "),
           "and a missing input");
    check (PX_SUM (peer, odd_numbers, 2, 1, &n) == PX_EINVAL && strstr (log, "odd_numbers: "),
           "and a reversed range");
    px_peer_close (&peer, 0);
}

static void check_progress (px_peer *peer)
{
    px_job *job;
    px_outcome outcome;
    px_job_progress progress;
    int n = ITEMS;
    progress.size = sizeof progress;
    progress.subtasks_known = 0;
    if (px_job_submit (peer, "typed.many", &n, sizeof n, NULL, &job) != PX_OK)
        return;
    while (px_job_progress_read (job, &progress) == PX_OK && !progress.subtasks_known)
        usleep (1000);
    check (progress.subtasks_known == ITEMS && progress.subtasks_done == 0,
           "the size of a map is known before the first item is done");
    __atomic_store_n (&seen, 1, __ATOMIC_RELEASE);
    px_job_wait (job, PX_FOREVER, &outcome);
    px_job_progress_read (job, &progress);
    check (outcome.code == PX_OK && progress.subtasks_known == ITEMS + 1 &&
               progress.subtasks_done == ITEMS + 1,
           "at its end, the root counts as well");
    px_job_free (&job);
}

/* A sum of ones, over a tree in which the leaf `bad` fails. In C++ it throws, and no parent may catch that. */
typedef struct span {
    int begin, end, bad;
} span;
PX_VALUE_TASK (ones, span, int)

static int ones (px_scope *scope, span all)
{
    span left = all, right = all;
#ifdef __cplusplus
    if (all.end - all.begin == 1 && all.begin == all.bad)
        throw "a leaf is rotten";
#endif
    if (all.end - all.begin == 1)
        return all.begin != all.bad ||
               px_scope_keep (scope, px_task_fail (scope->task, "a leaf is rotten"));
    left.end = right.begin = (all.begin + all.end) / 2;
    PX_SUBTASK (ones) first = PX_FORK (scope, ones, left), second = PX_FORK (scope, ones, right);
#ifdef __cplusplus
    try {
#endif
        const int sum = PX_JOIN (scope, ones, second);
        return sum + PX_JOIN (scope, ones, first);
#ifdef __cplusplus
    } catch (...) {
        return 0;
    }
#endif
}

static void check_value_tasks (px_peer *peer, const char *log)
{
    const span good = {0, 100000, -1}, bad = {0, 100000, 777};
    int sum = 0;
    check (PX_RUN (peer, ones, good, &sum) == PX_OK && sum == 100000,
           "a value task is a typed task");
    check (PX_RUN (peer, ones, bad, &sum) == PX_EFAILED && strstr (log, "a leaf is rotten"),
           "a forked subtask that fails or throws fails its job");
}

static void keep (void *context, px_log_level level, const char *scope, const char *text)
{
    char *log = (char *)context;
    size_t used = strlen (log);
    (void)level;
    (void)scope;
    usleep (10000); /* a slow log, which a call that does not wait would overtake */
    snprintf (log + used, 8192 - used, "%s\n", text);
}

int main (void)
{
    static char log[8192];
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    char why[PX_WHY_SIZE];
    options.module = &px_module_v1;
    options.log = keep;
    options.log_context = log;
    if (px_peer_open (&options, &peer, why) != PX_OK) {
        printf ("Bail out! %s\n", why);
        return 1;
    }
    check_values (peer);
    check_shared (peer);
    check_order (peer);
    check_padding (peer);
    check_progress (peer);
    check_value_tasks (peer, log);
    check_failures (peer, log);
    printf ("1..%d\n", n_checks);
    return n_wrong > 0;
}
