/* The order and the number of the combinations. They are streamed, unless --shuf or {##} needs them in memory. */
#include "commands/input/state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/prng.h"

static sources_answer advance_checked (sources *all, char *why)
{
    sources_answer answer = product_advance (all, why);
    return answer == SOURCES_MORE && !rows_check (all, why) ? SOURCES_FAILED : answer;
}

/* Read all combinations into memory, and choose their order. */
static bool load (sources *all, char *why)
{
    sources_answer answer;
    uint64_t seed = pxi_clock_unix_ns ();
    while ((answer = advance_checked (all, why)) == SOURCES_MORE) {
        if (!product_add_current (all, &all->loaded, why))
            return false;
        for (size_t i = all->loaded.n - all->n_sources; i < all->loaded.n; i++)
            all->held_size += strlen (all->loaded.items[i]) + INPUT_OVERHEAD_SIZE;
        if (all->held_size > all->held_size_max)
            return inputs_fail (
                why,
                "--shuf, {##} and {0#} need all inputs in memory, but the inputs exceed "
                "the limit of %zu MiB",
                all->held_size_max >> 20);
    }
    if (answer == SOURCES_FAILED)
        return false;
    all->n_order = all->loaded.n / all->n_sources;
    if (!(all->order = calloc (all->n_order + 1, sizeof *all->order)))
        return inputs_fail (why, "%s", strerror (errno));
    for (size_t i = 0; i < all->n_order; i++) { /* Fisher-Yates */
        size_t other = all->plan.shuffles ? pxi_mix64 (seed + i) % (i + 1) : i;
        all->order[i] = all->order[other];
        all->order[other] = i;
    }
    return all->is_loaded = true;
}

bool sources_count (sources *all, uint64_t *n, char why[PX_WHY_SIZE])
{
    if (!all || all->blocks || all->plan.packets || all->plan.fill_places)
        return inputs_fail (
            why, "{##} and {0#} cannot be combined with -X, -m, --pipe, --packets or --detach");
    if (!all->is_loaded && !load (all, why))
        return false;
    size_t take = all->plan.take ? all->plan.take : 1;
    *n = 0;
    for (size_t i = 0; i < all->n_order; i += take)
        *n += !rows_is_skipped (all, all->loaded.items + i * all->n_sources,
                                pxi_min (take, all->n_order - i) * all->n_sources);
    return true;
}

uint64_t sources_total (const sources *all)
{
    const sources_plan *plan = &all->plan;
    uint64_t total = all->is_loaded ? all->n_order : all->n_groups != 0;
    if (all->blocks || plan->packets || plan->fill_places || plan->csv || plan->header ||
        plan->record_lines || plan->link)
        return 0;
    for (const group *in = all->groups; in < all->groups + all->n_groups; in++) {
        uint64_t n = UINT64_MAX;
        for (size_t i = 0; i < in->n_sources; i++)
            n = pxi_min (n, reader_count (&in->sources[i], plan->raw ? plan->end : '\n'));
        if (__builtin_mul_overflow (total, n, &total))
            return 0;
    }
    return total && plan->take ? (total - 1) / plan->take + 1 : total;
}

sources_answer sequence_advance (sources *all, char *why)
{
    if (all->plan.shuffles && !all->is_loaded && !load (all, why))
        return SOURCES_FAILED;
    if (!all->is_loaded)
        return advance_checked (all, why);
    return all->n_taken++ < all->n_order ? SOURCES_MORE : SOURCES_END;
}

bool sequence_add_current (const sources *all, inputs *to, char *why)
{
    PXI_ASSERT (!all->is_loaded || all->n_taken - 1 < all->n_order);
    for (size_t i = 0; all->is_loaded && i < all->n_sources; i++) {
        if (!inputs_add (to, all->loaded.items[all->order[all->n_taken - 1] * all->n_sources + i],
                         why))
            return false;
    }
    return all->is_loaded || product_add_current (all, to, why);
}
