/* The decisions of `peer-bench cluster` and `peer-bench -- PROGRAM`, on given measurements. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "peer-bench/cluster/outliers.h"
#include "peer-bench/scaling/hosts.h"

#define EACH_CASE(at, table)                                                                       \
    for (__typeof__ (&*(table)) at = (table); at < (table) + sizeof (table) / sizeof *(table); at++)

/* ---- outliers --------------------------------------------------------------------------------- */

enum { ROWS_MAX = 6 };
#define USUAL                                                                                      \
    {                                                                                              \
        100, 0.0003, 100, 100                                                                      \
    }

/* Write a letter for each marked metric (speed, round trip, to, from), and a dot after each host. */
static void print_marks (const host *hosts, uint32_t n, char *text)
{
    for (const host *at = hosts; at < hosts + n; at++) {
        for (metric of = METRIC_SPEED; of < METRICS; of++) {
            if (at->is_outlier[of])
                *text++ = "srtf"[of];
        }
        *text++ = '.';
    }
    *text = '\0';
}

Test (outliers, are_the_hosts_far_below_the_median)
{
    static const struct {
        const char *what, *marks;
        double values[ROWS_MAX][METRICS];
        uint32_t n, n_local;
    } cases[] = {
        {"a slow link and a slow CPU",
         ".tf..s...",
         {USUAL, {100, 0.0003, 10, 10}, USUAL, {25, 0.0003, 100, 100}, USUAL, USUAL},
         6,
         0},
        {"ordinary differences", "...", {USUAL, {70, 0.0008, 40, 40}, USUAL}, 3, 0},
        {"a fast host makes no other slow", "...", {USUAL, {900, 0.00001, 900, 900}, USUAL}, 3, 0},
        {"one host", ".", {{1, 1, 1, 1}}, 1, 0},
        {"one of two", ".s.", {USUAL, {40, 0.0003, 100, 100}}, 2, 0},
        {"the link of one of two", ".rtf.", {USUAL, {100, 0.02, 10, 10}}, 2, 0},
        {"the faster of two is not the median", "..", {USUAL, {60, 0.0014, 30, 30}}, 2, 0},
        {"slow hosts do not hide each other",
         "..s.s.",
         {USUAL, USUAL, {30, 0.0003, 100, 100}, {30, 0.0003, 100, 100}},
         4,
         0},
        {"one direction", "..f.", {USUAL, USUAL, {100, 0.0003, 100, 20}}, 3, 0},
        {"a distant host", "..r.", {USUAL, USUAL, {100, 0.02, 100, 100}}, 3, 0},
        {"a short round trip is never slow", "...", {USUAL, USUAL, {100, 0.0012, 100, 100}}, 3, 0},
        {"a slow CPU explains its link", "..s.", {USUAL, USUAL, {25, 0.002, 20, 20}}, 3, 0},
        {"but not any link", "..stf.", {USUAL, USUAL, {25, 0.0003, 2, 2}}, 3, 0},
        {"unmeasured hosts do not count", "...s.", {{0}, {0}, USUAL, {25, 0, 0, 0}}, 4, 0},
        {"local peers have no network",
         "...",
         {{100, 0.00001, 9000, 9000}, {100, 0.00001, 9000, 9000}, USUAL},
         3,
         2},
        {"but their CPUs are comparable", "s..", {{25, 0.0003, 100, 100}, USUAL}, 2, 1},
    };
    EACH_CASE (at, cases) {
        static host hosts[ROWS_MAX];
        char marks[ROWS_MAX * (METRICS + 1) + 1];
        for (uint32_t i = 0; i < at->n; i++) {
            hosts[i] = (host){.is_local = i < at->n_local, .n_results = {3, 3, 3, 3}};
            memcpy (hosts[i].values, at->values[i], sizeof hosts[i].values);
        }
        outliers_mark (hosts, at->n);
        print_marks (hosts, at->n, marks);
        cr_expect_str_eq (marks, at->marks, "%s: %s", at->what, marks);
    }
}

