/* Supplies a sandbox with pages: those that it asks for, and those that ahead.c expects it to use.
 *
 * A chunk that mostly waits for pages is reported as stalled, so that an idle slot of the submitter takes it over. */
#include "snapshot/worker/state.h"

#include <poll.h>

#include "base/cgroup.h"
#include "base/number.h"

#define STALLED_NS UINT64_C (20000000)
/* Pages that are read ahead at once, and their time beyond a round trip. A fault or a result waits for them. */
enum { AHEAD_PAGES_MAX = 8 * PXI_SEGMENT_PAGES };
#define AHEAD_NS UINT64_C (5000000)
/* A sandbox that asks for nothing for this long has started. An earlier fetch would delay its requests. */
#define QUIET_NS UINT64_C (3000000)
/* Without this much free memory, no page is stored on a guess. */
#define SPARE_BYTES (UINT64_C (256) << 20)

static pxi_extent segment_around (uint64_t address)
{
    return (pxi_extent){PXI_SEGMENT_OF (address), PXI_SEGMENT_OF (address) + PXI_SEGMENT};
}

/* Return whether the cache may grow on a guess. One check is good for a part of the spare memory. */
static bool has_spare_memory (pxi_worker *worker, uint64_t more_bytes)
{
    const uint64_t size = worker->cache.size_bytes + more_bytes;
    if (size > worker->spare_until_bytes && pxi_memory_left () > more_bytes + SPARE_BYTES)
        worker->spare_until_bytes = size + SPARE_BYTES / 8;
    return size <= worker->spare_until_bytes;
}

/* Return the bytes of an extent whose layers are from `least` to `most`. */
static uint64_t count_layers (const pxi_copy *copy, pxi_extent pages, unsigned least, unsigned most)
{
    uint64_t n = 0;
    for (uint64_t at = pages.begin, end; at < pages.end; at = end) {
        const pxi_copy_segment *segment = pxi_map_pointer (&copy->by_address, PXI_SEGMENT_OF (at));
        end = pxi_min (segment_around (at).end, pages.end);
        for (; segment && at < end; at += PXI_PAGE)
            n += segment->layers[PXI_PAGE_INDEX (at)] - least <= most - least;
    }
    return n * PXI_PAGE;
}

static uint64_t count_wanted (const void *copy, pxi_extent pages)
{
    return count_layers (copy, pages, 1, PXI_LAYER_CLAIMED);
}

static bool has_arrived (const pxi_copy *copy, pxi_extent pages)
{
    return count_layers (copy, pages, 1, PXI_LAYER_UNREADABLE) == pages.end - pages.begin;
}

/* Fetch the claims and these pages. Some of the pages may be on their way for other tasks, which may be cancelled. */
static px_err complete (pxi_visit *visit, pxi_claims *claims, pxi_extent pages)
{
    px_err err = PX_OK;
    while (err == PX_OK && (claims->pages || !has_arrived (visit->copy->base, pages))) {
        const bool has_memory = pxi_fetch_claim (visit, claims, pages, PXI_CLAIM_ALL);
        const bool waits = !claims->n && !has_arrived (visit->copy->base, pages);
        err = pxi_fetch_claimed (visit, claims, true);
        if (err == PX_OK && !has_memory)
            err = px_task_cannot (visit->task, "cannot store the snapshot of the program's memory: "
                                               "out of memory or file descriptors");
        else if (err == PX_OK && waits && visit->worker->n_stalled && !visit->is_stalled)
            err = pxi_fetch_set_stalled (visit, true);
        else if (err == PX_OK && waits)
            err = pxi_worker_await (visit);
    }
    return err;
}

/* Return the segment with the pages that differ from the base; NULL = the loop is the submitter's, or *err is set. */
static const pxi_copy_segment *fetch_deltas (pxi_visit *visit, uint64_t address, px_err *err)
{
    if (*err != PX_OK || visit->copy == visit->copy->base)
        return NULL;
    pxi_copy_segment *segment = pxi_copy_segment_at (visit->worker, visit->copy, address);
    *err =
        segment ? pxi_deltas_fetch (visit, segment) : px_task_cannot (visit->task, "out of memory");
    return *err == PX_OK ? segment : NULL;
}

/* ---- the beginning of a chunk ----------------------------------------------------------------- */

/* Claim the cached pages of a segment. Those that items have not touched lately are not worth a transfer. */
static void claim_cached (pxi_visit *visit, pxi_claims *claims, const pxi_use *use)
{
    for (size_t i = 0; i < PXI_SEGMENT_BLOCKS; i++) {
        const uint64_t block = use->address + i * PXI_BLOCK;
        pxi_fetch_claim (visit, claims, (pxi_extent){block, block + PXI_BLOCK},
                         use->n_trusted[i] ? PXI_CLAIM_CACHED : PXI_CLAIM_UNCHANGED);
    }
}

