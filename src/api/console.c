/* Any thread that waits for a job may write here. Each line is one call of stdio, so lines do not mix. */
#include "api/console.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/digest.h"
#include "base/number.h"
#include "base/print.h"
#include "exec/notes.h"

enum { BAR_WIDTH = 30, FAILURES_SIZE = 8192 };
#define REDRAW_NS (200 * PXI_MS)
#define LINE_NS (5 * PXI_SECOND) /* between two lines in a file, where none can be redrawn */

void pxi_console_erase (pxi_console *console)
{
    if (atomic_exchange (&console->is_drawn, false))
        fputs ("\r\033[K", stderr);
}

void pxi_console_print (void *context, const px_output *output)
{
    pxi_console *console = context;
    pxi_console_erase (console);
    if (output->left_out) {
        atomic_store (&console->misses_text, true);
        fprintf (stderr, "%s: %" PRIu64 " bytes of the tasks' output were dropped\n",
                 console->program, output->left_out);
    }
    fwrite (output->text, 1, output->text_size, output->stream == 2 ? stderr : stdout);
}

/* The cursor returns to the line's start, so a line that a task prints in this process overwrites the bar. */
static void draw (pxi_console *console, pxi_root *root, bool stays)
{
    char bar[BAR_WIDTH + 1] = "";
    pthread_mutex_lock (&root->lock);
    const px_job_progress now = root->progress;
    bool has_root = root->done && now.subtasks_done; /* the last count includes the root task */
    pthread_mutex_unlock (&root->lock);
    uint64_t done = now.subtasks_done - has_root,
             known = pxi_max (now.subtasks_known - has_root, done);
    uint64_t percent = known ? 100 * done / known : 100 * has_root;
    memset (bar, '-', BAR_WIDTH);
    memset (bar, '#', percent * BAR_WIDTH / 100);
    pxi_console_erase (console);
    fprintf (stderr, "[%s] %3" PRIu64 "%%  %" PRIu64 "/%" PRIu64 " subtasks  %.0f s%c", bar,
             percent, done, known, (double)(pxi_clock_ns () - root->started_ns) / 1e9,
             stays ? '\n' : '\r');
    atomic_store (&console->is_drawn, !stays);
}

px_err pxi_console_wait (pxi_console *console, pxi_root *root, uint64_t deadline_ns,
                         px_outcome *outcome)
{
    if (!console->has_bar)
        return pxi_root_wait (root, deadline_ns, outcome);
    bool is_terminal = isatty (STDERR_FILENO);
    for (;;) {
        uint64_t next_ns = px_deadline_ns (is_terminal ? REDRAW_NS : LINE_NS);
        px_err err = pxi_root_wait (root, pxi_min (next_ns, deadline_ns), outcome);
        bool is_short = pxi_clock_ns () - root->started_ns < REDRAW_NS;
        if (!is_short && (err == PX_OK || is_terminal || next_ns < deadline_ns))
            draw (console, root, err == PX_OK || !is_terminal);
        if (err == PX_OK || next_ns >= deadline_ns)
            return err;
    }
}

/* Return whether the last list was the same. Every job that uses a barred kernel has its failure. */
static bool is_repeated (pxi_console *console, const char *text)
{
    pxi_digest digest;
    pxi_digest_bytes (text, strlen (text), &digest);
    return atomic_exchange (&console->listed, pxi_digest_key (&digest)) == pxi_digest_key (&digest);
}

static void print_warning (pxi_console *console, const px_failure *note)
{
    char line[PXI_TEXT_MAX + PX_TASK_NAME_SIZE];
    pxi_format (line, sizeof line, "%s: %s", note->task, note->message);
    pxi_print_plain (line);
    if (!is_repeated (console, line))
        fprintf (stderr, "%s: %s\n", console->program, line);
}

void pxi_console_end (pxi_console *console, const pxi_root *root, const px_outcome *outcome)
{
    const bool has_device_fault = root->chain.has_device_fault;
    bool has_crashed = false, has_bad_kernel = false;
    for (size_t i = 0; outcome->code == PX_OK && i < outcome->n_failures; i++) {
        has_crashed |= !has_device_fault && outcome->failures[i].code == PX_ECRASH;
        has_bad_kernel |= has_device_fault && pxi_is_fault (outcome->failures[i].code);
        if (pxi_note_is_warning (&outcome->failures[i]))
            print_warning (console, &outcome->failures[i]);
    }
    char *text = has_crashed || has_bad_kernel ? malloc (FAILURES_SIZE) : NULL, *rest = text;
    if (!text)
        return;
    px_outcome_print (outcome, text, FAILURES_SIZE);
    if (is_repeated (console, text) && !has_crashed) {
        free (text);
        return;
    }
    fprintf (stderr, "%s: the job succeeded, but had to recover from these failures:\n",
             console->program);
    for (char *line; (line = strsep (&rest, "\n")) && *line;) {
        pxi_print_plain (line);
        fprintf (stderr, "%s\n", line);
    }
    free (text);
}
