/* Each fault of a file has a sentence that says what to do. */
#include "module/image.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "module/elf_file.h"
#include "module/symbols.h"

/* ---- whether it can be loaded ----------------------------------------------------------------- */

static const char *fault_of_header (const pxi_elf *file)
{
    if (!pxi_elf_is_for_us (file))
        return "it is for another CPU architecture";
    if (file->header.e_type == ET_REL)
        return "it is not linked yet: build it with -shared -fPIC";
    return file->header.e_type == ET_DYN ? NULL : "it is a program: build it with -shared -fPIC";
}

static bool is_whole (const pxi_elf *file)
{
    const ElfW (Ehdr) *header = &file->header;
    ElfW (Phdr) part;
    if (header->e_phentsize != sizeof part ||
        !pxi_elf_has (file, header->e_phoff, (uint64_t)header->e_phnum * sizeof part) ||
        !pxi_elf_has (file, header->e_shoff, (uint64_t)header->e_shnum * header->e_shentsize))
        return false;
    for (uint32_t i = 0; i < header->e_phnum; i++) {
        if (!pxi_elf_segment (file, i, &part) ||
            (part.p_type == PT_LOAD && !pxi_elf_has (file, part.p_offset, part.p_filesz)))
            return false;
    }
    return true;
}

static px_err check_file (pxi_elf *file, const char *path, char *why)
{
    struct stat status;
    if (fstat (file->fd, &status) != 0)
        return pxi_fail (PX_ENOMODULE, why, "cannot open the module %s: %s", path,
                         strerror (errno));
    const char *fault = NULL;
    if (S_ISDIR (status.st_mode))
        fault = "it is a directory";
    else if (!S_ISREG (status.st_mode) || !status.st_size)
        fault = S_ISREG (status.st_mode) ? "it is empty" : "it is not a regular file";
    else if (!pxi_elf_read_header (file))
        fault = "build one with cc -shared -fPIC";
    else
        fault = fault_of_header (file);
    if (fault)
        return pxi_fail (PX_ENOMODULE, why, "%s is not a shared object: %s", path, fault);
    if (!is_whole (file))
        return pxi_fail (PX_ENOMODULE, why,
                         "%s is a truncated shared object: copy or build it again", path);
    return PX_OK;
}

