/* The CPU time and peak memory of a command. */
#ifndef PXI_COMMANDS_WORKER_USAGE_H
#define PXI_COMMANDS_WORKER_USAGE_H

#include "base/child.h"
#include "commands/protocol/protocol.h"

/* Store the usage of a reaped command in its result. */
void usage_record (command_result *result, const pxi_child_death *death);

#endif
