/* Stacks lie far apart in a part of the address space where the kernel puts nothing unasked: it places mappings from
 * the top downwards, or from a third upwards, and PLACES lies below both. So the distance between two stacks needs no
 * mapping of its own. That halves the number of mappings, which the kernel limits (vm.max_map_count), and costs nothing
 * of RLIMIT_AS. Where such an address cannot be had, or the stack is larger than a place, a mapping without access
 * guards it.
 *
 * Threads: any, without a lock. */
#include "exec/stacks.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/compat.h"

#if defined(__has_include)
#if __has_include(<valgrind/valgrind.h>)
#include <valgrind/valgrind.h>
#endif
#endif
#ifndef VALGRIND_STACK_REGISTER
#define VALGRIND_STACK_REGISTER(low, high) 0
#define VALGRIND_STACK_DEREGISTER(id) ((void)(id))
#endif

#define PLACES                                                                                     \
    UINT64_C (0x210000000000) /* 33 TiB: above what sanitizers use, below where the kernel begins */
#define PLACE_SIZE ((size_t)128 << 20)
#define KEPT ((size_t)64 << 10) /* of an unused stack: what most tasks touch */
#define SIZE_LEAST ((size_t)64 << 10)
#define USUAL_MOST ((size_t)8 << 20)
#define USUAL_LEAST ((size_t)256 << 10)
#define NO_LIMIT UINT64_MAX

enum {
    N_WANTED = 1024, /* stacks that should fit at least */
    WAITING_BYTES =
        20 << 10, /* memory of a task that waits: touched pages, page tables, what the pool keeps */
    FILE_SIZE = 8192,
    SIGNAL_STACK_SIZE = 256 << 10, /* demangling a backtrace takes up to 128 KiB */
    N_PLACES = 65536,
    TRIES = 4096, /* places to look at for one stack */
    MANY = 1024,  /* stacks from which on it is asked how many there may be */
    N_SPARE =
        2048, /* mappings for the rest of the process: threads, files, large blocks of malloc () */
};

/* ---- room for stacks -------------------------------------------------------------------------- */

