/* Outputs that own memory (PX_MEMORY_OWNERS). Items change these objects in place, so all pointers to them hold.
 *
 * Before the items run, the objects are destroyed and then restored. The blocks that this frees are theirs, and the
 * items may change or free them. If the objects then still have the same blocks, the changed bytes are the result.
 *
 * Otherwise the objects are serialized, and the submitter unpacks them over its own. That is rehearsed here, in the
 * restored snapshot, and the outcome is compared with what the items have made. If a value that was in old memory is
 * now at another address, px_loop.unpack_moved is rehearsed instead. The chunk stops if it still moves, or if a
 * member that is not serialized differs. */
#include "snapshot/sandbox/state.h"

#include <string.h>

#include "base/number.h"

/* Old memory that the objects own, or a part of an object that a survey has reported. */
typedef struct record {
    pxi_extent bytes;
    px_part_kind kind;
    bool is_row, is_surveyed, has_pointees, is_freed; /* of a block */
    uintptr_t twin;                                   /* address of a part in the rehearsal */
    uint64_t value, twin_value; /* of an omitted part, which has at most one word */
} record;

static record *add (area *list, uintptr_t begin, size_t size)
{
    record *added = pxi_sandbox_grow (list, sizeof *added);
    *added = (record){.bytes = {begin, begin + size}};
    return added;
}

/* Shellsort, because qsort () makes a system call. */
static void sort (area *list)
{
    record *all = (record *)list->begin;
    const size_t n = (list->end - list->begin) / sizeof *all;
    for (size_t gap = n; gap > 1;) {
        gap = gap * 4 / 9 | 1;
        for (size_t i = gap, at; i < n; i++) {
            const record moved = all[i];
            for (at = i; at >= gap && all[at - gap].bytes.begin > moved.bytes.begin; at -= gap)
                all[at] = all[at - gap];
            all[at] = moved;
        }
    }
}

