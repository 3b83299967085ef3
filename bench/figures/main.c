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
    {TEXT ("policies", AT (policies), "LIST", "which ones, of those below")},
    {TEXT ("loads", AT (loads), "LIST", "e.g. 0.5,0.9: share of all slots in use")},
    {NUMBER ("seeds", AT (seeds), "N", 1, 100000, "runs of each figure")},
    {NUMBER ("seed", AT (seed), "S", 1, 1e15, "of the first run (1)")},
    {NUMBER ("jobs", AT (jobs), "N", 1, 10000000, "measured in each run")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "of each job")},
    {TEXT ("peers", AT (peers), "N", "of the cluster; tree, control: a LIST of sizes")},
    {TEXT ("points", AT (points), "LIST", "along the axis of one that is not against peers")},
    {NUMBER ("slots", AT (slots), "N", 1, PXI_SLOTS_MAX, "of each peer")},
    {NUMBER ("rtt-us", AT (rtt_us), "N", 2, 60000000, "round trip between any two peers (1000)")},
    {TEXT ("law", AT (law), "LAW",
           "of run times, mean 100 ms: exp-jobs (one draw per job), exponential,\n"
           "shifted, pareto, lognormal, uniform, constant (exp-jobs)")},
    {NUMBER ("view", AT (view), "N", 2, PXI_VIEW_MAX,
             "peers that each of ours knows at most (delay, messages, probes: 512)")},
    {TEXT ("against", AT (against), "POLICY", "that ours is compared with (late2)")},
    {FLAG ("demand", AT (demand), "exit 1 when ours is worse than that, or over its budget")},
    {FLAG ("checked", AT (checked), "ours with the simulator's invariants: slower")},
    {TEXT ("trace", AT (trace), "FILE", "every decision of ours, in all runs: large")},
    {TEXT ("runs", AT (runs), "FILE",
           "keep the result of each run there, and take those that it has already: delay\n"
           "and messages share theirs, and several processes can compute them; remove it\n"
           "when the code has changed")},
    {TEXT ("json", AT (json), "FILE", "write the figure as JSON; - = standard output")},
    {TEXT ("plot", AT (plot), "FILE", "draw it as SVG (needs gnuplot)")},
    {FLAG ("quiet", AT (quiet), "no progress")},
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
     "Sparrow's own set-up, beside the figures of its own simulator"},
    {"delay", command_sweep, STREAM " against demand trace runs " OURS,
     "time beyond a job's longest task, against load"},
    {"messages", command_sweep, STREAM " against demand trace runs " OURS,
     "messages per task, against load"},
    {"probes", command_probes, STREAM " trace " OURS,
     "random peers asked until one is free, against theory"},
    {"tree", command_tree, "peers " OURS, "efficiency and messages of one tree, against peers"},
    {"grain", command_tree, "peers points " OURS,
     "the same on 256 peers, against leaf over round trip (points: leaf in ms)"},
    {"number", command_number, "peers tasks points " OURS,
     "makespan against branch number (points)"},
    {"speculation", command_speculation, "peers slots tasks points demand " OURS,
     "what doing late subtasks again gains and costs, by law of run times\n"
     "(points: extra attempts allowed, in % of those under way)"},
    {"slow", command_slow, "peers tasks points " OURS,
     "makespan with slow peers (points: % of the peers)"},
    {"loss", command_loss, "peers slots " OURS,
     "work done, over time: 30 % of the peers killed, back, a partition, healed"},
    {"detection", command_detection, "peers points " OURS,
     "how soon a dead peer is found against how often a living one is taken\n"
     "for dead (points: limit of silence in s)"},
    {"views", command_views, "peers points view checked",
     "who is known by how many; and dead links after half of the peers were\n"
     "killed (points: seconds after)"},
    {"control", command_control, "peers " OURS,
     "messages about who is there and alive, per peer and second, against peers"},
};
enum { N_COMMANDS = sizeof commands / sizeof *commands };

static const option_table table = {
    .program = "peer-figures",
    .usage = "COMMAND [OPTION]...",
    .purpose =
        "Simulate the schedulers that experts know and the core of this project on the same\n"
        "jobs, and what the core does in large clusters and through faults.",
    .entries = entries,
    .n_entries = sizeof entries / sizeof *entries,
    .epilogue =
        "Exit: 0; 1 a figure is outside its band (sparrow: three standard deviations of the\n"
        "difference of the means; probes: 0.02 of the share of full peers; control: 1.25\n"
        "between the largest and the smallest; with --demand also delay, messages and\n"
        "speculation), or a file could not be written; 2 usage.\n",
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
