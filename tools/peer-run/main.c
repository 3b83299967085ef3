/* peer-run: run one root task on a cluster, or on a few peers that it starts on loopback for the run.
 *
 * Task code runs in executor processes, here as at every peerd, so a task that crashes is an error of the
 * job and not the end of this program. Signals are waited for in a thread of their own: the first one
 * cancels the job everywhere, a second one ends at once. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "api/joining.h"
#include "api/try.h"
#include "base/clock.h"
#include "base/print.h"
#include "cli/logins.h"
#include "commands/client/run.h"
#include "base/overhead.h"
#include "cli/attached.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "common/files.h"
#include "common/memory.h"
#include "cli/job_json.h"
#include "cli/local.h"
#include "cli/options.h"
#include "cli/output.h"
#include "common/printed.h"
#include "common/program.h"
#include "cli/say.h"
#include "cli/terms.h"
#include "cli/watch.h"
#include "core/need.h"
#include "net/diagnosis.h"
#include "store/unread.h"

enum {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 2,
    EXIT_CRASHED = 3,
    EXIT_TIMEOUT = 4,
    EXIT_NOBODY = 5,
    EXIT_IMPURE = 6,
    EXIT_CANCELLED = 130,
    SHARES_MAX = 1024,
    POINTS_MAX = 64,
    COPIES = 2, /* of a job that nobody waits for */
    OUTPUT_MIB = 64,
    OUTPUT_FILES_MIB = 1024,
};
#define SECOND UINT64_C (1000000000)
#define WANTED_NS (2 * SECOND) /* for the peers that are wanted to be heard of */

struct settings {
    list_option join, numbers, with, also;
    struct login_options logins;
    struct attached attached;
    uint64_t copies;
    struct local_plan each; /* limits of this process's own peer and of those on loopback */
    uint64_t local, want, slots, output_mib, results_mib;
    double timeout_s;
    job_terms terms;
    const char *json, *trace, *name, *cluster, *profile, *devices, *output, *need, *verify;
    bool quiet, no_profile, no_learn, fixed_numbers, compute_again, detach;
    void *commands; /* the result of --attach, if the job ran commands */
    size_t commands_size;
    uint32_t occurrence_s; /* start of that job, if it is periodic */
    bool tries, is_tried;  /* --try was given; this is the run with other peers */
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    LOGIN_ENTRIES (AT (logins)),
    {LIST ("join", AT (join), "ADDRESS", "address of any peer of the cluster (repeatable)")},
    KEY_ENTRY (AT (each.key)),
    TRANSPORT_ENTRY (AT (each.transport)),
    CLUSTER_ENTRY (AT (cluster), "--join, --key or --local"),
    {NUMBER ("local", AT (local), "N", 1, LOCAL_MAX,
             "start N additional peers on this host for this run")},
    {NUMBER ("want", AT (want), "N", 1, 1024,
             "fail early if fewer than N other peers can run the task")},
    FILES_ENTRIES (AT (with), AT (also)),
    {TEXT ("need", AT (need), "NEED",
           "run subtasks only on hosts that match this constraint, such as 'memory>=4G gpu=a100'")},
    {TEXT ("verify", AT (verify), "SHARE",
           "run this fraction of remote subtasks (such as 5% or 0.05) a second time in idle slots, "
           "and check that the results match")},
    {FLAG ("try", AT (tries),
           "test whether TASK is safe to distribute: run it without other peers, then with several "
           "local peers (one is killed and one is slow), and compare the results")},
    {LIST ("branch-number", AT (numbers), "POINT=N",
           "run at most N subtasks of the loop named POINT remotely at once; the job's summary "
           "lists the names. If POINT names a parameter that the program reads with px_tunable (), "
           "set that parameter to N (repeatable)")},
    {TEXT ("profile", AT (profile), "PATH",
           "file or directory with branch numbers from peer-tune; default: "
           "$XDG_DATA_HOME/peerexec/profiles")},
    {FLAG ("no-profile", AT (no_profile), "ignore tuning profiles")},
    {FLAG ("no-learn", AT (no_learn), "neither use nor save the costs of tasks from earlier runs")},
    {FLAG ("fixed-numbers", AT (fixed_numbers),
           "do not adapt branch numbers (limits on remote subtasks) while the job runs")},
    {NUMBER ("slots", AT (slots), "N", 1, 1024,
             "number of tasks to run at once on this host; default: the number of CPUs")},
    DEVICES_ENTRY (AT (devices), "none"),
    {TEXT ("name", AT (name), "NAME", "name under which this process appears in the cluster")},
    SIZE_ENTRIES (AT (each.input_mib), AT (each.result_mib)),
    STACK_ENTRY (AT (each.stack_kib)),
    RESULTS_ENTRIES (AT (results_mib), AT (each.keep_results), AT (each.keep_results_mib)),
    DATA_ENTRY (AT (each.data_mib)),
    {FLAG ("compute-again", AT (compute_again),
           "recompute memoized results instead of reusing them, and store the new ones")},
    {REAL ("timeout", AT (timeout_s), "SECONDS", 0.001, 1e9,
           "cancel the job if it runs longer than this")},
    JOB_NAME_ENTRY (AT (terms)),
    PRIORITY_ENTRY (AT (terms)),
    AT_ENTRY (AT (terms)),
    EVERY_ENTRY (AT (terms)),
    {NUMBER (
        "replicas", AT (copies), "N", 1, 8,
        "replicate the job on N other peers, one of which takes over if this process is lost")},
    {NUMBER ("copies", AT (copies), "N", 1, 8, "the same as --replicas")},
    {FLAG ("detach", AT (detach), "print the job's id and exit; other peers run the job")},
    {TEXT ("attach", AT (attached.wait), "ID",
           "wait for a job that another process submitted, and print its result")},
    {TEXT ("result", AT (attached.result), "ID",
           "like --attach, but do not wait: print the result only if the job has finished")},
    {TEXT ("cancel", AT (attached.cancel), "ID",
           "cancel a job that another process submitted; for a job that you have detached on this "
           "host, its name or the short id from peer-jobs is enough")},
    {TEXT ("json", AT (json), "FILE",
           "write a summary as JSON to FILE, or to standard error if FILE is -")},
    {TEXT ("trace", AT (trace), "FILE",
           "write a timeline of all task executions, including retries, in Chrome's trace format, "
           "which Perfetto opens")},
    {TEXT ("output", AT (output), "DIR",
           "write the output of tasks to files in DIR, one for each peer and task; default: "
           "standard error")},
    {NUMBER ("output-mib", AT (output_mib), "MIB", 1, 1 << 20,
             "maximum size of the output of tasks; default 64, or 1024 with --output")},
    {FLAG ("quiet", AT (quiet), "print neither progress nor a summary")},
};

