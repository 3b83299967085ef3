/* A call as the input of a job, whose root `command.call` has another host run the command. */
#ifndef PXI_COMMANDS_CC_REQUEST_H
#define PXI_COMMANDS_CC_REQUEST_H

#include "commands/cc/call.h"
#include "commands/cc/toolchain.h"

/* The dispatcher's knowledge of this host's compilers and their files. */
typedef struct request_maker {
    toolchain *toolchains;
} request_maker;

/* Add the input for the request of a packet. False: the call stays here, and `why` is for people, or "". */
bool request_make (request_maker *by, const call_packet *packet, const text *request, text *input,
                   char why[PX_WHY_SIZE]);

#endif
