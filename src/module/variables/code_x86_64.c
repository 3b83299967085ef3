/* Decodes only the length of each instruction and its memory operand. Compilers put no data between instructions, so a
 * function is read from its first byte to its last. An access that is not known to be a store counts as a read. */
#include "module/variables/code.h"

#include <string.h>

/* The bytes after each opcode: m = an operand byte, b = one byte, w = two, z = two or four, v = two to eight, a = an
 * address, M = m and b, Z = m and z, g = m and a number for `test`, e = three bytes, j and J = a distance of one and
 * four bytes, . = nothing, ? = the opcode is not known. */
static const char *const layouts[2] = {
    "mmmmbz??mmmmbz??"
    "mmmmbz??mmmmbz??"
    "mmmmbz??mmmmbz??"
    "mmmmbz??mmmmbz??"
    "????????????????"
    "................"
    "???m????zZbM...."
    "jjjjjjjjjjjjjjjj"
    "MZ?Mmmmmmmmmmmmm"
    "..........?....."
    "aaaa....bz......"
    "bbbbbbbbvvvvvvvv"
    "MMw.??MZe.w..b?."
    "mmmm???.mmmmmmmm"
    "jjjjbbbbJJ?j...."
    "?.??..gg......mm",

    "mmmm?.....?.?m.M"
    "mmmmmmmmmmmmmmmm"
    "mmmm????mmmmmmmm"
    "......?.????????"
    "mmmmmmmmmmmmmmmm"
    "mmmmmmmmmmmmmmmm"
    "mmmmmmmmmmmmmmmm"
    "MMMMmmm.mmmmmmmm"
    "JJJJJJJJJJJJJJJJ"
    "mmmmmmmmmmmmmmmm"
    "...mMm??...mMmmm"
    "mmmmmmmmmmMmmmmm"
    "mmMmMMMm........"
    "mmmmmmmmmmmmmmmm"
    "mmmmmmmmmmmmmmmm"
    "mmmmmmmmmmmmmmmm",
};

enum { INSTRUCTION_MAX = 15, ROOM = 32 };

typedef struct instruction {
    uint8_t map; /* of opcodes: 0 = one byte, 1 = after 0f, 2 = after 0f 38, 3 = after 0f 3a */
    uint8_t code;
    uint8_t field;   /* three bits of the operand byte, which some opcodes extend into */
    uint8_t prefix;  /* 66, f2 or f3; 0 = none */
    uint8_t width;   /* bytes of a vector */
    bool is_wide;    /* its integers have 8 bytes */
    bool is_short;   /* or 2 */
    bool is_segment; /* it addresses thread-local storage */
    bool is_locked, has_operand;
    uint8_t extension; /* the fourth bits of its register numbers, as in a REX prefix */
    uint8_t base;      /* three bits of the operand's register, or of its base */
    bool is_scaled;    /* the operand really has an index */
    bool is_long;      /* its displacement has four bytes */
    bool is_relative, has_base, has_index, has_displacement;
    int64_t displacement, immediate;
    uint8_t immediate_size;
    char layout;
} instruction;

static bool is_among (uint8_t code, const char *codes)
{
    while (*codes && (uint8_t)*codes != code)
        codes++;
    return *codes != '\0';
}

static int64_t signed_at (const uint8_t *at, size_t size)
{
    uint64_t value = 0;
    memcpy (&value, at, size);
    const unsigned unused = 64 - 8 * (unsigned)size;
    return size ? (int64_t)(value << unused) >> unused : 0;
}

/* ---- lengths ---------------------------------------------------------------------------------- */

static const uint8_t *read_prefixes (const uint8_t *at, instruction *one)
{
    for (const uint8_t *end = at + INSTRUCTION_MAX; at < end; at++) {
        if ((*at & 0xf0) == 0x40)
            one->extension = *at;
        else if (!is_among (*at, "\x26\x2e\x36\x3e\x64\x65\x66\x67\xf0\xf2\xf3"))
            break;
        one->is_wide = one->extension & 8;
        one->is_locked |= *at == 0xf0;
        one->is_short |= *at == 0x66;
        one->is_segment |= *at == 0x64 || *at == 0x65;
        if (*at == 0xf2 || *at == 0xf3 || (*at == 0x66 && !one->prefix))
            one->prefix = *at;
    }
    return at;
}

/* Read a VEX or EVEX prefix. */
static const uint8_t *read_vector_prefix (const uint8_t *at, instruction *one)
{
    static const uint8_t prefixes[] = {0, 0x66, 0xf3, 0xf2};
    const uint8_t flags = at[*at == 0xc5 ? 1 : 2];
    one->map = *at == 0xc5 ? 1 : at[1] & (*at == 0xc4 ? 0x1f : 7);
    one->prefix = prefixes[flags & 3];
    one->extension = *at == 0xc5 ? 0 : ~at[1] >> 5 & 7;
    one->is_wide = *at != 0xc5 && (flags & 0x80);
    one->width = *at == 0x62 ? 64 : flags & 4 ? 32 : 16;
    return at + (*at == 0xc5 ? 2 : *at == 0xc4 ? 3 : 4);
}

