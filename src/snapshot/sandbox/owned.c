/* Finds the heap blocks and mappings of the libraries that are declared as scratch.
 *
 * Nothing records who allocated a block, and it does not matter who writes to it, since libraries also write their
 * callers' arrays. So pointers are followed, as by a conservative garbage collector. A library owns what its variables
 * lead to, unless the program's variables or the caller's stack lead there, too. A word that only looks like a pointer
 * of the program makes a chunk stop, which is safe.
 *
 * Only glibc's allocator lets us recognise the beginning of a block. Under another one, libraries own nothing. */
#include "snapshot/sandbox/state.h"

#include <link.h>
#include <search.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/number.h"
#include "module/scratch.h"
#include "module/symbols.h"

/* glibc's header of a block has two words. The second is the distance to the next header, plus these flags. */
enum { HEADER = 16, FOLLOWS_USED = 1, IS_MAPPED = 2, FLAGS = 7 };
enum { CHECKED_HEADERS = 8, ARENA_SIZE = 64 << 20, MAPPING_SIZE_MAX = 1 << 30 };

typedef struct block {
    pxi_extent extent;
    uintptr_t owned_end; /* the program points to what follows */
    bool is_mapping;
    struct block *next; /* to be searched for pointers */
} block;

/* A search from the variables of the libraries, or from those of the program. */
typedef struct walk {
    bool is_of_program;
    void *found; /* blocks, for tsearch () */
    block *pending;
} walk;

static int compare (const void *left, const void *right)
{
    const pxi_extent *a = left, *b = right;
    return a->end <= b->begin ? -1 : b->end <= a->begin;
}

static block *find (void *const *tree, uintptr_t address)
{
    block **found = tfind (&(pxi_extent){address, address + 1}, tree, compare);
    return found ? *found : NULL;
}

/* ---- extents: each function returns the end, or 0 if nothing of its kind begins at the address -- */

/* The first word is the offset of the header in its mapping. Since glibc 2.43, the size does not include the header. */
static uintptr_t end_of_mapped_block (uintptr_t address, const uintptr_t words[2],
                                      const pxi_region *in)
{
    const uintptr_t header = address - HEADER, offset = words[0] & ~(uintptr_t)FLAGS;
    const uintptr_t given = words[1] - IS_MAPPED;
    const uintptr_t size = (header + given) % PXI_PAGE ? given + HEADER : given;
    return size > HEADER && size <= in->end - header && (header + size) % PXI_PAGE == 0 &&
                   offset <= header - in->begin && (header - offset) % PXI_PAGE == 0
               ? header + size
               : 0;
}

/* Data may look like one header, but not like a chain of them. The last block of a heap ends with a page. */
static uintptr_t end_of_block (uintptr_t address, const pxi_region *in)
{
    uintptr_t at = address - HEADER, end = 0;
    for (int n = 0; n < CHECKED_HEADERS && (n < 2 || at % PXI_PAGE); n++) {
        if (in->end - at < HEADER)
            return 0;
        const uintptr_t word = ((const uintptr_t *)at)[1];
        const uintptr_t size = word & ~(uintptr_t)FLAGS;
        if (size < 2 * (uintptr_t)HEADER || size % HEADER || size > in->end - at ||
            (word & IS_MAPPED) || (n == 1 && !(word & FOLLOWS_USED)))
            return 0;
        at += size;
        end = end ? end : at + sizeof word;
    }
    return end;
}

/* The heap of a thread is aligned to its maximum size, and its fourth word is its accessible size. */
static bool is_heap_or_stack (uintptr_t address, const pxi_region *in)
{
    const uintptr_t arena = address & -(uintptr_t)ARENA_SIZE;
    uintptr_t words[4] = {0};
    if (arena >= in->begin)
        pxi_pager_read (words, arena, sizeof words);
    return (words[3] <= ARENA_SIZE && words[3] % PXI_PAGE == 0 && address - arena < words[3]) ||
           in == pxi_pager_region ((uintptr_t)sbrk (0) - 1) ||
           in == pxi_pager_region (SANDBOX->plan->loop->callers);
}

/* The kernel merges adjacent mappings, so this one ends where something else is known to begin. */
static uintptr_t end_of_mapping (const walk *of, uintptr_t address, const pxi_region *in)
{
    if (address % PXI_PAGE || is_heap_or_stack (address, in))
        return 0;
    uintptr_t end = address, words[2];
    for (; end < pxi_min (in->end, address + MAPPING_SIZE_MAX) && !find (&of->found, end);
         end += PXI_PAGE) {
        pxi_pager_read (words, end, sizeof words);
        if (end_of_mapped_block (end + HEADER, words, in))
            break;
    }
    return end > address ? end : 0;
}

/* ---- the search ------------------------------------------------------------------------------- */

static void add (walk *to, uintptr_t begin, uintptr_t end, bool is_mapping)
{
    block *added = pxi_heap_allocate (0, sizeof *added);
    *added = (block){{begin, end}, end, is_mapping, to->pending};
    if (*(block **)tsearch (added, &to->found, compare) != added)
        pxi_heap_release (added);
    else if (!is_mapping)
        to->pending = added;
}