Test (outliers, a_low_quota_counts_even_if_load_hides_it)
{
    static host hosts[] = {
        {.values = USUAL}, {.values = USUAL, .quota = 0.9}, {.values = USUAL, .quota = 0.25}};
    outliers_mark (hosts, 3);
    cr_assert (!hosts[0].is_suspect[METRIC_SPEED] && !hosts[1].is_suspect[METRIC_SPEED]);
    cr_assert (hosts[2].is_suspect[METRIC_SPEED]);
    hosts[0].quota = hosts[1].quota = 0.25;
    outliers_mark (hosts, 3);
    cr_assert_not (hosts[2].is_suspect[METRIC_SPEED], "all hosts have it");
}

Test (outliers, need_confirmation)
{
    static host hosts[] = {{.values = USUAL},
                           {.values = {10}, .n_results = {OUTLIER_RESULTS_MIN - 1}}};
    outliers_mark (hosts, 2);
    cr_assert (hosts[1].is_suspect[METRIC_SPEED] && !hosts[1].is_outlier[METRIC_SPEED]);
}

Test (outliers, a_task_is_worth_ten_times_its_overhead_on_the_median_remote_host)
{
    static const host hosts[] = {{.values = {1, 0.00001, 9e9, 9e9}, .is_local = true},
                                 {.values = {1, 0.001, 1e8, 5e7}},
                                 {.values = {1, 0.002, 1e8, 5e7}},
                                 {.values = {1, 0.5, 1e6, 1e6}}};
    const worth found = worth_of_cluster (hosts, 4);
    cr_assert_float_eq (found.task_s, 0.02, 1e-9);
    cr_assert_float_eq (found.input_s, 0.1, 1e-9);
    cr_assert_float_eq (found.result_s, 0.2, 1e-9);
    cr_assert_float_eq (worth_of_cluster (hosts, 1).task_s, 0.0001, 1e-9);
}

/* ---- limits ----------------------------------------------------------------------------------- */

#define NO_CAUSE                                                                                   \
    {                                                                                              \
        .n_stalled = 0                                                                             \
    }
#define CAUSE(cause, n, stalled)                                                                   \
    {                                                                                              \
        .slots[cause] = (n), .n_stalled = (stalled)                                                \
    }

