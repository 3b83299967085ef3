/* peer-figures: the schedulers that experts know, and ours, on the same jobs; and ours in large clusters and
 * through faults.
 *
 * Each command computes one figure from simulations, prints it, and on demand writes it as JSON and as a
 * plot. Nothing that it prints is stored anywhere but what another simulator said (sparrow.c). */
#include <stdio.h>
#include <string.h>

#include "cli/options.h"
#include "cli/output.h"
#include "cli/reference.h"
#include "core/limits.h"
#include "figures.h"

#define AT(member) offsetof (settings_t, member)

static const option_entry entries[] = {
    {TEXT ("policies", AT (policies), "LIST", "scheduling policies to simulate, see below")},
    {TEXT ("loads", AT (loads), "LIST", "fractions of all slots in use, such as 0.5,0.9")},
    {NUMBER ("seeds", AT (seeds), "N", 1, 100000, "simulation runs per data point")},
    {NUMBER ("seed", AT (seed), "S", 1, 1e15, "random seed of the first run (default 1)")},
    {NUMBER ("jobs", AT (jobs), "N", 1, 10000000, "jobs measured in each run")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "tasks per job")},
    {TEXT ("peers", AT (peers), "N",
           "number of peers; for tree and control, a list of cluster sizes")},
    {TEXT ("points", AT (points), "LIST",
           "values of the x axis, where that is not the number of peers")},
    {NUMBER ("slots", AT (slots), "N", 1, PXI_SLOTS_MAX, "slots per peer")},
    {NUMBER ("rtt-us", AT (rtt_us), "N", 2, 60000000,
             "round-trip time between any two peers (default 1000)")},
    {TEXT ("law", AT (law), "LAW",
           "distribution of run times, with a mean of 100 ms: exp-jobs (default, one sample per "
           "job), exponential, shifted, pareto, lognormal, uniform or constant")},
    {NUMBER ("view", AT (view), "N", 2, PXI_VIEW_MAX,
             "maximum size of the membership view of a peerexec peer (default for delay, messages "
             "and probes: 512)")},
    {TEXT ("against", AT (against), "POLICY", "policy to compare peerexec with (default late2)")},
    {FLAG ("demand", AT (demand),
           "exit with code 1 if peerexec is worse than that policy, or exceeds its budget")},
    {FLAG ("checked", AT (checked),
           "check the simulator's invariants for peerexec, which is slower")},
    {TEXT ("trace", AT (trace), "FILE",
           "write every decision of peerexec in all runs; the file is large")},
    {TEXT ("runs", AT (runs), "FILE",
           "cache the result of each run in FILE. The commands delay and messages share results, "
           "and several processes can use one file. Remove the file when the code changes")},
    {TEXT ("json", AT (json), "FILE", "write the results as JSON; - = standard output")},
    {TEXT ("plot", AT (plot), "FILE", "write an SVG plot (needs gnuplot)")},
    {FLAG ("quiet", AT (quiet), "do not show progress")},
};

/* Options that some commands take besides those of all. */
#define FOR_ALL "seeds seed rtt-us json plot quiet"
#define STREAM "policies loads jobs tasks peers slots law"
#define OURS "view checked"

static const struct {
    const char *name;
    int (*run) (const settings_t *settings);
    const char *takes, *text;
} commands[] = {
    {"sparrow", command_sparrow, STREAM,
     "Sparrow's setup, compared with the results of Sparrow's own simulator"},
    {"delay", command_sweep, STREAM " against demand trace runs " OURS,
     "delay of a job beyond its longest task, against load"},
    {"messages", command_sweep, STREAM " against demand trace runs " OURS,
     "messages per task, against load"},
    {"probes", command_probes, STREAM " trace " OURS,
     "probes until a free peer is found, compared with theory"},
    {"tree", command_tree, "peers " OURS, "efficiency and messages of one tree, against peers"},
    {"grain", command_tree, "peers points " OURS,
     "the same on 256 peers, against the ratio of leaf time to round-trip time\n"
     "(points: leaf time in ms)"},
    {"number", command_number, "peers tasks points " OURS,
     "makespan against branch number (points)"},
    {"speculation", command_speculation, "peers slots tasks points demand " OURS,
     "benefit and cost of speculative execution, by distribution of run times\n"
     "(points: extra attempts allowed, in % of the running ones)"},
    {"slow", command_slow, "peers tasks points " OURS,
     "makespan with slow peers (points: % of the peers)"},
    {"loss", command_loss, "peers slots " OURS,
     "throughput over time while 30 % of the peers are killed and restarted,\n"
     "and the network is partitioned and healed"},
    {"detection", command_detection, "peers points " OURS,
     "failure detection time against the rate of false positives\n"
     "(points: detection timeout in s)"},
    {"views", command_views, "peers points view checked",
     "in-degrees of the membership views, and stale entries after half of the\n"
     "peers were killed (points: seconds since the kill)"},
    {"control", command_control, "peers " OURS,
     "gossip and heartbeat messages per peer and second, against peers"},
};
enum { N_COMMANDS = sizeof commands / sizeof *commands };

