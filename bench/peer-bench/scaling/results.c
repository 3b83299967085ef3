#include "peer-bench/scaling/results.h"

#include <errno.h>
#include <jansson.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <peerexec/version.h>

#include "base/print.h"
#include "cli/output.h"
#include "common/plot.h"
#include "wire/reason.h"
#include "peer-bench/amounts.h"

enum { CURVE_ROWS = 12, CURVE_COLUMNS = 56 };
#define COLUMN_SHARE_MIN 0.01
#define NOISY_SPREAD 0.25 /* of a step's times, relative to their median */

static const struct {
    const char *key, *column, *name;
    const char *advice; /* from LIMIT_OTHER_WORK on */
} limits[LIMITS] = {
    [LIMIT_SERIAL] = {"serial", "SERIAL", "the serial part", NULL},
    [LIMIT_TRANSFERS] = {"transfers", "TRANSFERS", "data transfer", NULL},
    [LIMIT_FEW_TASKS] = {"too_few_tasks", "FEW TASKS", "a shortage of tasks", NULL},
    [LIMIT_LAST_TASK] = {"last_task", "LAST TASK", "waiting for the last task", NULL},
    [LIMIT_SLOWER_TASKS] = {"slower_tasks", "SLOWER", "a slowdown of its tasks", NULL},
    [LIMIT_EXTRA_WORK] = {"extra_work", "EXTRA WORK", "extra work", NULL},
    [LIMIT_OTHER_WORK] = {"other_work", "OTHER WORK", "other work on the hosts",
                          "'peer-top' shows who uses the hosts. Measure again when they are idle."},
    [LIMIT_BRANCH_NUMBER] = {"branch_number", "BRANCH NUMBER", "its branch number",
                             "Raise the number. If a tuning profile has set it, run with "
                             "--no-profile or --px-profile none."},
    [LIMIT_REQUESTED] = {"requested_resources", "RESOURCES", "the resources that its tasks request",
                         "A task that uses several CPUs counts as one slot here. Request less if "
                         "the tasks need less."},
    [LIMIT_LEARNED] = {"learned_needs", "LEARNED NEEDS", "the learned needs of its tasks",
                       "Use hosts with more memory, or state the needs with --memory and --cpus."},
    [LIMIT_OPTION] = {"options", "OPTIONS", "its options", "Relax or remove that option."},
    [LIMIT_FETCHING] =
        {"fetching", "FETCHING", "hosts that fetch its software or pages",
         "This matters less in a longer run. 'peer-bench cluster' shows slow links."},
    [LIMIT_SUBMITTER] = {"submitter", "SUBMITTER", "a saturated submitter",
                         "Make the tasks longer or their arguments smaller, or leave CPUs of this "
                         "host free."},
};

#define EACH_STEP(at, of) for (const step *at = (of)->steps; at < (of)->steps + (of)->n_steps; at++)

static const step *last_step (const results *of)
{
    return &of->steps[of->n_steps - 1];
}

static double ideal_speedup (const results *of, const step *at)
{
    return (double)at->hosts.slots / of->steps[0].hosts.slots;
}

/* The first row has nothing to be compared with. */
static double compared_efficiency (const results *of, const step *at)
{
    return at == of->steps ? 0 : at->efficiency;
}

/* A program waits for a frozen host when it starts and exits, even if it does not use that host. */
static const member *find_excuse (const results *of, const step *at)
{
    const bool is_outer =
        limits_largest (&at->losses, compared_efficiency (of, at)) == LIMIT_SERIAL &&
        2 * at->losses.outer_s > at->losses.serial_s;
    return is_outer ? hosts_find_silent (&of->order) : NULL;
}

static limit limit_of (const results *of, const step *at)
{
    return find_excuse (of, at) ? LIMIT_NONE
                                : limits_largest (&at->losses, compared_efficiency (of, at));
}

const char *results_explain (const member *unable)
{
    switch (unable->unused.cause) {
    case PX_BYSTANDER_BUSY:
        return "it was busy or paused";
    case PX_BYSTANDER_UNFIT: /* the library also gives this cause to hosts that it has not asked */
        return *unable->unused.why ? "it does not meet the program's requirements for hosts"
                                   : "the program did not use it in two warm-up runs, so it "
                                     "may not match the program's --need; see the log of its peerd";
    case PX_BYSTANDER_UNABLE:
        return *unable->unused.why ? unable->unused.why
                                   : "it cannot run the program; see the log of its peerd";
    default:
        return pxi_unused_explain (&unable->unused)
                   ? pxi_unused_explain (&unable->unused)
                   : "it refused the program's tasks; see the log of its peerd";
    }
}

