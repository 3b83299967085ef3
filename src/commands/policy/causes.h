/* The cause of a failure, if its host has given no reason. */
#ifndef PXI_COMMANDS_POLICY_CAUSES_H
#define PXI_COMMANDS_POLICY_CAUSES_H

#include "commands/protocol/protocol.h"

/* Write the last line that a command has printed on standard error. */
void causes_last_words (const command_result *of, char why[LIMITS_WHY_SIZE]);

#endif
