/* Cluster files, for who opens a peer. */
#ifndef PXI_API_CLUSTER_H
#define PXI_API_CLUSTER_H

#include "api/last_peers.h"
#include "api/removed_hosts.h"
#include "store/cluster.h"

typedef struct pxi_membership {
    pxi_cluster file;
    pxi_last_peers last;
    pxi_removed_hosts removed;
    uint32_t anchor; /* see core/members/borders.c */
    uint32_t n_told; /* of the addresses to join, the first ones; the others are hints */
    char tags[PXI_CLUSTER_TAGS_SIZE]; /* "" = this peer is not published */
    /* The address to listen on with this daemon's usual port, and as it was given; NULL = it is used as given */
    char own_port[PXI_CLUSTER_ADDRESS_SIZE];
    const char *any_port;
    const char *key; /* the key file that the options name; NULL = none */
    char listen[PXI_CLUSTER_ADDRESS_SIZE];
    /* why the usual file is there and not used; "" = there is none, or it is used */
    char hidden[PX_WHY_SIZE];
    uint16_t taken_port; /* of this host's line, if another process has it; 0 = none does */
    bool is_second;      /* that process is a peer of this cluster */
    bool
        is_announced; /* the file has no address of this peer, so the rendezvous directory gets it */
    bool is_used; /* the addresses to join are those of the file: that nobody answers is no error */
} pxi_membership;

/* Warn if there is a cluster file that this peer cannot read, or whose port it cannot have, and about the ignored lines
 * of the cluster file and the key file. */
void pxi_membership_warn (const pxi_membership *membership, pxi_log_sink *log);
/* Fill in what `options` leaves open from the cluster file that it names. It points into `membership` then.
 * PX_ESYSTEM, PX_ECONFIG, PX_ENOMEM with `why`. Call pxi_membership_fini () in any case. */
px_err pxi_membership_use (pxi_membership *membership, px_peer_options *options, char *why);
/* Return the anchor that the peer at this entry of the addresses to join must have; 0 = any. */
uint32_t pxi_membership_expects (const pxi_membership *membership, uint32_t entry);
/* Read the files that an earlier daemon with this anchor has left. */
void pxi_membership_restore (pxi_membership *membership, pxi_agent *agent);
/* Let the programs of this host find a daemon, until the returned socket is closed. -1 = they cannot. */
int pxi_membership_publish (const pxi_membership *membership, const pxi_agent *agent);
void pxi_membership_fini (pxi_membership *membership);

#endif