/* ---- text ------------------------------------------------------------------------------------- */

/* The rarer causes get a column only if they occur. */
static bool has_column (const results *of, limit cause)
{
    bool occurs = cause < LIMIT_EXTRA_WORK;
    EACH_STEP (at, of)
        occurs |= at->losses.shares[cause] >= COLUMN_SHARE_MIN;
    return occurs;
}

static void print_table (const results *of)
{
    printf ("%5s %5s %8s %7s %8s %10s ", "HOSTS", "SLOTS", "TIME", "SPREAD", "SPEED-UP",
            "EFFICIENCY");
    for (limit at = LIMIT_SERIAL; at < LIMITS; at++) {
        if (has_column (of, at))
            printf (" %s", limits[at].column);
    }
    putchar ('\n');
    EACH_STEP (row, of) {
        printf ("%5u %5u %8s %5.0f %% %8.2f %8.0f %% ", row->hosts.n_hosts, row->hosts.slots,
                amount_of_time (row->median_s).text,
                100 * (row->high_s - row->low_s) / row->median_s, row->speedup,
                100 * row->efficiency);
        for (limit at = LIMIT_SERIAL; at < LIMITS; at++) {
            if (has_column (of, at))
                printf (" %*.0f %%", (int)strlen (limits[at].column) - 2,
                        100 * row->losses.shares[at]);
        }
        putchar ('\n');
    }
}

/* The steps are evenly spaced, and lines connect them. */
static void print_curve (const results *of)
{
    char rows[CURVE_ROWS + 1][CURVE_COLUMNS + 2];
    const int gap = CURVE_COLUMNS / (int)(of->n_steps - 1), width = gap * (int)(of->n_steps - 1);
    double top = 1;
    EACH_STEP (at, of)
        top = fmax (top, fmax (at->speedup, ideal_speedup (of, at)));
    memset (rows, ' ', sizeof rows);
    for (int x = 0; x <= width; x++) {
        const step *left = &of->steps[x / gap], *right = left + (x < width);
        const double part = (double)(x % gap) / gap;
        const double ideal =
            (1 - part) * ideal_speedup (of, left) + part * ideal_speedup (of, right);
        const double real = (1 - part) * left->speedup + part * right->speedup;
        rows[lround (ideal / top * CURVE_ROWS)][x] = '.';
        rows[lround (real / top * CURVE_ROWS)][x] = x % gap ? '*' : 'O';
    }
    printf ("\nspeed-up (* measured, . ideal)\n");
    for (int y = CURVE_ROWS; y >= 0; y--) {
        int length = width + 1;
        while (length && rows[y][length - 1] == ' ')
            length--;
        if (y % 3)
            printf ("%7s|%.*s\n", "", length, rows[y]);
        else
            printf ("%6.1f |%.*s\n", top * y / CURVE_ROWS, length, rows[y]);
    }
    EACH_STEP (at, of)
        printf ("%*u", at == of->steps ? 9 : gap, at->hosts.n_hosts);
    printf (" hosts\n\n");
}

