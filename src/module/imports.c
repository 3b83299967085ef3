/* The relocations are read where the dynamic linker has mapped them. */
#include "module/imports.h"

#include <dlfcn.h>
#include <sys/mman.h>
#include <unistd.h>

#ifdef __aarch64__
enum { WORD = R_AARCH64_ABS64, COPY = R_AARCH64_COPY };
enum { DATA = R_AARCH64_GLOB_DAT, SLOT = R_AARCH64_JUMP_SLOT };
#else
enum { WORD = R_X86_64_64, COPY = R_X86_64_COPY };
enum { DATA = R_X86_64_GLOB_DAT, SLOT = R_X86_64_JUMP_SLOT };
#endif

const ElfW (Phdr) *
    pxi_segment_at (const struct dl_phdr_info *object, uint32_t type, uintptr_t address)
{
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &object->dlpi_phdr[i];
        if (part->p_type == type && address - object->dlpi_addr - part->p_vaddr < part->p_memsz)
            return part;
    }
    return NULL;
}

uint64_t pxi_dynamic_number (const struct dl_phdr_info *object, int64_t tag)
{
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        if (object->dlpi_phdr[i].p_type != PT_DYNAMIC)
            continue;
        const ElfW (Dyn) *entry = (const void *)(object->dlpi_addr + object->dlpi_phdr[i].p_vaddr);
        while (entry->d_tag != DT_NULL && entry->d_tag != tag)
            entry++;
        return entry->d_tag == tag ? entry->d_un.d_val : 0;
    }
    return 0;
}

/* The linker relocates only some entries, and none of a read-only section. */
uintptr_t pxi_dynamic_address (const struct dl_phdr_info *object, int64_t tag)
{
    const uintptr_t value = pxi_dynamic_number (object, tag);
    return value && value < object->dlpi_addr ? value + object->dlpi_addr : value;
}

void pxi_imports_each (const struct dl_phdr_info *object, pxi_import_fn *take, void *context)
{
    static const int64_t tables[][2] = {{DT_RELA, DT_RELASZ}, {DT_JMPREL, DT_PLTRELSZ}};
    const ElfW (Sym) *symbols = (const void *)pxi_dynamic_address (object, DT_SYMTAB);
    const char *names = (const char *)pxi_dynamic_address (object, DT_STRTAB);
    for (size_t i = 0; symbols && names && i < sizeof tables / sizeof *tables; i++) {
        const ElfW (Rela) *all = (const void *)pxi_dynamic_address (object, tables[i][0]);
        const size_t n = all ? pxi_dynamic_number (object, tables[i][1]) / sizeof *all : 0;
        for (size_t k = 0; k < n; k++) {
            const uint64_t type = ELF64_R_TYPE (all[k].r_info), index = ELF64_R_SYM (all[k].r_info);
            if (!index || all[k].r_addend ||
                (type != WORD && type != COPY && type != DATA && type != SLOT))
                continue;
            take (context,
                  &(pxi_import){.name = names + symbols[index].st_name,
                                .at = object->dlpi_addr + all[k].r_offset,
                                .size = type == COPY ? symbols[index].st_size : sizeof (uintptr_t),
                                .is_copy = type == COPY,
                                .is_table = type == DATA || type == SLOT});
        }
    }
}

/* The linker seals only the whole pages of the part that becomes read-only. */
bool pxi_imports_redirect (const struct dl_phdr_info *object, const pxi_import *import,
                           uintptr_t function)
{
    const uintptr_t size = (uintptr_t)sysconf (_SC_PAGESIZE), page = import->at & -size;
    const ElfW (Phdr) *part = pxi_segment_at (object, PT_LOAD, import->at);
    const bool is_sealed = pxi_segment_at (object, PT_GNU_RELRO, page + size - 1) != NULL;
    if (!part || !(part->p_flags & PF_W) || import->at % sizeof function ||
        (is_sealed && mprotect ((void *)page, size, PROT_READ | PROT_WRITE) != 0))
        return false;
    __atomic_store_n ((uintptr_t *)import->at, function, __ATOMIC_RELEASE);
    if (is_sealed)
        mprotect ((void *)page, size, PROT_READ);
    return true;
}

/* If a program that is not position-independent takes the address of a function, its stub gets that name. */
uintptr_t pxi_imports_function (const char *name)
{
    Dl_info info;
    const ElfW (Sym) *symbol = NULL;
    void *function = dlsym (RTLD_DEFAULT, name);
    if (function && (uintptr_t)function <= UINT32_MAX &&
        dladdr1 (function, &info, (void **)&symbol, RTLD_DL_SYMENT) && symbol &&
        symbol->st_shndx == SHN_UNDEF)
        function = dlsym (RTLD_NEXT, name);
    if (!function)
        dlerror ();
    return (uintptr_t)function;
}

static int count_loads (struct dl_phdr_info *object, size_t size, void *count)
{
    *(uint64_t *)count = object->dlpi_adds + object->dlpi_subs;
    return 1;
}

uint64_t pxi_loads_count (void)
{
    uint64_t count = 0;
    dl_iterate_phdr (count_loads, &count);
    return count;
}
