/* Maps the pages of the snapshot when they are first used. The worker says in which layer of its file each page lies.
 *
 * This code runs when any other page may be missing. So it uses only its own file's code and constants, and the
 * sandbox's state. It calls no function of another library, not even memcpy (). */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <sys/mman.h>

#include "base/number.h"

enum { MAPPED = 1, OPENED = 2, PATCHED = 4, WRITABLE = 8 }; /* the state of a page */
enum { MAPPINGS_MAX = 16384 }; /* a quarter of the usual vm.max_map_count */

typedef struct pxi_sandbox_segment {
    uint16_t layers[PXI_SEGMENT_PAGES];
    uint8_t states[PXI_SEGMENT_PAGES];
    bool is_selected[PXI_SEGMENT_PAGES];
    uintptr_t address;
    struct pxi_sandbox_segment *next; /* in its bucket */
} segment;

/* ---- the worker ------------------------------------------------------------------------------- */

void pxi_sandbox_write (const void *bytes, size_t size)
{
    for (size_t at = 0; at < size;)
        at += (size_t)NEED (SYS_write, PXI_SANDBOX_FD_SOCKET, (const char *)bytes + at, size - at);
}

void pxi_sandbox_read (void *to, size_t size)
{
    for (size_t at = 0, n; at < size; at += n) {
        if (!(n = (size_t)NEED (SYS_read, PXI_SANDBOX_FD_SOCKET, (char *)to + at, size - at)))
            CALL (SYS_exit_group, 0);
    }
}

void pxi_sandbox_request (pxi_chunk_outcome kind)
{
    SANDBOX->request.outcome = kind;
    pxi_sandbox_write (&SANDBOX->request, sizeof SANDBOX->request);
}

/* ---- the table -------------------------------------------------------------------------------- */

const pxi_region *pxi_pager_region (uintptr_t address)
{
    const pxi_sandbox_start *start = SANDBOX->start;
    if (address < PXI_SANDBOX_BEGIN || address >= PXI_SANDBOX_END)
        return pxi_region_find (start->regions, start->n_regions, address);
    return pxi_region_find (address < HEAP_LIMIT ? &start->inherited.heap : &start->inherited.stack,
                            1, address);
}

static segment *segment_at (uintptr_t address)
{
    segment **bucket = &SANDBOX->buckets[address / PXI_SEGMENT % SEGMENT_BUCKETS], *found = *bucket;
    while (found && found->address != PXI_SEGMENT_OF (address))
        found = found->next;
    if (found)
        return found;
    found = pxi_sandbox_grow (&SANDBOX->segments, sizeof *found);
    found->address = PXI_SEGMENT_OF (address);
    found->next = *bucket;
    return *bucket = found;
}

/* Return the layer of a page. If the worker has to be asked, it also fetches the pages up to `end`. */
static unsigned layer_of (segment *in, uintptr_t page, uintptr_t end)
{
    if (!in->layers[PXI_PAGE_INDEX (page)]) {
        const int64_t began_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC);
        SANDBOX->request.pages.begin = page;
        SANDBOX->request.pages.end = pxi_min (end, in->address + PXI_REQUEST_BYTES_MAX);
        pxi_sandbox_request (PXI_SANDBOX_NEEDS_PAGES);
        pxi_sandbox_read (in->layers, sizeof in->layers);
        SANDBOX->work_offset_ns -= pxi_sandbox_clock_ns (CLOCK_MONOTONIC) - began_ns;
    }
    const unsigned layer = in->layers[PXI_PAGE_INDEX (page)];
    return layer ? layer : PXI_LAYER_UNREADABLE;
}

/* ---- mappings --------------------------------------------------------------------------------- */

static bool is_in_base (uintptr_t page)
{
    const pxi_extent *at = SANDBOX->start->base, *end = at + PXI_BASE_EXTENTS;
    while (at < end && (page < at->begin || page >= at->end))
        at++;
    return at < end;
}

/* Scattered pages are a mapping each. Those that equal the snapshot can be mapped again. */
static void unmap_clean_pages (void)
{
    EACH_IN (segment, at, &SANDBOX->segments) {
        for (size_t first = 0, end; first < PXI_SEGMENT_PAGES; first = end + 1) {
            for (end = first; end < PXI_SEGMENT_PAGES && at->states[end] == MAPPED &&
                              !is_in_base (at->address + end * PXI_PAGE);)
                at->states[end++] = 0;
            if (end > first)
                NEED (SYS_munmap, at->address + first * PXI_PAGE, (end - first) * PXI_PAGE);
        }
    }
    SANDBOX->n_mappings = 0;
}

static bool can_join (const segment *in, const pxi_region *region, uintptr_t page, unsigned layer)
{
    return PXI_SEGMENT_OF (page) == in->address && page >= region->begin && page < region->end &&
           !in->states[PXI_PAGE_INDEX (page)] && in->layers[PXI_PAGE_INDEX (page)] == layer;
}

/* Return whether the kernel merges a new mapping with this neighbouring page. */
static bool merges (const pxi_region *region, uintptr_t page, unsigned layer)
{
    const segment *in = page >= region->begin && page < region->end ? segment_at (page) : NULL;
    return in && in->states[PXI_PAGE_INDEX (page)] == MAPPED &&
           in->layers[PXI_PAGE_INDEX (page)] == layer;
}