px_err pxi_image_check (const char *path, char *why)
{
    pxi_elf file = {.fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (file.fd < 0)
        return pxi_fail (PX_ENOMODULE, why, "cannot open the module %s: %s", path,
                         strerror (errno));
    px_err err = check_file (&file, path, why);
    close (file.fd);
    return err;
}

/* ---- names of functions ----------------------------------------------------------------------- */

bool pxi_image_has_function (const char *path, const char *name)
{
    pxi_elf file;
    if (!pxi_elf_open (path, &file))
        return false;
    bool found = pxi_elf_has_function (&file, name);
    pxi_elf_close (&file);
    return found;
}

/* Names stay mangled, because demangling needs more stack than a task may have. */
void pxi_image_name_function (px_task_fn *function, char text[PXI_FUNCTION_TEXT_SIZE])
{
    const void *address = (const void *)(uintptr_t)function;
    const char *path;
    uint64_t in_file;
    pxi_symbol_found found;
    if (!pxi_symbol_file_of (address, &path, &in_file))
        snprintf (text, PXI_FUNCTION_TEXT_SIZE, "the function at %p", address);
    else if (pxi_symbol_find (path, in_file, &found) && !found.offset)
        snprintf (text, PXI_FUNCTION_TEXT_SIZE, "%.127s", found.name);
    else
        snprintf (text, PXI_FUNCTION_TEXT_SIZE, "the function at %.100s+0x%llx", path,
                  (unsigned long long)in_file);
}

/* ---- keeping it in memory --------------------------------------------------------------------- */

enum { SEGMENT_SIZE_MAX = 16 << 20 /* larger ones hold data that a peer does not look at */ };

typedef struct pages {
    char *begin;
    size_t size;
} pages;

static pages pages_of (const struct dl_phdr_info *info, const ElfW (Phdr) * header, uint64_t size)
{
    uintptr_t page = (uintptr_t)sysconf (_SC_PAGESIZE), address = info->dlpi_addr + header->p_vaddr;
    uintptr_t begin = address & ~(page - 1), end = (address + size + page - 1) & ~(page - 1);
    return (pages){(char *)begin, end - begin};
}

static int protection_of (const ElfW (Phdr) * header)
{
    return (header->p_flags & PF_R ? PROT_READ : 0) | (header->p_flags & PF_W ? PROT_WRITE : 0) |
           (header->p_flags & PF_X ? PROT_EXEC : 0);
}

/* AddressSanitizer reports reads of the guarded bytes between variables. Without volatile this becomes memcpy (). */
__attribute__ ((no_sanitize ("address"))) static void copy (char *to, const pages *from)
{
    volatile uint64_t *words = (volatile uint64_t *)(void *)to;
    const volatile uint64_t *source = (const volatile uint64_t *)(const void *)from->begin;
    for (size_t i = 0; i < from->size / sizeof *words; i++)
        words[i] = source[i];
}

/* A truncated file takes its pages from every mapping, also those that were written to. So each segment is copied into
 * memory of our own, which takes the place of the file's pages in one step. */
static void copy_over (pages to, int protection)
{
    void *own = mmap (NULL, to.size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (own == MAP_FAILED)
        return;
    copy (own, &to);
    if (mprotect (own, to.size, protection) != 0 ||
        mremap (own, to.size, to.size, MREMAP_MAYMOVE | MREMAP_FIXED, to.begin) == MAP_FAILED)
        munmap (own, to.size);
}

/* The loader has made a part of the data read-only, to its last whole page. */
static void seal (const struct dl_phdr_info *info)
{
    size_t page = (size_t)sysconf (_SC_PAGESIZE);
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *header = &info->dlpi_phdr[i];
        if (header->p_type != PT_GNU_RELRO)
            continue;
        pages sealed = pages_of (info, header, header->p_memsz);
        bool whole = (header->p_vaddr + header->p_memsz) % page == 0;
        mprotect (sealed.begin, sealed.size - (whole ? 0 : page), PROT_READ);
    }
}

static int pin (struct dl_phdr_info *info, size_t size, void *context)
{
    const struct link_map *image = context;
    if (info->dlpi_addr != image->l_addr || strcmp (info->dlpi_name, image->l_name) != 0)
        return 0;
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *header = &info->dlpi_phdr[i];
        if (header->p_type != PT_LOAD || !(header->p_flags & PF_R) || !header->p_filesz ||
            header->p_filesz > SEGMENT_SIZE_MAX)
            continue;
        copy_over (pages_of (info, header, header->p_filesz), protection_of (header));
    }
    seal (info);
    return 1;
}

void pxi_image_pin (void *image)
{
    struct link_map *map = NULL;
    if (dlinfo (image, RTLD_DI_LINKMAP, &map) == 0)
        dl_iterate_phdr (pin, map);
}

bool pxi_image_interface (const char *path, char name[PXI_INTERFACE_SIZE])
{
    static const char prefix[] = "px_interface_";
    pxi_elf file;
    pxi_elf_table table = {0};
    name[0] = '\0';
    if (!pxi_elf_open (path, &file))
        return true;
    const bool has_memory = pxi_elf_table_read (&file, SHT_DYNSYM, &table);
    const size_t n = has_memory ? table.size / sizeof (ElfW (Sym)) : 0;
    const ElfW (Sym) *symbols = table.entries;
    for (size_t i = 0; i < n; i++) {
        const char *found = pxi_elf_table_text (&table, symbols[i].st_name);
        if (strncmp (found, prefix, sizeof prefix - 1) == 0)
            snprintf (name, PXI_INTERFACE_SIZE, "%s", found);
    }
    pxi_elf_table_fini (&table);
    pxi_elf_close (&file);
    return has_memory;
}