static void load_library (pxi_visit *visit, uint64_t page, pxi_extent around)
{
    pxi_libraries_load (pxi_copy_libraries (visit), visit->task, &visit->worker->cache, page,
                        around);
}

/* Claim the cached pages that the chunk's items have used before. */
static void claim_footprint (pxi_visit *visit, pxi_claims *claims, bool may_defer)
{
    const pxi_footprint *footprint = pxi_ahead_footprint (&visit->worker->ahead, visit->chunk);
    pxi_loop_chunk near = *visit->chunk;
    const uint64_t margin = visit->looks_ahead ? near.end - near.begin : 0;
    near.begin = pxi_above (near.begin, margin);
    near.end += margin;
    visit->has_deferred = false;
    for (pxi_use *use = footprint ? footprint->uses : NULL; use; use = use->next) {
        const pxi_fetch_time time = pxi_footprint_take (footprint, use, &near, may_defer);
        visit->has_deferred |= time == PXI_FETCH_LATER;
        if (time == PXI_FETCH_NOW)
            claim_cached (visit, claims, use);
    }
}

static px_err fetch_deferred (pxi_visit *visit)
{
    pxi_claims claims = {0};
    claim_footprint (visit, &claims, false);
    return pxi_fetch_claimed (visit, &claims, true);
}

/* Every sandbox uses the C library and its like. Comparing them at once saves a round trip for each segment. */
static px_err compare_runtime (pxi_visit *visit)
{
    pxi_claims claims = {0};
    for (pxi_extent pages; pxi_libraries_next_runtime (pxi_copy_libraries (visit), &pages);) {
        load_library (visit, pages.begin, pages);
        pxi_fetch_claim (visit, &claims, pages, PXI_CLAIM_UNCHANGED);
    }
    return pxi_fetch_claimed (visit, &claims, true);
}

static px_err begin (pxi_visit *visit)
{
    const pxi_extent *base = visit->copy->base->layout->base;
    pxi_claims claims = {0};
    const bool is_cold =
        !visit->worker->cache.size_bytes && pxi_ahead_relays (&visit->worker->ahead);
    px_err err = is_cold ? pxi_fetch_set_stalled (visit, true) : PX_OK;
    if (err != PX_OK || (err = compare_runtime (visit)) != PX_OK)
        return err;
    for (size_t i = 0; i < PXI_BASE_EXTENTS && !visit->copy->idle; i++) {
        load_library (visit, base[i].begin, base[i]);
        pxi_fetch_claim (visit, &claims, base[i], PXI_CLAIM_ALL);
    }
    if (!visit->copy->idle) /* the thread's variables, which any chunk's new sandbox uses */
        pxi_fetch_claim (visit, &claims, segment_around (base->begin), PXI_CLAIM_CACHED);
    /* A busy submitter answers late, so a running sandbox also gets the pages of its next chunk meanwhile. */
    visit->looks_ahead = visit->copy->idle && pxi_ahead_relays (&visit->worker->ahead);
    claim_footprint (visit, &claims, true);
    for (size_t i = 0; i < PXI_BASE_EXTENTS && err == PX_OK; i++)
        err = complete (visit, &claims, base[i]);
    fetch_deltas (visit, base->begin, &err); /* of the base, only the thread's pages can change */
    fetch_deltas (visit, base->end - 1, &err);
    return err;
}

px_err pxi_supply_begin (pxi_visit *visit)
{
    const uint64_t began_ns = pxi_worker_clock_ns ();
    const px_err err = begin (visit);
    visit->lag_ns = pxi_min (pxi_worker_clock_ns () - began_ns, STALLED_NS / 2);
    visit->worker->has_started |= err == PX_OK;
    return err;
}

/* ---- faults ----------------------------------------------------------------------------------- */

