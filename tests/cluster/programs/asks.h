/* The input of the tasks in asks.c, and the bytes of their questions and answers. */
#ifndef TESTS_CLUSTER_ASKS_H
#define TESTS_CLUSTER_ASKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { ASK_MANY = 2, ASK_STRIDE = 251 };

/* A question that is large enough begins with its order. */
typedef struct ask_order {
    uint64_t question_size, answer_size;
    uint64_t seed; /* of the question; that of the answer is one more */
    uint64_t n;    /* questions */
    uint64_t depth;
} ask_order;

static inline unsigned char ask_byte (uint64_t seed, size_t i)
{
    return (unsigned char)(i * 31 + (i >> 12) + (i >> 20) + seed);
}

static inline void ask_fill (unsigned char *bytes, size_t size, uint64_t seed)
{
    for (size_t i = 0; i < size; i++)
        bytes[i] = ask_byte (seed, i);
}

/* Check a sample of the bytes from `first` on, and the last one. */
static inline bool ask_is_filled (const unsigned char *bytes, size_t size, uint64_t seed,
                                  size_t first)
{
    for (size_t i = first; i < size; i += ASK_STRIDE) {
        if (bytes[i] != ask_byte (seed, i))
            return false;
    }
    return size <= first || bytes[size - 1] == ask_byte (seed, size - 1);
}

#endif
