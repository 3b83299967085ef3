/* The lines that a remote recipe has printed so far (COMMAND_STREAM). They may get lost or come twice, so only bytes at
 * the expected offset count. The result of the recipe has them all. */
#ifndef PXI_COMMANDS_CC_STREAMED_H
#define PXI_COMMANDS_CC_STREAMED_H

#include <peerexec/job.h>

#include "commands/support/text.h"

/* For standard output and error. Zeros: nothing has come. */
typedef struct streamed {
    uint64_t offsets[2]; /* of the next bytes */
    text unsent[2];
} streamed;

/* The output callback of a job, whose context is a `streamed`. */
void streamed_take (void *context, const px_output *output);
void streamed_clear (streamed *of);

#endif
