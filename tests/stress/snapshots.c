/* Loops on a submitter and two workers, all in one process, so that ThreadSanitizer watches the threads that serve
 * snapshots on both sides.
 *
 *     stress-snapshots forced    each loop is sent from its start
 *     stress-snapshots timed     the ticker sends each loop, while an item is running
 *     stress-snapshots threads   two threads of the program run loops at once
 *
 * The linker replaces only what cannot work with a sanitizer. The snapshot's child comes from fork () instead of
 * clone (). A sandbox is a child too, which reads its inputs from the worker's pages, and returns the rows of its
 * items. Some sandboxes are slow, die or stop. */
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "api/peer.h"
#include "base/compat.h"
#include "base/file.h"
#include "base/prng.h"
#include "snapshot/loop.h"
#include "snapshot/worker/reaper.h"

enum { WORKERS = 2, WORKER_SLOTS = 3, LANES = 2, ITEMS = 512, SITES = 64 };
enum { PAGE_WORDS = PXI_PAGE / sizeof (uint64_t), ITEM_PAGES = 4 };
enum { AREAS = 3, AREA_WORDS = 4 << 20, SCATTERED_READS = 8 };
enum { ITEM_US = 500, LONG_ITEM_US = 20000, SLOW_CHUNK_US = 300000 };

#define CHECK(condition)                                                                           \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf (stderr, "%s:%d: not: %s\n", __FILE__, __LINE__, #condition);                  \
            _exit (1);                                                                             \
        }                                                                                          \
    } while (0)

typedef struct row {
    uint64_t value, is_remote;
} row;

/* The memory of the loops of one thread. */
typedef struct lane {
    uint64_t table[ITEMS][ITEM_PAGES][PAGE_WORDS];
    uint64_t zeros[AREAS][AREA_WORDS];
    uint64_t step;
    row rows[ITEMS];
    row *reversed[ITEMS]; /* the library cannot tell that these rows are disjoint */
    bool is_reversed;
    unsigned n_forks_before, n_started;
} lane;

static lane lanes[LANES];
/* pxi_loop_chunk.site of the loops of each lane. Each call is new, so earlier losses do not keep it local. */
static uint64_t sites[LANES][SITES];
static bool is_timed, has_begun;
static unsigned n_forks;
static uint64_t *n_deaths; /* shared with sandboxes; a worker gives up if a chunk dies twice */

/* The test's own counters must not order the threads. */
#define LOAD(variable) __atomic_load_n (&(variable), __ATOMIC_RELAXED)
#define STORE(variable, value) __atomic_store_n (&(variable), value, __ATOMIC_RELAXED)
#define COUNT(variable) __atomic_fetch_add (&(variable), 1, __ATOMIC_RELAXED)

typedef uint64_t read_fn (const uint64_t *address);

static uint64_t read_here (const uint64_t *address)
{
    return *address;
}

/* Each item reads pages of its own, and one that all others read too. Its scattered reads make a worker read ahead. */
static uint64_t compute (const lane *of, size_t item, read_fn *read_word)
{
    const uint64_t step = read_word (&of->step);
    uint64_t value = step;
    for (size_t page = 0; page < ITEM_PAGES; page++) {
        value = pxi_mix64 (value + read_word (&of->table[item][page][item % PAGE_WORDS]));
        for (size_t i = 0; step < AREAS && i < SCATTERED_READS; i++)
            value += read_word (&of->zeros[step][pxi_mix64 (value + i) % AREA_WORDS]);
    }
    return value;
}

/* ---- the snapshot's child --------------------------------------------------------------------- */

__typeof__ (dlsym) __real_dlsym, __wrap_dlsym;
__typeof__ (syscall) __real_syscall, __wrap_syscall;

/* The sanitizer itself calls this before it can run instrumented code. */
#ifdef __clang__
__attribute__ ((disable_sanitizer_instrumentation))
#endif
void *
__wrap_dlsym (void *library, const char *name)
{
    return has_begun && strstr (name, "san_init") ? NULL : __real_dlsym (library, name);
}

/* After fork (), the sanitizer's own locks are free in the child, and it ignores what the child reads. */
long __wrap_syscall (long number, ...)
{
    long words[6];
    va_list arguments;
    va_start (arguments, number);
    for (size_t i = 0; i < 6; i++)
        words[i] = va_arg (arguments, long);
    va_end (arguments);
    if (number != SYS_clone)
        return __real_syscall (number, words[0], words[1], words[2], words[3], words[4], words[5]);
    const pid_t child = fork ();
    COUNT (n_forks);
    return child;
}

/* ---- a sandbox -------------------------------------------------------------------------------- */

static void send_or_exit (const void *bytes, size_t size)
{
    if (!pxi_file_write (PXI_SANDBOX_FD_SOCKET, bytes, size))
        _exit (0);
}

