/* The lines that --show prints below a job. */
#include "peer-jobs/details.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "core/limits.h"

void print_time (const char *before, uint64_t at_s)
{
    char text[32];
    struct tm local;
    if (localtime_r (&(time_t){(time_t)at_s}, &local) &&
        strftime (text, sizeof text, "%F %T", &local))
        printf ("%s%s", before, text);
}

static void print_duration (const char *before, uint64_t ns)
{
    char text[PXI_DURATION_SIZE];
    printf ("%s%s", before, pxi_duration_print (ns / PXI_MS, text));
}

static void print_tasks (const char *title, const pxi_task_usage *tasks)
{
    for (const pxi_task_usage *at = tasks; at < tasks + PXI_DESCRIBED_MAX && at->number; at++) {
        printf ("  %-9s task %" PRIu64 " on %s", at == tasks ? title : "", at->number, at->peer);
        print_duration (": ", at->run_ns);
        print_duration (", CPU ", at->cpu_ns);
        if (at->memory_bytes)
            printf (", memory %.1f MiB", (double)at->memory_bytes / (1 << 20));
        putchar ('\n');
    }
}

static void print_running (const pxi_task_running *tasks)
{
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && tasks[i].task.run_ns; i++) {
        char age[PXI_DURATION_SIZE];
        const pxi_task_usage *at = &tasks[i].task;
        printf (at->number ? "  %-9s task %" PRIu64 : "  %-9s a task",
                i ? "" : "running:", at->number);
        printf (" on %s for %s%s%s%s\n", at->peer,
                pxi_duration_print_age (at->run_ns / PXI_MS, age),
                tasks[i].is_straggler ? " (straggler)" : "", *tasks[i].input ? ": " : "",
                tasks[i].input);
    }
}

void print_details (const pxi_description *about)
{
    if (about->running || about->queued)
        printf ("  tasks:    %" PRIu64 " running, %" PRIu64 " queued\n", about->running,
                about->queued);
    if (about->why[0])
        printf ("  %-9s %s\n", about->ended_s ? "error:" : "why:", about->why);
    print_running (about->longest);
    if (about->n_measured) {
        print_duration ("  CPU time: ", about->cpu_ns);
        print_duration (" in all, at most ", about->cpu_max_ns);
        puts (" per task");
    }
    print_tasks ("largest:", about->heaviest);
    print_tasks ("latest:", about->latest);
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
