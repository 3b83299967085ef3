/* Subtasks that a pool hands over and gets back, its notices in detail, and reactions of cancelled branches. */
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>
#include <peerexec/cost.h>

#include "exec_rig.h"
#include "wire/chain.h"

/* ---- a root that holds the only slot -------------------------------------------------------------
 *
 * It adds subtasks, then does what the test says, so nobody takes anything but the test. */

typedef enum order { WAIT, ADD_ONE, JOIN, CANCEL } order;

static _Atomic order next_order;
static _Atomic uint32_t n_added;

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}

static void add_one (px_task *task, px_branch branch)
{
    uint64_t number = atomic_load (&n_added);
    if (px_branch_add (branch, echo, &number, sizeof number) == PX_OK)
        atomic_fetch_add (&n_added, 1);
}

static px_err obeys (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.shared = "shared";
    options.shared_size = sizeof "shared";
    px_err err = px_branch_open (task, "test.obeys", &options, &branch);
    for (uint64_t n = number_in (input); n && err == PX_OK; n--)
        add_one (task, branch);
    for (order now = WAIT; now < JOIN && err == PX_OK; now = atomic_load (&next_order)) {
        if (now == ADD_ONE) {
            add_one (task, branch);
            atomic_store (&next_order, WAIT);
        }
        sched_yield ();
    }
    if (err == PX_OK && atomic_load (&next_order) == CANCEL)
        return px_branch_cancel (branch) == PX_OK ? px_branch_close (branch) : PX_EFAILED;
    return err == PX_OK ? px_branch_join (branch) : err;
}

/* ---- the largest inputs and results -------------------------------------------------------------- */

/* The input says how many bytes over the limit; negative ones as well. */
static px_err of_size (px_task *task, const void *input, size_t input_size)
{
    int64_t over = (int64_t)number_in (input);
    size_t size = (size_t)((int64_t)rig_input_max + over);
    void *bytes = calloc (1, size), *room;
    px_branch branch, other;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.shared = bytes;
    options.shared_size = size;
    px_err wanted = over <= 0 ? PX_OK : PX_ETOOBIG;
    bool right = px_branch_open (task, "test.size", NULL, &branch) == PX_OK;
    right = right && px_branch_add (branch, echo, bytes, size) == wanted;
    right = right && px_branch_join (branch) == PX_OK;
    right = right && px_branch_open (task, "test.size", &options, &other) == wanted;
    right =
        right && px_task_result (task, (size_t)((int64_t)rig_result_max + over), &room) == wanted;
    free (bytes);
    return right ? PX_OK : px_task_fail (task, "%d bytes over a limit: wrong", (int)over);
}

/* ---- reactions ----------------------------------------------------------------------------------- */

typedef enum stop_by { BY_ERROR, BY_REACTION, BY_TASK, BY_CLOSE, BY_RETURN, N_WAYS } stop_by;

typedef struct reactions {
    px_branch branch;
    stop_by way;
    uint32_t n, n_after; /* calls; those after the branch was cancelled */
    bool over;
} reactions;

enum { SUBTASKS = 200, WANTED = 3 };

static reactions all; /* a call after its task has returned must find it, to be counted */

static px_err react (void *context, uint64_t index, const px_outcome *outcome)
{
    all.n_after += all.over;
    if (++all.n < WANTED || all.way >= BY_TASK)
        return PX_OK;
    all.over = true;
    return all.way == BY_ERROR ? PX_EEND : px_branch_cancel (all.branch);
}

static px_err join_cancelled (px_task *task, px_err wanted)
{
    px_err joined = px_branch_join (all.branch);
    if (joined != wanted)
        return px_task_fail (task, "way %d, joined: %s", all.way, px_err_name (joined));
    return px_branch_close (all.branch);
}

/* Cancels its branch in one of the ways, when some subtasks have ended and others have not. */
static px_err cancels (px_task *task, const void *input, size_t input_size)
{
    all = (reactions){.way = (stop_by)number_in (input)};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = react;
    px_err err = px_branch_open (task, "test.cancels", &options, &all.branch);
    for (uint64_t i = 0; i < SUBTASKS && err == PX_OK; i++)
        err = px_branch_add (all.branch, echo, &i, sizeof i);
    if (all.way < BY_TASK)
        return join_cancelled (task, all.way == BY_ERROR ? PX_EEND : PX_ECANCELLED);
    px_task_sleep (task, 1000000); /* others end some, to which nobody has reacted */
    all.over = true;
    if (all.way == BY_TASK)
        px_branch_cancel (all.branch);
    if (all.way == BY_CLOSE)
        px_branch_close (all.branch);
    return all.way == BY_TASK ? join_cancelled (task, PX_ECANCELLED) : PX_OK;
}

