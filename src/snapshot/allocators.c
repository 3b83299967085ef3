/* A function is replaced only in a file that also has the marker of a known allocator. A function that is merely named
 * malloc () or operator new may be the program's wrapper, whose effects must not get lost. Such a wrapper runs as
 * ordinary code, and so does an unknown allocator: if it changes memory, the chunk stops.
 *
 * The dynamic linker looks up the names in libraries, whose files may have been replaced since they were loaded. It
 * does not know the functions of an allocator that is linked into the program, so the program's file is read. */
#include "snapshot/allocators.h"

#include <dlfcn.h>
#include <limits.h>
#include <string.h>

#include "base/print.h"
#include "module/elf_file.h"
#include "snapshot/sandbox/sandbox.h"

enum { NAME_SIZE = 100, PADDED_SIZE = 16 };

/* A loaded file. */
typedef struct object {
    size_t n_skipped; /* files before it */
    uint64_t n_loads;
    uintptr_t base;
    char path[PATH_MAX];
    void *handle;          /* of a library */
    pxi_elf_table symbols; /* of the program */
} object;

/* dlopen () must not be called from here, because it takes the dynamic linker's locks in the other order. */
static int copy_object (struct dl_phdr_info *info, size_t size, void *context)
{
    object *to = context;
    if (to->n_skipped--)
        return 0;
    to->n_loads = info->dlpi_adds + info->dlpi_subs;
    to->base = info->dlpi_addr;
    pxi_format (to->path, sizeof to->path, "%s", info->dlpi_name);
    return 1;
}

static bool find_object (size_t index, object *found)
{
    *found = (object){.n_skipped = index};
    return dl_iterate_phdr (copy_object, found);
}

static void read_program (object *program)
{
    pxi_elf file;
    if (!pxi_elf_open ("/proc/self/exe", &file))
        return;
    if (pxi_elf_table_read (&file, SHT_SYMTAB, &program->symbols) && !program->symbols.size)
        pxi_elf_table_read (&file, SHT_DYNSYM, &program->symbols);
    pxi_elf_close (&file);
}

static pxi_patch function_of (const object *in, const Elf64_Sym *symbol)
{
    return ELF64_ST_TYPE (symbol->st_info) == STT_FUNC && symbol->st_shndx != SHN_UNDEF &&
                   symbol->st_size
               ? (pxi_patch){in->base + symbol->st_value, .size = (uint32_t)symbol->st_size}
               : (pxi_patch){0};
}

/* Return the address and size of a function that the file itself defines. The address is 0 if there is none. */
static pxi_patch find_function (const object *in, const char *name)
{
    const Elf64_Sym *symbol = in->symbols.entries;
    pxi_patch found = {0};
    Dl_info info;
    for (size_t i = 0; i < in->symbols.size / sizeof *symbol; i++) {
        /* A static function may have the name of a global one, which comes later. */
        if (!strcmp (pxi_elf_table_text (&in->symbols, symbol[i].st_name), name))
            found = function_of (in, &symbol[i]);
    }
    const void *address = in->handle ? dlsym (in->handle, name) : NULL;
    if (address && dladdr1 (address, &info, (void **)&symbol, RTLD_DL_SYMENT) && symbol &&
        info.dli_saddr == address && !strcmp (info.dli_fname, in->path))
        found = function_of (in, symbol);
    return found;
}

enum { JUMP = 0xe9, JUMP_SIZE = 5, MARK_SIZE = 4 };

/* Return a function's code after ENDBR64. */
static const uint8_t *code_at (uintptr_t address)
{
    const uint8_t *code = (const uint8_t *)address;
    return code + (!memcmp (code, "\xf3\x0f\x1e\xfa", MARK_SIZE) ? MARK_SIZE : 0);
}

/* Return whether a function only jumps to another one, which is then replaced in its stead. */
static bool is_forwarder (const pxi_patch *function)
{
    const uint8_t *code = code_at (function->address);
    return (uintptr_t)code + JUMP_SIZE == function->address + function->size && *code == JUMP;
}

