/* Results of each call of a task, and the pool's notices to the agent meanwhile. tests/unit/exec has one file
 * per story: see told.h. All have one slot, so things happen in one order. */
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>
#include <peerexec/cost.h>
#include <peerexec/device.h>

#include "exec_rig.h"
#include "told.h"
#include "wire/chain.h"

/* The call as it stands here, and what it returned. */
#define CALL(call) tell ("%-70s %s\n", #call, px_err_name (call))

static void tell_outcome (const px_outcome *outcome)
{
    tell ("    %s, %u bytes", px_err_name (outcome->code), (unsigned)outcome->bytes_size);
    if (outcome->bytes_size == sizeof (uint64_t))
        tell (": %llu", (unsigned long long)number_in (outcome->bytes));
    for (size_t i = 0; i < outcome->n_failures; i++)
        tell (" [%s on %s, attempt %u, index %u: %s]", outcome->failures[i].task,
              outcome->failures[i].peer, outcome->failures[i].attempt,
              (unsigned)outcome->failures[i].index, outcome->failures[i].message);
    tell ("\n");
}

/* ---- time --------------------------------------------------------------------------------------- */

/* By so much the pool's clock is ahead of the real one. */
static _Atomic uint64_t ahead_ns;
static _Atomic bool tells_progress;

uint64_t __real_pxi_clock_ns (void);
uint64_t __wrap_pxi_clock_ns (void);

uint64_t __wrap_pxi_clock_ns (void)
{
    return __real_pxi_clock_ns () + atomic_load (&ahead_ns);
}

/* Let time pass, in which the run tells how far it is. */
static void tell_progress (px_task *task)
{
    atomic_store (&tells_progress, true);
    atomic_fetch_add (&ahead_ns, UINT64_C (1000000000));
    px_task_sleep (task, 0);
    atomic_store (&tells_progress, false);
}

/* ---- subtasks ----------------------------------------------------------------------------------- */

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}

static px_err fails (px_task *task, const void *input, size_t input_size)
{
    return px_task_fail (task, "not %u", (unsigned)number_in (input));
}

