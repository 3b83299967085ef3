/* The pool: its threads, what they run next, when they sleep, and the agent's commands.
 *
 * Each thread runs a scheduler on its own stack, which resumes one fiber after the other (exec/fiber.c). Order of work:
 * ready fibers, the thread's own deque, subtasks given back, new runs, subtasks of other threads, chunks of ranges.
 *
 * A thread executes only while it holds one of the `allowed` slots. If the allowance falls below the number of active
 * threads, some of them give up their slots at their next join, or when their fiber leaves. Under the permit that a
 * root gets on a full peer, that root starts and tasks resume, but subtasks stay in their queues.
 *
 * A thread without work first asks the other threads to share, then takes work by force, then gives up its slot and
 * sleeps. A push reads only one word. A thread that goes to sleep pays for that: between announcing itself and its last
 * look for work it runs a barrier in all threads (exec/barrier.h).
 *
 * A worker of a loop only gets runs. As long as none of them has had a subtask, threads neither search nor spin, and
 * need no barrier.
 *
 * Slow paths share pool->lock. Notices are sent with the lock held, so that they arrive in order. */
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/number.h"
#include "base/thread.h"
#include "base/tsan.h"
#include "exec/away.h"
#include "exec/branch.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/kernel/kernel.h"
#include "exec/lanes.h"
#include "exec/pool.h"
#include "exec/proxy.h"
#include "exec/purity/purity.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/talk.h"
#include "exec/wait.h"
#include "exec/watch.h"
#include "module/files.h"

enum {
    SPINS = 40,       /* searches without success before a thread sleeps */
    SPINS_ASKING = 4, /* the first of these only ask other threads to share */
};
#define TRIM_NS UINT64_C (200000000) /* between two trims of a stack that runs no subtasks */

static _Thread_local __attribute__ ((tls_model ("initial-exec"))) pxi_thread *self;

/* Return the calling thread, NULL = none of a pool. Never inlined: a fiber may continue on another thread, so the
 * compiler must not keep the address of `self`. */
__attribute__ ((noinline)) pxi_thread *pxi_thread_self (void)
{
    __asm__ volatile("");
    return self;
}

uintptr_t pxi_thread_variable (void)
{
    return (uintptr_t)&self;
}

pxi_task_threads pxi_pool_task_threads (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    if (!thread || !thread->current)
        return (pxi_task_threads){.slots = 1};
    pxi_pool *pool = thread->pool;
    return (pxi_task_threads){pool, thread->current->run->granted.cpus, pool->config.slots,
                              pool->config.stack_size};
}

uint32_t pxi_pool_idle_slots (pxi_pool *pool)
{
    pthread_mutex_lock (&pool->lock);
    const uint32_t n_idle = pxi_above (pool->allowed, pool->active);
    pthread_mutex_unlock (&pool->lock);
    return n_idle;
}

bool pxi_pool_current (uint64_t *run, uint32_t *task)
{
    const pxi_thread *thread = self;
    const px_task *current = thread && thread->current ? thread->current->task : NULL;
    if (!current)
        return false;
    *run = pxi_item_run (current->item)->id;
    *task = pxi_pool_task_of (thread->pool, current->item);
    return true;
}

uint64_t pxi_pool_current_item (void)
{
    const pxi_thread *thread = self;
    return thread && thread->current
               ? __atomic_load_n (&thread->current->run->loop_item, __ATOMIC_RELAXED)
               : 0;
}

bool pxi_pool_nests_loops (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    return thread && thread->pool->config.nests_loops;
}

uint64_t pxi_pool_current_id (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    return thread && thread->current ? (uintptr_t)thread->current->task : 0;
}

/* Return the index of a registered task, else -1. A crash handler may call this: it only reads. */
int64_t pxi_pool_task_index (const pxi_pool *pool, px_task_fn *function)
{
    for (uint32_t i = 0; i < pool->config.module->n_tasks; i++) {
        if ((px_task_fn *)(uintptr_t)pool->config.module->task_functions[i] == function)
            return i;
    }
    return -1;
}

/* Return the index of the item's task. px_spawn () leaves this search to the few callers that need the index. */
uint32_t pxi_pool_task_of (const pxi_pool *pool, const pxi_item *item)
{
    int64_t index = item->typed ? pxi_pool_task_index (pool, item->typed->function) : item->task;
    return index >= 0 ? (uint32_t)index : 0;
}

/* ---- alerts ---------------------------------------------------------------------------------- */

/* Set or clear an alert in the pool and in the notes of all deques. Needs the lock, except to set ALERT_CANCELLED.
 * The pool's word changes first: a new thread is counted in n_threads before it copies that word. */
void pxi_pool_set_alert (pxi_pool *pool, uint32_t alert, bool on)
{
    if (!on && alert & ALERT_SURPLUS)
        atomic_store (&pool->has_subtasks, true);
    if (on)
        atomic_fetch_or (&pool->alerts, alert);
    else
        atomic_fetch_and (&pool->alerts, ~alert);
    uint32_t n = atomic_load (&pool->n_threads);
    for (uint32_t i = 0; i < n; i++)
        pxi_deque_note (&pool->threads[i].deque, alert, on);
}

