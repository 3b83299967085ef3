/* posix_spawn () can give a child neither its own umask nor its own limits, so the child sets them. In place, it is a
 * child of vfork (), which shares this thread's memory. If it is observed, it is forked, since this thread has to serve
 * its files. In a virtual root, it may be either. Only the child sees those files, so it searches PATH itself. It makes
 * nothing but system calls. */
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
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/print.h"
#include "commands/worker/setup.h"
#include "commands/worker/watch.h"
#include "commands/template/shell.h"

enum { SOCKET = STDERR_FILENO + 1 /* to the observer, in the child */ };

typedef struct launch {
    work *of;
    const char **words; /* one more place is in front of them */
    bool is_for_bash;   /* the first word becomes the path of the shell */
    const int *streams;
    char **environment;
    char *workdir;                      /* NULL = none */
    const char *folder;                 /* "" = that of the executor */
    char pwd[sizeof "PWD=" + PATH_MAX]; /* in the environment, if there is a workdir */
    const char *search; /* the directories of PATH that may have the program; NULL = none */
    volatile int error; /* of the child */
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

/* `socket`, unless it is -1, becomes descriptor SOCKET. */
static bool take_streams (const int streams[3], int store, int socket)
{
    int input = streams[0] < 0 ? open ("/dev/null", O_RDONLY) : streams[0];
    if (setpgid (0, 0) != 0 || input < 0 || dup2 (input, STDIN_FILENO) < 0 ||
        dup2 (streams[1], STDOUT_FILENO) < 0 || dup2 (streams[2], STDERR_FILENO) < 0)
        return false;
    if (streams[0] < 0 && input > STDERR_FILENO)
        close (input);
    if (socket >= 0 && (socket = fcntl (socket, F_DUPFD, DRIVEN_STORE_FD + 1)) < 0)
        return false;
    if (!driven_pass_store (store))
        return false;
    close (SOCKET);
    if (socket >= 0 && dup3 (socket, SOCKET, O_CLOEXEC) < 0)
        return false;
    pxi_close_from (store ? DRIVEN_STORE_FD + 1 : SOCKET + 1);
    return true;
}

/* The caller adds the program and the error. */
static bool tell_workdir (launch *plan)
{
    char before[] = "cannot enter the --workdir ", after[] = " to run ";
    int error = errno;
    const struct iovec parts[] = {{before, strlen (before)},
                                  {plan->workdir, strlen (plan->workdir)},
                                  {after, strlen (after)}};
    if (writev (STDERR_FILENO, parts, 3) >= 0)
        errno = error;
    return false;
}

static bool prepare (launch *plan)
{
    const setup *from = plan->of->setup;
    if (*plan->folder && chdir (plan->folder) != 0)
        return false;
    umask ((mode_t)plan->of->place.from.umask);
    if (plan->workdir && !enter_workdir (plan))
        return tell_workdir (plan);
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

/* A script that names no interpreter is the shell's. */
static void execute (launch *plan, const char *path)
{
    const char **words = plan->words, *name = words[0];
    words[0] = plan->is_for_bash ? path : name;
    execve (path, (char *const *)(uintptr_t)words, plan->environment);
    words[-1] = "/bin/sh";
    words[0] = path;
    if (errno == ENOEXEC)
        execve (words[-1], (char *const *)(uintptr_t)(words - 1), plan->environment);
    words[0] = name;
}

/* Write the program's path in the first directory of a list, or "" if it is too long. Return the rest; NULL = none. */
static const char *next_path (const char *list, const char *name, char path[PATH_MAX])
{
    const char *end = strchrnul (list, ':');
    *path = '\0';
    if ((size_t)(end - list) + strlen (name) + 2 <= PATH_MAX)
        strcpy (stpcpy (mempcpy (path, list, (size_t)(end - list)), end > list ? "/" : ""), name);
    return *end ? end + 1 : NULL;
}

/* In a virtual root, each component of each directory would cost the child a FUSE request. */
static void begin_search (launch *plan)
{
    char path[PATH_MAX];
    const char *name = plan->words[0],
               *all = variables_get (plan->environment, "PATH", strlen ("PATH"));
    plan->search = !*name || strchr (name, '/') ? NULL : all ? all : "/usr/bin:/bin";
    while (plan->search && plan->of->root) {
        const char *rest = next_path (plan->search, name, path);
        if (!vroot_lacks (plan->of->root, path))
            return;
        plan->search = rest;
    }
}

/* Return why no program could be executed. */
static int search (launch *plan)
{
    char path[PATH_MAX];
    struct stat status;
    const char *name = plan->words[0];
    int error = ENOENT;
    if (strchr (name, '/')) {
        execute (plan, name);
        return errno;
    }
    for (const char *rest = plan->search; rest;) {
        rest = next_path (rest, name, path);
        if (stat (path, &status) != 0 || !S_ISREG (status.st_mode))
            continue;
        execute (plan, path);
        if ((error = errno) != EACCES)
            break;
    }
    return error;
}

static int become (void *context)
{
    launch *plan = context;
    sigset_t none;
    sigemptyset (&none);
    return prepare (plan) && sigprocmask (SIG_SETMASK, &none, NULL) == 0 ? search (plan) : errno;
}

__attribute__ ((noinline)) static _Noreturn void become_in_place (launch *plan)
{
    plan->error = take_streams (plan->streams, plan->of->store, -1) ? become (plan) : errno;
    _exit (EXIT_NOT_STARTED);
}

static pid_t start_in_place (launch *plan)
{
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pthread_rwlock_rdlock (&copy_starts);
    pid_t pid = vfork ();
    if (pid == 0)
        become_in_place (plan);
    plan->error = pid < 0 ? errno : plan->error;
    pthread_rwlock_unlock (&copy_starts);
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return pid;
}

static pid_t start_observed (launch *plan)
{
    int socket, error;
    const pid_t pid = copy_fork (plan->of->copy, &socket, &error);
    if (pid == 0 && !take_streams (plan->streams, plan->of->store, socket))
        copy_exit (socket, errno);
    if (pid == 0)
        copy_exit (SOCKET, copy_enter (SOCKET) ? become (plan) : errno);
    plan->error = error;
    return pid;
}

static int start (pxi_child *child, launch *plan)
{
    int error = 0;
    vroot *root = plan->of->root;
    const vroot_program program = {plan->streams, plan->of->store, become, plan};
    pid_t pid = root                                ? vroot_start (root, &program, child, &error)
                : copy_is_observed (plan->of->copy) ? start_observed (plan)
                                                    : start_in_place (plan);
    error = !root ? plan->error : pid < 0 ? LAUNCH_HOST_FAULT : error;
    if (pid > 0 && error)
        waitpid (pid, NULL, 0);
    if (pid > 0 && error && root)
        pxi_child_close (child);
    if (outage_is_shortage (error) && !plan->of->result.is_like_here) {
        plan->of->error = error;
        return LAUNCH_HOST_FAULT;
    }
    return error || root ? error : pxi_child_adopt (child, pid);
}

/* Return true if the words are /bin/sh and a command that the user has written as one string, for bash. */
static bool is_for_bash (const work *of, char *const *words)
{
    const char *script = program_script ((const char *const *)words);
    return of->plan->n_words <= 1 && script && !strcmp (words[0], "/bin/sh") &&
           program_needs_bash (script, of->environment);
}

/* An exported function, or a command with the syntax of bash, goes to the user's shell. */
static int start_words (pxi_child *child, launch *plan, char *const *words)
{
    char call[NAME_MAX + 8];
    const work *of = plan->of;
    const char *shell = of->place.shell, *name = words[0];
    size_t n = text_count ((const char *const *)words);
    bool is_function = *shell && variables_function (of->environment, name);
    const char **all = calloc (n + 5, sizeof *all);
    if (!all)
        return ENOMEM;
    strcpy (stpncpy (call, name, NAME_MAX), " \"$@\"");
    memcpy (all + 1, (const char *const[]){shell, "-c", call}, 3 * sizeof *all);
    memcpy (all + 4, words, n * sizeof *all);
    plan->words = all + (is_function ? 1 : 4);
    plan->is_for_bash = is_function || (*shell && is_for_bash (of, words));
    plan->words[0] = plan->is_for_bash ? shell : name;
    begin_search (plan);
    int error = start (child, plan);
    free (all);
    return error;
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

static int start_in (pxi_child *child, work *of, const char *folder, char *const *words,
                     const int streams[3])
{
    launch plan = {.of = of,
                   .folder = folder,
                   .streams = streams,
                   .environment = of->environment,
                   .pwd = "PWD="};
    int error = ENOMEM;
    if (*of->place.workdir) {
        char *given = work_directory (of);
        plan.workdir = given && of->copy ? copy_redirect (of->copy, given) : given;
        if (plan.workdir != given)
            free (given);
        plan.environment = plan.workdir ? replace_pwd (of->environment, plan.pwd) : NULL;
    }
    if (plan.environment)
        error = start_words (child, &plan, words);
    if (plan.workdir)
        free (plan.environment);
    free (plan.workdir);
    return error;
}

/* Return true if a word has $NAME or ${NAME}, or ~/ for HOME. */
static bool mentions (char *const *words, const char *variable)
{
    size_t size = strcspn (variable, "=");
    for (; *words; words++) {
        for (const char *at = *words; (at = strchr (at, '$'));) {
            at += 1 + (at[1] == '{');
            if (strspn (at, SHELL_NAME) == size && !strncmp (at, variable, size))
                return true;
        }
        if (variable_is (variable, "HOME") && strstr (*words, "~/"))
            return true;
    }
    return false;
}

/* An observed command finds the user's home, programs and project where its variables say. The host's own PATH
 * follows that of the user. */
static void redirect_variables (variables *all, const work *of)
{
    const variables *users = &of->setup->rooted;
    for (size_t i = 0; i < users->n; i++) {
        const char *variable = users->all[i], *value = strchr (variable, '=');
        const bool is_path = variable_is (variable, "PATH"),
                   is_home = variable_is (variable, "HOME");
        if (!value || variable_is_of_host (variable) || variable_is (variable, "TMP") ||
            variable_is (variable, "TEMP"))
            continue;
        value++;
        char *list = copy_redirect_list (of->copy, value, is_path || is_home), *whole = NULL;
        const char *own = is_path ? variables_get (all->all, "PATH", strlen ("PATH")) : NULL;
        if (list && strcmp (list, value)) {
            all->failed |= asprintf (&whole, "%.*s%s%s%s", (int)(value - variable), variable, list,
                                     own ? ":" : "", own ? own : "") < 0;
            if (!all->failed) {
                variables_put (all, whole);
                free (whole);
            }
        }
        all->failed |= !list;
        free (list);
    }
    variables_set (all, "OLDPWD", ""); /* shells examine it */
    if (!variables_get (all->all, "GIT_OPTIONAL_LOCKS", strlen ("GIT_OPTIONAL_LOCKS")))
        variables_set (all, "GIT_OPTIONAL_LOCKS", "0"); /* as in a virtual root */
    if (of->plan->is_driven)
        variables_set (all, OBSERVED_VARIABLE, copy_root (of->copy));
}

/* In copy mode, the paths in the words, and in the variables that those mention, lead into the private directory. */
static int start_copied (pxi_child *child, work *of, char *const *words, const int streams[3])
{
    char path[2 * PATH_MAX], **own = of->environment;
    const char *root = copy_root (of->copy);
    const variables *users = &of->setup->rooted;
    size_t n = text_count ((const char *const *)words);
    char **redirected = calloc (n + 1, sizeof *redirected);
    variables all = {.failed = !redirected};
    for (size_t i = 0; !all.failed && i < n; i++)
        all.failed =
            !(redirected[i] = (i ? copy_redirect : copy_redirect_program) (of->copy, words[i]));
    for (char **variable = own; *variable; variable++)
        variables_put (&all, *variable);
    if (copy_is_observed (of->copy))
        redirect_variables (&all, of);
    for (size_t i = 0; i < users->n; i++) {
        const char *variable = users->all[i], *value = strchr (variable, '=');
        value = value ? value + 1 : NULL;
        if (!value || !(variable_is (variable, SPOOL_VARIABLE) ||
                        (copy_has (of->copy, value) && mentions (words, variable))))
            continue;
        pxi_format (path, sizeof path, "%.*s%s%s", (int)(value - variable), variable, root, value);
        variables_put (&all, path);
    }
    pxi_format (path, sizeof path, "%s%s", root, of->place.home);
    variables_set (&all, "PWD", path);
    of->environment = all.all;
    int error = all.failed ? ENOMEM : start_in (child, of, path, redirected, streams);
    of->environment = own;
    variables_free (&all);
    text_free_all (redirected);
    return error;
}

int launch_start (pxi_child *child, work *of, char *const *words, const int streams[3])
{
    return of->copy
               ? start_copied (child, of, words, streams)
               : start_in (child, of, of->root ? of->place.home : of->place.folder, words, streams);
}

/* A shell dies of SIGTERM at once, and the programs that it has started need their time. So the whole group is waited
 * for. */
void launch_end (work *of, pxi_child *child, const command_ending *ending, pxi_child_death *death)
{
    bool is_reaped = false, is_gone = false;
    struct pollfd dies = {.fd = child->fd, .events = POLLIN};
    for (uint32_t i = 0; i < ending->n && i < COMMAND_SIGNALS_MAX && !is_gone; i++) {
        uint64_t began_ns = pxi_clock_ns (),
                 until_ns = began_ns + ending->steps[i].wait_ms * UINT64_C (1000000);
        kill (-child->pid, (int)ending->steps[i].signal);
        while (!is_gone && pxi_clock_ns () < until_ns) {
            watch_poll (of, &dies, !is_reaped,
                        is_reaped ? pxi_min (until_ns, pxi_backoff_ns (began_ns)) : until_ns);
            is_reaped = is_reaped || pxi_child_reap (child, death);
            is_gone = is_reaped && kill (-child->pid, 0) != 0;
        }
    }
    if (!is_gone)
        kill (-child->pid, SIGKILL);
    while (!is_reaped && !pxi_child_reap (child, death))
        watch_poll (of, &dies, 1, UINT64_MAX);
    watch_resign (of);
    pxi_child_close (child);
}
