/* Finds and checks what PX_MODULE and PX_TASK left in a file. What a file says is an author's input: everything is
 * validated and refused with a sentence that says what to do, nothing is asserted.
 *
 * The checks run in the order in which a mistake is likely: file, kind of file, module, its ABI (before any other field
 * is believed), tables, names. The digest comes last: it reads the whole file. */
#include "module/load.h"

#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/affinity.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/sized.h"
#include "module/files.h"
#include "module/image.h"
#include "module/places.h"
#include "module/range.h"
#include "module/symbols.h"
#include "module/values.h"
#include "module/variables/variables.h"

#define PROGRAM "/proc/self/exe" /* also after its file was replaced */

bool pxi_name_is_valid (const char *name)
{
    if (!name || !*name)
        return false;
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-";
    size_t size = strspn (name, allowed);
    return size <= PX_NAME_SIZE_MAX && name[size] == '\0';
}

static px_err check_name (const char *kind, const char *name, const char *path, char *why)
{
    if (!name || !*name)
        return pxi_fail (PX_EINVAL, why, "%s: a %s has no name", path, kind);
    if (!pxi_name_is_valid (name))
        return pxi_fail (
            PX_EINVAL, why,
            "%s: the %s name '%.64s' is not valid: use at most %d letters, digits, '_' and '-'",
            path, kind, name, PX_NAME_SIZE_MAX);
    return PX_OK;
}

static const px_call_def *first_call (const px_module_def *def)
{
    return PXI_HAS (def, calls) && def->calls ? *def->calls : NULL;
}

/* Return the number of tasks in the module's table and in its list of calls; too many if either is damaged. */
static size_t count_tasks (const px_module_def *def)
{
    size_t n = (size_t)(def->tasks_end - def->tasks_begin);
    for (const px_call_def *call = first_call (def); call && n <= PXI_TASKS_MAX; call = call->next)
        n++;
    return n;
}

bool pxi_module_has_tasks (const px_module_def *def)
{
    return def && count_tasks (def);
}

static px_err check_def (const px_module_def *def, const char *path, char *why)
{
    PXI_ASSERT (def);
    if (def->abi != PX_MODULE_ABI)
        return pxi_fail (PX_EABI, why,
                         "%s was built for ABI version %u of peerexec, but this release has "
                         "version %u: build it again",
                         path, (unsigned)def->abi, (unsigned)PX_MODULE_ABI);
    if (!PXI_HAS (def, tasks_end))
        return pxi_fail (PX_EABI, why,
                         "%s: its PX_MODULE () definition has %u bytes, but this release of "
                         "peerexec needs %zu: build it again",
                         path, (unsigned)def->size, offsetof (px_module_def, ranges_begin));
    px_err err = check_name ("module", def->name, path, why);
    if (err != PX_OK)
        return err;
    if (!def->version || strlen (def->version) > PX_NAME_SIZE_MAX)
        return pxi_fail (PX_EINVAL, why,
                         "%s: the version of module '%s' has more than %d bytes, or is missing",
                         path, def->name, PX_NAME_SIZE_MAX);
    if ((!def->tasks_begin && def->tasks_end) || !count_tasks (def))
        return pxi_fail (PX_ENOTASK, why,
                         "%s: module '%s' has no tasks: register them with PX_TASK (...)", path,
                         def->name);
    if (count_tasks (def) > PXI_TASKS_MAX)
        return pxi_fail (PX_ETOOBIG, why,
                         "%s: module '%s' has more than %d tasks: split it into several modules",
                         path, def->name, PXI_TASKS_MAX);
    return PX_OK;
}

static int compare_names (const void *a, const void *b)
{
    return strcmp (((const px_task_def *)a)->name, ((const px_task_def *)b)->name);
}

/* Functions are compared as addresses: ISO C has no cast from a function to an object pointer. */
static const void *address_of (px_task_fn *function)
{
    return (const void *)(uintptr_t)function;
}

static px_err check_task (const px_task_def *task, const char *path, char *why)
{
    px_err err = check_name ("task", task->name, path, why);
    if (err == PX_OK && !task->function)
        return pxi_fail (PX_EINVAL, why,
                         "%s: the task '%s' has no function: register it with PX_TASK (...)", path,
                         task->name);
    return err;
}

