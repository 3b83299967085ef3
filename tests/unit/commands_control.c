/* Many commands in virtual time: a plan says how long each one runs and how it ends, and the story is compared. */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "commands/policy/control.h"
#include "leak.h"

enum {
    COMMANDS_MAX = 24,
    TEXT_MAX = 4096,
    SIGNAL_TERM = 15,
    LOST = 255 /* and not to be started again */
};
#define SECOND UINT64_C (1000000000)

typedef struct plan {
    uint64_t run_s; /* how long it would run */
    int exit_code, signal;
} plan;

typedef struct world {
    const plan *plans;
    size_t n_plans, n_begun, n_running, n_final;
    uint64_t now_ns, ends_ns[COMMANDS_MAX]; /* 0 = does not run */
    bool killed[COMMANDS_MAX];
    size_t n_tries[COMMANDS_MAX];
    char text[TEXT_MAX];
    size_t size;
} world;

__attribute__ ((format (printf, 2, 3))) static void tell (world *in, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    in->size += (size_t)vsnprintf (in->text + in->size, TEXT_MAX - in->size, format, arguments);
    va_end (arguments);
    cr_assert_lt (in->size, TEXT_MAX);
}

static void begin (world *in, control *of, uint64_t number)
{
    control_begin (of, number, in->now_ns);
    in->n_running++;
    in->n_tries[number - 1]++;
    in->ends_ns[number - 1] = in->now_ns + in->plans[number - 1].run_s * SECOND;
    tell (in, " %d:+%d", (int)(in->now_ns / SECOND), (int)number);
}

/* Let time pass until a command ends, or until until_ns. */
static void wait (world *in, control *of, uint64_t until_ns)
{
    size_t next = COMMANDS_MAX;
    for (size_t i = 0; i < in->n_begun; i++) {
        if (in->ends_ns[i] && (next == COMMANDS_MAX || in->ends_ns[i] < in->ends_ns[next]))
            next = i;
    }
    cr_assert_lt (next, COMMANDS_MAX, "waits for nothing:%s", in->text);
    if (until_ns && until_ns < in->ends_ns[next]) {
        in->now_ns = until_ns;
        return;
    }
    in->now_ns = in->ends_ns[next];
    in->ends_ns[next] = 0;
    in->n_running--;
    control_death death = {in->plans[next].exit_code, in->plans[next].signal,
                           in->plans[next].exit_code == LOST};
    if (in->killed[next])
        death = (control_death){0, SIGNAL_TERM, false};
    in->killed[next] = false;
    control_end_kind kind = control_end (of, next + 1, &death, in->now_ns);
    in->n_final += kind == CONTROL_FINAL;
    tell (in, " %d:-%d", (int)(in->now_ns / SECOND), (int)next + 1);
    if (kind != CONTROL_FINAL)
        tell (in, kind == CONTROL_REPEATS ? "?" : "!");
    else if (death.exit_code || death.signal)
        tell (in, "(%d,%d)", death.exit_code, death.signal);
}

/* Run all commands. The story has "2:+3" for command 3 begun at 2 s, "-3" for its end and "x3" for its kill. */
static int play (world *in, const control_limits *limits)
{
    control *of = control_new (limits);
    control_step step;
    while ((step = control_next (of, in->now_ns)).act != CONTROL_DONE) {
        cr_assert_leq (in->n_running, limits->slots);
        if (step.act == CONTROL_WAIT) {
            wait (in, of, step.until_ns);
        } else if (step.act == CONTROL_KILL) {
            tell (in, " %d:x%d", (int)(in->now_ns / SECOND), (int)step.number);
            in->killed[step.number - 1] = true;
            in->ends_ns[step.number - 1] = in->now_ns;
        } else if (step.act == CONTROL_AGAIN) {
            begin (in, of, step.number);
        } else if (in->n_begun < in->n_plans) {
            in->n_begun++;
            begin (in, of, in->n_begun);
        } else {
            control_no_more (of);
        }
    }
    int code = control_exit_code (of);
    cr_expect_eq (in->n_running, 0);
    control_free (&of);
    return code;
}

