/* ranges: data-parallel branches through whole peers with an OpenCL device, beside a plain OpenCL program that does
 * the same, and beside what a peer does that may not choose. */
#include <dirent.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/compat.h"
#include "bench.h"
#include "peer-bench/plain.h"
#include "peer-bench/tasks.h"

enum { ITERATE_USUAL = 128, BLEND_USUAL = 16384, WARM_UPS = 3, WARM_UPS_MAX = 10, N_KINDS = 2 };
enum { LINE_PLAIN, LINE_C, LINE_DEVICE, LINE_CHOSEN, N_LINES };
enum { SPLIT_FREE, SPLIT_HELD, SPLIT_BEST, SPLIT_BOTH, N_SPLITS };

static const char *const line_names[N_LINES] = {"plain OpenCL", "all C", "all OpenCL",
                                                "as the peer chooses"};
static const char *const split_names[N_SPLITS] = {"one device", "one device, held",
                                                  "the ideal split", "both, the second held"};
static const char *const kind_names[N_KINDS] = {"compute-bound", "memory-bound"};
static const char *const part_names[] = {"compute", "memory", "split"};
enum { N_PARTS = sizeof part_names / sizeof *part_names };

typedef struct ranges_run {
    bench_t *bench;
    uint32_t device;
    const char *devices; /* the same as a list */
    plain_sizes_t sizes;
    bool parts[N_PARTS]; /* asked for */
    table_t *rates, *seconds;
} ranges_run_t;

/* ---- one range -------------------------------------------------------------------------------- */

static uint64_t size_of (const ranges_run_t *run, plain_kind kind)
{
    return kind == PLAIN_ITERATE ? run->sizes.n_iterate : run->sizes.n_blend;
}

static bool run_range (const ranges_run_t *run, peers_t *peers, const range_input *input, double *s)
{
    range_output output;
    result_t result;
    if (!run_fixed (peers, "bench.range", input, sizeof *input, &output, sizeof output, &result))
        return false;
    *s = (double)output.duration_ns * 1e-9;
    return output.right || complain (run->bench, kind_names[input->kind],
                                     "this loop computed a different result than the same code in "
                                     "plain C; check the device's OpenCL driver");
}

/* Until kernels are there, and what there is to know of their speed. */
static bool warm_up (const ranges_run_t *run, peers_t *peers, const range_input *input)
{
    bool fine = true;
    double ignored;
    for (int i = 0; i < WARM_UPS && fine; i++)
        fine = run_range (run, peers, input, &ignored);
    return fine;
}

/* ---- one peer, beside the plain program ------------------------------------------------------- */

typedef struct pair {
    peers_t with, without; /* a device */
} pair_t;

static range_input line_input (const ranges_run_t *run, plain_kind kind, int line)
{
    return (range_input){
        .kind = kind, .n = size_of (run, kind), .slow_c = line == LINE_DEVICE, .at_home = 1};
}

static peers_t *line_peers (pair_t *pair, int line)
{
    return line == LINE_C ? &pair->without : &pair->with;
}

static bool open_pair (const ranges_run_t *run, pair_t *pair)
{
    const peers_plan_t without = {.devices = "none"}, with = {.devices = run->devices};
    bool fine = peers_open (run->bench, &without, &pair->without) &&
                peers_open (run->bench, &with, &pair->with);
    for (uint32_t kind = 0; kind < N_KINDS && fine; kind++) {
        for (int line = LINE_C; line < N_LINES && fine; line++) {
            range_input input = line_input (run, (plain_kind)kind, line);
            fine = !run->parts[kind] || warm_up (run, line_peers (pair, line), &input);
        }
    }
    return fine;
}

static void take_rate (ranges_run_t *run, plain_kind kind, int line, double per_second)
{
    report_label (run->rates, line_names[line], kind_names[kind], per_second * 1e-6,
                  line_names[LINE_PLAIN]);
}

static bool measure_kind (ranges_run_t *run, pair_t *pair, plain_kind kind, uint32_t repeat)
{
    bool fine = true;
    for (int line = LINE_C; line < N_LINES && fine; line++) {
        double s;
        range_input input = line_input (run, kind, line);
        progress (run->bench->settings.quiet, "ranges: run %u of %u, %s, %s ", repeat + 1,
                  (uint32_t)run->bench->settings.repeats, kind_names[kind], line_names[line]);
        fine = run_range (run, line_peers (pair, line), &input, &s);
        if (fine)
            take_rate (run, kind, line, (double)input.n / s);
    }
    bool c = fine && report_median (run->rates, line_names[LINE_C]) >
                         report_median (run->rates, line_names[LINE_DEVICE]);
    if (fine)
        report_compare (run->rates, line_names[c ? LINE_C : LINE_DEVICE]);
    return fine;
}

