/* peer-bench -- PROGRAM: the speed-up of any program on 1, 2, 4, ... hosts.
 *
 * A warm-up run on all hosts ships the program, and shows which hosts it can use, however it names its cluster. Then
 * the numbers of hosts take turns, so that a slow minute falls on all of them. */
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "common/plot.h"
#include "peer-bench/bench.h"
#include "peer-bench/scaling/handover.h"
#include "peer-bench/scaling/liveness.h"
#include "peer-bench/scaling/process.h"
#include "peer-bench/scaling/results.h"
#include "peer-bench/target.h"

#define PROGRAM "peer-bench program"
#define LOGINS_NS (60 * SECOND)
#define COUNTS_WANTED "a list of host counts in increasing order, such as 1,2,4"

typedef struct scaling_settings {
    target target;
    const char *hosts, *prepare, *json, *plot;
    uint64_t repeats;
    double timeout_s;
    bool shows_output, quiet;
} scaling_settings;

#define IN(member) offsetof (scaling_settings, member)
static const option_entry entries[] = {
    TARGET_ENTRIES (IN (target)),
    {TEXT ("hosts", IN (hosts), "LIST", "numbers of hosts to measure; default 1,2,4,... and all")},
    {NUMBER ("repeats", IN (repeats), "N", 1, REPEATS_MAX,
             "runs for each number of hosts; default 3")},
    {TEXT ("prepare", IN (prepare), "COMMAND",
           "run this shell command before each run, such as 'make clean'")},
    {REAL ("timeout", IN (timeout_s), "SECONDS", 0.01, 1e6,
           "time limit of each run; default none")},
    {FLAG ("show-output", IN (shows_output), "copy the program's output to standard error")},
    JSON_ENTRY (IN (json)),
    {TEXT ("plot", IN (plot), "DIR", "plot the speed-up in DIR/speedup.svg (needs gnuplot)")},
    {FLAG ("quiet", IN (quiet), "do not show progress")},
};

static const option_table table = {
    .program = PROGRAM,
    .usage = "[OPTION]... -- PROGRAM [ARG]...",
    .purpose =
        "Measure the speed-up of a program or peer-run line on 1, 2, 4, ... hosts, and show\n"
        "what limits it. You can omit the word 'program'.",
    .examples = "# Measure how a program scales on your cluster\n"
                "peer-bench -- ./program input.dat\n"
                "# Measure a build on one, two and four hosts\n"
                "peer-bench --hosts 1,2,4 --prepare 'make clean' -- make -j32 CC='peer-cc gcc'\n",
    .groups = (const option_group[]){{"The runs", "hosts repeats prepare timeout"},
                                     {"Output", "show-output json plot quiet"},
                                     {"Choosing the cluster",
                                      "cluster join key transport sshlogin sshloginfile launcher"},
                                     {NULL, NULL}},
    .main_options = "hosts repeats prepare timeout show-output json",
    .entries = entries,
    .n_entries = sizeof entries / sizeof *entries,
    .letters = target_letters,
    .epilogue =
        "Results:\n"
        "  TIME, SPREAD   median time of the runs, and their range as a percentage of the median\n"
        "  SPEED-UP       time of the first row divided by this time\n"
        "  EFFICIENCY     speed-up divided by the increase in slots\n"
        "The other columns show the share of the slot time (slots x run time) that is lost:\n"
        "  SERIAL         while the program has no subtasks\n"
        "  TRANSFERS      while tasks and their data are on their way\n"
        "  FEW TASKS      because there are fewer tasks than slots\n"
        "  LAST TASK      while the last tasks finish\n"
        "  SLOWER         because the same tasks take longer than in the first row\n"
        "These columns appear only if their cause occurs:\n"
        "  EXTRA WORK     on subtasks that are cancelled, or that the first row does not need\n"
        "  OTHER WORK     because other jobs or programs use the hosts, or owners pause them\n"
        "  BRANCH NUMBER  because a branch number limits the subtasks that run remotely at once\n"
        "  RESOURCES      because tasks request more CPUs, memory or GPUs than are left\n"
        "  LEARNED NEEDS  because tasks are expected to need more CPUs or memory than are left\n"
        "  OPTIONS        because -j, --delay, --load or --memfree limits the starts\n"
        "  FETCHING       while hosts fetch the program, its software or its memory pages\n"
        "  SUBMITTER      because the program cannot hand out tasks fast enough\n",
};

/* One benchmark. */
typedef struct session {
    const scaling_settings *settings;
    launcher launcher;
    struct asked cluster;                 /* with the key and addresses of its file */
    uint32_t counts[STEPS_MAX], n_counts; /* of --hosts */
    measured_run warm_up;
    measured_run *runs; /* of all steps, each with its repeats */
    results results;
} session;

