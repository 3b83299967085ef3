/* Loops that were ported from OpenMP with their habits, in a program that has kept its other regions. Each argument
 * names a case. For each, the program prints "NAME: right" or "NAME: wrong", and how many items ran remotely. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#define APART __attribute__ ((noinline))

/* The linter has no <omp.h>. */
int omp_get_max_threads (void);
int omp_get_num_threads (void);
int omp_get_thread_num (void);
int omp_in_parallel (void);
double omp_get_wtime (void);

enum { N = 16, LENGTH = 64, THREADS_MAX = 64 };
static long results[N];
static pid_t hosts[N];

#define RUN(body, context)                                                                         \
    (px_parallel_for (0, N, body, context, PX_WRITES (results), PX_WRITES (hosts)) == PX_OK)

static void work (size_t i)
{
    usleep (2000);
    hosts[i] = getpid ();
}

static bool are_multiples (long factor)
{
    for (long i = 0; i < N; i++) {
        if (results[i] != factor * i)
            return false;
    }
    return true;
}

/* ---- thread numbers --------------------------------------------------------------------------- */

static void use_numbered_buffer (size_t i, void *buffers)
{
    volatile long *buffer = (long *)buffers + omp_get_thread_num ();
    *buffer = (long)i;
    work (i);
    results[i] = omp_get_thread_num () < omp_get_max_threads () ? *buffer : -1;
}

APART static bool numbered_buffers (void)
{
    long buffers[THREADS_MAX];
    return RUN (use_numbered_buffer, buffers) && are_multiples (1);
}

/* The child has none of the threads that its parent's runtime has started. */
APART static bool numbers_after_fork (void)
{
    int status = 1;
    const pid_t child = numbered_buffers () ? fork () : -1;
    if (!child)
        _exit (!numbered_buffers ());
    return waitpid (child, &status, 0) == child && !status;
}

APART static bool numbers_in_region (void)
{
    bool is_right = false;
#pragma omp parallel
#pragma omp single
    is_right = numbered_buffers ();
    return is_right;
}

static void add_up (size_t i, void *unused)
{
    results[i] = 0;
#pragma omp for
    for (int k = 0; k < 3; k++)
        results[i] += (long)i;
    work (i);
}

APART static bool orphaned_directive (void)
{
    return RUN (add_up, NULL) && are_multiples (3);
}

static void add_up_without_barrier (size_t i, void *unused)
{
    results[i] = 0;
#pragma omp for nowait
    for (int k = 0; k < 3; k++)
        results[i] += (long)i;
    work (i);
}

APART static bool orphaned_without_barrier (void)
{
    return RUN (add_up_without_barrier, NULL) && are_multiples (3);
}

static void ask_about_team (size_t i, void *unused)
{
    work (i);
    results[i] = (long)i * omp_get_num_threads () * omp_in_parallel ();
}

APART static bool team_size (void)
{
    return RUN (ask_about_team, NULL) && are_multiples (omp_get_max_threads ());
}

/* ---- variables that code outside the loop uses ------------------------------------------------ */

static long hits, best, winner, histogram[LENGTH], factor;
#pragma omp threadprivate(hits, best, winner, histogram, factor)

static void count (size_t i, void *unused)
{
    work (i);
    hits += 5;
}

APART static bool total (void)
{
    long sum = 0;
    const bool has_run = RUN (count, NULL);
#pragma omp parallel reduction(+ : sum)
    sum += hits;
    return has_run && sum == 5 * N;
}

static void keep_best (size_t i, void *unused)
{
    work (i);
    if ((long)i > best)
        best = (long)i;
}

APART static bool maximum (void)
{
    long most = 0;
    const bool has_run = RUN (keep_best, NULL);
#pragma omp parallel reduction(max : most)
    most = best;
    return has_run && most == N - 1;
}

static void search (size_t i, void *unused)
{
    work (i);
    if (i == N - 2)
        winner = (long)i;
}

