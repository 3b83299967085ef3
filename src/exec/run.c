/* Runs: what the agent asked this pool to execute, from PXI_CMD_RUN to PXI_NOTE_FINISHED.
 *
 * A run counts what its tasks did (subtasks, slot time, shares of other peers) and tells the agent while it goes on.
 * The result of a run carries that account, unless the outcome speaks for itself.
 *
 * Cancelling sets a flag and then raises run->cancels, in this order. A task that finds the count unchanged since its
 * last look is not cancelled (exec/state.h).
 *
 * Invariants: each run ends with exactly one PXI_NOTE_FINISHED; a run is freed after its root item has ended, when no
 * task of it is left. Threads: those of the pool and the agent's. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/number.h"
#include "exec/away.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/lanes.h"
#include "exec/orphans.h"
#include "exec/pool.h"
#include "exec/purity/purity.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/run.h"
#include "exec/talk.h"
#include "exec/task.h"
#include "exec/wait.h"
#include "exec/watch.h"

enum {
    LOOK_EVERY_MAX = 4096, /* subtasks run as plain calls between two readings of the clock */
    NOTES_MAX = 16,        /* per run; further notes would only repeat the cause */
};
#define PROGRESS_NS UINT64_C (100000000)
#define DURATIONS_NS UINT64_C (10000000) /* at most one report in this time (exec/port.h) */
#define LOOK_NS UINT64_C (10000000)      /* a thread reads the clock about this often */

/* ---- time and progress ----------------------------------------------------------------------- */

/* A run that ends counts itself. If it has no subtasks, that is no progress: the agent would take it for a tree. */
static bool has_subtasks (const pxi_pool_run *run)
{
    return atomic_load (&run->n_known) > 1 || atomic_load (&run->n_done) > 1 ||
           atomic_load (&run->n_remote) || atomic_load (&run->has_sent);
}

void pxi_run_tell_progress (pxi_pool *pool, pxi_pool_run *run, uint64_t now_ns)
{
    uint64_t told_ns = atomic_load_explicit (&run->told_ns, memory_order_relaxed);
    if (now_ns - told_ns < PROGRESS_NS || !has_subtasks (run) ||
        !atomic_compare_exchange_strong (&run->told_ns, &told_ns, now_ns))
        return;
    uint64_t n_here = atomic_load (&run->n_done), n_done = n_here + atomic_load (&run->n_remote);
    pxi_notice notice =
        PXI_NOTICE (PROGRESS, progress, run->id, n_done, atomic_load (&run->n_known), n_here,
                    atomic_load (&run->slot_ns));
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
}

/* Add the thread's time and counts to the run. This comes before other threads can see the fiber, because the run may
 * end with it. */
void pxi_run_account (pxi_thread *thread, pxi_pool_run *run, uint64_t now_ns)
{
    atomic_fetch_add_explicit (&run->slot_ns, now_ns - thread->began_ns, memory_order_relaxed);
    uint32_t n_called = thread->counted_from - thread->n_until_look;
    uint64_t n_known = thread->n_known + n_called, n_done = thread->n_done + n_called;
    if (thread->pen.lane)
        pxi_lanes_spent (thread, now_ns, n_done);
    thread->began_ns = now_ns;
    if (n_known)
        atomic_fetch_add_explicit (&run->n_known, n_known, memory_order_relaxed);
    if (n_done) {
        atomic_fetch_add_explicit (&run->n_done, n_done, memory_order_relaxed);
        atomic_fetch_add_explicit (&thread->pool->nesting.n_done, n_done, memory_order_relaxed);
    }
    thread->n_known = thread->n_done = 0;
    thread->counted_from = thread->n_until_look;
    pxi_run_tell_progress (thread->pool, run, now_ns);
}

/* Read the clock, account time and report progress, about every LOOK_NS. The interval is counted in subtasks, since
 * reading the clock costs more than a small subtask. */
void pxi_run_progress (pxi_fiber *fiber, const pxi_item *ended)
{
    pxi_thread *thread = fiber->thread;
    pxi_lanes_looked (fiber, ended);
    uint64_t now_ns = pxi_clock_ns (), passed_ns = now_ns - thread->began_ns;
    if (passed_ns < LOOK_NS / 2 && thread->look_every < LOOK_EVERY_MAX)
        thread->look_every *= 2;
    else if (passed_ns > LOOK_NS && thread->look_every > 1)
        thread->look_every /= 2;
    pxi_run_account (thread, fiber->run, now_ns);
    thread->n_until_look = thread->counted_from = thread->look_every;
}

