/* peer-bench: what peerexec costs and gains, here or on a cluster of the user's.
 *
 * Each command measures one thing, some of them beside what it is measured against in the same run and in
 * turns with it, so that a slow minute of the host falls on both. Answers are checked; a wrong one ends the
 * run. Figures are medians of repeats with their range. */
#include <string.h>

#include <zmq.h>

#include "base/print.h"
#include "base/spelling.h"
#include "bench.h"
#include "cli/cluster.h"
#include "common/files.h"
#include "cli/hosts.h"
#include "cli/help.h"
#include "cli/local.h"
#include "cli/output.h"
#include "cli/reference.h"

static const option_entry common[] = {
    {NUMBER ("local", AT (local), "N", 1, LOCAL_MAX,
             "start N other peers on this host for the benchmark")},
    {LIST ("join", AT (join), "ADDRESS",
           "use the running cluster of the peer at ADDRESS; if its peers do not accept programs "
           "from other hosts, start them with --module FILE for each file that 'peer-bench "
           "--modules' prints")},
    CLUSTER_ENTRY (AT (cluster), "--join, --key or --local"),
    KEY_ENTRY (AT (key)),
    TRANSPORT_ENTRY (AT (transport)),
    {NUMBER ("repeats", AT (repeats), "N", 1, REPEATS_MAX, "repeat each measurement N times")},
    {NUMBER (
        "slots", AT (slots), "N", 1, 1024,
        "slots of the local peer, except in one-slot measurements (default: the number of CPUs)")},
    {FLAG ("executors", AT (executors),
           "run the local peer's tasks in separate task processes, as peerd does, instead of "
           "inside this process")},
    {FLAG ("in-process", AT (in_process),
           "make the other peers run tasks inside peerd itself, instead of in separate task "
           "processes")},
    {FLAG ("no-key", AT (no_key),
           "start the other peers without a key, so that nothing is encrypted")},
    DEVICES_ENTRY (AT (devices), "none (applies to the local peer)"),
    {REAL ("timeout", AT (timeout_s), "SECONDS", 0.01, 1e6,
           "time limit of each job (default 300)")},
    {TEXT ("json", AT (json), "FILE",
           "write all results as JSON; if FILE is -, print JSON instead of the tables")},
    {TEXT ("plot", AT (plot), "DIR", "write an SVG plot of each table to DIR (needs gnuplot)")},
    {FLAG ("quiet", AT (quiet), "do not show progress")},
};

#define IGNORES_CLUSTER ".\nIt runs on this host only, and ignores your cluster."

enum { N_COMMON = sizeof common / sizeof *common, ENTRIES_MAX = N_COMMON + 8 };

static const command_t *const commands[] = {
    &command_call,   &command_rate,    &command_metg,       &command_slots,   &command_spawn,
    &command_uts,    &command_queens,  &command_mandelbrot, &command_stencil, &command_sort,
    &command_shared, &command_tail,    &command_startup,    &command_known,   &command_survive,
    &command_memory, &command_devices, &command_ranges,     &command_rivals,  &command_task,
};
enum { N_COMMANDS = sizeof commands / sizeof *commands };

static const struct {
    const char *name, *purpose;
    int (*run) (int argc, char **argv);
} users_commands[] = {
    {"cluster", "speed, round trip and bandwidth of each host of your cluster", cluster_command},
    {"program", "speed-up of your program on 1, 2, 4, ... hosts; the same as -- PROGRAM",
     scaling_command},
};
enum { N_USERS_COMMANDS = sizeof users_commands / sizeof *users_commands };

static const option_entry own[] = {
    {FLAG ("modules", 0, "list the benchmarks' shared objects, to load them with peerd --module")},
};
static const option_table table_of_all = {
    .program = "peer-bench",
    .usage = "{COMMAND [OPTION]... | [OPTION]... -- PROGRAM [ARG]...}",
    .purpose =
        "Measure the hosts of your cluster, the speed-up of your program, or peerexec itself.",
    .examples = "# Find the slow hosts of your cluster\n"
                "peer-bench cluster\n"
                "# Measure how a program scales, and what limits it\n"
                "peer-bench -- ./program input.dat\n"
                "# Measure the round-trip time of a remote call\n"
                "peer-bench call\n"
                "# Measure how a peer-run line and a build scale\n"
                "peer-bench -- peer-run -- gzip -kf {} ::: *.log\n"
                "peer-bench --prepare 'make clean' -- make -j32 CC='peer-cc gcc'\n",
    .entries = own,
    .n_entries = sizeof own / sizeof *own,
    .epilogue =
        "Exit codes: 0 success; 1 a job or your program failed, a result was wrong, or a file\n"
        "could not be written; 2 invalid options; 5 no peer answered, or too few hosts can be\n"
        "used; 130 'peer-bench cluster' or 'peer-bench program' was interrupted.\n",
};

