/* Leases and reservations that this peer gives. */
#ifndef PXI_CORE_LEASE_H
#define PXI_CORE_LEASE_H

#include "core/state.h"

/* A lease that this peer gave. */
typedef struct pxi_lease {
    uint64_t id, given_ns;
    pxi_peer *master; /* NULL = this peer, for a subtask with resources */
    uint32_t n_slots;
    uint32_t device;             /* device whose slots are leased; 0 = slots of the peer */
    uint64_t device_key;         /* task that a device is leased for */
    struct pxi_account *account; /* that its slots count for; NULL = none */
    pxi_resources resources; /* of the one subtask that it is for; no CPUs = for ordinary ones */
    uint64_t gpus;
    pxi_timer timer;
    pxi_list in_core;
} pxi_lease;

/* A reservation that this peer keeps for a master. */
typedef struct pxi_reservation {
    uint64_t peer, probe;
    uint64_t until_ns : 63;
    bool is_extended : 1; /* until a task is preempted for it */
    pxi_job_id job;
    union {
        pxi_job_owner owner;
        struct pxi_account *account; /* in its place, after pxi_lease_keep () */
    };
} pxi_reservation;

/* Lease slots of this peer (device 0), or slots of a device, which are held for this task already. */
pxi_lease *pxi_lease_give (pxi_core *core, pxi_peer *master, uint32_t n_slots, uint32_t device,
                           uint64_t key);
void pxi_lease_assign (pxi_lease *lease, struct pxi_account *account);
void pxi_lease_offer (pxi_core *core, const pxi_lease *lease, uint64_t probe, pxi_job_id job);
pxi_lease *pxi_lease_find (pxi_core *core, const pxi_peer *master, uint64_t id);
/* Return any lease that this master has on slots; NULL = none. */
pxi_lease *pxi_lease_other (const pxi_core *core, const pxi_peer *master);
void pxi_lease_end (pxi_core *core, pxi_lease *lease);
/* True if the master let a lease lapse and has been silent since: it would let the next one lapse too. */
bool pxi_lease_is_wasted (const pxi_peer *master);
bool pxi_lease_reserve (pxi_core *core, pxi_peer *master, const pxi_probe_message *probe);
/* Return the reservation that a probe asks for, with its end. */
pxi_reservation pxi_lease_reservation (pxi_core *core, const pxi_peer *master,
                                       const pxi_probe_message *probe);
/* Keep a reservation that was made elsewhere. False: the ring is full. */
bool pxi_lease_keep (pxi_core *core, pxi_peer *master, const pxi_reservation *reservation);
void pxi_lease_unreserve (pxi_core *core, uint32_t at);
void pxi_lease_lapse (pxi_core *core); /* drops reservations whose time is over */
uint64_t pxi_lease_ttl_ns (const pxi_peer *master);

#endif