void pxi_run_late (pxi_fiber *fiber, const pxi_item *next)
{
    pxi_thread *thread = fiber->thread;
    pxi_deque_note (&thread->deque, ALERT_LATE, false);
    pxi_run_progress (fiber, next);
    pxi_nesting_check (fiber, __builtin_frame_address (0), thread->began_ns);
    thread->look_every = thread->n_until_look = thread->counted_from = 1;
    thread->n_until_timed = thread->timed_every = 1;
}

void pxi_run_tell_duration (pxi_pool *pool, const pxi_item *item, uint64_t began_ns,
                            uint64_t ended_ns, bool nests)
{
    uint64_t told_ns = atomic_load_explicit (&pool->told_duration_ns, memory_order_relaxed);
    if (ended_ns - told_ns < DURATIONS_NS ||
        !atomic_compare_exchange_strong (&pool->told_duration_ns, &told_ns, ended_ns))
        return;
    pxi_notice notice =
        PXI_NOTICE (DURATION, duration, .task = pxi_pool_task_of (pool, item), .nests = nests,
                    .run_ns = ended_ns - began_ns, .input_bytes = item->input_size,
                    .result_bytes = item->result_size, .declared = pxi_task_declared (pool, item));
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
}

void pxi_run_tell_nests (pxi_pool *pool, const pxi_item *item)
{
    if (!item->owner && !item->run->trail.n_hops)
        return; /* the root of a C++ job has the name of the calls below it */
    uint32_t task = pxi_pool_task_of (pool, item);
    _Atomic bool *told = &pool->nests[task];
    if (atomic_load_explicit (told, memory_order_relaxed) || atomic_exchange (told, true))
        return;
    pxi_notice notice = PXI_NOTICE (DURATION, duration, .task = task, .nests = true);
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
}

/* ---- how a run ends -------------------------------------------------------------------------- */

void pxi_run_note (pxi_pool_run *run, const px_failure *note)
{
    for (size_t i = 0; i < run->notes.n; i++) {
        const px_failure *other = &run->notes.items[i];
        if (other->code == note->code && !strcmp (other->message, note->message) &&
            !strcmp (other->peer, note->peer) && !strcmp (other->task, note->task))
            return;
    }
    if (run->notes.n < NOTES_MAX)
        pxi_failures_add (&run->notes, note, note->level);
}

static void run_free (pxi_pool_run *run)
{
    pxi_bytes_release (run->shared);
    pxi_bytes_release (run->thrown);
    free (run->reason);
    if (run->result_fd)
        close (run->result_fd);
    pxi_keeper_free (run->keeper);
    pxi_talk_free (run->talk);
    free (run->orphans);
    free (run->refusal);
    free (run->shares);
    free (run->points);
    free (run->requests);
    free (run->answers);
    pxi_failures_fini (&run->notes);
    pxi_failures_fini (&run->failed);
    free (run);
}

static void add_own_share (pxi_pool *pool, const pxi_pool_run *run, px_job_share *shares, size_t *n)
{
    px_job_share own = {.peer_id = pool->config.peer_id,
                        .subtasks = atomic_load (&run->n_done),
                        .work_ns = atomic_load (&run->slot_ns)};
    strncpy (own.peer_name, pool->config.peer_name, sizeof own.peer_name - 1);
    pxi_shares_add (shares, n, &own, 1);
}

void pxi_run_answered (pxi_pool *pool, const pxi_item *item, px_answer answer)
{
    pxi_pool_run *run = pxi_item_run (item);
    if (answer && !run->answers)
        run->answers = calloc (pool->config.module->n_tasks, sizeof *run->answers);
    if (answer && run->answers)
        run->answers[item->task][answer]++;
}

/* Add the requests of this process to those of others. */
static void add_answers (const pxi_pool *pool, pxi_pool_run *run)
{
    if (run->answers && !run->requests)
        run->requests = malloc (PXI_POINTS_MAX * sizeof *run->requests);
    for (uint32_t i = 0; run->answers && run->requests && i < pool->config.module->n_tasks; i++) {
        px_job_request own;
        static const uint64_t none[PX_ANSWERS_MAX];
        if (memcmp (run->answers[i], none, sizeof none) == 0)
            continue;
        memcpy (own.n, run->answers[i], sizeof own.n);
        snprintf (own.task, sizeof own.task, "%s.%s", pool->config.module->name,
                  pool->config.module->task_names[i]);
        pxi_answers_add (run->requests, &run->n_requests, &own, 1);
    }
}

/* Return failures, shares and branch points of the run as a chain. NULL = the outcome speaks for itself
 * (exec/port.h), or out of memory. Notes follow the failures. */
