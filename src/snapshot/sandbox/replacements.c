/* The functions of each known allocator, expressed by those of the sandbox's heap. A replacement ignores trailing
 * arguments that are only hints, such as the size in a sized delete. Allocators disagree about invalid arguments, so
 * these stop the chunk. A function that is missing here runs unchanged, and stops the chunk when it changes memory. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

static void require (bool is_valid)
{
    if (!is_valid)
        pxi_sandbox_stop (
            &(pxi_stop){.kind = PXI_STOP_ALLOCATION, .address = SANDBOX->called->address}, NULL);
}

/* For rare functions that take a block. They might call one of the sandbox invalid, and return an error. */
static void refuse (void)
{
    pxi_sandbox_stop (
        &(pxi_stop){.kind = PXI_STOP_ALLOCATION, .number = 1, .address = SANDBOX->called->address},
        NULL);
}

static bool is_power_of_two (size_t n)
{
    return n && !(n & (n - 1));
}

static size_t checked (size_t alignment)
{
    require (is_power_of_two (alignment));
    return alignment;
}

static size_t product (size_t n, size_t size)
{
    size_t bytes;
    require (!__builtin_mul_overflow (n, size, &bytes));
    return bytes;
}

/* ---- C and C++ -------------------------------------------------------------------------------- */

static void *allocate (size_t size)
{
    return pxi_heap_allocate (0, size);
}

static void *allocate_zeros (size_t n, size_t size)
{
    return pxi_heap_allocate_zeros (0, product (n, size));
}

static void *resize (void *memory, size_t size)
{
    if (size || !memory)
        return pxi_heap_resize (memory, 0, size, false);
    pxi_heap_release (memory);
    return NULL;
}

static void *allocate_aligned (size_t alignment, size_t size)
{
    return pxi_heap_allocate (checked (alignment), size);
}

static void *new_aligned (size_t size, size_t alignment)
{
    return allocate_aligned (alignment, size);
}

static int allocate_posix (void **memory, size_t alignment, size_t size)
{
    if (alignment < sizeof (void *) || !is_power_of_two (alignment))
        return EINVAL;
    *memory = pxi_heap_allocate (alignment, size);
    return 0;
}

static void *allocate_pages (size_t size)
{
    return pxi_heap_allocate (PXI_PAGE, pxi_max (size, (size + PXI_PAGE - 1) & -(size_t)PXI_PAGE));
}

/* Only the program's allocator knows the size of a block of the snapshot. */
static size_t usable_size (const void *memory, uintptr_t second)
{
    const size_t room = pxi_heap_any_room (memory);
    return room || !memory ? room : pxi_patch_call_original (memory, second);
}

/* Registering the destructor of a thread_local variable counts in the dynamic linker. The thread never ends. */
static int forget_destructor (void)
{
    return 0;
}

/* ---- jemalloc --------------------------------------------------------------------------------- */

enum { FLAGS_LOG_ALIGNMENT = 0x3f, FLAG_ZEROS = 0x40 };

static void *resize_by_flags (void *memory, size_t size, int flags)
{
    return pxi_heap_resize (memory, (size_t)1 << (flags & FLAGS_LOG_ALIGNMENT), size,
                            flags & FLAG_ZEROS);
}

static void *allocate_by_flags (size_t size, int flags)
{
    return resize_by_flags (NULL, size, flags);
}

/* xallocx () may decline to resize a block, and then returns its size. */
static size_t keep_size (void *memory)
{
    if (!pxi_heap_room (memory))
        pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_FREE, .address = (uintptr_t)memory}, NULL);
    return pxi_heap_room (memory);
}

/* ---- mimalloc, whose resizes never free ------------------------------------------------------- */

static void *allocate_array (size_t n, size_t size)
{
    return allocate (product (n, size));
}

static void *allocate_cleared (size_t size)
{
    return pxi_heap_allocate_zeros (0, size);
}

