/* Tasks that print, in the ways that task code does. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "work.h"

#include "../../lib/unwatched.h"

/* Through stdio, on both streams; the last line does not end. */
static px_err print (px_task *task, const void *input, size_t input_size)
{
    printf ("out %.*s\n", (int)input_size, (const char *)input);
    fprintf (stderr, "err %.*s\n", (int)input_size, (const char *)input);
    printf ("end %.*s", (int)input_size, (const char *)input);
    return px_task_return (task, input, input_size);
}
PX_TASK (print)

/* Run the input as a shell command, which prints. */
static px_err shell (px_task *task, const void *input, size_t input_size)
{
    char command[256];
    snprintf (command, sizeof command, "%.*s", (int)input_size, (const char *)input);
    int status = system (command);
    return status == 0 ? PX_OK : px_task_fail (task, "'%s' ends with status %d", command, status);
}
PX_TASK (shell)

/* Letter by letter, and waits after each: others print meanwhile, and it goes on in another thread. */
static px_err print_slowly (px_task *task, const void *input, size_t input_size)
{
    uint64_t index;
    memcpy (&index, input, sizeof index);
    for (char letter = 'a'; letter <= 'e'; letter++) {
        putchar (letter);
        px_task_sleep (task, 100000 * (1 + index % 7));
    }
    printf (" of %d\n", (int)index);
    return px_task_return (task, input, input_size);
}
PX_TASK (print_slowly)

/* Into a file, as programs do that were written for one; then at an end of it that nobody leads elsewhere. */
static px_err print_to_file (px_task *task, const void *input, size_t input_size)
{
    char path[256];
    snprintf (path, sizeof path, "%.*s", (int)input_size, (const char *)input);
    printf ("before\n");
    if (!freopen (path, "w", stdout))
        return px_task_fail (task, "%s cannot be opened", path);
    printf ("in the %s", "file\n");
    puts ("and so on");
    fprintf (stderr, "beside it\n");
    return fflush (stdout) == 0 ? PX_OK : px_task_fail (task, "not written");
}
PX_TASK (print_to_file)

static px_err print_from_child (px_task *task, const void *input, size_t input_size)
{
    int status = 0;
    printf ("parent\n");
    pid_t child = fork ();
    if (child == 0) {
        printf ("child\n");
        _exit (0);
    }
    waitpid (child, &status, 0);
    printf ("goes on\n");
    return px_task_return (task, &status, sizeof status);
}
PX_TASK (print_from_child)

static px_err print_one (px_task *task, const void *input, size_t input_size)
{
    uint64_t index;
    memcpy (&index, input, sizeof index);
    nanosleep (&(struct timespec){.tv_nsec = 5000000}, NULL);
    printf ("%llu by %s\n", (unsigned long long)index, px_task_peer_name (task));
    return px_task_return (task, input, input_size);
}
PX_TASK (print_one)

static px_err print_many (px_task *task, px_task_fn *one, const void *input, size_t input_size)
{
    uint64_t n, indices[WORK_PRINTS_MAX], results[WORK_PRINTS_MAX];
    if (input_size != sizeof n)
        return px_task_fail (task, "want %zu bytes, got %zu", sizeof n, input_size);
    memcpy (&n, input, sizeof n);
    for (uint64_t i = 0; i < n && i < WORK_PRINTS_MAX; i++)
        indices[i] = i;
    px_err err =
        px_map (task, "work.prints", one, indices, sizeof *indices, n, results, sizeof *results);
    return err == PX_OK ? px_task_return (task, &n, sizeof n) : err;
}

/* As many subtasks as the input says, of which each prints its index. */
static px_err print_all (px_task *task, const void *input, size_t input_size)
{
    return print_many (task, print_one, input, input_size);
}
PX_TASK (print_all)

static px_err print_all_slowly (px_task *task, const void *input, size_t input_size)
{
    printf ("all of ");
    px_err err = print_many (task, print_slowly, input, input_size);
    printf ("them\n");
    return err;
}
PX_TASK (print_all_slowly)
