/* The program's code and variables are read where they are loaded, its symbols from its file. */
#include "module/reads.h"

#include <dlfcn.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "module/elf_file.h"
#include "module/load.h"
#include "module/values.h"

#define NAMELESS "a global variable (its name was removed by strip)"
#define NO_FUNCTIONS                                                                               \
    "the program is stripped, and has no unwind tables for its tasks (keep the symbols or the "    \
    "tables)"
#define NO_MEMORY "out of memory"
#ifdef __x86_64__
static const char *const NO_DECODER = NULL;
#else
static const char *const NO_DECODER = "this check is available only on x86-64";
#endif

enum {
    READ = 1,
    WRITE = 2,
    /* larger variables count only near their beginning: numbers can lead into them by chance */
    INSIDE_MAX = 4096,
    NEAR_MAX = 64,          /* a loop may begin with the third element */
    POINTERS_MAX = 1 << 13, /* that are followed in one variable */
    CODE_MAX = 64 << 20,    /* bytes that are looked at */
    IMMEDIATE = 4,
    FIELDS_MAX = 1024, /* places deep inside large variables that are remembered */
};

typedef struct symbol {
    uintptr_t at;
    size_t size;
    uint32_t name;          /* in the table of names */
    uint8_t access, others; /* by tasks, and by other code */
    bool is_function, is_waiting, is_done, is_scratch;
    bool is_whole; /* a function that is entered only at its beginning, unlike a cold part */
} symbol;

typedef struct search {
    symbol *symbols; /* in the order of their addresses */
    size_t n;
    uint32_t *waiting; /* functions and variables to be looked at */
    size_t n_waiting;
    uintptr_t base; /* what is added to the addresses of the file */
    const ElfW (Phdr) * segments;
    size_t n_segments;
    uintptr_t got; /* origin of the offsets in large code models; 0 = they are addresses */
    uintptr_t fields[FIELDS_MAX]; /* addresses deep inside large variables that tasks read */
    size_t n_fields;
    const char *obstacle;
    const uint8_t *frames; /* the table of all functions, for exceptions; NULL = there is none */
    size_t code_left;
    bool is_fixed;  /* addresses are the same in each run, so instructions can have them */
    bool of_others; /* the code is no task's */
    bool is_stripped;
} search;

/* ---- the program ------------------------------------------------------------------------------- */

static int by_address (const void *a, const void *b)
{
    const symbol *left = a, *right = b;
    if (left->at != right->at)
        return left->at < right->at ? -1 : 1;
    return left->size < right->size ? 1 : left->size > right->size ? -1 : 0;
}

/* Compilers name the parts that they split off a function with a suffix, as `work.cold`. */
static bool is_whole (const ElfW (Sym) * entry, const char *names, size_t names_size)
{
    return entry->st_name < names_size && !strchr (names + entry->st_name, '.');
}

static bool take_symbols (search *in, const ElfW (Sym) * table, size_t n, const char *names,
                          size_t names_size)
{
    in->symbols = calloc (n + 1, sizeof *in->symbols);
    in->waiting = calloc (n + 1, sizeof *in->waiting);
    for (size_t i = 0; i < n && in->symbols; i++) {
        int type = ELF64_ST_TYPE (table[i].st_info);
        if ((type == STT_FUNC || type == STT_OBJECT) && table[i].st_size &&
            table[i].st_shndx != SHN_UNDEF)
            in->symbols[in->n++] = (symbol){.at = in->base + table[i].st_value,
                                            .size = table[i].st_size,
                                            .name = table[i].st_name,
                                            .is_function = type == STT_FUNC,
                                            .is_whole = is_whole (&table[i], names, names_size)};
    }
    if (!in->symbols || !in->waiting)
        return false;
    qsort (in->symbols, in->n, sizeof *in->symbols, by_address);
    return true;
}

