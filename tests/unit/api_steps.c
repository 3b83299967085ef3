/* The search of self-tuning on modelled programs, and its history file. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/tuning/history.h"
#include "api/tuning/walk.h"
#include "base/file.h"
#include "base/prng.h"
#include "base/text.h"

/* Return the time per subtask with `n` workers in all. More than `knee` slow each other down; `floor` bounds that. */
static double time_of (uint32_t n, uint32_t knee, double floor)
{
    return n <= knee ? 1.0 / n : fmin (floor, (double)n / knee) / knee;
}

typedef struct model {
    uint32_t here, high, knees[2];
    double floor, noise;
    bool varies; /* the input has another number of subtasks in each run */
} model;

static double cost_of (const model *of, const pxi_step_setting *setting)
{
    double cost = time_of (of->here + setting->values[0], of->knees[0], of->floor);
    return cost +
           (of->knees[1] ? time_of (of->here + setting->values[1], of->knees[1], of->floor) : 0);
}

static pxi_step_event step (const model *of, pxi_prng *prng, pxi_steps *steps)
{
    pxi_step_plan plan;
    pxi_confirmation confirmation;
    uint32_t n_changed = 0;
    pxi_steps_plan (steps, &plan);
    for (uint32_t i = 0; i < steps->n_points; i++) {
        n_changed += plan.next.values[i] != plan.safe.values[i];
        cr_assert_leq (plan.next.values[i], of->high);
        cr_assert (steps->phase != PXI_STEPS_SEARCH || plan.next.values[i] ||
                       6 * plan.safe.values[i] <= of->here,
                   "0 has no fallback");
    }
    cr_assert (n_changed <= 1 || steps->phase == PXI_STEPS_CONFIRM);
    const uint64_t n = of->varies ? 100 + pxi_prng_below (prng, 10000) : 1000;
    const double noise = 1 + of->noise * (double)pxi_prng_below (prng, 1000) / 1000;
    const pxi_step_run run = {plan.next, (uint64_t)(1e6 * cost_of (of, &plan.next) * noise) * n, n};
    const pxi_step_setting saved = steps->saved;
    const pxi_step_event event = pxi_steps_record (steps, &run, &confirmation);
    cr_assert (pxi_steps_are_valid (steps));
    cr_assert (pxi_walk_is_same (&saved, &steps->saved) ||
               confirmation.n_pairs >= PXI_CONFIRM_PAIRS_MIN);
    return event;
}

/* Run until something happens, and return how many runs that took. */
static uint32_t run_until (const model *of, pxi_prng *prng, pxi_steps *steps, pxi_step_event *event)
{
    uint32_t n_runs = 0;
    for (*event = PXI_STEP_NONE; *event == PXI_STEP_NONE && n_runs < 400; n_runs++)
        *event = step (of, prng, steps);
    return n_runs;
}

/* Run the search to its end, and return how much slower than the optimum its result is. */
static double search (const model *of, uint64_t seed, pxi_steps *steps, uint32_t *n_runs)
{
    pxi_prng prng;
    pxi_step_event event;
    pxi_prng_init (&prng, seed);
    *steps = (pxi_steps){.n_points = of->knees[1] ? 2 : 1,
                         .slots_here = of->here,
                         .high = of->high,
                         .saved = {{of->high, of->knees[1] ? of->high : 0}}};
    *n_runs = run_until (of, &prng, steps, &event);
    cr_assert (event == PXI_STEP_SAVED || event == PXI_STEP_NO_GAIN);
    pxi_step_setting best = {{0}};
    for (uint32_t i = 0; i < steps->n_points; i++)
        best.values[i] = (uint32_t)fmin (of->high, fmax (0, (double)of->knees[i] - of->here));
    return cost_of (of, &steps->saved) / cost_of (of, &best);
}

Test (steps, a_bottleneck_is_found_and_confirmed_in_24_runs)
{
    static const model models[] = {
        {4, 12, {6}, 10, 0.03, false},  {4, 12, {6}, 10, 0.03, true},
        {1, 3, {2}, 10, 0.03, false},   {2, 6, {3}, 10, 0.03, true},
        {8, 24, {4}, 10, 0.03, false},  {8, 56, {20}, 10, 0.03, false},
        {4, 12, {6}, 1.3, 0.03, false}, /* the time is the same from 8 workers on */
    };
    pxi_steps steps;
    uint32_t n_runs;
    for (size_t i = 0; i < sizeof models / sizeof *models; i++) {
        for (uint64_t seed = 1; seed <= 50; seed++) {
            cr_assert_leq (search (&models[i], seed, &steps, &n_runs), 1.101, "model %zu, seed %d",
                           i, (int)seed);
            cr_assert_leq (n_runs, 24, "model %zu, seed %d", i, (int)seed);
        }
    }
}

