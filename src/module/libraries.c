/* The search rules of the dynamic linker are not repeated here. This file follows the DT_NEEDED entries from the
 * program on, and asks the linker which file each name stands for. It does not follow libpeerexec, so the
 * dependencies of libpeerexec are shipped only if the program needs them, too. */
#include "module/libraries.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <gnu/lib-names.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/names.h"
#include "base/wait.h"
#include "core/limits.h"

extern char **environ;

enum { PRELOADS_MAX = 32, LISTING_SIZE_MAX = 1 << 20, LISTING_MS = 20000 };

typedef struct search {
    const char *program;
    char *listing; /* output of the dynamic linker; NULL = this process has loaded the program */
    void *libc;
    void *preloads[PRELOADS_MAX]; /* handles of the files in LD_PRELOAD, in their order */
    uint32_t n_preloads;
    pxi_libraries private, system; /* all libraries that were visited */
} search;

static const char *file_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

/* Copy the next element of a list to `word`, and advance *at. Return false at the end of the list. */
static bool next_word (const char **at, const char *separators, char word[PATH_MAX])
{
    *at += strspn (*at, separators);
    size_t size = strcspn (*at, separators);
    snprintf (word, PATH_MAX, "%.*s", (int)size, *at);
    *at += size;
    return size != 0;
}

/* Return the value of a variable of the dynamic linker, or "". `name` ends with '='. */
static const char *linker_variable (const char *name)
{
    for (char **word = environ; word && *word; word++) {
        if (pxi_name_begins (*word, name))
            return *word + strlen (name);
    }
    return "";
}

/* ---- which file a name stands for ------------------------------------------------------------- */

/* Write the path of a loaded library. A relative one refers to the working directory at the time of loading. */
static bool path_of_handle (void *handle, char path[PATH_MAX])
{
    struct link_map *map = NULL;
    char origin[PATH_MAX];
    if (!handle || dlinfo (handle, RTLD_DI_LINKMAP, &map) != 0)
        return false;
    if (map->l_name[0] == '/')
        return snprintf (path, PATH_MAX, "%s", map->l_name) < PATH_MAX;
    return map->l_name[0] && dlinfo (handle, RTLD_DI_ORIGIN, origin) == 0 &&
           snprintf (path, PATH_MAX, "%s/%s", origin, file_name (map->l_name)) < PATH_MAX;
}

/* Replace the file name in `context` by the path of the loaded library of that name. */
static int complete_name (struct dl_phdr_info *info, size_t size, void *context)
{
    if (strcmp (file_name (info->dlpi_name), context) != 0)
        return 0;
    snprintf (context, PATH_MAX, "%s", info->dlpi_name);
    return 1;
}

/* Lines of the listing are "\tNAME => PATH (0xADDRESS)", "\tPATH (0xADDRESS)" or "\tNAME => not found". */
static bool find_listed (const char *listing, const char *name, char path[PATH_MAX])
{
    char line[PATH_MAX];
    while (next_word (&listing, "\t\n", line)) {
        char *address = strrchr (line, '('), *arrow = strstr (line, " => ");
        if (!address || address == line || !pxi_name_begins (address, "(0x"))
            continue;
        address[-1] = '\0';
        if (arrow)
            *arrow = '\0';
        if (strcmp (file_name (line), file_name (name)) == 0)
            return snprintf (path, PATH_MAX, "%s", arrow ? arrow + strlen (" => ") : line) > 0;
    }
    return false;
}

/* The listing does not show which needed names the preloaded libraries satisfy, but this process has them as well. */
static bool resolve (const search *in, const char *name, char path[PATH_MAX])
{
    snprintf (path, PATH_MAX, "%s", file_name (name));
    bool has_origin = strchr (name, '$') && dl_iterate_phdr (complete_name, path);
    void *handle = dlopen (has_origin ? path : name, RTLD_LAZY | RTLD_NOLOAD);
    bool is_ours = !in->listing;
    for (uint32_t i = 0; i < in->n_preloads; i++)
        is_ours |= handle == in->preloads[i];
    bool found = is_ours ? path_of_handle (handle, path) : find_listed (in->listing, name, path);
    if (handle)
        dlclose (handle);
    return found;
}

/* ---- which libraries belong to the host ------------------------------------------------------- */

/* The parts of glibc must match the host's dynamic linker, and those of a GPU driver its kernel. */
static bool is_tied_to_host (const char *name)
{
    static const char *const prefixes[] = {
        "ld-linux",  "ld64.so",    "libc.so",    "libm.so",      "libmvec.so",
        "libdl.so",  "librt.so",   "libutil.so", "libresolv.so", "libpthread.so",
        "libanl.so", "libcuda.so", "libnvidia-"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (pxi_name_begins (name, prefixes[i]))
            return true;
    }
    return false;
}

static bool directory_of (const char *path, char directory[PATH_MAX])
{
    char given[PATH_MAX];
    snprintf (given, sizeof given, "%.*s.", (int)(file_name (path) - path), path);
    return realpath (given, directory) != NULL;
}

