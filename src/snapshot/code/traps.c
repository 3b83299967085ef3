/* A sandbox is a new thread that ends with its snapshot. That makes no difference to a thread-local variable that only
 * items use, such as a buffer. It does if code outside the loop sets what items read, or reads what they leave.
 *
 * That code is what the program calls besides the body: from main (), from the functions that start the loop, and from
 * OpenMP's regions. A function that is only called through pointers may be the body of another loop with the same
 * buffer, so it counts only if it is a getter, or may be the callback of a region. A function that serial code shares
 * with the items counts only if it hands the variable to its caller. */
#include "snapshot/code/functions.h"

#include <sys/auxv.h>

#include "base/assert.h"
#include "base/print.h"
#include "module/imports.h"
#include "module/symbols.h"

/* The sets of functions. */
enum {
    INSIDE = 1,     /* the body leads to it */
    CALLED = 2,     /* by calls alone */
    POSSIBLE = 4,   /* items may reach it, also through pointers */
    OUTSIDE = 8,    /* the program calls it besides the body */
    IN_REGION = 16, /* an OpenMP region outside the loop calls it */
    SUPPORT = 32,   /* an allocator or a runtime calls it */
    STARTS = 64,    /* it starts the loop */
    VISITED = 128,  /* in the search for accessors */
    SURELY = 256,   /* IN_REGION, and not only as a possible callback */
};

typedef struct foreign_use {
    const pxi_storage_use *use;
    const pxi_function *user;
} foreign_use;

typedef struct search {
    const pxi_functions *functions;
    pxi_function *body; /* NULL = its code is not in a file */
    pxi_function **pending;
    foreign_use *foreign; /* by code outside the loop, and by SUPPORT, which has no user */
    size_t n_foreign;
    pxi_traps *traps;
    bool awaits_signal; /* an item may wait for a condition variable */
    bool lacks_memory;
} search;

/* ---- sets ------------------------------------------------------------------------------------- */

/* A stripped file may have regions that are not recognised as such. */
static bool follows (const search *in, const pxi_function_link *link, uint16_t set)
{
    return link->is_call || set == INSIDE ||
           (set == IN_REGION && link->to->object->is_stripped && link->to != in->body &&
            !link->to->is_body);
}

static void add_reached (const search *in, pxi_function *first, uint16_t set)
{
    size_t n = 0;
    if (!first || (first->sets & set))
        return;
    first->sets |= set;
    for (in->pending[n++] = first; n;) {
        const pxi_function *from = in->pending[--n];
        PXI_EACH_OF (link, from->links, from->n_links) {
            if ((link->to->sets & set) || !follows (in, link, set))
                continue;
            PXI_ASSERT (n < in->functions->n);
            link->to->sets |= set;
            in->pending[n++] = link->to;
        }
    }
}

static bool starts_loop (const search *in, const pxi_function *function)
{
    PXI_EACH_OF (link, function->links, function->n_links) {
        if (link->is_call ? link->to->sets & STARTS : link->to == in->body)
            return true;
    }
    return false;
}

static void find_starters (const search *in)
{
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        PXI_EACH_OF (at, in->functions->all, in->functions->n) {
            if (!(at->sets & (STARTS | INSIDE)) && starts_loop (in, at)) {
                at->sets |= STARTS;
                has_grown = true;
            }
        }
    }
}

static bool is_support (const char *name)
{
    static const char *const runtimes[] = {"__cxa_",  "GOMP_",     "gomp_",
                                           "__libc_", "_gfortran", NULL};
    static const char *const allocators[] = {"je_", "mi_", "tc_", "scalable_", NULL};
    const char *plain = pxi_name_is_among (name, allocators) ? strchr (name, '_') + 1 : name;
    return !strcmp (plain, "malloc") || !strcmp (plain, "free") ||
           pxi_name_is_among (name, runtimes);
}

static bool calls_through_pointers (const search *in, uint16_t set)
{
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        if ((at->sets & set) && (at->has_computed_call || at->is_unread))
            return true;
    }
    return false;
}

