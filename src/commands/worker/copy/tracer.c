/* The tracer keeps signals from interrupting paused calls. The kernel lets any signal end the wait for the observer,
 * and a handler without SA_RESTART then turns a stat () into EINTR. So a process traces all threads of the command,
 * with stops only for signals and new threads, and has such a call repeated after the handler. To the command, the
 * signal has arrived just before the call. The tracer is no thread, since a wait for the command would then report
 * its stops.
 *
 * A call that waits by itself, as for a FIFO, must keep its EINTR. The observer has such a call restarted with stops at
 * its entry and its end, and marks the thread when it resumes the call. The mark lasts until the thread's next call.
 *
 * The command may trace a thread itself, as long as that thread handles no signal that could interrupt a call.
 *
 * A traced thread is also woken by signals that it ignores, as most programs do with SIGCHLD. The tracer hides that. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "base/wait.h"
#include "commands/worker/copy/request.h"
#include "commands/worker/copy/restarts.h"

enum {
    THREADS_MAX = 1 << 22,        /* the kernel's limit of thread ids */
    OBSERVER = STDIN_FILENO,      /* the socket, in the tracer */
    STOP_AT_CALL = SIGTRAP | 128, /* with PTRACE_O_TRACESYSGOOD */
    GET_CALL = 0x420e,            /* PTRACE_GET_SYSCALL_INFO, whose first byte may be */
    CALL_BEGINS = 1,
};
#define ANSWER_NS (5000 * PXI_MS) /* a thread in vfork () cannot stop */
#define SIGNAL(number) (UINT64_C (1) << ((number)-1))
/* The signals that cannot interrupt a call of a healthy program. The C library handles 32 and 33 with SA_RESTART. */
#define HARMLESS_SIGNALS                                                                           \
    (SIGNAL (SIGSEGV) | SIGNAL (SIGBUS) | SIGNAL (SIGFPE) | SIGNAL (SIGILL) | SIGNAL (SIGTRAP) |   \
     SIGNAL (SIGABRT) | SIGNAL (SIGXCPU) | SIGNAL (SIGXFSZ) | SIGNAL (32) | SIGNAL (33))

typedef enum thread_mark {
    RUNS_FREELY,
    IS_FOLLOWED, /* it stops at the entry and the end of its next call */
    MAY_WAIT,    /* the same, and the kernel has carried out its last call */
} thread_mark;

/* The memory that the observer shares with the tracer. Few of its pages are ever used. */
struct tracer_memory {
    atomic_bool has_failed;
    _Atomic uint8_t marks[THREADS_MAX]; /* a thread_mark for each id */
};

/* A request of the observer. The answer is an errno. */
typedef struct order {
    pid_t thread;
    enum { FOLLOW, RELEASE } action;
} order;

/* Return a number in the status of a thread; UINT64_MAX = it is not known. */
static uint64_t read_status (pid_t thread, const char *field, int base)
{
    char path[32], status[1 << 14];
    pxi_format (path, sizeof path, "/proc/%d/status", (int)thread);
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    const ssize_t size = fd < 0 ? 0 : pxi_file_read (fd, status, sizeof status - 1);
    pxi_descriptor_close (fd);
    status[size > 0 ? size : 0] = '\0';
    const char *found = strstr (status, field);
    return found ? strtoull (found + strlen (field), NULL, base) : UINT64_MAX;
}

static bool handles_any (pid_t thread, uint64_t signals)
{
    return read_status (thread, "\nSigCgt:", 16) & signals;
}

/* ---- in the tracer ---------------------------------------------------------------------------- */

/* SIGPIPE and SIGXFSZ do not interrupt a call. They come from one that cannot go on. */
static bool is_ignored (pid_t thread, int signal)
{
    if (signal == SIGPIPE || signal == SIGXFSZ || handles_any (thread, SIGNAL (signal)))
        return false;
    return signal == SIGCHLD || signal == SIGURG || signal == SIGWINCH ||
           read_status (thread, "\nSigIgn:", 16) & SIGNAL (signal);
}