/* How far a task may be ahead of its reaction. */
enum { WITH_REACTION = 4096, MANY = 10000 };

static px_err count_one (void *context, uint64_t index, const px_outcome *outcome)
{
    ++*(uint64_t *)context;
    return outcome->code;
}

static px_err adds_many (px_task *task, const void *input, size_t input_size)
{
    uint64_t n_seen = 0, most = 0;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = count_one;
    options.react_context = &n_seen;
    px_err err = px_branch_open (task, "test.many", &options, &branch);
    for (uint64_t i = 1; i <= MANY && err == PX_OK; i++) {
        err = px_branch_add (branch, echo, &i, sizeof i);
        most = i - n_seen > most ? i - n_seen : most;
    }
    err = err == PX_OK ? px_branch_join (branch) : err;
    return err != PX_OK || n_seen != MANY ? PX_EFAILED : px_task_return (task, &most, sizeof most);
}

/* ---- time limits --------------------------------------------------------------------------------- */

static px_err sleeps (px_task *task, const void *input, size_t input_size)
{
    return px_task_sleep (task, UINT64_C (3600000000000));
}

static double an_instant (const void *input, size_t input_size)
{
    return 0.01;
}

static const px_cost_def sleep_cost = {sizeof sleep_cost, "sleeps", sleeps, NULL, NULL, an_instant};

/* ---- conveniences -------------------------------------------------------------------------------- */

static void append (void *total, const void *result, size_t size)
{
    uint64_t sum, more;
    memcpy (&sum, total, sizeof sum);
    memcpy (&more, result, sizeof more);
    sum = sum * 31 + more;
    memcpy (total, &sum, sizeof sum);
}

/* The last subtask is done first, so most results come before their turn. */
static px_err folds_in_order (px_task *task, const void *input, size_t input_size)
{
    uint64_t numbers[100], total = 0, wanted = 0;
    for (uint64_t i = 0; i < 100; i++) {
        numbers[i] = i + 5;
        append (&wanted, &numbers[i], sizeof numbers[i]);
    }
    px_err err = px_map_reduce (task, "test.fold", echo, numbers, 8, 100, append, &total, 1);
    return err != PX_OK || total != wanted ? PX_EFAILED : PX_OK;
}

/* ---- the tasks ------------------------------------------------------------------------------------ */

static const char *const NAMES[] = {"echo",      "obeys",  "of_size",       "cancels",
                                    "adds_many", "sleeps", "folds_in_order"};
static px_task_fn *const FUNCTIONS[] = {echo,      obeys,  of_size,       cancels,
                                        adds_many, sleeps, folds_in_order};
enum { ECHO_TASK, OBEYS, OF_SIZE, CANCELS, ADDS_MANY, SLEEPS, FOLDS_IN_ORDER, N_TASKS };

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N_TASKS};
}

static void tell (order what)
{
    atomic_store (&next_order, what);
}

static struct rig *rig_with_subtasks (uint64_t n)
{
    struct rig *rig = rig_new (1, 65536);
    tell (WAIT);
    atomic_store (&n_added, 0);
    start (rig, OBEYS, n);
    while (atomic_load (&n_added) < n)
        sched_yield ();
    return rig;
}

static pxi_notice take (struct rig *rig, uint32_t count)
{
    submit (rig, PXI_COMMAND (TAKE, take, .token = 5, .count = count));
    return wait_notice (rig, PXI_NOTE_TAKEN);
}

static void finish_well (struct rig *rig)
{
    tell (JOIN);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    pxi_notice_release (&finished);
    rig_free (rig);
}

/* ---- what it must do ------------------------------------------------------------------------------ */

Test (exec_handover, a_subtask_keeps_how_often_it_was_tried)
{
    struct rig *rig = rig_with_subtasks (2);
    for (uint32_t turn = 0; turn < 4; turn++) {
        pxi_notice taken = take (rig, 1);
        cr_assert_eq (taken.taken.n, 1);
        cr_assert_eq (taken.taken.items[0].attempts, 3 * turn);
        submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask,
                                  .attempts = 3 * (turn + 1)));
        pxi_notice_release (&taken);
    }
    finish_well (rig);
}

/* The next peer that asks may be the one where the subtask crashed. */
Test (exec_handover, a_subtask_that_has_crashed_elsewhere_stays)
{
    struct rig *rig = rig_with_subtasks (2);
    pxi_notice taken = take (rig, 1);
    submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask,
                              .attempts = 1, .crashes = 1));
    uint64_t crashed = taken.taken.items[0].subtask;
    pxi_notice_release (&taken);
    taken = take (rig, 2);
    cr_assert_eq (taken.taken.n, 1);
    cr_assert_neq (taken.taken.items[0].subtask, crashed);
    submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask));
    pxi_notice_release (&taken);
    finish_well (rig);
}

