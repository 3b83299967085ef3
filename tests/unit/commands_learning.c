/* Estimates of commands (client/model.h) and the pacing of their starts (policy/pacing.h), alone, and together on
 * seeded model hosts in virtual time. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>

#include "base/number.h"
#include "base/prng.h"
#include "commands/client/model.h"
#include "commands/policy/pacing.h"
#include "commands/protocol/protocol.h"

#define MS UINT64_C (1000000)
#define MB UINT64_C (1000000)
#define STEP_NS (10 * MS)

enum { SLOTS = 8, COMMANDS = 200, SEEDS = 20 };

/* ---- estimates -------------------------------------------------------------------------------- */

static void measure (model *to, uint64_t input, uint64_t size_bytes, uint64_t mib, uint64_t cpus)
{
    model_add (to, &(pxi_learned_row){.kind = "sort",
                                      .input = input,
                                      .size_bytes = size_bytes,
                                      .run_ns = mib * MS,
                                      .memory_mib = mib,
                                      .cpus = cpus});
}

static estimate ask (model *of, uint64_t input, uint64_t size_bytes)
{
    return model_estimate (
        of, &(pxi_learned_row){.kind = "sort", .input = input, .size_bytes = size_bytes});
}

Test (commands_model, a_kind_is_known_after_three_measurements)
{
    model known = {0};
    cr_assert_eq (ask (&known, 9, 0).flags, 0);
    measure (&known, 1, 0, 100, 1);
    measure (&known, 2, 0, 200, 1);
    cr_assert_eq (ask (&known, 9, 0).flags, 0);
    measure (&known, 3, 0, 600, 4);
    const estimate found = ask (&known, 9, 0);
    cr_assert_eq (found.flags, ESTIMATE_IS_KNOWN | ESTIMATE_RESERVES);
    cr_assert (found.usual_mib == 300 && found.high_mib == 600 && found.cpus == 2);
    cr_assert_eq (model_estimate (&known, &(pxi_learned_row){.kind = "other"}).flags, 0);
    cr_assert_eq (ask (&known, 9, 50 * MB).flags, 0, "a much larger input is unknown again");
    model_clear (&known);
}

Test (commands_model, an_input_is_recognized_until_its_size_changes)
{
    model known = {0};
    measure (&known, 1, 500, 1600, 4);
    const estimate same = ask (&known, 1, 500);
    cr_assert (same.flags & ESTIMATE_IS_SPECIFIC);
    cr_assert (same.usual_mib == 1700 && same.cpus == 4 && same.run_ms == 1600);
    cr_assert_not (ask (&known, 1, 501).flags & ESTIMATE_IS_SPECIFIC);
    model_clear (&known);
}

Test (commands_model, memory_and_run_time_follow_the_size_of_the_input)
{
    model known = {0};
    for (uint64_t i = 1; i <= 200; i++)
        measure (&known, 0, i % 10 * MB, 20 + i % 10 * 30 + i % 3, 1);
    const estimate large = ask (&known, 0, 100 * MB);
    cr_assert (large.flags & ESTIMATE_IS_SPECIFIC);
    cr_assert_float_eq (large.usual_mib, 3020, 30);
    cr_assert_float_eq (large.run_ms, 3020, 30);
    cr_assert_not (ask (&known, 0, 0).flags & ESTIMATE_RESERVES);
    model_clear (&known);
}

Test (commands_model, each_kill_gives_more_room)
{
    const estimate first = model_raise (&(estimate){.high_mib = 100}, 400);
    cr_assert (first.usual_mib == 500 && (first.flags & ESTIMATE_WAS_KILLED));
    cr_assert_eq (model_raise (&first, 10).usual_mib, 1000);
    estimate last = first;
    for (int i = 0; i < 40; i++)
        last = model_raise (&last, 0);
    cr_assert_geq (last.usual_mib, 1 << 29);
}

