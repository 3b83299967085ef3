/* --idle-exit: end the main loop when the peer has had no work for a while. */
#ifndef TOOLS_PEERD_IDLE_H
#define TOOLS_PEERD_IDLE_H

#include "peerd/loop.h"

/* `limit_ns` 0 = never. */
void idle_begin (struct loop *loop, uint64_t limit_ns);
void idle_end (struct loop *loop);

#endif
