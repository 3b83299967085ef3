/* An executor runs task code, which may have written over anything. So what it tells is checked as if the module lay
 * here: names, their number and their order, by which tasks are found. */
#include "module/told.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "module/bundle.h"
#include "module/elf_file.h"
#include "module/files.h"
#include "module/range.h"

typedef struct told_kernel {
    px_range_def def;
    px_arg args[PX_ARGS_MAX];
} told_kernel;

/* ---- telling ---------------------------------------------------------------------------------- */

static void put (FILE *to, const char *text)
{
    fwrite (text ? text : "", 1, text ? strlen (text) + 1 : 1, to);
}

/* Numbers are whole ones, since the program may have set a locale. */
static uint64_t bits_of (double value)
{
    uint64_t bits;
    memcpy (&bits, &value, sizeof bits);
    return bits;
}

static void tell_kernel (const px_range_def *def, FILE *to)
{
    const char *texts[] = {def->name, def->source, def->kernel, def->options, def->file};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        put (to, texts[i]);
    fprintf (to, "%u %u %u%c", def->line, def->items_elements, def->n_args, 0);
    for (uint32_t i = 0; i < def->n_args; i++) {
        const px_arg *arg = &def->args[i];
        fprintf (to, "%u %u %u %u %" PRIx64 " %" PRIx64 "%c", (unsigned)arg->kind,
                 arg->element_size, arg->elements, (unsigned)arg->number, bits_of (arg->absolute),
                 bits_of (arg->relative), 0);
    }
}

/* Only what a device needs is told. */
static void tell_kernels (const pxi_module *module, FILE *to)
{
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (module->range_of[i] && module->range_of[i]->source)
            tell_kernel (module->range_of[i], to);
    }
}

pxi_bytes *pxi_module_tell (const pxi_module *module)
{
    char *text = NULL;
    size_t size = 0;
    FILE *to = open_memstream (&text, &size);
    if (!to)
        return NULL;
    put (to, module->name);
    put (to, module->version);
    for (uint32_t i = 0; i < module->n_tasks; i++)
        put (to, module->task_names[i]);
    put (to, "");
    tell_kernels (module, to);
    bool written = !ferror (to);
    pxi_bytes *table = fclose (to) == 0 && written ? pxi_bytes_copy (text, size) : NULL;
    free (text);
    return table;
}

/* ---- what was told ---------------------------------------------------------------------------- */

/* Functions in C stay with the executors, so two that are never called stand for them. */
static px_err no_chunk (px_task *task, const px_chunk *chunk)
{
    return PX_ESTATE;
}

static void no_reduce (void *total, const void *more, size_t size)
{
}

/* "" when there is none left. */
static const char *next (const char **at, const char *end)
{
    const char *text = *at;
    if (text >= end)
        return "";
    *at += strlen (text) + 1;
    return text;
}

static bool take_arg (const char *text, px_arg *arg)
{
    uint32_t kind, number;
    uint64_t absolute, relative;
    if (sscanf (text, "%9u %9u %9u %9u %16" SCNx64 " %16" SCNx64, &kind, &arg->element_size,
                &arg->elements, &number, &absolute, &relative) != 6)
        return false;
    arg->kind = (px_arg_kind)kind;
    arg->number = (px_number)number;
    memcpy (&arg->absolute, &absolute, sizeof absolute);
    memcpy (&arg->relative, &relative, sizeof relative);
    arg->reduce = arg->kind == PX_ARG_REDUCED ? no_reduce : NULL;
    return true;
}

static bool take_kernel (told_kernel *kernel, const char **at, const char *end)
{
    px_range_def *def = &kernel->def;
    const char **const texts[] = {&def->name, &def->source, &def->kernel, &def->options,
                                  &def->file};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        *texts[i] = next (at, end);
    def->size = sizeof *def;
    def->run = no_chunk;
    def->args = kernel->args;
    if (sscanf (next (at, end), "%9u %9u %9u", &def->line, &def->items_elements, &def->n_args) !=
            3 ||
        def->n_args > PX_ARGS_MAX)
        return false;
    for (uint32_t i = 0; i < def->n_args; i++) {
        if (!take_arg (next (at, end), &kernel->args[i]))
            return false;
    }
    return *def->source && *def->kernel && pxi_range_def_is_valid (def, NULL);
}

/* Fill in module->range_of. The last byte before `end` is a NUL. */
static px_err take_kernels (pxi_module *module, const char *at, const char *end, char *why)
{
    uint32_t n = 0;
    told_kernel *kernels = at < end ? calloc (module->n_tasks, sizeof *kernels) : NULL;
    module->kernels = kernels;
    if (at < end && !kernels)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    while (at < end) {
        bool is_one = n < module->n_tasks && take_kernel (&kernels[n], &at, end);
        int32_t task = is_one ? pxi_module_task (module, kernels[n].def.name) : -1;
        if (task < 0 || module->range_of[task])
            return pxi_fail (PX_EINVAL, why, "%s: its table of kernels is damaged: build it again",
                             module->path);
        module->range_of[task] = &kernels[n++].def;
    }
    return PX_OK;
}

/* Versions are free text, and logs show them. */
static bool is_version (const char *text)
{
    size_t size = 0;
    while ((unsigned char)text[size] >= ' ' && text[size] != 0x7f)
        size++;
    return !text[size] && size <= PX_NAME_SIZE_MAX;
}

