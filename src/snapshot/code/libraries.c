/* Chooses the files whose code is read. Any other library may keep settings or results for each thread, if it has
 * thread-local storage or keys. That state counts as one variable, which each call of the library uses. */
#include "snapshot/code/functions.h"

#include <dlfcn.h>

#include "base/prng.h"
#include "module/imports.h"
#include "module/scratch.h"
#include "module/symbols.h"

#define LIBRARY_SIZE_MAX (UINT64_C (64) << 20) /* a larger one would take seconds to read */

/* An import from a library that is not read. */
typedef struct library_import {
    uintptr_t word; /* UINTPTR_MAX = the function comes from dlsym () */
    const pxi_object *library;
    bool is_taken;
} library_import;

typedef struct import_search {
    pxi_functions *functions;
    const pxi_object *caller;
    library_import *imports;
    size_t n_imports;
} import_search;

static const char *file_name (const pxi_object *object)
{
    return basename (object->info.dlpi_name);
}

/* Return whether a file imports or exports a name with this prefix, or needs such a library. */
static bool names (const pxi_object *object, const char *prefix)
{
    return pxi_symbol_is_dynamic ((const void *)object->begin, prefix);
}

static bool has_regions (const pxi_object *object)
{
    return names (object, "GOMP_parallel") || names (object, "__kmpc_fork_call");
}

/* A BLAS keeps only buffers in its threads, and GnuTLS, to which libpeerexec.a has pointers, only a random generator.
 * The modules that resolve names belong to the C library. */
static bool is_exempt (const pxi_object *object)
{
    static const char *const prefixes[] = {"libopenblas", "libmkl_",    "libblis", "libblas.",
                                           "liblapack.",  "libgnutls.", "libnss_", NULL};
    return pxi_name_is_among (file_name (object), prefixes) ||
           pxi_library_is_scratch (object->info.dlpi_name) ||
           pxi_library_is_support (object->info.dlpi_name);
}

/* If the loop is in a plug-in, as of Python, the other files of the process have nothing to do with it. */
static bool is_wanted (const pxi_objects *objects, pxi_object *object)
{
    const pxi_object *own = pxi_object_at (objects, objects->code);
    const bool is_plugin = own && own != objects->first && !names (objects->first, "px_") &&
                           !names (objects->first, file_name (own));
    if (object == own || object == objects->first)
        return object == own || !is_plugin;
    return (!is_plugin || names (own, file_name (object))) &&
           object->end - object->begin <= LIBRARY_SIZE_MAX && !is_exempt (object) &&
           pxi_object_is_private (object);
}

/* ---- libraries that are not read -------------------------------------------------------------- */

static bool is_unread_library (const pxi_object *object)
{
    return *object->info.dlpi_name && !object->is_private && !is_exempt (object);
}

/* A word that is not bound yet points into the caller's own file. If code at a fixed address takes the address of a
 * function, the name leads to its stub. */
static void take_import (void *context, const pxi_import *import)
{
    import_search *in = context;
    pxi_objects *objects = &in->functions->objects;
    const pxi_object *owner =
        import->is_copy ? NULL : pxi_object_at (objects, *(const uintptr_t *)import->at);
    if (owner && owner == in->caller)
        owner = pxi_object_at (objects, pxi_imports_function (import->name));
    if (!owner || !is_unread_library (owner))
        return;
    const bool is_taken =
        !import->is_table ||
        (!in->caller->info.dlpi_addr &&
         pxi_object_at (objects, (uintptr_t)dlsym (RTLD_DEFAULT, import->name)) == in->caller);
    objects->lacks_memory |= !PXI_ARRAY_APPEND (in->imports, in->n_imports,
                                                (library_import){import->at, owner, is_taken});
}

/* dlsym () may return a function of any library that the caller needs, or that only dlopen () can have loaded. With
 * libpeerexec.a, the call and most of these needs are ours. */
static void take_lookups (import_search *in)
{
    pxi_objects *objects = &in->functions->objects;
    const bool has_peerexec = pxi_object_at (objects, (uintptr_t)take_lookups) == in->caller;
    for (const pxi_object *library = objects->first; library; library = library->next) {
        if (!is_unread_library (library))
            continue;
        const pxi_object *user = objects->first;
        while (user && (user == library || !names (user, file_name (library))))
            user = user->next;
        if (!user || (!has_peerexec && names (in->caller, file_name (library))))
            objects->lacks_memory |= !PXI_ARRAY_APPEND (
                in->imports, in->n_imports, (library_import){UINTPTR_MAX, library, true});
    }
}

static bool is_imported (const import_search *in, const pxi_object *library)
{
    PXI_EACH_OF (import, in->imports, in->n_imports) {
        if (import->library == library)
            return true;
    }
    return false;
}

/* The state may be in another library that this one needs, as that of MPC is in MPFR. */
static void add_calls (const import_search *in, const pxi_object *library)
{
    pxi_functions *to = in->functions;
    const bool has_own_regions = has_regions (library);
    if (!to->has_regions && !has_own_regions)
        return;
    for (const pxi_object *at = to->objects.first; at; at = at->next) {
        if (!is_unread_library (at) || (at != library && !names (library, file_name (at))) ||
            (!at->info.dlpi_tls_modid && !names (at, "pthread_setspecific")))
            continue;
        const pxi_storage_use use = {.bytes = {at->begin, at->begin + 1},
                                     .name = file_name (at),
                                     .access = PXI_ACCESS_READ | PXI_ACCESS_WRITE,
                                     .is_library = true,
                                     .has_regions = has_own_regions};
        PXI_EACH_OF (import, in->imports, in->n_imports) {
            if (import->library == library)
                to->objects.lacks_memory |=
                    !PXI_ARRAY_APPEND (to->library_calls, to->n_library_calls,
                                       (pxi_library_call){import->word, use, import->is_taken});
        }
    }
}

static void find_library_calls (pxi_functions *functions)
{
    import_search in = {.functions = functions};
    for (in.caller = functions->objects.first; in.caller; in.caller = in.caller->next) {
        if (!in.caller->is_private)
            continue;
        pxi_imports_each (&in.caller->info, take_import, &in);
        if (functions->has_regions && names (in.caller, "dlsym"))
            take_lookups (&in);
    }
    for (const pxi_object *at = functions->objects.first; at; at = at->next) {
        if (is_imported (&in, at))
            add_calls (&in, at);
    }
    free (in.imports);
}

pxi_functions *pxi_functions_new (uintptr_t body)
{
    pxi_functions *functions = calloc (1, sizeof *functions);
    if (!functions)
        return NULL;
    functions->objects.code = body;
    functions->thread = (uintptr_t)__builtin_thread_pointer ();
    pxi_objects_update (&functions->objects);
    for (pxi_object *at = functions->objects.first; at; at = at->next) {
        at->is_private = is_wanted (&functions->objects, at);
        at->is_judged = true;
        if (!at->is_private)
            continue;
        functions->files = pxi_mix64 (pxi_mix64 (functions->files + at->begin) + at->end);
        functions->has_regions |= has_regions (at);
    }
    find_library_calls (functions);
    functions->files = pxi_mix64 (functions->files + functions->n_library_calls);
    if (functions->objects.lacks_memory)
        pxi_functions_free (&functions);
    return functions;
}
