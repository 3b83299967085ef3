/* Bounds of numbers that count something: times, sizes, subtasks. */
#ifndef PXI_BASE_NUMBER_H
#define PXI_BASE_NUMBER_H

#include <stdint.h>

static inline uint64_t pxi_min (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t pxi_max (uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Return a / b, rounded up. */
static inline uint64_t pxi_ceil (uint64_t a, uint64_t b)
{
    return a / b + (a % b != 0);
}

/* Return by how much `a` is above `b`; 0 = it is not. */
static inline uint64_t pxi_above (uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

#endif
