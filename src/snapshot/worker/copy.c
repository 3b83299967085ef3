/* The copies of a worker. Nobody tells it when a loop ends. It learns that from the layout of a later snapshot, or from
 * a later branch of the same sandbox. The master has then cancelled all tasks of the old copy, so it does not matter
 * what their sandboxes see meanwhile. */
#include "snapshot/worker/state.h"

#include <stdlib.h>
#include <sys/mman.h>

enum { SEGMENTS_MAX = 1 << 24, IDLE_INNER_COPIES_MAX = 8 };

typedef struct pxi_worker_waiter {
    struct pxi_worker_waiter *next;
    px_task *task;
} waiter;

px_err pxi_worker_await (pxi_visit *visit)
{
    pxi_worker *worker = visit->worker;
    waiter own = {worker->waiters, visit->task}, **at = &worker->waiters;
    worker->waiters = &own;
    pthread_mutex_unlock (&worker->lock);
    const px_err err = px_task_poll (visit->task, NULL, 0, PX_FOREVER);
    pthread_mutex_lock (&worker->lock);
    while (*at != &own)
        at = &(*at)->next;
    *at = own.next;
    return err == PX_OK ? pxi_copy_check (visit) : err;
}

void pxi_worker_notify (const pxi_worker *worker)
{
    for (const waiter *at = worker->waiters; at; at = at->next)
        px_task_wake (at->task);
}

/* ---- pages ------------------------------------------------------------------------------------ */

const pxi_region *pxi_copy_region (const pxi_copy *copy, uint64_t address)
{
    const pxi_layout *layout = copy->base->layout;
    const pxi_region *region =
        pxi_region_find ((const pxi_region *)(layout + 1), layout->n_regions, address);
    return region && (region->flags & PROT_READ) ? region : NULL;
}

pxi_libraries *pxi_copy_libraries (const pxi_visit *visit)
{
    pxi_libraries *known = &visit->worker->libraries;
    return known->signature == visit->copy->base->layout->signature ? known : NULL;
}

pxi_copy_segment *pxi_copy_segment_at (pxi_worker *worker, pxi_copy *copy, uint64_t address)
{
    pxi_copy_segment *segment = pxi_map_pointer (&copy->by_address, PXI_SEGMENT_OF (address));
    if (segment || !(segment = malloc (sizeof *segment)))
        return segment;
    *segment = (pxi_copy_segment){.next = copy->segments,
                                  .cached = pxi_page_cache_segment_at (&worker->cache, address)};
    if (segment->cached &&
        pxi_map_put_pointer (&copy->by_address, PXI_SEGMENT_OF (address), segment))
        return copy->segments = segment;
    free (segment);
    return NULL;
}

void pxi_copy_layers (const pxi_copy *copy, uint64_t address, uint16_t layers[PXI_SEGMENT_PAGES])
{
    const pxi_copy_segment *own = pxi_map_pointer (&copy->by_address, PXI_SEGMENT_OF (address));
    const pxi_copy_segment *base =
        pxi_map_pointer (&copy->base->by_address, PXI_SEGMENT_OF (address));
    for (size_t i = 0; i < PXI_SEGMENT_PAGES; i++) {
        const uint16_t layer = own && own->layers[i] ? own->layers[i]
                               : base                ? base->layers[i]
                                                     : PXI_LAYER_NONE;
        layers[i] = layer == PXI_LAYER_CLAIMED ? PXI_LAYER_NONE : layer;
    }
}

static bool is_stored (unsigned layer)
{
    return layer != PXI_LAYER_NONE && layer <= PXI_LAYERS_MAX;
}

void pxi_copy_pin (pxi_copy_segment *segment, uint64_t address, unsigned layer)
{
    segment->layers[PXI_PAGE_INDEX (address)] = (uint16_t)layer;
    if (is_stored (layer))
        segment->cached->layers[layer - 1].n_pins[PXI_PAGE_INDEX (address)]++;
}

/* ---- the end ---------------------------------------------------------------------------------- */

static void end (pxi_worker *worker, pxi_copy *copy)
{
    if (copy->is_ended)
        return;
    copy->is_ended = true;
    for (const pxi_sandbox *sandbox = copy->idle; sandbox; sandbox = sandbox->next)
        pxi_touched_read (worker, sandbox);
    pxi_sandboxes_kill (worker, &copy->idle);
    for (pxi_copy_segment *segment; (segment = copy->segments); free (segment)) {
        copy->segments = segment->next;
        for (size_t i = 0; i < PXI_SEGMENT_PAGES; i++) {
            if (is_stored (segment->layers[i]))
                segment->cached->layers[segment->layers[i] - 1].n_pins[i]--;
        }
    }
    pxi_map_fini (&copy->by_address);
    pxi_worker_notify (worker);
}

/* Free the copies that have ended. A base may be left for the next call. */
static void sweep (pxi_worker *worker)
{
    size_t n_idle = 0;
    for (pxi_copy **at = &worker->copies, *copy; (copy = *at);) {
        if (!copy->n_users &&
            (copy->base == copy ? !copy->layout : ++n_idle > IDLE_INNER_COPIES_MAX))
            end (worker, copy);
        if (!copy->is_ended || copy->n_users) {
            at = &copy->next;
            continue;
        }
        *at = copy->next;
        copy->base->n_users -= copy->base != copy;
        free (copy->layout);
        free (copy);
    }
}

