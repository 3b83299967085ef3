/* A map whose item 7 crashes in the way that the argument names. */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

enum { N = 10, BAD = 7 };

static char how[16];
PX_GLOBAL (how);
static volatile int zero;

static int read_null (void)
{
    return *(volatile int *)(uintptr_t)zero; /* NOLINT: it has to crash */
}

static int call_null (void)
{
    return ((int (*) (void)) (uintptr_t)zero) () + 1; /* NOLINT: it has to crash */
}

static int divide (int number)
{
#ifdef __x86_64__
    return number / zero;
#else
    return raise (SIGFPE); /* other CPUs divide by zero without a signal */
#endif
}

static int recurse (int depth) /* NOLINT(misc-no-recursion) */
{
    return zero ? 0 : recurse (depth + 1) + depth;
}

static int give_up (void)
{
    abort ();
}

static void *in_thread (void *unused)
{
    return read_null () ? unused : NULL;
}

static int start_thread (void)
{
    pthread_t thread;
    return pthread_create (&thread, NULL, in_thread, NULL) || pthread_join (thread, NULL);
}

static int compute (int item)
{
    return item != BAD                    ? item
           : strcmp (how, "read") == 0    ? read_null ()
           : strcmp (how, "call") == 0    ? call_null ()
           : strcmp (how, "divide") == 0  ? divide (item)
           : strcmp (how, "recurse") == 0 ? recurse (0)
           : strcmp (how, "thread") == 0  ? start_thread ()
                                          : give_up ();
}
PX_FUNCTION (compute, int, int)

typedef struct numbers {
    PX_ARRAY (int) all;
} numbers;

PX_ARRAY_TASK (count, numbers, int)
static px_err count (px_task *task, const numbers *input, int *result)
{
    *result = compute ((int)input->all.n);
    return PX_OK;
}

static px_err map_arrays (int *results)
{
    static numbers items[N];
    for (int i = 0; i < N; i++)
        PX_TRY (PX_ARRAY_NEW (items[i].all, (size_t)i));
    return PX_MAP (px_default_peer (), count, items, N, results);
}

int main (int argc, char **argv)
{
    int items[N], results[N];
    px_start (&argc, &argv);
    strncpy (how, argv[1], sizeof how - 1);
    if (strcmp (how, "arrays") == 0)
        return map_arrays (results) != PX_OK;
    for (int i = 0; i < N; i++)
        items[i] = i;
    return PX_MAP (px_default_peer (), compute, items, N, results) != PX_OK;
}
