/* client/ends.c with seeded sequences of results. The rest of peer-run is replaced by the stubs below. */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/prng.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "leak.h"
#include "told.h"

enum { COMMANDS = 4, SEEDS = 20000, TRACED_SEEDS = 30, STEPS_MAX = 5000 };
enum { ANY, LOCAL, ISOLATED, SHARED, LARGER, LANES };

static const char *const LANE_NAMES[] = {"anywhere", "locally", "isolated", "in place",
                                         "on a larger host"};

static struct {
    struct run run;
    struct command commands[COMMANDS];
    fleet_terms terms[LANES];
    bool is_refused[LANES], is_traced;
    uint64_t random, n_serials;
    commit_answer answers[COMMANDS + 1]; /* of each command's last log */
    uint32_t n_runs[COMMANDS + 1], n_commits[COMMANDS + 1], n_ends[COMMANDS + 1];
} world;

static uint32_t draw (uint32_t n)
{
    return (uint32_t)(pxi_mix64 (++world.random) % n);
}

#define TRACE(...) (world.is_traced ? tell (__VA_ARGS__) : (void)0)

/* ---- stubs that take part --------------------------------------------------------------------- */

static int open_lane (int lane)
{
    return world.is_refused[lane] ? 0 : lane;
}

int run_lane (const struct run *in, const struct command *command, const char *need)
{
    const fleet_plan *plan = &in->settings.fleet;
    if (command->is_unfit || (!need && (plan->not_here || plan->head.isolates)))
        return 0;
    return open_lane (need ? LARGER : LOCAL);
}

int run_fallback_lane (const struct run *in, const struct command *command)
{
    const fleet_plan *plan = &in->settings.fleet;
    return plan->head.isolates && !plan->not_here && !command->is_unfit
               ? open_lane (ISOLATED)
               : run_lane (in, command, NULL);
}

int fleet_shared_lane (fleet *of, int home)
{
    return open_lane (SHARED);
}

const fleet_terms *fleet_terms_of (const fleet *of, int lane)
{
    return &world.terms[lane];
}

bool fleet_is_here (const fleet *of, const char *peer)
{
    return !strcmp (peer, "here");
}

/* The time of a result is the number of its command. */
static void decide (fleet_end *ended)
{
    const commit_answer answer = world.answers[ended->result->start_ns];
    ended->is_decided = true;
    ended->verdict =
        (coordinator_verdict){.answer = answer, .is_temporary = ended->result->slot == 2};
}

void fleet_validate (fleet *of, fleet_end *ended)
{
    const commit_answer answer = world.answers[ended->result->start_ns];
    if (!ended->is_decided && (answer == COMMIT_CONFLICT || answer == COMMIT_ABORT))
        decide (ended);
}

void fleet_commit (fleet *of, fleet_end *ended)
{
    if (ended->is_decided)
        return;
    decide (ended);
    if (ended->verdict.answer != COMMIT_DONE)
        return;
    world.n_commits[ended->result->start_ns]++;
    TRACE ("    commit %d\n", (int)ended->result->start_ns);
}

void run_report (struct run *in, const struct command *command, const fleet_end *ended,
                 const control_death *death)
{
    world.n_ends[command->item.number]++;
    TRACE ("    %d is over with %d\n", (int)command->item.number, death->exit_code);
}

uint64_t run_first (const struct run *in)
{
    uint64_t first = UINT64_MAX;
    EACH_COMMAND (at, in)
    first = at->item.number && at->item.number < first ? at->item.number : first;
    return first;
}

void run_forget (struct command *command)
{
    free (command->before.memory);
    *command = (struct command){0};
}

bool printer_add (printer *to, const template_values *values, const fleet_end *ended)
{
    free (ended->memory);
    return true;
}

bool learning_note_kill (struct run *in, struct command *killed, const command_result *result)
{
    return ++killed->n_kills <= 3;
}

fleet_end fleet_end_of (command_result *memory)
{
    return (fleet_end){.serial = memory->serial,
                       .result = memory,
                       .output = "",
                       .errors = "",
                       .note = "",
                       .memory = memory};
}

/* ---- stubs that do nothing -------------------------------------------------------------------- */

// clang-format off
bool run_open_fleet (struct run *in) { return true; }
char *run_line (const struct run *from, const queue_item *of, uint32_t slot) { return strdup (""); }
template_values run_values (const struct run *in, const queue_item *of, uint32_t slot) { return (template_values){0}; }
int run_complain (const char *what, const char *why) { return EXIT_OTHER; }
void run_fail (struct run *in, const char *what) {}
void output_tell (const char *format, ...) {}
void report_hide (report *of) {}
void report_end (report *of, const char *host, uint64_t run_ns, bool has_failed) {}
void report_limit (report *of, const char *host, const char *why) {}
void advice_take_end (struct run *in, const queue_item *of, const command_result *result) {}
bool printer_print (printer *of, uint64_t before) { return true; }
void printer_head (printer *of, char *line) { free (line); }
bool results_add (const results *to, const template_values *values, const fleet_end *ended) { return true; }
bool live_trim (const struct command *command, fleet_end *ended) { return false; }
void send_resize (struct run *in) {}
void fleet_forget (fleet *of, uint64_t serial) {}
void fleet_explain (const fleet *of, int lane, char *why, size_t size) {}
void replay_commit (struct run *in, struct command *command, fleet_end *ended) {}
void stopping_expect_commit (void) {}
void stopping_tell_discarded (struct run *in, const struct command *command, bool is_returned) {}
void losses_note_commit (struct run *in, const struct command *command, const command_result *result) {}
void losses_note_rerun (struct run *in, struct command *command, const fleet_end *ended, bool runs_locally) {}
void losses_note_failure (struct run *in, const struct command *command, const command_result *result,
                          const char *why) {}
