/* The local host works upwards, as a serial loop does, and workers work downwards. Helpers start at the other end. */
#include "snapshot/homes.h"

#include <math.h>

#include "base/number.h"

#define KEPT_WEIGHT 0.6  /* of the earlier calls; each change of a range costs a transfer */
#define NOISE_CHUNKS 2.0 /* for each slot, by which a host's share varies between equal calls */

static pxi_home *find (pxi_homes *homes, uint64_t peer)
{
    for (size_t i = 0; i < homes->n; i++) {
        if (homes->all[i].peer == peer)
            return &homes->all[i];
    }
    return NULL;
}

static double total_weight (const pxi_homes *homes, size_t first)
{
    double sum = 0;
    for (size_t i = first; i < homes->n; i++)
        sum += homes->all[i].weight;
    return sum;
}

void pxi_homes_update (pxi_homes *homes, uint32_t local_slots, const px_peer_other *others,
                       size_t n_others)
{
    size_t n = 1;
    double slots = local_slots;
    if (!homes->n)
        homes->all[0] = (pxi_home){.slots = local_slots, .weight = local_slots};
    for (size_t i = 1; i < homes->n; i++) {
        size_t at = 0;
        while (at < n_others && others[at].id != homes->all[i].peer)
            at++;
        if (at < n_others)
            slots += (homes->all[n++] = homes->all[i]).slots;
    }
    homes->n = n;
    const double slot_weight = total_weight (homes, 0) > 0 ? total_weight (homes, 0) / slots : 1;
    for (size_t i = 0; i < n_others && homes->n < PXI_HOMES_MAX; i++) {
        if (!find (homes, others[i].id))
            homes->all[homes->n++] =
                (pxi_home){others[i].id, others[i].slots, .weight = slot_weight * others[i].slots};
    }
}

void pxi_homes_divide (pxi_homes *homes, size_t n_chunks, size_t n_kept, bool has_local)
{
    const double total = total_weight (homes, !has_local);
    double sum = 0;
    size_t begin = 0;
    for (size_t i = 0; i < homes->n; i++) {
        pxi_home *home = &homes->all[i];
        sum += i || has_local ? home->weight : 0;
        const size_t end = i + 1 < homes->n && total > 0
                               ? (size_t)lround (sum / total * (double)n_chunks)
                               : n_chunks;
        home->low = begin;
        begin = home->high = home->end = pxi_min (pxi_max (end, n_kept), n_chunks);
        home->n_done = 0;
    }
}

static size_t trimmed_size (pxi_home *home, const bool *is_waiting)
{
    while (home->low < home->high && !is_waiting[home->low])
        home->low++;
    while (home->low < home->high && !is_waiting[home->high - 1])
        home->high--;
    return home->high - home->low;
}

bool pxi_homes_pick (pxi_homes *homes, uint64_t peer, const bool *is_waiting, size_t *index)
{
    pxi_home *own = find (homes, peer), *from = own && trimmed_size (own, is_waiting) ? own : NULL;
    double longest = 0;
    for (size_t i = from ? homes->n : 0; i < homes->n; i++) {
        const double rest = (double)trimmed_size (&homes->all[i], is_waiting) /
                            (double)pxi_max (homes->all[i].slots, 1);
        if (rest > longest) {
            longest = rest;
            from = &homes->all[i];
        }
    }
    if (from)
        *index = (from == own) == (from == homes->all) ? from->low : from->high - 1;
    return from != NULL;
}

void pxi_homes_give_back (pxi_homes *homes, size_t index)
{
    pxi_home *home = homes->all;
    while (index >= home->end)
        home++;
    const bool was_empty = home->low == home->high;
    home->low = was_empty ? index : pxi_min (home->low, index);
    home->high = was_empty ? index + 1 : pxi_max (home->high, index + 1);
}

void pxi_homes_count (pxi_homes *homes, uint64_t peer)
{
    pxi_home *home = find (homes, peer);
    if (home)
        home->n_done++;
}

static bool is_balanced (const pxi_homes *homes)
{
    size_t begin = 0;
    for (const pxi_home *home = homes->all; home < homes->all + homes->n; begin = home++->end) {
        if (fabs ((double)home->n_done - (double)(home->end - begin)) > NOISE_CHUNKS * home->slots)
            return false;
    }
    return true;
}

void pxi_homes_learn (pxi_homes *homes)
{
    if (is_balanced (homes))
        return;
    const double total = total_weight (homes, 0);
    double n_done = 0;
    for (size_t i = 0; i < homes->n; i++)
        n_done += (double)homes->all[i].n_done;
    for (size_t i = 0; i < homes->n && n_done > 0; i++)
        homes->all[i].weight = KEPT_WEIGHT * homes->all[i].weight +
                               (1 - KEPT_WEIGHT) * total * (double)homes->all[i].n_done / n_done;
}
