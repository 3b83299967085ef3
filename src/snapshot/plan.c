/* Finds the memory that the runtime changes on behalf of any code, and the functions that cannot work in a sandbox. */
#include "snapshot/plan.h"

#include <dlfcn.h>
#include <gnu/lib-names.h>
#include <link.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/random.h>
#include <sys/syscall.h>

#include "module/scratch.h"
#include "snapshot/format.h"
#include "snapshot/sandbox/sandbox.h"

typedef struct planning {
    pxi_snapshot_plan *plan;
    size_t room;
    bool lacks_memory;
} planning;

/* Extents beyond the room are only counted. */
static void ignore (planning *to, uintptr_t begin, size_t size)
{
    pxi_snapshot_plan *plan = to->plan;
    if (plan->n_ignored < to->room)
        plan->ignored[plan->n_ignored] = (pxi_extent){begin, begin + size};
    plan->n_ignored++;
}

/* Lazy binding writes to the table of an object's procedure links. */
static void ignore_links (planning *to, const struct dl_phdr_info *object, const Elf64_Dyn *entry)
{
    enum { RESERVED_LINKS = 3 };
    uintptr_t table = 0;
    size_t n = RESERVED_LINKS;
    for (; entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag == DT_PLTGOT) /* relocated, unless the section is read-only */
            table =
                entry->d_un.d_ptr + (entry->d_un.d_ptr < object->dlpi_addr ? object->dlpi_addr : 0);
        if (entry->d_tag == DT_PLTRELSZ)
            n += entry->d_un.d_val / sizeof (Elf64_Rela);
    }
    if (!table || n == RESERVED_LINKS)
        return;
    ignore (to, table, n * sizeof (void *));
}

/* PX_SCRATCH () leaves a record among the initialized data. */
static void ignore_scratch (planning *to, uintptr_t begin, size_t size)
{
    const uintptr_t end = begin + size;
    for (const px_scratch_def *def; (def = pxi_scratch_next (&begin, end));)
        ignore (to, (uintptr_t)def->address, def->size);
}

/* The dynamic linker and the unwinder keep caches and locks in their data. */
static int ignore_object (struct dl_phdr_info *object, size_t size, void *context)
{
    const bool is_declared = pxi_library_is_scratch (object->dlpi_name);
    const bool is_ignored = (object->dlpi_addr && object->dlpi_addr == getauxval (AT_BASE)) ||
                            strstr (object->dlpi_name, "/" LIBGCC_S_SO) || is_declared;
    ((planning *)context)->plan->has_owned_memory |= is_declared;
    for (const Elf64_Phdr *at = object->dlpi_phdr; at < object->dlpi_phdr + object->dlpi_phnum;
         at++) {
        if (at->p_type == PT_LOAD && (at->p_flags & PF_W) && is_ignored)
            ignore (context, object->dlpi_addr + at->p_vaddr, at->p_memsz);
        else if (at->p_type == PT_LOAD && (at->p_flags & PF_W))
            ignore_scratch (context, object->dlpi_addr + at->p_vaddr, at->p_filesz);
        if (at->p_type == PT_DYNAMIC)
            ignore_links (context, object, (const Elf64_Dyn *)(object->dlpi_addr + at->p_vaddr));
    }
    return 0;
}

/* The thread's stack block includes its static thread-local storage. Its second word points into a table of the dynamic
 * storage, after the table's length. */
static void ignore_thread (planning *to)
{
    enum { ENTRY_WORDS = 2 };
    pthread_attr_t attributes;
    void *stack;
    size_t size;
    if (pthread_getattr_np (pthread_self (), &attributes) != 0) {
        to->lacks_memory = true;
        return;
    }
    pthread_attr_getstack (&attributes, &stack, &size);
    pthread_attr_destroy (&attributes);
    ignore (to, (uintptr_t)stack, size);
    to->plan->own_stack =
        (pxi_extent){(uintptr_t)stack, (uintptr_t)&attributes & -(uintptr_t)PXI_PAGE};
    const size_t *table = ((const size_t *const *)pthread_self ())[1] - ENTRY_WORDS;
    ignore (to, (uintptr_t)table, (table[0] + 2) * ENTRY_WORDS * sizeof *table);
}

/* The callback must not allocate: see pxi_objects_update (). */
static void find_ignored (planning *to)
{
    enum { SPARE = 256 };
    pxi_snapshot_plan *plan = to->plan;
    do {
        free (plan->ignored);
        to->room = plan->n_ignored + SPARE;
        plan->n_ignored = 0;
        plan->ignored = calloc (to->room, sizeof *plan->ignored);
        to->lacks_memory |= !plan->ignored;
        if (!plan->ignored)
            return;
        dl_iterate_phdr (ignore_object, to);
        ignore_thread (to);
        ignore (to, (uintptr_t)stdout, sizeof (FILE));
        ignore (to, (uintptr_t)stderr, sizeof (FILE));
    } while (plan->n_ignored > to->room);
}