/* `told`: in the chain that came with the failure; 0 = there is no chain. */
static void fail_elsewhere (struct rig *rig, uint32_t told, uint32_t attempts)
{
    pxi_notice taken = take (rig, 1);
    px_failure failure = {.code = PX_EFAILED, .attempt = told, .task = "test.echo", .peer = "w"};
    pxi_outcome outcome = {.code = PX_EFAILED};
    if (told)
        outcome.chain = pxi_chain_encode (
            &(pxi_chain){.failures = &failure, .n_failures = 1, .n_failures_dropped = 4});
    submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = taken.taken.items[0].subtask,
                              .attempts = attempts, .outcome = outcome));
    pxi_notice_release (&taken);
}

/* 0 would say that the subtask ran in place. */
Test (exec_handover, a_failure_says_which_attempt_it_was)
{
    struct rig *rig = rig_with_subtasks (3);
    pxi_chain chain;
    fail_elsewhere (rig, 2, 3); /* the third attempt was still under way */
    fail_elsewhere (rig, 0, 3);
    tell (JOIN);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (pxi_chain_decode (finished.finished.outcome.chain, &chain), PX_OK);
    cr_assert_eq (chain.n_failures, 3);
    cr_assert_eq (chain.n_failures_dropped, 4);
    cr_assert_eq (chain.failures[0].attempt, 1, "the root");
    for (size_t i = 1; i < 3; i++)
        cr_assert_eq (chain.failures[i].attempt, chain.failures[i].index == 0 ? 2 : 3);
    pxi_chain_fini (&chain);
    pxi_notice_release (&finished);
    rig_free (rig);
}

/* Also with a job that succeeds. One cause at two peers is two failures. */
Test (exec_handover, why_subtasks_came_back_is_told_once_for_each_peer)
{
    static const char *const peers[] = {"a", "b", "a", "b", "b"};
    struct rig *rig = rig_with_subtasks (1);
    pxi_chain chain;
    for (size_t i = 0; i < sizeof peers / sizeof *peers; i++) {
        px_failure failure = {
            .code = PX_ESYSTEM, .task = "test.echo", .peer = peers[i], .message = "no"};
        pxi_notice taken = take (rig, 1);
        submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask,
                                  .why = pxi_chain_encode (
                                      &(pxi_chain){.failures = &failure, .n_failures = 1})));
        pxi_notice_release (&taken);
    }
    tell (JOIN);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    cr_assert_eq (pxi_chain_decode (finished.finished.outcome.chain, &chain), PX_OK);
    cr_assert_eq (chain.n_failures, 2);
    pxi_chain_fini (&chain);
    pxi_notice_release (&finished);
    rig_free (rig);
}

/* The memory of subtasks serves later ones, which begin anew. */
Test (exec_handover, a_subtask_inherits_nothing_of_an_earlier_one)
{
    enum { N = 3 };
    struct rig *rig = rig_with_subtasks (N);
    for (int turn = 0; turn < 3; turn++) {
        pxi_notice taken = take (rig, N);
        cr_assert_eq (taken.taken.n, N);
        for (uint32_t i = 0; i < N; i++) {
            const pxi_taken *one = &taken.taken.items[i];
            cr_expect_eq (one->attempts + one->crashes, 0);
            submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = one->subtask, .attempts = 3,
                                      .crashes = 2));
        }
        pxi_notice_release (&taken);
        tell (JOIN);
        pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
        pxi_notice_release (&finished);
        tell (WAIT);
        atomic_store (&n_added, 0);
        start (rig, OBEYS, N);
        while (atomic_load (&n_added) < N)
            sched_yield ();
    }
    finish_well (rig);
}

static void add_one_meanwhile (const pxi_notice *notice)
{
    if (notice->kind != PXI_NOTE_TAKEN)
        return;
    tell (ADD_ONE);
    while (atomic_load (&next_order) == ADD_ONE)
        sched_yield ();
}

/* TAKEN says that nothing more waits, so the next subtask is told by SURPLUS: also one that is added while TAKEN is on
 * its way, when its task sees no reason yet to tell of it. */
Test (exec_handover, a_subtask_that_is_added_while_the_last_one_leaves_is_offered_too)
{
    struct rig *rig = rig_with_subtasks (1);
    pxi_notice surplus = wait_notice (rig, PXI_NOTE_SURPLUS);
    cr_assert_eq (surplus.surplus.count, 1);
    rig_at_notice = add_one_meanwhile;
    pxi_notice taken = take (rig, 2);
    rig_at_notice = NULL;
    cr_assert_eq (taken.taken.n, 1);
    surplus = wait_notice (rig, PXI_NOTE_SURPLUS);
    cr_assert_eq (surplus.surplus.count, 1);
    submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask));
    pxi_notice_release (&taken);
    finish_well (rig);
}