static px_err unknown (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

/* ---- branches ----------------------------------------------------------------------------------- */

static void add_three (px_branch branch)
{
    uint64_t number = 5;
    CALL (px_branch_add (branch, echo, &number, sizeof number));
    number++;
    CALL (px_branch_add (branch, fails, &number, sizeof number));
    number++;
    CALL (px_branch_add (branch, echo, &number, sizeof number));
}

static void tell_results (px_branch branch)
{
    px_outcome outcome;
    uint64_t index = 9;
    CALL (px_branch_result (branch, 0, &outcome));
    CALL (px_branch_next (branch, &index, &outcome));
    tell ("    index %u\n", (unsigned)index);
    tell_outcome (&outcome);
    CALL (px_branch_result (branch, index, &outcome));
    CALL (px_branch_join (branch));
    for (index = 0; index < 4; index++) {
        px_err err = px_branch_result (branch, index, &outcome);
        tell ("    %u: %s\n", (unsigned)index, px_err_name (err));
        if (err == PX_OK)
            tell_outcome (&outcome);
    }
    for (px_err err; (err = px_branch_next (branch, &index, &outcome)) != PX_EEND;)
        tell ("    next %s %u\n", px_err_name (err), (unsigned)index);
}

static void use_closed (px_branch branch)
{
    px_outcome outcome;
    CALL (px_branch_close (branch));
    CALL (px_branch_close (branch));
    CALL (px_branch_add (branch, echo, NULL, 0));
    CALL (px_branch_join (branch));
    CALL (px_branch_result (branch, 0, &outcome));
    CALL (px_branch_next (branch, NULL, &outcome));
    CALL (px_branch_cancel (branch));
}

static px_err branches (px_task *task, const void *input, size_t input_size)
{
    px_branch branch = {0};
    px_outcome outcome;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    CALL (px_branch_join (branch));
    CALL (px_branch_open (task, NULL, NULL, &branch));
    options.number = -2;
    CALL (px_branch_open (task, "story.a", &options, &branch));
    options = (px_branch_options)PX_BRANCH_OPTIONS_INIT;
    options.shared_size = 1;
    CALL (px_branch_open (task, "story.a", &options, &branch));
    options.size = 3;
    CALL (px_branch_open (task, "story.a", &options, &branch));
    CALL (px_branch_open (task, "story.a", NULL, &branch));
    CALL (px_branch_join (branch));
    CALL (px_branch_add (branch, unknown, NULL, 0));
    CALL (px_branch_add (branch, echo, NULL, 1));
    CALL (px_branch_result (branch, 0, &outcome));
    add_three (branch);
    tell_results (branch);
    CALL (px_branch_next (branch, NULL, NULL));
    use_closed (branch);
    return PX_OK;
}

static px_err cancelled (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    uint64_t number = 1;
    px_outcome outcome;
    CALL (px_branch_open (task, "story.b", NULL, &branch));
    CALL (px_branch_add (branch, echo, &number, sizeof number));
    CALL (px_branch_add (branch, echo, &number, sizeof number));
    CALL (px_branch_next (branch, &number, &outcome));
    CALL (px_branch_cancel (branch));
    CALL (px_branch_cancel (branch));
    CALL (px_branch_add (branch, echo, &number, sizeof number));
    CALL (px_branch_join (branch));
    CALL (px_branch_result (branch, 0, &outcome));
    tell_outcome (&outcome);
    CALL (px_branch_close (branch));
    return PX_OK;
}

/* ---- reactions ---------------------------------------------------------------------------------- */

typedef struct reaction {
    px_branch branch;
    px_err last; /* what the last one returns */
} reaction;

static px_err react (void *context, uint64_t index, const px_outcome *outcome)
{
    const reaction *reacts = context;
    tell ("  reaction to %u\n", (unsigned)index);
    tell_outcome (outcome);
    if (index)
        return PX_OK;
    px_outcome other;
    CALL (px_branch_join (reacts->branch));
    CALL (px_branch_close (reacts->branch));
    CALL (px_branch_result (reacts->branch, 0, &other));
    CALL (px_branch_next (reacts->branch, NULL, &other));
    return reacts->last;
}

static px_err reactions (px_task *task, const void *input, size_t input_size)
{
    reaction reacts = {.last = PX_OK};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = react;
    options.react_context = &reacts;
    for (options.subtasks_max = 0; options.subtasks_max < 3; options.subtasks_max++) {
        tell ("\n# at most %u at once\n", options.subtasks_max);
        CALL (px_branch_open (task, "story.c", &options, &reacts.branch));
        add_three (reacts.branch);
        CALL (px_branch_join (reacts.branch));
        CALL (px_branch_close (reacts.branch));
        reacts.last = PX_EEND;
    }
    return PX_OK;
}

/* ---- one task ----------------------------------------------------------------------------------- */

#define LONG_NAME "a_name_that_is_longer_than_any_branch_point_that_can_be_given_a_number"

static px_err itself (px_task *task, const void *input, size_t input_size)
{
    void *room;
    size_t size = 1;
    tell ("%s %u, input %u, cancelled %d\n", px_task_peer_name (task),
          (unsigned)px_task_peer_id (task), (unsigned)number_in (input), px_task_cancelled (task));
    tell ("shared %d, ", px_task_shared (task, &size) != NULL);
    tell ("%u bytes\n", (unsigned)size);
    static const struct {
        const char *name;
        uint64_t standard;
    } tunables[] = {{"story.free", 3}, {"story.set", 3}, {"", 4},
                    {"story.free", 0}, {LONG_NAME, 5},   {"story.free", 6}};
    for (size_t i = 0; i < sizeof tunables / sizeof *tunables; i++)
        tell ("tunable %u: %u\n", (unsigned)i,
              (unsigned)px_tunable (task, tunables[i].name, tunables[i].standard));
    CALL (px_task_sleep (task, 0));
    CALL (px_task_return (task, NULL, 1));
    CALL (px_task_return (task, "first", 6));
    CALL (px_task_return (task, "second", 7));
    CALL (px_task_result (task, 100, &room));
    memset (room, 7, 100);
    CALL (px_task_result (task, 8, &room));
    memcpy (room, input, 8);
    return PX_OK;
}

static px_err causes (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    CALL (px_branch_open (task, "story.d", NULL, &branch));
    add_three (branch);
    CALL (px_branch_join (branch));
    return px_task_fail (task, "so I fail");
}

static px_err only_codes (px_task *task, const void *input, size_t input_size)
{
    return (px_err)number_in (input);
}

/* ---- conveniences ------------------------------------------------------------------------------- */

static px_err part (px_task *task, const void *input, size_t input_size)
{
    const px_range *range = input;
    size_t shared_size;
    const char *shared = px_task_shared (task, &shared_size);
    tell ("  part %u to %u of %s\n", (unsigned)range->begin, (unsigned)range->end,
          shared ? shared : "nothing");
    return PX_OK;
}

static void append (void *total, const void *result, size_t size)
{
    *(uint64_t *)total = *(uint64_t *)total * 10 + number_in (result);
}

static px_err loops (px_task *task, const void *input, size_t input_size)
{
    uint64_t numbers[4] = {1, 2, 3, 4}, results[4] = {0}, total = 0;
    CALL (px_for (task, "story.e", 0, 5, 2, part, "all", 4, NULL, NULL));
    CALL (px_for (task, "story.e", 3, 3, 0, part, NULL, 0, NULL, NULL));
    CALL (px_for (task, "story.e", 3, 2, 0, part, NULL, 0, NULL, NULL));
    CALL (px_for (task, "story.few", 0, 3, 0, part, NULL, 0, NULL, NULL));
    CALL (px_map (task, "story.f", echo, numbers, 8, 4, results, 8));
    for (int i = 0; i < 4; i++)
        tell ("    %u\n", (unsigned)results[i]);
    CALL (px_map (task, "story.f", echo, numbers, 8, 4, results, 4));
    CALL (px_map (task, "story.f", fails, numbers, 8, 4, results, 8));
    CALL (px_map (task, "story.f", echo, numbers, 8, 4, NULL, 8));
    CALL (px_map (task, "story.f", echo, NULL, 8, 4, results, 8));
    CALL (px_map (task, "story.f", echo, NULL, 0, 0, NULL, 0));
    for (int ordered = 0; ordered <= 1; ordered++, total = 0) {
        CALL (px_map_reduce (task, "story.g", echo, numbers, 8, 4, append, &total, ordered));
        tell ("    %u\n", (unsigned)total);
    }
    CALL (px_map_reduce (task, "story.g", fails, numbers, 8, 4, append, &total, 1));
    CALL (px_map_reduce (task, "story.g", echo, numbers, 8, 4, NULL, &total, 1));
    return PX_OK;
}

/* ---- spawned subtasks --------------------------------------------------------------------------- */

typedef struct three {
    char bytes[3];
} three;

typedef struct odd {
    char bytes[61];
} odd;

PX_TYPED_TASK (turned, three, three)
PX_TYPED_TASK (copied, odd, odd)
PX_TYPED_TASK (broken, uint64_t, uint64_t)

static px_err turned (px_task *task, const three *input, three *result)
{
    for (int i = 0; i < 3; i++)
        result->bytes[i] = input->bytes[2 - i];
    return PX_OK;
}

static px_err copied (px_task *task, const odd *input, odd *result)
{
    *result = *input;
    return PX_OK;
}

static px_err broken (px_task *task, const uint64_t *input, uint64_t *result)
{
    return px_task_fail (task, "not %u", (unsigned)*input);
}

static void spawn_three (px_task *task, char first)
{
    three small = {{first, (char)(first + 1), (char)(first + 2)}};
    odd large;
    uint64_t number = 8;
    px_subtask subtasks[3], none = {NULL};
    for (int i = 0; i < 61; i++)
        large.bytes[i] = (char)(i < 60 ? first + i % 20 : 0);
    CALL (px_sync (task, &none, &number));
    CALL (px_spawn (task, &turned_task, &small, &subtasks[0]));
    CALL (px_spawn (task, &copied_task, &large, &subtasks[1]));
    CALL (px_spawn (task, &broken_task, &number, &subtasks[2]));
    CALL (px_sync (task, &subtasks[0], &small));
    CALL (px_sync (task, &subtasks[2], &number));
    memset (&large, 0, sizeof large);
    CALL (px_sync (task, &subtasks[1], &large));
    tell ("    %s\n", large.bytes);
    CALL (px_sync (task, &subtasks[0], &small));
    tell ("    %.3s\n", small.bytes);
    CALL (px_sync (task, &subtasks[0], &small));
}

/* The second time they find the places of the first. */
static px_err spawns (px_task *task, const void *input, size_t input_size)
{
    spawn_three (task, 'a');
    spawn_three (task, 'f');
    return px_task_fail (task, "two are broken");
}

/* ---- ranges ------------------------------------------------------------------------------------- */

static void add_up (void *total, const void *more, size_t size)
{
    *(uint64_t *)total += number_in (more);
}

static px_err sums_c (px_task *task, const px_chunk *chunk)
{
    const uint64_t *numbers = chunk->args[0], *factor = chunk->args[1], *more = chunk->args[2];
    uint64_t *sum = chunk->args[3], *out = chunk->args[4];
    *sum = 0;
    for (uint64_t i = 0; i < chunk->n; i++) {
        out[i] = numbers[i] * *factor + more[1];
        *sum += out[i];
    }
    tell ("  chunk %u to %u:", (unsigned)chunk->begin, (unsigned)chunk->end);
    for (int i = 0; i < 7; i++)
        tell (" %u", (unsigned)chunk->sizes[i]);
    tell (", begin %u, n %u\n", (unsigned)*(const uint64_t *)chunk->args[5],
          (unsigned)*(const uint64_t *)chunk->args[6]);
    return PX_OK;
}

static const px_arg sums_args[] = {PX_IN (uint64_t),
                                   PX_VALUE (uint64_t),
                                   PX_SHARED (uint64_t),
                                   {PX_ARG_REDUCED, 8, 1, PX_NUMBER_BYTES, 0, 0, add_up},
                                   PX_OUT (uint64_t),
                                   PX_BEGIN,
                                   PX_COUNT};
PX_RANGE_TASK (sums, sums_c, sums_args, NULL, NULL, 1)

static px_err ranges (px_task *task, const void *input, size_t input_size)
{
    uint64_t numbers[6] = {1, 2, 3, 4, 5, 6}, out[6] = {0}, factor = 3, more[2] = {0, 1}, sum = 0;
    px_bind binds[] = {PX_BIND_IN (numbers, 48),
                       PX_BIND_IN (&factor, 8),
                       PX_BIND_IN (more, 16),
                       PX_BIND_OUT (&sum, 8),
                       PX_BIND_OUT (out, 48),
                       PX_BIND_NONE,
                       PX_BIND_NONE};
    px_range_options options = PX_RANGE_OPTIONS_INIT;
    options.least = 4;
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 10, 16, binds, 7, &options));
    tell ("    sum %u, last %u\n", (unsigned)sum, (unsigned)out[5]);
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 10, 16, binds, 6, NULL));
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 10, 17, binds, 7, NULL));
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 16, 10, binds, 7, NULL));
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 10, 10, binds, 7, NULL));
    options.size = 1;
    CALL (px_range_branch (task, "story.h", PX_RANGE (sums), 10, 16, binds, 7, &options));
    binds[1].size = 4;
    return px_range_branch (task, "story.h", PX_RANGE (sums), 10, 16, binds, 7, NULL);
}