static pxi_extent pages_around (uintptr_t begin, size_t size)
{
    return (pxi_extent){PXI_PAGE_OF (begin), PXI_PAGE_OF (begin + size + PXI_PAGE - 1)};
}

/* The code that fetches pages needs its own file's code and constants, and the thread's stack canary. */
static int find_base (struct dl_phdr_info *object, size_t size, void *context)
{
    enum { CANARY_END = 0x30 };
    pxi_extent found[PXI_BASE_EXTENTS] = {pages_around (pthread_self (), CANARY_END)};
    size_t n = 1;
    bool is_own = false;
    for (size_t i = 0; i < object->dlpi_phnum && n < PXI_BASE_EXTENTS; i++) {
        const Elf64_Phdr *at = &object->dlpi_phdr[i];
        const uintptr_t begin = object->dlpi_addr + at->p_vaddr;
        if (at->p_type != PT_LOAD || (at->p_flags & PF_W))
            continue;
        found[n++] = pages_around (begin, at->p_filesz);
        is_own |= (uintptr_t)find_base - begin < at->p_filesz;
    }
    memcpy (((pxi_snapshot_plan *)context)->base, found, sizeof found);
    return is_own;
}

static void patch (pxi_snapshot_plan *plan, void *library, const char *name,
                   void (*replacement) (void), uint32_t number)
{
    const uintptr_t address = library ? (uintptr_t)dlsym (library, name) : 0;
    if (address && plan->n_patches < PXI_PATCHES_MAX)
        plan->patches[plan->n_patches++] = (pxi_patch){address, replacement, .number = number};
}

/* The vDSO reads memory of the submitter's kernel, so its functions become system calls. */
static void patch_vdso (pxi_snapshot_plan *plan)
{
    void *vdso = dlopen ("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD);
    patch (plan, vdso, "__vdso_clock_gettime", NULL, SYS_clock_gettime);
    patch (plan, vdso, "__vdso_clock_getres", NULL, SYS_clock_getres);
    patch (plan, vdso, "__vdso_gettimeofday", NULL, SYS_gettimeofday);
    patch (plan, vdso, "__vdso_time", NULL, SYS_time);
    patch (plan, vdso, "__vdso_getcpu", NULL, SYS_getcpu);
    patch (plan, vdso, "__vdso_getrandom", NULL, SYS_getrandom);
    if (vdso)
        dlclose (vdso);
}

const char *pxi_snapshot_plan_init (pxi_snapshot_plan *plan, const pxi_loop *loop)
{
    planning to = {.plan = plan};
    void *frame;
    *plan = (pxi_snapshot_plan){.loop = loop, .allocators = plan->allocators};
    if (dlsym (RTLD_DEFAULT, "__asan_init") || dlsym (RTLD_DEFAULT, "__tsan_init") ||
        dlsym (RTLD_DEFAULT, "__msan_init"))
        return "the memory of a program with a sanitizer cannot be sent to other hosts: build it "
               "without -fsanitize";
    void *libc = dlopen (LIBC_SO, RTLD_LAZY | RTLD_NOLOAD);
    if (!libc)
        return "the memory of a statically linked program cannot be sent to other hosts: link it "
               "with the shared C library";
    const bool has_glibc_heap =
        dlsym (libc, "malloc_usable_size") == dlsym (RTLD_DEFAULT, "malloc_usable_size");
    void *unwinder = dlsym (libc, "backtrace");
    memcpy (&plan->backtrace, &unwinder, sizeof plan->backtrace);
    patch (plan, libc, "pthread_self", (void (*) (void))pxi_sandbox_thread, 0);
    dlclose (libc);
    pxi_allocators_update (&plan->allocators);
    patch_vdso (plan);
    pxi_dispatch_find (&plan->dispatch);
    plan->backtrace (&frame, 1); /* loads the unwinder, which a sandbox could not do */
    /* From glibc 2.41 on, a thread's first call takes a state for the vDSO from a pool, which a sandbox must not do. */
    (void)!getrandom (&frame, 1, GRND_NONBLOCK);
    find_ignored (&to);
    plan->has_owned_memory &= has_glibc_heap;
    dl_iterate_phdr (find_base, plan);
    return to.lacks_memory ? "out of memory while taking a snapshot" : NULL;
}

void pxi_snapshot_plan_fini (pxi_snapshot_plan *plan)
{
    free (plan->ignored);
    plan->ignored = NULL;
}
