/* Outputs of a command on their way to peer-run. Large ones are sent as files are (peerexec/file.h): a px_file
 * then stands in their place. */
#ifndef PXI_COMMANDS_PROTOCOL_OUTPUTS_H
#define PXI_COMMANDS_PROTOCOL_OUTPUTS_H

#include <stdbool.h>

#include <peerexec/file.h>

#include "commands/protocol/protocol.h"

/* Standard output and standard error, on the side of the task. */
typedef struct outputs_pair {
    int fds[2];
    uint64_t sizes[2]; /* that they take in the result */
    px_file large[2];  /* size 0 = the bytes are in the result */
} outputs_pair;

enum { OUTPUTS_INSIDE_MAX = 16 << 20 /* bytes of an output that is sent inside the result */ };

/* Look at both, and deliver those with more than `inside_max` bytes. Returns PX_OK, or the error of the task, which is
 * told. */
px_err outputs_gather (outputs_pair *of, px_task *task, uint64_t inside_max,
                       command_result *result);
/* Write both into the result, one behind the other. False: errno says why. */
bool outputs_read (const outputs_pair *from, char *to);

/* On the side of peer-run: return the result in a block of its own, with all outputs and files behind it. NULL: out of
 * memory, or a file cannot be read. */
command_result *outputs_receive (px_job *job, const command_result *told, const char *more);

#endif
