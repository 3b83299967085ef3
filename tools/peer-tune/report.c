/* The report: all that was tried and why the chosen numbers win, for people, as JSON, and as charts. */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/output.h"
#include "common/plot.h"
#include "tune.h"

#define NO_EFFECT_RATIO 1.2 /* of the longest to the shortest time in a table */

/* A setting, with means of what was measured and with what is believed. */
typedef struct row {
    pxi_tune_setting setting;
    uint32_t n;
    double extra_percent, messages;
    pxi_tune_belief belief;
} row_t;

static row_t row_of (const story_t *story, const pxi_tune_setting *setting)
{
    row_t row = {.setting = *setting};
    pxi_tune_believe (story->tune, setting, &row.belief);
    for (uint32_t i = 0; i < story->n_tried; i++) {
        if (!pxi_tune_same (story->tune, &story->tried[i].setting, setting))
            continue;
        row.n++;
        row.extra_percent += 100 * story->tried[i].extra_ratio;
        row.messages += (double)story->tried[i].messages;
    }
    row.extra_percent /= row.n ? row.n : 1;
    row.messages /= row.n ? row.n : 1;
    return row;
}

/* Settings that differ from the winner, or without one from the default, in this point alone, smallest value first,
 * each once. Returns how many. */
static uint32_t line_of (const story_t *story, uint32_t point, row_t *line)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < story->n_tried; i++) {
        const pxi_tune_setting *setting = &story->tried[i].setting;
        pxi_tune_setting best = story->result.setting;
        best.values[point] = setting->values[point];
        uint32_t at = 0;
        while (at < n && line[at].setting.values[point] < setting->values[point])
            at++;
        bool known = at < n && line[at].setting.values[point] == setting->values[point];
        if (known || !pxi_tune_same (story->tune, &best, setting))
            continue;
        memmove (line + at + 1, line + at, (n++ - at) * sizeof *line);
        line[at] = row_of (story, setting);
    }
    return n;
}

/* Return the remark on a point without a proven effect. The absence of an effect has to be measured, too. */
static const char *remark_on (const pxi_tune_result *result, const row_t *line, uint32_t n)
{
    double least_s = INFINITY, most_s = 0;
    for (uint32_t i = 0; i < n; i++) {
        least_s = fmin (least_s, line[i].belief.score_s);
        most_s = fmax (most_s, line[i].belief.score_s);
    }
    if (n > 1 && most_s < NO_EFFECT_RATIO * least_s)
        return " (no effect beyond the noise)";
    /* A search that has ended by itself may end at the same run with a larger budget. */
    return result->n_runs >= result->runs_max
               ? " (too few runs to measure its effect: raise --budget)"
               : " (these runs do not show whether its setting matters)";
}

static void print_point (const story_t *story, uint32_t point)
{
    static row_t line[RUNS_MAX + 1];
    const pxi_tune_result *result = &story->result;
    uint32_t n = line_of (story, point, line);
    fprintf (stderr, "\n%s '%s'%s\n  %8s %5s  %10s  %23s  %10s  %9s\n",
             story->points[point].tunable ? "parameter" : "loop", story->points[point].point,
             result->matters[point] ? "" : remark_on (result, line, n),
             story->points[point].tunable ? "grain" : "number", "runs", "time s", "95 % interval",
             "extra work", "messages");
    for (uint32_t i = 0; i < n; i++) {
        const row_t *row = &line[i];
        uint32_t value = row->setting.values[point];
        char interval[64] = ""; /* one run says nothing about its noise */
        if (row->n > 1)
            snprintf (interval, sizeof interval, "%10.4f - %10.4f", row->belief.low_s,
                      row->belief.high_s);
        fprintf (stderr, "%c %8" PRIu32 " %5" PRIu32 " %s%10.4f  %23s  %8.1f %%  %9.0f%s\n",
                 value == story->chosen.values[point] ? '>' : ' ', value, row->n,
                 row->belief.n_cut ? ">" : " ", row->belief.score_s, interval, row->extra_percent,
                 row->messages, value == story->config.points[point].standard ? "  default" : "");
    }
}

