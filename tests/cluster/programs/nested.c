/* A program with nested loops, which checks their results and prints where their items ran.
 *
 *     nested CASE [SETTING=NUMBER]...
 *
 * Items wait while the name of their host contains "outer" or "inner": see tests/lib/hold.h. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <ucontext.h>

#include <peerexec/peerexec.h>

#include "../../lib/hold.h"

enum { ITEMS_MAX = 64, THREADS = 3, TAG_OUTER = 2, TAG_THREADS = 10, LARGE_FRAME = 20 << 20 };

typedef struct settings {
    int n_outer, n_inner, n_calls;
    int item_ms, n_words; /* of an inner item and its output */
    int n_meeting;        /* inner items that wait for each other */
    int has_one_name, has_hidden_write, has_pointer, has_literal, has_large_frame;
    int n_timed;    /* first inner items, which are not held at their caller */
    int n_plain;    /* first outer items, which have no inner loop */
    int is_by_host; /* an inner item has moved only if it left its caller's host */
} settings;

/* Numbers of items that ran in another process, or in another thread, than their loop's caller. */
typedef struct places {
    int outer_moved, inner_moved, inner_shared;
} places;

typedef struct inner_call {
    settings given;
    pid_t process;
    int host;
    pthread_t thread;
    uint64_t *words;
    atomic_int n_met, n_counted, slots_met;
    places items[ITEMS_MAX];
} inner_call;

static _Thread_local inner_call *kept_pointer;
static _Thread_local const char *kept_literal;

static void need (bool is_true)
{
    if (!is_true)
        abort ();
}

/* These words cannot be compressed. */
static uint64_t word_at (uint64_t at)
{
    at = (at + 1) * UINT64_C (0x9e3779b97f4a7c15);
    return (at ^ at >> 31) * UINT64_C (0xbf58476d1ce4e5b9) | UINT64_C (1) << 63;
}

static places sum_of (const places *all, int n)
{
    places sum = {0};
    for (int i = 0; i < n; i++) {
        sum.outer_moved += all[i].outer_moved;
        sum.inner_moved += all[i].inner_moved;
        sum.inner_shared += all[i].inner_shared;
    }
    return sum;
}

static void print (places sum)
{
    printf ("%d %d %d\n", sum.outer_moved, sum.inner_moved, sum.inner_shared);
}

static void await (const atomic_int *count, int n)
{
    for (int n_sleeps = 0; *count < n; n_sleeps++) {
        need (n_sleeps < 30000); /* a serial loop would wait for ever */
        usleep (1000);
    }
}

static __attribute__ ((noinline)) void use_large_frame (void)
{
    volatile char bytes[LARGE_FRAME];
    for (size_t at = sizeof bytes; at; at -= 4096)
        bytes[at - 1] = 1;
}

static void meet (inner_call *of)
{
    const int bit = 1 << px_loop_slot ();
    need (px_loop_slot () < px_loop_slots () && !(atomic_fetch_or (&of->slots_met, bit) & bit));
    of->n_met++;
    await (&of->n_met, of->given.n_meeting);
    of->slots_met &= ~bit;
}

static void inner_item (size_t i, void *context)
{
    inner_call *of = context;
    const size_t n_words = (size_t)of->given.n_words;
    const bool has_moved =
        of->given.is_by_host ? this_host () != of->host : getpid () != of->process;
    of->items[i] =
        (places){0, has_moved, !has_moved && !pthread_equal (pthread_self (), of->thread)};
    if (has_moved || i >= (size_t)of->given.n_timed)
        hold ("inner", has_moved);
    need (!of->given.has_pointer || kept_pointer == of);
    need (!of->given.has_literal || (kept_literal && !strcmp (kept_literal, "literal")));
    if (of->given.has_large_frame)
        use_large_frame ();
    if (of->given.n_meeting)
        meet (of);
    if (of->given.has_hidden_write)
        of->n_counted++;
    usleep (1000 * (unsigned)of->given.item_ms);
    for (size_t at = i * n_words; at < (i + 1) * n_words; at++)
        of->words[at] = word_at (at);
}