static void print_commands (const char *heading, bool use_cluster)
{
    printf ("\n%s\n", heading);
    for (size_t i = 0; i < N_COMMANDS; i++) {
        if ((commands[i]->company == COMPANY_ANY) == use_cluster)
            printf ("  %-12s %s\n", commands[i]->name, commands[i]->purpose);
    }
}

static void print_help (void)
{
    help_print_head (&table_of_all);
    puts ("\nYour cluster and your programs:");
    for (size_t i = 0; i < N_USERS_COMMANDS; i++)
        printf ("  %-12s %s\n", users_commands[i].name, users_commands[i].purpose);
    print_commands ("Benchmarks of peerexec itself, which use your cluster if you have one:", true);
    print_commands (
        "Benchmarks of peerexec itself, which run on this host only and ignore your cluster:",
        false);
    printf ("\nOptions:\n"
            "  --modules    %s\n"
            "  --version    print the version\n"
            "  --help       print this help; 'peer-bench COMMAND --help' describes the options\n"
            "               and results of a command; -h prints a summary\n"
            "\n"
            "%s",
            own[0].text, table_of_all.epilogue);
}

/* Return the name of a command, where the user's commands come first; NULL = there are no more. */
static const char *name_of_command (size_t index)
{
    if (index < N_USERS_COMMANDS)
        return users_commands[index].name;
    return index - N_USERS_COMMANDS < N_COMMANDS ? commands[index - N_USERS_COMMANDS]->name : NULL;
}

static void print_short_help (void)
{
    char names[512];
    pxi_printer to = {names, sizeof names, 0};
    for (size_t i = 0; name_of_command (i); i++)
        pxi_print (&to, "%s%s", i ? ", " : "", name_of_command (i));
    help_print_commands (&table_of_all, names);
}

static int complain_of_command (const char *name)
{
    char hint[128];
    pxi_spelling meant = {.typed = name};
    for (size_t i = 0; name_of_command (i) && !strchr (name, '/'); i++)
        pxi_spelling_consider (&meant, name_of_command (i));
    output_tell ("peer-bench: %s: expected a command (see --help), or '--' followed by the program "
                 "to measure%s\n",
                 *name ? name : "no command",
                 pxi_spelling_print (&meant, "", hint, sizeof hint)
                     ? hint
                     : ", as in peer-bench -- ./program");
    return EXIT_USAGE;
}

static int print_modules (void)
{
    static const char *const names[] = {"bench.so", "uts.so", "queens.so", "mandelbrot.so"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        char path[PATH_MAX];
        if (!peers_find (names[i], path))
            return EXIT_SHORT;
        puts (path);
    }
    return EXIT_DONE;
}

bool complain (const bench_t *bench, const char *what, const char *why)
{
    output_tell ("peer-bench %s: %s: %s\n", bench->command->name, what, why);
    return false;
}

bool repeat_all (const bench_t *bench, bool (*once) (void *run, uint32_t repeat), void *run)
{
    uint32_t n = (uint32_t)bench->settings.repeats;
    bool fine = true;
    for (uint32_t i = 0; i < n && fine; i++) {
        progress (bench->settings.quiet, "%s: run %u of %u ", bench->command->name, i + 1, n);
        fine = once (run, i);
    }
    return fine;
}

uint32_t whole_numbers (const char *option, const char *text, const char *wanted, double high,
                        double *numbers, uint32_t max)
{
    uint32_t n = numbers_of (option, text, wanted, 1, high, numbers, max);
    for (uint32_t i = 0; i < n; i++) {
        if (numbers[i] != (double)(uint64_t)numbers[i])
            wrong (option, text, wanted);
    }
    return n;
}

static bool check (bench_t *bench)
{
    settings_t *settings = &bench->settings;
    if (settings->local && settings->join.n)
        return complain (bench, "--local", "cannot be combined with --join");
    if (settings->key && !settings->join.n)
        return complain (
            bench, "--key",
            "needs --join; without --join, peer-bench starts its own peers and creates their key");
    if (settings->curve && settings->join.n)
        return complain (bench, "--curve",
                         "cannot be combined with --join: for a cluster with a key, give --key");
    if (settings->no_key && (settings->curve || settings->key))
        return complain (bench, "--no-key", "cannot be combined with --curve or --key");
    if (settings->in_process && settings->executors)
        return complain (bench, "--in-process", "cannot be combined with --executors");
    if (bench->command->company != COMPANY_ANY && settings->join.n)
        return complain (bench, "--join",
                         "this benchmark cannot use an existing cluster; omit the option");
    if (bench->command->company == COMPANY_NONE && settings->local)
        return complain (bench, "--local", "this benchmark uses no other peers; omit the option");
    if (*bench->words && !bench->command->words)
        return complain (bench, *bench->words, "unexpected argument");
    if (!settings->repeats)
        settings->repeats = bench->command->repeats ? bench->command->repeats : 5;
    if (!settings->local && !settings->join.n)
        settings->local = bench->command->local;
    return true;
}