/* Return whether a function jumps through the GOT, directly or by the PLT. The target may be the program's wrapper. */
static bool is_linked_forwarder (const pxi_patch *function)
{
    enum { BOUND = 0xf2 };
    const uint8_t *code = code_at (function->address);
    if (is_forwarder (function)) {
        int32_t distance;
        memcpy (&distance, code + 1, sizeof distance);
        code = code_at ((uintptr_t)(code + JUMP_SIZE + distance));
    }
    code += *code == BOUND;
    return code[0] == 0xff && code[1] == 0x25;
}

/* Return whether a short function begins a block of 16 bytes, the rest of which is one long no-op for alignment. */
static bool is_padded (const pxi_patch *function)
{
    const uint8_t *code = (const uint8_t *)function->address + function->size;
    while (*code == 0x66 || *code == 0x2e)
        code++;
    return function->address % PADDED_SIZE == 0 && code[0] == 0x0f && code[1] == 0x1f &&
           (code[2] == 0x80 || code[2] == 0x84); /* at least seven bytes */
}

/* If a function has several names, the first decides. */
static void add_patch (pxi_allocators *to, pxi_patch patch, const pxi_replacement *by,
                       uintptr_t measure)
{
    if (!patch.address || is_linked_forwarder (&patch))
        return;
    /* A forwarder's target may have no name, as that of memalign () in glibc 2.43. */
    if (is_forwarder (&patch) && is_padded (&patch))
        patch.size = PADDED_SIZE;
    if (is_forwarder (&patch) || to->n_patches == PXI_ALLOCATOR_PATCHES_MAX)
        return;
    for (size_t i = 0; i < to->n_patches; i++) {
        if (to->patches[i].address == patch.address)
            return;
    }
    patch.replacement = by->function;
    patch.measure = measure;
    to->patches[to->n_patches++] = patch;
}

/* The scope of tcmalloc's functions depends on its version. */
static void find_hooks (pxi_allocators *found, const object *in, const char *scope)
{
    char name[NAME_SIZE];
    if (found->after_allocation)
        return;
    pxi_format (name, sizeof name, "%s17InvokeNewHookSlowEPKvm", scope);
    found->after_allocation = (void (*) (const void *, size_t))find_function (in, name).address;
    pxi_format (name, sizeof name, "%s20InvokeDeleteHookSlowEPKv", scope);
    found->before_release = (void (*) (const void *))find_function (in, name).address;
}

static void search_object (pxi_allocators *found, const object *in)
{
    char name[NAME_SIZE];
    for (const pxi_known_allocator *known = pxi_known_allocators; known->marker; known++) {
        if ((known->file && !strstr (in->path, known->file)) ||
            !find_function (in, known->marker).address)
            continue;
        const uintptr_t measure = known->measure ? find_function (in, known->measure).address : 0;
        if (known->measure && !measure)
            continue;
        for (const pxi_replacement *at = known->replacements; at->name; at++) {
            pxi_format (name, sizeof name, "%s%s", known->prefix, at->name);
            add_patch (found, find_function (in, name), at, measure);
        }
    }
    find_hooks (found, in, "_ZN10MallocHook");
    find_hooks (found, in, "_ZN8tcmalloc");
}

static void search_process (pxi_allocators *found)
{
    object at;
    if (!find_object (0, &at) || at.n_loads == found->n_loads)
        return;
    *found = (pxi_allocators){.n_loads = at.n_loads};
    read_program (&at);
    search_object (found, &at);
    pxi_elf_table_fini (&at.symbols);
    for (size_t i = 1; find_object (i, &at); i++) {
        at.handle = dlopen (at.path, RTLD_LAZY | RTLD_NOLOAD);
        if (!at.handle)
            continue;
        search_object (found, &at);
        dlclose (at.handle);
    }
}

void pxi_allocators_update (pxi_allocators *found)
{
    search_process (found);
    /* A thread's first call may allocate the allocator's state for that thread, which a sandbox cannot do. */
    for (const pxi_patch *at = found->patches; at < found->patches + found->n_patches; at++) {
        if (at->address == at->measure)
            ((size_t (*) (const void *))at->measure) (NULL);
    }
}
