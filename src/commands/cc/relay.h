/* Standard output or error of a call. A long remote command's lines are printed as they come. If the command then runs
 * again, the lines that it repeats are left out, up to the first one that differs. */
#ifndef PXI_COMMANDS_CC_RELAY_H
#define PXI_COMMANDS_CC_RELAY_H

#include "commands/support/text.h"

typedef struct relay {
    int to;            /* the descriptor of this process */
    int from;          /* a pipe from the local command; -1 = that prints directly */
    text shown;        /* what was printed early; empty once the final output has gone past it */
    size_t n_repeated; /* bytes of it that the final output has matched */
} relay;

/* Print a part of the output of an attempt that may not count. False: errno says why. */
bool relay_show (relay *by, const char *bytes, size_t size);
/* Print the next part of the output that counts. False: errno says why. */
bool relay_print (relay *by, const char *bytes, size_t size);
/* Return the descriptor to which a local command has to print, and which the caller closes; -1 = the usual one. */
int relay_open (relay *by);
/* Print what is in the pipe. Return false if it was empty. */
bool relay_read (relay *by);
/* Print the rest, after the command has ended. */
void relay_close (relay *of);

#endif