APART static bool rare_store (void)
{
    long sum = 0;
    const bool has_run = RUN (search, NULL);
#pragma omp parallel reduction(+ : sum)
    sum += winner;
    return has_run && sum == N - 2;
}

static void count_in_bin (size_t i, void *unused)
{
    work (i);
    histogram[(long)i * 3 % LENGTH]++;
}

APART static bool array (void)
{
    long sum = 0;
    const bool has_run = RUN (count_in_bin, NULL);
#pragma omp parallel reduction(+ : sum)
    for (int k = 0; k < LENGTH; k++)
        sum += histogram[k];
    return has_run && sum == N;
}

APART static long *own_count (void)
{
    static _Thread_local long n;
    return &n;
}

static void count_by_accessor (size_t i, void *unused)
{
    work (i);
    ++*own_count ();
}

APART static bool accessor (void)
{
    long sum = 0;
    const bool has_run = RUN (count_by_accessor, NULL);
#pragma omp parallel reduction(+ : sum)
    sum += *own_count ();
    return has_run && sum == N;
}

static _Thread_local long called_back;

static void call_back (void)
{
    called_back++;
}

static void count_by_pointer (size_t i, void *function_p)
{
    work (i);
    (*(void (**) (void))function_p) ();
}

APART static bool pointer (void)
{
    long sum = 0;
    void (*function) (void) = call_back;
    const bool has_run = RUN (count_by_pointer, (void *)&function);
#pragma omp parallel reduction(+ : sum)
    sum += called_back;
    return has_run && sum == N;
}

static _Thread_local long is_ready, lazy_sum;

static void count_lazily (size_t i, void *unused)
{
    if (!is_ready) {
        lazy_sum = 0;
        is_ready = 1;
    }
    work (i);
    lazy_sum += 2;
}

APART static bool lazy_total (void)
{
    long sum = 0;
    const bool has_run = RUN (count_lazily, NULL);
#pragma omp parallel reduction(+ : sum)
    sum += lazy_sum;
    return has_run && sum == 2 * N;
}

static void multiply (size_t i, void *unused)
{
    work (i);
    results[i] = factor * (long)i;
}

APART static bool setting (void)
{
    factor = 7;
#pragma omp parallel copyin(factor)
    usleep (1);
    return RUN (multiply, NULL) && are_multiples (7);
}

static _Thread_local long batch[4], n_batched;
static atomic_long flushed;

APART static void tc_flush (void)
{
    for (long k = 0; k < n_batched; k++)
        flushed += batch[k];
    n_batched = 0;
}

static void add_to_batch (size_t i, void *unused)
{
    work (i);
    if (n_batched == 4)
        tc_flush ();
    batch[n_batched++] = (long)i;
}

/* The name of the function is like those of an allocator. */
APART static bool function_of_both (void)
{
    const bool has_run = RUN (add_to_batch, NULL);
#pragma omp parallel
    tc_flush ();
    return has_run && flushed == N * (N - 1) / 2;
}

static _Thread_local long unmerged, last_item;
static atomic_long merged;

static void count_for_callback (size_t i, void *unused)
{
    work (i);
    unmerged++;
}

static void merge (void)
{
    merged += unmerged;
    unmerged = 0;
}

APART static bool callback (void)
{
    static void (*volatile on_each_thread) (void) = merge;
    const bool has_run = RUN (count_for_callback, NULL);
#pragma omp parallel
    on_each_thread ();
    return has_run && merged == N;
}

static void note_item (size_t i, void *unused)
{
    last_item = (long)i + 1;
    work (i);
}

APART static bool last_value (void)
{
    long sum = 0;
    const bool has_run = RUN (note_item, NULL);
#pragma omp parallel reduction(+ : sum)
    sum += last_item;
    return has_run && sum > 0;
}

static _Thread_local long callers_total;

static void count_for_caller (size_t i, void *unused)
{
    work (i);
    callers_total += 2;
}

