/* The part of this host in the end of a command. The host says what it knows (command_fault), and peer-run decides. */
#ifndef PXI_COMMANDS_WORKER_BLAME_H
#define PXI_COMMANDS_WORKER_BLAME_H

#include <sys/types.h>

#include "base/child.h"
#include "commands/worker/work.h"

/* Have --job-memory kill single commands. Return a mark for blame_memory (). */
uint32_t blame_begin (void);
/* Look whether the process of a command was killed for memory since that mark, and note that in its result. */
void blame_memory (work *of, command_result *result, pid_t pid, uint32_t mark,
                   const pxi_child_death *death);
/* Look at how the command has ended, and at its standard error. */
void blame_host (work *of, int errors);

/* Return true if the end of a command does not count, since this host shuts down. This may wait for up to two seconds
 * if SIGTERM has killed the command. `start_ns` is the command's start by pxi_clock_ns (). */
bool blame_shutdown (const work *of, const command_result *result, uint64_t start_ns);

#endif