/* ---- a root that holds the slot, and what the agent hears ---------------------------------------- */

static _Atomic uint64_t n_added;
static _Atomic bool let_go;

static px_err holds (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = 3;
    options.shared = "shared";
    options.shared_size = 7;
    px_err err = px_branch_open (task, "story.held", &options, &branch);
    for (uint64_t i = 0; i < number_in (input) && err == PX_OK; i++) {
        err = px_branch_add (branch, echo, &i, sizeof i);
        atomic_fetch_add (&n_added, 1);
    }
    while (!atomic_load (&let_go) && !px_task_cancelled (task))
        sched_yield ();
    px_outcome first;
    if (atomic_load (&let_go)) {
        CALL (px_branch_result (branch, 0, &first));
        tell_progress (task);
    }
    CALL (px_branch_join (branch));
    for (uint64_t i = 0; i < number_in (input); i++) {
        px_outcome outcome;
        if (px_branch_result (branch, i, &outcome) == PX_OK)
            tell_outcome (&outcome);
    }
    CALL (px_branch_close (branch));
    return err == PX_OK ? px_task_return (task, "held", 5) : err;
}

static _Atomic uint32_t n_asleep;

static px_err sleeps (px_task *task, const void *input, size_t input_size)
{
    atomic_fetch_add (&n_asleep, 1);
    return px_task_sleep (task, UINT64_C (3600000000000));
}

