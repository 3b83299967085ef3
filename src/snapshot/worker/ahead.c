/* A miss fetches more pages the more of their neighbours are present, so a run of pages in either direction needs few
 * round trips, and a single page costs only itself. Misses that are scattered over an area fetch all of it once their
 * round trips have cost about as much as that will. */
#include "snapshot/worker/ahead.h"

#include <stdlib.h>

#include "base/number.h"

enum {
    ENTRIES_MAX = 1 << 24,
    SMALL_REGION = 4 * PXI_SEGMENT, /* such as a library or a stack, which all items use alike */
    SMALL_WINDOW = 16 * PXI_PAGE,
    WINDOW_MAX = 2 * PXI_SEGMENT,
    NS_PER_BYTE = 50, /* of a slow link; a smaller window would take less than its round trip */
    AREA = 32 * PXI_SEGMENT,
    SCATTERED_PART_MAX = 32, /* of an area, on a fast link, */
    SCATTERED_PART_MIN = 12, /* and on one where a round trip costs less than a page */
    TIMED_PAGES_MIN = 16,
    STREAM_BYTES = 8 * PXI_SEGMENT,
    CALLS_KEPT = 2, /* for a loop that alternates between two grids */
};

void pxi_ahead_init (pxi_ahead *ahead)
{
    *ahead = (pxi_ahead){0};
    pxi_map_init (&ahead->n_scattered, ENTRIES_MAX, 1);
}

void pxi_ahead_fini (pxi_ahead *ahead)
{
    for (pxi_footprint *one; (one = ahead->footprints); free (one)) {
        ahead->footprints = one->next;
        for (pxi_use *use; (use = one->uses); free (use))
            one->uses = use->next;
        pxi_map_fini (&one->by_address);
    }
    pxi_map_fini (&ahead->n_scattered);
}

/* ---- the link --------------------------------------------------------------------------------- */

void pxi_ahead_measure (pxi_ahead *ahead, size_t n_pages, uint64_t took_ns, bool is_first)
{
    if (is_first)
        ahead->trip_ns = pxi_min (took_ns, ahead->trip_ns ? ahead->trip_ns : UINT64_MAX);
    if (n_pages < TIMED_PAGES_MIN)
        return;
    const uint64_t page_ns = (took_ns - (is_first ? ahead->trip_ns : 0)) / n_pages + 1;
    ahead->page_ns = ahead->page_ns ? (7 * ahead->page_ns + page_ns) / 8 + 1 : page_ns;
}

size_t pxi_ahead_pages_in (const pxi_ahead *ahead, uint64_t duration_ns, size_t n_max)
{
    return pxi_min (pxi_max (ahead->page_ns ? duration_ns / ahead->page_ns : 0, TIMED_PAGES_MIN),
                    n_max);
}

/* ---- misses ----------------------------------------------------------------------------------- */

static bool is_small (const pxi_region *region)
{
    return region->end - region->begin <= SMALL_REGION;
}

static pxi_extent within (const pxi_region *region, uint64_t begin, uint64_t end)
{
    return (pxi_extent){pxi_max (begin, region->begin), pxi_min (end, region->end)};
}

static pxi_extent block_of (const pxi_miss *miss, uint64_t size)
{
    return within (miss->region, miss->page & -size, (miss->page & -size) + size);
}

static pxi_extent around (const pxi_miss *miss, uint64_t radius)
{
    return within (miss->region, pxi_above (miss->page, radius), miss->page + PXI_PAGE + radius);
}

static void note_scattered (pxi_ahead *ahead, const pxi_miss *miss, uint64_t size)
{
    const pxi_extent area = block_of (miss, AREA);
    uint64_t bytes = 0;
    pxi_map_get (&ahead->n_scattered, area.begin, &bytes);
    const uint64_t part = ahead->page_ns > ahead->trip_ns ? SCATTERED_PART_MIN : SCATTERED_PART_MAX;
    const bool is_enough = (bytes + size) * part > area.end - area.begin;
    pxi_map_put (&ahead->n_scattered, area.begin, is_enough ? 0 : bytes + size);
    if (is_enough)
        pxi_ahead_wish (ahead, area);
}

