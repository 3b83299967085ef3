/* Children: how their deaths are told, also where the host program waits for them first. */
#include <criterion/criterion.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include "base/child.h"
#include "base/compat.h"
#include "emulated.h"

TestSuite (children, .timeout = 20);

/* Linked with --wrap for these calls. */
int __real_pxi_pidfd_open (pid_t pid);
int __wrap_pxi_pidfd_open (pid_t pid);
int __real_pxi_pidfd_signal (int fd, int signal);
int __wrap_pxi_pidfd_signal (int fd, int signal);
int __real_waitid (idtype_t kind, id_t id, siginfo_t *info, int how);
int __wrap_waitid (idtype_t kind, id_t id, siginfo_t *info, int how);
int __real_kill (pid_t pid, int signal);
int __wrap_kill (pid_t pid, int signal);
static int refusal, refusal_to_signal, refusal_to_wait, refusal_to_kill;

int __wrap_pxi_pidfd_signal (int fd, int signal)
{
    errno = refusal_to_signal;
    return refusal_to_signal ? -1 : __real_pxi_pidfd_signal (fd, signal);
}

int __wrap_waitid (idtype_t kind, id_t id, siginfo_t *info, int how)
{
    errno = refusal_to_wait;
    return refusal_to_wait && kind == PXI_P_PIDFD ? -1 : __real_waitid (kind, id, info, how);
}

int __wrap_kill (pid_t pid, int signal)
{
    errno = refusal_to_kill;
    return refusal_to_kill ? -1 : __real_kill (pid, signal);
}

int __wrap_pxi_pidfd_open (pid_t pid)
{
    errno = refusal;
    return refusal ? -1 : __real_pxi_pidfd_open (pid);
}

static pxi_child start (const char *script)
{
    const char *const arguments[] = {"sh", "-c", script, NULL};
    const pxi_child_plan plan = {.program = "/bin/sh", .arguments = arguments};
    pxi_child child;
    cr_assert_eq (pxi_child_start (&child, &plan), 0);
    return child;
}

static pxi_child_death death_of (pxi_child *child)
{
    pxi_child_death death = {0};
    struct pollfd died = {.fd = child->fd, .events = POLLIN};
    do
        cr_assert_eq (poll (&died, 1, -1), 1);
    while (!pxi_child_reap (child, &death));
    pxi_child_signal (child, SIGKILL); /* nobody is hit */
    pxi_child_close (child);
    cr_assert_eq (child->pid, 0);
    cr_assert_lt (child->fd, 0);
    return death;
}

static void say_what_they_died_of (void)
{
    const struct {
        const char *script, *text;
        int code;
    } cases[] = {
        {"exit 0", "exit code 0", 0}, {"exit 3", "exit code 3", 3}, {"kill -9 $$", "signal 9", -1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        pxi_child child = start (cases[i].script);
        pxi_child_death death = death_of (&child);
        cr_assert_str_eq (death.text, cases[i].text);
        cr_assert_eq (death.code, cases[i].code);
    }
}

static void are_not_reaped_alive (void)
{
    pxi_child child = start ("exec sleep 1000");
    pxi_child_death death;
    cr_assert_not (pxi_child_reap (&child, &death));
    pxi_child_end (&child);
    cr_assert_eq (child.pid, 0);
    cr_assert_eq (waitpid (-1, NULL, 0), -1);
    cr_assert_eq (errno, ECHILD, "nothing is left of it");
}

static void may_be_reaped_by_others (void)
{
    pxi_child child = start ("exit 3");
    cr_assert_eq (waitpid (-1, NULL, 0), child.pid);
    pxi_child_death death = death_of (&child);
    cr_assert_str_eq (death.text, "an unknown cause");
    cr_assert_eq (death.code, -1);
}

/* Many of them: some are gone before they can be watched. */
static void may_die_unseen (void)
{
    signal (SIGCHLD, SIG_IGN);
    for (int i = 0; i < 50; i++) {
        pxi_child child = start ("exit 3");
        const pxi_child_death death = death_of (&child);
        cr_assert_str_eq (death.text, "an unknown cause");
        child = start ("exec sleep 1000");
        pxi_child_end (&child);
        cr_assert_eq (child.pid, 0);
    }
}

/* With pidfds; where they are refused, by an older container and by Linux before 5.3; where they are refused for
 * signals, by --confine; and where they cannot be waited for, in Linux 5.3. */
static void in_each_way (void (*test) (void))
{
    static const struct {
        int open, signal, wait;
    } refusals[] = {{0, 0, 0}, {EPERM, 0, 0}, {ENOSYS, 0, 0}, {0, EPERM, 0}, {0, 0, EINVAL}};
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        refusal = refusals[i].open;
        refusal_to_signal = refusals[i].signal;
        refusal_to_wait = refusals[i].wait;
        test ();
    }
}

Test (children, say_what_they_died_of)
{
    in_each_way (say_what_they_died_of);
}

Test (children, are_not_reaped_alive)
{
    in_each_way (are_not_reaped_alive);
}

Test (children, that_nobody_may_kill_are_not_waited_for)
{
    pxi_child child = start ("exec sleep 1000");
    pid_t pid = child.pid;
    refusal_to_signal = refusal_to_kill = EPERM;
    pxi_child_end (&child);
    cr_assert_eq (child.pid, 0);
    __real_kill (pid, SIGKILL);
    cr_assert_eq (waitpid (pid, NULL, 0), pid, "it has lived on");
}

Test (children, that_somebody_else_has_reaped_are_dead_all_the_same)
{
    in_each_way (may_be_reaped_by_others);
}

Test (children, of_a_program_that_ignores_their_deaths_are_dead_all_the_same)
{
    in_each_way (may_die_unseen);
}

Test (children, that_cannot_be_started_are_none)
{
    skip_if_emulated ();
    const char *const arguments[] = {"nothing", NULL};
    const pxi_child_plan plan = {.program = "/nowhere/nothing", .arguments = arguments};
    pxi_child child = PXI_CHILD_NONE;
    cr_assert_eq (pxi_child_start (&child, &plan), ENOENT);
    cr_assert_eq (child.pid, 0);
}
