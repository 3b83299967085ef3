/* Gets pages from the submitter, by questions (peerexec/ask.h). A task claims pages before it asks for them, so a host
 * fetches each page once for all its slots.
 *
 * A question for a whole new segment is the same on all hosts, which therefore pass its answer on to each other. Other
 * pages are asked for first, since comparing them can show that whole segments have changed. */
#include "snapshot/worker/state.h"

#include <stdlib.h>

#include "base/number.h"
#include "snapshot/page_pack.h"

enum {
    QUESTIONS_AHEAD = 8,
    WHOLE_PAGES_MIN = PXI_SEGMENT_PAGES * 15 / 16,
    STALLING_PAGES = PXI_SEGMENT_PAGES / 2, /* may take long on a slow link */
    CHECKED_BYTES = 4 * PXI_SEGMENT,
};
/* The longest time for an answer, since a task that is cancelled loses an incomplete one. */
#define ANSWER_NS UINT64_C (250000000)

/* A series of questions. */
typedef struct series {
    pxi_visit *visit;
    pxi_claims *claims;
    bool is_shared;
    size_t n_new_max;     /* pages of a question that the worker lacks */
    uint64_t answered_ns; /* time of the last answer, or of the start */
    size_t next, n_asked, n_answered;
    struct span {
        size_t begin, end;
    } spans[QUESTIONS_AHEAD]; /* the claims of each open question */
    px_err err;
    pxi_snapshot_question question;
    pxi_page_sum pages[PXI_QUESTION_PAGES];
} series;

static px_err explain (const pxi_visit *visit, px_err err)
{
    if (err == PX_OK || err == PX_ECANCELLED)
        return err == PX_OK ? pxi_copy_check (visit) : err;
    if (err == PX_ESTATE) /* the peer kept this module from a loop of its own user */
        return px_task_cannot (visit->task,
                               "it accepts loops from other hosts and users only with a key");
    return px_task_cannot (visit->task, "cannot fetch the snapshot of the program's memory: %s",
                           px_err_text (err));
}

px_err pxi_fetch_ask (pxi_visit *visit, pxi_question_kind kind, const void **answer, size_t *size)
{
    const pxi_snapshot_question question = {visit->chunk->snapshot, kind, 0};
    const uint64_t began_ns = pxi_worker_clock_ns ();
    pthread_mutex_unlock (&visit->worker->lock);
    const px_err err =
        px_task_ask (visit->task, &question, sizeof question, answer ? answer : &(const void *){0},
                     answer ? size : &(size_t){0});
    pthread_mutex_lock (&visit->worker->lock);
    if (err == PX_OK)
        pxi_ahead_measure (&visit->worker->ahead, 0, pxi_worker_clock_ns () - began_ns, true);
    return explain (visit, err);
}

/* Each chunk reports that it stalls, because the submitter marks only the chunks that the worker has at that time. */
px_err pxi_fetch_set_stalled (pxi_visit *visit, bool is_stalled)
{
    if (visit->is_stalled == is_stalled)
        return PX_OK;
    visit->is_stalled = is_stalled;
    if (!is_stalled)
        return --visit->worker->n_stalled ? PX_OK
                                          : pxi_fetch_ask (visit, PXI_ASK_RUNNING, NULL, NULL);
    visit->worker->n_stalled++;
    return pxi_fetch_ask (visit, PXI_ASK_STALLED, NULL, NULL);
}

/* A snapshot may take what was free at its start, and less if other programs take memory meanwhile. They also need it
 * more than a loop that cannot run. After that, the worker begins again only if it has room for twice as much. */
px_err pxi_fetch_check_room (pxi_visit *visit)
{
    pxi_worker *worker = visit->worker;
    const uint64_t size = worker->cache.size_bytes;
    if (size && size < worker->checked_bytes + CHECKED_BYTES) {
        worker->checked_bytes = pxi_min (size, worker->checked_bytes);
        return PX_OK;
    }
    const uint64_t more = pxi_max (worker->refused_bytes, CHECKED_BYTES);
    worker->checked_bytes = size;
    uint64_t *limit = &visit->copy->base->limit_bytes;
    const uint64_t limit_now = size + pxi_min (pxi_host_room (), INT64_MAX);
    *limit = *limit ? *limit : limit_now;
    if (pxi_host_has_room (more + pxi_above (limit_now, *limit), "a snapshot", size + more,
                           worker->no_room)) {
        worker->refused_bytes = 0;
        return PX_OK;
    }
    worker->refused_bytes = pxi_max (2 * size, more);
    pxi_copies_clear (worker);
    return pxi_copy_check (visit);
}

/* ---- claims ----------------------------------------------------------------------------------- */

static bool reserve (pxi_claims *claims)
{
    if (claims->n + PXI_SEGMENT_PAGES <= claims->room)
        return true;
    pxi_page_sum *more =
        reallocarray (claims->pages, 2 * claims->room + PXI_SEGMENT_PAGES, sizeof *more);
    if (more)
        *claims = (pxi_claims){more, claims->n, 2 * claims->room + PXI_SEGMENT_PAGES};
    return more != NULL;
}

