/* The kernel copies the memory, so a block that was unmapped meanwhile is an error, not a crash. Only the blocks of
 * glibc's allocator and of AddressSanitizer have known sizes. */
#include "module/variables/memory.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/number.h"

/* NOLINTBEGIN(bugprone-reserved-identifier): the interface of the sanitizers' runtimes */
int __sanitizer_get_ownership (const volatile void *address) __attribute__ ((weak));
size_t __sanitizer_get_allocated_size (const volatile void *address) __attribute__ ((weak));
/* NOLINTEND(bugprone-reserved-identifier) */

enum { KNOWN_MAX = 1 << 20, WORD = sizeof (uint64_t), MUTEXES_SIZE_MAX = 16 << 10 };
enum {
    IS_BEFORE_USED = 1,
    IS_MAPPED = 2,
    IS_OF_THREAD = 4,
    FLAGS = 7
}; /* in the size of a chunk */
enum { PROBES_MAX = 16384 };
enum { HEADER = 16, OFFSET_MAX = 64 }; /* that aligning allocators and new[] add */

void pxi_memory_init (pxi_memory *memory, pxi_objects *objects)
{
    *memory = (pxi_memory){.objects = objects};
    pxi_map_init (&memory->mutexes, KNOWN_MAX, 0);
    pxi_map_init (&memory->names, KNOWN_MAX, 0);
}

void pxi_memory_fini (pxi_memory *memory)
{
    pxi_map_fini (&memory->mutexes);
    pxi_map_fini (&memory->names);
    free (memory->mappings);
    free (memory->chunks);
    free (memory->buffers);
}

bool pxi_memory_begin (pxi_memory *memory)
{
    memset (memory->cached, 0, sizeof memory->cached);
    memory->has_mappings = false;
    memory->n_chunks = memory->n_probes = 0;
    memory->around = (pxi_span){0};
    memory->buffers = memory->buffers ? memory->buffers : malloc (sizeof *memory->buffers);
    return memory->buffers != NULL;
}

/* ---- reading ---------------------------------------------------------------------------------- */

static bool read_safely (void *to, uintptr_t at, size_t size)
{
    const struct iovec local = {to, size}, remote = {(void *)at, size};
    return syscall (SYS_process_vm_readv, getpid (), &local, 1, &remote, 1, 0) == (long)size;
}

/* With AddressSanitizer, memcpy () would abort at the room between variables. */
static void read_static (void *to, const void *from, size_t size)
{
#ifdef __x86_64__
    __asm__ volatile("rep movsb" : "+D"(to), "+S"(from), "+c"(size) : : "memory");
#else
    if (!read_safely (to, (uintptr_t)from, size))
        memcpy (to, from, size);
#endif
}

bool pxi_memory_peek (pxi_memory *memory, uintptr_t at, void *to, size_t size)
{
    for (size_t done = 0, n; done < size; done += n, at += n) {
        const uintptr_t page = at - at % PXI_MEMORY_PAGE;
        const size_t place = page / PXI_MEMORY_PAGE % PXI_MEMORY_PAGES;
        char *copy = memory->buffers->pages[place];
        if (memory->cached[place] != page)
            memory->cached[place] = read_safely (copy, page, PXI_MEMORY_PAGE) ? page : 0;
        if (!page || memory->cached[place] != page)
            return false;
        n = pxi_min (size - done, page + PXI_MEMORY_PAGE - at);
        memcpy ((char *)to + done, copy + (at - page), n);
    }
    return true;
}

/* A locked mutex of glibc begins with its state, its depth, its owner and the number of its users. */
static bool is_locked_mutex (const uint64_t words[2])
{
    const uint32_t state = (uint32_t)words[0], owner = (uint32_t)words[1], n_users = words[1] >> 32;
    return (state == 1 || state == 2) && words[0] >> 40 == 0 && n_users && n_users < 1024 &&
           owner < 1 << 22 && syscall (SYS_tgkill, getpid (), owner, 0) == 0;
}

static void unlock_mutexes (pxi_memory *memory, uint64_t *words, pxi_span span)
{
    for (size_t i = 0; i + 1 < span.size / WORD; i++) {
        const uintptr_t at = span.at + i * WORD;
        if ((uint32_t)words[i] > 2 || words[i] >> 40 || !(words[i] | words[i + 1]))
            continue;
        if (is_locked_mutex (&words[i]))
            pxi_map_put (&memory->mutexes, at, 1);
        if (pxi_map_size (&memory->mutexes) && pxi_map_get (&memory->mutexes, at, NULL) &&
            words[i + 1] >> 42 == 0 && (uint32_t)words[i + 1] < 1 << 22)
            words[i] = words[i + 1] = 0;
    }
}