void losses_note_end (struct run *in, struct command *command, const command_result *result) {}
void learning_note_end (struct run *in, const struct command *of, const command_result *result) {}
void numbers_release (struct run *in, const struct command *ended, uint64_t run_ns) {}
bool copies_notice (struct run *in, const fleet_end *ended) { return false; }
const char *sharing_find_scratch (sharing *of, uint64_t number, const char *note, size_t size) { return NULL; }
bool driver_is_counted (const struct run *in, const queue_item *item) { return true; }
void driver_report_files (struct run *in, const struct command *of, const fleet_end *ended) {}
void driver_complete (struct run *in, const struct command *of, const fleet_end *ended, const control_death *death) {}
void kept_settle (struct kept *of, const struct command *command, bool has_failed) {}
// clang-format on

/* ---- a run ------------------------------------------------------------------------------------ */

static const struct event {
    const char *name;
    uint32_t weight;
    command_result result;
    commit_answer answer;
} EVENTS[] = {
    {"succeeds", 8, {.err = PX_OK}, COMMIT_DONE},
    {"exits with 1", 3, {.exit_code = 1}, COMMIT_DONE},
    {"exits with 2 after two minutes", 1, {.exit_code = 2, .run_ns = 120000000000}, COMMIT_DONE},
    {"conflicts", 4, {.err = PX_OK}, COMMIT_CONFLICT},
    {"conflicts after 9 s", 2, {.run_ns = 9000000000}, COMMIT_CONFLICT},
    {"fails and conflicts", 1, {.exit_code = 1}, COMMIT_CONFLICT},
    {"cannot be committed", 1, {.err = PX_OK}, COMMIT_FAILED},
    {"aborts", 1, {.exit_code = 255, .flags = RESULT_IS_ABORTED}, COMMIT_ABORT},
    {"aborts at a temporary file",
     1,
     {.exit_code = 255, .flags = RESULT_IS_ABORTED, .slot = 2},
     COMMIT_ABORT},
    {"aborts on a host that shares the files",
     1,
     {.exit_code = 255, .flags = RESULT_IS_ABORTED | RESULT_HOST_SHARES},
     COMMIT_ABORT},
    {"finds its host broken", 1, {.exit_code = 127, .fault = FAULT_SURE}, COMMIT_DONE},
    {"cannot start on a broken host",
     1,
     {.exit_code = 127, .fault = FAULT_SURE, .is_unstarted = true},
     COMMIT_DONE},
    {"may lack an instruction", 1, {.signal = 4, .fault = FAULT_MAYBE}, COMMIT_DONE},
    {"fills the host's disk",
     1,
     {.exit_code = 1, .fault = FAULT_MAYBE, .flags = RESULT_HOST_PAUSES},
     COMMIT_DONE},
    {"is too large", 1, {.signal = 9, .fault = FAULT_HUNGRY}, COMMIT_DONE},
    {"is crowded out", 1, {.signal = 9, .fault = FAULT_CROWDED}, COMMIT_DONE},
    {"times out", 1, {.exit_code = -1, .was_ended = true}, COMMIT_DONE},
    {"is given back", 1, {.err = PX_EAGAIN}, COMMIT_DONE},
    {"is given back by a paused host",
     1,
     {.err = PX_EAGAIN, .fault = FAULT_SURE, .flags = RESULT_HOST_PAUSES},
     COMMIT_DONE},
    {"is lost", 1, {.err = PX_ELOST}, COMMIT_DONE},
};

static const struct event *draw_event (bool is_in_place)
{
    for (;;) {
        const struct event *drawn = &EVENTS[draw (sizeof EVENTS / sizeof *EVENTS)];
        if (draw (8) < drawn->weight &&
            (!is_in_place || (drawn->answer == COMMIT_DONE && !drawn->result.fault)))
            return drawn;
    }
}