static void receive_or_exit (void *to, size_t size)
{
    if (pxi_file_read (PXI_SANDBOX_FD_SOCKET, to, size) != (ssize_t)size)
        _exit (0);
}

/* Return a word of the worker's pages. After the end of its loop, a sandbox may get any value. */
static uint64_t read_snapshot (const uint64_t *address)
{
    const uint64_t at = (uintptr_t)address;
    const pxi_chunk_result request = {.outcome = PXI_SANDBOX_NEEDS_PAGES,
                                      .pages = {PXI_PAGE_OF (at), PXI_PAGE_OF (at) + PXI_PAGE}};
    uint16_t layers[PXI_SEGMENT_PAGES];
    uint64_t word = 0;
    send_or_exit (&request, sizeof request);
    receive_or_exit (layers, sizeof layers);
    (void)!pread (PXI_SANDBOX_FD_IMAGE, &word, sizeof word,
                  pxi_layer_offset (layers[PXI_PAGE_INDEX (at)], at));
    return word;
}

/* Return the site's number among those of all lanes. */
static size_t find_site (uint64_t site)
{
    size_t i = 0;
    while (i < LANES * SITES && sites[i / SITES][i % SITES] != site)
        i++;
    CHECK (i < LANES * SITES);
    return i;
}

static bool is_reversed (size_t call)
{
    return call % 2;
}

static void serve_chunk (const pxi_loop_chunk *chunk)
{
    static struct {
        pxi_chunk_result head;
        struct {
            pxi_chunk_note note;
            row row;
            uint64_t changed_bytes;
        } changes[ITEMS];
    } result;
    const size_t site = find_site (chunk->site), n = chunk->end - chunk->begin;
    const lane *of = &lanes[site / SITES];
    const uint64_t fate = pxi_mix64 (chunk->snapshot << 32 | chunk->index);
    pxi_share share;
    send_or_exit (&(pxi_chunk_result){.outcome = PXI_SANDBOX_NEEDS_SHARE}, sizeof result.head);
    receive_or_exit (&share, sizeof share);
    if (fate % 64 == 0)
        usleep (SLOW_CHUNK_US);
    if (fate % 64 == 1 && !COUNT (n_deaths[pxi_mix64 (fate) % PAGE_WORDS]))
        raise (SIGKILL);
    for (size_t i = 0; i < n; i++) {
        const size_t item = chunk->begin + i;
        const row *to = &of->rows[is_reversed (site) ? ITEMS - 1 - item : item];
        result.changes[i].note = (pxi_chunk_note){PXI_CHUNK_CHANGE, sizeof *to, (uintptr_t)to};
        result.changes[i].row = (row){compute (of, item, read_snapshot), true};
        result.changes[i].changed_bytes = UINT64_MAX;
    }
    result.head = (pxi_chunk_result){.size = sizeof result.head + n * sizeof *result.changes,
                                     .run_ns = n * ITEM_US * 1000};
    if (chunk->snapshot % 5 == 0 && fate % 8 == 0)
        result.head.outcome = chunk->snapshot % 10 ? PXI_CHUNK_ENDS_LOOP : PXI_CHUNK_STOPPED;
    send_or_exit (&result, result.head.size);
}

__typeof__ (pxi_reaper_start) __wrap_pxi_reaper_start;
__typeof__ (pxi_reaper_free) __wrap_pxi_reaper_free;

pxi_reaper *__wrap_pxi_reaper_start (const int fds[3], pid_t *pid)
{
    sigset_t none;
    CHECK ((*pid = fork ()) >= 0);
    if (*pid)
        return malloc (1);
    CHECK (dup2 (fds[0], PXI_SANDBOX_FD_SOCKET) >= 0 && dup2 (fds[1], PXI_SANDBOX_FD_IMAGE) >= 0);
    pxi_close_from (PXI_SANDBOX_FD_IMAGE + 1);
    sigemptyset (&none);
    sigprocmask (SIG_SETMASK, &none, NULL);
    for (pxi_loop_chunk chunk;; serve_chunk (&chunk))
        receive_or_exit (&chunk, sizeof chunk);
}

int __wrap_pxi_reaper_free (pxi_reaper *reaper)
{
    free (reaper);
    return W_EXITCODE (0, SIGKILL);
}

/* ---- the program ------------------------------------------------------------------------------ */

/* Until the ticker has taken a snapshot, the loop seems long, and its first item keeps the team from pausing. */
static void take_time (lane *of, int64_t item)
{
    COUNT (of->n_started);
    do
        usleep (is_timed && LOAD (n_forks) == of->n_forks_before ? LONG_ITEM_US : ITEM_US);
    while (is_timed && !item && LOAD (n_forks) == of->n_forks_before &&
           LOAD (of->n_started) < ITEMS / 2);
}

/* If rows may overlap, an item looks at all of them. Its atomic reads then race with nothing but a remote result that
 * is applied meanwhile. */
