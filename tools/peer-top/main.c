/* peer-top: what every peer in reach does now. Asks the given peers, and every peer that they name. */
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/status.h"
#include "base/clock.h"
#include "base/names.h"
#include "base/print.h"
#include "cli/cluster.h"
#include "common/files.h"
#include "cli/options.h"
#include "cli/output.h"
#include "peer-top/screen.h"
#include "peer-top/top.h"

enum { EXIT_DONE = 0, EXIT_NOBODY = 1, EXIT_USAGE = 2, EXIT_FEWER = 3 };
enum { EXIT_WARNING = 4 }; /* only on its way to NAGIOS_WARNING */
enum { NAGIOS_WARNING = 1, NAGIOS_CRITICAL = 2, NAGIOS_UNKNOWN = 3 };
enum { PERIOD_MS = 1000 };
#define ASK_NS UINT64_C (1000000000)

struct settings {
    struct asked asked;
    bool once, json, only, errors, nagios;
    const char *sort, *filter;
    uint64_t expect;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    ASKED_ENTRIES (AT (asked)),
    {FLAG ("once", AT (once),
           "print the status once and exit, instead of refreshing every second")},
    {FLAG ("only", AT (only),
           "query only the peers named with --join, not the rest of the cluster")},
    {TEXT ("sort", AT (sort), "KEY", "sort peers and jobs by name, busy, memory, age or done")},
    {TEXT ("filter", AT (filter), "TEXT", "show only peers and jobs whose name contains TEXT")},
    {NUMBER ("expect", AT (expect), "N", 1, PXI_STATUS_PEERS_MAX,
             "health check: print one line, and exit with 3 if fewer than N peers respond")},
    {FLAG ("nagios", AT (nagios),
           "health check with the exit codes of a Nagios plugin: 0 OK, 1 WARNING (a disk is full, "
           "or a host has another protocol version), 2 CRITICAL (fewer peers "
           "than --expect, which is 1 by default), 3 UNKNOWN (the check could not run)")},
    {FLAG ("errors", AT (errors),
           "print the last error output (or traceback) of each recent failure, and exit")},
    {FLAG ("json", AT (json),
           "print the status as a JSON array, again at each refresh unless --once is given")},
};

static const option_table TABLE = {
    .program = "peer-top",
    .usage = "[--join ADDRESS] [OPTION]...",
    .purpose = "Monitor a cluster: its peers, slots, jobs and recent failures.",
    .examples = "# Watch your cluster; press ? for the meaning of the columns\n"
                "peer-top\n"
                "# Print the error output of the tasks that have failed recently\n"
                "peer-top --errors\n"
                "# As a Nagios check: CRITICAL if fewer than five peers respond\n"
                "peer-top --nagios --expect 5\n",
    .groups = (const option_group[]){{"What to show", "once sort filter errors json"},
                                     {"Health checks", "expect nagios"},
                                     {"Choosing the cluster", "cluster join key transport only"},
                                     {NULL, NULL}},
    .main_options = "once sort filter json join",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue =
        "Keys: ? explains the columns, e opens the failures, s changes the sort order, the arrows\n"
        "scroll to further tables, q quits.\n"
        "FREE is free memory, and COST% the overhead of distributing tasks, in % of slot time.\n"
        "Flags of a peer: B paused by its owner (--busy-file, --load-max); L leaving; F refusing\n"
        "connections because it has reached its limit of open files; D its disk is full.\n"
        "The last table compares each task's expected and actual run time.\n"
        "Exit codes: 0 success; 1 no peer responded; 2 invalid options, or the output could not "
        "be\n"
        "written; 3 fewer peers than --expect.\n",
    .lost = EXIT_USAGE,
};

static const char *const orders[] = {"name", "busy", "memory", "age", "done", NULL};

static void collect (void *context, const char *address, const json_t *answer)
{
    json_array_append (context, (json_t *)answer);
}

static void take_activity (void *context, const char *address, const json_t *answer)
{
    struct top *top = context;
    cluster_take (&top->cluster, address, answer, pxi_clock_ns () / PXI_MS);
    json_object_set (top->activity, text_of (answer, "id"), (json_t *)answer);
}

static void ignore_slow (const char *notice)
{
}

/* A live screen shows a slow peer as silent instead of waiting for it, unless no other peer answers. */
static pxi_status_note_fn *note_slow_of (const struct top *top)
{
    if (!top->is_live)
        return cluster_note_slow;
    return json_array_size (top->answers) > 1 ? NULL : ignore_slow;
}

