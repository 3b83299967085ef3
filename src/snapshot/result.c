/* A sandbox takes the checksums with the same code, after it has undone the chunk's changes. */
#include "snapshot/result.h"

#include <string.h>

#include "base/number.h"

/* Return the bytes of the run at *at in a PXI_CHUNK_ELEMENTS, and advance *at. NULL: no whole run is left. */
static const uint8_t *next_run (const pxi_chunk_note *note, size_t *at, pxi_extent *elements)
{
    const uint8_t *bytes = (const uint8_t *)(note + 1) + *at;
    pxi_element_run run;
    if (note->kind != PXI_CHUNK_ELEMENTS || *at + sizeof run > note->size)
        return NULL;
    memcpy (&run, bytes, sizeof run);
    *at += sizeof run + run.size;
    *elements = (pxi_extent){note->where + run.offset, note->where + run.offset + run.size};
    return *at <= note->size ? bytes + sizeof run : NULL;
}

/* ---- malformed results ------------------------------------------------------------------------ */

static bool contains (pxi_extent outer, pxi_extent inner)
{
    return outer.begin <= inner.begin && inner.begin <= inner.end && inner.end <= outer.end;
}

static bool has_valid_runs (const pxi_chunk_note *note, const px_loop *def)
{
    pxi_extent run;
    for (size_t at = 0; next_run (note, &at, &run);) {
        bool is_declared = false;
        PXI_EACH_MEMORY (memory, def) {
            is_declared |=
                memory->kind == PX_MEMORY_ANYWHERE && contains (pxi_memory_array (memory), run);
        }
        if (!is_declared)
            return false;
    }
    return true;
}

/* Notes name rows in the order of their declaration. Advance to the row that contains a note's bytes. */
static bool find_row (pxi_rows *rows, pxi_extent *row, const pxi_chunk_note *note)
{
    while (!contains (*row, (pxi_extent){note->where, note->where + note->size})) {
        if (!rows->memory || rows->memory->kind == PX_MEMORY_END)
            return false;
        if (!pxi_rows_next (rows, row))
            *rows = pxi_rows_of (rows->memory + 1, rows->begin, rows->end);
    }
    return true;
}

bool pxi_result_is_valid (const pxi_chunk_result *result, const pxi_loop *loop, uint64_t begin,
                          uint64_t end)
{
    const px_loop *def = &loop->def;
    const bool has_owners = pxi_loop_declares (def, PX_MEMORY_OWNERS);
    pxi_rows rows =
        pxi_rows_of (def->memory, pxi_loop_item (loop, begin), pxi_loop_item (loop, end));
    pxi_extent row = {0, 0};
    uint64_t unit = pxi_loop_packs_units (def) ? begin : end;
    bool is_valid = result->outcome == PXI_CHUNK_DONE;
    for (const pxi_chunk_note *note = NULL; is_valid && (note = pxi_result_next (result, note));) {
        if (note->kind == PXI_CHUNK_PACKED) {
            is_valid = unit < end && note->where == unit;
            unit = def->make_total ? unit + 1 : end;
        } else if (note->kind == PXI_CHUNK_CHANGE) {
            is_valid = find_row (&rows, &row, note);
        } else if (note->kind == PXI_CHUNK_STORAGE || note->kind == PXI_CHUNK_OBJECTS) {
            is_valid = has_owners &&
                       (note->kind == PXI_CHUNK_STORAGE || !note->where || def->unpack_moved);
        } else if (note->kind == PXI_CHUNK_LEVEL) {
            is_valid = note->size == sizeof (pxi_level_note);
        } else if (note->kind == PXI_CHUNK_INNER_STOP) {
            is_valid = note->size == sizeof (pxi_inner_stop);
        } else if (note->kind == PXI_CHUNK_CHECKSUM) {
            is_valid = note->size == sizeof (uint64_t);
        } else {
            is_valid = has_valid_runs (note, def);
        }
    }
    return is_valid && unit == end;
}

