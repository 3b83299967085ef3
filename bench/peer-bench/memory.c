/* memory: what a peer and its subtasks take, and what an idle peer does. */
#include <malloc.h>
#include <poll.h>
#include <time.h>
#include <unistd.h>

#include "bench.h"
#include "peer-bench/tasks.h"

enum { SECONDS_USUAL = 3, WAITERS = 1000, SUBTASKS = 100000, INDICES = 10000000, LOOK_MS = 5 };
#define WAIT_NS (SECOND / 2) /* that each waiter waits: enough for all of them to have begun */

/* A job whose memory is divided by `n`. Its inputs: a small one that warms the peer up, and the one that counts. */
static const struct job {
    const char *label, *task;
    uint32_t n_others, n;
    waiters_input few, many;
    size_t input_size;
} jobs[] = {
    {"waiting task",
     "bench.waiters",
     0,
     WAITERS,
     {2, 1},
     {WAITERS, WAIT_NS},
     sizeof (waiters_input)},
    {"waiting subtask", "bench.waiting", 0, SUBTASKS, {2, 0}, {SUBTASKS, 0}, sizeof (uint64_t)},
    {"subtask away", "bench.away", 1, WAITERS, {2, 1}, {WAITERS, WAIT_NS}, sizeof (waiters_input)},
    {"branch of 10 million", "bench.indices", 0, 1, {2, 0}, {INDICES, 0}, sizeof (uint64_t)},
};
enum { N_JOBS = sizeof jobs / sizeof *jobs };

typedef struct memory_run {
    bench_t *bench;
    table_t *memory, *idle;
} memory_run_t;

/* ---- processes -------------------------------------------------------------------------------- */

static double rss_bytes (pid_t pid)
{
    char path[64];
    unsigned long total = 0, resident = 0;
    snprintf (path, sizeof path, "/proc/%ld/statm", (long)pid);
    FILE *file = fopen (path, "r");
    if (file && fscanf (file, "%lu %lu", &total, &resident) != 2)
        resident = 0;
    if (file)
        fclose (file);
    return (double)resident * (double)sysconf (_SC_PAGESIZE);
}

/* Return the processor time of all threads, to the nanosecond. */
static double ran_s (pid_t pid)
{
    clockid_t clock;
    struct timespec ran = {0};
    if (clock_getcpuclockid (pid, &clock) == 0)
        clock_gettime (clock, &ran);
    return (double)ran.tv_sec + (double)ran.tv_nsec * 1e-9;
}

/* ---- peerd ------------------------------------------------------------------------------------ */

/* Watch a peerd that knows n_others at rest. */
static bool look_at_peerd (memory_run_t *run, uint32_t n_others, double *rss, double *cpu_percent)
{
    const settings_t *settings = &run->bench->settings;
    uint64_t seconds = settings->seconds ? settings->seconds : SECONDS_USUAL;
    const peers_plan_t plan = {.n_others = n_others + 1};
    peers_t peers = {.bench = run->bench};
    bool fine = peers_start_others (&peers, &plan) && peers_know (&peers);
    if (fine) {
        pid_t pid = peers.local.peers[0].pid;
        uint64_t began_ns = px_now_ns ();
        double began_s = ran_s (pid);
        poll (NULL, 0, (int)seconds * 1000); /* what it does at rest is what is measured */
        *cpu_percent = 100e9 * (ran_s (pid) - began_s) / (double)(px_now_ns () - began_ns);
        *rss = rss_bytes (pid);
    }
    peers_close (&peers);
    return fine;
}

/* ---- tasks ------------------------------------------------------------------------------------ */

static double largest_while (px_job *job)
{
    px_outcome outcome;
    double largest = 0;
    do {
        double now = rss_bytes (getpid ());
        largest = now > largest ? now : largest;
    } while (px_job_wait (job, px_deadline_ns (LOOK_MS * UINT64_C (1000000)), &outcome) != PX_OK);
    return largest;
}

/* Write to standard output by how much a job lets this process grow, beyond a peer that has run a small one. */
static bool write_growth (const bench_t *bench, const void *context)
{
    const struct job *what = context;
    const peers_plan_t plan = {.slots = 1, .n_others = what->n_others};
    peers_t peers;
    result_t result = {0};
    double bytes = 0;
    bool fine = peers_open (bench, &plan, &peers) &&
                run_root (&peers, what->task, &what->few, what->input_size, &result);
    result_fini (&result);
    malloc_trim (0);
    double before = rss_bytes (getpid ());
    px_job *job = fine ? submit (&peers, what->task, &what->many, what->input_size) : NULL;
    if (job)
        bytes = largest_while (job) - before;
    fine = job && finish (&peers, &job, &result);
    result_fini (&result);
    peers_close (&peers);
    return fine && write (STDOUT_FILENO, &bytes, sizeof bytes) == sizeof bytes;
}

/* ---- the run ---------------------------------------------------------------------------------- */

static bool measure_once (void *context, uint32_t repeat)
{
    memory_run_t *run = context;
    uint32_t n = (uint32_t)run->bench->settings.local;
    double alone, among, bytes, cpu_percent, ignored;
    (void)repeat;
    if (!look_at_peerd (run, 0, &alone, &cpu_percent) || !look_at_peerd (run, n, &among, &ignored))
        return false;
    report_label (run->idle, "peerexec", "idle peer", cpu_percent, NULL);
    report_label (run->memory, "peerexec", "idle peer", alone / 1024, NULL);
    report_label (run->memory, "peerexec", "known peer", (among - alone) / 1024 / n, NULL);
    /* A process for each job, so that nothing is left of others. */
    for (uint32_t i = 0; i < N_JOBS; i++) {
        if (!child_run (run->bench, write_growth, &jobs[i], &bytes, sizeof bytes))
            return complain (run->bench, "cannot measure memory use",
                             "the measuring process ended without a result; check that this host "
                             "has enough free memory");
        report_label (run->memory, "peerexec", jobs[i].label, bytes / 1024 / jobs[i].n, NULL);
    }
    return true;
}

static int memory_main (bench_t *bench)
{
    memory_run_t run = {
        .bench = bench,
        .memory = report_table (bench, "memory", "Resident memory", "of each", "KiB"),
        .idle = report_table (bench, "memory-idle", "CPU use of an idle peer", "of each", "%")};
    run.memory->log_y = true;
    return repeat_all (bench, measure_once, &run) ? report_end (bench) : EXIT_SHORT;
}

static const option_entry memory_entries[] = {
    {NUMBER ("seconds", AT (seconds), "N", 1, 3600,
             "how long to observe the idle peer (default 3)")},
};

const command_t command_memory = {
    .name = "memory",
    .purpose = "memory use of peers, tasks and subtasks; CPU use of an idle peer",
    .figures =
        "Results:\n"
        "  idle peer         resident memory of a single peerd with the module loaded, and the\n"
        "                    fraction of one CPU that it uses while idle\n"
        "  known peer        additional memory for each of the --local other peers, including\n"
        "                    the connections to them\n"
        "  waiting task      memory per task while 1,000 started tasks wait: the touched part of\n"
        "                    the stack, and all bookkeeping\n"
        "  waiting subtask   memory per subtask while 100,000 without input are queued in a "
        "branch\n"
        "  subtask away      memory per subtask at the sending peer, while 1,000 are at a worker\n"
        "  branch of 10 million  peak memory of a px_for () with one subtask per index; only the\n"
        "                    subtasks in flight should need memory\n",
    OPTIONS (memory_entries),
    .repeats = 3,
    .local = 8,
    .company = COMPANY_LOCAL,
    .run = memory_main,
};
