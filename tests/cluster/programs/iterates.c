/* A program with snapshot loops, which performs the steps that its arguments name (see `steps`).
 *
 * A remote item cannot read a file, so a test controls it by the name of its host: the item waits while that is
 * "closed", and executes an invalid instruction if it is "old". */
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { ITEMS = 64, PAGE = 4096, THREADS = 4, MIB_WORDS = (1 << 20) / 8 };

static uint64_t *state;
static size_t n_words;
static bool reads_all;         /* each item reads each page of the state first */
static bool holds_local_items; /* until standard input is readable */
/* Remote items read these, so that workers fetch them. NULL = they do not. */
static const volatile char *canary, *heap_end;
static size_t heap_size;

typedef struct results {
    pid_t submitter;
    uint64_t sums[ITEMS];
    bool was_remote[ITEMS];
} results;

static void need (bool is_done)
{
    if (!is_done)
        abort ();
}

static uint64_t sum_of (size_t i)
{
    uint64_t sum = i;
    for (size_t at = n_words / ITEMS * i; at < n_words / ITEMS * (i + 1); at++)
        sum = 3 * sum + state[at];
    return sum;
}

static void obey_host_name (void)
{
    struct utsname names;
    while (uname (&names) == 0 && !strcmp (names.nodename, "closed"))
        usleep (10000);
    if (!strcmp (names.nodename, "old"))
        __asm__ volatile(".long 0x06060606"); /* push %es, which only 32-bit code has */
}

static void read_secrets (void)
{
    (void)*canary;
    for (size_t n = heap_size; n >= PAGE; n -= PAGE)
        (void)*(heap_end - n);
}

static void item (size_t i, void *context)
{
    results *to = context;
    to->was_remote[i] = getpid () != to->submitter;
    for (size_t at = 0; reads_all && at < n_words; at += PAGE / 8)
        (void)((volatile uint64_t *)state)[at];
    if (to->was_remote[i] && canary)
        read_secrets ();
    if (to->was_remote[i])
        obey_host_name ();
    else if (holds_local_items)
        poll (&(struct pollfd){0, POLLIN, 0}, 1, -1);
    to->sums[i] = sum_of (i);
}

/* Run a loop, check its results, and return the number of remote items. */
static int count_remote (int unused)
{
    results all = {.submitter = getpid ()};
    int n_remote = 0;
    need (
        !px_parallel_for (0, ITEMS, item, &all, PX_WRITES (all.sums), PX_WRITES (all.was_remote)));
    for (size_t i = 0; i < ITEMS; i++) {
        need (all.sums[i] == sum_of (i));
        n_remote += all.was_remote[i];
    }
    return n_remote;
}

static void note_place (size_t i, void *context)
{
    results *to = context;
    to->was_remote[i] = getpid () != to->submitter;
}

/* The same without the state, which a remote task does not have. */
static int count_places (int unused)
{
    results all = {.submitter = getpid ()};
    int n_remote = 0;
    need (!px_parallel_for (0, ITEMS, note_place, &all, PX_WRITES (all.was_remote)));
    for (size_t i = 0; i < ITEMS; i++)
        n_remote += all.was_remote[i];
    return n_remote;
}
PX_FUNCTION (count_places, int, int)

static void loop (void)
{
    printf ("%d remote\n", count_remote (0));
}

static void make_state (size_t n_mib)
{
    uint64_t word = n_mib;
    n_words = n_mib * MIB_WORDS;
    free (state);
    need ((state = malloc (n_words * sizeof *state)) != NULL);
    for (size_t at = 0; at < n_words; at++)
        state[at] = word = word * UINT64_C (6364136223846793005) + 1;
}

static void large (void)
{
    make_state (64);
}

static void larger (void)
{
    make_state (128);
}

/* Change 256 pages, which are spread over the state. */
static void touch (void)
{
    for (size_t at = 0; at < n_words; at += n_words / 256)
        state[at]++;
}

/* Put 32 bytes of standard input into each page of the state, which every worker then fetches. */
static void mark (void)
{
    reads_all = true;
    need (read (0, state, 32) == 32);
    for (size_t at = PAGE / 8; at < n_words; at += PAGE / 8)
        memcpy (state + at, state, 32);
}

