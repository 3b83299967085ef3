/* Gets pages from the submitter, by questions (peerexec/ask.h). A task claims pages before it asks for them, so a host
 * fetches each page once for all its slots.
 *
 * Hosts pass the answers to shared questions on to each other. A question for a new *piece*, which is the part of a
 * region in one segment, is the same on all hosts, and so is shared. The submitter may name further shared questions
 * instead of answering (spread.h). Cached pages are compared first, since whole pieces may have changed. */
#include "snapshot/worker/state.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/cgroup.h"
#include "base/number.h"
#include "snapshot/page_pack.h"

enum {
    QUESTIONS_AHEAD = 8,
    PIECE_PAGES_MIN = PXI_SEGMENT_PAGES / 8,
    STALLING_PAGES = PXI_SEGMENT_PAGES / 2, /* may take long on a slow link */
    CHECKED_BYTES = 4 * PXI_SEGMENT,
};
/* The longest time for an answer, since a task that is cancelled loses an incomplete one. */
#define ANSWER_NS UINT64_C (250000000)

/* The questions for some claims, which are asked in series that are either shared or not. */
typedef struct series {
    pxi_visit *visit;
    pxi_claims *claims;
    char *shared; /* questions, one after the other */
    size_t shared_size;
    size_t n_new_max;     /* pages of a question that the worker lacks */
    uint64_t answered_ns; /* time of the last answer, or of the start */
    size_t next, n_asked, n_answered;
    struct span {
        size_t begin, end;
    } spans[QUESTIONS_AHEAD]; /* the claims of each open question, or its bytes in `shared` */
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
    const pxi_snapshot_question question = {.snapshot = visit->chunk->snapshot,
                                            .kind = kind,
                                            .signature = visit->worker->libraries.signature};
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
    const uint64_t limit_now = size + pxi_min (pxi_memory_left (), INT64_MAX);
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
    const pxi_libraries *libraries = pxi_copy_libraries (visit);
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
        if ((is_guessed_file && !sum) ||
            (choice == PXI_CLAIM_NEW && pxi_libraries_may_have (libraries, at)))
            continue;
        const unsigned known =
            !region ? PXI_LAYER_UNREADABLE
                    : pxi_page_cache_find (segment->cached,
                                           (pxi_page_sum){at, pxi_libraries_sum (libraries, at)});
        const bool is_compared = is_guessed_file || choice == PXI_CLAIM_UNCHANGED;
        pxi_copy_pin (segment, at, known ? known : PXI_LAYER_CLAIMED);
        if (!known)
            claims->pages[claims->n++] =
                (pxi_page_sum){at + (is_compared ? PXI_COMPARE_ONLY : 0), sum};
    }
    return true;
}

static bool has_arrived (const pxi_copy_segment *segment, uint64_t address)
{
    const unsigned layer = segment->layers[PXI_PAGE_INDEX (address)];
    return layer != PXI_LAYER_NONE && layer != PXI_LAYER_CLAIMED;
}

/* Return the segment of a page, which is often that of the previous one. NULL = out of memory. */
static pxi_copy_segment *segment_of (const pxi_visit *visit, pxi_copy_segment *last,
                                     uint64_t address)
{
    return last && last->cached->address == PXI_SEGMENT_OF (address)
               ? last
               : pxi_copy_segment_at (visit->worker, visit->copy->base, address);
}

/* Remove the claims that are settled, and return the number of new pages among the others. A shared answer may have
 * brought the page, also for another task. */
static size_t compact (const pxi_visit *visit, pxi_claims *claims)
{
    pxi_copy_segment *segment = NULL;
    size_t n = 0, n_new = 0;
    for (size_t i = 0; i < claims->n && !visit->copy->base->is_ended; i++) {
        const uint64_t address = claims->pages[i].address;
        if (address && !has_arrived (segment = segment_of (visit, segment, address), address))
            n_new += !(claims->pages[n++] = claims->pages[i]).sum;
    }
    claims->n = n;
    return n_new;
}