Test (commands_model, a_million_commands_need_bounded_memory_and_the_latest_are_saved)
{
    model known = {0}, later = {0};
    pxi_learned all;
    for (uint64_t i = 1; i <= 1000000; i++)
        measure (&known, i, 0, i < 999000 ? 10 : 700, 1);
    cr_assert (model_list (&known, &all));
    cr_assert_leq (all.n, 2 * PXI_LEARNED_ROWS_MAX + MODEL_RECENT);
    cr_assert_eq (all.rows[all.n - 1].input, 1000000);
    for (uint32_t i = 0; i < all.n; i++)
        model_add (&later, &all.rows[i]);
    cr_assert_eq (ask (&later, 0, 0).usual_mib, 700);
    free (all.rows);
    model_clear (&known);
    model_clear (&later);
}

/* Return the model of a second run, after inputs 1 to 8 have needed so much. */
static model restore (uint64_t mib, uint64_t step_mib, uint64_t cpus)
{
    model known = {0};
    for (uint64_t i = 1; i <= 8; i++)
        measure (&known, i, 0, mib + i * step_mib, cpus);
    known.n_saved = known.n_added;
    return known;
}

Test (commands_model, saved_values_are_reserved_only_when_this_run_has_confirmed_them)
{
    const uint32_t saved = ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC | ESTIMATE_IS_SAVED;
    model known = restore (100, 100, 4);
    for (uint64_t i = 1; i <= MODEL_KNOWN; i++) {
        cr_assert_eq (ask (&known, 8, 0).flags, saved | ESTIMATE_IS_UNCONFIRMED);
        measure (&known, i, 0, 110 + i * 100, 4);
    }
    cr_assert_eq (ask (&known, 8, 0).flags, saved | ESTIMATE_RESERVES);
    cr_assert_not (ask (&known, 1, 0).flags & ESTIMATE_IS_SAVED);
    model_clear (&known);
}

Test (commands_model, one_contradiction_drops_the_saved_values_of_a_kind)
{
    static const struct {
        uint64_t mib, cpus, run_ms;
    } cases[] = {{1, 2, 4000},    {9000, 2, 4000}, {4000, 1, 4000},
                 {4000, 8, 4000}, {4000, 2, 100},  {4000, 2, 60000}};
    for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
        pxi_learned all;
        model known = restore (4000, 0, 2);
        measure (&known, 1, 0, 4000, 2);
        model_add (&known, &(pxi_learned_row){.kind = "sort",
                                              .input = i % 2 ? 2 : 99,
                                              .run_ns = cases[i / 2].run_ms * MS,
                                              .memory_mib = cases[i / 2].mib,
                                              .cpus = cases[i / 2].cpus});
        cr_assert_eq (ask (&known, 8, 0).flags, 0, "case %zu", i);
        cr_assert (model_list (&known, &all) && all.n == 2, "only those of this run are saved");
        free (all.rows);
        model_clear (&known);
    }
}

Test (commands_model, a_new_input_among_mixed_sizes_drops_the_others_only_if_it_is_larger)
{
    model known = restore (0, 100, 1), other = restore (0, 100, 1);
    measure (&known, 99, 0, 100, 1);
    cr_assert_eq (ask (&known, 98, 0).usual_mib, 100);
    cr_assert_eq (ask (&known, 8, 0).usual_mib, 850);
    measure (&other, 99, 0, 2000, 1);
    cr_assert_eq (ask (&other, 8, 0).flags, 0);
    model_clear (&known);
    model_clear (&other);
}

Test (commands_model, a_packed_size_is_rounded_up_by_little)
{
    for (uint64_t mib = 0; mib < 100000000; mib += 1 + mib / 7) {
        const uint64_t read =
            command_used_mib (&(command_result){.used_memory = command_pack_mib (mib)});
        cr_assert (read >= mib && read <= mib + mib / 1000, "%llu", (unsigned long long)mib);
    }
}

/* ---- one decision ----------------------------------------------------------------------------- */

static void begin (pacing *host, pacing_task *task, estimate expected, uint64_t used_mib)
{
    pacing_prepare (host, task, 1, &expected, 0, 0);
    pacing_start (host, task, 0);
    pacing_observe (task, used_mib, true, STEP_NS);
}

static bool admits (pacing *host, estimate expected, uint64_t free_mib, uint64_t now_ns)
{
    pacing_task task;
    pacing_prepare (host, &task, 1, &expected, 0, now_ns);
    return pacing_admits (host, &task, free_mib, now_ns);
}

static estimate exactly (uint32_t mib, uint32_t flags)
{
    return (estimate){.flags = ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC | flags,
                      .usual_mib = mib,
                      .high_mib = mib,
                      .run_ms = 1000};
}