/* With the lock. */
static void change_alert (pxi_pool *pool, uint32_t alert, bool on)
{
    if (!(atomic_load (&pool->alerts) & alert) == on)
        pxi_pool_set_alert (pool, alert, on);
}

/* ---- notices (with the lock) ----------------------------------------------------------------- */

void pxi_pool_notify (pxi_pool *pool, pxi_notice *notice)
{
    pxi_pool_check_process (pool);
    pxi_watch_owe (notice);
    pool->config.notify (pool->config.notify_context, notice);
}

/* Return how many deques a search has to look at. */
static uint32_t n_deques (const pxi_pool *pool)
{
    return atomic_load (&pool->has_subtasks) ? atomic_load (&pool->n_threads) : 0;
}

uint32_t pxi_pool_waiting (const pxi_pool *pool)
{
    uint64_t n = atomic_load (&pool->side.n);
    uint32_t n_threads = n_deques (pool);
    for (uint32_t i = 0; i < n_threads; i++)
        n += pxi_thread_waiting (&pool->threads[i]);
    return n < UINT32_MAX ? (uint32_t)n : UINT32_MAX;
}

/* A thread that keeps a stack can start tasks, however short of stacks the pool is. */
static bool can_start (const pxi_pool *pool, const pxi_thread *thread)
{
    return !atomic_load (&pool->starved_until_ns) || (thread && thread->fiber);
}

/* Return how many slots are about to take a subtask that waits: they are free, or their thread searches. Tasks that can
 * go on, and new runs, come first. */
static uint32_t slots_seeking (const pxi_pool *pool)
{
    uint32_t n_threads = atomic_load (&pool->n_threads), n_searching = 0;
    uint32_t most = pool->threads_refused && n_threads < pool->allowed ? n_threads : pool->allowed;
    uint32_t others = atomic_load (&pool->n_ready) + atomic_load (&pool->queued.n);
    if (pool->elsewhere || atomic_load (&pool->extra_for) || !can_start (pool, NULL))
        return 0;
    PXI_DELAY ("pool.count_slots");
    /* between a push and this look: see pxi_pool_begins () */
    atomic_thread_fence (memory_order_seq_cst);
    for (uint32_t i = 0; i < n_threads; i++)
        n_searching += atomic_load (&pool->threads[i].seeks);
    uint32_t busy = others + (pool->active > n_searching ? pool->active - n_searching : 0);
    return most > busy ? most - busy : 0;
}

static uint32_t n_untaken (const pxi_pool *pool)
{
    uint32_t n = pxi_pool_waiting (pool), chunks = pxi_chunks_waiting (pool);
    return n < UINT32_MAX - chunks ? n + chunks : UINT32_MAX;
}

/* A thread takes its subtask first, and stops seeking afterwards. So the subtasks are counted after the slots: in the
 * other order, one that is taken between the two counts would still seem to wait, while its slot is no longer free. */
uint32_t pxi_pool_surplus (const pxi_pool *pool)
{
    uint32_t n = n_untaken (pool), kept = n ? slots_seeking (pool) : 0;
    if (n > kept)
        n = n_untaken (pool);
    return (n > kept ? n - kept : 0) + pxi_proxies_waiting (pool);
}

uint32_t pxi_pool_count_surplus (pxi_executor *executor)
{
    pxi_pool *pool = (pxi_pool *)executor;
    pthread_mutex_lock (&pool->lock);
    const uint32_t n = pxi_pool_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
    return n;
}

/* True if the agent believes that subtasks are waiting, and none is: then arm the alert again. Ranges report their own
 * state (exec/chunks.c). */
static bool is_none_told (pxi_pool *pool)
{
    if (atomic_load (&pool->alerts) & ALERT_SURPLUS || !pxi_list_is_empty (&pool->ranges) ||
        pxi_pool_surplus (pool))
        return false;
    change_alert (pool, ALERT_SURPLUS, true);
    return true;
}

/* Threads outside the pool cannot yield, and may wait for another job. So they hold no slot that the job has lost. */
void pxi_pool_tell_active (pxi_pool *pool)
{
    const uint32_t active =
        pool->active + pxi_min (pool->n_outside, pxi_above (pool->allowed, pool->active));
    if (pool->told_active == active && pool->told_wanted == pool->wanted &&
        pool->told_started == pool->n_started)
        return;
    bool busier = active >= pool->told_active && pool->wanted <= pool->told_wanted;
    pool->told_active = active;
    pool->told_wanted = pool->wanted;
    pool->told_started = pool->n_started;
    pxi_notice notice = PXI_NOTICE (ACTIVE, active, .executing = active, .wanted = pool->wanted,
                                    .runs = pool->n_started, .none_waits = is_none_told (pool));
    notice.wait_ns =
        busier ? CALM_NS /* nobody does anything for it */ : pxi_watch_gather_ns (pool);
    pxi_pool_notify (pool, &notice);
}

