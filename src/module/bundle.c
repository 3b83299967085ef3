/* The format: a header, a record for each file, and the bytes of all files in this order. Numbers are little-endian.
 *
 * A bundle comes from another host, so every field is checked before it is used: names lead to no other folder and
 * differ from each other, and the sizes add up to that of the bundle.
 *
 * Version 2 has the same layout, and says that executors must preload some of the files. Only such bundles get it,
 * because the digest of a bundle names memoized results. */
#include "module/bundle.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"

enum { VERSION = 1, VERSION_PRELOADS = 2 };
enum { IS_BUILD = 1, IS_EXECUTABLE = 2, CHUNK_SIZE = 65536, MIB = 1 << 20 };

#define MAGIC "PXBUNDLE"
enum { MAGIC_SIZE = sizeof MAGIC - 1 };

typedef struct header {
    char magic[MAGIC_SIZE];
    uint32_t version, n;
} header;

typedef struct record {
    uint64_t size;
    uint32_t flags, reserved;
    char name[PXI_BUNDLED_NAME_SIZE];
} record;

static_assert (sizeof (header) == 16 && sizeof (record) == 16 + PXI_BUNDLED_NAME_SIZE,
               "no padding");

/* ---- what goes into a bundle ------------------------------------------------------------------ */

typedef struct source {
    const char *path, *shown; /* to people */
    uint64_t size;
    record record;
    pxi_elf elf;           /* of a build: its header */
    pxi_elf_table dynamic; /* replaces the file's dynamic section in the bundle; may be empty */
} source;

typedef struct sources {
    source *all;
    uint32_t n, version;
    uint64_t size;
} sources;

static px_err refuse (const source *from, const char *fault, char *why)
{
    bool is_build = (le32toh (from->record.flags) & IS_BUILD) != 0;
    return pxi_fail (PX_EINVAL, why, "%s cannot %s the program: %s", from->shown,
                     is_build ? "be used as" : "be shipped with", fault);
}

static const char *fault_of (const struct stat *status)
{
    if (S_ISDIR (status->st_mode))
        return "it is a directory";
    return S_ISREG (status->st_mode) ? NULL : "it is not a regular file";
}

