/* The time of one wave is that of the fastest chunk that fitted into one. The size of a wave is the candidate with
 * which that time predicts the other chunks best. Until a chunk has taken longer, the size is raised after each
 * chunk. */
#include "core/devices/timings.h"

#include <string.h>

#include "base/number.h"

enum {
    FIRST_UNIT_ITEMS = 256,
    USUAL_UNIT_ITEMS = 1024,
    ERROR_MAX = 400, /* per mille that one chunk adds to the error of a candidate */
    MARGIN = 60,     /* per mille by which a candidate must be better than an earlier one */
};
#define ITEMS_MAX (UINT64_C (1) << 48)
#define TIME_MAX_NS (UINT64_C (1) << 46)

uint64_t pxi_timings_first_wave (uint32_t units)
{
    return (uint64_t)units * FIRST_UNIT_ITEMS;
}

void pxi_timings_init (pxi_timings *timings, uint32_t units)
{
    *timings = (pxi_timings){.units = units, .wave = pxi_timings_first_wave (units)};
}

uint64_t pxi_timings_median (uint64_t *values, uint32_t n)
{
    for (uint32_t i = 1; i < n; i++) {
        const uint64_t value = values[i];
        uint32_t at = i;
        for (; at && values[at - 1] > value; at--)
            values[at] = values[at - 1];
        values[at] = value;
    }
    return values[(n - 1) / 2];
}

/* ---- the size of a wave ---------------------------------------------------------------------- */

/* Return the time of one wave. 0 = no recent chunk was that small, or a larger one was much faster. */
static uint64_t one_wave_ns (const pxi_timings *timings)
{
    uint64_t small_ns = UINT64_MAX, any_ns = UINT64_MAX;
    for (uint32_t i = 0; i < timings->n_chunks; i++) {
        any_ns = pxi_min (any_ns, timings->chunks[i].ns);
        if (timings->chunks[i].n_items <= timings->wave)
            small_ns = pxi_min (small_ns, timings->chunks[i].ns);
    }
    return small_ns > any_ns + any_ns / 2 ? 0 : any_ns;
}

static uint64_t waves_of (const struct pxi_timing *chunk, uint64_t wave_ns)
{
    return (chunk->ns + wave_ns / 2) / wave_ns;
}

/* A chunk can be slower than its waves for other reasons, but not faster. Such an error therefore counts twice. */
static uint64_t error_of (const pxi_timings *timings, uint64_t wave, uint64_t wave_ns)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < timings->n_chunks; i++) {
        const uint64_t expected = 16 * pxi_ceil (timings->chunks[i].n_items, wave);
        const uint64_t seen = (16 * timings->chunks[i].ns + wave_ns / 2) / wave_ns;
        sum += pxi_min (pxi_above (seen, expected) * 1000 / seen, ERROR_MAX) +
               2 * pxi_min (pxi_above (expected, seen) * 1000 / expected, ERROR_MAX);
    }
    return sum;
}

static uint64_t largest (const pxi_timings *timings)
{
    uint64_t n_items = 0;
    for (uint32_t i = 0; i < timings->n_chunks; i++)
        n_items = pxi_max (n_items, timings->chunks[i].n_items);
    return n_items;
}

static void try_wave (pxi_timings *timings, uint64_t wave, uint64_t wave_ns, uint64_t *best)
{
    const uint64_t error = error_of (timings, wave, wave_ns);
    if (wave < 2 * largest (timings) && error + MARGIN < *best) {
        timings->wave = wave;
        *best = error;
    }
}

/* Prefer the present size, then the sizes that hardware has, then those that a chunk suggests. Of equally good
 * sizes take the largest: the next chunk refutes it if it is wrong, while too small a size would never show. */