static const option_table TABLE = {
    .program = "peer-run",
    .usage = "[OPTION]... PROGRAM TASK [ARG|-]",
    .letters = (const option_letter[]){{'S', "sshlogin"}, {0, NULL}},
    .purpose = "Run a task of a C or C++ program on the cluster.\n"
               "ARG is the task's input (- reads standard input). Its result goes to standard "
               "output, and a\n"
               "summary to standard error.",
    .examples = "# Run the task 'fit' of a module, and write what each host has done\n"
                "peer-run --json summary.json model.so fit \"--steps 1000\"\n"
                "# Leave a job to the cluster, and fetch its result later\n"
                "peer-run --detach model.so fit\n"
                "peer-run --attach ID\n",
    .groups =
        (const option_group[]){
            {"Choosing hosts",
             "cluster join key transport sshlogin sshloginfile launcher local want need"},
            {"This host", "slots devices name"},
            {"Shipped files", "with also"},
            {"Checking tasks", "try verify"},
            {"Tuning", "branch-number profile no-profile no-learn fixed-numbers"},
            {"Memory and stored results", "input-mib result-mib stack-kib data-mib results-mib "
                                          "keep-results keep-results-mib compute-again"},
            {"Detached and scheduled jobs",
             "detach attach result cancel replicas copies job-name priority at every timeout"},
            {"Output", "json trace output output-mib quiet"},
            {NULL, NULL}},
    .first_form = &commands_options,
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue = "PROGRAM is a module (MODULE.so), or an executable that uses px_main (). TASK is "
                "'name' or\n"
                "'module.name'. Without a cluster, the job runs on this host. Ctrl-C cancels the "
                "job on all\n"
                "hosts; a second Ctrl-C exits immediately.\n"
                "Exit codes: 0 success; 1 the task failed; 2 invalid options, module or task, or "
                "the output could\n"
                "not be written; 3 a task crashed; 4 timeout; 5 no peer responded, or too few can "
                "run the task;\n"
                "6 --verify or --try found a task that is not safe to distribute; 130 cancelled.\n",
    .lost = EXIT_USAGE,
};

/* State from the arguments to the result. */
struct run {
    struct input input;
    watch_t watch;
    struct printed printed;
};

static int complain (const char *what, const char *why)
{
    output_tell ("peer-run: %s: %s\n", what, why);
    return EXIT_USAGE;
}

