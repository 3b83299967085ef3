/* The policy of peer-up --slurm, in virtual time. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/limits.h"
#include "peer-up/scaling.h"

enum { NODES_MAX = 8 };
#define TICK_NS (250 * PXI_MS)

static const pxi_amount NODE = {.cpus = 4, .memory_mib = 8000, .gpus = 1};

static scaling policy;
static scaling_node nodes[NODES_MAX];
static scaling_view view;
static uint64_t last_id;

static void begin (uint64_t n_max, uint64_t backlog)
{
    policy = (scaling){.n_max = n_max, .backlog = backlog, .idle_ns = 60 * PXI_SECOND};
    view = (scaling_view){.now_ns = PXI_SECOND, .nodes = nodes};
}

static void set_queued (uint64_t n, pxi_amount each)
{
    memset (view.queued, 0, sizeof view.queued);
    pxi_load_add (view.queued, each, n);
}

static scaling_decision pass (uint64_t seconds)
{
    scaling_observe (&policy, &view);
    for (uint64_t i = 0; i < seconds * PXI_SECOND / TICK_NS; i++) {
        view.now_ns += TICK_NS;
        scaling_observe (&policy, &view);
    }
    return scaling_decide (&policy, &view);
}

/* Add a running allocation whose nodes all have this load. */
static allocation *start (uint32_t n_nodes, pxi_load load)
{
    allocation *added = scaling_add (&policy, ++last_id, "");
    added->state = JOB_RUNNING;
    added->n_nodes = n_nodes;
    load.capacity = NODE;
    for (uint32_t i = 0; i < n_nodes; i++)
        nodes[view.n_nodes++] = (scaling_node){.job = added->id, .is_live = true, .load = load};
    return added;
}

/* End the newest allocation. */
static void end (const char *state)
{
    allocation *ended = &policy.all[policy.n - 1];
    const size_t n_nodes = ended->n_nodes;
    ended->state = JOB_GONE;
    memcpy (ended->state_name, state, strlen (state) + 1);
    for (size_t i = view.n_nodes - n_nodes; i < view.n_nodes; i++)
        nodes[i].is_live = false;
    pass (0);
    view.n_nodes -= n_nodes;
}

static const pxi_load FULL = {.used.cpus = 4, .n_finished = 1, .is_reached = true};