static uintptr_t find_got (const search *in, const ElfW (Dyn) * entry)
{
    while (entry->d_tag != DT_NULL && entry->d_tag != DT_PLTGOT)
        entry++;
    uintptr_t at = entry->d_tag == DT_PLTGOT ? entry->d_un.d_ptr : 0;
    return at < in->base ? in->base + at : at; /* the dynamic linker may have relocated it */
}

/* The first object is the program. */
static int take_program (struct dl_phdr_info *info, size_t size, void *context)
{
    search *in = context;
    in->base = info->dlpi_addr;
    in->is_fixed = !in->base;
    in->segments = info->dlpi_phdr;
    in->n_segments = info->dlpi_phnum;
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        uintptr_t begin = info->dlpi_addr + part->p_vaddr;
        if (part->p_type == PT_GNU_EH_FRAME)
            in->frames = (const uint8_t *)begin;
        if (part->p_type == PT_DYNAMIC && !in->is_fixed)
            in->got = find_got (in, (const ElfW (Dyn) *)begin);
    }
    return 1;
}

/* Return the loaded segment with this flag that contains all of these bytes; NULL = none. A program can have several
 * writable ones: lld, patchelf and the large code models each add one. */
static const ElfW (Phdr) * segment_of (const search *in, uint32_t flag, uintptr_t at, size_t size)
{
    for (size_t i = 0; i < in->n_segments; i++) {
        const ElfW (Phdr) *part = &in->segments[i];
        uintptr_t offset = at - (in->base + part->p_vaddr);
        if (part->p_type == PT_LOAD && (part->p_flags & flag) && offset < part->p_memsz &&
            size <= part->p_memsz - offset)
            return part;
    }
    return NULL;
}

/* Return the end of the segment with this flag that contains the address; the address itself if there is none. */
static uintptr_t segment_end (const search *in, uint32_t flag, uintptr_t at)
{
    const ElfW (Phdr) *part = segment_of (in, flag, at, 1);
    return part ? in->base + part->p_vaddr + part->p_memsz : at;
}

/* ---- references -------------------------------------------------------------------------------- */

/* Return the symbol that the address lies in; NULL = in none. If one thing has several names, the first serves. */
static symbol *find (const search *in, uintptr_t at)
{
    size_t first = 0, end = in->n;
    while (first < end) {
        size_t middle = first + (end - first) / 2;
        if (in->symbols[middle].at <= at)
            first = middle + 1;
        else
            end = middle;
    }
    if (!first)
        return NULL;
    symbol *found = &in->symbols[first - 1];
    while (found > in->symbols && found[-1].at == found->at)
        found--;
    return at - found->at < found->size ? found : NULL;
}

static void await (search *in, symbol *found)
{
    if (found->is_waiting || in->of_others)
        return;
    found->is_waiting = true;
    in->waiting[in->n_waiting++] = (uint32_t)(found - in->symbols);
}

/* Any four bytes of code may lead deep into a large variable by chance. Such a place counts as a field of a struct only
 * if a task reads it and other code writes to the very same address. */
static void refer_deep (search *in, symbol *found, uintptr_t at, int access)
{
    if (!in->of_others && (access & READ) && in->n_fields < FIELDS_MAX)
        in->fields[in->n_fields++] = at;
    for (size_t i = 0; in->of_others && (access & WRITE) && i < in->n_fields; i++) {
        if (in->fields[i] != at)
            continue;
        found->access |= READ;
        found->others |= WRITE;
    }
}

static void refer (search *in, symbol *found, uintptr_t at, int access)
{
    if (!found || (at != found->at && found->is_function))
        return;
    if (at - found->at > NEAR_MAX && found->size > INSIDE_MAX) {
        refer_deep (in, found, at, access);
        return;
    }
    if (in->of_others)
        found->others |= (uint8_t)access;
    else
        found->access |= (uint8_t)access;
    if (found->is_function || (access & READ))
        await (in, found);
}