/* Prepare the delivery of a signal. Return as restarts_repeat () does. */
static int deliver (tracer_memory *shared, pid_t thread, int signal, int *status)
{
    const stopped_call call = restarts_examine (thread);
    if (call.how == INTERRUPTED && calls_is_paused (call.number) &&
        shared->marks[thread] != MAY_WAIT &&
        (!restarts_need_handler || handles_any (thread, SIGNAL (signal))))
        return restarts_repeat (thread, signal, status);
    if (call.how > INTERRUPTED && is_ignored (thread, signal) &&
        !restarts_continue (thread, call.how))
        shared->has_failed = true;
    return signal;
}

/* Act on a report of waitpid (). Return the signal with which the thread is to be resumed, or as restarts_repeat (). */
static int take_report (tracer_memory *shared, pid_t thread, int *status)
{
    uint8_t moment = 0;
    _Atomic uint8_t *mark = &shared->marks[thread];
    const bool is_at_call = WIFSTOPPED (*status) && WSTOPSIG (*status) == STOP_AT_CALL;
    if (is_at_call)
        syscall (SYS_ptrace, GET_CALL, thread, sizeof moment, &moment);
    if (moment != CALL_BEGINS)
        restarts_update (thread);
    if (moment == CALL_BEGINS)
        *mark = IS_FOLLOWED;
    else if (!WIFSTOPPED (*status) || (is_at_call && *mark == IS_FOLLOWED))
        *mark = RUNS_FREELY;
    return !WIFSTOPPED (*status) || is_at_call || *status >> 16
               ? 0
               : deliver (shared, thread, WSTOPSIG (*status), status);
}

/* Resume a thread after a report of waitpid (), or release it. Return true if it is still traced. */
static bool resume (tracer_memory *shared, pid_t thread, int status, bool releases)
{
    int signal;
    while ((signal = take_report (shared, thread, &status)) < 0)
        continue;
    if (!WIFSTOPPED (status))
        return false;
    const bool is_suspended = status >> 16 == PTRACE_EVENT_STOP && WSTOPSIG (status) != SIGTRAP,
               is_writing = restarts_is_writing (thread);
    if (releases && !is_writing) {
        shared->marks[thread] = RUNS_FREELY;
        ptrace (PTRACE_DETACH, thread, NULL, (long)signal);
        return false;
    }
    ptrace (is_suspended                          ? PTRACE_LISTEN
            : is_writing || shared->marks[thread] ? PTRACE_SYSCALL
                                                  : PTRACE_CONT,
            thread, NULL, (long)signal);
    return true;
}

static void answer (int error)
{
    send (OBSERVER, &error, sizeof error, MSG_NOSIGNAL);
}

/* Return the thread that is to be released at its next stop, or 0. -1: the observer has ended. */
static pid_t take_order (tracer_memory *shared)
{
    order given;
    if (recv (OBSERVER, &given, sizeof given, 0) != sizeof given)
        return -1;
    const int error = ptrace (PTRACE_INTERRUPT, given.thread, NULL, NULL) != 0 ? errno : 0;
    if (!error && given.action == RELEASE)
        return given.thread;
    if (!error)
        shared->marks[given.thread] = IS_FOLLOWED;
    answer (error);
    return 0;
}

/* Serve until no thread is left, or the observer has ended. */
static void trace (tracer_memory *shared, int signals)
{
    struct signalfd_siginfo unused;
    struct pollfd all[] = {{.fd = signals, .events = POLLIN}, {.fd = OBSERVER, .events = POLLIN}};
    for (pid_t released = 0, thread; released >= 0;) {
        int status;
        while ((thread = waitpid (-1, &status, WNOHANG | __WALL)) > 0) {
            if (!resume (shared, thread, status, thread == released) && thread == released) {
                released = 0;
                answer (0);
            }
        }
        if (thread < 0 || poll (all, 2, -1) < 0 ||
            (all[0].revents && read (signals, &unused, sizeof unused) < 0))
            return;
        if (all[1].revents)
            released = take_order (shared);
    }
}

