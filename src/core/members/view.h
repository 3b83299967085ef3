/* The view: which peers are there, and how to reach them. */
#ifndef PXI_CORE_MEMBERS_VIEW_H
#define PXI_CORE_MEMBERS_VIEW_H

#include "core/members/detection.h"
#include "core/members/gossip.h"
#include "core/members/news.h"
#include "core/state.h"

#define PXI_FORGOTTEN_NS (3600 * PXI_SECOND) /* for which an evicted peer is remembered */

/* An address that is being joined, with the number of its HELLO. */
typedef struct pxi_pending_join {
    pxi_address address;
    uint64_t sequence;
    uint32_t anchor; /* that the peer there must have; 0 = any */
} pxi_pending_join;

enum { PXI_JOINS_MAX = 64 }; /* addresses joined at the same time */

/* Requests that a peer has refused, by module or task, and the time until which it is not asked again. */
typedef struct pxi_refusals {
    struct {
        uint64_t key, until_ns;
    } all[8];
} pxi_refusals;

/* If the table is full, the entry that lapses first is replaced. */
void pxi_refusals_add (pxi_refusals *refusals, uint64_t key, uint64_t until_ns);
bool pxi_refusals_hold (const pxi_refusals *refusals, uint64_t key, uint64_t now_ns);

/* How this peer joins others, and gossips with them. */
typedef struct pxi_members {
    pxi_pending_join joins[PXI_JOINS_MAX];
    uint32_t n_joins, join_rounds;
    uint64_t join_sequence;
    bool welcomed;    /* a peer has welcomed this incarnation */
    bool has_joiners; /* this peer has welcomed another one */
    uint32_t n_gone;
    pxi_timer join;
    pxi_gossip gossip;
    pxi_news news;
    const struct pxi_removals *removals; /* the driver's; NULL = none */
} pxi_members;

void pxi_view_init (pxi_core *core);
void pxi_view_join (pxi_core *core, const pxi_event *event);
/* Return the peer that sent a message; a new peer is created. NULL = the message is stale or refused, and counted. */
pxi_peer *pxi_view_sender (pxi_core *core, const pxi_message *message);
pxi_peer *pxi_view_find (pxi_core *core, uint64_t id);
/* Bytes of a large message from this peer are arriving: it is alive, and answers as fast as its link allows. */
void pxi_view_arriving (pxi_core *core, const pxi_event *event);
/* Return whether they were a moment ago. */
bool pxi_view_arrives (const pxi_core *core, const pxi_peer *peer);
void pxi_view_message (pxi_core *core, pxi_peer *from, const pxi_message *message);
void pxi_view_heard (pxi_core *core, pxi_peer *peer);
void pxi_view_rtt (pxi_core *core, pxi_peer *peer, uint64_t sample_ns);
/* Return how long a round trip to the peer takes at most, with rare exceptions (RFC 6298); 0 = not measured. */
static inline uint64_t pxi_view_trip_ns (const pxi_peer *peer)
{
    return peer->rtt_ns + 4 * peer->rtt_var_ns;
}
uint64_t pxi_view_patience_ns (const pxi_core *core, const pxi_peer *peer);
void pxi_view_unresponsive (pxi_core *core, pxi_peer *peer);
void pxi_view_leave (pxi_core *core);
/* Note that the peer leaves: it gets no new work. */
void pxi_view_leaves (pxi_core *core, pxi_peer *peer);
void pxi_view_moved (pxi_core *core, const pxi_event *event);
/* No process takes connections at the address of the event. */
void pxi_view_unreached (pxi_core *core, const pxi_event *event);
void pxi_view_reached (pxi_core *core, const pxi_event *event);
/* Tell a peer of others that it may not know. */
void pxi_view_introduce (pxi_core *core, pxi_peer *to, const uint64_t *others, uint32_t n);
/* Return where messages to the peer go. */
const pxi_address *pxi_view_address (const pxi_peer *peer);
/* True if the peer is one of core->n_responsive. */
bool pxi_view_responsive (const pxi_peer *peer);
void pxi_view_set_trust (pxi_core *core, pxi_peer *peer, bool is_trusted);
/* Free the peer if nothing refers to it any more. */
void pxi_view_unref (pxi_core *core, pxi_peer *peer);
void pxi_view_unpin (pxi_core *core, pxi_peer *peer);

/* ---- for the files of this folder ---- */
/* Return whether the cluster is so small that all of its peers meet. */
bool pxi_view_is_small (const pxi_core *core);
/* Return whether the peer shares work, questions or promises with this one. */
bool pxi_view_has_relations (const pxi_peer *peer);
/* Take a peer out of the view, and remember for a while that it is gone. */
void pxi_view_evict (pxi_core *core, pxi_peer *peer);
bool pxi_view_remembers (const pxi_core *core, const pxi_peer *gone);
/* Return the records of this peer and of another one, as a receiver gets them. */
pxi_peer_record pxi_view_own_record (const pxi_core *core, const pxi_peer *receiver);
pxi_peer_record pxi_view_record_of (const pxi_peer *peer);
bool pxi_view_may_tell (const pxi_core *core, const pxi_peer *peer, const pxi_peer *receiver);
/* Send this peer's record, with a sample of the view unless the views agree. NULL = out of memory. */
pxi_message *pxi_view_send (pxi_core *core, const pxi_peer *receiver, pxi_message_kind kind,
                            uint64_t sequence);

#endif
