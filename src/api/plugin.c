/* An application that does not know peerexec may unload its libraries, and rejects our options if it is started again
 * as a peer. So the library stays loaded, and its local peers are peerd. */
#include "api/plugin.h"

#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "module/symbols.h"

const char *pxi_plugin_file (const void *address)
{
    const struct link_map *object;
    Dl_info info;
    return dladdr1 (address, &info, (void **)&object, RTLD_DL_LINKMAP) && object->l_name[0]
               ? object->l_name
               : NULL;
}

static const char *own_library (void)
{
    static const char within = 1;
    return pxi_plugin_file (&within);
}

void pxi_plugin_pin (const px_module_def *module)
{
    const char *const names[] = {own_library (), pxi_plugin_file (module)};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (names[i])
            dlopen (names[i], RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
    }
}

/* An application that passes its own arguments on to a library expects it to read them. */
bool pxi_plugin_is_caller (char *const *argv, const px_module_def *module)
{
    return own_library () && (!module || pxi_plugin_file (module)) &&
           !(argv && argv[0] == program_invocation_name) &&
           !pxi_symbol_is_dynamic (NULL, "px_start");
}

static int count_loads (struct dl_phdr_info *object, size_t size, void *context)
{
    return (int)(object->dlpi_adds % INT32_MAX) + 1;
}

/* The dynamic linker is on the stack, but not at its bottom as during the program's start. */
bool pxi_plugin_is_loading (atomic_int *n_finished)
{
    enum { FRAMES_MAX = 128 };
    const int n_loads = dl_iterate_phdr (count_loads, NULL);
    void *frames[FRAMES_MAX];
    bool has_linker = false;
    Dl_info info;
    for (int i = 0, n = n_loads == *n_finished ? 0 : backtrace (frames, FRAMES_MAX); i < n; i++) {
        const bool is_known = dladdr (frames[i], &info);
        if (is_known && (uintptr_t)info.dli_fbase == getauxval (AT_BASE))
            has_linker = true;
        else if (is_known && has_linker)
            return true;
    }
    atomic_store_explicit (n_finished, n_loads, memory_order_relaxed);
    return false;
}

bool pxi_plugin_needs (const char *daemon)
{
    return access (daemon, X_OK) == 0 || !dlsym (dlopen (NULL, RTLD_LAZY), "px_start");
}

/* The thread that starts peerd may end first. So the kernel kills it when a pipe closes, which is at our exit. */
int pxi_plugin_start_peer (const char *const *words, pxi_child *child)
{
    int ends[2];
    if (pipe2 (ends, O_CLOEXEC) != 0)
        return errno;
    ends[0] = pxi_child_fd (ends[0]);
    pxi_standard_avoid (ends[1]);
    const pxi_child_plan plan = {.program = words[0], .arguments = words, .input = &ends[0]};
    const int result = pxi_child_start (child, &plan);
    if (!result && !fcntl (ends[0], F_SETOWN, child->pid) && !fcntl (ends[0], F_SETSIG, SIGKILL))
        fcntl (ends[0], F_SETFL, O_ASYNC);
    pxi_descriptor_close (ends[0]);
    return result;
}
