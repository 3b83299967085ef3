/* module/told: a module as its executor tells it, and texts that no executor of ours would tell. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "leak.h"
#include "module/elf_file.h"
#include "module/told.h"

#define GOOD TEST_MODULES "/good.so"

static const pxi_digest digest = {{1, 2, 3, 4, 5, 6, 7, 8, 9}};

static pxi_module *told (const char *table, size_t size, px_err expected, char why[PX_WHY_SIZE])
{
    pxi_module *module = NULL;
    px_err err = pxi_module_told (table, size, GOOD, &digest, &module, why);
    cr_assert_eq (err, expected, "%s: %s", px_err_name (err), why);
    cr_assert_eq (err == PX_OK, module != NULL);
    return module;
}

Test (told, a_module_has_the_tasks_of_the_one_that_was_loaded_elsewhere)
{
    pxi_module *loaded = NULL;
    char why[PX_WHY_SIZE] = "";
    cr_assert_eq (pxi_module_load (GOOD, &loaded, why), PX_OK, "%s", why);
    pxi_bytes *table = pxi_module_tell (loaded);
    pxi_module *module = told (pxi_bytes_data (table), pxi_bytes_size (table), PX_OK, why);
    pxi_bytes_release (table);
    cr_assert_str_eq (module->name, loaded->name);
    cr_assert_str_eq (module->version, loaded->version);
    cr_assert_eq (module->n_tasks, loaded->n_tasks);
    for (uint32_t i = 0; i < loaded->n_tasks; i++)
        cr_assert_eq (pxi_module_task (module, loaded->task_names[i]), (int32_t)i);
    cr_assert_eq (pxi_module_task (module, "delta"), -1);
    cr_assert_eq (pxi_module_task_at (module, loaded->task_functions[0]), -1);
    cr_assert_str_eq (module->path, GOOD);
    cr_assert_str_eq (module->file.path, GOOD);
    cr_assert_eq (module->key, UINT64_C (0x0102030405060708));
    cr_assert (module->is_told && !module->is_program && !module->image);
    pxi_module_free (&loaded);
    pxi_module_free (&module);
    TEST_NO_LEAKS ();
}

/* ---- kernels ---- */

static px_err scale_c (px_task *task, const px_chunk *chunk)
{
    return PX_OK;
}

static void add_up (void *total, const void *more, size_t size)
{
}

static const px_arg scale_args[] = {PX_IN (float), PX_OUT_FLOAT (1e-5),
                                    PX_REDUCED_DOUBLE (add_up, 0.25), PX_COUNT};
static const px_range_def scale = {.size = sizeof scale,
                                   .name = "scale",
                                   .run = scale_c,
                                   .args = scale_args,
                                   .n_args = 4,
                                   .source = "kernel void scale (...)\n{}",
                                   .kernel = "scale",
                                   .options = "-DN=4",
                                   .items_elements = 4,
                                   .file = "scale.cl",
                                   .line = 17};

static pxi_bytes *table_with_kernel (void)
{
    pxi_module *module = pxi_module_new ();
    cr_assert (module && pxi_module_make_room (module, 2));
    module->name = "maths";
    module->version = "";
    module->task_names[module->n_tasks++] = "other";
    module->task_names[module->n_tasks] = "scale";
    module->range_of[module->n_tasks++] = &scale;
    pxi_bytes *table = pxi_module_tell (module);
    pxi_module_free (&module);
    return table;
}

Test (told, a_module_has_the_kernels_of_the_one_that_was_loaded_elsewhere)
{
    char why[PX_WHY_SIZE] = "";
    pxi_bytes *table = table_with_kernel ();
    pxi_module *module = told (pxi_bytes_data (table), pxi_bytes_size (table), PX_OK, why);
    const px_range_def *def = module->range_of[1];
    cr_assert (!module->range_of[0] && def);
    cr_assert_str_eq (def->source, scale.source);
    cr_assert_str_eq (def->kernel, "scale");
    cr_assert_str_eq (def->options, "-DN=4");
    cr_assert_str_eq (def->file, "scale.cl");
    cr_assert (def->line == 17 && def->items_elements == 4 && def->n_args == 4);
    for (uint32_t i = 0; i < 4; i++) {
        const px_arg *arg = &def->args[i], *own = &scale_args[i];
        cr_expect (arg->kind == own->kind && arg->element_size == own->element_size &&
                       arg->elements == own->elements && arg->number == own->number,
                   "argument %u", i);
        cr_expect (arg->absolute == own->absolute && arg->relative == own->relative, "argument %u",
                   i);
    }
    pxi_bytes_release (table);
    pxi_module_free (&module);
    TEST_NO_LEAKS ();
}

/* Each byte in turn is another one, and each length a shorter one. */
Test (told, kernels_that_are_damaged_are_refused_or_harmless)
{
    char why[PX_WHY_SIZE] = "";
    pxi_bytes *table = table_with_kernel ();
    char *bytes = pxi_bytes_data (table);
    size_t size = pxi_bytes_size (table);
    uint32_t n_refused = 0;
    for (size_t at = 0; at < 2 * size; at++) {
        char kept = bytes[at % size];
        pxi_module *module = NULL;
        bytes[at % size] = at < size ? '9' : '\0';
        n_refused += pxi_module_told (bytes, size, GOOD, &digest, &module, why) != PX_OK;
        pxi_module_free (&module);
        bytes[at % size] = kept;
        n_refused += pxi_module_told (bytes, at % size, GOOD, &digest, &module, why) != PX_OK;
        pxi_module_free (&module);
    }
    cr_expect_gt (n_refused, size);
    pxi_bytes_release (table);
    TEST_NO_LEAKS ();
}

