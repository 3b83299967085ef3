/* Subtasks that leave the process and come back, and the branch numbers that bound how many may leave.
 *
 * The agent takes the oldest waiting subtasks (PXI_CMD_TAKE). Each gets an id and stays in pool->exported until its
 * outcome comes, the agent gives it back, or its branch withdraws it. A branch is known to the agent from the first
 * subtask that left to its end; what a task spawned gets a branch only then.
 *
 * Invariants: an item in pool->exported is in no deque and no list of waiting items. A command or a withdrawal that
 * removes it from there either ends it or lets it wait again, exactly once.
 *
 * Threads: the agent's for commands, the task's own for px_tunable () and for withdrawing. All shared state is under
 * pool->lock. */

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/print.h"
#include "base/prng.h"
#include "base/number.h"
#include "device/source.h"
#include "exec/away.h"
#include "exec/branch.h"
#include "exec/broadcast.h"
#include "exec/call.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/lanes.h"
#include "exec/notes.h"
#include "exec/order.h"
#include "exec/orphans.h"
#include "exec/pool.h"
#include "exec/prepare.h"
#include "exec/proxy.h"
#include "exec/purity/purity.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/task.h"
#include "exec/watch.h"

enum {
    TAKE_LOOKS_MAX = 256, /* subtasks that one TAKE may examine */
};
static_assert ((int)PXI_CARRIED_MAX <= (int)TAKE_LOOKS_MAX, "a TAKE finds enough for a full probe");

/* ---- branch numbers -------------------------------------------------------------------------- */

/* Return the number that the job sets for a branch point or a tunable. PX_NUMBER_DEFAULT = none. */
static int32_t set_number (const pxi_pool *pool, const char *name)
{
    for (uint32_t i = 0; i < pool->config.n_points; i++) {
        if (!strcmp (pool->config.points[i], name))
            return pool->config.numbers[i];
    }
    return PX_NUMBER_DEFAULT;
}

int32_t pxi_away_all_loops (const pxi_pool *pool)
{
    return set_number (pool, PXI_ALL_LOOPS);
}

int32_t pxi_away_number (const pxi_pool *pool, const char *point, bool *rises)
{
    const bool is_limited = pool->all_loops >= 0 && pool->all_loops < PXI_NUMBER_MAX;
    int32_t set = is_limited && ((!pool->all_loops && !pool->elsewhere) || !pool->has_root)
                      ? 0
                      : set_number (pool, point);
    if (rises)
        *rises = set < 0 && pool->config.default_rises;
    return set < 0 ? pool->config.branch_number : set;
}

/* Write the branch point of a spawned subtask or a call, which is its task's full name. */
static void name_of_task (const pxi_pool *pool, const px_typed_task *typed,
                          char name[PX_POINT_SIZE_MAX + 1])
{
    snprintf (name, PX_POINT_SIZE_MAX + 1, "%s.%s", pool->config.module->name, typed->name);
}

int32_t pxi_away_number_of_task (const pxi_pool *pool, const px_typed_task *typed, bool *rises)
{
    char point[PX_POINT_SIZE_MAX + 1] = "";
    if (pool->config.n_points)
        name_of_task (pool, typed, point);
    return pxi_away_number (pool, point, rises);
}

/* No other peer would know a task that is not registered. */
static bool is_registered (const pxi_pool *pool, const pxi_item *item)
{
    return pxi_pool_task_index (pool, item->typed->function) >= 0;
}

static int32_t number_of_spawned (const pxi_pool *pool, const pxi_item *item, bool *rises)
{
    return is_registered (pool, item) ? pxi_away_number_of_task (pool, item->typed, rises) : 0;
}

/* Write the name of the item's branch point. Empty = the name is too long to be given a number. */
static void name_of_point (const pxi_pool *pool, const pxi_item *item,
                           const pxi_open_branch *branch, char name[PX_POINT_SIZE_MAX + 1])
{
    name[0] = 0;
    if (!branch->point)
        name_of_task (pool, pxi_item_typed (item), name);
    else if (strlen (branch->point) <= PX_POINT_SIZE_MAX)
        strcpy (name, branch->point);
}

/* Return the id by which the core groups branches of one point, whose numbers adapt together. 0 = they are fixed. */
static uint64_t id_of_point (const pxi_pool *pool, const pxi_item *item,
                             const pxi_open_branch *branch)
{
    char name[PX_POINT_SIZE_MAX + 1];
    name_of_point (pool, item, branch, name);
    return pool->config.fixed_numbers ? 0 : pxi_point_id (name);
}

/* ---- account of branch points (with the lock) ------------------------------------------------ */

static void merge_points (pxi_pool_run *run, const px_job_point *points, size_t n)
{
    if (n && !run->points)
        run->points = malloc (PXI_POINTS_MAX * sizeof *run->points);
    if (run->points)
        pxi_points_add (run->points, &run->n_points, points, n);
}

static void merge_requests (pxi_pool_run *run, const px_job_request *requests, size_t n)
{
    if (n && !run->requests)
        run->requests = malloc (PXI_POINTS_MAX * sizeof *run->requests);
    if (run->requests)
        pxi_answers_add (run->requests, &run->n_requests, requests, n);
}

