/* call and rate: remote calls without work, beside libzmq alone in turns with them. */
#include <stdlib.h>

#include "bench.h"
#include "peer-bench/tasks.h"

enum {
    SIZES_MAX = 16,
    WORKERS_MAX = 8,
    CALLS_USUAL = 1000,
    CALLS_FEW = 5,
    RATE_USUAL = 20000,
    RATE_SIZE = 64,
    WINDOW = 64,
    WARM = 50
};
#define SIZE_LARGEST ((double)(64 << 20))
#define BYTES_EACH (UINT64_C (128) << 20) /* of one repeat of one size, about */

static const char SIZES[] = "1,64,1024,16384,262144,4194304,16777216,67108864";
static const char CURVE_SIZES[] = "64,65536,1048576"; /* where all sizes are not asked for */
static const char SIZE_WANTED[] = "a size from 1 to 67108864 bytes";

/* ---- call: one at a time ---------------------------------------------------------------------- */

enum { N_SHARES = 4 };
static const double shares[N_SHARES] = {0.5, 0.9, 0.99, 1};
static const char *const share_names[N_SHARES] = {"p50", "p90", "p99", "max"};
_Static_assert(SIZES_MAX * 3 * N_SHARES <= FIGURES_MAX,
               "one table has room for all variants and percentiles");

typedef struct call_run {
    bench_t *bench;
    const raw_key_t *key; /* NULL = without CURVE */
    bool with_net;
    peers_t peers;
    raw_server_t server, net_server;
    raw_client_t client;
    double sizes[SIZES_MAX];
    uint32_t n_sizes;
    table_t *table, *bandwidth;
} call_run_t;

static uint64_t calls_of (const call_run_t *run, uint64_t size)
{
    uint64_t calls = run->bench->settings.calls ? run->bench->settings.calls : CALLS_USUAL;
    uint64_t affordable = BYTES_EACH / (2 * size) + CALLS_FEW;
    return calls < affordable ? calls : affordable;
}

static uint64_t pause_ns (const call_run_t *run)
{
    return run->bench->settings.every_ms * 1000000;
}

static bool our_calls (call_run_t *run, uint64_t size, uint64_t n, uint64_t *durations)
{
    const calls_input input = {n, size, pause_ns (run)};
    result_t result;
    if (!run_fixed (&run->peers, "bench.calls", &input, sizeof input, durations,
                    n * sizeof *durations, &result))
        return false;
    if (result.n_elsewhere >= n)
        return true;
    return complain (run->bench, "invalid measurement",
                     "some calls ran locally instead of on another peer; check that the other "
                     "peers are running and idle");
}

/* One repeat of calls that travel in one way. All others are compared with libzmq. */
static void take (call_run_t *run, const char *way, uint64_t size, const uint64_t *durations,
                  uint64_t n)
{
    double us[N_SHARES], x = (double)size;
    char line[48], libzmq[48];
    raw_shares (durations, n, shares, N_SHARES, us);
    for (uint32_t i = 0; i < N_SHARES; i++) {
        snprintf (line, sizeof line, "%s %s", way, share_names[i]);
        snprintf (libzmq, sizeof libzmq, "libzmq %s", share_names[i]);
        report_value (run->table, line, x, us[i], libzmq);
    }
    report_value (run->bandwidth, way, x, 2 * x / (1 << 20) / (us[0] * 1e-6), "libzmq");
}

/* One repeat of each way. */
static bool call_round (call_run_t *run, uint64_t size, uint64_t *durations)
{
    uint64_t n = calls_of (run, size);
    raw_calls (&run->client, size, n, pause_ns (run), durations);
    take (run, "libzmq", size, durations, n);
    if (!our_calls (run, size, n, durations))
        return false;
    take (run, "peerexec", size, durations, n);
    if (run->with_net) {
        net_calls (&run->net_server, size, n, durations);
        take (run, "src/net", size, durations, n);
    }
    return true;
}

