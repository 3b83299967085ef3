/* Readings of the submitter's kernel at the time of a snapshot, from which a sandbox answers system calls. */
#ifndef PXI_SNAPSHOT_ORIGIN_H
#define PXI_SNAPSHOT_ORIGIN_H

#include <stdint.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/times.h>
#include <time.h>

enum { PXI_CLOCKS = CLOCK_TAI + 1 };

typedef struct pxi_origin {
    struct pxi_origin_clock {
        struct timespec time, resolution; /* no resolution = items may not read this clock */
    } clocks[PXI_CLOCKS];
    struct rusage own_usage, thread_usage, child_usage;
    struct tms times;
    clock_t ticks; /* the result of times () */
    struct timezone zone;
    uint64_t signal_mask, gs_base;
    unsigned cpu, node;
} pxi_origin;

/* Fill the fields, in the thread that has called the loop. */
void pxi_origin_read (pxi_origin *origin);

#endif
