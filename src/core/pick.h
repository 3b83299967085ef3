/* Choose a peer to ask. */
#ifndef PXI_CORE_PICK_H
#define PXI_CORE_PICK_H

#include "core/state.h"

/* True if the record of the peer has the module. */
bool pxi_pick_names (const pxi_peer *peer, uint64_t module);
/* True if the peer can run subtasks of this job: it has the module, and has not said that it cannot. */
bool pxi_pick_is_able (const pxi_core *core, const pxi_peer *peer, const pxi_job *job);
/* True if it may get them now: it is able, and has not lately handed back subtasks after offering slots for them. */
bool pxi_pick_fits (const pxi_core *core, const pxi_peer *peer, const pxi_job *job);
/* True if a peer that answers may get a probe for the job now. */
bool pxi_pick_may_ask (const pxi_core *core, const pxi_peer *peer, const pxi_job *job);
/* Return whether the peer keeps a reservation for the job. */
bool pxi_pick_is_reserved (const pxi_job *job, const pxi_peer *peer);
/* True if so many of our subtasks are late at the peer that a new one would be late too. */
bool pxi_pick_held_up (const pxi_peer *peer);
/* True if our own subtasks fill all slots of the peer: it would answer a probe with busy. */
bool pxi_pick_full_of_ours (const pxi_peer *peer);
/* Return a random peer, except `avoid`, that may work for `job` (NULL: any responsive peer); NULL = none. */
pxi_peer *pxi_pick_peer (pxi_core *core, const pxi_job *job, uint64_t avoid);
/* Return true if the peer has the processors of this host. */
bool pxi_pick_is_neighbour (const pxi_core *core, const pxi_peer *peer);
/* Return the time before which such a peer is not asked for the job. */
uint64_t pxi_pick_neighbour_ns (const pxi_core *core, const pxi_job *job);
/* Return true if the peer is such a one, and that time has not come. */
bool pxi_pick_is_early (const pxi_core *core, const pxi_job *job, const pxi_peer *peer);
/* Return whether the subtasks that wait are all kept for other peers. */
bool pxi_pick_is_passed (const pxi_peer *peer, const pxi_job *job);

#endif
