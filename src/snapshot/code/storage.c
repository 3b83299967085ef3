/* Finds the thread-local variables that a function uses, in each of the ABI's ways to address them: by a distance from
 * the thread pointer, which is in the instruction or in a word of the linker, or by a word that names a file and an
 * offset. A distance may also be added to the thread pointer or to the file's storage later. Registers are not followed
 * for that: a linker fills in four bytes, which few other numbers within the storage have. */
#include "snapshot/code/functions.h"

#include "base/number.h"
#include "module/imports.h"
#include "snapshot/locals.h"

/* A compiler may address an array of at least this size from shortly before its beginning. */
enum { ARRAY_MIN = 32, AHEAD_MAX = 64 };

typedef struct variable {
    pxi_extent bytes;
    const char
        *name; /* NULL = it is all the storage of a file, which may lack the static symbols */
} variable;

typedef struct linked_word {
    uintptr_t at, address; /* of the word, and of its variable in this thread */
    bool is_distance;      /* the word is that address less the thread pointer */
    bool is_descriptor;    /* the code calls it for that distance */
    bool may_be_base;      /* the code may add the offsets of the file's variables */
} linked_word;

struct pxi_storage {
    variable *variables, *blocks;
    linked_word *words;
    size_t n_variables, n_blocks, n_words;
};

static uintptr_t thread_pointer (void)
{
    return (uintptr_t)__builtin_thread_pointer ();
}

/* ---- files ------------------------------------------------------------------------------------ */

pxi_storage *pxi_storage_new (void)
{
    return calloc (1, sizeof (pxi_storage));
}

void pxi_storage_free (pxi_storage **storage_p)
{
    pxi_storage *storage = *storage_p;
    *storage_p = NULL;
    if (!storage)
        return;
    free (storage->variables);
    free (storage->blocks);
    free (storage->words);
    free (storage);
}

/* A descriptor's second word is a distance, or points to the numbers of a file and an offset. */
static bool add_word (pxi_storage *to, const pxi_object *object, const ElfW (Rela) * entry)
{
    const uint64_t type = ELF64_R_TYPE (entry->r_info);
    const uintptr_t *words = (const uintptr_t *)(object->info.dlpi_addr + entry->r_offset);
    linked_word word = {(uintptr_t)words, .is_distance = type == R_X86_64_TPOFF64,
                        .is_descriptor = type == R_X86_64_TLSDESC};
    if (type == R_X86_64_TPOFF64)
        word.address = thread_pointer () + words[0];
    else if (type == R_X86_64_DTPMOD64 && words[0])
        word.address = pxi_locals_address (words[0], words[1]);
    else if (type == R_X86_64_TLSDESC && (intptr_t)words[1] < 0)
        word.address = thread_pointer () + words[1];
    else if (type == R_X86_64_TLSDESC && words[1] >= PXI_PAGE &&
             ((const uintptr_t *)words[1])[1] <= INT32_MAX)
        word.address =
            pxi_locals_address (((const uintptr_t *)words[1])[0], ((const uintptr_t *)words[1])[1]);
    else
        return true;
    word.may_be_base = !word.is_distance && !ELF64_R_SYM (entry->r_info) &&
                       word.address == pxi_locals_address (object->info.dlpi_tls_modid, 0);
    return PXI_ARRAY_APPEND (to->words, to->n_words, word);
}

static bool add_variables (pxi_storage *to, const pxi_object *object, const pxi_elf_table *symbols)
{
    const ElfW (Phdr) *part = object->info.dlpi_phdr;
    while (part->p_type != PT_TLS)
        part++;
    /* The executable's storage ends at the thread pointer, also if it has no dynamic linker. */
    const uintptr_t begin =
        *object->info.dlpi_name
            ? pxi_locals_address (object->info.dlpi_tls_modid, 0)
            : thread_pointer () - ((part->p_memsz + part->p_align - 1) & -part->p_align);
    bool has_memory = PXI_ARRAY_APPEND (to->blocks, to->n_blocks,
                                        (variable){{begin, begin + part->p_memsz}, NULL});
    PXI_EACH_OF (at, (const ElfW (Sym) *)symbols->entries, symbols->size / sizeof (ElfW (Sym))) {
        const pxi_extent bytes = {begin + at->st_value, begin + at->st_value + at->st_size};
        if (ELF64_ST_TYPE (at->st_info) == STT_TLS && at->st_shndx != SHN_UNDEF && at->st_size)
            has_memory &=
                PXI_ARRAY_APPEND (to->variables, to->n_variables,
                                  (variable){bytes, pxi_elf_table_text (symbols, at->st_name)});
    }
    return has_memory;
}

