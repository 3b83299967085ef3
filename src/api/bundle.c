/* The bundle is made in the cache of programs, and unpacked there as on other hosts. So tasks here, too, see the files
 * as they were when the peer opened. */
#include "api/bundle.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/ask.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/names.h"
#include "base/print.h"
#include "device/source.h"
#include "module/bundle.h"
#include "module/elf_file.h"
#include "module/files.h"
#include "module/libraries.h"
#include "store/cache.h"

static bool is_wanted (const px_peer_options *options)
{
    return pxi_names_count (options->with) || pxi_names_count (options->also);
}

px_err pxi_bundle_check (const px_peer_options *options, char *why)
{
    uint32_t n = pxi_names_count (options->modules) + (options->module != NULL);
    if (!n && is_wanted (options))
        return pxi_fail (PX_EINVAL, why,
                         "cannot ship files without a module: set px_peer_options.module");
    if (n > 1 && pxi_names_count (options->also))
        return pxi_fail (PX_EINVAL, why,
                         "%u modules are given, but a build for another CPU architecture (%s) can "
                         "be shipped only with a single module: give only one module",
                         n, options->also[0]);
    return PX_OK;
}

/* Runs that follow each other often have the same files: then nothing is written. */
static px_err write_bundle (const pxi_cache *cache, const pxi_bundle_plan *plan, pxi_digest *digest,
                            char path[PATH_MAX], char *why)
{
    pxi_begun begun;
    struct stat status;
    px_err err = pxi_bundle_write (plan, -1, digest, why);
    if (err == PX_OK && pxi_cache_find (cache, pxi_digest_key (digest), path, digest))
        return PX_OK;
    if (err == PX_OK)
        err = pxi_cache_begin (cache, &begun, why);
    if (err != PX_OK)
        return err;
    err = pxi_bundle_write (plan, begun.fd, digest, why);
    if (err != PX_OK) {
        pxi_cache_forget (&begun);
        return err;
    }
    if (fstat (begun.fd, &status) == 0) /* it takes its size again when it is unpacked */
        pxi_cache_add (cache, 2 * (uint64_t)status.st_size);
    return pxi_cache_end (cache, &begun, digest, path, why);
}

static const char *file_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

static pxi_bundle_plan plan_of (const px_peer_options *options, const char *program,
                                const char *path)
{
    return (pxi_bundle_plan){.program = program,
                             .name = file_name (path),
                             .also = options->also,
                             .with = options->with,
                             .size_max = PXI_PROGRAM_BYTES_MAX};
}

static bool is_for_us (const char *path)
{
    pxi_elf file;
    if (!pxi_elf_open (path, &file))
        return false;
    pxi_elf_close (&file);
    return pxi_elf_is_for_us (&file);
}

/* Add the private libraries of the build for this host to the plan. The module for commands is a part of peerexec, and
 * uses each host's libraries as libpeerexec does. */
static px_err find_libraries (pxi_bundle_plan *plan, bool is_loaded, char *why)
{
    const char *build = plan->program;
    for (uint32_t i = 0; plan->also && plan->also[i] && !is_for_us (build); i++)
        build = plan->also[i];
    if (strcmp (plan->name, "px_command.so") == 0 || !is_for_us (build))
        return PX_OK;
    return pxi_libraries_find (build, is_loaded, &plan->libraries, why);
}

static void name_libraries (const pxi_libraries *libraries, pxi_module *module)
{
    char *text = module->libraries;
    for (uint32_t i = 0; i < libraries->n; i++) {
        const char *name = file_name (libraries->all[i].path);
        size_t used = strlen (text);
        if (!strstr (text, name))
            pxi_format (text + used, sizeof module->libraries - used, "%s%s", used ? ", " : "",
                        name);
    }
}

/* The lock keeps an eviction from removing the bundle before its files are open. */
static px_err store (const pxi_cache *cache, const pxi_bundle_plan *plan, pxi_digest *digest,
                     pxi_files **files_p, char *why)
{
    char path[PATH_MAX];
    px_err err = write_bundle (cache, plan, digest, path, why);
    if (err != PX_OK)
        return err;
    const int lock = pxi_cache_use (path);
    err = pxi_files_unpack (path, files_p, why);
    pxi_descriptor_close (lock);
    return err;
}

static px_err make (const pxi_bundle_plan *plan, pxi_digest *digest, pxi_files **files_p, char *why)
{
    pxi_cache cache;
    px_err err = pxi_cache_open (&cache, PXI_CACHE_PROGRAMS, why);
    if (err == PX_OK)
        err = store (&cache, plan, digest, files_p, why);
    if (err == PX_ESYSTEM && pxi_cache_make_room (&cache, 0))
        err = store (&cache, plan, digest, files_p, why);
    return err;
}

/* Have an executor tell the tasks: of a program, or of a module whose libraries are found only among its files. */
static px_err ask (const px_peer_options *options, const pxi_files *files, pxi_module **module_p,
                   char *why)
{
    px_err err = pxi_ask_module (options->executor, files->bundle, module_p, why);
    if (err == PX_OK && pxi_digest_file (files->program, &(*module_p)->digest) != PX_OK)
        err = pxi_fail (PX_ESYSTEM, why, "cannot read %s: %s", files->program, strerror (errno));
    return err;
}