Test (commands_pacing, an_idle_host_starts_anything_and_a_full_one_small_tasks)
{
    pacing host = {.running = {&host.running, &host.running}};
    pacing_task running;
    cr_assert (admits (&host, exactly (1000000, 0), 0, 0));
    begin (&host, &running, exactly (500, 0), 100);
    cr_assert (admits (&host, exactly (PACING_SMALL_MIB, 0), 0, STEP_NS));
    cr_assert (admits (&host, exactly (200, 0), 600, STEP_NS));
    cr_assert_not (admits (&host, exactly (200, 0), 599, STEP_NS),
                   "the running one will grow by 400");
}

Test (commands_pacing, tasks_that_wait_for_each_other_do_not_hang)
{
    pacing host = {.running = {&host.running, &host.running}};
    pacing_task running;
    begin (&host, &running, exactly (500, 0), 100);
    cr_assert_not (admits (&host, exactly (500, 0), 400, PACING_STALL_NS - 1));
    cr_assert (admits (&host, exactly (500, 0), 400, PACING_STALL_NS));
    cr_assert_not (admits (&host, exactly (500, ESTIMATE_WAS_KILLED), 400, PACING_STALL_NS));
    pacing_observe (&running, 100, false, PACING_STALL_NS);
    cr_assert_not (admits (&host, exactly (500, 0), 400, PACING_STALL_NS), "it computes");
}

Test (commands_pacing, an_estimate_that_a_busy_task_never_reaches_ends)
{
    pacing host = {.running = {&host.running, &host.running}};
    pacing_task running;
    begin (&host, &running, exactly (500, 0), 10);
    pacing_observe (&running, 10, false, 3000 * MS);
    cr_assert_not (admits (&host, exactly (500, 0), 590, 3000 * MS));
    pacing_observe (&running, 10, false, 5000 * MS);
    cr_assert (admits (&host, exactly (500, 0), 590, 5000 * MS));
}

Test (commands_pacing, a_running_task_that_stays_small_contradicts_a_saved_size)
{
    static const struct {
        uint32_t flags, run_ms;
        bool is_asleep;
        uint64_t holds_ms;
    } cases[] = {{0, 200, false, 1400},
                 {0, 60000, false, 121000},
                 {0, 60000, true, 2050},
                 {ESTIMATE_IS_ONCE, 60000, true, 62000}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        pacing host = {.running = {&host.running, &host.running}};
        pacing_task running;
        estimate saved = exactly (2000, ESTIMATE_IS_SAVED | cases[i].flags);
        saved.run_ms = cases[i].run_ms;
        begin (&host, &running, saved, 1);
        for (uint64_t late_ms = 0; late_ms < 2; late_ms++) {
            const uint64_t now_ns = (cases[i].holds_ms + late_ms) * MS;
            pacing_observe (&running, 1, cases[i].is_asleep, now_ns);
            cr_assert_eq (admits (&host, saved, 1500, now_ns), late_ms, "case %zu", i);
        }
    }
}

Test (commands_pacing, so_does_one_that_ends_small_unless_it_has_failed)
{
    for (int has_failed = 0; has_failed < 2; has_failed++) {
        pacing host = {.running = {&host.running, &host.running}};
        pacing_task ended, running;
        begin (&host, &ended, exactly (5000, ESTIMATE_IS_SAVED), 1);
        begin (&host, &running, exactly (5000, ESTIMATE_IS_SAVED), 1);
        ended.has_failed = has_failed;
        pacing_end (&ended, 1, true);
        cr_assert_eq (admits (&host, exactly (5000, ESTIMATE_IS_SAVED), 4000, STEP_NS),
                      !has_failed);
        cr_assert_not (admits (&host, exactly (5000, 0), 4000, STEP_NS), "a value of this run");
    }
}

Test (commands_pacing, a_task_that_outgrows_a_saved_size_stops_further_starts)
{
    pacing host = {.running = {&host.running, &host.running}};
    pacing_task running;
    begin (&host, &running, exactly (1, ESTIMATE_IS_SAVED), 1);
    cr_assert (admits (&host, exactly (1, ESTIMATE_IS_SAVED), 100, STEP_NS));
    pacing_observe (&running, 200, false, 2 * STEP_NS);
    cr_assert_not (admits (&host, exactly (1, ESTIMATE_IS_SAVED), 100, 2 * STEP_NS));
}

