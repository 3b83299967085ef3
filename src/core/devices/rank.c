/* Measured times of a size count more than estimates from other sizes, because caches and page sizes bend the line. The
 * entry that was used longest ago is forgotten first.
 *
 * Takers on the same processor (the slots of a peer, and an OpenCL device that is the same CPU) only take time from
 * each other, so the fastest works alone. On different processors, each one that is not far behind takes part, and the
 * plan gives it its share. If slots cannot do the task, the plan alone decides which processors are too slow. */
#include "core/devices/rank.h"

#include <string.h>

#include "base/assert.h"
#include "base/number.h"

enum {
    TRIAL_ITEMS = 64,  /* fewer are done before a trial says anything */
    TRIAL_GROWTH = 16, /* as the plan's: the next trial is so much larger, */
    TRIAL_PART = 8,    /* and takes no larger part of the range's time, */
    ALONE_PART = 16,   /* nor this one where the slots rest for it, */
    TRIAL_LAST = 32,   /* until one was so large a part of the range */
    PARTS = 16,        /* in which times are compared */
    TRIALS = 4,        /* that may follow each other */
    OUTLIER = 4,       /* times its expected time, from which on one chunk is not believed */
    OFFERS_MAX = 32,   /* without a chunk, after which a device is measured anew */
};
#define TRIED_LEAST_NS UINT64_C (5000000)
#define TRIED_NS UINT64_C (40000000) /* of a trial at most, if its device is as slow as it seemed */

void pxi_rank_init (pxi_rank *rank, uint32_t n_slots)
{
    PXI_ASSERT (n_slots > 0);
    memset (rank, 0, sizeof *rank);
    rank->n_slots = n_slots;
}

static pxi_rank_entry *find (const pxi_rank *rank, uint64_t task, uint64_t device)
{
    for (uint32_t i = 0; i < PXI_RANKS_MAX; i++) {
        pxi_rank_entry *entry = (pxi_rank_entry *)&rank->entries[i];
        if (entry->task == task && entry->device == device)
            return entry;
    }
    return NULL;
}

static uint32_t units_of (const pxi_rank *rank, uint64_t device)
{
    return device <= PXI_DEVICES_MAX ? rank->units[device] : 0;
}

static pxi_rank_entry *find_or_make (pxi_rank *rank, uint64_t task, uint64_t device)
{
    pxi_rank_entry *entry = find (rank, task, device), *oldest = &rank->entries[0];
    for (uint32_t i = 0; i < PXI_RANKS_MAX && !entry; i++) {
        if (rank->entries[i].used < oldest->used)
            oldest = &rank->entries[i];
    }
    if (!entry) {
        entry = oldest;
        *entry = (pxi_rank_entry){.task = task, .device = device};
        pxi_timings_init (&entry->timings, units_of (rank, device));
    }
    entry->used = ++rank->uses;
    return entry;
}

static uint32_t size_of (uint64_t n)
{
    uint32_t size = 63 - (uint32_t)__builtin_clzll (n);
    return size < PXI_RANK_SIZES ? size : PXI_RANK_SIZES - 1;
}

void pxi_rank_ready (pxi_rank *rank, uint64_t task, uint64_t device)
{
    PXI_ASSERT (task != 0);
    find_or_make (rank, task, device);
}

/* A large chunk is not dearer than as many small ones: each has the fixed part. */
static uint64_t least_cost (const pxi_rank_entry *entry, uint32_t size)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < size; i++) {
        if (entry->item_costs[i] && entry->item_costs[i] < least)
            least = entry->item_costs[i];
    }
    return least;
}

static uint64_t expected_ns (const pxi_rank_entry *entry, uint64_t n)
{
    const pxi_speed known = {.item_cost = n ? entry->item_costs[size_of (n)] : 0};
    if (known.item_cost || !n || !entry->speed.item_cost)
        return pxi_speed_ns (known.item_cost ? &known : &entry->speed, n);
    uint64_t fit_ns = pxi_speed_ns (&entry->speed, n);
    uint64_t most_ns = pxi_speed_ns (&(pxi_speed){.item_cost = least_cost (entry, size_of (n))}, n);
    return pxi_min (fit_ns, most_ns);
}

/* Return the price of a trial of ns. Slots have done many chunks when a device is found better, and a trial of them
 * disturbs it. */
static uint64_t times (uint64_t ns, const pxi_rank_entry *entry)
{
    uint32_t doublings = entry->n_worse / TRIALS;
    if (!entry->device || doublings > PXI_RANK_RETRY_DOUBLINGS)
        doublings = PXI_RANK_RETRY_DOUBLINGS;
    return ns > UINT64_MAX / PXI_RANK_RETRY >> doublings ? UINT64_MAX
                                                         : ns * PXI_RANK_RETRY << doublings;
}

