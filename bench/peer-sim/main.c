/* peer-sim: what a cluster that you don't have would do.
 *
 * Runs worlds of src/sim: one that the options describe, or (--swarm) ones that their seeds draw,
 * and prints their figures. The core in it is the one that peerd runs, so the figures are its own. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "common/carrier.h"
#include "cli/options.h"
#include "cli/output.h"
#include "common/tree.h"
#include "common/words.h"
#include "sim/load.h"
#include "sim/shrink.h"
#include "sim/swarm.h"
#include "tune/search.h"

enum { EXIT_FINE = 0, EXIT_BROKEN = 1, EXIT_USAGE = 2, EXIT_INTERRUPTED = 130 };
enum { SHRINK_RUNS_MAX = 1000, KEEP_SIZE = 4096, FAULTS_MAX = 1000000 };
enum { PEERS_MAX = 1 << 20, KNOWN_MAX = 64, SMALL_WORLD = 256, LARGE_WORLD = 1 << 15 };
enum { VIEW_LARGE = 128, VIEW_LARGEST = 64 }; /* what they take of memory is mostly this */
#define PROGRESS_NS (200 * PXI_MS)

static volatile int interrupted;

typedef struct options {
    /* As given (cli/options.h). */
    uint64_t peers, slots, jobs, number;
    uint64_t load_percent; /* 0 = `jobs` at once */
    uint64_t for_s, mean_ms, view, rtt_us, loss_ppm, duplicate_ppm, reorder_ppm;
    uint64_t tune; /* levels; 0 = do not */
    const char *seeds, *fault_list, *wrong_what, *trace, *keep;
    list_option trees, without;
    bool shrink, swarm, json, verbose, unchecked, messages;
    /* The same, parsed. */
    uint64_t seed, last_seed;
    pxi_tree tree;
    uint32_t faults[PXI_FAULT_KINDS];
    pxi_wrong wrong;
    pxi_core_config core; /* without some of its features */
} options_t;

/* ---- options --------------------------------------------------------------------------------- */

#define AT(member) offsetof (options_t, member)

static const option_entry entries[] = {
    {NUMBER ("peers", AT (peers), "N", 1, PEERS_MAX, "number of peers (default 4)")},
    {NUMBER ("slots", AT (slots), "N", 1, PXI_SLOTS_MAX, "slots per peer (default 2)")},
    {NUMBER ("jobs", AT (jobs), "N", 1, PXI_JOBS_MAX,
             "concurrent jobs, submitted by different peers (default 1)")},
    {LIST ("tree", AT (trees), "SPEC",
           "task tree of each job, see below (default split:work=8s,leaf=10ms,parts=2)")},
    {NUMBER ("load", AT (load_percent), "P", 1, 1000,
             "instead of --jobs, submit jobs at random times, so that they use P % of all slots. "
             "The jobs are loops and task trees from four simulated applications, with lognormal "
             "run times")},
    {NUMBER ("for-s", AT (for_s), "N", 1, 1000000,
             "with --load: submit jobs for N simulated seconds (default 3600)")},
    {NUMBER ("mean-ms", AT (mean_ms), "N", 1, 1000000,
             "with --load: mean task run time in milliseconds, for the largest of the four "
             "simulated applications (default 5000)")},
    {NUMBER ("view", AT (view), "N", PXI_RECORDS_MAX, PXI_VIEW_MAX,
             "maximum number of other peers that each peer knows (default 1024, but 128 with more "
             "than 1,024 peers, and 64 with more than 32,768)")},
    {NUMBER ("number", AT (number), "B", 0, PXI_NUMBER_MAX,
             "branch number, the most subtasks of each loop or fork that run remotely at once "
             "(default 65535)")},
    {NUMBER ("tune", AT (tune), "LEVELS", 1, PXI_TREE_NUMBERS_MAX,
             "search for the best branch numbers for the top LEVELS levels of the task tree (1 to "
             "4), as peer-tune does; the baseline is --number, or 64 if that is not given")},
    {NUMBER ("rtt-us", AT (rtt_us), "N", 0, 60000000,
             "round-trip time between any two peers, in microseconds (default 1000)")},
    {NUMBER ("loss-ppm", AT (loss_ppm), "N", 0, 1000000, "messages lost, per million (default 0)")},
    {NUMBER ("duplicate-ppm", AT (duplicate_ppm), "N", 0, 1000000,
             "messages duplicated, per million (default 0)")},
    {NUMBER ("reorder-ppm", AT (reorder_ppm), "N", 0, 1000000,
             "messages reordered, per million (default 0)")},
    {TEXT ("faults", AT (fault_list), "LIST",
           "faults to inject, such as crash=2,pause,partition; also all, or none (default); see "
           "below")},
    {LIST (
        "without", AT (without), "LIST",
        "scheduler features to disable: speculation (extra copies of slow tasks), inlining (small "
        "tasks sent along with probes), reservations (queueing at busy peers), volunteers (peers "
        "that offer free slots), backoff (waiting after failed probes), adaptation (of branch "
        "numbers at run time)")},
    {TEXT ("seed", AT (seeds), "S", "random seed (default 1)")},
    {TEXT ("seeds", AT (seeds), "A..B",
           "run one simulation for each seed from A to B; the summary calls them 'worlds'")},
    {FLAG (
        "swarm", AT (swarm),
        "generate a random scenario from the seed: cluster size, task trees, limits and faults")},
    {TEXT ("keep", AT (keep), "LIST",
           "with --swarm: inject only these faults of the scenario. Give the numbers that "
           "--verbose prints, or kinds such as loss or duplicates; none = no faults")},
    {FLAG ("shrink", AT (shrink),
           "reduce a failing scenario to the faults that cause the failure, and print the command "
           "that reproduces it")},
    {TEXT ("wrong", AT (wrong_what), "WHAT",
           "test the invariant checks by making one task misbehave once: result = it returns a "
           "wrong result, hang = it never finishes")},
    {FLAG ("unchecked", AT (unchecked),
           "skip the invariant checks, which speeds up large simulations")},
    {TEXT ("trace", AT (trace), "FILE",
           "write the peers' decisions to FILE, one per line; - = standard output")},
    {FLAG ("messages", AT (messages), "with --trace: also write every message between peers")},
    {FLAG ("json", AT (json), "print results as JSON, one object per simulation run")},
    {FLAG ("verbose", AT (verbose), "also print a line for each run, and all counters")},
};

