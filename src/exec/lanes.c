/* Each thread of a pool notes its work in the table of base/activity.h.
 *
 * A thread adds to its lane when it has read the clock anyway: when a fiber begins, resumes or leaves, after as many
 * plain calls as run.c has it count, and around the tasks that are timed. Subtasks are counted by branch. So neither
 * px_spawn () nor px_branch_add () has anything to do with this. */
#include "exec/lanes.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "exec/pool.h"
#include "exec/run.h"

/* Tasks above the present one whose branches are looked at, and branches at most. Others count when they close. */
enum { OWNERS_MAX = 16, BRANCHES_MAX = 16 };

void pxi_lanes_begin (pxi_thread *thread)
{
    const pxi_executor_config *config = &thread->pool->config;
    if (!config->activity || thread->number >= config->n_lanes)
        return;
    thread->pen.lane = &config->activity->lanes[thread->number];
    atomic_store (&thread->pen.lane->is_used, 1);
}

void pxi_lanes_show_input (pxi_lane *lane, const pxi_item *item)
{
    uint64_t words[PXI_INPUT_WORDS] = {0};
    const size_t size = item->input_size < sizeof words ? item->input_size : sizeof words;
    memcpy (words, size ? item->input : "", size);
    for (size_t i = 0; i * sizeof *words < size; i++)
        atomic_store_explicit (&lane->input[i], words[i], memory_order_relaxed);
    atomic_store_explicit (&lane->input_size, size, memory_order_relaxed);
}

/* Spawned subtasks name their function, which is looked up only if it changes. */
static void set_kind (pxi_thread *thread, const pxi_item *item)
{
    const px_typed_task *typed = item->typed;
    if (!typed || typed != thread->kind_typed)
        thread->kind = pxi_pool_task_of (thread->pool, item);
    thread->kind_typed = typed;
}

void pxi_lanes_resumed (pxi_thread *thread)
{
    const pxi_fiber *fiber = thread->current;
    if (!thread->pen.lane)
        return;
    const pxi_item *item = fiber->task ? fiber->task->item : fiber->item;
    set_kind (thread, item);
    pxi_lanes_show (thread, item, false);
    pxi_pen_runs (&thread->pen, thread->kind, thread->began_ns);
}

void pxi_lanes_left (pxi_thread *thread, const pxi_fiber *fiber)
{
    if (!thread->pen.lane)
        return;
    pxi_lanes_count (thread, fiber->task);
    pxi_pen_rests (&thread->pen);
}

void pxi_lanes_looked (pxi_fiber *fiber, const pxi_item *ended)
{
    pxi_thread *thread = fiber->thread;
    if (!thread->pen.lane)
        return;
    set_kind (thread, ended);
    pxi_lanes_count (thread, fiber->task);
}

static void add_tally (pxi_thread *thread)
{
    pxi_kind_count *count = pxi_pen_kind (&thread->pen, thread->tally_kind);
    if (count && thread->tally_known) {
        pxi_count_add (&count->known, thread->tally_known);
        pxi_count_add (&count->done, thread->tally_done);
    }
    thread->tally_known = thread->tally_done = 0;
}

void pxi_lanes_spent (pxi_thread *thread, uint64_t now_ns, uint64_t n_done)
{
    add_tally (thread);
    uint64_t spent_ns = now_ns - thread->began_ns;
    pxi_kind_count *count =
        thread->kind_typed && n_done ? pxi_pen_kind (&thread->pen, thread->kind) : NULL;
    pxi_pen_spent (&thread->pen, thread->kind, thread->began_ns, now_ns, n_done);
    pxi_pen_runs (&thread->pen, thread->kind, now_ns);
    if (!count)
        return;
    /* Spawned subtasks have no branch. Those since the last look count as what the look has found. */
    pxi_count_add (&count->known, n_done);
    pxi_count_add (&count->done, n_done);
    pxi_count_add (&count->n_timed, n_done);
    pxi_count_add (&count->timed_ns, spent_ns);
}

uint64_t pxi_lanes_time (pxi_fiber *fiber, const pxi_item *item, bool in_place)
{
    pxi_thread *thread = fiber->thread;
    uint64_t now_ns = pxi_clock_ns ();
    if (thread->pen.lane && in_place) {
        pxi_run_account (thread, fiber->run, now_ns);
        pxi_lanes_count (thread, item->owner);
        set_kind (thread, item);
        pxi_pen_runs (&thread->pen, thread->kind, now_ns);
    }
    return now_ns;
}