/* This is right only with one local thread. */
APART static bool serial_total (void)
{
    return RUN (count_for_caller, NULL) && callers_total == 2 * N;
}

static pthread_key_t key;

static void multiply_by_key (size_t i, void *unused)
{
    work (i);
    results[i] = (long)pthread_getspecific (key) * (long)i;
}

APART static bool specific (void)
{
    pthread_key_create (&key, NULL);
#pragma omp parallel
    pthread_setspecific (key, (void *)9);
    return RUN (multiply_by_key, NULL) && are_multiples (9);
}

/* ---- variables that only items depend on ------------------------------------------------------ */

static _Thread_local long scale;

APART static long scaled (size_t i)
{
    return scale * (long)i;
}

static void copy_in (size_t i, void *callers_scale)
{
    scale = *(const long *)callers_scale;
    work (i);
    results[i] = scaled (i);
}

APART static bool overwritten (void)
{
    scale = getpid () > 0 ? 3 : 0;
    usleep (1);
    long copy = scale;
    return RUN (copy_in, &copy) && are_multiples (3);
}

APART static long sum_in_buffer (size_t i)
{
    static _Thread_local volatile long *buffer;
    long sum = 0;
    if (!buffer)
        buffer = malloc (LENGTH * sizeof *buffer);
    for (int k = 0; k < LENGTH; k++)
        buffer[k] = (long)i;
    for (int k = 0; k < LENGTH; k++)
        sum += buffer[k];
    return sum;
}

static void use_buffer (size_t i, void *unused)
{
    work (i);
    results[i] = sum_in_buffer (i);
}

APART static bool buffer_also_used_serially (void)
{
    return RUN (use_buffer, NULL) && are_multiples (sum_in_buffer (1));
}

static _Thread_local volatile long cells[LENGTH];

static void use_cells (size_t i, void *unused)
{
    work (i);
    cells[i] = (long)i;
    results[i] = cells[i];
}

static void use_cells_again (size_t i, void *unused)
{
    work (i);
    cells[i] = results[i];
    results[i] += cells[i];
}

APART static bool buffer_of_two_loops (void)
{
    return RUN (use_cells, NULL) && RUN (use_cells_again, NULL) && are_multiples (2);
}

static _Thread_local unsigned state;

static void draw_from_seed (size_t i, void *unused)
{
    work (i);
    memset (&state, (int)i, sizeof state);
    results[i] = rand_r (&state) >= 0 ? (long)i : 0;
}

APART static bool generator_also_used_serially (void)
{
    return rand_r (&state) >= 0 && RUN (draw_from_seed, NULL) && are_multiples (1);
}

static _Thread_local volatile long workspace[LENGTH];

static void use_workspace (size_t i, void *unused)
{
    work (i);
    workspace[i] = (long)i;
    results[i] = workspace[i];
}

APART static bool declared_workspace (void)
{
#pragma omp parallel for
    for (int i = 0; i < N; i++)
        use_workspace ((size_t)i, NULL);
    return px_parallel_for (0, N, use_workspace, NULL, PX_WRITES (results), PX_WRITES (hosts),
                            PX_SCRATCH_RANGE ((void *)(uintptr_t)workspace, sizeof workspace)) ==
               PX_OK &&
           are_multiples (1);
}

static void draw (size_t i, void *unused)
{
    static _Thread_local unsigned by_number, by_handle;
    by_number = by_number ? by_number : (unsigned)syscall (SYS_gettid);
    by_handle = by_handle ? by_handle : (unsigned)pthread_self ();
    work (i);
    results[i] = i % 2 ? rand_r (&by_number) : rand_r (&by_handle);
}

APART static bool seeded_by_thread (void)
{
    long first[N];
    bool is_right = RUN (draw, NULL);
    memcpy (first, results, sizeof first);
    is_right &= RUN (draw, NULL);
    for (int i = 0; i < N * N; i++)
        is_right &= first[i / N] != results[i % N];
    return is_right;
}