static bool measure_size (call_run_t *run, double size)
{
    const settings_t *settings = &run->bench->settings;
    uint64_t *durations = zeroed (calls_of (run, 1) + WARM, sizeof *durations);
    uint64_t n_warm = calls_of (run, (uint64_t)size) < WARM ? 1 : WARM;
    bool fine = our_calls (run, (uint64_t)size, n_warm, durations);
    raw_calls (&run->client, (uint64_t)size, n_warm, 0, durations);
    for (uint32_t i = 0; i < settings->repeats && fine; i++) {
        progress (settings->quiet, "call: %.0f bytes%s: run %u of %u ", size,
                  run->key ? ", encrypted" : "", i + 1, (uint32_t)settings->repeats);
        fine = call_round (run, (uint64_t)size, durations);
    }
    free (durations);
    return fine;
}

static bool call_open (call_run_t *run)
{
    const settings_t *settings = &run->bench->settings;
    const peers_plan_t plan = {.n_others = (uint32_t)settings->local,
                               .slots = 1,
                               .join = settings->join.n > 0,
                               .is_open = !run->key};
    run->server.key = run->key;
    run->server.second_host = run->net_server.second_host = settings->hosts == 2;
    return raw_server_start (&run->server, raw_echo) &&
           (!run->with_net || raw_server_start (&run->net_server, net_echo)) &&
           peers_open (run->bench, &plan, &run->peers) &&
           (raw_open (&run->client, &run->server, (size_t)SIZE_LARGEST) ||
            complain (run->bench, "cannot measure libzmq for comparison",
                      "the connection to the benchmark's own echo server failed; run the benchmark "
                      "again"));
}

static table_t *begin_table (bench_t *bench, const char *name, const char *title, const char *unit)
{
    table_t *table = report_table (bench, name, title, "bytes", unit);
    table->log_x = table->log_y = true;
    return table;
}

/* With a key: all over TCP with CURVE. */
static bool measure_calls (bench_t *bench, const raw_key_t *key, const char *usual_sizes)
{
    static call_run_t run;
    const settings_t *settings = &bench->settings;
    run = (call_run_t){.bench = bench, .key = key, .with_net = settings->net && !key};
    run.n_sizes = whole_numbers ("--sizes", settings->sizes ? settings->sizes : usual_sizes,
                                 SIZE_WANTED, SIZE_LARGEST, run.sizes, SIZES_MAX);
    run.table = begin_table (
        bench, key ? "call-curve" : "call",
        key ? "Round-trip time of an empty call over TCP, with encryption in peerexec and in "
              "libzmq (CURVE)"
            : "Round-trip time of an empty call, one at a time, by size of input and result",
        "us");
    run.bandwidth = begin_table (
        bench, key ? "call-curve-bandwidth" : "call-bandwidth",
        key ? "Encrypted throughput: size of input plus result, divided by median round-trip time"
            : "Throughput: size of input plus result, divided by median round-trip time",
        "MiB/s");
    bool fine = call_open (&run);
    for (uint32_t i = 0; i < run.n_sizes && fine; i++)
        fine = measure_size (&run, run.sizes[i]);
    raw_close (&run.client);
    raw_server_stop (&run.server);
    raw_server_stop (&run.net_server);
    peers_close (&run.peers);
    return fine;
}

static int call_main (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    bool only_curve = settings->curve || settings->key;
    bool fine = only_curve || measure_calls (bench, NULL, SIZES);
    if (fine && *bench->key.path)
        fine = measure_calls (bench, &bench->key, only_curve ? SIZES : CURVE_SIZES);
    return fine ? report_end (bench) : EXIT_SHORT;
}

#define CURVE_ENTRY                                                                                \
    {                                                                                              \
        FLAG ("curve", AT (curve),                                                                 \
              "measure encrypted traffic only: peerexec with a key, and libzmq with CURVE")        \
    }