Test (commands_pacing, an_interpreter_gets_longer_to_show_its_size_if_it_may_start_only_once)
{
    for (uint32_t flags = 0; flags <= ESTIMATE_IS_ONCE; flags += ESTIMATE_IS_ONCE) {
        pacing host = {.running = {&host.running, &host.running}};
        pacing_task running;
        begin (&host, &running, (estimate){.flags = flags}, 10);
        pacing_observe (&running, 10, false, 700 * MS);
        cr_assert_eq (admits (&host, (estimate){.flags = flags}, 490, 700 * MS), !flags);
    }
}

Test (commands_pacing, so_does_a_tiny_command_that_may_be_waiting_for_its_files)
{
    for (uint32_t flags = 0; flags <= ESTIMATE_IS_ONCE; flags += ESTIMATE_IS_ONCE) {
        pacing host = {.running = {&host.running, &host.running}};
        pacing_task running;
        begin (&host, &running, (estimate){.flags = flags}, 1);
        pacing_observe (&running, 1, true, 60 * MS);
        cr_assert_eq (admits (&host, (estimate){.flags = flags}, 490, 60 * MS), !flags);
    }
}

/* ---- a model host ----------------------------------------------------------------------------- */

/* A command sleeps, allocates 1 MiB each millisecond, and then works. */
typedef struct command {
    uint64_t mib, pause_ns, work_ns;
    enum { WAITS, RUNS, IS_DONE } state;
    uint32_t n_kills;
    estimate raised;
    uint64_t started_ns, used_mib;
    pacing_task task;
} command;

typedef struct world {
    command commands[COMMANDS];
    uint64_t limit_mib;
    model *known; /* NULL = no learning, and `n_slots` commands run at once */
    uint32_t n_slots, n_running, n_done, n_kills;
    uint64_t now_ns, full_ns; /* full_ns: when all slots were first in use */
    pacing host;
} world;

static void finish (world *in, command *ended, bool is_killed)
{
    pacing_end (&ended->task, ended->used_mib, !is_killed);
    in->n_running--;
    in->n_done += !is_killed;
    in->n_kills += is_killed;
    ended->state = is_killed ? WAITS : IS_DONE;
    if (is_killed) {
        ended->raised = model_raise (&ended->task.expected, ended->used_mib);
        ended->n_kills++;
    } else if (in->known) {
        model_add (in->known, &(pxi_learned_row){.kind = "sort",
                                                 .input = (uint64_t)(ended - in->commands) + 1,
                                                 .run_ns = in->now_ns - ended->started_ns,
                                                 .memory_mib = ended->mib,
                                                 .cpus = 1});
    }
    ended->used_mib = 0;
}

/* The estimate is made when the command gets a slot, and commands start in their order. */
static void start_next (world *in)
{
    for (command *at = in->commands; at < in->commands + COMMANDS && in->n_running < in->n_slots;
         at++) {
        if (at->state != WAITS)
            continue;
        const estimate expected = at->n_kills ? at->raised
                                  : in->known
                                      ? ask (in->known, (uint64_t)(at - in->commands) + 1, 0)
                                      : (estimate){0};
        const uint64_t free_mib = pxi_above (in->limit_mib, pacing_used_mib (&in->host));
        pacing_prepare (&in->host, &at->task, 1, &expected, 0, in->now_ns);
        if (in->known && !pacing_admits (&in->host, &at->task, free_mib, in->now_ns))
            return;
        pacing_start (&in->host, &at->task, in->now_ns);
        at->state = RUNS;
        at->started_ns = in->now_ns;
        in->full_ns = ++in->n_running == in->n_slots && !in->full_ns ? in->now_ns : in->full_ns;
    }
}

