/* tail: a loop while something happens to one of its peers half way, beside what could be reached at best. */
#include <signal.h>
#include <string.h>

#include "bench.h"
#include "peer-bench/tasks.h"

enum { TASKS_USUAL = 64, TASK_MS_USUAL = 50, FACTOR = 10, FAULTS = 4, STEPS = 20 };

typedef enum fault_kind { FAULT_NONE, FAULT_SLOWED, FAULT_FROZEN, FAULT_KILLED } fault_kind;

static const char *const fault_names[FAULTS] = {"none", "slowed", "frozen", "killed"};

typedef struct tail_run {
    bench_t *bench;
    uint64_t n_tasks, task_ns, half_ns; /* when the fault comes */
    uint32_t n_peers;                   /* with this process's own */
    table_t *times, *extra;
} tail_run_t;

/* ---- at best ---------------------------------------------------------------------------------- */

/* Tasks that are done after so long, by all. */
static uint64_t done_after (const tail_run_t *run, fault_kind fault, uint64_t ns)
{
    uint64_t healthy = ns / run->task_ns * (run->n_peers - 1);
    if (fault == FAULT_NONE || ns <= run->half_ns)
        return healthy + ns / run->task_ns;
    uint64_t worked_ns = run->half_ns;
    if (fault == FAULT_SLOWED)
        worked_ns += (ns - run->half_ns) / FACTOR;
    return healthy + worked_ns / run->task_ns;
}

/* By who knows beforehand what will happen, and whose messages take no time. */
static double at_best_s (const tail_run_t *run, fault_kind fault)
{
    uint64_t ns = 0;
    while (done_after (run, fault, ns) < run->n_tasks)
        ns += run->task_ns / STEPS;
    return (double)ns * 1e-9;
}

/* ---- one run ---------------------------------------------------------------------------------- */

static bool strike (tail_run_t *run, struct local_peer *victim, fault_kind fault, px_job *job)
{
    px_outcome outcome;
    if (fault == FAULT_NONE)
        return true;
    if (px_job_wait (job, px_deadline_ns (run->half_ns), &outcome) == PX_OK)
        return complain (
            run->bench, "invalid measurement",
            "the loop finished before the fault was injected; raise --tasks or --task-ms");
    if (fault == FAULT_SLOWED)
        return true; /* the tasks know */
    victim->fault = fault_names[fault];
    return kill (victim->pid, fault == FAULT_KILLED ? SIGKILL : SIGSTOP) == 0;
}

static bool wait_for_all (tail_run_t *run, peers_t *peers, px_job *job, uint64_t began_ns,
                          double *s)
{
    px_outcome outcome;
    result_t result;
    uint64_t n_done = 0;
    px_job_wait (job, PX_FOREVER, &outcome);
    *s = (double)(px_now_ns () - began_ns) * 1e-9;
    if (!finish (peers, &job, &result))
        return false;
    if (result.size == sizeof n_done)
        memcpy (&n_done, result.bytes, sizeof n_done);
    result_fini (&result);
    return n_done == run->n_tasks ||
           complain (run->bench, "wrong result",
                     "the loop ended without running all its tasks; please report this as a bug");
}

static bool run_loop (tail_run_t *run, peers_t *peers, fault_kind fault, uint32_t repeat, double *s,
                      double *extra_percent)
{
    struct local_peer *victim = &peers->local.peers[repeat % peers->local.n];
    naps_input loop = {.n = run->n_tasks, .nap = {.duration_ns = run->task_ns}};
    uint64_t began_ns = px_now_ns ();
    if (fault == FAULT_SLOWED) {
        loop.nap.factor = FACTOR;
        loop.nap.slow_from_ns = began_ns + run->half_ns;
        snprintf (loop.nap.slow_peer, sizeof loop.nap.slow_peer, "%s", victim->name);
    }
    px_job *job = submit (peers, "bench.naps", &loop, sizeof loop);
    bool struck = job && strike (run, victim, fault, job);
    if (!struck || !wait_for_all (run, peers, job, began_ns, s)) {
        if (job && !struck)
            px_job_free (&job);
        return false;
    }
    px_stats stats = {.size = sizeof stats};
    if (px_peer_stats (peers->peer, &stats) != PX_OK || !stats.work_ns)
        return complain (run->bench, "cannot compute the wasted work",
                         "the statistics of the local peer cannot be read, or show no completed "
                         "work; please report this as a bug");
    *extra_percent = 100.0 * (double)stats.extra_ns / (double)stats.work_ns;
    return true;
}