/* Follow an address that the linker keeps between code and a variable or function. It has no name of its own. */
PXI_UNCHECKED static void refer_through (search *in, uintptr_t at, int access)
{
    symbol *found = find (in, at);
    uintptr_t value;
    if (found || at % sizeof value || !segment_of (in, PF_W, at, sizeof value)) {
        refer (in, found, at, access);
        return;
    }
    memcpy (&value, (const void *)at, sizeof value);
    refer (in, find (in, value), value, READ | WRITE);
}

/* ---- instructions ------------------------------------------------------------------------------ */

typedef struct operation {
    int map; /* of codes: 0 = one byte, 1 = behind 0f, 2 = behind 0f 38, 3 = behind 0f 3a */
    /* field: three bits of the operand byte, which belong to the code of some */
    uint8_t code, field;
    bool has_f3;
    bool is_short; /* its immediate operand has 2 bytes in place of 4 */
} operation;

/* Return whether a code behind 0f can have such an operand. Else the 0f is the end of the instruction before. */
static bool is_behind_0f (uint8_t code, uint8_t field)
{
    return (code & 0xf0) != 0x80 && !(code == 0xc7 && field == 0);
}

/* `at` is the operand byte, behind the code. */
static operation operation_at (const uint8_t *at)
{
    operation found = {.code = at[-1], .field = at[0] >> 3 & 7};
    const uint8_t *before = at - 2;
    bool has_rex = (*before & 0xf0) == 0x40;
    if (*before == 0x0f && is_behind_0f (found.code, found.field))
        found.map = 1;
    else if ((*before == 0x38 || *before == 0x3a) && before[-1] == 0x0f)
        found.map = *before == 0x38 ? 2 : 3;
    else if (!has_rex && before[-1] == 0xc5)
        return (operation){1, found.code, found.field, (*before & 3) == 2, false};
    else if (!has_rex && before[-2] == 0xc4)
        return (operation){before[-1] & 3, found.code, found.field, (*before & 3) == 2, false};
    else if (before[-3] == 0x62 && (before[-1] & 4) && (before[-2] & 0xc) == 0 && (before[-2] & 3))
        return (operation){before[-2] & 3, found.code, found.field, (before[-1] & 3) == 2, false};
    before -= found.map > 1 ? 2 : found.map;
    before -= (*before & 0xf0) == 0x40;
    found.has_f3 = *before == 0xf3;
    found.is_short = *before == 0x66;
    return found;
}

/* Return how many bytes follow the distance. */
static int immediate_size (const operation *of)
{
    int large = of->is_short ? 2 : IMMEDIATE;
    if (of->map == 3)
        return 1;
    if (of->map == 2)
        return 0;
    if (of->map == 1)
        return of->code == 0x70 || of->code == 0xa4 || of->code == 0xac || of->code == 0xba ||
               of->code == 0xc2 || of->code == 0xc4 || of->code == 0xc6;
    static const uint8_t bytes[] = {0x80, 0x83, 0xc0, 0xc1, 0xc6, 0x6b};
    if (memchr (bytes, of->code, sizeof bytes) || (of->code == 0xf6 && of->field < 2))
        return 1;
    bool has_large = of->code == 0x81 || of->code == 0xc7 || of->code == 0x69 ||
                     (of->code == 0xf7 && of->field < 2);
    return has_large ? large : 0;
}

/* Return what the instruction does to a variable. One that counts in it, and uses the number for nothing else, only
 * writes. */
