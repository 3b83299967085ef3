/* The linker's path for px_exec leads to the library of the same installation. Folders of files that came with a
 * program are on that path too, and are passed over: there may be a library of this name, of another release. */
#include "libexec/library.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "module/bundle.h"

/* Remove the first directory of a list if it begins with `prefix`. */
static void drop_first (const char *variable, const char *prefix)
{
    const char *value = getenv (variable);
    if (!value || !prefix || strncmp (value, prefix, strlen (prefix)) != 0)
        return;
    const char *others = strchr (value, ':');
    if (others)
        setenv (variable, others + 1, 1);
    else
        unsetenv (variable);
}

/* The dynamic linker has read the variable at startup, so this process still finds the libraries. */
void library_forget (const char *variable)
{
    drop_first (variable, LIBRARY_GIVEN);
    if (strcmp (variable, "LD_LIBRARY_PATH") != 0)
        return;
    drop_first (variable, getenv (LIBRARY_UPLOADED));
    unsetenv (LIBRARY_UPLOADED);
}

bool library_preloaded (const char *program, unsigned index, char path[PATH_MAX])
{
    const char *slash = strrchr (program, '/');
    if (!slash)
        return false;
    snprintf (path, PATH_MAX, "%.*s/" PXI_PRELOAD_NAME, (int)(slash - program), program, index);
    return access (path, F_OK) == 0;
}

bool library_find (char path[PATH_MAX])
{
    void *own = dlopen (NULL, RTLD_LAZY);
    Dl_serinfo size, *folders = NULL;
    bool found = false;
    if (own && dlinfo (own, RTLD_DI_SERINFOSIZE, &size) == 0)
        folders = calloc (1, size.dls_size);
    if (folders && dlinfo (own, RTLD_DI_SERINFOSIZE, folders) == 0 &&
        dlinfo (own, RTLD_DI_SERINFO, folders) == 0) {
        for (unsigned i = 0; i < folders->dls_cnt && !found; i++) {
            const char *folder = folders->dls_serpath[i].dls_name;
            snprintf (path, PATH_MAX, "%s/%s", folder, LIBRARY);
            found = strncmp (folder, LIBRARY_GIVEN, strlen (LIBRARY_GIVEN)) != 0 &&
                    access (path, R_OK) == 0;
        }
    }
    free (folders);
    return found;
}

/* Load the library, unless it was preloaded. */
static void *open_library (void)
{
    char path[PATH_MAX];
    void *library = dlopen (LIBRARY, RTLD_LAZY | RTLD_GLOBAL | RTLD_NOLOAD);
    if (!library && library_find (path))
        library = dlopen (path, RTLD_LAZY | RTLD_GLOBAL);
    return library ? library : dlopen (LIBRARY, RTLD_LAZY | RTLD_GLOBAL);
}

bool library_load (library_functions *found)
{
    void *library = open_library ();
    const struct {
        const char *name;
        void *place;
    } wanted[] = {
        {"px_executor_serve_host", &found->serve_host}, {"px_executor_current", &found->current},
        {"px_executor_printing", &found->printing},     {"px_executor_item", &found->item},
        {"px_stack_overflow", &found->stack_overflow},  {"px_err_text", &found->err_text}};
    for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
        void *function = library ? dlsym (library, wanted[i].name) : NULL;
        if (!function)
            return false;
        memcpy (wanted[i].place, &function, sizeof function);
    }
    return true;
}
