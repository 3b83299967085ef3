/* The local host works upwards, as a serial loop does, and workers work downwards. Helpers start at the other end. */
#include "snapshot/homes.h"

#include <math.h>

#include "base/number.h"
#include "snapshot/format.h"

#define KEPT_WEIGHT 0.6 /* of the earlier calls; each change of a range costs a transfer */
#define KEPT_COST 0.95  /* after a call; only helping measures the cost again */
#define KEPT_TARGET 0.75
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
    homes->move_ns *= KEPT_COST;
    homes->has_refused = false;
    for (size_t i = 0; i < homes->n; i++) {
        pxi_home *home = &homes->all[i];
        sum += i || has_local ? home->weight : 0;
        const size_t end = i + 1 < homes->n && total > 0
                               ? (size_t)lround (sum / total * (double)n_chunks)
                               : n_chunks;
        home->low = begin;
        begin = home->high = home->end = pxi_min (pxi_max (end, n_kept), n_chunks);
        home->n_done = home->done_ns = 0;
    }
}

static double n_chunks (const pxi_homes *homes)
{
    return (double)homes->all[homes->n - 1].end;
}

static size_t trimmed_size (pxi_home *home, const bool *is_waiting)
{
    while (home->low < home->high && !is_waiting[home->low])
        home->low++;
    while (home->low < home->high && !is_waiting[home->high - 1])
        home->high--;
    return home->high - home->low;
}

/* Items may differ in any way, so only the last call says when this one will end. If it takes much longer, help is
 * welcome again. */
bool pxi_homes_is_late (const pxi_homes *homes, uint64_t elapsed_ns)
{
    return homes->call_ns && fabs ((double)homes->call_ns - (double)elapsed_ns) < homes->move_ns;
}

bool pxi_homes_pick (pxi_homes *homes, uint64_t peer, const bool *is_waiting, bool refuses,
                     size_t *index)
{
    pxi_home *own = find (homes, peer), *from = own && trimmed_size (own, is_waiting) ? own : NULL;
    double longest = 0;
    if (refuses && own && !from) {
        homes->has_refused = true;
        return false;
    }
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

/* A worker without a finished chunk is still starting. */
void pxi_homes_note_wait (pxi_homes *homes, uint64_t peer, size_t index, uint64_t wait_ns)
{
    const pxi_home *own = find (homes, peer);
    if (own && own != homes->all && own->n_done && (index < own[-1].end || index >= own->end) &&
        (double)wait_ns > homes->move_ns)
        homes->move_ns = (double)wait_ns;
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

void pxi_homes_count (pxi_homes *homes, uint64_t peer, uint64_t elapsed_ns)
{
    pxi_home *home = find (homes, peer);
    if (home) {
        home->first_ns = home->n_done++ ? home->first_ns : elapsed_ns;
        home->done_ns = elapsed_ns;
    }
}

size_t pxi_homes_n_done (pxi_homes *homes, uint64_t peer)
{
    const pxi_home *home = find (homes, peer);
    return home ? home->n_done : 0;
}

bool pxi_homes_has_kept_up (pxi_homes *homes, uint64_t peer)
{
    const pxi_home *home = find (homes, peer);
    return home && home != homes->all && 2 * home->n_done > home->end - home[-1].end;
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

static void learn_from_counts (pxi_homes *homes)
{
    const double total = total_weight (homes, 0);
    double n_done = 0;
    for (size_t i = 0; i < homes->n; i++)
        n_done += (double)homes->all[i].n_done;
    for (pxi_home *home = homes->all; home < homes->all + homes->n && n_done > 0; home++) {
        home->weight =
            KEPT_WEIGHT * home->weight + (1 - KEPT_WEIGHT) * total * (double)home->n_done / n_done;
        home->target = 0;
    }
}

/* A host could have run more chunks in the time by which it was early. Times vary more than counts, and each move is
 * expensive, so the ranges follow only a lasting difference. */
static void learn_from_times (pxi_homes *homes, double chunk_ns)
{
    const double chunk_weight = total_weight (homes, 0) / n_chunks (homes);
    double sum_ns = 0, slots = 0;
    bool moves = false;
    for (const pxi_home *home = homes->all; home < homes->all + homes->n; home++) {
        sum_ns += (double)home->done_ns * home->slots;
        slots += home->n_done ? home->slots : 0;
    }
    for (pxi_home *home = homes->all; home < homes->all + homes->n; home++) {
        const double early_ns = home->n_done ? sum_ns / slots - (double)home->done_ns : 0;
        const double share = (double)home->n_done + early_ns / chunk_ns * home->slots;
        home->target = KEPT_TARGET * (home->target > 0 ? home->target : home->weight) +
                       (1 - KEPT_TARGET) * (share > 0 ? share : 0) * chunk_weight;
        moves |= fabs (home->target - home->weight) > chunk_weight * home->slots;
    }
    for (size_t i = 0; i < homes->n && moves; i++)
        homes->all[i].weight = homes->all[i].target;
}

/* The local host's first result shows when the chunks have begun. */
static void learn_start (pxi_homes *homes)
{
    double sum_ns = 0, n = 0;
    for (const pxi_home *home = homes->all + 1; home < homes->all + homes->n; home++) {
        sum_ns += home->n_done ? (double)pxi_above (home->first_ns, homes->all->first_ns) : 0;
        n += home->n_done > 0;
    }
    if (n >= PXI_CROWD_MIN && homes->all->n_done)
        homes->start_ns = KEPT_WEIGHT * homes->start_ns + (1 - KEPT_WEIGHT) * sum_ns / n;
}

/* Unless a worker was refused, all hosts have worked until the end. */
void pxi_homes_learn (pxi_homes *homes, double chunk_ns, double longest_ns)
{
    homes->call_ns = 0;
    for (size_t i = 0; i < homes->n; i++)
        homes->call_ns = pxi_max (homes->call_ns, homes->all[i].done_ns);
    homes->work_ns = longest_ns * n_chunks (homes);
    if (homes->move_ns > (double)homes->call_ns / 2)
        homes->move_ns = (double)homes->call_ns / 2;
    learn_start (homes);
    if (homes->has_refused && chunk_ns > 0)
        learn_from_times (homes, chunk_ns);
    else if (!is_balanced (homes))
        learn_from_counts (homes);
}