static void print_advice (const results *of, limit largest)
{
    const step *at = last_step (of);
    const double serial_s = at->losses.serial_s;
    switch (largest) {
    case LIMIT_SERIAL:
        printf ("The program has no subtasks to run during %s of its %s run time, so the speed-up "
                "cannot exceed %.1f.\n",
                amount_of_time (serial_s).text, amount_of_time (at->median_s).text,
                of->steps[0].median_s / serial_s);
        if (2 * at->losses.outer_s > serial_s)
            printf ("Of that, %s is start-up and exit: the time before the first subtask and after "
                    "the last one.\nIt matters less in a longer run, so measure a larger input.\n",
                    amount_of_time (at->losses.outer_s).text);
        else
            printf ("Move more of the work into tasks, or measure a larger input.\n");
        break;
    case LIMIT_TRANSFERS:
        printf (
            "Slots wait for tasks and their data (%s in all), or the tasks are too short to send.\n"
            "Make the tasks longer or their data smaller. 'peer-bench cluster' shows how long\n"
            "a task should be.\n",
            amount_of_bytes ((double)at->bytes, "").text);
        break;
    case LIMIT_FEW_TASKS:
        printf ("There are too few tasks at a time to fill the %u slots. Split the work into\n"
                "more tasks, or submit more of them at once (make -j).\n",
                at->hosts.slots);
        break;
    case LIMIT_LAST_TASK:
        printf (
            "Slots are idle while the last tasks finish. Split the longest tasks, or start them "
            "first.\n");
        break;
    case LIMIT_SLOWER_TASKS:
        printf (
            "The same tasks take longer than in the table's first row. If they all use one server, "
            "database or\ndisk, fewer workers may be faster: 'peer-tune -- PROGRAM' finds how "
            "many. "
            "Otherwise the added slots\nare slower or share CPUs, or workers start slowly: "
            "'peer-bench cluster' shows slow hosts.\n"
            "A task that prunes with px_best () also takes longer if it gets a good bound late.\n");
        break;
    case LIMIT_EXTRA_WORK:
        printf ("More hosts run subtasks that the table's first row does not need: they are "
                "cancelled, or\n"
                "an earlier result would have pruned them. This is usual for a search. Try the "
                "likeliest\n"
                "candidates first, and hand them out in that order, in small subtasks. Give "
                "px_best () a\n"
                "good first bound, and call it and px_task_cancelled () often. Otherwise, use "
                "fewer hosts.\n");
        break;
    default:
        printf ("Slots are idle, because %s.\n%s\n", pxi_idle_explain (limits_cause (largest)),
                limits[largest].advice);
    }
}

static void print_diagnosis (const results *of)
{
    const step *at = last_step (of);
    const limit largest = limit_of (of, at);
    const char *plural = at->hosts.n_hosts > 1 ? "s" : "";
    if (limits_scale_well (&at->losses, compared_efficiency (of, at))) {
        printf ("On %u hosts, the program scales well: its efficiency is %.0f %%.\n",
                at->hosts.n_hosts, 100 * at->efficiency);
        return;
    }
    const member *silent = find_excuse (of, at);
    if (silent) {
        printf ("The bottleneck is unclear: the largest loss is start-up and exit, where the\n"
                "program may have waited for host '%s', which does not respond.\n"
                "Restart or stop its peerd, and measure again.\n",
                silent->unused.peer_name);
        return;
    }
    if (largest == LIMIT_NONE) {
        printf ("On %u host%s, there is no clear bottleneck: less than 10 %% of the slot time\n"
                "(slots x run time) is lost.\n",
                at->hosts.n_hosts, plural);
        return;
    }
    printf ("On %u host%s, the program is limited by %s, which wastes %.0f %% of the slot time.\n",
            at->hosts.n_hosts, plural, limits[largest].name, 100 * at->losses.shares[largest]);
    print_advice (of, largest);
}

static void print_notes (const results *of)
{
    bool is_noisy = false;
    EACH_STEP (at, of) {
        is_noisy |= at->high_s - at->low_s > NOISY_SPREAD * at->median_s;
        /* A host whose subtasks were all cancelled has run tasks, too. */
        if (at->n_used < at->hosts.n_hosts &&
            at->losses.shares[LIMIT_EXTRA_WORK] >= COLUMN_SHARE_MIN)
            printf ("Note: the program used the results of only %u of %u hosts.\n", at->n_used,
                    at->hosts.n_hosts);
        else if (at->n_used < at->hosts.n_hosts)
            printf ("Note: only %u of %u hosts ran tasks. The others were not needed, or busy.\n",
                    at->n_used, at->hosts.n_hosts);
    }
    const step *last = last_step (of);
    if (limits_hide_transfers (of->warm_up_bytes, of->order.n_usable, last->bytes,
                               last->hosts.n_members))
        printf (
            "Note: the warm-up run transferred %s in %s, but a measured run only %s.\n"
            "Hosts cache programs and input files, so a first run is slower than the table shows.\n"
            "To measure a first run, change the input files with --prepare.\n",
            amount_of_bytes ((double)of->warm_up_bytes, "").text,
            amount_of_time (of->warm_up_s).text, amount_of_bytes ((double)last->bytes, "").text);
    if (of->n_steps == 1 && last->hosts.n_members)
        printf ("Note: the table has only one row, so it cannot show whether tasks slow down or\n"
                "wait for files when hosts are added.\n");
    if (is_noisy)
        printf ("Note: the times vary widely. Use idle hosts, or more --repeats.\n");
    if (of->order.has_stand_ins)
        printf ("Note: all peers run on this host, so the column HOSTS counts peers.\n");
}