Test (steps, a_program_that_scales_keeps_the_default)
{
    pxi_steps steps;
    uint32_t n_runs;
    for (uint64_t seed = 1; seed <= 50; seed++) {
        cr_assert_eq (search (&(model){4, 60, {1000}, 10, 0.05, true}, seed, &steps, &n_runs), 1);
        cr_assert_leq (n_runs, 8);
    }
}

Test (steps, two_branch_points_are_searched_one_after_the_other)
{
    pxi_steps steps;
    uint32_t n_runs;
    for (uint64_t seed = 1; seed <= 50; seed++)
        cr_assert_leq (search (&(model){2, 30, {8, 4}, 10, 0.02, false}, seed, &steps, &n_runs),
                       1.1);
}

Test (steps, the_search_ends_whatever_the_noise)
{
    pxi_steps steps;
    uint32_t n_runs;
    for (uint64_t seed = 1; seed <= 50; seed++) {
        search (&(model){2, 30, {8, 4}, 10, 3, true}, seed, &steps, &n_runs);
    }
}

Test (steps, a_slow_first_run_does_not_make_a_worse_number_win)
{
    pxi_step_plan plan;
    const pxi_steps steps = {.n_points = 1,
                             .slots_here = 4,
                             .high = 12,
                             .saved = {{12}},
                             .n_runs = 3,
                             .runs = {{{{12}}, 1350, 1}, {{{12}}, 1000, 1}, {{{4}}, 1100, 1}}};
    pxi_steps_plan (&steps, &plan);
    cr_assert_eq (plan.safe.values[0], 12);
    cr_assert_float_eq (plan.subtask_ns, 1000, 1e-6);
}

Test (steps, only_the_number_that_has_stopped_paying_is_withdrawn)
{
    model of = {2, 30, {8, 4}, 10, 0.02, false};
    pxi_steps steps;
    pxi_prng prng;
    pxi_step_event event;
    uint32_t n_runs;
    search (&of, 1, &steps, &n_runs);
    const pxi_step_setting tuned = steps.saved;
    pxi_prng_init (&prng, 1);
    run_until (&of, &prng, &steps, &event);
    cr_assert_eq (event, PXI_STEP_NONE, "both still pay");
    of.knees[1] = 1000;
    cr_assert_leq (run_until (&of, &prng, &steps, &event), 25);
    cr_assert_eq (event, PXI_STEP_WITHDRAWN);
    cr_assert (steps.saved.values[0] == tuned.values[0] && steps.saved.values[1] == of.high);
    cr_assert_eq (steps.phase, PXI_STEPS_SEARCH);
}

/* ---- the history ------------------------------------------------------------------------------ */

static char directory[4096], profile[4200];

static void make_directory (void)
{
    snprintf (directory, sizeof directory, "%s/history-XXXXXX",
              getenv ("TMPDIR") ? getenv ("TMPDIR") : "/tmp");
    cr_assert_not_null (mkdtemp (directory));
    snprintf (profile, sizeof profile, "%s/p.zpl", directory);
}

static void remove_directory (void)
{
    char path[4300];
    snprintf (path, sizeof path, "%s.runs", profile);
    unlink (path);
    rmdir (directory);
}

TestSuite (history, .init = make_directory, .fini = remove_directory);

Test (history, the_stored_sample_of_version_1_is_read)
{
    char why[PX_WHY_SIZE] = "";
    pxi_history history = {.names = {"file"}};
    pxi_steps steps = {.n_points = 1, .slots_here = 4, .high = 12, .saved = {{2}}};
    pxi_step_plan plan;
    snprintf (history.path, sizeof history.path, "%s/tuning-runs-1", getenv ("TESTS_STORED"));
    cr_assert_eq (pxi_history_read (&history, &steps, why), PX_OK, "%s", why);
    cr_assert_eq (steps.n_runs, 7);
    cr_assert (steps.runs[0].setting.values[0] == 12 && steps.runs[0].elapsed_ns == 4800054415 &&
               steps.runs[0].n_subtasks == 241);
    pxi_steps_plan (&steps, &plan);
    cr_assert_eq (plan.safe.values[0], 2);
    steps.saved.values[0] = 7;
    cr_assert_eq (pxi_history_read (&history, &steps, why), PX_OK, "%s", why);
    cr_assert_eq (steps.n_runs, 0, "the profile was edited");
}

