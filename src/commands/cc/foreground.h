/* A command that runs as if this process had become it: with the same process group, descriptors and ignored signals.
 * This process passes signals on to the command, and takes it along if it is killed. */
#ifndef PXI_COMMANDS_CC_FOREGROUND_H
#define PXI_COMMANDS_CC_FOREGROUND_H

#include "base/child.h"

/* Execute the words, or exit with the code and message of a shell. */
_Noreturn void foreground_become (const char *const *words);
/* Start the words as a child. `outputs` replace its standard output and error, unless they are -1. Return 0 or an
 * errno. */
int foreground_start (pxi_child *child, const char *const *words, const int outputs[2]);
/* Call this when the child has died. If a signal has killed it, the same one kills this process. */
void foreground_end (const pxi_child_death *death);

#endif
