/* The module of remains.py: tasks that run programs, and leave them and their files behind. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "../../lib/unwatched.h"

PX_MODULE ("programs", "1")

enum { TEXT_SIZE = 1024, EVERYWHERE = 24, AT_ONCE = 2 };

static px_err end (px_task *task, const char *how, const char *said, size_t size)
{
    if (strcmp (how, "fails") == 0)
        return px_task_fail (task, "as it was asked");
    if (strcmp (how, "crashes") == 0)
        raise (SIGSEGV);
    if (strcmp (how, "exits") == 0)
        exit (3);
    return px_task_return (task, said, size);
}

/* "HOW COMMAND": the result is what the command has printed. */
static px_err shell (px_task *task, const void *input, size_t input_size)
{
    char text[TEXT_SIZE], said[TEXT_SIZE];
    snprintf (text, sizeof text, "%.*s", (int)input_size, (const char *)input);
    char *command = strchr (text, ' ');
    if (!command)
        return px_task_fail (task, "want HOW COMMAND, got '%s'", text);
    *command++ = 0;
    FILE *output = popen (command, "r");
    if (!output)
        return px_task_fail (task, "cannot run '%s'", command);
    size_t size = fread (said, 1, sizeof said, output);
    pclose (output);
    return end (task, text, said, size);
}
PX_TASK (shell)

/* The same as subtasks, so many that each peer has some. The result is what the first has printed. */
static px_err everywhere (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_outcome first;
    px_err err = px_branch_open (task, "programs.items", NULL, &branch);
    for (int i = 0; i < EVERYWHERE && err == PX_OK; i++)
        err = px_branch_add (branch, shell, input, input_size);
    if (err == PX_OK)
        err = px_branch_join (branch);
    if (err == PX_OK)
        err = px_branch_result (branch, 0, &first);
    return err == PX_OK ? px_task_return (task, first.bytes, first.bytes_size) : err;
}
PX_TASK (everywhere)

/* ---- on one peer ------------------------------------------------------------------------------ */

/* "PAUSE PEER HOW COMMAND": as shell does, on this peer only. Another one is busy for PAUSE ms, and returns nothing. */
static px_err shell_there (px_task *task, const void *input, size_t input_size)
{
    const char *name = px_task_peer_name (task), *end = (const char *)input + input_size;
    size_t size = strlen (name);
    char *text;
    unsigned long pause_ms = strtoul (input, &text, 10);
    text++;
    if (size < (size_t)(end - text) && memcmp (text, name, size) == 0 && text[size] == ' ')
        return shell (task, text + size + 1, (size_t)(end - text) - size - 1);
    for (; pause_ms && !px_task_cancelled (task); pause_ms--)
        usleep (1000);
    return PX_OK;
}
PX_TASK (shell_there)

/* Return what the peer has printed. A subtask that is late there is repeated here, where it returns nothing: so it gets
 * twice the time in each round. */
static px_err there (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "programs.there", NULL, &branch);
    for (unsigned pause_ms = 50; err == PX_OK; pause_ms *= 2) {
        char text[2 * TEXT_SIZE];
        uint64_t index;
        px_outcome said = {0};
        int size =
            snprintf (text, sizeof text, "%u %.*s", pause_ms, (int)input_size, (const char *)input);
        for (int i = 0; i < AT_ONCE && err == PX_OK; i++)
            err = px_branch_add (branch, shell_there, text, (size_t)size);
        for (int i = 0; i < AT_ONCE && err == PX_OK; i++) {
            err = px_branch_next (branch, &index, &said);
            err = err == PX_OK ? said.code : err;
            if (err == PX_OK && said.bytes_size)
                return px_task_return (task, said.bytes, said.bytes_size);
        }
    }
    return err;
}
PX_TASK (there)

/* ---- programs whose failure is the task's ----------------------------------------------------- */

static px_err checked (px_task *task, const void *input, size_t input_size)
{
    char command[TEXT_SIZE];
    snprintf (command, sizeof command, "%.*s", (int)input_size, (const char *)input);
    return system (command) == 0 ? PX_OK : px_task_fail (task, "the program has failed");
}
PX_TASK (checked)

/* Run a command in a subtask. With --need, that goes to another peer. */
static px_err delegate (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "programs.delegate", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, checked, input, input_size);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (delegate)