static px_err look_at (source *added, const char *name, uint32_t flags, char *why)
{
    struct stat status = {0};
    added->record.flags = htole32 (flags);
    int fd = open (added->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const char *fault = fd < 0 || fstat (fd, &status) != 0 ? strerror (errno) : fault_of (&status);
    pxi_descriptor_close (fd);
    if (!fault && strlen (name) >= sizeof added->record.name)
        fault = "its name is too long";
    if (fault)
        return refuse (added, fault, why);
    added->size = (uint64_t)status.st_size;
    added->record.size = htole64 (added->size);
    added->record.flags = htole32 (flags | (status.st_mode & S_IXUSR ? IS_EXECUTABLE : 0));
    memcpy (added->record.name, name, strlen (name));
    return PX_OK;
}

static px_err add_build (sources *to, const char *path, const char *shown, const char *name,
                         char *why)
{
    source *added = &to->all[to->n];
    added->path = path;
    added->shown = shown;
    px_err err = look_at (added, name, IS_BUILD, why);
    if (err != PX_OK)
        return err;
    if (!pxi_elf_open (path, &added->elf))
        return refuse (added, "it is neither a program nor a module", why);
    pxi_elf_close (&added->elf);
    for (uint32_t i = 0; i < to->n; i++) {
        const source *other = &to->all[i];
        if (pxi_elf_is_like (&added->elf, &other->elf))
            return pxi_fail (
                PX_EINVAL, why,
                "%s and %s are built for the same CPU architecture: give only one build for each",
                other->shown, shown);
    }
    to->size += added->size;
    to->n++;
    return PX_OK;
}

static px_err add_file (sources *to, const char *path, const char *named, char *why)
{
    source *added = &to->all[to->n];
    const char *slash = strrchr (named, '/'), *name = slash ? slash + 1 : named;
    added->path = added->shown = path;
    px_err err = look_at (added, name, 0, why);
    for (uint32_t i = 0; i < to->n && err == PX_OK; i++) {
        const source *other = &to->all[i];
        if (strcmp (other->record.name, name) == 0)
            err = pxi_fail (
                PX_EINVAL, why,
                "%s and %s cannot be shipped together: both are named '%s'; rename one of them",
                other->shown, path, name);
    }
    to->size += added->size;
    to->n++;
    return err;
}

static source *find_source (const sources *in, const char *name)
{
    for (uint32_t i = 0; i < in->n; i++) {
        if (strcmp (in->all[i].record.name, name) == 0)
            return &in->all[i];
    }
    return NULL;
}

/* Copies of a library differ in their x bit, which must not change the digest. */
static px_err add_library (sources *to, const pxi_library *library, char *why)
{
    if (find_source (to, library->name))
        return PX_OK;
    source *added = &to->all[to->n++];
    added->path = added->shown = library->path;
    px_err err = look_at (added, library->name, 0, why);
    added->record.flags = 0;
    to->size += added->size;
    return err;
}

/* Edit the bundle's copy of an ELF file, so that the dynamic linker prefers the shipped libraries. Executors put them
 * into LD_LIBRARY_PATH, but DT_RPATH takes precedence over that, and a needed name with a slash bypasses the search. So
 * DT_RPATH becomes DT_RUNPATH, and such a name loses its directory. */
static px_err relink (const sources *in, source *file, char *why)
{
    pxi_elf elf;
    if (file->dynamic.entries || !pxi_elf_open (file->path, &elf))
        return PX_OK;
    bool has_memory =
        !pxi_elf_is_for_us (&elf) || pxi_elf_table_read (&elf, SHT_DYNAMIC, &file->dynamic);
    pxi_elf_close (&elf);
    if (!has_memory)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    ElfW (Dyn) *entries = file->dynamic.entries;
    size_t n = entries ? file->dynamic.size / sizeof *entries : 0;
    bool has_runpath = false;
    for (size_t i = 0; i < n; i++)
        has_runpath |= entries[i].d_tag == DT_RUNPATH;
    for (size_t i = 0; i < n; i++) {
        if (entries[i].d_tag == DT_RPATH && !has_runpath)
            entries[i].d_tag = DT_RUNPATH;
        if (entries[i].d_tag != DT_NEEDED)
            continue;
        const char *name = pxi_elf_table_text (&file->dynamic, entries[i].d_un.d_val);
        const char *slash = strrchr (name, '/');
        if (slash && find_source (in, slash + 1))
            entries[i].d_un.d_val += (size_t)(slash + 1 - name);
    }
    return PX_OK;
}

static px_err add_libraries (sources *to, uint32_t n_builds, const pxi_libraries *libraries,
                             char *why)
{
    px_err err = PX_OK;
    for (uint32_t i = 0; i < libraries->n && err == PX_OK; i++)
        err = add_library (to, &libraries->all[i], why);
    for (uint32_t i = 0; i < libraries->n && err == PX_OK; i++)
        err = relink (to, find_source (to, libraries->all[i].name), why);
    for (uint32_t i = 0; libraries->n && i < n_builds && err == PX_OK; i++)
        err = relink (to, &to->all[i], why);
    to->version = libraries->has_preloads ? VERSION_PRELOADS : VERSION;
    return err;
}

static int by_name (const void *a, const void *b)
{
    const source *const both[] = {a, b};
    return strcmp (both[0]->record.name, both[1]->record.name);
}

static uint32_t count (const char *const *paths)
{
    uint32_t n = 0;
    while (paths && paths[n] && n < PXI_BUNDLED_MAX)
        n++;
    return n;
}

static px_err gather (const pxi_bundle_plan *plan, sources *to, char *why)
{
    uint32_t n_also = count (plan->also), n_with = count (plan->with);
    uint32_t n_max = 1 + n_also + n_with + plan->libraries.n + (plan->extra != NULL);
    if (n_max > PXI_BUNDLED_MAX)
        return pxi_fail (
            PX_ETOOBIG, why,
            "at most %d files can be shipped with a program: pack them into an archive",
            PXI_BUNDLED_MAX - 1);
    to->all = calloc (n_max, sizeof *to->all);
    if (!to->all)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = add_build (to, plan->program, plan->name, plan->name, why);
    for (uint32_t i = 0; i < n_also && err == PX_OK; i++)
        err = add_build (to, plan->also[i], plan->also[i], plan->name, why);
    for (uint32_t i = 0; i < n_with && err == PX_OK; i++)
        err = add_file (to, plan->with[i], plan->with[i], why);
    if (err == PX_OK && plan->extra)
        err = add_file (to, plan->extra, plan->extra_name, why);
    if (err == PX_OK)
        err = add_libraries (to, 1 + n_also, &plan->libraries, why);
    if (err == PX_OK) /* the same files are the same bundle */
        qsort (to->all + 1 + n_also, to->n - 1 - n_also, sizeof *to->all, by_name);
    if (err == PX_OK && to->size > plan->size_max)
        err = pxi_fail (PX_ETOOBIG, why,
                        "%s and its files total %llu MiB, but at most %llu MiB can be shipped",
                        plan->name, (unsigned long long)(to->size / MIB + 1),
                        (unsigned long long)(plan->size_max / MIB));
    return err;
}

/* ---- writing ---------------------------------------------------------------------------------- */

/* Where the bytes of a bundle go. */
typedef struct sink {
    int fd; /* -1 = only into the digest */
    pxi_digesting *digesting;
} sink;

static px_err put (const sink *to, const void *bytes, size_t size, char *why)
{
    pxi_digesting_add (to->digesting, bytes, size);
    if (to->fd >= 0 && !pxi_file_write (to->fd, bytes, size))
        return pxi_fail (PX_ESYSTEM, why, "cannot copy the files to ship with the program: %s",
                         strerror (errno));
    return PX_OK;
}

/* Copy the part of an edited table that lies in a chunk, which begins at `offset` in the file. */
static void overlay (const pxi_elf_table *table, char *chunk, uint64_t offset, size_t size)
{
    uint64_t begin = table->offset > offset ? table->offset : offset;
    uint64_t table_end = table->offset + table->size;
    uint64_t end = table_end < offset + size ? table_end : offset + size;
    if (begin < end)
        memcpy (chunk + (begin - offset), (const char *)table->entries + (begin - table->offset),
                end - begin);
}

static px_err put_file (const sink *to, const source *from, char *why)
{
    static const char changed[] = "it was truncated while it was being copied";
    char chunk[CHUNK_SIZE];
    px_err err = PX_OK;
    int fd = open (from->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return refuse (from, strerror (errno), why);
    for (uint64_t left = from->size; left && err == PX_OK;) {
        size_t size = left < sizeof chunk ? (size_t)left : sizeof chunk;
        ssize_t n = pxi_file_read_at (fd, chunk, size, (off_t)(from->size - left));
        overlay (&from->dynamic, chunk, from->size - left, size);
        err = n == (ssize_t)size ? put (to, chunk, size, why)
                                 : refuse (from, n < 0 ? strerror (errno) : changed, why);
        left -= size;
    }
    close (fd);
    return err;
}

static px_err put_all (const sink *to, const sources *from, char *why)
{
    header begins = {.version = htole32 (from->version), .n = htole32 (from->n)};
    memcpy (begins.magic, MAGIC, sizeof begins.magic);
    px_err err = put (to, &begins, sizeof begins, why);
    for (uint32_t i = 0; err == PX_OK && i < from->n; i++)
        err = put (to, &from->all[i].record, sizeof from->all[i].record, why);
    for (uint32_t i = 0; err == PX_OK && i < from->n; i++)
        err = put_file (to, &from->all[i], why);
    return err;
}

px_err pxi_bundle_write (const pxi_bundle_plan *plan, int fd, pxi_digest *digest, char *why)
{
    sources from = {0};
    sink to = {fd, pxi_digesting_new ()};
    px_err err = to.digesting ? gather (plan, &from, why)
                              : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK)
        err = put_all (&to, &from, why);
    pxi_digesting_end (&to.digesting, digest);
    for (uint32_t i = 0; i < from.n; i++)
        pxi_elf_table_fini (&from.all[i].dynamic);
    free (from.all);
    return err;
}

/* ---- reading ---------------------------------------------------------------------------------- */

static bool open_bytes (const char *path, pxi_elf *bytes)
{
    struct stat status;
    char begin[MAGIC_SIZE];
    *bytes = (pxi_elf){.fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (bytes->fd < 0)
        return false;
    if (fstat (bytes->fd, &status) == 0 && S_ISREG (status.st_mode) &&
        pxi_elf_read (bytes, 0, begin, sizeof begin) && memcmp (begin, MAGIC, sizeof begin) == 0) {
        bytes->size = (uint64_t)status.st_size;
        return true;
    }
    pxi_elf_close (bytes);
    return false;
}

bool pxi_is_bundle (const char *path)
{
    pxi_elf bytes;
    if (!open_bytes (path, &bytes))
        return false;
    pxi_elf_close (&bytes);
    return true;
}

static bool is_file_name (const char name[PXI_BUNDLED_NAME_SIZE])
{
    return memchr (name, '\0', PXI_BUNDLED_NAME_SIZE) && name[0] && !strchr (name, '/') &&
           strcmp (name, ".") != 0 && strcmp (name, "..") != 0;
}

/* All builds have the name of the first, and no other file has it. */
static bool fits_others (const pxi_bundle *bundle, const pxi_bundled *file)
{
    if (file == bundle->files)
        return file->is_build;
    if (file->is_build)
        return file[-1].is_build && strcmp (file->name, file[-1].name) == 0;
    for (const pxi_bundled *other = bundle->files; other < file; other++) {
        if (strcmp (other->name, file->name) == 0)
            return false;
    }
    return true;
}

static bool take_record (pxi_bundle *bundle, const record *from, uint64_t offset)
{
    pxi_bundled *file = &bundle->files[bundle->n++];
    uint32_t flags = le32toh (from->flags);
    *file = (pxi_bundled){.offset = offset,
                          .size = le64toh (from->size),
                          .is_build = (flags & IS_BUILD) != 0,
                          .is_executable = (flags & IS_EXECUTABLE) != 0};
    memcpy (file->name, from->name, sizeof file->name);
    return !(flags & ~(uint32_t)(IS_BUILD | IS_EXECUTABLE)) && !from->reserved &&
           is_file_name (file->name) && pxi_elf_has (&bundle->bytes, offset, file->size) &&
           fits_others (bundle, file);
}

static bool read_records (pxi_bundle *bundle, uint32_t n)
{
    uint64_t offset = sizeof (header) + (uint64_t)n * sizeof (record);
    for (uint32_t i = 0; i < n; i++) {
        record next;
        if (!pxi_elf_read (&bundle->bytes, sizeof (header) + (uint64_t)i * sizeof next, &next,
                           sizeof next) ||
            !take_record (bundle, &next, offset))
            return false;
        offset += bundle->files[i].size;
    }
    return offset == bundle->bytes.size;
}

static bool has_preloads (const pxi_bundle *bundle)
{
    char first[PXI_BUNDLED_NAME_SIZE];
    bool found = false;
    snprintf (first, sizeof first, PXI_PRELOAD_NAME, 0U);
    for (uint32_t i = 0; i < bundle->n; i++)
        found |= strcmp (bundle->files[i].name, first) == 0;
    return found;
}

static px_err read_bundle (pxi_bundle *bundle)
{
    header begins;
    if (!pxi_elf_read (&bundle->bytes, 0, &begins, sizeof begins) ||
        (le32toh (begins.version) != VERSION && le32toh (begins.version) != VERSION_PRELOADS))
        return PX_EMALFORMED;
    uint32_t n = le32toh (begins.n);
    if (!n || n > PXI_BUNDLED_MAX)
        return PX_EMALFORMED;
    bundle->files = calloc (n, sizeof *bundle->files);
    if (!bundle->files)
        return PX_ENOMEM;
    if (!read_records (bundle, n))
        return PX_EMALFORMED;
    return le32toh (begins.version) == VERSION || has_preloads (bundle) ? PX_OK : PX_EMALFORMED;
}

px_err pxi_bundle_open (const char *path, pxi_bundle *bundle)
{
    *bundle = (pxi_bundle){0};
    if (!open_bytes (path, &bundle->bytes))
        return PX_EMALFORMED;
    px_err err = read_bundle (bundle);
    if (err != PX_OK)
        pxi_bundle_close (bundle);
    return err;
}

void pxi_bundle_close (pxi_bundle *bundle)
{
    pxi_elf_close (&bundle->bytes);
    free (bundle->files);
    *bundle = (pxi_bundle){.bytes.fd = -1};
}

uint32_t pxi_bundle_choose (const pxi_bundle *bundle)
{
    for (uint32_t i = 0; i < bundle->n && bundle->files[i].is_build; i++) {
        const pxi_bundled *build = &bundle->files[i];
        pxi_elf file = {0};
        if (build->size >= sizeof file.header &&
            pxi_elf_read (&bundle->bytes, build->offset, &file.header, sizeof file.header) &&
            pxi_elf_is_for_us (&file))
            return i;
    }
    return 0;
}