void results_print (const results *of)
{
    print_table (of);
    if (of->n_steps > 1)
        print_curve (of);
    print_diagnosis (of);
    print_notes (of);
}

/* ---- JSON ------------------------------------------------------------------------------------- */

static json_t *limit_json (const results *in, const step *of)
{
    const limit largest = limit_of (in, of);
    return largest == LIMIT_NONE ? json_null () : json_string (limits[largest].key);
}

static json_t *step_json (const results *in, const step *of)
{
    json_t *times = json_array (), *lost = json_object (), *peers = json_array ();
    for (uint32_t i = 0; i < in->n_repeats; i++)
        json_array_append_new (times, json_real (of->times_s[i]));
    for (limit at = LIMIT_SERIAL; at < LIMITS; at++)
        json_object_set_new (lost, limits[at].key, json_real (of->losses.shares[at]));
    for (uint32_t i = 0; i < of->hosts.n_members; i++)
        json_array_append_new (peers, json_string (in->order.usable[i].unused.peer_name));
    return json_pack ("{s:i, s:i, s:i, s:o, s:f, s:o, s:f, s:f, s:f, s:I, s:o, s:o}", "hosts",
                      (int)of->hosts.n_hosts, "hosts_used", (int)of->n_used, "slots",
                      (int)of->hosts.slots, "peers", peers, "time_s", of->median_s, "times_s",
                      times, "speedup", of->speedup, "efficiency", of->efficiency, "serial_s",
                      of->losses.serial_s, "bytes", (json_int_t)of->bytes, "lost", lost, "limit",
                      limit_json (in, of));
}

json_t *results_json (const results *of)
{
    json_t *words = json_array (), *steps = json_array (), *unable = json_array ();
    for (char *const *word = of->words; *word; word++) {
        json_t *text = json_string (*word); /* which refuses bytes that are no UTF-8 */
        json_array_append_new (words, text ? text : json_null ());
    }
    EACH_STEP (at, of)
        json_array_append_new (steps, step_json (of, at));
    for (uint32_t i = 0; i < of->order.n_unable; i++) {
        const member *at = &of->order.usable[of->order.n_usable + i];
        json_array_append_new (unable, json_pack ("{s:s, s:s}", "name", at->unused.peer_name, "why",
                                                  results_explain (at)));
    }
    return json_pack ("{s:s, s:s, s:o, s:b, s:o, s:o, s:o, s:f, s:I}", "command", "program",
                      "version", PX_VERSION_TEXT, "program", words, "uses_this_host",
                      of->order.own_slots > 0, "steps", steps, "limit",
                      limit_json (of, last_step (of)), "unused", unable, "warm_up_s", of->warm_up_s,
                      "warm_up_bytes", (json_int_t)of->warm_up_bytes);
}

bool results_plot (const results *of, const char *directory)
{
    char path[PATH_MAX];
    double xs[STEPS_MAX], ys[2 * STEPS_MAX];
    for (uint32_t i = 0; i < of->n_steps; i++) {
        xs[i] = of->steps[i].hosts.n_hosts;
        ys[i] = of->steps[i].speedup;
        ys[of->n_steps + i] = ideal_speedup (of, &of->steps[i]);
    }
    if (mkdir (directory, 0777) < 0 && errno != EEXIST)
        return output_complain (directory, strerror (errno));
    if (pxi_format (path, sizeof path, "%s/speedup.svg", directory) >= PATH_MAX)
        return output_complain ("--plot", "the directory name is too long");
    const chart_t chart = {.title = "speed-up",
                           .x = "hosts",
                           .y = "speed-up",
                           .n_lines = 2,
                           .n_points = of->n_steps,
                           .lines = (const char *const[]){"measured", "ideal"},
                           .xs = xs,
                           .ys = ys};
    return plot_svg (path, &chart);
}