Test (commands_control, stories_of_commands)
{
    static const struct {
        const char *halt, *timeout;
        uint32_t tries;
        plan plans[COMMANDS_MAX];
        int code;
        const char *story;
    } cases[] = {
        {"never", "0", 1, {{1, 0, 0}, {3, 0, 0}, {1, 0, 0}}, 0, " 0:+1 0:+2 1:-1 1:+3 2:-3 3:-2"},
        {"never", "0", 1, {{1, 2, 0}, {3, 0, 9}}, 2, " 0:+1 0:+2 1:-1(2,0) 3:-2(0,9)"},
        {"never",
         "0",
         3,
         {{1, 2, 0}, {1, 0, 0}},
         1,
         " 0:+1 0:+2 1:-1? 1:+1 1:-2 2:-1? 2:+1 3:-1(2,0)"},
        {"never",
         "0",
         3,
         {{1, LOST, 0}, {1, 2, 0}},
         2,
         " 0:+1 0:+2 1:-1(255,0) 1:-2? 1:+2 2:-2? 2:+2 3:-2(2,0)"},
        {"never", "2", 1, {{5, 0, 0}, {1, 0, 0}}, 1, " 0:+1 0:+2 1:-2 2:x1 2:-1(-1,15)"},
        {"never", "2s", 2, {{5, 0, 0}}, 1, " 0:+1 2:x1 2:-1? 2:+1 4:x1 4:-1(-1,15)"},
        {"never",
         "200%",
         1,
         {{9, 0, 0}, {1, 0, 0}, {1, 0, 0}, {1, 0, 0}},
         1,
         " 0:+1 0:+2 1:-2 1:+3 2:-3 2:+4 3:-4 3:x1 3:-1(-1,15)"},
        {"soon,fail=1",
         "0",
         1,
         {{1, 7, 0}, {2, 8, 0}, {1, 0, 0}},
         7,
         " 0:+1 0:+2 1:-1(7,0) 2:-2(8,0)"},
        {"now,fail=1",
         "0",
         1,
         {{1, 0, 9}, {2, 8, 0}, {1, 0, 0}},
         137,
         " 0:+1 0:+2 1:-1(0,9) 1:x2 1:-2!"},
        {"now,fail=1", "1", 1, {{2, 0, 0}}, 255, " 0:+1 1:x1 1:-1(-1,15)"},
        {"now,fail=1",
         "0",
         2,
         {{1, 7, 0}, {1, 8, 0}, {1, 0, 0}},
         7,
         " 0:+1 0:+2 1:-1? 1:+1 1:-2? 1:+2 2:-1(7,0) 2:x2 2:-2!"},
        {"now,success=1",
         "0",
         1,
         {{1, 7, 0}, {2, 0, 0}, {5, 0, 0}},
         0,
         " 0:+1 0:+2 1:-1(7,0) 1:+3 2:-2 2:x3 2:-3!"},
        {"now,success=1", "0", 1, {{1, 7, 0}, {2, 1, 0}}, 2, " 0:+1 0:+2 1:-1(7,0) 2:-2(1,0)"},
        {"now,done=2",
         "0",
         1,
         {{1, 7, 0}, {2, 1, 0}, {9, 0, 0}},
         2,
         " 0:+1 0:+2 1:-1(7,0) 1:+3 2:-2(1,0) 2:x3 2:-3!"},
        {"soon,fail=50%",
         "0",
         1,
         {{1, 1, 0}, {2, 1, 0}, {3, 1, 0}, {4, 0, 0}},
         50,
         " 0:+1 0:+2 1:-1(1,0) 1:+3 2:-2(1,0) 4:-3(1,0)"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        world in = {.plans = cases[i].plans};
        control_limits limits = {.slots = 2, .tries = cases[i].tries};
        while (cases[i].plans[in.n_plans].run_s)
            in.n_plans++;
        limits.total = in.n_plans;
        cr_assert (halt_read (cases[i].halt, &limits.halt) &&
                   control_read_timeout (cases[i].timeout, &limits));
        int code = play (&in, &limits);
        cr_expect_eq (code, cases[i].code, "case %zu: exit status %d", i, code);
        cr_expect_str_eq (in.text, cases[i].story, "case %zu:%s", i, in.text);
    }
    TEST_NO_LEAKS ();
}

Test (commands_control, commands_can_have_the_time_limit_themselves)
{
    const control_limits limits = {.halt = {HALT_NOW, HALT_FAIL, false, 1},
                                   .slots = 1,
                                   .tries = 1,
                                   .timeout_ns = 2 * SECOND,
                                   .slack_ns = SECOND};
    control *of = control_new (&limits);
    control_death death = {-1, SIGNAL_TERM, false};
    cr_expect_eq (control_timeout (of), 2 * SECOND);
    control_begin (of, 1, 0);
    control_step step = control_next (of, 2 * SECOND);
    cr_expect (step.act == CONTROL_WAIT && step.until_ns == 3 * SECOND);
    cr_expect_eq (control_end (of, 1, &death, 2 * SECOND), CONTROL_FINAL);
    cr_expect_eq (control_exit_code (of), 255);
    control_free (&of);
}

/* Exit codes of GNU parallel for commands that end one after the other with these `codes`. */
Test (commands_control, exit_status_follows_gnu_parallel)
{
    static const struct {
        const char *halt, *codes;
        int code;
    } cases[] = {
        {"never", "00000", 0},
        {"never", "12345", 5},
        {"soon,fail=50%", "07089", 60},
        {"now,fail=2", "070890", 2},
        {"soon,success=2", "30", 1},
        {"soon,success=50%", "3450", 75},
        {"soon,success=50%", "30050", 0},
        {"soon,fail=50%", "3000", 25},
        {"soon,fail=3", "3004", 2},
        {"soon,done=50%", "30050", 20},
        {"soon,fail=50%", "011000", 34},
        {"10%", "1100000000000", 16},
        {"soon,fail=1%", "1100000000000", 8},
        {"1", "30", 3},
        {"2", "30", 3},
        {"-1", "30", 0},
        {"-2", "33", 2},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        halt_tally tally = {.total = strlen (cases[i].codes)};
        cr_assert (halt_read (cases[i].halt, &tally.rule), "%s", cases[i].halt);
        for (const char *code = cases[i].codes; *code; code++)
            halt_count (&tally, *code - '0');
        cr_expect_eq (tally.exit_code, cases[i].code, "%s %s: %d", cases[i].halt, cases[i].codes,
                      tally.exit_code);
    }
    halt_tally many = {0};
    for (int i = 0; i < 1000; i++)
        halt_count (&many, 1);
    cr_expect_eq (many.exit_code, 101);
}

Test (commands_control, wrong_rules_are_refused)
{
    static const char *const rules[] = {"",
                                        "soon",
                                        "soon,",
                                        "fail=1",
                                        "soon,fail",
                                        "soon,fail=",
                                        "soon,fail=x",
                                        "soon,fail=0",
                                        "now,fail=1.5",
                                        "now,fail=101%",
                                        "now,fail=-1",
                                        "3",
                                        "x%",
                                        "now,fail=1%%",
                                        "now,fail=99999999999999999999"};
    static const char *const timeouts[] = {"",    "x",   "-1",   "5x",   "100%",
                                           "nan", "inf", "1e30", "1e9d", "s"};
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
        cr_expect_not (halt_read (rules[i], &(halt_rule){0}), "%s", rules[i]);
    for (size_t i = 0; i < sizeof timeouts / sizeof *timeouts; i++)
        cr_expect_not (control_read_timeout (timeouts[i], &(control_limits){0}), "%s", timeouts[i]);
}

Test (commands_control, every_command_ends_once)
{
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        pxi_prng random;
        plan plans[COMMANDS_MAX];
        pxi_prng_init (&random, seed);
        for (size_t i = 0; i < COMMANDS_MAX; i++)
            plans[i] =
                (plan){1 + pxi_prng_below (&random, 9), pxi_prng_below (&random, 3) ? 0 : 1, 0};
        world in = {.plans = plans, .n_plans = 1 + pxi_prng_below (&random, COMMANDS_MAX)};
        control_limits limits = {.slots = 1 + (uint32_t)pxi_prng_below (&random, 5),
                                 .tries = 1 + (uint32_t)pxi_prng_below (&random, 3),
                                 .timeout_ns = pxi_prng_below (&random, 8) * SECOND};
        limits.timeout_ns += limits.timeout_ns ? SECOND / 2 : 0; /* never when a command ends */
        int failed = 0;
        for (size_t i = 0; i < in.n_plans; i++)
            failed += plans[i].exit_code ||
                      (limits.timeout_ns && limits.timeout_ns < plans[i].run_s * SECOND);
        int code = play (&in, &limits);
        cr_assert_eq (in.n_final, in.n_plans, "seed %d:%s", (int)seed, in.text);
        cr_assert_eq (code, failed, "seed %d: %d of %d:%s", (int)seed, code, failed, in.text);
        for (size_t i = 0; i < in.n_plans; i++)
            cr_assert (in.n_tries[i] && in.n_tries[i] <= limits.tries);
    }
}