/* Map a page with all its neighbours in the same layer. */
static void map_run (segment *in, const pxi_region *region, uintptr_t page, unsigned layer)
{
    uintptr_t begin = page, end = page;
    for (; can_join (in, region, begin - PXI_PAGE, layer); begin -= PXI_PAGE)
        in->states[PXI_PAGE_INDEX (begin - PXI_PAGE)] = MAPPED;
    for (; can_join (in, region, end, layer); end += PXI_PAGE)
        in->states[PXI_PAGE_INDEX (end)] = MAPPED;
    NEED (SYS_mmap, begin, end - begin, region->flags & (PROT_READ | PROT_EXEC),
          MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, PXI_SANDBOX_FD_IMAGE,
          pxi_layer_offset (layer, begin));
    const unsigned n_merged =
        merges (region, begin - PXI_PAGE, layer) + merges (region, end, layer);
    SANDBOX->n_mappings = pxi_above (SANDBOX->n_mappings + 1, n_merged);
}

bool pxi_pager_map (pxi_extent bytes)
{
    const pxi_region *region = pxi_pager_region (bytes.begin);
    const uintptr_t end = PXI_PAGE_OF (bytes.end + PXI_PAGE - 1);
    if (!region || !(region->flags & PROT_READ) || bytes.end > region->end)
        return false;
    if (SANDBOX->n_mappings > MAPPINGS_MAX)
        unmap_clean_pages ();
    for (uintptr_t page = PXI_PAGE_OF (bytes.begin); page < end; page += PXI_PAGE) {
        segment *in = segment_at (page);
        const unsigned layer = layer_of (in, page, end);
        if (layer == PXI_LAYER_UNREADABLE)
            return false;
        if (!in->states[PXI_PAGE_INDEX (page)])
            map_run (in, region, page, layer);
    }
    return true;
}

void pxi_pager_mark (pxi_extent bytes, pxi_page_use use)
{
    for (uintptr_t page = PXI_PAGE_OF (bytes.begin); page < bytes.end; page += PXI_PAGE) {
        uint8_t *state = &segment_at (page)->states[PXI_PAGE_INDEX (page)];
        *state = use == PXI_PAGES_RESTORED ? *state & PATCHED : *state;
        *state = use == PXI_PAGES_CLOSED ? *state & ~WRITABLE : *state;
        *state |= MAPPED | (use == PXI_PAGES_OPENED    ? OPENED | WRITABLE
                            : use == PXI_PAGES_PATCHED ? PATCHED
                                                       : 0);
    }
}

bool pxi_pager_is_mapped (uintptr_t address)
{
    return segment_at (address)->states[PXI_PAGE_INDEX (address)] || is_in_base (address);
}

void pxi_pager_select (pxi_extent bytes, bool is_selected)
{
    for (uintptr_t page = PXI_PAGE_OF (bytes.begin); page < bytes.end && bytes.begin < bytes.end;
         page += PXI_PAGE)
        segment_at (page)->is_selected[PXI_PAGE_INDEX (page)] = is_selected;
}

void pxi_pager_hide (bool is_hidden)
{
    EACH_IN (const segment, at, &SANDBOX->segments) {
        for (size_t first = 0, end; first < PXI_SEGMENT_PAGES; first = end) {
            const uintptr_t begin = at->address + first * PXI_PAGE;
            const uint8_t state = at->states[first];
            const pxi_region *region =
                state && at->is_selected[first] ? pxi_pager_region (begin) : NULL;
            for (end = first + 1; region && end < PXI_SEGMENT_PAGES && at->is_selected[end] &&
                                  at->states[end] == state &&
                                  at->address + end * PXI_PAGE < region->end;)
                end++;
            const uint64_t allowed = PROT_READ | PROT_EXEC | (state & WRITABLE ? PROT_WRITE : 0);
            if (region)
                NEED (SYS_mprotect, begin, (end - first) * PXI_PAGE,
                      is_hidden ? PROT_NONE : region->flags & allowed);
        }
    }
}

void pxi_pager_read (void *to, uintptr_t address, size_t size)
{
    for (size_t at = 0, n; at < size; at += n) {
        const uintptr_t page = PXI_PAGE_OF (address + at);
        const unsigned layer = layer_of (segment_at (page), page, page + PXI_PAGE);
        /* No program has the page at 0, so it is a hole. */
        const int64_t offset =
            layer == PXI_LAYER_UNREADABLE ? 0 : pxi_layer_offset (layer, address + at);
        n = pxi_min (size - at, page + PXI_PAGE - (address + at));
        if (NEED (SYS_pread64, PXI_SANDBOX_FD_IMAGE, (char *)to + at, n, offset) != (long)n)
            pxi_sandbox_need (-EIO);
    }
}

void pxi_pager_each_opened (void (*visit) (void *context, pxi_extent pages), void *context)
{
    EACH_IN (const segment, at, &SANDBOX->segments) {
        for (size_t first = 0, end; first < PXI_SEGMENT_PAGES; first = end + 1) {
            for (end = first; end < PXI_SEGMENT_PAGES && (at->states[end] & OPENED);)
                end++;
            if (end > first)
                visit (context,
                       (pxi_extent){at->address + first * PXI_PAGE, at->address + end * PXI_PAGE});
        }
    }
}
