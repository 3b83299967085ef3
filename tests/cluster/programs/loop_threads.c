/* The cases of test_loop_threads.py: slot numbers and stacks. Each prints its number of remote items, and aborts if an
 * item has a wrong slot number. With the variable NO_START, the program has no peer. */
#include <peerexec/peerexec.h>

#include <alloca.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

PX_MODULE ("threads", "1")

enum { ITEMS = 24, THREADS = 7, SLOTS_MAX = 1025 };

static pid_t own_pid;
static int n_slots;
static size_t frame_size;
static atomic_int is_held[SLOTS_MAX];
static long sums[SLOTS_MAX];
static int was_remote[ITEMS];
PX_SCRATCH (is_held);

static void need (int is_right)
{
    if (!is_right)
        abort ();
}

static void expect_slot (size_t i, void *slot)
{
    need (px_loop_slot () == *(int *)slot);
}

/* The sleep only makes items overlap. */
static void hold_slot (size_t i, void *context)
{
    int slot = px_loop_slot ();
    need (slot >= 0 && slot < n_slots && px_loop_slots () == n_slots);
    need (!atomic_exchange (&is_held[slot], 1));
    usleep (2000);
    need (px_parallel_for (0, 2, expect_slot, &slot) == PX_OK && px_loop_slot () == slot);
    is_held[slot] = 0;
}

static void *run_loop (void *unused)
{
    need (px_parallel_for (0, ITEMS, hold_slot, NULL) == PX_OK && px_loop_slot () == 0);
    return NULL;
}

static void wait_for_thread (size_t i, void *context)
{
    pthread_t thread;
    const int slot = px_loop_slot ();
    need (!atomic_exchange (&is_held[slot], 1));
    need (!pthread_create (&thread, NULL, run_loop, NULL));
    pthread_join (thread, NULL);
    is_held[slot] = 0;
}

static px_err loop_in_task (px_task *task, const void *input, size_t size)
{
    run_loop (NULL);
    return PX_OK;
}
PX_TASK (loop_in_task)

static px_err spread (px_task *task, const void *input, size_t size)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "spread", NULL, &branch));
    for (int i = 0; i < THREADS; i++)
        PX_TRY (px_branch_add (branch, loop_in_task, NULL, 0));
    const px_err err = px_branch_join (branch);
    px_branch_close (branch);
    return err;
}
PX_TASK (spread)

static void run_threads (int has_tasks)
{
    pthread_t threads[THREADS];
    px_outcome outcome;
    px_job *job = NULL;
    if (has_tasks)
        need (px_job_submit (px_default_peer (), "threads.spread", NULL, 0, NULL, &job) == PX_OK);
    for (int i = 0; i < THREADS; i++)
        need (!pthread_create (&threads[i], NULL, run_loop, NULL));
    for (int i = 0; i < THREADS; i++)
        pthread_join (threads[i], NULL);
    need (!job || (px_job_wait (job, PX_FOREVER, &outcome) == PX_OK && outcome.code == PX_OK));
    px_job_free (&job);
}

static __attribute__ ((noinline)) void use_stack (size_t size)
{
    volatile char *array = alloca (size + 1);
    for (size_t at = 0; at <= size; at += size / 5000 + 1)
        array[at] = 1;
    need (array[0] == 1);
}

static void add_to_slot (size_t i, void *context)
{
    use_stack (frame_size);
    sums[px_loop_slot ()] += (long)i;
}

static void item (size_t i, void *context)
{
    hold_slot (i, context);
    use_stack (frame_size);
    was_remote[i] = getpid () != own_pid;
}

static void overflow_in_other_thread (size_t i, void *caller)
{
    while (pthread_equal (pthread_self (), *(pthread_t *)caller))
        pause ();
    use_stack (frame_size);
}

static void crash (size_t i, void *address)
{
    *(volatile int *)address = 1;
}