static bool is_in_library_path (const char *directory)
{
    char word[PATH_MAX], real[PATH_MAX];
    for (const char *at = linker_variable ("LD_LIBRARY_PATH="); next_word (&at, ":;", word);) {
        if (realpath (word, real) && strcmp (real, directory) == 0)
            return true;
    }
    return false;
}

/* Subdirectories of the system's directories belong to the system, unless the user selects one by LD_LIBRARY_PATH, as
 * for the variants of BLAS. */
static bool is_system (const search *in, const char *path)
{
    static const char *const roots[] = {"/usr/lib", "/usr/lib64", "/usr/lib32", "/usr/libexec",
                                        "/lib",     "/lib64",     "/lib32"};
    char directory[PATH_MAX], libc[PATH_MAX], of_libc[PATH_MAX];
    if (is_tied_to_host (file_name (path)))
        return true;
    if (!directory_of (path, directory))
        return false;
    if (path_of_handle (in->libc, libc) && directory_of (libc, of_libc) &&
        strcmp (directory, of_libc) == 0)
        return true;
    for (size_t i = 0; i < sizeof roots / sizeof *roots; i++) {
        const char *rest =
            pxi_name_begins (directory, roots[i]) ? directory + strlen (roots[i]) : "-";
        if (!*rest || *rest == '/')
            return !*rest || !is_in_library_path (directory);
    }
    return false;
}

/* ---- needed libraries ------------------------------------------------------------------------- */

static bool contains (const pxi_libraries *list, const char *name)
{
    for (uint32_t i = 0; i < list->n; i++) {
        if (strcmp (list->all[i].name, name) == 0)
            return true;
    }
    return false;
}

static px_err append (pxi_libraries *list, const char *name, const char *path)
{
    pxi_library *all = realloc (list->all, (list->n + 1) * sizeof *all);
    if (!all)
        return PX_ENOMEM;
    list->all = all;
    pxi_library *added = &all[list->n++];
    *added = (pxi_library){.name = strdup (name), .path = strdup (path)};
    return added->name && added->path ? PX_OK : PX_ENOMEM;
}

/* Read a table of the file at `path`. The table is empty if that is no readable ELF file. */
static px_err read_table (const char *path, uint32_t type, pxi_elf_table *table)
{
    pxi_elf file;
    *table = (pxi_elf_table){0};
    if (!pxi_elf_open (path, &file))
        return PX_OK;
    bool has_memory = pxi_elf_table_read (&file, type, table);
    pxi_elf_close (&file);
    return has_memory ? PX_OK : PX_ENOMEM;
}

/* Add the libraries that one file needs directly. */
static px_err add_needed (search *in, const char *file)
{
    pxi_elf_table table;
    char path[PATH_MAX];
    px_err err = read_table (file, SHT_DYNAMIC, &table);
    const ElfW (Dyn) *entries = table.entries;
    for (size_t i = 0; err == PX_OK && i < table.size / sizeof *entries; i++) {
        if (entries[i].d_tag != DT_NEEDED)
            continue;
        const char *needed = pxi_elf_table_text (&table, entries[i].d_un.d_val);
        const char *name = file_name (needed);
        if (*name && !pxi_name_begins (name, "libpeerexec.so") && !contains (&in->private, name) &&
            !contains (&in->system, name) && resolve (in, needed, path))
            err = append (is_system (in, path) ? &in->system : &in->private, name, path);
    }
    pxi_elf_table_fini (&table);
    return err;
}

/* Add all that `file` needs. A system library may need a private one, such as the BLAS that the user has selected. */
static px_err add_all_needed (search *in, const char *file)
{
    uint32_t n_private = in->private.n, n_system = in->system.n;
    px_err err = add_needed (in, file);
    while (err == PX_OK && (n_private < in->private.n || n_system < in->system.n))
        err = add_needed (in, n_private < in->private.n ? in->private.all[n_private++].path
                                                        : in->system.all[n_system++].path);
    return err;
}

/* ---- preloaded libraries ---------------------------------------------------------------------- */

static bool defines (void *handle, const char *symbol)
{
    struct link_map *own = NULL, *holder = NULL;
    Dl_info info;
    const void *address = dlsym (handle, symbol);
    return address && dlinfo (handle, RTLD_DI_LINKMAP, &own) == 0 &&
           dladdr1 (address, &info, (void **)&holder, RTLD_DL_LINKMAP) && holder == own;
}

/* Set *is_used if `file` imports a symbol of the preloaded library that neither libc nor libpeerexec defines. */
static px_err check_imports (const search *in, const char *file, void *preload, bool *is_used)
{
    pxi_elf_table table;
    px_err err = read_table (file, SHT_DYNSYM, &table);
    const ElfW (Sym) *symbols = table.entries;
    for (size_t i = 0; err == PX_OK && !*is_used && i < table.size / sizeof *symbols; i++) {
        const char *name = pxi_elf_table_text (&table, symbols[i].st_name);
        *is_used = symbols[i].st_shndx == SHN_UNDEF && *name && !pxi_name_begins (name, "px_") &&
                   defines (preload, name) && !dlsym (in->libc, name);
    }
    pxi_elf_table_fini (&table);
    return err;
}