/* Charge a trial to the work that others do, and let a few follow each other. A short trial that is no larger than
 * earlier ones tells little, but has its price too, or short ranges would be tried again and again. */
static void pay (pxi_rank *rank, pxi_rank_entry *entry, uint64_t took_ns, bool is_larger)
{
    bool counts = !is_larger || took_ns >= TRIED_LEAST_NS;
    uint64_t price_ns =
        times (counts && took_ns < TRIED_LEAST_NS ? TRIED_LEAST_NS : took_ns, entry);
    entry->credit_ns -= pxi_min (entry->credit_ns, price_ns);
    entry->n_worse += counts;
    took_ns /= entry->device ? 1 : rank->n_slots;
    for (uint32_t i = 0; i < PXI_RANKS_MAX; i++) {
        pxi_rank_entry *other = &rank->entries[i];
        uint64_t most_ns = times (TRIALS * TRIED_NS, other);
        if (other->task == entry->task && other != entry)
            other->credit_ns =
                other->credit_ns + took_ns < most_ns ? other->credit_ns + took_ns : most_ns;
    }
}

/* Return the time to learn from. Other programs can only make a chunk slower, so a time faster than expected counts at
 * once. If neighbours on the processor explain a slow one, it does not count. */
static uint64_t believed_ns (const pxi_rank_entry *entry, uint64_t n, uint64_t alone_ns,
                             uint64_t took_ns)
{
    uint64_t before_ns = expected_ns (entry, n);
    if (before_ns >= took_ns)
        return took_ns;
    return before_ns < alone_ns ? pxi_mean (before_ns, alone_ns) : before_ns;
}

/* Forget the measurements of a device that has long been idle, or that a chunk has proved far too slow. */
static void forget_outdated (pxi_rank_entry *entry, uint64_t n, uint64_t took_ns)
{
    if (entry->n_offers > OFFERS_MAX || (entry->is_doubted && n >= entry->speed.least_n &&
                                         took_ns < entry->speed.least_ns / OUTLIER)) {
        entry->speed = (pxi_speed){0};
        /* Until a wave is fitted, the next chunk would count as one, whatever its size. */
        entry->timings.n_chunks *= !entry->timings.is_fitted;
        memset (entry->item_costs, 0, sizeof entry->item_costs);
    }
    entry->n_offers = 0;
}

void pxi_rank_learn (pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n, uint64_t alone_ns,
                     uint64_t took_ns)
{
    PXI_ASSERT (task != 0);
    PXI_ASSERT (n != 0);
    PXI_ASSERT (alone_ns <= took_ns);
    pxi_rank_entry *entry = find_or_make (rank, task, device);
    bool is_larger = n > entry->speed.most_n;
    forget_outdated (entry, n, took_ns);
    const bool is_first = !entry->speed.item_cost;
    const bool is_outlier =
        device && !entry->is_doubted && alone_ns / OUTLIER > expected_ns (entry, n);
    entry->is_doubted = is_outlier || (device && is_first && took_ns > TRIED_NS);
    if (entry->timings.units) {
        pxi_timings_add (&entry->timings, n, took_ns, !entry->timings.n_chunks);
        entry->speed = pxi_timings_speed (&entry->timings);
    } else if (!is_outlier) {
        uint64_t ns = believed_ns (entry, n, alone_ns, took_ns);
        pxi_speed_learn (&entry->speed, n, ns);
        entry->item_costs[size_of (n)] = pxi_speed_cost (n, ns);
    }
    pay (rank, entry, took_ns, is_larger);
}

uint64_t pxi_rank_ns (const pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n)
{
    const pxi_rank_entry *entry = find (rank, task, device);
    return entry ? expected_ns (entry, n) : UINT64_MAX;
}

const pxi_speed *pxi_rank_speed (const pxi_rank *rank, uint64_t task, uint64_t device)
{
    const pxi_rank_entry *entry = find (rank, task, device);
    return entry ? &entry->speed : NULL;
}

pxi_speed pxi_rank_offer (pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n)
{
    pxi_rank_entry *entry = find (rank, task, device);
    if (!entry)
        return (pxi_speed){.wave = pxi_timings_first_wave (units_of (rank, device))};
    entry->n_offers += entry->n_offers <= OFFERS_MAX;
    if (!entry->speed.item_cost ||
        (entry->timings.units && !entry->timings.is_fitted && n > entry->timings.wave) ||
        entry->n_offers > (entry->is_doubted ? 2 : OFFERS_MAX))
        return (pxi_speed){.wave = entry->timings.wave};
    return entry->speed;
}

