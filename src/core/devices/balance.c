/* The candidates are the best splits of the four kinds. A kind whose transfers have not been measured lately counts as
 * having none, so it is tried again when that costs a small part of the time. */
#include "core/devices/balance.h"

#include <string.h>

#include "base/number.h"

enum {
    NOISE_PART = 20,    /* of a launch's time: a smaller gain is none */
    NEEDLESS_PART = 32, /* the same for a further device */
    FORGET_FACTOR = 16, /* doubles each time, */
    DOUBLINGS_MAX = 4,
};
#define TIME_MAX_NS (UINT64_C (1) << 50)

void pxi_split_scale (pxi_split *split, uint64_t n_groups)
{
    __extension__ unsigned __int128 total = 0, sum = 0;
    uint64_t given = 0;
    uint32_t n = 0;
    for (uint32_t i = 0; i < split->n; i++)
        total += split->groups[i];
    for (uint32_t i = 0; i < split->n && total; i++) {
        sum += split->groups[i];
        split->devices[n] = split->devices[i];
        split->groups[n] = (uint64_t)((sum * n_groups + total / 2) / total) - given;
        given += split->groups[n];
        n += split->groups[n] != 0;
    }
    split->n = n;
}

uint64_t pxi_split_devices (const pxi_split *split)
{
    uint64_t devices = 0;
    for (uint32_t i = 0; i < split->n; i++)
        devices |= UINT64_C (1) << split->devices[i];
    return devices;
}

bool pxi_balance_allows (const pxi_balance_look *look, uint64_t devices)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < PXI_BALANCE_DEVICES; i++)
        n += (devices & look->remote) >> i & 1;
    return n <= look->remote_max;
}

/* ---- the best split -------------------------------------------------------------------------- */

typedef struct planning {
    const pxi_balance_look *look;
    pxi_speed speeds[PXI_BALANCE_DEVICES];
} planning;

/* A wave that is not fitted is a guess for the next chunk to refute. Here that would move rows. */
static pxi_speed speed_of (const pxi_timings *timings)
{
    const pxi_speed speed = pxi_timings_speed (timings);
    const uint64_t likely = pxi_max (speed.most_n, 4 * pxi_timings_first_wave (timings->units));
    if (timings->is_fitted || timings->wave <= likely)
        return speed;
    pxi_timings cautious = *timings;
    cautious.wave = likely;
    return pxi_timings_speed (&cautious);
}

static uint64_t chunk_ns (const pxi_balance_look *look, const pxi_speed *speed, uint32_t device,
                          uint64_t groups)
{
    return look->lag_ns[device] +
           pxi_min (pxi_speed_ns (speed, groups * look->group_items), TIME_MAX_NS);
}

/* Give all rows to the fastest of some devices, and return its time. */
static uint64_t plan_alone (const planning *plan, uint64_t devices, pxi_split *split)
{
    uint64_t best_ns = UINT64_MAX;
    for (; devices; devices &= devices - 1) {
        const uint32_t i = (uint32_t)__builtin_ctzll (devices);
        const uint64_t ns = chunk_ns (plan->look, &plan->speeds[i], i, plan->look->n_groups);
        if (ns < best_ns)
            *split = (pxi_split){1, {(uint8_t)i}, {plan->look->n_groups}};
        best_ns = pxi_min (best_ns, ns);
    }
    return best_ns;
}

/* Give each device the rows that it can compute within `ns`, and return their sum. */
static uint64_t fill (const planning *plan, uint64_t devices, uint64_t ns, pxi_split *split)
{
    const pxi_balance_look *look = plan->look;
    uint64_t sum = 0;
    for (split->n = 0; devices; devices &= devices - 1) {
        const uint32_t i = (uint32_t)__builtin_ctzll (devices);
        const uint64_t items = pxi_speed_items (&plan->speeds[i], pxi_above (ns, look->lag_ns[i]));
        split->devices[split->n] = (uint8_t)i;
        split->groups[split->n] = pxi_min (items / look->group_items, look->n_groups);
        sum += split->groups[split->n++];
    }
    return sum;
}

/* Find the earliest time at which some devices can have computed all rows, and fill them for it. */
static uint64_t fill_earliest (const planning *plan, uint64_t devices, pxi_split *split)
{
    uint64_t least_ns = 0, most_ns = 2 * plan_alone (plan, devices, split);
    while (most_ns - least_ns > most_ns / 1024 + 1) {
        const uint64_t ns = pxi_mean (least_ns, most_ns);
        *(fill (plan, devices, ns, split) >= plan->look->n_groups ? &most_ns : &least_ns) = ns;
    }
    fill (plan, devices, most_ns, split);
    return most_ns;
}

/* Return the bit of the device among `devices` that has the fewest rows. */
static uint64_t weakest (const pxi_split *split, uint64_t devices)
{
    uint64_t found = 0, least = UINT64_MAX;
    for (uint32_t i = 0; i < split->n; i++) {
        if (devices >> split->devices[i] & 1 && split->groups[i] <= least) {
            least = split->groups[i];
            found = UINT64_C (1) << split->devices[i];
        }
    }
    return found;
}