/* The other cached pages of the segment are compared too, since they were useful before. */
static px_err fetch_missed (pxi_visit *visit, pxi_extent pages, const pxi_region *region,
                            const pxi_use *use)
{
    pxi_worker *worker = visit->worker;
    const pxi_cached *cached = pxi_page_cache_segment_at (&worker->cache, pages.begin);
    const pxi_extent first = {pages.begin, pages.begin + PXI_PAGE};
    const size_t index = PXI_PAGE_INDEX (pages.begin);
    pxi_claims claims = {0};
    load_library (visit, pages.begin, segment_around (pages.begin));
    if (cached && !cached->latest[index] && !count_wanted (visit->copy->base, first)) {
        const pxi_footprint *footprint = pxi_ahead_footprint (&worker->ahead, visit->chunk);
        const pxi_miss miss = {.page = pages.begin,
                               .region = region,
                               .earlier_bytes = visit->missed_bytes,
                               .n_earlier = visit->n_misses++,
                               .is_warm = footprint && footprint->n_calls > 1,
                               .has_changed = pxi_page_cache_has_any (cached, pages.begin),
                               .count = count_wanted,
                               .copy = visit->copy->base};
        pxi_fetch_claim (visit, &claims, pxi_ahead_miss (&worker->ahead, &miss), PXI_CLAIM_NEW);
        visit->missed_bytes += miss.has_changed ? 0 : claims.n * PXI_PAGE;
    }
    pxi_fetch_claim (visit, &claims, pages, PXI_CLAIM_ALL);
    if (use)
        claim_cached (visit, &claims, use);
    return complete (visit, &claims, pages);
}

static px_err supply (pxi_visit *visit, pxi_extent pages)
{
    const pxi_region *region = pxi_copy_region (visit->copy, pages.begin);
    pxi_footprint *footprint = pxi_ahead_footprint (&visit->worker->ahead, visit->chunk);
    px_err err = pxi_copy_check (visit);
    const pxi_copy_segment *changed = fetch_deltas (visit, pages.begin, &err);
    if (err != PX_OK || !region || (changed && changed->layers[PXI_PAGE_INDEX (pages.begin)]))
        return err;
    if (visit->has_deferred && !has_arrived (visit->copy->base, pages) &&
        (err = fetch_deferred (visit)) != PX_OK)
        return err;
    const pxi_use *found =
        footprint ? pxi_footprint_add (footprint, visit->chunk, pages.begin, region) : NULL;
    if (has_arrived (visit->copy->base, pages))
        return PX_OK;
    const pxi_use use = found ? *found : (pxi_use){0}; /* another task may free it meanwhile */
    const uint64_t began_ns = pxi_worker_clock_ns ();
    if (visit->lag_ns >= STALLED_NS)
        err = pxi_fetch_set_stalled (visit, true);
    if (err == PX_OK)
        err = fetch_missed (visit, pages, region, found ? &use : NULL);
    visit->lag_ns = pxi_min (visit->lag_ns + pxi_worker_clock_ns () - began_ns, 2 * STALLED_NS);
    return err;
}

px_err pxi_supply_pages (pxi_visit *visit, pxi_extent pages, uint16_t layers[PXI_SEGMENT_PAGES])
{
    const uint64_t began_ns = pxi_worker_clock_ns ();
    pthread_mutex_lock (&visit->worker->lock);
    const px_err err = supply (visit, pages);
    visit->wait_ns += pxi_worker_clock_ns () - began_ns;
    if (err == PX_OK)
        pxi_copy_layers (visit->copy, pages.begin, layers);
    pthread_mutex_unlock (&visit->worker->lock);
    return err;
}

/* ---- reading ahead ---------------------------------------------------------------------------- */

static size_t n_ahead (const pxi_ahead *ahead)
{
    enum { RELAY_FACTOR = 40 }; /* a relayed piece passes several hosts, so several are asked for */
    const uint64_t ahead_ns = AHEAD_NS * (pxi_ahead_relays (ahead) ? RELAY_FACTOR : 1);
    return pxi_ahead_pages_in (ahead, ahead_ns + ahead->trip_ns, AHEAD_PAGES_MAX);
}

/* Other hosts can pass on only whole segments, so these may take longer. */
static px_err read_ahead (pxi_visit *visit)
{
    enum { WHOLE_FACTOR = 20 };
    pxi_ahead *ahead = &visit->worker->ahead;
    const size_t n_piece = pxi_ahead_pages_in (ahead, WHOLE_FACTOR * AHEAD_NS, PXI_SEGMENT_PAGES);
    pxi_claims claims = {0};
    pxi_extent pages, all = {0, 0};
    if (!has_spare_memory (visit->worker, 0))
        ahead->n_wishes = 0;
    const size_t n_wishes = ahead->n_wishes;
    while (claims.n < n_ahead (ahead) && ahead->n_wishes == n_wishes &&
           pxi_ahead_next (ahead, n_piece, &pages)) {
        pxi_fetch_claim (visit, &claims, pages, PXI_CLAIM_NEW);
        all = (pxi_extent){all.end ? all.begin : pages.begin, pages.end};
    }
    const px_err err = pxi_fetch_claimed (visit, &claims, false);
    if (err == PX_ECANCELLED)
        pxi_ahead_wish (ahead, all);
    return err;
}