/* ---- locks ------------------------------------------------------------------------------------ */

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static atomic_flag spin_lock = ATOMIC_FLAG_INIT;

static void take_next_number (size_t i)
{
    long last = 0;
    for (int k = 0; k < N; k++)
        last = results[k] > last ? results[k] : last;
    results[i] = last + 1;
}

static void number_under_lock (size_t i, void *kind)
{
    work (i);
    if (*(const char *)kind == 'm') {
        pthread_mutex_lock (&mutex);
        take_next_number (i);
        pthread_mutex_unlock (&mutex);
    } else if (*(const char *)kind == 's') {
        while (atomic_flag_test_and_set (&spin_lock))
            continue;
        take_next_number (i);
        atomic_flag_clear (&spin_lock);
    } else {
#pragma omp critical
        take_next_number (i);
    }
}

static bool are_numbered (void)
{
    long sum = 0;
    for (int i = 0; i < N; i++)
        sum += results[i];
    return sum == N * (N + 1) / 2;
}

APART static bool reads_under_mutex (void)
{
    return RUN (number_under_lock, &(char){'m'}) && are_numbered ();
}

APART static bool reads_under_spin_lock (void)
{
    return RUN (number_under_lock, &(char){'s'}) && are_numbered ();
}

APART static bool reads_in_critical (void)
{
    return RUN (number_under_lock, &(char){'c'}) && are_numbered ();
}

APART static bool reads_anywhere (void)
{
    return px_parallel_for (0, N, number_under_lock, &(char){'m'}, PX_WRITES_ANYWHERE (results, N),
                            PX_WRITES (hosts)) == PX_OK &&
           are_numbered ();
}

static void lock_often (void)
{
    for (int k = 0; k < 20000; k++) {
        pthread_mutex_lock (&mutex);
        pthread_mutex_unlock (&mutex);
    }
}

static void number_after_many_locks (size_t i, void *unused)
{
    lock_often ();
    number_under_lock (i, &(char){'m'});
}

APART static bool reads_after_many_locks (void)
{
    return RUN (number_after_many_locks, NULL) && are_numbered ();
}

static void number_after_own_uses (size_t i, void *n_uses)
{
    work (i);
    pthread_mutex_lock (&mutex);
    for (long k = 0; k < *(const long *)n_uses; k++)
        *(volatile long *)&results[i] = 0;
    take_next_number (i);
    pthread_mutex_unlock (&mutex);
}

APART static bool reads_late_in_section (void)
{
    return RUN (number_after_own_uses, &(long){5000}) && are_numbered ();
}

APART static bool reads_after_endless_section (void)
{
    return RUN (number_after_own_uses, &(long){1000000}) && are_numbered ();
}

/* Each item announces itself, and then counts the announcements. So at least one item sees all of them. */
static void count_announcements (size_t i, void *has_fence)
{
    long n = 0;
    work (i);
    if (has_fence) {
        __atomic_store_n (&results[i], 1, __ATOMIC_RELAXED);
        atomic_thread_fence (memory_order_seq_cst);
    } else {
        __atomic_store_n (&results[i], 1, __ATOMIC_SEQ_CST);
    }
    for (int k = 0; k < N; k++)
        n += __atomic_load_n (&results[k], __ATOMIC_SEQ_CST) != 0;
    __atomic_store_n (&results[i], n, __ATOMIC_RELAXED);
}

static bool has_seen_all (void)
{
    for (int i = 0; i < N; i++) {
        if (results[i] == N)
            return true;
    }
    return false;
}

APART static bool reads_after_atomic_store (void)
{
    return RUN (count_announcements, NULL) && has_seen_all ();
}

APART static bool reads_after_fence (void)
{
    return RUN (count_announcements, results) && has_seen_all ();
}

