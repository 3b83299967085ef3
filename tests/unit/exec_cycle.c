/* Tasks that ask for themselves fail, whatever way they ask, and deep honest ones do not. */
#include <sched.h>

#include <peerexec/branch.h>
#include <peerexec/device.h>

#include "base/clock.h"
#include "exec/state.h"
#include "exec_rig.h"
#include "wire/chain.h"

enum { WIDE = 3, LARGE = 1 << 20, PERIOD = 3000, DEEP = 100000 };

/* ---- tasks --------------------------------------------------------------------------------------- */

PX_TYPED_TASK (spawns, uint64_t, uint64_t)
PX_TYPED_TASK (slowly, uint64_t, uint64_t)
PX_TYPED_TASK (honest, uint64_t, uint64_t)
PX_TYPED_TASK (descends, uint64_t, uint64_t)

static px_err ask (px_task *task, px_task_fn *function, const void *input, size_t size,
                   uint32_t times)
{
    px_branch branch;
    px_err err = px_branch_open (task, "test.ask", NULL, &branch);
    for (uint32_t i = 0; i < times && err == PX_OK; i++)
        err = px_branch_add (branch, function, input, size);
    return err == PX_OK ? px_branch_join (branch) : err;
}

/* Number n of a circle of three asks for the next one. */
static px_err circle (px_task *task, const void *input, size_t input_size)
{
    uint64_t next = (number_in (input) + 1) % 3;
    return ask (task, circle, &next, sizeof next, 1);
}

