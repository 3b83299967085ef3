/* px_exec: the process in which a peer runs the tasks of a module. Started by peers, never by hand.
 *
 * It is two processes: reaper.h. It divides while it is small, so it does not link with the library, which brings
 * thirty others, but loads it afterwards. If the module lies in a program, one of the two processes becomes that
 * program: execute.c.
 *
 * Here are the limits and the environment of tasks; libexec/serve.h runs them. */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/files.h"
#include "common/rights.h"
#include "libexec/library.h"
#include "libexec/reaper.h"
#include "libexec/serve.h"

typedef struct settings {
    const char *module;
    const char *program;   /* that has the module inside; NULL = none */
    const char *inside;    /* px_program.so; NULL = it lies beside px_exec */
    int has_files;         /* that came with the program or module, in the folder of its file */
    const char *libraries; /* for LD_LIBRARY_PATH once the rights are dropped; NULL = none */
    const char *restarted; /* set by restart (): the job's temporary directory, or "" */
    uint64_t key;
    int marks;
    pxi_limits limits;
    const char *user; /* that tasks run as; NULL = the peer's */
    const char *home; /* as in pxi_rights */
    int is_confined, is_idle;
    int is_trial; /* the arguments that follow are files: see try_rights () */
} settings;

enum {
    MODULE,
    PROGRAM,
    INSIDE,
    LIBRARIES,
    RESTARTED,
    USER,
    HOME,
    KEY,
    MEMORY,
    PROCESSES,
    TIME,
    FILES,
    VALUES
};

static uint64_t number_of (const char *text, int base)
{
    return text ? strtoull (text, NULL, base) : 0;
}

static bool read_settings (int argc, char **argv, settings *to)
{
    const char *values[VALUES] = {0};
    const struct option known[] = {{"files", no_argument, &to->has_files, 1},
                                   {"marks", no_argument, &to->marks, 1},
                                   {"confine", no_argument, &to->is_confined, 1},
                                   {"idle", no_argument, &to->is_idle, 1},
                                   {"home", required_argument, NULL, HOME},
                                   {"try", no_argument, &to->is_trial, 1},
                                   {"module", required_argument, NULL, MODULE},
                                   {"program", required_argument, NULL, PROGRAM},
                                   {"inside", required_argument, NULL, INSIDE},
                                   {"libraries", required_argument, NULL, LIBRARIES},
                                   {"restarted", required_argument, NULL, RESTARTED},
                                   {"task-user", required_argument, NULL, USER},
                                   {"key", required_argument, NULL, KEY},
                                   {"job-memory", required_argument, NULL, MEMORY},
                                   {"job-processes", required_argument, NULL, PROCESSES},
                                   {"task-ms", required_argument, NULL, TIME},
                                   {"task-files", required_argument, NULL, FILES},
                                   {0}};
    for (int option; (option = getopt_long (argc, argv, "", known, NULL)) != -1;) {
        if (option == '?')
            return false;
        if (optarg)
            values[option] = optarg;
    }
    to->module = values[MODULE];
    to->program = values[PROGRAM];
    to->inside = values[INSIDE];
    to->libraries = values[LIBRARIES];
    to->restarted = values[RESTARTED];
    to->user = values[USER];
    to->home = values[HOME];
    to->key = number_of (values[KEY], 16);
    to->limits.job_memory_mib = number_of (values[MEMORY], 10);
    to->limits.job_processes = (uint32_t)number_of (values[PROCESSES], 10);
    to->limits.task_ms = number_of (values[TIME], 10);
    to->limits.task_files = (uint32_t)number_of (values[FILES], 10);
    return to->is_trial || (!to->module != !to->program && optind == argc);
}

/* Look at a process that has the user of tasks as the reaper will. Return what cannot be counted; NULL = nothing. */
static const char *try_counting (const settings *from, const user *tasks)
{
    char byte;
    int ends[2];
    if (!tasks->name || socketpair (AF_UNIX, SOCK_STREAM, 0, ends) != 0)
        return NULL;
    pid_t child = fork ();
    if (child == 0) { /* it stays until this process closes its end */
        close (ends[0]);
        bool is_ready = user_become (tasks) && write (ends[1], "", 1) == 1;
        _exit (is_ready && read (ends[1], &byte, 1) == 0 ? 0 : 1);
    }
    close (ends[1]);
    const char *lack =
        child > 0 && read (ends[0], &byte, 1) == 1 ? usage_lack (&from->limits, child) : NULL;
    close (ends[0]);
    if (child > 0)
        waitpid (child, NULL, 0);
    return lack;
}

