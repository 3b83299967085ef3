/* This makes the system calls itself, because the program may have replaced the C library's functions, and would then
 * apply its changes twice. */
#include "snapshot/origin.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <asm/prctl.h>
#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

/* A sandbox advances the other clocks as much as the monotonic one has advanced. That one is read last, so that no
 * clock runs ahead there. The alarm clocks are missing, since they depend on the host's hardware. */
static void read_clocks (pxi_origin *origin)
{
    static const clockid_t ids[] = {CLOCK_PROCESS_CPUTIME_ID,
                                    CLOCK_THREAD_CPUTIME_ID,
                                    CLOCK_REALTIME,
                                    CLOCK_REALTIME_COARSE,
                                    CLOCK_TAI,
                                    CLOCK_BOOTTIME,
                                    CLOCK_MONOTONIC_RAW,
                                    CLOCK_MONOTONIC_COARSE,
                                    CLOCK_MONOTONIC};
    for (const clockid_t *id = ids; id < ids + sizeof ids / sizeof *ids; id++) {
        if (syscall (SYS_clock_gettime, *id, &origin->clocks[*id].time) == 0)
            syscall (SYS_clock_getres, *id, &origin->clocks[*id].resolution);
    }
}

void pxi_origin_read (pxi_origin *origin)
{
    *origin = (pxi_origin){0};
    syscall (SYS_getrusage, RUSAGE_SELF, &origin->own_usage);
    syscall (SYS_getrusage, RUSAGE_THREAD, &origin->thread_usage);
    syscall (SYS_getrusage, RUSAGE_CHILDREN, &origin->child_usage);
    syscall (SYS_gettimeofday, NULL, &origin->zone);
    syscall (SYS_rt_sigprocmask, SIG_BLOCK, NULL, &origin->signal_mask, sizeof origin->signal_mask);
    syscall (SYS_arch_prctl, ARCH_GET_GS, &origin->gs_base);
    syscall (SYS_getcpu, &origin->cpu, &origin->node, NULL);
    origin->ticks = syscall (SYS_times, &origin->times);
    read_clocks (origin);
}

#endif
