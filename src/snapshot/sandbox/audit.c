/* Finds what a chunk has changed. The snapshot is mapped read-only, and the first write to a page records it. After the
 * chunk, these pages are compared with the image. A write alone proves nothing, since locks and reference counts return
 * to their values. */
#include "snapshot/sandbox/state.h"

#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

enum { AHEAD_MAX = 256, FAULTS_PER_STEP = 4096, KEPT_MAX = 8192 };

/* Return the protection that the program has for all of an extent, if that lets it write. Else return 0. */
static uint64_t writable (pxi_extent extent)
{
    const pxi_region *region = pxi_pager_region (extent.begin);
    return region && extent.begin < extent.end && extent.end <= region->end &&
                   (region->flags & PROT_WRITE)
               ? region->flags
               : 0;
}

static pxi_extent whole_pages (pxi_extent of)
{
    return (pxi_extent){PXI_PAGE_OF (of.begin + PXI_PAGE - 1), PXI_PAGE_OF (of.end)};
}

/* Open or close pages. False: the program cannot write to them. */
static bool protect (pxi_extent pages, bool is_open)
{
    const uint64_t protection = writable (pages);
    if (!protection || !pxi_pager_map (pages))
        return false;
    NEED (SYS_mprotect, pages.begin, pages.end - pages.begin,
          is_open ? protection : protection & ~(uint64_t)PROT_WRITE);
    pxi_pager_mark (pages, is_open ? PXI_PAGES_OPENED : PXI_PAGES_CLOSED);
    return true;
}

/* The scratch memory of an enclosing loop does not count, because its item may read that afterwards. */
static pxi_extent find_scratch (uintptr_t address)
{
    const pxi_snapshot_plan *plan = SANDBOX->plan;
    for (const pxi_extent *at = plan->ignored; at < plan->ignored + plan->n_ignored; at++) {
        if (address >= at->begin && address < at->end)
            return *at;
    }
    PXI_EACH_MEMORY (at, &SANDBOX->loop->def) {
        if (at->kind == PX_MEMORY_SCRATCH && address - (uintptr_t)at->address < at->size)
            return (pxi_extent){(uintptr_t)at->address, (uintptr_t)at->address + at->size};
    }
    return (pxi_extent){0, 0};
}

/* Return the scratch memory around an address, or zeros. It contains no output whose changes are found by faults. */
static pxi_extent ignored_around (uintptr_t address)
{
    const px_loop *def = &SANDBOX->loop->def;
    pxi_extent found = find_scratch (address), output;
    PXI_EACH_MEMORY (at, def) {
        pxi_rows rows = pxi_rows_of (at, def->begin, def->end);
        if (at->kind == PX_MEMORY_ANYWHERE)
            output = pxi_memory_array (at);
        else if (at->kind != PX_MEMORY_OWNERS || !pxi_rows_next (&rows, &output))
            continue;
        if (output.end <= address)
            found.begin = pxi_max (found.begin, output.end);
        else
            found.end = pxi_min (found.end, output.begin);
    }
    return found.end > address ? found : (pxi_extent){0, 0};
}

/* Return the end of the ignored memory that contains an address; 0 = it is not ignored. */
static uintptr_t ignored_until (uintptr_t address)
{
    const uintptr_t end = ignored_around (address).end;
    return end ? end : pxi_owned_find (address).end;
}

/* Open ignored pages for good. Large blocks keep the number of mappings low. False: the page has other memory too. */
static bool open_ignored (uintptr_t address)
{
    enum { SMALL_BLOCK = 8 * PXI_PAGE, BLOCKS_MAX = 1024 };
    const pxi_extent all = whole_pages (ignored_around (address));
    const uintptr_t block =
        all.end - all.begin > (size_t)BLOCKS_MAX * SMALL_BLOCK ? PXI_SEGMENT : SMALL_BLOCK;
    return address >= all.begin && address < all.end &&
           protect ((pxi_extent){pxi_max (address & -block, all.begin),
                                 pxi_min ((address & -block) + block, all.end)},
                    true);
}

bool pxi_audit_is_writable (pxi_extent bytes)
{
    return writable (bytes) && pxi_pager_map (bytes);
}

void pxi_audit_open (pxi_extent row)
{
    protect (whole_pages (row), true);
}

void pxi_audit_close (pxi_extent row)
{
    const pxi_extent pages = whole_pages (row);
    if (!protect (pages, false))
        return;
    NEED (SYS_madvise, pages.begin, pages.end - pages.begin, MADV_DONTNEED);
    pxi_pager_mark (pages, PXI_PAGES_RESTORED);
}

/* ---- faults ----------------------------------------------------------------------------------- */

/* Return the pages to open at a fault. Sequential writes open more and more pages ahead. Each scattered write splits a
 * mapping, so blocks grow with the number of faults, and the sandbox stays below vm.max_map_count. */
static pxi_extent pages_for (uintptr_t page, const pxi_region *region)
{
    const sandbox *self = SANDBOX;
    const uintptr_t block = (uintptr_t)PXI_PAGE
                            << 2 * pxi_above (self->n_faults / FAULTS_PER_STEP, 1);
    const uintptr_t begin = page & -block;
    uintptr_t end = begin + block;
    if (page == self->opened.end && self->n_faults >= TRACED_WRITES)
        end = pxi_max (
            end, page + pxi_min (2 * (page - self->opened.begin), (size_t)AHEAD_MAX * PXI_PAGE));
    return (pxi_extent){pxi_max (begin, region->begin), pxi_min (end, region->end)};
}