static const uint8_t *read_opcode (const uint8_t *at, instruction *one)
{
    const bool is_vector = is_among (*at, "\x62\xc4\xc5");
    if (is_vector) {
        at = read_vector_prefix (at, one);
    } else if (*at == 0x0f) {
        one->map = at[1] == 0x38 ? 2 : at[1] == 0x3a ? 3 : 1;
        at += one->map == 1 ? 1 : 2;
    }
    one->code = *at;
    if ((is_vector && !one->map) || one->map == 4 || one->map > 6)
        one->layout = '?';
    else
        one->layout = one->map < 2 ? layouts[one->map][*at] : one->map == 3 ? 'M' : 'm';
    return at + 1;
}

static const uint8_t *read_operand (const uint8_t *at, instruction *one)
{
    const uint8_t mode = *at >> 6, base = *at & 7;
    one->field = *at++ >> 3 & 7;
    one->base = base;
    one->has_operand = mode != 3;
    if (mode == 3)
        return at;
    one->is_relative = mode == 0 && base == 5;
    one->has_base = !one->is_relative;
    if (base == 4) {
        one->has_base = mode != 0 || (*at & 7) != 5;
        one->has_index = true; /* unless it is %rsp, which a prefix may turn into %r12 */
        one->is_scaled = (*at >> 3 & 7) != 4 || (one->extension & 2);
        one->base = *at++ & 7;
    }
    const size_t size = mode == 1 ? 1 : mode == 2 || !one->has_base ? 4 : 0;
    one->has_displacement = size != 0;
    one->is_long = size == 4;
    one->displacement = signed_at (at, size);
    return at + size;
}

static uint8_t size_of_immediate (const instruction *one)
{
    const uint8_t usual = one->is_short && !one->is_wide ? 2 : 4;
    switch (one->layout) {
    case 'b':
    case 'M':
    case 'j':
        return 1;
    case 'w':
        return 2;
    case 'e':
        return 3;
    case 'z':
    case 'Z':
        return usual;
    case 'J':
        return 4;
    case 'v':
        return one->is_wide ? 8 : usual;
    case 'a':
        return 8;
    case 'g':
        return one->field > 1 ? 0 : one->code & 1 ? usual : 1;
    default:
        return 0;
    }
}

/* Return the length of the instruction; 0 = it is not known. ROOM bytes are readable. */
static size_t decode (const uint8_t *begin, instruction *one)
{
    *one = (instruction){.width = 16};
    const uint8_t *at = read_opcode (read_prefixes (begin, one), one);
    if (one->layout == '?' || at - begin > INSTRUCTION_MAX)
        return 0;
    if (is_among ((uint8_t)one->layout, "mMZg"))
        at = read_operand (at, one);
    one->immediate_size = size_of_immediate (one);
    one->immediate = signed_at (at, one->immediate_size);
    return (size_t)(at - begin) + one->immediate_size;
}

/* The same for an instruction that begins before `end`, after which nothing is read. */
static size_t decode_before (const uint8_t *at, const uint8_t *end, instruction *one)
{
    if (end - at >= ROOM)
        return decode (at, one);
    uint8_t last[ROOM] = {0};
    return decode (memcpy (last, at, (size_t)(end - at)), one);
}

/* ---- memory operands -------------------------------------------------------------------------- */

enum { READS = PXI_ACCESS_READ, WRITES = PXI_ACCESS_WRITE, BOTH = READS | WRITES };

/* An instruction that only counts in a variable does not read it, unless it can branch on the result. */
static uint8_t access_of_plain (const instruction *one, bool is_tested)
{
    const uint8_t code = one->code, field = one->field, changes = is_tested ? BOTH : WRITES;
    if (code < 0x40)
        return (code & 7) < 2 && code < 0x38 ? changes : READS;
    if (code == 0x8d)
        return PXI_ACCESS_TAKEN;
    if (is_among (code, "\x88\x89\x8f\xc6\xc7"))
        return WRITES;
    if (is_among (code, "\x86\x87"))
        return BOTH;
    if (is_among (code, "\xd9\xdb\xdd\xdf"))
        return is_among (field, "\1\2\3\6\7") ? BOTH : READS;
    const bool is_change = is_among (code, "\xc0\xc1\xd0\xd1\xd2\xd3") ||
                           (is_among (code, "\x80\x81\x83") && field != 7) ||
                           (is_among (code, "\xf6\xf7") && (field == 2 || field == 3)) ||
                           (is_among (code, "\xfe\xff") && field < 2);
    return is_change ? changes : READS;
}

