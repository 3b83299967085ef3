/* peer-tune: runs a program again and again, with other branch numbers, and keeps what is best on this cluster.
 *
 * A first run finds the branch points: those that offer subtasks to other peers. Then src/tune decides what to run.
 * A whole program is started for each run (program.c); one peer submits all runs of a task (trial.c). Signals are
 * waited for in a thread of their own: the first one ends the search and keeps what is known. */
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/digest.h"
#include "base/file.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "common/files.h"
#include "cli/local.h"
#include "cli/output.h"
#include "cli/units.h"
#include "store/cluster.h"
#include "tune.h"

enum {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 2,
    EXIT_NOBODY = 5,
    EXIT_DIFFERS = 6,
    EXIT_CANCELLED = 130
};
enum { SCOUTS_MAX = 4, GRAIN_FACTOR = 16, GUESS_FACTOR = 4 };

#define AT(member) offsetof (settings_t, member)
static const option_entry ENTRIES[] = {
    {LIST ("join", AT (join), "ADDRESS", "address of any peer of the cluster (repeatable)")},
    {NUMBER ("local", AT (local), "N", 1, LOCAL_MAX, "start N peers on this host to tune with")},
    {TEXT ("profile", AT (profile), "PATH",
           "profile to start from and to write, or a directory of profiles; default: "
           "$XDG_DATA_HOME/peerexec/profiles")},
    {TEXT ("budget", AT (budget), "RUNS|TIME",
           "stop after this many runs or this much time (90s, 10m, 2h); default: 12 runs for each "
           "branch point")},
    {TEXT ("objective", AT (objective), "makespan|cost",
           "makespan minimises elapsed time (the default); cost does so while duplicate work stays "
           "below --extra")},
    {REAL ("extra", AT (extra_percent), "PERCENT", 0.01, 1000,
           "duplicate work that --objective cost allows; default 5")},
    {NUMBER ("slots", AT (slots), "N", 1, 1024,
             "number of tasks to run at once on this host; default: the number of CPUs")},
    {TEXT ("name", AT (name), "NAME", "peer name of this process")},
    KEY_ENTRY (AT (key)),
    CLUSTER_ENTRY (AT (cluster), "--join, --key and --local"),
    STACK_ENTRY (AT (stack_kib)),
    FILES_ENTRIES (AT (with), AT (also)),
    {NUMBER ("seed", AT (seed), "N", 0, 1e15, "seed of the search; default 1")},
    {TEXT ("plot", AT (plot), "DIR",
           "write an SVG chart of makespan against branch number for each branch point")},
    {TEXT ("json", AT (json), "FILE",
           "write all runs and the result as JSON; - = standard output")},
    {FLAG ("grain", AT (grain),
           "also tune the granularity of subtasks: values of px_tunable () and the grain of px_for "
           "()")},
    {FLAG ("ignore-output", AT (ignore_output),
           "do not check that the program's standard output stays the same")},
    {FLAG ("quiet", AT (quiet), "print neither progress nor the table of results")},
};

static const option_table TABLE = {
    .program = "peer-tune",
    .usage = "[OPTION]... {-- PROGRAM [ARGUMENT]... | PROGRAM TASK [ARG|-]}",
    .purpose = "Autotune the branch numbers of a program, or of one task, on a cluster.\n"
               "The best ones are saved in a profile, which later runs use by themselves.",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue =
        "The first form runs any program that uses libpeerexec several times, and minimises its "
        "elapsed\n"
        "time. --join, --local, --key, --cluster and --slots apply where the program leaves them "
        "open.\n"
        "In the second form, PROGRAM is a module (MODULE.so), or an executable that uses px_main "
        "().\n"
        "TASK is 'name' or 'module.name'. Results and output are not shown.\n"
        "Ctrl-C stops the search and saves the best numbers so far; a second Ctrl-C exits "
        "immediately.\n"
        "Exit codes: 0 success; 1 the program or task failed; 2 invalid options, module, task or "
        "profile;\n"
        "5 no other peer responded; 6 the output depends on the numbers; 130 interrupted.\n",
    .lost = EXIT_USAGE,
};

static int fail (int code, const char *what, const char *why)
{
    output_tell ("peer-tune: %s: %s\n", what, why);
    return code;
}

