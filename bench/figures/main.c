/* peer-figures: the schedulers that experts know, and ours, on the same jobs; and ours in large clusters and
 * through faults.
 *
 * Each command computes one figure from simulations, prints it, and on demand writes it as JSON and as a
 * plot. Nothing that it prints is stored anywhere but what another simulator said (sparrow.c). */
#include <stdio.h>
#include <string.h>

#include "base/print.h"
#include "cli/help.h"
#include "cli/options.h"
#include "cli/output.h"
#include "cli/reference.h"
#include "core/limits.h"
#include "figures.h"

#define AT(member) offsetof (settings_t, member)

static const option_entry entries[] = {
    {TEXT ("policies", AT (policies), "LIST", "scheduling policies to simulate; see below")},
    {TEXT ("loads", AT (loads), "LIST",
           "cluster loads to simulate, such as 0.5,0.9 (1 = all slots are busy)")},
    {NUMBER ("seeds", AT (seeds), "N", 1, 100000, "simulation runs per data point")},
    {NUMBER ("seed", AT (seed), "S", 1, 1e15, "random seed of the first run (default 1)")},
    {NUMBER ("jobs", AT (jobs), "N", 1, 10000000, "jobs measured in each run")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "tasks per job")},
    {TEXT ("peers", AT (peers), "N",
           "number of peers; the commands tree and control take a list, such as 4,16,64")},
    {TEXT ("points", AT (points), "LIST",
           "values to simulate, one per data point; each command's description below says what "
           "they mean")},
    {NUMBER ("slots", AT (slots), "N", 1, PXI_SLOTS_MAX, "slots per peer")},
    {NUMBER ("rtt-us", AT (rtt_us), "N", 2, 60000000,
             "round-trip time between any two peers, in microseconds (default 1000)")},
    {TEXT ("law", AT (law), "LAW",
           "distribution of run times, with a mean of 100 ms: exp-jobs (default; exponential, but "
           "equal for all tasks of a job), exponential, shifted, pareto, lognormal, uniform or "
           "constant")},
    {NUMBER ("view", AT (view), "N", 2, PXI_VIEW_MAX,
             "maximum number of other peers that each peerexec peer knows (default 512 for the "
             "commands delay, messages and probes)")},
    {TEXT ("against", AT (against), "POLICY",
           "scheduling policy to compare peerexec with (default late2, which is Sparrow's late "
           "binding with cancellation)")},
    {FLAG ("demand", AT (demand),
           "exit with code 1 if peerexec is worse than the policy of --against, or if speculative "
           "execution wastes more than 5 % of the work")},
    {FLAG ("checked", AT (checked),
           "check invariants while simulating peerexec; this slows the simulation down")},
    {TEXT ("trace", AT (trace), "FILE",
           "write every scheduling decision of peerexec to FILE, which becomes large")},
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
     "reproduce the experiment of the Sparrow scheduler, and compare the results\n"
     "with those of Sparrow's own simulator"},
    {"delay", command_sweep, STREAM " against demand trace runs " OURS,
     "job delay (response time minus the time of the longest task), by load"},
    {"messages", command_sweep, STREAM " against demand trace runs " OURS,
     "messages per task, by load"},
    {"probes", command_probes, STREAM " trace " OURS,
     "number of probes needed to find a free peer, compared with theory"},
    {"tree", command_tree, "peers " OURS,
     "efficiency and message count of a recursive job, by number of peers"},
    {"grain", command_tree, "peers points " OURS,
     "like 'tree' on 256 peers, by the ratio of task run time to round-trip time\n"
     "(points: run time of a leaf task in ms)"},
    {"number", command_number, "peers tasks points " OURS,
     "makespan (total run time) by branch number (points: branch numbers)"},
    {"speculation", command_speculation, "peers slots tasks points demand " OURS,
     "benefit and cost of speculative execution, by distribution of run times\n"
     "(points: limit on speculative copies, in % of the running tasks)"},
    {"slow", command_slow, "peers tasks points " OURS,
     "makespan when some peers are slow (points: % of the peers that are slow)"},
    {"loss", command_loss, "peers slots " OURS,
     "throughput over time while 30 % of the peers are killed and restarted,\n"
     "and the network is partitioned and healed"},
    {"detection", command_detection, "peers points " OURS,
     "trade-off between the time to detect a failure and false positives\n"
     "(points: detection timeout in s)"},
    {"views", command_views, "peers points view checked",
     "how many peers know each peer, and how long dead peers stay known after\n"
     "half of the peers are killed (points: seconds since the kill)"},
    {"control", command_control, "peers " OURS,
     "gossip and heartbeat messages per second per peer, by number of peers"},
};
enum { N_COMMANDS = sizeof commands / sizeof *commands };

static const option_table table = {
    .program = "peer-figures",
    .usage = "COMMAND [OPTION]...",
    .purpose =
        "Compare peerexec with well-known schedulers on the same simulated jobs, and simulate\n"
        "peerexec in large clusters and under faults.",
    .examples = "# Plot the delay of jobs against load, for peerexec and other schedulers\n"
                "peer-figures delay --plot delay.svg\n"
                "# Simulate one task tree on clusters of three sizes\n"
                "peer-figures tree --peers 4,16,64\n",
    .groups = (const option_group[]){{"The cluster", "peers slots rtt-us view policies"},
                                     {"The workload", "loads jobs tasks law points"},
                                     {"Runs and checks", "seeds seed runs against demand checked"},
                                     {"Output", "json plot trace quiet"},
                                     {NULL, NULL}},
    .main_options = "policies loads peers seeds json plot",
    .entries = entries,
    .n_entries = sizeof entries / sizeof *entries,
    .epilogue =
        "Columns:\n"
        "  sd        standard deviation between the runs\n"
        "  members   gossip messages per task, which the column 'messages' leaves out\n"
        "  extra %   work that was wasted on duplicate runs of tasks\n"
        "  q         theoretical probability that a probed peer is busy\n"
        "  band +-   largest difference from Sparrow's result that counts as agreement\n"
        "\n"
        "Exit codes: 0 success; 2 invalid options; 1 a file could not be written, or a result is\n"
        "outside the tolerance of its command:\n"
        "  sparrow   the mean delay is within three standard errors of Sparrow's result\n"
        "  probes    the fraction of busy peers is within 0.02 of the theoretical value\n"
        "  control   the highest message rate is at most 1.25 times the lowest\n"
        "With --demand, the commands delay, messages and speculation check their results too.\n",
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
    puts ("\nCommands and their options (after -->), in addition to the common options\n" FOR_ALL
          ":");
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
        output_tell ("peer-figures: --%s: the command '%s' does not take this option; its options "
                     "are: %s %s\n",
                     entry->name, command, FOR_ALL, takes);
        return false;
    }
    return true;
}

int main (int argc, char **argv)
{
    const settings_t usual = {.rtt_us = 1000};
    settings_t settings = usual;
    int first;
    char names[256];
    pxi_printer to = {names, sizeof names, 0};
    for (size_t i = 0; i < N_COMMANDS; i++)
        pxi_print (&to, "%s%s", i ? ", " : "", commands[i].name);
    if (argc == 2 && !strcmp (argv[1], "-h")) {
        output_check_at_end (1);
        help_print_commands (&table, names);
        return EXIT_FINE;
    }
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
    output_tell ("peer-figures: %s: exactly one of these commands must be given: %s\n",
                 first < argc ? argv[first] : "no command", names);
    return EXIT_USAGE;
}
