/* A lock_request as a system call, for a worker's scratch files and for the submitter's real ones. */
#ifndef PXI_COMMANDS_HOST_LOCKS_H
#define PXI_COMMANDS_HOST_LOCKS_H

#include "commands/protocol/records.h"

/* Take, release or test a lock without waiting, and return 0 or an errno. A test replaces the request by the lock that
 * is in the way, or sets its type to F_UNLCK. */
int lock_request_apply (int fd, lock_request *asked);

#endif
