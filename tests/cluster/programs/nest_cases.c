/* Nested loops beside libraries, thread-local objects, large heaps and recursion. Each case prints one number.
 *
 *     nest_cases CASE [ARGUMENT]... */
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { ITEMS = 8, ITEM_US = 30000, REQUESTS = 20, CHAIN_DEPTH = 12, WORDS = 1 << 22 };

static void need (int is_true)
{
    if (!is_true)
        abort ();
}

static void add (void *total, const void *part)
{
    *(long *)total += *(const long *)part;
}

static long sum_of (px_accumulate_fn *item, size_t n, void *context)
{
    long total = 0;
    need (!px_loop_reduce ("sum", 0, n, item, add, &total, sizeof total, NULL, context, NULL));
    return total;
}

/* Count the item if it runs in another process than its caller. */
static void count_moved (size_t i, void *caller, void *total)
{
    usleep (8 * ITEM_US); /* the loop outlasts a pause of the other process */
    *(long *)total += getpid () != *(const pid_t *)caller;
}

static long n_moved (void)
{
    return sum_of (count_moved, ITEMS, &(pid_t){getpid ()});
}

/* ---- cases ------------------------------------------------------------------------------------ */

/* Each library is unloaded before the next one takes its address. */
static long plugins (char **paths)
{
    long sum = 0;
    for (; *paths; paths++) {
        void *library = dlopen (*paths, RTLD_NOW);
        long (*run) (void) = NULL;
        need (library && (*(void **)&run = dlsym (library, "run")));
        sum += run ();
        dlclose (library);
    }
    return sum;
}

static _Thread_local void *buffer;
static atomic_long n_buffers;

static void use_buffer (size_t i, void *context, void *total)
{
    n_buffers += !buffer && (buffer = malloc (1));
    usleep (1000);
}

static void use_buffers (size_t i, void *context, void *total)
{
    sum_of (use_buffer, ITEMS, NULL);
}

static void *serve_request (void *unused)
{
    sum_of (use_buffers, 1, NULL);
    n_buffers -= buffer != NULL;
    free (buffer);
    return NULL;
}

/* Return the number of buffers that no thread could free. */
static long lost_buffers (char **unused)
{
    for (int i = 0; i < REQUESTS; i++) {
        pthread_t thread;
        need (!pthread_create (&thread, NULL, serve_request, NULL) && !pthread_join (thread, NULL));
    }
    return n_buffers;
}

static void free_and_nest (size_t i, void *context, void *total)
{
    char *volatile large = malloc ((size_t)1 << 30);
    need (large != NULL);
    free (large);
    *(long *)total += n_moved ();
}

static long freed (char **unused)
{
    return sum_of (free_and_nest, 1, NULL);
}

static int compare (const void *a, const void *b)
{
    return *(const int *)a - *(const int *)b;
}

static void sort (size_t i, void *caller, void *total)
{
    int values[1000] = {1};
    qsort (values, sizeof values / sizeof *values, sizeof *values, compare);
    count_moved (i, caller, total);
}

static long sorted (char **unused)
{
    return sum_of (sort, 2, &(pid_t){getpid ()});
}

/* The last item of each level is the next level. Only the items of the deepest level are counted. */
static void descend (size_t i, void *depth, void *total)
{
    int next = *(const int *)depth + 1;
    usleep (2 * ITEM_US);
    if (i == ITEMS - 1)
        *(long *)total += next < CHAIN_DEPTH ? sum_of (descend, ITEMS, &next) : n_moved ();
}

static void begin_chain (size_t i, void *context, void *total)
{
    if (i)
        *(long *)total += sum_of (descend, ITEMS, &(int){0});
    else
        usleep (10 * ITEM_US); /* while a worker takes the other item */
}

static long chain (char **unused)
{
    return sum_of (begin_chain, 2, NULL);
}

static void wait_briefly (size_t i, void *context, void *total)
{
    usleep (2 * ITEM_US);
}

/* No other host can share a loop with as many items as there are local slots. */
static void take_steps (size_t i, void *context, void *total)
{
    for (int step = 0; step < REQUESTS; step++)
        sum_of (wait_briefly, 2, NULL);
}

static void await_worker (void)
{
    px_peer_other other = {0};
    while (!px_peer_others (px_default_peer (), &other, 1) || !other.slots)
        usleep (1000);
}

static long small_steps (char **unused)
{
    await_worker ();
    return sum_of (take_steps, 1, NULL);
}

typedef struct span {
    uint64_t *words;
    size_t n;
} span;

static void rewrite (span whole);

static void rewrite_part (size_t i, void *context)
{
    const span *whole = context;
    const size_t n_first = whole->n * 2 / 5;
    rewrite (i ? (span){whole->words + n_first, whole->n - n_first}
               : (span){whole->words, n_first});
}

/* Change all words, as a quicksort does, and then each of two parts. */
static void rewrite (span whole)
{
    for (size_t i = 0; i < whole.n; i++)
        whole.words[i] =
            (whole.words[i] ^ whole.words[i] >> 29) * UINT64_C (0x9e3779b97f4a7c15) + i;
    usleep ((useconds_t)(whole.n / 4));
    need (whole.n < WORDS / 32 ||
          !px_loop_for ("rewrite", 0, 2, rewrite_part, &whole,
                        (px_memory[]){PX_WRITES_ANYWHERE (whole.words, whole.n), {0}}));
}

/* One outermost call. With an argument, it waits for a worker first. */
static long in_place (char **waits)
{
    static uint64_t words[WORDS];
    uint64_t sum = 0;
    if (*waits)
        await_worker ();
    rewrite ((span){words, WORDS});
    for (size_t i = 0; i < WORDS; i++)
        sum = 31 * sum + words[i];
    return (long)(sum >> 1);
}

int main (int argc, char **argv)
{
    static const struct {
        const char *name;
        long (*run) (char **);
    } cases[] = {{"plugins", plugins},  {"lost_buffers", lost_buffers},
                 {"freed", freed},      {"sorted", sorted},
                 {"chain", chain},      {"small_steps", small_steps},
                 {"in_place", in_place}};
    size_t at = 0;
    px_start (&argc, &argv);
    px_nest_loops ();
    while (argc < 2 || strcmp (cases[at].name, argv[1]) != 0)
        need (++at < sizeof cases / sizeof *cases);
    printf ("%ld\n", cases[at].run (argv + 2));
    return 0;
}