/* The claims from one on that are in the same piece, as far as they fit into one question. */
typedef struct run {
    size_t end, n_new;
    pxi_extent piece;
    bool is_shared;
} run;

static run run_from (const series *of, size_t first)
{
    const pxi_page_sum *pages = of->claims->pages;
    const pxi_region *region = pxi_copy_region (of->visit->copy, pages[first].address);
    const uint64_t segment = PXI_SEGMENT_OF (pages[first].address);
    PXI_ASSERT (region);
    run found = {
        .end = first,
        .piece = {pxi_max (segment, region->begin), pxi_min (segment + PXI_SEGMENT, region->end)}};
    for (; found.end < of->claims->n && found.n_new < of->n_new_max &&
           pages[found.end].address - found.piece.begin < found.piece.end - found.piece.begin;
         found.end++)
        found.n_new += !pages[found.end].sum;
    const size_t n = (found.piece.end - found.piece.begin) / PXI_PAGE;
    found.is_shared =
        8 * found.n_new >= 7 * n && !(region->flags & PXI_REGION_FILE) &&
        n >= (pxi_ahead_relays (&of->visit->worker->ahead) ? PIECE_PAGES_MIN : PXI_SEGMENT_PAGES);
    return found;
}

/* ---- answers ---------------------------------------------------------------------------------- */

/* A claim that is settled gets the address 0. One whose version another snapshot has just replaced is asked for
 * again. */
static bool settle (const pxi_visit *visit, pxi_copy_segment *segment, pxi_page_sum *claim,
                    pxi_page_state state, const uint8_t *packed)
{
    pxi_page_cache *cache = &visit->worker->cache;
    uint8_t buffer[PXI_PAGE];
    const pxi_page_sum page = {PXI_PAGE_OF (claim->address), claim->sum};
    const size_t index = PXI_PAGE_INDEX (page.address);
    const uint8_t *sent = state == PXI_PAGE_SENT ? pxi_page_unpack (packed, buffer) : NULL;
    unsigned layer = state == PXI_PAGE_CHANGED ? PXI_LAYER_NONE : PXI_LAYER_UNREADABLE;
    if (state == PXI_PAGE_SAME)
        layer = pxi_page_cache_find_beside (cache, segment->cached, page,
                                            index ? segment->layers[index - 1] : PXI_LAYER_NONE);
    else if ((sent || state == PXI_PAGE_ZERO) &&
             !(layer = pxi_page_cache_store (cache, segment->cached, page.address, sent)))
        return false;
    if (layer && layer != PXI_LAYER_UNREADABLE)
        pxi_libraries_confirm (
            pxi_copy_libraries (visit), visit->task, &cache->key,
            (pxi_page_sum){page.address, segment->cached->layers[layer - 1].sums[index]}, sent);
    const bool is_dropped = !layer && (claim->address & PXI_COMPARE_ONLY);
    if (is_dropped)
        segment->cached->latest[index] = 0;
    if (layer || is_dropped)
        pxi_copy_pin (segment, page.address, layer);
    *claim = (pxi_page_sum){layer || is_dropped ? 0 : page.address, 0};
    return true;
}

static px_err store_pages (pxi_visit *visit, pxi_page_sum *pages, size_t n, const uint8_t *states,
                           size_t size)
{
    uint32_t offsets[PXI_QUESTION_PAGES] = {0};
    size_t end = n;
    for (size_t i = 0; i < n && end <= size; i++) {
        offsets[i] = (uint32_t)end;
        end += states[i] == PXI_PAGE_SENT ? pxi_page_packed_size (states + end, size - end) : 0;
    }
    if (size != end)
        return px_task_fail (visit->task, PXI_SNAPSHOT_GONE);
    pxi_copy_segment *segment = NULL;
    for (size_t i = 0; i < n; i++) {
        if (!(segment = segment_of (visit, segment, pages[i].address)) ||
            (!has_arrived (segment, pages[i].address) &&
             !settle (visit, segment, &pages[i], states[i], states + offsets[i])))
            return explain (visit, PX_ENOMEM);
    }
    return pxi_fetch_check_room (visit);
}

