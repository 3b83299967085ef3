/* metg and slots: how small a remote task may be, and how many slots one submitter keeps busy. */
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench.h"
#include "peer-bench/tasks.h"

enum { GRAINS_MAX = 32, SLOT_COUNTS_MAX = 8, ROUNDS_USUAL = 300, NAP_MS_USUAL = 10, RUN_MS = 1000 };
enum { PEAK_STEPS = 100000000 };
#define GRAINS_USUAL "4096,2048,1024,512,256,128,64,32,16,8"

/* ---- metg ------------------------------------------------------------------------------------- */

typedef struct metg_run {
    bench_t *bench;
    peers_t peers;
    uint32_t slots; /* of the other peers together */
    double grains_us[GRAINS_MAX];
    uint32_t n_grains;
    table_t *efficiency, *metg;
} metg_run_t;

static void *compute (void *took_ns)
{
    uint64_t began_ns = px_now_ns ();
    grain_compute (PEAK_STEPS);
    *(uint64_t *)took_ns = px_now_ns () - began_ns;
    return NULL;
}

/* Return the time that a step of the kernel takes now, with a plain thread for each slot. */
static double step_ns (uint32_t slots)
{
    struct {
        pthread_t thread;
        uint64_t took_ns;
    } *all = zeroed (slots, sizeof *all);
    double steps_per_ns = 0;
    for (uint32_t i = 0; i < slots; i++) {
        if (pthread_create (&all[i].thread, NULL, compute, &all[i].took_ns) != 0)
            out_of_memory ();
    }
    for (uint32_t i = 0; i < slots; i++) {
        pthread_join (all[i].thread, NULL);
        steps_per_ns += PEAK_STEPS / (double)all[i].took_ns;
    }
    free (all);
    return slots / steps_per_ns;
}

/* Find the average time that a slot spends on each task of this size. */
static bool granularity_of (metg_run_t *run, uint64_t grain_ns, uint64_t steps, double *ns)
{
    uint64_t n = run->slots * (RUN_MS * UINT64_C (1000000) / (grain_ns + 20000)), took_ns;
    const grains_input input = {n, steps, steps > 1 ? n * grain_ns / run->slots * 9 / 10 : 0};
    result_t result;
    if (!run_fixed (&run->peers, "bench.grains", &input, sizeof input, &took_ns, sizeof took_ns,
                    &result))
        return false;
    *ns = (double)took_ns * run->slots / (double)n;
    return result.n_elsewhere >= n || complain (run->bench, "invalid measurement",
                                                "some tasks ran locally instead of on other peers; "
                                                "check that the other peers are running and idle");
}

/* Task Bench plots the efficiency against the granularity, and interpolates where it falls below a half. */
static bool metg_once (void *context, uint32_t repeat)
{
    metg_run_t *run = context;
    double metg_ns = 0, above_ns = 0, above = 0;
    (void)repeat;
    for (uint32_t i = 0; i < run->n_grains; i++) {
        uint64_t grain_ns = (uint64_t)run->grains_us[i] * 1000;
        double ns, each_ns = step_ns (run->slots);
        if (!granularity_of (run, grain_ns, (uint64_t)((double)grain_ns / each_ns), &ns))
            return false;
        double efficiency = (double)grain_ns / ns;
        report_value (run->efficiency, "peerexec", (double)grain_ns / 1000, 100 * efficiency, NULL);
        if (efficiency >= 0.5 || !i)
            metg_ns = ns;
        else if (above >= 0.5)
            metg_ns = ns + (above_ns - ns) * (0.5 - efficiency) / (above - efficiency);
        above = efficiency;
        above_ns = ns;
    }
    report_value (run->metg, "peerexec", run->slots, metg_ns / 1000, NULL);
    return true;
}

