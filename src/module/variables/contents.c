/* A breadth-first walk from the variable. Each chunk of a block is copied, its addresses are replaced by numbers that
 * mean the same in every process, and the copy is summed up.
 *
 * Any word may be an address by chance, and bytes that a program has never written have whatever was there before. Both
 * make equal values look different, never the reverse, except in the lenient sum. */
#include "module/variables/contents.h"

#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/prng.h"

enum {
    WORD = sizeof (uint64_t),
    BLOCKS_MAX = 1 << 26,
    BLOCK_COST = 512,    /* of reading a block, in bytes */
    STRUCT_MAX = 4096,   /* a larger variable is an array, whose numbers may look like addresses */
    SHORT_STRING = 16,   /* bytes within a std::string */
    ARGUMENT_MAX = 4096, /* bytes of a command-line argument that count */
    ADDRESS_MIN = 1 << 16,
    SMALL_MAX = 1 << 20,
};
#define SOME_ADDRESS UINT64_C (0x8d1f7a6c03b5e942) /* stands for one that counts in no other way */

typedef struct block {
    pxi_span span;
    bool is_near, can_change;
    bool has_slack; /* its last word may be beyond what the program has asked for */
} block;

/* An address whose block was not found at once. */
typedef struct pending {
    uintptr_t address;
    bool is_in_variable;
    bool may_be_used; /* the memory there */
} pending;

typedef struct walk {
    pxi_contents *to;
    pxi_memory *memory;
    uintptr_t heap_end; /* of a program that is not position-independent; else 0 */
    block *blocks;
    size_t n_blocks, current;
    pxi_map numbers; /* of blocks, by their addresses */
    pending *pendings;
    size_t n_pendings;
    bool skips_slack, lacks_memory;
} walk;

/* The words of a chunk from some place on. */
typedef struct words {
    uint64_t *exact, *lenient;
    size_t n;
    uintptr_t at;
} words;

static uint64_t mix (uint64_t sum, uint64_t value)
{
    return pxi_mix64 (sum + UINT64_C (0x9e3779b97f4a7c15)) ^ pxi_mix64 (value);
}

/* Sum up whole words. pxi_checksum () would take longer to begin than this takes for most blocks. */
static uint64_t sum_of (const uint64_t *all, size_t size)
{
    enum { LANES = 4 };
    const size_t n = pxi_ceil (size, WORD);
    uint64_t lanes[LANES] = {0}, sum = size;
    size_t i = 0;
    for (; i + LANES <= n; i += LANES) {
#pragma GCC unroll 4
        for (size_t k = 0; k < LANES; k++) {
            const uint64_t product = (lanes[k] ^ all[i + k]) * UINT64_C (0xd6e8feb86659fd93) + 1;
            lanes[k] = product ^ product >> 29;
        }
    }
    for (size_t k = 0; n >= LANES && k < LANES; k++)
        sum = mix (sum, lanes[k]);
    for (; i < n; i++)
        sum = mix (sum, all[i]);
    return sum;
}

static void set (const words *at, size_t index, uint64_t value)
{
    at->exact[index] = at->lenient[index] = value;
}

/* ---- addresses -------------------------------------------------------------------------------- */

/* Return the number of a block, which is read later if it is new. */
static uint64_t number_of (walk *in, pxi_span span, bool is_sized)
{
    uint64_t number = in->n_blocks;
    if (pxi_map_get (&in->numbers, span.at, &number) && in->blocks[number].span.size >= span.size)
        return mix (0, number);
    const pxi_mapping_line *mapping = pxi_memory_mapping (in->memory, span.at);
    const block added = {span, is_sized && !in->current, mapping && mapping->is_writable,
                         !is_sized};
    number = in->n_blocks;
    in->lacks_memory |= !PXI_ARRAY_APPEND (in->blocks, in->n_blocks, added) ||
                        !pxi_map_put (&in->numbers, span.at, number);
    return mix (0, number);
}