static void *allocate_cleared_aligned (size_t size, size_t alignment)
{
    return pxi_heap_allocate_zeros (checked (alignment), size);
}

static void *allocate_zeros_aligned (size_t n, size_t size, size_t alignment)
{
    return allocate_cleared_aligned (product (n, size), alignment);
}

static void *resize_to_any (void *memory, size_t size)
{
    return pxi_heap_resize (memory, 0, size, false);
}

static void *resize_array (void *memory, size_t n, size_t size)
{
    return resize_to_any (memory, product (n, size));
}

static void *resize_aligned (void *memory, size_t size, size_t alignment)
{
    return pxi_heap_resize (memory, checked (alignment), size, false);
}

static void *resize_cleared (void *memory, size_t size)
{
    return pxi_heap_resize (memory, 0, size, true);
}

static void *resize_zeros (void *memory, size_t n, size_t size)
{
    return resize_cleared (memory, product (n, size));
}

static void *expand (void *memory, size_t size)
{
    return memory && size <= keep_size (memory) ? memory : NULL;
}

static char *copy_prefix (const char *text, size_t size_max)
{
    const size_t size = text ? strnlen (text, size_max) : 0;
    return text ? memcpy (allocate_cleared (size + 1), text, size) : NULL;
}

static char *copy_text (const char *text)
{
    return copy_prefix (text, text ? strlen (text) : 0);
}

/* ---- tbbmalloc, which has no aligned blocks of size 0 ----------------------------------------- */

static void *allocate_some_aligned (size_t size, size_t alignment)
{
    require (size);
    return new_aligned (size, alignment);
}

static void *resize_some_aligned (void *memory, size_t size, size_t alignment)
{
    require (size);
    return resize_aligned (memory, size, alignment);
}

/* ---- OpenBLAS --------------------------------------------------------------------------------- */

/* OpenBLAS packs operands into buffers of its own pool, and never reads what an earlier call has left there. Their size
 * is a build option: 128 MiB by default, of which calls use the beginning. An overrun hits the gap after a buffer. */
enum { BUFFER_SIZE = 256 << 20, BUFFERS_MAX = 32 };
#define BUFFER_STRIDE ((PXI_SANDBOX_END - POOL_ADDRESS) / BUFFERS_MAX)

static void *take_buffer (void)
{
    sandbox *self = SANDBOX;
    require (self->used_buffers != UINT32_MAX);
    const uint32_t index = (uint32_t)__builtin_ctz (~self->used_buffers);
    const uintptr_t address = POOL_ADDRESS + index * BUFFER_STRIDE;
    if (index == self->n_buffers)
        NEED (SYS_mmap, address, BUFFER_SIZE, PROT_READ | PROT_WRITE,
              MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED | MAP_NORESERVE, -1);
    self->n_buffers += index == self->n_buffers;
    self->used_buffers |= UINT32_C (1) << index;
    return (void *)address;
}

static void return_buffer (void *buffer)
{
    const uintptr_t index = ((uintptr_t)buffer - POOL_ADDRESS) / BUFFER_STRIDE;
    require (index < BUFFERS_MAX);
    SANDBOX->used_buffers &= ~(UINT32_C (1) << index);
}

/* Some builds wait for their threads without a system call. */
static void wait_for_threads (void)
{
    pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_CALL, .number = SYS_futex}, NULL);
}

/* ---- names ------------------------------------------------------------------------------------ */

/* clang-format off */
#define BY(name, function) {name, (void (*) (void))(function)}
#define FREE(name) BY (name, pxi_heap_release)
#define SIZE(name) BY (name, usable_size)
#define REFUSE(name) BY (name, refuse)
#define END {NULL, NULL}
#define NOTHROW "RKSt9nothrow_t"
#define ALIGNED "St11align_val_t"
#define NEW(rest, function) BY ("_Znwm" rest, function), BY ("_Znam" rest, function)
#define DELETE(rest) FREE ("_ZdlPv" rest), FREE ("_ZdaPv" rest)

