/* peer-bench cluster: a row for each host of the user's cluster. The time limit is kept by deadlines: whatever is not
 * measured by then says so in its row. */
#include <signal.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "api/joining.h"
#include "base/cgroup.h"
#include "base/number.h"
#include "cli/output.h"
#include "commands/protocol/protocol.h"
#include "common/plot.h"
#include "core/limits.h"
#include "peer-bench/bench.h"
#include "peer-bench/cluster/measure.h"
#include "peer-bench/cluster/survey.h"
#include "peer-bench/cluster/table.h"
#include "peer-bench/target.h"
#include "store/cluster.h"

#define PROGRAM "peer-bench cluster"
#define MODES_MIN_NS (2 * SECOND)
enum { LIMIT_S = 20 };
/* Percent of the time limit by which a step is over. */
enum { LOGINS_PERCENT = 40, MEASURED_PERCENT = 85, ASKED_PERCENT = 88, CLOSED_PERCENT = 92 };
/* Percent of it for which a host may be silent: before its first answer, and during a measurement. */
enum { ANSWER_PERCENT = 10, PATIENCE_PERCENT = 15 };

typedef struct cluster_settings {
    target target;
    const char *json;
    double limit_s;
    bool quiet;
} cluster_settings;

#define IN(member) offsetof (cluster_settings, member)
static const option_entry entries[] = {
    TARGET_ENTRIES (IN (target)),
    {REAL ("time-limit", IN (limit_s), "SECONDS", 10, 3600,
           "time limit of the measurement; default 20. Raise it for many or distant hosts")},
    JSON_ENTRY (IN (json)),
    {FLAG ("quiet", IN (quiet), "do not show progress")},
};

static const option_table table = {
    .program = PROGRAM,
    .usage = "[OPTION]...",
    .purpose = "Measure each host of your cluster, and mark the slow ones.",
    .examples = "# Find the slow hosts of your cluster\n"
                "peer-bench cluster\n"
                "# Compare two ssh logins\n"
                "peer-bench cluster -S lab1,lab2\n",
    .groups = (const option_group[]){{"The measurement", "time-limit json quiet"},
                                     {"Choosing the cluster",
                                      "cluster join key transport sshlogin sshloginfile launcher"},
                                     {NULL, NULL}},
    .main_options = "sshlogin join time-limit json",
    .entries = entries,
    .n_entries = sizeof entries / sizeof *entries,
    .letters = target_letters,
    .epilogue =
        "Results:\n"
        "  SPEED           millions of multiply-add steps per second in one slot\n"
        "  ROUND TRIP      time for an empty task from this host\n"
        "  SEND, RECEIVE   bandwidth of task inputs to the host, and of results from it\n"
        "  MIN TASK        shortest task for which sending it adds at most 10 % to its run time\n"
        "  FILES           how commands see your files: virtual root (served from this host),\n"
        "                  in place (directly), shared (a shared file system) or copy\n"
        "  !               an outlier: its CPU is 1.5 times slower than the median host's, or its\n"
        "                  network link is 3 times slower\n",
};

/* Each root waits for its host without a slot, but a peer admits only as many roots as it has slots. */
static px_err open_peer (const struct asked *cluster, px_peer **peer, char why[PX_WHY_SIZE])
{
    char paths[2][PATH_MAX];
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    if (!peers_find ("bench.so", paths[0]) || !peers_find (COMMAND_MODULE, paths[1]))
        return PX_ENOMODULE;
    const char *modules[] = {paths[0], paths[1], NULL};
    options.modules = modules;
    options.key = cluster->key;
    options.transport = cluster->transport;
    options.join = cluster->join.items;
    options.listen = pxi_joining_listen (options.key, options.join);
    options.slots = PXI_SLOTS_MAX;
    options.guest = 1;
    options.speculation = 0;
    return px_peer_open (&options, peer, why);
}

/* Return the slots of this host if -S lists it, or else 0. No peer is started for it, since a program is its own. */
static uint32_t own_slots (const target *of)
{
    pxi_cluster file = {.not_here = false};
    const bool is_listed = of->up.child.pid &&
                           pxi_cluster_read (of->up.cluster, &file, NULL) == PX_OK &&
                           !file.not_here;
    pxi_cluster_fini (&file);
    return is_listed ? pxi_processors () : 0;
}

