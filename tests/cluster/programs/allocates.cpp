/* Loops whose items use an allocator: allocates CASE. The program prints a checksum, and the number of remote items to
 * standard error. The functions of each allocator are weak, so one object file serves for all of them.
 * With -DCOUNT_NEW, -DCOUNT_MALLOC or -DCOUNT_FREE, the program has a wrapper that counts. */
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <malloc.h>
#include <map>
#include <new>
#include <peerexec/peerexec.h>
#include <string>
#include <unistd.h>

#ifndef __cpp_sized_deallocation /* clang declares these only on request */
void operator delete (void *, size_t) noexcept;
void operator delete[] (void *, size_t) noexcept;
void operator delete (void *, size_t, std::align_val_t) noexcept;
void operator delete[] (void *, size_t, std::align_val_t) noexcept;
#endif

#define WEAK extern "C" __attribute__ ((weak))
WEAK void *mallocx (size_t, int);
WEAK void *rallocx (void *, size_t, int);
WEAK size_t xallocx (void *, size_t, size_t, int);
WEAK size_t sallocx (const void *, int);
WEAK size_t nallocx (size_t, int);
WEAK void dallocx (void *, int);
WEAK void sdallocx (void *, size_t, int);
WEAK void *tc_malloc (size_t);
WEAK void *tc_new (size_t);
WEAK void *tc_memalign (size_t, size_t);
WEAK size_t tc_malloc_size (void *);
WEAK void tc_free_sized (void *, size_t);
WEAK void tc_delete (void *);
WEAK int MallocHook_AddNewHook (void (*) (const void *, size_t));
WEAK void *mi_zalloc (size_t);
WEAK void *mi_rezalloc (void *, size_t);
WEAK void *mi_realloc (void *, size_t);
WEAK void *mi_malloc_aligned (size_t, size_t);
WEAK void *mi_realloc_aligned (void *, size_t, size_t);
WEAK void *mi_new_n (size_t, size_t);
WEAK char *mi_strdup (const char *);
WEAK size_t mi_malloc_size (const void *);
WEAK bool mi_is_in_heap_region (const void *);
WEAK void mi_free (void *);
WEAK void mi_free_size (void *, size_t);
WEAK void *scalable_calloc (size_t, size_t);
WEAK void *scalable_realloc (void *, size_t);
WEAK void *scalable_aligned_malloc (size_t, size_t);
WEAK size_t scalable_msize (void *);
WEAK void scalable_free (void *);
WEAK void scalable_aligned_free (void *);

enum { ITEMS = 12 };
static struct {
    uint64_t value;
    pid_t process;
} results[ITEMS];
static void *old_blocks[ITEMS];
static thread_local bool is_in_item;
static std::atomic<long> n_counted;

#ifdef COUNT_NEW
void *operator new (size_t size)
{
    n_counted += is_in_item;
    return malloc (size);
}

void operator delete (void *memory) noexcept
{
    free (memory);
}

void operator delete (void *memory, size_t) noexcept
{
    free (memory);
}
#endif

#ifdef COUNT_MALLOC
extern "C" void *malloc (size_t size) noexcept
{
    static void *(*next) (size_t);
    if (!next)
        next = reinterpret_cast<void *(*)(size_t)> (dlsym (RTLD_NEXT, "malloc"));
    n_counted += is_in_item;
    return next (size);
}
#endif

#ifdef COUNT_FREE
extern "C" void free (void *memory) noexcept
{
    static void (*next) (void *);
    if (!next)
        next = reinterpret_cast<void (*) (void *)> (dlsym (RTLD_NEXT, "free"));
    n_counted += is_in_item;
    next (memory);
}
#endif

static void check (bool is_true)
{
    if (!is_true)
        abort ();
}

static void *filled (void *memory, size_t size, size_t alignment = 8)
{
    check (memory && reinterpret_cast<uintptr_t> (memory) % alignment == 0);
    return memset (memory, 7, size);
}

static uint64_t sum (const void *memory, size_t size)
{
    uint64_t total = 0;
    for (size_t i = 0; i < size; i++)
        total += static_cast<const uint8_t *> (memory)[i];
    return total;
}

static uint64_t use_c (size_t n)
{
    void *block = filled (malloc (n), n), *aligned = nullptr;
    check (malloc_usable_size (block) >= n && malloc_usable_size (nullptr) == 0);
    filled (block, malloc_usable_size (block));
    block = realloc (block, 50 * n);
    uint64_t total = sum (block, n);
    free (block);
    block = calloc (50, n);
    total += sum (block, 50 * n);
    free (block);
    check (posix_memalign (&aligned, 256, n) == 0);
    free (filled (aligned, n, 256));
    free (filled (aligned_alloc (64, 64 * n), 64 * n, 64));
    free (filled (memalign (4096, n), n, 4096));
    free (filled (valloc (n), n, 4096));
    free (filled (reallocarray (nullptr, n, 40000), n));
    free (strdup ("text"));
    return total;
}