/* ---- arguments -------------------------------------------------------------------------------- */

static bool read_numbers (const list_option *from, px_point_number *numbers)
{
    for (uint32_t i = 0; i < from->n; i++) {
        char *point = strdup (from->items[i]); /* lives as long as the program */
        char *equals = point ? strrchr (point, '=') : NULL;
        char *end = NULL;
        long number = equals ? strtol (equals + 1, &end, 10) : -1;
        if (!equals || equals == point || end == equals + 1 || *end || number < 0 ||
            number > PX_TUNABLE_MAX) {
            complain (from->items[i], "expected --branch-number POINT=N, where POINT is the name "
                                      "of a loop and N is 0 or more");
            free (point);
            return false;
        }
        *equals = 0;
        numbers[i] = (px_point_number){point, (int32_t)number};
    }
    return true;
}

/* ---- summary ---------------------------------------------------------------------------------- */

struct summary {
    const char *task;
    double wall_s;
    px_outcome outcome;
    px_stats stats;
    px_job_share shares[SHARES_MAX];
    size_t n_shares;
    px_job_point points[POINTS_MAX];
    size_t n_points;
    px_job_request requests[POINTS_MAX];
    size_t n_requests;
    px_bystander bystanders[SHARES_MAX];
    size_t n_bystanders;
    px_job_progress progress;
    json_t *verified; /* NULL = no JSON is wanted */
};

static double extra_percent (const px_stats *stats)
{
    return stats->work_ns ? 100.0 * (double)stats->extra_ns / (double)stats->work_ns : 0;
}

static void print_point (const px_job_point *point)
{
    if (point->tunable) {
        fprintf (stderr, "  %-20s px_tunable () parameter, set to %" PRId32 "\n", point->point,
                 point->number);
        return;
    }
    fprintf (stderr,
             "  %-20s branch number %" PRId32 ": %" PRIu64 " runs of this loop offered %" PRIu64
             " subtasks, %" PRIu64 " ran remotely\n",
             point->point, point->number, point->branches, point->offered, point->elsewhere);
    if (point->least != point->number || point->most != point->number)
        fprintf (stderr,
                 "  %-20s branch number adapted during the job: start %" PRId32 ", min %" PRId32
                 ", max %" PRId32 ", last %" PRId32 "\n",
                 "", point->number, point->least, point->most, point->last);
}

static const char *const answers[PX_ANSWERS_MAX] = {
    [PX_ANSWER_MEMORY] = "memory",       [PX_ANSWER_DISK] = "disk",
    [PX_ANSWER_PEER] = "peer",           [PX_ANSWER_FIRST] = "first",
    [PX_ANSWER_PROGRAM] = "new program", [PX_ANSWER_SHARED] = "new shared",
    [PX_ANSWER_INPUT] = "new input",     [PX_ANSWER_ROOM] = "no room",
    [PX_ANSWER_QUICK] = "quick",         [PX_ANSWER_BOUND] = "bound to job",
    [PX_ANSWER_AGAIN] = "again",
};

/* Subtasks with answers from `first` to `last`. */
static uint64_t count (const px_job_request *request, int first, int last)
{
    uint64_t n = 0;
    for (int i = first; i <= last; i++)
        n += request->n[i];
    return n;
}

static void print_request (const px_job_request *request)
{
    const char *separator = " (";
    uint64_t n_computed = count (request, PX_ANSWER_PEER + 1, PX_ANSWERS_MAX - 1);
    fprintf (stderr, "  %-20s %10" PRIu64 " memoized results, %" PRIu64 " computed", request->task,
             count (request, 0, PX_ANSWERS_MAX - 1), n_computed);
    for (int i = 0; i < PX_ANSWERS_MAX; i++) {
        if (!answers[i] || !request->n[i])
            continue;
        output_tell ("%s%s %" PRIu64, separator, answers[i], request->n[i]);
        separator = ", ";
    }
    fprintf (stderr, ")\n");
}

