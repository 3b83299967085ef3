#include "commands/client/report.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/utf8.h"
#include "commands/protocol/protocol.h"
#include "cli/job_json.h"
#include "cli/output.h"
#include "wire/text.h"

enum { INPUT_SIZE_MAX = 100, LINE_SIZE = 1024, COLUMNS = 80 };
#define TERMINAL_NS UINT64_C (200000000) /* between two lines */
#define FILE_NS UINT64_C (1000000000)
#define SECOND 1e9

typedef struct host {
    char peer[PX_NAME_SIZE_MAX + 1];
    uint64_t n, n_failed, run_ns;
    char why[LIMITS_WHY_SIZE]; /* it started no command the last time; "" = it did */
} host;

struct report {
    bool bar, eta, is_terminal, is_shown;
    uint64_t start_ns, next_ns; /* of the first command, and of the next line */
    uint64_t n, n_failed, n_skipped;
    char last[INPUT_SIZE_MAX + 1]; /* inputs of the command that was started last */
    host *hosts;
    size_t n_hosts;
};

report *report_new (bool bar, bool eta)
{
    report *made = calloc (1, sizeof *made);
    if (made)
        *made = (report){.bar = bar,
                         .eta = eta,
                         .is_terminal = isatty (STDERR_FILENO),
                         .start_ns = px_now_ns ()};
    return made;
}

void report_free (report **of)
{
    if (*of)
        free ((*of)->hosts);
    free (*of);
    *of = NULL;
}

/* NULL: out of memory. */
static host *find_host (report *in, const char *peer)
{
    for (size_t i = 0; i < in->n_hosts; i++) {
        if (!strcmp (in->hosts[i].peer, peer))
            return &in->hosts[i];
    }
    host *hosts = reallocarray (in->hosts, in->n_hosts + 1, sizeof *hosts);
    if (!hosts)
        return NULL;
    in->hosts = hosts;
    host *added = &hosts[in->n_hosts++];
    *added = (host){0};
    snprintf (added->peer, sizeof added->peer, "%s", peer);
    return added;
}

void report_begin (report *to, const template_values *of)
{
    const char *input = of->n_inputs ? of->inputs[0] : "";
    if (!to->bar)
        return;
    pxi_text_clean (to->last, INPUT_SIZE_MAX, input, strlen (input));
    for (char *at = to->last; *at; at++)
        *at = (unsigned char)*at < ' ' ? ' ' : *at;
}

void report_end (report *to, const char *peer, uint64_t run_ns, bool has_failed)
{
    host *of = find_host (to, peer);
    to->n++;
    to->n_failed += has_failed;
    if (!of)
        return;
    of->n++;
    of->n_failed += has_failed;
    of->run_ns += run_ns;
    of->why[0] = '\0';
}

void report_limit (report *to, const char *peer, const char *why)
{
    host *of = find_host (to, peer);
    if (of)
        snprintf (of->why, sizeof of->why, "%s", why);
}

static double seconds_since (uint64_t start_ns)
{
    return (double)(px_now_ns () - start_ns) / SECOND;
}

/* Write a line whose first part, as long as `percent` of the terminal, is marked. */
static void show_marked (const report *of, const char *line, unsigned percent)
{
    struct winsize size = {.ws_col = COLUMNS};
    char padded[LINE_SIZE];
    if (ioctl (STDERR_FILENO, TIOCGWINSZ, &size) != 0 || !size.ws_col)
        size.ws_col = COLUMNS;
    int width = size.ws_col < LINE_SIZE ? size.ws_col - 1 : LINE_SIZE - 1;
    const int n_shown = (int)pxi_utf8_trim_end (line, strnlen (line, (size_t)width));
    snprintf (padded, sizeof padded, "%-*.*s", width, n_shown, line);
    const int marked = (int)pxi_utf8_trim_end (padded, (size_t)width * percent / 100);
    fprintf (stderr, "\r\033[7m%.*s\033[0m%s\033[K", marked, padded, padded + marked);
}

/* On a terminal, show what GNU parallel shows: per cent, ended:left=seconds, the last input. In a pipe, write the form
 * that zenity --progress reads. */
