/* The tests of `peer-bench rivals`: the same work for several runtimes, each time as that runtime's users would write
 * it. Their kernels are shared, so that only the runtimes differ.
 *
 * serial.c is part of peer-bench. The others are programs of their own, main.c with one runtime's file, because they
 * are built only where their runtime is installed. */
#ifndef BENCH_PEER_BENCH_CONTEST_CONTEST_H
#define BENCH_PEER_BENCH_CONTEST_CONTEST_H

#include <stdbool.h>
#include <stdint.h>

#include "queens/kernel.h"
#include "uts/kernel.h"

/* The tables of options of the examples, which each define an `example`: renamed by meson.build. */
extern const example_program contest_uts_program, contest_queens_program;

typedef struct contest_answer {
    uint64_t duration_ns, value;
} contest_answer;

enum {
    CONTEST_REST_NS = 50000000
}; /* before the second run of `rested`: all threads fall asleep */

/* Run a test twice, and measure the second run: the first one starts threads and touches memory. `words` are its
 * arguments. False: there is no such test, or it has no such arguments. */
bool contest_run (const char *test, const char *words, contest_answer *answer);

/* ---- what each runtime's file defines --------------------------------------------------------- */

/* Use so many threads, the caller's included. */
void contest_begin (uint32_t n_threads);
/* The Fibonacci number, with a task for one of the two calls at every level. */
uint64_t contest_fib (uint64_t n);
/* How many nodes a tree has below its root, with a task for every node that has children. */
uint64_t contest_uts (const uts_tree *tree, const uts_node *root);
/* The sum of contest_mix () over all numbers below n: a plain parallel loop. */
uint64_t contest_sum (uint64_t n);
/* The solutions of a board, with a task for every queen of the first rows. */
uint64_t contest_queens (const queens_board *board);

/* Work of a nanosecond: the finalizer of splitmix64. */
static inline uint64_t contest_mix (uint64_t i)
{
    i = (i ^ i >> 30) * UINT64_C (0xbf58476d1ce4e5b9);
    i = (i ^ i >> 27) * UINT64_C (0x94d049bb133111eb);
    return i ^ i >> 31;
}

/* Most nodes have fewer children. Those of others are made in several steps. */
enum { CONTEST_LITTER = 16 };

#endif
