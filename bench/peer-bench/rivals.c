/* rivals: local tasks beside the same work by runtimes for one host, on one thread and on all.
 *
 * Each figure has a process or a peer of its own, which does the work twice: the second time counts. All take turns.
 * The rivals are programs beside this one (bench/contest), built where their runtime is installed. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench.h"
#include "peer-bench/contest/contest.h"
#include "cli/executor.h"

/* ---- what is compared ------------------------------------------------------------------------- */

typedef struct test {
    const char *name, *title;
    const char *contest, *words, *small; /* a test of bench/contest, and its arguments */
    const char *module, *task, *more;    /* the same task of ours, and further arguments */
    const char *answer; /* the word before the answer in its text; NULL = it is a contest_answer */
} test_t;

static const test_t tests[] = {
    {"fib", "Fibonacci, with a task for every call", "fib", "30", "12", NULL,
     "bench.typed_fib_again", "", NULL},
    {"t1", "Unbalanced Tree Search benchmark on its sample tree T1, one task per inner node", "uts",
     "-t 1 -a 3 -d 10 -b 4 -r 19", "-t 1 -a 3 -d 5 -b 4 -r 19", "uts.so", "uts.tree", " --chunk 1",
     "nodes "},
    {"t3", "Unbalanced Tree Search benchmark on its deep sample tree T3, one task per inner node",
     "uts", "-t 0 -b 2000 -q 0.124875 -m 8 -r 42", "-t 0 -b 50 -q 0.1 -m 8 -r 42", "uts.so",
     "uts.tree", " --chunk 1", "nodes "},
    {"loop", "A loop that adds up numbers", "sum", "30000000", "30000", NULL, "bench.sum", "",
     NULL},
    {"short-loop", "A short loop that adds up numbers (1/30 as many as the workload 'loop')", "sum",
     "1000000", "1000", NULL, "bench.sum", "", NULL},
    {"rested-loop", "A short loop that adds up numbers, started after an idle period", "rested",
     "1000000", "1000", NULL, "bench.sum_rested", "", NULL},
    {"queens", "N queens, with a task for every queen in the first 3 rows", "queens", "--size 14",
     "--size 8", "queens.so", "queens.count", "", "solutions "},
};
enum { N_TESTS = sizeof tests / sizeof *tests };

static const struct rival {
    const char *name, *program, *packages;
} rivals[] = {
    {"px::spawn", "rival-spawn", "g++"},
    {"OpenMP", "rival-openmp", "gcc"},
    {"oneTBB", "rival-tbb", "g++ and libtbb-dev"},
};
enum { N_RIVALS = sizeof rivals / sizeof *rivals, SET_UPS = 1 + 2 * (3 + N_RIVALS) };

/* A runtime, and on how many threads it does the work. */
typedef struct set_up {
    const char *line, *path; /* path: of a rival's program */
    uint32_t slots;
    const char *fib; /* another task of ours for fib; the set-up then runs no other test */
} set_up_t;

typedef struct rivals_run {
    bench_t *bench;
    bool wanted[N_TESTS];
    set_up_t set_ups[SET_UPS]; /* the first is serial, the next ones are peerexec */
    uint32_t n_set_ups;
    char paths[N_RIVALS][PATH_MAX];
    double scale; /* from nanoseconds to the table's unit */
    table_t *table;
} rivals_run_t;

static const char *words_of (const rivals_run_t *run, const test_t *test)
{
    return run->bench->settings.small ? test->small : test->words;
}

/* ---- one measurement -------------------------------------------------------------------------- */

/* A task of ours: it does its work twice itself, and says how long the second time took. */
static bool run_task (const rivals_run_t *run, const test_t *test, peers_t *peers,
                      contest_answer *answer)
{
    result_t result;
    uint64_t n = strtoull (words_of (run, test), NULL, 10);
    return run_fixed (peers, test->task, &n, sizeof n, answer, sizeof *answer, &result);
}