/* Runs on 10 slots. Each takes one second, so a share of 0.1 is one slot second. */
Test (limits, each_idle_slot_has_one_cause)
{
    static struct {
        const char *what;
        limit largest;
        double share;
        double base_s;                            /* of its tasks on one slot */
        double work_s, scheduling_s, duplicate_s; /* 0 = as the samples say */
        moment moments[3]; /* seconds, known, open, running, waiting, bytes, is_sending, idle */
    } cases[] = {
        {"full slots", LIMIT_NONE, 0, 10, 0, 0, 0, {{1, 99, 99, 10, 89, 0, false, NO_CAUSE}}},
        {"a serial end",
         LIMIT_SERIAL,
         0.45,
         5,
         0,
         0,
         0,
         {{0.5, 99, 99, 10, 89, 0, false, NO_CAUSE}, {0.5, 99, 0, 1, 0, 0, false, NO_CAUSE}}},
        {"three tasks", LIMIT_FEW_TASKS, 0.7, 3, 0, 0, 0, {{1, 3, 3, 3, 0, 0, false, NO_CAUSE}}},
        {"make -j2 after a wide phase",
         LIMIT_FEW_TASKS,
         0.64,
         3.6,
         0,
         0,
         0,
         {{0.2, 10, 10, 10, 0, 0, false, NO_CAUSE},
          {0.4, 11, 2, 2, 0, 0, false, NO_CAUSE},
          {0.4, 12, 2, 2, 0, 0, false, NO_CAUSE}}},
        {"a long last task",
         LIMIT_LAST_TASK,
         0.72,
         2.8,
         0,
         0,
         0,
         {{0.2, 99, 99, 10, 89, 0, false, NO_CAUSE}, {0.8, 99, 1, 1, 0, 0, false, NO_CAUSE}}},
        {"tasks that are counted late",
         LIMIT_LAST_TASK,
         0.72,
         2.8,
         0,
         0,
         0,
         {{0.2, 0, 10, 10, 0, 0, false, NO_CAUSE}, {0.8, 10, 1, 1, 0, 0, false, NO_CAUSE}}},
        {"a repeated straggler",
         LIMIT_LAST_TASK,
         0.3,
         7,
         7,
         0,
         3,
         {{1, 10, 10, 10, 0, 0, false, NO_CAUSE}}},
        {"tasks that stay home",
         LIMIT_TRANSFERS,
         0.8,
         2,
         0,
         0,
         0,
         {{1, 99, 99, 2, 97, 0, false, NO_CAUSE}}},
        {"slots that wait for inputs",
         LIMIT_TRANSFERS,
         0.6,
         4,
         4,
         6,
         0,
         {{1, 99, 99, 10, 89, 0, false, NO_CAUSE}}},
        {"commands that wait for files",
         LIMIT_TRANSFERS,
         0.6,
         4,
         0,
         0,
         0,
         {{1, 99, 99, 10, 89, 9000000, false, NO_CAUSE}}},
        {"files that are queued at once for a slow link",
         LIMIT_TRANSFERS,
         0.6,
         4,
         0,
         0,
         0,
         {{0.1, 99, 99, 10, 89, 9000000, true, NO_CAUSE},
          {0.6, 99, 99, 10, 89, 0, true, NO_CAUSE},
          {0.3, 99, 99, 10, 89, 0, false, NO_CAUSE}}},
        {"the same files on a fast link to slow hosts",
         LIMIT_SLOWER_TASKS,
         0.6,
         4,
         0,
         0,
         0,
         {{0.1, 99, 99, 10, 89, 9000000, true, NO_CAUSE},
          {0.9, 99, 99, 10, 89, 0, false, NO_CAUSE}}},
        {"slow hosts",
         LIMIT_SLOWER_TASKS,
         0.6,
         4,
         0,
         0,
         0,
         {{1, 99, 99, 10, 89, 9000, false, NO_CAUSE}}},
        {"subtasks of remote tasks",
         LIMIT_NONE,
         0,
         10,
         10,
         0,
         0,
         {{1, 2, 2, 2, 0, 0, false, NO_CAUSE}}},
        {"another job",
         LIMIT_OTHER_WORK,
         0.8,
         2,
         0,
         0,
         0,
         {{1, 99, 99, 2, 97, 0, false, CAUSE (PX_IDLE_BUSY, 7, 0)}}},
        {"hosts that are busy with subtasks of remote tasks",
         LIMIT_NONE,
         0,
         10,
         10,
         0,
         0,
         {{1, 9, 9, 2, 7, 0, false, CAUSE (PX_IDLE_BUSY, 8, 0)}}},
        {"a branch number, and hosts that the run does not use",
         LIMIT_BRANCH_NUMBER,
         0.8,
         2,
         0,
         0,
         0,
         {{1, 2, 2, 2, 0, 0, false, CAUSE (PX_IDLE_NUMBER, 99, 0)}}},
        {"commands that wait for memory in their slots",
         LIMIT_LEARNED,
         0.6,
         4,
         10,
         0,
         0,
         {{1, 99, 99, 10, 89, 0, false, CAUSE (PX_IDLE_LEARNED, 6, 6)}}},
        {"a pause between two starts",
         LIMIT_OPTION,
         1,
         0,
         0,
         0,
         0,
         {{1, 5, 0, 0, 0, 0, false, CAUSE (PX_IDLE_OPTION, 10, 0)}}},
        {"results that wait for the submitter",
         LIMIT_SUBMITTER,
         0.7,
         3,
         3,
         6,
         0,
         {{1, 99, 99, 9, 90, 0, false, {.slots[PX_IDLE_SUBMITTER] = 1, .n_saturated = 1}}}},
    };
    EACH_CASE (at, cases) {
        const timeline run = {.moments = at->moments,
                              .n = 3,
                              .work_s = at->work_s,
                              .scheduling_s = at->scheduling_s,
                              .duplicate_s = at->duplicate_s};
        const timeline base = {.moments = &(moment){at->base_s, 99, 99, 1, 98, 0, false, NO_CAUSE},
                               .n = 1};
        const losses found = limits_divide (&run, 10, &base, 1);
        double sum = 0;
        for (limit of = LIMIT_SERIAL; of < LIMITS; of++)
            sum += found.shares[of];
        cr_expect_eq (limits_largest (&found, 0), at->largest, "%s", at->what);
        cr_expect_float_eq (sum, at->share, 1e-9, "%s: %g", at->what, sum);
    }
}

