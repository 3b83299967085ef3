/* Outputs are compared by their hulls. A wrong PXI_OVERLAP_POSSIBLE only costs the time of the validation. */
#include "snapshot/overlap.h"

#include <pthread.h>

#include "base/number.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pxi_serial_loop *serial_loops;

/* Return the smallest extent around an output. Clear *ascends unless each row lies after that of the previous item. */
static pxi_extent hull_of (const px_loop *def, const px_memory *memory, bool *ascends)
{
    pxi_extent hull = {UINTPTR_MAX, 0}, row;
    if (memory->kind == PX_MEMORY_ANYWHERE) {
        *ascends = false;
        return pxi_memory_array (memory);
    }
    for (pxi_rows rows = pxi_rows_of (memory, def->begin, def->end); pxi_rows_next (&rows, &row);) {
        *ascends &= row.begin >= hull.end;
        hull = (pxi_extent){pxi_min (hull.begin, row.begin), pxi_max (hull.end, row.end)};
    }
    return hull;
}

/* Return the first address in both extents; 0 = there is none. */
static uintptr_t first_in_both (pxi_extent a, pxi_extent b)
{
    const uintptr_t begin = pxi_max (a.begin, b.begin);
    return begin < pxi_min (a.end, b.end) ? begin : 0;
}

static bool has_objects (const px_memory *memory)
{
    return memory->kind == PX_MEMORY_OBJECTS || memory->kind == PX_MEMORY_OWNERS;
}

/* An array that is passed as both the old and the new state is declared twice. */
static bool is_same (const px_memory *a, const px_memory *b)
{
    return a->kind == b->kind && a->address == b->address && a->size == b->size &&
           a->first == b->first;
}

pxi_overlap pxi_overlap_of (const px_loop *def)
{
    /* Objects can share memory, such as a reference count. */
    bool is_disjoint = !pxi_loop_declares (def, PX_MEMORY_OWNERS);
    PXI_EACH_MEMORY (a, def) {
        const pxi_extent hull = hull_of (def, a, &is_disjoint);
        for (const px_memory *b = def->memory; b < a; b++) {
            if (!first_in_both (hull, hull_of (def, b, &is_disjoint)))
                continue;
            if (has_objects (a) && has_objects (b))
                return PXI_OVERLAP_OBJECTS;
            is_disjoint &= is_same (a, b);
        }
    }
    return is_disjoint ? PXI_OVERLAP_NONE : PXI_OVERLAP_POSSIBLE;
}

/* ---- other loops of the process --------------------------------------------------------------- */

void pxi_overlap_enter (pxi_serial_loop *entry, const px_loop *def)
{
    *entry = (pxi_serial_loop){0};
    if (!pxi_loop_declares (def, PX_MEMORY_ANYWHERE) &&
        !pxi_loop_declares (def, PX_MEMORY_INDIRECT))
        return;
    pthread_mutex_lock (&lock);
    *entry = (pxi_serial_loop){serial_loops, def};
    serial_loops = entry;
    pthread_mutex_unlock (&lock);
}

/* The entry is missing in a child of fork (). */
void pxi_overlap_leave (pxi_serial_loop *entry)
{
    pxi_serial_loop **at = &serial_loops;
    if (!entry->def)
        return;
    pthread_mutex_lock (&lock);
    while (*at && *at != entry)
        at = &(*at)->next;
    if (*at)
        *at = entry->next;
    pthread_mutex_unlock (&lock);
}

uintptr_t pxi_overlap_lock (const px_loop *def)
{
    bool unused = false;
    uintptr_t shared = 0;
    pthread_mutex_lock (&lock);
    for (const pxi_serial_loop *other = serial_loops; other; other = other->next) {
        PXI_EACH_MEMORY (a, def) {
            const pxi_extent hull = hull_of (def, a, &unused);
            for (const px_memory *b = other->def->memory; b->kind != PX_MEMORY_END && !shared; b++)
                shared = first_in_both (hull, hull_of (other->def, b, &unused));
        }
    }
    return shared;
}

void pxi_overlap_unlock (void)
{
    pthread_mutex_unlock (&lock);
}

void pxi_overlap_after_fork (void)
{
    pthread_mutex_init (&lock, NULL);
    serial_loops = NULL;
}