static pxi_bytes *encode_chain (pxi_pool *pool, pxi_pool_run *run, pxi_failures *failures,
                                bool bound)
{
    add_answers (pool, run);
    const uint32_t n_repeats = run->repeats.n_below + run->repeats.has_subtree;
    bool alone =
        !run->n_shares && !run->n_points && !run->n_requests && atomic_load (&run->n_done) == 1;
    if (alone && !failures->n && !failures->n_dropped && !run->notes.n && !bound &&
        !run->has_written && !n_repeats)
        return NULL;
    pxi_failures_append (failures, &run->notes, 0);
    px_job_share *shares = malloc (PXI_SHARES_MAX * sizeof *shares);
    if (!shares)
        return NULL;
    size_t n = run->n_shares;
    if (n)
        memcpy (shares, run->shares, n * sizeof *shares);
    add_own_share (pool, run, shares, &n);
    pxi_chain chain = {.failures = failures->items,
                       .n_failures = failures->n,
                       .n_failures_dropped = failures->n_dropped,
                       .shares = shares,
                       .n_shares = n,
                       .points = run->points,
                       .n_points = run->n_points,
                       .requests = run->requests,
                       .n_requests = run->n_requests,
                       .scheduling_ns = run->scheduling_ns,
                       .thrown = pxi_bytes_data (run->thrown),
                       .thrown_size = has_subtasks (run) ? pxi_bytes_size (run->thrown) : 0,
                       .n_repeats = n_repeats,
                       .has_written = run->has_written,
                       .has_device_fault = run->has_device_fault,
                       .bound = bound};
    if (run->reason)
        chain.reason = *run->reason;
    pxi_bytes *bytes = pxi_chain_encode (&chain);
    free (shares);
    return bytes;
}

/* Return the kind of result. A run that was stopped, or whose pool closed, has not failed: a master that still needs
 * it repeats it elsewhere. */
static pxi_result result_of (const pxi_item *item)
{
    if (item->code == PX_OK)
        return PXI_RESULT_OK;
    if (item->run->failed.n)
        return PXI_RESULT_FAILED;
    return atomic_load (&item->run->stopped) || item->run->is_void ? PXI_RESULT_LOST
           : item->run->cannot                                     ? PXI_RESULT_CANNOT
                                                                   : PXI_RESULT_FAILED;
}

/* ---- cancelling ------------------------------------------------------------------------------ */

static void count_cancel (pxi_pool *pool, pxi_pool_run *run)
{
    atomic_fetch_add (&run->cancels, 1);
    pxi_pool_set_alert (pool, ALERT_CANCELLED, true);
}

static bool has_to_withdraw (const pxi_pool_run *run)
{
    return atomic_load (&run->has_data) || atomic_load (&run->has_calls);
}

/* With the lock. Reach the cancelled subtasks that no thread looks at. */
static pxi_item *reach_cancelled (pxi_pool *pool, pxi_pool_run *run)
{
    pxi_waiters_cancel (pool, run);
    pxi_elsewhere_cancelled (pool);
    pxi_ranges_poke (pool, run);
    pxi_read_wake (pool, run);
    return has_to_withdraw (run) ? pxi_away_withdraw_unwanted (pool, run) : NULL;
}

pxi_item *pxi_run_cancelled_locked (pxi_pool *pool, pxi_pool_run *run)
{
    count_cancel (pool, run);
    return reach_cancelled (pool, run);
}

void pxi_run_cancelled (pxi_pool *pool, pxi_pool_run *run)
{
    count_cancel (pool, run);
    if (!atomic_load (&run->n_waiters) && !atomic_load (&pool->range_events) && !pool->elsewhere &&
        !has_to_withdraw (run))
        return;
    pthread_mutex_lock (&pool->lock);
    pxi_item *withdrawn = reach_cancelled (pool, run);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
}

/* With the lock. Clear the alert when a run with cancelled subtasks is over, unless another run has some. If a count
 * rises meanwhile, count_cancel () sets the alert after this has cleared it. */
static void look_for_cancelled (pxi_pool *pool)
{
    bool any = false;
    pxi_pool_set_alert (pool, ALERT_CANCELLED, false);
    PXI_LIST_EACH_OF (const pxi_pool_run, run, in_pool, &pool->runs)
        any |= atomic_load (&run->cancels) > 0;
    if (any)
        pxi_pool_set_alert (pool, ALERT_CANCELLED, true);
}

pxi_pool_run *pxi_run_find (pxi_pool *pool, uint64_t id)
{
    PXI_LIST_EACH_OF (pxi_pool_run, run, in_pool, &pool->runs) {
        if (run->id == id)
            return run;
    }
    return NULL;
}