Test (history, the_stored_sample_of_version_2_is_read_and_written_alike)
{
    char why[PX_WHY_SIZE] = "";
    pxi_history history = {.names = {"file"}};
    pxi_steps steps = {.n_points = 1, .slots_here = 4, .high = 12, .saved = {{12}}};
    pxi_text sample, copy;
    snprintf (history.path, sizeof history.path, "%s/tuning-runs-2", getenv ("TESTS_STORED"));
    cr_assert_eq (pxi_history_read (&history, &steps, why), PX_OK, "%s", why);
    cr_assert (steps.phase == PXI_STEPS_CONFIRM && steps.other.values[0] == 2 && steps.n_runs == 3);
    cr_assert_eq (pxi_text_read (history.path, 4096, &sample, why), PX_OK);
    cr_assert (pxi_history_open (&history, profile) && ftruncate (history.fd, 1000) == 0);
    cr_assert (pxi_history_write (&history, &steps));
    cr_assert_eq (pxi_text_read (history.path, 4096, &copy, why), PX_OK, "%s", why);
    cr_assert_str_eq (copy.bytes, sample.bytes);
    steps.runs[0].setting.values[0] = 5;
    cr_assert (pxi_history_write (&history, &steps));
    cr_assert_eq (pxi_history_read (&history, &steps, why), PX_OK, "%s", why);
    cr_assert (steps.phase == PXI_STEPS_SEARCH && !steps.n_runs, "these runs are no pairs");
    pxi_history_close (&history);
    pxi_text_free (&sample);
    pxi_text_free (&copy);
}

Test (history, damage_is_reported_with_its_line)
{
    static const struct {
        const char *text, *says;
        px_err err;
    } cases[] = {
        {"{\"format\":3}\n", "later release", PX_EVERSION},
        {"{\"format\":2}\n", "line 1", PX_ECONFIG},
        {"{\"format\":2,\"phase\":\"x\",\"round\":0,\"saved\":{},\"other\":{}}\n", "line 1",
         PX_ECONFIG},
        {"hello\n", "line 1", PX_ECONFIG},
        {"{\"format\":1}\n{\"elapsed_ns\":5,\"subt", "line 2", PX_ECONFIG},
        {"{\"format\":1}\n\n{\"elapsed_ns\":0,\"subtasks\":1,\"numbers\":{}}\n", "line 3",
         PX_ECONFIG},
        {"{\"format\":1}\n{\"elapsed_ns\":5,\"subtasks\":1,\"numbers\":{\"a\":-1}}\n", "line 2",
         PX_ECONFIG},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[PX_WHY_SIZE] = "";
        pxi_history history = {.names = {"a"}};
        pxi_steps steps = {.n_points = 1, .high = 3};
        cr_assert (pxi_history_open (&history, profile));
        cr_assert (
            pxi_file_put (history.path, cases[i].text, strlen (cases[i].text), PXI_FILE_USUAL));
        cr_assert_eq (pxi_history_read (&history, &steps, why), cases[i].err, "case %zu", i);
        cr_assert_not_null (strstr (why, cases[i].says), "%s", why);
        pxi_history_close (&history);
    }
}

Test (history, only_a_run_that_was_alone_may_record)
{
    pxi_history first = {.fd = -1}, second = first, third = first;
    const struct timespec long_ago[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    cr_assert (pxi_history_open (&first, profile) && futimens (first.fd, long_ago) == 0);
    pxi_history_close (&first);

    cr_assert (pxi_history_open (&first, profile) && first.is_alone);
    cr_assert (pxi_history_open (&second, profile) && !second.is_alone);
    cr_assert_not (pxi_history_claim (&second));
    pxi_history_close (&second);
    cr_assert_not (pxi_history_claim (&first), "the second one has come and gone meanwhile");
    pxi_history_close (&first);

    cr_assert (pxi_history_open (&third, profile) && pxi_history_claim (&third));
    pxi_history_close (&third);
}
