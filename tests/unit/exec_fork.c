/* Value tasks, and the rows in which spawned subtasks wait, in a pool with the test as its agent. */
#include <peerexec/fork.h>
#include <sched.h>
#include <stdatomic.h>

#include "exec_rig.h"
#include "wire/chain.h"

enum { WIDTH = 40 };

typedef struct wide_value {
    _Alignas(64) uint64_t words[8];
} wide_value;

typedef struct long_value {
    uint64_t words[40];
} long_value;

PX_VALUE_TASK (fib, uint64_t, uint64_t)
PX_VALUE_TASK (chain, uint64_t, uint64_t)
PX_VALUE_TASK (circle, uint64_t, uint64_t)
PX_VALUE_TASK (tick, uint64_t, uint64_t)
PX_VALUE_TASK (holds, uint64_t, uint64_t)
PX_VALUE_TASK (fails_at, uint64_t, uint64_t)
PX_VALUE_TASK (misuse, uint64_t, uint64_t)
PX_VALUE_TASK (shift, wide_value, wide_value)
PX_VALUE_TASK (last_of, long_value, uint64_t)
PX_VALUE_TASK (sizes, uint64_t, uint64_t)
PX_VALUE_TASK (sleepy, uint64_t, uint64_t)

static _Atomic uint64_t n_ticks;
static _Atomic bool has_forked;

static uint64_t fib (px_scope *scope, uint64_t n)
{
    if (n < 2)
        return n;
    PX_SUBTASK (fib) first = PX_FORK (scope, fib, n - 1);
    uint64_t second = fib (scope, n - 2);
    return PX_JOIN (scope, fib, first) + second;
}

/* The volatile value needs a frame for each level. */
static uint64_t chain (px_scope *scope, uint64_t n)
{
    volatile uint64_t own = n ? 1 : 0;
    uint64_t below = n ? PX_JOIN (scope, chain, PX_FORK (scope, chain, n - 1)) : 0;
    return below + own;
}

/* A tail call, which compilers turn into a loop that uses no stack. */
static uint64_t circle (px_scope *scope, uint64_t n)
{
    return n < 3 ? PX_JOIN (scope, circle, PX_FORK (scope, circle, (n + 1) % 3)) : 0;
}

static uint64_t tick (px_scope *scope, uint64_t n)
{
    n_ticks++;
    return 2 * n;
}

/* Fork without a call into the library, and then wait without one, until others have dealt with n subtasks. */
static uint64_t holds (px_scope *scope, uint64_t n)
{
    PX_SUBTASK (tick) subtasks[WIDTH];
    uint64_t sum = 0;
    for (uint64_t i = 0; i < WIDTH; i++)
        subtasks[i] = PX_FORK (scope, tick, i);
    has_forked = true;
    while (n_ticks < n)
        sched_yield ();
    for (uint64_t i = WIDTH; i-- > 0;)
        sum += PX_JOIN (scope, tick, subtasks[i]) == 2 * i;
    return sum;
}

/* A tree that would take years, if it went on after its first leaf has failed. */
static uint64_t fails_at (px_scope *scope, uint64_t depth)
{
    if (!depth)
        return px_scope_keep (scope, px_task_fail (scope->task, "a bad leaf"));
    PX_SUBTASK (fails_at) left = PX_FORK (scope, fails_at, depth - 1);
    uint64_t right = fails_at (scope, depth - 1);
    return PX_JOIN (scope, fails_at, left) + right;
}

/* 0: join the older subtask first. 1: join none. */
static uint64_t misuse (px_scope *scope, uint64_t how)
{
    PX_SUBTASK (tick) older = PX_FORK (scope, tick, 1);
    PX_FORK (scope, tick, 2);
    return how ? 0 : PX_JOIN (scope, tick, older);
}

static wide_value shift (px_scope *scope, wide_value value)
{
    value.words[0] = value.words[7] + 1;
    return value;
}

static uint64_t last_of (px_scope *scope, long_value value)
{
    return value.words[39];
}

/* An over-aligned value that fits an entry, and a value that does not. */
static uint64_t sizes (px_scope *scope, uint64_t n)
{
    uint64_t sum = 0;
    for (uint64_t i = 0; i < n; i++) {
        const wide_value wide = {.words[7] = i};
        const long_value all = {.words[39] = i};
        PX_SUBTASK (shift) first = PX_FORK (scope, shift, wide);
        PX_SUBTASK (last_of) second = PX_FORK (scope, last_of, all);
        sum += PX_JOIN (scope, last_of, second) == i;
        sum += PX_JOIN (scope, shift, first).words[0] == i + 1;
    }
    return sum;
}

/* Leaves leave their thread, while the subtasks of their ancestors are private. */
static uint64_t sleepy (px_scope *scope, uint64_t depth)
{
    if (!depth)
        return px_scope_keep (scope, px_task_sleep (scope->task, 1000)) == PX_OK;
    PX_SUBTASK (sleepy) left = PX_FORK (scope, sleepy, depth - 1);
    uint64_t right = fib (scope, 6) == 8 ? sleepy (scope, depth - 1) : 0;
    return PX_JOIN (scope, sleepy, left) + right;
}

enum { FIB, CHAIN, CIRCLE, TICK, HOLDS, FAILS_AT, MISUSE, SIZES, SLEEPY, N };

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"test.fib",    "test.chain", "test.circle",
                                        "test.tick",   "test.holds", "test.fails_at",
                                        "test.misuse", "test.sizes", "test.sleepy"};
    static px_task_fn *const functions[] = {px_whole_fib,    px_whole_chain, px_whole_circle,
                                            px_whole_tick,   px_whole_holds, px_whole_fails_at,
                                            px_whole_misuse, px_whole_sizes, px_whole_sleepy};
    return (struct rig_tasks){names, functions, N};
}

