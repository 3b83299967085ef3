/* The snapshot of an inner loop is that of the submitter, plus the pages that the enclosing sandboxes have changed.
 * Their workers publish these pages (peerexec/publish.h), and broadcast the checksums. So a host reads only the pages
 * that it uses and does not have, and none of them passes the submitter. */
#include "snapshot/worker/state.h"

#include <stdlib.h>

/* The pages of one segment that have to be read. */
typedef struct reading {
    size_t n_pages, n_parts;
    uint64_t addresses[PXI_SEGMENT_PAGES];
    px_data parts[PXI_SEGMENT_PAGES];
    uint8_t pages[PXI_SEGMENT_PAGES][PXI_PAGE];
} reading;

/* Where the innermost version of a page is listed. */
typedef struct source {
    const pxi_delta *delta; /* NULL = the page is the submitter's */
    const pxi_page_sum *page;
} source;

static const pxi_page_sum *pages_of (const pxi_delta *delta)
{
    return (const pxi_page_sum *)(delta + 1);
}

/* Return the delta after `delta`, or the first one if that is NULL. NULL: no whole one is left. */
static const pxi_delta *next_delta (const pxi_visit *visit, const pxi_delta *delta)
{
    const void *next = delta ? (const char *)(pages_of (delta) + delta->n_pages) : visit->deltas;
    const size_t left = visit->deltas_size - (size_t)((const char *)next - visit->deltas);
    delta = next;
    return left >= sizeof *delta && delta->n_pages <= (left - sizeof *delta) / sizeof (pxi_page_sum)
               ? delta
               : NULL;
}

const pxi_delta *pxi_deltas_last (const pxi_visit *visit)
{
    const pxi_delta *last = NULL;
    for (const pxi_delta *next; (next = next_delta (visit, last));)
        last = next;
    return last;
}

static void find_sources (const pxi_visit *visit, uint64_t segment,
                          source sources[PXI_SEGMENT_PAGES])
{
    for (const pxi_delta *delta = NULL; (delta = next_delta (visit, delta));) {
        const pxi_page_sum *first = pages_of (delta), *const end = first + delta->n_pages;
        for (const pxi_page_sum *last = end; first < last;) {
            const pxi_page_sum *middle = first + (last - first) / 2;
            if (middle->address < segment)
                first = middle + 1;
            else
                last = middle;
        }
        for (; first < end && first->address < segment + PXI_SEGMENT; first++)
            sources[PXI_PAGE_INDEX (first->address)] = (source){delta, first};
    }
}

static void add_page (reading *to, source from)
{
    const px_data part = px_data_part (
        from.delta->pages, (uint64_t)(from.page - pages_of (from.delta)) * PXI_PAGE, PXI_PAGE);
    px_data *last = to->n_parts ? &to->parts[to->n_parts - 1] : NULL;
    to->addresses[to->n_pages++] = from.page->address;
    if (last && last->id == part.id && last->offset + last->size == part.offset)
        last->size += PXI_PAGE;
    else
        to->parts[to->n_parts++] = part;
}

/* Pin the pages that the cache has, and list the others. */
static void list_missing (const pxi_visit *visit, pxi_copy_segment *segment, reading *to)
{
    pxi_page_cache *cache = &visit->worker->cache;
    source sources[PXI_SEGMENT_PAGES] = {0};
    to->n_pages = to->n_parts = 0;
    find_sources (visit, segment->cached->address, sources);
    for (size_t i = 0; i < PXI_SEGMENT_PAGES; i++) {
        const pxi_page_sum *page = sources[i].page;
        if (!page || segment->layers[i])
            continue;
        const unsigned layer =
            page->sum == cache->key.zero_sum
                ? pxi_page_cache_store (cache, segment->cached, page->address, NULL)
                : pxi_page_cache_find (segment->cached, *page);
        pxi_copy_pin (segment, page->address, layer);
        if (!layer)
            add_page (to, sources[i]);
    }
}

static px_err read_missing (pxi_visit *visit, pxi_copy_segment *segment, reading *from)
{
    pxi_worker *worker = visit->worker;
    segment->is_claimed = true;
    pthread_mutex_unlock (&worker->lock);
    const px_err err = px_data_copy (visit->task, from->parts, from->n_parts, from->pages);
    pthread_mutex_lock (&worker->lock);
    if (visit->copy->is_ended)
        return pxi_copy_check (visit);
    segment->is_claimed = false;
    pxi_worker_notify (worker);
    if (err != PX_OK)
        return err == PX_ECANCELLED
                   ? err
                   : px_task_fail (
                         visit->task,
                         "the memory of the outer item cannot be fetched from its host: %s",
                         px_err_text (err));
    for (size_t i = 0; i < from->n_pages; i++) {
        const unsigned layer = pxi_page_cache_store (&worker->cache, segment->cached,
                                                     from->addresses[i], from->pages[i]);
        if (!layer)
            return px_task_cannot (visit->task, "out of memory");
        pxi_copy_pin (segment, from->addresses[i], layer);
    }
    return pxi_fetch_check_room (visit);
}

px_err pxi_deltas_fetch (pxi_visit *visit, pxi_copy_segment *segment)
{
    px_err err = PX_OK;
    while (err == PX_OK && segment->is_claimed)
        err = pxi_worker_await (visit);
    if (err != PX_OK || segment->has_deltas)
        return err;
    reading *missing = malloc (sizeof *missing);
    if (!missing)
        return px_task_cannot (visit->task, "out of memory");
    list_missing (visit, segment, missing);
    if (!missing->n_pages || (err = read_missing (visit, segment, missing)) == PX_OK)
        segment->has_deltas = true;
    free (missing);
    return err;
}