static void advance (world *in)
{
    command *largest = NULL;
    in->now_ns += STEP_NS;
    for (command *at = in->commands; at < in->commands + COMMANDS; at++) {
        if (at->state != RUNS)
            continue;
        const uint64_t age_ns = in->now_ns - at->started_ns;
        const uint64_t active_ns = pxi_above (age_ns, at->pause_ns);
        at->used_mib = pxi_min (1 + active_ns / MS, at->mib);
        pacing_observe (&at->task, at->used_mib, !active_ns, in->now_ns);
        if (active_ns >= at->mib * MS + at->work_ns)
            finish (in, at, false);
        else if (!largest || at->used_mib > largest->used_mib)
            largest = at;
    }
    if (largest && pacing_used_mib (&in->host) > in->limit_mib)
        finish (in, largest, true);
}

/* Run all commands, and return how long that took. A fixed number that needs a kill takes for ever. */
static double run (world *in, model *known, uint32_t n_slots)
{
    in->host = (pacing){.running = {&in->host.running, &in->host.running}};
    in->known = known;
    in->n_slots = n_slots;
    in->now_ns = in->full_ns = in->n_running = in->n_done = in->n_kills = 0;
    for (command *at = in->commands; at < in->commands + COMMANDS; at++)
        *at = (command){.mib = at->mib, .pause_ns = at->pause_ns, .work_ns = at->work_ns};
    while (in->n_done < COMMANDS) {
        cr_assert_lt (in->now_ns, 1000000 * STEP_NS, "the run hangs");
        if (!known && in->n_kills)
            return INFINITY;
        start_next (in);
        advance (in);
    }
    return (double)in->now_ns;
}

static void draw (world *made, uint64_t seed, uint64_t pause_ms)
{
    pxi_prng prng;
    pxi_prng_init (&prng, seed);
    made->limit_mib = pxi_prng_between (&prng, 2100, 8000);
    for (command *at = made->commands; at < made->commands + COMMANDS; at++)
        *at = (command){.mib = (uint64_t)(50 * pow (40, pxi_prng_double (&prng))),
                        .pause_ns = pxi_prng_between (&prng, 0, pause_ms) * MS,
                        .work_ns = pxi_prng_between (&prng, 500, 5000) * MS};
}

static void compare_with_fixed_numbers (uint64_t pause_ms)
{
    static world in;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        model known = {0};
        double best_ns = INFINITY;
        draw (&in, seed, pause_ms);
        for (uint32_t n = 1; n <= SLOTS; n++)
            best_ns = fmin (best_ns, run (&in, NULL, n));
        const double first = run (&in, &known, SLOTS) / best_ns;
        const uint32_t n_kills = in.n_kills;
        known.n_saved = known.n_added;
        const double second = run (&in, &known, SLOTS) / best_ns;
        printf ("# seed %d: first run %.2f with %u kills, second %.2f\n", (int)seed, first, n_kills,
                second);
        /* On a host with memory for all slots, the margin of an estimate costs a little. */
        cr_expect (first <= 1.5 && second <= 1.01, "seed %d", (int)seed);
        cr_expect_leq (n_kills, COMMANDS / 4, "seed %d", (int)seed);
        cr_expect_eq (in.n_kills, 0, "seed %d", (int)seed);
        model_clear (&known);
    }
}

Test (commands_pacing, mixed_sizes_are_as_fast_as_the_best_fixed_number)
{
    compare_with_fixed_numbers (0);
}

Test (commands_pacing, so_are_commands_that_allocate_after_a_pause)
{
    compare_with_fixed_numbers (2000);
}

Test (commands_pacing, equal_commands_are_never_killed)
{
    static world in;
    for (uint64_t mib = 50; mib < 2000; mib += mib / 3) {
        model known = {0};
        in.limit_mib = 2000;
        for (command *at = in.commands; at < in.commands + COMMANDS; at++)
            *at = (command){.mib = mib, .work_ns = 2000 * MS};
        run (&in, &known, SLOTS);
        cr_expect_eq (in.n_kills, 0, "%d MiB", (int)mib);
        model_clear (&known);
    }
}

Test (commands_pacing,
      small_sleeping_commands_fill_128_slots_of_a_small_host_in_a_tenth_of_a_second)
{
    static world in = {.limit_mib = 1000};
    model known = {0};
    for (command *at = in.commands; at < in.commands + COMMANDS; at++)
        *at = (command){.mib = 1, .pause_ns = 2000 * MS};
    run (&in, &known, 128);
    cr_assert (in.full_ns && in.full_ns <= 100 * MS, "%d ms", (int)(in.full_ns / MS));
    model_clear (&known);
}
