/* Turns a chunk's changes of its rows and of arrays with PX_MEMORY_ANYWHERE into notes, and undoes them.
 *
 * If the submitter has to validate the result, the notes also name what must still have its value from the snapshot:
 * each changed element, and each row. An item may read its row without changing it, so unchanged rows count too. */
#include "snapshot/sandbox/state.h"

#include <string.h>

#include "base/number.h"
#include "snapshot/result.h"

enum { ROW_NOTE_MAX = 1 << 30 };

typedef struct declared_row {
    pxi_extent bytes;
    const px_memory *memory;
} declared_row;

/* The rows are listed first, because an item may change the pointer to its row. A row that the program could not write
 * is left out: if a part of it changes, the audit stops the chunk. */
void pxi_outputs_begin (int64_t begin, int64_t end)
{
    area *list = &SANDBOX->rows;
    pxi_extent row;
    list->end = list->begin;
    PXI_EACH_MEMORY (memory, &SANDBOX->plan->loop->def) {
        if (memory->kind == PX_MEMORY_ANYWHERE)
            pxi_audit_watch (pxi_memory_array (memory));
        for (pxi_rows rows = pxi_rows_of (memory, begin, end); pxi_rows_next (&rows, &row);) {
            if (pxi_audit_is_writable (row))
                *(declared_row *)pxi_sandbox_grow (list, sizeof (declared_row)) =
                    (declared_row){row, memory};
        }
    }
    EACH_IN (declared_row, at, list) {
        if (at->memory->kind != PX_MEMORY_OWNERS)
            pxi_audit_open (at->bytes);
    }
}

/* While no block is in use, a pointer is stale padding, or is as dangling as in a local run. But px_loop.isolate moves
 * objects to the heap, and px_loop.pack then frees them. */
void pxi_outputs_check_pointers (const void *bytes, size_t size, bool is_output)
{
    const px_loop *def = &SANDBOX->plan->loop->def;
    const bool may_point =
        SANDBOX->n_blocks || (is_output && pxi_loop_declares (def, PX_MEMORY_OBJECTS));
    const void *pointer = may_point ? pxi_audit_find_pointer (bytes, size) : NULL;
    if (pointer)
        pxi_audit_stop (PXI_STOP_POINTER, is_output ? (uintptr_t)pointer : 0, NULL);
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
    return (pxi_extent){begin, pxi_min (PAGE_OF (begin) + PXI_PAGE, all.end)};
}

static bool has_changed (pxi_extent piece)
{
    return pxi_audit_find_change (piece) < piece.end;
}

/* ---- rows ------------------------------------------------------------------------------------- */

/* Closing the row restores its whole pages. */
static void collect_row (pxi_extent row, int64_t kind)
{
    for (uintptr_t at = row.begin; SANDBOX->chunk.is_validated && at < row.end; at += ROW_NOTE_MAX)
        pxi_sandbox_note (PXI_CHUNK_ROW, at, pxi_min (row.end - at, ROW_NOTE_MAX));
    if (kind == PX_MEMORY_OWNERS)
        return;
    for (pxi_extent piece = piece_of (row, row.begin); piece.begin < row.end;
         piece = piece_of (row, piece.end)) {
        const size_t size = piece.end - piece.begin;
        if (!has_changed (piece))
            continue;
        if (kind != PX_MEMORY_OBJECTS) {
            pxi_outputs_check_pointers ((const void *)piece.begin, size, true);
            pxi_outputs_note_change (PXI_CHUNK_CHANGE, piece);
        }
        if (size < PXI_PAGE)
            pxi_audit_restore (piece);
    }
    pxi_audit_close (row);
}

/* ---- elements --------------------------------------------------------------------------------- */

/* Elements are restored at once, so one that lies on several pages is found only once. */
static void note_elements (pxi_extent elements)
{
    pxi_outputs_check_pointers ((const void *)elements.begin, elements.end - elements.begin, true);
    for (pxi_extent piece = piece_of (elements, elements.begin); piece.begin < elements.end;
         piece = piece_of (elements, piece.end)) {
        const pxi_element_run run = {piece.begin % PXI_PAGE, (uint16_t)(piece.end - piece.begin)};
        uint8_t *flips = mempcpy (
            pxi_sandbox_note (PXI_CHUNK_ELEMENTS, PAGE_OF (piece.begin), sizeof run + run.size),
            &run, sizeof run);
        memcpy (flips, (const void *)piece.begin, run.size);
        pxi_flip_bits (flips, pxi_audit_before (piece.begin), run.size);
        if (has_changed (piece))
            pxi_audit_restore (piece);
    }
}

static void collect_page (const px_memory *memory, pxi_extent page)
{
    const uintptr_t array = (uintptr_t)memory->address;
    while ((page.begin = pxi_audit_find_change (page)) < page.end) {
        const uintptr_t first = page.begin - (page.begin - array) % memory->size;
        uintptr_t end = first + memory->size;
        while (end < page.end &&
               has_changed ((pxi_extent){end, pxi_min (end + memory->size, page.end)}))
            end += memory->size;
        note_elements ((pxi_extent){first, end});
        page.begin = pxi_min (end, page.end);
    }
}

static void collect_elements (const px_memory *memory)
{
    const pxi_extent array = pxi_memory_array (memory);
    EACH_IN (uintptr_t, written, &SANDBOX->dirty) {
        const uintptr_t begin = pxi_max (PAGE_OF (*written), array.begin);
        const uintptr_t end = pxi_min (PAGE_OF (*written) + PXI_PAGE, array.end);
        if (begin < end)
            collect_page (memory, (pxi_extent){begin, end});
    }
}

/* ---- all outputs ------------------------------------------------------------------------------ */

void pxi_outputs_collect (void)
{
    const declared_row *row = (const declared_row *)SANDBOX->rows.begin;
    PXI_EACH_MEMORY (memory, &SANDBOX->plan->loop->def) {
        const declared_row *first = row;
        if (memory->kind == PX_MEMORY_ANYWHERE)
            collect_elements (memory);
        for (; (uintptr_t)row < SANDBOX->rows.end && row->memory == memory; row++)
            collect_row (row->bytes, memory->kind);
        if (SANDBOX->chunk.is_validated)
            pxi_sandbox_note (PXI_CHUNK_CHECKSUM,
                              first < row ? first->bytes.begin : (uintptr_t)memory->address,
                              sizeof (uint64_t));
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
