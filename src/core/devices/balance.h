/* How the launches of one kernel on resident buffers are split among devices, and when rows move.
 *
 * Each device gets one chunk of a launch. Moving rows takes time, so a better split is not adopted at once. The time
 * that it would have saved is added up, and the rows move when that sum is twice the cost of moving them, as in the
 * ski-rental problem (Karlin, Manasse, Rudolph and Sleator, 1988). Pure. */
#ifndef PXI_CORE_DEVICES_BALANCE_H
#define PXI_CORE_DEVICES_BALANCE_H

#include "core/devices/timings.h"

enum { PXI_BALANCE_DEVICES = 63, PXI_OVERHEADS_MAX = 5 };

/* The chunks of a launch, in the order of their rows. */
typedef struct pxi_split {
    uint32_t n;
    uint8_t devices[PXI_BALANCE_DEVICES];
    uint64_t groups[PXI_BALANCE_DEVICES]; /* rows of work groups; at least 1 */
} pxi_split;

/* A launch, and the devices that may run it. Sets of devices have a bit for each. */
typedef struct pxi_balance_look {
    uint64_t n_groups, group_items;
    uint64_t usable, remote;
    uint32_t remote_max;
    uint64_t lag_ns[PXI_BALANCE_DEVICES]; /* time of a step that does nothing */
} pxi_balance_look;

/* All 0 at first. */
typedef struct pxi_balance {
    pxi_timings timings[PXI_BALANCE_DEVICES];
    /* Time of transfers for each launch, by the kind of split: with or without remote devices, and with one or
     * several. */
    struct pxi_overhead {
        uint64_t ns[PXI_OVERHEADS_MAX];
        uint64_t n, at_ns; /* spent_ns at the last sample */
        uint32_t n_forgotten;
    } overheads[4];
    uint32_t last_kind;
    uint64_t spent_ns, regret_ns, move_ns;
} pxi_balance;

/* Divide rows among devices in proportion to the weights in split->groups. Devices that get none are removed. */
void pxi_split_scale (pxi_split *split, uint64_t n_groups);
uint64_t pxi_split_devices (const pxi_split *split);

/* Return whether a set of devices is within the limit on remote ones. */
bool pxi_balance_allows (const pxi_balance_look *look, uint64_t devices);
/* Return the time of the slowest chunk. UINT64_MAX = a device has not been timed. */
uint64_t pxi_balance_ns (const pxi_balance *balance, const pxi_balance_look *look,
                         const pxi_split *split);
/* Count `n_launches` with the split `now`. True: `better` gets a faster split. */
bool pxi_balance_propose (pxi_balance *balance, const pxi_balance_look *look, const pxi_split *now,
                          uint32_t n_launches, pxi_split *better);
/* Decide whether to adopt the proposed split, if moving its rows takes `cost_ns`. */
bool pxi_balance_adopts (pxi_balance *balance, uint64_t cost_ns);
/* Add the time that transfers took in a launch with this split. */
void pxi_balance_add_overhead (pxi_balance *balance, const pxi_balance_look *look,
                               const pxi_split *split, uint64_t ns);

#endif
