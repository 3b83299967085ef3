/* Loading modules with each allocation failing in turn. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "failing.h"
#include "leak.h"
#include "module/bundle.h"
#include "module/files.h"
#include "module/libraries.h"
#include "module/load.h"
#include "module/registry.h"
#include "module/told.h"

static px_err compiled_task (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

PX_MODULE ("inside", "0.9")
PX_TASK (compiled_task)

/* Pass a module's description from an executor to its peer. */
static px_err tell (const pxi_module *loaded, char *why)
{
    pxi_module *module = NULL;
    pxi_bytes *table = pxi_module_tell (loaded);
    px_err err = table ? pxi_module_told (pxi_bytes_data (table), pxi_bytes_size (table),
                                          loaded->path, &loaded->digest, &module, why)
                       : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    pxi_bytes_release (table);
    pxi_module_free (&module);
    return err;
}

/* Load modules as a peer does while it opens. */
static px_err fill (pxi_registry *registry, char *why)
{
    pxi_module *module = NULL;
    px_err err = pxi_module_compiled_in (&px_module_v1, &module, why);
    if (err == PX_OK)
        err = pxi_registry_add (registry, &module, why);
    if (err == PX_OK)
        err = pxi_module_load (TEST_MODULES "/good.so", &module, why);
    if (err == PX_OK)
        err = tell (module, why);
    if (err == PX_OK)
        err = pxi_registry_add (registry, &module, why);
    pxi_module_free (&module);
    return err;
}

Test (module, each_failing_allocation_is_told_and_leaves_nothing)
{
    size_t n = 1;
    for (bool met = true; met; n++) {
        char why[PX_WHY_SIZE] = "";
        long n_before = failing_n_blocks ();
        failing_set (n);
        pxi_registry *registry = pxi_registry_new ();
        px_err err = registry ? fill (registry, why) : PX_ENOMEM;
        met = failing_was_met ();
        failing_set (0);
        cr_assert_eq (err, met ? PX_ENOMEM : PX_OK, "allocation %zu: %s", n, px_err_name (err));
        cr_assert (!met || !registry || strstr (why, "memory") != NULL, "%s", why);
        if (!met)
            cr_assert_not_null (pxi_registry_find (registry, "good"));
        pxi_registry_free (&registry);
        long n_lost = failing_n_blocks () - n_before;
        cr_assert_eq (n_lost, 0, "allocation %zu: %ld blocks are lost", n, n_lost);
    }
    cr_assert_gt (n, 10, "it looked at %zu allocations", n);
    TEST_NO_LEAKS ();
}

/* A program that travels with a file: its bundle is made and unpacked. */
static px_err travel (const char *path, int fd, char *why)
{
    static const char *const with[] = {TEST_MODULES "/twin.so", NULL};
    static const pxi_bundle_plan plan = {
        .program = TEST_MODULES "/good.so", .name = "good.so", .with = with, .size_max = 1 << 30};
    pxi_module *module = NULL;
    pxi_digest digest;
    cr_assert (ftruncate (fd, 0) == 0 && lseek (fd, 0, SEEK_SET) == 0);
    px_err err = pxi_bundle_write (&plan, fd, &digest, why);
    if (err == PX_OK)
        err = pxi_module_told (NULL, 0, path, &digest, &module, why);
    cr_assert (err != PX_OK || pxi_files_find (module->files, "twin.so"));
    pxi_module_free (&module);
    pxi_files_remove (path);
    return err;
}

Test (module, each_failing_allocation_is_told_when_files_travel)
{
    char path[] = "/tmp/peerexec-alloc-XXXXXX";
    int fd = mkstemp (path);
    size_t n = 1;
    for (bool met = true; met; n++) {
        char why[PX_WHY_SIZE] = "";
        long n_before = failing_n_blocks ();
        failing_set (n);
        px_err err = travel (path, fd, why);
        met = failing_was_met ();
        failing_set (0);
        cr_assert_eq (err, met ? PX_ENOMEM : PX_OK, "allocation %zu: %s %s", n, px_err_name (err),
                      why);
        cr_assert_eq (failing_n_blocks () - n_before, 0, "allocation %zu: blocks are lost", n);
    }
    cr_assert_gt (n, 8, "it looked at %zu allocations", n);
    close (fd);
    unlink (path);
}

/* This program's private libraries are the empty libgit2, and the compiler's if that is outside the system's
 * directories. */
Test (libraries, are_found_or_memory_is_out)
{
    char unused[PX_WHY_SIZE];
    pxi_libraries all = {0};
    cr_assert_eq (pxi_libraries_find ("/proc/self/exe", true, &all, unused), PX_OK);
    const uint32_t n_private = all.n;
    uint32_t n_ours = 0, n_compilers = 0;
    for (uint32_t i = 0; i < all.n; i++) {
        n_ours += strcmp (all.all[i].name, "libgit2.so.1.5") == 0;
        n_compilers += strcmp (all.all[i].name, "libgcc_s.so.1") == 0;
    }
    cr_assert_eq (n_ours, 1);
    cr_assert_eq (n_private, 1 + n_compilers);
    pxi_libraries_fini (&all);

    bool met = true;
    long before = failing_n_blocks ();
    for (size_t n = 1; met; n++) {
        char why[PX_WHY_SIZE] = "";
        pxi_libraries found = {0};
        failing_set (n);
        px_err err = pxi_libraries_find ("/proc/self/exe", true, &found, why);
        met = failing_was_met ();
        failing_set (0);
        cr_assert_eq (err, met ? PX_ENOMEM : PX_OK, "allocation %zu: %s", n, why);
        cr_assert_eq (found.n, met ? 0 : n_private, "allocation %zu", n);
        pxi_libraries_fini (&found);
        cr_assert_eq (failing_n_blocks (), before, "allocation %zu", n);
    }
}
