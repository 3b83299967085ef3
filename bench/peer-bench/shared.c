/* shared: a loop over bytes that all its subtasks read, sent once to each peer, beside the same with the bytes in
 * each input. */
#include "bench.h"
#include "peer-bench/tasks.h"

enum { TASKS_USUAL = 64, TASK_MS_USUAL = 20, SIZE_USUAL = 4, LINES = 2 };
#define MIB UINT64_C (1048576)

static const char *const lines[LINES] = {"in each input", "shared"};

typedef struct shared_run {
    bench_t *bench;
    shared_input loop;
    table_t *times, *bytes;
} shared_run_t;

/* Sent by this peer, as a multiple of the shared bytes for each worker. */
static bool read_sent (const shared_run_t *run, const peers_t *peers, uint32_t n_workers,
                       double *sent)
{
    px_stats stats = {.size = sizeof stats};
    if (px_peer_stats (peers->peer, &stats) != PX_OK)
        return complain (
            run->bench, "cannot count the bytes sent",
            "the statistics of the local peer cannot be read; please report this as a bug");
    *sent = (double)stats.bytes_sent / (double)run->loop.size / n_workers;
    return true;
}

/* Fresh peers each time: what was sent before is kept a while. */
static bool run_fresh (const shared_run_t *run, bool in_each, uint32_t n_workers, double *s,
                       double *sent)
{
    const peers_plan_t plan = {.n_others = n_workers, .slots = 1};
    shared_input loop = run->loop;
    uint64_t n_right = 0;
    result_t result;
    peers_t peers;
    loop.in_each = in_each;
    bool fine =
        peers_open (run->bench, &plan, &peers) &&
        run_fixed (&peers, "bench.shared", &loop, sizeof loop, &n_right, sizeof n_right, &result) &&
        read_sent (run, &peers, n_workers, sent);
    peers_close (&peers);
    if (fine && n_right != loop.n)
        return complain (run->bench, "wrong result",
                         "a subtask received corrupted data; please report this as a bug");
    *s = fine ? result.s : 0;
    return fine;
}

static bool measure (const shared_run_t *run, uint32_t n_workers)
{
    const settings_t *settings = &run->bench->settings;
    uint32_t n = (uint32_t)settings->repeats;
    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t line = 0; line < LINES; line++) {
            progress (settings->quiet, "shared: %u workers, %s: run %u of %u ", n_workers,
                      lines[line], i + 1, n);
            double s, sent;
            if (!run_fresh (run, line == 0, n_workers, &s, &sent))
                return false;
            report_value (run->times, lines[line], n_workers, s, lines[0]);
            report_value (run->bytes, lines[line], n_workers, sent, lines[0]);
        }
    }
    return true;
}

static int shared_main (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    shared_run_t run = {.bench = bench};
    run.loop = (shared_input){
        .n = settings->tasks ? settings->tasks : TASKS_USUAL,
        .size = (settings->size ? settings->size : SIZE_USUAL) * MIB,
        .duration_ns = (settings->task_ms ? settings->task_ms : TASK_MS_USUAL) * UINT64_C (1000000),
    };
    run.times =
        report_table (bench, "shared", "Run time of a loop whose subtasks all read the same data",
                      "workers", "s");
    run.bytes = report_table (
        bench, "shared-bytes",
        "Data that the submitting peer sends per worker, as a multiple of the loop's data size",
        "workers", "multiple of the data size");
    uint32_t n_workers = (uint32_t)settings->local, half = n_workers / 2;
    bool fine = (!half || measure (&run, half)) && measure (&run, n_workers);
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry shared_entries[] = {
    {NUMBER ("size", AT (size), "MIB", 1, 60,
             "size of the data that all subtasks read (default 4)")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "number of subtasks (default 64)")},
    {NUMBER ("task-ms", AT (task_ms), "MS", 1, 60000,
             "run time of each subtask, excluding the time to read the data (default 20)")},
};

const command_t command_shared = {
    .name = "shared",
    .purpose = "a loop with broadcast data, which is sent once to each peer",
    .figures =
        "Results, for half of the --local other peers and for all of them:\n"
        "  shared           the data is broadcast: it is sent once to each worker\n"
        "  in each input    the data is part of each input: it is sent with every remote subtask\n"
        "Both are given in seconds from job submission to the result, and in bytes sent by the\n"
        "submitting peer, as a multiple of the data size per worker (1 = sent once).\n"
        "All peers, including this process, have one slot and are restarted for every run. A task\n"
        "reads all the data, and then sleeps in its slot.\n",
    OPTIONS (shared_entries),
    .repeats = 3,
    .local = 4,
    .company = COMPANY_LOCAL,
    .run = shared_main,
};
