/* Reports of discarded work, in virtual time. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "commands/policy/waste.h"

#define MS UINT64_C (1000000)
#define SECOND (1000 * MS)
#define CHANGED "it uses n, which changed while it ran"

static char last[1024];
static uint32_t n_lines;

static void take (void *context, const char *line)
{
    snprintf (last, sizeof last, "%s", line);
    n_lines++;
}

static void lose (waste *in, waste_cause cause, const char *why, uint64_t run_ns, uint64_t now_ns)
{
    reason told = {.code = strstr (why, "it locks") ? ABORT_LOCK : ABORT_SPECIAL};
    snprintf (told.what, sizeof told.what, "%.*s", (int)strcspn (why, ";"), why);
    snprintf (told.advice, sizeof told.advice, "%s", why + strcspn (why, ";"));
    waste_add (in,
               &(waste_loss){.cause = cause,
                             .subject = "command 1",
                             .host = "far",
                             .why = told.what,
                             .reason = &told,
                             .runs_locally = cause == WASTE_ABORT,
                             .run_ns = run_ns},
               now_ns);
}

Test (commands_waste, each_advice_is_given_once_and_at_once)
{
    char why[80];
    waste in = {.tell = take};
    lose (&in, WASTE_ABORT, "it uses d/1, which is not exported; add --with d", 20 * MS, 0);
    cr_assert_str_eq (last, "command 1 restarts locally: discarded 0.02 s of work on far: it uses "
                            "d/1, which is not exported; add --with d");
    lose (&in, WASTE_ABORT, "it uses d/2, which is not exported; add --with d", MS, 0);
    lose (&in, WASTE_ABORT, "it uses a, which is a socket", MS, 0);
    lose (&in, WASTE_ABORT, "it uses b, which is a socket", MS, 0);
    lose (&in, WASTE_ABORT, "it locks a", MS, 0);
    lose (&in, WASTE_ABORT, "it locks b", MS, 0);
    cr_assert_eq (n_lines, 3);
    for (int i = 0; i < 99; i++) {
        snprintf (why, sizeof why, "it uses x, which is not exported; add --with %d", i);
        lose (&in, WASTE_ABORT, why, 10 * MS, 0);
    }
    cr_assert_eq (n_lines, WASTE_ADVICE_MAX);
    waste copy = in;
    waste_tell_local (&copy, 200, "command", "it uses x, which is not exported");
    waste_finish (&copy);
    cr_assert_str_eq (last, "200 commands ran locally: it uses x, which is not exported; discarded "
                            "0.97 s of work in 100 aborted attempts");
    waste_finish (&in);
    cr_assert_str_eq (last, "discarded 0.97 s of work in 100 aborted attempts; the last one: it "
                            "uses x, which is not exported");
}

Test (commands_waste, long_losses_are_told_at_once_and_short_ones_summed)
{
    waste in = {.tell = take};
    lose (&in, WASTE_CONFLICT, CHANGED, MS, 0);
    lose (&in, WASTE_TWIN, "another attempt finished first", SECOND, 0);
    cr_assert_eq (n_lines, 0);
    lose (&in, WASTE_CONFLICT, CHANGED, 3600 * SECOND, 0);
    cr_assert_str_eq (last, "command 1: discarded 60 min of work on far: " CHANGED);
    waste_finish (&in);
    cr_assert_str_eq (last, "discarded 0.01 s of work in 1 conflicting attempt: " CHANGED);
    cr_assert_eq (n_lines, 2);
}

static void count_attempts (void *context, const char *line)
{
    unsigned n = 1;
    if (!strncmp (line, "discarded", strlen ("discarded")))
        cr_assert_eq (sscanf (strstr (line, " in "), " in %u", &n), 1);
    *(uint32_t *)context += n;
    n_lines++;
}

Test (commands_waste, an_hour_of_losses_takes_a_line_a_minute_and_none_is_left_out)
{
    for (uint64_t run_ns = 200 * MS; run_ns < 1000 * SECOND; run_ns *= 10) {
        uint32_t n_told = n_lines = 0;
        waste in = {.tell = count_attempts, .context = &n_told};
        for (uint64_t i = 0; i < 36000; i++)
            lose (&in, i % 2 ? WASTE_CONFLICT : WASTE_LOST, CHANGED, run_ns, i * 100 * MS);
        cr_assert (n_lines >= 55 && n_lines <= 60 + WASTE_BURST, "%u", n_lines);
        waste_finish (&in);
        cr_assert_eq (n_told, 36000);
    }
}