/* A function that calls a standard one must not be listed, since the program may have a wrapper for that. One that only
 * jumps there may be listed: allocators.c skips it. */
static const pxi_replacement standard[] = {
    BY ("malloc", allocate), BY ("calloc", allocate_zeros), BY ("realloc", resize),
    BY ("memalign", allocate_aligned), BY ("aligned_alloc", allocate_aligned),
    BY ("posix_memalign", allocate_posix), BY ("valloc", allocate_pages), BY ("pvalloc", allocate_pages),
    FREE ("free"), SIZE ("malloc_usable_size"), END};

static const pxi_replacement glibc[] = {BY ("__cxa_thread_atexit_impl", forget_destructor), END};

static const pxi_replacement jemalloc[] = {
    BY ("mallocx", allocate_by_flags), BY ("rallocx", resize_by_flags), BY ("xallocx", keep_size),
    FREE ("dallocx"), FREE ("sdallocx"), FREE ("free_sized"), FREE ("free_aligned_sized"), SIZE ("sallocx"), END};

static const pxi_replacement jemalloc_operators[] = {
    NEW ("", allocate), NEW (NOTHROW, allocate),
    DELETE (""), DELETE ("m"), DELETE (NOTHROW), DELETE (ALIGNED), DELETE ("m" ALIGNED), DELETE (ALIGNED NOTHROW), END};

static const pxi_replacement tcmalloc[] = {
    BY ("malloc_skip_new_handler", allocate), BY ("new", allocate), BY ("newarray", allocate),
    BY ("new_nothrow", allocate), BY ("newarray_nothrow", allocate),
    BY ("new_aligned", new_aligned), BY ("newarray_aligned", new_aligned),
    BY ("new_aligned_nothrow", new_aligned), BY ("newarray_aligned_nothrow", new_aligned),
    FREE ("free_sized"), FREE ("free_aligned_sized"),
    FREE ("cfree"), FREE ("delete"), FREE ("deletearray"), FREE ("delete_sized"), FREE ("deletearray_sized"),
    FREE ("delete_nothrow"), FREE ("deletearray_nothrow"), FREE ("delete_aligned"), FREE ("deletearray_aligned"),
    FREE ("delete_sized_aligned"), FREE ("deletearray_sized_aligned"),
    FREE ("delete_aligned_nothrow"), FREE ("deletearray_aligned_nothrow"), SIZE ("malloc_size"), END};

static const pxi_replacement mimalloc[] = {
    BY ("malloc", allocate), BY ("malloc_small", allocate), BY ("mallocn", allocate_array),
    BY ("zalloc", allocate_cleared), BY ("zalloc_small", allocate_cleared), BY ("calloc", allocate_zeros),
    BY ("malloc_aligned", new_aligned), BY ("zalloc_aligned", allocate_cleared_aligned),
    BY ("calloc_aligned", allocate_zeros_aligned), BY ("posix_memalign", allocate_posix),
    BY ("memalign", allocate_aligned), BY ("aligned_alloc", allocate_aligned),
    BY ("valloc", allocate_pages), BY ("pvalloc", allocate_pages),
    BY ("realloc", resize_to_any), BY ("reallocf", resize_to_any), BY ("reallocn", resize_array),
    BY ("realloc_aligned", resize_aligned), BY ("rezalloc", resize_cleared), BY ("recalloc", resize_zeros),
    BY ("expand", expand), BY ("strdup", copy_text), BY ("strndup", copy_prefix),
    BY ("new", allocate), BY ("new_nothrow", allocate), BY ("new_n", allocate_array),
    BY ("new_aligned", new_aligned), BY ("new_aligned_nothrow", new_aligned),
    BY ("new_realloc", resize_to_any), BY ("new_reallocn", resize_array),
    FREE ("free"), FREE ("cfree"), FREE ("free_size"), FREE ("free_aligned"), FREE ("free_size_aligned"),
    BY ("reallocarray", resize_array), SIZE ("usable_size"), SIZE ("malloc_size"), SIZE ("malloc_usable_size"),
    REFUSE ("_expand"), REFUSE ("reallocarr"), REFUSE ("urealloc"), REFUSE ("ufree"), REFUSE ("realloc_aligned_at"),
    REFUSE ("rezalloc_aligned"), REFUSE ("rezalloc_aligned_at"), REFUSE ("recalloc_aligned"),
    REFUSE ("recalloc_aligned_at"), REFUSE ("heap_realloc"), REFUSE ("heap_reallocn"), REFUSE ("heap_reallocf"),
    REFUSE ("heap_rezalloc"), REFUSE ("heap_recalloc"), REFUSE ("heap_realloc_aligned"), REFUSE ("check_owned"),
    REFUSE ("is_in_heap_region"), END};

