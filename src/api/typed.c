/* Typed calls. In a task they are those of branch.h. From outside of all tasks, a map or a sum is a job. Its root is
 * the typed task itself, and px_root_typed () recognises the input: an order, with the items and the shared
 * bytes of a map behind it. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/resources.h>

#include "api/job.h"
#include "api/peer.h"
#include "exec/call.h"
#include "exec/convenience.h"
#include "module/registry.h"
#include "module/variables/variables.h"

#define ORDER_MARK UINT64_C (0x7265646f207870ff)

/* ORDER_REQUIRING has a px_resources in place of the shared bytes. ORDER_LOCAL has the address of a pxi_local_root as
 * its `begin`. */
typedef enum order_kind { ORDER_MAP = 1, ORDER_SUM, ORDER_REQUIRING, ORDER_LOCAL } order_kind;

typedef struct order {
    uint64_t mark;
    uint32_t kind, number;
    uint64_t begin, end; /* of a map: the size of its shared bytes, and the number of items */
} order;

_Static_assert(sizeof (order) % 16 == 0, "items are as aligned as the input");

static px_err run (px_where from, const px_typed_task *typed, const void *input, size_t input_size,
                   void *result, size_t result_size)
{
    char name[2 * PX_NAME_SIZE_MAX + 2];
    snprintf (name, sizeof name, "%s.%s", from.module, typed->name);
    return px_job_run (from.peer, name, input, input_size, result, result_size, NULL);
}

/* Return `err`. A call from outside of all tasks also logs the reason, as px_job_run () does. */
static px_err refuse (px_where from, const px_typed_task *typed, px_err err, const char *reason)
{
    return from.task ? err : pxi_job_refuse (from.peer, typed->name, err, reason, NULL);
}

/* ---- calls ------------------------------------------------------------------------------------ */

/* Return the peer's module if it has this task as a call; else NULL. */
static const pxi_module *module_of_call (px_peer *peer, const char *name,
                                         const px_typed_task *typed)
{
    const pxi_module *module =
        peer ? pxi_registry_find (pxi_agent_registry (peer->agent), name) : NULL;
    const int32_t index = module && module->n_calls ? pxi_module_task (module, typed->name) : -1;
    return index >= 0 && module->call_of[index] ? module : NULL;
}

/* A cancelled job has its outcome before its root has returned. */
px_err px_call_root (px_peer *peer, const char *name, const px_typed_task *typed,
                     px_root_fn *function, void *context, char *why)
{
    char task[PX_TASK_NAME_SIZE];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    const pxi_module *module = module_of_call (peer, name, typed);
    pxi_local_root root = {.function = function, .context = context};
    const uintptr_t address = (uintptr_t)&root;
    if (!module || pxi_agent_configuration (peer->agent)->executor ||
        !pxi_agent_is_here (peer->agent))
        return pxi_job_refuse (
            peer, typed->name, PX_ESTATE,
            "this call needs a peer that was opened by this process, with px_peer_options.module "
            "set to the program's module and px_peer_options.executor unset",
            why);
    snprintf (task, sizeof task, "%s.%s", name, typed->name);
    options.why = why;
    pxi_local_root_offer (module, &root);
    const px_err err = px_job_run (peer, task, &address, sizeof address, NULL, 0, &options);
    pxi_local_root_withdraw (module, &root);
    return err;
}

void px_call_reaches (px_peer *peer, const void *function)
{
    if (pxi_call_reaches (function) || !peer || !pxi_agent_is_here (peer->agent))
        return;
    const pxi_registry *registry = pxi_agent_registry (peer->agent);
    for (uint32_t i = 0; i < pxi_registry_size (registry); i++) {
        if (pxi_registry_at (registry, i)->variables)
            pxi_variables_reach (pxi_registry_at (registry, i)->variables, PXI_ALL_CALLS, function);
    }
}

/* The operands of PX_RUN () or PX_MAP () of a task with arrays. */
typedef struct with_arrays {
    const px_typed_task *typed;
    const void *items;
    size_t n;
    void *results;
    const px_resources *each; /* NULL = none */
} with_arrays;

