/* The cluster file of peer-up, with a fresh key, and its rendezvous directory. A lock there shows that peer-up runs. */
#ifndef TOOLS_PEER_UP_MANAGED_H
#define TOOLS_PEER_UP_MANAGED_H

#include <limits.h>
#include <stdbool.h>

#include "peer-up/logins.h"

typedef struct managed {
    char path[PATH_MAX];      /* of the cluster file; absolute */
    char temporary[PATH_MAX]; /* the directory that was made for it; "" = none */
    int lock;
} managed;

/* All of these print the reason if they return false. */

/* Make the file of a lasting cluster. `name` is as for --cluster; NULL = the usual one. */
bool managed_make (managed *made, const char *name, const logins *hosts);
/* Make the file in a new directory: in the home directory if other hosts have to see it. */
bool managed_make_temporary (managed *made, bool is_shared, const logins *hosts);
void managed_remove (managed *of);
/* Have the peer-up of a lasting cluster exit, on whichever host it runs, and wait for that. */
bool managed_stop (const char *name);

#endif
