/* --idle-exit: end the main loop when the peer has had no work for a while. With --idle-file, several peers do so
 * together. */
#ifndef TOOLS_PEERD_IDLE_H
#define TOOLS_PEERD_IDLE_H

#include "peerd/loop.h"

/* Take the options, and create the file. `limit_s` 0 = never; `file` NULL = none, otherwise it stays the caller's.
 * False: the reason was printed. */
bool idle_prepare (uint64_t limit_s, const char *file);
void idle_begin (struct loop *loop);
/* Return true if the loop has ended because the peers of the file are idle. */
bool idle_end (struct loop *loop);

#endif
