/* Shared results: subtasks of one task that have the same input, and whose branches have the same shared bytes, are one
 * request (PX_TASK_SHARED). The first subtask that asks computes it. Later ones wait, or get the result at once.
 *
 * A subtask that waits is handled as if it had left the process (away.c). So it holds no slot and no stack, and its
 * branch can withdraw it. If the computing subtask is cancelled, the next one that waits computes the request. If it
 * fails, all of them do.
 *
 * All this is for one job, so results are shared here that other jobs must not have (pxi_fiber_bind ()). Those
 * are forgotten when a file or setting changes that tasks have read.
 *
 * The agent asks other executors and peers, and the first subtask waits for the answer in the same way. It is then
 * given back, and computes the request, or gets the result.
 *
 * Waiting cannot deadlock unless a request asks for itself. A subtask that computes has begun, or any thread can take
 * it. Below it on its stack are only its own ancestors, which wait for it anyway. If no stack can be had, a subtask is
 * bound to its owner, which may wait for the same request. Then the request passes on to one that waits
 * (pxi_reuse_pass ()).
 *
 * Invariants: a request is in pool->requests while it is computed or known. item->request is set exactly in the item
 * that computes it. Known requests are in pool->known, and known_bytes is the sum of their sizes. The one that was used
 * longest ago is freed first.
 *
 * Threads: those of the pool and the agent's, with pool->lock. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/digest.h"
#include "base/steps.h"
#include "core/requests/name.h"
#include "exec/away.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/purity/purity.h"
#include "exec/reuse.h"
#include "exec/run.h"
#include "exec/task.h"
#include "exec/watch.h"
#include "module/files.h"
#include "module/variables/variables.h"

struct pxi_pool_request {
    pxi_request_name name;
    uint64_t variables_key;
    uint32_t version; /* of pxi_purity_version () when it was first asked for */
    uint64_t subtask; /* that has asked the agent for it; 0 = none */
    pxi_list waiting; /* items, in order of arrival */
    /* time when its item was told to compute it; 0 = the agent has not answered */
    uint64_t begun_ns;
    bool is_known, is_bound; /* bound: as in pxi_item */
    pxi_list in_known;
    size_t size;
    pxi_bytes *result; /* NULL = inline */
    uint8_t inline_result[ITEM_RESULT_INLINE] __attribute__ ((aligned (16)));
};

void pxi_reuse_begin (pxi_pool *pool, uint64_t seed)
{
    pxi_map_init (&pool->requests, EXPORTED_MAX, seed);
    pxi_list_init (&pool->known);
}

static uint64_t cost_of (const pxi_pool_request *request)
{
    return sizeof *request + (request->result ? request->size : 0);
}

/* Forget a request for which nobody waits. */
static void forget (pxi_pool *pool, pxi_pool_request *request)
{
    PXI_ASSERT (pxi_list_is_empty (&request->waiting));
    pxi_map_remove (&pool->requests, pxi_request_key (&request->name), NULL);
    pxi_list_remove (&request->in_known);
    if (request->is_known)
        pool->known_bytes -= cost_of (request);
    pxi_bytes_release (request->result);
    free (request);
}

void pxi_reuse_end (pxi_pool *pool)
{
    for (pxi_list *link; (link = pxi_list_first (&pool->known));)
        forget (pool, PXI_LIST_ENTRY (link, pxi_pool_request, in_known));
    pxi_map_fini (&pool->requests);
}

static const pxi_request_name none = {{0}}; /* what a name begins with */

/* ---- names ----------------------------------------------------------------------------------- */