static void print_summary (const struct summary *summary)
{
    const px_stats *stats = &summary->stats;
    px_err code = summary->outcome.code;
    output_tell ("%s: %s in %.3f s\n", summary->task, code == PX_OK ? "done" : px_err_text (code),
                 summary->wall_s);
    for (size_t i = 0; i < summary->n_shares; i++)
        fprintf (stderr, "  %-20s %10" PRIu64 " subtasks %10.3f s of slot time\n",
                 summary->shares[i].peer_name, summary->shares[i].subtasks,
                 (double)summary->shares[i].work_ns / (double)SECOND);
    for (size_t i = 0; i < summary->n_points; i++)
        print_point (&summary->points[i]);
    for (size_t i = 0; i < summary->n_requests; i++)
        print_request (&summary->requests[i]);
    fprintf (
        stderr,
        "  probes %" PRIu64 " (free %" PRIu64 ", busy %" PRIu64 ", cannot %" PRIu64
        ", lost %" PRIu64 "), attempts sent %" PRIu64 ", redone %" PRIu64 ", extra work %.1f %%\n",
        stats->probes_sent, stats->probes_free, stats->probes_busy, stats->probes_cannot,
        stats->probes_lost, stats->subtasks_sent, stats->attempts_redone, extra_percent (stats));
    char overhead[PXI_OVERHEAD_TEXT_SIZE];
    pxi_overhead_print (&summary->progress, overhead);
    fprintf (stderr, "  %s\n", overhead);
}

static json_t *json_stats (const px_stats *stats)
{
    json_t *object = json_object ();
#define PUT(name, text) json_object_set_new (object, #name, json_integer ((json_int_t)stats->name));
    PX_STATS (PUT)
#undef PUT
    return object;
}

static json_t *json_shares (const struct summary *summary)
{
    json_t *array = json_array ();
    for (size_t i = 0; i < summary->n_shares; i++) {
        const px_job_share *share = &summary->shares[i];
        json_array_append_new (array, json_pack ("{s:s, s:I, s:f}", "peer", share->peer_name,
                                                 "subtasks", (json_int_t)share->subtasks, "work_s",
                                                 (double)share->work_ns / (double)SECOND));
    }
    return array;
}

static json_t *json_points (const struct summary *summary)
{
    json_t *array = json_array ();
    for (size_t i = 0; i < summary->n_points; i++) {
        const px_job_point *point = &summary->points[i];
        json_array_append_new (
            array,
            json_pack ("{s:s, s:b, s:i, s:i, s:i, s:i, s:I, s:I, s:I}", "name", point->point,
                       "tunable", point->tunable, "number", (int)point->number, "least",
                       (int)point->least, "most", (int)point->most, "last", (int)point->last,
                       "branches", (json_int_t)point->branches, "offered",
                       (json_int_t)point->offered, "elsewhere", (json_int_t)point->elsewhere));
    }
    return array;
}

static json_t *json_requests (const struct summary *summary)
{
    json_t *array = json_array ();
    for (size_t i = 0; i < summary->n_requests; i++) {
        const px_job_request *request = &summary->requests[i];
        json_t *known = json_object (), *computed = json_object ();
        for (int k = 0; k < PX_ANSWERS_MAX; k++) {
            if (answers[k])
                json_object_set_new (k <= PX_ANSWER_PEER ? known : computed, answers[k],
                                     json_integer ((json_int_t)request->n[k]));
        }
        json_array_append_new (array,
                               json_pack ("{s:s, s:I, s:o, s:o}", "task", request->task, "asked",
                                          (json_int_t)count (request, 0, PX_ANSWERS_MAX - 1),
                                          "known", known, "computed", computed));
    }
    return array;
}

static bool write_json (const struct summary *summary, const char *path)
{
    json_t *root =
        json_pack ("{s:s, s:s, s:f, s:f, s:o, s:o, s:o, s:o, s:o, s:I, s:o}", "task", summary->task,
                   "code", px_err_name (summary->outcome.code), "wall_s", summary->wall_s,
                   "extra_percent", extra_percent (&summary->stats), "shares",
                   json_shares (summary), "points", json_points (summary), "requests",
                   json_requests (summary), "stats", json_stats (&summary->stats), "bystanders",
                   job_json_bystanders (summary->bystanders, summary->n_bystanders), "peers_there",
                   (json_int_t)summary->progress.peers_there, "verified", summary->verified);
    job_json_add_overhead (root, &summary->progress);
    return output_json (path, stderr, root, JSON_INDENT (2)) || !complain (path, strerror (errno));
}

static int exit_code (px_err code, bool cancelled)
{
    return code == PX_ECANCELLED && cancelled ? EXIT_CANCELLED
           : code == PX_OK                    ? EXIT_DONE
           : code == PX_ECRASH                ? EXIT_CRASHED
           : code == PX_ETIMEOUT              ? EXIT_TIMEOUT
           : code == PX_ENOBODY               ? EXIT_NOBODY
                                              : EXIT_FAILED;
}