static px_err add_task (pxi_module *module, const px_task_def *task, char *why)
{
    uint32_t index = module->n_tasks;
    if (index > 0 && strcmp (module->task_names[index - 1], task->name) == 0)
        return pxi_fail (PX_EDUPLICATE, why,
                         "%s: module '%s' registers the task '%s' twice: remove or rename one",
                         module->path, module->name, task->name);
    module->task_names[index] = task->name;
    module->task_functions[index] = module->task_calls[index] = address_of (task->function);
    module->n_tasks++;
    uint64_t address = (uint64_t)(uintptr_t)module->task_functions[index];
    /* A function under two names: the first is what people see in errors. */
    if (!pxi_map_get (&module->by_function, address, NULL) &&
        !pxi_map_put (&module->by_function, address, index))
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    return PX_OK;
}

bool pxi_module_make_room (pxi_module *module, size_t n_tasks)
{
    module->task_names = calloc (n_tasks, sizeof *module->task_names);
    module->task_functions = calloc (n_tasks, sizeof *module->task_functions);
    module->task_calls = calloc (n_tasks, sizeof *module->task_calls);
    module->range_of = calloc (n_tasks, sizeof *module->range_of);
    module->cost_of = calloc (n_tasks, sizeof *module->cost_of);
    module->reuse_of = calloc (n_tasks, sizeof *module->reuse_of);
    module->call_of = calloc (n_tasks, sizeof *module->call_of);
    return module->call_of && module->task_names && module->task_functions && module->task_calls &&
           module->range_of && module->cost_of && module->reuse_of;
}

/* Fill `all` with the tasks of the table and of the list of calls. */
static void list_tasks (const px_module_def *def, px_task_def *all)
{
    for (const px_task_def *const *task = def->tasks_begin; task != def->tasks_end; task++)
        *all++ = *task ? **task : (px_task_def){0};
    for (const px_call_def *call = first_call (def); call; call = call->next)
        *all++ = call->typed ? (px_task_def){call->typed->name, call->typed->function}
                             : (px_task_def){0};
}

