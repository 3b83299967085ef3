/* One word holds the number of the current call, whether threads may still join it, and how many are in it. Threads
 * spin on that word for a moment before they sleep, because the loops of a simulation follow each other closely. */
#include "snapshot/team.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/affinity.h"
#include "base/cgroup.h"
#include "base/thread.h"
#include "base/tsan.h"

#define SPIN_NS UINT64_C (1000000) /* a wake-up costs about a twentieth of this */
#define ONE_CALL (UINT64_C (1) << 32)
#define OPEN (UINT64_C (1) << 31)
#define MEMBERS (OPEN - 1)

struct pxi_team {
    _Atomic uint64_t state;
    pxi_team_fn *function;
    void *context;
    size_t guard_bytes;
    uint32_t size, n_started, n_processors;
    atomic_uint n_numbered, n_sleeping;
    atomic_bool spins;
    pthread_mutex_t lock;
    pthread_cond_t changed;
};

pxi_team *pxi_team_new (size_t guard_bytes)
{
    pxi_team *team = calloc (1, sizeof *team);
    if (!team)
        return NULL;
    const pxi_affinity before = pxi_affinity_widen ();
    team->n_processors = pxi_processors ();
    pxi_affinity_restore (&before);
    team->guard_bytes = guard_bytes;
    pxi_wait_init (&team->lock, &team->changed);
    return team;
}

uint32_t pxi_team_processors (const pxi_team *team)
{
    return team->n_processors;
}

static void relax (void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause ();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

/* Wait until the state differs from `seen`, and return it. */
static uint64_t await_change (pxi_team *team, uint64_t seen)
{
    enum { SPINS_PER_CLOCK = 64 };
    const uint64_t until_ns = team->spins ? pxi_clock_ns () + SPIN_NS : 0;
    uint64_t state;
    for (unsigned i = 0; (state = team->state) == seen; i++) {
        if (i % SPINS_PER_CLOCK == 0 && pxi_clock_ns () >= until_ns)
            break;
        relax ();
    }
    if (state != seen)
        return state;
    pthread_mutex_lock (&team->lock);
    team->n_sleeping++;
    while ((state = team->state) == seen)
        pthread_cond_wait (&team->changed, &team->lock);
    team->n_sleeping--;
    pthread_mutex_unlock (&team->lock);
    return state;
}

static void wake (pxi_team *team)
{
    if (!team->n_sleeping)
        return;
    pthread_mutex_lock (&team->lock);
    pthread_mutex_unlock (&team->lock);
    pthread_cond_broadcast (&team->changed);
}

static void *serve (void *argument)
{
    pxi_team *team = argument;
    const uint32_t member = ++team->n_numbered;
    uint64_t state = team->state, last_call = 0;
    pxi_affinity_widen ();
    for (;;) {
        if (!(state & OPEN) || state / ONE_CALL == last_call) {
            state = await_change (team, state);
        } else if (atomic_compare_exchange_weak (&team->state, &state, state + 1)) {
            last_call = state / ONE_CALL;
            pxi_tsan_acquire (&team->function);
            if (member < team->size)
                team->function (team->context, member);
            pxi_tsan_release (team);
            state = --team->state;
            if (!(state & (OPEN | MEMBERS)))
                wake (team);
        }
    }
    return NULL;
}

void pxi_team_run (pxi_team *team, uint32_t size, pxi_team_fn *function, void *context)
{
    pthread_t thread;
    while (team->n_started + 1 < size &&
           pxi_background_start_guarded (&thread, team->guard_bytes, serve, team) == 0) {
        pthread_detach (thread);
        team->spins = ++team->n_started < team->n_processors;
    }
    team->function = function;
    team->context = context;
    team->size = size;
    pxi_tsan_release (&team->function);
    team->state += ONE_CALL + OPEN;
    wake (team);
    function (context, 0);
    for (uint64_t state = atomic_fetch_sub (&team->state, OPEN) - OPEN; state & MEMBERS;)
        state = await_change (team, state);
    pxi_tsan_acquire (team);
}