static int access_of (const operation *of)
{
    uint8_t code = of->code;
    if (of->map > 1)
        return READ;
    /* exchanges, which return the old value */
    if (of->map == 1 ? (code | 1) == 0xb1 || (code | 1) == 0xc1 : (code | 1) == 0x87)
        return READ | WRITE;
    if (of->map == 1) {
        static const uint8_t stores[] = {0x11, 0x13, 0x17, 0x29, 0x2b, 0x7f,
                                         0xab, 0xb3, 0xbb, 0xc3, 0xd6, 0xe7};
        bool is_store = memchr (stores, code, sizeof stores) || (code & 0xf0) == 0x90 ||
                        (code == 0x7e && !of->has_f3) || (code == 0xba && of->field > 4);
        return is_store ? WRITE : READ;
    }
    if (code < 0x40)
        return (code & 7) < 2 && code < 0x38 ? WRITE : READ;
    static const uint8_t stores[] = {0x88, 0x89, 0x8f, 0xc0, 0xc1, 0xc6,
                                     0xc7, 0xd0, 0xd1, 0xd2, 0xd3};
    if (code == 0x8d)
        return READ | WRITE; /* takes the address */
    bool is_store = memchr (stores, code, sizeof stores) != NULL;
    if (code == 0x80 || code == 0x81 || code == 0x83)
        is_store = of->field != 7;
    else if (code == 0xd9 || code == 0xdb || code == 0xdd || code == 0xdf)
        is_store = of->field == 7 || (of->field | 1) == 3;
    else if (code == 0xf6 || code == 0xf7)
        is_store = of->field == 2 || of->field == 3;
    else if (code == 0xfe || code == 0xff)
        is_store = of->field < 2;
    return is_store ? WRITE : READ;
}

static int32_t number_at (const uint8_t *at)
{
    int32_t number;
    memcpy (&number, at, sizeof number);
    return number;
}

/* Return the address to which an operand leads that is relative to the next instruction. */
static uintptr_t address_of (const uint8_t *at, const operation *of)
{
    return (uintptr_t)at + 5 + (uintptr_t)immediate_size (of) + (uintptr_t)number_at (at + 1);
}

/* Return the variable that ends where this one begins; NULL = none. A loop over an array may use the address behind
 * the array. */
static symbol *array_before (const search *in, symbol *found)
{
    bool ends_here =
        found > in->symbols && !found[-1].is_function && found[-1].at + found[-1].size == found->at;
    return ends_here ? found - 1 : NULL;
}

/* Return whether an instruction takes the address for the end of an array: its register is then compared, and never
 * counted up. `at` is the operand byte of the instruction. */
static bool is_end (const uint8_t *at, const uint8_t *end)
{
    int wanted = (at[0] >> 3 & 7) | (at[-2] & 4) << 1; /* with the bit of the prefix */
    bool is_compared = false;
    for (at += 5; at + 3 <= end; at++) {
        int first = (at[2] & 7) | (at[0] & 1) << 3, second = (at[2] >> 3 & 7) | (at[0] & 4) << 1;
        if ((at[0] & 0xf8) != 0x48 || at[2] < 0xc0)
            continue;
        if ((at[1] == 0x83 || at[1] == 0x81) && at[2] < 0xc8 && first == wanted)
            return false;
        is_compared |= (at[1] == 0x39 || at[1] == 0x3b) && (first == wanted || second == wanted);
    }
    return is_compared;
}

/* Return whether a function ends here and returns what it has taken the address of, perhaps with an index added. Then
 * whoever calls it can write there. */
static bool is_returned (const uint8_t *at, const uint8_t *end)
{
    for (int i = 0; i < 6 && at < end && *at != 0xc3; i++) {
        bool is_wide = at + 3 < end && *at == 0x48;
        if (*at == 0xc9 || (*at & 0xf8) == 0x58) /* leave, pop */
            at++;
        else if (is_wide && at[1] == 0x01 && (at[2] & 0xc7) == 0xc0) /* add to it */
            at += 3;
        else if (is_wide && ((at[1] == 0x83 && at[2] == 0xc4) || (at[1] == 0x8d && at[2] == 0x04)))
            at += 4;
        else
            return false;
    }
    return at < end && *at == 0xc3;
}

/* Calls and jumps to other functions. Only a cold part is entered in its middle: bytes that look like such a jump into
 * `main` would make its assignments count as those of tasks. */
