/* A miss fetches more pages the more of their neighbours are present, so a run of pages in either direction needs few
 * round trips, and a single page costs only itself. Misses that are scattered over an area fetch all of it once their
 * round trips have cost about as much as that will. */
#include "snapshot/worker/ahead.h"

#include <stdlib.h>
#include <string.h>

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
    /* The submitter pays for the misses of all hosts, but for a relayed segment only once. So after a few scattered
     * misses, each fetches its segment, if the table is small. */
    RELAYED_MISSES = 4,
    GUESSED_BYTES_MAX = 16 * PXI_SEGMENT,
    NEIGHBOURS_MIN =
        2, /* pages near a miss, as in the rows of a stencil, that are worth a small window */
    LOST_PIECES_MAX = 2,
    TIMED_PAGES_MIN = 16,
    STREAM_BYTES = 8 * PXI_SEGMENT,
    CALLS_KEPT = 2, /* for a loop that alternates between two grids */
};

#define GUESSED_NS_MAX UINT64_C (3000000000)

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

bool pxi_ahead_relays (const pxi_ahead *ahead)
{
    return ahead->n_workers >= PXI_CROWD_MIN && ahead->n_lost_pieces < LOST_PIECES_MAX;
}

size_t pxi_ahead_pages_in (const pxi_ahead *ahead, uint64_t duration_ns, size_t n_max)
{
    const size_t n = ahead->page_ns ? duration_ns / ahead->page_ns : 0;
    return pxi_min (pxi_max (n, pxi_ahead_relays (ahead) ? PXI_SEGMENT_PAGES : TIMED_PAGES_MIN),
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

/* Return whether to fetch the whole segment at once. */
static bool note_scattered (pxi_ahead *ahead, const pxi_miss *miss, uint64_t size)
{
    const pxi_extent area = block_of (miss, AREA);
    uint64_t bytes = 0;
    pxi_map_get (&ahead->n_scattered, area.begin, &bytes);
    const uint64_t part = ahead->page_ns > ahead->trip_ns ? SCATTERED_PART_MIN : SCATTERED_PART_MAX;
    const bool is_enough = (bytes + size) * part > area.end - area.begin;
    pxi_map_put (&ahead->n_scattered, area.begin, is_enough ? 0 : bytes + size);
    if (is_enough)
        pxi_ahead_wish (ahead, area);
    const bool guesses =
        pxi_ahead_relays (ahead) && bytes >= RELAYED_MISSES * size &&
        miss->region->end - miss->region->begin <= 2 * (uint64_t)GUESSED_BYTES_MAX &&
        ahead->guessed_bytes < GUESSED_BYTES_MAX &&
        ahead->guessed_bytes / PXI_PAGE * ahead->page_ns < GUESSED_NS_MAX;
    ahead->guessed_bytes += guesses ? PXI_SEGMENT : 0;
    return guesses;
}

/* If a range of a warm loop moves a little, the pages beside it are no long run yet. */
static uint64_t window_max (const pxi_ahead *ahead, const pxi_miss *miss)
{
    return pxi_ahead_relays (ahead) && miss->is_warm
               ? pxi_min (pxi_max (miss->n_earlier * SMALL_WINDOW, 2 * SMALL_WINDOW), WINDOW_MAX)
               : WINDOW_MAX;
}

/* With more workers, the range of each is shorter. */
static uint64_t stream_radius (const pxi_ahead *ahead)
{
    return pxi_ahead_relays (ahead) ? PXI_SEGMENT_OF (AREA / ahead->n_workers) : AREA;
}

/* Hosts that relay pages choose equal windows, so that one can follow another (spread.h). Pages that change between
 * calls are not worth a large guess. */
pxi_extent pxi_ahead_miss (pxi_ahead *ahead, const pxi_miss *miss)
{
    if (miss->region->flags & PXI_REGION_FILE)
        return block_of (miss, PXI_PAGE);
    uint64_t size = is_small (miss->region) || miss->has_changed ? SMALL_WINDOW : PXI_PAGE;
    while (!pxi_ahead_relays (ahead) && size < PXI_SEGMENT &&
           2 * size * NS_PER_BYTE <= ahead->trip_ns)
        size *= 2;
    if (!is_small (miss->region) && !miss->has_changed &&
        !miss->count (miss->copy, around (miss, size)) &&
        note_scattered (ahead, miss, pxi_min (size, SMALL_WINDOW)))
        return block_of (miss, PXI_SEGMENT);
    if (pxi_ahead_relays (ahead) &&
        miss->count (miss->copy, around (miss, SMALL_WINDOW)) >= NEIGHBOURS_MIN * PXI_PAGE)
        size = SMALL_WINDOW;
    while (size < window_max (ahead, miss) &&
           miss->count (miss->copy, around (miss, 4 * size)) >= 3 * size)
        size *= 2;
    const pxi_extent window = block_of (miss, size);
    if (size >= PXI_SEGMENT)
        ahead->stream = around (miss, stream_radius (ahead));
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
            for (size_t i = 0; i < PXI_SEGMENT_BLOCKS; i++)
                use->n_trusted[i] -= use->n_trusted[i] > 0;
            at = &use->next;
            continue;
        }
        *at = use->next;
        pxi_map_remove (&footprint->by_address, use->address, NULL);
        free (use);
    }
}

pxi_footprint *pxi_ahead_find_footprint (const pxi_ahead *ahead, uint64_t site)
{
    pxi_footprint *found = ahead->footprints;
    while (found && found->site != site)
        found = found->next;
    return found;
}

pxi_footprint *pxi_ahead_footprint (pxi_ahead *ahead, const pxi_loop_chunk *chunk)
{
    pxi_footprint *found = pxi_ahead_find_footprint (ahead, chunk->site);
    if (!found && (found = malloc (sizeof *found))) {
        *found = (pxi_footprint){.next = ahead->footprints, .site = chunk->site};
        pxi_map_init (&found->by_address, ENTRIES_MAX, 1);
        ahead->footprints = found;
    }
    if (found && found->snapshot < chunk->snapshot)
        begin_call (found, chunk->snapshot);
    return found;
}

void pxi_use_touch (pxi_use *use, uint64_t address)
{
    use->n_trusted[address % PXI_SEGMENT / PXI_BLOCK] = CALLS_KEPT + 1;
}

/* All blocks of a new segment count in this call, since other loops may have found them useful. */
pxi_use *pxi_footprint_add (pxi_footprint *footprint, const pxi_loop_chunk *chunk, uint64_t address,
                            const pxi_region *region)
{
    pxi_use *use = pxi_map_pointer (&footprint->by_address, PXI_SEGMENT_OF (address));
    if (!use) {
        if (!(use = malloc (sizeof *use)) ||
            !pxi_map_put_pointer (&footprint->by_address, PXI_SEGMENT_OF (address), use)) {
            free (use);
            return NULL;
        }
        *use = (pxi_use){.next = footprint->uses, .address = PXI_SEGMENT_OF (address)};
        memset (use->n_trusted, 1, sizeof use->n_trusted);
        footprint->uses = use;
    }
    const bool is_first = use->call != footprint->n_calls;
    use->begin = is_small (region) ? 0 : pxi_min (chunk->begin, is_first ? UINT64_MAX : use->begin);
    use->end = is_small (region) ? UINT64_MAX : pxi_max (chunk->end, is_first ? 0 : use->end);
    use->call = use->fetched_call = footprint->n_calls;
    pxi_use_touch (use, address);
    return use;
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
