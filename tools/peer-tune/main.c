/* peer-tune: runs a program again and again, with other branch numbers, and keeps what is best on this cluster.
 *
 * This file has the options, and starts the peers. search.c makes the runs, and profile.c saves the result.
 * A whole program is started for each run (program.c); one peer submits all runs of a task (trial.c). Signals are
 * waited for in a thread of their own: the first one ends the search and keeps what is known. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/digest.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "common/files.h"
#include "cli/local.h"
#include "cli/output.h"
#include "cli/units.h"
#include "store/cluster.h"
#include "tune.h"

#define AT(member) offsetof (settings_t, member)
static const option_entry ENTRIES[] = {
    {LIST ("join", AT (join), "ADDRESS", "address of any peer of the cluster (repeatable)")},
    {NUMBER ("local", AT (local), "N", 1, LOCAL_MAX,
             "start N peers on this host, and tune on them")},
    {TEXT (
        "profile", AT (profile), "PATH",
        "profile (file of tuned settings) to read and update, or a directory of profiles; default: "
        "$XDG_DATA_HOME/peerexec/profiles")},
    {TEXT ("budget", AT (budget), "RUNS|TIME",
           "stop after this many runs or this much time (90s, 10m, 2h). Allow at least 9 runs, "
           "because peer-tune first searches for the best setting, and then repeats it to confirm "
           "that it beats the default. Without --budget, the search takes up to 12 runs for each "
           "parallel loop (24 if run times vary widely), and the confirmation takes 6 to 40 more")},
    {TEXT ("prepare", AT (prepare), "COMMAND",
           "run this shell command before each run, for example to delete the outputs of the last "
           "one. It is not timed. If it fails, peer-tune stops and saves nothing")},
    {TEXT ("objective", AT (objective), "makespan|cost",
           "what to minimise: 'makespan' (the default) is the elapsed time; 'cost' is the same, "
           "but limits duplicate work (subtasks that run more than once) to --extra")},
    {REAL ("extra", AT (extra_percent), "PERCENT", 0.01, 1000,
           "duplicate work that --objective cost allows, as a percentage of the useful work; "
           "default 5")},
    {NUMBER ("slots", AT (slots), "N", 1, 1024,
             "number of tasks to run at once on this host; default: the number of CPUs")},
    {TEXT ("name", AT (name), "NAME", "name under which this process appears in the cluster")},
    KEY_ENTRY (AT (key)),
    CLUSTER_ENTRY (AT (cluster), "--join, --key or --local"),
    TRANSPORT_ENTRY (AT (transport)),
    STACK_ENTRY (AT (stack_kib)),
    FILES_ENTRIES (AT (with), AT (also)),
    {NUMBER ("seed", AT (seed), "N", 0, 1e15, "random seed of the search; default 1")},
    {TEXT ("plot", AT (plot), "DIR",
           "write an SVG chart of elapsed time against branch number for each loop")},
    {TEXT ("json", AT (json), "FILE",
           "write all runs and the result as JSON; if FILE is -, write to standard output")},
    {FLAG ("grain", AT (grain),
           "also tune the size of subtasks; this varies the chunk size (grain) of px_for (), and "
           "the parameters that the program reads with px_tunable ()")},
    {FLAG ("ignore-output", AT (ignore_output),
           "do not check that the program's standard output stays the same")},
    {FLAG ("learned", AT (shows_learned),
           "show the memory, CPUs and run times that earlier runs have measured, and exit")},
    {TEXT ("forget", AT (forget), "PROGRAM",
           "delete these measurements for a program that --learned lists, or for 'all', and exit; "
           "profiles stay")},
    {FLAG ("quiet", AT (quiet), "print neither progress nor the table of results")},
};

static const option_table TABLE = {
    .program = "peer-tune",
    .usage = "[OPTION]... {-- PROGRAM [ARGUMENT]... | PROGRAM TASK [ARG|-]}",
    .purpose =
        "Find the best branch numbers (limits on remote subtasks) for a program or task.\n"
        "Numbers that prove faster are saved in a profile, which later runs use automatically.",
    .examples = "# Find the best branch numbers of a program. Its later runs use them\n"
                "peer-tune -- ./sweep 0.01\n"
                "# The same for a command line, or for a Python script\n"
                "peer-tune -- peer-run -- ./query {} ::: *.sql\n"
                "# Tune one task of a module for peer-run, within ten minutes\n"
                "peer-tune --budget 10m model.so fit \"--steps 1000\"\n",
    .groups =
        (const option_group[]){{"The search", "budget objective extra grain seed ignore-output"},
                               {"Results", "profile plot json quiet"},
                               {"Measurements of earlier runs", "learned forget"},
                               {"Choosing the cluster", "cluster join key transport local"},
                               {"Running the program", "prepare slots name stack-kib with also"},
                               {NULL, NULL}},
    .main_options = "budget prepare grain local profile plot json",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue =
        "The first form runs any program that uses libpeerexec, peer-run or peerexecutor "
        "several times, and\n"
        "minimises its elapsed time. --join, --local, --key, --cluster, --transport and "
        "--slots apply unless\n"
        "the program sets them.\n"
        "In the second form, PROGRAM is a module (MODULE.so), or an executable that uses "
        "px_main ().\n"
        "TASK is 'name' or 'module.name'. Results and output are not shown.\n"
        "Ctrl-C stops the search, prints its results and saves nothing; a second Ctrl-C "
        "exits immediately.\n"
        "Exit codes: 0 success; 1 the program, task or --prepare failed; 2 invalid "
        "options, module, task\n"
        "or profile; 5 no other peer responded; 6 the program's output changes with the tuned "
        "settings; 130 interrupted.\n",
    .lost = EXIT_USAGE,
};

int fail (int code, const char *what, const char *why)
{
    output_tell ("peer-tune: %s: %s\n", what, why);
    return code;
}

int complain (const char *what, const char *why)
{
    return fail (EXIT_USAGE, what, why);
}

/* ---- settings --------------------------------------------------------------------------------- */