static uint8_t access_of (const instruction *one, bool is_tested)
{
    const uint8_t code = one->code;
    if (one->map == 0)
        return access_of_plain (one, is_tested);
    if (one->map == 3)
        return is_among (code, "\x14\x15\x16\x17\x19\x1b\x1d\x39\x3b") ? WRITES : READS;
    if (one->map != 1)
        return is_among (code, "\x11\x2e\x2f\x8e\xf1") ? BOTH : READS;
    if (code == 0x0d || (code >= 0x18 && code <= 0x1f))
        return 0; /* prefetches, and no operation */
    if (is_among (code, "\x11\x13\x17\x29\x2b\x7f\xc3\xd6\xe7") || (code & 0xf0) == 0x90 ||
        (code == 0x7e && one->prefix != 0xf3))
        return WRITES;
    return is_among (code, "\xa4\xa5\xab\xac\xad\xb0\xb1\xb3\xba\xbb\xc0\xc1\xc7") ? BOTH : READS;
}

static uint8_t size_of_operand (const instruction *one)
{
    const uint8_t code = one->code, integer = one->is_wide ? 8 : one->is_short ? 2 : 4;
    if (one->map == 0 && code >= 0xd8 && code <= 0xdf)
        return 10;
    if (one->map == 0)
        return code == 0x63                                       ? 4
               : code == 0x8f || (code == 0xff && one->field > 1) ? 8
               : code & 1                                         ? integer
                                                                  : 1;
    if (one->map != 1)
        return one->width;
    if (is_among (code, "\xb6\xbe") || (code & 0xf0) == 0x90)
        return one->is_short || one->prefix ? 8 : 1;
    if (is_among (code, "\xb7\xbf"))
        return 2;
    if ((code & 0xf0) == 0x40 || (code >= 0xa3 && code <= 0xc1) || code == 0x2a || code == 0x6e)
        return one->is_wide ? 8 : 4;
    if (is_among (code, "\x12\x13\x16\x17\x2e\x2f\x7e\xd6"))
        return one->width > 16 ? one->width : 8;
    const bool is_scalar = code < 0x5b || is_among (code, "\x5c\x5d\x5e\x5f\xc2");
    return is_scalar && one->prefix == 0xf3 ? 4 : is_scalar && one->prefix == 0xf2 ? 8 : one->width;
}

/* Return whether a conditional jump, move or set comes before the next instruction that is no move. */
static bool are_flags_tested (const uint8_t *at, const uint8_t *end)
{
    for (int i = 0; i < 8 && at < end; i++) {
        instruction next;
        const size_t size = decode_before (at, end, &next);
        const bool overwrites = next.code < 0x40 ? (next.code & 0x30) != 0x10
                                                 : is_among (next.code, "\x84\x85\xc3\xe8\xff");
        if (next.map == 0 && size && overwrites)
            return false;
        if (!size || (next.map == 0 && !is_among (next.code, "\x88\x89\x8a\x8b\x8d") &&
                      (next.code & 0xf0) != 0x50 && (next.code & 0xf0) != 0xb0))
            return true;
        if (next.map == 1 && is_among (next.code & 0xf0, "\x40\x80\x90"))
            return true;
        at += size;
    }
    return true;
}

/* ---- references ------------------------------------------------------------------------------- */

typedef struct reading {
    const pxi_code *code;
    pxi_reference_fn *take;
    void *context;
} reading;

static void refer (const reading *in, uintptr_t address, uint8_t access, uint8_t size)
{
    in->take (in->context, (pxi_reference){address, access, size});
}

static void refer_by_operand (const reading *in, const instruction *one, const uint8_t *next)
{
    const uintptr_t number = (uintptr_t)one->displacement;
    if (!one->is_relative)
        refer (in, number, 0, 0);
    if (!one->is_relative && (!in->code->is_fixed || one->is_segment))
        return;
    uint8_t access = access_of (one, false);
    if (access == WRITES)
        access = access_of (one, are_flags_tested (next, in->code->begin + in->code->size));
    if (access && one->is_relative)
        refer (in, (uintptr_t)next + number, access, size_of_operand (one));
    else if (access)
        refer (in, number, access | PXI_ACCESS_INDEXED, 1);
}