size_t pxi_memory_load (pxi_memory *memory, pxi_span span, bool is_static)
{
    uint64_t *words = memory->buffers->chunk;
    const size_t size = pxi_min (span.size, PXI_MEMORY_CHUNK);
    if (size % WORD)
        words[size / WORD] = 0;
    if (is_static)
        read_static (words, (const void *)span.at, size);
    else if (size > PXI_MEMORY_PAGE ? !read_safely (words, span.at, size)
                                    : !pxi_memory_peek (memory, span.at, words, size))
        memset (words, 0, size);
    if (span.size <= MUTEXES_SIZE_MAX && span.at % WORD == 0)
        unlock_mutexes (memory, words, span);
    return size;
}

/* ---- mappings --------------------------------------------------------------------------------- */

static void read_mappings (pxi_memory *memory)
{
    FILE *file = fopen ("/proc/self/maps", "re");
    char *line = NULL;
    size_t room = 0;
    memory->has_mappings = true;
    memory->n_mappings = 0;
    memory->lowest_high = 0;
    while (file && getline (&line, &room, file) > 0) {
        char *rest;
        pxi_mapping_line one = {.begin = strtoull (line, &rest, 16)};
        one.end = strtoull (rest + 1, &rest, 16);
        one.is_writable = rest[2] == 'w';
        one.is_file = strstr (rest, " /") != NULL;
        one.is_heap = strstr (rest, " [heap]") != NULL;
        one.is_stack = strstr (rest, " [stack]") != NULL;
        if (!memory->lowest_high && one.begin >> 36)
            memory->lowest_high = one.begin;
        if (rest[1] == 'r' && !PXI_ARRAY_APPEND (memory->mappings, memory->n_mappings, one))
            memory->objects->lacks_memory = true;
    }
    free (line);
    if (file)
        fclose (file);
    else
        memory->objects->lacks_memory = true;
}

