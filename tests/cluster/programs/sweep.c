/* Two jobs with different values of a variable. The second is submitted while a task of the first, which has been
 * cancelled, is still running on the worker. The argument is a directory: that task creates "started" in it, and ends
 * when "go" exists. */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

enum { PATH_SIZE = 1024, PAUSE_US = 1000 };

typedef struct gate {
    char started[PATH_SIZE], go[PATH_SIZE];
} gate;

static long factor;
PX_GLOBAL (factor);

static void wait_for (const char *path)
{
    while (access (path, F_OK) != 0)
        usleep (PAUSE_US);
}

static long read_factor (gate of)
{
    if (factor == 1 && mkdir (of.started, 0700) == 0)
        wait_for (of.go);
    return factor;
}
PX_FUNCTION (read_factor, gate, long)

static px_err delegate (px_task *task, const void *input, size_t input_size)
{
    long found;
    PX_TRY (PX_MAP (task, read_factor, (const gate *)input, 1, &found));
    return px_task_return (task, &found, sizeof found);
}
PX_TASK (delegate)

static uint64_t count_sent (px_peer *peer)
{
    px_stats stats = {.size = sizeof stats};
    px_peer_stats (peer, &stats);
    return stats.subtasks_sent;
}

static int run (px_peer *peer, int argc, char **argv)
{
    gate paths = {0};
    px_job *first, *second;
    px_outcome outcome;
    snprintf (paths.started, PATH_SIZE, "%s/started", argv[1]);
    snprintf (paths.go, PATH_SIZE, "%s/go", argv[1]);
    factor = 1;
    PX_TRY (px_job_submit (peer, "sweep.delegate", &paths, sizeof paths, NULL, &first));
    wait_for (paths.started);
    px_job_cancel (first);
    PX_TRY (px_job_wait (first, PX_FOREVER, &outcome));
    px_job_free (&first);

    /* The subtask is sent a second time only after the worker has handed it back. */
    const uint64_t n_sent = count_sent (peer);
    factor = 2;
    PX_TRY (px_job_submit (peer, "sweep.delegate", &paths, sizeof paths, NULL, &second));
    while (count_sent (peer) < n_sent + 2 && px_job_wait (second, 0, &outcome) != PX_OK)
        usleep (PAUSE_US);
    mkdir (paths.go, 0700);
    PX_TRY (px_job_wait (second, PX_FOREVER, &outcome));
    PX_TRY (outcome.code);
    printf ("%ld\n", *(const long *)outcome.bytes);
    px_job_free (&second);
    return 0;
}
PX_PROGRAM ("sweep", run)
