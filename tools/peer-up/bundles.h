/* The archives that hosts without peerexec get, one for each kind of CPU. px_pack finds or makes them. */
#ifndef TOOLS_PEER_UP_BUNDLES_H
#define TOOLS_PEER_UP_BUNDLES_H

#include "peer-up/helper.h"
#include "store/budget.h"

typedef struct bundle {
    struct bundle *next;
    char machine[32]; /* as uname -m prints it */
    bool is_known, is_retried;
    char digest[65];
    const char *bytes; /* NULL = there is no such archive, and packer.error says why */
    size_t size;
    pxi_cache cache; /* where px_pack keeps its archives */
    helper packer;
} bundle;

/* Return the bundle for a kind of CPU, which stays valid. NULL = it is not known yet: ask again in the next round. */
const bundle *bundles_get (const char *machine);
void bundles_wait (void);

#endif