/* A task of three seconds by the pool's clock. With an input, it has a subtask itself. */
static px_err lasts (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    if (input_size && px_branch_open (task, "story.i", NULL, &branch) == PX_OK &&
        px_branch_add (branch, lasts, NULL, 0) == PX_OK)
        px_branch_join (branch);
    atomic_fetch_add (&ahead_ns, UINT64_C (3000000000));
    return px_task_return (task, "it lasted", 10);
}

static px_err waits (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "story.j", NULL, &branch);
    for (size_t size = 0; size < 3 && err == PX_OK; size++)
        err = px_branch_add (branch, lasts, input, size);
    return err == PX_OK ? px_branch_join (branch) : err;
}

static double work (const void *input, size_t input_size)
{
    return 2e-3 * (double)(number_in (input) + 1);
}

static double result_size (const void *input, size_t input_size)
{
    return 8;
}

static double limit (const void *input, size_t input_size)
{
    return 60;
}

static const px_cost_def lasts_cost = {sizeof lasts_cost, "lasts", lasts, NULL, result_size, NULL};
static const px_cost_def echo_cost = {sizeof echo_cost, "echo", echo, work, result_size, limit};

enum {
    ECHO_TASK,
    FAILS,
    BRANCHES,
    CANCELLED,
    REACTIONS,
    ITSELF,
    CAUSES,
    ONLY_CODES,
    PART,
    LOOPS,
    SPAWNS,
    SUMS,
    RANGES,
    HOLDS,
    TURNED,
    COPIED,
    BROKEN,
    SLEEPS,
    LASTS,
    WAITS,
    N_TASKS
};

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"echo",   "fails",  "branches",   "cancelled", "reactions",
                                        "itself", "causes", "only_codes", "part",      "loops",
                                        "spawns", "sums",   "ranges",     "holds",     "turned",
                                        "copied", "broken", "sleeps",     "lasts",     "waits"};
    static px_task_fn *const functions[] = {echo,
                                            fails,
                                            branches,
                                            cancelled,
                                            reactions,
                                            itself,
                                            causes,
                                            only_codes,
                                            part,
                                            loops,
                                            spawns,
                                            sums,
                                            ranges,
                                            holds,
                                            px_whole_turned,
                                            px_whole_copied,
                                            px_whole_broken,
                                            sleeps,
                                            lasts,
                                            waits};
    return (struct rig_tasks){names, functions, N_TASKS};
}