static void follow_jump (search *in, const uint8_t *at)
{
    bool is_condition = at[0] == 0x0f && (at[1] & 0xf0) == 0x80;
    if (at[0] != 0xe8 && at[0] != 0xe9 && !is_condition)
        return;
    const uint8_t *behind = at + 5 + is_condition;
    uintptr_t to = (uintptr_t)behind + (uintptr_t)number_at (behind - 4);
    symbol *found = find (in, to);
    if (found && found->is_function && (to == found->at || (at[0] != 0xe8 && !found->is_whole)))
        await (in, found);
}

/* In a program that is not position-independent, instructions can have addresses as they are: as that of their operand,
 * or as a number, which counts if a variable or function begins there. The number of a comparison is mostly the end of
 * an array, where another variable begins. */
static void refer_fixed (search *in, const uint8_t *at, const uint8_t *end)
{
    uintptr_t to = (uint32_t)number_at (at);
    symbol *found = find (in, to);
    if (!found)
        return;
    const operation what = operation_at (at - 2);
    if ((at[-2] & 0xc7) == 4 && (at[-1] & 7) == 5)
        refer (in, found, to, access_of (&what));
    else if (found->at == to && at[-1] != 0x3d && !(at[-2] == 0x81 && at[-1] >= 0xf8)) {
        symbol *before = array_before (in, found);
        refer (in, found, to, READ | WRITE);
        if (at[-1] == 0xb8 && is_returned (at + 4, end))
            found->others |= WRITE;
        if (before)
            refer (in, before, before->at, READ | WRITE);
    }
}

/* With -mcmodel=medium or large, `movabs` loads an address, or its offset from the global offset table, or
 * accesses an address. Return that address; 0 = the instruction is another one. */
static uintptr_t far_address (const search *in, const uint8_t *at, const uint8_t *end)
{
    uintptr_t value;
    if (at + 2 + sizeof value > end)
        return 0;
    bool loads = (at[0] & 0xfe) == 0x48 && (at[1] & 0xf8) == 0xb8;
    if (!loads && !(in->is_fixed && (at[1] & 0xfc) == 0xa0))
        return 0;
    memcpy (&value, at + 2, sizeof value);
    return in->got + value;
}

static void look_at_code (search *in, const symbol *function)
{
    const uint8_t *begin = (const uint8_t *)function->at, *end = begin + function->size;
    if (function->size > in->code_left) {
        in->obstacle = "the program has more than 64 MiB of code";
        return;
    }
    in->code_left -= function->size;
    for (const uint8_t *at = begin; at + 5 <= end; at++) {
        follow_jump (in, at);
        if (in->is_fixed)
            refer_fixed (in, at, end);
        uintptr_t far = far_address (in, at, end);
        if (far)
            refer_through (in, far, READ | WRITE);
        /* behind a 0 it is mostly a code: `cmp $0x8000,%eax` */
        if (at < begin + 1 || (at[0] & 0xc7) != 5 || !at[-1])
            continue;
        const operation what = operation_at (at);
        uintptr_t to = address_of (at, &what);
        symbol *named = !what.map && what.code == 0x8d ? find (in, to) : NULL;
        symbol *before = named && named->at == to ? array_before (in, named) : NULL;
        if (named && what.field == 0 && !(at[-2] & 4) && is_returned (at + 5, end))
            named->others |= WRITE;
        if (before && is_end (at, end))
            refer (in, before, before->at, access_of (&what));
        else
            refer_through (in, to, access_of (&what));
    }
}

/* Addresses in a variable: tables of functions, and variables that it points to. */
PXI_UNCHECKED static void look_at_variable (search *in, const symbol *variable)
{
    size_t n = variable->size / sizeof (uintptr_t);
    if (variable->at % sizeof (uintptr_t))
        return;
    for (size_t i = 0; i < n && i < POINTERS_MAX; i++) {
        uintptr_t value = ((const uintptr_t *)variable->at)[i];
        symbol *found = value ? find (in, value) : NULL;
        if (found && found->at == value)
            refer (in, found, value, READ | WRITE);
    }
}

