/* The variables of each task in this process, and their changes.
 *
 * Small variables are checked whenever a subtask leaves. Large ones are checked once in each round: a round begins with
 * each job and each branch of its root, and otherwise often enough to cost a twentieth of the time. */
#include "module/variables/state.h"

#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/prng.h"
#include "module/load.h"
#include "module/scratch.h"

enum {
    VARIABLES_MAX = 1 << 24,
    CHEAP_COST = 64 << 10, /* bytes that are checked whenever a subtask leaves */
    GLANCE_SIZE = 1024,
    TIME_PARTS = 20,
};
#define ROUND_MIN_NS UINT64_C (100000000)

pxi_variables *pxi_variables_new (const pxi_module *module)
{
    pxi_variables *variables = calloc (1, sizeof *variables);
    pxi_task_variables *tasks = calloc (module->n_tasks + 1, sizeof *tasks);
    if (!variables || !tasks) {
        free (variables);
        free (tasks);
        return NULL;
    }
    pthread_mutex_init (&variables->lock, NULL);
    pthread_mutex_init (&variables->calls_lock, NULL);
    variables->objects.module = module;
    variables->objects.code = module->n_tasks ? (uintptr_t)module->task_functions[0] : 0;
    variables->search.objects = &variables->objects;
    pxi_memory_init (&variables->memory, &variables->objects);
    pxi_map_init (&variables->by_span, VARIABLES_MAX, 0);
    variables->tasks = tasks;
    variables->nonce = pxi_system_seed ();
    variables->version = 1;
    variables->round = 1;
    return variables;
}

void pxi_variables_free (pxi_variables **variables_p)
{
    pxi_variables *variables = *variables_p;
    *variables_p = NULL;
    if (!variables)
        return;
    for (pxi_variable *variable; (variable = variables->all); free (variable)) {
        variables->all = variable->next;
        pxi_contents_fini (&variable->contents);
    }
    for (uint32_t i = 0; i < variables->objects.module->n_tasks; i++) {
        free (variables->tasks[i].uses);
        free (variables->tasks[i].roots);
        free (variables->tasks[i].watched);
    }
    pxi_map_fini (&variables->by_span);
    pxi_memory_fini (&variables->memory);
    pxi_search_fini (&variables->search);
    pxi_objects_fini (&variables->objects);
    pthread_mutex_destroy (&variables->lock);
    pthread_mutex_destroy (&variables->calls_lock);
    free (variables->tasks);
    free (variables->calls);
    free (variables);
}

void pxi_variables_lock (pxi_variables *variables)
{
    pthread_mutex_lock (&variables->lock);
    pxi_objects_update (&variables->objects);
}

/* ---- one variable ----------------------------------------------------------------------------- */

pxi_variable *pxi_variable_at (pxi_variables *variables, pxi_object *object, pxi_span span,
                               const char *name)
{
    const uint64_t key = pxi_mix64 (span.size) ^ span.at;
    pxi_variable *variable = pxi_map_pointer (&variables->by_span, key);
    if (variable && variable->object == object) {
        variable->name = variable->name ? variable->name : name;
        return variable;
    }
    variable = malloc (sizeof *variable);
    if (!variable || !pxi_map_put_pointer (&variables->by_span, key, variable)) {
        free (variable);
        return NULL;
    }
    *variable =
        (pxi_variable){.next = variables->all, .span = span, .name = name, .object = object};
    return variables->all = variable;
}

static bool is_current (pxi_variables *variables, const pxi_variable *variable)
{
    return variable->object->is_gone ||
           pxi_contents_are_current (&variable->contents, &variables->memory);
}

