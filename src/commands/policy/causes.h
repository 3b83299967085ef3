/* Why a host runs no commands, in the words that people read. */
#ifndef PXI_COMMANDS_POLICY_CAUSES_H
#define PXI_COMMANDS_POLICY_CAUSES_H

#include <peerexec/job.h>

#include "commands/protocol/protocol.h"

typedef enum host_cause { CAUSE_OTHER, CAUSE_SAME_HOST, CAUSE_LACKS, CAUSE_LACKS_ROOT } host_cause;

/* The library carries a host's refusal as text, so this decodes it. `detail` may be NULL, or gets what the host lacks,
 * or the cure for a virtual root. */
host_cause causes_read (const char *why, const char **detail);
/* Return why a peer did not help; NULL = that is no news: it was busy, or the user has left it out. */
const char *causes_explain (const px_bystander *peer);
/* Write "HOST VERB: WHY". */
void causes_print (char *line, size_t size, const char *host, const char *verb, const char *why);
/* Write the last line that a command has printed on standard error. */
void causes_last_words (const command_result *of, char why[LIMITS_WHY_SIZE]);

#endif
