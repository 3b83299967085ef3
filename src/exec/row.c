/* Rows: the places for what a fiber spawns, and how other threads get those subtasks.
 *
 * A spawned subtask is at first private: it lies only in the row, where its parent takes it back with plain loads and
 * stores (spawn_inline.h). The owner publishes all private subtasks, by pushing them on its deque, when a thief asks,
 * before it adds to a branch, and before the fiber leaves its thread. So the deque always holds the older subtasks.
 *
 * An owner that runs a long task does not answer. A thief then freezes the row: it sets ALERT_FROZEN, and with that the
 * thread's `room` to 0, and issues the heavy barrier. The owner announces each spawn and sync before it reads `room`.
 * So either the thief sees the announcement, or the owner enters the library, and publishes under row_lock before it
 * goes on. Until then thieves take private subtasks under that lock. Running subtasks may end meanwhile, but thieves
 * skip those anyway.
 *
 * A row grows by blocks of memory, each as large as all blocks before it. So a deep tree pays for a few blocks, and not
 * for thousands of items and page faults. */
#include "exec/row.h"

#include <stdlib.h>
#include <string.h>

#include "exec/away.h"
#include "exec/pool.h"

#define SAME_OFFSET(public, field, type, own)                                                      \
    static_assert (offsetof (public, field) == offsetof (type, own),                               \
                   "the modules of stored jobs have the layout of spawn_inline.h")
SAME_OFFSET (px_thread_v1, low, pxi_thread, low);
SAME_OFFSET (px_thread_v1, room, pxi_thread, room);
SAME_OFFSET (px_thread_v1, n_until_look, pxi_thread, n_until_look);
SAME_OFFSET (px_row_v1, task, pxi_fiber, task);
SAME_OFFSET (px_row_v1, newest, pxi_fiber, newest);
SAME_OFFSET (px_row_v1, thread, pxi_fiber, thread);
SAME_OFFSET (px_entry_v1, row, pxi_place, called.fiber);
SAME_OFFSET (px_entry_v1, waiting, pxi_place, waiting);
SAME_OFFSET (px_entry_v1, before, pxi_place, before);
SAME_OFFSET (px_entry_v1, after, pxi_place, after);
SAME_OFFSET (px_entry_v1, typed, pxi_place, item.typed);
SAME_OFFSET (px_entry_v1, owner, pxi_place, item.owner);
SAME_OFFSET (px_entry_v1, busy, pxi_place, item.busy);
SAME_OFFSET (px_entry_v1, input, pxi_place, item.inline_input);
static_assert (PX_ENTRY_INPUT_MAX == ITEM_INPUT_INLINE, "programs fill the inline input");

enum {
    ROW_KEPT = 64,    /* items in the row of an unused fiber; a power of two, so blocks end there */
    BLOCK_MOST = 512, /* items in a block */
    FILLED_LEAST = 8, /* items in a block whose pages are filled at once */
    COUNTED_MOST =
        4096, /* private subtasks of a row that are counted; more than the agent takes at once */
};

/* ---- memory ---------------------------------------------------------------------------------- */

bool pxi_row_lengthen (pxi_fiber *fiber, pxi_place *last)
{
    uint32_t n = !last ? 1 : fiber->n_row < BLOCK_MOST ? fiber->n_row : BLOCK_MOST;
    pxi_place *places = malloc (n * sizeof *places);
    if (!places)
        return false;
    if (n >= FILLED_LEAST)
        pxi_pages_fill (places, n * sizeof *places);
    memset (places, 0, n * sizeof *places);
    for (uint32_t i = 0; i < n; i++) {
        pxi_place *place = &places[i];
        place->called = (px_task){.fiber = fiber, .item = &place->item};
        pxi_list_init (&place->item.in_exported);
        pxi_list_init (&place->item.in_request);
        place->before = i ? place - 1 : last;
        place->after = i + 1 < n ? place + 1 : NULL;
        place->depth = fiber->n_row++;
    }
    places->leads = true;
    if (last)
        last->after = places;
    else
        fiber->newest = fiber->published = fiber->row = places;
    return true;
}

