/* A job inside an application's own event loop, without a thread for it. The loop is epoll's; those of libuv
 * (uv_poll_init), GLib (g_unix_fd_add) and Qt (QSocketNotifier) take the same descriptor. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

static long count_primes (long below)
{
    long n = 0;
    for (long candidate = 2, divisor; candidate < below; candidate++) {
        for (divisor = 2; divisor * divisor <= candidate && candidate % divisor;)
            divisor++;
        n += divisor * divisor > candidate;
    }
    return n;
}
PX_FUNCTION (count_primes, long, long)

/* The root tells each count as soon as it has it. */
static px_err counts (px_task *task, const void *input, size_t size)
{
    for (long below = 10, n; below <= 100000; below *= 10) {
        PX_TRY (PX_MAP (task, count_primes, &below, 1, &n));
        PX_TRY (px_task_tell (task, &n, sizeof n));
    }
    return PX_OK;
}
PX_TASK (counts)

/* Take all that the job has for now. Return whether it goes on. */
static int on_readable (px_job *job)
{
    const void *bytes;
    size_t size;
    px_outcome outcome;
    px_job_wait (job, 0, &outcome); /* shows what tasks have printed */
    px_err err;
    while ((err = px_job_hear (job, 0, &bytes, &size)) == PX_OK)
        printf ("%ld ", *(const long *)bytes);
    return err == PX_ETIMEOUT;
}

static int run (px_peer *peer, int argc, char **argv)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job;
    px_outcome outcome;
    int fd, loop = epoll_create1 (EPOLL_CLOEXEC);
    options.talks = 1;
    PX_TRY (px_job_submit (peer, "loop.counts", NULL, 0, &options, &job));
    PX_TRY (px_job_fd (job, &fd));
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = job};
    if (epoll_ctl (loop, EPOLL_CTL_ADD, fd, &event) != 0)
        return 1;
    while (epoll_wait (loop, &event, 1, -1) < 1 || on_readable (event.data.ptr))
        continue; /* an application handles its other descriptors here */
    close (loop);
    PX_TRY (px_job_wait (job, 0, &outcome));
    px_err code = outcome.code;
    printf ("%s\n", code == PX_OK ? "done" : px_err_text (code));
    px_job_free (&job);
    return code != PX_OK;
}
PX_PROGRAM ("loop", run)