static void look_at_waiting (search *in)
{
    while (in->n_waiting) {
        symbol *next = &in->symbols[in->waiting[--in->n_waiting]];
        next->is_done = true;
        if (next->is_function)
            look_at_code (in, next);
        else
            look_at_variable (in, next);
    }
}

static void begin_at (search *in, const void *at)
{
    symbol *found = at ? find (in, (uintptr_t)at) : NULL;
    if (found)
        refer (in, found, found->at, READ);
}

static void look_at_tasks (search *in, const pxi_module *module, bool only_shared)
{
    in->code_left = CODE_MAX;
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (only_shared && !module->reuse_of[i])
            continue;
        begin_at (in, module->task_functions[i]);
        begin_at (in, module->task_calls[i]);
        begin_at (in, module->range_of[i]);
        begin_at (in, module->cost_of[i]);
    }
    look_at_waiting (in);
}

static void look_at_others (search *in)
{
    in->of_others = true;
    in->code_left = CODE_MAX;
    for (size_t i = 0; i < in->n; i++)
        if (in->symbols[i].is_function && !in->symbols[i].is_done)
            look_at_code (in, &in->symbols[i]);
}

/* ---- programs without symbols ------------------------------------------------------------------ */

static bool add_symbol (search *in, uintptr_t at, bool is_function)
{
    if ((in->n & (in->n + 1)) == 0) { /* room for 2^k - 1 is full */
        symbol *more = realloc (in->symbols, (2 * in->n + 1) * sizeof *more);
        if (!more)
            return false;
        in->symbols = more;
    }
    in->symbols[in->n++] = (symbol){.at = at, .is_function = is_function};
    return true;
}

/* A variable begins where an instruction says that one does. */
static bool add_variables (search *in, const uint8_t *at, const uint8_t *end)
{
    bool right = true;
    for (at++; right && at + 5 <= end; at++) {
        const operation what = operation_at (at);
        bool is_near = (at[0] & 0xc7) == 5 && at[-1];
        uintptr_t to = is_near ? address_of (at, &what) : far_address (in, at, end);
        if (to && segment_of (in, PF_W, to, 1))
            right = add_symbol (in, to, false);
    }
    return right;
}

/* Make symbols from the functions that exceptions can pass, which are all that compilers make, and from what they name.
 * Each ends where the next one begins, so an array may be several. Only of position-independent code: in other code
 * every number can be the end of an array. Return the obstacle; NULL = none. */
static const char *make_symbols (search *in)
{
    static const uint8_t usual[] = {1, 0x1b, 3, 0x3b}; /* version, and how numbers are written */
    enum { TABLE_AT = 12, ENTRY = 8 };
    in->is_stripped = true;
    if (in->is_fixed)
        return "the program is stripped and not position-independent (keep its symbols, or build "
               "it with -fPIE -pie)";
    if (!in->frames || memcmp (in->frames, usual, sizeof usual) != 0)
        return NO_FUNCTIONS;
    size_t n = (uint32_t)number_at (in->frames + TABLE_AT - 4), n_kept = 0;
    bool right = true;
    for (size_t i = 0; right && i < n; i++) {
        const uint8_t *entry = in->frames + TABLE_AT + i * ENTRY,
                      *begin = in->frames + number_at (entry);
        const uint8_t *end = (const uint8_t *)segment_end (in, PF_X, (uintptr_t)begin);
        if (i + 1 < n && in->frames + number_at (entry + ENTRY) < end)
            end = in->frames + number_at (entry + ENTRY);
        right = add_symbol (in, (uintptr_t)begin, true) && add_variables (in, begin, end);
    }
    if (right && n)
        qsort (in->symbols, in->n, sizeof *in->symbols, by_address);
    for (size_t i = 0; right && i < in->n; i++)
        if (!n_kept || in->symbols[n_kept - 1].at != in->symbols[i].at)
            in->symbols[n_kept++] = in->symbols[i];
    in->n = n_kept;
    for (size_t i = 0; i < n_kept; i++) {
        uintptr_t end =
            segment_end (in, in->symbols[i].is_function ? PF_X : PF_W, in->symbols[i].at);
        bool is_last = i + 1 == n_kept || in->symbols[i + 1].at > end;
        in->symbols[i].size = (is_last ? end : in->symbols[i + 1].at) - in->symbols[i].at;
    }
    in->waiting = calloc (n_kept + 1, sizeof *in->waiting);
    return right && in->waiting ? NULL : NO_MEMORY;
}