static void tell_taken (const pxi_note_taken *batch)
{
    static const told_field fields[] = {FIELD (pxi_taken, subtask),
                                        FIELD (pxi_taken, branch),
                                        FIELD (pxi_taken, number),
                                        FIELD (pxi_taken, most),
                                        FIELD (pxi_taken, n_subtasks),
                                        FIELD (pxi_taken, n_done),
                                        FIELD (pxi_taken, attempts),
                                        FIELD (pxi_taken, crashes),
                                        FIELD (pxi_taken, limit_ns),
                                        FIELD (pxi_taken, declared.work),
                                        FIELD (pxi_taken, attempt.task),
                                        FIELD (pxi_taken, declared.result_bytes),
                                        FIELD (pxi_taken, attempt.size_bytes),
                                        FIELD (pxi_taken, attempt.n_items),
                                        FIELD (pxi_taken, attempt.key.subtask),
                                        FIELD (pxi_taken, attempt.shared.size_bytes)};
    tell ("TAKEN %u for %u, %u wait", batch->n, (unsigned)batch->token, batch->n_waiting);
    for (uint32_t i = 0; i < batch->n; i++) {
        const pxi_bytes *input = batch->inputs[batch->items[i].attempt.blob];
        tell ("\n     ");
        TELL (&batch->items[i], fields);
        tell (" point=%d input %u%s", batch->items[i].point != 0,
              (unsigned)number_in (pxi_bytes_data (input)), batch->shared[i] ? ", shared" : "");
    }
}

static bool tells_durations;

static void tell_duration (const pxi_note_duration *duration)
{
    static const told_field fields[] = {FIELD (pxi_note_duration, task),
                                        FIELD (pxi_note_duration, nests),
                                        FIELD (pxi_note_duration, input_bytes),
                                        FIELD (pxi_note_duration, result_bytes),
                                        FIELD (pxi_note_duration, n_items),
                                        FIELD (pxi_note_duration, declared.work),
                                        FIELD (pxi_note_duration, declared.result_bytes)};
    tell ("DURATION %u s", (unsigned)(duration->run_ns / 1000000000));
    TELL (duration, fields);
}

