/* Which subtasks a pool offers to other peers: those that no free slot here is about to take. */
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>

#include "base/delay.h"
#include "exec/pool.h"
#include "exec_rig.h"

enum { SLOTS_MAX = 8, MORE = 3 };

static atomic_bool let_go;
static _Atomic uint32_t n_added, n_running, n_told;

static px_err until_let_go (void)
{
    while (!atomic_load (&let_go))
        sched_yield ();
    return PX_OK;
}

static px_err holds (px_task *task, const void *input, size_t input_size)
{
    atomic_fetch_add (&n_running, 1);
    return until_let_go ();
}

/* The root keeps its slot until the test lets go. */
static px_err adds (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "test.adds", NULL, &branch);
    for (uint64_t n = number_in (input); n && err == PX_OK; n--)
        err = px_branch_add (branch, holds, NULL, 0);
    atomic_store (&n_added, (uint32_t)number_in (input));
    until_let_go ();
    return err == PX_OK ? px_branch_join (branch) : err;
}

/* The root joins at once, so that its own slot takes a subtask, too. */
static px_err loops (px_task *task, const void *input, size_t input_size)
{
    return px_for (task, "test.loops", 0, number_in (input), 1, holds, NULL, 0, NULL, NULL);
}

enum { HOLDS, ADDS, LOOPS, N };
static const char *const NAMES[] = {"holds", "adds", "loops"};
static px_task_fn *const FUNCTIONS[] = {holds, adds, loops};

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N};
}

static void count_surplus (const pxi_notice *notice)
{
    if (notice->kind == PXI_NOTE_SURPLUS && notice->surplus.count)
        atomic_fetch_add (&n_told, 1);
}

static void wait_for (_Atomic uint32_t *count, uint32_t n)
{
    while (atomic_load (count) < n)
        sched_yield ();
}

/* As another peer's slots do. Gives back what comes, and returns how many it was. */
static uint32_t n_offered (struct rig *rig)
{
    static uint64_t token;
    token++;
    submit (rig,
            PXI_COMMAND (TAKE, take, .token = token, .count = SLOTS_MAX + MORE, .who.peer = 2));
    pxi_notice notice = wait_notice (rig, PXI_NOTE_TAKEN);
    uint32_t n = notice.taken.n;
    for (uint32_t i = 0; i < n; i++)
        submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = notice.taken.items[i].subtask));
    pxi_notice_release (&notice);
    return n;
}

static struct rig *begin (uint32_t slots, uint32_t task, uint32_t n)
{
    atomic_store (&let_go, false);
    atomic_store (&n_added, 0);
    atomic_store (&n_running, 0);
    atomic_store (&n_told, 0);
    rig_at_notice = count_surplus;
    struct rig *rig = rig_new (slots, 65536);
    start (rig, task, n);
    return rig;
}

static void end (struct rig *rig)
{
    atomic_store (&let_go, true);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    pxi_notice_release (&finished);
    rig_at_notice = NULL;
    rig_free (rig);
}

Test (exec_surplus, subtasks_for_free_slots_are_not_offered)
{
    for (uint32_t slots = 1; slots <= SLOTS_MAX; slots++) {
        for (uint32_t n = 1; n < slots; n++) {
            struct rig *rig = begin (slots, ADDS, n);
            wait_for (&n_added, n);
            do /* at every moment at which threads take them */
                cr_assert_eq (n_offered (rig), 0, "%u of %u slots", n, slots);
            while (atomic_load (&n_running) < n);
            cr_assert_eq (n_offered (rig), 0);
            cr_assert_eq (atomic_load (&n_told), 0, "%u of %u slots", n, slots);
            end (rig);
        }
    }
}

Test (exec_surplus, a_loop_also_fills_the_slot_of_its_task)
{
    for (uint32_t slots = 1; slots <= SLOTS_MAX; slots++) {
        struct rig *rig = begin (slots, LOOPS, slots);
        cr_assert_eq (n_offered (rig), 0, "%u slots", slots);
        wait_for (&n_running, slots);
        cr_assert_eq (n_offered (rig), 0);
        cr_assert_eq (atomic_load (&n_told), 0, "%u slots", slots);
        end (rig);
    }
}

/* The root goes on with something else, and the agent hears of the rest all the same. */
Test (exec_surplus, what_the_slots_cannot_take_is_offered_at_once)
{
    for (uint32_t slots = 1; slots <= SLOTS_MAX; slots++) {
        struct rig *rig = begin (slots, ADDS, slots - 1 + MORE);
        pxi_notice surplus = wait_notice (rig, PXI_NOTE_SURPLUS);
        cr_assert_geq (surplus.surplus.count, 1);
        wait_for (&n_added, slots - 1 + MORE);
        wait_for (&n_running, slots - 1);
        cr_assert_eq (n_offered (rig), MORE, "%u slots", slots);
        /* All slots are busy, so those that came back are offered again. */
        cr_assert_geq (wait_notice (rig, PXI_NOTE_SURPLUS).surplus.count, 1);
        end (rig);
    }
}

#if PXI_DELAY_POINTS
static _Atomic uint32_t n_searching, may_steal;
static _Thread_local bool is_asking;

/* The second thread steals the subtask between the two counts that the asking thread makes. */
static void steal_between_counts (const char *point)
{
    if (!strcmp (point, "pool.search") && atomic_fetch_add (&n_searching, 1) == 1)
        wait_for (&may_steal, 1);
    if (!strcmp (point, "pool.count_slots") && is_asking) {
        atomic_store (&may_steal, 1);
        wait_for (&n_running, 1);
    }
}

Test (exec_surplus, a_subtask_that_is_stolen_during_the_count_is_not_offered)
{
    pxi_delay_set_handler (steal_between_counts);
    struct rig *rig = begin (2, ADDS, 1);
    wait_for (&n_added, 1);
    wait_for (&n_searching, 2);
    is_asking = true;
    /* Without the lock, which the thief may need. The other threads change nothing that it protects. */
    uint32_t surplus = pxi_pool_surplus ((pxi_pool *)rig->pool);
    cr_expect_eq (atomic_exchange (&may_steal, 1), 1, "the count has passed the delay point");
    cr_expect_eq (surplus, 0);
    end (rig);
}
#endif
