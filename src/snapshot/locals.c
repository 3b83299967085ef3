/* The library's own variables are left out, since a program with the static library has them among its own. */
#include "snapshot/locals.h"

#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/number.h"
#include "exec/pool.h"
#include "snapshot/slot.h"

typedef struct pxi_local_piece piece;

struct pxi_locals {
    const pxi_local_pieces *pieces;
    char bytes[];
};

/* NOLINTNEXTLINE(bugprone-reserved-identifier): the ABI's function, which a static executable lacks */
void *__tls_get_addr (const void *index) __attribute__ ((weak));

static char *address_of (const piece *of)
{
    return __tls_get_addr (&of->module);
}

uintptr_t pxi_locals_address (unsigned long module, unsigned long offset)
{
    return module && __tls_get_addr ? (uintptr_t)address_of (&(piece){module, .offset = offset})
                                    : 0;
}

/* ---- pieces ----------------------------------------------------------------------------------- */

typedef struct search {
    pxi_local_pieces *pieces;
    const pxi_loop *loop;
    size_t n_objects, n_loops_left;
} search;

/* Return the first variable of the library within some bytes, or else an empty extent at their end. */
static pxi_extent first_own (pxi_extent bytes)
{
    const uintptr_t stack = (uintptr_t)&px_call_stack_of_thread, thread = pxi_thread_variable ();
    const pxi_extent all[] = {{stack, stack + sizeof (void *)},
                              {thread, thread + sizeof (void *)},
                              pxi_slot_variable (),
                              pxi_item_stack_variable ()};
    pxi_extent first = {bytes.end, bytes.end};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (all[i].end > bytes.begin && all[i].begin < first.begin)
            first = all[i];
    }
    return first;
}

bool pxi_locals_are_own (uintptr_t address)
{
    return first_own ((pxi_extent){address, address + 1}).begin <= address;
}

static void add_module (pxi_local_pieces *to, piece whole)
{
    const uintptr_t begin = (uintptr_t)address_of (&whole);
    for (pxi_extent rest = {begin, begin + whole.size}; rest.begin < rest.end;) {
        const pxi_extent own = first_own (rest);
        to->is_incomplete |= to->n == PXI_LOCAL_PIECES_MAX;
        if (own.begin > rest.begin && !to->is_incomplete) {
            to->all[to->n++] = (piece){whole.module, rest.begin - begin, own.begin - rest.begin,
                                       whole.initial, whole.constants};
            to->size += own.begin - rest.begin;
        }
        rest.begin = own.end;
    }
}

/* The executable comes first. */
static int search_object (struct dl_phdr_info *object, size_t size, void *context)
{
    search *of = context;
    piece whole = {0};
    pxi_extent constants = {0, 0};
    bool is_wanted = !of->n_objects++, is_writable = false;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW (Phdr) *at = &object->dlpi_phdr[i];
        const uintptr_t begin = object->dlpi_addr + at->p_vaddr;
        if (at->p_type == PT_TLS)
            whole = (piece){object->dlpi_tls_modid, 0, at->p_memsz,
                            .initial = {begin, begin + at->p_filesz}};
        is_writable |= at->p_type == PT_LOAD && (at->p_flags & PF_W);
        if (at->p_type == PT_LOAD && !is_writable)
            constants = (pxi_extent){constants.end ? constants.begin : begin, begin + at->p_memsz};
        for (const pxi_loop *loop = of->loop; loop && at->p_type == PT_LOAD;
             loop = loop->next_distinct) {
            const bool is_here = (uintptr_t)loop->def.code - begin < at->p_memsz;
            is_wanted |= is_here;
            of->n_loops_left -= is_here;
        }
    }
    whole.constants = constants;
    if (is_wanted && whole.size)
        add_module (of->pieces, whole);
    return !of->n_loops_left;
}

void pxi_locals_find (pxi_local_pieces *pieces, const pxi_loop *loop)
{
    search of = {.pieces = pieces, .loop = loop->distinct};
    *pieces = (pxi_local_pieces){.is_incomplete = !__tls_get_addr};
    for (const pxi_loop *at = of.loop; at; at = at->next_distinct)
        of.n_loops_left++;
    if (__tls_get_addr)
        dl_iterate_phdr (search_object, &of);
}

/* ---- values ----------------------------------------------------------------------------------- */

pxi_locals *pxi_locals_read (const pxi_local_pieces *pieces)
{
    pxi_locals *locals = malloc (sizeof *locals + pieces->size);
    if (!locals)
        return NULL;
    locals->pieces = pieces;
    char *to = locals->bytes;
    for (const piece *at = pieces->all; at < pieces->all + pieces->n; at++)
        to = mempcpy (to, address_of (at), at->size);
    return locals;
}

void pxi_locals_write (const pxi_locals *locals)
{
    for (size_t i = 0, offset = 0; locals && i < locals->pieces->n; i++) {
        const piece *at = &locals->pieces->all[i];
        memcpy (address_of (at), locals->bytes + offset, at->size);
        offset += at->size;
    }
}

bool pxi_locals_are_current (const pxi_locals *locals)
{
    for (size_t i = 0, offset = 0; locals && i < locals->pieces->n; i++) {
        const piece *at = &locals->pieces->all[i];
        if (memcmp (address_of (at), locals->bytes + offset, at->size) != 0)
            return false;
        offset += at->size;
    }
    return true;
}

/* Memory lies between the executable and the end of its heap, or in the upper part of the address space. The test
 * saves a system call for nearly all other numbers. */
static bool is_pointer (uintptr_t word, pxi_extent heap, uintptr_t top)
{
    unsigned char unused;
    return ((word >= heap.begin && word < heap.end) || (word >= top / 8 && word / 2 < top)) &&
           mincore ((void *)(word & -(uintptr_t)sysconf (_SC_PAGESIZE)), 1, &unused) == 0;
}

bool pxi_locals_have_pointers (const pxi_local_pieces *pieces)
{
    if (!pieces->n || pieces->is_incomplete)
        return pieces->is_incomplete;
    const pxi_extent heap = {getauxval (AT_PHDR), (uintptr_t)sbrk (0)};
    const uintptr_t top = getauxval (AT_RANDOM);
    for (const piece *at = pieces->all; at < pieces->all + pieces->n; at++) {
        const char *bytes = address_of (at);
        uintptr_t word;
        for (size_t i = -(uintptr_t)bytes % sizeof word; i + sizeof word <= at->size;
             i += sizeof word) {
            const uintptr_t initial = at->initial.begin + at->offset + i;
            memcpy (&word, bytes + i, sizeof word);
            if ((word < at->constants.begin || word >= at->constants.end) &&
                is_pointer (word, heap, top) &&
                (initial + sizeof word > at->initial.end ||
                 memcmp ((const void *)initial, &word, sizeof word) != 0))
                return true;
        }
    }
    return false;
}

bool pxi_locals_have_output (const pxi_local_pieces *pieces, const px_loop *def)
{
    for (const piece *at = pieces->all; at < pieces->all + pieces->n; at++) {
        PXI_EACH_MEMORY (output, def) {
            if (output->kind != PX_MEMORY_SCRATCH &&
                (uintptr_t)output->address - (uintptr_t)address_of (at) < at->size)
                return true;
        }
    }
    return false;
}