Test (commands_control, a_command_is_done_again_although_no_others_start)
{
    halt_rule halt;
    cr_assert (halt_read ("soon,fail=1", &halt));
    control *of = control_new (&(control_limits){.halt = halt, .slots = 2, .tries = 1});
    control_death failed = {.exit_code = 1};
    control_begin (of, 1, 0);
    control_begin (of, 2, 0);
    cr_expect (control_counts (of, 1, &failed) && control_counts (of, 2, &failed));
    cr_expect_eq (control_end (of, 1, &failed, 1), CONTROL_FINAL);
    control_redo (of, 2);
    control_step step = control_next (of, 1);
    cr_assert (step.act == CONTROL_AGAIN && step.number == 2);
    control_begin (of, 2, 1);
    cr_expect_eq (control_end (of, 2, &(control_death){0}, 2), CONTROL_FINAL);
    cr_expect_eq (control_next (of, 2).act, CONTROL_DONE);
    control_free (&of);
}

Test (commands_control, a_throttle_delays_new_commands_until_it_is_lifted)
{
    control *of = control_new (&(control_limits){.slots = 4, .tries = 1});
    control_throttle (of, 2);
    control_begin (of, 1, 0);
    cr_expect_eq (control_next (of, 0).act, CONTROL_START);
    control_begin (of, 2, 0);
    cr_expect_eq (control_next (of, 0).act, CONTROL_WAIT);
    control_throttle (of, 0);
    cr_expect_eq (control_next (of, 0).act, CONTROL_START);
    control_free (&of);
}

Test (commands_control, only_the_last_try_counts)
{
    control *of = control_new (&(control_limits){.slots = 1, .tries = 2});
    const control_death failed = {.exit_code = 1}, lost = {.exit_code = 1, .is_last = true};
    control_begin (of, 1, 0);
    cr_expect (!control_counts (of, 1, &failed) && control_counts (of, 1, &lost));
    cr_expect (control_counts (of, 1, &(control_death){0}));
    control_free (&of);
}

Test (commands_control, a_command_that_was_given_back_has_not_been_tried)
{
    control *of = control_new (&(control_limits){.slots = 1, .tries = 2});
    control_death failed = {.exit_code = 1};
    for (uint64_t at = 0; at < 3; at++) {
        control_begin (of, 1, at);
        control_return (of, 1);
    }
    control_begin (of, 1, 3);
    cr_expect_eq (control_end (of, 1, &failed, 4), CONTROL_REPEATS);
    control_begin (of, 1, 4);
    cr_expect_eq (control_end (of, 1, &failed, 5), CONTROL_FINAL);
    control_free (&of);
}