/* Allocators, and profilers and the like that only wrap libc, observe this host and are no part of the computation. */
static px_err add_preloads (search *in)
{
    char path[PATH_MAX], name[PXI_BUNDLED_NAME_SIZE];
    px_err err = PX_OK;
    for (uint32_t i = 0, n_added = 0; err == PX_OK && i < in->n_preloads; i++) {
        void *preload = in->preloads[i];
        bool is_used = false;
        if (!path_of_handle (preload, path) || is_system (in, path) ||
            defines (preload, "malloc") || defines (preload, "px_main"))
            continue;
        err = check_imports (in, in->program, preload, &is_used);
        for (uint32_t k = 0; err == PX_OK && !is_used && k < in->private.n + in->system.n; k++) {
            const pxi_library *user =
                k < in->private.n ? &in->private.all[k] : &in->system.all[k - in->private.n];
            if (!is_tied_to_host (user->name))
                err = check_imports (in, user->path, preload, &is_used);
        }
        if (err != PX_OK || !is_used)
            continue;
        snprintf (name, sizeof name, PXI_PRELOAD_NAME, n_added++);
        err = append (&in->private, name, path);
        in->private.has_preloads = true;
        if (err == PX_OK)
            err = add_all_needed (in, path);
    }
    return err;
}

static void open_preloads (search *in)
{
    char word[PATH_MAX];
    const char *at = linker_variable ("LD_PRELOAD=");
    while (in->n_preloads < PRELOADS_MAX && next_word (&at, " :", word)) {
        void *handle = dlopen (word, RTLD_LAZY | RTLD_NOLOAD);
        if (handle)
            in->preloads[in->n_preloads++] = handle;
    }
}

/* ---- the listing of a file that is not loaded ------------------------------------------------- */

/* Run the dynamic linker as ldd does, which executes no code of the file. Return 0 or an errno. */
static int run_linker (const char *linker, const char *file, int output)
{
    size_t n = 0;
    while (environ && environ[n])
        n++;
    char **environment = calloc (n + 2, sizeof *environment);
    if (!environment)
        return ENOMEM;
    if (n)
        memcpy (environment, environ, n * sizeof *environment);
    environment[n] = (char *)"LD_TRACE_LOADED_OBJECTS=1";
    pxi_child child = PXI_CHILD_NONE;
    const pxi_child_plan plan = {.program = linker,
                                 .arguments = (const char *[]){linker, file, NULL},
                                 .environment = environment,
                                 .outputs = (int[]){output, output}};
    int result = pxi_child_start (&child, &plan);
    free (environment);
    if (result)
        return result;
    result = pxi_child_await (&child, pxi_clock_ns () + LISTING_MS * PXI_MS) ? 0 : ETIMEDOUT;
    pxi_child_end (&child);
    return result;
}

static px_err read_listing (search *in, char *why)
{
    char linker[PATH_MAX], file[PATH_MAX]; /* $ORIGIN refers to the real path */
    int fd = pxi_child_fd (memfd_create ("libraries", MFD_CLOEXEC));
    int result = fd < 0 || !realpath (in->program, file) ? errno
                 : !resolve (in, LD_SO, linker)          ? ENOENT
                                                         : run_linker (linker, file, fd);
    if (!result && !(in->listing = calloc (1, LISTING_SIZE_MAX + 1)))
        result = ENOMEM;
    if (!result && pxi_file_read_at (fd, in->listing, LISTING_SIZE_MAX, 0) < 0)
        result = errno;
    pxi_descriptor_close (fd);
    if (!result)
        return PX_OK;
    return pxi_fail (result == ENOMEM ? PX_ENOMEM : PX_ESYSTEM, why,
                     "cannot list the shared libraries of %s: %s", in->program, strerror (result));
}

px_err pxi_libraries_find (const char *path, bool is_loaded, pxi_libraries *found, char *why)
{
    search in = {.program = path, .libc = dlopen (LIBC_SO, RTLD_LAZY | RTLD_NOLOAD)};
    *found = (pxi_libraries){0};
    if (!in.libc) /* a static program */
        return PX_OK;
    open_preloads (&in);
    px_err err = is_loaded ? PX_OK : read_listing (&in, why);
    if (err == PX_OK && (add_all_needed (&in, path) != PX_OK || add_preloads (&in) != PX_OK))
        err = pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK)
        *found = in.private;
    else
        pxi_libraries_fini (&in.private);
    pxi_libraries_fini (&in.system);
    while (in.n_preloads)
        dlclose (in.preloads[--in.n_preloads]);
    dlclose (in.libc);
    free (in.listing);
    return err;
}

bool pxi_library_is_system (const char *path)
{
    const search in = {.libc = dlopen (LIBC_SO, RTLD_LAZY | RTLD_NOLOAD)};
    const bool found = is_system (&in, path);
    if (in.libc)
        dlclose (in.libc);
    return found;
}

void pxi_libraries_fini (pxi_libraries *libraries)
{
    for (uint32_t i = 0; i < libraries->n; i++) {
        free (libraries->all[i].name);
        free (libraries->all[i].path);
    }
    free (libraries->all);
    *libraries = (pxi_libraries){0};
}
