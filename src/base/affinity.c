/* libgomp pins the main thread in its constructor, which may run before one of ours. The resolver of an indirect
 * function runs earlier, while the dynamic linker relocates this file, in the static library too. No other library can
 * be called at that time, not even a sanitizer's. */
#include "base/affinity.h"

#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#ifdef __clang__
#define UNINSTRUMENTED __attribute__ ((disable_sanitizer_instrumentation, no_sanitize ("all")))
#else
#define UNINSTRUMENTED __attribute__ ((no_sanitize ("address", "thread", "undefined")))
#endif

static pxi_affinity at_start; /* written once, before any thread can read it */

static void nothing (void)
{
}

typedef void nothing_fn (void);

UNINSTRUMENTED __attribute__ ((used)) static nothing_fn *record_start (void)
{
#if defined(__x86_64__)
    long number = SYS_sched_getaffinity;
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(0L), "S"(sizeof at_start), "d"(&at_start)
                     : "rcx", "r11", "memory");
#elif defined(__aarch64__)
    __asm__ volatile("mov x0, #0\n mov x1, %1\n mov x2, %2\n mov x8, %0\n svc #0"
                     :
                     : "i"(SYS_sched_getaffinity), "r"(sizeof at_start), "r"(&at_start)
                     : "x0", "x1", "x2", "x8", "memory");
#endif
    return nothing;
}

/* The call in pxi_affinity_widen () makes the linker keep it. */
__attribute__ ((ifunc ("record_start"), visibility ("hidden"))) void pxi_affinity_recorded (void);

pxi_affinity pxi_affinity_now (void)
{
    pxi_affinity now = {0};
    sched_getaffinity (0, sizeof now, now.sets);
    return now;
}

/* Only an OpenMP runtime pins a thread behind the program's back. */
static bool may_be_bound (void)
{
    return getenv ("OMP_PROC_BIND") || getenv ("OMP_PLACES") || getenv ("GOMP_CPU_AFFINITY") ||
           getenv ("KMP_AFFINITY");
}

/* A thread with other CPUs than at the start was moved on purpose, for example by `taskset -p`. The kernel keeps any
 * affinity within the cpuset. */
pxi_affinity pxi_affinity_widen (void)
{
    const pxi_affinity before = pxi_affinity_now ();
    pxi_affinity both;
    pxi_affinity_recorded ();
    CPU_AND_S (sizeof both, both.sets, before.sets, at_start.sets);
    if (may_be_bound () && memcmp (&both, &before, sizeof both) == 0)
        pxi_affinity_restore (&at_start);
    return before;
}

/* An affinity that was never set follows a cpuset that grows, so it is set only if it differs. */
void pxi_affinity_restore (const pxi_affinity *before)
{
    const pxi_affinity now = pxi_affinity_now ();
    if (memcmp (&now, before, sizeof now) != 0)
        sched_setaffinity (0, sizeof *before, before->sets);
}