static const option_entry call_entries[] = {
    {TEXT ("sizes", AT (sizes), "LIST",
           "sizes of input and result in bytes (default 1,64,1024,16384,\n"
           "262144,4194304,16777216,67108864)")},
    {NUMBER ("calls", AT (calls), "N", 1, 100000,
             "calls per repetition (default 1000); large sizes get fewer, to stay within 128 MiB")},
    {NUMBER ("every", AT (every_ms), "MS", 1, 10000,
             "sleep MS before each call, to measure the latency after idling")},
    CURVE_ENTRY,
    HOSTS_ENTRY,
    {FLAG ("through-net", AT (net),
           "also measure peerexec's transport layer alone, in the rows named 'src/net'")},
};

const command_t command_call = {
    .name = "call",
    .purpose = "round-trip time of an empty remote call, compared with libzmq",
    .figures =
        "Results:\n"
        "  peerexec p50, p90, p99, max   time from px_branch_add () to the outcome, one call at a\n"
        "                                time, while the only local slot is occupied\n"
        "  libzmq p50, p90, p99, max     the same bytes from DEALER to ROUTER in another process "
        "and\n"
        "                                back, over loopback TCP, alternating with peerexec\n"
        "  src/net ...                   the same through the transport layer alone "
        "(--through-net)\n"
        "  MiB/s                         bytes in both directions divided by the p50\n"
        "Percentiles are computed per repetition; median, minimum and maximum are over "
        "repetitions.\n"
        "The measurement is then repeated over encrypted TCP (64 bytes to 1 MiB, or --sizes).\n"
        "With --curve or --key, only the encrypted measurement runs. Without a key, peers on one\n"
        "host do not use TCP.\n",
    OPTIONS (call_entries),
    .local = 1,
    .run = call_main,
};

/* ---- rate: many under way --------------------------------------------------------------------- */

static const char RAW_RATE[] = "libzmq, 64 under way", RAW_ONE_WAY[] = "libzmq, one way";

typedef struct rate_run {
    bench_t *bench;
    raw_server_t echo, sink;
    raw_client_t echo_client, sink_client;
    double workers[WORKERS_MAX];
    uint32_t n_workers;
    uint64_t n_calls, size;
    table_t *rates, *messages;
} rate_run_t;

/* One run of so many calls; *messages: that this process sent about work. */
static bool many_calls (rate_run_t *run, peers_t *peers, uint64_t n, double *s, double *messages)
{
    const calls_input input = {.n = n, .size = run->size};
    px_stats before = {.size = sizeof before}, after = {.size = sizeof after};
    uint64_t ns;
    result_t result;
    px_peer_stats (peers->peer, &before);
    if (!run_fixed (peers, "bench.many", &input, sizeof input, &ns, sizeof ns, &result))
        return false;
    px_peer_stats (peers->peer, &after);
    *s = (double)ns * 1e-9;
    *messages = (double)(after.messages_work - before.messages_work);
    return result.n_elsewhere >= n || complain (run->bench, "invalid measurement",
                                                "some calls ran locally instead of on other peers; "
                                                "check that the other peers are running and idle");
}

static bool our_rate (rate_run_t *run, double workers)
{
    peers_t peers;
    double s = 1, messages = 0;
    const peers_plan_t plan = {
        .n_others = (uint32_t)workers, .slots = 1, .join = run->bench->settings.join.n > 0};
    bool fine = peers_open (run->bench, &plan, &peers) &&
                many_calls (run, &peers, run->n_calls / 10 + 1, &s, &messages) &&
                many_calls (run, &peers, run->n_calls, &s, &messages);
    peers_close (&peers);
    report_value (run->rates, "peerexec", workers, (double)run->n_calls / s, RAW_RATE);
    report_compare (run->rates, RAW_ONE_WAY);
    report_value (run->messages, "peerexec", workers, messages / (double)run->n_calls, NULL);
    return fine;
}