/* Print the chain of failures, also if the task is done in spite of them, and the result. */
static bool print_result (const px_outcome *outcome, bool quiet)
{
    char text[65536];
    bool is_done = outcome->code == PX_OK;
    if (!is_done || (outcome->n_failures && !quiet)) {
        px_outcome_print (outcome, text, sizeof text);
        output_tell_lines ("peer-run: %s\n%s\n",
                           is_done ? "the job succeeded, but had to recover from these failures:"
                                   : px_err_text (outcome->code),
                           text);
    }
    if (!is_done)
        return true;
    fwrite (outcome->bytes, 1, outcome->bytes_size, stdout);
    return output_flush (stdout);
}

/* ---- the run ---------------------------------------------------------------------------------- */

static size_t least (size_t a, size_t b)
{
    return a < b ? a : b;
}

static int report (const struct settings *settings, struct summary *summary, px_peer *peer,
                   px_job *job, bool cancelled)
{
    char bystanders[1024];
    summary->stats.size = sizeof summary->stats;
    px_peer_stats (peer, &summary->stats);
    summary->n_shares = least (px_job_shares (job, summary->shares, SHARES_MAX), SHARES_MAX);
    summary->n_points = least (px_job_points (job, summary->points, POINTS_MAX), POINTS_MAX);
    summary->n_requests = least (px_job_requests (job, summary->requests, POINTS_MAX), POINTS_MAX);
    summary->n_bystanders =
        least (px_job_bystanders (job, summary->bystanders, SHARES_MAX), SHARES_MAX);
    summary->progress.size = sizeof summary->progress;
    px_job_progress_read (job, &summary->progress);
    for (size_t i = 0; settings->is_tried && i < summary->outcome.n_failures; i++)
        pxi_try_note_failure (&summary->outcome.failures[i]);
    int code = exit_code (summary->outcome.code, cancelled);
    if (!print_result (&summary->outcome, settings->quiet))
        code = complain ("standard output", strerror (errno));
    if (!settings->quiet)
        print_summary (summary);
    if (!settings->quiet && !cancelled &&
        px_job_bystanders_print (job, bystanders, sizeof bystanders))
        output_tell ("peer-run: %s\n", bystanders);
    bool impure = !cancelled && verified_print (job, "peer-run", settings->quiet);
    if (impure && settings->verify && code == EXIT_DONE)
        code = EXIT_IMPURE;
    summary->verified = settings->json ? verified_json (job) : NULL;
    if (settings->json && !write_json (summary, settings->json))
        code = EXIT_USAGE;
    px_err traced = settings->trace ? px_job_trace (job, settings->trace) : PX_OK;
    if (traced != PX_OK)
        code = complain (settings->trace,
                         traced == PX_ESYSTEM ? strerror (errno) : px_err_text (traced));
    return code;
}

/* Print the library's lines about profiles (what is ignored or has changed), about a cluster that does not answer, and
 * about results that cannot be kept. Errors come back from the calls. */
static void print_line (void *context, px_log_level level, const char *scope, const char *text)
{
    const struct settings *settings = context;
    if (settings->is_tried && level <= PX_LOG_WARNING)
        pxi_try_note (scope, text);
    scope = pxi_scope_is_of_cluster (scope) ? "cluster" : scope;
    bool is_wanted = strcmp (scope, "profile") == 0 || strcmp (scope, "cluster") == 0 ||
                     strcmp (scope, "results") == 0 || strcmp (scope, "tune") == 0;
    if (level == PX_LOG_WARNING && strcmp (scope, "journal") == 0)
        say ("peer-run: %s", text);
    if (strcmp (scope, PXI_UNREAD_SCOPE) == 0)
        say ("peer-run: warning: %s", text);
    if (is_wanted && level != PX_LOG_ERROR && !settings->quiet)
        say ("peer-run: %s: %s", scope, text);
}

