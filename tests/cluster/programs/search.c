/* A search by px_best () on two peers. The finder announces the best solution, and the watcher waits for it on the
 * other peer. Then it answers, or ends the finder's process before that has returned its result. */
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "work.h"

#include "../../lib/unwatched.h"

enum { LEAST = 10 };

/* Hold the slot until another task has announced the value. False = it has not in 20 s, or nobody waits any more. */
static bool hear (px_task *task, const char *name, int value)
{
    uint64_t until_ns = px_deadline_ns (UINT64_C (20000000000));
    while (px_best (task, name, INT_MAX) != value + 1) {
        if (px_task_cancelled (task) || px_now_ns () > until_ns)
            return false;
        usleep (1000);
    }
    return true;
}

/* Leave the id of this process in a new file. False = an earlier attempt has done so. */
static bool sign (const char *path)
{
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL, 0666);
    bool is_first = fd >= 0;
    if (is_first) {
        dprintf (fd, "%d", (int)getpid ());
        close (fd);
    }
    return is_first;
}

static px_err find_least (px_task *task, const void *input, size_t input_size)
{
    const work_search *given = input;
    uint64_t found = UINT64_MAX;
    bool dies = given->path[0] && sign (given->path);
    bool repeats = given->path[0] && !dies;
    if (input_size != sizeof *given || (repeats && !hear (task, "least", LEAST)))
        return px_task_fail (task, "what the first attempt has announced did not come");
    if (LEAST < px_best (task, "least", INT_MAX))
        found = (uint64_t)px_best (task, "least", LEAST);
    if (!repeats && !hear (task, "answer", 1))
        return px_task_fail (task, dies ? "this process was not killed" : "no answer came");
    return px_task_return (task, &found, sizeof found);
}
PX_TASK (find_least)

static px_err watch_least (px_task *task, const void *input, size_t input_size)
{
    const work_search *given = input;
    uint64_t none = UINT64_MAX;
    int process = 0;
    if (input_size != sizeof *given || !hear (task, "least", LEAST))
        return px_task_fail (task, "no news of the other task");
    FILE *file = given->path[0] ? fopen (given->path, "r") : NULL;
    if (file && fscanf (file, "%d", &process) == 1)
        kill (process, SIGKILL);
    else
        px_best (task, "answer", 1);
    if (file)
        fclose (file);
    return px_task_return (task, &none, sizeof none);
}
PX_TASK (watch_least)

/* The older subtask leaves, and the newer one holds the slot here. */
static px_err search (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_outcome outcome;
    uint64_t least = UINT64_MAX, found;
    px_err err = px_branch_open (task, "work.search", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, find_least, input, input_size);
    if (err == PX_OK)
        err = px_branch_add (branch, watch_least, input, input_size);
    if (err == PX_OK)
        err = px_branch_join (branch);
    for (uint64_t i = 0; i < 2 && err == PX_OK; i++) {
        err = px_branch_result (branch, i, &outcome);
        if (err == PX_OK)
            memcpy (&found, outcome.bytes, sizeof found), least = found < least ? found : least;
    }
    return err == PX_OK ? px_task_return (task, &least, sizeof least) : err;
}
PX_TASK (search)