static void notify_surplus (pxi_pool *pool, uint32_t count)
{
    const pxi_range *range = pxi_chunks_for_devices (pool);
    pxi_notice notice = PXI_NOTICE (SURPLUS, surplus, count, range ? range->task : 0,
                                    range ? pxi_cut_left (&range->cut) : 0, range ? range->id : 0,
                                    range ? pxi_range_flags (range) : 0);
    change_alert (pool, ALERT_SURPLUS, !count);
    pxi_pool_notify (pool, &notice);
}

void pxi_pool_tell_surplus (pxi_pool *pool)
{
    uint32_t count = atomic_load (&pool->alerts) & ALERT_SURPLUS ? pxi_pool_surplus (pool) : 0;
    if (count)
        notify_surplus (pool, count);
}

/* The thread takes no more of the subtasks that wait, so they may be surplus. Either this call sees what another thread
 * has just pushed, or that thread sees that this one no longer seeks. */
void pxi_pool_begins (pxi_pool *pool, pxi_thread *thread)
{
    atomic_store (&thread->seeks, false);
    if (!(atomic_load (&pool->alerts) & ALERT_SURPLUS) ||
        !(pxi_pool_waiting (pool) || atomic_load (&pool->range_events)))
        return;
    pthread_mutex_lock (&pool->lock);
    pxi_pool_tell_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
}

/* The agent believes that subtasks are waiting. Notify it when the last one is gone. */
void pxi_pool_tell_none (pxi_pool *pool)
{
    if (!(atomic_load (&pool->alerts) & ALERT_SURPLUS) && !pxi_pool_surplus (pool))
        pxi_pool_tell_ranges (pool);
}

void pxi_pool_tell_ranges (pxi_pool *pool)
{
    notify_surplus (pool, pxi_pool_surplus (pool));
}

/* ---- waking (with the lock) ------------------------------------------------------------------ */

static void set_wakeable (pxi_pool *pool)
{
    bool sleeper =
        pool->n_sleeping > pool->n_waking || atomic_load (&pool->n_threads) < pool->config.slots;
    bool useful = pool->active + pool->n_waking + pool->n_starting < pool->allowed || !pool->wanted;
    change_alert (pool, ALERT_WAKEABLE, sleeper && useful && !pool->closing);
}

static void *thread_main (void *argument);

static void start_thread (pxi_pool *pool)
{
    uint32_t n = atomic_load (&pool->n_threads);
    pxi_thread *thread = &pool->threads[n];
    if (n == pool->config.slots || !pxi_deque_init (&thread->deque, pool->fences))
        return;
    thread->deque.room = &thread->room;
    thread->row_lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    thread->pool = pool;
    thread->number = n;
    thread->look_every = thread->n_until_look = thread->counted_from = 1;
    thread->n_until_timed = thread->timed_every = thread->batch = 1;
    thread->chance = 0x9e3779b97f4a7c15u * (n + 1);
    pxi_lanes_begin (thread);
    atomic_store (&pool->n_threads, n + 1);
    pxi_deque_note (&thread->deque, atomic_load (&pool->alerts), true);
    pool->n_starting++;
    if (pthread_create (&thread->thread, NULL, thread_main, thread) != 0) {
        atomic_store (&pool->n_threads, n);
        pool->n_starting--;
        pool->threads_refused = true;
        pxi_deque_fini (&thread->deque);
        return;
    }
    pxi_thread_move_off (thread->thread, pool->waker_processor);
}

/* Work is waiting: wake or start a thread if one more may execute, else notify the agent that one is wanted. */
void pxi_pool_wake (pxi_pool *pool)
{
    const pxi_thread *waker = pxi_thread_self ();
    pool->waker_processor = waker && waker->current ? sched_getcpu () : -1;
    if (pool->lingers && pxi_watch_wake (pool)) {
        return; /* it has its slot */
    } else if (pool->active + pool->n_waking + pool->n_starting < pool->allowed) {
        if (pool->n_sleeping > pool->n_waking) {
            bool signals = !pxi_watch_wake (pool);
            if (signals && pool->defers_signals)
                pool->n_signals++;
            else if (signals)
                pthread_cond_signal (&pool->wake);
            pool->n_waking++;
        } else {
            start_thread (pool);
        }
    } else if (pool->active + pool->n_waking + pool->n_starting < pool->config.slots &&
               !pool->wanted) {
        pool->wanted = pool->config.slots - pool->active;
        pxi_pool_tell_active (pool);
    }
    set_wakeable (pool);
}

/* No more threads wake up at once than there are processors, and each wakes the next. On a busy host, threads that end
 * a run meanwhile take the queued ones without sleeping. */
