/* The timing and the questions with which an attempt publishes its live files (model/live.c). */
#ifndef PXI_COMMANDS_WORKER_PUBLISH_H
#define PXI_COMMANDS_WORKER_PUBLISH_H

#include "commands/worker/work.h"

/* Publish the changes that are due, and return when to call again at the latest; UINT64_MAX = after the next request of
 * the file system. */
uint64_t publish_if_due (work *of);

#endif
