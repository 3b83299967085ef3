/* The outputs of a command, on their way to the submitter: standard output, standard error and the log of its files. A
 * large one is sent ahead in chunks (protocol/questions.h), and a px_file takes its place in the result, with the
 * attempt as its `peer`. */
#ifndef PXI_COMMANDS_PROTOCOL_OUTPUTS_H
#define PXI_COMMANDS_PROTOCOL_OUTPUTS_H

#include <stdbool.h>

#include <peerexec/file.h>

#include "commands/protocol/protocol.h"

enum {
    OUTPUT_LOG = 2,
    OUTPUTS = 3,
    OUTPUTS_INSIDE_MAX = 16 << 20 /* bytes of each that are sent inside the result */
};

/* On the side of the task. */
typedef struct outputs_set {
    int fds[OUTPUTS];        /* -1 = it is empty */
    uint64_t sizes[OUTPUTS]; /* that they take in the result */
    px_file large[OUTPUTS];  /* size 0 = the bytes are in the result */
} outputs_set;

/* Write all into the result, one after the other. False: errno says why. */
bool outputs_read (const outputs_set *from, char *to);

/* On the submitter. Read the head of the next result that a worker sent. False: there is none, or it is malformed. */
bool outputs_next (const char *at, const char *end, command_result *read);

#endif