/* The same with several subtasks each, of which one does not go on. Each ignores that they fail. */
static px_err leaf (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

static px_err fans_out (px_task *task, const void *input, size_t input_size)
{
    uint64_t next = (number_in (input) + 1) % 2;
    ask (task, leaf, input, input_size, 1);
    ask (task, fans_out, &next, sizeof next, WIDE);
    return PX_OK;
}

static px_err carries (px_task *task, const void *input, size_t input_size)
{
    static char large[LARGE];
    return ask (task, carries, large, sizeof large, 1);
}

/* The same while no periodic search is due, as after one that the system has interrupted for long. */
static px_err unwatched (px_task *task, const void *input, size_t input_size)
{
    static char large[LARGE];
    task->fiber->thread->look_ns = UINT64_MAX;
    return ask (task, unwatched, large, sizeof large, 1);
}

static px_err long_circle (px_task *task, const void *input, size_t input_size)
{
    uint64_t next = (number_in (input) + 1) % PERIOD;
    return ask (task, long_circle, &next, sizeof next, 1);
}

static px_err spawn_next (px_task *task, const px_typed_task *typed, uint64_t next,
                          uint64_t *result)
{
    px_subtask subtask;
    px_err err = px_spawn (task, typed, &next, &subtask);
    return err == PX_OK ? px_sync (task, &subtask, result) : err;
}

static px_err spawns (px_task *task, const uint64_t *n, uint64_t *result)
{
    return spawn_next (task, &spawns_task, (*n + 1) % 2, result);
}

/* Takes a millisecond before it asks for itself. */
static px_err slowly (px_task *task, const uint64_t *n, uint64_t *result)
{
    for (uint64_t began_ns = pxi_clock_ns (); pxi_clock_ns () - began_ns < PXI_MS;) {
    }
    return *n ? ask (task, slowly_task.function, n, sizeof *n, 1)
              : spawn_next (task, &slowly_task, *n, result);
}

/* Honest down to 0, where a circle begins. */
static px_err descends (px_task *task, const uint64_t *n, uint64_t *result)
{
    return *n ? spawn_next (task, &descends_task, *n - 1, result)
              : spawn_next (task, &spawns_task, 0, result);
}

static px_err honest (px_task *task, const uint64_t *n, uint64_t *result)
{
    *result = 0;
    px_err err = *n ? spawn_next (task, &honest_task, *n - 1, result) : PX_OK;
    ++*result;
    return err;
}

/* Asks for itself a few times with the same input, and then no more. */
static _Atomic uint32_t n_tries;

static px_err tries_again (px_task *task, const void *input, size_t input_size)
{
    return atomic_fetch_add (&n_tries, 1) < 3 ? ask (task, tries_again, input, input_size, 1)
                                              : PX_OK;
}

static px_err range_c (px_task *task, const px_chunk *chunk);
static const px_arg range_args[] = {PX_IN (uint32_t), PX_OUT (uint32_t)};
PX_RANGE_TASK (range, range_c, range_args, NULL, NULL, 1)

static px_err over_range (px_task *task, const void *input, size_t input_size)
{
    static const uint32_t in[WIDE];
    uint32_t out[WIDE];
    const px_bind binds[] = {PX_BIND_IN (in, sizeof in), PX_BIND_OUT (out, sizeof out)};
    return px_range_branch (task, "test.range", PX_RANGE (range), 0, WIDE, binds, 2, NULL);
}

static px_err range_c (px_task *task, const px_chunk *chunk)
{
    return over_range (task, NULL, 0);
}

/* Number n of a circle of two asks for the next one, which another peer takes. */
static _Atomic uint32_t n_taken;

static px_err travels (px_task *task, const void *input, size_t input_size)
{
    uint64_t next = (number_in (input) + 1) % 2;
    uint32_t n_before = atomic_load (&n_taken);
    px_branch branch;
    px_err err = px_branch_open (task, "test.travels", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, travels, &next, sizeof next);
    while (atomic_load (&n_taken) == n_before && !px_task_cancelled (task))
        sched_yield ();
    return err == PX_OK ? px_branch_join (branch) : err;
}

enum {
    CIRCLE,
    FANS_OUT,
    CARRIES,
    LONG_CIRCLE,
    SPAWNS,
    DESCENDS,
    OVER_RANGE,
    HONEST,
    TRIES_AGAIN,
    TRAVELS,
    SLOWLY,
    UNWATCHED,
    N_TASKS
};

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {
        "circle", "fans_out",    "carries", "long_circle", "spawns",    "descends", "over_range",
        "honest", "tries_again", "travels", "slowly",      "unwatched", "range",    "leaf"};
    static px_task_fn *const functions[] = {circle,          fans_out,
                                            carries,         long_circle,
                                            px_whole_spawns, px_whole_descends,
                                            over_range,      px_whole_honest,
                                            tries_again,     travels,
                                            px_whole_slowly, unwatched,
                                            range,           leaf};
    return (struct rig_tasks){names, functions, N_TASKS + 2};
}

/* ---- cycles ---------------------------------------------------------------------------------------- */

static void expect_cycle (uint32_t slots, uint32_t task, uint64_t input, const char *steps)
{
    struct rig *rig = rig_new (slots, 0);
    if (task == UNWATCHED)
        ((pxi_pool *)rig->pool)->nesting.limit_bytes = 32 * LARGE;
    start (rig, task, input);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_chain chain;
    cr_assert_eq (notice.finished.result, PXI_RESULT_FAILED);
    cr_assert_eq (notice.finished.outcome.code, PX_EFAILED);
    cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &chain), PX_OK);
    cr_assert_eq (chain.n_failures, 2);
    const char *message = chain.failures[1].message;
    cr_assert_eq (chain.failures[1].code, PX_ECYCLE, "%s: %s", rig_tasks ().names[task], message);
    cr_assert (strstr (message, steps), "%s: %s", rig_tasks ().names[task], message);
    pxi_chain_fini (&chain);
    pxi_notice_release (&notice);
    cr_assert_eq (run (rig, HONEST, 10), 11); /* the next run of this pool is not affected */
    rig_free (rig);
}