/* Return the first 16 bytes of the digest of `first` and of the bytes, which are digested before if they are many. */
pxi_request_name pxi_reuse_name (const pxi_request_name *first, const void *bytes, size_t size)
{
    struct {
        pxi_request_name first;
        uint64_t size;
        uint8_t bytes[ITEM_INPUT_INLINE];
    } all = {.first = *first, .size = size};
    pxi_digest digest;
    size_t used = size;
    if (size > sizeof all.bytes) {
        pxi_digest_bytes (bytes, size, &digest);
        bytes = digest.bytes;
        used = sizeof digest.bytes;
    }
    if (used)
        memcpy (all.bytes, bytes, used);
    pxi_digest_bytes (&all, offsetof (__typeof__ (all), bytes) + used, &digest);
    pxi_request_name name;
    memcpy (&name, digest.bytes, sizeof name);
    return name;
}

/* The branches of a recursion have the same broadcast data, so the pool remembers its name. */
static pxi_request_name name_of_bytes (pxi_pool *pool, pxi_bytes *shared)
{
    pthread_mutex_lock (&pool->lock);
    pxi_request_name name = pool->name_of_named;
    const bool is_known = pool->named == shared;
    pthread_mutex_unlock (&pool->lock);
    if (is_known)
        return name;
    name = pxi_reuse_name (&none, pxi_bytes_data (shared), pxi_bytes_size (shared));
    pthread_mutex_lock (&pool->lock);
    pxi_bytes *before = pool->named;
    pool->named = pxi_bytes_acquire (shared);
    pool->name_of_named = name;
    pthread_mutex_unlock (&pool->lock);
    pxi_bytes_release (before);
    return name;
}

void pxi_reuse_name_shared (pxi_open_branch *branch)
{
    if (!branch->named)
        branch->shared_name = branch->shared
                                  ? name_of_bytes (branch->task->fiber->pool, branch->shared)
                                  : pxi_reuse_name (&none, NULL, 0);
    branch->named = true;
}

/* Add the files that travel with the program to a name, unless the agent does, which names the program of tasks without
 * a version. Return false if they cannot be read. */
static bool add_files (const pxi_pool *pool, const px_reuse_def *reuse, pxi_request_name *name)
{
    pxi_digest digest;
    pxi_files *files = pool->config.module->files;
    if (!reuse->version[0] || !files || !files->n)
        return true;
    if (!pxi_files_digest (files, &digest))
        return false;
    *name = pxi_reuse_name (name, digest.bytes, sizeof digest.bytes);
    return true;
}

/* A recursion keeps the key that it began with. Otherwise a counter of its calls would make each of them a new
 * request. */
static uint64_t key_of_variables (const pxi_open_branch *branch)
{
    const px_task *task = branch->task;
    pxi_variables *variables = task->fiber->pool->config.module->variables;
    if (task->item->owner && !task->item->typed && task->item->request &&
        task->item->task == branch->function_index)
        return task->item->request->variables_key;
    const bool is_root = !task->item->owner && !task->fiber->run->trail.n_hops;
    return variables
               ? pxi_variables_key (variables, branch->function_index, is_root && !branch->memoizes)
               : 0;
}

bool pxi_reuse_name_task (pxi_open_branch *branch)
{
    pxi_pool *pool = branch->task->fiber->pool;
    const px_reuse_def *reuse = pool->config.module->reuse_of[branch->function_index];
    pxi_reuse_name_shared (branch);
    pxi_request_name version =
        pxi_reuse_name (&branch->shared_name, reuse->version, strlen (reuse->version));
    const pxi_item *asker = branch->task->item;
    if (asker->owner ? asker->typed || !asker->request : !asker->run->is_asked)
        pxi_purity_look (pool);
    const uint64_t values_key = pool->config.values_key ^ pxi_purity_locale_key (pool);
    if (values_key)
        version = pxi_reuse_name (&version, &values_key, sizeof values_key);
    branch->variables_key = key_of_variables (branch);
    if (branch->variables_key)
        version = pxi_reuse_name (&version, &branch->variables_key, sizeof branch->variables_key);
    branch->task_name = pxi_reuse_name (&version, reuse->name, strlen (reuse->name));
    return !pool->shares_nothing && add_files (pool, reuse, &branch->task_name);
}

