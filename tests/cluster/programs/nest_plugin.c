/* A library whose inner items read the last of N_WORDS thread-local words. Its functions have fixed addresses. */
#include <stdatomic.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#if !defined(N_WORDS)
#define N_WORDS 2
#endif

enum { ITEMS = 2 };

long run (void);

static _Thread_local long words[N_WORDS];
static volatile size_t last = N_WORDS - 1;
static atomic_long n_started, sum;

/* The items wait for each other, so one of them runs in another thread. */
static void read_word (size_t i, void *context)
{
    n_started++;
    for (int n_sleeps = 0; n_started < ITEMS && n_sleeps < 30000; n_sleeps++)
        usleep (1000);
    sum += words[last];
}

static void set_word (size_t i, void *context)
{
    words[last] = 1;
    px_loop_for ("inner", 0, ITEMS, read_word, NULL, NULL);
}

long run (void)
{
    px_loop_for ("outer", 0, 1, set_word, NULL, NULL);
    return sum;
}