/* Return where the program's part of a block begins, if it points to this address. A block's last word is also the
 * beginning of the next header, and malloc () leaves pointers to that on the stack. */
static uintptr_t first_shared (const block *of, uintptr_t address)
{
    if (of->is_mapping)
        return address & -(uintptr_t)PXI_PAGE;
    return address + sizeof address == of->extent.end ? address : of->extent.begin;
}

static void follow (walk *of, uintptr_t address)
{
    const pxi_region *in = pxi_pager_region (address);
    const char *path;
    uint64_t in_file;
    if (!in || !(in->flags & PROT_WRITE) ||
        (address >= PXI_SANDBOX_BEGIN && address < PXI_SANDBOX_END))
        return;
    block *shared = of->is_of_program ? find (&SANDBOX->owned, address) : NULL;
    if (shared)
        shared->owned_end = pxi_min (shared->owned_end, first_shared (shared, address));
    if (address % HEADER || find (&of->found, address) ||
        (!of->is_of_program && pxi_symbol_file_of ((const void *)address, &path, &in_file)))
        return;
    uintptr_t end = address > in->begin
                        ? end_of_mapped_block (address, (const uintptr_t *)(address - HEADER), in)
                        : 0;
    if (end || (address > in->begin && (end = end_of_block (address, in))))
        add (of, address, end, false);
    else if (!of->is_of_program && (end = end_of_mapping (of, address, in)))
        add (of, address, end, true);
}

static void search_words (walk *of, pxi_extent extent)
{
    uintptr_t words[PXI_PAGE / sizeof (uintptr_t)];
    for (uintptr_t at = extent.begin & -sizeof *words; at < extent.end; at += sizeof words) {
        const size_t n = pxi_min (extent.end - at, sizeof words) / sizeof *words;
        if (n * sizeof *words < sizeof words)
            memcpy (words, (const void *)at, n * sizeof *words);
        else
            pxi_pager_read (words, at, sizeof words);
        for (size_t i = 0; i < n; i++) {
            if (words[i] >= PXI_PAGE && words[i] >> 47 == 0)
                follow (of, words[i]);
        }
    }
}

static void search_from (walk *of, pxi_extent variables)
{
    search_words (of, variables);
    for (const block *next; (next = of->pending);) {
        of->pending = next->next;
        search_words (of, next->extent);
    }
}

/* The program includes all libraries that are neither scratch nor a runtime. */
static int search_object (struct dl_phdr_info *object, size_t size, void *context)
{
    walk *of = context;
    const Elf64_Phdr *end = object->dlpi_phdr + object->dlpi_phnum;
    const bool is_scratch = pxi_library_is_scratch (object->dlpi_name);
    const bool is_program = !is_scratch && !pxi_library_is_runtime (object->dlpi_name);
    for (const Elf64_Phdr *at = object->dlpi_phdr; at < end; at++) {
        const uintptr_t begin = object->dlpi_addr + at->p_vaddr;
        if (at->p_type == PT_LOAD && (at->p_flags & PF_W) &&
            (of->is_of_program ? is_program : is_scratch))
            search_from (of, (pxi_extent){begin, begin + at->p_memsz});
    }
    return 0;
}

/* Return the stack of the enclosing sandbox that has called a loop. Unmapped gaps separate these stacks. */
static pxi_extent inherited_stack_of (const pxi_loop *loop)
{
    pxi_extent stack = {PXI_PAGE_OF ((uintptr_t)loop), PXI_PAGE_OF ((uintptr_t)loop)};
    while (pxi_pager_map ((pxi_extent){stack.begin - PXI_PAGE, stack.begin}))
        stack.begin -= PXI_PAGE;
    while (pxi_pager_map ((pxi_extent){stack.end, stack.end + PXI_PAGE}))
        stack.end += PXI_PAGE;
    return stack;
}

void pxi_owned_search (void)
{
    sandbox *self = SANDBOX;
    walk libraries = {0}, program = {.is_of_program = true};
    if (!self->plan->has_owned_memory)
        return;
    dl_iterate_phdr (search_object, &libraries);
    self->owned = libraries.found;
    if (!self->owned)
        return;
    const pxi_inherited *inherited = &self->start->inherited;
    dl_iterate_phdr (search_object, &program);
    for (const pxi_loop *at = self->plan->loop; at; at = at->outer) {
        if (at->callers)
            search_from (&program, (pxi_extent){at->callers, pxi_pager_region (at->callers)->end});
    }
    for (const pxi_loop *at = self->loop; at && at != self->plan->loop; at = at->outer)
        search_from (&program, inherited_stack_of (at));
    search_from (&program, (pxi_extent){inherited->heap.begin, inherited->heap.end});
    tdestroy (program.found, pxi_heap_release);
}

pxi_extent pxi_owned_find (uintptr_t address)
{
    const block *found = SANDBOX->owned ? find (&SANDBOX->owned, address) : NULL;
    return found && address < found->owned_end ? (pxi_extent){found->extent.begin, found->owned_end}
                                               : (pxi_extent){0};
}
