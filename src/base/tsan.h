/* Annotations for programs that are built with ThreadSanitizer and use the normal build of this library.
 *
 * ThreadSanitizer then sees the library's locks and its calls of memcpy () and free (), but not its atomic operations.
 * So wherever an atomic operation hands memory to another thread, the sender calls pxi_tsan_release () before it, and
 * the receiver pxi_tsan_acquire () after it. The references are weak: without the sanitizer, each is one test.
 *
 * A library that is itself built with ThreadSanitizer has no annotations, because they would hide its own races. */
#ifndef PXI_BASE_TSAN_H
#define PXI_BASE_TSAN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#if defined(__SANITIZE_THREAD__)
#define PXI_WITH_TSAN 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define PXI_WITH_TSAN 1
#endif
#endif

/* NOLINTBEGIN(bugprone-reserved-identifier): the interface of the sanitizer's runtime */
void __tsan_acquire (void *address) __attribute__ ((weak));
void __tsan_release (void *address) __attribute__ ((weak));
void *__tsan_get_current_fiber (void) __attribute__ ((weak));
void *__tsan_create_fiber (unsigned flags) __attribute__ ((weak));
void __tsan_destroy_fiber (void *fiber) __attribute__ ((weak));
void __tsan_switch_to_fiber (void *fiber, unsigned flags) __attribute__ ((weak));
/* NOLINTEND(bugprone-reserved-identifier) */
void AnnotateIgnoreWritesBegin (const char *file, int line) __attribute__ ((weak));
void AnnotateIgnoreWritesEnd (const char *file, int line) __attribute__ ((weak));

/* Return whether the process has ThreadSanitizer, and this library is not instrumented. */
static inline bool pxi_tsan_needs_annotations (void)
{
#ifdef PXI_WITH_TSAN
    return false;
#else
    return __builtin_expect (__tsan_acquire != NULL, 0);
#endif
}

static inline void pxi_tsan_release (const volatile void *address)
{
    if (pxi_tsan_needs_annotations ())
        __tsan_release ((void *)address);
}

static inline void pxi_tsan_acquire (const volatile void *address)
{
    if (pxi_tsan_needs_annotations ())
        __tsan_acquire ((void *)address);
}

/* Decrement a reference count. Return true if that was the last reference. */
static inline bool pxi_tsan_drop_last (atomic_uint *count)
{
    pxi_tsan_release (count);
    if (atomic_fetch_sub (count, 1) > 1)
        return false;
    pxi_tsan_acquire (count);
    return true;
}

/* Between these calls, reads and writes of the calling thread are not checked, except on the stacks of tasks. They are
 * for the library's own threads, which also exchange memory with ZeroMQ's. */
static inline void pxi_tsan_ignore_begin (void)
{
    if (pxi_tsan_needs_annotations ())
        AnnotateIgnoreWritesBegin (__FILE__, __LINE__);
}

static inline void pxi_tsan_ignore_end (void)
{
    if (pxi_tsan_needs_annotations ())
        AnnotateIgnoreWritesEnd (__FILE__, __LINE__);
}

#endif
