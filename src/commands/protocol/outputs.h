/* The outputs of a command, on their way to the submitter: standard output, standard error and the log of its files. A
 * large one is delivered as a file (peerexec/file.h), and a px_file takes its place in the result. */
#ifndef PXI_COMMANDS_PROTOCOL_OUTPUTS_H
#define PXI_COMMANDS_PROTOCOL_OUTPUTS_H

#include <stdbool.h>

#include <peerexec/file.h>

#include "commands/protocol/protocol.h"

enum {
    OUTPUTS = 3,
    OUTPUTS_INSIDE_MAX = 16 << 20 /* bytes of each that are sent inside the result */
};

/* On the side of the task. */
typedef struct outputs_set {
    int fds[OUTPUTS];        /* -1 = it is empty */
    uint64_t sizes[OUTPUTS]; /* that they take in the result */
    px_file large[OUTPUTS];  /* size 0 = the bytes are in the result */
} outputs_set;

/* Set the sizes in the result, and deliver the files with more than `inside_max` bytes. Returns PX_OK, or the error of
 * the task, which is told. */
px_err outputs_gather (outputs_set *of, px_task *task, uint64_t inside_max, command_result *result);
/* Write all into the result, one after the other. False: errno says why. */
bool outputs_read (const outputs_set *from, char *to);

/* On the submitter. Read the head of the next result that a worker sent. False: there is none, or it is malformed. */
bool outputs_next (const char *at, const char *end, command_result *read);
/* Open a file that was delivered. -1: errno says why. */
int outputs_take (px_job *job, const px_file *file);
/* Return the result in a block of its own, followed by both outputs, its files and its note. Large files stay a
 * px_file. NULL: out of memory, or an output cannot be read. */
command_result *outputs_receive (px_job *job, const command_result *told, const char *more);

#endif
