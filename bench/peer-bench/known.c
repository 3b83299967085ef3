/* known: what a request costs whose result is there already. */
#include <stdlib.h>

#include "bench.h"
#include "peer-bench/raw.h"
#include "peer-bench/tasks.h"

enum { CALLS_USUAL = 1000, TOGETHER = 100, WARM = 50 };

typedef struct known_run {
    bench_t *bench;
    peers_plan_t plan;
    peers_t peers;
    raw_server_t server;
    raw_client_t client;
    uint64_t first; /* request that nobody has asked for */
    uint64_t n, *durations;
    table_t *table;
} known_run_t;

/* Requests from run->first on, which are computed if they are new. */
static bool ask (known_run_t *run, uint64_t step, uint64_t each)
{
    const ask_input what = {run->first, run->n, step, each};
    result_t result;
    return run_fixed (&run->peers, "bench.ask", &what, sizeof what, run->durations,
                      run->n * sizeof *run->durations, &result);
}

/* The median of the durations, each of so many requests. */
static void take (const known_run_t *run, const char *line, double each)
{
    const double half = 0.5;
    double median_us;
    raw_shares (run->durations, run->n, &half, 1, &median_us);
    report_value (run->table, line, 2, median_us / each, "libzmq, round trip");
}

/* The peer that is new has computed nothing: all that it knows, it has from the others. */
static bool known_round (void *context, uint32_t repeat)
{
    known_run_t *run = context;
    (void)repeat;
    raw_calls (&run->client, sizeof run->first, run->n, 0, run->durations);
    take (run, "libzmq, round trip", 1);
    if (!ask (run, 0, TOGETHER))
        return false;
    take (run, "of the same job", TOGETHER);
    if (!ask (run, 1, 1) || !ask (run, 1, 1))
        return false;
    take (run, "of an earlier job", 1);
    if (!peers_renew (&run->plan, &run->peers) || !ask (run, 1, 1))
        return false;
    take (run, "at another peer", 1);
    run->first += run->n;
    return true;
}

static bool known_open (known_run_t *run)
{
    return raw_server_start (&run->server, raw_echo) &&
           peers_open (run->bench, &run->plan, &run->peers) &&
           (raw_open (&run->client, &run->server, sizeof run->first) ||
            complain (run->bench, "cannot measure libzmq for comparison",
                      "the connection to the benchmark's own echo server failed; run the benchmark "
                      "again"));
}

static int known_main (bench_t *bench)
{
    static known_run_t run;
    const settings_t *settings = &bench->settings;
    run = (known_run_t){.bench = bench, .plan = {.n_others = 1, .slots = 1}};
    run.n = settings->calls ? settings->calls : CALLS_USUAL;
    run.durations = zeroed (run.n + WARM, sizeof *run.durations);
    run.table =
        report_table (bench, "known", "Latency of a request for a memoized result", "peers", "us");
    run.table->log_y = true;
    bool fine = known_open (&run);
    if (fine)
        raw_calls (&run.client, sizeof run.first, WARM, 0, run.durations);
    fine = fine && repeat_all (bench, known_round, &run);
    raw_close (&run.client);
    raw_server_stop (&run.server);
    peers_close (&run.peers);
    free (run.durations);
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry known_entries[] = {
    {NUMBER ("calls", AT (calls), "N", 1, 100000, "requests per repetition (default 1000)")},
};

const command_t command_known = {
    .name = "known",
    .purpose = "time to reuse a cached (memoized) result, locally and from another peer",
    .figures = "Results, in microseconds per request for a memoized result:\n"
               "  of the same job      100 identical subtasks in one branch\n"
               "  of an earlier job    a branch with one subtask, from opening to closing\n"
               "  at another peer      the same, requested by a peer that has just started\n"
               "  libzmq, round trip   8 bytes in each direction between two processes\n"
               "With --executors, the two jobs run in separate processes.\n",
    OPTIONS (known_entries),
    .company = COMPANY_NONE,
    .run = known_main,
};