static int complain (const char *what, const char *why)
{
    return fail (EXIT_USAGE, what, why);
}

/* ---- settings --------------------------------------------------------------------------------- */

typedef struct budget {
    uint32_t runs;   /* 0 = as many as are usual */
    uint64_t end_ns; /* PX_FOREVER = as long as it takes */
} budget_t;

static bool read_budget (const char *text, budget_t *budget)
{
    char *end;
    uint64_t time_ns;
    *budget = (budget_t){0, PX_FOREVER};
    if (!text)
        return true;
    double value = strtod (text, &end);
    if (!*end) {
        budget->runs = value >= 2 && value <= RUNS_MAX ? (uint32_t)value : 0;
        return budget->runs && value == budget->runs;
    }
    if (!units_read_time (text, &time_ns) || !time_ns)
        return false;
    budget->end_ns = px_deadline_ns (time_ns);
    return true;
}

static int check_task (const settings_t *settings, int n_arguments)
{
    char path[PATH_MAX];
    if (n_arguments < 2 || n_arguments > 3)
        return complain (
            "want", "-- PROGRAM [ARGUMENT]..., or PROGRAM TASK [ARG|-]; see 'peer-tune --help'");
    const char *cluster =
        cluster_choose (settings->cluster, settings->join.n || settings->local || settings->key);
    bool is_told = settings->join.n || settings->local;
    if (!is_told && !(cluster && pxi_cluster_find (cluster[0] ? cluster : NULL, path))) {
        bool is_hidden = cluster && cluster_warn ("peer-tune", cluster);
        return is_hidden ? EXIT_USAGE : complain ("--join or --local", "say on which peers");
    }
    return EXIT_DONE;
}

static int check_program (const settings_t *settings)
{
    if (settings->name || settings->stack_kib || settings->with.n || settings->also.n)
        return complain ("--name, --stack-kib, --with and --also",
                         "are for a task. Give a program its own options, such as --px-with");
    return EXIT_DONE;
}

static int check_settings (const settings_t *settings, budget_t *budget)
{
    if (settings->join.n && settings->local)
        return complain ("--join", "does not go with --local");
    if (settings->objective && strcmp (settings->objective, "makespan") &&
        strcmp (settings->objective, "cost"))
        return complain ("--objective", "want makespan or cost");
    if (!read_budget (settings->budget, budget))
        return complain ("--budget",
                         "want a number of runs from 2 to 1024, or a time such as 90s, 10m, 2h");
    return EXIT_DONE;
}

/* ---- what is said meanwhile ------------------------------------------------------------------- */

static void say_setting (const story_t *story, const pxi_tune_setting *setting, char *text,
                         size_t size)
{
    size_t at = 0;
    text[0] = 0;
    for (uint32_t i = 0; i < story->n_points && at < size; i++)
        at += (size_t)snprintf (text + at, size - at, "%s%s=%" PRIu32, i ? " " : "",
                                story->points[i].point, setting->values[i]);
}

static void say_progress (const story_t *story, const pxi_tune_setting *setting)
{
    static const char *const stages[] = {"looks", "searches", "checks", "is done"};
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
    if (result.n_runs)
        fprintf (stderr, "; best so far %s %.4f s", best, belief.score_s);
    fputs (terminal ? "" : "\n", stderr);
    fflush (stderr);
}

static void say_spoiled (const story_t *story, const char *why)
{
    if (!story->settings->quiet)
        fprintf (stderr, "%speer-tune: this run does not count: %s\n",
                 isatty (STDERR_FILENO) ? "\r\033[K" : "", why);
}

/* ---- the program's branch points -------------------------------------------------------------- */