static const pxi_replacement mimalloc_overrides[] = {
    NEW ("", allocate), NEW (NOTHROW, allocate), NEW (ALIGNED, new_aligned), NEW (ALIGNED NOTHROW, new_aligned),
    DELETE (""), DELETE ("m"), DELETE (NOTHROW), DELETE (ALIGNED), DELETE ("m" ALIGNED), DELETE (ALIGNED NOTHROW),
    BY ("reallocarray", resize_array), END};

/* The proxy library and TBB's allocator classes call these. */
static const pxi_replacement tbbmalloc[] = {
    BY ("scalable_malloc", allocate), BY ("scalable_calloc", allocate_zeros), BY ("scalable_realloc", resize),
    BY ("scalable_posix_memalign", allocate_posix), BY ("scalable_aligned_malloc", allocate_some_aligned),
    BY ("scalable_aligned_realloc", resize_some_aligned), BY ("__TBB_malloc_safer_realloc", resize),
    FREE ("scalable_free"), FREE ("scalable_aligned_free"), FREE ("__TBB_malloc_safer_free"),
    SIZE ("scalable_msize"), SIZE ("__TBB_malloc_safer_msize"), END};

static const pxi_replacement openblas[] = {
    BY ("blas_memory_alloc", take_buffer), BY ("blas_memory_free", return_buffer),
    BY ("exec_blas_async", wait_for_threads), END};
/* clang-format on */

/* The standard functions of tcmalloc are aliases of its own. Those of jemalloc and mimalloc are in the same object file
 * as their marker, so a program that has the marker cannot have its own. The operators of jemalloc are in a second
 * object file. Its shared library does not export the marker of that file, but has no foreign code either. */
const pxi_known_allocator pxi_known_allocators[] = {
    {"gnu_get_libc_version", "", standard, "malloc_usable_size", NULL},
    {"gnu_get_libc_version", "", glibc, "malloc_usable_size", NULL},
    {"mallctlnametomib", "", standard, "malloc_usable_size", NULL},
    {"mallctlnametomib", "", jemalloc, "malloc_usable_size", NULL},
    {"mallctlnametomib", "", jemalloc_operators, "malloc_usable_size", "libjemalloc"},
    {"_ZL9handleOOMmb", "", jemalloc_operators, "malloc_usable_size", NULL},
    {"je_mallctlnametomib", "je_", standard, "je_malloc_usable_size", NULL},
    {"je_mallctlnametomib", "je_", jemalloc, "je_malloc_usable_size", NULL},
    {"tc_malloc_size", "tc_", standard, "tc_malloc_size", NULL},
    {"tc_malloc_size", "tc_", tcmalloc, "tc_malloc_size", NULL},
    {"mi_process_init", "mi_", mimalloc, "mi_usable_size", NULL},
    {"malloc_good_size", "", standard, "mi_usable_size", NULL},
    {"malloc_good_size", "", mimalloc_overrides, "mi_usable_size", NULL},
    {"scalable_allocation_mode", "", tbbmalloc, "scalable_msize", NULL},
    {"blas_memory_alloc", "", openblas, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