/* Add to the run's account of branch points. A point without a name is not reported. */
static void count_point (const pxi_pool *pool, const pxi_item *item, const pxi_open_branch *branch,
                         px_job_point counts)
{
    pxi_pool_run *run = pxi_item_run (item);
    name_of_point (pool, item, branch, counts.point);
    counts.number = branch->number;
    counts.fixed = branch->fixed;
    if (counts.point[0])
        merge_points (run, &counts, 1);
    if (counts.branches || counts.last)
        pxi_lanes_number (pool, counts.point, counts.last ? counts.last : branch->number);
}

/* Report PXI_ALL_LOOPS if the item's loop is nested or runs beside another one. Then no single branch number limits
 * the job. */
static void count_nest (const pxi_pool *pool, const pxi_item *item, const pxi_open_branch *branch)
{
    pxi_pool_run *run = pxi_item_run (item);
    if (pool->all_loops < 0 || branch->fixed)
        return;
    if (run->trail.n_hops || branch->task->item->owner ||
        PXI_LIST_FIND (const pxi_open_branch, other, in_away, &run->away,
                       other != branch && !other->fixed))
        merge_points (run, &(px_job_point){.point = PXI_ALL_LOOPS, .number = pool->all_loops}, 1);
}

void pxi_away_count (const px_task *task, const char *point, int32_t number, uint64_t n)
{
    pxi_pool *pool = task->fiber->pool;
    if (!n || !point[0] || strlen (point) > PX_POINT_SIZE_MAX)
        return;
    px_job_point counts = {.number = number < 0 ? pxi_away_number (pool, point, NULL) : number,
                           .fixed = number >= 0,
                           .branches = 1,
                           .offered = n,
                           .elsewhere = n};
    pxi_format (counts.point, sizeof counts.point, "%s", point);
    pthread_mutex_lock (&pool->lock);
    merge_points (pxi_item_run (task->item), &counts, 1);
    pthread_mutex_unlock (&pool->lock);
}

/* Report the value of a tunable with the first run that asks for it. Each name is reported once. */
static void tell_tunable (pxi_pool *pool, pxi_pool_run *run, const char *name, uint64_t value)
{
    const uint64_t id = pxi_mix_text (pxi_mix64 (1), name);
    for (int i = 0; i < PXI_TUNABLES_MAX; i++) {
        uint64_t told = 0;
        if (atomic_compare_exchange_strong (&pool->tunables[i], &told, id)) {
            px_job_point point = {.number = (int32_t)value, .tunable = 1};
            snprintf (point.point, sizeof point.point, "%s", name);
            pthread_mutex_lock (&pool->lock);
            merge_points (run, &point, 1);
            pthread_mutex_unlock (&pool->lock);
            return;
        }
        if (told == id)
            return;
    }
}

static bool is_tunable (const char *name, uint64_t standard)
{
    size_t size = name ? strlen (name) : 0;
    return size && size <= PX_POINT_SIZE_MAX && standard && standard <= PX_TUNABLE_MAX;
}

uint64_t pxi_away_tunable (const px_task *task, const char *name, uint64_t standard)
{
    pxi_pool *pool = task->fiber->pool;
    if (!is_tunable (name, standard))
        return standard;
    int32_t set = set_number (pool, name);
    uint64_t value = set > 0 ? (uint64_t)set : standard;
    tell_tunable (pool, pxi_item_run (task->item), name, value);
    return value;
}

uint64_t px_tunable (px_task *task, const char *name, uint64_t standard)
{
    if (is_tunable (name, standard))
        pxi_fiber_bind (task->fiber);
    return pxi_away_tunable (task, name, standard);
}

/* ---- handing over (with the lock) ------------------------------------------------------------ */

static bool branch_allows (const pxi_open_branch *branch)
{
    return branch->number > 0 && !atomic_load (&branch->capped) &&
           !atomic_load (&branch->cancelled);
}

/* Launches send their sources along. Any other subtask would find the outdated ones in the bundle. The root task may
 * have written them, so they are compared again before its first subtask leaves. */
static bool lacks_sources (const pxi_pool *pool, const pxi_item *item)
{
    if (!item->typed && (item->branch->range || item->branch->is_step))
        return false;
    if (!atomic_load (&pxi_item_run (item)->has_looked)) {
        pxi_source_look (pool->config.module);
        atomic_store (&pxi_item_run (item)->has_looked, true);
    }
    return pool->config.module->has_new_sources;
}

static bool is_kept (const pxi_pool *pool, const pxi_item *item)
{
    return pxi_purity_keeps_any (pool) && pxi_purity_keeps (pool, pxi_pool_task_of (pool, item));
}

/* Return whether other peers may take the subtask. One that crashed elsewhere comes back only if no third peer can try
 * it. It then stays here: the peer where it crashed is free again, and would take it until it has crashed too often. */
