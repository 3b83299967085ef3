/* The agent's part of a cluster's borders (core/members/borders.c): the anchor, and the list of removed hosts. */
#ifndef PXI_AGENT_BORDERS_H
#define PXI_AGENT_BORDERS_H

#include "agent/types.h"
#include "base/bytes.h"
#include "core/members/removals.h"
#include "net/transport.h"

typedef struct pxi_borders {
    _Atomic uint32_t anchor;
    _Atomic bool is_removed;      /* another peer says so of this one */
    pxi_removals *removals;       /* NULL = the list is empty */
    uint64_t n_changes, n_saved;  /* of the list; of these, those that are on disk */
    uint64_t changed_ns, told_ns; /* when it last changed, and was last sent along with gossip */
} pxi_borders;

/* ---- any thread but the loop's ---- */
/* Give the peer its anchor. With `moves`, it first leaves its cluster, and forgets all addresses to join. Return false,
 * and change nothing, if it cannot leave because it shares work with other peers. */
bool pxi_agent_set_anchor (pxi_agent *agent, uint32_t anchor, bool moves);
uint32_t pxi_agent_anchor (const pxi_agent *agent);
bool pxi_agent_is_removed (const pxi_agent *agent);
/* Take the text of the file in which the list is saved from now on (store/removals.h); NULL = it does not exist yet.
 * Return false if the text is no such list. */
bool pxi_agent_restore_removals (pxi_agent *agent, const char *text);
/* If the list has changed, pass it to `save`, which may block, and which returns whether it is on disk. */
void pxi_agent_save_removals (pxi_agent *agent, bool (*save) (void *context, const char *text),
                              void *context);

/* ---- the loop's thread ---- */
/* Return whether a daemon with this name, which may be "", or this address is removed. */
bool pxi_borders_is_barred (const pxi_agent *agent, const char *name, const pxi_address *address);
/* Send the list to the sender of a message, if it is time for that. */
void pxi_borders_tell (pxi_agent *agent, pxi_link link, const pxi_message *message);
/* Take the body of a PXI_REMOVED. Return false if it is malformed. */
bool pxi_borders_hear (pxi_agent *agent, const pxi_bytes *body);
/* Return the answer to PXI_STATUS_REMOVED; NULL = it is another question. */
pxi_bytes *pxi_borders_answer (pxi_agent *agent, const pxi_bytes *question);
void pxi_borders_fini (pxi_agent *agent);

#endif
