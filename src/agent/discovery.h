/* Joining the peers of a long list of addresses. Short lists are agent/contacts.c's. */
#ifndef PXI_AGENT_DISCOVERY_H
#define PXI_AGENT_DISCOVERY_H

#include <stdbool.h>

#include <peerexec/error.h>

#include "agent/types.h"
#include "core/message.h"

/* Search the list and join what is found, in place of an earlier list. With `keeps`, for as long as the peer is open;
 * otherwise until a pass over the list has found a peer. `anchors` has one for each text, as for
 * pxi_joins_begin (); a text with an anchor is numeric. Any thread. PX_ENOMEM. */
px_err pxi_discovery_start (pxi_agent *agent, const char *const *texts, const uint32_t *anchors,
                            uint32_t n, bool keeps);
/* End the search of a list that has addresses without an anchor, and give up its joins. */
void pxi_discovery_stop (pxi_agent *agent);
/* Note that `peer`, which may be this one, has answered at the address. */
void pxi_discovery_answered (pxi_agent *agent, const pxi_address *address, uint64_t peer);
void pxi_discovery_fini (pxi_agent *agent);

#endif