/* All signals are blocked. If the tracer dies, so does the command, which would otherwise run unprotected. */
static _Noreturn void become_tracer (tracer_memory *shared, pid_t command, int socket)
{
    const long options = PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACECLONE |
                         PTRACE_O_TRACESYSGOOD | PTRACE_O_EXITKILL;
    sigset_t stops;
    sigemptyset (&stops);
    sigaddset (&stops, SIGCHLD);
    signal (SIGCHLD, SIG_DFL);
    if (dup2 (socket, OBSERVER) < 0)
        _exit (EXIT_NOT_STARTED);
    pxi_close_from (OBSERVER + 1);
    prctl (PR_SET_NAME, "px_tracer");
    const int signals = signalfd (-1, &stops, 0);
    const int error = signals < 0 || ptrace (PTRACE_SEIZE, command, NULL, options) != 0 ? errno : 0;
    answer (error);
    if (!error)
        trace (shared, signals);
    _exit (0);
}

/* ---- in the observer -------------------------------------------------------------------------- */

/* Yama allows only ancestors as tracers, and the descendants of a process that the tracee names. */
void tracer_allow (void)
{
    prctl (PR_SET_PTRACER, getppid (), 0, 0, 0);
}

int tracer_start (tracer *made, pid_t command)
{
    sigset_t all, before;
    int ends[2], error = EIO;
    tracer_memory *shared = mmap (NULL, sizeof *shared, PROT_READ | PROT_WRITE,
                                  MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (shared == MAP_FAILED)
        return errno;
    *made = (tracer){.shared = shared, .socket = -1};
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    if ((made->pid = fork ()) == 0)
        become_tracer (shared, command, ends[1]);
    error = made->pid < 0 ? errno : error;
    madvise (shared, sizeof *shared, MADV_DONTFORK);
    made->socket = ends[0];
    close (ends[1]);
    while (made->pid > 0 && recv (made->socket, &error, sizeof error, 0) < 0 && errno == EINTR)
        continue;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return error;
}

void tracer_end (tracer *of)
{
    if (!of->shared)
        return;
    if (of->pid > 0)
        kill (of->pid, SIGKILL);
    while (of->pid > 0 && waitpid (of->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    pxi_descriptor_close (of->socket);
    munmap (of->shared, sizeof *of->shared);
    *of = (tracer){0};
}

/* Return the tracer's answer. ESRCH: it does not trace the thread. */
static int give_order (tracer *to, order given)
{
    int error = ESRCH;
    struct pollfd answered = {.fd = to->socket, .events = POLLIN};
    const uint64_t until_ns = given.action == RELEASE ? pxi_clock_ns () + ANSWER_NS : UINT64_MAX;
    send (to->socket, &given, sizeof given, MSG_NOSIGNAL);
    while (pxi_poll_until (&answered, 1, until_ns) <= 0) {
        if (pxi_clock_ns () >= until_ns)
            return ETIMEDOUT;
    }
    recv (to->socket, &error, sizeof error, MSG_DONTWAIT);
    return error;
}

bool tracer_lets_wait (tracer *of, pid_t thread)
{
    uint8_t expected = IS_FOLLOWED;
    return atomic_compare_exchange_strong (&of->shared->marks[thread], &expected, MAY_WAIT) ||
           give_order (of, (order){thread, FOLLOW}) != 0;
}

bool tracer_release (tracer *of, pid_t thread)
{
    if (kill (thread, 0) != 0 && errno == ESRCH)
        return true;
    of->has_released = true;
    return give_order (of, (order){thread, RELEASE}) != ETIMEDOUT &&
           !handles_any (thread, ~HARMLESS_SIGNALS);
}

bool tracer_allows_handler (const tracer *of, pid_t thread, uint64_t signal)
{
    return !of->has_released || signal - 1 >= 64 || SIGNAL (signal) & HARMLESS_SIGNALS ||
           read_status (thread, "\nTracerPid:", 10) == (uint64_t)of->pid;
}

bool tracer_has_failed (const tracer *of)
{
    return of->shared && of->shared->has_failed;
}
