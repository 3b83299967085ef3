/* A repeated run gets the keys of the orphans that earlier attempts have left. A new subtask with such a key does not
 * wait for a thread, but goes to the agent at once, which lets it adopt the orphan or gives it back.
 *
 * To see each spawn, the thread sets ALERT_ADOPTS, which turns off the inline paths. That costs more than the tasks of
 * a fine-grained tree, so a thread spends only a small part of its time on it. In between it runs inline again, and
 * then catches up with the subtasks that still wait. These are the large ones. Any subtask that leaves is looked up,
 * too (away.c). A missed orphan costs only time.
 *
 * Threads: a table does not change, except for its atomic fields. */
#include "exec/orphans.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/digest.h"
#include "base/number.h"
#include "base/prng.h"
#include "exec/away.h"
#include "exec/call.h"
#include "exec/data.h"
#include "exec/order.h"
#include "exec/pool.h"
#include "exec/row.h"

enum {
    TASK_CLASSES = 64, /* the low bits of a key are those of its task's index */
    TIME_PART = 32,    /* of a thread's time that may go into lookups */
    LOOKUP_NS = 100,   /* estimated, with the slow paths of spawn and sync */
    BYTES_PER_NS = 4,
    PACKING_FACTOR = 4,
    MIXED_BYTES_MAX = 4096,
};
#define SAVED_NS (320 * PXI_MS) /* for which an unused part is saved up */

struct pxi_orphan_table {
    uint64_t classes; /* a bit for each that has keys */
    uint32_t n;
    _Atomic uint32_t n_left;
    struct {
        uint64_t key; /* ascending */
        atomic_bool is_taken;
    } entries[];
};

/* ---- tables and names ------------------------------------------------------------------------ */