static uint64_t least (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void read_file (const char *path, char text[FILE_SIZE])
{
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read (fd, text, FILE_SIZE - 1) : 0;
    text[n > 0 ? n : 0] = '\0';
    if (fd >= 0)
        close (fd);
}

/* Return the number behind a name in a text of /proc whose numbers are KiB, in bytes. 0 = not there. */
static uint64_t bytes_in (const char *text, const char *name)
{
    const char *at = strstr (text, name);
    return at ? strtoull (at + strlen (name), NULL, 10) << 10 : 0;
}

static uint64_t read_bytes (const char *path, const char *name)
{
    char text[FILE_SIZE];
    read_file (path, text);
    return bytes_in (text, name);
}

static uint64_t left_of (int resource, const char *used)
{
    struct rlimit limit;
    if (getrlimit ((__rlimit_resource_t)resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return NO_LIMIT;
    uint64_t used_bytes = read_bytes ("/proc/self/status", used);
    return limit.rlim_cur > used_bytes ? limit.rlim_cur - used_bytes : 0;
}

static uint64_t left_to_promise (void)
{
    char mode[FILE_SIZE];
    read_file ("/proc/sys/vm/overcommit_memory", mode);
    if (mode[0] != '2')
        return NO_LIMIT;
    uint64_t limit = read_bytes ("/proc/meminfo", "CommitLimit:");
    uint64_t promised = read_bytes ("/proc/meminfo", "Committed_AS:");
    return limit > promised ? limit - promised : 0;
}

/* True if new memory is there before it is touched. */
static bool is_filled_at_once (void)
{
    size_t size = (size_t)sysconf (_SC_PAGESIZE);
    unsigned char resident = 0;
    void *page = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        return false;
    bool filled = mincore (page, size, &resident) == 0 && (resident & 1);
    munmap (page, size);
    return filled;
}

static uint64_t left_to_fill (void)
{
    if (!is_filled_at_once ())
        return NO_LIMIT;
    return least (left_of (RLIMIT_MEMLOCK, "VmLck:"), pxi_memory_available ());
}

/* Return how much memory this process may still map. Untouched stacks cost nothing as a rule, but some limits count
 * memory before it is touched: RLIMIT_AS, RLIMIT_DATA, and the kernel's account of all promised memory if it may not
 * promise more than it has (vm.overcommit_memory = 2). After mlockall (MCL_FUTURE), new memory is even filled at once.
 *
 * Stacks get half of what is left, and the rest of the process the other half. */
uint64_t pxi_stacks_room (void)
{
    uint64_t left = least (left_of (RLIMIT_AS, "VmSize:"), left_of (RLIMIT_DATA, "VmData:"));
    return least (left, least (left_to_promise (), left_to_fill ()));
}

size_t pxi_stacks_usual_size (void)
{
    uint64_t size = pxi_stacks_room () / 2 / N_WANTED;
    size = size > USUAL_LEAST ? size : USUAL_LEAST;
    return (size_t)least (size, USUAL_MOST) & ~(size_t)0xffff;
}

/* Return how many further stacks of this size there may be, so that enough is left for everything else. */
static uint32_t room_for (size_t size)
{
    uint64_t n = least (pxi_stacks_room () / 2 / size, pxi_memory_left () / 2 / WAITING_BYTES);
    return (uint32_t)least (n, UINT32_MAX / 2);
}

/* ---- mapping --------------------------------------------------------------------------------- */

static size_t page_size (void)
{
    return (size_t)sysconf (_SC_PAGESIZE);
}

static void *map_at (uint64_t address, size_t size)
{
    void *wanted = (void *)(uintptr_t)address;
    void *map =
        mmap (wanted, size, PROT_READ | PROT_WRITE,
              MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK | MAP_FIXED_NOREPLACE, -1, 0);
    if (map == MAP_FAILED || map == wanted)
        return map;
    munmap (map, size); /* a kernel before 4.17 takes the address for a wish */
    return MAP_FAILED;
}

/* The stack is the upper end of a free place. */
static char *map_in_place (pxi_stacks *stacks, size_t size)
{
    if (size + PXI_STACK_GUARD > PLACE_SIZE)
        return NULL;
    for (uint32_t i = 0; i < TRIES; i++) {
        uint64_t place =
            atomic_fetch_add_explicit (&stacks->place, 1, memory_order_relaxed) % N_PLACES;
        void *map = map_at (PLACES + (place + 1) * PLACE_SIZE - size, size);
        if (map != MAP_FAILED)
            return map;
        if (errno != EEXIST)
            break;
    }
    return NULL;
}

static char *map_guarded (size_t size)
{
    char *map = mmap (NULL, PXI_STACK_GUARD + size, PROT_NONE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (map == MAP_FAILED)
        return NULL;
    if (mprotect (map + PXI_STACK_GUARD, size, PROT_READ | PROT_WRITE) == 0)
        return map + PXI_STACK_GUARD;
    munmap (map, PXI_STACK_GUARD + size);
    return NULL;
}

/* ---- how many -------------------------------------------------------------------------------- */

/* Hold mappings back: neighbours with different rights are never one mapping. */
static void *map_spare (void)
{
    size_t page = page_size ();
    char *map =
        mmap (NULL, N_SPARE * page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    for (size_t i = 1; map != MAP_FAILED && i < N_SPARE; i += 2)
        mprotect (map + i * page, page, PROT_READ);
    return map == MAP_FAILED ? NULL : map;
}

static void free_spare (pxi_stacks *stacks)
{
    void *spare = atomic_exchange (&stacks->spare, NULL);
    if (spare)
        munmap (spare, N_SPARE * page_size ());
}

/* Few pools come here, so only they pay for looking. */
static void look_for_limits (pxi_stacks *stacks)
{
    atomic_store (&stacks->n_max, MANY + room_for (stacks->size));
    atomic_store (&stacks->spare, map_spare ());
}

/* There can be no more: leave the rest of the process some mappings. */
static void set_limit (pxi_stacks *stacks)
{
    uint32_t n = atomic_load (&stacks->n);
    if (n > MANY)
        atomic_store (&stacks->n_max, n);
    free_spare (stacks);
}

static bool count_one (pxi_stacks *stacks)
{
    uint32_t n = atomic_fetch_add (&stacks->n, 1);
    if (n == MANY && atomic_load (&stacks->n_max) == UINT32_MAX)
        look_for_limits (stacks);
    if (n < atomic_load (&stacks->n_max))
        return true;
    atomic_fetch_sub (&stacks->n, 1);
    return false;
}

/* ---- public ---------------------------------------------------------------------------------- */

void pxi_stacks_init (pxi_stacks *stacks, size_t size)
{
    size_t page = page_size ();
    memset (stacks, 0, sizeof *stacks);
    stacks->given = size > 0;
    stacks->size = ((size ? size : pxi_stacks_usual_size ()) + page - 1) / page * page;
    atomic_store (&stacks->n_max, UINT32_MAX);
    /* Pools of one process begin at different places, and nobody can tell from outside where. */
    atomic_store (&stacks->place, (uint32_t)(((uintptr_t)stacks >> 6) * 0x9e3779b1u));
}

void pxi_stacks_fini (pxi_stacks *stacks)
{
    free_spare (stacks);
}

static pxi_stack *new_stack (pxi_stacks *stacks, size_t size)
{
    char *low = map_in_place (stacks, size);
    bool guarded = !low;
    if (!low && !(low = map_guarded (size)))
        return NULL;
    madvise (low, size, MADV_NOHUGEPAGE); /* else the first touch may take 2 MiB */
    pxi_stack *stack = (pxi_stack *)(low + size - sizeof (pxi_stack));
    stack->low = low;
    stack->size = size - sizeof (pxi_stack);
    stack->guarded = guarded;
    stack->valgrind_id = VALGRIND_STACK_REGISTER (stack->low, stack->low + stack->size);
    return stack;
}

pxi_stack *pxi_stacks_new (pxi_stacks *stacks)
{
    if (!count_one (stacks))
        return NULL;
    size_t size = stacks->size;
    pxi_stack *stack = new_stack (stacks, size);
    /* The first one of a pool: better a small stack than none. */
    while (!stack && !stacks->given && atomic_load (&stacks->n) == 1 && size / 2 >= SIZE_LEAST)
        stack = new_stack (stacks, size /= 2);
    if (stack)
        return stack;
    atomic_fetch_sub (&stacks->n, 1);
    set_limit (stacks);
    return NULL;
}

void pxi_stacks_free (pxi_stacks *stacks, pxi_stack *stack)
{
    size_t size = stack->size + sizeof (pxi_stack), guard = stack->guarded ? PXI_STACK_GUARD : 0;
    VALGRIND_STACK_DEREGISTER (stack->valgrind_id);
    munmap (stack->low - guard, size + guard);
    atomic_fetch_sub (&stacks->n, 1);
}

uint64_t pxi_memory_used (void)
{
    char text[FILE_SIZE];
    read_file ("/proc/self/status", text);
    uint64_t resident = bytes_in (text, "RssAnon:"); /* not in every sandbox */
    return (resident ? resident : bytes_in (text, "VmRSS:")) + bytes_in (text, "VmSwap:");
}

void pxi_stack_trim (const pxi_stack *stack)
{
    size_t size = stack->size + sizeof (pxi_stack);
    if (size > KEPT)
        madvise (stack->low, size - KEPT, MADV_DONTNEED);
}

/* A kernel before 5.14 refuses this. It then fills each page when it is touched. */
void pxi_pages_fill (void *low, size_t size)
{
    uintptr_t page = page_size (), begin = ((uintptr_t)low + page - 1) & ~(page - 1);
    uintptr_t end = ((uintptr_t)low + size) & ~(page - 1);
    if (begin < end)
        madvise ((void *)begin, end - begin, MADV_POPULATE_WRITE);
}

/* ---- signals --------------------------------------------------------------------------------- */

void pxi_signal_stack_begin (void)
{
    stack_t stack = {.ss_size = SIGNAL_STACK_SIZE};
    stack.ss_sp =
        mmap (NULL, SIGNAL_STACK_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack.ss_sp != MAP_FAILED)
        sigaltstack (&stack, NULL);
}

void pxi_signal_stack_end (void)
{
    stack_t none = {.ss_flags = SS_DISABLE}, stack = {0};
    if (sigaltstack (&none, &stack) == 0 && stack.ss_sp)
        munmap (stack.ss_sp, stack.ss_size);
}
