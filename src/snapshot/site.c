/* Sites are never freed, because the job's branch points refer to their names. All threads may call the same short
 * inner loop, so a call that finds nothing new writes nothing. */
#include "snapshot/site.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

typedef struct pxi_warned_point {
    struct pxi_warned_point *next;
    char point[PX_POINT_SIZE_MAX + 1];
} warned_point;

void pxi_sites_init (pxi_sites *sites)
{
    *sites = (pxi_sites){.levels = pxi_levels_new ()};
    pthread_mutex_init (&sites->lock, NULL);
}

static pxi_site *find (pxi_site *first, uint64_t id)
{
    while (first && first->id != id)
        first = first->next;
    return first;
}

pxi_site *pxi_sites_find (pxi_sites *sites, const pxi_loop *loop)
{
    char parent[PX_POINT_SIZE_MAX + 1];
    pxi_site *_Atomic *bucket = &sites->buckets[loop->site % PXI_SITE_BUCKETS];
    pxi_site *found = find (*bucket, loop->site), *added = found ? NULL : calloc (1, sizeof *added);
    if (!added)
        return found;
    added->id = loop->site;
    pxi_loop_point (loop, added->point);
    pxi_loop_point (loop->outer, parent);
    added->level = pxi_levels_find (sites->levels, added->point, parent, loop->depth);
    while (!(found = find (added->next, added->id))) {
        if (atomic_compare_exchange_weak (bucket, &added->next, added))
            return added;
    }
    free (added);
    return found;
}

double pxi_site_unit_ns (pxi_site *site, const pxi_loop *loop)
{
    uint64_t sizes = site->sizes;
    if (!pxi_payoff_is_new_size (&sizes, loop->n_items))
        return site->item_ns * (double)loop->n_items / (double)loop->n_units;
    site->sizes |= sizes;
    return 0;
}

void pxi_site_measure (pxi_site *site, const pxi_loop *loop, double unit_ns)
{
    const double item_ns = unit_ns * (double)loop->n_units / (double)loop->n_items;
    if (fabs (item_ns - site->item_ns) > item_ns / 4)
        atomic_store_explicit (&site->item_ns, item_ns, memory_order_relaxed);
}

bool pxi_sites_should_warn (pxi_sites *sites, const char *point)
{
    pthread_mutex_lock (&sites->lock);
    const warned_point *found = sites->warned;
    while (found && strcmp (found->point, point) != 0)
        found = found->next;
    warned_point *added = found ? NULL : malloc (sizeof *added);
    if (added) {
        pxi_format (added->point, sizeof added->point, "%s", point);
        added->next = sites->warned;
        sites->warned = added;
    }
    pthread_mutex_unlock (&sites->lock);
    return !found;
}