/* The unwinder itself writes to ignored memory, while it holds its locks. */
bool pxi_audit_fault (uintptr_t address, const ucontext_t *context)
{
    sandbox *self = SANDBOX;
    const pxi_region *region = pxi_pager_region (address);
    const size_t index = self->n_faults;
    const pxi_extent own = {PXI_PAGE_OF (address), PXI_PAGE_OF (address) + PXI_PAGE};
    if (!region || open_ignored (address))
        return region != NULL;
    if (!protect (self->opened = pages_for (own.begin, region), true) &&
        !protect (self->opened = own, true))
        return false;
    self->n_faults++;
    pxi_item_trace *trace =
        index < TRACED_WRITES && self->item != self->item_end && !ignored_until (address)
            ? &self->writes[index]
            : NULL;
    for (uintptr_t page = self->opened.begin; page < self->opened.end; page += PXI_PAGE)
        *(dirty_page *)pxi_sandbox_grow (&self->dirty, sizeof (dirty_page)) =
            (dirty_page){.written = page == PXI_PAGE_OF (address) ? address : page, .trace = trace};
    if (trace)
        pxi_sandbox_trace (trace, context);
    return true;
}

/* ---- changes ---------------------------------------------------------------------------------- */

const uint8_t *pxi_audit_before (uintptr_t address)
{
    sandbox *self = SANDBOX;
    const uintptr_t page = PXI_PAGE_OF (address);
    if (page != self->old_page)
        pxi_pager_read (self->old_bytes, page, PXI_PAGE);
    self->old_page = page;
    return self->old_bytes + (address - page);
}

uintptr_t pxi_audit_find_change (pxi_extent piece)
{
    enum { BLOCK = 256 };
    if (piece.begin >= piece.end)
        return piece.end;
    const uint8_t *now = (const uint8_t *)piece.begin, *before = pxi_audit_before (piece.begin);
    const size_t size = piece.end - piece.begin;
    size_t at = 0;
    while (at + BLOCK <= size && now[at] == before[at] && !memcmp (now + at, before + at, BLOCK))
        at += BLOCK;
    for (uint64_t a, b; at + sizeof a <= size; at += sizeof a) {
        memcpy (&a, now + at, sizeof a);
        memcpy (&b, before + at, sizeof b);
        if (a != b)
            return piece.begin + at + (size_t)__builtin_ctzl (a ^ b) / 8;
    }
    while (at < size && now[at] == before[at])
        at++;
    return piece.begin + at;
}

void pxi_audit_restore (pxi_extent piece)
{
    memcpy ((void *)piece.begin, pxi_audit_before (piece.begin), piece.end - piece.begin);
}

/* The first write to a page explains a change if it was near it. Visiting may itself bind a function, which adds a
 * page to the list. */
void pxi_audit_each_change (pxi_change_fn *visit)
{
    enum { NEAR = 256 };
    EACH_IN (dirty_page, at, &SANDBOX->dirty) {
        pxi_extent rest = {PXI_PAGE_OF (at->written),
                           PXI_PAGE_OF (at->written) + (at->is_restored ? 0 : PXI_PAGE)};
        at->is_restored = false;
        while ((rest.begin = pxi_audit_find_change (rest)) < rest.end) {
            const uintptr_t end = ignored_until (rest.begin);
            const bool is_near = rest.begin + NEAR - at->written < 2 * NEAR;
            rest.begin = end ? end : visit (rest, is_near ? at->trace : NULL);
        }
    }
}

/* Pages that equal the snapshot give their memory back, so a sandbox does not grow with each chunk. */
void pxi_audit_reset (void)
{
    sandbox *self = SANDBOX;
    dirty_page *const first = (dirty_page *)self->dirty.begin, *kept = first;
    pxi_extent equal = {0, 0};
    EACH_IN (const dirty_page, at, &self->dirty) {
        const pxi_extent page = {PXI_PAGE_OF (at->written), PXI_PAGE_OF (at->written) + PXI_PAGE};
        if (at->is_kept && kept < first + KEPT_MAX) {
            *kept++ = (dirty_page){.written = page.begin};
        } else if (pxi_audit_find_change (page) < page.end) {
            protect (page, false);
        } else if (page.begin == equal.end && writable ((pxi_extent){equal.begin, page.end})) {
            equal.end = page.end;
        } else {
            pxi_audit_close (equal);
            equal = page;
        }
    }
    pxi_audit_close (equal);
    self->dirty.end = (uintptr_t)kept;
    self->n_faults = 0;
}

/* ---- stops ------------------------------------------------------------------------------------ */

const void *pxi_audit_find_pointer (const void *bytes, size_t size)
{
    const area *heap = &SANDBOX->heap;
    uintptr_t word;
    for (size_t at = -(uintptr_t)bytes % sizeof word; at + sizeof word <= size; at += sizeof word) {
        memcpy (&word, (const char *)bytes + at, sizeof word);
        if (word > heap->begin && word <= heap->end)
            return (const char *)bytes + at;
    }
    return NULL;
}

void pxi_audit_stop (pxi_stop_kind kind, uintptr_t address, const pxi_item_trace *trace)
{
    const pxi_loop *loop = SANDBOX->loop;
    pxi_stop stop = {.kind = kind,
                     .address = address,
                     .trace = {.item = pxi_loop_item (loop, SANDBOX->chunk.begin),
                               .end = pxi_loop_item (loop, SANDBOX->chunk.end)}};
    if (trace && trace->n_frames)
        stop.trace = *trace;
    pxi_sandbox_report (&stop);
}