static places run_inner (settings given)
{
    const size_t n_words = (size_t)given.n_inner * (size_t)given.n_words;
    inner_call call = {
        .given = given, .process = getpid (), .host = this_host (), .thread = pthread_self ()};
    need ((call.words = calloc (n_words, sizeof *call.words)) != NULL);
    kept_pointer = given.has_pointer ? &call : NULL;
    kept_literal = given.has_literal ? "literal" : NULL;
    const px_memory outputs[] = {
        PX_WRITES (call.items), PX_WRITES_ROWS (call.words, given.n_words), {0}};
    need (!px_loop_for (given.has_one_name ? "outer" : "inner", 0, (size_t)given.n_inner,
                        inner_item, &call, outputs));
    kept_pointer = NULL;
    kept_literal = NULL;
    for (size_t at = 0; at < n_words; at++)
        need (call.words[at] == word_at (at));
    need (call.n_counted == given.has_hidden_write * given.n_inner);
    free (call.words);
    return sum_of (call.items, given.n_inner);
}
PX_FUNCTION (run_inner, settings, places)

typedef struct outer_call {
    settings given;
    pid_t process;
    int tag;
    places items[ITEMS_MAX];
} outer_call;

static void outer (size_t i, void *context)
{
    outer_call *of = context;
    hold ("outer", of->tag);
    if (i >= (size_t)of->given.n_plain)
        of->items[i] = run_inner (of->given);
    of->items[i].outer_moved = getpid () != of->process;
}

static void *run_outer (void *context)
{
    outer_call *of = context;
    need (!px_parallel_for (0, (size_t)of->given.n_outer, outer, of, PX_WRITES (of->items)));
    print (sum_of (of->items, of->given.n_outer));
    return NULL;
}

/* ---- cases ------------------------------------------------------------------------------------ */

static void nest (settings given)
{
    for (int i = 0; i < given.n_calls; i++)
        run_outer (&(outer_call){.given = given, .process = getpid (), .tag = TAG_OUTER});
}

static void threads (settings given)
{
    pthread_t all[THREADS];
    outer_call calls[THREADS];
    for (int i = 0; i < THREADS; i++) {
        calls[i] = (outer_call){.given = given, .process = getpid (), .tag = TAG_THREADS + i};
        need (!pthread_create (&all[i], NULL, run_outer, &calls[i]));
    }
    for (int i = 0; i < THREADS; i++)
        need (!pthread_join (all[i], NULL));
}

static void task (settings given)
{
    places result = {0};
    need (!PX_MAP (px_default_peer (), run_inner, &given, 1, &result));
    print (result);
}

static atomic_int n_arrived;

static void meet_all (size_t i, void *context)
{
    n_arrived++;
    await (&n_arrived, 2 * THREADS);
}

static int wide_task (int index)
{
    need (!px_loop_for ("inner", 0, ITEMS_MAX, meet_all, NULL, NULL));
    return 0;
}
PX_FUNCTION (wide_task, int, int)

/* The threads of both tasks wait for each other. */
static void wide_tasks (settings given)
{
    const px_resources each = {.cpus = THREADS};
    int indices[] = {0, 1}, results[2];
    need (!PX_MAP_REQUIRING (px_default_peer (), &each, wide_task, indices, 2, results));
}

/* The other tasks keep their slots until the first one's loop has begun. Its items then need all slots. */
static int tail_task (int index)
{
    n_arrived++;
    await (&n_arrived, index ? THREADS + 1 : THREADS);
    need (index || !px_loop_for ("inner", 0, ITEMS_MAX, meet_all, NULL, NULL));
    return 0;
}
PX_FUNCTION (tail_task, int, int)

static void tail (settings given)
{
    int indices[THREADS] = {0, 1, 2}, results[THREADS];
    need (!PX_MAP (px_default_peer (), tail_task, indices, THREADS, results));
}

/* The library's processes must neither keep the pipe open, nor be children that wait () waits for. */
static void piped (settings given)
{
    FILE *child = popen ("cat", "w");
    need (child != NULL);
    nest (given);
    need (pclose (child) == 0 && wait (NULL) < 0 && errno == ECHILD);
}

static _Thread_local uint64_t local_words[ITEMS_MAX];

static void write_local_word (size_t i, void *context)
{
    usleep (5000);
    local_words[i] = word_at (i);
}

static void fill_local_words (size_t i, void *context)
{
    need (!px_parallel_for (0, ITEMS_MAX, write_local_word, NULL, PX_WRITES (local_words)));
    for (size_t at = 0; at < ITEMS_MAX; at++)
        need (local_words[at] == word_at (at));
}

static void local_output (settings given)
{
    need (!px_loop_for ("outer", 0, 1, fill_local_words, NULL, NULL));
}

typedef struct copying {
    const uint64_t *from;
    uint64_t to[ITEMS_MAX];
    pid_t caller, processes[ITEMS_MAX];
} copying;

static void copy_word (size_t i, void *context)
{
    copying *of = context;
    hold ("inner", getpid () != of->caller);
    usleep (15000);
    of->to[i] = of->from[i];
    of->processes[i] = getpid ();
}