/* Return the time of n items if the slots of the choice do a part each. */
static uint64_t choice_ns (const pxi_rank *rank, uint64_t task, uint64_t n,
                           const pxi_rank_choice *choice)
{
    uint32_t count = choice->count ? choice->count : 1;
    return pxi_rank_ns (rank, task, choice->device, n / count + (n % count != 0));
}

/* Return the fastest choice on the processor of `of`, or of all (NULL); n_choices = none is known. */
static uint32_t fastest (const pxi_rank *rank, uint64_t task, uint64_t n,
                         const pxi_rank_choice *choices, uint32_t n_choices,
                         const pxi_rank_choice *of)
{
    uint32_t best = n_choices;
    uint64_t best_ns = UINT64_MAX;
    for (uint32_t i = 0; i < n_choices; i++) {
        uint64_t ns = of && choices[i].processor != of->processor
                          ? UINT64_MAX
                          : choice_ns (rank, task, n, &choices[i]);
        if (ns < best_ns) {
            best = i;
            best_ns = ns;
        }
    }
    return best;
}

/* Return true if the trial was too small to separate fixed cost from cost per item, and a larger one is not too
 * expensive. */
static bool is_too_small (const pxi_rank_entry *entry, uint64_t n, uint64_t best_ns,
                          const pxi_rank_choice *choice)
{
    uint64_t most_n = entry->speed.most_n;
    uint64_t part = choice->device && !choice->processor ? ALONE_PART : TRIAL_PART;
    uint64_t next_ns = pxi_speed_ns (&entry->speed, TRIAL_GROWTH * most_n);
    return most_n < n / TRIAL_LAST &&
           (next_ns < best_ns / part || times (next_ns, entry) < entry->credit_ns);
}

/* Return whether the work of others has paid for another trial. Hosts change, and a measure may have been disturbed.
 * This is likelier, the closer it is to the best. */
static bool is_paid (const pxi_rank_entry *entry, uint64_t own_ns, uint64_t best_ns)
{
    uint64_t more_ns = pxi_above (own_ns, best_ns);
    uint64_t price_ns = more_ns / (best_ns / PARTS + 1) * (TRIED_NS / PARTS);
    return entry->credit_ns > times (price_ns, entry);
}

static bool wants_trial (pxi_rank *rank, uint64_t task, uint64_t n, uint64_t best_ns,
                         const pxi_rank_choice *choice)
{
    pxi_rank_entry *entry = find (rank, task, choice->device);
    if (n < TRIAL_ITEMS)
        return false;
    return !entry || !entry->speed.item_cost ||
           (entry->is_doubted && entry->credit_ns > TRIED_NS) ||
           is_too_small (entry, n, best_ns, choice) ||
           is_paid (entry, choice_ns (rank, task, n, choice), best_ns);
}

void pxi_rank_choose (pxi_rank *rank, uint64_t task, uint64_t n, pxi_rank_choice *choices,
                      uint32_t n_choices)
{
    PXI_ASSERT (n_choices > 0);
    uint32_t best = fastest (rank, task, n, choices, n_choices, NULL);
    uint64_t best_ns = best < n_choices ? choice_ns (rank, task, n, &choices[best]) : UINT64_MAX;
    for (uint32_t i = 0; i < n_choices; i++) {
        uint32_t first = fastest (rank, task, n, choices, n_choices, &choices[i]);
        uint64_t least = choices[i].device ? PXI_RANK_LEAST : PXI_RANK_LEAST_SLOTS;
        bool is_any_good = choices[0].device || best_ns > UINT64_MAX / least;
        uint64_t most_ns = is_any_good ? UINT64_MAX : best_ns * least;
        bool is_known = choice_ns (rank, task, n, &choices[i]) != UINT64_MAX;
        if (is_known && first == i && choice_ns (rank, task, n, &choices[i]) <= most_ns)
            choices[i].use = PXI_RANK_YES;
        else if (wants_trial (rank, task, n, best_ns, &choices[i]))
            choices[i].use = PXI_RANK_TRIAL;
        else
            choices[i].use = PXI_RANK_NO;
        bool chosen = choices[i].use == PXI_RANK_YES;
        pxi_rank_entry *entry = chosen ? find (rank, task, choices[i].device) : NULL;
        if (entry)
            entry->n_worse = 0;
    }
    if (best == n_choices) /* nothing is known, and too little to try the others on */
        choices[0].use = PXI_RANK_YES;
}