/* Other hosts may have other builds of the system's libraries, so their symbols count by name. */
static uint64_t name_of_library (pxi_memory *memory, const pxi_object *object, uintptr_t address)
{
    uint64_t name;
    Dl_info found;
    if (pxi_map_get (&memory->names, address, &name))
        return name;
    name = dladdr ((const void *)address, &found) && found.dli_sname
               ? pxi_mix_text (address - (uintptr_t)found.dli_saddr, found.dli_sname)
               : pxi_mix_text (address - object->info.dlpi_addr, object->key);
    pxi_map_put (&memory->names, address, name);
    return name;
}

static void take_in_file (walk *in, const words *at, pxi_object *object)
{
    const uintptr_t address = *at->exact;
    pxi_contents *to = in->to;
    const pxi_span own = in->blocks[0].span;
    if (!pxi_object_is_private (object)) {
        set (at, 0, name_of_library (in->memory, object, address));
        if (in->current && pxi_object_is_writable (object, address))
            *at->lenient = 0; /* a list of free blocks has left it */
        return;
    }
    set (at, 0, pxi_mix_text (mix (1, address - object->info.dlpi_addr), object->key));
    if (address - own.at >= own.size &&
        (!to->n_targets || to->targets[to->n_targets - 1] != address))
        in->lacks_memory |= !PXI_ARRAY_APPEND (to->targets, to->n_targets, address);
}

/* Take a std::string, without the bytes after its text. Return its number of words; 0 = it is none. */
static size_t take_string (walk *in, const words *at)
{
    const uint64_t *word = at->exact;
    char last = 1;
    if (at->n < 4)
        return 0;
    if (word[0] == at->at + 2 * WORD && word[1] < SHORT_STRING && !((char *)&word[2])[word[1]]) {
        memset ((char *)&at->exact[2] + word[1], 0, SHORT_STRING - word[1]);
        memset ((char *)&at->lenient[2] + word[1], 0, SHORT_STRING - word[1]);
        set (at, 0, SOME_ADDRESS);
        return 4;
    }
    if (word[1] > word[2] || word[2] < SHORT_STRING || word[2] >> 32)
        return 0;
    const pxi_span found = pxi_memory_block (in->memory, word[0]);
    if (found.at != word[0] || found.size - (word[2] + 1) >= 2 * SHORT_STRING ||
        !pxi_memory_peek (in->memory, word[0] + word[1], &last, 1) || last ||
        (word[1] && (!pxi_memory_peek (in->memory, word[0] + word[1] - 1, &last, 1) || !last)) ||
        word[1] < word[2] / 2)
        return 0;
    set (at, 0, number_of (in, (pxi_span){word[0], word[1]}, true));
    return 3;
}

/* Take a std::vector, without its spare capacity. This works with any allocator. */
static size_t take_vector (walk *in, const words *at)
{
    const uint64_t *word = at->exact;
    if (at->n < 3 || word[0] > word[1] || word[1] > word[2] || word[0] == word[2] || word[0] % WORD)
        return 0;
    const pxi_mapping_line *mapping = pxi_memory_mapping (in->memory, word[0]);
    const pxi_span found = pxi_memory_block (in->memory, word[0]);
    if (mapping->is_stack || mapping->is_file || word[2] > mapping->end ||
        (found.size ? word[2] > found.at + found.size ||
                          found.at + found.size - word[2] > PXI_MEMORY_PAGE + 64
                    : in->current || at->at != in->blocks[0].span.at ||
                          in->blocks[0].span.size != 3 * WORD))
        return 0;
    const pxi_span used = {word[0], word[1] - word[0]};
    set (at, 0, used.size ? number_of (in, used, true) : 0);
    set (at, 1, used.size);
    set (at, 2, 0);
    return 3;
}

/* The arguments and the environment lie at the end of the first stack. */
static pxi_span find_argument (pxi_memory *memory, uintptr_t address)
{
    pxi_span text = {address, 0};
    if (address < (uintptr_t)program_invocation_name)
        return text;
    for (char next = 1; next && text.size < ARGUMENT_MAX; text.size++)
        next = pxi_memory_peek (memory, address + text.size, &next, 1) ? next : '\0';
    return text;
}

/* Without position-independent code, the heap lies among the numbers of a large table. If this one is an address after
 * all, it differs between processes. */