static bool read_budget (const char *text, budget_t *budget)
{
    char *end;
    uint64_t time_ns;
    *budget = (budget_t){.end_ns = PX_FOREVER};
    if (!text)
        return true;
    double value = strtod (text, &end);
    if (!*end) {
        budget->runs = value >= 2 && value <= RUNS_MAX ? (uint32_t)value : 0;
        return budget->runs && value == budget->runs;
    }
    if (!units_read_time (text, &time_ns) || !time_ns)
        return false;
    budget->half_ns = px_deadline_ns (time_ns / 2);
    budget->end_ns = px_deadline_ns (time_ns);
    return true;
}

static int check_task (const settings_t *settings, int n_arguments)
{
    char path[PATH_MAX];
    if (n_arguments < 2 || n_arguments > 3)
        return complain ("arguments", "expected -- and a program, as in peer-tune -- ./program "
                                      "input.dat, or PROGRAM TASK [ARG|-]; see 'peer-tune --help'");
    const char *cluster =
        cluster_choose (settings->cluster, settings->join.n || settings->local || settings->key);
    bool is_told = settings->join.n || settings->local;
    if (!is_told && !(cluster && pxi_cluster_find (cluster[0] ? cluster : NULL, path))) {
        bool is_hidden = cluster && cluster_warn ("peer-tune", cluster);
        return is_hidden
                   ? EXIT_USAGE
                   : complain (
                         "--join or --local",
                         "one of these options is required, because no cluster file was found");
    }
    return EXIT_DONE;
}

static int check_program (const settings_t *settings)
{
    if (settings->name || settings->stack_kib || settings->with.n || settings->also.n)
        return complain ("--name, --stack-kib, --with and --also",
                         "apply only to the form 'peer-tune PROGRAM TASK'. After --, use the "
                         "program's own options instead, such as --px-with");
    return EXIT_DONE;
}

static int check_settings (const settings_t *settings, budget_t *budget)
{
    if (settings->join.n && settings->local)
        return complain ("--join", "cannot be combined with --local");
    if (settings->objective && strcmp (settings->objective, "makespan") &&
        strcmp (settings->objective, "cost"))
        return complain ("--objective", "expected makespan or cost");
    if (!read_budget (settings->budget, budget))
        return complain (
            "--budget", "expected a number of runs from 2 to 1024, or a time such as 90s, 10m, 2h");
    return !settings->plot || report_prepare_plot (settings->plot) ? EXIT_DONE : EXIT_USAGE;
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
    pxi_digest_hex (&digest, story->targets[0].profile.digest);
    return EXIT_DONE;
}

/* Only the open peer knows which modules have a task. */
static int set_task (story_t *story, bed_t *bed)
{
    char why[PX_WHY_SIZE];
    if (px_peer_task_name (bed->peer, bed->wanted, bed->task, why) != PX_OK)
        return complain (bed->wanted, why);
    size_t length = strcspn (bed->task, ".");
    pxi_profile *profile = &story->targets[story->n_targets++].profile;
    snprintf (profile->module, sizeof profile->module, "%.*s", (int)length, bed->task);
    snprintf (profile->task, sizeof profile->task, "%.63s", bed->task);
    return EXIT_DONE;
}

static int open_peer (const settings_t *settings, const struct local_cluster *local, bed_t *bed)
{
    char why[PX_WHY_SIZE] = "", executor[PATH_MAX];
    const char *modules[] = {bed->module, NULL};
    const char *local_join[] = {local->peers[0].address, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    if (!executor_find (executor))
        return complain (executor, "this part of peerexec is missing: install peerexec again");
    options.name = settings->name;
    options.transport = settings->transport;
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
        code = search_run (story, bed, budget);
    else if (code == EXIT_DONE)
        code = fail (EXIT_NOBODY, "--join",
                     "no other peer was found, so there is nothing to tune: check the cluster with "
                     "peer-top, or use --local N");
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
    static const char *local_join[2];
    local_join[0] = local->peers[0].address;
    px_peer_options *options = &bed->program->options;
    options->key = cluster_key (settings->key, settings->cluster, settings->join.items);
    options->join = local->n ? local_join : settings->join.items;
    options->cluster = settings->cluster;
    options->transport = settings->transport;
    options->slots = (uint32_t)settings->slots;
    bed->program->compares = !settings->ignore_output;
    bed->argument = bed->program->arguments;
    if (!watch_begin (bed->watch))
        return complain ("signals", strerror (errno));
    int code = search_run (story, bed, budget);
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
    if ((settings.shows_learned || settings.forget) &&
        (first < argc || settings.json || (settings.shows_learned && settings.forget)))
        return complain (settings.forget ? "--forget" : "--learned",
                         "takes no other option, and no program");
    if (settings.shows_learned || settings.forget)
        return settings.forget ? learned_forget (settings.forget) : learned_show ();
    files_raise_limit ();
    local_own_children ();
    watch_block (&watch, "peer-tune: stopping the search; press Ctrl-C again to exit immediately");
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
        return EXIT_USAGE;
    const char *modules[] = {bed.program ? NULL : argv[first], NULL};
    settings.key = cluster_local_key (settings.key, settings.transport, settings.local);
    const struct local_plan plan = {.n = (uint32_t)settings.local,
                                    .modules = modules,
                                    .key = settings.key,
                                    .transport = settings.transport};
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