/* Stop a run, and add its withdrawn subtasks to a list. Subtasks elsewhere are withdrawn, running ones notice at
 * their next call, and waiting ones are dropped when a thread takes them. Return the list. */
static pxi_item *stop (pxi_pool *pool, pxi_pool_run *run, pxi_item *withdrawn)
{
    atomic_store (&run->stopped, true);
    count_cancel (pool, run);
    pxi_elsewhere_cancelled (pool);
    pxi_ranges_poke (pool, run);
    pxi_waiters_cancel (pool, run);
    pxi_talk_wake (pool, run);
    pxi_read_wake (pool, run);
    for (pxi_list *link; (link = pxi_list_first (&run->away));)
        withdrawn = pxi_away_withdraw_locked (pool, PXI_LIST_ENTRY (link, pxi_open_branch, in_away),
                                              withdrawn);
    return withdrawn;
}

pxi_item *pxi_run_stop (pxi_pool *pool, uint64_t id)
{
    pxi_pool_run *run = pxi_run_find (pool, id);
    return run ? stop (pool, run, NULL) : NULL;
}

/* Nothing of the run goes on. It fails for this reason, with the root's task as the one that is told of. */
pxi_item *pxi_run_fail (pxi_pool *pool, pxi_pool_run *run, const px_failure *why)
{
    if (run->failed.n || atomic_load (&run->stopped) ||
        pxi_failures_add (&run->failed, why, 1) != PX_OK)
        return NULL;
    return stop (pool, run, NULL);
}

pxi_item *pxi_run_stop_all (pxi_pool *pool)
{
    pxi_item *withdrawn = NULL;
    PXI_LIST_EACH_OF (pxi_pool_run, run, in_pool, &pool->runs)
        withdrawn = stop (pool, run, withdrawn);
    return withdrawn;
}

/* ---- begin and end --------------------------------------------------------------------------- */

void pxi_run_begin (pxi_pool *pool, pxi_cmd_run *command)
{
    pxi_pool_run *run = aligned_alloc (64, sizeof *run);
    pxi_item *item = run ? pxi_item_make () : NULL;
    pxi_talk *talk = item && command->talks ? pxi_talk_new () : NULL;
    if (command->talks && !talk) {
        free (item);
        item = NULL;
    }
    size_t names_size = command->n_data * sizeof (px_data);
    if (!item || command->task >= pool->config.module->n_tasks ||
        names_size > pxi_bytes_size (command->input)) {
        pxi_talk_free (talk);
        free (run);
        free (item);
        pool->n_started++;
        pool->expects = command->more;
        pxi_notice notice =
            PXI_NOTICE (FINISHED, finished, .run = command->run, .result = PXI_RESULT_LOST,
                        .outcome.code = item ? PX_ENOTASK : PX_ENOMEM);
        pxi_pool_notify (pool, &notice);
        pxi_pool_tell_active (pool);
        return;
    }
    memset (run, 0, sizeof *run);
    pxi_list_init (&run->away);
    pxi_list_init (&run->waiters);
    run->id = command->run;
    run->task = command->task;
    run->attempt = command->attempt;
    run->trail = command->trail;
    if (!run->trail.n_hops)
        pool->has_root = true;
    if (run->trail.flags & PXI_TRAIL_BROADCASTS)
        pool->has_broadcast = true;
    run->granted = command->granted;
    run->once = command->once;
    run->is_asked = command->is_asked;
    run->stays = command->stays;
    run->has_data = command->n_data > 0;
    run->keeper = command->keeps ? pxi_keeper_new (command->repeats) : NULL;
    run->orphans = pxi_orphan_table_new (command->orphans);
    run->talk = talk;
    run->told_ns = pxi_clock_ns ();
    /* If the pool had no run, the agent may have forgotten that subtasks wait. Arm the alert, so that it is notified
     * anew. */
    if (pxi_list_is_empty (&pool->runs))
        pxi_pool_set_alert (pool, ALERT_SURPLUS, true);
    pxi_list_add_last (&pool->runs, &run->in_pool);
    item->run = run;
    item->task = command->task;
    item->function = (px_task_fn *)(uintptr_t)pool->config.module->task_calls[command->task];
    item->input_bytes = command->input;
    item->input = pxi_bytes_data (command->input);
    item->input = names_size ? (const char *)item->input + names_size : item->input;
    item->input_size = pxi_bytes_size (command->input) - names_size;
    run->shared = command->shared;
    command->input = command->shared = NULL;
    pxi_item_append (&pool->queued, item);
    pool->expects = command->more;
    if (command->elsewhere && !pool->elsewhere)
        pool->elsewhere = true; /* no thread has begun yet */
    pxi_pool_wake_for_runs (pool);
}