static void refer_by_immediate (const reading *in, const instruction *one, const uint8_t *next)
{
    const uintptr_t number = (uintptr_t)one->immediate;
    if (one->layout == 'j' || one->layout == 'J') {
        refer (in, (uintptr_t)next + number, PXI_ACCESS_JUMP, 1);
        return;
    }
    refer (in, number, 0, 0);
    /* The number of a comparison is the end of an array, where another variable begins. */
    const bool compares = one->code == 0x3d || (one->code == 0x81 && one->field == 7);
    if (in->code->is_fixed && one->immediate_size >= 4 && !compares)
        refer (in, number, PXI_ACCESS_TAKEN, 1);
    else if (one->immediate_size == 8 && in->code->got)
        refer (in, in->code->got + number, PXI_ACCESS_TAKEN, 1);
}

bool pxi_code_references (const pxi_code *code, pxi_reference_fn *take, void *context)
{
    const reading in = {code, take, context};
    const uint8_t *end = code->begin + code->size;
    for (const uint8_t *at = code->begin; at < end;) {
        instruction one;
        const size_t size = decode_before (at, end, &one);
        if (!size)
            return false;
        at += size;
        if (one.has_displacement)
            refer_by_operand (&in, &one, at);
        if (one.immediate_size)
            refer_by_immediate (&in, &one, at);
    }
    return true;
}

uintptr_t pxi_code_stub (const uint8_t *stub)
{
    const uint8_t *at = memcmp (stub, "\xf3\x0f\x1e\xfa", 4) == 0 ? stub + 4 : stub; /* endbr64 */
    at += *at == 0xf2;
    return at[0] == 0xff && at[1] == 0x25 ? (uintptr_t)at + 6 + (uintptr_t)signed_at (at + 2, 4)
                                          : 0;
}

/* ---- single instructions ---------------------------------------------------------------------- */

static pxi_flow flow_of (const instruction *one)
{
    const bool is_computed = one->map == 0 && one->code == 0xff;
    if (one->map == 0 && (one->code == 0xc2 || one->code == 0xc3))
        return PXI_FLOW_RETURN;
    if (one->layout != 'j' && one->layout != 'J')
        return is_computed && one->field == 2   ? PXI_FLOW_CALL
               : is_computed && one->field == 4 ? PXI_FLOW_JUMP
                                                : PXI_FLOW_NEXT;
    return one->code == 0xe8                        ? PXI_FLOW_CALL
           : one->code == 0xe9 || one->code == 0xeb ? PXI_FLOW_JUMP
                                                    : PXI_FLOW_BRANCH;
}

/* These are xchg, cmpxchg, bts, mfence, and the "lock or" that serves as a fence. Reference counts use other
 * instructions. */
static bool is_barrier (const instruction *one)
{
    if (!one->has_operand)
        return one->map == 1 && one->code == 0xae && one->field == 6 && !one->prefix;
    if (one->map != 0)
        return one->is_locked && is_among (one->code, "\xab\xb0\xb1\xba\xc7");
    return is_among (one->code, "\x86\x87") ||
           (one->is_locked && one->code == 0x83 && one->field == 1);
}

static void describe_operation (const instruction *one, pxi_instruction *to)
{
    const uint8_t code = one->map == 0 ? one->code : 0;
    const int extended = (one->extension & 1) << 3;
    if (one->has_operand && (code == 0x8b || code == 0x03)) {
        to->operation = code == 0x8b ? PXI_MOVE : PXI_ADD;
        to->result = one->field | (one->extension & 4) << 1;
    } else if (!one->has_operand && (code == 0xc7 || code == 0x81) && !one->field) {
        to->operation = code == 0xc7 ? PXI_MOVE : PXI_ADD;
        to->result = one->base | extended;
    } else if (code == 0x05 || (code & 0xf8) == 0xb8) {
        to->operation = code == 0x05 ? PXI_ADD : PXI_MOVE;
        to->result = code == 0x05 ? 0 : (code & 7) | extended;
    }
}

bool pxi_code_decode (uintptr_t at, uintptr_t end, pxi_instruction *decoded)
{
    instruction one;
    const uintptr_t next = at + decode_before ((const uint8_t *)at, (const uint8_t *)end, &one);
    const bool is_direct = one.layout == 'j' || one.layout == 'J';
    *decoded = (pxi_instruction){
        .at = at,
        .next = next,
        .flow = flow_of (&one),
        .target = is_direct ? next + (uintptr_t)one.immediate : 0,
        .access = one.has_operand ? access_of (&one, true) : 0,
        .size = one.has_operand ? size_of_operand (&one) : 0,
        .address = one.is_relative ? next + (uintptr_t)one.displacement : 0,
        .displacement = one.displacement,
        .base = one.has_base ? one.base | (one.extension & 1) << 3 : PXI_REGISTER_NONE,
        .is_indexed = one.is_scaled,
        .is_in_thread = one.is_segment && one.has_operand,
        .is_relocatable = one.is_long,
        .is_barrier = is_barrier (&one),
        .number = !is_direct && one.immediate_size >= 4 ? one.immediate : 0};
    describe_operation (&one, decoded);
    return next != at;
}
