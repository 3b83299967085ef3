/* Objects are never removed from the list, because units of others may refer to theirs. */
#include "module/variables/objects.h"

#include <dlfcn.h>
#include <string.h>

#include "base/number.h"
#include "module/imports.h"
#include "module/libraries.h"
#include "module/scratch.h"

static pxi_object *object_new (const pxi_objects *objects, const struct dl_phdr_info *info)
{
    const size_t name_size = strlen (info->dlpi_name) + 1;
    pxi_object *object = calloc (1, sizeof *object + name_size);
    if (!object)
        return NULL;
    const char *name = memcpy (object + 1, info->dlpi_name, name_size),
               *slash = strrchr (name, '/');
    object->info = (struct dl_phdr_info){.dlpi_addr = info->dlpi_addr,
                                         .dlpi_name = name,
                                         .dlpi_phdr = info->dlpi_phdr,
                                         .dlpi_phnum = info->dlpi_phnum,
                                         .dlpi_tls_modid = info->dlpi_tls_modid};
    object->begin = UINTPTR_MAX;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        if (part->p_type != PT_LOAD)
            continue;
        object->begin = pxi_min (object->begin, info->dlpi_addr + part->p_vaddr);
        object->end = pxi_max (object->end, info->dlpi_addr + part->p_vaddr + part->p_memsz);
    }
    const bool has_module = pxi_segment_at (info, PT_LOAD, objects->code);
    object->key = has_module ? "" : !*name ? "the application" : slash ? slash + 1 : name;
    return object;
}

static int find_object (struct dl_phdr_info *info, size_t size, void *context)
{
    pxi_objects *objects = context;
    pxi_object **link = &objects->first;
    while (*link && ((*link)->info.dlpi_phdr != info->dlpi_phdr ||
                     strcmp ((*link)->info.dlpi_name, info->dlpi_name) != 0))
        link = &(*link)->next;
    if (*link)
        (*link)->is_gone = false;
    else if (!(*link = object_new (objects, info)))
        objects->lacks_memory = true;
    return 0;
}

void pxi_objects_update (pxi_objects *objects)
{
    const uint64_t n_loads = pxi_loads_count ();
    if (objects->first && n_loads == objects->n_loads)
        return;
    objects->n_loads = n_loads;
    for (pxi_object *object = objects->first; object; object = object->next)
        object->is_gone = true;
    dl_iterate_phdr (find_object, objects);
}

void pxi_objects_fini (pxi_objects *objects)
{
    for (pxi_object *object; (object = objects->first); free (object)) {
        objects->first = object->next;
        for (size_t i = 0; i < object->n_units; i++)
            free (object->units[i].edges);
        free (object->units);
        free (object->names);
    }
}

pxi_object *pxi_object_at (const pxi_objects *objects, uintptr_t address)
{
    pxi_object *object = objects->first;
    while (object && (object->is_gone || address < object->begin || address > object->end))
        object = object->next;
    return object;
}

pxi_object *pxi_object_named (const pxi_objects *objects, const char *key)
{
    pxi_object *object = objects->first;
    while (object && (object->is_gone || strcmp (object->key, key) != 0))
        object = object->next;
    return object;
}

bool pxi_library_is_support (const char *path)
{
    static const char *const names[] = {
        "libasan", "libatomic",   "libc++abi",   "libclang_rt", "libiomp5",     "libjemalloc",
        "liblsan", "libmimalloc", "libquadmath", "libtbb",      "libtbbmalloc", "libtcmalloc",
        "libtsan", "libubsan",    "libunwind",   "linux",       "px_program",   "px_try"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (pxi_library_is_named (path, names[i]))
            return true;
    }
    return pxi_library_is_runtime (path);
}

bool pxi_object_is_private (pxi_object *object)
{
    const char *path = object->info.dlpi_name;
    if (!object->is_judged)
        object->is_private = !*object->key || (*path && !pxi_library_is_support (path) &&
                                               !pxi_library_is_system (path));
    object->is_judged = true;
    return object->is_private;
}

bool pxi_object_is_writable (const pxi_object *object, uintptr_t address)
{
    const ElfW (Phdr) *part = pxi_segment_at (&object->info, PT_LOAD, address);
    return part && (part->p_flags & PF_W) && !pxi_segment_at (&object->info, PT_GNU_RELRO, address);
}

bool pxi_objects_provide (const pxi_objects *objects, const char *name)
{
    for (pxi_object *object = objects->first; object; object = object->next) {
        const char *path = object->info.dlpi_name;
        void *handle = *path && !object->is_gone ? dlopen (path, RTLD_LAZY | RTLD_NOLOAD) : NULL;
        pxi_object *owner =
            handle ? pxi_object_at (objects, (uintptr_t)dlsym (handle, name)) : NULL;
        if (handle)
            dlclose (handle);
        dlerror ();
        if (owner)
            return !pxi_object_is_private (owner);
    }
    return false;
}