pxi_item *pxi_run_next (pxi_pool *pool)
{
    pxi_item *item = pxi_item_pop (&pool->queued);
    if (item) {
        pool->n_started++;
        if (atomic_load (&pool->queued.n) <
            pool->config.slots) /* else all slots are taken anyway */
            pxi_pool_tell_active (pool);
    }
    return item;
}

/* Runs come back in the order of the queue, so the search is short. */
void pxi_run_return (pxi_pool *pool, uint64_t id)
{
    pxi_item **link = &pool->queued.first, *before = NULL;
    for (; *link && (*link)->run->id != id; link = &before->next)
        before = *link;
    pxi_item *item = *link;
    if (!item)
        return;
    *link = item->next;
    pool->queued.last = item->next ? pool->queued.last : before;
    atomic_fetch_sub (&pool->queued.n, 1);
    pool->n_started++;
    pxi_pool_run *run = item->run;
    pxi_list_remove (&run->in_pool);
    pxi_item_free (NULL, item);
    run_free (run);
    pxi_notice notice = PXI_NOTICE (FINISHED, finished, .run = id, .result = PXI_RESULT_RETURNED,
                                    .outcome.code = PX_ECANCELLED);
    pxi_pool_notify (pool, &notice);
    pxi_pool_tell_active (pool);
    pxi_pool_maybe_closed (pool);
}

/* After pxi_run_fail (), which has cancelled the root's task. */
static void tell_failed (const pxi_pool *pool, pxi_item *item)
{
    char name[PX_TASK_NAME_SIZE];
    pxi_pool_name_task (pool, item, name);
    const px_failure own = {.code = PX_EFAILED,
                            .attempt = item->run->attempt,
                            .task = name,
                            .peer = pool->config.peer_name,
                            .message = "a subtask failed"};
    item->code = PX_EFAILED;
    pxi_failures_fini (&item->failures);
    pxi_failures_add (&item->failures, &own, 0);
    pxi_failures_append (&item->failures, &item->run->failed, 0);
}

/* Results that leave together share a message and a wake-up at each end. A small one waits for half of the time that
 * the queued runs will take, so that further runs still arrive in time. If many runs execute, it also waits for a
 * small part of its run time, in which others will end. */
static uint64_t delay_of_result (pxi_pool *pool, uint64_t run_ns, size_t size)
{
    uint64_t n_queued = atomic_load (&pool->queued.n);
    uint64_t half_ns = size > PXI_INLINE_SIZE_MAX ? 0 : n_queued * run_ns / pool->config.slots / 2;
    pool->gather_ns = pxi_min (run_ns / GATHER_PART, GATHER_NS);
    return pxi_max (pool->expects || n_queued ? pxi_min (pxi_max (half_ns, SOON_NS), STOCKED_NS)
                                              : 0,
                    pxi_watch_gather_ns (pool));
}

void pxi_run_finished (pxi_pool *pool, pxi_item *item)
{
    pxi_pool_run *run = item->run;
    pxi_note_finished stayed = {0};
    pxi_purity_end_run (pool, item);
    if (run->stays)
        pxi_data_finish (item, &stayed);
    pthread_mutex_lock (&pool->lock);
    if (run->failed.n)
        tell_failed (pool, item);
    pxi_result result = result_of (item);
    pxi_outcome outcome = {.code = item->code,
                           .value = item->code == PX_OK ? pxi_item_value (item) : NULL};
    if (item->code == PX_OK && item->result_size && !outcome.value) {
        result = PXI_RESULT_FAILED;
        outcome.code = PX_ENOMEM;
    }
    outcome.chain = encode_chain (pool, run, &item->failures, item->bound);
    pxi_notice notice =
        PXI_NOTICE (FINISHED, finished, .run = run->id, .result = result,
                    .run_ns = atomic_load (&run->slot_ns), .outcome = outcome, .bound = item->bound,
                    .sum = stayed.sum, .fd = stayed.fd, .is_discounted = run->is_discounted);
    notice.wait_ns = delay_of_result (pool, notice.finished.run_ns, item->result_size);
    pxi_list_remove (&run->in_pool);
    if (atomic_load (&run->cancels))
        look_for_cancelled (pool);
    pxi_pool_notify (pool, &notice);
    pxi_pool_maybe_closed (pool);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_free (NULL, item); /* a thread would keep it, and make none of these */
    run_free (run);
}