bool pxi_fetch_claim (pxi_visit *visit, pxi_claims *claims, pxi_extent pages,
                      pxi_claim_choice choice)
{
    const pxi_region *region = NULL;
    pxi_copy_segment *segment = NULL;
    for (uint64_t at = pages.begin; at < pages.end; at += PXI_PAGE) {
        const size_t index = PXI_PAGE_INDEX (at);
        if ((!segment || !index) &&
            !(reserve (claims) &&
              (segment = pxi_copy_segment_at (visit->worker, visit->copy->base, at))))
            return false;
        const uint64_t sum = segment->cached->latest[index];
        if (segment->layers[index] || !(choice & (sum ? PXI_CLAIM_CACHED : PXI_CLAIM_NEW)))
            continue;
        if (!region || at >= region->end)
            region = pxi_copy_region (visit->copy, at);
        const bool is_guessed_file =
            region && (region->flags & PXI_REGION_FILE) && choice != PXI_CLAIM_ALL;
        if (is_guessed_file && !sum)
            continue;
        segment->layers[index] = region ? PXI_LAYER_CLAIMED : PXI_LAYER_UNREADABLE;
        if (region)
            claims->pages[claims->n++] =
                (pxi_page_sum){at + (is_guessed_file ? PXI_COMPARE_ONLY : 0), sum};
    }
    return true;
}

/* Return the end of the claims in the segment of claim `first`, as far as they fit into one question, and count the new
 * pages among them. */
static size_t segment_end (const series *of, size_t first, size_t *n_new)
{
    const pxi_claims *claims = of->claims;
    const uint64_t segment = PXI_SEGMENT_OF (claims->pages[first].address);
    size_t end = first;
    for (*n_new = 0; end < claims->n && *n_new < of->n_new_max &&
                     PXI_SEGMENT_OF (claims->pages[end].address) == segment;
         end++)
        *n_new += !claims->pages[end].sum;
    return end;
}

static bool is_whole (const series *of, size_t first, size_t n_new)
{
    const uint64_t segment = PXI_SEGMENT_OF (of->claims->pages[first].address);
    const pxi_region *region =
        n_new >= WHOLE_PAGES_MIN ? pxi_copy_region (of->visit->copy, segment) : NULL;
    return region && region->end >= segment + PXI_SEGMENT && !(region->flags & PXI_REGION_FILE);
}

/* ---- questions -------------------------------------------------------------------------------- */

static struct span next_span (series *of)
{
    struct span span = {of->next, of->next};
    for (size_t n_new, n_all_new = 0; span.end < of->claims->n;) {
        const size_t end = segment_end (of, span.end, &n_new);
        const bool fits = is_whole (of, span.end, n_new) == of->is_shared;
        if (span.begin < span.end &&
            (!fits || of->is_shared || end - span.begin > PXI_QUESTION_PAGES ||
             n_all_new + n_new > of->n_new_max))
            break;
        span = (struct span){fits ? span.begin : end, end};
        n_all_new += fits ? n_new : 0;
    }
    of->next = span.end;
    return span;
}

static int next_question (void *context, const void **bytes, size_t *size)
{
    series *of = context;
    const struct span span = next_span (of);
    if (of->err != PX_OK || span.begin == span.end)
        return 0;
    const pxi_page_sum *first = &of->claims->pages[span.begin];
    const size_t n = of->is_shared ? PXI_SEGMENT_PAGES : span.end - span.begin;
    for (size_t i = 0; i < n; i++)
        of->pages[i] = of->is_shared
                           ? (pxi_page_sum){PXI_SEGMENT_OF (first->address) + i * PXI_PAGE, 0}
                           : first[i];
    of->question = (pxi_snapshot_question){of->visit->chunk->snapshot, PXI_ASK_PAGES, (uint32_t)n};
    of->spans[of->n_asked++ % QUESTIONS_AHEAD] = span;
    *bytes = &of->question;
    *size = sizeof of->question + n * sizeof *of->pages;
    return 1;
}

/* A claim that is settled gets the address 0. One whose version another snapshot has just replaced is asked for
 * again. */
static bool settle (pxi_page_cache *cache, pxi_copy_segment *segment, pxi_page_sum *claim,
                    pxi_page_state state, const uint8_t *packed)
{
    uint8_t buffer[PXI_PAGE];
    const pxi_page_sum page = {PXI_PAGE_OF (claim->address), claim->sum};
    const size_t index = PXI_PAGE_INDEX (page.address);
    unsigned layer = state == PXI_PAGE_CHANGED ? PXI_LAYER_NONE : PXI_LAYER_UNREADABLE;
    if (state == PXI_PAGE_SAME)
        layer = pxi_page_cache_find_beside (cache, segment->cached, page,
                                            index ? segment->layers[index - 1] : PXI_LAYER_NONE);
    else if ((state == PXI_PAGE_SENT || state == PXI_PAGE_ZERO) &&
             !(layer = pxi_page_cache_store (
                   cache, segment->cached, page.address,
                   state == PXI_PAGE_SENT ? pxi_page_unpack (packed, buffer) : NULL)))
        return false;
    const bool is_dropped = !layer && (claim->address & PXI_COMPARE_ONLY);
    if (is_dropped)
        segment->cached->latest[index] = 0;
    if (layer || is_dropped)
        pxi_copy_pin (segment, page.address, layer);
    *claim = (pxi_page_sum){layer || is_dropped ? 0 : page.address, 0};
    return true;
}