static px_err add_shared (series *of, const void *questions, size_t size)
{
    char *more = realloc (of->shared, of->shared_size + size);
    if (!more)
        return explain (of->visit, PX_ENOMEM);
    memcpy (more + of->shared_size, questions, size);
    of->shared = more;
    of->shared_size += size;
    return PX_OK;
}

static px_err take_referral (series *of, const char *questions, size_t size)
{
    for (size_t at = 0; at < size;) {
        const pxi_snapshot_question *question = (const void *)(questions + at);
        if (size - at < sizeof *question || question->n_pages > PXI_ANSWER_PAGES ||
            (at += pxi_question_size (question)) > size)
            return px_task_fail (of->visit->task, PXI_SNAPSHOT_GONE);
    }
    return add_shared (of, questions, size);
}

static px_err store_answer (series *of, struct span span, const void *answer, size_t size)
{
    const pxi_referral *referral = answer;
    if (of->question.kind == PXI_ASK_SHARED) {
        pxi_snapshot_question *asked = (void *)(of->shared + span.begin);
        of->visit->worker->ahead.n_lost_pieces = 0;
        return store_pages (of->visit, (pxi_page_sum *)(asked + 1), asked->n_pages, answer, size);
    }
    if (size > sizeof *referral && referral->mark == PXI_REFERRAL_MARK)
        return take_referral (of, (const char *)(referral + 1), size - sizeof *referral);
    return store_pages (of->visit, of->claims->pages + span.begin, span.end - span.begin, answer,
                        size);
}

static void take_answer (void *context, const void *answer, size_t size)
{
    series *of = context;
    pxi_worker *worker = of->visit->worker;
    const struct span span = of->spans[of->n_answered++ % QUESTIONS_AHEAD];
    const bool is_shared = of->question.kind == PXI_ASK_SHARED;
    pthread_mutex_lock (&worker->lock);
    if (of->err == PX_OK && (of->err = pxi_copy_check (of->visit)) == PX_OK)
        of->err = store_answer (of, span, answer, size);
    const uint64_t now_ns = pxi_worker_clock_ns ();
    pxi_ahead_measure (&worker->ahead, size / PXI_PAGE, now_ns - of->answered_ns,
                       of->n_answered == 1 && !is_shared);
    of->answered_ns = now_ns;
    pxi_worker_notify (worker);
    pthread_mutex_unlock (&worker->lock);
}

/* ---- questions -------------------------------------------------------------------------------- */

/* With the lock. Return the claims of the next question that is not shared. */
static struct span next_span (series *of)
{
    struct span span = {of->next, of->next};
    for (size_t n_new = 0; span.end < of->claims->n;) {
        const run next = run_from (of, span.end);
        if (span.begin < span.end &&
            (next.is_shared || next.end - span.begin > PXI_QUESTION_PAGES ||
             n_new + next.n_new > of->n_new_max))
            break;
        span = (struct span){next.is_shared ? next.end : span.begin, next.end};
        n_new += next.is_shared ? 0 : next.n_new;
    }
    return span;
}

static int next_direct (void *context, const void **bytes, size_t *size)
{
    series *of = context;
    pthread_mutex_lock (&of->visit->worker->lock);
    const pxi_libraries *libraries = pxi_copy_libraries (of->visit);
    const struct span span = of->spans[of->n_asked++ % QUESTIONS_AHEAD] =
        of->visit->copy->is_ended ? (struct span){0} : next_span (of);
    pxi_copy_segment *segment = NULL;
    for (size_t i = span.begin; i < span.end; i++) {
        pxi_page_sum *page = &of->pages[i - span.begin];
        *page = of->claims->pages[i];
        segment = segment_of (of->visit, segment, page->address);
        page->address |=
            pxi_page_cache_has_any (segment->cached, page->address) ? PXI_HAS_CHANGED : 0;
        page->address |= pxi_libraries_contain (libraries, page->address) ? PXI_IN_LIBRARY : 0;
    }
    pthread_mutex_unlock (&of->visit->worker->lock);
    of->next = span.end;
    of->question.n_pages = (uint32_t)(span.end - span.begin);
    *bytes = &of->question;
    *size = pxi_question_size (&of->question);
    return of->err == PX_OK && of->question.n_pages;
}