/* The end of --help: words of the values of --tree and --faults, and exit codes. */
static const char *epilogue (void)
{
    static char text[2048];
    size_t n = (size_t)snprintf (text, sizeof text, "Trees:\n" TREE_HELP "\nFaults:");
    for (uint32_t kind = 0; kind < PXI_FAULT_KINDS; kind++)
        n += (size_t)snprintf (text + n, sizeof text - n, " %s",
                               pxi_fault_name ((pxi_fault_kind)kind));
    snprintf (
        text + n, sizeof text - n,
        "\n\n"
        "Exit codes: 0 all runs passed; 1 an invariant was violated, or a run made no progress;\n"
        "2 invalid options; 130 interrupted. A failed run is reported as 'broken' (an invariant)\n"
        "or 'stuck' (no progress), with the command that replays it.\n");
    return text;
}

static pxi_wrong wrong_of (const char *text)
{
    if (!text)
        return PXI_WRONG_NOTHING;
    if (!strcmp (text, "result"))
        return PXI_WRONG_RESULT;
    if (!strcmp (text, "hang"))
        return PXI_WRONG_HANG;
    wrong ("--wrong", text, "result or hang");
}

static void parse_tree (pxi_tree *tree, const char *text)
{
    char why[TREE_WHY_SIZE];
    if (tree_parse (text, tree, why))
        return;
    output_tell ("peer-sim: --tree: %s\n", why);
    exit (EXIT_USAGE);
}

static uint32_t fault_count (const char *text)
{
    char *end;
    uint64_t count;
    if (!tree_number (text, &end, &count) || *end || count > FAULTS_MAX)
        wrong ("--faults", text, "a number from 0 to 1000000");
    return (uint32_t)count;
}

static uint32_t usual_faults (const options_t *options)
{
    return options->peers / 8 ? (uint32_t)options->peers / 8 : 1;
}

/* NAME or NAME=COUNT */
static void set_fault (void *context, const char *text)
{
    options_t *options = context;
    const char *count = strchr (text, '=');
    char name[32];
    pxi_fault_kind kind;
    snprintf (name, sizeof name, "%.*s", (int)strcspn (text, "="), text);
    if (!pxi_fault_by_name (name, &kind))
        wrong ("--faults", name, "a fault; --help lists the faults");
    options->faults[kind] = count ? fault_count (count + 1) : usual_faults (options);
}

static void parse_faults (options_t *options, const char *text)
{
    if (!strcmp (text, "none"))
        return;
    if (strcmp (text, "all") != 0) {
        each_word (options, text, set_fault);
        return;
    }
    for (uint32_t kind = 0; kind < PXI_FAULT_KINDS; kind++) {
        bool is_of_all = kind != PXI_FAULT_CANCEL && kind != PXI_FAULT_START;
        options->faults[kind] = is_of_all ? usual_faults (options) : 0;
    }
}

static void switch_off (void *core, const char *feature)
{
    if (!pxi_world_without (core, feature))
        wrong ("--without", feature, "a feature that can be disabled; --help lists those features");
}

/* "S" or "A..B": the later of --seed and --seeds counts, so that a command which is to be repeated with another seed
 * needs only one more word. */
static void parse_seeds (options_t *options, const char *text)
{
    char *end;
    bool known = tree_number (text, &end, &options->seed);
    options->last_seed = options->seed;
    if (known && !strncmp (end, "..", 2))
        known = tree_number (end + 2, &end, &options->last_seed);
    if (!known || *end || options->last_seed < options->seed)
        wrong ("--seed or --seeds", text, "a number, or a range A..B with A <= B");
}

