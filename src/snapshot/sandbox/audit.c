/* Finds what a chunk has changed. The snapshot is mapped read-only, and the first write to a page records it. After the
 * chunk, these pages are compared with the image. A write alone proves nothing, since locks and reference counts return
 * to their values. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

enum { AHEAD_MAX = 256, FAULTS_PER_STEP = 4096, KEPT_MAX = 8192 };

const pxi_region *pxi_audit_region (uintptr_t address)
{
    const pxi_region *first = SANDBOX->start->regions, *end = first + SANDBOX->start->n_regions;
    while (first < end) {
        const pxi_region *middle = first + (end - first) / 2;
        if (address < middle->begin)
            end = middle;
        else if (address >= middle->end)
            first = middle + 1;
        else
            return middle;
    }
    return NULL;
}

/* Return the protection that the program has for all of an extent, if that lets it write. Else return 0. */
static uint64_t writable (pxi_extent extent)
{
    const pxi_region *region = pxi_audit_region (extent.begin);
    return region && extent.begin < extent.end && extent.end <= region->end &&
                   (region->flags & PROT_WRITE)
               ? region->flags
               : 0;
}

static pxi_extent whole_pages (pxi_extent of)
{
    return (pxi_extent){PAGE_OF (of.begin + PXI_PAGE - 1), PAGE_OF (of.end)};
}

/* Open or close pages. False: the program cannot write to them. */
static bool protect (pxi_extent pages, bool is_open)
{
    const uint64_t protection = writable (pages);
    if (protection)
        NEED (SYS_mprotect, pages.begin, pages.end - pages.begin,
              is_open ? protection : protection & ~(uint64_t)PROT_WRITE);
    return protection != 0;
}

/* Return the end of the ignored memory that contains an address; 0 = it is not ignored. */
static uintptr_t ignored_until (uintptr_t address)
{
    const pxi_snapshot_plan *plan = SANDBOX->plan;
    for (const pxi_extent *at = plan->ignored; at < plan->ignored + plan->n_ignored; at++) {
        if (address >= at->begin && address < at->end)
            return at->end;
    }
    return pxi_owned_find (address).end;
}

void pxi_audit_open_ignored (void)
{
    for (size_t i = 0; i < SANDBOX->plan->n_ignored; i++)
        protect (whole_pages (SANDBOX->plan->ignored[i]), true);
}

bool pxi_audit_is_writable (pxi_extent bytes)
{
    return writable (bytes) != 0;
}

void pxi_audit_open (pxi_extent row)
{
    protect (whole_pages (row), true);
}

void pxi_audit_close (pxi_extent row)
{
    const pxi_extent pages = whole_pages (row);
    if (protect (pages, false))
        NEED (SYS_madvise, pages.begin, pages.end - pages.begin, MADV_DONTNEED);
}

void pxi_audit_watch (pxi_extent array)
{
    const pxi_region *region = SANDBOX->start->regions;
    for (size_t i = 0; i < SANDBOX->start->n_regions; i++)
        protect ((pxi_extent){pxi_max (PAGE_OF (array.begin), region[i].begin),
                              pxi_min (PAGE_OF (array.end + PXI_PAGE - 1), region[i].end)},
                 false);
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
    const pxi_region *region = pxi_audit_region (address);
    const size_t index = self->n_faults;
    if (!region || !protect (self->opened = pages_for (PAGE_OF (address), region), true))
        return false;
    self->n_faults++;
    pxi_item_trace *trace =
        index < TRACED_WRITES && self->item != self->item_end && !ignored_until (address)
            ? &self->writes[index]
            : NULL;
    for (uintptr_t page = self->opened.begin; page < self->opened.end; page += PXI_PAGE)
        *(dirty_page *)pxi_sandbox_grow (&self->dirty, sizeof (dirty_page)) =
            (dirty_page){.written = page == PAGE_OF (address) ? address : page, .trace = trace};
    if (trace)
        pxi_sandbox_trace (trace, context);
    return true;
}

/* ---- changes ---------------------------------------------------------------------------------- */

void pxi_audit_read (void *to, uintptr_t address, size_t size)
{
    if (NEED (SYS_pread64, PXI_SANDBOX_FD_IMAGE, to, size, address) != (long)size)
        pxi_sandbox_need (-EIO);
}

const uint8_t *pxi_audit_before (uintptr_t address)
{
    sandbox *self = SANDBOX;
    const uintptr_t page = PAGE_OF (address);
    if (page != self->old_page)
        pxi_audit_read (self->old_bytes, page, PXI_PAGE);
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
        pxi_extent rest = {PAGE_OF (at->written),
                           PAGE_OF (at->written) + (at->is_restored ? 0 : PXI_PAGE)};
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
        const pxi_extent page = {PAGE_OF (at->written), PAGE_OF (at->written) + PXI_PAGE};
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
    const pxi_loop *loop = SANDBOX->plan->loop;
    pxi_stop stop = {.kind = kind,
                     .address = address,
                     .trace = {.item = pxi_loop_item (loop, SANDBOX->chunk.begin),
                               .end = pxi_loop_item (loop, SANDBOX->chunk.end)}};
    if (trace && trace->n_frames)
        stop.trace = *trace;
    pxi_sandbox_report (&stop);
}