static bool measure_choices (ranges_run_t *run)
{
    pair_t pair = {0};
    bool fine = open_pair (run, &pair);
    for (uint32_t i = 0; i < run->bench->settings.repeats && fine; i++) {
        device_figures_t plain;
        fine = plain_alone (run->bench, run->device, &run->sizes, &plain) ||
               complain (run->bench, "cannot measure the baseline",
                         "the plain OpenCL program failed; check the device's driver");
        for (uint32_t kind = 0; kind < N_KINDS && fine; kind++) {
            if (!run->parts[kind])
                continue;
            take_rate (run, (plain_kind)kind, LINE_PLAIN,
                       kind == PLAIN_ITERATE ? plain.compute : plain.memory);
            fine = measure_kind (run, &pair, (plain_kind)kind, i);
        }
    }
    peers_close (&pair.with);
    peers_close (&pair.without);
    return fine;
}

/* ---- a device that is held to half of its time ------------------------------------------------ */

enum { TURN_NS = 2000000 };

/* A process that a thread of its own stops and continues in turns. */
typedef struct held {
    pthread_t thread;
    int pidfd;
    atomic_bool over;
} held_t;

/* The name is cut to 15 bytes, and in brackets. */
static bool is_helper_of (long pid, pid_t peer)
{
    char path[64];
    int parent = 0;
    char name[17] = "";
    snprintf (path, sizeof path, "/proc/%ld/stat", pid);
    FILE *file = fopen (path, "r");
    if (file && fscanf (file, "%*d (%16[^)]) %*c %d", name, &parent) != 2)
        parent = 0;
    if (file)
        fclose (file);
    return parent == peer && strcmp (name, "px_device") == 0;
}

/* Return the helper of that peer's device; 0 = it has none. Of several, one. */
static pid_t held_helper_of (pid_t peer)
{
    const struct dirent *entry;
    pid_t found = 0;
    DIR *directory = opendir ("/proc");
    while (directory && !found && (entry = readdir (directory))) {
        long pid = strtol (entry->d_name, NULL, 10);
        if (pid > 0 && is_helper_of (pid, peer))
            found = (pid_t)pid;
    }
    if (directory)
        closedir (directory);
    return found;
}

static void rest_until (struct timespec *turn)
{
    turn->tv_nsec += TURN_NS;
    turn->tv_sec += turn->tv_nsec / 1000000000;
    turn->tv_nsec %= 1000000000;
    while (clock_nanosleep (CLOCK_MONOTONIC, TIMER_ABSTIME, turn, NULL) != 0)
        continue;
}

static void *hold (void *context)
{
    held_t *held = context;
    struct timespec turn;
    clock_gettime (CLOCK_MONOTONIC, &turn);
    for (bool stopped = false; !atomic_load (&held->over); stopped = !stopped) {
        pxi_pidfd_signal (held->pidfd, stopped ? SIGCONT : SIGSTOP);
        rest_until (&turn);
    }
    pxi_pidfd_signal (held->pidfd, SIGCONT);
    return NULL;
}

/* False: there is no such process, or no thread. `held` stays where it is until it is released. */
static bool held_begin (held_t *held, pid_t pid)
{
    atomic_init (&held->over, false);
    held->pidfd = pid > 0 ? pxi_pidfd_open (pid) : -1;
    if (held->pidfd < 0)
        return false;
    bool may_signal = pxi_pidfd_signal (held->pidfd, 0) == 0;
    if (may_signal && pthread_create (&held->thread, NULL, hold, held) == 0)
        return true;
    close (held->pidfd);
    return false;
}

static void held_end (held_t *held)
{
    atomic_store (&held->over, true);
    pthread_join (held->thread, NULL);
    close (held->pidfd);
}

/* ---- two peers, the device of one held to half of its time ------------------------------------ */

static bool run_held (const ranges_run_t *run, peers_t *peers, pid_t of, const range_input *input,
                      double *s)
{
    held_t held;
    if (!held_begin (&held, held_helper_of (of)))
        return complain (run->bench, "cannot slow the device down for the measurement 'split'",
                         "the device's helper process, px_device, was not found; skip this "
                         "measurement with --what compute,memory");
    bool fine = run_range (run, peers, input, s);
    held_end (&held);
    return fine;
}

/* Return a range whose C is so slow that only devices compute it: what is held is a device. */
static range_input split_input (const ranges_run_t *run)
{
    return (range_input){.kind = PLAIN_ITERATE, .n = run->sizes.n_iterate, .slow_c = 1};
}

static bool measure_split (ranges_run_t *run, peers_t *peers, uint32_t repeat)
{
    const range_input both = split_input (run);
    range_input alone = both;
    double s[N_SPLITS];
    alone.at_home = 1;
    progress (run->bench->settings.quiet, "ranges: run %u of %u, two peers ", repeat + 1,
              (uint32_t)run->bench->settings.repeats);
    bool fine = run_range (run, peers, &alone, &s[SPLIT_FREE]) &&
                run_held (run, peers, getpid (), &alone, &s[SPLIT_HELD]) &&
                run_held (run, peers, peers->local.peers[0].pid, &both, &s[SPLIT_BOTH]);
    s[SPLIT_BEST] = fine ? 1 / (1 / s[SPLIT_FREE] + 1 / s[SPLIT_HELD]) : 0;
    for (int i = 0; i < N_SPLITS && fine; i++)
        report_label (run->seconds, split_names[i], kind_names[PLAIN_ITERATE], s[i],
                      i > SPLIT_BEST ? split_names[SPLIT_BEST] : NULL);
    return fine;
}