static void parse_options (options_t *options, int argc, char **argv)
{
    const option_table table = {
        .program = "peer-sim",
        .usage = "[OPTION]...",
        .purpose =
            "Simulate clusters in virtual time, check their invariants, and print the results.",
        .examples = "# Simulate one job on 100 peers, two of which crash\n"
                    "peer-sim --peers 100 --faults crash=2\n"
                    "# Check the invariants in a hundred random scenarios\n"
                    "peer-sim --swarm --seeds 1..100\n"
                    "# Keep ten thousand peers half busy for an hour of virtual time\n"
                    "peer-sim --peers 10000 --slots 1 --load 50 --unchecked\n",
        .groups =
            (const option_group[]){
                {"The cluster", "peers slots view number tune without"},
                {"The workload", "jobs tree load for-s mean-ms"},
                {"Network and faults", "rtt-us loss-ppm duplicate-ppm reorder-ppm faults"},
                {"Random scenarios and checks", "seed seeds swarm keep shrink wrong unchecked"},
                {"Output", "trace messages json verbose"},
                {NULL, NULL}},
        .main_options = "peers slots jobs faults seed trace json",
        .entries = entries,
        .n_entries = sizeof entries / sizeof *entries,
        .epilogue = epilogue ()};
    int first;
    options_end end = options_parse (&table, argc, argv, false, options, &first);
    if (end != OPTIONS_RUN)
        exit (end == OPTIONS_SHOWN ? EXIT_FINE : EXIT_USAGE);
    if (first < argc)
        wrong ("argument", argv[first], "expected");
    for (uint32_t i = 0; i < options->trees.n; i++)
        parse_tree (&options->tree, options->trees.items[i]);
    for (uint32_t i = 0; i < options->without.n; i++)
        each_word (&options->core, options->without.items[i], switch_off);
    parse_seeds (options, options->seeds);
    parse_faults (options, options->fault_list);
    options->wrong = wrong_of (options->wrong_what);
    if ((options->keep || options->shrink) && !options->swarm) {
        output_tell ("peer-sim: %s is not allowed without --swarm, since it applies only to random "
                     "scenarios\n",
                     options->keep ? "--keep" : "--shrink");
        exit (EXIT_USAGE);
    }
}

/* ---- the world that the options describe ----------------------------------------------------- */

typedef struct described {
    pxi_world_config config;
    pxi_world_peer *peers;
    pxi_world_job *jobs;
    pxi_fault *faults;
} described_t;

static uint32_t describe_load (described_t *world, const options_t *options, uint64_t seed)
{
    uint32_t n_jobs;
    pxi_load load = {.seed = seed,
                     .n_peers = options->peers,
                     .slots = options->slots,
                     .percent = options->load_percent,
                     .number = options->number,
                     .mean_ns = options->mean_ms * PXI_MS,
                     .from_ns = PXI_SECOND,
                     .for_ns = options->for_s * PXI_SECOND};
    world->jobs = pxi_load_draw (&load, &n_jobs);
    if (!world->jobs) {
        fputs ("peer-sim: --load: out of memory, or more than 2,147,483,647 jobs are needed; lower "
               "--load, --for-s or --peers\n",
               stderr);
        exit (EXIT_USAGE);
    }
    return n_jobs;
}

static uint32_t describe_jobs (described_t *world, const options_t *options, uint64_t seed)
{
    if (options->load_percent)
        return describe_load (world, options, seed);
    world->jobs = zeroed (options->jobs, sizeof *world->jobs);
    for (uint32_t i = 0; i < options->jobs; i++) {
        pxi_world_job *job = &world->jobs[i];
        *job =
            (pxi_world_job){.peer = i % options->peers, .at_ns = PXI_SECOND, .tree = options->tree};
        job->tree.seed = pxi_mix64 (seed + i);
        job->tree.numbers[0] = options->number;
        job->tree.n_numbers = 1;
    }
    return options->jobs;
}

/* Faults come while about twice the ideal time passes. */
static uint64_t faults_until_ns (const options_t *options, const pxi_world_job *jobs)
{
    pxi_serial serial = {0};
    if (options->load_percent)
        return (1 + options->for_s) * PXI_SECOND;
    pxi_workload_serial (&jobs[0].tree, UINT64_C (100000000), 0, &serial);
    uint64_t ideal_ns = serial.work_ns * options->jobs / (options->peers * options->slots);
    return PXI_SECOND + 2 * (ideal_ns > serial.critical_ns ? ideal_ns : serial.critical_ns);
}