pxi_stop pxi_result_stop (const pxi_chunk_result *result)
{
    const pxi_chunk_note *first = pxi_result_next (result, NULL);
    if (result->outcome == PXI_CHUNK_STOPPED && first && first->size == sizeof (pxi_stop))
        return *(const pxi_stop *)(const void *)(first + 1);
    if (result->outcome == PXI_CHUNK_ENDS_LOOP)
        return (pxi_stop){.kind = PXI_STOP_FAILURE,
                          .path = "an item, or the serialization of its result, throws an "
                                  "exception that it does not throw on this host. If items "
                                  "allocate, each std::unique_ptr of an output needs a "
                                  "serializable type, no derived class, and a chain below 1000"};
    return (pxi_stop){
        .kind = PXI_STOP_FAILURE,
        .path = "items return a malformed result. Check the loop's body for writes out of bounds"};
}

/* ---- validation ------------------------------------------------------------------------------- */

/* Each step is a bijection, so a change of one word always changes the sum. The checksum of base/digest.h uses
 * instructions that were chosen for the submitter's CPU. */
static uint64_t mix (uint64_t sum, uint64_t word)
{
    sum = (sum ^ word) * UINT64_C (0x9e3779b97f4a7c15);
    sum = (sum ^ sum >> 32) * UINT64_C (0xbf58476d1ce4e5b9);
    return (sum ^ sum >> 29) + 1;
}

static uint64_t add_memory (uint64_t sum, pxi_extent of)
{
    uint64_t word;
    for (; of.end - of.begin >= sizeof word; of.begin += sizeof word) {
        memcpy (&word, (const void *)of.begin, sizeof word);
        sum = mix (sum, word);
    }
    for (; of.begin < of.end; of.begin++)
        sum = mix (sum, *(const uint8_t *)of.begin);
    return sum;
}

const pxi_chunk_note *pxi_result_sum (const pxi_chunk_result *result, const pxi_chunk_note *note,
                                      uint64_t *sum)
{
    pxi_extent run;
    *sum = 1;
    while ((note = pxi_result_next (result, note)) && note->kind != PXI_CHUNK_CHECKSUM) {
        if (note->kind == PXI_CHUNK_READ)
            *sum = add_memory (*sum, (pxi_extent){note->where, note->where + note->size});
        for (size_t at = 0; next_run (note, &at, &run);)
            *sum = add_memory (*sum, run);
    }
    return note;
}

uintptr_t pxi_result_find_conflict (const pxi_chunk_result *result)
{
    uint64_t sum;
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_sum (result, note, &sum));) {
        if (memcmp (note + 1, &sum, sizeof sum) != 0)
            return note->where;
    }
    return 0;
}

/* ---- applying --------------------------------------------------------------------------------- */

static void write_change (const pxi_chunk_note *note)
{
    uint8_t *to = (uint8_t *)note->where;
    const uint8_t *from = (const uint8_t *)(note + 1), *mask = from + note->size;
    for (size_t at = 0; at < note->size; at += 8) {
        unsigned bits = mask[at / 8] & (0xffu >> pxi_above (at + 8, note->size));
        if (bits == 0xff)
            memcpy (to + at, from + at, 8);
        for (bits = bits == 0xff ? 0 : bits; bits; bits &= bits - 1)
            to[at + (size_t)__builtin_ctz (bits)] = from[at + (size_t)__builtin_ctz (bits)];
    }
}

void pxi_result_write (const pxi_chunk_result *result)
{
    const uint8_t *bytes;
    pxi_extent run;
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_next (result, note));) {
        if (note->kind == PXI_CHUNK_CHANGE || note->kind == PXI_CHUNK_STORAGE)
            write_change (note);
        for (size_t at = 0; (bytes = next_run (note, &at, &run));)
            memcpy ((void *)run.begin, bytes, run.end - run.begin);
    }
}

/* Objects come last, because unpacking them can free memory that another output refers to. */
void pxi_result_unpack (const pxi_chunk_result *result, pxi_loop *loop, uint64_t begin,
                        uint64_t end)
{
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_next (result, note));) {
        if (note->kind == PXI_CHUNK_TEXT)
            pxi_loop_print (loop, begin, (int)note->where, note + 1, note->size);
        else if (note->kind == PXI_CHUNK_PACKED)
            pxi_loop_unpack (loop, note->where, loop->def.make_total ? note->where + 1 : end,
                             note + 1, note->size);
        else if (note->kind == PXI_CHUNK_OBJECTS)
            pxi_loop_unpack_objects (loop, begin, end, note->where, note + 1, note->size);
    }
}