static bool may_leave (const pxi_pool *pool, const pxi_item *item)
{
    if (atomic_load (&pxi_item_run (item)->stopped) || atomic_load (&item->cancelled) ||
        item->crashes || item->is_local || is_kept (pool, item) || pxi_call_is_repeated (item))
        return false;
    if (lacks_sources (pool, item)) {
        const px_failure note = {
            .code = PX_ESTATE,
            .task = pool->config.module->name,
            .peer = pool->config.peer_name,
            .message = PXI_NOTE_WARNS
            "a kernel's file has changed since the program started, so tasks run only on this "
            "host: write the file earlier, or launch from main ()"};
        pxi_run_note (pxi_item_run (item), &note);
        return false;
    }
    if (!item->typed)
        return branch_allows (item->branch);
    const pxi_open_branch *away = atomic_load (&item->owner->item->away);
    return away ? branch_allows (away) && is_registered (pool, item)
                : number_of_spawned (pool, item, NULL) > 0;
}

bool pxi_away_must_stay (const pxi_pool *pool, const pxi_item *item)
{
    int32_t number = item->typed ? number_of_spawned (pool, item, NULL) : item->branch->number;
    return number <= 0 || item->is_local || lacks_sources (pool, item) ||
           pxi_item_is_unwanted (item) || pxi_call_is_repeated (item);
}

pxi_open_branch *pxi_away_new_branch (px_task *task)
{
    pxi_pool *pool = task->fiber->pool;
    pxi_open_branch *branch = pool->free_branches;
    if (branch)
        pool->free_branches = branch->next;
    else if (!(branch = pxi_branch_make (pool)))
        return NULL;
    pxi_branch_reset (branch);
    branch->task = task;
    pxi_broadcast_inherit (branch);
    return branch;
}

/* Return the item's branch, NULL = out of memory. Spawned subtasks get a branch when the first of them leaves. */
static pxi_open_branch *branch_of (pxi_pool *pool, const pxi_item *item)
{
    if (!item->typed)
        return item->branch;
    px_task *owner = item->owner;
    pxi_open_branch *branch = atomic_load (&owner->item->away);
    if (branch || !(branch = pxi_away_new_branch (owner)))
        return branch;
    branch->number = number_of_spawned (pool, item, &branch->rises);
    atomic_store (&owner->item->away, branch);
    return branch;
}

/* Give the branch an id by which commands can name it. False = no room, or out of memory. */
static bool name_branch (pxi_pool *pool, pxi_open_branch *branch, pxi_pool_run *run)
{
    if (atomic_load (&branch->id))
        return true;
    uint64_t id = pool->config.id_base + ++pool->next_id;
    if (!pxi_map_put_pointer (&pool->away, id, branch))
        return false;
    atomic_store (&branch->id, id);
    pxi_list_add_last (&run->away, &branch->in_away);
    return true;
}

/* Give the item an id, and keep it until its outcome comes. False = no room, or out of memory. */
static bool leave (pxi_pool *pool, pxi_item *item, pxi_open_branch *branch)
{
    if (!item->subtask)
        item->subtask = pool->config.id_base + ++pool->next_id;
    if (!pxi_map_put_pointer (&pool->exported, item->subtask, item))
        return false;
    pxi_list_add_last (&branch->exported, &item->in_exported);
    return true;
}

bool pxi_away_wait (pxi_pool *pool, pxi_item *item)
{
    return name_branch (pool, item->branch, pxi_item_run (item)) &&
           leave (pool, item, item->branch);
}

void pxi_away_return (pxi_pool *pool, pxi_item *item)
{
    pxi_map_remove (&pool->exported, item->subtask, NULL);
    pxi_list_remove (&item->in_exported);
}

/* An item with an inline input keeps no reference to the copy, which is then freed with the result. */
static pxi_bytes *input_of (const pxi_item *item)
{
    if (item->packed)
        return pxi_bytes_acquire (item->packed);
    return item->input_bytes ? pxi_bytes_acquire (item->input_bytes)
                             : pxi_bytes_copy (pxi_item_input (item), item->input_size);
}

/* Attach the shared input of the branch. Its bytes go along only once: the agent keeps them until it is notified that
 * the branch is closed. */
static void hand_over_shared (pxi_pool *pool, pxi_open_branch *branch, pxi_taken *taken,
                              pxi_bytes **shared)
{
    taken->attempt.shared.size_bytes =
        (uint32_t)pxi_min (pxi_bytes_size (branch->shared), UINT32_MAX);
    *shared = branch->shared_told ? NULL : pxi_broadcast_hand_over (pool, branch);
    branch->shared_told |= *shared != NULL;
}

