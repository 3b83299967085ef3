/* The lines that --show prints below a job. */
#include "peer-jobs/details.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

void print_time (const char *before, uint64_t at_s)
{
    char text[32];
    struct tm local;
    if (localtime_r (&(time_t){(time_t)at_s}, &local) &&
        strftime (text, sizeof text, "%F %T", &local))
        printf ("%s%s", before, text);
}

static void print_tasks (const char *title, const pxi_task_usage *tasks)
{
    for (const pxi_task_usage *at = tasks; at < tasks + PXI_DESCRIBED_MAX && at->number; at++) {
        printf ("  %-9s task %" PRIu64 " on %s: %.2f s, CPU %.2f s", at == tasks ? title : "",
                at->number, at->peer, (double)at->run_ns / 1e9, (double)at->cpu_ns / 1e9);
        if (at->memory_bytes)
            printf (", memory %.1f MiB", (double)at->memory_bytes / (1 << 20));
        putchar ('\n');
    }
}

static void print_running (const pxi_task_running *tasks)
{
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && tasks[i].task.run_ns; i++) {
        const pxi_task_usage *at = &tasks[i].task;
        printf (at->number ? "  %-9s task %" PRIu64 : "  %-9s a task",
                i ? "" : "running:", at->number);
        printf (" on %s for %.0f s%s%s\n", at->peer, (double)at->run_ns / 1e9,
                *tasks[i].input ? ": " : "", tasks[i].input);
    }
}

void print_details (const pxi_description *about)
{
    print_running (about->longest);
    if (about->n_measured)
        printf ("  CPU time: %.2f s in all, at most %.2f s per task\n", (double)about->cpu_ns / 1e9,
                (double)about->cpu_max_ns / 1e9);
    print_tasks ("largest:", about->heaviest);
    print_tasks ("latest:", about->latest);
    if (about->code != PX_OK && about->code != PX_ECANCELLED)
        printf ("  error:    %s\n", px_err_text ((px_err)about->code));
    if (about->unused[0])
        printf ("  hosts:    %s\n", about->unused);
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && about->errors[i].summary[0]; i++) {
        const pxi_task_error *error = &about->errors[i];
        printf ("  failed:   task %" PRIu64 "%s%s", error->task.number,
                error->task.peer[0] ? " on " : "", error->task.peer);
        print_time (" at ", error->at_s);
        printf (": %s\n", error->summary);
        for (const char *line = error->detail; *line; line += *line == '\n') {
            const int size = (int)strcspn (line, "\n");
            printf ("    | %.*s\n", size, line);
            line += size;
        }
    }
}
