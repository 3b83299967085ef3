/* Divides a loaded file into units. The table of all symbols gives their bounds. Without it, functions are found in the
 * tables for exceptions, and a piece of data begins wherever an instruction names an address. */
#include <string.h>
#include <sys/auxv.h>

#include "base/number.h"
#include "module/elf_file.h"
#include "module/imports.h"
#include "module/load.h"
#include "module/scratch.h"
#include "module/variables/objects.h"

typedef struct dividing {
    pxi_objects *objects;
    pxi_object *object;
} dividing;

/* A unit without a size reaches to the next one. */
static void add (const dividing *in, uintptr_t at, size_t size, pxi_unit_kind kind,
                 const char *name)
{
    pxi_object *object = in->object;
    if (pxi_segment_at (&object->info, PT_LOAD, at))
        in->objects->lacks_memory |= !PXI_ARRAY_APPEND (
            object->units, object->n_units,
            (pxi_unit){.at = at, .size = size, .name = name, .object = object, .kind = kind});
}

/* ---- with symbols ----------------------------------------------------------------------------- */

bool pxi_name_is_users (const char *name)
{
    static const char *const others[] = {
        "__",     "_ZGV",    "_ZN2px",         "_ZZN2px", "_ZZNK2px",   "_ZSt", "_ZNSt",
        "_ZZNSt", "_ZZNKSt", ".gomp_critical", "DW.ref.", "completed.", "pxi_", "_ZL8__ioinit"};
    if (strstr (name, "_MOD_") || pxi_name_begins (name, "__BLNK__") ||
        pxi_name_begins (name, "__compound_literal"))
        return true;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (pxi_name_begins (name, others[i]))
            return false;
    }
    return !pxi_name_begins (name, "_ZN") ||
           !pxi_name_begins (name + 3 + strspn (name + 3, "0123456789"), "__");
}

/* A program may have peerexec linked in, and the runtime of a sanitizer. */
static bool is_support (const ElfW (Sym) * symbol, const char *name)
{
    static const char *const runtimes[] = {"__asan",  "__lsan",      "__tsan",
                                           "__ubsan", "__sanitizer", "__intercept"};
    for (size_t i = 0; i < sizeof runtimes / sizeof *runtimes; i++) {
        if (strstr (name, runtimes[i]))
            return true;
    }
    return pxi_name_begins (name, "pxi_") ||
           (pxi_name_begins (name, "px_") && ELF64_ST_BIND (symbol->st_info) == STB_GLOBAL);
}

/* The static symbols of a source file follow its name. */
static bool is_of_sanitizer (const char *source)
{
    return strstr (source, ".cpp.o") &&
           (pxi_name_begins (source, "sanitizer_") || strstr (source, "san_"));
}

static void add_symbol (const dividing *in, const ElfW (Sym) * symbol, const char *name,
                        const char *source)
{
    const bool is_ignored =
        is_support (symbol, name) ||
        (ELF64_ST_BIND (symbol->st_info) == STB_LOCAL && is_of_sanitizer (source));
    const uintptr_t at = in->object->info.dlpi_addr + symbol->st_value;
    const int type = ELF64_ST_TYPE (symbol->st_info);
    if (!symbol->st_size || symbol->st_shndx == SHN_UNDEF)
        return;
    if (type == STT_FUNC || type == STT_GNU_IFUNC)
        add (in, at, symbol->st_size, is_ignored ? PXI_UNIT_IGNORED : PXI_UNIT_CODE, name);
    else if (type == STT_OBJECT)
        add (in, at, symbol->st_size,
             !pxi_object_is_writable (in->object, at) || pxi_name_begins (name, "px_")
                 ? PXI_UNIT_CONSTANT
             : pxi_name_is_users (name) && !is_ignored ? PXI_UNIT_VARIABLE
                                                       : PXI_UNIT_IGNORED,
             name);
}

/* `strip --discard-all` leaves the table, but removes the static functions and variables. */
static bool has_statics (const ElfW (Sym) * symbols, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (symbols[i].st_info == ELF64_ST_INFO (STB_LOCAL, STT_FUNC))
            return true;
    }
    return false;
}

/* The file at a library's path may have been replaced, and /proc/self/exe may be the dynamic linker. */
static bool is_loaded_from (const pxi_object *object, const pxi_elf *file)
{
    ElfW (Phdr) part;
    for (size_t i = 0; i < object->info.dlpi_phnum; i++) {
        if (!pxi_elf_segment (file, i, &part) ||
            memcmp (&part, &object->info.dlpi_phdr[i], sizeof part) != 0)
            return false;
    }
    return true;
}