/* Return whether the item has left. *is_unprepared: it can leave only after exec/prepare.h has worked on it. */
static bool hand_over (pxi_pool *pool, pxi_item *item, pxi_note_taken *batch, bool *is_unprepared)
{
    pxi_open_branch *branch = branch_of (pool, item);
    if (branch && !pxi_broadcast_is_ready (branch->shared)) {
        *is_unprepared = !item->is_local;
        return false;
    }
    if (item->binding == ITEM_BLANK && pool->preparing && pool->preparing->binding &&
        pool->preparing->branch == branch)
        return false; /* it would get its index only to wait for the same data */
    if (item->binding == ITEM_BLANK && !pxi_order_bind (item, false))
        return false;
    if (pxi_item_typed (item) && (!branch || !pxi_call_pack (pool, item, branch, is_unprepared)))
        return false;
    if (item->packed && !item->has_resources && pxi_item_is_unwanted (item))
        return false; /* its cancellation may have missed run->has_calls */
    if (item->typed)
        item->input_size = item->packed ? pxi_bytes_size (item->packed) : item->typed->input_size;
    bool is_new = branch && !branch->offered;
    pxi_bytes *input =
        branch && name_branch (pool, branch, pxi_item_run (item)) ? input_of (item) : NULL;
    if (!input)
        return false;
    if (!leave (pool, item, branch)) {
        pxi_bytes_release (input);
        return false;
    }
    branch->offered = true;
    count_point (pool, item, branch, (px_job_point){.branches = is_new, .offered = 1});
    if (is_new)
        count_nest (pool, item, branch);
    pxi_taken *taken = &batch->items[batch->n];
    *taken =
        (pxi_taken){.subtask = item->subtask,
                    .branch = atomic_load (&branch->id),
                    .point = id_of_point (pool, item, branch),
                    .number = lacks_sources (pool, item) || (is_kept (pool, item) && !branch->range)
                                  ? 0
                                  : (uint32_t)branch->number,
                    .most = branch->rises ? PXI_NUMBER_MAX : 0,
                    .run = pxi_item_run (item)->id,
                    .attempts = item->attempts,
                    .crashes = item->crashes};
    taken->attempt.key.subtask = item->subtask;
    taken->attempt.job.number = pxi_lanes_number_of (item); /* the agent reads and replaces it */
    taken->attempt.trail = pxi_item_run (item)->trail;
    taken->attempt.trail.n_hops++;
    if (pxi_map_size (&pool->requests))
        pxi_reuse_find_parent (item, &taken->parent, &taken->run);
    taken->attempt.task = pxi_pool_task_of (pool, item);
    pxi_purity_mark (pool, item, is_new, batch->n ? &taken[-1].attempt : NULL, &taken->attempt);
    taken->attempt.trail.flags &= ~(uint32_t)PXI_TRAIL_BROADCASTS;
    taken->attempt.trail.flags |= branch->broadcasts ? PXI_TRAIL_BROADCASTS : 0;
    taken->declared = pxi_task_declared (pool, item);
    taken->limit_ns = pxi_task_limit_ns (pool, item);
    taken->attempt.once = branch->once;
    taken->attempt.name = pxi_orphan_name (pool, item, input);
    atomic_store (&pxi_item_run (item)->has_sent, true);
    taken->attempt.size_bytes =
        (uint32_t)(item->packed ? pxi_bytes_size (input) : item->input_size);
    taken->attempt.blob = batch->n;
    if (branch->range) {
        const pxi_cut_chunk *chunk = &branch->range->cut.chunks[item->index];
        taken->attempt.n_items = chunk->end - chunk->begin;
        taken->expect_ns = branch->range->id ? chunk->expect_ns : 0;
        taken->attempt.n_data = (uint32_t)pxi_item_n_data (item);
    }
    if (!taken->attempt.n_data) /* such a chunk names what others share */
        hand_over_shared (pool, branch, taken, &batch->shared[batch->n]);
    batch->inputs[batch->n++] = input;
    return true;
}

static bool make_room (pxi_note_taken *batch, uint32_t count)
{
    batch->items = calloc (count ? count : 1, sizeof *batch->items);
    batch->inputs = calloc (count ? count : 1, sizeof (pxi_bytes *));
    batch->shared = calloc (count ? count : 1, sizeof (pxi_bytes *));
    return batch->items && batch->inputs && batch->shared;
}

px_err pxi_away_hand (pxi_pool *pool, pxi_item *item)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN};
    atomic_store (&pxi_item_run (item)->has_data, true);
    if (pxi_item_is_unwanted (item))
        return PX_ECANCELLED; /* nothing would withdraw it */
    bool is_unprepared = false;
    if (!make_room (&notice.taken, 1) || !hand_over (pool, item, &notice.taken, &is_unprepared)) {
        pxi_notice_release (&notice);
        if (is_unprepared)
            pxi_prepare_now (pool, item);
        if (is_unprepared && !item->is_local)
            return pxi_away_hand (pool, item);
        return item->is_local ? PX_EINVAL : PX_ENOMEM;
    }
    pxi_attempt *attempt = &notice.taken.items[0].attempt;
    if (item->has_resources)
        attempt->resources = item->resources;
    attempt->stays = !item->typed && item->branch->stays ? PXI_STAYS_THERE : PXI_STAYS_NOT;
    attempt->n_data = (uint32_t)pxi_item_n_data (item);
    pxi_pool_notify (pool, &notice);
    return PX_OK;
}

