/* One word of an offer holds whether threads may still join it, and how many are in it. Idle threads look at all
 * offers whenever the epoch changes. They spin for a moment before they sleep, because the loops of a simulation follow
 * each other closely, but not while the news come from the network. Offers are reused, and never freed. */
#include "snapshot/team.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/affinity.h"
#include "base/cgroup.h"
#include "base/thread.h"
#include "base/tsan.h"

#define SPIN_NS UINT64_C (1000000) /* a wake-up costs about a twentieth of this */
#define USED (UINT32_C (1) << 31)
#define OPEN (UINT32_C (1) << 30)
#define MEMBERS (OPEN - 1)

struct pxi_team_offer {
    _Alignas(64) _Atomic uint32_t state;
    uint32_t size;
    const pxi_crew *crew;
    pxi_team_fn *function;
    void *context;
    pxi_team_offer *_Atomic next;
};

struct pxi_team {
    _Atomic uint64_t epoch;
    pxi_team_offer *_Atomic offers; /* outer loops tend to come first */
    size_t guard_bytes;
    uint32_t n_processors;
    atomic_uint n_started, n_numbered, n_sleeping;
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

static bool has_changed (const pxi_team *team, uint64_t epoch, const pxi_team_offer *closed)
{
    return team->epoch != epoch || (closed && !(closed->state & MEMBERS));
}

/* Wait for a later epoch, or until all members have left `closed`, which may be NULL. */
static void await_change (pxi_team *team, uint64_t epoch, const pxi_team_offer *closed,
                          uint64_t deadline_ns)
{
    enum { SPINS_PER_CLOCK = 64 };
    const uint64_t until_ns = team->spins ? pxi_clock_ns () + SPIN_NS : 0;
    for (unsigned i = 0; i % SPINS_PER_CLOCK || pxi_clock_ns () < until_ns; i++) {
        if (has_changed (team, epoch, closed))
            return;
        relax ();
    }
    pthread_mutex_lock (&team->lock);
    team->n_sleeping++;
    while (!has_changed (team, epoch, closed) &&
           pxi_wait (&team->lock, &team->changed, deadline_ns))
        continue;
    team->n_sleeping--;
    pthread_mutex_unlock (&team->lock);
}

static void wake (pxi_team *team)
{
    if (!team->n_sleeping)
        return;
    pthread_mutex_lock (&team->lock);
    pthread_mutex_unlock (&team->lock);
    pthread_cond_broadcast (&team->changed);
}

static void help (pxi_team *team, const pxi_crew *crew, uint32_t member, const void *waiter)
{
    for (pxi_team_offer *offer = team->offers; offer; offer = offer->next) {
        uint32_t state = offer->state;
        while ((state & OPEN) && !atomic_compare_exchange_weak (&offer->state, &state, state + 1))
            continue;
        if (!(state & OPEN))
            continue;
        pxi_tsan_acquire (&offer->function);
        if (member < offer->size && (waiter || crew == offer->crew))
            offer->function (offer->context, member, waiter);
        pxi_tsan_release (&offer->context);
        if (--offer->state == USED)
            wake (team);
    }
}

void pxi_team_serve (pxi_team *team, const pxi_crew *crew, uint32_t member)
{
    for (uint64_t epoch; epoch = team->epoch, !crew || !crew->is_dismissed;) {
        help (team, crew, member, NULL);
        await_change (team, epoch, NULL, PX_FOREVER);
    }
}

static void *serve (void *argument)
{
    pxi_team *team = argument;
    const uint32_t member = ++team->n_numbered;
    pxi_affinity_widen ();
    pxi_team_serve (team, NULL, member);
    return NULL;
}

static void start_threads (pxi_team *team, uint32_t size)
{
    pthread_mutex_lock (&team->lock);
    while (team->n_started + 1 < size &&
           pxi_background_start_guarded (NULL, team->guard_bytes, serve, team) == 0)
        team->n_started++;
    pthread_mutex_unlock (&team->lock);
}

static pxi_team_offer *take_offer (pxi_team *team)
{
    for (pxi_team_offer *_Atomic *at = &team->offers;; at = &(*at)->next) {
        pxi_team_offer *offer = *at;
        if (offer && !offer->state &&
            atomic_compare_exchange_strong (&offer->state, &(uint32_t){0}, USED))
            return offer;
        if (offer)
            continue;
        if (!(offer = aligned_alloc (_Alignof(pxi_team_offer), sizeof *offer)))
            return NULL;
        *offer = (pxi_team_offer){.state = USED};
        if (atomic_compare_exchange_strong (at, &(pxi_team_offer *){NULL}, offer))
            return offer;
        free (offer);
    }
}

static void announce (pxi_team *team, bool spins)
{
    atomic_store_explicit (&team->spins, spins, memory_order_relaxed);
    team->epoch++;
    wake (team);
}

pxi_team_offer *pxi_team_open_quietly (pxi_team *team, const pxi_crew *crew, uint32_t size,
                                       pxi_team_fn *function, void *context)
{
    if (!crew && team->n_started + 1 < size)
        start_threads (team, size);
    pxi_team_offer *offer = take_offer (team);
    if (!offer)
        return NULL;
    offer->size = size;
    offer->crew = crew;
    offer->function = function;
    offer->context = context;
    pxi_tsan_release (&offer->function);
    atomic_store_explicit (&offer->state, USED | OPEN, memory_order_release);
    return offer;
}

pxi_team_offer *pxi_team_open (pxi_team *team, const pxi_crew *crew, uint32_t size,
                               pxi_team_fn *function, void *context)
{
    pxi_team_offer *offer = pxi_team_open_quietly (team, crew, size, function, context);
    announce (team, (crew ? size - 1 : team->n_started) < team->n_processors);
    return offer;
}

void pxi_team_dismiss (pxi_team *team, pxi_crew *crew)
{
    crew->is_dismissed = true;
    announce (team, team->spins);
}

void pxi_team_close (pxi_team *team, pxi_team_offer *offer, const void *waiter)
{
    for (offer->state -= OPEN; offer->state & MEMBERS;) {
        const uint64_t epoch = team->epoch;
        if (waiter)
            help (team, NULL, 0, waiter);
        await_change (team, epoch, offer, PX_FOREVER);
    }
    pxi_tsan_acquire (&offer->context);
    atomic_store_explicit (&offer->state, 0, memory_order_release);
}

void pxi_team_wake (pxi_team *team)
{
    announce (team, false);
}

uint64_t pxi_team_epoch (const pxi_team *team)
{
    return team->epoch;
}

void pxi_team_wait (pxi_team *team, uint64_t epoch, const void *waiter, uint64_t deadline_ns)
{
    if (waiter)
        help (team, NULL, 0, waiter);
    await_change (team, epoch, NULL, deadline_ns);
}
