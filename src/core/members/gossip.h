/* Gossip: the few peers that this one keeps links to, and watches. */
#ifndef PXI_CORE_MEMBERS_GOSSIP_H
#define PXI_CORE_MEMBERS_GOSSIP_H

#include "core/state.h"

enum {
    PXI_PARTNERS_MIN = 8,   /* with fewer, a peer draws further ones */
    PXI_PARTNERS_MAX = 12,  /* with so many, it refuses further ones */
    PXI_PARTNERS_ROOM = 32, /* with guests, and with peers that join two parts of a cluster */
};

typedef struct pxi_gossip {
    pxi_peer *partners[PXI_PARTNERS_ROOM];
    uint32_t n_partners, n_rounds;
    pxi_list
        watched; /* peers that are asked, silent, dead, leaving or guests: pxi_peer.watch.in_list */
    uint64_t heard_ns;    /* time of the last message of any peer */
    uint64_t troubled_ns; /* time when a partner was last given up; 0 = never */
    bool was_cut_off;     /* no peer was heard for long, and lost peers have not been asked since */
    uint64_t
        hidden_ns; /* time when a peer last said that it cannot connect to this one; 0 = never */
    pxi_timer timer;
} pxi_gossip;

void pxi_gossip_init (pxi_core *core);
/* Return whether no peer at all has been heard for some rounds. */
bool pxi_gossip_is_cut_off (const pxi_core *core);
/* Begin the next round within config.introduce_ns. */
void pxi_gossip_soon (pxi_core *core);
/* Return whether this peer asks each one that it hears of. */
bool pxi_gossip_meets_all (const pxi_core *core);
/* Ask the peer, and go on asking if it does not answer. */
void pxi_gossip_ask (pxi_core *core, pxi_peer *peer);
/* Look at the peer in each round, until nothing is special about it. */
void pxi_gossip_watch (pxi_core *core, pxi_peer *peer);
/* Note that the peer has become unresponsive: ask it for some rounds, and then tell the others. */
void pxi_gossip_doubt (pxi_core *core, pxi_peer *peer);
/* Tell those that may still be where they were that this peer has another address. */
void pxi_gossip_moved (pxi_core *core);
/* Make the peer a partner if there is room, or end that. */
void pxi_gossip_link (pxi_core *core, pxi_peer *peer, uint32_t n_max);
void pxi_gossip_unlink (pxi_core *core, pxi_peer *peer);
/* Take what a question or its answer says about the link between both peers. */
void pxi_gossip_heard (pxi_core *core, pxi_peer *from, const pxi_message *message);

#endif
