#include "peer-bench/cluster/table.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/version.h>

#include "base/print.h"
#include "peer-bench/amounts.h"
#include "peer-bench/cluster/outliers.h"

static const struct {
    const char *key, *name, *words;
} metrics[METRICS] = {
    [METRIC_SPEED] = {"steps_per_s", "speed", "slow CPU:"},
    [METRIC_ROUND_TRIP] = {"round_trip_s", "round_trip", "slow link: round trip"},
    [METRIC_SEND] = {"send_bytes_per_s", "send", "slow link: sending to it at"},
    [METRIC_RECEIVE] = {"receive_bytes_per_s", "receive", "slow link: receiving from it at"},
};

static bool is_measured (const host *at)
{
    return at->values[METRIC_SPEED] > 0 || at->values[METRIC_ROUND_TRIP] > 0;
}

/* ---- text ------------------------------------------------------------------------------------- */

static amount amount_of (metric of, double value)
{
    amount made = {"-"};
    if (!(value > 0))
        return made;
    if (of != METRIC_SPEED)
        return of == METRIC_ROUND_TRIP ? amount_of_time (value) : amount_of_bytes (value, "/s");
    pxi_format (made.text, sizeof made.text, "%.0f M/s", value / 1e6);
    return made;
}

static void print_devices (const host *of)
{
    for (size_t i = 0; i < json_array_size (of->devices); i++)
        printf ("%s%s", i ? ", " : "", json_string_value (json_array_get (of->devices, i)));
    puts (json_array_size (of->devices) ? "" : of->devices ? "none" : "-");
}

static void print_row (const host *of, int width)
{
    printf ("%-*s  %-7s ", width, of->name, *of->version ? of->version : "-");
    if (of->slots)
        printf ("%5u", of->slots);
    else
        printf ("%5s", "-");
    if (!is_measured (of)) {
        printf ("  not measured: %s\n", of->problem);
        return;
    }
    for (metric at = METRIC_SPEED; at < METRICS; at++)
        printf (" %10s%c", amount_of (at, of->values[at]).text, of->is_outlier[at] ? '!' : ' ');
    printf (" %8s  %-12s  ", amount_of (METRIC_ROUND_TRIP, worth_of (of->values).task_s).text,
            of->file_mode ? of->file_mode : "-");
    print_devices (of);
}

static void print_outliers (host_list *hosts)
{
    uint32_t n = 0, n_measured = 0, n_open = 0;
    EACH_HOST (at, hosts) {
        n_measured += is_measured (at);
        for (metric of = METRIC_SPEED; of < METRICS; of++) {
            n_open += at->is_suspect[of] && !at->is_outlier[of];
            if (!at->is_outlier[of])
                continue;
            printf ("! %s: %s %s (median %s)\n", at->name, metrics[of].words,
                    amount_of (of, at->values[of]).text, amount_of (of, at->usual[of]).text);
            n++;
        }
    }
    if (n_open)
        printf ("%u results look slow, but could not be confirmed: " HOST_TIME_IS_UP ".\n", n_open);
    else if (!n && n_measured > 1)
        printf ("No outliers among the %u measured hosts.\n", n_measured);
}

static void print_notes (const host *of)
{
    if (*of->problem)
        printf ("Host '%s' was measured only in part: %s\n", of->name, of->problem);
    if (of->quota > 0)
        printf ("Host '%s' is limited to %.0f %% of a CPU by its CPU quota (cgroup).\n", of->name,
                100 * of->quota);
    if (of->slots_used)
        printf ("Host '%s' was using %u of its slots for other work, which may have lowered its "
                "results.\n",
                of->name, of->slots_used);
    if (!of->file_mode && !*of->file_note && !*of->problem)
        printf ("File access on host '%s' was not checked: " HOST_TIME_IS_UP "\n", of->name);
    if (*of->file_note)
        printf ("File access for commands on host '%s': %s\n", of->name, of->file_note);
}

static void print_worth (const host_list *hosts)
{
    const worth usual = worth_of_cluster (hosts->all, hosts->n);
    if (!(usual.task_s > 0))
        return;
    printf ("A task is worth sending to another host if it runs for at least %s",
            amount_of_time (usual.task_s).text);
    if (usual.input_s > 0 && usual.result_s > 0)
        printf (", plus %s per MB of input and %s per MB of result",
                amount_of_time (usual.input_s).text, amount_of_time (usual.result_s).text);
    printf (".\n"
            "Sending it to a typical (median) host then adds at most 10 %% to its run time.\n");
}

void table_print (host_list *hosts)
{
    int width = (int)strlen ("HOST");
    EACH_HOST (at, hosts)
        width = (int)strlen (at->name) > width ? (int)strlen (at->name) : width;
    printf ("%-*s  %-7s %5s %10s  %10s  %10s  %10s  %8s  %-12s  %s\n", width, "HOST", "VERSION",
            "SLOTS", "SPEED", "ROUND TRIP", "SEND", "RECEIVE", "MIN TASK", "FILES", "DEVICES");
    EACH_HOST (at, hosts)
        print_row (at, width);
    putchar ('\n');
    print_outliers (hosts);
    EACH_HOST (at, hosts) {
        if (is_measured (at))
            print_notes (at);
    }
    print_worth (hosts);
}

/* ---- JSON ------------------------------------------------------------------------------------- */

static json_t *number_or_null (double value)
{
    return value > 0 ? json_real (value) : json_null ();
}

/* A text that is no UTF-8 also becomes null. */
static json_t *text_or_null (const char *text)
{
    json_t *made = text && *text ? json_string (text) : NULL;
    return made ? made : json_null ();
}

static json_t *with_worth (json_t *object, worth of)
{
    json_object_set_new (object, "min_task_s", number_or_null (of.task_s));
    json_object_set_new (object, "min_task_s_per_input_mb", number_or_null (of.input_s));
    json_object_set_new (object, "min_task_s_per_result_mb", number_or_null (of.result_s));
    return object;
}

static json_t *host_json (const host *of)
{
    json_t *outliers = json_array ();
    json_t *row = json_pack ("{s:o, s:o, s:o, s:i, s:i, s:b, s:b, s:o, s:O?, s:o, s:o, s:o}",
                             "name", text_or_null (of->name), "address", text_or_null (of->address),
                             "version", text_or_null (of->version), "slots", (int)of->slots,
                             "slots_used", (int)of->slots_used, "local", of->is_local, "measured",
                             is_measured (of), "problem", text_or_null (of->problem), "devices",
                             of->devices, "file_mode", text_or_null (of->file_mode), "file_note",
                             text_or_null (of->file_note), "outliers", outliers);
    for (metric at = METRIC_SPEED; at < METRICS && row; at++) {
        json_object_set_new (row, metrics[at].key, number_or_null (of->values[at]));
        if (of->is_outlier[at])
            json_array_append_new (outliers, json_string (metrics[at].name));
    }
    json_object_set_new (row, "cpu_quota", number_or_null (of->quota));
    return with_worth (row, worth_of (of->values));
}

json_t *table_json (host_list *hosts)
{
    json_t *rows = json_array ();
    EACH_HOST (at, hosts)
        json_array_append_new (rows, host_json (at));
    return with_worth (json_pack ("{s:s, s:s, s:o}", "command", "cluster", "version",
                                  PX_VERSION_TEXT, "hosts", rows),
                       worth_of_cluster (hosts->all, hosts->n));
}