static void print_setting (const story_t *story, const pxi_tune_setting *setting)
{
    for (uint32_t i = 0; i < story->n_points; i++)
        fprintf (stderr, "%s%s %" PRIu32 " for %s '%s'", i ? ", " : "",
                 story->points[i].tunable ? "value" : "branch number", setting->values[i],
                 story->points[i].tunable ? "parameter" : "loop", story->points[i].point);
}

/* Print the pairs of the last confirmation, which ends the runs. */
static void print_pairs (const story_t *story)
{
    const uint32_t n_pairs = story->result.check.n_pairs;
    uint32_t n_confirming = 0;
    for (uint32_t i = 0; i < story->n_tried; i++)
        n_confirming += story->tried[i].confirms;
    const tried_t *pair = story->tried + story->n_tried - n_confirming % 2 - (size_t)2 * n_pairs;
    fputs ("confirmation of ", stderr);
    print_setting (story, &story->result.best);
    fprintf (stderr, "\n  %8s  %10s  %11s\n", "pair", "default s", "candidate s");
    for (uint32_t i = 0; i < n_pairs; i++, pair += 2) {
        const bool is_swapped = pxi_confirm_is_other (2 * i);
        fprintf (stderr, "  %8" PRIu32 "  %10.4f  %11.4f\n", i + 1, pair[is_swapped].makespan_s,
                 pair[!is_swapped].makespan_s);
    }
    fputc ('\n', stderr);
}

static void print_gain (const pxi_confirmation *check)
{
    fprintf (stderr,
             "%.1f %% %s time than the default in %" PRIu32
             " pairs of runs (95 %% interval of the gain: %.1f to %.1f %%).\n",
             100 * fabs (check->gain), check->gain < 0 ? "more" : "less", check->n_pairs,
             100 * check->gain_low, 100 * check->gain_high);
}

static void print_verdict (const story_t *story, const pxi_tune_result *result)
{
    if (result->verdict == PXI_TUNE_STANDARD) {
        fputs (result->is_given_up
                   ? "No result: the search has ended early.\n"
                   : "No gain: no setting that was tried looks faster than the default.\n",
               stderr);
        if (!result->is_given_up && !story->interrupted && story->settings->budget &&
            result->n_runs < PXI_TUNE_RUNS_MIN)
            fprintf (stderr, "Raise --budget: a search needs at least %d runs.\n",
                     PXI_TUNE_RUNS_MIN + 1);
        return;
    }
    fputs (result->verdict == PXI_TUNE_BETTER ? "" : "No gain was confirmed: ", stderr);
    print_setting (story, &result->best);
    if (result->check.n_pairs >= PXI_CONFIRM_PAIRS_MIN) {
        fputs (result->verdict == PXI_TUNE_BETTER ? " wins: " : " took ", stderr);
        print_gain (&result->check);
    } else {
        fprintf (stderr,
                 " looks best. Confirming it takes %d runs with that setting and %d with the "
                 "default, but tuning stopped earlier.\n",
                 PXI_CONFIRM_PAIRS_MIN, PXI_CONFIRM_PAIRS_MIN);
    }
    if (result->check.verdict == PXI_CONFIRM_UNDECIDED ||
        (result->check.verdict == PXI_CONFIRM_OPEN && !story->settings->budget &&
         result->check.n_pairs && !story->interrupted))
        fprintf (stderr,
                 "The run times vary by %.0f %%. Try again when the hosts have less load.\n",
                 100 * result->noise);
    else if (result->check.verdict == PXI_CONFIRM_OPEN && story->settings->budget &&
             !story->interrupted)
        fprintf (stderr,
                 "Raise --budget: a confirmation needs at least %d runs in all, and more if their "
                 "times vary.\n",
                 PXI_TUNE_RUNS_MIN + 1);
}