/* An example, whose whole job is measured. */
static bool run_example (const rivals_run_t *run, const test_t *test, peers_t *peers,
                         contest_answer *answer)
{
    char text[256];
    result_t result;
    snprintf (text, sizeof text, "%s%s", words_of (run, test), test->more);
    if (!run_root (peers, test->task, text, strlen (text), &result))
        return false;
    ((char *)result.bytes)[result.size] = 0;
    const char *found = strstr (result.bytes, test->answer);
    answer->value = found ? strtoull (found + strlen (test->answer), NULL, 10) : 0;
    answer->duration_ns = (uint64_t)(result.s * 1e9);
    result_fini (&result);
    return true;
}

static bool run_peer (const rivals_run_t *run, const test_t *test, uint32_t slots,
                      contest_answer *answer)
{
    const peers_plan_t plan = {.module = test->module, .slots = slots};
    peers_t peers;
    bool fine = peers_open (run->bench, &plan, &peers);
    if (!test->answer)
        fine = fine && run_task (run, test, &peers, answer);
    for (int i = 0; i < 2 && test->answer; i++)
        fine = fine && run_example (run, test, &peers, answer);
    peers_close (&peers);
    return fine;
}

static bool run_rival (const rivals_run_t *run, const test_t *test, const set_up_t *set_up,
                       contest_answer *answer)
{
    char slots[16];
    snprintf (slots, sizeof slots, "%" PRIu32, set_up->slots);
    const char *words[] = {set_up->path, slots, test->contest, words_of (run, test), NULL};
    return program_run (run->bench, words, answer, sizeof *answer) ||
           complain (run->bench, set_up->path,
                     "this program ended without a result; if you gave it with --rival, check that "
                     "it runs");
}

static bool measure_once (rivals_run_t *run, const test_t *test, uint32_t repeat)
{
    uint64_t expected = 0;
    for (uint32_t i = 0; i < run->n_set_ups; i++) {
        const set_up_t *set_up = &run->set_ups[i];
        test_t own = *test;
        if (set_up->fib && strcmp (test->name, "fib") != 0)
            continue;
        own.task = set_up->fib ? set_up->fib : test->task;
        contest_answer answer = {0};
        progress (run->bench->settings.quiet, "rivals: %s: %s on %u threads: run %u of %u ",
                  test->name, set_up->line, set_up->slots, repeat + 1,
                  (uint32_t)run->bench->settings.repeats);
        bool fine = i == 0         ? contest_run (test->contest, words_of (run, test), &answer)
                    : set_up->path ? run_rival (run, test, set_up, &answer)
                                   : run_peer (run, &own, set_up->slots, &answer);
        if (!fine)
            return false;
        expected = i == 0 ? answer.value : expected;
        if (answer.value != expected)
            return complain (run->bench, set_up->line,
                             "this implementation computed a different result than the serial "
                             "program, so it cannot be compared");
        report_value (run->table, set_up->line, set_up->slots,
                      (double)answer.duration_ns * run->scale,
                      set_up->path || set_up->fib ? "peerexec" : "serial");
    }
    return true;
}

/* Serial, then peerexec beside serial, then each rival beside peerexec on as many threads. */
static bool measure (rivals_run_t *run, const test_t *test)
{
    bool by_task = !strcmp (test->contest, "fib");
    /* fib (n) has as many tasks as fib has calls with 2 or more: the next number of the row, less one. */
    uint64_t n = by_task ? strtoull (words_of (run, test), NULL, 10) : 0;
    run->scale = by_task ? 1 / (double)(contest_fib (n + 1) - 1) : 1e-6;
    run->table =
        report_table (run->bench, test->name, test->title, "threads", by_task ? "ns a task" : "ms");
    bool fine = true;
    for (uint32_t i = 0; i < run->bench->settings.repeats && fine; i++)
        fine = measure_once (run, test, i);
    return fine;
}

/* ---- what was asked for ----------------------------------------------------------------------- */

