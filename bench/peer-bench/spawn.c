/* spawn: what a local subtask costs, beside a serial twin.
 *
 * Nanoseconds are those of the whole run over the number of subtasks, so they hold the work of fib itself,
 * which is what the serial twin shows: its functions are not inlined, and its time is divided by the same
 * number. Peers listen nowhere and join nobody: all that runs, runs here. */
#include <time.h>
#include <unistd.h>

#include "bench.h"
#include "peer-bench/contest/contest.h"
#include "peer-bench/tasks.h"

/* Return how many calls fib (n) makes with an n of 2 or more: each of them spawns one subtask. */
static uint64_t n_subtasks (uint64_t n)
{
    uint64_t less = 0, spawned = 0; /* for n - 1 and n */
    for (uint64_t i = 2; i <= n; i++) {
        uint64_t next = spawned + less + 1;
        less = spawned;
        spawned = next;
    }
    return spawned;
}

enum { FIB_USUAL = 30 };

/* A task, on a peer of so many slots. */
typedef struct measure {
    const char *task, *line;
    double x;
    uint32_t slots;
    uint64_t input, expected, n; /* n: subtasks, of which one has its share of the time */
    bool grows;                  /* of the table of growth */
} measure_t;

typedef struct spawn_run {
    bench_t *bench;
    table_t *time, *cpu, *growth;
} spawn_run_t;

static bool once (peers_t *peers, const measure_t *what, double *ns, double *cpu_ns)
{
    uint64_t value = 0;
    result_t result;
    if (!run_fixed (peers, what->task, &what->input, sizeof what->input, &value, sizeof value,
                    &result))
        return false;
    *ns = result.s * 1e9 / (double)what->n;
    *cpu_ns = result.cpu_s * 1e9 / (double)what->n;
    return value == what->expected ||
           complain (peers->bench, what->task,
                     "this task computed a wrong result; please report this as a bug");
}

static bool measure (spawn_run_t *run, const measure_t *what)
{
    const settings_t *settings = &run->bench->settings;
    const peers_plan_t plan = {.slots = what->slots};
    peers_t peers;
    double ns, cpu_ns;
    bool fine = peers_open (run->bench, &plan, &peers) && once (&peers, what, &ns, &cpu_ns);
    for (uint32_t i = 0; i < settings->repeats && fine; i++) {
        progress (settings->quiet, "spawn: %s: run %u of %u ", what->line, i + 1,
                  (uint32_t)settings->repeats);
        fine = once (&peers, what, &ns, &cpu_ns);
        report_value (what->grows ? run->growth : run->time, what->line, what->x, ns,
                      what->grows ? NULL : "serial");
        if (!what->grows)
            report_value (run->cpu, what->line, what->x, cpu_ns, "serial");
    }
    peers_close (&peers);
    return fine;
}

static void measure_serial (spawn_run_t *run, uint64_t fib)
{
    double n = (double)n_subtasks (fib);
    for (uint32_t i = 0; i < run->bench->settings.repeats; i++) {
        uint64_t began_ns = px_now_ns ();
        clock_t began = clock ();
        contest_fib (fib);
        double ns = (double)(px_now_ns () - began_ns) / n;
        double cpu_ns = (double)(clock () - began) * (1e9 / CLOCKS_PER_SEC) / n;
        report_value (run->time, "serial", 1, ns, NULL);
        report_value (run->cpu, "serial", 1, cpu_ns, NULL);
    }
}

static bool measure_fib (spawn_run_t *run, const char *task, const char *line, uint64_t fib)
{
    uint64_t slots = run->bench->settings.slots;
    measure_t what = {task, line, 1, 1, fib, contest_fib (fib), n_subtasks (fib), false};
    bool fine = measure (run, &what);
    if (slots > 1) {
        what.x = (double)slots;
        what.slots = (uint32_t)slots;
        fine = fine && measure (run, &what);
    }
    return fine;
}

static bool measure_growth (spawn_run_t *run, const char *task, const char *line)
{
    static const uint64_t counts[] = {10, 1000, 100000};
    bool fine = true;
    for (uint32_t i = 0; i < sizeof counts / sizeof *counts && fine; i++)
        fine = measure (run, &(measure_t){task, line, (double)counts[i], 1, counts[i],
                                          GROWTH_SUBTASKS, GROWTH_SUBTASKS, true});
    return fine;
}

static void begin_tables (spawn_run_t *run)
{
    run->time = report_table (
        run->bench, "spawn",
        "Cost of spawning and joining a subtask: Fibonacci with a task for every call", "slots",
        "ns");
    run->cpu = report_table (run->bench, "spawn-cpu",
                             "CPU time to spawn and join a subtask, summed over all threads",
                             "slots", "ns");
    run->growth = report_table (
        run->bench, "spawn-growth",
        "Cost of a subtask when many subtasks wait, or many branches are open", "at once", "ns");
    run->growth->log_x = true;
}

static int spawn_main (bench_t *bench)
{
    spawn_run_t run = {.bench = bench};
    settings_t *settings = &bench->settings;
    long processors = sysconf (_SC_NPROCESSORS_ONLN);
    uint64_t fib = settings->fib ? settings->fib : FIB_USUAL;
    if (!settings->slots)
        settings->slots = processors > 0 ? (uint64_t)processors : 1;
    begin_tables (&run);
    measure_serial (&run, fib);
    bool fine =
        measure (&run, &(measure_t){"bench.leaves", "a loop of px_spawn, px_sync", 1, 1,
                                    GROWTH_SUBTASKS, GROWTH_SUBTASKS, GROWTH_SUBTASKS, false}) &&
        measure_fib (&run, "bench.fib", "fib, px_spawn", fib) &&
        measure_fib (&run, "bench.typed_fib", "fib, PX_SPAWN", fib) &&
        measure_fib (&run, "bench.by_branch", "fib, a branch per call", fib) &&
        measure_growth (&run, "bench.waiting", "subtasks in one branch") &&
        measure_growth (&run, "bench.open_branches", "branches open, one subtask each");
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry spawn_entries[] = {
    {NUMBER ("fib", AT (fib), "N", 2, 45, "compute the Nth Fibonacci number (default 30)")},
};

const command_t command_spawn = {
    .name = "spawn",
    .purpose = "cost of spawning and joining a local subtask, compared with a plain call",
    .figures =
        "Results, in nanoseconds per subtask (run time divided by the number of subtasks):\n"
        "  serial                   fib with plain calls that are not inlined\n"
        "  a loop ...               px_spawn () and px_sync () of an empty subtask\n"
        "  fib, px_spawn            one of fib's two calls is spawned, at every level\n"
        "  fib, PX_SPAWN            the same with the typed macro PX_SPAWN ()\n"
        "  fib, a branch per call   the same with px_branch_open, _add, _join, _result, _close\n"
        "  ... on processors        CPU time of this process instead of elapsed time\n"
        "  subtasks in one branch   the cost when that many subtasks are queued in one branch\n"
        "  branches open            the cost when that many branches are open at once\n",
    OPTIONS (spawn_entries),
    .company = COMPANY_NONE,
    .run = spawn_main,
};