/* Ask about everything, and then those that have answered about their activity and jobs, or their errors. */
static px_err ask (const struct settings *settings, struct top *top, char *why)
{
    const pxi_status_question running = {
        .about = PXI_STATUS_JOBS, .answer = running_take, .context = top->details};
    const pxi_status_question activity = {.about = PXI_STATUS_ACTIVITY,
                                          .answer = take_activity,
                                          .context = top,
                                          .next = settings->json ? NULL : &running};
    const pxi_status_question errors = {
        .about = PXI_STATUS_ERRORS, .answer = errors_take, .context = top->details};
    const pxi_status_question question = {.next = settings->expect    ? NULL
                                                  : top->shows_errors ? &errors
                                                                      : &activity,
                                          .wants_views = settings->json,
                                          .addresses = settings->asked.join.items,
                                          .n_addresses = settings->asked.join.n,
                                          .is_any_enough = settings->asked.is_any_enough,
                                          .n_hints = settings->asked.n_hints,
                                          .anchor = settings->asked.anchor,
                                          .reach = !settings->only,
                                          .key = settings->asked.key,
                                          .transport = settings->asked.transport,
                                          .timeout_ns = ASK_NS,
                                          .note_slow = note_slow_of (top),
                                          .mismatches = top->mismatches,
                                          .answer = collect,
                                          .context = top->answers};
    top->has_key = question.key != NULL;
    json_array_clear (top->answers);
    json_object_clear (top->mismatches);
    json_object_clear (top->activity);
    json_object_clear (top->details);
    px_err err = pxi_status_collect (&question, NULL, NULL, why);
    top->now_ms = pxi_clock_ns () / PXI_MS;
    cluster_forget (&top->cluster, top->now_ms);
    json_decref (top->jobs);
    json_decref (top->finished);
    top->jobs = jobs_join (&top->cluster, top->now_ms, &top->n_jobs_cut);
    top->finished = jobs_finished (&top->cluster, top->jobs, top->now_ms);
    return err;
}

static bool is_usage (px_err err)
{
    return err == PX_EADDRESS || err == PX_ECONFIG;
}

static void summarize (const struct top *top, struct text *text)
{
    uint64_t slots, used;
    cluster_count_slots (&top->cluster, top->now_ms, &slots, &used);
    text_section (text, 1, "%s", "");
    text_row (text,
              "peers responding: %zu, slots busy: %" PRIu64 " of %" PRIu64 "; sorted by %s%s%s%s",
              json_array_size (top->answers), used, slots, orders[top->order],
              top->filter ? "; only " : "", top->filter ? top->filter : "",
              top->is_live ? "; e errors, ? help" : "");
}

static struct text make_text (struct top *top)
{
    struct text text = {.n = 0};
    if (top->shows_errors && !top->explains) {
        errors_write (top, &text);
        return text;
    }
    summarize (top, &text);
    if (top->explains) {
        glossary_write (&text);
        return text;
    }
    jobs_write (top, &text);
    peers_write (top, &text);
    running_write (top, &text);
    failures_write (top, &text);
    finished_write (top, &text);
    job_details_write (top, &text);
    peer_details_write (top, &text);
    details_write (top, &text);
    return text;
}

/* Each answer gets what the peer has told of its activity. */
static void print_json (const struct top *top)
{
    json_t *peer;
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++)
        json_object_set (peer, "activity", (json_t *)top_told (top, peer));
    json_dumpf (top->shows_errors ? top->details : top->answers, stdout, JSON_INDENT (2));
    printf ("\n");
    output_send ();
}

/* Print the line that Nagios and the like read. Programs that are there for their own jobs only are no members. */
static int report_expected (const struct top *top, const struct settings *settings)
{
    const uint64_t expected = settings->expect;
    const json_t *peer;
    uint64_t n = 0;
    char warnings[1024] = "";
    pxi_printer to = {warnings, sizeof warnings, 0};
    for (size_t i = 0; (peer = json_array_get (top->answers, i)); i++) {
        n += !is_set (peer, "guest");
        if (*text_of (peer, "full_disk"))
            pxi_print (&to, "%s%s", *warnings ? ", " : "; disk full on ", text_of (peer, "name"));
    }
    const size_t n_others = json_object_size (top->mismatches);
    peer = json_object_iter_value (json_object_iter (top->mismatches));
    if (n_others)
        pxi_print (&to, "; %s", text_of (peer, "why"));
    if (n_others > 1)
        pxi_print (&to, "; peer-top --once lists all such hosts");
    printf ("PEEREXEC %s - %" PRIu64 " of %" PRIu64 " peers answer%s | peers=%" PRIu64 ";;%" PRIu64
            ":;0\n",
            n < expected ? "CRITICAL"
            : *warnings  ? "WARNING"
                         : "OK",
            n, expected, warnings, n, expected);
    return n < expected ? EXIT_FEWER : *warnings && settings->nagios ? EXIT_WARNING : EXIT_DONE;
}