static void want (void *context, const char *name)
{
    rivals_run_t *run = context;
    uint32_t i = 0;
    while (i < N_TESTS && strcmp (tests[i].name, name) != 0)
        i++;
    if (i == N_TESTS)
        wrong ("--what", name, "one of fib, t1, t3, loop, short-loop, rested-loop, queens");
    run->wanted[i] = true;
}

static void add_set_ups (rivals_run_t *run, set_up_t set_up)
{
    run->set_ups[run->n_set_ups] = set_up;
    run->set_ups[run->n_set_ups++].slots = 1;
    if (set_up.slots > 1)
        run->set_ups[run->n_set_ups++] = set_up;
}

static void plan_set_ups (rivals_run_t *run)
{
    long processors = sysconf (_SC_NPROCESSORS_ONLN);
    uint64_t slots = run->bench->settings.slots;
    if (!slots)
        slots = processors > 0 ? (uint64_t)processors : 1;
    const char *rival = run->bench->settings.rival;
    add_set_ups (run, (set_up_t){"serial", NULL, 1, NULL});
    add_set_ups (run, (set_up_t){"peerexec", NULL, (uint32_t)slots, NULL});
    add_set_ups (run, (set_up_t){"PX_FORK", NULL, (uint32_t)slots, "bench.value_fib_again"});
    if (rival)
        add_set_ups (run, (set_up_t){basename (rival), rival, (uint32_t)slots, NULL});
    for (uint32_t i = 0; i < N_RIVALS; i++) {
        if (sibling_find (rivals[i].program, run->paths[i]))
            add_set_ups (run, (set_up_t){rivals[i].name, run->paths[i], (uint32_t)slots, NULL});
        else
            fprintf (stderr,
                     "peer-bench rivals: %s is left out. To compare with it, install %s, run "
                     "'meson setup --reconfigure build' and 'ninja -C build', and start "
                     "build/tools/peer-bench.\n",
                     rivals[i].name, rivals[i].packages);
    }
}

static int rivals_main (bench_t *bench)
{
    static rivals_run_t run;
    run.bench = bench;
    each_word (&run,
               bench->settings.what ? bench->settings.what
                                    : "fib,t1,t3,loop,short-loop,rested-loop,queens",
               want);
    plan_set_ups (&run);
    for (uint32_t i = 0; i < N_TESTS; i++) {
        if (run.wanted[i] && !measure (&run, &tests[i]))
            return EXIT_SHORT;
    }
    return report_end (bench);
}

static const option_entry rivals_entries[] = {
    {TEXT ("what", AT (what), "LIST",
           "workloads to run: fib, t1, t3, loop, short-loop, rested-loop, queens (default: all)")},
    {TEXT (
        "rival", AT (rival), "PROGRAM",
        "also measure this program, which must implement the same workloads with another library")},
    {FLAG ("small", AT (small), "use tiny workloads, as a smoke test of about a second")},
};

const command_t command_rivals = {
    .name = "rivals",
    .purpose = "speed of tasks on one host, compared with OpenMP, oneTBB and a serial program",
    .figures =
        "Results: milliseconds, or nanoseconds per task, on one thread and on --slots threads.\n"
        "Each program runs its workload twice, and the second run is measured. peerexec is "
        "compared\n"
        "with the serial program, and each other library with peerexec on as many threads.\n"
        "  fib          fib (30), where one of the two recursive calls is a task at every level.\n"
        "               peerexec is measured with PX_SPAWN () and, in the row PX_FORK,\n"
        "               with PX_FORK ()\n"
        "  t1, t3       Unbalanced Tree Search, with a task for every node that has children\n"
        "  loop         a sum of 30 million numbers, at most a nanosecond each\n"
        "  short-loop   the same for 1 million numbers\n"
        "  rested-loop  the same after 50 ms of idling, during which all threads go to sleep\n"
        "  queens       14 queens, with a task for every queen in the first 3 rows\n"
        "A library that was not installed when peerexec was built is skipped.\n",
    OPTIONS (rivals_entries),
    .company = COMPANY_NONE,
    .run = rivals_main,
};