static int next_shared (void *context, const void **bytes, size_t *size)
{
    series *of = context;
    if (of->err != PX_OK || of->next == of->shared_size)
        return 0;
    *bytes = of->shared + of->next;
    *size = pxi_question_size (*bytes);
    of->spans[of->n_asked++ % QUESTIONS_AHEAD] = (struct span){of->next, of->next + *size};
    of->next += *size;
    return 1;
}

static void add_pieces (series *of)
{
    for (run next = {0}; of->err == PX_OK && next.end < of->claims->n;) {
        if (!(next = run_from (of, next.end)).is_shared)
            continue;
        of->question.n_pages = 0;
        for (uint64_t at = next.piece.begin; at < next.piece.end; at += PXI_PAGE)
            of->pages[of->question.n_pages++] = (pxi_page_sum){at, 0};
        of->err = add_shared (of, &of->question, pxi_question_size (&of->question));
    }
}

static px_err ask_series (series *of, bool is_shared)
{
    pxi_visit *visit = of->visit;
    pxi_ahead *ahead = &visit->worker->ahead;
    of->question =
        (pxi_snapshot_question){.snapshot = visit->chunk->snapshot,
                                .kind = is_shared ? PXI_ASK_SHARED : PXI_ASK_PAGES,
                                .has_started = !is_shared && visit->worker->has_started,
                                .trip_us = is_shared ? 0 : visit->copy->base->trip_ns / 1000};
    of->n_new_max = pxi_ahead_pages_in (ahead, ANSWER_NS, PXI_ANSWER_PAGES);
    of->next = of->n_asked = of->n_answered = 0;
    of->answered_ns = pxi_worker_clock_ns ();
    if (is_shared)
        add_pieces (of);
    pthread_mutex_unlock (&visit->worker->lock);
    const px_err err =
        is_shared
            ? px_task_ask_shared (visit->task, QUESTIONS_AHEAD, next_shared, take_answer, of)
            : px_task_ask_pipelined (visit->task, QUESTIONS_AHEAD, next_direct, take_answer, of);
    pthread_mutex_lock (&visit->worker->lock);
    ahead->n_lost_pieces += is_shared && err == PX_ECANCELLED && !of->n_answered;
    of->shared_size = is_shared ? 0 : of->shared_size;
    return of->err != PX_OK ? of->err : explain (visit, err);
}

static px_err ask_all (series *of, bool is_awaited)
{
    px_err err = PX_OK;
    size_t n_new = compact (of->visit, of->claims);
    for (bool is_shared = n_new == of->claims->n; err == PX_OK && of->claims->n;
         is_shared = !is_shared) {
        if (is_awaited && n_new >= STALLING_PAGES)
            err = pxi_fetch_set_stalled (of->visit, true);
        if (err == PX_OK)
            err = ask_series (of, is_shared);
        n_new = compact (of->visit, of->claims);
    }
    return err;
}

px_err pxi_fetch_claimed (pxi_visit *visit, pxi_claims *claims, bool is_awaited)
{
    series *of = claims->n ? malloc (sizeof *of) : NULL;
    px_err err = claims->n && !of ? explain (visit, PX_ENOMEM) : PX_OK;
    if (of) {
        memset (of, 0, offsetof (series, pages));
        of->visit = visit;
        of->claims = claims;
        err = ask_all (of, is_awaited);
        free (of->shared);
        free (of);
    }
    compact (visit, claims);
    for (size_t i = 0; i < claims->n; i++) {
        const uint64_t address = claims->pages[i].address;
        pxi_copy_pin (segment_of (visit, NULL, address), address, PXI_LAYER_NONE);
    }
    if (claims->n)
        pxi_worker_notify (visit->worker);
    free (claims->pages);
    *claims = (pxi_claims){0};
    return err;
}