static void plan_shared (const planning *plan, uint64_t devices, pxi_split *split)
{
    const pxi_balance_look *look = plan->look;
    fill_earliest (plan, devices, split);
    while (!pxi_balance_allows (look, devices))
        devices ^= weakest (split, devices & look->remote);
    const uint64_t best_ns = fill_earliest (plan, devices, split);
    for (uint64_t fewer = devices;
         fill (plan, fewer, best_ns + best_ns / NEEDLESS_PART, split) >= look->n_groups;
         fewer ^= weakest (split, fewer))
        devices = fewer;
    fill_earliest (plan, devices, split);
    pxi_split_scale (split, look->n_groups);
}

/* ---- whether to adopt it --------------------------------------------------------------------- */

static uint32_t kind_of (const pxi_balance_look *look, const pxi_split *split)
{
    return 2U * ((pxi_split_devices (split) & look->remote) != 0) + (split->n > 1);
}

/* The first launches with a split also compile and check, so the fastest counts until there are enough samples. */
static uint64_t overhead_ns (const pxi_balance *balance, uint32_t kind)
{
    struct pxi_overhead copy = balance->overheads[kind];
    if (copy.n < 2)
        return 0;
    const uint64_t median_ns =
        pxi_timings_median (copy.ns, (uint32_t)pxi_min (copy.n, PXI_OVERHEADS_MAX));
    const uint64_t ns = copy.n < PXI_OVERHEADS_MAX ? copy.ns[0] : median_ns;
    return (balance->spent_ns - copy.at_ns) / FORGET_FACTOR >> copy.n_forgotten >
                   ns + balance->move_ns
               ? 0
               : ns;
}

void pxi_balance_add_overhead (pxi_balance *balance, const pxi_balance_look *look,
                               const pxi_split *split, uint64_t ns)
{
    const uint32_t kind = kind_of (look, split);
    struct pxi_overhead *overhead = &balance->overheads[kind];
    if (kind != balance->last_kind && overhead->n > 1 && !overhead_ns (balance, kind)) {
        overhead->n_forgotten += overhead->n_forgotten < DOUBLINGS_MAX;
        overhead->n = 0;
    }
    balance->last_kind = kind;
    overhead->ns[overhead->n++ % PXI_OVERHEADS_MAX] = pxi_min (ns, TIME_MAX_NS);
    overhead->at_ns = balance->spent_ns;
}

uint64_t pxi_balance_ns (const pxi_balance *balance, const pxi_balance_look *look,
                         const pxi_split *split)
{
    uint64_t ns = split->n ? 0 : UINT64_MAX;
    for (uint32_t i = 0; i < split->n; i++) {
        const pxi_speed speed = speed_of (&balance->timings[split->devices[i]]);
        ns = pxi_max (ns, speed.item_cost
                              ? chunk_ns (look, &speed, split->devices[i], split->groups[i])
                              : UINT64_MAX);
    }
    return ns;
}

static uint64_t total_ns (const pxi_balance *balance, const pxi_balance_look *look,
                          const pxi_split *split)
{
    const uint64_t ns = pxi_balance_ns (balance, look, split);
    return ns == UINT64_MAX ? ns : ns + overhead_ns (balance, kind_of (look, split));
}

/* Prefer the simplest of equally fast splits. */
static uint64_t plan_best (const pxi_balance *balance, const pxi_balance_look *look,
                           pxi_split *best)
{
    planning plan = {.look = look};
    uint64_t timed = 0, best_ns = UINT64_MAX;
    for (uint32_t i = 0; i < PXI_BALANCE_DEVICES; i++) {
        if (look->usable >> i & 1)
            plan.speeds[i] = speed_of (&balance->timings[i]);
        timed |= (uint64_t)(plan.speeds[i].item_cost != 0) << i;
    }
    for (uint32_t kind = 0; kind < 4; kind++) {
        const uint64_t devices = kind < 2 || !look->remote_max ? timed & ~look->remote : timed;
        pxi_split split = {0};
        if (kind % 2 && devices)
            plan_shared (&plan, devices, &split);
        else
            plan_alone (&plan, devices, &split);
        const uint64_t ns = total_ns (balance, look, &split);
        if (ns < best_ns - best_ns / NEEDLESS_PART) {
            best_ns = ns;
            *best = split;
        }
    }
    return best_ns;
}

bool pxi_balance_propose (pxi_balance *balance, const pxi_balance_look *look, const pxi_split *now,
                          uint32_t n_launches, pxi_split *better)
{
    const uint64_t now_ns = total_ns (balance, look, now);
    if (now_ns == UINT64_MAX)
        return false;
    const uint64_t best_ns =
        pxi_min (plan_best (balance, look, better), now_ns) + now_ns / NOISE_PART;
    balance->regret_ns = pxi_above (pxi_min (balance->regret_ns, TIME_MAX_NS) + n_launches * now_ns,
                                    n_launches * best_ns);
    return best_ns < now_ns;
}

bool pxi_balance_adopts (pxi_balance *balance, uint64_t cost_ns)
{
    if (balance->regret_ns / 2 < cost_ns)
        return false;
    balance->regret_ns = 0;
    balance->move_ns = cost_ns;
    return true;
}