Test (exec_cycle, whoever_asks_for_itself_fails, .timeout = 60)
{
    static const struct {
        uint32_t task;
        uint64_t input;
        const char *steps;
    } cases[] = {
        {CIRCLE, 0, "circle (1, 0) -> circle (2, 0)"},
        {FANS_OUT, 0, "fans_out (0, 0) -> fans_out (1, 0)"},
        {CARRIES, 0, "carries (1048576 bytes, 30e14955) -> carries (1048576 bytes, 30e14955)"},
        {LONG_CIRCLE, 0, " -> ... -> long_circle ("},
        {SPAWNS, 0, "spawns (1, 0) -> spawns (0, 0)"},
        {DESCENDS, DEEP, "spawns (1, 0) -> spawns (0, 0)"},
        {SLOWLY, 0, "slowly (0, 0) -> slowly (0, 0)"},
        {SLOWLY, 1, "slowly (1, 0) -> slowly (1, 0)"},
        {OVER_RANGE, 0, "range (indices 0 to 3) -> range (indices 0 to 3)"},
    };
    for (uint32_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        for (uint32_t slots = 1; slots <= 4; slots += 3)
            expect_cycle (slots, cases[i].task, cases[i].input, cases[i].steps);
    }
}

Test (exec_cycle, a_cycle_that_reaches_the_limit_on_nesting_is_still_named, .timeout = 60)
{
    expect_cycle (1, UNWATCHED, 0, "unwatched (1048576 bytes, 30e14955) -> unwatched (");
}

/* Take the only subtask that waits, and have it run as if another peer had sent it. Return its id. */
static uint64_t pass_on (struct rig *rig)
{
    pxi_notice notice = wait_notice (rig, PXI_NOTE_SURPLUS);
    pxi_notice_release (&notice);
    submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = 1));
    notice = wait_notice (rig, PXI_NOTE_TAKEN);
    cr_assert_eq (notice.taken.n, 1);
    const pxi_taken *taken = &notice.taken.items[0];
    uint64_t subtask = taken->subtask;
    atomic_fetch_add (&n_taken, 1);
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = taken->attempt.task,
                              .attempt = 1, .input = pxi_bytes_acquire (notice.taken.inputs[0]),
                              .trail = taken->attempt.trail));
    pxi_notice_release (&notice);
    return subtask;
}

enum { HOPS = 10 }; /* a request is kept after 8, and is there again two later */

Test (exec_cycle, a_chain_from_peer_to_peer_fails_at_each)
{
    uint64_t subtasks[HOPS + 1] = {0};
    struct rig *rig = rig_new (1, 0);
    start (rig, TRAVELS, 0);
    for (uint32_t i = 1; i <= HOPS; i++)
        subtasks[i] = pass_on (rig);
    for (uint32_t i = HOPS + 1; i-- > 0;) {
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        pxi_outcome outcome = notice.finished.outcome;
        pxi_chain chain;
        cr_assert_eq (notice.finished.run, i + 1);
        cr_assert_eq (notice.finished.result, PXI_RESULT_FAILED);
        cr_assert_eq (pxi_chain_decode (outcome.chain, &chain), PX_OK);
        cr_assert_str_eq (
            chain.failures[1].message,
            i == HOPS ? "depends on itself: travels (0, 0)"
            : i == HOPS - 1
                ? "depends on itself: travels (1, 0) -> travels (0, 0)"
                : "depends on itself: travels (0, 0) -> travels (1, 0) -> travels (0, 0)");
        pxi_chain_fini (&chain);
        if (i)
            submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = subtasks[i], .attempts = 1,
                                      .outcome = outcome, .who = {.peer = 3}, .run_ns = 1,
                                      .peer_name = "there"));
        else
            pxi_notice_release (&notice);
    }
    rig_free (rig);
}

Test (exec_cycle, deep_tasks_without_a_cycle_succeed)
{
    struct rig *rig = rig_new (2, 0);
    cr_assert_eq (run (rig, HONEST, DEEP), DEEP + 1);
    run (rig, TRIES_AGAIN, 0);
    rig_free (rig);
}