static int show_once (const struct settings *settings, struct top *top)
{
    char why[PX_WHY_SIZE] = "";
    px_err err = ask (settings, top, why);
    const bool has_asked = err == PX_OK || err == PX_ENOPEER || err == PX_EVERSION;
    if (settings->nagios ? has_asked : settings->expect && !is_usage (err))
        return report_expected (top, settings);
    if (err != PX_OK) {
        output_tell ("peer-top: %s\n", *why ? why : px_err_text (err));
        return is_usage (err) ? EXIT_USAGE : EXIT_NOBODY;
    }
    if (settings->json) {
        print_json (top);
        return EXIT_DONE;
    }
    struct text text = make_text (top);
    screen_print (&text);
    text_free (&text);
    return EXIT_DONE;
}

/* Obey keys until it is time to ask again. False: the user has had enough. */
static bool attend (struct top *top, uint32_t *first)
{
    uint64_t until_ms = top->now_ms + PERIOD_MS;
    for (uint64_t now_ms; (now_ms = pxi_clock_ns () / PXI_MS) < until_ms;) {
        struct text text = make_text (top);
        screen_show (&text, first);
        text_free (&text);
        enum screen_key key = screen_wait ((int)(until_ms - now_ms));
        if (key == KEY_QUIT)
            return false;
        if (key == KEY_ERRORS) {
            top->shows_errors = !top->shows_errors;
            top->explains = false;
            *first = 0;
            return true;
        }
        if (key == KEY_SORT)
            top->order = (top->order + 1) % ORDERS;
        top->explains ^= key == KEY_HELP;
        *first += key == KEY_DOWN;
        *first -= key == KEY_UP && *first > 0;
    }
    return true;
}

static int show_live (const struct settings *settings, struct top *top)
{
    uint32_t first = 0;
    top->is_live = true;
    char why[PX_WHY_SIZE] = "";
    while (attend (top, &first)) {
        px_err err = ask (settings, top, why);
        if (err != PX_OK) {
            output_tell_lines ("\npeer-top: %s\n", *why ? why : px_err_text (err));
            return is_usage (err) ? EXIT_USAGE : EXIT_NOBODY;
        }
    }
    return EXIT_DONE;
}

static bool find_order (const char *name, enum top_order *order)
{
    int found = name ? pxi_names_find (orders, name) : 0;
    *order = (enum top_order)found;
    if (found < 0)
        output_tell ("peer-top: --sort %s: expected name, busy, memory, age or done\n", name);
    return found >= 0;
}

static int run (const struct settings *settings, struct top *top)
{
    int code = show_once (settings, top);
    if (settings->once || settings->errors || settings->expect || code != EXIT_DONE)
        return code;
    if (!settings->json && screen_begin ())
        return show_live (settings, top);
    while (code == EXIT_DONE && output_send ()) {
        poll (NULL, 0, PERIOD_MS);
        code = show_once (settings, top);
    }
    return code;
}

/* Return an exit code that main () translates for --nagios. */
static int monitor (int argc, char **argv, struct settings *settings)
{
    static struct top top;
    int code;
    if (!asked_read (&TABLE, argc, argv, settings, &settings->asked, &code))
        return code;
    if (settings->nagios) {
        settings->expect += !settings->expect;
        output_check_at_end (NAGIOS_UNKNOWN);
    }
    if (!find_order (settings->sort, &top.order))
        return EXIT_USAGE;
    top.filter = settings->filter;
    top.reaches = !settings->only;
    top.answers = json_array ();
    top.mismatches = json_object ();
    top.activity = json_object ();
    top.details = json_object ();
    top.shows_errors = settings->errors;
    if (!top.details || !top.answers || !top.mismatches || !top.activity ||
        !cluster_init (&top.cluster)) {
        output_tell ("peer-top: %s\n", px_err_text (PX_ENOMEM));
        return EXIT_NOBODY;
    }
    files_raise_limit ();
    code = run (settings, &top);
    json_decref (top.answers);
    json_decref (top.mismatches);
    json_decref (top.activity);
    json_decref (top.details);
    json_decref (top.jobs);
    json_decref (top.finished);
    cluster_fini (&top.cluster);
    return code;
}

int main (int argc, char **argv)
{
    static struct settings settings;
    /* An invalid option ends the parsing, perhaps before --nagios. */
    const bool names_nagios = pxi_names_find ((const char *const *)argv, "--nagios") >= 0;
    const int code = monitor (argc, argv, &settings);
    if (code == EXIT_DONE || !(settings.nagios || names_nagios))
        return code;
    if (code == EXIT_FEWER || code == EXIT_WARNING)
        return code == EXIT_FEWER ? NAGIOS_CRITICAL : NAGIOS_WARNING;
    output_check_at_end (NAGIOS_UNKNOWN);
    puts ("PEEREXEC UNKNOWN - the check could not run; the reason is on standard error");
    return NAGIOS_UNKNOWN;
}