/* The second look passes over a lock that another thread was just taking or releasing. */
void pxi_variable_check (pxi_variables *variables, pxi_variable *variable)
{
    const bool is_first = !variable->contents.n_spans,
               is_cheap = variable->contents.cost < CHEAP_COST;
    const uint64_t before = variable->contents.sums.exact;
    variable->round = variables->round;
    variable->is_stale = false;
    if (is_current (variables, variable) || (is_cheap && is_current (variables, variable)))
        return;
    /* Only tasks change the variables of a worker. */
    if (is_first || variable->contents.n_spans == 1)
        variable->has_new_blocks = variable->is_built || (variable->is_listed && !is_first);
    pxi_contents_fini (&variable->contents);
    pxi_contents_read (&variable->contents, &variables->memory, variable->span,
                       variable->has_new_blocks && !variable->is_set);
    if (is_first)
        variable->first = variable->contents.sums;
    if (is_first || variable->contents.sums.exact == before)
        return;
    variable->n_changes++;
    variable->is_changed_again |= variable->is_settled;
    variable->is_set |= variable->is_final;
    variables->version++;
}

void pxi_variable_glance (pxi_variables *variables, pxi_variable *variable)
{
    const pxi_span first = {variable->span.at, pxi_min (variable->span.size, GLANCE_SIZE)};
    if (variable->object->is_gone || !pxi_memory_begin (&variables->memory))
        return;
    const size_t n =
        pxi_ceil (pxi_memory_load (&variables->memory, first, true), sizeof (uint64_t));
    uint64_t glance = 1;
    for (size_t i = 0; i < n; i++)
        glance = (glance ^ glance >> 31 ^ variables->memory.buffers->chunk[i]) * (2 * i + 1000003);
    if (variable->glance && variable->glance != (glance | 1)) {
        variable->is_built |= variables->n_jobs > 0;
        variable->is_set |= variables->n_jobs == 0;
    }
    variable->glance = glance | 1;
}

/* ---- the variables of a task ------------------------------------------------------------------ */

static void add_root (pxi_variables *variables, pxi_task_variables *of, uintptr_t address)
{
    size_t at = 0;
    for (size_t end = of->n_roots; at < end;) {
        const size_t middle = at + (end - at) / 2;
        if (of->roots[middle] < address)
            at = middle + 1;
        else
            end = middle;
    }
    if (at < of->n_roots && of->roots[at] == address)
        return;
    if (!PXI_ARRAY_APPEND (of->roots, of->n_roots, address)) {
        variables->objects.lacks_memory = true;
        return;
    }
    memmove (&of->roots[at + 1], &of->roots[at], (of->n_roots - 1 - at) * sizeof *of->roots);
    of->roots[at] = address;
    of->is_found = false;
}

void pxi_variables_reach (pxi_variables *variables, uint32_t task, const void *function)
{
    const pxi_pointer_call call = {task, (uintptr_t)function};
    pthread_mutex_lock (&variables->calls_lock);
    size_t n = variables->n_calls, at = 0;
    while (at < n &&
           (variables->calls[at].task != task || variables->calls[at].function != call.function))
        at++;
    if (at == n) {
        variables->lacks_calls |= !PXI_ARRAY_APPEND (variables->calls, n, call);
        variables->n_calls = n;
    }
    pthread_mutex_unlock (&variables->calls_lock);
}

static void add_calls (pxi_variables *variables, uint32_t task)
{
    pxi_task_variables *of = &variables->tasks[task];
    const px_call_def *def = variables->objects.module->call_of[task];
    pthread_mutex_lock (&variables->calls_lock);
    for (; of->n_calls_seen < variables->n_calls; of->n_calls_seen++) {
        const pxi_pointer_call *call = &variables->calls[of->n_calls_seen];
        if (call->task == task || (call->task == PXI_ALL_CALLS && def && def->pack))
            add_root (variables, of, call->function);
    }
    variables->objects.lacks_memory |= variables->lacks_calls;
    pthread_mutex_unlock (&variables->calls_lock);
}

void pxi_variables_search (pxi_variables *variables, uint32_t task)
{
    const pxi_task_variables *of = &variables->tasks[task];
    pxi_search_task (&variables->search, task);
    for (size_t i = 0; i < of->n_roots; i++)
        pxi_search_address (&variables->search, of->roots[i]);
}

