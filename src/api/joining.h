/* The defaults of a tool or program whose user names peers to join, and nothing else. */
#ifndef PXI_API_JOINING_H
#define PXI_API_JOINING_H

#include <limits.h>

/* Return `key` if it is given. Else return the usual cluster file, in `path`, if no `cluster` is given and the peers to
 * join want a key. NULL = no key. `join` ends with NULL, or is NULL. Blocks until a peer is found, or
 * each address has been tried. Unless `note_slow` is NULL, it then waits for a peer that has only accepted the
 * connection, and passes that function a notice for the user. */
const char *pxi_joining_key (const char *key, const char *cluster, const char *const *join,
                             void (*note_slow) (const char *notice), char path[PATH_MAX]);
/* Return where to listen, so that tools of other hosts reach this peer as they reach one that uses a cluster file.
 * NULL = on loopback: without a key, anybody could come. */
const char *pxi_joining_listen (const char *key, const char *const *join);
/* Return the key for a process and the peers that it starts on this host. That is `key`, or a new one in `path` if they
 * use ZeroMQ: only a Unix socket could show them that they belong to the same user. */
const char *pxi_joining_local_key (const char *key, const char *transport, char path[PATH_MAX]);

#endif