static uint64_t use_operators (size_t n)
{
    const std::align_val_t line{128};
    ::operator delete (filled (::operator new (n), n));
    ::operator delete[] (filled (::operator new[] (n), n));
    ::operator delete (filled (::operator new (n), n), n);
    ::operator delete[] (filled (::operator new[] (n), n), n);
    ::operator delete (filled (::operator new (n, std::nothrow), n), std::nothrow);
    ::operator delete[] (filled (::operator new[] (n, std::nothrow), n), std::nothrow);
    n *= 128;
    ::operator delete (filled (::operator new (n, line), n, 128), line);
    ::operator delete[] (filled (::operator new[] (n, line), n, 128), line);
    ::operator delete (filled (::operator new (n, line), n, 128), n, line);
    ::operator delete[] (filled (::operator new[] (n, line), n, 128), n, line);
    ::operator delete (filled (::operator new (n, line, std::nothrow), n, 128), line, std::nothrow);
    ::operator delete[] (filled (::operator new[] (n, line, std::nothrow), n, 128), line,
                         std::nothrow);
    std::map<size_t, std::string> texts;
    for (size_t i = 0; i < 100; i++)
        texts[i * n % 37].append (i, 'x');
    try {
        throw texts.begin ()->second;
    } catch (const std::string &text) {
        return text.size ();
    }
}

static uint64_t use_jemalloc (size_t n)
{
    enum { ALIGN_256 = 8, ZEROS = 0x40 };
    void *block = filled (mallocx (n, ALIGN_256 | ZEROS), n, 256);
    block = rallocx (block, 30 * n, ZEROS);
    check (xallocx (block, 30 * n, 0, 0) >= 30 * n);
    uint64_t total = sum (block, 30 * n);
    sdallocx (block, 30 * n, 0);
    block = mallocx (n, 0);
    check (sallocx (block, 0) == nallocx (n, 0));
    dallocx (block, 0);
    return total;
}

static uint64_t use_tcmalloc (size_t n)
{
    void *block = filled (tc_malloc (n), n);
    check (tc_malloc_size (block) >= n);
    tc_free_sized (block, n);
    tc_delete (filled (tc_new (n), n));
    free (filled (tc_memalign (512, n), n, 512));
    return 1;
}

static uint64_t use_mimalloc (size_t n)
{
    void *block = mi_rezalloc (filled (mi_zalloc (n), n), 30 * n);
    const uint64_t total = sum (block, 30 * n);
    check (mi_malloc_size (block) >= 30 * n);
    mi_free (filled (mi_realloc (block, 0), 0));
    mi_free (filled (mi_realloc_aligned (mi_malloc_aligned (n, 512), 9 * n, 512), 9 * n, 512));
    mi_free_size (filled (mi_new_n (n, 8), 8 * n), 8 * n);
    mi_free (mi_strdup ("text"));
    return total;
}

static uint64_t use_tbbmalloc (size_t n)
{
    void *block = scalable_realloc (scalable_calloc (n, 2), 30 * n);
    const uint64_t total = sum (block, 2 * n) + (scalable_msize (block) >= 30 * n);
    scalable_free (block);
    scalable_aligned_free (filled (scalable_aligned_malloc (n, 512), n, 512));
    return total;
}

static uint64_t use_all (size_t i)
{
    const size_t n = 100 + 333 * i;
    return use_c (n) + use_operators (n) + (mallocx ? use_jemalloc (n) : 0) +
           (tc_malloc ? use_tcmalloc (n) : 0) + (mi_zalloc ? use_mimalloc (n) : 0) +
           (scalable_free ? use_tbbmalloc (n) : 0);
}

/* The size of a block depends on the heap's history, so it is compared within one run. */
static size_t old_sizes[ITEMS];

static uint64_t measure_old (size_t i)
{
    return (malloc_usable_size (old_blocks[i]) == old_sizes[i]) +
           (malloc_usable_size (old_blocks[0]) == old_sizes[0]);
}

static uint64_t free_old (size_t i)
{
    free (old_blocks[i]);
    return 1;
}

static uint64_t misalign (size_t i)
{
    void *block = aligned_alloc (48 + 96 * i, 96);
    free (block);
    return block != nullptr;
}

static uint64_t ask_owner (size_t i)
{
    void *block = malloc (i + 1);
    const bool is_known = mi_is_in_heap_region (block);
    free (block);
    return is_known;
}

static uint64_t only_delete (size_t i)
{
    ::operator delete (::operator new (i + 1));
    return 1;
}

static uint64_t (*chosen) (size_t);

static void item (size_t i, void *)
{
    is_in_item = true;
    results[i] = {chosen (i), getpid ()};
    is_in_item = false;
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const std::string name = argv[1];
    chosen = name == "old_size"   ? measure_old
             : name == "old_free" ? free_old
             : name == "owner"    ? ask_owner
             : name == "delete"   ? only_delete
             : name == "invalid"  ? misalign
                                  : use_all;
    free (valloc (1)); /* the first call initializes a variable of tbbmalloc_proxy */
    if (name == "hook")
        MallocHook_AddNewHook ([] (const void *, size_t) { n_counted += is_in_item; });
    for (size_t i = 0; i < ITEMS; i++) {
        old_blocks[i] = malloc (size_t{5} << 2 * i);
        old_sizes[i] = malloc_usable_size (old_blocks[i]);
    }
    PX_TRY (px_parallel_for (0, ITEMS, item, nullptr, PX_WRITES (results)));
    uint64_t total = 0;
    int n_remote = 0;
    for (const auto &result : results) {
        total = 31 * total + result.value;
        n_remote += result.process != getpid ();
    }
    printf ("checksum %lu, counted %ld\n", static_cast<unsigned long> (total), n_counted.load ());
    fprintf (stderr, "remote %d\n", n_remote);
}