void pxi_lanes_timed (const pxi_thread *thread, const pxi_item *item, uint64_t took_ns)
{
    pxi_kind_count *count = pxi_pen_kind (&thread->pen, pxi_pool_task_of (thread->pool, item));
    if (!count || item->typed)
        return;
    pxi_count_add (&count->n_timed, 1);
    pxi_count_add (&count->timed_ns, took_ns);
}

/* ---- branches ----------------------------------------------------------------------------------- */

void pxi_lanes_count_branch (const pxi_thread *thread, pxi_open_branch *branch)
{
    pxi_kind_count *count = pxi_pen_kind (&thread->pen, branch->function_index);
    uint64_t known = branch->n_added > branch->n_expected ? branch->n_added : branch->n_expected;
    if (!count)
        return;
    known = known > branch->n_done ? known : branch->n_done; /* a range does not add its chunks */
    pxi_count_add (&count->known, known - branch->told_known);
    pxi_count_add (&count->done, branch->n_done - branch->told_done);
    branch->told_known = known;
    branch->told_done = branch->n_done;
}

void pxi_lanes_count_closed (pxi_thread *thread, pxi_open_branch *branch)
{
    add_tally (thread);
    thread->tally_kind = branch->function_index;
    pxi_lanes_count_branch (thread, branch);
}

/* Only tasks on the stack of the present fiber belong to this thread. */
void pxi_lanes_count (const pxi_thread *thread, const px_task *task)
{
    const pxi_fiber *fiber = task ? task->fiber : NULL;
    uint32_t n_branches = 0;
    for (uint32_t i = 0; task && task->fiber == fiber && i < OWNERS_MAX; i++) {
        pxi_open_branch *branch = task->item->busy & BUSY_SET ? task->branches : NULL;
        for (; branch && n_branches < BRANCHES_MAX; branch = branch->next, n_branches++)
            pxi_lanes_count_branch (thread, branch);
        task = task->item->owner;
    }
}

/* ---- rare things -------------------------------------------------------------------------------- */

void pxi_lanes_failed (const px_task *task, uint32_t attempt, uint64_t number, const char *summary,
                       const char *message)
{
    const pxi_thread *thread = task->fiber->thread;
    pxi_activity *table = thread->pool->config.activity;
    uint32_t kind = pxi_pool_task_of (thread->pool, task->item);
    pxi_kind_count *count = pxi_pen_kind (&thread->pen, kind);
    if (!table)
        return;
    if (count)
        pxi_count_add (&count->failed, 1);
    if (!message || atomic_exchange (&table->is_written, 1))
        return;
    uint32_t n = atomic_load (&table->n_mishaps);
    pxi_mishap *mishap = &table->mishaps[n % PXI_MISHAPS_MAX];
    atomic_store (&mishap->at_ms, 0); /* not to be read meanwhile */
    atomic_store (&mishap->task, kind);
    atomic_store (&mishap->attempt, attempt);
    atomic_store (&mishap->number, number);
    snprintf (mishap->summary, sizeof mishap->summary, "%s", summary ? summary : "");
    snprintf (mishap->text, sizeof mishap->text, "%s", message);
    atomic_store (&mishap->at_ms, pxi_clock_ns () / PXI_MS);
    atomic_store (&table->n_mishaps, n + 1);
    atomic_store (&table->is_written, 0);
}

void pxi_lanes_number (const pxi_pool *pool, const char *name, int32_t number)
{
    pxi_activity *table = pool->config.activity;
    uint32_t i = 0, n = table ? atomic_load (&table->n_numbers) : 0;
    if (!table || !*name || n > PXI_NUMBERS_MAX)
        return;
    while (i < n && strncmp (table->numbers[i].name, name, PXI_NUMBER_NAME_SIZE) != 0)
        i++;
    if (i == PXI_NUMBERS_MAX)
        return;
    if (i == n)
        snprintf (table->numbers[i].name, PXI_NUMBER_NAME_SIZE, "%s", name);
    atomic_store (&table->numbers[i].number, number);
    if (i == n)
        atomic_store (&table->n_numbers, n + 1);
}