static bool is_likely_number (const walk *in, uintptr_t address)
{
    return !(address >> 32) && in->blocks[in->current].span.size > STRUCT_MAX / 4 &&
           address - in->memory->around.at >= in->memory->around.size;
}

static size_t take_mapped (walk *in, const words *at, const pxi_mapping_line *mapping)
{
    const uintptr_t address = *at->exact;
    const block *of = &in->blocks[in->current];
    if (in->skips_slack && of->has_slack && at->at + WORD == of->span.at + of->span.size) {
        in->to->has_opaque = true;
        set (at, 0, 0);
        return 1;
    }
    size_t n = take_string (in, at);
    if (n || (n = take_vector (in, at)))
        return n;
    pxi_span found = mapping->is_stack ? find_argument (in->memory, address)
                                       : pxi_memory_block (in->memory, address);
    if (!found.size && is_likely_number (in, address))
        return 1;
    /* Tables that tasks build lie in heaps that cannot be listed. */
    const pxi_site_kind place =
        found.size || in->skips_slack ? PXI_SITE_UNUSED : pxi_memory_around (in->memory, address);
    found = place == PXI_SITE_BLOCK ? in->memory->around : found;
    if (found.size > PXI_MEMORY_PAGE)
        in->memory->around = found; /* the addresses of its other rows may follow */
    if (found.size) {
        set (at, 0, mix (number_of (in, found, false), address - found.at));
        return 1;
    }
    in->lacks_memory |= !PXI_ARRAY_APPEND (
        in->pendings, in->n_pendings, (pending){address, !in->current, place == PXI_SITE_UNKNOWN});
    set (at, 0, SOME_ADDRESS);
    *at->lenient = 0;
    return 1;
}

/* Replace the address in the first word, if there is one. Return how many words are done. */
static size_t take_word (walk *in, const words *at)
{
    const uint64_t word = *at->exact, unscrambled = word ^ at->at >> 12;
    if (in->current && (!unscrambled || (unscrambled >> 32 && unscrambled % 16 == 0 &&
                                         unscrambled >> 20 == at->at >> 20))) {
        set (at, 0, 0); /* a list of free blocks has left it */
        return 1;
    }
    /* In a table of small integers, two of them look like an address more often than they are one. */
    if (word >> 32 && (uint32_t)(word + SMALL_MAX) < 2 * SMALL_MAX &&
        in->blocks[in->current].span.size > STRUCT_MAX / 4)
        return 1;
    if (word >> 32 ? !pxi_memory_is_near (in->memory, word) : word > in->heap_end)
        return 1;
    pxi_object *object = pxi_object_at (in->memory->objects, word);
    const pxi_mapping_line *mapping = object ? NULL : pxi_memory_mapping (in->memory, word);
    if (object)
        take_in_file (in, at, object);
    else if (mapping)
        return take_mapped (in, at, mapping);
    else
        *at->lenient = (uint32_t)word;
    return 1;
}

/* ---- blocks ----------------------------------------------------------------------------------- */

static uint64_t raw_of (const pxi_memory *memory, uintptr_t at, size_t size)
{
    return mix (at, sum_of (memory->buffers->chunk, size));
}

static void take_chunk (walk *in, const block *of, uintptr_t at, size_t size)
{
    struct pxi_memory_buffers *buffers = in->memory->buffers;
    pxi_sums *sums = &in->to->sums;
    const size_t n = pxi_ceil (size, WORD);
    in->to->raw += of->can_change ? raw_of (in->memory, at, size) : 0;
    memcpy (buffers->lenient, buffers->chunk, n * WORD);
    for (size_t i = 0; at % WORD == 0 && i < size / WORD;) {
        const uint64_t word = buffers->chunk[i];
        if (word >> 48 || word < ADDRESS_MIN)
            i++;
        else
            i += take_word (in, &(words){&buffers->chunk[i], &buffers->lenient[i], size / WORD - i,
                                         at + i * WORD});
    }
    const uint64_t lenient = sum_of (buffers->lenient, size);
    sums->exact = mix (sums->exact, sum_of (buffers->chunk, size));
    sums->lenient = mix (sums->lenient, lenient);
    sums->near = of->is_near ? mix (sums->near, lenient) : sums->near;
}

