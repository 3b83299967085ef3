/* The entry points of a program, and its default peer. This is the only state of the library that belongs to the whole
 * process.
 *
 * px_start () opens the peer at once if an option is given, so that mistakes are reported before the application's own
 * work, and relative paths are read before it changes its directory. Otherwise the first use opens the peer. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/keep.h"
#include "api/launcher.h"
#include "api/main.h"
#include "api/peer.h"
#include "api/plugin.h"
#include "module/load.h"
#include "module/variables/memory.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pxi_session *current; /* under the lock; NULL = there is no default peer */
static pxi_session started;  /* of px_start (); never freed, because the application has its argv */
static bool has_started;     /* under the lock */
static pthread_key_t user_key; /* not NULL in threads that have asked for the peer of px_start () */
static atomic_uint n_users;    /* such threads that are alive */

static pxi_session *replace_current (pxi_session *session)
{
    pthread_mutex_lock (&lock);
    pxi_session *before = current;
    current = session;
    pthread_mutex_unlock (&lock);
    return before;
}

/* ---- threads that use the peer ---------------------------------------------------------------- */

static void count_user (void)
{
    if (!pthread_getspecific (user_key) && pthread_setspecific (user_key, &n_users) == 0)
        n_users++;
}

static void forget_user (void *value)
{
    n_users--;
}

/* Return whether another thread may use the peer while this one closes it, or a task may keep it from closing. */
static bool is_in_use (const px_peer *peer)
{
    return n_users > (pthread_getspecific (user_key) != NULL) || (peer && peer->n_unfinished);
}

/* Only the thread that forked exists in a child. */
static void after_fork (void)
{
    pthread_mutex_init (&lock, NULL);
    n_users = pthread_getspecific (user_key) != NULL;
}

/* ---- px_start () ------------------------------------------------------------------------------ */

static void end_launches (int status, void *context)
{
    if (pthread_mutex_trylock (&lock) != 0)
        return;
    if (current && current->running.process == getpid () && !is_in_use (NULL))
        pxi_launcher_close (current->running.peer);
    pthread_mutex_unlock (&lock);
}

/* Tuning reports from an exit handler of its own, before which the job of launches has to end. */
static int open_session (pxi_session *session)
{
    const int code = pxi_session_open (session);
    if (!code && session == &started && session->running.peer->tuning)
        on_exit (end_launches, NULL);
    return code;
}

/* A peer that is in use stays open: other peers see its connections close. The lock is only tried, because a signal
 * handler may call exit () while the peer opens. glibc lets an exit handler change the status by calling exit (), and
 * still runs the remaining handlers. */
static void end (int status, void *context)
{
    int code = status & 0xff;
    end_launches (status, context);
    const bool is_locked = pthread_mutex_trylock (&lock) == 0;
    const bool is_open = started.running.process == getpid ();
    const bool closes = is_locked && !(is_open && is_in_use (started.running.peer));
    if (closes)
        current = NULL;
    if (is_locked)
        pthread_mutex_unlock (&lock);
    if (is_open)
        code = closes ? pxi_session_close (&started, code) : pxi_session_report (&started, code);
    if (code != (status & 0xff))
        exit (code);
}

static _Noreturn void lack_memory (void)
{
    fprintf (stderr, "%s: px_start (): out of memory\n", program_invocation_name);
    exit (EXIT_OPEN);
}

/* Return the arguments of this process, and set *argc. Without /proc, that is only the program's name. */
static char **read_arguments (int *argc)
{
    FILE *file = fopen ("/proc/self/cmdline", "re");
    char **argv = NULL;
    for (*argc = 0;; ++*argc) {
        size_t size = 0;
        argv = realloc (argv, ((size_t)*argc + 2) * sizeof *argv);
        if (!argv)
            lack_memory ();
        argv[*argc] = argv[*argc + 1] = NULL;
        if (!file || getdelim (&argv[*argc], &size, '\0', file) < 0)
            break;
    }
    free (argv[*argc]);
    argv[*argc] = NULL;
    if (file)
        fclose (file);
    if (!*argc)
        argv[(*argc)++] = program_invocation_name;
    return argv;
}

/* The arguments that a plugin has made up may be unloaded with it. */
static char **copy_arguments (int argc, char *const *argv)
{
    char **copy = calloc ((size_t)argc + 1, sizeof *copy);
    for (int i = 0; i < argc; i++) {
        if (!copy || !(copy[i] = strdup (argv[i])))
            lack_memory ();
    }
    return copy;
}

