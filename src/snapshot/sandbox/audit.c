/* Finds what a chunk has changed. The snapshot is mapped read-only, and the first write to a page records it. After the
 * chunk, these pages are compared with the image. A write alone proves nothing, since locks and reference counts return
 * to their values. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

#define PAGE_OF(address) ((address) & -(uintptr_t)PXI_PAGE)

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

/* The unwinder itself writes to ignored memory, while it holds its locks. */
bool pxi_audit_fault (uintptr_t address, const ucontext_t *context)
{
    sandbox *self = SANDBOX;
    const size_t index = (self->dirty.end - self->dirty.begin) / sizeof address;
    if (!protect ((pxi_extent){PAGE_OF (address), PAGE_OF (address) + PXI_PAGE}, true))
        return false;
    *(uintptr_t *)pxi_sandbox_grow (&self->dirty, sizeof address) = address;
    if (index < TRACED_WRITES)
        self->writes[index].n_frames = 0;
    if (index < TRACED_WRITES && self->item != self->item_end && !ignored_until (address))
        pxi_sandbox_trace (&self->writes[index], context);
    return true;
}

/* ---- outputs ---------------------------------------------------------------------------------- */

static pxi_rows rows_of_chunk (void)
{
    return pxi_loop_rows (SANDBOX->plan->loop, SANDBOX->chunk.begin, SANDBOX->chunk.end);
}

/* Pages that belong wholly to the chunk need no faults. */
void pxi_audit_begin (void)
{
    pxi_extent row;
    for (pxi_rows rows = rows_of_chunk (); pxi_rows_next (&rows, &row);) {
        if (writable (row))
            protect (whole_pages (row), true);
    }
}

static void read_image (uint8_t *to, uintptr_t address, size_t size)
{
    if (NEED (SYS_pread64, PXI_SANDBOX_FD_IMAGE, to, size, address) != (long)size)
        pxi_sandbox_need (-EIO);
}

static _Noreturn void stop_at (pxi_stop_kind kind, uintptr_t address, const pxi_item_trace *trace)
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

void pxi_audit_pointers (const void *bytes, size_t size, uintptr_t output)
{
    const area *heap = &SANDBOX->heap;
    uintptr_t word;
    for (size_t at = -(uintptr_t)bytes % sizeof word; SANDBOX->n_blocks && at + sizeof word <= size;
         at += sizeof word) {
        memcpy (&word, (const char *)bytes + at, sizeof word);
        if (word > heap->begin && word < heap->end)
            stop_at (PXI_STOP_POINTER, output ? output + at : 0, NULL);
    }
}

static void note_change (const uint8_t *now, const uint8_t *before, size_t size)
{
    pxi_audit_pointers (now, size, (uintptr_t)now);
    uint8_t *mask = mempcpy (pxi_sandbox_note (PXI_CHUNK_CHANGE, (uintptr_t)now, size), now, size);
    for (size_t at = 0; at < size; at += 8) {
        uint64_t a = 0, b = 0;
        if (at + 8 <= size) {
            memcpy (&a, now + at, 8);
            memcpy (&b, before + at, 8);
        } else {
            memcpy (&a, now + at, size - at);
            memcpy (&b, before + at, size - at);
        }
        /* Set the top bit of each byte that differs, and gather these bits. */
        const uint64_t low = UINT64_C (0x7f7f7f7f7f7f7f7f), differs = a ^ b;
        const uint64_t tops = (((differs & low) + low) | differs) & ~low;
        *mask++ = (uint8_t)((tops >> 7) * UINT64_C (0x0102040810204080) >> 56);
    }
}

/* A row that the program could not write is skipped. If a part of it has changed, the chunk stops below. */
static void collect (pxi_extent row, bool is_sent)
{
    uint8_t before[PXI_PAGE];
    const pxi_extent inner = whole_pages (row);
    if (!writable (row))
        return;
    for (uintptr_t at = row.begin, end; at < row.end; at = end) {
        end = pxi_min (PAGE_OF (at) + PXI_PAGE, row.end);
        read_image (before, at, end - at);
        if (!memcmp ((void *)at, before, end - at))
            continue;
        if (is_sent)
            note_change ((const uint8_t *)at, before, end - at);
        if (end - at < PXI_PAGE)
            memcpy ((void *)at, before, end - at);
    }
    if (protect (inner, false))
        NEED (SYS_madvise, inner.begin, inner.end - inner.begin, MADV_DONTNEED);
}

/* ---- everything else -------------------------------------------------------------------------- */

/* The first write to the page explains the change if it was near it. */
static void check_page (uintptr_t written, const pxi_item_trace *trace)
{
    enum { NEAR = 256 };
    uint8_t before[PXI_PAGE];
    const uintptr_t page = PAGE_OF (written);
    const uint8_t *now = (const uint8_t *)page;
    read_image (before, page, PXI_PAGE);
    for (uintptr_t at = 0; at < PXI_PAGE && memcmp (now + at, before + at, PXI_PAGE - at) != 0;) {
        while (now[at] == before[at])
            at++;
        const uintptr_t end = ignored_until (page + at);
        if (!end)
            stop_at (PXI_STOP_WRITE, page + at,
                     page + at + NEAR - written < 2 * NEAR ? trace : NULL);
        at = end - page;
    }
}

/* Checking may itself bind a function, which adds a page. */
void pxi_audit_end (void)
{
    sandbox *self = SANDBOX;
    const uintptr_t *written = (const uintptr_t *)self->dirty.begin;
    volatile const uintptr_t *end = &self->dirty.end;
    pxi_extent row;
    for (pxi_rows rows = rows_of_chunk (); pxi_rows_next (&rows, &row);)
        collect (row, rows.memory->kind != PX_MEMORY_OBJECTS);
    for (size_t i = 0; (uintptr_t)(written + i) < *end; i++) {
        check_page (written[i], i < TRACED_WRITES ? &self->writes[i] : NULL);
        protect ((pxi_extent){PAGE_OF (written[i]), PAGE_OF (written[i]) + PXI_PAGE}, false);
    }
    self->dirty.end = self->dirty.begin;
}