static bool open_file (const pxi_object *object, pxi_elf *file)
{
    const char *path = object->info.dlpi_name;
    return pxi_elf_open (*path ? path : "/proc/self/exe", file);
}

/* The linker has added `base` to the addresses among the bytes. */
PXI_UNCHECKED static bool are_bytes_equal (uintptr_t at, const char *bytes, size_t size,
                                           uintptr_t base)
{
    for (size_t n = 0; n < size;) {
        uintptr_t word = 0;
        if ((at + n) % sizeof word == 0 && size - n >= sizeof word)
            memcpy (&word, bytes + n, sizeof word);
        if (word && *(const volatile uintptr_t *)(at + n) == base + word)
            n += sizeof word;
        else if (((const volatile char *)at)[n] == bytes[n])
            n++;
        else
            return false;
    }
    return true;
}

bool pxi_object_is_initial (const pxi_object *object, uintptr_t at, size_t size)
{
    const ElfW (Phdr) *part = pxi_segment_at (&object->info, PT_LOAD, at);
    pxi_elf file;
    if (object->is_gone || !part || !open_file (object, &file))
        return false;
    const size_t offset = at - object->info.dlpi_addr - part->p_vaddr;
    const size_t stored = offset < part->p_filesz ? pxi_min (size, part->p_filesz - offset) : 0;
    char *initial = calloc (1, size);
    const bool is_initial =
        initial && is_loaded_from (object, &file) &&
        (!stored || pxi_elf_read (&file, part->p_offset + offset, initial, stored)) &&
        are_bytes_equal (at, initial, size, object->info.dlpi_addr);
    free (initial);
    pxi_elf_close (&file);
    return is_initial;
}

bool pxi_object_read_symbols (const pxi_object *object, pxi_elf_table *table)
{
    pxi_elf file;
    *table = (pxi_elf_table){0};
    if (!open_file (object, &file))
        return true;
    const bool has_memory = !is_loaded_from (object, &file) ||
                            (pxi_elf_table_read (&file, SHT_SYMTAB, table) &&
                             (table->size || (pxi_elf_table_fini (table),
                                              pxi_elf_table_read (&file, SHT_DYNSYM, table))));
    pxi_elf_close (&file);
    return has_memory;
}

/* Add the symbols of the file. Return whether these include the static ones. */
static bool add_symbols (const dividing *in)
{
    pxi_elf_table table;
    const bool has_memory = pxi_object_read_symbols (in->object, &table);
    in->objects->lacks_memory |= !has_memory;
    const ElfW (Sym) *symbols = table.entries;
    const size_t n = has_memory ? table.size / sizeof *symbols : 0;
    const char *source = "";
    for (size_t i = 0; i < n; i++) {
        const char *name = pxi_elf_table_text (&table, symbols[i].st_name);
        source = ELF64_ST_TYPE (symbols[i].st_info) == STT_FILE ? name : source;
        add_symbol (in, &symbols[i], name, source);
    }
    const bool is_complete = has_statics (symbols, n);
    in->object->names = table.texts;
    free (table.entries);
    return is_complete;
}

/* ---- without symbols -------------------------------------------------------------------------- */

static void add_boundary (const dividing *in, uintptr_t at)
{
    const ElfW (Phdr) *part = pxi_segment_at (&in->object->info, PT_LOAD, at);
    if (part && (part->p_flags & PF_W))
        add (in, at, 0,
             pxi_object_is_writable (in->object, at) ? PXI_UNIT_VARIABLE : PXI_UNIT_CONSTANT, NULL);
}

static void take_reference (void *context, pxi_reference reference)
{
    if (reference.access & (PXI_ACCESS_READ | PXI_ACCESS_WRITE))
        add_boundary (context, reference.address);
}

static int32_t number_at (const uint8_t *at)
{
    int32_t number;
    memcpy (&number, at, sizeof number);
    return number;
}

static void add_functions (dividing *in, const uint8_t *frames)
{
    static const uint8_t usual[] = {1, 0x1b, 3, 0x3b}; /* version, and how numbers are written */
    enum { TABLE_AT = 12, ENTRY_SIZE = 8, SIZE_AT = 12 };
    const size_t n = memcmp (frames, usual, sizeof usual) ? 0 : (uint32_t)number_at (frames + 8);
    for (size_t i = 0; i < n; i++) {
        const uint8_t *entry = frames + TABLE_AT + i * ENTRY_SIZE;
        const uintptr_t at = (uintptr_t)(frames + number_at (entry));
        const size_t size = (uint32_t)number_at (frames + number_at (entry + 4) + SIZE_AT);
        if (!size || !pxi_segment_at (&in->object->info, PT_LOAD, at + size - 1))
            continue;
        const pxi_code code = pxi_unit_code (in->object, at, size);
        add (in, at, size, PXI_UNIT_CODE, NULL);
        pxi_code_references (&code, take_reference, in);
    }
}