/* The results of a task with a version are stored under its module's name. Many programs are called "main". */
static void check_versions (const px_module_def *def)
{
    pxi_module *own = NULL; /* a faulty module is reported when the peer opens */
    if (def)
        pxi_module_known (def, NULL, &own, NULL);
    for (uint32_t i = 0; own && own->is_implicit && i < own->n_tasks; i++) {
        if (!own->reuse_of[i] || !own->reuse_of[i]->version[0])
            continue;
        fprintf (stderr,
                 "%s: the task '%s' is memoized with a version, as by px::memoized (function, "
                 "name, version). Its results are stored under the program's name, but this "
                 "program has none: add a line such as PX_MODULE (\"my-program\", \"1.0\") to one "
                 "source file, outside any function\n",
                 program_invocation_name, own->task_names[i]);
        exit (EXIT_OPEN);
    }
    pxi_module_free (&own);
}

/* Tasks are found by their names, so a second plugin would silently run the code of the first. */
static void check_later_module (const px_module_def *module)
{
    const px_module_def *first = started.module;
    if (!first || !module || !pxi_module_has_tasks (module) ||
        strcmp (first->name, module->name) != 0 ||
        pxi_plugin_file (first) == pxi_plugin_file (module))
        return;
    fprintf (stderr,
             "%s: px_start (): another library with the module '%s' has already started peerexec, "
             "and its tasks cannot be replaced: restart the application, or use px_peer_open ()\n",
             program_invocation_name, module->name);
    exit (EXIT_OPEN);
}

static bool is_first_start (void)
{
    pthread_mutex_lock (&lock);
    const bool is_first = !has_started && !current;
    has_started |= is_first;
    pthread_mutex_unlock (&lock);
    return is_first;
}

void px_start_module (int *argc, char ***argv, const px_module_def *module)
{
    PXI_KEEP_ERRNO;
    static char **words, **own_words; /* the session points into them */
    int n_words, n_own_words = 0, code;
    if (!is_first_start ()) {
        check_later_module (module);
        return;
    }
    const bool has_arguments = argc && argv && *argv && *argc > 0;
    const px_module_def *tasks = pxi_module_has_tasks (module) ? module : NULL;
    const bool is_plugin = pxi_plugin_is_caller (has_arguments ? *argv : NULL, module);
    pxi_plugin_pin (tasks);
    own_words = is_plugin || !has_arguments ? read_arguments (&n_own_words) : NULL;
    n_words = has_arguments ? *argc : n_own_words;
    words = !has_arguments ? own_words : is_plugin ? copy_arguments (*argc, *argv) : *argv;
    const pxi_caller caller = {.is_start = true, .application = is_plugin ? own_words : NULL};
    if (!pxi_session_init (&started, n_words, words, tasks, caller, &code))
        exit (code);
    check_versions (tasks);
    if (has_arguments) {
        *argc = started.settings.n_rest;
        *argv = started.settings.rest;
    }
    if (pthread_key_create (&user_key, forget_user) || pthread_atfork (NULL, NULL, after_fork) ||
        on_exit (end, NULL))
        lack_memory ();
    code = started.settings.has_options ? open_session (&started) : 0;
    if (code)
        exit (code);
    replace_current (&started);
}

void (px_start) (int *argc, char ***argv)
{
    px_start_module (argc, argv, NULL);
}

px_peer *px_default_peer (void)
{
    PXI_KEEP_ERRNO;
    pthread_mutex_lock (&lock);
    pxi_session *session = current;
    if (session == &started)
        count_user ();
    int code = session && session->running.process != getpid () ? open_session (session) : 0;
    px_peer *peer = session && !code ? session->running.peer : NULL;
    if (code) {
        current = NULL;
        code = pxi_session_close (session, code);
    }
    pthread_mutex_unlock (&lock);
    if (code)
        exit (code);
    return peer;
}

/* The exit handler reports the session of px_start (). */
void pxi_start_exit (int code)
{
    pxi_session *session = replace_current (NULL);
    exit (session && session != &started ? pxi_session_report (session, code) : code);
}

/* Also before the constructors of a program that has this library linked in. */
__attribute__ ((constructor (101))) static void arrive (void)
{
    pxi_heap_clear ();
}

/* ---- px_main () ------------------------------------------------------------------------------- */

int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run)
{
    const int error = errno;
    pxi_session session;
    int code;
    if (pxi_session_init (&session, argc, argv, module, (pxi_caller){0}, &code)) {
        code = pxi_session_open (&session);
        if (!code) {
            pxi_session *before = replace_current (&session);
            errno = error;
            code = run (session.running.peer, session.settings.n_rest, session.settings.rest);
            replace_current (before);
        }
        code = pxi_session_close (&session, code);
    }
    pxi_session_fini (&session);
    return code;
}