/* libzmq's other ends are started for each round: a cluster's end waits for all children. */
static bool raw_rates (rate_run_t *run)
{
    const settings_t *settings = &run->bench->settings;
    run->echo.key = run->sink.key = *run->bench->key.path ? &run->bench->key : NULL;
    run->echo.second_host = run->sink.second_host = settings->hosts == 2;
    bool fine = raw_server_start (&run->echo, raw_echo) &&
                raw_server_start (&run->sink, raw_sink) &&
                raw_open (&run->echo_client, &run->echo, run->size) &&
                raw_open (&run->sink_client, &run->sink, run->size);
    if (fine) {
        raw_many (&run->echo_client, run->size, run->n_calls / 10 + 1, WINDOW);
        report_value (run->rates, RAW_RATE, run->workers[0],
                      raw_many (&run->echo_client, run->size, run->n_calls, WINDOW), NULL);
        raw_one_way (&run->sink_client, run->size, run->n_calls / 10 + 1);
        report_value (run->rates, RAW_ONE_WAY, run->workers[0],
                      raw_one_way (&run->sink_client, run->size, run->n_calls), NULL);
    }
    raw_close (&run->echo_client);
    raw_close (&run->sink_client);
    raw_server_stop (&run->echo);
    raw_server_stop (&run->sink);
    return fine;
}

static bool rate_round (rate_run_t *run, uint32_t repeat)
{
    const settings_t *settings = &run->bench->settings;
    bool fine = raw_rates (run);
    for (uint32_t i = 0; i < run->n_workers && fine; i++) {
        progress (settings->quiet, "rate: run %u of %u, %.0f workers ", repeat + 1,
                  (uint32_t)settings->repeats, run->workers[i]);
        fine = our_rate (run, run->workers[i]);
    }
    return fine;
}

static int rate_main (bench_t *bench)
{
    static rate_run_t run;
    const settings_t *settings = &bench->settings;
    char one[24];
    if (settings->workers && settings->join.n)
        return complain (bench, "--workers", "cannot be combined with --join"), EXIT_USAGE;
    snprintf (one, sizeof one, "%u", (uint32_t)settings->local);
    run.bench = bench;
    run.n_calls = settings->calls ? settings->calls : RATE_USUAL;
    run.size = settings->size ? settings->size : RATE_SIZE;
    const char *usual = settings->local ? one : settings->join.n ? "1" : "1,2,4";
    run.n_workers =
        whole_numbers ("--workers", settings->workers ? settings->workers : usual,
                       "a number of peers from 1 to 64", LOCAL_MAX, run.workers, WORKERS_MAX);
    run.rates = report_table (bench, "rate",
                              *bench->key.path ? "Rate of empty remote calls with many in flight; "
                                                 "peerexec and libzmq are both encrypted (CURVE)"
                                               : "Rate of empty remote calls with many in flight",
                              "workers", "per second");
    run.messages =
        report_table (bench, "rate-messages", "Messages that the submitting process sends per call",
                      "workers", "messages");
    bool fine = true;
    for (uint32_t i = 0; i < settings->repeats && fine; i++)
        fine = rate_round (&run, i);
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry rate_entries[] = {
    {TEXT ("workers", AT (workers), "LIST",
           "numbers of worker peers to measure with (default 1,2,4)")},
    {NUMBER ("calls", AT (calls), "N", 1, 1000000, "calls per repetition (default 20000)")},
    {NUMBER ("size", AT (size), "BYTES", 1, 65536, "size of input and result (default 64)")},
    CURVE_ENTRY,
    HOSTS_ENTRY,
};

const command_t command_rate = {
    .name = "rate",
    .purpose = "throughput of empty remote calls, compared with libzmq messages",
    .figures = "Results:\n"
               "  libzmq, 64 under way   requests and replies per second, from DEALER to ROUTER in "
               "another\n"
               "                         process, with 64 requests in flight\n"
               "  libzmq, one way        messages per second, until the last one has arrived\n"
               "  peerexec               subtasks per second of a single branch, on --workers "
               "peers with one\n"
               "                         slot each; a sleeping task occupies the only local slot\n"
               "  messages               scheduling messages that this process sent per subtask\n"
               "With --join, the cluster's peers run the subtasks and are shown as one worker.\n",
    OPTIONS (rate_entries),
    .run = rate_main,
};