static px_err map_arrays (px_task *task, void *context)
{
    const with_arrays *all = context;
    PX_TRY (px_task_require (task, all->each));
    return all->n == 1 && !all->each
               ? all->typed->typed (task, all->items, all->results)
               : pxi_arrays_map (task, all->typed, all->items, all->n, all->results);
}

px_err px_run_typed (px_where from, const px_typed_task *typed, const void *input, void *result)
{
    if (result && module_of_call (from.peer, from.module, typed))
        return px_call_root (from.peer, from.module, typed, map_arrays,
                             &(with_arrays){typed, input, 1, result, NULL}, NULL);
    return run (from, typed, input, typed->input_size, result, typed->result_size);
}

/* ---- padding ---------------------------------------------------------------------------------- */

/* Return whether values of this type have padding. Ones are valid values of every type without pointers. */
static bool has_padding (px_clear_fn *clear, size_t size, void *room)
{
    memset (room, 1, size);
    clear (room);
    return memchr (room, 0, size) != NULL;
}

static void clear_all (px_clear_fn *clear, char *items, size_t item_size, size_t n_items)
{
    for (size_t i = 0; i < n_items; i++)
        clear (items + i * item_size);
}

/* ---- map -------------------------------------------------------------------------------------- */

/* Send copies of the items if their type has padding: equal items must be equal bytes. */
static px_err map_in_task (px_task *task, const px_typed_task *typed, px_clear_fn *clear,
                           pxi_mapping all)
{
    size_t size = typed->input_size;
    max_align_t small[8];
    char *copy = size <= sizeof small ? (char *)small : malloc (size);
    bool padded = copy && has_padding (clear, size, copy);
    if (copy != (char *)small)
        free (copy);
    if (!copy)
        return PX_ENOMEM;
    if (!padded)
        return pxi_map_shared (task, typed->name, typed->function, &all);
    copy = malloc (size * all.n_items);
    if (!copy)
        return PX_ENOMEM;
    all.items = memcpy (copy, all.items, size * all.n_items);
    clear_all (clear, copy, size, all.n_items);
    px_err err = pxi_map_shared (task, typed->name, typed->function, &all);
    free (copy);
    return err;
}

typedef struct local_map {
    const px_typed_task *typed;
    px_clear_fn *clear;
    const pxi_mapping *all;
} local_map;

static px_err map_locally (px_task *task, void *context)
{
    const local_map *map = context;
    return map_in_task (task, map->typed, map->clear, *map->all);
}

/* Return the module if the root of a map can read the broadcast data where it is, and has to; else NULL. */
static const pxi_module *module_for_large (px_where from, const pxi_mapping *all, size_t root_size)
{
    if (!from.peer || !all->shared_size || !pxi_agent_is_here (from.peer->agent))
        return NULL;
    pxi_agent *agent = from.peer->agent;
    const pxi_agent_config *config = pxi_agent_configuration (agent);
    const pxi_module *module = pxi_registry_find (pxi_agent_registry (agent), from.module);
    return root_size > config->input_size_max && pxi_agent_has_broadcasts (agent) &&
                   !config->executor && module && module->roots
               ? module
               : NULL;
}

/* The order is padded, because an input of the task's own size would be taken for an item. */
static px_err map_in_place (px_where from, const pxi_module *module, local_map *map)
{
    pxi_local_root root = {.function = map_locally, .context = map};
    const order orders[2] = {{.mark = ORDER_MARK, .kind = ORDER_LOCAL, .begin = (uintptr_t)&root}};
    const size_t size = map->typed->input_size == sizeof *orders ? sizeof orders : sizeof *orders;
    pxi_local_root_offer (module, &root);
    const px_err err = run (from, map->typed, orders, size, NULL, 0);
    pxi_local_root_withdraw (module, &root);
    return err;
}