/* A variable that no code reads cannot change a result. */
static void add_use (pxi_variables *variables, pxi_task_variables *of, const pxi_found *reached)
{
    const pxi_unit *unit = reached->unit;
    if (pxi_library_is_scratch (unit->object->info.dlpi_name) ||
        (!(reached->access & PXI_ACCESS_READ) &&
         !pxi_search_is_read (&variables->search, unit->at, reached->size, true)))
        return;
    pxi_variable *variable =
        pxi_variable_at (variables, unit->object, (pxi_span){unit->at, reached->size}, unit->name);
    if (!variable || !PXI_ARRAY_APPEND (of->uses, of->n_uses,
                                        (pxi_use){.variable = variable, .access = reached->access}))
        variables->objects.lacks_memory = true;
    else if (!variable->glance)
        pxi_variable_glance (variables, variable);
}

/* Return the variables of a task as far as they are known without reading any. */
static pxi_task_variables *find (pxi_variables *variables, uint32_t task)
{
    pxi_task_variables *of = &variables->tasks[task];
    size_t n;
    add_calls (variables, task);
    if (!of->is_found) {
        pxi_search_begin (&variables->search);
        pxi_variables_search (variables, task);
        pxi_found *all = pxi_search_variables (&variables->search, &n);
        of->foreign = variables->search.foreign;
        of->n_uses = 0;
        for (size_t i = 0; i < n; i++)
            add_use (variables, of, &all[i]);
        free (all);
        variables->version += of->n_uses || of->foreign;
    }
    of->is_found = true;
    const bool is_pure = !of->n_uses && !of->foreign && !variables->objects.lacks_memory;
    of->pure_until = is_pure ? of->n_calls_seen + 1 : 0;
    return of;
}

static bool is_pure (pxi_variables *variables, uint32_t task)
{
    return variables->tasks[task].pure_until == variables->n_calls + 1;
}

/* Return whether the variable is among those that are checked each time, and take its cost from *budget if so. */
static bool is_cheap (const pxi_variable *variable, uint64_t *budget)
{
    const bool fits = variable->contents.n_spans && variable->contents.cost <= *budget;
    *budget -= fits ? variable->contents.cost : 0;
    return fits;
}

pxi_task_variables *pxi_variables_of (pxi_variables *variables, uint32_t task)
{
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_task_variables *of;
    do {
        uint64_t budget = CHEAP_COST;
        of = find (variables, task);
        for (size_t i = 0; i < of->n_uses; i++) {
            pxi_variable *variable = of->uses[i].variable;
            if (variables->n_jobs)
                pxi_variable_glance (variables, variable);
            if (is_cheap (variable, &budget) || variable->is_stale ||
                variable->round != variables->round)
                pxi_variable_check (variables, variable);
            for (size_t k = 0; k < variable->contents.n_targets; k++)
                add_root (variables, of, variable->contents.targets[k]);
        }
    } while (!of->is_found);
    const uint64_t now_ns = pxi_clock_ns ();
    variables->round_ns = pxi_max (variables->round_ns, now_ns + TIME_PARTS * (now_ns - began_ns));
    return of;
}

/* Return whether a round has begun. */
static bool begin_round_if_due (pxi_variables *variables, bool is_phase)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (!is_phase && now_ns < variables->round_ns)
        return false;
    variables->round++;
    variables->round_ns = now_ns + ROUND_MIN_NS;
    return true;
}

/* ---- keys ------------------------------------------------------------------------------------- */

static bool is_initial (pxi_variable *variable)
{
    if (variable->filed_raw != variable->contents.raw)
        variable->is_initial =
            variable->contents.n_spans == 1 &&
            pxi_object_is_initial (variable->object, variable->span.at, variable->span.size);
    variable->filed_raw = variable->contents.raw;
    return variable->is_initial;
}

