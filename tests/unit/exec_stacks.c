/* Stacks of tasks: how far apart they lie, how large they are under which limits, and what a pool does that can have
 * no more of them. */
#include <criterion/criterion.h>
#include <peerexec/branch.h>
#include <peerexec/device.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "emulated.h"
#include "exec/stacks.h"
#include "exec/state.h"
#include "exec_rig.h"

/* ---- a pool that can have few ------------------------------------------------------------------- */

enum { ANY_NUMBER = -1 };
static int stacks_max = ANY_NUMBER;

pxi_stack *__real_pxi_stacks_new (pxi_stacks *stacks);
pxi_stack *__wrap_pxi_stacks_new (pxi_stacks *stacks);

pxi_stack *__wrap_pxi_stacks_new (pxi_stacks *stacks)
{
    bool none = stacks_max != ANY_NUMBER && (int)atomic_load (&stacks->n) >= stacks_max;
    return none ? NULL : __real_pxi_stacks_new (stacks);
}

/* The tasks go on in other threads before they wait for their subtasks, which stay where they were pushed. Each returns
 * the number of leaves below it. */
static px_err move (px_task *task)
{
    return px_task_sleep (task, 1000);
}

static px_err tree (px_task *task, const void *input, size_t input_size)
{
    uint64_t depth = number_in (input), below = depth - 1, leaves = 1;
    px_branch branch;
    px_outcome outcome;
    if (!depth)
        return px_task_return (task, &leaves, sizeof leaves);
    px_err err = px_branch_open (task, "test.tree", NULL, &branch);
    for (int i = 0; i < 3 && err == PX_OK; i++)
        err = px_branch_add (branch, tree, &below, sizeof below);
    if (err == PX_OK)
        err = move (task);
    for (leaves = 0; err == PX_OK && (err = px_branch_next (branch, NULL, &outcome)) == PX_OK;)
        leaves += number_in (outcome.bytes);
    return err != PX_EEND ? err : px_task_return (task, &leaves, sizeof leaves);
}

PX_TYPED_TASK (pair, uint64_t, uint64_t)

static px_err pair (px_task *task, const uint64_t *depth, uint64_t *leaves)
{
    uint64_t below = *depth - 1, more;
    px_subtask first, second;
    if (!*depth)
        return *leaves = 1, PX_OK;
    px_err err = px_spawn (task, &pair_task, &below, &first);
    if (err == PX_OK)
        err = px_spawn (task, &pair_task, &below, &second);
    if (err == PX_OK)
        err = move (task);
    if (err == PX_OK)
        err = px_sync (task, &second, leaves);
    if (err == PX_OK)
        err = px_sync (task, &first, &more);
    return err == PX_OK ? *leaves += more, PX_OK : err;
}

static void add_up (void *total, const void *part, size_t size)
{
    *(uint64_t *)total += *(const uint64_t *)part;
}

static px_err count_c (px_task *task, const px_chunk *chunk)
{
    uint64_t *n = chunk->args[0];
    *n = chunk->n;
    return PX_OK;
}

static const px_arg count_args[] = {{PX_ARG_REDUCED, 8, 1, PX_NUMBER_BYTES, 0, 0, add_up}};
PX_RANGE_TASK (counted, count_c, count_args, NULL, NULL, 1)

static px_err ranges (px_task *task, const void *input, size_t input_size)
{
    uint64_t depth = number_in (input), below = depth - 1, n = 0;
    px_branch branch;
    px_bind bind = PX_BIND_OUT (&n, sizeof n);
    px_err err = px_branch_open (task, "test.ranges", NULL, &branch);
    for (int i = 0; i < 2 && depth && err == PX_OK; i++)
        err = px_branch_add (branch, ranges, &below, sizeof below);
    if (err == PX_OK)
        err = px_range_branch (task, "test.counted", PX_RANGE (counted), 0, 1000, &bind, 1, NULL);
    if (err == PX_OK)
        err = px_branch_join (branch);
    return err != PX_OK ? err : px_task_return (task, &n, sizeof n);
}

static px_err sleeps (px_task *task, const void *input, size_t input_size)
{
    return px_task_sleep (task, 1000000);
}

static px_err loop (px_task *task, const void *input, size_t input_size)
{
    return px_for (task, "test.loop", 0, number_in (input), 1, sleeps, NULL, 0, NULL, NULL);
}

static px_err holds_large_table (px_task *task, const void *input, size_t input_size)
{
    volatile char table[7 << 20];
    table[0] = table[sizeof table - 1] = 7;
    uint64_t sum = (uint64_t)(table[0] + table[sizeof table - 1]);
    return px_task_return (task, &sum, sizeof sum);
}

/* A recursion that stops at level `n_levels`. Each level holds `input_size` bytes as its input and `heap_size` bytes of
 * its own; the level TABLE_LEVEL holds `table_size` instead. */
enum { NESTING_LIMIT = 32 << 20, TABLE_LEVEL = 500 };
static struct recursion {
    uint64_t n_levels;
    size_t input_size, heap_size, table_size;
    bool waits; /* each level, so that the next one gets a stack of its own */
} recursion;