static px_err load_planned (const px_peer_options *options, const pxi_bundle_plan *plan,
                            pxi_module **module_p, char *why)
{
    pxi_digest digest;
    pxi_files *files = NULL;
    px_err err = make (plan, &digest, &files, why);
    if (err != PX_OK)
        return err;
    bool is_program = options->executor && pxi_is_executable (files->program);
    err = is_program ? PX_ENOMODULE : pxi_module_load (files->program, module_p, why);
    if (err == PX_OK) {
        pxi_module_bundle (*module_p, &digest, files);
        return PX_OK;
    }
    if (err == PX_ENOMODULE && options->executor)
        err = ask (options, files, module_p, why);
    pxi_files_free (&files);
    return err;
}

/* Add the headers of the module's kernels to the plan. Return their file, which the caller closes; -1 = there is
 * none. */
static int add_kernels (pxi_bundle_plan *plan, pxi_module *module, char path[PXI_KEPT_NAME_SIZE])
{
    const int fd = pxi_source_ship (module);
    snprintf (path, PXI_KEPT_NAME_SIZE, "/proc/self/fd/%d", fd);
    module->is_origin = true;
    plan->extra = fd >= 0 ? path : NULL;
    plan->extra_name = PXI_SOURCE_SHIPPED;
    return fd;
}

/* Only a loaded module tells its kernels, so one whose kernels have headers is loaded twice. */
static px_err load_with_kernels (const px_peer_options *options, pxi_bundle_plan plan,
                                 pxi_module **module_p, char *why)
{
    char path[PXI_KEPT_NAME_SIZE];
    px_err err = load_planned (options, &plan, module_p, why);
    const int kernels = err == PX_OK ? add_kernels (&plan, *module_p, path) : -1;
    if (kernels >= 0) {
        pxi_module_free (module_p);
        err = load_planned (options, &plan, module_p, why);
    }
    pxi_descriptor_close (kernels);
    return err;
}

px_err pxi_bundle_load (const px_peer_options *options, const char *path, pxi_module **module_p,
                        char *why)
{
    if (!is_wanted (options)) {
        px_err err = pxi_ask_module (options->executor, path, module_p, why);
        return err == PX_OK && !(*module_p)->files ? pxi_bundle_add (options, *module_p, why) : err;
    }
    pxi_bundle_plan plan = plan_of (options, path, path);
    px_err err = find_libraries (&plan, false, why);
    if (err == PX_OK)
        err = load_with_kernels (options, plan, module_p, why);
    if (err == PX_OK)
        name_libraries (&plan.libraries, *module_p);
    pxi_libraries_fini (&plan.libraries);
    return err;
}

/* Let a module run without its bundle, which is too large or has no cache. The module still gets the bundle's key, so
 * only peers that were started with the same program and libraries run its tasks. */
static px_err withhold (pxi_bundle_plan *plan, pxi_module *module, const char *reason, char *why)
{
    plan->size_max = UINT64_MAX;
    px_err err = pxi_bundle_write (plan, -1, &module->given, why);
    module->key = pxi_digest_key (&module->given);
    pxi_format (module->withheld, sizeof module->withheld, "%s", reason);
    return err;
}

static px_err add_planned (const px_peer_options *options, pxi_bundle_plan *plan,
                           pxi_module *module, char *why)
{
    char reason[PX_WHY_SIZE];
    pxi_digest digest;
    pxi_files *files = NULL;
    name_libraries (&plan->libraries, module);
    px_err err = make (plan, &digest, &files, reason);
    if (err == PX_OK) {
        pxi_module_bundle (module, &digest, files);
        return PX_OK;
    }
    if (err == PX_ENOMEM || is_wanted (options))
        return pxi_fail (err, why, "%s", reason);
    return withhold (plan, module, reason, why);
}

px_err pxi_bundle_add (const px_peer_options *options, pxi_module *module, char *why)
{
    char program[PXI_KEPT_NAME_SIZE], path[PXI_KEPT_NAME_SIZE];
    snprintf (program, sizeof program, "/proc/self/fd/%d", module->file.fd);
    pxi_bundle_plan plan =
        plan_of (options, module->is_told ? module->path : program, module->path);
    px_err err = find_libraries (&plan, !module->is_told, why);
    const int kernels = add_kernels (&plan, module, path);
    if (err == PX_OK && (plan.libraries.n || plan.extra || is_wanted (options)))
        err = add_planned (options, &plan, module, why);
    pxi_descriptor_close (kernels);
    pxi_libraries_fini (&plan.libraries);
    return err;
}

px_err pxi_bundle_prepare (const char *path, pxi_files **files_p, char *why)
{
    char real[PATH_MAX];
    pxi_digest digest;
    if (!realpath (path, real))
        return PX_OK; /* whoever loads the file reports this */
    pxi_bundle_plan plan = plan_of (&(px_peer_options){0}, real, real);
    px_err err = find_libraries (&plan, false, why);
    if (err == PX_OK && plan.libraries.n && make (&plan, &digest, files_p, why) == PX_ENOMEM)
        err = PX_ENOMEM;
    pxi_libraries_fini (&plan.libraries);
    return err;
}