/* The name of a result has the digest of the program, and so its initial values, unless the task has a version. */
static uint64_t key_of (pxi_variables *variables, uint32_t task, bool is_phase, bool is_lenient)
{
    const px_reuse_def *reuse = variables->objects.module->reuse_of[task];
    const bool has_digest = !is_lenient && reuse && !reuse->version[0];
    uint64_t key = 0;
    if (is_pure (variables, task))
        return 0;
    pxi_variables_lock (variables);
    begin_round_if_due (variables, is_phase);
    const pxi_task_variables *of = pxi_variables_of (variables, task);
    bool is_unknown = of->foreign || variables->objects.lacks_memory;
    for (size_t i = 0; i < of->n_uses; i++) {
        const pxi_contents *contents = &of->uses[i].variable->contents;
        if (!(of->uses[i].access & PXI_ACCESS_READ) ||
            (has_digest && !*of->uses[i].variable->object->key &&
             is_initial (of->uses[i].variable)))
            continue;
        key =
            pxi_mix64 (key + i + 1) ^ (is_lenient ? contents->sums.lenient : contents->sums.exact);
        is_unknown |= is_lenient ? contents->is_opaque : contents->has_opaque;
    }
    key ^= is_unknown ? pxi_mix64 (variables->nonce) : 0;
    pthread_mutex_unlock (&variables->lock);
    return key;
}

uint64_t pxi_variables_key (pxi_variables *variables, uint32_t task, bool is_phase)
{
    return key_of (variables, task, is_phase, false);
}

uint64_t pxi_variables_lenient_key (pxi_variables *variables, uint32_t task)
{
    return key_of (variables, task, true, true);
}

bool pxi_variables_may_write (pxi_variables *variables, uint32_t task)
{
    const uint32_t both = PXI_ACCESS_READ | PXI_ACCESS_WRITE;
    bool may_write = false;
    if (is_pure (variables, task))
        return false;
    pxi_variables_lock (variables);
    const pxi_task_variables *of = pxi_variables_of (variables, task);
    for (size_t i = 0; i < of->n_uses; i++)
        may_write |= (of->uses[i].access & both) == both || of->uses[i].variable->n_changes;
    pthread_mutex_unlock (&variables->lock);
    return may_write;
}

/* ---- the submitter ---------------------------------------------------------------------------- */

void pxi_variables_prepare (pxi_variables *variables)
{
    for (uint32_t i = 0; i < variables->objects.module->n_tasks; i++) {
        if (is_pure (variables, i))
            continue;
        pxi_variables_lock (variables);
        find (variables, i);
        pthread_mutex_unlock (&variables->lock);
    }
}

void pxi_variables_begin_job (pxi_variables *variables)
{
    pxi_variables_prepare (variables);
    pxi_variables_lock (variables);
    for (pxi_variable *variable = variables->all; variable; variable = variable->next)
        pxi_variable_glance (variables, variable);
    variables->n_jobs++;
    variables->nonce++;
    variables->round++;
    pthread_mutex_unlock (&variables->lock);
}

/* A new table is read in full, so that later changes to its blocks are known to be the program's. */
void pxi_variables_end_job (pxi_variables *variables)
{
    pxi_variables_lock (variables);
    for (pxi_variable *variable = variables->all; variable; variable = variable->next) {
        pxi_variable_glance (variables, variable);
        if (variable->is_built && !variable->is_final) {
            pxi_variable_check (variables, variable);
            variable->is_final = true;
        }
    }
    variables->n_jobs--;
    pthread_mutex_unlock (&variables->lock);
}

/* The caller has the lock of a pool. So this neither waits nor follows pointers: in doubt, the version rises, and the
 * thread that answers the workers looks closer. */
uint32_t pxi_variables_version (pxi_variables *variables, uint32_t task, bool is_phase)
{
    if (is_pure (variables, task))
        return 0;
    if (pthread_mutex_trylock (&variables->lock) != 0) {
        variables->round += is_phase;
        return ++variables->version;
    }
    pxi_objects_update (&variables->objects);
    const pxi_task_variables *of = find (variables, task);
    uint64_t budget = CHEAP_COST;
    bool has_large = false, has_changed = false;
    for (size_t i = 0; i < of->n_uses; i++) {
        pxi_variable *variable = of->uses[i].variable;
        if (!is_cheap (variable, &budget))
            has_large = true;
        else if (!variable->is_stale && !is_current (variables, variable))
            has_changed = variable->is_stale = true;
    }
    variables->version += has_changed | (has_large && begin_round_if_due (variables, is_phase));
    const uint32_t version = of->pure_until ? 0 : variables->version;
    pthread_mutex_unlock (&variables->lock);
    return version;
}
