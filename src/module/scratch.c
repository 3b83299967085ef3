/* Names are kept rather than addresses, which another library could take after dlclose (). */
#include "module/scratch.h"

#include <dlfcn.h>
#include <link.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "module/elf_file.h"
#include "module/symbols.h"

typedef struct declared {
    struct declared *next;
    char name[];
} declared;

static declared *_Atomic all;

PXI_UNCHECKED const px_scratch_def *pxi_scratch_next (uintptr_t *at, uintptr_t end)
{
    const uintptr_t step = _Alignof(px_scratch_def);
    for (*at += -*at % step; *at + sizeof (px_scratch_def) <= end;) {
        const px_scratch_def *def = (const px_scratch_def *)*at;
        *at += step;
        if (def->mark[0] == PX_SCRATCH_MARK_0 && def->mark[1] == PX_SCRATCH_MARK_1)
            return def;
    }
    return NULL;
}

bool pxi_library_is_named (const char *path, const char *name)
{
    const char *file = strrchr (path, '/') ? strrchr (path, '/') + 1 : path;
    return !strncmp (file, name, strlen (name)) && strchr (".-", file[strlen (name)]);
}

bool pxi_library_is_runtime (const char *path)
{
    static const char *const names[] = {"ld",          "libc",     "libm",      "libpthread",
                                        "libdl",       "libgcc_s", "libstdc++", "libc++",
                                        "libgfortran", "libgomp",  "libomp",    "libpeerexec"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (pxi_library_is_named (path, names[i]))
            return true;
    }
    return false;
}

bool pxi_library_is_scratch (const char *path)
{
    for (const declared *at = all; at; at = at->next) {
        if (pxi_library_is_named (path, at->name))
            return !pxi_library_is_runtime (path);
    }
    return false;
}

static int is_candidate (struct dl_phdr_info *object, size_t size, void *name)
{
    return pxi_library_is_named (object->dlpi_name, name) &&
           !pxi_library_is_runtime (object->dlpi_name);
}

px_err pxi_library_declare (const char *name)
{
    if (!name || !*name || !dl_iterate_phdr (is_candidate, (void *)name))
        return PX_EINVAL;
    for (const declared *at = all; at; at = at->next) {
        if (!strcmp (at->name, name))
            return PX_OK;
    }
    declared *added = malloc (sizeof *added + strlen (name) + 1);
    if (!added)
        return PX_ENOMEM;
    memcpy (added->name, name, strlen (name) + 1);
    added->next = all;
    while (!atomic_compare_exchange_weak (&all, &added->next, added))
        continue;
    return PX_OK;
}

/* A build without threads has locks only by an option, which nothing but its imports reveals. */
const char *pxi_library_unlocked_blas (void)
{
    void *address = dlsym (RTLD_DEFAULT, "openblas_get_parallel");
    int (*is_threaded) (void);
    const char *path;
    uint64_t in_file;
    pxi_elf file;
    memcpy (&is_threaded, &address, sizeof is_threaded);
    if (!address || is_threaded () || !pxi_symbol_file_of (address, &path, &in_file) ||
        !pxi_elf_open (path, &file))
        return NULL;
    const bool has_locks = pxi_elf_imports (&file, "pthread_mutex_lock");
    pxi_elf_close (&file);
    return has_locks ? NULL : path;
}
