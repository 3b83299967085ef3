/* px_program.so and the library of this installation come first in LD_PRELOAD, so the program uses them, and not the
 * library that it would find by itself. If the program is linked with the library in another way, its own px_main ()
 * gets an option that it does not know, and ends: it must not do its own work here.
 *
 * All symbols are bound at once (LD_BIND_NOW). What is missing is then told before any task runs. */
#include "libexec/begin.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libexec/library.h"
#include "module/elf_file.h"

enum { FD_MIN = 10, TRIES_MAX = 1000, PAUSE_MS = 1 };
#define OPTION "--px-execute"

static _Noreturn void give_up (const beginning *program, const char *why)
{
    snprintf (program->to->why, HANDOVER_WHY_SIZE, "%s", why);
    _exit (1);
}

/* LD_PRELOAD has no way to write a space or a colon. */
static void make_preloadable (char path[PATH_MAX])
{
    int fd = strpbrk (path, " :") ? open (path, O_PATH) : -1;
    if (fd >= 0)
        snprintf (path, PATH_MAX, "/proc/self/fd/%d", fcntl (fd, F_DUPFD, FD_MIN));
}

static bool find_own (char path[PATH_MAX])
{
    static const char name[] = "/px_program.so";
    ssize_t size = readlink ("/proc/self/exe", path, PATH_MAX - sizeof name);
    path[size > 0 ? size : 0] = '\0';
    char *slash = strrchr (path, '/');
    if (!slash)
        return false;
    strcpy (slash, name);
    return true;
}

/* Append the libraries that the submitter has preloaded to `list`. Return false if they do not fit. */
static bool add_shipped (handover *to, const char *program, char list[PATH_MAX])
{
    char path[PATH_MAX];
    for (unsigned i = 0; to->has_files && library_preloaded (program, i, path); i++) {
        size_t used = strlen (list);
        if ((size_t)snprintf (list + used, PATH_MAX - used, ":%s", path) >= PATH_MAX - used)
            return false;
        to->n_preloaded++;
    }
    return true;
}

/* A peer that goes on after an upgrade has put its own library first: see px_exec.c. */
static bool set_preload (handover *to, const char *program, const char *inside)
{
    char own[PATH_MAX], library[PATH_MAX] = "", *all;
    const char *given = getenv ("LD_PRELOAD");
    bool is_given = given && strncmp (given, LIBRARY_GIVEN, strlen (LIBRARY_GIVEN)) == 0;
    if (inside)
        snprintf (own, sizeof own, "%s", inside);
    else if (!find_own (own))
        return false;
    if (access (own, R_OK) != 0)
        return false;
    make_preloadable (own);
    if (!is_given && library_find (library))
        make_preloadable (library);
    to->n_preloaded = 1 + (is_given || library[0]);
    if (!add_shipped (to, program, own) ||
        asprintf (&all, "%s%s%s%s%s", own, library[0] ? ":" : "", library,
                  given && *given ? ":" : "", given ? given : "") < 0)
        return false;
    return setenv ("LD_PRELOAD", all, 1) == 0;
}

/* A program with AddressSanitizer in a library refuses to start behind other libraries. */
static void allow_order (void)
{
    static const char allowed[] = "verify_asan_link_order=0";
    const char *given = getenv ("ASAN_OPTIONS");
    char *all;
    if (asprintf (&all, "%s%s%s", given ? given : "", given ? ":" : "", allowed) >= 0)
        setenv ("ASAN_OPTIONS", all, 1);
}

static void lead_outputs (const beginning *program)
{
    program->to->printed = fcntl (program->printed[0], F_DUPFD, FD_MIN);
    for (int i = 0; i < 2; i++) {
        program->to->outputs[i] = fcntl (STDOUT_FILENO + i, F_DUPFD, FD_MIN);
        dup2 (program->printed[1], STDOUT_FILENO + i);
    }
}

/* The file may have been written a moment ago, and a process that is just being started still have it open. */
static int try_to_execute (const char *path)
{
    char *arguments[] = {(char *)path, (char *)OPTION, NULL};
    int tries = 0;
    do {
        execv (path, arguments);
    } while (errno == ETXTBSY && tries++ < TRIES_MAX && poll (NULL, 0, PAUSE_MS) == 0);
    return errno;
}

_Noreturn void execute (const char *path, const char *inside, const beginning *program)
{
    char why[HANDOVER_WHY_SIZE];
    const char *fault = pxi_executable_fault (path);
    if (fault)
        give_up (program, fault);
    if (!set_preload (program->to, path, inside))
        give_up (program, "cannot be started: px_program.so is missing from the directory of "
                          "px_exec, so reinstall peerexec on this host");
    program->to->binds_now = !getenv ("LD_BIND_NOW");
    setenv ("LD_BIND_NOW", "1", 1);
    allow_order ();
    lead_outputs (program);
    int result = try_to_execute (path);
    if (result == ENOENT)
        give_up (program, "needs a C library (dynamic loader) that the host lacks");
    snprintf (why, sizeof why, "cannot be started: %s", strerror (result));
    give_up (program, why);
}