bool pxi_storage_add (pxi_storage *storage, const pxi_object *object, const pxi_elf_table *symbols)
{
    static const int64_t tables[][2] = {{DT_RELA, DT_RELASZ}, {DT_JMPREL, DT_PLTRELSZ}};
    bool has_memory = !object->info.dlpi_tls_modid || add_variables (storage, object, symbols);
    for (size_t i = 0; i < sizeof tables / sizeof *tables; i++) {
        const ElfW (Rela) *all = (const void *)pxi_dynamic_address (&object->info, tables[i][0]);
        PXI_EACH_OF (at, all,
                     all ? pxi_dynamic_number (&object->info, tables[i][1]) / sizeof *all : 0)
            has_memory &= add_word (storage, object, at);
    }
    return has_memory;
}

/* Both arrays are sorted by the first word of their elements. */
static int by_first_word (const void *a, const void *b)
{
    const uintptr_t left = *(const uintptr_t *)a, right = *(const uintptr_t *)b;
    return left < right ? -1 : left > right;
}

void pxi_storage_sort (pxi_storage *storage)
{
    if (storage->n_variables)
        qsort (storage->variables, storage->n_variables, sizeof (variable), by_first_word);
    if (storage->n_words)
        qsort (storage->words, storage->n_words, sizeof (linked_word), by_first_word);
}

static const linked_word *word_of (const pxi_storage *storage, const pxi_instruction *one)
{
    return one->address && storage->n_words
               ? bsearch (&one->address, storage->words, storage->n_words, sizeof (linked_word),
                          by_first_word)
               : NULL;
}

bool pxi_storage_is_descriptor (const pxi_storage *storage, const pxi_instruction *instruction)
{
    const linked_word *word = word_of (storage, instruction);
    return word && word->is_descriptor;
}

/* The thread's own fields, such as the canary of the stack, lie above its pointer, and the first is that pointer. */
bool pxi_storage_is_reached (const pxi_storage *storage, const pxi_instruction *instruction)
{
    return storage->n_blocks &&
           ((instruction->is_in_thread &&
             (instruction->displacement <= 0 || instruction->base != PXI_REGISTER_NONE)) ||
            word_of (storage, instruction));
}

/* ---- uses ------------------------------------------------------------------------------------- */

typedef struct reading {
    const pxi_storage *storage;
    pxi_function *function;
    bool has_thread_pointer, has_frame_pointer, lacks_memory;
    const linked_word *base; /* NULL = the function has none */
    uintptr_t base_at;       /* the first instruction that uses it */
    bool has_offset;         /* from it */
    struct distance {
        uintptr_t at,
            address; /* of the instruction that has set the register, and of the variable; 0 = none */
        bool is_used;
    } registers[PXI_REGISTERS];
} reading;

/* Return the first variable that ends after an address; NULL = none does. */
static const variable *variable_from (const variable *all, size_t n, uintptr_t address)
{
    PXI_EACH_OF (at, all, n) {
        if (at->bytes.end > address && (at->name || at->bytes.begin <= address))
            return at;
    }
    return NULL;
}

/* A variable within a lambda that has parameters belongs to a body, even if the program also calls that serially. */
static bool may_be_shared (const char *name)
{
    return pxi_name_is_users (name) && (!pxi_name_begins (name, "_ZZZ") || strstr (name, "clEvE"));
}

static void append (reading *in, pxi_storage_use use)
{
    if ((!use.name || may_be_shared (use.name)) && !pxi_locals_are_own (use.bytes.begin))
        in->lacks_memory |= !PXI_ARRAY_APPEND (in->function->uses, in->function->n_uses, use);
}

/* Return whether the address is in the storage of a file. Without a symbol, a variable may reach to the end of that. */
static bool add_use (reading *in, uintptr_t at, uintptr_t address, uint8_t access, uint8_t size)
{
    const pxi_storage *storage = in->storage;
    const variable *end = storage->variables + storage->n_variables;
    const variable *block = variable_from (storage->blocks, storage->n_blocks, address);
    const variable *next = variable_from (storage->variables, storage->n_variables, address);
    const variable *own = next && next->bytes.begin <= address ? next++ : NULL;
    const bool is_whole = access & PXI_ACCESS_INDEXED;
    const pxi_extent bytes = !is_whole ? (pxi_extent){address, address + size}
                             : own     ? own->bytes
                                       : (pxi_extent){address, block ? block->bytes.end : 0};
    if (own || (block && (!is_whole || !next || in->function->object->is_stripped)))
        append (in, (pxi_storage_use){at, bytes, own ? own->name : NULL, .access = access});
    const bool is_named = own && own->bytes.begin == address &&
                          (access == PXI_ACCESS_TAKEN || own->bytes.end - address >= ARRAY_MIN);
    if (is_whole && !is_named && next && next < end && next->bytes.begin - address <= AHEAD_MAX &&
        next->bytes.end - next->bytes.begin >= ARRAY_MIN)
        append (in, (pxi_storage_use){at, next->bytes, next->name, .access = access});
    return block != NULL;
}

