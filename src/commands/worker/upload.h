/* The outputs of a command on their way into its result (protocol/outputs.h). */
#ifndef PXI_COMMANDS_WORKER_UPLOAD_H
#define PXI_COMMANDS_WORKER_UPLOAD_H

#include "commands/protocol/outputs.h"
#include "commands/worker/work.h"

/* Set the sizes in the result, and send the outputs with more than `inside_max` bytes to the submitter. Return PX_OK,
 * or the error with which the task fails. */
px_err upload_outputs (outputs_set *of, work *by, uint64_t inside_max, command_result *result);

#endif