static void free_blocks (pxi_place *place)
{
    while (place) {
        pxi_place *block = place;
        do
            place = place->after;
        while (place && !place->leads);
        free (block);
    }
}

void pxi_row_shorten (pxi_fiber *fiber)
{
    if (fiber->n_row <= ROW_KEPT)
        return;
    pxi_place *last = fiber->row;
    for (uint32_t i = 1; i < ROW_KEPT; i++)
        last = last->after;
    free_blocks (last->after);
    last->after = NULL;
    fiber->n_row = ROW_KEPT;
}

void pxi_row_free (pxi_fiber *fiber)
{
    free_blocks (fiber->row);
}

/* ---- the owner ------------------------------------------------------------------------------- */

static px_task *waiting_in (const pxi_place *place)
{
    return atomic_load_explicit (&place->waiting, memory_order_acquire);
}

/* With row_lock. Return the list of the subtasks for which the deque has no memory. */
static pxi_item *push_private (pxi_fiber *fiber)
{
    pxi_item *refused = NULL;
    pxi_place *place = fiber->published, *newest = fiber->newest;
    while (place != newest) {
        place = place->after;
        pxi_item *item = &place->item;
        px_task *owner = waiting_in (place);
        if (!owner) {
            item->busy |= BUSY_PUBLISHED; /* its end has to move `published` back */
            continue;
        }
        if (!place->is_stolen)
            item->owner = owner;
        atomic_store_explicit (&place->waiting, NULL, memory_order_release);
        if (!place->is_stolen && !pxi_deque_push (&fiber->thread->deque, item)) {
            item->next = refused;
            refused = item;
        }
        place->is_stolen = false;
    }
    atomic_store_explicit (&fiber->published, newest, memory_order_release);
    return refused;
}

void pxi_row_publish_now (pxi_fiber *fiber, bool hides)
{
    pxi_thread *thread = fiber->thread;
    pthread_mutex_lock (&thread->row_lock);
    pxi_item *refused = push_private (fiber);
    if (pxi_deque_has_note (&thread->deque, ALERT_FROZEN))
        pxi_deque_note (&thread->deque, ALERT_FROZEN, false);
    if (hides) {
        atomic_store_explicit (&thread->shown, NULL, memory_order_release);
        atomic_store_explicit (&thread->room, 0, memory_order_relaxed);
    }
    pthread_mutex_unlock (&thread->row_lock);
    if (!refused)
        return;
    pthread_mutex_lock (&fiber->pool->lock);
    for (pxi_item *next; refused; refused = next) {
        next = refused->next;
        pxi_elsewhere_aside (fiber->pool, refused);
    }
    pxi_pool_wake (fiber->pool);
    pxi_pool_tell_surplus (fiber->pool);
    pthread_mutex_unlock (&fiber->pool->lock);
}

pxi_item *pxi_row_take_if (pxi_fiber *fiber, bool all,
                           bool (*wants) (pxi_fiber *, const pxi_item *))
{
    pxi_item *taken = NULL;
    pthread_mutex_lock (&fiber->thread->row_lock);
    for (pxi_place *place = fiber->newest; place != fiber->published; place = place->before) {
        if (waiting_in (place) && !place->is_stolen && wants (fiber, &place->item)) {
            place->is_stolen = true;
            place->item.owner = waiting_in (place);
            place->item.next = taken;
            taken = &place->item;
        }
        if (!all)
            break;
    }
    pthread_mutex_unlock (&fiber->thread->row_lock);
    if (taken)
        pxi_row_publish (fiber); /* so that their parents do not take them back */
    return taken;
}

/* Either this reads a new note, or the thread that sets the note clears `room` afterwards. */
void pxi_row_arm (pxi_fiber *fiber)
{
    pxi_thread *thread = fiber->thread;
    const uintptr_t low = (uintptr_t)fiber->low, top = (uintptr_t)fiber->stack;
    if (low >= top || !atomic_load_explicit (&thread->shown, memory_order_relaxed) ||
        pxi_deque_has_note (&thread->deque, UINT32_MAX) ||
        atomic_load_explicit (&thread->room, memory_order_relaxed) == top - low)
        return;
    thread->low = low;
    atomic_store (&thread->room, top - low);
    if (atomic_load (&thread->deque.notes))
        atomic_store (&thread->room, 0);
}

