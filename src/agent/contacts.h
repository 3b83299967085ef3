/* Addresses that this peer joins for as long as it is open. */
#ifndef PXI_AGENT_CONTACTS_H
#define PXI_AGENT_CONTACTS_H

#include <stdbool.h>

#include <peerexec/error.h>

#include "agent/types.h"
#include "core/message.h"

/* Add a contact and begin to join it, as pxi_joins_begin () does. PX_EADDRESS, with `why`, if the text is not an
 * address; PX_ENOMEM. */
px_err pxi_contacts_add (pxi_agent *agent, const char *text, uint32_t anchor, char *why);
/* Note that `peer` has answered at the address; 0 = this peer itself is there. Return the number of contacts
 * that this settles: a name with further addresses is not settled by this peer itself. */
uint32_t pxi_contacts_answered (pxi_agent *agent, const pxi_address *address, uint64_t peer);
/* Look whether the peer of a contact answers, or ask for its name again. */
void pxi_contacts_alarm (pxi_agent *agent, void *contact);
/* Free all contacts, and end the search of a long list. After this call no lookup posts to the agent. */
void pxi_contacts_fini (pxi_agent *agent);

#endif