static void add_unnamed (dividing *in)
{
    const struct dl_phdr_info *info = &in->object->info;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        const uintptr_t at = info->dlpi_addr + part->p_vaddr;
        if (part->p_type == PT_GNU_EH_FRAME)
            add_functions (in, (const uint8_t *)at);
        else if (part->p_type == PT_LOAD || part->p_type == PT_GNU_RELRO)
            add_boundary (in, part->p_type == PT_LOAD ? at : at + part->p_memsz);
    }
}

/* ---- what the program declares ---------------------------------------------------------------- */

static void add_import (void *context, const pxi_import *import)
{
    if (import->is_copy || import->is_table)
        add (context, import->at, import->size, import->is_copy ? PXI_UNIT_COPY : PXI_UNIT_LINK,
             import->name);
}

static void add_declared (const dividing *in)
{
    const pxi_module *module = in->objects->module;
    const struct dl_phdr_info *info = &in->object->info;
    for (size_t i = 0; module && i < module->n_globals; i++)
        add (in, (uintptr_t)module->globals[i]->address, module->globals[i]->value_size,
             PXI_UNIT_SENT, module->globals[i]->name);
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        uintptr_t at = info->dlpi_addr + part->p_vaddr;
        const uintptr_t end = at + part->p_filesz;
        if (part->p_type != PT_LOAD || !(part->p_flags & PF_W))
            continue;
        for (const px_scratch_def *def; (def = pxi_scratch_next (&at, end));) {
            add (in, (uintptr_t)def->address, def->size, PXI_UNIT_IGNORED, NULL);
            add (in, (uintptr_t)def, sizeof *def, PXI_UNIT_IGNORED, NULL);
        }
    }
}

/* ---- order ------------------------------------------------------------------------------------ */

/* Among units at one address, the one about which most is known comes first. */
static int by_address (const void *a, const void *b)
{
    static const int ranks[] = {
        [PXI_UNIT_IGNORED] = 3, [PXI_UNIT_SENT] = 2, [PXI_UNIT_COPY] = 4, [PXI_UNIT_LINK] = 4};
    const pxi_unit *left = a, *right = b;
    if (left->at != right->at)
        return left->at < right->at ? -1 : 1;
    if (ranks[left->kind] != ranks[right->kind])
        return ranks[right->kind] - ranks[left->kind];
    if (left->size != right->size)
        return left->size > right->size ? -1 : 1;
    return !left->name - !right->name;
}

static uintptr_t segment_end (const pxi_object *object, uintptr_t at)
{
    const ElfW (Phdr) *part = pxi_segment_at (&object->info, PT_LOAD, at);
    return object->info.dlpi_addr + part->p_vaddr + part->p_memsz;
}

static void remove_overlaps (pxi_object *object)
{
    size_t n = 0;
    if (object->n_units)
        qsort (object->units, object->n_units, sizeof *object->units, by_address);
    for (size_t i = 0; i < object->n_units; i++) {
        pxi_unit *last = n ? &object->units[n - 1] : NULL;
        const pxi_unit unit = object->units[i];
        if (last && (unit.at == last->at || unit.at < last->at + last->size))
            continue;
        if (last && !last->size)
            last->size = pxi_min (unit.at, segment_end (object, last->at)) - last->at;
        object->units[n++] = unit;
    }
    pxi_unit *last = n ? &object->units[n - 1] : NULL;
    if (last && !last->size)
        last->size = segment_end (object, last->at) - last->at;
    object->n_units = n;
}

void pxi_object_divide (pxi_objects *objects, pxi_object *object)
{
    dividing in = {objects, object};
    if (object->is_divided)
        return;
    object->is_divided = true;
    object->is_stripped = !add_symbols (&in);
    pxi_imports_each (&object->info, add_import, &in);
    add_declared (&in);
    for (size_t i = 0, n = object->is_stripped ? object->n_units : 0; i < n; i++)
        add_boundary (&in, object->units[i].at + object->units[i].size);
    if (object->is_stripped)
        add_unnamed (&in);
    remove_overlaps (object);
}

size_t pxi_unit_index (const pxi_object *object, uintptr_t address)
{
    size_t first = 0, end = object->n_units;
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (object->units[middle].at + object->units[middle].size <= address)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

pxi_code pxi_unit_code (const pxi_object *object, uintptr_t at, size_t size)
{
    return (pxi_code){(const uint8_t *)at, size, !object->info.dlpi_addr,
                      pxi_dynamic_address (&object->info, DT_PLTGOT)};
}
