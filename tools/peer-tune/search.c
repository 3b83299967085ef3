/* The runs of peer-tune. A first run finds the branch points: those that offer subtasks to other peers. Then src/tune
 * decides what to run. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "core/limits.h"
#include "exec/port.h"
#include "tune.h"

enum { SCOUTS_MAX = 4, GRAIN_FACTOR = 16, GUESS_FACTOR = 4, LESS_WORK_FACTOR = 3 };
#define COLD_NS (SECOND / 4) /* of slot time, which a first run may need just to load its code */

/* ---- progress messages ------------------------------------------------------------------------ */

static void say_setting (const story_t *story, const pxi_tune_setting *setting, char *text,
                         size_t size)
{
    size_t at = 0;
    text[0] = 0;
    for (uint32_t i = 0; i < story->n_points && at < size; i++)
        at += (size_t)snprintf (text + at, size - at, "%s'%s'=%" PRIu32, i ? " " : "",
                                story->points[i].point, setting->values[i]);
}

static void say_progress (const story_t *story, const pxi_tune_setting *setting)
{
    static const char *const stages[] = {"exploring", "searching", "confirming", "done"};
    char now[512], best[512] = "";
    pxi_tune_result result;
    pxi_tune_belief belief;
    if (story->settings->quiet)
        return;
    pxi_tune_read (story->tune, &result);
    pxi_tune_believe (story->tune, &result.best, &belief);
    say_setting (story, setting, now, sizeof now);
    say_setting (story, &result.best, best, sizeof best);
    bool terminal = isatty (STDERR_FILENO);
    fprintf (stderr, "%srun %" PRIu32 " of at most %" PRIu32 " (%s): %s",
             terminal ? "\r\033[K" : "", result.n_runs + 1, result.runs_max, stages[result.stage],
             now);
    if (result.stage == PXI_TUNE_CHECK)
        fprintf (stderr, "; confirmation round %" PRIu32 " compares the default with %s",
                 result.check.n_pairs + 1, best);
    else if (result.n_runs)
        fprintf (stderr, "; best so far %s (%.4f s)", best, belief.score_s);
    fputs (terminal ? "" : "\n", stderr);
    fflush (stderr);
}

static void say_spoiled (const story_t *story, const char *why)
{
    if (!story->settings->quiet)
        fprintf (stderr, "%speer-tune: this run does not count: %s\n",
                 isatty (STDERR_FILENO) ? "\r\033[K" : "", why);
}

/* Only runs with the default are comparable with the first, since tasks that compete less need less slot time. */
static void warn_of_less_work (const story_t *story, uint64_t first_ns)
{
    if (story->least_work_ns < pxi_above (first_ns, COLD_NS) / LESS_WORK_FACTOR)
        output_tell ("peer-tune: warning: a later run did far less work than the first run (%.2f "
                     "instead of %.2f slot seconds), so the result may not hold for real runs. If "
                     "the program skips work whose outputs exist, delete them before each run "
                     "with --prepare COMMAND%s\n",
                     (double)story->least_work_ns / SECOND, (double)first_ns / SECOND,
                     story->settings->prepare ? "; yours may miss some" : "");
}

/* ---- the program's branch points -------------------------------------------------------------- */

/* Run the command of --prepare. False: no run follows, since it has failed or was interrupted. */
static bool prepare (story_t *story, const bed_t *bed)
{
    const rerun_watch how = {"peer-tune", " during --prepare, so nothing is saved",
                             .shows_output = true, .stop_fd = bed->watch->stopped_fd};
    if (!rerun_prepare (story->settings->prepare, &how) && !atomic_load (&bed->watch->stopped))
        story->abort_code = EXIT_FAILED;
    return !story->abort_code && !atomic_load (&bed->watch->stopped);
}

