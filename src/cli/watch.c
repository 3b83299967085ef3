/* A thread waits for the signals: a handler could neither print nor cancel. */
#include "cli/watch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "cli/say.h"

enum { EXIT_CANCELLED = 130 };

static void *wait_for_signals (void *argument)
{
    watch_t *watch = argument;
    for (;;) {
        int number;
        if (sigwait (&watch->set, &number) != 0 || atomic_load (&watch->over))
            return NULL;
        if (atomic_exchange (&watch->stopped, true))
            _exit (EXIT_CANCELLED); /* what this process started ends with it */
        eventfd_write (watch->stopped_fd, 1);
        say ("\n%s", watch->says);
        pthread_mutex_lock (&watch->lock);
        if (watch->job)
            px_job_cancel (watch->job);
        pthread_mutex_unlock (&watch->lock);
    }
}

void watch_block (watch_t *watch, const char *says)
{
    watch->says = says;
    sigemptyset (&watch->set);
    sigaddset (&watch->set, SIGINT);
    sigaddset (&watch->set, SIGTERM);
    pthread_sigmask (SIG_BLOCK, &watch->set, NULL);
}

bool watch_begin (watch_t *watch)
{
    pthread_mutex_init (&watch->lock, NULL);
    if ((watch->stopped_fd = eventfd (0, EFD_CLOEXEC)) < 0)
        return false;
    errno = pthread_create (&watch->thread, NULL, wait_for_signals, watch);
    return errno == 0;
}

void watch_job (watch_t *watch, px_job *job)
{
    pthread_mutex_lock (&watch->lock);
    watch->job = job;
    if (job && atomic_load (&watch->stopped))
        px_job_cancel (job);
    pthread_mutex_unlock (&watch->lock);
}

void watch_end (watch_t *watch)
{
    atomic_store (&watch->over, true);
    pthread_kill (watch->thread, SIGTERM);
    pthread_join (watch->thread, NULL);
    close (watch->stopped_fd);
}

#define PAUSE_NS UINT64_C (200000000)

static void print (px_job *job)
{
    px_job_progress progress = {.size = sizeof progress};
    if (px_job_progress_read (job, &progress) != PX_OK)
        return;
    fprintf (stderr,
             "\r%" PRIu64 "/%" PRIu64 " subtasks done, %" PRIu64 " peers working, %" PRIu64
             " retried \033[K",
             progress.subtasks_done, progress.subtasks_known, progress.peers_working,
             progress.redone);
}

px_err progress_wait (px_job *job, uint64_t deadline_ns, bool shown, px_outcome *outcome)
{
    px_err err = PX_ETIMEOUT;
    for (uint64_t next_ns = 0; err == PX_ETIMEOUT && next_ns < deadline_ns;) {
        next_ns = shown ? px_deadline_ns (PAUSE_NS) : deadline_ns;
        err = px_job_wait (job, next_ns < deadline_ns ? next_ns : deadline_ns, outcome);
        if (shown && err == PX_ETIMEOUT)
            print (job);
    }
    if (shown)
        fprintf (stderr, "\r\033[K");
    return err;
}