/* Do one thing that is due while the sandbox runs, and set the time until the next one. */
static px_err attend (pxi_visit *visit, bool is_quiet, uint64_t *timeout_ns)
{
    pxi_copy *base = visit->copy->base;
    *timeout_ns = 0;
    if (visit->copy->is_ended)
        return pxi_copy_check (visit);
    if (visit->has_deferred) {
        *timeout_ns = is_quiet ? 0 : QUIET_NS;
        return is_quiet ? fetch_deferred (visit) : PX_OK;
    }
    if (visit->is_stalled && !visit->lag_ns)
        return pxi_fetch_set_stalled (visit, false);
    if (visit->worker->ahead.n_wishes && !base->has_wished) {
        base->has_wished = true;
        return pxi_fetch_ask (visit, PXI_ASK_MORE, NULL, NULL);
    }
    if (visit->worker->ahead.n_wishes)
        return read_ahead (visit);
    *timeout_ns = visit->is_stalled ? visit->lag_ns : PX_FOREVER;
    return PX_OK;
}

/* The sandbox may have waited for most of the time of reading ahead, unless it still runs afterwards. */
px_err pxi_supply_await (pxi_visit *visit)
{
    struct pollfd socket = {visit->sandbox->socket, POLLIN, 0};
    for (bool is_quiet = false; !socket.revents;) {
        const uint64_t began_ns = pxi_worker_clock_ns ();
        uint64_t timeout_ns;
        pthread_mutex_lock (&visit->worker->lock);
        px_err err = attend (visit, is_quiet, &timeout_ns);
        pthread_mutex_unlock (&visit->worker->lock);
        if (err == PX_OK)
            err = px_task_poll (visit->task, &socket, 1, timeout_ns);
        if (err != PX_OK && err != PX_ETIMEOUT)
            return err;
        is_quiet = err == PX_ETIMEOUT;
        const uint64_t passed_ns = pxi_worker_clock_ns () - began_ns;
        visit->lag_ns = timeout_ns || !socket.revents
                            ? pxi_above (visit->lag_ns, passed_ns)
                            : pxi_min (visit->lag_ns + passed_ns, 2 * STALLED_NS);
    }
    return PX_OK;
}

px_err pxi_supply_rest (pxi_visit *visit)
{
    pxi_ahead *ahead = &visit->worker->ahead;
    px_err err = PX_OK;
    pxi_ahead_wish (ahead, ahead->stream);
    ahead->stream = (pxi_extent){0, 0};
    while (err == PX_OK && ahead->n_wishes)
        err = read_ahead (visit);
    return err;
}

/* A sandbox unmaps its outputs after each chunk, so only the result shows that it has touched them. */
static void touch_outputs (pxi_visit *visit, const pxi_chunk_result *result)
{
    const pxi_footprint *footprint = pxi_ahead_footprint (&visit->worker->ahead, visit->chunk);
    uint64_t last = 0;
    for (const pxi_chunk_note *note = NULL; footprint && (note = pxi_result_next (result, note));) {
        const bool is_output = note->kind == PXI_CHUNK_CHANGE || note->kind == PXI_CHUNK_STORAGE ||
                               note->kind == PXI_CHUNK_ELEMENTS;
        if (!is_output || note->where / PXI_BLOCK == last)
            continue;
        pxi_use *use = pxi_map_pointer (&footprint->by_address, PXI_SEGMENT_OF (note->where));
        last = note->where / PXI_BLOCK;
        if (use)
            pxi_use_touch (use, note->where);
    }
}

/* If another item changes the page too, or the result is not used, the checksums will differ. */
void pxi_supply_keep (pxi_visit *visit, const pxi_chunk_result *result)
{
    pxi_worker *worker = visit->worker;
    touch_outputs (visit, result);
    if (result->size < PXI_PAGE || (visit->chunk->snapshot == 1 && !visit->deltas_size) ||
        !has_spare_memory (worker, result->size))
        return;
    for (const pxi_chunk_note *note = NULL; (note = pxi_result_next (result, note));) {
        const bool is_page = note->kind == PXI_CHUNK_CHANGE && note->size == PXI_PAGE &&
                             note->where % PXI_PAGE == 0 && note->where >> 47 == 0;
        pxi_cached *segment =
            is_page ? pxi_page_cache_segment_at (&worker->cache, note->where) : NULL;
        if (segment)
            pxi_page_cache_store (&worker->cache, segment, note->where, note + 1);
    }
}