void pxi_copies_clear (pxi_worker *worker)
{
    for (pxi_copy *copy = worker->copies; copy; copy = copy->next) {
        copy->lacks_room |= !copy->is_ended;
        end (worker, copy);
    }
    sweep (worker);
    sweep (worker);
    pxi_page_cache_clear (&worker->cache);
    pxi_libraries_clear (&worker->libraries);
    worker->ahead.n_wishes = worker->checked_bytes = worker->spare_until_bytes = 0;
}

px_err pxi_copy_check (const pxi_visit *visit)
{
    if (!visit->copy->is_ended)
        return PX_OK;
    if (visit->copy->lacks_room)
        return px_task_cannot (visit->task, "%s", visit->worker->no_room);
    return px_task_fail (visit->task, "the loop has ended");
}

/* ---- the beginning ---------------------------------------------------------------------------- */

static bool is_live (const pxi_layout *layout, uint64_t snapshot)
{
    size_t at = 0;
    while (at < PXI_SNAPSHOTS_MAX && layout->live[at] != snapshot)
        at++;
    return at < PXI_SNAPSHOTS_MAX;
}

static px_err fetch_layout (pxi_visit *visit)
{
    pxi_copy *copy = visit->copy;
    const void *answer;
    size_t size;
    const uint64_t began_ns = pxi_worker_clock_ns ();
    px_err err = pxi_fetch_ask (visit, PXI_ASK_LAYOUT, &answer, &size);
    if (err != PX_OK)
        return err;
    const pxi_layout *layout = answer;
    const pxi_region *regions = (const pxi_region *)(layout + 1);
    if (size < sizeof *layout || layout->n_regions > size ||
        size != sizeof *layout + layout->n_regions * sizeof *regions +
                    layout->n_libraries * sizeof (pxi_library))
        return px_task_fail (visit->task, PXI_SNAPSHOT_GONE);
    if ((err = pxi_host_check (visit->task, layout)) != PX_OK)
        return err;
    if (!(copy->layout = malloc (size)))
        return px_task_cannot (visit->task, "out of memory");
    memcpy (copy->layout, layout, size);
    copy->clock_offset_ns = (int64_t)(layout->clock_ns - pxi_worker_clock_ns ());
    copy->trip_ns = pxi_worker_clock_ns () - began_ns;
    visit->worker->ahead.n_workers = layout->n_workers;
    if (layout->n_libraries && layout->signature != visit->worker->libraries.signature)
        pxi_libraries_set (&visit->worker->libraries, layout->signature,
                           (const pxi_library *)(regions + layout->n_regions), layout->n_libraries);
    for (pxi_copy *other = visit->worker->copies; other; other = other->next) {
        if (other->snapshot < copy->snapshot && !is_live (layout, other->snapshot))
            end (visit->worker, other);
    }
    pxi_page_cache_trim (&visit->worker->cache, regions, layout->n_regions);
    return PX_OK;
}

/* Return the copy with a further user; NULL = out of memory. Without a `base`, the delta is all 0. */
static pxi_copy *acquire (pxi_worker *worker, uint64_t snapshot, pxi_copy *base,
                          const pxi_delta *delta)
{
    pxi_copy **at = &worker->copies, *copy;
    while ((copy = *at) && (copy->is_ended || copy->snapshot != snapshot ||
                            copy->delta.pages.id != delta->pages.id))
        at = &copy->next;
    if (copy) {
        *at = copy->next;
    } else if ((copy = malloc (sizeof *copy))) {
        *copy = (pxi_copy){.base = base ? base : copy, .snapshot = snapshot, .delta = *delta};
        copy->base->n_users += base != NULL;
        pxi_map_init (&copy->by_address, SEGMENTS_MAX, 1);
    } else {
        return NULL;
    }
    copy->n_users++;
    copy->next = worker->copies;
    return worker->copies = copy;
}

static px_err enter_inner (pxi_visit *visit)
{
    const pxi_delta *delta = pxi_deltas_last (visit);
    if (!delta)
        return px_task_fail (visit->task, "the broadcast data is not that of an inner loop");
    pxi_copy *base = visit->copy, *inner = acquire (visit->worker, base->snapshot, base, delta);
    if (!inner)
        return px_task_cannot (visit->task, "out of memory");
    base->n_users--;
    visit->copy = inner;
    for (pxi_copy *other = inner->next; other; other = other->next) {
        if (other->delta.sandbox == delta->sandbox && other->delta.number < delta->number)
            end (visit->worker, other);
    }
    return PX_OK;
}

px_err pxi_copy_enter (pxi_visit *visit)
{
    pxi_copy *base = visit->copy =
        acquire (visit->worker, visit->chunk->snapshot, NULL, &(pxi_delta){0});
    if (!base)
        return px_task_cannot (visit->task, "out of memory");
    px_err err = pxi_fetch_check_room (visit);
    while (err == PX_OK && base->is_claimed)
        err = pxi_worker_await (visit);
    if (err == PX_OK && !base->layout) {
        base->is_claimed = true;
        err = fetch_layout (visit);
        base->is_claimed = false;
        pxi_worker_notify (visit->worker);
    }
    return err == PX_OK && visit->deltas_size ? enter_inner (visit) : err;
}

void pxi_copy_leave (pxi_visit *visit)
{
    if (visit->copy)
        visit->copy->n_users--;
    visit->copy = NULL;
    sweep (visit->worker);
}