/* When a branch may have more workers again, the agent asks for subtasks only if it believes that some wait. */
Test (exec_handover, subtasks_of_a_branch_that_was_capped_are_offered_when_it_is_not)
{
    struct rig *rig = rig_with_subtasks (3);
    pxi_notice taken = take (rig, 1);
    uint64_t branch = taken.taken.items[0].branch;
    submit (rig, PXI_COMMAND (CAP, cap, branch, true, 16));
    pxi_notice none = take (rig, 5);
    cr_assert_eq (none.taken.n, 0);
    pxi_notice_release (&none);
    submit (rig, PXI_COMMAND (CAP, cap, branch, false, 16));
    pxi_notice surplus = wait_notice (rig, PXI_NOTE_SURPLUS);
    cr_assert_eq (surplus.surplus.count, 2);
    submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask));
    pxi_notice_release (&taken);
    finish_well (rig);
}

Test (exec_handover, inputs_and_results_may_be_as_large_as_the_limit)
{
    for (int64_t over = -1; over <= 1; over++) {
        struct rig *rig = rig_new (1, 65536);
        run (rig, OF_SIZE, (uint64_t)over);
        rig_free (rig);
    }
}

Test (exec_handover, no_reaction_is_called_once_its_branch_is_cancelled_or_closed)
{
    for (uint32_t slots = 1; slots <= 3; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        for (stop_by way = BY_ERROR; way < N_WAYS; way++) {
            run (rig, CANCELS, way);
            cr_assert (all.over);
            cr_assert_eq (all.n_after, 0, "way %d, %u slots: %u calls", way, slots, all.n_after);
        }
        rig_free (rig);
    }
}

static uint32_t n_closed;

static void count_closed (const pxi_notice *notice)
{
    n_closed += notice->kind == PXI_NOTE_BRANCH_CLOSED;
}

/* Those who take subtasks keep the bytes until the branch is closed, which they hear once. */
Test (exec_handover, shared_bytes_leave_once_for_their_branch_which_is_closed_once)
{
    struct rig *rig = rig_with_subtasks (3);
    rig_at_notice = count_closed;
    for (int turn = 0; turn < 2; turn++) {
        pxi_notice taken = take (rig, 3);
        cr_assert_eq (taken.taken.n, 3);
        for (uint32_t i = 0; i < 3; i++) {
            cr_assert_eq (taken.taken.shared[i] != NULL, i == 0 && turn == 0);
            cr_assert_eq (taken.taken.items[i].attempt.shared.size_bytes, sizeof "shared");
        }
        for (uint32_t i = 0; i < 3 && turn == 0; i++)
            submit (rig,
                    PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[i].subtask));
        pxi_notice_release (&taken);
    }
    tell (CANCEL);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    cr_assert_eq (n_closed, 1);
    pxi_notice_release (&finished);
    rig_free (rig);
}

/* A reader of the notice may wait for the next one. */
Test (exec_handover, the_end_of_a_run_says_whether_another_run_follows)
{
    struct rig *rig = rig_new (1, 65536);
    for (int i = 0; i < 4; i++) {
        submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = ECHO_TASK, .attempt = 1,
                                  .more = i % 2));
        pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (finished.wait_ns > 0, i % 2);
        pxi_notice_release (&finished);
    }
    submit (rig, PXI_COMMAND (SLOTS, slots, .count = 0));
    for (int i = 0; i < 3; i++)
        start (rig, ECHO_TASK, 0);
    submit (rig, PXI_COMMAND (SLOTS, slots, .count = 1));
    for (int i = 0; i < 3; i++) {
        pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (finished.wait_ns > 0, i < 2, "run %d: the others wait here", i);
        pxi_notice_release (&finished);
    }
    rig_free (rig);
}

Test (exec_handover, a_task_is_as_far_ahead_of_its_reaction_as_is_documented)
{
    struct rig *rig = rig_new (1, 65536);
    cr_assert_eq (run (rig, ADDS_MANY, 0), WITH_REACTION);
    rig_free (rig);
}

Test (exec_handover, a_sleeper_wakes_when_its_time_limit_is_over)
{
    static const px_cost_def *costs[N_TASKS];
    costs[SLEEPS] = &sleep_cost;
    rig_costs = costs;
    struct rig *rig = rig_new (1, 65536);
    start (rig, SLEEPS, 0);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_ETIMEOUT);
    pxi_notice_release (&finished);
    rig_free (rig);
}

Test (exec_handover, results_are_folded_in_the_order_of_their_items)
{
    for (uint32_t slots = 1; slots <= 3; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        run (rig, FOLDS_IN_ORDER, 0);
        rig_free (rig);
    }
}