static px_err descend (px_task *task, const void *input, size_t input_size)
{
    static char next[100000]; /* one level writes at a time */
    uint64_t level = number_in (input) + 1;
    size_t size = level == TABLE_LEVEL ? recursion.table_size : recursion.heap_size;
    px_branch branch;
    if (level == recursion.n_levels)
        return PX_OK;
    char *volatile held = memset (malloc (size + 1), 1, size);
    memcpy (next, &level, sizeof level);
    px_err err = px_branch_open (task, "test.descend", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, descend, next, recursion.input_size);
    if (err == PX_OK && recursion.waits)
        err = move (task);
    if (err == PX_OK)
        err = px_branch_join (branch);
    free (held);
    return err;
}

PX_TYPED_TASK (spawns, uint64_t, uint64_t)

static px_err spawns (px_task *task, const uint64_t *level, uint64_t *result)
{
    uint64_t next = *level + 1;
    px_subtask subtask;
    if (next == recursion.n_levels)
        return *result = 0, PX_OK;
    px_err err = px_spawn (task, &spawns_task, &next, &subtask);
    return err != PX_OK ? err : px_sync (task, &subtask, result);
}

enum { TREE, PAIR, COUNTED, RANGES, SLEEPS, LOOP, TABLE, DESCEND, SPAWNS };
static const char *const names[] = {"tree", "pair",  "counted", "ranges", "sleeps",
                                    "loop", "table", "descend", "spawns"};
static px_task_fn *const functions[] = {tree, px_whole_pair,     counted, ranges,         sleeps,
                                        loop, holds_large_table, descend, px_whole_spawns};

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){names, functions, sizeof names / sizeof *names};
}

Test (stacks, tasks_end_however_few_stacks_there_are, .timeout = 60)
{
    for (uint32_t slots = 1; slots <= 4; slots += slots) {
        for (stacks_max = 1; stacks_max <= 5; stacks_max++) {
            struct rig *rig = rig_new (slots, 1 << 18);
            cr_expect_eq (run (rig, TREE, 4), 81, "%u slots, %d stacks", slots, stacks_max);
            cr_expect_eq (run (rig, PAIR, 6), 64, "%u slots, %d stacks", slots, stacks_max);
            cr_expect_eq (run (rig, RANGES, 3), 1000, "%u slots, %d stacks", slots, stacks_max);
            run (rig, LOOP, 20);
            rig_free (rig);
        }
    }
}

/* Run a recursion under NESTING_LIMIT. Return the MiB that its failure reports; 0 = it has succeeded. */
static unsigned recurse (uint32_t task, struct recursion how)
{
    struct rig *rig = rig_new (1, 0);
    pxi_chain chain;
    unsigned held_mib = 0;
    recursion = how;
    ((pxi_pool *)rig->pool)->nesting.limit_bytes = NESTING_LIMIT;
    start (rig, task, 0);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    if (notice.finished.outcome.code != PX_OK) {
        cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &chain), PX_OK);
        const char *message = chain.failures[chain.n_failures - 1].message;
        cr_assert (strstr (message, "memory limit of 32 MiB"), "%s", message);
        held_mib = (unsigned)atoi (strstr (message, "hold ") + strlen ("hold "));
        pxi_chain_fini (&chain);
    }
    pxi_notice_release (&notice);
    rig_free (rig);
    return held_mib;
}

/* Each recursion would end at about three times the limit, with stacks that stay below it. */
Test (stacks, the_limit_on_nesting_counts_all_that_waiting_tasks_hold, .timeout = 60)
{
    cr_expect_geq (recurse (SPAWNS, (struct recursion){.n_levels = 150000}), 32);
    cr_expect_geq (recurse (DESCEND, (struct recursion){.n_levels = 1000, .input_size = 100000}),
                   32);
    struct recursion allocates = {.n_levels = 1000, .input_size = 8, .heap_size = 100000};
    cr_expect_geq (recurse (DESCEND, allocates), 32);
    allocates.waits = true;
    cr_expect_geq (recurse (DESCEND, allocates), 32);
}

Test (stacks, the_limit_on_nesting_spares_one_table_and_shallow_trees, .timeout = 60)
{
    const struct recursion table = {
        .n_levels = 2 * TABLE_LEVEL, .input_size = 8, .table_size = 2 * NESTING_LIMIT};
    const struct recursion shallow = {
        .n_levels = 30, .input_size = 8, .heap_size = 3 << 20, .waits = true};
    cr_expect_eq (recurse (DESCEND, table), 0);
    cr_expect_eq (recurse (DESCEND, shallow), 0);
}

Test (stacks, a_task_without_any_stack_says_so)
{
    stacks_max = 0;
    struct rig *rig = rig_new (2, 0);
    start (rig, LOOP, 1);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.outcome.code, PX_ENOMEM);
    pxi_notice_release (&notice);
    rig_free (rig);
}

Test (stacks, a_task_may_have_large_tables)
{
    struct rig *rig = rig_new (2, 0);
    cr_assert_eq (run (rig, TABLE, 0), 14);
    rig_free (rig);
}

