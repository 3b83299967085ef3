/* Tasks that do something else when they are repeated. The input is a folder, in which each leaves a file. */
#include <fcntl.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { SUBTASKS = 16, PATH_SIZE = 4096 };

static int has_root; /* this process runs the root task */

/* Hold the root's process until another one has run a subtask: only remote subtasks are repeated. */
static void meet (const char *path)
{
    char helped[PATH_SIZE];
    snprintf (helped, sizeof helped, "%.*s/helped", (int)(strrchr (path, '/') - path), path);
    if (!has_root)
        mkdir (helped, 0700);
    while (access (helped, F_OK) != 0)
        usleep (5000);
}

/* Return whether this is the first run with this input. */
static int is_first (const void *input, size_t input_size)
{
    const struct timespec work = {0, 20000000};
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%.*s", (int)input_size, (const char *)input);
    nanosleep (&work, NULL);
    meet (path);
    int file = open (path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    if (file >= 0)
        close (file);
    return file >= 0;
}

static px_err fail_later (px_task *task, const void *input, size_t input_size)
{
    return is_first (input, input_size) ? px_task_return (task, "fine", 4)
                                        : px_task_fail (task, "it was there");
}

static px_err crash_later (px_task *task, const void *input, size_t input_size)
{
    if (!is_first (input, input_size))
        abort ();
    return px_task_return (task, "fine", 4);
}

/* May differ: a tunable can be given another value. */
static px_err tune (px_task *task, const void *input, size_t input_size)
{
    uint64_t value = px_tunable (task, "once.value", 5) + (uint64_t)is_first (input, input_size);
    return px_task_return (task, &value, sizeof value);
}

static px_err each (px_task *task, px_task_fn *function, const void *input, size_t input_size)
{
    char path[PATH_SIZE];
    px_branch branch;
    has_root = 1;
    PX_TRY (px_branch_open (task, "once.each", NULL, &branch));
    for (int i = 0; i < SUBTASKS; i++) {
        int size = snprintf (path, sizeof path, "%.*s/%d", (int)input_size, (const char *)input, i);
        PX_TRY (px_branch_add (branch, function, path, (size_t)size));
    }
    PX_TRY (px_branch_join (branch));
    return px_task_return (task, "done\n", 5);
}

static px_err fails (px_task *task, const void *input, size_t input_size)
{
    return each (task, fail_later, input, input_size);
}

static px_err crashes (px_task *task, const void *input, size_t input_size)
{
    return each (task, crash_later, input, input_size);
}

static px_err tuned (px_task *task, const void *input, size_t input_size)
{
    return each (task, tune, input, input_size);
}

PX_MODULE ("once", "1.0")
PX_TASK (fail_later)
PX_TASK (crash_later)
PX_TASK (tune)
PX_TASK (fails)
PX_TASK (crashes)
PX_TASK (tuned)
