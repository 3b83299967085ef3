/* A call as the input of a job, whose root `command.call` has another host run the command. */
#ifndef TOOLS_COMMANDS_CALLS_REQUEST_H
#define TOOLS_COMMANDS_CALLS_REQUEST_H

#include "commands/calls/call.h"
#include "commands/calls/reads.h"

/* The dispatcher's knowledge of this host's compilers and their files. */
typedef struct request_maker {
    reads *reads;
    toolchain *toolchains;
} request_maker;

/* Add the input for the request of a packet. False: the call stays here, and `why` is for people, or "". */
bool request_make (request_maker *by, const call_packet *packet, const text *request, text *input,
                   char why[PX_WHY_SIZE]);

#endif