/* The callback of a region may be any function whose address the program takes, and which is no part of a loop. */
static void add_callback (const search *in, pxi_function *function)
{
    if (!(function->sets & (INSIDE | STARTS)) && !function->is_body &&
        !pxi_function_is_of_headers (function))
        add_reached (in, function, IN_REGION);
}

static void find_outside (const search *in)
{
    find_starters (in);
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        const bool is_root =
            (at->sets & STARTS) || !strcmp (at->name, "main") || at->at == getauxval (AT_ENTRY);
        if (is_root)
            add_reached (in, at, OUTSIDE);
        if ((at->is_region && !(at->sets & INSIDE)) || (is_root && at->object->is_stripped))
            add_reached (in, at, IN_REGION);
    }
    PXI_EACH_OF (at, in->functions->all, in->functions->n)
        at->sets |= at->sets & IN_REGION ? SURELY : 0;
    const bool has_callbacks = calls_through_pointers (in, IN_REGION);
    PXI_EACH_OF (at, in->functions->all, has_callbacks ? in->functions->n : 0) {
        const bool is_serial =
            (at->sets & (OUTSIDE | INSIDE)) == OUTSIDE && !pxi_function_is_of_headers (at);
        if (at->is_in_variable)
            add_callback (in, at);
        PXI_EACH_OF (link, at->links, is_serial ? at->n_links : 0) {
            if (!link->is_call)
                add_callback (in, link->to);
        }
    }
}

/* A library's functions can also be found by their names. */
static void find_sets (const search *in)
{
    PXI_EACH_OF (at, in->functions->all, in->functions->n)
        at->sets = 0;
    add_reached (in, in->body, INSIDE);
    add_reached (in, in->body, CALLED);
    find_outside (in);
    const bool has_pointers = !in->body || calls_through_pointers (in, INSIDE);
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        const bool has_pointer =
            at->is_taken || (*at->object->info.dlpi_name && !(at->sets & (OUTSIDE | IN_REGION)));
        if ((at->sets & INSIDE) ||
            (has_pointers && has_pointer && !at->is_region && !(at->sets & STARTS)))
            add_reached (in, at, POSSIBLE);
        if (is_support (at->name) && !at->object->is_stripped)
            add_reached (in, at, SUPPORT);
    }
}

/* ---- variables -------------------------------------------------------------------------------- */

static bool overlap (pxi_extent a, pxi_extent b)
{
    return a.begin < b.end && b.begin < a.end;
}

static void add_foreign (search *in, const pxi_storage_use *use, const pxi_function *user)
{
    in->lacks_memory |= !PXI_ARRAY_APPEND (in->foreign, in->n_foreign, (foreign_use){use, user});
}

/* Add the uses of a function outside the loop, with those of the accessors that it shares with the items. */
static void add_user (search *in, pxi_function *user)
{
    size_t n = 0;
    in->pending[n++] = user;
    for (size_t i = 0; i < n; i++) {
        const pxi_function *at = in->pending[i];
        PXI_EACH_OF (use, at->uses, at->n_uses) {
            if (at == user || pxi_function_exposes (at, use))
                add_foreign (in, use, user);
        }
        PXI_EACH_OF (link, at->links, at == user || !at->has_loop ? at->n_links : 0) {
            if (link->is_call && (link->to->sets & (INSIDE | VISITED)) == INSIDE) {
                link->to->sets |= VISITED;
                in->pending[n++] = link->to;
            }
        }
    }
}

/* Such a function reports a variable, whoever calls it. */
static bool is_getter (const search *in, const pxi_function *function)
{
    PXI_EACH_OF (use, function->uses, function->n_uses) {
        if (use->access & PXI_ACCESS_WRITE)
            return false;
    }
    return function->n_uses && in->body && function->object == in->body->object;
}

/* Regions come first, because a use gets only its first partner. Any code may call a getter through a pointer, and
 * code that was not read may call it by name. */
