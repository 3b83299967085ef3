/* Reads the code of the program and of the user's libraries. A call of a system library is known only by its name. */
#include "snapshot/code/functions.h"

#include "module/imports.h"
#include "module/scratch.h"

enum { STUB_SIZE = 16, SCHEDULE_SIZE = 32 };

typedef struct reading {
    pxi_functions *functions;
    pxi_storage *storage;
    pxi_function **by_name;
    pxi_function *function;  /* that is being read */
    uintptr_t count_at;      /* its last call, if that was omp_get_num_threads () */
    uint32_t first_argument; /* its first link after its last call */
    bool has_descriptor;     /* its next call only finds a thread-local variable */
} reading;

void pxi_functions_free (pxi_functions **functions_p)
{
    pxi_functions *functions = *functions_p;
    *functions_p = NULL;
    if (!functions)
        return;
    PXI_EACH_OF (at, functions->all, functions->n) {
        free (at->links);
        free (at->uses);
        free (at->traps);
    }
    PXI_EACH_OF (at, functions->tables, functions->n_tables)
        pxi_elf_table_fini (at);
    free (functions->tables);
    free (functions->library_calls);
    free (functions->all);
    pxi_objects_fini (&functions->objects);
    free (functions);
}

/* ---- lookups ---------------------------------------------------------------------------------- */

static int compare_place (const void *address, const void *element)
{
    const pxi_function *function = element;
    return (uintptr_t)address < function->at ? -1 : (uintptr_t)address >= function->end;
}

pxi_function *pxi_function_at (const pxi_functions *functions, uintptr_t address)
{
    return functions->n ? bsearch ((void *)address, functions->all, functions->n,
                                   sizeof *functions->all, compare_place)
                        : NULL;
}

static pxi_function *function_from (const reading *in, uintptr_t address)
{
    pxi_function *found = pxi_function_at (in->functions, address);
    return found && found->at == address ? found : NULL;
}

static int by_place (const void *a, const void *b)
{
    return compare_place ((void *)((const pxi_function *)a)->at, b);
}

static int by_name (const void *a, const void *b)
{
    return strcmp ((*(pxi_function *const *)a)->name, (*(pxi_function *const *)b)->name);
}

/* Return the name for which the dynamic linker fills a word of the function's file; NULL = it is no such word. */
static const char *import_at (const reading *in, uintptr_t word)
{
    const pxi_object *object = in->function->object;
    const size_t index = word ? pxi_unit_index (object, word) : object->n_units;
    return index < object->n_units && object->units[index].at == word &&
                   object->units[index].kind == PXI_UNIT_LINK
               ? object->units[index].name
               : NULL;
}

/* The word may not be bound yet. */
static pxi_function *imported (const reading *in, uintptr_t word, const char *name)
{
    pxi_function *bound = function_from (in, *(const uintptr_t *)word),
                 *key = &(pxi_function){.name = name};
    pxi_function **named = bound ? &bound
                                 : (pxi_function **)bsearch ((void *)&key, (void *)in->by_name,
                                                             in->functions->n, sizeof key, by_name);
    return named ? *named : NULL;
}

/* ---- instructions ----------------------------------------------------------------------------- */

static void add_link (const reading *in, uintptr_t at, pxi_function *to, bool is_call)
{
    pxi_function *from = in->function;
    if (to && !is_call)
        to->is_taken = true;
    if (to && to != from)
        in->functions->objects.lacks_memory |=
            !PXI_ARRAY_APPEND (from->links, from->n_links, (pxi_function_link){at, to, is_call});
}

static void add_trap (const reading *in, uintptr_t at, pxi_trap_kind kind)
{
    in->functions->objects.lacks_memory |= !PXI_ARRAY_APPEND (
        in->function->traps, in->function->n_traps, (pxi_function_trap){at, kind});
}

static void add_use (const reading *in, pxi_storage_use use)
{
    in->functions->objects.lacks_memory |=
        !PXI_ARRAY_APPEND (in->function->uses, in->function->n_uses, use);
}

