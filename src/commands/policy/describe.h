/* The description of a job of commands (peerexec/report.h). Everybody can read names and error summaries, so they
 * contain no arguments, values of variables or output. */
#ifndef PXI_COMMANDS_POLICY_DESCRIBE_H
#define PXI_COMMANDS_POLICY_DESCRIBE_H

#include <peerexec/report.h>

#include "commands/protocol/protocol.h"
#include "commands/support/text.h"

enum { DESCRIBE_ERROR_SIZE = 64 };

/* Return whether the first operand of this program is a script or another program. */
bool describe_is_launcher (const char *name);
/* Write the default name of a job: the program or script of its command, or "commands" if that is not clear. */
void describe_name (char name[PX_JOB_NAME_SIZE], char *const *words, size_t n);
/* Fill in the fields after `number` from a result, which its output follows. They point into `result` and `error`. */
void describe_result (px_report *to, const command_result *result, char error[DESCRIBE_ERROR_SIZE]);
/* Return how a command has failed, such as "exit code 3". The text may be in `error`. */
const char *describe_status (const command_result *result, char error[DESCRIBE_ERROR_SIZE]);

#endif