void pxi_row_spawned (pxi_fiber *fiber)
{
    pxi_thread *thread = fiber->thread;
    /* Without the heavy barrier no thief can freeze a row, and below a small limit each input has to be checked. */
    const bool is_eager =
        fiber->pool->fences || fiber->inline_max < ITEM_INPUT_INLINE || fiber->n_requiring;
    if (!is_eager && !atomic_load_explicit (&thread->shown, memory_order_relaxed))
        atomic_store_explicit (&thread->shown, fiber, memory_order_release);
    if (is_eager || pxi_thread_is_alert (thread) ||
        pxi_deque_has_note (&thread->deque, ALERT_FROZEN)) {
        pxi_row_publish_now (fiber, false);
        pxi_pool_pushed (fiber->pool, thread);
    }
    pxi_row_arm (fiber);
}

/* ---- other threads --------------------------------------------------------------------------- */

/* With row_lock. Return the first private subtask after `place`; NULL = there is none. The answer is exact only if the
 * row is frozen. */
static pxi_place *next_private (pxi_place *place, const pxi_place *newest)
{
    while (place->depth < newest->depth) {
        place = place->after;
        if (waiting_in (place) && !place->is_stolen)
            return place;
    }
    return NULL;
}

static pxi_place *search_from (const pxi_thread *thread, const pxi_fiber *fiber)
{
    return pxi_deque_has_note (&thread->deque, ALERT_FROZEN) ? thread->searched : fiber->published;
}

/* Subtasks move from the row to the deque under row_lock, so each is counted once. */
uint64_t pxi_thread_waiting (pxi_thread *thread)
{
    if (!thread->shown)
        return (uint64_t)pxi_deque_size (&thread->deque);
    uint64_t n = 0;
    pthread_mutex_lock (&thread->row_lock);
    const pxi_fiber *fiber = thread->shown;
    pxi_place *place = fiber ? search_from (thread, fiber) : NULL;
    const pxi_place *newest = fiber ? fiber->newest : NULL;
    while (place && n < COUNTED_MOST && (place = next_private (place, newest)))
        n++;
    n += (uint64_t)pxi_deque_size (&thread->deque);
    pthread_mutex_unlock (&thread->row_lock);
    return n;
}

/* With row_lock. */
static pxi_item *steal_private (pxi_thread *victim, const pxi_fiber *fiber, bool force)
{
    if (!pxi_deque_has_note (&victim->deque, ALERT_FROZEN)) {
        if (!next_private (fiber->published, fiber->newest))
            return NULL;
        if (!pxi_deque_has_note (&victim->deque, PXI_DEQUE_ASKED))
            pxi_deque_note (&victim->deque, PXI_DEQUE_ASKED, true);
        if (!force)
            return NULL;
        pxi_deque_note (&victim->deque, ALERT_FROZEN, true);
        pxi_barrier_heavy ();
        victim->searched = fiber->published;
    }
    pxi_place *place = next_private (victim->searched, fiber->newest);
    px_task *owner = place ? waiting_in (place) : NULL;
    if (!owner)
        return NULL; /* or its owner has just announced a sync */
    place->is_stolen = true;
    place->item.owner = owner;
    victim->searched = place;
    return &place->item;
}

pxi_item *pxi_thread_steal (pxi_thread *victim, bool force, bool *lost)
{
    pxi_item *item = pxi_deque_steal (&victim->deque, force, lost);
    if (item || *lost || !victim->shown)
        return item;
    if (pthread_mutex_trylock (&victim->row_lock) != 0) {
        *lost = true;
        return NULL;
    }
    const pxi_fiber *fiber = victim->shown;
    if (pxi_deque_size (&victim->deque))
        *lost = force; /* the owner has just published older subtasks */
    else if (fiber)
        item = steal_private (victim, fiber, force);
    pthread_mutex_unlock (&victim->row_lock);
    return item;
}