bool pxi_away_adopt (pxi_pool *pool, pxi_item *item)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN};
    bool is_unprepared = false;
    if (pxi_away_must_stay (pool, item) || !make_room (&notice.taken, 1) ||
        !hand_over (pool, item, &notice.taken, &is_unprepared)) {
        pxi_notice_release (&notice);
        return false;
    }
    notice.taken.items->adopts = true;
    pxi_pool_notify (pool, &notice);
    return true;
}

/* If the last subtask of a batch has an orphan, it leaves in a notice of its own: it needs no slot. */
static void divert_adopter (pxi_pool *pool, pxi_pool_run *run, pxi_note_taken *batch)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN};
    const uint32_t last = batch->n - 1;
    if (!pxi_orphan_take (run, &batch->items[last].attempt.name) || !make_room (&notice.taken, 1)) {
        pxi_notice_release (&notice);
        return;
    }
    notice.taken.n = 1;
    notice.taken.items[0] = batch->items[last];
    notice.taken.items->attempt.blob = 0;
    notice.taken.items->adopts = true;
    notice.taken.inputs[0] = batch->inputs[last];
    notice.taken.shared[0] = batch->shared[last];
    batch->inputs[last] = batch->shared[last] = NULL;
    batch->n = last;
    pxi_pool_notify (pool, &notice);
}

static void hand_over_or_keep (pxi_pool *pool, pxi_item *item, pxi_note_taken *batch)
{
    bool is_unprepared = false;
    if (may_leave (pool, item) && hand_over (pool, item, batch, &is_unprepared)) {
        if (pxi_item_run (item)->orphans)
            divert_adopter (pool, pxi_item_run (item), batch);
        return;
    }
    if (!is_unprepared || !pxi_prepare_later (pool, item))
        pxi_elsewhere_aside (pool, item);
}

static void take_proxied (pxi_pool *pool, uint64_t peer, pxi_note_taken *batch, uint32_t count)
{
    bool is_unprepared = false;
    for (pxi_item *item; batch->n < count && (item = pxi_proxies_take (pool, peer));) {
        if (!hand_over (pool, item, batch, &is_unprepared)) {
            pxi_proxy_give_back (item);
            return;
        }
    }
}

/* Hand over subtasks that were given back or set aside, which are the oldest. */
static void take_side (pxi_pool *pool, pxi_note_taken *batch, uint32_t count)
{
    uint32_t looks = atomic_load (&pool->side.n);
    looks = looks < TAKE_LOOKS_MAX ? looks : TAKE_LOOKS_MAX;
    while (looks-- && batch->n < count)
        hand_over_or_keep (pool, pxi_item_pop (&pool->side), batch);
}

/* Hand over the oldest subtask of each thread in turn. Subtasks that must stay are set aside for local threads. */
static void take_deques (pxi_pool *pool, pxi_note_taken *batch, uint32_t count)
{
    uint32_t n = atomic_load (&pool->n_threads), looks = 0;
    bool found = true;
    while (found && batch->n < count && looks < TAKE_LOOKS_MAX) {
        found = false;
        for (uint32_t i = 0; i < n && batch->n < count; i++) {
            bool lost;
            pxi_item *item = pxi_thread_steal (&pool->threads[i], true, &lost);
            found |= item || lost;
            looks++;
            if (item)
                hand_over_or_keep (pool, item, batch);
        }
    }
}

/* Hand over the chunks that were cut for this TAKE (batch NULL = out of memory). Chunks that stay are given back to
 * their ranges and added to the list `left`. */
static void take_chunks (pxi_pool *pool, const pxi_cmd_take *command, pxi_item *chunks,
                         pxi_note_taken *batch, pxi_item **left)
{
    while (chunks) {
        pxi_item *item = chunks;
        bool is_unprepared = false; /* never, since ranges have no large data */
        chunks = item->next;
        atomic_fetch_add (&pxi_item_run (item)->n_known, 1);
        if (batch && item->input_bytes &&
            pxi_range_may_leave (pool, item->branch->range, command) &&
            hand_over (pool, item, batch, &is_unprepared))
            continue;
        pxi_chunk_back (pool, item);
        item->next = *left;
        *left = item;
    }
}

/* A TAKE that came back short has told the agent that nothing is waiting. Arm the alert again, so that the next push
 * reports new work. */
static void tell_again (pxi_pool *pool)
{
    pxi_pool_set_alert (pool, ALERT_SURPLUS, true);
    pxi_barrier_heavy ();
    bool pushed_meanwhile = false;
    for (uint32_t i = 0; i < atomic_load (&pool->n_threads); i++)
        pushed_meanwhile |= pxi_thread_waiting (&pool->threads[i]) > 0;
    if (pushed_meanwhile)
        pxi_pool_tell_surplus (pool);
}