/* ---- where they lie, and how large they are ----------------------------------------------------- */

/* Return how many bytes below `low` no mapping allows access to. */
static size_t inaccessible_below (const char *low)
{
    FILE *maps = fopen ("/proc/self/maps", "r");
    char line[4096], rights[5];
    uintptr_t begin, end, last = 0;
    while (fgets (line, sizeof line, maps)) {
        cr_assert_eq (sscanf (line, "%lx-%lx %4s", &begin, &end, rights), 3);
        if (end <= (uintptr_t)low && strncmp (rights, "---", 3) != 0)
            last = end;
    }
    fclose (maps);
    return (size_t)((uintptr_t)low - last);
}

static void look_at_distances (size_t size)
{
    enum { N = 20 };
    pxi_stacks own, other;
    pxi_stack *some[2 * N];
    pxi_stacks_init (&own, size);
    pxi_stacks_init (&other, 1 << 16);
    for (int i = 0; i < 2 * N; i++) {
        some[i] = pxi_stacks_new (i % 2 ? &own : &other);
        cr_assert (some[i]);
    }
    void *mapped = mmap (NULL, 1 << 20, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (int i = 0; i < 2 * N; i++)
        cr_expect_geq (inaccessible_below (some[i]->low), (size_t)64 << 20, "%zu bytes", size);
    munmap (mapped, 1 << 20);
    for (int i = 0; i < 2 * N; i++)
        pxi_stacks_free (i % 2 ? &own : &other, some[i]);
    pxi_stacks_fini (&own);
    pxi_stacks_fini (&other);
}

Test (stacks, nothing_is_accessible_for_64_mib_below_each)
{
    look_at_distances (0);
    look_at_distances (1 << 14);
    look_at_distances ((size_t)200 << 20); /* more than a place holds */
}

Test (stacks, they_cost_what_is_touched_and_never_a_huge_page)
{
    skip_if_emulated ();
    pxi_stacks stacks;
    pxi_stacks_init (&stacks, 0);
    pxi_stack *stack = pxi_stacks_new (&stacks);
    unsigned char resident[(8 << 20) / 4096];
    size_t n = 0, size = stack->size + sizeof *stack;
    cr_assert_eq (size, 8 << 20);
    memset (stack->low + size - 300000, 1, 200000);
    pxi_stack_trim (stack);
    cr_assert_eq (mincore (stack->low, size, resident), 0);
    for (size_t i = 0; i < sizeof resident; i++)
        n += resident[i] & 1;
    cr_assert_leq (n, 16, "%zu pages", n);
    FILE *maps = fopen ("/proc/self/smaps", "r");
    char line[4096], wanted[32];
    bool here = false, refuses = false;
    snprintf (wanted, sizeof wanted, "%lx-", (unsigned long)(uintptr_t)stack->low);
    while (fgets (line, sizeof line, maps)) {
        here |= strncmp (line, wanted, strlen (wanted)) == 0;
        if (here && strncmp (line, "VmFlags:", 8) == 0) {
            refuses = strstr (line, " nh") != NULL;
            here = false;
        }
    }
    fclose (maps);
    cr_assert (refuses || access ("/sys/kernel/mm/transparent_hugepage", F_OK) != 0);
    pxi_stacks_free (&stacks, stack);
    pxi_stacks_fini (&stacks);
}

#ifndef TESTS_HAVE_LEAK_CHECK /* whose own memory is over these limits */
/* Limits cannot be raised again, so each has a process. */
static size_t size_under (int resource, rlim_t most)
{
    int ends[2];
    size_t size = 0;
    cr_assert_eq (pipe (ends), 0);
    pid_t child = fork ();
    if (child == 0) {
        struct rlimit limit = {most, most};
        setrlimit ((__rlimit_resource_t)resource, &limit);
        if (resource == RLIMIT_MEMLOCK)
            mlockall (MCL_FUTURE);
        size = pxi_stacks_usual_size ();
        _exit (write (ends[1], &size, sizeof size) == sizeof size ? 0 : 1);
    }
    cr_assert_eq (read (ends[0], &size, sizeof size), sizeof size);
    waitpid (child, NULL, 0);
    close (ends[0]);
    close (ends[1]);
    return size;
}

Test (stacks, they_are_smaller_where_a_limit_counts_what_is_not_touched)
{
    skip_if_emulated ();
    const rlim_t gib = (rlim_t)1 << 30;
    cr_expect_eq (size_under (RLIMIT_CORE, 0), 8 << 20);
    cr_expect_eq (size_under (RLIMIT_AS, 1024 * gib), 8 << 20);
    size_t some = size_under (RLIMIT_AS, 4 * gib);
    cr_expect (some > 1 << 20 && some <= 2 << 20, "%zu", some);
    cr_expect_eq (size_under (RLIMIT_AS, gib / 4), 256 << 10);
    cr_expect_leq (size_under (RLIMIT_DATA, 4 * gib), 2 << 20);
    cr_expect_eq (size_under (RLIMIT_MEMLOCK, gib / 4), 256 << 10);
}
#endif