static void print_profile (const story_t *story)
{
    bool is_told = story->result.verdict == PXI_TUNE_BETTER;
    EACH_TARGET (target, story) {
        if (target->is_kept)
            fprintf (stderr, "The existing profile is unchanged.\nprofile: %s\n",
                     target->before.path);
        if (!target->is_written)
            continue;
        if (!is_told)
            fprintf (stderr, "%sThe defaults were saved.\n",
                     story->result.is_saved_refuted
                         ? "The settings of the existing profile were no faster than the defaults. "
                         : "");
        is_told = true;
        fprintf (stderr, "profile: %s\n", target->path);
    }
}

void report_print (const story_t *story)
{
    char cluster[PX_WHY_SIZE];
    const pxi_tune_result *result = &story->result;
    pxi_fingerprint_text (&story->targets[0].profile.cluster, cluster, sizeof cluster);
    output_tell ("%s %s: %s; %" PRIu32 " runs, %" PRIu32 " discarded%s\n", bed_name (story->bed),
                 story->bed->argument, cluster, result->n_runs, story->n_spoiled,
                 story->interrupted ? ", interrupted" : "");
    for (uint32_t i = 0; i < story->n_points; i++)
        print_point (story, i);
    fputc ('\n', stderr);
    if (result->check.n_pairs)
        print_pairs (story);
    print_verdict (story, result);
    if (story->bed->program && story->bed->program->n_varying)
        fprintf (stderr,
                 "Lines of output that were not compared, because they vary even with the default "
                 "settings: %zu.\n",
                 story->bed->program->n_varying);
    print_profile (story);
}

/* ---- JSON ------------------------------------------------------------------------------------- */

static json_t *json_setting (const story_t *story, const pxi_tune_setting *setting)
{
    json_t *object = json_object ();
    for (uint32_t i = 0; i < story->n_points; i++)
        json_object_set_new (object, story->points[i].point,
                             json_integer ((json_int_t)setting->values[i]));
    return object;
}

static json_t *json_runs (const story_t *story)
{
    json_t *array = json_array ();
    for (uint32_t i = 0; i < story->n_tried; i++) {
        const tried_t *tried = &story->tried[i];
        json_array_append_new (array, json_pack ("{s:o, s:f, s:b, s:f, s:I, s:f, s:b}", "numbers",
                                                 json_setting (story, &tried->setting),
                                                 "makespan_s", tried->makespan_s, "cut", tried->cut,
                                                 "extra_percent", 100 * tried->extra_ratio,
                                                 "messages", (json_int_t)tried->messages,
                                                 "overhead_percent", tried->overhead_percent,
                                                 "confirmation", tried->confirms));
    }
    return array;
}

static json_t *json_values (const story_t *story, uint32_t point)
{
    static row_t line[RUNS_MAX + 1];
    uint32_t n = line_of (story, point, line);
    json_t *array = json_array ();
    for (uint32_t i = 0; i < n; i++) {
        const row_t *row = &line[i];
        json_array_append_new (
            array, json_pack ("{s:I, s:I, s:I, s:f, s:f, s:f, s:f, s:f}", "number",
                              (json_int_t)row->setting.values[point], "runs", (json_int_t)row->n,
                              "cut", (json_int_t)row->belief.n_cut, "time_s", row->belief.score_s,
                              "low_s", row->belief.low_s, "high_s", row->belief.high_s,
                              "extra_percent", row->extra_percent, "messages", row->messages));
    }
    return array;
}

static json_t *json_points (const story_t *story, const pxi_tune_result *result)
{
    json_t *array = json_array ();
    for (uint32_t i = 0; i < story->n_points; i++)
        json_array_append_new (array,
                               json_pack ("{s:s, s:b, s:I, s:I, s:I, s:b, s:o}", "name",
                                          story->points[i].point, "grain", story->points[i].tunable,
                                          "number", (json_int_t)story->chosen.values[i], "default",
                                          (json_int_t)story->config.points[i].standard, "high",
                                          (json_int_t)story->config.points[i].high, "matters",
                                          result->matters[i], "values", json_values (story, i)));
    return array;
}

static const char *path_of (const target_t *target)
{
    return target->is_written ? target->path : target->is_kept ? target->before.path : "";
}

