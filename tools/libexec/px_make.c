/* px_make.so: preloaded into the dry run with which peer-sh asks make for its shell (commands/cc/dry_run.h).
 *
 * Even with -n, make runs $(shell ...) and some recipes, and writes files with $(file ...). This library replaces the
 * functions of the C library through which make does so, and the dry run then has no side effects. */
#include <fcntl.h>
#include <fnmatch.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands/cc/preload.h"

/* The headers rename some of these functions, depending on the size of file offsets. */
#define REPLACES(name) __asm__(name) __attribute__ ((visibility ("default")))

int spawn_replay (pid_t *pid, const char *program, const posix_spawn_file_actions_t *files,
                  const posix_spawnattr_t *attributes, char *const *arguments,
                  char *const *environment) REPLACES ("posix_spawn");
int become_replay (const char *program, char *const *arguments) REPLACES ("execvp");
FILE *open_harmless (const char *path, const char *mode) REPLACES ("fopen");
FILE *open_harmless_64 (const char *path, const char *mode) REPLACES ("fopen64");
int keep_file (const char *path) REPLACES ("unlink");
int keep_directory (const char *path) REPLACES ("chdir");

/* The value is changed in place, because make reads the array that main () receives. */
__attribute__ ((constructor)) static void confirm_loading (void)
{
    char *value = getenv (PRELOAD_VARIABLE);
    if (value && *value)
        *value = '1';
}

typedef struct replay {
    char script[64];
    const char *words[4];
} replay;

/* Report a command, and return the words of another command, which only repeats its output and its exit code. */
static char *const *ask (char *const *arguments, replay *to)
{
    unsigned char code = 0;
    while (arguments[1])
        arguments++;
    if (dprintf (PRELOAD_LOG_FD, PRELOAD_RECORD PRELOAD_COMMAND "%s\n", *arguments) < 0 ||
        write (PRELOAD_CONTROL_FD, &code, 1) != 1 || read (PRELOAD_CONTROL_FD, &code, 1) != 1)
        _exit (EXIT_FAILURE);
    *to = (replay){.words = {"/bin/sh", "-c", to->script, NULL}};
    snprintf (to->script, sizeof to->script, "command -p cat /proc/self/fd/%d; exit %d",
              PRELOAD_REPLAY_FD, code);
    return (char *const *)(uintptr_t)to->words;
}

int spawn_replay (pid_t *pid, const char *program, const posix_spawn_file_actions_t *files,
                  const posix_spawnattr_t *attributes, char *const *arguments,
                  char *const *environment)
{
    replay instead;
    return posix_spawnp (pid, "/bin/sh", files, attributes, ask (arguments, &instead),
                         (char *const[]){NULL});
}

/* Before release 4.3, make forks. */
int become_replay (const char *program, char *const *arguments)
{
    replay instead;
    return execve ("/bin/sh", ask (arguments, &instead), (char *const[]){NULL});
}

/* Reading a pipe would take its data away from the real make, whose descriptors the dry run does not have anyway. */
FILE *open_harmless (const char *path, const char *mode)
{
    struct stat status;
    const int reads = *mode == 'r';
    if (reads && (fnmatch ("/@(dev/stdin|dev/fd/*|proc/self/fd/*)", path, FNM_EXTMATCH) == 0 ||
                  (stat (path, &status) == 0 && S_ISFIFO (status.st_mode)))) {
        dprintf (PRELOAD_LOG_FD, PRELOAD_RECORD PRELOAD_PIPE "%s\n", path);
        _exit (EXIT_FAILURE);
    }
    const int fd = reads ? open (path, O_RDONLY) : open ("/dev/null", O_WRONLY);
    return fd < 0 ? NULL : fdopen (fd, reads ? "r" : "w");
}

FILE *open_harmless_64 (const char *path, const char *mode)
{
    return open_harmless (path, mode);
}

int keep_file (const char *path)
{
    return 0;
}

/* The dry run starts in the directory to which -C has already led the real make. */
int keep_directory (const char *path)
{
    return 0;
}
