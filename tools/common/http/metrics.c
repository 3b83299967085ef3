/* Most metrics are the counters of PX_STATS. The name of a metric is that of the counter, with its unit and the endings
 * that Prometheus wants. */
#include "common/http/answer.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <peerexec/report.h>

#include "base/capacity.h"
#include "base/names.h"

#define BACKLOG_NS UINT64_C (250000000) /* longest wait for the answers of submitters */

/* Counters that also fall. A new one of PX_STATS that does so is added here. */
static const char *const gauges[] = {"peers_known",
                                     "peers_unresponsive",
                                     "slots",
                                     "slots_used",
                                     "leases",
                                     "attempts_here",
                                     "attempts_away",
                                     "jobs",
                                     "waiting",
                                     "data_bytes",
                                     NULL};

static const struct {
    const char *name, *text;
    size_t offset;
} stats[] = {
#define ROW(name, text) {#name, text, offsetof (px_stats, name)},
    PX_STATS (ROW)
#undef ROW
};

static void write_head (FILE *to, const char *name, const char *type, const char *text)
{
    fprintf (to, "# HELP %s %s\n# TYPE %s %s\n", name, text, name, type);
}

static void write_stat (FILE *to, const char *name, const char *text, uint64_t value)
{
    char full[96];
    size_t length = strlen (name);
    bool gauge = pxi_names_find (gauges, name) >= 0,
         is_time = length > 3 && strcmp (name + length - 3, "_ns") == 0;
    snprintf (full, sizeof full, "peerexec_%.*s%s%s", (int)(is_time ? length - 3 : length), name,
              is_time ? "_seconds" : "", gauge ? "" : "_total");
    write_head (to, full, gauge ? "gauge" : "counter", text);
    if (is_time)
        fprintf (to, "%s %.6f\n", full, (double)value / 1e9);
    else
        fprintf (to, "%s %" PRIu64 "\n", full, value);
}

/* Write a label's value: whoever names a peer may use quotes. */
static void write_label (FILE *to, const char *text)
{
    for (; *text; text++) {
        if (*text == '\n')
            fputs ("\\n", to);
        else if (*text == '"' || *text == '\\')
            fprintf (to, "\\%c", *text);
        else
            fputc (*text, to);
    }
}

static void write_info (FILE *to, const px_peer *peer)
{
    write_head (to, "peerexec_info", "gauge", "version and name of the peer; always 1");
    fputs ("peerexec_info{version=\"" PX_VERSION_TEXT "\",peer=\"", to);
    write_label (to, px_peer_name (peer));
    fputs ("\"} 1\n", to);
}

/* One metric of users or of jobs: Prometheus wants the lines of each together. */
typedef struct usage_metric {
    const char *name, *type, *text;
    enum { USER_TIME, USER_RUNNING, USER_SUSPENDED, JOB_RUNNING } value;
    FILE *to;
    bool has_head;
} usage_metric;

static void write_usage (void *context, const px_usage *usage)
{
    usage_metric *metric = context;
    if ((usage->job != NULL) != (metric->value == JOB_RUNNING))
        return;
    if (!metric->has_head)
        write_head (metric->to, metric->name, metric->type, metric->text);
    metric->has_head = true;
    fprintf (metric->to, "%s{user=\"", metric->name);
    write_label (metric->to, usage->user);
    if (usage->job)
        fprintf (metric->to, "\",id=\"%s", usage->job);
    if (metric->value == USER_TIME)
        fprintf (metric->to, "\"} %.6f\n", (double)usage->slot_ns / 1e9);
    else
        fprintf (metric->to, "\"} %u\n",
                 metric->value == USER_SUSPENDED ? usage->suspended : usage->running);
}

static void write_users (FILE *to, px_peer *peer)
{
    usage_metric all[] = {
        {"peerexec_user_slot_seconds_total", "counter",
         "time for which a user's tasks have occupied slots of this peer", USER_TIME, to, false},
        {"peerexec_user_tasks_running", "gauge", "tasks of a user that are running on this peer",
         USER_RUNNING, to, false},
        {"peerexec_user_tasks_suspended", "gauge",
         "tasks of a user that are suspended on this peer", USER_SUSPENDED, to, false},
        {"peerexec_job_tasks_running", "gauge", "tasks of a job that are running on this peer",
         JOB_RUNNING, to, false}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        px_peer_usage (peer, write_usage, &all[i]);
}

static void write_backlog (FILE *to, px_peer *peer)
{
    uint64_t n_queued;
    if (px_peer_backlog (peer, px_deadline_ns (BACKLOG_NS), &n_queued) != PX_OK)
        return;
    write_head (to, "peerexec_tasks_queued", "gauge",
                "tasks that have not started; each task is counted by only one daemon, so the "
                "values of all daemons can be summed");
    fprintf (to, "peerexec_tasks_queued %" PRIu64 "\n", n_queued);
}

static unsigned count_files (void)
{
    unsigned n = 0;
    DIR *folder = opendir ("/proc/self/fd");
    while (folder && readdir (folder))
        n++;
    if (folder)
        closedir (folder);
    return n > 3 ? n - 3 : 0; /* without ".", ".." and the folder itself */
}

static void write_process (FILE *to)
{
    struct rusage usage;
    struct rlimit files;
    getrusage (RUSAGE_SELF, &usage);
    getrlimit (RLIMIT_NOFILE, &files);
    write_head (to, "process_cpu_seconds_total", "counter",
                "CPU time of peerd itself, excluding the processes that run tasks");
    fprintf (to, "process_cpu_seconds_total %.6f\n",
             (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                 (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6);
    write_head (to, "process_resident_memory_bytes", "gauge",
                "memory of peerd itself, excluding the processes that run tasks");
    fprintf (to, "process_resident_memory_bytes %" PRIu64 "\n", pxi_capacity_resident_bytes (0));
    write_head (to, "process_open_fds", "gauge", "open file descriptors of peerd");
    fprintf (to, "process_open_fds %u\n", count_files ());
    write_head (to, "process_max_fds", "gauge", "maximum number of open file descriptors of peerd");
    fprintf (to, "process_max_fds %" PRIu64 "\n", (uint64_t)files.rlim_cur);
}

char *metrics_write (px_peer *peer, size_t *size)
{
    char *text = NULL;
    px_stats values = {.size = sizeof values};
    FILE *to = open_memstream (&text, size);
    if (!to)
        return NULL;
    px_peer_stats (peer, &values);
    write_info (to, peer);
    for (size_t i = 0; i < sizeof stats / sizeof *stats; i++) {
        uint64_t value;
        memcpy (&value, (const char *)&values + stats[i].offset, sizeof value);
        write_stat (to, stats[i].name, stats[i].text, value);
    }
    write_backlog (to, peer);
    write_users (to, peer);
    write_process (to);
    bool written = !ferror (to);
    if (fclose (to) == 0 && written)
        return text;
    free (text);
    return NULL;
}