static px_err add_tasks (pxi_module *module, const px_module_def *def, char *why)
{
    const size_t n_tasks = count_tasks (def);
    px_task_def *sorted = calloc (n_tasks, sizeof *sorted);
    px_err err = PX_OK;
    if (!pxi_module_make_room (module, n_tasks) || !sorted) {
        free (sorted);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    list_tasks (def, sorted);
    for (size_t i = 0; i < n_tasks && err == PX_OK; i++)
        err = check_task (&sorted[i], module->path, why);
    if (err == PX_OK)
        qsort (sorted, n_tasks, sizeof *sorted, compare_names);
    for (size_t i = 0; i < n_tasks && err == PX_OK; i++)
        err = add_task (module, &sorted[i], why);
    free (sorted);
    return err;
}

static px_err add_calls (pxi_module *module, const px_module_def *def, char *why)
{
    for (const px_call_def *call = first_call (def); call; call = call->next) {
        const int32_t task = pxi_module_task (module, call->typed->name);
        module->call_of[task] = call;
        if (PXI_HAS (call, reuse)) {
            module->cost_of[task] = call->cost;
            module->reuse_of[task] = call->reuse;
            module->n_shared += call->reuse != NULL;
        }
        module->exceptions = call->exceptions ? call->exceptions : module->exceptions;
        module->n_calls++;
    }
    module->places = pxi_places_new (module->n_tasks);
    module->roots = module->places ? malloc (sizeof *module->roots) : NULL;
    if (!module->roots)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    pthread_mutex_init (&module->roots->lock, NULL);
    pthread_cond_init (&module->roots->returned, NULL);
    pxi_list_init (&module->roots->waiting);
    return PX_OK;
}

static px_err add_range (pxi_module *module, const px_range_def *range, char *why)
{
    char fault[PX_WHY_SIZE];
    if (!pxi_range_def_is_valid (range, fault))
        return pxi_fail (PX_EINVAL, why, "%.200s: %.300s", module->path, fault);
    int32_t task = range->name ? pxi_module_task (module, range->name) : -1;
    if (task < 0 || module->task_functions[task] != address_of (range->function))
        return pxi_fail (PX_EINVAL, why,
                         "%s: the range task '%.64s' is not a task of module '%s': register it "
                         "with PX_RANGE_TASK (...)",
                         module->path, range->name ? range->name : "", module->name);
    if (module->range_of[task])
        return pxi_fail (
            PX_EDUPLICATE, why,
            "%s: module '%s' registers the range task '%s' twice: remove or rename one",
            module->path, module->name, range->name);
    module->range_of[task] = range;
    return PX_OK;
}

static px_err add_cost (pxi_module *module, const px_cost_def *cost, char *why)
{
    const char *name = cost && cost->name ? cost->name : "";
    int32_t task = pxi_module_task (module, name);
    if (!cost || !PXI_HAS (cost, limit_s) || task < 0 ||
        module->task_functions[task] != address_of (cost->function))
        return pxi_fail (PX_EINVAL, why,
                         "%s: PX_COST () names '%.64s', which is not a task of module '%s': give "
                         "it the name of a task",
                         module->path, name, module->name);
    if (module->range_of[task])
        return pxi_fail (PX_EINVAL, why,
                         "%s: '%s' is a range task, whose cost is measured automatically: remove "
                         "its PX_COST (...)",
                         module->path, name);
    if (module->cost_of[task])
        return pxi_fail (PX_EDUPLICATE, why,
                         "%s: module '%s' has more than one PX_COST () for '%s'", module->path,
                         module->name, name);
    module->cost_of[task] = cost;
    return PX_OK;
}

static px_err add_reuse (pxi_module *module, const px_reuse_def *reuse, char *why)
{
    const char *name = reuse && reuse->name ? reuse->name : "";
    int32_t task = pxi_module_task (module, name);
    if (!reuse || !PXI_HAS (reuse, version) || task < 0 ||
        module->task_functions[task] != address_of (reuse->function))
        return pxi_fail (PX_EINVAL, why,
                         "%s: the memoized task '%.64s' is not a task of module '%s': register it "
                         "with PX_TASK_SHARED (...)",
                         module->path, name, module->name);
    if (!reuse->version || strlen (reuse->version) > PX_NAME_SIZE_MAX)
        return pxi_fail (
            PX_EINVAL, why,
            "%s: the version of the memoized task '%s' has more than %d bytes, or is missing",
            module->path, name, PX_NAME_SIZE_MAX);
    module->reuse_of[task] = reuse;
    module->n_shared++;
    return PX_OK;
}

static px_err add_catch (pxi_module *module, const px_catch_def *def, char *why)
{
    bool known = def && def->function && def->catching && def->exceptions &&
                 pxi_module_task_at (module, address_of (def->function)) >= 0;
    if (!known)
        return pxi_fail (PX_EINVAL, why,
                         "%s: module '%s' has a C++ exception handler for a function that is not "
                         "one of its tasks: register tasks with PX_TASK (...)",
                         module->path, module->name);
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (module->task_functions[i] == address_of (def->function))
            module->task_calls[i] = address_of (def->catching);
    }
    module->exceptions = def->exceptions;
    return PX_OK;
}

/* Add what a module says of its tasks beside their names. That of a stored job may lack some tables.
 *
 * Such a module does not name its C++ runtime, nor does one in C that calls C++. Then the runtime is looked up among
 * what the module is linked with. */
