/* Ranges of host names, as Slurm and pdsh write them: node[01-03,7], rack[1-2]-n[1-4]. */
#ifndef TOOLS_PEER_UP_RANGES_H
#define TOOLS_PEER_UP_RANGES_H

enum { RANGES_NAME_SIZE = 1024 };

/* Return what is wrong; NULL = nothing. */
typedef const char *ranges_take (void *context, char *name);

/* Call `take` for each name in order, until it returns a fault. Brackets around an IPv6 address stay. `pattern` is
 * shorter than RANGES_NAME_SIZE. Return the fault; NULL = none. */
const char *ranges_expand (const char *pattern, ranges_take *take, void *context);

#endif
