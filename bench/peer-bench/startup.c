/* startup: from nothing to the first remote result, and to a cluster in which all know all. */
#include <unistd.h>

#include "bench.h"
#include "peer-bench/tasks.h"

enum { STARTED, JOINED, ANSWERED, N_MOMENTS }; /* of a process, on the host's clock */

typedef struct startup_run {
    bench_t *bench;
    table_t *moments, *together; /* NULL: no peers are started */
} startup_run_t;

/* ---- the process that starts: peer-bench startup --once --join ADDRESS ------------------------ */

static int once_main (bench_t *bench)
{
    uint64_t moments[N_MOMENTS] = {[STARTED] = px_now_ns ()}, duration_ns;
    const calls_input input = {.n = 1, .size = 64};
    const peers_plan_t plan = {.slots = 1, .join = true};
    peers_t peers;
    result_t result;
    bool fine = peers_open (bench, &plan, &peers);
    moments[JOINED] = px_now_ns ();
    fine = fine && run_fixed (&peers, "bench.calls", &input, sizeof input, &duration_ns,
                              sizeof duration_ns, &result);
    moments[ANSWERED] = px_now_ns ();
    fine = fine && write (STDOUT_FILENO, moments, sizeof moments) == sizeof moments;
    peers_close (&peers);
    return fine ? EXIT_DONE : EXIT_SHORT;
}

/* Starts one and reads its moments, made relative to now. */
static bool start_once (startup_run_t *run, const char *address, const char *key,
                        double ms[N_MOMENTS])
{
    const char *words[11] = {THIS_PROGRAM, "startup", "--once", "--join", address};
    uint64_t moments[N_MOMENTS], began_ns = px_now_ns ();
    const settings_t *settings = &run->bench->settings;
    uint32_t n = 5;
    if (settings->executors)
        words[n++] = "--executors";
    if (settings->transport) {
        words[n++] = "--transport";
        words[n++] = settings->transport;
    }
    if (key) {
        words[n++] = "--key";
        words[n] = key;
    }
    if (!program_run (run->bench, words, moments, sizeof moments))
        return complain (run->bench, "cannot measure the start-up time",
                         "the test process got no result from another peer; check that the other "
                         "peers are running and idle");
    for (uint32_t i = 0; i < N_MOMENTS; i++)
        ms[i] = (double)(moments[i] - began_ns) * 1e-6;
    return true;
}

/* ---- one repeat -------------------------------------------------------------------------------- */

static bool measure_once (void *context, uint32_t repeat)
{
    static const char *const names[] = {"main begins", "peer has joined", "first remote result"};
    startup_run_t *run = context;
    (void)repeat;
    const settings_t *settings = &run->bench->settings;
    double ms[N_MOMENTS];
    peers_t peers = {.bench = run->bench};
    const peers_plan_t plan = {.n_others = (uint32_t)settings->local};
    uint64_t began_ns = px_now_ns ();
    bool fine = settings->join.n || (peers_start_others (&peers, &plan) && peers_know (&peers));
    double together_ms = (double)(px_now_ns () - began_ns) * 1e-6;
    const char *address = settings->join.n ? settings->join.items[0] : peers.local.peers[0].address;
    fine = fine && start_once (run, address, peers.key ? peers.key : settings->key, ms);
    peers_close (&peers);
    if (!fine)
        return false;
    for (uint32_t i = 0; i < N_MOMENTS; i++)
        report_label (run->moments, "one process", names[i], ms[i], NULL);
    report_label (run->moments, "from opening its peer", names[ANSWERED],
                  ms[ANSWERED] - ms[STARTED], NULL);
    if (run->together)
        report_value (run->together, "peerd", (double)settings->local, together_ms, NULL);
    return true;
}

/* ---- the run ---------------------------------------------------------------------------------- */

static int startup_main (bench_t *bench)
{
    static startup_run_t run;
    const settings_t *settings = &bench->settings;
    run.bench = bench;
    if (settings->once && !settings->join.n)
        return complain (bench, "--once", "needs --join"), EXIT_USAGE;
    if (settings->once)
        return once_main (bench);
    run.moments =
        report_table (bench, "startup", "Start-up time of a process that joins a running cluster",
                      "moment", "ms");
    if (settings->local)
        run.together = report_table (
            bench, "startup-together",
            "Time from starting the first of N daemons until all have discovered each other",
            "peers", "ms");
    return repeat_all (bench, measure_once, &run) ? report_end (bench) : EXIT_SHORT;
}

static const option_entry startup_entries[] = {
    {FLAG ("once", AT (once),
           "internal: run as the measured process, and write binary timestamps")},
};

const command_t command_startup = {
    .name = "startup",
    .purpose = "time to the first remote result, and for N peers to discover each other",
    .figures =
        "Results, in milliseconds:\n"
        "  one process             from starting a process until its main () begins, until its "
        "peer\n"
        "                          has joined, and until it has the result of a remote call\n"
        "  from opening its peer   the last of these, counted from the start of main ()\n"
        "  peerd                   from starting the first of --local peers until each of them\n"
        "                          reports that it knows all the others\n",
    OPTIONS (startup_entries),
    .local = 4,
    .run = startup_main,
};