/* The run that finds them also loads what has to be loaded, so its time is not used. */
static int scout (story_t *story, bed_t *bed, trial_t *trial)
{
    /* This sets no limit, but has a task report whether its loops are nested. A program adds it itself. */
    const px_point_number all_loops = {PXI_ALL_LOOPS, PXI_NUMBER_MAX};
    for (int i = 0; i < SCOUTS_MAX; i++) {
        if (bed->program)
            bed->program->n_modules = 0;
        if (!prepare (story, bed))
            return story->abort_code ? story->abort_code : EXIT_CANCELLED;
        bed_run (bed, &all_loops, !bed->program, 0, true, trial);
        if (trial->code != PX_OK && !trial->stopped) {
            if (!trial->work_ns && trial->code != PX_EFAILED)
                complain (bed_name (bed),
                          *trial->refused ? trial->refused : px_err_text (trial->code));
            return trial->code == PX_ENOTASK || trial->code == PX_ENOMODULE ||
                           trial->code == PX_EINVAL
                       ? EXIT_USAGE
                   : trial->code == PX_ENOBODY ? EXIT_NOBODY
                                               : EXIT_FAILED;
        }
        if (!trial->spoiled || trial->stopped)
            return trial->stopped ? EXIT_CANCELLED : EXIT_DONE;
        say_spoiled (story, trial->why);
        story->n_spoiled++;
        bed_settle (bed);
    }
    return fail (EXIT_FAILED, bed_name (bed),
                 "peers keep joining or leaving, so nothing can be measured. Try again when the "
                 "cluster is stable");
}

/* The best number of workers where one worker more saves W / b^2 and costs about a round trip: sqrt (W / o). */
static uint32_t guess_of (const bed_t *bed, const trial_t *trial, uint32_t high)
{
    double overhead_ns = fmax ((double)bed_rtt_ns (bed), 50000);
    double guess = sqrt ((double)trial->work_ns / overhead_ns);
    return guess < high ? (uint32_t)guess : high / 2;
}

/* Within a factor of 16 of what the program does by itself: tasks of a chunk more than that are too few, or so many
 * that what is between them counts. */
static pxi_tune_point range_of_grain (uint32_t standard, const pxi_profile_point *known)
{
    uint32_t low = standard > GRAIN_FACTOR ? standard / GRAIN_FACTOR : 1;
    uint32_t high =
        standard < PX_TUNABLE_MAX / GRAIN_FACTOR ? standard * GRAIN_FACTOR : PX_TUNABLE_MAX;
    return (pxi_tune_point){low, high, standard, known ? known->number : standard / GUESS_FACTOR};
}

/* Take the points that the program does not fix by itself. */
static void take_points (story_t *story, const bed_t *bed, const trial_t *trial)
{
    uint32_t high = bed_workers (bed);
    for (size_t i = 0; i < trial->n_points && story->n_points < PXI_TUNE_POINTS_MAX; i++) {
        const px_job_point *point = &trial->points[i];
        const pxi_profile_point *known = profile_find_tuned (story, point->point);
        const uint32_t low = bed->program && point->least > 0;
        uint32_t number = (uint32_t)point->number;
        /* In a program, the default may rise. */
        uint32_t standard =
            bed->program && point->most > point->number ? (uint32_t)point->most : number;
        if (point->fixed || (point->tunable ? !story->settings->grain : high <= low))
            continue;
        story->points[story->n_points] = *point;
        pxi_tune_point *range = &story->config.points[story->n_points];
        *range =
            point->tunable
                ? range_of_grain (number, known)
                : (pxi_tune_point){
                      .low = low,
                      .high = high,
                      .standard = standard < high ? standard : high,
                      .guess = pxi_max (low, known ? known->number : guess_of (bed, trial, high))};
        story->saved.values[story->n_points++] =
            !known           ? range->standard
            : point->tunable ? known->number
                             : (uint32_t)pxi_max (low, pxi_min (known->number, high));
    }
    story->config.saved = &story->saved;
    story->config.n_points = story->n_points;
}