static int find_hosts (target *of, uint64_t answer_ns, host_list *hosts, px_peer **peer)
{
    struct asked *cluster = &of->asked;
    char why[PX_WHY_SIZE] = "";
    if (!asked_find (PROGRAM, cluster))
        return EXIT_USAGE;
    if (!cluster->join.n) {
        output_tell (PROGRAM ": no hosts to measure: create a cluster with 'peerd --new-cluster', "
                             "or name hosts with --join or -S\n");
        return EXIT_NOBODY;
    }
    px_err err = survey_ask (cluster, answer_ns, hosts, why);
    if (err == PX_OK)
        err = open_peer (cluster, peer, why);
    if (err == PX_OK)
        survey_complete (*peer, own_slots (of), hosts);
    else
        output_tell (PROGRAM ": %s\n", *why ? why : px_err_text (err));
    return err == PX_OK                              ? EXIT_DONE
           : err == PX_ENOPEER || err == PX_EVERSION ? EXIT_NOBODY
           : err == PX_ENOMODULE                     ? EXIT_SHORT
                                                     : EXIT_USAGE;
}

static int report (const cluster_settings *settings, host_list *hosts)
{
    bool has_results = false;
    EACH_HOST (at, hosts)
        has_results |= at->values[METRIC_SPEED] > 0;
    if (!settings->json || strcmp (settings->json, "-") != 0)
        table_print (hosts);
    if (settings->json && !json_write (settings->json, table_json (hosts)))
        return EXIT_SHORT;
    if (!has_results)
        output_tell (PROGRAM ": no host could be measured; each host's result gives the reason\n");
    return has_results ? EXIT_DONE : EXIT_NOBODY;
}

static volatile sig_atomic_t late_code;

static void exit_late (int number)
{
    _exit (late_code);
}

/* Leaving a large cluster can take seconds on an overloaded host, which must not break the time limit. */
static void exit_at (uint64_t deadline_ns, int code)
{
    const uint64_t left_us = pxi_above (deadline_ns, px_now_ns ()) / 1000 + 1;
    const struct itimerval once = {
        .it_value = {(time_t)(left_us / 1000000), (suseconds_t)(left_us % 1000000)}};
    late_code = code;
    signal (SIGALRM, exit_late);
    setitimer (ITIMER_REAL, &once, NULL);
}

static int measure (cluster_settings *settings, uint64_t began_ns, uint64_t percent_ns)
{
    const uint64_t end_ns = began_ns + MEASURED_PERCENT * percent_ns;
    static host_list hosts;
    static prober jobs;
    jobs =
        (prober){.hosts = &hosts, .end_ns = end_ns, .patience_ns = PATIENCE_PERCENT * percent_ns};
    progress (settings->quiet, "looking for hosts ");
    int code = find_hosts (&settings->target, ANSWER_PERCENT * percent_ns, &hosts, &jobs.peer);
    if (code == EXIT_DONE) {
        const uint64_t opened_ns = px_now_ns ();
        prober_open (&jobs, opened_ns + 2 * pxi_above (end_ns, opened_ns) / 5);
        /* The file modes also start an executor on each host, and take about as long. */
        const uint64_t modes_ns = pxi_max (3 * (px_now_ns () - opened_ns) / 2, MODES_MIN_NS);
        jobs.end_ns -= pxi_min (modes_ns, 2 * pxi_above (end_ns, px_now_ns ()) / 5);
        measure_all (&jobs, settings->quiet);
        jobs.end_ns = end_ns;
        prober_find_file_modes (&jobs);
        if (!interrupt_has_come ())
            survey_ask_devices (&settings->target.asked,
                                (ASKED_PERCENT - MEASURED_PERCENT) * percent_ns, &hosts);
        code = interrupt_has_come () ? EXIT_CANCELLED : report (settings, &hosts);
        if (output_send ())
            exit_at (began_ns + CLOSED_PERCENT * percent_ns, code);
    }
    prober_close (&jobs);
    EACH_HOST (at, &hosts)
        json_decref (at->devices);
    return interrupt_has_come () ? EXIT_CANCELLED : code;
}

int cluster_command (int argc, char **argv)
{
    static cluster_settings settings = {.limit_s = LIMIT_S};
    const uint64_t began_ns = px_now_ns ();
    int first;
    const options_end end = target_parse (&table, argc, argv, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    if (first < argc) {
        output_tell (PROGRAM ": %s: unexpected argument\n", argv[first]);
        return EXIT_USAGE;
    }
    const uint64_t percent_ns = (uint64_t)(settings.limit_s * (double)SECOND / 100);
    int code = target_open (&settings.target, PROGRAM, began_ns + LOGINS_PERCENT * percent_ns);
    if (code != EXIT_DONE)
        return code;
    code = measure (&settings, began_ns, percent_ns);
    target_close (&settings.target);
    return code;
}