static px_err map_as_job (px_where from, const px_typed_task *typed, px_clear_fn *clear,
                          const pxi_mapping *all, order_kind kind)
{
    size_t items_size = all->n_items * all->item_size;
    size_t size = sizeof (order) + items_size + all->shared_size;
    const pxi_module *module = kind == ORDER_MAP ? module_for_large (from, all, size) : NULL;
    if (module)
        return map_in_place (from, module, &(local_map){typed, clear, all});
    order *root = malloc (size);
    if (!root)
        return refuse (from, typed, PX_ENOMEM, "out of memory while copying the items of a map");
    *root =
        (order){.mark = ORDER_MARK, .kind = kind, .begin = all->shared_size, .end = all->n_items};
    char *items = memcpy (root + 1, all->items, items_size);
    clear_all (clear, items, all->item_size, all->n_items);
    if (all->shared_size)
        memcpy (items + items_size, all->shared, all->shared_size);
    px_err err = run (from, typed, root, size, all->results, all->n_items * all->result_size);
    free (root);
    return err;
}

/* `each` is only for a call from outside of all tasks, without shared bytes. */
static px_err map (px_where from, const px_resources *each, const px_typed_task *typed,
                   px_clear_fn *clear, const void *items, size_t n_items, void *results,
                   const void *shared, size_t shared_size)
{
    if (!n_items)
        return PX_OK;
    if (!items || !results || !typed->input_size || (shared_size && !shared) ||
        shared_size > PTRDIFF_MAX || n_items > (PTRDIFF_MAX - sizeof (order)) / typed->input_size)
        return refuse (
            from, typed, PX_EINVAL,
            "a pointer passed to the map call is NULL, or a size is negative or too large");
    const bool has_arrays = from.task ? pxi_call_of (from.task->fiber->pool, typed) != NULL
                                      : module_of_call (from.peer, from.module, typed) != NULL;
    if (has_arrays && shared_size)
        return refuse (from, typed, PX_EINVAL,
                       "a task that uses PX_ARRAY () cannot also use broadcast data: add the data "
                       "to the task's input");
    if (has_arrays)
        return from.task
                   ? pxi_arrays_map (from.task, typed, items, n_items, results)
                   : px_call_root (from.peer, from.module, typed, map_arrays,
                                   &(with_arrays){typed, items, n_items, results, each}, NULL);
    const pxi_mapping all = {items,
                             typed->input_size,
                             n_items,
                             results,
                             typed->result_size,
                             each ? each : shared,
                             each ? sizeof *each : shared_size};
    return from.task ? map_in_task (from.task, typed, clear, all)
                     : map_as_job (from, typed, clear, &all, each ? ORDER_REQUIRING : ORDER_MAP);
}

px_err px_map_shared_typed (px_where from, const px_typed_task *typed, px_clear_fn *clear,
                            const void *items, size_t n_items, void *results, const void *shared,
                            size_t shared_size)
{
    return map (from, NULL, typed, clear, items, n_items, results, shared, shared_size);
}

px_err px_map_requiring (px_where from, const px_resources *each, const px_typed_task *typed,
                         px_clear_fn *clear, const void *items, size_t n_items, void *results)
{
    if (!from.task)
        return map (from, each, typed, clear, items, n_items, results, NULL, 0);
    const px_resources before = px_task_required (from.task);
    PX_TRY (px_task_require (from.task, each));
    const px_err err = px_map_typed (from, typed, clear, items, n_items, results);
    px_task_require (from.task, &before);
    return err;
}

px_err px_map_typed (px_where from, const px_typed_task *typed, px_clear_fn *clear,
                     const void *items, size_t n_items, void *results)
{
    return px_map_shared_typed (from, typed, clear, items, n_items, results, NULL, 0);
}

/* ---- sum -------------------------------------------------------------------------------------- */

#define NUMBERS(X)                                                                                 \
    X (PX_ADD_INT, int)                                                                            \
    X (PX_ADD_UNSIGNED, unsigned)                                                                  \
    X (PX_ADD_LONG, long)                                                                          \
    X (PX_ADD_UNSIGNED_LONG, unsigned long)                                                        \
    X (PX_ADD_LONG_LONG, long long)                                                                \
    X (PX_ADD_UNSIGNED_LONG_LONG, unsigned long long)                                              \
    X (PX_ADD_FLOAT, float)                                                                        \
    X (PX_ADD_DOUBLE, double)