/* A helper starts with its device's first chunk. */
static bool warm_up_both (const ranges_run_t *run, peers_t *peers)
{
    const range_input both = split_input (run);
    bool fine = warm_up (run, peers, &both);
    for (int i = 0; i < WARM_UPS_MAX && fine; i++) {
        if (held_helper_of (getpid ()) && held_helper_of (peers->local.peers[0].pid))
            return true;
        fine = warm_up (run, peers, &both);
    }
    return fine && complain (run->bench, "cannot run the measurement 'split'",
                             "one of the two peers did not use its OpenCL device during the "
                             "warm-up; skip this measurement with --what compute,memory");
}

static bool measure_splits (ranges_run_t *run)
{
    const peers_plan_t plan = {.n_others = 1, .slots = 1, .devices = run->devices};
    peers_t peers;
    bool fine = peers_open (run->bench, &plan, &peers) && warm_up_both (run, &peers);
    for (uint32_t i = 0; i < run->bench->settings.repeats && fine; i++)
        fine = measure_split (run, &peers, i);
    peers_close (&peers);
    return fine;
}

/* ---- the run ---------------------------------------------------------------------------------- */

static void want (void *context, const char *name)
{
    ranges_run_t *run = context;
    uint32_t i = 0;
    while (i < N_PARTS && strcmp (part_names[i], name) != 0)
        i++;
    if (i < N_PARTS)
        run->parts[i] = true;
    else
        wrong ("--what", name, "one of compute, memory, split");
}

static int ranges_main (bench_t *bench)
{
    static ranges_run_t run;
    const settings_t *settings = &bench->settings;
    run.bench = bench;
    run.devices = settings->devices ? settings->devices : "0";
    if (!*run.devices || run.devices[strspn (run.devices, "0123456789")])
        return complain (bench, "--devices", "expected the index of one device"), EXIT_USAGE;
    run.device = (uint32_t)strtoul (run.devices, NULL, 10);
    run.sizes =
        (plain_sizes_t){.n_iterate = (settings->stepped ? settings->stepped : ITERATE_USUAL) * 1024,
                        .n_blend = (settings->size ? settings->size : BLEND_USUAL) * 1024};
    each_word (&run, settings->what ? settings->what : "compute,memory,split", want);
    if (run.parts[0] || run.parts[1])
        run.rates = report_table (
            bench, "ranges", "Throughput of a data-parallel loop on one peer with an OpenCL device",
            "range", "million items/s");
    if (run.parts[N_KINDS])
        run.seconds = report_table (bench, "ranges-split",
                                    "Run time of a data-parallel loop on the devices of two peers, "
                                    "one of them slowed to half speed",
                                    "range", "s");
    bool fine = (!run.rates || measure_choices (&run)) && (!run.seconds || measure_splits (&run));
    return fine ? report_end (bench) : EXIT_SHORT;
}

static const option_entry ranges_entries[] = {
    {TEXT ("what", AT (what), "LIST",
           "measurements to run: compute, memory, split (default: all)")},
    {NUMBER ("size", AT (size), "N", 16, 1 << 20,
             "items of the memory-bound loop, in units of 1024 (default 16384)")},
    {NUMBER ("stepped", AT (stepped), "N", 1, 1 << 20,
             "items of the compute-bound loop, in units of 1024 (default 128)")},
};

const command_t command_ranges = {
    .name = "ranges",
    .purpose = "speed of data-parallel loops on peers with an OpenCL device",
    .figures =
        "--devices selects one device by its index in 'peer-bench devices' (default 0).\n"
        "Results: items per second, from inputs to results in the program's memory, for a\n"
        "compute-bound loop (2,000 steps of x * x + c) and a memory-bound one (a * x + y), after\n"
        "the kernels have been compiled and their speeds measured:\n"
        "  plain OpenCL         a program without peerexec, in its own process\n"
        "  all C                one peer without a device\n"
        "  all OpenCL           one peer with a device, and C code too slow to be chosen\n"
        "  as the peer chooses  one peer with a device; also compared with the better of those "
        "two\n"
        "Seconds for the compute-bound loop:\n"
        "  one device           one peer with one slot; and the same while its helper process is\n"
        "                       stopped for 2 ms of every 4\n"
        "  the ideal split      computed for known speeds and messages without latency\n"
        "  both                 two such peers, the second of which is slowed in that way\n",
    OPTIONS (ranges_entries),
    .company = COMPANY_NONE,
    .run = ranges_main,
};
