/* The library's side of calls: packing them when they leave, their exceptions, and roots that use the
 * submitter's memory. */
#include "exec/call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/print.h"
#include "base/sized.h"
#include "exec/broadcast.h"
#include "exec/notes.h"
#include "exec/pool.h"
#include "exec/run.h"
#include "exec/task.h"
#include "module/places.h"
#include "module/variables/variables.h"

__thread px_call_stack *px_call_stack_of_thread;

px_call_stack *px_call_stack_now (void)
{
    return px_call_stack_of_thread;
}

int px_is_address (uint64_t number)
{
    unsigned char is_resident;
    const int error = errno;
    const uint64_t page = number & -(uint64_t)sysconf (_SC_PAGESIZE);
    const bool is_mapped =
        !(number >> 48) && mincore ((void *)(uintptr_t)page, 1, &is_resident) == 0;
    errno = error;
    return is_mapped;
}

/* ---- spawned calls --------------------------------------------------------------------------- */

const px_call_def *pxi_call_of (const pxi_pool *pool, const px_typed_task *typed)
{
    const pxi_module *module = pool->config.module;
    const int64_t index = module->n_calls ? pxi_pool_task_index (pool, typed->function) : -1;
    return index >= 0 ? module->call_of[index] : NULL;
}

const void *px_call_newest (px_task *task)
{
    const pxi_item *item = pxi_task_spawned (task);
    if (!item || item->typed->result_size)
        return NULL;
    const px_call_def *def = pxi_call_of (task->fiber->pool, item->typed);
    return def && def->pack ? pxi_item_input (item) : NULL;
}

uint64_t *px_call_item (px_task *task)
{
    pxi_pool_run *run = task->fiber->run;
    return !task->item->owner && run->attempt > 1 ? &run->loop_item : NULL;
}

void px_call_place (const px_task *task, const px_typed_task *typed, const char *file, int line)
{
    const pxi_pool *pool = task->fiber->pool;
    pxi_places *places = pool->config.module->places;
    const int64_t index = places && file ? pxi_pool_task_index (pool, typed->function) : -1;
    if (index >= 0)
        pxi_places_add (places, (uint32_t)index, file, line);
}

void px_spawn_cancel (px_task *task, const px_subtask *subtask)
{
    pxi_place *place = (pxi_place *)((uintptr_t)subtask->item & ~(uintptr_t)1); /* see spawn.c */
    if (!place)
        return;
    atomic_store (&place->item.cancelled, true);
    pxi_run_cancelled (task->fiber->pool, task->fiber->run);
}

/* The call that this thread is packing. */
struct packed_call {
    const pxi_module *module; /* NULL = none */
    uint32_t task;
};
static _Thread_local struct packed_call packed_call __attribute__ ((tls_model ("initial-exec")));

bool pxi_call_reaches (const void *function)
{
    const pxi_thread *thread = pxi_thread_self ();
    if (packed_call.module)
        pxi_variables_reach (packed_call.module->variables, packed_call.task, function);
    else if (thread && thread->pool->config.module->variables)
        pxi_variables_reach (thread->pool->config.module->variables, PXI_ALL_CALLS, function);
    return packed_call.module || thread;
}

static const char *pack_call (const pxi_pool *pool, const pxi_item *item, px_packing *to)
{
    packed_call.module = pool->config.module;
    packed_call.task = pxi_pool_task_of (pool, item);
    const char *why = pxi_call_of (pool, pxi_item_typed (item))->pack (pxi_item_input (item), to);
    packed_call.module = NULL;
    return why;
}

typedef struct packing {
    px_packing base;
    const pxi_pool *pool;
    bool may_take_long; /* the pool's lock is not held */
    bool is_too_large, is_postponed;
    pxi_bytes *bytes[2]; /* the input, and the broadcast data */
} packing;

static void *reserve (px_packing *base, int is_broadcast, size_t size)
{
    packing *to = (packing *)base;
    pxi_bytes **bytes = &to->bytes[is_broadcast != 0];
    pxi_bytes_release (*bytes);
    *bytes = NULL;
    if (size <= to->pool->config.input_size_max)
        *bytes = pxi_bytes_new (size);
    else if (!is_broadcast || !pxi_broadcast_is_large (to->pool, size))
        to->is_too_large = true;
    else if (to->may_take_long)
        *bytes = pxi_broadcast_reserve (size);
    else
        to->is_postponed = true;
    return pxi_bytes_data (*bytes);
}

