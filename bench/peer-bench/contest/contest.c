#include "peer-bench/contest/contest.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A test with its arguments read. */
typedef struct entry {
    uint64_t n;
    uts_tree tree;
    uts_node root;
    queens_board board;
} entry_t;

static uint64_t fib (const entry_t *entry)
{
    return contest_fib (entry->n);
}

static uint64_t uts (const entry_t *entry)
{
    return 1 + contest_uts (&entry->tree, &entry->root);
}

static uint64_t sum (const entry_t *entry)
{
    return contest_sum (entry->n);
}

static uint64_t queens (const entry_t *entry)
{
    return contest_queens (&entry->board);
}

static bool read_number (const char *words, entry_t *entry)
{
    char *end;
    entry->n = strtoull (words, &end, 10);
    return end != words && !*end;
}

static bool read_tree (const char *words, entry_t *entry)
{
    uts_options options;
    char why[EXAMPLE_WHY_SIZE];
    if (example_parse (&contest_uts_program, words, strlen (words), &options, why) < 0)
        return false;
    entry->tree = uts_tree_of (&options);
    uts_root (&entry->tree, &entry->root);
    return true;
}

static bool read_board (const char *words, entry_t *entry)
{
    queens_options options;
    char why[EXAMPLE_WHY_SIZE];
    if (example_parse (&contest_queens_program, words, strlen (words), &options, why) < 0)
        return false;
    queens_start (&options, &entry->board);
    return true;
}

static const struct test {
    const char *name;
    bool (*read) (const char *words, entry_t *entry);
    uint64_t (*run) (const entry_t *entry);
    long rest_ns;
} tests[] = {
    {"fib", read_number, fib, 0},      {"uts", read_tree, uts, 0},
    {"sum", read_number, sum, 0},      {"rested", read_number, sum, CONTEST_REST_NS},
    {"queens", read_board, queens, 0},
};

static uint64_t now_ns (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

bool contest_run (const char *name, const char *words, contest_answer *answer)
{
    entry_t entry = {0};
    const struct test *test = tests;
    while (test < tests + sizeof tests / sizeof *tests && strcmp (test->name, name) != 0)
        test++;
    if (test == tests + sizeof tests / sizeof *tests || !test->read (words, &entry))
        return false;
    test->run (&entry);
    if (test->rest_ns)
        nanosleep (&(struct timespec){.tv_nsec = test->rest_ns}, NULL);
    uint64_t began_ns = now_ns ();
    answer->value = test->run (&entry);
    answer->duration_ns = now_ns () - began_ns;
    return true;
}