static px_err add_tables (pxi_module *module, const px_module_def *def, void *image, char *why)
{
    px_err err = add_calls (module, def, why);
#define ADD_ALL(table, add)                                                                        \
    for (size_t i = 0; err == PX_OK && PXI_HAS (def, table##_end) && def->table##_begin &&         \
                       def->table##_begin + i < def->table##_end;                                  \
         i++)                                                                                      \
    err = add (module, def->table##_begin[i], why)
    ADD_ALL (ranges, add_range);
    ADD_ALL (costs, add_cost);
    ADD_ALL (reuses, add_reuse);
    ADD_ALL (catches, add_catch);
#undef ADD_ALL
    if (!module->exceptions)
        module->exceptions = (px_exceptions_fn *)(uintptr_t)dlsym (image ? image : RTLD_DEFAULT,
                                                                   "__cxa_get_globals");
    return err;
}

pxi_module *pxi_module_new (void)
{
    pxi_module *module = calloc (1, sizeof *module);
    if (!module)
        return NULL;
    module->file = PXI_KEPT_NONE;
    pxi_map_init (&module->by_function, PXI_TASKS_MAX, 0);
    return module;
}

static bool is_internal (const px_module_def *def)
{
    return strcmp (def->name, PXI_LOOP_MODULE) == 0 ||
           (strcmp (def->name, "command") == 0 && pxi_symbol_is_dynamic (def, "px_interface_"));
}

/* `file` is what is read for the digest, NULL = there is none; `path` is what it is called. Takes path, and image
 * unless it fails. */
static px_err make (const px_module_def *def, char *path, const char *file, void *image,
                    pxi_module **module_p, char *why)
{
    pxi_module *module = pxi_module_new ();
    if (!module) {
        free (path);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    module->path = path;
    px_err err = check_def (def, path, why);
    if (err == PX_OK) {
        module->name = def->name;
        module->version = def->version;
        module->is_implicit = strcmp (def->version, PX_IMPLICIT_VERSION) == 0;
        module->is_internal = is_internal (def);
        err = add_tasks (module, def, why);
    }
    if (err == PX_OK)
        err = add_tables (module, def, image, why);
    if (err == PX_OK)
        err = pxi_values_add (module, def, why);
    if (err == PX_OK && !module->is_internal && !(module->variables = pxi_variables_new (module)))
        err = pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK && file) {
        err = pxi_digest_file (file, &module->digest);
        if (err != PX_OK)
            pxi_fail (err, why, "cannot read %s: %s", path, strerror (errno));
    }
    if (err != PX_OK) {
        pxi_module_free (&module);
        return err;
    }
    module->given = module->digest;
    module->key = pxi_digest_key (&module->given);
    module->image = image;
    *module_p = module;
    return PX_OK;
}

/* dlsym () also looks into what the object depends on: a def of another file is not this module's. */
static const px_module_def *find_def (void *image)
{
    const px_module_def *def = dlsym (image, "px_module_v1");
    struct link_map *own = NULL, *holder = NULL;
    Dl_info info;
    if (!def || dlinfo (image, RTLD_DI_LINKMAP, &own) != 0 ||
        !dladdr1 (def, &info, (void **)&holder, RTLD_DL_LINKMAP))
        return NULL;
    return own == holder ? def : NULL;
}

static px_err load_image (const char *path, void **image_p, const px_module_def **def_p, char *why)
{
    px_err err = pxi_image_check (path, why);
    if (err != PX_OK)
        return err;
    const pxi_affinity affinity = pxi_affinity_now (); /* loading libgomp may pin this thread */
    /* Local: two modules may have functions of one name. Now: a missing symbol is told here and not
     * when a task first needs it. */
    void *image = dlopen (path, RTLD_NOW | RTLD_LOCAL);
    pxi_affinity_restore (&affinity);
    if (!image) {
        const char *text = dlerror ();
        return pxi_fail (PX_ENOMODULE, why, "cannot load the module: %s", text ? text : path);
    }
    *def_p = find_def (image);
    if (!*def_p) {
        dlclose (image);
        return pxi_fail (PX_ENOMODULE, why,
                         "%s is not a peerexec module: build it with PX_MODULE (...)", path);
    }
    *image_p = image;
    return PX_OK;
}

/* Absolute: dlopen () searches for a bare name, and executors are started elsewhere. If a file was removed, or lies
 * where we may not look, and somebody keeps it open for us (base/kept.h), then it has no name but the given one. */
static char *absolute_path (const char *path)
{
    char *absolute = realpath (path, NULL);
    if (!absolute && (errno == ENOENT || errno == EACCES) && strncmp (path, "/proc/", 6) == 0 &&
        access (path, R_OK) == 0)
        return strdup (path);
    return absolute;
}

static bool is_loaded (const char *path)
{
    void *image = dlopen (path, RTLD_LAZY | RTLD_NOLOAD);
    if (image)
        dlclose (image);
    return image != NULL;
}

static px_err load (const char *path, bool with_digest, pxi_module **module_p, char *why)
{
    char *absolute = absolute_path (path);
    if (!absolute)
        return pxi_fail (errno == ENOMEM ? PX_ENOMEM : PX_ENOMODULE, why,
                         "cannot open the module %s: %s", path, strerror (errno));
    pxi_kept file = pxi_kept_open (absolute);
    bool is_first = !is_loaded (absolute);
    void *image = NULL;
    const px_module_def *def = NULL;
    px_err err = load_image (absolute, &image, &def, why);
    if (err != PX_OK) {
        pxi_kept_close (&file);
        free (absolute);
        return err;
    }
    err = make (def, absolute, with_digest ? absolute : NULL, image, module_p, why);
    if (err == PX_OK) {
        (*module_p)->file = file;
        (*module_p)->is_first = is_first;
    } else {
        pxi_kept_close (&file);
        dlclose (image);
    }
    return err;
}

static px_err find_compiled_in (const px_module_def *def, bool with_digest, pxi_module **module_p,
                                char *why)
{
    if (!def)
        return pxi_fail (PX_EINVAL, why, "no module given");
    Dl_info info;
    struct link_map *holder = NULL;
    if (!dladdr1 (def, &info, (void **)&holder, RTLD_DL_LINKMAP) || !holder)
        return pxi_fail (PX_ENOMODULE, why,
                         "the module is not part of this program or its libraries: define it with "
                         "PX_MODULE (...)");
    /* The main program's entry has no name, and argv[0] need not be its file. */
    const char *file = holder->l_name[0] ? holder->l_name : PROGRAM;
    char *path = realpath (file, NULL);
    if (!path && errno != ENOMEM)
        path = strdup (file); /* replaced while it runs: the old file can still be read */
    if (!path)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    pxi_module *module = NULL;
    px_err err = make (def, path, with_digest ? file : NULL, NULL, &module, why);
    if (err != PX_OK)
        return err;
    PXI_ASSERT (module);
    module->is_program = !holder->l_name[0];
    module->file = pxi_kept_open (module->is_program ? PROGRAM : module->path);
    *module_p = module;
    return PX_OK;
}

px_err pxi_module_load (const char *path, pxi_module **module_p, char *why)
{
    return load (path, true, module_p, why);
}

px_err pxi_module_compiled_in (const px_module_def *def, pxi_module **module_p, char *why)
{
    return find_compiled_in (def, true, module_p, why);
}

px_err pxi_module_known (const px_module_def *def, const char *path, pxi_module **module_p,
                         char *why)
{
    return def ? find_compiled_in (def, false, module_p, why) : load (path, false, module_p, why);
}

px_err pxi_module_builtin (const px_module_def *def, const void *file, size_t file_size,
                           pxi_module **module_p, char *why)
{
    char *path = strdup ("built in");
    if (!path)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    const px_err err = make (def, path, NULL, NULL, module_p, why);
    if (err == PX_OK) {
        pxi_module *module = *module_p;
        pxi_digest_bytes (file, file_size, &module->digest);
        module->given = module->digest;
        module->key = pxi_digest_key (&module->given);
        module->is_builtin = true;
    }
    return err;
}

void pxi_module_free (pxi_module **module_p)
{
    pxi_module *module = *module_p;
    if (!module)
        return;
    *module_p = NULL;
    void *image = module->image;
    pxi_variables_free (&module->variables);
    pxi_kept_close (&module->file);
    pxi_files_free (&module->files);
    pxi_map_fini (&module->by_function);
    free (module->range_of);
    free (module->kernels);
    free (module->cost_of);
    free (module->reuse_of);
    free (module->call_of);
    if (module->roots) {
        pthread_mutex_destroy (&module->roots->lock);
        pthread_cond_destroy (&module->roots->returned);
    }
    free (module->roots);
    pxi_places_free (&module->places);
    free (module->task_calls);
    free (module->task_functions);
    free (module->task_names);
    free (module->table);
    free (module->path);
    free (module);
    if (image)
        dlclose (image);
}

void pxi_module_bundle (pxi_module *module, const pxi_digest *digest, pxi_files *files)
{
    module->given = *digest;
    module->key = pxi_digest_key (digest);
    module->files = files;
    pxi_kept_close (&module->file);
    module->file = pxi_kept_open (files->bundle);
}

int32_t pxi_module_task (const pxi_module *module, const char *name)
{
    uint32_t begin = 0, end = module->n_tasks;
    while (begin < end) {
        uint32_t middle = begin + (end - begin) / 2;
        int order = strcmp (name, module->task_names[middle]);
        if (order == 0)
            return (int32_t)middle;
        if (order < 0)
            end = middle;
        else
            begin = middle + 1;
    }
    return -1;
}

int32_t pxi_module_task_at (const pxi_module *module, const void *function)
{
    uint64_t index;
    if (!pxi_map_get (&module->by_function, (uint64_t)(uintptr_t)function, &index))
        return -1;
    return (int32_t)index;
}
