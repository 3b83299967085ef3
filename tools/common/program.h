/* The input of a task, for tools that run one. */
#ifndef TOOLS_COMMON_PROGRAM_H
#define TOOLS_COMMON_PROGRAM_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct input {
    char *bytes;
    size_t size;
    uint64_t limit_mib; /* set by the caller; 0 = the default limit of a peer */
    char why[128];      /* the error, for people */
};

/* Read the input that PROGRAM TASK [ARG|-] names. `argument` NULL: nothing; "-": standard input, which is refused as
 * soon as it is over the limit. False: errno and `input->why` say why. */
bool program_input (const char *argument, struct input *input);

#endif
