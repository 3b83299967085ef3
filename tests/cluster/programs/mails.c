/* Subtasks that must not be done twice. Each leaves a line in a file of its own when it starts. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "../../lib/unwatched.h"

PX_MODULE ("mails", "1")

enum { PATH_SIZE = 4096, TEXT_SIZE = 8192 };

typedef struct letter {
    uint32_t number, ms;
    int32_t crashes; /* where a peerd runs it */
    char folder[PATH_SIZE];
} letter_t;

static px_err mail (px_task *task, const void *input, size_t input_size)
{
    const letter_t *letter = input;
    char path[PATH_SIZE + 16];
    if (input_size != sizeof *letter)
        return px_task_fail (task, "want %zu bytes, got %zu", sizeof *letter, input_size);
    snprintf (path, sizeof path, "%s/%u", letter->folder, letter->number);
    FILE *file = fopen (path, "a");
    if (!file)
        return px_task_fail (task, "cannot write %s", path);
    fprintf (file, "%s\n", px_task_peer_name (task));
    fclose (file);
    const struct timespec work = {letter->ms / 1000, letter->ms % 1000 * 1000000L};
    nanosleep (&work, NULL);
    if (letter->crashes && !strncmp (px_task_peer_name (task), "host-", 5))
        abort ();
    return PX_OK;
}
PX_TASK (mail)

static px_err open_all (px_task *task, const void *input, size_t input_size, px_branch *branch,
                        int32_t crashes)
{
    char text[PATH_SIZE];
    letter_t letter = {.crashes = crashes};
    uint32_t n;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.once = 1;
    snprintf (text, sizeof text, "%.*s", (int)input_size, (const char *)input);
    if (sscanf (text, "%u %u %4000s", &n, &letter.ms, letter.folder) != 3)
        return px_task_fail (task, "want COUNT MS FOLDER, got '%s'", text);
    px_err err = px_branch_open (task, "mails.all", &options, branch);
    for (; letter.number < n && err == PX_OK; letter.number++)
        err = px_branch_add (*branch, mail, &letter, sizeof letter);
    return err;
}

/* Return the number of mails that were sent, and what is said of the others. */
static px_err count (px_task *task, px_branch branch)
{
    char text[TEXT_SIZE], others[TEXT_SIZE - 100] = "";
    unsigned sent = 0, lost = 0;
    px_outcome outcome;
    px_err err;
    while ((err = px_branch_next (branch, NULL, &outcome)) == PX_OK) {
        size_t size = strlen (others);
        sent += outcome.code == PX_OK;
        lost += outcome.code == PX_ELOST;
        if (outcome.code != PX_OK)
            px_outcome_print (&outcome, others + size, sizeof others - size);
    }
    if (err != PX_EEND)
        return err;
    int size = snprintf (text, sizeof text, "sent %u lost %u\n%s", sent, lost, others);
    return px_task_return (task, text, (size_t)size);
}

static px_err all (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = open_all (task, input, input_size, &branch, 0);
    return err == PX_OK ? count (task, branch) : err;
}
PX_TASK (all)

static px_err crashing (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = open_all (task, input, input_size, &branch, 1);
    return err == PX_OK ? count (task, branch) : err;
}
PX_TASK (crashing)

/* The root itself crashes once a mail was sent. */
static px_err doomed (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_outcome outcome;
    px_err err = open_all (task, input, input_size, &branch, 0);
    if (err == PX_OK && px_branch_next (branch, NULL, &outcome) == PX_OK)
        abort ();
    return err;
}
PX_TASK (doomed)

/* A subtask that may run again wants to send mails. */
static px_err nested (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "mails.nested", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, all, input, input_size);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (nested)