static int run_job (const struct settings *settings, px_peer *peer, const char *task,
                    struct run *run)
{
    static struct summary summary;
    static px_point_number numbers[LIST_MAX]; /* their names live as long as the program */
    px_job_options options = PX_JOB_OPTIONS_INIT;
    char why[PX_WHY_SIZE] = "";
    px_job *job = NULL;
    if (!read_numbers (&settings->numbers, numbers))
        return EXIT_USAGE;
    options.fixed_numbers = settings->fixed_numbers;
    options.numbers = numbers;
    options.n_numbers = settings->numbers.n;
    options.timeout_ns = (uint64_t)(settings->timeout_s * (double)SECOND);
    options.trace = settings->trace != NULL;
    options.why = why;
    options.output = settings->detach ? NULL : printed_take; /* standard output is for the id */
    options.output_context = &run->printed;
    uint64_t standard_mib = settings->output ? OUTPUT_FILES_MIB : OUTPUT_MIB;
    options.output_size_max = (settings->output_mib ? settings->output_mib : standard_mib) << 20;
    options.want = (uint32_t)settings->want;
    options.need = settings->need;
    terms_apply (&settings->terms, &options);
    options.copies = settings->detach && !settings->copies ? COPIES : (uint32_t)settings->copies;
    options.leave_ns = settings->detach ? ATTACHED_LEAVE_NS : 0;
    options.compute_again = settings->compute_again;
    if (settings->verify)
        pxi_share_read (settings->verify, &options.verify); /* checked */
    uint32_t n_others = settings->want ? (uint32_t)settings->want : settings->detach;
    bool are_there = px_peer_wait (peer, n_others, px_deadline_ns (WANTED_NS)) == PX_OK;
    if (settings->detach && !are_there) { /* else the job fails, and says why */
        complain ("--detach", "too few other peers can take over the job: check the cluster with "
                              "peer-top, or leave out --detach");
        return EXIT_NOBODY;
    }
    options.profile = settings->no_profile ? NULL : settings->profile;
    if (options.profile && !settings->local) /* the number of peers says which profile fits */
        local_settle (peer);
    uint64_t now_ns = pxi_clock_unix_ns (),
             waits_ns = options.start_ns > now_ns ? options.start_ns - now_ns : 0;
    uint64_t began_ns = px_now_ns () + waits_ns;
    px_err err = px_job_submit (peer, task, run->input.bytes, run->input.size, &options, &job);
    if (err != PX_OK)
        return complain (task, why);
    int code = EXIT_FAILED;
    if (watch_begin (&run->watch)) {
        watch_job (&run->watch, job);
        if (settings->detach) {
            /* the id is printed whatever has become of the job */
            code =
                exit_code (attached_leave (&job, &run->watch), atomic_load (&run->watch.stopped));
            watch_end (&run->watch);
            px_job_free (&job);
            return code;
        }
        summary.task = task;
        progress_wait (job, PX_FOREVER, run->printed.progress, &summary.outcome);
        uint64_t ended_ns = px_now_ns ();
        summary.wall_s = ended_ns > began_ns ? (double)(ended_ns - began_ns) / (double)SECOND : 0;
        watch_end (&run->watch);
        code = report (settings, &summary, peer, job, atomic_load (&run->watch.stopped));
    } else {
        complain ("signals", strerror (errno));
    }
    px_job_free (&job);
    return code;
}

/* Run the job, with trouble if its program is tried. */
static int run_with_trouble (const struct settings *settings, px_peer *peer, const char *task,
                             struct run *run, const struct local_cluster *local)
{
    pxi_trouble trouble = {0};
    if (settings->is_tried)
        pxi_trouble_begin (&trouble, peer, local->peers[1].pid, local->peers[2].pid);
    int code = run_job (settings, peer, task, run);
    pxi_trouble_end (&trouble);
    return code;
}

static int open_failed (px_err err, const char *why)
{
    output_tell ("peer-run: %s\n", *why ? why : px_err_text (err));
    return err == PX_ENOPEER || err == PX_EVERSION ? EXIT_NOBODY : EXIT_USAGE;
}

