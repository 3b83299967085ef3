#include "commands/cc/foreground.h"

#include <errno.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "commands/protocol/protocol.h"
#include "cli/output.h"

static volatile pid_t started;

void foreground_become (const char *const *words)
{
    execvp (words[0], (char *const *)(uintptr_t)words);
    int error = errno;
    output_complain (words[0], strerror (error));
    _exit (error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED);
}

/* The terminal has sent Ctrl-C to the child, too. */
static void pass_on (int number, siginfo_t *about, void *context)
{
    int error = errno;
    if (started && (about->si_code != SI_KERNEL || number == SIGHUP))
        kill (started, number);
    errno = error;
}

int foreground_start (pxi_child *child, const char *const *words, const int outputs[2])
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};
    const struct sigaction passing = {.sa_sigaction = pass_on, .sa_flags = SA_SIGINFO | SA_RESTART};
    const pid_t own = getpid ();
    sigset_t all, before;
    sigfillset (&all);
    sigprocmask (SIG_SETMASK, &all, &before);
    const pid_t pid = fork ();
    if (!pid) {
        if (prctl (PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid () != own)
            _exit (EXIT_NOT_STARTED);
        for (int i = 0; i < 2; i++) {
            if (outputs[i] >= 0)
                dup2 (outputs[i], STDOUT_FILENO + i);
        }
        sigprocmask (SIG_SETMASK, &before, NULL);
        foreground_become (words);
    }
    const int error = pid < 0 ? errno : pxi_child_adopt (child, pid);
    started = error ? 0 : pid;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers && !error; i++)
        sigaction (numbers[i], &passing, NULL);
    sigprocmask (SIG_SETMASK, &before, NULL);
    return error;
}

/* A second core file would replace that of the child. */
void foreground_end (const pxi_child_death *death)
{
    sigset_t none;
    started = 0;
    if (!death->signal)
        return;
    prctl (PR_SET_DUMPABLE, 0);
    signal (death->signal, SIG_DFL);
    sigemptyset (&none);
    sigprocmask (SIG_SETMASK, &none, NULL);
    raise (death->signal);
}