static void find_foreign_uses (search *in)
{
    const bool has_callbacks = calls_through_pointers (in, IN_REGION);
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        PXI_EACH_OF (use, at->uses, at->sets & SUPPORT ? at->n_uses : 0)
            add_foreign (in, use, NULL);
    }
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        if (!(at->sets & (INSIDE | OUTSIDE)) && is_getter (in, at))
            at->sets |= has_callbacks || !at->is_taken ? IN_REGION : OUTSIDE;
        PXI_EACH_OF (use, at->uses, at->sets & IN_REGION ? at->n_uses : 0)
            add_foreign (in, use, at);
    }
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        if ((at->sets & (INSIDE | OUTSIDE)) == OUTSIDE)
            add_user (in, at);
    }
}

static bool is_stored_inside (const search *in, pxi_extent bytes)
{
    PXI_EACH_OF (at, in->functions->all, in->functions->n) {
        PXI_EACH_OF (use, at->uses, at->sets & CALLED ? at->n_uses : 0) {
            if (use->access == PXI_ACCESS_WRITE && use->bytes.begin <= bytes.begin &&
                use->bytes.end >= bytes.end)
                return true;
        }
    }
    return false;
}

/* Return a function outside the loop that depends on a use by an item, or on which that use depends; NULL = none. */
static const pxi_function *find_partner (const search *in, const pxi_function *function,
                                         const pxi_storage_use *use)
{
    const pxi_function *partner = NULL;
    bool is_read = false, is_result = false;
    PXI_EACH_OF (at, in->foreign, in->n_foreign) {
        const uint8_t access = overlap (at->use->bytes, use->bytes) ? at->use->access : 0;
        if (access && !at->user)
            return NULL;
        /* With OpenMP, the settings of serial code reach no other thread either. */
        if (access && use->is_library && !at->use->has_regions && !(at->user->sets & IN_REGION))
            continue;
        if (!access || (at->user == function && !(function->sets & SURELY) &&
                        !pxi_function_exposes (function, at->use)))
            continue;
        is_read |= access & PXI_ACCESS_READ;
        is_result = is_result || ((access & PXI_ACCESS_READ) &&
                                  (at->user->sets & (IN_REGION | INSIDE)) == IN_REGION &&
                                  !pxi_function_sets_first (at->user, use->bytes, false));
        if (!partner && (((access & PXI_ACCESS_READ) && (use->access & PXI_ACCESS_WRITE)) ||
                         ((access & PXI_ACCESS_WRITE) && (use->access & PXI_ACCESS_READ))))
            partner = at->user;
    }
    /* A variable that only some items set, and that serial code reads, is a result too. */
    return partner && !is_result && is_stored_inside (in, use->bytes) &&
                   pxi_function_sets_first (in->body, use->bytes, is_read)
               ? NULL
               : partner;
}

/* ---- traps ------------------------------------------------------------------------------------ */

static void add_trap (search *in, const pxi_trap *trap)
{
    in->lacks_memory |= !PXI_ARRAY_APPEND (in->traps->all, in->traps->n, *trap);
}

/* The scope of a variable in a function can be much longer than its name. */
static void set_name (pxi_trap *trap, const char *symbol)
{
    char name[PXI_SYMBOL_SIZE];
    pxi_symbol_plain (symbol, false, name, sizeof name);
    const char *colon = strrchr (name, ':');
    pxi_format (trap->name, sizeof trap->name, "%s", colon ? colon + 1 : name);
}

/* GCC asks for the thread's number in each region that it divides, and so does Eigen. */
static bool has_own_team (const pxi_function *function)
{
    return function->is_region || pxi_name_begins (function->name, "_ZN5Eigen");
}

