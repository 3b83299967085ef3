/* Adapts a snapshot to this host's CPU, where that cannot change a result.
 *
 * libc has variants of its string functions, and a resolver (IFUNC) for each that selects one by the CPU's features.
 * The selected addresses are all over the program's memory, so they stay, and the variants themselves are patched: each
 * resolver is asked again without the features that this CPU lacks, and its old choice jumps to its new one. The
 * features are then restored, because all other code, such as libm, must go on choosing what the submitter would.
 *
 * No function of another library may be called here: it might need the instruction that the CPU lacks. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include "snapshot/cpu.h"

enum { FUNCTIONS_MAX = 256 }; /* glibc 2.43 has about 70 names with a resolver */
/* Bytes for the registers of any CPU, as far as the dynamic linker saves them. A multiple of 64. */
enum { SAVE_AREA_SIZE = 16384 };

static void copy (void *to, const void *from, size_t size)
{
    for (size_t i = 0; i < size; i++)
        ((volatile uint8_t *)to)[i] = ((const uint8_t *)from)[i];
}

/* ---- string functions ------------------------------------------------------------------------- */

enum { PREFERENCES = PXI_CPU_WORDS, SETTINGS };

/* Return where glibc keeps a word of snapshot/cpu.h, or its preferences. */
static const uint32_t *setting (const pxi_dispatch *of, size_t word)
{
    enum { EAX, EBX, ECX, EDX };
    static const uint8_t places[PXI_CPU_WORDS][2] = {
        [PXI_CPU_1_ECX] = {0, ECX}, [PXI_CPU_7_EBX] = {1, EBX},        [PXI_CPU_7_ECX] = {1, ECX},
        [PXI_CPU_7_EDX] = {1, EDX}, [PXI_CPU_EXTENDED_ECX] = {2, ECX}, [PXI_CPU_13_EAX] = {3, EAX}};
    return word == PREFERENCES ? (const uint32_t *)(of->leaves + of->n_leaves)
                               : &of->leaves[places[word][0]].active[places[word][1]];
}

static void set_all (const pxi_dispatch *of, const uint32_t words[SETTINGS])
{
    for (size_t i = 0; i < SETTINGS; i++) {
        if (*setting (of, i) != words[i])
            pxi_sandbox_overwrite ((uintptr_t)setting (of, i), &words[i], sizeof *words);
    }
}

static size_t resolve_all (const pxi_dispatch *of, uintptr_t choices[FUNCTIONS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < of->n_symbols && n < FUNCTIONS_MAX; i++) {
        const Elf64_Sym *symbol = &of->symbols[i];
        if (ELF64_ST_TYPE (symbol->st_info) == STT_GNU_IFUNC && symbol->st_shndx != SHN_UNDEF)
            choices[n++] = ((uintptr_t (*) (void)) (of->libc->l_addr + symbol->st_value)) ();
    }
    return n;
}

/* Several functions may share a variant. It is replaced once, and only if all of them agree on its replacement. */
static bool is_replaceable (const uintptr_t *before, const uintptr_t *after, size_t n, size_t index)
{
    for (size_t i = 0; i < n; i++) {
        if (after[i] == before[index] ||
            (before[i] == before[index] && (i < index || after[i] != after[index])))
            return false;
    }
    return true;
}

/* Some variants are only 8 bytes long, so the jump is a short one. */
static void redirect (uintptr_t from, uintptr_t to)
{
    uint8_t jump[] = {0xe9, 0, 0, 0, 0};
    const int64_t distance = (int64_t)(to - from - sizeof jump);
    copy (jump + 1, &distance, sizeof (int32_t));
    if (distance == (int32_t)distance)
        pxi_sandbox_overwrite (from, jump, sizeof jump);
}

static void replace_string_functions (const pxi_dispatch *of, const uint32_t cpu[PXI_CPU_WORDS])
{
    uint32_t original[SETTINGS], reduced[SETTINGS], lacking = 0;
    uintptr_t before[FUNCTIONS_MAX], after[FUNCTIONS_MAX];
    for (size_t i = 0; i < SETTINGS; i++) {
        /* One preference selects AVX variants by itself. glibc sets it for CPUs with AVX2. */
        const uint32_t allowed = i != PREFERENCES                ? cpu[i]
                                 : cpu[PXI_CPU_7_EBX] & bit_AVX2 ? UINT32_MAX
                                                                 : 0;
        original[i] = *setting (of, i);
        reduced[i] = original[i] & allowed;
        lacking |= i != PREFERENCES && reduced[i] != original[i];
    }
    if (!lacking)
        return;
    size_t n = resolve_all (of, before);
    set_all (of, reduced);
    n = resolve_all (of, after) == n ? n : 0;
    set_all (of, original);
    for (size_t i = 0; i < n; i++) {
        if (is_replaceable (before, after, n, i))
            redirect (before[i], after[i]);
    }
}