Test (told, a_module_without_a_table_has_the_name_of_its_file)
{
    char why[PX_WHY_SIZE] = "";
    pxi_module *module = told (NULL, 0, PX_OK, why);
    cr_assert_str_eq (module->name, "good.so");
    cr_assert_eq (module->n_tasks, 0);
    cr_assert_eq (pxi_module_task (module, "alpha"), -1);
    pxi_module_free (&module);
    TEST_NO_LEAKS ();
}

#define TEXT(text) text, sizeof text /* the last NUL is the string's own */

Test (told, a_damaged_table_is_refused)
{
    static const struct {
        const char *table;
        size_t size;
        const char *part; /* of the sentence */
    } rows[] = {
        {"", 1, "is damaged"},
        {TEXT ("name"), "is damaged"},
        {TEXT ("name\0001.0"), "is damaged"},
        {"name\0001.0\0task", 13, "is damaged"}, /* without the last NUL */
        {TEXT ("bad.name\0001.0\0task"), "module's name is not valid"},
        {TEXT ("\0001.0\0task"), "module's name is not valid"},
        {TEXT ("name\0\33[2J\0task"), "module's version is not valid"},
        {TEXT ("name\0a version that has 32 characters\0task"), "module's version is not valid"},
        {TEXT ("name\0001.0\0"), "is damaged"},
        {TEXT ("name\0001.0\0a task"), "the name of a task is not valid"},
        {TEXT ("name\0001.0\0a_name_of_thirty_two_letters_abc"), "the name of a task is not valid"},
        {TEXT ("name\0001.0\0one\0one"), "not sorted by name"},
        {TEXT ("name\0001.0\0two\0one"), "not sorted by name"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char why[PX_WHY_SIZE] = "";
        told (rows[i].table, rows[i].size, PX_EINVAL, why);
        cr_expect (strstr (why, rows[i].part) && strstr (why, GOOD), "row %zu: %s", i, why);
    }
    TEST_NO_LEAKS ();
}

/* The largest table of a module that can be loaded, and one with a task more. */
Test (told, a_table_has_as_many_tasks_as_a_module)
{
    char why[PX_WHY_SIZE] = "";
    size_t size = (PXI_TASKS_MAX + 3) * (PX_NAME_SIZE_MAX + 1), at = 0;
    char *table = calloc (1, size);
    for (uint32_t i = 0; i < PXI_TASKS_MAX + 3; i++, at += PX_NAME_SIZE_MAX + 1)
        snprintf (table + at, PX_NAME_SIZE_MAX + 1, "%031u", i);
    pxi_module *module = told (table, size - PX_NAME_SIZE_MAX - 1, PX_OK, why);
    cr_assert_eq (module->n_tasks, PXI_TASKS_MAX);
    pxi_module_free (&module);
    told (table, size, PX_EINVAL, why);
    cr_assert_not_null (strstr (why, "is damaged"), "%s", why);
    told (table, PXI_TABLE_SIZE_MAX + 1, PX_EINVAL, why);
    cr_assert_not_null (strstr (why, "at most"), "%s", why);
    memset (table, 0, size);
    memcpy (table, "n\0v", 4);
    told (table, PXI_TASKS_MAX + 5, PX_EINVAL, why);
    free (table);
    TEST_NO_LEAKS ();
}

Test (told, programs_are_known_from_modules)
{
    cr_assert (pxi_is_executable ("/proc/self/exe"));
    cr_assert (pxi_is_executable ("/bin/sh"));
    cr_assert (!pxi_is_executable (GOOD));
    cr_assert (!pxi_is_executable (TEST_SOURCE));
    cr_assert (!pxi_is_executable ("/nothing/here"));
}

/* The journal removes its copy of a program when the last job ends, even while an executor starts. */
Test (told, a_module_learns_its_tasks_after_its_file_was_removed)
{
    static const char table[] = "late\0001\0task\0";
    char path[] = "/tmp/told-XXXXXX", why[PX_WHY_SIZE] = "";
    pxi_module *module = NULL;
    pxi_bytes *bytes = pxi_bytes_copy (table, sizeof table);
    close (mkstemp (path));
    cr_assert_eq (pxi_module_told (NULL, 0, path, &digest, &module, why), PX_OK, "%s", why);
    unlink (path);
    cr_assert_eq (pxi_module_learn (module, bytes, "late", why), PX_ENOMODULE);
    cr_assert_eq (module->n_tasks, 0);
    cr_assert_eq (pxi_module_learn (module, bytes, NULL, why), PX_OK, "%s", why);
    cr_assert_str_eq (module->task_names[0], "task");
    cr_assert_geq (module->file.fd, 0);
    pxi_bytes_release (bytes);
    pxi_module_free (&module);
}