/* Hand over chunks that were cut for this TAKE, then waiting subtasks. Return the chunks that stay. */
static pxi_item *take (pxi_pool *pool, const pxi_cmd_take *command, pxi_item *chunks)
{
    pxi_item *left = NULL;
    const uint32_t count = command->count;
    bool for_slots = !command->who.device;
    pxi_note_taken batch = {.token = command->token};
    bool has_room = make_room (&batch, count);
    take_chunks (pool, command, chunks, has_room ? &batch : NULL, &left);
    if (has_room && for_slots) {
        take_proxied (pool, command->who.peer, &batch, count);
        uint64_t most = (uint64_t)batch.n + pxi_pool_surplus (pool);
        take_side (pool, &batch, most < count ? (uint32_t)most : count);
        take_deques (pool, &batch, most < count ? (uint32_t)most : count);
    }
    /* A proxy may keep subtasks for other peers. */
    const bool is_empty = batch.n < count && for_slots && !pxi_proxies_waiting (pool);
    batch.n_waiting = is_empty ? 0 : pxi_pool_surplus (pool);
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = batch};
    pxi_pool_notify (pool, &notice);
    if (is_empty)
        tell_again (pool);
    return left; /* NOLINT(clang-analyzer-unix.Malloc): the notice owns the batch */
}

/* Carry out a TAKE. Inputs of chunks are copied without the lock: they cannot change, as their owner waits. */
void pxi_away_take (pxi_pool *pool, const pxi_cmd_take *command)
{
    pxi_item *chunks = NULL;
    if (atomic_load (&pool->range_events)) {
        pthread_mutex_lock (&pool->lock);
        bool for_slots = !command->who.device;
        uint32_t others = for_slots ? pxi_pool_waiting (pool) : 0;
        uint32_t count = command->count;
        uint32_t most = for_slots ? pxi_pool_surplus (pool) : count;
        most = most < count ? most : count;
        if (others < most)
            chunks = pxi_chunks_take (pool, command, most - others);
        pthread_mutex_unlock (&pool->lock);
        pxi_chunks_fill (chunks);
    }
    pthread_mutex_lock (&pool->lock);
    pxi_item *left = take (pool, command, chunks);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (left);
}

/* ---- subtasks given back, numbers in force --------------------------------------------------- */

/* Keep the reason why a subtask was not done elsewhere. The job reports it at its end, even if it succeeds. */
static void note_why (pxi_pool *pool, pxi_item *item, const pxi_bytes *bytes)
{
    pxi_chain chain;
    if (pxi_bytes_size (bytes) == 0 || pxi_chain_decode (bytes, &chain) != PX_OK)
        return;
    for (size_t i = 0; i < chain.n_failures; i++) {
        if (chain.failures[i].code == PX_EDIFFERS)
            pxi_purity_keep (pool, item, &chain.failures[i]);
        else
            pxi_run_note (pxi_item_run (item), &chain.failures[i]);
    }
    pxi_item_run (item)->has_device_fault |= chain.has_device_fault;
    pxi_chain_fini (&chain);
}

/* Put a subtask that had left before all others that wait. */
static void wait_again (pxi_pool *pool, pxi_item *item)
{
    pxi_order_aside (item);
    item->next = pool->side.first;
    pool->side.first = item;
    if (!pool->side.last)
        pool->side.last = item;
    atomic_fetch_add (&pool->side.n, 1);
    if (pool->elsewhere && (item->is_local || pxi_item_is_unwanted (item)))
        pxi_elsewhere_cancelled (pool);
    pxi_pool_wake (pool);
    pxi_pool_tell_surplus (pool);
}

/* Let a subtask that was not done elsewhere wait again. A chunk goes back to its range instead; its item is returned,
 * to be completed. So is one with data that cannot be handed over again. */
pxi_item *pxi_away_give_back (pxi_pool *pool, const pxi_cmd_give_back *command)
{
    pxi_item *item = pxi_map_remove_pointer (&pool->exported, command->subtask);
    if (!item)
        return NULL;
    pxi_list_remove (&item->in_exported);
    note_why (pool, item, command->why);
    pxi_run_answered (pool, item, command->answer);
    if (item->request)
        pxi_reuse_begins (item);
    if (pxi_item_is_chunk (item)) {
        pxi_range_refused (item->branch->range, command->why);
        pxi_chunk_back (pool, item);
        item->next = NULL;
        return item;
    }
    item->attempts = command->attempts;
    item->crashes = command->crashes;
    if (item->is_proxied) {
        pxi_proxy_give_back (item);
        pxi_pool_tell_surplus (pool);
        return NULL;
    }
    if (pxi_item_is_handed (item)) {
        item->next = NULL;
        item->code = pxi_away_hand (pool, item);
        return item->code == PX_OK ? NULL : item;
    }
    wait_again (pool, item);
    return NULL;
}

/* Allow or forbid more subtasks of a branch to leave. The run reports the branch number in force if it has changed. */
void pxi_away_cap (pxi_pool *pool, const pxi_cmd_cap *command)
{
    int32_t number = command->number;
    pxi_open_branch *branch = pxi_map_pointer (&pool->away, command->branch);
    if (!branch)
        return;
    pxi_list *first = pxi_list_first (&branch->exported);
    bool moved = number && number != (branch->in_force ? branch->in_force : branch->number);
    if (moved && first)
        count_point (pool, PXI_LIST_ENTRY (first, pxi_item, in_exported), branch,
                     (px_job_point){.least = number, .most = number, .last = number});
    branch->in_force = number;
    bool was_capped = atomic_exchange (&branch->capped, command->capped);
    if (!command->capped && was_capped)
        pxi_pool_tell_surplus (pool);
}