/* A variable of a stripped file may begin between two words, and have addresses later on. */
static size_t load_chunk (pxi_memory *memory, pxi_span rest, bool is_variable)
{
    if (is_variable && rest.at % WORD)
        rest.size = pxi_min (rest.size, WORD - rest.at % WORD);
    return pxi_memory_load (memory, rest, is_variable);
}

static void take_block (walk *in)
{
    const block one = in->blocks[in->current];
    pxi_contents *to = in->to;
    for (size_t done = 0, n; done < one.span.size; done += n) {
        const pxi_span rest = {one.span.at + done, one.span.size - done};
        n = load_chunk (in->memory, rest, !in->current);
        take_chunk (in, &one, rest.at, n);
    }
    if (one.can_change) {
        to->cost += one.span.size + (in->current ? BLOCK_COST : 0);
        in->lacks_memory |= !PXI_ARRAY_APPEND (to->spans, to->n_spans, one.span);
    }
}

static int by_address (const void *a, const void *b)
{
    const uintptr_t left = ((const block *)a)->span.at, right = ((const block *)b)->span.at;
    return left < right ? -1 : left > right;
}

static int compare_inside (const void *address, const void *one)
{
    const pxi_span *span = &((const block *)one)->span;
    const uintptr_t wanted = *(const uintptr_t *)address;
    return wanted < span->at ? -1 : wanted > span->at + span->size;
}

/* An address in the middle of a block that was reached counts by its offset. */
static void take_pendings (walk *in)
{
    pxi_contents *to = in->to;
    const bool is_array = in->blocks[0].span.size > STRUCT_MAX;
    if (in->n_pendings)
        qsort (in->blocks, in->n_blocks, sizeof *in->blocks, by_address);
    for (size_t i = 0; i < in->n_pendings; i++) {
        const pending *one = &in->pendings[i];
        const block *found =
            bsearch (&one->address, in->blocks, in->n_blocks, sizeof *in->blocks, compare_inside);
        const uint64_t value = found ? one->address - found->span.at : one->address;
        to->sums.exact = mix (to->sums.exact, value);
        to->has_opaque |= !found;
        if (one->is_in_variable && (found || !is_array))
            to->sums.lenient = mix (to->sums.lenient, value);
        to->is_opaque |= !found && (one->may_be_used ||
                                    (one->is_in_variable && !is_array && one->address >> 32));
    }
}

void pxi_contents_read (pxi_contents *contents, pxi_memory *memory, pxi_span variable,
                        bool is_built)
{
    const uintptr_t heap_end = (uintptr_t)sbrk (0);
    walk in = {.to = contents,
               .memory = memory,
               .skips_slack = is_built,
               .heap_end = heap_end >> 32 ? 0 : heap_end};
    pxi_map_init (&in.numbers, BLOCKS_MAX, 0);
    in.lacks_memory =
        !pxi_memory_begin (memory) ||
        !PXI_ARRAY_APPEND (in.blocks, in.n_blocks, (block){variable, true, true, false});
    for (; !in.lacks_memory && in.current < in.n_blocks; in.current++)
        take_block (&in);
    if (in.lacks_memory)
        contents->is_opaque = contents->has_opaque = true;
    else
        take_pendings (&in);
    pxi_map_fini (&in.numbers);
    free (in.blocks);
    free (in.pendings);
}

bool pxi_contents_are_current (const pxi_contents *contents, pxi_memory *memory)
{
    uint64_t raw = 0;
    if (!contents->n_spans || !pxi_memory_begin (memory))
        return false;
    for (size_t i = 0; i < contents->n_spans; i++) {
        const pxi_span span = contents->spans[i];
        for (size_t done = 0, n; done < span.size; done += n) {
            n = load_chunk (memory, (pxi_span){span.at + done, span.size - done}, i == 0);
            raw += raw_of (memory, span.at + done, n);
        }
    }
    return raw == contents->raw;
}

void pxi_contents_fini (pxi_contents *contents)
{
    free (contents->spans);
    free (contents->targets);
    *contents = (pxi_contents){0};
}
