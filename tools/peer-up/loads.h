/* Reads the loads that runs and nodes publish in the rendezvous directory. */
#ifndef TOOLS_PEER_UP_LOADS_H
#define TOOLS_PEER_UP_LOADS_H

#include "peer-up/scaling.h"

/* Fill in the view. Its nodes stay valid until the next call. Entries of killed runs are removed on the way, and so are
 * those of nodes that are gone, once their job is none of these allocations. */
void loads_read (const char *cluster, scaling *allocations, scaling_view *view);

#endif
