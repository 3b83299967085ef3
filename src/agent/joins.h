/* Addresses that this peer was told to join, and what has come of it: for threads that wait for that. */
#ifndef PXI_AGENT_JOINS_H
#define PXI_AGENT_JOINS_H

#include <stdbool.h>

#include <peerexec/peer.h>

#include "agent/borders.h"
#include "agent/types.h"
#include "core/action.h"

/* Addresses whose refusals are reported: as many as the core joins at once. */
enum { PXI_JOINS_MAX = 64 };

/* Under the agent's lock. */
typedef struct pxi_joins {
    struct {
        pxi_address address;
        bool differs; /* the peer there speaks another version of the protocol */
        bool is_own;  /* the address leads to this peer itself */
    } all[PXI_JOINS_MAX];
    uint32_t n;
    char mismatch[PX_WHY_SIZE]; /* the explanation of the last address that differs */
    uint32_t n_joined;          /* answers of other peers */
    uint32_t n_self;   /* addresses, or contacts, at which there is only this peer itself */
    bool duplicate;    /* the cluster has a peer of this name already */
    bool is_searching; /* the first pass over a long list is not over */
    struct pxi_discovery *discovery; /* that search; NULL = none. The loop's, without the lock */
    pxi_borders borders;             /* without the lock */
} pxi_joins;

/* Join an address, if the peer there has this anchor; 0 = any. On the loop's own thread. */
void pxi_joins_begin (pxi_agent *agent, const pxi_address *address, uint32_t anchor);
/* Return whether this peer was told to join the address. */
bool pxi_joins_has (pxi_agent *agent, const pxi_address *address);
/* A peer has answered at an address, or has refused this one. */
void pxi_joins_answered (pxi_agent *agent, const pxi_action *action);
void pxi_joins_refused (pxi_agent *agent, const pxi_action *action);
/* The address leads to this peer itself. */
void pxi_joins_met_self (pxi_agent *agent, const pxi_address *address);
void pxi_joins_searching (pxi_agent *agent, bool is_searching);
/* The peer at an address speaks another version of the protocol. */
void pxi_joins_differ (pxi_agent *agent, const pxi_address *address, const char *why);

#endif