/* Return whether the address is that of a library's variable, as `stdout`. */
static bool is_imported (uintptr_t at)
{
    Dl_info found;
    return dladdr ((const void *)at, &found) && found.dli_sname;
}

/* ---- public ------------------------------------------------------------------------------------ */

/* The linker writes a version behind the names of variables that other files define, and compilers and their libraries
 * have names of their own. */
static bool is_own (const char *name)
{
    static const char *const others[] = {"__",   "px_",   "_ZGV",   "_ZN2px",  "_ZZN2px",
                                         "_ZSt", "_ZNSt", "_ZZNSt", "_ZZNKSt", "_ZZNK2px"};
    bool is_others = strchr (name, '@') != NULL;
    if (strstr (name, "_MOD_")) /* of a Fortran module */
        return true;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        is_others |= strncmp (name, others[i], strlen (others[i])) == 0;
    const char *space =
        strncmp (name, "_ZN", 3) == 0 ? name + 3 + strspn (name + 3, "0123456789") : name;
    return !is_others && strncmp (space, "__", 2) != 0;
}

PXI_UNCHECKED const px_scratch_def *pxi_reads_next_scratch (uintptr_t *at, uintptr_t end)
{
    const uintptr_t step = _Alignof(px_scratch_def);
    for (*at += -*at % step; *at + sizeof (px_scratch_def) <= end;) {
        const px_scratch_def *def = (const px_scratch_def *)*at;
        *at += step;
        if (def->mark[0] == PX_SCRATCH_MARK_0 && def->mark[1] == PX_SCRATCH_MARK_1)
            return def;
    }
    return NULL;
}

/* Mark the variables that PX_SCRATCH () names. */
PXI_UNCHECKED static void find_scratch (search *in)
{
    for (size_t i = 0; i < in->n_segments; i++) {
        const ElfW (Phdr) *part = &in->segments[i];
        uintptr_t at = in->base + part->p_vaddr;
        const uintptr_t end = at + part->p_filesz;
        if (part->p_type != PT_LOAD || !(part->p_flags & PF_W))
            continue;
        for (const px_scratch_def *def; (def = pxi_reads_next_scratch (&at, end));) {
            symbol *found = find (in, (uintptr_t)def->address);
            if (found)
                found->is_scratch = true;
        }
    }
}

static void take_found (search *in, const pxi_module *module, size_t names_size, bool wants_all,
                        pxi_reads *reads)
{
    if (wants_all)
        find_scratch (in);
    reads->is_stripped = in->is_stripped;
    reads->variables = calloc (in->n + 1, sizeof *reads->variables);
    if (!reads->variables)
        in->obstacle = NO_MEMORY;
    for (size_t i = 0; i < in->n && reads->variables; i++) {
        const symbol *from = &in->symbols[i];
        bool is_alias = i && from[-1].at == from->at;
        bool is_wanted =
            !from->is_function && !is_alias && from->name < names_size &&
            (wants_all ? !from->is_scratch : (from->access & READ) && (from->others & WRITE));
        const ElfW (Phdr) *part = is_wanted ? segment_of (in, PF_W, from->at, from->size) : NULL;
        if (!part || (in->is_stripped && is_imported (from->at)) ||
            !is_own (reads->names + from->name) || pxi_values_has (module, (const void *)from->at))
            continue;
        uintptr_t offset = from->at - in->base - part->p_vaddr;
        reads->variables[reads->n++] = (pxi_variable){
            .name = reads->names + from->name,
            .at = (const void *)from->at,
            .size = from->size,
            .file_at = offset < part->p_filesz ? (off_t)(part->p_offset + offset) : -1,
            .is_written = (from->access & WRITE) != 0,
            .offset = from->at - in->base,
            .is_read = NO_DECODER || (from->access & READ),
            .is_read_outside = NO_DECODER || (from->others & READ),
            .is_set_outside = NO_DECODER || (from->others & WRITE)};
    }
}