static void add_key (const reading *in, uintptr_t at, uint8_t access)
{
    add_use (in, (pxi_storage_use){at, PXI_KEYS_BYTES, "pthread_getspecific", .access = access});
}

static void add_library_use (const reading *in, uintptr_t at, const pxi_library_call *call)
{
    pxi_storage_use use = call->use;
    use.at = at;
    add_use (in, use);
}

static void note_import (const reading *in, uintptr_t at, uintptr_t word, bool is_taken)
{
    PXI_EACH_OF (call, in->functions->library_calls, in->functions->n_library_calls) {
        if (call->word != word)
            continue;
        add_library_use (in, at, call);
        call->is_taken |= is_taken;
    }
}

/* A call through a pointer may reach each library whose functions the program has taken. */
static void note_computed_calls (reading *in, pxi_function *function)
{
    uintptr_t last = 0;
    in->function = function;
    PXI_EACH_OF (call, in->functions->library_calls, in->functions->n_library_calls) {
        if (!function->has_computed_call || !call->is_taken || call->use.bytes.begin == last)
            continue;
        add_library_use (in, function->at, call);
        last = call->use.bytes.begin;
    }
}

/* The functions whose addresses were taken since the last call are the arguments of this one. */
static void note_arguments (reading *in, const char *callee)
{
    static const char *const loops[] = {"px_loop_", "__peerexec_MOD_", NULL};
    static const char *const regions[] = {"GOMP_parallel", "GOMP_task", "__kmpc_fork_call", NULL};
    const pxi_function *from = in->function;
    for (uint32_t i = in->first_argument; i < from->n_links; i++) {
        from->links[i].to->is_body |= pxi_name_is_among (callee, loops);
        from->links[i].to->is_region |=
            i + 1 == from->n_links && pxi_name_is_among (callee, regions);
    }
}

static void note_callee (reading *in, uintptr_t at, const char *name)
{
    /* clang-format off */
    static const char *const locks[] = {
        "pthread_mutex_lock", "pthread_mutex_try", "pthread_mutex_timed", "pthread_mutex_clock", "pthread_rwlock_rd",
        "pthread_rwlock_wr", "pthread_rwlock_try", "pthread_rwlock_timed", "pthread_rwlock_clock", "pthread_spin_lock",
        "pthread_spin_try", "mtx_lock", "mtx_try", "mtx_timed", "sem_wait", "sem_try", "sem_timed", "g_mutex_lock",
        "GOMP_critical_start", "GOMP_critical_name_start", "__kmpc_critical", "omp_set_lock", "omp_set_nest_lock",
        "omp_test_", NULL};
    static const char *const unlocks[] = {
        "pthread_mutex_unlock", "pthread_rwlock_unlock", "pthread_spin_unlock", "mtx_unlock", "sem_post",
        "g_mutex_unlock", "GOMP_critical_end", "GOMP_critical_name_end", "__kmpc_end_critical", "omp_unset_", NULL};
    static const char *const signals[] = {
        "pthread_cond_signal", "pthread_cond_broadcast", "cnd_signal", "cnd_broadcast",
        "_ZNSt18condition_variable10notify_", "_ZNSt3__118condition_variable10notify_", NULL};
    static const char *const directives[] = {
        "GOMP_barrier", "GOMP_single", "GOMP_loop_", "GOMP_sections", "__kmpc_barrier", "__kmpc_single",
        "__kmpc_for_static_init", "__kmpc_dispatch_init", NULL};
    static const char *const waits[] = {
        "pthread_cond_wait", "pthread_cond_timed", "pthread_cond_clock", "cnd_wait", "cnd_timed",
        "_ZNSt18condition_variable4wait", "_ZNSt3__118condition_variable4wait", NULL};
    static const char *const other_waits[] = {"sem_wait", "sched_yield", "thrd_yield", NULL};
    static const char *const queries[] = {
        "omp_get_thread_num", "omp_get_num_threads", "omp_get_max_threads", "omp_in_parallel", "omp_get_level",
        "omp_get_active_level", "omp_get_team_size", "omp_get_ancestor_thread_num", NULL};
    /* clang-format on */
    /* GCC begins a static schedule with these two calls. */
    in->function->shares_work |=
        at - in->count_at < SCHEDULE_SIZE && !strcmp (name, "omp_get_thread_num");
    in->count_at = strcmp (name, "omp_get_num_threads") ? 0 : at;
    in->function->awaits_signal |= pxi_name_is_among (name, waits);
    in->function->may_wait |= in->function->awaits_signal || pxi_name_is_among (name, other_waits);
    if (pxi_name_is_among (name, locks))
        add_trap (in, at, PXI_TRAP_LOCK);
    else if (pxi_name_is_among (name, unlocks))
        add_trap (in, at, PXI_TRAP_UNLOCK);
    else if (!strcmp (name, "__kmpc_flush"))
        add_trap (in, at, PXI_TRAP_BARRIER);
    else if (pxi_name_is_among (name, signals))
        add_trap (in, at, PXI_TRAP_SIGNAL);
    else if (pxi_name_is_among (name, queries))
        add_trap (in, at, PXI_TRAP_NUMBER);
    else if (!strcmp (name, "pthread_getspecific") || !strcmp (name, "tss_get"))
        add_key (in, at, PXI_ACCESS_READ);
    else if (!strcmp (name, "pthread_setspecific") || !strcmp (name, "tss_set"))
        add_key (in, at, PXI_ACCESS_WRITE);
    else if (!strcmp (name, "uselocale") && in->functions->has_regions)
        add_use (in, (pxi_storage_use){at, PXI_LOCALE_BYTES, .access = PXI_ACCESS_WRITE});
    else
        in->function->shares_work |= pxi_name_is_among (name, directives);
}

