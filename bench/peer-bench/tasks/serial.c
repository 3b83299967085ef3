#include "peer-bench/tasks/serial.h"

#include <stdlib.h>

/* xorshift64: the same values everywhere, in no order. */
void values_fill (uint64_t *values, uint64_t n)
{
    uint64_t x = UINT64_C (88172645463325252);
    for (uint64_t i = 0; i < n; i++) {
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        values[i] = x;
    }
}

static int by_value (const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

void values_sort (uint64_t *values, uint64_t n)
{
    qsort (values, n, sizeof *values, by_value);
}

uint64_t values_hash (const uint64_t *values, uint64_t n)
{
    uint64_t hash = n;
    for (uint64_t i = 0; i < n; i++)
        hash = (hash ^ values[i]) * UINT64_C (0x100000001b3);
    return hash;
}

/* The finalizer of splitmix64, as noise. */
static uint64_t noise (uint64_t row, uint64_t column)
{
    uint64_t z = (row << 32 | column) * UINT64_C (0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C (0xbf58476d1ce4e5b9);
    return z ^ z >> 27;
}

void wave_step (const wave_part *part, uint64_t *above, uint64_t *left)
{
    for (uint64_t i = 0; i < part->height; i++) {
        uint64_t between = above[0], before = left[i];
        above[0] = before;
        for (uint64_t j = 0; j < part->width; j++) {
            uint64_t point = 3 * above[j + 1] + 5 * before + 7 * between +
                             noise (part->row + i, part->column + j);
            between = above[j + 1];
            above[j + 1] = before = point;
        }
        left[i] = before;
    }
}

uint64_t wave_hash (uint64_t hash, const uint64_t *row, const uint64_t *column, uint64_t size)
{
    for (uint64_t i = 0; i < size; i++)
        hash = (hash ^ row[i]) * UINT64_C (0x100000001b3) + column[i];
    return hash;
}