/* For a peer that opens: give up rights as an executor does, and try to read the modules. Print, for people, why tasks
 * cannot run in this way, or what this host cannot keep them from. */
static int try_rights (const settings *from, char *const *files)
{
    user tasks;
    library_functions library;
    int judge;
    if (!user_find (&tasks, from->user))
        return 1;
    const char *uncounted = try_counting (from, &tasks);
    if (!user_become (&tasks)) {
        fprintf (stderr, "cannot run tasks as '%s': %s\n", tasks.name, strerror (errno));
        return 1;
    }
    const char *lack = from->is_confined ? confine (&judge) : NULL;
    for (; *files; files++) {
        if (access (*files, R_OK) != 0) {
            fprintf (stderr, "tasks cannot read %s: %s\n", *files, strerror (errno));
            return 1;
        }
    }
    if (!library_load (&library)) {
        fprintf (stderr, "tasks cannot load libpeerexec: %s\n", dlerror ());
        return 1;
    }
    if (lack)
        fprintf (stderr, "tasks are not fully confined: %s\n", lack);
    if (uncounted)
        fprintf (stderr, "%s\n", uncounted);
    return 0;
}

static void limit (__rlimit_resource_t what, rlim_t most)
{
    const struct rlimit both = {most, most};
    setrlimit (what, &both);
}

/* A program that a task has started may open /dev/stderr: the pipe to the peer, which another user has made. Only
 * processes that may look into this one get that far. */
static void open_outputs (void)
{
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fchmod (fd, S_IRUSR | S_IWUSR | S_IWGRP | S_IWOTH) != 0)
            perror ("px_exec: cannot redirect the standard output of tasks");
    }
}

/* Our own files are no affair of what tasks start. A process that executes a file still needs them. */
static void close_to_tasks (bool executes)
{
    if (!executes)
        close (PX_EXECUTOR_FD_PAGE);
    for (int fd = PX_EXECUTOR_FD_PAGE; fd < PX_EXECUTOR_FD_PIPE + PXI_PROGRAM_FDS_MAX; fd++)
        fcntl (fd, F_SETFD, executes ? 0 : FD_CLOEXEC);
}

static bool is_directory_of (const user *owner, const char *path)
{
    struct stat status;
    return lstat (path, &status) == 0 && S_ISDIR (status.st_mode) && status.st_uid == owner->uid;
}

/* Create the home of an account, and remove those beside it that the account had for former users. Only the peer's user
 * can list them. Return whether the home is there. */
static bool make_home (const user *account, const char *home)
{
    scratch other;
    const char *slash = strrchr (home, '/');
    if (!slash)
        return false;
    const int n_parent = (int)(slash - home);
    snprintf (other.path, sizeof other.path, "%.*s", n_parent, home);
    DIR *homes = opendir (other.path);
    user_begin_files (account);
    for (const struct dirent *entry; homes && (entry = readdir (homes));) {
        snprintf (other.path, sizeof other.path, "%.*s/%s", n_parent, home, entry->d_name);
        if (strcmp (other.path, home) != 0 && is_directory_of (account, other.path))
            scratch_remove (&other);
    }
    mkdir (home, S_IRWXU);
    const bool is_there = is_directory_of (account, home);
    user_end_files (account);
    if (homes)
        closedir (homes);
    return is_there;
}