void pxi_pool_wake_for_runs (pxi_pool *pool)
{
    if (pool->n_waking + pool->n_starting < pxi_max (pool->n_processors, 2))
        pxi_pool_wake (pool);
    else
        pool->owes_wakes = true;
}

/* A thread has woken up, and takes a run itself. */
static void pass_wake_on (pxi_pool *pool)
{
    pool->owes_wakes &= atomic_load (&pool->queued.n) > pool->n_waking + pool->n_starting + 1;
    for (uint32_t i = 0; i < 2 && pool->owes_wakes; i++)
        pxi_pool_wake_for_runs (pool);
}

static void unlock_and_signal (pxi_pool *pool)
{
    uint32_t n = pool->n_signals;
    pool->n_signals = 0;
    pool->defers_signals = false;
    pthread_mutex_unlock (&pool->lock);
    PXI_DELAY ("pool.signal");
    while (n--)
        pthread_cond_signal (&pool->wake);
}

void pxi_pool_alerted (pxi_pool *pool, pxi_thread *thread)
{
    if (!atomic_load (&pool->has_subtasks))
        atomic_store (&pool->has_subtasks, true);
    uint32_t alerts = atomic_load (&pool->alerts);
    if (pxi_deque_has_note (&thread->deque, PXI_DEQUE_ASKED) || (alerts & ALERTS_OF_PUSH))
        pxi_deque_offer (&thread->deque); /* who is told of it need not take it by force */
    if (!(alerts & ALERTS_OF_PUSH))
        return;
    PXI_DELAY ("pool.pushed");
    thread->helps = !thread->bulky && pxi_watch_has_room (thread);
    thread->bulky = false;
    pthread_mutex_lock (&pool->lock);
    if (alerts & ALERT_WAKEABLE)
        pxi_pool_wake (pool);
    if (alerts & ALERT_SURPLUS)
        pxi_pool_tell_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
    pxi_watch_help (thread);
    thread->helps = false;
}

void pxi_pool_make_ready (pxi_pool *pool, pxi_fiber *fiber)
{
    fiber->next = NULL;
    if (pool->ready_last)
        pool->ready_last->next = fiber;
    else
        pool->ready_first = fiber;
    pool->ready_last = fiber;
    atomic_fetch_add (&pool->n_ready, 1);
    pxi_pool_wake (pool);
}

void pxi_pool_maybe_closed (pxi_pool *pool)
{
    if (!pool->close_asked || pool->closed_told || !pxi_list_is_empty (&pool->runs) ||
        pxi_purity_is_answering (pool))
        return;
    pool->closing = true;
    pxi_watch_wake_all (pool);
    if (pool->active || pool->n_sleeping || pool->n_starting)
        return;
    pool->closed_told = true;
    pxi_notice notice = {.kind = PXI_NOTE_CLOSED};
    pxi_pool_notify (pool, &notice);
}

/* ---- finding work ---------------------------------------------------------------------------- */

static pxi_fiber *pop_ready (pxi_pool *pool)
{
    if (!atomic_load (&pool->n_ready))
        return NULL;
    pthread_mutex_lock (&pool->lock);
    pxi_fiber *fiber = pool->ready_first;
    if (fiber) {
        pool->ready_first = fiber->next;
        if (!pool->ready_first)
            pool->ready_last = NULL;
        atomic_fetch_sub (&pool->n_ready, 1);
    }
    pthread_mutex_unlock (&pool->lock);
    return fiber;
}

static pxi_item *pop_side_or_queued (pxi_pool *pool)
{
    if (!atomic_load (&pool->side.n) && !atomic_load (&pool->queued.n))
        return NULL;
    pthread_mutex_lock (&pool->lock);
    pxi_item *item = pxi_item_pop (&pool->side);
    item = item ? item : pxi_run_next (pool);
    pthread_mutex_unlock (&pool->lock);
    return item;
}

static uint64_t chance (pxi_thread *thread)
{
    thread->chance ^= thread->chance << 13;
    thread->chance ^= thread->chance >> 7;
    thread->chance ^= thread->chance << 17;
    return thread->chance;
}

/* Take the oldest subtask of another thread. With `force`, also one that the thread has not shared. */
static pxi_item *steal (pxi_thread *thread, bool force)
{
    pxi_pool *pool = thread->pool;
    uint32_t n = n_deques (pool);
    uint32_t from = n ? (uint32_t)(chance (thread) % n) : 0;
    for (uint32_t i = 0; i < n; i++) {
        pxi_thread *victim = &pool->threads[(from + i) % n];
        bool lost;
        pxi_item *item = victim != thread ? pxi_thread_steal (victim, force, &lost) : NULL;
        if (item && thread->batch > 1)
            pxi_batch_steal (thread, &victim->deque);
        if (item)
            return item;
    }
    return NULL;
}

/* With the lock. Return whether the next run is the root that has an extra slot. */
static bool is_root_next (const pxi_pool *pool)
{
    return pool->queued.first && pool->queued.first->run->id == atomic_load (&pool->extra_for);
}

