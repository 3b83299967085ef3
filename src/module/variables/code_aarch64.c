/* An address is made in two steps: `adrp` puts its page into a register, and a later addition, load or store supplies
 * the rest. The registers are followed from the first instruction to the last. If the second step is not found in that
 * way, each word of the page counts as used. */
#include "module/variables/code.h"

#include <string.h>

enum { REGISTERS = 32, PAGE_BYTES = 4096 };

typedef struct reading {
    pxi_reference_fn *take;
    void *context;
    uintptr_t pages[REGISTERS]; /* 0 = the register has none */
    bool is_used[REGISTERS];
} reading;

static void refer (const reading *in, uintptr_t address, uint8_t access, uint8_t size)
{
    in->take (in->context, (pxi_reference){address, access, size});
}

/* Return the signed number in `n` bits of an instruction. */
static uintptr_t bits (uint32_t word, unsigned first, unsigned n)
{
    return (uintptr_t)((int64_t)((uint64_t)word << (64 - first - n)) >> (64 - n));
}

static bool is_adrp (uint32_t word)
{
    return (word & 0x9f000000) == 0x90000000;
}

/* Return the distance of `adr`, or that of `adrp` in pages. */
static uintptr_t distance_of (uint32_t word)
{
    return bits (word, 5, 19) << 2 | (word >> 29 & 3);
}

static uintptr_t page_of (uintptr_t at, uint32_t word)
{
    return (at & ~(uintptr_t)(PAGE_BYTES - 1)) + distance_of (word) * PAGE_BYTES;
}

static void overwrite (reading *in, uint32_t number, uintptr_t page)
{
    for (size_t at = 0; in->pages[number] && !in->is_used[number] && at < PAGE_BYTES; at += 8)
        refer (in, in->pages[number] + at, PXI_ACCESS_TAKEN, 1);
    in->pages[number] = page;
    in->is_used[number] = false;
}

/* Take an addition, or a load or store with an offset, whose base has a page. */
static void complete (reading *in, uint32_t word)
{
    const uint32_t base = word >> 5 & 31, offset = word >> 10 & 0xfff;
    const bool is_vector = word >> 26 & 1;
    if ((word & 0xffc00000) == 0x91000000) {
        refer (in, in->pages[base] + offset, PXI_ACCESS_TAKEN, 1);
    } else if ((word & 0x3b000000) == 0x39000000) {
        const uint8_t size = is_vector && (word >> 23 & 1) ? 16 : (uint8_t)(1 << (word >> 30));
        const bool loads = word >> 22 & (is_vector ? 1 : 3);
        refer (in, in->pages[base] + (uintptr_t)offset * size,
               loads ? PXI_ACCESS_READ : PXI_ACCESS_WRITE, size);
    } else {
        return;
    }
    in->is_used[base] = true;
}

/* Return whether the instruction computes or loads the integer register in its lowest bits. */
static bool sets_register (uint32_t word)
{
    const bool computes = (word & 0x1c000000) == 0x10000000 || (word & 0x0e000000) == 0x0a000000;
    const bool compares = (word & 0x1fe00000) == 0x1a400000;
    return (computes && !compares) || (word & 0x0e400000) == 0x08400000;
}

static void read_one (reading *in, uintptr_t at, uint32_t word)
{
    if (in->pages[word >> 5 & 31])
        complete (in, word);
    if ((word & 0x7c000000) == 0x14000000)
        refer (in, at + 4 * bits (word, 0, 26), PXI_ACCESS_JUMP, 1);
    else if ((word & 0xff000010) == 0x54000000 || (word & 0x7e000000) == 0x34000000)
        refer (in, at + 4 * bits (word, 5, 19), PXI_ACCESS_JUMP, 1);
    else if ((word & 0x9f000000) == 0x10000000)
        refer (in, at + distance_of (word), PXI_ACCESS_TAKEN, 1);
    else if ((word & 0x3b000000) == 0x18000000)
        refer (in, at + 4 * bits (word, 5, 19), PXI_ACCESS_READ, 16);
    if (sets_register (word))
        overwrite (in, word & 31, is_adrp (word) ? page_of (at, word) : 0);
}

bool pxi_code_references (const pxi_code *code, pxi_reference_fn *take, void *context)
{
    reading in = {take, context, {0}, {0}};
    for (size_t at = 0; at + sizeof (uint32_t) <= code->size; at += sizeof (uint32_t)) {
        uint32_t word;
        memcpy (&word, code->begin + at, sizeof word);
        read_one (&in, (uintptr_t)code->begin + at, word);
    }
    for (uint32_t i = 0; i < REGISTERS; i++)
        overwrite (&in, i, 0);
    return true;
}

/* A stub begins with `adrp x16` and `ldr x17`, perhaps after `bti c`. */
uintptr_t pxi_code_stub (const uint8_t *stub)
{
    uint32_t words[3];
    memcpy (words, stub, sizeof words);
    const size_t first = words[0] == 0xd503245f;
    if (!is_adrp (words[first]) || (words[first + 1] & 0xffc003ff) != 0xf9400211)
        return 0;
    return page_of ((uintptr_t)stub + 4 * first, words[first]) +
           8 * (uintptr_t)(words[first + 1] >> 10 & 0xfff);
}

bool pxi_code_decode (uintptr_t at, uintptr_t end, pxi_instruction *decoded)
{
    return false;
}
