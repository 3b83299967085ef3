/* Ctrl-C, SIGTERM and SIGHUP ask the command to stop. Further signals change nothing, because a measured program must
 * be ended before peer-bench exits, and `timeout` sends two at once. */
#ifndef BENCH_PEER_BENCH_INTERRUPT_H
#define BENCH_PEER_BENCH_INTERRUPT_H

#include <poll.h>
#include <stdbool.h>

enum { EXIT_CANCELLED = 130 };

/* False: errno says why. */
bool interrupt_catch (void);
bool interrupt_has_come (void);
/* Return the event that a wait includes in order to end with the first signal. */
struct pollfd interrupt_event (void);

#endif