static bool add_operand (reading *in, const pxi_instruction *one, uintptr_t origin, bool is_indexed)
{
    return one->access && add_use (in, one->at, origin + (uintptr_t)one->displacement,
                                   one->access | (is_indexed ? PXI_ACCESS_INDEXED : 0), one->size);
}

/* A distance that no operand has used was turned into an address. */
static void set_register (reading *in, int number, uintptr_t at, uintptr_t address)
{
    struct distance *held = &in->registers[number];
    if (held->address && !held->is_used)
        add_use (in, held->at, held->address, PXI_ACCESS_TAKEN, 1);
    *held = (struct distance){at, address, false};
}

static void read_thread_operand (reading *in, const pxi_instruction *one)
{
    const bool has_base = one->base != PXI_REGISTER_NONE;
    if (has_base && in->registers[one->base].address && one->displacement >= 0) {
        in->registers[one->base].is_used = true;
        add_operand (in, one, in->registers[one->base].address, one->is_indexed);
    } else if (one->displacement < 0) {
        add_operand (in, one, thread_pointer (), has_base || one->is_indexed);
    } else if (!one->displacement && one->operation == PXI_ADD &&
               in->registers[one->result].address) {
        in->registers[one->result].is_used = true;
        add_use (in, one->at, in->registers[one->result].address, PXI_ACCESS_TAKEN, 1);
    }
}

/* Return whether a number of the instruction is the offset of a variable from an origin. */
static bool read_offset (reading *in, const pxi_instruction *one, uintptr_t origin)
{
    if (one->operation == PXI_ADD && one->number && one->result != PXI_REGISTER_STACK)
        return add_use (in, one->at, origin + (uintptr_t)one->number, PXI_ACCESS_TAKEN, 1);
    return one->is_relocatable && one->base != PXI_REGISTER_NONE &&
           one->base != PXI_REGISTER_STACK &&
           !(one->base == PXI_REGISTER_FRAME && in->has_frame_pointer) &&
           add_operand (in, one, origin, one->is_indexed);
}

/* The linker turns the load of a distance into a number, if the variable is in the same executable. */
static bool is_distance (const reading *in, const pxi_instruction *one)
{
    const pxi_storage *storage = in->storage;
    const uintptr_t address = thread_pointer () + (uintptr_t)one->number;
    const variable *own = variable_from (storage->variables, storage->n_variables, address);
    return one->operation == PXI_MOVE && one->number < -1 &&
           !*in->function->object->info.dlpi_name &&
           (own && own->bytes.begin <= address
                ? own->bytes.begin == address
                : variable_from (storage->blocks, storage->n_blocks, address) != NULL);
}

static void read_instruction (reading *in, const pxi_instruction *one)
{
    const linked_word *word = word_of (in->storage, one);
    if (word && word->is_distance && one->operation == PXI_MOVE)
        set_register (in, one->result, one->at, word->address);
    else if (word && word != in->base)
        add_use (in, one->at, word->address, PXI_ACCESS_TAKEN, 1);
    else if (one->is_in_thread)
        read_thread_operand (in, one);
    else if (is_distance (in, one))
        set_register (in, one->result, one->at, thread_pointer () + (uintptr_t)one->number);
    else if (in->has_thread_pointer && (one->displacement < 0 || one->number < 0))
        read_offset (in, one, thread_pointer ());
    else if (in->base && !word)
        in->has_offset |= read_offset (in, one, in->base->address);
}

static void find_origins (reading *in)
{
    static const char frame[] = "\x55\x48\x89\xe5"; /* push %rbp; mov %rsp, %rbp */
    const pxi_function *function = in->function;
    pxi_instruction one = {.next = function->at};
    in->has_frame_pointer =
        memmem ((const void *)function->at, pxi_min (function->end - function->at, 8), frame,
                strlen (frame)) != NULL;
    while (one.next < function->end && pxi_code_decode (one.next, function->end, &one)) {
        const linked_word *word = word_of (in->storage, &one);
        in->has_thread_pointer |= one.is_in_thread && one.base == PXI_REGISTER_NONE &&
                                  !one.displacement && !*function->object->info.dlpi_name;
        if (word && word->may_be_base && !in->base) {
            in->base = word;
            in->base_at = one.at;
        }
    }
}

bool pxi_storage_find_uses (const pxi_storage *storage, pxi_function *function)
{
    reading in = {storage, .function = function};
    pxi_instruction one = {.next = function->at};
    find_origins (&in);
    while (one.next < function->end && pxi_code_decode (one.next, function->end, &one))
        read_instruction (&in, &one);
    for (int i = 0; i < PXI_REGISTERS; i++)
        set_register (&in, i, 0, 0);
    if (in.base && !in.has_offset)
        add_use (&in, in.base_at, in.base->address, PXI_ACCESS_TAKEN, 1);
    return !in.lacks_memory;
}
