/* Requests to valgrind, which do nothing without it. They do not use its headers, because users run valgrind on a
 * library that was built without them. */
#ifndef PXI_SNAPSHOT_MEMCHECK_H
#define PXI_SNAPSHOT_MEMCHECK_H

#include "snapshot/format.h"

static inline uintptr_t pxi_memcheck_request (uintptr_t code, uintptr_t first, uintptr_t second)
{
    uintptr_t result = 0;
#if defined(__x86_64__)
    const uintptr_t words[6] = {code, first, second};
    __asm__ volatile("rolq $3, %%rdi; rolq $13, %%rdi; rolq $61, %%rdi; rolq $51, %%rdi;"
                     "xchgq %%rbx, %%rbx"
                     : "+d"(result)
                     : "a"(words)
                     : "cc", "memory");
#endif
    return result;
}

static inline bool pxi_memcheck_is_running (void)
{
    enum { RUNNING_ON_VALGRIND = 0x1001 };
    return pxi_memcheck_request (RUNNING_ON_VALGRIND, 0, 0) != 0;
}

/* Stop or resume the reports of errors in this thread. */
static inline void pxi_memcheck_mute (bool is_muted)
{
    enum { CHANGE_ERROR_DISABLEMENT = 0x1801 };
    pxi_memcheck_request (CHANGE_ERROR_DISABLEMENT, is_muted ? 1 : UINTPTR_MAX, 0);
}

/* Count memory as initialized. */
static inline void pxi_memcheck_define (pxi_extent bytes)
{
    enum { MAKE_DEFINED_IF_ADDRESSABLE = 'M' << 24 | 'C' << 16 | 11 };
    pxi_memcheck_request (MAKE_DEFINED_IF_ADDRESSABLE, bytes.begin, bytes.end - bytes.begin);
}

#endif
