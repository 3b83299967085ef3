/* Files are opened without blocking, since the path may lead to a pipe. */
#include "module/elf_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

enum { SYMBOLS_AT_ONCE = 32, WANTED_NAME_SIZE = 128 };

bool pxi_elf_has (const pxi_elf *file, uint64_t offset, uint64_t size)
{
    return offset <= file->size && size <= file->size - offset;
}

bool pxi_elf_read (const pxi_elf *file, uint64_t offset, void *to, size_t size)
{
    return pxi_file_read_at (file->fd, to, size, (off_t)offset) == (ssize_t)size;
}

bool pxi_elf_read_header (pxi_elf *file)
{
    struct stat status;
    file->size = fstat (file->fd, &status) == 0 ? (uint64_t)status.st_size : 0;
    return file->size && pxi_elf_read (file, 0, &file->header, sizeof file->header) &&
           memcmp (file->header.e_ident, ELFMAG, SELFMAG) == 0;
}

bool pxi_elf_open (const char *path, pxi_elf *file)
{
    *file = (pxi_elf){.fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (file->fd < 0)
        return false;
    if (pxi_elf_read_header (file))
        return true;
    pxi_elf_close (file);
    return false;
}

void pxi_elf_close (pxi_elf *file)
{
    close (file->fd);
    file->fd = -1;
}

/* By the linker: the header of the file that this code is in, so of the right kind of machine. */
extern const ElfW (Ehdr) __ehdr_start __attribute__ ((visibility ("hidden")));

bool pxi_elf_is_for_us (const pxi_elf *file)
{
    return file->header.e_ident[EI_CLASS] == __ehdr_start.e_ident[EI_CLASS] &&
           file->header.e_machine == __ehdr_start.e_machine;
}

bool pxi_elf_is_like (const pxi_elf *file, const pxi_elf *other)
{
    return file->header.e_ident[EI_CLASS] == other->header.e_ident[EI_CLASS] &&
           file->header.e_ident[EI_DATA] == other->header.e_ident[EI_DATA] &&
           file->header.e_machine == other->header.e_machine;
}

/* ---- functions -------------------------------------------------------------------------------- */

bool pxi_elf_section (const pxi_elf *file, uint64_t index, ElfW (Shdr) * section)
{
    uint64_t offset = file->header.e_shoff + index * sizeof *section;
    return index < file->header.e_shnum && file->header.e_shentsize == sizeof *section &&
           pxi_elf_has (file, offset, sizeof *section) &&
           pxi_elf_read (file, offset, section, sizeof *section);
}

bool pxi_elf_symbol_name (const pxi_elf_symbol *entry, char *name, size_t size)
{
    const uint64_t at = entry->symbol->st_name;
    const uint64_t room = entry->names->sh_size > at ? entry->names->sh_size - at : 0;
    size = room < size - 1 ? (size_t)room : size - 1;
    if (!pxi_elf_has (entry->file, entry->names->sh_offset + at, size) ||
        !pxi_elf_read (entry->file, entry->names->sh_offset + at, name, size))
        return false;
    name[size] = '\0';
    return name[0] != '\0';
}

static bool find_in_table (const pxi_elf *file, const ElfW (Shdr) * table, pxi_elf_symbol_fn *take,
                           void *context)
{
    ElfW (Shdr) names;
    ElfW (Sym) symbols[SYMBOLS_AT_ONCE];
    if (!pxi_elf_section (file, table->sh_link, &names) ||
        !pxi_elf_has (file, table->sh_offset, table->sh_size))
        return false;
    uint64_t n_left = table->sh_size / sizeof *symbols;
    for (uint64_t offset = table->sh_offset; n_left;) {
        size_t n = n_left < SYMBOLS_AT_ONCE ? (size_t)n_left : SYMBOLS_AT_ONCE;
        if (!pxi_elf_read (file, offset, symbols, n * sizeof *symbols))
            return false;
        for (size_t i = 0; i < n; i++) {
            if (take (&(pxi_elf_symbol){file, &names, &symbols[i]}, context))
                return true;
        }
        n_left -= n;
        offset += n * sizeof *symbols;
    }
    return false;
}

bool pxi_elf_each_symbol (const pxi_elf *file, uint32_t type, pxi_elf_symbol_fn *take,
                          void *context)
{
    ElfW (Shdr) section;
    bool found = false;
    for (uint64_t i = 0; !found && pxi_elf_section (file, i, &section); i++)
        found = section.sh_type == type && find_in_table (file, &section, take, context);
    return found;
}

static bool is_named (const pxi_elf_symbol *entry, const char *wanted)
{
    char name[WANTED_NAME_SIZE];
    return pxi_elf_symbol_name (entry, name, sizeof name) && strcmp (name, wanted) == 0;
}

static bool is_import (const pxi_elf_symbol *entry, void *name)
{
    return entry->symbol->st_shndx == SHN_UNDEF && is_named (entry, name);
}

static bool is_function (const pxi_elf_symbol *entry, void *name)
{
    return ELF64_ST_TYPE (entry->symbol->st_info) == STT_FUNC && /* the same bits in both classes */
           entry->symbol->st_shndx != SHN_UNDEF && is_named (entry, name);
}

bool pxi_elf_has_function (const pxi_elf *file, const char *name)
{
    return pxi_elf_each_symbol (file, SHT_SYMTAB, is_function, (void *)name);
}

bool pxi_elf_imports (const pxi_elf *file, const char *name)
{
    return pxi_elf_each_symbol (file, SHT_DYNSYM, is_import, (void *)name);
}

/* Return the bytes of a section, with a NUL behind them; NULL = they are not all there. */
static void *read_whole (const pxi_elf *file, const ElfW (Shdr) * section)
{
    char *bytes = pxi_elf_has (file, section->sh_offset, section->sh_size)
                      ? malloc (section->sh_size + 1)
                      : NULL;
    if (!bytes)
        return NULL;
    bytes[section->sh_size] = '\0';
    if (pxi_elf_read (file, section->sh_offset, bytes, section->sh_size))
        return bytes;
    free (bytes);
    return NULL;
}

bool pxi_elf_table_read (const pxi_elf *file, uint32_t type, pxi_elf_table *table)
{
    ElfW (Shdr) entries, texts;
    uint64_t i = 0;
    *table = (pxi_elf_table){0};
    while (pxi_elf_section (file, i, &entries) && entries.sh_type != type)
        i++;
    if (!pxi_elf_section (file, i, &entries) || !pxi_elf_section (file, entries.sh_link, &texts) ||
        !pxi_elf_has (file, entries.sh_offset, entries.sh_size) ||
        !pxi_elf_has (file, texts.sh_offset, texts.sh_size))
        return true;
    *table = (pxi_elf_table){.entries = read_whole (file, &entries),
                             .texts = read_whole (file, &texts),
                             .offset = entries.sh_offset,
                             .size = entries.sh_size,
                             .texts_size = texts.sh_size};
    if (table->entries && table->texts)
        return true;
    pxi_elf_table_fini (table);
    return false;
}

const char *pxi_elf_table_text (const pxi_elf_table *table, uint64_t offset)
{
    return offset < table->texts_size ? table->texts + offset : "";
}

void pxi_elf_table_fini (pxi_elf_table *table)
{
    free (table->entries);
    free (table->texts);
    *table = (pxi_elf_table){0};
}

/* ---- programs --------------------------------------------------------------------------------- */

enum { ENTRIES_MAX = 1000 }; /* of a dynamic section: linkers write about thirty */

bool pxi_elf_segment (const pxi_elf *file, uint64_t index, ElfW (Phdr) * segment)
{
    Elf32_Phdr narrow;
    if (file->header.e_ident[EI_CLASS] != ELFCLASS32)
        return index < file->header.e_phnum && file->header.e_phentsize == sizeof *segment &&
               pxi_elf_read (file, file->header.e_phoff + index * sizeof *segment, segment,
                             sizeof *segment);
    if (index >= file->narrow.e_phnum ||
        !pxi_elf_read (file, file->narrow.e_phoff + index * sizeof narrow, &narrow, sizeof narrow))
        return false;
    *segment = (ElfW (Phdr)){.p_type = narrow.p_type,
                             .p_flags = narrow.p_flags,
                             .p_offset = narrow.p_offset,
                             .p_vaddr = narrow.p_vaddr,
                             .p_paddr = narrow.p_paddr,
                             .p_filesz = narrow.p_filesz,
                             .p_memsz = narrow.p_memsz,
                             .p_align = narrow.p_align};
    return true;
}

/* Find the first segment of this type that lies in the file. */
static bool find_part (const pxi_elf *file, uint32_t type, ElfW (Phdr) * part)
{
    for (uint64_t i = 0; pxi_elf_segment (file, i, part); i++) {
        if (part->p_type == type)
            return pxi_elf_has (file, part->p_offset, part->p_filesz);
    }
    return false;
}

bool pxi_elf_loader (const pxi_elf *file, char *path, size_t size)
{
    ElfW (Phdr) part;
    return find_part (file, PT_INTERP, &part) && part.p_filesz > 1 && part.p_filesz <= size &&
           pxi_elf_read (file, part.p_offset, path, part.p_filesz) && !path[part.p_filesz - 1];
}

/* For those that are linked statically: they name no interpreter. */
static bool is_marked (const pxi_elf *file)
{
    ElfW (Phdr) dynamic;
    ElfW (Dyn) entry;
    if (!find_part (file, PT_DYNAMIC, &dynamic))
        return false;
    uint64_t n = dynamic.p_filesz / sizeof entry;
    for (uint64_t i = 0; i < n && i < ENTRIES_MAX; i++) {
        if (!pxi_elf_read (file, dynamic.p_offset + i * sizeof entry, &entry, sizeof entry) ||
            entry.d_tag == DT_NULL)
            return false;
        if (entry.d_tag == DT_FLAGS_1)
            return (entry.d_un.d_val & DF_1_PIE) != 0;
    }
    return false;
}

/* Most programs are position-independent, and so are shared objects by type. */
bool pxi_is_executable (const char *path)
{
    pxi_elf file;
    ElfW (Phdr) part;
    if (!pxi_elf_open (path, &file))
        return false;
    bool is_one = file.header.e_type == ET_EXEC ||
                  (file.header.e_type == ET_DYN &&
                   (find_part (&file, PT_INTERP, &part) || is_marked (&file)));
    pxi_elf_close (&file);
    return is_one;
}

static const char *fault_of (const pxi_elf *file)
{
    ElfW (Phdr) part;
    if (!pxi_elf_is_for_us (file))
        return "is for another CPU architecture";
    if (!find_part (file, PT_INTERP, &part))
        return "is linked statically: link it without -static";
    if (pxi_elf_imports (file, "px_main") || pxi_elf_imports (file, "px_start_module"))
        return NULL;
    if (pxi_elf_imports (file, "px_start")) /* the macro of main.h calls px_start_module () */
        return "has no tasks: it calls px_start () without including <peerexec/peerexec.h>";
    return pxi_elf_imports (file, "px_peer_open")
               ? "calls neither px_start () nor px_main (), so only its own process can run its "
                 "tasks: call px_start () first in main ()"
               : "is not linked with the shared library of peerexec, libpeerexec.so";
}

const char *pxi_executable_fault (const char *path)
{
    pxi_elf file;
    if (!pxi_elf_open (path, &file))
        return "cannot be read, or is not a program";
    const char *fault = fault_of (&file);
    pxi_elf_close (&file);
    return fault;
}