static int nothing_to_tune (const bed_t *bed, const trial_t *trial)
{
    bool has_branches = false, has_grain = false, has_open = false;
    for (size_t i = 0; i < trial->n_points; i++) {
        has_grain |= trial->points[i].tunable != 0;
        has_branches |= !trial->points[i].tunable;
        has_open |= !trial->points[i].tunable && !trial->points[i].fixed;
    }
    output_tell ("peer-tune: %s: %s%s\n", bed_name (bed),
                 has_open && bed_workers (bed)
                     ? "there is no branch number to tune: the tasks cannot run "
                       "locally, and the other hosts have only one slot"
                 : has_branches ? "no branch number can be tuned, because the program itself sets "
                                  "one for each of its loops"
                                : "there is no branch number to tune: no loop offers subtasks to "
                                  "other peers, because the local peer alone can run them all",
                 has_grain ? "; to tune the size of its subtasks, add --grain" : "");
    return EXIT_DONE;
}

/* ---- the search ------------------------------------------------------------------------------- */

static void try_setting (story_t *story, bed_t *bed, const pxi_tune_setting *setting, double cut_s)
{
    static trial_t trial;
    char text[512];
    px_point_number numbers[PXI_TUNE_POINTS_MAX];
    size_t n = 0;
    bool is_default = true;
    /* A program runs as it will with the profile, where a default is not set. Neither is "no limit". */
    for (uint32_t i = 0; i < story->n_points; i++) {
        const bool is_set = !bed->program && story->points[i].number != PXI_NUMBER_MAX;
        is_default &= setting->values[i] == story->config.points[i].standard;
        if (is_set || setting->values[i] != story->config.points[i].standard)
            numbers[n++] = (px_point_number){story->points[i].point, (int32_t)setting->values[i]};
    }
    const bool is_last_chance = story->n_failed_in_a_row + 1 == PXI_TUNE_SPOILED_MAX;
    if (!prepare (story, bed))
        return;
    bed_run (bed, numbers, n, cut_s, is_last_chance, &trial);
    if (trial.stopped)
        return;
    if (is_default && !trial.cut && (trial.code == PX_OK || trial.code == PX_ENOTASK))
        story->least_work_ns = pxi_min (story->least_work_ns, trial.work_ns);
    say_setting (story, setting, text, sizeof text);
    story->n_failed_in_a_row = trial.spoiled ? story->n_failed_in_a_row + 1 : 0;
    if (trial.differs) {
        output_tell ("%speer-tune: %s: the output changes with %s: %s\n",
                     isatty (STDERR_FILENO) ? "\n" : "", bed_name (bed), text, trial.why);
        output_tell ("peer-tune: no profile was written. If this difference is harmless, such as a "
                     "measured time, add --ignore-output\n");
        story->abort_code = EXIT_DIFFERS;
        return;
    }
    if (trial.spoiled) {
        say_spoiled (story, trial.why);
        story->n_spoiled++;
        pxi_format (story->failure, sizeof story->failure, "with %s, %s", text, trial.why);
        story->has_failed = trial.code != PX_OK && !trial.cut;
        pxi_tune_spoil (story->tune);
        bed_settle (bed);
        return;
    }
    pxi_tune_result result;
    pxi_tune_read (story->tune, &result);
    if (story->n_tried < RUNS_MAX)
        story->tried[story->n_tried++] = (tried_t){*setting,
                                                   trial.makespan_s,
                                                   trial.extra_ratio,
                                                   trial.overhead_percent,
                                                   trial.messages,
                                                   trial.cut,
                                                   result.stage == PXI_TUNE_CHECK};
    pxi_tune_tell (story->tune, &(pxi_tune_sample){trial.cut ? cut_s : trial.makespan_s,
                                                   trial.extra_ratio, trial.cut});
}

/* A time budget leaves half of the time for the confirmation, and at least what its fewest runs will take. */
static bool is_time_to_confirm (const story_t *story, const budget_t *budget)
{
    const uint32_t n_runs = story->n_tried;
    const uint64_t now_ns = px_now_ns ();
    double total_s = 0;
    if (budget->end_ns == PX_FOREVER || n_runs <= PXI_TUNE_RUNS_MIN - 2 * PXI_CONFIRM_PAIRS_MIN)
        return false;
    for (uint32_t i = 0; i < n_runs; i++)
        total_s += story->tried[i].makespan_s;
    const double needed_s = (2 * PXI_CONFIRM_PAIRS_MIN + 1) * total_s / n_runs;
    return now_ns >= budget->half_ns || now_ns + (uint64_t)(needed_s * SECOND) >= budget->end_ns;
}