static void read_counts (session *to, const char *text)
{
    double counts[STEPS_MAX];
    to->n_counts =
        text ? whole_numbers ("--hosts", text, COUNTS_WANTED, 1025, counts, STEPS_MAX) : 0;
    for (uint32_t i = 0; i < to->n_counts; i++) {
        if (i && counts[i] <= counts[i - 1])
            wrong ("--hosts", text, COUNTS_WANTED);
        to->counts[i] = (uint32_t)counts[i];
    }
    to->n_counts = hosts_add_baseline (to->counts, to->n_counts);
}

/* ---- the plan --------------------------------------------------------------------------------- */

static int check_hosts (const session *of)
{
    const host_order *order = &of->results.order;
    const uint32_t n_hosts = hosts_count (order);
    for (uint32_t i = 0; i < order->n_unable; i++) {
        const member *at = &order->usable[order->n_usable + i];
        output_tell ("peer-bench: host '%s' is left out of the measurement: %s\n",
                     at->unused.peer_name, results_explain (at));
    }
    if (!order->n_usable && !(n_hosts && of->n_counts))
        output_tell ("peer-bench: no other host can run the program '%s'; check your hosts with "
                     "'peer-bench cluster', or name some with --join or -S\n",
                     of->results.words[0]);
    else if (of->n_counts && of->counts[of->n_counts - 1] > n_hosts)
        output_tell ("peer-bench: --hosts asks for %u hosts, but the program '%s' can use only %u; "
                     "lower --hosts, or check your hosts with 'peer-bench cluster'\n",
                     of->counts[of->n_counts - 1], of->results.words[0], n_hosts);
    else
        return EXIT_DONE;
    return EXIT_NOBODY;
}

/* A host may have been busy with the program's own subtasks, so it gets a second chance. */
static bool warm_up (session *of)
{
    measured_run again = {.s = 0};
    progress (of->settings->quiet, "warm-up run on all hosts ");
    const bool is_fine =
        launcher_run (&of->launcher, NULL, &of->warm_up) &&
        (!hosts_were_busy (&of->warm_up.records) || launcher_run (&of->launcher, NULL, &again));
    hosts_reconsider (&of->warm_up.records, &again.records);
    records_fini (&again.records);
    progress (of->settings->quiet, "%s", "");
    return is_fine;
}

static int plan (session *of)
{
    results *to = &of->results;
    if (!warm_up (of))
        return EXIT_SHORT;
    const records *seen = &of->warm_up.records;
    if (!seen->has_tasks) {
        output_tell (seen->n_processes
                         ? "peer-bench: the program '%s' started peerexec, but ran no tasks or "
                           "parallel loops, so there is nothing to measure\n"
                         : "peer-bench: the program '%s' did not use peerexec, so there is nothing "
                           "to measure; check that it uses libpeerexec, and if it "
                           "skips finished work, remove its results with --prepare\n",
                     to->words[0]);
        return EXIT_SHORT;
    }
    to->warm_up_s = of->warm_up.s;
    to->warm_up_bytes = seen->bytes;
    of->cluster = of->settings->target.asked;
    if (asked_find ("peer-bench", &of->cluster))
        liveness_find (&of->cluster, &of->warm_up.records);
    hosts_drop_silent (&of->warm_up.records);
    to->order = hosts_order (&of->warm_up.records);
    const int code = check_hosts (of);
    if (code != EXIT_DONE)
        return code;
    to->n_steps = of->n_counts ? of->n_counts : hosts_double (hosts_count (&to->order), of->counts);
    for (uint32_t i = 0; i < to->n_steps; i++) {
        to->steps[i].hosts = hosts_choose (&to->order, of->counts[i]);
        to->steps[i].times_s = zeroed (to->n_repeats, sizeof (double));
    }
    of->runs = zeroed ((size_t)to->n_steps * to->n_repeats, sizeof *of->runs);
    return EXIT_DONE;
}

/* ---- the runs --------------------------------------------------------------------------------- */

static bool run_once (session *of, step *at, measured_run *run)
{
    const member *other;
    const char *name = of->results.words[0];
    if (!launcher_run (&of->launcher, &at->hosts, run))
        return false;
    const uint32_t n_used = hosts_used (&of->results.order, &at->hosts, &run->records, &other);
    at->n_used = n_used > at->n_used ? n_used : at->n_used;
    const member *lost = liveness_check (&of->cluster, &of->results.order, &at->hosts);
    const bool is_valid = run->records.n_processes && !other && !lost;
    if (!is_valid)
        progress (of->settings->quiet, "%s", "");
    if (!run->records.n_processes)
        output_tell ("peer-bench: the program '%s' had nothing to do when it ran again; use "
                     "--prepare to remove its results before each run\n",
                     name);
    else if (other && other->is_local)
        output_tell (
            "peer-bench: the program '%s' used a new peer '%s' on this host, but all runs must "
            "use the same peers; remove --px-local or --local from its arguments\n",
            name, other->unused.peer_name);
    else if (other)
        output_tell ("peer-bench: the program '%s' used host '%s', which it did not use in the "
                     "warm-up run, so the times cannot be compared; start all hosts before "
                     "peer-bench, or pass -S to peer-bench, not to the program\n",
                     name, other->unused.peer_name);
    else if (lost)
        output_tell ("peer-bench: host '%s' has stopped responding, so the times cannot be "
                     "compared; run peer-bench again to measure without it\n",
                     lost->unused.peer_name);
    return is_valid;
}