/* Garbage collectors and interpreters ask like this. */
static void expect_own_stack (size_t i, void *context)
{
    pthread_attr_t attributes;
    void *low;
    size_t size;
    need (!pthread_getattr_np (pthread_self (), &attributes));
    pthread_attr_getstack (&attributes, &low, &size);
    pthread_attr_destroy (&attributes);
    need ((uintptr_t)__builtin_frame_address (0) - (uintptr_t)low < size);
}

/* Each of the loop's threads runs one item. */
static void meet (size_t i, void *barrier)
{
    if (getenv ("OWN_STACK"))
        expect_own_stack (i, NULL);
    pthread_barrier_wait (barrier);
}

static void run_on_all_threads (void)
{
    pthread_barrier_t barrier;
    pthread_barrier_init (&barrier, NULL, (unsigned)n_slots - 1);
    need (px_parallel_for (0, (size_t)n_slots - 1, meet, &barrier) == PX_OK);
}

static void jump_out (size_t i, void *target)
{
    longjmp (target, 1);
}

/* The array covers the frames of a loop that was left. The sleep gives other threads time to change them. */
static __attribute__ ((noinline)) void expect_quiet_stack (void)
{
    volatile char bytes[32 << 10];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = 0;
    usleep (200000);
    for (size_t i = 0; i < sizeof bytes; i++)
        need (!bytes[i]);
}

static void leave_by_jump (void)
{
    jmp_buf target;
    if (!setjmp (target))
        need (px_parallel_for (0, ITEMS, jump_out, target) == PX_OK);
    expect_quiet_stack ();
}

static void own_handler (int signal)
{
    _exit (42);
}

static void run (const char *name)
{
    pthread_t self = pthread_self ();
    long sum = 0;
    if (!strcmp (name, "handler"))
        signal (SIGSEGV, own_handler);
    if (!strcmp (name, "loop"))
        need (px_parallel_for (0, ITEMS, item, NULL, PX_WRITES (was_remote)) == PX_OK);
    if (!strcmp (name, "threads") || !strcmp (name, "tasks"))
        run_threads (!strcmp (name, "tasks"));
    if (!strcmp (name, "waits"))
        need (px_parallel_for (0, 4, wait_for_thread, NULL) == PX_OK);
    if (!strcmp (name, "member"))
        need (px_parallel_for (0, 2, overflow_in_other_thread, &self) == PX_OK);
    if (!strcmp (name, "crash") || !strcmp (name, "handler"))
        need (px_parallel_for (0, 1, crash, NULL) == PX_OK);
    if (!strcmp (name, "sums")) {
        need (px_parallel_for (0, ITEMS, add_to_slot, NULL) == PX_OK);
        for (int slot = 0; slot < n_slots; slot++)
            sum += sums[slot];
        need (sum == ITEMS * (ITEMS - 1) / 2);
    }
    if (!strcmp (name, "all"))
        run_on_all_threads ();
    if (!strcmp (name, "map"))
        need (mmap (NULL, frame_size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) != MAP_FAILED);
    if (!strcmp (name, "jump"))
        leave_by_jump ();
    if (!strcmp (name, "signal"))
        raise (SIGSEGV);
    if (!strcmp (name, "pause"))
        need (puts ("paused") >= 0 && fflush (stdout) == 0 && getchar () == '\n');
}

int main (int argc, char **argv)
{
    int n_remote = 0;
    if (getenv ("COUNT_EARLY"))
        n_slots = px_loop_slots ();
    if (!getenv ("NO_START"))
        px_start (&argc, &argv);
    own_pid = getpid ();
    n_slots = n_slots ? n_slots : px_loop_slots ();
    for (int i = 1; i < argc; i++) {
        if (*argv[i] <= '9')
            frame_size = strtoul (argv[i], NULL, 10) << 20;
        run (argv[i]);
    }
    for (int i = 0; i < ITEMS; i++)
        n_remote += was_remote[i];
    printf ("%d remote\n", n_remote);
}
