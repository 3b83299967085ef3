/* Turns a chunk's changes of its rows and of arrays with PX_MEMORY_ANYWHERE into notes, and undoes them.
 *
 * If the submitter has to validate the result, the notes also name what must still have its value from the snapshot:
 * each changed element, and each row. An item may read its row without changing it, so unchanged rows count too. */
#include "snapshot/sandbox/state.h"

#include <string.h>

#include "base/number.h"
#include "snapshot/result.h"

enum { READ_SIZE_MAX = 1 << 30 };

/* Return whether one of the outputs from `first` on is an array with PX_MEMORY_ANYWHERE that has some of the bytes. */
static bool has_elements (const px_memory *first, pxi_extent bytes)
{
    for (const px_memory *at = first; at->kind != PX_MEMORY_END; at++) {
        if (at->kind == PX_MEMORY_ANYWHERE && bytes.begin < pxi_memory_array (at).end &&
            bytes.end > pxi_memory_array (at).begin)
            return true;
    }
    return false;
}

/* The rows are listed first, because an item may change the pointer to its row. A row that the program could not write
 * is left out: if a part of it changes, the audit stops the chunk. Elements are found only by faults. */
void pxi_outputs_begin (int64_t begin, int64_t end)
{
    area *list = &SANDBOX->rows;
    pxi_extent row;
    list->end = list->begin;
    PXI_EACH_MEMORY (memory, &SANDBOX->loop->def) {
        for (pxi_rows rows = pxi_rows_of (memory, begin, end); pxi_rows_next (&rows, &row);) {
            if (!pxi_audit_is_writable (row))
                continue;
            *(declared_row *)pxi_sandbox_grow (list, sizeof (declared_row)) =
                (declared_row){row, memory};
            if (memory->kind != PX_MEMORY_OWNERS && !has_elements (SANDBOX->loop->def.memory, row))
                pxi_audit_open (row);
        }
    }
}

/* While no block is in use, a pointer is stale padding, or is as dangling as in a local run. */
void pxi_outputs_check_pointers (const void *bytes, size_t size, bool is_output)
{
    const void *pointer = SANDBOX->n_blocks ? pxi_audit_find_pointer (bytes, size) : NULL;
    if (pointer)
        pxi_audit_stop (PXI_STOP_POINTER, is_output ? (uintptr_t)pointer : 0, NULL);
}

void pxi_outputs_note_read (pxi_extent bytes)
{
    for (uintptr_t at = bytes.begin; at < bytes.end; at += READ_SIZE_MAX)
        pxi_sandbox_note (PXI_CHUNK_READ, at, pxi_min (bytes.end - at, READ_SIZE_MAX));
}