bool report_json (const story_t *story, const char *path)
{
    static const char *const verdicts[] = {"default", "not beyond the noise", "better"};
    char cluster[PX_WHY_SIZE];
    const pxi_tune_result *result = &story->result;
    pxi_fingerprint_text (&story->targets[0].profile.cluster, cluster, sizeof cluster);
    const target_t *first = story->targets;
    json_t *profiles = json_array ();
    EACH_TARGET (target, story) {
        if (*path_of (target))
            json_array_append_new (profiles, json_string (path_of (target)));
    }
    json_t *root = json_pack (
        "{s:s, s:s, s:s, s:s, s:s, s:b, s:f, s:f, s:f, s:f, s:I, s:I, s:s, s:b, s:I, s:o, s:o, "
        "s:o}",
        "task", story->bed->task, "argument", story->bed->argument, "digest", first->profile.digest,
        "cluster", cluster, "verdict", verdicts[result->verdict], "interrupted", story->interrupted,
        "gain_percent", 100 * result->check.gain, "gain_low_percent", 100 * result->check.gain_low,
        "gain_high_percent", 100 * result->check.gain_high, "noise_percent", 100 * result->noise,
        "n_runs", (json_int_t)result->n_runs, "n_spoiled", (json_int_t)story->n_spoiled, "profile",
        path_of (first), "profile_kept", first->is_kept, "n_pairs",
        (json_int_t)result->check.n_pairs, "numbers", json_setting (story, &story->chosen),
        "points", json_points (story, result), "runs", json_runs (story));
    json_object_set_new (root, "profiles", profiles);
    return json_write (path, root);
}

/* ---- charts ----------------------------------------------------------------------------------- */

static bool plot_point (const story_t *story, uint32_t point, const char *directory)
{
    static row_t line[RUNS_MAX + 1];
    static double xs[RUNS_MAX], ys[3 * RUNS_MAX];
    static const char *const lines[] = {"makespan", "95 % low", "95 % high"};
    char path[PATH_MAX], title[PX_POINT_SIZE_MAX + 32];
    uint32_t n = line_of (story, point, line);
    for (uint32_t i = 0; i < n; i++) {
        const row_t *row = &line[i];
        xs[i] = 1.0 + row->setting.values[point];
        ys[i] = row->belief.score_s;
        ys[n + i] = row->belief.low_s;
        ys[2 * n + i] = row->belief.high_s;
    }
    const mark_t marks[] = {{1.0 + story->chosen.values[point], "chosen"},
                            {1.0 + story->config.points[point].standard, "default"}};
    snprintf (title, sizeof title, "Elapsed time by %s: %s",
              story->points[point].tunable ? "grain" : "branch number", story->points[point].point);
    const chart_t chart = {.title = title,
                           .x = story->points[point].tunable ? "grain" : "branch number",
                           .y = "seconds",
                           .log_x = true,
                           .x_offset = 1, /* the number 0 has no logarithm */
                           .n_lines = 3,
                           .n_points = n,
                           .lines = lines,
                           .xs = xs,
                           .ys = ys,
                           .marks = marks,
                           .n_marks = marks[0].x == marks[1].x ? 1 : 2};
    return snprintf (path, sizeof path, "%s/%s.svg", directory, story->points[point].point) <
               PATH_MAX &&
           plot_svg (path, &chart);
}

bool report_prepare_plot (const char *directory)
{
    char path[PATH_MAX];
    const bool is_made = mkdir (directory, 0755) == 0 || errno == EEXIST;
    if (!is_made)
        output_tell ("peer-tune: --plot: %s: %s\n", directory, strerror (errno));
    else if (!rerun_find_program ("gnuplot", path))
        output_tell ("peer-tune: warning: --plot needs gnuplot: install it before the search ends "
                     "(Debian: apt-get install gnuplot-nox)\n");
    return is_made;
}

bool report_plot (const story_t *story, const char *directory)
{
    bool drawn = true;
    for (uint32_t i = 0; drawn && i < story->n_points; i++)
        drawn = plot_point (story, i, directory);
    return drawn;
}
