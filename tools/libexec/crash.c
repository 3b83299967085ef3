/* The handler notes the current run and task in the page that the peer shares, whether the task has overflowed its
 * stack, and its backtrace. Then it lets the signal take the process. An exit () in a task is told in the same way.
 * Threads that run tasks have an alternate signal stack, since a task that eats its stack leaves none to handle its own
 * signal on.
 *
 * A backtrace of a damaged process may crash or hang in turn. The process then ends by the first signal, and the peer
 * reports what was written so far. */
#include "libexec/crash.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libexec/backtrace.h"

enum { BACKTRACE_S = 3 }; /* for each step of a backtrace */

/* A signal handler has no context of its own. All but `signal` are set once, before any thread. */
static struct {
    const library_functions *library;
    px_executor_page *page;
    pxi_verdict *verdict;
    pid_t process;      /* this one: a child that a task has forked has the same handlers */
    _Atomic int signal; /* of the first crash; 0 = there was none */
} own;

/* In another thread the library would allocate memory to answer, which a signal handler must not do. */
static _Thread_local bool runs_tasks;
static _Thread_local bool has_crashed;

void crash_thread_begin (void)
{
    runs_tasks = true;
}

/* `fault` is the address of a memory fault; NULL = something else ends the process. */
static void note_crash (const void *fault)
{
    uint64_t run;
    uint32_t task;
    px_executor_page *page = own.page;
    if (!runs_tasks || getpid () != own.process || !own.library->current (&run, &task) ||
        __atomic_exchange_n (&page->claimed, 1, __ATOMIC_SEQ_CST))
        return;
    page->run = run;
    page->task = task;
    page->reserved = (uint32_t)(own.library->stack_overflow (fault, NULL) / 1024);
    own.verdict->fault = page->reserved ? 0 : (uintptr_t)fault;
    own.verdict->item = own.library->item ();
    page->known = 1;
}

static void note_exit (void)
{
    note_crash (NULL);
}

/* Compilers end a program on purpose by an instruction that no processor knows: ud2, or ud1 with any operands. */
static bool is_trap (const uint8_t *code)
{
    code += *code == 0x67;
    return code[0] == 0x0f && (code[1] == 0x0b || code[1] == 0xb9);
}

static void unblock (int number)
{
    sigset_t one;
    sigemptyset (&one);
    sigaddset (&one, number);
    pthread_sigmask (SIG_UNBLOCK, &one, NULL);
}

static void die_by (int number)
{
    signal (number, SIG_DFL);
    unblock (number);
    raise (number);
}

static void give_up (int number)
{
    die_by (own.signal);
}

/* Demangling needs malloc (), whose lock the crashed thread may hold, so the mangled names are written first. */
static void note_backtrace (void *context)
{
    static backtrace_frames frames;
    static char demangled[PXI_BACKTRACE_SIZE];
    const void *library = (const void *)(uintptr_t)own.library->current;
    signal (SIGALRM, give_up);
    unblock (SIGALRM);
    alarm (BACKTRACE_S);
    backtrace_collect (context, &frames);
    backtrace_print (&frames, library, false, pxi_verdict_backtrace (own.page), PXI_BACKTRACE_SIZE);
    alarm (BACKTRACE_S);
    backtrace_print (&frames, library, true, demangled, sizeof demangled);
    memcpy (pxi_verdict_backtrace (own.page), demangled, sizeof demangled);
}

/* A signal that another process has sent is nobody's fault in here. Other threads that crash wait for the first. */
static void on_crash (int signal, siginfo_t *info, void *context)
{
    int first = 0;
    if (getpid () != own.process || (info->si_code <= 0 && info->si_pid != own.process)) {
        die_by (signal);
        return;
    }
    if (!atomic_compare_exchange_strong (&own.signal, &first, signal)) {
        while (!has_crashed)
            pause ();
        die_by (first);
    }
    has_crashed = true;
    note_crash (signal == SIGSEGV || signal == SIGBUS ? info->si_addr : NULL);
    if (signal == SIGILL && info->si_code > 0)
        own.verdict->newer_code = !is_trap (info->si_addr);
    note_backtrace (context);
    die_by (signal);
}

static void on_time (int signal, siginfo_t *info, void *context)
{
    if (info->si_pid != getpid () || getpid () != own.process)
        return;
    note_crash (NULL);
    own.verdict->limit = PXI_LIMIT_TIME;
    raise (SIGKILL);
}

static bool catch (int signal, void (*handler) (int, siginfo_t *, void *), int flags)
{
    const struct sigaction action = {.sa_sigaction = handler,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK | flags};
    return sigaction (signal, &action, NULL) == 0;
}

bool crash_catch (const library_functions *library, px_executor_page *page)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS};
    own.library = library;
    own.page = page;
    own.verdict = (void *)((char *)page + PXI_VERDICT_OFFSET);
    own.process = getpid ();
    backtrace_prepare ();
    bool caught = catch (CRASH_TIME_SIGNAL, on_time, SA_RESTART);
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
        caught = catch (signals[i], on_crash, SA_NODEFER) && caught;
    return caught && atexit (note_exit) == 0;
}
