/* Objects are never removed from the list, because units of others may refer to theirs. */
#include "module/variables/objects.h"

#include <dlfcn.h>
#include <limits.h>
#include <string.h>

#include "base/number.h"
#include "module/imports.h"
#include "module/libraries.h"
#include "module/scratch.h"

/* A loaded file, as it was while the dynamic linker's lock was held. */
typedef struct loaded_file {
    size_t n_skipped;
    uintptr_t code; /* as in pxi_objects */
    bool has_module;
    pxi_object object; /* without its names */
    char path[PATH_MAX];
} loaded_file;

static int copy_file (struct dl_phdr_info *info, size_t size, void *context)
{
    loaded_file *to = context;
    if (to->n_skipped--)
        return 0;
    pxi_object *object = &to->object;
    *object = (pxi_object){.info = {.dlpi_addr = info->dlpi_addr,
                                    .dlpi_phdr = info->dlpi_phdr,
                                    .dlpi_phnum = info->dlpi_phnum,
                                    .dlpi_tls_modid = info->dlpi_tls_modid},
                           .begin = UINTPTR_MAX};
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        if (part->p_type != PT_LOAD)
            continue;
        object->begin = pxi_min (object->begin, info->dlpi_addr + part->p_vaddr);
        object->end = pxi_max (object->end, info->dlpi_addr + part->p_vaddr + part->p_memsz);
    }
    to->has_module = pxi_segment_at (info, PT_LOAD, to->code);
    memcpy (to->path, info->dlpi_name, strnlen (info->dlpi_name, sizeof to->path - 1));
    return 1;
}

static pxi_object *object_new (const loaded_file *file)
{
    const size_t name_size = strlen (file->path) + 1;
    pxi_object *object = malloc (sizeof *object + name_size);
    if (!object)
        return NULL;
    *object = file->object;
    const char *name = object->info.dlpi_name = memcpy (object + 1, file->path, name_size);
    object->key = file->has_module ? "" : !*name ? "the application" : basename (name);
    return object;
}

/* False: there is no file with this index. */
static bool notice_file (pxi_objects *objects, size_t index)
{
    loaded_file file = {.n_skipped = index, .code = objects->code};
    if (!dl_iterate_phdr (copy_file, &file))
        return false;
    pxi_object **link = &objects->first;
    while (*link && ((*link)->info.dlpi_phdr != file.object.info.dlpi_phdr ||
                     strcmp ((*link)->info.dlpi_name, file.path) != 0))
        link = &(*link)->next;
    if (*link)
        (*link)->is_gone = false;
    else if (!(*link = object_new (&file)))
        objects->lacks_memory = true;
    return true;
}

/* Allocating in a callback of dl_iterate_phdr () can deadlock, since tcmalloc calls that function under its own lock.
 * So the files are taken one by one, and again if another thread loads or unloads one meanwhile. */
void pxi_objects_update (pxi_objects *objects)
{
    for (uint64_t n_loads; (n_loads = pxi_loads_count ()) != objects->n_loads;) {
        objects->n_loads = n_loads;
        for (pxi_object *object = objects->first; object; object = object->next)
            object->is_gone = true;
        for (size_t index = 0; notice_file (objects, index);)
            index++;
    }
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