void pxi_outputs_note_change (pxi_chunk_note_kind kind, pxi_extent bytes)
{
    const uint8_t *now = (const uint8_t *)bytes.begin, *before = pxi_audit_before (bytes.begin);
    const size_t size = bytes.end - bytes.begin;
    uint8_t *mask = mempcpy (pxi_sandbox_note (kind, bytes.begin, size), now, size);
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

/* Return the part of an extent from `begin` to the end of that page. */
static pxi_extent piece_of (pxi_extent all, uintptr_t begin)
{
    return (pxi_extent){begin, pxi_min (PXI_PAGE_OF (begin) + PXI_PAGE, all.end)};
}

static bool has_changed (pxi_extent piece)
{
    return pxi_audit_find_change (piece) < piece.end;
}

/* ---- rows ------------------------------------------------------------------------------------- */

/* A gap of one block is worth the head of another note. */
enum { BLOCK = 32, BLOCKS = PXI_PAGE / BLOCK };

static bool block_differs (const uint8_t *now, const uint8_t *before)
{
    uint64_t a[BLOCK / sizeof (uint64_t)], b[BLOCK / sizeof (uint64_t)];
    memcpy (a, now, BLOCK);
    memcpy (b, before, BLOCK);
    return (a[0] ^ b[0]) | (a[1] ^ b[1]) | (a[2] ^ b[2]) | (a[3] ^ b[3]);
}

/* A page that has mostly changed is noted whole, so that the worker can cache it. */
static void note_changed_blocks (pxi_extent piece)
{
    const bool is_page = piece.end - piece.begin == PXI_PAGE;
    const uint8_t *now = (const uint8_t *)piece.begin,
                  *before = is_page ? pxi_audit_before (piece.begin) : NULL;
    bool differs[BLOCKS + 1] = {false};
    size_t n = 0;
    for (size_t i = 0; is_page && i < BLOCKS; i++)
        n += differs[i] = block_differs (now + i * BLOCK, before + i * BLOCK);
    if (!is_page || 2 * n > BLOCKS) {
        pxi_outputs_note_change (PXI_CHUNK_CHANGE, piece);
        return;
    }
    for (size_t first = 0, end; first < BLOCKS; first = end + 1) {
        for (end = first; differs[end];)
            end++;
        if (end > first)
            pxi_outputs_note_change (PXI_CHUNK_CHANGE, (pxi_extent){piece.begin + first * BLOCK,
                                                                    piece.begin + end * BLOCK});
    }
}

/* Closing the row restores its whole pages. */
static void collect_row (pxi_extent row, int64_t kind)
{
    if (SANDBOX->chunk.is_validated)
        pxi_outputs_note_read (row);
    if (kind == PX_MEMORY_OWNERS)
        return;
    for (pxi_extent piece = piece_of (row, row.begin); piece.begin < row.end;
         piece = piece_of (row, piece.end)) {
        const size_t size = piece.end - piece.begin;
        if (!has_changed (piece))
            continue;
        pxi_outputs_check_pointers ((const void *)piece.begin, size, true);
        note_changed_blocks (piece);
        if (size < PXI_PAGE)
            pxi_audit_restore (piece);
    }
    pxi_audit_close (row);
}

/* ---- elements --------------------------------------------------------------------------------- */

/* Return the part of a dirty page that lies in an array, which may be empty. */
static pxi_extent part_of (const px_memory *memory, const dirty_page *page)
{
    const pxi_extent array = pxi_memory_array (memory);
    return (pxi_extent){pxi_max (PXI_PAGE_OF (page->written), array.begin),
                        pxi_min (PXI_PAGE_OF (page->written) + PXI_PAGE, array.end)};
}

/* An element that reaches beyond the page is validated as a whole. *last is the previous such element. */
static void note_crossing (uintptr_t element, size_t size, pxi_extent page, uintptr_t *last)
{
    if ((element < page.begin || element + size > page.end) && element != *last) {
        pxi_outputs_note_read ((pxi_extent){element, element + size});
        *last = element;
    }
}

/* Add a note for each run of changed elements. Return whether there is one. */
static bool collect_page (const px_memory *memory, pxi_extent page, uintptr_t *last)
{
    const size_t size = memory->size;
    uintptr_t end = page.begin;
    for (uintptr_t at; (at = pxi_audit_find_change ((pxi_extent){end, page.end})) < page.end;) {
        const uintptr_t first = at - (at - (uintptr_t)memory->address) % size;
        end = first + size;
        while (end < page.end && has_changed ((pxi_extent){end, pxi_min (end + size, page.end)}))
            end += size;
        at = pxi_max (first, page.begin);
        const pxi_element_run run = {at % PXI_PAGE, (uint16_t)(pxi_min (end, page.end) - at)};
        void *note = pxi_sandbox_note (PXI_CHUNK_ELEMENTS, PXI_PAGE_OF (at), sizeof run + run.size);
        memcpy (mempcpy (note, &run, sizeof run), (const void *)at, run.size);
        pxi_outputs_check_pointers ((const void *)at, run.size, true);
        note_crossing (first, size, page, last);
        note_crossing (end - size, size, page, last);
    }
    return end != page.begin;
}

/* A change is undone at once, unless a later array contains it too, and has to validate its own element. */
static void collect_array (const px_memory *memory)
{
    const bool is_restored = !has_elements (memory + 1, pxi_memory_array (memory));
    uintptr_t last = 0;
    EACH_IN (dirty_page, page, &SANDBOX->dirty) {
        const pxi_extent part = part_of (memory, page);
        const bool has_changes = collect_page (memory, part, &last);
        if (has_changes && is_restored)
            pxi_audit_restore (part);
        page->is_kept |= has_changes;
        page->is_restored |= is_restored && part.end == part.begin + PXI_PAGE;
    }
    pxi_outputs_note_checksum ((uintptr_t)memory->address);
}

static void restore_array (const px_memory *memory)
{
    EACH_IN (const dirty_page, page, &SANDBOX->dirty) {
        if (page->is_kept && has_changed (part_of (memory, page)))
            pxi_audit_restore (part_of (memory, page));
    }
}

/* ---- all outputs ------------------------------------------------------------------------------ */

void pxi_outputs_note_checksum (uintptr_t output)
{
    if (SANDBOX->chunk.is_validated)
        pxi_sandbox_note (PXI_CHUNK_CHECKSUM, output, sizeof (uint64_t));
}

void pxi_outputs_collect (void)
{
    const px_loop *def = &SANDBOX->loop->def;
    uintptr_t output = 0;
    PXI_EACH_MEMORY (memory, def) {
        if (memory->kind == PX_MEMORY_ANYWHERE)
            collect_array (memory);
    }
    PXI_EACH_MEMORY (memory, def) {
        if (memory->kind == PX_MEMORY_ANYWHERE &&
            has_elements (memory + 1, pxi_memory_array (memory)))
            restore_array (memory);
    }
    EACH_IN (const declared_row, row, &SANDBOX->rows) {
        output = output ? output : row->bytes.begin;
        collect_row (row->bytes, row->memory->kind);
        if ((uintptr_t)(row + 1) < SANDBOX->rows.end && row[1].memory == row->memory)
            continue;
        pxi_outputs_note_checksum (output);
        output = 0;
    }
}

void pxi_outputs_add_checksums (void)
{
    pxi_chunk_result *result = (pxi_chunk_result *)SANDBOX->result.begin;
    uint64_t sum;
    result->size = SANDBOX->result.end - SANDBOX->result.begin;
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_sum (result, note, &sum));)
        memcpy ((void *)(uintptr_t)(note + 1), &sum, sizeof sum);
}
