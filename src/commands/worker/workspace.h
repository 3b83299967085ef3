/* Where one command runs: in the place that all commands have, in a directory of its own, or in a mirror. */
#ifndef PXI_COMMANDS_WORKER_WORKSPACE_H
#define PXI_COMMANDS_WORKER_WORKSPACE_H

#include "commands/worker/directory.h"
#include "commands/worker/work.h"

typedef struct workspace {
    directory own;
    view *mirror; /* NULL = none */
    text files;   /* that come back */
} workspace;

/* Make the directory, and have the command start there. Return PX_OK, or the error of the task, which is told. */
px_err workspace_open (workspace *made, work *of);
/* Gather what the command has left. Returns as workspace_open (). */
px_err workspace_gather (workspace *from, const work *of);
void workspace_close (workspace *of);

/* Programs that stay (--server) have one directory on each host, with the files of all commands. It goes with the job.
 * Returns as workspace_open (). */
px_err workspace_share (px_task *task, command_place *place);
/* Call this for each answer of a program that stays. True: such programs have written a file in their directory, from
 * where none comes back. That is told once. */
bool workspace_find_lost (char name[NAME_MAX + 1]);

#endif