/* The directories that the peer's environment names are not the account's. */
static void use_home (const char *home)
{
    static const char *const names[] = {"CACHE_DIRECTORY", "STATE_DIRECTORY", "XDG_CACHE_HOME",
                                        "XDG_CONFIG_HOME", "XDG_DATA_HOME",   "XDG_RUNTIME_DIR",
                                        "XDG_STATE_HOME"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        unsetenv (names[i]);
    setenv ("HOME", home, 1);
}

/* The page is there before the process divides, since both halves write to it. */
static px_executor_page *divide (const settings *from, beginning *program, scratch *folder,
                                 size_t *page_size)
{
    user tasks;
    px_executor_page *page = page_map (page_size);
    close_to_tasks (from->program || from->libraries);
    if (!user_find (&tasks, from->user))
        return NULL;
    if (from->marks && tasks.name)
        open_outputs ();
    const bool has_home = from->home && tasks.name && make_home (&tasks, from->home);
    const reaper_plan plan = {.limits = &from->limits,
                              .verdict = page ? (void *)((char *)page + PXI_VERDICT_OFFSET) : NULL,
                              .user = &tasks,
                              .is_confined = from->is_confined != 0,
                              .program = from->program ? program : NULL};
    if (!page || (from->program && !begin_watch (program, page)) ||
        !reaper_divide (&plan, folder)) {
        perror ("px_exec: cannot start the process that runs tasks");
        return NULL;
    }
    if (from->home)
        use_home (has_home ? from->home : folder->path);
    if (from->is_idle)
        yield_to_others ();
    return page;
}

static _Noreturn void become (const settings *from, const beginning *program, const scratch *folder)
{
    program->to->size = sizeof *program->to;
    program->to->key = from->key;
    program->to->task_ms = from->limits.task_ms;
    program->to->marks = (uint32_t)from->marks;
    program->to->has_folder = folder->path[0] != '\0';
    program->to->has_files = (uint32_t)from->has_files;
    execute (from->program, from->inside, program);
}

/* Load the libraries that the submitter has preloaded. LD_PRELOAD would run their code before this process has given up
 * its rights. They precede everything but libc, whose functions they are not shipped for. */
static void preload_shipped (const char *module)
{
    char path[PATH_MAX];
    for (unsigned i = 0; library_preloaded (module, i, path); i++) {
        if (!dlopen (path, RTLD_LAZY | RTLD_GLOBAL)) {
            fprintf (stderr, "px_exec: cannot preload a library of the job: %s\n", dlerror ());
            _exit (1);
        }
    }
}

static _Noreturn void fail (const char *what)
{
    fprintf (stderr, "px_exec: %s: %s\n", what, strerror (errno));
    _exit (1);
}

/* Only for a process that has dropped its rights. library_forget () takes the directory out again. */
static void prefer_shipped (const char *directory)
{
    const char *others = getenv ("LD_LIBRARY_PATH");
    bool more = others && *others;
    char *all;
    if (asprintf (&all, "%s%s%s", directory, more ? ":" : "", more ? others : "") < 0 ||
        setenv ("LD_LIBRARY_PATH", all, 1) != 0)
        fail ("cannot set LD_LIBRARY_PATH");
    free (all);
}

/* The dynamic linker reads LD_LIBRARY_PATH only at startup, so the inner process executes px_exec again. */
static _Noreturn void restart (int argc, char **argv, scratch *folder)
{
    char **words = calloc ((size_t)argc + 3, sizeof *words);
    if (words) {
        memcpy (words, argv, (size_t)argc * sizeof *words);
        words[argc] = (char *)"--restarted";
        words[argc + 1] = folder->path;
        execv ("/proc/self/exe", words);
    }
    fail ("cannot load the job's shared libraries, because executing /proc/self/exe has failed");
}

static _Noreturn void serve_module (const settings *from, px_executor_page *page, size_t page_size,
                                    const scratch *folder)
{
    /* A peer that goes on after an upgrade has us load its own library by a descriptor of its own. */
    library_forget ("LD_PRELOAD");
    library_forget ("LD_LIBRARY_PATH");
    if (from->has_files)
        preload_shipped (from->module);
    serve (&(serve_plan){.path = from->module,
                         .files = from->has_files ? from->module : NULL,
                         .key = from->key,
                         .task_ms = from->limits.task_ms,
                         .marks = from->marks != 0,
                         .page = page,
                         .page_size = page_size,
                         .folder = folder});
}

/* Continue after restart (). The reaper, the rights and the limits are in place. */
static _Noreturn void resume (const settings *from)
{
    scratch folder;
    size_t page_size;
    px_executor_page *page = page_map (&page_size);
    if (!page)
        fail ("cannot map the shared memory for communicating with the peer");
    close_to_tasks (false);
    prctl (PR_SET_NAME, "px_exec"); /* instead of "exe" */
    snprintf (folder.path, sizeof folder.path, "%s", from->restarted);
    serve_module (from, page, page_size, &folder);
}

int main (int argc, char **argv)
{
    settings given = {0};
    beginning program;
    scratch folder;
    if (!read_settings (argc, argv, &given)) {
        fputs ("px_exec is an internal helper that a peer starts to run tasks; see peerd --help\n",
               stderr);
        return 2;
    }
    if (given.is_trial)
        return try_rights (&given, argv + optind);
    if (given.restarted && given.module)
        resume (&given);
    limit (RLIMIT_CORE, 0);
    files_restore_limit ();
    size_t page_size;
    px_executor_page *page = divide (&given, &program, &folder, &page_size);
    if (!page)
        _exit (1);
    if (folder.path[0])
        setenv ("TMPDIR", folder.path, 1);
    if (given.limits.task_files)
        limit (RLIMIT_NOFILE, given.limits.task_files);
    if (given.libraries)
        prefer_shipped (given.libraries);
    if (given.program)
        become (&given, &program, &folder);
    if (given.libraries)
        restart (argc, argv, &folder);
    serve_module (&given, page, page_size, &folder);
}