static bool run_fresh (tail_run_t *run, fault_kind fault, bool speculation, uint32_t repeat,
                       double *s, double *extra_percent)
{
    const peers_plan_t plan = {
        .n_others = run->n_peers - 1, .slots = 1, .redo_only_lost = !speculation};
    peers_t peers;
    bool fine = peers_open (run->bench, &plan, &peers) &&
                run_loop (run, &peers, fault, repeat, s, extra_percent);
    peers_close (&peers);
    return fine;
}

static bool measure_fault (tail_run_t *run, fault_kind fault)
{
    static const char *const lines[] = {"no speculation", "speculation"};
    const settings_t *settings = &run->bench->settings;
    uint32_t n = (uint32_t)settings->repeats;
    report_label (run->times, "at best", fault_names[fault], at_best_s (run, fault), NULL);
    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t on = 0; on < 2; on++) {
            progress (settings->quiet, "tail: fault '%s', %s: run %u of %u ", fault_names[fault],
                      lines[on], i + 1, n);
            double s, extra;
            if (!run_fresh (run, fault, on, i, &s, &extra))
                return false;
            report_label (run->times, lines[on], fault_names[fault], s, "at best");
            report_label (run->extra, lines[on], fault_names[fault], extra, NULL);
        }
    }
    return true;
}

/* ---- what was asked for ----------------------------------------------------------------------- */

typedef struct wanted {
    fault_kind faults[FAULTS];
    uint32_t n;
} wanted_t;

static void want (void *context, const char *name)
{
    wanted_t *wanted = context;
    uint32_t i = 0;
    while (i < FAULTS && strcmp (fault_names[i], name) != 0)
        i++;
    if (i == FAULTS || wanted->n == FAULTS)
        wrong ("--faults", name, "one of none, slowed, frozen, killed (list each at most once)");
    wanted->faults[wanted->n++] = (fault_kind)i;
}

static int tail_main (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    wanted_t wanted = {0};
    each_word (&wanted, settings->faults ? settings->faults : "none,slowed,frozen,killed", want);
    tail_run_t run = {.bench = bench,
                      .n_tasks = settings->tasks ? settings->tasks : TASKS_USUAL,
                      .n_peers = (uint32_t)settings->local + 1};
    run.task_ns = (settings->task_ms ? settings->task_ms : TASK_MS_USUAL) * UINT64_C (1000000);
    run.half_ns = (uint64_t)(at_best_s (&run, FAULT_NONE) * 0.5e9);
    run.times = report_table (
        bench, "tail",
        "Run time of a loop when one peer is slowed, frozen or killed about halfway through",
        "fault", "s");
    run.extra = report_table (
        bench, "tail-extra",
        "Wasted work (subtask runs whose result was not used), as a percentage of the useful work",
        "fault", "% of the useful work");
    bool fine = true;
    for (uint32_t i = 0; i < wanted.n && fine; i++)
        fine = measure_fault (&run, wanted.faults[i]);
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry tail_entries[] = {
    {TEXT ("faults", AT (faults), "LIST",
           "faults to inject: none, slowed, frozen, killed (default: all)")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "number of subtasks (default 64)")},
    {NUMBER ("task-ms", AT (task_ms), "MS", 1, 60000, "run time of each subtask (default 50)")},
};

const command_t command_tail = {
    .name = "tail",
    .purpose = "run time of a loop while one of its peers is slowed, frozen or killed",
    .figures =
        "Results, in seconds from job submission to the result:\n"
        "  at best          computed for a scheduler that foresees the fault and has no latency\n"
        "  speculation      stragglers are executed speculatively, which is the default\n"
        "  no speculation   lost subtasks are retried, but stragglers are not\n"
        "This process and the --local other peers have one slot each, in which tasks sleep.\n"
        "The fault is injected into each other peer in turn: slowed = its tasks run at a tenth of\n"
        "their speed, frozen = SIGSTOP, killed = SIGKILL.\n",
    OPTIONS (tail_entries),
    .repeats = 3,
    .local = 3,
    .company = COMPANY_LOCAL,
    .run = tail_main,
};