static void hold (void)
{
    holds_local_items = true;
}

static void wait_for_line (void)
{
    printf ("waiting\n");
    while (getchar () > '\n')
        continue;
}

/* Read one page of standard input into ordinary memory, and the next one into excluded memory. */
static void secrets (void)
{
    static _Alignas(PAGE) char pages[2][PAGE];
    need (read (0, pages[0], PAGE) == PAGE && read (0, pages[1], PAGE) == PAGE);
    need (!px_snapshot_exclude (pages[1] + 100, 1));
    canary = pages[0];
    mallopt (M_TRIM_THRESHOLD, -1);
    heap_end = sbrk (0);
    while (mincore ((void *)((uintptr_t)heap_end - heap_size - PAGE), 1, &(unsigned char){0}) ==
               0 &&
           (uintptr_t)heap_end - heap_size > (uintptr_t)(pages + 2))
        heap_size += PAGE;
    need (heap_size > 0);
}

static void exit_item (size_t i, void *context)
{
    if (i == ITEMS / 2)
        exit (42);
}

static void exit_in_item (void)
{
    px_parallel_for (0, ITEMS, exit_item, NULL);
}

typedef struct reading {
    clockid_t clock;
    struct timespec time;
} reading;

static void read_clock (size_t i, void *context)
{
    const reading *began = context;
    struct timespec now;
    need (!clock_gettime (began->clock, &now));
    need (now.tv_sec >= began->time.tv_sec && now.tv_sec < began->time.tv_sec + 3600);
}

static void clocks (void)
{
    static const clockid_t all[] = {CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        reading began = {.clock = all[i]};
        clock_gettime (began.clock, &began.time);
        px_parallel_for (0, ITEMS, read_clock, &began);
        fprintf (stderr, "clock %zu\n", i);
    }
}

static void fork_and (void (*step) (void))
{
    int status;
    const pid_t child = fork ();
    if (child == 0) {
        step ();
        exit (0);
    }
    need (wait (&status) == child && status == 0 && wait (&status) < 0);
}

static void fork_and_loop (void)
{
    fork_and (loop);
}

static void fork_and_exit (void)
{
    fork_and (touch);
}

static void *loop_often (void *unused)
{
    for (int i = 0; i < 10; i++)
        count_remote (0);
    return NULL;
}

static void threads (void)
{
    pthread_t all[THREADS];
    for (int i = 0; i < THREADS; i++)
        need (!pthread_create (&all[i], NULL, loop_often, NULL));
    for (int i = 0; i < THREADS; i++)
        need (!pthread_join (all[i], NULL));
}

/* Each task runs a loop. */
static void map (void)
{
    int inputs[8] = {0}, counts[8], n_remote = 0;
    need (!PX_MAP (px_default_peer (), count_places, inputs, 8, counts));
    for (int i = 0; i < 8; i++)
        n_remote += counts[i];
    printf ("%d remote in tasks\n", n_remote);
}

static void add_item (size_t i, void *context, void *total)
{
    *(uint64_t *)total += sum_of (i);
}

static void add (void *total, const void *part)
{
    *(uint64_t *)total += *(const uint64_t *)part;
}

static void reduce (void)
{
    uint64_t total = 0;
    need (!px_parallel_reduce (0, ITEMS, add_item, add, &total, NULL, NULL));
    for (size_t i = 0; i < ITEMS; i++)
        total -= sum_of (i);
    need (!total);
}

#define STEP(name) {#name, name},

static const struct {
    const char *name;
    void (*run) (void);
} steps[] = {STEP (loop) STEP (large) STEP (touch) STEP (wait_for_line) STEP (secrets)
                 STEP (exit_in_item) STEP (fork_and_loop) STEP (fork_and_exit) STEP (threads)
                     STEP (map) STEP (reduce) STEP (hold) STEP (clocks) STEP (mark) STEP (larger)};

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    setlinebuf (stdout);
    make_state (1);
    for (int i = 1; i < argc; i++) {
        size_t at = 0;
        while (strcmp (steps[at].name, argv[i]) != 0)
            need (++at < sizeof steps / sizeof *steps);
        steps[at].run ();
    }
    return 0;
}
