#include "peer-bench/compare.h"

#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

/* ---- set-ups ---------------------------------------------------------------------------------- */

static set_up_t *add_set_up (compare_t *compare, const char *line, uint32_t slots,
                             uint32_t n_others)
{
    set_up_t *set_up = &compare->set_ups[compare->n_set_ups++];
    *set_up = (set_up_t){.line = line,
                         .plan = {.module = compare->module,
                                  .program = compare->program,
                                  .slots = slots,
                                  .n_others = n_others},
                         .x = slots + n_others};
    return set_up;
}

static void plan_set_ups (compare_t *compare)
{
    const settings_t *settings = &compare->bench->settings;
    long processors = sysconf (_SC_NPROCESSORS_ONLN);
    uint32_t all = settings->slots ? (uint32_t)settings->slots : (uint32_t)processors;
    uint32_t n_others = (uint32_t)settings->local;
    compare->n_beside = !compare->program && all > 1 ? all : 0;
    if (!compare->program)
        add_set_up (compare, "one peer", 1, 0);
    if (all > 1)
        add_set_up (compare, "one peer", all, 0);
    if (n_others > 1)
        add_set_up (compare, "peers of one slot", 1, 1);
    if (n_others)
        add_set_up (compare, "peers of one slot", 1, n_others);
    if (settings->join.n)
        add_set_up (compare, "the cluster", 0, 0)->plan.join = true;
    if (compare->per_node)
        add_set_up (compare, "a task per node", 1, 0)->words = compare->per_node;
    if (compare->per_node && all > 1)
        add_set_up (compare, "a task per node", all, 0)->words = compare->per_node;
}

/* ---- rounds ----------------------------------------------------------------------------------- */

static const char *serial_line (const compare_t *compare)
{
    return compare->program ? "one slot" : "serial";
}

static bool run_set_up (compare_t *compare, set_up_t *set_up, uint32_t repeat)
{
    peers_t peers;
    double s = 1;
    bool fine = peers_open (compare->bench, &set_up->plan, &peers) &&
                compare->parallel (compare, &peers, set_up->words ? set_up->words : "", &s);
    px_stats stats = {.size = sizeof stats};
    if (fine && set_up->plan.join && !repeat && px_peer_stats (peers.peer, &stats) == PX_OK)
        set_up->x = (double)stats.peers_known + 1;
    peers_close (&peers);
    report_value (compare->times, set_up->line, set_up->x, s, serial_line (compare));
    report_value (compare->speedups, set_up->line, set_up->x, compare->serial_s / s, NULL);
    return fine;
}

/* One serial program in this process, and the others in children. */
static bool run_beside (compare_t *compare, double *s)
{
    uint32_t n = compare->n_beside;
    pid_t *children = zeroed (n, sizeof *children);
    uint64_t began_ns = px_now_ns ();
    bool fine = true;
    for (uint32_t i = 1; i < n; i++) {
        children[i] = fork ();
        if (children[i] == 0)
            _exit (compare->serial (compare, s) ? EXIT_SUCCESS : EXIT_SHORT);
        if (children[i] < 0)
            fine = complain (compare->bench, "cannot run the serial version once per slot",
                             "no more processes can be started; lower --slots");
    }
    fine = fine && compare->serial (compare, s);
    for (uint32_t i = 1; i < n; i++) {
        int status = 0;
        fine = children[i] > 0 && waitpid (children[i], &status, 0) == children[i] && status == 0 &&
               fine;
    }
    *s = (double)(px_now_ns () - began_ns) * 1e-9 / n;
    free (children);
    return fine;
}

static bool run_round (compare_t *compare, uint32_t repeat)
{
    const settings_t *settings = &compare->bench->settings;
    double beside_s;
    if (!compare->serial (compare, &compare->serial_s))
        return false;
    report_value (compare->times, serial_line (compare), 1, compare->serial_s, NULL);
    bool fine = !compare->n_beside || run_beside (compare, &beside_s);
    if (fine && compare->n_beside)
        report_value (compare->times, "serial, at once", compare->n_beside, beside_s,
                      serial_line (compare));
    for (uint32_t i = 0; i < compare->n_set_ups && fine; i++) {
        progress (settings->quiet, "%s: run %u of %u: %s (%.0f) ", compare->bench->command->name,
                  repeat + 1, (uint32_t)settings->repeats, compare->set_ups[i].line,
                  compare->set_ups[i].x);
        fine = run_set_up (compare, &compare->set_ups[i], repeat);
    }
    return fine;
}

int compare_run (compare_t *compare)
{
    bench_t *bench = compare->bench;
    char name[48];
    snprintf (name, sizeof name, "%s-speedup", bench->command->name);
    compare->times = report_table (bench, bench->command->name, compare->title, "slots", "s");
    compare->speedups =
        report_table (bench, name, compare->title, "slots",
                      compare->program ? "times as fast as one slot" : "times as fast as serial");
    plan_set_ups (compare);
    for (uint32_t i = 0; i < bench->settings.repeats; i++) {
        if (!run_round (compare, i))
            return EXIT_SHORT;
    }
    return report_end (bench);
}