/* Make the second host and the key, before any thread or peer is started. */
static bool prepare (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    bool has_key = settings->curve || settings->key ||
                   (!settings->join.n && !settings->no_key && zmq_has ("curve"));
    return (settings->hosts != 2 || hosts_make ("peer-bench")) &&
           (!has_key || raw_key_make (&bench->key));
}

/* Where a program's own options begin: at its first short one, if not at "--". Ours is only a sole -h. */
static int n_ours (const command_t *command, int argc, char **argv)
{
    if (argc == 2 && !strcmp (argv[1], "-h"))
        return argc;
    for (int i = 1; i < argc && command->words && strcmp (argv[i], "--") != 0; i++) {
        if (argv[i][0] == '-' && argv[i][1] && argv[i][1] != '-')
            return i;
    }
    return argc;
}

static int run (const command_t *command, int argc, char **argv)
{
    bench_t bench = {.command = command, .settings = {.timeout_s = 300}};
    option_entry entries[ENTRIES_MAX];
    char program[64], usage[64], purpose[256], examples[320], names[256] = "";
    int first;
    memcpy (entries, common, sizeof common);
    for (uint32_t i = 0; i < command->n_entries; i++) {
        entries[N_COMMON + i] = command->entries[i];
        snprintf (names + strlen (names), sizeof names - strlen (names), "%s ",
                  command->entries[i].name);
    }
    snprintf (names + strlen (names), sizeof names - strlen (names),
              "repeats timeout json plot quiet");
    const char *operands = command == &command_task ? " -- model.so fit" : "";
    snprintf (examples, sizeof examples,
              "# Run the benchmark\npeer-bench %s%s\n# Repeat it 11 times, and save the results\n"
              "peer-bench %s --repeats 11 --json results.json%s\n",
              command->name, operands, command->name, operands);
    const option_group groups[] = {
        {"The measurement", names},
        {"The local peer", "slots executors devices"},
        {"The other peers", "local in-process no-key cluster join key transport"},
        {NULL, NULL}};
    snprintf (program, sizeof program, "peer-bench %s", command->name);
    snprintf (usage, sizeof usage, "[OPTION]...%s%s", command->words ? " -- " : "",
              command->words ? command->words : "");
    snprintf (purpose, sizeof purpose, "%s%s", command->purpose,
              command->company == COMPANY_ANY ? "" : IGNORES_CLUSTER);
    const option_table table = {.program = program,
                                .usage = usage,
                                .purpose = purpose,
                                .examples = examples,
                                .groups = groups,
                                .main_options = names,
                                .entries = entries,
                                .n_entries = N_COMMON + command->n_entries,
                                .epilogue = command->figures};
    options_end end =
        options_parse (&table, n_ours (command, argc, argv), argv, false, &bench.settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    bench.words = argv + first;
    if (!whom_find (&bench) || !check (&bench))
        return EXIT_USAGE;
    return prepare (&bench) ? command->run (&bench) : EXIT_SHORT;
}

int main (int argc, char **argv)
{
    const char *name = argc > 1 ? argv[1] : "";
    output_check_at_end (EXIT_SHORT);
    local_own_children ();
    files_raise_limit ();
    for (size_t i = 0; i < N_COMMANDS; i++) {
        if (!strcmp (name, commands[i]->name))
            return run (commands[i], argc - 1, argv + 1);
    }
    for (size_t i = 0; i < N_USERS_COMMANDS; i++) {
        if (!strcmp (name, users_commands[i].name))
            return users_commands[i].run (argc - 1, argv + 1);
    }
    if (!strcmp (name, "--modules"))
        return print_modules ();
    if (!strcmp (name, "--version")) {
        printf ("peer-bench %s\n", PX_VERSION_TEXT);
        return EXIT_DONE;
    }
    if (!strcmp (name, "-h")) {
        print_short_help ();
        return EXIT_DONE;
    }
    if (!strcmp (name, "--help")) {
        print_help ();
        return EXIT_DONE;
    }
    if (!strcmp (name, "--help=json")) {
        reference_print (&table_of_all);
        for (size_t i = 0; i < N_USERS_COMMANDS; i++)
            reference_print_command (users_commands[i].name, users_commands[i].purpose, NULL);
        for (size_t i = 0; i < N_COMMANDS; i++)
            reference_print_command (commands[i]->name, commands[i]->purpose, NULL);
        return EXIT_DONE;
    }
    for (int i = 1; i < argc && name[0] == '-'; i++) {
        if (!strcmp (argv[i], "--"))
            return scaling_command (argc, argv);
    }
    return complain_of_command (name);
}
