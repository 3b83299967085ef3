/* A handler may neither lock nor allocate, so the number is written by hand. peerd has a copy of this file: the
 * library does not show these functions. */
#include "api/fault.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <peerexec/task.h>

static void say (const char *text)
{
    ssize_t written = write (STDERR_FILENO, text, strlen (text));
    (void)written;
}

void pxi_fault_tell (const void *address, const char *option)
{
    char name[PX_TASK_NAME_SIZE], number[24];
    size_t kib = px_stack_overflow (address, name) / 1024;
    if (!kib)
        return;
    bool whole = kib % 1024 == 0;
    char *digit = number + sizeof number - 1;
    *digit = '\0';
    for (size_t left = whole ? kib / 1024 : kib; left; left /= 10)
        *--digit = (char)('0' + left % 10);
    say ("stack overflow in ");
    say (name);
    say (": it needs over ");
    say (digit);
    say (whole ? " MiB; raise " : " KiB; raise ");
    say (option);
    say ("\n");
}

void pxi_fault_catch (pxi_fault_fn *handler)
{
    struct sigaction old, action = {.sa_sigaction = handler};
    action.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESETHAND;
    if (handler && sigaction (SIGSEGV, NULL, &old) == 0 && !(old.sa_flags & SA_SIGINFO) &&
        old.sa_handler == SIG_DFL)
        sigaction (SIGSEGV, &action, NULL);
}

void pxi_fault_leave (pxi_fault_fn *handler)
{
    struct sigaction now;
    static const uint64_t none[4] = {0}; /* the kernel's struct */
    if (handler && sigaction (SIGSEGV, NULL, &now) == 0 && (now.sa_flags & SA_SIGINFO) &&
        now.sa_sigaction == handler)
        /* the C library's sigaction () would leave a flag of its own behind */
        syscall (SYS_rt_sigaction, SIGSEGV, none, NULL, sizeof *none);
}
