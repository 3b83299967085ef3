#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench.h"

bool child_run (const bench_t *bench, bool (*work) (const bench_t *bench, const void *context),
                const void *context, void *answer, size_t size)
{
    int ends[2];
    if (pipe (ends) != 0)
        return complain (bench, "pipe", strerror (errno));
    pid_t pid = fork ();
    if (pid == 0) {
        prctl (PR_SET_PDEATHSIG, SIGKILL);
        dup2 (ends[1], STDOUT_FILENO);
        close (ends[0]);
        close (ends[1]);
        _exit (work (bench, context) ? EXIT_DONE : EXIT_SHORT);
    }
    close (ends[1]);
    bool fine = pid > 0 && read (ends[0], answer, size) == (ssize_t)size;
    close (ends[0]);
    if (pid > 0)
        waitpid (pid, NULL, 0);
    return fine;
}

static bool become (const bench_t *bench, const void *words)
{
    (void)bench;
    execv (*(char *const *)words, (char *const *)words);
    return false;
}

bool program_run (const bench_t *bench, const char *const *words, void *answer, size_t size)
{
    return child_run (bench, become, words, answer, size);
}
