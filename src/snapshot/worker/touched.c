/* Learns which blocks of its footprint a sandbox has touched, from the kernel's page tables. That costs the items
 * nothing. The kernel maps the neighbours of a touched page too, so it cannot tell smaller parts than blocks. */
#include "snapshot/worker/state.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* Without the page tables, every block counts as touched. That costs nothing if the segment never changes. */
static void read_segment (int pagemap, pxi_use *use)
{
    enum { IS_PRESENT = 63, IS_SWAPPED = 62 };
    uint64_t entries[PXI_SEGMENT_PAGES];
    const off_t offset = (off_t)(use->address / PXI_PAGE * sizeof *entries);
    const bool is_read =
        pagemap >= 0 && pread (pagemap, entries, sizeof entries, offset) == sizeof entries;
    for (size_t i = 0; i < PXI_SEGMENT_PAGES; i += is_read ? 1 : PXI_BLOCK / PXI_PAGE) {
        if (!is_read || entries[i] >> IS_PRESENT & 1 || entries[i] >> IS_SWAPPED & 1)
            pxi_use_touch (use, use->address + i * PXI_PAGE);
    }
}

void pxi_touched_read (pxi_worker *worker, const pxi_sandbox *sandbox)
{
    char path[32];
    const pxi_footprint *footprint = pxi_ahead_find_footprint (&worker->ahead, sandbox->site);
    if (!footprint)
        return;
    snprintf (path, sizeof path, "/proc/%d/pagemap", (int)sandbox->pid);
    const int pagemap = sandbox->reaper ? -1 : open (path, O_RDONLY | O_CLOEXEC);
    for (pxi_use *use = footprint->uses; use; use = use->next) {
        const pxi_cached *cached = pxi_map_pointer (&worker->cache.by_address, use->address);
        read_segment (cached && cached->has_changed ? pagemap : -1, use);
    }
    if (pagemap >= 0)
        close (pagemap);
}