static const option_table table = {
    .program = "peer-figures",
    .usage = "COMMAND [OPTION]...",
    .purpose =
        "Compare peerexec with well-known schedulers on the same simulated jobs, and simulate\n"
        "peerexec in large clusters and under faults.",
    .entries = entries,
    .n_entries = sizeof entries / sizeof *entries,
    .epilogue =
        "Exit codes: 0 success; 2 invalid options; 1 a file could not be written, or a result is\n"
        "outside its tolerance. That is three standard deviations of the difference of the means\n"
        "for sparrow, 0.02 of the fraction of busy peers for probes, and a factor of 1.25 between\n"
        "the largest and the smallest value for control. With --demand, delay, messages and\n"
        "speculation are checked too.\n",
};

static void print_indented (const char *text)
{
    for (; *text; text++) {
        putchar (*text);
        if (*text == '\n')
            printf ("%15s", "");
    }
    putchar ('\n');
}

static void print_commands (void)
{
    puts ("\nCommands, and the options that each takes besides " FOR_ALL ":");
    for (size_t i = 0; i < N_COMMANDS; i++) {
        printf ("  %-12s ", commands[i].name);
        print_indented (commands[i].text);
        printf ("%15s--> %s\n", "", commands[i].takes);
    }
}

static bool has_word (const char *words, const char *word)
{
    size_t size = strlen (word);
    for (const char *at = words; (at = strstr (at, word)); at += size) {
        bool begins = at == words || at[-1] == ' ', ends = !at[size] || at[size] == ' ';
        if (begins && ends)
            return true;
    }
    return false;
}

/* Says so when one was given that the command would not look at. */
static bool takes_all (const char *command, const char *takes, const settings_t *settings,
                       const settings_t *usual)
{
    for (size_t i = 0; i < table.n_entries; i++) {
        const option_entry *entry = &entries[i];
        size_t size = entry->kind == OPTION_FLAG ? sizeof (bool) : sizeof (uint64_t);
        bool same = !memcmp ((const char *)settings + entry->offset,
                             (const char *)usual + entry->offset, size);
        if (same || has_word (FOR_ALL, entry->name) || has_word (takes, entry->name))
            continue;
        output_tell ("peer-figures: --%s: %s does not take it; it takes %s %s\n", entry->name,
                     command, FOR_ALL, takes);
        return false;
    }
    return true;
}

int main (int argc, char **argv)
{
    const settings_t usual = {.rtt_us = 1000};
    settings_t settings = usual;
    int first;
    options_end end = options_parse (&table, argc, argv, false, &settings, &first);
    if (end == OPTIONS_SHOWN && argc > 1 && !strcmp (argv[1], "--help")) {
        print_commands ();
        policies_print ();
    }
    bool as_json = end == OPTIONS_SHOWN && argc > 1 && !strcmp (argv[1], "--help=json");
    for (size_t i = 0; as_json && i < N_COMMANDS; i++)
        reference_print_command (commands[i].name, commands[i].text, commands[i].takes);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_FINE : EXIT_USAGE;
    for (size_t i = 0; first + 1 == argc && i < N_COMMANDS; i++) {
        if (strcmp (argv[first], commands[i].name) != 0)
            continue;
        bool fits = takes_all (commands[i].name, commands[i].takes, &settings, &usual);
        settings.command = commands[i].name;
        return fits ? commands[i].run (&settings) : EXIT_USAGE;
    }
    output_tell ("peer-figures: %s: one command must be given, of those that --help lists\n",
                 first < argc ? argv[first] : "no command");
    return EXIT_USAGE;
}