static void add_traps_of (search *in, const pxi_function *function)
{
    pxi_traps *to = in->traps;
    to->shares_work |= function->shares_work && !has_own_team (function);
    to->may_wait |= function->may_wait && (function->sets & INSIDE);
    PXI_EACH_OF (at, function->traps, function->n_traps) {
        if ((at->kind == PXI_TRAP_SIGNAL && !in->awaits_signal) ||
            (at->kind == PXI_TRAP_NUMBER && has_own_team (function)))
            continue;
        add_trap (in, &(pxi_trap){at->at, .kind = at->kind});
        to->needs_openmp |= at->kind == PXI_TRAP_NUMBER;
    }
    uintptr_t last = 0;
    PXI_EACH_OF (use, function->uses, function->n_uses) {
        const pxi_function *partner = use->at != last ? find_partner (in, function, use) : NULL;
        if (!partner)
            continue;
        pxi_trap trap = {last = use->at,
                         use->is_library             ? PXI_TRAP_LIBRARY
                         : partner->sets & IN_REGION ? PXI_TRAP_VARIABLE
                                                     : PXI_TRAP_CALLERS_VARIABLE,
                         .user = partner->at, .distance = use->bytes.begin - in->functions->thread};
        if (use->is_library)
            pxi_format (trap.name, sizeof trap.name, "%s", use->name);
        else if (use->name)
            set_name (&trap, use->name);
        add_trap (in, &trap);
        to->needs_openmp |= trap.kind != PXI_TRAP_CALLERS_VARIABLE;
    }
}

/* Much of the C library reads the thread's locale, so the body counts as its reader. */
static void add_trap_of_locale (search *in)
{
    PXI_EACH_OF (at, in->foreign, in->body ? in->n_foreign : 0) {
        if (!overlap (at->use->bytes, PXI_LOCALE_BYTES) || !at->user ||
            (at->user->sets & (IN_REGION | INSIDE)) != IN_REGION)
            continue;
        add_trap (in, &(pxi_trap){in->body->at, PXI_TRAP_LOCALE, .user = at->user->at});
        in->traps->needs_openmp = true;
        return;
    }
}

static bool find (const pxi_functions *functions, pxi_traps *traps)
{
    search in = {functions, pxi_function_at (functions, traps->body),
                 (pxi_function **)calloc (functions->n + 1, sizeof (pxi_function *)),
                 .traps = traps};
    if (!in.pending)
        return false;
    find_sets (&in);
    find_foreign_uses (&in);
    PXI_EACH_OF (at, functions->all, functions->n)
        in.awaits_signal |= (at->sets & INSIDE) && at->awaits_signal;
    PXI_EACH_OF (at, functions->all, functions->n) {
        if ((at->sets & (POSSIBLE | SUPPORT)) == POSSIBLE)
            add_traps_of (&in, at);
    }
    add_trap_of_locale (&in);
    traps->needs_openmp |= in.body && in.body->is_unread;
    free (in.foreign);
    free ((void *)in.pending);
    return !in.lacks_memory;
}

/* With the lock. Take the files of a loop, and keep them read. */
static pxi_traps *add_traps (pxi_traps_cache *cache, pxi_functions **files, uintptr_t body)
{
    if (!cache->functions || cache->functions->files != (*files)->files) {
        pxi_functions_free (&cache->functions);
        if (!pxi_functions_read (*files))
            return NULL;
        cache->functions = *files;
        *files = NULL;
    }
    pxi_traps *traps = malloc (sizeof *traps);
    if (!traps)
        return NULL;
    *traps = (pxi_traps){cache->first, body, .files = cache->functions->files};
    if (find (cache->functions, traps))
        return cache->first = traps;
    free (traps->all);
    free (traps);
    return NULL;
}

static pxi_traps *known_traps (const pxi_traps_cache *cache, uintptr_t body)
{
    pxi_traps *found = cache->first;
    while (found && found->body != body)
        found = found->next;
    return found;
}

/* The files are listed without the lock, since that takes the one of the dynamic linker. */
const pxi_traps *pxi_traps_find (pxi_traps_cache *cache, void (*code) (void))
{
    const uintptr_t body = (uintptr_t)code;
    const uint64_t n_loads = pxi_loads_count ();
    pthread_mutex_lock (&cache->lock);
    pxi_traps *found = known_traps (cache, body);
    const bool is_current = found && found->n_loads == n_loads;
    pthread_mutex_unlock (&cache->lock);
    pxi_functions *files = is_current ? NULL : pxi_functions_new (body);
    if (!files)
        return is_current ? found : NULL;
    pthread_mutex_lock (&cache->lock);
    if (!found || found->files != files->files)
        found = add_traps (cache, &files, body);
    if (found)
        found->n_loads = n_loads;
    pthread_mutex_unlock (&cache->lock);
    pxi_functions_free (&files);
    return found;
}
