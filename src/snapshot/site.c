/* Sites are never freed, because the job's branch points refer to their names. */
#include "snapshot/site.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

pxi_site *pxi_sites_find (pxi_sites *sites, const px_loop *def)
{
    pxi_site **bucket = &sites->buckets[(uintptr_t)def->code / 16 % PXI_SITE_BUCKETS];
    pxi_site *found = *bucket;
    while (found && (found->code != def->code || found->line != def->line ||
                     strcmp (found->name, def->name) != 0))
        found = found->next;
    if (found || !(found = malloc (sizeof *found + strlen (def->name) + 1)))
        return found;
    *found = (pxi_site){.next = *bucket, .code = def->code, .line = def->line};
    memcpy (found->name, def->name, strlen (def->name) + 1);
    const char *slash = strrchr (def->name, '/');
    pxi_format (found->point, sizeof found->point, def->line ? "%.46s:%d" : "%.56s",
                slash ? slash + 1 : def->name, (int)def->line);
    *(sites->last ? &sites->last->later : &sites->first) = found;
    return *bucket = sites->last = found;
}

/* There is only one writer, so this needs no locked instruction. */
static void add (_Atomic uint64_t *counter, uint64_t n)
{
    atomic_store_explicit (counter, atomic_load_explicit (counter, memory_order_relaxed) + n,
                           memory_order_relaxed);
}

void pxi_site_count (pxi_site *site, uint64_t n_items, uint64_t n_remote_items)
{
    add (&site->n_calls, 1);
    add (&site->n_items, n_items);
    add (&site->n_remote_items, n_remote_items);
}

void pxi_sites_report (const pxi_sites *sites, pxi_log_sink *log)
{
    for (const pxi_site *at = sites->first; at; at = at->later) {
        const uint64_t n_remote = at->n_remote_items, n_items = at->n_items, n_calls = at->n_calls;
        if (n_items)
            pxi_log (log, PX_LOG_NOTICE, "report",
                     "%s: %" PRIu64 " of %" PRIu64 " items (%.1f %%) ran remotely, in %" PRIu64
                     " call%s",
                     at->point, n_remote, n_items, 100 * (double)n_remote / (double)n_items,
                     n_calls, n_calls == 1 ? "" : "s");
    }
}
