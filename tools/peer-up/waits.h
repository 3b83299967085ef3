/* The descriptors of one round of an event loop. All of them are non-blocking, so a false readiness does no harm. */
#ifndef TOOLS_PEER_UP_WAITS_H
#define TOOLS_PEER_UP_WAITS_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

/* Add a descriptor to the next waits_run (). -1 is ignored. */
void waits_add (int fd, short events);
void waits_run (int timeout_ms);
/* Return whether the last waits_run () found one of these events, or an error. */
bool waits_found (int fd, short events);

/* As realloc (). Without memory, the program exits, which also ends its hosts. */
void *must_resize (void *memory, size_t size);

#endif
