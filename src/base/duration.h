/* Durations as people read them. The dashboard has the same rule in common/http/page/tools.js. */
#ifndef PXI_BASE_DURATION_H
#define PXI_BASE_DURATION_H

#include <stdint.h>

enum { PXI_DURATION_SIZE = 32 };

/* Write a duration in the largest unit of which it has at least two, with a decimal below ten: "250 ms", "1.5 s",
 * "90 s", "14 min", "2.5 h", "12 d". Return `text`. */
const char *pxi_duration_print (uint64_t ms, char text[PXI_DURATION_SIZE]);

/* The same in whole seconds, for a time that is still growing. */
static inline const char *pxi_duration_print_age (uint64_t ms, char text[PXI_DURATION_SIZE])
{
    return pxi_duration_print ((ms / 1000 + (ms % 1000 >= 500)) * 1000, text);
}

#endif