/* Ten slots are busy for a second. On one slot, the program takes four seconds for 100 subtasks. */
Test (limits, extra_work_is_told_from_slower_and_repeated_tasks)
{
    static const struct {
        const char *what;
        double base_work_s, work_s, duplicate_s;
        uint64_t n_subtasks, waiting;
        bool repeats_nothing;
        double extra, slower, last_task;
    } cases[] = {
        {"cancelled subtasks that no total contains", 4, 4, 0, 0, 9, false, 0.6, 0, 0},
        {"cancelled subtasks as duplicate work", 4, 4, 6, 100, 9, false, 0.6, 0, 0},
        {"the same while no subtask waits", 4, 4, 6, 100, 0, true, 0.6, 0, 0},
        {"repeated stragglers", 4, 4, 6, 100, 0, false, 0, 0, 0.6},
        {"subtasks that one slot prunes", 4, 10, 0, 250, 9, true, 0.6, 0, 0},
        {"slower tasks", 4, 10, 0, 100, 9, true, 0, 0.6, 0},
        {"slower tasks of a library without counts", 4, 10, 0, 0, 9, false, 0, 0.6, 0},
        {"a search on slow hosts", 4, 9, 1, 125, 9, true, 0.2, 0.4, 0},
        {"smaller chunks on slow hosts", 4, 10, 0, 1000, 9, true, 0, 0.6, 0},
        {"a loop whose local items no job counts", 0, 3, 0, 100, 9, true, 0, 0.6, 0},
    };
    EACH_CASE (at, cases) {
        const timeline base = {.moments = &(moment){.s = 4, .open = 10, .running = 1, .waiting = 9},
                               .n = 1,
                               .work_s = at->base_work_s,
                               .n_subtasks = at->n_subtasks && at->base_work_s > 0 ? 100 : 0};
        moment busy = {.s = 1, .open = 10 + at->waiting, .running = 10, .waiting = at->waiting};
        const timeline run = {
            &busy, 1, at->work_s, 0, at->duplicate_s, at->n_subtasks, at->repeats_nothing};
        const losses found = limits_divide (&run, 10, &base, 1);
        cr_expect_float_eq (found.shares[LIMIT_EXTRA_WORK], at->extra, 1e-9, "%s", at->what);
        cr_expect_float_eq (found.shares[LIMIT_SLOWER_TASKS], at->slower, 1e-9, "%s", at->what);
        cr_expect_float_eq (found.shares[LIMIT_LAST_TASK], at->last_task, 1e-9, "%s", at->what);
    }
}

Test (limits, descendants_of_cancelled_subtasks_are_not_other_work)
{
    moment alone = {.s = 1, .open = 10, .running = 1, .waiting = 9};
    moment busy = {
        .s = 1, .open = 11, .running = 2, .waiting = 9, .idle = CAUSE (PX_IDLE_BUSY, 8, 0)};
    const timeline base = {.moments = &alone, .n = 1, .work_s = 1};
    static const double reported_s[] = {0, 9};
    EACH_CASE (at, reported_s) {
        const timeline run = {.moments = &busy, .n = 1, .work_s = 1, .duplicate_s = *at};
        cr_expect_float_eq (limits_divide (&run, 10, &base, 1).shares[LIMIT_EXTRA_WORK], 0.9, 1e-9,
                            "%g", *at);
    }
}

