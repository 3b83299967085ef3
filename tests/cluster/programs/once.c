/* Tasks that do something else when they are repeated. The input is a directory for marker files.
 *
 * The job needs exactly one other peer. The root's peer then runs all repeats, and only after the root has ended. Any
 * earlier second attempt is a speculative one, whose failure would fail the job. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

enum { SUBTASKS = 16, PATH_SIZE = 4096 };

static int has_root; /* this process runs the root task */
PX_SCRATCH (has_root);

static const char *marker (char path[PATH_SIZE], const char *directory, size_t size,
                           const char *name)
{
    snprintf (path, PATH_SIZE, "%.*s/%s", (int)size, directory, name);
    return path;
}

/* Hold the root's process until another one has returned a result: only remote subtasks are repeated. */
static void meet (const char *helped)
{
    static _Atomic int n_started;
    PX_SCRATCH (n_started);
    if (!has_root && n_started++ > 0)
        mkdir (helped, 0700);
    while (has_root && access (helped, F_OK) != 0)
        usleep (5000);
}

/* Return whether this attempt started before the root had all results. The input ends with one digit. */
static int is_first (const void *input, size_t input_size)
{
    const struct timespec work = {0, 20000000};
    char path[PATH_SIZE];
    const int is_early = access (marker (path, input, input_size - 1, "joined"), F_OK) != 0;
    nanosleep (&work, NULL);
    meet (marker (path, input, input_size - 1, "helped"));
    return is_early;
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
        int size = snprintf (path, sizeof path, "%.*s/%x", (int)input_size, (const char *)input, i);
        PX_TRY (px_branch_add (branch, function, path, (size_t)size));
    }
    PX_TRY (px_branch_join (branch));
    mkdir (marker (path, input, input_size, "joined"), 0700);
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
