/* posix_spawn () can give a child neither its own umask nor its own limits. So the child of vfork () sets them. It
 * shares this thread's memory until it has become the program, and makes nothing but system calls. */
#include "commands/worker/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "commands/worker/setup.h"
#include "commands/worker/unpack.h"

enum { LOOK_MS = 10 /* between two looks at a group that is to end */ };

typedef struct launch {
    const work *of;
    const char *program;
    char *const *words;
    const int *streams;
    char **environment;
    char *workdir;                      /* NULL = none */
    char pwd[sizeof "PWD=" + PATH_MAX]; /* in the environment, if there is a workdir */
    volatile int error;                 /* of the child */
    volatile bool lacks_workdir;        /* that error is about the workdir */
} launch;

/* Do what mkdir -p and cd do. */
static bool enter_workdir (launch *plan)
{
    char *path = plan->workdir;
    bool is_inside = !*path || chdir (path) == 0;
    for (char *end = path; !is_inside && *end;) {
        end = strchrnul (end + 1, '/');
        char kept = *end;
        *end = '\0';
        bool exists = mkdir (path, 0777) == 0 || errno == EEXIST;
        *end = kept;
        if (!exists)
            return false;
    }
    return (is_inside || chdir (path) == 0) &&
           syscall (SYS_getcwd, plan->pwd + strlen ("PWD="), PATH_MAX) > 0;
}

static bool prepare (launch *plan)
{
    const setup *from = plan->of->setup;
    const char *folder = plan->of->place.folder;
    int input = plan->streams[0] < 0 ? open ("/dev/null", O_RDONLY) : plan->streams[0];
    if (setpgid (0, 0) != 0 || input < 0 || dup2 (input, STDIN_FILENO) < 0 ||
        dup2 (plan->streams[1], STDOUT_FILENO) < 0 || dup2 (plan->streams[2], STDERR_FILENO) < 0 ||
        !view_enter (&plan->of->view) || (*folder && chdir (folder) != 0))
        return false;
    if (close_range (STDERR_FILENO + 1, ~0U, 0) != 0 && plan->streams[0] < 0 &&
        input > STDERR_FILENO)
        close (input); /* all others of ours close with the start */
    umask ((mode_t)plan->of->place.from.umask);
    plan->lacks_workdir = plan->workdir && !enter_workdir (plan);
    if (plan->lacks_workdir)
        return false;
    if (plan->of->plan->nice) /* fails only if the executor is even nicer */
        setpriority (PRIO_PROCESS, 0, (int)plan->of->plan->nice);
    for (int i = 0; i < PLACE_LIMITS; i++)
        setrlimit (place_resources[i], &from->limits[i]);
    for (int number = 1; number < SIGRTMIN; number++) {
        if (sigismember (&from->ignored, number) == 1)
            signal (number, SIG_DFL);
    }
    return true;
}

__attribute__ ((noinline)) static _Noreturn void become (launch *plan)
{
    sigset_t none;
    sigemptyset (&none);
    if (prepare (plan) && sigprocmask (SIG_SETMASK, &none, NULL) == 0)
        execve (plan->program, plan->words, plan->environment);
    plan->error = errno;
    _exit (EXIT_NOT_STARTED);
}

static int start (pxi_child *child, launch *plan)
{
    sigset_t all, before;
    sigfillset (&all);
    plan->error = 0;
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pid_t pid = vfork ();
    if (pid == 0)
        become (plan);
    int error = pid < 0 ? errno : plan->error;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    if (pid > 0 && error)
        waitpid (pid, NULL, 0);
    return error ? error : pxi_child_adopt (child, pid);
}

/* Start a shell with these words in front of the arguments of the command. */
static int start_shell (pxi_child *child, launch *plan, const char *const *front)
{
    size_t n_front = text_count (front), n = text_count ((const char *const *)plan->words);
    const char **words = calloc (n_front + n, sizeof *words);
    if (!words)
        return ENOMEM;
    memcpy (words, front, n_front * sizeof *words);
    memcpy (words + n_front, plan->words + 1, (n - 1) * sizeof *words);
    plan->program = front[0];
    plan->words = (char *const *)(uintptr_t)words;
    int error = start (child, plan);
    free (words);
    return error;
}