static const char *pack_arrays (const pxi_item *item, px_packing *to)
{
    const size_t size = pxi_arrays_size (pxi_item_input (item), item->typed->input_size);
    void *bytes = size ? to->reserve (to, 0, size) : NULL;
    if (bytes)
        pxi_arrays_pack (pxi_item_input (item), item->typed->input_size, bytes);
    return bytes ? NULL : size ? "its input is too large" : PXI_ARRAYS_MISPLACED;
}

void pxi_call_keep_here (pxi_pool *pool, pxi_item *item, const char *why, bool is_too_large)
{
    char name[PX_TASK_NAME_SIZE], message[PXI_TEXT_MAX];
    item->is_local = true;
    if (item->has_resources) { /* its owner is spawning it */
        px_task_fail_at (
            item->owner, "", 0,
            "a call that reserves resources (CPUs, GPUs or memory) must be serializable, but %s%s",
            why, is_too_large ? ": " PXI_INPUT_RAISED : "");
        return;
    }
    pxi_pool_name_task (pool, item, name);
    pxi_format (message, sizeof message,
                PXI_NOTE_WARNS "a call could not be sent to other hosts, so it ran locally: %s%s",
                why, is_too_large ? ": " PXI_INPUT_RAISED : "");
    pxi_run_note (pxi_item_run (item), &(px_failure){.code = is_too_large ? PX_ETOOBIG : PX_EINVAL,
                                                     .task = name,
                                                     .peer = pool->config.peer_name,
                                                     .message = message});
}

/* Keep the packed bytes, in case the call is given back and leaves again. Return false if there are none. */
static bool keep_packed (pxi_pool *pool, pxi_item *item, pxi_open_branch *branch, packing *packed,
                         const char *why)
{
    if (why || !packed->bytes[0]) {
        if (!packed->is_postponed)
            pxi_call_keep_here (pool, item, why ? why : "it has no input", packed->is_too_large);
        pxi_bytes_release_all (packed->bytes, 2);
        return false;
    }
    item->packed = packed->bytes[0];
    atomic_store (&pxi_item_run (item)->has_calls, true);
    if (branch->shared) {
        pxi_bytes_release (packed->bytes[1]);
    } else if (packed->bytes[1]) {
        branch->shared = packed->bytes[1];
        branch->shared_key = packed->base.broadcast_key;
        branch->shared_told = false;
    }
    return true;
}

bool pxi_call_pack (pxi_pool *pool, pxi_item *item, pxi_open_branch *branch, bool *is_postponed)
{
    const px_call_def *def = pxi_call_of (pool, pxi_item_typed (item));
    if (!def || item->packed)
        return true;
    packing to = {.base = {branch->shared_key, reserve}, .pool = pool};
    const char *why = def->pack ? pack_call (pool, item, &to.base) : pack_arrays (item, &to.base);
    *is_postponed = to.is_postponed;
    return keep_packed (pool, item, branch, &to, why);
}

pxi_bytes *pxi_call_preview (const pxi_pool *pool, const pxi_item *item)
{
    packing to = {.base = {PX_BROADCAST_KNOWN, reserve}, .pool = pool};
    const px_call_def *def = pxi_call_of (pool, pxi_item_typed (item));
    const char *why = def->pack ? pack_call (pool, item, &to.base) : pack_arrays (item, &to.base);
    pxi_bytes_release (to.bytes[1]);
    if (why)
        pxi_bytes_release (to.bytes[0]);
    return why ? NULL : to.bytes[0];
}

void pxi_call_pack_large (pxi_pool *pool, pxi_item *item)
{
    packing to = {.base = {0, reserve}, .pool = pool, .may_take_long = true};
    pthread_mutex_unlock (&pool->lock);
    const char *why = pack_call (pool, item, &to.base);
    if (!why)
        pxi_broadcast_finish (to.bytes[1], NULL, NULL); /* its file has all its memory already */
    pthread_mutex_lock (&pool->lock);
    /* Meanwhile the owner may have closed the branch, or another call may have given it data. */
    pxi_open_branch *branch = item->typed ? atomic_load (&item->owner->item->away) : item->branch;
    if (why || (branch && !branch->shared))
        keep_packed (pool, item, branch, &to, why);
    else
        pxi_bytes_release_all (to.bytes, 2);
}