static int run_on (const struct settings *settings, struct local_cluster *local, char **arguments,
                   struct run *run)
{
    char why[PX_WHY_SIZE] = "", task[PX_TASK_NAME_SIZE];
    char executor[PATH_MAX], device_helper[PATH_MAX];
    const char *modules[] = {arguments[0], NULL};
    const char *local_join[] = {local->peers[0].address, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer = NULL;
    if (!executor_find (executor))
        return complain (executor, "this part of peerexec is missing: install peerexec again");
    options.name = settings->name;
    options.key = settings->each.key;
    options.transport = settings->each.transport;
    options.join = local->n ? local_join : settings->join.n ? settings->join.items : NULL;
    options.cluster = cluster_choose (settings->cluster, options.join || settings->each.key);
    options.listen = pxi_joining_listen (options.key, options.join);
    options.profile = settings->no_profile || settings->profile ? NULL : "";
    options.tune = -1;
    options.no_learning = settings->no_learn;
    options.slots = (uint32_t)settings->slots;
    options.input_size_max = settings->each.input_mib << 20;
    options.result_size_max = settings->each.result_mib << 20;
    options.stack_size = settings->each.stack_kib * 1024;
    options.stack_option = "--stack-kib";
    options.modules = modules;
    options.with = settings->with.items;
    options.also = settings->also.items;
    options.executor = executor;
    options.data_size = settings->each.data_mib << 20;
    options.results_size = settings->results_mib << 20;
    options.keep_results = settings->each.keep_results;
    options.keep_results_size = settings->each.keep_results_mib << 20;
    options.return_output = 1;
    options.guest = 1;
    device_helper_find (device_helper);
    options.devices = settings->devices;
    options.device_helper = device_helper;
    options.log = print_line;
    options.log_context = (void *)settings;
    px_err err = px_peer_open (&options, &peer, why);
    if (err != PX_OK)
        return open_failed (err, why);
    int code = EXIT_NOBODY;
    if (px_peer_task_name (peer, arguments[1], task, why) != PX_OK)
        code = complain (arguments[1], why);
    else if (px_peer_wait (peer, local->n, px_deadline_ns (10 * SECOND)) == PX_OK)
        code = run_with_trouble (settings, peer, task, run, local);
    else
        complain ("--local", "the peers did not connect to each other within 10 s: check whether "
                             "this host is overloaded");
    px_peer_close (&peer, 0);
    return code;
}

static int tell_outcome (void *context, px_job *job, const px_outcome *outcome)
{
    struct settings *settings = context;
    if (settings->attached.cancel && outcome->code == PX_ECANCELLED)
        return EXIT_DONE;
    if (settings->attached.cancel && outcome->code == PX_OK) {
        complain ("--cancel", "the job has already finished; --result prints its result");
        return EXIT_FAILED;
    }
    if (outcome->code == PX_ELOST && outcome->n_failures == 1 &&
        !strcmp (outcome->failures[0].task, "job")) {
        output_tell ("peer-run: %s\n", outcome->failures[0].message); /* no task has failed */
        return exit_code (outcome->code, false);
    }
    char unused[PX_WHY_SIZE];
    if (!settings->quiet && px_job_bystanders_print (job, unused, sizeof unused))
        output_tell ("peer-run: %s\n", unused);
    if (outcome->code == PX_OK && commands_are_kept (outcome->bytes, outcome->bytes_size)) {
        settings->occurrence_s = attached_occurrence (job);
        settings->commands = malloc (settings->commands_size = outcome->bytes_size);
        return settings->commands &&
                       memcpy (settings->commands, outcome->bytes, outcome->bytes_size)
                   ? EXIT_DONE
                   : complain ("--attach", strerror (errno));
    }
    int code = exit_code (outcome->code, false);
    return print_result (outcome, settings->quiet) ? code
                                                   : complain ("standard output", strerror (errno));
}

/* A job of another process: this one needs no program. */
static int attach (struct settings *settings)
{
    char why[PX_WHY_SIZE] = "";
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    int code = EXIT_FAILED;
    options.name = settings->name;
    options.key = settings->each.key;
    options.transport = settings->each.transport;
    options.join = settings->join.n ? settings->join.items : NULL;
    options.cluster = cluster_choose (settings->cluster, options.join || settings->each.key);
    options.result_size_max = settings->each.result_mib << 20;
    options.guest = 1;
    options.log = print_line;
    options.log_context = settings;
    struct printed printed = {.program = "peer-run", .directory = settings->output};
    if (!printed_begin (&printed))
        return complain (settings->output, strerror (errno));
    settings->attached.progress = !settings->quiet && isatty (STDERR_FILENO);
    settings->attached.output = printed_take;
    settings->attached.output_context = &printed;
    px_err err = attached_run (&settings->attached, &options, tell_outcome, settings, &code, why);
    printed_end (&printed);
    if (settings->commands) { /* with peers of their own, if some still have to run */
        const commands_cluster cluster = {options.join, options.key, settings->cluster,
                                          options.transport};
        code = commands_attach (settings->commands, settings->commands_size, settings->occurrence_s,
                                &cluster);
        free (settings->commands);
    }
    if (err == PX_OK)
        return printed.failed ? EXIT_USAGE : code;
    int failed = open_failed (err, why);
    return err == PX_ETIMEOUT ? EXIT_TIMEOUT : failed;
}

/* Settle what --try wants of the processes that it starts. Return false if this one starts them. */
static bool settle_trial (struct settings *settings)
{
    char executor[PATH_MAX];
    pxi_try_role role = settings->tries ? pxi_try_begin () : PXI_TRY_LEADS;
    settings->is_tried = role == PXI_TRY_HELPED;
    if (role != PXI_TRY_LEADS) {
        settings->cluster = "none";
        settings->quiet = true;
    }
    if (settings->is_tried) {
        settings->local = PXI_TRY_PEERS;
        settings->slots = settings->each.slots = pxi_try_slots ();
        settings->verify = "100%";
        executor_find (executor);
        pxi_try_watch (executor);
    }
    return !settings->tries || role != PXI_TRY_LEADS;
}

static bool is_script (const char *path)
{
    char start[2];
    const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const bool has_mark = fd >= 0 && pread (fd, start, 2, 0) == 2 && !memcmp (start, "#!", 2);
    if (fd >= 0)
        close (fd);
    return has_mark;
}

int main (int argc, char **argv)
{
    static struct settings settings = {.results_mib = RESULTS_MIB};
    static struct local_cluster local;
    static struct run run;
    static pxi_up up;
    int first;
    if (commands_are_for_shell (argv))
        return complain ("-c",
                         "peer-run is not a shell. To distribute the recipes of make or other "
                         "shell commands, use peer-sh, as in make -j 64 SHELL=peer-sh");
    if (commands_are_meant (argv, &TABLE)) {
        memory_reuse (true);
        return commands_run (argc, argv);
    }
    if (commands_lack_dashes (argv, &TABLE))
        return complain (
            "arguments",
            "write -- in front of a command, as in peer-run -k -- gzip {} ::: a.log b.log");
    options_end end = options_parse (&TABLE, argc, argv, true, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    settings.each.key = cluster_key (settings.each.key, settings.cluster, settings.join.items);
    if (settings.attached.wait || settings.attached.result || settings.attached.cancel)
        return argc == first
                   ? attach (&settings)
                   : complain (
                         argv[first],
                         "unexpected argument: --attach, --result and --cancel take only a job id");
    if (argc - first < 2 || argc - first > 3)
        return complain ("arguments", "expected -- and a command, as in peer-run -- gzip {} ::: "
                                      "*.log, or PROGRAM TASK [ARG|-]; see 'peer-run --help'");
    char why[PX_WHY_SIZE];
    settings.detach |= settings.terms.every != NULL;
    if (settings.need && !pxi_need_check (settings.need, why))
        return complain ("--need", why);
    double share;
    if (settings.verify && !pxi_share_read (settings.verify, &share))
        return complain ("--verify", PXI_SHARE_WANTED);
    if (settings.tries && (settings.join.n || settings.local || settings.detach ||
                           settings.each.keep_results || settings.terms.at))
        return complain (
            "--try", "cannot be combined with --join, --local, --detach, --keep-results or --at");
    const bool has_logins = login_options_are_given (&settings.logins);
    if (has_logins && (settings.join.n || settings.each.key || settings.cluster || settings.local ||
                       settings.detach || settings.tries))
        return complain (
            "-S", "cannot be combined with --join, --key, --cluster, --local, --detach or --try");
    if (!settle_trial (&settings))
        return pxi_try ("peer-run", argv, "--with");
    if (!terms_read (&settings.terms, settings.quiet))
        return EXIT_USAGE;
    files_raise_limit ();
    if (settings.local && settings.join.n)
        return complain ("--local", "cannot be combined with --join");
    if (settings.local && settings.detach)
        return complain ("--detach",
                         "cannot be combined with --local, whose peers exit with this process");
    run.printed = (struct printed){.program = "peer-run",
                                   .directory = settings.output,
                                   .progress = !settings.quiet && isatty (STDERR_FILENO)};
    if (!printed_begin (&run.printed))
        return complain (settings.output, strerror (errno));
    run.input.limit_mib = settings.each.input_mib;
    if (!program_input (argv[first + 2], &run.input))
        return complain ("standard input", run.input.why);
    if (has_logins && !login_options_start (&settings.logins, 0, settings.each.transport, &up))
        return EXIT_USAGE;
    settings.cluster = has_logins ? up.cluster : settings.cluster;
    watch_block (&run.watch,
                 "peer-run: cancelling the job on all hosts; a second signal exits immediately");
    static const char *modules[2]; /* as long-lived as the settings that point to it */
    modules[0] = argv[first];
    settings.each.n = (uint32_t)settings.local;
    settings.each.key =
        cluster_local_key (settings.each.key, settings.each.transport, settings.local);
    settings.each.modules = modules;
    settings.each.results_mib = &settings.results_mib;
    settings.each.warns = settings.is_tried;
    int code = EXIT_NOBODY;
    if (!settings.local || local_start (&local, &settings.each))
        code = run_on (&settings, &local, argv + first, &run);
    if (code == EXIT_USAGE && is_script (argv[first]))
        complain (argv[first], "to run a script as a command, write -- in front of it");
    printed_end (&run.printed);
    if (run.printed.failed)
        code = EXIT_USAGE;
    local_end (&local);
    pxi_up_end (&up);
    free (run.input.bytes);
    return code;
}