static void store_after_many_locks (size_t i, void *processes)
{
    lock_often ();
    ((pid_t *)processes)[i] = getpid ();
}

/* The output is on the heap, so it is not near the lock. */
APART static bool locks_often (void)
{
    pid_t *processes = calloc (N, sizeof *processes);
    const bool has_run = processes && px_parallel_for (0, N, store_after_many_locks, processes,
                                                       PX_WRITES (processes)) == PX_OK;
    if (has_run)
        memcpy (hosts, processes, sizeof hosts);
    free (processes);
    return has_run;
}

enum { SHARE = 260 };

/* The item reads all its elements before it changes the first. Only one item is slow to watch. */
static void normalize (size_t i, void *all)
{
    volatile long *own = (long *)all + i * SHARE;
    long sum = 0;
    work (i);
    if (i > 0)
        return;
    pthread_mutex_lock (&mutex);
    for (int k = 0; k < SHARE; k++)
        sum += own[k];
    for (int k = 0; k < SHARE; k++)
        own[k] = sum + 1;
    pthread_mutex_unlock (&mutex);
}

APART static bool normalizes_under_lock (void)
{
    static long all[N * SHARE];
    return px_parallel_for (0, N, normalize, all,
                            PX_WRITES_ANYWHERE (all, sizeof all / sizeof *all),
                            PX_WRITES (hosts)) == PX_OK &&
           all[SHARE - 1] == 1;
}

/* Even items change their element, and read one that no item changes. */
static void add_under_lock (size_t i, void *unused)
{
    work (i);
    if (i % 2)
        return;
    pthread_mutex_lock (&mutex);
    results[i] += 1000 * (long)i;
    pthread_mutex_unlock (&mutex);
    results[i] += results[i + 1] - 1000 * ((long)i + 1);
}

APART static bool locks_own_output (void)
{
    for (int i = 1; i < N; i += 2)
        results[i] = 1000L * i;
    return RUN (add_under_lock, NULL) && are_multiples (1000);
}

enum { STEPS = 400 };
static long steps[STEPS];
static pthread_cond_t stepped = PTHREAD_COND_INITIALIZER;

/* Each item waits for the previous one. With a context, only every second item does. */
static void take_step (size_t i, void *is_in_pairs)
{
    const bool waits = is_in_pairs ? i % 2 : i > 0;
    usleep (1000);
    pthread_mutex_lock (&mutex);
    while (waits && !steps[i - 1])
        pthread_cond_wait (&stepped, &mutex);
    steps[i] = (long)i + 1;
    pthread_cond_broadcast (&stepped);
    pthread_mutex_unlock (&mutex);
}

APART static bool items_wait (void)
{
    bool is_right = true;
    for (int call = 0; call < 4; call++) {
        memset (steps, 0, sizeof steps);
        is_right &= px_parallel_for (0, STEPS, take_step, call < 3 ? NULL : steps,
                                     PX_WRITES (steps)) == PX_OK &&
                    steps[STEPS - 1] == STEPS;
    }
    return is_right;
}

/* ---- flags ------------------------------------------------------------------------------------ */

typedef struct solver {
    char name[300];
    atomic_int must_stop;
    atomic_long *shared; /* counts the items that end on this host */
    pid_t process;
} solver;

static solver *signalled;

static void on_alarm (int signal)
{
    signalled->must_stop = 1;
}

static void *stop_later (void *context)
{
    usleep (1200000);
    ((solver *)context)->must_stop = 1;
    return NULL;
}

static void search_until_flag (size_t i, void *context)
{
    const solver *of = context;
    for (volatile long n = 0; !of->must_stop; n++)
        usleep (1000);
    work (i);
    results[i] = (long)i;
}

APART static bool flag_of_handler (void)
{
    signalled = calloc (1, sizeof *signalled);
    signal (SIGALRM, on_alarm);
    alarm (2);
    return RUN (search_until_flag, signalled) && are_multiples (1);
}