static pxi_item *pop_root (pxi_pool *pool)
{
    pthread_mutex_lock (&pool->lock);
    pxi_item *item = is_root_next (pool) ? pxi_run_next (pool) : NULL;
    pthread_mutex_unlock (&pool->lock);
    return item;
}

static pxi_item *find_item (pxi_thread *thread, bool force)
{
    if (pxi_pool_over (thread->pool))
        return pop_root (thread->pool);
    bool elsewhere = thread->pool->elsewhere;
    pxi_item *item = elsewhere ? pxi_elsewhere_find (thread->pool) : pxi_deque_pop (&thread->deque);
    if (!item && !elsewhere)
        item = pop_side_or_queued (thread->pool);
    if (!item && !elsewhere)
        item = steal (thread, force);
    return item ? item : pxi_chunk_here (thread, NULL, NULL);
}

static bool execute_one (pxi_thread *thread, bool force)
{
    pxi_pool *pool = thread->pool;
    pxi_fiber *fiber = pop_ready (pool);
    if (!fiber) {
        /* The stack comes first: a subtask that cannot start stays where others find it. */
        bool has_stack = pxi_fiber_prepare (thread), hopeless = !atomic_load (&pool->stacks.n);
        pxi_item *item = has_stack || hopeless ? find_item (thread, force) : NULL;
        if (!item)
            return false;
        if (!has_stack) {
            pxi_fiber_fail (pool, item);
            return true;
        }
        if (__builtin_expect (!item->owner, 0))
            pxi_cycle_arrived (pool, item);
        fiber = pxi_fiber_new (thread, item);
    }
    PXI_DELAY ("pool.taken");
    pxi_pool_begins (pool, thread);
    pxi_fiber_resume (thread, fiber);
    atomic_store_explicit (&thread->seeks, true, memory_order_relaxed);
    return true;
}

/* ---- slots and sleep ------------------------------------------------------------------------- */

static void set_over (pxi_pool *pool)
{
    change_alert (pool, ALERT_OVER, pool->active > pool->allowed || atomic_load (&pool->extra_for));
}

/* A task that only yielded would resume in the extra slot at once. */
void pxi_pool_give_way (px_task *task, _Atomic uintptr_t *word)
{
    if (atomic_load (&task->fiber->pool->extra_for))
        pxi_fiber_wait (task, word);
    else
        pxi_fiber_yield (task);
}

/* Return how many threads may start subtasks. */
static uint32_t ordinary_slots (const pxi_pool *pool)
{
    return atomic_load (&pool->extra_for) ? 0 : pool->allowed;
}

static bool anything_ready (const pxi_pool *pool, const pxi_thread *thread)
{
    if (atomic_load (&pool->n_ready))
        return true;
    /* what is set aside may only leave */
    uint32_t n_leave = pool->elsewhere ? atomic_load (&pool->side.n) : 0;
    return can_start (pool, thread) &&
           (atomic_load (&pool->queued.n) || atomic_load (&pool->stay.n) ||
            pxi_pool_waiting (pool) > n_leave);
}

static bool anything_to_do (const pxi_pool *pool, const pxi_thread *thread)
{
    return anything_ready (pool, thread) ||
           (can_start (pool, thread) && pxi_chunks_for_slots (pool));
}

static void help_unlocked (pxi_pool *pool, pxi_thread *thread)
{
    pthread_mutex_unlock (&pool->lock);
    pxi_watch_help (thread);
    pthread_mutex_lock (&pool->lock);
}

static void sleep_a_while (pxi_pool *pool, pxi_thread *thread)
{
    uint64_t until_ns = atomic_load (&pool->next_sleep_ns);
    uint64_t starved_until_ns = atomic_load (&pool->starved_until_ns);
    if (starved_until_ns && starved_until_ns < until_ns)
        until_ns = starved_until_ns;
    if (thread->owes) {
        help_unlocked (pool, thread);
        return;
    }
    if (pxi_watch (thread, until_ns, false))
        return;
    pxi_wait (&pool->lock, &pool->wake, until_ns);
}

/* True if this thread may execute and would find work. A thread that no range had a chunk for asks ranges again only
 * after something has happened to one. */
static bool can_execute (pxi_pool *pool, const pxi_thread *thread)
{
    uint64_t now_ns = pxi_clock_ns ();
    pxi_fiber_wake_sleepers (pool, now_ns);
    if (atomic_load (&pool->starved_until_ns) <= now_ns)
        atomic_store (&pool->starved_until_ns, 0);
    if (pool->active >= pool->allowed)
        return false;
    if (atomic_load (&pool->extra_for))
        return atomic_load (&pool->n_ready) || (is_root_next (pool) && can_start (pool, thread));
    bool ask = thread->refused_at != atomic_load (&pool->range_events);
    return ask ? anything_to_do (pool, thread) : anything_ready (pool, thread);
}