static void read_call (reading *in, const pxi_instruction *one)
{
    const bool may_be_stub =
        pxi_segment_at (&in->function->object->info, PT_LOAD, one->target) &&
        pxi_segment_at (&in->function->object->info, PT_LOAD, one->target + STUB_SIZE);
    const uintptr_t word =
        may_be_stub ? pxi_code_stub ((const uint8_t *)one->target) : one->address;
    const char *name = import_at (in, word);
    pxi_function *to =
        name ? imported (in, word, name) : pxi_function_at (in->functions, one->target);
    in->function->has_computed_call |= !name && !one->target;
    note_arguments (in, name ? name : to ? to->name : "");
    add_link (in, one->at, to, true);
    note_import (in, one->at, word, false);
    in->first_argument = in->function->n_links;
    if (name || (to && (pxi_name_begins (to->name, "omp_") || pxi_name_begins (to->name, "GOMP_"))))
        note_callee (in, one->at, name ? name : to->name);
}

static void read_instruction (reading *in, const pxi_instruction *one)
{
    pxi_function *function = in->function;
    const bool is_within = one->target >= function->at && one->target < function->end;
    function->has_loop |= one->flow == PXI_FLOW_BRANCH && is_within && one->target <= one->at;
    if (one->is_barrier)
        add_trap (in, one->at, PXI_TRAP_BARRIER);
    if (in->has_descriptor && one->flow == PXI_FLOW_CALL && !one->target) {
        in->has_descriptor = false;
    } else if (one->flow != PXI_FLOW_NEXT && one->flow != PXI_FLOW_RETURN && !is_within) {
        read_call (in, one);
    } else if (pxi_storage_is_descriptor (in->storage, one)) {
        in->has_descriptor = true;
    } else if (one->address) {
        const char *name = import_at (in, one->address);
        note_import (in, one->at, one->address, true);
        add_link (in, one->at,
                  name ? imported (in, one->address, name) : function_from (in, one->address),
                  false);
    } else if (one->number && !function->object->info.dlpi_addr) {
        add_link (in, one->at, function_from (in, (uintptr_t)one->number), false);
    }
}