static px_err store_answer (const series *of, struct span span, const uint8_t *states, size_t size)
{
    pxi_visit *visit = of->visit;
    const size_t n = of->is_shared ? PXI_SEGMENT_PAGES : span.end - span.begin;
    uint32_t offsets[PXI_QUESTION_PAGES] = {0};
    size_t end = n;
    for (size_t i = 0; i < n && end <= size; i++) {
        offsets[i] = (uint32_t)end;
        end += states[i] == PXI_PAGE_SENT ? pxi_page_packed_size (states + end, size - end) : 0;
    }
    if (size != end)
        return px_task_fail (visit->task, PXI_SNAPSHOT_GONE);
    pxi_copy_segment *segment = NULL;
    for (size_t i = span.begin; i < span.end; i++) {
        pxi_page_sum *claim = &of->claims->pages[i];
        const size_t at = of->is_shared ? PXI_PAGE_INDEX (claim->address) : i - span.begin;
        if (!segment || segment->cached->address != PXI_SEGMENT_OF (claim->address))
            segment = pxi_copy_segment_at (visit->worker, visit->copy->base, claim->address);
        if (!settle (&visit->worker->cache, segment, claim, states[at], states + offsets[at]))
            return explain (visit, PX_ENOMEM);
    }
    return pxi_fetch_check_room (visit);
}

static void take_answer (void *context, const void *answer, size_t size)
{
    series *of = context;
    const struct span span = of->spans[of->n_answered++ % QUESTIONS_AHEAD];
    pthread_mutex_lock (&of->visit->worker->lock);
    if (of->err == PX_OK && (of->err = pxi_copy_check (of->visit)) == PX_OK)
        of->err = store_answer (of, span, answer, size);
    const uint64_t now_ns = pxi_worker_clock_ns ();
    pxi_ahead_measure (&of->visit->worker->ahead, size / PXI_PAGE, now_ns - of->answered_ns,
                       of->n_answered == 1 && !of->is_shared);
    of->answered_ns = now_ns;
    pxi_worker_notify (of->visit->worker);
    pthread_mutex_unlock (&of->visit->worker->lock);
}

static px_err ask_series (pxi_visit *visit, pxi_claims *claims, bool is_shared)
{
    series *of = malloc (sizeof *of);
    if (!of)
        return explain (visit, PX_ENOMEM);
    memset (of, 0, offsetof (series, pages));
    of->visit = visit;
    of->claims = claims;
    of->is_shared = is_shared;
    of->n_new_max = pxi_ahead_pages_in (&visit->worker->ahead, ANSWER_NS, PXI_ANSWER_PAGES);
    of->answered_ns = pxi_worker_clock_ns ();
    pthread_mutex_unlock (&visit->worker->lock);
    px_err err = (is_shared ? px_task_ask_shared : px_task_ask_pipelined) (
        visit->task, QUESTIONS_AHEAD, next_question, take_answer, of);
    pthread_mutex_lock (&visit->worker->lock);
    err = of->err != PX_OK ? of->err : explain (visit, err);
    free (of);
    return err;
}

/* Remove the settled claims, and return the number of new pages among the others. */
static size_t compact (pxi_claims *claims)
{
    size_t n = 0, n_new = 0;
    for (size_t i = 0; i < claims->n; i++) {
        if (claims->pages[i].address)
            n_new += !(claims->pages[n++] = claims->pages[i]).sum;
    }
    claims->n = n;
    return n_new;
}

px_err pxi_fetch_claimed (pxi_visit *visit, pxi_claims *claims, bool is_awaited)
{
    pxi_copy *base = visit->copy->base;
    px_err err = PX_OK;
    for (bool is_shared = false;; is_shared = !is_shared) {
        const size_t n_new = compact (claims);
        if (err == PX_OK && is_awaited && n_new >= STALLING_PAGES)
            err = pxi_fetch_set_stalled (visit, true);
        if (err != PX_OK || !claims->n)
            break;
        err = ask_series (visit, claims, is_shared);
    }
    for (size_t i = 0; i < claims->n && !base->is_ended; i++) {
        const uint64_t address = claims->pages[i].address;
        pxi_copy_pin (pxi_copy_segment_at (visit->worker, base, address), address, PXI_LAYER_NONE);
    }
    if (claims->n)
        pxi_worker_notify (visit->worker);
    free (claims->pages);
    *claims = (pxi_claims){0};
    return err;
}