static void show_bar (const report *of, uint64_t left, const char *more, double left_s)
{
    char line[LINE_SIZE];
    uint64_t n = of->n + of->n_skipped;
    /* Inputs that are still being read would make the percentage fall again. */
    unsigned percent = *more ? 0 : n + left ? (unsigned)(100 * n / (n + left)) : 100;
    snprintf (line, sizeof line, "%u%% %" PRIu64 ":%" PRIu64 "%s=%.0fs %s", percent, n, left, more,
              left_s, of->last);
    if (of->is_terminal)
        show_marked (of, line, percent);
    else
        fprintf (stderr, "# %.0f sec %s\n%u\n", left_s, of->last, percent);
}

static void show_eta (const report *of, uint64_t left, const char *more, double left_s)
{
    double each_s = of->n ? seconds_since (of->start_ns) / (double)of->n : 0;
    fprintf (stderr, "%sETA: %.0fs Left: %" PRIu64 "%s AVG: %.2fs ", of->is_terminal ? "\r" : "",
             left_s, left, more, each_s);
    for (size_t i = 0; i < of->n_hosts; i++)
        fprintf (stderr, " %s/%" PRIu64, of->hosts[i].peer, of->hosts[i].n);
    fputs (of->is_terminal ? "\033[K" : "\n", stderr);
}

static void show (report *of, uint64_t n_commands, bool is_whole)
{
    uint64_t n = of->n + of->n_skipped, left = n_commands > n ? n_commands - n : 0;
    double left_s = of->n ? seconds_since (of->start_ns) / (double)of->n * (double)left : 0;
    const char *more = is_whole ? "" : "+";
    if (of->bar)
        show_bar (of, left, more, left_s);
    else
        show_eta (of, left, more, left_s);
    fflush (stderr);
    of->is_shown = true;
}

uint64_t report_show (report *of, uint64_t n_commands, uint64_t n_skipped, bool is_whole)
{
    if (!of->bar && !of->eta)
        return PX_FOREVER;
    if (px_now_ns () >= of->next_ns) {
        of->n_skipped = n_skipped;
        of->next_ns = px_deadline_ns (of->is_terminal ? TERMINAL_NS : FILE_NS);
        show (of, n_commands, is_whole);
    }
    return of->next_ns;
}

void report_hide (report *of)
{
    if (!of->is_shown || !of->is_terminal)
        return;
    fputs ("\r\033[K", stderr);
    of->is_shown = false;
}

void report_finish (report *of, uint64_t n_commands, uint64_t n_skipped)
{
    of->n_skipped = n_skipped;
    if (!of->bar && !of->eta)
        return;
    show (of, n_commands, true);
    if (of->is_terminal)
        fputc ('\n', stderr);
}

static json_t *json_peers (const report *of)
{
    json_t *array = json_array ();
    for (size_t i = 0; i < of->n_hosts; i++) {
        const host *from = &of->hosts[i];
        if (from->n)
            json_array_append_new (array, json_pack ("{s:s, s:I, s:I, s:f}", "peer", from->peer,
                                                     "commands", (json_int_t)from->n, "failed",
                                                     (json_int_t)from->n_failed, "work_s",
                                                     (double)from->run_ns / SECOND));
    }
    return array;
}

/* Peers that were over a limit whenever they were asked are bystanders, too. */
static json_t *json_others (const report *of, const px_bystander *bystanders, size_t n)
{
    json_t *array = job_json_bystanders (bystanders, n);
    for (size_t i = 0; i < of->n_hosts; i++) {
        const host *from = &of->hosts[i];
        if (!from->n && from->why[0])
            json_array_append_new (array, job_json_bystander (from->peer, "limit", from->why));
    }
    return array;
}

bool report_write (const report *of, const char *path, int exit_code,
                   const px_bystander *bystanders, size_t n_bystanders)
{
    json_t *root =
        json_pack ("{s:I, s:I, s:I, s:i, s:f, s:o, s:o}", "commands", (json_int_t)of->n, "failed",
                   (json_int_t)of->n_failed, "skipped", (json_int_t)of->n_skipped, "exit_code",
                   exit_code, "wall_s", seconds_since (of->start_ns), "peers", json_peers (of),
                   "bystanders", json_others (of, bystanders, n_bystanders));
    return output_json (path, stderr, root, JSON_INDENT (2));
}
