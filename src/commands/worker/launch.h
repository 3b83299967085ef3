/* The process of a command: its start in the user's surroundings, and its end by --termseq. */
#ifndef PXI_COMMANDS_WORKER_LAUNCH_H
#define PXI_COMMANDS_WORKER_LAUNCH_H

#include "base/child.h"
#include "commands/worker/work.h"

enum {
    LAUNCH_HOST_FAULT = -1 /* this host cannot start the command now: call work_give_back () */
};

/* Start the program that the first word names, in a process group of its own. `streams` become its standard input
 * (-1 = none), output and error. Return 0, an errno, or LAUNCH_HOST_FAULT. */
int launch_start (pxi_child *child, work *of, char *const *words, const int streams[3]);
/* End the program and all others of its group, reap it, and close it. */
void launch_end (work *of, pxi_child *child, const command_ending *ending, pxi_child_death *death);

#endif