pxi_request_name pxi_reuse_name_root (const pxi_pool *pool, const pxi_item *root)
{
    const pxi_bytes *shared = root->run->shared;
    const char *task = pool->config.module->task_names[root->task];
    pxi_request_name name =
        pxi_reuse_name (&none, pxi_bytes_data (shared), pxi_bytes_size (shared));
    name = pxi_reuse_name (&name, task, strlen (task));
    return pxi_reuse_name (&name, root->input, root->input_size);
}

/* ---- answers (with the lock) ----------------------------------------------------------------- */

static void answer (const pxi_pool_request *request, pxi_item *item)
{
    item->code = PX_OK;
    item->bound = request->is_bound;
    item->result_size = request->size;
    item->result = pxi_bytes_acquire (request->result);
    if (!request->result)
        memcpy (item->inline_result, request->inline_result, request->size);
    atomic_fetch_add (&pxi_item_run (item)->n_remote, 1); /* done, though not here */
}

static void use (pxi_pool *pool, pxi_pool_request *request)
{
    pxi_list_remove (&request->in_known);
    pxi_list_add_last (&pool->known, &request->in_known);
}

/* Keep the result of the item that has computed the request. */
static void keep (pxi_pool *pool, pxi_pool_request *request, const pxi_item *item)
{
    request->is_known = true;
    request->is_bound = item->bound;
    request->size = item->result_size;
    request->result = pxi_bytes_acquire (item->result);
    if (!request->result)
        memcpy (request->inline_result, item->inline_result, request->size);
    pool->known_bytes += cost_of (request);
    use (pool, request);
}

static void make_room (pxi_pool *pool)
{
    for (pxi_list *link;
         pool->known_bytes > pool->config.results_size && (link = pxi_list_first (&pool->known));)
        forget (pool, PXI_LIST_ENTRY (link, pxi_pool_request, in_known));
}

/* Return the first item that waits, no longer waiting; NULL = there is none. */
static pxi_item *next_waiting (pxi_pool_request *request)
{
    pxi_list *link = pxi_list_first (&request->waiting);
    if (!link)
        return NULL;
    pxi_list_remove (link);
    return PXI_LIST_ENTRY (link, pxi_item, in_request);
}

/* ---- the agent (with the lock) --------------------------------------------------------------- */

/* Return a number for the version of a task and the files that it can read; 0 = it has no version. */
static uint64_t version_of (const pxi_pool *pool, const px_reuse_def *reuse)
{
    if (!reuse->version[0])
        return 0;
    pxi_request_name name = pxi_reuse_name (&none, reuse->version, strlen (reuse->version));
    add_files (pool, reuse, &name);
    return name.digest[0] | 1;
}

/* Ask whether others have the result. What the agent reads together goes to other peers together. */
static void tell_request (pxi_pool *pool, pxi_pool_request *request, const pxi_item *item)
{
    char step[PXI_STEP_SIZE] = "";
    request->subtask = item->subtask;
    pxi_step_name (step, pool->config.module->task_names[item->task], item->input,
                   item->input_size);
    pxi_notice notice =
        PXI_NOTICE (REQUEST, request, .subtask = item->subtask, .task = item->task,
                    .version = version_of (pool, pool->config.module->reuse_of[item->task]),
                    .shared = item->branch->shared_name.digest[0], .name = request->name);
    pxi_reuse_find_parent (item, &notice.request.parent, &notice.request.run);
    memcpy (notice.request.step, step, sizeof notice.request.step - 1);
    pxi_pool_notify (pool, &notice);
}

/* A further item waits for the request. If requests wait for each other, the core finds that
 * (core/requests/chase.c). */
static void tell_again (pxi_pool *pool, const pxi_pool_request *request, const pxi_item *item)
{
    if (!request->subtask)
        return;
    pxi_notice notice = PXI_NOTICE (REQUEST, request, .subtask = request->subtask,
                                    .task = item->task, .again = true);
    pxi_reuse_find_parent (item, &notice.request.parent, &notice.request.run);
    notice.wait_ns = CALM_NS;
    pxi_pool_notify (pool, &notice);
}

