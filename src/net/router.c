/* ZeroMQ's ROUTERs, made without the program's random numbers.
 *
 * libzmq calls rand () twice for each ROUTER, to number its connections. A program would then see other numbers than
 * without a peer, since the C library has one generator for all. libzmq calls it again when it connects again, which
 * pxi_source_prepare () turns off.
 *
 * While a ROUTER is made, the entry for rand () in libzmq's own table of functions leads to this file. The program's
 * calls take another way, so its threads may go on drawing and seeding. The entry is its own lock: a thread that finds
 * this file's function there waits until the other thread has put back what was there. */
#include "net/router.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <link.h>
#include <sched.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <zmq.h>

#include "base/clock.h"

/* ---- the table -------------------------------------------------------------------------------- */

/* Return an address or a size that the object tells the dynamic linker; 0 = there is none. */
static uintptr_t told (const struct link_map *image, int64_t tag)
{
    const ElfW (Dyn) *at = image->l_ld;
    while (at->d_tag != DT_NULL && at->d_tag != tag)
        at++;
    return at->d_tag == tag ? at->d_un.d_ptr : 0;
}

/* Return where the object keeps the address of a function that it calls; NULL = not in this table. */
static uintptr_t *find_entry (const struct link_map *image, int64_t table, int64_t table_size,
                              const char *name)
{
    const ElfW (Rela) *entries = (const void *)told (image, table);
    const ElfW (Sym) *symbols = (const void *)told (image, DT_SYMTAB);
    const char *names = (const void *)told (image, DT_STRTAB);
    for (size_t i = 0; i < told (image, table_size) / sizeof *entries; i++) {
        const ElfW (Sym) *symbol = &symbols[ELF64_R_SYM (entries[i].r_info)];
        if (symbol->st_shndx == SHN_UNDEF && strcmp (names + symbol->st_name, name) == 0)
            return (uintptr_t *)(image->l_addr + entries[i].r_offset);
    }
    return NULL;
}

/* Return where the object that `in` lies in keeps the address of a function that it calls by this name: what is written
 * there is called from then on, by that object only. NULL = it calls none. */
static uintptr_t *find_import (const void *in, const char *name)
{
    struct link_map *image = NULL;
    Dl_info info;
    if (!dladdr1 (in, &info, (void **)&image, RTLD_DL_LINKMAP) || !image)
        return NULL;
    uintptr_t *entry = find_entry (image, DT_JMPREL, DT_PLTRELSZ, name);
    return entry ? entry : find_entry (image, DT_RELA, DT_RELASZ, name);
}

/* ---- writing an entry ------------------------------------------------------------------------- */

typedef struct exchange {
    uintptr_t *entry, expected, wanted;
    bool is_done;
} exchange;

/* Return the object's segment of this type that contains the address; NULL = none. */
static const ElfW (Phdr) *
    find_segment (const struct dl_phdr_info *info, uint32_t type, uintptr_t at)
{
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *segment = &info->dlpi_phdr[i];
        if (segment->p_type == type && at - (info->dlpi_addr + segment->p_vaddr) < segment->p_memsz)
            return segment;
    }
    return NULL;
}

/* With full RELRO, the dynamic linker has made the table read-only, up to the last whole page of that segment. The
 * page is then writable only for this one write. */
static int exchange_in (struct dl_phdr_info *info, size_t info_size, void *context)
{
    exchange *of = context;
    const uintptr_t at = (uintptr_t)of->entry, size = (uintptr_t)sysconf (_SC_PAGESIZE);
    const uintptr_t page = at & ~(size - 1);
    if (!find_segment (info, PT_LOAD, at))
        return 0;
    const ElfW (Phdr) *relro = find_segment (info, PT_GNU_RELRO, page + size - 1);
    if (relro && mprotect ((void *)page, size, PROT_READ | PROT_WRITE) != 0)
        return 1;
    of->is_done = __atomic_compare_exchange_n (of->entry, &of->expected, of->wanted, false,
                                               __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE);
    if (relro)
        mprotect ((void *)page, size, PROT_READ);
    return 1;
}

/* Write `wanted` if the entry is `expected`, and return whether that was done. dl_iterate_phdr () runs one callback at
 * a time in the whole process, so no thread protects the page while another one is about to write. */
static bool exchange_entry (uintptr_t *entry, uintptr_t expected, uintptr_t wanted)
{
    exchange of = {entry, expected, wanted, false};
    dl_iterate_phdr (exchange_in, &of);
    return of.is_done;
}

/* ---- taking its entry ------------------------------------------------------------------------- */

/* then the process was forked while the parent had the entry: it stays as it is */
enum { YIELDS_MAX = 100000 };

static int draw (void)
{
    return (int)(pxi_system_seed () & INT_MAX);
}

/* Return what was there; 0 = the entry was not taken. */
static uintptr_t take_entry (uintptr_t *entry)
{
    const uintptr_t own = (uintptr_t)draw;
    for (int i = 0; i < YIELDS_MAX; i++) {
        const uintptr_t before = __atomic_load_n (entry, __ATOMIC_ACQUIRE);
        if (before != own && exchange_entry (entry, before, own))
            return before;
        sched_yield ();
    }
    return 0;
}

void *pxi_router_new (void *context)
{
    uintptr_t *entry = find_import ((const void *)(uintptr_t)zmq_version, "rand");
    uintptr_t before = entry ? take_entry (entry) : 0;
    void *socket = zmq_socket (context, ZMQ_ROUTER);
    const int error = errno;
    if (before)
        exchange_entry (entry, (uintptr_t)draw, before);
    errno = error;
    return socket;
}