static int by_time (const void *one, const void *other)
{
    const double a = ((const measured_run *)one)->s, b = ((const measured_run *)other)->s;
    return (a > b) - (a < b);
}

/* Sorts the runs of each step, so that the median run of the first step is known when the others need it. */
static void summarize (session *of)
{
    const uint32_t n = of->results.n_repeats;
    const step *first = of->results.steps;
    for (uint32_t i = 0; i < of->results.n_steps; i++) {
        step *at = &of->results.steps[i];
        measured_run *runs = of->runs + (size_t)i * n;
        for (uint32_t k = 0; k < n; k++)
            at->times_s[k] = runs[k].s;
        qsort (runs, n, sizeof *runs, by_time);
        at->low_s = runs[0].s;
        at->high_s = runs[n - 1].s;
        at->median_s = (runs[(n - 1) / 2].s + runs[n / 2].s) / 2;
        at->speedup = first->median_s / at->median_s;
        at->efficiency = at->speedup * first->hosts.slots / at->hosts.slots;
        at->bytes = runs[(n - 1) / 2].records.bytes;
        at->losses = limits_divide (&runs[(n - 1) / 2].records.timeline, at->hosts.slots,
                                    &of->runs[(n - 1) / 2].records.timeline, first->hosts.slots);
    }
}

static int measure (session *of)
{
    const scaling_settings *settings = of->settings;
    results *to = &of->results;
    for (uint32_t round = 0; round < to->n_repeats; round++) {
        for (uint32_t i = 0; i < to->n_steps; i++) {
            progress (settings->quiet, "run %u of %u, on %u host(s) ", round * to->n_steps + i + 1,
                      to->n_repeats * to->n_steps, to->steps[i].hosts.n_hosts);
            if (!run_once (of, &to->steps[i], &of->runs[(size_t)i * to->n_repeats + round]))
                return EXIT_SHORT;
        }
    }
    progress (settings->quiet, "%s", "");
    summarize (of);
    if (!settings->json || strcmp (settings->json, "-") != 0)
        results_print (to);
    bool is_written = !settings->json || json_write (settings->json, results_json (to));
    is_written &= !settings->plot || results_plot (to, settings->plot);
    return is_written ? EXIT_DONE : EXIT_SHORT;
}

static void session_fini (session *of)
{
    for (size_t i = 0; of->runs && i < (size_t)of->results.n_steps * of->results.n_repeats; i++)
        records_fini (&of->runs[i].records);
    for (uint32_t i = 0; i < of->results.n_steps; i++)
        free (of->results.steps[i].times_s);
    free (of->runs);
    records_fini (&of->warm_up.records);
    launcher_close (&of->launcher);
}

int scaling_command (int argc, char **argv)
{
    static scaling_settings settings = {.repeats = 3};
    static session all;
    handover cluster;
    int first;
    const options_end end = target_parse (&table, argc, argv, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    if (first == argc) {
        output_tell ("peer-bench: expected -- PROGRAM [ARG]...; see '" PROGRAM " --help'\n");
        return EXIT_USAGE;
    }
    settings.quiet |= settings.shows_output;
    all.settings = &settings;
    all.results.words = argv + first;
    all.results.n_repeats = (uint32_t)settings.repeats;
    read_counts (&all, settings.hosts);
    int code = target_open (&settings.target, "peer-bench", px_deadline_ns (LOGINS_NS));
    if (code != EXIT_DONE)
        return code;
    const bool is_ready = handover_begin (&cluster, &settings.target.asked, argv + first);
    all.launcher = (launcher){.words = cluster.line.words,
                              .prepare = settings.prepare,
                              .timeout_s = settings.timeout_s,
                              .shows_output = settings.shows_output,
                              .program.input = -1};
    code = is_ready && launcher_open (&all.launcher) ? plan (&all) : EXIT_USAGE;
    if (code == EXIT_DONE)
        code = measure (&all);
    session_fini (&all);
    handover_end (&cluster);
    target_close (&settings.target);
    return interrupt_has_come () ? EXIT_CANCELLED : code;
}