/* Run a task that fails, and check the last failure of its chain. `message` NULL = any. */
static void expect_failure (struct rig *rig, uint32_t task, uint64_t input, px_err code,
                            const char *message)
{
    start (rig, task, input);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_chain failed;
    cr_assert_eq (notice.finished.result, PXI_RESULT_FAILED);
    cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &failed), PX_OK);
    const px_failure *last = &failed.failures[failed.n_failures - 1];
    cr_assert_eq (last->code, code, "%s: %s", px_err_name (last->code), last->message);
    if (message)
        cr_assert_str_eq (last->message, message);
    pxi_chain_fini (&failed);
    pxi_notice_release (&notice);
}

Test (fork, results_do_not_depend_on_the_number_of_slots)
{
    for (uint32_t slots = 1; slots <= 4; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        cr_assert_eq (run (rig, FIB, 24), 46368);
        cr_assert_eq (run (rig, CHAIN, 20000), 20000, "deeper than one stack");
        cr_assert_eq (run (rig, SIZES, 500), 1000);
        cr_assert_eq (run (rig, SLEEPY, 7), 128);
        rig_free (rig);
    }
}

Test (fork, every_subtask_is_counted_once)
{
    for (uint32_t slots = 1; slots <= 3; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        start (rig, FIB, 24);
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        pxi_chain counted;
        cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &counted), PX_OK);
        cr_assert_eq (counted.n_shares, 1);
        cr_assert_eq (counted.shares[0].subtasks, 75025, "the root, and one for each inner call");
        pxi_chain_fini (&counted);
        pxi_notice_release (&notice);
        rig_free (rig);
    }
}

Test (fork, other_threads_take_all_subtasks_of_a_task_that_does_not_answer)
{
    struct rig *rig = rig_new (2, 65536);
    for (int round = 0; round < 20; round++) {
        n_ticks = 0;
        cr_assert_eq (run (rig, HOLDS, WIDTH), WIDTH);
        cr_assert_eq (n_ticks, WIDTH, "each runs once");
    }
    rig_free (rig);
}

Test (fork, other_peers_get_private_subtasks_oldest_first)
{
    struct rig *rig = rig_new (1, 65536);
    start (rig, HOLDS, 1);
    while (!has_forked)
        sched_yield ();
    submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = WIDTH - 5));
    pxi_notice notice = wait_notice (rig, PXI_NOTE_TAKEN);
    cr_assert_eq (notice.taken.n, WIDTH - 5);
    cr_assert_eq (notice.taken.n_waiting, 5);
    for (uint64_t i = 0; i < notice.taken.n; i++) {
        uint64_t doubled = 2 * i;
        cr_assert_eq (number_in (pxi_bytes_data (notice.taken.inputs[i])), i);
        submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = notice.taken.items[i].subtask,
                                  .attempts = 1,
                                  .outcome.value = pxi_bytes_copy (&doubled, sizeof doubled)));
    }
    pxi_notice_release (&notice);
    n_ticks = 1;
    notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (number_in (pxi_bytes_data (notice.finished.outcome.value)), WIDTH);
    cr_assert_eq (n_ticks, 1 + 5, "only the others run locally");
    pxi_notice_release (&notice);
    rig_free (rig);
}

Test (fork, the_first_error_ends_the_tree_and_is_reported)
{
    for (uint32_t slots = 1; slots <= 3; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        expect_failure (rig, FAILS_AT, 60, PX_EFAILED, "a bad leaf");
        rig_free (rig);
    }
}

Test (fork, a_join_out_of_order_or_a_missing_one_is_an_error)
{
    struct rig *rig = rig_new (2, 65536);
    expect_failure (rig, MISUSE, 0, PX_ESTATE, NULL);
    expect_failure (
        rig, MISUSE, 1, PX_ESTATE,
        "a PX_FORK () has no PX_JOIN (): join every forked subtask before the task returns");
    rig_free (rig);
}

Test (fork, a_cycle_is_found_although_it_uses_no_stack)
{
    struct rig *rig = rig_new (1, 65536);
    expect_failure (rig, CIRCLE, 0, PX_ECYCLE, NULL);
    rig_free (rig);
}

Test (fork, a_tree_that_would_take_years_reports_progress_and_can_be_stopped)
{
    for (uint32_t slots = 1; slots <= 2; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        start (rig, FIB, 90);
        pxi_notice notice = wait_notice (rig, PXI_NOTE_PROGRESS);
        pxi_notice_release (&notice);
        submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
        notice = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (notice.finished.result, PXI_RESULT_LOST);
        pxi_notice_release (&notice);
        rig_free (rig);
    }
}

Test (fork, the_limit_of_inputs_holds_also_below_the_size_of_an_entry)
{
    rig_input_max = 32;
    struct rig *rig = rig_new (2, 65536);
    cr_assert_eq (run (rig, FIB, 15), 610);
    start (rig, SIZES, 1);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_chain failed;
    cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &failed), PX_OK);
    cr_assert_not_null (strstr (failed.failures[0].message, "an input of 64 bytes is over"));
    pxi_chain_fini (&failed);
    pxi_notice_release (&notice);
    rig_free (rig);
}