static int by_key (const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

pxi_orphan_table *pxi_orphan_table_new (const pxi_bytes *keys)
{
    const size_t n = pxi_min (pxi_bytes_size (keys) / sizeof (uint64_t), PXI_ORPHANS_MAX);
    pxi_orphan_table *table = n ? calloc (1, sizeof *table + n * sizeof *table->entries) : NULL;
    if (!table)
        return NULL;
    for (size_t i = 0; i < n; i++) {
        memcpy (&table->entries[i].key, (const char *)pxi_bytes_data (keys) + i * sizeof (uint64_t),
                sizeof (uint64_t));
        table->classes |= UINT64_C (1) << table->entries[i].key % TASK_CLASSES;
    }
    qsort (table->entries, n, sizeof *table->entries, by_key);
    table->n_left = table->n = (uint32_t)n;
    return table;
}

static bool take (pxi_orphan_table *table, uint64_t key)
{
    uint32_t at = 0;
    for (uint32_t end = table->n; at < end;) {
        const uint32_t middle = (at + end) / 2;
        if (table->entries[middle].key < key)
            at = middle + 1;
        else
            end = middle;
    }
    for (; at < table->n && table->entries[at].key == key; at++) {
        if (!atomic_exchange (&table->entries[at].is_taken, true)) {
            atomic_fetch_sub (&table->n_left, 1);
            return true;
        }
    }
    return false;
}

bool pxi_orphan_take (pxi_pool_run *run, const pxi_request_name *name)
{
    return run->orphans && pxi_is_request (name) && take (run->orphans, name->digest[0]);
}

/* A checksum takes microseconds to set up, so most inputs are mixed word by word. */
static uint64_t hash_of (uint64_t seed, const char *bytes, size_t size)
{
    uint64_t hash = pxi_mix64 (seed + size);
    if (size > MIXED_BYTES_MAX)
        return pxi_mix64 (hash ^ pxi_checksum (bytes, size));
    for (size_t at = 0; at < size; at += sizeof hash) {
        uint64_t word = 0;
        memcpy (&word, bytes + at, pxi_min (size - at, sizeof word));
        hash = pxi_mix64 (hash + seed) ^ word;
    }
    return pxi_mix64 (hash);
}

static uint64_t key_of (uint32_t task, const void *input, size_t size)
{
    return hash_of (pxi_mix64 (task + 1), input, size) * TASK_CLASSES + task % TASK_CLASSES;
}

/* Memoized subtasks are found by their homes. The inputs of the library's own modules refer to their master. */
static bool is_adoptable (const pxi_pool *pool, const pxi_item *item)
{
    const pxi_open_branch *branch = item->typed ? NULL : item->branch;
    return pool->purity && !item->is_proxied && !pxi_item_is_handed (item) &&
           !(branch && (branch->once || branch->reuses || branch->range || branch->is_step));
}

/* A digest would take longer than sending a large input. Nobody makes inputs collide on purpose. */
pxi_request_name pxi_orphan_name (const pxi_pool *pool, const pxi_item *item,
                                  const pxi_bytes *input)
{
    const pxi_pool_run *run = pxi_item_run (item);
    /* If it writes a file again when it is repeated, that may undo what later subtasks have written. */
    if (!run->trail.n_hops || run->has_written || !is_adoptable (pool, item))
        return (pxi_request_name){{0, 0}};
    const uint32_t task = pxi_pool_task_of (pool, item);
    const char *bytes = pxi_bytes_data (input);
    const size_t size = pxi_bytes_size (input), half = size / 2;
    const uint64_t key = key_of (task, bytes, size), first = hash_of (key, bytes, half);
    return (pxi_request_name){{key, size ? hash_of (first, bytes + half, size - half) : first}};
}

/* ---- looking up ------------------------------------------------------------------------------ */

static bool may_look (pxi_thread *thread, const pxi_orphan_table *table)
{
    if (!table || !atomic_load_explicit (&table->n_left, memory_order_relaxed))
        return false;
    const uint64_t now_ns = pxi_clock_ns ();
    thread->lookups_paid_ns = pxi_max (thread->lookups_paid_ns, pxi_above (now_ns, SAVED_NS));
    return thread->lookups_paid_ns <= now_ns;
}

static bool has_class (const pxi_orphan_table *table, uint32_t task)
{
    return table->classes >> task % TASK_CLASSES & 1;
}

/* No other thread may start the item meanwhile. */
static bool takes_orphan (pxi_fiber *fiber, const pxi_item *item)
{
    const pxi_pool *pool = fiber->pool;
    pxi_orphan_table *table = fiber->run->orphans;
    const uint32_t task = pxi_pool_task_of (pool, item);
    const px_typed_task *typed = pxi_item_typed (item);
    uint64_t *paid_ns = &fiber->thread->lookups_paid_ns;
    *paid_ns += (uint64_t)TIME_PART * LOOKUP_NS;
    if (!has_class (table, task) || !is_adoptable (pool, item))
        return false;
    if (!typed || !pxi_call_of (pool, typed)) {
        const size_t size = item->typed ? typed->input_size : item->input_size;
        *paid_ns += TIME_PART * size / BYTES_PER_NS;
        return take (table, key_of (task, pxi_item_input (item), size));
    }
    pxi_bytes *packed = pxi_call_preview (pool, item);
    const size_t size = pxi_bytes_size (packed);
    const bool is_taken = packed && take (table, key_of (task, pxi_bytes_data (packed), size));
    *paid_ns += (uint64_t)TIME_PART * PACKING_FACTOR * (LOOKUP_NS + size / BYTES_PER_NS);
    pxi_bytes_release (packed);
    return is_taken;
}

static void hand_over (pxi_pool *pool, pxi_item *item)
{
    pthread_mutex_lock (&pool->lock);
    if (!pxi_away_adopt (pool, item)) {
        pxi_elsewhere_aside (pool, item);
        pxi_pool_wake (pool);
        pxi_pool_tell_surplus (pool);
    }
    pthread_mutex_unlock (&pool->lock);
}

void pxi_orphans_look (pxi_fiber *fiber, bool has_spawned)
{
    pxi_deque *deque = &fiber->thread->deque;
    const bool has_looked = pxi_deque_has_note (deque, ALERT_ADOPTS);
    if (has_looked && !has_spawned)
        return;
    const bool looks = may_look (fiber->thread, fiber->run->orphans);
    if (looks != has_looked)
        pxi_deque_note (deque, ALERT_ADOPTS, looks);
    if (!looks)
        return;
    for (pxi_item *next, *item = pxi_row_take_if (fiber, !has_looked, takes_orphan); item;
         item = next) {
        next = item->next;
        hand_over (fiber->pool, item);
    }
}

bool pxi_orphans_added (pxi_item *item)
{
    pxi_fiber *fiber = item->owner->fiber;
    const pxi_orphan_table *table = fiber->run->orphans;
    if (!table || !has_class (table, item->task) || !may_look (fiber->thread, table))
        return false;
    if (item->binding == ITEM_BLANK && !pxi_order_bind (item, false))
        return false;
    if (!takes_orphan (fiber, item))
        return false;
    hand_over (fiber->pool, item);
    return true;
}