Test (limits, the_verdict_agrees_with_the_efficiency)
{
    static const struct {
        double serial, transfers, efficiency;
        limit largest;
        bool scales_well;
    } cases[] = {
        {0.08, 0.04, 0.95, LIMIT_NONE, true},    {0.05, 0.04, 0.90, LIMIT_NONE, true},
        {0.08, 0.04, 0.89, LIMIT_SERIAL, false}, {0.02, 0.01, 0.80, LIMIT_NONE, false},
        {0.08, 0.04, 0, LIMIT_SERIAL, false},    {0.10, 0.50, 0.95, LIMIT_TRANSFERS, false},
    };
    EACH_CASE (at, cases) {
        const losses lost = {.shares = {at->serial, at->transfers}};
        cr_expect_eq (limits_largest (&lost, at->efficiency), at->largest, "%td", at - cases);
        cr_expect_eq (limits_scale_well (&lost, at->efficiency), at->scales_well, "%td",
                      at - cases);
    }
}

Test (limits, start_up_and_exit_are_told_from_a_serial_middle)
{
    moment moments[] = {{.s = 1}, {.s = 2, .open = 1}, {.s = 4}, {.s = 8, .open = 1}, {.s = 16}};
    const timeline run = {.moments = moments, .n = 5};
    const losses found = limits_divide (&run, 2, &run, 2);
    cr_expect_float_eq (found.serial_s, 21, 1e-9);
    cr_expect_float_eq (found.outer_s, 17, 1e-9);
}

Test (limits, a_warm_up_that_moved_far_more_is_reported)
{
    static const struct {
        const char *what;
        uint64_t warm_up_bytes, bytes;
        uint32_t warm_up_hosts, hosts;
        bool is_reported;
    } cases[] = {
        {"kept files", 24000000, 60000, 3, 3, true},
        {"new files in each run", 26000000, 24000000, 3, 3, false},
        {"a small program", 300000, 9000, 3, 3, false},
        {"a warm-up on many more hosts", 800000000, 8000000, 100, 1, false},
        {"only this host is measured", 24000000, 0, 3, 0, false},
    };
    EACH_CASE (at, cases)
        cr_expect_eq (
            limits_hide_transfers (at->warm_up_bytes, at->warm_up_hosts, at->bytes, at->hosts),
            at->is_reported, "%s", at->what);
}

/* ---- records and hosts ------------------------------------------------------------------------ */

static records read_text (const char *text)
{
    return records_read (text, strlen (text), 1000000000, 5000000000);
}

Test (records, samples_of_several_sources_add_up)
{
    records read =
        read_text ("limit 0 \nprocess 77\nfuture 1 2\nsample 1 x\npeer\nworked\nunused 6\n"
                   "sample 1 2000000000 2 5 5 3 2 100 a-later-field\n"
                   "sample 2 3000000000 0 1 1 1 0 50\n"
                   "sample 1 4000000000 2 5 0 0 0 300\n"
                   "sample 2 9000000000 0 1 0 0 0 50\n"
                   "job 3000000000 2000000000 1000000000\njob 1");
    static const uint64_t running[] = {0, 3, 4, 1};
    cr_assert_eq (read.timeline.n, 4);
    for (size_t i = 0; i < 4; i++) {
        cr_expect_eq (read.timeline.moments[i].running, running[i]);
        cr_expect_float_eq (read.timeline.moments[i].s, 1, 1e-9);
    }
    cr_expect (read.has_tasks && read.own_slots == 2 && read.bytes == 350);
    cr_expect (read.n_processes == 1 && read.processes[0] == 77);
    cr_expect_float_eq (read.timeline.scheduling_s, 2, 1e-9);
    records_fini (&read);
}

