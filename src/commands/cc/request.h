/* A call as the input of a job, whose root `command.call` has another host run the command. A compiler or a recipe
 * runs there in a virtual root, so its call also gets a ticket at the coordinator (commands/files/coordinator.h). */
#ifndef PXI_COMMANDS_CC_REQUEST_H
#define PXI_COMMANDS_CC_REQUEST_H

#include "commands/cc/call.h"
#include "commands/cc/policies.h"
#include "commands/cc/toolchain.h"
#include "commands/files/coordinator.h"
#include "commands/support/table.h"

/* The dispatcher's knowledge of this host's compilers and their files. */
typedef struct request_maker {
    coordinator *coordinator;
    const char *const *secrets; /* as in exports_plan */
    toolchain *toolchains;
    policy *policies;
    table recalls; /* for each kind of recipe, a pointer to the paths that earlier ones have read */
    table linked;  /* paths in the system's directories to which links of headers have led */
    uint64_t n_tickets;
    bool may_lend; /* the system software */
} request_maker;

typedef struct request {
    text bytes;      /* the input of its job */
    uint64_t serial; /* of its ticket; 0 = it has none */
    policy *common;
    bool is_compiler;
    text inputs;      /* as in compilation, with the compiler's own directories */
    char subject[96]; /* its source or its first words, for messages */
} request;

/* Make the request for a packet and its file. Return NULL, or why the call stays on this host, which is ""
 * if that is no news. End the request in any case. */
const char *request_make (request_maker *by, const call_packet *packet, const text *file,
                          request *made);
/* Return true if a compiler has followed a symbolic link to files of the remote host, so that its result does not
 * count. Later requests show the submitter's files there. */
bool request_has_escaped (request_maker *by, const request *of, const void *log, size_t size);
/* Remove the ticket, so that other hosts get no further files. The subject stays. */
void request_end (request_maker *by, request *of);
/* Call this after the coordinator was closed. */
void request_maker_free (request_maker *of);

#endif