static int metg_main (bench_t *bench)
{
    static metg_run_t run;
    const settings_t *settings = &bench->settings;
    const uint32_t n_others = (uint32_t)settings->local,
                   all = (uint32_t)(settings->slots ? (long)settings->slots
                                                    : sysconf (_SC_NPROCESSORS_ONLN)),
                   each = all > n_others ? all / n_others : 1;
    const peers_plan_t plan = {.n_others = n_others, .slots = 1, .others_slots = each};
    double unused;
    run = (metg_run_t){.bench = bench, .slots = n_others * each};
    run.n_grains = whole_numbers ("--work", settings->sizes ? settings->sizes : GRAINS_USUAL,
                                  "a time from 1 to 100000 us", 100000, run.grains_us, GRAINS_MAX);
    run.efficiency = report_table (bench, "metg-efficiency", "Efficiency of remote tasks",
                                   "us of work", "percent");
    run.efficiency->log_x = true;
    run.metg = report_table (bench, "metg", "The smallest task that reaches 50 % efficiency",
                             "slots", "us");
    bool fine = peers_open (bench, &plan, &run.peers) &&
                granularity_of (&run, 50000000, 1, &unused) && repeat_all (bench, metg_once, &run);
    peers_close (&run.peers);
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry metg_entries[] = {
    {TEXT ("work", AT (sizes), "LIST",
           "microseconds of work per task, the largest first (default 4096,2048,...,8)")},
    HOSTS_ENTRY,
};

const command_t command_metg = {
    .name = "metg",
    .purpose = "how long a remote task must run to reach 50 % efficiency (METG)",
    .figures =
        "Independent compute-bound tasks run on the other peers, which share\n"
        "--slots among them. The submitting peer runs none, but uses the same CPUs.\n"
        "Results:\n"
        "  efficiency   the throughput, divided by that of a plain thread for each slot\n"
        "  METG         the slot time per task, overhead included, at which the efficiency falls\n"
        "               to 50 %; if no task size reaches 50 %, the time of the largest task\n",
    OPTIONS (metg_entries),
    .repeats = 3,
    .local = 1,
    .company = COMPANY_LOCAL,
    .run = metg_main,
};

/* ---- slots ------------------------------------------------------------------------------------ */

typedef struct slots_run {
    bench_t *bench;
    double counts[SLOT_COUNTS_MAX];
    uint32_t n_counts;
    table_t *times;
} slots_run_t;

static bool naps_on (slots_run_t *run, uint32_t slots)
{
    const settings_t *settings = &run->bench->settings;
    const uint32_t own = (uint32_t)(settings->slots ? settings->slots : 2);
    const peers_plan_t plan = {
        .n_others = (uint32_t)settings->local, .slots = own, .others_slots = slots};
    const uint64_t rounds = settings->tasks ? settings->tasks : ROUNDS_USUAL,
                   nap_ms = settings->task_ms ? settings->task_ms : NAP_MS_USUAL;
    const naps_input loop = {rounds * (own + settings->local * slots),
                             {nap_ms * 1000000, 0, 0, ""}};
    uint64_t n_done = 0;
    result_t result;
    peers_t peers;
    bool fine =
        peers_open (run->bench, &plan, &peers) &&
        run_fixed (&peers, "bench.naps", &loop, sizeof loop, &n_done, sizeof n_done, &result) &&
        (n_done == loop.n ||
         complain (run->bench, "wrong result",
                   "the loop ended without running all its tasks; please report this as a bug"));
    peers_close (&peers);
    if (fine) {
        report_value (run->times, "ideal", slots, (double)(rounds * nap_ms) / 1000, NULL);
        report_value (run->times, "peerexec", slots, result.s, "ideal");
    }
    return fine;
}

static bool slots_once (void *context, uint32_t repeat)
{
    slots_run_t *run = context;
    bool fine = true;
    (void)repeat;
    for (uint32_t i = 0; i < run->n_counts && fine; i++)
        fine = naps_on (run, (uint32_t)run->counts[i]);
    return fine;
}

static int slots_main (bench_t *bench)
{
    slots_run_t run = {.bench = bench};
    const char *counts = bench->settings.sizes ? bench->settings.sizes : "2,32,128";
    run.n_counts = whole_numbers ("--each", counts, "a number of slots from 1 to 1024", 1024,
                                  run.counts, SLOT_COUNTS_MAX);
    run.times = report_table (bench, "slots",
                              "Run time of one loop of sleeping tasks, by number of slots per peer",
                              "slots per peer", "s");
    run.times->log_x = true;
    return repeat_all (bench, slots_once, &run) ? report_end (bench) : EXIT_SHORT;
}

static const option_entry slots_entries[] = {
    {TEXT ("each", AT (sizes), "LIST",
           "slot counts to measure, per worker peer (default 2,32,128)")},
    {NUMBER ("tasks", AT (tasks), "N", 1, 100000, "tasks per slot (default 300)")},
    {NUMBER ("task-ms", AT (task_ms), "MS", 1, 60000, "run time of each task (default 10)")},
    HOSTS_ENTRY,
};

const command_t command_slots = {
    .name = "slots",
    .purpose = "one loop on hosts with many slots, compared with the ideal time",
    .figures =
        "The tasks sleep in their slots, so a few CPUs are enough to measure the scheduling\n"
        "cost of a large cluster. The submitting peer has 2 slots, or --slots.\n"
        "Results:\n"
        "  peerexec   from job submission to the result, on peers that have just started\n"
        "  ideal      tasks per slot, times their run time\n",
    OPTIONS (slots_entries),
    .repeats = 3,
    .local = 4,
    .company = COMPANY_LOCAL,
    .run = slots_main,
};