static int run_items (void *context, int64_t begin, int64_t end, void *total)
{
    lane *of = context;
    for (int64_t item = begin; item < end; item++) {
        row *to = of->is_reversed ? of->reversed[item] : &of->rows[item];
        take_time (of, item);
        for (size_t i = 0; of->is_reversed && i < ITEMS; i++)
            (void)LOAD (of->rows[i].value);
        CHECK (!LOAD (to->value));
        STORE (to->value, compute (of, (size_t)item, read_here));
    }
    return 0;
}

static px_loop define_loop (lane *of, size_t call)
{
    return (px_loop){.size = sizeof (px_loop),
                     .name = "stress",
                     .line = (of - lanes) * SITES + (int64_t)call + 1,
                     .end = ITEMS,
                     .context = of,
                     .run = run_items};
}

/* Return the number of items that ran on workers. */
static size_t run_loop (lane *of, size_t call)
{
    const px_memory outputs[] = {
        is_reversed (call) ? PX_WRITES_INDIRECT (of->reversed, 1) : PX_WRITES (of->rows), {0}};
    px_loop loop = define_loop (of, call);
    size_t n_remote = 0;
    loop.memory = outputs;
    of->step = call;
    of->is_reversed = is_reversed (call);
    of->n_forks_before = LOAD (n_forks);
    of->n_started = 0;
    memset (of->rows, 0, sizeof of->rows);
    for (size_t item = 0; item < ITEMS; item++) {
        of->reversed[item] = &of->rows[ITEMS - 1 - item];
        for (size_t page = 0; page < ITEM_PAGES && (call % 4 == 0 || item % 8 == 0); page++)
            of->table[item][page][item % PAGE_WORDS] = pxi_mix64 (of->step + item + page);
    }
    CHECK (px_loop_run (&loop, NULL) == PX_OK);
    for (size_t item = 0; item < ITEMS; item++) {
        const row *found = of->is_reversed ? of->reversed[item] : &of->rows[item];
        CHECK (found->value == compute (of, item, read_here));
        n_remote += found->is_remote;
    }
    return n_remote;
}

/* Workers read ahead in the pauses between loops. */
static void *run_lane (void *argument)
{
    enum { SHARED_CALLS = 10, PAUSE_US = 100000 };
    unsigned n_shared = 0;
    for (size_t call = 0; n_shared < SHARED_CALLS; call++) {
        CHECK (call < SITES);
        const size_t n_remote = run_loop (argument, call);
        n_shared += n_remote > 0 && n_remote < ITEMS;
        usleep (call < AREAS ? PAUSE_US : 0);
    }
    return NULL;
}

static px_peer *open_worker (void)
{
    const char *join[] = {px_peer_address (px_default_peer ()), NULL};
    char why[PX_WHY_SIZE];
    px_peer *peer = NULL;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.slots = WORKER_SLOTS;
    options.join = join;
    if (pxi_peer_open (&options, PXI_OPEN_LOOPS, &peer, why) != PX_OK)
        fprintf (stderr, "%s\n", why);
    CHECK (peer);
    return peer;
}

static px_peer *workers[WORKERS];

/* This runs after the job has ended. Until then, --px-want fails the job if its workers leave. */
static void close_workers (void)
{
    for (size_t i = 0; i < WORKERS; i++)
        px_peer_close (&workers[i], PX_FOREVER);
}

int main (int argc, char **argv)
{
    CHECK (argc == 2);
    const bool has_threads = !strcmp (argv[1], "threads");
    const char *words[] = {
        argv[0], "--px-cluster", "none", "--px-listen", "127.0.0.1:0", "--px-slots",
        "3",     "--px-want",    "1",    NULL};
    char **arguments = (char **)(uintptr_t)words;
    pthread_t other;
    n_deaths = mmap (NULL, PXI_PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK (n_deaths != MAP_FAILED);
    has_begun = true;
    is_timed = !strcmp (argv[1], "timed");
    int n_arguments = is_timed ? 7 : 9;
    words[n_arguments] = NULL;
    for (size_t i = 0; i < LANES * SITES; i++) {
        pxi_loop loop = {.def = define_loop (&lanes[i / SITES], i % SITES)};
        pxi_loop_nest (&loop, NULL);
        sites[i / SITES][i % SITES] = loop.site;
    }
    px_start (&n_arguments, &arguments);
    CHECK (atexit (close_workers) == 0);
    for (size_t i = 0; i < WORKERS; i++)
        workers[i] = open_worker ();
    CHECK (px_peer_wait (px_default_peer (), WORKERS, PX_FOREVER) == PX_OK);
    if (has_threads) {
        px_nest_loops ();
        CHECK (pthread_create (&other, NULL, run_lane, &lanes[1]) == 0);
    }
    run_lane (&lanes[0]);
    if (has_threads)
        pthread_join (other, NULL);
    return 0;
}
