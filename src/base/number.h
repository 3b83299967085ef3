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

/* Return a + b, or 0 if that is negative. */
static inline uint64_t pxi_add_signed (uint64_t a, int64_t b)
{
    return b < 0 ? pxi_above (a, -(uint64_t)b) : a + (uint64_t)b;
}

#endif