/* The item no longer computes the request, or no longer asks for it. */
static void tell_settled (pxi_pool *pool, const pxi_pool_request *request, const pxi_item *item,
                          pxi_result result)
{
    if (result == PXI_RESULT_OK && !request->begun_ns)
        return; /* the result came from the agent */
    if (result == PXI_RESULT_OK && item->bound)
        result = PXI_RESULT_FAILED; /* as other jobs cannot have it */
    pxi_note_settled settled = {
        .subtask = item->subtask, .result = result, .bound = item->code == PX_OK && item->bound};
    if (request->begun_ns)
        settled.run_ns = pxi_clock_ns () - request->begun_ns;
    if (result == PXI_RESULT_OK)
        settled.value = pxi_item_value (item);
    if (settled.value == NULL && result == PXI_RESULT_OK && item->result_size)
        settled.result = PXI_RESULT_LOST; /* out of memory */
    pxi_notice notice = {.kind = PXI_NOTE_SETTLED, .settled = settled};
    notice.wait_ns = SOON_NS;
    pxi_pool_notify (pool, &notice);
}

void pxi_reuse_find_parent (const pxi_item *item, uint64_t *parent, uint64_t *run)
{
    *run = pxi_item_run (item)->id;
    for (const px_task *at = item->owner; at; at = at->item->owner) {
        if (!at->item->request)
            continue;
        *parent = at->item->subtask;
        return;
    }
}

void pxi_reuse_begins (pxi_item *item)
{
    if (!item->request->begun_ns)
        item->request->begun_ns = pxi_clock_ns ();
}

/* Have the next item that waits compute the request. */
static void pass_on (pxi_pool *pool, pxi_pool_request *request)
{
    pxi_item *next = next_waiting (request);
    if (!next) {
        forget (pool, request);
        return;
    }
    next->request = request;
    request->begun_ns = 0;
    tell_request (pool, request, next);
}

/* Have all items that wait compute for themselves, as most tasks that fail once fail again. Return those that
 * have ended instead. */
static pxi_item *give_up (pxi_pool *pool, pxi_pool_request *request)
{
    pxi_item *ended = NULL;
    for (pxi_item *next; (next = next_waiting (request));) {
        const pxi_cmd_give_back again = {.subtask = next->subtask};
        if (pxi_away_give_back (pool, &again)) {
            next->next = ended;
            ended = next;
        }
    }
    forget (pool, request);
    return ended;
}

/* ---- how a request is computed --------------------------------------------------------------- */

/* Return the items that have got the item's result. */
static pxi_item *settle (pxi_pool *pool, pxi_item *item)
{
    pxi_item *answered = NULL;
    pxi_pool_request *request = item->request;
    item->request = NULL;
    /* If the whole run fails, this request has not failed itself: others may compute it. */
    if (item->code == PX_ECANCELLED || pxi_item_run (item)->failed.n) {
        tell_settled (pool, request, item, PXI_RESULT_LOST);
        pass_on (pool, request);
        return NULL;
    }
    if (item->code != PX_OK) {
        tell_settled (pool, request, item, PXI_RESULT_FAILED);
        return give_up (pool, request);
    }
    tell_settled (pool, request, item, PXI_RESULT_OK);
    keep (pool, request, item);
    for (pxi_item *waiting; (waiting = next_waiting (request));) {
        pxi_away_return (pool, waiting);
        answer (request, waiting);
        pxi_run_answered (pool, waiting, PX_ANSWER_MEMORY);
        waiting->next = answered;
        answered = waiting;
    }
    make_room (pool);
    return answered;
}

void pxi_reuse_settle (pxi_pool *pool, pxi_item *item)
{
    item->bound |= item->code == PX_OK && pxi_purity_is_bound (pool, item->task);
    pthread_mutex_lock (&pool->lock);
    pxi_item *answered = settle (pool, item);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (answered);
}