static void search (story_t *story, bed_t *bed, const budget_t *budget)
{
    pxi_tune_setting setting;
    double cut_s;
    while (!atomic_load (&bed->watch->stopped) && !story->abort_code &&
           px_now_ns () < budget->end_ns) {
        if (is_time_to_confirm (story, budget))
            pxi_tune_conclude (story->tune);
        if (!pxi_tune_ask (story->tune, &setting, &cut_s))
            break;
        say_progress (story, &setting);
        try_setting (story, bed, &setting, cut_s);
    }
    pxi_tune_end (story->tune);
    pxi_tune_read (story->tune, &story->result);
    story->interrupted = atomic_load (&bed->watch->stopped);
    if (!story->settings->quiet && isatty (STDERR_FILENO))
        fputs ("\r\033[K", stderr);
}

static int finish (story_t *story, bed_t *bed)
{
    const settings_t *settings = story->settings;
    int code = profile_save (story, bed);
    if (!settings->quiet)
        report_print (story);
    if (settings->json && !report_json (story, settings->json))
        code = EXIT_USAGE;
    if (settings->plot && !report_plot (story, settings->plot))
        code = EXIT_USAGE;
    if (code != EXIT_DONE || story->interrupted)
        return code == EXIT_DONE ? EXIT_CANCELLED : code;
    /* The time budget may end before the search gives up. */
    if (!story->result.is_given_up && (story->result.n_runs || !story->n_failed_in_a_row))
        return EXIT_DONE;
    output_tell ("peer-tune: %s: the search has ended early, because its last runs did not count: "
                 "%s. Fix the cause, and tune again\n",
                 bed_name (bed), story->failure);
    return story->has_failed ? EXIT_FAILED : EXIT_DONE;
}

/* Only its first run tells which modules and cluster a program has. */
static int identify_program (story_t *story, bed_t *bed)
{
    const program_t *program = bed->program;
    story->n_targets = program->n_modules;
    EACH_TARGET (target, story) {
        const pxi_tune_record *module = &program->modules[target - story->targets];
        pxi_profile *profile = &target->profile;
        target->module = module;
        memcpy (profile->module, module->module, sizeof module->module);
        memcpy (profile->digest, module->digest, sizeof module->digest);
        snprintf (profile->task, sizeof profile->task, "%s.*", module->module);
    }
    snprintf (bed->task, sizeof bed->task, "%s.*", program->modules[0].module);
    if (bed_workers (bed) || story->settings->grain)
        return EXIT_DONE;
    return fail (EXIT_NOBODY, bed_name (bed),
                 "the program ran without other peers, so there is nothing to tune. Start a "
                 "cluster, or give --join ADDRESS, or --local N to start N peers on this host");
}

int search_run (story_t *story, bed_t *bed, const budget_t *budget)
{
    static trial_t first;
    int code = bed->program ? EXIT_DONE : profile_open (story, bed);
    if (code == EXIT_DONE)
        code = scout (story, bed, &first);
    if (code == EXIT_DONE && bed->program)
        code = identify_program (story, bed);
    if (code == EXIT_DONE && bed->program)
        code = profile_open (story, bed);
    if (code != EXIT_DONE)
        return code;
    take_points (story, bed, &first);
    if (!story->n_points)
        return nothing_to_tune (bed, &first);
    story->config.runs_max = budget->runs ? budget->runs - 1 : 0; /* the first run counts, too */
    story->tune = pxi_tune_new (&story->config);
    if (!story->tune)
        return fail (EXIT_FAILED, "search", "out of memory");
    story->least_work_ns = first.work_ns;
    search (story, bed, budget);
    code = story->abort_code ? story->abort_code : finish (story, bed);
    warn_of_less_work (story, first.work_ns);
    pxi_tune_free (&story->tune);
    return code;
}
