/* Packed sources: reading them, and their file in a bundle. device/headers.c makes them.
 *
 * The file is a series of records: a shipped_head, the task's name, and the packed source. */
#include "device/source.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>

#include <peerexec/kernel.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "module/files.h"

enum { SHIPPED_VERSION = 1 };

typedef struct shipped_head {
    uint32_t version, name_size;
    uint64_t size;
} shipped_head;

/* Return whether a text may have a directive, or a test such as __has_include. The name alone, as in a comment, does
 * not count. */
static bool may_have (const char *text, const char *directive)
{
    for (const char *word = text; (word = strstr (word, directive)); word++) {
        const char *at = word;
        while (at > text && strchr (" \t\r\n\\", at[-1]))
            at--;
        if (at > text &&
            (strchr ("#_", at[-1]) || (at > text + 1 && strncmp (at - 2, "*/", 2) == 0)))
            return true;
    }
    return false;
}

pxi_source pxi_source_of (const px_range_def *def)
{
    /* The kernels of one file then have the same text, and share its binary. */
    const bool is_file =
        strncmp (def->source, PX_KERNEL_FILE_MARK, strlen (PX_KERNEL_FILE_MARK)) == 0;
    const bool includes = may_have (def->source, "include") || may_have (def->source, "import") ||
                          (def->options && strstr (def->options, "-include"));
    return (pxi_source){.flags = includes ? PXI_SOURCE_IS_OPEN : 0,
                        .kernel = def->kernel,
                        .options = def->options ? def->options : "",
                        .file = def->file && !is_file ? def->file : "",
                        .text = def->source,
                        .size = strlen (def->source)};
}

bool pxi_source_parse (const pxi_bytes *packed, pxi_source *source)
{
    const char **const fields[] = {&source->kernel, &source->options, &source->file, &source->text};
    const char *bytes = pxi_bytes_data (packed);
    const size_t size = pxi_bytes_size (packed);
    if (!size || bytes[size - 1])
        return false;
    source->flags = (uint8_t)bytes[0];
    for (size_t i = 0, at = 1; i < sizeof fields / sizeof *fields; i++) {
        if (at == size)
            return false;
        *fields[i] = bytes + at;
        source->size = size - 1 - at;
        at += strlen (bytes + at) + 1;
    }
    return true;
}

static bool write_record (int fd, const char *task, const pxi_bytes *packed)
{
    const shipped_head head = {SHIPPED_VERSION, (uint32_t)strlen (task), pxi_bytes_size (packed)};
    return pxi_file_write (fd, &head, sizeof head) && pxi_file_write (fd, task, head.name_size) &&
           pxi_file_write (fd, pxi_bytes_data (packed), head.size);
}

/* A source that cannot be packed is left out. Its launch reports why. */
int pxi_source_ship (const pxi_module *module)
{
    int fd = -1;
    bool is_written = true;
    for (uint32_t i = 0; i < module->n_tasks && is_written; i++) {
        const px_range_def *def = module->range_of[i];
        pxi_source source = def && def->source ? pxi_source_of (def) : (pxi_source){0};
        pxi_bytes *packed = NULL;
        if (source.flags && pxi_source_pack (&source, &packed, NULL) == PX_OK &&
            pxi_source_parse (packed, &source) && source.flags & PXI_SOURCE_HAS_HEADERS) {
            fd = fd < 0 ? pxi_standard_avoid (memfd_create ("px_kernels", MFD_CLOEXEC)) : fd;
            is_written = fd >= 0 && write_record (fd, module->task_names[i], packed);
        }
        pxi_bytes_release (packed);
    }
    return is_written ? fd : pxi_descriptor_close (fd);
}

static pxi_bytes *find_record (pxi_bytes *all, const char *task)
{
    const char *bytes = pxi_bytes_data (all);
    const size_t size = pxi_bytes_size (all);
    shipped_head head;
    for (size_t at = 0; size - at >= sizeof head; at += head.name_size + head.size) {
        memcpy (&head, bytes + at, sizeof head);
        at += sizeof head;
        if (head.version != SHIPPED_VERSION || head.name_size > size - at ||
            head.size > size - at - head.name_size)
            break;
        if (head.name_size == strlen (task) && memcmp (bytes + at, task, head.name_size) == 0)
            return pxi_bytes_copy (bytes + at + head.name_size, head.size);
    }
    return NULL;
}

pxi_bytes *pxi_source_shipped (const pxi_module *module, const char *task)
{
    const char *path = pxi_files_find (module->files, PXI_SOURCE_SHIPPED);
    const int fd = path ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    pxi_bytes *all = fd >= 0 ? pxi_bytes_map (fd) : NULL;
    pxi_bytes *packed = find_record (all, task);
    pxi_bytes_release (all);
    pxi_descriptor_close (fd);
    return packed;
}

static bool has_headers (const pxi_bytes *packed)
{
    pxi_source source;
    return pxi_source_parse (packed, &source) && source.flags & PXI_SOURCE_HAS_HEADERS;
}

/* A program that has left its directory still has the files that it started with. */
px_err pxi_source_find (const pxi_module *module, const px_range_def *def, pxi_bytes **packed,
                        char *why)
{
    const pxi_source source = pxi_source_of (def);
    pxi_bytes *shipped = pxi_source_shipped (module, def->name), *own = NULL;
    const px_err err = !shipped || module->is_origin
                           ? pxi_source_pack (&source, &own, shipped ? NULL : why)
                           : PX_OK;
    const bool is_own = !shipped || has_headers (own);
    *packed = is_own ? own : shipped;
    pxi_bytes_release (is_own ? shipped : own);
    return is_own ? err : PX_OK;
}

void pxi_source_look (const pxi_module *module)
{
    bool differs = false;
    for (uint32_t i = 0;
         module->is_origin && !module->withheld[0] && i < module->n_tasks && !differs; i++) {
        const px_range_def *def = module->range_of[i];
        pxi_bytes *now = NULL;
        if (!def || !def->source || !pxi_source_of (def).flags ||
            pxi_source_find (module, def, &now, NULL) != PX_OK)
            continue;
        pxi_bytes *shipped = pxi_source_shipped (module, def->name);
        differs = has_headers (now) && !pxi_bytes_are_same (now, shipped);
        pxi_bytes_release (shipped);
        pxi_bytes_release (now);
    }
    if (differs != module->has_new_sources)
        ((pxi_module *)(uintptr_t)module)->has_new_sources = differs;
}