static void describe (described_t *world, const options_t *options, uint64_t seed)
{
    *world = (described_t){.config = pxi_world_config_default ()};
    pxi_world_config *config = &world->config;
    config->seed = seed;
    world->peers = zeroed (options->peers, sizeof *world->peers);
    for (uint32_t i = 0; i < options->peers; i++)
        world->peers[i] = (pxi_world_peer){.slots = options->slots, .speed_permille = 1000};
    config->peers = world->peers;
    config->n_peers = options->peers;
    config->n_jobs = describe_jobs (world, options, seed);
    config->jobs = world->jobs;
    config->nodes_max = UINT64_C (100000000);
    config->network = (pxi_network_config){.min_ns = options->rtt_us * 500,
                                           .loss_ppm = options->loss_ppm,
                                           .duplicate_ppm = options->duplicate_ppm,
                                           .reorder_ppm = options->reorder_ppm};
    config->core = options->core;
    if (options->peers > SMALL_WORLD)
        config->sweep_ns = PXI_SECOND;
    if (options->peers > PXI_VIEW_MAX)
        config->core.view_max = options->peers > LARGE_WORLD ? VIEW_LARGEST : VIEW_LARGE;
    if (options->view)
        config->core.view_max = (uint32_t)options->view;
    bool is_sample = config->core.view_max < options->peers &&
                     options->peers > PXI_VIEW_MAX; /* it is full from the start */
    uint32_t known =
        config->core.view_max < KNOWN_MAX || is_sample ? config->core.view_max : KNOWN_MAX;
    config->known = options->peers - 1 < known ? options->peers - 1 : known;
    pxi_fault_rates rates = {.until_ns = faults_until_ns (options, world->jobs),
                             .pause_max_ns = 8 * PXI_SECOND,
                             .down_min_ns = 10 * PXI_MS,
                             .down_max_ns = 10 * PXI_SECOND};
    memcpy (rates.n, options->faults, sizeof rates.n);
    uint8_t *spared = zeroed (options->peers, 1);
    for (uint32_t i = 0; i < config->n_jobs && !options->load_percent; i++)
        spared[world->jobs[i].peer] = 1;
    world->faults = pxi_faults_draw (&rates, options->peers, config->n_jobs, spared,
                                     pxi_mix64 (seed + 3), &config->n_faults);
    config->faults = world->faults;
    config->calm_ns = rates.until_ns;
    free (spared);
}

static void described_fini (described_t *world)
{
    free (world->peers);
    free (world->jobs);
    free (world->faults);
}

/* ---- figures --------------------------------------------------------------------------------- */

typedef struct figures {
    double makespan_s, ideal_s, efficiency, messages_per_task, events_per_s, bytes_per_peer;
    double wall_s, cpu_s;
    uint64_t peak_bytes;            /* of this process, so far, as is cpu_s */
    uint64_t n_messages, n_control; /* control: all but the membership's */
} figures_t;

