/* Inputs of the tasks in work.c. */
#ifndef TESTS_CLUSTER_WORK_H
#define TESTS_CLUSTER_WORK_H

#include <stdint.h>

typedef struct work_tree {
    uint32_t depth, fan;
    uint64_t hold_ns;
} work_tree;

/* A tree that crashes at one of its nodes: the children of node n are fan n + 1, fan n + 2, ... */
typedef struct work_trap {
    work_tree tree;
    uint64_t node, trap;
} work_trap;

enum {
    WORK_ECHO,
    WORK_FAIL,
    WORK_SEGV,
    WORK_DIE,
    WORK_OVERFLOW,
    WORK_BYTES,
    WORK_WAIT,
    WORK_DEAF,
    WORK_NAP,
    WORK_LEAVE,
    WORK_HOLD,
    WORK_LATE,
    WORK_CLAIM,
};

typedef struct work_many {
    uint32_t kind, count;
    int32_t number; /* branch number */
    uint32_t reserved;
} work_many; /* followed by the input of each */

/* A loop whose chunks all read `size` shared bytes; with `levels` each opens such a loop of 2 itself. */
typedef struct work_sums {
    uint64_t chunks, size, levels, hold_ns;
} work_sums;

/* A search whose best solution is found by one task of two. */
typedef struct work_search {
    char path[64]; /* of a file that the finder makes, to be killed then; "" = nobody is */
} work_search;

/* 160 requests, 16 of them different, whose sum is WORK_RECURRENCE. */
typedef struct work_recurrence {
    uint64_t salt;    /* jobs with different ones share no results */
    uint64_t hold_ns; /* that each evaluation takes */
} work_recurrence;

enum { WORK_RECURRENCE = 265 };

/* Hold the slot of the task that calls it, without using the processor: tests run side by side. */
void work_hold (uint64_t duration_ns);

/* Return how many requests were evaluated in this process since the last call. */
uint64_t work_evaluations (void);

/* Task `at` of a circle of `length` asks for the next one. */
typedef struct work_circle {
    uint64_t at, length;
    uint64_t hold_ns; /* that each takes */
} work_circle;

enum { WORK_PRINTS_MAX = 200 }; /* subtasks of work.print_all */

/* Byte `i` of them. */
static inline unsigned char work_shared_byte (uint64_t i)
{
    return (unsigned char)(i * 31 + (i >> 8));
}

#endif