/* True if another thread would find work but is not allowed to execute, and the agent has not been notified. */
static bool is_short (const pxi_pool *pool)
{
    if (pool->wanted || pool->active >= pool->config.slots)
        return false;
    return anything_ready (pool, NULL) ||
           (pool->active >= ordinary_slots (pool) && pxi_chunks_for_slots (pool));
}

/* With the lock. Wait until there is work and a slot for it, and take the slot. False = the pool closes. */
static bool wait_for_work (pxi_pool *pool, pxi_thread *thread)
{
    pool->n_sleeping++;
    for (;;) {
        if (!pool->closing && can_execute (pool, thread))
            break; /* as after most wake-ups: the barrier interrupts the threads that run tasks */
        set_wakeable (pool);
        if (n_deques (pool) && !pool->closing)
            pxi_barrier_heavy (); /* every later push sees the alert */
        if (pool->closing && thread->owes)
            help_unlocked (pool, thread);
        if (pool->closing || can_execute (pool, thread))
            break;
        if (pxi_starved_share (pool, thread) || pxi_starved_help (pool))
            continue;
        if (is_short (pool)) {
            pool->wanted = pool->config.slots - pool->active;
            pxi_pool_tell_active (pool);
        }
        PXI_DELAY ("pool.sleep");
        sleep_a_while (pool, thread);
        if (pool->n_waking)
            pool->n_waking--;
    }
    pool->n_sleeping--;
    if (pool->n_waking > pool->n_sleeping)
        pool->n_waking = pool->n_sleeping; /* this thread was meant */
    if (!pool->closing) {
        atomic_store (&thread->seeks, true);
        pool->active++;
        pool->wanted = 0;
        set_over (pool);
        pxi_pool_tell_active (pool);
    }
    set_wakeable (pool);
    return !pool->closing;
}

static void give_slot_up (pxi_pool *pool, pxi_thread *thread)
{
    atomic_store (&thread->seeks, false);
    pool->active--;
    pool->wanted = pool->active < ordinary_slots (pool) || !anything_to_do (pool, NULL)
                       ? 0
                       : pool->config.slots - pool->active;
    set_over (pool);
    pxi_pool_tell_active (pool);
    pxi_pool_tell_surplus (pool);
}

static bool due (const pxi_pool *pool)
{
    uint64_t next_ns = atomic_load_explicit (&pool->next_sleep_ns, memory_order_relaxed);
    return next_ns != UINT64_MAX && next_ns <= pxi_clock_ns ();
}

static void work (pxi_thread *thread)
{
    pxi_pool *pool = thread->pool;
    bool lingered = false;
    /* A remote subtask takes longer than any search. Without a processor each, spinning delays other threads. */
    uint32_t most = pool->elsewhere                        ? SPINS_ASKING
                    : n_deques (pool) > pool->n_processors ? SPINS_ASKING + 1
                                                           : SPINS;
    if (atomic_load (&pool->extra_for))
        execute_one (thread, false);
    for (uint32_t spins = 0; spins < most && !pxi_pool_over (pool);) {
        pxi_watch_help (thread);
        if (due (pool)) {
            pthread_mutex_lock (&pool->lock);
            pxi_fiber_wake_sleepers (pool, pxi_clock_ns ());
            pthread_mutex_unlock (&pool->lock);
        }
        if (execute_one (thread, spins >= SPINS_ASKING)) {
            spins = 0;
            lingered = false;
            continue;
        }
        if (!lingered && pxi_watch_linger (thread)) {
            lingered = true;
            continue;
        }
        if (lingered || !n_deques (pool) || pool->closing)
            break;
        spins++;
        sched_yield ();
    }
}

/* Free spare memory before a sleep. A thread may sleep after each short task, so the cost is amortized. */
static void trim (pxi_thread *thread)
{
    if (thread->n_freed > ITEMS_CACHED)
        pxi_item_trim (thread, ITEMS_CACHED);
    if (!thread->fiber || (!n_deques (thread->pool) && thread->began_ns < thread->trim_ns))
        return;
    pxi_fiber_trim (thread->fiber);
    thread->trim_ns = thread->began_ns + TRIM_NS;
}

static void serve (pxi_thread *thread)
{
    pxi_pool *pool = thread->pool;
    if (pool->config.thread_begin)
        pool->config.thread_begin (pool->config.thread_context);
    pthread_mutex_lock (&pool->lock);
    pool->n_starting--;
    while (wait_for_work (pool, thread)) {
        /* The kernel may wake a thread on the processor of its waker, whose task goes on there. */
        const int taken = pool->active > 1 ? pool->waker_processor : -1;
        pool->waker_processor = -1;
        pool->defers_signals = true;
        pass_wake_on (pool);
        unlock_and_signal (pool);
        if (taken == sched_getcpu ())
            pxi_thread_move_off (pthread_self (), taken);
        PXI_DELAY ("pool.search");
        work (thread);
        PXI_DELAY ("pool.idle");
        trim (thread);
        pthread_mutex_lock (&pool->lock);
        give_slot_up (pool, thread);
    }
    thread->helps = false;
    pxi_pool_maybe_closed (pool);
    pthread_mutex_unlock (&pool->lock);
    if (pool->config.thread_end)
        pool->config.thread_end (pool->config.thread_context);
}

