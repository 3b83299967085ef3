/* dladdr () knows only exported symbols, so the files themselves are read. */
#include "module/symbols.h"

#include <ctype.h>
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "module/elf_file.h"

/* ---- files ------------------------------------------------------------------------------------ */

typedef struct wanted_file {
    uintptr_t address;
    const char *path;
} wanted_file;

static int take_file (struct dl_phdr_info *file, size_t size, void *context)
{
    wanted_file *wanted = context;
    const uintptr_t in_file = wanted->address - file->dlpi_addr;
    for (size_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW (Phdr) *segment = &file->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && in_file - segment->p_vaddr < segment->p_memsz) {
            *wanted = (wanted_file){in_file, *file->dlpi_name ? file->dlpi_name : "/proc/self/exe"};
            return 1;
        }
    }
    return 0;
}

bool pxi_symbol_file_of (const void *address, const char **path, uint64_t *in_file)
{
    wanted_file wanted = {.address = (uintptr_t)address};
    if (!dl_iterate_phdr (take_file, &wanted))
        return false;
    *path = wanted.path;
    *in_file = wanted.address;
    return true;
}

bool pxi_symbol_is_dynamic (const void *address, const char *prefix)
{
    uintptr_t values[DT_NUM] = {0};
    const struct link_map *object;
    Dl_info info;
    if (!dladdr1 (address, &info, (void **)&object, RTLD_DL_LINKMAP) &&
        !dladdr1 ((void *)getauxval (AT_ENTRY), &info, (void **)&object, RTLD_DL_LINKMAP))
        return false;
    for (const ElfW (Dyn) *entry = object->l_ld; entry && entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag > 0 && entry->d_tag < DT_NUM)
            values[entry->d_tag] = entry->d_un.d_val;
    }
    /* The addresses are relocated, unless the section is read-only. */
    const uintptr_t base = values[DT_STRTAB] < object->l_addr ? object->l_addr : 0;
    const char *names = (const char *)(base + values[DT_STRTAB]);
    for (size_t at = 0; at < values[DT_STRSZ]; at += strlen (names + at) + 1) {
        if (!strncmp (names + at, prefix, strlen (prefix)))
            return true;
    }
    return false;
}

/* ---- symbols ---------------------------------------------------------------------------------- */

typedef struct wanted_symbol {
    uint64_t address;
    pxi_symbol_found *found;
    bool is_found;
} wanted_symbol;

/* A weak symbol may be an alias, such as gsignal of raise (), so the search goes on after one. */
static bool take_symbol (const pxi_elf_symbol *entry, void *context)
{
    wanted_symbol *wanted = context;
    const ElfW (Sym) *symbol = entry->symbol;
    const int type = ELF64_ST_TYPE (symbol->st_info); /* the same bits in both classes */
    const bool is_weak = ELF64_ST_BIND (symbol->st_info) == STB_WEAK;
    const uint64_t offset = wanted->address - symbol->st_value;
    if ((type != STT_FUNC && type != STT_OBJECT) || symbol->st_shndx == SHN_UNDEF ||
        offset >= symbol->st_size || (is_weak && wanted->is_found))
        return false;
    wanted->is_found = pxi_elf_symbol_name (entry, wanted->found->name, PXI_SYMBOL_SIZE);
    wanted->found->offset = (size_t)offset;
    wanted->found->size = (size_t)symbol->st_size;
    wanted->found->is_function = type == STT_FUNC;
    return wanted->is_found && !is_weak;
}

bool pxi_symbol_find (const char *path, uint64_t in_file, pxi_symbol_found *found)
{
    pxi_elf file;
    wanted_symbol wanted = {.address = in_file, .found = found};
    if (!pxi_elf_open (path, &file))
        return false;
    pxi_elf_each_symbol (&file, SHT_SYMTAB, take_symbol, &wanted);
    if (!wanted.is_found)
        pxi_elf_each_symbol (&file, SHT_DYNSYM, take_symbol, &wanted);
    pxi_elf_close (&file);
    return wanted.is_found;
}

/* ---- names ------------------------------------------------------------------------------------ */

/* Return the demangled name, to be freed; NULL = it is not mangled, or cannot be demangled. */
static char *demangle (const char *symbol)
{
    char *(*function) (const char *, char *, size_t *, int *) = NULL;
    void *found = strncmp (symbol, "_Z", 2) == 0 ? dlsym (RTLD_DEFAULT, "__cxa_demangle") : NULL;
    memcpy (&function, &found, sizeof function);
    char *plain = found ? function (symbol, NULL, NULL, NULL) : NULL;
    char *tag = plain ? strstr (plain, "[abi:") : NULL;
    for (; tag; tag = strstr (tag, "[abi:")) {
        const char *end = strchrnul (tag, ']');
        memmove (tag, end + (*end != '\0'), strlen (end) + (*end == '\0'));
    }
    return plain;
}

/* Compilers append to a name after a dot: "count.0", "solve.constprop.0", "table.lto_priv.0". clang calls the static
 * variables of a C function "function.variable", and gfortran the members of a module "__module_MOD_member". */
void pxi_symbol_plain (const char *symbol, bool is_function, char *name, size_t size)
{
    char bare[PXI_SYMBOL_SIZE];
    const char *dot = strchr (symbol, '.');
    if (!is_function && dot && isalpha ((unsigned char)dot[1]) && strncmp (dot, ".lto_", 5) != 0 &&
        strncmp (dot, ".llvm.", 6) != 0)
        symbol = dot + 1;
    snprintf (bare, sizeof bare, "%.*s", (int)strcspn (symbol, ".@"), symbol);
    const char *member = strncmp (bare, "__", 2) == 0 ? strstr (bare + 2, "_MOD_") : NULL;
    char *plain = demangle (bare);
    if (member)
        snprintf (name, size, "%.*s::%s", (int)(member - bare) - 2, bare + 2, member + 5);
    else
        snprintf (name, size, "%s", plain ? plain : bare);
    free (plain);
}

bool pxi_symbol_at (const void *address, char *name, size_t size, size_t *offset)
{
    const char *path;
    uint64_t in_file;
    pxi_symbol_found found;
    if (!pxi_symbol_file_of (address, &path, &in_file) || !pxi_symbol_find (path, in_file, &found))
        return false;
    pxi_symbol_plain (found.name, found.is_function, name, size);
    if (offset)
        *offset = found.offset;
    return true;
}