static void copy_words (copying *of, uint64_t *from)
{
    places sum = {0};
    for (size_t i = 0; i < ITEMS_MAX; i++)
        from[i] = word_at (i);
    of->from = from;
    of->caller = getpid ();
    need (!px_parallel_for (0, ITEMS_MAX, copy_word, of, PX_WRITES (of->to),
                            PX_WRITES (of->processes)));
    for (size_t i = 0; i < ITEMS_MAX; i++) {
        need (of->to[i] == word_at (i));
        sum.inner_moved += of->processes[i] != getpid ();
    }
    print (sum);
}

static void coroutine_body (uint64_t *from)
{
    copy_words (&(copying){0}, from);
}

/* The inner items read this frame, which lies below the coroutine's stack. */
static __attribute__ ((noinline)) void copy_in_coroutine (stack_t stack)
{
    uint64_t from[ITEMS_MAX];
    ucontext_t caller, callee;
    need (!getcontext (&callee));
    callee.uc_stack = stack;
    callee.uc_link = &caller;
    makecontext (&callee, (void (*) (void))coroutine_body, 1, from);
    need (!swapcontext (&caller, &callee));
}

static void coroutine_item (size_t i, void *context)
{
    char stack[256 << 10];
    copy_in_coroutine ((stack_t){.ss_sp = stack, .ss_size = sizeof stack});
}

static void coroutine (settings given)
{
    need (!px_loop_for ("outer", 0, 1, coroutine_item, NULL, NULL));
}

/* The second item runs during all of the first one's inner loop. It may write to that loop's output, but does not. */
static void busy_item (size_t i, void *context)
{
    uint64_t from[ITEMS_MAX];
    n_arrived++;
    await (&n_arrived, i ? 3 : 2);
    if (!i)
        copy_words (context, from);
    n_arrived++;
}

static void busy (settings given)
{
    copying call = {0};
    const px_memory outputs[] = {PX_WRITES_ANYWHERE ((char *)&call, sizeof call), {0}};
    need (!px_loop_for ("outer", 0, 2, busy_item, &call, outputs));
}

static int fail_first (void *context, int64_t begin, int64_t end, void *total)
{
    if (begin)
        run_inner (*(const settings *)context);
    else
        hold ("outer", TAG_OUTER);
    return !begin;
}

/* The first outer item ends its loop, while the second one is in an inner loop. */
static void failure (settings given)
{
    const px_loop loop = {.size = sizeof loop,
                          .name = "outer",
                          .code = (void (*) (void))fail_first,
                          .end = 2,
                          .context = &given,
                          .run = fail_first};
    need (px_loop_run (&loop, NULL) == PX_EFAILED);
}

static int setting (char **argv, const char *prefix, int value)
{
    while (*++argv)
        value = strncmp (*argv, prefix, strlen (prefix)) ? value : atoi (*argv + strlen (prefix));
    return value;
}

int main (int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run) (settings);
    } cases[] = {{"nest", nest},
                 {"threads", threads},
                 {"task", task},
                 {"wide_tasks", wide_tasks},
                 {"tail", tail},
                 {"piped", piped},
                 {"local_output", local_output},
                 {"coroutine", coroutine},
                 {"busy", busy},
                 {"failure", failure}};
    size_t at = 0;
    if (setting (argv, "before_start=", 0))
        px_nest_loops ();
    px_start (&argc, &argv);
    if (setting (argv, "after_start=", 0))
        px_nest_loops ();
    setlinebuf (stdout);
    while (argc < 2 || strcmp (cases[at].name, argv[1]) != 0)
        need (++at < sizeof cases / sizeof *cases);
    cases[at].run ((settings){.n_outer = setting (argv, "outer=", 1),
                              .n_inner = setting (argv, "inner=", 16),
                              .n_calls = setting (argv, "calls=", 1),
                              .item_ms = setting (argv, "ms=", 0),
                              .n_words = setting (argv, "words=", 1),
                              .n_meeting = setting (argv, "meeting=", 0),
                              .has_one_name = setting (argv, "one_name=", 0),
                              .has_hidden_write = setting (argv, "hidden_write=", 0),
                              .has_pointer = setting (argv, "pointer=", 0),
                              .has_literal = setting (argv, "literal=", 0),
                              .has_large_frame = setting (argv, "large_frame=", 0),
                              .n_plain = setting (argv, "plain=", 0),
                              .n_timed = setting (argv, "timed=", 0),
                              .is_by_host = setting (argv, "by_host=", 0)});
    if (setting (argv, "waits=", 0)) {
        printf ("waiting\n");
        getchar ();
    }
    return 0;
}