/* Return whether a symbol begins at each task. `strip --discard-all` removes those of static functions. */
static bool knows_tasks (const search *in, const pxi_module *module)
{
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        const symbol *found = find (in, (uintptr_t)module->task_functions[i]);
        if (!found || found->at != (uintptr_t)module->task_functions[i])
            return false;
    }
    return true;
}

/* Take the symbols of the program's file. False: it cannot be read, or has none. */
static bool read_symbols (search *in, pxi_reads *reads, size_t *names_size)
{
    ElfW (Sym) *table = NULL;
    size_t n = 0;
    pxi_elf file;
    if (!pxi_elf_open ("/proc/self/exe", &file))
        return false;
    /* If the dynamic linker was called with the program's path, this is the linker's file. */
    bool found = in->base + file.header.e_entry == getauxval (AT_ENTRY) &&
                 pxi_elf_read_symbols (&file, &table, &n, &reads->names, names_size) &&
                 take_symbols (in, table, n, reads->names, *names_size);
    pxi_elf_close (&file);
    free (table);
    return found;
}

static void forget_symbols (search *in)
{
    free (in->symbols);
    free (in->waiting);
    in->symbols = NULL;
    in->waiting = NULL;
    in->n = 0;
}

/* Find the functions and variables of the program, with names if possible. Return the obstacle; NULL = none. */
static const char *find_symbols (search *in, const pxi_module *module, pxi_reads *reads,
                                 size_t *names_size)
{
    dl_iterate_phdr (take_program, in);
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (!segment_of (in, PF_X, (uintptr_t)module->task_functions[i], 1))
            return "the tasks are in a shared library";
    }
    if (read_symbols (in, reads, names_size) && knows_tasks (in, module))
        return NULL;
    forget_symbols (in);
    free (reads->names);
    reads->names = strdup (NAMELESS);
    *names_size = sizeof NAMELESS;
    const char *obstacle = reads->names ? make_symbols (in) : NO_MEMORY;
    return obstacle || knows_tasks (in, module) ? obstacle : NO_FUNCTIONS;
}

void pxi_reads_find (const pxi_module *module, bool only_shared, const void *const *reached,
                     size_t n_reached, pxi_reads *reads)
{
    search in = {.n = 0};
    size_t names_size = 0;
    *reads = (pxi_reads){0};
    in.obstacle = NO_DECODER ? NO_DECODER : find_symbols (&in, module, reads, &names_size);
    if (!in.obstacle) {
        for (size_t i = 0; i < n_reached; i++)
            begin_at (&in, reached[i]);
        look_at_tasks (&in, module, only_shared);
        look_at_others (&in);
        take_found (&in, module, names_size, false, reads);
    }
    reads->obstacle = in.obstacle;
    forget_symbols (&in);
}

void pxi_reads_find_all (const pxi_module *module, pxi_reads *reads)
{
    search in = {.n = 0};
    size_t names_size = 0;
    *reads = (pxi_reads){0};
    in.obstacle = find_symbols (&in, module, reads, &names_size);
    const bool has_symbols = !in.obstacle && !(NO_DECODER && in.is_stripped);
    if (has_symbols && !NO_DECODER) {
        look_at_tasks (&in, module, false);
        look_at_others (&in);
    }
    if (has_symbols)
        take_found (&in, module, names_size, true, reads);
    reads->obstacle = NO_DECODER ? NO_DECODER : in.obstacle;
    forget_symbols (&in);
}

void pxi_reads_fini (pxi_reads *reads)
{
    free (reads->variables);
    free (reads->names);
    *reads = (pxi_reads){0};
}
