/* Tasks with bugs that the sanitizers must report. */
#include <limits.h>
#include <peerexec/peerexec.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>

static px_err write_past_block (px_task *task, const void *input, size_t size)
{
    char *block = calloc (size, 1);
    if (block)
        block[size] = 1;
    free (block);
    return PX_OK;
}

static px_err overflow_integer (px_task *task, const void *input, size_t size)
{
    int sum = INT_MAX + (int)size;
    return px_task_return (task, &sum, sizeof sum);
}

static px_err fail_assertion (px_task *task, const void *input, size_t size)
{
    abort ();
}

static long unguarded;
static atomic_long has_written;

static void *write_first (void *unused)
{
    unguarded = 1;
    atomic_store_explicit (&has_written, 1, memory_order_relaxed);
    return NULL;
}

/* ThreadSanitizer may miss simultaneous writes. A relaxed flag puts them in sequence without synchronising them. */
static px_err race (px_task *task, const void *input, size_t size)
{
    pthread_t thread;
    if (pthread_create (&thread, NULL, write_first, NULL) != 0)
        return PX_ESYSTEM;
    while (!atomic_load_explicit (&has_written, memory_order_relaxed))
        sched_yield ();
    unguarded = 2;
    pthread_join (thread, NULL);
    return px_task_return (task, &unguarded, sizeof unguarded);
}

PX_MODULE ("planted", "1.0")
PX_TASK (write_past_block)
PX_TASK (overflow_integer)
PX_TASK (fail_assertion)
PX_TASK (race)