static void *thread_main (void *argument)
{
    pxi_thread *thread = argument;
    self = thread;
    pxi_tsan_ignore_begin ();
    pxi_context_thread (&thread->context);
    pxi_signal_stack_begin ();
    pxi_guard_run (thread, serve);
    pxi_fiber_free_kept (thread);
    pxi_signal_stack_end ();
    pxi_tsan_ignore_end ();
    return NULL;
}

/* ---- commands -------------------------------------------------------------------------------- */

static void set_slots (pxi_pool *pool, uint32_t allowed, uint64_t extra_for)
{
    uint32_t more = pxi_above (allowed, ordinary_slots (pool));
    atomic_store (&pool->extra_for, extra_for);
    pool->allowed = allowed;
    pool->wanted = 0;
    set_over (pool);
    for (uint32_t i = 0; i < more && anything_to_do (pool, NULL); i++)
        pxi_pool_wake (pool);
    if (pool->n_outside || (more && pool->told_wanted && !anything_to_do (pool, NULL)))
        pxi_pool_tell_active (pool); /* or CPUs would stay granted for work that has left */
    set_wakeable (pool);
    pxi_pool_tell_surplus (pool);
}

static void submit (pxi_executor *executor, pxi_command *command)
{
    pxi_pool *pool = (pxi_pool *)executor;
    pxi_item *ended_items = NULL;
    if (command->kind == PXI_CMD_STOP && !command->stop.run) {
        pxi_waiters_wake_all (pool);
        return;
    }
    if (command->kind == PXI_CMD_TAKE) {
        pxi_away_take (pool, &command->take);
        return;
    }
    pthread_mutex_lock (&pool->lock);
    switch (command->kind) {
    case PXI_CMD_RUN:
        pool->defers_signals = true;
        pxi_run_begin (pool, &command->run);
        break;
    case PXI_CMD_STOP:
        if (command->stop.returns)
            pxi_run_return (pool, command->stop.run);
        else
            ended_items = pxi_run_stop (pool, command->stop.run);
        break;
    case PXI_CMD_TAKE:
        break; /* handled above, partly without the lock */
    case PXI_CMD_GIVE_BACK:
        ended_items = pxi_away_give_back (pool, &command->give_back);
        break;
    case PXI_CMD_RANGE:
        pxi_range_command (pool, &command->range);
        break;
    case PXI_CMD_CAP:
        pxi_away_cap (pool, &command->cap);
        break;
    case PXI_CMD_COMPLETE:
        ended_items = pxi_away_complete (pool, &command->complete);
        break;
    case PXI_CMD_SLOTS:
        set_slots (pool, command->slots.count, command->slots.extra_for);
        break;
    case PXI_CMD_TELL:
        ended_items = pxi_talk_tell (pool, &command->tell);
        break;
    case PXI_CMD_FILE:
        pxi_file_answer (pool, &command->file);
        break;
    case PXI_CMD_READ:
        pxi_read_answer (pool, &command->read);
        break;
    case PXI_CMD_ANSWER:
        pxi_question_answered (pool, &command->answer);
        break;
    case PXI_CMD_CHECK:
        pxi_purity_answer (pool, &command->answer);
        break;
    case PXI_CMD_CLOSE:
        ended_items = pxi_run_stop_all (pool);
        /* Tasks that still run may use every slot to come to their end. */
        set_slots (pool, pool->config.slots, 0);
        pool->close_asked = true;
        pxi_pool_maybe_closed (pool);
        break;
    }
    unlock_and_signal (pool);
    PXI_DELAY ("pool.complete");
    pxi_item_complete_all (ended_items);
    pxi_command_release (command);
}

/* ---- new and destroy ------------------------------------------------------------------------- */

static void pool_free (pxi_pool *pool)
{
    pxi_purity_fini (pool);
    if (pool->job_state)
        pool->release_job_state (pool->job_state);
    if (pool->call_state)
        pool->release_call_state (pool->call_state);
    pxi_fiber_free_all (pool->fibers);
    pxi_stacks_fini (&pool->stacks);
    pxi_branch_free_all (atomic_load (&pool->all_branches));
    pxi_heap_fini (&pool->sleepers);
    pxi_waiters_fini (pool);
    pxi_map_fini (&pool->exported);
    pxi_map_fini (&pool->away);
    pxi_reuse_end (pool);
    pxi_kernel_free_sources (pool);
    pxi_published_free_all (pool);
    pxi_map_fini (&pool->wrong_variants);
    pxi_bytes_release (pool->broadcast);
    pxi_bytes_release (pool->named);
    pthread_cond_destroy (&pool->wake);
    pthread_mutex_destroy (&pool->lock);
    free (pool->threads);
    free (pool->range_uses);
    free (pool->nests);
    free (pool->proxy_lanes);
    free (pool->strings);
    pxi_nesting_fini (&pool->nesting);
    free (pool);
}

