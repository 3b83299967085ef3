#include "fuzz.h"

#include <stdlib.h>

/* The corpus drifts away from valid inputs. Samples with one flipped bit keep reaching the last checks. */
size_t LLVMFuzzerCustomMutator (uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    enum { ONE_IN = 8 };
    size_t fresh =
        size <= 1 || seed % ONE_IN == 0 ? fuzz_sample (seed / ONE_IN, data, size_max) : 0;
    if (!fresh)
        return LLVMFuzzerMutate (data, size, size_max);
    if (rand_r (&seed) % ONE_IN) {
        size_t bit = (size_t)rand_r (&seed) % (8 * fresh);
        data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    return fresh;
}