APART static bool flag_of_thread (void)
{
    solver own = {.name = ""};
    pthread_t thread;
    return !pthread_create (&thread, NULL, stop_later, &own) && RUN (search_until_flag, &own) &&
           !pthread_join (thread, NULL) && are_multiples (1);
}

static void work_until_flag (size_t i, void *context)
{
    do
        usleep (200000);
    while (!((const solver *)context)->must_stop);
    results[i] = (long)i;
}

APART static bool flag_after_work (void)
{
    solver own = {.name = ""};
    pthread_t thread;
    return !pthread_create (&thread, NULL, stop_later, &own) && RUN (work_until_flag, &own) &&
           !pthread_join (thread, NULL) && are_multiples (1);
}

/* Only a trial of an item has the flag of this host, and another process id. */
static void search_with_effects (size_t i, void *context)
{
    const solver *of = context;
    for (volatile long n = 0; !of->must_stop; n++)
        usleep (1000);
    if (getpid () != of->process && i % 2 == 0)
        puts ("an effect of a trial");
    fflush (stdout);
    ++*of->shared;
}

APART static bool trials_have_no_effect (void)
{
    solver own = {.shared = mmap (NULL, sizeof (long), PROT_READ | PROT_WRITE,
                                  MAP_SHARED | MAP_ANONYMOUS, -1, 0),
                  .process = getpid ()};
    pthread_t thread;
    return !pthread_create (&thread, NULL, stop_later, &own) && RUN (search_with_effects, &own) &&
           !pthread_join (thread, NULL) && *own.shared == N;
}

static void wait_until (size_t i, void *end)
{
    while (omp_get_wtime () < *(const double *)end)
        usleep (1000);
    work (i);
    results[i] = (long)i;
}

APART static bool deadline (void)
{
    return RUN (wait_until, &(double){omp_get_wtime () + 2}) && are_multiples (1);
}

/* ---- the program ------------------------------------------------------------------------------ */

#define CASE(function) (!strcmp (name, #function) && function ())

static bool run (const char *name)
{
    return CASE (numbered_buffers) || CASE (numbers_after_fork) || CASE (numbers_in_region) ||
           CASE (orphaned_directive) || CASE (total) || CASE (maximum) || CASE (rare_store) ||
           CASE (array) || CASE (accessor) || CASE (pointer) || CASE (lazy_total) ||
           CASE (setting) || CASE (specific) || CASE (overwritten) ||
           CASE (buffer_also_used_serially) || CASE (buffer_of_two_loops) ||
           CASE (seeded_by_thread) || CASE (reads_under_mutex) || CASE (reads_under_spin_lock) ||
           CASE (reads_in_critical) || CASE (reads_anywhere) || CASE (locks_own_output) ||
           CASE (flag_of_handler) || CASE (flag_of_thread) || CASE (trials_have_no_effect) ||
           CASE (deadline) || CASE (items_wait) || CASE (orphaned_without_barrier) ||
           CASE (team_size) || CASE (function_of_both) || CASE (callback) || CASE (last_value) ||
           CASE (serial_total) || CASE (generator_also_used_serially) ||
           CASE (declared_workspace) || CASE (flag_after_work) || CASE (reads_after_many_locks) ||
           CASE (reads_late_in_section) || CASE (reads_after_endless_section) ||
           CASE (reads_after_atomic_store) || CASE (reads_after_fence) || CASE (locks_often) ||
           CASE (normalizes_under_lock);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    for (int i = 1; i < argc; i++) {
        int n_remote = 0;
        memset (results, 0, sizeof results);
        memset (hosts, 0, sizeof hosts);
        const bool is_right = run (argv[i]);
        for (int k = 0; k < N; k++)
            n_remote += hosts[k] && hosts[k] != getpid ();
        printf ("%s: %s %d\n", argv[i], is_right ? "right" : "wrong", n_remote);
        fflush (stdout);
    }
    return 0;
}