/* ---- outcomes from elsewhere ----------------------------------------------------------------- */

static void add_shares (pxi_pool_run *run, const px_job_share *shares, size_t n)
{
    if (!n)
        return;
    if (!run->shares)
        run->shares = malloc (PXI_SHARES_MAX * sizeof *run->shares);
    if (run->shares)
        pxi_shares_add (run->shares, &run->n_shares, shares, n);
}

static void add_plain_share (pxi_pool_run *run, const pxi_cmd_complete *command)
{
    px_job_share one = {.peer_id = command->who.peer, .subtasks = 1, .work_ns = command->run_ns};
    static_assert (sizeof one.peer_name >= sizeof command->peer_name, "a name fits");
    memcpy (one.peer_name, command->peer_name, sizeof command->peer_name);
    add_shares (run, &one, 1);
}

static void take_failures (pxi_pool *pool, pxi_item *item, const pxi_chain *chain, px_err code)
{
    pxi_failures remote = {
        .items = chain->failures, .n = chain->n_failures, .n_dropped = chain->n_failures_dropped};
    pxi_failures_append (&item->failures, &remote, 0);
    if (!item->failures.n) {
        px_failure plain = {.code = code,
                            .task = pool->config.module->task_names[pxi_pool_task_of (pool, item)],
                            .message = px_err_text (code)};
        pxi_failures_add (&item->failures, &plain, 0);
    }
    if (item->failures.n) {
        px_failure *first = &item->failures.items[0];
        first->index = pxi_item_index (item);
        first->attempt = first->attempt ? first->attempt : item->attempts;
    }
}

static void take_value (pxi_pool *pool, pxi_item *item, pxi_cmd_complete *command)
{
    size_t size = pxi_bytes_size (command->outcome.value);
    item->is_result_packed = item->packed != NULL;
    if (item->typed && !item->packed && size != item->typed->result_size) {
        static const pxi_chain none = {0};
        item->code =
            PX_EMALFORMED; /* other code made it: do not copy it into the caller's memory */
        take_failures (pool, item, &none, item->code);
        return;
    }
    item->result_size = size;
    if (!size && item->packed)
        return;
    if (size && size <= ITEM_RESULT_INLINE) {
        memcpy (item->inline_result, pxi_bytes_data (command->outcome.value), size);
        return; /* a branch may hold many results: the bytes are freed at once */
    }
    item->result = command->outcome.value;
    command->outcome.value = NULL;
}

/* Return how many subtasks an outcome accounts for, including the subtask itself. */
static uint64_t n_accounted (const pxi_chain *chain)
{
    uint64_t n = 0;
    for (size_t i = 0; i < chain->n_shares; i++)
        n += chain->shares[i].subtasks;
    return n ? n : 1;
}

/* Return further items that end with it. */
static pxi_item *set_outcome (pxi_pool *pool, pxi_item *item, pxi_cmd_complete *command)
{
    pxi_chain chain = {0};
    pxi_pool_run *run = pxi_item_run (item);
    item->code = (px_err)command->outcome.code;
    item->attempts = command->attempts ? command->attempts : item->attempts;
    bool alone = pxi_bytes_size (command->outcome.chain) == 0 && item->code == PX_OK;
    if (alone && !command->known)
        add_plain_share (run, command);
    if (!alone && pxi_chain_decode (command->outcome.chain, &chain) == PX_OK)
        add_shares (run, chain.shares, chain.n_shares);
    item->bound = chain.bound;
    run->has_written |= chain.has_written;
    if (chain.bound)
        pxi_purity_hear_bound (pool);
    run->scheduling_ns += chain.scheduling_ns;
    merge_points (run, chain.points, chain.n_points);
    merge_requests (run, chain.requests, chain.n_requests);
    pxi_run_answered (pool, item, command->answer);
    uint64_t n = n_accounted (&chain);
    /* Known subtasks are counted first, so that those done never exceed them. */
    atomic_fetch_add (&run->n_known, n - (item->typed == NULL));
    atomic_fetch_add (&run->n_remote, n);
    if (item->code != PX_OK)
        take_failures (pool, item, &chain, item->code);
    else
        take_value (pool, item, command);
    pxi_call_hear (pool, item, &chain);
    for (size_t i = 0; item->code == PX_OK && i < chain.n_failures; i++)
        pxi_run_note (run, &chain.failures[i]);
    run->has_device_fault |= item->code == PX_OK && chain.has_device_fault;
    pxi_item *others = item->code != PX_OK ? pxi_cycle_returned (pool, item, &chain) : NULL;
    pxi_chain_fini (&chain);
    return others;
}

