/* Time and random seeds from the host. The core is handed both, and never includes this file. */
#ifndef PXI_BASE_CLOCK_H
#define PXI_BASE_CLOCK_H

#include <stdint.h>
#include <time.h>

/* Monotonic nanoseconds; the clock of all deadlines. Stands still for nobody, jumps for nobody. */
uint64_t pxi_clock_ns (void);
/* Nanoseconds since 1970: for incarnations and for what people read; it may jump. */
uint64_t pxi_clock_unix_ns (void);
/* CPU time of the calling thread, and of the whole process. */
uint64_t pxi_clock_thread_ns (void);
uint64_t pxi_clock_process_ns (void);
/* 64 random bits of the system; not 0. */
uint64_t pxi_system_seed (void);

/* Return a time of these clocks, or a duration, as system calls take it. */
static inline struct timespec pxi_clock_timespec (uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / UINT64_C (1000000000)),
                             .tv_nsec = (long)(ns % UINT64_C (1000000000))};
}

#endif
