/* The one place where the main thread of a run sleeps. Other threads and signal handlers wake it. */
#ifndef PXI_COMMANDS_CLIENT_WAKEUP_H
#define PXI_COMMANDS_CLIENT_WAKEUP_H

#include <stdbool.h>
#include <stdint.h>

/* False: errno says why. */
bool wakeup_open (void);
/* End the current wait, or else the next one. This needs a system call only if the main thread sleeps. */
void wakeup_ring (void *unused);
/* Also wake while this descriptor is readable. False: errno says why. */
bool wakeup_watch (int fd);
void wakeup_unwatch (int fd);
/* Sleep at most until this time of px_now_ns (). Return true if a watched descriptor is readable. */
bool wakeup_wait (uint64_t until_ns);

#endif