px_err pxi_call_unpack (px_task *task, const pxi_item *item, void *result)
{
    const px_call_def *def = pxi_call_of (task->fiber->pool, item->typed);
    const void *bytes = item->result ? pxi_bytes_data (item->result) : item->inline_result;
    const size_t size = item->typed->result_size;
    if (def->pack && item->result_size)
        def->unpack (pxi_item_input (item), bytes, item->result_size);
    else if (def->pack && item->result)
        def->unpack_thrown (pxi_item_input (item), bytes, pxi_bytes_size (item->result));
    if (def->pack || !result)
        return PX_OK;
    if (pxi_arrays_view (result, size, bytes, item->result_size))
        return pxi_arrays_own (result, size);
    return px_task_fail_at (task, "", 0,
                            "the result of task '%s' is malformed: check that all hosts run the "
                            "same build of the program",
                            item->typed->name);
}

void pxi_call_drop (const pxi_pool *pool, pxi_item *item)
{
    if (item->code == PX_OK && item->result_size && !item->is_result_packed &&
        pxi_call_of (pool, item->typed))
        pxi_arrays_free (item->result ? pxi_bytes_data (item->result) : item->inline_result,
                         item->result_size);
}

/* ---- exceptions ------------------------------------------------------------------------------ */

int px_call_is_remote (const px_task *task, const px_typed_task *typed)
{
    return task->fiber->run->trail.n_hops && pxi_call_of (task->fiber->pool, typed);
}

void px_call_threw (px_task *task, const void *bytes, size_t size)
{
    pxi_pool_run *run = task->fiber->run;
    if (!task->item->owner && !run->thrown && size <= PX_THROWN_SIZE_MAX)
        run->thrown = pxi_bytes_copy (bytes, size);
}

void px_call_set_note (px_task *task, const void *bytes, size_t size)
{
    pxi_trouble *trouble = pxi_task_trouble (task);
    if (!trouble)
        return;
    pxi_bytes_release (trouble->note);
    trouble->note = size ? pxi_bytes_copy (bytes, size) : NULL;
}

const void *px_call_note (const px_task *task, size_t *size)
{
    const pxi_bytes *note =
        (task->item->busy & BUSY_SET) && task->trouble ? task->trouble->note : NULL;
    *size = pxi_bytes_size (note);
    return pxi_bytes_data (note);
}

/* Return the definition of a packed call that can take an exception; NULL = the item is none. A memoized call has a
 * function of its own, which stores its result. */
static const px_call_def *rerunnable (const pxi_pool *pool, const pxi_item *item)
{
    const px_call_def *def = item->packed && !pxi_item_memoizes (item)
                                 ? pxi_call_of (pool, pxi_item_typed (item))
                                 : NULL;
    return def && PXI_HAS (def, rerun) && def->rerun ? def : NULL;
}

void *px_call_state (px_task *task, void *(*make) (void), void (*release) (void *state))
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    if (!pool->call_state) {
        pool->call_state = make ();
        pool->release_call_state = release;
    }
    void *state = pool->call_state;
    pthread_mutex_unlock (&pool->lock);
    return state;
}

/* ---- repeats --------------------------------------------------------------------------------- */

/* A call that comes back without a value runs again, with a subtree that stays here. If its caller then throws, too,
 * the next master repeats both, which is quadratic in a deep tree. So outcomes count the repeats below them. At the
 * limit, a run gives up instead: it cancels itself, and returns no value. So do the runs above it, up to one that
 * nobody else can repeat. The result of a run that gave up is never used, whatever its handlers have done. */
enum { REPEATS_MAX = 2 };

void pxi_call_hear (const pxi_pool *pool, pxi_item *item, const pxi_chain *chain)
{
    pxi_repeats *repeats = &pxi_item_run (item)->repeats;
    const uint32_t n = chain->n_repeats < REPEATS_MAX ? chain->n_repeats : REPEATS_MAX;
    if (n > repeats->n_below)
        repeats->n_below = n;
    if (item->code != PX_OK || item->result_size || !item->packed)
        return;
    if (n == REPEATS_MAX)
        repeats->is_spent = true;
    if (chain->thrown_size && rerunnable (pool, item))
        item->result = pxi_bytes_copy (chain->thrown, chain->thrown_size);
}

/* Return false if the run's master could not repeat it: it has none, its root is no call, or it has a reservation. */
static bool give_up (px_task *task)
{
    pxi_pool_run *run = task->fiber->run;
    const pxi_module *module = task->fiber->pool->config.module;
    pxi_item *root = task->item;
    while (root->owner)
        root = root->owner->item;
    const px_call_def *def = module->n_calls ? module->call_of[root->task] : NULL;
    if (!run->trail.n_hops || run->granted.cpus || !def || !def->pack)
        return false;
    run->repeats.has_given_up = true;
    atomic_store (&root->cancelled, true);
    pxi_run_cancelled (task->fiber->pool, run);
    return true;
}