void pxi_cpu_adapt (const pxi_dispatch *dispatch)
{
    static const uint64_t save_area_size = SAVE_AREA_SIZE;
    uint32_t cpu[PXI_CPU_WORDS];
    for (size_t i = 0; i < dispatch->n_save_area_sizes; i++)
        pxi_sandbox_overwrite (dispatch->save_area_sizes[i], &save_area_size,
                               sizeof save_area_size);
    pxi_cpu_read (cpu);
    if (dispatch->leaves)
        replace_string_functions (dispatch, cpu);
}

/* ---- the dynamic linker ----------------------------------------------------------------------- */

/* The standard format of XSAVE, as far as CPUs without XSAVEC need it. The frame of a signal has the same format. */
typedef struct save_area {
    uint8_t x87_control[24];
    uint32_t mxcsr, mxcsr_mask;
    uint8_t x87[128], xmm[256], unused[48];
    uint32_t magic, kernel[11]; /* FP_XSTATE_MAGIC1 in a frame that has the next fields */
    uint64_t components, reserved[7];
    uint8_t ymm_halves[256];
} save_area;

static bool save (save_area *to, const save_area *frame, uint32_t wanted)
{
    enum { X87 = 1, SSE = 2, AVX = 4 };
    static const uint64_t zeros[sizeof to->reserved / sizeof *to->reserved];
    const uint64_t components = frame->magic == FP_XSTATE_MAGIC1 ? frame->components & wanted : 0;
    copy (to, frame, offsetof (save_area, unused));
    to->components = components;
    copy (to->reserved, zeros, sizeof zeros);
    if (components & AVX)
        copy (to->ymm_halves, frame->ymm_halves, sizeof to->ymm_halves);
    return !(components & ~(uint64_t)(X87 | SSE | AVX));
}

/* Only a CPU without any XSAVE, and so without AVX, lacks XRSTOR. */
static bool restore (save_area *frame, const save_area *from)
{
    frame->mxcsr = from->mxcsr;
    copy (frame->xmm, from->xmm, sizeof frame->xmm);
    return true;
}

/* The linker saves the vector registers while it binds a symbol, so this happens once for each symbol. */
bool pxi_cpu_emulate (const pxi_dispatch *dispatch, ucontext_t *context)
{
    /* The first four bytes of these instructions with the operand "OFFSET(%rsp)". The fifth is the offset. */
    enum { XSAVEC = 0x2464c70f, XSAVE = 0x2464ae0f, XRSTOR = 0x246cae0f, SIZE = 5 };
    greg_t *registers = context->uc_mcontext.gregs;
    const uintptr_t address = (uintptr_t)registers[REG_RIP];
    uint32_t code;
    if (address < dispatch->linker_begin || address + SIZE > dispatch->linker_end)
        return false;
    copy (&code, (const void *)address, sizeof code);
    save_area *stack = (save_area *)(registers[REG_RSP] + ((const int8_t *)address)[SIZE - 1]);
    save_area *frame = (void *)context->uc_mcontext.fpregs;
    const bool is_done = code == XSAVEC || code == XSAVE
                             ? save (stack, frame, (uint32_t)registers[REG_RAX])
                             : code == XRSTOR && restore (frame, stack);
    registers[REG_RIP] += is_done ? SIZE : 0;
    return is_done;
}

/* ---- all other instructions ------------------------------------------------------------------- */

/* Return the file name of the library that contains some code; "" = none does. Its dynamic section follows its code. */
static const char *library_of (const struct link_map *object, uintptr_t address)
{
    while (object && object->l_prev)
        object = object->l_prev;
    while (object && (address < object->l_addr || address >= (uintptr_t)object->l_ld))
        object = object->l_next;
    const char *name = object ? object->l_name : "";
    for (const char *at = name; *at; at++)
        name = *at == '/' ? at + 1 : name;
    return name;
}

void pxi_cpu_refuse (const pxi_dispatch *dispatch, uintptr_t address)
{
    static const pxi_cpu_refusal blank = {
        .head = {.size = sizeof blank, .outcome = PXI_CHUNK_LACKS_INSTRUCTION}};
    pxi_cpu_refusal refusal;
    const char *name = library_of (dispatch->libc, address);
    copy (&refusal, &blank, sizeof blank);
    for (size_t i = 0; name[i] && i < sizeof refusal.library - 1; i++)
        copy (refusal.library + i, name + i, 1);
    NEED (SYS_write, PXI_SANDBOX_FD_SOCKET, &refusal, sizeof refusal);
    CALL (SYS_exit_group, 0);
    __builtin_unreachable ();
}

#endif