/* Return true if the words are /bin/sh and a command that the user has written as one string, for bash. */
static bool is_for_bash (const work *of, char *const *words)
{
    const char *script = program_script ((const char *const *)words);
    return of->plan->n_words <= 1 && script && !strcmp (words[0], "/bin/sh") &&
           program_needs_bash (script, of->environment);
}

static int start_any (pxi_child *child, launch *plan)
{
    char path[PATH_MAX], call[NAME_MAX + 8];
    const work *of = plan->of;
    const program_search search = work_search (of);
    const char *shell = of->place.shell, *name = plan->words[0];
    bool is_function = *shell && variables_function (of->environment, name);
    bool is_bash = is_function || (*shell && is_for_bash (of, plan->words));
    bool is_in_workdir = plan->workdir && !is_bash && strchr (name, '/');
    if (!is_in_workdir && !program_find (&search, is_bash ? shell : name, path))
        return errno;
    strcpy (stpncpy (call, name, NAME_MAX), " \"$@\"");
    if (is_bash)
        return start_shell (
            child, plan, (const char *const[]){path, is_function ? "-c" : NULL, call, name, NULL});
    /* a script hears of its name as it was written */
    plan->program = strchr (name, '/') ? name : path;
    int error = start (child, plan);
    /* a script that names no program is the shell's */
    return error == ENOEXEC
               ? start_shell (child, plan, (const char *const[]){"/bin/sh", plan->program, NULL})
               : error;
}

/* Return a copy of the environment's pointers, with `pwd` in place of PWD. NULL: out of memory. */
static char **replace_pwd (char *const *environment, char *pwd)
{
    char **all = calloc (text_count ((const char *const *)environment) + 2, sizeof *all),
         **to = all;
    if (!all)
        return NULL;
    for (*to++ = pwd; *environment; environment++) {
        if (!variable_is (*environment, "PWD"))
            *to++ = *environment;
    }
    return all;
}

int launch_start (pxi_child *child, const work *of, char *const *words, const int streams[3])
{
    launch plan = {.of = of,
                   .words = words,
                   .streams = streams,
                   .environment = of->environment,
                   .pwd = "PWD="};
    int error = ENOMEM;
    if (*of->place.workdir) {
        plan.workdir = work_directory (of);
        plan.environment = plan.workdir ? replace_pwd (of->environment, plan.pwd) : NULL;
    }
    pthread_rwlock_rdlock (&unpack_starts);
    if (plan.environment)
        error = start_any (child, &plan);
    pthread_rwlock_unlock (&unpack_starts);
    if (plan.lacks_workdir) /* the caller adds the program and the error */
        dprintf (streams[2], "cannot enter the --workdir %s to run ", plan.workdir);
    if (plan.workdir)
        free (plan.environment);
    free (plan.workdir);
    return error;
}

/* A shell dies of SIGTERM at once, and the programs that it has started need their time. So the whole group is waited
 * for. */
void launch_end (pxi_child *child, const command_ending *ending, pxi_child_death *death)
{
    bool is_reaped = false, is_gone = false;
    struct pollfd dies = {.fd = child->fd, .events = POLLIN};
    for (uint32_t i = 0; i < ending->n && i < COMMAND_SIGNALS_MAX && !is_gone; i++) {
        uint64_t until_ns = pxi_clock_ns () + ending->steps[i].wait_ms * UINT64_C (1000000);
        kill (-child->pid, (int)ending->steps[i].signal);
        while (!is_gone && pxi_clock_ns () < until_ns) {
            poll (&dies, !is_reaped, LOOK_MS);
            is_reaped = is_reaped || pxi_child_reap (child, death);
            is_gone = is_reaped && kill (-child->pid, 0) != 0;
        }
    }
    if (!is_gone)
        kill (-child->pid, SIGKILL);
    while (!is_reaped && !pxi_child_reap (child, death))
        poll (&dies, 1, LOOK_MS);
    pxi_child_close (child);
}