static void destroy (pxi_executor **executor_p)
{
    pxi_pool *pool = (pxi_pool *)*executor_p;
    *executor_p = NULL;
    uint32_t n = atomic_load (&pool->n_threads);
    for (uint32_t i = 0; i < n; i++) {
        pthread_join (pool->threads[i].thread, NULL);
        pxi_deque_fini (&pool->threads[i].deque);
    }
    pool_free (pool);
}

static char *put_text (char **at, const char *text)
{
    size_t size = strlen (text) + 1;
    char *copy = memcpy (*at, text, size);
    *at += size;
    return copy;
}

/* Copy what the configuration points to into one block: pointers, then numbers, then text. */
static bool copy_config (pxi_pool *pool, const pxi_executor_config *config)
{
    size_t size = config->n_points * (sizeof (char *) + sizeof (int32_t));
    size += strlen (config->peer_name) + 1;
    for (uint32_t i = 0; i < config->n_points; i++)
        size += strlen (config->points[i]) + 1;
    pool->strings = malloc (size);
    if (!pool->strings)
        return false;
    const char **points = (const char **)(void *)pool->strings;
    int32_t *numbers = (int32_t *)(void *)(points + config->n_points);
    char *text = (char *)(numbers + config->n_points);
    pool->config = *config;
    pool->config.peer_name = put_text (&text, config->peer_name);
    for (uint32_t i = 0; i < config->n_points; i++) {
        points[i] = put_text (&text, config->points[i]);
        numbers[i] = config->numbers[i];
    }
    pool->config.points = points;
    pool->config.numbers = numbers;
    pool->all_loops = pxi_away_all_loops (pool);
    return true;
}

static void look_at_tasks (pxi_pool *pool, const pxi_module *module)
{
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        pool->declares |= module->cost_of[i] != NULL;
    }
}

int pxi_pool_new (const pxi_executor_config *config, pxi_executor **executor)
{
    static const pxi_executor_ops ops = {submit, destroy, pxi_pool_hurry};
    if (!config->slots || !config->module || !config->notify)
        return PX_EINVAL;
    pxi_pool *pool = aligned_alloc (64, (sizeof *pool + 63) / 64 * 64);
    if (!pool)
        return PX_ENOMEM;
    memset (pool, 0, sizeof *pool);
    pool->base.ops = &ops;
    pool->waker_processor = -1;
    pxi_wait_init (&pool->lock, &pool->wake);
    pxi_heap_init (&pool->sleepers, SLEEPERS_MAX);
    pxi_map_init (&pool->exported, EXPORTED_MAX, config->id_base);
    pxi_map_init (&pool->away, EXPORTED_MAX, config->id_base);
    pxi_list_init (&pool->runs);
    pxi_list_init (&pool->reads);
    pxi_list_init (&pool->questions);
    pxi_list_init (&pool->ranges);
    pxi_list_init (&pool->published);
    pxi_map_init (&pool->wrong_variants, EXPORTED_MAX, 0);
    pxi_reuse_begin (pool, config->id_base);
    atomic_store (&pool->next_sleep_ns, UINT64_MAX);
    atomic_store (&pool->alerts, ALERT_SURPLUS);
    pxi_stacks_init (&pool->stacks, config->stack_size);
    cpu_set_t processors;
    pool->n_processors = sched_getaffinity (0, sizeof processors, &processors) == 0
                             ? (uint32_t)CPU_COUNT (&processors)
                             : UINT32_MAX;
    /* Without private parts, every subtask changes threads under a lock, which ThreadSanitizer sees. */
    pool->fences = pxi_tsan_needs_annotations () || !pxi_barrier_register ();
    size_t threads_size = config->slots * sizeof *pool->threads;
    pool->threads = aligned_alloc (64, (threads_size + 63) / 64 * 64);
    pool->range_uses = calloc (config->module->n_tasks + 1, 1);
    pxi_list_init (&pool->proxies);
    pool->nests = calloc (config->module->n_tasks + 1, sizeof *pool->nests);
    if (!pool->threads || !pool->range_uses || !pool->nests || !copy_config (pool, config) ||
        !pxi_purity_init (pool)) {
        pool_free (pool);
        return PX_ENOMEM;
    }
    memset (pool->threads, 0, threads_size);
    pxi_best_begin (pool);
    pxi_bulletin_begin (pool);
    look_at_tasks (pool, config->module);
    pthread_mutex_lock (&pool->lock);
    set_over (pool);
    set_wakeable (pool);
    pthread_mutex_unlock (&pool->lock);
    *executor = &pool->base;
    return PX_OK;
}
