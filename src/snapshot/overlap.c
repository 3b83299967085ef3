/* Outputs are compared by their hulls. A wrong PXI_OVERLAP_POSSIBLE only costs the time of the validation. */
#include "snapshot/overlap.h"

#include <pthread.h>

#include "base/number.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pxi_listed_loop *listed;
static _Alignas(64) atomic_int n_threads;
static atomic_bool is_closed; /* no thread may start to run items; written under the lock */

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

/* An array that is passed as both the old and the new state is declared twice. */
static bool is_same (const px_memory *a, const px_memory *b)
{
    return a->kind == b->kind && a->address == b->address && a->size == b->size &&
           a->first == b->first;
}

pxi_overlap pxi_overlap_of (const px_loop *def)
{
    if (pxi_loop_declares (def, PX_MEMORY_OBJECTS))
        return PXI_OVERLAP_OBJECTS;
    /* Objects can share memory, such as a reference count. */
    bool is_disjoint = !pxi_loop_declares (def, PX_MEMORY_OWNERS);
    PXI_EACH_MEMORY (a, def) {
        const pxi_extent hull = hull_of (def, a, &is_disjoint);
        for (const px_memory *b = def->memory; b < a; b++) {
            if (!first_in_both (hull, hull_of (def, b, &is_disjoint)))
                continue;
            if (a->kind == PX_MEMORY_OWNERS && b->kind == PX_MEMORY_OWNERS)
                return PXI_OVERLAP_OBJECTS;
            is_disjoint &= is_same (a, b);
        }
    }
    return is_disjoint ? PXI_OVERLAP_NONE : PXI_OVERLAP_POSSIBLE;
}

/* The modules of stored jobs may have been compiled with release 0.5.0, whose C++ loops declare PX_MEMORY_OBJECTS. */
const char *pxi_overlap_explain_objects (const px_loop *def)
{
    return pxi_loop_declares (def, PX_MEMORY_OBJECTS)
               ? "its outputs are PX_MEMORY_OBJECTS, which cannot be sent. Compile a C++ program "
                 "again, or declare them as PX_MEMORY_OWNERS"
               : "two of its outputs contain the same objects, which own memory. Declare each "
                 "object only once";
}

/* ---- other loops of the process --------------------------------------------------------------- */

static bool is_shareable (const px_memory *memory)
{
    return memory->kind == PX_MEMORY_ANYWHERE || memory->kind == PX_MEMORY_INDIRECT;
}

void pxi_overlap_enter (pxi_listed_loop *entry, const pxi_loop *loop, bool has_rows)
{
    bool is_listed = false;
    PXI_EACH_MEMORY (at, &loop->def)
        is_listed |= has_rows || is_shareable (at);
    *entry = (pxi_listed_loop){0};
    if (!is_listed)
        return;
    pthread_mutex_lock (&lock);
    *entry = (pxi_listed_loop){listed, loop};
    listed = entry;
    pthread_mutex_unlock (&lock);
}

/* The entry is missing in a child of fork (). */
void pxi_overlap_leave (pxi_listed_loop *entry)
{
    pxi_listed_loop **at = &listed;
    if (!entry->loop)
        return;
    pthread_mutex_lock (&lock);
    while (*at && *at != entry)
        at = &(*at)->next;
    if (*at)
        *at = entry->next;
    pthread_mutex_unlock (&lock);
}

/* Either the thread sees that the gate is closed, or the one that closes it sees the thread. */
void pxi_overlap_count_thread (bool is_busy)
{
    n_threads += is_busy ? 1 : -1;
    if (is_busy && is_closed) {
        pthread_mutex_lock (&lock);
        pthread_mutex_unlock (&lock);
    }
}

uint32_t pxi_overlap_n_threads (void)
{
    const int n = n_threads;
    return n > 0 ? (uint32_t)n : 0;
}

static bool may_share_rows (const px_loop *def)
{
    bool ascends = true;
    PXI_EACH_MEMORY (at, def)
        hull_of (def, at, &ascends);
    return !ascends;
}

/* An inner loop's outputs usually lie in its outer item's own rows, which no other item of that loop writes. */
static uintptr_t find_shared (const pxi_loop *loop, const pxi_loop *other)
{
    bool unused = false;
    uintptr_t shared = 0;
    if (other == loop || pxi_loop_encloses (loop, other) ||
        (pxi_loop_encloses (other, loop) && !may_share_rows (&other->def)))
        return 0;
    PXI_EACH_MEMORY (a, &loop->def) {
        const pxi_extent hull = hull_of (&loop->def, a, &unused);
        for (const px_memory *b = other->def.memory; b->kind != PX_MEMORY_END && !shared; b++)
            shared = first_in_both (hull, hull_of (&other->def, b, &unused));
    }
    return shared;
}

uintptr_t pxi_overlap_lock (const pxi_loop *loop)
{
    uintptr_t shared = 0;
    pthread_mutex_lock (&lock);
    for (const pxi_listed_loop *other = listed; other && !shared; other = other->next)
        shared = find_shared (loop, other->loop);
    is_closed = shared != 0;
    if (!shared || n_threads <= 1)
        return 0;
    pxi_overlap_unlock ();
    return shared;
}

void pxi_overlap_unlock (void)
{
    is_closed = false;
    pthread_mutex_unlock (&lock);
}

void pxi_overlap_after_fork (void)
{
    pthread_mutex_init (&lock, NULL);
    listed = NULL;
    n_threads = 0;
    is_closed = false;
}