/* Some depend on the clock: how long something took, and how far it is. */
static void tell_notice (const pxi_notice *notice)
{
    bool timed = notice->kind == PXI_NOTE_DURATION && notice->duration.run_ns && !tells_durations;
    bool early = notice->kind == PXI_NOTE_PROGRESS && !atomic_load (&tells_progress);
    if (notice->kind == PXI_NOTE_ACTIVE || early || timed)
        return;
    tell ("agent     ");
    if (notice->kind == PXI_NOTE_SURPLUS)
        tell ("SURPLUS %u, task %u, %u items", notice->surplus.count, notice->surplus.task,
              (unsigned)notice->surplus.n_items);
    else if (notice->kind == PXI_NOTE_TAKEN)
        tell_taken (&notice->taken);
    else if (notice->kind == PXI_NOTE_BRANCH_CLOSED)
        tell ("BRANCH_CLOSED %u", (unsigned)notice->branch_closed.branch);
    else if (notice->kind == PXI_NOTE_DURATION)
        tell_duration (&notice->duration);
    else if (notice->kind == PXI_NOTE_PROGRESS)
        tell ("PROGRESS of %u: %u of %u", (unsigned)notice->progress.run,
              (unsigned)notice->progress.n_done, (unsigned)notice->progress.n_known);
    else if (notice->kind == PXI_NOTE_CLOSED)
        tell ("CLOSED");
    if (notice->kind == PXI_NOTE_FINISHED) {
        const pxi_outcome *outcome = &notice->finished.outcome;
        tell ("FINISHED %u, result %d, %s, %u bytes", (unsigned)notice->finished.run,
              notice->finished.result, px_err_name ((px_err)outcome->code),
              (unsigned)pxi_bytes_size (outcome->value));
        tell_chain (outcome->chain, false);
    }
    tell ("\n");
}

/* ---- the stories -------------------------------------------------------------------------------- */

static struct rig *open_story (void)
{
    static const px_cost_def *costs[N_TASKS] = {[ECHO_TASK] = &echo_cost, [LASTS] = &lasts_cost};
    tell_begin ();
    rig_costs = costs;
    rig_at_notice = tell_notice;
    return rig_new_with (1, 65536, "story.set");
}

static void wait_end (struct rig *rig)
{
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_notice_release (&finished);
}

static void end_story (struct rig *rig, const char *name)
{
    wait_notice (rig, PXI_NOTE_CLOSED);
    rig->pool->ops->destroy (&rig->pool);
    free (rig);
    rig_at_notice = NULL;
    TEST_NO_LEAKS ();
    told_check (TEST_STORIES, name);
}

static void close_story (struct rig *rig, const char *name)
{
    submit (rig, (pxi_command){.kind = PXI_CMD_CLOSE});
    end_story (rig, name);
}

Test (exec_stories, each_call_returns_what_it_should)
{
    for (uint32_t task = BRANCHES; task < HOLDS; task++) {
        if (task == PART || task == SUMS)
            continue;
        struct rig *rig = open_story ();
        start (rig, task, task == ONLY_CODES ? PX_ETIMEOUT : 4);
        wait_end (rig);
        close_story (rig, rig_tasks ().names[task]);
    }
}

Test (exec_stories, what_subtasks_take_is_told)
{
    struct rig *rig = open_story ();
    tells_durations = true;
    start (rig, WAITS, 0);
    wait_end (rig);
    close_story (rig, "durations");
}

static void hold_subtasks (struct rig *rig, uint64_t n)
{
    atomic_store (&let_go, false);
    atomic_store (&n_added, 0);
    start (rig, HOLDS, n);
    while (atomic_load (&n_added) < n)
        sched_yield ();
}

static void take (struct rig *rig, uint32_t count)
{
    static uint64_t token;
    token++;
    tell ("\n# take %u\n", count);
    submit (rig, PXI_COMMAND (TAKE, take, .token = token, .count = count));
    pxi_notice taken = wait_notice (rig, PXI_NOTE_TAKEN);
    pxi_notice_release (&taken);
}