pxi_item *pxi_away_complete (pxi_pool *pool, pxi_cmd_complete *command)
{
    pxi_item *item = pxi_map_remove_pointer (&pool->exported, command->subtask);
    if (!item)
        return pxi_cycle_told (pool, command);
    pxi_list_remove (&item->in_exported);
    if (item->kept)
        item->kept->run_ns = command->run_ns;
    if (!item->typed && item->branch->is_step)
        memcpy (item->inline_input, &(pxi_step_times){command->run_ns, pxi_clock_ns ()},
                sizeof (pxi_step_times));
    item->next = set_outcome (pool, item, command);
    if (!command->known &&
        (command->who.peer != pool->config.peer_id || !pxi_item_is_handed (item)))
        count_point (pool, item, branch_of (pool, item), (px_job_point){.elsewhere = 1});
    if (item->is_proxied) {
        pxi_proxy_complete (item);
        return NULL;
    }
    if (pxi_item_is_chunk (item))
        pxi_chunk_ended (pool, item, &command->who);
    if (!item->typed && item->branch->calls && item->code == PX_OK && !item->result_size) {
        /* It has thrown, or its result cannot be sent. */
        item->is_result_packed = false;
        item->is_local = true;
        item->code = item->has_resources ? PX_EFAILED : PX_OK;
        if (item->code == PX_OK) {
            wait_again (pool, item);
            return NULL;
        }
    }
    if (item->binding && !item->next)
        item->next = pxi_order_arrived (pool, item);
    return item;
}

pxi_item *pxi_away_withdraw_locked (pxi_pool *pool, pxi_open_branch *branch, pxi_item *others)
{
    static const pxi_who nobody = {0};
    pxi_item *withdrawn = others;
    uint64_t id = atomic_load (&branch->id);
    if (!id)
        return others;
    for (pxi_list *link; (link = pxi_list_first (&branch->exported));) {
        pxi_item *item = PXI_LIST_ENTRY (link, pxi_item, in_exported);
        pxi_list_remove (link);
        pxi_map_remove (&pool->exported, item->subtask, NULL);
        pxi_list_remove (&item->in_request);
        item->code = PX_ECANCELLED;
        if (pxi_item_is_chunk (item))
            pxi_chunk_ended (pool, item, &nobody);
        item->next = withdrawn;
        withdrawn = item;
    }
    pxi_notice notice = PXI_NOTICE (BRANCH_CLOSED, branch_closed, id);
    notice.wait_ns = withdrawn != others ? 0 : CALM_NS; /* nobody does anything for it */
    pxi_map_remove (&pool->away, id, NULL);
    pxi_list_remove (&branch->in_away);
    atomic_store (&branch->id, 0);
    branch->offered = false;
    pxi_pool_notify (pool, &notice);
    return withdrawn;
}

/* Spawned subtasks and calls are cancelled one by one. */
static pxi_item *withdraw_singly (pxi_pool *pool, pxi_open_branch *branch, pxi_item *withdrawn)
{
    PXI_LIST_EACH_OF_SAFE (pxi_item, item, in_exported, &branch->exported) {
        if (!(item->has_resources || item->packed || branch->memoizes) ||
            !pxi_item_is_unwanted (item))
            continue;
        pxi_notice notice = PXI_NOTICE (BRANCH_CLOSED, branch_closed, item->subtask);
        if (item->packed)
            pxi_pool_notify (pool, &notice);
        pxi_away_return (pool, item);
        pxi_list_remove (&item->in_request);
        item->code = PX_ECANCELLED;
        item->next = withdrawn;
        withdrawn = item;
    }
    return withdrawn;
}

pxi_item *pxi_away_withdraw_unwanted (pxi_pool *pool, pxi_pool_run *run)
{
    pxi_item *withdrawn = NULL;
    PXI_LIST_EACH_OF_SAFE (pxi_open_branch, branch, in_away, &run->away) {
        const pxi_item *first = PXI_LIST_FIRST (pxi_item, in_exported, &branch->exported);
        if (first && pxi_item_typed (first))
            withdrawn = withdraw_singly (pool, branch, withdrawn);
        else if (first && pxi_item_is_unwanted (first) &&
                 PXI_LIST_FIND (const pxi_item, one, in_exported, &branch->exported,
                                pxi_item_is_handed (one)))
            withdrawn = pxi_away_withdraw_locked (pool, branch, withdrawn);
    }
    return withdrawn;
}

void pxi_away_withdraw (pxi_pool *pool, pxi_open_branch *branch)
{
    pthread_mutex_lock (&pool->lock);
    pxi_item *withdrawn = pxi_away_withdraw_locked (pool, branch, NULL);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
}

pxi_item *pxi_away_free_branch (pxi_pool *pool, pxi_open_branch *branch)
{
    pxi_item *withdrawn = pxi_away_withdraw_locked (pool, branch, NULL);
    pxi_bytes_release (branch->shared);
    branch->shared = NULL;
    branch->next = pool->free_branches;
    pool->free_branches = branch;
    return withdrawn;
}

void pxi_away_close (px_task *task)
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    pxi_open_branch *branch = atomic_load (&task->item->away);
    pxi_item *withdrawn = branch ? pxi_away_free_branch (pool, branch) : NULL;
    atomic_store (&task->item->away, NULL);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
}
