/* The start times of a periodic job. All times are seconds of Unix time.
 *
 * Schedules are sent to peers and stored in journals. Version 1 of their encoding, little-endian:
 *     u64 limit_ns | u32 first_s | u32 period_s | for each change: u32 at_s | i32 shift_s
 * The version is stored beside these bytes (agent/spec.h). */
#ifndef PXI_BASE_SCHEDULE_H
#define PXI_BASE_SCHEDULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PXI_CLOCK_CHANGES_MAX = 20 }; /* ten years of daylight saving time */
enum { PXI_SCHEDULE_VERSION = 1, PXI_SCHEDULE_SIZE_MAX = 16 + 8 * PXI_CLOCK_CHANGES_MAX };
#define PXI_PERIOD_MAX_NS (UINT64_C (1000000000) * 86400 * 366)

/* It lists the changes of the clocks, so hosts need no time zone database. */
typedef struct pxi_schedule {
    uint64_t limit_ns; /* time that each occurrence has; 0 = any */
    uint32_t first_s, period_s;
    /* Changes of the submitter's clocks: from `at_s` on, they are `shift_s` ahead of what they were at `first_s`. */
    struct {
        uint32_t at_s;
        int32_t shift_s;
    } changes[PXI_CLOCK_CHANGES_MAX];
    uint32_t n_changes;
} pxi_schedule;

/* A period of whole days follows the local time of this process; any other one is a fixed interval. */
pxi_schedule pxi_schedule_make (uint32_t first_s, uint32_t period_s);
/* Return the first start after `after_s`; 0 = it is beyond the year 2106. If clocks skip the time of day, the job
 * starts as much later as they have jumped. If they show it twice, it starts the first time. */
uint32_t pxi_schedule_next (const pxi_schedule *schedule, uint64_t after_s);
/* Write the encoding of PXI_SCHEDULE_VERSION, and return its size. */
size_t pxi_schedule_encode (const pxi_schedule *schedule, uint8_t to[PXI_SCHEDULE_SIZE_MAX]);
/* Return false if the bytes are malformed. */
bool pxi_schedule_decode (const uint8_t *bytes, size_t size, pxi_schedule *schedule);

#endif