/* Return the first record of a sorted list that begins after an address, which may be the end of the list. */
static record *first_after (const area *list, uintptr_t address)
{
    record *first = (record *)list->begin, *end = (record *)list->end;
    while (first < end) {
        record *middle = first + (end - first) / 2;
        if (middle->bytes.begin <= address)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

/* Return the record of a sorted list that contains an address; NULL = none does. */
static record *record_at (const area *list, uintptr_t address)
{
    record *after = first_after (list, address);
    return (uintptr_t)after > list->begin && address < after[-1].bytes.end ? after - 1 : NULL;
}

static record *block_at (uintptr_t address)
{
    return record_at (&SANDBOX->objects.blocks, address);
}

static bool is_old (uintptr_t address)
{
    return address && (address < PXI_SANDBOX_BEGIN || address >= PXI_SANDBOX_END ||
                       pxi_pager_region (address));
}

/* ---- the blocks of the objects ---------------------------------------------------------------- */

bool pxi_objects_may_free (uintptr_t address)
{
    if (SANDBOX->objects.is_listing)
        return true;
    const record *block = block_at (address);
    return block && !block->is_row && !block->is_freed;
}

size_t pxi_objects_free (const void *memory)
{
    objects *self = &SANDBOX->objects;
    const uintptr_t address = (uintptr_t)memory;
    if (self->is_listing) {
        const size_t size = pxi_heap_old_size (memory);
        add (&self->blocks, address, pxi_max (size, 1));
        return size;
    }
    record *block = block_at (address);
    self->is_rebuilt = block->is_freed = true;
    return block->bytes.end - address;
}

/* Other memory is restored byte by byte, because ignored memory may follow it. */
static uintptr_t undo_change (pxi_extent change, const pxi_item_trace *trace)
{
    const record *block = block_at (change.begin);
    change.end = block ? pxi_min (change.end, block->bytes.end) : change.begin + 1;
    pxi_audit_restore (change);
    return change.end;
}

/* Text that these destructors print is no part of the result. */
static void destroy_and_restore (const px_loop *def, int64_t begin, int64_t end)
{
    SANDBOX->is_muted = true;
    def->destroy (def->context, begin, end);
    SANDBOX->is_muted = false;
    if (SANDBOX->objects.is_listing)
        sort (&SANDBOX->objects.blocks);
    pxi_audit_each_change (undo_change);
    pxi_audit_reset ();
}

void pxi_objects_begin (const px_loop *def, int64_t begin, int64_t end)
{
    objects *self = &SANDBOX->objects;
    pxi_extent row;
    self->blocks.end = self->blocks.begin;
    self->is_rebuilt = false;
    if (!pxi_loop_declares (def, PX_MEMORY_OWNERS))
        return;
    PXI_EACH_MEMORY (memory, def) {
        pxi_rows rows = pxi_rows_of (memory, begin, end);
        if (memory->kind == PX_MEMORY_OWNERS && pxi_rows_next (&rows, &row))
            add (&self->blocks, row.begin, row.end - row.begin)->is_row = true;
    }
    self->is_listing = true;
    destroy_and_restore (def, begin, end);
    self->is_listing = false;
}

static uintptr_t examine_change (pxi_extent change, const pxi_item_trace *trace)
{
    const area *blocks = &SANDBOX->objects.blocks;
    record *block = block_at (change.begin);
    if (!block) {
        const record *next = first_after (blocks, change.begin);
        return (uintptr_t)next < blocks->end ? next->bytes.begin : change.end;
    }
    const uintptr_t word = change.begin & -sizeof word;
    if (pxi_audit_find_pointer ((const void *)word, pxi_min (change.end, block->bytes.end) - word))
        SANDBOX->objects.is_rebuilt = true;
    return block->bytes.end;
}

/* ---- surveys ---------------------------------------------------------------------------------- */

/* Return the size of the first record for `size` bytes of a part. */
static size_t record_size (px_part_kind kind, uintptr_t address, size_t size)
{
    return kind == PX_PART_OMITTED ? pxi_min (size, sizeof address - address % sizeof address)
                                   : size;
}

static void mark_surveyed (uintptr_t address, bool is_pointee)
{
    record *block = is_old (address) ? block_at (address) : NULL;
    if (block) {
        block->is_surveyed = true;
        block->has_pointees |= is_pointee;
    }
}

/* Adjacent values share a record. */
static void see (px_part_kind kind, const void *bytes, size_t size)
{
    area *parts = &SANDBOX->objects.parts;
    record *last = parts->end > parts->begin ? (record *)parts->end - 1 : NULL;
    uintptr_t address = (uintptr_t)bytes, word;
    mark_surveyed (address, kind == PX_PART_POINTEE);
    if (kind == PX_PART_POINTEE) {
        add (&SANDBOX->objects.pointees, address, size);
        return;
    }
    for (size_t at = 0; kind == PX_PART_LINKS && at + sizeof word <= size; at += sizeof word) {
        memcpy (&word, (const char *)bytes + at, sizeof word);
        mark_surveyed (word, false);
    }
    if (kind == PX_PART_INTEGERS)
        pxi_outputs_check_pointers (bytes, size, false);
    if (kind != PX_PART_OMITTED && last && last->kind == kind && size &&
        last->bytes.begin < address && last->bytes.end == address) {
        last->bytes.end += size;
        return;
    }
    do {
        const size_t n = record_size (kind, address, size);
        last = add (parts, address, n);
        last->kind = kind;
        if (kind == PX_PART_OMITTED)
            memcpy (&last->value, (const void *)address, n);
        address += n;
        size -= n;
    } while (size);
}

/* The survey of the rehearsal has to report the same sequence of parts. */
static void see_again (px_part_kind kind, const void *bytes, size_t size)
{
    objects *self = &SANDBOX->objects;
    uintptr_t address = (uintptr_t)bytes;
    if (kind == PX_PART_POINTEE)
        return;
    do {
        record *part = (record *)self->parts.begin + self->n_seen;
        const size_t n = record_size (kind, address, size);
        if ((uintptr_t)part == self->parts.end || part->kind != kind ||
            n > part->bytes.end - part->bytes.begin - self->seen_bytes)
            pxi_audit_stop (PXI_STOP_OMITTED, 0, NULL);
        if (is_old (part->bytes.begin) && address != part->bytes.begin + self->seen_bytes)
            self->moved = part->bytes.begin;
        if (!self->seen_bytes)
            part->twin = address;
        if (kind == PX_PART_OMITTED)
            memcpy (&part->twin_value, (const void *)address, n);
        self->seen_bytes += n;
        if (self->seen_bytes == part->bytes.end - part->bytes.begin) {
            self->seen_bytes = 0;
            self->n_seen++;
        }
        address += n;
        size -= n;
    } while (size);
}

static bool survey (const px_loop *def, int64_t begin, int64_t end, void *total)
{
    objects *self = &SANDBOX->objects;
    self->parts.end = self->parts.begin;
    self->pointees.end = self->pointees.begin;
    const bool has_failed = def->survey (def->context, begin, end, total, see);
    sort (&self->pointees);
    return !has_failed;
}

/* The heap clears the blocks that it reuses, so all that is not zero was written by an item. A class that aligns its
 * memory keeps a pointer or an offset in the word before it. */
void pxi_objects_check_block (const void *memory, size_t size)
{
    const area *pointees = &SANDBOX->objects.pointees;
    const uintptr_t begin = (uintptr_t)memory, end = begin + size;
    const record *last = first_after (pointees, end - 1) - 1;
    if ((uintptr_t)last < pointees->begin || last->bytes.begin < begin)
        return;
    const uintptr_t first = first_after (pointees, begin - 1)->bytes.begin;
    const bool is_aligned = first % 32 == 0 && first - begin >= 16 && first - begin <= 64;
    for (uintptr_t at = begin; at < end;) {
        const record *pointee = record_at (pointees, at);
        if (!pointee && *(const char *)at && !(is_aligned && first - at <= sizeof at))
            pxi_audit_stop (PXI_STOP_OMITTED, 0, NULL);
        at = pointee ? pointee->bytes.end : at + 1;
    }
}

/* An omitted pointer may differ if it points to the same value in both, as in a matrix that serializes its elements. */
static bool points_to_twin (const record *pointer)
{
    const record *part = first_after (&SANDBOX->objects.parts, pointer->value);
    if ((uintptr_t)part-- == SANDBOX->objects.parts.begin)
        return false;
    return !is_old (pointer->value) && pointer->value && pointer->value <= part->bytes.end &&
           pointer->twin_value == part->twin + (pointer->value - part->bytes.begin);
}

/* Unpack as the submitter will, and survey the outcome. False: a function has failed. */
static bool unpack (const px_loop *def, int64_t begin, int64_t end, void *total, pxi_extent packed,
                    bool has_moves)
{
    objects *self = &SANDBOX->objects;
    self->n_seen = self->seen_bytes = self->moved = 0;
    SANDBOX->is_muted = true;
    const bool has_failed = (has_moves ? def->unpack_moved : def->unpack) (
                                def->context, begin, end, total, (const void *)packed.begin,
                                packed.end - packed.begin) ||
                            def->survey (def->context, begin, end, total, see_again);
    SANDBOX->is_muted = false;
    return !has_failed;
}

/* Choose how the submitter unpacks, and stop unless the outcome equals what was surveyed. */
static bool rehearse (const px_loop *def, int64_t begin, int64_t end, void *total,
                      pxi_extent packed)
{
    objects *self = &SANDBOX->objects;
    bool is_equal = true, is_unpacked = unpack (def, begin, end, total, packed, false);
    if (is_unpacked && self->moved && !total && def->unpack_moved) {
        destroy_and_restore (def, begin, end);
        EACH_IN (record, block, &self->blocks)
            block->is_freed = false;
        ((pxi_chunk_note *)packed.begin)[-1].where = true;
        is_unpacked = unpack (def, begin, end, NULL, packed, true);
    }
    if (self->moved)
        pxi_audit_stop (PXI_STOP_MOVED, self->moved, NULL);
    if (!is_unpacked)
        return false;
    if (self->parts.begin + self->n_seen * sizeof (record) != self->parts.end)
        pxi_audit_stop (PXI_STOP_OMITTED, 0, NULL);
    EACH_IN (record, part, &self->parts)
        is_equal &= part->value == part->twin_value;
    if (is_equal)
        return true;
    sort (&self->parts);
    EACH_IN (record, part, &self->parts) {
        if (part->value != part->twin_value && !points_to_twin (part))
            pxi_audit_stop (PXI_STOP_OMITTED, is_old (part->bytes.begin) ? part->bytes.begin : 0,
                            NULL);
    }
    return true;
}

bool pxi_objects_check_total (const px_loop *def, int64_t begin, int64_t end, void *total,
                              pxi_extent packed)
{
    if (!survey (def, begin, end, total))
        return false;
    if (SANDBOX->objects.parts.end == SANDBOX->objects.parts.begin)
        return true;
    void *twin = def->make_total (def->context);
    const bool is_good = rehearse (def, begin, end, twin, packed);
    def->free_total (def->context, twin);
    return is_good;
}

/* ---- the end of a chunk ----------------------------------------------------------------------- */

/* A container in an arena frees nothing, so only a survey finds its elements. The first call makes it. */
static const record *surveyed_part_at (uintptr_t address)
{
    objects *self = &SANDBOX->objects;
    const pxi_loop *loop = SANDBOX->loop;
    if (self->is_rebuilt || self->blocks.end == self->blocks.begin)
        return NULL;
    if (self->parts.end == self->parts.begin) {
        survey (&loop->def, pxi_loop_item (loop, SANDBOX->chunk.begin),
                pxi_loop_item (loop, SANDBOX->chunk.end), NULL);
        sort (&self->parts);
    }
    const record *part = record_at (&self->parts, address);
    return part && part->kind < PX_PART_LINKS ? part : NULL;
}

/* Stop at a change of other memory, and at one that serialization has missed. */
static uintptr_t take_change (pxi_extent change, const pxi_item_trace *trace)
{
    objects *self = &SANDBOX->objects;
    const record *owned = block_at (change.begin);
    if (!owned && !(owned = surveyed_part_at (change.begin)))
        pxi_audit_stop (PXI_STOP_WRITE, change.begin, trace);
    const uintptr_t word = pxi_max (change.begin & -sizeof word, owned->bytes.begin);
    if (self->is_rebuilt && !owned->is_row && !owned->is_freed &&
        (!owned->is_surveyed || owned->has_pointees) &&
        !(owned = record_at (&self->pointees, change.begin)))
        pxi_audit_stop (PXI_STOP_OMITTED, change.begin, NULL);
    change.end = pxi_min (change.end, owned->bytes.end);
    pxi_outputs_note_read ((pxi_extent){word, change.end});
    if (!self->is_rebuilt)
        pxi_outputs_note_change (PXI_CHUNK_STORAGE, change);
    if (!block_at (change.begin))
        pxi_audit_restore (change);
    return change.end;
}

/* Only the submitter knows where variables end. After many addresses, a page whose end has changed gets only a few,
 * so that a large array does not hide the other variables. */
static uintptr_t note_undeclared (pxi_extent change, const pxi_item_trace *trace)
{
    enum { MANY = 1 << 17, FEW = 64, ADDRESSES_MAX = 1 << 19 };
    const record *owned = block_at (change.begin);
    if (owned || (owned = surveyed_part_at (change.begin)))
        return pxi_min (change.end, owned->bytes.end);
    const pxi_chunk_note *last = SANDBOX->last_note;
    const uint64_t *all = (const uint64_t *)(last + 1);
    const size_t n = last->kind == PXI_CHUNK_UNDECLARED ? last->size / sizeof *all : 0;
    if (n == ADDRESSES_MAX ||
        (n > MANY && PXI_PAGE_OF (all[n - FEW]) == PXI_PAGE_OF (change.begin) &&
         pxi_audit_find_change ((pxi_extent){change.end - FEW, change.end}) < change.end))
        return change.end;
    *(uint64_t *)pxi_sandbox_note (PXI_CHUNK_UNDECLARED, 0, sizeof *all) = change.begin;
    return change.begin + 1;
}

void pxi_objects_note_undeclared (void)
{
    SANDBOX->is_muted = true;
    pxi_audit_each_change (note_undeclared);
}

/* A block that the objects have neither kept nor freed now belongs to something else. */
static void destroy_and_check (const px_loop *def, int64_t begin, int64_t end)
{
    objects *self = &SANDBOX->objects;
    self->is_checking = self->is_rebuilt;
    destroy_and_restore (def, begin, end);
    self->is_checking = false;
    EACH_IN (record, block, &self->blocks) {
        if (!block->is_row && !block->is_freed)
            pxi_audit_stop (PXI_STOP_MOVED, block->bytes.begin, NULL);
        block->is_freed = false;
    }
}

/* The objects are packed first, because collecting another output can restore memory that they share with it. */
bool pxi_objects_end (const px_loop *def, int64_t begin, int64_t end)
{
    objects *self = &SANDBOX->objects;
    const bool has_objects = self->blocks.end > self->blocks.begin;
    pxi_extent packed = {0, 0};
    self->parts.end = self->parts.begin;
    if (has_objects)
        pxi_audit_each_change (examine_change);
    const bool is_rebuilt = self->is_rebuilt;
    if (is_rebuilt && !(pxi_sandbox_pack (PXI_CHUNK_OBJECTS, 0, begin, end, NULL, &packed) &&
                        survey (def, begin, end, NULL)))
        return false;
    pxi_outputs_collect ();
    pxi_audit_each_change (take_change);
    if (!has_objects)
        return true;
    pxi_outputs_note_checksum (((const record *)self->blocks.begin)->bytes.begin);
    destroy_and_check (def, begin, end);
    if (!is_rebuilt)
        return true;
    if (!rehearse (def, begin, end, NULL, packed))
        return false;
    destroy_and_restore (def, begin, end);
    return true;
}
