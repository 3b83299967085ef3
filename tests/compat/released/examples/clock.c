/* An impure task: its result depends on when it runs, so the result changes if another peer repeats it.
 * `--px-verify 100%` finds such tasks. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { ROOMS = 40, LINE_SIZE = 64 };

/* The input is the name of a room. */
static px_err look (px_task *task, const void *input, size_t input_size)
{
    const struct timespec work = {0, 20000000};
    struct timespec now;
    char line[LINE_SIZE];
    nanosleep (&work, NULL);
    clock_gettime (CLOCK_REALTIME, &now);
    snprintf (line, sizeof line, "%.*s was warm at %lld.%09ld\n", (int)input_size,
              (const char *)input, (long long)now.tv_sec, now.tv_nsec);
    return px_task_return (task, line, strlen (line));
}
PX_TASK (look)

static px_err rooms (px_task *task, const void *input, size_t input_size)
{
    char name[16], report[ROOMS * LINE_SIZE] = "";
    px_branch branch;
    PX_TRY (px_branch_open (task, "clock.rooms", NULL, &branch));
    for (int i = 0; i < ROOMS; i++)
        PX_TRY (px_branch_add (branch, look, name,
                               (size_t)snprintf (name, sizeof name, "room %d", i + 1)));
    PX_TRY (px_branch_join (branch));
    for (uint64_t i = 0; i < ROOMS; i++) {
        px_outcome line;
        PX_TRY (px_branch_result (branch, i, &line));
        strncat (report, line.bytes, line.bytes_size);
    }
    return px_task_return (task, report, strlen (report));
}
PX_TASK (rooms)

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job;
    px_outcome report;
    PX_TRY (px_job_submit (peer, "clock.rooms", NULL, 0, NULL, &job));
    px_err err = px_job_wait (job, PX_FOREVER, &report);
    if (err == PX_OK && (err = report.code) == PX_OK)
        fwrite (report.bytes, 1, report.bytes_size, stdout);
    px_job_free (&job);
    return err;
}
PX_PROGRAM ("clock", run)