static double seconds_of (struct timeval time)
{
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static figures_t figures_of (const pxi_world_report *report, const pxi_world_config *config,
                             double wall_s)
{
    figures_t figures = {.makespan_s = (double)report->makespan_ns / 1e9, .wall_s = wall_s};
    for (uint32_t kind = PXI_HELLO; kind <= PXI_MESSAGE_LAST; kind++) {
        figures.n_messages += report->n_messages[kind];
        figures.n_control += kind > PXI_REFUSED ? report->n_messages[kind] : 0;
    }
    double speed = (double)report->slots_speed_permille / 1000;
    double parallel_s = (double)report->work_ns / 1e9 / (speed > 0 ? speed : 1);
    double chain_s = (double)report->critical_ns / 1e9;
    figures.ideal_s = parallel_s > chain_s ? parallel_s : chain_s;
    bool all_over = report->n_jobs_done + report->n_jobs_ended == config->n_jobs;
    figures.efficiency =
        all_over && figures.makespan_s > 0 ? figures.ideal_s / figures.makespan_s : 0;
    figures.messages_per_task =
        report->n_tasks ? (double)figures.n_control / (double)report->n_tasks : 0;
    figures.events_per_s = wall_s > 0 ? (double)report->n_events / wall_s : 0;
    figures.bytes_per_peer = (double)report->memory_bytes / config->n_peers;
    struct rusage usage;
    getrusage (RUSAGE_SELF, &usage);
    figures.peak_bytes = (uint64_t)usage.ru_maxrss * 1024;
    figures.cpu_s = seconds_of (usage.ru_utime) + seconds_of (usage.ru_stime);
    return figures;
}

static double extra_percent (const px_stats *stats)
{
    double all = (double)stats->work_ns + (double)stats->extra_ns;
    return all > 0 ? 100 * (double)stats->extra_ns / all : 0;
}

static void print_text (const pxi_world_report *report, const figures_t *figures, bool verbose)
{
    const px_stats *stats = &report->stats;
    printf ("makespan %.3f s, ideal %.3f s, efficiency %.3f; %llu tasks, %u jobs done, %u "
            "cancelled or lost\n",
            figures->makespan_s, figures->ideal_s, figures->efficiency,
            (unsigned long long)report->n_tasks, report->n_jobs_done, report->n_jobs_ended);
    printf ("%llu messages, %.2f per task (not counting gossip); %llu lost, %llu duplicated\n",
            (unsigned long long)figures->n_messages, figures->messages_per_task,
            (unsigned long long)report->n_lost, (unsigned long long)report->n_duplicated);
    printf ("%llu probes: %llu found a free peer, %llu found a busy one, %llu were lost\n"
            "%llu subtasks sent, %llu retried, %llu speculative copies; %.2f %% of the work was "
            "wasted\n",
            (unsigned long long)stats->probes_sent, (unsigned long long)stats->probes_free,
            (unsigned long long)stats->probes_busy, (unsigned long long)stats->probes_lost,
            (unsigned long long)stats->subtasks_sent, (unsigned long long)stats->attempts_redone,
            (unsigned long long)stats->attempts_speculative, extra_percent (stats));
    if (report->n_requests)
        printf ("%llu distinct memoized calls, evaluated %llu times: %llu evaluations were lost, "
                "%llu were redundant\n",
                (unsigned long long)report->n_requests, (unsigned long long)report->n_evaluations,
                (unsigned long long)report->n_evaluations_lost,
                (unsigned long long)report->n_repeated);
    printf ("%llu events in %.1f s of virtual time (%.0f events per real second); %.0f bytes of "
            "state per peer; %u simulated crashes\n",
            (unsigned long long)report->n_events, (double)report->now_ns / 1e9,
            figures->events_per_s, figures->bytes_per_peer, report->n_crashes);
    printf ("the simulation took %.1f s, and used %.1f s of CPU time and %.0f MiB of memory\n",
            figures->wall_s, figures->cpu_s, (double)figures->peak_bytes / (1 << 20));
    if (!verbose)
        return;
#define LINE(name, text)                                                                           \
    if (stats->name)                                                                               \
        printf ("  %-22s %12llu  %s\n", #name, (unsigned long long)stats->name, text);
    PX_STATS (LINE)
#undef LINE
    for (uint32_t kind = PXI_HELLO; kind <= PXI_MESSAGE_LAST; kind++)
        printf ("  %-22s %12llu\n", pxi_message_name ((pxi_message_kind)kind),
                (unsigned long long)report->n_messages[kind]);
}

static void print_json (uint64_t seed, const pxi_world_report *report, const figures_t *figures)
{
    static const char *const verdicts[] = {"fine", "broken", "stuck"};
    printf ("{\"seed\":%llu,\"verdict\":\"%s\",\"makespan_s\":%.6f,\"ideal_s\":%.6f,"
            "\"efficiency\":%.4f,\"tasks\":%llu,\"jobs_done\":%u,\"jobs_ended\":%u,"
            "\"messages\":%llu,\"messages_per_task\":%.4f,\"virtual_s\":%.6f,\"events\":%llu,"
            "\"events_per_s\":%.0f,"
            "\"wall_s\":%.3f,\"cpu_s\":%.3f,\"peak_bytes\":%llu,\"bytes_per_peer\":%.0f,\"extra_"
            "percent\":%.3f,"
            "\"crashes\":%u,\"calm_took_s\":%.6f,"
            "\"patience_s\":%.6f,\"damaged\":%llu,\"corrupted\":%s,\"trace_hash\":\"%016llx\"",
            (unsigned long long)seed, verdicts[report->verdict], figures->makespan_s,
            figures->ideal_s, figures->efficiency, (unsigned long long)report->n_tasks,
            report->n_jobs_done, report->n_jobs_ended, (unsigned long long)figures->n_messages,
            figures->messages_per_task, (double)report->now_ns / 1e9,
            (unsigned long long)report->n_events, figures->events_per_s, figures->wall_s,
            figures->cpu_s, (unsigned long long)figures->peak_bytes, figures->bytes_per_peer,
            extra_percent (&report->stats), report->n_crashes, (double)report->calm_took_ns / 1e9,
            (double)report->patience_ns / 1e9, (unsigned long long)report->n_damaged,
            report->corrupted ? "true" : "false", (unsigned long long)report->trace_hash);
    printf (",\"requests\":%llu,\"evaluations\":%llu", (unsigned long long)report->n_requests,
            (unsigned long long)report->n_evaluations);
#define FIELD(name, text) printf (",\"%s\":%llu", #name, (unsigned long long)report->stats.name);
    PX_STATS (FIELD)
#undef FIELD
    puts ("}");
}

/* ---- running --------------------------------------------------------------------------------- */

static FILE *open_trace (const char *path)
{
    FILE *trace = output_open (path);
    if (!trace) {
        output_tell ("peer-sim: cannot open the --trace file %s: %s\n", path, strerror (errno));
        exit (EXIT_USAGE);
    }
    return trace;
}

static void print_reason (uint64_t seed, const pxi_world_report *report)
{
    fprintf (stderr, "seed %llu: %s: %s\n", (unsigned long long)seed,
             report->verdict == PXI_VERDICT_STUCK ? "stuck" : "broken", report->why);
}

static void print_replay (const options_t *options, uint64_t seed, const char *keep, char **argv)
{
    if (options->swarm) {
        fprintf (stderr, "replay: peer-sim --swarm --seed %llu%s%s%s --trace -\n",
                 (unsigned long long)seed, keep ? " --keep " : "", keep ? keep : "",
                 options->wrong == PXI_WRONG_RESULT ? " --wrong result"
                 : options->wrong                   ? " --wrong hang"
                                                    : "");
        return;
    }
    fputs ("replay:", stderr);
    for (char **word = argv; *word; word++)
        output_tell (" %s", *word);
    fprintf (stderr, " --seed %llu --trace -\n", (unsigned long long)seed);
}

typedef struct shown { /* the progress line of one world */
    uint64_t from_ns, shown_ns, events_then;
    uint32_t n_jobs;
} shown_t;

/* "\r" and not a new line: it is one line, on a terminal. */
static void show_world (void *context, const pxi_world_progress *progress)
{
    shown_t *shown = context;
    uint64_t now_ns = pxi_clock_ns ();
    uint64_t since_ns = shown->shown_ns ? shown->shown_ns : shown->from_ns;
    if (shown->shown_ns && now_ns - since_ns < PROGRESS_NS)
        return;
    double passed_s = (double)(now_ns - since_ns) / 1e9;
    double events_per_s = (double)(progress->n_events - shown->events_then) / passed_s;
    shown->shown_ns = now_ns;
    shown->events_then = progress->n_events;
    fprintf (stderr, "\rat %.1f s: %llu events, %.0f/s, %u of %u jobs finished, %.0f s elapsed ",
             (double)progress->now_ns / 1e9, (unsigned long long)progress->n_events, events_per_s,
             progress->n_jobs_over, shown->n_jobs, (double)(now_ns - shown->from_ns) / 1e9);
}

static void run (const options_t *options, pxi_world_config config, FILE *trace,
                 pxi_world_report *report)
{
    carrier_t carrier = {0};
    config.sink = trace ? pxi_world_write : NULL;
    config.sink_context = trace;
    config.network_lines = options->messages;
    config.unchecked = options->unchecked;
    config.wrong = options->wrong;
    if (config.damage_ppm) {
        config.carry = carrier_carry;
        config.carry_context = &carrier;
    }
    uint64_t now_ns = pxi_clock_ns ();
    shown_t shown = {.from_ns = now_ns, .n_jobs = config.n_jobs};
    bool show = options->seed == options->last_seed && !options->shrink && isatty (STDERR_FILENO);
    config.progress = show ? show_world : NULL;
    config.progress_context = &shown;
    pxi_world *world = pxi_world_new (&config);
    if (!world) {
        fputs ("peer-sim: out of memory, or the task tree has more than 100 million tasks; lower "
               "--peers, or give a smaller --tree\n",
               stderr);
        exit (EXIT_USAGE);
    }
    pxi_world_play (world, &interrupted, report);
    if (shown.shown_ns)
        fputs ("\r\033[K", stderr);
    pxi_world_free (&world);
    carrier_fini (&carrier);
}

/* ---- shrinking -------------------------------------------------------------------------------- */

typedef struct suspect {
    const options_t *options;
    uint64_t seed;
    const char *kept; /* by --keep; NULL = all */
    pxi_verdict verdict;
    char invariant[32];
    pxi_world_report report;
} suspect_t;

/* The word that names it: "at 1.5 s, w3: slots: ..." -> "slots". */
static void invariant_of (const pxi_world_report *report, char *name, size_t size)
{
    const char *at = strstr (report->why, ": ");
    snprintf (name, size, "%.*s", at ? (int)strcspn (at + 2, ":\n") : 0, at ? at + 2 : "");
}

/* Ends the program where the text is wrong. */
static void keep_of (const pxi_swarm *swarm, const char *text, uint8_t *keep)
{
    const char *wrong_at;
    memset (keep, 1, pxi_swarm_n_units (swarm));
    if (!text || pxi_swarm_keep_parse (swarm, text, keep, &wrong_at))
        return;
    free (keep);
    wrong ("--keep", wrong_at,
           "the number or kind of a fault in this scenario; --verbose lists its faults");
}

static bool still_fails (void *context, const uint8_t *keep)
{
    suspect_t *suspect = context;
    char invariant[sizeof suspect->invariant];
    pxi_swarm swarm;
    pxi_swarm_draw (&swarm, suspect->seed);
    pxi_swarm_keep (&swarm, keep);
    run (suspect->options, swarm.config, NULL, &suspect->report);
    pxi_swarm_fini (&swarm);
    invariant_of (&suspect->report, invariant, sizeof invariant);
    return !interrupted && suspect->report.verdict == suspect->verdict &&
           (suspect->verdict == PXI_VERDICT_STUCK || !strcmp (invariant, suspect->invariant));
}

static void shrink (const options_t *options, uint64_t seed, const pxi_world_report *report,
                    char **argv)
{
    suspect_t *suspect = zeroed (1, sizeof *suspect);
    *suspect = (suspect_t){.options = options, .seed = seed, .verdict = report->verdict};
    invariant_of (report, suspect->invariant, sizeof suspect->invariant);
    pxi_swarm swarm;
    pxi_swarm_draw (&swarm, seed);
    uint32_t n = pxi_swarm_n_units (&swarm), n_left = 0, n_before = 0;
    uint8_t *keep = zeroed (n, 1);
    keep_of (&swarm, options->keep, keep);
    for (uint32_t i = 0; i < n; i++)
        n_before += keep[i];
    uint32_t n_runs = pxi_shrink (keep, n, SHRINK_RUNS_MAX, still_fails, suspect);
    for (uint32_t i = 0; i < n; i++)
        n_left += keep[i];
    char *text = zeroed (1, KEEP_SIZE);
    pxi_swarm_keep_print (&swarm, keep, text, KEEP_SIZE);
    fprintf (stderr,
             "reduced the failing scenario from %u to %u faults and random settings; this took %u "
             "simulation runs\n",
             n_before, n_left, n_runs);
    if (still_fails (suspect, keep))
        print_reason (seed, &suspect->report);
    print_replay (options, seed, text, argv);
    pxi_swarm_fini (&swarm);
    free (text);
    free (keep);
    free (suspect);
}

/* ---- one world -------------------------------------------------------------------------------- */

static void print_drawn (uint64_t seed, const pxi_swarm *swarm)
{
    char line[256];
    pxi_swarm_print (swarm, line, sizeof line);
    printf ("seed %llu: %s\n", (unsigned long long)seed, line);
    for (uint32_t i = 0; i < swarm->config.n_faults; i++) {
        const pxi_fault *fault = &swarm->faults[i];
        printf ("  %3u at %9.6f s %-10s %s%u for %llu ms\n", i + 1, (double)fault->at_ns / 1e9,
                pxi_fault_name (fault->kind), fault->kind == PXI_FAULT_CANCEL ? "j" : "w",
                fault->peer + 1, (unsigned long long)(fault->duration_ns / PXI_MS));
    }
}

static void draw (const options_t *options, uint64_t seed, pxi_swarm *swarm)
{
    pxi_swarm_draw (swarm, seed);
    if (options->verbose && !options->json)
        print_drawn (seed, swarm);
    uint8_t *keep = zeroed (pxi_swarm_n_units (swarm), 1);
    keep_of (swarm, options->keep, keep);
    pxi_swarm_keep (swarm, keep);
    free (keep);
}

/* True: fine. */
static bool play (const options_t *options, uint64_t seed, FILE *trace, char **argv)
{
    pxi_swarm swarm = {0};
    described_t described = {0};
    if (options->swarm)
        draw (options, seed, &swarm);
    else
        describe (&described, options, seed);
    const pxi_world_config *config = options->swarm ? &swarm.config : &described.config;
    uint64_t from_ns = pxi_clock_ns ();
    pxi_world_report report;
    run (options, *config, trace, &report);
    figures_t figures = figures_of (&report, config, (double)(pxi_clock_ns () - from_ns) / 1e9);
    bool fine = report.verdict == PXI_VERDICT_FINE;
    if (options->json)
        print_json (seed, &report, &figures);
    else if (options->seed == options->last_seed || options->verbose)
        print_text (&report, &figures, options->verbose);
    if (!fine)
        print_reason (seed, &report);
    if (!fine && options->swarm && options->shrink)
        shrink (options, seed, &report, argv);
    else if (!fine)
        print_replay (options, seed, options->keep, argv);
    pxi_swarm_fini (&swarm);
    described_fini (&described);
    return fine;
}

/* ---- tuning ----------------------------------------------------------------------------------- */

static void print_numbers (const options_t *options, const uint32_t *values)
{
    for (uint32_t i = 0; i < options->tune; i++)
        printf ("%s%" PRIu32, i ? "," : "", values[i]);
}

static void print_tuned (const options_t *options, const pxi_tune *tune)
{
    static const char *const verdicts[] = {"default", "not beyond the noise", "better"};
    pxi_tune_result result;
    pxi_tune_read (tune, &result);
    printf (options->json ? "{\"numbers\":[" : "chosen ");
    print_numbers (options, result.setting.values);
    printf (options->json ? "],\"best\":[" : " (best tried ");
    print_numbers (options, result.best.values);
    printf (options->json
                ? "],\"verdict\":\"%s\",\"gain_percent\":%.2f,\"gain_low_percent\":%.2f,\"gain_"
                  "high_percent\":%.2f,\"noise_percent\":%.2f,\"runs\":%" PRIu32 "}\n"
                : "): %s; gain %.1f %% (95 %% interval: %.1f to %.1f), noise %.1f %%, %" PRIu32
                  " runs\n",
            verdicts[result.verdict], 100 * result.check.gain, 100 * result.check.gain_low,
            100 * result.check.gain_high, 100 * result.noise, result.n_runs);
}

/* One world with these numbers, by level. False: it was interrupted, or did not end well. */
static bool run_numbers (const options_t *options, const uint32_t *numbers, uint64_t seed,
                         pxi_world_report *report)
{
    described_t described = {0};
    describe (&described, options, seed);
    for (uint32_t i = 0; i < described.config.n_jobs; i++) {
        pxi_tree *tree = &described.jobs[i].tree;
        memcpy (tree->numbers, numbers, options->tune * sizeof *numbers);
        tree->n_numbers = options->tune;
        tree->numbers_by_level = true;
    }
    run (options, described.config, NULL, report);
    if (report->verdict != PXI_VERDICT_FINE)
        print_reason (seed, report);
    described_fini (&described);
    return report->verdict == PXI_VERDICT_FINE && !interrupted;
}

static pxi_tune_sample sample_of (const options_t *options, const pxi_tune_setting *setting,
                                  double cut_s, const pxi_world_report *report)
{
    double makespan_s = (double)report->makespan_ns / 1e9, work_ns = (double)report->stats.work_ns;
    double extra_ratio = work_ns > 0 ? (double)report->stats.extra_ns / work_ns : 0;
    bool cut = cut_s > 0 && makespan_s > cut_s;
    if (!options->json) {
        printf ("branch numbers ");
        print_numbers (options, setting->values);
        printf ("  makespan %.4f s  extra work %.1f %%  messages %" PRIu64 "\n", makespan_s,
                100 * extra_ratio, pxi_world_n_work (report));
        output_send ();
    }
    return (pxi_tune_sample){cut ? cut_s : makespan_s, extra_ratio, cut};
}

/* The search of peer-tune. Every run is a world of its own seed, so times vary as they do on real hosts. */
static int tune (const options_t *options)
{
    enum { STANDARD = 64 }; /* of who says nothing: px_peer_options */
    static pxi_world_report report;
    uint64_t workers = (options->peers - 1) * options->slots, seed = options->seed;
    uint32_t high = workers < PXI_NUMBER_MAX ? (uint32_t)workers : PXI_NUMBER_MAX;
    uint32_t number = options->number < PXI_NUMBER_MAX ? options->number : STANDARD;
    pxi_tune_config config = {.seed = seed, .n_points = options->tune};
    pxi_tune_setting setting;
    double cut_s;
    if (options->swarm || options->load_percent)
        wrong ("--tune", options->swarm ? "--swarm" : "--load",
               "allowed with --tune, which tunes a single task tree");
    for (uint32_t i = 0; i < config.n_points; i++)
        config.points[i] = (pxi_tune_point){0, high, number < high ? number : high, high / 4};
    pxi_tune *tune = pxi_tune_new (&config);
    bool fine = tune != NULL;
    while (fine && pxi_tune_ask (tune, &setting, &cut_s)) {
        fine = run_numbers (options, setting.values, seed++, &report);
        if (!fine)
            break;
        const pxi_tune_sample sample = sample_of (options, &setting, cut_s, &report);
        pxi_tune_tell (tune, &sample);
    }
    if (fine)
        print_tuned (options, tune);
    pxi_tune_free (&tune);
    return interrupted ? EXIT_INTERRUPTED : fine ? EXIT_FINE : EXIT_BROKEN;
}

static void on_interrupt (int signal_number)
{
    (void)signal_number;
    interrupted = 1;
}

static void show_progress (const options_t *options, uint64_t done, uint64_t failed)
{
    if (options->seed == options->last_seed || !isatty (STDERR_FILENO))
        return;
    fprintf (stderr, "\r%llu of %llu simulation runs, %llu failed ", (unsigned long long)done,
             (unsigned long long)(options->last_seed - options->seed + 1),
             (unsigned long long)failed);
}

int main (int argc, char **argv)
{
    options_t options = {
        .seeds = "1",
        .fault_list = "none",
        .peers = 4,
        .slots = 2,
        .jobs = 1,
        .number = PXI_NUMBER_MAX,
        .rtt_us = 1000,
        .for_s = 3600,
        .mean_ms = 5000,
        .tree = tree_default (),
        .core = pxi_world_config_default ().core,
    };
    parse_options (&options, argc, argv);
    struct sigaction action = {.sa_handler = on_interrupt};
    sigaction (SIGINT, &action, NULL);
    if (options.tune)
        return tune (&options);
    FILE *trace = options.trace ? open_trace (options.trace) : NULL;
    uint64_t n_done = 0, n_failed = 0;
    for (uint64_t seed = options.seed; seed <= options.last_seed && !interrupted; seed++) {
        n_failed += !play (&options, seed, trace, argv);
        show_progress (&options, ++n_done, n_failed);
        if (seed == UINT64_MAX)
            break;
    }
    if (options.seed != options.last_seed && !options.json)
        printf ("%s%llu worlds, %llu failed\n", isatty (STDERR_FILENO) ? "\n" : "",
                (unsigned long long)n_done, (unsigned long long)n_failed);
    if (interrupted)
        return EXIT_INTERRUPTED;
    return n_failed ? EXIT_BROKEN : EXIT_FINE;
}
