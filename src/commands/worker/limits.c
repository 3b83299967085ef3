#include "commands/worker/limits.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/cgroup.h"
#include "base/clock.h"
#include "base/number.h"

#define SHOW_NS UINT64_C (50000000)  /* for a program to show what it needs */
#define FRESH_NS UINT64_C (10000000) /* between two looks at the host, if commands are short */

bool limits_allow (const command_limits *limits, const limits_host *host, char why[LIMITS_WHY_SIZE])
{
    uint64_t load = limits->load_percent ? limits->load_percent * host->n_processors : limits->load;
    if (load && 100 * host->n_running >= load)
        snprintf (why, LIMITS_WHY_SIZE,
                  "the --load limit is reached: %" PRIu64 " threads are running on %" PRIu64
                  " CPUs",
                  host->n_running, host->n_processors);
    else if (host->memory < limits->memory)
        snprintf (why, LIMITS_WHY_SIZE, "free memory is below --memfree: only %" PRIu64 "M is free",
                  host->memory >> 20);
    else
        return true;
    return false;
}

static uint64_t count_running (void)
{
    unsigned n = 1;
    FILE *file = fopen ("/proc/loadavg", "re");
    if (file && fscanf (file, "%*s %*s %*s %u", &n) != 1)
        n = 1;
    if (file)
        fclose (file);
    return n ? n - 1 : 0; /* without this thread */
}

static limits_host look (void)
{
    return (limits_host){count_running (), pxi_processors (), pxi_memory_left ()};
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static uint64_t last_ns;                                 /* when the last command started */
static bool is_fresh;                                    /* and none has ended since */

static limits_host seen; /* at seen_ns */
static uint64_t seen_ns;

static bool looks (const command_limits *limits)
{
    return limits->load || limits->load_percent || limits->memory;
}

/* The lock is held. */
static bool are_met (const command_limits *limits, char why[LIMITS_WHY_SIZE])
{
    if (pxi_clock_ns () - seen_ns >= FRESH_NS) {
        seen = look ();
        seen_ns = pxi_clock_ns ();
    }
    return limits_allow (limits, &seen, why);
}

bool limits_are_met (const command_limits *limits, char why[LIMITS_WHY_SIZE])
{
    if (!looks (limits))
        return true;
    pthread_mutex_lock (&lock);
    const bool is_allowed = are_met (limits, why);
    pthread_mutex_unlock (&lock);
    return is_allowed;
}

limits_turn limits_take_turn (const command_limits *limits, uint64_t *until_ns)
{
    char why[LIMITS_WHY_SIZE];
    if (!looks (limits) && !limits->delay_ns)
        return LIMITS_START;
    pthread_mutex_lock (&lock);
    const uint64_t now_ns = pxi_clock_ns ();
    *until_ns = last_ns + pxi_max (limits->delay_ns, looks (limits) && is_fresh ? SHOW_NS : 0);
    const limits_turn turn = last_ns && now_ns < *until_ns              ? LIMITS_SOON
                             : !looks (limits) || are_met (limits, why) ? LIMITS_START
                                                                        : LIMITS_OVER;
    if (turn == LIMITS_START) {
        last_ns = now_ns;
        is_fresh = true;
    }
    pthread_mutex_unlock (&lock);
    return turn;
}

void limits_end_turn (void)
{
    pthread_mutex_lock (&lock);
    is_fresh = false;
    pthread_mutex_unlock (&lock);
}