Test (scaling, allocations_cover_the_queued_tasks_less_free_and_pending_capacity)
{
    static const struct {
        const char *name;
        pxi_queued_tasks queued[2];
        uint32_t n_nodes; /* of the one running allocation; 0 = there has been none */
        pxi_amount used;  /* of each */
        uint32_t n_pending, n_max, backlog, n_submit;
    } rows[] = {
        {"no tasks", {{0}}, 0, {0}, 0, 9, 9, 0},
        {"one allocation shows the size of nodes", {{1000, {1, 0, 0}}}, 0, {0}, 0, 9, 9, 1},
        {"which is pending", {{1000, {1, 0, 0}}}, 0, {0}, 1, 9, 9, 0},
        {"all tasks run", {{0}}, 1, {4, 0, 0}, 0, 9, 9, 0},
        {"a task fits", {{1, {1, 0, 0}}}, 1, {3, 0, 0}, 0, 9, 9, 0},
        {"one task too many", {{2, {1, 0, 0}}}, 1, {3, 0, 0}, 0, 9, 9, 1},
        {"exactly two nodes", {{8, {1, 0, 0}}}, 1, {4, 0, 0}, 0, 9, 9, 2},
        {"rounded up", {{9, {1, 0, 0}}}, 1, {4, 0, 0}, 0, 9, 9, 3},
        {"less the pending ones", {{9, {1, 0, 0}}}, 1, {4, 0, 0}, 2, 9, 9, 1},
        {"three nodes in each", {{13, {1, 0, 0}}}, 3, {4, 0, 0}, 0, 9, 9, 2},
        {"--max", {{UINT32_MAX, {1, 0, 0}}}, 1, {4, 0, 0}, 1, 5, 9, 3},
        {"--backlog", {{1000, {1, 0, 0}}}, 1, {4, 0, 0}, 1, 9, 3, 2},
        {"one is pending by default", {{1000, {1, 0, 0}}}, 1, {4, 0, 0}, 1, 9, 1, 0},
        {"CPUs do not span nodes", {{4, {3, 0, 0}}}, 1, {3, 0, 0}, 0, 9, 9, 4},
        {"too many CPUs take a node", {{2, {64, 0, 0}}}, 1, {4, 0, 0}, 0, 9, 9, 2},
        {"a wide task beside small ones", {{1, {4, 0, 0}}}, 2, {1, 0, 0}, 0, 9, 9, 1},
        {"memory", {{4, {1, 3000, 0}}}, 1, {2, 6000, 0}, 0, 9, 9, 2},
        {"GPUs", {{3, {1, 0, 1}}}, 1, {1, 0, 1}, 0, 9, 9, 3},
        {"two sizes", {{2, {1, 0, 0}}, {3, {2, 0, 0}}}, 1, {4, 0, 0}, 0, 9, 9, 2},
        {"no node has the memory", {{9, {1, 9000, 0}}}, 1, {4, 0, 0}, 0, 9, 9, 0},
        {"no node has the GPUs", {{9, {1, 0, 2}}}, 1, {4, 0, 0}, 0, 9, 9, 0},
        {"tasks leave the CPUs free", {{1000, {1, 0, 0}}}, 1, {1, 0, 0}, 0, 9, 9, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin (rows[i].n_max, rows[i].backlog);
        memcpy (view.queued, rows[i].queued, sizeof rows[i].queued);
        if (rows[i].n_nodes)
            start (rows[i].n_nodes, (pxi_load){.used = rows[i].used, .is_reached = true});
        for (uint32_t k = 0; k < rows[i].n_pending; k++)
            scaling_add (&policy, ++last_id, "");
        cr_expect_eq (pass (3).n_submit, rows[i].n_submit, "%s", rows[i].name);
    }
}

Test (scaling, only_the_first_allocation_is_submitted_at_once)
{
    begin (9, 9);
    set_queued (100, (pxi_amount){0});
    cr_assert_eq (pass (0).n_submit, 1);
    begin (9, 1);
    start (1, FULL);
    set_queued (100, (pxi_amount){0});
    cr_assert_eq (pass (2).n_submit, 0);
    set_queued (30, (pxi_amount){0});
    cr_assert_eq (pass (1).n_submit, 0, "the queue is about to be empty");
    cr_assert_eq (pass (10).n_submit, 1, "it has stalled");
    nodes[0].load.used.cpus = 1;
    pass (1);
    nodes[0].load.used.cpus = 4;
    cr_assert_eq (pass (1).n_submit, 0, "the node is full for a moment");
    cr_assert_eq (pass (1).n_submit, 1);
}

Test (scaling, tasks_that_a_quick_allocation_has_just_taken_do_not_cause_another)
{
    begin (9, 1);
    start (1, FULL);
    set_queued (4, (pxi_amount){0});
    cr_assert_eq (pass (3).n_submit, 1);
    start (1, FULL); /* before sbatch has exited, and before the run has written its load again */
    cr_assert_eq (pass (2).n_submit, 0);
}

Test (scaling, nodes_that_are_starting_count_and_failed_ones_do_not)
{
    begin (9, 9);
    set_queued (4, (pxi_amount){0});
    start (1, FULL)->n_nodes = 2;
    cr_assert_eq (pass (5).n_submit, 0);
    cr_assert_eq (pass (10).n_submit, 1);
    nodes[view.n_nodes++] = (scaling_node){last_id, true, {.capacity = NODE, .is_reached = true}};
    cr_assert_eq (pass (5).n_submit, 0);
    nodes[1].load.is_reached = false;
    cr_assert_eq (pass (5).n_submit, 1);
    nodes[1] = (scaling_node){last_id, false, {.capacity = NODE, .is_reached = true}};
    cr_assert_eq (pass (5).n_submit, 1);
}

Test (scaling, the_newest_pending_allocation_is_cancelled_when_it_is_not_needed)
{
    begin (9, 9);
    start (1, FULL);
    scaling_add (&policy, ++last_id, "");
    allocation *newest = scaling_add (&policy, ++last_id, "");
    set_queued (5, (pxi_amount){0});
    cr_assert_null (pass (100).cancel);
    set_queued (4, (pxi_amount){0});
    cr_assert_null (pass (9).cancel);
    cr_assert_eq (pass (1).cancel, newest);
    newest->cancelled_ns = view.now_ns;
    cr_assert_null (pass (9).cancel);
    cr_assert_eq (pass (1).cancel, newest, "scancel has failed");
    end ("CANCELLED");
    cr_assert (!pass (100).cancel && !policy.n_wasted);
}

Test (scaling, running_allocations_are_cancelled_only_if_they_cannot_work)
{
    static const struct {
        const char *name;
        uint32_t n_nodes, n_queued;
        bool is_live, is_reached, is_draining, has_running;
        uint64_t after_s; /* 0 = never */
    } rows[] = {
        {"idle, which its peers notice", 1, 0, true, true, false, false, 0},
        {"no run is there to connect", 1, 0, true, false, false, false, 0},
        {"unreachable", 2, 1, true, false, false, false, 20},
        {"no peer starts", 0, 1, false, false, false, false, 120},
        {"its peers are gone", 2, 1, false, true, false, false, 30},
        {"a last task runs", 1, 1, false, true, true, false, 0},
        {"only the file system may have failed", 1, 1, false, true, false, true, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin (1, 1);
        set_queued (rows[i].n_queued, (pxi_amount){0});
        view.has_running = rows[i].has_running;
        start (rows[i].n_nodes, (pxi_load){.is_reached = rows[i].is_reached,
                                           .has_left = rows[i].is_draining,
                                           .used.cpus = rows[i].is_draining});
        nodes[0].is_live = nodes[1].is_live = rows[i].is_live;
        cr_expect_null (pass (rows[i].after_s ? rows[i].after_s - 1 : 999).cancel, "%s",
                        rows[i].name);
        cr_expect_eq (pass (1).cancel != NULL, rows[i].after_s != 0, "%s", rows[i].name);
    }
}

Test (scaling, three_useless_allocations_stop_it_for_a_minute_with_their_cause)
{
    static const struct {
        uint32_t n_nodes;
        pxi_load load;
        pxi_queued_tasks queued;
        const char *state, *why; /* NULL = it goes on */
    } rows[] = {
        {0, {0}, {1, {1, 0, 0}}, "FAILED", "started no peer"},
        {2, {0}, {1, {1, 0, 0}}, "COMPLETED", "unreachable nodes"},
        {1, {.used.cpus = 1, .is_reached = true}, {0}, "TIMEOUT", "Raise --time"},
        {1, {.used.cpus = 1, .is_reached = true}, {0}, "PREEMPTED", "in the state PREEMPTED"},
        {1,
         {.is_reached = true},
         {1, {8, 0, 0}},
         "COMPLETED",
         "too few CPUs: 4 on a node, but a task needs 8"},
        {1, {.is_reached = true}, {1, {1, 9000, 0}}, "COMPLETED", "with --mem"},
        {1, {.is_reached = true}, {1, {1, 0, 2}}, "COMPLETED", "too few GPUs"},
        {1, {.is_reached = true}, {1, {1, 0, 0}}, "COMPLETED", "none of the queued tasks"},
        {1, {.used.cpus = 1, .n_finished = 1, .is_reached = true}, {0}, "TIMEOUT", NULL},
        {1, {0}, {0}, "COMPLETED", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char why[SCALING_WHY_SIZE];
        begin (9, 9);
        for (int k = 0; k < 3; k++) {
            set_queued (1, (pxi_amount){0});
            cr_expect_eq (pass (0).n_submit, 1, "row %zu", i);
            set_queued (rows[i].queued.n, rows[i].queued.each);
            start (rows[i].n_nodes, rows[i].load);
            pass (5);
            end (rows[i].state);
        }
        set_queued (1, (pxi_amount){0});
        cr_expect_eq (pass (59).n_submit, !rows[i].why, "row %zu", i);
        cr_expect_eq (policy.stopped_ns != 0, rows[i].why != NULL, "row %zu", i);
        scaling_explain (&policy.wasted, policy.cause, why);
        cr_expect (!rows[i].why || strstr (why, rows[i].why), "%s", why);
        cr_expect (pass (1).n_submit == 1 && !policy.stopped_ns, "row %zu", i);
    }
}

Test (scaling, useless_allocations_beside_a_useful_one_only_pause_the_growth)
{
    for (int is_unused = 0; is_unused < 2; is_unused++) {
        begin (9, 1);
        set_queued (100, (pxi_amount){0});
        start (1, FULL);
        for (int k = 0; k < (is_unused ? 1 : 3); k++) {
            cr_assert_eq (pass (3).n_submit, 1);
            start ((uint32_t)is_unused, (pxi_load){.is_reached = true});
            pass (1);
            end ("COMPLETED");
        }
        cr_assert (!pass (599).n_submit && !policy.stopped_ns);
        cr_assert_eq (pass (1).n_submit, 1);
        end ("TIMEOUT");
        cr_assert (pass (0).n_submit == 1 && !policy.stopped_ns);
    }
}

Test (scaling, allocations_that_may_time_out_too_are_not_replaced)
{
    begin (3, 1);
    set_queued (100, (pxi_amount){0});
    for (int k = 0; k < 3; k++)
        start (1, (pxi_load){.used.cpus = 4, .is_reached = true});
    pass (60);
    end ("TIMEOUT");
    cr_assert_eq (pass (5).n_submit, 0);
    nodes[0].load.n_finished = 1;
    cr_assert_eq (pass (0).n_submit, 1);
}

Test (scaling, an_ending_allocation_is_replaced_at_once_only_if_it_was_useful)
{
    for (uint64_t n_finished = 0; n_finished < 2; n_finished++) {
        begin (9, 1);
        set_queued (1, (pxi_amount){0});
        start (1, (pxi_load){.n_finished = n_finished, .is_reached = true});
        pass (1);
        nodes[0].is_live = false;
        cr_assert_eq (pass (29).n_submit, n_finished);
        cr_assert_eq (pass (1).n_submit, 1);
    }
}

Test (scaling, sbatch_is_retried_with_growing_pauses)
{
    static const uint64_t pauses_s[] = {2, 4, 8, 16, 32};
    for (int has_worked = 0; has_worked < 2; has_worked++) {
        begin (1, 1);
        policy.has_been_useful = has_worked;
        set_queued (1, (pxi_amount){0});
        for (size_t i = 0; i < sizeof pauses_s / sizeof *pauses_s; i++) {
            scaling_refused (&policy, view.now_ns);
            cr_assert_eq (pass (pauses_s[i] - 1).n_submit, 0);
            cr_assert_eq (pass (1).n_submit, 1);
        }
        scaling_refused (&policy, view.now_ns);
        pass (0);
        cr_assert_eq (policy.stopped_ns != 0, !has_worked);
        cr_assert_eq (pass (60).n_submit, 1);
    }
}