pxi_extent pxi_ahead_miss (pxi_ahead *ahead, const pxi_miss *miss)
{
    if (miss->region->flags & PXI_REGION_FILE)
        return block_of (miss, PXI_PAGE);
    uint64_t size = is_small (miss->region) ? SMALL_WINDOW : PXI_PAGE;
    while (size < PXI_SEGMENT && 2 * size * NS_PER_BYTE <= ahead->trip_ns)
        size *= 2;
    if (!is_small (miss->region) && !miss->count (miss->copy, around (miss, size)))
        note_scattered (ahead, miss, pxi_min (size, SMALL_WINDOW));
    while (size < WINDOW_MAX && miss->count (miss->copy, around (miss, 4 * size)) >= 3 * size)
        size *= 2;
    const pxi_extent window = block_of (miss, size);
    if (size >= PXI_SEGMENT)
        ahead->stream = around (miss, AREA);
    if (size == WINDOW_MAX && miss->earlier_bytes >= STREAM_BYTES)
        pxi_ahead_wish (
            ahead, within (miss->region, window.end,
                           window.end + PXI_SEGMENT_OF (pxi_min (miss->earlier_bytes / 2, AREA))));
    return window;
}

void pxi_ahead_wish (pxi_ahead *ahead, pxi_extent pages)
{
    if (ahead->n_wishes < PXI_WISHES_MAX && pages.begin < pages.end)
        ahead->wishes[ahead->n_wishes++] = pages;
}

bool pxi_ahead_next (pxi_ahead *ahead, size_t n_max, pxi_extent *pages)
{
    if (!ahead->n_wishes)
        return false;
    pxi_extent *last = &ahead->wishes[ahead->n_wishes - 1];
    *pages =
        (pxi_extent){last->begin, pxi_min (PXI_SEGMENT_OF (last->begin) + PXI_SEGMENT, last->end)};
    last->begin = pages->end = pxi_min (pages->end, pages->begin + n_max * PXI_PAGE);
    ahead->n_wishes -= last->begin == last->end;
    return true;
}

/* ---- footprints ------------------------------------------------------------------------------- */

static void begin_call (pxi_footprint *footprint, uint64_t snapshot)
{
    footprint->snapshot = snapshot;
    footprint->n_calls++;
    pxi_use **at = &footprint->uses;
    for (pxi_use *use; (use = *at);) {
        if (use->call + CALLS_KEPT >= footprint->n_calls) {
            at = &use->next;
            continue;
        }
        *at = use->next;
        pxi_map_remove (&footprint->by_address, use->address, NULL);
        free (use);
    }
}

pxi_footprint *pxi_ahead_footprint (pxi_ahead *ahead, const pxi_loop_chunk *chunk)
{
    pxi_footprint *found = ahead->footprints;
    while (found && found->site != chunk->site)
        found = found->next;
    if (!found && (found = malloc (sizeof *found))) {
        *found = (pxi_footprint){.next = ahead->footprints, .site = chunk->site};
        pxi_map_init (&found->by_address, ENTRIES_MAX, 1);
        ahead->footprints = found;
    }
    if (found && found->snapshot < chunk->snapshot)
        begin_call (found, chunk->snapshot);
    return found;
}

void pxi_footprint_add (pxi_footprint *footprint, const pxi_loop_chunk *chunk, uint64_t address,
                        const pxi_region *region)
{
    pxi_use *use = pxi_map_pointer (&footprint->by_address, PXI_SEGMENT_OF (address));
    if (!use) {
        if (!(use = malloc (sizeof *use)) ||
            !pxi_map_put_pointer (&footprint->by_address, PXI_SEGMENT_OF (address), use)) {
            free (use);
            return;
        }
        *use = (pxi_use){.next = footprint->uses, .address = PXI_SEGMENT_OF (address)};
        footprint->uses = use;
    }
    const bool is_first = use->call != footprint->n_calls;
    use->begin = is_small (region) ? 0 : pxi_min (chunk->begin, is_first ? UINT64_MAX : use->begin);
    use->end = is_small (region) ? UINT64_MAX : pxi_max (chunk->end, is_first ? 0 : use->end);
    use->call = use->fetched_call = footprint->n_calls;
}

pxi_fetch_time pxi_footprint_take (const pxi_footprint *footprint, pxi_use *use,
                                   const pxi_loop_chunk *chunk, bool may_defer)
{
    if (use->fetched_call == footprint->n_calls || use->begin >= chunk->end ||
        use->end <= chunk->begin)
        return PXI_FETCH_NEVER;
    if (may_defer && use->end != UINT64_MAX)
        return PXI_FETCH_LATER;
    use->fetched_call = footprint->n_calls;
    return PXI_FETCH_NOW;
}