/* Up to the empty one. */
static uint32_t count_texts (const char *at, const char *end)
{
    uint32_t n = 0;
    for (; at < end && *at; n++)
        at += strlen (at) + 1;
    return n;
}

/* Return what is wrong with the names, or NULL. The table ends with a NUL. */
static const char *take_tasks (pxi_module *module, const char *at, uint32_t n)
{
    for (; module->n_tasks < n; at += strlen (at) + 1) {
        const char *const *last = module->task_names + module->n_tasks;
        if (!pxi_name_is_valid (at))
            return "the name of a task is not valid";
        if (module->n_tasks && strcmp (last[-1], at) >= 0)
            return "the tasks are not sorted by name";
        module->task_names[module->n_tasks++] = at;
    }
    return NULL;
}

static px_err take_table (pxi_module *module, size_t size, char *why)
{
    const char *table = module->table, *end = table + size, *fault = NULL;
    const char *version = table[size - 1] ? end : table + strlen (table) + 1;
    const char *tasks = version < end ? version + strlen (version) + 1 : end;
    uint32_t n = count_texts (tasks, end);
    if (!n || n > PXI_TASKS_MAX)
        return pxi_fail (PX_EINVAL, why, "%s: its table of tasks is damaged: build it again",
                         module->path);
    module->name = table;
    module->version = version;
    if (!pxi_module_make_room (module, n))
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (!pxi_name_is_valid (module->name))
        fault = "the module's name is not valid";
    else if (!is_version (module->version))
        fault = "the module's version is not valid";
    else
        fault = take_tasks (module, tasks, n);
    if (fault)
        return pxi_fail (PX_EINVAL, why, "%s: its table of tasks is damaged: %s; build it again",
                         module->path, fault);
    const char *last = module->task_names[n - 1];
    return take_kernels (module, last + strlen (last) + 2, end, why);
}

static const char *program_of (const pxi_module *module)
{
    return module->files ? module->files->program : module->path;
}

/* Give a new module its path and its tasks, but nothing from its file. */
static px_err fill (pxi_module *module, const char *table, size_t size, const char *path, char *why)
{
    if (size > PXI_TABLE_SIZE_MAX)
        return pxi_fail (PX_EINVAL, why,
                         "%s: its table of tasks has %zu bytes, but at most %d are allowed: split "
                         "it into several modules",
                         path, size, PXI_TABLE_SIZE_MAX);
    module->path = strdup (path);
    module->table = size ? malloc (size) : NULL;
    if (!module->path || (size && !module->table))
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (!size)
        return PX_OK;
    memcpy (module->table, table, size);
    return take_table (module, size, why);
}

px_err pxi_module_told (const char *table, size_t size, const char *path, const pxi_digest *digest,
                        pxi_module **module_p, char *why)
{
    pxi_module *module = pxi_module_new ();
    if (!module)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = fill (module, table, size, path, why);
    /* an executor needs the files that came with a program to start it */
    if (err == PX_OK && pxi_is_bundle (path))
        err = pxi_files_reopen (path, &module->files, why);
    if (err != PX_OK) {
        pxi_module_free (&module);
        return err;
    }
    if (!size) {
        const char *slash = strrchr (program_of (module), '/');
        module->name = slash ? slash + 1 : module->path;
        module->version = "";
    }
    module->digest = module->given = *digest;
    module->key = pxi_digest_key (digest);
    module->is_told = true;
    module->is_program = pxi_is_executable (program_of (module));
    if (!module->is_program && !pxi_image_interface (program_of (module), module->interface)) {
        pxi_module_free (&module);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    module->is_internal = module->interface[0] && strcmp (module->name, "command") == 0;
    module->file = pxi_kept_open (module->path);
    *module_p = module;
    return PX_OK;
}

/* Exchange all that take_table () fills in. */
static void exchange_tasks (pxi_module *a, pxi_module *b)
{
    const pxi_module former = *a;
#define EXCHANGE(field) (a->field = b->field, b->field = former.field)
    EXCHANGE (name);
    EXCHANGE (version);
    EXCHANGE (table);
    EXCHANGE (kernels);
    EXCHANGE (n_tasks);
    EXCHANGE (task_names);
    EXCHANGE (task_functions);
    EXCHANGE (task_calls);
    EXCHANGE (range_of);
    EXCHANGE (cost_of);
    EXCHANGE (reuse_of);
    EXCHANGE (call_of);
#undef EXCHANGE
}

px_err pxi_module_learn (pxi_module *module, const pxi_bytes *table, const char *refused, char *why)
{
    pxi_module *told = pxi_module_new ();
    if (!told)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = fill (told, pxi_bytes_data (table), pxi_bytes_size (table), module->path, why);
    if (err == PX_OK && !told->n_tasks)
        err = pxi_fail (PX_EINVAL, why, "%s: its table of tasks is empty: build it again",
                        module->path);
    if (err == PX_OK && refused && !strcmp (told->name, refused))
        err = pxi_fail (PX_ENOMODULE, why, "the owner of this peer does not allow the module '%s'",
                        refused);
    if (err == PX_OK)
        exchange_tasks (module, told);
    pxi_module_free (&told);
    return err;
}