/* The function that constructs the thread-local objects of a source file uses all of them for each one. */
static void read_function (reading *in, pxi_function *function)
{
    bool has_storage = false;
    pxi_instruction one = {.next = function->at};
    in->function = function;
    in->first_argument = 0;
    in->has_descriptor = false;
    function->is_region |=
        strstr (function->name, "._omp_fn.") || strstr (function->name, ".omp_outlined");
    while (one.next < function->end && !function->is_unread) {
        function->is_unread = !pxi_code_decode (one.next, function->end, &one);
        if (function->is_unread)
            break;
        read_instruction (in, &one);
        has_storage = has_storage || pxi_storage_is_reached (in->storage, &one);
    }
    if (has_storage && !pxi_name_begins (function->name, "__tls_init") &&
        !pxi_name_begins (function->name, "_ZTH"))
        in->functions->objects.lacks_memory |= !pxi_storage_find_uses (in->storage, function);
}

/* ---- the program ------------------------------------------------------------------------------ */

static bool add_object (reading *in, pxi_object *object)
{
    pxi_functions *to = in->functions;
    pxi_elf_table symbols = {0};
    pxi_object_divide (&to->objects, object);
    PXI_EACH_OF (unit, object->units, object->n_units) {
        if (unit->kind == PXI_UNIT_CODE &&
            !PXI_ARRAY_APPEND (to->all, to->n,
                               (pxi_function){unit->at, unit->at + unit->size,
                                              unit->name ? unit->name : "", .object = object}))
            return false;
    }
    if ((object->info.dlpi_tls_modid && !pxi_object_read_symbols (object, &symbols)) ||
        !PXI_ARRAY_APPEND (to->tables, to->n_tables, symbols)) {
        pxi_elf_table_fini (&symbols);
        return false;
    }
    return pxi_storage_add (in->storage, object, &symbols);
}

/* Tables of virtual functions are among the initialized data, or among the constants if their addresses are fixed. */
PXI_UNCHECKED static void read_tables (reading *in, const pxi_object *object)
{
    const pxi_functions *functions = in->functions;
    in->function = &(pxi_function){.object = object};
    PXI_EACH_OF (part, object->info.dlpi_phdr, object->info.dlpi_phnum) {
        const uintptr_t begin = object->info.dlpi_addr + part->p_vaddr;
        if (part->p_type != PT_LOAD || (object->info.dlpi_addr && !(part->p_flags & PF_W)))
            continue;
        for (uintptr_t at = begin + -begin % sizeof at; at + sizeof at <= begin + part->p_filesz;
             at += sizeof at) {
            const uintptr_t word = *(const volatile uintptr_t *)at;
            pxi_function *found =
                word >= functions->all->at && word <= functions->all[functions->n - 1].at
                    ? function_from (in, word)
                    : NULL;
            if (!found || import_at (in, at))
                continue;
            found->is_taken = true;
            found->is_in_variable |= pxi_object_is_writable (object, at);
        }
    }
    in->function = NULL;
}

bool pxi_functions_read (pxi_functions *functions)
{
    reading in = {functions, .storage = pxi_storage_new ()};
    bool has_memory = in.storage != NULL;
    for (pxi_object *at = functions->objects.first; at && has_memory; at = at->next)
        has_memory = !at->is_private || add_object (&in, at);
    in.by_name =
        has_memory ? (pxi_function **)calloc (functions->n + 1, sizeof (pxi_function *)) : NULL;
    if (in.by_name && functions->n) {
        pxi_storage_sort (in.storage);
        qsort (functions->all, functions->n, sizeof *functions->all, by_place);
        for (size_t i = 0; i < functions->n; i++)
            in.by_name[i] = &functions->all[i];
        qsort ((void *)in.by_name, functions->n, sizeof (pxi_function *), by_name);
        PXI_EACH_OF (at, functions->all, functions->n)
            read_function (&in, at);
        PXI_EACH_OF (at, functions->all, functions->n)
            note_computed_calls (&in, at);
        for (const pxi_object *at = functions->objects.first; at; at = at->next) {
            if (at->is_private)
                read_tables (&in, at);
        }
    }
    has_memory = in.by_name && !functions->objects.lacks_memory;
    free ((void *)in.by_name);
    pxi_storage_free (&in.storage);
    return has_memory;
}
