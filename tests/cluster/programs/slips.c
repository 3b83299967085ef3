/* A module with the slips of an author who is in a hurry. */
#include <peerexec/peerexec.h>
#include <pthread.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

static int square (int n)
{
    return n * n;
}
PX_FUNCTION (square, int, int)

static px_err minus (px_task *task, const void *input, size_t input_size)
{
    return (px_err)-1;
}

static px_err forgotten (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

static px_err calls (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "slips.calls", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, forgotten, input, input_size);
    return err == PX_OK ? px_branch_join (branch) : px_task_fail (task, "cannot begin");
}

static px_err leaves (px_task *task, const void *input, size_t input_size)
{
    pthread_exit (NULL);
}

/* The child has no program to become, and forgets to end. */
static px_err forks (px_task *task, const void *input, size_t input_size)
{
    pid_t child = fork ();
    if (child == 0 && execl ("/no/such/program", "program", NULL) != 0)
        return px_task_return (task, "child\n", strlen ("child\n"));
    waitpid (child, NULL, 0);
    return px_task_return (task, "parent\n", strlen ("parent\n"));
}

/* All files, as a program does that becomes a service. */
static px_err closes (px_task *task, const void *input, size_t input_size)
{
    for (int fd = STDERR_FILENO + 1; fd < 100; fd++)
        close (fd);
    return PX_OK;
}

static void *open_branch (void *task)
{
    px_branch branch;
    px_branch_open (task, "slips.threads", NULL, &branch);
    return NULL;
}

static void *spawn (void *argument)
{
    px_task *task = argument;
    PX_SUBTASK (square) subtask;
    int result;
    if (PX_SPAWN (task, square, 2, &subtask) == PX_OK)
        PX_SYNC (task, &subtask, &result);
    return NULL;
}

static px_err in_thread (px_task *task, void *(*function) (void *))
{
    pthread_t thread;
    pthread_create (&thread, NULL, function, task);
    pthread_join (thread, NULL);
    return PX_OK;
}

static px_err opens (px_task *task, const void *input, size_t input_size)
{
    return in_thread (task, open_branch);
}

static px_err spawns (px_task *task, const void *input, size_t input_size)
{
    return in_thread (task, spawn);
}

PX_MODULE ("slips", "1.0")
PX_TASK (minus)
PX_TASK (calls)
PX_TASK (leaves)
PX_TASK (closes)
PX_TASK (forks)
PX_TASK (opens)
PX_TASK (spawns)