/* The run that finds them also loads what has to be loaded, so its time is not used. */
static int scout (story_t *story, bed_t *bed, trial_t *trial)
{
    for (int i = 0; i < SCOUTS_MAX; i++) {
        bed_run (bed, NULL, 0, 0, true, trial);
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
                 "the cluster changes all the time: nothing can be measured");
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

/* Those that the program does not fix by itself. `before`: the profile to start from, or NULL. */
static void take_points (story_t *story, const bed_t *bed, const trial_t *trial,
                         const pxi_profile *before)
{
    uint32_t high = bed_workers (bed);
    for (size_t i = 0; i < trial->n_points && story->n_points < PXI_TUNE_POINTS_MAX; i++) {
        const px_job_point *point = &trial->points[i];
        const pxi_profile_point *known = pxi_profile_point_of (before, point->point);
        uint32_t number = (uint32_t)point->number;
        /* In a program, the default may rise. */
        uint32_t standard =
            bed->program && point->most > point->number ? (uint32_t)point->most : number;
        if (point->fixed || (point->tunable ? !story->settings->grain : !high))
            continue;
        story->points[story->n_points] = *point;
        story->config.points[story->n_points++] =
            point->tunable
                ? range_of_grain (number, known)
                : (pxi_tune_point){.high = high,
                                   .standard = standard < high ? standard : high,
                                   .guess = known ? known->number : guess_of (bed, trial, high)};
    }
    story->config.n_points = story->n_points;
}

static int nothing_to_tune (const bed_t *bed, const trial_t *trial)
{
    bool has_branches = false, has_grain = false;
    for (size_t i = 0; i < trial->n_points; i++) {
        has_grain |= trial->points[i].tunable != 0;
        has_branches |= !trial->points[i].tunable;
    }
    output_tell ("peer-tune: %s: %s%s\n", bed_name (bed),
                 has_branches
                     ? "the program itself fixes the number of every branch point that it uses"
                     : "no branch point offers anything to other peers: this peer alone is enough",
                 has_grain ? "; its grain can be varied with --grain" : "");
    return EXIT_DONE;
}

/* ---- profiles --------------------------------------------------------------------------------- */

static void say_profile (void *context, px_log_level level, const char *text)
{
    const story_t *story = context;
    if (level <= PX_LOG_NOTICE || !story->settings->quiet)
        output_tell ("peer-tune: %s%s\n", level == PX_LOG_INFO ? "starts from " : "", text);
}

/* How fast the others are is known only after some runs. */
static void take_cluster (story_t *story, bed_t *bed)
{
    px_stats stats = {.size = sizeof stats};
    if (bed->program) {
        story->profile.cluster = bed->program->cluster;
        return;
    }
    bed_look (bed);
    px_peer_stats (bed->peer, &stats);
    pxi_fingerprint_make ((uint32_t)stats.slots, bed->before, bed->n_before,
                          &story->profile.cluster);
}

/* Where the profile goes, and what is there already. */
static int open_profile (story_t *story, bed_t *bed, pxi_profile *before, bool *found)
{
    char directory[PATH_MAX], why[PX_WHY_SIZE] = "";
    struct stat status;
    const char *given = story->settings->profile;
    take_cluster (story, bed);
    if (!given && !pxi_profiles_directory (directory))
        return complain ("--profile", "neither XDG_DATA_HOME nor HOME is set: say where");
    if (given)
        snprintf (directory, sizeof directory, "%s", given);
    bool is_file = given && !(stat (given, &status) == 0 && S_ISDIR (status.st_mode));
    if (is_file)
        snprintf (story->profile_path, sizeof story->profile_path, "%s", given);
    else if (!pxi_folder_make (directory, 0755, 0755) ||
             !pxi_profile_name (directory, &story->profile, story->profile_path))
        return complain (directory, strerror (errno));
    const pxi_profile_wanted wanted = {.module = story->profile.module,
                                       .task = bed->task,
                                       .digest = story->profile.digest,
                                       .cluster = story->profile.cluster};
    pxi_profiles all;
    px_err err = pxi_profiles_load (directory, is_file ? NULL : say_profile, story, &all, why);
    const pxi_profile_file *best = pxi_profiles_choose (&all, &wanted, say_profile, story);
    *found = best != NULL;
    if (best)
        *before = best->profile;
    free (all.files);
    return err == PX_OK ? EXIT_DONE : complain ("profile", why);
}

static void fill_profile (story_t *story, const bed_t *bed)
{
    pxi_profile *profile = &story->profile;
    const pxi_tune_result *result = &story->result;
    pxi_tune_belief belief;
    pxi_tune_believe (story->tune, &result->setting, &belief);
    pxi_profile_date (profile, pxi_clock_unix_ns ());
    snprintf (profile->argument, sizeof profile->argument, "%.200s", bed->argument);
    profile->makespan_s = belief.score_s;
    profile->runs = result->n_runs;
    if (result->verdict == PXI_TUNE_BETTER) {
        profile->gain = 100 * result->gain;
        profile->gain_low = 100 * result->gain_low;
        profile->gain_high = 100 * result->gain_high;
    }
    profile->n_points = story->n_points;
    for (uint32_t i = 0; i < story->n_points; i++) {
        pxi_profile_point *point = &profile->points[i];
        uint32_t standard = (uint32_t)story->points[i].number;
        bool kept = result->setting.values[i] == story->config.points[i].standard;
        snprintf (point->name, sizeof point->name, "%s", story->points[i].point);
        point->grain = story->points[i].tunable != 0;
        point->standard = standard;
        point->number = kept ? standard : result->setting.values[i];
    }
}

/* Write the profile, unless the search was interrupted before it found anything: an older profile then stays. */
static int write_profile (story_t *story, const bed_t *bed)
{
    char why[PX_WHY_SIZE] = "";
    const pxi_tune_result *result = &story->result;
    fill_profile (story, bed);
    if (!result->n_runs || (story->interrupted && result->verdict != PXI_TUNE_BETTER))
        return EXIT_DONE;
    if (pxi_profile_write (story->profile_path, &story->profile, why) != PX_OK)
        return complain ("profile", why);
    story->written = true;
    return EXIT_DONE;
}

/* ---- the search ------------------------------------------------------------------------------- */

static void try_setting (story_t *story, bed_t *bed, const pxi_tune_setting *setting, double cut_s)
{
    static trial_t trial;
    px_point_number numbers[PXI_TUNE_POINTS_MAX];
    size_t n = 0;
    /* A program runs as it will with the profile, where a default is not set. */
    for (uint32_t i = 0; i < story->n_points; i++) {
        if (!bed->program || setting->values[i] != story->config.points[i].standard)
            numbers[n++] = (px_point_number){story->points[i].point, (int32_t)setting->values[i]};
    }
    bed_run (bed, numbers, n, cut_s, false, &trial);
    if (trial.stopped)
        return;
    if (trial.differs) {
        char text[512];
        say_setting (story, setting, text, sizeof text);
        output_tell ("%speer-tune: %s: the output changes with %s: %s\n",
                     isatty (STDERR_FILENO) ? "\n" : "", bed_name (bed), text, trial.why);
        output_tell ("peer-tune: no profile was written. If this difference is harmless, such as a "
                     "measured time, add --ignore-output\n");
        story->differs = true;
        return;
    }
    if (trial.spoiled) {
        say_spoiled (story, trial.why);
        story->n_spoiled++;
        pxi_tune_spoil (story->tune);
        bed_settle (bed);
        return;
    }
    if (story->n_tried < RUNS_MAX)
        story->tried[story->n_tried++] =
            (tried_t){*setting,       trial.makespan_s, trial.extra_ratio, trial.overhead_percent,
                      trial.messages, trial.cut};
    pxi_tune_tell (story->tune, &(pxi_tune_sample){trial.cut ? cut_s : trial.makespan_s,
                                                   trial.extra_ratio, trial.cut});
}

static void search (story_t *story, bed_t *bed, const budget_t *budget)
{
    pxi_tune_setting setting;
    double cut_s;
    while (!atomic_load (&bed->watch->stopped) && !story->differs &&
           px_now_ns () < budget->end_ns && pxi_tune_ask (story->tune, &setting, &cut_s)) {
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
    take_cluster (story, bed);
    int code = write_profile (story, bed);
    if (!settings->quiet)
        report_print (story);
    if (settings->json && !report_json (story, settings->json))
        code = EXIT_USAGE;
    if (settings->plot && !report_plot (story, settings->plot))
        code = EXIT_USAGE;
    return code == EXIT_DONE && story->interrupted ? EXIT_CANCELLED : code;
}

/* Only its first run tells which module and cluster a program has. */
static int identify_program (story_t *story, bed_t *bed)
{
    const program_t *program = bed->program;
    memcpy (story->profile.module, program->module, sizeof program->module);
    memcpy (story->profile.digest, program->digest, sizeof program->digest);
    snprintf (story->profile.task, sizeof story->profile.task, "%s.*", program->module);
    snprintf (bed->task, sizeof bed->task, "%s.*", program->module);
    if (bed_workers (bed) || story->settings->grain)
        return EXIT_DONE;
    return fail (
        EXIT_NOBODY, bed_name (bed),
        "it ran without other peers, so there is nothing to tune. Start a cluster, or give "
        "--join or --local");
}

static int tune (story_t *story, bed_t *bed, const budget_t *budget)
{
    static trial_t first;
    static pxi_profile before;
    bool found = false;
    int code = bed->program ? EXIT_DONE : open_profile (story, bed, &before, &found);
    if (code == EXIT_DONE)
        code = scout (story, bed, &first);
    if (code == EXIT_DONE && bed->program)
        code = identify_program (story, bed);
    if (code == EXIT_DONE && bed->program)
        code = open_profile (story, bed, &before, &found);
    if (code != EXIT_DONE)
        return code;
    take_points (story, bed, &first, found ? &before : NULL);
    if (!story->n_points)
        return nothing_to_tune (bed, &first);
    uint32_t usual = PXI_TUNE_RUNS_PER_POINT * story->n_points;
    story->config.runs_max =
        (budget->runs ? budget->runs : usual) - 1; /* the first one was one, too */
    story->tune = pxi_tune_new (&story->config);
    if (!story->tune)
        return fail (EXIT_FAILED, "memory", "there is not enough");
    search (story, bed, budget);
    code = story->differs ? EXIT_DIFFERS : finish (story, bed);
    pxi_tune_free (&story->tune);
    return code;
}

/* ---- the peer --------------------------------------------------------------------------------- */

static int set_module (story_t *story, bed_t *bed, char **arguments, int n_arguments)
{
    pxi_digest digest;
    bed->module = arguments[0];
    bed->wanted = arguments[1];
    if (!program_input (n_arguments > 2 ? arguments[2] : NULL, &bed->input))
        return complain ("standard input", bed->input.why);
    bed->argument = n_arguments > 2 ? arguments[2] : "";
    if (pxi_digest_file (arguments[0], &digest) != PX_OK)
        return complain (arguments[0], strerror (errno));
    pxi_digest_hex (&digest, story->profile.digest);
    return EXIT_DONE;
}

/* Only the open peer knows which modules have a task. */
static int set_task (story_t *story, bed_t *bed)
{
    char why[PX_WHY_SIZE];
    if (px_peer_task_name (bed->peer, bed->wanted, bed->task, why) != PX_OK)
        return complain (bed->wanted, why);
    size_t length = strcspn (bed->task, ".");
    snprintf (story->profile.module, sizeof story->profile.module, "%.*s", (int)length, bed->task);
    snprintf (story->profile.task, sizeof story->profile.task, "%.63s", bed->task);
    return EXIT_DONE;
}

static int open_peer (const settings_t *settings, const struct local_cluster *local, bed_t *bed)
{
    char why[PX_WHY_SIZE] = "", executor[PATH_MAX];
    const char *modules[] = {bed->module, NULL};
    const char *local_join[] = {local->peers[0].address, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    if (!executor_find (executor))
        return complain (executor, "not there: is the installation complete?");
    options.name = settings->name;
    options.key = cluster_key (settings->key, settings->cluster, settings->join.items);
    options.join = local->n ? local_join : settings->join.n ? settings->join.items : NULL;
    options.cluster = cluster_choose (settings->cluster, options.join || settings->key);
    options.slots = (uint32_t)settings->slots;
    options.modules = modules;
    options.with = settings->with.items;
    options.also = settings->also.items;
    options.executor = executor;
    options.stack_size = settings->stack_kib * 1024;
    options.stack_option = "--stack-kib";
    options.return_output = 1; /* to nobody: the program runs many times */
    options.guest = 1;
    px_err err = px_peer_open (&options, &bed->peer, why);
    if (err != PX_OK)
        output_tell ("peer-tune: %s\n", *why ? why : px_err_text (err));
    return err == PX_OK                              ? EXIT_DONE
           : err == PX_ENOPEER || err == PX_EVERSION ? EXIT_NOBODY
                                                     : EXIT_USAGE;
}

static int run_on (const settings_t *settings, const struct local_cluster *local, story_t *story,
                   bed_t *bed, const budget_t *budget)
{
    int code = open_peer (settings, local, bed);
    if (code != EXIT_DONE)
        return code;
    if (!watch_begin (bed->watch)) {
        px_peer_close (&bed->peer, 0);
        return complain ("signals", strerror (errno));
    }
    code = set_task (story, bed);
    if (code == EXIT_DONE)
        bed_settle (bed);
    if (code == EXIT_DONE && bed_workers (bed))
        code = tune (story, bed, budget);
    else if (code == EXIT_DONE)
        code = fail (EXIT_NOBODY, "--join", "nobody else is there: there is nothing to tune");
    watch_end (bed->watch);
    px_peer_close (&bed->peer, 0);
    return code;
}

/* ---- a whole program -------------------------------------------------------------------------- */

/* Return whether the words are PROGRAM TASK [ARG]. They may follow "--", too, since that also just ends the options. */
static bool names_task (char **words, int n_words)
{
    char executor[PATH_MAX], task[PX_TASK_NAME_SIZE];
    const char *modules[] = {words[0], NULL}, *dot = strrchr (words[0], '.');
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer = NULL;
    if (dot && strcmp (dot, ".so") == 0)
        return true;
    if (n_words < 2 || n_words > 3 || access (words[0], R_OK) != 0 || !executor_find (executor))
        return false;
    options.listen = "";
    options.modules = modules;
    options.executor = executor;
    const bool has_task = px_peer_open (&options, &peer, NULL) == PX_OK &&
                          px_peer_task_name (peer, words[1], task, NULL) == PX_OK;
    px_peer_close (&peer, 0);
    return has_task;
}

static int run_program (const settings_t *settings, const struct local_cluster *local,
                        story_t *story, bed_t *bed, const budget_t *budget)
{
    const char *local_join[] = {local->peers[0].address, NULL};
    px_peer_options *options = &bed->program->options;
    options->key = cluster_key (settings->key, settings->cluster, settings->join.items);
    options->join = local->n ? local_join : settings->join.items;
    options->cluster = settings->cluster;
    options->slots = (uint32_t)settings->slots;
    bed->program->compares = !settings->ignore_output;
    bed->argument = bed->program->arguments;
    if (!watch_begin (bed->watch))
        return complain ("signals", strerror (errno));
    int code = tune (story, bed, budget);
    watch_end (bed->watch);
    return code;
}

int main (int argc, char **argv)
{
    static settings_t settings = {.extra_percent = 5, .seed = 1};
    static struct local_cluster local;
    static watch_t watch;
    static story_t story;
    static bed_t bed;
    static program_t program;
    budget_t budget;
    int first;
    options_end end = options_parse (&TABLE, argc, argv, true, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    files_raise_limit ();
    watch_block (&watch, "peer-tune: ends the search; once more ends at once");
    if (first < argc && strcmp (argv[first - 1], "--") == 0 &&
        !names_task (argv + first, argc - first))
        bed.program = &program;
    int code = bed.program ? check_program (&settings) : check_task (&settings, argc - first);
    if (code == EXIT_DONE)
        code = check_settings (&settings, &budget);
    if (code != EXIT_DONE)
        return code;
    bed.watch = &watch;
    story.settings = &settings;
    story.bed = &bed;
    story.config = (pxi_tune_config){
        .seed = settings.seed,
        .objective = settings.objective && !strcmp (settings.objective, "cost") ? PXI_TUNE_COST
                                                                                : PXI_TUNE_MAKESPAN,
        .extra_max = settings.extra_percent / 100};
    if (!bed.program)
        code = set_module (&story, &bed, argv + first, argc - first);
    else if (!program_open (&program, argv + first))
        return complain (argv[first], strerror (errno));
    const char *modules[] = {bed.program ? NULL : argv[first], NULL};
    const struct local_plan plan = {
        .n = (uint32_t)settings.local, .modules = modules, .key = settings.key};
    if (code == EXIT_DONE && settings.local && !local_start (&local, &plan))
        code = EXIT_FAILED;
    if (code == EXIT_DONE)
        code = (bed.program ? run_program : run_on) (&settings, &local, &story, &bed, &budget);
    local_end (&local);
    if (bed.program)
        program_close (&program);
    free (bed.input.bytes);
    return code;
}