Test (records, jobs_may_count_their_subtasks_and_repeated_attempts)
{
    static const struct {
        const char *text;
        uint64_t n_subtasks;
        bool repeats_nothing;
    } cases[] = {{"job 1 2 3\n", 0, false},
                 {"job 1 2 3 40 0\njob 1 2 3 2 0 a-later-field\n", 42, true},
                 {"job 1 2 3 40 1\njob 1 2 3 2 0\n", 42, false}};
    EACH_CASE (at, cases) {
        records read = read_text (at->text);
        cr_expect_eq (read.timeline.n_subtasks, at->n_subtasks, "%s", at->text);
        cr_expect_eq (read.timeline.repeats_nothing, at->repeats_nothing, "%s", at->text);
        records_fini (&read);
    }
}

Test (records, data_waits_while_any_source_says_so)
{
    records read = read_text ("sending 9 1\nsample 1 2000000000 0 0 0 0 0 0\nsending 1 1\n"
                              "sample 2 3000000000 0 0 0 0 0 0\nsending 2 0\n"
                              "sample 1 4000000000 0 0 0 0 0 0\nsending 1 0\n");
    cr_assert_eq (read.timeline.n, 4);
    for (size_t i = 0; i < 4; i++)
        cr_expect_eq (read.timeline.moments[i].is_sending, i == 1 || i == 2);
    records_fini (&read);
}

Test (records, idle_slots_of_several_sources_add_up)
{
    records read =
        read_text ("idle 9 1 0 0 0 0 0 5 0 0 0 0 0 0\nsample 1 2000000000 0 0 0 0 0 0\n"
                   "idle 1 1 0 0 0 0 0 3 0 0 0 0 0 0 7\nsample 2 3000000000 0 0 0 0 0 0\n"
                   "idle 2 0 0 0 0 0 0 2 0 0 0 0 0 0\nsample 1 4000000000 0 0 0 0 0 0\n"
                   "idle 1 0 0 0 0 0 0 0 0 0 0 0 0 0\nidle 2 1\n");
    static const uint32_t busy[] = {0, 3, 5, 2}, stalled[] = {0, 1, 1, 0};
    cr_assert_eq (read.timeline.n, 4);
    for (size_t i = 0; i < 4; i++) {
        cr_expect_eq (read.timeline.moments[i].idle.slots[PX_IDLE_BUSY], busy[i]);
        cr_expect_eq (read.timeline.moments[i].idle.n_stalled, stalled[i]);
    }
    records_fini (&read);
}

Test (hosts, a_single_number_gets_a_baseline)
{
    uint32_t counts[STEPS_MAX] = {5};
    cr_assert (hosts_add_baseline (counts, 1) == 2 && counts[0] == 1 && counts[1] == 5);
    cr_assert_eq (hosts_add_baseline (counts, 1), 1);
    counts[0] = 4;
    cr_assert (hosts_add_baseline (counts, 2) == 2 && counts[0] == 4);
}

Test (hosts, that_neither_work_nor_answer_are_left_out)
{
    static const struct {
        const char *what, *record;
        bool answers, other_answers, is_usable, is_tried_again;
    } cases[] = {
        {"frozen", "", false, true, false, false},
        {"frozen, and known by gossip", "unused 9 it\n", false, true, false, false},
        {"not needed", "", true, true, true, false},
        {"behind a full link", "unused 8 it\n", true, true, true, true},
        {"out of reach for peer-bench", "worked it\n", false, true, true, false},
        {"of another cluster", "", false, false, true, false},
        {"unfit", "unused 10 it cpus=2\n", true, true, false, false},
        {"unfit without a reason", "unused 10 it \n", true, true, false, true},
    };
    EACH_CASE (at, cases) {
        char text[100];
        snprintf (text, sizeof text, "peer 1 0 0 it\npeer 1 0 0 other\n%s", at->record);
        records all = read_text (text);
        cr_expect_eq (hosts_were_busy (&all), at->is_tried_again, "%s", at->what);
        all.members[0].address[0] = at->answers ? 'a' : '\0';
        all.members[1].address[0] = at->other_answers ? 'b' : '\0';
        hosts_drop_silent (&all);
        const host_order order = hosts_order (&all);
        cr_expect_eq (order.n_usable, 1U + at->is_usable, "%s", at->what);
        cr_expect_eq (hosts_find_silent (&order) != NULL, !at->is_usable && !at->answers, "%s",
                      at->what);
        records_fini (&all);
    }
}