bool pxi_reuse_pass (pxi_pool *pool)
{
    bool any = false;
    for (pxi_item *item = pool->side.first; item; item = item->next) {
        pxi_pool_request *request = item->request;
        if (!request || pxi_list_is_empty (&request->waiting))
            continue;
        item->request = NULL;
        tell_settled (pool, request, item, PXI_RESULT_LOST);
        pass_on (pool, request);
        any = true;
    }
    return any;
}

/* ---- asking ---------------------------------------------------------------------------------- */

static bool is_computed_above (const pxi_pool_request *request, const pxi_item *item)
{
    const px_task *at = item->owner;
    while (at && at->item->request != request)
        at = at->item->owner;
    return at != NULL;
}

/* The steps are named up to the task that computes the request. */
static void fail_cycle (const pxi_pool *pool, const pxi_pool_request *request, pxi_item *item)
{
    char name[PX_TASK_NAME_SIZE], message[sizeof PXI_STEPS_SELF + PXI_STEPS_SIZE];
    char steps[PXI_STEPS_SIZE] = "";
    const pxi_item *at = item;
    pxi_cycle_add (pool, item, steps);
    while (at->request != request) {
        at = at->owner->item;
        pxi_cycle_add (pool, at, steps);
    }
    snprintf (message, sizeof message, PXI_STEPS_SELF "%s", steps);
    pxi_pool_name_task (pool, item, name);
    item->code = PX_EFAILED;
    const px_failure failure = {.code = PX_ECYCLE,
                                .index = item->index,
                                .task = name,
                                .peer = pool->config.peer_name,
                                .message = message};
    pxi_failures_add (&item->failures, &failure, 0);
}

/* Have the item wait until the agent has answered whether others have the result. False = out of memory: it shares
 * nothing. */
static bool begin (pxi_pool *pool, const pxi_request_name *name, pxi_item *item)
{
    pxi_pool_request *request = calloc (1, sizeof *request);
    if (!request || !pxi_map_put_pointer (&pool->requests, pxi_request_key (name), request)) {
        free (request);
        return false;
    }
    request->name = *name;
    request->version = pxi_purity_version (pool);
    request->variables_key = item->branch->variables_key;
    pxi_list_init (&request->waiting);
    pxi_list_init (&request->in_known);
    item->request = request;
    if (!pxi_away_wait (pool, item)) {
        item->request = NULL;
        forget (pool, request);
        return false;
    }
    tell_request (pool, request, item);
    return true;
}

static bool ask (pxi_pool *pool, const pxi_request_name *name, pxi_item *item)
{
    pxi_pool_request *request = pxi_map_pointer (&pool->requests, pxi_request_key (name));
    if (atomic_load (&pxi_item_run (item)->stopped))
        return false; /* nobody would withdraw it */
    if (request && request->is_known && request->is_bound &&
        request->version != pxi_purity_version (pool)) {
        forget (pool, request);
        request = NULL;
    }
    if (!request)
        return begin (pool, name, item);
    if (!pxi_same_request (&request->name, name))
        return false;
    if (request->is_known) {
        use (pool, request);
        answer (request, item);
        pxi_run_answered (pool, item, PX_ANSWER_MEMORY);
    } else if (is_computed_above (request, item)) {
        fail_cycle (pool, request, item);
    } else {
        if (!pxi_away_wait (pool, item))
            return false;
        pxi_list_add_last (&request->waiting, &item->in_request);
        tell_again (pool, request, item);
        return true;
    }
    pxi_item_push_done (&item->branch->done, item); /* its owner runs, so nobody has to be woken */
    return true;
}

bool pxi_reuse_ask (pxi_pool *pool, pxi_item *item)
{
    /* The input of a call has pointers. Its key is already part of the branch's name. */
    pxi_request_name name = pxi_reuse_name (&item->branch->task_name, item->input,
                                            item->branch->memoizes ? 0 : item->input_size);
    pthread_mutex_lock (&pool->lock);
    bool is_answered = ask (pool, &name, item);
    pthread_mutex_unlock (&pool->lock);
    return is_answered;
}
