/* Starts and ends the program of a slot. Programs end with their job: the executor then ends all processes that its
 * tasks have started (libexec/reaper.c). */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "commands/worker/gate.h"
#include "commands/worker/launch.h"
#include "commands/worker/server/state.h"
#include "commands/worker/watch.h"

#define GRACE_NS UINT64_C (200000000) /* for a program to exit that has closed its output */

worker_slot server_slots[RUN_SLOTS_MAX];

/* With SIGPIPE blocked, write () reports a program that has exited. */
bool program_open_slot (worker_slot *of)
{
    sigset_t pipes;
    sigemptyset (&pipes);
    sigaddset (&pipes, SIGPIPE);
    pthread_sigmask (SIG_BLOCK, &pipes, NULL);
    if (of->errors)
        return true;
    int errors = pxi_child_fd (pxi_descriptor_memory ("errors"));
    if (errors < 0)
        return false;
    of->errors = errors;
    return true;
}

void program_report (const worker_slot *in, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    vdprintf (in->errors, format, arguments);
    va_end (arguments);
}

/* Close two files, if they are open. errno stays. */
static void close_both (const int fds[2])
{
    pxi_descriptor_close (fds[0]);
    pxi_descriptor_close (fds[1]);
}

static bool open_pipes (int ours[2], int theirs[2])
{
    int input[2] = {-1, -1}, output[2] = {-1, -1};
    bool is_open = pipe2 (input, O_CLOEXEC) == 0 && pipe2 (output, O_CLOEXEC) == 0;
    ours[INPUT] = input[1];
    ours[OUTPUT] = output[0];
    theirs[INPUT] = pxi_child_fd (input[0]);
    theirs[OUTPUT] = pxi_child_fd (output[1]);
    if (is_open && theirs[INPUT] >= 0 && theirs[OUTPUT] >= 0 &&
        fcntl (ours[INPUT], F_SETFL, O_NONBLOCK) == 0 &&
        fcntl (ours[OUTPUT], F_SETFL, O_NONBLOCK) == 0)
        return true;
    close_both (ours);
    close_both (theirs);
    return false;
}

/* Have epoll list the ends in the order in which they become ready. -1: no memory. */
static int open_order (const int ours[2])
{
    int order = epoll_create1 (EPOLL_CLOEXEC);
    struct epoll_event written = {.events = EPOLLIN | EPOLLET, .data.u32 = OUTPUT},
                       read = {.events = EPOLLOUT | EPOLLET, .data.u32 = INPUT};
    if (order >= 0 && (epoll_ctl (order, EPOLL_CTL_ADD, ours[OUTPUT], &written) != 0 ||
                       epoll_ctl (order, EPOLL_CTL_ADD, ours[INPUT], &read) != 0))
        return pxi_descriptor_close (order);
    return order;
}

/* Start a program in a slot. Return 0 or an errno. */
static int start (worker_slot *in, char *const *words, work *of)
{
    int theirs[2];
    program *started = calloc (1, sizeof *started);
    if (!started || !drain_open (&in->drain, &in->errors, 1) ||
        !open_pipes (started->pipes, theirs)) {
        of->error = errno;
        drain_close (&in->drain);
        free (started);
        return of->result.is_like_here ? of->error : LAUNCH_HOST_FAULT;
    }
    const int streams[] = {theirs[INPUT], theirs[OUTPUT], in->drain.to[0]};
    snprintf (started->name, sizeof started->name, "%s", words[0]);
    int error = launch_start (&started->child, of, words, streams);
    close_both (theirs);
    drain_begin (&in->drain);
    if (!error) {
        started->order = open_order (started->pipes);
        started->is_wide = true;
        in->program = started;
        return 0;
    }
    drain_close (&in->drain);
    close_both (started->pipes);
    free (started);
    return error;
}

int program_prepare (const exchange *of)
{
    worker_slot *in = of->slot;
    if (in->program)
        return 0;
    char **words = work_words (of->work);
    int error = words && words[0] ? start (in, words, of->work) : ENOMEM;
    if (error > 0)
        program_report (in, "%s: %s\n", words && words[0] ? words[0] : "--persistent",
                        strerror (error));
    free (words);
    return error;
}

/* Return whether the program has ended within GRACE_NS. */
static bool ends_soon (work *by, const program *ended)
{
    uint64_t until_ns = pxi_clock_ns () + GRACE_NS;
    struct pollfd dies = {.fd = ended->child.fd, .events = POLLIN};
    while (!pxi_child_has_died (&ended->child)) {
        if (pxi_clock_ns () >= until_ns)
            return false;
        watch_poll (by, &dies, 1, until_ns);
    }
    return true;
}

void program_end (const exchange *of, bool by_itself, pxi_child_death *death)
{
    program *ended = of->slot->program;
    drain *own = of->work->drain;
    of->work->drain = &of->slot->drain; /* which may be that of another slot */
    of->slot->program = NULL;
    of->slot->has_suspended = of->slot->is_idle = false;
    gate_forget_worker ((uint32_t)(of->slot - server_slots) + 1);
    close_both (ended->pipes);
    pxi_descriptor_close (ended->order);
    bool has_ended = by_itself && ends_soon (of->work, ended);
    const command_ending at_once = {0};
    launch_end (of->work, &ended->child, has_ended ? &at_once : &of->work->plan->ending, death);
    drain_close (&of->slot->drain);
    of->work->drain = own;
    free (ended);
}

driven_restart program_explain_discard (const work *of)
{
    return of->is_unwanted || px_task_cancelled (of->task) ? DRIVEN_RESTART_UNWANTED
                                                           : DRIVEN_RESTART_FILES;
}

void program_discard (work *from, worker_slot *in)
{
    pxi_child_death death;
    if (in->program)
        in->restart = program_explain_discard (from);
    if (in->root)
        vroot_abort (in->root, ABORT_CHANGED, "/");
    if (copy_is_observed (in->copy))
        copy_abort (in->copy, ABORT_CHANGED, "/");
    if (in->program)
        program_end (&(exchange){.work = from, .slot = in}, true, &death);
    vroot_free (&in->root);
    from->root = NULL;
    copy_free (&in->copy);
    from->copy = NULL;
}