void pxi_call_end_root (pxi_item *root)
{
    pxi_pool_run *run = root->run;
    if (!run->repeats.has_given_up || root->code != PX_ECANCELLED || atomic_load (&run->stopped))
        return;
    root->code = PX_OK;
    pxi_failures_fini (&root->failures);
    pxi_bytes_release (run->thrown);
    run->thrown = NULL;
}

bool pxi_call_is_repeated (const pxi_item *item)
{
    if (!pxi_item_run (item)->repeats.n_running)
        return false;
    const px_task *at = item->owner;
    while (at && !at->item->repeats)
        at = at->item->owner;
    return at != NULL;
}

/* Subtasks are not counted on the fast path. But a spawn leaves its type in the free place of the row. */
static px_err call_and_watch (px_task *task, px_root_fn *function, void *context)
{
    pxi_item *item = task->item;
    const pxi_place *newest = task->fiber->newest;
    const uint64_t had_branched = item->busy & BUSY_BRANCHED;
    item->busy &= ~had_branched;
    if (newest->after)
        newest->after->item.typed = NULL;
    const px_err code = function (task, context);
    if ((newest->after && newest->after->item.typed) || (item->busy & BUSY_BRANCHED) ||
        ((item->busy & BUSY_SET) && task->trouble && task->trouble->has_asyncs))
        task->fiber->run->repeats.has_subtree = true;
    item->busy |= had_branched;
    return code;
}

px_err px_call_repeat (px_task *task, px_root_fn *function, void *context)
{
    pxi_repeats *repeats = &task->fiber->run->repeats;
    if (pxi_task_is_cancelled (task) || (repeats->is_spent && give_up (task)))
        return PX_ECANCELLED;
    const bool is_nested = atomic_exchange (&task->item->repeats, true);
    repeats->n_running++;
    const px_err code = call_and_watch (task, function, context);
    repeats->n_running--;
    task->item->repeats = is_nested;
    return code;
}

static px_err run_typed (px_task *task, void *context)
{
    return task->item->branch->calls->typed (task, task->item->input, NULL);
}

px_err pxi_call_rerun (px_task *task)
{
    const pxi_item *item = task->item;
    const px_call_def *def = rerunnable (task->fiber->pool, item);
    if (def && item->result)
        def->unpack_thrown (item->input, pxi_bytes_data (item->result),
                            pxi_bytes_size (item->result));
    return def ? def->rerun (task, item->input, NULL) : px_call_repeat (task, run_typed, NULL);
}

/* ---- local roots ----------------------------------------------------------------------------- */

void pxi_local_root_offer (const pxi_module *module, pxi_local_root *root)
{
    pxi_local_roots *all = module->roots;
    pthread_mutex_lock (&all->lock);
    pxi_list_add_last (&all->waiting, &root->in_module);
    pthread_mutex_unlock (&all->lock);
}

void pxi_local_root_withdraw (const pxi_module *module, pxi_local_root *root)
{
    pxi_local_roots *all = module->roots;
    pthread_mutex_lock (&all->lock);
    pxi_list_remove (&root->in_module);
    while (root->is_running)
        pthread_cond_wait (&all->returned, &all->lock);
    pthread_mutex_unlock (&all->lock);
}

/* The input may come from any peer, so it is compared with the waiting roots, and never followed. */
int px_call_is_root (px_task *task, const void *input, size_t input_size, px_err *code)
{
    pxi_local_roots *all = task->fiber->pool->config.module->roots;
    uintptr_t address;
    if (!all || input_size != sizeof address || task->item->owner || task->fiber->run->trail.n_hops)
        return 0;
    memcpy (&address, input, sizeof address);
    pthread_mutex_lock (&all->lock);
    pxi_local_root *root =
        PXI_LIST_FIND (pxi_local_root, one, in_module, &all->waiting, (uintptr_t)one == address);
    if (root) {
        pxi_list_remove (&root->in_module);
        root->is_running = true;
    }
    pthread_mutex_unlock (&all->lock);
    if (!root)
        return 0;
    *code = root->function (task, root->context);
    pthread_mutex_lock (&all->lock);
    root->is_running = false;
    pthread_cond_broadcast (&all->returned);
    pthread_mutex_unlock (&all->lock);
    return 1;
}