static void fit_wave (pxi_timings *timings)
{
    static const uint32_t unit_items[] = {65536, 32768, 16384, 8192, 4096, 2560, 2048, 1536,
                                          1024,  768,   512,   256,  128,  64,   32};
    const uint64_t wave_ns = one_wave_ns (timings);
    if (!wave_ns)
        return;
    const struct pxi_timing *newest = &timings->chunks[0];
    if (!timings->is_fitted && waves_of (newest, wave_ns) == 1 &&
        newest->n_items == largest (timings)) {
        const uint64_t usual = (uint64_t)timings->units * USUAL_UNIT_ITEMS;
        const uint64_t next = (4 * newest->n_items <= usual ? 4 : 3) * newest->n_items;
        if (timings->n_chunks > 1 ||
            next <= usual) /* a first chunk is often slow for other reasons */
            timings->wave = pxi_max (timings->wave, next);
        return;
    }
    if (!timings->is_fitted && error_of (timings, timings->wave, wave_ns) < ERROR_MAX)
        return;
    uint64_t best = timings->is_fitted ? error_of (timings, timings->wave, wave_ns) : UINT32_MAX;
    timings->is_fitted = true;
    for (size_t i = 0; i < sizeof unit_items / sizeof *unit_items; i++)
        try_wave (timings, (uint64_t)timings->units * unit_items[i], wave_ns, &best);
    for (uint32_t i = 0; i < timings->n_chunks; i++) {
        const struct pxi_timing *chunk = &timings->chunks[i];
        try_wave (timings, pxi_ceil (chunk->n_items, waves_of (chunk, wave_ns)), wave_ns, &best);
    }
}

void pxi_timings_add (pxi_timings *timings, uint64_t n_items, uint64_t ns, bool is_least)
{
    n_items = pxi_max (pxi_min (n_items, ITEMS_MAX), 1);
    memmove (timings->chunks + 1, timings->chunks, (PXI_TIMINGS_MAX - 1) * sizeof *timings->chunks);
    timings->chunks[0] = (struct pxi_timing){n_items, pxi_max (pxi_min (ns, TIME_MAX_NS), 1)};
    timings->n_chunks += timings->n_chunks < PXI_TIMINGS_MAX;
    if (!timings->units)
        return;
    if (is_least && !timings->is_fitted)
        timings->wave = pxi_max (timings->wave, n_items);
    fit_wave (timings);
}

/* ---- the speed ------------------------------------------------------------------------------- */

/* Return the median of the fixed costs that pairs of a small and a large chunk imply (Theil and Sen). */
static uint64_t fixed_ns (const pxi_timings *timings, const pxi_speed *speed)
{
    uint64_t values[PXI_TIMINGS_MAX * PXI_TIMINGS_MAX], least_ns = UINT64_MAX;
    uint32_t n = 0;
    for (uint32_t i = 0; i < timings->n_chunks; i++) {
        const uint64_t n_small = pxi_speed_padded (speed, timings->chunks[i].n_items);
        const uint64_t small_ns = timings->chunks[i].ns;
        least_ns = pxi_min (least_ns, small_ns);
        for (uint32_t k = 0; k < timings->n_chunks; k++) {
            const uint64_t n_large = pxi_speed_padded (speed, timings->chunks[k].n_items);
            if (n_large < 2 * n_small || timings->chunks[k].ns < small_ns)
                continue;
            const pxi_speed slope = {
                .item_cost = pxi_speed_cost (n_large - n_small, timings->chunks[k].ns - small_ns)};
            values[n++] = pxi_above (small_ns, pxi_speed_ns (&slope, n_small));
        }
    }
    return n ? pxi_min (pxi_timings_median (values, n), least_ns / 8 * 7) : 0;
}

pxi_speed pxi_timings_speed (const pxi_timings *timings)
{
    pxi_speed speed = {.wave = timings->wave, .most_n = largest (timings)};
    uint64_t costs[PXI_TIMINGS_MAX];
    uint32_t n = 0;
    speed.fixed_ns = fixed_ns (timings, &speed);
    for (uint32_t i = 0; i < timings->n_chunks; i++) {
        const struct pxi_timing *chunk = &timings->chunks[i];
        if (chunk->n_items >= speed.most_n / 4 || chunk->ns >= 4 * speed.fixed_ns)
            costs[n++] = pxi_speed_cost (pxi_speed_padded (&speed, chunk->n_items),
                                         chunk->ns - speed.fixed_ns);
    }
    speed.item_cost = n ? pxi_timings_median (costs, n) : 0;
    return speed;
}