Test (hosts, this_one_counts_only_if_it_has_worked)
{
    static const struct {
        const char *records;
        uint32_t n_used;
    } cases[] = {{"worked far\n", 1},
                 {"worked own\n", 1},
                 {"", 1},
                 {"worked far\nworked own\n", 2},
                 {"worked far\nworked beside\n", 2}};
    EACH_CASE (at, cases) {
        char text[100];
        const member *other;
        snprintf (text, sizeof text, "peer 1 1 1 own\npeer 1 1 0 beside\npeer 1 0 0 far\n%s",
                  at->records);
        records all = read_text (text);
        const host_order order = hosts_order (&all);
        const host_choice both = hosts_choose (&order, 2);
        cr_expect_eq (hosts_used (&order, &both, &all, &other), at->n_used, "%s", at->records);
        records_fini (&all);
    }
}

Test (hosts, are_doubled_up_to_all)
{
    uint32_t counts[STEPS_MAX];
    cr_assert_eq (hosts_double (1, counts), 1);
    cr_assert_eq (hosts_double (4, counts), 3);
    cr_assert_eq (hosts_double (6, counts), 4);
    cr_assert_arr_eq (counts, ((uint32_t[]){1, 2, 4, 6}), 4 * sizeof *counts);
}

Test (hosts, that_cannot_run_the_program_are_left_out)
{
    records all = read_text ("peer 4 1 1 own\npeer 8 1 0 beside\npeer 2 0 0 good\npeer 2 0 0 busy\n"
                             "peer 2 0 0 freed\nunused 6 busy\nunused 6 freed \nworked good\n");
    records again =
        read_text ("peer 2 0 0 busy\npeer 2 0 0 freed\nunused 6 busy\nworked freed\nworked own\n");
    const member *other;
    cr_assert (hosts_were_busy (&all));
    hosts_reconsider (&all, &again);
    const host_order order = hosts_order (&all);
    cr_assert_eq (hosts_count (&order), 3);
    const host_choice alone = hosts_choose (&order, 1), every = hosts_choose (&order, 3);
    cr_expect (alone.slots == 4 && every.slots == 8);
    cr_expect_str_eq (every.need, "name!=busy");
    cr_expect (hosts_used (&order, &every, &again, &other) == 2 && !other);
    cr_expect (hosts_used (&order, &alone, &again, &other) == 1 && other);
    records_fini (&all);
    records_fini (&again);
}

Test (hosts, a_need_admits_exactly_the_chosen_ones_in_a_cluster_of_any_size)
{
    static char text[40000];
    for (uint32_t n = 3; n <= 1000; n *= 7) {
        size_t size = (size_t)sprintf (text, "peer 1 1 1 own\n");
        for (uint32_t i = 0; i < n; i++)
            size += (size_t)sprintf (text + size, "peer 1 0 0 node-%u\n", i);
        records all = read_text (text);
        const host_order order = hosts_order (&all);
        for (uint32_t n_hosts = 1; n_hosts <= n + 1; n_hosts++) {
            const host_choice chosen = hosts_choose (&order, n_hosts);
            bool is_exact = !pxi_need_excludes (chosen.need, "own", true);
            for (uint32_t i = 0; i < n; i++)
                is_exact &= pxi_need_excludes (chosen.need, order.usable[i].unused.peer_name,
                                               false) == (i + 1 >= n_hosts);
            cr_assert (is_exact, "%u of %u: %s", n_hosts, n, chosen.need);
            cr_assert (!*chosen.need || pxi_need_check (chosen.need, NULL));
        }
        records_fini (&all);
    }
}
