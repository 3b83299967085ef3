/* Seeded delays and held points. This file is part of test builds only, so it may have global state and read the
 * environment. Each program and shared object has its own copy of that state.
 *
 * Visits use relaxed atomics and no lock: a point must not order threads, or it would hide races from
 * ThreadSanitizer. */
#include "base/delay.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/prng.h"

enum {
    N_COUNTERS = 1024, /* points whose names collide share a counter */
    /* Most points are reached only a few times, and some for every task. So early visits are delayed more often. */
    N_EARLY_VISITS = 32,
    EARLY_ONE_IN = 4,
    LATE_ONE_IN = 64,
    DELAY_MIN_NS = 16000,
    N_DELAY_SIZES = 9, /* each twice the previous one: up to 4 ms, far below any timeout */
    HOLD_POLL_NS = 1000000,
};

static pxi_delay_fn *_Atomic current_handler;
static _Atomic uint64_t n_visits[N_COUNTERS];
static bool has_seed;
static uint64_t process_seed;
static char hold_directory[PATH_MAX]; /* "" = none */

void pxi_delay (const char *point)
{
    pxi_delay_fn *handler = atomic_load_explicit (&current_handler, memory_order_acquire);
    if (!handler)
        return;
    int saved = errno;
    handler (point);
    errno = saved;
}

void pxi_delay_set_handler (pxi_delay_fn *handler)
{
    atomic_store (&current_handler, handler);
}

static uint64_t hash_name (uint64_t hash, const char *name)
{
    for (; *name; name++)
        hash = pxi_mix64 (hash + (unsigned char)*name);
    return hash;
}

/* A seed leaves half of the points alone, since a race needs one slow side and one fast side. */
uint64_t pxi_delay_draw_ns (uint64_t seed, const char *point, uint64_t visit)
{
    uint64_t key = hash_name (pxi_mix64 (seed), point), draw = pxi_mix64 (key + visit);
    if (key % 2 || draw % (visit < N_EARLY_VISITS ? EARLY_ONE_IN : LATE_ONE_IN))
        return 0;
    return (uint64_t)DELAY_MIN_NS << ((draw >> 32) % N_DELAY_SIZES);
}

static void sleep_ns (uint64_t duration_ns)
{
    const struct timespec duration = pxi_clock_timespec (duration_ns);
    if (duration_ns)
        nanosleep (&duration, NULL);
}

/* Wait if the test has created the point's file. The rename picks a single thread, and notifies the test. */
static void hold (const char *point)
{
    char armed[PATH_MAX + NAME_MAX], held[sizeof armed + sizeof ".held"];
    snprintf (armed, sizeof armed, "%s/%s", hold_directory, point);
    snprintf (held, sizeof held, "%s.held", armed);
    if (rename (armed, held) != 0)
        return;
    while (access (held, F_OK) == 0)
        sleep_ns (HOLD_POLL_NS);
}

static void follow_environment (const char *point)
{
    if (hold_directory[0])
        hold (point);
    if (!has_seed)
        return;
    _Atomic uint64_t *counter = &n_visits[hash_name (0, point) % N_COUNTERS];
    uint64_t visit = atomic_fetch_add_explicit (counter, 1, memory_order_relaxed);
    sleep_ns (pxi_delay_draw_ns (process_seed, point, visit));
}

/* Any text but the empty one is a seed, so there is no invalid value to report. */
__attribute__ ((constructor)) static void read_environment (void)
{
    const char *seed = secure_getenv ("PX_DELAY_SEED");
    const char *directory = secure_getenv ("PX_DELAY_HOLD");
    has_seed = seed && *seed;
    process_seed = has_seed ? hash_name (0, seed) : 0;
    snprintf (hold_directory, sizeof hold_directory, "%s", directory ? directory : "");
    if (has_seed || hold_directory[0])
        pxi_delay_set_handler (follow_environment);
}
