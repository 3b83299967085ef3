/* Suspends whole programs of this job when the peer asks for it (pxi_suspension in agent/process/verdict.h).
 * Their tasks go on, so they still answer the submitter and notice a cancellation. */
#include <pthread.h>
#include <signal.h>

#include "agent/process/verdict.h"
#include "base/clock.h"
#include "base/descendants.h"
#include "commands/worker/wait.h"
#include "commands/worker/work.h"

/* The last ones are suspended. The widest come first, as the core assumes, and among equals the oldest. */
static pxi_list running = {&running, &running};
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static pxi_suspension *shared (void)
{
    return px_exec_suspension ? px_exec_suspension () : NULL;
}

/* The group has processes whose parent has ended. The descendants have those that have left the group. */
static void set_stopped (work *of, bool stops)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (of->suspension.since_ns)
        of->suspension.total_ns += now_ns - of->suspension.since_ns;
    if (stops != (of->suspension.since_ns != 0)) {
        kill (-of->suspension.pid, stops ? SIGSTOP : SIGCONT);
        pxi_descendants_signal (of->suspension.pid, stops ? SIGSTOP : SIGCONT);
    }
    of->suspension.since_ns = stops ? now_ns : 0;
}

/* After a change of the list, other programs may be the youngest. The lock is held. */
static void wake_running (void)
{
    if (!shared ()->n_tasks)
        return;
    PXI_LIST_EACH_OF (const work, one, suspension.in_running, &running)
        px_task_wake (one->task);
}

void suspend_watch (work *of, pid_t pid)
{
    suspend_unwatch (of);
    of->suspension.total_ns = 0;
    if (!shared () || pid <= 0)
        return;
    shared ()->is_handled = 1;
    of->suspension.pid = pid;
    pthread_mutex_lock (&lock);
    work *narrower = of->n_granted < 2 ? NULL
                                       : PXI_LIST_FIND (work, one, suspension.in_running, &running,
                                                        one->n_granted < of->n_granted);
    pxi_list_add_last (narrower ? &narrower->suspension.in_running : &running,
                       &of->suspension.in_running);
    wake_running ();
    pthread_mutex_unlock (&lock);
}

void suspend_look (work *of)
{
    if (!of->suspension.pid)
        return;
    uint32_t n_younger = 0, n_wanted = shared ()->n_tasks;
    if (!n_wanted && !of->suspension.since_ns)
        return;
    pthread_mutex_lock (&lock);
    for (const pxi_list *at = of->suspension.in_running.next; at != &running; at = at->next)
        n_younger++;
    pthread_mutex_unlock (&lock);
    set_stopped (of, n_younger < n_wanted);
}

void suspend_unwatch (work *of)
{
    if (!of->suspension.pid)
        return;
    set_stopped (of, false);
    pthread_mutex_lock (&lock);
    pxi_list_remove (&of->suspension.in_running);
    wake_running ();
    pthread_mutex_unlock (&lock);
    of->suspension.pid = 0;
}