static void end_one (struct command *command)
{
    const int lane = command->lane, number = (int)command->item.number;
    const fleet_plan *plan = &world.run.settings.fleet;
    const bool is_here = lane == LOCAL || lane == ISOLATED || (!plan->not_here && !draw (3));
    const bool is_in_place = lane == SHARED || (is_here && !plan->head.isolates);
    const struct event *drawn = draw_event (is_in_place);
    command_result *result = malloc (sizeof *result);
    *result = drawn->result;
    result->serial = command->serial;
    result->start_ns = command->item.number;
    result->is_like_here = is_here;
    result->flags |= is_in_place ? 0 : RESULT_HAD_ROOT;
    strcpy (result->peer, is_here ? "here" : draw (2) ? "a" : "b");
    world.answers[number] = drawn->answer;
    world.n_runs[number] += result->err != PX_EAGAIN && !result->is_unstarted;
    TRACE ("  %d %s: %s\n", number, drawn->name, result->peer);
    const fleet_end ended = fleet_end_of (result);
    ends_take_next (&world.run, &ended);
}

static void start (uint64_t number)
{
    struct command *command = &world.commands[number - 1];
    command->item.number = number;
    command->serial = ++world.n_serials;
    command->is_away = command->has_started = true;
    control_begin (world.run.control, number, 0);
    TRACE ("    start %d %s\n", (int)number, LANE_NAMES[command->lane]);
    if (world.is_refused[command->lane])
        ends_take_next (&world.run, &(fleet_end){.refused_lane = command->lane});
}

static void take_event (void)
{
    size_t i = draw (COMMANDS), n_tried = 0;
    while (!world.commands[i].is_away && n_tried++ < COMMANDS)
        i = (i + 1) % COMMANDS;
    cr_assert (world.commands[i].is_away, "the run hangs");
    const int lane = world.commands[i].lane;
    if (lane && !draw (12)) {
        TRACE ("  no host runs commands %s\n", LANE_NAMES[lane]);
        world.is_refused[lane] = true;
        ends_take_next (&world.run, &(fleet_end){.refused_lane = lane});
    } else {
        end_one (&world.commands[i]);
    }
}

static void open_world (uint64_t seed)
{
    memset (&world, 0, sizeof world);
    world.random = seed << 32;
    world.is_traced = seed <= TRACED_SEEDS;
    struct run *in = &world.run;
    fleet_plan *plan = &in->settings.fleet;
    in->commands = world.commands;
    in->n_used = COMMANDS;
    plan->head.once = !draw (4);
    plan->not_here = !draw (4);
    plan->head.isolates = !draw (6);
    in->local.slots = !plan->not_here;
    in->sharing.is_ordered = !draw (5);
    in->settings.has_tries = !plan->head.once && !draw (5);
    in->control =
        control_new (&(control_limits){.slots = COMMANDS, .tries = in->settings.has_tries ? 2 : 1});
    TRACE ("seed %d:%s%s%s%s%s\n", (int)seed, plan->head.once ? " --once" : "",
           plan->not_here ? " --not-here" : "", plan->head.isolates ? " --isolate" : "",
           in->sharing.is_ordered ? " -j 1" : "", in->settings.has_tries ? " --retries 2" : "");
}

static void run_world (uint64_t seed)
{
    struct run *in = &world.run;
    uint64_t n_started = 0;
    open_world (seed);
    for (int n_steps = 0;; n_steps++) {
        cr_assert_lt (n_steps, STEPS_MAX, "seed %d never ends", (int)seed);
        ends_take_due (in);
        const control_step step = control_next (in->control, 0);
        if (step.act == CONTROL_DONE)
            break;
        if (step.act == CONTROL_START && n_started == COMMANDS)
            control_no_more (in->control);
        else if (step.act == CONTROL_START || step.act == CONTROL_AGAIN)
            start (step.act == CONTROL_START ? ++n_started : step.number);
        else
            take_event ();
    }
    for (int i = 1; i <= COMMANDS; i++) {
        if (world.n_ends[i] != 1 || (in->settings.fleet.head.once && world.n_runs[i] > 1) ||
            (!in->settings.has_tries && world.n_commits[i] > 1))
            cr_assert_fail ("seed %d: command %d has %u runs, %u commits and %u ends", (int)seed, i,
                            world.n_runs[i], world.n_commits[i], world.n_ends[i]);
    }
    control_free (&in->control);
    rerun_free (&in->policy);
}

Test (commands_ends, each_command_ends_once_and_once_never_restarts)
{
    tell_begin ();
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        run_world (seed);
    told_check (TEST_STORIES, "ends");
    TEST_NO_LEAKS ();
}

Test (commands_ends, an_unwanted_call_may_finish_if_that_is_cheaper_than_a_new_worker)
{
    const uint64_t ms = 1000000;
    cr_assert_eq (driven_grace_ns (300 * ms, 500 * ms, 2000 * ms), 700 * ms);
    cr_assert_eq (driven_grace_ns (300 * ms, 500 * ms, 600 * ms), 0, "a start is quicker");
    cr_assert_eq (driven_grace_ns (1100 * ms, 500 * ms, 2000 * ms), 0, "it is a straggler");
    cr_assert_eq (driven_grace_ns (300 * ms, 5000 * ms, 60000 * ms), 0, "the job may be ending");
}