#define ADDITION(number, type)                                                                     \
    static void add_##number (void *total, const void *result, size_t result_size)                 \
    {                                                                                              \
        (void)result_size;                                                                         \
        *(type *)total += *(const type *)result;                                                   \
    }
NUMBERS (ADDITION)
#define ENTRY(number, type) [number] = add_##number,
static px_reduce_fn *const additions[] = {NUMBERS (ENTRY)};

static bool is_number (uint32_t number)
{
    return number < sizeof additions / sizeof *additions;
}

px_err px_sum_typed (px_where from, const px_typed_task *typed, uint64_t begin, uint64_t end,
                     px_addend number, void *total)
{
    if (!is_number (number) || begin > end || !total)
        return refuse (from, typed, PX_EINVAL,
                       "the range of the sum ends before it begins, or the total is NULL");
    if (!from.task) {
        const order root = {ORDER_MARK, ORDER_SUM, number, begin, end};
        return run (from, typed, &root, sizeof root, total, typed->result_size);
    }
    memset (total, 0, typed->result_size); /* zero in every type of number */
    return px_for_reduce (from.task, typed->name, begin, end, 0, typed->function, NULL, 0,
                          additions[number], total);
}

/* ---- roots ------------------------------------------------------------------------------------ */

static bool is_order (const px_typed_task *typed, const order *given, size_t size)
{
    if (size < sizeof *given || given->mark != ORDER_MARK)
        return false;
    size_t rest = size - sizeof *given;
    if (given->kind == ORDER_MAP ||
        (given->kind == ORDER_REQUIRING && given->begin == sizeof (px_resources)))
        return typed->input_size && given->begin <= rest &&
               (rest - given->begin) / typed->input_size == given->end &&
               (rest - given->begin) % typed->input_size == 0;
    return given->kind == ORDER_SUM && size == sizeof *given && is_number (given->number);
}

/* Run a typed task whose input is the data that it was given. */
static px_err run_on_data (px_task *task, const px_typed_task *typed, const px_data *data)
{
    const void *input;
    void *result;
    size_t size;
    PX_TRY (px_data_read (task, data, &input, &size));
    if (size != typed->input_size)
        return px_task_fail_at (task, "", 0,
                                "the resident result (one kept on its worker) has %zu bytes, but "
                                "the task expects %u: create it with the task's input type",
                                size, typed->input_size);
    PX_TRY (px_task_result (task, typed->result_size, &result));
    return typed->typed (task, input, result);
}

px_err px_root_typed (px_task *task, const px_typed_task *typed, const void *input,
                      size_t input_size)
{
    const order *given = input;
    void *results;
    size_t n_data;
    const px_data *data = px_task_data (task, &n_data);
    if (n_data == 1 && !input_size)
        return run_on_data (task, typed, data);
    px_err code;
    if (input_size >= sizeof *given && given->mark == ORDER_MARK && given->kind == ORDER_LOCAL) {
        const uintptr_t address = (uintptr_t)given->begin;
        if (px_call_is_root (task, &address, sizeof address, &code))
            return code;
    }
    if (!is_order (typed, given, input_size))
        return px_task_fail_at (task, "", 0,
                                "the input has %zu bytes, but the task expects %u: pass a value of "
                                "the task's input type",
                                input_size, typed->input_size);
    size_t n_results = given->kind == ORDER_SUM ? 1 : given->end;
    px_err err = px_task_result (task, n_results * typed->result_size, &results);
    if (err != PX_OK)
        return err;
    if (given->kind == ORDER_SUM)
        return px_sum_typed (px_where_task (task), typed, given->begin, given->end,
                             (px_addend)given->number, results);
    const char *shared = given->begin ? (const char *)input + input_size - given->begin : NULL;
    if (shared && given->kind == ORDER_REQUIRING) {
        px_resources each;
        PX_TRY (px_task_require (task, memcpy (&each, shared, sizeof each)));
        shared = NULL;
    }
    const pxi_mapping all = {
        given + 1, typed->input_size,        given->end, results, typed->result_size,
        shared,    shared ? given->begin : 0};
    return pxi_map_shared (task, typed->name, typed->function, &all);
}