/* Return the index of the first mapping that ends after the address. */
static size_t index_of (pxi_memory *memory, uintptr_t address)
{
    if (!memory->has_mappings)
        read_mappings (memory);
    size_t first = 0, end = memory->n_mappings;
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (memory->mappings[middle].end <= address)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

const pxi_mapping_line *pxi_memory_mapping (pxi_memory *memory, uintptr_t address)
{
    const size_t i = index_of (memory, address);
    return i < memory->n_mappings && memory->mappings[i].begin <= address ? &memory->mappings[i]
                                                                          : NULL;
}

/* glibc scrambles the addresses in its lists of free blocks, which changes the lowest bits of their upper halves. */
bool pxi_memory_is_near (pxi_memory *memory, uint64_t word)
{
    const uint64_t span = UINT64_C (16) << 32, begin = word & -span;
    if (memory->has_mappings && begin + span <= memory->lowest_high)
        return false;
    const size_t i = index_of (memory, begin);
    return begin && i < memory->n_mappings && memory->mappings[i].begin < begin + span;
}

/* ---- blocks ----------------------------------------------------------------------------------- */

/* Return the usable size of the chunk of glibc whose data begins at this address; 0 = there is none in use. */
static size_t size_of_chunk (pxi_memory *memory, const pxi_mapping_line *in, uintptr_t at)
{
    uint64_t header[2], next;
    if (at - HEADER < in->begin || !pxi_memory_peek (memory, at - HEADER, header, sizeof header))
        return 0;
    const uint64_t size = header[1] & ~(uint64_t)FLAGS, end = at - HEADER + size;
    if (size < 2 * HEADER || size % HEADER || size > in->end - (at - HEADER))
        return 0;
    if (header[1] & IS_MAPPED)
        return (at - HEADER - header[0]) % PXI_MEMORY_PAGE || end % PXI_MEMORY_PAGE ? 0
                                                                                    : size - HEADER;
    if (in->is_heap == !!(header[1] & IS_OF_THREAD) ||
        !pxi_memory_peek (memory, end + WORD, &next, sizeof next))
        return 0;
    const uint64_t next_size = next & ~(uint64_t)FLAGS;
    const bool is_used = (next & (IS_BEFORE_USED | IS_MAPPED)) == IS_BEFORE_USED;
    return is_used && next_size && next_size % HEADER == 0 && next_size >> 40 == 0 ? size - WORD
                                                                                   : 0;
}

pxi_span pxi_memory_block (pxi_memory *memory, uintptr_t address)
{
    const pxi_mapping_line *in = pxi_memory_mapping (memory, address);
    if (!in || in->is_stack)
        return (pxi_span){0};
    if (in->is_file)
        return (pxi_span){in->begin, in->end - in->begin};
    if (__sanitizer_get_ownership && __sanitizer_get_allocated_size)
        return (pxi_span){address, __sanitizer_get_ownership ((const void *)address)
                                       ? __sanitizer_get_allocated_size ((const void *)address)
                                       : 0};
    /* An array that is indexed from 1 has its pointer in the chunk's header. */
    const uintptr_t first = (address + WORD) & -(uintptr_t)HEADER;
    for (uintptr_t at = first; in->is_writable && first - at <= OFFSET_MAX; at -= HEADER) {
        const size_t size = size_of_chunk (memory, in, at);
        if (size && address <= at + size)
            return (pxi_span){at, size};
    }
    const bool is_own_mapping = !in->is_heap && address % PXI_MEMORY_PAGE == 0;
    return (pxi_span){address, is_own_mapping ? in->end - address : 0};
}

/* List the chunks of the heap up to the address. False: a header is wrong, as while another thread allocates. */
static bool list_chunks (pxi_memory *memory, const pxi_mapping_line *heap, uintptr_t address)
{
    bool is_right =
        memory->n_chunks || PXI_ARRAY_APPEND (memory->chunks, memory->n_chunks, heap->begin);
    for (uintptr_t at; is_right && (at = memory->chunks[memory->n_chunks - 1]) <= address;) {
        uint64_t size = 0;
        is_right = pxi_memory_peek (memory, at + WORD, &size, sizeof size);
        size &= ~(uint64_t)FLAGS;
        is_right = is_right && size >= HEADER && size % HEADER == 0 && size >> 40 == 0 &&
                   PXI_ARRAY_APPEND (memory->chunks, memory->n_chunks, at + size);
    }
    return is_right;
}

/* Lists of free chunks leave the addresses of headers behind. */
static pxi_site_kind find_in_heap (pxi_memory *memory, const pxi_mapping_line *heap,
                                   uintptr_t address)
{
    if (!list_chunks (memory, heap, address))
        return PXI_SITE_UNKNOWN;
    size_t first = 0;
    for (size_t end = memory->n_chunks - 1; end - first > 1;) {
        const size_t middle = first + (end - first) / 2;
        if (memory->chunks[middle] <= address)
            first = middle;
        else
            end = middle;
    }
    const uintptr_t at = memory->chunks[first] + HEADER;
    const size_t size = address < at ? 0 : size_of_chunk (memory, heap, at);
    if (!size)
        return PXI_SITE_UNUSED;
    memory->around = (pxi_span){at, size};
    return PXI_SITE_BLOCK;
}

/* The kernel joins the mappings of large chunks with each other, and with other ones. */
static pxi_site_kind find_in_mapping (pxi_memory *memory, const pxi_mapping_line *in,
                                      uintptr_t address)
{
    for (uintptr_t page = in->begin; page + HEADER <= address && memory->n_probes++ < PROBES_MAX;) {
        const size_t size = size_of_chunk (memory, in, page + HEADER);
        if (size && address <= page + HEADER + size) {
            memory->around = (pxi_span){page + HEADER, size};
            return PXI_SITE_BLOCK;
        }
        page += pxi_ceil (HEADER + size, PXI_MEMORY_PAGE) * PXI_MEMORY_PAGE;
    }
    return PXI_SITE_UNKNOWN;
}

pxi_site_kind pxi_memory_around (pxi_memory *memory, uintptr_t address)
{
    const pxi_mapping_line *in = pxi_memory_mapping (memory, address);
    if (address - memory->around.at < memory->around.size)
        return PXI_SITE_BLOCK;
    if (!in || in->is_stack || !in->is_writable || __sanitizer_get_ownership)
        return PXI_SITE_UNKNOWN;
    return in->is_heap ? find_in_heap (memory, in, address) : find_in_mapping (memory, in, address);
}