static pxi_bytes *account (px_err code)
{
    px_failure failure = {
        .code = code, .attempt = 2, .index = 9, .task = "test.echo", .peer = "w", .message = "no"};
    px_job_share share = {.peer_id = 5, .peer_name = "w", .subtasks = 4, .work_ns = 50};
    px_job_point point = {.point = "story.far",
                          .number = 2,
                          .branches = 3,
                          .offered = 4,
                          .elsewhere = 1,
                          .least = 1,
                          .most = 5,
                          .last = 3};
    return pxi_chain_encode (&(pxi_chain){.failures = &failure,
                                          .n_failures = code != PX_OK,
                                          .shares = &share,
                                          .n_shares = 1,
                                          .points = &point,
                                          .n_points = 1});
}

static void complete (struct rig *rig, uint64_t subtask, px_err code, pxi_bytes *chain)
{
    const uint64_t value = 100 + subtask;
    tell ("\n# %u comes back: %s\n", (unsigned)subtask, px_err_name (code));
    pxi_bytes *bytes = code == PX_OK ? pxi_bytes_copy (&value, sizeof value) : NULL;
    submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = subtask,
                              .attempts = subtask == 1005 ? 0 : 3, .outcome = {code, bytes, chain},
                              .who = {6, 0}, .run_ns = 70, .peer_name = "x"));
}

Test (exec_stories, subtasks_leave_and_come_back)
{
    struct rig *rig = open_story ();
    hold_subtasks (rig, 6);
    take (rig, 2);
    take (rig, 3);
    complete (rig, 1002, PX_OK, NULL);
    complete (rig, 1003, PX_OK, account (PX_OK));
    complete (rig, 1004, PX_EFAILED, account (PX_EFAILED));
    complete (rig, 1004, PX_OK, NULL);
    tell ("\n# one is not done there, and its branch is at its number\n");
    submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = 1005, .attempts = 2,
                              .why = account (PX_ESYSTEM)));
    submit (rig, PXI_COMMAND (CAP, cap, 1001, true, 2));
    take (rig, 5);
    submit (rig, PXI_COMMAND (CAP, cap, 1001, false, 4));
    take (rig, 1);
    tell ("\n# the last outcome is awaited\n");
    complete (rig, 1005, PX_ELOST, NULL);
    complete (rig, 1006, PX_OK, account (PX_ENOMEM));
    atomic_store (&let_go, true);
    wait_end (rig);
    close_story (rig, "away");
}

Test (exec_stories, what_is_stopped_says_so)
{
    struct rig *rig = open_story ();
    hold_subtasks (rig, 3);
    take (rig, 1);
    tell ("\n# the run is stopped\n");
    submit (rig, PXI_COMMAND (STOP, stop, .run = 99));
    submit (rig, PXI_COMMAND (STOP, stop, .run = 1));
    wait_end (rig);
    tell ("\n# of two that sleep one is stopped\n");
    uint64_t sleeper = rig->runs + 1;
    start (rig, SLEEPS, 0);
    start (rig, SLEEPS, 0);
    while (atomic_load (&n_asleep) < 2)
        sched_yield ();
    submit (rig, PXI_COMMAND (STOP, stop, .run = sleeper + 1));
    wait_end (rig);
    submit (rig, PXI_COMMAND (STOP, stop, .run = sleeper));
    wait_end (rig);
    tell ("\n# a task that is not there\n");
    start (rig, N_TASKS, 0);
    wait_end (rig);
    tell ("\n# the pool closes\n");
    hold_subtasks (rig, 2);
    submit (rig, (pxi_command){.kind = PXI_CMD_CLOSE});
    wait_end (rig);
    end_story (rig, "stopped");
}

static _Atomic uint32_t n_progress;

static void count_progress (const pxi_notice *notice)
{
    atomic_fetch_add (&n_progress, notice->kind == PXI_NOTE_PROGRESS);
}

/* The agent takes a run with progress for a tree, and then offers slots to random peers. */
Test (exec_stories, a_long_leaf_reports_no_progress)
{
    rig_at_notice = count_progress;
    struct rig *rig = rig_new (1, 65536);
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = LASTS, .attempt = 1,
                              .input = pxi_bytes_new (0)));
    wait_end (rig);
    cr_expect_eq (atomic_load (&n_progress), 0);
    start (rig, LASTS, 0);
    wait_end (rig);
    cr_expect_gt (atomic_load (&n_progress), 0, "with a subtask");
    rig_free (rig);
}
